// Stories about the extra connections that carry large data, for any browser. Each end is a peer of `pagePeer`.
/* global easypeers, bytes, sha256, wires */
import assert from 'node:assert/strict'
import { until } from './harness.mjs'

const MIB = 2 ** 20

/** Runs in a page whose link is up. The link becomes slow, so that data waits for it. Later connections are noted in `wires`. */
function watch () {
  const wires = globalThis.wires = { made: [], onLink: 0, onExtra: 0, fault: null }
  const extra = new WeakSet()
  const { createDataChannel, setRemoteDescription } = RTCPeerConnection.prototype
  RTCPeerConnection.prototype.createDataChannel = function (...args) {
    const channel = createDataChannel.apply(this, args)
    if (!wires.made.includes(this)) wires.made.push(this)
    extra.add(channel)
    return channel
  }
  RTCPeerConnection.prototype.setRemoteDescription = function ({ type, sdp }) {
    // Without the right password, no check of either side succeeds.
    return setRemoteDescription.call(this, { type, sdp: wires.fault === 'never open' ? sdp.replace(/(a=ice-pwd:)\S+/, `$1${'x'.repeat(24)}`) : sdp })
  }
  const { send } = RTCDataChannel.prototype
  const buffered = Object.getOwnPropertyDescriptor(RTCDataChannel.prototype, 'bufferedAmount').get
  const line = []
  setInterval(() => {
    const [channel, data] = line.shift() ?? []
    if (channel?.readyState !== 'open') return
    send.call(channel, data)
    channel.dispatchEvent(new Event('bufferedamountlow'))
  }, 20)
  Object.defineProperty(RTCDataChannel.prototype, 'bufferedAmount', {
    get () { return line.reduce((sum, [channel, data]) => sum + (channel === this ? data.length : 0), buffered.call(this)) }
  })
  RTCDataChannel.prototype.send = function (data) {
    if (!extra.has(this)) {
      wires.onLink += data.length
      return data.length > 4096 || line.length > 0 ? void line.push([this, data.slice()]) : send.call(this, data)
    }
    wires.onExtra += data.length
    if (wires.fault === 'silent') return
    if (wires.onExtra > wires.cutAt) {
      wires.cutAt = Infinity
      // This stripe is lost with its connection.
      return wires.made.forEach(connection => connection.close())
    }
    send.call(this, data)
  }
}

/** Links two peers, of which the first is a page. Neither makes any other connection afterwards. */
export async function linked (page, other) {
  await page.meets(other.address)
  await other.meets(page.address)
  for (const end of [page, other]) {
    await end.page.evaluate(async () => {
      await easypeers.pauseTrackers()
      globalThis.hashes = []
      easypeers.on('file', offer => globalThis.hashes.push(offer.accept().then(blob => blob.arrayBuffer()).then(sha256)))
    })
  }
  await page.page.evaluate(watch)
  return [page, other]
}

export const counts = end => end.page.evaluate(() => ({ made: wires.made.length, onLink: wires.onLink, onExtra: wires.onExtra }))

/** Sends files one after the other. Each must arrive whole, and the link must stay. */
export async function sendFiles (from, to, size, count = 1) {
  const sent = await from.page.evaluate(async ([to, size, count]) => {
    const hashes = []
    for (let seed = 0; seed < count; seed++) {
      const data = bytes(seed, size)
      await easypeers.sendFile(to, new Blob([data])).done
      hashes.push(await sha256(data))
    }
    return hashes
  }, [to.address, size, count])
  assert.deepEqual(await to.page.evaluate(() => Promise.all(globalThis.hashes.splice(0))), sent)
  assert.deepEqual((await from.log()).disconnected, [])
}

/** Sends until a whole file has kept off the link. */
export function warmUp (page, other) {
  return until('a file takes extra connections', async () => {
    const before = await counts(page)
    await sendFiles(page, other, MIB)
    return (await counts(page)).onExtra >= before.onExtra + MIB
  }, 90_000)
}

export async function cut ([page, other]) {
  await warmUp(page, other)
  const before = await counts(page)
  await page.page.evaluate(at => { wires.cutAt = at }, before.onExtra + MIB / 2)
  await sendFiles(page, other, 2 * MIB)
  assert.equal(await page.page.evaluate(() => wires.cutAt === Infinity), true, 'they were cut')
  await warmUp(page, other)
  assert.ok((await counts(page)).made > before.made)
  await sendFiles(other, page, 2 * MIB)
}
