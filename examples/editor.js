// A shared text in CodeMirror. The tracker keeps it, encrypted. So does the browser, and it can be edited offline.
import { EditorView, keymap } from '@codemirror/view'
import { yCollab, yUndoManagerKeymap } from 'y-codemirror.next'
import { IndexeddbPersistence } from 'y-indexeddb'
import { Awareness } from 'y-protocols/awareness'
import * as Y from 'yjs'
import { byId, topicOf, trackers } from './place.js'

const topic = topicOf('editor')
const doc = new Y.Doc()
const text = doc.getText('text')
await new IndexeddbPersistence(topic, doc).whenSynced

const awareness = new Awareness(doc)
awareness.setLocalStateField('user', { name: `Guest ${doc.clientID % 100}`, color: `hsl(${doc.clientID % 360} 70% 35%)` })
new EditorView({
  doc: text.toString(),
  extensions: [keymap.of(yUndoManagerKeymap), EditorView.lineWrapping, yCollab(text, awareness)],
  parent: byId('editor')
}).focus()

// The editor works before this has arrived.
import('easypeers/yjs').then(({ EasypeersProvider }) => {
  const provider = new EasypeersProvider(topic, doc, { trackers, awareness, keep: true })
  provider.on('saved', () => { byId('status').textContent = 'Saved.' })
  provider.on('error', error => { byId('status').textContent = error.message })
  doc.on('update', () => { if (!provider.saved) byId('status').textContent = 'Not saved yet.' })
})
