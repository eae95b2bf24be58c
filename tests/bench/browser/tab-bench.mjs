// What one browser tab pays in a room whose other members are native peers.
//
//   node tests/bench/browser/tab-bench.mjs [--chart FILE] MEMBERS...
//
// It takes the programs as the tests do (tests/browser/README.md). CPU time is that of all of Chromium's processes, less what an empty tab uses.
// All tabs are measured at rest during the same time, because the machine's speed changes by more than they differ.
// The other members share this machine, so a large room cannot keep up with the broadcasts. The tab's work for them is therefore counted
// until the last one has arrived, and divided by the time that sending took.
/* global room */
import assert from 'node:assert'
import { rmSync, writeFileSync } from 'node:fs'
import { setTimeout as delay } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { chart } from './rows/chart.mjs'
import { Crowd, cpuMs, enterNamespace, memoryMiB, quantile, sum } from './natives.mjs'
import { hex20, install, launch, startTracker } from '../../browser/harness.mjs'

const [SETTLE, REST, BUSY, RATE] = [30, 90, 8, 50]
const { values, positionals } = parseArgs({ options: { chart: { type: 'string' } }, allowPositionals: true })
const sizes = positionals.map(Number)
if (!sizes.length || !sizes.every(size => Number.isInteger(size) && size > 2)) {
  console.error('usage: node tab-bench.mjs [--chart FILE] MEMBERS..., with at least 3 members')
  process.exit(2)
}
enterNamespace()

const [tracker, folder, rooms] = [await startTracker({ args: ['--no-stun'] }), await install(), []]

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

const join = (page, topic) => page.evaluate(async ([topic, trackers]) => {
  const { default: Easypeers } = await import('/easypeers.mjs')
  const now = () => performance.timeOrigin + performance.now()
  const [start, peer] = [now(), new Easypeers(topic, { trackers, iceServers: [] })]
  globalThis.room = { peer, latencies: [] }
  peer.channel('news').on('message', sent => room.latencies.push(now() - sent))
  await peer.state('board').loaded
  return now() - start
}, [topic, tracker.ws])

/** Lets the native peers broadcast, and waits until the tab has heard all. Returns the median latency and the seconds that it all took. */
async function broadcast (crowd, page, seconds, rate) {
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

/** Fills a room with native peers, which leave one place for the tab. */
async function fill (size) {
  const [crowd, topic] = [new Crowd(folder, 2), hex20()]
  rooms.push({ size, crowd, topic })
  await crowd.join(size - 1, topic, tracker.ws)
  await crowd.secondsUntil(120, 'lists', size - 2)
}

try {
  for (const size of sizes.toSorted((a, b) => b - a)) await fill(size)
  const empty = await openTab()
  for (const room of rooms) room.tab = await openTab()
  await delay(SETTLE * 1000)
  for (const room of rooms) room.joinMs = await join(room.tab.page, room.topic)
  await delay(SETTLE * 1000)
  const [baseCpu, ...atRest] = await Promise.all([empty, ...rooms.map(it => it.tab)].map(it => it.cpuPerSecond(() => delay(REST * 1000))))

  const rows = []
  const lines = [{ name: 'at rest', points: [] }, { name: 'busy room', points: [] }]
  // The largest room goes first, so that it does not slow the others down.
  for (const [at, { size, crowd, tab: { browser, page, cpuPerSecond, memory }, joinMs }] of rooms.entries()) {
    const rest = atRest[at] - baseCpu
    const quiet = await broadcast(crowd, page, BUSY, 1)
    await broadcast(crowd, page, BUSY / 2, RATE)
    let loud
    const average = await cpuPerSecond(async () => { loud = await broadcast(crowd, page, BUSY, RATE) }) - baseCpu
    const busy = rest + (average - rest) * loud.seconds / BUSY
    rows.unshift([size, joinMs, rest, busy, quiet.latency, loud.latency, await memory() - await empty.memory()])
    lines[0].points.unshift([size, rest])
    // A room that falls behind puts far more broadcasts into each packet, so its figure would flatter the chart.
    if (loud.latency < 1000) lines[1].points.unshift([size, busy])
    await browser.close()
    crowd.close()
  }
  await empty.browser.close()

  const head = ['members', 'time to join, ms', 'CPU at rest, ms/s', `CPU at ${RATE} broadcasts a second, ms/s`,
    'median latency at 1 a second, ms', `at ${RATE} a second, ms`, 'memory, MiB']
  console.log(`| ${head.join(' | ')} |\n|${' ---: |'.repeat(head.length)}`)
  for (const row of rows) console.log(`| ${row.map(it => Number(it.toFixed(1))).join(' | ')} |`)
  const title = `CPU time of one tab in ms per second, at rest and at ${RATE} broadcasts a second`
  if (values.chart) writeFileSync(values.chart, chart(title, 'members of the room', lines))
} finally {
  for (const { crowd } of rooms) crowd.close()
  await tracker.stop()
  rmSync(folder, { recursive: true })
}
