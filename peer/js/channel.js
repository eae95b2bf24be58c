// Implements `peer.channel()`. A channel is a named stream of values, which is ordered
// independently of other channels. It is a plain object without private fields, so it still works
// when a framework such as Vue wraps it in a Proxy.
import { abortable, throwIfAborted } from './abort.js'
import { receiversOf } from './audience.js'
import { hex, object, text } from './checks.js'
import { failure } from './errors.js'
import { Listeners } from './listeners.js'
import { decode, encode, jsonOf } from './values.js'
import { warnOnce } from './warnings.js'

/** @typedef {{ to?: string | string[], target?: string | string[], latest?: string | boolean, meta?: unknown, signal?: AbortSignal }} SendOptions */
/** @typedef {{ from: string, key?: string, meta?: string, direct: boolean, canWrite?: false, user?: object, late?: true, error?: { code: string, message: string } }} Head */

/** A tab that returns from the back-forward cache repeats at most this many values of a channel, each of at most this length. */
const MAX_REPEATED_KEYS = 256
const MAX_REPEATED_LENGTH = 2 ** 14

/**
 * Converts the option `latest`, with which a value supersedes the sender's earlier ones that have
 * the same key. `true` stands for the empty key, and `undefined` for an ordinary value.
 * @param {SendOptions['latest']} latest
 */
function keyOf (latest) {
  if (latest === undefined || latest === false) return undefined
  return latest === true ? '' : text('latest', latest)
}

/**
 * Returns the channel object for the application, its listeners, the function that delivers incoming values to them, the function that
 * gives this member's current values to a new Rust peer, and the one that forgets a member who has left.
 * @param {string} name
 * @param {import('./outbox.js').Outbox} outbox
 * @param {import('./backlog.js').Backlog} backlog
 */
export function openChannel (name, outbox, backlog) {
  const listeners = new Listeners(['message', 'error'], event => event === 'message' && backlog.open(name))
  /** For each key of `latest`, a function that broadcasts the current value again. The oldest comes first. @type {Map<string, () => Promise<unknown>>} */
  const current = new Map()
  /** Each member's last small value with `latest` that the listeners have had. @type {Map<string, import('./values.js').Arrived>} */
  const delivered = new Map()
  const channel = {
    name,
    /** @param {string} event @param {Function} callback */
    on (event, callback) {
      listeners.add(event, callback, false)
      return channel
    },
    /** @param {string} event @param {Function} callback */
    once (event, callback) {
      listeners.add(event, callback, true)
      return channel
    },
    /** @param {string} event @param {Function} [callback] */
    off (event, callback) {
      listeners.remove(event, callback)
      return channel
    },

    /** @param {unknown} value @param {SendOptions} options */
    async send (value, options = {}) {
      const to = receiversOf(object('options', options), ['to', 'target', 'latest', 'meta', 'signal'])
      const { signal } = options
      const { format, data } = encode(value)
      const head = { name, format, latest: keyOf(options.latest), meta: options.meta === undefined ? undefined : jsonOf('meta', options.meta) }
      /** @type {import('./outbox.js').Sender} */
      const sender = {
        lane: `#${name}`,
        start (peer, data, to) {
          throwIfAborted(signal)
          return peer.call('channelSend', { ...head, to }, data)
        }
      }
      return abortable(signal, () => {
        if (to === undefined && head.latest !== undefined) remember(head.latest, head, data)
        if (to === undefined) return outbox.broadcast(sender, data)
        if (Array.isArray(to)) return outbox.directToAll(sender, to.map(address => hex('to', address)), data)
        return outbox.direct(sender, hex('to', to), data)
      })
    }
  }
  Object.assign(channel, { addListener: channel.on, removeListener: channel.off })
  // `usePresence` may begin to listen after another listener has taken the current values.
  Object.defineProperty(channel, Symbol.for('easypeers values'), { value: () => Array.from(delivered, ([from, arrived]) => [from, decode(arrived)]) })

  /** @param {string} key @param {object} head @param {string | Uint8Array | Blob} data */
  function remember (key, head, data) {
    current.delete(key)
    if ((typeof data === 'string' || ArrayBuffer.isView(data) ? data.length : data.size) > MAX_REPEATED_LENGTH) return
    const copy = ArrayBuffer.isView(data) ? new Uint8Array(data) : data
    current.set(key, () => outbox.broadcast({ lane: `#${name}`, start: (peer, data) => peer.call('channelSend', head, data) }, copy))
    if (current.size > MAX_REPEATED_KEYS) current.delete(current.keys().next().value ?? key)
  }

  /** The application has already had the result of each of these sends. */
  const repeat = () => current.forEach(send => send().catch(() => {}))

  /**
   * Emits a value that has arrived, or `error` if Rust could not read it.
   * @param {Head & import('./values.js').Arrived} arrived
   */
  function deliver (arrived) {
    const { from, meta, direct, canWrite = true, user, late, error } = arrived
    if (!error) {
      delivered.delete(from)
      if (arrived.key && (arrived.data ?? arrived.message ?? '').length <= MAX_REPEATED_LENGTH) delivered.set(from, arrived)
      const context = { from, direct, canWrite, ...user && { user }, ...meta !== undefined && { meta: JSON.parse(meta) }, ...late && { late } }
      listeners.emit(channel, 'message', decode(arrived), context)
    } else if (!listeners.emit(channel, 'error', failure(error.code, error.message))) {
      warnOnce(`a member sent a value that cannot be read on the channel "${name}". Its event "error" has the details.`)
    }
  }
  return { channel, listeners, deliver, repeat, forget: (/** @type {string} */ address) => delivered.delete(address) }
}
