// Keeps a Yjs document and its awareness the same in all members of a topic.
//
// Edits are broadcast. A broadcast can be missed, so neighbours also compare a hash of their documents: when they meet, after a
// gap, and now and then. A peer whose hash differs fetches what its state vector lacks, from one neighbour at a time, so a newcomer
// gets the document once. A peer that gained something compares with its other neighbours, which carries offline edits to everybody.
// One that leaves first sends a member what that one may lack.
//
// With a key, all that is between writers. They also broadcast their hashes, and a viewer with another one fetches from them.
import { applyAwarenessUpdate, encodeAwarenessUpdate, removeAwarenessStates } from 'y-protocols/awareness'
import * as Y from 'yjs'
import { Arrival } from './yjs-initial-sync.js'
import { applying, merge } from './yjs-merge.js'
import { Paced } from './yjs-throttle.js'
import { Roles } from './yjs-roles.js'

/** @typedef {import('easypeers').Easypeers} Easypeers */
/** @typedef {{ doc: Y.Doc, awareness: import('y-protocols/awareness').Awareness }} EasypeersProvider */
/**
 * A `greeting` always gets a `reply`, and `news` gets one if the hashes differ. `clients` says which member each awareness state
 * belongs to. `fresh` marks a newcomer, which may not have the document yet.
 * @typedef {{ kind: 'greeting' | 'news' | 'reply', hash: number, clients?: [string, number][], fresh?: true }} State
 */

/**
 * What a session asks and tells its provider.
 * @typedef {object} Report
 * @property {() => import('./documents.js').Standing} standing
 * @property {() => boolean} hasStore whether the store has had its say, if there is one
 * @property {() => boolean} awaitsStore whether a store has neither answered nor failed yet
 * @property {() => boolean} isKept
 * @property {() => boolean} hasStrayEdits whether a viewer has edited its own copy
 * @property {() => void} progress `isCurrent` or `isSynced` may have changed
 * @property {(added: string[], removed: string[]) => void} peers
 * @property {(error: Error, isLoss?: boolean) => void} error
 * @property {(error: unknown) => void} thrown by a listener or an observer of the application
 */

/** Milliseconds between two broadcasts of edits, which are merged meanwhile. That stays below the default rate of a peer. */
const EDIT_PAUSE = 25
/** A longer update is not broadcast, because others may have most of it: a document that was just read from disk is one update. */
const LONGEST_BROADCAST = 2 ** 14
/** Milliseconds between two comparisons at least, and at most. */
const COMPARE_PAUSE = 500
const COMPARE_INTERVAL = 30_000
/** Milliseconds for a difference of some megabytes on a slow line. */
const FETCH_TIMEOUT = 120_000
/** About how many members greet a newcomer that they may reach only through peers without this document. */
const GREETERS = 3
/** Milliseconds between two looks of a newcomer at the members that it waits for. */
const LOOK_PAUSE = 200
/** Milliseconds for the listeners to fill an empty document, before other members hear that it is current. */
const HEAD_START = 100
/** Milliseconds after which a viewer whose document still differs asks the writer for its hash again. */
const SECOND_LOOK = 1000
/** In place of the hash of a member that has not said whether it has the document. */
const UNKNOWN = -1
/** Members that a peer which leaves tries to hand its document to. */
const HEIRS = 3

/** The next comparison makes up for a message that was not sent. */
const ignore = () => {}

/**
 * FNV-1a of the state vector and the deletions, which change no state vector.
 * @param {Y.Doc} doc
 */
const hashOf = doc => Y.encodeSnapshot(Y.snapshot(doc)).reduce((hash, byte) => Math.imul(hash ^ byte, 0x01000193), 0x811c9dc5) >>> 0

/** @param {Y.Doc} doc */
export const isEmpty = doc => doc.store.clients.size === 0

/** One document on one peer, from `connect` to `disconnect`. */
export class Session {
  #provider
  #peer
  #name
  #edits
  #presence
  #states
  #roles
  /** The last hash that a viewer has fetched for. Its own may differ for good. @type {number | undefined} */
  #fetchedFor
  /** The writer's hash for which that has happened, and whether the writer has been asked again since. @type {{ hash: number, isAsked: boolean, timer: ReturnType<typeof setTimeout> } | undefined} */
  #mismatch
  #hasDiverged = false
  /** Members whose documents are too large to fetch, with their hashes then. @type {Map<string, number>} */
  #tooLong = new Map()
  /** Our awareness state has changed since it was last broadcast, or a member has joined that has not had it. */
  #hasPresenceNews = true
  /** As the events have told them, which may be ahead of `peers()`. @type {Set<string>} */
  #neighbours
  /** Local updates that wait for the next broadcast. @type {Uint8Array[]} */
  #waiting = []
  /** Members that have this document open, with their Yjs client ids as far as known. @type {Map<string, number | undefined>} */
  #editors = new Map()
  /** What editors are known to have: a state vector, and the hash if it was ours. @type {Map<string, { vector: Uint8Array, hash?: number }>} */
  #known = new Map()
  /** Members whose documents differ, with their hashes. @type {Map<string, number>} */
  #differing = new Map()
  /** @type {{ from: string, stop: AbortController } | null} */
  #fetching = null
  /** The document's hash, until it changes. @type {number | null} */
  #hash = null
  /** Runs while an edit waits for another. @type {ReturnType<typeof setTimeout> | undefined} */
  #gap
  #isOpen = true
  /** While we are a newcomer, which a member without links stays. @type {Arrival | null} */
  #arrival = new Arrival()
  /** The membership's round, and whether the document has caught up in it. */
  #round
  #isCurrent = false
  /** @type {Promise<void> | null} */
  #headStart = null
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  #look
  /** There are local edits, or edits that were handed over, since the document last was the same as another member's. */
  #hasEdits
  /** What came before the document was opened is out of date, and the greetings make up for it. */
  #isListening = false
  /** @type {(() => unknown)[]} */
  #undo = []
  #broadcast = new Paced(EDIT_PAUSE, () => this.#sendEdits())
  #compare = new Paced(COMPARE_PAUSE, () => this.#compareNow())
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

    this.#undo.push(peer.handle(name, async (/** @type {Uint8Array} */ vector, { from, canWrite }) => {
      if (!this.#roles.canWrite) throw new Error('a viewer passes no document on')
      this.#arrival?.met(from)
      if (this.#headStart) await this.#headStart
      const update = Y.encodeStateAsUpdate(doc, vector)
      if (canWrite) this.#known.set(from, { vector })
      return update
    }))
    this.#receive(this.#edits, (update, facts) => this.#roles.accepts(facts) && this.#onEdits(update, facts))
    this.#receive(this.#presence, (update, { from, meta }) => this.#onPresence(update, from, meta))
    this.#receive(this.#states, (state, facts) => this.#onState(state, facts))
    this.#listen(peer, 'connect', address => this.#onLink(address))
    this.#listen(peer, 'disconnect', address => this.#onLinkLost(address))
    this.#listen(peer, 'join', () => {
      this.#hasPresenceNews = true
      this.look()
    })
    this.#listen(peer, 'leave', ({ address }) => this.#onLeave(address))
    this.#listen(peer, 'lagged', () => this.#compare.ask())
    this.#listen(doc, 'update', (update, origin) => this.#onUpdate(update, origin))
    this.#listen(awareness, 'change', () => { this.#hasPresenceNews = true })
    this.#listen(awareness, 'update', ({ added, updated, removed }) => {
      // The awareness renews its state every 15 s, which matters only to members that have the document open.
      const isWanted = this.#hasPresenceNews || this.#editors.size > 0
      if (isWanted && [...added, ...updated, ...removed].includes(awareness.clientID)) this.#sendPresence(awareness.getStates())
    })
    const interval = setInterval(() => this.#roles.canWrite && this.#editors.size > 0 && this.#compareNow(true), COMPARE_INTERVAL)
    this.#undo.push(() => clearInterval(interval))

    // After what waited for the listeners above.
    queueMicrotask(() => {
      this.#isListening = true
      this.look()
    })

    this.#introduce()
    for (const address of this.neighbours()) this.#tell(address, 'greeting')
  }

  /**
   * Resolves to whether another member has all of the document.
   * @param {boolean} peerStays otherwise the others learn from its `leave` that our awareness state is gone
   * @param {boolean} handsOver false for a document that has been erased
   */
  close (peerStays, handsOver) {
    const { awareness } = this.#provider
    this.#sendEdits()
    const handedOver = handsOver && this.#handOver()
    if (peerStays) this.#sendPresence(new Map())
    this.#isOpen = false
    this.#neighbours.clear()
    this.#endGap()
    clearTimeout(this.#look)
    clearTimeout(this.#mismatch?.timer)
    this.#fetching?.stop.abort()
    for (const undo of this.#undo) undo()
    const others = [...awareness.getStates().keys()].filter(id => id !== awareness.clientID)
    try {
      removeAwarenessStates(awareness, others, this.#provider)
    } catch (error) {
      this.#report.thrown(error)
    }
    // With their old clocks, it would ignore their states when we come back.
    for (const id of others) awareness.meta.delete(id)
    return handedOver
  }

  /** Large edits are not broadcast, and nobody could fetch them from a peer that has left. */
  async #handOver () {
    const { doc } = this.#provider
    if (!this.#roles.canWrite) return true
    const editors = this.#roles.hasKey ? this.#roles.writers().filter(address => this.#editors.has(address)) : [...this.#editors.keys()]
    if (isEmpty(doc) || (!this.#hasEdits && this.#known.size > 0) || editors.some(address => this.#known.get(address)?.hash === this.#ourHash())) return true
    const heirs = new Set([...editors.filter(address => this.#neighbours.has(address)), ...editors])
    let failure
    for (const [at, to] of [...heirs].slice(0, HEIRS).entries()) {
      if (at > 0 && !this.#isMember(to)) continue
      try {
        const vector = Y.encodeStateVector(doc)
        const { result } = await this.#edits.send(Y.encodeStateAsUpdate(doc, this.#known.get(to)?.vector), { to, meta: this.#roles.meta() })
        if (result !== 'delivered') throw new Error(`the receipt of ${to} is "${result}"`)
        // The receipt is the peer's. This answer shows that the document was still open there.
        await this.#peer.request(to, this.#name, vector)
        return true
      } catch (error) {
        // A member that leaves or closes the document at the same time does not want it. In Node, `left` can come before the event `leave`.
        if (this.#isMember(to) && !['left', 'no_handler', 'handler_failed'].includes(/** @type {any} */ (error).code)) failure = error
      }
    }
    if (failure && this.#hasEdits) this.#report.error(new Error(`cannot hand the document "${this.#name}" to another member, who may lack its last edits`, { cause: failure }))
    return false
  }

  /** @param {string} address */
  #isMember (address) { return this.#peer.members().some(member => member.address === address) }

  /** Others may lack what the document has gained. */
  compare () { if (this.#roles.canWrite) this.#compare.ask() }

  /** Right after a sleep, only the peer knows of it. */
  get isCurrent () {
    const { round, isIn } = this.#report.standing()
    return this.#isCurrent && isIn && round === this.#round && this.#report.hasStore()
  }

  /** Whether the document has all that a member had who was there before. */
  get isSynced () { return !this.#arrival }

  /** Whether a member has more than one answer can carry. */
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
    this.#undo.push(() => source.off(event, listener))
  }

  /**
   * Any member can send anything, and Yjs throws if it cannot read it.
   * @param {{ on: Function, off: Function }} channel
   * @param {(value: any, facts: import('easypeers').ChannelContext) => unknown} listener
   */
  #receive (channel, listener) {
    this.#listen(channel, 'message', (value, facts) => {
      try {
        if (this.#isListening) listener(value, facts)
      } catch (cause) {
        this.#report.error(new Error(`cannot read what ${facts.from} sent for the document "${this.#name}"`, { cause }), false)
      }
    })
  }

  // ---------------------------------------------------------------- edits

  /** @param {Uint8Array} update @param {unknown} origin */
  #onUpdate (update, origin) {
    this.#hash = null
    if (origin === this.#provider || !this.#roles.canWrite) return
    this.#hasEdits = true
    if (update.length > LONGEST_BROADCAST) return void this.#compare.ask()
    this.#waiting.push(update)
    this.#broadcast.ask()
  }

  async #sendEdits () {
    const updates = this.#waiting.splice(0)
    // Without a link, they go out with the comparison that follows the next one.
    if (updates.length === 0 || this.#neighbours.size === 0) return
    await this.#edits.send(merge(updates), { meta: this.#roles.meta() }).catch(() => { this.#compare.ask() })
  }

  /** Edits that came to us alone were handed over. @param {Uint8Array} update @param {import('easypeers').ChannelContext} facts */
  #onEdits (update, facts) {
    const { doc } = this.#provider
    const hash = this.#roles.hashIn(facts)
    if (hash !== undefined) return this.#roles.canWrite ? undefined : this.#onState({ kind: 'reply', hash }, facts)
    this.#apply(update)
    if (facts.direct) {
      this.#hasEdits = true
      this.#compare.ask()
    }
    if (!doc.store.pendingStructs && !doc.store.pendingDs) return this.#endGap()
    // It builds on an edit that has not arrived. Mostly that is another author's, and on its way.
    this.#gap ??= setTimeout(() => {
      this.#endGap()
      this.#compare.ask()
    }, COMPARE_PAUSE)
  }

  #endGap () {
    clearTimeout(this.#gap)
    this.#gap = undefined
  }

  // ---------------------------------------------------------------- comparisons

  #ourHash () {
    return this.#hash ??= hashOf(this.#provider.doc)
  }

  /** Neighbours that pass broadcasts on, but have nothing to compare. */
  #bystanders () {
    return this.neighbours().filter(address => !this.#editors.has(address))
  }

  /** The neighbours, and for each bystander among them a random editor further away. With a key, viewers are bystanders too. */
  #partners () {
    const all = this.#roles.hasKey ? this.#roles.writers() : [...this.#editors.keys()]
    if (!this.#roles.canWrite) return all.splice(Math.random() * all.length, 1)
    const near = this.neighbours().filter(address => !this.#roles.hasKey || all.includes(address))
    const others = all.filter(address => !this.#neighbours.has(address))
    const bystanders = this.neighbours().filter(address => !this.#editors.has(address) || !near.includes(address))
    return [...near, ...bystanders.flatMap(() => others.splice(Math.random() * others.length, 1))]
  }

  /** A routine comparison leaves out neighbours that have never answered for this document. */
  #compareNow (isRoutine = false) {
    if (!this.#isOpen) return
    for (const address of this.#partners()) if (!isRoutine || this.#editors.has(address)) this.#tell(address, 'news')
    if (!this.#roles.hasKey || !this.#roles.canWrite || this.#arrival) return
    // The hash follows the edits in it, so a viewer that has missed none has the same.
    this.#sendEdits()
    this.#edits.send(new Uint8Array(), { meta: this.#roles.meta(this.#ourHash()) }).catch(ignore)
  }

  /** @param {string} to @param {State['kind']} kind @param {State['clients']} [clients] */
  #tell (to, kind, clients) {
    if (this.#headStart) return void this.#headStart.then(() => { if (this.#isOpen) this.#tell(to, kind, clients) })
    this.#states.send({ kind, hash: this.#ourHash(), ...clients && { clients }, ...this.#arrival && { fresh: true } }, { to }).catch(ignore)
  }

  /** @param {State} state @param {import('easypeers').ChannelContext} facts */
  #onState ({ kind, hash, clients = [], fresh }, { from, canWrite }) {
    if (!this.#editors.has(from)) this.#editors.set(from, undefined)
    for (const [address, id] of clients) {
      if (address !== this.#peer.address) this.#editors.set(address, this.#editors.get(address) ?? id)
    }
    const differs = hash !== this.#ourHash()
    // It may have opened another document under this name.
    if (kind === 'greeting') this.#known.delete(from)
    if (kind === 'greeting') this.#welcome(from)
    else if (kind === 'news' && differs && this.#roles.canWrite) this.#tell(from, 'reply')
    this.#arrival?.met(from, !!fresh || !canWrite)
    if (!canWrite) return
    if (this.#mismatch?.isAsked && this.#mismatch.hash === hash && differs) this.#onDiverged()
    this.#arrival?.compared(from, !differs)
    this.#hasEdits &&= differs
    if (differs) this.#differing.set(from, hash)
    else this.#known.set(from, { vector: Y.encodeStateVector(this.#provider.doc), hash })
    if (!this.#fetching) this.#fetchAll()
  }

  async #fetchAll () {
    for (const [from, hash] of this.#differing) {
      if (this.#waitsForStore()) break
      const arrival = this.#arrival
      this.#differing.delete(from)
      if (!this.#isOpen || (hash === UNKNOWN && arrival?.hasElder !== false)) continue
      if (this.#tooLong.has(from) && (hash === UNKNOWN || hash === this.#tooLong.get(from))) continue
      const hasAll = hash === this.#ourHash() || hash === this.#fetchedFor || await this.#fetch(from, hash)
      if (hasAll && !this.#roles.canWrite && hash !== UNKNOWN) this.#onFetchedAsViewer(from, hash)
      if (hasAll && !this.#differing.has(from)) arrival?.compared(from, true)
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
    // A store or a second writer would bring the writer what it lacks.
    const isFinal = this.#isOpen && !this.#report.isKept() && this.#roles.writers().length === 1
    if (hash === this.#ourHash() || !isFinal || this.#hasDiverged || this.#report.hasStrayEdits()) return
    const ask = () => {
      if (this.#mismatch) this.#mismatch.isAsked = true
      this.#tell(from, 'news')
    }
    this.#mismatch = { hash, isAsked: false, timer: setTimeout(ask, SECOND_LOOK) }
  }

  #onDiverged () {
    this.#hasDiverged = true
    this.#mismatch = undefined
    const message = `this viewer has content of the document "${this.#name}" that the writer lacks, perhaps because the writer has reloaded. ` +
      'Open the document in a new Y.Doc, or use "keep"'
    this.#report.error(Object.assign(new Error(message), { code: 'diverged' }))
  }

  /** The store has room for an audience, and a writer's line has not. */
  #waitsForStore () { return !this.#roles.canWrite && this.#report.awaitsStore() }

  /** Follows the life of the membership, and takes a newcomer's next step. */
  look () {
    if (!this.#isOpen || !this.#isListening) return
    const { round, isIn, earlier } = this.#report.standing()
    if (round !== this.#round) {
      [this.#round, this.#isCurrent, this.#arrival] = [round, false, new Arrival()]
      for (const address of this.neighbours()) this.#tell(address, 'greeting')
    }
    if (!this.#roles.canWrite && this.#differing.size > 0 && !this.#fetching && !this.#waitsForStore()) this.#fetchAll()
    const members = () => this.#roles.canWrite ? this.#roles.writers() : earlier
    if (this.#arrival && !this.#fetching && this.#report.hasStore() && (isIn || this.#arrival.hasElder)) this.#arrive(this.#arrival, members(), earlier)
    this.#report.progress()
  }

  /** @param {Arrival} arrival @param {string[]} members @param {string[]} earlier */
  #arrive (arrival, members, earlier) {
    const { unasked, awaited } = arrival.missing(members, earlier)
    if (unasked.length + awaited.length > 0) {
      this.#look ??= setTimeout(() => {
        this.#look = undefined
        const now = this.#arrival?.missing(this.#roles.writers(), this.#report.standing().earlier)
        for (const address of now?.awaited ?? []) if (!this.#neighbours.has(address)) this.#tell(address, 'greeting')
        for (const address of now?.unasked ?? []) if (!this.#differing.has(address)) this.#differing.set(address, UNKNOWN)
        if (!this.#fetching && this.#neighbours.size > 0) this.#fetchAll()
      }, LOOK_PAUSE)
      return
    }
    const hasCompany = this.#neighbours.size > 0 && (members.length > 0 || arrival.hasElder || (this.#roles.canWrite && this.#peer.members().length > 0))
    if (isEmpty(this.#provider.doc) && (hasCompany || !this.#isCurrent)) {
      const headStart = this.#headStart = new Promise(resolve => setTimeout(resolve, HEAD_START)).then(() => {
        if (this.#headStart === headStart) this.#headStart = null
      })
    }
    this.#isCurrent = true
    if (!hasCompany) return void (this.#arrival = new Arrival())
    this.#arrival = null
    for (const address of arrival.newcomers) this.#tell(address, 'news')
    if (this.#roles.hasKey) this.compare()
  }

  /**
   * Resolves to whether we now have all that this member had.
   * @param {string} from
   * @param {number} hash
   */
  async #fetch (from, hash) {
    const { doc } = this.#provider
    const stop = new AbortController()
    this.#fetching = { from, stop }
    try {
      const update = await this.#peer.request(from, this.#name, Y.encodeStateVector(doc), { timeout: FETCH_TIMEOUT, signal: stop.signal })
      // Whoever sees the new content must not get the earlier failure from `loaded`.
      if (this.#tooLong.delete(from)) this.#report.progress()
      const before = this.#ourHash()
      this.#apply(/** @type {Uint8Array} */ (update))
      this.#arrival?.met(from)
      if (this.#ourHash() !== before) this.compare()
      return true
    } catch (cause) {
      const { code, reason, cause: thrown } = /** @type {any} */ (cause)
      // That member has closed the document, or never had it. Release 0.1.5 says so in words if it closes while the request is waiting.
      if (code === 'no_handler' || reason === 'it is no longer available') {
        if (hash !== UNKNOWN) this.#giveUp(from)
        return hash === UNKNOWN
      }
      if (thrown?.code === 'too_long') return this.#onTooLong(from, hash, cause)
      // Other members make up for one that has gone. In Node, the request can fail before the event `leave` arrives.
      if (code === 'left' || code === 'closed' || (code === 'unreachable' && !this.#isMember(from))) this.#giveUp(from)
      const isLoss = code === 'handler_failed'
      if (!stop.signal.aborted) this.#report.error(new Error(`cannot fetch the document "${this.#name}" from ${from}`, { cause }), isLoss)
      return false
    }
  }

  /** Asking again cannot help until that member's document changes. @param {string} from @param {number} hash @param {unknown} cause */
  #onTooLong (from, hash, cause) {
    // The store may yet bring most of it.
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
    this.#tell(address, 'greeting')
    this.#report.peers([address], [])
  }

  /** @param {string} address */
  #onLinkLost (address) {
    this.#neighbours.delete(address)
    // A comparison with it may have been cut short.
    if (this.#bystanders().length > 0) this.compare()
    this.#giveUp(address)
    if (this.#neighbours.size === 0) this.#arrival = new Arrival()
    this.#report.progress()
    this.#report.peers([], [address])
  }

  /** @param {string} address */
  #onLeave (address) {
    this.#giveUp(address)
    const id = this.#editors.get(address)
    this.#editors.delete(address)
    this.#known.delete(address)
    this.#tooLong.delete(address)
    this.look()
    const { awareness } = this.#provider
    // It may be back already, under another address.
    const isHere = id === awareness.clientID || [...this.#editors.values()].includes(id)
    if (id !== undefined && !isHere) removeAwarenessStates(awareness, [id], this.#provider)
  }

  /** Other neighbours need not wait for one that is gone. @param {string} address */
  #giveUp (address) {
    this.#differing.delete(address)
    if (this.#fetching?.from !== address) return
    this.#fetching.stop.abort()
    this.#compare.ask()
  }

  /** Broadcasts our awareness state under a new clock, because members that saw us leave ignore the old one. */
  #introduce () {
    const { awareness } = this.#provider
    this.#hasPresenceNews = true
    awareness.setLocalState(awareness.getLocalState())
  }

  /** @param {Map<number, any>} states has ours, unless we are leaving */
  #sendPresence (states) {
    const { awareness } = this.#provider
    if (this.#neighbours.size === 0) return
    this.#hasPresenceNews = false
    const update = encodeAwarenessUpdate(awareness, [awareness.clientID], states)
    this.#presence.send(update, { latest: true, meta: awareness.clientID }).catch(ignore)
  }

  /** Tells a newcomer our hash and everybody's awareness state. @param {string} to */
  #welcome (to) {
    const { awareness } = this.#provider
    /** @type {[string, number][]} */
    const clients = [[this.#peer.address, awareness.clientID]]
    for (const [address, id] of this.#editors) if (id !== undefined) clients.push([address, id])
    this.#tell(to, 'reply', clients)
    this.#presence.send(encodeAwarenessUpdate(awareness, [...awareness.getStates().keys()]), { to }).catch(ignore)
  }

  /** @param {Uint8Array} update @param {string} from @param {unknown} id the sender's client id, if the state is its own */
  #onPresence (update, from, id) {
    applyAwarenessUpdate(this.#provider.awareness, update, this.#provider)
    // It may have closed the document, and then no longer has it.
    if (typeof id === 'number' && !this.#provider.awareness.getStates().has(id)) this.#known.delete(from)
    if (typeof id !== 'number') return
    const isNew = this.#editors.get(from) !== id && !this.#neighbours.has(from)
    this.#editors.set(from, id)
    if (isNew && this.#bystanders().length > 0 && Math.random() * this.#editors.size < GREETERS) {
      this.#tell(from, 'greeting')
      this.#welcome(from)
    }
  }
}
