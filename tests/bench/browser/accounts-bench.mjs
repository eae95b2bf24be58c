// What passes cost against a room with only a key, and how soon a removal reaches everybody. All peers and the issuer are in this
// process, so the CPU time of a join is that of the newcomer, the other members and the backend together.
//
//   node accounts-bench.mjs [ROUNDS]
import { rm } from 'node:fs/promises'
import { createRequire } from 'node:module'
import { makeKeys } from '../../browser/accounts.mjs'
import { hex20, install, startTracker } from '../../browser/harness.mjs'
import { quantile } from './natives.mjs'

const folder = await install()
const [require, keys] = [createRequire(`${folder}/`), makeKeys(folder)]
const [Easypeers, { Issuer }] = [require('easypeers'), require('easypeers/server')]
const trackers = { key: await startTracker({ args: ['--no-stun'] }), pass: await startTracker({ args: ['--no-stun', ...keys.args] }) }
const [issuer, key] = [new Issuer({ ...keys.issuers[0], tracker: trackers.pass.ws }), await Issuer.newKey()]

const next = (peer, event) => new Promise(resolve => peer.once(event, resolve))
const removed = new Set()

function join (kind, topic) {
  const [options, user] = [{ trackers: trackers[kind].ws, iceServers: [] }, { id: hex20(), name: 'Anna', role: 'editor' }]
  if (kind === 'key') return new Easypeers(topic, { ...options, key })
  const pass = request => removed.has(user.id) ? Promise.reject(new Error('removed')) : issuer.pass({ ...request, key, user, canWrite: true })
  return Easypeers.login(topic, { ...options, pass })
}

/** Fills a room, one member after the other. In a room with passes, it then removes up to five hosts. */
async function measure (kind, size, results) {
  const [topic, peers, before] = [hex20(), [], process.cpuUsage()]
  while (peers.length < size) {
    const seen = peers.map(peer => next(peer, 'join'))
    peers.push(await join(kind, topic))
    await Promise.all([...seen, peers.at(-1).joined()])
  }
  const { user, system } = process.cpuUsage(before)
  results[kind].push((user + system) / 1000 / size)
  while (kind === 'pass' && peers.length > Math.max(1, size - 5)) {
    const [host, start] = [peers.shift().on('error', () => {}), performance.now()]
    removed.add(host.self.user.id)
    await Promise.all([...peers.map(peer => next(peer, 'leave')), issuer.remove({ topic, userId: host.self.user.id })])
    results.removal.push(performance.now() - start)
    await host.close()
  }
  await Promise.all(peers.map(peer => peer.close()))
}

const rows = {}
for (const size of [3, 20, 100]) {
  const results = { key: [], pass: [], removal: [] }
  // Small rooms are quick and vary more, so they get more rounds.
  for (let round = 0; round < Number(process.argv[2] ?? 3) * Math.ceil(30 / size); round++) {
    for (const kind of ['key', 'pass']) await measure(kind, size, results)
  }
  const figure = (name, part = 0.5) => Number(quantile(results[name], part).toFixed(1))
  rows[size] = { 'CPU of a join with a key, ms': figure('key'), 'with passes': figure('pass'), 'removal, ms': figure('removal'), slowest: figure('removal', 1) }
}
console.table(rows)
await Promise.all(Object.values(trackers).map(tracker => tracker.stop()))
await rm(folder, { recursive: true })
