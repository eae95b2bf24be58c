// The demo page's notes with a store: they are never shown as empty or saved when they are not, and can move behind a password.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { hex20, until } from '../harness.mjs'
import { TRACKER_OUTAGE, failedDownload, refusedRequest } from '../page-errors.mjs'
import { note, openNotes, pair, reads } from '../together.mjs'
import { violations, visitor } from '../visitor.mjs'
import { PHONE, TRANSPORTS, isLinkedBy, leaveAndReturn, options, shoot, shows, stage, visit } from './stage.mjs'

const lab = stage()
const isSaved = one => shows(one, 'note-state', /Saved on the tracker/)
const press = (one, name) => one.page.getByRole('button', { name }).click()

async function write (one, text) {
  await openNotes(one)
  await one.page.evaluate(text => {
    const box = document.getElementById('note')
    box.value += text
    box.dispatchEvent(new InputEvent('input'))
  }, text)
  await isSaved(one)
}

/** What a later visitor finds in the notes. */
async function found (topic, password) {
  const one = visitor(await lab.ownPage(password ? `protected=${topic}` : topic))
  if (password) await one.unlock(password)
  await openNotes(one)
  const text = await note(one)
  await one.close()
  return text
}

test('notes move behind a password, and from there behind another one', options, async () => {
  lab.allowErrors(refusedRequest(403))
  const topic = hex20()
  const anna = await visit(lab, topic, PHONE)
  await write(anna, 'Agenda')
  assert.match(await anna.words('note-state'), /for anyone who knows this room's name/)
  for (const password of ['first', 'second']) {
    await anna.set({ password })
    await anna.page.locator('#left-notes').waitFor()
    assert.deepEqual(await violations(anna.page), [])
    await shoot(anna, 'notes-move')
    await press(anna, 'Move them here')
    await shows(anna, 'left-state', /^The old copy is deleted\.$/)
    assert.match(await anna.words('note-state'), /Saved on the tracker, encrypted/)
    await shoot(anna, 'notes-moved')
  }
  assert.match(await anna.words('snippet-code'), /channel: 'notes [0-9a-f]{16}', keep: true/)
  assert.deepEqual([await found(topic), await found(topic, 'first'), await found(topic, 'second')], ['', '', 'Agenda'])

  lab.allowErrors(refusedRequest(410))
  anna.page.once('dialog', dialog => dialog.accept())
  await press(anna, 'Erase the notes')
  await shows(anna, 'note-state', /have been erased/)
})

test('a move spares what others have written since', options, async () => {
  lab.allowErrors(refusedRequest(403))
  const { anna, ben } = await pair(topic => visit(lab, topic))
  await write(anna, 'private')
  await anna.set({ password: 'secret' })
  await anna.page.locator('#left-notes').waitFor()
  await write(ben, ' public')
  await press(anna, 'Move them here')
  await shows(anna, 'left-state', /except for what others have added/)
  await reads(ben, ' public')
  assert.equal(await note(anna), 'private')
})

test('notes that an earlier release has saved with a password still open', options, async () => {
  const topic = hex20()
  const anna = await visit(lab, hex20())
  // Those pages gave the editor this name in every room.
  await anna.page.evaluate(async ([topic, tracker]) => {
    const { edit } = await import(new URL('editor.js', document.querySelector('script').src))
    const peer = new globalThis.easypeers.constructor(topic, { tracker, password: 'secret' })
    const editor = edit(peer, document.createElement('textarea'), { name: 'notes', keep: true }, { onEdit () {}, onState () {} })
    await editor.loaded
    editor.append('From before')
    await editor.saved()
    await peer.close()
  }, [topic, lab.ws])
  assert.equal(await found(topic, 'secret'), 'From before')

  lab.allowErrors(refusedRequest(403))
  await anna.join(topic)
  await anna.press('notes-tab')
  await shows(anna, 'note-state', /^These notes were saved with a password/)
  assert.equal(await anna.page.locator('#note').isEditable(), false)
})

test('notes that are loading say so and cannot be edited or copied, also if the tracker was silent at first', options, async () => {
  const topic = hex20()
  const anna = await visit(lab, topic)
  await write(anna, 'Agenda')
  await anna.close()

  lab.allowErrors(failedDownload('stats.json'))
  const ben = await visit(lab, topic)
  const { page } = ben
  const isWaiting = async words => {
    await shows(ben, 'note-state', words)
    assert.match(await page.getAttribute('#note', 'placeholder'), words)
    assert.deepEqual([await page.isEditable('#note'), await page.isVisible('#note-copy')], [false, false])
  }
  let release
  const released = new Promise(resolve => { release = resolve })
  await page.route('**/stats.json', route => route.abort())
  await page.route('**/easypeers/store', route => released.then(() => route.continue()))
  await ben.press('notes-tab')
  await isWaiting(/when the tracker answers/)
  await page.unroute('**/stats.json')
  await isWaiting(/^Loading the notes/)
  release()
  await reads(ben, 'Agenda')
  await write(ben, '!')
})

test('a letter that is typed while the question is open does not replace the notes', options, async () => {
  lab.allowErrors(refusedRequest(403))
  const anna = await visit(lab, hex20())
  await write(anna, 'Agenda')
  await anna.set({ password: 'secert' })
  await anna.page.locator('#left-notes').waitFor()
  await write(anna, 'x')
  await anna.set({ password: 'secret' })
  await reads(anna, '')
  await press(anna, 'Move them here')
  await shows(anna, 'left-question', /“x” can still be read with the earlier password/)
  await press(anna, 'No, thanks')
  assert.equal(await note(anna), 'Agenda')
})

test('the link to view has the address on the network', options, async () => {
  const anna = visitor(await lab.openUrl('about:blank', {}, 'own page'))
  await anna.page.route('**/network.json', route => route.fulfill({ json: { host: '192.168.1.20:3000' } }))
  await anna.page.goto(`${lab.tracker.http}#${hex20()}`)
  await write(anna, 'Agenda')
  await press(anna, 'Make a copy')
  await press(anna, 'Copy link to view')
  assert.match(await until('it is copied', () => anna.page.evaluate(() => navigator.clipboard.readText())), /^http:\/\/192\.168\.1\.20:3000\/#notes-/)
  assert.equal(await note(anna), 'Agenda')
})

for (const [transport, looks] of Object.entries(TRANSPORTS)) {
  test(`over ${transport}, a page that returns from the cache reads and saves notes`, options, async () => {
    const { anna, ben, topic } = await pair(topic => visit(lab, topic, looks))
    await isLinkedBy(anna, transport)
    await write(anna, 'one')
    await leaveAndReturn(lab, anna, () => write(ben, ' two'))
    await reads(anna, 'one two')
    await write(anna, ' three')
    await reads(ben, 'one two three')
    await Promise.all([anna.close(), ben.close()])
    assert.equal(await found(topic), 'one two three')
  })
}

test('while the tracker is down, the notes are not called saved, and the status covers no other text', options, async () => {
  lab.allowErrors(TRACKER_OUTAGE)
  lab.allowErrors(failedDownload('easypeers/store'))
  const anna = await visit(lab, hex20(), PHONE)
  const { page } = anna
  await write(anna, 'one')
  await lab.tracker.kill()
  // The library reports an outage only once. By the second failed request, it has done so while everything was still saved.
  const storeFails = () => page.waitForEvent('requestfailed', request => request.url().includes('easypeers/store'))
  await storeFails()
  await storeFails()
  await page.fill('#note', 'one two')
  await shows(anna, 'note-state', /Not saved: /)
  await page.click('#lower')
  await page.locator('#light.bad').waitFor()
  for (const width of [320, 390, 760, 1280]) {
    await page.setViewportSize({ width, height: 844 })
    const [sentence, below] = await Promise.all(['#sentence', '#help'].map(id => page.locator(id).boundingBox()))
    await shoot(anna, `tracker-down-${width}`)
    assert.ok(sentence.y >= 0 && sentence.y + sentence.height <= below.y, `at ${width} px`)
  }
  await lab.tracker.start()
  await isSaved(anna)
})
