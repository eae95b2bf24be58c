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
/** The signals that have just lost a handler. One that was added with `once` is removed before it runs. @type {Set<string>} */
const justRemoved = new Set()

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
  process[isWanted ? 'on' : 'off']('removeListener', onRemoved)
  // Ours comes first, so that it still sees a handler that the application has added with `once`.
  for (const signal of SIGNALS) process[isWanted ? 'prependListener' : 'off'](signal, onSignal)
}

/** @param {any} event */
function onRemoved (event) {
  if (!SIGNALS.includes(event)) return
  justRemoved.add(event)
  queueMicrotask(() => justRemoved.clear())
}

/** Listens again once the other handlers of a signal have run. @param {NodeJS.Signals} signal */
function listenAfterOthers (signal) {
  // A handler that removes itself may send the signal again to end the process, as signal-exit does. That one must find ours.
  const listenIfLast = () => { if (process.listenerCount(signal) === 0) listen(unsaved.size > 0) }
  process.on('removeListener', listenIfLast)
  queueMicrotask(() => {
    process.off('removeListener', listenIfLast)
    listen(unsaved.size > 0)
  })
}

/** @param {NodeJS.Signals} signal */
function onSignal (signal) {
  // The application's handler has run before ours, as with `prependOnceListener`.
  if (justRemoved.has(signal) && process.listenerCount(signal) === 1) return
  // Some packages end the process only if theirs is the last handler. And a second Ctrl-C should end it at once.
  listen(false)
  if (process.listenerCount(signal) > 0) return listenAfterOthers(signal)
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
