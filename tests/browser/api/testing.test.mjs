// `easypeers/testing`. The same behaviours are tested in a test network and with a real tracker, so that the two cannot drift apart.
// Both kinds of peer come from a package without the addon. tests/packages runs it under Jest and Vitest.
import assert from 'node:assert/strict'
import { generateKeyPairSync, randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { rm, writeFile } from 'node:fs/promises'
import { connect, createServer } from 'node:net'
import path from 'node:path'
import { after, describe, test } from 'node:test'
import { hex20, install, standIn, startTracker, until } from '../harness.mjs'
import { project, withoutAddon } from '../project.mjs'

if (standIn) process.exit()

const installed = await project({ nodeFolder: install })
const entry = path.join(await withoutAddon(installed, 'bare'), 'entry.mjs')
await writeFile(entry, "export * from 'easypeers'; export * from 'easypeers/server'; export * from 'easypeers/testing'; export * from 'easypeers/yjs'; export { Doc } from 'yjs'")
const { Easypeers, EasypeersProvider, Doc, Issuer, createTestNetwork } = await import(entry)
const tracker = await startTracker({ args: ['--no-stun', '--store', path.join(installed, 'documents.db')] })
const pair = generateKeyPairSync('ed25519')
const [privateKey, publicFile] = [pair.privateKey.export({ type: 'pkcs8', format: 'pem' }), path.join(installed, 'public.pem')]
await writeFile(publicFile, pair.publicKey.export({ type: 'spki', format: 'pem' }))
const guarded = await startTracker({ args: ['--no-stun', '--token-key', publicFile, '--store', path.join(installed, 'guarded.db')] })
after(async () => {
  await tracker.stop()
  await guarded.stop()
  await rm(installed, { recursive: true })
})

const timeout = 90_000

const create = async (topic, options) => (options.pass ? await Easypeers.login(topic, options) : new Easypeers(topic, options)).on('error', () => {})

/** A room in a test network. */
function inMemory (t) {
  const [network, topic] = [createTestNetwork(), hex20()]
  t.after(() => network.close())
  const issuer = new Issuer({ privateKey, tracker: network.options.trackers })
  return { ...network, topic, issuer, join: options => create(topic, { ...options, ...network.options }) }
}

/** The same at the real tracker. Each peer reaches it through a proxy of its own, which can cut it off. */
function atTracker (t) {
  const [lines, topic] = [new Map(), hex20()]
  t.after(async () => {
    await Promise.all([...lines.keys()].map(peer => peer.close()))
    for (const { proxy, sockets } of lines.values()) proxy.close(sockets.forEach(socket => socket.destroy()))
  })
  return {
    topic,
    issuer: new Issuer({ privateKey, tracker: guarded.ws }),
    async join (options) {
      const { ws } = options?.pass || options?.token ? guarded : tracker
      const line = { isOnline: true, sockets: [] }
      line.proxy = createServer(near => {
        if (!line.isOnline) return near.destroy()
        const far = connect(Number(new URL(ws).port), '127.0.0.1')
        for (const [from, to] of [[near, far], [far, near]]) line.sockets.push(from.on('error', () => to.destroy()).pipe(to).setNoDelay())
      }).listen(0, '127.0.0.1')
      await once(line.proxy, 'listening')
      const peer = await create(topic, { ...options, trackers: `ws://127.0.0.1:${line.proxy.address().port}` })
      lines.set(peer, line)
      return peer
    },
    disconnect (peer) {
      lines.get(peer).isOnline = false
      for (const socket of lines.get(peer).sockets) socket.destroy()
    },
    reconnect (peer) { lines.get(peer).isOnline = true }
  }
}

async function enter (room, options) {
  const peer = await room.join(options)
  await peer.joined()
  return peer
}

const next = (emitter, name) => new Promise(resolve => emitter.on(name, resolve))

/** A backend, which knows whether each of its users can write. */
function backend ({ issuer }, rights) {
  const key = Easypeers.newKey()
  const passOf = id => async request => id in rights ? issuer.pass({ ...request, key, user: { id }, canWrite: rights[id] }) : assert.fail('no access')
  return { key, rights, passOf }
}

const BEHAVIOURS = {
  async 'a removed user leaves, also one that was offline, and a later pass brings it back as a viewer' (room) {
    const { rights, passOf } = backend(room, { anna: true, ben: true, chloe: true })
    const [anna, ben, chloe] = [await enter(room, { pass: passOf('anna') }), await enter(room, { pass: passOf('ben') }), await enter(room, { pass: passOf('chloe') })]
    const sees = ids => until(`Anna sees "${ids}"`, () => anna.members().map(({ user }) => user.id).sort().join() === ids)
    await sees('ben,chloe')
    room.disconnect(chloe)
    for (const id of Object.keys(rights)) delete rights[id]
    await room.issuer.remove({ topic: 'another room', userId: 'anna' })
    await room.issuer.remove({ topic: room.topic, userId: 'ben' })
    await room.issuer.remove({ userId: 'chloe' })
    await sees('')
    room.reconnect(chloe)
    await until('both know it', () => [ben, chloe].every(peer => peer.status().code === 'removed'))
    rights.ben = false
    await sees('ben')
    assert.deepEqual([ben.canWrite, anna.members()[0].canWrite], [false, false])
  },

  async 'the issuer lists each user once, also one that is offline, until the user leaves or is removed' (room) {
    const { rights, passOf } = backend(room, { anna: true, ben: false, chloe: true })
    const peers = []
    for (const id of ['anna', 'anna', 'ben', 'chloe']) peers.push(await enter(room, { pass: passOf(id) }))
    const [anna, otherTab, ben, chloe] = peers
    const listed = async (topic = room.topic) => (await room.issuer.members({ topic })).join()
    await until('all have met', () => anna.members().length === 3)
    room.disconnect(chloe)
    await Promise.all([otherTab.close(), ben.close()])
    await until('Ben has left', async () => await listed() === 'anna,chloe')
    assert.equal(await listed('another room'), '')
    delete rights.chloe
    await room.issuer.remove({ topic: room.topic, userId: 'chloe' })
    assert.equal(await listed(), 'anna')
  },

  async "the store refuses a viewer's write and a removed user, although they have the edit key" (room) {
    const { key, passOf } = backend(room, { david: false })
    const { token } = JSON.parse(await passOf('david')({ topic: room.topic, address: hex20() }))
    const peer = await room.join({ key, token: () => token })
    const state = peer.state('board', { keep: true }).on('error', () => {})
    await state.loaded
    await assert.rejects(state.erase(), { code: 'forbidden' })
    await room.issuer.remove({ topic: room.topic, userId: 'david' })
    await assert.rejects(peer.state('notes', { keep: true }).on('error', () => {}).loaded, { code: 'bad_token', message: /has been removed/ })
  },

  async 'a lone peer is the host, and the next one gets its name, messages, answers and files' (room) {
    const anna = await enter(room, { name: 'Anna' })
    assert.deepEqual([anna.isHost, anna.status().code], [true, 'alone'])
    anna.handle('double', number => 2 * number)
    const ben = await enter(room, { name: 'Ben' })
    assert.equal(ben.host, anna.address)
    assert.equal(ben.members().find(({ address }) => address === anna.address).name, 'Anna')
    assert.deepEqual(ben.peers().map(({ transport }) => transport), ['websocket'])
    assert.equal(await ben.request('host', 'double', 21), 42)
    const heard = next(anna.channel('chat'), 'message')
    await ben.channel('chat').send({ text: 'Grüße' })
    assert.deepEqual(await heard, { text: 'Grüße' })
    const [bytes, offered] = [randomBytes(300_000), next(anna, 'file')]
    const sent = ben.sendFile(anna.address, new Blob([bytes])).done
    assert.ok(bytes.equals(Buffer.from(await (await (await offered).accept()).arrayBuffer())))
    await sent
    await anna.close()
    await until('Ben takes over', () => ben.isHost)
  },

  async 'a broadcast reaches each of nine others once' (room) {
    const [first, ...others] = await Promise.all(Array.from({ length: 10 }, () => room.join({ maxPeers: 4 })))
    const heard = others.map(() => [])
    others.forEach((peer, at) => peer.on('message', ({ message }) => heard[at].push(message)))
    await until('all know each other', () => [first, ...others].every(peer => peer.members().length === 9), timeout)
    for (const text of 'abc') await first.send(text)
    await until('all have heard', () => heard.every(texts => texts.length >= 3))
    // While links still change, a message may arrive late.
    assert.deepEqual(heard.map(texts => texts.sort()), others.map(() => ['a', 'b', 'c']))
  },

  async 'a wrong password, a banned address and an identity that is in use stay out' (room) {
    const key = Easypeers.newKey()
    const asked = new Set()
    const anna = await enter(room, { key, allow: address => !asked.add(address) })
    const [wrong, banned, twin] = await Promise.all([{ password: 'guess' }, { key }, { key, identity: anna.identity }].map(room.join))
    await until('the password is refused', () => wrong.status().code === 'password_mismatch')
    await until('the identity is refused', () => twin.status().code === 'identity_in_use')
    await until('Anna was asked', () => asked.has(banned.address))
    assert.equal(anna.wireCount, 0)
  },

  async 'a kept state outlives its room, refuses another password, and can be erased' (room) {
    const open = async password => {
      const peer = await room.join({ password })
      return { peer, state: peer.state('board', { keep: true }).on('error', () => {}) }
    }
    const first = await open('right')
    await first.state.loaded
    first.state.set('visits', 1)
    await first.peer.close()
    const wrong = await open('wrong')
    await assert.rejects(wrong.state.loaded, { code: 'wrong_secret' })
    await wrong.peer.close()
    const second = await open('right')
    await second.state.loaded
    assert.equal(second.state.get('visits'), 1)
    await second.state.erase()
    await second.peer.close()
    await assert.rejects((await open('right')).state.loaded, { code: 'deleted' })
  },

  async 'a viewer without a link follows a kept Yjs document through the store, also after a snapshot' (room) {
    const open = async options => {
      const provider = new EasypeersProvider(await room.join({ allow: () => false, ...options }), new Doc(), { keep: true })
      return { provider, text: provider.doc.getText() }
    }
    const editor = await open({ key: Easypeers.newKey() })
    await editor.provider.loaded
    const viewer = await open({ key: editor.provider.peer.viewKey })
    try {
      editor.text.insert(0, 'one')
      await until('the viewer has it', () => String(viewer.text) === 'one')
      await editor.provider.compact()
      editor.text.insert(3, ' two')
      await until('the viewer has both', () => String(viewer.text) === 'one two')
    } finally {
      await Promise.all([editor, viewer].map(({ provider }) => provider.destroy().then(() => provider.doc.destroy())))
    }
  },

  async 'a peer that goes offline leaves, and its edits are merged and saved when it is back' (room) {
    const [anna, ben] = [await enter(room), await enter(room)]
    const [hers, his] = [anna, ben].map(peer => peer.state('board', { keep: true }).on('error', () => {}))
    await Promise.all([hers.loaded, his.loaded])
    const left = next(anna, 'leave')
    room.disconnect(ben)
    hers.set('anna', 1)
    his.set('ben', 2)
    assert.equal((await left).address, ben.address)
    // A tracker takes the cut sockets for a crash and tells Anna, while Ben still tries to replace his link.
    await until('Ben is offline', () => ben.status().state === 'offline', timeout)
    assert.deepEqual([ben.saved, hers.get('ben')], [false, undefined])
    room.reconnect(ben)
    await until('both have both', () => hers.get('ben') === 2 && his.get('anna') === 1 && ben.saved && ben.wireCount === 1, timeout)
  }
}

describe('the same behaviours', { concurrency: true }, () => {
  for (const [place, open] of Object.entries({ 'in memory': inMemory, 'at a tracker': atTracker })) {
    describe(place, { concurrency: false }, () => {
      for (const [title, behaviour] of Object.entries(BEHAVIOURS)) test(title, { timeout }, t => behaviour(open(t)))
    })
  }
})

describe('a test network', () => {
  test('works while the timers and the clock are faked', { timeout }, async t => {
    t.mock.timers.enable()
    const room = inMemory(t)
    const [anna, ben] = [await enter(room), await enter(room)]
    anna.handle('ping', () => 'pong')
    assert.equal(await ben.request(anna.address, 'ping'), 'pong')
  })

  test('keeps its peers apart from those of another, and refuses what is not its own', { timeout }, async t => {
    const warn = t.mock.method(console, 'warn')
    const networks = [createTestNetwork(), createTestNetwork()]
    const peers = networks.map(({ options }) => new Easypeers('room', options))
    for (const peer of peers) await Promise.all([peer.joined(), peer.state('board', { keep: true }).loaded])
    assert.deepEqual(peers.map(peer => peer.status().code), ['alone', 'alone'])
    for (const stranger of [peers[1], undefined]) assert.throws(() => networks[0].disconnect(stranger), { code: 'invalid_argument' })
    for (const network of [...networks, ...networks]) await network.close()
    assert.throws(() => new Easypeers('room', networks[0].options), { code: 'closed' })
    await assert.rejects(new Issuer({ privateKey, tracker: networks[0].options.trackers }).remove({ userId: '7' }), { code: 'closed' })
    await assert.rejects(peers[0].send('late'), { code: 'closed' })
    await peers[0].close()
    assert.equal(warn.mock.callCount(), 0)
  })
})
