// The demo page's controls for disturbing the mesh: they cut links (connections between two peers),
// add and remove peers, and pause the use of the tracker. Each reports what it broke, and then how
// the mesh *healed* by making new links.
//
// *Extra* peers are the additional peers that this tab runs besides the visitor's own (`me`). A
// link's `up` is its age, so a link with `up < took` was made after the fault.
import { holdDemoPeers } from './demo-peers.js'
import { byId, plural } from './dom.js'
import { addExtra, everyPeer, extras, graph, isPaused, labelOf, me, onChange, onJoin, refresh, removeExtras, setPaused } from './mesh.js'
import { offerUndo, showToast } from './toast.js'

/** @typedef {import('./graph.js').Link} Link */

const PEERS_ADDED_PER_CLICK = 4
const MAX_EXTRA_PEERS = 24
/** After this time, we assume that a peer has stopped looking for a new link. */
const LINK_SEARCH_MS = 15_000
/** If the mesh has not healed within this time, its healing is no longer reported. */
const HEALING_REPORT_TIMEOUT_MS = 60_000
/** How long the user can undo a click on the map before the link is cut. */
const UNDO_WINDOW_MS = 5000

/** The last fault that the user has caused, until the mesh has healed. @type {{ words: string, healed: (took: number) => string } | null} */
let broken = null
let brokenAt = -Infinity
/** Links that are about to be cut, as `a + b`. @type {Set<string>} */
export const linksToCut = new Set()

/** Whether links that end or begin now are most likely the result of one of these controls. */
export const isHealing = () => performance.now() - brokenAt < LINK_SEARCH_MS

/**
 * Announces a fault, and watches the mesh heal.
 * @param {string} words
 * @param {(took: number) => string} healed describes how the mesh has healed, or returns '' until it has
 */
function watch (words, healed) {
  broken = { words, healed }
  brokenAt = performance.now()
  showToast(words, HEALING_REPORT_TIMEOUT_MS)
  refresh()
}

function reportHealing () {
  if (!broken) return
  const took = performance.now() - brokenAt
  const how = broken.healed(took)
  if (how) showToast(`${broken.words} ${how}`)
  if (how || took > HEALING_REPORT_TIMEOUT_MS) broken = null
}

/**
 * Describes how long the healing took. A link was found through the mesh if one of its ends does not use the tracker.
 * @param {number} took
 * @param {Link[]} links
 */
function describeDuration (took, links) {
  const quiet = new Set(extras.filter(({ isQuiet }) => isQuiet).map(({ peer }) => peer.address))
  const byMesh = isPaused || links.every(({ a, b }) => quiet.has(a) || quiet.has(b))
  return `after ${(took / 1000).toFixed(1)} s${byMesh ? ', found through the mesh' : ''}.`
}

/** Cuts the link between two peers. One of them must be in this page. @param {string} one @param {string} another */
export async function cut (one, another) {
  const peer = everyPeer().find(({ address }) => address === one || address === another)
  const other = peer?.address === one ? another : one
  const words = peer === me ? `Link to ${labelOf(other)} cut.` : `Link between ${labelOf(one)} and ${labelOf(another)} cut.`
  if (!peer || !await peer.disconnect(other)) return
  watch(words, took => {
    const link = graph.links.find(({ a, b, up }) => (a === peer.address || b === peer.address) && up < took)
    // A peer may get no new link, because all other peers already have as many as they want.
    const isEnough = peer.wireCount >= peer.maxPeers || (peer.wireCount > 1 && took > LINK_SEARCH_MS)
    if (!link) return isEnough ? `${plural(peer.wireCount, 'link')} left, which is enough.` : ''
    const found = link.a === peer.address ? link.b : link.a
    const from = peer === me ? '' : ` from ${labelOf(peer.address)}`
    return `${found === other ? 'Linked again' : `New link${from} to ${labelOf(found)}`} ${describeDuration(took, [link])}`
  })
}

/**
 * Cuts a link after a delay, during which the user can undo it. The click may have been a mistake, and a peer cannot restore a particular link.
 * @param {string} a @param {string} b
 */
export function cutSoon (a, b) {
  const end = () => {
    clearTimeout(timer)
    linksToCut.delete(a + b)
    refresh()
  }
  const timer = setTimeout(() => {
    end()
    cut(a, b)
  }, UNDO_WINDOW_MS)
  const ends = [a, b].filter(address => address !== me.address).map(labelOf)
  offerUndo(`The link ${ends.length > 1 ? 'between' : 'to'} ${ends.join(' and ')} will be cut in ${UNDO_WINDOW_MS / 1000} s.`, () => {
    end()
    showToast('The link stays.')
  }, UNDO_WINDOW_MS)
  linksToCut.add(a + b)
  refresh()
}

function cutAny () {
  const neighbours = me.peers()
  if (neighbours.length) cut(me.address, neighbours[Math.floor(Math.random() * neighbours.length)].address)
}

function removeHalf () {
  const gone = extras.slice(0, Math.ceil(extras.length / 2))
  holdDemoPeers()
  removeExtras(gone)
  watch(`${plural(gone.length, 'peer')} removed.`, took => {
    const found = graph.links.filter(({ up }) => up < took)
    const linksOf = (/** @type {import('./mesh.js').Peer} */ { address }) => graph.paths.has(address) ? graph.nodes.get(address)?.links ?? 0 : -1
    // With two links each, no peer depends on a single link.
    const isWhole = everyPeer().every(peer => linksOf(peer) >= Math.min(2, extras.length))
    if (isWhole && found.length) return `${plural(found.length, 'new link')} ${describeDuration(took, found)}`
    return everyPeer().every(peer => linksOf(peer) >= Math.min(peer.maxPeers, graph.nodes.size - 1)) ? 'No new link is needed.' : ''
  })
}

function pause () {
  setPaused(!isPaused)
  byId('pause').classList.toggle('paused', isPaused)
  byId('pause-verb').textContent = isPaused ? 'Resume' : 'Pause'
  showToast(isPaused ? 'Cut a link now. Peers find new ones through their neighbours.' : 'This page uses the tracker again.')
}

function add () {
  const count = Math.min(PEERS_ADDED_PER_CLICK, MAX_EXTRA_PEERS - extras.length)
  for (let at = 0; at < count; at++) addExtra(false)
  showToast(count > 0 ? `${plural(count, 'peer')} started. This page now runs ${extras.length}.` : `This page runs at most ${MAX_EXTRA_PEERS} peers.`)
}

export function startMeshControls () {
  for (const [id, act] of Object.entries({ cut: cutAny, half: removeHalf, pause, add })) byId(id).addEventListener('click', act)
  onJoin(() => { broken = null })
  onChange(() => {
    reportHealing()
    const able = { cut: me.wireCount > 0, half: extras.length > 0, pause: true, add: true }
    for (const [id, isAble] of Object.entries(able)) byId(id).toggleAttribute('disabled', !isAble)
  })
}
