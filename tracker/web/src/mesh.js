// Runs the peers of the demo page's tab: the visitor's own peer, and *extra* peers that make the
// mesh larger. Other modules subscribe here to learn when the own peer is replaced, and when the
// mesh changes.
//
// This module also keeps `graph`, the current picture of the mesh, and publishes this tab's links
// in its peers' profiles, so that other visitors can draw them. An extra peer is a *demo* peer if
// demo-peers.js has started it. The visitor adds the other extra peers with a button.
import { graphOf, linksFor } from './graph.js'
import { Easypeers } from './load-library.js'
import { fragmentOf, isProtected, keyOf, topicOf, tracker } from './urls.js'
import { preferences, tab } from './storage.js'

/** @typedef {import('easypeers').Easypeers} Peer */
/** @typedef {import('./graph.js').Graph} Graph */
/** @typedef {{ peer: Peer, isDemo: boolean, isQuiet: boolean }} Extra `isQuiet` means that the peer has paused its use of the tracker. */

/** How far back a joining peer asks its neighbours to replay messages. */
const HISTORY_MS = 5 * 60_000
/** How long a new peer waits for the previous one to close. */
const CLOSE_TIMEOUT_MS = 2000
/** Events within this time are combined into one update of the graph. */
const REFRESH_DELAY_MS = 30
/**
 * Limits how often this tab publishes its links in its profiles. Every member receives each new
 * profile, so the interval grows with the room. It is at least 1 s.
 */
const REPORT_INTERVAL_PER_MEMBER_MS = 100

/** This page's own peer, once it has joined. @type {Peer} */
export let me
/** @type {Extra[]} */
export let extras = []
/** @type {Graph} */
export let graph = { nodes: new Map(), links: [], paths: new Map() }
/** Whether the visitor has paused the use of the tracker. */
export let isPaused = false
/**
 * The edit or view key from the share link with which this page has joined.
 * @type {string | undefined}
 */
export let key
/** Whether the page waits for a room's password. `me` is then missing or closed. */
export let isLocked = false

/** @type {((peer: Peer) => void)[]} */
const joinListeners = []
/** @type {(() => void)[]} */
const changeListeners = []
/** @type {(() => void)[]} */
const lockListeners = []
/**
 * The addresses of extra peers that we have closed, which the member list may still have.
 * @type {Set<string>}
 */
const removed = new Set()
/** The links that each peer has last published in its profile. @type {WeakMap<Peer, string>} */
const reports = new WeakMap()
let reportedAt = 0
let joins = 0
/** Whether the page is between two rooms. */
let isMoving = false
let isRefreshScheduled = false
/**
 * Extra peers get only the STUN servers, so they use no allocations on a TURN server. A remote visitor who needs a relay reaches them
 * through that visitor's own allocation.
 * @type {import('easypeers').IceServer[]}
 */
let stunServers = []

/** Calls the listener with each new own peer, that is, after each change of topic, key or password. @param {(peer: Peer) => void} listener */
export const onJoin = listener => { joinListeners.push(listener) }
/** Calls the listener when `graph` is new, and once a second while the page is visible. @param {() => void} listener */
export const onChange = listener => { changeListeners.push(listener) }

/** Calls the listener when the page begins to wait for a password. @param {() => void} listener */
export const onLock = listener => { lockListeners.push(listener) }

/** Tells rooms apart, which may share a topic. It contains the room's secret, so it must stay in memory. */
export const roomId = () => JSON.stringify([tab.topic, tab.password, key])
export const everyPeer = () => [me, ...extras.map(({ peer }) => peer)]
/** The peers of the topic that do not run in this page. */
export const remoteMembers = () => [...graph.nodes.values()].filter(({ isLocal }) => !isLocal)
export const labelOf = (/** @type {string} */ address) => graph.nodes.get(address)?.label ?? Easypeers.nicknameOf(address).name

/** Schedules a rebuild of `graph`, after which the `onChange` listeners are called. */
export function refresh () {
  if (isRefreshScheduled || !me) return
  isRefreshScheduled = true
  setTimeout(() => {
    isRefreshScheduled = false
    if (isMoving) return
    graph = graphOf(everyPeer(), removed)
    for (const listener of changeListeners) listener()
  }, REFRESH_DELAY_MS)
}

/** Publishes the links of this tab's peers in their profiles, for the maps of other visitors. */
function report () {
  if (performance.now() - reportedAt < REPORT_INTERVAL_PER_MEMBER_MS * graph.nodes.size || !remoteMembers().some(({ isPerson }) => isPerson)) return
  for (const peer of everyPeer()) {
    const links = linksFor(peer)
    if (reports.get(peer) === links) continue
    reports.set(peer, links)
    reportedAt = performance.now()
    // The call fails only if the peer is closed.
    peer.setProfile({ links }).catch(() => {})
  }
}

setInterval(() => {
  if (me) report()
  if (!document.hidden) refresh()
}, 1000)

/** The number of links that the visitor wants a peer to have, or 6 if the setting is invalid. */
export function maxPeers () {
  const wanted = Number(preferences.maxPeers)
  return wanted >= 2 && wanted <= 64 ? wanted : 6
}

/** @param {import('easypeers').Options} options */
function start (options) {
  const peer = new Easypeers(tab.topic, { tracker, maxPeers: maxPeers(), ...key !== undefined && { key }, ...tab.password && { password: tab.password }, ...options })
  peer.on('connect', refresh).on('disconnect', refresh)
  if (isPaused) peer.pauseTrackers()
  refresh()
  return peer
}

/**
 * Starts a peer that uses only the store of another room. It meets nobody, because the members of
 * the current room would take it for somebody with a wrong password.
 * @param {string} topic @param {string} password
 */
export function startOutsider (topic, password) {
  const peer = new Easypeers(topic, { tracker, iceServers: [], ...password && { password } })
  peer.pauseTrackers()
  return peer
}

/**
 * Returns the password for the room in the page's URL: '' for none, and `undefined` if the visitor
 * has to be asked. A visitor who comes from a room with a password may expect it to hold here too,
 * and so is asked, unless this entry of the tab's history has been an open room before.
 */
function passwordForUrl () {
  if (keyOf() !== undefined) return ''
  if (tab.password && tab.topic === topicOf()) return tab.password
  return isProtected() || (tab.password && !history.state?.isOpen) ? undefined : ''
}

/** Makes the URL say whether the room has a password, so that Back and a copied URL do not lead to its open twin. @param {boolean} hasPassword */
function markUrl (hasPassword) {
  if (keyOf() !== undefined) return
  history.replaceState({ isOpen: !hasPassword }, '', hasPassword === isProtected() ? location.href : fragmentOf(topicOf(), { hasPassword }))
}

/** Follows a change of the page's URL. */
export async function follow () {
  const isSameRoom = !isMoving && topicOf() === tab.topic && keyOf() === key && passwordForUrl() === tab.password
  if (isSameRoom) markUrl(tab.password !== '')
  else await join()
}

/**
 * Leaves the current room, and joins the one in the page's URL. If that needs a password which the
 * page does not have, the page waits for another call.
 * @param {string} [password] '' for none
 */
export async function join (password = passwordForUrl()) {
  const attempt = ++joins
  isMoving = true
  isLocked = password === undefined
  key = keyOf()
  Object.assign(tab, { topic: topicOf(), password: password ?? '' })
  markUrl(password !== '')
  removeExtras(extras)
  if (isLocked) for (const listener of lockListeners) listener()
  // The old peer has to leave first, because the tracker refuses a second peer with the same identity.
  await Promise.race([me?.close(), new Promise(resolve => setTimeout(resolve, CLOSE_TIMEOUT_MS))])
  // A later call has overtaken this one, or will follow when the library has loaded.
  if (attempt !== joins || isLocked || !Easypeers) return
  if (key === '') throw Object.assign(new Error('it ends before its key'), { code: 'bad_key' })
  me?.removeAllListeners()
  removeExtras(extras)
  me = start({ identity: Uint8Array.from(tab.seed), history: HISTORY_MS, ...preferences.name && { name: preferences.name }, profile: { page: 'person' } })
  isMoving = false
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
  // Extra peers accept and discard the visitor's files, so that a visitor who is alone can try sending one.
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
