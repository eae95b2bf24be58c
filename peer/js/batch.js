// Encodes calls to the Rust peer as JSON, and decodes the batches in which its events and results
// come back. A batch consists of `heads`, a JSON array of entries, and `bodies`, the payloads of
// those entries that have one. The Rust side is peer/easypeers/src/binding.

/**
 * `name` is that of an event, or `ok` or `error` for the result of a call. In Node, `number`
 * identifies that call.
 * @typedef {[name: string, value: any, hasBody: boolean, number: number]} Entry
 */
/** @typedef {{ decode (bytes: Uint8Array): string }} Decoder */
/** @typedef {(name: string, value: any) => void} Listener */

/**
 * The Rust peer, in a browser or in Node. A call returns its result, or a promise of it.
 * @typedef {object} Peer
 * @property {(name: string, argument?: unknown, body?: string | Uint8Array) => any} call
 * @property {(documents: import('./documents.js').Documents, isUnsaved: boolean) => void} [noteUnsaved] only in Node, which saves when it exits
 */

/**
 * Returns JSON that Rust can parse. Rust strings cannot hold an unpaired surrogate, so that becomes
 * U+FFFD, as it does in the text of a message.
 * @param {unknown} value
 */
export function toJson (value) {
  const json = JSON.stringify(value)
  if (!json.includes('\\ud')) return json
  return JSON.stringify(value, (_, part) => typeof part === 'string' ? part.replace(/\p{Surrogate}/gu, '\ufffd') : part)
}

/**
 * Encodes a call as `"name"`, or as `{ "name": argument }`.
 * @param {string} name @param {unknown} argument
 */
export const pack = (name, argument) => toJson(argument === undefined ? name : { [name]: argument })

/**
 * Decodes a batch. An entry's payload becomes `value.data`. If the payload is text, or belongs to a
 * plain message, `value.message` has it as a string.
 * @param {string} heads
 * @param {Uint8Array[]} bodies
 * @param {Decoder} utf8
 * @returns {Entry[]}
 */
export function unpack (heads, bodies, utf8) {
  /** @type {Entry[]} */
  const entries = JSON.parse(heads)
  let at = 0
  for (const [name, value, hasBody] of entries) {
    if (!hasBody) continue
    const data = value.data = bodies[at++]
    if (!value.binary) {
      value.message = utf8.decode(data)
    } else if (name === 'message') {
      // The text is decoded only when it is read, because decoding 16 MiB would block the main thread.
      /** @type {string | undefined} */
      let text
      Object.defineProperty(value, 'message', { get: () => text ??= utf8.decode(data), enumerable: true, configurable: true })
    }
  }
  return entries
}
