// Saves kept documents when a Node process ends without `close()`: by `process.exit()`, an uncaught error, SIGINT or SIGTERM.
//
// The event loop no longer runs then, so this blocks. The peers work on other threads, but a Yjs document lives on this one, so each peer
// is polled for its questions to the documents.
import { warn } from './warnings.js'

/**
 * @typedef {object} Saver
 * @property {() => void} startSaving
 * @property {() => 'saving' | 'saved' | 'failed'} pollSaving
 */

/** How long all peers together may take. Docker kills a container 10 s after SIGTERM. */
const SAVE_TIMEOUT_MS = 5000
const POLL_INTERVAL_MS = 2
const SIGNALS = /** @type {const} */ (['SIGINT', 'SIGTERM'])

/** The peers that have unsaved changes. @type {Set<Saver>} */
const unsaved = new Set()
let isListening = false

/**
 * Notes whether a peer has unsaved changes. Signals are handled only while one has.
 * @param {Saver} peer
 * @param {boolean} isUnsaved
 * @param {(work: () => void) => unknown} setImmediate
 */
export function noteUnsaved (peer, isUnsaved, setImmediate) {
  if (isUnsaved) {
    unsaved.add(peer)
    listen(true)
  } else if (unsaved.delete(peer)) {
    // Node would forget a signal that it has caught but not emitted yet, so the event loop first makes a whole turn.
    setImmediate(() => setImmediate(() => listen(unsaved.size > 0)))
  }
}

/** @param {boolean} isWanted */
function listen (isWanted) {
  if (isWanted === isListening) return
  isListening = isWanted
  // Ours comes first, so that it still sees a handler that the application has added with `once`.
  for (const signal of SIGNALS) process[isWanted ? 'prependListener' : 'off'](signal, onSignal)
}

/** @param {NodeJS.Signals} signal */
function onSignal (signal) {
  // Some packages end the process only if theirs is the last handler. And a second Ctrl-C should end it at once.
  listen(false)
  if (process.listenerCount(signal) > 0) return queueMicrotask(() => listen(unsaved.size > 0))
  saveNow()
  process.kill(process.pid, signal)
}

/** Makes one attempt to save everything, and blocks until it has ended. */
export function saveNow () {
  const [peers, end] = [[...unsaved], performance.now() + SAVE_TIMEOUT_MS]
  for (const peer of peers) peer.startSaving()
  const poll = () => peers.map(peer => peer.pollSaving())
  let results = poll()
  // The number of polls is limited too, because a test may have stopped the clock.
  for (let left = SAVE_TIMEOUT_MS / POLL_INTERVAL_MS; left > 0 && results.includes('saving') && performance.now() < end; left--) {
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, POLL_INTERVAL_MS)
    results = poll()
  }
  if (results.some(result => result !== 'saved')) warn('the process ends, and the last changes to a kept document could not be saved.')
}
