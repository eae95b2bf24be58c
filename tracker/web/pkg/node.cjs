var __defProp = Object.defineProperty;
var __getOwnPropDesc = Object.getOwnPropertyDescriptor;
var __getOwnPropNames = Object.getOwnPropertyNames;
var __hasOwnProp = Object.prototype.hasOwnProperty;
var __esm = (fn, res, err) => function __init() {
  if (err) throw err[0];
  try {
    return fn && (res = (0, fn[__getOwnPropNames(fn)[0]])(fn = 0)), res;
  } catch (e) {
    throw err = [e], e;
  }
};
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
var __toCommonJS = (mod) => __copyProps(__defProp({}, "__esModule", { value: true }), mod);

// peer/js/errors.js
var errors_exports = {};
__export(errors_exports, {
  failure: () => failure,
  invalid: () => invalid,
  notLoaded: () => notLoaded
});
function adviceFor(cause) {
  if (!globalThis.WebAssembly?.validate(FEATURE_PROBE)) {
    return "This browser is too old, or has WebAssembly switched off. Easypeers needs Chrome 96, Firefox 90 or Safari 16.4.";
  }
  if (/4 ?KB/.test(cause.message)) return "This browser is too old for the plain script, which needs Chrome 115. Import easypeers.mjs instead.";
  if (cause.name === "NetworkError" || /failed to fetch|networkerror|network error|load failed|aborted/i.test(cause.message)) {
    return "Check the connection, and that the server or a Content-Security-Policy does not refuse this address.";
  }
  return "Serve easypeers.wasm from that address. If the page has a Content-Security-Policy, add 'wasm-unsafe-eval' to script-src.";
}
var failure, invalid, FEATURE_PROBE, notLoaded;
var init_errors = __esm({
  "peer/js/errors.js"() {
    failure = (code, message, options) => Object.assign(new Error(message, options), { code });
    invalid = (message, Kind = TypeError) => Object.assign(new Kind(message), { code: "invalid_argument" });
    FEATURE_PROBE = Uint8Array.of(0, 97, 115, 109, 1, 0, 0, 0, 1, 6, 1, 96, 2, 123, 111, 0);
    notLoaded = (url, cause) => failure("unsupported", `easypeers: cannot load ${url}: ${cause.message}. ${adviceFor(cause)}`, { cause });
  }
});

// peer/js/warnings.js
var warnings_exports = {};
__export(warnings_exports, {
  counted: () => counted,
  distance: () => distance,
  unknown: () => unknown,
  warn: () => warn,
  warnOnce: () => warnOnce,
  warnUnlessComposed: () => warnUnlessComposed
});
function warn(text2) {
  console.warn(`easypeers: ${text2}`);
}
function warnOnce(text2) {
  if (!printed.has(text2)) warn(text2);
  printed.add(text2);
}
function distance(one, other) {
  let row = Array.from({ length: other.length + 1 }, (_, at) => at);
  for (let line = 0; line < one.length; line++) {
    const next = [line + 1];
    for (let at = 0; at < other.length; at++) {
      next.push(Math.min(next[at] + 1, row[at + 1] + 1, row[at] + Number(one[line] !== other[at])));
    }
    row = next;
  }
  return row[other.length];
}
function unknown(kind, word, known) {
  const distanceTo = (other) => distance(word.toLowerCase(), other.toLowerCase());
  const nearest = known.reduce((best, other) => distanceTo(other) < distanceTo(best) ? other : best);
  const advice = distanceTo(nearest) <= Math.max(2, word.length / 3) ? `Did you mean "${nearest}"?` : `There are: ${known.join(", ")}.`;
  return `there is no ${kind} "${word}". ${advice}`;
}
function warnUnlessComposed(name, text2) {
  if (text2 === void 0 || text2 === text2.normalize()) return;
  warnOnce(`the ${name} is not in Unicode's composed form (NFC), so this peer will not meet peers that type it the usual way. Pass ${name}.normalize() on all peers.`);
}
var printed, counted;
var init_warnings = __esm({
  "peer/js/warnings.js"() {
    printed = /* @__PURE__ */ new Set();
    counted = (count, noun) => `${count} ${noun}${count === 1 ? "" : "s"}`;
  }
});

// peer/js/checks.js
function shown(value) {
  if (typeof value === "string") return JSON.stringify(value.length > 80 ? `${value.slice(0, 80)}...` : value);
  return Object(value) === value ? `a value of type ${kindOf(value)}` : String(value);
}
function whole(name, value, least, most) {
  if (Number.isInteger(value) && value >= least && value <= most) return value;
  throw invalid(`${name} must be a whole number from ${least} to ${most}, not ${shown(value)}`, RangeError);
}
function text(name, value) {
  if (typeof value === "string") return value;
  throw invalid(`${name} must be a string, not ${name === "password" ? `a value of type ${kindOf(value)}` : shown(value)}`);
}
function hex(name, value) {
  const digits = text(name, value);
  if (!/^[0-9a-f]{40}$/i.test(digits)) throw invalid(`${name} must be 40 hex digits, not ${shown(value)}`);
  return digits.toLowerCase();
}
function callable(name, value) {
  if (typeof value === "function") return value;
  throw invalid(`${name} must be a function, not ${shown(value)}`);
}
function object(name, value) {
  if (kindOf(value) === "Object") return value;
  throw invalid(`${name} must be an object, not ${shown(value)}`);
}
function warnOfUnknown(options, known) {
  for (const name of Object.keys(options)) if (!known.includes(name)) warnOnce(unknown("option", name, known));
}
function bytesOf(data) {
  if (ArrayBuffer.isView(data)) return new Uint8Array(data.buffer, data.byteOffset, data.byteLength);
  const kind = kindOf(data);
  if (kind === "ArrayBuffer") return new Uint8Array(data);
  return kind === "Blob" || kind === "File" ? data : void 0;
}
var kindOf, readBlob;
var init_checks = __esm({
  "peer/js/checks.js"() {
    init_errors();
    init_warnings();
    kindOf = (value) => Object.prototype.toString.call(value).slice(8, -1);
    readBlob = (blob) => blob.arrayBuffer?.() ?? new Promise((resolve, reject) => {
      const reader = new FileReader();
      reader.onload = () => resolve(
        /** @type {ArrayBuffer} */
        reader.result
      );
      reader.onerror = () => reject(reader.error);
      reader.readAsArrayBuffer(blob);
    });
  }
});

// peer/js/abort.js
function throwIfAborted(signal) {
  if (signal?.aborted) throw aborted(signal);
}
function abortable(signal, start, stop) {
  const id = ++lastId;
  if (signal === void 0) return start(id);
  return new Promise((resolve, reject) => {
    if (typeof signal?.addEventListener !== "function") throw invalid(`signal must be an AbortSignal, not ${shown(signal)}`);
    throwIfAborted(signal);
    const abort = () => {
      reject(aborted(signal));
      stop?.(id);
    };
    start(id).then(resolve, reject).finally(() => signal.removeEventListener("abort", abort));
    signal.addEventListener("abort", abort);
  });
}
var lastId, aborted;
var init_abort = __esm({
  "peer/js/abort.js"() {
    init_checks();
    init_errors();
    lastId = 0;
    aborted = (signal) => Object.assign(failure("aborted", "the call was aborted", { cause: signal.reason }), { name: "AbortError" });
  }
});

// peer/js/audience.js
function checkProtection(options, known, hasPass) {
  const hasSecret = hasPass || options.password !== void 0 || options.key !== void 0;
  for (const name of [...hasSecret ? [] : ["password", "key"], "allow", "identifier"]) {
    if (name in options && options[name] === void 0) throw missing(name, void 0, "admit anyone who knows the topic");
  }
  for (const name of Object.keys(options).filter((name2) => !known.includes(name2))) {
    if (suggestsProtection(name)) throw invalid(unknown("option", name, known));
    warnOnce(unknown("option", name, known));
  }
}
function receiversOf(options, known) {
  const to = options.to ?? options.target ?? void 0;
  for (
    const name of
    /** @type {const} */
    ["to", "target"]
  ) {
    if (to === void 0 && name in options) throw missing(name, options[name], "send to everybody");
  }
  for (const name of Object.keys(options).filter((name2) => !known.includes(name2))) {
    if (to === void 0) throw invalid(unknown("option", name, known));
    warnOnce(unknown("option", name, known));
  }
  return to;
}
var PROTECTIONS, suggestsProtection, missing;
var init_audience = __esm({
  "peer/js/audience.js"() {
    init_checks();
    init_errors();
    init_warnings();
    PROTECTIONS = ["password", "allow", "identifier", "relayOnly", "transports"];
    suggestsProtection = (name) => /pass|pwd|secret|key|kye|^allow/i.test(name) || PROTECTIONS.some((known) => distance(name.toLowerCase(), known.toLowerCase()) <= known.length / 4);
    missing = (name, value, meaning) => invalid(`the option "${name}" is ${shown(value)}. Give it a value, or leave it out to ${meaning}.`);
  }
});

// peer/js/backlog.js
var MAX_QUEUED_MESSAGES, MAX_QUEUED_BYTES, BROADCAST_TTL_MS, MAX_COUNTED_CHANNELS, isComparison, Queue, Backlog;
var init_backlog = __esm({
  "peer/js/backlog.js"() {
    init_warnings();
    MAX_QUEUED_MESSAGES = 4096;
    MAX_QUEUED_BYTES = 2 ** 25;
    BROADCAST_TTL_MS = 1e4;
    MAX_COUNTED_CHANNELS = 256;
    isComparison = ({ name, message }) => !!name?.endsWith(" state") && /^\{"kind":"(greeting|news|reply)","hash":\d+[,}]/.test(message ?? "");
    Queue = class {
      /** @type {Set<Entry>} */
      entries = /* @__PURE__ */ new Set();
      #bytes = 0;
      /** @param {Entry} entry */
      add(entry) {
        this.entries.add(entry);
        this.#bytes += entry.bytes;
      }
      /** @param {Entry} entry */
      delete(entry) {
        if (this.entries.delete(entry)) this.#bytes -= entry.bytes;
      }
      /** Drops the entries that exceed the limits or arrived before `time`, and returns them. @param {number} time */
      trim(time) {
        const dropped = [];
        for (const entry of this.entries) {
          if (this.entries.size <= MAX_QUEUED_MESSAGES && this.#bytes <= MAX_QUEUED_BYTES && entry.time >= time) break;
          this.delete(entry);
          dropped.push(entry);
        }
        return dropped;
      }
    };
    Backlog = class {
      #directs = new Queue();
      #broadcasts = new Queue();
      #values = new Queue();
      #count = 0;
      /** The channels that have just got a listener, and whose backlog is yet to be delivered. `undefined` stands for plain messages. @type {Set<string | undefined>} */
      #opening = /* @__PURE__ */ new Set();
      /** The number of dropped broadcasts of each channel. @type {Map<string | undefined, number>} */
      #missed = /* @__PURE__ */ new Map();
      /** @type {Set<string | undefined>} */
      #unbuffered = /* @__PURE__ */ new Set();
      #hasListener;
      #deliver;
      #onLost;
      /**
       * `onLost` gets the number of direct messages that an overflow has dropped, or of broadcasts that a new listener has missed.
       * @param {(name?: string) => boolean} hasListener @param {(arrival: any) => void} deliver @param {(count: number) => void} onLost
       */
      constructor(hasListener, deliver, onLost) {
        this.#hasListener = hasListener;
        this.#deliver = deliver;
        this.#onLost = onLost;
      }
      /** Delivers a message, or buffers it if its channel has no listener. @param {Arrival} arrival */
      take(arrival) {
        this.#flush(arrival.name);
        if (this.#hasListener(arrival.name)) return this.#deliver(arrival);
        if (this.#unbuffered.has(arrival.name) || isComparison(arrival)) return;
        if (arrival.key) this.forget(arrival.from, arrival.key);
        const queue = arrival.key ? this.#values : arrival.direct ? this.#directs : this.#broadcasts;
        queue.add({ arrival, number: this.#count++, time: performance.now(), bytes: (arrival.data ?? arrival.message)?.length ?? 0 });
        this.#expire();
        const lost = this.#directs.trim(0);
        if (lost.length === 0) return;
        warnOnce(`more than ${MAX_QUEUED_MESSAGES} direct messages or 32 MiB wait for a listener, so the oldest are dropped. Listen for "message" on the peer and on each channel that members send to.`);
        this.#onLost(lost.length);
      }
      /**
       * Call this when a listener has been added. The backlog is delivered in a microtask, so that listeners which are added together all get
       * it. If another message arrives sooner, the backlog is delivered just before that message.
       * @param {string} [name]
       */
      open(name) {
        this.#opening.add(name);
        queueMicrotask(() => this.#flush(name));
      }
      /** Drops a channel's backlog and keeps none from now on, for a protocol that makes up for what it has missed. @param {string} name */
      skip(name) {
        this.#unbuffered.add(name);
        this.#missed.delete(name);
        for (const entry of this.#waitingFor(name)) this.#remove(entry);
      }
      /** Drops a member's buffered value with this key, or all of them. @param {string} from @param {string} [key] */
      forget(from, key) {
        for (const entry of this.#values.entries) {
          if (entry.arrival.from === from && (!key || entry.arrival.key === key)) this.#values.delete(entry);
        }
      }
      #expire() {
        for (const { arrival: { name } } of [...this.#broadcasts.trim(performance.now() - BROADCAST_TTL_MS), ...this.#values.trim(0)]) {
          const missed = this.#missed.get(name) ?? 0;
          if (missed > 0 || this.#missed.size < MAX_COUNTED_CHANNELS) this.#missed.set(name, missed + 1);
        }
      }
      /** @param {string} [name] */
      #waitingFor(name) {
        const waiting = [...this.#directs.entries, ...this.#broadcasts.entries, ...this.#values.entries].filter(({ arrival }) => arrival.name === name);
        return waiting.sort((one, other) => one.number - other.number);
      }
      /** @param {Entry} entry */
      #remove(entry) {
        for (const queue of [this.#directs, this.#broadcasts, this.#values]) queue.delete(entry);
      }
      /** Delivers the backlog of a channel that has just got a listener, for as long as it has one. @param {string} [name] */
      #flush(name) {
        if (!this.#opening.delete(name) || !this.#hasListener(name)) return;
        this.#expire();
        const missed = this.#missed.get(name);
        this.#missed.delete(name);
        if (missed) this.#onLost(missed);
        for (const entry of this.#waitingFor(name)) {
          if (!this.#hasListener(name)) return;
          this.#remove(entry);
          this.#deliver(entry.arrival);
        }
      }
    };
  }
});

// peer/js/listeners.js
var report, Listeners;
var init_listeners = __esm({
  "peer/js/listeners.js"() {
    init_checks();
    init_warnings();
    report = (error) => queueMicrotask(() => {
      throw error;
    });
    Listeners = class {
      #names;
      #onListener;
      /**
       * Each list is replaced rather than changed, so listeners can be added and removed while an event is emitted.
       * @type {Map<string, Listener[]>}
       */
      #lists = /* @__PURE__ */ new Map();
      /** @param {string[]} names the events that exist @param {(name: string) => void} [onListener] called when a listener has been added */
      constructor(names, onListener) {
        this.#names = names;
        this.#onListener = onListener;
      }
      /** @param {string} name @param {Function} callback @param {boolean} once */
      add(name, callback, once) {
        callable("a listener", callback);
        if (!this.#names.includes(name) && name !== "error") warnOnce(unknown("event", String(name), this.#names));
        this.#lists.set(name, [...this.#lists.get(name) ?? [], { callback, once }]);
        this.#onListener?.(name);
      }
      /** Removes a listener, or all listeners of the event if there is no callback. @param {string} name @param {Function} [callback] */
      remove(name, callback) {
        this.#retain(name, (other) => !!callback && other.callback !== callback);
      }
      /** @param {string} name */
      has(name) {
        return !!this.#lists.get(name)?.length;
      }
      clear() {
        this.#lists.clear();
      }
      /**
       * Calls the listeners of an event, and returns whether there were any.
       * @param {unknown} target
       * @param {string} name
       * @param {unknown[]} values
       */
      emit(target, name, ...values) {
        const listeners = this.#lists.get(name) ?? [];
        for (const listener of listeners) {
          if (listener.once) this.#retain(name, (other) => other !== listener);
          try {
            listener.callback.apply(target, values);
          } catch (error) {
            report(error);
          }
        }
        return listeners.length > 0;
      }
      /** @param {string} name @param {(listener: Listener) => boolean} wanted */
      #retain(name, wanted) {
        this.#lists.set(name, (this.#lists.get(name) ?? []).filter(wanted));
      }
    };
  }
});

// peer/js/values.js
function jsonOf(name, value, replacer = fieldReplacer) {
  try {
    const json = JSON.stringify(value, replacer);
    if (json === void 0) throw new Error("it is undefined");
    return json;
  } catch (cause) {
    throw failure("bad_value", `JSON cannot carry ${name}: ${/** @type {Error} */
    cause.message}`, { cause });
  }
}
function encode(value) {
  const data = bytesOf(value);
  if (data === void 0) return { format: "json", data: jsonOf("the value", value, messageReplacer) };
  return { format: ArrayBuffer.isView(data) ? "bytes" : { blob: data.type }, data };
}
function decode({ binary, type, message, data }) {
  if (!binary) return JSON.parse(message);
  return type === void 0 ? data : new Blob([data], { type });
}
var JSON_KINDS, strictReplacer, fieldReplacer, messageReplacer;
var init_values = __esm({
  "peer/js/values.js"() {
    init_checks();
    init_errors();
    JSON_KINDS = ["Object", "Array", "String", "Boolean", "Null", "Undefined"];
    strictReplacer = (bytesAdvice) => (
      /** @this {any} @param {string} key @param {unknown} value */
      function(key, value) {
        const kind = kindOf(ArrayBuffer.isView(this[key]) ? this[key] : value);
        if (JSON_KINDS.includes(kind) || Number.isFinite(value)) return value;
        const advice = bytesOf(this[key]) ? `. ${bytesAdvice}` : "";
        throw new Error(`${key === "" ? "it" : JSON.stringify(key)} is ${kind === "Number" ? value : `of type ${kind}`}${advice}`);
      }
    );
    fieldReplacer = strictReplacer("Shared states, profiles and meta hold no bytes. Put bytes into a Yjs document, or send them as a message or file");
    messageReplacer = strictReplacer('Send bytes as the value itself, and the rest as "meta"');
  }
});

// peer/js/channel.js
function keyOf(latest) {
  if (latest === void 0 || latest === false) return void 0;
  return latest === true ? "" : text("latest", latest);
}
function openChannel(name, outbox, backlog) {
  const listeners = new Listeners(["message", "error"], (event) => event === "message" && backlog.open(name));
  const current = /* @__PURE__ */ new Map();
  const delivered = /* @__PURE__ */ new Map();
  const channel = {
    name,
    /** @param {string} event @param {Function} callback */
    on(event, callback) {
      listeners.add(event, callback, false);
      return channel;
    },
    /** @param {string} event @param {Function} callback */
    once(event, callback) {
      listeners.add(event, callback, true);
      return channel;
    },
    /** @param {string} event @param {Function} [callback] */
    off(event, callback) {
      listeners.remove(event, callback);
      return channel;
    },
    /** @param {unknown} value @param {SendOptions} options */
    async send(value, options = {}) {
      const to = receiversOf(object("options", options), ["to", "target", "latest", "meta", "signal"]);
      const { signal } = options;
      const { format, data } = encode(value);
      const head = { name, format, latest: keyOf(options.latest), meta: options.meta === void 0 ? void 0 : jsonOf("meta", options.meta) };
      const sender = {
        lane: `#${name}`,
        start(peer, data2, to2) {
          throwIfAborted(signal);
          return peer.call("channelSend", { ...head, to: to2 }, data2);
        }
      };
      return abortable(signal, () => {
        if (to === void 0 && head.latest !== void 0) remember(head.latest, head, data);
        if (to === void 0) return outbox.broadcast(sender, data);
        if (Array.isArray(to)) return outbox.directToAll(sender, to.map((address) => hex("to", address)), data);
        return outbox.direct(sender, hex("to", to), data);
      });
    }
  };
  Object.assign(channel, { addListener: channel.on, removeListener: channel.off });
  Object.defineProperty(channel, /* @__PURE__ */ Symbol.for("easypeers values"), { value: () => Array.from(delivered, ([from, arrived]) => [from, decode(arrived)]) });
  function remember(key, head, data) {
    current.delete(key);
    if ((typeof data === "string" || ArrayBuffer.isView(data) ? data.length : data.size) > MAX_REPEATED_LENGTH) return;
    const copy = ArrayBuffer.isView(data) ? new Uint8Array(data) : data;
    current.set(key, () => outbox.broadcast({ lane: `#${name}`, start: (peer, data2) => peer.call("channelSend", head, data2) }, copy));
    if (current.size > MAX_REPEATED_KEYS) current.delete(current.keys().next().value ?? key);
  }
  const repeat = () => current.forEach((send) => send().catch(() => {
  }));
  function deliver(arrived) {
    const { from, meta, direct, canWrite = true, user, late, error } = arrived;
    if (!error) {
      delivered.delete(from);
      if (arrived.key && (arrived.data ?? arrived.message ?? "").length <= MAX_REPEATED_LENGTH) delivered.set(from, arrived);
      const context = { from, direct, canWrite, ...user && { user }, ...meta !== void 0 && { meta: JSON.parse(meta) }, ...late && { late } };
      listeners.emit(channel, "message", decode(arrived), context);
    } else if (!listeners.emit(channel, "error", failure(error.code, error.message))) {
      warnOnce(`a member sent a value that cannot be read on the channel "${name}". Its event "error" has the details.`);
    }
  }
  return { channel, listeners, deliver, repeat, forget: (address) => delivered.delete(address) };
}
var MAX_REPEATED_KEYS, MAX_REPEATED_LENGTH;
var init_channel = __esm({
  "peer/js/channel.js"() {
    init_abort();
    init_audience();
    init_checks();
    init_errors();
    init_listeners();
    init_values();
    init_warnings();
    MAX_REPEATED_KEYS = 256;
    MAX_REPEATED_LENGTH = 2 ** 14;
  }
});

// peer/js/credentials.js
var Credentials;
var init_credentials = __esm({
  "peer/js/credentials.js"() {
    init_checks();
    Credentials = class {
      /** The calls that have not returned yet, by their ids. @type {Map<number, AbortController>} */
      #running = /* @__PURE__ */ new Map();
      /**
       * Calls the application's function, and passes its result or its error to the Rust peer.
       * @param {import('./batch.js').Peer} peer
       * @param {number} id
       * @param {Request} request
       * @param {(request: Request) => unknown} call
       * @param {(error: unknown) => void} onError
       */
      async fetch(peer, id, request, call, onError) {
        const controller = new AbortController();
        const { signal } = controller;
        this.#running.set(id, controller);
        try {
          const fetched = text("a token", await call(Object.defineProperty(request, "signal", { value: signal })));
          peer.call("answer", { id, format: "bytes" }, Uint8Array.from(fetched, (sign) => Math.min(sign.charCodeAt(0), 127)));
        } catch (error) {
          if (!signal.aborted) onError(error);
          peer.call("fail", { id, reason: String(error?.message ?? error) });
        }
        if (!signal.aborted) this.#running.delete(id);
      }
      /** @param {number} id */
      cancel(id) {
        this.#running.get(id)?.abort();
        this.#running.delete(id);
      }
      cancelAll() {
        for (const id of this.#running.keys()) this.cancel(id);
      }
    };
  }
});

// peer/js/journal.js
async function transact(work) {
  const database = await (connection ??= connect()).catch((error) => {
    connection = void 0;
    throw error;
  });
  return new Promise((resolve, reject) => {
    const transaction = database.transaction(TABLE, "readwrite");
    const result = work(transaction.objectStore(TABLE));
    transaction.oncomplete = () => resolve(result);
    transaction.onabort = () => reject(transaction.error);
    transaction.commit();
  });
}
var FORMAT, TABLE, READ_TIMEOUT_MS, connection, connect, startingWith, ignore, Journal;
var init_journal = __esm({
  "peer/js/journal.js"() {
    init_warnings();
    FORMAT = 1;
    TABLE = "unsaved";
    READ_TIMEOUT_MS = 2e3;
    connect = () => new Promise((resolve, reject) => {
      const request = indexedDB.open("easypeers", 1);
      request.onupgradeneeded = () => request.result.createObjectStore(TABLE);
      request.onerror = () => reject(request.error);
      request.onsuccess = () => {
        const database = request.result;
        database.onclose = database.onversionchange = () => {
          database.close();
          connection = void 0;
        };
        resolve(database);
      };
    });
    startingWith = (...parts) => IDBKeyRange.bound(parts, [...parts, []]);
    ignore = () => {
    };
    Journal = class {
      /** Whether the entries of earlier visits are still being read. */
      isReading = true;
      /** Those entries, decrypted. @type {{ id: string, content: Uint8Array }[]} */
      found = [];
      /** The entries whose content is in the open document. @type {string[]} */
      #ids = [];
      /** The document's name at the store. @type {Uint8Array<ArrayBuffer>} */
      #name = new Uint8Array();
      /** Operations run in the order of their calls. @type {Promise<unknown>} */
      #queue;
      #user;
      #call;
      /**
       * @param {(verb: 'name' | 'seal' | 'unseal', body?: Uint8Array) => Promise<{ data: Uint8Array<ArrayBuffer> }>} call
       * @param {string} user the id of the user who is logged in, or an empty string
       * @param {() => void} onRead
       */
      constructor(call, user, onRead) {
        this.#call = call;
        this.#user = user;
        this.#queue = call("name").then(({ data }) => {
          this.#name = data;
        });
        const reading = this.#queue.then(() => this.#read()).catch(ignore);
        this.read = new Promise((resolve) => {
          const finish = () => {
            clearTimeout(timer);
            this.isReading = false;
            onRead();
            resolve(void 0);
          };
          const timer = setTimeout(finish, READ_TIMEOUT_MS);
          reading.then(finish);
        });
      }
      get hasEntries() {
        return this.#ids.length > 0;
      }
      async #read() {
        const range = startingWith(this.#name, this.#user);
        const [keys, entries] = await transact((table) => [table.getAllKeys(range), table.getAll(range)]);
        for (const [at, { format, record }] of entries.result.entries()) {
          const content = format === FORMAT ? (await this.#call("unseal", record)).data : void 0;
          if (content?.length) this.found.push({ id: (
            /** @type {string[]} */
            keys.result[at][2]
          ), content });
        }
      }
      /** Returns the content of earlier visits, which the caller must put into the document. The next `write` or `clear` deletes its entries. */
      take() {
        this.#ids.push(...this.found.map(({ id }) => id));
        return this.found.splice(0).map(({ content }) => content);
      }
      /**
       * Replaces this tab's entries by one with all unsaved changes.
       * @param {Uint8Array} [content] omitted for a shared state, whose changes Rust has
       */
      write(content) {
        const [sealed, id] = [this.#call("seal", content), crypto.getRandomValues(new Uint32Array(4)).join()];
        const replaced = this.#ids;
        this.#ids = [id];
        this.#queue = Promise.all([sealed, this.#queue]).then(async ([{ data: record }]) => {
          if (record.length === 0) return void this.#ids.push(...replaced);
          await transact((table) => {
            table.put({ format: FORMAT, record }, [this.#name, this.#user, id]);
            for (const old of replaced) table.delete([this.#name, this.#user, old]);
          });
        }).catch((error) => {
          this.#ids = [...this.#ids.filter((other) => other !== id), ...replaced];
          warnOnce(`unsaved changes are lost if this tab closes, because IndexedDB does not take them: ${error?.name}`);
        });
      }
      /** Deletes this tab's entries, because their changes are saved or have been refused. */
      clear() {
        const ids = this.#ids.splice(0);
        if (ids.length > 0) this.#delete(() => ids.map((id) => [this.#name, this.#user, id]));
      }
      /** Deletes the entries of all tabs and users, because the document has been erased. */
      erase() {
        this.#ids = [];
        this.#delete(() => [startingWith(this.#name)]);
      }
      /** An entry that stays is harmless, because merging a change twice has no effect. @param {() => (IDBValidKey | IDBKeyRange)[]} keys */
      #delete(keys) {
        this.#queue = this.#queue.then(() => transact((table) => keys().forEach((key) => table.delete(key)))).catch(ignore);
      }
    };
  }
});

// peer/js/login.js
function loginOptions(given) {
  const { pass, ...options } = object("options", given);
  if (typeof pass === "string") throw invalid("pass must be a function that fetches a new pass, not a string");
  callable("pass", pass);
  const other = INCOMPATIBLE_OPTIONS.find((name) => options[name] !== void 0 && options[name] !== false);
  if (other) throw invalid(`a pass cannot be combined with the option ${other}; remove that option`);
  return {
    ...options,
    async [PASS](peer) {
      const text2 = await pass(peer);
      if (typeof text2 === "string") return text2.trim().slice(0, MAX_PASS_CHARS);
      throw invalid(`it returned a value of type ${kindOf(text2)}. Return the text of issuer.pass(), as with response.text()`);
    }
  };
}
function withUser(value) {
  if (value?.user) value.user = JSON.parse(value.user);
  return value;
}
var PASS, INCOMPATIBLE_OPTIONS, MAX_PASS_CHARS;
var init_login = __esm({
  "peer/js/login.js"() {
    init_checks();
    init_errors();
    PASS = /* @__PURE__ */ Symbol("pass");
    INCOMPATIBLE_OPTIONS = ["key", "password", "token", "identifier", "address", "compat", "acceptBridged"];
    MAX_PASS_CHARS = 9e3;
  }
});

// peer/js/kept-document.js
function storeOf(keep) {
  if (keep === void 0 || keep === false) return void 0;
  if (keep === true) return "";
  if (kindOf(keep) === "URL" || typeof keep === "string" && keep !== "") return String(keep);
  throw invalid(`keep must be true or the URL of a tracker, not ${shown(keep)}`);
}
var REMOTE_CHANGE_REPORT_INTERVAL_MS, JOURNAL_DELAY_MS, JOURNAL_DELAY_AFTER_FAILURE_MS, CLOSING_COMPACTION_TIMEOUT_MS, REFUSALS, JOURNAL_NOTE, LOST_NOTE, RETRY_NOTE, lastNumber, errorOf, KeptDocument;
var init_kept_document = __esm({
  "peer/js/kept-document.js"() {
    init_checks();
    init_errors();
    init_journal();
    init_login();
    REMOTE_CHANGE_REPORT_INTERVAL_MS = 1e3;
    JOURNAL_DELAY_MS = 2e3;
    JOURNAL_DELAY_AFTER_FAILURE_MS = 200;
    CLOSING_COMPACTION_TIMEOUT_MS = 1e4;
    REFUSALS = ["read_only", "wrong_secret"];
    JOURNAL_NOTE = "They are saved when this user next opens the document in this browser";
    LOST_NOTE = "The document is closed, so they are lost unless another member or a local copy has them";
    RETRY_NOTE = "Changes are saved when it is back, if the document is still open then";
    lastNumber = 0;
    errorOf = (error) => error && failure(...error);
    KeptDocument = class {
      /** The id under which Rust knows this document. */
      number = ++lastNumber;
      #peer;
      #kind;
      #name;
      #url;
      #owner;
      #registry;
      /** A local change has been reported to Rust, which has not asked for the unsaved data yet. */
      #isLocalChangeReported = false;
      /** The result of `close`, which resolves to whether every local change was saved. @type {Promise<boolean> | undefined} */
      #closed;
      /** Another member's change has been reported to Rust, which has not asked for the unsaved data yet. */
      #isRemoteChangeReported = false;
      #remoteChangeReportedAt = 0;
      /** The status that the document has once it is closed. @type {Status} */
      #finalStatus = { isLoaded: false, isSaved: false, isRead: false, isCurrent: false };
      #isChangedSinceClose = false;
      #isDeleted = false;
      /** The last call of `erase`. @type {Promise<unknown> | undefined} */
      #erasing;
      /** @type {Journal | undefined} */
      #journal;
      /** @type {ReturnType<typeof setTimeout> | undefined} */
      #journalTimer;
      /** Whether there are changes that neither the journal nor the store has. */
      #isJournalBehind = false;
      /** The code of the store's last error, until it has loaded or saved something. @type {string | undefined} */
      #errorCode;
      /** The room that the document belongs to. */
      #identifier;
      /**
       * @param {() => Peer} peer
       * @param {'yjs' | 'state'} kind
       * @param {string} name
       * @param {string} url
       * @param {Owner} owner
       * @param {Registry} registry
       */
      constructor(peer, kind, name, url, owner, registry) {
        this.#registry = registry;
        this.#peer = peer;
        this.#kind = kind;
        this.#name = name;
        this.#url = url;
        this.#owner = owner;
        this.#call(kind);
        this.#identifier = peer().call("identifier");
        if (peer().noteUnsaved) return;
        const user = withUser(peer().call("me")).user?.id ?? "";
        this.#journal = new Journal(async (verb, body) => this.#call(verb, body), user, () => this.#onJournalRead());
      }
      /**
       * Calls Rust. `Verb` in binding/keep.rs explains the operations.
       * @param {'yjs' | 'state' | 'status' | 'noticed' | 'changed' | 'check' | 'hurry' | 'rescue' | 'compact' | 'erase' | 'loaded' | 'close' | 'awaitClose' | 'name' | 'seal' | 'unseal'} verb
       * @param {Uint8Array} [body]
       */
      #call(verb, body) {
        return this.#peer().call("keep", [verb, this.#name, this.#url, this.number], body);
      }
      /** Moves the document to the new peer of a tab that has returned from the back-forward cache. @param {Peer} old */
      takeOver(old) {
        if (this.#closed) return;
        old.call("keep", ["close", "", "", this.number]);
        this.#call(this.#kind);
        this.#isLocalChangeReported = this.#isRemoteChangeReported = false;
        this.changed();
      }
      get kind() {
        return this.#kind;
      }
      /** A document is not loaded until it also has the changes from the journal. @returns {Status} */
      get #status() {
        if (this.#closed) return this.#finalStatus;
        const status = this.#call("status");
        const isWaiting = this.#journal?.isReading || status.isLoaded && this.#journal?.found.length;
        return isWaiting ? { isLoaded: false, isSaved: false, isRead: false, isCurrent: false } : status;
      }
      get isLoaded() {
        return this.#status.isLoaded;
      }
      get isSaved() {
        return !this.#isDeleted && this.#status.isSaved;
      }
      /** Nothing is left to save: the changes are in the store, or the document has been erased. */
      get isSettled() {
        return this.#isDeleted || this.isSaved;
      }
      get isDeleted() {
        return this.#isDeleted;
      }
      /**
       * Whether the stored copy has been read since the peer last began to resynchronise, as it does
       * after a sleep or an outage.
       */
      get isRead() {
        return this.#status.isRead;
      }
      /** Whether the document is as up to date as the store can make it, so that there is no reason to wait for the store. */
      get isCurrent() {
        return this.#status.isCurrent;
      }
      /**
       * Resolves when the stored copy has been loaded. Rejects if loading fails, or the document was
       * closed first.
       */
      async loaded() {
        const error = this.#closed ? !this.isLoaded && failure("closed", "the peer is closed") : errorOf(await this.#call("loaded"));
        if (error) throw error;
        if (!this.#journal) return;
        await this.#journal.read;
        this.#restore();
      }
      /** Takes the changes of earlier visits from the journal, once the store has shown that the document exists and the password is right. */
      #restore() {
        const [journal, peer] = [this.#journal, this.#peer()];
        if (!journal?.found.length || this.#closed || this.#isDeleted || !this.#call("status").isLoaded) return;
        const { canWrite, user } = peer.call("me");
        if (!canWrite && !user || peer.call("identifier") !== this.#identifier) return void (journal.found = []);
        const contents = journal.take();
        if (!canWrite) {
          journal.clear();
          return this.#owner.onError(failure("read_only", `this user can no longer write, so the changes to "${this.#name}" from an earlier visit are dropped`));
        }
        try {
          for (const content of contents) this.#owner.restore(content);
        } catch (cause) {
          this.#owner.onError(failure("bad_record", `the changes to "${this.#name}" from an earlier visit cannot be read`, { cause }));
        }
        this.#call("changed");
        this.changed();
      }
      #onJournalRead() {
        this.#restore();
        if (!this.#closed) this.#owner.onProgress();
        this.#registry.onJournalRead();
      }
      /** Writes the unsaved changes to the journal now. */
      writeJournal() {
        clearTimeout(this.#journalTimer);
        this.#journalTimer = void 0;
        if (!this.#journal || this.#closed || this.#isDeleted) return;
        const peer = this.#peer();
        if (this.isSaved || !peer.call("me").canWrite || REFUSALS.includes(this.#errorCode ?? "")) this.#journal.clear();
        else if (this.#isJournalBehind && peer.call("status").code !== "removed") this.#journal.write(this.#owner.unsaved?.());
        this.#isJournalBehind = false;
      }
      /** Reports a local change. The pending call keeps a Node process running until Rust has tried to save the change. */
      changed() {
        if (this.#closed) [this.#finalStatus.isSaved, this.#isChangedSinceClose] = [false, true];
        if (this.#isDeleted) return;
        this.#registry.onChanged();
        if (this.#closed) return;
        this.#isJournalBehind = true;
        if (this.#journal) this.#journalTimer ??= setTimeout(() => this.writeJournal(), this.#errorCode ? JOURNAL_DELAY_AFTER_FAILURE_MS : JOURNAL_DELAY_MS);
        if (this.#isLocalChangeReported) return;
        this.#isLocalChangeReported = true;
        if (this.#kind === "yjs") return void this.#call("changed");
        this.#call("check").then((error) => {
          this.#isLocalChangeReported = false;
          if (!error && !this.#closed && !this.isSaved) this.changed();
        });
      }
      /** Reports that another member has changed a Yjs document. */
      noticed() {
        const now = performance.now();
        if (this.#closed || this.#isRemoteChangeReported && now - this.#remoteChangeReportedAt < REMOTE_CHANGE_REPORT_INTERVAL_MS) return;
        this.#call("noticed");
        this.#isRemoteChangeReported = true;
        this.#remoteChangeReportedAt = now;
      }
      /**
       * Compacts or erases the stored copy, and throws if that fails.
       * @param {'compact' | 'erase'} verb
       */
      async #runCommand(verb) {
        if (this.#isDeleted) throw failure("deleted", `"${this.#name}" has been erased`);
        const error = this.#closed ? failure("closed", `"${this.#name}" is closed`) : errorOf(await this.#call(verb));
        if (error) throw error;
      }
      async erase() {
        const erasing = this.#runCommand("erase");
        this.#erasing = erasing.catch(() => {
          this.#erasing = void 0;
        });
        await erasing;
        this.#onDeleted(failure("deleted", `"${this.#name}" has been erased`));
      }
      /**
       * Records that the stored copy is erased. That is reported as a loss unless we asked for it.
       * @param {Error} error
       */
      #onDeleted(error) {
        if (this.#isDeleted) return;
        this.#isDeleted = true;
        this.#journal?.erase();
        this.#owner.onError(error, !this.#erasing);
      }
      compact() {
        return this.#runCommand("compact");
      }
      /**
       * Tries to save at once, because the tab is online or visible again, or is about to go away.
       * @param {boolean} isLeaving whether the tab may be gone in a moment
       */
      hurry(isLeaving) {
        if (!this.#closed && (isLeaving || !this.isSaved)) this.#call(isLeaving ? "rescue" : "hurry");
        if (isLeaving) this.writeJournal();
      }
      /** Compacts the stored copy, and resolves when that has ended or has taken too long. */
      #compactBeforeClosing() {
        return new Promise((resolve) => {
          const timer = setTimeout(resolve, CLOSING_COMPACTION_TIMEOUT_MS);
          this.compact().catch(() => {
          }).then(() => resolve(clearTimeout(timer)));
        });
      }
      /**
       * Resolves to whether every local change is saved. A state closes only together with its peer, which also saves later writes.
       * @param {boolean} compacts whether to compact a Yjs document first
       */
      close(compacts = false) {
        if (this.#closed) return this.#closed;
        this.writeJournal();
        if (this.#kind === "state" && !this.#journal) this.hurry(false);
        this.#finalStatus = this.#status;
        const wasSaved = this.#finalStatus.isSaved;
        const closing = this.#kind === "state" ? Promise.all([this.#call("awaitClose"), this.#erasing]).then(([error]) => error) : (this.#erasing ?? (compacts ? this.#compactBeforeClosing() : void 0))?.then(() => this.#call("close")) ?? this.#call("close");
        return this.#closed = closing.then((error) => {
          const wasDeleted = this.#isDeleted;
          this.#isDeleted ||= error?.[0] === "deleted";
          this.#finalStatus.isSaved = !error && (this.#kind === "state" || !this.#isChangedSinceClose);
          if (this.#isDeleted) this.#journal?.erase();
          else if (!error || REFUSALS.includes(error[0])) this.#journal?.clear();
          this.#registry.onClosed();
          const note = this.#journal?.hasEntries ? JOURNAL_NOTE : LOST_NOTE;
          if (wasDeleted) return false;
          if (error) this.#owner.onError(failure(error[0], `the last changes to "${this.#name}" are not saved: ${error[1]}. ${note}`));
          else if (!wasSaved || this.#isChangedSinceClose) this.#owner.onProgress();
          return !error;
        });
      }
      /**
       * Handles an error, a progress report or a request for data from Rust.
       * @param {{ error?: [string, string], id: number, question?: string, data: Uint8Array }} entry
       */
      take({ error, id, question, data }) {
        if (error?.[0] === "deleted" && !this.#closed) return this.#onDeleted(failure(...error));
        if (!question) {
          if (error?.[0] !== "bad_record") this.#errorCode = error?.[0];
          this.#restore();
          if (this.#journal && (error || this.isSaved)) this.writeJournal();
        }
        if (error?.[0] === "unreachable") error[1] += `. ${RETRY_NOTE}`;
        if (error) return this.#closed && error[0] !== "bad_record" ? void 0 : this.#owner.onError(failure(...error));
        if (!question) return this.#owner.onProgress();
        if (question === "unsaved") this.#isLocalChangeReported = this.#isRemoteChangeReported = false;
        try {
          this.#peer().call("answer", { id, format: "bytes" }, this.#owner.answer?.(question, data));
        } catch (cause) {
          this.#peer().call("fail", { id, reason: String(cause) });
        }
      }
    };
  }
});

// peer/js/documents.js
var DOCUMENTS, keyOf2, Documents;
var init_documents = __esm({
  "peer/js/documents.js"() {
    init_errors();
    init_kept_document();
    init_warnings();
    DOCUMENTS = /* @__PURE__ */ Symbol.for("easypeers documents");
    keyOf2 = (kind, name, url) => JSON.stringify([kind, name, url]);
    Documents = class {
      /** @type {Set<Open>} */
      #open = /* @__PURE__ */ new Set();
      /** The documents that have been closed, but are still saving or sending their last changes. @type {Set<Promise<unknown>>} */
      #closing = /* @__PURE__ */ new Set();
      /**
       * The kept documents, by the number under which Rust knows them.
       * @type {Map<number, KeptDocument>}
       */
      #kept = /* @__PURE__ */ new Map();
      /**
       * The documents that have changed since everything was last saved. A document that was closed with unsaved changes stays here until it is
       * changed again.
       * @type {Map<unknown, Unsaved>}
       */
      #unsaved = /* @__PURE__ */ new Map();
      /**
       * The number of resynchronisations (`round`) of this tab's earlier peers. A tab that returns from
       * the back-forward cache starts a new peer, which counts from zero, but `standing().round` must
       * keep growing.
       */
      #earlierRounds = 0;
      #peer;
      #onSaved;
      warnOnce = warnOnce;
      /**
       * @param {() => import('./batch.js').Peer} peer
       * @param {() => void} onSaved
       * @param {import('./backlog.js').Backlog} backlog
       * @param {import('./requests.js').Requests} requests
       */
      constructor(peer, onSaved, backlog, requests) {
        this.skipBacklog = (channel) => backlog.skip(channel);
        this.hasHandler = (name) => requests.has(name);
        this.#peer = peer;
        this.#onSaved = onSaved;
      }
      get isSaved() {
        for (const { isSettled } of this.#unsaved.values()) if (!isSettled) return false;
        return true;
      }
      /**
       * Keeps `isSaved` false until these changes have settled. They replace an earlier entry with the same key.
       * @param {unknown} key
       * @param {Unsaved} unsaved
       */
      waitFor(key, unsaved2) {
        this.#unsaved.set(key, unsaved2);
        this.#peer().noteUnsaved?.(this, true);
      }
      /**
       * Records a change to a Yjs document that this peer cannot save now. By default, it counts as unsaved until the document is connected.
       * @param {string} name
       * @param {unknown} keep
       * @param {Unsaved} unsaved
       */
      waitForYjs(name, keep, unsaved2 = { isSettled: false }) {
        const url = storeOf(keep);
        if (url !== void 0) this.waitFor(keyOf2("yjs", name, url), unsaved2);
      }
      /** Calls `onSaved` if the last unsaved changes have now settled. */
      checkSaved() {
        if (this.#unsaved.size === 0) return;
        for (const [key, { isSettled }] of this.#unsaved) {
          if (!isSettled) return;
          this.#unsaved.delete(key);
        }
        this.#peer().noteUnsaved?.(this, false);
        this.#onSaved();
      }
      /**
       * Registers an open Yjs document, and returns the function that unregisters it. That function takes a promise, and a peer that is closing
       * waits until the promise has settled.
       * @param {Open} open
       */
      add(open) {
        if ([...this.#open].some(({ name, doc }) => name === open.name && doc !== open.doc)) {
          throw invalid(`another document on this peer has the channel "${open.name}", and the two would merge. Give each a name of its own, as in { channel: 'notes' }.`, Error);
        }
        this.#open.add(open);
        return (closing) => {
          this.#open.delete(open);
          this.#closing.add(closing);
          closing.finally(() => this.#closing.delete(closing));
        };
      }
      /**
       * Starts to keep a document at a tracker, if the option `keep` says so.
       * @param {'yjs' | 'state'} kind
       * @param {string} name
       * @param {unknown} keep
       * @param {import('./kept-document.js').Owner} owner
       */
      keep(kind, name, keep, owner) {
        const url = storeOf(keep);
        if (url === void 0) return void 0;
        const key = keyOf2(kind, name, url);
        const kept = new KeptDocument(this.#peer, kind, name, url, owner, {
          onChanged: () => this.waitFor(key, kept),
          onJournalRead: () => this.checkSaved(),
          onClosed: () => {
            this.#kept.delete(kept.number);
            this.checkSaved();
          }
        });
        this.#kept.set(kept.number, kept);
        return kept;
      }
      /**
       * Passes an error, a progress report or a request for data from Rust to its kept document.
       * @param {{ number: number } & Parameters<KeptDocument['take']>[0]} entry
       */
      take(entry) {
        this.#kept.get(entry.number)?.take(entry);
        if (!entry.question) this.checkSaved();
      }
      /** @returns {Standing} */
      standing() {
        const standing = this.#peer().call("standing");
        return { ...standing, round: this.#earlierRounds + standing.round };
      }
      /** Tells the open Yjs documents that the result of `standing()` may have changed. */
      look() {
        for (const { look } of this.#open) look();
      }
      /**
       * Makes all kept documents try to save at once. `isLeaving` says that the tab may be gone in a
       * moment.
       * @param {boolean} isLeaving
       */
      hurry(isLeaving) {
        for (const kept of this.#kept.values()) kept.hurry(isLeaving);
      }
      /** Writes the unsaved changes to IndexedDB at once, because the tab may be about to close. */
      writeJournals() {
        for (const kept of this.#kept.values()) kept.writeJournal();
      }
      /**
       * Moves the kept documents from the old peer to the new one, when a tab has returned from the
       * back-forward cache.
       * @param {import('./batch.js').Peer} old
       */
      takeOver(old) {
        this.#earlierRounds += old.call("standing").round + 1;
        for (const kept of this.#kept.values()) kept.takeOver(old);
      }
      /**
       * Closes all documents, because the peer is closing. The peer has to wait for the promise `yjs` before it closes. The promise `states`
       * settles only afterwards, because Rust saves the states as part of closing the peer.
       */
      close() {
        for (const { close } of this.#open) close();
        const closeKept = (kind) => [...this.#kept.values()].filter((kept) => kept.kind === kind).map((kept) => kept.close());
        return { yjs: Promise.all([...this.#closing, ...closeKept("yjs")]), states: Promise.all(closeKept("state")) };
      }
    };
  }
});

// peer/js/status-failures.js
var GRACE_PERIOD_MS, FAILURES, HAS_OWN_ADVICE, CLOCK_WARNING, HEALTHY_CODES, Failures;
var init_status_failures = __esm({
  "peer/js/status-failures.js"() {
    init_errors();
    init_warnings();
    GRACE_PERIOD_MS = 5e3;
    FAILURES = {
      password_mismatch: [0, "Check that all members use the same password or key."],
      other_version: [GRACE_PERIOD_MS],
      tracker_refused: [0, 'Check the option "token" or "pass", and the access settings of the tracker.'],
      token_failed: [0],
      removed: [0, "The peer returns if your backend issues a new pass."],
      pass_failed: [GRACE_PERIOD_MS],
      no_tracker: [GRACE_PERIOD_MS, 'Check that the tracker runs, and that the option "trackers" has its URL.'],
      identity_in_use: [GRACE_PERIOD_MS],
      wrong_clock: [GRACE_PERIOD_MS],
      no_network: [GRACE_PERIOD_MS],
      link_failed: [GRACE_PERIOD_MS, "Open the tracker's /check on both devices."]
    };
    HAS_OWN_ADVICE = { no_tracker: /certificate|TLS|header|has moved/, password_mismatch: /identifier/ };
    CLOCK_WARNING = /the clock here.* five minutes/;
    HEALTHY_CODES = ["connected", "alone", "few_links"];
    Failures = class {
      #report;
      /** @type {Set<string>} */
      #reported = /* @__PURE__ */ new Set();
      /** @type {Status | undefined} */
      #status;
      /** Whether the peer still had a link just before its status got its current code. */
      #wasLinked = false;
      /** @type {any} */
      #timer;
      /** The last error that the function `token` or `pass` has thrown. @type {unknown} */
      tokenError;
      /** @param {(error: Error & { code: string }) => void} report */
      constructor(report2) {
        this.#report = report2;
      }
      /**
       * Takes the peer's latest status. If its code is a new failure, that is reported at once or after
       * the grace period.
       * @param {Status} [status] omitted while the peer is not meant to be connected
       */
      note(status) {
        const [warning] = status?.reason.match(CLOCK_WARNING) ?? [];
        if (warning) warnOnce(`${warning}.`);
        const isNew = status?.code !== this.#status?.code;
        if (isNew) this.#wasLinked = Boolean(this.#status?.links);
        this.#status = status;
        if (!isNew) return;
        clearTimeout(this.#timer);
        if (!status) return;
        if (HEALTHY_CODES.includes(status.code)) this.#reported.clear();
        if (!FAILURES[status.code]) return;
        const [delayMs] = FAILURES[status.code];
        if (delayMs === 0) return this.#reportOnce();
        this.#timer = setTimeout(() => this.#reportOnce(), delayMs);
        this.#timer.unref?.();
      }
      /**
       * Call this when the peer becomes the host. A peer that cannot connect to the other members
       * becomes the host of a room that looks empty, so that failure is reported now, without the grace
       * period. A peer that has only just lost its last link keeps the grace period, because the cause
       * may be the absence of the previous host.
       */
      onHost() {
        if (this.#wasLinked) return;
        if (["link_failed", "no_network", "other_version"].includes(this.#status?.code ?? "")) this.#reportOnce();
      }
      #reportOnce() {
        if (!this.#status || this.#reported.has(this.#status.code)) return;
        const { code, reason } = this.#status;
        const advice = !HAS_OWN_ADVICE[code]?.test(reason) && FAILURES[code][1];
        this.#reported.add(code);
        this.#report(failure(code, advice ? `${reason}. ${advice}` : `${reason}.`, code === "token_failed" || code === "pass_failed" ? { cause: this.tokenError } : {}));
      }
    };
  }
});

// peer/js/files.js
async function storedBlob(parts, type) {
  const blob = new Blob(parts, { type });
  await readBlob(blob.slice(-1)).catch(() => {
    throw new DOMException("the browser has no room for the file. Close other tabs, leave the private window, or make room on the disk", "QuotaExceededError");
  });
  return blob;
}
function transferOf(peer, known, start, forget) {
  const listeners = new Listeners(["progress"]);
  let id = 0;
  const transfer = {
    name: "",
    size: 0,
    type: "",
    ...known,
    bytes: 0,
    /** @type {Promise<unknown>} */
    done: Promise.resolve(),
    /** @param {string} name @param {Function} callback */
    on(name, callback) {
      listeners.add(name, callback, false);
      return this;
    },
    /** @param {string} name @param {Function} callback */
    once(name, callback) {
      listeners.add(name, callback, true);
      return this;
    },
    /** @param {string} name @param {Function} [callback] */
    off(name, callback) {
      listeners.remove(name, callback);
      return this;
    },
    cancel() {
      transfer.done.catch(ignore2);
      peer.call("stopFile", id);
    }
  };
  Object.assign(transfer, { addListener: transfer.on, removeListener: transfer.off });
  const watch = async () => {
    const started = start();
    const about = "id" in started ? started : await started;
    ({ id, name: transfer.name, size: transfer.size } = about);
    for (; ; ) {
      const progress = await peer.call("watchFile", [id, transfer.bytes]);
      if (typeof progress !== "number") return progress;
      transfer.bytes = progress;
      listeners.emit(transfer, "progress", { bytes: progress, size: transfer.size });
    }
  };
  transfer.done = watch().finally(() => forget(id));
  return transfer;
}
var ignore2, Files;
var init_files = __esm({
  "peer/js/files.js"() {
    init_checks();
    init_errors();
    init_listeners();
    ignore2 = () => {
    };
    Files = class {
      #peer;
      /**
       * The function that reads or writes the chunks of each transfer, by the transfer's id.
       * @type {Map<number, Serve>}
       */
      #served = /* @__PURE__ */ new Map();
      #forget = (id) => {
        this.#served.delete(id);
      };
      /** @param {Peer} peer */
      constructor(peer) {
        this.#peer = peer;
      }
      /**
       * Starts to send a Blob, or in Node the file at a path, and returns the transfer. Rust reads a
       * path itself.
       * @param {string} address @param {any} file @param {{ name?: string }} options
       */
      send(address, file, options = {}) {
        warnOfUnknown(object("options", options), ["name"]);
        const to = hex("address", address);
        const name = options.name === void 0 ? void 0 : text("name", options.name);
        const isPath = typeof file === "string";
        if (!isPath && !["Blob", "File"].includes(kindOf(file))) throw invalid(`a file is a File, a Blob, or in Node a path, not ${shown(file)}`);
        const known = isPath ? { name: name ?? "" } : { name: name ?? file.name ?? "file", size: file.size, type: file.type };
        return transferOf(this.#peer, known, () => {
          const about = this.#peer.call("sendFile", isPath ? { to, name, path: file } : { to, ...known });
          if (!isPath) this.#served.set(about.id, ({ offset, length }) => readBlob(file.slice(offset, offset + length)));
          return about;
        }, this.#forget);
      }
      /** Creates the offer that the listeners of the event `file` get. @param {FileInfo} about */
      offer(about) {
        const { id, ...known } = about;
        const transfer = transferOf(this.#peer, known, () => about, this.#forget);
        const { done, cancel } = transfer;
        let isAccepted = false;
        let hasEnded = false;
        done.catch(() => {
          hasEnded = true;
        });
        const receive = (serve, folder) => {
          this.#peer.call("acceptFile", { id, folder })?.catch(ignore2);
          isAccepted = true;
          if (!hasEnded) this.#served.set(id, serve);
          return done;
        };
        const accept = async (target) => {
          if (isAccepted) throw invalid("the offer is accepted already");
          if (typeof target === "string") return receive(ignore2, target).then(() => `${target}/${about.name}`);
          if (target === void 0) {
            const parts = [];
            await receive(async ({ data }) => {
              parts.push(await storedBlob(data.length > 0 ? [data] : parts, about.type));
            });
            return parts.pop();
          }
          if (typeof target?.getWriter !== "function") throw invalid(`accept takes nothing, a WritableStream, or in Node a folder, not ${shown(target)}`);
          const writer = target.getWriter();
          await receive(({ data }) => data.length > 0 ? writer.write(data) : writer.close()).catch((error) => {
            writer.abort(error).catch(ignore2);
            throw error;
          });
        };
        return Object.assign(transfer, { accept, reject: () => {
          if (!isAccepted) cancel();
        } });
      }
      /** Reads or writes a chunk for Rust. @param {Io} io */
      async serve(io) {
        try {
          const read3 = await this.#served.get(io.transfer)?.(io);
          this.#peer.call("answer", { id: io.id, format: "bytes" }, new Uint8Array(io.length > 0 && read3 ? read3 : new ArrayBuffer(0)));
        } catch (error) {
          const { name, code, message = error } = Object(error);
          const isFull = io.length === 0 && (name === "QuotaExceededError" || code === "ENOSPC" || code === "EDQUOT");
          this.#peer.call("fail", { id: io.id, reason: (isFull ? "disk_full: " : "") + String(message) });
        }
      }
    };
  }
});

// peer/js/outbox.js
var MAX_MESSAGE_BYTES, MAX_IN_FLIGHT_BYTES, ALWAYS_ACCEPTED_BYTES, MAX_INLINE_BROADCAST_BYTES, maxConcurrentReceivers, isContent, sizeOf, read, copyIfBytes, Outbox;
var init_outbox = __esm({
  "peer/js/outbox.js"() {
    init_checks();
    init_errors();
    init_warnings();
    MAX_MESSAGE_BYTES = 2 ** 24;
    MAX_IN_FLIGHT_BYTES = 8 * MAX_MESSAGE_BYTES;
    ALWAYS_ACCEPTED_BYTES = 2 ** 16;
    MAX_INLINE_BROADCAST_BYTES = 2 ** 14;
    maxConcurrentReceivers = (size) => Math.max(1, Math.min(128, Math.floor(4 * MAX_MESSAGE_BYTES / (size || 1))));
    isContent = (data) => typeof data === "string" || ArrayBuffer.isView(data);
    sizeOf = (data) => isContent(data) ? data.length : data.size;
    read = (data) => isContent(data) ? data : readBlob(data).then((buffer) => new Uint8Array(buffer));
    copyIfBytes = (data) => ArrayBuffer.isView(data) ? data.slice() : data;
    Outbox = class {
      #peer;
      #bytes = 0;
      /** @type {Set<Promise<unknown>>} */
      #sends = /* @__PURE__ */ new Set();
      /** For each lane, a promise that settles when its last message has been passed to the mesh. @type {Map<string, Promise<unknown>>} */
      #lanes = /* @__PURE__ */ new Map();
      /** The number of messages that have not been passed to the mesh yet. */
      waiting = 0;
      /** The number of large broadcasts that no neighbour has completely received yet. */
      uploads = 0;
      /** @param {() => Peer} peer returns the current peer, which changes when a tab returns from the back-forward cache */
      constructor(peer) {
        this.#peer = peer;
      }
      /** The number of messages whose promises have not settled. */
      get size() {
        return this.#sends.size;
      }
      /** Resolves when the promises of all messages so far have settled. */
      settled() {
        return Promise.allSettled(this.#sends);
      }
      /**
       * Sends a message to all members, and resolves to its id.
       * @param {Sender} sender @param {Content | Blob} data
       */
      broadcast(sender, data) {
        const sent = this.#accept(sizeOf(data), 1, () => this.#sendInOrder(sender, void 0, read(data)));
        if (sizeOf(data) * (typeof data === "string" ? 3 : 1) <= MAX_INLINE_BROADCAST_BYTES) return sent;
        return sent.then((id) => {
          this.#trackUpload();
          return id;
        });
      }
      /** @param {Sender} sender @param {string} address @param {Content | Blob} data */
      direct(sender, address, data) {
        return this.#accept(sizeOf(data), 1, () => this.#sendInOrder(sender, address, read(data)));
      }
      /**
       * Sends a direct message to each address, and resolves to all receipts. Only a limited number of
       * receivers are served at a time.
       * @param {Sender} sender @param {string[]} addresses @param {Content | Blob} data
       */
      directToAll(sender, addresses, data) {
        const concurrency = maxConcurrentReceivers(sizeOf(data));
        return this.#accept(sizeOf(data), Math.min(addresses.length, concurrency), () => {
          const content = addresses.length > concurrency ? copyIfBytes(read(data)) : read(data);
          const receipts = [];
          for (const [at, address] of addresses.entries()) {
            receipts.push(this.#sendInOrder(sender, address, at < concurrency ? content : receipts[at - concurrency].then(() => content)));
          }
          return Promise.all(receipts);
        });
      }
      /**
       * Checks the size limits, starts a message, and counts its bytes until it settles. Without the limit, many large messages in a row would
       * exhaust the memory before the first one is sent.
       * @template T
       * @param {number} size
       * @param {number} copies
       * @param {() => Promise<T>} start
       */
      async #accept(size, copies, start) {
        const bytes = size * copies;
        if (size > MAX_MESSAGE_BYTES) throw failure("too_long", "message is larger than 16 MiB");
        if (bytes > ALWAYS_ACCEPTED_BYTES && this.#bytes + bytes > MAX_IN_FLIGHT_BYTES) {
          throw failure("busy", "too many messages are waiting to be sent");
        }
        const sent = start();
        this.#bytes += bytes;
        this.#sends.add(sent);
        try {
          return await sent;
        } finally {
          this.#bytes -= bytes;
          this.#sends.delete(sent);
        }
      }
      /**
       * Passes a message to the mesh at once, unless it or an earlier message of its lane is not ready yet.
       * @param {Sender} sender
       * @param {string | undefined} to
       * @param {Content | Promise<Content>} data
       * @returns {Promise<unknown>}
       */
      #sendInOrder(sender, to, data) {
        const lane = `${to} ${sender.lane}`;
        const start = (data2) => sender.start(this.#peer(), data2, to);
        const before = this.#lanes.get(lane);
        if (!before && (typeof data === "string" || ArrayBuffer.isView(data))) return start(data);
        this.waiting++;
        const started = Promise.all([copyIfBytes(data), before]).then(([data2]) => [start(data2)]);
        const turn = Promise.allSettled([before, started]).then(() => {
          this.waiting--;
          if (this.#lanes.get(lane) === turn) this.#lanes.delete(lane);
        });
        this.#lanes.set(lane, turn);
        return started.then(([sent]) => sent);
      }
      /** Waits until a neighbour has a large broadcast, and warns if that fails. The pending call also keeps a Node process running. */
      #trackUpload() {
        this.uploads++;
        this.#peer().call("flushSilently").catch(() => warnOnce("a large broadcast may be lost: no other peer has confirmed it")).finally(() => this.uploads--);
      }
    };
  }
});

// peer/js/requests.js
function withValue(value, send) {
  const { format, data } = encode(value ?? null);
  const isRead = typeof data === "string" || ArrayBuffer.isView(data);
  if ((isRead ? data.length : data.size) > MAX_VALUE_BYTES) throw failure("too_long", "the value is larger than 16 MiB");
  return isRead ? send(format, data) : readBlob(data).then((buffer) => send(format, new Uint8Array(buffer)));
}
function causeOf(error) {
  const fields = ["code", "data"].flatMap((name) => {
    try {
      return `"${name}":${jsonOf(name, error[name])}`;
    } catch {
      return [];
    }
  });
  return fields.length > 0 ? `{${fields.join(",")}}` : "";
}
var MAX_VALUE_BYTES, MAX_TIMEOUT_MS, Requests;
var init_requests = __esm({
  "peer/js/requests.js"() {
    init_abort();
    init_checks();
    init_errors();
    init_values();
    MAX_VALUE_BYTES = 2 ** 24;
    MAX_TIMEOUT_MS = 36e5;
    Requests = class {
      #peer;
      /** @type {Map<string, Handler>} */
      #handlers = /* @__PURE__ */ new Map();
      /**
       * The handlers that are running, by the ids of their requests.
       * @type {Map<number, AbortController>}
       */
      #running = /* @__PURE__ */ new Map();
      /** @param {() => Peer} peer */
      constructor(peer) {
        this.#peer = peer;
      }
      /** Registers the handlers with a new peer, as when a tab has returned from the back-forward cache. */
      restart() {
        this.stop();
        for (const name of this.#handlers.keys()) this.#peer().call("handle", name);
      }
      /** Aborts the running handlers. The peer has left, so their answers would not be sent. */
      stop() {
        for (const id of this.#running.keys()) this.cancel(id);
      }
      /** @param {string} name */
      has(name) {
        return this.#handlers.has(name);
      }
      /**
       * Registers a handler. Returns a function that removes it, unless another has replaced it.
       * @param {string} name @param {Handler} handler
       */
      handle(name, handler) {
        callable("a handler", handler);
        this.#peer().call("handle", text("the name of a handler", name));
        this.#handlers.set(name, handler);
        return () => {
          if (this.#handlers.get(name) !== handler) return;
          this.#handlers.delete(name);
          this.#peer().call("removeHandler", name);
        };
      }
      /** @param {string} address @param {string} name @param {unknown} value @param {{ timeout?: number, signal?: AbortSignal }} options */
      async request(address, name, value, options = {}) {
        warnOfUnknown(object("options", options), ["timeout", "signal"]);
        const timeout = options.timeout === void 0 ? void 0 : whole("timeout", options.timeout, 1, MAX_TIMEOUT_MS);
        const head = { to: address === "host" ? address : hex("address", address), name: text("the name of a handler", name), timeout };
        const peer = this.#peer();
        const start = (id) => withValue(value, (format, data) => {
          throwIfAborted(options.signal);
          return peer.call("request", { ...head, id, format }, data);
        });
        try {
          const answer = await abortable(options.signal, start, (id) => peer.call("abort", id));
          if (answer.code) throw failure(answer.code, answer.message, { cause: answer.cause });
          return decode(answer);
        } catch (error) {
          if (error?.code === "handler_failed") error.reason = error.message.replace(/^the handler failed: /, "");
          throw error;
        }
      }
      /**
       * Runs the handler of a request that arrived. `isAllowed` is false if the application's `allow`
       * function refuses the sender, who is then told that there is no handler.
       * @param {{ id: number, name: string, from: string, canWrite: boolean, user?: object, isForHost: boolean } & import('./values.js').Arrived} request
       * @param {boolean} isAllowed
       */
      async run(request, isAllowed) {
        const { id, name, from, canWrite, user } = request;
        const peer = this.#peer();
        if (request.isForHost && !peer.call("servesAsHost")) return peer.call("decline", id);
        const handler = isAllowed ? this.#handlers.get(name) : void 0;
        if (!handler) return peer.call("noHandler", id);
        const running = new AbortController();
        this.#running.set(id, running);
        try {
          const answer = await handler(decode(request), { from, canWrite, ...user && { user }, signal: running.signal });
          await withValue(answer, (format, data) => peer.call("answer", { id, format }, data));
        } catch (error) {
          peer.call("fail", { id, reason: String(
            /** @type {any} */
            error?.message ?? error
          ), cause: causeOf(error) });
        } finally {
          if (this.#running.get(id) === running) this.#running.delete(id);
        }
      }
      /** @param {number} id */
      cancel(id) {
        this.#running.get(id)?.abort();
        this.#running.delete(id);
      }
    };
  }
});

// peer/js/health.js
function createHealth(isLoaded) {
  const health = {
    isLoaded,
    /** The last failure, until it is over. @type {(Error & { code?: string }) | null} */
    error: null,
    /** @type {Set<() => void>} */
    watchers: /* @__PURE__ */ new Set(),
    /** @param {Error | null} error */
    set(error) {
      health.error = error;
      for (const watcher of [...health.watchers]) watcher();
    },
    /** Tells the watchers that the document may be loaded now. @param {boolean} hasRecovered whether the last failure is over */
    progress: (hasRecovered) => health.set(hasRecovered && !PERMANENT_ERRORS.includes(health.error?.code ?? "") ? null : health.error)
  };
  return health;
}
var HEALTH, PERMANENT_ERRORS;
var init_health = __esm({
  "peer/js/health.js"() {
    HEALTH = /* @__PURE__ */ Symbol.for("easypeers health");
    PERMANENT_ERRORS = ["bad_record", "diverged", "too_long"];
  }
});

// peer/js/state-updates.js
function refuseNesting() {
  if (isUpdating) throw failure("bad_value", "the function of update may run again, so it must not write to a state. Write after update has returned");
}
function run(change, json) {
  const old = json === null ? void 0 : JSON.parse(json);
  const oldJson = JSON.stringify(old);
  let value;
  isUpdating = true;
  try {
    value = change(old);
  } finally {
    isUpdating = false;
  }
  if (typeof value?.then === "function") {
    value.then(void 0, () => {
    });
    throw failure("bad_value", "the function of update has returned a promise. It must not be async: await what it needs first");
  }
  if (value === void 0 && old === void 0) return [void 0];
  if (value === void 0) throw failure("bad_value", "the function of update has returned undefined. Return the new value, or call delete to remove the key");
  const newJson = jsonOf("the value", value);
  return newJson === oldJson ? [value] : [value, newJson];
}
function createUpdates(call, onWritten, onError) {
  const functions = [];
  const skip = (key, cause) => queueMicrotask(() => {
    onError(failure("bad_value", `an update of "${key}" could not run again, and is skipped: ${cause?.message ?? cause}`, { cause }));
  });
  function catchUp([key, json, ...slots]) {
    let changed;
    for (const slot of slots) {
      try {
        changed = run(functions[slot], changed ?? json)[1] ?? changed;
      } catch (error) {
        skip(key, error);
      }
    }
    return changed;
  }
  return {
    /** Runs a new function, writes its result and returns it. @param {string} key @param {Change} change */
    add(key, change) {
      refuseNesting();
      const read3 = call("read", key);
      if (!read3) throw failure("closed", "the peer is closed");
      const caughtUp = catchUp(read3);
      const [value, json = caughtUp] = run(change, caughtUp ?? read3[1]);
      const slot = call("update", key, 0, json);
      if (slot === false) throw failure("closed", "the peer is closed");
      if (slot !== null) functions[slot] = change;
      if (slot !== null || json !== void 0) onWritten();
      return value;
    },
    /** Runs all functions again whose results are missing. */
    rerun() {
      if (functions.length === 0) return;
      for (let read3; read3 = call("due"); ) {
        const json = catchUp(read3);
        try {
          if (call("rerun", read3[0], 0, json) !== false && json !== void 0) onWritten();
        } catch (error) {
          skip(read3[0], error);
        }
      }
    }
  };
}
var isUpdating;
var init_state_updates = __esm({
  "peer/js/state-updates.js"() {
    init_errors();
    init_values();
    isUpdating = false;
  }
});

// peer/js/state.js
function openState(name, peer, onOpen) {
  const listeners = new Listeners(["change", "current", "saved", "error"]);
  const unreported = [];
  let version = 0;
  let wasCurrent = false;
  let wasReadAsStale = false;
  let hasWritten = false;
  const missed = /* @__PURE__ */ new Set();
  let loaded2;
  let kept;
  const health = createHealth(() => !kept || kept.isLoaded || ["no_store", "deleted"].includes(health.error?.code ?? ""));
  const call = (verb, key = "", after = 0, body) => peer().call("state", [verb, name, key, after], body);
  const updates = createUpdates(call, onWritten, (error) => listeners.emit(state, "error", error) || warnOnce(error.message));
  function onWritten() {
    hasWritten = true;
    kept?.changed();
  }
  function emitChanges() {
    updates.rerun();
    const isReporting = unreported.length > 0;
    const changes = call("changes", "", version);
    version = changes.shift();
    for (const change of changes) unreported.push(change);
    if (isReporting) return;
    for (const [key, json, from] of unreported) listeners.emit(state, "change", { key, value: parsed(json), from });
    unreported.length = 0;
  }
  function follow() {
    emitChanges();
    const [current, isLoaded] = call("status");
    const isAwaited = current && wasReadAsStale;
    wasReadAsStale = false;
    if (current !== wasCurrent || isAwaited) listeners.emit(state, "current", { current: wasCurrent = current });
    return isLoaded ? loaded2?.catch(() => {
    }) : void 0;
  }
  function write(key, json) {
    refuseNesting();
    missed.delete(key);
    if (!call("write", text("a key", key), 0, json)) throw failure("closed", "the peer is closed");
    onWritten();
    emitChanges();
  }
  function update(key, change) {
    callable("the second argument of update", change);
    const value = updates.add(text("a key", key), change);
    missed.delete(key);
    emitChanges();
    return value;
  }
  function increment(key, by = 1) {
    refuseNesting();
    if (!Number.isSafeInteger(by)) throw invalid(`increment adds a whole number, not ${shown(by)}`);
    const total = call("increment", text("a key", key), 0, String(by));
    if (total === false) throw failure("closed", "the peer is closed");
    missed.delete(key);
    onWritten();
    emitChanges();
    return total;
  }
  function isLoading() {
    const [current, isLoaded] = call("status");
    return !current && !isLoaded;
  }
  const peek = (key) => parsed(call("get", text("a key", key)));
  function get(key) {
    const value = peek(key);
    if (value !== void 0) missed.delete(key);
    else if (isLoading()) {
      if (missed.size === 0) queueMicrotask(() => missed.clear());
      missed.add(key);
    }
    return value;
  }
  function set(key, value) {
    const json = jsonOf("the value", value);
    if (missed.has(key)) update(key, (now = JSON.parse(json)) => now);
    else write(key, json);
  }
  const state = {
    name,
    get,
    set,
    update,
    increment,
    /** @param {string} key */
    delete: (key) => write(key),
    async erase() {
      if (!kept) throw invalid(`erase() works on the tracker's copy, so it needs the option "keep"`);
      await kept.erase();
    },
    toJSON: () => Object.fromEntries(call("changes").slice(1).map(([key, json]) => [key, parsed(json)])),
    /** @param {string} event @param {Function} callback */
    on(event, callback) {
      listeners.add(event, callback, false);
      return state;
    },
    /** @param {string} event @param {Function} callback */
    once(event, callback) {
      listeners.add(event, callback, true);
      return state;
    },
    /** @param {string} event @param {Function} [callback] */
    off(event, callback) {
      listeners.remove(event, callback);
      return state;
    }
  };
  Object.assign(state, { addListener: state.on, removeListener: state.off });
  Object.defineProperty(state, HEALTH, { get: () => health });
  Object.defineProperty(state, /* @__PURE__ */ Symbol.for("easypeers peek"), { value: peek });
  Object.defineProperty(state, "loaded", { get: () => loaded2 ??= load2() });
  Object.defineProperty(state, "current", { get: isCurrent });
  Object.defineProperty(state, "saved", { get: () => kept?.isSaved ?? false });
  function isCurrent() {
    const [current] = call("status");
    wasReadAsStale ||= !current;
    return current;
  }
  async function load2() {
    await kept?.loaded().catch((error) => {
      loaded2 = void 0;
      throw error;
    });
    await call("loaded");
    emitChanges();
  }
  function keep(documents, option) {
    if (kept) return;
    kept = documents.keep("state", name, option, {
      restore(writes) {
        call("merge", "", 0, writes);
        emitChanges();
      },
      onProgress() {
        health.progress(!!kept?.isSaved);
        if (kept?.isSaved) listeners.emit(state, "saved", { saved: true });
      },
      onError(error, isLoss = true) {
        health.set(error);
        if (!listeners.emit(state, "error", error) && isLoss) warnOnce(error.message);
      }
    });
    if (kept) loaded2 = void 0;
    if (hasWritten) kept?.changed();
  }
  const reload = () => {
    loaded2 = void 0;
  };
  async function takeOver(old) {
    reload();
    version = 0;
    const [writes, own] = await Promise.all(["save", "saveUpdates"].map((verb) => old.call("state", [verb, name, "", 0])));
    call("open");
    call("merge", "", 0, writes.data);
    call("mergeUpdates", "", 0, own.data);
  }
  call("open");
  queueMicrotask(onOpen);
  return { state, keep, follow, reload, takeOver, serial: () => call("status")[2] };
}
var parsed;
var init_state = __esm({
  "peer/js/state.js"() {
    init_checks();
    init_errors();
    init_health();
    init_listeners();
    init_state_updates();
    init_values();
    init_warnings();
    parsed = (json) => json === null ? void 0 : JSON.parse(json);
  }
});

// peer/js/warn-unless-awaited.js
function warnUnlessAwaited(sent) {
  const result = new TrackedPromise((resolve, reject) => sent.then(resolve, (error) => {
    Promise.prototype.then.call(result, void 0, () => {
    });
    reject(error);
    setTimeout(() => awaited.has(result) || warn(`a message was not sent. ${error.code}: ${error.message}`));
  }));
  return result;
}
var TrackedPromise, awaited;
var init_warn_unless_awaited = __esm({
  "peer/js/warn-unless-awaited.js"() {
    init_warnings();
    TrackedPromise = class extends Promise {
      static get [Symbol.species]() {
        return Promise;
      }
      /** @type {Promise<T>['then']} */
      then(onFulfilled, onRejected) {
        awaited.add(this);
        return super.then(onFulfilled, onRejected);
      }
    };
    awaited = /* @__PURE__ */ new WeakSet();
  }
});

// peer/js/api.js
var api_exports = {};
__export(api_exports, {
  define: () => define,
  trackerOf: () => trackerOf
});
function leaveLast() {
  globalThis.removeEventListener?.("pagehide", leave);
  globalThis.addEventListener?.("pagehide", leave);
}
function listen() {
  if (listening || typeof globalThis.addEventListener !== "function") return;
  listening = true;
  leaveLast();
  addEventListener("beforeunload", () => {
    leaveLast();
    living.forEach((life) => life.prepareToLeave());
  });
  addEventListener("pageshow", (event) => {
    if (event.persisted) living.forEach((life) => life.comeBack());
  });
  addEventListener("online", () => living.forEach((life) => life.retry()));
  const resume = () => living.forEach((life) => life.resume());
  globalThis.document?.addEventListener("resume", resume);
  globalThis.document?.addEventListener("visibilitychange", () => {
    if (document.hidden) leaveLast();
    else resume();
    living.forEach((life) => document.hidden ? life.hide() : life.retry());
  });
}
function payload(data) {
  const content = typeof data === "string" ? data : bytesOf(data);
  if (content !== void 0) return content;
  const advice = kindOf(data) === "Promise" ? "Await it first." : "Send other values on a channel, or with JSON.stringify.";
  throw invalid(`a message is a string, a Blob, an ArrayBuffer or a view of one, not ${shown(data)}. ${advice}`);
}
function areOptions(first, second) {
  if (isAddress(first) && second?.latest === void 0) return false;
  if (second === void 0) return true;
  if (kindOf(second) !== "Object") return false;
  const other = Object.keys(second).find((key) => key !== "latest");
  if (other !== void 0 && !isAddress(first)) throw invalid(`send: ${unknown("option", other, ["latest"])}`);
  return other === void 0;
}
function seedOf(identity) {
  if (identity === void 0) return crypto.getRandomValues(new Uint8Array(32));
  if (kindOf(identity) !== "Uint8Array" || identity.length !== 32) {
    const given = kindOf(identity) === "Uint8Array" ? `of ${identity.length}` : `a value of type ${kindOf(identity)}`;
    throw invalid(`identity must be a Uint8Array of 32 bytes, not ${given}. To store one as JSON, use Array.from and Uint8Array.from.`);
  }
  return new Uint8Array(identity);
}
function rateOf(rate) {
  if (rate === void 0) return {};
  if (Object(rate) !== rate) throw invalid(`rate must be { perSecond, burst }, not ${shown(rate)}`, RangeError);
  const { perSecond, burst } = rate;
  return { rate: whole("rate.perSecond", perSecond, 1, 1e6), burst: whole("rate.burst", burst, 1, 1e6) };
}
function read2(options, defaultTracker) {
  if (kindOf(options) !== "Object") throw invalid(`options must be an object, not ${options === null ? null : `a value of type ${kindOf(options)}`}`);
  if ("pass" in options) throw invalid('the option "pass" needs await Easypeers.login(topic, options) in place of the constructor');
  checkProtection(options, OPTIONS, !!options[PASS]);
  const { tracker: tracker2, maxPeers, timeout, history, identifier, address, password, iceServers, relayOnly, acceptBridged, compat } = options;
  if (tracker2 !== void 0 && options.trackers !== void 0) warnOnce('"tracker" is ignored, because "trackers" is given too.');
  for (const name of ["relayOnly", "quic", "acceptBridged", "compat", "canHost"]) {
    if (options[name] === "false") throw invalid(`the option "${name}" is the text "false". Pass true or false.`);
  }
  const trackers = [options.trackers ?? tracker2 ?? defaultTracker].flat();
  return {
    trackers: trackers.map((url) => kindOf(url) === "URL" ? url.href : text("a tracker", url)),
    maxPeers: maxPeers === void 0 ? void 0 : whole("maxPeers", maxPeers, 2, 64),
    timeout: timeout === void 0 ? void 0 : whole("timeout", timeout, 1, 2 ** 31),
    history: history === void 0 ? void 0 : whole("history", history, 0, 3e5),
    canHost: options.canHost === void 0 ? void 0 : !!options.canHost,
    hostTimeout: options.hostTimeout === void 0 ? void 0 : whole("hostTimeout", options.hostTimeout, 2e3, 2 ** 31),
    identifier: identifier === void 0 ? void 0 : hex("identifier", identifier),
    address: address === void 0 ? void 0 : hex("address", address),
    password: password === void 0 ? void 0 : text("password", password),
    key: options.key === void 0 ? void 0 : text("key", options.key),
    transports: options.transports === void 0 ? void 0 : [options.transports].flat().map((name) => text("a transport", name)),
    iceServers: iceServers ? JSON.parse(JSON.stringify(iceServers)) : void 0,
    ...rateOf(options.rate),
    name: options.name === void 0 ? "" : text("name", options.name),
    profile: options.profile === void 0 ? null : profileOf(options.profile),
    relayOnly: !!relayOnly,
    quic: options.quic === void 0 ? void 0 : !!options.quic,
    acceptBridged: !!acceptBridged,
    compat: !!compat,
    token: !!options[PASS] || options.token !== void 0 && !!callable("token", options.token),
    pass: !!options[PASS]
  };
}
function seeThroughProxies({ prototype }) {
  for (const name of Object.getOwnPropertyNames(prototype).filter((name2) => name2 !== "constructor")) {
    const descriptor = Object.getOwnPropertyDescriptor(prototype, name);
    for (const [part, call] of Object.entries(descriptor)) {
      if (typeof call === "function") descriptor[part] = function(...args) {
        return call.apply(this[SELF](), args);
      };
    }
    Object.defineProperty(prototype, name, descriptor);
  }
}
function define(Peer2, defaultTracker) {
  class Easypeers2 {
    #topic;
    #options;
    #seed;
    #peer;
    #backlog = new Backlog(
      (name) => !!(name === void 0 ? this.#listeners : this.#channels.get(name)?.listeners)?.has("message"),
      (arrival) => this.#deliver(arrival),
      (lost) => this.#listeners.emit(this, "lagged", lost)
    );
    #listeners = new Listeners(EVENTS, (name) => name === "message" && this.#backlog.open());
    #requests = new Requests(() => this.#peer);
    #documents = new Documents(() => this.#peer, () => this.#listeners.emit(this, "saved", { saved: true }), this.#backlog, this.#requests);
    #channels = /* @__PURE__ */ new Map();
    #states = /* @__PURE__ */ new Map();
    #files;
    #allow;
    #token;
    #pass;
    #onLogin;
    #credentials = new Credentials();
    #isClosing = false;
    #closed;
    /** How often the states had become current when the listeners last had their turn. */
    #listened = 0;
    #blocked = /* @__PURE__ */ new Set();
    /** Settings that were set and are not in force yet. */
    #set = {};
    #outbox = new Outbox(() => this.#peer);
    /** Members that sent a message. */
    #seen = /* @__PURE__ */ new Set();
    /** Resolves when the peer has left the swarm that `identifier` took it from. */
    #moved = Promise.resolve();
    #paused = false;
    #failures = new Failures((error) => {
      if (!this.#left && !this.#listeners.emit(this, "error", error)) warn(`${error.code}: ${error.message}`);
    });
    #left = false;
    #life = {
      // IndexedDB needs a moment, which a page may not have after `pagehide`.
      prepareToLeave: () => this.#documents.writeJournals(),
      leave: (isCached) => {
        this.#left = true;
        this.#documents.hurry(true);
        const unfinished = this.#outbox.size + this.#outbox.uploads;
        if (unfinished > 0) warn(`the page is left, and ${counted(unfinished, "message")} may not have arrived.`);
        if (isCached || this.#pass) this.#peer.call("useTrackers", false).catch(closed);
        this.#peer.call("leave").catch(closed);
      },
      // The page comes back from the cache of pages that were left.
      comeBack: () => {
        if (this.#closed) return;
        this.#left = false;
        const old = this.#peer;
        const login = this.#pass && old.call("login");
        this.#options.key = login?.key ?? this.#options.key;
        this.#credentials.cancelAll();
        this.#start();
        this.#peer.takeOver?.(old);
        if (login) this.#peer.call("resumeLogin", login);
        this.#documents.takeOver(old);
        for (const { takeOver } of this.#states.values()) takeOver(old);
        for (const { repeat } of this.#channels.values()) repeat();
      },
      // A frozen tab may have missed members that went on without it. Safari freezes hidden tabs without an event.
      resume: () => this.#peer.call("resume"),
      // A phone may freeze or end a hidden page without another event, so the neighbours are told at once.
      hide: () => {
        this.#documents.hurry(true);
        this.#peer.call("resume");
      },
      // The network may be back, and timers run on time again.
      retry: () => {
        this.#documents.hurry(false);
        if (this.#paused || this.#left || this.#peer.call("status").trackers > 0) return;
        this.#peer.call("useTrackers", true).catch(closed);
      }
    };
    constructor(topic, options = {}) {
      this.#topic = text("topic", topic);
      this.#options = read2(options, defaultTracker);
      if (!topic && !(options.password ?? options.key ?? options.identifier ?? options[PASS])) throw invalid("the topic is empty. Name the room.");
      this.#seed = seedOf(options.identity);
      this.#token = options.token;
      this.#pass = options[PASS];
      if (options.allow !== void 0) this.#allow = gateOf(callable("allow", options.allow));
      if (!this.#options.identifier) warnUnlessComposed("topic", topic);
      warnUnlessComposed("password", this.#options.password);
      Object.defineProperty(this, SELF, { value: () => this, configurable: true });
      Object.defineProperty(this, DOCUMENTS, { value: () => this.#documents, configurable: true });
      this.#start();
      living.add(this.#life);
      listen();
    }
    static async login(topic, options = {}) {
      const peer = new this(topic, loginOptions(options));
      const reason = await new Promise((resolve) => {
        peer.#onLogin = resolve;
      });
      if (reason) {
        living.delete(peer.#life);
        peer.#credentials.cancelAll();
        throw failure("pass_failed", reason, { cause: peer.#failures.tokenError ?? new Error(reason) });
      }
      return peer;
    }
    #start() {
      const isCut = (name, value) => name === "keep" && value.error?.[0] === "unreachable" && (this.#left || peer !== this.#peer);
      const listener = (name, value) => isCut(name, value) ? void 0 : this.#emit(name, withUser(value));
      const peer = this.#peer = new Peer2(this.#topic, this.#options, this.#seed, listener, this.#allow, () => this.#outbox.waiting);
      this.#listened = 0;
      this.#requests.restart();
      this.#files = new Files(this.#peer);
      for (const address of this.#blocked) this.#peer.call("block", address);
      if (this.#paused) this.#peer.call("useTrackers", false).catch(closed);
    }
    /** Reports what has changed in the documents. Other members get the states only after the listeners have had their turn. */
    #look() {
      const states = [...this.#states.values()];
      const serial = states[0]?.serial();
      const turns = states.map(({ follow }) => follow());
      this.#documents.look();
      if (!(serial > this.#listened)) return;
      const peer = this.#peer;
      this.#listened = serial;
      Promise.all(turns).then(() => setTimeout(() => peer.call("listened", serial)));
    }
    /** For a pass, `url` is the peer address that it has to name. */
    #fetchToken({ id, url }) {
      this.#failures.tokenError = void 0;
      const request = { topic: this.#topic, address: this.#pass ? url : this.address };
      const call = (request2) => this.#pass ? this.#pass(request2) : this.#token(url, request2);
      this.#credentials.fetch(this.#peer, id, request, call, (error) => {
        this.#failures.tokenError = error;
      });
    }
    #emit(name, value) {
      if (name === "states") return this.#look();
      if (name === "login") return this.#onLogin(value);
      if (name === "token") return this.#fetchToken(value);
      if (name === "warning") return warnOnce(value);
      const isAllowed = !value.from || !this.#blocked.has(value.from) && (this.#allow?.(value.from) ?? true);
      if (name === "keep") return this.#documents.take(value);
      if (name === "request") return this.#requests.run(value, isAllowed || value.from === this.address);
      if (name === "cancel") this.#credentials.cancel(value);
      if (name === "cancel") return this.#requests.cancel(value);
      if (name === "io") return this.#files.serve(value);
      if (name === "file") {
        const offer = this.#files.offer(value);
        return isAllowed && this.#listeners.emit(this, name, offer) || offer.reject();
      }
      if (!isAllowed) return;
      if (name === "channel") return value.error ? this.#channels.get(value.name)?.deliver(value) : this.#backlog.take(value);
      if (name === "message" && this.#seen.add(value.from).size > SEEN) this.#seen.delete(this.#seen.values().next().value);
      if (name === "message") return this.#backlog.take(value);
      if (name === "leave") {
        this.#backlog.forget(value.address);
        for (const { forget } of this.#channels.values()) forget(value.address);
      }
      this.#listeners.emit(this, name, value);
      if (name === "connect") leaveLast();
      if (name === "state" && this.#isClosing) this.#leaveIfRemoved();
      if (name === "state") this.#failures.note(this.#paused && value.code === "no_tracker" ? void 0 : value);
      if (name === "host" && value === this.address) this.#failures.onHost();
    }
    /** Hands a plain message or the value of a channel to its listeners. Its sender may have been blocked while it waited. */
    #deliver(arrival) {
      if (this.#blocked.has(arrival.from)) return;
      if (arrival.name === void 0) this.#listeners.emit(this, "message", arrival);
      else this.#channels.get(arrival.name).deliver(arrival);
    }
    on(name, callback) {
      this.#listeners.add(name, callback, false);
      return this;
    }
    once(name, callback) {
      this.#listeners.add(name, callback, true);
      return this;
    }
    off(name, callback) {
      this.#listeners.remove(name, callback);
      return this;
    }
    // What Node's EventEmitter calls them.
    addListener(name, callback) {
      return this.on(name, callback);
    }
    removeListener(name, callback) {
      return this.off(name, callback);
    }
    removeAllListeners(name) {
      if (name === void 0) this.#listeners.clear();
      return this.off(name);
    }
    send(...args) {
      return warnUnlessAwaited(this.#send(args));
    }
    #send(args) {
      const [first, second, third] = args;
      if (args.length < 2 || areOptions(first, second)) {
        const latest = second?.latest === void 0 ? void 0 : text("latest", second.latest);
        if (latest !== void 0 && isAddress(first) && this.#knows(first)) {
          throw invalid('send(address, { latest }) would send the address to everybody. A direct message is send(address, data), without "latest".');
        }
        return this.#outbox.broadcast(plain(latest), payload(first));
      }
      if (third?.latest !== void 0) warnOnce('"latest" is for broadcasts. send(address, data) ignores it.');
      const data = payload(second);
      if (Array.isArray(first)) return this.#outbox.directToAll(plain(), first.map((address) => hex("address", address)), data);
      return this.#outbox.direct(plain(), hex("address", first), data);
    }
    #knows(address) {
      const known = String(address).toLowerCase();
      return this.#seen.has(known) || this.#peer.call("peers").some((peer) => peer.address === known);
    }
    async ready(options = {}) {
      const { signal } = options;
      warnOfUnknown(options, ["signal"]);
      await abortable(signal, (id) => this.#peer.call("ready", id), (id) => this.#peer.call("abort", id));
    }
    async joined({ signal } = {}) {
      await abortable(signal, (id) => this.#moved.then(() => this.#peer.call("joined", id)), (id) => this.#peer.call("abort", id));
    }
    get self() {
      return withUser(this.#peer.call("me"));
    }
    get viewKey() {
      return this.#peer.call("viewKey");
    }
    get canWrite() {
      return this.self.canWrite;
    }
    get host() {
      return this.#peer.call("host");
    }
    get isHost() {
      return this.host === this.address;
    }
    now() {
      return this.#peer.call("now");
    }
    async resign() {
      if (this.#outbox.waiting > 0) await this.#outbox.settled();
      await this.#peer.call("resign");
    }
    state(name, options = {}) {
      warnOfUnknown(object("options", options), ["keep"]);
      if (!this.#states.has(name)) this.#states.set(name, openState(text("the name of a state", name), () => this.#peer, () => this.#look()));
      this.#states.get(name).keep(this.#documents, options.keep);
      return this.#states.get(name).state;
    }
    get saved() {
      return this.#documents.isSaved;
    }
    members() {
      return this.#peer.call("members").map(withUser);
    }
    get membersArePartial() {
      return this.#peer.call("membersArePartial");
    }
    async setProfile(changes) {
      const { name = this.#options.name, profile = this.#options.profile ?? {}, ...fields } = object("the argument", changes);
      const about = { name: text("name", name), profile: profileOf({ ...object("profile", profile), ...fields }) };
      this.#peer.call("setProfile", about);
      Object.assign(this.#options, about);
    }
    channel(name) {
      if (!this.#channels.has(name)) {
        this.#peer.call("checkChannel", text("the name of a channel", name));
        this.#channels.set(name, openChannel(name, this.#outbox, this.#backlog));
      }
      return this.#channels.get(name).channel;
    }
    handle(name, handler) {
      return this.#requests.handle(name, handler);
    }
    request(address, name, value, options) {
      return this.#requests.request(address, name, value, options);
    }
    sendFile(address, file, options) {
      return this.#files.send(address, file, options);
    }
    async block(address) {
      this.#blocked.add(hex("address", address));
      this.#peer.call("block", address);
    }
    async unblock(address) {
      this.#blocked.delete(hex("address", address));
      this.#peer.call("unblock", address);
    }
    get relayOnly() {
      return this.#options.relayOnly;
    }
    iceServers() {
      return this.#peer.call("iceServers");
    }
    /** Takes a setting. It can be read back at once and is in force a little later. */
    #change(name, value, work) {
      this.#set[name] = value;
      this.#options[name] = value;
      const settled = () => {
        if (this.#set[name] === value) delete this.#set[name];
      };
      work.then(settled, settled);
    }
    static newKey() {
      return Peer2.newKey();
    }
    static nicknameOf(address) {
      return JSON.parse(Peer2.nicknameOf(hex("address", address)));
    }
    get address() {
      return this.#set.address ?? this.#peer.call("address");
    }
    set address(address) {
      this.#change("address", hex("address", address), this.#peer.call("setAddress", address));
    }
    get identity() {
      return this.#seed.slice();
    }
    set identity(identity) {
      this.#seed = seedOf(identity);
      delete this.#options.address;
      this.#peer.call("setIdentity", void 0, this.#seed).catch(closed);
    }
    get identifier() {
      return this.#set.identifier ?? this.#peer.call("identifier");
    }
    set identifier(identifier) {
      if (this.#pass) throw invalid('a pass is for one room, so "identifier" cannot be set. Close this peer, and log in to the other room.');
      const [checked, moving] = [hex("identifier", identifier), this.#peer.call("setIdentifier", identifier)];
      this.#change("identifier", checked, moving);
      this.#moved = moving.catch(closed);
      this.#states.forEach(({ reload }) => reload());
    }
    get maxPeers() {
      return this.#set.maxPeers ?? this.#peer.call("maxPeers");
    }
    set maxPeers(maxPeers) {
      this.#change("maxPeers", whole("maxPeers", maxPeers, 2, 64), this.#peer.call("setMaxPeers", maxPeers));
    }
    get timeout() {
      return this.#set.timeout ?? this.#peer.call("timeout");
    }
    set timeout(timeout) {
      this.#change("timeout", whole("timeout", timeout, 1, 2 ** 31), this.#peer.call("setTimeout", timeout));
    }
    get wireCount() {
      return this.#peer.call("wireCount");
    }
    peers() {
      return this.#peer.call("peers");
    }
    stats() {
      return this.#peer.call("stats");
    }
    status() {
      return this.#peer.call("status");
    }
    disconnect(address) {
      return this.#peer.call("disconnect", hex("address", address));
    }
    pauseTrackers() {
      this.#paused = true;
      return this.#peer.call("useTrackers", false);
    }
    resumeTrackers() {
      this.#paused = false;
      return this.#peer.call("useTrackers", true);
    }
    async flush() {
      if (this.#outbox.waiting > 0) await this.#outbox.settled();
      await this.#peer.call("flush");
    }
    // A page ends without asking its peers.
    ref() {
      this.#peer.ref?.();
      return this;
    }
    unref() {
      this.#peer.unref?.();
      return this;
    }
    /** Nothing that a removed user has sent can arrive any more, and leaving ends the waits of `close`. */
    #leaveIfRemoved() {
      if (!this.#pass || this.status().code !== "removed") return;
      this.#left = true;
      this.#peer.call("leave").catch(closed);
    }
    close() {
      return this.#closed ??= this.#close();
    }
    /** The order is in api/close.rs. Yjs documents and Blobs are in JavaScript, so they are finished here, after the handlers. */
    async #close() {
      const handlers = this.#peer.call("finishHandlers");
      if (handlers) await handlers.catch(closed);
      const documents = this.#documents.close();
      this.#isClosing = true;
      this.#leaveIfRemoved();
      await documents.yjs;
      await this.#outbox.settled();
      const [warnings] = await Promise.all([this.#peer.call("close").catch(closed), documents.states]);
      if (!this.#left) warnings?.forEach((warning) => warn(`${warning}.`));
      this.#left = true;
      living.delete(this.#life);
      await this.#peer.ended?.();
      this.#requests.stop();
      this.#credentials.cancelAll();
    }
  }
  seeThroughProxies(Easypeers2);
  return Easypeers2;
}
function trackerOf(script) {
  const { protocol, host, pathname } = new URL(script, "file:///");
  const place = host + pathname.replace(/[^/]*$/, "");
  if (protocol === "https:") return `wss://${place}`;
  return protocol === "http:" ? `ws://${place}` : "ws://localhost:3000";
}
var living, listening, leave, OPTIONS, EVENTS, SEEN, SELF, closed, plain, profileOf, gateOf, isAddress;
var init_api = __esm({
  "peer/js/api.js"() {
    init_abort();
    init_audience();
    init_backlog();
    init_channel();
    init_checks();
    init_credentials();
    init_documents();
    init_errors();
    init_status_failures();
    init_files();
    init_listeners();
    init_login();
    init_outbox();
    init_requests();
    init_state();
    init_warn_unless_awaited();
    init_values();
    init_warnings();
    living = /* @__PURE__ */ new Set();
    listening = false;
    leave = (event) => living.forEach((life) => life.leave(event.persisted));
    OPTIONS = [
      "trackers",
      "tracker",
      "maxPeers",
      "timeout",
      "history",
      "rate",
      "identifier",
      "identity",
      "address",
      "password",
      "key",
      "transports",
      "iceServers",
      "relayOnly",
      "quic",
      "acceptBridged",
      "compat",
      "name",
      "profile",
      "allow",
      "token",
      "canHost",
      "hostTimeout"
    ];
    EVENTS = ["connect", "disconnect", "message", "state", "lagged", "join", "update", "leave", "file", "host", "role", "saved", "error"];
    SEEN = 1024;
    SELF = /* @__PURE__ */ Symbol("easypeers");
    closed = () => {
    };
    plain = (latest) => ({
      lane: "",
      start: (peer, data, to) => to ? peer.call("direct", to, data) : peer.call("broadcast", latest ?? null, data)
    });
    profileOf = (profile) => JSON.parse(jsonOf("the profile", object("profile", profile)));
    gateOf = (allow) => (address) => {
      try {
        const answer = allow(address);
        if (typeof answer?.then !== "function") return !!answer;
        warnOnce('"allow" returns a promise, so nobody is allowed. It must return true or false.');
      } catch (error) {
        report(error);
      }
      return false;
    };
    isAddress = (value) => Array.isArray(value) || typeof value === "string" && /^[0-9a-f]{40}$/i.test(value);
  }
});

// peer/js/node-events.js
var node_events_exports = {};
__export(node_events_exports, {
  ignoreHelpers: () => ignoreHelpers
});
function ignoreHelpers({ prototype }) {
  for (const method of ["on", "once"]) {
    const add = prototype[method];
    prototype[method] = function(name, listener) {
      return isHelper(name, listener) ? this : add.call(this, name, listener);
    };
  }
}
var HELPERS, isHelper;
var init_node_events = __esm({
  "peer/js/node-events.js"() {
    HELPERS = [
      [/^error(Listener|Handler)$/, /\b(once|eventTargetAgnosticAddListener) \((node:events|ext:deno_node\/_events)/],
      [/^rejectHandler$/, /[\\/]p-event[\\/]/]
    ];
    isHelper = (name, listener) => name === "error" && HELPERS.some(([own, frame]) => own.test(listener?.name) && frame.test(String(new Error().stack)));
  }
});

// peer/js/batch.js
function toJson(value) {
  const json = JSON.stringify(value);
  if (!json.includes("\\ud")) return json;
  return JSON.stringify(value, (_, part) => typeof part === "string" ? part.replace(/\p{Surrogate}/gu, "�") : part);
}
function unpack(heads, bodies, utf8) {
  const entries = JSON.parse(heads);
  let at = 0;
  for (const [name, value, hasBody] of entries) {
    if (!hasBody) continue;
    const data = value.data = bodies[at++];
    if (!value.binary) {
      value.message = utf8.decode(data);
    } else if (name === "message") {
      let text2;
      Object.defineProperty(value, "message", { get: () => text2 ??= utf8.decode(data), enumerable: true, configurable: true });
    }
  }
  return entries;
}
var pack;
var init_batch = __esm({
  "peer/js/batch.js"() {
    pack = (name, argument) => toJson(argument === void 0 ? name : { [name]: argument });
  }
});

// peer/js/node-last-save.js
function noteUnsaved(peer, isUnsaved, setImmediate) {
  if (isUnsaved) {
    unsaved.add(peer);
    listen2(true);
  } else if (unsaved.delete(peer)) {
    setImmediate(() => setImmediate(() => listen2(unsaved.size > 0)));
  }
}
function listen2(isWanted) {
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
    if (process.listenerCount(signal) === 0) listen2(unsaved.size > 0);
  };
  process.on("removeListener", listenIfLast);
  queueMicrotask(() => {
    process.off("removeListener", listenIfLast);
    listen2(unsaved.size > 0);
  });
}
function onSignal(signal) {
  if (justRemoved.has(signal) && process.listenerCount(signal) === 1) return;
  listen2(false);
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
var SAVE_TIMEOUT_MS, POLL_INTERVAL_MS, SIGNALS, unsaved, isListening, justRemoved;
var init_node_last_save = __esm({
  "peer/js/node-last-save.js"() {
    init_warnings();
    SAVE_TIMEOUT_MS = 5e3;
    POLL_INTERVAL_MS = 2;
    SIGNALS = /** @type {const} */
    ["SIGINT", "SIGTERM"];
    unsaved = /* @__PURE__ */ new Set();
    isListening = false;
    justRemoved = /* @__PURE__ */ new Set();
  }
});

// peer/js/node-peer.js
var node_peer_exports = {};
__export(node_peer_exports, {
  nodePeer: () => nodePeer
});
function nodePeer(Peer2, { setInterval, clearInterval, setImmediate }, { TextDecoder }) {
  const utf8 = new TextDecoder("utf-8", { ignoreBOM: true });
  const running = /* @__PURE__ */ new Set();
  function exit() {
    saveNow();
    for (const peer of running) peer.startExit();
    for (const peer of running) peer.finishExit();
  }
  class NodePeer2 extends Peer2 {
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
  return NodePeer2;
}
var MAX_INT32, SAVING_VERBS;
var init_node_peer = __esm({
  "peer/js/node-peer.js"() {
    init_batch();
    init_errors();
    init_node_last_save();
    init_warnings();
    MAX_INT32 = 2 ** 31 - 1;
    SAVING_VERBS = ["changed", "check", "hurry", "compact", "close"];
  }
});

// peer/js/node.cjs
var { define: define2 } = (init_api(), __toCommonJS(api_exports));
var { failure: failure2 } = (init_errors(), __toCommonJS(errors_exports));
var { ignoreHelpers: ignoreHelpers2 } = (init_node_events(), __toCommonJS(node_events_exports));
var { nodePeer: nodePeer2 } = (init_node_peer(), __toCommonJS(node_peer_exports));
var { warn: warn2 } = (init_warnings(), __toCommonJS(warnings_exports));
var WITHOUT_ADDON = "./node-wasm.cjs";
var testPeer = () => globalThis[/* @__PURE__ */ Symbol.for("easypeers test peer")];
var builtIn = () => process.getBuiltinModule ? ["node:module", "node:timers", "node:util"].map((name) => process.getBuiltinModule(name)) : [require("node:module"), require("node:timers"), require("node:util")];
function installed(createRequire) {
  const places = [typeof __filename === "string" && __filename, `${process.cwd()}/`].filter(Boolean);
  for (const place of places) {
    try {
      return createRequire(createRequire(place).resolve("easypeers/easypeers.wasm"));
    } catch {
    }
  }
  return createRequire(places[0]);
}
function load(createRequire) {
  const platform = `${process.platform}-${process.arch}`;
  const packages = (process.platform === "linux" ? ["-gnu", "-musl"] : [""]).map((libc) => `@easypeers/${platform}${libc}`);
  const require2 = installed(createRequire);
  let broken;
  for (const name of ["./easypeers.node", ...packages]) {
    try {
      return require2(name);
    } catch (error) {
      if (error.code !== "MODULE_NOT_FOUND") broken = error.message.split("\n")[0];
    }
  }
  if (broken) warn2(`the native peer cannot be loaded, so links go through the tracker: ${broken}. Install easypeers again on this machine.`);
  try {
    return require2(WITHOUT_ADDON);
  } catch (cause) {
    const advice = cause.code === "MODULE_NOT_FOUND" ? "A bundler has copied easypeers into your program, without the files that it loads. Deploy node_modules/easypeers with the program." : `${cause.message}.`;
    throw failure2("unsupported", `easypeers: cannot start a peer. ${advice}`, { cause });
  }
}
var NodePeer;
function loaded() {
  if (NodePeer) return NodePeer;
  const [{ createRequire }, timers, util] = builtIn();
  return NodePeer = nodePeer2(load(createRequire).Peer, timers, util);
}
var tracker = process.env.EASYPEERS_TRACKER || "ws://localhost:3000";
var Peer = function(topic, options, ...args) {
  return new (testPeer()?.takes(options) ? testPeer() : loaded())(topic, options, ...args);
};
Peer.newKey = () => (testPeer() ?? loaded()).newKey();
Peer.nicknameOf = (address) => (testPeer() ?? loaded()).nicknameOf(address);
var Easypeers = define2(Peer, tracker);
ignoreHelpers2(Easypeers);
module.exports = Easypeers;
module.exports.Easypeers = Easypeers;
