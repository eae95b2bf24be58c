// `easypeers/media`: audio and video between members. It uses only the public API and imports
// nothing, so the tracker can serve this file as it is.
//
// Each pair of members that exchanges media has its own RTCPeerConnection, which uses "perfect
// negotiation": when both sides offer at once, the *polite* side gives way. For signalling, the two
// send each other these direct messages on one channel:
//
// Each receiver gets its own copy of a stream from the sender. A connection that fails or does not
// come up is replaced by a new one, with a growing delay.
//
//   { id, to, streams, turns }  The streams that this side sends, each as `{ key, meta, mids }`.
//                               `streams: null` says goodbye.
//   { id, to, description }     An offer or an answer (W3C WebRTC, 10.7). The side with the lower
//                               peer address is the polite one.
//   { id, to, candidate }       An ICE candidate.
//   { id, to, turn }            If both sides have sent `turns: true`, the polite side asks for
//                               its turn before it offers, and the other side grants it.
//
// Taking turns avoids rolling back an offer. From version 148 on, Chromium remembers the header
// extensions of an offer that it has rolled back, and then disagrees with Firefox.
//
// `id` identifies this side's attempt to connect, and `to` the other side's. A new `id` makes both
// sides start again with a new connection. The streams of the old connection end then, because a
// video element may stop playing when the tracks of its stream are exchanged. For the same reason,
// a stream gets a new key when a track is added or removed.

/** @typedef {import('easypeers').Easypeers} Peer */
/**
 * A stream that this peer sends. It goes to the addresses in `to`, or to all members, apart from
 * those in `except`. `isOver` means that all its tracks have ended.
 * @typedef {{ key: string, tracks: MediaStreamTrack[], meta: unknown, to?: string[], except: Set<string>, isOver: boolean }} Source
 */
/**
 * A stream as a signal lists it. `mids` are the ids of its SDP sections, once they are negotiated.
 * @typedef {{ key: string, meta?: unknown, mids: string[] | null }} Listed
 */
/** @typedef {{ id: string, to: string | null, streams?: Listed[] | null, turns?: boolean, turn?: unknown, description?: any, candidate?: any }} Signal */

/**
 * What a pair needs from its `Media`.
 * @typedef {object} Owner
 * @property {Peer} peer
 * @property {import('easypeers').Channel} channel
 * @property {boolean} relayOnly
 * @property {Map<MediaStream, Source>} sources
 * @property {(name: string, value: unknown, context: object) => void} emit
 */

const CHANNEL_NAME = 'easypeers/media'
const EVENTS = ['stream', 'streamend', 'error']

/** The limits for the streams that one member sends, and for the JSON in the `meta` of each stream. */
const MAX_STREAMS = 32
const MAX_META_BYTES = 4096

/**
 * How long a pair waits before it starts a new connection: after a failure, while it is
 * disconnected, and while it negotiates. These times double with each restart, up to three times.
 */
const RESTART_DELAY_MS = 1000
const DISCONNECTED_TIMEOUT_MS = 2000
const NEGOTIATION_TIMEOUT_MS = 15_000

/** The signalling channels of the peers that have an open `Media`. @type {WeakSet<object>} */
const channelsInUse = new WeakSet()

/** @param {string} code @param {string} message @param {unknown} [cause] */
const failure = (code, message, cause) => Object.assign(new Error(message, cause === undefined ? {} : { cause }), { code })
const invalid = (/** @type {string} */ message) => Object.assign(new TypeError(message), { code: 'invalid_argument' })
const newId = () => crypto.getRandomValues(new Uint32Array(2)).join('-')
const isLive = (/** @type {MediaStreamTrack} */ track) => track.readyState === 'live'

/** The track that has taken the place of each replaced one. @type {WeakMap<MediaStreamTrack, MediaStreamTrack>} */
const successors = new WeakMap()

/**
 * Keeps replaced tracks alive for as long as their successor. Otherwise WebKit garbage-collects the
 * object of a stopped track, and its stream then returns a new object that has no successor. Muting
 * that object would leave the user audible.
 * @type {WeakMap<MediaStreamTrack, Set<MediaStreamTrack>>}
 */
const predecessors = new WeakMap()

/** Whether a track shows a shared screen. Firefox names the source in a setting of its own. @param {MediaStreamTrack} track */
function isScreen (track) {
  const { displaySurface, mediaSource } = /** @type {any} */ (track.getSettings())
  return !!displaySurface || /screen|window|browser/.test(mediaSource)
}

/**
 * Makes muting the old track also mute the new one, now and later, because the application's stream
 * still holds the old track. We must not replace the track in that stream: applications take it
 * from there to stop it, or to switch back after sharing the screen.
 * @param {MediaStreamTrack} old
 * @param {MediaStreamTrack} track
 */
function forwardMuting (old, track) {
  if (old === track) return
  if (successors.delete(track)) Reflect.deleteProperty(track, 'enabled')
  successors.set(old, track)
  predecessors.set(track, new Set(predecessors.get(track)).add(old))
  // Somebody whose camera is off still wants a shared screen to be seen.
  if (isScreen(track)) return
  track.enabled &&= old.enabled
  const prototype = Object.getPrototypeOf(old)
  Object.defineProperty(old, 'enabled', {
    configurable: true,
    get: () => Reflect.get(prototype, 'enabled', old),
    set (enabled) {
      Reflect.set(prototype, 'enabled', enabled, old)
      track.enabled = enabled
    }
  })
}

/** @param {any} signal @returns {signal is Signal} */
function isSignal (signal) {
  const isListed = (/** @type {any} */ one) => typeof one?.key === 'string' && (one.mids === null || Array.isArray(one.mids))
  if (typeof signal?.id !== 'string') return false
  if (Array.isArray(signal.streams)) return signal.streams.length <= MAX_STREAMS && signal.streams.every(isListed)
  if (signal.description) return ['offer', 'answer'].includes(signal.description.type) && typeof signal.description.sdp === 'string'
  return signal.streams === null || !!signal.candidate || signal.turn === true
}

/** Validates `meta` and returns a copy, so that later changes to the original are not sent. @param {unknown} meta */
function checkedMeta (meta) {
  if (meta === undefined) return undefined
  let json
  try {
    json = JSON.stringify(meta, (_, value) => {
      const kind = Object.prototype.toString.call(value).slice(8, -1)
      if (['Object', 'Array', 'String', 'Boolean', 'Null', 'Undefined'].includes(kind) || Number.isFinite(value)) return value
      throw new Error(`it has ${kind === 'Number' ? value : `a value of type ${kind}`}`)
    })
  } catch (cause) {
    throw failure('bad_value', `JSON cannot carry meta: ${/** @type {Error} */ (cause).message}`, cause)
  }
  if (new Blob([json]).size > MAX_META_BYTES) throw failure('too_long', `meta may have ${MAX_META_BYTES} bytes of JSON at most`)
  return JSON.parse(json)
}

/** @param {string} name @param {unknown} value */
function checkedOptions (name, value) {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) throw invalid(`${name} takes options, such as { to: address }`)
  // Trystero, a similar library, has `target` in place of `to`.
  const { meta, target, to = target } = /** @type {any} */ (value)
  // Without a receiver the call concerns everybody, which must not be the result of a missing value or a misspelt option.
  const other = Object.keys(value).find(key => key !== 'meta')
  if (to === undefined && other !== undefined) {
    const fault = other === 'to' || other === 'target' ? `the option "${other}" is undefined` : `there is no option "${other}"`
    throw invalid(`${name}: ${fault}. Name the receivers in "to", or leave it out for everybody.`)
  }
  /** @type {string[] | undefined} */
  const addresses = to === undefined ? undefined : [to].flat()
  if (addresses?.some(one => typeof one !== 'string' || !/^[0-9a-f]{40}$/i.test(one))) throw invalid('"to" must be addresses of 40 hex digits')
  return { meta, to: addresses?.map(one => one.toLowerCase()) }
}

/** @param {RTCIceServer[]} servers @param {boolean} relayOnly */
function connect (servers, relayOnly) {
  const make = (/** @type {RTCIceServer[]} */ iceServers) =>
    new RTCPeerConnection({ iceServers, iceTransportPolicy: relayOnly ? 'relay' : 'all', bundlePolicy: 'max-bundle' })
  try {
    return make(servers)
  } catch {
    // Some builds of WebKit refuse `?transport=` (WebKit bug 320931). Try again with only those
    // URLs that mean the same without it.
    const bare = (/** @type {string} */ url) => !url.includes('?') || url.endsWith('tcp') === url.startsWith('turns') ? url.split('?')[0] : []
    return make(servers.map(server => ({ ...server, urls: [server.urls].flat().flatMap(bare) })).filter(({ urls }) => urls.length > 0))
  }
}

/**
 * The WebRTC connection of one attempt. Its negotiation steps run one after the other, so making an
 * offer never overlaps with handling one.
 */
class Connection {
  /** @type {RTCPeerConnection | undefined} */
  rtc
  /** A transceiver for each track that is sent. @type {Map<Source, (RTCRtpTransceiver | undefined)[]>} */
  #sending = new Map()
  /** Transceivers that have carried their track. @type {Set<RTCRtpTransceiver>} */
  #started = new Set()
  /**
   * The polite side's turn to offer. It is `asked` while a request waits to be granted, and `lent`
   * on the other side from the grant until the offer has arrived.
   * @type {'asked' | 'lent' | undefined}
   */
  #turn
  /** The transceivers of removed streams, which later streams reuse. @type {RTCRtpTransceiver[]} */
  #idle = []
  #steps = Promise.resolve()
  #isClosed = false
  #pair

  /** @param {Pair} pair @param {Owner} owner */
  constructor (pair, { peer, relayOnly }) {
    this.#pair = pair
    this.#steps = peer.iceServers().then(iceServers => {
      if (this.#isClosed) return
      const rtc = this.rtc = connect(iceServers, relayOnly)
      rtc.onicecandidate = ({ candidate }) => { if (candidate) pair.send({ candidate: candidate.toJSON() }) }
      rtc.onconnectionstatechange = rtc.oniceconnectionstatechange = () => pair.update()
      rtc.onnegotiationneeded = () => this.#step(() => this.isStable && this.#offer(rtc))
      // Browsers may never connect after they roll back a first offer, so only the impolite side
      // makes it. This unused data channel gives that offer an SDP section.
      if (!pair.isPolite) rtc.createDataChannel('', { negotiated: true, id: 0 })
      pair.update()
    }).catch(cause => { if (!this.#isClosed) pair.fail('network', 'no connection can be made', cause) })
  }

  /** The state of the connection. Firefox before 113 reports only the state of ICE. */
  get state () { return this.rtc?.connectionState ?? this.rtc?.iceConnectionState.replace('completed', 'connected') }

  get isStable () { return this.rtc?.signalingState === 'stable' && !this.#turn }

  /**
   * Queues a step of the negotiation. If it throws, the pair starts a new connection.
   * @param {(rtc: RTCPeerConnection) => unknown} work
   */
  #step (work) {
    this.#steps = this.#steps.then(async () => {
      if (this.rtc && !this.#isClosed) await work(this.rtc)
      if (this.rtc && !this.#isClosed) this.#pair.update()
    }).catch(cause => { if (!this.#isClosed) this.#pair.fail('bad_value', 'its description cannot be used', cause) })
  }

  /** Makes the offer or the answer, whichever is due. @param {RTCPeerConnection} rtc */
  async #describe (rtc) {
    await rtc.setLocalDescription()
    if (!this.#isClosed) this.#pair.send({ description: rtc.localDescription?.toJSON() })
  }

  /**
   * Makes an offer, or asks for the turn to do so if we are the polite side and take turns.
   * @param {RTCPeerConnection} rtc
   */
  #offer (rtc) {
    if (!this.#pair.isPolite || !this.#pair.takesTurns) return this.#describe(rtc)
    this.#turn = 'asked'
    this.#pair.send({ turn: true })
  }

  /**
   * Handles an offer, an answer, an ICE candidate, or a `turn`. The last is a request if the polite
   * side sends it, and otherwise the grant.
   * @param {Signal} signal
   */
  receive ({ description, candidate, turn }) {
    const { isPolite } = this.#pair
    this.#step(async rtc => {
      if (description) {
        const isOffer = description.type === 'offer'
        if (isOffer && rtc.signalingState !== 'stable' && !isPolite) return
        await rtc.setRemoteDescription(description)
        if (isOffer) await this.#describe(rtc)
        if (isOffer && !isPolite) this.#turn = undefined
      } else if (!turn) {
        // A candidate may belong to an offer that was ignored. If none works, the pair starts again.
        await rtc.addIceCandidate(candidate).catch(() => {})
      } else if (!isPolite) {
        this.#turn = 'asked'
      } else if (this.#turn) {
        this.#turn = undefined
        await this.#describe(rtc)
      }
      // Grant a waiting request for the turn, once our own offer has been answered.
      if (isPolite || this.#turn !== 'asked' || rtc.signalingState !== 'stable') return
      this.#turn = 'lent'
      this.#pair.send({ turn: true })
    })
  }

  /** Adds and removes transceivers, so that the connection sends exactly these sources. @param {Source[]} sources */
  carry (sources) {
    const { rtc } = this
    if (!rtc || (this.#pair.isPolite && !rtc.currentRemoteDescription)) return
    for (const [source, transceivers] of this.#sending) {
      if (sources.includes(source) && source.tracks.every((track, at) => this.#fits(track, transceivers[at]))) continue
      this.#sending.delete(source)
      for (const transceiver of transceivers.filter(one => !!one)) {
        transceiver.direction = 'inactive'
        transceiver.sender.replaceTrack(null).catch(() => {})
        this.#started.delete(transceiver)
        this.#idle.push(transceiver)
      }
    }
    for (const source of sources.filter(source => !this.#sending.has(source) && source.tracks.some(isLive))) {
      // Put the tracks into one stream, because browsers play the tracks of a stream in sync.
      const together = new MediaStream()
      this.#sending.set(source, source.tracks.map(track => isLive(track) ? this.#transceiverFor(rtc, track, together) : undefined))
    }
  }

  /**
   * Whether a track still matches its transceiver, or its lack of one. A track that ended before it was sent must be left out, because a
   * video element would wait for its first frame and play no sound.
   * @param {MediaStreamTrack} track
   * @param {RTCRtpTransceiver | undefined} transceiver
   */
  #fits (track, transceiver) {
    if (!transceiver) return !isLive(track)
    if (isLive(track) && this.state === 'connected' && transceiver.currentDirection === 'sendonly') this.#started.add(transceiver)
    return isLive(track) || this.#started.has(transceiver)
  }

  /** @param {RTCPeerConnection} rtc @param {MediaStreamTrack} track @param {MediaStream} stream */
  #transceiverFor (rtc, track, stream) {
    const at = this.#idle.findIndex(idle => idle.receiver.track.kind === track.kind && idle.currentDirection === 'inactive')
    if (at < 0) return rtc.addTransceiver(track, { direction: 'sendonly', streams: [stream] })
    const [transceiver] = this.#idle.splice(at, 1)
    transceiver.direction = 'sendonly'
    transceiver.sender.setStreams?.(stream)
    transceiver.sender.replaceTrack(track).catch(() => {})
    return transceiver
  }

  /**
   * Returns the key of a source, and the ids of the SDP sections that carry it once the other side has agreed to them.
   * @param {Source} source
   */
  describe (source) {
    const all = this.#sending.get(source)
    const used = all?.filter(one => !!one)
    return {
      key: `${source.key} ${all?.map(one => one?.mid) ?? ''}`,
      mids: used?.every(one => one.currentDirection === 'sendonly') ? used.map(one => String(one.mid)) : null
    }
  }

  /**
   * Switches the sender to the track that is now at this index of the source.
   * @param {Source} source @param {number} at
   */
  async replace (source, at) {
    await this.#sending.get(source)?.[at]?.sender.replaceTrack(source.tracks[at]).catch(error => {
      if (!this.#isClosed) throw failure('bad_value', `the track cannot be sent: ${error.message}`, error)
    })
  }

  close () {
    this.#isClosed = true
    this.rtc?.close()
  }
}

/** The signalling and the connection between this peer and one other member. */
class Pair {
  /** @type {Connection | undefined} */
  connection
  /** Whether the other side has sent `turns: true`. */
  takesTurns = false
  #owner
  #address
  #id = newId()
  /** The id of the other side's attempt, once that side is known to have a `Media`. @type {string | null} */
  #remoteId = null
  /** The last list of streams that we sent to the other side, as JSON. */
  #lastSentList = ''
  /** @type {Map<string, { stream: MediaStream, meta: unknown }>} */
  #streams = new Map()
  /**
   * The scheduled restart. `time` is its delay before any doubling.
   * @type {{ timer: ReturnType<typeof setTimeout>, time: number } | undefined}
   */
  #restart
  #restarts = 0
  #hasFailed = false
  #isClosed = false

  /** @param {Owner} owner @param {string} address */
  constructor (owner, address) {
    this.#owner = owner
    this.#address = address
    this.isPolite = owner.peer.address < address
  }

  /**
   * Sends a signal to the other side. If it is not delivered, the pair starts again.
   * @param {object} fields
   */
  send (fields) {
    const id = this.#id
    const lost = () => {
      this.#hasFailed ||= id === this.#id
      this.watch()
    }
    const sent = this.#owner.channel.send({ id, to: this.#remoteId, ...fields }, { to: this.#address })
    sent.then(({ result }) => { if (result !== 'delivered') lost() }, lost)
  }

  /** Brings the connection and the other side up to date with the streams of this peer. */
  update () {
    if (this.#isClosed) return
    const sources = [...this.#owner.sources.values()]
      .filter(({ to, except, isOver }) => !isOver && !except.has(this.#address) && (to?.includes(this.#address) ?? true))
    this.connection?.carry(sources)
    const streams = sources.map(source => ({ key: source.key, meta: source.meta, mids: null, ...this.connection?.describe(source) }))
    const list = JSON.stringify(streams)
    if (list !== this.#lastSentList) this.send({ streams, turns: true })
    this.#lastSentList = list
    if (sources.length > 0) this.#connectIfImpolite()
    this.watch()
  }

  #connectIfImpolite () {
    if (this.#remoteId && !this.isPolite && !this.#isClosed) this.connection ??= new Connection(this, this.#owner)
  }

  /**
   * Handles a signal. A list of streams with a new `id`, or a goodbye, ends the current connection.
   * Other signals count only if they belong to the current attempt of both sides.
   * @param {Signal} signal
   */
  receive (signal) {
    const { id, to, streams } = signal
    if (streams === undefined) {
      if (id !== this.#remoteId || to !== this.#id) return
      this.connection ??= new Connection(this, this.#owner)
      return this.connection.receive(signal)
    }
    if (id !== this.#remoteId || !streams) {
      this.#hangUp()
      this.#remoteId = streams && id
    }
    this.takesTurns = signal.turns === true
    if (streams) this.update()
    if (streams?.length) this.#connectIfImpolite()
    this.#updateRemoteStreams(streams ?? [], to === this.#id)
    this.watch()
  }

  /**
   * Emits `streamend` for each stream that is no longer listed, and `stream` for each new one whose
   * tracks have arrived.
   * @param {Listed[]} listed @param {boolean} isCurrent whether the listed SDP sections belong to the current connection
   */
  #updateRemoteStreams (listed, isCurrent) {
    const from = this.#address
    for (const [key, { stream, meta }] of this.#streams) {
      if (listed.some(one => one.key === key)) continue
      this.#streams.delete(key)
      this.#owner.emit('streamend', stream, { from, meta })
      // The stream's tracks may carry another stream later.
      for (const track of stream.getTracks()) stream.removeTrack(track)
    }
    for (const { key, meta, mids } of listed) {
      const transceivers = this.connection?.rtc?.getTransceivers() ?? []
      const tracks = transceivers.filter(one => one.mid !== null && mids?.includes(one.mid)).map(one => one.receiver.track)
      if (!isCurrent || tracks.length === 0 || this.#streams.has(key)) continue
      const stream = new MediaStream(tracks)
      this.#streams.set(key, { stream, meta })
      this.#owner.emit('stream', stream, { from, meta })
    }
  }

  /** @param {string} code @param {string} what @param {any} cause */
  fail (code, what, cause) {
    const from = this.#address
    this.#hasFailed = true
    this.watch()
    this.#owner.emit('error', failure(code, `media with ${from}: ${what}: ${cause.message}`, cause), { from })
  }

  /** Schedules a restart with fresh ICE servers, which is cancelled if the connection recovers. This also handles a change of network. */
  watch () {
    const time = this.#restartDelay()
    if (time === this.#restart?.time) return
    clearTimeout(this.#restart?.timer)
    if (time === undefined) {
      this.#restart = undefined
      if (this.connection) this.#restarts = 0
      return
    }
    const timer = setTimeout(() => {
      const [from, hasTried] = [this.#address, !!this.connection]
      this.#hangUp()
      this.#id = newId()
      this.#restarts++
      this.update()
      // Report the failure only once, at the second restart in a row.
      if (this.#restarts !== 2 || !hasTried) return
      const advice = 'It is tried again. Without a direct path it needs a TURN server, such as that of "tracker --turn".'
      this.#owner.emit('error', failure('unreachable', `media with ${from}: no connection. ${advice}`), { from })
    }, time * 2 ** Math.min(this.#restarts, 3))
    this.#restart = { timer, time }
  }

  /**
   * Returns how long the current state may last before a restart, or `undefined` if none is needed.
   */
  #restartDelay () {
    if (this.#isClosed) return undefined
    const state = this.connection?.state
    if (this.#hasFailed || state === 'failed' || state === 'closed') return RESTART_DELAY_MS
    if (state === 'disconnected') return DISCONNECTED_TIMEOUT_MS
    return !this.connection || (state === 'connected' && this.connection.isStable) ? undefined : NEGOTIATION_TIMEOUT_MS
  }

  #hangUp () {
    this.connection?.close()
    clearTimeout(this.#restart?.timer)
    this.connection = this.#restart = undefined
    this.#hasFailed = false
    this.#lastSentList = ''
    this.#updateRemoteStreams([], false)
  }

  /** @param {boolean} saysGoodbye */
  close (saysGoodbye) {
    this.#isClosed = true
    if (saysGoodbye) this.send({ streams: null })
    this.#hangUp()
  }
}

/**
 * The public class, which keeps one `Pair` for each other member. media.d.ts documents its methods.
 */
export class Media {
  /** @type {Owner} */
  #owner
  /** @type {Map<string, Pair>} */
  #pairs = new Map()
  /** @type {Map<string, { callback: Function, once: boolean }[]>} */
  #listeners = new Map(EVENTS.map(name => [name, []]))
  /** The streams that arrived while there was no listener, with their contexts. @type {Map<unknown, object>} */
  #pendingStreams = new Map()
  #isClosed = false

  /** @param {Peer} peer @param {{ relayOnly?: boolean }} [options] */
  constructor (peer, { relayOnly = peer?.relayOnly, ...unknown } = {}) {
    for (const name in unknown) throw invalid(`Media has no option "${name}". Its only option is "relayOnly".`)
    if (typeof peer?.channel !== 'function') throw invalid('Media needs a peer: new Media(new Easypeers(topic))')
    if (typeof RTCPeerConnection !== 'function') throw failure('unsupported', 'easypeers/media needs a browser with WebRTC')
    const channel = peer.channel(CHANNEL_NAME)
    if (channelsInUse.has(channel)) throw invalid('this peer has a Media already. Use that one, or close it first.')
    channelsInUse.add(channel)
    this.#owner = { peer, channel, relayOnly: !!relayOnly, sources: new Map(), emit: this.#emit }
    peer.members().forEach(this.#onJoin)
    peer.on('join', this.#onJoin).on('leave', this.#onLeave)
    channel.on('message', this.#onSignal)
  }

  // Vue puts objects of the type `Object` behind a Proxy, which would hide the private fields.
  get [Symbol.toStringTag] () { return 'Media' }

  #onJoin = (/** @type {{ address: string }} */ { address }) => {
    if (!this.#pairs.has(address)) this.#pairs.set(address, new Pair(this.#owner, address))
    this.#pairs.get(address)?.update()
  }

  #onLeave = (/** @type {{ address: string }} */ { address }) => {
    const pair = this.#pairs.get(address)
    this.#pairs.delete(address)
    pair?.close(false)
  }

  #onSignal = (/** @type {unknown} */ signal, /** @type {{ from: string }} */ { from }) => {
    // A signal from a member that is not listed yet is dropped. We greet that member at its `join`, and it then repeats its signals.
    if (isSignal(signal)) this.#pairs.get(from)?.receive(signal)
    else this.#emit('error', failure('bad_value', `media with ${from}: it sent a malformed signal`), { from })
  }

  /** @type {Owner['emit']} */
  #emit = (name, value, context) => {
    const listeners = this.#listeners.get(name) ?? []
    if (name === 'stream' && listeners.length === 0) this.#pendingStreams.set(value, context)
    if (name === 'streamend' && this.#pendingStreams.delete(value)) return
    if (name === 'error' && listeners.length === 0) console.warn(`easypeers: ${/** @type {Error} */ (value).message}`)
    this.#listeners.set(name, listeners.filter(({ once }) => !once))
    for (const { callback } of listeners) {
      try {
        callback.call(this, value, context)
      } catch (error) {
        queueMicrotask(() => { throw error })
      }
    }
  }

  /** @param {string} name @param {Function} callback */
  on (name, callback) { return this.#add(name, callback, false) }

  /** @param {string} name @param {Function} callback */
  once (name, callback) { return this.#add(name, callback, true) }

  /** @param {string} name @param {Function} callback */
  addListener (name, callback) { return this.on(name, callback) }

  /** @param {string} name @param {Function} callback */
  removeListener (name, callback) { return this.off(name, callback) }

  /** @param {string} name @param {Function} callback @param {boolean} once */
  #add (name, callback, once) {
    const listeners = this.#listeners.get(name)
    if (!listeners) throw invalid(`Media has no event "${name}". There are: ${EVENTS.join(', ')}.`)
    if (typeof callback !== 'function') throw invalid('a listener must be a function')
    this.#listeners.set(name, [...listeners, { callback, once }])
    if (name === 'stream') {
      queueMicrotask(() => {
        for (const [stream, context] of [...this.#pendingStreams]) if (this.#pendingStreams.delete(stream)) this.#emit(name, stream, context)
      })
    }
    return this
  }

  /** @param {string} name @param {Function} [callback] */
  off (name, callback) {
    const listeners = this.#listeners.get(name)
    if (listeners) this.#listeners.set(name, listeners.filter(other => !!callback && other.callback !== callback))
    return this
  }

  /** @param {MediaStream} stream @param {object} [options] */
  addStream (stream, options = {}) {
    const { sources } = this.#owner
    if (this.#isClosed) throw failure('closed', 'this Media is closed')
    if (typeof stream?.getTracks !== 'function') throw invalid('addStream needs a MediaStream. If you have a promise of one, await it.')
    const tracks = stream.getTracks().filter(isLive)
    if (tracks.length === 0) throw failure('ended', 'the stream has no live track. Get a new one, for example with getUserMedia.')
    const { meta, to } = checkedOptions('addStream', options)
    if (sources.size === MAX_STREAMS) for (const [other, { isOver }] of sources) if (isOver) sources.delete(other)
    if (!sources.has(stream) && sources.size === MAX_STREAMS) throw failure('too_long', `a member sends ${MAX_STREAMS} streams at most`)
    sources.set(stream, { key: newId(), tracks, meta: checkedMeta(meta), to, except: new Set(), isOver: false })
    for (const track of tracks) track.addEventListener('ended', this.#onEnded)
    this.#update()
  }

  /**
   * Handles the end of a track, because a camera was unplugged or the user has stopped sharing the
   * screen. The timeout lets the application's own listener replace the track first, and receivers
   * then notice nothing. If the application does so later, they get the stream again as a new one.
   */
  #onEnded = () => setTimeout(() => {
    for (const source of this.#owner.sources.values()) source.isOver = !source.tracks.some(isLive)
    this.#update()
  })

  /** @param {MediaStream} stream @param {object} [options] */
  removeStream (stream, options) {
    const { sources } = this.#owner
    // Ignore a number, because `streams.forEach` passes an index as the second argument.
    const { to } = checkedOptions('removeStream', options === undefined || typeof options === 'number' ? {} : options)
    if (to) for (const address of to) sources.get(stream)?.except.add(address)
    else sources.delete(stream)
    this.#update()
  }

  /** @param {MediaStreamTrack} old @param {MediaStreamTrack} track */
  async replaceTrack (old, track) {
    if (this.#isClosed) throw failure('closed', 'this Media is closed')
    const sending = () => [...this.#owner.sources.values()].filter(({ tracks }) => tracks.includes(old))
    // The application may name a track that has been replaced before, so follow its successors.
    for (let next; sending().length === 0 && (next = successors.get(old));) old = next
    const sources = sending()
    if (sources.length === 0) throw invalid('replaceTrack: the first track is in no stream that was added')
    if (track?.kind !== old.kind) throw invalid(`replaceTrack: the second track must be of the kind "${old.kind}" too`)
    if (!isLive(track)) throw failure('ended', 'the new track has ended. Get a new one, for example with getUserMedia.')
    forwardMuting(old, track)
    track.addEventListener('ended', this.#onEnded)
    const replaced = sources.flatMap(source => {
      const at = source.tracks.indexOf(old)
      source.tracks[at] = track
      source.isOver = false
      return [...this.#pairs.values()].map(({ connection }) => connection?.replace(source, at))
    })
    this.#update()
    await Promise.all(replaced)
  }

  #update () {
    for (const pair of this.#pairs.values()) pair.update()
  }

  close () {
    if (this.#isClosed) return
    this.#isClosed = true
    const { peer, channel, sources } = this.#owner
    peer.off('join', this.#onJoin).off('leave', this.#onLeave)
    channel.off('message', this.#onSignal)
    channelsInUse.delete(channel)
    sources.clear()
    for (const pair of this.#pairs.values()) pair.close(true)
    this.#pairs.clear()
  }
}

export default Media
