// The WebSocket class for the WebAssembly peers in node-thread.js. It is built on the package `ws`,
// because Node's own WebSocket does not say why a connection failed. The peer knows only a browser's
// interface, so we pass it the cause of a failure as the reason of the `close` event.
import { WebSocket } from 'ws'

const UPGRADE_HEADERS = 'the headers Upgrade and Connection'

/** How long the tracker may take to answer a close frame. By default, `ws` would keep a dead connection for 30 s. */
const CLOSE_TIMEOUT_MS = 2000

/**
 * Explains why a connection did not open, in the same words as the native peer. For a refusal of
 * access it returns an empty string, and the peer then asks the tracker for the reason.
 * @param {Error & { code?: string }} error
 */
function reasonOf ({ code = '', message }) {
  const [, status] = /^Unexpected server response: (\d+)/.exec(message) ?? []
  if (['401', '403'].includes(status)) return ''
  if (['200', '400', '426'].includes(status)) return `HTTP error: ${status} instead of a WebSocket (check that a proxy passes on ${UPGRADE_HEADERS})`
  if (status === '404') return `HTTP error: 404 (check the URL, and that a proxy forwards its path with ${UPGRADE_HEADERS})`
  if (status) return `HTTP error: ${status}`
  if (code === 'ECONNREFUSED') return 'connection refused'
  if (code === 'EPROTO') return 'it does not answer with TLS: check the port, and whether it needs ws://'
  if (/SELF_SIGNED|^UNABLE_TO_(GET_ISSUER|VERIFY)/.test(code)) {
    return 'its certificate is not trusted: name the file of its authority in NODE_EXTRA_CA_CERTS, because Node ignores SSL_CERT_FILE'
  }
  return message || code
}

export class Socket extends WebSocket {
  #failure = ''

  /** @param {string} url */
  constructor (url) {
    super(url, { perMessageDeflate: false, maxPayload: 1 << 20 })
    let hasOpened = false
    this.on('open', () => { hasOpened = true })
    // An error without a listener would be thrown. The event `close` follows it.
    this.on('error', error => { if (!hasOpened) this.#failure = reasonOf(error) })
  }

  /** @param {number} [code] @param {string | Buffer} [reason] */
  close (code, reason) {
    super.close(code, reason)
    setTimeout(() => { if (this.bufferedAmount === 0) this.terminate() }, CLOSE_TIMEOUT_MS).unref()
  }

  /** @param {string | symbol} name @param {any[]} values */
  emit (name, ...values) {
    return name === 'close' && this.#failure ? super.emit(name, values[0], this.#failure) : super.emit(name, ...values)
  }
}
