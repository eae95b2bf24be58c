// What a page is told when no link can come.
import assert from 'node:assert/strict'
import { after, afterEach, before, test } from 'node:test'
import { Lab, hex20, standIn, until } from './harness.mjs'

const skip = standIn ? 'the stand-in serves no peer' : false
const lab = new Lab()
if (skip) {
  console.log(`status.test.mjs skipped: ${skip}`)
} else {
  before(() => lab.start())
  afterEach(() => lab.clean())
  after(() => lab.stop())
}

const says = (tab, pattern) => until(`the status says ${pattern}`, () =>
  tab.page.evaluate(source => new RegExp(source).test(easypeers.status().reason), pattern.source))

test('an ICE server that the browser refuses is an error that names the option', { skip, timeout: 120_000 }, async () => {
  const tab = await lab.browserPeer(hex20())
  await says(tab, /nobody else/)
  const words = await tab.page.evaluate(topic => {
    const iceServers = [{ urls: 'stun:127.0.0.1:3478?transport=udp' }]
    try { return String(new easypeers.constructor(topic, { iceServers })) } catch (error) { return error.message }
  }, hex20())
  assert.match(words, /^iceServers: stun:127\.0\.0\.1:3478\?transport=udp: /)
})

test('a page without the relay that it asks for is told so', { skip, timeout: 120_000 }, async () => {
  const tab = await lab.browserPeer(hex20(), { relayOnly: true })
  await says(tab, /no connection can be made: .*no TURN server/)
})

test('a page that has used up its connections is told to reload', { skip, timeout: 120_000 }, async () => {
  const tab = await lab.browserPeer(hex20(), {}, () => {
    // A new tab runs this in its blank page first, whose connections would be collected.
    if (location.protocol === 'about:') return
    globalThis.taken = []
    try {
      while (taken.length < 2000) taken.push(new RTCPeerConnection())
    } catch {}
  })
  await says(tab, /no connection can be made: .*reload/)
  await tab.page.evaluate(() => taken.splice(0).forEach(peer => peer.close()))
})
