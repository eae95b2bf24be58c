// The addon's peer, or one with its interface, as `api.js` uses it: its batches become events and promises, it keeps the process
// running, and it finishes its messages when the process ends.
import { pack, toJson, unpack } from './batch.js'
import { failure } from './errors.js'
import { counted, warn } from './warnings.js'

/** The longest that a timer waits. */
const LONG = 2 ** 31 - 1

/** @typedef {{ resolve (value: unknown): void, reject (error: Error): void, isSending: boolean }} Call */

/**
 * Test runners that imitate a page replace the global timers and remove `TextDecoder`, so both come from Node's own modules.
 * @param {any} Peer the class of the addon
 * @param {typeof import('node:timers')} timers
 * @param {typeof import('node:util')} util
 */
export function nodePeer (Peer, { setInterval, clearInterval, setImmediate }, { TextDecoder }) {
  const utf8 = new TextDecoder('utf-8', { ignoreBOM: true })
  /** @type {Set<NodePeer>} */
  const running = new Set()

  /** The end of the process waits for no promise. All peers finish side by side, and say goodbye. */
  function exit () {
    for (const peer of running) peer.startExit()
    for (const peer of running) peer.finishExit()
  }

  class NodePeer extends Peer {
    #listener
    #waiting
    /** @type {import('./batch.js').Entry[]} */
    #entries = []
    #next = 0
    /** @type {Map<number, Call>} */
    #calls = new Map()
    #number = 0
    /** Keeps the process running, as an open socket does. */
    #timer = setInterval(() => {}, LONG)
    #isHeld = true
    #hasEnded = false
    /** @type {(() => void)[]} */
    #leavers = []

    /**
     * @param {string} topic
     * @param {object} options
     * @param {Uint8Array} seed
     * @param {import('./batch.js').Listener} listener
     * @param {((address: string) => boolean) | undefined} allow
     * @param {() => number} waiting counts the accepted messages that have not come here yet
     */
    constructor (topic, options, seed, listener, allow, waiting) {
      super(topic, toJson(options), seed, (/** @type {string} */ heads, /** @type {Uint8Array[]} */ bodies) => {
        for (const entry of unpack(heads, bodies, utf8)) {
          // The peer waits for this answer.
          if (entry[0] === 'allow') {
            this.allowed(entry[1], allow?.(entry[1]))
            continue
          }
          this.#entries.push(entry)
          // Each in a turn of its own. Code that awaits one of them can then listen for the next.
          setImmediate(this.#dispatch)
        }
      }, allow !== undefined)
      this.#listener = listener
      this.#waiting = waiting
      if (running.size === 0) process.on('exit', exit)
      running.add(this)
    }

    #dispatch = () => {
      const [name, value, , number] = this.#entries[this.#next++]
      if (this.#next === this.#entries.length) this.#entries.length = this.#next = 0
      if (name === 'ok') this.#calls.get(number)?.resolve(value ?? undefined)
      else if (name === 'error') this.#calls.get(number)?.reject(failure(value.code, value.message))
      else if (name === 'end') this.#hasEnded = true
      else return this.#listener(name, value)
      this.#calls.delete(number)
      this.#hold()
    }

    /** Calls that wait for their results keep the process running, also after `unref()`. */
    #hold () {
      if (this.#hasEnded && this.#calls.size === 0) {
        clearInterval(this.#timer)
        running.delete(this)
        if (running.size === 0) process.off('exit', exit)
        for (const resolve of this.#leavers.splice(0)) resolve()
      } else if (this.#isHeld || this.#calls.size > 0 || this.#leavers.length > 0) this.#timer.ref()
      else this.#timer.unref()
    }

    /** @type {import('./batch.js').Peer['call']} */
    call (name, argument, body) {
      const number = this.#number = this.#number % LONG + 1
      /** @type {string | boolean} */
      let result
      try {
        result = super.call(number, pack(name, argument), body)
      } catch (error) {
        // In a page, too, this error comes with the promise.
        if (/** @type {any} */ (error).code === 'closed') return Promise.reject(error)
        throw error
      }
      if (typeof result === 'string') return JSON.parse(result)
      return new Promise((resolve, reject) => {
        this.#calls.set(number, { resolve, reject, isSending: result })
        this.#hold()
      })
    }

    ref () {
      this.#isHeld = true
      this.#hold()
    }

    unref () {
      this.#isHeld = false
      this.#hold()
    }

    /** Resolves when the peer has left and the listener has had every event. Senders have receipts for them. */
    ended () {
      return new Promise(resolve => {
        this.#leavers.push(() => resolve(undefined))
        this.#hold()
      })
    }

    /** Waits for what `startExit` began, and says what is lost. */
    finishExit () {
      const { isFlushed, heads } = super.finishExit()
      /** @type {import('./batch.js').Entry[]} */
      const entries = [...this.#entries.slice(this.#next), ...JSON.parse(heads)]
      const isDone = (/** @type {any} */ value) => value?.result !== 'timeout' && value?.result !== 'unreachable'
      for (const [name, value, , number] of entries) if (name === 'ok' && isDone(value)) this.#calls.delete(number)
      const unsent = [...this.#calls.values()].filter(({ isSending }) => isSending).length + this.#waiting()
      const unread = entries.filter(([name, value, hasBody]) => (hasBody || name === 'channel') && value.direct).length
      const advice = 'To wait for them, use "await peer.close()" first.'
      if (unsent > 0) warn(`the process ends, and ${counted(unsent, 'message')} may not have arrived. ${advice}`)
      else if (!isFlushed) warn(`the process ends, and its last broadcasts may not have arrived. ${advice}`)
      if (unread > 0) warn(`the process ends, and no listener has had ${counted(unread, 'direct message')}. ${advice}`)
    }
  }
  return NodePeer
}
