// `easypeers/yjs`: the Yjs provider. It syncs a document with the other members of a room
// (yjs-session.js), and reports its status. With the option `keep`, it also saves the document in
// the tracker's database, the *store* (yjs-log.js).
//
// In a room with an edit key, a peer is a *writer* or a read-only *viewer*. With authentication,
// that role comes from a *pass*, the backend's signed permission, and a new pass can change it.
// A viewer's edits reach nobody, so the provider reports them as errors.
//
// The provider has four flags. `synced` means that the document has the content of an earlier
// member, or with `keep` that of the store. `current` is false while the peer resynchronises with
// the room. `loaded` resolves once the first content is there, and `saved` means that the store has
// all local edits. yjs.d.ts documents the public API.
import Easypeers from 'easypeers'
import { Awareness } from 'y-protocols/awareness'
import { applyUpdate, snapshot } from 'yjs'
import { HEALTH, createHealth } from './health.js'
import { copyOf, updateFor } from './yjs-deleted.js'
import { YjsLog } from './yjs-log.js'
import { applying } from './yjs-merge.js'
import { withRefusedEdits } from './yjs-roles.js'
import { Session, isEmpty } from './yjs-session.js'
import { Subdocs, claim } from './yjs-subdocs.js'

/** @typedef {import('easypeers/yjs').ProviderOptions} Options */
/** @typedef {import('easypeers/yjs').ProviderEvents} Events */

/** See documents.js, which is bundled with the peer. */
const DOCUMENTS = Symbol.for('easypeers documents')
/** @param {any} peer @returns {import('./documents.js').Documents} */
const documentsOf = peer => peer[DOCUMENTS]()

/** The errors that do not go away by themselves, and that prevent a document from loading. */
const REFUSAL_CODES = ['no_store', 'wrong_secret', 'bad_token', 'forbidden', 'deleted', 'too_long']

/** The awareness of the last provider that each document has had. @type {WeakMap<import('yjs').Doc, Awareness>} */
const lastAwareness = new WeakMap()

/**
 * For each peer, the last provider that has connected under each name. It stays listed until it has closed, and that of a subdocument until
 * its edits are safe.
 * @type {WeakMap<Easypeers, Map<string, EasypeersProvider>>}
 */
const lastProviders = new WeakMap()

const ignore = () => {}

/** @param {string} code @param {string} message */
const failure = (code, message) => Object.assign(new Error(message), { code })

/** @param {string} message */
const invalid = message => Object.assign(new TypeError(message), { code: 'invalid_argument' })

/**
 * Continues the clock of the document's previous awareness. A new awareness counts from zero under the same client id, so other members
 * would ignore it until it had passed the old clock.
 * @param {import('yjs').Doc} doc
 * @param {Awareness} awareness
 */
function continueClock (doc, awareness) {
  const [last, own] = [lastAwareness.get(doc), awareness].map(one => one?.meta.get(awareness.clientID))
  if (last && own) own.clock = Math.max(own.clock, last.clock)
  lastAwareness.set(doc, awareness)
}

/**
 * The options of a peer, with those of y-webrtc translated.
 * @param {Omit<Options, 'awareness' | 'channel' | 'keep' | 'connect'>} options
 */
function peerOptions ({ signaling, maxConns, peerOpts, ...rest }) {
  delete rest.filterBcConns
  if (rest.password === null) delete rest.password
  return {
    trackers: rest.tracker ? undefined : signaling?.map(url => url.replace(/y-webrtc\/?(?=\?|$)/, '')),
    maxPeers: maxConns && Math.min(Math.max(maxConns, 2), 64),
    iceServers: peerOpts?.config?.iceServers,
    relayOnly: peerOpts?.config?.iceTransportPolicy === 'relay',
    .../** @type {import('easypeers').Options} */ (rest)
  }
}

export class EasypeersProvider {
  synced = false
  /** @type {Easypeers | null} */
  peer = null
  /** @type {Session | null} */
  #session = null
  /** @type {Map<string, { listener: Function, once: boolean }[]>} */
  #listeners = new Map()
  /** The application's peer, or the topic for which `connect` creates a peer of its own. */
  #source
  #options
  #channel
  #keep
  /** With `keep`, the stored document and its log from the last connection. @type {import('./kept-document.js').KeptDocument | undefined} */
  #kept
  /** @type {YjsLog | undefined} */
  #log
  #ownsAwareness
  /** Frees the document's name on the peer. @type {(closing: Promise<unknown>) => void} */
  #release = ignore
  /** The result of the last `disconnect`. */
  #closed = Promise.resolve(false)
  /** Whether the document has been edited since the last `disconnect`. */
  #hasOfflineEdits = false
  /**
   * Set only if this peer was a viewer at the last `connect`, so it also serves as the flag for
   * that role. It prints the warning about a viewer's edit.
   * @type {((message: string) => void) | undefined}
   */
  #warnViewer
  /** Whether the document has local edits that this peer, as a viewer, cannot send or save. */
  #hasStrayEdits = false
  /**
   * The document as it was when its writer became a viewer with unsaved edits. Another member may still save those.
   * @type {{ snapshot: import('yjs').Snapshot, isSettled: boolean } | undefined}
   */
  #lastEdits
  /** Another member's update has been applied, and the transactions that it caused have not ended yet. */
  #followsRemote = false
  #afterTransactions = () => { this.#followsRemote = false }
  /**
   * Notes edits that are made while disconnected, which count as unsaved, and reports a viewer's
   * edits as `read_only`.
   * @type {(update: Uint8Array, origin: unknown, doc: unknown, transaction: import('yjs').Transaction) => void}
   */
  #onUpdate = (_update, origin, _doc, { local, beforeState, afterState }) => {
    this.#followsRemote ||= !local
    // After a remote update, Yjs deletes redundant formatting in a local transaction of its own.
    // That is not an edit by the user.
    const { clientID } = this.doc
    if (local && this.#followsRemote && origin === null && beforeState.get(clientID) === afterState.get(clientID)) return
    this.#hasOfflineEdits ||= !this.#session && origin !== this
    const given = typeof this.#source === 'string' ? undefined : this.#source
    if ((!this.#kept || this.#hasStrayEdits) && !this.#session && given?.canWrite) documentsOf(given).waitForYjs(this.#channel, this.#keep)
    if (!local || origin === this || (this.#session && !this.#warnViewer)) return
    // A pass may have changed the role while the provider was disconnected, or a moment ago.
    const warn = given?.self.user ? !given.canWrite && documentsOf(given).warnOnce : this.#warnViewer
    if (!warn) return
    this.#hasStrayEdits = true
    this.#lastEdits = undefined
    withRefusedEdits.set(this.doc, given?.viewKey)
    const message = `this peer has a view key, so its edits of the document "${this.#channel}" reach nobody. Make the editor read-only unless peer.canWrite`
    if (!this.#emit('error', failure('read_only', message))) warn(message)
  }

  /** Reconnects when a new pass has changed the peer's role, because the whole session depends on that role. */
  #onPeerState = () => {
    if (!this.peer?.viewKey || this.peer.canWrite === !this.#warnViewer) return
    for (const child of this.#subdocs.providers) child.#onPeerState()
    if (!this.peer.canWrite && this.#kept?.isSettled === false && !this.peer.saved) {
      this.#hasStrayEdits = true
      this.#lastEdits = { snapshot: snapshot(this.doc), isSettled: false }
      withRefusedEdits.set(this.doc, this.peer.viewKey)
      documentsOf(this.peer).waitForYjs(this.#channel, this.#keep, this.#lastEdits)
    }
    this.disconnect()
    this.connect()
  }

  /** @type {Subdocs<EasypeersProvider>} */
  #subdocs
  /** For a subdocument, the provider that has created this one. @type {EasypeersProvider | undefined} */
  #parent
  /** Set while a subdocument cannot connect because its name is in use. @type {{ isReported: boolean } | undefined} */
  #conflict
  /** Whether a request to the store has failed since `connect`. */
  #hasStoreFailed = false
  #wasCurrent = false
  #isLoaded = false
  #health = createHealth(() => this.#isLoaded)
  /** The reason why the document cannot be loaded now. @type {Error & { code?: string } | undefined} */
  #refusal
  /** @type {{ promise: Promise<void>, resolve: () => void, reject: (error: Error) => void } | undefined} */
  #loaded

  /** @param {string | Easypeers} topicOrPeer @param {import('yjs').Doc} doc @param {Options} [options] */
  constructor (topicOrPeer, doc, { awareness, channel = 'yjs', keep, connect = true, ...options } = {}) {
    if (typeof topicOrPeer !== 'string' && typeof topicOrPeer?.channel !== 'function') {
      throw invalid('the first argument of EasypeersProvider must be a topic or an Easypeers')
    }
    if (typeof doc?.clientID !== 'number') throw invalid('the second argument of EasypeersProvider must be a Y.Doc')
    if (typeof topicOrPeer !== 'string' && Object.keys(options).length > 0) {
      const secret = Object.entries(options).find(([name, value]) => /pass|key|^allow$/i.test(name) && value !== null)?.[0]
      if (secret) throw invalid(`"${secret}" cannot protect a document on a peer that exists already. Pass it to new Easypeers instead.`)
      documentsOf(topicOrPeer).warnOnce(`EasypeersProvider ignores ${Object.keys(options).join(', ')}, because it was given a peer. Pass options to new Easypeers.`)
    }
    claim(doc)
    this.#source = topicOrPeer
    this.#options = peerOptions(options)
    this.#channel = channel
    this.#keep = keep
    this.#ownsAwareness = !awareness
    this.roomName = typeof topicOrPeer === 'string' ? topicOrPeer : channel
    this.doc = doc
    this.awareness = awareness ?? new Awareness(doc)
    continueClock(doc, this.awareness)
    this.#subdocs = new Subdocs(this, subdoc => this.#createChild(subdoc), child => child.#conflict && this.#connectChild(child),
      () => this.#health.progress(false), () => this.#onSubdocSaved())
    this.destroy = this.destroy.bind(this)
    doc.on('destroy', this.destroy)
    doc.on('update', this.#onUpdate)
    doc.on('afterAllTransactions', this.#afterTransactions)
    try {
      if (connect) this.connect()
    } catch (error) {
      // Clean up, because the timer of the awareness would keep a Node process running.
      this.destroy()
      throw error
    }
  }

  // Vue puts objects of the type `Object` behind a Proxy. That would hide the private fields, and wrap the document too, which breaks Yjs.
  get [Symbol.toStringTag] () { return 'EasypeersProvider' }

  get [HEALTH] () { return this.#health }

  get connected () { return this.#session !== null }

  get current () { return this.#session?.isCurrent ?? false }

  get loaded () {
    if (!this.#loaded) {
      /** @type {any} */
      const settle = {}
      this.#loaded = Object.assign(settle, { promise: new Promise((resolve, reject) => Object.assign(settle, { resolve, reject })) })
    }
    const loaded = this.#loaded?.promise
    this.#settleLoaded()
    return loaded
  }

  /**
   * Resolves the promise `loaded` if the document has loaded, or rejects it if something prevents
   * that.
   */
  #settleLoaded () {
    if (this.#isLoaded) return this.#loaded?.resolve()
    if (!this.#refusal) return
    this.#loaded?.reject(this.#refusal)
    // The store is tried again, so a later read of `loaded` gets a new promise, which may resolve.
    this.#loaded = undefined
  }

  get saved () {
    // A subdocument that is erased or has never connected has nothing to save until it is edited.
    const isIdle = !!this.#parent && !this.#hasOfflineEdits && (this.#kept?.isDeleted ?? !this.#session)
    return !this.#hasStrayEdits && (isIdle || !!this.#kept?.isSaved) && this.#subdocs.isSaved
  }

  async erase () {
    // Subdocuments stay, because a copy of this document has the same ones.
    await this.#stored('erase').kept.erase()
  }

  async compact () {
    const { log } = this.#stored('compact')
    this.#subdocs.update()
    await Promise.all([log, ...this.#subdocs.providers.filter(child => child.connected)].map(one => one.compact()))
  }

  /**
   * Creates the provider of a subdocument. Its name in the room and in the store is the subdocument's guid.
   * @param {import('yjs').Doc} subdoc
   */
  #createChild (subdoc) {
    const child = new EasypeersProvider(this.#source, subdoc, { channel: subdoc.guid, keep: this.#keep, connect: false })
    child.#parent = this
    child.#closed = Promise.resolve(true)
    child.#hasOfflineEdits = !isEmpty(subdoc)
    child.on('saved', () => this.#onSubdocSaved())
    this.#connectChild(child)
    return child
  }

  /** @param {EasypeersProvider} child */
  #connectChild (child) {
    if (!this.peer || child.connected || child.#kept?.isDeleted) return
    const documents = documentsOf(this.peer)
    child.#source = this.peer
    try {
      // Any writer can choose a guid, and must not replace a handler of the application with it.
      child.#conflict = documents.hasHandler(child.#channel) ? child.#conflict ?? { isReported: false } : undefined
      if (!child.#conflict) return child.connect()
      // The application may have opened the subdocument in a Y.Doc of its own. That is no fault unless it also edits this one.
      const holder = lastProviders.get(this.peer)?.get(child.#channel)
      if (child.#conflict.isReported || (holder && !holder.#parent && !child.#hasOfflineEdits)) return
      child.#conflict.isReported = true
      throw invalid('another document or a request handler has that name')
    } catch (/** @type {any} */ cause) {
      const error = failure(cause.code, `the subdocument "${child.#channel}" is neither sent nor saved: ${cause.message}`)
      if (!this.#emit('error', error)) documents.warnOnce(error.message)
    }
  }

  /**
   * Takes over from the provider of another `Y.Doc` for the same subdocument, whose last edits may have reached neither the store nor a member.
   * A provider of the application replaces an automatic one.
   * @param {Easypeers} peer
   */
  #takeOver (peer) {
    const last = lastProviders.get(peer)?.get(this.#channel)
    if (!last || last.doc === this.doc || !(last.#parent ?? this.#parent)) return
    if (last.connected) {
      last.disconnect()
      last.#conflict = { isReported: false }
    }
    if (last.#hasStrayEdits || last.#kept?.isDeleted || !peer.canWrite) return
    applying(this.doc, this, error => this.#onThrown(error), () => applyUpdate(this.doc, updateFor(last.doc), this))
  }

  #onSubdocSaved () {
    const { saved } = this
    this.#health.progress(saved)
    if (saved && this.connected) this.#emit('saved', { saved })
  }

  /** Throws unless this provider may change the store's copy. @param {string} method */
  #stored (method) {
    if (!this.#keep) throw invalid(`${method}() works on the tracker's copy, so it needs the option "keep"`)
    if (this.#warnViewer) throw failure('read_only', `${method}() needs the edit key, and this peer has a view key`)
    if (!this.#kept || !this.#log) throw failure('closed', `${method}() needs a provider that is connected`)
    return { kept: this.#kept, log: this.#log }
  }

  connect () {
    if (this.#session) return
    const peer = typeof this.#source === 'string' ? new Easypeers(this.#source, this.#options) : this.#source
    const documents = documentsOf(peer)
    if (withRefusedEdits.get(this.doc) === peer.viewKey && peer.self.user && peer.canWrite) return this.#refuseToConnect(documents)
    this.#takeOver(peer)
    const release = documents.add({ name: this.#channel, doc: this.doc, close: () => this.disconnect(), look: () => this.#session?.look() })
    const onError = (/** @type {Error & { code?: string }} */ error, isLoss = true) => {
      if (REFUSAL_CODES.includes(error.code ?? '')) this.#refusal = error
      this.#settleLoaded()
      this.#health.set(error)
      if (!this.#emit('error', error) && isLoss) documents.warnOnce(error.message)
    }
    this.#warnViewer = peer.canWrite ? undefined : documents.warnOnce
    try {
      this.#startKeeping(documents, onError)
      this.#session = new Session(this, peer, this.#channel, {
        standing: () => documents.standing(),
        hasStore: () => this.#kept?.isCurrent ?? true,
        awaitsStore: () => !!this.#kept && !this.#kept.isRead && !this.#hasStoreFailed,
        isKept: () => !!this.#kept,
        skipBacklog: documents.skipBacklog,
        hasStrayEdits: () => this.#hasStrayEdits,
        progress: () => this.#showProgress(documents),
        thrown: error => this.#onThrown(error),
        peers: (added, removed) => this.#emit('peers', { added, removed, webrtcPeers: this.#session?.neighbours() ?? [], bcPeers: [] }),
        error: onError
      })
    } catch (error) {
      release(this.#stopKeeping() ?? this.#closed)
      if (peer !== this.#source) peer.close()
      throw error
    }
    this.peer = peer
    lastProviders.set(peer, (lastProviders.get(peer) ?? new Map()).set(this.#channel, this))
    peer.on('state', this.#onPeerState)
    this.#release = release
    this.#hasOfflineEdits = false
    this.#refusal = undefined
    this.#health.set(null)
    for (const child of this.#subdocs.providers) this.#connectChild(child)
    // The event waits until the constructor has returned, so that the caller can add its listeners first.
    queueMicrotask(() => {
      this.#subdocs.update()
      if (this.connected) this.#emit('status', { connected: true, status: 'connected' })
    })
  }

  /**
   * Reports `diverged` in place of connecting a document that has refused edits (see
   * `withRefusedEdits`).
   * @param {import('./documents.js').Documents} documents
   */
  #refuseToConnect (documents) {
    const error = this.#refusal = failure('diverged', `the document "${this.#channel}" has edits that were refused while this user was a viewer. ` +
      'It stays disconnected, so that they are not published. Open the document in a new Y.Doc')
    this.#hasStrayEdits = true
    this.#settleLoaded()
    this.#health.set(error)
    queueMicrotask(() => { if (!this.#emit('error', error)) documents.warnOnce(error.message) })
  }

  /**
   * Starts to load and save the document, if the option `keep` is set.
   * @param {import('./documents.js').Documents} documents @param {(error: Error, isLoss?: boolean) => void} onError
   */
  #startKeeping (documents, onError) {
    let wasRead = false
    const onProgress = () => {
      if (kept !== this.#kept) return
      // Compare documents with the other members, who may lack what we have just loaded from the
      // store.
      if (kept?.isRead && !wasRead) this.#session?.compare()
      wasRead = !!kept?.isRead
      this.#session?.look()
      this.#health.progress(!!kept?.isSaved)
      if (this.saved) this.#emit('saved', { saved: true })
    }
    const onFailure = (/** @type {Error} */ error, isLoss = true) => {
      this.#hasStoreFailed = true
      onError(error, isLoss)
      // Disconnect from an erased document, or later visitors would get it again from this member.
      if (kept?.isDeleted && kept === this.#kept) this.disconnect()
      this.#session?.look()
    }
    /** @type {import('./kept-document.js').Owner['answer']} */
    const answer = (question, data) => {
      const result = log?.answer(question, data)
      if (log?.takeGain()) this.#session?.compare()
      // Another member has saved the edits that we made before we became a viewer.
      if (this.#lastEdits && log?.has(this.#lastEdits.snapshot)) {
        this.#lastEdits.isSettled = true
        this.#lastEdits = undefined
        this.#hasStrayEdits = false
        withRefusedEdits.delete(this.doc)
        onProgress()
        documents.checkSaved()
      }
      return result
    }
    this.#hasStoreFailed = false
    const kept = documents.keep('yjs', this.#channel, this.#keep, { onProgress, onError: onFailure, answer, unsaved: () => log?.lacking(), restore: update => log?.restore(update) })
    /** @type {YjsLog | undefined} */
    const log = kept && new YjsLog(this.doc, this, kept, error => this.#onThrown(error), !this.#warnViewer)
    this.#log?.forget()
    this.#kept = kept
    this.#log = log
  }

  /**
   * Updates `synced`, `current` and `loaded` from the state of the session and of the store, and
   * emits their events.
   * @param {import('./documents.js').Documents} documents
   */
  #showProgress (documents) {
    const [session, kept, current] = [this.#session, this.#kept, this.current]
    if (!session) return
    // An application fills an empty document with initial content once it is `synced`, and only one
    // member of the room may do that. So an empty document is not synced just because the store has
    // been read.
    const isRead = () => !!kept?.isRead && (this.synced || current || !isEmpty(this.doc) || documents.standing().isOnItsOwn)
    const synced = kept ? isRead() : session.isSynced
    // The store may lack the room's latest edits. It suffices for `loaded` only if this peer has
    // been unable to connect to other members.
    const wasLoaded = this.#isLoaded
    this.#isLoaded ||= kept ? synced && (current || documents.standing().isStranded) : synced || current
    // Yjs resolves `subdoc.whenLoaded` at this event.
    if (this.#parent && this.#isLoaded && !wasLoaded) this.doc.emit('load', [this.doc])
    if (this.#refusal?.code === 'too_long' && !session.isTooLong) this.#refusal = undefined
    if (this.#health.error?.code === 'too_long' && !session.isTooLong) this.#health.error = null
    this.#settleLoaded()
    this.#health.progress(!kept && synced && !this.synced)
    this.#setSynced(synced)
    this.#setCurrent(this.current)
  }

  /** Closes the stored document, and resolves to whether every change is saved. */
  #stopKeeping () { return this.#log?.close() }

  /**
   * Stops syncing, and closes the peer if the provider has created it. Resolves to whether all
   * edits are safe: with `keep` in the store, and otherwise with another member.
   */
  disconnect () {
    const { peer } = this
    const subdocs = this.#subdocs.disconnect()
    if (!this.#session) return Promise.all([this.#closed, subdocs]).then(results => results.every(Boolean) && !this.#hasOfflineEdits)
    const handedOver = Promise.all([this.#session.close(peer === this.#source, !this.#kept?.isDeleted), this.#stopKeeping(), subdocs])
      .then(([isWithMember, isSaved, areSubdocsSafe]) => !this.#hasStrayEdits && areSubdocsSafe && ((isSaved ?? isWithMember) || (!!this.#parent && !!this.#kept?.isDeleted)))
    const names = peer && lastProviders.get(peer)
    handedOver.then(isSafe => {
      if (names?.get(this.#channel) === this && !this.connected && (isSafe || !this.#parent)) names.delete(this.#channel)
    }, ignore)
    this.#release(handedOver)
    peer?.off('state', this.#onPeerState)
    this.#session = this.peer = null
    const closed = this.#closed = peer === this.#source ? handedOver : handedOver.finally(() => peer?.close())
    this.#setSynced(false)
    this.#setCurrent(false)
    this.#emit('status', { connected: false, status: 'disconnected' })
    return closed
  }

  destroy () {
    this.doc.off('destroy', this.destroy)
    const closed = this.disconnect()
    this.#subdocs.destroy()
    this.#log?.forget()
    this.doc.off('update', this.#onUpdate)
    this.doc.off('afterAllTransactions', this.#afterTransactions)
    // Closing takes a while, and meanwhile the subdocument may get content that is meant for another room.
    if (this.#parent) {
      this.doc = copyOf(this.doc)
      this.#log?.useCopy(this.doc)
    }
    this.#refusal = failure('closed', 'the provider is destroyed')
    this.#settleLoaded()
    if (this.#ownsAwareness) this.awareness.destroy()
    // The listeners for `error` stay, because handing over the last edits may still fail.
    for (const name of this.#listeners.keys()) if (name !== 'error') this.#listeners.delete(name)
    return closed
  }

  // Unlike the listener methods of our other objects, these return nothing. React effects often return their result, and React accepts only
  // a function or `undefined` there.

  /** @param {keyof Events} name @param {Function} listener */
  on (name, listener) { this.#add(name, listener, false) }

  /** @param {keyof Events} name @param {Function} listener */
  once (name, listener) { this.#add(name, listener, true) }

  /** @param {keyof Events} name @param {Function} [listener] */
  off (name, listener) { this.#listeners.set(name, this.#listeners.get(name)?.filter(other => !!listener && other.listener !== listener) ?? []) }

  /** @param {keyof Events} name @param {Function} listener */
  addListener (name, listener) { this.on(name, listener) }

  /** @param {keyof Events} name @param {Function} listener */
  removeListener (name, listener) { this.off(name, listener) }

  /** @param {keyof Events} name @param {Function} listener @param {boolean} once */
  #add (name, listener, once) {
    if (typeof listener !== 'function') throw invalid('a listener must be a function')
    this.#listeners.set(name, [...this.#listeners.get(name) ?? [], { listener, once }])
  }

  /**
   * Returns whether there was a listener. The errors of a subdocument go to its parent's listeners.
   * @template {keyof Events} Name @param {Name} name @param {Events[Name]} value @returns {boolean}
   */
  #emit (name, value) {
    if (name === 'error' && this.#parent) return this.#parent.#onChildError(/** @type {Error} */ (value))
    const all = this.#listeners.get(name) ?? []
    this.#listeners.set(name, all.filter(({ once }) => !once))
    for (const { listener } of all) {
      try {
        listener.call(this, value)
      } catch (error) {
        this.#onThrown(error, name === 'error')
      }
    }
    return all.length > 0
  }

  /** @param {Error & { code?: string }} error */
  #onChildError (error) {
    // Applications take this code to mean that the whole document is gone. If it is, the parent reports that itself.
    if (error.code === 'deleted') {
      this.#onSubdocSaved()
      return true
    }
    this.#health.set(error)
    return this.#emit('error', error)
  }

  /** Reports an error that a listener or an observer of the application has thrown. @param {unknown} cause */
  #onThrown (cause, isFromErrorListener = false) {
    const error = Object.assign(new Error(`a listener of the document "${this.#channel}" has thrown: ${String(cause)}`, { cause }), { code: 'listener_failed' })
    if (isFromErrorListener || !this.#emit('error', error)) queueMicrotask(() => { throw cause })
  }

  /** @param {boolean} current */
  #setCurrent (current) {
    if (current !== this.#wasCurrent) this.#emit('current', { current: this.#wasCurrent = current })
  }

  /** @param {boolean} synced */
  #setSynced (synced) {
    if (synced === this.synced) return
    this.synced = synced
    this.#emit('synced', { synced })
    this.#emit('sync', synced)
  }
}

/**
 * The provider's name in y-webrtc, so that an application that switches to Easypeers changes only
 * its import.
 */
export { EasypeersProvider as WebrtcProvider }
