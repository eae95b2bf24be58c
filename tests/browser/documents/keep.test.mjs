// Yjs documents and states that a tracker keeps, with native peers in this process. keep-page.test.mjs has them in pages.
import assert from 'node:assert/strict'
import { execFile, execFileSync, spawnSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { cp, readFile, rm, writeFile } from 'node:fs/promises'
import path from 'node:path'
import { after, afterEach, before, test } from 'node:test'
import { promisify } from 'node:util'
import * as Y from 'yjs'
import { hex20, install, startTracker, trackerProgram, until } from '../harness.mjs'
import { project, withoutAddon } from '../project.mjs'
import { ask, recordsOf, startProxy, startStore } from '../store.mjs'

const LONG = 90_000
const timeout = 3 * LONG
let store, folder, Easypeers, EasypeersProvider
/** What a test has to end, the last first. */
const endings = []

before(async () => {
  store = await startStore()
  folder = await project({ nodeFolder: install })
  const entry = path.join(folder, 'entry.mjs')
  await writeFile(entry, "export { Easypeers } from 'easypeers'\nexport * from 'easypeers/yjs'\n");
  ({ Easypeers, EasypeersProvider } = await import(entry))
})
afterEach(async () => { for (const end of endings.splice(0).reverse()) await end() })
after(async () => {
  await store?.stop()
  if (folder) await rm(folder, { recursive: true })
})

async function own (starting) {
  const started = await starting
  endings.push(started.stop)
  return started
}

/** A provider, with its `errors`. */
function open (topic, options, doc = new Y.Doc()) {
  const provider = new EasypeersProvider(topic, doc, { trackers: store.ws, iceServers: [], keep: true, ...options })
  provider.errors = []
  provider.on('error', error => provider.errors.push(error))
  endings.push(provider.destroy)
  return provider
}

const text = ({ doc }) => doc.getText('text')
const type = (provider, words) => text(provider).insert(text(provider).length, words)
const synced = provider => until('it is synced', () => provider.synced && provider, LONG)
const saved = provider => until('it is saved', () => provider.saved, LONG)
const fails = (provider, code) => until(`the error ${code}`, () => provider.errors.find(error => error.code === code), LONG)

/** What a newcomer has at the moment of `synced`. It meets no member, because its tracker is not there. */
async function stored (topic, { trackers = store.ws, ...options } = {}) {
  const provider = open(topic, { trackers: 'ws://127.0.0.1:9', keep: trackers, ...options })
  const found = await new Promise(resolve => provider.once('synced', () => resolve(text(provider).toString())))
  await provider.destroy()
  return found
}

test('a document outlives its last member and a SIGKILL, and the database has neither text nor topic', { timeout }, async () => {
  const server = await own(startStore())
  const [topic, options] = [`minutes of ${hex20()}`, { trackers: server.ws, password: 'a secret word', channel: 'agenda' }]
  const author = await synced(open(topic, options))
  assert.deepEqual([text(author).length, author.saved], [0, true], 'one who comes alone may fill it')
  type(author, 'Confidential. ')
  assert.equal(author.saved, false)
  await new Promise(resolve => author.once('saved', resolve))
  await server.kill()
  await server.start()
  type(author, 'Last words')
  assert.equal(await author.destroy(), true)
  await server.kill()
  const disk = await server.disk()
  for (const word of ['Confidential', 'Last words', 'minutes', 'agenda', 'secret word']) assert.ok(!disk.includes(word), word)
  await server.start()
  assert.equal(await stored(topic, options), 'Confidential. Last words')
  assert.equal(await stored(topic, { ...options, channel: 'another' }), '')
})

test('changes are gathered, and a member that only reads appends nothing', { timeout }, async () => {
  const proxy = await own(startProxy(store))
  const topic = hex20()
  const [author, reader] = [await synced(open(topic, { keep: proxy.ws })), await synced(open(topic, { keep: proxy.ws }))]
  await reader.peer.ready()
  for (let count = 0; count < 1000; count++) type(author, '.')
  text(author).delete(0, 1)
  await saved(author)
  await until('the reader has it', () => text(reader).length === 999, LONG)
  for (const provider of [reader, author]) await provider.destroy()
  // Neither does one that has all of it on its own disk.
  assert.equal(await (await synced(open(topic, { keep: proxy.ws }, reader.doc))).destroy(), true)
  assert.equal(proxy.requests.filter(({ action }) => action === 'append').length, 1)
})

test('changes made while the tracker is away, disconnected or before the start are saved later', { timeout }, async () => {
  const server = await own(startStore())
  const [topic, options, doc] = [hex20(), { trackers: server.ws }, new Y.Doc()]
  type({ doc }, 'one ')
  await server.kill()
  const author = open(topic, options, doc)
  await fails(author, 'unreachable')
  type(author, 'two ')
  assert.deepEqual([author.synced, author.saved], [false, false])
  await server.start()
  await saved(author)
  await author.disconnect()
  text(author).delete(0, 4)
  assert.equal(author.saved, false)
  author.connect()
  await saved(author)
  assert.equal(await stored(topic, options), 'two ')

  await server.kill()
  type(author, 'three')
  assert.equal(await author.destroy(), false)
  assert.match(author.errors.at(-1).message, /the last changes to "yjs" are not saved: the store at 127.0.0.1:\d+: it does not answer/)
})

test('a saved edit can be read although it builds on one whose author never saved it', { timeout }, async () => {
  const topic = hex20()
  const [careless, careful] = [open(topic, { keep: false }), await synced(open(topic))]
  type(careless, 'first ')
  await until('it arrives', () => text(careful).length > 0, LONG)
  type(careful, 'second')
  await saved(careful)
  assert.equal(await stored(topic), 'first second')
})

test('a member fills in what a restored backup lacks', { timeout }, async () => {
  const server = await own(startStore())
  const [topic, options, backup] = [hex20(), { trackers: server.ws }, path.join(folder, hex20())]
  let mayAsk
  const proxy = await own(startProxy(server, () => mayAsk))
  const author = await synced(open(topic, { ...options, keep: proxy.ws }))
  type(author, 'one ')
  await saved(author)
  await cp(server.folder, backup, { recursive: true })
  type(author, 'two ')
  await saved(author)
  // The author repairs the store as soon as it reaches the tracker again, so it has to wait until we have looked.
  const { promise, resolve: allow } = Promise.withResolvers()
  mayAsk = promise
  await server.kill()
  await rm(server.folder, { recursive: true })
  await cp(backup, server.folder, { recursive: true })
  await server.start()
  assert.equal(await stored(topic, options), 'one ')
  allow()
  type(author, 'three')
  await saved(author)
  assert.equal(await stored(topic, options), 'one two three')
})

/** A document whose log is so long that the tracker wants a snapshot. */
async function longLog (topic, between = []) {
  const proxy = await own(startProxy(store))
  const author = await synced(open(topic, { keep: proxy.ws }))
  type(author, 'old ')
  await author.destroy()
  const { document, record } = proxy.requests.find(({ action }) => action === 'append')
  for (const more of [...between, ...Array(200).fill(record)]) assert.ok((await ask(store, 'append', document, more)).ok)
  return { document, record }
}

test('two members compact at once, and a record that arrives meanwhile stays', { timeout }, async () => {
  const topic = hex20()
  const { document } = await longLog(topic)
  let release
  const released = new Promise(resolve => { release = resolve })
  const proxy = await own(startProxy(store, ({ action }) => action === 'compact' && released))
  const compactions = () => proxy.requests.filter(({ action }) => action === 'compact')
  const members = [0, 1].map(() => open(topic, { trackers: 'ws://127.0.0.1:9', keep: proxy.ws }))
  await until('both have sent a snapshot', () => compactions().length === 2, LONG)
  // It has read less than they have, or its own snapshot would come first.
  const quiet = await own(startProxy(store, ({ action }) => { if (action === 'compact') throw new Error() }))
  const third = await synced(open(topic, { trackers: 'ws://127.0.0.1:9', keep: quiet.ws }))
  type(third, 'new')
  assert.equal(await third.destroy(), true)
  release()
  await until('both are answered', () => compactions().every(({ status }) => status))
  assert.deepEqual(compactions().map(({ status }) => status).sort(), [200, 409])
  assert.equal((await recordsOf(store, document)).length, 2)
  assert.equal(await stored(topic), 'old new')
  assert.deepEqual(members.flatMap(({ errors }) => errors), [])
})

test('a record that does not decrypt is skipped, reported, and carried through a compaction', { timeout }, async () => {
  const topic = hex20()
  const bad = [Buffer.concat([Buffer.of(1), randomBytes(60)]), Buffer.from('\x09of a later version')]
  const { document } = await longLog(topic, bad)
  for (const round of ['before', 'after']) {
    const member = await synced(open(topic))
    assert.equal(text(member).toString(), 'old ', round)
    assert.match((await fails(member, 'bad_record')).message, /records of "yjs" that cannot be read: 2\./)
    await until('it is compacted', async () => (await recordsOf(store, document)).length === 1, LONG)
    await member.destroy()
  }
  const [snapshot] = await recordsOf(store, document)
  assert.ok(bad.every(record => snapshot.includes(record)))
})

test('a wrong password is refused, and changes nothing', { timeout }, async () => {
  const topic = hex20()
  const author = await synced(open(topic, { password: 'right' }))
  type(author, 'mine')
  await author.destroy()
  for (const password of ['wrong', null]) {
    const stranger = open(topic, { password })
    type(stranger, 'theirs')
    assert.match((await fails(stranger, 'wrong_secret')).message, /password/)
    assert.deepEqual([stranger.synced, await stranger.destroy()], [false, false])
  }
  assert.equal(await stored(topic, { password: 'right' }), 'mine')
})

test('a full document is compacted or refused, and saved once there is room', { timeout }, async () => {
  const server = await own(startStore('--store-max-document', '64KiB'))
  const [topic, options] = [hex20(), { trackers: server.ws }]
  const author = await synced(open(topic, options))
  for (const letter of 'ab') {
    text(author).delete(0, text(author).length)
    type(author, letter.repeat(40_000))
    await saved(author)
  }
  assert.deepEqual(author.errors, [], 'the text fits, and its history does not count')
  type(author, 'c'.repeat(40_000))
  assert.match((await fails(author, 'document_full')).message, /--store-max-document/)
  assert.equal(author.saved, false)
  assert.ok(await stored(topic, options) === 'b'.repeat(40_000))
  await server.kill()
  await server.start()
  await saved(author)
  assert.equal((await stored(topic, options)).length, 80_000)
})

test('saving goes on when a paste that the full store has refused is deleted', { timeout }, async () => {
  const server = await own(startStore('--store-max-size', '128KiB', '--store-max-document', '128KiB'))
  const [topic, options] = [hex20(), { trackers: server.ws }]
  const [other, author] = [open(hex20(), options), open(topic, options)]
  type(other, 'a'.repeat(100_000))
  await saved(other)
  type(author, 'b'.repeat(100_000))
  await fails(author, 'store_full')
  text(author).delete(0, 100_000)
  type(author, 'short')
  await saved(author)
  assert.equal(await stored(topic, options), 'short')
})

test('a tracker without a store says so, and `keep` names the one that has it, with its token', { timeout }, async () => {
  const key = path.join(folder, 'key')
  await writeFile(key, hex20())
  const token = execFileSync(trackerProgram(), ['token', '--token-key', key], { encoding: 'utf8' }).trim()
  const [plain, closed, topic] = [await own(startTracker()), await own(startStore('--token-key', key)), hex20()]
  const trackers = [plain.ws, `${closed.ws}/?token=${token}`]
  const first = open(topic, { trackers })
  assert.match((await fails(first, 'no_store')).message, /--store/)
  await first.destroy()
  assert.equal(first.errors.length, 1, 'nothing was lost')
  await fails(open(hex20(), { trackers: plain.ws, keep: closed.ws }), 'bad_token')

  const author = await synced(open(topic, { trackers, keep: closed.ws }))
  type(author, 'kept')
  assert.equal(await author.destroy(), true)
  assert.equal(await stored(topic, { trackers: trackers[1] }), 'kept')

  for (const [options, message] of [[{ keep: 1 }, /keep must be true or the URL/], [{ keep: 'example.org' }, /keep: "example.org" is no tracker/], [{ identifier: hex20() }, /identifier/]]) {
    assert.throws(() => open(topic, options), { code: 'invalid_argument', message })
  }
})

test('a Node process that runs out of work saves first', { timeout }, async () => {
  const topic = hex20()
  await promisify(execFile)(process.execPath, ['--input-type=module', '-e', `
    import { Easypeers } from 'easypeers'
    const peer = new Easypeers('${topic}', { trackers: '${store.ws}', iceServers: [] }).unref()
    peer.state('board', { keep: true }).set('last', 1)`], { cwd: folder })
  const board = stateOf(topic)
  await board.loaded
  assert.deepEqual(board.toJSON(), { last: 1 })
})

/** Writes to a state and a document in a process of its own, and then runs `ending`. */
function writeAndEnd (cwd, topic, ending, trackers = store.ws) {
  return spawnSync(process.execPath, ['--input-type=module', '-e', `
    import { Easypeers } from 'easypeers'
    import { EasypeersProvider } from 'easypeers/yjs'
    import { Doc } from 'yjs'
    const peer = new Easypeers('${topic}', { trackers: '${trackers}', iceServers: [] }).on('error', () => {})
    const [board, provider] = [peer.state('board', { keep: true }), new EasypeersProvider(peer, new Doc(), { keep: true })]
    for (const kept of [board, provider]) kept.on('error', () => {})
    board.set('last', 1)
    provider.doc.getText('text').insert(0, 'last')
    ${ending}`], { cwd, encoding: 'utf8', timeout: LONG, killSignal: 'SIGKILL' })
}

const ENDINGS = [
  ['process.exit(3)', 3],
  ['peer.close(); process.exit(3)', 3],
  ["setTimeout(() => process.kill(process.pid, 'SIGTERM'), 50)", 'SIGTERM'],
  ["await board.loaded; board.set('last', 0); board.set('last', 1); process.kill(process.pid, 'SIGINT')", 'SIGINT'],
  ["process.once('SIGTERM', () => setTimeout(() => process.exit(4))); process.kill(process.pid, 'SIGTERM')", 4],
  ["process.prependOnceListener('SIGTERM', () => setTimeout(() => process.exit(4))); process.kill(process.pid, 'SIGTERM')", 4],
  // The package signal-exit ends the process in this way, if its handler is the only one.
  [`process.on('SIGTERM', function last () {
      if (process.listenerCount('SIGTERM') === 1) process.off('SIGTERM', last).kill(process.pid, 'SIGTERM')
    }).kill(process.pid, 'SIGTERM')`, 'SIGTERM']
]

for (const kind of ['with', 'without']) {
  test(`a Node process ${kind} the addon saves when it exits or gets a signal, and ends as it would have`, { timeout }, async () => {
    const cwd = kind === 'with' ? folder : await withoutAddon(folder, 'bare')
    for (const [ending, expected] of ENDINGS) {
      const topic = hex20()
      const { status, signal, stderr } = writeAndEnd(cwd, topic, ending)
      assert.deepEqual([status ?? signal, stderr], [expected, ''], ending)
      const board = stateOf(topic, { trackers: 'ws://127.0.0.1:9', keep: store.ws })
      await until('the state is read', () => board.saved)
      assert.deepEqual([board.toJSON(), await stored(topic)], [{ last: 1 }, 'last'], ending)
    }
    const { status, stderr } = writeAndEnd(cwd, hex20(), 'process.exit(3)', 'ws://127.0.0.1:9')
    assert.equal(status, 3)
    assert.match(stderr, /the last changes to a kept document could not be saved/)
  })
}

test('signals are handled only while something is unsaved', { timeout }, async () => {
  const handlers = () => process.listenerCount('SIGTERM')
  await until('earlier tests have left no handler', () => handlers() === 0)
  const board = stateOf(hex20())
  await board.loaded
  assert.equal(handlers(), 0)
  board.set('last', 1)
  assert.equal(handlers(), 1)
  await until('the handler is gone', () => handlers() === 0)
  assert.equal(board.saved, true)
})

/** A state on a peer of its own, with its `peer` and its `errors`. */
function stateOf (topic, { keep = true, ...options } = {}) {
  const peer = new Easypeers(topic, { trackers: store.ws, iceServers: [], ...options })
  endings.push(() => peer.close())
  const state = Object.assign(peer.state('board', { keep }), { peer, errors: [] })
  return state.on('error', error => state.errors.push(error))
}

test('a state outlives its last member and a SIGKILL, and a deleted key stays deleted', { timeout }, async () => {
  const server = await own(startStore())
  const [topic, options] = [hex20(), { trackers: server.ws, password: 'secret' }]
  const first = stateOf(topic, options)
  first.set('winner', 'Annabelle')
  first.set('round', 1)
  assert.equal(first.saved, false)
  await new Promise(resolve => first.once('saved', resolve))
  assert.equal(first.saved, true)
  first.delete('round')
  first.set('scores', [1, 2])
  await first.peer.close()
  await server.kill()
  assert.ok(!/Annabelle|winner|board/.test((await server.disk()).toString('latin1')))
  await server.start()

  const second = stateOf(topic, options)
  const changes = []
  second.on('change', ({ key, from }) => changes.push([key, from]))
  await second.loaded
  assert.deepEqual(second.toJSON(), { winner: 'Annabelle', scores: [1, 2] })
  assert.deepEqual(changes.filter(([key]) => key === 'winner'), [['winner', first.peer.address]])
  await assert.rejects(stateOf(topic, { ...options, password: 'wrong' }).loaded, { code: 'wrong_secret' })

  await server.kill()
  second.set('late', true)
  await second.peer.close()
  assert.match(second.errors.at(-1).message, /the last changes to "board" are not saved/)
})

test('the records of format 1 open', { timeout }, async () => {
  const { topic, password, documents } = JSON.parse(await readFile(new URL('../../released/kept-1.json', import.meta.url)))
  for (const { document, records } of documents) {
    for (const record of records) assert.ok((await ask(store, 'append', Buffer.from(document, 'hex'), Buffer.from(record, 'hex'))).ok)
  }
  assert.equal(await stored(topic, { password }), 'Grüße from format 1')
  const board = stateOf(topic, { password })
  await board.loaded
  assert.deepEqual(board.toJSON(), { winner: 'Anna', scores: [3, 1] })
})
