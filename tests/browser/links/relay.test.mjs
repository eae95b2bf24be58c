// Pages that may use nothing but the tracker's own relay (--turn), and have no setting for it.
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { startFirefox } from '../firefox.mjs'
import { Lab, hex20, pagePeer, running, standIn, startPeer, until } from '../harness.mjs'
import { missing, releasedPeer } from '../released.mjs'

const skip = standIn || running ? 'needs a tracker of its own' : false
const lab = new Lab()

if (skip) {
  console.log(`relay.test.mjs skipped: ${skip}`)
} else {
  before(() => lab.start({ args: ['--turn', '--turn-listen', '127.0.0.1:0'] }))
  after(() => lab.stop())
}

/** A script that leaves a page only the TURN URLs of one transport, as a firewall would. */
const only = transport => `{
  const Real = RTCPeerConnection
  const fits = url => url.startsWith('turn:') && url.endsWith('=tcp') === ${transport === 'tcp'}
  globalThis.RTCPeerConnection = class extends Real {
    constructor (config) {
      const servers = (config?.iceServers ?? []).map(server => ({ ...server, urls: [server.urls].flat().filter(fits) }))
      super({ ...config, iceServers: servers.filter(server => server.urls.length) })
    }
  }
}`

async function metric (series) {
  const text = await (await fetch(`${lab.tracker.http}metrics`)).text()
  return Number(text.split(`\neasypeers_tracker_${series} `)[1].split('\n')[0])
}

test('a page on UDP, a page on TCP and a native peer talk through the relay alone', { skip, timeout: 120_000 }, async () => {
  const topic = hex20()
  const udp = await lab.browserPeer(topic, { relayOnly: true }, only('udp'))
  const tcp = await lab.browserPeer(topic, { relayOnly: true }, only('tcp'))
  await udp.meets(tcp.address)
  await tcp.meets(udp.address)
  await udp.send('there')
  await tcp.hears('there')
  await tcp.send('and back')
  await udp.hears('and back')
  for (const transport of ['udp', 'tcp']) assert.ok(await metric(`turn_allocations{transport="${transport}"}`) > 0, transport)

  const peer = await startPeer(lab.ws, topic, '--relay-only')
  try {
    await peer.event('connect')
    const [before, long] = [await metric('turn_relayed_bytes_total'), hex20().repeat(1000)]
    await tcp.send(long)
    await peer.event('message', { data: long, from: tcp.address })
    assert.ok(await metric('turn_relayed_bytes_total') - before > long.length)
    peer.say('from a terminal')
    await udp.hears('from a terminal')
  } finally {
    await peer.stop()
  }
  await lab.clean()
})

/** Each of two peers sends a message to the other. */
async function talk (one, other) {
  for (const [from, to] of [[one, other], [other, one]]) {
    await from.meets(to.address)
    await from.send(`from ${from.address}`)
    await to.hears(`from ${from.address}`)
  }
}

test('so does Firefox', { skip, timeout: 120_000 }, async () => {
  const firefox = await startFirefox()
  try {
    const [topic, options] = [hex20(), { trackers: lab.ws, relayOnly: true }]
    const chromium = await lab.browserPeer(topic, options, only('udp'))
    await talk(chromium, await pagePeer(await firefox.open(`${lab.site.url}/peer.html#${lab.tracker.http}`), topic, options))
  } finally {
    await firefox.stop()
  }
  await lab.clean()
})

test('so do two pages of the last release', { skip: skip || missing, timeout: 120_000 }, async () => {
  const [topic, options] = [hex20(), { relayOnly: true, transports: ['webrtc'] }]
  await talk(await releasedPeer(lab, topic, options, only('udp')), await releasedPeer(lab, topic, options, only('tcp')))
  await lab.clean()
})

test("links within the tracker's page take no allocation", { skip, timeout: 180_000 }, async () => {
  const allocations = async () => await metric('turn_allocations{transport="udp"}') + await metric('turn_allocations{transport="tcp"}')
  const script = `${only('udp')}; globalThis.made = []; globalThis.RTCPeerConnection = class extends RTCPeerConnection {
    constructor (config) { made.push(super(config)) }
  }`
  const before = await allocations()
  const { page } = await lab.ownPage(hex20(), { demo: true, script })
  await until('the demo runs', async () => /^Connected to 12 demo peers, [3-6] of them directly/.test(await page.locator('#sentence').innerText()), 120_000)
  const relayed = await page.evaluate(() => globalThis.made.filter(({ connectionState }) => connectionState === 'connected')
    .map(({ localDescription }) => localDescription.sdp.includes(' typ relay')))
  assert.ok(relayed.length >= 20 && !relayed.includes(true), String(relayed))
  await until('only the waiting offers of its own peer have any', async () => await allocations() - before <= 8, 120_000)
  await lab.clean()
})

test('once UDP has reached the relay, a page asks for no allocations over TCP', { skip, timeout: 120_000 }, async () => {
  const script = `globalThis.asked = []; globalThis.RTCPeerConnection = class extends RTCPeerConnection {
    constructor (config) {
      const relays = config.iceServers.map(server => ({ ...server, urls: server.urls.filter(url => url.startsWith('turn:')) }))
      super({ ...config, iceServers: relays.filter(({ urls }) => urls.length) })
      asked.push(relays.flatMap(({ urls }) => urls).join(' '))
    }
  }`
  const topic = hex20()
  const first = await lab.browserPeer(topic, { relayOnly: true }, script)
  await until('its offers are out', async () => (await first.stats()).members === 1 && await metric('turn_allocations{transport="udp"}') > 0)
  const before = await first.page.evaluate(() => globalThis.asked.splice(0))
  await first.meets((await lab.browserPeer(topic, { relayOnly: true }, only('udp'))).address)
  const after = await first.page.evaluate(() => globalThis.asked)
  assert.match(before[0], /transport=tcp/)
  assert.ok(after.length > 0 && after.every(urls => urls.includes('turn:') && !urls.includes('tcp')), String(after))
  await lab.clean()
})
