// Sends requests to one member or to the *host*, the member that the room has elected as its
// leader. It also runs this peer's request handlers. Rust routes the requests and their answers.
import { abortable, throwIfAborted } from './abort.js'
import { callable, hex, object, readBlob, text, warnOfUnknown, whole } from './checks.js'
import { failure } from './errors.js'
import { decode, encode, jsonOf } from './values.js'

/** @typedef {import('./batch.js').Peer} Peer */
/** @typedef {(value: unknown, context: { from: string, canWrite: boolean, signal: AbortSignal }) => unknown} Handler */

const MAX_VALUE_BYTES = 2 ** 24
const MAX_TIMEOUT_MS = 3_600_000

/**
 * Encodes a value and passes it to `send`. A missing value is sent as `null`. Only a Blob is read asynchronously, so other requests keep
 * the order of their calls.
 * @template T
 * @param {unknown} value
 * @param {(format: import('./values.js').Format, data: string | Uint8Array) => T} send
 */
function withValue (value, send) {
  const { format, data } = encode(value ?? null)
  const isRead = typeof data === 'string' || ArrayBuffer.isView(data)
  if ((isRead ? data.length : data.size) > MAX_VALUE_BYTES) throw failure('too_long', 'the value is larger than 16 MiB')
  return isRead ? send(format, data) : readBlob(data).then(buffer => send(format, new Uint8Array(buffer)))
}

/**
 * Returns the `code` and `data` of a handler's error as JSON. Each is left out if JSON cannot represent it.
 * @param {any} error
 */
function causeOf (error) {
  const fields = ['code', 'data'].flatMap(name => {
    try {
      return `"${name}":${jsonOf(name, error[name])}`
    } catch {
      return []
    }
  })
  return fields.length > 0 ? `{${fields.join(',')}}` : ''
}

export class Requests {
  #peer
  /** @type {Map<string, Handler>} */
  #handlers = new Map()
  /**
   * The handlers that are running, by the ids of their requests.
   * @type {Map<number, AbortController>}
   */
  #running = new Map()

  /** @param {() => Peer} peer */
  constructor (peer) {
    this.#peer = peer
  }

  /** Registers the handlers with a new peer, as when a tab has returned from the back-forward cache. */
  restart () {
    this.stop()
    for (const name of this.#handlers.keys()) this.#peer().call('handle', name)
  }

  /** Aborts the running handlers. The peer has left, so their answers would not be sent. */
  stop () {
    for (const id of this.#running.keys()) this.cancel(id)
  }

  /** @param {string} name */
  has (name) { return this.#handlers.has(name) }

  /**
   * Registers a handler. Returns a function that removes it, unless another has replaced it.
   * @param {string} name @param {Handler} handler
   */
  handle (name, handler) {
    callable('a handler', handler)
    this.#peer().call('handle', text('the name of a handler', name))
    this.#handlers.set(name, handler)
    return () => {
      if (this.#handlers.get(name) !== handler) return
      this.#handlers.delete(name)
      this.#peer().call('removeHandler', name)
    }
  }

  /** @param {string} address @param {string} name @param {unknown} value @param {{ timeout?: number, signal?: AbortSignal }} options */
  async request (address, name, value, options = {}) {
    warnOfUnknown(object('options', options), ['timeout', 'signal'])
    const timeout = options.timeout === undefined ? undefined : whole('timeout', options.timeout, 1, MAX_TIMEOUT_MS)
    const head = { to: address === 'host' ? address : hex('address', address), name: text('the name of a handler', name), timeout }
    const peer = this.#peer()
    /** @param {number} id */
    const start = id => withValue(value, (format, data) => {
      throwIfAborted(options.signal)
      return peer.call('request', { ...head, id, format }, data)
    })
    try {
      const answer = await abortable(options.signal, start, id => peer.call('abort', id))
      if (answer.code) throw failure(answer.code, answer.message, { cause: answer.cause })
      return decode(answer)
    } catch (/** @type {any} */ error) {
      if (error?.code === 'handler_failed') error.reason = error.message.replace(/^the handler failed: /, '')
      throw error
    }
  }

  /**
   * Runs the handler of a request that arrived. `isAllowed` is false if the application's `allow`
   * function refuses the sender, who is then told that there is no handler.
   * @param {{ id: number, name: string, from: string, canWrite: boolean, user?: object, isForHost: boolean } & import('./values.js').Arrived} request
   * @param {boolean} isAllowed
   */
  async run (request, isAllowed) {
    const { id, name, from, canWrite, user } = request
    const peer = this.#peer()
    // The process may have slept or computed for long since the request arrived, and another member may be the host by now.
    if (request.isForHost && !peer.call('servesAsHost')) return peer.call('decline', id)
    const handler = isAllowed ? this.#handlers.get(name) : undefined
    if (!handler) return peer.call('noHandler', id)
    const running = new AbortController()
    this.#running.set(id, running)
    try {
      const answer = await handler(decode(request), { from, canWrite, ...user && { user }, signal: running.signal })
      await withValue(answer, (format, data) => peer.call('answer', { id, format }, data))
    } catch (error) {
      // The requester gets the message and the cause, and no stack.
      peer.call('fail', { id, reason: String(/** @type {any} */ (error)?.message ?? error), cause: causeOf(error) })
    } finally {
      if (this.#running.get(id) === running) this.#running.delete(id)
    }
  }

  /** @param {number} id */
  cancel (id) {
    this.#running.get(id)?.abort()
    this.#running.delete(id)
  }
}
