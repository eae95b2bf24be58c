// Keeps a Yjs document as it was when its provider disconnected. Saving it and handing it over take a while, and an editor that is
// torn down may empty the document meanwhile.
import { copyOf } from './yjs-deleted.js'

/** Whether the document may have an edit for which its event `update` has yet to fire. @param {import('yjs').Doc} doc */
export const isInTransaction = doc => doc._transactionCleanups.length > 0

/** Copying a large document blocks for a second, so the copy is made only just before the next edit. */
export class FrozenDoc {
  /**
   * @param {import('yjs').Doc} doc
   * @param {unknown} origin marks the updates of the room and the store, which need no copy
   * @param {boolean} isUnsaved whether to copy a document that is destroyed, because that one reports no more edits
   */
  constructor (doc, origin, isUnsaved) {
    /** The document, or its copy. */
    this.doc = doc
    const copy = () => {
      this.release()
      this.doc = copyOf(doc)
    }
    const onTransaction = (/** @type {import('yjs').Transaction} */ transaction) => transaction.origin === origin || copy()
    /** Stops watching the document. */
    this.release = () => {
      doc.off('beforeTransaction', onTransaction)
      doc.off('destroy', copy)
    }
    doc.on('beforeTransaction', onTransaction)
    if (isUnsaved) doc.on('destroy', copy)
    // Older versions of Yjs do not say whether a document is destroyed.
    if (doc._transaction || (isUnsaved && doc.isDestroyed !== false)) copy()
  }
}
