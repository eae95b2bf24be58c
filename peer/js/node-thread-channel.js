// What node-wasm.js and node-thread.js share. Either thread can block until the other has posted a message, because each message
// also advances a counter in shared memory.
import { receiveMessageOnPort } from 'node:worker_threads'

/** The cells of the shared memory: messages posted by each thread, whether the peers' thread has ended, and the cost of unread batches. */
export const [REQUESTS, REPLIES, HAS_ENDED, UNREAD, CELLS] = [0, 1, 2, 3, 4]

/** @typedef {import('node:worker_threads').MessagePort} Port */
/** @typedef {[id: number, heads: string, bodies: Uint8Array<ArrayBuffer>[], isLast: boolean]} Batch */

/**
 * What a batch counts towards the limit of unread ones. The constant part bounds their number.
 * @param {string} heads
 * @param {Uint8Array[]} bodies
 */
export const costOf = (heads, bodies) => bodies.reduce((sum, body) => sum + body.length, heads.length + 4096)

/** @param {Port} port @param {Int32Array} cells @param {number} counter @param {unknown} message @param {ArrayBuffer[]} [moved] */
export function post (port, cells, counter, message, moved) {
  port.postMessage(message, moved)
  Atomics.add(cells, counter, 1)
  Atomics.notify(cells, counter)
}

/**
 * Blocks until the port has a message, and returns it. Returns nothing if none comes within `patience` milliseconds.
 * @param {Port} port @param {Int32Array} cells @param {number} counter @param {number} patience
 */
export function receive (port, cells, counter, patience) {
  for (;;) {
    const seen = Atomics.load(cells, counter)
    const received = receiveMessageOnPort(port)
    if (received || Atomics.wait(cells, counter, seen, patience) === 'timed-out') return received?.message
  }
}
