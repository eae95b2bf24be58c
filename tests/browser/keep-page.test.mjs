// Documents that a tracker keeps, in pages.
/* global easypeers */
import assert from 'node:assert/strict'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { after, afterEach, before, test } from 'node:test'
import { Lab, hex20, running, standIn, until } from './harness.mjs'

const skip = standIn || running ? 'needs a tracker of its own' : false
const timeout = 180_000
const lab = new Lab()
let folder
if (!skip) {
  before(async () => {
    folder = await mkdtemp(path.join(tmpdir(), 'store-'))
    await lab.start({ args: ['--no-stun', '--store', path.join(folder, 'documents.db')] })
  })
  afterEach(() => lab.clean())
  after(async () => {
    await lab.stop()
    await rm(folder, { recursive: true })
  })
}

test("the Notes of the tracker's page stay, also the last words before the page is left", { skip, timeout }, async () => {
  const topic = hex20()
  const notes = async () => {
    const { page } = await lab.ownPage(topic)
    await page.locator('#notes-tab').click()
    await until('they are kept', async () => /Saved on the tracker/.test(await page.locator('#note-state').innerText()))
    return page
  }
  const first = await notes()
  await until('their code keeps them too', async () => /keep: true/.test(await first.locator('#snippet-code').textContent()))
  await first.locator('#note').fill('Grüße')
  await first.goto('about:blank')
  await until('a newcomer has them', async () => {
    const page = await notes()
    if (process.env.SCREENSHOTS) await page.screenshot({ path: `${process.env.SCREENSHOTS}/notes-kept.png` })
    return await page.locator('#note').inputValue() === 'Grüße'
  })
})

test('a page on another origin keeps a state, and Node reads it', { skip, timeout }, async () => {
  const [topic, options] = [hex20(), { password: 'secret' }]
  const { page } = await lab.browserPeer(topic, options)
  await page.evaluate(async () => {
    const board = easypeers.state('board', { keep: true })
    await board.loaded
    board.set('winner', 'Anna')
    await easypeers.close()
  })
  const node = await lab.nodePeer(topic, options)
  const found = await node.page.evaluate(async () => {
    const board = easypeers.state('board', { keep: true })
    await board.loaded
    return board.toJSON()
  })
  assert.deepEqual(found, { winner: 'Anna' })
})
