// The view "Notes". Yjs is large, so the editor is a bundle of its own, which loads when the view is first opened.
import { byId, makeCopyButton, messageOf, plural, setText } from '../dom.js'
import { Easypeers } from '../load-library.js'
import { me, onJoin } from '../mesh.js'
import { flag, onView, showView, view } from '../panel.js'
import { linkOf, topicOf } from '../urls.js'
import { hasStore } from '../tracker-stats.js'

/** @param {boolean} keep @param {import('./editor.js').State} state */
function wordsFor (keep, { others, isSaved, trouble }) {
  if (trouble?.code === 'deleted') return 'These notes have been erased. Choose another room for new ones.'
  if (!me.canWrite) return `This is a link to view. ${keep ? 'You see each edit as it is made.' : 'You see the text while an editor has it open.'}${trouble ? ` It is not loaded, because of ${trouble.message}.` : ''}`
  const who = others ? `Open here and in ${plural(others, 'other place')}.` : 'Only you have the notes open.'
  if (!keep) return `${who} ${others ? 'The text lasts while anyone has it open.' : 'They are gone when you leave.'}`
  if (trouble) return `${who} Not saved, because of ${trouble.message}.`
  return `${who} ${isSaved ? 'Saved on the tracker, encrypted.' : 'Not saved yet.'}`
}

export function startNotes () {
  const box = /** @type {HTMLTextAreaElement} */ (byId('note'))
  const tell = (/** @type {string} */ words) => setText(byId('note-state'), words)
  /** @type {{ peer: unknown, close: () => void, erase: () => Promise<void> } | null} */
  let editor = null
  /** The text that is being copied into a new room, and that room's topic. */
  let copy = { topic: '', text: '' }

  // Anyone who knows a topic without a key can edit, so a read-only link needs a new topic.
  byId('note-copy').addEventListener('click', () => {
    copy = { topic: `notes-${Math.random().toString(36).slice(2, 10)}`, text: box.value }
    location.assign(linkOf(copy.topic, Easypeers.newKey()))
  })
  makeCopyButton(byId('note-view'), () => linkOf(topicOf(), me.viewKey))
  byId('note-erase').addEventListener('click', () => {
    if (!confirm('Erase these notes for everybody? This cannot be undone, and this room can never have notes again.')) return
    editor?.erase().catch(error => tell(`The notes are not erased: ${messageOf(error)}.`))
  })

  /** @param {boolean} keep @param {import('./editor.js').State} state */
  function show (keep, state) {
    tell(wordsFor(keep, state))
    if (state.trouble?.code === 'deleted') byId('note-links').hidden = true
  }

  async function open () {
    if (view !== 'notes' || !me || editor?.peer === me) return
    try {
      const [{ edit }, keep] = await Promise.all([import('./editor.js'), hasStore()])
      if (editor?.peer === me) return
      const first = copy.topic === topicOf() ? copy.text : undefined
      if (first !== undefined) copy = { topic: '', text: '' }
      editor = { peer: me, ...edit(me, box, keep, { onEdit: () => flag('notes'), onState: state => show(keep, state) }, first) }
      byId('note-erase').hidden = !keep
      byId('note-links').hidden = !me.canWrite
      byId('note-copy').hidden = !!me.viewKey
      byId('note-keyed').hidden = !me.viewKey
      if (first !== undefined) byId('note-view').focus()
    } catch (error) {
      tell(`The editor did not load: ${messageOf(error)}. Reload the page.`)
    }
  }

  /** @type {string | null} */
  let viewKey = null
  onView(open)
  onJoin(() => {
    editor?.close()
    editor = null
    byId('note-links').hidden = true
    // A share link with a key is meant for the notes, so they are shown at once.
    if (me.viewKey && me.viewKey !== viewKey) showView('notes')
    else open()
    viewKey = me.viewKey
  })
}
