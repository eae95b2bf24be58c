var __create = Object.create;
var __defProp = Object.defineProperty;
var __getOwnPropDesc = Object.getOwnPropertyDescriptor;
var __getOwnPropNames = Object.getOwnPropertyNames;
var __getProtoOf = Object.getPrototypeOf;
var __hasOwnProp = Object.prototype.hasOwnProperty;
var __export = (target, all) => {
  for (var name in all)
    __defProp(target, name, { get: all[name], enumerable: true });
};
var __copyProps = (to, from, except, desc) => {
  if (from && typeof from === "object" || typeof from === "function") {
    for (let key of __getOwnPropNames(from))
      if (!__hasOwnProp.call(to, key) && key !== except)
        __defProp(to, key, { get: () => from[key], enumerable: !(desc = __getOwnPropDesc(from, key)) || desc.enumerable });
  }
  return to;
};
var __toESM = (mod, isNodeMode, target) => (target = mod != null ? __create(__getProtoOf(mod)) : {}, __copyProps(
  // If the importer is in node compatibility mode or this is not an ESM
  // file that has been converted to a CommonJS file using a Babel-
  // compatible transform (i.e. "__esModule" has not been set), then set
  // "default" to the CommonJS "module.exports" for node compatibility.
  isNodeMode || !mod || !mod.__esModule ? __defProp(target, "default", { value: mod, enumerable: true }) : target,
  mod
));
var __toCommonJS = (mod) => __copyProps(__defProp({}, "__esModule", { value: true }), mod);

// peer/js/node-wasm.js
var node_wasm_exports = {};
__export(node_wasm_exports, {
  Peer: () => Peer
});
module.exports = __toCommonJS(node_wasm_exports);
var import_node_worker_threads2 = require("node:worker_threads");

// peer/js/errors.js
var failure = (code, message, options) => Object.assign(new Error(message, options), { code });
var FEATURE_PROBE = Uint8Array.of(0, 97, 115, 109, 1, 0, 0, 0, 1, 6, 1, 96, 2, 123, 111, 0);

// peer/js/node-thread-channel.js
var import_node_worker_threads = require("node:worker_threads");
var [REQUESTS, REPLIES, HAS_ENDED, UNREAD, CELL_COUNT] = [0, 1, 2, 3, 4];
var costOf = (heads, bodies) => bodies.reduce((sum, body) => sum + body.length, heads.length + 4096);
function post(port, cells2, counter, message, moved = []) {
  port.postMessage(message, moved);
  Atomics.add(cells2, counter, 1);
  Atomics.notify(cells2, counter);
}
function receive(port, cells2, counter, timeoutMs) {
  for (; ; ) {
    const seen = Atomics.load(cells2, counter);
    const received = (0, import_node_worker_threads.receiveMessageOnPort)(port);
    if (received || Atomics.wait(cells2, counter, seen, timeoutMs) === "timed-out") return received?.message;
  }
}

// peer/js/node-wasm.js
var REPLY_TIMEOUT_SECONDS = 60;
var listeners = /* @__PURE__ */ new Map();
var lastId = 0;
var cells = new Int32Array(new SharedArrayBuffer(4 * CELL_COUNT));
var [calls, events] = [new import_node_worker_threads2.MessageChannel(), new import_node_worker_threads2.MessageChannel()];
new import_node_worker_threads2.Worker(require.resolve("./node-thread.cjs"), {
  workerData: { cells, calls: calls.port2, events: events.port2 },
  transferList: [calls.port2, events.port2],
  // The program's loaders and its `--eval` are not meant for this thread.
  execArgv: []
}).unref();
events.port1.on("message", deliver).unref();
function deliver([id, heads, bodies, isLast]) {
  Atomics.sub(cells, UNREAD, costOf(heads, bodies));
  Atomics.notify(cells, UNREAD);
  const listener = listeners.get(id);
  if (isLast) listeners.delete(id);
  listener?.(heads, bodies.map((body) => Buffer.from(body.buffer)));
}
function callWorker(request, moved) {
  post(calls.port1, cells, REQUESTS, request, moved);
  for (let waited = 0; waited < REPLY_TIMEOUT_SECONDS && !Atomics.load(cells, HAS_ENDED); waited++) {
    const reply = receive(calls.port1, cells, REPLIES, 1e3);
    if (reply?.error) throw failure(reply.error.code ?? "unsupported", reply.error.message);
    if (reply) return reply.result;
  }
  Atomics.store(cells, HAS_ENDED, 1);
  throw failure("unsupported", "easypeers: the thread that runs the peers has stopped. Restart the program.");
}
var unused = new FinalizationRegistry((id) => post(calls.port1, cells, REQUESTS, ["forget", id]));
var Peer = class {
  #id = ++lastId;
  /**
   * @param {string} topic
   * @param {string} options
   * @param {Uint8Array} seed
   * @param {import('./wasm-addon.js').BatchListener} listener
   * @param {boolean} hasGate
   */
  constructor(topic, options, seed, listener, hasGate) {
    callWorker(["join", this.#id, topic, options, seed, hasGate]);
    listeners.set(this.#id, listener);
    unused.register(this, this.#id);
  }
  /** @param {number} number @param {string} call @param {string | Uint8Array} [body] */
  call(number, call, body) {
    if (typeof body !== "object") return callWorker(["call", this.#id, number, call, body]);
    const copy = new Uint8Array(body);
    return callWorker(["call", this.#id, number, call, copy], [copy.buffer]);
  }
  /** @param {string} address @param {boolean} isAllowed */
  allowed(address, isAllowed) {
    callWorker(["allowed", this.#id, address, isAllowed]);
  }
  /** @param {string} address */
  static nicknameOf(address) {
    return callWorker(["nicknameOf", address]);
  }
  static newKey() {
    return callWorker(["newKey"]);
  }
  /** Delivers the waiting events of all peers, without the event loop. */
  poll() {
    for (let batch; batch = (0, import_node_worker_threads2.receiveMessageOnPort)(events.port1); ) deliver(batch.message);
  }
  /** Makes the worker send the last messages and say goodbye, because the process is exiting. */
  startExit() {
    if (!Atomics.load(cells, HAS_ENDED)) callWorker(["startExit", this.#id]);
  }
  /**
   * Blocks until that is done, and delivers the remaining events. Its result therefore lists none
   * in `heads`.
   */
  finishExit() {
    const isFlushed = !Atomics.load(cells, HAS_ENDED) && callWorker(["finishExit", this.#id]);
    this.poll();
    return { isFlushed, heads: "[]" };
  }
};
// Annotate the CommonJS export names for ESM import in node:
0 && (module.exports = {
  Peer
});
