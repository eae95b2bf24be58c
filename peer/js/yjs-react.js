// A Yjs provider and its document for React. `easypeers/yjs` waits for the WebAssembly, so it is imported without holding up the first paint.
import { useEffect, useMemo, useState, useSyncExternalStore } from 'react'
import { Doc } from 'yjs'

/** @typedef {import('easypeers').Easypeers} Easypeers */
/** @typedef {import('easypeers/yjs').EasypeersProvider} Provider */
/** @typedef {{ provider: Provider, settings: string, users: number, timer?: ReturnType<typeof setTimeout>, stopWaiting?: () => void }} Shared */

/** @type {typeof import('easypeers/yjs').EasypeersProvider | undefined} */
let Provider
/** @type {Promise<void> | undefined} */
let imported

// Before Safari 27, the second of two overlapping imports does not wait for a top-level `await` (WebKit bug 242740). So all components
// share one import, and it starts only when there is a peer, which shows that the import of `easypeers` is over.
const load = () => imported ??= import('easypeers/yjs').then(module => { Provider = module.EasypeersProvider }, cause => {
  imported = undefined
  const message = `easypeers/yjs: cannot load its script: ${cause.message}. If another try fails too, reload the page.`
  throw Object.assign(new Error(message, { cause }), { code: cause.code ?? 'unsupported' })
})

/** A name on a peer has one document, however many components use it. @type {WeakMap<Easypeers, Map<string, Shared>>} */
const open = new WeakMap()

/** @param {Map<string, Shared>} documents @param {string} name */
function close (documents, name) {
  const shared = documents.get(name)
  documents.delete(name)
  clearTimeout(shared?.timer)
  shared?.stopWaiting?.()
  shared?.provider.destroy()
  shared?.provider.doc.destroy()
}

/**
 * No component uses the document any more. With unsaved changes it stays open until they are saved or the peer closes, but other
 * members no longer see this user in it.
 * @param {Easypeers} peer
 * @param {Map<string, Shared>} documents
 * @param {string} name
 * @param {Shared} shared
 */
function closeWhenSaved (peer, documents, name, shared) {
  const { provider } = shared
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
 * @param {Easypeers | null | undefined} peer
 * @param {string} name
 * @param {import('easypeers/yjs/react').UseProviderOptions} options
 */
export function useProvider (peer, name = 'yjs', options = {}) {
  const settings = JSON.stringify([options.keep || false, options.connect ?? true])
  const [made, setMade] = useState(/** @type {{ peer: Easypeers, name: string, shared: Shared } | null} */ (null))
  const [isLoaded, setLoaded] = useState(!!Provider)

  useEffect(() => {
    if (!peer) return
    // An error reaches the nearest error boundary.
    if (!Provider) return void load().then(() => setLoaded(true), error => setMade(() => { throw error }))
    const documents = open.get(peer) ?? new Map()
    open.set(peer, documents)
    const other = documents.get(name)
    if (other && other.settings !== settings) {
      if (other.users > 0) throw Object.assign(new TypeError(`the document "${name}" is in use with other options`), { code: 'invalid_argument' })
      close(documents, name)
    }
    /** @type {Shared} */
    const shared = documents.get(name) ?? { provider: new Provider(peer, new Doc(), { ...options, channel: name }), settings, users: 0 }
    documents.set(name, shared)
    clearTimeout(shared.timer)
    shared.users++
    shared.stopWaiting?.()
    setMade({ peer, name, shared })
    // StrictMode and hot reload run the effect again at once, and the document outlasts that.
    return () => {
      if (--shared.users > 0) return
      shared.timer = setTimeout(() => {
        setMade(now => now?.shared === shared ? null : now)
        closeWhenSaved(peer, documents, name, shared)
      })
    }
  }, [peer, name, settings, isLoaded])

  const provider = made && made.peer === peer && made.name === name && made.shared.settings === settings ? made.shared.provider : null
  const progress = useMemo(() => progressOf(provider), [provider])
  useSyncExternalStore(progress.subscribe, progress.read, progress.read)
  return provider
}

/** The fields for which a component renders again. @param {Provider | null} provider */
function progressOf (provider) {
  const events = /** @type {const} */ (['status', 'synced', 'current', 'saved'])
  return {
    read: () => String([provider?.connected, provider?.synced, provider?.current, provider?.saved]),
    subscribe (/** @type {() => void} */ changed) {
      // An editor may write while React renders, and the provider has to see the write first.
      const edited = () => queueMicrotask(changed)
      for (const event of events) provider?.on(event, changed)
      provider?.doc.on('update', edited)
      return () => {
        for (const event of events) provider?.off(event, changed)
        provider?.doc.off('update', edited)
      }
    }
  }
}
