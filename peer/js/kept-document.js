// One document that a tracker keeps. Loading, saving and compacting are in Rust (binding/keep.rs), which asks for the data.
import { kindOf, shown } from './checks.js'
import { failure, invalid } from './errors.js'

/** @typedef {import('./batch.js').Peer} Peer */
/**
 * @typedef {object} Owner
 * @property {() => void} onProgress it may be loaded or saved now
 * @property {(error: Error & { code?: string }, isLoss?: boolean) => void} onError `isLoss` is false for the news of an erasure that this peer has asked for
 * @property {(question: string, data: Uint8Array) => Uint8Array | undefined} [answer] only for Yjs
 */

/**
 * What a kept document tells the list of its peer's documents.
 * @typedef {{ onChanged: () => void, onClosed: () => void }} Registry
 */

/** @typedef {{ isLoaded: boolean, isSaved: boolean, isRead: boolean, isCurrent: boolean }} Status */

/** Milliseconds between two reports of other members' changes. Rust uses them to tell which hints of the tracker need no load. */
const NOTICE_PAUSE = 1000

const LOST = 'The document is closed, so they are lost unless another member or a local copy has them'
const RETRIED = 'Changes are saved when it is back, if the document is still open then'

let lastNumber = 0

/** @param {[string, string] | undefined} error */
const errorOf = error => error && failure(...error)

/**
 * The option `keep` as a URL, which is empty for the peer's first tracker. `undefined` if nothing is to be kept.
 * @param {any} keep
 */
export function storeOf (keep) {
  if (keep === undefined || keep === false) return undefined
  if (keep === true) return ''
  if (kindOf(keep) === 'URL' || (typeof keep === 'string' && keep !== '')) return String(keep)
  throw invalid(`keep must be true or the URL of a tracker, not ${shown(keep)}`)
}

export class Kept {
  number = ++lastNumber
  #peer
  #kind
  #name
  #url
  #owner
  #registry
  /** Rust knows of a change that it has not asked for yet. */
  #isReported = false
  /** Whether it was saved in the end. @type {Promise<boolean> | undefined} */
  #closed
  /** The same for changes of other members. */
  #isNoticed = false
  #noticedAt = 0
  /** How it has ended. @type {Status} */
  #last = { isLoaded: false, isSaved: false, isRead: false, isCurrent: false }
  #isChangedSince = false
  #isDeleted = false
  /** The last call of `erase`. @type {Promise<unknown> | undefined} */
  #erasing

  /**
   * @param {() => Peer} peer
   * @param {'yjs' | 'state'} kind
   * @param {string} name
   * @param {string} url
   * @param {Owner} owner
   * @param {Registry} registry
   */
  constructor (peer, kind, name, url, owner, registry) {
    this.#registry = registry
    this.#peer = peer
    this.#kind = kind
    this.#name = name
    this.#url = url
    this.#owner = owner
    this.#call(kind)
  }

  /** @param {'yjs' | 'state' | 'status' | 'noticed' | 'changed' | 'check' | 'hurry' | 'rescue' | 'compact' | 'erase' | 'loaded' | 'close' | 'awaitClose'} verb */
  #call (verb) { return this.#peer().call('keep', [verb, this.#name, this.#url, this.number]) }

  /** A page that comes back has a new peer. @param {Peer} old */
  takeOver (old) {
    if (this.#closed) return
    old.call('keep', ['close', '', '', this.number])
    this.#call(this.#kind)
    this.#isReported = this.#isNoticed = false
    this.changed()
  }

  get kind () { return this.#kind }

  /** @returns {Status} */
  get #status () { return this.#closed ? this.#last : this.#call('status') }
  get isLoaded () { return this.#status.isLoaded }
  get isSaved () { return !this.#isDeleted && this.#status.isSaved }
  /** Nothing is left to save: the changes are in the store, or the document has been erased. */
  get isSettled () { return this.#isDeleted || this.isSaved }
  get isDeleted () { return this.#isDeleted }
  /** The store was read since the peer last began to catch up. */
  get isRead () { return this.#status.isRead }
  /** Waiting for the store would bring nothing more. */
  get isCurrent () { return this.#status.isCurrent }

  async loaded () {
    const error = this.#closed ? !this.isLoaded && failure('closed', 'the peer is closed') : errorOf(await this.#call('loaded'))
    if (error) throw error
  }

  /** There is a local change. The call keeps a Node process running until it was tried. */
  changed () {
    if (this.#closed) [this.#last.isSaved, this.#isChangedSince] = [false, true]
    if (this.#isDeleted) return
    this.#registry.onChanged()
    if (this.#closed || this.#isReported) return
    this.#isReported = true
    if (this.#kind === 'yjs') return void this.#call('changed')
    // Rust has seen the write to a state, and asks nothing here.
    this.#call('check').then((/** @type {unknown} */ error) => {
      this.#isReported = false
      if (!error && !this.#closed && !this.isSaved) this.changed()
    })
  }

  /** Another member has changed a Yjs document. */
  noticed () {
    const now = performance.now()
    if (this.#closed || (this.#isNoticed && now - this.#noticedAt < NOTICE_PAUSE)) return
    this.#call('noticed')
    this.#isNoticed = true
    this.#noticedAt = now
  }

  /** @param {'compact' | 'erase'} verb */
  async #order (verb) {
    if (this.#isDeleted) throw failure('deleted', `"${this.#name}" has been erased`)
    const error = this.#closed ? failure('closed', `"${this.#name}" is closed`) : errorOf(await this.#call(verb))
    if (error) throw error
  }

  async erase () {
    const erasing = this.#order('erase')
    this.#erasing = erasing.catch(() => { this.#erasing = undefined })
    await erasing
    this.#onDeleted(failure('deleted', `"${this.#name}" has been erased`))
  }

  /** @param {Error} error */
  #onDeleted (error) {
    if (this.#isDeleted) return
    this.#isDeleted = true
    this.#owner.onError(error, !this.#erasing)
  }

  compact () { return this.#order('compact') }

  /** The page is online or shown again. @param {boolean} isLeaving or it may be gone in a moment */
  hurry (isLeaving) {
    if (!this.#closed && (isLeaving || !this.isSaved)) this.#call(isLeaving ? 'rescue' : 'hurry')
  }

  /** Resolves to whether every local change is saved. A state closes only together with its peer, which also saves later writes. */
  close () {
    if (this.#closed) return this.#closed
    this.#last = this.#status
    const wasSaved = this.#last.isSaved
    // The tracker's hint about an erasure may close the document before the store's answer has arrived.
    const closing = this.#kind === 'state'
      ? Promise.all([this.#call('awaitClose'), this.#erasing]).then(([error]) => error)
      : this.#erasing?.then(() => this.#call('close')) ?? this.#call('close')
    return this.#closed = closing.then((/** @type {[string, string] | undefined} */ error) => {
      const wasDeleted = this.#isDeleted
      this.#isDeleted ||= error?.[0] === 'deleted'
      this.#last.isSaved = !error && (this.#kind === 'state' || !this.#isChangedSince)
      this.#registry.onClosed()
      if (wasDeleted) return false
      if (error) this.#owner.onError(failure(error[0], `the last changes to "${this.#name}" are not saved: ${error[1]}. ${LOST}`))
      else if (!wasSaved || this.#isChangedSince) this.#owner.onProgress()
      return !error
    })
  }

  /** Takes news or a question from Rust. @param {{ error?: [string, string], id: number, question?: string, data: Uint8Array }} entry */
  take ({ error, id, question, data }) {
    if (error?.[0] === 'deleted' && !this.#closed) return this.#onDeleted(failure(...error))
    if (error?.[0] === 'unreachable') error[1] += `. ${RETRIED}`
    // `close` reports how its attempts end.
    if (error) return this.#closed && error[0] !== 'bad_record' ? undefined : this.#owner.onError(failure(...error))
    if (!question) return this.#owner.onProgress()
    if (question === 'unsaved') this.#isReported = this.#isNoticed = false
    try {
      this.#peer().call('answer', { id, format: 'bytes' }, this.#owner.answer?.(question, data))
    } catch (cause) {
      this.#peer().call('fail', { id, reason: String(cause) })
    }
  }
}
