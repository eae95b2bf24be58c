// The page /check. Its STUN servers and relays belong to the test.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { createSocket } from 'node:dgram'
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { after, before, test } from 'node:test'
import { hex20, launch, running, standIn, startTracker, trackerProgram } from '../harness.mjs'
import { violations } from '../visitor.mjs'

const options = { skip: standIn || running ? 'needs trackers of its own' : false, timeout: 120_000 }
let browser
before(async () => { browser = await launch() })
after(() => browser.close())

/** A STUN server that claims to see another port of a documentation address, as beyond a NAT. Without a `shift` it is silent. */
async function stun (t, shift) {
  const socket = createSocket('udp4')
  socket.on('message', (request, { address, port }) => {
    if (!shift) return
    const answer = Buffer.from([1, 1, 0, 12, ...request.subarray(4, 20), 0, 0x20, 0, 8, 0, 1, 0, 0, 203 ^ 0x21, 0x12, 113 ^ 0xa4, 9 ^ 0x42])
    answer.writeUInt16BE((port ^ shift) ^ 0x2112, 26)
    socket.send(answer, port, address)
  })
  await new Promise(resolve => socket.bind(0, '127.0.0.1', resolve))
  t.after(() => socket.close())
  return `127.0.0.1:${socket.address().port}`
}

/** Runs in the page: a link tries no other address of this machine. */
function onlyLoopback () {
  const { setRemoteDescription } = RTCPeerConnection.prototype
  RTCPeerConnection.prototype.setRemoteDescription = function ({ type, sdp }) {
    return setRemoteDescription.call(this, { type, sdp: sdp.replace(/^a=candidate:(?!.* 127\.0\.0\.1 \d+ typ ).*\r\n/gm, '') })
  }
}

/** Opens /check of a new tracker, and waits for the result. */
async function check (t, args, { query = '', prepare = () => {}, ...looks } = {}) {
  const tracker = await startTracker({ args })
  const context = await browser.newContext({ permissions: ['camera', 'microphone', 'clipboard-read', 'clipboard-write'], ...looks })
  t.after(async () => {
    await context.close()
    await tracker.stop()
  })
  const page = await context.newPage()
  const [errors, hosts] = [[], new Set()]
  page.on('pageerror', error => errors.push(String(error)))
  page.on('console', message => /Content.Security.Policy/.test(message.text()) && errors.push(message.text()))
  page.on('request', request => hosts.add(new URL(request.url()).host))
  await page.addInitScript(onlyLoopback)
  await prepare(page)
  await page.goto(`${tracker.http}check${query}`)
  const result = async () => {
    await page.locator('#again:enabled').waitFor({ timeout: 60_000 })
    assert.deepEqual([errors, [...hosts]], [[], [new URL(tracker.http).host]])
    const rows = await page.locator('#findings li').evaluateAll(all => all.map(row => `${row.children[0].textContent} ${row.children[1].textContent}`))
    return { page, result, verdicts: rows.join(', '), text: await page.locator('main').innerText() }
  }
  return result()
}

function expect ({ verdicts, text }, expected, words) {
  assert.equal(verdicts, expected, text)
  assert.match(text, words)
}

test('UDP and the kind of NAT come from the servers that the tracker names', options, t => Promise.all([
  [[1, 1], 'UDP OK, NAT OK', /No check failed, but these have no result: Fallback\./],
  [[1, 2], 'UDP OK, NAT Failed', /out of reach[^]*symmetric[^]*--turn/],
  [[1], 'UDP OK, NAT Unknown', /single STUN address/],
  [[0], 'UDP Failed, NAT Unknown', /No answer from 127/]
].map(async ([shifts, verdicts, words]) => {
  const names = await Promise.all(shifts.map(shift => stun(t, shift)))
  const args = ['--fallback-budget', '0', ...names.flatMap(name => ['--ice-server', `stun:${name}`])]
  expect(await check(t, args), `Tracker OK, Clock OK, ${verdicts}, Relay OK, Link OK, Fallback Unknown`, words)
})))

test('blocked UDP is only a warning if the tracker carries links', options, async t => {
  const found = await check(t, ['--ice-server', `stun:${await stun(t, 0)}`])
  expect(found, 'Tracker OK, Clock OK, UDP Warning, NAT Unknown, Relay OK, Link OK, Fallback OK', /This device can connect/)
})

test('a browser without UDP fails if nothing else carries its links', options, async t => {
  const prepare = page => page.addInitScript(() => {
    // Without a TURN server, such a connection has no candidates.
    globalThis.RTCPeerConnection = class extends RTCPeerConnection {
      constructor () { super({ iceTransportPolicy: 'relay' }) }
    }
  })
  expect(await check(t, ['--no-stun', '--fallback-budget', '0'], { prepare }),
    'Tracker OK, Clock OK, UDP Unknown, NAT Unknown, Relay OK, Link Failed, Fallback Unknown', /out of reach/)
})

test('a full store is a failure, and checks do not fill one', options, async t => {
  const folder = await mkdtemp(path.join(tmpdir(), 'easypeers-check-'))
  const servers = [await stun(t, 1), await stun(t, 1)].flatMap(name => ['--ice-server', `stun:${name}`])
  const withStore = size => check(t, [...servers, '--store', path.join(folder, `${size}.db`), '--store-max-size', size])
  const network = 'Tracker OK, Clock OK, UDP OK, NAT OK, Relay OK, Link OK, Fallback OK'
  const [full, { page, result }] = [await withStore('1KiB'), await withStore('4KiB')]
  t.after(() => rm(folder, { recursive: true }))
  expect(full, `${network}, Store Failed`, /does not save documents[^]*--store-max-size/)
  for (let round = 0; round < 4; round++) {
    await page.click('#again')
    expect(await result(), `${network}, Store OK`, /No problem found/)
  }
})

test('a wrong clock and a browser without WebRTC are named', options, async t => {
  const prepare = page => page.addInitScript(() => {
    const { now } = Date
    Date.now = () => now() - 3_600_000
    delete globalThis.RTCPeerConnection
  })
  expect(await check(t, ['--no-stun'], { prepare }), 'Tracker OK, Clock Failed, WebRTC Warning, Fallback OK', /60 min behind/)
})

test('a browser fails without WebAssembly, and without WebRTC only if the tracker carries no links', options, async t => {
  const without = name => ({ prepare: page => page.addInitScript(name => { delete globalThis[name] }, name) })
  expect(await check(t, ['--no-stun'], without('WebAssembly')),
    'WebAssembly Failed, Tracker OK, Clock OK, UDP Unknown, NAT Unknown, Relay OK, Link OK, Fallback OK', /out of reach[^]*cannot be a peer/)
  expect(await check(t, ['--no-stun', '--fallback-budget', '0'], without('RTCPeerConnection')),
    'Tracker OK, Clock OK, WebRTC Failed, Fallback Unknown', /out of reach/)
})

test('the page asks for a token, uses one, and keeps it out of the report', options, async t => {
  const files = await mkdtemp(path.join(tmpdir(), 'easypeers-check-'))
  t.after(() => rm(files, { recursive: true }))
  const key = path.join(files, 'key')
  await writeFile(key, hex20())
  const token = execFileSync(trackerProgram(), ['token', '--token-key', key], { encoding: 'utf8' }).trim()
  const args = ['--token-key', key, '--no-stun']
  expect(await check(t, args), 'Tracker Failed, Clock OK, UDP Unknown, NAT Unknown, Relay Unknown', /check\?token=TOKEN/)

  const { page, result } = await check(t, args, { query: `?token=${token}` })
  await page.click('#again')
  expect(await result(), 'Tracker OK, Clock OK, UDP Unknown, NAT Unknown, Relay OK, Link OK, Fallback OK', /no result: UDP, NAT\./)
  await page.click('#copy')
  await page.getByText('Copied').waitFor()
  const report = await page.evaluate(() => navigator.clipboard.readText())
  assert.ok(report.includes('ok: Tracker.') && !report.includes(token), report)
})

test("the tracker's own relay works over UDP and TCP, and one that is silent is a warning", options, async t => {
  const silent = await stun(t, 0)
  const relay = ['--turn', '--turn-listen', '127.0.0.1:0', '--turn-allow', '127.0.0.1/32']
  const found = await check(t, [...relay, '--ice-server', `turn:ann:secret@${silent}`], { viewport: { width: 390, height: 800 } })
  expect(found, 'Tracker OK, Clock OK, UDP Warning, NAT OK, Relay OK, Relay OK, Relay Warning, Link OK, Fallback OK', /transport=tcp\s+A link through it works/)
  const { page } = found
  assert.ok(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth))
  for (const colorScheme of ['light', 'dark']) {
    await page.emulateMedia({ colorScheme })
    assert.deepEqual(await violations(page), [], colorScheme)
    if (!process.env.SCREENSHOTS) continue
    await mkdir(process.env.SCREENSHOTS, { recursive: true })
    await page.screenshot({ path: path.join(process.env.SCREENSHOTS, `check-${colorScheme}.png`), fullPage: true })
  }
})
