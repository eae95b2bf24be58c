// The broadcasts that a page's listeners have had. A page that returns from the back-forward cache starts a new peer,
// which knows nothing of them and may be offered them again as history.

/** Ids that are remembered at least: twice as many as members keep for others. */
const KEPT = 8192

export class Heard {
  /** @type {Set<string>} */
  #newer = new Set()
  /** @type {Set<string>} */
  #older = new Set()

  /**
   * Notes a message.
   * @param {string} id
   * @returns {boolean} whether it is new
   */
  add (id) {
    if (this.#newer.has(id) || this.#older.has(id)) return false
    if (this.#newer.size === KEPT) [this.#older, this.#newer] = [this.#newer, new Set()]
    this.#newer.add(id)
    return true
  }
}
