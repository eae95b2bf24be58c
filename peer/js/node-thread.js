// The worker thread in which the WebAssembly runs all peers of a Node program that has no addon. node-wasm.js starts it and sends
// it requests. Node has no WebRTC, so these peers link through the tracker.
import { readFileSync } from 'node:fs'
import { setDefaultAutoSelectFamilyAttemptTimeout } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { workerData } from 'node:worker_threads'
import { initSync, Peer } from 'easypeers-wasm'
import { HAS_ENDED, REPLIES, REQUESTS, UNREAD, costOf, post, receive } from './node-thread-channel.js'
import { Socket } from './node-socket.js'
import { wasmAddon } from './wasm-addon.js'

/** Milliseconds that the addon waits too: for an answer of `allow`, and at the end of the process for messages and then for goodbyes. */
const [ANSWER, FINISH, GOODBYE] = [2000, 5000, 500]

/** The cost of the batches that may be on their way to the program. Further events wait in each peer's own queue. */
const MAX_UNREAD = 16 << 20

/** @type {{ cells: Int32Array<SharedArrayBuffer>, calls: import('./node-thread-channel.js').Port, events: import('./node-thread-channel.js').Port }} */
const { cells, calls, events } = workerData

process.on('exit', () => Atomics.store(cells, HAS_ENDED, 1))

// Node tries the addresses of a name in turn, and gives up each but the last after 250 ms. A distant tracker needs longer, and its
// last address may be of IPv6, which this machine may lack. The setting counts only for this thread.
setDefaultAutoSelectFamilyAttemptTimeout(3000)

Object.defineProperty(globalThis, 'WebSocket', { value: Socket })
initSync({ module: readFileSync(require.resolve('./easypeers.wasm')) })

/** Meanwhile it serves requests. The program may be blocked in one, and its `allow` may call the peer. */
const Addon = wasmAddon(Peer, isAnswered => {
  const end = performance.now() + ANSWER
  while (!isAnswered() && performance.now() < end) {
    const request = receive(calls, cells, REQUESTS, end - performance.now())
    if (request) serve(request)
  }
})

/** @type {Record<number, InstanceType<typeof Addon>>} */
const peers = {}
/** @type {Record<number, Promise<boolean>>} */
const exits = {}

async function roomForEvents () {
  for (let unread; (unread = Atomics.load(cells, UNREAD)) > MAX_UNREAD;) await Atomics.waitAsync(cells, UNREAD, unread).value
}

/** @type {Record<string, (...args: any[]) => unknown>} */
const operations = {
  join (id, topic, options, seed, hasGate) {
    const peer = peers[id] = new Addon(topic, options, seed, (heads, bodies) => {
      const unread = Atomics.add(cells, UNREAD, costOf(heads, bodies))
      events.postMessage([id, heads, bodies, peer.isOver], bodies.map(body => /** @type {ArrayBuffer} */ (body.buffer)))
      if (unread > MAX_UNREAD) return roomForEvents()
    }, hasGate)
  },
  call: (id, number, call, body) => peers[id].call(number, call, body),
  allowed: (id, address, isAllowed) => peers[id].allowed(address, isAllowed),
  nicknameOf: address => Peer.nicknameOf(address),
  newKey: () => Peer.newKey(),
  startExit (id) {
    exits[id] = Promise.race([peers[id].finishSends(), sleep(FINISH, false)]).then(async isFlushed => {
      await Promise.race([peers[id].sayGoodbye(), sleep(GOODBYE)])
      return isFlushed
    })
  },
  finishExit: id => exits[id]
}

/** Every request but `forget` gets one reply. @param {[name: string, ...args: any[]]} request */
function serve ([name, ...args]) {
  if (name === 'forget') return void delete peers[args[0]]
  const reply = (/** @type {object} */ message) => post(calls, cells, REPLIES, message)
  try {
    const result = operations[name](...args)
    if (result instanceof Promise) result.then(result => reply({ result }))
    else reply({ result })
  } catch (error) {
    const { code, message } = /** @type {any} */ (error)
    reply({ error: { code, message } })
  }
}

calls.on('message', serve)
