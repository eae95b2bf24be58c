// The page of a tracker that wants access tokens, opened as /?token=TOKEN.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { after, afterEach, before, test } from 'node:test'
import { Lab, hex20, running, standIn, startPeer, trackerProgram, until } from '../harness.mjs'

const skip = standIn || running ? 'needs a tracker of its own' : false
const lab = new Lab()
let files, token

if (skip) {
  console.log(`token.test.mjs skipped: ${skip}`)
} else {
  before(async () => {
    files = await mkdtemp(path.join(tmpdir(), 'easypeers-token-'))
    const key = path.join(files, 'key')
    await writeFile(key, hex20())
    token = execFileSync(trackerProgram(), ['token', '--token-key', key], { encoding: 'utf8' }).trim()
    await lab.start({ args: ['--token-key', key, '--no-stun'] })
  })
  afterEach(() => lab.clean())
  after(async () => {
    await lab.stop()
    await rm(files, { recursive: true, force: true })
  })
}

test('the page hands its token on, and finds the others', { skip, timeout: 120_000 }, async t => {
  const topic = hex20()
  const tracker = `${lab.ws}/?token=${token}`
  const native = await startPeer(tracker, topic)
  t.after(() => native.stop())
  const link = `${lab.tracker.http}?token=${token}#${topic}`
  const { page, sockets } = await lab.openUrl(link, {}, 'own page')
  await until('the two are linked', async () => await page.evaluate(() => globalThis.easypeers?.wireCount) === 1)
  assert.deepEqual(sockets.map(({ url }) => url), [tracker])

  // What others copy from the page works for them too.
  assert.equal(await page.locator('#link').textContent(), link)
  const snippets = []
  await page.locator('#use summary').click()
  for (const tab of await page.locator('#tabs button').all()) {
    await tab.click()
    snippets.push(await page.locator('#snippet-code').innerText())
  }
  assert.ok(snippets.length > 3 && snippets.every(code => code.includes(tracker)), snippets.join('\n\n'))
})

test('a page without a token says what it needs', { skip }, async () => {
  const opened = await lab.openUrl(lab.tracker.http, {}, 'own page')
  const sentence = opened.page.locator('#sentence')
  await until('it says so', async () => /^Refused: this tracker needs an access token/.test(await sentence.innerText()))
  // The browser reports each refusal as an error.
  lab.pages.splice(lab.pages.indexOf(opened), 1)
  await opened.close()
})

test('the page for receiving says that its token is refused', { skip }, async () => {
  const opened = await lab.openUrl(`${lab.tracker.http}?token=forged#receive=4821-otter-lemon-harbor`, {}, 'own page')
  // The browser reports each refusal as an error.
  lab.pages.splice(lab.pages.indexOf(opened), 1)
  await opened.page.getByText(/^The tracker refuses this page: .*token/).waitFor()
  await opened.close()
})

test('a peer of another origin is told that its token is refused, and why', { skip }, async () => {
  const opened = await lab.open('peer', `#${lab.tracker.http}`)
  // The browser reports each refusal as an error.
  lab.pages.splice(lab.pages.indexOf(opened), 1)
  const errors = await opened.page.evaluate(async ([library, topic]) => {
    const { Easypeers } = await import(library)
    return Promise.all([undefined, () => 'expired-or-forged'].map(token => new Promise(resolve => {
      const peer = new Easypeers(topic, { token }).on('error', ({ code, message }) => resolve([code, peer.status().code, message]))
    })))
  }, [`${lab.tracker.http}easypeers.mjs`, hex20()])
  await opened.close()
  assert.match(errors[0].join(), /^tracker_refused,tracker_refused,.*ws:\/\/127\.0\.0\.1:\d+.*this tracker needs an access token/)
  assert.match(errors[1].join(), /^tracker_refused,tracker_refused,.*this access token is not valid here/)
})
