// Browser tabs and the backend of release 0.1.5 with today's peers, backend and tracker, in rooms with passes. The key pair, the edit key
// and the store are those that the release wrote.
/* global easypeers, app, yjs */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import * as todaysServer from '../../tracker/web/pkg/server.mjs'
import { servePasses } from './accounts.mjs'
import { hex20 } from './harness.mjs'
import { TRACKER_OUTAGE, refusedRequest } from './page-errors.mjs'
import { becomes, countAtHost, lab, options, pairs, start, startGame, useApplications, useRelease } from './released-apps.mjs'
import { SIXTH, STORED_TEXT, addYjs, copyOfStore, releasedServer } from './released.mjs'

const fixture = name => fileURLToPath(new URL(`../released/392c3994/${name}`, import.meta.url))
const [EDIT_KEY, VIEW_KEY] = readFileSync(fixture('keys.txt'), 'utf8').split('\n')

useRelease(SIXTH, { args: ['--store', copyOfStore('392c3994'), '--token-key', fixture('public.pem')] })

/** Starts the 'old backend' or the 'new backend' for one test. */
async function startBackend (t, kind) {
  const { Issuer } = kind === 'old backend' ? await releasedServer(SIXTH) : todaysServer
  const backend = await servePasses(new Issuer({ privateKey: readFileSync(fixture('private.pem')), tracker: lab.ws }), EDIT_KEY)
  t.after(backend.stop)
  return backend
}

/** Removes the user of the first peer. That peer is told why, and loses its links and its place in the others' lists. */
async function remove (backend, topic, [removed, ...others]) {
  // The backend refuses the user a new pass, and the tracker refuses sockets that were opening with the old one.
  lab.allowErrors(refusedRequest(403))
  lab.allowErrors(TRACKER_OUTAGE)
  await removed.page.evaluate(() => { easypeers.on('error', ({ code }) => { app.firstError ??= code }) })
  await backend.remove(topic, removed.kind)
  await becomes(`the error and the links of the ${removed.kind}`, () => removed.page.evaluate(() => [app.firstError, easypeers.wireCount]), ['removed', 0])
  for (const other of others) {
    const users = () => other.page.evaluate(() => [easypeers.self, ...easypeers.members()].map(({ user }) => user.id).sort())
    await becomes(`the users that the ${other.kind} lists`, users, others.map(({ kind }) => kind).sort())
  }
}

for (const [issuer, transport, kinds] of [
  ['old backend', 'webrtc', ['new page', 'old page', 'new Node']],
  ['new backend', 'websocket', ['old page', 'new Node', 'new page']]
]) {
  test(`the ${issuer} logs both releases in over ${transport}, and removes one host after another`, options, async t => {
    const [topic, backend] = [hex20(), await startBackend(t, issuer)]
    const peers = await startGame(topic, kinds, transport, backend.as)
    await useApplications(peers)
    for (const { page } of peers) await page.evaluate(() => { easypeers.handle('who', (_, { user }) => user) })
    for (const { from, to, way } of pairs(peers)) {
      assert.deepEqual(await from.page.evaluate(to => easypeers.request(to, 'who'), to.address), { id: from.kind }, way)
    }
    for (let count = 0; peers.length > 0; peers.shift()) {
      await countAtHost(peers, count)
      count += peers.length
      await remove(backend, topic, peers)
    }
  })
}

test('a released tab whose user is made a viewer gets its new pass and stays in the room', options, async t => {
  lab.allowErrors(TRACKER_OUTAGE)
  const [topic, backend] = [hex20(), await startBackend(t, 'new backend')]
  const peers = await startGame(topic, ['new Node', 'old page'], 'webrtc', backend.as)
  await backend.remove(topic, 'old page', 'viewer')
  await becomes('the rights of the old page', () => peers[0].page.evaluate(() => easypeers.members().map(({ canWrite }) => canWrite)), [false])
  await countAtHost(peers, 0)
})

test('the store that the release wrote with a pass opens whole, and its updated values count on', options, async t => {
  const backend = await startBackend(t, 'new backend')
  backend.roles.vera = 'viewer'
  // As record-store.mjs wrote it.
  const expected = { scores: [3, 1, 4], winner: 'Anna', visits: 3 }
  let expectedText = `compacted ${STORED_TEXT}`
  // Each peer is alone in the room, so all that it reads comes from the store.
  for (const [kind, user] of [['new Node', 'ben'], ['old page', 'anna'], ['new page', 'vera']]) {
    const peer = await start(kind, 'released', backend.as(user))
    await addYjs(peer, kind === 'old page' && SIXTH)
    const { text, ...found } = await peer.page.evaluate(async word => {
      const [board, notes] = [easypeers.state('board', { keep: true }), new yjs.EasypeersProvider(easypeers, new yjs.Doc(), { keep: true })]
      // An update that has not seen the stored ones must lose against them. In Node, the peer's thread may have loaded them already.
      if (easypeers.canWrite) board.update('visits', visits => visits ?? -1)
      await Promise.all([board.loaded, notes.loaded])
      const found = { board: board.toJSON(), text: notes.doc.getText('text').toString(), viewKey: easypeers.viewKey, canWrite: easypeers.canWrite }
      if (easypeers.canWrite) {
        board.update('visits', visits => visits + 1)
        notes.doc.getText('text').insert(0, word)
      }
      await notes.destroy()
      await easypeers.close()
      return found
    }, kind)
    assert.deepEqual(found, { board: expected, viewKey: VIEW_KEY, canWrite: user !== 'vera' }, kind)
    assert.ok(text === expectedText, `the text in the ${kind}`)
    expected.visits++
    expectedText = kind + expectedText
  }
})
