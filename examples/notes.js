// An editor with one share link for editors and one for viewers. Each visit without a link creates a new document, which is saved
// at the tracker and can be edited offline. The room and the key are in the URL's fragment, which browsers do not send to servers.
import { byId, trackers } from './place.js'
import { EditorState } from '@codemirror/state'
import { EditorView } from '@codemirror/view'
import Easypeers from 'easypeers'
import { EasypeersProvider } from 'easypeers/yjs'
import { yCollab } from 'y-codemirror.next'
import { IndexeddbPersistence } from 'y-indexeddb'
import * as Y from 'yjs'

/** @param {string} words */
const say = words => { byId('status').textContent = words }

/** The key comes last, so that a link that is cut short throws `bad_key`. @param {string} room @param {string} key */
const linkTo = (room, key) => `#${new URLSearchParams({ room, key })}`

/** @param {string} room @param {string} key */
async function open (room, key) {
  const peer = new Easypeers(room, { trackers, key })
  byId('view').setAttribute('href', linkTo(room, peer.viewKey ?? ''))
  byId('edit').setAttribute('href', linkTo(room, key))
  byId('edit').hidden = !peer.canWrite

  // Viewers get no offline copy. It would keep their refused edits, and publish them if the same person later opened the edit link.
  const doc = new Y.Doc()
  if (peer.canWrite) await new IndexeddbPersistence(`${room} ${peer.viewKey}`, doc).whenSynced
  const provider = new EasypeersProvider(peer, doc, { keep: true })

  const text = doc.getText('text')
  new EditorView({
    doc: text.toString(),
    extensions: [yCollab(text, provider.awareness), EditorState.readOnly.of(!peer.canWrite)],
    parent: byId('editor')
  })

  const showSaved = () => say(!peer.canWrite ? 'Read-only' : provider.saved ? 'Saved' : 'Saving…')
  doc.on('update', showSaved)
  provider.on('saved', showSaved)
  provider.on('error', error => say(error.message))
  await provider.loaded
  showSaved()
}

const newTopic = () => crypto.getRandomValues(new Uint32Array(3)).join('-')
if (!location.hash) history.replaceState(null, '', linkTo(newTopic(), Easypeers.newKey()))
addEventListener('hashchange', () => location.reload())

const link = new URLSearchParams(location.hash.slice(1))
open(link.get('room') ?? '', link.get('key') ?? '').catch(error => {
  say(error.code === 'bad_key' ? 'This link is incomplete.' : error.message)
})
