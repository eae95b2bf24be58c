// How long a page answers nothing while its peer works on something large: node busy.mjs. Not part of the tests; results go
// to docs/internals/measurements/browser.md.
import { Lab, hex20, until } from '../../browser/harness.mjs'

const MIB = 1 << 20
const lab = new Lab()
await lab.start()
try {
  const topic = hex20()
  const tabs = [await lab.browserPeer(topic), await lab.browserPeer(topic)]
  const [left, right] = tabs
  await left.meets(right.address)
  for (const { page } of tabs) {
    await page.evaluate(length => {
      globalThis.large = bytes(1, length)
      globalThis.heard = 0
      easypeers.off('message') // which reads the text
      easypeers.on('message', ({ data }) => { heard += data.length })
      const { port1, port2 } = new MessageChannel()
      let last = performance.now()
      port1.onmessage = () => {
        const now = performance.now()
        globalThis.longest = Math.max(globalThis.longest, now - last)
        last = now
        port2.postMessage(0)
      }
      port2.postMessage(0)
    }, 16 * MIB)
  }
  /** Prints the longest time between two turns of each page's event loop. */
  const measure = async (name, work) => {
    for (const { page } of tabs) await page.evaluate(() => { globalThis.longest = globalThis.heard = 0 })
    await work()
    const times = await Promise.all(tabs.map(({ page }) => page.evaluate(() => longest)))
    console.log(`| ${name} | ${times.map(Math.round).join(' | ')} |`)
  }
  const arrived = () => until('16 MiB', () => right.page.evaluate(length => heard === length, 16 * MIB))
  for (let run = 0; run < 3; run++) {
    await measure('nothing', () => new Promise(resolve => setTimeout(resolve, 1000)))
    await measure('16 MiB to all', async () => {
      await left.page.evaluate(() => { easypeers.send(large) })
      await arrived()
    })
    await measure('16 MiB to one', async () => {
      await left.page.evaluate(to => { easypeers.send(to, large) }, right.address)
      await arrived()
    })
    await measure('a password', () => left.page.evaluate(async topic => {
      const other = new easypeers.constructor(topic, { password: 'secret' })
      await new Promise(resolve => setTimeout(resolve, 3000))
      await other.close()
    }, hex20()))
  }
} finally {
  await lab.stop()
}
