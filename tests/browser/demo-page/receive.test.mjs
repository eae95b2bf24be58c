// The link that `peer send` prints, opened in a browser.
import assert from 'node:assert/strict'
import { execFileSync, spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { mkdir, mkdtemp, readFile, rm, stat, utimes, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { createInterface } from 'node:readline'
import { after, afterEach, before, test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { Lab, standIn, until } from '../harness.mjs'
import { violations } from '../visitor.mjs'

const skip = standIn ? 'the stand-in has no page of its own' : false
const timeout = 180_000
const program = path.resolve(fileURLToPath(new URL('..', import.meta.url)), process.env.PEER_BIN || '../../target/debug/peer')
const lab = new Lab()
let folder
if (!skip) {
  before(async () => {
    folder = await mkdtemp(path.join(tmpdir(), 'easypeers-send-'))
    await lab.start()
  })
  afterEach(() => lab.clean())
  after(async () => {
    await lab.stop()
    await rm(folder, { recursive: true, force: true })
  })
}

/** Runs `peer send` until the end of the test. */
async function send (t, ...words) {
  const child = spawn(program, ['send', ...words, '--json', '--tracker', lab.ws, '--bind', '127.0.0.1'], { cwd: folder, stdio: ['pipe', 'pipe', 'inherit'] })
  const ended = once(child, 'exit')
  t.after(() => { child.kill(); return ended })
  const events = []
  createInterface(child.stdout).on('line', line => events.push(JSON.parse(line)))
  const { link } = await until('it prints a link', () => events.find(({ event }) => event === 'code'))
  return { link, child, events, status: () => ended.then(([status]) => status) }
}

const open = async (link, options) => (await lab.openUrl(link, options, 'own page')).page
const says = (page, words) => until(`the page says ${words}`, async () => words.test(await page.locator('#receive-state').innerText()), 60_000)

const shoot = (page, name) => process.env.SCREENSHOTS && page.screenshot({ path: path.join(process.env.SCREENSHOTS, name) })

/** Stands in for the dialog, which a browser without a window cannot show. */
function withDisk () {
  globalThis.written = []
  globalThis.showSaveFilePicker = async () => ({
    createWritable: async () => new WritableStream({ write: bytes => { globalThis.written.push(bytes) }, close: () => { globalThis.isClosed = true } })
  })
}

/** As in Chromium when its storage is full, a Blob is made and cannot be read. */
function withFullStorage () {
  const { arrayBuffer } = Blob.prototype
  globalThis.showSaveFilePicker = undefined
  globalThis.reads = 2
  Blob.prototype.arrayBuffer = function () {
    return globalThis.reads-- > 0 ? arrayBuffer.call(this) : Promise.reject(new DOMException('', 'NotReadableError'))
  }
}

async function save (page) {
  const [download] = await Promise.all([page.waitForEvent('download', { timeout: 90_000 }), page.locator('#receive-save').click()])
  return { name: download.suggestedFilename(), bytes: await readFile(await download.path()) }
}

/** The entries of an uncompressed ZIP archive, from its central directory (PKWARE's APPNOTE, section 4.3). */
function unzip (zip) {
  const entries = {}
  const lengths = (at, count) => Array.from({ length: count }, (_, field) => zip.readUInt16LE(at + 2 * field)).reduce((sum, length) => sum + length)
  for (let at = zip.readUInt32LE(zip.length - 6); zip.readUInt32LE(at) === 0x02014b50; at += 46 + lengths(at + 28, 3)) {
    const header = zip.readUInt32LE(at + 42)
    const start = header + 30 + lengths(header + 26, 2)
    entries[zip.toString('utf8', at + 46, at + 46 + lengths(at + 28, 1))] = zip.toString('utf8', start, start + zip.readUInt32LE(at + 24))
  }
  return entries
}

test('wrong words get an error, and the right link still saves the file and ends the offer', { skip, timeout }, async t => {
  const bytes = randomBytes(2_000_000)
  await writeFile(path.join(folder, 'Grüße.bin'), bytes)
  const { link, status } = await send(t, 'Grüße.bin')

  const typo = await lab.openUrl(link.slice(0, -1), {}, 'own page')
  await says(typo.page, /^No code has the word "\w+"\. Did you mean "\w+"\?/)
  assert.deepEqual(typo.sockets, [], 'a typo is no guess')
  const page = await open(link.replace(/[a-z]+$/, word => word === 'acorn' ? 'alarm' : 'acorn'), { viewport: { width: 320, height: 568 } })
  await says(page, /^The words of this code are wrong/)
  await page.evaluate(link => { location.href = `${link}.` }, link)
  await page.locator('#receive-save').waitFor({ timeout: 60_000 })
  await says(page, /^1 file, 2 MB\.$/)
  assert.deepEqual(await violations(page), [])
  await shoot(page, 'receive.png')
  const saved = await save(page)
  assert.equal(saved.name, 'Grüße.bin')
  assert.ok(saved.bytes.equals(bytes))
  await says(page, /^✓ Received Grüße\.bin\.$/)
  assert.equal(await status(), 0)
})

test('a folder arrives as one archive, with its empty files and folders', { skip, timeout }, async t => {
  const files = { 'trip/日記.txt': 'day one', 'trip/sub/nothing': '' }
  for (let at = 0; at < 12; at++) files[`trip/sub/${at}.txt`] = `file ${at}`
  for (const name of ['sub', 'empty']) await mkdir(path.join(folder, 'trip', name), { recursive: true })
  for (const [name, text] of Object.entries(files)) await writeFile(path.join(folder, name), text)
  const { link, status } = await send(t, 'trip')

  const page = await open(link)
  await says(page, /^14 files, /)
  const { name, bytes } = await save(page)
  assert.equal(name, 'trip.zip')
  assert.deepEqual(unzip(bytes), { 'trip/': '', 'trip/sub/': '', 'trip/empty/': '', ...files })
  assert.equal(await status(), 0)
})

test('a link that was cut short says what a code looks like', { skip, timeout }, async () => {
  const page = await open(`${lab.tracker.http}#receive=4821-otter`)
  await says(page, /^"4821-otter" is not a code\. A code looks like /)
})

test('a text is shown as text, and can be copied', { skip, timeout }, async t => {
  const text = '<b>hello</b>\n  grüße'
  const { link, status } = await send(t, '--text', text)
  const page = await open(link, { viewport: { width: 390, height: 600 } })
  await page.locator('#receive-copy').click()
  await page.getByText('Copied').waitFor()
  assert.equal(await page.evaluate(() => navigator.clipboard.readText()), text)
  assert.equal(await page.locator('#receive-text').textContent(), text)
  assert.deepEqual(await violations(page), [])
  await shoot(page, 'receive-text.png')
  assert.equal(await status(), 0)

  await page.reload()
  await says(page, /^Nobody offers anything under this link/)
})

test('a stream goes to the disk, which is closed only after its end', { skip, timeout }, async t => {
  const { link, child, status } = await send(t, '-')
  const page = await open(link, { script: withDisk })
  await page.locator('#receive-save').click()
  child.stdin.write('first ')
  await until('the page writes', () => page.evaluate(() => globalThis.written.length > 0 && !globalThis.isClosed))
  child.stdin.end('x'.repeat(3e6))
  await says(page, /^✓ Received stdin/)
  assert.ok(await page.evaluate(async () => globalThis.isClosed && await new Blob(globalThis.written).text() === 'first ' + 'x'.repeat(3e6)))
  assert.equal(await status(), 0)
})

test('a full storage is an error on both sides, and the link still works', { skip, timeout }, async t => {
  await mkdir(path.join(folder, 'full'))
  await writeFile(path.join(folder, 'full/a'), randomBytes(4e6))
  for (const name of ['full/a', 'full']) {
    const { link, events, status } = await send(t, name)
    const page = await open(link, { script: withFullStorage })
    await page.locator('#receive-save').click()
    await says(page, /^Not received: the browser has no room/)
    await until('the sender is told', () => events.some(({ event }) => event === 'failed'))
    await page.evaluate(() => { globalThis.reads = Infinity })
    assert.ok((await save(page)).bytes.length >= 4e6)
    assert.equal(await status(), 0)
  }
})

test('a large folder is written as it arrives, with its times and modes, and a changed file is named', { skip, timeout }, async t => {
  const at = name => path.join(folder, 'c:d', name)
  await mkdir(at(''))
  await writeFile(at('large'), Buffer.alloc(21e6))
  await writeFile(at('log'), 'one')
  await writeFile(at('run'), 'true', { mode: 0o755 })
  await utimes(at('run'), 1e9, 1e9)
  const { link, status } = await send(t, 'c:d')
  await writeFile(at('log'), 'one, two')
  const page = await open(link, { script: withDisk })
  await page.locator('#receive-save').click()
  await says(page, /^c:d\.zip lacks 1 file/)
  assert.match(await page.locator('#receive-list').innerText(), /^c:d\/log/)
  assert.equal(await status(), 1)

  assert.ok(await page.evaluate(() => globalThis.isClosed && globalThis.written.every(({ length }) => length <= 2 ** 20)))
  const download = page.waitForEvent('download')
  await page.evaluate(() => Object.assign(document.createElement('a'), { href: URL.createObjectURL(new Blob(globalThis.written)), download: 'zip' }).click())
  execFileSync('unzip', ['-q', await (await download).path()], { cwd: folder })
  const [large, run] = await Promise.all(['large', 'run'].map(name => stat(path.join(folder, 'c%3Ad', name))))
  assert.deepEqual([large.size, large.mode & 0o100, run.mode & 0o100, run.mtimeMs], [21e6, 0, 0o100, 1e12])
})
