// One room of one library in ten processes. Its peers join, rest and broadcast, and then three processes are killed or frozen.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createInterface } from 'node:readline'
import { setTimeout as delay } from 'node:timers/promises'
import { cpuMs, quantile, sum } from '../browser/natives.mjs'
import { startTracker } from '../../browser/harness.mjs'

export const PROCESSES = 10
const LOST_PROCESSES = 3
const MESSAGE_BYTES = 200

/** A delivery counts as missing if it has not come this long after the last broadcast. */
const DELIVERY_TIMEOUT_MS = 20_000

/** One process of src/main.rs. */
function startWorker (program, library) {
  const child = spawn(program, [library], { stdio: ['pipe', 'pipe', 'inherit'] })
  const lines = createInterface(child.stdout)[Symbol.asyncIterator]()
  return {
    child,
    ended: once(child, 'exit'),
    async ask (command) {
      child.stdin.write(`${command}\n`)
      const { value, done } = await lines.next()
      if (done) throw new Error(`${program} has ended`)
      return JSON.parse(value)
    }
  }
}

/** The CPU time of the workers, and the IP bytes and packets that were sent in this network namespace. */
function usage (workers) {
  const devices = readFileSync('/proc/net/dev', 'utf8').trim().split('\n').slice(2).map(line => line.trim().split(/[:\s]+/))
  const ethernetHeaders = ([name, ...counts]) => name === 'lo' ? 0 : 14 * counts[9]
  return {
    cpuMs: sum(workers.map(({ child }) => cpuMs(child.pid))),
    bytes: sum(devices.map(device => device[9] - ethernetHeaders(device))),
    packets: sum(devices.map(device => Number(device[10])))
  }
}

const costSince = (before, workers, count) =>
  Object.fromEntries(Object.entries(usage(workers)).map(([name, total]) => [name, (total - before[name]) / count]))

const memoryMiB = workers => sum(workers.map(({ child }) => readFileSync(`/proc/${child.pid}/status`, 'utf8').match(/RssAnon:\s*(\d+)/)[1] / 1024))

/** The peers take turns to broadcast. Returns the costs of one delivery, and the latencies. */
async function talk (workers, peersEach, rate, seconds) {
  const each = Math.max(1, Math.round(rate * seconds / workers.length))
  const expected = each * workers.length * (peersEach * workers.length - 1)
  const [began, before, latencies] = [Date.now(), usage(workers), []]
  await Promise.all(workers.map((worker, at) => worker.ask(`send ${each} ${at / rate} ${workers.length / rate} ${MESSAGE_BYTES}`)))
  await delay(1000 * each * workers.length / rate)
  for (const end = Date.now() + DELIVERY_TIMEOUT_MS; latencies.length < expected && Date.now() < end;) {
    await delay(200)
    for (const worker of workers) {
      for (const [made, micros] of await worker.ask('take')) if (made >= began * 1000) latencies.push(micros / 1000)
    }
  }
  const [medianMs, p99Ms, slowestMs] = [0.5, 0.99, 1].map(part => quantile(latencies, part))
  return { ...costSince(before, workers, expected), medianMs, p99Ms, slowestMs, missing: expected - latencies.length }
}

/** Returns the figures of each phase. The processes take turns with `programs`, and the loss happens at the last of `rates`. */
export async function measure ({ library, programs, peers, rates, signal, seed }) {
  const tracker = await startTracker({ port: 3000, args: ['--no-stun'] })
  const workers = Array.from({ length: PROCESSES }, (_, at) => startWorker(programs[at % programs.length], library))
  const random = below => (seed = seed * 48271 % 2147483647) % below
  try {
    await Promise.all(workers.map(worker => worker.ask('take')))
    const [empty, addresses] = [memoryMiB(workers), []]
    for (let at = 0; at < peers; at++) {
      const contacts = new Set()
      while (contacts.size < Math.min(at, 6)) contacts.add(random(at))
      addresses.push(await workers[at % PROCESSES].ask(['add', ...Array.from(contacts, it => addresses[it])].join(' ')))
      await delay(100)
    }
    await delay(150 * Math.max(peers, 100))
    const before = usage(workers)
    await delay(10_000)
    const phases = { rest: { ...costSince(before, workers, 10 * peers), memoryMiB: (memoryMiB(workers) - empty) / peers } }
    for (const rate of rates) {
      await talk(workers, peers / PROCESSES, rate, 4)
      phases[`${rate}/s`] = await talk(workers, peers / PROCESSES, rate, 10)
    }
    for (const { child } of workers.slice(0, LOST_PROCESSES)) child.kill(signal)
    phases.loss = await talk(workers.slice(LOST_PROCESSES), peers / PROCESSES, rates.at(-1), 10)
    return phases
  } finally {
    for (const { child } of workers) child.kill('SIGKILL')
    await Promise.all([tracker.stop(), ...workers.map(worker => worker.ended)])
  }
}
