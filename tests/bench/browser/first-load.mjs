// How soon pages paint and meet a member on a slow line, with a cold cache: node first-load.mjs [RUNS]. Not part of the tests; results
// go to docs/internals/measurements/browser.md. One tracker serves them all with `--site`.
import { cp, mkdir, writeFile } from 'node:fs/promises'
import path from 'node:path'
import { Lab, hex20 } from '../../browser/harness.mjs'
import { project } from '../../browser/project.mjs'
import { importLibrary, modules } from '../../browser/libraries.mjs'

const { build } = await importLibrary('esbuild')

const MBIT = 1.6
const ROUND_TRIP = 150
const runs = Number(process.argv[2] ?? 5)

const START = `const [topic, trackers] = [location.hash.slice(1), 'ws://' + location.host]
  const paint = () => document.querySelector('main').append('Hello')
  const met = () => { globalThis.metAt ??= performance.now() }`
const APPS = {
  Trystero: `import { joinRoom } from '@trystero-p2p/torrent'
    paint()
    joinRoom({ appId: 'start', relayConfig: { urls: [trackers] }, rtcConfig: { iceServers: [] } }, topic).onPeerJoin = met`,
  '`import()`': `paint()
    import('easypeers').then(({ Easypeers }) => new Easypeers(topic, { trackers }).on('join', met))`,
  '`import`': `import Easypeers from 'easypeers'
    paint()
    new Easypeers(topic, { trackers }).on('join', met)`,
  'React with the hooks': `import { useMembers, usePeer } from 'easypeers/react'
    import { createRoot } from 'react-dom/client'
    function App () {
      if (useMembers(usePeer(topic, { trackers })).length > 0) met()
      return 'Hello'
    }
    createRoot(document.querySelector('main')).render(<App />)`
}

const lab = new Lab()
const folder = await project(lab)
const site = path.join(folder, 'site')
await mkdir(site)
await writeFile(path.join(site, 'index.html'), '')
for (const [at, code] of Object.values(APPS).entries()) {
  const outdir = path.join(site, `app${at}`)
  const stdin = { contents: `${START}\n${code}`, loader: 'jsx', resolveDir: folder }
  await build({ stdin, outdir, nodePaths: [modules], bundle: true, splitting: true, minify: true, format: 'esm', jsx: 'automatic' })
  await cp(path.join(folder, 'node_modules/easypeers/easypeers.wasm'), path.join(outdir, 'easypeers.wasm'))
  await writeFile(path.join(outdir, 'index.html'), '<!doctype html><link rel="icon" href="data:,"><main></main><script type="module" src="stdin.js"></script>')
}

/** Runs in the tracker's own page. */
function watchOwnPage () {
  setInterval(() => { if (globalThis.easypeers?.members().length > 0) globalThis.metAt ??= performance.now() }, 20)
}

/** Seconds to the first paint and the first member. */
async function measure (url) {
  const there = await lab.openUrl(url, {}, 'there')
  const { page, close } = await lab.openUrl('about:blank', { script: watchOwnPage }, 'newcomer')
  while (there.sockets.length === 0) await there.page.waitForTimeout(50)
  const network = await page.context().newCDPSession(page)
  const throughput = MBIT * 1e6 / 8
  await network.send('Network.emulateNetworkConditions', { offline: false, latency: ROUND_TRIP, downloadThroughput: throughput, uploadThroughput: throughput })
  await page.goto(url, { waitUntil: 'commit' })
  await page.waitForFunction(() => globalThis.metAt, null, { timeout: 120_000, polling: 200 })
  const times = await page.evaluate(() => [performance.getEntriesByName('first-contentful-paint')[0].startTime, globalThis.metAt])
  await Promise.all([close(), there.close()])
  return times.map(time => time / 1000)
}

await lab.start({ args: ['--no-stun', '--site', site] })
try {
  const { origin } = new URL(lab.tracker.http)
  const pages = [...Object.keys(APPS).map((name, at) => [name, `/app${at}/`]), ["the tracker's page", '/easypeers/']]
  const results = pages.map(() => [])
  for (let run = 0; run < runs; run++) for (const [at, [, place]] of pages.entries()) results[at].push(await measure(`${origin}${place}#${hex20()}`))
  for (const [at, [name]] of pages.entries()) {
    const median = column => results[at].map(times => times[column]).toSorted((a, b) => a - b)[runs >> 1].toFixed(1)
    console.log(`| ${name} | ${median(0)} s | ${median(1)} s |`)
  }
} finally {
  await lab.stop()
}
