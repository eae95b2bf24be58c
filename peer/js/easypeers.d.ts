/** The content of a plain message: text or bytes. A Blob arrives as bytes. */
export type Data = string | ArrayBuffer | ArrayBufferView | BlobLike

/** A `Blob` or a `File`, described here for programs that have no types of the DOM. */
export interface BlobLike {
  readonly size: number
  arrayBuffer (): Promise<ArrayBuffer>
}

/** A plain message that another member sent with `peer.send()`. */
export interface Message {
  /** The text. For a message of bytes, the bytes decoded as UTF-8. */
  message: string
  /** The author's peer address, 40 hex digits. */
  from: string
  /** The author's proven user, in a room with passes. */
  user?: User
  /** The message's id, the same for every receiver, 40 hex digits. */
  id: string
  /** The content as bytes. Text is encoded as UTF-8. */
  data: Uint8Array
  /** Whether the message was sent as bytes rather than as text. */
  binary: boolean
  /** Whether the message was sent to this peer alone. It was then end-to-end encrypted, unless `verified` is `false`. */
  direct: boolean
  /** Whether `from` is proven. It is `false` only for messages from Easypeers 1, which anyone may have written. */
  verified: boolean
  /** The number of links that the message travelled along. It is 1 for a message from a neighbour. */
  hops: number
  /** When the message was sent, in milliseconds since 1970 by its author's clock. */
  time: number
  /** Present on a direct message if later ones of its sender were delivered before it. */
  late?: true
}

/** The outcome of sending a message to one member. */
export interface Receipt {
  /**
   * `delivered` means that the receiver's peer has the whole message. `timeout` means that no confirmation came, so the message may or
   * may not have arrived. `unreachable` means that no route was found. `sent` means that it went to a peer of Easypeers 1, which
   * confirms nothing.
   */
  result: 'delivered' | 'unreachable' | 'timeout' | 'sent'
  /** The number of links that the message travelled along. It is present only with `delivered`. */
  hops?: number
  /** Milliseconds from sending to the confirmation. It is present only with `delivered`. */
  rtt?: number
}

/** How well a peer is connected. */
export interface Status {
  /**
   * `connecting` means that there is no link yet, which includes a peer that is alone. `joined` means that the peer has a tracker
   * and enough links. `degraded` means that it has links, but too few, no tracker or a wrong clock. `offline` means that it has neither
   * a link nor a tracker.
   */
  state: 'connecting' | 'joined' | 'degraded' | 'offline'
  /** An explanation in English, for people and logs. Its wording may change. */
  reason: string
  /** The cause, for programs. Later versions may add codes, but change none. */
  code: StatusCode
  /** The number of links that are up. */
  links: number
  /** The number of trackers that are connected. */
  trackers: number
}

export type StatusCode =
  /** The peer is working normally. */
  | 'connected' | 'alone'
  /** The peer is still connecting to a tracker, making its first link, or adding more links. */
  | 'connecting' | 'linking' | 'few_links'
  /** No tracker can be reached, or none accepts this peer. */
  | 'no_tracker' | 'tracker_refused' | 'identity_in_use' | 'token_failed'
  /** This peer has no valid pass. */
  | 'pass_failed' | 'removed'
  /** No link comes up. */
  | 'password_mismatch' | 'other_version' | 'link_failed' | 'no_network'
  | 'wrong_clock' | 'closed'

/** A neighbour, which is a member that this peer has a link to. */
export interface PeerInfo {
  /** The neighbour's peer address. */
  address: string
  /** Milliseconds since the link came up. */
  up: number
  /** The round-trip time of the last ping, in milliseconds. */
  rtt: number | null
  /** Whether this peer made the offer that led to the link. */
  offered: boolean
  /** Whether the neighbour speaks only the protocol of Easypeers 1. */
  compat: boolean
  /** Whether the neighbour says that it runs in a browser. */
  browser: boolean
  /** Whether the link goes through a TURN server. */
  relayed: boolean
  /** `'webrtc'`, or `'websocket'` while the link goes through the tracker. It can change while the link is up. */
  transport: 'webrtc' | 'websocket'
}

/** Diagnostic figures. `links` and `members` are current sizes, and all others count from the start of the peer. */
export interface Stats {
  links: number
  /** The highest number of peers that any tracker counts in this room, this peer included. */
  members: number | null
  linksOpened: number
  connectionsCreated: number
  messagesSent: number
  messagesReceived: number
  messagesForwarded: number
  duplicates: number
  rejected: number
  dropped: number
  /** Lookups, repairs and other protocol frames that were dropped because the room caused too many of them at once. */
  framesOverBudget?: number
  bytesSent: number
  bytesReceived: number
}

/** A readable name for a peer address. Every browser and program derives the same one. */
export interface Nickname {
  /** A name such as `Teal Otter`. Two peers may have the same one, so identify members by their address. */
  name: string
  /** The CSS colour that the name mentions. It is visible on light and dark backgrounds. */
  colour: string
}

/** A STUN or TURN server, in the form that `RTCPeerConnection` takes. */
export interface IceServer {
  urls: string | string[]
  username?: string
  credential?: string
}

/** The rate limit for the broadcasts of one peer. */
export interface Rate {
  /** The sustained number of broadcasts a second. */
  perSecond: number
  /** The number of broadcasts that may go out at once after a pause. */
  burst: number
}

export interface SendOptions {
  /**
   * A key for values of which only the newest matters, such as a cursor position. If several messages with the same key are still
   * waiting, only the newest is sent, and all their promises resolve to its id.
   */
  latest?: string
}

export type Json = null | boolean | number | string | Json[] | { [key: string]: Json }

/** An object that you pass as JSON. Unlike `Json`, it also accepts a value whose type is an interface. Its fields are checked at run time. */
export type JsonObject = { [key: string]: any }

/** What a member says about itself besides its name, in at most 1 KiB of JSON. Nobody checks it, so never render it as HTML. */
export type Profile = { [key: string]: Json | undefined }

/** A peer in the room, whether or not it is a neighbour. */
export interface Member {
  /** The member's peer address, 40 hex digits. No other peer can use it. */
  address: string
  /** The name that the member chose, or else its nickname. Anyone can choose any name. */
  name: string
  /** The other information that the member publishes about itself. */
  profile: Profile
  /** `false` if the member joined with a view key. A member cannot fake this. */
  canWrite: boolean
  /** The member's proven user, in a room with passes. */
  user?: User
}

/** A user, exactly as your backend has signed it. To type your own fields, augment this interface. */
export interface User {
  /** All tabs and devices of a user have the same `id`. */
  id: string
  [field: string]: unknown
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
  /** The peer address of one receiver, or a list of them. Leave it out to send to everybody. `undefined` is refused with `invalid_argument`. */
  to?: string | string[]
  /** Trystero's name for `to`. */
  target?: string | string[]
  /**
   * Marks a value of which only the newest matters, such as a cursor position. Older values with the same key may be skipped. A value of
   * up to 1 KB travels to neighbours without retransmission, and has no order relative to other messages. The last value of a key still
   * arrives, also at members that join later. `true` uses one key for the whole channel.
   */
  latest?: string | boolean
  /** JSON that travels with the value, such as the name of a file. */
  meta?: Json | JsonObject
  /** Aborting rejects the promise with the code `aborted`. A value that has already left may still arrive. */
  signal?: Signal
}

/** The second argument of a channel's `message` listener. */
export interface ChannelContext {
  /** The author's peer address. */
  from: string
  /** `false` if the author joined with a view key. */
  canWrite: boolean
  /** The author's proven user, in a room with passes. */
  user?: User
  /** The `meta` that the author sent with the value. */
  meta?: Json
  /** Whether the value was sent with `to`. */
  direct: boolean
  /** Present on a direct value if later ones of its sender were delivered before it. */
  late?: true
}

/**
 * A named stream of values, from `peer.channel()`. Each author's values arrive in the order in which they were sent. A value is JSON,
 * bytes or a Blob. Bytes arrive as a `Uint8Array`. Nothing checks at run time that other members send a `T`.
 */
export interface Channel<T = unknown> {
  readonly name: string
  /**
   * Adds a listener. The event `message` delivers the values of other members. A peer does not receive its own.
   * @param name The event.
   * @param callback Called with each value and its context.
   * @example
   * ```js
   * peer.channel('chat').on('message', (value, { from }) => console.log(from, value))
   * ```
   */
  on (name: 'message', callback: (value: T, context: ChannelContext) => void): this
  /** The event `error` reports JSON that is broken or nested more than 127 levels deep. Later values still arrive. */
  on (name: 'error', callback: (error: EasypeersError) => void): this
  once (name: 'message', callback: (value: T, context: ChannelContext) => void): this
  once (name: 'error', callback: (error: EasypeersError) => void): this
  off (name: 'message', callback?: (value: T, context: ChannelContext) => void): this
  off (name: 'error', callback?: (error: EasypeersError) => void): this
  /**
   * Sends a value. With one address in `to`, only that member can read it, and the promise resolves to its receipt.
   * @param value JSON, bytes or a Blob, of at most 16 MiB.
   * @param options The receivers, `latest`, `meta` and `signal`.
   * @throws Rejects with `bad_value`, `too_long`, `to_self`, `not_connected`, `busy`, `too_fast`, `aborted` or `closed`.
   * @example
   * ```js
   * const chat = peer.channel('chat')
   * await chat.send({ text: 'Hello, everybody' })
   * const { result } = await chat.send({ text: 'Just for you' }, { to: address })
   * ```
   */
  send (value: T, options: ChannelSendOptions & { to: string }): Promise<Receipt>
  /** With a list in `to`, the promise resolves to one receipt for each member. */
  send (value: T, options: ChannelSendOptions & { to: string[] }): Promise<Receipt[]>
  /** Without `to`, the promise resolves once the value is on its way to everybody, or at once if nobody else is in the room. */
  send (value: T, options?: ChannelSendOptions): Promise<void>
}

/** The argument of a state's `change` listener. */
export interface StateChange<T = Record<string, any>> {
  /** The map key that has changed. */
  key: keyof T & string
  /** The new value, or `undefined` if the key was deleted. */
  value: T[keyof T] | undefined
  /** The member that wrote it, which may be this peer. Other members pass writes on, so do not use this for access control. */
  from: string
}

/**
 * A map of JSON values that all members share, from `peer.state()`. It holds at most 10,000 keys and 1.1 MB, and the last write to a
 * key wins. Nothing checks at run time that other members write a `T`.
 */
export interface SharedState<T = Record<string, any>> {
  readonly name: string
  /**
   * Resolves when this peer has received the room's existing values, and with `keep` also those that the tracker has stored. It
   * rejects if the store refuses the document, or if the peer is closed first. When the store accepts after a
   * refusal, this property holds a new promise.
   */
  readonly loaded: Promise<void>
  /** `false` while the peer resynchronises: at the start, after the device has slept, and after an outage. You can still write. */
  readonly current: boolean
  /** With `keep`: whether every write of this peer is on the tracker's disk. */
  readonly saved: boolean
  /**
   * Returns a copy of a value, or `undefined` if the key has none. Changing the copy has no effect until you pass it to `set`.
   * @param key The map key.
   * @example
   * ```js
   * const round = peer.state('game').get('round') ?? 1
   * ```
   */
  get<Key extends keyof T & string> (key: Key): T[Key] | undefined
  /**
   * Writes a value. This peer sees it at once, and the other members soon after. The last write wins, so use `update` if the value depends on the
   * previous one. Before the state has loaded, a `set` directly after a `get` that found no value is a default, which gives way to the room's.
   * @param key The map key, of at most 255 bytes.
   * @param value Any JSON value.
   * @throws `bad_value`, `too_long`, `read_only`, `removed` or `closed`. Nothing is changed then.
   * @example
   * ```js
   * peer.state('game').set('settings', { rounds: 5 })
   * ```
   */
  set<Key extends keyof T & string> (key: Key, value: T[Key]): void
  /**
   * Computes a key's new value from its present one, writes it and returns it. If another member's write has come first,
   * `change` runs again on the new value. So each update counts exactly once, also after an outage, as long as this peer is running.
   * @param key The map key, of at most 255 bytes.
   * @param change Called at once with a copy of the value or `undefined`, and perhaps again later, so it must have no side effects. If it
   * returns the same JSON, or `undefined` for a missing key, nothing is written.
   * @returns The result of the first run.
   * @throws What `change` throws. `bad_value` if it writes to a state, or returns a promise, `undefined` for a key that has a value, or anything else that is not JSON. `too_long`, `read_only`,
   * `removed` or `closed`. Nothing is changed then.
   * @example
   * ```js
   * peer.state('post').update('comments', (comments = []) => [...comments, 'Well done'])
   * ```
   */
  update<Key extends keyof T & string> (key: Key, change: (value: T[Key] | undefined) => T[Key]): T[Key]
  /**
   * To change a value only if it exists, return `undefined` when `change` gets `undefined`. A deleted item then stays deleted.
   * @example
   * ```js
   * peer.state('todos').update('milk', todo => todo && { ...todo, done: true })
   * ```
   */
  update<Key extends keyof T & string> (key: Key, change: (value: T[Key] | undefined) => T[Key] | undefined): T[Key] | undefined
  /**
   * Adds a whole number to a key, which starts at 0. Every member's increments count exactly once, also if they were made offline or their author has left.
   * `set` and `delete` discard the increments before them.
   * @param key The map key, of at most 255 bytes.
   * @param by A whole number, which may be negative. The default is 1.
   * @returns The total as this peer sees it.
   * @throws `invalid_argument` if `by` is not a whole number. `bad_value` if the key's value or the total is not a safe integer. `too_long`, `read_only`, `removed`
   * or `closed`. Nothing is changed then.
   * @example
   * ```js
   * peer.state('post').increment('likes')
   * ```
   */
  increment (key: keyof T & string, by?: number): number
  /**
   * Removes a key for all members.
   * @param key The map key.
   * @throws `read_only`, `removed` or `closed`.
   * @example
   * ```js
   * peer.state('game').delete('settings')
   * ```
   */
  delete (key: keyof T & string): void
  /**
   * Deletes a kept state from the tracker's store for good. Members that have it open stop saving it, and they and later visitors get the error
   * `deleted`. The values stay in the memory of open members. The name cannot be kept again in this topic.
   * @throws Rejects with `invalid_argument` without `keep`, `read_only` with a view key, `deleted` if it was erased before,
   * and `unreachable` if the tracker does not answer. A failed call is not tried again.
   * @example
   * ```js
   * await peer.state('game', { keep: true }).erase()
   * ```
   */
  erase (): Promise<void>
  /**
   * Returns a copy of the whole map as a plain object.
   * @example
   * ```js
   * for (const [player, score] of Object.entries(peer.state('scores').toJSON())) console.log(player, score)
   * ```
   */
  toJSON (): Partial<T>
  /**
   * Adds a listener. The event `change` reports the writes of other members, this peer's own writes, and the keys that it finds when it
   * joins. Of several quick writes to one key, other members may see only the last.
   * @param name The event.
   * @param callback Called with the event's details.
   * @example
   * ```js
   * peer.state('scores').on('change', ({ key, value }) => console.log(key, 'is now', value))
   * ```
   */
  on (name: 'change', callback: (change: StateChange<T>) => void): this
  once (name: 'change', callback: (change: StateChange<T>) => void): this
  off (name: 'change', callback?: (change: StateChange<T>) => void): this
  /** The event `current` says that the property `current` has changed. */
  on (name: 'current', callback: (event: { current: boolean }) => void): this
  once (name: 'current', callback: (event: { current: boolean }) => void): this
  /** With `keep`, the event `saved` says that the property `saved` has become true. */
  on (name: 'saved', callback: (event: { saved: true }) => void): this
  once (name: 'saved', callback: (event: { saved: true }) => void): this
  /**
   * With `keep`, the event `error` says that the store has failed, and that the peer will try again. It also reports an update whose
   * function has failed when it ran again. Without a listener it is a console warning.
   */
  on (name: 'error', callback: (error: Error & { code: string }) => void): this
  once (name: 'error', callback: (error: Error & { code: string }) => void): this
  off (name: 'current' | 'saved' | 'error', callback?: (value: any) => void): this
}

/** The second argument of a request handler. */
export interface RequestContext {
  /** The peer address of the member that asks. It cannot be forged. */
  from: string
  /** `false` if that member joined with a view key. */
  canWrite: boolean
  /** That member's proven user, in a room with passes. */
  user?: User
  /** Aborts when the requester has given up or left. */
  signal: PlatformSignal
}

export interface RequestOptions {
  /** Milliseconds to wait for the answer, an hour at most. Default: 30,000. */
  timeout?: number
  /** Aborting rejects the request with the code `aborted`, and aborts the handler's signal. */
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
  /** The size of the file in bytes. */
  size: number
}

/** A file that has arrived whole. */
export interface Transferred {
  /** The file's BLAKE3 hash, 64 hex digits. */
  hash: string
  /** The number of bytes that the receiver already had from an earlier transfer. */
  resumed: number
}

/** A file on its way to or from one member. */
export interface Transfer extends Readonly<Progress> {
  /** A file name, or a relative path with `/`. No part of it is `..`. The sender chooses it, so never render it as HTML. */
  readonly name: string
  /** The media type that the sender states, or an empty string. */
  readonly type: string
  /** Resolves when the receiver has verified and stored the whole file, and rejects if the transfer fails. */
  readonly done: Promise<Transferred>
  /**
   * Adds a listener for the transfer's progress.
   * @param name The event.
   * @param callback Called with the bytes written so far and the file's size.
   * @example
   * ```js
   * peer.sendFile(address, file).on('progress', ({ bytes, size }) => console.log(bytes, 'of', size))
   * ```
   */
  on (name: 'progress', callback: (progress: Progress) => void): this
  once (name: 'progress', callback: (progress: Progress) => void): this
  off (name: 'progress', callback?: (progress: Progress) => void): this
  /**
   * Ends the transfer. On both sides, `done` rejects with the code `cancelled`.
   * @example
   * ```js
   * const transfer = peer.sendFile(address, file)
   * transfer.done.catch(error => console.log(error.code))
   * transfer.cancel()
   * ```
   */
  cancel (): void
}

/** A file that a member wants to send, from the peer's event `file`. Its `done` also rejects if the sender gives up before you accept. */
export interface FileOffer extends Transfer {
  /** The sender's peer address. */
  readonly from: string
  /** The sender's proven user, in a room with passes. */
  readonly user?: User
  /**
   * Accepts the file. Without an argument, it resolves to the content as a Blob.
   * @throws Rejects with `cancelled`, `left`, `timeout`, `exists`, `bad_name`, `changed`, `corrupt`, `disk_full`, `io` or `closed`.
   * @example
   * ```js
   * peer.on('file', async offer => {
   *   const blob = await offer.accept()
   *   console.log(offer.name, blob.size)
   * })
   * ```
   */
  accept (): Promise<PlatformBlob>
  /**
   * With a stream, the file need not fit into memory.
   * @param stream Receives the content. It is closed once the file is verified, and aborted if the transfer fails.
   */
  accept (stream: WritableLike): Promise<void>
  /**
   * In Node, `accept` can save the file and resolve to its path. It resumes a partial file, and never overwrites a file.
   * @param folder The folder to save into.
   */
  accept (folder: string): Promise<string>
  /**
   * Declines the file. The sender's `done` rejects with the code `rejected`.
   * @example
   * ```js
   * peer.on('file', offer => { if (offer.size > 1e9) offer.reject() })
   * ```
   */
  reject (): void
}

export interface SendFileOptions {
  /** The name that the receiver sees. Default: the name of the file, or `file` for a Blob. */
  name?: string
}

export type ErrorCode =
  /** An argument or option is invalid. */
  | 'invalid_argument' | 'foreign_address' | 'to_self' | 'not_for_v1'
  /** A key is truncated or from a later version, or a viewer has tried to write. */
  | 'bad_key' | 'read_only'
  /** JSON cannot carry a value, or a value, name or profile is above its limit. */
  | 'bad_value' | 'too_long'
  /** The peer cannot run here, as when `transports` allows only WebRTC and there is none. */
  | 'unsupported' | 'network'
  /** The peer cannot reach its room, as its event `error` reports. It may also be `token_failed`. */
  | 'password_mismatch' | 'other_version' | 'no_tracker' | 'tracker_refused' | 'identity_in_use' | 'link_failed' | 'no_network' | 'wrong_clock'
  /** The option `pass` has returned no usable pass, or the backend has removed this user. */
  | 'pass_failed' | 'removed'
  /** `issuer.remove` failed. It may also be `unreachable`, `timeout` or `unavailable`. */
  | 'no_removals' | 'bad_removal' | 'too_many_removals'
  /** A message was not sent, or a flush failed. */
  | 'closed' | 'not_connected' | 'busy' | 'too_fast' | 'not_received' | 'aborted'
  /** A request failed. After `timeout`, `left` and `aborted`, its handler may have run. */
  | 'no_handler' | 'handler_failed' | 'timeout' | 'left' | 'unreachable' | 'too_many_requests' | 'no_host'
  /** `resign` failed. */
  | 'not_host' | 'alone'
  /** The store of a kept document does not answer now. It may also be `unreachable` or `busy`. */
  | 'unavailable' | 'token_failed'
  /** The store refuses a kept document, or one of its records is damaged. */
  | 'no_store' | 'wrong_secret' | 'bad_token' | 'forbidden' | 'document_full' | 'address_full' | 'store_full' | 'bad_record'
  /** A kept document was erased, or a viewer has content that the only writer lacks. */
  | 'deleted' | 'diverged'
  /** A listener or an observer of a Yjs document has thrown. */
  | 'listener_failed'
  /** A transfer failed. It may also end with `left`, `timeout`, `unreachable`, `busy` or `closed`. */
  | 'rejected' | 'cancelled' | 'bad_name' | 'exists' | 'changed' | 'corrupt' | 'disk_full' | 'io'

/** Every error that this package throws or rejects with has a `code`. Later versions may add codes, but change none. */
export interface EasypeersError extends Error {
  /** The kind of error. Test this rather than `message`, whose wording may change. */
  code: ErrorCode
  /** With `handler_failed`, the `code` and `data` of the error that the handler threw, if they are JSON. Above 4 KiB it has only `code`. */
  cause?: any
  /** With `handler_failed`, the message of the error that the handler threw, without the library's prefix. */
  reason?: string
}

/** The second argument of `new Easypeers()`. */
export interface Options {
  /** The name that other members see, of at most 256 bytes. Default: a nickname such as `Teal Otter`. */
  name?: string
  /** More about this member, such as an avatar's URL, in at most 1 KiB of JSON. */
  profile?: JsonObject
  /**
   * Called with another peer's address. Return `false` to refuse its connections and ignore its messages. The function must be
   * synchronous. That peer's writes to shared state still arrive through other members, so use a password to keep people out.
   */
  allow?: (address: string) => boolean
  /**
   * Returns an access token for a tracker that requires one, or `''` for none. It is called for each connection to the tracker and when
   * a store refuses the last token, and must answer within 10 s. It gets the tracker's URL, and this peer's topic and address.
   */
  token?: (tracker: string, peer: CredentialRequest) => string | Promise<string>
  /**
   * How many links this peer keeps, from 2 to 64. It does not limit the size of the room. Default: 6. With 2, a room falls apart now and
   * then. Unless you set it, a peer in a room of more than seven keeps only about three links through the tracker.
   */
  maxPeers?: number
  /** Milliseconds between two announces to the tracker, unless the tracker asks for another interval. Default: 30,000. */
  timeout?: number
  /** How far back to replay broadcasts from before this peer joined, in milliseconds, at most 300,000. Default: 0. */
  history?: number
  /** `false` keeps this peer from ever becoming the host, as suits spectators, displays and bots. Default: `true`. */
  canHost?: boolean
  /**
   * Milliseconds for which this peer may be silent as the host before it is replaced, at least 2,000. Its successor takes over about a
   * second later. By default, a silent host is replaced after about 12 s, and no value makes that longer.
   */
  hostTimeout?: number
  /**
   * The rate limit for each peer's broadcasts. Default: 70 a second, and 200 at once. Above it, `send` waits. Give all peers of a room
   * the same rate, because a peer passes on no more than twice its own from any author.
   */
  rate?: Rate
  /**
   * The WebSocket URL of a tracker, or a list of them. In a browser, the default is the server that the script came from. In Node, it is
   * the environment variable `EASYPEERS_TRACKER`, or else `ws://localhost:3000`.
   */
  trackers?: string | { href: string } | (string | { href: string })[]
  /** An alias of `trackers`. Easypeers 1 used this name. */
  tracker?: string
  /** The infohash under which trackers know the room, 40 hex digits. Default: the SHA-1 of `easypeers-` followed by the topic. */
  identifier?: string
  /** The 32 secret bytes from which the peer's keys and address are derived. Reuse them to keep the address. Default: random. */
  identity?: Uint8Array
  /** The peer address, 40 hex digits. Only with `compat` may it differ from the one that `identity` gives. */
  address?: string
  /** Only peers that use the same password can connect. Cannot be combined with `compat`. `undefined` and `''` throw `invalid_argument`. */
  password?: string
  /**
   * An edit key from `Easypeers.newKey()`, or a view key from `peer.viewKey`. It takes the place of `password`. `null` throws
   * `invalid_argument`, and so does `undefined` unless there is a password. Leave the option out for a room without a key.
   */
  key?: string | null
  /**
   * The transports that links may use. By default a link uses WebRTC whenever that works, and otherwise goes through the tracker,
   * end-to-end encrypted. `['webrtc']` never sends data through a tracker. With `['websocket']`, links ask no STUN server and do not
   * show this device's IP address to other members. Audio and video always use WebRTC.
   */
  transports?: ReadonlyArray<'webrtc' | 'websocket'>
  /** STUN and TURN servers, or `[]` for none. Default: those that the tracker names, or else `stun:stun.l.google.com:19302`. */
  iceServers?: IceServer[]
  /** Makes WebRTC connections through TURN servers only, so other members do not learn this device's IP address. */
  relayOnly?: boolean
  /** In Node, files and large messages to native neighbours go over QUIC. `false` turns that off. Browsers never use it. */
  quic?: boolean
  /** Delivers messages from Easypeers 1 that other members pass on. Their authors cannot be verified. `compat` implies this. */
  acceptBridged?: boolean
  /** Connects to peers of Easypeers 1 as well. Nobody can verify their messages. */
  compat?: boolean
}

/** The events of a peer, each with the argument that its listeners get. */
export interface Events {
  /** A link to the neighbour with this address is up. To follow who is in the room, use `join`. */
  connect: string
  /** The link to this address is gone. The member may still be in the room, because links are replaced over time. */
  disconnect: string
  /** Another member has sent a plain message with `peer.send()`. */
  message: Message
  /** A member is in the room. A newcomer gets this event for each member that was there before it. */
  join: Member
  /** A member has changed its name or profile. */
  update: Member
  /** A member has left, or can no longer be reached. */
  leave: Member
  /** The member with this address is now the host. It may be this peer. */
  host: string
  /** The property `isHost` has changed. Unlike `host`, this also fires when this peer loses the role and has no successor yet. */
  role: { isHost: boolean }
  /** The property `saved` has become true. */
  saved: { saved: true }
  /** A member offers a file. Without a listener, offers are rejected. */
  file: FileOffer
  /** The connection status has changed. */
  state: Status
  /**
   * The peer cannot reach its room, for example because of a wrong password, a refused token or a tracker that is down. The error's
   * `code` is that of the status, and its message says what to do. The peer keeps trying, and reports each code once until it has
   * recovered. Without a listener, the error is a console warning and is never thrown.
   */
  error: EasypeersError
  /** At least this many messages or events were lost, because no neighbour had them any more, the application was too slow, or a listener was added too late for broadcasts. */
  lagged: number
}

/**
 * What the functions `token` and `pass` get: the room's topic, this peer's address, and an `AbortSignal` for `fetch`. The signal aborts when
 * the peer gives up the call. It is not enumerable and has the type `any`, so the whole object still fits `JSON.stringify` and `URLSearchParams`.
 */
export type CredentialRequest = { topic: string, address: string, readonly signal?: any }

/** The options of `Easypeers.login`. The pass contains the room's key and the access token. */
export interface LoginOptions extends Omit<Options, 'key' | 'password' | 'token' | 'identifier' | 'address' | 'compat' | 'acceptBridged'> {
  /**
   * Fetches the text of a new pass from your backend, within 10 s. It is called once, and again at half of each pass's lifetime or
   * after a refusal. After a failure it is called again with growing pauses, until you close the peer. Every pass must have the same `user.id`.
   */
  pass: (peer: CredentialRequest) => string | Promise<string>
}

/** A peer in one room. It runs until you call `close()` or its tab is closed. In Node it keeps the process running. */
export class Easypeers {
  /**
   * Joins a room. The constructor returns at once, and the peer connects in the background. It throws if `password`, `key`, `allow` or
   * `identifier` is named but `undefined`, or looks misspelt. Another unknown option prints a warning, and so does a topic or password that
   * is not in Unicode's normal form NFC.
   * @param topic The name of the room. Peers with the same topic and tracker find each other. Without a password or key, it must not be empty.
   * @param options The tracker, a password, a name and more.
   * @throws `invalid_argument`, `bad_key`, `too_long` or `foreign_address` for an option that cannot work, and `unsupported` or
   * `network` if no peer can run here.
   * @example
   * ```js
   * const peer = new Easypeers('chess club', { trackers: 'ws://localhost:3000', name: 'Anna' })
   * ```
   */
  constructor (topic: string, options?: Options)

  /**
   * Adds a listener for one of the peer's `Events`, and returns the peer.
   * @param name The event.
   * @param callback Called with the event's value.
   * @example
   * ```js
   * peer.on('join', member => console.log(member.name, 'is here'))
   * ```
   */
  on<Name extends keyof Events> (name: Name, callback: (value: Events[Name]) => void): this
  /**
   * Adds a listener that is removed after its first call.
   * @param name The event.
   * @param callback Called with the event's value.
   * @example
   * ```js
   * peer.once('join', () => console.log('You are no longer alone'))
   * ```
   */
  once<Name extends keyof Events> (name: Name, callback: (value: Events[Name]) => void): this
  /**
   * Removes a listener.
   * @param name The event.
   * @param callback The listener. Without it, all listeners of this event are removed.
   * @example
   * ```js
   * const greet = member => console.log('Hello,', member.name)
   * peer.on('join', greet)
   * peer.off('join', greet)
   * ```
   */
  off<Name extends keyof Events> (name: Name, callback?: (value: Events[Name]) => void): this
  /** An alias of `on`, under the name that Node's `events.once` and `events.on` use. */
  addListener<Name extends keyof Events> (name: Name, callback: (value: Events[Name]) => void): this
  /** An alias of `off`. */
  removeListener<Name extends keyof Events> (name: Name, callback: (value: Events[Name]) => void): this
  /**
   * Removes all listeners of one event, or of every event.
   * @param name The event. Default: all.
   * @example
   * ```js
   * peer.removeAllListeners('message')
   * ```
   */
  removeAllListeners (name?: keyof Events): this

  /**
   * Sends a plain message. Without an address it goes to everybody, and the promise resolves to its id once it is on its way. The call
   * waits up to 10 s for a first link, and for as long as the rate limit or slow neighbours require. If the text may be 40 hex digits,
   * do not pass empty options, because the text would then be taken for an address.
   * @param data Text, bytes or a Blob, of at most 16 MiB. For JSON, use a channel.
   * @param options `latest`, for a broadcast that a newer one may replace.
   * @throws Rejects with `not_connected`, `too_long`, `too_fast`, `busy`, `to_self` or `closed`. If nobody waits for the promise, that is only a warning.
   * @example
   * ```js
   * await peer.send('Hello, everybody')
   * const receipt = await peer.send(address, 'Only you can read this')
   * ```
   */
  send (data: Data, options?: SendOptions): Promise<string>
  /**
   * With an address, the message is end-to-end encrypted for that member, and the promise resolves to its receipt. With `compat`, a
   * neighbour that runs Easypeers 1 gets it without that encryption, unless a member has the same address.
   * @param address The receiver's peer address.
   */
  send (address: string, data: Data): Promise<Receipt>
  /**
   * With a list, the promise resolves to one receipt for each member.
   * @param addresses The receivers' peer addresses.
   */
  send (addresses: string[], data: Data): Promise<Receipt[]>

  /**
   * Resolves when this peer has a link to another one. It stays pending while the peer is alone, so most applications want `joined()`.
   * @param options A `signal` to stop waiting.
   * @throws Rejects with `aborted` or `closed`.
   * @example
   * ```js
   * await peer.ready({ signal: AbortSignal.timeout(30_000) })
   * ```
   */
  ready (options?: { signal?: Signal }): Promise<void>

  /**
   * Resolves when `members()` lists those who were in the room before this peer, or when a tracker says that the room is empty.
   * @param options A `signal` to stop waiting.
   * @throws Rejects with `aborted` or `closed`.
   * @example
   * ```js
   * await peer.joined()
   * console.log(peer.members().length, 'others are here')
   * ```
   */
  joined (options?: { signal?: Signal }): Promise<void>
  /** This peer as other members see it. */
  readonly self: Member
  /** The key that lets others join as viewers, or `null` if this peer has no `key`. */
  readonly viewKey: string | null
  /** `false` if this peer has a view key. In a room with passes, a new pass can change it, and the event `state` follows. */
  readonly canWrite: boolean
  /**
   * The peer address of the host, which is the writer that has been in the room longest. It is `null` before `joined()` resolves,
   * while no member can be the host, and while this peer resynchronises and cannot tell. It can be a member that this peer has blocked.
   * If a room splits, each part has its own host.
   */
  readonly host: string | null
  /** Whether this peer is the host. The event `role` reports each change. */
  readonly isHost: boolean
  /**
   * `false` while any kept state or Yjs document of this peer has changes that are not on the tracker's disk.
   * @example
   * ```js
   * addEventListener('beforeunload', event => { if (!peer.saved) event.preventDefault() })
   * ```
   */
  readonly saved: boolean
  /**
   * Passes the role of host to the next member that can host. While that member is asleep, this peer goes on as the host.
   * @throws Rejects with `not_host`, `alone` or `closed`.
   * @example
   * ```js
   * if (peer.isHost && peer.members().length > 0) await peer.resign()
   * ```
   */
  resign (): Promise<void>
  /**
   * Returns the room's time in milliseconds since 1970, on which all members agree even if their devices' clocks are wrong. Until this peer has joined,
   * it is the time of this device. From then on it does not go back, unless this peer was cut off and meets a room whose time is over two seconds behind.
   * @example
   * ```js
   * peer.state('quiz').set('deadline', peer.now() + 30_000)
   * ```
   */
  now (): number

  /**
   * Returns the shared state with this name. Each call with the same name returns the same object.
   * @param name The name of the state, of at most 255 bytes.
   * @param options With `keep: true`, the first of `trackers` stores the state, end-to-end encrypted. That tracker needs `--store`. A
   * URL in `keep` names another tracker.
   * @throws `too_long` or `invalid_argument`.
   * @example
   * ```js
   * const board = peer.state('board', { keep: true })
   * await board.loaded
   * board.set('title', 'Ideas')
   * ```
   */
  state<T = Record<string, any>> (name: string, options?: { keep?: boolean | string }): SharedState<T>

  /**
   * Returns the other members of the room, without this peer.
   * @example
   * ```js
   * console.log(peer.members().map(member => member.name))
   * ```
   */
  members (): Member[]
  /** Whether the room has more than the 2,000 other members that `members()` can list. */
  readonly membersArePartial: boolean
  /**
   * Changes this peer's name or profile. The other members get the event `update`.
   * @param changes `name` is the new name, and `profile` replaces the whole profile. Any other field is set in the profile, or removed
   * from it if it is `undefined`.
   * @throws Rejects with `too_long` or `bad_value`.
   * @example
   * ```js
   * await peer.setProfile({ name: 'Anna', away: true })
   * ```
   */
  setProfile (changes: { name?: string, profile?: JsonObject } | JsonObject): Promise<void>

  /**
   * Returns the channel with this name. Each call with the same name returns the same object.
   * @param name The name of the channel, of at most 255 bytes.
   * @throws `too_long` or `invalid_argument`.
   * @example
   * ```js
   * const chat = peer.channel('chat')
   * await chat.send({ text: 'Hello' })
   * ```
   */
  channel<T = unknown> (name: string): Channel<T>

  /**
   * Answers the requests with this name, and replaces any earlier handler for them. The handler runs at most once for each request.
   * @param name The name of the request, of at most 255 bytes.
   * @param handler Returns the answer, or a promise of it. If it throws, the request fails with `handler_failed`.
   * @returns A function that removes the handler.
   * @throws `too_long` or `invalid_argument`.
   * @example
   * ```js
   * const remove = peer.handle('double', (number, { from }) => 2 * number)
   * ```
   */
  handle<Question = any, Answer = unknown> (
    name: string, handler: (value: Question, context: RequestContext) => Answer | Promise<Answer>
  ): () => void
  /**
   * Calls the handler of one member, and resolves to its answer. Up to 1,024 requests may wait at once.
   * @param address The member's peer address, or `'host'` for the host, even if that is this peer. While there is no host, such a request waits.
   * @param name The name that the member gave to `handle`.
   * @param value JSON, bytes or a Blob. If you leave it out, the handler gets `null`.
   * @param options A `timeout` and a `signal`.
   * @throws Rejects with `handler_failed` if the handler threw. After `timeout`, `left` or `aborted` the handler may have run. After
   * `no_handler`, `no_host`, `unreachable` or `too_many_requests` it has not.
   * @example
   * ```js
   * const answer = await peer.request('host', 'double', 21, { timeout: 5000 })
   * ```
   */
  request<Answer = unknown> (address: string, name: string, value?: unknown, options?: RequestOptions): Promise<Answer>

  /**
   * Offers a file of any size to one member, who gets the event `file`. Up to 64 transfers with one member may be open at once.
   * @param address The receiver's peer address.
   * @param file A File or a Blob, or in Node a path.
   * @param options The `name` that the receiver sees.
   * @throws The transfer's `done` rejects with `rejected`, `cancelled`, `left`, `timeout`, `unreachable`, `busy` or an error of the
   * disk.
   * @example
   * ```js
   * const { hash } = await peer.sendFile(address, file).done
   * ```
   */
  sendFile (address: string, file: BlobLike | string, options?: SendFileOptions): Transfer

  /**
   * Closes the link to a peer, refuses new ones, and ignores its messages. That peer stays in the room for the other members, and
   * can be the host.
   * @param address The address of the peer to block.
   * @throws Rejects with `invalid_argument` if that is no peer address.
   * @example
   * ```js
   * await peer.block(address)
   * ```
   */
  block (address: string): Promise<void>
  /**
   * Undoes `block`.
   * @param address The blocked peer's address.
   * @throws Rejects with `invalid_argument` if that is no peer address.
   * @example
   * ```js
   * await peer.unblock(address)
   * ```
   */
  unblock (address: string): Promise<void>
  /**
   * Resolves to the STUN and TURN servers that this peer uses, for an `RTCPeerConnection` of your own.
   * @example
   * ```js
   * const connection = new RTCPeerConnection({ iceServers: await peer.iceServers() })
   * ```
   */
  iceServers (): Promise<IceServer[]>
  /** The value of the option `relayOnly`. A connection of your own should respect it too. */
  readonly relayOnly: boolean

  /**
   * Joins a room in which every member is a user that your backend has vouched for. Resolves to the peer once it has its first pass.
   * @param topic The name of the room.
   * @param options The function that fetches passes, and other options of a peer.
   * @throws Rejects with `pass_failed` and a `cause` if the first call of `pass` returns no usable pass, and with the errors of the
   * constructor.
   * @example
   * ```js
   * const peer = await Easypeers.login('board', {
   *   trackers: 'ws://localhost:3000',
   *   pass: async request => (await fetch('/api/pass', { method: 'POST', body: JSON.stringify(request), signal: request.signal })).text()
   * })
   * peer.on('join', ({ user }) => console.log(user?.id))
   * ```
   */
  static login (topic: string, options: LoginOptions): Promise<Easypeers>
  /**
   * Returns a new random edit key, which is safe to put into a URL.
   * @example
   * ```js
   * const peer = new Easypeers('notes', { key: Easypeers.newKey() })
   * console.log(peer.viewKey)
   * ```
   */
  static newKey (): string
  /**
   * Returns the nickname and colour of a peer address.
   * @param address A peer address.
   * @throws `invalid_argument` if that is no peer address.
   * @example
   * ```js
   * const { name, colour } = Easypeers.nicknameOf(peer.address)
   * ```
   */
  static nicknameOf (address: string): Nickname

  /** This peer's address, 40 hex digits. */
  address: string
  /** The infohash under which trackers know the room, 40 hex digits. Setting it moves this peer to another room, or throws `invalid_argument` if the peer has logged in. */
  identifier: string
  /** The 32 secret bytes behind the address. Anyone who has them can pose as this peer. */
  identity: Uint8Array
  /** How many links this peer keeps. You can change it while the peer runs. */
  maxPeers: number
  /** Milliseconds between two announces to the tracker. You can change it while the peer runs. */
  timeout: number
  /** The number of links that are up. */
  readonly wireCount: number

  /**
   * Returns this peer's neighbours, for diagnostics. To show who is in the room, use `members()`.
   * @example
   * ```js
   * for (const { address, rtt } of peer.peers()) console.log(address, rtt, 'ms')
   * ```
   */
  peers (): PeerInfo[]
  /**
   * Returns counts of links, messages and bytes.
   * @example
   * ```js
   * console.log(peer.stats().bytesSent)
   * ```
   */
  stats (): Stats
  /**
   * Returns how well the peer is connected, and why. The event `state` reports changes.
   * @example
   * ```js
   * if (peer.status().code === 'password_mismatch') console.log('Wrong password')
   * ```
   */
  status (): Status

  /**
   * Cuts the link to a neighbour as a failing network would, which is useful in tests. The mesh then repairs itself.
   * @param address The neighbour's peer address.
   * @returns Whether there was such a link.
   * @example
   * ```js
   * for (const { address } of peer.peers()) await peer.disconnect(address)
   * ```
   */
  disconnect (address: string): Promise<boolean>
  /**
   * Stops using the trackers. Members that are linked by WebRTC stay connected, but newcomers cannot find this peer.
   * @example
   * ```js
   * await peer.pauseTrackers()
   * ```
   */
  pauseTrackers (): Promise<void>
  /**
   * Undoes `pauseTrackers`.
   * @example
   * ```js
   * await peer.resumeTrackers()
   * ```
   */
  resumeTrackers (): Promise<void>

  /**
   * Resolves when every earlier broadcast of this peer has fully arrived at a neighbour that is not leaving. It stops waiting for the values of channels once all other members have closed their peers.
   * @throws Rejects with `not_received` if some broadcasts have not arrived, and there has been no progress for 15 s. Each loss is reported
   * once.
   * @example
   * ```js
   * await peer.send('Goodbye')
   * await peer.flush()
   * ```
   */
  flush (): Promise<void>

  /**
   * Leaves the room. It stops taking requests, and gives running handlers 5 s to finish. It then finishes every earlier `send`, saves kept
   * documents, and says goodbye to neighbours and trackers. If you call it again, that call waits for the same shutdown.
   * It never rejects, but prints a warning if messages could not be sent. Listeners get messages until it resolves.
   * If `saved` is false afterwards, the last changes have not reached the store, and this peer will not try again.
   * @example
   * ```js
   * await peer.close()
   * ```
   */
  close (): Promise<void>

  /**
   * In Node, lets the process end while this peer is still running, once its messages are sent. It does nothing in a browser.
   * @example
   * ```js
   * peer.unref()
   * ```
   */
  unref (): this
  /**
   * Undoes `unref`.
   * @example
   * ```js
   * peer.ref()
   * ```
   */
  ref (): this
}

/** The window's event `easypeers:loaderror`, which says that the module could not download its WebAssembly. */
export interface LoadErrorEvent {
  /** The error with which the import fails, unless a listener calls `preventDefault()`. */
  readonly error: EasypeersError
  /**
   * Keeps the import from failing. It then waits for `retry()`.
   * @example
   * ```js
   * addEventListener('easypeers:loaderror', event => event.preventDefault())
   * ```
   */
  preventDefault (): void
  /**
   * Starts the download again.
   * @example
   * ```js
   * addEventListener('easypeers:loaderror', event => {
   *   event.preventDefault()
   *   setTimeout(() => event.retry(), 5000)
   * })
   * ```
   */
  retry (): void
}

declare global {
  interface WindowEventMap { 'easypeers:loaderror': LoadErrorEvent & PlatformEvent }
}

type PlatformEvent = typeof globalThis extends { Event: { prototype: infer E } } ? E : unknown

export default Easypeers
