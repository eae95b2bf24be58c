// Keeps deleted content of a Yjs document from members who come later.
//
// Yjs drops such content from a document, unless an undo manager holds on to it. The store's log has it until a snapshot replaces
// that log, which we call a *purge*. A document with `gc: false` wants its history, and keeps it.
import * as Y from 'yjs'

/** How long after the last deletion a purge begins. */
const PURGE_DELAY_MS = 5000

/** The same for another member's deletion, which is normally purged by its author. The jitter is up to as long again. */
const OTHERS_PURGE_DELAY_MS = 60_000

/** A purge makes every member load the document again. So the next one waits this long, and a second more for each 2 kB. */
const MIN_PURGE_INTERVAL_MS = 60_000
const PURGE_BYTES_PER_MS = 2

/** Whether the document still has content that is deleted. @param {Y.Doc} doc */
export const hasDeletedContent = doc => [...doc.store.clients.values()].some(structs =>
  structs.some(struct => struct.deleted && struct instanceof Y.Item && !(struct.content instanceof Y.ContentDeleted)))

/** Returns a copy that no undo manager keeps deleted content in. @param {Y.Doc} doc @param {boolean} gc */
export function copyOf (doc, gc = doc.gc) {
  const copy = new Y.Doc({ gc })
  Y.applyUpdate(copy, Y.encodeStateAsUpdate(doc))
  return copy
}

/** Returns the update that a state vector lacks, without deleted content. @param {Y.Doc} doc @param {Uint8Array} [vector] */
export const updateFor = (doc, vector) => Y.encodeStateAsUpdate(doc.gc && hasDeletedContent(doc) ? copyOf(doc) : doc, vector)

/** Decides when a writer purges the log. */
export class PurgeTimer {
  /** Whether this member is responsible for a purge that is still to come. */
  isOwed = false
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  #timer
  #notBefore = 0
  #hasLoaded = false
  #purge

  /** @param {() => void} purge */
  constructor (purge) {
    this.#purge = purge
  }

  /** Schedules a purge, or postpones it until editing pauses. @param {boolean} isOurs */
  onDeletion (isOurs) {
    this.isOwed ||= isOurs
    const delay = this.isOwed ? PURGE_DELAY_MS : OTHERS_PURGE_DELAY_MS * (1 + Math.random())
    clearTimeout(this.#timer)
    this.#timer = setTimeout(this.#purge, Math.max(delay, this.#notBefore - performance.now()))
  }

  /**
   * Call this when the whole log has been loaded. Except for the first time, that is part of a purge, or follows a snapshot.
   * @param {boolean} needsPurge
   * @param {number} bytes the size of the log
   */
  onLoad (needsPurge, bytes) {
    const isFirst = !this.#hasLoaded
    this.#hasLoaded = true
    if (!isFirst) this.#notBefore = performance.now() + MIN_PURGE_INTERVAL_MS + bytes / PURGE_BYTES_PER_MS
    // At the first load, the author of the deletions may have closed its tab before it could purge.
    if (needsPurge) this.onDeletion(isFirst)
    else this.stop()
  }

  stop () {
    clearTimeout(this.#timer)
    this.isOwed = false
  }
}
