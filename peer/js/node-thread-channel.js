// The channel between the program's thread (node-wasm.js) and the peers' worker thread (node-thread.js). Either thread can block until the
// other has posted a message, because each message also advances a counter in shared memory.
import { receiveMessageOnPort } from 'node:worker_threads'

/**
 * The indexes of the cells in shared memory. `REQUESTS` and `REPLIES` count the messages that each
 * thread has posted. `HAS_ENDED` is 1 once the worker has ended. `UNREAD` is the total `costOf` of
 * the batches of events that the program has not read. `CELL_COUNT` is the number of cells.
 */
export const [REQUESTS, REPLIES, HAS_ENDED, UNREAD, CELL_COUNT] = [0, 1, 2, 3, 4]

/** @typedef {import('node:worker_threads').MessagePort} Port */
/**
 * A batch of events for the peer with this id: their JSON text, their payloads, and whether no
 * further batch follows.
 * @typedef {[id: number, heads: string, bodies: Uint8Array<ArrayBuffer>[], isLast: boolean]} Batch
 */

/**
 * Returns how many bytes a batch of events counts towards the limit for unread batches. The
 * constant overhead also bounds the number of batches.
 * @param {string} heads
 * @param {Uint8Array[]} bodies
 */
export const costOf = (heads, bodies) => bodies.reduce((sum, body) => sum + body.length, heads.length + 4096)

/**
 * Posts a message, and wakes the other thread if it blocks in `receive`. `counter` is `REQUESTS` or
 * `REPLIES`, and `moved` lists the buffers to transfer.
 * @param {Port} port @param {Int32Array} cells @param {number} counter @param {unknown} message @param {ArrayBuffer[]} [moved]
 */
export function post (port, cells, counter, message, moved = []) {
  port.postMessage(message, moved)
  Atomics.add(cells, counter, 1)
  Atomics.notify(cells, counter)
}

/**
 * Blocks until the port has a message, and returns it. Returns nothing if none comes within `timeoutMs` milliseconds.
 * @param {Port} port @param {Int32Array} cells @param {number} counter @param {number} timeoutMs
 */
export function receive (port, cells, counter, timeoutMs) {
  for (;;) {
    const seen = Atomics.load(cells, counter)
    const received = receiveMessageOnPort(port)
    if (received || Atomics.wait(cells, counter, seen, timeoutMs) === 'timed-out') return received?.message
  }
}
