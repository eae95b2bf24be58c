// One process of a crowd (natives.mjs). Each of its peers opens a channel and a state, and notes what arrives.
import { createRequire } from 'node:module'
import { setTimeout as delay } from 'node:timers/promises'

const Easypeers = createRequire(`${process.cwd()}/`)('easypeers')
const now = () => performance.timeOrigin + performance.now()

const members = []
const doomed = new Set()
let [falseLeaves, latencies, turn] = [0, [], 0]

const functions = {
  join (topic, tracker, options) {
    const started = now()
    const peer = new Easypeers(topic, { trackers: tracker, iceServers: [], ...options })
    const member = { peer, channel: peer.channel('news'), board: peer.state('board'), listed: 0, keys: 0 }
    peer.on('join', () => { member.listed++ })
    peer.on('leave', ({ address }) => {
      member.listed--
      if (!doomed.has(address)) falseLeaves++
    })
    member.channel.on('message', sent => latencies.push(now() - sent))
    member.board.loaded.then(() => { member.loadMs = now() - started })
    members.push(member)
  },
  addresses: () => members.map(({ peer }) => peer.address),
  expectLeave (addresses) { for (const address of addresses) doomed.add(address) },
  falseLeaves: () => falseLeaves,
  loadTimes: () => members.map(member => member.loadMs ?? null),
  bytesSent: () => members.map(({ peer }) => peer.stats().bytesSent),
  transports: () => members.flatMap(({ peer }) => peer.peers().map(link => link.transport ?? 'webrtc')),

  /** Whether each peer is loaded and lists this many others, none of which has been killed. */
  lists: count => members.every(({ listed, loadMs }) => listed === count && loadMs) &&
    members.every(({ peer }) => peer.members().every(({ address }) => !doomed.has(address))),

  /** The peers take turns. A broadcast that fails shows as missing. */
  broadcast () { members[turn++ % members.length].channel.send(now()).catch(() => {}) },
  hasHeard: () => latencies.length,
  takeLatencies () {
    const taken = latencies
    latencies = []
    return taken
  },

  async write (at) {
    await delay(at - now())
    for (const { peer, board } of members) board.set(peer.address.slice(0, 8), 1)
  },
  hasKeys: count => members.every(member => member.keys === count || (member.keys = Object.keys(member.board.toJSON()).length) === count)
}

let previous = Promise.resolve()
process.on('message', ({ name, args }) => {
  previous = previous.then(async () => process.send(await functions[name](...args) ?? null))
})
process.on('disconnect', () => process.kill(process.pid, 'SIGKILL'))
