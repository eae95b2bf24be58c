// The demo page never leads from a room with a password into the open room of the same name, and says when a password is wrong.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { hex20, until } from '../harness.mjs'
import { violations, visitor } from '../visitor.mjs'
import { PHONE, leaveAndReturn, options, shoot, shows, stage, visit } from './stage.mjs'

const lab = stage()

const PROTECTED = /end-to-end encrypted with its password/
const asks = async (one, topic) => {
  await one.page.getByLabel(`Enter the password of the room “${topic}”`).waitFor()
  assert.equal(await one.page.locator('#text').isVisible(), false)
}

test('the share link of a room with a password says so, and its visitors are asked before they join', options, async () => {
  const topic = hex20()
  const anna = await visit(lab, topic)
  await anna.set({ password: 'secret' })
  await shows(anna, 'privacy', PROTECTED)
  await anna.page.click('#share')
  const link = await until('a link is copied', () => anna.page.evaluate(() => navigator.clipboard.readText()))
  assert.equal(link, `${lab.tracker.http}#protected=${topic}`)
  assert.ok(await anna.page.getByText('This link asks for the password').isVisible())

  const opened = await lab.openUrl(link.replace('=', '%3D'), PHONE, 'own page')
  const ben = visitor(opened)
  await asks(ben, topic)
  assert.deepEqual([opened.sockets, await violations(ben.page)], [[], []])
  await shoot(ben, 'password-asked')
  await ben.unlock('secert')
  await ben.says(/^Wrong password/)
  assert.equal(await ben.page.locator('#help').isVisible(), false)
  await shoot(ben, 'password-wrong')
  await ben.page.getByLabel('Wrong password').fill('secret')
  await ben.page.keyboard.press('Enter')
  for (const one of [anna, ben]) {
    await one.says(/^Connected to 1 peer\.$/)
    await one.page.locator('#unlock').waitFor({ state: 'hidden' })
  }

  await leaveAndReturn(lab, ben)
  await ben.says(/^Connected to 1 peer\.$/)
  assert.match(await ben.words('privacy'), PROTECTED)
})

test('Back asks for the password again, and a password that is set first is not dropped', options, async () => {
  const [first, second] = [hex20(), hex20()]
  const anna = await visit(lab, first)
  const { page } = anna
  await anna.set({ password: 'secret' })
  await shows(anna, 'privacy', PROTECTED)
  await anna.join(second)
  await asks(anna, second)
  await page.getByRole('button', { name: 'Join the open room' }).click()
  await shows(anna, 'privacy', /^Anyone who knows/)
  assert.equal(new URL(page.url()).hash, `#${second}`)

  await page.goBack()
  await asks(anna, first)
  await page.reload()
  await asks(anna, first)
  await anna.unlock('secret')
  await shows(anna, 'privacy', PROTECTED)

  // The same name without the mark keeps the password, and another name asks.
  await page.evaluate(topic => { location.hash = topic }, first)
  await page.waitForURL(`**/#protected=${first}`)
  await page.evaluate(() => { location.hash = '100%' })
  await asks(anna, '100%')
})

test('a password that is set while the library loads holds for the first peer', options, async () => {
  const opened = await lab.openUrl('about:blank', {}, 'own page')
  const anna = visitor(opened)
  let release
  const released = new Promise(resolve => { release = resolve })
  await anna.page.route('**/easypeers.wasm', route => released.then(() => route.continue()))
  await anna.page.goto(`${lab.tracker.http}#${hex20()}`, { waitUntil: 'commit' })
  await until('the page has started', () => anna.page.inputValue('#topic'))
  await anna.set({ password: 'secret' })
  release()
  await anna.runs()
  assert.match(await anna.words('privacy'), PROTECTED)
})
