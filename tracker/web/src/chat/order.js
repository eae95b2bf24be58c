// Gives each chat message its place in the conversation, as a time on this device's clock.
//
// The library delivers an answer after its question, also after an absence, so messages keep the
// order in which they arrive. An author's clock may be wrong, and only dates a message within that
// order.

/** @typedef {import('./store.js').Entry} Entry */

/** A smaller difference between two clocks cannot be told from latency. */
const TOLERANCE_MS = 1000
/** Messages that arrive within this time after a new link may have been fetched over it. */
const CATCH_UP_MS = 5000

export class Order {
  #joinedAt = Date.now()
  #linkedAt = performance.now()
  /** The latest time that a message has got. */
  #newest

  /** @param {import('easypeers').Easypeers} peer @param {Entry[]} stored earlier messages, oldest first */
  constructor (peer, stored) {
    this.#newest = Math.min(stored.at(-1)?.time ?? 0, Date.now())
    peer.on('connect', () => { this.#linkedAt = performance.now() })
  }

  /** Returns the time for the next message, which was written at `time`. */
  next (time = Date.now()) {
    return this.#newest = Math.max(time, this.#newest + 1)
  }

  /**
   * Sets the `time` of a message that has just arrived, and `late` or `ms`.
   * @param {Entry} entry @param {number} sent the time by its author's clock
   */
  place (entry, sent) {
    const now = Date.now()
    const mayBeFetched = performance.now() - this.#linkedAt < CATCH_UP_MS
    entry.time = this.next(mayBeFetched ? Math.min(sent, now) : now)
    entry.late = entry.time < this.#joinedAt - TOLERANCE_MS
    if (sent <= now && now - sent < TOLERANCE_MS) entry.ms = now - sent
  }
}
