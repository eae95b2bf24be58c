// One member of a room, in a page. The fragment names its library: `trystero`, or the folder of a build of our package.
// Both do the same work behind `send(data, to)`.

/** @typedef {(data: string | Uint8Array, to?: string) => Promise<unknown>} Send */
/** With `latest`, values are sent with that option. */
/** @typedef {{ tracker: string, topic: string, withChannel?: boolean, latest?: boolean, maxPeers?: number }} Place */

const SMALL = 64
const FILE = 4_000_000
const FILES = 4

/** Pages of one browser share this clock. */
const now = () => performance.timeOrigin + performance.now()
/** @param {number} ms */
const sleep = ms => new Promise(resolve => setTimeout(resolve, ms))

/** @type {RTCPeerConnection[]} */
const connections = []
globalThis.RTCPeerConnection = class extends RTCPeerConnection {
  /** @param {RTCConfiguration} [configuration] */
  constructor (configuration) {
    super(configuration)
    connections.push(this)
  }
}
const open = () => connections.filter(connection => connection.connectionState === 'connected')

let sends = 0
const { send: sendOnChannel } = RTCDataChannel.prototype
RTCDataChannel.prototype.send = function (/** @type {any} */ data) {
  sends++
  sendOnChannel.call(this, data)
}
let duplicates = () => 0

let repeatAnnounce = () => {}
globalThis.WebSocket = class extends WebSocket {
  /** @param {string} text */
  send (text) {
    if (String(text).includes('"offers":[{')) repeatAnnounce = () => super.send(text)
    super.send(text)
  }
}

/** @type {Set<string>} */
const neighbours = new Set()
/** @type {Send} */
let send
/** Milliseconds that each streamed message took. @type {number[]} */
let delays = []
let files = 0
let onReply = () => {}
const reply = () => new Promise(resolve => { onReply = () => resolve(undefined) })

/** @param {string} peer */
function onConnect (peer) {
  neighbours.add(peer)
  // The link may be replaced while the room forms.
  send('hello', peer).catch(() => {})
}

/** @param {string | Uint8Array} data @param {string} from */
function onMessage (data, from) {
  if (typeof data !== 'string') {
    if (data.length === FILE && ++files % FILES === 0) send('reply', from)
  } else if (data === 'ping') send('reply', from)
  else if (data === 'reply' || data === 'hello') onReply()
  else delays.push(now() - Number(data))
}

/** Sends on a channel. @type {(value: object) => Promise<unknown>} */
let publish
const values = { count: 0, at: 0 }
/** How often the last value of a talk has arrived. */
let ends = 0
/** @param {{ sent?: number, end?: boolean }} value */
function onValue ({ sent, end }) {
  if (end) ends++
  if (sent) delays.push(now() - sent)
  else Object.assign(values, { count: values.count + 1, at: now() })
}
/** The length of the list of members, and when it last changed. */
const list = { count: 0, at: 0 }
/** @param {number} count */
const onList = count => Object.assign(list, { count, at: now() })

const name = location.hash.slice(1)
const library = await import(name === 'trystero' ? '/trystero.js' : `/${name}/easypeers.mjs`)

/** @param {Place} place @returns {Send} */
function joinEasypeers ({ tracker, topic, withChannel, latest, maxPeers }) {
  const peer = new library.Easypeers(topic, { trackers: tracker, iceServers: [], ...maxPeers && { maxPeers } })
  peer.on('connect', onConnect).on('disconnect', (/** @type {string} */ address) => neighbours.delete(address))
  peer.on('message', (/** @type {any} */ event) => onMessage(event.binary ? event.data : event.message, event.from))
  duplicates = () => peer.stats().duplicates
  if (withChannel) {
    const channel = peer.channel('burst').on('message', onValue)
    publish = value => channel.send(value, { latest: Boolean(latest) })
    for (const event of ['join', 'leave']) peer.on(event, () => onList(peer.members().length))
  }
  return (data, to) => to ? peer.send(to, data) : peer.send(data)
}

/** @param {Place} place @returns {Send} */
function joinTrystero ({ tracker, topic }) {
  const room = library.joinRoom({ appId: 'bench', relayConfig: { urls: [tracker] }, rtcConfig: { iceServers: [] } }, topic)
  room.onPeerJoin = (/** @type {string} */ id) => {
    onConnect(id)
    onList(neighbours.size)
  }
  room.onPeerLeave = (/** @type {string} */ id) => {
    neighbours.delete(id)
    onList(neighbours.size)
  }
  const burst = room.makeAction('burst')
  burst.onMessage = onValue
  publish = value => burst.send(value)
  const action = room.makeAction('data')
  action.onMessage = (/** @type {any} */ data, /** @type {any} */ { peerId }) => onMessage(data, peerId)
  return (data, target) => action.send(data, { target })
}

const first = () => [...neighbours][0]

/** @typedef {{ hertz: number, count: number, phase?: number }} Pace */

/** @param {Pace} pace @param {(at: number) => Promise<unknown>} sendOne */
async function paced ({ hertz, count, phase = 0 }, sendOne) {
  const start = now()
  const sent = []
  for (let at = 0; at < count; at++) {
    await sleep(start + (at + phase) * 1000 / hertz - now())
    sent.push(sendOne(at))
  }
  await Promise.all(sent)
  return now() - start
}

export const member = {
  /** @param {Place} place */
  join (place) {
    send = (name === 'trystero' ? joinTrystero : joinEasypeers)(place)
  },

  /** Milliseconds from joining to the greeting of a neighbour. @param {Place} place */
  async joinAndHear (place) {
    const start = now()
    member.join(place)
    await reply()
    return now() - start
  },

  /** Trystero makes one offer for each announce, and announces every two minutes. A room would take hours to fill. */
  repeatAnnounce: () => repeatAnnounce(),
  neighbours: () => neighbours.size,
  connections: () => open().length,

  /** Mean milliseconds from a direct message to its reply. @param {number} seconds */
  async roundTrips (seconds) {
    const start = now()
    let count = 0
    for (; now() < start + seconds * 1000; count++) {
      send('ping', first())
      await reply()
    }
    return (now() - start) / count
  },

  /** Sends small messages at a steady rate. @param {Pace & { direct?: boolean }} work */
  stream: work => paced(work, () => send(String(now()).padEnd(SMALL), work.direct ? first() : undefined)),

  /** The same with a pointer's place on a channel. Resolves to the milliseconds that it took. @param {Pace} pace */
  talk: pace => paced(pace, at => publish({ x: at % 1000, y: 1000 - at % 1000, sent: now(), ...at === pace.count - 1 && { end: true } })),

  ends: () => ends,

  counts: () => ({ sends, duplicates: duplicates() }),

  heard: () => delays.length,

  now,

  /** Sends these many small values at once. Resolves to when it began. @param {number} count */
  async burst (count) {
    const start = now()
    await Promise.all(Array.from({ length: count }, (_, at) => publish({ x: at, y: count - at })))
    return start
  },

  /** When the last of these many values arrived, or 0. @param {number} count */
  burstEnded: count => values.count === count ? values.at : 0,
  /** When the list of members reached this length, or 0. @param {number} count */
  listed: count => list.count === count ? list.at : 0,

  /** Makes this page an editor, with the calls of documents.js. @param {{ signaling: string, topic: string }} place */
  async openDocument (place) {
    const { editor } = await import(`/${name}/documents.js`)
    Object.assign(member, editor)
    editor.openDocument(place)
  },

  takeDelays () {
    const taken = delays
    delays = []
    return taken
  },

  /** Milliseconds for each MB, until the neighbour says that it has all files. */
  async sendFiles () {
    const file = new Uint8Array(FILE)
    for (let at = 0; at < FILE; at += 50_000) crypto.getRandomValues(file.subarray(at, at + 50_000))
    const start = now()
    for (let count = 0; count < FILES; count++) send(file, first())
    await reply()
    return (now() - start) / (FILES * FILE / 1e6)
  },

  /** Bytes sent so far on each open connection, with the 28 of IPv4 and UDP for each packet. */
  async wire () {
    return Promise.all(connections.map(async connection => {
      if (connection.connectionState !== 'connected') return 0
      const transport = [...(await connection.getStats()).values()].find(({ type }) => type === 'transport')
      return transport ? transport.bytesSent + 28 * transport.packetsSent : 0
    }))
  }
}
Object.assign(globalThis, { member })
