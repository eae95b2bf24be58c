// The view "Notes". Yjs is large, so the editor is a bundle of its own, which loads when the view is first opened.
import { byId, messageOf, plural, setText } from '../dom.js'
import { me, onJoin } from '../mesh.js'
import { flag, onView, view } from '../panel.js'
import { hasStore } from '../server.js'

/** @param {boolean} keep @param {import('./editor.js').State} state */
function wordsFor (keep, { others, isSaved, trouble }) {
  const who = others ? `Open here and in ${plural(others, 'other place')}.` : 'Only you have the notes open.'
  if (!keep) return `${who} ${others ? 'The text lasts while anyone has it open.' : 'They are gone when you leave.'}`
  if (trouble) return `${who} Not saved, because of ${trouble.message}.`
  return `${who} ${isSaved ? 'Saved on the tracker, encrypted.' : 'Not saved yet.'}`
}

export function startNotes () {
  const box = /** @type {HTMLTextAreaElement} */ (byId('note'))
  const tell = (/** @type {string} */ words) => setText(byId('note-state'), words)
  /** @type {{ peer: unknown, close: () => void } | null} */
  let editor = null

  async function open () {
    if (view !== 'notes' || !me || editor?.peer === me) return
    try {
      const [{ edit }, keep] = await Promise.all([import('./editor.js'), hasStore()])
      if (editor?.peer === me) return
      const close = edit(me, box, keep, { onEdit: () => flag('notes'), onState: state => tell(wordsFor(keep, state)) })
      editor = { peer: me, close }
    } catch (error) {
      tell(`The editor did not load: ${messageOf(error)}. Reload the page.`)
    }
  }

  onView(open)
  onJoin(() => {
    editor?.close()
    editor = null
    open()
  })
}
