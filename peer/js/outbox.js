// Tracks outgoing messages from the call of `send` until their promises settle. It limits their memory, and keeps them in order.
//
// Messages are ordered within a *lane*. Plain messages and each channel have one lane for
// broadcasts, and one for each receiver. A Blob has to be read asynchronously, so later messages of
// its lane wait for it before they are passed to the Rust peer (called the *mesh* below).
import { readBlob } from './checks.js'
import { failure } from './errors.js'
import { warnOnce } from './warnings.js'

/** @typedef {string | Uint8Array} Content */
/** @typedef {import('./batch.js').Peer} Peer */
/**
 * Describes how to send one kind of message, which is either a plain message or a value of a channel.
 * @typedef {object} Sender
 * @property {string} lane messages with the same lane and receiver keep their order
 * @property {(peer: Peer, data: Content, to?: string) => Promise<unknown>} start passes one message to the mesh
 */

const MAX_MESSAGE_BYTES = 2 ** 24

/** The limit for all messages in flight. A message counts once for each copy. Above the limit, `send` rejects with `busy`. */
const MAX_IN_FLIGHT_BYTES = 8 * MAX_MESSAGE_BYTES

/** A message whose copies add up to at most this size is accepted even above that limit. */
const ALWAYS_ACCEPTED_BYTES = 2 ** 16

/**
 * A larger broadcast is not finished when its promise resolves, because it is only announced, and
 * connected peers fetch it afterwards. Text is counted as three bytes for each UTF-16 code unit,
 * which is the most that it can take in UTF-8.
 */
const MAX_INLINE_BROADCAST_BYTES = 2 ** 14

/**
 * Returns the number of receivers to which a message of this size is sent concurrently. The peer holds a copy for each receiver, in memory
 * that never shrinks again.
 * @param {number} size
 */
const maxConcurrentReceivers = size => Math.max(1, Math.min(128, Math.floor(4 * MAX_MESSAGE_BYTES / (size || 1))))

/** @param {Content | Blob} data @returns {data is Content} */
const isContent = data => typeof data === 'string' || ArrayBuffer.isView(data)

/** @param {Content | Blob} data */
const sizeOf = data => isContent(data) ? data.length : data.size

/** @param {Content | Blob} data */
const read = data => isContent(data) ? data : readBlob(data).then(buffer => new Uint8Array(buffer))

/**
 * Copies bytes that have to wait, because the caller may change them before they are sent. Other data is returned as it is.
 * @template {Content | Promise<Content>} T
 * @param {T} data
 */
const copyIfBytes = data => ArrayBuffer.isView(data) ? data.slice() : data

export class Outbox {
  #peer
  #bytes = 0
  /** @type {Set<Promise<unknown>>} */
  #sends = new Set()
  /** For each lane, a promise that settles when its last message has been passed to the mesh. @type {Map<string, Promise<unknown>>} */
  #lanes = new Map()
  /** The number of messages that have not been passed to the mesh yet. */
  waiting = 0
  /** The number of large broadcasts that no neighbour has completely received yet. */
  uploads = 0

  /** @param {() => Peer} peer returns the current peer, which changes when a tab returns from the back-forward cache */
  constructor (peer) {
    this.#peer = peer
  }

  /** The number of messages whose promises have not settled. */
  get size () { return this.#sends.size }

  /** Resolves when the promises of all messages so far have settled. */
  settled () { return Promise.allSettled(this.#sends) }

  /**
   * Sends a message to all members, and resolves to its id.
   * @param {Sender} sender @param {Content | Blob} data
   */
  broadcast (sender, data) {
    const sent = this.#accept(sizeOf(data), 1, () => this.#sendInOrder(sender, undefined, read(data)))
    if (sizeOf(data) * (typeof data === 'string' ? 3 : 1) <= MAX_INLINE_BROADCAST_BYTES) return sent
    return sent.then(id => {
      this.#trackUpload()
      return id
    })
  }

  /** @param {Sender} sender @param {string} address @param {Content | Blob} data */
  direct (sender, address, data) {
    return this.#accept(sizeOf(data), 1, () => this.#sendInOrder(sender, address, read(data)))
  }

  /**
   * Sends a direct message to each address, and resolves to all receipts. Only a limited number of
   * receivers are served at a time.
   * @param {Sender} sender @param {string[]} addresses @param {Content | Blob} data
   */
  directToAll (sender, addresses, data) {
    const concurrency = maxConcurrentReceivers(sizeOf(data))
    return this.#accept(sizeOf(data), Math.min(addresses.length, concurrency), () => {
      const content = addresses.length > concurrency ? copyIfBytes(read(data)) : read(data)
      /** @type {Promise<unknown>[]} */
      const receipts = []
      for (const [at, address] of addresses.entries()) {
        receipts.push(this.#sendInOrder(sender, address, at < concurrency ? content : receipts[at - concurrency].then(() => content)))
      }
      return Promise.all(receipts)
    })
  }

  /**
   * Checks the size limits, starts a message, and counts its bytes until it settles. Without the limit, many large messages in a row would
   * exhaust the memory before the first one is sent.
   * @template T
   * @param {number} size
   * @param {number} copies
   * @param {() => Promise<T>} start
   */
  async #accept (size, copies, start) {
    const bytes = size * copies
    if (size > MAX_MESSAGE_BYTES) throw failure('too_long', 'message is larger than 16 MiB')
    if (bytes > ALWAYS_ACCEPTED_BYTES && this.#bytes + bytes > MAX_IN_FLIGHT_BYTES) {
      throw failure('busy', 'too many messages are waiting to be sent')
    }
    const sent = start()
    this.#bytes += bytes
    this.#sends.add(sent)
    try {
      return await sent
    } finally {
      this.#bytes -= bytes
      this.#sends.delete(sent)
    }
  }

  /**
   * Passes a message to the mesh at once, unless it or an earlier message of its lane is not ready yet.
   * @param {Sender} sender
   * @param {string | undefined} to
   * @param {Content | Promise<Content>} data
   * @returns {Promise<unknown>}
   */
  #sendInOrder (sender, to, data) {
    const lane = `${to} ${sender.lane}`
    const start = (/** @type {Content} */ data) => sender.start(this.#peer(), data, to)
    const before = this.#lanes.get(lane)
    if (!before && (typeof data === 'string' || ArrayBuffer.isView(data))) return start(data)
    this.waiting++
    // The result is wrapped in an array, so that the next message waits only until this one has started, and not for its receipt.
    const started = Promise.all([copyIfBytes(data), before]).then(([data]) => [start(data)])
    const turn = Promise.allSettled([before, started]).then(() => {
      this.waiting--
      if (this.#lanes.get(lane) === turn) this.#lanes.delete(lane)
    })
    this.#lanes.set(lane, turn)
    return started.then(([sent]) => sent)
  }

  /** Waits until a neighbour has a large broadcast, and warns if that fails. The pending call also keeps a Node process running. */
  #trackUpload () {
    this.uploads++
    this.#peer().call('flushSilently')
      .catch(() => warnOnce('a large broadcast may be lost: no other peer has confirmed it'))
      .finally(() => this.uploads--)
  }
}
