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

// peer/js/testing.js
var testing_exports = {};
__export(testing_exports, {
  createTestNetwork: () => createTestNetwork
});
module.exports = __toCommonJS(testing_exports);

// peer/js/testing-globals.js
var import_node_buffer3 = require("node:buffer");
var import_node_perf_hooks = require("node:perf_hooks");
var import_node_timers = __toESM(require("node:timers"), 1);

// peer/js/testing-store.js
var import_node_buffer = require("node:buffer");
var import_node_crypto = require("node:crypto");
var [LOAD, APPEND, COMPACT, ERASE] = [1, 2, 3, 4];
var [IS_WHOLE, WANTS_SNAPSHOT] = [1, 2];
var MAX_DOCUMENT_BYTES = 16 << 20;
var sizeOf = (log) => log.reduce((sum, { record }) => sum + record.length + 64, 0);
var wantsSnapshot = (log) => log.length >= 200 || sizeOf(log.slice(1)) > Math.max(sizeOf(log.slice(0, 1)) / 2, 64 << 10);
var uint32 = (value) => import_node_buffer.Buffer.of(value >>> 24, value >>> 16, value >>> 8, value);
function answer(log, entries = [], flags = 0) {
  const head = [import_node_buffer.Buffer.from("eps"), import_node_buffer.Buffer.of(flags | (wantsSnapshot(log) ? WANTS_SNAPSHOT : 0)), uint32(entries.length)];
  return [200, import_node_buffer.Buffer.concat([...head, ...entries.flatMap(({ mark, record }) => [mark, uint32(record.length), record])])];
}
var refusal = (status, code, message) => [status, import_node_buffer.Buffer.from(JSON.stringify({ code, message }))];
function decode(body) {
  const isSigned = body[3] === 2;
  return {
    action: body[4],
    swarm: body.toString("latin1", 5, 25),
    name: body.toString("hex", 25, 57),
    secret: body.toString("hex", 57, 89),
    mark: body.subarray(89, 105),
    writer: isSigned ? body.toString("hex", 105, 137) : "",
    record: isSigned ? body.subarray(137, -64) : body.subarray(105)
  };
}
var Store = class {
  /** An erased document has an empty log. @type {Map<string, { secret: string, log: Entry[] }>} */
  #documents = /* @__PURE__ */ new Map();
  #onChange;
  /**
   * `onChange` gets the room and the start of the document's name after each write.
   * @param {(swarm: string, prefix: string) => void} onChange
   */
  constructor(onChange) {
    this.#onChange = onChange;
  }
  /**
   * Carries out one request. `LOAD` returns the records after the request's mark, or the whole log
   * if that mark is unknown. `COMPACT` replaces the records up to the mark.
   * @param {Uint8Array} body @param {boolean} canWrite @returns {Answer}
   */
  serve(body, canWrite) {
    const { action, swarm, name, secret, mark, writer, record } = decode(import_node_buffer.Buffer.from(body));
    if (action !== LOAD && !canWrite) return refusal(403, "forbidden", "your access token does not allow writing");
    const id = swarm + name + writer;
    const known = this.#documents.get(id);
    if (known && known.secret !== secret) return refusal(403, "wrong_secret", "this document was saved with another password; use that one, or another name");
    if (known?.log.length === 0) return refusal(410, "deleted", "this document has been erased for good; use another name for a new one");
    const old = known?.log ?? [];
    const at = old.findIndex((entry2) => entry2.mark.equals(mark));
    if (action === LOAD) return answer(old, old.slice(at + 1), at < 0 ? IS_WHOLE : 0);
    if (action === COMPACT && at < 0) return refusal(409, "stale", "another snapshot has replaced these records; load the document again");
    const entry = { mark: (0, import_node_crypto.randomBytes)(16), record };
    const log = { [APPEND]: [...old, entry], [COMPACT]: [entry, ...old.slice(at + 1)], [ERASE]: [] }[action] ?? old;
    if (sizeOf(log) > MAX_DOCUMENT_BYTES) return refusal(413, "document_full", "this document is as large as a tracker allows by default");
    this.#documents.set(id, { secret, log });
    this.#onChange(swarm, name.slice(0, 16));
    return answer(log);
  }
};

// peer/js/testing-users.js
var import_node_buffer2 = require("node:buffer");
var REMOVED = "the user of this access token has been removed";
function claimsOf(jwt) {
  try {
    return JSON.parse(import_node_buffer2.Buffer.from(jwt.split(".")[1], "base64url").toString()) ?? {};
  } catch {
    return {};
  }
}
function userOf(url) {
  const { easypeers, iat, infohashes = [] } = claimsOf(url.searchParams.get("token") ?? "");
  return easypeers && { id: easypeers.user, canWrite: easypeers.write, iat, infohashes };
}
var concerns = ({ infohash }, user) => !infohash || user.infohashes.includes(infohash);
var voids = (removal, user) => concerns(removal, user) && removal.sub === user.id && user.iat <= removal.iat;

// peer/js/testing-globals.js
var import_node_util = require("node:util");
var timers = { ...import_node_timers.default };
var now = import_node_perf_hooks.performance.now.bind(import_node_perf_hooks.performance);
var performance = { now };
var Date = { now: () => Math.floor(import_node_perf_hooks.performance.timeOrigin + now()) };
var document = void 0;
var clearTimeout = timers.clearTimeout;
var setTimeout = (callback, delay) => timers.setTimeout(callback, delay).unref();
var queueMicrotask = (callback) => void Promise.resolve().then(callback);
var MessageChannel = class {
  port1 = { onmessage() {
  } };
  port2 = { postMessage: () => timers.setImmediate(() => this.port1.onmessage()) };
};
var routes = /* @__PURE__ */ new Map();
var WebSocket = class {
  bufferedAmount = 0;
  /** @type {(() => void) | undefined} */
  onopen;
  /** @type {((event: { data: string | Uint8Array }) => void) | undefined} */
  onmessage;
  /** @type {((event: { code: number, reason: string }) => void) | undefined} */
  onclose;
  /** @type {import('./testing-tracker.js').Session | undefined} */
  #session;
  #route;
  #isClosed = false;
  /** @param {string} address */
  constructor(address) {
    const url = new URL(address);
    const route = this.#route = routes.get(url.host);
    timers.setImmediate(() => {
      if (!route?.isOnline || this.#isClosed || route.tracker.refuses(url)) return this.cut();
      route.sockets.add(this);
      this.onopen?.();
      this.#session = route.tracker.accept(url, this);
    });
  }
  /** Binary data is a view of the WebAssembly's memory, so it is copied. @param {string | Uint8Array} data */
  send(data) {
    if (!this.#isClosed) this.#session?.onMessage(typeof data === "string" ? data : data.slice());
  }
  close() {
    this.cut();
  }
  /** @param {string | Uint8Array} data */
  deliver(data) {
    if (!this.#isClosed) timers.setImmediate(() => this.onmessage?.({ data }));
  }
  /** Closes the socket. Data that was passed to `deliver` earlier still arrives. */
  cut(reason = "") {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#route?.sockets.delete(this);
    this.#session?.onClose();
    timers.setImmediate(() => this.onclose?.({ code: reason ? 3e3 : 1006, reason }));
  }
};
var Response = class {
  /** @param {number} status @param {Uint8Array} [bytes] */
  constructor(status, bytes) {
    const parts = [bytes];
    this.status = status;
    this.headers = new Map(status === 401 ? [["easypeers-refusal", "removed"]] : []);
    this.body = { getReader: () => ({ read: async () => ({ value: parts.pop() }) }) };
  }
};
async function fetch(address, request) {
  await new Promise((resolve) => timers.setImmediate(resolve));
  const url = new URL(address);
  const route = routes.get(url.host);
  if (!route?.isOnline) throw new TypeError("fetch failed");
  const isRemoved = route.tracker.refuses(url);
  if (request?.body && url.pathname === "/easypeers/store") {
    return new Response(...isRemoved ? refusal(401, "bad_token", REMOVED) : route.store.serve(request.body, userOf(url)?.canWrite ?? true));
  }
  return isRemoved ? new Response(401, import_node_buffer3.Buffer.from(`${REMOVED}
`)) : new Response(404);
}

// peer/js/testing.js
var import_node_fs = require("node:fs");

// tracker/web/pkg/wasm.js
var Peer = class _Peer {
  __destroy_into_raw() {
    const ptr = this.__wbg_ptr;
    this.__wbg_ptr = 0;
    PeerFinalization.unregister(this);
    return ptr;
  }
  free() {
    const ptr = this.__destroy_into_raw();
    wasm.__wbg_peer_free(ptr, 0);
  }
  /**
   * Carries out a call. Returns the result as JSON, or a promise of a batch that contains the
   * result.
   *
   * # Errors
   * An `Error` for arguments that cannot work.
   * @param {string} call
   * @param {any} body
   * @returns {any}
   */
  call(call, body) {
    const ptr0 = passStringToWasm0(call, wasm.__wbindgen_malloc, wasm.__wbindgen_realloc);
    const len0 = WASM_VECTOR_LEN;
    const ret = wasm.peer_call(this.__wbg_ptr, ptr0, len0, body);
    if (ret[2]) {
      throw takeFromExternrefTable0(ret[1]);
    }
    return takeFromExternrefTable0(ret[0]);
  }
  /**
   * A new edit key.
   * @returns {string}
   */
  static newKey() {
    let deferred1_0;
    let deferred1_1;
    try {
      const ret = wasm.peer_newKey();
      deferred1_0 = ret[0];
      deferred1_1 = ret[1];
      return getStringFromWasm0(ret[0], ret[1]);
    } finally {
      wasm.__wbindgen_free(deferred1_0, deferred1_1, 1);
    }
  }
  /**
   * Joins the room of `topic`. `options` is JSON, and `seed` is the 32-byte secret of the peer's
   * identity.
   *
   * `listener` is called with the JSON text and the payloads of each batch of events, and
   * without arguments when the peer has ended. If it returns a promise, the next batch waits for
   * that promise. `allow` gets a peer address, and returns whether to accept that peer.
   *
   * # Errors
   * An `Error` for options that cannot work.
   * @param {string} topic
   * @param {string} options
   * @param {Uint8Array | number[]} seed
   * @param {Function} listener
   * @param {Function | null} [allow]
   */
  constructor(topic, options, seed, listener, allow) {
    let ptr0, len0, ptr1, len1, ptr2, len2;
    try {
      ptr0 = passStringToWasm0(topic, wasm.__wbindgen_malloc, wasm.__wbindgen_realloc);
      len0 = WASM_VECTOR_LEN;
      ptr1 = passStringToWasm0(options, wasm.__wbindgen_malloc, wasm.__wbindgen_realloc);
      len1 = WASM_VECTOR_LEN;
      ptr2 = passArray8ToWasm0(seed, wasm.__wbindgen_malloc);
      len2 = WASM_VECTOR_LEN;
    } catch (e) {
      if (ptr2) {
        wasm.__wbindgen_free(ptr2, len2 * 1, 1);
      }
      if (ptr1) {
        wasm.__wbindgen_free(ptr1, len1 * 1, 1);
      }
      if (ptr0) {
        wasm.__wbindgen_free(ptr0, len0 * 1, 1);
      }
      throw e;
    }
    const ret = wasm.peer_new(ptr0, len0, ptr1, len1, ptr2, len2, listener, isLikeNone(allow) ? 0 : addToExternrefTable0(allow));
    if (ret[2]) {
      throw takeFromExternrefTable0(ret[1]);
    }
    this.__wbg_ptr = ret[0];
    PeerFinalization.register(this, this.__wbg_ptr, this);
    return this;
  }
  /**
   * The nickname and the colour that are derived from a peer address, as JSON.
   *
   * # Errors
   * An `Error` for a malformed address.
   * @param {string} address
   * @returns {string}
   */
  static nicknameOf(address) {
    let deferred3_0;
    let deferred3_1;
    try {
      const ptr0 = passStringToWasm0(address, wasm.__wbindgen_malloc, wasm.__wbindgen_realloc);
      const len0 = WASM_VECTOR_LEN;
      const ret = wasm.peer_nicknameOf(ptr0, len0);
      var ptr2 = ret[0];
      var len2 = ret[1];
      if (ret[3]) {
        ptr2 = 0;
        len2 = 0;
        throw takeFromExternrefTable0(ret[2]);
      }
      deferred3_0 = ptr2;
      deferred3_1 = len2;
      return getStringFromWasm0(ptr2, len2);
    } finally {
      wasm.__wbindgen_free(deferred3_0, deferred3_1, 1);
    }
  }
  /**
   * Lets this new peer deliver the broadcasts that were sent since `old` has left.
   * @param {Peer} old
   */
  takeOver(old) {
    _assertClass(old, _Peer);
    wasm.peer_takeOver(this.__wbg_ptr, old.__wbg_ptr);
  }
};
if (Symbol.dispose) Peer.prototype[Symbol.dispose] = Peer.prototype.free;
function __wbg_get_imports() {
  const import0 = {
    __proto__: null,
    ____________________________0: function(arg0) {
      const ret = BigInt(arg0);
      return ret;
    },
    ____________________________1: function() {
      return handleError(function(arg0) {
        const ret = BigInt(arg0);
        return ret;
      }, arguments);
    },
    ____________________________________2: function(arg0, arg1) {
      const ret = arg0 + arg1;
      return ret;
    },
    ____________________________________________3: function(arg0) {
      const v = arg0;
      const ret = typeof v === "boolean" ? v : void 0;
      return isLikeNone(ret) ? 16777215 : ret ? 1 : 0;
    },
    ____________________________________4: function(arg0, arg1) {
      const ret = arg0 / arg1;
      return ret;
    },
    _________________________________________5: function(arg0) {
      const ret = !arg0;
      return ret;
    },
    ____________________________________________6: function(arg0) {
      const ret = typeof arg0 === "function";
      return ret;
    },
    __________________________________________7: function(arg0) {
      const ret = typeof arg0 === "string";
      return ret;
    },
    _____________________________________________8: function(arg0) {
      const ret = arg0 === void 0;
      return ret;
    },
    _________________________________________9: function(arg0, arg1) {
      const ret = arg0 === arg1;
      return ret;
    },
    ___________________________________a: function(arg0, arg1) {
      const ret = arg0 < arg1;
      return ret;
    },
    ____________________________________b: function(arg0, arg1) {
      const ret = arg0 * arg1;
      return ret;
    },
    ____________________________________c: function(arg0, arg1) {
      const ret = arg0 % arg1;
      return ret;
    },
    ________________________________________d: function(arg0) {
      throw arg0;
    },
    ___________________________________________e: function(arg0, arg1) {
      const obj = arg1;
      const ret = typeof obj === "string" ? obj : void 0;
      var ptr1 = isLikeNone(ret) ? 0 : passStringToWasm0(ret, wasm.__wbindgen_malloc, wasm.__wbindgen_realloc);
      var len1 = WASM_VECTOR_LEN;
      getDataViewMemory0().setInt32((arg0 >>> 0) + 4 * 1, len1, true);
      getDataViewMemory0().setInt32((arg0 >>> 0) + 4 * 0, ptr1, true);
    },
    ____________________________________f: function(arg0, arg1) {
      const ret = arg0 - arg1;
      return ret;
    },
    ______________________________________g: function(arg0, arg1) {
      throw new Error(getStringFromWasm0(arg0, arg1));
    },
    ___________________________________h: function(arg0) {
      arg0._wbg_cb_unref();
    },
    ___________________________i: function() {
      return handleError(function(arg0, arg1, arg2) {
        const ret = arg0.apply(arg1, arg2);
        return ret;
      }, arguments);
    },
    ____________________________________j: function(arg0) {
      const ret = arg0.bufferedAmount;
      return ret;
    },
    ____________________________________k: function(arg0) {
      const ret = arg0.bufferedAmount;
      return ret;
    },
    ________________________________l: function(arg0) {
      const ret = arg0.byteLength;
      return ret;
    },
    __________________________m: function() {
      return handleError(function(arg0, arg1) {
        const ret = arg0.call(arg1);
        return ret;
      }, arguments);
    },
    __________________________n: function() {
      return handleError(function(arg0, arg1, arg2) {
        const ret = arg0.call(arg1, arg2);
        return ret;
      }, arguments);
    },
    _______________________________o: function(arg0) {
      const ret = arg0.candidate;
      return isLikeNone(ret) ? 0 : addToExternrefTable0(ret);
    },
    _______________________________p: function(arg0, arg1) {
      const ret = arg1.candidate;
      const ptr1 = passStringToWasm0(ret, wasm.__wbindgen_malloc, wasm.__wbindgen_realloc);
      const len1 = WASM_VECTOR_LEN;
      getDataViewMemory0().setInt32((arg0 >>> 0) + 4 * 1, len1, true);
      getDataViewMemory0().setInt32((arg0 >>> 0) + 4 * 0, ptr1, true);
    },
    _____________________________q: function(arg0) {
      const ret = arg0.channel;
      return ret;
    },
    __________________________________r: function(arg0) {
      clearTimeout(arg0);
    },
    ___________________________s: function(arg0) {
      arg0.close();
    },
    ___________________________t: function() {
      return handleError(function(arg0) {
        arg0.close();
      }, arguments);
    },
    __________________________u: function(arg0) {
      const ret = arg0.code;
      return ret;
    },
    __________________________________v: function(arg0) {
      const ret = arg0.createAnswer();
      return ret;
    },
    _______________________________________w: function() {
      return handleError(function(arg0, arg1, arg2, arg3) {
        const ret = arg0.createDataChannel(getStringFromWasm0(arg1, arg2), arg3);
        return ret;
      }, arguments);
    },
    _______________________________________x: function(arg0, arg1, arg2, arg3) {
      const ret = arg0.createDataChannel(getStringFromWasm0(arg1, arg2), arg3);
      return ret;
    },
    _________________________________y: function(arg0) {
      const ret = arg0.createOffer();
      return ret;
    },
    __________________________z: function(arg0) {
      const ret = arg0.data;
      return ret;
    },
    _________________________10: function(arg0) {
      const ret = arg0.done;
      return ret;
    },
    __________________________11: function(arg0) {
      console.error(arg0);
    },
    __________________________12: function() {
      return handleError(function(arg0, arg1, arg2) {
        const ret = fetch(getStringFromWasm0(arg0, arg1), arg2);
        return ret;
      }, arguments);
    },
    ____________________________________13: function() {
      return handleError(function(arg0, arg1) {
        globalThis.crypto.getRandomValues(getArrayU8FromWasm0(arg0, arg1));
      }, arguments);
    },
    _____________________________14: function(arg0) {
      const ret = arg0.getStats();
      return ret;
    },
    ________________________15: function(arg0, arg1) {
      const ret = arg0.get(arg1);
      return ret;
    },
    ________________________16: function() {
      return handleError(function(arg0, arg1) {
        const ret = Reflect.get(arg0, arg1);
        return ret;
      }, arguments);
    },
    ___________________________17: function(arg0) {
      const ret = arg0.hidden;
      return ret;
    },
    _________________________18: function(arg0, arg1) {
      const ret = arg1.href;
      const ptr1 = passStringToWasm0(ret, wasm.__wbindgen_malloc, wasm.__wbindgen_realloc);
      const len1 = WASM_VECTOR_LEN;
      getDataViewMemory0().setInt32((arg0 >>> 0) + 4 * 1, len1, true);
      getDataViewMemory0().setInt32((arg0 >>> 0) + 4 * 0, ptr1, true);
    },
    ______________________________________19: function(arg0) {
      const ret = arg0.iceGatheringState;
      return (__wbindgen_enum_RtcIceGatheringState.indexOf(ret) + 1 || 4) - 1;
    },
    ___________________________________________1a: function(arg0) {
      let result;
      try {
        result = arg0 instanceof ArrayBuffer;
      } catch (_) {
        result = false;
      }
      const ret = result;
      return ret;
    },
    _____________________________________1b: function(arg0) {
      let result;
      try {
        result = arg0 instanceof Error;
      } catch (_) {
        result = false;
      }
      const ret = result;
      return ret;
    },
    ________________________________________1c: function(arg0) {
      let result;
      try {
        result = arg0 instanceof Response;
      } catch (_) {
        result = false;
      }
      const ret = result;
      return ret;
    },
    _______________________1d: function(arg0, arg1) {
      const ret = Object.is(arg0, arg1);
      return ret;
    },
    ___________________________1e: function(arg0) {
      const ret = arg0.length;
      return ret;
    },
    ___________________________1f: function(arg0) {
      const ret = arg0.length;
      return ret;
    },
    ___________________________1g: function(arg0) {
      const ret = arg0.length;
      return ret;
    },
    _____________________________________1h: function(arg0) {
      const ret = arg0.localDescription;
      return isLikeNone(ret) ? 0 : addToExternrefTable0(ret);
    },
    ______________________________________1i: function(arg0) {
      const ret = arg0.maxPacketLifeTime;
      return isLikeNone(ret) ? 16777215 : ret;
    },
    ___________________________________1j: function(arg0) {
      const ret = arg0.maxRetransmits;
      return isLikeNone(ret) ? 16777215 : ret;
    },
    ____________________________1k: function(arg0) {
      const ret = arg0.message;
      return ret;
    },
    _________________________1l: function(arg0) {
      const ret = arg0.name;
      return ret;
    },
    ________________________1m: function() {
      return handleError(function(arg0, arg1) {
        const ret = new URL(getStringFromWasm0(arg0, arg1));
        return ret;
      }, arguments);
    },
    ________________________1n: function(arg0, arg1) {
      const ret = new Error(getStringFromWasm0(arg0, arg1));
      return ret;
    },
    ________________________1o: function() {
      const ret = new MessageChannel();
      return ret;
    },
    ________________________1p: function(arg0) {
      const ret = new Uint8Array(arg0);
      return ret;
    },
    ________________________1q: function() {
      const ret = new Object();
      return ret;
    },
    ________________________1r: function() {
      const ret = new Array();
      return ret;
    },
    ________________________1s: function() {
      return handleError(function(arg0) {
        const ret = new ArrayBuffer(arg0 >>> 0);
        return ret;
      }, arguments);
    },
    ________________________1t: function() {
      return handleError(function(arg0, arg1) {
        const ret = new WebSocket(getStringFromWasm0(arg0, arg1));
        return ret;
      }, arguments);
    },
    ________________________1u: function() {
      const ret = new AbortController();
      return ret;
    },
    ___________________________________1v: function(arg0, arg1) {
      const ret = new Uint8Array(getArrayU8FromWasm0(arg0, arg1));
      return ret;
    },
    ______________________________1w: function(arg0, arg1) {
      try {
        var state0 = { a: arg0, b: arg1 };
        var cb0 = (arg02, arg12) => {
          const a = state0.a;
          state0.a = 0;
          try {
            return wasm_bindgen_b115dc2884e5c414___convert__closures_____invoke___js_sys_ba5c03473cfb26e2___Function_fn_wasm_bindgen_b115dc2884e5c414___JsValue_____wasm_bindgen_b115dc2884e5c414___sys__Undefined___js_sys_ba5c03473cfb26e2___Function_fn_wasm_bindgen_b115dc2884e5c414___JsValue_____wasm_bindgen_b115dc2884e5c414___sys__Undefined_______true_(a, state0.b, arg02, arg12);
          } finally {
            state0.a = a;
          }
        };
        const ret = new Promise(cb0);
        return ret;
      } finally {
        state0.a = 0;
      }
    },
    ___________________________________________1x: function() {
      return handleError(function(arg0) {
        const ret = new RTCPeerConnection(arg0);
        return ret;
      }, arguments);
    },
    ____________________________________1y: function(arg0) {
      const ret = new Uint8Array(arg0 >>> 0);
      return ret;
    },
    _________________________1z: function() {
      return handleError(function(arg0) {
        const ret = arg0.next();
        return ret;
      }, arguments);
    },
    ________________________20: function() {
      const ret = performance.now();
      return ret;
    },
    ________________________21: function() {
      const ret = Date.now();
      return ret;
    },
    _______________________22: function(arg0, arg1) {
      const ret = Array.of(arg0, arg1);
      return ret;
    },
    __________________________23: function(arg0) {
      const ret = arg0.port1;
      return ret;
    },
    __________________________24: function(arg0) {
      const ret = arg0.port2;
      return ret;
    },
    ________________________________25: function(arg0, arg1) {
      arg0.postMessage(arg1);
    },
    _____________________________________26: function(arg0, arg1, arg2) {
      Uint8Array.prototype.set.call(getArrayU8FromWasm0(arg0, arg1), arg2);
    },
    _________________________27: function(arg0, arg1) {
      const ret = arg0.push(arg1);
      return ret;
    },
    ___________________________________28: function(arg0) {
      const ret = arg0.queueMicrotask;
      return ret;
    },
    ___________________________________29: function(arg0) {
      queueMicrotask(arg0);
    },
    _______________________________2a: function(arg0) {
      const ret = arg0.readyState;
      return (__wbindgen_enum_RtcDataChannelState.indexOf(ret) + 1 || 5) - 1;
    },
    _______________________________2b: function(arg0) {
      const ret = arg0.readyState;
      return ret;
    },
    ___________________________2c: function(arg0, arg1) {
      const ret = arg1.reason;
      const ptr1 = passStringToWasm0(ret, wasm.__wbindgen_malloc, wasm.__wbindgen_realloc);
      const len1 = WASM_VECTOR_LEN;
      getDataViewMemory0().setInt32((arg0 >>> 0) + 4 * 1, len1, true);
      getDataViewMemory0().setInt32((arg0 >>> 0) + 4 * 0, ptr1, true);
    },
    ____________________________2d: function(arg0) {
      const ret = Promise.resolve(arg0);
      return ret;
    },
    ________________________2e: function(arg0, arg1) {
      const ret = arg1.sdp;
      const ptr1 = passStringToWasm0(ret, wasm.__wbindgen_malloc, wasm.__wbindgen_realloc);
      const len1 = WASM_VECTOR_LEN;
      getDataViewMemory0().setInt32((arg0 >>> 0) + 4 * 1, len1, true);
      getDataViewMemory0().setInt32((arg0 >>> 0) + 4 * 0, ptr1, true);
    },
    _________________________2f: function() {
      return handleError(function(arg0, arg1, arg2) {
        arg0.send(getArrayU8FromWasm0(arg1, arg2));
      }, arguments);
    },
    _________________________2g: function() {
      return handleError(function(arg0, arg1, arg2) {
        arg0.send(getStringFromWasm0(arg1, arg2));
      }, arguments);
    },
    _________________________2h: function() {
      return handleError(function(arg0, arg1, arg2) {
        arg0.send(getArrayU8FromWasm0(arg1, arg2));
      }, arguments);
    },
    ________________________________________2i: function(arg0, arg1) {
      const ret = arg0.setLocalDescription(arg1);
      return ret;
    },
    _________________________________________2j: function(arg0, arg1) {
      const ret = arg0.setRemoteDescription(arg1);
      return ret;
    },
    _______________________________2k: function(arg0, arg1) {
      const ret = setTimeout(arg0, arg1);
      return ret;
    },
    ________________________2l: function() {
      return handleError(function(arg0, arg1, arg2) {
        const ret = Reflect.set(arg0, arg1, arg2);
        return ret;
      }, arguments);
    },
    ________________________2m: function(arg0, arg1, arg2) {
      arg0.set(getArrayU8FromWasm0(arg1, arg2));
    },
    ___________________________________2n: function(arg0, arg1) {
      arg0.binaryType = __wbindgen_enum_RtcDataChannelType[arg1];
    },
    ___________________________________2o: function(arg0, arg1) {
      arg0.binaryType = __wbindgen_enum_BinaryType[arg1];
    },
    ___________________________________________________2p: function(arg0, arg1) {
      arg0.bufferedAmountLowThreshold = arg1 >>> 0;
    },
    ___________________________________2q: function(arg0, arg1, arg2) {
      arg0.credential = getStringFromWasm0(arg1, arg2);
    },
    _____________________________2r: function(arg0, arg1, arg2) {
      arg0.hash = getStringFromWasm0(arg1, arg2);
    },
    ____________________________________2s: function(arg0, arg1) {
      arg0.iceServers = arg1;
    },
    _____________________________________________2t: function(arg0, arg1) {
      arg0.iceTransportPolicy = __wbindgen_enum_RtcIceTransportPolicy[arg1];
    },
    ___________________________2u: function(arg0, arg1) {
      arg0.id = arg1;
    },
    ________________________________________2v: function(arg0, arg1) {
      arg0.maxRetransmits = arg1;
    },
    ___________________________________2w: function(arg0, arg1) {
      arg0.negotiated = arg1 !== 0;
    },
    ____________________________________________2x: function(arg0, arg1) {
      arg0.onbufferedamountlow = arg1;
    },
    ________________________________2y: function(arg0, arg1) {
      arg0.onclose = arg1;
    },
    ________________________________2z: function(arg0, arg1) {
      arg0.onclose = arg1;
    },
    ________________________________________________30: function(arg0, arg1) {
      arg0.onconnectionstatechange = arg1;
    },
    ______________________________________31: function(arg0, arg1) {
      arg0.ondatachannel = arg1;
    },
    _______________________________________32: function(arg0, arg1) {
      arg0.onicecandidate = arg1;
    },
    ___________________________________________________33: function(arg0, arg1) {
      arg0.oniceconnectionstatechange = arg1;
    },
    __________________________________________________34: function(arg0, arg1) {
      arg0.onicegatheringstatechange = arg1;
    },
    __________________________________35: function(arg0, arg1) {
      arg0.onmessage = arg1;
    },
    __________________________________36: function(arg0, arg1) {
      arg0.onmessage = arg1;
    },
    __________________________________37: function(arg0, arg1) {
      arg0.onmessage = arg1;
    },
    _______________________________38: function(arg0, arg1) {
      arg0.onopen = arg1;
    },
    _______________________________39: function(arg0, arg1) {
      arg0.onopen = arg1;
    },
    ________________________________3a: function(arg0, arg1) {
      arg0.ordered = arg1 !== 0;
    },
    ____________________________3b: function(arg0, arg1, arg2) {
      arg0.sdp = getStringFromWasm0(arg1, arg2);
    },
    _____________________________3c: function(arg0, arg1) {
      arg0.type = __wbindgen_enum_RtcSdpType[arg1];
    },
    _____________________________3d: function(arg0, arg1) {
      arg0.urls = arg1;
    },
    _________________________________3e: function(arg0, arg1, arg2) {
      arg0.username = getStringFromWasm0(arg1, arg2);
    },
    _____________________________________________3f: function() {
      const ret = typeof document === "undefined" ? void 0 : document;
      return isLikeNone(ret) ? 0 : addToExternrefTable0(ret);
    },
    ___________________________________________3g: function() {
      const ret = typeof global === "undefined" ? void 0 : global;
      return isLikeNone(ret) ? 0 : addToExternrefTable0(ret);
    },
    ________________________________________________3h: function() {
      const ret = typeof globalThis === "undefined" ? void 0 : globalThis;
      return isLikeNone(ret) ? 0 : addToExternrefTable0(ret);
    },
    _________________________________________3i: function() {
      const ret = typeof self === "undefined" ? void 0 : self;
      return isLikeNone(ret) ? 0 : addToExternrefTable0(ret);
    },
    ___________________________________________3j: function() {
      const ret = typeof window === "undefined" ? void 0 : window;
      return isLikeNone(ret) ? 0 : addToExternrefTable0(ret);
    },
    ___________________________3k: function(arg0) {
      const ret = arg0.status;
      return ret;
    },
    _____________________________3l: function(arg0, arg1, arg2) {
      const ret = arg0.subarray(arg1 >>> 0, arg2 >>> 0);
      return ret;
    },
    _________________________3m: function(arg0, arg1, arg2) {
      const ret = arg0.then(arg1, arg2);
      return ret;
    },
    _________________________3n: function(arg0, arg1) {
      const ret = arg0.then(arg1);
      return ret;
    },
    _____________________________3o: function() {
      return handleError(function(arg0, arg1) {
        const ret = arg0.toString(arg1);
        return ret;
      }, arguments);
    },
    __________________________3p: function(arg0) {
      const ret = arg0.value;
      return ret;
    },
    ___________________________3q: function(arg0) {
      const ret = arg0.values();
      return ret;
    },
    _________________________3r: function(arg0, arg1) {
      console.warn(getStringFromWasm0(arg0, arg1));
    },
    __wbindgen_generic_0000000000000001: function(arg0, arg1) {
      const ret = makeMutClosure(arg0, arg1, wasm_bindgen_b115dc2884e5c414___convert__closures_____invoke___wasm_bindgen_b115dc2884e5c414___JsValue__core_6a51abefd5362b2___result__Result_____wasm_bindgen_b115dc2884e5c414___JsError___true_);
      return ret;
    },
    __wbindgen_generic_0000000000000002: function(arg0, arg1) {
      const ret = makeMutClosure(arg0, arg1, wasm_bindgen_b115dc2884e5c414___convert__closures_____invoke___wasm_bindgen_b115dc2884e5c414___JsValue______true_);
      return ret;
    },
    __wbindgen_generic_0000000000000003: function(arg0, arg1) {
      const ret = makeMutClosure(arg0, arg1, wasm_bindgen_b115dc2884e5c414___convert__closures_____invoke___wasm_bindgen_b115dc2884e5c414___JsValue______true__8);
      return ret;
    },
    __wbindgen_generic_0000000000000004: function(arg0, arg1) {
      const ret = makeMutClosure(arg0, arg1, wasm_bindgen_b115dc2884e5c414___convert__closures_____invoke___wasm_bindgen_b115dc2884e5c414___JsValue______true__9);
      return ret;
    },
    __wbindgen_generic_0000000000000005: function(arg0, arg1) {
      const ret = makeMutClosure(arg0, arg1, wasm_bindgen_b115dc2884e5c414___convert__closures_____invoke_______true_);
      return ret;
    },
    __wbindgen_generic_0000000000000006: function(arg0) {
      const ret = arg0;
      return ret;
    },
    __wbindgen_generic_0000000000000007: function(arg0, arg1) {
      const ret = getStringFromWasm0(arg0, arg1);
      return ret;
    },
    __wbindgen_init_externref_table: function() {
      const table = wasm.__wbindgen_externrefs;
      table.set(0, void 0);
      table.set(1024, void 0);
      table.set(1025, null);
      table.set(1026, true);
      table.set(1027, false);
    }
  };
  return {
    __proto__: null,
    "./wasm_bg.js": import0
  };
}
function wasm_bindgen_b115dc2884e5c414___convert__closures_____invoke_______true_(arg0, arg1) {
  wasm.wasm_bindgen_b115dc2884e5c414___convert__closures_____invoke_______true_(arg0, arg1);
}
function wasm_bindgen_b115dc2884e5c414___convert__closures_____invoke___wasm_bindgen_b115dc2884e5c414___JsValue______true_(arg0, arg1, arg2) {
  wasm.wasm_bindgen_b115dc2884e5c414___convert__closures_____invoke___wasm_bindgen_b115dc2884e5c414___JsValue______true_(arg0, arg1, arg2);
}
function wasm_bindgen_b115dc2884e5c414___convert__closures_____invoke___wasm_bindgen_b115dc2884e5c414___JsValue______true__8(arg0, arg1, arg2) {
  wasm.wasm_bindgen_b115dc2884e5c414___convert__closures_____invoke___wasm_bindgen_b115dc2884e5c414___JsValue______true__8(arg0, arg1, arg2);
}
function wasm_bindgen_b115dc2884e5c414___convert__closures_____invoke___wasm_bindgen_b115dc2884e5c414___JsValue______true__9(arg0, arg1, arg2) {
  wasm.wasm_bindgen_b115dc2884e5c414___convert__closures_____invoke___wasm_bindgen_b115dc2884e5c414___JsValue______true__9(arg0, arg1, arg2);
}
function wasm_bindgen_b115dc2884e5c414___convert__closures_____invoke___wasm_bindgen_b115dc2884e5c414___JsValue__core_6a51abefd5362b2___result__Result_____wasm_bindgen_b115dc2884e5c414___JsError___true_(arg0, arg1, arg2) {
  const ret = wasm.wasm_bindgen_b115dc2884e5c414___convert__closures_____invoke___wasm_bindgen_b115dc2884e5c414___JsValue__core_6a51abefd5362b2___result__Result_____wasm_bindgen_b115dc2884e5c414___JsError___true_(arg0, arg1, arg2);
  if (ret[1]) {
    throw takeFromExternrefTable0(ret[0]);
  }
}
function wasm_bindgen_b115dc2884e5c414___convert__closures_____invoke___js_sys_ba5c03473cfb26e2___Function_fn_wasm_bindgen_b115dc2884e5c414___JsValue_____wasm_bindgen_b115dc2884e5c414___sys__Undefined___js_sys_ba5c03473cfb26e2___Function_fn_wasm_bindgen_b115dc2884e5c414___JsValue_____wasm_bindgen_b115dc2884e5c414___sys__Undefined_______true_(arg0, arg1, arg2, arg3) {
  wasm.wasm_bindgen_b115dc2884e5c414___convert__closures_____invoke___js_sys_ba5c03473cfb26e2___Function_fn_wasm_bindgen_b115dc2884e5c414___JsValue_____wasm_bindgen_b115dc2884e5c414___sys__Undefined___js_sys_ba5c03473cfb26e2___Function_fn_wasm_bindgen_b115dc2884e5c414___JsValue_____wasm_bindgen_b115dc2884e5c414___sys__Undefined_______true_(arg0, arg1, arg2, arg3);
}
var __wbindgen_enum_BinaryType = ["blob", "arraybuffer"];
var __wbindgen_enum_RtcDataChannelState = ["connecting", "open", "closing", "closed"];
var __wbindgen_enum_RtcDataChannelType = ["arraybuffer", "blob"];
var __wbindgen_enum_RtcIceGatheringState = ["new", "gathering", "complete"];
var __wbindgen_enum_RtcIceTransportPolicy = ["relay", "all"];
var __wbindgen_enum_RtcSdpType = ["offer", "pranswer", "answer", "rollback"];
var PeerFinalization = typeof FinalizationRegistry === "undefined" ? { register: () => {
}, unregister: () => {
} } : new FinalizationRegistry((ptr) => wasm.__wbg_peer_free(ptr, 1));
function addToExternrefTable0(obj) {
  const idx = wasm.__externref_table_alloc();
  wasm.__wbindgen_externrefs.set(idx, obj);
  return idx;
}
function _assertClass(instance, klass) {
  if (!(instance instanceof klass)) {
    throw new Error(`expected instance of ${klass.name}`);
  }
}
var CLOSURE_DTORS = typeof FinalizationRegistry === "undefined" ? { register: () => {
}, unregister: () => {
} } : new FinalizationRegistry((state) => wasm.__wbindgen_destroy_closure(state.a, state.b));
function getArrayU8FromWasm0(ptr, len) {
  ptr = ptr >>> 0;
  return getUint8ArrayMemory0().subarray(ptr / 1, ptr / 1 + len);
}
var cachedDataViewMemory0 = null;
function getDataViewMemory0() {
  if (cachedDataViewMemory0 === null || cachedDataViewMemory0.buffer.detached === true || cachedDataViewMemory0.buffer.detached === void 0 && cachedDataViewMemory0.buffer !== wasm.memory.buffer) {
    cachedDataViewMemory0 = new DataView(wasm.memory.buffer);
  }
  return cachedDataViewMemory0;
}
function getStringFromWasm0(ptr, len) {
  ptr = ptr >>> 0;
  if (len <= 12) {
    const mem = getUint8ArrayMemory0();
    const end = ptr + len;
    let str = "";
    let i = ptr;
    for (; i + 4 <= end; i += 4) {
      const a = mem[i], b = mem[i + 1], c = mem[i + 2], d = mem[i + 3];
      if ((a | b | c | d) > 127) break;
      str += String.fromCharCode(a, b, c, d);
    }
    for (; i < end; i++) {
      if (mem[i] > 127) break;
      str += String.fromCharCode(mem[i]);
    }
    if (i === end) return str;
  }
  return decodeText(getUint8ArrayMemory0().subarray(ptr, ptr + len));
}
var cachedUint8ArrayMemory0 = null;
function getUint8ArrayMemory0() {
  if (cachedUint8ArrayMemory0 === null || cachedUint8ArrayMemory0.byteLength === 0) {
    cachedUint8ArrayMemory0 = new Uint8Array(wasm.memory.buffer);
  }
  return cachedUint8ArrayMemory0;
}
function handleError(f, args) {
  try {
    return f.apply(this, args);
  } catch (e) {
    const idx = addToExternrefTable0(e);
    wasm.__wbindgen_exn_store(idx);
    return null;
  }
}
function isLikeNone(x) {
  return x === void 0 || x === null;
}
function makeMutClosure(arg0, arg1, f) {
  const state = { a: arg0, b: arg1, cnt: 1 };
  const real = (...args) => {
    state.cnt++;
    const a = state.a;
    state.a = 0;
    try {
      return f(a, state.b, ...args);
    } finally {
      state.a = a;
      real._wbg_cb_unref();
    }
  };
  real._wbg_cb_unref = () => {
    if (--state.cnt === 0) {
      wasm.__wbindgen_destroy_closure(state.a, state.b);
      state.a = 0;
      CLOSURE_DTORS.unregister(state);
    }
  };
  CLOSURE_DTORS.register(real, state, state);
  return real;
}
function passArray8ToWasm0(arg, malloc) {
  const ptr = malloc(arg.length * 1, 1) >>> 0;
  getUint8ArrayMemory0().set(arg, ptr / 1);
  WASM_VECTOR_LEN = arg.length;
  return ptr;
}
function passStringToWasm0(arg, malloc, realloc) {
  if (realloc === void 0) {
    const buf = cachedTextEncoder.encode(arg);
    const ptr2 = malloc(buf.length, 1) >>> 0;
    getUint8ArrayMemory0().subarray(ptr2, ptr2 + buf.length).set(buf);
    WASM_VECTOR_LEN = buf.length;
    return ptr2;
  }
  let len = arg.length;
  let ptr = malloc(len, 1) >>> 0;
  const mem = getUint8ArrayMemory0();
  let offset = 0;
  for (; offset < len; offset++) {
    const code = arg.charCodeAt(offset);
    if (code > 127) break;
    mem[ptr + offset] = code;
  }
  if (offset !== len) {
    if (offset !== 0) {
      arg = arg.slice(offset);
    }
    ptr = realloc(ptr, len, len = offset + arg.length * 3, 1) >>> 0;
    const view = getUint8ArrayMemory0().subarray(ptr + offset, ptr + len);
    const ret = cachedTextEncoder.encodeInto(arg, view);
    offset += ret.written;
    ptr = realloc(ptr, len, offset, 1) >>> 0;
  }
  WASM_VECTOR_LEN = offset;
  return ptr;
}
function takeFromExternrefTable0(idx) {
  const value = wasm.__wbindgen_externrefs.get(idx);
  wasm.__externref_table_dealloc(idx);
  return value;
}
var cachedTextDecoder = new import_node_util.TextDecoder("utf-8", { ignoreBOM: true });
cachedTextDecoder.decode();
var MAX_SAFARI_DECODE_BYTES = 2146435072;
var numBytesDecoded = 0;
function decodeText(bytes) {
  numBytesDecoded += bytes.length;
  if (numBytesDecoded >= MAX_SAFARI_DECODE_BYTES) {
    cachedTextDecoder = new import_node_util.TextDecoder("utf-8", { ignoreBOM: true });
    cachedTextDecoder.decode();
    numBytesDecoded = bytes.length;
  }
  return cachedTextDecoder.decode(bytes);
}
var cachedTextEncoder = new import_node_util.TextEncoder();
if (!("encodeInto" in cachedTextEncoder)) {
  cachedTextEncoder.encodeInto = function(arg, view) {
    const buf = cachedTextEncoder.encode(arg);
    view.set(buf);
    return {
      read: arg.length,
      written: buf.length
    };
  };
}
var WASM_VECTOR_LEN = 0;
var wasmModule;
var wasmInstance;
var wasm;
function __wbg_finalize_init(instance, module2) {
  wasmInstance = instance;
  wasm = instance.exports;
  wasmModule = module2;
  cachedDataViewMemory0 = null;
  cachedUint8ArrayMemory0 = null;
  wasm.__wbindgen_start();
  return wasm;
}
function initSync(module2) {
  if (wasm !== void 0) return wasm;
  if (module2 !== void 0) {
    if (Object.getPrototypeOf(module2) === Object.prototype) {
      ({ module: module2 } = module2);
    } else {
      console.warn("using deprecated parameters for `initSync()`; pass a single object instead");
    }
  }
  const imports = __wbg_get_imports();
  if (!(module2 instanceof WebAssembly.Module)) {
    module2 = new WebAssembly.Module(module2);
  }
  const instance = new WebAssembly.Instance(module2, imports);
  return __wbg_finalize_init(instance, module2);
}

// peer/js/errors.js
var failure = (code, message, options) => Object.assign(new Error(message, options), { code });
var invalid = (message, Kind = TypeError) => Object.assign(new Kind(message), { code: "invalid_argument" });
var FEATURE_PROBE = Uint8Array.of(0, 97, 115, 109, 1, 0, 0, 0, 1, 6, 1, 96, 2, 123, 111, 0);

// peer/js/batch.js
function toJson(value) {
  const json = JSON.stringify(value);
  if (!json.includes("\\ud")) return json;
  return JSON.stringify(value, (_, part) => typeof part === "string" ? part.replace(/\p{Surrogate}/gu, "�") : part);
}
var pack = (name, argument) => toJson(argument === void 0 ? name : { [name]: argument });
function unpack(heads, bodies, utf8) {
  const entries = JSON.parse(heads);
  let at = 0;
  for (const [name, value, hasBody] of entries) {
    if (!hasBody) continue;
    const data = value.data = bodies[at++];
    if (!value.binary) {
      value.message = utf8.decode(data);
    } else if (name === "message") {
      let text;
      Object.defineProperty(value, "message", { get: () => text ??= utf8.decode(data), enumerable: true, configurable: true });
    }
  }
  return entries;
}

// peer/js/warnings.js
function warn(text) {
  console.warn(`easypeers: ${text}`);
}
var counted = (count, noun) => `${count} ${noun}${count === 1 ? "" : "s"}`;

// peer/js/node-last-save.js
var SAVE_TIMEOUT_MS = 5e3;
var POLL_INTERVAL_MS = 2;
var SIGNALS = (
  /** @type {const} */
  ["SIGINT", "SIGTERM"]
);
var unsaved = /* @__PURE__ */ new Set();
var isListening = false;
var justRemoved = /* @__PURE__ */ new Set();
function noteUnsaved(peer, isUnsaved, setImmediate) {
  if (isUnsaved) {
    unsaved.add(peer);
    listen(true);
  } else if (unsaved.delete(peer)) {
    setImmediate(() => setImmediate(() => listen(unsaved.size > 0)));
  }
}
function listen(isWanted) {
  if (isWanted === isListening) return;
  isListening = isWanted;
  process[isWanted ? "on" : "off"]("removeListener", onRemoved);
  for (const signal of SIGNALS) process[isWanted ? "prependListener" : "off"](signal, onSignal);
}
function onRemoved(event) {
  if (!SIGNALS.includes(event)) return;
  justRemoved.add(event);
  queueMicrotask(() => justRemoved.clear());
}
function listenAfterOthers(signal) {
  const listenIfLast = () => {
    if (process.listenerCount(signal) === 0) listen(unsaved.size > 0);
  };
  process.on("removeListener", listenIfLast);
  queueMicrotask(() => {
    process.off("removeListener", listenIfLast);
    listen(unsaved.size > 0);
  });
}
function onSignal(signal) {
  if (justRemoved.has(signal) && process.listenerCount(signal) === 1) return;
  listen(false);
  if (process.listenerCount(signal) > 0) return listenAfterOthers(signal);
  saveNow();
  process.kill(process.pid, signal);
}
function saveNow() {
  const [peers, end] = [[...unsaved], performance.now() + SAVE_TIMEOUT_MS];
  for (const peer of peers) peer.startSaving();
  const poll = () => peers.map((peer) => peer.pollSaving());
  let results = poll();
  for (let left = SAVE_TIMEOUT_MS / POLL_INTERVAL_MS; left > 0 && results.includes("saving") && performance.now() < end; left--) {
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, POLL_INTERVAL_MS);
    results = poll();
  }
  if (results.some((result) => result !== "saved")) warn("the process ends, and the last changes to a kept document could not be saved.");
}

// peer/js/node-peer.js
var MAX_INT32 = 2 ** 31 - 1;
var SAVING_VERBS = ["changed", "check", "hurry", "compact", "close"];
function nodePeer(Peer2, { setInterval, clearInterval, setImmediate }, { TextDecoder: TextDecoder2 }) {
  const utf8 = new TextDecoder2("utf-8", { ignoreBOM: true });
  const running = /* @__PURE__ */ new Set();
  function exit() {
    saveNow();
    for (const peer of running) peer.startExit();
    for (const peer of running) peer.finishExit();
  }
  class NodePeer extends Peer2 {
    #listener;
    #waiting;
    /**
     * The entries that have arrived. Those from the index `#next` on have not been dispatched yet.
     * @type {import('./batch.js').Entry[]}
     */
    #entries = [];
    #next = 0;
    /**
     * The asynchronous calls that wait for their results, by the numbers that we gave them.
     * @type {Map<number, Call>}
     */
    #calls = /* @__PURE__ */ new Map();
    #number = 0;
    /** Keeps the process running, as an open socket does. */
    #timer = setInterval(() => {
    }, MAX_INT32);
    #isReferenced = true;
    #hasEnded = false;
    /** @type {(() => void)[]} */
    #endWaiters = [];
    /** @type {import('./documents.js').Documents | undefined} */
    #documents;
    #onBatch;
    /**
     * @param {string} topic
     * @param {object} options
     * @param {Uint8Array} seed
     * @param {import('./batch.js').Listener} listener
     * @param {((address: string) => boolean) | undefined} allow
     * @param {() => number} waiting counts the accepted messages that are still waiting in the outbox
     */
    constructor(topic, options, seed, listener, allow, waiting) {
      const onBatch = (heads, bodies) => {
        for (const entry of unpack(heads, bodies, utf8)) {
          if (entry[0] === "allow") {
            this.allowed(entry[1], allow?.(entry[1]));
            continue;
          }
          this.#entries.push(entry);
          setImmediate(this.#dispatch);
        }
      };
      super(topic, toJson(options), seed, onBatch, allow !== void 0);
      this.#onBatch = onBatch;
      this.#listener = listener;
      this.#waiting = waiting;
      if (running.size === 0) process.on("exit", exit);
      running.add(this);
    }
    #dispatch = () => {
      const [name, value, , number] = this.#entries[this.#next++];
      if (this.#next === this.#entries.length) this.#entries.length = this.#next = 0;
      if (name === "ok") this.#calls.get(number)?.resolve(value ?? void 0);
      else if (name === "error") this.#calls.get(number)?.reject(failure(value.code, value.message));
      else if (name === "end") this.#hasEnded = true;
      else return this.#listener(name, value);
      this.#calls.delete(number);
      this.#updateKeepAlive();
    };
    /** Decides whether this peer keeps the process running. Pending calls do so even after `unref()`. */
    #updateKeepAlive() {
      if (this.#hasEnded && this.#calls.size === 0) {
        clearInterval(this.#timer);
        running.delete(this);
        noteUnsaved(this, false, setImmediate);
        if (running.size === 0) process.off("exit", exit);
        for (const resolve of this.#endWaiters.splice(0)) resolve();
      } else if (this.#isReferenced || this.#calls.size > 0 || this.#endWaiters.length > 0) this.#timer.ref();
      else this.#timer.unref();
    }
    /** @type {import('./batch.js').Peer['call']} */
    call(name, argument, body) {
      const number = this.#number = this.#number % MAX_INT32 + 1;
      let result;
      try {
        result = super.call(number, pack(name, argument), body);
      } catch (error) {
        if (
          /** @type {any} */
          error.code === "closed"
        ) return Promise.reject(error);
        throw error;
      }
      if (typeof result === "string") return JSON.parse(result);
      const isSaving = name === "keep" && SAVING_VERBS.includes(
        /** @type {string[]} */
        argument[0]
      );
      return new Promise((resolve, reject) => {
        this.#calls.set(number, { resolve, reject, isSending: result, isSaving });
        this.#updateKeepAlive();
      });
    }
    ref() {
      this.#isReferenced = true;
      this.#updateKeepAlive();
    }
    unref() {
      this.#isReferenced = false;
      this.#updateKeepAlive();
    }
    /**
     * Resolves when the peer has left and every event has been passed to the listener. Those events
     * must not be lost, because the senders of direct messages have already been told that they
     * were delivered.
     */
    ended() {
      return new Promise((resolve) => {
        this.#endWaiters.push(() => resolve(void 0));
        this.#updateKeepAlive();
      });
    }
    /** @param {import('./documents.js').Documents} documents @param {boolean} isUnsaved */
    noteUnsaved(documents, isUnsaved) {
      this.#documents = documents;
      noteUnsaved(this, isUnsaved && running.has(this), setImmediate);
    }
    startSaving() {
      this.#documents?.hurry(false);
    }
    /** Answers Rust's questions to the documents without the event loop, and returns how far saving has got. */
    pollSaving() {
      this.poll(this.#onBatch);
      const entries = this.#entries.slice(this.#next);
      for (const entry of entries.filter(([name, value]) => name === "keep" && value.question)) {
        entry[0] = "ok";
        this.#listener("keep", entry[1]);
      }
      if (this.#documents?.isSaved) return "saved";
      const calls = [...this.#calls].filter(([, { isSaving }]) => isSaving);
      const results = calls.map(([number]) => entries.find((entry) => entry[3] === number));
      if (results.includes(void 0)) return "saving";
      return results.length > 0 && results.every((result) => result?.[1] === null) ? "saved" : "failed";
    }
    /** Waits for what `startExit` began, and warns about messages that may be lost. */
    finishExit() {
      const { isFlushed, heads } = super.finishExit();
      const entries = [...this.#entries.slice(this.#next), ...JSON.parse(heads)];
      const isDone = (value) => value?.result !== "timeout" && value?.result !== "unreachable";
      for (const [name, value, , number] of entries) if (name === "ok" && isDone(value)) this.#calls.delete(number);
      const unsent = [...this.#calls.values()].filter(({ isSending }) => isSending).length + this.#waiting();
      const unread = entries.filter(([name, value, hasBody]) => (hasBody || name === "channel") && value.direct).length;
      const advice = 'To wait for them, use "await peer.close()" first.';
      if (unsent > 0) warn(`the process ends, and ${counted(unsent, "message")} may not have arrived. ${advice}`);
      else if (!isFlushed) warn(`the process ends, and its last broadcasts may not have arrived. ${advice}`);
      if (unread > 0) warn(`the process ends, and no listener has had ${counted(unread, "direct message")}. ${advice}`);
    }
  }
  return NodePeer;
}

// peer/js/testing-tracker.js
var TRACKER_NAME = "7e577e577e577e57";
var send = (client, message) => client?.socket.deliver(JSON.stringify(message));
function applyRemoval(client, removal) {
  if (!client.user || !concerns(removal, client.user)) return;
  send(client, { action: "removed", removals: removal.jwt });
  if (voids(removal, client.user)) client.socket.cut("your access token is no longer valid");
}
var Tracker = class {
  /** @type {Set<Client>} */
  #clients = /* @__PURE__ */ new Set();
  /** The sockets that wait for the other end of their link, by the link's infohash and name. @type {Map<string, Socket[]>} */
  #waiting = /* @__PURE__ */ new Map();
  /** @type {Removal[]} */
  #removals = [];
  /** The user of each peer that has announced and not said goodbye, by swarm and peer id. @type {Map<string, import('./testing-users.js').User>} */
  #seats = /* @__PURE__ */ new Map();
  /**
   * Applies a removal, the signed JWT with which a backend revokes a user, to current and future
   * clients.
   * @param {string} jwt
   */
  remove(jwt) {
    const removal = { ...claimsOf(jwt), jwt };
    this.#removals.push(removal);
    for (const client of this.#clients) applyRemoval(client, removal);
  }
  /** The ids of the users in a room, including those that are disconnected. @param {string} jwt a backend's query, which names the room */
  users(jwt) {
    const { infohash } = claimsOf(jwt);
    const users = [...this.#seats.values()].filter((user) => user.infohashes.includes(infohash) && !this.#removals.some((removal) => voids(removal, user)));
    return [...new Set(users.map(({ id }) => id))].sort();
  }
  /** Whether a removal has voided the token in this URL. @param {URL} url */
  refuses(url) {
    const user = userOf(url);
    return !!user && this.#removals.some((removal) => voids(removal, user));
  }
  /**
   * Accepts a socket, which is one end of a link if its path is `/link`, and otherwise a client for
   * signalling.
   * @param {URL} url @param {Socket} socket @returns {Session}
   */
  accept(url, socket) {
    const { pathname, searchParams } = url;
    if (pathname === "/link") return this.#acceptLink(`${searchParams.get("info_hash")} ${searchParams.get("name")}`, socket);
    const client = { socket, user: userOf(url) };
    this.#clients.add(client);
    for (const removal of this.#removals) applyRemoval(client, removal);
    return { onMessage: (text) => this.#onMessage(client, JSON.parse(String(text))), onClose: () => this.#clients.delete(client) };
  }
  /** @param {string} name @param {Socket} socket @returns {Session} */
  #acceptLink(name, socket) {
    const ends = this.#waiting.get(name) ?? [];
    const other = 1 - ends.length;
    if (ends.push(socket) === 1) {
      this.#waiting.set(name, ends);
    } else {
      this.#waiting.delete(name);
      for (const end of ends) end.deliver("paired");
    }
    return { onMessage: (record) => ends[other]?.deliver(record), onClose: () => ends[other] ? ends[other].cut() : this.#waiting.delete(name) };
  }
  /** @param {string} swarm */
  #members(swarm) {
    return [...this.#clients].filter((client) => client.swarm === swarm);
  }
  /**
   * Handles a message of the WebTorrent tracker protocol. An answer goes to its receiver. An
   * announce joins or leaves a swarm, and each of its offers goes to a different random member.
   * @param {Client} client @param {any} message
   */
  #onMessage(client, message) {
    if (message.action === "scrape") return send(client, { action: "scrape", files: {} });
    const { action, info_hash: swarm, peer_id: id, offer_id, answer: answer2, offers = [] } = message;
    const from = { action, info_hash: swarm, peer_id: id };
    const others = this.#members(swarm).filter((other) => other !== client);
    if (answer2) return send(others.find((other) => other.id === message.to_peer_id), { ...from, offer_id, answer: answer2 });
    const stays = message.event !== "stopped";
    if (stays && others.some((other) => other.id === id)) {
      return send(client, { action, info_hash: swarm, "failure reason": "peer_id is in use by another connection", code: "peer_id_in_use" });
    }
    if (stays && client.user) this.#seats.set(swarm + id, client.user);
    else if (client.swarm === swarm) this.#seats.delete(swarm + id);
    Object.assign(client, { id, swarm: stays ? swarm : void 0 });
    send(client, { action, interval: 120, info_hash: swarm, complete: 0, incomplete: others.length + Number(stays), fallback: TRACKER_NAME });
    if (message.follow && !client.follows) send(client, { action: "changed", documents: "", info_hash: swarm });
    client.follows ||= message.follow;
    for (const offer of offers) send(others.splice(Math.floor(Math.random() * others.length), 1)[0], { ...from, ...offer });
  }
  /**
   * Tells the members of a swarm that have subscribed with `follow` that a stored document has
   * changed.
   * @param {string} swarm the infohash, one character for each byte
   * @param {string} documents the first eight bytes of the document's name, in hex
   */
  hint(swarm, documents) {
    for (const member of this.#members(swarm)) if (member.follows) send(member, { action: "changed", documents, info_hash: swarm });
  }
};

// peer/js/wasm-addon.js
var SENDING_CALL = /^\{"(broadcast|direct|channelSend)"/;
var ALLOW_CACHE_TTL_MS = 1e3;
var MAX_ALLOW_CACHE_ENTRIES = 4096;
var batchOf = (name, value) => JSON.stringify([[name, value, false, 0]]);
function wasmAddon(Peer2, waitUntil) {
  return class WasmAddon {
    #peer;
    #listener;
    /**
     * The cached results of `allow`, by peer address.
     * @type {Map<string, { isAllowed: boolean, asked: number }>}
     */
    #answers = /* @__PURE__ */ new Map();
    /** @type {Set<Promise<unknown>>} */
    #sends = /* @__PURE__ */ new Set();
    /** The number of asynchronous calls that have no result yet. */
    #pending = 0;
    #hasEnded = false;
    /**
     * @param {string} topic
     * @param {string} options
     * @param {Uint8Array} seed
     * @param {BatchListener} listener if it returns a promise, further events wait for that
     * @param {boolean} hasGate whether the application has an `allow` function
     */
    constructor(topic, options, seed, listener, hasGate) {
      this.#listener = listener;
      const onEvents = (heads, bodies) => {
        if (heads !== void 0) return listener(heads, bodies);
        this.#hasEnded = true;
        listener(batchOf("end", null), []);
      };
      this.#peer = new Peer2(topic, options, seed, onEvents, hasGate ? this.#allows : void 0);
    }
    /** Whether the listener will never be called again. */
    get isOver() {
      return this.#hasEnded && this.#pending === 0;
    }
    /**
     * Returns the result of a synchronous call as JSON. The result of an asynchronous call arrives later, in a batch under this number. In
     * that case the method returns whether the call sends a message.
     * @param {number} number
     * @param {string} call
     * @param {string | Uint8Array} [body]
     */
    call(number, call, body) {
      const result = this.#peer.call(call, body);
      if (typeof result === "string") return result;
      if (this.isOver) {
        result.catch(() => {
        });
        throw failure("closed", "the peer is closed");
      }
      this.#pending++;
      const settle = ([heads, bodies]) => {
        this.#pending--;
        this.#sends.delete(reported);
        this.#listener(`${heads.slice(0, -"0]]".length)}${number}]]`, bodies);
      };
      const reported = result.then(settle, ({ code, message }) => settle([batchOf("error", { code, message }), []]));
      const isSending = SENDING_CALL.test(call);
      if (isSending) this.#sends.add(reported);
      return isSending;
    }
    /**
     * Whether the application allows a peer address. If the address was allowed before, the old
     * answer is used and refreshed without blocking. That is safe, because api.js asks again before
     * it delivers a message.
     */
    #allows = (address) => {
      const known = this.#answers.get(address);
      if (known && performance.now() - known.asked < ALLOW_CACHE_TTL_MS) return known.isAllowed;
      if (known?.isAllowed) known.asked = performance.now();
      else this.#answers.delete(address);
      this.#listener(batchOf("allow", address), []);
      waitUntil(() => this.#answers.has(address));
      return this.#answers.get(address)?.isAllowed ?? false;
    };
    /**
     * Takes the result of the application's `allow` function for this address.
     * @param {string} address @param {boolean} isAllowed
     */
    allowed(address, isAllowed) {
      if (this.#answers.size >= MAX_ALLOW_CACHE_ENTRIES) this.#answers.clear();
      this.#answers.set(address, { isAllowed, asked: performance.now() });
    }
    /**
     * Waits for the messages that are being sent, and prepares to leave the room, because the
     * process is exiting. Resolves to whether every broadcast has reached another peer.
     */
    async finishSends() {
      await Promise.all(this.#sends);
      return this.#peer.call('"flush"').then(() => this.#peer.call('"depart"')).then(() => true, (error) => error.code === "closed");
    }
    async sayGoodbye() {
      await this.#peer.call('"leave"');
    }
  };
}

// peer/js/testing.js
var DOMAIN = ".easypeers.invalid";
var networks = /* @__PURE__ */ new Map();
var lastHost = 0;
initSync({ module: (0, import_node_fs.readFileSync)(require.resolve("./easypeers.wasm")) });
function addRoute(network) {
  const host = `test-${++lastHost}${DOMAIN}`;
  const route = { isOnline: true, sockets: /* @__PURE__ */ new Set(), tracker: network.tracker, store: network.store };
  routes.set(host, route);
  network.hosts.push(host);
  return { url: `ws://${host}`, route };
}
var isOurs = (url) => url.endsWith(DOMAIN);
function networkAt(url) {
  const network = networks.get(url);
  if (network) return network;
  throw failure("closed", "this test network is closed. Create a new one for each test.");
}
var Addon = class extends wasmAddon(Peer, () => {
}) {
  static newKey = Peer.newKey;
  static nicknameOf = Peer.nicknameOf;
  /** An application may close its documents after the network has ended its peer, so calls keep getting their results. */
  get isOver() {
    return false;
  }
  startExit() {
  }
  finishExit() {
    return { isFlushed: true, heads: "[]" };
  }
};
var TestPeer = class extends nodePeer(
  Addon,
  timers,
  /** @type {any} */
  { TextDecoder: import_node_util.TextDecoder }
) {
  isOpen = true;
  /** Whether this peer's network has been closed. */
  isAbandoned = false;
  /** False between `pauseTrackers` and `resumeTrackers`. */
  usesTrackers = true;
  /** Whether these options name a test network. @param {{ trackers: string[] }} options */
  static takes({ trackers }) {
    return trackers.some(isOurs);
  }
  /**
   * @param {string} topic
   * @param {{ trackers: string[] }} options
   * @param {[Uint8Array, import('./batch.js').Listener, ((address: string) => boolean) | undefined, () => number]} args
   */
  constructor(topic, options, ...args) {
    const network = networkAt(options.trackers.find(isOurs) ?? "");
    const { url, route } = addRoute(network);
    super(topic, { ...options, trackers: [url] }, ...args);
    this.route = route;
    network.peers.push(this);
  }
  /** @type {import('./batch.js').Peer['call']} */
  call(name, argument, body) {
    if (name === "useTrackers") this.usesTrackers = !!argument;
    if (name === "leave") this.isOpen = false;
    if (name.startsWith("flush") && this.isAbandoned) return Promise.resolve();
    const result = super.call(name, argument, body);
    return name === "close" ? result.finally(() => {
      this.isOpen = false;
    }) : result;
  }
  /** A test network's store ends with the process, so there is nothing to save then. */
  noteUnsaved() {
  }
  /** Makes the peer leave because its network is closing, and waits for its last events. */
  async end() {
    this.isAbandoned = true;
    if (this.isOpen) await this.call("leave");
    await this.ended();
  }
};
function postAsBackend(url, jwt) {
  const { host, pathname } = new URL(url);
  if (!isOurs(host)) return void 0;
  const { tracker } = networkAt(`ws://${host}`);
  if (pathname.endsWith("/members")) return { status: 200, answer: { members: tracker.users(jwt) } };
  tracker.remove(jwt);
  return { status: 200, answer: { accepted: true } };
}
Object.assign(globalThis, { [/* @__PURE__ */ Symbol.for("easypeers test peer")]: TestPeer, [/* @__PURE__ */ Symbol.for("easypeers test backend")]: postAsBackend });
function find({ peers }, peer) {
  const found = peers.find((one) => one.isOpen && one.call("address") === peer?.address && one.call("identifier") === peer.identifier);
  if (found) return found;
  throw invalid("this is not an open peer of this test network. Create the peer with network.options. For a provider, pass provider.peer.");
}
function createTestNetwork() {
  const tracker = new Tracker();
  const network = { tracker, store: new Store((swarm, prefix) => tracker.hint(swarm, prefix)), hosts: [], peers: [] };
  const { url } = addRoute(network);
  networks.set(url, network);
  return {
    options: { trackers: url, transports: ["websocket"] },
    disconnect(peer) {
      const { route } = find(network, peer);
      route.isOnline = false;
      for (const socket of route.sockets) socket.cut();
    },
    reconnect(peer) {
      const found = find(network, peer);
      found.route.isOnline = true;
      Reflect.get(peer, /* @__PURE__ */ Symbol.for("easypeers documents"))().hurry(false);
      if (found.usesTrackers) found.call("useTrackers", true).catch(() => {
      });
    },
    async close() {
      networks.delete(url);
      await Promise.all(network.peers.splice(0).map((peer) => peer.end()));
      for (const host of network.hosts.splice(0)) routes.delete(host);
    }
  };
}
// Annotate the CommonJS export names for ESM import in node:
0 && (module.exports = {
  createTestNetwork
});
