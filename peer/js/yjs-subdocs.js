// Gives each subdocument of a Yjs document a provider, because Yjs leaves their content out of the parent's updates.
//
// As Yjs intends, a subdocument gets one only when it is *loaded*: it was created here, has `autoLoad`, or the application has called
// `load()`. Editing it loads it too. A subdocument that the application gives a provider of its own is left to that one.
import * as Y from 'yjs'
import { updateFor } from './yjs-deleted.js'
import { withRefusedEdits } from './yjs-roles.js'
import { isEmpty } from './yjs-session.js'

/** @typedef {import('yjs').Doc} Doc */
/** @typedef {Pick<import('easypeers/yjs').EasypeersProvider, 'doc' | 'connected' | 'saved' | 'disconnect' | 'destroy'>} Provider */

/** The documents for which the application has created a provider. @type {WeakSet<Doc>} */
const claimed = new WeakSet()

/** The `Subdocs` that has given a document its provider. @type {WeakMap<Doc, Subdocs<any>>} */
const owners = new WeakMap()

/** Notes that a document gets a provider from the application, and ends the one that it has from its parent. @param {Doc} doc */
export function claim (doc) {
  claimed.add(doc)
  owners.get(doc)?.release(doc)
}

/** The subdocuments that `separateClientID` has seen. @type {WeakSet<Doc>} */
const separated = new WeakSet()

/** The guids of all subdocuments that a root document has had, at any depth. @type {WeakMap<Doc, Set<string>>} */
const usedGuids = new WeakMap()

/** @param {Doc} doc @returns {Doc} */
function rootOf (doc) {
  const parent = /** @type {Y.AbstractType<any> | undefined} */ (doc._item?.parent)?.doc
  return parent ? rootOf(parent) : doc
}

/**
 * Yjs gives every subdocument its parent's client id. Unloading, moving or restoring a subdocument creates an empty `Y.Doc` with the same guid,
 * whose edits would get the ids of earlier edits and corrupt the content. So only the first `Y.Doc` of a guid keeps the parent's id,
 * which editors need if they use the parent's awareness.
 * @param {Doc} subdoc
 */
function separateClientID (subdoc) {
  if (separated.has(subdoc)) return
  separated.add(subdoc)
  const root = rootOf(subdoc)
  const guids = usedGuids.get(root) ?? new Set()
  if (guids.has(subdoc.guid)) subdoc.clientID = new Y.Doc().clientID
  usedGuids.set(root, guids.add(subdoc.guid))
}

/** @template {Provider} Child */
export class Subdocs {
  /** @type {Map<Doc, Child>} */
  #providers = new Map()
  /** The results of released providers that are still saving. @type {Set<Promise<boolean>>} */
  #closing = new Set()
  #isScheduled = false
  /** Covers the moment between a local edit and its provider's listener, in which the application's listeners may ask. */
  #hasNewEdit = false
  #isDestroyed = false
  #parent
  #create
  #retry
  #onEdited
  #onReleased

  /**
   * @param {Provider} parent
   * @param {(subdoc: Doc) => Child} create
   * @param {(child: Child) => void} retry connects a provider whose name was in use
   * @param {() => void} onEdited `isSaved` may have become false
   * @param {() => void} onReleased `isSaved` may have become true
   */
  constructor (parent, create, retry, onEdited, onReleased) {
    this.#parent = parent
    this.#create = create
    this.#retry = retry
    this.#onEdited = onEdited
    this.#onReleased = onReleased
    parent.doc.on('subdocs', this.#onSubdocs)
    this.#onSubdocs({ added: parent.doc.subdocs, removed: new Set() })
  }

  get providers () { return [...this.#providers.values()] }

  get isSaved () {
    if (this.#hasNewEdit || this.#closing.size > 0) return false
    return this.providers.every(({ saved }) => saved) && ![...this.#parent.doc.subdocs].some(this.#lacksProvider)
  }

  /** @param {Doc} subdoc */
  #lacksProvider = subdoc => subdoc.shouldLoad && !claimed.has(subdoc) && !this.#providers.has(subdoc) && (this.#parent.connected || !isEmpty(subdoc))

  /** @param {{ added: Set<Doc>, removed: Set<Doc> }} changes */
  #onSubdocs = ({ added, removed }) => {
    for (const subdoc of added) {
      separateClientID(subdoc)
      subdoc.on('update', this.#onEdit)
    }
    for (const subdoc of removed) {
      // `subdoc.destroy()` replaces it by an unloaded one with the same guid, and its last edits still count.
      const next = isEmpty(subdoc) ? undefined : [...added].find(({ guid }) => guid === subdoc.guid)
      if (next) this.#provide(subdoc)
      // Without a connection, those edits move into the new document, which loads it.
      const moves = !!next && !this.#parent.connected && this.#providers.get(subdoc)?.saved === false && !withRefusedEdits.has(subdoc)
      subdoc.off('update', this.#onEdit)
      this.release(subdoc, moves)
      if (moves) Y.applyUpdate(next, updateFor(subdoc))
    }
    this.#updateSoon()
  }

  /** @type {(update: Uint8Array, origin: unknown, subdoc: Doc) => void} */
  #onEdit = (_update, origin, subdoc) => {
    if (claimed.has(subdoc) || (origin && origin === this.#providers.get(subdoc))) return
    subdoc.load()
    this.#hasNewEdit = true
    this.#updateSoon()
    this.#onEdited()
  }

  /** The application gets a turn first, because its own provider for a subdocument may be in another room. */
  #updateSoon () {
    if (this.#isScheduled) return
    this.#isScheduled = true
    queueMicrotask(() => {
      this.#isScheduled = this.#hasNewEdit = false
      this.update()
    })
  }

  /** Creates the providers that are missing, and connects those whose name has become free. */
  update () {
    if (this.#isDestroyed) return
    for (const provider of this.providers) this.#retry(provider)
    for (const subdoc of this.#parent.doc.subdocs) this.#provide(subdoc)
  }

  /** @param {Doc} subdoc */
  #provide (subdoc) {
    if (!this.#lacksProvider(subdoc)) return
    this.#providers.set(subdoc, this.#create(subdoc))
    // Every new provider claims its document.
    claimed.delete(subdoc)
    owners.set(subdoc, this)
    this.#onEdited()
  }

  /** Ends the provider of a subdocument. @param {Doc} subdoc @param {boolean} haveEditsMoved */
  release (subdoc, haveEditsMoved = false) {
    const closing = this.#providers.get(subdoc)?.destroy()
    if (!closing) return
    this.#providers.delete(subdoc)
    owners.delete(subdoc)
    if (haveEditsMoved) return
    this.#closing.add(closing)
    closing.finally(() => {
      this.#closing.delete(closing)
      this.#onReleased()
    })
  }

  /** Resolves to whether the edits of all subdocuments are safe. */
  async disconnect () {
    this.update()
    const results = await Promise.all([...this.#closing, ...this.providers.map(provider => provider.disconnect())])
    return results.every(Boolean)
  }

  destroy () {
    this.#isDestroyed = true
    this.#parent.doc.off('subdocs', this.#onSubdocs)
    for (const subdoc of this.#parent.doc.subdocs) subdoc.off('update', this.#onEdit)
    // They stay listed, so that `isSaved` still tells whether their last edits were saved.
    for (const provider of this.providers) provider.destroy()
  }
}
