// Shows a temporary line of text that says what has just happened.
import { byId } from './dom.js'

let timer = 0

/**
 * @param {string} text
 * @param {{ undo?: () => void, time?: number }} [options] `undo` adds a button. `time` is how long the line stays, in ms.
 */
export function showToast (text, { undo, time = 12_000 } = {}) {
  clearTimeout(timer)
  if (text) timer = window.setTimeout(showToast, time, '')
  byId('news').textContent = text
  byId('undo').hidden = !undo
  byId('undo').onclick = undo ?? null
}
