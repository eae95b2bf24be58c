// The peers of this page: its own, and extra ones that fill the mesh. The other modules listen here for a new peer and for changes.
import { graphOf, linksFor } from './graph.js'
import { Easypeers } from './load-library.js'
import { keyOf, topicOf, tracker } from './urls.js'
import { preferences, tab } from './storage.js'

/** @typedef {import('easypeers').Easypeers} Peer */
/** @typedef {import('./graph.js').Graph} Graph */
/** @typedef {{ peer: Peer, isDemo: boolean, isQuiet: boolean }} Extra A quiet one does not use the tracker. */

/** How far back neighbours replay messages, in milliseconds. */
const HISTORY = 5 * 60_000
/** A peer that cannot say goodbye in this time is left behind. */
const GOODBYE = 2000
/** Events within this time make one change. */
const GATHER = 30
/** Every member gets each new profile. So the pause between two is this long for each member, and 1 s at least. */
const REPORT_PAUSE = 100

/** This page's own peer, once it has joined. @type {Peer} */
export let me
/** @type {Extra[]} */
export let extras = []
/** @type {Graph} */
export let graph = { nodes: new Map(), links: [], paths: new Map() }
export let isPaused = false
/** The key in the link, with which this page has joined. @type {string | undefined} */
export let key

/** @type {((peer: Peer) => void)[]} */
const joinListeners = []
/** @type {(() => void)[]} */
const changeListeners = []
/** @type {Set<string>} */
const removed = new Set()
/** The links in each peer's profile. @type {WeakMap<Peer, string>} */
const reports = new WeakMap()
let reportedAt = 0
let joins = 0
let isDue = false
/** Extra peers take no room on a relay. A visitor who needs one links to them through its own. @type {import('easypeers').IceServer[]} */
let stunServers = []

/** Calls the listener with each new own peer, that is, after each change of topic, key or password. @param {(peer: Peer) => void} listener */
export const onJoin = listener => { joinListeners.push(listener) }
/** Calls the listener when `graph` is new, and once a second while the page is visible. @param {() => void} listener */
export const onChange = listener => { changeListeners.push(listener) }

export const everyPeer = () => [me, ...extras.map(({ peer }) => peer)]
/** The peers of the topic that do not run in this page. */
export const strangers = () => [...graph.nodes.values()].filter(({ isLocal }) => !isLocal)
export const labelOf = (/** @type {string} */ address) => graph.nodes.get(address)?.label ?? Easypeers.nicknameOf(address).name

export function refresh () {
  if (isDue || !me) return
  isDue = true
  setTimeout(() => {
    isDue = false
    graph = graphOf(everyPeer(), removed)
    for (const listener of changeListeners) listener()
  }, GATHER)
}

/** Names the links of this page's peers in their profiles, for the maps of other visitors. */
function report () {
  if (performance.now() - reportedAt < REPORT_PAUSE * graph.nodes.size || !strangers().some(({ isPerson }) => isPerson)) return
  for (const peer of everyPeer()) {
    const links = linksFor(peer)
    if (reports.get(peer) === links) continue
    reports.set(peer, links)
    reportedAt = performance.now()
    // It fails only if the peer is closed.
    peer.setProfile({ links }).catch(() => {})
  }
}

setInterval(() => {
  if (me) report()
  if (!document.hidden) refresh()
}, 1000)

export function maxPeers () {
  const wanted = Number(preferences.maxPeers)
  return wanted >= 2 && wanted <= 64 ? wanted : 6
}

/** @param {import('easypeers').Options} options */
function start (options) {
  const peer = new Easypeers(tab.topic, { tracker, maxPeers: maxPeers(), key, password: tab.password || undefined, ...options })
  peer.on('connect', refresh).on('disconnect', refresh)
  if (isPaused) peer.pauseTrackers()
  refresh()
  return peer
}

/** Joins the topic in the page's address, with its key or this tab's password. */
export async function join () {
  const attempt = ++joins
  // The tracker refuses a peer that it still has.
  await Promise.race([me?.close(), new Promise(resolve => setTimeout(resolve, GOODBYE))])
  if (attempt !== joins) return
  me?.removeAllListeners()
  removeExtras(extras)
  key = keyOf()
  if (topicOf() !== tab.topic || key) Object.assign(tab, { topic: topicOf(), password: '' })
  me = start({ identity: Uint8Array.from(tab.seed), history: HISTORY, name: preferences.name || undefined, profile: { page: 'person' } })
  me.on('state', refresh).on('join', refresh).on('update', refresh).on('leave', refresh)
  me.iceServers().then(servers => {
    stunServers = servers.flatMap(({ urls }) => urls).filter(url => url.startsWith('stun')).map(urls => ({ urls }))
  }, () => {})
  graph = graphOf([me], removed)
  for (const listener of joinListeners) listener(me)
}

/** @param {boolean} isDemo @param {import('easypeers').Options} [options] */
export function addExtra (isDemo, options) {
  const peer = start({ profile: { page: 'extra' }, iceServers: stunServers, ...options })
  // So that a visitor who is alone can try sending a file. Nothing is kept of it.
  peer.on('file', offer => offer.from === me.address ? offer.accept(new WritableStream()).catch(() => {}) : offer.reject())
  extras = [...extras, { peer, isDemo, isQuiet: false }]
  return peer
}

/** @param {Extra[]} gone */
export function removeExtras (gone) {
  extras = extras.filter(extra => !gone.includes(extra))
  for (const { peer } of gone) {
    removed.add(peer.address)
    peer.close()
  }
  refresh()
}

/** @param {boolean} pause */
export function setPaused (pause) {
  isPaused = pause
  for (const peer of [me, ...extras.filter(({ isQuiet }) => !isQuiet).map(({ peer }) => peer)]) {
    if (pause) peer.pauseTrackers()
    else peer.resumeTrackers()
  }
  refresh()
}
