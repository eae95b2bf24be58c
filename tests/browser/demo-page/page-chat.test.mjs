// The README's demo: the tracker's page chats with a second tab and with the native peer. page.test.mjs tests the rest of that page.
/* global easypeers */
import assert from 'node:assert/strict'
import { after, afterEach, before, test } from 'node:test'
import { Lab, hex20, standIn, startPeer, until } from '../harness.mjs'

const skip = standIn && 'the stand-in has no page of its own'
const lab = new Lab()
if (!skip) {
  before(() => lab.start())
  afterEach(() => lab.clean())
  after(() => lab.stop())
}

const status = (page, matches) => until(`the page says ${matches}`, async () => matches.test(await page.locator('#sentence').innerText()))
const heard = (page, words) => until(`the conversation has ${words}`, async () => (await page.locator('#messages').innerText()).includes(words))

test('two pages and a terminal are one mesh', { skip, timeout: 120_000 }, async t => {
  const topic = hex20()
  const { page: left } = await lab.ownPage(topic)
  await status(left, /^Nobody else is here yet\. Open a second tab or add peers\.$/)
  const { page: right } = await lab.ownPage(topic)
  const peer = await startPeer(lab.ws, topic)
  t.after(() => peer.stop())
  for (const page of [left, right]) await status(page, /^Connected to 2 peers\.$/)

  // The console.
  await left.evaluate(() => easypeers.send('from the console'))
  await heard(right, 'from the console')
  await peer.event('message', { data: 'from the console' })
  // Text of others is text.
  peer.say('<b onclick="alert(1)">bold</b> https://example.org ' + 'long '.repeat(200))
  await heard(left, '<b onclick="alert(1)">bold</b> https://example.org')
  assert.equal(await left.locator('#messages a, #messages b:not(.who b)').count(), 0)
  await left.getByRole('button', { name: 'more' }).click()
  await heard(left, 'long '.repeat(200).trim())
  // And not endless text.
  peer.say('y'.repeat(21_000))
  await left.getByRole('button', { name: 'more' }).click()
  await heard(left, 'y'.repeat(20_000) + '… (1000 more characters are not shown)')

  // Peers have the same names in every program. A test of shared/src/nickname.rs has this one, too.
  const named = await left.evaluate(() => easypeers.constructor.nicknameOf('5a'.repeat(16) + '01234567'))
  assert.deepEqual(named, { name: 'Blue Macaw', colour: 'rgb(63 110 232)' })

  // The map's twin says who is there.
  await left.locator('#twin summary').click()
  const row = left.locator('#rows tr', { hasText: peer.address })
  await until('the table knows the native peer', async () => /native/.test(await row.innerText()))
  assert.match(await left.locator('#rows tr', { hasNotText: peer.address }).innerText(), /browser/)
  await row.getByRole('button', { name: 'Write' }).click()
  await left.locator('#text').fill('only for the terminal')
  await left.keyboard.press('Enter')
  await peer.event('message', { data: 'only for the terminal', direct: true })
  await until('a round trip is known', async () => /\d ms/.test(await row.innerText()))

  // The page warns that a terminal may take no files, and explains its refusal.
  await left.locator('#files-tab').click()
  assert.match(await left.locator(`option[value="${peer.address}"]`).textContent(), /may take no files/)
  await left.locator('#receiver').selectOption(peer.address)
  await left.locator('#file').setInputFiles({ name: 'rose.txt', mimeType: 'text/plain', buffer: Buffer.from('A rose') })
  await until('the page explains', async () => /terminal takes no files/.test(await left.locator('#transfers').innerText()))
})
