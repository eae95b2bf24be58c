// Loads and saves a persistent Yjs document (the option `keep`). The tracker stores it as a *log*
// of *records*, each of which is a Yjs update. Rust (peer/easypeers/src/keep) talks to the tracker,
// and asks this class to merge loaded records and to produce unsaved changes and snapshots.
//
// An edit depends on earlier edits, whose authors may crash before they save them. So each record contains everything that the log is not
// known to have, including the edits of other members. That way, every saved edit can be applied.
import * as Y from 'yjs'
import { PurgeTimer, copyOf, hasDeletedContent } from './yjs-deleted.js'
import { FrozenDoc, isInTransaction } from './yjs-frozen.js'
import { applying, merge } from './yjs-merge.js'

/** @typedef {Map<number, { clock: number, len: number }[]>} Deletions The deleted ranges of each Yjs client. */

const NOTHING = new Uint8Array()

/** Merges sets of deletions into sorted ranges that do not overlap. @param {Deletions[]} all */
function union (...all) {
  /** @type {Deletions} */
  const result = new Map()
  for (const client of new Set(all.flatMap(deletions => [...deletions.keys()]))) {
    /** @type {{ clock: number, len: number }[]} */
    const ranges = []
    for (const { clock, len } of all.flatMap(deletions => deletions.get(client) ?? []).sort((one, other) => one.clock - other.clock)) {
      const last = ranges.at(-1)
      if (last && clock <= last.clock + last.len) last.len = Math.max(last.len, clock + len - last.clock)
      else ranges.push({ clock, len })
    }
    result.set(client, ranges)
  }
  return result
}

/** @param {Deletions} deletions */
const sizeOf = deletions => [...deletions.values()].flat().reduce((sum, { len }) => sum + len, 0)

/** Splits the data of a request from Rust into its records, each of which is preceded by its length. @param {Uint8Array} data */
function split (data) {
  const view = new DataView(data.buffer, data.byteOffset, data.length)
  const records = []
  for (let at = 1; at < data.length; at += 4 + view.getUint32(at)) records.push(data.subarray(at + 4, at + 4 + view.getUint32(at)))
  return records
}

export class YjsLog {
  /** Has the application's document, and after `close` what that was at the time. @type {{ doc: Y.Doc }} */
  #source
  #origin
  /** The clock of each client in the log. @type {Map<number, number>} */
  #clocks = new Map()
  /** The deletions in the log. @type {Deletions} */
  #deletions = new Map()
  /** The updates that the log may lack. @type {Uint8Array[]} */
  #updates = []
  /** The merged update that is being appended to the log. @type {Uint8Array} */
  #sent = NOTHING
  /** Whether records from the log are being applied, whose updates need no saving. */
  #isMerging = false
  /** Whether those records are the whole log. */
  #isLoading = false
  #isClosed = false
  #hasGained = false
  /** The number of calls of `compact` that are in progress. */
  #compactions = 0
  /** Removes deleted content from the log. Only a writer has one, and only if the document does not keep its history. @type {PurgeTimer | undefined} */
  #purges
  #kept
  #canWrite
  #onObserverError

  /**
   * @param {Y.Doc} doc
   * @param {unknown} origin the origin that marks the updates of other members
   * @param {import('./kept-document.js').KeptDocument} kept
   * @param {(error: unknown) => void} onObserverError
   * @param {boolean} canWrite
   */
  constructor (doc, origin, kept, onObserverError, canWrite) {
    this.#kept = kept
    this.#canWrite = canWrite
    this.#onObserverError = onObserverError
    this.#source = { doc }
    this.#origin = origin
    // A failure is reported as an error of the store, and closing or the next deletion tries again.
    if (canWrite && doc.gc) this.#purges = new PurgeTimer(() => kept.compact().catch(() => {}))
    /** @type {(update: Uint8Array, from: unknown, doc: unknown, transaction: Y.Transaction) => void} */
    const onUpdate = (update, from, _doc, { deleteSet }) => {
      if (deleteSet.clients.size > 0 && !this.#isLoading) this.#purges?.onDeletion(from !== origin)
      this.#hasGained ||= from === origin && this.#isMerging
      // Ignore what comes from the log itself, and the local edits of a read-only member.
      if (from === origin ? this.#isMerging : !canWrite) return
      if (this.#isClosed) return from === origin || kept.changed()
      this.#updates.push(update)
      if (from === origin) kept.noticed()
      else kept.changed()
    }
    doc.on('update', onUpdate)
    /** Stops listening to the document. */
    this.forget = () => doc.off('update', onUpdate)
    if (canWrite && doc.store.clients.size > 0) kept.changed()
  }

  get #doc () { return this.#source.doc }

  /** Saves the last changes, and resolves to whether that has worked. Later edits only make `saved` false. */
  close () {
    if (this.#canWrite && !this.#isClosed && isInTransaction(this.#doc)) {
      this.#updates.push(this.lacking())
      this.#kept.changed()
    }
    this.#isClosed = true
    const needsPurge = !!this.#purges?.isOwed
    this.#purges?.stop()
    this.#purges = undefined
    if (!this.#canWrite) return this.#kept.close()
    const frozen = this.#source = new FrozenDoc(this.#doc, this.#origin, needsPurge || this.#compactions > 0 || !this.#kept.isSaved)
    return this.#kept.close(needsPurge).finally(frozen.release)
  }

  /** Finishes closing with a copy of the document, so that nothing from the log reaches the original. @param {Y.Doc} doc */
  useCopy (doc) { this.#source = { doc } }

  /** Whether loading from the log has changed the document since the last call. */
  takeGain () {
    const hasGained = this.#hasGained
    this.#hasGained = false
    return hasGained
  }

  /** Returns an update with everything that the log is not known to have. */
  lacking () { return Y.encodeStateAsUpdate(this.#doc, Y.encodeStateVector(this.#clocks)) }

  /** Applies the edits that an earlier visit could not save. They are sent and saved like local ones. @param {Uint8Array} update */
  restore (update) { applying(this.#doc, this, this.#onObserverError, () => Y.applyUpdate(this.#doc, update, this)) }

  /** Whether the log has all that the document had at this snapshot. @param {Y.Snapshot} snapshot */
  has ({ sv, ds }) {
    return [...sv].every(([client, clock]) => clock <= (this.#clocks.get(client) ?? 0)) &&
      sizeOf(union(this.#deletions, ds.clients)) === sizeOf(this.#deletions)
  }

  /**
   * Replaces the log with a snapshot that omits deleted content, even if the document itself keeps
   * that content because of `gc: false`.
   */
  async compact () {
    this.#compactions++
    await this.#kept.compact().finally(() => this.#compactions--)
  }

  /**
   * Answers a request from Rust. `load` brings the whole log and `merge` further records. `unsaved`
   * asks for the next record, `snapshot` for the whole document, and `appended` confirms that the
   * last record is saved.
   * @param {string} question @param {Uint8Array} data
   */
  answer (question, data) {
    if (question === 'load' || question === 'merge') return this.#merge(split(data), question === 'load')
    if (question === 'unsaved') return this.#unsaved(data[0] === 1)
    if (question === 'snapshot') return Y.encodeStateAsUpdate(this.#garbageCollectedCopy())
    if (this.#sent !== NOTHING) this.#markSaved([this.#sent])
    this.#sent = NOTHING
    return NOTHING
  }

  /**
   * Applies records to the document, and returns a byte for each record, which is 1 if Yjs could read it.
   * @param {Uint8Array[]} records
   * @param {boolean} isWhole whether the records are the whole log, so that they replace what we knew about it
   */
  #merge (records, isWhole) {
    const doc = this.#doc
    // The records may unblock pending edits, which then enter the document although the log may lack them.
    const hadGap = Boolean(doc.store.pendingStructs ?? doc.store.pendingDs)
    const wasEmpty = doc.store.clients.size === 0 && !hadGap
    const taken = new Uint8Array(records.length)
    if (isWhole) [this.#clocks, this.#deletions, this.#updates, this.#sent] = [new Map(), new Map(), [], NOTHING]
    this.#isMerging = true
    this.#isLoading = isWhole
    let logHasDeletedContent = false
    try {
      applying(doc, this.#origin, this.#onObserverError, () => {
        for (const [at, record] of records.entries()) {
          try {
            Y.applyUpdate(doc, record, this.#origin)
            taken[at] = 1
          } catch {
            // Rust reports the unreadable record, and leaves it in the log.
          }
        }
        const readable = records.filter((_, at) => taken[at])
        // If the document was empty, it now has exactly what the log has. Its snapshot then tells
        // us the log's content, which saves decoding the records again.
        if (isWhole && wasEmpty) {
          const { sv, ds } = Y.snapshot(doc)
          this.#clocks = sv
          this.#deletions = ds.clients
          // Yjs drops that content only when this transaction ends.
          logHasDeletedContent = hasDeletedContent(doc)
        } else if (isWhole) {
          // The first record is usually a snapshot, and only later ones delete content that the log has.
          this.#markSaved(readable.slice(0, 1))
          const before = sizeOf(this.#deletions)
          this.#markSaved(readable.slice(1))
          logHasDeletedContent = sizeOf(this.#deletions) > before
        } else {
          this.#markSaved(readable)
        }
      })
    } finally {
      this.#isMerging = this.#isLoading = false
    }
    if (isWhole && this.#purges) {
      const hasUnsavedDeletions = !this.has({ sv: new Map(), ds: Y.snapshot(doc).ds })
      this.#purges.onLoad(logHasDeletedContent || hasUnsavedDeletions, records.reduce((sum, { length }) => sum + length, 0))
    }
    if (hadGap || (isWhole && !wasEmpty)) this.#updates.push(this.lacking())
    return taken
  }

  /** Records that the log contains these updates. @param {Uint8Array[]} updates */
  #markSaved (updates) {
    const deletions = [this.#deletions]
    for (const update of updates) {
      const { structs, ds } = Y.decodeUpdate(update)
      deletions.push(ds.clients)
      for (const struct of structs) {
        const { id: { client, clock }, length } = struct
        const known = this.#clocks.get(client) ?? 0
        const isGap = !(struct instanceof Y.Item || struct instanceof Y.GC)
        if (!isGap && clock <= known) this.#clocks.set(client, Math.max(known, clock + length))
      }
    }
    this.#deletions = union(...deletions)
  }

  /** Returns a garbage-collected copy of the document. An undo manager keeps deleted content in the document itself. */
  #garbageCollectedCopy () { return copyOf(this.#doc, this.#doc.gc || this.#compactions > 0) }

  /**
   * Returns one update with everything that the log lacks, or no bytes if it lacks nothing.
   * `wasRefused` means that the tracker refused the last record, so this one is made as small as
   * possible.
   * @param {boolean} wasRefused
   */
  #unsaved (wasRefused) {
    let updates = this.#updates.splice(0)
    if (this.#sent !== NOTHING) updates.unshift(this.#sent)
    if (wasRefused) updates = [Y.encodeStateAsUpdate(this.#garbageCollectedCopy(), Y.encodeStateVector(this.#clocks))]
    this.#sent = NOTHING
    if (updates.length === 0 || !this.#canWrite) return NOTHING
    const update = Y.diffUpdate(merge(updates), Y.encodeStateVector(this.#clocks))
    const { structs, ds } = Y.decodeUpdate(update)
    // Items that are pending behind an unreadable record came from the log, so they are not new.
    const isNew = structs.some(({ id }) => id.clock < Y.getState(this.#doc.store, id.client)) ||
      sizeOf(union(this.#deletions, ds.clients)) > sizeOf(this.#deletions)
    if (!isNew) return NOTHING
    return this.#sent = structs.length > 0 && ds.clients.size > 0 && !wasRefused ? this.#withoutDeletedContent(update) : update
  }

  /**
   * Rebuilds an update without its deleted content. An update still contains text that a later update has deleted. Another member may have
   * compacted the log to get rid of that text, so the items are taken from the document, which has dropped it.
   * @param {Uint8Array} update
   */
  #withoutDeletedContent (update) {
    const [doc, clocks] = [this.#doc, Y.encodeStateVector(this.#doc)]
    const whole = this.lacking()
    if (doc.store.pendingStructs ?? doc.store.pendingDs) return whole
    // Combine the items of `whole` with the deletions of `update`. An encoded update consists of
    // its items and then its deletions, and an empty list of items takes one byte. We avoid the
    // deletions of `whole`, which are all that the document has ever had: they might not fit into
    // the last request of a closing tab.
    const items = whole.subarray(0, whole.length - Y.encodeStateAsUpdate(doc, clocks).length + 1)
    const deletions = Y.diffUpdate(update, clocks).subarray(1)
    const result = new Uint8Array(items.length + deletions.length)
    result.set(items)
    result.set(deletions, items.length)
    return result
  }
}
