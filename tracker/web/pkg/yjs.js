// peer/js/yjs.js
import Easypeers from "easypeers";
import { Awareness } from "y-protocols/awareness";
import { applyUpdate as applyUpdate5, snapshot as snapshot3 } from "yjs";

// peer/js/health.js
var HEALTH = /* @__PURE__ */ Symbol.for("easypeers health");
var PERMANENT_ERRORS = ["bad_record", "diverged", "too_long"];
function createHealth(isLoaded) {
  const health = {
    isLoaded,
    /** The last failure, until it is over. @type {(Error & { code?: string }) | null} */
    error: null,
    /** @type {Set<() => void>} */
    watchers: /* @__PURE__ */ new Set(),
    /** @param {Error | null} error */
    set(error) {
      health.error = error;
      for (const watcher of [...health.watchers]) watcher();
    },
    /** Tells the watchers that the document may be loaded now. @param {boolean} hasRecovered whether the last failure is over */
    progress: (hasRecovered) => health.set(hasRecovered && !PERMANENT_ERRORS.includes(health.error?.code ?? "") ? null : health.error)
  };
  return health;
}

// peer/js/yjs-deleted.js
import * as Y from "yjs";
var PURGE_DELAY_MS = 5e3;
var OTHERS_PURGE_DELAY_MS = 6e4;
var MIN_PURGE_INTERVAL_MS = 6e4;
var PURGE_BYTES_PER_MS = 2;
var hasDeletedContent = (doc) => [...doc.store.clients.values()].some((structs) => structs.some((struct) => struct.deleted && struct instanceof Y.Item && !(struct.content instanceof Y.ContentDeleted)));
function copyOf(doc, gc = doc.gc) {
  const copy = new Y.Doc({ gc });
  Y.applyUpdate(copy, Y.encodeStateAsUpdate(doc));
  return copy;
}
var updateFor = (doc, vector) => Y.encodeStateAsUpdate(doc.gc && hasDeletedContent(doc) ? copyOf(doc) : doc, vector);
var PurgeTimer = class {
  /** Whether this member is responsible for a purge that is still to come. */
  isOwed = false;
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  #timer;
  #notBefore = 0;
  #hasLoaded = false;
  #purge;
  /** @param {() => void} purge */
  constructor(purge) {
    this.#purge = purge;
  }
  /** Schedules a purge, or postpones it until editing pauses. @param {boolean} isOurs */
  onDeletion(isOurs) {
    this.isOwed ||= isOurs;
    const delay = this.isOwed ? PURGE_DELAY_MS : OTHERS_PURGE_DELAY_MS * (1 + Math.random());
    clearTimeout(this.#timer);
    this.#timer = setTimeout(this.#purge, Math.max(delay, this.#notBefore - performance.now()));
  }
  /**
   * Call this when the whole log has been loaded. Except for the first time, that is part of a purge, or follows a snapshot.
   * @param {boolean} needsPurge
   * @param {number} bytes the size of the log
   */
  onLoad(needsPurge, bytes) {
    const isFirst = !this.#hasLoaded;
    this.#hasLoaded = true;
    if (!isFirst) this.#notBefore = performance.now() + MIN_PURGE_INTERVAL_MS + bytes / PURGE_BYTES_PER_MS;
    if (needsPurge) this.onDeletion(isFirst);
    else this.stop();
  }
  stop() {
    clearTimeout(this.#timer);
    this.isOwed = false;
  }
};

// peer/js/yjs-log.js
import * as Y3 from "yjs";

// peer/js/yjs-frozen.js
var isInTransaction = (doc) => doc._transactionCleanups.length > 0;
var FrozenDoc = class {
  /**
   * @param {import('yjs').Doc} doc
   * @param {unknown} origin marks the updates of the room and the store, which need no copy
   * @param {boolean} isUnsaved whether to copy a document that is destroyed, because that one reports no more edits
   */
  constructor(doc, origin, isUnsaved) {
    this.doc = doc;
    const copy = () => {
      this.release();
      this.doc = copyOf(doc);
    };
    const onTransaction = (transaction) => transaction.origin === origin || copy();
    this.release = () => {
      doc.off("beforeTransaction", onTransaction);
      doc.off("destroy", copy);
    };
    doc.on("beforeTransaction", onTransaction);
    if (isUnsaved) doc.on("destroy", copy);
    if (doc._transaction || isUnsaved && doc.isDestroyed !== false) copy();
  }
};

// peer/js/yjs-merge.js
import * as Y2 from "yjs";
function merge(updates) {
  const half = updates.length >> 1;
  return Y2.mergeUpdates(updates.length <= 16 ? updates : [merge(updates.slice(0, half)), merge(updates.slice(half))]);
}
function applying(doc, origin, onObserverError, work) {
  let isApplied = false;
  try {
    Y2.transact(doc, () => {
      work();
      isApplied = true;
    }, origin, false);
  } catch (error) {
    if (!isApplied) throw error;
    onObserverError(error);
  }
}

// peer/js/yjs-log.js
var NOTHING = new Uint8Array();
function union(...all) {
  const result = /* @__PURE__ */ new Map();
  for (const client of new Set(all.flatMap((deletions) => [...deletions.keys()]))) {
    const ranges = [];
    for (const { clock, len } of all.flatMap((deletions) => deletions.get(client) ?? []).sort((one, other) => one.clock - other.clock)) {
      const last = ranges.at(-1);
      if (last && clock <= last.clock + last.len) last.len = Math.max(last.len, clock + len - last.clock);
      else ranges.push({ clock, len });
    }
    result.set(client, ranges);
  }
  return result;
}
var sizeOf = (deletions) => [...deletions.values()].flat().reduce((sum, { len }) => sum + len, 0);
function split(data) {
  const view = new DataView(data.buffer, data.byteOffset, data.length);
  const records = [];
  for (let at = 1; at < data.length; at += 4 + view.getUint32(at)) records.push(data.subarray(at + 4, at + 4 + view.getUint32(at)));
  return records;
}
var YjsLog = class {
  /** Has the application's document, and after `close` what that was at the time. @type {{ doc: Y.Doc }} */
  #source;
  #origin;
  /** The clock of each client in the log. @type {Map<number, number>} */
  #clocks = /* @__PURE__ */ new Map();
  /** The deletions in the log. @type {Deletions} */
  #deletions = /* @__PURE__ */ new Map();
  /** The updates that the log may lack. @type {Uint8Array[]} */
  #updates = [];
  /** The merged update that is being appended to the log. @type {Uint8Array} */
  #sent = NOTHING;
  /** Whether records from the log are being applied, whose updates need no saving. */
  #isMerging = false;
  /** Whether those records are the whole log. */
  #isLoading = false;
  #isClosed = false;
  #hasGained = false;
  /** The number of calls of `compact` that are in progress. */
  #compactions = 0;
  /** Removes deleted content from the log. Only a writer has one, and only if the document does not keep its history. @type {PurgeTimer | undefined} */
  #purges;
  #kept;
  #canWrite;
  #onObserverError;
  /**
   * @param {Y.Doc} doc
   * @param {unknown} origin the origin that marks the updates of other members
   * @param {import('./kept-document.js').KeptDocument} kept
   * @param {(error: unknown) => void} onObserverError
   * @param {boolean} canWrite
   */
  constructor(doc, origin, kept, onObserverError, canWrite) {
    this.#kept = kept;
    this.#canWrite = canWrite;
    this.#onObserverError = onObserverError;
    this.#source = { doc };
    this.#origin = origin;
    if (canWrite && doc.gc) this.#purges = new PurgeTimer(() => kept.compact().catch(() => {
    }));
    const onUpdate = (update, from, _doc, { deleteSet }) => {
      if (deleteSet.clients.size > 0 && !this.#isLoading) this.#purges?.onDeletion(from !== origin);
      this.#hasGained ||= from === origin && this.#isMerging;
      if (from === origin ? this.#isMerging : !canWrite) return;
      if (this.#isClosed) return from === origin || kept.changed();
      this.#updates.push(update);
      if (from === origin) kept.noticed();
      else kept.changed();
    };
    doc.on("update", onUpdate);
    this.forget = () => doc.off("update", onUpdate);
    if (canWrite && doc.store.clients.size > 0) kept.changed();
  }
  get #doc() {
    return this.#source.doc;
  }
  /** Saves the last changes, and resolves to whether that has worked. Later edits only make `saved` false. */
  close() {
    if (this.#canWrite && !this.#isClosed && isInTransaction(this.#doc)) {
      this.#updates.push(this.lacking());
      this.#kept.changed();
    }
    this.#isClosed = true;
    const needsPurge = !!this.#purges?.isOwed;
    this.#purges?.stop();
    this.#purges = void 0;
    if (!this.#canWrite) return this.#kept.close();
    const frozen = this.#source = new FrozenDoc(this.#doc, this.#origin, needsPurge || this.#compactions > 0 || !this.#kept.isSaved);
    return this.#kept.close(needsPurge).finally(frozen.release);
  }
  /** Finishes closing with a copy of the document, so that nothing from the log reaches the original. @param {Y.Doc} doc */
  useCopy(doc) {
    this.#source = { doc };
  }
  /** Whether loading from the log has changed the document since the last call. */
  takeGain() {
    const hasGained = this.#hasGained;
    this.#hasGained = false;
    return hasGained;
  }
  /** Returns an update with everything that the log is not known to have. */
  lacking() {
    return Y3.encodeStateAsUpdate(this.#doc, Y3.encodeStateVector(this.#clocks));
  }
  /** Applies the edits that an earlier visit could not save. They are sent and saved like local ones. @param {Uint8Array} update */
  restore(update) {
    applying(this.#doc, this, this.#onObserverError, () => Y3.applyUpdate(this.#doc, update, this));
  }
  /** Whether the log has all that the document had at this snapshot. @param {Y.Snapshot} snapshot */
  has({ sv, ds }) {
    return [...sv].every(([client, clock]) => clock <= (this.#clocks.get(client) ?? 0)) && sizeOf(union(this.#deletions, ds.clients)) === sizeOf(this.#deletions);
  }
  /**
   * Replaces the log with a snapshot that omits deleted content, even if the document itself keeps
   * that content because of `gc: false`.
   */
  async compact() {
    this.#compactions++;
    await this.#kept.compact().finally(() => this.#compactions--);
  }
  /**
   * Answers a request from Rust. `load` brings the whole log and `merge` further records. `unsaved`
   * asks for the next record, `snapshot` for the whole document, and `appended` confirms that the
   * last record is saved.
   * @param {string} question @param {Uint8Array} data
   */
  answer(question, data) {
    if (question === "load" || question === "merge") return this.#merge(split(data), question === "load");
    if (question === "unsaved") return this.#unsaved(data[0] === 1);
    if (question === "snapshot") return Y3.encodeStateAsUpdate(this.#garbageCollectedCopy());
    if (this.#sent !== NOTHING) this.#markSaved([this.#sent]);
    this.#sent = NOTHING;
    return NOTHING;
  }
  /**
   * Applies records to the document, and returns a byte for each record, which is 1 if Yjs could read it.
   * @param {Uint8Array[]} records
   * @param {boolean} isWhole whether the records are the whole log, so that they replace what we knew about it
   */
  #merge(records, isWhole) {
    const doc = this.#doc;
    const hadGap = Boolean(doc.store.pendingStructs ?? doc.store.pendingDs);
    const wasEmpty = doc.store.clients.size === 0 && !hadGap;
    const taken = new Uint8Array(records.length);
    if (isWhole) [this.#clocks, this.#deletions, this.#updates, this.#sent] = [/* @__PURE__ */ new Map(), /* @__PURE__ */ new Map(), [], NOTHING];
    this.#isMerging = true;
    this.#isLoading = isWhole;
    let logHasDeletedContent = false;
    try {
      applying(doc, this.#origin, this.#onObserverError, () => {
        for (const [at, record] of records.entries()) {
          try {
            Y3.applyUpdate(doc, record, this.#origin);
            taken[at] = 1;
          } catch {
          }
        }
        const readable = records.filter((_, at) => taken[at]);
        if (isWhole && wasEmpty) {
          const { sv, ds } = Y3.snapshot(doc);
          this.#clocks = sv;
          this.#deletions = ds.clients;
          logHasDeletedContent = hasDeletedContent(doc);
        } else if (isWhole) {
          this.#markSaved(readable.slice(0, 1));
          const before = sizeOf(this.#deletions);
          this.#markSaved(readable.slice(1));
          logHasDeletedContent = sizeOf(this.#deletions) > before;
        } else {
          this.#markSaved(readable);
        }
      });
    } finally {
      this.#isMerging = this.#isLoading = false;
    }
    if (isWhole && this.#purges) {
      const hasUnsavedDeletions = !this.has({ sv: /* @__PURE__ */ new Map(), ds: Y3.snapshot(doc).ds });
      this.#purges.onLoad(logHasDeletedContent || hasUnsavedDeletions, records.reduce((sum, { length }) => sum + length, 0));
    }
    if (hadGap || isWhole && !wasEmpty) this.#updates.push(this.lacking());
    return taken;
  }
  /** Records that the log contains these updates. @param {Uint8Array[]} updates */
  #markSaved(updates) {
    const deletions = [this.#deletions];
    for (const update of updates) {
      const { structs, ds } = Y3.decodeUpdate(update);
      deletions.push(ds.clients);
      for (const struct of structs) {
        const { id: { client, clock }, length } = struct;
        const known = this.#clocks.get(client) ?? 0;
        const isGap = !(struct instanceof Y3.Item || struct instanceof Y3.GC);
        if (!isGap && clock <= known) this.#clocks.set(client, Math.max(known, clock + length));
      }
    }
    this.#deletions = union(...deletions);
  }
  /** Returns a garbage-collected copy of the document. An undo manager keeps deleted content in the document itself. */
  #garbageCollectedCopy() {
    return copyOf(this.#doc, this.#doc.gc || this.#compactions > 0);
  }
  /**
   * Returns one update with everything that the log lacks, or no bytes if it lacks nothing.
   * `wasRefused` means that the tracker refused the last record, so this one is made as small as
   * possible.
   * @param {boolean} wasRefused
   */
  #unsaved(wasRefused) {
    let updates = this.#updates.splice(0);
    if (this.#sent !== NOTHING) updates.unshift(this.#sent);
    if (wasRefused) updates = [Y3.encodeStateAsUpdate(this.#garbageCollectedCopy(), Y3.encodeStateVector(this.#clocks))];
    this.#sent = NOTHING;
    if (updates.length === 0 || !this.#canWrite) return NOTHING;
    const update = Y3.diffUpdate(merge(updates), Y3.encodeStateVector(this.#clocks));
    const { structs, ds } = Y3.decodeUpdate(update);
    const isNew = structs.some(({ id }) => id.clock < Y3.getState(this.#doc.store, id.client)) || sizeOf(union(this.#deletions, ds.clients)) > sizeOf(this.#deletions);
    if (!isNew) return NOTHING;
    return this.#sent = structs.length > 0 && ds.clients.size > 0 && !wasRefused ? this.#withoutDeletedContent(update) : update;
  }
  /**
   * Rebuilds an update without its deleted content. An update still contains text that a later update has deleted. Another member may have
   * compacted the log to get rid of that text, so the items are taken from the document, which has dropped it.
   * @param {Uint8Array} update
   */
  #withoutDeletedContent(update) {
    const [doc, clocks] = [this.#doc, Y3.encodeStateVector(this.#doc)];
    const whole = this.lacking();
    if (doc.store.pendingStructs ?? doc.store.pendingDs) return whole;
    const items = whole.subarray(0, whole.length - Y3.encodeStateAsUpdate(doc, clocks).length + 1);
    const deletions = Y3.diffUpdate(update, clocks).subarray(1);
    const result = new Uint8Array(items.length + deletions.length);
    result.set(items);
    result.set(deletions, items.length);
    return result;
  }
};

// peer/js/yjs-roles.js
var withRefusedEdits = /* @__PURE__ */ new WeakMap();
var Roles = class {
  #peer;
  /** The first digits of the room's public key, which follow `view1-` in the view key. */
  #keyPrefix;
  /** @param {import('easypeers').Easypeers} peer */
  constructor(peer) {
    this.#peer = peer;
    this.#keyPrefix = peer.viewKey?.slice(6, 38);
    this.hasKey = !!this.#keyPrefix;
    this.canWrite = peer.canWrite;
  }
  /** The other members that can write. */
  writers() {
    return this.#peer.members().filter(({ canWrite }) => canWrite).map(({ address }) => address);
  }
  /**
   * Returns the `meta` that binds an edit to this room. Without it, a viewer could replay edits that a writer has signed in another topic.
   * @param {number[]} hash the hash of the document, in a message for viewers
   */
  meta(...hash) {
    return this.#keyPrefix && [this.#peer.identifier + this.#keyPrefix, ...hash];
  }
  /** Whether edits come from a writer, and are meant for this room. @param {Context} facts */
  accepts({ canWrite, meta }) {
    return !this.hasKey || canWrite && Array.isArray(meta) && meta[0] === this.meta()?.[0];
  }
  /** Returns the document's hash from an accepted message, if the message has one. @param {Context} facts @returns {number | undefined} */
  hashIn({ meta }) {
    return this.hasKey ? (
      /** @type {number[]} */
      meta[1]
    ) : void 0;
  }
};

// peer/js/yjs-session.js
import { applyAwarenessUpdate, encodeAwarenessUpdate, removeAwarenessStates } from "y-protocols/awareness";
import * as Y4 from "yjs";

// peer/js/yjs-initial-sync.js
var EARLIER_NEWCOMER_TIMEOUT_MS = 15e3;
var InitialSync = class {
  /** Members whose documents we have. @type {Set<string>} */
  #compared = /* @__PURE__ */ new Set();
  /** Members that have the document open, and whether each has said that it is synced. @type {Map<string, boolean>} */
  #editors = /* @__PURE__ */ new Map();
  /** @type {number | undefined} */
  #waitsSince;
  /**
   * Records whether we have everything that this member's document has.
   * @param {string} address @param {boolean} isSame
   */
  compared(address, isSame) {
    this.#compared[isSame ? "add" : "delete"](address);
  }
  /**
   * Records that a member has the document open.
   * @param {string} address @param {boolean} [isNewcomer] omitted if the member has only requested or sent the document
   */
  met(address, isNewcomer) {
    if (isNewcomer !== void 0 || !this.#editors.has(address)) this.#editors.set(address, isNewcomer === false);
  }
  /** Whether we have the document of a member that is not a newcomer. */
  get hasSyncedSource() {
    return [...this.#editors].some(([address, isSynced]) => isSynced && this.#compared.has(address));
  }
  /** The other newcomers, which may be waiting for us. */
  get newcomers() {
    return [...this.#editors].filter(([, isSynced]) => !isSynced).map(([address]) => address);
  }
  /**
   * Returns the members that we have yet to compare with (`unasked`), and the newcomers that have
   * to finish before us (`awaited`). The initial sync is done when both lists are empty.
   * @param {string[]} members
   * @param {string[]} earlier the members that joined before us
   */
  missing(members, earlier) {
    if (this.hasSyncedSource) return { unasked: [], awaited: [] };
    this.#waitsSince ??= performance.now();
    const mayWait = performance.now() - this.#waitsSince < EARLIER_NEWCOMER_TIMEOUT_MS;
    return {
      unasked: members.filter((address) => !this.#compared.has(address)),
      awaited: earlier.filter((address) => mayWait && this.#editors.get(address) === false)
    };
  }
};

// peer/js/yjs-throttle.js
var Throttle = class {
  #isAsked = false;
  #isBusy = false;
  #work;
  #intervalMs;
  /** @param {number} intervalMs @param {() => unknown} work */
  constructor(intervalMs, work) {
    this.#work = work;
    this.#intervalMs = intervalMs;
  }
  async ask() {
    this.#isAsked = true;
    if (this.#isBusy) return;
    this.#isBusy = true;
    await void 0;
    while (this.#isAsked) {
      this.#isAsked = false;
      await Promise.all([this.#work(), new Promise((resolve) => setTimeout(resolve, this.#intervalMs))]);
    }
    this.#isBusy = false;
  }
};

// peer/js/yjs-session.js
var EDIT_INTERVAL_MS = 25;
var MAX_BROADCAST_BYTES = 2 ** 14;
var MIN_COMPARE_INTERVAL_MS = 500;
var ROUTINE_COMPARE_INTERVAL_MS = 3e4;
var BACKLOG_MS = 1e3;
var FETCH_TIMEOUT_MS = 12e4;
var GREETERS_PER_NEWCOMER = 3;
var INITIAL_SYNC_POLL_MS = 200;
var HEAD_START_MS = 100;
var MISMATCH_RECHECK_MS = 1e3;
var UNKNOWN_HASH = -1;
var MAX_HANDOVER_ATTEMPTS = 3;
var ignore = () => {
};
var hashOf = (doc) => Y4.encodeSnapshot(Y4.snapshot(doc)).reduce((hash, byte) => Math.imul(hash ^ byte, 16777619), 2166136261) >>> 0;
var isEmpty = (doc) => doc.store.clients.size === 0;
var Session = class {
  #provider;
  #peer;
  #name;
  /** The three channels: for updates, for awareness states, and for hashes (see `State`). */
  #edits;
  #presence;
  #states;
  #roles;
  /**
   * The writer's hash for which this viewer has last fetched. It prevents repeated fetches, because
   * the viewer's own hash may differ from it permanently.
   * @type {number | undefined}
   */
  #fetchedFor;
  /**
   * Set if this viewer's hash still differs after a fetch. It holds the writer's hash, and whether the writer has been asked again since.
   * @type {{ hash: number, isAsked: boolean, timer: ReturnType<typeof setTimeout> } | undefined}
   */
  #mismatch;
  #hasDiverged = false;
  /** Members whose documents are too large to fetch, with the hashes that they had at the time. @type {Map<string, number>} */
  #tooLong = /* @__PURE__ */ new Map();
  /** Whether our awareness state has changed since it was last broadcast, or a member has joined that has not received it. */
  #hasUnsentPresence = true;
  /** The neighbours according to the events `connect` and `disconnect`, which may be ahead of `peers()`. @type {Set<string>} */
  #neighbours;
  /** Local updates that wait for the next broadcast. @type {Uint8Array[]} */
  #waiting = [];
  /** Members that have this document open, with their Yjs client ids as far as known. @type {Map<string, number | undefined>} */
  #editors = /* @__PURE__ */ new Map();
  /** What editors are known to have: a state vector, and the hash if it was ours. @type {Map<string, { vector: Uint8Array, hash?: number }>} */
  #known = /* @__PURE__ */ new Map();
  /** Members whose documents differ, with their hashes. @type {Map<string, number>} */
  #differing = /* @__PURE__ */ new Map();
  /** The fetch in progress. @type {{ from: string, stop: AbortController } | null} */
  #fetching = null;
  /** The document's hash, until it changes. @type {number | null} */
  #hash = null;
  /** Runs while a received edit depends on another that has not arrived. @type {ReturnType<typeof setTimeout> | undefined} */
  #gapTimer;
  /** How often the document has changed. */
  #changes = 0;
  /** Since when each author's edits have changed nothing. @type {Map<string, number>} */
  #obsoleteSince = /* @__PURE__ */ new Map();
  #isOpen = true;
  /** Set while this peer is a newcomer. A peer without links remains a newcomer. @type {InitialSync | null} */
  #initialSync = new InitialSync();
  /** The peer's round of resynchronisation, and whether the document has become current in that round. */
  #round;
  #isCurrent = false;
  /**
   * Pending for `HEAD_START_MS` after an empty document has become current. Hashes and answers to
   * fetches wait for it.
   * @type {Promise<void> | null}
   */
  #headStart = null;
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  #pollTimer;
  /** Whether there have been local edits, or edits that were handed over, since the document last matched another member's. */
  #hasEdits;
  /** False until the code that opened the document has had its turn to add listeners. */
  #hasStarted = false;
  /** @type {(() => unknown)[]} */
  #cleanups = [];
  #broadcast = new Throttle(EDIT_INTERVAL_MS, () => this.#sendEdits());
  #compare = new Throttle(MIN_COMPARE_INTERVAL_MS, () => this.#compareNow());
  #report;
  /**
   * @param {EasypeersProvider} provider
   * @param {Easypeers} peer
   * @param {string} name
   * @param {Report} report
   */
  constructor(provider, peer, name, report) {
    const { doc, awareness } = provider;
    this.#provider = provider;
    this.#peer = peer;
    this.#name = name;
    this.#report = report;
    this.#roles = new Roles(peer);
    this.#round = report.standing().round;
    this.#hasEdits = !isEmpty(doc);
    this.#neighbours = new Set(peer.peers().map(({ address }) => address));
    this.#edits = peer.channel(`${name} edits`);
    this.#presence = peer.channel(`${name} awareness`);
    this.#states = peer.channel(`${name} state`);
    for (const channel of [this.#edits, this.#presence, this.#states]) report.skipBacklog(channel.name);
    this.#cleanups.push(peer.handle(name, async (vector, { from, canWrite }) => {
      if (!this.#roles.canWrite) throw new Error("a viewer passes no document on");
      this.#initialSync?.met(from);
      if (this.#headStart) await this.#headStart;
      const update = updateFor(provider.doc, vector);
      if (canWrite) this.#known.set(from, { vector });
      return update;
    }));
    this.#receive(this.#edits, (update, context) => this.#roles.accepts(context) && this.#onEdits(update, context));
    this.#receive(this.#presence, (update, { from, meta }) => this.#onPresence(update, from, meta));
    this.#receive(this.#states, (state, context) => this.#onState(state, context));
    this.#listen(peer, "connect", (address) => this.#onLink(address));
    this.#listen(peer, "disconnect", (address) => this.#onLinkLost(address));
    this.#listen(peer, "join", () => {
      this.#hasUnsentPresence = true;
      this.look();
    });
    this.#listen(peer, "leave", ({ address }) => this.#onLeave(address));
    this.#listen(peer, "lagged", () => this.#compare.ask());
    this.#listen(doc, "update", (update, origin) => this.#onUpdate(update, origin));
    this.#listen(awareness, "change", () => {
      this.#hasUnsentPresence = true;
    });
    this.#listen(awareness, "update", ({ added, updated, removed }) => {
      const isWanted = this.#hasUnsentPresence || this.#editors.size > 0;
      if (isWanted && [...added, ...updated, ...removed].includes(awareness.clientID)) this.#sendPresence(awareness.getStates());
    });
    const interval = setInterval(() => this.#roles.canWrite && this.#editors.size > 0 && this.#compareNow(true), ROUTINE_COMPARE_INTERVAL_MS);
    this.#cleanups.push(() => clearInterval(interval));
    queueMicrotask(() => {
      this.#hasStarted = true;
      this.look();
    });
    this.#introduce();
    for (const address of this.neighbours()) this.#sendHash(address, "greeting");
  }
  /**
   * Ends the session, and resolves to whether another member has all of the document.
   * @param {boolean} peerStays whether the peer stays in the room. If it does not, its `leave` removes our awareness state
   * @param {boolean} handsOver false for a document that has been erased
   */
  close(peerStays, handsOver) {
    const { awareness } = this.#provider;
    this.#sendEdits();
    if (isInTransaction(this.#provider.doc)) [this.#hash, this.#hasEdits] = [null, true];
    const handedOver = handsOver && this.#handOver();
    if (peerStays) this.#sendPresence(/* @__PURE__ */ new Map());
    this.#isOpen = false;
    this.#neighbours.clear();
    this.#endGap();
    clearTimeout(this.#pollTimer);
    clearTimeout(this.#mismatch?.timer);
    this.#fetching?.stop.abort();
    for (const cleanup of this.#cleanups) cleanup();
    const others = [...awareness.getStates().keys()].filter((id) => id !== awareness.clientID);
    try {
      removeAwarenessStates(awareness, others, this.#provider);
    } catch (error) {
      this.#report.thrown(error);
    }
    for (const id of others) awareness.meta.delete(id);
    return handedOver;
  }
  /**
   * Sends our edits to another member before we leave. Large edits are not broadcast, and nobody
   * could fetch them afterwards. Resolves to true if a member has them, or we have none to send.
   */
  async #handOver() {
    if (!this.#roles.canWrite) return true;
    const editors = this.#roles.hasKey ? this.#roles.writers().filter((address) => this.#editors.has(address)) : [...this.#editors.keys()];
    if (isEmpty(this.#provider.doc) || !this.#hasEdits && this.#known.size > 0 || editors.some((address) => this.#known.get(address)?.hash === this.#ourHash())) return true;
    const candidates = /* @__PURE__ */ new Set([...editors.filter((address) => this.#neighbours.has(address)), ...editors]);
    const frozen = candidates.size > 1 ? new FrozenDoc(this.#provider.doc, this.#provider, true) : void 0;
    return this.#offer([...candidates], frozen ?? this.#provider).finally(frozen?.release);
  }
  /** Tries these members in turn, and resolves to whether one has taken the document. @param {string[]} candidates @param {{ doc: Y.Doc }} source */
  async #offer(candidates, source) {
    let failure2;
    for (const [at, to] of candidates.slice(0, MAX_HANDOVER_ATTEMPTS).entries()) {
      if (at > 0 && !this.#isMember(to)) continue;
      try {
        const { doc } = source;
        const vector = Y4.encodeStateVector(doc);
        const { result } = await this.#edits.send(updateFor(doc, this.#known.get(to)?.vector), { to, meta: this.#roles.meta() });
        if (result !== "delivered") throw new Error(`the receipt of ${to} is "${result}"`);
        await this.#peer.request(to, this.#name, vector);
        return true;
      } catch (error) {
        if (this.#isMember(to) && !["left", "no_handler", "handler_failed"].includes(
          /** @type {any} */
          error.code
        )) failure2 = error;
      }
    }
    if (failure2 && this.#hasEdits) this.#report.error(new Error(`cannot hand the document "${this.#name}" to another member, who may lack its last edits`, { cause: failure2 }));
    return false;
  }
  /** @param {string} address */
  #isMember(address) {
    return this.#peer.members().some((member) => member.address === address);
  }
  /** Schedules a comparison, because other members may lack what the document has gained. */
  compare() {
    if (this.#roles.canWrite) this.#compare.ask();
  }
  /** Whether the document is up to date. This asks the peer, because only the peer knows at once that the device has slept. */
  get isCurrent() {
    const { round, isIn } = this.#report.standing();
    return this.#isCurrent && isIn && round === this.#round && this.#report.hasStore();
  }
  /** Whether the document has everything that an earlier member had. */
  get isSynced() {
    return !this.#initialSync;
  }
  /** Whether some member's document is too large to fetch in one response. */
  get isTooLong() {
    return this.#tooLong.size > 0;
  }
  /** @param {Uint8Array} update */
  #apply(update) {
    const { doc } = this.#provider;
    applying(doc, this.#provider, this.#report.thrown, () => Y4.applyUpdate(doc, update, this.#provider));
  }
  neighbours() {
    return [...this.#neighbours];
  }
  /** @param {{ on: Function, off: Function }} source @param {string} event @param {(...values: any[]) => unknown} listener */
  #listen(source, event, listener) {
    source.on(event, listener);
    this.#cleanups.push(() => source.off(event, listener));
  }
  /**
   * Listens to a channel and reports unreadable messages. Any member can send anything, and Yjs throws if it cannot read an update.
   * @param {{ on: Function, off: Function }} channel
   * @param {(value: any, context: import('easypeers').ChannelContext) => unknown} listener
   */
  #receive(channel, listener) {
    this.#listen(channel, "message", (value, context) => {
      try {
        listener(value, context);
      } catch (cause) {
        this.#report.error(new Error(`cannot read what ${context.from} sent for the document "${this.#name}"`, { cause }), false);
      }
    });
  }
  // ---------------------------------------------------------------- edits
  /** @param {Uint8Array} update @param {unknown} origin */
  #onUpdate(update, origin) {
    this.#hash = null;
    this.#changes++;
    if (origin === this.#provider || !this.#roles.canWrite) return;
    this.#hasEdits = true;
    if (update.length > MAX_BROADCAST_BYTES) return void this.#compare.ask();
    this.#waiting.push(update);
    this.#broadcast.ask();
  }
  async #sendEdits() {
    const updates = this.#waiting.splice(0);
    if (updates.length === 0 || this.#neighbours.size === 0) return;
    await this.#edits.send(merge(updates), { meta: this.#roles.meta() }).catch(() => {
      this.#compare.ask();
    });
  }
  /**
   * Applies received edits. Those in a direct message were handed over by a member that is leaving.
   * A message with a hash has no edits, and is a writer's broadcast for viewers to compare with.
   * @param {Uint8Array} update
   * @param {import('easypeers').ChannelContext} context
   */
  #onEdits(update, context) {
    const { doc } = this.#provider;
    const hash = this.#roles.hashIn(context);
    if (hash !== void 0) return this.#roles.canWrite ? void 0 : this.#onState({ kind: "reply", hash }, context);
    const changes = this.#changes;
    this.#apply(update);
    this.#noteBacklog(context.from, this.#changes === changes);
    if (context.direct) {
      this.#hasEdits = true;
      this.#compare.ask();
    }
    if (!doc.store.pendingStructs && !doc.store.pendingDs) return this.#endGap();
    this.#gapTimer ??= setTimeout(() => {
      this.#endGap();
      this.#compare.ask();
    }, MIN_COMPARE_INTERVAL_MS);
  }
  /**
   * Compares if an author's edits keep bringing nothing new. We have then fetched the document after
   * an absence, and that author's new edits wait behind the broadcasts that we have missed.
   * @param {string} author @param {boolean} isObsolete
   */
  #noteBacklog(author, isObsolete) {
    if (!isObsolete) return void this.#obsoleteSince.delete(author);
    const now = performance.now();
    const since = this.#obsoleteSince.get(author) ?? now;
    this.#obsoleteSince.set(author, since);
    if (now - since >= BACKLOG_MS) this.#compare.ask();
  }
  #endGap() {
    clearTimeout(this.#gapTimer);
    this.#gapTimer = void 0;
  }
  // ---------------------------------------------------------------- comparisons
  #ourHash() {
    return this.#hash ??= hashOf(this.#provider.doc);
  }
  /** Returns the bystanders, which are the neighbours that forward broadcasts but do not have this document open. */
  #bystanders() {
    return this.neighbours().filter((address) => !this.#editors.has(address));
  }
  /**
   * Returns the members to compare with: the neighbours, and for each bystander among them a random editor further away. In a room with a
   * key, viewers count as bystanders too.
   * A viewer itself compares with one random writer.
   */
  #partners() {
    const all = this.#roles.hasKey ? this.#roles.writers() : [...this.#editors.keys()];
    if (!this.#roles.canWrite) return all.splice(Math.random() * all.length, 1);
    const near = this.neighbours().filter((address) => !this.#roles.hasKey || all.includes(address));
    const others = all.filter((address) => !this.#neighbours.has(address));
    const bystanders = this.neighbours().filter((address) => !this.#editors.has(address) || !near.includes(address));
    return [...near, ...bystanders.flatMap(() => others.splice(Math.random() * others.length, 1))];
  }
  /**
   * Sends our hash to the members that we compare with. A routine comparison leaves out neighbours
   * that have never answered for this document.
   */
  #compareNow(isRoutine = false) {
    if (!this.#isOpen) return;
    for (const address of this.#partners()) if (!isRoutine || this.#editors.has(address)) this.#sendHash(address, "news");
    if (!this.#roles.hasKey || !this.#roles.canWrite || this.#initialSync) return;
    this.#sendEdits();
    this.#edits.send(new Uint8Array(), { meta: this.#roles.meta(this.#ourHash()) }).catch(ignore);
  }
  /** @param {string} to @param {State['kind']} kind @param {State['clients']} [clients] */
  #sendHash(to, kind, clients) {
    if (this.#headStart) return void this.#headStart.then(() => {
      if (this.#isOpen) this.#sendHash(to, kind, clients);
    });
    this.#states.send({ kind, hash: this.#ourHash(), ...clients && { clients }, ...this.#initialSync && { fresh: true } }, { to }).catch(ignore);
  }
  /**
   * Handles another member's hash. It replies if a reply is due, and fetches from a writer whose
   * hash differs.
   * @param {State} state @param {import('easypeers').ChannelContext} context
   */
  #onState({ kind, hash, clients = [], fresh }, { from, canWrite }) {
    if (!this.#editors.has(from)) this.#editors.set(from, void 0);
    for (const [address, id] of clients) {
      if (address !== this.#peer.address) this.#editors.set(address, this.#editors.get(address) ?? id);
    }
    const differs = hash !== this.#ourHash();
    if (kind === "greeting") this.#known.delete(from);
    if (kind === "greeting") this.#welcome(from);
    else if (kind === "news" && differs && this.#roles.canWrite) this.#sendHash(from, "reply");
    this.#initialSync?.met(from, !!fresh || !canWrite);
    if (!canWrite) return;
    if (this.#mismatch?.isAsked && this.#mismatch.hash === hash && differs) this.#onDiverged();
    this.#initialSync?.compared(from, !differs);
    this.#hasEdits &&= differs;
    if (differs) this.#differing.set(from, hash);
    else this.#known.set(from, { vector: Y4.encodeStateVector(this.#provider.doc), hash });
    if (!this.#fetching) this.#fetchAll();
  }
  /**
   * Fetches from each member in `#differing`, one at a time. A member whose hash is unknown is
   * asked only while we are a newcomer without a synced source.
   */
  async #fetchAll() {
    for (const [from, hash] of this.#differing) {
      if (this.#waitsForStore()) break;
      const initialSync = this.#initialSync;
      this.#differing.delete(from);
      if (!this.#isOpen || hash === UNKNOWN_HASH && initialSync?.hasSyncedSource !== false) continue;
      if (this.#tooLong.has(from) && (hash === UNKNOWN_HASH || hash === this.#tooLong.get(from))) continue;
      const hasAll = hash === this.#ourHash() || hash === this.#fetchedFor || await this.#fetch(from, hash);
      if (hasAll && !this.#roles.canWrite && hash !== UNKNOWN_HASH) this.#onFetchedAsViewer(from, hash);
      if (hasAll && !this.#differing.has(from)) initialSync?.compared(from, true);
    }
    this.#fetching = null;
    this.look();
  }
  /**
   * We now have all that the writer had at this hash. If ours differs, either the writer has moved on, or we have content that it lacks.
   * @param {string} from
   * @param {number} hash
   */
  #onFetchedAsViewer(from, hash) {
    if (hash === this.#fetchedFor) return;
    this.#fetchedFor = hash;
    clearTimeout(this.#mismatch?.timer);
    this.#mismatch = void 0;
    const isFinal = this.#isOpen && !this.#report.isKept() && this.#roles.writers().length === 1;
    if (hash === this.#ourHash() || !isFinal || this.#hasDiverged || this.#report.hasStrayEdits()) return;
    const ask = () => {
      if (this.#mismatch) this.#mismatch.isAsked = true;
      this.#sendHash(from, "news");
    };
    this.#mismatch = { hash, isAsked: false, timer: setTimeout(ask, MISMATCH_RECHECK_MS) };
  }
  /**
   * Reports that this viewer's hash still differs from the writer's unchanged one, after a fetch
   * and a second comparison.
   */
  #onDiverged() {
    this.#hasDiverged = true;
    this.#mismatch = void 0;
    const message = `this viewer has content of the document "${this.#name}" that the writer lacks, perhaps because the writer has reloaded. Open the document in a new Y.Doc, or use "keep"`;
    this.#report.error(Object.assign(new Error(message), { code: "diverged" }));
  }
  /** A viewer loads from the store first, because the store has the bandwidth for a large audience and a writer does not. */
  #waitsForStore() {
    return !this.#roles.canWrite && this.#report.awaitsStore();
  }
  /** Starts over if the peer has begun to resynchronise, and takes the next step of a newcomer's initial sync. */
  look() {
    if (!this.#isOpen || !this.#hasStarted) return;
    const { round, isIn, earlier } = this.#report.standing();
    if (round !== this.#round) {
      [this.#round, this.#isCurrent, this.#initialSync] = [round, false, new InitialSync()];
      for (const address of this.neighbours()) this.#sendHash(address, "greeting");
    }
    if (!this.#roles.canWrite && this.#differing.size > 0 && !this.#fetching && !this.#waitsForStore()) this.#fetchAll();
    const members = () => this.#roles.canWrite ? this.#roles.writers() : earlier;
    if (this.#initialSync && !this.#fetching && this.#report.hasStore() && (isIn || this.#initialSync.hasSyncedSource)) {
      this.#advanceInitialSync(this.#initialSync, members(), earlier);
    }
    this.#report.progress();
  }
  /**
   * Finishes the initial sync if no member is left to wait for, and otherwise schedules another
   * poll of those members. A peer that is alone becomes current, but remains a newcomer.
   * @param {InitialSync} initialSync @param {string[]} members @param {string[]} earlier
   */
  #advanceInitialSync(initialSync, members, earlier) {
    const { unasked, awaited } = initialSync.missing(members, earlier);
    if (unasked.length + awaited.length > 0) {
      this.#pollTimer ??= setTimeout(() => {
        this.#pollTimer = void 0;
        const now = this.#initialSync?.missing(this.#roles.writers(), this.#report.standing().earlier);
        for (const address of now?.awaited ?? []) if (!this.#neighbours.has(address)) this.#sendHash(address, "greeting");
        for (const address of now?.unasked ?? []) if (!this.#differing.has(address)) this.#differing.set(address, UNKNOWN_HASH);
        if (!this.#fetching && this.#neighbours.size > 0) this.#fetchAll();
      }, INITIAL_SYNC_POLL_MS);
      return;
    }
    const hasCompany = this.#neighbours.size > 0 && (members.length > 0 || initialSync.hasSyncedSource || this.#roles.canWrite && this.#peer.members().length > 0);
    if (isEmpty(this.#provider.doc) && (hasCompany || !this.#isCurrent)) {
      const headStart = this.#headStart = new Promise((resolve) => setTimeout(resolve, HEAD_START_MS)).then(() => {
        if (this.#headStart === headStart) this.#headStart = null;
      });
    }
    this.#isCurrent = true;
    if (!hasCompany) return void (this.#initialSync = new InitialSync());
    this.#initialSync = null;
    for (const address of initialSync.newcomers) this.#sendHash(address, "news");
    if (this.#roles.hasKey) this.compare();
  }
  /**
   * Fetches what we lack from a member, and resolves to whether we now have everything that it had.
   * @param {string} from
   * @param {number} hash
   */
  async #fetch(from, hash) {
    const { doc } = this.#provider;
    const stop = new AbortController();
    this.#fetching = { from, stop };
    try {
      const update = await this.#peer.request(from, this.#name, Y4.encodeStateVector(doc), { timeout: FETCH_TIMEOUT_MS, signal: stop.signal });
      if (this.#tooLong.delete(from)) this.#report.progress();
      const before = this.#ourHash();
      this.#apply(
        /** @type {Uint8Array} */
        update
      );
      this.#initialSync?.met(from);
      if (this.#ourHash() !== before) this.compare();
      return true;
    } catch (cause) {
      const { code, cause: thrown } = (
        /** @type {any} */
        cause
      );
      if (code === "no_handler") {
        if (hash !== UNKNOWN_HASH) this.#stopFetchingFrom(from);
        return hash === UNKNOWN_HASH;
      }
      if (thrown?.code === "too_long") return this.#onTooLong(from, hash, cause);
      if (code === "left" || code === "closed" || code === "unreachable" && !this.#isMember(from)) this.#stopFetchingFrom(from);
      const isLoss = code === "handler_failed";
      if (!stop.signal.aborted) this.#report.error(new Error(`cannot fetch the document "${this.#name}" from ${from}`, { cause }), isLoss);
      return false;
    }
  }
  /**
   * Records that a member's document is too large. Asking again cannot help until that document changes.
   * @param {string} from
   * @param {number} hash
   * @param {unknown} cause
   */
  #onTooLong(from, hash, cause) {
    if (this.#report.awaitsStore()) return false;
    const isNews = this.#tooLong.size === 0;
    this.#tooLong.set(from, hash);
    const message = `cannot fetch the document "${this.#name}" from ${from}: it is larger than 16 MiB. Split it, or send large parts as files`;
    if (isNews) this.#report.error(Object.assign(new Error(message, { cause }), { code: "too_long" }));
    return false;
  }
  // ---------------------------------------------------------------- who is here
  /** @param {string} address */
  #onLink(address) {
    this.#neighbours.add(address);
    if (this.#neighbours.size === 1) this.#introduce();
    this.#sendHash(address, "greeting");
    this.#report.peers([address], []);
  }
  /** @param {string} address */
  #onLinkLost(address) {
    this.#neighbours.delete(address);
    if (this.#bystanders().length > 0) this.compare();
    this.#stopFetchingFrom(address);
    if (this.#neighbours.size === 0) this.#initialSync = new InitialSync();
    this.#report.progress();
    this.#report.peers([], [address]);
  }
  /** @param {string} address */
  #onLeave(address) {
    this.#stopFetchingFrom(address);
    const id = this.#editors.get(address);
    this.#editors.delete(address);
    this.#known.delete(address);
    this.#tooLong.delete(address);
    this.#obsoleteSince.delete(address);
    this.look();
    const { awareness } = this.#provider;
    const isHere = id === awareness.clientID || [...this.#editors.values()].includes(id);
    if (id !== void 0 && !isHere) removeAwarenessStates(awareness, [id], this.#provider);
  }
  /** Stops fetching from a member that is gone, so that fetches from other members need not wait for it. @param {string} address */
  #stopFetchingFrom(address) {
    this.#differing.delete(address);
    if (this.#fetching?.from !== address) return;
    this.#fetching.stop.abort();
    this.#compare.ask();
  }
  /**
   * Broadcasts our awareness state with a higher awareness clock, because members that saw us leave
   * ignore a state with the old clock.
   */
  #introduce() {
    const { awareness } = this.#provider;
    this.#hasUnsentPresence = true;
    awareness.setLocalState(awareness.getLocalState());
  }
  /** @param {Map<number, any>} states contains our own state, unless we are leaving */
  #sendPresence(states) {
    const { awareness } = this.#provider;
    if (this.#neighbours.size === 0) return;
    this.#hasUnsentPresence = false;
    const update = encodeAwarenessUpdate(awareness, [awareness.clientID], states);
    this.#presence.send(update, { latest: true, meta: awareness.clientID }).catch(ignore);
  }
  /** Tells a newcomer our hash and everybody's awareness state. @param {string} to */
  #welcome(to) {
    const { awareness } = this.#provider;
    const clients = [[this.#peer.address, awareness.clientID]];
    for (const [address, id] of this.#editors) if (id !== void 0) clients.push([address, id]);
    this.#sendHash(to, "reply", clients);
    this.#presence.send(encodeAwarenessUpdate(awareness, [...awareness.getStates().keys()]), { to }).catch(ignore);
  }
  /**
   * Applies an awareness update, and notes its sender as an editor. If a neighbour of ours lacks
   * the document, we may greet a new editor that is not our neighbour (see
   * `GREETERS_PER_NEWCOMER`).
   * @param {Uint8Array} update @param {string} from @param {unknown} id the sender's client id, if the state is its own
   */
  #onPresence(update, from, id) {
    applyAwarenessUpdate(this.#provider.awareness, update, this.#provider);
    if (typeof id === "number" && !this.#provider.awareness.getStates().has(id)) this.#known.delete(from);
    if (typeof id !== "number") return;
    const isNew = this.#editors.get(from) !== id && !this.#neighbours.has(from);
    this.#editors.set(from, id);
    if (isNew && this.#bystanders().length > 0 && Math.random() * this.#editors.size < GREETERS_PER_NEWCOMER) {
      this.#sendHash(from, "greeting");
      this.#welcome(from);
    }
  }
};

// peer/js/yjs-subdocs.js
import * as Y5 from "yjs";
var claimed = /* @__PURE__ */ new WeakSet();
var owners = /* @__PURE__ */ new WeakMap();
function claim(doc) {
  claimed.add(doc);
  owners.get(doc)?.release(doc);
}
var separated = /* @__PURE__ */ new WeakSet();
var usedGuids = /* @__PURE__ */ new WeakMap();
function rootOf(doc) {
  const parent = (
    /** @type {Y.AbstractType<any> | undefined} */
    doc._item?.parent?.doc
  );
  return parent ? rootOf(parent) : doc;
}
function separateClientID(subdoc) {
  if (separated.has(subdoc)) return;
  separated.add(subdoc);
  const root = rootOf(subdoc);
  const guids = usedGuids.get(root) ?? /* @__PURE__ */ new Set();
  if (guids.has(subdoc.guid)) subdoc.clientID = new Y5.Doc().clientID;
  usedGuids.set(root, guids.add(subdoc.guid));
}
var Subdocs = class {
  /** @type {Map<Doc, Child>} */
  #providers = /* @__PURE__ */ new Map();
  /** The results of released providers that are still saving. @type {Set<Promise<boolean>>} */
  #closing = /* @__PURE__ */ new Set();
  #isScheduled = false;
  /** Covers the moment between a local edit and its provider's listener, in which the application's listeners may ask. */
  #hasNewEdit = false;
  #isDestroyed = false;
  #parent;
  #create;
  #retry;
  #onEdited;
  #onReleased;
  /**
   * @param {Provider} parent
   * @param {(subdoc: Doc) => Child} create
   * @param {(child: Child) => void} retry connects a provider whose name was in use
   * @param {() => void} onEdited `isSaved` may have become false
   * @param {() => void} onReleased `isSaved` may have become true
   */
  constructor(parent, create, retry, onEdited, onReleased) {
    this.#parent = parent;
    this.#create = create;
    this.#retry = retry;
    this.#onEdited = onEdited;
    this.#onReleased = onReleased;
    parent.doc.on("subdocs", this.#onSubdocs);
    this.#onSubdocs({ added: parent.doc.subdocs, removed: /* @__PURE__ */ new Set() });
  }
  get providers() {
    return [...this.#providers.values()];
  }
  get isSaved() {
    if (this.#hasNewEdit || this.#closing.size > 0) return false;
    return this.providers.every(({ saved }) => saved) && ![...this.#parent.doc.subdocs].some(this.#lacksProvider);
  }
  /** @param {Doc} subdoc */
  #lacksProvider = (subdoc) => subdoc.shouldLoad && !claimed.has(subdoc) && !this.#providers.has(subdoc) && (this.#parent.connected || !isEmpty(subdoc));
  /** @param {{ added: Set<Doc>, removed: Set<Doc> }} changes */
  #onSubdocs = ({ added, removed }) => {
    for (const subdoc of added) {
      separateClientID(subdoc);
      subdoc.on("update", this.#onEdit);
    }
    for (const subdoc of removed) {
      const next = isEmpty(subdoc) ? void 0 : [...added].find(({ guid }) => guid === subdoc.guid);
      if (next) this.#provide(subdoc);
      const moves = !!next && !this.#parent.connected && this.#providers.get(subdoc)?.saved === false && !withRefusedEdits.has(subdoc);
      subdoc.off("update", this.#onEdit);
      this.release(subdoc, moves);
      if (moves) Y5.applyUpdate(next, updateFor(subdoc));
    }
    this.#updateSoon();
  };
  /** @type {(update: Uint8Array, origin: unknown, subdoc: Doc) => void} */
  #onEdit = (_update, origin, subdoc) => {
    if (claimed.has(subdoc) || origin && origin === this.#providers.get(subdoc)) return;
    subdoc.load();
    this.#hasNewEdit = true;
    this.#updateSoon();
    this.#onEdited();
  };
  /** The application gets a turn first, because its own provider for a subdocument may be in another room. */
  #updateSoon() {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    queueMicrotask(() => {
      this.#isScheduled = this.#hasNewEdit = false;
      this.update();
    });
  }
  /** Creates the providers that are missing, and connects those whose name has become free. */
  update() {
    if (this.#isDestroyed) return;
    for (const provider of this.providers) this.#retry(provider);
    for (const subdoc of this.#parent.doc.subdocs) this.#provide(subdoc);
  }
  /** @param {Doc} subdoc */
  #provide(subdoc) {
    if (!this.#lacksProvider(subdoc)) return;
    this.#providers.set(subdoc, this.#create(subdoc));
    claimed.delete(subdoc);
    owners.set(subdoc, this);
    this.#onEdited();
  }
  /** Ends the provider of a subdocument. @param {Doc} subdoc @param {boolean} haveEditsMoved */
  release(subdoc, haveEditsMoved = false) {
    const closing = this.#providers.get(subdoc)?.destroy();
    if (!closing) return;
    this.#providers.delete(subdoc);
    owners.delete(subdoc);
    if (haveEditsMoved) return;
    this.#closing.add(closing);
    closing.finally(() => {
      this.#closing.delete(closing);
      this.#onReleased();
    });
  }
  /** Resolves to whether the edits of all subdocuments are safe. */
  async disconnect() {
    this.update();
    const results = await Promise.all([...this.#closing, ...this.providers.map((provider) => provider.disconnect())]);
    return results.every(Boolean);
  }
  destroy() {
    this.#isDestroyed = true;
    this.#parent.doc.off("subdocs", this.#onSubdocs);
    for (const subdoc of this.#parent.doc.subdocs) subdoc.off("update", this.#onEdit);
    for (const provider of this.providers) provider.destroy();
  }
};

// peer/js/yjs.js
var DOCUMENTS = /* @__PURE__ */ Symbol.for("easypeers documents");
var documentsOf = (peer) => peer[DOCUMENTS]();
var REFUSAL_CODES = ["no_store", "wrong_secret", "bad_token", "forbidden", "deleted", "too_long"];
var lastAwareness = /* @__PURE__ */ new WeakMap();
var lastProviders = /* @__PURE__ */ new WeakMap();
var ignore2 = () => {
};
var failure = (code, message) => Object.assign(new Error(message), { code });
var invalid = (message) => Object.assign(new TypeError(message), { code: "invalid_argument" });
function continueClock(doc, awareness) {
  const [last, own] = [lastAwareness.get(doc), awareness].map((one) => one?.meta.get(awareness.clientID));
  if (last && own) own.clock = Math.max(own.clock, last.clock);
  lastAwareness.set(doc, awareness);
}
function peerOptions({ signaling, maxConns, peerOpts, ...rest }) {
  delete rest.filterBcConns;
  if (rest.password === null) delete rest.password;
  return {
    trackers: rest.tracker ? void 0 : signaling?.map((url) => url.replace(/y-webrtc\/?(?=\?|$)/, "")),
    maxPeers: maxConns && Math.min(Math.max(maxConns, 2), 64),
    iceServers: peerOpts?.config?.iceServers,
    relayOnly: peerOpts?.config?.iceTransportPolicy === "relay",
    .../** @type {import('easypeers').Options} */
    rest
  };
}
var EasypeersProvider = class _EasypeersProvider {
  synced = false;
  /** @type {Easypeers | null} */
  peer = null;
  /** @type {Session | null} */
  #session = null;
  /** @type {Map<string, { listener: Function, once: boolean }[]>} */
  #listeners = /* @__PURE__ */ new Map();
  /** The application's peer, or the topic for which `connect` creates a peer of its own. */
  #source;
  #options;
  #channel;
  #keep;
  /** With `keep`, the stored document and its log from the last connection. @type {import('./kept-document.js').KeptDocument | undefined} */
  #kept;
  /** @type {YjsLog | undefined} */
  #log;
  #ownsAwareness;
  /** Frees the document's name on the peer. @type {(closing: Promise<unknown>) => void} */
  #release = ignore2;
  /** The result of the last `disconnect`. */
  #closed = Promise.resolve(false);
  /** Whether the document has been edited since the last `disconnect`. */
  #hasOfflineEdits = false;
  /**
   * Set only if this peer was a viewer at the last `connect`, so it also serves as the flag for
   * that role. It prints the warning about a viewer's edit.
   * @type {((message: string) => void) | undefined}
   */
  #warnViewer;
  /** Whether the document has local edits that this peer, as a viewer, cannot send or save. */
  #hasStrayEdits = false;
  /**
   * The document as it was when its writer became a viewer with unsaved edits. Another member may still save those.
   * @type {{ snapshot: import('yjs').Snapshot, isSettled: boolean } | undefined}
   */
  #lastEdits;
  /** Another member's update has been applied, and the transactions that it caused have not ended yet. */
  #followsRemote = false;
  #afterTransactions = () => {
    this.#followsRemote = false;
  };
  /**
   * Notes edits that are made while disconnected, which count as unsaved, and reports a viewer's
   * edits as `read_only`.
   * @type {(update: Uint8Array, origin: unknown, doc: unknown, transaction: import('yjs').Transaction) => void}
   */
  #onUpdate = (_update, origin, _doc, { local, beforeState, afterState }) => {
    this.#followsRemote ||= !local;
    const { clientID } = this.doc;
    if (local && this.#followsRemote && origin === null && beforeState.get(clientID) === afterState.get(clientID)) return;
    this.#hasOfflineEdits ||= !this.#session && origin !== this;
    const given = typeof this.#source === "string" ? void 0 : this.#source;
    if ((!this.#kept || this.#hasStrayEdits) && !this.#session && given?.canWrite) documentsOf(given).waitForYjs(this.#channel, this.#keep);
    if (!local || origin === this || this.#session && !this.#warnViewer) return;
    const warn = given?.self.user ? !given.canWrite && documentsOf(given).warnOnce : this.#warnViewer;
    if (!warn) return;
    this.#hasStrayEdits = true;
    this.#lastEdits = void 0;
    withRefusedEdits.set(this.doc, given?.viewKey);
    const message = `this peer has a view key, so its edits of the document "${this.#channel}" reach nobody. Make the editor read-only unless peer.canWrite`;
    if (!this.#emit("error", failure("read_only", message))) warn(message);
  };
  /** Reconnects when a new pass has changed the peer's role, because the whole session depends on that role. */
  #onPeerState = () => {
    if (!this.peer?.viewKey || this.peer.canWrite === !this.#warnViewer) return;
    for (const child of this.#subdocs.providers) child.#onPeerState();
    if (!this.peer.canWrite && this.#kept?.isSettled === false && !this.peer.saved) {
      this.#hasStrayEdits = true;
      this.#lastEdits = { snapshot: snapshot3(this.doc), isSettled: false };
      withRefusedEdits.set(this.doc, this.peer.viewKey);
      documentsOf(this.peer).waitForYjs(this.#channel, this.#keep, this.#lastEdits);
    }
    this.disconnect();
    this.connect();
  };
  /** @type {Subdocs<EasypeersProvider>} */
  #subdocs;
  /** For a subdocument, the provider that has created this one. @type {EasypeersProvider | undefined} */
  #parent;
  /** Set while a subdocument cannot connect because its name is in use. @type {{ isReported: boolean } | undefined} */
  #conflict;
  /** Whether a request to the store has failed since `connect`. */
  #hasStoreFailed = false;
  #wasCurrent = false;
  #isLoaded = false;
  #health = createHealth(() => this.#isLoaded);
  /** The reason why the document cannot be loaded now. @type {Error & { code?: string } | undefined} */
  #refusal;
  /** @type {{ promise: Promise<void>, resolve: () => void, reject: (error: Error) => void } | undefined} */
  #loaded;
  /** @param {string | Easypeers} topicOrPeer @param {import('yjs').Doc} doc @param {Options} [options] */
  constructor(topicOrPeer, doc, { awareness, channel = "yjs", keep, connect = true, ...options } = {}) {
    if (typeof topicOrPeer !== "string" && typeof topicOrPeer?.channel !== "function") {
      throw invalid("the first argument of EasypeersProvider must be a topic or an Easypeers");
    }
    if (typeof doc?.clientID !== "number") throw invalid("the second argument of EasypeersProvider must be a Y.Doc");
    if (typeof topicOrPeer !== "string" && Object.keys(options).length > 0) {
      const secret = Object.entries(options).find(([name, value]) => /pass|key|^allow$/i.test(name) && value !== null)?.[0];
      if (secret) throw invalid(`"${secret}" cannot protect a document on a peer that exists already. Pass it to new Easypeers instead.`);
      documentsOf(topicOrPeer).warnOnce(`EasypeersProvider ignores ${Object.keys(options).join(", ")}, because it was given a peer. Pass options to new Easypeers.`);
    }
    claim(doc);
    this.#source = topicOrPeer;
    this.#options = peerOptions(options);
    this.#channel = channel;
    this.#keep = keep;
    this.#ownsAwareness = !awareness;
    this.roomName = typeof topicOrPeer === "string" ? topicOrPeer : channel;
    this.doc = doc;
    this.awareness = awareness ?? new Awareness(doc);
    continueClock(doc, this.awareness);
    this.#subdocs = new Subdocs(
      this,
      (subdoc) => this.#createChild(subdoc),
      (child) => child.#conflict && this.#connectChild(child),
      () => this.#health.progress(false),
      () => this.#onSubdocSaved()
    );
    this.destroy = this.destroy.bind(this);
    doc.on("destroy", this.destroy);
    doc.on("update", this.#onUpdate);
    doc.on("afterAllTransactions", this.#afterTransactions);
    try {
      if (connect) this.connect();
    } catch (error) {
      this.destroy();
      throw error;
    }
  }
  // Vue puts objects of the type `Object` behind a Proxy. That would hide the private fields, and wrap the document too, which breaks Yjs.
  get [Symbol.toStringTag]() {
    return "EasypeersProvider";
  }
  get [HEALTH]() {
    return this.#health;
  }
  get connected() {
    return this.#session !== null;
  }
  get current() {
    return this.#session?.isCurrent ?? false;
  }
  get loaded() {
    if (!this.#loaded) {
      const settle = {};
      this.#loaded = Object.assign(settle, { promise: new Promise((resolve, reject) => Object.assign(settle, { resolve, reject })) });
    }
    const loaded = this.#loaded?.promise;
    this.#settleLoaded();
    return loaded;
  }
  /**
   * Resolves the promise `loaded` if the document has loaded, or rejects it if something prevents
   * that.
   */
  #settleLoaded() {
    if (this.#isLoaded) return this.#loaded?.resolve();
    if (!this.#refusal) return;
    this.#loaded?.reject(this.#refusal);
    this.#loaded = void 0;
  }
  get saved() {
    const isIdle = !!this.#parent && !this.#hasOfflineEdits && (this.#kept?.isDeleted ?? !this.#session);
    return !this.#hasStrayEdits && (isIdle || !!this.#kept?.isSaved) && this.#subdocs.isSaved;
  }
  async erase() {
    await this.#stored("erase").kept.erase();
  }
  async compact() {
    const { log } = this.#stored("compact");
    this.#subdocs.update();
    await Promise.all([log, ...this.#subdocs.providers.filter((child) => child.connected)].map((one) => one.compact()));
  }
  /**
   * Creates the provider of a subdocument. Its name in the room and in the store is the subdocument's guid.
   * @param {import('yjs').Doc} subdoc
   */
  #createChild(subdoc) {
    const child = new _EasypeersProvider(this.#source, subdoc, { channel: subdoc.guid, keep: this.#keep, connect: false });
    child.#parent = this;
    child.#closed = Promise.resolve(true);
    child.#hasOfflineEdits = !isEmpty(subdoc);
    child.on("saved", () => this.#onSubdocSaved());
    this.#connectChild(child);
    return child;
  }
  /** @param {EasypeersProvider} child */
  #connectChild(child) {
    if (!this.peer || child.connected || child.#kept?.isDeleted) return;
    const documents = documentsOf(this.peer);
    child.#source = this.peer;
    try {
      child.#conflict = documents.hasHandler(child.#channel) ? child.#conflict ?? { isReported: false } : void 0;
      if (!child.#conflict) return child.connect();
      const holder = lastProviders.get(this.peer)?.get(child.#channel);
      if (child.#conflict.isReported || holder && !holder.#parent && !child.#hasOfflineEdits) return;
      child.#conflict.isReported = true;
      throw invalid("another document or a request handler has that name");
    } catch (cause) {
      const error = failure(cause.code, `the subdocument "${child.#channel}" is neither sent nor saved: ${cause.message}`);
      if (!this.#emit("error", error)) documents.warnOnce(error.message);
    }
  }
  /**
   * Takes over from the provider of another `Y.Doc` for the same subdocument, whose last edits may have reached neither the store nor a member.
   * A provider of the application replaces an automatic one.
   * @param {Easypeers} peer
   */
  #takeOver(peer) {
    const last = lastProviders.get(peer)?.get(this.#channel);
    if (!last || last.doc === this.doc || !(last.#parent ?? this.#parent)) return;
    if (last.connected) {
      last.disconnect();
      last.#conflict = { isReported: false };
    }
    if (last.#hasStrayEdits || last.#kept?.isDeleted || !peer.canWrite) return;
    applying(this.doc, this, (error) => this.#onThrown(error), () => applyUpdate5(this.doc, updateFor(last.doc), this));
  }
  #onSubdocSaved() {
    const { saved } = this;
    this.#health.progress(saved);
    if (saved && this.connected) this.#emit("saved", { saved });
  }
  /** Throws unless this provider may change the store's copy. @param {string} method */
  #stored(method) {
    if (!this.#keep) throw invalid(`${method}() works on the tracker's copy, so it needs the option "keep"`);
    if (this.#warnViewer) throw failure("read_only", `${method}() needs the edit key, and this peer has a view key`);
    if (!this.#kept || !this.#log) throw failure("closed", `${method}() needs a provider that is connected`);
    return { kept: this.#kept, log: this.#log };
  }
  connect() {
    if (this.#session) return;
    const peer = typeof this.#source === "string" ? new Easypeers(this.#source, this.#options) : this.#source;
    const documents = documentsOf(peer);
    if (withRefusedEdits.get(this.doc) === peer.viewKey && peer.self.user && peer.canWrite) return this.#refuseToConnect(documents);
    this.#takeOver(peer);
    const release = documents.add({ name: this.#channel, doc: this.doc, close: () => this.disconnect(), look: () => this.#session?.look() });
    const onError = (error, isLoss = true) => {
      if (REFUSAL_CODES.includes(error.code ?? "")) this.#refusal = error;
      this.#settleLoaded();
      this.#health.set(error);
      if (!this.#emit("error", error) && isLoss) documents.warnOnce(error.message);
    };
    this.#warnViewer = peer.canWrite ? void 0 : documents.warnOnce;
    try {
      this.#startKeeping(documents, onError);
      this.#session = new Session(this, peer, this.#channel, {
        standing: () => documents.standing(),
        hasStore: () => this.#kept?.isCurrent ?? true,
        awaitsStore: () => !!this.#kept && !this.#kept.isRead && !this.#hasStoreFailed,
        isKept: () => !!this.#kept,
        skipBacklog: documents.skipBacklog,
        hasStrayEdits: () => this.#hasStrayEdits,
        progress: () => this.#showProgress(documents),
        thrown: (error) => this.#onThrown(error),
        peers: (added, removed) => this.#emit("peers", { added, removed, webrtcPeers: this.#session?.neighbours() ?? [], bcPeers: [] }),
        error: onError
      });
    } catch (error) {
      release(this.#stopKeeping() ?? this.#closed);
      if (peer !== this.#source) peer.close();
      throw error;
    }
    this.peer = peer;
    lastProviders.set(peer, (lastProviders.get(peer) ?? /* @__PURE__ */ new Map()).set(this.#channel, this));
    peer.on("state", this.#onPeerState);
    this.#release = release;
    this.#hasOfflineEdits = false;
    this.#refusal = void 0;
    this.#health.set(null);
    for (const child of this.#subdocs.providers) this.#connectChild(child);
    queueMicrotask(() => {
      this.#subdocs.update();
      if (this.connected) this.#emit("status", { connected: true, status: "connected" });
    });
  }
  /**
   * Reports `diverged` in place of connecting a document that has refused edits (see
   * `withRefusedEdits`).
   * @param {import('./documents.js').Documents} documents
   */
  #refuseToConnect(documents) {
    const error = this.#refusal = failure("diverged", `the document "${this.#channel}" has edits that were refused while this user was a viewer. It stays disconnected, so that they are not published. Open the document in a new Y.Doc`);
    this.#hasStrayEdits = true;
    this.#settleLoaded();
    this.#health.set(error);
    queueMicrotask(() => {
      if (!this.#emit("error", error)) documents.warnOnce(error.message);
    });
  }
  /**
   * Starts to load and save the document, if the option `keep` is set.
   * @param {import('./documents.js').Documents} documents @param {(error: Error, isLoss?: boolean) => void} onError
   */
  #startKeeping(documents, onError) {
    let wasRead = false;
    const onProgress = () => {
      if (kept !== this.#kept) return;
      if (kept?.isRead && !wasRead) this.#session?.compare();
      wasRead = !!kept?.isRead;
      this.#session?.look();
      this.#health.progress(!!kept?.isSaved);
      if (this.saved) this.#emit("saved", { saved: true });
    };
    const onFailure = (error, isLoss = true) => {
      this.#hasStoreFailed = true;
      onError(error, isLoss);
      if (kept?.isDeleted && kept === this.#kept) this.disconnect();
      this.#session?.look();
    };
    const answer = (question, data) => {
      const result = log?.answer(question, data);
      if (log?.takeGain()) this.#session?.compare();
      if (this.#lastEdits && log?.has(this.#lastEdits.snapshot)) {
        this.#lastEdits.isSettled = true;
        this.#lastEdits = void 0;
        this.#hasStrayEdits = false;
        withRefusedEdits.delete(this.doc);
        onProgress();
        documents.checkSaved();
      }
      return result;
    };
    this.#hasStoreFailed = false;
    const kept = documents.keep("yjs", this.#channel, this.#keep, { onProgress, onError: onFailure, answer, unsaved: () => log?.lacking(), restore: (update) => log?.restore(update) });
    const log = kept && new YjsLog(this.doc, this, kept, (error) => this.#onThrown(error), !this.#warnViewer);
    this.#log?.forget();
    this.#kept = kept;
    this.#log = log;
  }
  /**
   * Updates `synced`, `current` and `loaded` from the state of the session and of the store, and
   * emits their events.
   * @param {import('./documents.js').Documents} documents
   */
  #showProgress(documents) {
    const [session, kept, current] = [this.#session, this.#kept, this.current];
    if (!session) return;
    const isRead = () => !!kept?.isRead && (this.synced || current || !isEmpty(this.doc) || documents.standing().isOnItsOwn);
    const synced = kept ? isRead() : session.isSynced;
    const wasLoaded = this.#isLoaded;
    this.#isLoaded ||= kept ? synced && (current || documents.standing().isStranded) : synced || current;
    if (this.#parent && this.#isLoaded && !wasLoaded) this.doc.emit("load", [this.doc]);
    if (this.#refusal?.code === "too_long" && !session.isTooLong) this.#refusal = void 0;
    if (this.#health.error?.code === "too_long" && !session.isTooLong) this.#health.error = null;
    this.#settleLoaded();
    this.#health.progress(!kept && synced && !this.synced);
    this.#setSynced(synced);
    this.#setCurrent(this.current);
  }
  /** Closes the stored document, and resolves to whether every change is saved. */
  #stopKeeping() {
    return this.#log?.close();
  }
  /**
   * Stops syncing, and closes the peer if the provider has created it. Resolves to whether all
   * edits are safe: with `keep` in the store, and otherwise with another member.
   */
  disconnect() {
    const { peer } = this;
    const subdocs = this.#subdocs.disconnect();
    if (!this.#session) return Promise.all([this.#closed, subdocs]).then((results) => results.every(Boolean) && !this.#hasOfflineEdits);
    const handedOver = Promise.all([this.#session.close(peer === this.#source, !this.#kept?.isDeleted), this.#stopKeeping(), subdocs]).then(([isWithMember, isSaved, areSubdocsSafe]) => !this.#hasStrayEdits && areSubdocsSafe && ((isSaved ?? isWithMember) || !!this.#parent && !!this.#kept?.isDeleted));
    const names = peer && lastProviders.get(peer);
    handedOver.then((isSafe) => {
      if (names?.get(this.#channel) === this && !this.connected && (isSafe || !this.#parent)) names.delete(this.#channel);
    }, ignore2);
    this.#release(handedOver);
    peer?.off("state", this.#onPeerState);
    this.#session = this.peer = null;
    const closed = this.#closed = peer === this.#source ? handedOver : handedOver.finally(() => peer?.close());
    this.#setSynced(false);
    this.#setCurrent(false);
    this.#emit("status", { connected: false, status: "disconnected" });
    return closed;
  }
  destroy() {
    this.doc.off("destroy", this.destroy);
    const closed = this.disconnect();
    this.#subdocs.destroy();
    this.#log?.forget();
    this.doc.off("update", this.#onUpdate);
    this.doc.off("afterAllTransactions", this.#afterTransactions);
    if (this.#parent) {
      this.doc = copyOf(this.doc);
      this.#log?.useCopy(this.doc);
    }
    this.#refusal = failure("closed", "the provider is destroyed");
    this.#settleLoaded();
    if (this.#ownsAwareness) this.awareness.destroy();
    for (const name of this.#listeners.keys()) if (name !== "error") this.#listeners.delete(name);
    return closed;
  }
  // Unlike the listener methods of our other objects, these return nothing. React effects often return their result, and React accepts only
  // a function or `undefined` there.
  /** @param {keyof Events} name @param {Function} listener */
  on(name, listener) {
    this.#add(name, listener, false);
  }
  /** @param {keyof Events} name @param {Function} listener */
  once(name, listener) {
    this.#add(name, listener, true);
  }
  /** @param {keyof Events} name @param {Function} [listener] */
  off(name, listener) {
    this.#listeners.set(name, this.#listeners.get(name)?.filter((other) => !!listener && other.listener !== listener) ?? []);
  }
  /** @param {keyof Events} name @param {Function} listener */
  addListener(name, listener) {
    this.on(name, listener);
  }
  /** @param {keyof Events} name @param {Function} listener */
  removeListener(name, listener) {
    this.off(name, listener);
  }
  /** @param {keyof Events} name @param {Function} listener @param {boolean} once */
  #add(name, listener, once) {
    if (typeof listener !== "function") throw invalid("a listener must be a function");
    this.#listeners.set(name, [...this.#listeners.get(name) ?? [], { listener, once }]);
  }
  /**
   * Returns whether there was a listener. The errors of a subdocument go to its parent's listeners.
   * @template {keyof Events} Name @param {Name} name @param {Events[Name]} value @returns {boolean}
   */
  #emit(name, value) {
    if (name === "error" && this.#parent) return this.#parent.#onChildError(
      /** @type {Error} */
      value
    );
    const all = this.#listeners.get(name) ?? [];
    this.#listeners.set(name, all.filter(({ once }) => !once));
    for (const { listener } of all) {
      try {
        listener.call(this, value);
      } catch (error) {
        this.#onThrown(error, name === "error");
      }
    }
    return all.length > 0;
  }
  /** @param {Error & { code?: string }} error */
  #onChildError(error) {
    if (error.code === "deleted") {
      this.#onSubdocSaved();
      return true;
    }
    this.#health.set(error);
    return this.#emit("error", error);
  }
  /** Reports an error that a listener or an observer of the application has thrown. @param {unknown} cause */
  #onThrown(cause, isFromErrorListener = false) {
    const error = Object.assign(new Error(`a listener of the document "${this.#channel}" has thrown: ${String(cause)}`, { cause }), { code: "listener_failed" });
    if (isFromErrorListener || !this.#emit("error", error)) queueMicrotask(() => {
      throw cause;
    });
  }
  /** @param {boolean} current */
  #setCurrent(current) {
    if (current !== this.#wasCurrent) this.#emit("current", { current: this.#wasCurrent = current });
  }
  /** @param {boolean} synced */
  #setSynced(synced) {
    if (synced === this.synced) return;
    this.synced = synced;
    this.#emit("synced", { synced });
    this.#emit("sync", synced);
  }
};
export {
  EasypeersProvider,
  EasypeersProvider as WebrtcProvider
};
