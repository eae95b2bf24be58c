// Today's peers in a room with a peer of the last release, whose protocol differs.
/* global easypeers */
import assert from 'node:assert/strict'
import { after, afterEach, before, test } from 'node:test'
import { Lab, hex20, standIn, until } from '../harness.mjs'
import { missing, releasedPeer } from '../released.mjs'

const skip = standIn ? 'the stand-in serves no peer' : missing
const lab = new Lab()
if (!skip) {
  before(() => lab.start({ args: ['--no-stun'] }))
  afterEach(() => lab.clean())
  after(() => lab.stop())
}

const status = ({ page }) => page.evaluate(() => easypeers.status())

for (const [room, options] of [
  ['an open room', {}],
  ['a room with a password', { password: 'correct horse' }],
  ['a room with a key', { key: 'edit1-01010101010101010101010101010101010101010101010101010101010101011090188a' }],
  ['a room on the fallback', { transports: ['websocket'] }]
]) {
  test(`in ${room}, the status names the other version, and today's peers work together`, { skip, timeout: 180_000 }, async () => {
    const topic = hex20()
    const old = await releasedPeer(lab, topic, options)
    await until('the old peer is at the tracker', async () => (await status(old)).trackers > 0)
    const anna = await lab.browserPeer(topic, options)
    await until('Anna knows', async () => (await status(anna)).code === 'other_version')
    assert.match((await status(anna)).reason, /another version.*Update/)

    const ben = await lab.browserPeer(topic, options)
    await Promise.all([anna.meets(ben.address), ben.meets(anna.address)])
    await ben.send('hello')
    await anna.hears('hello', ben.address)
    for (const peer of [anna, ben]) {
      await until('a host is known', () => peer.page.evaluate(() => easypeers.host))
      assert.deepEqual((await peer.log()).states.filter(({ code }) => code === 'password_mismatch'), [])
      assert.equal(await peer.links(), 1)
    }
    assert.deepEqual((await old.log()).connected, [])
  })
}

test('the demo page shows another version as a failure', { skip, timeout: 120_000 }, async () => {
  const topic = hex20()
  await releasedPeer(lab, topic, {})
  const { page } = await lab.openUrl(`${lab.tracker.http}#${topic}`, {}, 'own page')
  await page.locator('#sentence', { hasText: 'another version' }).waitFor({ timeout: 60_000 })
  await page.locator('#light.bad').waitFor()
})

test('the page for receiving names a sender of another version', { skip, timeout: 120_000 }, async () => {
  await releasedPeer(lab, 'easypeers-send-4821', { password: 'otter-lemon-harbor' })
  const { page } = await lab.openUrl(`${lab.tracker.http}#receive=4821-otter-lemon-harbor`, {}, 'own page')
  await page.locator('#receive-state.bad', { hasText: 'The sender runs another version' }).waitFor({ timeout: 60_000 })
})
