import type { User } from './easypeers.js'

export interface IssuerOptions {
  /** The backend's Ed25519 key as PEM, from `tracker keygen`. Its line breaks may be written as `\n`. */
  privateKey: string | Uint8Array
  /** The URL of the tracker, as peers have it in `trackers`. Only `remove` and `members` connect to it. */
  tracker: string
  /** Up to seven more public keys as PEM, whose passes and removals members also accept. Use it while you rotate the private key. */
  publicKeys?: readonly (string | Uint8Array)[]
}

export interface PassOptions {
  /** The name of the room. */
  topic: string
  /** The peer address that the client's function `pass` was called with. The pass admits no other peer. */
  address: string
  /** The room's edit key, from `Issuer.newKey`. For a viewer, the view key is enough. */
  key: string
  /** What all members learn about this user. It needs a string `id`, and has at most 512 bytes as JSON. */
  user: User
  /** Whether the user can change states and Yjs documents. If not, the user gets only the view key. Default: `false`. */
  canWrite?: boolean
  /** The lifetime of the pass in seconds, from 1 to 3,600. Default: 3,600. */
  ttl?: number
}

export interface RemoveOptions {
  /** The `id` of the user, as in the user's passes. */
  userId: string
  /** The name of the room. Without it, the user is removed from every room, and all logged-in clients can see the id. `undefined` is refused. */
  topic?: string
}

export interface MembersOptions {
  /** The name of the room. */
  topic: string
}

/** Admits your users to rooms, and removes them. It belongs in your backend, and needs only WebCrypto and `fetch`. */
export class Issuer {
  /**
   * Reads the keys. An issuer has no connection, so you need not close it.
   * @throws `bad_key` if a key is not an Ed25519 key of the right kind, or `invalid_argument`.
   * @example
   * ```js
   * import { readFileSync } from 'node:fs'
   * import { Issuer } from 'easypeers/server'
   *
   * const issuer = new Issuer({ privateKey: readFileSync('private.pem'), tracker: 'wss://peers.example.org' })
   * ```
   */
  constructor (options: IssuerOptions)

  /**
   * Makes the edit key for a new room. Keep it in your database, because the room's stored documents cannot be read without it.
   * @example
   * ```js
   * const key = await Issuer.newKey()
   * ```
   */
  static newKey (): Promise<string>

  /**
   * Admits one peer of a user to a room. Check the user's login and rights first.
   * @returns The text that the client's function `pass` must return. It contains secrets, so neither log nor cache it.
   * @throws `too_long` or `bad_value` for `user`, `bad_key` for `key`, or `invalid_argument`.
   * @example
   * ```js
   * const key = await Issuer.newKey()
   * const text = await issuer.pass({ topic: 'team 42', address, key, user: { id: '7', name: 'Anna' }, canWrite: true })
   * ```
   */
  pass (options: PassOptions): Promise<string>

  /**
   * Revokes all passes that have been issued to a user so far. The user's peers ask for new ones at once, so change your database first.
   * @returns A promise that resolves when the tracker has accepted the removal. If it rejects, you can safely call `remove` again.
   * @throws `unreachable`, `timeout`, `unavailable`, `no_removals`, `bad_removal`, `too_many_removals`, `too_long` or `invalid_argument`.
   * @example
   * ```js
   * await issuer.remove({ topic: 'team 42', userId: '7' })
   * ```
   */
  remove (options: RemoveOptions): Promise<void>

  /**
   * Asks the tracker who is in a room, so that you can lock the room or limit its size. A user whose peer has lost its connection without
   * leaving, as a sleeping phone does, counts for another hour. A removed user does not count.
   * @returns The `id` of each user, once, however many tabs the user has.
   * @throws `unreachable`, `timeout`, `unavailable`, `tracker_refused` or `invalid_argument`.
   * @example
   * ```js
   * const ids = await issuer.members({ topic: 'team 42' })
   * ```
   */
  members (options: MembersOptions): Promise<string[]>
}
