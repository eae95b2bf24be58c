// How many RTCPeerConnections a Chromium tab can make, and what gives them back: node connection-limit.mjs [COUNT]
import { launch } from '../../browser/harness.mjs'

const count = Number(process.argv[2] ?? 1500)

/** Runs in the tab. Each connection makes an offer, and nothing is sent. */
async function attempt ({ count, isClosed = true, isHeld = false, collectEvery = Infinity, pause = 0, garbage = 0 }) {
  const held = globalThis.held = []
  const result = { made: 0, refused: 0, 'made before the first refusal': null }
  for (let at = 1; at <= count; at++) {
    try {
      const connection = new RTCPeerConnection()
      connection.createDataChannel('')
      await connection.createOffer()
      if (isClosed) connection.close()
      if (isHeld) held.push(connection)
      result.made++
    } catch (error) {
      if (error.name !== 'UnknownError') throw error
      result.refused++
      globalThis.garbage = new ArrayBuffer(garbage)
      result['made before the first refusal'] ??= result.made
    }
    if (at % collectEvery === 0) await globalThis.gc({ type: 'major', execution: 'async' })
    await new Promise(resolve => setTimeout(resolve, pause))
  }
  return result
}

const browser = await launch({ flags: ['--js-flags=--expose-gc'] })
try {
  console.log(`Chromium ${browser.version()}, ${count} attempts in each tab`)
  for (const [name, options] of Object.entries({
    open: { isClosed: false, isHeld: true, collectEvery: 100 },
    'closed and still referenced': { isHeld: true, collectEvery: 100 },
    'closed, with a garbage collection after every 100': { collectEvery: 100 },
    'closed, without a pause': {},
    'closed, and each refusal allocates 64 MiB': { garbage: 64 << 20 },
    'closed, with pauses of 300 ms': { pause: 300 }
  })) {
    const page = await browser.newPage()
    console.log(`${name}:`, JSON.stringify(await page.evaluate(attempt, { count, ...options })))
    await page.close()
  }
} finally {
  await browser.close()
}
