// The options `canHost` and `hostTimeout`, and blocking the host, among tabs and Node processes.
// The simulated network has the times: see peer/easypeers/src/driver/tests/simulated/sweep/hosting.rs.
/* global easypeers */
import assert from 'node:assert/strict'
import { after, afterEach, before, test } from 'node:test'
import { becomes, countAtHost, leave, startGame } from '../applications.mjs'
import { Lab, hex20, standIn } from '../harness.mjs'

const options = { skip: standIn && 'the stand-in serves no peer', timeout: 600_000 }
const lab = new Lab()
if (!options.skip) {
  before(() => lab.start())
  afterEach(() => lab.clean())
  after(() => lab.stop())
}

const hostOf = ({ page }) => page.evaluate(() => easypeers.host)

test('a spectator is never the host', options, async () => {
  const [spectator, first, second] = await startGame(lab, hex20(), ['Node', 'tab 1', 'tab 2'], 'webrtc', kind => ({ canHost: kind !== 'Node' }))
  await countAtHost([first, second, spectator], 0)
  await leave([first, second, spectator])
  await countAtHost([second, spectator], 3)
  assert.equal(await second.page.evaluate(() => easypeers.resign().catch(({ code }) => code)), 'alone')
  await second.page.evaluate(() => easypeers.close())
  await becomes('the host of the spectator', () => hostOf(spectator), null)
  assert.equal(await spectator.page.evaluate(() => easypeers.state('game').get('count')), 5)
})

for (const kinds of [['tab 1', 'Node', 'tab 2', 'tab 3'], ['tab 1', 'tab 2', 'Node']]) {
  test(`a frozen tab with a host timeout has stepped down when the ${kinds[1]} replaces it`, options, async () => {
    const peers = await startGame(lab, hex20(), kinds, 'webrtc', kind => kind === kinds[0] ? { hostTimeout: 5000 } : {})
    const [host, ...guests] = peers
    await countAtHost(peers, 0)
    const debug = await host.page.context().newCDPSession(host.page)
    await debug.send('Debugger.enable')
    // The tab stops at the statement `debugger`, and reads `isHost` before its peer has had another turn.
    const wasHost = host.page.evaluate('debugger; easypeers.isHost')
    for (const guest of guests) await becomes(`the host of the ${guest.kind}`, () => hostOf(guest), guests[0].address)
    await debug.send('Debugger.resume')
    assert.equal(await wasHost, false)
    await countAtHost([...guests, host], peers.length)
  })
}

test('a guest that blocks the host does not become a second one', options, async () => {
  const peers = await startGame(lab, hex20(), ['tab 1', 'tab 2', 'Node'], 'webrtc')
  const [host, guest, third] = peers
  await guest.page.evaluate(address => easypeers.block(address), host.address)
  await becomes('the members', () => guest.page.evaluate(() => easypeers.members().map(({ address }) => address)), [third.address])
  assert.equal(await third.page.evaluate(() => easypeers.request('host', 'next')), 1)
  await becomes('the count', () => guest.page.evaluate(() => easypeers.state('game').get('count')), 1)
  assert.deepEqual(await Promise.all(peers.map(hostOf)), Array(3).fill(host.address))
})
