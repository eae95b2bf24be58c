import type { Easypeers, EasypeersError } from 'easypeers'
import type { EasypeersProvider, ProviderOptions } from 'easypeers/yjs'
import type { AbstractType, Doc } from 'yjs'

export type UseProviderOptions = Pick<ProviderOptions, 'keep' | 'connect'> & { doc?: Doc }

/**
 * Returns a provider for a Yjs document, which is its `doc`, or `null` while there is no peer. Components with the same peer and name
 * share one provider, and it survives StrictMode and hot reload. They render again when its `ProviderStatus` changes.
 * @param peer The result of `usePeer`.
 * @param name The name of the document.
 * @param options `keep` and `connect`, as for the provider. `doc` is a document of your own, which you can show and edit before there is
 * a peer. The hook never destroys it. Pass a new document when the room or the name changes.
 * @throws `invalid_argument` if `doc` has been open in another room or under another name.
 * @example
 * ```js
 * const provider = useProvider(peer, 'notes', { keep: true })
 * ```
 */
export function useProvider (peer: Easypeers | null | undefined, name: string, options?: UseProviderOptions): EasypeersProvider | null

/** Whether a provider is connected, and whether its document has been loaded and saved. */
export interface ProviderStatus extends Pick<EasypeersProvider, 'connected' | 'synced' | 'current' | 'saved'> {
  /** Whether `provider.loaded` has resolved. */
  loaded: boolean
  /** Why the document cannot be loaded or saved, or `null`. It becomes `null` again when the provider has recovered. */
  error: EasypeersError | null
}

/**
 * Returns the status of a provider, and renders again when that changes.
 * @param provider The result of `useProvider`, or a provider of your own.
 * @example
 * ```js
 * const { loaded, saved, error } = useProviderStatus(provider)
 * ```
 */
export function useProviderStatus (provider: EasypeersProvider | null | undefined): ProviderStatus

/**
 * Returns the content of a Yjs type as its `toJSON()` returns it, and renders again when the type or anything in it changes.
 * @param type A `Y.Map`, `Y.Array` or `Y.Text`, for example. Without one, the result is `undefined`.
 * @example
 * ```js
 * const todos = useYjsValue(provider?.doc.getArray('todos')) ?? []
 * ```
 */
export function useYjsValue<Value = any> (type: AbstractType<any> | null | undefined): Value | undefined
