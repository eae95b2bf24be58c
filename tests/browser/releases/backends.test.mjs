// The `easypeers/server` of each release logs today's peers in and removes them. The key pair and the edit key are those that 0.1.5 wrote.
/* global easypeers */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { after, afterEach, before, test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { servePasses } from '../accounts.mjs'
import { becomes, countAtHost, pairs, removeUser, startGame } from '../applications.mjs'
import { Lab, hex20, standIn } from '../harness.mjs'
import { LAST, missing, releasedServer } from '../released.mjs'

const fixture = name => fileURLToPath(new URL(`../../released/392c3994/${name}`, import.meta.url))
const [EDIT_KEY] = readFileSync(fixture('keys.txt'), 'utf8').split('\n')

const skip = standIn ? 'the stand-in serves no peer' : missing
const lab = new Lab()
if (!skip) {
  before(() => lab.start({ args: ['--no-stun', '--token-key', fixture('public.pem')] }))
  afterEach(() => lab.clean())
  after(() => lab.stop())
}

for (const [version, release, transport] of [
  ['0.1.5', '392c3994', 'webrtc'],
  ['0.1.6', '1fa00d03', 'webrtc'],
  ['0.1.7', '0f845146', 'websocket'],
  ['0.1.8', LAST, 'webrtc']
]) {
  test(`the backend of ${version} logs peers in over ${transport}, removes the host and demotes a guest`, { skip, timeout: 300_000 }, async t => {
    const { Issuer } = await releasedServer(release)
    const backend = await servePasses(new Issuer({ privateKey: readFileSync(fixture('private.pem')), tracker: lab.ws }), EDIT_KEY)
    t.after(backend.stop)
    const topic = hex20()
    const peers = await startGame(lab, topic, ['tab 1', 'Node', 'tab 2'], transport, backend.as)
    for (const { page } of peers) await page.evaluate(() => { easypeers.handle('who', (_, { user }) => user) })
    for (const { from, to, way } of pairs(peers)) {
      assert.deepEqual(await from.page.evaluate(to => easypeers.request(to, 'who'), to.address), { id: from.kind }, way)
    }
    await countAtHost(peers, 0)
    await removeUser(lab, backend, topic, peers)

    const [, host, guest] = peers
    await backend.remove(topic, guest.kind, 'viewer')
    await becomes('the rights of the guest', () => host.page.evaluate(() => easypeers.members().map(({ canWrite }) => canWrite)), [false])
    await countAtHost([host, guest], 3)
  })
}
