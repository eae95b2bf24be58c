// Buffers the messages and channel values that arrive while the application has no listener for
// them. Broadcasts expire after a while, and the next listener is told how many it has missed.
// Direct messages are dropped only if their queue overflows, because their senders have already been
// told that they were delivered. A *channel* is a named stream of values, and plain messages belong
// to none. A channel's value with `latest` stays until it is replaced or its author leaves.
import { warnOnce } from './warnings.js'

/** A peer has one queue each for direct messages, broadcasts and current values. A queue that exceeds these limits drops its oldest entries. */
const MAX_QUEUED_MESSAGES = 4096
const MAX_QUEUED_BYTES = 2 ** 25

/** How long a broadcast is buffered. A listener that is added much later wants only what happens from then on. */
const BROADCAST_TTL_MS = 10_000

/** Other members choose the names of channels, so missed broadcasts are counted for at most this many. */
const MAX_COUNTED_CHANNELS = 256

/** @typedef {{ from: string, name?: string, key?: string, direct?: boolean, data?: Uint8Array, message?: string }} Arrival `name` is the channel, and `key` identifies a value with `latest`. */
/**
 * `number` gives the order of arrival across all queues.
 * @typedef {{ arrival: Arrival, number: number, time: number, bytes: number }} Entry
 */

/**
 * Whether a message only carries the document hash that a Yjs provider sends for comparison. Every
 * open document sends one to each new neighbour. A provider that opens later has no use for old
 * hashes, so we do not buffer them, and they cannot push the application's messages out of the
 * queue.
 * @param {Arrival} arrival
 */
const isComparison = ({ name, message }) => !!name?.endsWith(' state') && /^\{"kind":"(greeting|news|reply)","hash":\d+[,}]/.test(message ?? '')

/** A queue of buffered messages, oldest first. */
class Queue {
  /** @type {Set<Entry>} */
  entries = new Set()
  #bytes = 0

  /** @param {Entry} entry */
  add (entry) {
    this.entries.add(entry)
    this.#bytes += entry.bytes
  }

  /** @param {Entry} entry */
  delete (entry) {
    if (this.entries.delete(entry)) this.#bytes -= entry.bytes
  }

  /** Drops the entries that exceed the limits or arrived before `time`, and returns them. @param {number} time */
  trim (time) {
    const dropped = []
    for (const entry of this.entries) {
      if (this.entries.size <= MAX_QUEUED_MESSAGES && this.#bytes <= MAX_QUEUED_BYTES && entry.time >= time) break
      this.delete(entry)
      dropped.push(entry)
    }
    return dropped
  }
}

export class Backlog {
  #directs = new Queue()
  #broadcasts = new Queue()
  #values = new Queue()
  #count = 0
  /** The channels that have just got a listener, and whose backlog is yet to be delivered. `undefined` stands for plain messages. @type {Set<string | undefined>} */
  #opening = new Set()
  /** The number of dropped broadcasts of each channel. @type {Map<string | undefined, number>} */
  #missed = new Map()
  /** @type {Set<string | undefined>} */
  #unbuffered = new Set()
  #hasListener
  #deliver
  #onLost

  /**
   * `onLost` gets the number of direct messages that an overflow has dropped, or of broadcasts that a new listener has missed.
   * @param {(name?: string) => boolean} hasListener @param {(arrival: any) => void} deliver @param {(count: number) => void} onLost
   */
  constructor (hasListener, deliver, onLost) {
    this.#hasListener = hasListener
    this.#deliver = deliver
    this.#onLost = onLost
  }

  /** Delivers a message, or buffers it if its channel has no listener. @param {Arrival} arrival */
  take (arrival) {
    this.#flush(arrival.name)
    if (this.#hasListener(arrival.name)) return this.#deliver(arrival)
    if (this.#unbuffered.has(arrival.name) || isComparison(arrival)) return
    if (arrival.key) this.forget(arrival.from, arrival.key)
    const queue = arrival.key ? this.#values : arrival.direct ? this.#directs : this.#broadcasts
    queue.add({ arrival, number: this.#count++, time: performance.now(), bytes: (arrival.data ?? arrival.message)?.length ?? 0 })
    this.#expire()
    const lost = this.#directs.trim(0)
    if (lost.length === 0) return
    warnOnce(`more than ${MAX_QUEUED_MESSAGES} direct messages or 32 MiB wait for a listener, so the oldest are dropped. ` +
      'Listen for "message" on the peer and on each channel that members send to.')
    this.#onLost(lost.length)
  }

  /**
   * Call this when a listener has been added. The backlog is delivered in a microtask, so that listeners which are added together all get
   * it. If another message arrives sooner, the backlog is delivered just before that message.
   * @param {string} [name]
   */
  open (name) {
    this.#opening.add(name)
    queueMicrotask(() => this.#flush(name))
  }

  /** Drops a channel's backlog and keeps none from now on, for a protocol that makes up for what it has missed. @param {string} name */
  skip (name) {
    this.#unbuffered.add(name)
    this.#missed.delete(name)
    for (const entry of this.#waitingFor(name)) this.#remove(entry)
  }

  /** Drops a member's buffered value with this key, or all of them. @param {string} from @param {string} [key] */
  forget (from, key) {
    for (const entry of this.#values.entries) {
      if (entry.arrival.from === from && (!key || entry.arrival.key === key)) this.#values.delete(entry)
    }
  }

  #expire () {
    for (const { arrival: { name } } of [...this.#broadcasts.trim(performance.now() - BROADCAST_TTL_MS), ...this.#values.trim(0)]) {
      const missed = this.#missed.get(name) ?? 0
      if (missed > 0 || this.#missed.size < MAX_COUNTED_CHANNELS) this.#missed.set(name, missed + 1)
    }
  }

  /** @param {string} [name] */
  #waitingFor (name) {
    const waiting = [...this.#directs.entries, ...this.#broadcasts.entries, ...this.#values.entries].filter(({ arrival }) => arrival.name === name)
    return waiting.sort((one, other) => one.number - other.number)
  }

  /** @param {Entry} entry */
  #remove (entry) {
    for (const queue of [this.#directs, this.#broadcasts, this.#values]) queue.delete(entry)
  }

  /** Delivers the backlog of a channel that has just got a listener, for as long as it has one. @param {string} [name] */
  #flush (name) {
    if (!this.#opening.delete(name) || !this.#hasListener(name)) return
    this.#expire()
    const missed = this.#missed.get(name)
    this.#missed.delete(name)
    if (missed) this.#onLost(missed)
    for (const entry of this.#waitingFor(name)) {
      if (!this.#hasListener(name)) return
      this.#remove(entry)
      this.#deliver(entry.arrival)
    }
  }
}
