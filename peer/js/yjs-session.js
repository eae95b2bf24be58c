// Keeps a Yjs document and its awareness in sync among all members of a room. A *neighbour* is a
// member to which this peer has a connection (a *link*), and an *editor* is a member that has the
// document open.
//
// Edits are broadcast. A broadcast can be missed, so neighbours also compare hashes of their documents: when they connect, after a gap in
// the edits, during a backlog of them, and periodically. A peer whose hash differs fetches what its state vector lacks. It fetches from one neighbour at a time, so a
// newcomer downloads the document only once. A peer that has gained something compares with its other neighbours, which carries offline
// edits to everybody. Before a peer leaves, it sends one member the edits which that member may lack.
//
// In a room with an edit key, members are *writers* or read-only *viewers*, and all of this happens
// only between writers. Writers also broadcast their hashes, and a viewer whose hash differs
// fetches from a writer. The *store* is the tracker's database, which has a copy of the document if
// the option `keep` is set.
//
// A *newcomer* is a peer that has not received the room's content yet (see yjs-initial-sync.js). A
// peer becomes one again when it loses all links, or *resynchronises* after a sleep or an outage.
// *Presence* is the Yjs awareness state, such as a cursor.
import { applyAwarenessUpdate, encodeAwarenessUpdate, removeAwarenessStates } from 'y-protocols/awareness'
import * as Y from 'yjs'
import { updateFor } from './yjs-deleted.js'
import { FrozenDoc, isInTransaction } from './yjs-frozen.js'
import { InitialSync } from './yjs-initial-sync.js'
import { applying, merge } from './yjs-merge.js'
import { Throttle } from './yjs-throttle.js'
import { Roles } from './yjs-roles.js'

/** @typedef {import('easypeers').Easypeers} Easypeers */
/** @typedef {{ doc: Y.Doc, awareness: import('y-protocols/awareness').Awareness }} EasypeersProvider */
/**
 * A `greeting` always gets a `reply`, and `news` gets one if the hashes differ. `clients` says which member each awareness state
 * belongs to. `fresh` marks a newcomer, which may not have the document yet.
 * @typedef {{ kind: 'greeting' | 'news' | 'reply', hash: number, clients?: [string, number][], fresh?: true }} State
 */

/**
 * The callbacks through which a session queries and informs its provider.
 * @typedef {object} Report
 * @property {() => import('./documents.js').Standing} standing
 * @property {() => boolean} hasStore whether there is no store, or no reason to wait for it any longer
 * @property {() => boolean} awaitsStore whether a store has neither answered nor failed yet
 * @property {() => boolean} isKept
 * @property {(channel: string) => void} skipBacklog
 * @property {() => boolean} hasStrayEdits whether a viewer has edited its own copy
 * @property {() => void} progress `isCurrent` or `isSynced` may have changed
 * @property {(added: string[], removed: string[]) => void} peers
 * @property {(error: Error, isLoss?: boolean) => void} error
 * @property {(error: unknown) => void} thrown reports what a listener or an observer of the application has thrown
 */

/** Edits within this interval are merged into one broadcast, which keeps a provider below the default rate limit of a peer. */
const EDIT_INTERVAL_MS = 25
/** A larger update is not broadcast, because others may have most of it. For example, a document that was just read from disk is one update. */
const MAX_BROADCAST_BYTES = 2 ** 14
/** The shortest interval between two comparisons, and the interval of routine comparisons. */
const MIN_COMPARE_INTERVAL_MS = 500
const ROUTINE_COMPARE_INTERVAL_MS = 30_000
/** Any fetch overtakes a few broadcasts. They are a backlog only if they keep coming for this long. */
const BACKLOG_MS = 1000
/** This timeout allows for a difference of several megabytes on a slow connection. */
const FETCH_TIMEOUT_MS = 120_000
/**
 * Roughly how many editors greet a newcomer that is not their neighbour. That matters if the
 * newcomer's own neighbours do not have the document open.
 */
const GREETERS_PER_NEWCOMER = 3
/** How often a newcomer checks on the members that it waits for. */
const INITIAL_SYNC_POLL_MS = 200
/**
 * How long the application's listeners get to fill an empty document with initial content, before
 * we tell other members that our document is up to date.
 */
const HEAD_START_MS = 100
/** How long a viewer whose document still differs waits before it asks the writer for its hash again. */
const MISMATCH_RECHECK_MS = 1000
/** Stands for the hash of a member that has not said whether it has the document. */
const UNKNOWN_HASH = -1
/** The number of members to which a leaving peer tries to hand over its document. */
const MAX_HANDOVER_ATTEMPTS = 3

/** A failed send is ignored, because the next comparison makes up for it. */
const ignore = () => {}

/**
 * Returns the FNV-1a hash of the state vector and the deletions. Deletions are included because they do not change the state vector.
 * @param {Y.Doc} doc
 */
const hashOf = doc => Y.encodeSnapshot(Y.snapshot(doc)).reduce((hash, byte) => Math.imul(hash ^ byte, 0x01000193), 0x811c9dc5) >>> 0

/** @param {Y.Doc} doc */
export const isEmpty = doc => doc.store.clients.size === 0

/** Synchronises one document over one peer, from the provider's `connect` to its `disconnect`. */
export class Session {
  #provider
  #peer
  #name
  /** The three channels: for updates, for awareness states, and for hashes (see `State`). */
  #edits
  #presence
  #states
  #roles
  /**
   * The writer's hash for which this viewer has last fetched. It prevents repeated fetches, because
   * the viewer's own hash may differ from it permanently.
   * @type {number | undefined}
   */
  #fetchedFor
  /**
   * Set if this viewer's hash still differs after a fetch. It holds the writer's hash, and whether the writer has been asked again since.
   * @type {{ hash: number, isAsked: boolean, timer: ReturnType<typeof setTimeout> } | undefined}
   */
  #mismatch
  #hasDiverged = false
  /** Members whose documents are too large to fetch, with the hashes that they had at the time. @type {Map<string, number>} */
  #tooLong = new Map()
  /** Whether our awareness state has changed since it was last broadcast, or a member has joined that has not received it. */
  #hasUnsentPresence = true
  /** The neighbours according to the events `connect` and `disconnect`, which may be ahead of `peers()`. @type {Set<string>} */
  #neighbours
  /** Local updates that wait for the next broadcast. @type {Uint8Array[]} */
  #waiting = []
  /** Members that have this document open, with their Yjs client ids as far as known. @type {Map<string, number | undefined>} */
  #editors = new Map()
  /** What editors are known to have: a state vector, and the hash if it was ours. @type {Map<string, { vector: Uint8Array, hash?: number }>} */
  #known = new Map()
  /** Members whose documents differ, with their hashes. @type {Map<string, number>} */
  #differing = new Map()
  /** The fetch in progress. @type {{ from: string, stop: AbortController } | null} */
  #fetching = null
  /** The document's hash, until it changes. @type {number | null} */
  #hash = null
  /** Runs while a received edit depends on another that has not arrived. @type {ReturnType<typeof setTimeout> | undefined} */
  #gapTimer
  /** How often the document has changed. */
  #changes = 0
  /** Since when each author's edits have changed nothing. @type {Map<string, number>} */
  #obsoleteSince = new Map()
  #isOpen = true
  /** Set while this peer is a newcomer. A peer without links remains a newcomer. @type {InitialSync | null} */
  #initialSync = new InitialSync()
  /** The peer's round of resynchronisation, and whether the document has become current in that round. */
  #round
  #isCurrent = false
  /**
   * Pending for `HEAD_START_MS` after an empty document has become current. Hashes and answers to
   * fetches wait for it.
   * @type {Promise<void> | null}
   */
  #headStart = null
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  #pollTimer
  /** Whether there have been local edits, or edits that were handed over, since the document last matched another member's. */
  #hasEdits
  /** False until the code that opened the document has had its turn to add listeners. */
  #hasStarted = false
  /** @type {(() => unknown)[]} */
  #cleanups = []
  #broadcast = new Throttle(EDIT_INTERVAL_MS, () => this.#sendEdits())
  #compare = new Throttle(MIN_COMPARE_INTERVAL_MS, () => this.#compareNow())
  #report

  /**
   * @param {EasypeersProvider} provider
   * @param {Easypeers} peer
   * @param {string} name
   * @param {Report} report
   */
  constructor (provider, peer, name, report) {
    const { doc, awareness } = provider
    this.#provider = provider
    this.#peer = peer
    this.#name = name
    this.#report = report
    this.#roles = new Roles(peer)
    this.#round = report.standing().round
    this.#hasEdits = !isEmpty(doc)
    this.#neighbours = new Set(peer.peers().map(({ address }) => address))
    this.#edits = peer.channel(`${name} edits`)
    this.#presence = peer.channel(`${name} awareness`)
    this.#states = peer.channel(`${name} state`)
    // Messages that arrive while the document is closed are outdated when it opens, and the greetings replace them.
    for (const channel of [this.#edits, this.#presence, this.#states]) report.skipBacklog(channel.name)

    // Answer a fetch with the update that the requester's state vector lacks.
    this.#cleanups.push(peer.handle(name, async (/** @type {Uint8Array} */ vector, { from, canWrite }) => {
      if (!this.#roles.canWrite) throw new Error('a viewer passes no document on')
      this.#initialSync?.met(from)
      if (this.#headStart) await this.#headStart
      const update = updateFor(provider.doc, vector)
      if (canWrite) this.#known.set(from, { vector })
      return update
    }))
    this.#receive(this.#edits, (update, context) => this.#roles.accepts(context) && this.#onEdits(update, context))
    this.#receive(this.#presence, (update, { from, meta }) => this.#onPresence(update, from, meta))
    this.#receive(this.#states, (state, context) => this.#onState(state, context))
    this.#listen(peer, 'connect', address => this.#onLink(address))
    this.#listen(peer, 'disconnect', address => this.#onLinkLost(address))
    this.#listen(peer, 'join', () => {
      this.#hasUnsentPresence = true
      this.look()
    })
    this.#listen(peer, 'leave', ({ address }) => this.#onLeave(address))
    this.#listen(peer, 'lagged', () => this.#compare.ask())
    this.#listen(doc, 'update', (update, origin) => this.#onUpdate(update, origin))
    this.#listen(awareness, 'change', () => { this.#hasUnsentPresence = true })
    this.#listen(awareness, 'update', ({ added, updated, removed }) => {
      // The awareness renews its state every 15 s, which matters only to members that have the document open.
      const isWanted = this.#hasUnsentPresence || this.#editors.size > 0
      if (isWanted && [...added, ...updated, ...removed].includes(awareness.clientID)) this.#sendPresence(awareness.getStates())
    })
    const interval = setInterval(() => this.#roles.canWrite && this.#editors.size > 0 && this.#compareNow(true), ROUTINE_COMPARE_INTERVAL_MS)
    this.#cleanups.push(() => clearInterval(interval))

    queueMicrotask(() => {
      this.#hasStarted = true
      this.look()
    })

    this.#introduce()
    for (const address of this.neighbours()) this.#sendHash(address, 'greeting')
  }

  /**
   * Ends the session, and resolves to whether another member has all of the document.
   * @param {boolean} peerStays whether the peer stays in the room. If it does not, its `leave` removes our awareness state
   * @param {boolean} handsOver false for a document that has been erased
   */
  close (peerStays, handsOver) {
    const { awareness } = this.#provider
    this.#sendEdits()
    if (isInTransaction(this.#provider.doc)) [this.#hash, this.#hasEdits] = [null, true]
    const handedOver = handsOver && this.#handOver()
    if (peerStays) this.#sendPresence(new Map())
    this.#isOpen = false
    this.#neighbours.clear()
    this.#endGap()
    clearTimeout(this.#pollTimer)
    clearTimeout(this.#mismatch?.timer)
    this.#fetching?.stop.abort()
    for (const cleanup of this.#cleanups) cleanup()
    const others = [...awareness.getStates().keys()].filter(id => id !== awareness.clientID)
    try {
      removeAwarenessStates(awareness, others, this.#provider)
    } catch (error) {
      this.#report.thrown(error)
    }
    // If the awareness kept their old clocks, it would ignore their states when we reconnect.
    for (const id of others) awareness.meta.delete(id)
    return handedOver
  }

  /**
   * Sends our edits to another member before we leave. Large edits are not broadcast, and nobody
   * could fetch them afterwards. Resolves to true if a member has them, or we have none to send.
   */
  async #handOver () {
    if (!this.#roles.canWrite) return true
    const editors = this.#roles.hasKey ? this.#roles.writers().filter(address => this.#editors.has(address)) : [...this.#editors.keys()]
    if (isEmpty(this.#provider.doc) || (!this.#hasEdits && this.#known.size > 0) || editors.some(address => this.#known.get(address)?.hash === this.#ourHash())) return true
    const candidates = new Set([...editors.filter(address => this.#neighbours.has(address)), ...editors])
    // The first attempt reads the document at once.
    const frozen = candidates.size > 1 ? new FrozenDoc(this.#provider.doc, this.#provider, true) : undefined
    return this.#offer([...candidates], frozen ?? this.#provider).finally(frozen?.release)
  }

  /** Tries these members in turn, and resolves to whether one has taken the document. @param {string[]} candidates @param {{ doc: Y.Doc }} source */
  async #offer (candidates, source) {
    let failure
    for (const [at, to] of candidates.slice(0, MAX_HANDOVER_ATTEMPTS).entries()) {
      if (at > 0 && !this.#isMember(to)) continue
      try {
        const { doc } = source
        const vector = Y.encodeStateVector(doc)
        const { result } = await this.#edits.send(updateFor(doc, this.#known.get(to)?.vector), { to, meta: this.#roles.meta() })
        if (result !== 'delivered') throw new Error(`the receipt of ${to} is "${result}"`)
        // The receipt shows only that the other peer has received the message. An answer to this
        // request shows that the document was still open there.
        await this.#peer.request(to, this.#name, vector)
        return true
      } catch (error) {
        // It is no failure if the receiver leaves or closes the document at the same time. In Node,
        // the error `left` can come before the event `leave`.
        if (this.#isMember(to) && !['left', 'no_handler', 'handler_failed'].includes(/** @type {any} */ (error).code)) failure = error
      }
    }
    if (failure && this.#hasEdits) this.#report.error(new Error(`cannot hand the document "${this.#name}" to another member, who may lack its last edits`, { cause: failure }))
    return false
  }

  /** @param {string} address */
  #isMember (address) { return this.#peer.members().some(member => member.address === address) }

  /** Schedules a comparison, because other members may lack what the document has gained. */
  compare () { if (this.#roles.canWrite) this.#compare.ask() }

  /** Whether the document is up to date. This asks the peer, because only the peer knows at once that the device has slept. */
  get isCurrent () {
    const { round, isIn } = this.#report.standing()
    return this.#isCurrent && isIn && round === this.#round && this.#report.hasStore()
  }

  /** Whether the document has everything that an earlier member had. */
  get isSynced () { return !this.#initialSync }

  /** Whether some member's document is too large to fetch in one response. */
  get isTooLong () { return this.#tooLong.size > 0 }

  /** @param {Uint8Array} update */
  #apply (update) {
    const { doc } = this.#provider
    applying(doc, this.#provider, this.#report.thrown, () => Y.applyUpdate(doc, update, this.#provider))
  }

  neighbours () {
    return [...this.#neighbours]
  }

  /** @param {{ on: Function, off: Function }} source @param {string} event @param {(...values: any[]) => unknown} listener */
  #listen (source, event, listener) {
    source.on(event, listener)
    this.#cleanups.push(() => source.off(event, listener))
  }

  /**
   * Listens to a channel and reports unreadable messages. Any member can send anything, and Yjs throws if it cannot read an update.
   * @param {{ on: Function, off: Function }} channel
   * @param {(value: any, context: import('easypeers').ChannelContext) => unknown} listener
   */
  #receive (channel, listener) {
    this.#listen(channel, 'message', (value, context) => {
      try {
        listener(value, context)
      } catch (cause) {
        this.#report.error(new Error(`cannot read what ${context.from} sent for the document "${this.#name}"`, { cause }), false)
      }
    })
  }

  // ---------------------------------------------------------------- edits

  /** @param {Uint8Array} update @param {unknown} origin */
  #onUpdate (update, origin) {
    this.#hash = null
    this.#changes++
    if (origin === this.#provider || !this.#roles.canWrite) return
    this.#hasEdits = true
    if (update.length > MAX_BROADCAST_BYTES) return void this.#compare.ask()
    this.#waiting.push(update)
    this.#broadcast.ask()
  }

  async #sendEdits () {
    const updates = this.#waiting.splice(0)
    // Without a link the edits are not sent. The comparison that follows the next link delivers them.
    if (updates.length === 0 || this.#neighbours.size === 0) return
    await this.#edits.send(merge(updates), { meta: this.#roles.meta() }).catch(() => { this.#compare.ask() })
  }

  /**
   * Applies received edits. Those in a direct message were handed over by a member that is leaving.
   * A message with a hash has no edits, and is a writer's broadcast for viewers to compare with.
   * @param {Uint8Array} update
   * @param {import('easypeers').ChannelContext} context
   */
  #onEdits (update, context) {
    const { doc } = this.#provider
    const hash = this.#roles.hashIn(context)
    if (hash !== undefined) return this.#roles.canWrite ? undefined : this.#onState({ kind: 'reply', hash }, context)
    const changes = this.#changes
    this.#apply(update)
    this.#noteBacklog(context.from, this.#changes === changes)
    if (context.direct) {
      this.#hasEdits = true
      this.#compare.ask()
    }
    if (!doc.store.pendingStructs && !doc.store.pendingDs) return this.#endGap()
    // The update depends on an edit that has not arrived. Usually that edit is from another author, and is already on its way.
    this.#gapTimer ??= setTimeout(() => {
      this.#endGap()
      this.#compare.ask()
    }, MIN_COMPARE_INTERVAL_MS)
  }

  /**
   * Compares if an author's edits keep bringing nothing new. We have then fetched the document after
   * an absence, and that author's new edits wait behind the broadcasts that we have missed.
   * @param {string} author @param {boolean} isObsolete
   */
  #noteBacklog (author, isObsolete) {
    if (!isObsolete) return void this.#obsoleteSince.delete(author)
    const now = performance.now()
    const since = this.#obsoleteSince.get(author) ?? now
    this.#obsoleteSince.set(author, since)
    if (now - since >= BACKLOG_MS) this.#compare.ask()
  }

  #endGap () {
    clearTimeout(this.#gapTimer)
    this.#gapTimer = undefined
  }

  // ---------------------------------------------------------------- comparisons

  #ourHash () {
    return this.#hash ??= hashOf(this.#provider.doc)
  }

  /** Returns the bystanders, which are the neighbours that forward broadcasts but do not have this document open. */
  #bystanders () {
    return this.neighbours().filter(address => !this.#editors.has(address))
  }

  /**
   * Returns the members to compare with: the neighbours, and for each bystander among them a random editor further away. In a room with a
   * key, viewers count as bystanders too.
   * A viewer itself compares with one random writer.
   */
  #partners () {
    const all = this.#roles.hasKey ? this.#roles.writers() : [...this.#editors.keys()]
    if (!this.#roles.canWrite) return all.splice(Math.random() * all.length, 1)
    const near = this.neighbours().filter(address => !this.#roles.hasKey || all.includes(address))
    const others = all.filter(address => !this.#neighbours.has(address))
    const bystanders = this.neighbours().filter(address => !this.#editors.has(address) || !near.includes(address))
    return [...near, ...bystanders.flatMap(() => others.splice(Math.random() * others.length, 1))]
  }

  /**
   * Sends our hash to the members that we compare with. A routine comparison leaves out neighbours
   * that have never answered for this document.
   */
  #compareNow (isRoutine = false) {
    if (!this.#isOpen) return
    for (const address of this.#partners()) if (!isRoutine || this.#editors.has(address)) this.#sendHash(address, 'news')
    if (!this.#roles.hasKey || !this.#roles.canWrite || this.#initialSync) return
    // The hash is sent after the edits that it covers, so a viewer that has missed none of them has the same hash.
    this.#sendEdits()
    this.#edits.send(new Uint8Array(), { meta: this.#roles.meta(this.#ourHash()) }).catch(ignore)
  }

  /** @param {string} to @param {State['kind']} kind @param {State['clients']} [clients] */
  #sendHash (to, kind, clients) {
    if (this.#headStart) return void this.#headStart.then(() => { if (this.#isOpen) this.#sendHash(to, kind, clients) })
    this.#states.send({ kind, hash: this.#ourHash(), ...clients && { clients }, ...this.#initialSync && { fresh: true } }, { to }).catch(ignore)
  }

  /**
   * Handles another member's hash. It replies if a reply is due, and fetches from a writer whose
   * hash differs.
   * @param {State} state @param {import('easypeers').ChannelContext} context
   */
  #onState ({ kind, hash, clients = [], fresh }, { from, canWrite }) {
    if (!this.#editors.has(from)) this.#editors.set(from, undefined)
    for (const [address, id] of clients) {
      if (address !== this.#peer.address) this.#editors.set(address, this.#editors.get(address) ?? id)
    }
    const differs = hash !== this.#ourHash()
    // The sender may have opened another document under this name.
    if (kind === 'greeting') this.#known.delete(from)
    if (kind === 'greeting') this.#welcome(from)
    else if (kind === 'news' && differs && this.#roles.canWrite) this.#sendHash(from, 'reply')
    this.#initialSync?.met(from, !!fresh || !canWrite)
    if (!canWrite) return
    if (this.#mismatch?.isAsked && this.#mismatch.hash === hash && differs) this.#onDiverged()
    this.#initialSync?.compared(from, !differs)
    this.#hasEdits &&= differs
    if (differs) this.#differing.set(from, hash)
    else this.#known.set(from, { vector: Y.encodeStateVector(this.#provider.doc), hash })
    if (!this.#fetching) this.#fetchAll()
  }

  /**
   * Fetches from each member in `#differing`, one at a time. A member whose hash is unknown is
   * asked only while we are a newcomer without a synced source.
   */
  async #fetchAll () {
    for (const [from, hash] of this.#differing) {
      if (this.#waitsForStore()) break
      const initialSync = this.#initialSync
      this.#differing.delete(from)
      if (!this.#isOpen || (hash === UNKNOWN_HASH && initialSync?.hasSyncedSource !== false)) continue
      if (this.#tooLong.has(from) && (hash === UNKNOWN_HASH || hash === this.#tooLong.get(from))) continue
      const hasAll = hash === this.#ourHash() || hash === this.#fetchedFor || await this.#fetch(from, hash)
      if (hasAll && !this.#roles.canWrite && hash !== UNKNOWN_HASH) this.#onFetchedAsViewer(from, hash)
      if (hasAll && !this.#differing.has(from)) initialSync?.compared(from, true)
    }
    this.#fetching = null
    this.look()
  }

  /**
   * We now have all that the writer had at this hash. If ours differs, either the writer has moved on, or we have content that it lacks.
   * @param {string} from
   * @param {number} hash
   */
  #onFetchedAsViewer (from, hash) {
    if (hash === this.#fetchedFor) return
    this.#fetchedFor = hash
    clearTimeout(this.#mismatch?.timer)
    this.#mismatch = undefined
    // A difference is final only without a store or a second writer, either of which would bring
    // the writer the content that it lacks.
    const isFinal = this.#isOpen && !this.#report.isKept() && this.#roles.writers().length === 1
    if (hash === this.#ourHash() || !isFinal || this.#hasDiverged || this.#report.hasStrayEdits()) return
    const ask = () => {
      if (this.#mismatch) this.#mismatch.isAsked = true
      this.#sendHash(from, 'news')
    }
    this.#mismatch = { hash, isAsked: false, timer: setTimeout(ask, MISMATCH_RECHECK_MS) }
  }

  /**
   * Reports that this viewer's hash still differs from the writer's unchanged one, after a fetch
   * and a second comparison.
   */
  #onDiverged () {
    this.#hasDiverged = true
    this.#mismatch = undefined
    const message = `this viewer has content of the document "${this.#name}" that the writer lacks, perhaps because the writer has reloaded. ` +
      'Open the document in a new Y.Doc, or use "keep"'
    this.#report.error(Object.assign(new Error(message), { code: 'diverged' }))
  }

  /** A viewer loads from the store first, because the store has the bandwidth for a large audience and a writer does not. */
  #waitsForStore () { return !this.#roles.canWrite && this.#report.awaitsStore() }

  /** Starts over if the peer has begun to resynchronise, and takes the next step of a newcomer's initial sync. */
  look () {
    if (!this.#isOpen || !this.#hasStarted) return
    const { round, isIn, earlier } = this.#report.standing()
    if (round !== this.#round) {
      [this.#round, this.#isCurrent, this.#initialSync] = [round, false, new InitialSync()]
      for (const address of this.neighbours()) this.#sendHash(address, 'greeting')
    }
    if (!this.#roles.canWrite && this.#differing.size > 0 && !this.#fetching && !this.#waitsForStore()) this.#fetchAll()
    const members = () => this.#roles.canWrite ? this.#roles.writers() : earlier
    if (this.#initialSync && !this.#fetching && this.#report.hasStore() && (isIn || this.#initialSync.hasSyncedSource)) {
      this.#advanceInitialSync(this.#initialSync, members(), earlier)
    }
    this.#report.progress()
  }

  /**
   * Finishes the initial sync if no member is left to wait for, and otherwise schedules another
   * poll of those members. A peer that is alone becomes current, but remains a newcomer.
   * @param {InitialSync} initialSync @param {string[]} members @param {string[]} earlier
   */
  #advanceInitialSync (initialSync, members, earlier) {
    const { unasked, awaited } = initialSync.missing(members, earlier)
    if (unasked.length + awaited.length > 0) {
      this.#pollTimer ??= setTimeout(() => {
        this.#pollTimer = undefined
        const now = this.#initialSync?.missing(this.#roles.writers(), this.#report.standing().earlier)
        for (const address of now?.awaited ?? []) if (!this.#neighbours.has(address)) this.#sendHash(address, 'greeting')
        for (const address of now?.unasked ?? []) if (!this.#differing.has(address)) this.#differing.set(address, UNKNOWN_HASH)
        if (!this.#fetching && this.#neighbours.size > 0) this.#fetchAll()
      }, INITIAL_SYNC_POLL_MS)
      return
    }
    const hasCompany = this.#neighbours.size > 0 &&
      (members.length > 0 || initialSync.hasSyncedSource || (this.#roles.canWrite && this.#peer.members().length > 0))
    if (isEmpty(this.#provider.doc) && (hasCompany || !this.#isCurrent)) {
      const headStart = this.#headStart = new Promise(resolve => setTimeout(resolve, HEAD_START_MS)).then(() => {
        if (this.#headStart === headStart) this.#headStart = null
      })
    }
    this.#isCurrent = true
    if (!hasCompany) return void (this.#initialSync = new InitialSync())
    this.#initialSync = null
    for (const address of initialSync.newcomers) this.#sendHash(address, 'news')
    if (this.#roles.hasKey) this.compare()
  }

  /**
   * Fetches what we lack from a member, and resolves to whether we now have everything that it had.
   * @param {string} from
   * @param {number} hash
   */
  async #fetch (from, hash) {
    const { doc } = this.#provider
    const stop = new AbortController()
    this.#fetching = { from, stop }
    try {
      const update = await this.#peer.request(from, this.#name, Y.encodeStateVector(doc), { timeout: FETCH_TIMEOUT_MS, signal: stop.signal })
      // Clear the earlier `too_long` failure first, so that code which sees the new content does
      // not still get that failure from `loaded`.
      if (this.#tooLong.delete(from)) this.#report.progress()
      const before = this.#ourHash()
      this.#apply(/** @type {Uint8Array} */ (update))
      this.#initialSync?.met(from)
      if (this.#ourHash() !== before) this.compare()
      return true
    } catch (cause) {
      const { code, cause: thrown } = /** @type {any} */ (cause)
      // That member has closed the document, or never had it.
      if (code === 'no_handler') {
        if (hash !== UNKNOWN_HASH) this.#stopFetchingFrom(from)
        return hash === UNKNOWN_HASH
      }
      if (thrown?.code === 'too_long') return this.#onTooLong(from, hash, cause)
      // Other members make up for one that has gone. In Node, the request can fail before the event `leave` arrives.
      if (code === 'left' || code === 'closed' || (code === 'unreachable' && !this.#isMember(from))) this.#stopFetchingFrom(from)
      const isLoss = code === 'handler_failed'
      if (!stop.signal.aborted) this.#report.error(new Error(`cannot fetch the document "${this.#name}" from ${from}`, { cause }), isLoss)
      return false
    }
  }

  /**
   * Records that a member's document is too large. Asking again cannot help until that document changes.
   * @param {string} from
   * @param {number} hash
   * @param {unknown} cause
   */
  #onTooLong (from, hash, cause) {
    // The store may still provide most of the document.
    if (this.#report.awaitsStore()) return false
    const isNews = this.#tooLong.size === 0
    this.#tooLong.set(from, hash)
    const message = `cannot fetch the document "${this.#name}" from ${from}: it is larger than 16 MiB. Split it, or send large parts as files`
    if (isNews) this.#report.error(Object.assign(new Error(message, { cause }), { code: 'too_long' }))
    return false
  }

  // ---------------------------------------------------------------- who is here

  /** @param {string} address */
  #onLink (address) {
    this.#neighbours.add(address)
    if (this.#neighbours.size === 1) this.#introduce()
    this.#sendHash(address, 'greeting')
    this.#report.peers([address], [])
  }

  /** @param {string} address */
  #onLinkLost (address) {
    this.#neighbours.delete(address)
    // A comparison with that neighbour may have been cut short.
    if (this.#bystanders().length > 0) this.compare()
    this.#stopFetchingFrom(address)
    if (this.#neighbours.size === 0) this.#initialSync = new InitialSync()
    this.#report.progress()
    this.#report.peers([], [address])
  }

  /** @param {string} address */
  #onLeave (address) {
    this.#stopFetchingFrom(address)
    const id = this.#editors.get(address)
    this.#editors.delete(address)
    this.#known.delete(address)
    this.#tooLong.delete(address)
    this.#obsoleteSince.delete(address)
    this.look()
    const { awareness } = this.#provider
    // The same Yjs client may be back already, under another address.
    const isHere = id === awareness.clientID || [...this.#editors.values()].includes(id)
    if (id !== undefined && !isHere) removeAwarenessStates(awareness, [id], this.#provider)
  }

  /** Stops fetching from a member that is gone, so that fetches from other members need not wait for it. @param {string} address */
  #stopFetchingFrom (address) {
    this.#differing.delete(address)
    if (this.#fetching?.from !== address) return
    this.#fetching.stop.abort()
    this.#compare.ask()
  }

  /**
   * Broadcasts our awareness state with a higher awareness clock, because members that saw us leave
   * ignore a state with the old clock.
   */
  #introduce () {
    const { awareness } = this.#provider
    this.#hasUnsentPresence = true
    awareness.setLocalState(awareness.getLocalState())
  }

  /** @param {Map<number, any>} states contains our own state, unless we are leaving */
  #sendPresence (states) {
    const { awareness } = this.#provider
    if (this.#neighbours.size === 0) return
    this.#hasUnsentPresence = false
    const update = encodeAwarenessUpdate(awareness, [awareness.clientID], states)
    this.#presence.send(update, { latest: true, meta: awareness.clientID }).catch(ignore)
  }

  /** Tells a newcomer our hash and everybody's awareness state. @param {string} to */
  #welcome (to) {
    const { awareness } = this.#provider
    /** @type {[string, number][]} */
    const clients = [[this.#peer.address, awareness.clientID]]
    for (const [address, id] of this.#editors) if (id !== undefined) clients.push([address, id])
    this.#sendHash(to, 'reply', clients)
    this.#presence.send(encodeAwarenessUpdate(awareness, [...awareness.getStates().keys()]), { to }).catch(ignore)
  }

  /**
   * Applies an awareness update, and notes its sender as an editor. If a neighbour of ours lacks
   * the document, we may greet a new editor that is not our neighbour (see
   * `GREETERS_PER_NEWCOMER`).
   * @param {Uint8Array} update @param {string} from @param {unknown} id the sender's client id, if the state is its own
   */
  #onPresence (update, from, id) {
    applyAwarenessUpdate(this.#provider.awareness, update, this.#provider)
    // A sender without an awareness state may have closed the document, so we no longer know what it has.
    if (typeof id === 'number' && !this.#provider.awareness.getStates().has(id)) this.#known.delete(from)
    if (typeof id !== 'number') return
    const isNew = this.#editors.get(from) !== id && !this.#neighbours.has(from)
    this.#editors.set(from, id)
    if (isNew && this.#bystanders().length > 0 && Math.random() * this.#editors.size < GREETERS_PER_NEWCOMER) {
      this.#sendHash(from, 'greeting')
      this.#welcome(from)
    }
  }
}
