// Limits how many requests of an issuer are in flight, so that removing or admitting many users at
// once stays below the tracker's limit of connections for one IP address.
//
// Calls share only plain data, and no promises. Cloudflare Workers cancels a request that waits for
// a promise of another request, and never runs the rest of a cancelled request. So each call polls
// for a free slot with its own timer, and a slot that is never released expires.

const MAX_IN_FLIGHT = 8

/** The longest interval at which a waiting call checks for a free slot. */
const MAX_POLL_INTERVAL_MS = 1000

export class InFlightLimit {
  /** @type {Set<{ since: number }>} */
  #slots = new Set()
  #waiting = 0
  #slotLifetimeMs
  /** @type {unknown} */
  #lastTimeout

  /** @param {number} slotLifetimeMs milliseconds after which a call has surely ended */
  constructor (slotLifetimeMs) { this.#slotLifetimeMs = slotLifetimeMs }

  #isFull () {
    for (const slot of this.#slots) if (Date.now() - slot.since > this.#slotLifetimeMs) this.#slots.delete(slot)
    return this.#slots.size >= MAX_IN_FLIGHT
  }

  /** Waits for a free slot, and runs `work` in it. @template T @param {() => Promise<T>} work */
  async run (work) {
    const earlierTimeout = this.#lastTimeout
    while (this.#isFull()) {
      // The more calls wait, the less often each of them has to poll.
      const interval = Math.min(10 + this.#waiting++, MAX_POLL_INTERVAL_MS)
      await new Promise(resolve => setTimeout(resolve, interval * Math.random()))
      this.#waiting--
      // If a call has timed out while we waited, fail too. With a tracker that hangs, the timeouts
      // of thousands of calls would otherwise add up to hours.
      if (this.#lastTimeout !== earlierTimeout) throw this.#lastTimeout
    }
    const slot = { since: Date.now() }
    this.#slots.add(slot)
    try {
      return await work()
    } catch (/** @type {any} */ error) {
      if (error.code === 'timeout') this.#lastTimeout = error
      throw error
    } finally {
      this.#slots.delete(slot)
    }
  }
}
