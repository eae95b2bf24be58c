// What one browser tab pays in a room whose other members are native peers.
//
//   node tests/browser/tab-bench.mjs [--chart FILE] MEMBERS...
//
// It takes the programs as the tests do (README.md). CPU time is that of all of Chromium's processes, less what an empty tab uses.
/* global room */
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

async function broadcast (seconds) {
  const start = performance.now()
  for (let at = 0; at < seconds * RATE; at++) {
    await delay(start + at * 1000 / RATE - performance.now())
    crowd.workers[at % 2].call('broadcast')
  }
}

try {
  const empty = await openTab()
  await delay(SETTLE * 1000)
  const base = { cpu: await empty.cpuPerSecond(() => delay(REST * 500)), memory: await empty.memory() }
  await empty.browser.close()
  console.log(`| members | time to join, ms | CPU at rest, ms/s | CPU at ${RATE} broadcasts a second, ms/s | median latency, ms | memory, MiB |`)
  console.log('| ---: | ---: | ---: | ---: | ---: | ---: |')
  const lines = [{ name: 'at rest', points: [] }, { name: 'busy room', points: [] }]
  let native = 0
  for (const size of sizes.toSorted((a, b) => a - b)) {
    await crowd.join(size - 1 - native, topic, tracker.ws)
    native = size - 1
    await crowd.secondsUntil(120, 'lists', native - 1)
    const { browser, page, cpuPerSecond, memory } = await openTab()
    const joinMs = await join(page)
    await delay(SETTLE * 1000)
    const rest = await cpuPerSecond(() => delay(REST * 1000)) - base.cpu
    await broadcast(BUSY / 2)
    await page.evaluate(() => { room.latencies = [] })
    const busy = await cpuPerSecond(() => broadcast(BUSY)) - base.cpu
    const latency = quantile(await page.evaluate(() => room.latencies), 0.5)
    const figures = [size, joinMs.toFixed(0), rest.toFixed(1), busy.toFixed(0), latency.toFixed(0), (await memory() - base.memory).toFixed(0)]
    console.log(`| ${figures.join(' | ')} |`)
    lines[0].points.push([size, rest])
    lines[1].points.push([size, busy])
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
