// Ways to break the mesh. Each says what it broke, and then how the mesh healed.
import { byId, plural } from './dom.js'
import { addExtra, everyPeer, extras, graph, isPaused, labelOf, me, onChange, onJoin, refresh, removeExtras, setPaused } from './mesh.js'
import { news } from './toast.js'

/** @typedef {import('./graph.js').Link} Link */

const ADDED = 4
const MOST_EXTRAS = 24
/** A peer that found no new link in this time does without. */
const SEARCH = 15_000
/** What has not healed in this time is no longer reported. */
const HEALED = 60_000
/** How long a link that was chosen on the map can still be kept. */
const REGRET = 5000

/** What was broken last, until it has healed. @type {{ words: string, healed: (took: number) => string } | null} */
let broken = null
let brokenAt = -Infinity
/** Links that are about to be cut, as `a + b`. @type {Set<string>} */
export const ending = new Set()

/** Whether links that end or begin now are most likely the result of a verb. */
export const isHealing = () => performance.now() - brokenAt < SEARCH

/** @param {string} words @param {(took: number) => string} healed says how it has healed, or '' until it has */
function watch (words, healed) {
  broken = { words, healed }
  brokenAt = performance.now()
  news(words, { time: HEALED })
  refresh()
}

function tellHealing () {
  if (!broken) return
  const took = performance.now() - brokenAt
  const how = broken.healed(took)
  if (how) news(`${broken.words} ${how}`)
  if (how || took > HEALED) broken = null
}

/** The tracker had no part in a link if one of its ends does not use it. @param {number} took @param {Link[]} links */
function after (took, links) {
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
    // If all others have enough links, nobody looks for this peer.
    const isEnough = peer.wireCount >= peer.maxPeers || (peer.wireCount > 1 && took > SEARCH)
    if (!link) return isEnough ? `${plural(peer.wireCount, 'link')} left, which is enough.` : ''
    const found = link.a === peer.address ? link.b : link.a
    const from = peer === me ? '' : ` from ${labelOf(peer.address)}`
    return `${found === other ? 'Linked again' : `New link${from} to ${labelOf(found)}`} ${after(took, [link])}`
  })
}

/**
 * A click on the map may have been a mistake, and no peer can ask for a certain link. So the link stays for a while.
 * @param {string} a @param {string} b
 */
export function cutSoon (a, b) {
  const end = (/** @type {string} */ words) => {
    clearTimeout(timer)
    ending.delete(a + b)
    news(words)
    refresh()
  }
  const timer = setTimeout(() => {
    end('')
    cut(a, b)
  }, REGRET)
  const ends = [a, b].filter(address => address !== me.address).map(labelOf)
  news(`The link ${ends.length > 1 ? 'between' : 'to'} ${ends.join(' and ')} will be cut in ${REGRET / 1000} s.`, { undo: () => end('The link stays.') })
  ending.add(a + b)
  refresh()
}

function cutAny () {
  const neighbours = me.peers()
  if (neighbours.length) cut(me.address, neighbours[Math.floor(Math.random() * neighbours.length)].address)
}

function removeHalf () {
  const gone = extras.slice(0, Math.ceil(extras.length / 2))
  removeExtras(gone)
  watch(`${plural(gone.length, 'peer')} removed.`, took => {
    const found = graph.links.filter(({ up }) => up < took)
    const linksOf = (/** @type {import('./mesh.js').Peer} */ { address }) => graph.paths.has(address) ? graph.nodes.get(address)?.links ?? 0 : -1
    // With two links each, no peer hangs on a single one.
    const isWhole = everyPeer().every(peer => linksOf(peer) >= Math.min(2, extras.length))
    if (isWhole && found.length) return `${plural(found.length, 'new link')} ${after(took, found)}`
    return everyPeer().every(peer => linksOf(peer) >= Math.min(peer.maxPeers, graph.nodes.size - 1)) ? 'No new link is needed.' : ''
  })
}

function pause () {
  setPaused(!isPaused)
  byId('pause').ariaPressed = `${isPaused}`
  news(isPaused ? 'Cut a link now. Peers find new ones through their neighbours.' : 'This page uses the tracker again.')
}

function add () {
  const count = Math.min(ADDED, MOST_EXTRAS - extras.length)
  for (let at = 0; at < count; at++) addExtra(false)
  news(count > 0 ? `${plural(count, 'peer')} started in this page.` : `This page runs at most ${MOST_EXTRAS} peers.`)
}

export function startVerbs () {
  for (const [id, act] of Object.entries({ cut: cutAny, half: removeHalf, pause, add })) byId(id).addEventListener('click', act)
  onJoin(() => { broken = null })
  onChange(() => {
    tellHealing()
    const able = { cut: me.wireCount > 0, half: extras.length > 0, pause: true, add: true }
    for (const [id, isAble] of Object.entries(able)) byId(id).toggleAttribute('disabled', !isAble)
  })
}
