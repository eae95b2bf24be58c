// What one browser tab pays in a room whose other members are native peers.
//
//   node tests/browser/tab-bench.mjs [--chart FILE] MEMBERS...
//
// It takes the programs as the tests do (README.md). CPU time is that of all of Chromium's processes, less what an empty tab uses.
// The other members share this machine, so a large room cannot keep up with the broadcasts. The tab's work for them is therefore counted
// until the last one has arrived, and divided by the time that sending took.
/* global room */
import assert from 'node:assert'
import { rmSync, writeFileSync } from 'node:fs'
import { setTimeout as delay } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { chart } from './bench/chart.mjs'
import { Crowd, cpuMs, enterNamespace, memoryMiB, quantile, sum } from './natives.mjs'
import { hex20, install, launch, startTracker } from './harness.mjs'

const [SETTLE, REST, BUSY, RATE] = [15, 20, 8, 50]
const { values, positionals } = parseArgs({ options: { chart: { type: 'string' } }, allowPositionals: true })
const sizes = positionals.map(Number)
if (!sizes.length || !sizes.every(size => Number.isInteger(size) && size > 2)) {
  console.error('usage: node tab-bench.mjs [--chart FILE] MEMBERS..., with at least 3 members')
  process.exit(2)
}
enterNamespace()

const [tracker, folder, topic] = [await startTracker({ args: ['--no-stun'] }), await install(), hex20()]
const crowd = new Crowd(folder, 2)

/** A browser with one empty tab, and ways to measure all its processes. */
async function openTab () {
  const browser = await launch()
  // With a permission, Chromium offers the addresses of all interfaces, and here there is only loopback.
  const page = await (await browser.newContext({ bypassCSP: true, permissions: ['microphone'] })).newPage()
  await page.goto(`${tracker.http}healthz`)
  const session = await browser.newBrowserCDPSession()
  const total = async measure => sum((await session.send('SystemInfo.getProcessInfo')).processInfo.map(it => measure(it.id)))
  const cpuPerSecond = async work => {
    const [before, start] = [await total(cpuMs), performance.now()]
    await work()
    return (await total(cpuMs) - before) / (performance.now() - start) * 1000
  }
  return { browser, page, cpuPerSecond, memory: () => total(memoryMiB) }
}

const join = page => page.evaluate(async ([topic, trackers]) => {
  const { default: Easypeers } = await import('/easypeers.mjs')
  const now = () => performance.timeOrigin + performance.now()
  const [start, peer] = [now(), new Easypeers(topic, { trackers, iceServers: [] })]
  globalThis.room = { peer, latencies: [] }
  peer.channel('news').on('message', sent => room.latencies.push(now() - sent))
  await peer.state('board').loaded
  return now() - start
}, [topic, tracker.ws])

/** Lets the native peers broadcast, and waits until the tab has heard all. Returns the median latency and the seconds that it all took. */
async function broadcast (page, seconds, rate) {
  const start = performance.now()
  for (let at = 0; at < seconds * rate; at++) {
    await delay(start + at * 1000 / rate - performance.now())
    crowd.workers[at % 2].call('broadcast')
  }
  const latencies = await page.evaluate(async count => {
    const end = performance.now() + 120_000
    while (room.latencies.length < count && performance.now() < end) await new Promise(resolve => setTimeout(resolve, 100))
    return room.latencies.splice(0)
  }, seconds * rate)
  assert.equal(latencies.length, seconds * rate, 'broadcasts that have reached the tab')
  return { latency: quantile(latencies, 0.5), seconds: (performance.now() - start) / 1000 }
}

try {
  const empty = await openTab()
  await delay(SETTLE * 1000)
  const base = { cpu: await empty.cpuPerSecond(() => delay(REST * 500)), memory: await empty.memory() }
  await empty.browser.close()
  const head = ['members', 'time to join, ms', 'CPU at rest, ms/s', `CPU at ${RATE} broadcasts a second, ms/s`,
    'median latency at 1 a second, ms', `at ${RATE} a second, ms`, 'memory, MiB']
  console.log(`| ${head.join(' | ')} |\n|${' ---: |'.repeat(head.length)}`)
  const lines = [{ name: 'at rest', points: [] }, { name: 'busy room', points: [] }]
  let native = 0
  for (const size of sizes.toSorted((a, b) => a - b)) {
    await crowd.join(size - 1 - native, topic, tracker.ws)
    native = size - 1
    await crowd.secondsUntil(120, 'lists', native - 1)
    const { browser, page, cpuPerSecond, memory } = await openTab()
    await delay(SETTLE * 1000)
    const joinMs = await join(page)
    await delay(SETTLE * 1000)
    const rest = await cpuPerSecond(() => delay(REST * 1000)) - base.cpu
    const quiet = await broadcast(page, BUSY, 1)
    await broadcast(page, BUSY / 2, RATE)
    let loud
    const average = await cpuPerSecond(async () => { loud = await broadcast(page, BUSY, RATE) }) - base.cpu
    const busy = rest + (average - rest) * loud.seconds / BUSY
    const figures = [size, joinMs, rest, busy, quiet.latency, loud.latency, await memory() - base.memory]
    console.log(`| ${figures.map(it => it.toFixed(0)).join(' | ')} |`)
    lines[0].points.push([size, rest])
    // A room that falls behind puts far more broadcasts into each packet, so its figure would flatter the chart.
    if (loud.latency < 1000) lines[1].points.push([size, busy])
    await page.evaluate(() => room.peer.close())
    await Promise.all([browser.close(), crowd.all('takeLatencies')])
  }
  const title = `CPU time of one tab in ms per second, at rest and at ${RATE} broadcasts a second`
  if (values.chart) writeFileSync(values.chart, chart(title, 'members of the room', lines))
} finally {
  crowd.close()
  await tracker.stop()
  rmSync(folder, { recursive: true })
}
