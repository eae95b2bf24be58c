// Revokes a share link by moving its document to a new room with a new key. Erasing the old document gives every editor the error
// `deleted`. Each then asks the backend for the new link, and brings its own `Y.Doc` along, so edits during the move are kept.
//
// The move takes a moment. An editor usually hears of it within two seconds, and one that was offline hears when it is back. Until
// then, its edits can still reach the removed user, and that user's edits can reach it. If you give the provider a peer instead of
// a topic, close that peer too, so that it leaves the old room.
import Easypeers from 'easypeers'
import { EasypeersProvider } from 'easypeers/yjs'
import * as Y from 'yjs'

/** @typedef {{ topic: string, key: string }} Link */
/** @typedef {{ doc: Y.Doc, provider: EasypeersProvider }} Editor */

/** Stands for your backend, which gives the link only to those who still have access. @type {Link} */
let link = { topic: `plan ${crypto.randomUUID()}`, key: Easypeers.newKey() }

/** @param {Link} link @param {Y.Doc} doc */
const connect = ({ topic, key }, doc) => new EasypeersProvider(topic, doc, { trackers: 'ws://localhost:3000', key, keep: true })

/** @param {EasypeersProvider} provider @returns {Promise<{ code?: string }>} */
const nextError = provider => new Promise(resolve => provider.once('error', resolve))

/** Opens the document, and follows it whenever it moves. @returns {Editor} */
function openEditor () {
  const doc = new Y.Doc()
  /** @param {Link} opened */
  function follow (opened) {
    const provider = connect(opened, doc)
    provider.on('error', ({ code }) => {
      if (code !== 'deleted' || link === opened) return
      provider.destroy()
      editor.provider = follow(link)
    })
    return provider
  }
  const editor = { doc, provider: follow(link) }
  return editor
}

/** @param {Editor} editor */
async function revoke ({ doc, provider }) {
  // Save a copy first, so that nothing is lost if this program stops halfway.
  const next = { topic: `plan ${crypto.randomUUID()}`, key: Easypeers.newKey() }
  const copy = new Y.Doc()
  Y.applyUpdate(copy, Y.encodeStateAsUpdate(doc))
  const saving = connect(next, copy)
  await saving.loaded
  if (!await saving.destroy()) throw new Error('The copy is not saved')
  link = next
  await provider.erase()
}

const [anna, ben] = [openEditor(), openEditor()]
const removed = connect(link, new Y.Doc())
const closed = nextError(removed)
await Promise.all([anna.provider.loaded, ben.provider.loaded, removed.loaded])

await revoke(anna)
const arrived = new Promise(resolve => anna.doc.getText().observe(resolve))
ben.doc.getText().insert(0, 'A late edit')
console.log('The removed user gets', (await closed).code)
await arrived
while (ben.provider.roomName !== link.topic) await nextError(ben.provider)
await Promise.all([anna.provider.destroy(), ben.provider.destroy(), removed.destroy()])

const visitor = connect(link, new Y.Doc())
await visitor.loaded
console.log('The new room has:', String(visitor.doc.getText()))
await visitor.destroy()
