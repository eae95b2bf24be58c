// The peer as pages and programs see it: events, overloads, and what happens to a peer when its page is left, comes
// back or goes online. The mesh itself is behind `Peer`: WebAssembly in a page, native code in Node.
import { abortable } from './abort.js'
import { checkProtection } from './audience.js'
import { Backlog } from './backlog.js'
import { openChannel } from './channel.js'
import { bytesOf, callable, hex, kindOf, object, shown, text, warnOfUnknown, whole } from './checks.js'
import { Credentials } from './credentials.js'
import { DOCUMENTS, Documents } from './documents.js'
import { failure, invalid } from './errors.js'
import { Failures } from './status-failures.js'
import { Files } from './files.js'
import { Listeners, report } from './listeners.js'
import { PASS, loginOptions, withUser } from './login.js'
import { Outbox } from './outbox.js'
import { Requests } from './requests.js'
import { openState } from './state.js'
import { warnUnlessAwaited } from './warn-unless-awaited.js'
import { jsonOf } from './values.js'
import { counted, unknown, warn, warnOnce, warnUnlessComposed } from './warnings.js'

/** Tells each peer in this page when the page is left, comes back or is online again. */
const living = new Set()
let listening = false

// A goodbye reaches neighbours at once. Without it they find out by their probes. What is called here, and the
// promises that it settles, run before the page is gone.
const leave = event => living.forEach(life => life.leave(event.persisted))

/** The page's own listeners run first, so they can still send. */
function leaveLast () {
  globalThis.removeEventListener?.('pagehide', leave)
  globalThis.addEventListener?.('pagehide', leave)
}

function listen () {
  if (listening || typeof globalThis.addEventListener !== 'function') return
  listening = true
  leaveLast()
  // These come before it, when the page has added all its listeners.
  addEventListener('beforeunload', () => {
    leaveLast()
    living.forEach(life => life.prepareToLeave())
  })
  addEventListener('pageshow', event => { if (event.persisted) living.forEach(life => life.comeBack()) })
  addEventListener('online', () => living.forEach(life => life.retry()))
  const resume = () => living.forEach(life => life.resume())
  globalThis.document?.addEventListener('resume', resume)
  globalThis.document?.addEventListener('visibilitychange', () => {
    if (document.hidden) leaveLast()
    else resume()
    living.forEach(life => document.hidden ? life.hide() : life.retry())
  })
}

const OPTIONS = ['trackers', 'tracker', 'maxPeers', 'timeout', 'history', 'rate', 'identifier', 'identity', 'address', 'password', 'key',
  'transports', 'iceServers', 'relayOnly', 'quic', 'acceptBridged', 'compat', 'name', 'profile', 'allow', 'token', 'canHost', 'hostTimeout']
const EVENTS = ['connect', 'disconnect', 'message', 'state', 'lagged', 'join', 'update', 'leave', 'file', 'host', 'role', 'saved', 'error']

/** Senders that are remembered, to notice an address where a text should be. */
const SEEN = 1024

/** The key of a function that returns the peer itself. */
const SELF = Symbol('easypeers')

/** After `close()`, errors of what was under way interest nobody. */
const closed = () => {}

function payload (data) {
  const content = typeof data === 'string' ? data : bytesOf(data)
  if (content !== undefined) return content
  const advice = kindOf(data) === 'Promise' ? 'Await it first.' : 'Send other values on a channel, or with JSON.stringify.'
  throw invalid(`a message is a string, a Blob, an ArrayBuffer or a view of one, not ${shown(data)}. ${advice}`)
}

/** How the outbox hands plain messages to the mesh. */
const plain = latest => ({
  lane: '',
  start: (peer, data, to) => to ? peer.call('direct', to, data) : peer.call('broadcast', latest ?? null, data)
})

const profileOf = profile => JSON.parse(jsonOf('the profile', object('profile', profile)))

/** A function that throws refuses, and so does an async one: its promise would let everybody in. */
const gateOf = allow => address => {
  try {
    const answer = allow(address)
    if (typeof answer?.then !== 'function') return !!answer
    warnOnce('"allow" returns a promise, so nobody is allowed. It must return true or false.')
  } catch (error) {
    report(error)
  }
  return false
}

const isAddress = value => Array.isArray(value) || (typeof value === 'string' && /^[0-9a-f]{40}$/i.test(value))

/** Whether the second argument of `send` is options. Anything else is meant as a message for the first. */
function areOptions (first, second) {
  if (isAddress(first) && second?.latest === undefined) return false
  if (second === undefined) return true
  if (kindOf(second) !== 'Object') return false
  const other = Object.keys(second).find(key => key !== 'latest')
  if (other !== undefined && !isAddress(first)) throw invalid(`send: ${unknown('option', other, ['latest'])}`)
  return other === undefined
}

function seedOf (identity) {
  if (identity === undefined) return crypto.getRandomValues(new Uint8Array(32))
  if (kindOf(identity) !== 'Uint8Array' || identity.length !== 32) {
    const given = kindOf(identity) === 'Uint8Array' ? `of ${identity.length}` : `a value of type ${kindOf(identity)}`
    throw invalid(`identity must be a Uint8Array of 32 bytes, not ${given}. To store one as JSON, use Array.from and Uint8Array.from.`)
  }
  // A Buffer's `slice` would not copy.
  return new Uint8Array(identity)
}

/** Broadcasts a second, and how many at once. */
function rateOf (rate) {
  if (rate === undefined) return {}
  if (Object(rate) !== rate) throw invalid(`rate must be { perSecond, burst }, not ${shown(rate)}`, RangeError)
  const { perSecond, burst } = rate
  return { rate: whole('rate.perSecond', perSecond, 1, 1e6), burst: whole('rate.burst', burst, 1, 1e6) }
}

function read (options, defaultTracker) {
  // The error shows no value, because a password may have been passed in place of the options.
  if (kindOf(options) !== 'Object') throw invalid(`options must be an object, not ${options === null ? null : `a value of type ${kindOf(options)}`}`)
  if ('pass' in options) throw invalid('the option "pass" needs await Easypeers.login(topic, options) in place of the constructor')
  checkProtection(options, OPTIONS, !!options[PASS])
  const { tracker, maxPeers, timeout, history, identifier, address, password, iceServers, relayOnly, acceptBridged, compat } = options
  if (tracker !== undefined && options.trackers !== undefined) warnOnce('"tracker" is ignored, because "trackers" is given too.')
  for (const name of ['relayOnly', 'quic', 'acceptBridged', 'compat', 'canHost']) {
    if (options[name] === 'false') throw invalid(`the option "${name}" is the text "false". Pass true or false.`)
  }
  const trackers = [options.trackers ?? tracker ?? defaultTracker].flat()
  return {
    trackers: trackers.map(url => kindOf(url) === 'URL' ? url.href : text('a tracker', url)),
    maxPeers: maxPeers === undefined ? undefined : whole('maxPeers', maxPeers, 2, 64),
    timeout: timeout === undefined ? undefined : whole('timeout', timeout, 1, 2 ** 31),
    history: history === undefined ? undefined : whole('history', history, 0, 300_000),
    canHost: options.canHost === undefined ? undefined : !!options.canHost,
    hostTimeout: options.hostTimeout === undefined ? undefined : whole('hostTimeout', options.hostTimeout, 2000, 2 ** 31),
    identifier: identifier === undefined ? undefined : hex('identifier', identifier),
    address: address === undefined ? undefined : hex('address', address),
    password: password === undefined ? undefined : text('password', password),
    key: options.key === undefined ? undefined : text('key', options.key),
    transports: options.transports === undefined ? undefined : [options.transports].flat().map(name => text('a transport', name)),
    iceServers: iceServers ? JSON.parse(JSON.stringify(iceServers)) : undefined,
    ...rateOf(options.rate),
    name: options.name === undefined ? '' : text('name', options.name),
    profile: options.profile === undefined ? null : profileOf(options.profile),
    relayOnly: !!relayOnly,
    quic: options.quic === undefined ? undefined : !!options.quic,
    acceptBridged: !!acceptBridged,
    compat: !!compat,
    token: !!options[PASS] || (options.token !== undefined && !!callable('token', options.token)),
    pass: !!options[PASS]
  }
}

/**
 * Vue and others put objects behind a Proxy, which has no private fields. This makes each method and accessor work on the peer
 * itself.
 */
function seeThroughProxies ({ prototype }) {
  for (const name of Object.getOwnPropertyNames(prototype).filter(name => name !== 'constructor')) {
    const descriptor = Object.getOwnPropertyDescriptor(prototype, name)
    for (const [part, call] of Object.entries(descriptor)) {
      if (typeof call === 'function') descriptor[part] = function (...args) { return call.apply(this[SELF](), args) }
    }
    Object.defineProperty(prototype, name, descriptor)
  }
}

/**
 * Makes the class.
 * @param Peer the class of the WebAssembly or of the native code
 * @param defaultTracker where peers meet when no tracker is given
 */
export function define (Peer, defaultTracker) {
  class Easypeers {
    #topic
    #options
    #seed
    #peer
    #backlog = new Backlog(
      name => !!(name === undefined ? this.#listeners : this.#channels.get(name)?.listeners)?.has('message'),
      arrival => this.#deliver(arrival),
      lost => this.#listeners.emit(this, 'lagged', lost))

    #listeners = new Listeners(EVENTS, name => name === 'message' && this.#backlog.open())
    #requests = new Requests(() => this.#peer)
    #documents = new Documents(() => this.#peer, () => this.#listeners.emit(this, 'saved', { saved: true }), this.#backlog, this.#requests)
    #channels = new Map()
    #states = new Map()
    #files
    #allow
    #token
    #pass
    #onLogin
    #credentials = new Credentials()
    #isClosing = false
    #closed
    /** How often the states had become current when the listeners last had their turn. */
    #listened = 0
    #blocked = new Set()
    /** Settings that were set and are not in force yet. */
    #set = {}
    #outbox = new Outbox(() => this.#peer)
    /** Members that sent a message. */
    #seen = new Set()
    /** Resolves when the peer has left the swarm that `identifier` took it from. */
    #moved = Promise.resolve()
    #paused = false
    #failures = new Failures(error => {
      if (!this.#left && !this.#listeners.emit(this, 'error', error)) warn(`${error.code}: ${error.message}`)
    })

    #left = false
    #life = {
      // IndexedDB needs a moment, which a page may not have after `pagehide`.
      prepareToLeave: () => this.#documents.writeJournals(),
      leave: isCached => {
        this.#left = true
        this.#documents.hurry(true)
        const unfinished = this.#outbox.size + this.#outbox.uploads
        if (unfinished > 0) warn(`the page is left, and ${counted(unfinished, 'message')} may not have arrived.`)
        // A cached page is frozen before its goodbye gets to the trackers, and its open sockets would keep its identity in use.
        // Any page may be gone by then, and with a pass its user would keep a seat in the room.
        if (isCached || this.#pass) this.#peer.call('useTrackers', false).catch(closed)
        this.#peer.call('leave').catch(closed)
      },
      // The page comes back from the cache of pages that were left.
      comeBack: () => {
        if (this.#closed) return
        this.#left = false
        const old = this.#peer
        // The last pass decides the key, the role and the user until the next one arrives.
        const login = this.#pass && old.call('login')
        this.#options.key = login?.key ?? this.#options.key
        this.#credentials.cancelAll()
        this.#start()
        // Only a browser's peer has this method.
        this.#peer.takeOver?.(old)
        if (login) this.#peer.call('resumeLogin', login)
        this.#documents.takeOver(old)
        for (const { takeOver } of this.#states.values()) takeOver(old)
        for (const { repeat } of this.#channels.values()) repeat()
      },
      // A frozen tab may have missed members that went on without it. Safari freezes hidden tabs without an event.
      resume: () => this.#peer.call('resume'),
      // A phone may freeze or end a hidden page without another event, so the neighbours are told at once.
      hide: () => {
        this.#documents.hurry(true)
        this.#peer.call('resume')
      },
      // The network may be back, and timers run on time again.
      retry: () => {
        this.#documents.hurry(false)
        if (this.#paused || this.#left || this.#peer.call('status').trackers > 0) return
        this.#peer.call('useTrackers', true).catch(closed)
      }
    }

    constructor (topic, options = {}) {
      this.#topic = text('topic', topic)
      this.#options = read(options, defaultTracker)
      if (!topic && !(options.password ?? options.key ?? options.identifier ?? options[PASS])) throw invalid('the topic is empty. Name the room.')
      this.#seed = seedOf(options.identity)
      this.#token = options.token
      this.#pass = options[PASS]
      if (options.allow !== undefined) this.#allow = gateOf(callable('allow', options.allow))
      if (!this.#options.identifier) warnUnlessComposed('topic', topic)
      warnUnlessComposed('password', this.#options.password)
      Object.defineProperty(this, SELF, { value: () => this, configurable: true })
      Object.defineProperty(this, DOCUMENTS, { value: () => this.#documents, configurable: true })
      this.#start()
      living.add(this.#life)
      listen()
    }

    static async login (topic, options = {}) {
      const peer = new this(topic, loginOptions(options))
      const reason = await new Promise(resolve => { peer.#onLogin = resolve })
      if (reason) {
        living.delete(peer.#life)
        peer.#credentials.cancelAll()
        throw failure('pass_failed', reason, { cause: peer.#failures.tokenError ?? new Error(reason) })
      }
      return peer
    }

    #start () {
      // A browser may cut the requests of a page that is left. The next peer repeats them, and reports its own failures.
      const isCut = (name, value) => name === 'keep' && value.error?.[0] === 'unreachable' && (this.#left || peer !== this.#peer)
      const listener = (name, value) => isCut(name, value) ? undefined : this.#emit(name, withUser(value))
      const peer = this.#peer = new Peer(this.#topic, this.#options, this.#seed, listener, this.#allow, () => this.#outbox.waiting)
      this.#listened = 0
      this.#requests.restart()
      this.#files = new Files(this.#peer)
      for (const address of this.#blocked) this.#peer.call('block', address)
      if (this.#paused) this.#peer.call('useTrackers', false).catch(closed)
    }

    /** Reports what has changed in the documents. Other members get the states only after the listeners have had their turn. */
    #look () {
      const states = [...this.#states.values()]
      const serial = states[0]?.serial()
      const turns = states.map(({ follow }) => follow())
      this.#documents.look()
      if (!(serial > this.#listened)) return
      const peer = this.#peer
      this.#listened = serial
      Promise.all(turns).then(() => setTimeout(() => peer.call('listened', serial)))
    }

    /** For a pass, `url` is the peer address that it has to name. */
    #fetchToken ({ id, url }) {
      this.#failures.tokenError = undefined
      const request = { topic: this.#topic, address: this.#pass ? url : this.address }
      const call = request => this.#pass ? this.#pass(request) : this.#token(url, request)
      this.#credentials.fetch(this.#peer, id, request, call, error => { this.#failures.tokenError = error })
    }

    #emit (name, value) {
      if (name === 'states') return this.#look()
      if (name === 'login') return this.#onLogin(value)
      if (name === 'token') return this.#fetchToken(value)
      if (name === 'warning') return warnOnce(value)
      // In Node, the mesh may have used an answer that is a moment old.
      const isAllowed = !value.from || (!this.#blocked.has(value.from) && (this.#allow?.(value.from) ?? true))
      if (name === 'keep') return this.#documents.take(value)
      if (name === 'request') return this.#requests.run(value, isAllowed || value.from === this.address)
      if (name === 'cancel') this.#credentials.cancel(value)
      if (name === 'cancel') return this.#requests.cancel(value)
      if (name === 'io') return this.#files.serve(value)
      if (name === 'file') {
        const offer = this.#files.offer(value)
        return (isAllowed && this.#listeners.emit(this, name, offer)) || offer.reject()
      }
      if (!isAllowed) return
      if (name === 'channel') return value.error ? this.#channels.get(value.name)?.deliver(value) : this.#backlog.take(value)
      if (name === 'message' && this.#seen.add(value.from).size > SEEN) this.#seen.delete(this.#seen.values().next().value)
      if (name === 'message') return this.#backlog.take(value)
      if (name === 'leave') {
        this.#backlog.forget(value.address)
        for (const { forget } of this.#channels.values()) forget(value.address)
      }
      this.#listeners.emit(this, name, value)
      if (name === 'connect') leaveLast()
      if (name === 'state' && this.#isClosing) this.#leaveIfRemoved()
      if (name === 'state') this.#failures.note(this.#paused && value.code === 'no_tracker' ? undefined : value)
      if (name === 'host' && value === this.address) this.#failures.onHost()
    }

    /** Hands a plain message or the value of a channel to its listeners. Its sender may have been blocked while it waited. */
    #deliver (arrival) {
      if (this.#blocked.has(arrival.from)) return
      if (arrival.name === undefined) this.#listeners.emit(this, 'message', arrival)
      else this.#channels.get(arrival.name).deliver(arrival)
    }

    on (name, callback) {
      this.#listeners.add(name, callback, false)
      return this
    }

    once (name, callback) {
      this.#listeners.add(name, callback, true)
      return this
    }

    off (name, callback) {
      this.#listeners.remove(name, callback)
      return this
    }

    // What Node's EventEmitter calls them.
    addListener (name, callback) { return this.on(name, callback) }
    removeListener (name, callback) { return this.off(name, callback) }
    removeAllListeners (name) {
      if (name === undefined) this.#listeners.clear()
      return this.off(name)
    }

    send (...args) { return warnUnlessAwaited(this.#send(args)) }

    #send (args) {
      const [first, second, third] = args
      if (args.length < 2 || areOptions(first, second)) {
        const latest = second?.latest === undefined ? undefined : text('latest', second.latest)
        if (latest !== undefined && isAddress(first) && this.#knows(first)) {
          throw invalid('send(address, { latest }) would send the address to everybody. A direct message is send(address, data), without "latest".')
        }
        return this.#outbox.broadcast(plain(latest), payload(first))
      }
      if (third?.latest !== undefined) warnOnce('"latest" is for broadcasts. send(address, data) ignores it.')
      const data = payload(second)
      if (Array.isArray(first)) return this.#outbox.directToAll(plain(), first.map(address => hex('address', address)), data)
      return this.#outbox.direct(plain(), hex('address', first), data)
    }

    #knows (address) {
      const known = String(address).toLowerCase()
      return this.#seen.has(known) || this.#peer.call('peers').some(peer => peer.address === known)
    }

    async ready (options = {}) {
      const { signal } = options
      warnOfUnknown(options, ['signal'])
      await abortable(signal, id => this.#peer.call('ready', id), id => this.#peer.call('abort', id))
    }

    async joined ({ signal } = {}) {
      await abortable(signal, id => this.#moved.then(() => this.#peer.call('joined', id)), id => this.#peer.call('abort', id))
    }

    get self () { return withUser(this.#peer.call('me')) }
    get viewKey () { return this.#peer.call('viewKey') }
    get canWrite () { return this.self.canWrite }
    get host () { return this.#peer.call('host') }
    get isHost () { return this.host === this.address }

    now () { return this.#peer.call('now') }

    async resign () {
      if (this.#outbox.waiting > 0) await this.#outbox.settled()
      await this.#peer.call('resign')
    }

    state (name, options = {}) {
      warnOfUnknown(object('options', options), ['keep'])
      if (!this.#states.has(name)) this.#states.set(name, openState(text('the name of a state', name), () => this.#peer, () => this.#look()))
      this.#states.get(name).keep(this.#documents, options.keep)
      return this.#states.get(name).state
    }

    get saved () { return this.#documents.isSaved }

    members () { return this.#peer.call('members').map(withUser) }
    get membersArePartial () { return this.#peer.call('membersArePartial') }

    async setProfile (changes) {
      const { name = this.#options.name, profile = this.#options.profile ?? {}, ...fields } = object('the argument', changes)
      const about = { name: text('name', name), profile: profileOf({ ...object('profile', profile), ...fields }) }
      this.#peer.call('setProfile', about)
      Object.assign(this.#options, about)
    }

    channel (name) {
      if (!this.#channels.has(name)) {
        this.#peer.call('checkChannel', text('the name of a channel', name))
        this.#channels.set(name, openChannel(name, this.#outbox, this.#backlog))
      }
      return this.#channels.get(name).channel
    }

    handle (name, handler) { return this.#requests.handle(name, handler) }
    request (address, name, value, options) { return this.#requests.request(address, name, value, options) }

    sendFile (address, file, options) { return this.#files.send(address, file, options) }

    async block (address) {
      this.#blocked.add(hex('address', address))
      this.#peer.call('block', address)
    }

    async unblock (address) {
      this.#blocked.delete(hex('address', address))
      this.#peer.call('unblock', address)
    }

    get relayOnly () { return this.#options.relayOnly }
    iceServers () { return this.#peer.call('iceServers') }

    /** Takes a setting. It can be read back at once and is in force a little later. */
    #change (name, value, work) {
      this.#set[name] = value
      this.#options[name] = value
      const settled = () => { if (this.#set[name] === value) delete this.#set[name] }
      work.then(settled, settled)
    }

    static newKey () { return Peer.newKey() }

    static nicknameOf (address) { return JSON.parse(Peer.nicknameOf(hex('address', address))) }

    get address () { return this.#set.address ?? this.#peer.call('address') }
    set address (address) { this.#change('address', hex('address', address), this.#peer.call('setAddress', address)) }

    get identity () { return this.#seed.slice() }
    set identity (identity) {
      this.#seed = seedOf(identity)
      delete this.#options.address
      this.#peer.call('setIdentity', undefined, this.#seed).catch(closed)
    }

    get identifier () { return this.#set.identifier ?? this.#peer.call('identifier') }
    set identifier (identifier) {
      if (this.#pass) throw invalid('a pass is for one room, so "identifier" cannot be set. Close this peer, and log in to the other room.')
      const [checked, moving] = [hex('identifier', identifier), this.#peer.call('setIdentifier', identifier)]
      this.#change('identifier', checked, moving)
      this.#moved = moving.catch(closed)
      this.#states.forEach(({ reload }) => reload())
    }

    get maxPeers () { return this.#set.maxPeers ?? this.#peer.call('maxPeers') }
    set maxPeers (maxPeers) {
      this.#change('maxPeers', whole('maxPeers', maxPeers, 2, 64), this.#peer.call('setMaxPeers', maxPeers))
    }

    get timeout () { return this.#set.timeout ?? this.#peer.call('timeout') }
    set timeout (timeout) {
      this.#change('timeout', whole('timeout', timeout, 1, 2 ** 31), this.#peer.call('setTimeout', timeout))
    }

    get wireCount () { return this.#peer.call('wireCount') }
    peers () { return this.#peer.call('peers') }
    stats () { return this.#peer.call('stats') }
    status () { return this.#peer.call('status') }

    disconnect (address) { return this.#peer.call('disconnect', hex('address', address)) }

    pauseTrackers () {
      this.#paused = true
      return this.#peer.call('useTrackers', false)
    }

    resumeTrackers () {
      this.#paused = false
      return this.#peer.call('useTrackers', true)
    }

    async flush () {
      if (this.#outbox.waiting > 0) await this.#outbox.settled()
      await this.#peer.call('flush')
    }

    // A page ends without asking its peers.
    ref () {
      this.#peer.ref?.()
      return this
    }

    unref () {
      this.#peer.unref?.()
      return this
    }

    /** Nothing that a removed user has sent can arrive any more, and leaving ends the waits of `close`. */
    #leaveIfRemoved () {
      if (!this.#pass || this.status().code !== 'removed') return
      this.#left = true
      this.#peer.call('leave').catch(closed)
    }

    close () { return this.#closed ??= this.#close() }

    /** The order is in api/close.rs. Yjs documents and Blobs are in JavaScript, so they are finished here, after the handlers. */
    async #close () {
      const handlers = this.#peer.call('finishHandlers')
      if (handlers) await handlers.catch(closed)
      const documents = this.#documents.close()
      this.#isClosing = true
      this.#leaveIfRemoved()
      await documents.yjs
      await this.#outbox.settled()
      const [warnings] = await Promise.all([this.#peer.call('close').catch(closed), documents.states])
      if (!this.#left) warnings?.forEach(warning => warn(`${warning}.`))
      this.#left = true
      living.delete(this.#life)
      await this.#peer.ended?.()
      this.#requests.stop()
      this.#credentials.cancelAll()
    }
  }
  seeThroughProxies(Easypeers)
  return Easypeers
}

/** The tracker that serves a script: its address is the script's folder. */
export function trackerOf (script) {
  const { protocol, host, pathname } = new URL(script, 'file:///')
  const place = host + pathname.replace(/[^/]*$/, '')
  if (protocol === 'https:') return `wss://${place}`
  return protocol === 'http:' ? `ws://${place}` : 'ws://localhost:3000'
}
