// The `Peer` class for Node if the native addon is missing. It has the addon's interface, and
// passes each call on to the WebAssembly in the worker thread node-thread.js. With a thread of
// their own, peers stay connected while the program computes. They can also finish sending their
// messages during `process.exit()`, when the program's event loop no longer runs.
import { MessageChannel, Worker, receiveMessageOnPort } from 'node:worker_threads'
import { failure } from './errors.js'
import { CELL_COUNT, HAS_ENDED, REPLIES, REQUESTS, UNREAD, costOf, post, receive } from './node-thread-channel.js'

/**
 * A worker that does not reply within this time counts as dead. The seconds are counted one by one, so suspending a laptop uses up only one
 * of them.
 */
const REPLY_TIMEOUT_SECONDS = 60

/** @type {Map<number, import('./wasm-addon.js').BatchListener>} */
const listeners = new Map()
let lastId = 0

const cells = new Int32Array(new SharedArrayBuffer(4 * CELL_COUNT))
const [calls, events] = [new MessageChannel(), new MessageChannel()]

new Worker(require.resolve('./node-thread.cjs'), {
  workerData: { cells, calls: calls.port2, events: events.port2 },
  transferList: [calls.port2, events.port2],
  // The program's loaders and its `--eval` are not meant for this thread.
  execArgv: []
}).unref()
events.port1.on('message', deliver).unref()

/**
 * Passes a batch of events from the worker to its peer's listener, and makes room for further
 * batches.
 * @param {import('./node-thread-channel.js').Batch} batch
 */
function deliver ([id, heads, bodies, isLast]) {
  Atomics.sub(cells, UNREAD, costOf(heads, bodies))
  Atomics.notify(cells, UNREAD)
  const listener = listeners.get(id)
  if (isLast) listeners.delete(id)
  listener?.(heads, bodies.map(body => Buffer.from(body.buffer)))
}

/**
 * Runs an operation of node-thread.js, and blocks until it has the result.
 * @param {[name: string, ...args: unknown[]]} request
 * @param {ArrayBuffer[]} [moved]
 */
function callWorker (request, moved) {
  post(calls.port1, cells, REQUESTS, request, moved)
  for (let waited = 0; waited < REPLY_TIMEOUT_SECONDS && !Atomics.load(cells, HAS_ENDED); waited++) {
    const reply = receive(calls.port1, cells, REPLIES, 1000)
    if (reply?.error) throw failure(reply.error.code ?? 'unsupported', reply.error.message)
    if (reply) return reply.result
  }
  // Give the worker up for good, because a late reply would be mistaken for the reply to the next
  // request.
  Atomics.store(cells, HAS_ENDED, 1)
  throw failure('unsupported', 'easypeers: the thread that runs the peers has stopped. Restart the program.')
}

/**
 * A closed peer still answers calls such as `status`, so the worker keeps it until the program's
 * object is garbage-collected.
 */
const unused = new FinalizationRegistry(id => post(calls.port1, cells, REQUESTS, ['forget', id]))

export class Peer {
  #id = ++lastId

  /**
   * @param {string} topic
   * @param {string} options
   * @param {Uint8Array} seed
   * @param {import('./wasm-addon.js').BatchListener} listener
   * @param {boolean} hasGate
   */
  constructor (topic, options, seed, listener, hasGate) {
    callWorker(['join', this.#id, topic, options, seed, hasGate])
    listeners.set(this.#id, listener)
    unused.register(this, this.#id)
  }

  /** @param {number} number @param {string} call @param {string | Uint8Array} [body] */
  call (number, call, body) {
    if (typeof body !== 'object') return callWorker(['call', this.#id, number, call, body])
    // Posting a view would copy all of its buffer.
    const copy = new Uint8Array(body)
    return callWorker(['call', this.#id, number, call, copy], [copy.buffer])
  }

  /** @param {string} address @param {boolean} isAllowed */
  allowed (address, isAllowed) { callWorker(['allowed', this.#id, address, isAllowed]) }

  /** @param {string} address */
  static nicknameOf (address) { return callWorker(['nicknameOf', address]) }

  static newKey () { return callWorker(['newKey']) }

  /** Delivers the waiting events of all peers, without the event loop. */
  poll () {
    for (let batch; (batch = receiveMessageOnPort(events.port1));) deliver(batch.message)
  }

  /** Makes the worker send the last messages and say goodbye, because the process is exiting. */
  startExit () {
    if (!Atomics.load(cells, HAS_ENDED)) callWorker(['startExit', this.#id])
  }

  /**
   * Blocks until that is done, and delivers the remaining events. Its result therefore lists none
   * in `heads`.
   */
  finishExit () {
    const isFlushed = !Atomics.load(cells, HAS_ENDED) && callWorker(['finishExit', this.#id])
    this.poll()
    return { isFlushed, heads: '[]' }
  }
}
