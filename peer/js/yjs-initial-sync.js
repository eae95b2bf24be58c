// Decides when a newcomer has the room's document: it has compared with a member that is no newcomer, or with all members.
//
// Of the newcomers that enter an empty room together, the one that came in first is done first. The others wait for it, and so
// get what its listeners have filled the document with.

/** Milliseconds that a newcomer waits for an earlier one, which may be waiting for its store. */
const PATIENCE = 15_000

export class Arrival {
  /** Members whose documents we have. @type {Set<string>} */
  #compared = new Set()
  /** Members that have the document open, and whether they have said that they are no newcomers. @type {Map<string, boolean>} */
  #editors = new Map()
  /** @type {number | undefined} */
  #waitsSince

  /** @param {string} address @param {boolean} isSame */
  compared (address, isSame) { this.#compared[isSame ? 'add' : 'delete'](address) }

  /** @param {string} address @param {boolean} [isNewcomer] unknown if it has only asked for the document, or answered */
  met (address, isNewcomer) {
    if (isNewcomer !== undefined || !this.#editors.has(address)) this.#editors.set(address, isNewcomer === false)
  }

  get hasElder () { return [...this.#editors].some(([address, isElder]) => isElder && this.#compared.has(address)) }

  /** Members that may be waiting for us. */
  get newcomers () { return [...this.#editors].filter(([, isElder]) => !isElder).map(([address]) => address) }

  /**
   * The members that we have yet to compare with, and those that have to be done before us.
   * @param {string[]} members
   * @param {string[]} earlier those that came in before us
   */
  missing (members, earlier) {
    if (this.hasElder) return { unasked: [], awaited: [] }
    this.#waitsSince ??= performance.now()
    const isPatient = performance.now() - this.#waitsSince < PATIENCE
    return {
      unasked: members.filter(address => !this.#compared.has(address)),
      awaited: earlier.filter(address => isPatient && this.#editors.get(address) === false)
    }
  }
}
