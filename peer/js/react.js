// Hooks for React. A peer is made in an effect once the WebAssembly is there. Until then, and on a server,
// components see `null`, which every hook takes.
import { useCallback, useEffect, useMemo, useRef, useState, useSyncExternalStore } from 'react'

/** @typedef {import('easypeers').Easypeers} Easypeers */
/** @typedef {import('easypeers').Options & Partial<import('easypeers').LoginOptions>} Options */
/** @typedef {import('easypeers').SharedState} State */
/** @typedef {Easypeers | null | undefined} MaybePeer */

/** @type {import('easypeers').Member[]} */
const NOBODY = []
/** @type {import('easypeers/react').Persistence} */
const UNLOADED = { loaded: false, saved: false, error: null }
/** @type {Record<string, unknown>} */
const NO_VALUES = {}
/** @type {import('easypeers').Status} */
const STARTING = { state: 'connecting', code: 'connecting', reason: 'there is no peer yet', links: 0, trackers: 0 }
const ignore = () => {}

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
 * The failure goes to the components, unless a listener of the application takes it, before or after this one.
 * @param {import('easypeers').LoadErrorEvent & Event} event
 */
function onLoadError (event) {
  let isTaken = event.defaultPrevented
  event.preventDefault()
  event.preventDefault = () => { isTaken = true }
  retry = event.retry
  queueMicrotask(() => {
    if (isTaken) return
    for (const fail of waitingForPackage) fail(event.error)
    waitingForPackage.clear()
  })
}

/** Each call after a failure tries again. @returns {Promise<void>} */
function load () {
  globalThis.addEventListener?.('easypeers:loaderror', onLoadError)
  retry()
  imported ??= import('easypeers').then(module => { Peer = module.default }, error => {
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

// If this fails, the first `usePeer` tries again and reports it.
if (typeof RTCPeerConnection === 'function') load().catch(ignore)

// ---------------------------------------------------------------- the peer

// Calls that wait for a peer cannot know its topic. So each topic that is given up before it had a peer advances this clock, first in
// the render and then in its effect, and a peer takes no calls from before its own topic.
const clock = { rendered: 0, committed: 0 }
/** @type {WeakMap<Easypeers, number>} */
const firstMoments = new WeakMap()

/** What an effect or a callback sees of the last render. @template T @param {T} value */
function useLatest (value) {
  const latest = useRef(value)
  useEffect(() => { latest.current = value })
  return latest
}

/** @typedef {{ key: string, about: string, peer: Easypeers | null, isClosed?: boolean, timer?: ReturnType<typeof setTimeout> }} Held */

/** @param {string | null | undefined} topic @param {Options} [options] */
export function usePeer (topic, options = {}) {
  const { name = '', profile = {}, allow, ...fixed } = options
  const key = JSON.stringify([topic, !!allow, typeof fixed.token, typeof fixed.pass, fixed])
  const about = JSON.stringify([name, profile])
  const latest = useLatest(options)
  const held = useRef(/** @type {Held | null} */ (null))
  const asked = useRef({ isWaiting: false, since: 0 })
  const since = useMemo(() => asked.current.isWaiting ? ++clock.rendered : asked.current.since, [key])
  const [made, setMade] = useState(held.current)
  const [isLoaded, setLoaded] = useState(!!Peer)
  const peer = made?.key === key ? made.peer : null
  // An error reaches the nearest error boundary, as one of the constructor does.
  const fail = (/** @type {unknown} */ error) => setMade(() => { throw error })

  useEffect(() => {
    clock.committed = clock.rendered
    asked.current = { isWaiting: !peer && topic !== null && topic !== undefined, since }
    if (asked.current.isWaiting && !isLoaded) load().then(() => setLoaded(true), fail)
  }, [key, peer])

  useEffect(() => {
    if (topic === null || topic === undefined || !Peer) return
    if (held.current?.key !== key) {
      /** @type {Held} */
      const started = { key, about, peer: null }
      const take = (/** @type {Easypeers} */ peer) => {
        if (started.isClosed) return peer.close()
        started.peer = peer
        firstMoments.set(peer, since)
        if (held.current === started) setMade(started)
      }
      const given = withLatestFunctions(options, latest)
      if (typeof given.pass !== 'function') take(new Peer(topic, given))
      else Peer.login(topic, { ...given, pass: given.pass }).then(take, error => held.current === started && fail(error))
      held.current = started
    }
    const mine = held.current
    clearTimeout(mine.timer)
    if (mine.peer) setMade(mine)
    // StrictMode and hot reload run the effect again at once. The peer outlasts that, so the others see no leave.
    return () => {
      mine.timer = setTimeout(() => {
        if (held.current === mine) held.current = null
        setMade(other => other === mine ? null : other)
        mine.isClosed = true
        mine.peer?.close()
      })
    }
  }, [key, isLoaded])

  useEffect(() => {
    const mine = held.current
    if (mine?.key !== key || !mine.peer || mine.about === about) return
    mine.about = about
    mine.peer.setProfile({ name, profile }).catch(fail)
  }, [key, about, peer])

  // A new pass may change the user and the right to write.
  useValue(() => peer && options.pass ? { read: () => peer.self, listen: listenTo(peer, ['state']) } : undefined, null, [peer])

  return peer
}

/**
 * Functions are new in each render, so the peer gets some that call the latest ones.
 * @param {Options} options
 * @param {{ current: Options }} latest
 * @returns {Options}
 */
function withLatestFunctions (options, latest) {
  const { allow, token, pass } = options
  const newToken = () => latest.current.token
  return {
    ...options,
    allow: allow && (address => (latest.current.allow ?? allow)(address)),
    ...typeof pass === 'function' && { pass: peer => (latest.current.pass ?? pass)(peer) },
    ...typeof token === 'function' && { token: (...args) => /** @type {typeof token} */ (typeof newToken() === 'function' ? newToken() : token)(...args) }
  }
}

/**
 * A value that is read again only after an event, and keeps its identity while its JSON is the same.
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
        // It may have changed since the render.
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
  return useValue(open, NOBODY, [peer])
}

/** @param {MaybePeer} peer */
export function useHost (peer) {
  return useValue(() => peer ? { read: () => peer.host, listen: listenTo(peer, ['host', 'role', 'leave', 'state', 'lagged']) } : undefined, null, [peer])
}

/** @param {MaybePeer} peer */
export function useStatus (peer) {
  return useValue(() => peer ? { read: () => peer.status(), listen: listenTo(peer, ['state', 'lagged']) } : undefined, STARTING, [peer])
}

// ---------------------------------------------------------------- writing

/** @typedef {{ work: (peer: Easypeers, isUnmounted: boolean) => void, drop: () => void, moment: number }} Call */

/**
 * A function that runs work with the peer: at once, or as soon as there is one.
 *
 * It changes only when a topic is given up. In that commit, cleanups have the old function and reach the old peer, and effects
 * have the new one and wait for the next peer. Later, both reach the peer of the time.
 * @param {MaybePeer} peer
 */
function useWithPeer (peer) {
  const [seen, setSeen] = useState({ peer, turn: 0, moment: clock.rendered })
  const { turn, moment } = seen
  const isSkipped = !peer && clock.rendered > Math.max(moment, clock.committed)
  if (seen.peer !== peer || isSkipped) setSeen({ peer, turn: seen.peer || isSkipped ? turn + 1 : turn, moment: clock.rendered })
  const { current: now } = useRef({ peer, turn, isUnmounted: false, waiting: /** @type {Call[]} */ ([]) })
  useEffect(() => {
    Object.assign(now, { peer, turn, isUnmounted: false })
    for (const call of peer ? now.waiting.splice(0) : []) {
      if (peer && call.moment >= (firstMoments.get(peer) ?? 0)) call.work(peer, false)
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
    // What is sent to a topic that was left may fail. Only a caller that awaits it wants to know.
    const excuse = () => queueMicrotask(() => sent.catch(ignore))
    const sent = new Promise((resolve, reject) => withPeer((peer, isUnmounted) => {
      if (isUnmounted) excuse()
      resolve(peer.channel(name).send(value, options))
    }, () => {
      excuse()
      reject(Object.assign(new Error('the topic was left before it had a peer'), { code: 'closed' }))
    }))
    return sent
  }, [name, withPeer])
}

/**
 * The updates that wait until their state is current, by key, and the hooks that show whether there are any.
 * @typedef {{ updates: Map<string, (() => void)[]>, listeners: Set<() => void>, isSettled: boolean }} Deferred
 */

/** All hooks share them, which keeps their order. @type {WeakMap<State, Deferred>} */
const deferred = new WeakMap()

/** See documents.js, which is bundled with the peer. @param {any} peer @returns {import('./documents.js').Documents} */
const documentsOf = peer => peer[Symbol.for('easypeers documents')]()

/** @param {any} state @returns {import('./health.js').Health} */
const healthOf = state => state[Symbol.for('easypeers health')]

/** A state is also `current` when its store has refused to be read, but then it only looks empty. @param {State} state */
const isReady = state => state.current && healthOf(state).isLoaded()

/** @param {Easypeers} peer @param {State} state */
function deferredOf (peer, state) {
  const known = deferred.get(state)
  if (known) return known
  /** @type {Deferred['updates']} */
  const updates = new Map()
  /** @type {Deferred} */
  const made = { updates, listeners: new Set(), get isSettled () { return updates.size === 0 } }
  deferred.set(state, made)
  const runUpdates = () => {
    if (made.isSettled || !isReady(state)) return
    for (const [key, waiting] of updates) {
      for (const update of waiting) {
        try {
          update()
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
 * An update that is made from an old value would be lost, so it waits until the state has what the room and the store have.
 * @param {Easypeers} peer
 * @param {State} state
 * @param {boolean} isKept
 * @param {string} key
 * @param {(now: any) => unknown} next
 */
function updateWhenReady (peer, state, isKept, key, next) {
  const waiting = deferredOf(peer, state)
  const { updates } = waiting
  const update = () => { state.update(key, next) }
  if (updates.has(key)) updates.get(key)?.push(update)
  else if (isReady(state)) update()
  else updates.set(key, [update])
  if (waiting.isSettled) return
  if (isKept) documentsOf(peer).waitFor(state, waiting)
  for (const listener of waiting.listeners) listener()
}

/**
 * Opens a state. Its three functions wait for a peer if there is none yet.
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
      update: (/** @type {string} */ key, /** @type {(now: any) => unknown} */ next) =>
        withState((peer, state) => updateWhenReady(peer, state, !!keep, key, next))
    }
  }, [name, String(keep), withPeer])

  const progress = useValue(() => {
    let loaded = false
    if (!peer || !state) return undefined
    const health = healthOf(state)
    return {
      read: () => ({
        loaded: loaded ||= isReady(state),
        saved: state.saved && (deferred.get(state)?.isSettled ?? true),
        error: /** @type {import('easypeers').EasypeersError | null} */ (health.error)
      }),
      listen (changed) {
        const listener = () => {
          loaded ||= isReady(state)
          changed()
        }
        const lists = [deferredOf(peer, state).listeners, health.watchers]
        for (const list of lists) list.add(listener)
        state.on('change', listener).on('saved', listener).on('current', listener)
        return () => {
          for (const list of lists) list.delete(listener)
          state.off('change', listener).off('saved', listener).off('current', listener)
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

  const value = useValue(() => state && {
    read: () => state.get(key),
    listen (changed) {
      const listener = (/** @type {{ key: string }} */ change) => { if (change.key === key) changed() }
      state.on('change', listener)
      return () => state.off('change', listener)
    }
  }, undefined, [state, key])

  const set = useCallback((/** @type {unknown} */ next) => {
    if (typeof next === 'function') writers.update(key, now => next(now === undefined ? fallback : now))
    else writers.set(key, next)
  }, [key, fallback, writers])
  return [value === undefined ? fallback : value, set, progress]
}

/**
 * The new values, in which all that is unchanged keeps its identity, so that `memo` can skip its components.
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

  // React looks at a store after each change. Counting them lets us copy the state only once for each render.
  const changes = useValue(() => {
    let count = 0
    return state && {
      read: () => count,
      listen (changed) {
        const listener = () => {
          count++
          changed()
        }
        // It may have changed since the render.
        count++
        state.on('change', listener)
        return () => state.off('change', listener)
      }
    }
  }, 0, [state])

  const shown = useRef(NO_VALUES)
  const values = useMemo(() => reuse(shown.current, state?.toJSON() ?? NO_VALUES), [state, changes])
  useEffect(() => { shown.current = values }, [values])
  return useMemo(() => ({ values, ...writers, ...progress }), [values, writers, progress])
}
