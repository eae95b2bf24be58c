// The JavaScript side of persistence (the option `keep`), in which a tracker stores a shared state
// or a Yjs document in its database, the *store*. Rust loads, saves and compacts the document
// (peer/easypeers/src/binding/keep.rs). This class reports changes to Rust, and answers its
// requests for the content of a Yjs document.
//
// Its *owner* is the shared state or the Yjs provider that the document belongs to. The class also
// erases the stored copy, and reports on closing whether the last changes were saved. In a browser,
// changes that are not saved soon also go into a *journal* (journal.js), from which the next visit
// takes them once it has loaded the document.
import { kindOf, shown } from './checks.js'
import { failure, invalid } from './errors.js'
import { Journal } from './journal.js'
import { withUser } from './login.js'

/** @typedef {import('./batch.js').Peer} Peer */
/**
 * @typedef {object} Owner
 * @property {() => void} onProgress the document may be loaded or saved now
 * @property {(error: Error & { code?: string }, isLoss?: boolean) => void} onError `isLoss` is false for an erasure that this peer requested
 * @property {(content: Uint8Array) => void} restore merges changes from the journal
 * @property {(question: string, data: Uint8Array) => Uint8Array | undefined} [answer] only for Yjs
 * @property {() => Uint8Array | undefined} [unsaved] only for Yjs: the changes for the journal
 */

/**
 * The callbacks with which a kept document informs the registry in documents.js.
 * @typedef {{ onChanged: () => void, onJournalRead: () => void, onClosed: () => void }} Registry
 */

/** @typedef {{ isLoaded: boolean, isSaved: boolean, isRead: boolean, isCurrent: boolean }} Status */

/**
 * The minimum interval between two reports of other members' changes. The tracker notifies us
 * whenever the stored document changes, and Rust uses these reports to decide which notifications
 * need no load.
 */
const REMOTE_CHANGE_REPORT_INTERVAL_MS = 1000

/** How long a change waits for the journal. The store usually has it by then, unless the store is failing. */
const JOURNAL_DELAY_MS = 2000
const JOURNAL_DELAY_AFTER_FAILURE_MS = 200

const CLOSING_COMPACTION_TIMEOUT_MS = 10_000

/** After these errors, the changes must not be saved by a later visit either. */
const REFUSALS = ['read_only', 'wrong_secret']

const JOURNAL_NOTE = 'They are saved when this user next opens the document in this browser'
const LOST_NOTE = 'The document is closed, so they are lost unless another member or a local copy has them'
const RETRY_NOTE = 'Changes are saved when it is back, if the document is still open then'

let lastNumber = 0

/** @param {[string, string] | undefined} error */
const errorOf = error => error && failure(...error)

/**
 * Converts the option `keep` to a URL. Returns an empty string for the peer's first tracker, and `undefined` if nothing is to be stored.
 * @param {any} keep
 */
export function storeOf (keep) {
  if (keep === undefined || keep === false) return undefined
  if (keep === true) return ''
  if (kindOf(keep) === 'URL' || (typeof keep === 'string' && keep !== '')) return String(keep)
  throw invalid(`keep must be true or the URL of a tracker, not ${shown(keep)}`)
}

export class KeptDocument {
  /** The id under which Rust knows this document. */
  number = ++lastNumber
  #peer
  #kind
  #name
  #url
  #owner
  #registry
  /** A local change has been reported to Rust, which has not asked for the unsaved data yet. */
  #isLocalChangeReported = false
  /** The result of `close`, which resolves to whether every local change was saved. @type {Promise<boolean> | undefined} */
  #closed
  /** Another member's change has been reported to Rust, which has not asked for the unsaved data yet. */
  #isRemoteChangeReported = false
  #remoteChangeReportedAt = 0
  /** The status that the document has once it is closed. @type {Status} */
  #finalStatus = { isLoaded: false, isSaved: false, isRead: false, isCurrent: false }
  #isChangedSinceClose = false
  #isDeleted = false
  /** The last call of `erase`. @type {Promise<unknown> | undefined} */
  #erasing
  /** @type {Journal | undefined} */
  #journal
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  #journalTimer
  /** Whether there are changes that neither the journal nor the store has. */
  #isJournalBehind = false
  /** The code of the store's last error, until it has loaded or saved something. @type {string | undefined} */
  #errorCode
  /** The room that the document belongs to. */
  #identifier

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
    this.#identifier = peer().call('identifier')
    // Node saves when it exits.
    if (peer().noteUnsaved) return
    const user = withUser(peer().call('me')).user?.id ?? ''
    this.#journal = new Journal(async (verb, body) => this.#call(verb, body), user, () => this.#onJournalRead())
  }

  /**
   * Calls Rust. `Verb` in binding/keep.rs explains the operations.
   * @param {'yjs' | 'state' | 'status' | 'noticed' | 'changed' | 'check' | 'hurry' | 'rescue' | 'compact' | 'erase' | 'loaded' | 'close' | 'awaitClose' | 'name' | 'seal' | 'unseal'} verb
   * @param {Uint8Array} [body]
   */
  #call (verb, body) { return this.#peer().call('keep', [verb, this.#name, this.#url, this.number], body) }

  /** Moves the document to the new peer of a tab that has returned from the back-forward cache. @param {Peer} old */
  takeOver (old) {
    if (this.#closed) return
    old.call('keep', ['close', '', '', this.number])
    this.#call(this.#kind)
    this.#isLocalChangeReported = this.#isRemoteChangeReported = false
    this.changed()
  }

  get kind () { return this.#kind }

  /** A document is not loaded until it also has the changes from the journal. @returns {Status} */
  get #status () {
    if (this.#closed) return this.#finalStatus
    const status = this.#call('status')
    const isWaiting = this.#journal?.isReading || (status.isLoaded && this.#journal?.found.length)
    return isWaiting ? { isLoaded: false, isSaved: false, isRead: false, isCurrent: false } : status
  }

  get isLoaded () { return this.#status.isLoaded }
  get isSaved () { return !this.#isDeleted && this.#status.isSaved }
  /** Nothing is left to save: the changes are in the store, or the document has been erased. */
  get isSettled () { return this.#isDeleted || this.isSaved }
  get isDeleted () { return this.#isDeleted }
  /**
   * Whether the stored copy has been read since the peer last began to resynchronise, as it does
   * after a sleep or an outage.
   */
  get isRead () { return this.#status.isRead }
  /** Whether the document is as up to date as the store can make it, so that there is no reason to wait for the store. */
  get isCurrent () { return this.#status.isCurrent }

  /**
   * Resolves when the stored copy has been loaded. Rejects if loading fails, or the document was
   * closed first.
   */
  async loaded () {
    const error = this.#closed ? !this.isLoaded && failure('closed', 'the peer is closed') : errorOf(await this.#call('loaded'))
    if (error) throw error
    if (!this.#journal) return
    await this.#journal.read
    this.#restore()
  }

  /** Takes the changes of earlier visits from the journal, once the store has shown that the document exists and the password is right. */
  #restore () {
    const [journal, peer] = [this.#journal, this.#peer()]
    if (!journal?.found.length || this.#closed || this.#isDeleted || !this.#call('status').isLoaded) return
    const { canWrite, user } = peer.call('me')
    // With a view key, or in another room, the changes wait for a visit that can save them.
    if ((!canWrite && !user) || peer.call('identifier') !== this.#identifier) return void (journal.found = [])
    const contents = journal.take()
    if (!canWrite) {
      journal.clear()
      return this.#owner.onError(failure('read_only', `this user can no longer write, so the changes to "${this.#name}" from an earlier visit are dropped`))
    }
    try {
      for (const content of contents) this.#owner.restore(content)
    } catch (cause) {
      this.#owner.onError(failure('bad_record', `the changes to "${this.#name}" from an earlier visit cannot be read`, { cause }))
    }
    this.#call('changed')
    this.changed()
  }

  #onJournalRead () {
    this.#restore()
    if (!this.#closed) this.#owner.onProgress()
    this.#registry.onJournalRead()
  }

  /** Writes the unsaved changes to the journal now. */
  writeJournal () {
    clearTimeout(this.#journalTimer)
    this.#journalTimer = undefined
    if (!this.#journal || this.#closed || this.#isDeleted) return
    const peer = this.#peer()
    if (this.isSaved || !peer.call('me').canWrite || REFUSALS.includes(this.#errorCode ?? '')) this.#journal.clear()
    // What a removed user writes must not be saved if that user is admitted again.
    else if (this.#isJournalBehind && peer.call('status').code !== 'removed') this.#journal.write(this.#owner.unsaved?.())
    this.#isJournalBehind = false
  }

  /** Reports a local change. The pending call keeps a Node process running until Rust has tried to save the change. */
  changed () {
    if (this.#closed) [this.#finalStatus.isSaved, this.#isChangedSinceClose] = [false, true]
    if (this.#isDeleted) return
    this.#registry.onChanged()
    if (this.#closed) return
    this.#isJournalBehind = true
    if (this.#journal) this.#journalTimer ??= setTimeout(() => this.writeJournal(), this.#errorCode ? JOURNAL_DELAY_AFTER_FAILURE_MS : JOURNAL_DELAY_MS)
    if (this.#isLocalChangeReported) return
    this.#isLocalChangeReported = true
    if (this.#kind === 'yjs') return void this.#call('changed')
    // A state's data is in Rust, which already knows of the write and will not ask for it.
    this.#call('check').then((/** @type {unknown} */ error) => {
      this.#isLocalChangeReported = false
      if (!error && !this.#closed && !this.isSaved) this.changed()
    })
  }

  /** Reports that another member has changed a Yjs document. */
  noticed () {
    const now = performance.now()
    if (this.#closed || (this.#isRemoteChangeReported && now - this.#remoteChangeReportedAt < REMOTE_CHANGE_REPORT_INTERVAL_MS)) return
    this.#call('noticed')
    this.#isRemoteChangeReported = true
    this.#remoteChangeReportedAt = now
  }

  /**
   * Compacts or erases the stored copy, and throws if that fails.
   * @param {'compact' | 'erase'} verb
   */
  async #runCommand (verb) {
    if (this.#isDeleted) throw failure('deleted', `"${this.#name}" has been erased`)
    const error = this.#closed ? failure('closed', `"${this.#name}" is closed`) : errorOf(await this.#call(verb))
    if (error) throw error
  }

  async erase () {
    const erasing = this.#runCommand('erase')
    this.#erasing = erasing.catch(() => { this.#erasing = undefined })
    await erasing
    this.#onDeleted(failure('deleted', `"${this.#name}" has been erased`))
  }

  /**
   * Records that the stored copy is erased. That is reported as a loss unless we asked for it.
   * @param {Error} error
   */
  #onDeleted (error) {
    if (this.#isDeleted) return
    this.#isDeleted = true
    this.#journal?.erase()
    this.#owner.onError(error, !this.#erasing)
  }

  compact () { return this.#runCommand('compact') }

  /**
   * Tries to save at once, because the tab is online or visible again, or is about to go away.
   * @param {boolean} isLeaving whether the tab may be gone in a moment
   */
  hurry (isLeaving) {
    if (!this.#closed && (isLeaving || !this.isSaved)) this.#call(isLeaving ? 'rescue' : 'hurry')
    if (isLeaving) this.writeJournal()
  }

  /** Compacts the stored copy, and resolves when that has ended or has taken too long. */
  #compactBeforeClosing () {
    return new Promise(resolve => {
      const timer = setTimeout(resolve, CLOSING_COMPACTION_TIMEOUT_MS)
      this.compact().catch(() => {}).then(() => resolve(clearTimeout(timer)))
    })
  }

  /**
   * Resolves to whether every local change is saved. A state closes only together with its peer, which also saves later writes.
   * @param {boolean} compacts whether to compact a Yjs document first
   */
  close (compacts = false) {
    if (this.#closed) return this.#closed
    this.writeJournal()
    // Closing the peer reaches Rust only after some promises, and a Node process may exit before that.
    if (this.#kind === 'state' && !this.#journal) this.hurry(false)
    this.#finalStatus = this.#status
    const wasSaved = this.#finalStatus.isSaved
    // If we are erasing the document, the tracker's notification of that may close it before the
    // answer to our request has arrived. So wait for that answer.
    const closing = this.#kind === 'state'
      ? Promise.all([this.#call('awaitClose'), this.#erasing]).then(([error]) => error)
      : (this.#erasing ?? (compacts ? this.#compactBeforeClosing() : undefined))?.then(() => this.#call('close')) ?? this.#call('close')
    return this.#closed = closing.then((/** @type {[string, string] | undefined} */ error) => {
      const wasDeleted = this.#isDeleted
      this.#isDeleted ||= error?.[0] === 'deleted'
      this.#finalStatus.isSaved = !error && (this.#kind === 'state' || !this.#isChangedSinceClose)
      if (this.#isDeleted) this.#journal?.erase()
      else if (!error || REFUSALS.includes(error[0])) this.#journal?.clear()
      this.#registry.onClosed()
      const note = this.#journal?.hasEntries ? JOURNAL_NOTE : LOST_NOTE
      if (wasDeleted) return false
      if (error) this.#owner.onError(failure(error[0], `the last changes to "${this.#name}" are not saved: ${error[1]}. ${note}`))
      else if (!wasSaved || this.#isChangedSinceClose) this.#owner.onProgress()
      return !error
    })
  }

  /**
   * Handles an error, a progress report or a request for data from Rust.
   * @param {{ error?: [string, string], id: number, question?: string, data: Uint8Array }} entry
   */
  take ({ error, id, question, data }) {
    if (error?.[0] === 'deleted' && !this.#closed) return this.#onDeleted(failure(...error))
    if (!question) {
      if (error?.[0] !== 'bad_record') this.#errorCode = error?.[0]
      this.#restore()
      if (this.#journal && (error || this.isSaved)) this.writeJournal()
    }
    if (error?.[0] === 'unreachable') error[1] += `. ${RETRY_NOTE}`
    // Once the document is closed, `close` reports the outcome of the remaining attempts.
    if (error) return this.#closed && error[0] !== 'bad_record' ? undefined : this.#owner.onError(failure(...error))
    if (!question) return this.#owner.onProgress()
    if (question === 'unsaved') this.#isLocalChangeReported = this.#isRemoteChangeReported = false
    try {
      this.#peer().call('answer', { id, format: 'bytes' }, this.#owner.answer?.(question, data))
    } catch (cause) {
      this.#peer().call('fail', { id, reason: String(cause) })
    }
  }
}
