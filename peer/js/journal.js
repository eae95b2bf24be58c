// Holds the unsaved changes of a kept document in IndexedDB, so that they survive a reload. They are
// encrypted like the records in the tracker's store. docs/internals/documents.md has the format.
//
// Several tabs may have one document open. An entry is therefore never changed, only replaced by one
// under a new key, and a tab deletes only the entries whose content it has saved or written again.
import { warnOnce } from './warnings.js'

const FORMAT = 1
const TABLE = 'unsaved'

/** How long loading a document waits for IndexedDB. What is found later is still saved. */
const READ_TIMEOUT_MS = 2000

/** @type {Promise<IDBDatabase> | undefined} */
let connection

/** @returns {Promise<IDBDatabase>} */
const connect = () => new Promise((resolve, reject) => {
  const request = indexedDB.open('easypeers', 1)
  request.onupgradeneeded = () => request.result.createObjectStore(TABLE)
  request.onerror = () => reject(request.error)
  request.onsuccess = () => {
    const database = request.result
    // The application may delete the database, as when a user logs out.
    database.onclose = database.onversionchange = () => {
      database.close()
      connection = undefined
    }
    resolve(database)
  }
})

/**
 * Runs one transaction, and resolves to the result of `work` when it is complete.
 * @template T @param {(table: IDBObjectStore) => T} work @returns {Promise<T>}
 */
async function transact (work) {
  const database = await (connection ??= connect()).catch(error => {
    connection = undefined
    throw error
  })
  return new Promise((resolve, reject) => {
    const transaction = database.transaction(TABLE, 'readwrite')
    const result = work(transaction.objectStore(TABLE))
    transaction.oncomplete = () => resolve(result)
    transaction.onabort = () => reject(transaction.error)
    // Otherwise it would wait for events that a closing tab never gets.
    transaction.commit()
  })
}

/** The keys that begin with these parts. An array sorts after every other key. @param {IDBValidKey[]} parts */
const startingWith = (...parts) => IDBKeyRange.bound(parts, [...parts, []])

const ignore = () => {}

export class Journal {
  /** Whether the entries of earlier visits are still being read. */
  isReading = true
  /** Those entries, decrypted. @type {{ id: string, content: Uint8Array }[]} */
  found = []
  /** The entries whose content is in the open document. @type {string[]} */
  #ids = []
  /** The document's name at the store. @type {Uint8Array<ArrayBuffer>} */
  #name = new Uint8Array()
  /** Operations run in the order of their calls. @type {Promise<unknown>} */
  #queue
  #user
  #call

  /**
   * @param {(verb: 'name' | 'seal' | 'unseal', body?: Uint8Array) => Promise<{ data: Uint8Array<ArrayBuffer> }>} call
   * @param {string} user the id of the user who is logged in, or an empty string
   * @param {() => void} onRead
   */
  constructor (call, user, onRead) {
    this.#call = call
    this.#user = user
    this.#queue = call('name').then(({ data }) => { this.#name = data })
    // Writes do not wait for the result, because a tab that is left may never get it. IndexedDB runs them after the read.
    const reading = this.#queue.then(() => this.#read()).catch(ignore)
    /** Resolves when `isReading` becomes false. */
    this.read = new Promise(resolve => {
      const finish = () => {
        clearTimeout(timer)
        this.isReading = false
        onRead()
        resolve(undefined)
      }
      const timer = setTimeout(finish, READ_TIMEOUT_MS)
      reading.then(finish)
    })
  }

  get hasEntries () { return this.#ids.length > 0 }

  async #read () {
    const range = startingWith(this.#name, this.#user)
    const [keys, entries] = await transact(table => [table.getAllKeys(range), table.getAll(range)])
    for (const [at, { format, record }] of entries.result.entries()) {
      // An entry of a later version, or one that was written under another password, is left alone.
      const content = format === FORMAT ? (await this.#call('unseal', record)).data : undefined
      if (content?.length) this.found.push({ id: /** @type {string[]} */ (keys.result[at])[2], content })
    }
  }

  /** Returns the content of earlier visits, which the caller must put into the document. The next `write` or `clear` deletes its entries. */
  take () {
    this.#ids.push(...this.found.map(({ id }) => id))
    return this.found.splice(0).map(({ content }) => content)
  }

  /**
   * Replaces this tab's entries by one with all unsaved changes.
   * @param {Uint8Array} [content] omitted for a shared state, whose changes Rust has
   */
  write (content) {
    const [sealed, id] = [this.#call('seal', content), crypto.getRandomValues(new Uint32Array(4)).join()]
    const replaced = this.#ids
    this.#ids = [id]
    this.#queue = Promise.all([sealed, this.#queue]).then(async ([{ data: record }]) => {
      if (record.length === 0) return void this.#ids.push(...replaced)
      await transact(table => {
        table.put({ format: FORMAT, record }, [this.#name, this.#user, id])
        for (const old of replaced) table.delete([this.#name, this.#user, old])
      })
    }).catch(error => {
      this.#ids = [...this.#ids.filter(other => other !== id), ...replaced]
      warnOnce(`unsaved changes are lost if this tab closes, because IndexedDB does not take them: ${error?.name}`)
    })
  }

  /** Deletes this tab's entries, because their changes are saved or have been refused. */
  clear () {
    const ids = this.#ids.splice(0)
    if (ids.length > 0) this.#delete(() => ids.map(id => [this.#name, this.#user, id]))
  }

  /** Deletes the entries of all tabs and users, because the document has been erased. */
  erase () {
    this.#ids = []
    this.#delete(() => [startingWith(this.#name)])
  }

  /** An entry that stays is harmless, because merging a change twice has no effect. @param {() => (IDBValidKey | IDBKeyRange)[]} keys */
  #delete (keys) {
    this.#queue = this.#queue.then(() => transact(table => keys().forEach(key => table.delete(key)))).catch(ignore)
  }
}
