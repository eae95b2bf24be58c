// Changes that a tab could not save wait in IndexedDB, and are saved on the next visit.
/* global easypeers, yjs, board, notes, problems */
import assert from 'node:assert/strict'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { after, afterEach, before, test } from 'node:test'
import { Issuer } from '../../../tracker/web/pkg/server.mjs'
import { makeKeys, servePasses } from '../accounts.mjs'
import { Lab, hex20, running, standIn, startTracker, until } from '../harness.mjs'
import { refusedRequest } from '../page-errors.mjs'
import { addYjs } from '../released.mjs'
import { startProxy } from '../store.mjs'

const skip = standIn || running ? 'needs a tracker of its own' : false
const timeout = 180_000
const lab = new Lab()
let folder, proxy
let isStoreDown = false
if (!skip) {
  before(async () => {
    folder = await mkdtemp(path.join(tmpdir(), 'store-'))
    await lab.start({ args: ['--no-stun', '--store', path.join(folder, 'documents.db')] })
    proxy = await startProxy(lab.tracker, failIfDown)
  })
  afterEach(() => {
    isStoreDown = false
    for (const status of [403, 410, 502]) lab.allowErrors(refusedRequest(status))
    return lab.clean()
  })
  after(async () => {
    proxy.stop()
    await lab.stop()
    await rm(folder, { recursive: true })
  })
}

function failIfDown () { if (isStoreDown) throw new Error('the store is down') }

const newBrowser = async script => (await lab.open('peer', `#${lab.tracker.http}`, script)).page

/** Loads the page again, and opens a state and a Yjs document. The peer links to nobody, so all that it gets comes from storage. */
async function visit (page, topic, { keep = proxy.ws, ...options } = {}) {
  await page.reload()
  await page.waitForFunction(() => globalThis.ready)
  await page.evaluate(([topic, options]) => globalThis.join(topic, { ...options, allow: () => false }), [topic, options])
  await addYjs({ page })
  await page.evaluate(keep => {
    globalThis.board = easypeers.state('board', { keep })
    globalThis.notes = new yjs.EasypeersProvider(easypeers, new yjs.Doc(), { keep })
    globalThis.problems = []
    for (const kept of [board, notes]) kept.on('error', ({ code }) => problems.push(code))
  }, keep)
  return page
}

const write = (page, word) => page.evaluate(word => {
  board.set(word, true)
  notes.doc.getMap('words').set(word, true)
}, word)

/** The words of both documents at the moment of `loaded`. */
const words = page => page.evaluate(() => Promise.all([
  board.loaded.then(() => board.toJSON()), notes.loaded.then(() => notes.doc.getMap('words').toJSON())
].map(async loading => Object.keys(await loading).sort().join())))

const entries = page => page.evaluate(() => new Promise(resolve => {
  globalThis.indexedDB.open('easypeers').onsuccess = ({ target: { result } }) => {
    result.transaction('unsaved').objectStore('unsaved').getAll().onsuccess = ({ target }) => {
      resolve(target.result.map(({ format, record }) => [format, String.fromCharCode(...record)]))
      result.close()
    }
  }
}))
const hasEntries = (page, count) => until(`${count} entries`, async () => (await entries(page)).length === count)
const fails = (page, code) => until(`both report ${code}`, () => page.evaluate(code => problems.filter(other => other === code).length === 2, code))

/** Writes a word while the store is down. */
async function writeOffline (page, word) {
  isStoreDown = true
  await write(page, word)
  await fails(page, 'unreachable')
}

test('writes survive reloads while the store is down, encrypted, and are saved when it is back', { skip, timeout }, async () => {
  const [topic, options] = [hex20(), { password: 'right' }]
  const page = await visit(await newBrowser(), topic, options)
  await words(page)
  isStoreDown = true
  await write(page, 'first')
  await visit(page, topic, options)
  // A page that is being left cannot wait for IndexedDB to open, so let that happen first.
  await hasEntries(page, 2)
  await write(page, 'second')
  await visit(page, topic, options)
  await hasEntries(page, 4)
  for (const [format, record] of await entries(page)) assert.deepEqual([format, /first|second/.test(record)], [1, false])

  isStoreDown = false
  assert.deepEqual(await words(await visit(page, topic, options)), ['first,second', 'first,second'])
  await hasEntries(page, 0)
  assert.deepEqual(await words(await visit(await newBrowser(), topic, options)), ['first,second', 'first,second'])
})

test('an increment counts once across a reload, with the store up or down, and after its tab is closed', { skip, timeout }, async () => {
  const topic = hex20()
  const like = page => page.evaluate(() => board.increment('likes'))
  const likes = page => page.evaluate(() => board.loaded.then(() => board.get('likes')))
  const page = await visit(await newBrowser(), topic)
  await words(page)
  await like(page)
  assert.equal(await likes(await visit(page, topic)), 1)
  await hasEntries(page, 0)

  isStoreDown = true
  await like(page)
  await hasEntries(page, 1)
  await visit(page, topic)
  await like(page)
  await hasEntries(page, 2)
  const next = await page.context().newPage()
  await next.goto(page.url())
  await page.close({ runBeforeUnload: false })

  isStoreDown = false
  assert.equal(await likes(await visit(next, topic)), 3)
  await hasEntries(next, 0)
  assert.equal(await likes(await visit(await newBrowser(), topic)), 3)
})

test('two tabs lose nothing, and a wrong password or a view key leaves the entries alone', { skip, timeout }, async () => {
  const key = await Issuer.newKey()
  for (const secret of [{ password: 'right' }, { key }]) {
    const topic = hex20()
    const first = await visit(await newBrowser(), topic, secret)
    await write(first, 'saved')
    await until('it is saved', () => first.evaluate(() => easypeers.saved))
    const second = await first.context().newPage()
    await second.goto(first.url())
    await words(await visit(second, topic, secret))
    await Promise.all([writeOffline(first, 'one'), writeOffline(second, 'two')])
    await hasEntries(first, 4)
    const viewKey = await first.evaluate(() => easypeers.viewKey)
    await second.close()
    await first.reload()

    isStoreDown = false
    await visit(first, topic, viewKey ? { key: viewKey } : { password: 'wrong' })
    if (viewKey) assert.deepEqual(await words(first), ['saved', 'saved'])
    else await fails(first, 'wrong_secret')
    assert.deepEqual(await words(await visit(first, topic, secret)), ['one,saved,two', 'one,saved,two'])
    await hasEntries(first, 0)
  }
})

test('the entries of an erased document are deleted', { skip, timeout }, async () => {
  const topic = hex20()
  const page = await visit(await newBrowser(), topic)
  await writeOffline(page, 'secret')
  await hasEntries(page, 2)
  await page.reload()
  isStoreDown = false
  await (await visit(await newBrowser(), topic)).evaluate(() => Promise.all([board.erase(), notes.erase()]))
  await fails(await visit(page, topic), 'deleted')
  assert.deepEqual(await page.evaluate(() => [board.toJSON(), notes.doc.getMap('words').size]), [{}, 0])
  await hasEntries(page, 0)
})

test("another user does not get a user's entries, and a user who may no longer write loses them", { skip, timeout }, async t => {
  const keys = makeKeys(folder)
  const tracker = await startTracker({ args: ['--no-stun', '--store', path.join(folder, 'guarded.db'), ...keys.args] })
  const [backend, guarded] = [await servePasses(new Issuer({ ...keys.issuers[0], tracker: tracker.ws }), await Issuer.newKey()), await startProxy(tracker, failIfDown)]
  t.after(() => Promise.all([backend.stop(), guarded.stop(), tracker.stop()]))
  const [topic, page] = [hex20(), await newBrowser()]
  const login = id => visit(page, topic, { ...backend.as(id), keep: guarded.ws })
  await writeOffline(await login('ann'), 'late')
  await hasEntries(page, 2)
  await page.reload()
  isStoreDown = false
  assert.deepEqual(await words(await login('bob')), ['', ''])
  await hasEntries(page, 2)
  backend.roles.ann = 'viewer'
  await fails(await login('ann'), 'read_only')
  await hasEntries(page, 0)
  backend.roles.ann = 'editor'
  assert.deepEqual(await words(await login('ann')), ['', ''])
})

const BROKEN = {
  missing: () => Object.defineProperty(globalThis, 'indexedDB', { value: undefined }),
  full: () => { globalThis.IDBObjectStore.prototype.put = () => { throw new DOMException('full', 'QuotaExceededError') } }
}
for (const [fault, script] of Object.entries(BROKEN)) {
  test(`if IndexedDB is ${fault}, a warning says so, and the open tab still saves`, { skip, timeout }, async () => {
    const page = await newBrowser(script)
    const warnings = []
    page.on('console', message => warnings.push(message.text()))
    await words(await visit(page, hex20()))
    await writeOffline(page, 'word')
    await until('the warning', () => warnings.some(text => /lost if this tab closes, because IndexedDB/.test(text)))
    isStoreDown = false
    await until('it is saved', () => page.evaluate(() => easypeers.saved))
  })
}
