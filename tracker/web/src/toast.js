// Shows temporary lines of text that say what has just happened. A notice replaces the previous
// one. An action that can be undone has a line of its own, which no notice takes away.
import { button, byId, element } from './dom.js'

const NOTICE_MS = 12_000

let timer = 0

/** @param {string} text @param {number} [time] how long the line stays, in ms */
export function showToast (text, time = NOTICE_MS) {
  clearTimeout(timer)
  if (text) timer = window.setTimeout(showToast, time, '')
  byId('news').textContent = text
}

/** @param {string} text @param {() => void} undo @param {number} [time] how long the offer stays, in ms */
export function offerUndo (text, undo, time = NOTICE_MS) {
  const line = element('p', {}, `${text} `, button('Undo', () => {
    line.remove()
    undo()
  }, 'plain'))
  byId('undoable').append(line)
  setTimeout(() => line.remove(), time)
}
