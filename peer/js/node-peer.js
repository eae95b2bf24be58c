// Adapts the `Peer` class of the native addon (peer/node), or another class with its interface, to
// what api.js uses. Rust delivers events and the results of calls in batches of *entries*. The
// adapter turns those into events and promises, keeps the process running, and saves documents
// and finishes sending messages when the process exits.
import { pack, toJson, unpack } from './batch.js'
import { failure } from './errors.js'
import { noteUnsaved, saveNow } from './node-last-save.js'
import { counted, warn } from './warnings.js'

/** The longest delay that a timer accepts, in milliseconds. The numbers of calls also wrap around at this value. */
const MAX_INT32 = 2 ** 31 - 1

/** @typedef {{ resolve (value: unknown): void, reject (error: Error): void, isSending: boolean, isSaving: boolean }} Call */

/** The operations on a kept document that end with an attempt to save it. */
const SAVING_VERBS = ['changed', 'check', 'hurry', 'compact', 'close']

/**
 * Returns the adapted class. Test runners that imitate a browser replace the global timers and
 * remove `TextDecoder`, so both come from Node's own modules.
 * @param {any} Peer the class of the addon
 * @param {typeof import('node:timers')} timers
 * @param {typeof import('node:util')} util
 */
export function nodePeer (Peer, { setInterval, clearInterval, setImmediate }, { TextDecoder }) {
  const utf8 = new TextDecoder('utf-8', { ignoreBOM: true })
  /** @type {Set<NodePeer>} */
  const running = new Set()

  /** An exiting process waits for no promise, so this blocks while all peers finish their messages in parallel and leave. */
  function exit () {
    saveNow()
    for (const peer of running) peer.startExit()
    for (const peer of running) peer.finishExit()
  }

  class NodePeer extends Peer {
    #listener
    #waiting
    /**
     * The entries that have arrived. Those from the index `#next` on have not been dispatched yet.
     * @type {import('./batch.js').Entry[]}
     */
    #entries = []
    #next = 0
    /**
     * The asynchronous calls that wait for their results, by the numbers that we gave them.
     * @type {Map<number, Call>}
     */
    #calls = new Map()
    #number = 0
    /** Keeps the process running, as an open socket does. */
    #timer = setInterval(() => {}, MAX_INT32)
    #isReferenced = true
    #hasEnded = false
    /** @type {(() => void)[]} */
    #endWaiters = []
    /** @type {import('./documents.js').Documents | undefined} */
    #documents
    #onBatch

    /**
     * @param {string} topic
     * @param {object} options
     * @param {Uint8Array} seed
     * @param {import('./batch.js').Listener} listener
     * @param {((address: string) => boolean) | undefined} allow
     * @param {() => number} waiting counts the accepted messages that are still waiting in the outbox
     */
    constructor (topic, options, seed, listener, allow, waiting) {
      const onBatch = (/** @type {string} */ heads, /** @type {Uint8Array[]} */ bodies) => {
        for (const entry of unpack(heads, bodies, utf8)) {
          // Answer at once instead of queueing the entry, because the Rust peer blocks until it has
          // the result of `allow`.
          if (entry[0] === 'allow') {
            this.allowed(entry[1], allow?.(entry[1]))
            continue
          }
          this.#entries.push(entry)
          // Each entry gets its own turn of the event loop, so that code which awaits one entry can add a listener for the next.
          setImmediate(this.#dispatch)
        }
      }
      super(topic, toJson(options), seed, onBatch, allow !== undefined)
      this.#onBatch = onBatch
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
      this.#updateKeepAlive()
    }

    /** Decides whether this peer keeps the process running. Pending calls do so even after `unref()`. */
    #updateKeepAlive () {
      if (this.#hasEnded && this.#calls.size === 0) {
        clearInterval(this.#timer)
        running.delete(this)
        noteUnsaved(this, false, setImmediate)
        if (running.size === 0) process.off('exit', exit)
        for (const resolve of this.#endWaiters.splice(0)) resolve()
      } else if (this.#isReferenced || this.#calls.size > 0 || this.#endWaiters.length > 0) this.#timer.ref()
      else this.#timer.unref()
    }

    /** @type {import('./batch.js').Peer['call']} */
    call (name, argument, body) {
      const number = this.#number = this.#number % MAX_INT32 + 1
      /** @type {string | boolean} */
      let result
      try {
        result = super.call(number, pack(name, argument), body)
      } catch (error) {
        // A browser's peer reports this error by rejecting the promise, so we do the same.
        if (/** @type {any} */ (error).code === 'closed') return Promise.reject(error)
        throw error
      }
      // A string is the result of a synchronous call. A boolean means that the result comes later,
      // and says whether the call sends a message.
      if (typeof result === 'string') return JSON.parse(result)
      const isSaving = name === 'keep' && SAVING_VERBS.includes(/** @type {string[]} */ (argument)[0])
      return new Promise((resolve, reject) => {
        this.#calls.set(number, { resolve, reject, isSending: result, isSaving })
        this.#updateKeepAlive()
      })
    }

    ref () {
      this.#isReferenced = true
      this.#updateKeepAlive()
    }

    unref () {
      this.#isReferenced = false
      this.#updateKeepAlive()
    }

    /**
     * Resolves when the peer has left and every event has been passed to the listener. Those events
     * must not be lost, because the senders of direct messages have already been told that they
     * were delivered.
     */
    ended () {
      return new Promise(resolve => {
        this.#endWaiters.push(() => resolve(undefined))
        this.#updateKeepAlive()
      })
    }

    /** @param {import('./documents.js').Documents} documents @param {boolean} isUnsaved */
    noteUnsaved (documents, isUnsaved) {
      this.#documents = documents
      noteUnsaved(this, isUnsaved && running.has(this), setImmediate)
    }

    startSaving () { this.#documents?.hurry(false) }

    /** Answers Rust's questions to the documents without the event loop, and returns how far saving has got. */
    pollSaving () {
      this.poll(this.#onBatch)
      const entries = this.#entries.slice(this.#next)
      for (const entry of entries.filter(([name, value]) => name === 'keep' && value.question)) {
        // It becomes the result of no call, so that it is not answered twice.
        entry[0] = 'ok'
        this.#listener('keep', entry[1])
      }
      if (this.#documents?.isSaved) return 'saved'
      // A document that is closing learns its result from a promise, so we have to read that result here.
      const calls = [...this.#calls].filter(([, { isSaving }]) => isSaving)
      const results = calls.map(([number]) => entries.find(entry => entry[3] === number))
      if (results.includes(undefined)) return 'saving'
      return results.length > 0 && results.every(result => result?.[1] === null) ? 'saved' : 'failed'
    }

    /** Waits for what `startExit` began, and warns about messages that may be lost. */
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
