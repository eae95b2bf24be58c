// Paces the broadcasts and comparisons of a Yjs document.

/** Runs `work` soon after `ask()`, but with a pause between two runs. */
export class Paced {
  #isAsked = false
  #isBusy = false
  #work
  #pause

  /** @param {number} pause @param {() => unknown} work */
  constructor (pause, work) {
    this.#work = work
    this.#pause = pause
  }

  async ask () {
    this.#isAsked = true
    if (this.#isBusy) return
    this.#isBusy = true
    // All that the caller does in this turn counts as one.
    await undefined
    while (this.#isAsked) {
      this.#isAsked = false
      await Promise.all([this.#work(), new Promise(resolve => setTimeout(resolve, this.#pause))])
    }
    this.#isBusy = false
  }
}
