// The documents that are open on one peer. yjs.js is a module of its own, and reaches this through `peer[DOCUMENTS]()`.
// It is no part of the API.
import { invalid } from './errors.js'
import { Kept, storeOf } from './kept-document.js'
import { warnOnce } from './warnings.js'

export const DOCUMENTS = Symbol.for('easypeers documents')

/** @typedef {{ name: string, doc: object, close: () => Promise<unknown>, look: () => void }} Open */
/** @typedef {{ isSettled: boolean }} Unsaved Changes that are on their way to a store. */
/**
 * How far the membership has caught up.
 * @typedef {object} Standing
 * @property {number} round counts the times that it began to catch up
 * @property {boolean} isIn it has the list of members
 * @property {boolean} isStranded it has had no link for a while
 * @property {boolean} isOnItsOwn it has had neither a link nor a tracker for a while
 * @property {string[]} earlier the writers that came in before it, or for a viewer all writers
 */

/** @param {'yjs' | 'state'} kind @param {string} name @param {string} url */
const keyOf = (kind, name, url) => JSON.stringify([kind, name, url])

export class Documents {
  /** @type {Set<Open>} */
  #open = new Set()
  /** Documents that are closed, and still hand their last changes over. @type {Set<Promise<unknown>>} */
  #closing = new Set()
  /** @type {Map<number, Kept>} */
  #kept = new Map()
  /** What has had changes since all was last saved. A document that closed unsaved stays until it is changed again. @type {Map<unknown, Unsaved>} */
  #unsaved = new Map()
  /** The rounds of the peers that the page had before it was left. */
  #earlierRounds = 0
  #peer
  #onSaved
  warnOnce = warnOnce

  /** @param {() => import('./batch.js').Peer} peer @param {() => void} onSaved */
  constructor (peer, onSaved) {
    this.#peer = peer
    this.#onSaved = onSaved
  }

  get isSaved () {
    for (const { isSettled } of this.#unsaved.values()) if (!isSettled) return false
    return true
  }

  /** The peer is not saved until this has settled. It replaces what had the same key. @param {unknown} key @param {Unsaved} unsaved */
  waitFor (key, unsaved) { this.#unsaved.set(key, unsaved) }

  /**
   * A Yjs document has a change that this peer cannot save now. By default, it stays unsaved until the document is connected.
   * @param {string} name
   * @param {unknown} keep
   * @param {Unsaved} unsaved
   */
  waitForYjs (name, keep, unsaved = { isSettled: false }) {
    const url = storeOf(keep)
    if (url !== undefined) this.waitFor(keyOf('yjs', name, url), unsaved)
  }

  /** Something may have settled. */
  checkSaved () {
    if (this.#unsaved.size === 0) return
    for (const [key, { isSettled }] of this.#unsaved) {
      if (!isSettled) return
      this.#unsaved.delete(key)
    }
    this.#onSaved()
  }

  /**
   * Returns the function that frees the name again. The peer stays open until the promise that it gets has settled.
   * @param {Open} open
   */
  add (open) {
    if ([...this.#open].some(({ name, doc }) => name === open.name && doc !== open.doc)) {
      throw invalid(`another document on this peer has the channel "${open.name}", and the two would merge. ` +
        "Give each a name of its own, as in { channel: 'notes' }.", Error)
    }
    this.#open.add(open)
    return (/** @type {Promise<unknown>} */ closing) => {
      this.#open.delete(open)
      this.#closing.add(closing)
      closing.finally(() => this.#closing.delete(closing))
    }
  }

  /**
   * Starts to keep a document at a tracker, if the option `keep` says so.
   * @param {'yjs' | 'state'} kind
   * @param {string} name
   * @param {unknown} keep
   * @param {import('./kept-document.js').Owner} owner
   */
  keep (kind, name, keep, owner) {
    const url = storeOf(keep)
    if (url === undefined) return undefined
    const key = keyOf(kind, name, url)
    /** @type {Kept} */
    const kept = new Kept(this.#peer, kind, name, url, owner, {
      onChanged: () => this.waitFor(key, kept),
      onClosed: () => {
        this.#kept.delete(kept.number)
        this.checkSaved()
      }
    })
    this.#kept.set(kept.number, kept)
    return kept
  }

  /** @param {{ number: number } & Parameters<Kept['take']>[0]} entry */
  take (entry) {
    this.#kept.get(entry.number)?.take(entry)
    if (!entry.question) this.checkSaved()
  }

  /** @returns {Standing} */
  standing () {
    const standing = this.#peer().call('standing')
    return { ...standing, round: this.#earlierRounds + standing.round }
  }

  /** The standing may have changed. */
  look () { for (const { look } of this.#open) look() }

  /** @param {boolean} isLeaving */
  hurry (isLeaving) { for (const kept of this.#kept.values()) kept.hurry(isLeaving) }

  /** @param {import('./batch.js').Peer} old */
  takeOver (old) {
    this.#earlierRounds += old.call('standing').round + 1
    for (const kept of this.#kept.values()) kept.takeOver(old)
  }

  /** The peer is closing. It has to wait for the Yjs documents, whereas the states wait for it, because Rust saves them. */
  close () {
    for (const { close } of this.#open) close()
    const closeKept = (/** @type {'yjs' | 'state'} */ kind) => [...this.#kept.values()].filter(kept => kept.kind === kind).map(kept => kept.close())
    return { yjs: Promise.all([...this.#closing, ...closeKept('yjs')]), states: Promise.all(closeKept('state')) }
  }
}
