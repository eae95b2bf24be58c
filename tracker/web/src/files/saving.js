// Saves a received file, either by streaming it to the disk or as the download of a Blob.
import { element } from '../dom.js'

/** Above this many bytes, a file goes straight to the disk if the browser can do that. */
const MAX_BLOB_BYTES = 500e6

/** Small chunks are joined up to this size, because each write is a call to another process. */
const WRITE_BUFFER_BYTES = 1 << 20

/** @param {number} bytes */
export function sizeOf (bytes) {
  const power = Math.min(4, Math.floor(Math.log10(Math.max(1, bytes) * 1.0005) / 3))
  return `${Number((bytes / 1000 ** power).toPrecision(3))} ${['B', 'kB', 'MB', 'GB', 'TB'][power]}`
}

/** Above this many bytes, an archive goes straight to the disk if the browser can do that. */
export const MAX_BLOB_ARCHIVE_BYTES = 20e6

/** Escapes the colon in a name such as `a:b`, which Windows would take for a drive. @param {string} name */
export const nameInArchive = name => name.replace(/^([a-z]):/i, '$1%3A')

const lastPart = (/** @type {string} */ name) => name.slice(name.lastIndexOf('/') + 1)

/**
 * Asks where a large file goes. Resolves to nothing if it should be received as a Blob. Call it in the handler of a click.
 * @param {{ name: string, size: number }} file @param {number} [large] bytes above which it asks
 * @returns {Promise<WritableStream | undefined>} rejects with an `AbortError` if the user cancels
 */
export async function askForSaveFile ({ name, size }, large = MAX_BLOB_BYTES) {
  const { showSaveFilePicker } = /** @type {any} */ (window)
  if (size > large && showSaveFilePicker) return (await showSaveFilePicker({ suggestedName: lastPart(name) })).createWritable()
}

/** Returns a stream that joins small chunks into larger ones. @returns {TransformStream<Uint8Array, Uint8Array>} */
export function coalesceChunks () {
  let [buffer, length] = [new Uint8Array(WRITE_BUFFER_BYTES), 0]
  return new TransformStream({
    transform (piece, out) {
      if (length + piece.length > buffer.length) {
        if (length > 0) out.enqueue(buffer.subarray(0, length))
        ;[buffer, length] = [new Uint8Array(Math.max(WRITE_BUFFER_BYTES, piece.length)), 0]
      }
      buffer.set(piece, length)
      length += piece.length
    },
    flush: out => out.enqueue(buffer.subarray(0, length))
  })
}

/** Whether the disk or the browser's storage has no room for a file. @param {unknown} error */
export const isFull = error => Object(error).code === 'disk_full' || Object(error).name === 'QuotaExceededError'

/** Returns a stream that collects its data in a Blob. Its method `blob` returns that Blob once the stream is closed. */
export function createBlobSink () {
  /** @type {Blob[]} */
  let parts = []
  /** When Chromium's storage for Blobs is full, it still creates a Blob, and only reading it fails. @param {BlobPart[]} pieces */
  async function store (pieces) {
    const blob = new Blob(pieces)
    await blob.slice(-1).arrayBuffer().catch(() => {
      parts = []
      throw new DOMException('the browser has no room for it. Close other tabs, leave the private window, or make room on the disk', 'QuotaExceededError')
    })
    return blob
  }
  const sink = new WritableStream({
    write: async piece => { parts.push(await store([piece])) },
    close: async () => { parts = [await store(parts)] },
    abort: () => { parts = [] }
  })
  return Object.assign(sink, { blob: () => parts[0] })
}

export const isAbort = (/** @type {unknown} */ error) => error instanceof DOMException && error.name === 'AbortError'

/** Hands a file to the browser's downloads. @param {Blob} blob @param {string} name */
export function download (blob, name) {
  // Replace the sender's media type, with which the browser might open the file as a page of this
  // site.
  const href = URL.createObjectURL(blob.slice(0, blob.size, 'application/octet-stream'))
  element('a', { href, download: lastPart(name) }).click()
  setTimeout(() => URL.revokeObjectURL(href), 60_000)
}
