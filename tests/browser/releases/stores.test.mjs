// The store of each release opens whole with today's tracker and peers, and takes changes. tests/released/record-store.mjs wrote them.
/* global easypeers, yjs */
import assert from 'node:assert/strict'
import { copyFileSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { after, afterEach, before, describe, test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { Issuer } from '../../../tracker/web/pkg/server.mjs'
import { servePasses } from '../accounts.mjs'
import { Lab, standIn } from '../harness.mjs'
import { refusedRequest } from '../page-errors.mjs'
import { addYjs } from '../released.mjs'

const skip = standIn && 'the stand-in has no store'
const timeout = 300_000

const TEXT = Array.from({ length: 12 }, (_, line) => `${line} Grüße\n`.repeat(1000)).reverse().join('').slice(10_000)
const WRITTEN = { board: { scores: [3, 1], winner: 'Anna' }, text: TEXT }
const COMPACTED = { ...WRITTEN, text: `compacted ${TEXT}`, hasErased: true }
const UPDATED = { ...COMPACTED, board: { scores: [3, 1, 4], winner: 'Anna', visits: 3 } }

/** For each release: its folder in tests/released, what protects its room, and what its store contains. */
const STORES = {
  '0.1.2': ['81061a3', 'password', WRITTEN],
  '0.1.3': ['43ee9ada', 'keys', WRITTEN],
  '0.1.4': ['60eee247', 'password', COMPACTED],
  '0.1.5': ['392c3994', 'passes', UPDATED],
  '0.1.6': ['1fa00d03', 'keys', UPDATED],
  '0.1.7': ['0f845146', 'keys', UPDATED],
  '0.1.8': ['47282365', 'keys', UPDATED]
}

/** Runs in a peer. Returns what it finds in both documents. A writer then changes them, and compacts the text if it is asked to. */
async function readAndWrite ({ word, compacts }) {
  const [board, notes] = [easypeers.state('board', { keep: true }), new yjs.EasypeersProvider(easypeers, new yjs.Doc(), { keep: true })]
  // An update that has not seen the stored value must not replace it.
  if (easypeers.canWrite) board.update('winner', winner => winner ?? 'nobody')
  await Promise.all([board.loaded, notes.loaded])
  const found = { board: board.toJSON(), text: notes.doc.getText('text').toString(), viewKey: easypeers.viewKey ?? null, canWrite: easypeers.canWrite }
  if (easypeers.canWrite) {
    board.update('visits', (visits = 0) => visits + 1)
    board.set('last', word)
    notes.doc.getText('text').insert(0, word)
    if (compacts) await notes.compact()
  }
  await notes.destroy()
  return found
}

/** Runs in a peer. Writes to both erased documents, and returns what comes of that. */
function writeToErased () {
  const state = easypeers.state('erased board', { keep: true })
  const notes = new yjs.EasypeersProvider(easypeers, new yjs.Doc(), { channel: 'erased notes', keep: true })
  const outcomes = [state, notes].map(kept => new Promise(resolve => {
    kept.on('error', ({ code }) => resolve(code))
    kept.on('saved', () => resolve('saved'))
  }))
  state.set('winner', 'Eve')
  notes.doc.getText('text').insert(0, 'again')
  return Promise.all(outcomes).finally(() => notes.destroy())
}

for (const [version, [release, protection, stored]] of Object.entries(STORES)) {
  describe(`the store of ${version}, with ${protection}`, { skip }, () => {
    const fixture = name => fileURLToPath(new URL(`../../released/${release}/${name}`, import.meta.url))
    const [key, viewKey = null] = protection === 'password' ? [] : readFileSync(fixture('keys.txt'), 'utf8').split('\n')
    const lab = new Lab()
    let [writer, reader] = key ? [{ key }, { key: viewKey }] : Array(2).fill({ password: 'correct horse' })
    let folder, backend

    before(async () => {
      folder = mkdtempSync(`${tmpdir()}/store-`)
      copyFileSync(fixture('documents.db'), `${folder}/documents.db`)
      await lab.start({ args: ['--no-stun', '--store', `${folder}/documents.db`, ...protection === 'passes' ? ['--token-key', fixture('public.pem')] : []] })
      if (protection !== 'passes') return
      backend = await servePasses(new Issuer({ privateKey: readFileSync(fixture('private.pem')), tracker: lab.ws }), key)
      backend.roles.vera = 'viewer'
      writer = backend.as('ben')
      reader = backend.as('vera')
    })
    afterEach(() => lab.clean())
    after(async () => {
      backend?.stop()
      await lab.stop()
      rmSync(folder, { recursive: true })
    })

    /** Runs a function in a peer that is alone in the room, so all that it reads comes from the store. */
    async function visit (place, access, action, argument) {
      const peer = await lab[place]('released', access)
      await addYjs(peer)
      const result = await peer.page.evaluate(action, argument)
      await peer.page.evaluate(() => easypeers.close())
      return result
    }

    test('opens whole, and can be edited and compacted', { timeout }, async () => {
      let { board, text } = stored
      const visits = [['nodePeer', reader], ['nodePeer', writer], ['browserPeer', writer], ['browserPeer', reader]]
      for (const [at, [place, access]] of visits.entries()) {
        const [word, canWrite] = [`visit ${at} `, access === writer]
        const { text: foundText, ...found } = await visit(place, access, readAndWrite, { word, compacts: at === 2 })
        assert.deepEqual(found, { board, viewKey, canWrite }, word)
        assert.ok(foundText === text, `the text at ${word}`)
        if (!canWrite) continue
        board = { ...board, visits: (board.visits ?? 0) + 1, last: word }
        text = word + text
      }
    })

    if (stored.hasErased) {
      test('keeps its erased documents erased, although visitors write to them', { timeout }, async () => {
        lab.allowErrors(refusedRequest(410))
        for (const place of ['nodePeer', 'browserPeer']) assert.deepEqual(await visit(place, writer, writeToErased), ['deleted', 'deleted'], place)
      })
    }
  })
}
