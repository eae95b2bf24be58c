// Edit keys and view keys: Yjs and states with native peers in this process, and the Notes of the tracker's page.
/* global easypeers */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { writeFile } from 'node:fs/promises'
import path from 'node:path'
import { after, afterEach, before, test } from 'node:test'
import jsQR from 'jsqr'
import * as Y from 'yjs'
import { Lab, hex20, running, standIn, startPeer, until } from '../harness.mjs'
import { snippet } from '../manual.mjs'
import { project } from '../project.mjs'

const skip = standIn || running ? 'needs a tracker of its own' : false
const LONG = 90_000
const timeout = 3 * LONG
const lab = new Lab()
let Easypeers, EasypeersProvider
/** What a test has to end, the last first. */
const endings = []

if (!skip) {
  before(async () => {
    await lab.start({ args: ['--no-stun', '--store', path.join(await lab.nodeFolder(), 'documents.db')] })
    const entry = path.join(await project(lab), 'entry.mjs')
    await writeFile(entry, "export { Easypeers } from 'easypeers'\nexport * from 'easypeers/yjs'\n");
    ({ Easypeers, EasypeersProvider } = await import(entry))
  })
  afterEach(async () => {
    for (const end of endings.splice(0).reverse()) await end()
    await lab.clean()
  })
  after(() => lab.stop())
}

function join (topic, key, options) {
  const peer = new Easypeers(topic, { trackers: lab.ws, iceServers: [], ...key !== undefined && { key }, ...options })
  endings.push(() => peer.close())
  return peer
}

/** A provider, with its `errors`. */
function open (peer, options, doc = new Y.Doc()) {
  const provider = new EasypeersProvider(peer, doc, options)
  provider.errors = []
  provider.on('error', error => provider.errors.push(error))
  endings.push(provider.destroy)
  return provider
}

const text = ({ doc }) => doc.getText('text')
const type = (provider, words) => text(provider).insert(text(provider).length, words)
const reads = (provider, words) => until(`it reads ${words.slice(0, 40)}`, () => String(text(provider)) === words, LONG)

test('a viewer follows a Yjs document, has awareness, and is told that its edits go nowhere', { skip, timeout }, async () => {
  const [topic, key] = [hex20(), Easypeers.newKey()]
  const writer = open(topic, { trackers: lab.ws, iceServers: [], key, keep: true })
  type(writer, 'one')
  const viewer = open(join(topic, writer.peer.viewKey), { keep: true })
  await viewer.loaded
  await reads(viewer, 'one')
  viewer.awareness.setLocalStateField('name', 'Pupil')
  await until('the writer sees it', () => writer.awareness.getStates().get(viewer.doc.clientID)?.name === 'Pupil')

  viewer.doc.getText('other').insert(0, 'mine')
  assert.deepEqual([viewer.errors.map(({ code }) => code), viewer.saved], [['read_only'], false])
  // The second is too long for a broadcast.
  for (const words of [' two', 'x'.repeat(50_000)]) {
    type(writer, words)
    await reads(viewer, String(text(writer)))
  }
  const all = String(text(writer))
  assert.equal(await viewer.destroy(), false)
  assert.equal(String(writer.doc.getText('other')), '')
  assert.equal(await writer.destroy(), true)

  const late = open(join(topic, join(hex20(), key).viewKey), { keep: true })
  await late.loaded
  assert.deepEqual([String(text(late)), String(late.doc.getText('other')), late.peer.host, late.errors], [all, '', null, []])
  assert.equal(await late.destroy(), true)
})

test('a viewer whose provider is changed alters no document, as the oldest member and the first that newcomers meet', { skip, timeout }, async () => {
  const [topic, key] = [hex20(), Easypeers.newKey()]
  const { viewKey } = join(hex20(), key)
  const hostile = Object.defineProperty(join(topic, viewKey), 'canWrite', { value: true })
  const changed = open(hostile)
  await changed.loaded
  type(changed, 'forged')

  const viewer = open(join(topic, viewKey))
  await until('they have met', () => viewer.awareness.getStates().has(changed.doc.clientID), LONG)
  await viewer.loaded
  const writer = open(join(topic, key), { keep: true })
  await writer.loaded
  assert.deepEqual([String(text(viewer)), String(text(writer))], ['', ''])
  type(writer, 'true')
  await reads(viewer, 'true')
  await until('the changed one has it too', () => String(text(changed)).includes('true'), LONG)

  // It deletes the writer's words, and sends all it has in every way that a writer could.
  text(changed).delete(String(text(changed)).indexOf('true'), 4)
  const update = Y.encodeStateAsUpdate(changed.doc)
  const meta = [hostile.identifier + viewKey.slice(6, 38)]
  const to = [viewer, writer].map(({ peer }) => peer.address)
  const arrived = [viewer, writer].map(({ peer }) => {
    const contexts = []
    peer.channel('yjs edits').on('message', (value, context) => value.length === update.length && contexts.push(context))
    return contexts
  })
  await hostile.channel('yjs state').send({ kind: 'greeting', hash: 1 }, { to })
  await hostile.channel('yjs edits').send(update, { meta })
  await hostile.channel('yjs edits').send(update, { meta, to })
  await until('both have arrived at each', () => arrived.every(contexts => contexts.length >= 2), LONG)
  assert.ok(arrived.flat().every(({ canWrite }) => canWrite === false))
  // What the writer might have signed in another topic.
  await writer.peer.channel('yjs edits').send(update, { to: to[0], meta: [hex20() + viewKey.slice(6, 38)] })
  await writer.peer.channel('yjs edits').send(update, { to: to[0] })
  await until('they have arrived', () => arrived[0].length >= 4, LONG)

  type(writer, '!')
  await reads(viewer, 'true!')
  await until('it is saved', () => writer.saved, LONG)
  const second = open(join(topic, key))
  await second.loaded
  assert.deepEqual([writer, second].map(it => String(text(it))), ['true!', 'true!'])
  assert.deepEqual([viewer, writer, second].map(({ peer }) => peer.host), Array(3).fill(writer.peer.address))
})

test('in a room of viewers with three links each, writers find each other and everybody gets offline edits', { skip, timeout }, async () => {
  const [topic, key] = [hex20(), Easypeers.newKey()]
  const first = open(join(topic, key, { maxPeers: 3 }))
  type(first, 'a')
  const viewers = Array.from({ length: 9 }, () => open(join(topic, first.peer.viewKey, { maxPeers: 3 })))
  for (const viewer of viewers) await reads(viewer, 'a')
  const doc = new Y.Doc()
  doc.getText('offline').insert(0, 'b')
  const second = open(join(topic, key, { maxPeers: 3 }), {}, doc)
  await reads(second, 'a')
  await until('all have the offline edit', () => [first, ...viewers].every(({ doc }) => String(doc.getText('offline')) === 'b'), LONG)
  await until('all are current', () => [first, second, ...viewers].every(({ current }) => current), LONG)
})

test('a page, Node and a terminal know who can write', { skip, timeout }, async () => {
  const topic = hex20()
  const teacher = join(topic, Easypeers.newKey())
  teacher.state('quiz').set('question', 1)
  teacher.handle('role', (_, { canWrite }) => canWrite)
  const { page } = await lab.browserPeer(topic, { key: `\n${teacher.viewKey} ` })
  await until('the page has the question', () => page.evaluate(() => easypeers.state('quiz').get('question') === 1 && easypeers.host), LONG)
  const answer = once(teacher.channel('answer'), 'message')
  assert.deepEqual(await page.evaluate(async () => {
    await easypeers.channel('answer').send(4)
    const codeOf = async call => call()
    return [easypeers.canWrite, easypeers.viewKey, easypeers.members()[0].canWrite, await easypeers.request('host', 'role'),
      await codeOf(() => easypeers.state('quiz').set('question', 2)).catch(({ code }) => code), easypeers.constructor.newKey().length]
  }), [false, teacher.viewKey, true, false, 'read_only', 78])
  assert.equal((await answer)[1].canWrite, false)

  const terminal = await startPeer(lab.ws, topic, '--key', teacher.viewKey)
  endings.push(() => terminal.stop())
  await until('both viewers are listed', () => teacher.members().filter(({ canWrite }) => !canWrite).length === 2, LONG)
})

test('a key that cannot work has a code', { skip, timeout }, () => {
  const key = Easypeers.newKey()
  for (const [options, code, message] of [
    [{ key: key.slice(0, -1) }, 'bad_key', /cut short/], [{ key: key.replace('1-', '2-') }, 'bad_key', /later version/], [{ key: '' }, 'bad_key', /not a key/],
    [{ key: null }, 'invalid_argument', /key/], [{ key, password: 'x' }, 'invalid_argument', /password/]
  ]) {
    assert.throws(() => join('topic', undefined, options), { code, message })
    assert.throws(() => open('topic', { trackers: lab.ws, iceServers: [], ...options }), { code, message })
  }
  const plain = join(hex20())
  assert.deepEqual([plain.viewKey, plain.canWrite], [null, true])
})

test('the manual: two links', { skip, timeout }, async () => {
  const links = snippet('docs/keys.md', 'const pupil')
  const Peer = Object.assign(function (topic, { key }) { return join(topic, key) }, { newKey: Easypeers.newKey })
  const [pupil] = await new (async () => {}).constructor('Easypeers', `${links}\nreturn [pupil]`)(Peer)
  await until('the pupil has it', () => pupil.state('quiz').get('question') === '2 + 2?', LONG)
})

test("the tracker's page makes a copy of its Notes with a link to view", { skip, timeout }, async () => {
  const topic = hex20()
  const notes = async ({ page }) => {
    await page.locator('#notes-tab').click()
    return page
  }
  const has = (page, words) => until(`the notes say ${words}`, async () => await page.locator('#note').inputValue() === words, LONG)
  const says = (page, words) => until(`it says ${words}`, async () => words.test(await page.locator('#note-state').innerText()), LONG)
  const editor = await notes(await lab.ownPage(topic))
  await editor.locator('#note').fill('Agenda')
  await editor.getByRole('button', { name: 'Make a copy with a link to view' }).click()
  await editor.getByRole('button', { name: 'Copy link to view' }).click()
  await has(editor, 'Agenda')
  const [editLink, viewLink] = [editor.url(), await editor.evaluate(() => navigator.clipboard.readText())]
  assert.match(viewLink, /#notes-\w+&key=view1-\w+$/)

  const copied = async () => {
    await editor.locator('#share').click()
    return editor.evaluate(() => navigator.clipboard.readText())
  }
  await until('the link to edit is copied', async () => await copied() === editLink)
  assert.ok(await editor.getByText('Anyone with this link can edit').isVisible())
  await editor.getByLabel('What the link allows').selectOption('view')
  assert.ok(await editor.getByText('can read the notes, but not edit').isVisible())
  const { pixels, width } = await editor.locator('#qr').evaluate(canvas =>
    ({ width: canvas.width, pixels: [...canvas.getContext('2d').getImageData(0, 0, canvas.width, canvas.width).data] }))
  assert.equal(jsQR(Uint8ClampedArray.from(pixels), width, width).data, viewLink)
  await until('the link to view is copied', async () => await copied() === viewLink)

  const visit = link => lab.openUrl(link, {}, 'own page')
  const { page: viewer } = await visit(viewLink)
  await has(viewer, 'Agenda')
  await says(viewer, /link to view/)
  assert.deepEqual([await viewer.locator('#note').isEditable(), await viewer.locator('#note-links').isVisible()], [false, false])
  await editor.locator('#note').fill('Agenda, changed')
  await has(viewer, 'Agenda, changed')
  await says(editor, /Saved on the tracker/)
  if (process.env.SCREENSHOTS) await editor.screenshot({ path: path.join(process.env.SCREENSHOTS, 'notes-keys.png') })

  for (const page of [editor, viewer]) await page.goto('about:blank')
  for (const link of [viewLink, editLink]) await has((await visit(link)).page, 'Agenda, changed')
  await has(await notes(await lab.ownPage(topic)), 'Agenda')
  const { page } = await visit(viewLink.slice(0, -9))
  await until('it names the fault', async () => /cut short/.test(await page.locator('#notice').innerText()))
})

test("the tracker's page opens a link that a messenger has escaped, and refuses one that ends before its key", { skip, timeout }, async () => {
  const { page } = await lab.ownPage(hex20())
  const joined = () => page.evaluate(() => globalThis.easypeers?.status().trackers === 1 && [document.getElementById('topic').value, globalThis.easypeers.viewKey].join())
  const key = await until('a key', () => page.evaluate(() => globalThis.easypeers?.constructor.newKey()), LONG)
  for (const escaped of ['%26key%3D', '&amp;key=', '%2526amp%253bkey%253d']) {
    const topic = hex20()
    await until('it has joined', joined, LONG)
    await page.goto(`${lab.tracker.http}#${topic}${escaped}${key}`)
    await until(`it has the key after ${escaped}`, async () => String(await joined()).startsWith(`${topic},view1-`), LONG)
  }
  for (const rest of ['vi', '']) {
    const { page } = await lab.ownPage(`${hex20()}&key=${rest}`)
    await until('it names the fault', async () => /^The link does not work/.test(await page.locator('#notice').innerText()), LONG)
  }
})
