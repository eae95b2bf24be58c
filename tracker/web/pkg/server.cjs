var __defProp = Object.defineProperty;
var __getOwnPropDesc = Object.getOwnPropertyDescriptor;
var __getOwnPropNames = Object.getOwnPropertyNames;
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
var __toCommonJS = (mod) => __copyProps(__defProp({}, "__esModule", { value: true }), mod);

// peer/js/server.js
var server_exports = {};
__export(server_exports, {
  Issuer: () => Issuer
});
module.exports = __toCommonJS(server_exports);

// peer/js/errors.js
var failure = (code, message, options) => Object.assign(new Error(message, options), { code });
var invalid = (message, Kind = TypeError) => Object.assign(new Kind(message), { code: "invalid_argument" });
var FEATURE_PROBE = Uint8Array.of(0, 97, 115, 109, 1, 0, 0, 0, 1, 6, 1, 96, 2, 123, 111, 0);

// peer/js/warnings.js
var printed = /* @__PURE__ */ new Set();
function warn(text) {
  console.warn(`easypeers: ${text}`);
}
function warnOnce(text) {
  if (!printed.has(text)) warn(text);
  printed.add(text);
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

// peer/js/checks.js
var kindOf = (value) => Object.prototype.toString.call(value).slice(8, -1);
function warnOfUnknown(options, known) {
  for (const name of Object.keys(options)) if (!known.includes(name)) warnOnce(unknown("option", name, known));
}

// peer/js/server-keys.js
var webCrypto = () => globalThis.crypto?.subtle ? crypto : (
  /** @type {Crypto} */
  globalThis.process.getBuiltinModule("node:crypto").webcrypto
);
var encoder = new (globalThis.TextEncoder ?? globalThis.process.getBuiltinModule("node:util").TextEncoder)();
var utf8 = (text) => (
  /** @type {Bytes} */
  encoder.encode(text)
);
var toHex = (bytes) => Array.from(new Uint8Array(bytes), (byte) => byte.toString(16).padStart(2, "0")).join("");
var fromHex = (digits) => Uint8Array.from(digits.match(/../g) ?? [], (pair) => parseInt(pair, 16));
var toLatin1 = (bytes) => Array.from(new Uint8Array(bytes), (byte) => String.fromCharCode(byte)).join("");
var toBase64Url = (bytes) => btoa(toLatin1(bytes)).replaceAll("+", "-").replaceAll("/", "_").replaceAll("=", "");
var base64ToHex = (text) => toHex(Uint8Array.from(atob(text.replaceAll("-", "+").replaceAll("_", "/")), (sign) => sign.charCodeAt(0)));
var infohashOf = async (topic) => toHex(await webCrypto().subtle.digest("SHA-1", utf8(`easypeers-${topic}`)));
var DER_PATTERNS = {
  PRIVATE: /^30(?:81)?..02010[01]300506032b657004220420(.{64})/,
  PUBLIC: /^302a300506032b6570032100(.{64})$/
};
var PKCS8_PREFIX = "302e020100300506032b657004220420";
function readPem(name, pem, kind) {
  const advice = `Pass the contents of the ${kind}_FILE that "tracker keygen PRIVATE_FILE PUBLIC_FILE" writes.`;
  const refusal = (fault) => failure("bad_key", `${name} ${fault}. ${advice}`);
  const given = kindOf(pem) === "Uint8Array" ? toLatin1(
    /** @type {Uint8Array} */
    pem
  ) : pem;
  if (typeof given !== "string") throw invalid(`${name} must be PEM text or its bytes, not a value of type ${kindOf(pem)}. ${advice}`);
  const text = given.replaceAll("\0", "").replace(/\\+[nr]/g, "\n").replace(/[^ -~\r\n]/g, " ").replace(/^ *#.*/gm, "");
  const blocks = [...text.matchAll(/-----BEGIN ([A-Z ]+)-----([^]*?)-----END \1-----/g)];
  if (blocks.length === 0) throw refusal(text.includes("-----BEGIN") ? "is cut short, because it has no END line" : "is not PEM text");
  if (text.match(/--(BEGIN|END) /g)?.length !== 2 * blocks.length) throw refusal("has a key that is cut short, because it lacks its BEGIN or END line");
  const fitting = blocks.filter(([, label]) => label === `${kind} KEY`);
  if (fitting.length === 0) throw refusal(`begins with "BEGIN ${blocks[0][1]}" instead of "BEGIN ${kind} KEY"`);
  return fitting.map(([, , body]) => {
    const digits = body.replace(/[\s=]/g, "");
    const found = /^[a-z\d+/]*$/i.test(digits) && digits.length % 4 !== 1 && DER_PATTERNS[kind].exec(base64ToHex(digits));
    if (!found) throw refusal("is not an Ed25519 key, or is damaged");
    return found[1];
  });
}
async function keyPair(seed) {
  const { subtle } = webCrypto();
  const privateKey = await subtle.importKey("pkcs8", fromHex(PKCS8_PREFIX + seed), "Ed25519", true, ["sign"]);
  const { x = "" } = await subtle.exportKey("jwk", privateKey);
  return { privateKey, publicKey: base64ToHex(x) };
}
async function signJwt(privateKey, claims) {
  const content = [{ alg: "EdDSA", typ: "JWT" }, claims].map((part) => toBase64Url(utf8(JSON.stringify(part)))).join(".");
  return `${content}.${toBase64Url(await webCrypto().subtle.sign("Ed25519", privateKey, utf8(content)))}`;
}
var [EDIT_PREFIX, VIEW_PREFIX] = ["edit1-", "view1-"];
async function hkdf(salt, secret, label, length) {
  const { subtle } = webCrypto();
  const key = await subtle.importKey("raw", fromHex(secret), "HKDF", false, ["deriveBits"]);
  return toHex(await subtle.deriveBits({ name: "HKDF", hash: "SHA-256", salt: utf8(salt), info: utf8(`easypeers/2 ${label}`) }, key, 8 * length));
}
var keyText = async (prefix, digits) => prefix + digits + await hkdf(prefix, digits, "check of a key", 4);
var newEditKey = () => keyText(EDIT_PREFIX, toHex(webCrypto().getRandomValues(new Uint8Array(32))));
async function keyFor(given, canWrite) {
  const key = given.trim().toLowerCase();
  const [prefix, digits] = [key.slice(0, EDIT_PREFIX.length), key.slice(EDIT_PREFIX.length, -8)];
  if (!/^(edit1-[\da-f]{72}|view1-[\da-f]{104})$/.test(key) || key !== await keyText(prefix, digits)) {
    const fault = [EDIT_PREFIX, VIEW_PREFIX].includes(prefix) ? "is cut short or changed" : `must start with "${EDIT_PREFIX}" or "${VIEW_PREFIX}"`;
    throw failure("bad_key", `key ${fault}. Pass the room's whole key, as Issuer.newKey() has returned it.`);
  }
  if (canWrite && prefix === VIEW_PREFIX) throw failure("bad_key", "key is a view key, but canWrite is true. Pass the room's edit key.");
  if (canWrite || prefix === VIEW_PREFIX) return key;
  const { publicKey } = await keyPair(await hkdf("", digits, "edit key ed25519", 32));
  return keyText(VIEW_PREFIX, publicKey + await hkdf("", digits, "edit key secret", 16));
}

// peer/js/server-limit.js
var MAX_IN_FLIGHT = 8;
var MAX_POLL_INTERVAL_MS = 1e3;
var InFlightLimit = class {
  /** @type {Set<{ since: number }>} */
  #slots = /* @__PURE__ */ new Set();
  #waiting = 0;
  #slotLifetimeMs;
  /** @type {unknown} */
  #lastTimeout;
  /** @param {number} slotLifetimeMs milliseconds after which a call has surely ended */
  constructor(slotLifetimeMs) {
    this.#slotLifetimeMs = slotLifetimeMs;
  }
  #isFull() {
    for (const slot of this.#slots) if (Date.now() - slot.since > this.#slotLifetimeMs) this.#slots.delete(slot);
    return this.#slots.size >= MAX_IN_FLIGHT;
  }
  /** Waits for a free slot, and runs `work` in it. @template T @param {() => Promise<T>} work */
  async run(work) {
    const earlierTimeout = this.#lastTimeout;
    while (this.#isFull()) {
      const interval = Math.min(10 + this.#waiting++, MAX_POLL_INTERVAL_MS);
      await new Promise((resolve) => setTimeout(resolve, interval * Math.random()));
      this.#waiting--;
      if (this.#lastTimeout !== earlierTimeout) throw this.#lastTimeout;
    }
    const slot = { since: Date.now() };
    this.#slots.add(slot);
    try {
      return await work();
    } catch (error) {
      if (error.code === "timeout") this.#lastTimeout = error;
      throw error;
    } finally {
      this.#slots.delete(slot);
    }
  }
};

// peer/js/server.js
var MAX_TTL_SECONDS = 3600;
var MAX_USER_BYTES = 512;
var MAX_PUBLIC_KEYS = 8;
var TIMEOUT_MS = 1e4;
var MAX_CLOCK_SKEW_MS = 6e4;
var REFUSAL_CODES = ["bad_removal", "too_many_removals", "unavailable"];
var shared = globalThis;
var latest = shared[/* @__PURE__ */ Symbol.for("easypeers issuer clock")] ??= { time: 0, isRemoval: false };
function nextTimestamp(kind) {
  const now = Date.now();
  const earliest = latest.time + Number(latest.isRemoval && kind === "pass");
  const time = earliest - now < MAX_CLOCK_SKEW_MS ? Math.max(now, earliest) : now;
  Object.assign(latest, { time, isRemoval: kind === "removal" });
  return time;
}
function wrongType(name, wanted, value) {
  const kind = kindOf(value);
  return invalid(`${name} must be ${wanted}, not a value of type ${kind}${kind === "Promise" ? ". Await it first." : ""}`);
}
function checkOptions(options, known) {
  if (kindOf(options) !== "Object") throw wrongType("the argument", `an object like { ${known.join(", ")} }`, options);
  warnOfUnknown(options, known);
  return options;
}
function checkText(name, value) {
  if (typeof value !== "string") throw wrongType(name, "a string", value);
}
function checkId(name, id) {
  checkText(name, id);
  if (id === "" || /\p{Surrogate}/u.test(id)) throw invalid(`${name} must be valid Unicode, and not empty`);
}
function checkUser(given) {
  if (kindOf(given) !== "Object") throw wrongType("user", "an object like { id: '7', name: 'Anna' }", given);
  let json;
  try {
    json = JSON.stringify(given) ?? "null";
  } catch (cause) {
    throw failure("bad_value", "user cannot be written as JSON. Give it only strings, numbers, booleans, arrays and plain objects.", { cause });
  }
  const user = JSON.parse(json);
  checkId("user.id", user?.id);
  const { length } = utf8(json);
  if (length <= MAX_USER_BYTES) return user;
  throw failure("too_long", `user has ${length} bytes as JSON, but at most ${MAX_USER_BYTES} fit into a pass. Keep a short id, a name and a role, and look up the rest by the id.`);
}
function suggestsRoom(name) {
  return /topic|room|channel|swarm|info_?hash|^identifier$/i.test(name) || distance(name.toLowerCase(), "topic") <= 2;
}
function routesUrl(tracker) {
  checkText("tracker", tracker);
  const base = tracker.trim().replace(/^ws/i, "http");
  try {
    if (/^https?:\/\/[^/@]+(\/|$)/i.test(base)) return new URL("easypeers/", base).href;
  } catch {
  }
  throw invalid("tracker must be a URL like wss://peers.example.org, without a user name or a password");
}
async function post(url, body, outcome, method) {
  const inMemory = shared[/* @__PURE__ */ Symbol.for("easypeers test backend")]?.(url, body);
  if (inMemory) return inMemory;
  const signal = AbortSignal.timeout(TIMEOUT_MS);
  let status, text;
  try {
    const response = await fetch(url, { method: "POST", body, signal, redirect: "manual" });
    status = response.status;
    text = await response.text();
  } catch (cause) {
    const [code, fault] = signal.aborted ? ["timeout", `did not answer within ${TIMEOUT_MS / 1e3} s`] : ["unreachable", "cannot be reached"];
    throw failure(code, `${url} ${fault}, so ${outcome}. Check that the tracker runs there, and call ${method} again.`, { cause });
  }
  try {
    return { status, answer: JSON.parse(text) };
  } catch {
    return { status };
  }
}
var isTemporary = (status) => status === 408 || status === 429 || status >= 500;
function notRemoved(url, status, answer) {
  if (REFUSAL_CODES.includes(answer?.code)) return failure(answer.code, `the tracker did not remove the user: ${String(answer.message).slice(0, 400)}`);
  const fault = `${url} answered with status ${status} and did not confirm the removal`;
  if (isTemporary(status)) return failure("unavailable", `${fault}. Check the tracker and its proxy, and call remove again.`);
  return failure("no_removals", `${fault}. Check the option "tracker", and let a proxy forward that path.`);
}
function notListed(url, status, answer) {
  const code = isTemporary(status) ? "unavailable" : "tracker_refused";
  if (answer?.code === code) return failure(code, `the tracker did not list the members: ${String(answer.message).slice(0, 400)}`);
  const cure = isTemporary(status) ? "Check the tracker and its proxy, and call members again." : 'Check the option "tracker" and that the tracker has release 0.2 or later, and let a proxy forward that path.';
  return failure(code, `${url} answered with status ${status} and no list of members. ${cure}`);
}
var Issuer = class {
  /** The private key, in hex. */
  #seed;
  /** Further public keys that members accept, as during a rotation of the private key. */
  #publicKeys;
  /** The URL of the tracker's routes for backends, which ends with a slash. */
  #url;
  /** @type {Awaited<ReturnType<typeof keyPair>> | undefined} */
  #keyPair;
  // Each kind of request has its own limit, so that a crowd of newcomers cannot hold up a removal.
  #removals = new InFlightLimit(1.5 * TIMEOUT_MS);
  #queries = new InFlightLimit(1.5 * TIMEOUT_MS);
  /** @param {import('easypeers/server').IssuerOptions} options */
  constructor(options) {
    const { privateKey, tracker, publicKeys = [] } = checkOptions(options, ["privateKey", "tracker", "publicKeys"]);
    const seeds = readPem("privateKey", privateKey, "PRIVATE");
    if (seeds.length > 1) throw failure("bad_key", `privateKey has ${seeds.length} keys. Pass only the one that signs, and list the public halves of the others in publicKeys.`);
    this.#seed = seeds[0];
    if (!Array.isArray(publicKeys)) throw wrongType("publicKeys", "an array of PEM texts", publicKeys);
    this.#publicKeys = new Set(publicKeys.flatMap((pem, at) => readPem(`publicKeys[${at}]`, pem, "PUBLIC")));
    if (this.#publicKeys.size >= MAX_PUBLIC_KEYS) throw invalid(`publicKeys may have at most ${MAX_PUBLIC_KEYS - 1} keys. Drop those that no longer sign.`, RangeError);
    this.#url = routesUrl(tracker);
  }
  /** Resolves to a random edit key for a new room. */
  static newKey() {
    return newEditKey();
  }
  /**
   * Returns the key pair. It caches the result rather than the promise, because a request in Cloudflare Workers must not wait for the
   * promise of another request.
   */
  async #keys() {
    return this.#keyPair ??= await keyPair(this.#seed);
  }
  /**
   * Returns the pass that admits one peer address of a user to a room, as JSON. It holds the room's
   * key (only the view key unless `canWrite`), the trusted public keys, and two JWTs: `token` for
   * the tracker, and `pass` for the other members.
   * @param {import('easypeers/server').PassOptions} options
   */
  async pass(options) {
    const { topic, address, key, canWrite: write = false, ttl = MAX_TTL_SECONDS } = checkOptions(options, ["topic", "address", "key", "user", "canWrite", "ttl"]);
    for (const [name, value] of Object.entries({ topic, address, key })) checkText(name, value);
    if (!/^[\da-f]{40}$/i.test(address)) throw invalid('address must be 40 hex digits. Use the one that the peer gives to its function "pass".');
    if (typeof write !== "boolean") throw wrongType("canWrite", "true or false", write);
    if (typeof ttl !== "number") throw wrongType("ttl", "a number of seconds", ttl);
    if (!(ttl >= 1 && ttl <= MAX_TTL_SECONDS)) throw invalid(`ttl must be from 1 to ${MAX_TTL_SECONDS} seconds, not ${ttl}`, RangeError);
    const user = checkUser(options.user);
    const now = nextTimestamp("pass");
    const times = { iat: now / 1e3, exp: Math.round(now + 1e3 * ttl) / 1e3 };
    const [{ privateKey, publicKey }, infohash, roomKey] = await Promise.all([this.#keys(), infohashOf(topic), keyFor(key, write)]);
    return JSON.stringify({
      version: 1,
      key: roomKey,
      issuers: [.../* @__PURE__ */ new Set([publicKey, ...this.#publicKeys])],
      token: await signJwt(privateKey, { ...times, infohashes: [infohash], easypeers: { user: user.id, write } }),
      pass: await signJwt(privateKey, { aud: "easypeers-pass", ...times, infohash, address: address.toLowerCase(), write, user })
    });
  }
  /**
   * Revokes a user's passes so far, for one room or, without `topic`, for all rooms. Resolves when
   * the tracker has accepted the removal.
   * @param {import('easypeers/server').RemoveOptions} options
   */
  async remove(options) {
    const { topic, userId } = checkOptions(options, ["topic", "userId"]);
    if ("topic" in options && topic === void 0) {
      throw invalid('the option "topic" is undefined, so nobody was removed. Name the room, or pass only userId to remove the user from every room.');
    }
    if (topic !== void 0) checkText("topic", topic);
    checkId("userId", userId);
    checkUser({ id: userId });
    const misnamed = Object.keys(options).find((name) => name !== "topic" && suggestsRoom(name));
    if (topic === void 0 && misnamed !== void 0) {
      throw invalid(`remove has no option "${misnamed}", so nobody was removed. Name the room in "topic", or pass only userId to remove the user from every room.`);
    }
    await this.#inTurn(() => this.#removeNow(topic, userId), this.#removals);
  }
  /**
   * Signs and posts a removal. It gets its time only now, after any wait for a slot, because the tracker refuses an old removal.
   * @param {string | undefined} topic
   * @param {string} userId
   */
  async #removeNow(topic, userId) {
    const iat = nextTimestamp("removal") / 1e3;
    const infohash = topic === void 0 ? void 0 : await infohashOf(topic);
    const { privateKey } = await this.#keys();
    const url = `${this.#url}removals`;
    const removal = await signJwt(privateKey, { aud: "easypeers-removal", iat, sub: userId, infohash });
    const { status, answer } = await post(url, removal, "the user may still have access", "remove");
    if (status !== 200 || answer?.accepted !== true) throw notRemoved(url, status, answer);
  }
  /**
   * Asks the tracker for the ids of the users that are in a room, or only away from it.
   * @param {import('easypeers/server').MembersOptions} options
   * @returns {Promise<string[]>}
   */
  async members(options) {
    const { topic } = checkOptions(options, ["topic"]);
    checkText("topic", topic);
    return this.#inTurn(async () => {
      const [{ privateKey }, infohash] = await Promise.all([this.#keys(), infohashOf(topic)]);
      const url = `${this.#url}members`;
      const query = await signJwt(privateKey, { aud: "easypeers-members", iat: Date.now() / 1e3, infohash });
      const { status, answer } = await post(url, query, "the room's members are unknown", "members");
      if (status !== 200 || !Array.isArray(answer?.members)) throw notListed(url, status, answer);
      return answer.members;
    }, this.#queries);
  }
  /**
   * Runs a request to the tracker once `limit` allows it. A network from `easypeers/testing` has no connections to limit, and its tests
   * may have stopped the timers.
   * @template T @param {() => Promise<T>} work @param {InFlightLimit} limit
   */
  #inTurn(work, limit) {
    return new URL(this.#url).hostname.endsWith(".easypeers.invalid") ? work() : limit.run(work);
  }
};
// Annotate the CommonJS export names for ESM import in node:
0 && (module.exports = {
  Issuer
});
