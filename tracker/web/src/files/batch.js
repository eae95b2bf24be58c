// Sends several files behind one question, and receives them as one ZIP archive.
//
// The sender first makes the request `files` with their names and sizes. A demo page answers it when
// its visitor has accepted or declined. The files then follow one after the other as ordinary
// transfers, and the request `files stop` tells the receiver if the sender gives up. A program that
// does not know these requests just gets the transfers.
import { makeZip } from 'client-zip'
import { messageOf } from '../dom.js'
import { cleanFileName } from '../sanitise-names.js'
import { coalesceChunks, nameInArchive } from './saving.js'

/** @typedef {import('easypeers').Easypeers} Peer */
/** @typedef {import('easypeers').FileOffer} FileOffer */
/** @typedef {{ id: number, files: { name: string, size: number }[] }} List */

export const MAX_BATCH_FILES = 1000
/** How long the receiver may take to accept. */
const QUESTION_TIMEOUT_MS = 3_600_000
/** How long the receiver waits for the next file. */
const NEXT_FILE_TIMEOUT_MS = 60_000

const ignore = () => {}

/** @param {Peer} peer @param {string} to @param {File} file @param {AbortSignal} signal @param {(bytes: number) => void} onProgress */
function sendOne (peer, to, file, signal, onProgress) {
  signal.throwIfAborted()
  const transfer = peer.sendFile(to, file).on('progress', ({ bytes }) => onProgress(bytes))
  const cancel = () => transfer.cancel()
  signal.addEventListener('abort', cancel)
  return transfer.done.finally(() => signal.removeEventListener('abort', cancel))
}

/**
 * Resolves when the receiver has all files. The first failure ends the batch. A single file is just offered.
 * @param {Peer} peer @param {string} to @param {File[]} files
 * @param {AbortSignal} signal @param {(bytes: number) => void} onProgress gets the bytes of all files so far
 */
export async function sendFiles (peer, to, files, signal, onProgress) {
  if (files.length === 1) return sendOne(peer, to, files[0], signal, onProgress)
  /** @type {List} */
  const list = { id: Math.random(), files: files.map(({ name, size }) => ({ name, size })) }
  let sent = 0
  try {
    const isAccepted = await peer.request(to, 'files', list, { timeout: QUESTION_TIMEOUT_MS, signal }).catch(error => {
      if (error.code !== 'no_handler') throw error
    })
    if (isAccepted === false) throw new Error('the receiver has declined them')
    for (const [at, file] of files.entries()) {
      await sendOne(peer, to, file, signal, bytes => onProgress(sent + bytes)).catch(error => {
        throw Object.assign(new Error(`${messageOf(error)} (file ${at + 1}, ${cleanFileName(file.name)})`), { code: error.code })
      })
      onProgress(sent += file.size)
    }
  } catch (error) {
    peer.request(to, 'files stop', list.id).catch(ignore)
    throw error
  }
}

/** The files that a member has announced. */
export class IncomingBatch {
  /** The offers that have arrived and wait for their turn. @type {FileOffer[]} */
  #offers = []
  #offered = 0
  /** @type {FileOffer | undefined} */
  #current
  #wake = ignore
  /** @type {Error | undefined} */
  #failure

  /** Throws unless `list` is valid, because any member can send anything. @param {string} from @param {any} list */
  constructor (from, list) {
    const isFile = (/** @type {any} */ file) => typeof file?.name === 'string' && Number.isSafeInteger(file.size) && file.size >= 0
    if (!Array.isArray(list?.files) || list.files.length > MAX_BATCH_FILES || !list.files.every(isFile)) throw new Error('the list of files is not valid')
    this.from = from
    /** @type {List} */
    this.list = list
    this.size = this.list.files.reduce((sum, { size }) => sum + size, 0)
  }

  /** Takes the offer if it is the next file of this batch, and returns whether it has. @param {FileOffer} offer */
  take (offer) {
    const next = this.list.files[this.#offered]
    if (offer.from !== this.from || offer.name !== next?.name || offer.size !== next.size) return false
    this.#offered++
    offer.done.catch(error => this.stop(error))
    this.#offers.push(offer)
    this.#wake()
    return true
  }

  /** Makes `write` fail with this error. @param {Error} error */
  stop (error) {
    this.#failure ??= error
    for (const offer of [this.#current, ...this.#offers.splice(0)]) offer?.cancel()
    this.#wake()
  }

  /** Writes the archive as the files arrive. @param {WritableStream} sink @param {(bytes: number) => void} onProgress */
  async write (sink, onProgress) {
    try {
      await makeZip(this.#entries(onProgress)).pipeThrough(coalesceChunks()).pipeTo(sink)
    } catch (error) {
      this.stop(Object(error))
      throw this.#failure
    }
  }

  /** @param {(bytes: number) => void} onProgress */
  async * #entries (onProgress) {
    let received = 0
    for (const { name, size } of this.list.files) {
      const offer = this.#current = await this.#nextOffer()
      const before = received
      const { readable, writable } = new TransformStream()
      offer.on('progress', ({ bytes }) => onProgress(before + bytes)).accept(writable).catch(ignore)
      yield { name: nameInArchive(name), input: readable }
      received += size
    }
  }

  async #nextOffer () {
    const timer = setTimeout(() => this.stop(new Error('the sender has stopped')), NEXT_FILE_TIMEOUT_MS)
    while (!this.#failure && !this.#offers.length) await new Promise(resolve => { this.#wake = () => resolve(null) })
    clearTimeout(timer)
    if (this.#failure) throw this.#failure
    return /** @type {FileOffer} */ (this.#offers.shift())
  }
}
