// Offers to bring the notes of rooms that the visitor has left into the current room. They are not
// copied unasked, because they may be private. Each room's text is held until the visitor has
// answered its question.
//
// A visitor who sets a password wants to protect the notes. They are then *moved*: once they are
// saved behind the password, they are deleted from the room that they came from.
import { byId, messageOf, setText } from '../dom.js'
import { roomId, startOutsider } from '../mesh.js'
import { tab } from '../storage.js'

/** @typedef {import('./editor.js').Editor} Editor */
/**
 * The notes of a room that the visitor has left.
 * @typedef {object} Left
 * @property {string} room see `roomId`
 * @property {string} topic
 * @property {string} password
 * @property {boolean} hasKey
 * @property {string} name the name of the document
 * @property {boolean} keep whether the tracker has a store
 * @property {string} text
 * @property {Uint8Array} state the document as a Yjs update
 * @property {boolean} isSaved
 * @property {string} [copyTo] the topic into which the visitor has asked to copy them
 */

const PREVIEW_CHARS = 60

const canMove = (/** @type {Left} */ { keep, hasKey, topic }) => keep && !hasKey && topic === tab.topic && tab.password !== ''

/** @param {Left} notes */
function questionFor (notes) {
  const letters = [...notes.text.trim().slice(0, 2 * PREVIEW_CHARS + 1)]
  const preview = `“${letters.slice(0, PREVIEW_CHARS).join('')}${letters.length > PREVIEW_CHARS ? '…' : ''}”`
  if (canMove(notes)) {
    return `The notes ${preview} can still be read ${notes.password ? 'with the earlier' : 'without the'} password. ` +
      'Move them behind this one? That deletes them there, for everybody.'
  }
  const warning = notes.password || notes.hasKey ? ' Everybody here could read them.' : ''
  return `This is another room, with its own notes. Copy ${preview} from “${notes.topic}” into it?${warning}`
}

/** @param {HTMLTextAreaElement} box */
export function createLeftBehind (box) {
  /** The oldest first. @type {Left[]} */
  let all = []
  /** The editor of the current room, while it has loaded and can write. @type {Editor | null} */
  let editor = null
  const report = (/** @type {string} */ words) => setText(byId('left-state'), words)

  function show () {
    // Nothing has to be asked about notes that are here already, unless they should leave another room.
    if (editor) all = all.filter(notes => !box.value.includes(notes.text) || (canMove(notes) && notes.room !== roomId()))
    const [notes] = editor ? all : []
    byId('left-notes').hidden = !notes
    if (!notes) return
    setText(byId('left-question'), questionFor(notes))
    setText(byId('left-copy'), canMove(notes) ? 'Move them here' : 'Copy them here')
  }

  /** @param {Left} notes @param {Editor} into */
  async function finishMove (notes, into) {
    report('The old copy can be read until the notes are saved here.')
    let peer
    try {
      if (!await into.saved()) throw new Error('the notes were not saved behind the password')
      const { deleteStored } = await import('./editor.js')
      peer = startOutsider(notes.topic, notes.password)
      const isEmpty = await deleteStored(peer, notes.name, notes.state)
      report(isEmpty ? 'The old copy is deleted.' : 'The old copy is deleted, except for what others have added to it since.')
    } catch (error) {
      report(`The old copy is not deleted: ${messageOf(error)}.`)
      all.push(notes)
      show()
    } finally {
      peer?.close()
    }
  }

  /** @param {boolean} isWanted */
  function answer (isWanted) {
    const notes = editor && all.shift()
    if (editor && notes && isWanted) {
      if (!box.value.includes(notes.text)) editor.append(notes.text)
      if (canMove(notes)) finishMove(notes, editor)
    }
    show()
    box.focus()
  }
  byId('left-copy').addEventListener('click', () => answer(true))
  byId('left-drop').addEventListener('click', () => answer(false))

  return {
    /** Call it when the page has joined another room. @param {Left | undefined} notes those of the previous room, if it had any */
    leave (notes) {
      // Saved notes of another topic are safe where they are, so only the latest are offered.
      if (notes) all = [...all.filter(({ isSaved, topic }) => !isSaved || topic === tab.topic), notes]
      editor = null
      report('')
      show()
    },

    /** Whether the visitor has only changed the password, and so does not expect other notes. */
    isOfSameTopic: () => all.some(({ topic }) => topic === tab.topic),

    /** Asks the first question, or makes the copy that the visitor has asked for. @param {Editor | null} writable */
    offerTo (writable) {
      const isNew = writable !== editor
      editor = writable
      const copy = all.find(({ copyTo }) => copyTo === tab.topic)
      if (editor && copy) {
        all = all.filter(notes => notes !== copy)
        editor.append(copy.text)
      }
      show()
      // Moving the focus also closes the settings, which would cover the question. It goes to neither
      // answer, because the visitor may be typing.
      if (editor && isNew && (copy || all.length)) byId(byId('left-notes').hidden ? 'note-view' : 'left-notes').focus()
    }
  }
}
