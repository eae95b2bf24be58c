// Several files, and folders, on the demo page.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { until } from '../harness.mjs'
import { lists, pair, transfers } from '../together.mjs'
import { PHONE, TRANSPORTS, isLinkedBy, leaveAndReturn, options, shoot, stage, visit } from './stage.mjs'

const lab = stage()
const press = (one, name) => one.page.getByRole('button', { name, exact: true }).click()

/** Sends files to the only other member. File `n` is called `n.txt`, and has `n` times its number. */
async function choose ({ page }, count, lastName = `${count - 1}.txt`) {
  await until('there is a receiver', () => page.evaluate(() => document.getElementById('receiver').options.length === 2))
  await page.evaluate(([count, lastName]) => {
    const chosen = new DataTransfer()
    for (let at = 0; at < count; at++) chosen.items.add(new File([`${at}`.repeat(at)], at === count - 1 ? lastName : `${at}.txt`))
    document.getElementById('receiver').selectedIndex = 1
    Object.assign(document.getElementById('file'), { files: chosen.files }).dispatchEvent(new Event('change'))
  }, [count, lastName])
}

for (const [transport, looks] of Object.entries(TRANSPORTS)) {
  test(`over ${transport}, 80 files need one answer, also after the sender has returned from the cache`, options, async () => {
    const { anna, ben } = await pair(topic => visit(lab, topic, { ...looks, ...PHONE }))
    await ben.press('files-tab')
    await choose(anna, 2)
    await lists(ben, /^2 files: 0\.txt, 1\.txt: 1 B · from Anna$/)
    await leaveAndReturn(lab, anna, () => lists(ben, /✗ not received from Anna/))
    await lists(anna, /✗ not sent to Ben/)
    await isLinkedBy(anna, transport)

    await choose(anna, 80)
    await lists(ben, /^80 files: 0\.txt, 1\.txt, 2\.txt, …: 6\.28 kB · from Anna$/)
    await shoot(ben, 'files-batch')
    const [download] = await Promise.all([ben.page.waitForEvent('download'), press(ben, 'Accept')])
    await lists(anna, /✓ delivered to Ben$/)
    assert.equal((await transfers(ben)).length, 2)
    const content = Array.from({ length: 80 }, (_, at) => `${at}`.repeat(at)).join('')
    assert.equal(execFileSync('unzip', ['-p', await download.path()], { encoding: 'utf8' }), content)
  })
}

test('both sides learn that several files were declined, withdrawn or broken off, and a folder is refused', options, async () => {
  const { anna, ben } = await pair(topic => visit(lab, topic))
  await ben.press('files-tab')
  await choose(anna, 2)
  await press(ben, 'Decline')
  await lists(anna, /✗ not sent to Ben: the receiver has declined them$/)
  await choose(anna, 3)
  await lists(ben, /^3 files.* from Anna$/)
  await press(anna, 'Cancel')
  await lists(ben, /✗ not received from Anna: the offer has ended$/)
  await choose(anna, 4, 'a\\b')
  await press(ben, 'Accept')
  await lists(anna, /✗ not sent to Ben: .*\(file 4, a\\b\)$/)
  await lists(ben, /✗ not received from Anna: the sender has stopped$/)

  const session = await anna.page.context().newCDPSession(anna.page)
  const { x, y } = await anna.page.locator('#transfers').boundingBox()
  const data = { items: [], files: [fileURLToPath(new URL('../pages', import.meta.url))], dragOperationsMask: 1 }
  for (const type of ['dragEnter', 'dragOver', 'drop']) await session.send('Input.dispatchDragEvent', { type, x: x + 20, y: y + 20, data })
  await lists(anna, /^pages: ✗ not sent: this page sends no folders/)
})
