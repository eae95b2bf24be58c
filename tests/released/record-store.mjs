// Has a browser tab of a release keep a state and a Yjs document in a new store. make.sh runs it, with that release's tracker.
//
//   node record-store.mjs COMMIT STORE KEYS
//
// The room's edit key and view key are written to the file KEYS.
/* global easypeers, yjs */
import { writeFileSync } from 'node:fs'
import { Lab } from '../browser/harness.mjs'
import { addYjs } from '../browser/released.mjs'

const [release, store, keysFile] = process.argv.slice(2)
const lab = await new Lab().start({ args: ['--no-stun', '--store', store] })

try {
  const key = await (await lab.browserPeer('another room')).page.evaluate(() => easypeers.constructor.newKey())
  const peer = await lab.browserPeer('released', { key })
  writeFileSync(keysFile, `${key}\n${await peer.page.evaluate(() => easypeers.viewKey)}\n`)
  await addYjs(peer, release)
  await peer.page.evaluate(async () => {
    const [board, doc] = [easypeers.state('board', { keep: true }), new yjs.Doc()]
    const provider = new yjs.EasypeersProvider(easypeers, doc, { keep: true })
    const saved = async (kept, change) => {
      change()
      await new Promise(resolve => kept.once('saved', resolve))
    }
    await board.loaded
    await saved(board, () => board.set('winner', 'Ben'))
    await saved(board, () => board.set('draft', true))
    await saved(board, () => board.set('scores', [3, 1]))
    await saved(board, () => board.set('winner', 'Anna'))
    await saved(board, () => board.delete('draft'))
    for (let visit = 0; visit < 3; visit++) await saved(board, () => board.update('visits', visits => (visits ?? 0) + 1))
    await saved(board, () => board.update('scores', scores => [...scores, 4]))
    // Enough for a snapshot, with changes after it.
    for (let line = 0; line < 12; line++) await saved(provider, () => doc.getText('text').insert(0, `${line} Grüße\n`.repeat(1000)))
    await saved(provider, () => doc.getText('text').delete(0, 10_000))
    await provider.compact()
    await saved(provider, () => doc.getText('text').insert(0, 'compacted '))
    const state = easypeers.state('erased board', { keep: true })
    const notes = new yjs.EasypeersProvider(easypeers, new yjs.Doc(), { channel: 'erased notes', keep: true })
    await saved(state, () => state.set('winner', 'Ben'))
    await saved(notes, () => notes.doc.getText('text').insert(0, 'secret'))
    for (const kept of [state, notes]) await kept.erase()
    await provider.destroy()
    await easypeers.close()
  })
  await lab.clean()
} finally {
  await lab.stop()
}
