// Stores a room's chat in localStorage, for the demo page. It keeps the latest messages, and the
// ids of these and earlier ones, because other peers replay recent messages whenever we join.
import { load, save } from '../storage.js'

/**
 * @typedef {object} Entry
 * @property {string} id
 * @property {string} from
 * @property {string} text
 * @property {number} time by this device's clock
 * @property {string} [name] what the author calls itself
 * @property {number} [cut] characters that are missing from `text`
 * @property {number} [hops]
 * @property {number} [ms] its latency
 * @property {boolean} [direct]
 * @property {boolean} [verified]
 * @property {boolean} [late] whether it is from before this page joined
 * @property {boolean} [mine] whether it was written in this browser
 * @property {string} [mark] what has become of a message that was written in this browser
 * @property {string} [to] the receiver of a direct message
 * @property {string} [toName]
 */

/** The longest text that the page sends. Longer ones of other programs are truncated, because a message may have up to 16 MiB. */
export const MAX_TEXT_CHARS = 20_000
export const MAX_SHOWN_MESSAGES = 200
const MAX_STORED_MESSAGES = 100
/** The number of ids that are remembered, so that their messages are not shown twice. It covers what neighbours replay. */
const MAX_KNOWN_IDS = 1000

export const keyOf = (/** @type {string} */ topic) => `easypeers messages ${topic}`
const byTime = (/** @type {Entry[]} */ entries) => entries.sort((a, b) => a.time - b.time)

/** Returns the latest messages of both lists, each once. @param {Entry[]} older @param {Entry[]} newer */
function merged (older, newer) {
  const all = new Map()
  for (const entry of [...older, ...newer]) all.set(entry.id, { ...all.get(entry.id), ...entry })
  return byTime([...all.values()]).slice(-MAX_STORED_MESSAGES)
}

/** @param {string} topic @returns {{ messages: Entry[], known: string[] }} */
export function read (topic) {
  try {
    const { messages, known } = load('localStorage', keyOf(topic))
    return {
      messages: messages.filter((/** @type {Entry} */ entry) => typeof entry.text === 'string').slice(-MAX_SHOWN_MESSAGES),
      known: known.slice(-MAX_KNOWN_IDS)
    }
  } catch {
    return { messages: [], known: [] }
  }
}

/** @param {string} topic @param {Entry[]} messages @param {string[]} known */
const write = (topic, messages, known) => save('localStorage', keyOf(topic), { messages, known: [...new Set(known)].slice(-MAX_KNOWN_IDS) })

/** Adds older messages to what is stored. Returns whether it could. @param {string} topic @param {Entry[]} entries */
export function prepend (topic, entries) {
  const { messages, known } = read(topic)
  return write(topic, byTime([...entries, ...messages]), known)
}

/** One room's messages in this tab. Changes are written to localStorage after a short delay. */
export class Conversation {
  /** @type {Entry[]} */
  messages
  #known
  #timer = 0

  /** @param {string | null} topic `null` if nothing may be stored */
  constructor (topic) {
    const { messages, known } = topic === null ? { messages: [], known: [] } : read(topic)
    this.topic = topic
    this.messages = messages
    this.#known = new Set(known)
  }

  /** @param {string} id */
  knows (id) { return this.#known.has(id) }

  /**
   * Adds a message unless it is there already, and remembers its id.
   * @param {Entry} entry
   */
  keep (entry) {
    if (!this.knows(entry.id)) this.messages = [...this.messages, entry].slice(-MAX_STORED_MESSAGES)
    this.#known.add(entry.id)
    if (this.#known.size > MAX_KNOWN_IDS) this.#known.delete(this.#known.values().next().value ?? '')
    this.storeSoon()
  }

  storeSoon () {
    this.#timer ||= window.setTimeout(() => this.store(), 500)
  }

  /** Writes at once if `storeSoon` has scheduled a write, and otherwise does nothing. */
  store () {
    const isDue = this.#timer !== 0
    clearTimeout(this.#timer)
    this.#timer = 0
    if (!isDue || this.topic === null) return
    // Merge with the stored messages, because another tab may have received some that this one did
    // not.
    const stored = read(this.topic)
    write(this.topic, merged(stored.messages, this.messages), [...stored.known, ...this.#known])
  }

  /** Deletes the messages, and returns them. Their ids stay, because neighbours may replay them. */
  clear () {
    const cleared = this.topic === null ? this.messages : merged(read(this.topic).messages, this.messages)
    this.messages = []
    if (this.topic !== null) write(this.topic, [], [...read(this.topic).known, ...this.#known])
    return cleared
  }

  /** Undoes `clear`. @param {Entry[]} cleared */
  restore (cleared) {
    this.messages = merged(cleared, this.messages)
    this.storeSoon()
  }
}
