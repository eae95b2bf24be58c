// Rooms with passes, with a real tracker and store: native peers in this process, peers without the addon, tabs and hooks.
/* global easypeers, fetchPass, heard */
import assert from 'node:assert/strict'
import { execFileSync, spawn } from 'node:child_process'
import { sign } from 'node:crypto'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { copyFile, mkdtemp, writeFile } from 'node:fs/promises'
import { createRequire } from 'node:module'
import path from 'node:path'
import { after, afterEach, before, test as nodeTest } from 'node:test'
import * as Y from 'yjs'
import { makeKeys } from '../accounts.mjs'
import { serveJsx } from '../bundled.mjs'
import { metric } from '../clients.mjs'
import { Lab, hex20, running, standIn, startTracker, until } from '../harness.mjs'
import { snippet } from '../manual.mjs'
import { project, withoutAddon } from '../project.mjs'
import { startStore } from '../store.mjs'

const skip = standIn || running ? 'needs a tracker of its own' : false
const test = (name, run) => nodeTest(name, { skip, timeout: 180_000 }, run)
const lab = new Lab()
let Easypeers, WithoutAddon, EasypeersProvider, Issuer, folder, keys
/** What a test has to end, the last first. */
const endings = []

if (!skip) {
  before(async () => {
    folder = await project(lab)
    keys = makeKeys(folder)
    await lab.start({ args: ['--no-stun', '--store', path.join(folder, 'documents.db'), ...keys.args] })
    const entry = path.join(folder, 'entry.mjs')
    await writeFile(entry, "export { Easypeers } from 'easypeers'\nexport * from 'easypeers/yjs'\nexport * from 'easypeers/server'\n");
    ({ Easypeers, EasypeersProvider, Issuer } = await import(entry))
    WithoutAddon = createRequire(`${await withoutAddon(folder, 'plain')}/`)('easypeers')
  })
  afterEach(async () => {
    for (const end of endings.splice(0).reverse()) await end()
    await lab.clean()
  })
  after(() => lab.stop())
}

/** A room and its backend. A user is an editor unless `roles` says otherwise. The first key signs passes, and the second removals. */
async function openRoom (tracker = lab.tracker, ttl) {
  const [issuer, remover] = keys.issuers.map(options => new Issuer({ ...options, tracker: tracker.ws }))
  const room = {
    topic: hex20(),
    key: await Issuer.newKey(),
    roles: {},
    /** The texts that each user has got. */
    texts: {},
    async pass (id, request) {
      const role = room.roles[id] ?? 'editor'
      if (role === 'none') throw new Error('status 403')
      const text = await issuer.pass({ ...request, key: room.key, user: { role, id }, canWrite: role === 'editor', ttl });
      (room.texts[id] ??= []).push(text)
      return text
    },
    setRole (userId, role) {
      room.roles[userId] = role
      return remover.remove({ topic: room.topic, userId })
    },
    /** A peer with the codes of its `errors`, and the ids of the users that have `left`. */
    async login (id, options, Class = Easypeers) {
      const peer = await Class.login(room.topic, { trackers: tracker.ws, iceServers: [], pass: request => room.pass(id, request), ...options })
      endings.push(() => peer.close())
      Object.assign(peer, { errors: [], left: [] })
      return peer.on('error', ({ code }) => peer.errors.push(code)).on('leave', ({ user }) => peer.left.push(user.id))
    }
  }
  return room
}

/** Opens a state and a Yjs document. `write` puts a word into both. */
function edit (peer, keep = true) {
  const [state, provider] = [peer.state('board', { keep }), new EasypeersProvider(peer, new Y.Doc(), { keep })]
  for (const document of [state, provider]) document.on('error', error => peer.errors.push(error.code ?? `${error.message}: ${error.cause}`))
  endings.push(() => peer.close().then(provider.destroy))
  const list = provider.doc.getArray('words')
  return {
    peer,
    provider,
    list,
    loaded: () => Promise.all([state.loaded, provider.loaded]),
    write (word) {
      state.set(word, true)
      list.push([word])
    },
    read: () => [Object.keys(state.toJSON()).sort(), list.toArray().sort()]
  }
}

const has = (editor, words) => until(`${editor.peer.self.user.id} has every edit`, () => editor.read().every(it => String(it) === String(words.toSorted())))
const meet = (...peers) => until('all have met', () => peers.every(peer => peer.host && peer.members().length === peers.length - 1))

/** The status with which the store answers a load, or with `action` 2 an append, under the token of this text. */
async function storeStatus (tracker, peer, text, action = 1) {
  const body = Buffer.concat([Buffer.from('eps\x01'), Buffer.of(action), Buffer.from(peer.identifier, 'hex'), Buffer.alloc(action === 1 ? 80 : 120)])
  return (await fetch(`${tracker.http}easypeers/store?token=${JSON.parse(text).token}`, { method: 'POST', body })).status
}

for (const behaviour of ['complies', 'ignores it', 'takes a new address', 'waits for a restart of the tracker']) {
  test(`three members lose no edit and leak none when their host is removed and ${behaviour}`, async () => {
    const store = await startStore(...keys.args)
    endings.push(store.stop)
    const [room, ignores] = [await openRoom(store), behaviour === 'ignores it']
    // Without the key that signs removals, a peer takes them for forgeries.
    const deaf = async request => (await room.pass('dan', request)).replace(/("issuers":\["\w+"),"\w+"/, '$1')
    const identity = crypto.getRandomValues(new Uint8Array(32))
    await (await room.login('dan', { identity })).close()
    const [spare] = room.texts.dan
    const dan = edit(await room.login('dan', ignores ? { pass: deaf } : {}), !ignores)
    await dan.loaded()
    const three = [edit(await room.login('ann')), edit(await room.login('bob')), edit(await room.login('cy', {}, WithoutAddon))]
    await meet(...[dan, ...three].map(({ peer }) => peer))
    assert.ok(dan.peer.isHost)
    if (ignores) await dan.peer.pauseTrackers()

    const words = []
    const haveLearned = () => three.every(({ peer }) => peer.left.includes('dan'))
    const typing = setInterval(() => {
      words.push(`${haveLearned() ? 'secret' : 'open'} ${words.length}`)
      three[words.length % 3].write(words.at(-1))
    }, 30)
    endings.push(() => clearInterval(typing))
    await until('the host follows', () => dan.read().every(it => it.length > 10))
    await room.setRole('dan', 'none')
    await until('the three have learned of it', haveLearned)
    const outsiders = [dan]
    if (behaviour.includes('restart')) {
      await store.kill()
      await store.start(...keys.args)
    }
    if (ignores) dan.write('defaced')
    else await until('the removed user is told', () => dan.peer.errors.includes('removed'))
    if (/address|restart/.test(behaviour)) {
      outsiders.push(edit(await room.login('dan', { identity, pass: () => spare })))
      await until('the spare pass is refused', () => ['removed', 'pass_failed'].includes(outsiders[1].peer.status().code))
    }
    const enough = words.length + 60
    await until('they have typed on', () => words.length > enough)
    clearInterval(typing)

    for (const editor of three) await has(editor, words)
    await meet(...three.map(({ peer }) => peer))
    await until('one of them is the host, and all is saved', () => three.filter(({ peer }) => peer.isHost).length === 1 && three.every(({ peer }) => peer.saved))
    if (!behaviour.includes('restart')) for (const { peer } of three) assert.deepEqual([peer.errors, peer.left], [[], ['dan']])
    assert.equal(dan.peer.errors.includes('removed'), !ignores)
    for (const outsider of outsiders) assert.doesNotMatch(String(outsider.read()), /secret/)
    for (const text of room.texts.dan) assert.equal(await storeStatus(store, dan.peer, text), 401)
    await Promise.all(three.map(({ peer }) => peer.close()))
    await has(edit(await room.login('eve')), words)
  })
}

test('members, messages, values, requests and files have their user, with and without the addon', async () => {
  const room = await openRoom()
  const peers = [await room.login('Zoë "1"'), await room.login('bob', { name: 'Zoë' }, WithoutAddon)]
  await meet(...peers)
  for (const [from, to] of [peers, peers.toReversed()]) {
    const users = [to.members()[0].user]
    to.on('message', ({ user }) => users.push(user)).on('file', offer => offer.accept().then(() => users.push(offer.user)))
    to.channel('chat').on('message', (_, { user }) => users.push(user))
    to.handle('ask', (_, { user }) => users.push(user))
    await Promise.all([from.send('to all'), from.send(to.address, 'to one'), from.request(to.address, 'ask'), from.sendFile(to.address, new File(['a'], 'a.txt')).done])
    for (const [value, options] of [[1], [Uint8Array.of(1)], [2, { latest: true }]]) await from.channel('chat').send(value, options)
    await until('all have arrived', () => users.length === 8)
    assert.deepEqual(users, Array(8).fill(from.self.user))
  }
  assert.equal(JSON.stringify(peers[0].self.user), '{"role":"editor","id":"Zoë \\"1\\""}')
})

test('no event overtakes the login, even if the program is busy meanwhile', async () => {
  const room = await openRoom()
  const ann = await room.login('ann')
  const block = () => {
    const end = Date.now() + 20_000
    while (ann.members().length === 0 && Date.now() < end) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 10)
  }
  const bob = await room.login('bob', { pass: request => room.pass('bob', request).finally(() => setImmediate(block)) })
  assert.equal((await once(bob, 'join'))[0].user.id, 'ann')
})

test('a later pass makes the same peer a viewer, whom the store refuses, and then a writer again', async () => {
  const room = await openRoom()
  const [ann, bob] = [edit(await room.login('ann')), edit(await room.login('bob'))]
  await meet(ann.peer, bob.peer)
  bob.write('one')
  await until('it is saved', () => bob.peer.saved)
  assert.equal(await storeStatus(lab.tracker, bob.peer, room.texts.bob[0], 2), 200)
  await room.setRole('bob', 'viewer')
  await until('it is back as a viewer', () => ann.peer.members()[0]?.user.role === 'viewer')
  assert.deepEqual([bob.peer.canWrite, ann.peer.members()[0].canWrite, ann.peer.left], [false, false, ['bob']])
  assert.throws(() => bob.write('never'), { code: 'read_only' })
  assert.deepEqual(await Promise.all(room.texts.bob.map(text => storeStatus(lab.tracker, bob.peer, text, 2))), [401, 403])
  ann.write('two')
  await has(bob, ['one', 'two'])

  await room.setRole('bob', 'editor')
  await until('it is back as a writer', () => ann.peer.members()[0]?.canWrite)
  bob.write('three')
  await has(ann, ['one', 'two', 'three'])
  await ann.peer.close()
  bob.write('four')
  await until('it is saved', () => bob.peer.saved)
  await bob.peer.close()
  assert.doesNotMatch(String(bob.peer.errors), /removed|link_failed/)
  await has(edit(await room.login('cy')), ['one', 'two', 'three', 'four'])
})

test('what a former writer has not saved is not reported as saved, and is not published later', async () => {
  const room = await openRoom()
  let backend
  const bob = edit(await room.login('bob', { pass: async request => { await backend; return room.pass('bob', request) } }))
  await bob.loaded()
  // Bob writes while his peer still waits for the backend's answer.
  backend = new Promise(resolve => bob.list.observe(resolve))
  await room.setRole('bob', 'none')
  await until('its pass is void', () => bob.peer.status().reason === 'fetching a new pass')
  bob.write('too late')
  await until('it is removed', () => bob.peer.status().code === 'removed')
  room.roles.bob = 'viewer'
  await until('it is told', () => bob.peer.errors.includes('read_only'))
  assert.deepEqual([bob.peer.saved, bob.peer.state('board').saved], [false, false])
  const ann = edit(await room.login('ann'))
  await ann.loaded()
  await meet(ann.peer, bob.peer)
  ann.write('one')
  await until('it still follows', () => bob.read().every(it => it.includes('one')))
  assert.deepEqual(ann.read(), [['one'], ['one']])

  await room.setRole('bob', 'editor')
  await until('it is a writer again', () => bob.peer.errors.includes('diverged') && ann.peer.members()[0]?.canWrite)
  bob.peer.state('board').set('two', true)
  await until('only its new write spreads', () => ann.read()[0].includes('two') && bob.peer.state('board').saved)
  assert.deepEqual([ann.read(), bob.peer.state('board').get('too late')], [[['one', 'two'], ['one']], undefined])
})

test('a removed user cannot write to a state, and finds it whole when admitted again', async () => {
  const room = await openRoom()
  const [ann, bob] = [await room.login('ann'), await room.login('bob')]
  const [anns, bobs] = [ann.state('board'), bob.state('board')]
  anns.set('note', 'milk')
  await until('Bob has the note', () => bobs.get('note'))
  await room.setRole('bob', 'none')
  await until('he is removed', () => bob.status().code === 'removed')
  for (const write of [() => bobs.delete('note'), () => bobs.set('note', ''), () => bobs.update('note', assert.fail)]) assert.throws(write, { code: 'removed' })
  room.roles.bob = 'editor'
  await meet(ann, bob)
  bobs.set('back', true)
  await until('Ann has his new write', () => anns.get('back'))
  assert.equal(anns.get('note'), 'milk')
})

test('a removal ends the requests and transfers of its user', async () => {
  const room = await openRoom()
  const [ann, bob] = [await room.login('ann'), await room.login('bob')]
  await meet(ann, bob)
  const asked = new Promise(resolve => bob.handle('wait', () => new Promise(() => resolve())))
  const open = [ann.request(bob.address, 'wait'), ann.sendFile(bob.address, new File(['a'], 'a.txt')).done].map(it => assert.rejects(it, { code: 'left' }))
  const [[offer]] = await Promise.all([once(bob, 'file'), asked])
  open.push(assert.rejects(offer.done, { code: 'left' }))
  await room.setRole('bob', 'none')
  await Promise.all(open)
})

test('a Yjs document reports no error when the member that it fetches from is removed or leaves', async () => {
  const room = await openRoom()
  const editors = [edit(await room.login('ann'), false), edit(await room.login('bob', {}, WithoutAddon), false)]
  const peers = editors.map(({ peer }) => peer)
  for (const id of ['removed', 'leaving']) {
    const other = await room.login(id)
    const asking = new Set()
    other.handle('yjs', (_, { from }) => new Promise(() => asking.add(from)))
    await meet(other, ...peers)
    await other.channel('yjs state').send({ kind: 'news', hash: 1 })
    await until('both fetch from it', () => asking.size === 2)
    await (id === 'removed' ? room.setRole(id, 'none') : other.close())
    await until('it has left', () => peers.every(peer => peer.left.includes(id)))
  }
  editors[0].write('one')
  await has(editors[1], ['one'])
  assert.deepEqual(peers.map(peer => peer.errors), [[], []])
})

test('renewals and a new identity go unnoticed by the application, and a kept identity has another address in each room', async () => {
  const [room, identity] = [await openRoom(lab.tracker, 8), new Uint8Array(32)]
  const [ann, bob] = [await room.login('ann', { identity }), await room.login('bob', {}, WithoutAddon)]
  await meet(ann, bob)
  await until('the first passes have expired', () => room.texts.ann.length > 3)
  assert.deepEqual([ann.left, bob.left], [[], []])
  assert.notEqual((await (await openRoom()).login('ann', { identity })).address, ann.address)
  const old = bob.address
  bob.identity = undefined
  await until('it is back', () => ann.members().some(({ address }) => address !== old))
  assert.deepEqual([ann.errors, bob.errors], [[], []])
})

test("the room's key and a token admit nobody without a pass", async () => {
  const room = await openRoom()
  const ann = await room.login('ann')
  const stranger = new Easypeers(room.topic, { trackers: lab.ws, iceServers: [], key: room.key, token: () => JSON.parse(room.texts.ann[0]).token })
  endings.push(() => stranger.close())
  assert.equal((await new Promise(resolve => stranger.on('error', resolve))).code, 'password_mismatch')
  assert.deepEqual([ann.members(), stranger.members()], [[], []])
})

test('a login that gets no usable pass names the cure and no secret', async () => {
  const [room, thrown] = [await openRoom(), new Error('status 401')]
  for (const Class of [Easypeers, WithoutAddon]) {
    await assert.rejects(room.login('ann', { pass () { throw thrown } }, Class), error => error.code === 'pass_failed' && error.cause === thrown)
    for (const [pass, words] of [
      [() => `<!doctype html>${'é'.repeat(1e6)}`, /HTML\. Check the URL/],
      [request => room.pass('ann', { ...request, address: hex20() }), /another peer address/],
      [request => room.pass('ann', { ...request, topic: 'other' }), /another room/],
      [request => room.pass('ann', request).then(JSON.parse), /response\.text/],
      [request => room.pass('ann', request).then(JSON.stringify), /unchanged/]
    ]) {
      const error = await room.login('ann', { pass }, Class).catch(error => error)
      assert.deepEqual([error.code, error.cause instanceof Error], ['pass_failed', true])
      assert.match(error.message, words)
      assert.doesNotMatch(error.message + error.cause.message, /edit1-|eyJ/)
    }
  }
  for (const options of [{ pass: room.texts.ann[0] }, { pass: undefined }, { key: room.key }, { password: 'a' }, { compat: true }]) {
    await assert.rejects(room.login('ann', options), ({ code, message }) => code === 'invalid_argument' && !message.includes('edit1-'))
  }
  assert.throws(() => new Easypeers(room.topic, { pass () {} }), /Easypeers\.login/)
  const peer = await room.login('ann')
  const { identifier } = peer
  assert.throws(() => { peer.identifier = hex20() }, { code: 'invalid_argument', message: /a pass is for one room/ })
  assert.equal(peer.identifier, identifier)
})

async function startCluster () {
  const socket = path.join(await mkdtemp(`${folder}/`), 'redis.sock')
  const redis = spawn('redis-server', ['--port', '0', '--save', '', '--dir', folder, '--unixsocket', socket], { stdio: 'ignore' })
  endings.push(() => redis.kill())
  await until('Redis listens', () => existsSync(socket))
  const nodes = await Promise.all([0, 1].map(() => startTracker({ args: ['--no-stun', '--cluster-url', `unix://${socket}`, ...keys.args] })))
  endings.push(...nodes.map(node => () => node.stop()))
  return { nodes, flush: () => execFileSync('redis-cli', ['-s', socket, 'flushall']) }
}

test('a removal at one node of a cluster reaches the members at another', async () => {
  const { nodes } = await startCluster()
  const room = await openRoom(nodes[0])
  const [ann, bob] = [await room.login('ann', { trackers: nodes[1].ws }), await room.login('bob', { trackers: nodes[1].ws })]
  await meet(ann, bob)
  await room.setRole('bob', 'none')
  await until('both know', () => ann.left.includes('bob') && bob.errors.includes('removed'))
})

test("the manual's route fills a room of a cluster exactly, frees a leaver's seat, and renews passes in a locked room", async () => {
  const { nodes } = await startCluster()
  await until('the nodes know each other', async () => (await Promise.all(nodes.map(node => metric(node, 'cluster_nodes')))).every(count => count === 2))
  const [, backend] = snippet('docs/authentication.md', 'function freeSeats').split(/^const issuer.*|^.. The users/m)
  const real = new Issuer({ ...keys.issuers[0], tracker: nodes[0].ws })
  const passes = []
  const issuer = { members: options => real.members(options), pass: options => passes.push(options.user.id) && real.pass({ ...options, ttl: 4 }) }
  const { room, lock, passFor } = await new Function('issuer', 'Issuer', `return (async () => { ${backend}; return { room, lock, passFor } })()`)(issuer, Issuer)
  async function enter (id, at) {
    const peer = await Easypeers.login(room.topic, { trackers: nodes[at % 2].ws, iceServers: [], pass: request => passFor(id, request) })
    endings.push(() => peer.close())
    return peer.on('error', () => {})
  }
  const lists = (...ids) => until(`the tracker lists ${ids}`, async () => `${await real.members({ topic: room.topic })}` === `${ids}`)

  const [ann, bob, ...others] = await Promise.allSettled(['ann', 'bob', 'cat', 'dan'].map(enter))
  assert.deepEqual(others.map(({ reason }) => reason?.cause.message), ['This room is full', 'This room is full'])
  await lists('ann', 'bob')
  await bob.value.close()
  await lists('ann')
  room.seats.set('bob', 0)
  const cat = await enter('cat', 1)
  await lists('ann', 'cat')

  // Only the tracker's list keeps these seats.
  for (const id of room.seats.keys()) room.seats.set(id, 0)
  await lock()
  await assert.rejects(enter('bob', 0), ({ cause }) => cause.message === 'This room is locked')
  passes.length = 0
  await until('both have renewed their passes', () => passes.includes('ann') && passes.includes('cat'))
  await meet(ann.value, cat)
})

test('a tab that is closed or left is no longer among the members of its room', async () => {
  const [room, issuer] = [await openRoom(), new Issuer({ ...keys.issuers[0], tracker: lab.ws })]
  const [ann, heard] = [await room.login('ann'), []]
  ann.channel('door').on('message', text => heard.push(text))
  const ways = [page => page.goto('about:blank'), page => page.close({ runBeforeUnload: true }), page => page.reload()]
  for (const [leave, transports] of ways.flatMap(way => [[way, 'webrtc'], [way, 'websocket']])) {
    const page = await openTab(room, 'bob', `${lab.site.url}/peer.html#${lab.tracker.http}`)
    await page.evaluate(async ([topic, http, transports]) => {
      const { Easypeers } = await import(`${http}easypeers.mjs`)
      const peer = await Easypeers.login(topic, { pass: fetchPass, transports })
      await peer.joined()
      globalThis.addEventListener('pagehide', () => peer.channel('door').send('bye'))
    }, [room.topic, lab.tracker.http, transports])
    await until('Ann lists Bob', () => ann.members().length === 1)
    assert.deepEqual((await issuer.members({ topic: room.topic })).sort(), ['ann', 'bob'])
    await leave(page)
    await until('Bob has left', async () => (await issuer.members({ topic: room.topic })).length === 1 && ann.members().length === 0)
    assert.deepEqual(heard.splice(0), ['bye'], `${leave} over ${transports}`)
  }
})

test('after Redis has lost its data, a waiting member gets a new pass for the fallback', async () => {
  const { nodes, flush } = await startCluster()
  const rooms = [await openRoom(nodes[0]), await openRoom(nodes[0])]
  const waiting = [await rooms[0].login('ann'), await rooms[1].login('ann', {}, WithoutAddon)]
  await Promise.all(waiting.map(peer => peer.joined()))
  flush()
  const { token } = JSON.parse(rooms[1].texts.ann.at(-1))
  await until('the old tokens are refused', async () => (await fetch(`${nodes[0].http}ice.json?token=${token}`)).status === 401)
  await Promise.all(rooms.map(async (room, at) => meet(waiting[at], await room.login('bob', { transports: 'websocket' }))))
})

/** Signs claims with the backend's key, as another JWT library would. */
function jwt (claims, alg = 'EdDSA') {
  const content = [{ alg }, claims].map(part => Buffer.from(JSON.stringify(part)).toString('base64url')).join('.')
  return `${content}.${sign(null, Buffer.from(content), keys.issuers[0].privateKey).toString('base64url')}`
}

test('a plain token in the URL of the tracker or the store does not keep a removed user in', async () => {
  const room = await openRoom()
  const urlWith = seconds => `${lab.ws}/?token=${jwt({ exp: Math.round(Date.now() / 1000) + seconds })}`
  const options = { trackers: urlWith(600) }
  const [ann, bob] = [await room.login('ann', options), edit(await room.login('bob', options), urlWith(700))]
  await Promise.all([meet(ann, bob.peer), bob.loaded()])
  await room.setRole('bob', 'none')
  await until('both know', () => ann.left.includes('bob') && bob.peer.errors.includes('removed'))
  assert.throws(() => bob.write('defaced'), { code: 'removed' })
  bob.list.push(['defaced'])
  await bob.peer.close()
  const reader = edit(ann)
  await reader.loaded()
  assert.deepEqual([bob.peer.saved, reader.read()], [false, [[], []]])
})

test('a backend may write the audience as a list, and call its algorithm Ed25519', async () => {
  const room = await openRoom()
  async function pass (request) {
    const text = JSON.parse(await room.pass('bob', request))
    const [pass, token] = [text.pass, text.token].map(it => JSON.parse(Buffer.from(it.split('.')[1], 'base64url')))
    return JSON.stringify({ ...text, pass: jwt({ ...pass, aud: [pass.aud] }, 'Ed25519'), token: jwt(token, 'Ed25519') })
  }
  const ann = await room.login('ann')
  await meet(ann, await room.login('bob', { pass }))
  room.roles.bob = 'none'
  const body = jwt({ aud: ['other', 'easypeers-removal'], iat: Date.now() / 1000, sub: 'bob', infohash: ann.identifier }, 'Ed25519')
  assert.equal((await fetch(`${lab.tracker.http}easypeers/removals`, { method: 'POST', body })).status, 200)
  await until('the user is out', () => ann.left.includes('bob'))
})

test('the next user of a kept identity is not taken for the author of earlier messages', async () => {
  const [room, identity] = [await openRoom(), crypto.getRandomValues(new Uint8Array(32))]
  const ann = await room.login('ann')
  for (const id of ['ben', 'chloe']) {
    const peer = await room.login(id, { identity })
    const [[{ user }]] = await Promise.all([once(ann, 'message'), peer.channel('chat').send(id), peer.send(id)])
    assert.equal(user.id, id)
    if (id === 'ben') await peer.close()
  }
  const [late, heard] = [await room.login('dan', { history: 300_000 }), []]
  late.on('message', ({ message, user }) => heard.push([message, user.id]))
  late.channel('chat').on('message', (text, { user }) => heard.push([text, user.id]))
  await until('the history has arrived', () => heard.filter(([text]) => text === 'chloe').length === 2)
  assert.deepEqual(heard.filter(([text, id]) => text !== id), [])
})

test('a peer refuses the pass of another user', async () => {
  const room = await openRoom(lab.tracker, 2)
  const peer = await room.login('ben', { pass: request => room.pass(room.texts.ben ? 'chloe' : 'ben', request) })
  await until('its own pass has expired', () => peer.status().code === 'pass_failed')
  assert.match(peer.status().reason, /another user.*log in again/)
  assert.equal(peer.self.user.id, 'ben')
})

for (const isConnected of [true, false]) {
  test(`a promotion does not publish what a viewer has deleted while it was ${isConnected ? '' : 'dis'}connected`, async () => {
    const room = await openRoom()
    room.roles.bob = 'viewer'
    const [ann, bob] = [edit(await room.login('ann')), edit(await room.login('bob'))]
    ann.write('one')
    await has(bob, ['one'])
    if (!isConnected) await bob.provider.disconnect()
    bob.list.delete(0)
    await room.setRole('bob', 'editor')
    await until('it is a writer', () => ann.peer.members()[0]?.canWrite)
    if (!isConnected) bob.provider.connect()
    await until('it is told', () => bob.peer.errors.includes('diverged'))
    assert.deepEqual([bob.peer.errors, bob.provider.connected, bob.provider.saved], [['read_only', 'diverged'], false, false])
    await bob.provider.destroy()
    const again = new EasypeersProvider(bob.peer, bob.provider.doc, { keep: true })
    again.on('error', again.destroy)
    await assert.rejects(again.loaded, { code: 'diverged' })

    edit(bob.peer).write('two')
    await has(ann, ['one', 'two'])
    await Promise.all([ann, bob].map(({ peer }) => peer.close()))
    await has(edit(await room.login('cy')), ['one', 'two'])
  })
}

test('the last edits of a demoted host count as saved once another member has saved them', async () => {
  const room = await openRoom()
  const bob = edit(await room.login('bob'))
  await bob.loaded()
  const ann = edit(await room.login('ann'))
  await Promise.all([meet(ann.peer, bob.peer), ann.loaded()])
  bob.write('one')
  await has(ann, ['one'])
  await room.setRole('bob', 'viewer')
  await until('it is a viewer', () => !bob.peer.canWrite)
  ann.write('two')
  await until('all is saved', () => bob.peer.saved && bob.provider.saved, 90_000)
  await room.setRole('bob', 'editor')
  await until('it is a writer', () => bob.peer.canWrite)
  bob.write('three')
  await has(ann, ['one', 'two', 'three'])
})

test('a peer that closes while it fetches the pass for its new role still saves', async () => {
  const room = await openRoom()
  let answer
  const pass = async request => {
    if (room.texts.bob) await new Promise(resolve => { answer = resolve })
    return room.pass('bob', request)
  }
  const bob = edit(await room.login('bob', { pass }))
  await bob.loaded()
  await room.setRole('bob', 'editor')
  await until('it asks', () => answer)
  bob.write('one')
  await Promise.all([bob.peer.close(), answer()])
  assert.deepEqual([bob.peer.saved, bob.peer.errors], [true, []])
  await has(edit(await room.login('ann')), ['one'])
})

test("the manual's logout saves, ends the session's other tab, and lets the user's other device leave and return", async () => {
  const room = await openRoom()
  let hasSession = true
  const pass = request => hasSession ? room.pass('bea', request) : Promise.reject(new Error('status 401'))
  const [tab, otherTab, phone] = [edit(await room.login('bea', { pass })), await room.login('bea', { pass }), await room.login('bea')]
  const ann = await room.login('ann')
  await Promise.all([meet(tab.peer, otherTab, phone, ann), tab.loaded()])
  const [annSees, phoneSees] = [[], []]
  for (const event of ['leave', 'join']) {
    ann.on(event, ({ address }) => address === phone.address && annSees.push(event))
    phone.on(event, ({ address }) => address === ann.address && phoneSees.push(event))
  }
  function route () {
    hasSession = false
    return new Issuer({ ...keys.issuers[0], tracker: lab.ws }).remove({ userId: 'bea' })
  }
  tab.write('last words')
  await new Function('peer', 'fetch', 'alert', `return ${snippet('docs/authentication.md', 'function logOut')}`)(tab.peer, route, assert.fail)()
  await until('the other tab is out', () => otherTab.errors.includes('removed'))
  await has(edit(phone), ['last words'])
  await until('the phone is back', () => annSees.includes('join') && phone.members().length === 1)
  assert.deepEqual([annSees, phoneSees], [['leave', 'join'], ['leave', 'join']])
  assert.deepEqual(phone.errors, [])
})

test("after the manual's steps for a leaked key, members meet again without whoever has that key", async () => {
  const [leaked, fresh] = [makeKeys(await mkdtemp(`${folder}/`)), makeKeys(await mkdtemp(`${folder}/`))]
  const tracker = await startTracker({ args: ['--no-stun', ...leaked.args] })
  endings.push(tracker.stop)
  const room = await openRoom(tracker)
  const [old, next] = [leaked, fresh].map(({ issuers }) => new Issuer({ ...issuers[0], tracker: tracker.ws }))
  let backend = old
  const login = (id, issuer) => room.login(id, { pass: request => (issuer ?? backend).pass({ ...request, key: room.key, user: { id }, canWrite: true }) })
  const [ann, bob, thief] = [await login('ann'), await login('bob'), await login('thief', old)]
  await meet(ann, bob, thief)
  for (let id = 0; id < 10; id++) await old.remove({ userId: String(id) })

  backend = next
  await copyFile(fresh.args[1], leaked.args[1])
  process.kill(tracker.pid, 'SIGHUP')
  await until('the thief is out', () => [ann, bob].every(peer => peer.left.includes('thief')) && thief.wireCount === 0)
  await meet(ann, bob, await login('cy'))
})

test('a peer warns of a tracker that has no token key, and of no other', async t => {
  const tracker = await startTracker({ args: ['--no-stun'] })
  endings.push(tracker.stop)
  const { mock } = t.mock.method(console, 'warn', () => {})
  for (const used of [lab.tracker, tracker]) await (await (await openRoom(used)).login('ann')).joined()
  await until('it has warned', () => mock.calls.length > 0)
  assert.match(mock.calls[0].arguments[0], new RegExp(`${new URL(tracker.ws).host} does not check.*--token-key`))
})

/** A tab in which `fetchPass` gets the passes of this user. */
async function openTab (room, id, url, script) {
  const { page } = await lab.openUrl('about:blank', { script }, 'accounts')
  await page.exposeFunction('fetchPass', request => room.pass(id, request))
  await page.goto(url)
  return page
}

for (const hours of [-1, 1]) {
  test(`a tab whose clock is an hour ${hours < 0 ? 'behind' : 'ahead'} talks and writes, also after it comes back from the cache of pages`, async () => {
    const room = await openRoom()
    const ann = await room.login('ann')
    const board = ann.state('board', { keep: true })
    const page = await openTab(room, 'bob', `${lab.site.url}/peer.html#${lab.tracker.http}`, `{ const { now } = Date; Date.now = () => now() + ${hours} * 3_600_000 }`)
    await page.evaluate(async ([topic, http]) => {
      const { Easypeers } = await import(`${http}easypeers.mjs`)
      Object.assign(globalThis, { heard: [], easypeers: await Easypeers.login(topic, { pass: fetchPass }) })
      easypeers.on('message', ({ message }) => heard.push(message)).on('error', ({ code }) => heard.push(code))
      await easypeers.state('board', { keep: true }).loaded
    }, [room.topic, lab.tracker.http])
    for (const round of ['first', 'second']) {
      await until('they have met', () => ann.members().length === 1)
      const [[{ user }]] = await Promise.all([once(ann, 'message'), page.evaluate(() => easypeers.send('hello')), ann.send(round)])
      assert.equal(user.id, 'bob')
      await page.evaluate(round => easypeers.state('board').set('turn', round), round)
      await until('the write of the tab counts', () => board.get('turn') === round)
      board.set('turn', 'ann')
      await page.waitForFunction(round => easypeers.state('board').get('turn') === 'ann' && heard.includes(round) && easypeers.saved, round)
      await Promise.all([once(ann, 'leave'), page.evaluate(() => globalThis.dispatchEvent(new Event('pagehide')))])
      if (round === 'first') await page.evaluate(() => globalThis.dispatchEvent(Object.assign(new Event('pageshow'), { persisted: true })))
    }
    assert.deepEqual([await page.evaluate(() => heard), ann.errors], [['first', 'second'], []])
  })
}

test('a tab that comes back from the cache of pages has the role and the user of its last pass', async () => {
  const room = await openRoom()
  const page = await openTab(room, 'bob', `${lab.site.url}/peer.html#${lab.tracker.http}`)
  await page.evaluate(async ([topic, http]) => {
    const { Easypeers } = await import(`${http}easypeers.mjs`)
    globalThis.easypeers = await Easypeers.login(topic, { pass: fetchPass })
    await easypeers.joined()
  }, [room.topic, lab.tracker.http])
  lab.allowErrors(/401|Authentication failed|closed before the connection/)
  await room.setRole('bob', 'viewer')
  await page.waitForFunction(() => !easypeers.canWrite)
  const { pass } = room
  room.pass = (_, request) => pass('chloe', request)
  await page.evaluate(() => globalThis.dispatchEvent(new Event('pagehide')))
  await page.evaluate(() => globalThis.dispatchEvent(Object.assign(new Event('pageshow'), { persisted: true })))
  await page.waitForFunction(() => easypeers.status().reason.includes('another user'))
  assert.deepEqual(await page.evaluate(() => [easypeers.canWrite, easypeers.self.user.id]), [false, 'bob'])
})

test('useProvider gives a promoted viewer a new document in place of one with refused edits', async () => {
  const room = await openRoom()
  room.roles.bob = 'viewer'
  const url = await serveJsx(lab, folder, 'promotion', `
    import { usePeer } from 'easypeers/react'
    import { useProvider, useYjsValue } from 'easypeers/yjs/react'
    import { StrictMode } from 'react'
    import { createRoot } from 'react-dom/client'

    function Words ({ peer }) {
      const list = useProvider(peer, 'yjs', { keep: true })?.doc.getArray('words')
      return <button onClick={() => list.push([peer.self.user.role])}>[{useYjsValue(list)?.join()}]</button>
    }
    function App () {
      const peer = usePeer('${room.topic}', { trackers: '${lab.ws}', pass: request => fetchPass(request) })
      return <><Words peer={peer} /><Words peer={peer} /></>
    }
    createRoot(document.querySelector('main')).render(<StrictMode><App /></StrictMode>)`)
  const [ann, page] = [edit(await room.login('ann')), await openTab(room, 'bob', url)]
  ann.write('one')
  await page.getByText('[one]').nth(1).click()
  await page.getByText('[one,viewer]').nth(1).waitFor()
  lab.allowErrors(/401|Authentication failed|closed before the connection/)
  await room.setRole('bob', 'editor')
  await page.getByText('[one]').nth(1).click()
  await until('only the new edit arrives', () => ann.list.toArray().join() === 'one,editor')
})

test('usePeer logs in once under StrictMode, follows the role, and hands a failed login to the error boundary', async () => {
  const room = await openRoom()
  const url = await serveJsx(lab, folder, 'accounts', `
    import { usePeer } from 'easypeers/react'
    import { Component, StrictMode } from 'react'
    import { createRoot } from 'react-dom/client'

    class Boundary extends Component {
      static getDerivedStateFromError = ({ code }) => ({ code })
      state = {}
      render () { return <p>{this.state.code ?? this.props.children}</p> }
    }
    function App () {
      const peer = usePeer('${room.topic}', { trackers: '${lab.ws}', pass: request => fetchPass(request) })
      return peer && [peer.self.user.role, peer.canWrite].join()
    }
    createRoot(document.querySelector('main'), { onCaughtError () {} }).render(<StrictMode><Boundary><App /></Boundary></StrictMode>)`)
  const [ann, page] = [await room.login('ann'), await openTab(room, 'bob', url)]
  await page.getByText('editor,true').waitFor()
  await until('they have met', () => ann.members().length === 1)
  assert.equal(room.texts.bob.length, 1)
  // A request with the old token may be under way.
  lab.allowErrors(/401|Authentication failed|closed before the connection/)
  await room.setRole('bob', 'viewer')
  await page.getByText('viewer,false').waitFor()
  room.roles.bob = 'none'
  await page.reload()
  await page.getByText('pass_failed').waitFor()
})
