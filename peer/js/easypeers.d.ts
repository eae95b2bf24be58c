/** The content of a message: text or bytes. A Blob arrives as bytes. */
export type Data = string | ArrayBuffer | ArrayBufferView | BlobLike

/** A `Blob` or a `File`, described here for programs that have no types of the DOM. */
export interface BlobLike {
  readonly size: number
  arrayBuffer (): Promise<ArrayBuffer>
}

export interface Message {
  /** The text. For a message of bytes, the bytes decoded as UTF-8. */
  message: string
  /** The author's address, 40 hex digits. */
  from: string
  /** The message's id, the same for every receiver, 40 hex digits. */
  id: string
  data: Uint8Array
  /** Sent as bytes, not as text. */
  binary: boolean
  /** Sent to this peer alone, and sealed for it. Not sealed if `verified` is `false`: a neighbour of Easypeers 1 sent it. */
  direct: boolean
  /** Whether the author's signature was checked. `false` only for messages of Easypeers 1, which anyone may have written. */
  verified: boolean
  /** Links that it travelled along. 1 from a neighbour. */
  hops: number
  /** When it was sent, in milliseconds since 1970 by its author's clock. */
  time: number
  /** Messages of one author arrive in order. This one took too long, and later ones were delivered before it. Otherwise absent. */
  late?: true
}

export interface Receipt {
  /** `sent` means that it went to a peer of Easypeers 1, which acknowledges nothing. */
  result: 'delivered' | 'unreachable' | 'timeout' | 'sent'
  /** Links that it travelled along. Only with `delivered`. */
  hops?: number
  /** Milliseconds from sending to acknowledgement. Only with `delivered`. */
  rtt?: number
}

export interface Status {
  state: 'connecting' | 'joined' | 'degraded' | 'offline'
  /** Why, in words. */
  reason: string
  /** The gist of `reason`. Later versions may add codes, and change none. */
  code: StatusCode
  links: number
  /** Trackers that are connected. */
  trackers: number
}

export type StatusCode =
  /** All is well. */
  | 'connected' | 'alone'
  /** Under way: to a tracker, to a first link, to enough links. */
  | 'connecting' | 'linking' | 'few_links'
  /** No tracker takes this peer. */
  | 'no_tracker' | 'tracker_refused' | 'identity_in_use' | 'token_failed'
  /** No link comes up. */
  | 'password_mismatch' | 'link_failed' | 'no_network'
  | 'wrong_clock' | 'closed'

/** A neighbour. */
export interface PeerInfo {
  address: string
  /** Milliseconds since the link came up. */
  up: number
  /** Round trip of the last ping, in milliseconds. */
  rtt: number | null
  /** Whether this peer made the offer. */
  offered: boolean
  /** Whether it speaks only the protocol of Easypeers 1. */
  compat: boolean
  /** Whether it says that it is a page in a browser. */
  browser: boolean
  /** Whether the link goes through a TURN server. */
  relayed: boolean
}

/** Counts since the start, and sizes now. */
export interface Stats {
  links: number
  /** Members of the swarm, this peer included: the highest count of any tracker. */
  members: number | null
  linksOpened: number
  connectionsCreated: number
  messagesSent: number
  messagesReceived: number
  messagesForwarded: number
  duplicates: number
  rejected: number
  dropped: number
  bytesSent: number
  bytesReceived: number
}

/** What people call a peer. Every page and program derives the same from its address. */
export interface Nickname {
  /** Such as `Teal Otter`. Two peers may share a name: only the address says who a peer is. */
  name: string
  /** The colour that the name says, for CSS. It can be seen on light and on dark. */
  colour: string
}

export interface IceServer {
  urls: string | string[]
  username?: string
  credential?: string
}

/** How many broadcasts a peer may send. */
export interface Rate {
  perSecond: number
  /** At once, after a pause. */
  burst: number
}

export interface SendOptions {
  /**
   * Of the messages with the same key that still wait, only the newest goes out: for cursors, presence and other values
   * of which only the latest counts. The promises of the others resolve to the id of the newest.
   */
  latest?: string
}

export type Json = null | boolean | number | string | Json[] | { [key: string]: Json }

/** What a member says about itself besides its name: at most 1 KiB as JSON. Nobody checks it, so show it as text. */
export type Profile = { [key: string]: Json | undefined }

/** A peer of the topic, whether it is a neighbour or not. */
export interface Member {
  address: string
  /** The name that it gave itself, or else its nickname. Only the address says who it is. */
  name: string
  profile: Profile
  /** `false` with a view key. It is proven. */
  canWrite: boolean
}

/** The part of an `AbortSignal` that is used, for programs that have no types of the DOM. */
export interface Signal {
  readonly aborted: boolean
  readonly reason: any
  addEventListener (type: 'abort', listener: () => void): void
  removeEventListener (type: 'abort', listener: () => void): void
}

/** The `AbortSignal` of the DOM or of Node, if the program has their types. */
type PlatformSignal = typeof globalThis extends { AbortSignal: { prototype: infer S } } ? S : Signal

export interface ChannelSendOptions {
  /** One member or several. Default: everybody. */
  to?: string | string[]
  /** Trystero's name for `to`. */
  target?: string | string[] | null
  /** Of the waiting values with the same key, only the newest goes out. `true` is one key for the channel. */
  latest?: string | boolean
  /** JSON that travels with the value, such as the name of a file. */
  meta?: Json
  /** Rejects the promise with the code `aborted`. A value that is with the mesh already may still arrive. */
  signal?: Signal
}

export interface ChannelContext {
  /** The author's address. */
  from: string
  canWrite: boolean
  meta?: Json
  /** Sent with `to`. */
  direct: boolean
  /** Later values of this author were delivered before it. Otherwise absent. */
  late?: true
}

/**
 * Values under one name, in the order in which each author sent them. A value is JSON, bytes or a Blob. Bytes arrive as a
 * `Uint8Array`. Nothing checks that other members send a `T`.
 */
export interface Channel<T = unknown> {
  readonly name: string
  on (name: 'message', callback: (value: T, context: ChannelContext) => void): this
  /** A member sent JSON that is broken or nests more than 127 deep. Its other values still arrive. */
  on (name: 'error', callback: (error: EasypeersError) => void): this
  once (name: 'message', callback: (value: T, context: ChannelContext) => void): this
  off (name: 'message', callback?: (value: T, context: ChannelContext) => void): this
  off (name: 'error', callback?: (error: EasypeersError) => void): this
  /** Resolves to the receipt of this member, or to one for each of these. */
  send (value: T, options: ChannelSendOptions & { to: string }): Promise<Receipt>
  send (value: T, options: ChannelSendOptions & { to: string[] }): Promise<Receipt[]>
  /** Resolves once the value is on its way to everybody, or at once if nobody else is here. */
  send (value: T, options?: ChannelSendOptions): Promise<void>
}

export interface StateChange<T = Record<string, any>> {
  key: keyof T & string
  /** `undefined` if the key is deleted. */
  value: T[keyof T] | undefined
  /** The member that wrote it, which may be this peer. Other members pass writes on, so it is not proven. */
  from: string
}

/**
 * A map that all members share, with 10,000 keys and 1.1 MB of JSON at most. The last write to a key wins. Nothing checks that
 * other members write a `T`.
 */
export interface SharedState<T = Record<string, any>> {
  readonly name: string
  /** Resolves when this peer has joined, and has what the members before it had. With `keep` also what the tracker has, or it rejects. */
  readonly loaded: Promise<void>
  /** `false` while it catches up: at first, after a sleep, and after a time without links. Writes are taken all the same. */
  readonly current: boolean
  /** With `keep`: whether every write of this peer is on the tracker's disk. */
  readonly saved: boolean
  /** A copy of the value. To change it, call `set`. */
  get<Key extends keyof T & string> (key: Key): T[Key] | undefined
  /** Shows here at once. Throws `bad_value`, `too_long`, `read_only` or `closed`, and then changes nothing. */
  set<Key extends keyof T & string> (key: Key, value: T[Key]): void
  delete (key: keyof T & string): void
  toJSON (): Partial<T>
  /** Also for this peer's own writes, and for the keys that a newcomer finds. Of quick writes to a key, others may see only the last. */
  on (name: 'change', callback: (change: StateChange<T>) => void): this
  once (name: 'change', callback: (change: StateChange<T>) => void): this
  off (name: 'change', callback?: (change: StateChange<T>) => void): this
  /** `current` has changed. */
  on (name: 'current', callback: (event: { current: boolean }) => void): this
  once (name: 'current', callback: (event: { current: boolean }) => void): this
  /** With `keep`: `saved` has become true. */
  on (name: 'saved', callback: (event: { saved: true }) => void): this
  once (name: 'saved', callback: (event: { saved: true }) => void): this
  /** With `keep`: the store has failed, and is tried again. Without a listener it is a warning. */
  on (name: 'error', callback: (error: Error & { code: string }) => void): this
  off (name: 'current' | 'saved' | 'error', callback?: (value: any) => void): this
}

export interface RequestContext {
  /** The address of the member that asks. */
  from: string
  canWrite: boolean
  /** Aborts when nobody waits for the answer any more. */
  signal: PlatformSignal
}

export interface RequestOptions {
  /** Milliseconds to wait for the answer, an hour at most. Default: 30,000. */
  timeout?: number
  signal?: Signal
}

/** What `accept` writes to: a `WritableStream`, described here for programs that have no types of the DOM. */
export interface WritableLike {
  getWriter (): { write (chunk: any): Promise<void>, close (): Promise<void>, abort (reason?: any): Promise<void> }
}

/** The `Blob` of the DOM or of Node, if the program has their types. */
type PlatformBlob = typeof globalThis extends { Blob: { prototype: infer B } } ? B : BlobLike

export interface Progress {
  /** Bytes that the receiver has written. */
  bytes: number
  size: number
}

/** A file that has arrived whole. */
export interface Transferred {
  /** Its BLAKE3 hash, 64 hex digits. */
  hash: string
  /** Bytes that the receiver had from an earlier transfer. */
  resumed: number
}

/** A file on its way to or from one member. */
export interface Transfer extends Readonly<Progress> {
  /** A file name, or a relative path with `/`. No part of it is `..`. Show it as text. */
  readonly name: string
  /** The media type that the sender states, or an empty string. */
  readonly type: string
  /** Resolves when the receiver has verified and stored all of it. */
  readonly done: Promise<Transferred>
  on (name: 'progress', callback: (progress: Progress) => void): this
  off (name: 'progress', callback?: (progress: Progress) => void): this
  /** Ends it on both sides with the code `cancelled`. */
  cancel (): void
}

/** A file that a member wants to send. `done` also rejects if the sender gives up before it is accepted. */
export interface FileOffer extends Transfer {
  /** The sender's address. */
  readonly from: string
  /** Receives it as a Blob. */
  accept (): Promise<PlatformBlob>
  /** Writes it to a stream, which is closed once the file is verified and aborted if the transfer fails. */
  accept (stream: WritableLike): Promise<void>
  /** In Node: saves it in this folder, and resolves to its path. Continues a partial file. Never overwrites a file. */
  accept (folder: string): Promise<string>
  /** The sender gets the code `rejected`. */
  reject (): void
}

export interface SendFileOptions {
  /** What the receiver sees. Default: the name of the file, or `file` for a Blob. */
  name?: string
}

export type ErrorCode =
  /** An argument or option cannot work. */
  | 'invalid_argument' | 'foreign_address' | 'to_self' | 'not_for_v1'
  /** A key is cut short or of a later version, or a viewer writes. */
  | 'bad_key' | 'read_only'
  /** JSON cannot carry a value, or a value, name or profile is above its limit. */
  | 'bad_value' | 'too_long'
  /** There is no WebRTC or native peer here, or no address or port to use. */
  | 'unsupported' | 'network'
  /** A message was not sent, or a flush failed. */
  | 'closed' | 'not_connected' | 'busy' | 'too_fast' | 'not_received' | 'aborted'
  /** A request failed. After `timeout`, `left` and `aborted`, its handler may have run. */
  | 'no_handler' | 'handler_failed' | 'timeout' | 'left' | 'unreachable' | 'too_many_requests' | 'no_host'
  /** `resign` failed. */
  | 'not_host' | 'alone'
  /** A transfer failed. It may also end with `left`, `timeout`, `unreachable`, `busy` or `closed`. */
  | 'rejected' | 'cancelled' | 'bad_name' | 'exists' | 'changed' | 'corrupt' | 'disk_full' | 'io'

/** Every error that this package throws, or rejects with, has a `code`. Later versions may add codes, and change none. */
export interface EasypeersError extends Error {
  code: ErrorCode
  /** With `handler_failed`: `{ code, data }` of what the handler threw, each if it is JSON. Above 4 KiB, only `code`. */
  cause?: any
}

export interface Options {
  /** What other members call this peer, 256 bytes at most. Default: its nickname. */
  name?: string
  profile?: Profile
  /** Whether this peer deals with an address. It has no link to others, and delivers nothing from them. Must answer at once. */
  allow?: (address: string) => boolean
  /** Gives an access token for this tracker within 10 s, or `''` for none. Asked for each connection, and when a store refuses the last one. */
  token?: (tracker: string) => string | Promise<string>
  /** Links to keep, from 2 to 64. Default: 6. With 2, a room can fall apart for minutes. */
  maxPeers?: number
  /** Milliseconds between two announces, unless the tracker asks for another interval. Default: 30,000. */
  timeout?: number
  /** How far back to replay messages from before joining, in milliseconds, at most 300,000. Default: 0. */
  history?: number
  /**
   * Broadcasts that each peer of the topic may send. Default: 70 a second, 200 at once. More wait in `send`. All peers should
   * use the same rate, because a peer passes on no more than twice its own.
   */
  rate?: Rate
  /**
   * WebSocket URLs, as text or `URL`. Default: the tracker that the script came from. In Node: that of the
   * environment variable `EASYPEERS_TRACKER`, else `ws://localhost:3000`.
   */
  trackers?: string | { href: string } | (string | { href: string })[]
  /** The same as `trackers`, under its name in Easypeers 1. */
  tracker?: string
  /** The swarm, 40 hex digits. Default: the SHA-1 of `easypeers-` and the topic. */
  identifier?: string
  /** Who this peer is: 32 secret bytes. Default: random. */
  identity?: Uint8Array
  /** 40 hex digits. Only with `compat` may it differ from the address of `identity`. */
  address?: string
  /** Only peers that use the same password can connect. Cannot be combined with `compat`. */
  password?: string
  /** An edit key or a view key, in place of `password`. */
  key?: string
  /** Default: what the tracker's `ice.json` names, else `stun:stun.l.google.com:19302`. Use `[]` for none. */
  iceServers?: IceServer[]
  /** Use TURN servers only. */
  relayOnly?: boolean
  /** In Node, files and large messages to native neighbours go over QUIC. `false` turns that off. Pages never use it. */
  quic?: boolean
  /** Delivers messages of Easypeers 1 that members pass on. Nobody can verify them. `compat` delivers them as well. */
  acceptBridged?: boolean
  /** Connects to peers of Easypeers 1 as well. Nobody can verify their messages. */
  compat?: boolean
}

export interface Events {
  /** A link to this address is up. */
  connect: string
  /** The link to this address is gone. */
  disconnect: string
  message: Message
  /** A member is here. A newcomer gets this for each member that was here before. */
  join: Member
  /** A member has changed its name or profile. */
  update: Member
  leave: Member
  /** This address is the host now. It may be this peer's. */
  host: string
  /** A member offers a file. Without a listener, offers are rejected. */
  file: FileOffer
  state: Status
  /** This many messages or events were lost, because the page or a neighbour was too slow. */
  lagged: number
}

/** A peer in the mesh of a topic. It runs until `close()` or until its page is gone. In Node it keeps the process running. */
export class Easypeers {
  /**
   * Prints a warning for an unknown option, and for a topic or password that is not in Unicode's NFC.
   * @throws {TypeError | RangeError | Error} for options that cannot work.
   */
  constructor (topic: string, options?: Options)

  on<Name extends keyof Events> (name: Name, callback: (value: Events[Name]) => void): this
  once<Name extends keyof Events> (name: Name, callback: (value: Events[Name]) => void): this
  /** Removes one listener, or all listeners of this event. */
  off<Name extends keyof Events> (name: Name, callback?: (value: Events[Name]) => void): this
  /** `on` and `off` under the names of Node's EventEmitter. `once` and `on` of `node:events` use them. */
  addListener<Name extends keyof Events> (name: Name, callback: (value: Events[Name]) => void): this
  removeListener<Name extends keyof Events> (name: Name, callback: (value: Events[Name]) => void): this
  removeAllListeners (name?: keyof Events): this

  /**
   * Sends to everybody. Resolves to the message's id once it is on its way. Waits up to 10 s for a first link, and as long as
   * the neighbours take no more or `rate` is exceeded. Rejects if the message was not sent. If the text may be 40 hex digits, leave
   * out empty options: with a second argument, such a text is an address.
   */
  send (data: Data, options?: SendOptions): Promise<string>
  /**
   * Sends to one member. Only that member can read it. Resolves to its receipt. With `compat`, a neighbour of Easypeers 1
   * gets it unsealed, unless a member has the same address.
   */
  send (address: string, data: Data): Promise<Receipt>
  send (addresses: string[], data: Data): Promise<Receipt[]>

  /** Resolves when this peer has a link. */
  ready (options?: { signal?: Signal }): Promise<void>

  /** Resolves when `members()` has those that were here before this peer, or a tracker says that nobody is. */
  joined (options?: { signal?: Signal }): Promise<void>
  /** This peer as the others see it. */
  readonly self: Member
  /** Admits viewers. `null` without a `key`. */
  readonly viewKey: string | null
  readonly canWrite: boolean
  /** The address of the writer that has been here longest. `null` without one, and before `joined`. Each half of a split topic has its own. */
  readonly host: string | null
  readonly isHost: boolean
  /** Makes the next member the host. Rejects with `not_host` or `alone`. */
  resign (): Promise<void>

  /**
   * The shared state with this name, of 255 bytes at most. Each call gives the same object.
   * With `keep`, a tracker with `--store` keeps it, encrypted: the first of `trackers`, or the one with this URL.
   */
  state<T = Record<string, any>> (name: string, options?: { keep?: boolean | string }): SharedState<T>

  /** The other members of the topic. */
  members (): Member[]
  /** Whether the topic has more than the 2,000 others that `members` lists. */
  readonly membersArePartial: boolean
  /** Changes the name, and sets the other fields in the profile. `undefined` removes a field. `profile` replaces all of them. */
  setProfile (changes: { name?: string, profile?: Profile } | Profile): Promise<void>

  /** The channel with this name, of 255 bytes at most. Each call gives the same object. */
  channel<T = unknown> (name: string): Channel<T>

  /** Answers requests of this name, in place of an earlier handler. It runs at most once for each. Returns a function that removes it. */
  handle<Question = any, Answer = unknown> (
    name: string, handler: (value: Question, context: RequestContext) => Answer | Promise<Answer>
  ): () => void
  /**
   * Asks one member, and resolves to what its handler returns. The address `'host'` asks the host, also if that is this peer.
   * No value travels as `null`. 1,024 requests may wait at once.
   */
  request<Answer = unknown> (address: string, name: string, value?: unknown, options?: RequestOptions): Promise<Answer>

  /** Offers a file of any size to one member: a File, a Blob, or in Node a path. 64 transfers with one member may be open at once. */
  sendFile (address: string, file: BlobLike | string, options?: SendFileOptions): Transfer

  /** Ends the link to this address, refuses new ones, and delivers nothing from it. */
  block (address: string): Promise<void>
  unblock (address: string): Promise<void>
  /** The STUN and TURN servers in use, for an `RTCPeerConnection` of your own. */
  iceServers (): Promise<IceServer[]>
  /** The option of this name. A connection of your own should respect it too. */
  readonly relayOnly: boolean

  /** A new edit key. It fits into a URL. */
  static newKey (): string
  /** What to call the peer with this address. */
  static nicknameOf (address: string): Nickname

  /** 40 hex digits. */
  address: string
  /** The swarm, 40 hex digits. Setting it moves this peer to another swarm. */
  identifier: string
  /** 32 secret bytes. Anyone who has them can pose as this peer. */
  identity: Uint8Array
  maxPeers: number
  /** Milliseconds between two announces. */
  timeout: number
  /** Links that are up. */
  readonly wireCount: number

  peers (): PeerInfo[]
  stats (): Stats
  status (): Status

  /** Cuts the link to a neighbour, as a failing network would. Resolves to whether there was one. */
  disconnect (address: string): Promise<boolean>
  /** Stops using the trackers. The mesh keeps itself up meanwhile. */
  pauseTrackers (): Promise<void>
  resumeTrackers (): Promise<void>

  /**
   * Resolves when each broadcast that was sent before has arrived at a neighbour, the large ones in whole. Rejects when
   * some have not, and there was no progress for 15 s.
   */
  flush (): Promise<void>

  /**
   * Waits for every `send` before it, flushes, says goodbye to neighbours and trackers, and ends. It never rejects: if the flush
   * fails, it prints a warning. Listeners get messages until it resolves.
   */
  close (): Promise<void>

  /** In Node: lets the process end while this peer runs, once its messages are sent. Does nothing in a page. */
  unref (): this
  /** Takes `unref()` back. */
  ref (): this
}

/**
 * The event `easypeers:loaderror` of the window: the module could not download its WebAssembly. The import fails with `error`,
 * unless a listener calls `preventDefault()`. Then it waits for `retry()`.
 */
export interface LoadErrorEvent {
  readonly error: EasypeersError
  preventDefault (): void
  retry (): void
}

declare global {
  interface WindowEventMap { 'easypeers:loaderror': LoadErrorEvent & PlatformEvent }
}

type PlatformEvent = typeof globalThis extends { Event: { prototype: infer E } } ? E : unknown

export default Easypeers
