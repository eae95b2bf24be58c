import type { Channel, ChannelContext, Easypeers, EasypeersError, LoginOptions, Member, Options, Status } from 'easypeers'

/** The options of `usePeer` for a user who logs in. */
export interface UseLoginOptions extends LoginOptions {
  /**
   * Gets the `pass_failed` of each failed login, in place of the error boundary, so an application can start without a network. The hook
   * then tries again, with pauses of up to 15 s, and at once when the browser comes online. Pass `null` as the topic to stop it.
   */
  onLoginError?: (error: EasypeersError) => void
}

/**
 * Joins a room for as long as the component is mounted. It returns `null` while the library loads, during server rendering, and
 * without a topic. The other hooks accept `null`, so you can call them unconditionally.
 * @param topic The name of the room. Another topic makes a new peer.
 * @param options The options of a peer. A new `name`, `profile`, `allow`, `token` or `pass` applies to the same peer, and any other
 * change makes a new one. With `pass`, it logs in as `Easypeers.login` does, and returns `null` until the first pass has arrived.
 * @throws A failed download or login reaches the nearest error boundary, and is tried again when the component mounts again. In older
 * browsers, a script that has failed to download is fetched again only after a reload.
 * @example
 * ```js
 * const peer = usePeer('chess club', { trackers: 'ws://localhost:3000' })
 * ```
 */
export function usePeer (topic: string | null | undefined, options?: Options | (Options & UseLoginOptions)): Easypeers | null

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
 * Returns the host's peer address, or `null` until the peer has joined and while no member can be the host. `peer.isHost` is up to date in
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

/**
 * Shares one value for each member, such as a cursor position. It uses a channel with `latest`, so newcomers get the current values.
 * @param peer The result of `usePeer`.
 * @param name The name of the channel.
 * @returns The values of the other members by peer address, and the setter for this member's value. A member has no entry before its first
 * value, after it has set `null`, and after it has left. You may call the setter at every pointer event, and before there is a peer.
 * @example
 * ```js
 * const [others, setMine] = usePresence(peer, 'cursor')
 * ```
 */
export function usePresence<T = any> (
  peer: Easypeers | null | undefined, name: string
): [others: Record<string, T>, setMine: (value: T | null) => void]

export interface SharedStateOptions {
  /** The name of the state. Default: `'default'`. */
  name?: string
  /** Stores the state at the tracker, as in `peer.state()`. It applies to all keys of that state. */
  keep?: boolean | string
}

/** Whether a shared state has been loaded and saved, and the error if that has failed. */
export interface Persistence {
  /** Whether the state has received the data of the room and the store. It stays `false` while the store cannot be read. */
  loaded: boolean
  /** With `keep`: whether every write is on the tracker's disk. It is `false` while an update waits. */
  saved: boolean
  /** With `keep`: why the state cannot be loaded or saved, or `null`. The peer keeps trying, and the error is `null` again after a success. */
  error: EasypeersError | null
}

/**
 * Works like `useState`, for one key of a shared state.
 * @param peer The result of `usePeer`.
 * @param key The map key.
 * @param initial Shown while the key has no value. It is never written to the room.
 * @param options The state's `name` and `keep`, or just the name as a string.
 * @returns The value, a setter, and the state's `Persistence`. `set(value)` writes at once. `set(now => next)` waits until the state is
 * loaded, and then calls `state.update`, so the function runs again if another member's write has come first.
 * @example
 * ```js
 * const [title, setTitle, { loaded, saved, error }] = useSharedState(peer, 'title', 'Untitled', { keep: true })
 * ```
 */
export function useSharedState<T> (
  peer: Easypeers | null | undefined, key: string, initial: T | (() => T), options?: SharedStateOptions | string
): [value: T, set: (next: T | ((now: T) => T)) => void, progress: Persistence]

export type SharedMapOptions = Pick<SharedStateOptions, 'keep'>

/** A whole shared state, from `useSharedMap`. Its functions keep their identity between renders, and wait for a peer if there is none. */
export interface SharedMap<T = Record<string, any>> extends Persistence {
  /** All map keys and their values. A value keeps its identity while it is unchanged. The order of the keys means nothing. */
  values: string extends keyof T ? T : Partial<T>
  /** Writes a value at once. */
  set: <Key extends keyof T & string>(key: Key, value: T[Key]) => void
  /** Waits until the state is loaded, and then calls `state.update`. */
  update: <Key extends keyof T & string>(key: Key, next: (now: T[Key] | undefined) => T[Key] | undefined) => void
  /** Adds a whole number to a key at once, as `state.increment` does. The default is 1. */
  increment: (key: keyof T & string, by?: number) => void
  /** Removes a key at once. */
  delete: (key: keyof T & string) => void
}

/**
 * Shows a whole shared state, and renders again when any of its keys changes.
 * @param peer The result of `usePeer`.
 * @param name The name of the state.
 * @param options `keep`, as in `peer.state()`.
 * @example
 * ```js
 * const cards = useSharedMap(peer, 'cards', { keep: true })
 * const titles = Object.values(cards.values).map(card => card.title)
 * ```
 */
export function useSharedMap<T = Record<string, any>> (
  peer: Easypeers | null | undefined, name: string, options?: SharedMapOptions
): SharedMap<T>
