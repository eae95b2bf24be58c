// A room of real native peers over WebRTC: they join, rest, broadcast and write at the same moment, and then three tenths are killed.
// It fails if a living member is reported as gone, a broadcast or a key is lost, or the lists are not right after the kill.
//
//   node tests/bench/browser/large-room-bench.mjs PEERS [--rest SECONDS] [--broadcasts N] [--installed FOLDER]
//
// It takes the programs as the tests do (tests/browser/README.md). --installed names a folder with another version of the package in node_modules.
import assert from 'node:assert'
import { rmSync } from 'node:fs'
import { setTimeout as delay } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { Crowd, enterNamespace, memoryMiB, packets, quantile, sum } from './natives.mjs'
import { hex20, install, startTracker } from '../../browser/harness.mjs'

const PROCESSES = 10
const KILLED = 3

const options = { rest: { type: 'string', default: '30' }, broadcasts: { type: 'string', default: '20' }, installed: { type: 'string' } }
const { values, positionals } = parseArgs({ options, allowPositionals: true })
const [peers, rest, broadcasts] = [positionals[0], values.rest, values.broadcasts].map(Number)
if (!Number.isInteger(peers) || peers < PROCESSES || !(rest > 0 && broadcasts > 0)) {
  console.error(`usage: node large-room-bench.mjs PEERS [--rest SECONDS] [--broadcasts N] [--installed FOLDER], with at least ${PROCESSES} peers`)
  process.exit(2)
}
enterNamespace()

/** Seconds for each phase. An overloaded room may be slow. */
const LIMIT = Math.max(120, peers / 2)

const show = (what, value, digits = 0) => console.log(`| ${what} | ${value?.toFixed(digits) ?? `not in ${LIMIT} s`} |`)
const tracker = await startTracker({ args: ['--no-stun'] })
const folder = values.installed ?? await install()
const crowd = new Crowd(folder, PROCESSES)
const total = async name => sum(await crowd.all(name))

/** Sends the broadcasts, five a second. Returns how many deliveries are missing after a generous wait. */
async function broadcast (living, when) {
  for (let at = 0; at < broadcasts; at++) {
    await crowd.workers[at % crowd.workers.length].call('broadcast')
    await delay(200)
  }
  const [expected, end] = [broadcasts * (living - 1), performance.now() + 40_000]
  while (await total('hasHeard') < expected && performance.now() < end) await delay(200)
  const latencies = await crowd.all('takeLatencies')
  show(`broadcast latency ${when}, median, ms`, quantile(latencies, 0.5))
  show(`broadcast latency ${when}, slowest, ms`, quantile(latencies, 1))
  return expected - latencies.length
}

try {
  console.log(`| | ${peers} peers |\n| --- | ---: |`)
  await crowd.all('addresses')
  const empty = { cpu: crowd.cpuMs(), packets: packets(), memory: sum(crowd.workers.map(it => memoryMiB(it.pid))) }
  await crowd.join(peers, hex20(), tracker.ws)
  const listed = await crowd.secondsUntil(LIMIT, 'lists', peers - 1)
  show('everybody is listed, after the last join, s', listed, 1)
  show('CPU time until then for each peer, ms', (crowd.cpuMs() - empty.cpu) / peers)
  show('packets until then for each peer', (packets() - empty.packets) / peers)
  show('from the constructor to `loaded`, median, ms', quantile((await crowd.all('loadTimes')).map(it => it ?? Infinity), 0.5))

  await delay(rest * 1000 * 2 / 3)
  const calm = { bytes: await total('bytesSent'), cpu: crowd.cpuMs(), packets: packets(), at: performance.now() }
  await delay(rest * 1000)
  const peerSeconds = peers * (performance.now() - calm.at) / 1000
  const restCpu = (crowd.cpuMs() - calm.cpu) / peerSeconds
  show('at rest, CPU time per second and peer, ms', restCpu, 2)
  show('at rest, packets per second and peer', (packets() - calm.packets) / peerSeconds, 1)
  show('at rest, `bytesSent` per second and peer', (await total('bytesSent') - calm.bytes) / peerSeconds)
  show('memory per peer, MiB', (sum(crowd.workers.map(it => memoryMiB(it.pid))) - empty.memory) / peers, 1)
  const transports = await crowd.all('transports')
  show('links per peer', transports.length / peers, 1)
  show('links over the WebSocket fallback, %', 100 * transports.filter(it => it !== 'webrtc').length / transports.length, 1)
  const quiet = { cpu: crowd.cpuMs(), at: performance.now() }
  let missing = await broadcast(peers, 'at rest')
  // The positions and probes that follow are part of the cost.
  await delay(5000)
  const extraCpu = crowd.cpuMs() - quiet.cpu - restCpu * peers * (performance.now() - quiet.at) / 1000
  show('CPU time for each of these broadcasts and peer, µs', 1000 * extraCpu / broadcasts / peers)

  const bytes = await total('bytesSent')
  await crowd.all('write', Date.now() + 500)
  const written = await crowd.secondsUntil(LIMIT, 'hasKeys', peers)
  show('all have all keys after, s', written, 1)
  await delay(3000)
  show('bytes sent for each key and peer', (await total('bytesSent') - bytes) / peers ** 2)

  await crowd.kill(KILLED)
  const living = (await crowd.all('addresses')).length
  const healed = await crowd.secondsUntil(LIMIT, 'lists', living - 1)
  show('lists are right again after the kill, s', healed, 1)
  missing += await broadcast(living, 'after the kill')
  const falseLeaves = await total('falseLeaves')
  show('`leave` events for living members', falseLeaves)
  show('deliveries that are missing', missing)
  assert.ok([listed, written, healed].every(it => it !== null) && !falseLeaves && !missing, 'the room went wrong')
} finally {
  crowd.close()
  await tracker.stop()
  if (!values.installed) rmSync(folder, { recursive: true })
}
