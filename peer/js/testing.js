// `easypeers/testing`: an in-memory network for the tests of applications. The peers are real ones
// from the WebAssembly, but their sockets and requests go to a tracker and a document store in
// memory.
//
// node.cjs recognises a test peer by the URL of its tracker. `network.options` are therefore plain
// data, which hooks and providers can pass on.
import { readFileSync } from 'node:fs'
import { initSync, Peer } from 'easypeers-wasm'
import { failure, invalid } from './errors.js'
import { nodePeer } from './node-peer.js'
import { TextDecoder, routes, timers } from './testing-globals.js'
import { Store } from './testing-store.js'
import { Tracker } from './testing-tracker.js'
import { wasmAddon } from './wasm-addon.js'

/** @typedef {import('easypeers').Easypeers} Easypeers */
/**
 * Each peer reaches its network under a host name of its own, so that it can be disconnected alone.
 * @typedef {{ tracker: Tracker, store: Store, hosts: string[], peers: TestPeer[] }} Network
 */

/** No name below `.invalid` ever resolves (RFC 6761). */
const DOMAIN = '.easypeers.invalid'

/** The open networks, by their URLs. @type {Map<string, Network>} */
const networks = new Map()
let lastHost = 0

initSync({ module: readFileSync(require.resolve('./easypeers.wasm')) })

/** Adds a host name that leads to this network. @param {Network} network */
function addRoute (network) {
  const host = `test-${++lastHost}${DOMAIN}`
  /** @type {import('./testing-globals.js').Route} */
  const route = { isOnline: true, sockets: new Set(), tracker: network.tracker, store: network.store }
  routes.set(host, route)
  network.hosts.push(host)
  return { url: `ws://${host}`, route }
}

/** @param {string} url */
const isOurs = url => url.endsWith(DOMAIN)

/** @param {string} url */
function networkAt (url) {
  const network = networks.get(url)
  if (network) return network
  throw failure('closed', 'this test network is closed. Create a new one for each test.')
}

/**
 * Test peers run on the program's own thread. `allow` therefore never has to be waited for, and
 * messages cannot be finished when the process exits.
 */
class Addon extends wasmAddon(Peer, () => {}) {
  static newKey = Peer.newKey
  static nicknameOf = Peer.nicknameOf
  /** An application may close its documents after the network has ended its peer, so calls keep getting their results. */
  get isOver () { return false }
  startExit () {}
  finishExit () { return { isFlushed: true, heads: '[]' } }
}

/** The class that node.cjs uses in place of the native addon for a peer on a test network. */
class TestPeer extends nodePeer(Addon, timers, /** @type {any} */ ({ TextDecoder })) {
  isOpen = true
  /** Whether this peer's network has been closed. */
  isAbandoned = false
  /** False between `pauseTrackers` and `resumeTrackers`. */
  usesTrackers = true

  /** Whether these options name a test network. @param {{ trackers: string[] }} options */
  static takes ({ trackers }) { return trackers.some(isOurs) }

  /**
   * @param {string} topic
   * @param {{ trackers: string[] }} options
   * @param {[Uint8Array, import('./batch.js').Listener, ((address: string) => boolean) | undefined, () => number]} args
   */
  constructor (topic, options, ...args) {
    const network = networkAt(options.trackers.find(isOurs) ?? '')
    const { url, route } = addRoute(network)
    super(topic, { ...options, trackers: [url] }, ...args)
    this.route = route
    network.peers.push(this)
  }

  /** @type {import('./batch.js').Peer['call']} */
  call (name, argument, body) {
    if (name === 'useTrackers') this.usesTrackers = !!argument
    if (name === 'leave') this.isOpen = false
    // An application may flush or close its peer after the network, and should get no error for that.
    if (name.startsWith('flush') && this.isAbandoned) return Promise.resolve()
    const result = super.call(name, argument, body)
    return name === 'close' ? result.finally(() => { this.isOpen = false }) : result
  }

  /** A test network's store ends with the process, so there is nothing to save then. */
  noteUnsaved () {}

  /** Makes the peer leave because its network is closing, and waits for its last events. */
  async end () {
    this.isAbandoned = true
    if (this.isOpen) await this.call('leave')
    await this.ended()
  }
}

/** `easypeers/server` offers each request here before it uses `fetch`. @param {string} url @param {string} jwt */
function postAsBackend (url, jwt) {
  const { host, pathname } = new URL(url)
  if (!isOurs(host)) return undefined
  const { tracker } = networkAt(`ws://${host}`)
  if (pathname.endsWith('/members')) return { status: 200, answer: { members: tracker.users(jwt) } }
  tracker.remove(jwt)
  return { status: 200, answer: { accepted: true } }
}

Object.assign(globalThis, { [Symbol.for('easypeers test peer')]: TestPeer, [Symbol.for('easypeers test backend')]: postAsBackend })

/**
 * Returns the `TestPeer` behind an application's peer object.
 * @param {Network} network @param {Easypeers} peer
 */
function find ({ peers }, peer) {
  const found = peers.find(one => one.isOpen && one.call('address') === peer?.address && one.call('identifier') === peer.identifier)
  if (found) return found
  throw invalid('this is not an open peer of this test network. Create the peer with network.options. For a provider, pass provider.peer.')
}

/** @returns {import('easypeers/testing').TestNetwork} */
export function createTestNetwork () {
  const tracker = new Tracker()
  /** @type {Network} */
  const network = { tracker, store: new Store((swarm, prefix) => tracker.hint(swarm, prefix)), hosts: [], peers: [] }
  const { url } = addRoute(network)
  networks.set(url, network)
  return {
    options: { trackers: url, transports: ['websocket'] },

    disconnect (peer) {
      const { route } = find(network, peer)
      route.isOnline = false
      for (const socket of route.sockets) socket.cut()
    },

    reconnect (peer) {
      const found = find(network, peer)
      found.route.isOnline = true
      // Save unsaved documents at once, as api.js does when a browser is online again.
      Reflect.get(peer, Symbol.for('easypeers documents'))().hurry(false)
      if (found.usesTrackers) found.call('useTrackers', true).catch(() => {})
    },

    async close () {
      networks.delete(url)
      await Promise.all(network.peers.splice(0).map(peer => peer.end()))
      for (const host of network.hosts.splice(0)) routes.delete(host)
    }
  }
}
