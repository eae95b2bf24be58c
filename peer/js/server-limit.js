// Limits how many removals are in flight, so that a bulk removal stays below the tracker's limit of connections for one IP address.
//
// Calls share only plain data. Cloudflare Workers cancels a request that waits for a promise of another request, and never runs the
// rest of a cancelled one. So each call waits on a timer of its own, and a place that is not given back expires.

const MAX_IN_FLIGHT = 8

/** The most milliseconds between two looks for a free place. */
const MAX_POLL_INTERVAL = 1000

export class InFlightLimit {
  /** @type {Set<{ since: number }>} */
  #places = new Set()
  #waiting = 0
  #placeLifetime
  /** @type {unknown} */
  #lastTimeout

  /** @param {number} placeLifetime milliseconds after which a call has surely ended */
  constructor (placeLifetime) { this.#placeLifetime = placeLifetime }

  #isFull () {
    for (const place of this.#places) if (Date.now() - place.since > this.#placeLifetime) this.#places.delete(place)
    return this.#places.size >= MAX_IN_FLIGHT
  }

  /** @param {() => Promise<void>} work */
  async run (work) {
    const earlierTimeout = this.#lastTimeout
    while (this.#isFull()) {
      // The more calls wait, the less often each of them has to look.
      const interval = Math.min(10 + this.#waiting++, MAX_POLL_INTERVAL)
      await new Promise(resolve => setTimeout(resolve, interval * Math.random()))
      this.#waiting--
      // At a tracker that hangs, the timeouts of thousands of calls would add up to hours.
      if (this.#lastTimeout !== earlierTimeout) throw this.#lastTimeout
    }
    const place = { since: Date.now() }
    this.#places.add(place)
    try {
      await work()
    } catch (/** @type {any} */ error) {
      if (error.code === 'timeout') this.#lastTimeout = error
      throw error
    } finally {
      this.#places.delete(place)
    }
  }
}
