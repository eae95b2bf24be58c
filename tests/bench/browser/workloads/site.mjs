// A tracker and the native peers behind one IP address, with everything that goes wrong among them.
import { mkdtempSync, rmSync } from 'node:fs'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import { setTimeout as delay } from 'node:timers/promises'
import { makeKeys } from '../../../browser/accounts.mjs'
import { hex20, startTracker, until } from '../../../browser/harness.mjs'

/** The tracker exempts loopback from its limits. This address exists only in the benchmark's network namespace. */
export const ADDRESS = '192.0.2.1'

/** Two cores are slow at playing hundreds of devices. */
export const PATIENCE = 300_000

/** The tracker's counters of limits. An offer that finds no receiver, and an answer to a peer that has just left, have met none. */
const LIMITS = /^easypeers_tracker_(?!.*(no_receiver|receiver_gone)).*(refused|rejected|dropped|throttled|timeouts|limit"|"slow"|"buffered").* (?!0$)\S+$/gm

export const show = (what, value, digits = 0) => console.log(`  ${what}: ${value.toFixed(digits)}`)

/** Calls `start` this many times at an even pace, and resolves to the results. */
export const paced = (count, pauseMs, start) => Promise.all(Array.from({ length: count }, (_, at) => delay(at * pauseMs, at).then(start)))

export class Site {
  #faults = new Map()
  #peers = new Set()
  /** Once the tracker has been stopped, peers are right to report that they miss it. */
  #hasStopped = false
  /** The addresses that may be reported as gone. */
  gone = new Set()

  /** `folder` has the package in its node_modules. `seconds` is the length of the workloads that go on for a time. */
  static async start (folder, seconds, password, hasAccounts) {
    const data = mkdtempSync(`${tmpdir()}/workloads-`)
    const site = Object.assign(new Site(), { folder, seconds, data, Easypeers: createRequire(`${folder}/`)('easypeers') })
    if (hasAccounts) site.keys = makeKeys(data)
    await site.startTracker()
    if (hasAccounts) {
      const { Issuer } = createRequire(`${folder}/`)('easypeers/server')
      const [issuer, key] = [new Issuer({ ...site.keys.issuers[0], tracker: site.tracker.ws }), await Issuer.newKey()]
      site.pass = request => issuer.pass({ ...request, key, user: { id: request.address }, canWrite: true })
    }
    site.options = { trackers: site.tracker.ws, iceServers: [], ...password && { password } }
    return site
  }

  async startTracker () {
    // Where open files are scarce, the fallback gets those that the lower --max-connections leaves.
    const args = ['--no-stun', '--store', `${this.data}/documents.db`, '--max-connections', '5000', ...this.keys?.args ?? []]
    this.tracker = await startTracker({ host: ADDRESS, port: 3000, args })
  }

  async stopTracker () {
    const metrics = await (await fetch(`${this.tracker.http}metrics`)).text()
    if (!metrics.includes('refused')) this.fault('the tracker has no metrics')
    for (const counter of metrics.match(LIMITS) ?? []) this.fault(counter)
    this.#hasStopped = true
    await this.tracker.stop()
  }

  fault (text) { this.#faults.set(text, (this.#faults.get(text) ?? 0) + 1) }

  /** Adds a peer to a room. If the room names a `host`, every other one is a fault. With accounts, it returns a promise. */
  join (room, options) {
    const all = { ...this.options, ...room.options, ...options }
    if (!this.pass) return this.#watch(room, new this.Easypeers(room.topic, all))
    return this.Easypeers.login(room.topic, { ...all, pass: this.pass }).then(peer => this.#watch(room, peer))
  }

  #watch (room, peer) {
    const fault = text => this.#peers.has(peer) && this.fault(text)
    peer.on('leave', ({ address }) => this.gone.has(address) || fault('a living member was reported as gone'))
    peer.on('host', address => !room.host || address === room.host || fault('a member has named another host'))
    peer.on('lagged', () => fault('messages were dropped'))
    peer.on('error', ({ code, message }) => (code === 'no_tracker' && this.#hasStopped) || fault(`${code}: ${message}`))
    this.#peers.add(peer)
    return peer
  }

  /** Opens a room, which fills within this time. Resolves when its `members` list each other. */
  async open (count, seconds = 0, options = {}) {
    const room = { topic: hex20(), options }
    const first = await this.join(room)
    room.host = first.address
    await first.joined()
    room.members = [first, ...await paced(count - 1, 1000 * seconds / count, () => this.join(room))]
    for (const peer of room.members) await until('the members list each other', () => peer.host && peer.members().length === count - 1, PATIENCE)
    return room
  }

  close (peer) {
    const stats = peer.stats()
    for (const counter of ['rejected', 'dropped', 'framesOverBudget']) if (stats[counter]) this.fault(`a peer's counter "${counter}" has moved`)
    this.gone.add(peer.address)
    this.#peers.delete(peer)
    return peer.close()
  }

  /** Ends everything, and resolves to the number of each fault. */
  async stop () {
    await Promise.all([...this.#peers].map(peer => this.close(peer)))
    await this.stopTracker()
    rmSync(this.data, { recursive: true })
    return this.#faults
  }
}

/** Returns a function that says how many messages these peers have received on a channel. */
export function tally (peers, channel) {
  let count = 0
  for (const peer of peers) peer.channel(channel).on('message', () => count++)
  return () => count
}
