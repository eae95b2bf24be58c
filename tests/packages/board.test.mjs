// examples/board, started with its own command and used by three people.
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
  return { url, stop }
}

async function logIn (url, name) {
  const tab = await lab.openUrl(url, { viewport: { width: 1000, height: 600 } }, 'board')
  await tab.page.getByText(`Log in as ${name}`).click()
  return tab
}

const shows = ({ page }, pattern) => until(`the page shows ${pattern}`, async () => pattern.test(await page.innerText('main')))
const click = ({ page }, selector, hasText, name) => page.locator(selector, { hasText }).getByRole('button', { name }).click()

async function add (tab, text) {
  await tab.page.getByLabel('New card').fill(text)
  await tab.page.keyboard.press('Enter')
  await until('the form is empty again', async () => await tab.page.getByLabel('New card').inputValue() === '')
}

test('its types are right, with the versions that it names', { timeout }, async () => {
  const [example, installed] = await Promise.all([cwd, here].map(async folder => JSON.parse(await readFile(path.join(folder, 'package.json')))))
  for (const [name, version] of Object.entries({ ...example.dependencies, ...example.devDependencies })) {
    if (name !== 'easypeers') assert.equal(version, installed.devDependencies[name], name)
  }
  const { status, stdout } = spawnSync('npm', ['run', 'check'], { cwd, encoding: 'utf8' })
  assert.equal(status, 0, stdout)
})

test('it serves no secret, gives strangers no pass, and lets only the admin remove', { timeout }, async t => {
  const { url } = await start(t)
  for (const file of ['data/private.pem', 'data/room-key', 'backend.ts']) {
    for (const route of [file, `@fs${cwd}/${file}`, `@fs${cwd}/${file}?import&raw`]) {
      assert.doesNotMatch(await (await fetch(url + route)).text(), /PRIVATE KEY|edit1-|new Issuer/, route)
    }
  }
  const post = (route, body, authorization = '') => fetch(`${url}api/${route}`, { method: 'POST', body: JSON.stringify(body), headers: { authorization } })
  assert.equal((await post('pass', { address: '0'.repeat(40) })).status, 401)
  assert.equal((await post('remove', { userId: '1' }, await (await post('login', { userId: '2' })).text())).status, 403)
})

test('editors write, a viewer watches, the host is removed, and the cards outlive a restart', { timeout }, async t => {
  const { url, stop } = await start(t)
  const ben = await logIn(url, 'Ben')
  for (const text of ['Book the venue', 'Print the posters']) await add(ben, text)
  const [anna, chloe] = [await logIn(url, 'Anna'), await logIn(url, 'Chloe')]
  await click(anna, 'article', 'venue', 'Move')
  await shows(chloe, /You are Chloe \(viewer\)[^]*To do\s+Print the posters\s+Doing\s+Book the venue\s+Done/)
  assert.deepEqual(await chloe.page.locator('button, input').allInnerTexts(), ['Log out'])
  await shows(anna, /Chloe \(viewer\)/)
  await shows(ben, /Anna \(admin\)/)
  await ben.page.mouse.move(750, 400)
  await anna.page.locator('mark[style*="left: 75%; top: 400px"]', { hasText: 'Ben' }).waitFor()
  if (process.env.SCREENSHOTS) await anna.page.screenshot({ path: path.join(process.env.SCREENSHOTS, 'board.png') })
  assert.deepEqual(lab.errors(), [])

  await click(anna, 'li', 'Ben', 'Remove')
  await shows(ben, /^You are not in this team/)
  for (const { page } of [anna, chloe]) await page.locator('li', { hasText: 'Ben' }).waitFor({ state: 'detached' })
  await click(anna, 'article', 'posters', 'Delete')
  await add(anna, 'Find a designer')
  const cards = /To do\s+Find a designer\s+Doing\s+Book the venue\s+Done/
  await shows(chloe, cards)
  await shows(await logIn(url, 'Ben'), /^You are not in this team\.$/m)
  await shows(anna, /Saved\./)
  assert.match(await ben.page.innerText('main'), /^You are not in this team/)
  assert.deepEqual(lab.errors([anna, chloe]), [])

  for (const tab of lab.pages) await tab.close()
  await stop()
  await shows(await logIn((await start(t)).url, 'Chloe'), cards)
})

test('a session outlives a reload and ends at the logout, and neither a blank nor an unsaved card goes unnoticed', { timeout }, async t => {
  const { url, stop } = await start(t)
  const tab = await logIn(url, 'Ben')
  const { page } = tab
  await shows(tab, /You are Ben/)
  await page.reload()
  await page.getByLabel('New card').fill('  ')
  assert.equal(await page.locator('input:invalid').count(), 1)

  const authorization = await page.evaluate(() => sessionStorage.getItem('session'))
  await page.getByText('Log out').click()
  await page.getByText('Log in as Anna').click()
  assert.equal((await fetch(`${url}api/pass`, { method: 'POST', body: '{}', headers: { authorization } })).status, 401)
  await shows(tab, /You are Anna/)

  await stop()
  await add(tab, 'Added during a restart')
  const [dialog] = await Promise.all([page.waitForEvent('dialog'), page.close({ runBeforeUnload: true })])
  assert.equal(dialog.type(), 'beforeunload')
  await dialog.accept()
})
