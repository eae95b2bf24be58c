import type { Easypeers } from 'easypeers'
import type { EasypeersProvider, ProviderOptions } from 'easypeers/yjs'

export type UseProviderOptions = Pick<ProviderOptions, 'keep' | 'connect'>

/**
 * A provider for the document of this name, which is its `doc`. It is `null` until there is a peer, and outlasts StrictMode and
 * hot reload. Components with the same peer and name share it. They render again when `connected`, `synced`, `current` or `saved` changes.
 */
export function useProvider (peer: Easypeers | null | undefined, name: string, options?: UseProviderOptions): EasypeersProvider | null
