// `easypeers/yjs/react`: React hooks for a Yjs provider and its document. The module
// `easypeers/yjs` waits for the WebAssembly, so we import it dynamically, and it does not hold up
// the first paint.
import { useEffect, useMemo, useState, useSyncExternalStore } from 'react'
import { Doc } from 'yjs'

/** @typedef {import('easypeers').Easypeers} Easypeers */
/** @typedef {import('easypeers/yjs').EasypeersProvider} Provider */
/**
 * A document that components share. `users` counts those components, and `settings` is the JSON of
 * the options `[keep, connect]`. `givenDoc` is set if the application owns the Y.Doc.
 * @typedef {{ provider: Provider, settings: string, givenDoc?: Doc, users: number, timer?: ReturnType<typeof setTimeout>, stopWaiting?: () => void }} Shared
 */

/** @type {typeof import('easypeers/yjs').EasypeersProvider | undefined} */
let Provider
/** @type {Promise<void> | undefined} */
let imported

// Before Safari 27, the second of two overlapping imports does not wait for a top-level `await`
// (WebKit bug 242740). So all components share one import. It starts only when there is a peer,
// because the import of `easypeers` has finished by then.
const load = () => imported ??= import('easypeers/yjs').then(module => { Provider = module.EasypeersProvider }, cause => {
  imported = undefined
  const message = `easypeers/yjs: cannot load its script: ${cause.message}. If another try fails too, reload the page.`
  throw Object.assign(new Error(message, { cause }), { code: cause.code ?? 'unsupported' })
})

/**
 * The open documents of each peer, by name. All components that use a name share one document.
 * @type {WeakMap<Easypeers, Map<string, Shared>>}
 */
const open = new WeakMap()

/** The room and the name under which each of the application's own documents has been opened. @type {WeakMap<Doc, string>} */
const places = new WeakMap()

/** Throws if the document has been open elsewhere, because its content would be copied here. @param {Doc} doc @param {Easypeers} peer @param {string} name */
function checkPlace (doc, peer, name) {
  const place = JSON.stringify([peer.identifier, peer.viewKey, name])
  if ((places.get(doc) ?? place) !== place) {
    const message = `the option "doc" has the content of another room or name, which would be copied into "${name}". Pass a new Y.Doc when either changes`
    throw Object.assign(new TypeError(message), { code: 'invalid_argument' })
  }
  places.set(doc, place)
}

/** @param {Map<string, Shared>} documents @param {string} name */
function close (documents, name) {
  const shared = documents.get(name)
  documents.delete(name)
  clearTimeout(shared?.timer)
  shared?.stopWaiting?.()
  shared?.provider.destroy()
  if (!shared?.givenDoc) shared?.provider.doc.destroy()
}

/**
 * Closes a document that no component uses any more. With unsaved changes it stays open until they are saved or the peer closes, but other
 * members no longer see this user in it.
 * @param {Easypeers} peer
 * @param {Map<string, Shared>} documents
 * @param {string} name
 * @param {Shared} shared
 */
function closeWhenSaved (peer, documents, name, shared) {
  const { provider } = shared
  // The first setting is `keep`. Without it, no tracker saves the document.
  const isDone = () => !JSON.parse(shared.settings)[0] || !provider.connected || provider.saved || peer.saved
  if (isDone()) return close(documents, name)
  const presence = provider.awareness.getLocalState()
  const check = () => { if (isDone()) close(documents, name) }
  provider.awareness.setLocalState(null)
  provider.on('saved', check)
  provider.on('status', check)
  peer.on('saved', check)
  shared.stopWaiting = () => {
    shared.stopWaiting = undefined
    provider.off('saved', check)
    provider.off('status', check)
    peer.off('saved', check)
    if (shared.users > 0) provider.awareness.setLocalState(presence)
  }
}

/**
 * Returns the provider of the document with this name, or `null` until there is a peer and the
 * module has loaded. The last component that stops using the document closes it.
 * @param {Easypeers | null | undefined} peer
 * @param {string} name
 * @param {import('easypeers/yjs/react').UseProviderOptions} options
 */
export function useProvider (peer, name = 'yjs', { doc, ...options } = {}) {
  const settings = JSON.stringify([options.keep || false, options.connect ?? true])
  const fits = (/** @type {Shared} */ shared) => shared.settings === settings && shared.givenDoc === doc
  const [made, setMade] = useState(/** @type {{ peer: Easypeers, name: string, shared: Shared } | null} */ (null))
  const [isLoaded, setLoaded] = useState(!!Provider)

  useEffect(() => {
    if (!peer) return
    // Throwing in a state updater passes the error to the nearest error boundary.
    if (!Provider) return void load().then(() => setLoaded(true), error => setMade(() => { throw error }))
    if (doc) checkPlace(doc, peer, name)
    const documents = open.get(peer) ?? new Map()
    open.set(peer, documents)
    const other = documents.get(name)
    if (other && !fits(other)) {
      if (other.users > 0) throw Object.assign(new TypeError(`the document "${name}" is in use with other options`), { code: 'invalid_argument' })
      close(documents, name)
    }
    /** @type {Shared} */
    const shared = documents.get(name) ?? { provider: new Provider(peer, doc ?? new Doc(), { ...options, channel: name }), settings, givenDoc: doc, users: 0 }
    documents.set(name, shared)
    clearTimeout(shared.timer)
    shared.users++
    shared.stopWaiting?.()
    setMade({ peer, name, shared })
    // Close the document only in a later task, because StrictMode and hot reload run the effect
    // again at once, and the document must survive that.
    return () => {
      if (--shared.users > 0) return
      shared.timer = setTimeout(() => {
        setMade(now => now?.shared === shared ? null : now)
        closeWhenSaved(peer, documents, name, shared)
      })
    }
  }, [peer, name, settings, doc, isLoaded])

  const provider = made && made.peer === peer && made.name === name && fits(made.shared) ? made.shared.provider : null
  const { connected, error } = useProviderStatus(provider)

  // A read-only user whose edits were refused has been given write access. The old document still
  // contains those edits, so we continue with a new one.
  const needsNewDoc = !connected && error?.code === 'diverged' && !!peer?.canWrite && !doc
  useEffect(() => {
    if (!needsNewDoc || !made || !Provider) return
    if (made.shared.provider === provider) {
      provider.doc.destroy()
      made.shared.provider = new Provider(made.peer, new Doc(), { ...options, connect: true, channel: name })
    }
    setMade({ ...made })
  }, [needsNewDoc, provider])

  return provider
}

/** @type {import('easypeers/yjs/react').ProviderStatus} */
const NO_PROVIDER = { connected: false, synced: false, current: false, loaded: false, saved: false, error: null }

/** @param {any} provider @returns {import('./health.js').Health} */
const healthOf = provider => provider[Symbol.for('easypeers health')]

/**
 * Returns the provider's status, which keeps its identity until one of its fields changes.
 * @param {Provider | null | undefined} provider
 */
export function useProviderStatus (provider) {
  const store = useMemo(() => {
    const events = /** @type {const} */ (['status', 'synced', 'current', 'saved'])
    let status = NO_PROVIDER
    return {
      read () {
        if (!provider) return status
        const [{ connected, synced, current, saved }, { isLoaded, error }] = [provider, healthOf(provider)]
        const now = { connected, synced, current, loaded: isLoaded(), saved, error: /** @type {any} */ (error) }
        const before = Object.values(status)
        if (Object.values(now).some((value, at) => value !== before[at])) status = now
        return status
      },
      subscribe (/** @type {() => void} */ changed) {
        if (!provider) return () => {}
        // An editor may write while React renders, and the provider has to see the write first.
        const soon = () => queueMicrotask(changed)
        for (const event of events) provider.on(event, changed)
        provider.doc.on('update', soon)
        healthOf(provider).watchers.add(soon)
        return () => {
          for (const event of events) provider.off(event, changed)
          provider.doc.off('update', soon)
          healthOf(provider).watchers.delete(soon)
        }
      }
    }
  }, [provider])
  return useSyncExternalStore(store.subscribe, store.read, () => NO_PROVIDER)
}

/**
 * Returns the content of a shared Yjs type as JSON data, and renders again when it changes.
 * @param {import('yjs').AbstractType<any> | null | undefined} type
 */
export function useYjsValue (type) {
  // React reads an external store after each change. Counting the changes lets us copy the content only once for each render.
  const store = useMemo(() => {
    let count = 0
    return {
      read: () => count,
      subscribe (/** @type {() => void} */ changed) {
        const observer = () => {
          count++
          changed()
        }
        // The content may have changed since the render.
        count++
        type?.observeDeep(observer)
        return () => type?.unobserveDeep(observer)
      }
    }
  }, [type])
  const changes = useSyncExternalStore(store.subscribe, store.read, () => 0)
  return useMemo(() => type?.toJSON(), [type, changes])
}
