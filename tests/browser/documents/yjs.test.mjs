// The Yjs provider, with native peers in this process. examples.test.mjs has it in pages, with an editor.
import assert from 'node:assert/strict'
import { rm, writeFile } from 'node:fs/promises'
import path from 'node:path'
import { after, afterEach, before, test } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import * as Y from 'yjs'
import { hex20, install, startTracker, until } from '../harness.mjs'
import { project } from '../project.mjs'

const LONG = 120_000
let tracker, folder, Easypeers, EasypeersProvider
/** What a test has to end. */
const endings = []
/** The last provider of a room waits ten seconds for a member to take its document. The next test starts meanwhile. */
const ended = []

before(async () => {
  tracker = await startTracker()
  folder = await project({ nodeFolder: install })
  const entry = path.join(folder, 'entry.mjs')
  await writeFile(entry, "export { Easypeers } from 'easypeers'\nexport * from 'easypeers/yjs'\n");
  ({ Easypeers, EasypeersProvider } = await import(entry))
})
afterEach(() => { ended.push(...endings.splice(0).map(end => end())) })
after(async () => {
  await Promise.all(ended)
  await tracker?.stop()
  if (folder) await rm(folder, { recursive: true })
})

const options = more => ({ trackers: tracker.ws, iceServers: [], ...more })

function open (topicOrPeer, more, doc = new Y.Doc()) {
  const provider = new EasypeersProvider(topicOrPeer, doc, typeof topicOrPeer === 'string' ? options(more) : more)
  endings.push(provider.destroy)
  return provider
}

function plainPeer (topic, more) {
  const peer = new Easypeers(topic, options(more))
  endings.push(() => peer.close())
  return peer
}

/** Closes unwanted links as they come up. That can happen after the test, when the peer is closing and `provider.peer` is null. */
function cutLinks (peer, isUnwanted) {
  peer.on('connect', address => {
    if (isUnwanted(address)) peer.disconnect(address).catch(error => assert.equal(error.code, 'closed'))
  })
}

const text = ({ doc }) => doc.getText('text')
const read = provider => text(provider).toString()
const reads = (provider, expected) => until(`a document is ${expected.slice(0, 40)}`, () => read(provider) === expected, LONG)
const synced = (...providers) => until('they are synced', () => providers.every(({ synced }) => synced), LONG)
const agree = providers => until('all documents are equal', () => new Set(providers.map(read)).size === 1, LONG)
const users = ({ awareness }) => [...awareness.getStates().values()].map(({ user }) => user).sort().join()

/** Whole numbers below a bound, the same for one seed. */
const seeded = state => bound => (state = Math.imul(state, 1664525) + 1013904223 >>> 0, Math.floor(state / 2 ** 32 * bound))

test("edits, awareness and y-webrtc's options and events", { timeout: 2 * LONG }, async () => {
  const topic = hex20()
  const one = new EasypeersProvider(topic, new Y.Doc(), { signaling: [tracker.ws], password: null, maxConns: 99, filterBcConns: false, peerOpts: { config: { iceServers: [] } } })
  endings.push(one.destroy)
  const events = []
  for (const name of ['status', 'synced', 'peers']) one.on(name, value => events.push(value))
  text(one).insert(0, 'before')
  one.awareness.setLocalStateField('user', 'Anna')
  const two = open(topic)
  const { address } = two.peer
  two.awareness.setLocalStateField('user', 'Ben')
  await synced(one, two)
  assert.deepEqual([read(two), one.peer.maxPeers], ['before', 64])
  assert.deepEqual(events, [{ connected: true, status: 'connected' }, { added: [address], removed: [], webrtcPeers: [address], bcPeers: [] }, { synced: true }])
  await until('each knows the other', () => users(one) === 'Anna,Ben' && users(two) === 'Anna,Ben')

  const before = two.peer.stats().messagesSent
  for (let count = 0; count < 1000; count++) text(two).insert(text(two).length, '.')
  await reads(one, 'before' + '.'.repeat(1000))
  assert.ok(two.peer.stats().messagesSent - before < 50, 'waiting updates are merged')

  // The last edit goes out too.
  text(two).insert(0, 'Last ')
  await two.disconnect()
  assert.deepEqual([two.connected, two.synced, two.peer, users(two)], [false, false, null, 'Ben'])
  await reads(one, read(two))
  await until('Ben is gone', () => users(one) === 'Anna' && !one.synced, 20_000)

  // A deletion changes no state vector.
  text(two).delete(0, 5)
  two.connect()
  await reads(one, read(two))
  await until('Ben is back', () => users(one) === 'Anna,Ben' && users(two) === 'Anna,Ben')
})

test('20 clients with 3 links each agree after a partition, restarts and offline edits', { timeout: 5 * LONG }, async () => {
  const [topic, random] = [hex20(), seeded(39)]
  const clients = []
  const kept = new Set()
  let words = 0
  /** Adds a word, or deletes one that this client has. */
  const edit = client => {
    const list = client.doc.getArray('words')
    if (list.length > 0 && random(4) === 0) {
      const at = random(list.length)
      kept.delete(list.get(at))
      return list.delete(at)
    }
    kept.add(++words)
    list.insert(random(list.length + 1), [words])
  }
  const type = async count => {
    for (let at = 0; at < count; at++) {
      edit(clients[random(clients.length)])
      await delay(random(10))
    }
  }
  const linked = client => until('a client has a link', () => client.peer.wireCount > 0, LONG)
  while (clients.length < 20) {
    clients.push(open(topic, { maxPeers: 3 }))
    if (clients.length > 1) await linked(clients.at(-1))
    await type(3)
  }

  const { identifier } = clients[0].peer
  const elsewhere = hex20()
  const moved = clients.slice(12)
  for (const { peer } of moved) peer.identifier = elsewhere
  await type(60)
  for (const at of [1, 2]) await clients[at].disconnect()
  for (const at of [3, 4, 5]) {
    const stored = Y.encodeStateAsUpdate(clients[at].doc)
    await clients[at].destroy()
    clients[at] = open(topic, { maxPeers: 3 })
    // As y-indexeddb does it: after the provider has started.
    Y.applyUpdate(clients[at].doc, stored, 'disk')
    await type(20)
  }
  for (const at of [1, 2]) edit(clients[at])
  const lists = () => new Set(clients.map(({ doc }) => doc.getArray('words').toArray().join()))
  assert.ok(lists().size > 2, 'the parts have gone different ways')

  for (const client of [...moved, clients[1], clients[2]]) {
    if (client.connected) client.peer.identifier = identifier
    else client.connect()
    await type(10)
    await linked(client)
  }
  await until('all documents are equal', () => lists().size === 1, 2 * LONG)
  const ascending = (a, b) => a - b
  assert.deepEqual(clients[0].doc.getArray('words').toArray().sort(ascending), [...kept].sort(ascending))
})

test('a member that connects again sees idle members before they renew their awareness', { timeout: 2 * LONG }, async () => {
  const topic = hex20()
  const providers = ['Ann', 'Bob', 'Cem'].map(user => {
    const provider = open(topic)
    provider.awareness.setLocalStateField('user', user)
    return provider
  })
  const [back, ...idle] = providers
  await until('all see all', () => providers.every(it => users(it) === 'Ann,Bob,Cem' && it.peer.wireCount === 2), LONG)
  // This timer would raise their clocks every 15 s.
  for (const { awareness } of idle) clearInterval(awareness._checkInterval)
  await back.disconnect()
  assert.equal(users(back), 'Ann')
  back.connect()
  await until('it sees them again', () => users(back) === 'Ann,Bob,Cem', LONG)
})

test('a document of 5 MB reaches a newcomer once, however many neighbours have it', { timeout: 3 * LONG }, async () => {
  const topic = hex20()
  const clients = [open(topic), open(topic), open(topic)]
  await synced(...clients)
  text(clients[0]).insert(0, 'Grüße, 5 MB '.repeat(360_000))
  await agree(clients)
  const size = Y.encodeStateAsUpdate(clients[0].doc).length
  assert.ok(size > 5e6)

  const newcomer = open(topic)
  await until('the newcomer has all links', () => newcomer.peer.wireCount === 3, LONG)
  await synced(newcomer)
  assert.ok(read(newcomer) === read(clients[0]), 'synced means that it has the document')
  // The counts lag a little, and an edit that has gone both ways is behind all that the join has caused.
  text(newcomer).insert(0, '!')
  await agree([...clients, newcomer])
  await until('the bytes are counted', () => newcomer.peer.stats().bytesReceived > size)
  const { bytesReceived, bytesSent } = newcomer.peer.stats()
  assert.ok(bytesReceived + bytesSent < 1.5 * size, `${bytesReceived} and ${bytesSent} bytes for ${size}`)
})

test('two documents share a peer with plain messages, and none sees the others', { timeout: 2 * LONG }, async () => {
  const topic = hex20()
  const peers = [plainPeer(topic), plainPeer(topic)]
  const plain = []
  peers[1].on('message', ({ message }) => plain.push(message))
  const [notes, lists] = ['notes', 'lists'].map(channel => peers.map(peer => open(peer, { channel })))
  text(notes[0]).insert(0, 'a note')
  text(lists[1]).insert(0, 'a list')
  await reads(notes[1], 'a note')
  await reads(lists[0], 'a list')
  await until('both are present', () => notes[1].awareness.getStates().size === 2)
  await notes[0].destroy()
  await until('one is gone', () => notes[1].awareness.getStates().size === 1, 20_000)
  await peers[0].send('the peer stays')
  await until('the message arrives', () => plain.length > 0)
  assert.deepEqual(plain, ['the peer stays'])
})

test('editors that are linked only through a peer without the document agree', { timeout: 2 * LONG }, async () => {
  const topic = hex20()
  const relay = plainPeer(topic)
  const ends = []
  for (const word of ['left ', 'right ']) {
    const doc = new Y.Doc()
    doc.getText('text').insert(0, word)
    const end = open(topic, {}, doc)
    await until('it is linked to the relay', () => end.peer.peers().some(({ address }) => address === relay.address), LONG)
    // The ends also find each other over the mesh, so that link is cut whenever it comes up.
    cutLinks(end.peer, address => address !== relay.address)
    await end.peer.pauseTrackers()
    ends.push(end)
  }
  await until('both have both words', () => ends.every(end => read(end).length === 11), LONG)
  await agree(ends)
})

test('what Yjs cannot read is reported, and the document goes on', { timeout: 2 * LONG }, async () => {
  assert.throws(() => new EasypeersProvider(new Y.Doc(), 'topic'), /first argument .* must be a topic/)
  assert.throws(() => new EasypeersProvider('topic'), /second argument .* must be a Y.Doc/)
  const topic = hex20()
  const [one, two, stranger] = [open(topic), open(topic), plainPeer(topic)]
  const errors = []
  one.on('error', error => errors.push(error.message))
  await synced(one, two)
  await until('the stranger has a link', () => stranger.wireCount > 0, LONG)
  await stranger.channel('yjs edits').send(Uint8Array.of(200, 200, 200))
  await stranger.channel('yjs awareness').send(Uint8Array.of(9))
  await stranger.channel('yjs state').send(null)
  await until('three errors', () => errors.length === 3)
  assert.deepEqual([...new Set(errors)], [`cannot read what ${stranger.address} sent for the document "yjs"`])
  text(two).insert(0, 'still here')
  await reads(one, 'still here')
})

test('an edit whose broadcast was lost is fetched when a later one builds on it', { timeout: 2 * LONG }, async () => {
  const topic = hex20()
  const [one, two] = [open(topic), open(topic)]
  await synced(one, two)
  // The provider takes its own origin for an edit that others have already.
  one.doc.transact(() => text(one).insert(0, 'lost'), one)
  text(one).insert(4, ' and found')
  await until('the gap is filled before the next regular comparison', () => read(two) === 'lost and found', 25_000)
})

test('a paste reaches another member although its author leaves at once', { timeout: 2 * LONG }, async () => {
  const topic = hex20()
  const stays = open(topic)
  const leavings = [
    [() => open(topic), async author => assert.equal(await author.destroy(), true)],
    [() => open(plainPeer(topic)), async author => assert.equal(await author.disconnect(), true)],
    [() => open(plainPeer(topic)), author => author.peer.close()]
  ]
  for (const [start, leave] of leavings) {
    const author = start()
    await synced(author, stays)
    text(author).insert(0, hex20().repeat(500))
    text(author).delete(0, 1)
    await leave(author)
    assert.ok(read(stays) === read(author), 'it is there when the promise resolves')
  }
  assert.equal(read(stays).length, 3 * 19_999)
})

test('destroy says when no member has the document', { timeout: 2 * LONG }, async () => {
  const alone = open(hex20())
  text(alone).insert(0, 'only here')
  assert.equal(await alone.destroy(), false)

  const topic = hex20()
  const [one, two] = [open(topic), open(topic)]
  await synced(one, two)
  const errors = []
  one.on('error', error => errors.push(error))
  text(one).insert(0, 'x'.repeat(2 ** 24))
  assert.equal(await one.destroy(), false)
  assert.match(errors[0].message, /cannot hand the document "yjs" to another member/)
  assert.equal(errors[0].cause.code, 'too_long')
})

test('destroy reports no error if the other member leaves while it still is on the list', { timeout: 2 * LONG }, async t => {
  const topic = hex20()
  const [one, two] = [open(topic), open(topic)]
  await synced(one, two)
  const errors = []
  one.on('error', error => errors.push(error))
  t.mock.method(one.peer, 'request', async () => { throw Object.assign(new Error('the member has left'), { code: 'left' }) })
  text(one).insert(0, hex20().repeat(500))
  assert.equal(await one.destroy(), false)
  assert.deepEqual(errors, [])
})

test('a second document under the same name is refused before anything merges', { timeout: 2 * LONG }, async () => {
  const peer = plainPeer(hex20())
  const first = open(peer)
  assert.throws(() => open(new Proxy(peer, {})), { code: 'invalid_argument', message: /channel "yjs".*would merge/ })
  assert.ok(first.connected)
  first.destroy()
  assert.ok(open(peer).connected, 'the name is free at once, as React needs it')
})

test('the event `sync` comes with `synced`, for Lexical', { timeout: 2 * LONG }, async () => {
  const topic = hex20()
  const [one, two] = [open(topic), open(topic)]
  const events = []
  one.on('sync', value => events.push(value))
  await synced(one, two)
  await one.disconnect()
  assert.deepEqual(events, [true, false])
})

test('newcomers that meet each other first are synced only with the document', { timeout: 3 * LONG }, async () => {
  const topic = hex20()
  // They keep no link to it, and reach it through a peer without the document.
  const elder = open(topic)
  const elderAddress = elder.peer.address
  const gate = plainPeer(topic)
  text(elder).insert(0, 'the minutes')
  await Promise.all([elder.peer.ready(), gate.ready()])
  const found = []
  const newcomers = [0, 1, 2].map(() => open(topic))
  for (const newcomer of newcomers) {
    newcomer.once('synced', () => found.push(read(newcomer)))
    cutLinks(newcomer.peer, address => address === elderAddress)
  }
  await until('all are synced', () => found.length === 3, LONG)
  assert.deepEqual(found, Array(3).fill('the minutes'))
})

test('a member that keeps getting edits which it already has fetches the newer ones', { timeout: 2 * LONG }, async t => {
  const topic = hex20()
  const [one, two] = [open(plainPeer(topic), { channel: 'notes' }), open(plainPeer(topic), { channel: 'notes' })]
  await synced(one, two)
  text(one).insert(0, 'old')
  await reads(two, 'old')
  const old = Y.encodeStateAsUpdate(one.doc)
  const backlog = setInterval(() => one.peer.channel('notes edits').send(old), 100)
  t.after(() => clearInterval(backlog))
  // The comparisons that follow the first sync may bring the first edits, but not all of them.
  for (const edit of 'abcde') {
    // The provider does not broadcast its own transactions, so this edit is like one behind a backlog.
    one.doc.transact(() => text(one).insert(0, edit), one)
    await until('the new edit', () => read(two) === read(one), 15_000)
  }
})
