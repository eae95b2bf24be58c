import type { Easypeers, Json } from 'easypeers'

export interface MediaOptions {
  /** Uses TURN servers only, so other members do not learn this device's IP address. Default: the peer's option of this name. */
  relayOnly?: boolean
}

export interface StreamOptions<Meta = Json> {
  /** JSON that arrives with the stream, 4 KiB at most. */
  meta?: Meta
  /** The peer address of one receiver, or a list of them. Leave it out to reach everybody, including those who join later. `undefined` is refused. */
  to?: string | string[]
  /** Trystero's name for `to`. */
  target?: string | string[]
}

export interface StreamContext<Meta = Json> {
  /** The sender's peer address. */
  from: string
  /** The `meta` that the sender gave to `addStream`. Nothing checks at run time that it is a `Meta`. */
  meta: Meta | undefined
}

export interface MediaFailure extends Error {
  code: 'invalid_argument' | 'unsupported' | 'closed' | 'ended' | 'bad_value' | 'too_long' | 'network' | 'unreachable'
}

export interface MediaEvents<Meta = Json> {
  /** A member sends a stream. A stream that arrives before you add a listener is held for it. */
  stream: (stream: MediaStream, context: StreamContext<Meta>) => void
  /**
   * The stream was removed, its sender has left, or one side has closed its `Media`. After a lost connection, a stream ends and arrives
   * again.
   */
  streamend: (stream: MediaStream, context: StreamContext<Meta>) => void
  /** Media with one member has failed, and will be tried again. Without a listener, this is a console warning. */
  error: (error: MediaFailure, context: { from: string }) => void
}

/** Audio and video between the browsers of a room. It suits about six people, because each sends a copy to every other. */
export class Media<Meta = any> {
  /**
   * Starts to receive streams. A peer can have one `Media` at a time.
   * @param peer The peer whose room is used.
   * @param options `relayOnly`.
   * @throws `invalid_argument`, or `unsupported` outside a browser.
   * @example
   * ```js
   * const media = new Media(peer)
   * ```
   */
  constructor (peer: Easypeers, options?: MediaOptions)

  /**
   * Adds a listener for one of the `MediaEvents`.
   * @param name The event.
   * @param callback Called with the stream or error, and its context.
   * @example
   * ```js
   * media.on('stream', stream => { document.querySelector('video').srcObject = stream })
   * ```
   */
  on<Name extends keyof MediaEvents> (name: Name, callback: MediaEvents<Meta>[Name]): this
  once<Name extends keyof MediaEvents> (name: Name, callback: MediaEvents<Meta>[Name]): this
  addListener<Name extends keyof MediaEvents> (name: Name, callback: MediaEvents<Meta>[Name]): this
  removeListener<Name extends keyof MediaEvents> (name: Name, callback: MediaEvents<Meta>[Name]): this
  /**
   * Removes one listener, or all listeners of an event.
   * @param name The event.
   * @param callback The listener.
   * @example
   * ```js
   * media.off('stream')
   * ```
   */
  off<Name extends keyof MediaEvents> (name: Name, callback?: MediaEvents<Meta>[Name]): this

  /**
   * Sends the tracks that a stream has now. Adding the same stream again replaces it. It ends when the browser has ended all its tracks.
   * @param stream A stream from a camera, a microphone or a screen.
   * @param options The receivers and `meta`.
   * @throws `ended` if the stream has no live track, and `too_long`, `bad_value`, `invalid_argument` or `closed`.
   * @example
   * ```js
   * media.addStream(await navigator.mediaDevices.getUserMedia({ video: true, audio: true }))
   * ```
   */
  addStream (stream: MediaStream, options?: StreamOptions<Meta>): void
  /**
   * Stops sending a stream. It does not stop the tracks, so stop them yourself to turn the camera off.
   * @param stream A stream that was added.
   * @param options With `to`, only these members lose the stream.
   * @example
   * ```js
   * media.removeStream(camera)
   * for (const track of camera.getTracks()) track.stop()
   * ```
   */
  removeStream (stream: MediaStream, options?: Pick<StreamOptions, 'to' | 'target'>): void
  /**
   * Sends another track in place of one, for example to switch microphones. Muting holds: if `old` is muted, now or later, so is the new
   * track, unless it shares the screen. Your stream is not changed, and `old` is not stopped. Only receivers that lacked the old track get a
   * new `stream` event.
   * @param old The track that is being sent, or one that it has replaced.
   * @param track A track of the same kind.
   * @throws Rejects with `invalid_argument`, `ended` or `closed`.
   * @example
   * ```js
   * const rear = await navigator.mediaDevices.getUserMedia({ video: { facingMode: 'environment' } })
   * await media.replaceTrack(camera.getVideoTracks()[0], rear.getVideoTracks()[0])
   * ```
   */
  replaceTrack (old: MediaStreamTrack, track: MediaStreamTrack): Promise<void>
  /**
   * Ends all streams in both directions. The peer stays in the room.
   * @example
   * ```js
   * media.close()
   * ```
   */
  close (): void
}

export default Media
