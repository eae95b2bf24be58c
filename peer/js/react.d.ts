import type { Channel, ChannelContext, Easypeers, Member, Options, Status } from 'easypeers'

/**
 * Joins a room for as long as the component is mounted. It returns `null` while the library loads, during server rendering, and
 * without a topic. The other hooks accept `null`, so you can call them unconditionally.
 * @param topic The name of the room. Another topic makes a new peer.
 * @param options The options of a peer. A new `name`, `profile`, `allow` or `token` applies to the same peer, and any other change
 * makes a new one.
 * @throws A failed download reaches the nearest error boundary, and is tried again when the component mounts again. In older
 * browsers, only a reload brings back a script that has failed.
 * @example
 * ```js
 * const peer = usePeer('chess club', { trackers: 'ws://localhost:3000' })
 * ```
 */
export function usePeer (topic: string | null | undefined, options?: Options): Easypeers | null

/**
 * Returns the other members of the room, and renders again when one joins, changes its profile or leaves.
 * @param peer The result of `usePeer`.
 * @example
 * ```js
 * const names = useMembers(peer).map(member => member.name)
 * ```
 */
export function useMembers (peer: Easypeers | null | undefined): Member[]

/**
 * Returns the host's peer address, or `null` until the peer has joined and while only viewers are here. `peer.isHost` is up to date in
 * the same render.
 * @param peer The result of `usePeer`.
 * @example
 * ```js
 * const host = useHost(peer)
 * ```
 */
export function useHost (peer: Easypeers | null | undefined): string | null

/**
 * Returns how the peer is connected, and renders again when that changes. While there is no peer, its `code` is `connecting`.
 * @param peer The result of `usePeer`.
 * @example
 * ```js
 * const { code } = useStatus(peer)
 * if (code === 'password_mismatch') console.log('Wrong password')
 * ```
 */
export function useStatus (peer: Easypeers | null | undefined): Status

/**
 * Listens to a channel for as long as the component is mounted.
 * @param peer The result of `usePeer`.
 * @param name The name of the channel.
 * @param onMessage Called with each value of another member, and its context.
 * @returns The channel's `send`. While there is no peer, it waits for one. In the cleanup of an effect, it reaches the room that is
 * being left.
 * @example
 * ```js
 * const send = useChannel(peer, 'chat', (text, { from }) => console.log(from, text))
 * ```
 */
export function useChannel<T = unknown> (
  peer: Easypeers | null | undefined, name: string, onMessage?: (value: T, context: ChannelContext) => void
): Channel<T>['send']

export interface SharedStateOptions {
  /** The name of the state. Default: `'default'`. */
  name?: string
  /** Stores the state at the tracker, as in `peer.state()`. It applies to all keys of that state. */
  keep?: boolean | string
}

/**
 * Works like `useState`, for one key of a shared state.
 * @param peer The result of `usePeer`.
 * @param key The map key.
 * @param initial Shown while the key has no value. It is never written to the room.
 * @param options The state's `name` and `keep`, or just the name as a string.
 * @returns The value, a setter, and whether the state is loaded and saved. `set(value)` writes at once. `set(now => next)` waits until
 * the state is `current`, so a newcomer does not overwrite what it has not seen.
 * @example
 * ```js
 * const [title, setTitle, { loaded, saved }] = useSharedState(peer, 'title', 'Untitled', { keep: true })
 * ```
 */
export function useSharedState<T> (
  peer: Easypeers | null | undefined, key: string, initial: T | (() => T), options?: SharedStateOptions | string
): [value: T, set: (next: T | ((now: T) => T)) => void, progress: { loaded: boolean, saved: boolean }]
