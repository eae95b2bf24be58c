// Notes, pointers and files of the tracker's page in Chromium, and what its map knows. firefox.test.mjs runs the same stories.
import assert from 'node:assert/strict'
import { after, afterEach, before, test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { build } from 'esbuild'
import { LABEL_HEIGHT_PX, overlap, placeLabels } from '../../../tracker/web/src/map/labels.js'
import { difference } from '../../../tracker/web/src/notes/text-diff.js'
import { inventCrowd } from '../crowd.mjs'
import { Lab, hex20, standIn, until } from '../harness.mjs'
import { drop, files, lists, note, notes, openNotes, pair, pointers, reads } from '../together.mjs'
import { unfold, violations, visitor } from '../visitor.mjs'

const skip = standIn ? 'the stand-in has no page of its own' : false
const timeout = 180_000
const lab = new Lab()
if (!skip) {
  before(() => lab.start())
  afterEach(() => lab.clean())
  after(() => lab.stop())
}

async function visit (topic) {
  const one = visitor(await lab.ownPage(topic))
  await one.runs()
  return one
}

test('two visitors see their pointers and edit one text', { skip, timeout }, async () => {
  const both = await pair(visit)
  await pointers(both)
  await notes(both)
})

test('in the notes, undo takes back own edits only, and an input method is not interrupted', { skip, timeout }, async () => {
  const { anna, ben } = await pair(visit)
  for (const one of [anna, ben]) await openNotes(one)
  await anna.page.locator('#note').pressSequentially('mine')
  await reads(ben, 'mine')
  await ben.page.locator('#note').press('End')
  await ben.page.keyboard.type(' yours')
  await reads(anna, 'mine yours')
  for (let at = 0; at < 4; at++) await anna.page.keyboard.press('Control+z')
  await reads(ben, ' yours')

  const session = await anna.page.context().newCDPSession(anna.page)
  await anna.page.keyboard.press('Home')
  await session.send('Input.imeSetComposition', { text: 'に', selectionStart: 1, selectionEnd: 1 })
  await reads(ben, 'に yours')
  await ben.page.keyboard.type('!')
  await ben.page.evaluate(() => new Promise(resolve => setTimeout(resolve, 100)).then(() => globalThis.easypeers.flush()))
  assert.equal(await note(anna), 'に yours')
  await session.send('Input.insertText', { text: '日本' })
  for (const one of [anna, ben]) await reads(one, '日本 yours!')
})

test('after a change of password or room, the page asks whether to bring the notes along', { skip, timeout }, async () => {
  const anna = await visit(hex20())
  const { page } = anna
  await openNotes(anna)
  await page.fill('#note', 'Agenda')
  await anna.press('chat-tab')
  await unfold(page, 'settings')
  await page.fill('#password', 'secret')
  await page.getByRole('button', { name: 'Apply' }).click()
  const copy = page.getByRole('button', { name: 'Copy them here' })
  await copy.waitFor()
  assert.deepEqual([await note(anna), await violations(page)], ['', []])
  if (process.env.SCREENSHOTS) await page.screenshot({ path: `${process.env.SCREENSHOTS}/notes-left-behind.png` })
  await copy.click()
  const ben = visitor(await lab.openUrl(page.url(), {}, 'own page'))
  await ben.unlock('secret')
  await ben.says(/^Connected to 1 peer/)
  await openNotes(ben)
  for (const one of [anna, ben]) await reads(one, 'Agenda')

  await anna.join(hex20())
  await page.getByRole('button', { name: 'Join the open room' }).click()
  await page.getByRole('button', { name: 'No, thanks' }).click()
  assert.deepEqual([await note(anna), await copy.isVisible()], ['', false])
})

test('a file goes to the member that it is dropped on, or that the form names', { skip, timeout }, async () => {
  const both = await pair(visit)
  const { anna, ben } = both
  await ben.page.locator('#files-tab').click()
  await ben.page.getByLabel('Send to').selectOption({ label: 'Anna' })
  const chooser = ben.page.waitForEvent('filechooser')
  await ben.page.getByRole('button', { name: 'Choose files' }).press('Enter')
  await (await chooser).setFiles({ name: 'empty.html', mimeType: 'text/html', buffer: Buffer.alloc(0) })
  await anna.page.locator('#files-tab.flagged').click()
  assert.deepEqual(await violations(anna.page), [])
  const download = anna.page.waitForEvent('download')
  await anna.page.getByRole('button', { name: 'Accept' }).press('Enter')
  assert.equal((await download).suggestedFilename(), 'empty.html')
  await lists(ben, /^empty\.html: 0 B · ✓ delivered to Anna$/)
  await ben.press('chat-tab')
  await files(both)

  await anna.close()
  await until('nobody is chosen in place of a member that left', () => ben.page.locator('#choose').isDisabled())
  assert.equal(await ben.page.locator('#receiver').inputValue(), '')
})

test("a page's extra peers take its files, and other visitors see their links", { skip, timeout }, async () => {
  const { anna, ben } = await pair(visit)
  await anna.page.locator('#add').click()
  const counts = ({ page }) => page.locator('#rows tr').evaluateAll(rows => rows
    .filter(row => !/^(Anna|Ben) /.test(row.textContent)).map(({ cells }) => `${cells[0].textContent.slice(-40)} ${parseInt(cells[2].textContent)}`).sort())
  for (const { page } of [anna, ben]) await unfold(page, 'twin')
  await until('Ben knows of as many links as Anna', async () => {
    const known = await counts(anna)
    return known.length === 4 && known.every(row => row.slice(41) > 2) && `${await counts(ben)}` === `${known}`
  }, 90_000)
  const extra = (await anna.page.locator('#receiver option').allTextContents()).at(-1)
  await drop(anna, extra, 'try.bin', 100_000)
  await lists(anna, /✓ delivered to .*, which runs in this page and keeps nothing$/)
})

test('the code under "Use it" joins the chat, the notes and the files of the page', { skip, timeout }, async () => {
  const one = await visit(hex20())
  const here = name => fileURLToPath(new URL(name, import.meta.url))
  async function run (view) {
    await one.press(`${view}-tab`)
    let code = await one.words('snippet-code')
    if (view !== 'chat') {
      const alias = { 'easypeers/yjs': here('../../../tracker/web/pkg/yjs.js'), easypeers: `${lab.tracker.http}easypeers.mjs` }
      const stdin = { contents: code, resolveDir: here('.') }
      const { outputFiles } = await build({ stdin, alias, nodePaths: [here('../node_modules')], bundle: true, format: 'esm', write: false })
      lab.site.write(`/${view}.js`, outputFiles[0].text)
      code = `<script type="module" src="${view}.js"></script>`
    }
    lab.site.write(`/${view}.html`, `<!doctype html><link rel="icon" href="data:,">${code}`)
    return lab.openUrl(`${lab.site.url}/${view}.html`, {}, 'peer')
  }

  const chat = await run('chat')
  await until('it greets', async () => (await one.conversation()).some(line => line.includes(': hello, ')))
  await chat.close()
  const editor = await run('notes')
  await reads(one, 'Hello from my own code. ')
  await editor.close()
  await run('files')
  await lists(one, /^hello\.txt: 5 B · from /)
})

test('a map of 200 members comes to rest, and its table has them all', { skip, timeout }, async () => {
  const script = () => {
    const real = requestAnimationFrame
    globalThis.requestAnimationFrame = call => real(at => {
      globalThis.drawnAt = performance.now()
      call(at)
    })
  }
  const one = visitor(await lab.ownPage(hex20(), { script }))
  await one.says(/^Nobody else/)
  await one.page.evaluate(inventCrowd, 200)
  await one.says(/^Connected to 199 peers, 6 of them directly\.$/)
  await until('nothing is drawn any more', () => one.page.evaluate(() => performance.now() - globalThis.drawnAt > 2500), 90_000)
  assert.equal((await one.members()).length, 199)
})

test('no label covers another, a node or the edge', () => {
  let seed = 1
  const random = below => (seed = (seed * 48271) % 2147483647) % below
  const bounds = { x: 0, y: 0, width: 300, height: 320 }
  for (let round = 0; round < 50; round++) {
    const dots = Array.from({ length: 13 }, () => ({ x: 10 + random(280), y: 30 + random(260), radius: 7 }))
    const boxes = placeLabels(dots.map(dot => ({ dot, width: 40 + random(60), links: [random(6)] })), dots, bounds).map(({ box }) => box)
    assert.ok(boxes.length >= 7, `${boxes.length} of 13 labels have a place`)
    const nodes = dots.map(({ x, y }) => ({ x: x - 7, y: y - 7, width: 14, height: 14 }))
    for (const box of boxes) {
      assert.ok(box.x >= 0 && box.x + box.width <= bounds.width && box.y >= 0 && box.y + LABEL_HEIGHT_PX <= bounds.height)
      assert.ok(![...boxes, ...nodes].some(other => other !== box && overlap(box, other)), `round ${round}`)
    }
  }
})

test('an edit of the notes is found at the caret, and never splits a character', () => {
  assert.deepEqual(difference('aaa', 'aaaa', 1), { at: 0, removed: 0, inserted: 'a' })
  assert.deepEqual(difference('aaa', 'aa', 1), { at: 1, removed: 1, inserted: '' })
  assert.deepEqual(difference('a😀', 'a😁', 3), { at: 1, removed: 2, inserted: '😁' })
  assert.deepEqual(difference('\u{1f600}', '\u{1fa00}', 0), { at: 0, removed: 2, inserted: '\u{1fa00}' })
  assert.deepEqual(difference('abc', '', 0), { at: 0, removed: 3, inserted: '' })
})
