// Implements `peer.state()`, a map that all members share. Its data is in Rust. This module asks
// Rust what has changed since the last version that it saw, so it misses nothing however slowly it
// reads. The state is a plain object without private fields, so it still works when a framework
// wraps it in a Proxy.
//
// A state is *current* when it is up to date with the room, and *kept* if a tracker stores it.
import { callable, shown, text } from './checks.js'
import { failure, invalid } from './errors.js'
import { HEALTH, createHealth } from './health.js'
import { Listeners } from './listeners.js'
import { createUpdates, refuseNesting } from './state-updates.js'
import { jsonOf } from './values.js'
import { warnOnce } from './warnings.js'

/** @typedef {import('./batch.js').Peer} Peer */
/** @typedef {[key: string, json: string | null, from: string]} Change */

/** @param {string | null} json */
const parsed = json => json === null ? undefined : JSON.parse(json)

/**
 * Returns the state object for the application, and the functions with which api.js drives it.
 * @param {string} name
 * @param {() => Peer} peer
 * @param {() => void} onOpen called in a microtask after the state has been opened
 */
export function openState (name, peer, onOpen) {
  const listeners = new Listeners(['change', 'current', 'saved', 'error'])
  /** Changes that the listeners have not had yet. @type {Change[]} */
  const unreported = []
  /** The version of the state up to which we have fetched its changes from Rust. */
  let version = 0
  let wasCurrent = false
  /**
   * Whether the application has read `current` as false, and may now be waiting for the `current`
   * event. That event must then fire even if the state is current again before the next
   * notification from Rust.
   */
  let wasReadAsStale = false
  let hasWritten = false
  /**
   * The keys for which `get` has just found no value while the state was loading. A `set` of such a key is a default. A key stays only until it is
   * written or the calling code returns, because a `get` that renders an empty field must not turn the user's input into a default.
   * @type {Set<string>}
   */
  const missed = new Set()
  /** @type {Promise<void> | undefined} */
  let loaded
  /** @type {import('./kept-document.js').KeptDocument | undefined} */
  let kept
  // After the errors `no_store` and `deleted`, there is no stored copy to wait for.
  /** @type {import('./health.js').Health} */
  const health = createHealth(() => !kept || kept.isLoaded || ['no_store', 'deleted'].includes(health.error?.code ?? ''))

  /**
   * Calls Rust about this state. `after` matters only to `changes`, which returns the new version
   * and then the changes since `after`.
   * @param {'open' | 'get' | 'write' | 'increment' | 'read' | 'update' | 'due' | 'rerun' | 'changes' | 'status' | 'loaded' | 'save' | 'merge' | 'saveUpdates' | 'mergeUpdates'} verb
   * @param {string} key @param {number} after @param {string | Uint8Array} [body]
   */
  const call = (verb, key = '', after = 0, body) => peer().call('state', [verb, name, key, after], body)

  const updates = createUpdates(call, onWritten, error => listeners.emit(state, 'error', error) || warnOnce(error.message))

  function onWritten () {
    hasWritten = true
    kept?.changed()
  }

  /** Emits `change` for each new change. If a listener writes, that write is reported after the earlier changes. */
  function emitChanges () {
    updates.rerun()
    const isReporting = unreported.length > 0
    const changes = call('changes', '', version)
    version = changes.shift()
    for (const change of changes) unreported.push(change)
    if (isReporting) return
    for (const [key, json, from] of unreported) listeners.emit(state, 'change', { key, value: parsed(json), from })
    unreported.length = 0
  }

  /**
   * Emits the events for a notification from Rust. If the state is loaded, the result resolves once the code that awaits `loaded` has had
   * its turn.
   */
  function follow () {
    emitChanges()
    const [current, isLoaded] = call('status')
    const isAwaited = current && wasReadAsStale
    wasReadAsStale = false
    if (current !== wasCurrent || isAwaited) listeners.emit(state, 'current', { current: wasCurrent = current })
    return isLoaded ? loaded?.catch(() => {}) : undefined
  }

  /**
   * Sets a key, or deletes it if there is no JSON, and emits `change` at once.
   * @param {string} key @param {string} [json]
   */
  function write (key, json) {
    refuseNesting()
    missed.delete(key)
    if (!call('write', text('a key', key), 0, json)) throw failure('closed', 'the peer is closed')
    onWritten()
    emitChanges()
  }

  /** @param {string} key @param {(value: any) => any} change */
  function update (key, change) {
    callable('the second argument of update', change)
    const value = updates.add(text('a key', key), change)
    missed.delete(key)
    emitChanges()
    return value
  }

  /** @param {string} key @param {number} by */
  function increment (key, by = 1) {
    refuseNesting()
    if (!Number.isSafeInteger(by)) throw invalid(`increment adds a whole number, not ${shown(by)}`)
    const total = call('increment', text('a key', key), 0, String(by))
    if (total === false) throw failure('closed', 'the peer is closed')
    missed.delete(key)
    onWritten()
    emitChanges()
    return total
  }

  /** Whether the room or the store may have keys that this peer has never seen. */
  function isLoading () {
    const [current, isLoaded] = call('status')
    return !current && !isLoaded
  }

  /** @param {string} key */
  const peek = key => parsed(call('get', text('a key', key)))

  /** @param {string} key */
  function get (key) {
    const value = peek(key)
    if (value !== undefined) missed.delete(key)
    else if (isLoading()) {
      if (missed.size === 0) queueMicrotask(() => missed.clear())
      missed.add(key)
    }
    return value
  }

  /** @param {string} key @param {unknown} value */
  function set (key, value) {
    const json = jsonOf('the value', value)
    if (missed.has(key)) update(key, (now = JSON.parse(json)) => now)
    else write(key, json)
  }

  const state = {
    name,
    get,
    set,
    update,
    increment,
    /** @param {string} key */
    delete: key => write(key),
    async erase () {
      if (!kept) throw invalid('erase() works on the tracker\'s copy, so it needs the option "keep"')
      await kept.erase()
    },
    toJSON: () => Object.fromEntries(call('changes').slice(1).map((/** @type {Change} */ [key, json]) => [key, parsed(json)])),
    /** @param {string} event @param {Function} callback */
    on (event, callback) {
      listeners.add(event, callback, false)
      return state
    },
    /** @param {string} event @param {Function} callback */
    once (event, callback) {
      listeners.add(event, callback, true)
      return state
    },
    /** @param {string} event @param {Function} [callback] */
    off (event, callback) {
      listeners.remove(event, callback)
      return state
    }
  }
  Object.assign(state, { addListener: state.on, removeListener: state.off })
  Object.defineProperty(state, HEALTH, { get: () => health })
  // The React hooks read every key in order to render it, which must not turn a user's `set` into a default.
  Object.defineProperty(state, Symbol.for('easypeers peek'), { value: peek })
  // The promise is created only when it is read, because it would be an unhandled rejection if the peer were closed first.
  Object.defineProperty(state, 'loaded', { get: () => loaded ??= load() })
  Object.defineProperty(state, 'current', { get: isCurrent })
  Object.defineProperty(state, 'saved', { get: () => kept?.isSaved ?? false })

  function isCurrent () {
    const [current] = call('status')
    wasReadAsStale ||= !current
    return current
  }

  async function load () {
    await kept?.loaded().catch(error => {
      // Loading from the tracker is retried, so a later read of `loaded` gets a new promise, which
      // may resolve.
      loaded = undefined
      throw error
    })
    await call('loaded')
    emitChanges()
  }

  /**
   * Starts to store the state at a tracker, if `option` (the option `keep`) says so and it is not
   * stored yet.
   * @param {import('./documents.js').Documents} documents @param {unknown} option
   */
  function keep (documents, option) {
    if (kept) return
    kept = documents.keep('state', name, option, {
      restore (writes) {
        call('merge', '', 0, writes)
        emitChanges()
      },
      onProgress () {
        health.progress(!!kept?.isSaved)
        if (kept?.isSaved) listeners.emit(state, 'saved', { saved: true })
      },
      onError (error, isLoss = true) {
        health.set(error)
        if (!listeners.emit(state, 'error', error) && isLoss) warnOnce(error.message)
      }
    })
    if (kept) loaded = undefined
    if (hasWritten) kept?.changed()
  }

  /** Resets `loaded`, because the peer has joined again and has to load the state again. */
  const reload = () => { loaded = undefined }

  /** Copies the state from the old peer to the new one, when a tab has returned from the back-forward cache. @param {Peer} old */
  async function takeOver (old) {
    reload()
    version = 0
    const [writes, own] = await Promise.all(['save', 'saveUpdates'].map(verb => old.call('state', [verb, name, '', 0])))
    call('open')
    call('merge', '', 0, writes.data)
    call('mergeUpdates', '', 0, own.data)
  }

  call('open')
  // Listeners that are added right after this call get `change` for the keys that already exist.
  queueMicrotask(onOpen)
  // `serial` counts how often this peer's states have become current.
  return { state, keep, follow, reload, takeOver, serial: () => call('status')[2] }
}
