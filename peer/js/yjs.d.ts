import type { Easypeers, IceServer, Options } from 'easypeers'
import type { Awareness } from 'y-protocols/awareness'
import type { Doc } from 'yjs'

/** The options of the peer count only if the provider makes it, that is, if it is given a topic. */
export interface ProviderOptions extends Omit<Options, 'password'> {
  /** Default: a new one, which `destroy` destroys. */
  awareness?: Awareness
  /** The name under which the document travels. Several documents on one peer need a name each, or the constructor throws. Default: `yjs`. */
  channel?: string
  /** Keeps the document at a tracker with `--store`, encrypted: at the first of `trackers`, or at this URL. */
  keep?: boolean | string | URL
  /** With `false` it waits for `connect()`, as Lexical wants it. Default: `true`. */
  connect?: boolean
  password?: string | null
  /** y-webrtc's name for `trackers`. */
  signaling?: string[]
  /** y-webrtc's name for `maxPeers`. */
  maxConns?: number
  /** Of y-webrtc's options for simple-peer, only these two count. */
  peerOpts?: { config?: { iceServers?: IceServer[], iceTransportPolicy?: 'all' | 'relay' } }
  /** Accepted as in y-webrtc, and without effect: tabs of one browser meet through the tracker too. */
  filterBcConns?: boolean
}

export interface ProviderEvents {
  /** `connect` or `disconnect` was called. */
  status: { connected: boolean, status: 'connected' | 'disconnected' }
  current: { current: boolean }
  /** Lexical listens for these two. They never come. */
  update: unknown
  reload: Doc
  synced: { synced: boolean }
  /** The same under y-websocket's name, for which Lexical waits. */
  sync: boolean
  /** With `keep`: every local change is on the tracker's disk now. */
  saved: { saved: true }
  /** A link came up or was lost. `webrtcPeers` are the addresses of the neighbours, and `bcPeers` is empty. */
  peers: { added: string[], removed: string[], webrtcPeers: string[], bcPeers: string[] }
  /**
   * A member sent what Yjs cannot read, a listener or an observer threw (`listener_failed`), a viewer edited (`read_only`), or a fetch, a handover or the store failed. The store's errors have a `code`.
   * The provider goes on. Without a listener, what may lose data is a warning.
   */
  error: Error & { code?: string }
}

/** Keeps a Yjs document and its awareness the same in all members of a topic. It connects at once. */
export class EasypeersProvider {
  constructor (topicOrPeer: string | Easypeers, doc: Doc, options?: ProviderOptions)

  readonly doc: Doc
  /** Its states have any type, so it fits what an editor expects. */
  readonly awareness: { getLocalState (): any, getStates (): Map<number, any> } & Awareness
  /** The topic, or `channel` if the provider was given a peer. */
  readonly roomName: string
  /** `null` while it is disconnected. */
  readonly peer: Easypeers | null
  /** Whether it looks for others. That does not say that it has found any. */
  readonly connected: boolean
  /**
   * Whether the document has all that a member had who was there before. `false` without a link. With `keep`: whether it has what the
   * tracker has.
   */
  readonly synced: boolean
  /** `false` while it catches up: at first, after a sleep, and after a time without links. Edits are taken all the same. */
  readonly current: boolean
  /** Resolves when the document has what the room and the store have, also for one who is alone. Rejects if the store refuses. */
  readonly loaded: Promise<void>
  /** With `keep`: whether every local change is on the tracker's disk. */
  readonly saved: boolean

  connect (): void
  /**
   * Hands the last edits to another member, and resolves to whether one has them. With `keep`, it resolves to whether they are saved.
   * Then closes the peer, unless the provider was given it. Edits go on offline. Closing the peer disconnects too.
   */
  disconnect (): Promise<boolean>
  /** Disconnects for good. Destroying the document does that too. */
  destroy (): Promise<boolean>

  on<Name extends keyof ProviderEvents> (name: Name, listener: (value: ProviderEvents[Name]) => void): void
  once<Name extends keyof ProviderEvents> (name: Name, listener: (value: ProviderEvents[Name]) => void): void
  off<Name extends keyof ProviderEvents> (name: Name, listener: (value: ProviderEvents[Name]) => void): void
}

/** The name in y-webrtc, so that an application changes only its import. */
export { EasypeersProvider as WebrtcProvider }
