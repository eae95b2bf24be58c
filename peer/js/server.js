// `easypeers/server`: authentication for an application's backend. The backend signs a *pass* for
// each user who may enter a room, and posts a *removal* to the tracker to revoke a user's earlier
// passes. It can also ask the tracker who is in a room. docs/passes.md has the formats.
//
// The class `Issuer` makes both. A removal is a JWT, and a pass holds two JWTs and the room's key.
//
// Errors show no argument's value, because a secret may have been passed in the wrong place.
import { kindOf, warnOfUnknown } from './checks.js'
import { failure, invalid } from './errors.js'
import { infohashOf, keyFor, keyPair, newEditKey, readPem, signJwt, utf8 } from './server-keys.js'
import { InFlightLimit } from './server-limit.js'
import { distance } from './warnings.js'

// Peers refuse a pass that is above one of these three limits.
const MAX_TTL_SECONDS = 3600
const MAX_USER_BYTES = 512
const MAX_PUBLIC_KEYS = 8

/** How long the tracker may take to answer. */
const TIMEOUT_MS = 10_000
/** The tracker refuses a removal whose time differs from its own clock by more than this. */
const MAX_CLOCK_SKEW_MS = 60_000
const REFUSAL_CODES = ['bad_removal', 'too_many_removals', 'unavailable']

/** @type {Record<symbol, any>} */
const shared = globalThis

/** The time of this process's latest pass or removal. It is global, because a bundler may have included several copies of this module. */
const latest = shared[Symbol.for('easypeers issuer clock')] ??= { time: 0, isRemoval: false }

/**
 * Returns the timestamp for a new pass or removal, in milliseconds. A removal revokes the passes up
 * to its own timestamp, so a pass that follows it in the same millisecond gets the next
 * millisecond. Timestamps never decrease, unless the clock was set back by more than the tracker
 * would have tolerated anyway.
 * @param {'pass' | 'removal'} kind
 */
function nextTimestamp (kind) {
  const now = Date.now()
  const earliest = latest.time + Number(latest.isRemoval && kind === 'pass')
  const time = earliest - now < MAX_CLOCK_SKEW_MS ? Math.max(now, earliest) : now
  Object.assign(latest, { time, isRemoval: kind === 'removal' })
  return time
}

/** @param {string} name @param {string} wanted @param {unknown} value */
function wrongType (name, wanted, value) {
  const kind = kindOf(value)
  return invalid(`${name} must be ${wanted}, not a value of type ${kind}${kind === 'Promise' ? '. Await it first.' : ''}`)
}

/** @template {object} T @param {T} options @param {string[]} known */
function checkOptions (options, known) {
  if (kindOf(options) !== 'Object') throw wrongType('the argument', `an object like { ${known.join(', ')} }`, options)
  warnOfUnknown(options, known)
  return options
}

/** @param {string} name @param {unknown} value @returns {asserts value is string} */
function checkText (name, value) {
  if (typeof value !== 'string') throw wrongType(name, 'a string', value)
}

/** @param {string} name @param {unknown} id */
function checkId (name, id) {
  checkText(name, id)
  if (id === '' || /\p{Surrogate}/u.test(id)) throw invalid(`${name} must be valid Unicode, and not empty`)
}

/** Returns the user as members will see it. @param {unknown} given @returns {{ id: string }} */
function checkUser (given) {
  if (kindOf(given) !== 'Object') throw wrongType('user', "an object like { id: '7', name: 'Anna' }", given)
  let json
  try {
    json = JSON.stringify(given) ?? 'null'
  } catch (cause) {
    throw failure('bad_value', 'user cannot be written as JSON. Give it only strings, numbers, booleans, arrays and plain objects.', { cause })
  }
  const user = JSON.parse(json)
  checkId('user.id', user?.id)
  const { length } = utf8(json)
  if (length <= MAX_USER_BYTES) return user
  throw failure('too_long', `user has ${length} bytes as JSON, but at most ${MAX_USER_BYTES} fit into a pass. Keep a short id, a name and a role, and look up the rest by the id.`)
}

/**
 * Whether an option of `remove` was probably meant to be `topic`. Ignoring such an option would remove the user from every room.
 * @param {string} name
 */
function suggestsRoom (name) {
  return /topic|room|channel|swarm|info_?hash|^identifier$/i.test(name) || distance(name.toLowerCase(), 'topic') <= 2
}

/**
 * Resolves the URL of the backend's routes relative to the tracker's URL, as peers do for its document store.
 * That also drops a token in the query.
 * @param {unknown} tracker
 */
function routesUrl (tracker) {
  checkText('tracker', tracker)
  const base = tracker.trim().replace(/^ws/i, 'http')
  try {
    if (/^https?:\/\/[^/@]+(\/|$)/i.test(base)) return new URL('easypeers/', base).href
  } catch {
    // The parser's own error would quote the URL.
  }
  throw invalid('tracker must be a URL like wss://peers.example.org, without a user name or a password')
}

/**
 * Posts a JWT to the tracker, or to a network from `easypeers/testing`. Throws if no response
 * comes. `answer` is the response's JSON, if it has any.
 * @param {string} url @param {string} body
 * @param {string} outcome what a failure means for the caller
 * @param {string} method the method of `Issuer` to call again
 * @returns {Promise<{ status: number, answer?: any }>}
 */
async function post (url, body, outcome, method) {
  const inMemory = shared[Symbol.for('easypeers test backend')]?.(url, body)
  if (inMemory) return inMemory
  const signal = AbortSignal.timeout(TIMEOUT_MS)
  let status, text
  try {
    // Most redirects would turn the request into a GET.
    const response = await fetch(url, { method: 'POST', body, signal, redirect: 'manual' })
    status = response.status
    text = await response.text()
  } catch (cause) {
    const [code, fault] = signal.aborted ? ['timeout', `did not answer within ${TIMEOUT_MS / 1000} s`] : ['unreachable', 'cannot be reached']
    throw failure(code, `${url} ${fault}, so ${outcome}. Check that the tracker runs there, and call ${method} again.`, { cause })
  }
  try {
    return { status, answer: JSON.parse(text) }
  } catch {
    return { status }
  }
}

/** @param {number} status */
const isTemporary = status => status === 408 || status === 429 || status >= 500

/**
 * Returns the error for a response that does not confirm a removal.
 * @param {string} url @param {number} status @param {any} answer
 */
function notRemoved (url, status, answer) {
  if (REFUSAL_CODES.includes(answer?.code)) return failure(answer.code, `the tracker did not remove the user: ${String(answer.message).slice(0, 400)}`)
  const fault = `${url} answered with status ${status} and did not confirm the removal`
  if (isTemporary(status)) return failure('unavailable', `${fault}. Check the tracker and its proxy, and call remove again.`)
  return failure('no_removals', `${fault}. Check the option "tracker", and let a proxy forward that path.`)
}

/**
 * Returns the error for a response that has no list of members.
 * @param {string} url @param {number} status @param {any} answer
 */
function notListed (url, status, answer) {
  const code = isTemporary(status) ? 'unavailable' : 'tracker_refused'
  if (answer?.code === code) return failure(code, `the tracker did not list the members: ${String(answer.message).slice(0, 400)}`)
  const cure = isTemporary(status)
    ? 'Check the tracker and its proxy, and call members again.'
    : 'Check the option "tracker" and that the tracker has release 0.2 or later, and let a proxy forward that path.'
  return failure(code, `${url} answered with status ${status} and no list of members. ${cure}`)
}

/** Signs passes and removals with the backend's Ed25519 key. server.d.ts documents its options. */
export class Issuer {
  /** The private key, in hex. */
  #seed
  /** Further public keys that members accept, as during a rotation of the private key. */
  #publicKeys
  /** The URL of the tracker's routes for backends, which ends with a slash. */
  #url
  /** @type {Awaited<ReturnType<typeof keyPair>> | undefined} */
  #keyPair
  // Each kind of request has its own limit, so that a crowd of newcomers cannot hold up a removal.
  #removals = new InFlightLimit(1.5 * TIMEOUT_MS)
  #queries = new InFlightLimit(1.5 * TIMEOUT_MS)

  /** @param {import('easypeers/server').IssuerOptions} options */
  constructor (options) {
    const { privateKey, tracker, publicKeys = [] } = checkOptions(options, ['privateKey', 'tracker', 'publicKeys'])
    const seeds = readPem('privateKey', privateKey, 'PRIVATE')
    if (seeds.length > 1) throw failure('bad_key', `privateKey has ${seeds.length} keys. Pass only the one that signs, and list the public halves of the others in publicKeys.`)
    this.#seed = seeds[0]
    if (!Array.isArray(publicKeys)) throw wrongType('publicKeys', 'an array of PEM texts', publicKeys)
    this.#publicKeys = new Set(publicKeys.flatMap((pem, at) => readPem(`publicKeys[${at}]`, pem, 'PUBLIC')))
    if (this.#publicKeys.size >= MAX_PUBLIC_KEYS) throw invalid(`publicKeys may have at most ${MAX_PUBLIC_KEYS - 1} keys. Drop those that no longer sign.`, RangeError)
    this.#url = routesUrl(tracker)
  }

  /** Resolves to a random edit key for a new room. */
  static newKey () { return newEditKey() }

  /**
   * Returns the key pair. It caches the result rather than the promise, because a request in Cloudflare Workers must not wait for the
   * promise of another request.
   */
  async #keys () { return this.#keyPair ??= await keyPair(this.#seed) }

  /**
   * Returns the pass that admits one peer address of a user to a room, as JSON. It holds the room's
   * key (only the view key unless `canWrite`), the trusted public keys, and two JWTs: `token` for
   * the tracker, and `pass` for the other members.
   * @param {import('easypeers/server').PassOptions} options
   */
  async pass (options) {
    const { topic, address, key, canWrite: write = false, ttl = MAX_TTL_SECONDS } =
      checkOptions(options, ['topic', 'address', 'key', 'user', 'canWrite', 'ttl'])
    for (const [name, value] of Object.entries({ topic, address, key })) checkText(name, value)
    if (!/^[\da-f]{40}$/i.test(address)) throw invalid('address must be 40 hex digits. Use the one that the peer gives to its function "pass".')
    if (typeof write !== 'boolean') throw wrongType('canWrite', 'true or false', write)
    if (typeof ttl !== 'number') throw wrongType('ttl', 'a number of seconds', ttl)
    if (!(ttl >= 1 && ttl <= MAX_TTL_SECONDS)) throw invalid(`ttl must be from 1 to ${MAX_TTL_SECONDS} seconds, not ${ttl}`, RangeError)
    const user = checkUser(options.user)

    // Nothing is awaited before this, so a later call of `remove` also voids a pass that is still being signed.
    const now = nextTimestamp('pass')
    const times = { iat: now / 1000, exp: Math.round(now + 1000 * ttl) / 1000 }
    const [{ privateKey, publicKey }, infohash, roomKey] = await Promise.all([this.#keys(), infohashOf(topic), keyFor(key, write)])
    return JSON.stringify({
      version: 1,
      key: roomKey,
      issuers: [...new Set([publicKey, ...this.#publicKeys])],
      token: await signJwt(privateKey, { ...times, infohashes: [infohash], easypeers: { user: user.id, write } }),
      pass: await signJwt(privateKey, { aud: 'easypeers-pass', ...times, infohash, address: address.toLowerCase(), write, user })
    })
  }

  /**
   * Revokes a user's passes so far, for one room or, without `topic`, for all rooms. Resolves when
   * the tracker has accepted the removal.
   * @param {import('easypeers/server').RemoveOptions} options
   */
  async remove (options) {
    const { topic, userId } = checkOptions(options, ['topic', 'userId'])
    if ('topic' in options && topic === undefined) {
      throw invalid('the option "topic" is undefined, so nobody was removed. Name the room, or pass only userId to remove the user from every room.')
    }
    if (topic !== undefined) checkText('topic', topic)
    checkId('userId', userId)
    // Refuse an id that is too long to be in any pass.
    checkUser({ id: userId })
    const misnamed = Object.keys(options).find(name => name !== 'topic' && suggestsRoom(name))
    if (topic === undefined && misnamed !== undefined) {
      throw invalid(`remove has no option "${misnamed}", so nobody was removed. Name the room in "topic", or pass only userId to remove the user from every room.`)
    }

    await this.#inTurn(() => this.#removeNow(topic, userId), this.#removals)
  }

  /**
   * Signs and posts a removal. It gets its time only now, after any wait for a slot, because the tracker refuses an old removal.
   * @param {string | undefined} topic
   * @param {string} userId
   */
  async #removeNow (topic, userId) {
    const iat = nextTimestamp('removal') / 1000
    const infohash = topic === undefined ? undefined : await infohashOf(topic)
    const { privateKey } = await this.#keys()
    const url = `${this.#url}removals`
    const removal = await signJwt(privateKey, { aud: 'easypeers-removal', iat, sub: userId, infohash })
    const { status, answer } = await post(url, removal, 'the user may still have access', 'remove')
    if (status !== 200 || answer?.accepted !== true) throw notRemoved(url, status, answer)
  }

  /**
   * Asks the tracker for the ids of the users that are in a room, or only away from it.
   * @param {import('easypeers/server').MembersOptions} options
   * @returns {Promise<string[]>}
   */
  async members (options) {
    const { topic } = checkOptions(options, ['topic'])
    checkText('topic', topic)
    return this.#inTurn(async () => {
      const [{ privateKey }, infohash] = await Promise.all([this.#keys(), infohashOf(topic)])
      const url = `${this.#url}members`
      const query = await signJwt(privateKey, { aud: 'easypeers-members', iat: Date.now() / 1000, infohash })
      const { status, answer } = await post(url, query, "the room's members are unknown", 'members')
      if (status !== 200 || !Array.isArray(answer?.members)) throw notListed(url, status, answer)
      return answer.members
    }, this.#queries)
  }

  /**
   * Runs a request to the tracker once `limit` allows it. A network from `easypeers/testing` has no connections to limit, and its tests
   * may have stopped the timers.
   * @template T @param {() => Promise<T>} work @param {InFlightLimit} limit
   */
  #inTurn (work, limit) {
    return new URL(this.#url).hostname.endsWith('.easypeers.invalid') ? work() : limit.run(work)
  }
}
