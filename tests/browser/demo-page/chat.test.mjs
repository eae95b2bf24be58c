// The demo page's chat: who gets a draft, the order of messages, and what the page says about them.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { hex20, until } from '../harness.mjs'
import { pair } from '../together.mjs'
import { unfold, visitor } from '../visitor.mjs'
import { PHONE, TRANSPORTS, isLinkedBy, leaveAndReturn, options, shoot, shows, stage, visit } from './stage.mjs'

const lab = stage()
const texts = ({ page }) => page.evaluate(() => [...document.querySelectorAll('#messages .text')].map(text => text.textContent))
async function has (one, expected) {
  await until(`the chat has ${expected}`, async () => (await texts(one)).length === expected.length)
  assert.deepEqual(await texts(one), expected)
}

async function writeTo ({ page }, name) {
  await unfold(page, 'twin')
  await page.getByRole('button', { name: `Write to ${name}` }).click()
}

/** Anna asks three questions, and Ben answers each. Returns all lines. */
async function talk (anna, ben, round) {
  const lines = []
  for (const number of [1, 2, 3]) {
    for (const [from, to, line] of [[anna, ben, `question ${round}${number}`], [ben, anna, `answer ${round}${number}`]]) {
      await from.say(line)
      await until(`${line} arrives`, async () => (await texts(to)).includes(line))
      lines.push(line)
    }
  }
  return lines
}

test('a draft keeps its receiver and its room', options, async () => {
  const { anna, ben, topic } = await pair(topic => visit(lab, topic))
  const { page } = anna
  await writeTo(anna, 'Ben')
  await page.keyboard.press('Escape')
  assert.equal(await anna.words('to'), 'Only to Ben', 'this Escape has closed the table')
  await page.fill('#text', 'secret')
  await page.keyboard.press('Escape')
  await page.mouse.click(5, 400)
  await page.click('#everybody')
  assert.equal(await anna.words('compose-hint'), 'This draft is only for Ben. Send or delete it first.')
  await page.setViewportSize(PHONE.viewport)
  await shoot(anna, 'chat-draft')

  await anna.join(hex20())
  await shows(anna, 'compose-hint', /stays in the room that you have left/)
  assert.equal(await page.inputValue('#text'), '')
  await anna.join(topic)
  await until('the draft is back, and so is Ben', async () => await anna.words('to') === 'Only to Ben')
  await page.press('#text', 'Enter')
  await shows(ben, 'messages', /only to you.*secret/)

  await page.keyboard.press('Escape')
  await anna.say(' /msg Ben another secret')
  assert.match(await anna.words('compose-hint'), /^Not sent\. This page has no commands/)
  await anna.say('x'.repeat(20_001))
  assert.match(await anna.words('compose-hint'), /^Not sent\. It has 20001 characters/)
  await anna.say('x'.repeat(20_000))
  await ben.page.getByRole('button', { name: 'more' }).click()
  await has(ben, ['secret', 'x'.repeat(20_000)])
})

test('the marks of failed messages survive a reload', options, async () => {
  const { anna, ben } = await pair(topic => visit(lab, topic))
  const marks = () => anna.page.locator('.tick').allTextContents()
  await writeTo(anna, 'Ben')
  await ben.page.evaluate(() => globalThis.easypeers.close())
  await shows(anna, 'to', /^Only to Ben, who has left$/)
  await anna.say('too late')
  await shows(anna, 'messages', /✗/)
  await anna.press('everybody')
  await anna.page.evaluate(() => globalThis.easypeers.close())
  await anna.say('to nobody')
  await shows(anna, 'messages', /to nobody✗ not sent/)
  await anna.page.evaluate(() => { globalThis.easypeers.send = () => new Promise(() => {}) })
  await anna.say('under way')
  const before = await marks()
  await anna.reload()
  assert.deepEqual(await marks(), [...before.slice(0, 2), '✗ not confirmed before the page was left. It may have arrived'])
})

test('a second tab does not take the direct messages of the first for its own, and nobody else is "You"', options, async () => {
  const { anna, ben, topic } = await pair(topic => visit(lab, topic))
  await writeTo(ben, 'Anna')
  await writeTo(anna, 'Ben')
  await anna.say('ping')
  await shows(anna, 'messages', /delivered/)
  await ben.set({ name: 'You' })
  await anna.knows([await ben.nickname()], 'after the new name')
  await ben.say('pong')
  await until('both are stored', async () => /ping.*pong/.test(await anna.stored()))
  assert.deepEqual(await anna.conversation(), ['You: ping', `${await ben.nickname()}: pong`])

  const second = visitor({ page: await anna.page.context().newPage() })
  await second.page.goto(`${lab.tracker.http}#${topic}`)
  await has(second, ['ping', 'pong'])
  const heads = await second.page.locator('.who').allTextContents()
  assert.ok(heads.every(head => head.includes('in another tab') && !/^You|to you/.test(head)), `${heads}`)
})

test('another notice leaves the "Undo" of "Clear", and the last demo peer stays removed', options, async () => {
  const anna = await visit(lab, hex20(), { demo: true, ...TRANSPORTS.websocket })
  const { page } = anna
  await anna.says(/^Connected to 3 demo peers/)
  await anna.say('keep this')
  await shows(anna, 'messages', /✓ sent/)
  await anna.press('clear')
  await anna.press('half')
  await shows(anna, 'news', /^2 peers removed/)
  await shoot(anna, 'undo')
  await page.getByRole('button', { name: 'Undo' }).click()
  await has(anna, ['keep this'])
  await anna.press('half')
  await anna.says(/^Nobody else is here yet/)
  assert.equal(await anna.words('demo-count'), '0 demo peers')
  await page.getByRole('button', { name: 'Bring them back' }).click()
  await anna.says(/^Connected to 3 demo peers/)
})

test('links on the fallback are not called direct', options, async () => {
  const anna = await visit(lab, hex20(), TRANSPORTS.websocket)
  await anna.set({ 'max-peers': '2' })
  await anna.press('add')
  await anna.says(/^Connected to 4 peers, [23] of them through the tracker\./)
})

for (const [transport, looks] of Object.entries(TRANSPORTS)) {
  test(`over ${transport}, answers follow their questions after an absence, although the answerer's clock is slow`, options, async () => {
    const topic = hex20()
    const slowClock = `(${looks.script ?? (() => {})})(); { const { now } = Date; Date.now = () => now() - 5000 }`
    const [anna, ben, cleo] = [await visit(lab, topic, looks), await visit(lab, topic, { script: slowClock }), await visit(lab, topic, looks)]
    for (const one of [anna, ben, cleo]) await one.says(/^Connected to 2 peers/)
    await isLinkedBy(cleo, transport)
    await cleo.page.goto('about:blank')
    const lines = await talk(anna, ben, 'a')
    await cleo.page.goto(`${lab.tracker.http}#${topic}`)
    for (const one of [cleo, anna, ben]) await has(one, lines)

    await leaveAndReturn(lab, cleo, async () => { lines.push(...await talk(anna, ben, 'b')) })
    await has(cleo, lines)
    await cleo.reload()
    await has(cleo, lines)
  })
}

test('the answers of a program with a slow clock follow their questions', options, async () => {
  const topic = hex20()
  const anna = await visit(lab, topic)
  const bot = await lab.browserPeer(topic, {}, '{ const { now } = Date; Date.now = () => now() - 20_000 }')
  await bot.page.evaluate(() => { globalThis.easypeers.on('message', ({ message }) => globalThis.easypeers.send(`re ${message}`)) })
  await anna.says(/^Connected to 1 peer/)
  await anna.say('one')
  await until('the link is old enough for live messages', () => anna.page.evaluate(() => globalThis.easypeers.peers()[0].up > 6000))
  await anna.say('two')
  await until('both are answered', async () => (await texts(anna)).length === 4)
  await until('the last answer is last', async () => (await texts(anna)).at(-1) === 're two')
  assert.equal((await texts(anna))[1], 're one')
})
