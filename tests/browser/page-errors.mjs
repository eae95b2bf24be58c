// Decides which of a page's errors fail its test. Chromium logs every failed request and WebSocket as an error, also when the
// page handles the failure. A test that causes such failures passes their kind to `lab.allowErrors`.

/** Whether a peer closes a socket before or after it has opened is a matter of timing, so this message never fails a test. */
const CLOSED_WHILE_OPENING = /^(socket|console): .*WebSocket is closed before the connection is established/

/** What Chromium logs while the tracker cannot be reached. */
export const TRACKER_OUTAGE = /^socket:|^console: WebSocket connection to .* failed|^console: .*ice\.json/

/** @param {number} status the HTTP status with which a server refused a request */
export const refusedRequest = status => new RegExp(`^console: Failed to load resource.*status of ${status}`)

/** @param {string} name a part of the URL that could not be fetched */
export const failedDownload = name => new RegExp(`^console: Failed to load resource.*${name}`)

/**
 * @param {string[]} errors
 * @param {RegExp[]} allowed
 */
export const unexpected = (errors, allowed) => errors.filter(error => ![CLOSED_WHILE_OPENING, ...allowed].some(kind => kind.test(error)))
