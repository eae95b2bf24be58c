// Decides who may change a Yjs document. In a room without an edit key, every member may. Otherwise
// each member is either a *writer* or a read-only *viewer*. The peer verifies these roles, and a
// document accepts updates only from writers.
// It also ties each edit to its room, through the `meta` of the message that carries it.

/** @typedef {{ canWrite: boolean, meta?: unknown }} Context */

/**
 * Documents with edits that were refused, each with the view key of its room. Yjs cannot take an edit back, so such a document is
 * never connected for a logged-in writer of that room.
 * @type {WeakMap<import('yjs').Doc, string | null | undefined>}
 */
export const withRefusedEdits = new WeakMap()

export class Roles {
  #peer
  /** The first digits of the room's public key, which follow `view1-` in the view key. */
  #keyPrefix

  /** @param {import('easypeers').Easypeers} peer */
  constructor (peer) {
    this.#peer = peer
    this.#keyPrefix = peer.viewKey?.slice(6, 38)
    this.hasKey = !!this.#keyPrefix
    this.canWrite = peer.canWrite
  }

  /** The other members that can write. */
  writers () { return this.#peer.members().filter(({ canWrite }) => canWrite).map(({ address }) => address) }

  /**
   * Returns the `meta` that binds an edit to this room. Without it, a viewer could replay edits that a writer has signed in another topic.
   * @param {number[]} hash the hash of the document, in a message for viewers
   */
  meta (...hash) { return this.#keyPrefix && [this.#peer.identifier + this.#keyPrefix, ...hash] }

  /** Whether edits come from a writer, and are meant for this room. @param {Context} facts */
  accepts ({ canWrite, meta }) { return !this.hasKey || (canWrite && Array.isArray(meta) && meta[0] === this.meta()?.[0]) }

  /** Returns the document's hash from an accepted message, if the message has one. @param {Context} facts @returns {number | undefined} */
  hashIn ({ meta }) { return this.hasKey ? /** @type {number[]} */ (meta)[1] : undefined }
}
