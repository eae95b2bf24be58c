// The package and the tracker's page in WebKit, Safari's engine. Debian builds it without WebRTC. So the package gets a
// stand-in for `RTCPeerConnection` that makes no offer, which lets everything run but links, and links are tried only in a build that has them.
/* global Easypeers */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { hex20, pagePeer, startPeer, startSite, startTracker, until } from './harness.mjs'
import { startWebKit } from './webkit.mjs'

const timeout = 180_000
let tracker, site, webkit, hasWebRtc

before(async () => {
  [tracker, site] = [await startTracker({ args: ['--no-stun'] }), await startSite()]
  webkit = await startWebKit()
  hasWebRtc = await (await blank('')).evaluate(() => !globalThis.isStandIn)
  console.log(`WebKitGTK ${webkit.version}, ${hasWebRtc ? 'with' : 'without'} WebRTC`)
})
after(async () => {
  await webkit?.stop()
  await site?.stop()
  await tracker?.stop()
})

function standIn () {
  if (globalThis.RTCPeerConnection) return
  globalThis.isStandIn = true
  globalThis.RTCPeerConnection = class {
    createDataChannel () { return {} }
    async createOffer () { throw new Error('no WebRTC') }
    close () {}
  }
}

async function blank (html) {
  const name = `/${hex20()}.html`
  site.write(name, `<!doctype html><script>(${standIn})()</script>${html}`)
  return (await webkit.open(site.url + name, () => document.readyState === 'complete')).page
}

test('the plain script makes a peer with a password, which the tracker takes', { timeout }, async () => {
  const page = await blank(`<script src="${tracker.http}easypeers.js"></script>`)
  const topic = hex20()
  const { address, identifier } = await page.evaluate(topic => {
    const peer = globalThis.peer = new Easypeers(topic, { password: 'Grüße' })
    return { address: peer.address, identifier: peer.identifier }
  }, topic)
  assert.match(address + identifier, /^[0-9a-f]{80}$/)
  await until('it is at the tracker', async () => (await (await fetch(`${tracker.http}stats.json`)).json()).peers === 1)
  await page.evaluate(() => globalThis.peer.close())
})

test('two parts of an application import the module at once, and each uses it at once', { timeout }, async () => {
  for (const part of ['layout', 'route']) {
    site.write(`/${part}.js`, `import Easypeers from '${tracker.http}easypeers.mjs'\nexport const { address } = new Easypeers('${hex20()}')`)
  }
  const page = await blank('')
  const addresses = await page.evaluate(() => Promise.all([import('/layout.js'), import('/route.js')]).then(parts => parts.map(part => part.address), String))
  assert.match(String(addresses), /^[0-9a-f]{40},[0-9a-f]{40}$/)
})

test("the tracker's page loads and draws", { timeout }, async () => {
  const { page } = await webkit.open(`${tracker.http}#${hex20()}`, () => document.getElementById('sentence') !== null)
  const expected = /^Connected to 12 demo peers/
  await until(`it says ${expected}`, async () => expected.test(await page.evaluate(() => ['sentence', 'notice'].map(id => document.getElementById(id).textContent).join(' '))), 60_000)
  const { map, panel, overflow } = await page.evaluate(() => ({
    map: document.getElementById('map').getBoundingClientRect().toJSON(),
    panel: document.getElementById('compose').getBoundingClientRect().toJSON(),
    overflow: document.documentElement.scrollWidth - innerWidth
  }))
  assert.ok(map.width > 500 && map.height > 300 && panel.width > 200 && overflow <= 0, JSON.stringify({ map, panel, overflow }))
})

test('a page links to a native peer', { timeout }, async t => {
  if (!hasWebRtc) return t.skip('this build of WebKit has no WebRTC')
  const topic = hex20()
  const peer = await startPeer(tracker.ws, topic)
  t.after(peer.stop)
  const tab = await pagePeer(await webkit.open(`${site.url}/peer.html#${tracker.http}`), topic)
  await tab.meets(peer.address)
  await tab.send('from WebKit')
  await peer.event('message', { data: 'from WebKit', from: tab.address })
})
