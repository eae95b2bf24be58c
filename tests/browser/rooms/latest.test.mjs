// Values with `latest` between Chromium, Firefox and native peers. Pages lose and reorder their datagrams.
/* global easypeers, got, line */
import assert from 'node:assert/strict'
import { after, afterEach, before, test } from 'node:test'
import { startFirefox } from '../firefox.mjs'
import { Lab, hex20, pagePeer, standIn, until } from '../harness.mjs'

const skip = standIn ? 'the stand-in serves no peer' : false
const timeout = 240_000
const lab = new Lab()
if (!skip) {
  before(() => lab.start())
  afterEach(() => lab.clean())
  after(() => lab.stop())
}

/** Values that each peer sends along each way. */
const COUNT = 100

/** Runs in a page. Of the datagrams in each direction, one in 20 is lost, and one in 7 is passed by the next two. */
function spoil () {
  globalThis.line = { sent: 0, arrived: 0, isCut: false }
  const spoiled = name => {
    const late = new Map()
    return pass => {
      const number = ++line[name]
      if (line.isCut) return
      if (number % 7 === 0) late.set(number + 2, pass)
      else if (number % 20 !== 0) pass()
      late.get(number)?.()
    }
  }
  const [out, back] = [spoiled('sent'), spoiled('arrived')]
  const { createDataChannel } = RTCPeerConnection.prototype
  RTCPeerConnection.prototype.createDataChannel = function (...args) {
    const channel = createDataChannel.apply(this, args)
    if (channel.ordered || channel.maxRetransmits !== 0) return channel
    let listener
    const send = line.send = data => channel.readyState === 'open' && RTCDataChannel.prototype.send.call(channel, data)
    channel.send = bytes => out(send.bind(null, bytes.slice()))
    channel.addEventListener('message', event => back(() => listener?.(event)))
    return Object.defineProperty(channel, 'onmessage', { set (value) { listener = value } })
  }
}

async function listening (peer) {
  peer.run = (...args) => peer.page.evaluate(...args)
  await peer.run(() => {
    globalThis.got = {}
    easypeers.channel('at').on('message', (value, { from, direct, meta }) => (got[`${from} ${direct}`] ??= []).push([value, meta]))
  })
  return peer
}

async function page (opened, topic) {
  await opened.page.evaluate(spoil)
  return listening(await pagePeer(opened, topic, { trackers: lab.ws }))
}

const chromium = async topic => page(await lab.open('peer', `#${lab.tracker.http}`), topic)
const native = async topic => listening(await lab.nodePeer(topic))

async function linked (peers) {
  const count = () => Math.min(easypeers.members().length, easypeers.peers().length)
  for (const peer of peers) await until('all pairs are linked', async () => await peer.run(count) === peers.length - 1, 90_000)
}

const valuesOf = (to, from, direct) => to.run(way => got[way] ?? [], `${from.address} ${direct}`)

/** Waits for the last value, and checks that none came twice or after a newer one. */
async function hasInOrder (to, from, direct, last) {
  await until(`the last value of ${from.address}`, async () => (await valuesOf(to, from, direct)).at(-1)?.[0] === last)
  const values = await valuesOf(to, from, direct)
  const numbers = [...new Set(values.map(([value]) => value))].sort((a, b) => a - b)
  assert.deepEqual(values, numbers.map(number => [number, -number]))
}

/** Everybody sends to everybody, and to each one. */
async function play (peers) {
  const results = await Promise.all(peers.map(peer => peer.run(async count => {
    const [channel, to] = [easypeers.channel('at'), easypeers.members().map(({ address }) => address)]
    const receipts = []
    for (let value = 1; value <= count; value++) {
      receipts.push(channel.send(value, { latest: 'direct', meta: -value, to }))
      await channel.send(value, { latest: true, meta: -value })
    }
    return [...new Set((await Promise.all(receipts)).flat().map(({ result }) => result))]
  }, COUNT)))
  assert.deepEqual(results, peers.map(() => ['delivered']))
  // Reliable copies are under way now. Messages that follow them show that they were dropped.
  await Promise.all(peers.map(peer => peer.run(() => easypeers.flush().then(() => easypeers.send('done')))))
  for (const to of peers) {
    for (const from of peers.filter(from => from !== to)) {
      await to.hears('done', from.address)
      for (const direct of [false, true]) await hasInOrder(to, from, direct, COUNT)
    }
  }
}

test('Chromium, Firefox and a native peer get values once, in order and up to the last', { skip, timeout }, async t => {
  const firefox = await startFirefox()
  t.after(() => firefox.stop())
  const topic = hex20()
  const pages = [await chromium(topic), await page(await firefox.open(`${lab.site.url}/peer.html#${lab.tracker.http}`), topic)]
  const peers = [...pages, await native(topic)]
  await linked(peers)
  await play(peers)
  for (const page of pages) {
    const { sent, arrived } = await page.run(() => ({ sent: line.sent, arrived: line.arrived }))
    assert.ok(sent > COUNT && arrived > COUNT, `${sent} datagrams were sent, and ${arrived} arrived`)
  }
  for (const peer of peers) assert.equal(await peer.run(() => easypeers.stats().rejected), 0)
  assert.deepEqual(firefox.errors, [])
})

for (const [ending, end] of Object.entries({ 'close()': 'easypeers.close()', 'the page is left': "dispatchEvent(new Event('pagehide'))" })) {
  test(`a last value whose datagram is lost arrives if ${ending} follows at once`, { skip, timeout }, async () => {
    const topic = hex20()
    const [page, other] = [await chromium(topic), await native(topic)]
    await linked([page, other])
    const sent = await page.run(async ([to, end]) => {
      line.isCut = true
      easypeers.channel('at').send(1, { latest: 'direct', meta: -1, to }).catch(() => {})
      await easypeers.channel('at').send(1, { latest: true, meta: -1 })
      console.warn = () => {}
      await (0, eval)(end)
      return line.sent
    }, [other.address, end])
    assert.ok(sent > 0)
    for (const direct of [false, true]) await hasInOrder(other, page, direct, 1)
  })
}

test('the last value of a Node process arrives though its datagram is lost and the process exits', { skip, timeout }, async () => {
  const topic = hex20()
  const [page, other] = [await chromium(topic), await native(topic)]
  await linked([page, other])
  await page.run(() => { line.isCut = true })
  await assert.rejects(other.run(() => easypeers.channel('at').send(1, { latest: true, meta: -1 }).then(() => process.exit())), /exit code 0/)
  await hasInOrder(page, other, false, 1)
})

for (const [kind, start] of Object.entries({ 'a page': chromium, 'a native peer': native })) {
  test(`${kind} counts bad datagrams, and keeps the link`, { skip, timeout }, async () => {
    const topic = hex20()
    const [page, other] = [await chromium(topic), await start(topic)]
    await linked([page, other])
    await page.run(() => ['text', new Uint8Array([0x37, 0, 0]), new Uint8Array(5000).fill(0x37), new Uint8Array([2, 0, 0, 0])].forEach(line.send))
    await play([page, other])
    await until('all are counted', async () => await other.run(() => easypeers.stats().rejected) === 4)
    assert.deepEqual((await other.log()).disconnected, [])
  })
}
