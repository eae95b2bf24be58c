// The status line at the top of the demo page, with a coloured light and a sentence. It mostly uses
// the same words as the terminal program.
import { demoPeers } from './demo-peers.js'
import { byId, messageOf, plural, setText } from './dom.js'
import { retryButton } from './load-library.js'
import { graph, isPaused, key, me, onChange, onJoin, onLock, refresh } from './mesh.js'
import { tab } from './storage.js'
import { query } from './urls.js'

/** The status codes that turn the light red while the page has no link. */
const FAILURES = ['tracker_refused', 'identity_in_use', 'other_version', 'link_failed', 'no_network']

/** The tracker's explanation, if it refuses this page. */
let refusal = ''

function whilePaused () {
  const links = me.peers()
  if (links.length === 0) return 'Nobody can be met without it'
  return links.some(({ transport }) => transport === 'websocket') ? 'It still carries the links that lack WebRTC' : 'The mesh is on its own'
}

/** Says how the neighbours are linked, as in ", 4 of them directly". */
function howLinked () {
  /** @type {string[]} */
  const ways = me.peers().map(({ transport, relayed }) => transport === 'websocket' ? 'through the tracker' : relayed ? 'through a relay' : 'directly')
  return ['directly', 'through a relay', 'through the tracker'].filter(way => ways.includes(way))
    .map((way, at) => `, ${ways.filter(other => other === way).length}${at ? '' : ' of them'} ${way}`).join('')
}

function whyMismatched () {
  if (key) return 'The others here have another key or a password. Ask them for their link.'
  return tab.password ? 'Wrong password. The others here use another one.' : 'The others here use a password or a key.'
}

/** Returns the colour of the light (`good`, `busy` or `bad`) and the text. */
function sentence () {
  const { links, trackers, state, reason, code } = me.status()
  if (code === 'password_mismatch') return ['bad', whyMismatched()]
  // This tab's additional peers do not count until a path of links leads to them.
  const apart = [...graph.nodes.values()].filter(({ id, isLocal }) => isLocal && !graph.paths.has(id))
  const others = Math.max(links, graph.nodes.size - apart.length - 1)
  const isAlone = graph.nodes.size - 1 === demoPeers().length
  // The library's explanation, without the count of links and the countdown that it may contain.
  const trouble = reason.replace(/^\d+ of \d+ links(, )?/, '').replace(/retrying in \d+ s/g, 'trying again')
  const parts = []
  if (links) {
    const all = `${me.membersArePartial ? 'more than ' : ''}${plural(others, isAlone ? 'demo peer' : 'peer')}`
    parts.push(`Connected to ${all}${links < others ? howLinked() : ''}`)
  }
  if (links && isAlone && !isPaused && !trouble) parts.push('Nobody else is here yet')
  if (trackers === 0 && !navigator.onLine) parts.push('This device is offline')
  if (isPaused) parts.push('Tracker paused', whilePaused())
  else if (refusal) parts.push(`Refused: ${refusal}`)
  else if (trouble) parts.push(trouble)
  if (code === 'alone' && !isPaused) parts.push('Open a second tab or add peers')
  const words = parts.map(part => `${part[0].toUpperCase()}${part.slice(1)}.`).join(' ')
  if (links) return [isPaused || trouble || refusal ? 'busy' : 'good', words]
  return [refusal || state === 'offline' || FAILURES.includes(code) ? 'bad' : 'busy', words]
}

/** @param {string} light @param {string} words */
function show (light, words) {
  byId('light').className = `light ${light}`
  setText(byId('sentence'), words)
}

/**
 * Asks the tracker why it refuses this page. Browsers do not say why a WebSocket was refused, but `ice.json` is refused for the same
 * reasons.
 */
async function askRefusal () {
  if (isPaused || me?.status().trackers !== 0) return ''
  const answer = await fetch(`ice.json${query}`, { cache: 'no-store' })
  return answer.ok ? '' : (await answer.text()).trim().replace(/\.$/, '')
}

async function pollRefusal () {
  const before = refusal
  if (!document.hidden) refusal = await askRefusal().catch(() => '')
  if (refusal !== before) refresh()
  setTimeout(pollRefusal, 2000)
}

export function startStatus () {
  onChange(() => {
    const [light, words] = sentence()
    show(light, words)
    // Checking the connection does not help against a wrong password or another version.
    byId('help').hidden = ['password_mismatch', 'other_version'].includes(me.status().code)
  })
  onLock(() => show('busy', 'This room needs a password.'))
  // The check needs the access token, and its link back needs the room.
  onJoin(() => {
    for (const link of document.querySelectorAll('a[href^="check"]')) link.setAttribute('href', `check${query}${location.hash}`)
  })
  pollRefusal()
}

/**
 * Says that the library could not be downloaded, and offers a button to try again.
 * @param {() => void} retry
 */
export function offerRetry (retry) {
  show('bad', 'This page is no peer yet.')
  byId('notice').hidden = false
  byId('notice').replaceChildren('This page could not download its peer. ', retryButton(() => {
    byId('notice').hidden = true
    show('', 'Starting the peer of this page.')
    retry()
  }))
}

/** Says why this page has no peer. @param {unknown} error */
export function fail (error) {
  const reason = messageOf(error)
  show('bad', 'This page cannot be a peer.')
  byId('notice').hidden = false
  byId('notice').textContent = Object(error).code === 'bad_key'
    ? `The link does not work: ${reason}.`
    : `The peer did not start: ${reason}. Reload the page. If that does not help, this browser may be too old.`
}
