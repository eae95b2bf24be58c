// Lets an `AbortSignal` cancel an asynchronous call.
import { shown } from './checks.js'
import { failure, invalid } from './errors.js'

let lastId = 0

/** @param {AbortSignal} signal */
const aborted = signal => Object.assign(failure('aborted', 'the call was aborted', { cause: signal.reason }), { name: 'AbortError' })

/** @param {AbortSignal | undefined} signal */
export function throwIfAborted (signal) {
  if (signal?.aborted) throw aborted(signal)
}

/**
 * Starts the work and resolves to its result. If the signal aborts first, it calls `stop` and rejects with the code `aborted`.
 * @template T
 * @param {AbortSignal | undefined} signal
 * @param {(id: number) => Promise<T>} start gets an id that no other call has
 * @param {(id: number) => void} [stop]
 * @returns {Promise<T>}
 */
export function abortable (signal, start, stop) {
  const id = ++lastId
  if (signal === undefined) return start(id)
  return new Promise((resolve, reject) => {
    if (typeof signal?.addEventListener !== 'function') throw invalid(`signal must be an AbortSignal, not ${shown(signal)}`)
    throwIfAborted(signal)
    const abort = () => {
      reject(aborted(signal))
      stop?.(id)
    }
    start(id).then(resolve, reject).finally(() => signal.removeEventListener('abort', abort))
    signal.addEventListener('abort', abort)
  })
}
