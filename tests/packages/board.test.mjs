// examples/board, started with its own command and used by a teacher and her pupils.
import assert from 'node:assert/strict'
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { cp, readFile, symlink } from 'node:fs/promises'
import path from 'node:path'
import { after, before, test } from 'node:test'
import { Lab, launch, trackerProgram, until } from '../browser/harness.mjs'

const here = import.meta.dirname
const timeout = 240_000
const lab = new Lab()
let cwd

before(async () => {
  cwd = await lab.nodeFolder()
  await cp(path.join(here, '../../examples/board'), cwd, { recursive: true, filter: file => !['node_modules', 'data'].includes(path.basename(file)) })
  for (const name of ['.bin', '@types', 'react', 'react-dom', 'vite']) await symlink(path.join(here, 'node_modules', name), path.join(cwd, 'node_modules', name))
  lab.browser = await launch()
})
after(() => lab.stop())

/** `stop` does what Ctrl-C does. */
async function start (t) {
  const env = { ...process.env, TRACKER: trackerProgram(), PORT: '0', NO_COLOR: '1' }
  const child = spawn('npm', ['start'], { cwd, env, detached: true })
  let [output, isRunning] = ['', true]
  const ended = once(child, 'close').then(() => { isRunning = false })
  for (const stream of [child.stdout, child.stderr]) stream.on('data', text => { output += text })
  const stop = () => isRunning && process.kill(-child.pid, 'SIGINT') && ended
  t.after(stop)
  const [, url] = await until('Vite prints its URL', () => isRunning ? /Local: +(http\S+)\s/.exec(output) : assert.fail(output))
  return { url, stop, code: /code is (\w+)/.exec(output)[1] }
}

async function join (url, name, code = '', script) {
  const tab = await lab.openUrl(url, { viewport: { width: 1000, height: 900 }, script }, 'board')
  await tab.page.getByLabel('Your name').fill(name)
  await tab.page.getByLabel('Code').fill(code)
  await tab.page.getByText('Join').click()
  return tab
}

const shows = ({ page }, pattern) => until(`the page shows ${pattern}`, async () => pattern.test(await page.innerText('main')), 60_000)
const click = ({ page }, selector, hasText, name) => page.locator(selector, { hasText }).getByRole('button', { name }).click()

async function add (tab, text) {
  await tab.page.getByLabel('New note').fill(text)
  await tab.page.keyboard.press('Enter')
  await until('the form is empty again', async () => await tab.page.getByLabel('New note').inputValue() === '')
}

/** The place of an element on the board, in pixels. */
const placeOf = ({ page }, selector, hasText) => page.locator(selector, { hasText }).evaluate(({ offsetLeft, offsetTop }) => [offsetLeft, offsetTop])
const isAt = (tab, selector, text, place) => until(`${text} is at ${place}`, async () => {
  return (await placeOf(tab, selector, text)).every((pixels, axis) => Math.abs(pixels - place[axis]) <= 1)
}, 60_000)

/** Picks a note up 20 pixels from its corner, and moves it to a place on the board without dropping it. */
async function drag ({ page }, hasText, [left, top]) {
  await page.locator('article p', { hasText }).hover({ position: { x: 20, y: 20 } })
  await page.mouse.down()
  const board = await page.locator('section').boundingBox()
  await page.mouse.move(board.x + left + 20, board.y + top + 20, { steps: 10 })
}

test('its types are right, with the versions that it names', { timeout }, async () => {
  const [example, installed] = await Promise.all([cwd, here].map(async folder => JSON.parse(await readFile(path.join(folder, 'package.json')))))
  for (const [name, version] of Object.entries({ ...example.dependencies, ...example.devDependencies })) {
    if (name !== 'easypeers') assert.equal(version, installed.devDependencies[name], name)
  }
  const { status, stdout } = spawnSync('npm', ['run', 'check'], { cwd, encoding: 'utf8' })
  assert.equal(status, 0, stdout)
})

test('it serves no secret, gives strangers no pass, and lets only the teacher lock and kick', { timeout }, async t => {
  const { url, code } = await start(t)
  for (const file of ['data/private.pem', 'data/room-key', 'backend.ts']) {
    for (const route of [file, `@fs${cwd}/${file}`, `@fs${cwd}/${file}?import&raw`]) {
      assert.doesNotMatch(await (await fetch(url + route)).text(), /PRIVATE KEY|edit1-|new Issuer/, route)
    }
  }
  const post = (route, body, authorization = '') => fetch(`${url}api/${route}`, { method: 'POST', body: JSON.stringify(body), headers: { authorization } })
  assert.equal((await post('pass', { address: '0'.repeat(40) })).status, 401)
  assert.equal((await post('login', { name: 'Ben', code: 'guess' })).status, 403)
  const pupil = await (await post('login', { name: 'Ben' })).text()
  for (const route of ['lock', 'unlock', 'kick']) assert.equal((await post(route, { userId: '1' }, pupil)).status, 403)

  // The lock comes before this pupil has used the first pass.
  const teacher = await (await post('login', { name: 'Anna', code })).text()
  for (const [route, session] of [['pass', pupil], ['lock', teacher], ['pass', pupil]]) {
    assert.equal((await post(route, { address: '0'.repeat(40) }, session)).status, 200)
  }
})

test('a class drags notes, likes them and sees one countdown, and all that outlives a restart', { timeout }, async t => {
  const { url, code, stop } = await start(t)
  const [anna, ben] = [await join(url, 'Anna', code), await join(url, 'Ben')]
  await add(ben, 'More breaks')
  await drag(ben, 'breaks', [700, 450])
  await isAt(anna, 'article', 'breaks', [700, 450])

  // Chloe arrives while Ben holds the note still. Her clock is an hour ahead.
  const chloe = await join(url, 'Chloe', '', '{ const { now } = Date; Date.now = () => now() + 3_600_000 }')
  await isAt(chloe, 'mark', 'Ben', [720, 470])
  await isAt(chloe, 'article', 'breaks', [700, 450])
  await ben.page.mouse.up()

  const all = [anna, ben, chloe]
  await Promise.all(all.map(tab => tab.page.getByText('♥').click({ clickCount: 3 })))
  for (const tab of all) await shows(tab, /♥ 9/)
  await add(chloe, 'Less homework')
  await anna.page.getByText('Start a minute').click()
  for (const tab of all) await shows(tab, /^([1-5]?\d|60) s left/)
  assert.deepEqual(await ben.page.locator('header button').count(), 0)
  await shows(anna, /homework/)
  if (process.env.SCREENSHOTS) await anna.page.screenshot({ path: path.join(process.env.SCREENSHOTS, 'board.png') })

  // A note returns to its place if its holder leaves. The browser may release the pointer when it navigates, which would be a drop.
  await isAt(anna, 'article', 'breaks', [700, 450])
  await ben.page.evaluate(() => globalThis.addEventListener('lostpointercapture', event => event.stopImmediatePropagation(), true))
  await drag(ben, 'breaks', [300, 500])
  await isAt(anna, 'article', 'breaks', [300, 500])
  await ben.page.goto('about:blank')
  await anna.page.locator('mark', { hasText: 'Ben' }).waitFor({ state: 'detached' })
  await isAt(anna, 'article', 'breaks', [700, 450])

  await click(anna, 'article', 'homework', 'Delete')
  await chloe.page.getByText('homework').waitFor({ state: 'detached' })
  await shows(anna, /^Saved$/m)
  assert.deepEqual(lab.errors(), [])
  for (const tab of lab.pages) await tab.close()
  await stop()
  const dora = await join((await start(t)).url, 'Dora')
  await shows(dora, /^(\d+ s left|Time is up)[^]*Saved\s+More breaks\s+♥ 9\s*Delete$/)
  await isAt(dora, 'article', 'breaks', [700, 450])
})

test('a locked room refuses newcomers but not those who reload, and a kicked pupil stays out', { timeout }, async t => {
  const { url, code } = await start(t)
  const [anna, ben, chloe] = [await join(url, 'Anna', code), await join(url, 'Ben'), await join(url, 'Chloe')]
  await shows(anna, /Ben[^]*Chloe|Chloe[^]*Ben/)
  await anna.page.getByText('Lock the room').click()
  await shows(anna, /Unlock the room/)
  const dora = await join(url, 'Dora')
  await shows(dora, /The room is locked/)

  for (const { page } of [anna, ben]) await page.reload()
  await add(ben, 'Still here')
  await shows(chloe, /Still here/)
  await click(anna, 'li', 'Chloe', 'Kick')
  await shows(chloe, /You have been removed/)
  for (const { page } of [anna, ben]) await page.locator('li', { hasText: 'Chloe' }).waitFor({ state: 'detached' })

  await anna.page.getByText('Unlock the room').click()
  await shows(anna, /Lock the room/)
  await dora.page.getByLabel('Your name').fill('Dora')
  await dora.page.getByText('Join').click()
  await shows(dora, /Still here/)
  assert.deepEqual(lab.errors([anna, ben]), [])
})
