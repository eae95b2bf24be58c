// How long the tracker's page takes on a slow line, from the request to a running peer: node first-load.mjs. Not part of the
// tests; results go to docs/internals/measurements/browser.md.
import { launch, startTracker, until } from './harness.mjs'

const MBIT = 1.6
const ROUND_TRIP = 150

const tracker = await startTracker()
const browser = await launch()
try {
  for (const encoding of ['gzip', 'gzip, br']) {
    const times = []
    for (let run = 0; run < 5; run++) {
      const context = await browser.newContext({ extraHTTPHeaders: { 'accept-encoding': encoding } })
      const page = await context.newPage()
      const network = await context.newCDPSession(page)
      const throughput = MBIT * 1e6 / 8
      await network.send('Network.emulateNetworkConditions',
        { offline: false, latency: ROUND_TRIP, downloadThroughput: throughput, uploadThroughput: throughput })
      const start = performance.now()
      await page.goto(tracker.http, { waitUntil: 'commit' })
      await until('the peer', () => page.evaluate(() => Boolean(globalThis.easypeers)))
      times.push(performance.now() - start)
      await context.close()
    }
    const median = times.toSorted((a, b) => a - b)[2]
    console.log(`| ${encoding} | ${(median / 1000).toFixed(1)} s |`)
  }
} finally {
  await browser.close()
  await tracker.stop()
}
