// The demo page's "Notes" view, a text that the room edits together. The editor uses Yjs, which is
// large, so it is a separate bundle that loads when the view is first opened. The notes cannot be
// edited or copied until they have loaded.
//
// If the tracker has a document store (`keep`), the notes are saved there, and can be erased for
// good. The view also offers to copy the notes into a new room with an edit key and a view key, so
// that they can be shared read-only.
import { byId, makeCopyButton, messageOf, plural, setText } from '../dom.js'
import { Easypeers } from '../load-library.js'
import { key, me, onJoin, roomId } from '../mesh.js'
import { flag, onView, showView, view } from '../panel.js'
import { shareable } from '../share.js'
import { tab } from '../storage.js'
import { hasStore } from '../tracker-stats.js'
import { linkOf } from '../urls.js'
import { createLeftBehind } from './left-behind.js'

/** @typedef {import('./editor.js').State} State */
/** @typedef {{ name: string, keep: boolean }} Place The name of the notes' document, and whether the tracker stores it. */

const LOADING = 'Loading the notes.'
const WAITING = 'The notes load when the tracker answers.'

/** @type {((place: Place) => void)[]} */
const placeListeners = []
/** Calls the listener when the page knows where the notes of a room are. @param {(place: Place) => void} listener */
export const onNotesFound = listener => { placeListeners.push(listener) }

/** @param {State['trouble']} trouble */
function whyNotLoaded (trouble) {
  if (!trouble) return LOADING
  if (trouble.code === 'unreachable') return WAITING
  if (trouble.code === 'wrong_secret') return 'These notes were saved with a password. Set it to open them.'
  return `The notes are not loaded: ${trouble.message}.`
}

/** @param {boolean} keep @param {State} state */
function wordsFor (keep, { others, isLoaded, isSaved, trouble }) {
  if (trouble?.code === 'deleted') return 'These notes have been erased. Choose another room for new ones.'
  if (!isLoaded) return whyNotLoaded(trouble)
  if (!me.canWrite) return `This is a link to view. ${keep ? 'You see each edit as it is made.' : 'You see the text while an editor has it open.'}${trouble ? ` It may be out of date: ${trouble.message}.` : ''}`
  const who = others ? `Open here and in ${plural(others, 'other place')}.` : 'Only you have the notes open.'
  if (!keep) return `${who} ${others ? 'The text lasts while anyone has it open.' : 'They are gone when you leave.'}`
  if (trouble) return `${who} Not saved: ${trouble.message}.`
  if (!isSaved) return `${who} Not saved yet.`
  return `${who} Saved on the tracker, ${key || tab.password ? 'encrypted' : "for anyone who knows this room's name"}.`
}

export function startNotes () {
  const box = /** @type {HTMLTextAreaElement} */ (byId('note'))
  const invitation = box.placeholder
  const tell = (/** @type {string} */ words) => setText(byId('note-state'), words)
  const leftBehind = createLeftBehind(box)
  /** The peer for which the notes are open or being opened. @type {import('../mesh.js').Peer | null} */
  let openFor = null
  /** @type {import('./editor.js').Editor | null} */
  let editor = null
  /** Where the editor's notes are. @type {Omit<import('./left-behind.js').Left, 'text' | 'state' | 'isSaved'> | null} */
  let origin = null

  // In a room without edit and view keys, anyone who knows the topic can edit. So for a read-only
  // link, the notes are copied into a new room that has keys.
  byId('note-copy').addEventListener('click', () => {
    if (!origin) return
    origin.copyTo = `notes-${Math.random().toString(36).slice(2, 10)}`
    location.assign(linkOf(origin.copyTo, { key: Easypeers.newKey() }))
  })
  makeCopyButton(byId('note-view'), () => shareable(linkOf(tab.topic, { key: me.viewKey })))
  byId('note-erase').addEventListener('click', () => {
    if (!confirm('Erase these notes for everybody? This cannot be undone, and this room can never have notes again.')) return
    editor?.erase().catch(error => tell(`The notes are not erased: ${messageOf(error)}.`))
  })

  /** @param {boolean} keep @param {State} state */
  function show (keep, state) {
    const isThere = state.isLoaded && state.trouble?.code !== 'deleted'
    tell(wordsFor(keep, state))
    box.placeholder = isThere ? invitation : state.trouble?.code === 'deleted' ? '' : whyNotLoaded(state.trouble)
    byId('note-links').hidden = !isThere || !me.canWrite
    byId('note-erase').hidden = !keep
    byId('note-copy').hidden = !!me.viewKey
    byId('note-keyed').hidden = !me.viewKey
    leftBehind.offerTo(isThere && me.canWrite ? editor : null)
  }

  /** @param {State['trouble']} [trouble] */
  const showLoading = trouble => show(false, { others: 0, isLoaded: false, isSaved: false, trouble })

  /**
   * Opens the notes, unless the page joins another room meanwhile.
   * @param {typeof import('./editor.js')} bundle @param {import('../mesh.js').Peer} peer @param {boolean} keep
   */
  async function startEditor (bundle, peer, keep) {
    if (peer !== me) return
    const { topic, password } = tab
    const room = { room: roomId(), topic, password, hasKey: !!key }
    try {
      const name = keep && password ? await bundle.nameBehind(peer, topic, password) : 'notes'
      if (peer !== me) return
      origin = { ...room, name, keep }
      const started = editor = bundle.edit(peer, box, origin, { onEdit: () => flag('notes'), onState: state => show(keep, state) })
      for (const listener of placeListeners) listener(origin)
      await started.loaded
    } catch (error) {
      if (peer !== me || Object(error).code === 'closed') return
      if (Object(error).code !== 'no_store') return editor || showLoading(Object(error))
      await editor?.close()
      await startEditor(bundle, peer, false)
    }
  }

  /** Starts the editor for the current peer, if the view is shown and that has not happened yet. */
  async function open () {
    const peer = me
    if (view !== 'notes' || !peer || openFor === peer) return
    openFor = peer
    try {
      const [bundle, keep] = await Promise.all([import('./editor.js'), hasStore(() => { if (peer === me) tell(box.placeholder = WAITING) })])
      await startEditor(bundle, peer, keep)
    } catch (error) {
      tell(`The editor did not load: ${messageOf(error)}. Reload the page.`)
    }
  }

  /** @type {string | null} */
  let viewKey = null
  box.placeholder = LOADING
  onView(open)
  onJoin(() => {
    leftBehind.leave(editor && origin && box.value ? { ...origin, ...editor.snapshot() } : undefined)
    editor?.close()
    editor = origin = null
    showLoading()
    // A share link with a key is meant for the notes, so they are shown at once.
    if (leftBehind.isOfSameTopic() || (me.viewKey && me.viewKey !== viewKey)) showView('notes')
    else open()
    viewKey = me.viewKey
  })
}
