// The globals that the WebAssembly sees in `easypeers/testing`. The bundler puts them in place of the real ones, so nothing changes
// for the application. Sockets and requests go to a test network. Clocks and codecs are Node's own, because test runners fake the
// global timers, and jsdom lacks `TextDecoder`.
import { Buffer } from 'node:buffer'
import { performance as nodePerformance } from 'node:perf_hooks'
import nodeTimers from 'node:timers'
import { refusal } from './testing-store.js'
import { REMOVED, userOf } from './testing-users.js'

export { TextDecoder, TextEncoder } from 'node:util'

/** A copy of Node's timer functions, because fake timers also patch that module. */
export const timers = { ...nodeTimers }
const now = nodePerformance.now.bind(nodePerformance)

export const performance = { now }
export const Date = { now: () => Math.floor(nodePerformance.timeOrigin + now()) }
export const document = undefined
export const clearTimeout = timers.clearTimeout

/** These timers do not keep the process running, because an open peer does that by itself. @param {() => void} callback @param {number} delay */
export const setTimeout = (callback, delay) => timers.setTimeout(callback, delay).unref()

/** @param {() => void} callback */
export const queueMicrotask = callback => void Promise.resolve().then(callback)

/** The WebAssembly posts messages to itself to yield to the event loop. A real port would keep the process running. */
export class MessageChannel {
  port1 = { onmessage () {} }
  port2 = { postMessage: () => timers.setImmediate(() => this.port1.onmessage()) }
}

/**
 * A test network as one peer reaches it.
 * @typedef {object} Route
 * @property {boolean} isOnline
 * @property {Set<WebSocket>} sockets
 * @property {import('./testing-tracker.js').Tracker} tracker
 * @property {import('./testing-store.js').Store} store
 */

/** Each peer knows its network by a host name of its own. Other hosts cannot be reached. @type {Map<string, Route>} */
export const routes = new Map()

/** The part of a browser's WebSocket that the peer uses. The tracker holds the same object, and calls `deliver` and `cut`. */
export class WebSocket {
  bufferedAmount = 0
  /** @type {(() => void) | undefined} */ onopen
  /** @type {((event: { data: string | Uint8Array }) => void) | undefined} */ onmessage
  /** @type {((event: { code: number, reason: string }) => void) | undefined} */ onclose
  /** @type {import('./testing-tracker.js').Session | undefined} */
  #session
  #route
  #isClosed = false

  /** @param {string} address */
  constructor (address) {
    const url = new URL(address)
    const route = this.#route = routes.get(url.host)
    timers.setImmediate(() => {
      if (!route?.isOnline || this.#isClosed || route.tracker.refuses(url)) return this.cut()
      route.sockets.add(this)
      this.onopen?.()
      this.#session = route.tracker.accept(url, this)
    })
  }

  /** Binary data is a view of the WebAssembly's memory, so it is copied. @param {string | Uint8Array} data */
  send (data) {
    if (!this.#isClosed) this.#session?.onMessage(typeof data === 'string' ? data : data.slice())
  }

  close () { this.cut() }

  /** @param {string | Uint8Array} data */
  deliver (data) {
    if (!this.#isClosed) timers.setImmediate(() => this.onmessage?.({ data }))
  }

  /** Closes the socket. Data that was passed to `deliver` earlier still arrives. */
  cut (reason = '') {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#route?.sockets.delete(this)
    this.#session?.onClose()
    timers.setImmediate(() => this.onclose?.({ code: reason ? 3000 : 1006, reason }))
  }
}

/** The part of a response that the peer reads. */
export class Response {
  /** @param {number} status @param {Uint8Array} [bytes] */
  constructor (status, bytes) {
    const parts = [bytes]
    this.status = status
    // This tracker refuses a token only if its user was removed.
    this.headers = new Map(status === 401 ? [['easypeers-refusal', 'removed']] : [])
    this.body = { getReader: () => ({ read: async () => ({ value: parts.pop() }) }) }
  }
}

/** @param {string} address @param {{ body?: Uint8Array }} [request] */
export async function fetch (address, request) {
  await new Promise(resolve => timers.setImmediate(resolve))
  const url = new URL(address)
  const route = routes.get(url.host)
  if (!route?.isOnline) throw new TypeError('fetch failed')
  const isRemoved = route.tracker.refuses(url)
  if (request?.body && url.pathname === '/easypeers/store') {
    return new Response(...isRemoved ? refusal(401, 'bad_token', REMOVED) : route.store.serve(request.body, userOf(url)?.canWrite ?? true))
  }
  // The peer asks for `ice.json` to learn why its socket was refused.
  return isRemoved ? new Response(401, Buffer.from(`${REMOVED}\n`)) : new Response(404)
}
