// Checks of the arguments that a program passes. An error names the argument and shows its value.
import { invalid } from './errors.js'
import { unknown, warnOnce } from './warnings.js'

/**
 * Returns the built-in type of a value, such as `Blob`. Unlike `instanceof`, it also recognises values from other windows.
 * @param {unknown} value
 */
export const kindOf = value => Object.prototype.toString.call(value).slice(8, -1)

/**
 * Formats an invalid value for an error message.
 * @param {unknown} value
 */
export function shown (value) {
  if (typeof value === 'string') return JSON.stringify(value.length > 80 ? `${value.slice(0, 80)}...` : value)
  return Object(value) === value ? `a value of type ${kindOf(value)}` : String(value)
}

/** @param {string} name @param {any} value @param {number} least @param {number} most @returns {number} */
export function whole (name, value, least, most) {
  if (Number.isInteger(value) && value >= least && value <= most) return value
  throw invalid(`${name} must be a whole number from ${least} to ${most}, not ${shown(value)}`, RangeError)
}

/** @param {string} name @param {unknown} value */
export function text (name, value) {
  if (typeof value === 'string') return value
  throw invalid(`${name} must be a string, not ${name === 'password' ? `a value of type ${kindOf(value)}` : shown(value)}`)
}

/** @param {string} name @param {unknown} value */
export function hex (name, value) {
  const digits = text(name, value)
  if (!/^[0-9a-f]{40}$/i.test(digits)) throw invalid(`${name} must be 40 hex digits, not ${shown(value)}`)
  return digits.toLowerCase()
}

/** @template T @param {string} name @param {T} value */
export function callable (name, value) {
  if (typeof value === 'function') return value
  throw invalid(`${name} must be a function, not ${shown(value)}`)
}

/** @template T @param {string} name @param {T} value */
export function object (name, value) {
  if (kindOf(value) === 'Object') return value
  throw invalid(`${name} must be an object, not ${shown(value)}`)
}

/** @param {object} options @param {string[]} known */
export function warnOfUnknown (options, known) {
  for (const name of Object.keys(options)) if (!known.includes(name)) warnOnce(unknown('option', name, known))
}

/**
 * Returns a Blob unchanged, other binary data as a Uint8Array, and `undefined` for any other value.
 * @param {any} data
 * @returns {Uint8Array | Blob | undefined}
 */
export function bytesOf (data) {
  if (ArrayBuffer.isView(data)) return new Uint8Array(data.buffer, data.byteOffset, data.byteLength)
  const kind = kindOf(data)
  if (kind === 'ArrayBuffer') return new Uint8Array(data)
  return kind === 'Blob' || kind === 'File' ? data : undefined
}

/**
 * Reads a Blob. Applications run their tests under jsdom 26, whose Blobs have no method `arrayBuffer`.
 * @param {Blob} blob
 * @returns {Promise<ArrayBuffer>}
 */
export const readBlob = blob => blob.arrayBuffer?.() ?? new Promise((resolve, reject) => {
  const reader = new FileReader()
  reader.onload = () => resolve(/** @type {ArrayBuffer} */ (reader.result))
  reader.onerror = () => reject(reader.error)
  reader.readAsArrayBuffer(blob)
})
