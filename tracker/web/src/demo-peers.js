// Demo peers, for a visitor who is alone. They start when the tracker says that nobody else is here, and leave as people join.
import { byId, plural, setText } from './dom.js'
import { addExtra, extras, graph, isPaused, me, onChange, onJoin, removeExtras, strangers } from './mesh.js'
import { prefer, preferences } from './storage.js'

/** With so few links, not everybody is everybody's neighbour. Phones run fewer. */
const DEMO = matchMedia('(max-width: 40rem), (pointer: coarse)').matches ? { peers: 10, links: 3 } : { peers: 12, links: 4 }
/** Without WebRTC, each link within this page takes two WebSockets of the tracker, so the page runs only this many demo peers. */
const PEERS_WITHOUT_WEBRTC = 3
/** If demo peers have had only the fallback for this many milliseconds, we assume that WebRTC is blocked. */
const WEBRTC_TIMEOUT = 20_000
/** Demo peers that leave for each person who joins. */
const PLACES = 4
/** Milliseconds between two demo peers that start. */
const PACE = 200
/** In a hidden page, they run no longer than this. */
const UNSEEN = 60_000

/** The timer of the next demo peer. */
let starting = 0
let unseen = 0

export const demoPeers = () => extras.filter(({ isDemo }) => isDemo)

function mostDemoPeers () {
  const links = demoPeers().flatMap(({ peer }) => peer.peers())
  const isBlocked = links.every(({ transport }) => transport === 'websocket') && links.some(({ up }) => up > WEBRTC_TIMEOUT)
  return !globalThis.RTCPeerConnection || isBlocked ? PEERS_WITHOUT_WEBRTC : DEMO.peers
}

function startNext () {
  starting = 0
  if (isPaused || !preferences.demo || strangers().length || demoPeers().length >= mostDemoPeers()) return
  const peer = addExtra(true, { maxPeers: DEMO.links })
  const told = new Set()
  peer.on('message', ({ direct, from }) => {
    // Only once, because a program may answer.
    if (!direct || told.has(from)) return
    told.add(from)
    peer.send(from, 'I am a demo peer. Nobody reads what you write to me.').catch(() => {})
  })
  starting = window.setTimeout(startNext, PACE)
}

function stop () {
  clearTimeout(starting)
  starting = 0
  removeExtras(demoPeers())
}

/**
 * Once they have met, demo peers stop using the tracker. Then they cost it nothing, and it introduces nobody to them. They leave one
 * at a time, because their neighbours have to find other links.
 */
function tend () {
  const demo = demoPeers()
  // Parts of a mesh that do not know each other only meet through the tracker.
  const isWhole = !starting && demo.every(({ peer }) => graph.paths.has(peer.address))
  // Browsers report a socket that is closed before it is open as an error.
  const settled = demo.filter(({ peer, isQuiet }) => isQuiet || peer.status().trackers)
  for (const extra of isPaused ? [] : settled) {
    const isQuiet = isWhole && extra.peer.wireCount > (extra.isQuiet ? 0 : 1)
    if (isQuiet === extra.isQuiet) continue
    extra.isQuiet = isQuiet
    if (isQuiet) extra.peer.pauseTrackers()
    else extra.peer.resumeTrackers()
  }
  if (demo.length > Math.max(0, mostDemoPeers() - PLACES * strangers().length)) removeExtras(settled.slice(0, 1))
}

export function startDemo () {
  onJoin(stop)
  onChange(() => {
    // The reason may go on with why the last connection failed.
    if (!starting && !extras.length && !document.hidden && me.status().reason.startsWith('nobody else is here yet')) startNext()
    byId('demo').hidden = !demoPeers().length
    setText(byId('demo-count'), plural(demoPeers().length, 'demo peer'))
  })
  setInterval(() => { if (!document.hidden) tend() }, 1000)
  byId('end-demo').addEventListener('click', () => {
    prefer({ demo: false })
    stop()
  })
  document.addEventListener('visibilitychange', () => {
    clearTimeout(unseen)
    if (document.hidden) unseen = window.setTimeout(stop, UNSEEN)
  })
}
