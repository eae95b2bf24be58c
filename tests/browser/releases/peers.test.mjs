// Peers of the last release work among themselves at today's tracker. links/relay.test.mjs has them at its TURN server.
/* global easypeers, yjs */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { after, afterEach, before, describe, test } from 'node:test'
import { Issuer } from '../../../tracker/web/pkg/server.mjs'
import { makeKeys, servePasses } from '../accounts.mjs'
import { becomes, countAtHost, leave, removeUser, startGame, useApplications } from '../applications.mjs'
import { Lab, hex20, standIn } from '../harness.mjs'
import { LAST, addYjs, missing, openReleasedPage, releasedPeer } from '../released.mjs'

const skip = standIn ? 'the stand-in has neither a fallback nor a store' : missing
const timeout = 600_000
const KINDS = ['released tab 1', 'released tab 2', 'released tab 3']

const folder = mkdtempSync(`${tmpdir()}/released-`)
after(() => rmSync(folder, { recursive: true }))

function useLab (...args) {
  const lab = new Lab()
  before(() => lab.start({ args: ['--no-stun', ...args] }))
  afterEach(() => lab.clean())
  after(() => lab.stop())
  return lab
}

describe('at a tracker with a store', { skip }, () => {
  const lab = useLab('--store', `${folder}/documents.db`)

  for (const transport of ['webrtc', 'websocket']) {
    test(`applications run over ${transport}, and the host is replaced`, { timeout }, async () => {
      const peers = await startGame(lab, hex20(), KINDS, transport, () => ({ password: 'correct horse' }))
      await useApplications(peers)
      await countAtHost(peers, 0)
      await leave(peers)
      await countAtHost(peers.slice(1), peers.length)
    })
  }

  test("documents are saved and compacted, and today's peers open them after an upgrade", { timeout }, async () => {
    const [topic, options] = [hex20(), { password: 'correct horse' }]
    for (const [at, release] of [LAST, LAST, undefined].entries()) {
      const peer = await (release ? releasedPeer(lab, topic, options) : lab.browserPeer(topic, options))
      await addYjs(peer, release)
      const found = await peer.page.evaluate(async () => {
        const [board, notes] = [easypeers.state('board', { keep: true }), new yjs.EasypeersProvider(easypeers, new yjs.Doc(), { keep: true })]
        await Promise.all([board.loaded, notes.loaded])
        const text = notes.doc.getText('text')
        const found = [board.get('visits') ?? 0, text.toString()]
        board.update('visits', (visits = 0) => visits + 1)
        text.insert(text.length, 'Grü')
        await notes.compact()
        text.insert(text.length, 'ße ')
        await notes.destroy()
        await easypeers.close()
        return found
      })
      assert.deepEqual(found, [at, 'Grüße '.repeat(at)])
    }
  })

  test('demo pages that were open during the upgrade go on chatting', { timeout }, async () => {
    const link = `${lab.tracker.http}#${hex20()}`
    const [one, two] = [await openReleasedPage(lab, link), await openReleasedPage(lab, link)]
    for (const { page } of [one, two]) await page.getByText(/^Connected to 1 peer/).waitFor()
    await one.page.fill('#text', 'Still here')
    await one.page.press('#text', 'Enter')
    await two.page.locator('#messages').getByText('Still here').waitFor()
  })
})

describe('at a tracker that checks logins', { skip }, () => {
  const { issuers: [keys], args } = makeKeys(folder)
  const lab = useLab(...args)

  test("today's backend logs peers in, removes the host and demotes a guest", { timeout }, async t => {
    const backend = await servePasses(new Issuer({ ...keys, tracker: lab.ws }), await Issuer.newKey())
    t.after(backend.stop)
    const topic = hex20()
    const peers = await startGame(lab, topic, KINDS, 'webrtc', backend.as)
    await countAtHost(peers, 0)
    await removeUser(lab, backend, topic, peers)

    const [, host, guest] = peers
    await backend.remove(topic, guest.kind, 'viewer')
    await becomes('the rights of the guest', () => host.page.evaluate(() => easypeers.members().map(({ canWrite }) => canWrite)), [false])
    await countAtHost([host, guest], 3)
  })
})
