// Tracks the documents (shared states and Yjs documents) that are open on one peer, and whether
// their changes are saved. A *kept* document is one that a tracker stores, because it has the
// option `keep`. Its changes are *settled* when nothing is left to save.
// When the peer closes, the registry closes its documents. It also tells them how far the peer is
// in *resynchronising*, which is getting up to date with the room after a start, sleep or outage.
//
// yjs.js is bundled separately, and reaches this registry through `peer[DOCUMENTS]()`. The registry
// is not part of the public API.
import { invalid } from './errors.js'
import { KeptDocument, storeOf } from './kept-document.js'
import { warnOnce } from './warnings.js'

export const DOCUMENTS = Symbol.for('easypeers documents')

/**
 * An open Yjs document. `look` tells it that the result of `standing()` may have changed.
 * @typedef {{ name: string, doc: object, close: () => Promise<unknown>, look: () => void }} Open
 */
/** @typedef {{ isSettled: boolean }} Unsaved Changes that are on their way to a store. */
/**
 * The peer's progress in resynchronising with its room.
 * @typedef {object} Standing
 * @property {number} round how often the peer has begun to resynchronise
 * @property {boolean} isIn the peer has the list of members
 * @property {boolean} isStranded the peer has had no link for a while
 * @property {boolean} isOnItsOwn the peer has had neither a link nor a tracker for a while
 * @property {string[]} earlier the writers that joined before this peer, or all writers if this peer is a viewer
 */

/** @param {'yjs' | 'state'} kind @param {string} name @param {string} url */
const keyOf = (kind, name, url) => JSON.stringify([kind, name, url])

export class Documents {
  /** @type {Set<Open>} */
  #open = new Set()
  /** The documents that have been closed, but are still saving or sending their last changes. @type {Set<Promise<unknown>>} */
  #closing = new Set()
  /**
   * The kept documents, by the number under which Rust knows them.
   * @type {Map<number, KeptDocument>}
   */
  #kept = new Map()
  /**
   * The documents that have changed since everything was last saved. A document that was closed with unsaved changes stays here until it is
   * changed again.
   * @type {Map<unknown, Unsaved>}
   */
  #unsaved = new Map()
  /**
   * The number of resynchronisations (`round`) of this tab's earlier peers. A tab that returns from
   * the back-forward cache starts a new peer, which counts from zero, but `standing().round` must
   * keep growing.
   */
  #earlierRounds = 0
  #peer
  #onSaved
  warnOnce = warnOnce

  /**
   * @param {() => import('./batch.js').Peer} peer
   * @param {() => void} onSaved
   * @param {import('./backlog.js').Backlog} backlog
   * @param {import('./requests.js').Requests} requests
   */
  constructor (peer, onSaved, backlog, requests) {
    this.skipBacklog = (/** @type {string} */ channel) => backlog.skip(channel)
    this.hasHandler = (/** @type {string} */ name) => requests.has(name)
    this.#peer = peer
    this.#onSaved = onSaved
  }

  get isSaved () {
    for (const { isSettled } of this.#unsaved.values()) if (!isSettled) return false
    return true
  }

  /**
   * Keeps `isSaved` false until these changes have settled. They replace an earlier entry with the same key.
   * @param {unknown} key
   * @param {Unsaved} unsaved
   */
  waitFor (key, unsaved) {
    this.#unsaved.set(key, unsaved)
    this.#peer().noteUnsaved?.(this, true)
  }

  /**
   * Records a change to a Yjs document that this peer cannot save now. By default, it counts as unsaved until the document is connected.
   * @param {string} name
   * @param {unknown} keep
   * @param {Unsaved} unsaved
   */
  waitForYjs (name, keep, unsaved = { isSettled: false }) {
    const url = storeOf(keep)
    if (url !== undefined) this.waitFor(keyOf('yjs', name, url), unsaved)
  }

  /** Calls `onSaved` if the last unsaved changes have now settled. */
  checkSaved () {
    if (this.#unsaved.size === 0) return
    for (const [key, { isSettled }] of this.#unsaved) {
      if (!isSettled) return
      this.#unsaved.delete(key)
    }
    this.#peer().noteUnsaved?.(this, false)
    this.#onSaved()
  }

  /**
   * Registers an open Yjs document, and returns the function that unregisters it. That function takes a promise, and a peer that is closing
   * waits until the promise has settled.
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
    /** @type {KeptDocument} */
    const kept = new KeptDocument(this.#peer, kind, name, url, owner, {
      onChanged: () => this.waitFor(key, kept),
      onJournalRead: () => this.checkSaved(),
      onClosed: () => {
        this.#kept.delete(kept.number)
        this.checkSaved()
      }
    })
    this.#kept.set(kept.number, kept)
    return kept
  }

  /**
   * Passes an error, a progress report or a request for data from Rust to its kept document.
   * @param {{ number: number } & Parameters<KeptDocument['take']>[0]} entry
   */
  take (entry) {
    this.#kept.get(entry.number)?.take(entry)
    if (!entry.question) this.checkSaved()
  }

  /** @returns {Standing} */
  standing () {
    const standing = this.#peer().call('standing')
    return { ...standing, round: this.#earlierRounds + standing.round }
  }

  /** Tells the open Yjs documents that the result of `standing()` may have changed. */
  look () { for (const { look } of this.#open) look() }

  /**
   * Makes all kept documents try to save at once. `isLeaving` says that the tab may be gone in a
   * moment.
   * @param {boolean} isLeaving
   */
  hurry (isLeaving) { for (const kept of this.#kept.values()) kept.hurry(isLeaving) }

  /** Writes the unsaved changes to IndexedDB at once, because the tab may be about to close. */
  writeJournals () { for (const kept of this.#kept.values()) kept.writeJournal() }

  /**
   * Moves the kept documents from the old peer to the new one, when a tab has returned from the
   * back-forward cache.
   * @param {import('./batch.js').Peer} old
   */
  takeOver (old) {
    this.#earlierRounds += old.call('standing').round + 1
    for (const kept of this.#kept.values()) kept.takeOver(old)
  }

  /**
   * Closes all documents, because the peer is closing. The peer has to wait for the promise `yjs` before it closes. The promise `states`
   * settles only afterwards, because Rust saves the states as part of closing the peer.
   */
  close () {
    for (const { close } of this.#open) close()
    const closeKept = (/** @type {'yjs' | 'state'} */ kind) => [...this.#kept.values()].filter(kept => kept.kind === kind).map(kept => kept.close())
    return { yjs: Promise.all([...this.#closing, ...closeKept('yjs')]), states: Promise.all(closeKept('state')) }
  }
}
