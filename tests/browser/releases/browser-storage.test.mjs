// What the tracker's page of each release left in a browser's storage opens in today's page. The fixtures are what those pages
// stored of one conversation.
import assert from 'node:assert/strict'
import { readFile } from 'node:fs/promises'
import path from 'node:path'
import { after, afterEach, before, test } from 'node:test'
import { Lab, standIn, until } from '../harness.mjs'
import { missing, openReleasedPage } from '../released.mjs'
import { violations, visitor } from '../visitor.mjs'

const skip = standIn ? 'the stand-in serves no page' : false
const lab = new Lab()
if (skip) {
  console.log(`browser-storage.test.mjs skipped: ${skip}`)
} else {
  before(() => lab.start())
  afterEach(() => lab.clean())
  after(() => lab.stop())
}

const GARDEN = ['You: Who has the <b>spade</b>?', 'Ben: I do. Grüße 🌱', 'You: Bring it tomorrow.']
const SHED = ['Ben: It is under the pot.']

/** Opens the topic "garden" in a browser that has this version of the storage. */
async function returning (version, options = {}) {
  const fixture = JSON.parse(await readFile(new URL(`../../released/storage-${version}.json`, import.meta.url)))
  const opened = await lab.openUrl(`${lab.tracker.http}healthz`, options, 'own page')
  await opened.page.evaluate(fixture => {
    for (const area of ['localStorage', 'sessionStorage']) Object.assign(globalThis[area], fixture[area])
    // Demo peers are not the subject here.
    const preferences = JSON.parse(localStorage['easypeers preferences'])
    localStorage['easypeers preferences'] = JSON.stringify({ ...preferences, demo: false })
  }, fixture)
  await opened.page.goto(`${lab.tracker.http}#garden`)
  const user = visitor(opened)
  await user.runs()
  return { ...user, fixture, offer: opened.page.locator('#earlier') }
}

const press = (user, name) => user.page.getByRole('button', { name }).click()
const settings = user => Promise.all(['#name', '#max-peers'].map(field => user.page.locator(field).inputValue()))
const histories = storage => Object.entries(storage).filter(([key]) => key.startsWith('easypeers history ')).sort()
const historiesOf = async user => histories(JSON.parse(await user.stored()))

/** The conversation is `stored`, and the messages of this test in whichever place the clock gives them. */
async function shows (user, stored, fresh = []) {
  const count = stored.length + fresh.length
  await until(`${count} messages`, async () => (await user.conversation()).length === count)
  assert.deepEqual((await user.conversation()).filter(line => !fresh.includes(line)), stored)
}

test('version 2: the conversation, the settings and the identity of the tab are there', { skip, timeout: 120_000 }, async () => {
  const user = await returning(2)
  await shows(user, GARDEN)
  assert.deepEqual(await settings(user), ['Anna', '5'])
  assert.equal(await user.address(), user.fixture.address)
  assert.equal(await user.offer.isVisible(), false)
})

test('version 2, as the page of the last release writes it', { skip: skip || missing, timeout: 120_000 }, async () => {
  const link = `${lab.tracker.http}#orchard`
  const [opened, other] = [await openReleasedPage(lab, link), await openReleasedPage(lab, link)]
  await opened.page.getByText(/^Connected to 1 peer/).waitFor()
  await opened.page.fill('#text', 'The <b>pears</b> are ripe 🍐')
  await opened.page.press('#text', 'Enter')
  await other.page.locator('#messages').getByText('are ripe').waitFor()
  await other.close()

  const user = visitor(opened)
  await user.reload()
  await shows(user, ['You: The <b>pears</b> are ripe 🍐'])
})

test('version 1: nothing is shown or deleted until the user restores it, and then all of it is there', { skip, timeout: 120_000 }, async () => {
  const user = await returning(1)
  assert.deepEqual(await settings(user), ['Anna', '5'])
  await user.reload()
  assert.match(await user.offer.innerText(), /stored 4 messages of “garden”, “shed key”.*password/)
  await shows(user, [])
  assert.deepEqual(await historiesOf(user), histories(user.fixture.localStorage))
  assert.deepEqual(await violations(user.page), [])
  if (process.env.SCREENSHOTS) await user.page.screenshot({ path: path.join(process.env.SCREENSHOTS, 'earlier-messages.png') })

  // A message that arrives before the user has chosen stays too.
  const other = await lab.browserPeer('garden')
  await other.send('Anybody here?')
  await until('it arrives', async () => (await user.conversation()).length === 1)
  const fresh = await user.conversation()
  await press(user, 'Restore them')
  await shows(user, GARDEN, fresh)
  assert.equal(await user.offer.isVisible(), false)

  await user.reload()
  await shows(user, GARDEN, fresh)
  assert.match(await user.page.locator('#messages li.direct').innerText(), /only to Ben/)
  assert.deepEqual([await user.offer.isVisible(), await historiesOf(user)], [false, []])
  await user.join('shed key')
  await shows(user, SHED)
})

test('version 1: what the user deletes is gone, and is not offered again', { skip, timeout: 120_000 }, async () => {
  const user = await returning(1, { viewport: { width: 360, height: 640 } })
  // On a phone, a mark on the tab says that there is something to see.
  await user.page.locator('#chat-tab.flagged').click()
  if (process.env.SCREENSHOTS) await user.page.screenshot({ path: path.join(process.env.SCREENSHOTS, 'earlier-messages-phone.png') })
  await press(user, 'Delete them')
  assert.equal(await user.offer.isVisible(), false)
  await user.reload()
  await shows(user, [])
  assert.equal(await user.offer.isVisible(), false)
  assert.doesNotMatch(await user.stored(), /spade|pot/)
})

test('version 1: nothing is lost if the storage is too full to restore it', { skip, timeout: 120_000 }, async () => {
  const user = await returning(1)
  await user.page.evaluate(() => {
    for (let size = 2 ** 23, key = 0; size >= 1;) {
      try {
        localStorage.setItem(key++, 'x'.repeat(size))
      } catch {
        size /= 2
      }
    }
  })
  await press(user, 'Restore them')
  assert.match(await user.offer.innerText(), /could not be restored.*storage is full/)
  assert.deepEqual(await historiesOf(user), histories(user.fixture.localStorage))
})
