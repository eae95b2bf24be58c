// The editor for the demo page's shared notes. It binds a textarea to the room's Yjs text. The
// caret keeps its place in the text when others edit, and undo reverts only this user's edits.
import { EasypeersProvider } from 'easypeers/yjs'
import * as Y from 'yjs'
import { difference } from './text-diff.js'

export { deleteStored, nameBehind } from './stored.js'

/** @typedef {ReturnType<typeof edit>} Editor */
/** @typedef {{ others: number, isLoaded: boolean, isSaved: boolean, trouble?: Error & { code?: string } }} State `trouble` is the last error of the store. */

/**
 * Binds `box` to the room's notes. It stays read-only until they have loaded.
 * @param {import('easypeers').Easypeers} peer
 * @param {HTMLTextAreaElement} box
 * @param {import('./notes.js').Place} place
 * @param {{ onEdit: () => void, onState: (state: State) => void }} listeners `onEdit` is for edits of others
 */
export function edit (peer, box, { name, keep }, { onEdit, onState }) {
  // Writing to a textarea ends the word that an input method is composing. So the textarea is bound to a copy of the document, and remote
  // updates wait until the composition ends.
  const shared = new Y.Doc()
  const copy = new Y.Doc()
  const text = copy.getText('notes')
  const provider = new EasypeersProvider(peer, shared, { channel: name, keep })
  const history = new Y.UndoManager(text, { trackedOrigins: new Set([box]) })
  const ended = new AbortController()
  /** @type {Uint8Array[]} */
  const waiting = []
  let isComposing = false
  let isLoaded = false
  let isClosed = false

  // A textarea drops carriage returns, which would shift every position behind them.
  const shown = () => text.toString().replaceAll('\r', '␍')

  /**
   * Runs `change` on the Yjs text, and shows the result in the textarea. The selection and the
   * scroll position stay.
   * @param {() => void} change
   */
  function rewrite (change) {
    const { selectionStart, selectionEnd, selectionDirection, scrollTop } = box
    const marks = [selectionStart, selectionEnd].map(at => Y.createRelativePositionFromTypeIndex(text, at, -1))
    change()
    box.value = shown()
    const [start, end] = marks.map(mark => Y.createAbsolutePositionFromRelativePosition(mark, copy)?.index ?? 0)
    box.setSelectionRange(start, end, selectionDirection)
    box.scrollTop = scrollTop
  }

  function applyWaitingUpdates () {
    if (ended.signal.aborted || isComposing || !waiting.length) return
    rewrite(() => { for (const update of waiting.splice(0)) Y.applyUpdate(copy, update, shared) })
    onEdit()
  }

  /** Applies what the user has changed in the textarea to the Yjs text. */
  function readBox () {
    const { at, removed, inserted } = difference(shown(), box.value, box.selectionEnd)
    copy.transact(() => {
      text.delete(at, removed)
      text.insert(at, inserted)
    }, box)
  }

  /** @param {Event} event @param {'undo' | 'redo'} step */
  function undoOrRedo (event, step) {
    event.preventDefault()
    rewrite(() => history[step]())
  }

  /** @template {keyof HTMLElementEventMap} Name @param {Name} name @param {(event: HTMLElementEventMap[Name]) => void} listener */
  const on = (name, listener) => box.addEventListener(name, listener, { signal: ended.signal })
  on('input', readBox)
  on('compositionstart', () => { isComposing = true })
  on('compositionend', () => {
    isComposing = false
    readBox()
    applyWaitingUpdates()
  })
  on('keydown', event => {
    const key = (event.ctrlKey || event.metaKey) && !event.altKey && event.key.toLowerCase()
    if (key === 'z' || key === 'y') undoOrRedo(event, key === 'y' || event.shiftKey ? 'redo' : 'undo')
  })
  on('beforeinput', event => {
    if (event.inputType.startsWith('history')) undoOrRedo(event, event.inputType === 'historyUndo' ? 'undo' : 'redo')
  })
  copy.on('update', (update, origin) => { if (origin !== shared) Y.applyUpdate(shared, update, copy) })
  shared.on('update', (update, origin) => {
    if (origin === copy) return
    waiting.push(update)
    applyWaitingUpdates()
  })
  /** @type {Error | undefined} */
  let trouble
  function report () {
    // An outage is reported only once, perhaps before the next edit. So its error is kept until something is saved.
    const isSaved = provider.saved
    if (!isClosed) onState({ others: provider.awareness.getStates().size - 1, isLoaded, isSaved, trouble: isLoaded && isSaved ? undefined : trouble })
  }
  provider.on('error', error => {
    if (error.code) trouble = error
    if (error.code === 'deleted') stopEditing()
    report()
  })
  provider.on('saved', () => {
    if (provider.saved) trouble = undefined
    report()
  })
  shared.on('update', report)
  provider.awareness.on('change', report)
  // Publish an awareness state, by which the other editors count this one.
  provider.awareness.setLocalStateField('editor', 'textarea')

  async function load () {
    await provider.loaded
    if (isLoaded || ended.signal.aborted) return
    isLoaded = true
    trouble = undefined
    box.readOnly = !peer.canWrite
    report()
  }
  // After a refusal the provider keeps trying, and `loaded` is a new promise.
  provider.on('synced', () => load().catch(() => {}))

  function stopEditing () {
    if (!ended.signal.aborted) Object.assign(box, { value: '', readOnly: true })
    ended.abort()
  }

  return {
    /** Rejects with the store's first refusal. */
    loaded: load(),
    /** @param {string} more */
    append (more) {
      box.value += box.value ? `\n${more}` : more
      readBox()
    },
    snapshot: () => ({ text: box.value, state: Y.encodeStateAsUpdate(copy), isSaved: provider.saved }),
    /** Resolves to true once every edit is in the store, and to false if the editing ends first. @returns {Promise<boolean>} */
    saved: () => new Promise(resolve => {
      if (provider.saved) resolve(true)
      provider.on('saved', () => { if (provider.saved) resolve(true) })
      ended.signal.addEventListener('abort', () => resolve(false))
    }),
    close () {
      isClosed = true
      stopEditing()
      return provider.destroy()
    },
    erase: () => provider.erase()
  }
}
