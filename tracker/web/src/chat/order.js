// Gives each chat message its place in the conversation, as a time on this device's clock.
//
// Arrival order does not do, because after an absence each author's messages are fetched
// separately. The authors' own times do not do either, because their clocks differ. So a message is
// dated by its author's clock plus that clock's *skew*, by which it is behind ours. A demo page
// tells its time on request, and the skew follows as in NTP (RFC 5905, section 8). For any other
// program, the skew is the least age with which its latest messages have arrived.

/** @typedef {import('./store.js').Entry} Entry */
/** @typedef {{ entry: Entry, sent: number, arrived: number }} Dated */
/**
 * @typedef {object} Author
 * @property {number} skew in ms
 * @property {number[]} ages of the latest messages that were not fetched after an absence
 * @property {Dated[]} dated the messages whose place depends on `skew`
 * @property {boolean} isAsked whether a request for the author's time is under way
 */

/** A smaller skew cannot be told from latency, and is ignored. */
const TOLERANCE_MS = 1000
/** Messages that arrive within this time after a new link may have been fetched over it. */
const CATCH_UP_MS = 5000
const TIME_REQUEST_TIMEOUT_MS = 3000
const MAX_AGES = 3
/** Beyond these numbers, the oldest are forgotten and keep their places. */
const MAX_DATED_MESSAGES = 200
const MAX_AUTHORS = 200
/** A longer time on the way is not shown as latency. */
const MAX_LATENCY_MS = 60_000

const significant = (/** @type {number} */ skew) => Math.abs(skew) > TOLERANCE_MS ? skew : 0

export class Order {
  #peer
  #onMoved
  /** @type {Map<string, Author>} */
  #authors = new Map()
  #joinedAt = Date.now()
  #linkedAt = performance.now()
  /** The latest time that a message has got. */
  #newest = 0

  /**
   * @param {import('easypeers').Easypeers} peer
   * @param {Entry[]} stored earlier messages, which tell the skews that were known then
   * @param {(entries: Entry[]) => void} onMoved called with messages that have got another time
   */
  constructor (peer, stored, onMoved) {
    this.#peer = peer
    this.#onMoved = onMoved
    for (const { from, time, sent } of stored) if (sent) this.#author(from).skew = significant(time - sent)
    peer.on('connect', () => { this.#linkedAt = performance.now() })
    peer.handle('time', () => Date.now())
  }

  /** Returns the time for a message that this tab writes now. */
  now () {
    return this.#newest = Date.now()
  }

  /**
   * Sets the `time` of a message that has just arrived, and `late` or `ms`.
   * @param {Entry} entry @param {number} sent the time by its author's clock
   */
  place (entry, sent) {
    const author = this.#author(entry.from)
    const dated = { entry, sent, arrived: Date.now() }
    const age = dated.arrived - sent
    const mayBeFetched = performance.now() - this.#linkedAt < CATCH_UP_MS
    const isOnTime = !significant(age - author.skew)
    if (!mayBeFetched) author.ages = [...author.ages, age].slice(-MAX_AGES)
    this.#date(dated, author.skew)
    // A message that comes straight from its author is the latest, also if that clock is a little slow.
    if (isOnTime && !mayBeFetched) entry.time = Math.min(Math.max(entry.time, this.#newest), dated.arrived)
    else author.dated = [...author.dated, dated].slice(-MAX_DATED_MESSAGES)
    this.#newest = Math.max(this.#newest, entry.time)
    if (!isOnTime) this.#measure(entry.from, author)
  }

  /** @param {string} address */
  #author (address) {
    const author = this.#authors.get(address) ?? { skew: 0, ages: [], dated: [], isAsked: false }
    this.#authors.delete(address)
    this.#authors.set(address, author)
    if (this.#authors.size > MAX_AUTHORS) this.#authors.delete(this.#authors.keys().next().value ?? '')
    return author
  }

  /** @param {Dated} dated @param {number} skew */
  #date ({ entry, sent, arrived }, skew) {
    const time = Math.min(sent + skew, arrived)
    const late = time < this.#joinedAt - TOLERANCE_MS
    const ms = arrived - sent
    Object.assign(entry, { sent, time, late, ms: !late && !skew && ms >= 0 && ms < MAX_LATENCY_MS ? ms : undefined })
  }

  /** Finds the skew of an author's clock, and moves that author's messages if it has changed. @param {string} address @param {Author} author */
  async #measure (address, author) {
    if (author.isAsked) return
    author.isAsked = true
    const asked = Date.now()
    const time = await this.#peer.request(address, 'time', null, { timeout: TIME_REQUEST_TIMEOUT_MS }).catch(() => null)
    const answered = Date.now()
    author.isAsked = false
    let { skew } = author
    // A time between the request and its answer shows no skew, however long the round trip took.
    if (typeof time === 'number' && Math.abs(time) < Number.MAX_SAFE_INTEGER / 2) skew = time >= asked && time <= answered ? 0 : (asked + answered) / 2 - time
    else if (author.ages.length) skew = Math.min(...author.ages)
    if (!significant(skew - author.skew)) return
    author.skew = significant(Math.round(skew))
    for (const dated of author.dated) this.#date(dated, author.skew)
    this.#newest = Math.max(this.#newest, ...author.dated.map(({ entry }) => entry.time))
    this.#onMoved(author.dated.map(({ entry }) => entry))
  }
}
