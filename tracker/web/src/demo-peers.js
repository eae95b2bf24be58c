// Runs *demo peers*: additional peers in this browser tab, which give a lone visitor of the demo
// page a mesh to look at. They start automatically in an empty room, or in the default room if only
// programs such as the terminal chat are there. They leave as people join.
//
// The *extra* peers of a tab are its demo peers and the peers that the visitor has added.
import { byId, plural, setText } from './dom.js'
import { addExtra, extras, graph, isPaused, me, onChange, onJoin, onLock, removeExtras, remoteMembers } from './mesh.js'
import { prefer, preferences, tab } from './storage.js'
import { showToast } from './toast.js'
import { DEFAULT_TOPIC } from './urls.js'

/** The number of demo peers, and of links for each. With so few links, not all peers are neighbours of each other. Phones run fewer. */
const DEMO_MESH = matchMedia('(max-width: 40rem), (pointer: coarse)').matches ? { peers: 10, links: 3 } : { peers: 12, links: 4 }
/** Without WebRTC, each link within this page takes two WebSockets of the tracker, so the page runs only this many demo peers. */
const MAX_PEERS_WITHOUT_WEBRTC = 3
/** If demo peers have had only WebSocket links for this long, we assume that WebRTC is blocked. */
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
/** Whether this page's own peer has the complete list of members. */
let hasJoined = false
/** Whether the visitor has removed peers in this room, which must then not be replaced unasked. */
let isHeld = false

export const demoPeers = () => extras.filter(({ isDemo }) => isDemo)

function maxDemoPeers () {
  const links = demoPeers().flatMap(({ peer }) => peer.peers())
  const isBlocked = links.every(({ transport }) => transport === 'websocket') && links.some(({ up }) => up > WEBRTC_TIMEOUT_MS)
  return !globalThis.RTCPeerConnection || isBlocked ? MAX_PEERS_WITHOUT_WEBRTC : DEMO_MESH.peers
}

const wantedDemoPeers = () => Math.max(0, maxDemoPeers() - PEERS_REPLACED_PER_PERSON * remoteMembers().length)

/**
 * Whether demo peers should start unasked. Somebody who opens another room that has members has
 * come to meet them. In the default room, the first visitor runs the demo peers for everybody.
 */
function isDemoWelcome () {
  // Links to demo peers would hide that the others refuse this page's password.
  if (isHeld || tab.password) return false
  const { code } = me.status()
  // These two codes take precedence over `alone`, but do not keep demo peers from linking.
  if (code === 'alone' || (['no_network', 'wrong_clock'].includes(code) && me.stats().members === 1)) return true
  const isOnlyVisitor = remoteMembers().every(({ isPerson, isExtra }) => !isPerson && !isExtra)
  return tab.topic === DEFAULT_TOPIC && hasJoined && me.wireCount > 0 && isOnlyVisitor
}

function startNext () {
  startTimer = 0
  if (isPaused || !preferences.demo || demoPeers().length >= wantedDemoPeers()) return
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

/** Starts no more demo peers until the visitor asks for them or changes the room. */
export function holdDemoPeers () {
  clearTimeout(startTimer)
  startTimer = 0
  isHeld = true
}

function stop () {
  clearTimeout(startTimer)
  startTimer = 0
  isHeld &&= !demoPeers().length
  removeExtras(demoPeers())
}

/**
 * Pauses and resumes the demo peers' use of the tracker, and removes surplus demo peers. Once they
 * are connected to each other, they stop using the tracker (`isQuiet`), so they put no load on it
 * and it introduces no newcomers to them. Surplus peers leave one at a time, because their
 * neighbours have to find other links.
 */
function maintainDemoPeers () {
  const demo = demoPeers()
  // Parts of a mesh that do not know each other only meet through the tracker.
  const isWhole = !startTimer && demo.every(({ peer }) => graph.paths.has(peer.address))
  // Leave peers alone while they connect to the tracker, because browsers log an error for a socket
  // that is closed before it is open.
  const settled = demo.filter(({ peer, isQuiet }) => isQuiet || peer.status().trackers)
  for (const extra of isPaused ? [] : settled) {
    // A peer leaves the tracker once it has two links, and returns when it has none or the mesh has
    // split.
    const isQuiet = isWhole && extra.peer.wireCount > (extra.isQuiet ? 0 : 1)
    if (isQuiet === extra.isQuiet) continue
    extra.isQuiet = isQuiet
    if (isQuiet) extra.peer.pauseTrackers()
    else extra.peer.resumeTrackers()
  }
  if (demo.length > wantedDemoPeers()) removeExtras(settled.slice(0, 1))
}

/** Shows how many peers this page runs besides its own, or offers to bring the demo peers back. */
function showCount () {
  const areAllDemo = demoPeers().length === extras.length
  byId('demo').hidden = !extras.length
  byId('no-demo').hidden = (preferences.demo && !isHeld) || extras.length > 0
  setText(byId('demo-count'), plural(extras.length, areAllDemo ? 'demo peer' : 'extra peer'))
  setText(byId('demo-place'), `${extras.length === 1 ? 'runs' : 'run'} in this page${areAllDemo ? ' until enough others come' : ''}.`)
}

/** Ends all extra peers. If some were demo peers, they stay off on later visits too. */
function removeAll () {
  if (demoPeers().length) prefer({ demo: false })
  stop()
  removeExtras(extras)
  showCount()
  byId('start-demo').focus()
}

function bringBack () {
  prefer({ demo: true })
  isHeld = false
  startNext()
  if (!extras.length) showToast(`Demo peers start when ${isPaused ? 'you resume the tracker' : 'you are alone in a room'}.`)
  showCount()
  byId('end-demo').focus()
}

export function startDemo () {
  onLock(stop)
  onJoin(peer => {
    stop()
    hasJoined = isHeld = false
    // The promise rejects only if the peer cannot reach its room or is closed.
    peer.joined().then(() => { hasJoined ||= peer === me }, () => {})
  })
  onChange(() => {
    if (!startTimer && !extras.length && !document.hidden && isDemoWelcome()) startNext()
    showCount()
  })
  setInterval(() => { if (!document.hidden) maintainDemoPeers() }, 1000)
  byId('end-demo').addEventListener('click', removeAll)
  byId('start-demo').addEventListener('click', bringBack)
  document.addEventListener('visibilitychange', () => {
    clearTimeout(hiddenTimer)
    if (document.hidden) hiddenTimer = window.setTimeout(stop, HIDDEN_TIMEOUT_MS)
  })
}
