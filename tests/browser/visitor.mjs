// The tracker's own page as somebody uses it, by `page.evaluate` alone, so that Chromium and Firefox do the same. Below are the
// stories that both are tested with; `open(topic)` opens a page of a browser tab of its own.
import assert from 'node:assert/strict'
import axe from 'axe-core'
import { hex20, until } from './harness.mjs'

export function visitor ({ page, close }) {
  const words = id => page.evaluate(id => document.getElementById(id).textContent, id)
  const press = id => page.evaluate(id => document.getElementById(id).click(), id)
  const submit = (form, values) => page.evaluate(([form, values]) => {
    for (const [id, value] of Object.entries(values)) document.getElementById(id).value = value
    document.getElementById(form).requestSubmit()
  }, [form, values])
  const runs = () => until('the page has a peer', () => page.evaluate(() => Boolean(globalThis.easypeers && !globalThis.isOld)).catch(() => false))
  return {
    page,
    close,
    words,
    press,
    runs,
    address: () => page.evaluate(() => easypeers.address),
    /** What others call it, unless it has chosen a name. */
    nickname: () => page.evaluate(() => easypeers.constructor.nicknameOf(easypeers.address).name),
    /** Each of the others answers the same peer four times a minute, and may have done so before a reload. */
    says: matches => until(`the page says ${matches}`, async () => matches.test(await words('sentence')), 90_000),
    say: text => submit('compose', { text }),
    join: topic => submit('topic-form', { topic }),
    /** Answers the page's question for the room's password. */
    async unlock (password) {
      await until('the page asks for the password', () => page.evaluate(() => !document.getElementById('unlock').hidden))
      await submit('unlock', { 'unlock-password': password })
    },
    set: settings => submit('settings-form', settings),
    /** Who said what, from top to bottom. */
    conversation: () => page.evaluate(() => [...document.querySelectorAll('#messages li')].map(item =>
      `${item.querySelector('b').textContent}: ${item.querySelector('.text').textContent}`)),
    /** Messages that the peer of this page has received since it started. */
    received: () => page.evaluate(() => easypeers.stats().messagesReceived),
    /** Who is there, as far as the page knows. */
    async members () {
      await page.evaluate(() => { document.getElementById('twin').open = true })
      return until('the table has rows', async () => {
        // If two have the same name, a part of the address is behind it.
        const names = await page.evaluate(() => [...document.querySelectorAll('#rows tr')].map(row =>
          row.cells[0].textContent.replace(/( [0-9a-f]{4})? [0-9a-f]{40}$/, '')))
        return names.length > 0 && names
      })
    },
    /** Waits until these are the members. A browser may close a tab without a goodbye, and then its neighbours take a while. */
    knows (names, what) {
      return until(`the members are ${names} ${what}`, async () => `${(await this.members()).sort()}` === `${names.toSorted()}`)
    },
    stored: () => page.evaluate(() => JSON.stringify({ ...localStorage })),
    async reload () {
      await page.evaluate(() => {
        globalThis.isOld = true
        setTimeout(() => location.reload())
      })
      await runs()
    }
  }
}

/** Opens one of the cards that float on the map, unless it is open. For Playwright's pages. */
export async function unfold (page, id) {
  if (!await page.locator(`#${id}`).evaluate(card => card.open)) await page.locator(`#${id} > summary`).click()
}

/** What axe-core finds wrong in a page. */
export async function violations (page) {
  await page.evaluate(axe.source)
  const found = await page.evaluate(() => globalThis.axe.run())
  return found.violations.map(({ id, nodes }) => `${id}: ${nodes.map(({ target, failureSummary }) => `${target} ${failureSummary}`).join('; ')}`)
}

const hears = (visitor, expected) => until(`the conversation is ${expected}`, async () =>
  JSON.stringify(await visitor.conversation()) === JSON.stringify(expected))

/** Neighbours replay what is older than two seconds as soon as a peer joins. */
const becomesHistory = since => until('it is history', () => Date.now() - since > 2500)

/** What was said is there once, and only those who are there are members. */
export async function nothingTwice (open) {
  const topic = hex20()
  const [anna, ben, gone] = [await open(topic), await open(topic), await open(topic)]
  for (const one of [anna, ben, gone]) await one.says(/^Connected to 2 peers\.$/)
  await anna.set({ name: 'Anna' })
  await anna.say('one')
  await hears(ben, ['Anna: one'])
  await gone.say('two')
  const stranger = await gone.nickname()
  await hears(ben, ['Anna: one', `${stranger}: two`])
  await ben.say('three')
  const bens = await ben.nickname()
  const all = ['You: one', `${stranger}: two`, `${bens}: three`]
  await hears(anna, all)
  const said = Date.now()
  await gone.close()
  await until('it has left', async () => (await ben.page.evaluate(() => easypeers.wireCount)) === 1)
  await becomesHistory(said)

  const address = await anna.address()
  const again = async how => {
    await anna.says(/^Connected to 1 peer\.$/)
    await until(`messages are replayed after ${how}`, async () => await anna.received() >= 2)
    assert.deepEqual(await anna.conversation(), all, how)
    assert.equal(await anna.address(), address, how)
    await anna.knows([bens], `after ${how}`)
  }
  await anna.reload()
  await again('a reload')
  await anna.join(hex20())
  await anna.says(/^Nobody else is here yet/)
  assert.deepEqual(await anna.conversation(), [])
  await anna.join(topic)
  await again('another topic')

  // Who comes later is told of them by their names, and of nobody who has left.
  const late = await open(topic)
  await hears(late, ['Anna: one', `${stranger}: two`, `${bens}: three`])
  await late.says(/^Connected to 2 peers\.$/)
  await late.knows(['Anna', bens], 'for a newcomer')
}

/** What was said behind a password is not stored, and a wrong password is named. */
export async function passwords (open) {
  const topic = hex20()
  const [anna, ben, eve] = [await open(topic), await open(topic), await open(topic)]
  await anna.says(/^Connected to 2 peers/)
  await anna.say('in the open')
  await hears(ben, [`${await anna.nickname()}: in the open`])
  await anna.set({ password: 'opensesame' })
  assert.equal(await anna.words('applied'), 'Settings applied.')
  await ben.set({ password: 'opensesame' })
  await eve.set({ password: 'opensesami' })
  for (const one of [anna, ben]) await one.says(/^Connected to 1 /)
  await eve.says(/^Wrong password\. The others here use another one\.$/)
  assert.deepEqual(await anna.conversation(), [], 'this is another conversation')
  await anna.say('behind a password')
  await ben.say('here as well')
  const said = Date.now()
  const bens = `${await ben.nickname()}: here as well`
  await hears(anna, ['You: behind a password', bens])
  await becomesHistory(said)
  // A reload does not lead into the open. All that is left is what neighbours replay, and no peer takes its own messages.
  await anna.reload()
  await anna.says(/^Connected to 1 /)
  await hears(anna, [bens])
  for (const one of [anna, ben]) {
    const stored = await one.stored()
    assert.match(stored, /in the open/)
    assert.doesNotMatch(stored, /behind a password|here as well|opensesame/)
  }
  await anna.set({ password: '' })
  await hears(anna, ['You: in the open'])
  await until('Anna has met the tracker', () => anna.page.evaluate(() => easypeers.status().trackers === 1))
}

/** What was cleared does not come back from neighbours. */
export async function clearing (open) {
  const topic = hex20()
  const [anna, ben] = [await open(topic), await open(topic)]
  await anna.says(/^Connected/)
  await ben.say('forget this')
  const said = Date.now()
  await until('Anna hears it', async () => (await anna.conversation()).length === 1)
  await becomesHistory(said)
  await anna.press('clear')
  assert.deepEqual(await anna.conversation(), [])
  assert.doesNotMatch(await anna.stored(), /forget this/)
  await anna.reload()
  await until('it is replayed', async () => await anna.received() >= 1)
  assert.deepEqual(await anna.conversation(), [])
  await ben.say('but not this')
  await until('Anna hears that', async () => (await anna.conversation()).length === 1)
}
