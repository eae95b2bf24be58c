import type { Easypeers, Json } from 'easypeers'

export interface MediaOptions {
  /** Use TURN servers only, so members do not see this device's address. Default: as the peer does. */
  relayOnly?: boolean
}

export interface StreamOptions<Meta = Json> {
  /** JSON that arrives with the stream, 4 KiB at most. */
  meta?: Meta
  /** One member or several. Default: everybody, also those who come later. */
  to?: string | string[]
  /** Trystero's name for `to`. */
  target?: string | string[] | null
}

export interface StreamContext<Meta = Json> {
  /** The sender's address. */
  from: string
  /** Nothing checks that other members send a `Meta`. */
  meta: Meta | undefined
}

export interface MediaFailure extends Error {
  code: 'invalid_argument' | 'unsupported' | 'closed' | 'ended' | 'bad_value' | 'too_long' | 'network' | 'unreachable'
}

export interface MediaEvents<Meta = Json> {
  /** A member sends a stream. One that comes while nobody listens waits for the first listener. */
  stream: (stream: MediaStream, context: StreamContext<Meta>) => void
  /** It was removed, its sender has left, or one side has closed its `Media`. After a lost connection, it ends and comes again. */
  streamend: (stream: MediaStream, context: StreamContext<Meta>) => void
  /** Media with one member does not work, and is tried again. Without a listener, this is a warning on the console. */
  error: (error: MediaFailure, context: { from: string }) => void
}

/** Audio and video between the members that have a `Media`: about six, because each sends a copy to every other. */
export class Media<Meta = any> {
  /** A peer has one at a time. */
  constructor (peer: Easypeers, options?: MediaOptions)

  on<Name extends keyof MediaEvents> (name: Name, callback: MediaEvents<Meta>[Name]): this
  /** Removes one listener, or all listeners of this event. */
  off<Name extends keyof MediaEvents> (name: Name, callback?: MediaEvents<Meta>[Name]): this

  /**
   * Sends the tracks that the stream has now. Adding it again replaces it. It ends when the browser ends all of them.
   * @throws {MediaFailure} `ended` if it has no live track.
   */
  addStream (stream: MediaStream, options?: StreamOptions<Meta>): void
  /** Stops sending it, to everybody or only to the members in `to`. The tracks stay yours to stop. */
  removeStream (stream: MediaStream, options?: Pick<StreamOptions, 'to' | 'target'>): void
  /** Sends another track of the same kind in place of one, such as another camera. Only receivers that lacked the old one get the stream anew. */
  replaceTrack (old: MediaStreamTrack, track: MediaStreamTrack): Promise<void>
  /** Ends all streams in both directions. The peer stays open. */
  close (): void
}

export default Media
