// Demo peers, for a visitor who is alone. They start when the tracker says that nobody else is here, and leave as people join.
import { byId, plural, setText } from './dom.js'
import { addExtra, extras, graph, isPaused, me, onChange, onJoin, removeExtras, remoteMembers } from './mesh.js'
import { prefer, preferences } from './storage.js'

/** The number of demo peers, and of links for each. With so few links, not all peers are neighbours of each other. Phones run fewer. */
const DEMO_MESH = matchMedia('(max-width: 40rem), (pointer: coarse)').matches ? { peers: 10, links: 3 } : { peers: 12, links: 4 }
/** Without WebRTC, each link within this page takes two WebSockets of the tracker, so the page runs only this many demo peers. */
const MAX_PEERS_WITHOUT_WEBRTC = 3
/** If demo peers have had only the fallback for this long, we assume that WebRTC is blocked. */
const WEBRTC_TIMEOUT_MS = 20_000
/** The number of demo peers that leave for each person who joins. */
const PEERS_REPLACED_PER_PERSON = 4
/** The interval between the starts of two demo peers. */
const START_INTERVAL_MS = 200
/** Demo peers stop when the tab has been hidden for this long. */
const HIDDEN_TIMEOUT_MS = 60_000

/** The timer that starts the next demo peer. */
let startTimer = 0
let hiddenTimer = 0

export const demoPeers = () => extras.filter(({ isDemo }) => isDemo)

function maxDemoPeers () {
  const links = demoPeers().flatMap(({ peer }) => peer.peers())
  const isBlocked = links.every(({ transport }) => transport === 'websocket') && links.some(({ up }) => up > WEBRTC_TIMEOUT_MS)
  return !globalThis.RTCPeerConnection || isBlocked ? MAX_PEERS_WITHOUT_WEBRTC : DEMO_MESH.peers
}

function startNext () {
  startTimer = 0
  if (isPaused || !preferences.demo || remoteMembers().length || demoPeers().length >= maxDemoPeers()) return
  const peer = addExtra(true, { maxPeers: DEMO_MESH.links })
  const repliedTo = new Set()
  peer.on('message', ({ direct, from }) => {
    // Each sender gets this reply only once, because a program might answer it and start a loop.
    if (!direct || repliedTo.has(from)) return
    repliedTo.add(from)
    peer.send(from, 'I am a demo peer. Nobody reads what you write to me.').catch(() => {})
  })
  startTimer = window.setTimeout(startNext, START_INTERVAL_MS)
}

function stop () {
  clearTimeout(startTimer)
  startTimer = 0
  removeExtras(demoPeers())
}

/**
 * Pauses and resumes the demo peers' use of the tracker, and removes surplus demo peers. Once they have met, they stop using the tracker,
 * so they cost it nothing and it introduces nobody to them. They leave one at a time, because their neighbours have to find other links.
 */
function maintainDemoPeers () {
  const demo = demoPeers()
  // Parts of a mesh that do not know each other only meet through the tracker.
  const isWhole = !startTimer && demo.every(({ peer }) => graph.paths.has(peer.address))
  // Browsers report a socket that is closed before it is open as an error.
  const settled = demo.filter(({ peer, isQuiet }) => isQuiet || peer.status().trackers)
  for (const extra of isPaused ? [] : settled) {
    const isQuiet = isWhole && extra.peer.wireCount > (extra.isQuiet ? 0 : 1)
    if (isQuiet === extra.isQuiet) continue
    extra.isQuiet = isQuiet
    if (isQuiet) extra.peer.pauseTrackers()
    else extra.peer.resumeTrackers()
  }
  if (demo.length > Math.max(0, maxDemoPeers() - PEERS_REPLACED_PER_PERSON * remoteMembers().length)) removeExtras(settled.slice(0, 1))
}

export function startDemo () {
  onJoin(stop)
  onChange(() => {
    // The status's reason may continue with the cause of the last failed connection, so only its beginning is compared.
    if (!startTimer && !extras.length && !document.hidden && me.status().reason.startsWith('nobody else is here yet')) startNext()
    byId('demo').hidden = !demoPeers().length
    setText(byId('demo-count'), plural(demoPeers().length, 'demo peer'))
  })
  setInterval(() => { if (!document.hidden) maintainDemoPeers() }, 1000)
  byId('end-demo').addEventListener('click', () => {
    prefer({ demo: false })
    stop()
  })
  document.addEventListener('visibilitychange', () => {
    clearTimeout(hiddenTimer)
    if (document.hidden) hiddenTimer = window.setTimeout(stop, HIDDEN_TIMEOUT_MS)
  })
}
