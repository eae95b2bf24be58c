import type { Channel, ChannelContext, Easypeers, Member, Options } from 'easypeers'

/**
 * A peer that lives as long as the component. It is `null` until the WebAssembly is there, on a server, and without a topic. A new
 * `name`, `profile`, `allow` or `token` function applies to the same peer. Any other new option, or another topic, makes a new one.
 * A failed download reaches the nearest error boundary, and is tried again when the component mounts again.
 */
export function usePeer (topic: string | null | undefined, options?: Options): Easypeers | null

/** The other members. */
export function useMembers (peer: Easypeers | null | undefined): Member[]

/** The host's address, or `null` until the peer has joined and while only viewers are here. `peer.isHost` is current in the same render. */
export function useHost (peer: Easypeers | null | undefined): string | null

/**
 * Calls `onMessage` for each value of a channel, and returns the channel's `send`. Without a peer, that waits for one. In the
 * cleanup of an effect, it reaches the topic that is being left.
 */
export function useChannel<T = unknown> (
  peer: Easypeers | null | undefined, name: string, onMessage?: (value: T, context: ChannelContext) => void
): Channel<T>['send']

export interface SharedStateOptions {
  /** The name of the state. Default: `'default'`. */
  name?: string
  /** As in `peer.state`. It holds for all keys of that state. */
  keep?: boolean | string
}

/**
 * `useState` for one key of a shared state. `initial` shows while the key has no value, and is never written. `set(value)` writes
 * at once. `set(now => next)` waits until the state is `current`, so a newcomer overwrites nothing.
 * A string in place of the options is the `name`.
 */
export function useSharedState<T> (
  peer: Easypeers | null | undefined, key: string, initial: T | (() => T), options?: SharedStateOptions | string
): [value: T, set: (next: T | ((now: T) => T)) => void, progress: { loaded: boolean, saved: boolean }]
