// A member with old data must not roll its room back. The peers are native, and one that is stopped is a process of its own.
import assert from 'node:assert/strict'
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { rm, writeFile } from 'node:fs/promises'
import path from 'node:path'
import { after, afterEach, before, test } from 'node:test'
import * as Y from 'yjs'
import { hex20, install, until } from '../harness.mjs'
import { project } from '../project.mjs'
import { startProxy, startStore } from '../store.mjs'

const timeout = 180_000
/** Records are encrypted, so only their size shows whether they have this text. */
const SECRET = ' Confidential.'.repeat(100)
let store, folder, Easypeers, EasypeersProvider
const endings = []

/** A host that stops itself after a request has reached its peer, and before its event loop has seen that. */
const HOST = `
  import { Easypeers } from './entry.mjs'
  const peer = new Easypeers(process.argv[2], { trackers: process.argv[3], iceServers: [] })
  const game = peer.state('game')
  const seen = { runs: 0, roles: [] }
  peer.on('role', ({ isHost }) => seen.roles.push(isHost))
  peer.handle('next', () => { seen.runs++; game.set('count', (game.get('count') ?? 0) + 1) })
  process.on('message', order => {
    process.send({ ...seen, current: game.current, count: game.get('count') })
    if (order !== 'stop') return
    const cell = new Int32Array(new SharedArrayBuffer(4))
    while (!game.get('asked')) Atomics.wait(cell, 0, 0, 10)
    Atomics.wait(cell, 0, 0, 100)
    process.kill(process.pid, 'SIGSTOP')
  })
  await game.loaded
  process.send('loaded')`

before(async () => {
  store = await startStore()
  folder = await project({ nodeFolder: install })
  const entry = path.join(folder, 'entry.mjs')
  await writeFile(entry, "export { Easypeers } from 'easypeers'\nexport * from 'easypeers/yjs'\n")
  await writeFile(path.join(folder, 'host.mjs'), HOST);
  ({ Easypeers, EasypeersProvider } = await import(entry))
})
afterEach(async () => { for (const end of endings.splice(0).reverse()) await end() })
after(async () => {
  await store?.stop()
  if (folder) await rm(folder, { recursive: true })
})

function join (topic, options) {
  const peer = new Easypeers(topic, { trackers: store.ws, iceServers: [], ...options })
  endings.push(() => peer.close())
  return peer
}

function open (peer, options, doc = new Y.Doc()) {
  const provider = new EasypeersProvider(peer, doc, { keep: true, ...options })
  endings.push(provider.destroy)
  return provider
}

const increment = count => (count ?? 0) + 1

test('update calls its function at once, and writes the result unless it is the same', { timeout }, async () => {
  const game = join(hex20()).state('game')
  const [calls, changes] = [[], []]
  game.on('change', ({ key, value }) => changes.push([key, value]))
  assert.equal(game.update('round', (...args) => calls.push(args)), 1)
  assert.equal(game.update('round', round => round ?? 7), 1)
  assert.deepEqual(game.update('list', list => list ?? []), [])
  game.update('list', list => { list.push('milk'); return list })
  game.delete('round')
  assert.equal(game.update('round', round => round ?? null), null)
  assert.deepEqual(calls, [[undefined]])
  assert.deepEqual(changes, [['round', 1], ['list', []], ['list', ['milk']], ['round', undefined], ['round', null]])
})

test('an update can leave a deleted key deleted', { timeout }, () => {
  const todos = join(hex20()).state('todos')
  todos.set('milk', { done: false })
  todos.delete('milk')
  const changes = []
  todos.on('change', change => changes.push(change))
  assert.equal(todos.update('milk', todo => todo && { done: true }), undefined)
  assert.deepEqual([todos.toJSON(), changes], [{}, []])
})

test('an update that fails changes nothing', { timeout }, async () => {
  const peer = join(hex20(), { key: Easypeers.newKey() })
  const game = peer.state('game')
  game.set('round', 1)
  const own = new Error('not now')
  assert.throws(() => game.update('round', () => { throw own }), error => error === own)
  for (const [change, code, message] of [
    [async () => { throw own }, 'bad_value', /promise/],
    [() => {}, 'bad_value', /undefined.*delete/],
    [() => game.set('other', 1), 'bad_value', /must not write/],
    [() => game.update('other', increment), 'bad_value', /must not write/],
    [() => NaN, 'bad_value', /NaN/],
    [() => 'x'.repeat(2 ** 21), 'too_long', /1\.1 MB/],
    [2, 'invalid_argument', /function/]
  ]) assert.throws(() => game.update('round', change), { code, message })
  assert.throws(() => game.update('__proto__', assert.fail), { code: 'bad_value' })
  assert.throws(() => game.update('k'.repeat(256), assert.fail), { code: 'too_long' })
  assert.throws(() => join(hex20(), { key: peer.viewKey }).state('game').update('round', assert.fail), { code: 'read_only' })
  await peer.close()
  assert.throws(() => game.update('round', assert.fail), { code: 'closed' })
  assert.deepEqual(game.toJSON(), { round: 1 })
})

test('updates of a member that has not loaded yet run again on the stored values, also if it closes at once', { timeout }, async () => {
  const topic = hex20()
  const first = join(topic)
  const saved = first.state('game', { keep: true })
  for (let count = 0; count < 100; count++) saved.update('count', increment)
  saved.set('title', 'Final')
  saved.set('todo', { done: false })
  await first.close()
  for (const waits of [true, false]) {
    const peer = join(topic)
    const game = peer.state('game', { keep: true })
    game.update('count', increment)
    game.update('title', title => title ?? 'Untitled')
    game.update('todo', todo => todo && { done: true })
    if (waits) await game.loaded.then(() => assert.deepEqual(game.toJSON(), { count: 101, title: 'Final', todo: { done: true } }))
    await peer.close()
    assert.equal(game.saved, true)
  }
  const game = join(topic).state('game', { keep: true })
  await game.loaded
  assert.deepEqual(game.toJSON(), { count: 102, title: 'Final', todo: { done: true } })
})

test('eight members that update one key at the same moments lose nothing', { timeout }, async () => {
  const topic = hex20()
  const peers = Array.from({ length: 8 }, () => join(topic))
  const games = peers.map(peer => peer.state('game'))
  await Promise.all(games.map(game => game.loaded))
  for (let round = 0; round < 10; round++) {
    for (const [at, game] of games.entries()) {
      game.update('likes', increment)
      game.update('list', (list = []) => [...list, 8 * round + at])
    }
    await new Promise(resolve => setImmediate(resolve))
  }
  await until('all agree', () => games.every(game => game.get('likes') >= 80 && game.get('list').length >= 80 && String(game.get('list')) === String(games[0].get('list'))))
  assert.deepEqual(games.map(game => game.get('likes')), Array(8).fill(80))
  assert.deepEqual(games[0].get('list').sort((a, b) => a - b), [...Array(80).keys()])
})

test('an update that fails when it runs again is skipped with an error, and later ones count', { timeout }, async () => {
  const topic = hex20()
  const room = join(topic).state('game')
  await room.loaded
  room.set('count', 5)
  const game = join(topic).state('game')
  const own = new Error('not on top of that')
  game.update('count', count => {
    if (count) throw own
    return 100
  })
  game.update('count', increment)
  const [error] = await once(game, 'error')
  assert.deepEqual([error.code, error.cause], ['bad_value', own])
  await until('both have the second update', () => room.get('count') === 6 && game.get('count') === 6)
})

test('a set after a get that found nothing before the load is a default, and any other set wins', { timeout }, async () => {
  const topic = hex20()
  const room = join(topic).state('board')
  await room.loaded
  room.set('notes', ['milk'])
  room.set('title', 'Old')
  const board = join(topic).state('board')
  for (const key of ['notes', 'tags']) if (!board.get(key)) board.set(key, [])
  board.set('title', 'New')
  await board.loaded
  await until('the room has the writes', () => room.get('tags') && room.get('title') === 'New')
  for (const state of [room, board]) assert.deepEqual(state.toJSON(), { notes: ['milk'], tags: [], title: 'New' })
  board.set('notes', [])
  await until('a set after the load wins', () => room.get('notes').length === 0)
})

test('only the set that directly follows a get is a default', { timeout }, async () => {
  const topic = hex20()
  const room = join(topic).state('board')
  await room.loaded
  const keys = ['shown', 'twice', 'deleted', 'updated']
  for (const key of keys) room.set(key, 'old')
  await new Promise(resolve => setTimeout(resolve, 10))
  const board = join(topic).state('board')
  assert.equal(board.get('shown'), undefined)
  await Promise.resolve()
  for (const key of keys.slice(1)) assert.equal(board.get(key), undefined)
  board.set('twice', 'default')
  board.delete('deleted')
  board.update('updated', now => now ?? 'default')
  for (const key of keys) board.set(key, 'typed')
  assert.equal(board.current, false)
  await board.loaded
  await until('both have what was typed', () => keys.every(key => room.get(key) === 'typed' && board.get(key) === 'typed'))
})

test('a host that wakes does not run a request from before its sleep, and hears that it has lost the role', { timeout }, async () => {
  const topic = hex20()
  const host = fork(path.join(folder, 'host.mjs'), [topic, store.ws])
  endings.push(() => host.kill('SIGKILL'))
  const ask = async (order = '?') => host.send(order) && (await once(host, 'message'))[0]
  await once(host, 'message')
  const peers = [join(topic), join(topic)]
  const games = peers.map(peer => peer.state('game'))
  await Promise.all(games.map(game => game.loaded))
  await until('all are linked', () => peers.every(peer => peer.wireCount === 2))

  await ask('stop')
  // The write travels in the request's own message.
  games[0].set('asked', true)
  await assert.rejects(peers[0].request('host', 'next', null, { timeout }), { code: 'left' })
  await until('there is a new host', () => peers.some(peer => peer.isHost))
  games[0].set('count', 51)
  host.kill('SIGCONT')
  await until('the old host is current', async () => (await ask()).current)
  assert.deepEqual(await ask(), { runs: 0, roles: [true, false], current: true, count: 51 })
  assert.equal(games[1].get('count'), 51)
})

test('text that is typed while a provider is not connected keeps the peer unsaved', { timeout }, async () => {
  for (const connect of [true, false]) {
    const peer = join(hex20())
    const provider = open(peer, { connect })
    if (connect) await provider.loaded.then(() => provider.disconnect())
    assert.equal(peer.saved, true)
    provider.doc.getText().insert(0, 'offline')
    assert.equal(peer.saved, false)
    provider.connect()
    await once(peer, 'saved')
    assert.deepEqual([peer.saved, provider.saved], [true, true])
  }
})

test('a member that saves as it is left does not bring back text that another has removed by compacting', { timeout }, async () => {
  const topic = hex20()
  const proxy = await startProxy(store)
  endings.push(proxy.stop)
  const peer = join(topic)
  // Through a proxy, the other member gets no hints and does not load the snapshot.
  const [author, other] = [open(join(topic)), open(peer, { keep: proxy.ws })]
  await Promise.all([author.loaded, other.loaded])
  const [text, copy] = [author, other].map(({ doc }) => doc.getText())
  text.insert(0, `Public.${SECRET}`)
  await until('the other member has the text', () => copy.length > 0)
  text.delete(7, text.length - 7)
  await author.compact()
  await until('it has the deletion', () => copy.length === 7)

  copy.insert(7, ' Last words.')
  // This is what the browser's `pagehide` calls.
  peer[Symbol.for('easypeers documents')]().hurry(true)
  await until('its last words are saved', () => other.saved)
  const appends = proxy.requests.filter(({ action }) => action === 'append')
  assert.ok(appends.at(-1).record.length < SECRET.length)
  const reader = open(join(topic, { allow: () => false }))
  await until('a reader has the rest', () => String(reader.doc.getText()) === 'Public. Last words.')
})
