// Updates of Yjs: many as one, and into a document.
import * as Y from 'yjs'

/**
 * `Y.mergeUpdates` takes time by the square of its number of updates.
 * @param {Uint8Array[]} updates
 * @returns {Uint8Array}
 */
export function merge (updates) {
  const half = updates.length >> 1
  return Y.mergeUpdates(updates.length <= 16 ? updates : [merge(updates.slice(0, half)), merge(updates.slice(half))])
}

/**
 * Runs work that applies updates. What the document's observers throw afterwards is not the fault of those.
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
