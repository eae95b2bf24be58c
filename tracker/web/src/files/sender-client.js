// The browser's client for the terminal command `peer send`. It requests the sender's list of
// files, and yields the files in order, fetching at most a few megabytes ahead of the reader.
// docs/spec/peer-protocol.md describes the requests.
//
// The sender responds to a request for a file by starting a transfer, which arrives as a file
// *offer*. A *pack* is one transfer that bundles many small files. A *stream* is piped input of
// unknown size, which is sent as numbered parts.
import { isFull } from './saving.js'

/** @typedef {import('easypeers').Easypeers} Peer */
/** @typedef {import('easypeers').FileOffer} FileOffer */
/** @typedef {{ name: string, size: number }} Entry */
/** @typedef {[seconds: number, nanoseconds: number, isExecutable: boolean]} Stamp */
/** @typedef {{ files?: Stamp[], folders?: Stamp[], text?: string, stream?: boolean, omitted?: number }} Details */
/** @typedef {{ files: Entry[], folders: string[], details: Details }} Listing */
/** @typedef {{ index: number, content?: Uint8Array<ArrayBuffer> | ReadableStream<Uint8Array> }} Fetched no content if the sender cannot read it */

/** How long the sender may take to answer a request. An offer may take twice as long. */
const REQUEST_TIMEOUT_MS = 30_000
/** A sender that has left the room counts as gone if it is not back within this time. */
const SENDER_GONE_TIMEOUT_MS = 60_000
const MAX_CONCURRENT_TRANSFERS = 8
/** The largest pack of small files, or part of a stream. A single file of up to this size is also fetched ahead of the reader. */
const MAX_PART_BYTES = 1 << 20
/** Files of up to this size are fetched together, in packs. */
const MAX_PACKED_FILE_BYTES = 128 << 10
const MAX_FILES_PER_PACK = 500

const ignore = () => {}
const codeOf = (/** @type {unknown} */ error) => Object(error).code

/**
 * Validates the sender's list. No name may lead out of the folder into which the archive is
 * unpacked.
 * @param {any} list @returns {Omit<Listing, 'details'>}
 */
function checked (list) {
  const isName = (/** @type {unknown} */ name) => typeof name === 'string' && name.split(/[/\\]/).every(part => part && part !== '..')
  const isFile = (/** @type {any} */ file) => isName(file?.name) && Number.isSafeInteger(file.size) && file.size >= 0
  if (list?.files?.every?.(isFile) && list.folders?.every?.(isName)) return { files: list.files, folders: list.folders }
  throw new Error('The sender\'s list of files is not valid.')
}

/** Divides the files, in their order, into packs and single files. @param {Listing} listing */
function * batches ({ files, details }) {
  /** @type {number[]} */
  let pack = []
  let bytes = 0
  for (const [index, { size }] of files.entries()) {
    const isSmall = details.files?.length && size <= MAX_PACKED_FILE_BYTES
    if (pack.length > 0 && (!isSmall || pack.length === MAX_FILES_PER_PACK || bytes + 1 + size > MAX_PART_BYTES)) {
      yield pack
      ;[pack, bytes] = [[], 0]
    }
    if (isSmall) {
      pack.push(index)
      bytes += 1 + size
    } else yield [index]
  }
  if (pack.length > 0) yield pack
}

/**
 * Yields the results of the jobs in order, while later jobs already run.
 * @template T @param {Iterable<() => Promise<T>>} jobs @returns {AsyncGenerator<T>}
 */
async function * inOrder (jobs) {
  const running = []
  for (const job of jobs) {
    const result = job()
    result.catch(ignore)
    if (running.push(result) === MAX_CONCURRENT_TRANSFERS) yield await /** @type {Promise<T>} */ (running.shift())
  }
  for (const result of running) yield await result
}

/**
 * Talks to one sender. Call `list`, then `start`, then `files` or `writeOnly`, and finally `done`,
 * or `stop` after a failure. Each `start` begins a new *attempt*.
 */
export class SenderClient {
  #peer
  #sender
  /**
   * The callbacks that wait for the sender's offers, by file name.
   * @type {Map<string, (offer: FileOffer) => void>}
   */
  #wanted = new Map()
  /** The parts of a stream that were offered before the reader was ready for them. @type {Map<string, FileOffer> | undefined} */
  #earlyParts
  /** Aborts the transfers of the current attempt, and the waits for their offers. */
  #attempt = new AbortController()
  /** Called with the bytes that have arrived since its last call. @type {(bytes: number) => void} */
  onProgress = ignore
  /** Whether the share link is dead: the sender has stopped or left, or we have finished. */
  isGone = false

  /** @param {Peer} peer @param {string} sender @param {(words: string) => void} onGone not called after `done` */
  constructor (peer, sender, onGone) {
    this.#peer = peer
    this.#sender = sender
    peer.on('file', offer => {
      const take = this.#wanted.get(offer.name)
      if (offer.from !== sender || !(take || this.#earlyParts)) offer.reject()
      else if (take) take(offer)
      else this.#earlyParts?.set(offer.name, offer)
    })
    const end = (/** @type {string} */ words) => {
      if (this.isGone) return
      this.isGone = true
      this.#attempt.abort(new Error(words))
      onGone(words)
    }
    let goneTimer = 0
    peer.handle('stop', (code, { from }) => {
      if (from === sender) end(code === 'done' ? 'another receiver has fetched it, and a link works once' : 'the sender has stopped')
    })
    peer.on('leave', ({ address }) => { if (address === sender) goneTimer = window.setTimeout(end, SENDER_GONE_TIMEOUT_MS, 'the sender is gone') })
    peer.on('join', ({ address }) => { if (address === sender) clearTimeout(goneTimer) })
  }

  /** @param {string} name @param {unknown} [value] @returns {Promise<any>} */
  #ask (name, value) {
    return this.#peer.request(this.#sender, name, value, { timeout: REQUEST_TIMEOUT_MS })
  }

  /** @returns {Promise<Listing>} */
  async list () {
    const [list, details] = await Promise.all([this.#ask('list'), this.#ask('details')])
    return { ...checked(list), details: { ...details } }
  }

  /** Begins an attempt. It fails if another receiver is already downloading. */
  async start () {
    this.#attempt = new AbortController()
    await this.#ask('start')
  }

  /** Ends an attempt that has failed, so the sender knows and the link works again. @param {unknown} error */
  async stop (error) {
    this.#attempt.abort(error)
    if (!this.isGone) await this.#ask('stop', isFull(error) ? 'disk_full' : 'io').catch(ignore)
  }

  /**
   * Tells the sender that we are done, which ends the share link. `missed` is the number of files
   * that we did not get. A failure is ignored, because we already have the files.
   * @param {number} missed
   */
  async done (missed) {
    this.isGone = true
    await this.#ask('done', missed).catch(ignore)
  }

  /**
   * Waits for the offer with this name. Its transfer is cancelled if the attempt is aborted.
   * @param {string} name @param {() => Promise<unknown>} [ask] sends the request that makes the sender offer it
   * @returns {Promise<FileOffer>}
   */
  async #offer (name, ask) {
    const { signal } = this.#attempt
    signal.throwIfAborted()
    let [timer, abort] = [0, ignore]
    /** @type {FileOffer} */
    const offer = this.#earlyParts?.get(name) ?? await new Promise((resolve, reject) => {
      this.#wanted.set(name, resolve)
      abort = () => reject(signal.reason)
      signal.addEventListener('abort', abort)
      if (ask) timer = window.setTimeout(reject, 2 * REQUEST_TIMEOUT_MS, new Error('the sender does not answer'))
      ask?.().catch(reject)
    }).finally(() => {
      this.#wanted.delete(name)
      signal.removeEventListener('abort', abort)
      clearTimeout(timer)
    })
    this.#earlyParts?.delete(name)
    const cancel = () => offer.cancel()
    signal.addEventListener('abort', cancel)
    offer.done.catch(ignore).then(() => signal.removeEventListener('abort', cancel))
    let counted = 0
    return offer.on('progress', ({ bytes }) => {
      this.onProgress(bytes - counted)
      counted = bytes
    })
  }

  /**
   * Sends a request and waits for the offer that answers it, whose size must be as expected.
   * @param {string} request @param {unknown} value @param {Entry} file
   */
  async #fetch (request, value, { name, size }) {
    const offer = await this.#offer(name, () => this.#ask(request, value))
    if (offer.size === size) return offer
    offer.reject()
    throw new Error('the sender offers a file with another size than its list has')
  }

  /**
   * Accepts an offer of at most one part's size into memory.
   * @param {FileOffer} offer
   */
  async #bytes (offer) {
    if (offer.size > MAX_PART_BYTES) throw new Error('a part is too large')
    const bytes = new Uint8Array(offer.size)
    let length = 0
    await offer.accept(new WritableStream({
      write (chunk) {
        bytes.set(chunk, length)
        length += chunk.length
      }
    }))
    return bytes
  }

  /**
   * Writes the offer's only file or its stream, and closes `sink`. The sender is told of success
   * only after that.
   * @param {Listing} listing
   * @param {WritableStream} sink
   */
  async writeOnly ({ files, details }, sink) {
    if (!details.stream) return (await this.#fetch('get', 0, files[0])).accept(sink)
    this.#earlyParts = new Map()
    await this.#ask('stream')
    const part = async (/** @type {number} */ number) => this.#bytes(await this.#offer(`part ${number}`))
    const writer = sink.getWriter()
    try {
      for await (const bytes of inOrder((function * () { for (let number = 0; ; number++) yield part.bind(null, number) })())) {
        // An empty part ends the stream.
        if (bytes.length === 0) return await writer.close()
        await writer.write(bytes)
      }
    } catch (error) {
      writer.abort(error).catch(ignore)
      throw error
    }
  }

  /** All files in the order of the list. Read each content to its end before taking the next. @param {Listing} listing @returns {AsyncGenerator<Fetched>} */
  async * files (listing) {
    const { files } = listing
    const ahead = (/** @type {number[]} */ indices) => async () => {
      if (indices.length > 1) return this.#fetchPack(files, indices)
      return [files[indices[0]].size > MAX_PART_BYTES ? { index: indices[0] } : await this.#fetchSingle(listing, indices[0])]
    }
    for await (const batch of inOrder([...batches(listing)].map(ahead))) {
      // A large file is fetched only now. A small one that has failed gets a second try.
      for (const file of batch) yield file.content ? file : await this.#fetchSingle(listing, file.index)
    }
  }

  /**
   * Fetches small files in one pack, and confirms those that it contained. Each file is preceded by
   * one byte, which is 1 if its content is valid.
   * @param {Entry[]} files @param {number[]} indices @returns {Promise<Fetched[]>}
   */
  async #fetchPack (files, indices) {
    const pack = { name: `pack ${Math.random()}`, size: indices.reduce((sum, index) => sum + 1 + files[index].size, 0) }
    const bytes = await this.#bytes(await this.#fetch('pack', [pack.name, indices], pack))
    let end = 0
    const fetched = indices.map(index => {
      const start = end + 1
      end = start + files[index].size
      return { index, content: bytes[start - 1] === 1 ? bytes.subarray(start, end) : undefined }
    })
    await this.#ask('stored', fetched.filter(({ content }) => content).map(({ index }) => index))
    return fetched
  }

  /**
   * Fetches one file. A small one is read into memory, and a large one is returned as a stream. The
   * result has no content if the file has changed or the sender cannot read it.
   * @param {Listing} listing @param {number} index @returns {Promise<Fetched>}
   */
  async #fetchSingle ({ files }, index) {
    try {
      const offer = await this.#fetch('get', index, files[index])
      if (offer.size <= MAX_PART_BYTES) return { index, content: await this.#bytes(offer) }
      const { readable, writable } = new TransformStream()
      // A failure reaches the reader through the stream.
      offer.accept(writable).catch(ignore)
      return { index, content: readable }
    } catch (error) {
      if (['handler_failed', 'changed'].includes(codeOf(error))) return { index }
      throw error
    }
  }
}
