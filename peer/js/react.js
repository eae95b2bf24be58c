// `easypeers/react`: hooks for React. `usePeer` creates its peer in an effect, once the WebAssembly
// has loaded. Until then, and during server-side rendering, it returns `null`. All other hooks
// accept `null`, and queue writes until there is a peer.
//
// The hooks for shared states also defer `update` calls until the state has loaded, and show their
// results optimistically in the meantime. react.d.ts documents each hook for its users.
import { useCallback, useEffect, useMemo, useRef, useState, useSyncExternalStore } from 'react'

/** @typedef {import('easypeers').Easypeers} Easypeers */
/** @typedef {import('easypeers').Options & Partial<import('easypeers/react').UseLoginOptions>} Options */
/** @typedef {import('easypeers').SharedState} State */
/** @typedef {Easypeers | null | undefined} MaybePeer */

/** @type {import('easypeers').Member[]} */
const NO_MEMBERS = []
/** @type {import('easypeers/react').Persistence} */
const UNLOADED = { loaded: false, saved: false, error: null }
/** @type {Record<string, unknown>} */
const NO_VALUES = {}
/** @type {import('easypeers').Status} */
const STATUS_WITHOUT_PEER = { state: 'connecting', code: 'connecting', reason: 'there is no peer yet', links: 0, trackers: 0 }
const ignore = () => {}

/** The delay before a failed login is repeated. It doubles from the first value up to the second. */
const FIRST_LOGIN_RETRY_MS = 1000
const MAX_LOGIN_RETRY_MS = 15_000

// ---------------------------------------------------------------- the package, which is imported without holding up the first paint

/** @type {typeof import('easypeers').Easypeers | undefined} */
let Peer
/** @type {Promise<void> | undefined} */
let imported
/** Starts the download again after it has failed. */
let retry = ignore
/** @type {Set<(error: Error) => void>} */
const waitingForPackage = new Set()

/**
 * Passes a failed download of the WebAssembly to the components that wait for it. If one of the
 * application's listeners calls `preventDefault`, before or after this listener runs, the
 * application handles the error instead.
 * @param {import('easypeers').LoadErrorEvent & Event} event
 */
function onLoadError (event) {
  let isHandled = event.defaultPrevented
  event.preventDefault()
  event.preventDefault = () => { isHandled = true }
  retry = event.retry
  queueMicrotask(() => {
    if (isHandled) return
    for (const fail of waitingForPackage) fail(event.error)
    waitingForPackage.clear()
  })
}

/** In older versions of Safari, the import would block the page unless we wait for its download here. See module.js. */
async function importPackage () {
  let download
  Reflect.set(globalThis, Symbol.for('easypeers wait for download'), (/** @type {Promise<void>} */ promise) => { download = promise })
  const module = await import('easypeers')
  await download
  Peer = module.default
}

/** Imports the package. After a failure, each call tries again. @returns {Promise<void>} */
function load () {
  globalThis.addEventListener?.('easypeers:loaderror', onLoadError)
  retry()
  imported ??= importPackage().catch(error => {
    imported = undefined
    if (error.code) throw error
    // Before 2026, browsers remembered a failed script for the life of the page (whatwg/html pull request 10327).
    const message = `easypeers: cannot load its script: ${error.message}. If another try fails too, reload the page.`
    throw Object.assign(new Error(message, { cause: error }), { code: 'unsupported' })
  })
  return new Promise((resolve, reject) => {
    waitingForPackage.add(reject)
    imported?.then(resolve, reject)
  })
}

// This is the condition under which module.js downloads the WebAssembly. It includes browsers without WebRTC.
const isBrowser = typeof RTCPeerConnection === 'function' || (typeof XMLHttpRequest === 'function' && !globalThis.process?.versions?.node)

// The import starts at once, so that no lazy part of the application can import the package first and block the page. If it fails, the
// first `usePeer` tries again and reports the error.
if (isBrowser) load().catch(ignore)

// ---------------------------------------------------------------- the peer

// Keeps queued calls from reaching the wrong room. A call that is made while there is no peer does
// not know which topic it was meant for, and must not reach the peer of a later topic. So this
// logical clock advances whenever a topic is abandoned before it had a peer: `rendered` during the
// render, and `committed` in its effect. Each queued call has a time of this clock, and a new peer
// drops the calls from before its own topic was requested.
const clock = { rendered: 0, committed: 0 }
/** For each peer, the value of the clock when its topic was requested. @type {WeakMap<Easypeers, number>} */
const topicRequestedAt = new WeakMap()

/** Returns a ref through which effects and callbacks see the value of the latest render. @template T @param {T} value */
function useLatest (value) {
  const latest = useRef(value)
  useEffect(() => { latest.current = value })
  return latest
}

/**
 * A component's peer. `key` is the JSON of the topic and the options that need a new peer, and
 * `about` is that of the name and the profile. `starting` is pending while the peer logs in, or
 * waits for an earlier peer with its identity to close. `keep` cancels a `release`, and `wake` ends
 * the pause between two attempts to log in.
 * @typedef {{ key: string, about: string, peer: Easypeers | null, isClosed?: boolean, starting?: Promise<unknown>, keep?: () => void, wake?: () => void }} Held
 */

/**
 * The peers that have a fixed identity and are closing, by topic and identity. A room refuses an identity that is still in it, so the next
 * such peer waits for the promise.
 * @type {Map<string, Promise<unknown>>}
 */
const closingPeers = new Map()

/**
 * Closes a component's peer in the next task, unless `held.keep` is called first. StrictMode and hot reload run an effect again at once, and
 * the peer must survive that, so that other members do not see it leave.
 * @param {Held} held
 * @param {string | undefined} seat the topic and the identity, if the peer has a fixed one
 * @param {() => void} onClose
 */
function release (held, seat, onClose) {
  const forget = () => { if (seat && closingPeers.get(seat) === closed) closingPeers.delete(seat) }
  const closed = new Promise(resolve => {
    const timer = setTimeout(() => {
      onClose()
      held.isClosed = true
      held.wake?.()
      resolve(Promise.allSettled([held.starting, held.peer?.close()]))
    })
    held.keep = () => {
      clearTimeout(timer)
      forget()
      resolve(undefined)
    }
  })
  if (seat) closingPeers.set(seat, closed)
  closed.then(forget)
}

/**
 * Logs in. If the application has `onLoginError`, it tries again until that works or the component no longer wants the peer.
 * @param {() => Promise<Easypeers>} attempt
 * @param {Held} held
 * @param {{ current: Options }} latest
 */
async function logIn (attempt, held, latest) {
  for (let delay = FIRST_LOGIN_RETRY_MS; !held.isClosed; delay = Math.min(2 * delay, MAX_LOGIN_RETRY_MS)) {
    try {
      return await attempt()
    } catch (/** @type {any} */ error) {
      const { onLoginError } = latest.current
      if (held.isClosed || !onLoginError || error.code !== 'pass_failed') throw error
      onLoginError(error)
    }
    await new Promise(resolve => {
      const wake = held.wake = () => {
        clearTimeout(timer)
        globalThis.removeEventListener?.('online', wake)
        resolve(undefined)
      }
      // The jitter keeps all users from retrying at once after the backend has restarted.
      const timer = setTimeout(wake, delay * (1 - Math.random() / 4))
      globalThis.addEventListener?.('online', wake)
    })
  }
}

/**
 * Joins the room of a topic, and returns the peer. A change of the name or the profile updates that
 * peer. A change of the topic or of another option replaces the peer, but a new function for a
 * callback does not.
 * @param {string | null | undefined} topic @param {Options} [options]
 */
export function usePeer (topic, options = {}) {
  const { name = '', profile = {}, allow, ...fixed } = options
  const key = JSON.stringify([topic, !!allow, typeof fixed.token, typeof fixed.pass, fixed])
  const about = JSON.stringify([name, profile])
  const latest = useLatest(options)
  const held = useRef(/** @type {Held | null} */ (null))
  // `isWaiting` means that the last topic had no peer yet. `since` is the value of `clock` when the
  // topic was requested.
  const asked = useRef({ isWaiting: false, since: 0 })
  const since = useMemo(() => asked.current.isWaiting ? ++clock.rendered : asked.current.since, [key])
  const [made, setMade] = useState(held.current)
  const [isLoaded, setLoaded] = useState(!!Peer)
  const peer = made?.key === key ? made.peer : null
  // Throwing in a state updater passes the error to the nearest error boundary, where errors of the
  // constructor go too.
  const fail = (/** @type {unknown} */ error) => setMade(() => { throw error })

  useEffect(() => {
    clock.committed = clock.rendered
    asked.current = { isWaiting: !peer && topic !== null && topic !== undefined, since }
    if (asked.current.isWaiting && !isLoaded) load().then(() => setLoaded(true), fail)
  }, [key, peer])

  useEffect(() => {
    if (topic === null || topic === undefined || !Peer) return
    const seat = options.identity && JSON.stringify([topic, options.identity])
    if (held.current?.key !== key) {
      /** @type {Held} */
      const started = { key, about, peer: null }
      const take = (/** @type {Easypeers | undefined} */ peer) => {
        if (!peer || started.isClosed) return peer?.close()
        started.peer = peer
        topicRequestedAt.set(peer, since)
        if (held.current === started) setMade(started)
      }
      const given = withLatestFunctions(options, latest)
      const [Class, { pass }] = [Peer, given]
      const start = () => typeof pass !== 'function'
        ? take(new Class(topic, given))
        : logIn(() => Class.login(topic, { ...given, pass }), started, latest).then(take)
      const predecessor = seat && closingPeers.get(seat)
      const starting = predecessor ? predecessor.then(() => started.isClosed ? undefined : start()) : start()
      started.starting = starting?.catch(error => held.current === started && fail(error))
      held.current = started
    }
    const mine = held.current
    mine.keep?.()
    if (mine.peer) setMade(mine)
    return () => release(mine, seat, () => {
      if (held.current === mine) held.current = null
      setMade(other => other === mine ? null : other)
    })
  }, [key, isLoaded])

  useEffect(() => {
    const mine = held.current
    if (mine?.key !== key || !mine.peer || mine.about === about) return
    mine.about = about
    mine.peer.setProfile({ name, profile }).catch(fail)
  }, [key, about, peer])

  // Render again when a new pass (the backend's signed permission) changes the user or the right to
  // write.
  useValue(() => peer && options.pass ? { read: () => peer.self, listen: listenTo(peer, ['state']) } : undefined, null, [peer])

  return peer
}

/**
 * Replaces the callbacks in the options with wrappers that call the latest ones, because each render creates new functions.
 * @param {Options} options
 * @param {{ current: Options }} latest
 * @returns {Options}
 */
function withLatestFunctions ({ onLoginError, ...options }, latest) {
  if (onLoginError !== undefined && typeof onLoginError !== 'function') {
    throw Object.assign(new TypeError('onLoginError must be a function'), { code: 'invalid_argument' })
  }
  const { allow, token, pass } = options
  const newToken = () => latest.current.token
  return {
    ...options,
    ...typeof allow === 'function' && { allow: address => (latest.current.allow ?? allow)(address) },
    ...typeof pass === 'function' && { pass: peer => (latest.current.pass ?? pass)(peer) },
    ...typeof token === 'function' && { token: (...args) => /** @type {typeof token} */ (typeof newToken() === 'function' ? newToken() : token)(...args) }
  }
}

/**
 * Subscribes to an external value. The value is read again only after an event, and keeps its identity while its JSON is the same.
 * @template T
 * @param {() => { read: () => T, listen: (changed: () => void) => () => void } | undefined} open
 * @param {T} empty the value without a peer, and on a server
 * @param {unknown[]} dependencies
 */
function useValue (open, empty, dependencies) {
  const store = useMemo(() => {
    const source = open()
    let [value, isStale] = [empty, true]
    return {
      subscribe (/** @type {() => void} */ notify) {
        // The value may have changed since the render.
        isStale = true
        const stop = source?.listen(() => {
          isStale = true
          notify()
        })
        notify()
        return stop ?? (() => {})
      },
      read () {
        const now = source && isStale ? source.read() : value
        if (now !== value && JSON.stringify(now) !== JSON.stringify(value)) value = now
        isStale = false
        return value
      }
    }
  }, dependencies)
  return useSyncExternalStore(store.subscribe, store.read, () => empty)
}

/** @param {Easypeers} peer @param {(keyof import('easypeers').Events)[]} events */
const listenTo = (peer, events) => (/** @type {() => void} */ changed) => {
  for (const event of events) peer.on(event, changed)
  return () => events.forEach(event => peer.off(event, changed))
}

/** @param {MaybePeer} peer */
export function useMembers (peer) {
  const open = () => peer ? { read: () => peer.members(), listen: listenTo(peer, ['join', 'update', 'leave', 'lagged']) } : undefined
  return useValue(open, NO_MEMBERS, [peer])
}

/** @param {MaybePeer} peer */
export function useHost (peer) {
  return useValue(() => peer ? { read: () => peer.host, listen: listenTo(peer, ['host', 'role', 'leave', 'state', 'lagged']) } : undefined, null, [peer])
}

/** @param {MaybePeer} peer */
export function useStatus (peer) {
  return useValue(() => peer ? { read: () => peer.status(), listen: listenTo(peer, ['state', 'lagged']) } : undefined, STATUS_WITHOUT_PEER, [peer])
}

// ---------------------------------------------------------------- writing

/**
 * A call that waits for a peer. `moment` is its time on `clock`, and `drop` runs in place of `work`
 * if the call was meant for an earlier topic.
 * @typedef {{ work: (peer: Easypeers, isUnmounted: boolean) => void, drop: () => void, moment: number }} Call
 */

/**
 * Returns a function that runs work with the peer, either at once or as soon as there is a peer.
 *
 * The function changes only when a topic is abandoned. In that commit, cleanups have the old function and reach the old peer, while effects
 * have the new function and wait for the next peer. Afterwards, both functions reach whichever peer is current.
 * @param {MaybePeer} peer
 */
function useWithPeer (peer) {
  // `turn` advances each time that a topic is abandoned. `isSkipped` detects a topic that was
  // abandoned before it had a peer.
  const [seen, setSeen] = useState({ peer, turn: 0, moment: clock.rendered })
  const { turn, moment } = seen
  const isSkipped = !peer && clock.rendered > Math.max(moment, clock.committed)
  if (seen.peer !== peer || isSkipped) setSeen({ peer, turn: seen.peer || isSkipped ? turn + 1 : turn, moment: clock.rendered })
  const { current: now } = useRef({ peer, turn, isUnmounted: false, waiting: /** @type {Call[]} */ ([]) })
  useEffect(() => {
    Object.assign(now, { peer, turn, isUnmounted: false })
    for (const call of peer ? now.waiting.splice(0) : []) {
      if (peer && call.moment >= (topicRequestedAt.get(peer) ?? 0)) call.work(peer, false)
      else call.drop()
    }
    return () => { now.isUnmounted = true }
  }, [peer, turn])
  return useCallback((/** @type {Call['work']} */ work, drop = ignore) => {
    if (now.peer && turn <= now.turn) work(now.peer, now.isUnmounted)
    else now.waiting.push({ work, drop, moment: Math.max(moment, clock.committed) })
  }, [turn])
}

/**
 * @param {MaybePeer} peer
 * @param {string} name
 * @param {(value: unknown, context: import('easypeers').ChannelContext) => void} [onMessage]
 */
export function useChannel (peer, name, onMessage) {
  const latest = useLatest(onMessage)
  const withPeer = useWithPeer(peer)
  const listens = !!onMessage
  useEffect(() => {
    if (!peer || !listens) return
    /** @type {NonNullable<typeof onMessage>} */
    const listener = (value, context) => latest.current?.(value, context)
    const channel = peer.channel(name).on('message', listener)
    return () => { channel.off('message', listener) }
  }, [peer, name, listens])
  return useCallback((/** @type {unknown} */ value, /** @type {import('easypeers').ChannelSendOptions | undefined} */ options) => {
    // A send to a topic that has been left may fail. Only a caller that awaits the send should see
    // that, so we prevent an unhandled rejection.
    const ignoreRejection = () => queueMicrotask(() => sent.catch(ignore))
    const sent = new Promise((resolve, reject) => withPeer((peer, isUnmounted) => {
      if (isUnmounted) ignoreRejection()
      resolve(peer.channel(name).send(value, options))
    }, () => {
      ignoreRejection()
      reject(Object.assign(new Error('the topic was left before it had a peer'), { code: 'closed' }))
    }))
    return sent
  }, [name, withPeer])
}

// ---------------------------------------------------------------- presence

/** @typedef {{ subscribe: (notify: () => void) => () => void, read: () => Record<string, unknown> }} Presence */

/** @type {Presence} */
const NO_PRESENCE = { subscribe: () => ignore, read: () => NO_VALUES }

/** The shortest time between two renders for other members' values. It is one frame, so a room full of pointers renders no more often than one. */
const PRESENCE_INTERVAL_MS = 16

/**
 * The values of each peer's channels, by name. A value arrives only once, so they are shared by all components and outlive them.
 * @type {WeakMap<Easypeers, Map<string, Presence>>}
 */
const presences = new WeakMap()

/** @param {Easypeers} peer @param {string} name */
function presenceOf (peer, name) {
  const channels = presences.get(peer) ?? new Map()
  presences.set(peer, channels)
  if (!channels.has(name)) channels.set(name, followPresence(peer, name))
  return /** @type {Presence} */ (channels.get(name))
}

/** Collects the last value of each member on a channel, for the rest of the peer's life. @param {Easypeers} peer @param {string} name @returns {Presence} */
function followPresence (peer, name) {
  /** @type {Map<string, unknown>} */
  const values = new Map()
  /** @type {Set<() => void>} */
  const listeners = new Set()
  /** The members' addresses, until they change. @type {Set<string> | undefined} */
  let present
  let [shown, isStale, isPausing] = [NO_VALUES, false, false]

  function show () {
    isPausing = isStale
    if (!isStale) return
    isStale = false
    setTimeout(show, PRESENCE_INTERVAL_MS)
    // After `lagged`, a member may be gone without its `leave`.
    const members = present ??= new Set(peer.members().map(({ address }) => address))
    const entries = [...values].filter(([address]) => members.has(address))
    if (entries.length === Object.keys(shown).length && entries.every(([address, value]) => shown[address] === value)) return
    shown = Object.fromEntries(entries)
    for (const listener of listeners) listener()
  }
  function changed () {
    isStale = true
    if (!isPausing) show()
  }

  /** @param {string} from @param {unknown} value */
  function note (from, value) {
    if (value === null) values.delete(from)
    else values.set(from, value)
    changed()
  }

  /** @type {any} See channel.js, which is bundled with the peer. */
  const channel = peer.channel(name).on('message', (value, { from }) => note(from, value))
  for (const [from, value] of channel[Symbol.for('easypeers values')]()) note(from, value)
  peer.on('leave', ({ address }) => values.delete(address))
  listenTo(peer, ['join', 'leave', 'lagged'])(() => {
    present = undefined
    changed()
  })
  return {
    subscribe (notify) {
      listeners.add(notify)
      return () => { listeners.delete(notify) }
    },
    read: () => shown
  }
}

/** @param {MaybePeer} peer @param {string} name */
export function usePresence (peer, name) {
  const { subscribe, read } = peer ? presenceOf(peer, name) : NO_PRESENCE
  const others = useSyncExternalStore(subscribe, read, NO_PRESENCE.read)
  const withPeer = useWithPeer(peer)
  const setMine = useMemo(() => {
    /** The value that waits for a peer. Only the last one is kept. @type {{ value: unknown } | undefined} */
    let waiting
    return (/** @type {unknown} */ value) => {
      if (waiting) return void (waiting.value = value)
      const call = waiting = { value }
      withPeer(peer => {
        waiting = undefined
        peer.channel(name).send(call.value ?? null, { latest: true }).catch(error => { if (error.code !== 'closed') throw error })
      }, () => { waiting = undefined })
    }
  }, [name, withPeer])
  return [others, setMine]
}

// ---------------------------------------------------------------- shared states

/** @typedef {(now: any) => unknown} Update */
/**
 * @typedef {object} Deferred
 * @property {Map<string, Update[]>} updates the updates that wait until the state has loaded, by map key
 * @property {Set<() => void>} listeners the hooks that show whether updates wait
 * @property {boolean} isSettled whether no update is waiting
 * @property {() => boolean} hasLoaded whether the state has been current with its stored copy, so that its values are worth showing
 */

/**
 * The deferred updates of each state. All hooks share them, so that the updates run in the order of their calls.
 * @type {WeakMap<State, Deferred>}
 */
const deferred = new WeakMap()

/** See documents.js, which is bundled with the peer. @param {any} peer @returns {import('./documents.js').Documents} */
const documentsOf = peer => peer[Symbol.for('easypeers documents')]()

/** @param {any} state @returns {import('./health.js').Health} */
const healthOf = state => state[Symbol.for('easypeers health')]

/** `state.get`, but a later `set` does not count as a default. @param {any} state @param {string} key @returns {unknown} */
const peek = (state, key) => state[Symbol.for('easypeers peek')](key)

/**
 * Returns the deferred updates of a state. On the first call, it arranges for them to run when
 * the state has loaded.
 * @param {Easypeers} peer @param {State} state
 */
function deferredOf (peer, state) {
  const known = deferred.get(state)
  if (known) return known
  /** @type {Deferred['updates']} */
  const updates = new Map()
  let wasReady = false
  const hasLoaded = () => (wasReady ||= state.current && healthOf(state).isLoaded()) && healthOf(state).isLoaded()
  /** @type {Deferred} */
  const made = { updates, listeners: new Set(), hasLoaded, get isSettled () { return updates.size === 0 } }
  deferred.set(state, made)
  const runUpdates = () => {
    if (!hasLoaded() || made.isSettled) return
    for (const [key, waiting] of updates) {
      for (let update; (update = waiting.shift());) {
        try {
          state.update(key, update)
        } catch (error) {
          queueMicrotask(() => { throw error })
        }
      }
      updates.delete(key)
    }
    for (const listener of made.listeners) listener()
    documentsOf(peer).checkSaved()
  }
  state.on('current', runUpdates)
  healthOf(state).watchers.add(runUpdates)
  return made
}

/**
 * Calls the listener for each change of the state, and without an argument when its waiting updates change.
 * @param {Easypeers} peer
 * @param {State} state
 * @param {(change?: { key: string }) => void} listener
 */
function listenToValues (peer, state, listener) {
  const { listeners } = deferredOf(peer, state)
  listeners.add(listener)
  state.on('change', listener)
  return () => {
    listeners.delete(listener)
    state.off('change', listener)
  }
}

/**
 * Runs an update, or defers it until the state has loaded the data of the other members and the
 * tracker's stored copy. The function may rely on a value that is not there yet.
 * @param {Easypeers} peer
 * @param {State} state
 * @param {boolean} isKept
 * @param {string} key
 * @param {Update} next
 */
function updateWhenReady (peer, state, isKept, key, next) {
  const waiting = deferredOf(peer, state)
  const { updates } = waiting
  if (updates.has(key)) updates.get(key)?.push(next)
  else if (waiting.hasLoaded()) state.update(key, next)
  else updates.set(key, [next])
  if (waiting.isSettled) return
  if (isKept) documentsOf(peer).waitFor(state, waiting)
  for (const listener of waiting.listeners) listener()
}

/**
 * Opens a state. The functions `set`, `delete`, `increment` and `update` wait for a peer if there is none yet.
 * @param {MaybePeer} peer
 * @param {string} name
 * @param {boolean | string | undefined} keep
 */
function useOpenState (peer, name, keep) {
  const state = useMemo(() => peer?.state(name, { keep }), [peer, name, String(keep)])
  const withPeer = useWithPeer(peer)

  const writers = useMemo(() => {
    const withState = (/** @type {(peer: Easypeers, state: State) => void} */ write) => withPeer((peer, isUnmounted) => {
      try {
        write(peer, peer.state(name, { keep }))
      } catch (error) {
        if (!isUnmounted || /** @type {any} */ (error)?.code !== 'closed') throw error
      }
    })
    /** Updates that still wait are dropped, because this write would overwrite their results. @param {string} key @param {(state: State) => void} write */
    const overwrite = (key, write) => withState((peer, state) => {
      write(state)
      const { updates, listeners } = deferredOf(peer, state)
      if (updates.delete(key)) for (const listener of listeners) listener()
    })
    return {
      set: (/** @type {string} */ key, /** @type {unknown} */ value) => overwrite(key, state => state.set(key, value)),
      delete: (/** @type {string} */ key) => overwrite(key, state => state.delete(key)),
      increment: (/** @type {string} */ key, /** @type {number} */ by) => withState((_, state) => state.increment(key, by)),
      update: (/** @type {string} */ key, /** @type {Update} */ next) =>
        withState((peer, state) => updateWhenReady(peer, state, !!keep, key, next))
    }
  }, [name, String(keep), withPeer])

  const progress = useValue(() => {
    let loaded = false
    if (!peer || !state) return undefined
    const [health, waiting] = [healthOf(state), deferredOf(peer, state)]
    return {
      read: () => ({
        loaded: loaded ||= waiting.hasLoaded(),
        saved: state.saved && waiting.isSettled,
        error: /** @type {import('easypeers').EasypeersError | null} */ (health.error)
      }),
      listen (changed) {
        const stop = listenToValues(peer, state, changed)
        health.watchers.add(changed)
        state.on('saved', changed).on('current', changed)
        return () => {
          stop()
          health.watchers.delete(changed)
          state.off('saved', changed).off('current', changed)
        }
      }
    }
  }, UNLOADED, [state, String(keep)])

  return { state, writers, progress }
}

/**
 * @param {MaybePeer} peer
 * @param {string} key
 * @param {unknown} initial
 * @param {string | import('easypeers/react').SharedStateOptions} options
 */
export function useSharedState (peer, key, initial, options = {}) {
  const { name = 'default', keep } = typeof options === 'string' ? { name: options, keep: false } : options
  const fallback = useMemo(() => typeof initial === 'function' ? initial() : initial, [name, key])
  const { state, writers, progress } = useOpenState(peer, name, keep)

  const value = useValue(() => {
    if (!peer || !state) return undefined
    return {
      read: () => peek(state, key),
      listen: changed => listenToValues(peer, state, change => { if (!change || change.key === key) changed() })
    }
  }, undefined, [state, key])

  const set = useCallback((/** @type {unknown} */ next) => {
    if (typeof next === 'function') writers.update(key, now => next(now === undefined ? fallback : now))
    else writers.set(key, next)
  }, [key, fallback, writers])
  return [value === undefined ? fallback : value, set, progress]
}

/**
 * Returns the new values, but keeps the old object for each unchanged value, so that `memo` can skip its components.
 * @param {Record<string, unknown>} old
 * @param {Record<string, unknown>} now
 */
function reuse (old, now) {
  const isSame = (/** @type {string} */ key) => Object.hasOwn(old, key) && JSON.stringify(old[key]) === JSON.stringify(now[key])
  const keys = Object.keys(now)
  const same = new Set(keys.filter(isSame))
  if (same.size === keys.length && same.size === Object.keys(old).length) return old
  return Object.fromEntries(keys.map(key => [key, (same.has(key) ? old : now)[key]]))
}

/**
 * @param {MaybePeer} peer
 * @param {string} name
 * @param {import('easypeers/react').SharedMapOptions} options
 */
export function useSharedMap (peer, name = 'default', { keep } = {}) {
  const { state, writers, progress } = useOpenState(peer, name, keep)

  // React reads an external store after each change. Counting the changes lets us copy the state only once for each render.
  const changes = useValue(() => {
    let count = 0
    if (!peer || !state) return undefined
    return {
      read: () => count,
      listen (changed) {
        const listener = () => {
          count++
          changed()
        }
        // The state may have changed since the render.
        count++
        return listenToValues(peer, state, listener)
      }
    }
  }, 0, [state])

  const shown = useRef(NO_VALUES)
  const values = useMemo(() => reuse(shown.current, state?.toJSON() ?? NO_VALUES), [state, changes])
  useEffect(() => { shown.current = values }, [values])
  return useMemo(() => ({ values, ...writers, ...progress }), [values, writers, progress])
}
