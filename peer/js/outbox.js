// The messages that `send` has accepted, until their promises settle. Broadcasts go to the mesh in the order of the calls, and so
// do the messages for one address, also behind a Blob that is still being read. Each channel has such orders of its own.
import { readBlob } from './checks.js'
import { failure } from './errors.js'
import { warnOnce } from './warnings.js'

/** @typedef {string | Uint8Array} Content */
/** @typedef {import('./batch.js').Peer} Peer */
/**
 * @typedef {object} Way
 * @property {string} lane messages with the same lane and receiver keep their order
 * @property {(peer: Peer, data: Content, to?: string) => Promise<unknown>} start hands one to the mesh
 */

/** Largest message in bytes. */
const MOST = 2 ** 24

/** Most bytes that a peer sends at once. A message counts once for each copy. Short ones are always accepted. */
const UNDER_WAY = 8 * MOST
const SHORT = 2 ** 16

/** Neighbours fetch a longer broadcast after its promise has resolved. Text counts three bytes for each unit of UTF-16. */
const IN_ONE_PIECE = 2 ** 14

/**
 * Receivers of one message that are sent to at once. A peer keeps a copy for each, in memory that never gets smaller.
 * @param {number} size
 */
const atOnce = size => Math.max(1, Math.min(128, Math.floor(4 * MOST / (size || 1))))

/** @param {Content | Blob} data @returns {data is Content} */
const isContent = data => typeof data === 'string' || ArrayBuffer.isView(data)

/** @param {Content | Blob} data */
const sizeOf = data => isContent(data) ? data.length : data.size

/** @param {Content | Blob} data */
const read = data => isContent(data) ? data : readBlob(data).then(buffer => new Uint8Array(buffer))

/**
 * The caller may change its bytes before they are sent.
 * @template {Content | Promise<Content>} T
 * @param {T} data
 */
const kept = data => ArrayBuffer.isView(data) ? data.slice() : data

export class Outbox {
  #peer
  #bytes = 0
  /** @type {Set<Promise<unknown>>} */
  #sends = new Set()
  /** Settles when the last message of a lane is with the mesh. @type {Map<string, Promise<unknown>>} */
  #lanes = new Map()
  /** Messages that are not with the mesh yet. */
  waiting = 0
  /** Large broadcasts that no neighbour has in whole yet. */
  uploads = 0

  /** @param {() => Peer} peer a page that comes back has a new one */
  constructor (peer) {
    this.#peer = peer
  }

  /** Messages whose promises have not settled. */
  get size () { return this.#sends.size }

  /** Resolves when the promises of all messages so far have settled. */
  settled () { return Promise.allSettled(this.#sends) }

  /** @param {Way} way @param {Content | Blob} data */
  broadcast (way, data) {
    const sent = this.#accept(sizeOf(data), 1, () => this.#inTurn(way, undefined, read(data)))
    if (sizeOf(data) * (typeof data === 'string' ? 3 : 1) <= IN_ONE_PIECE) return sent
    return sent.then(id => {
      this.#upload()
      return id
    })
  }

  /** @param {Way} way @param {string} address @param {Content | Blob} data */
  direct (way, address, data) {
    return this.#accept(sizeOf(data), 1, () => this.#inTurn(way, address, read(data)))
  }

  /** @param {Way} way @param {string[]} addresses @param {Content | Blob} data */
  directToAll (way, addresses, data) {
    const most = atOnce(sizeOf(data))
    return this.#accept(sizeOf(data), Math.min(addresses.length, most), () => {
      const content = addresses.length > most ? kept(read(data)) : read(data)
      /** @type {Promise<unknown>[]} */
      const receipts = []
      for (const [at, address] of addresses.entries()) {
        receipts.push(this.#inTurn(way, address, at < most ? content : receipts[at - most].then(() => content)))
      }
      return Promise.all(receipts)
    })
  }

  /**
   * Many large messages in a row would use up the memory before the first one is sent.
   * @template T
   * @param {number} size
   * @param {number} copies
   * @param {() => Promise<T>} start
   */
  async #accept (size, copies, start) {
    const bytes = size * copies
    if (size > MOST) throw failure('too_long', 'message is larger than 16 MiB')
    if (bytes > SHORT && this.#bytes + bytes > UNDER_WAY) throw failure('busy', 'too many messages are waiting to be sent')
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
   * Starts at once, unless this message or an earlier one of its lane is not ready.
   * @param {Way} way
   * @param {string | undefined} to
   * @param {Content | Promise<Content>} data
   * @returns {Promise<unknown>}
   */
  #inTurn (way, to, data) {
    const lane = `${to} ${way.lane}`
    const start = (/** @type {Content} */ data) => way.start(this.#peer(), data, to)
    const before = this.#lanes.get(lane)
    if (!before && (typeof data === 'string' || ArrayBuffer.isView(data))) return start(data)
    this.waiting++
    // In an array, because the next message does not wait for the result.
    const started = Promise.all([kept(data), before]).then(([data]) => [start(data)])
    const turn = Promise.allSettled([before, started]).then(() => {
      this.waiting--
      if (this.#lanes.get(lane) === turn) this.#lanes.delete(lane)
    })
    this.#lanes.set(lane, turn)
    return started.then(([sent]) => sent)
  }

  /** Follows a large broadcast to its end. That also keeps a Node process running. */
  #upload () {
    this.uploads++
    this.#peer().call('flushSilently')
      .catch((/** @type {Error} */ error) => warnOnce(`a large broadcast may be lost: ${error.message}`))
      .finally(() => this.uploads--)
  }
}
