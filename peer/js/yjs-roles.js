// Who may change a document. Without a key every member may. With one, a document takes updates only from writers, and the
// peer has checked who they are.

/** @typedef {{ canWrite: boolean, meta?: unknown }} Facts */

export class Roles {
  #peer
  /** The start of the key's public half. */
  #key

  /** @param {import('easypeers').Easypeers} peer */
  constructor (peer) {
    this.#peer = peer
    this.#key = peer.viewKey?.slice(6, 38)
    this.hasKey = !!this.#key
    this.canWrite = peer.canWrite
  }

  /** The other members that can write. */
  writers () { return this.#peer.members().filter(({ canWrite }) => canWrite).map(({ address }) => address) }

  /**
   * Edits name their room. Otherwise a viewer could bring what a writer has signed in another topic.
   * @param {number[]} hash that of the document, in a message for viewers
   */
  meta (...hash) { return this.#key && [this.#peer.identifier + this.#key, ...hash] }

  /** Whether edits are a writer's, and for this room. @param {Facts} facts */
  accepts ({ canWrite, meta }) { return !this.hasKey || (canWrite && Array.isArray(meta) && meta[0] === this.meta()?.[0]) }

  /** The hash in a message that it `accepts`, if that has one. @param {Facts} facts @returns {number | undefined} */
  hashIn ({ meta }) { return this.hasKey ? /** @type {number[]} */ (meta)[1] : undefined }
}
