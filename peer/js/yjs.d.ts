import type { Easypeers, IceServer, Options } from 'easypeers'
import type { Awareness } from 'y-protocols/awareness'
import type { Doc } from 'yjs'

/** The options of a provider. Those that it shares with a peer apply only if you give it a topic, so that it creates the peer. */
export interface ProviderOptions extends Omit<Options, 'password'> {
  /** The awareness to share. By default the provider creates one, and `destroy` destroys it. */
  awareness?: Awareness
  /** The name of the document in the room. Each document on one peer needs its own. Default: `yjs`. */
  channel?: string
  /** Stores the document, end-to-end encrypted, at the first of `trackers` or at this URL. That tracker needs `--store`. */
  keep?: boolean | string | URL
  /** With `false`, the provider waits for `connect()`, as Lexical expects. Default: `true`. */
  connect?: boolean
  /** Only peers that use the same password can connect. `null` means none, as in y-webrtc. `undefined` and `''` throw `invalid_argument`. */
  password?: string | null
  /** y-webrtc's name for `trackers`. */
  signaling?: string[]
  /** y-webrtc's name for `maxPeers`. */
  maxConns?: number
  /** Of y-webrtc's options for simple-peer, only these two are used. */
  peerOpts?: { config?: { iceServers?: IceServer[], iceTransportPolicy?: 'all' | 'relay' } }
  /** Accepted as in y-webrtc, and without effect: tabs of one browser meet through the tracker too. */
  filterBcConns?: boolean
}

/** The events of a provider, each with the argument that its listeners get. */
export interface ProviderEvents {
  /** `connect` or `disconnect` was called. */
  status: { connected: boolean, status: 'connected' | 'disconnected' }
  /** The property `current` has changed. */
  current: { current: boolean }
  /** Never emitted. It is declared because Lexical listens for it. */
  update: unknown
  /** Never emitted. It is declared because Lexical listens for it. */
  reload: Doc
  /** The property `synced` has changed. */
  synced: { synced: boolean }
  /** An alias of the event `synced`. It has y-websocket's name, which Lexical waits for. */
  sync: boolean
  /** With `keep`: every local change is on the tracker's disk now. */
  saved: { saved: true }
  /** A link came up or was lost. `webrtcPeers` are the addresses of the neighbours, and `bcPeers` is empty. */
  peers: { added: string[], removed: string[], webrtcPeers: string[], bcPeers: string[] }
  /**
   * Something has failed: the store, fetching the document, handing edits over, or reading a member's update. Other causes are a listener that
   * threw (`listener_failed`), a viewer's edit (`read_only`), content that the writers lack or have refused (`diverged`), and a document that is too
   * large to fetch (`too_long`). The provider goes on, except after `deleted`, or `diverged` for a writer.
   * Without a listener, errors that may lose data are console warnings.
   */
  error: Error & { code?: string }
}

/** Keeps a Yjs document and its awareness in sync among the members of a room. */
export class EasypeersProvider {
  /**
   * Creates a provider, which connects at once.
   * @param topicOrPeer A topic, for which the provider creates a peer, or a peer of your own.
   * @param doc The document to share.
   * @param options `keep`, `channel`, `awareness` and the options of a peer.
   * @throws `invalid_argument` if the peer already has a document of this name, and whatever `new Easypeers()` throws.
   * @example
   * ```js
   * const provider = new EasypeersProvider('my document', new Y.Doc(), { trackers: 'ws://localhost:3000' })
   * await provider.loaded
   * ```
   */
  constructor (topicOrPeer: string | Easypeers, doc: Doc, options?: ProviderOptions)

  /** The shared document. */
  readonly doc: Doc
  /** The Yjs awareness, which carries cursors and user names. Its states may have any type, so it fits what an editor expects. */
  readonly awareness: { getLocalState (): any, getStates (): Map<number, any> } & Awareness
  /** The topic, or `channel` if the provider was given a peer. */
  readonly roomName: string
  /** The provider's peer, or `null` while it is disconnected. */
  readonly peer: Easypeers | null
  /** Whether the provider is switched on. It does not mean that anyone has been reached. */
  readonly connected: boolean
  /**
   * Whether the document has everything that an earlier member had, or with `keep` what the tracker has. Without `keep` it stays `false`
   * for a member that is alone, so prefer `loaded`.
   */
  readonly synced: boolean
  /** `false` while the peer resynchronises: at the start, after the device has slept, and after an outage. You can still edit. */
  readonly current: boolean
  /**
   * Resolves when the document has the content of the room and the store, even if this member is alone. It rejects if the store refuses.
   * When the store accepts after a refusal, this property holds a new promise.
   */
  readonly loaded: Promise<void>
  /** With `keep`: whether every local change is on the tracker's disk, including those of subdocuments. */
  readonly saved: boolean

  /**
   * Deletes the document, but not its subdocuments, from the tracker's store for good. Members that have it open and later visitors get the error `deleted`, and their
   * providers disconnect. The name cannot be kept again in this topic. Copies on devices and in backups remain.
   * @throws Rejects with `invalid_argument` without `keep`, `read_only` with a view key, `deleted` if it was erased before,
   * `closed` while disconnected, and `unreachable` if the tracker does not answer. A failed call is not tried again.
   * @example
   * ```js
   * await provider.erase()
   * ```
   */
  erase (): Promise<void>
  /**
   * Saves the document and removes its deleted content from the tracker's store now. The provider also does that by itself when editing
   * pauses and when it disconnects, unless the document has `gc: false`.
   * @throws Rejects like `erase()`.
   * @example
   * ```js
   * await provider.compact()
   * ```
   */
  compact (): Promise<void>
  /**
   * Connects after `disconnect()` or the option `connect: false`. Edits that were made meanwhile then reach everybody.
   * @example
   * ```js
   * provider.connect()
   * ```
   */
  connect (): void
  /**
   * Hands the last edits to another member and stops syncing. The document can still be edited. The peer is closed too, unless you
   * passed it in. Closing the peer also disconnects its providers.
   * @returns Whether another member has the last edits, or with `keep` whether they are saved.
   * @example
   * ```js
   * if (!await provider.disconnect()) console.warn('The last edits exist only on this device')
   * ```
   */
  disconnect (): Promise<boolean>
  /**
   * Disconnects for good, and removes the provider's listeners. Destroying the document does this too.
   * @returns Whether the last edits are safe, as for `disconnect()`.
   * @example
   * ```js
   * await provider.destroy()
   * ```
   */
  destroy (): Promise<boolean>

  /**
   * Adds a listener for one of the `ProviderEvents`.
   * @param name The event.
   * @param listener Called with the event's value.
   * @example
   * ```js
   * provider.on('saved', () => console.log('All changes are saved'))
   * ```
   */
  on<Name extends keyof ProviderEvents> (name: Name, listener: (value: ProviderEvents[Name]) => void): void
  once<Name extends keyof ProviderEvents> (name: Name, listener: (value: ProviderEvents[Name]) => void): void
  off<Name extends keyof ProviderEvents> (name: Name, listener?: (value: ProviderEvents[Name]) => void): void
  addListener<Name extends keyof ProviderEvents> (name: Name, listener: (value: ProviderEvents[Name]) => void): void
  removeListener<Name extends keyof ProviderEvents> (name: Name, listener: (value: ProviderEvents[Name]) => void): void
}

/** The name in y-webrtc, so that an application changes only its import. */
export { EasypeersProvider as WebrtcProvider }
