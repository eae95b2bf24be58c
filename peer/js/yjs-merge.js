// Merges Yjs updates, and applies them to a document.
import * as Y from 'yjs'

/**
 * Merges updates in halves, because the time of `Y.mergeUpdates` is quadratic in the number of updates.
 * @param {Uint8Array[]} updates
 * @returns {Uint8Array}
 */
export function merge (updates) {
  const half = updates.length >> 1
  return Y.mergeUpdates(updates.length <= 16 ? updates : [merge(updates.slice(0, half)), merge(updates.slice(half))])
}

/**
 * Runs work that applies updates, in one transaction. If an observer of the document throws afterwards, the updates are not at fault, so
 * that error goes to `onObserverError`.
 * @param {Y.Doc} doc
 * @param {unknown} origin
 * @param {(error: unknown) => void} onObserverError
 * @param {() => void} work
 */
export function applying (doc, origin, onObserverError, work) {
  let isApplied = false
  try {
    Y.transact(doc, () => {
      work()
      isApplied = true
    }, origin, false)
  } catch (error) {
    if (!isApplied) throw error
    onObserverError(error)
  }
}
