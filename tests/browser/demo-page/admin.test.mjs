// The page of the admin address in Chromium, and the demo page of a tracker with --private-metrics.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { after, afterEach, before, test } from 'node:test'
import WebSocket from 'ws'
import { Lab, hex20, running, standIn, until } from '../harness.mjs'

const skip = Boolean(standIn || running) && 'needs a tracker of its own'
const MARKUP = '<img src=x onerror="document.title=1"><script>document.title=2</script>'
const lab = new Lab()
const sockets = []
let folder, config, admin

if (!skip) {
  before(async () => {
    const free = createServer()
    await once(free.listen(0, '127.0.0.1'), 'listening')
    admin = `127.0.0.1:${free.address().port}`
    await once(free.close(), 'close')
    folder = await mkdtemp(path.join(tmpdir(), 'admin-'))
    await writeFile(config = path.join(folder, 'tracker.toml'), '')
    const store = path.join(folder, 'documents.db')
    await lab.start({ args: ['--admin-listen', admin, '--config', config, '--store', store, '--private-metrics', '--trusted-proxy', '127.0.0.1', '--max-swarms-per-connection', '1'] })
  })
  afterEach(() => lab.clean())
  after(async () => {
    for (const socket of sockets) socket.terminate()
    await lab.stop()
    await rm(folder, { recursive: true, force: true })
  })
}

/** Opens a WebSocket from this address and origin, sends the messages, and waits for the reply to each. */
async function client (address, origin, route, ...messages) {
  const socket = new WebSocket(lab.ws + route, { origin, headers: { 'x-forwarded-for': address } })
  sockets.push(socket)
  await once(socket, 'open')
  for (const message of messages) {
    socket.send(JSON.stringify(message))
    if (message.type !== 'subscribe') await once(socket, 'message')
  }
  return socket
}

const announce = swarm => ({ action: 'announce', info_hash: swarm.repeat(20), peer_id: hex20().slice(20) })

test('the operator sees who is there, stops a site, and sees that too', { skip, timeout: 120_000 }, async () => {
  for (let count = 0; count < 3; count++) await client('192.0.2.1', 'https://app.example', '/', announce('a'))
  const bad = await client('198.51.100.7', 'https://bad.example', '/', announce('b'), announce('c'), announce('c'))
  await client('2001:db8::1', MARKUP, '/y-webrtc', { type: 'subscribe', topics: [MARKUP] }, { type: 'ping' })

  const { page } = await lab.openUrl(`http://${admin}/`, { viewport: { width: 1280, height: 1000 } })
  const rows = list => page.locator(`#${list} tbody tr`).evaluateAll(rows => rows.map(row => [...row.cells].map(cell => cell.textContent)))
  await until('the last list is loaded', async () => (await rows('documents')).length > 0)
  assert.deepEqual((await rows('addresses')).map(row => row.slice(0, 3)), [['192.0.2.1', '3', '0'], ['198.51.100.7', '1', '2'], ['2001:db8::/64', '1', '0']])
  assert.deepEqual((await rows('origins')).map(([origin]) => origin), ['https://app.example', 'https://bad.example', MARKUP])
  assert.deepEqual((await rows('refusals')).map(row => row.slice(1)),
    [['198.51.100.7', 'https://bad.example', '63'.repeat(20), 'too many swarms on one connection (--max-swarms-per-connection)', '2']])
  assert.ok((await rows('rooms')).some(([name, protocol]) => name === MARKUP.slice(0, name.length) && protocol === 'y-webrtc'))
  assert.deepEqual((await rows('swarms'))[0], ['61'.repeat(20), '0', '3'])
  assert.equal(await page.locator('#relay').isVisible(), false)
  assert.equal(await page.locator('main img, main script').count(), 0)

  await page.locator('#addresses').getByRole('button', { name: 'Refusals' }).click()
  await until('the list is sorted', async () => (await rows('addresses'))[0][0] === '198.51.100.7')

  await writeFile(config, 'deny-origin = ["https://bad.example"]\n')
  process.kill(lab.tracker.pid, 'SIGHUP')
  assert.equal((await once(bad, 'close'))[0], 1008)
  await until('the page follows by itself', async () => (await rows('refusals'))[0][4].endsWith('(--deny-origin)'))

  await page.evaluate(await readFile(new URL('../node_modules/axe-core/axe.min.js', import.meta.url), 'utf8'))
  for (const [width, colorScheme] of [[1280, 'light'], [390, 'dark']]) {
    await page.setViewportSize({ width, height: 1000 })
    await page.emulateMedia({ colorScheme })
    const { violations } = await page.evaluate(() => globalThis.axe.run({ preload: false }))
    assert.deepEqual(violations.map(({ id }) => id), [])
    assert.ok(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), 'only the tables scroll sideways')
    if (process.env.SCREENSHOTS) await page.screenshot({ path: path.join(process.env.SCREENSHOTS, `admin-${width}.png`), fullPage: true })
  }

  await page.getByRole('link', { name: 'Statistics' }).click()
  assert.equal(await page.locator('h1').textContent(), 'Statistics')
})

test('the page says that a frozen tracker does not answer, and keeps the time of its lists', { skip, timeout: 120_000 }, async t => {
  const { page } = await lab.openUrl(`http://${admin}/`)
  await page.getByText('These are the clients').waitFor()
  const before = await page.textContent('#status')
  process.kill(lab.tracker.pid, 'SIGSTOP')
  t.after(() => process.kill(lab.tracker.pid, 'SIGCONT'))
  await page.getByText('The tracker does not answer').waitFor()
  assert.equal(await page.textContent('#status'), before)
  process.kill(lab.tracker.pid, 'SIGCONT')
  await page.locator('#failure').waitFor({ state: 'hidden' })
})

test('the demo page says that the counts are private, and still knows of the store', { skip, timeout: 120_000 }, async () => {
  lab.allowErrors(/404.*stats\.json/)
  const { page } = await lab.ownPage(hex20())
  await page.locator('#use').evaluate(box => { box.open = true })
  await page.getByText('This server keeps its counts private.').waitFor()
  assert.equal(await page.evaluate(async () => (await (await fetch('stats.json')).json()).store), true)
})
