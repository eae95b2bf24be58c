// `easypeers/server` by itself: what it signs, which keys it reads, and what it says about bad input and about servers that are no
// working tracker. codes.test.mjs has the refusals of a real tracker.
import assert from 'node:assert/strict'
import { createHash, generateKeyPairSync, verify } from 'node:crypto'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { createRequire } from 'node:module'
import { test } from 'node:test'
import { inspect } from 'node:util'
import { runInNewContext } from 'node:vm'
import { Issuer } from '../../../tracker/web/pkg/server.mjs'

const require = createRequire(new URL('../../../package.json', import.meta.url))
const { edit_key: key, view_key: viewKey } = require('./shared/vectors/keys.json')

const newPair = (kind = 'ed25519', options, encoding) => generateKeyPairSync(kind, {
  ...options, publicKeyEncoding: { type: 'spki', format: 'pem' }, privateKeyEncoding: { type: 'pkcs8', format: 'pem', ...encoding }
})
const { privateKey, publicKey } = newPair()
const rawOf = pem => Buffer.from(pem.split('\n')[1], 'base64').subarray(-32).toString('hex')
const issuerWith = options => new Issuer({ privateKey, tracker: 'ws://127.0.0.1', ...options })
const ANNA = { topic: 'Café', address: 'ab'.repeat(20), key, user: { id: '7', name: 'Änna 🌹' } }
const infohash = createHash('sha1').update('easypeers-Café').digest('hex')
const issue = async (options, issuer = issuerWith()) => JSON.parse(await issuer.pass({ ...ANNA, ...options }))

function claimsOf (jwt) {
  const [head, claims, signature] = jwt.split('.')
  assert.ok(verify(null, Buffer.from(`${head}.${claims}`), publicKey, Buffer.from(signature, 'base64url')))
  return JSON.parse(Buffer.from(claims, 'base64url'))
}

const fails = (work, code, message) => assert.rejects(async () => work(), error => {
  assert.equal(error.code, code, error.stack)
  assert.match(error.message, message)
  for (const secret of [privateKey.split('\n')[1].slice(24, 40), key.slice(6, 30), viewKey.slice(6, 30), 'hunter2']) assert.ok(!inspect(error).includes(secret), error.message)
  return true
})

/** A server in place of the tracker. */
async function listen (t, respond = response => response.end('{"accepted":true}')) {
  const posts = []
  const server = createServer(async (request, response) => {
    posts.push({ path: request.url, claims: claimsOf((await request.toArray()).join('')) })
    respond(response)
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.after(() => server.close().closeAllConnections())
  return { posts, tracker: `ws://127.0.0.1:${server.address().port}` }
}

test('a pass and its token have the documented claims', async () => {
  const { pass, token, ...rest } = await issue({ canWrite: true, address: ANNA.address.toUpperCase() })
  assert.deepEqual(rest, { version: 1, key, issuers: [rawOf(publicKey)] })
  const { iat, exp, ...claims } = claimsOf(pass)
  assert.equal(Math.round(1000 * exp) - Math.round(1000 * iat), 3_600_000)
  assert.deepEqual(claims, { aud: 'easypeers-pass', infohash, address: ANNA.address, write: true, user: ANNA.user })
  assert.deepEqual(claimsOf(token), { iat, exp, infohashes: [infohash], easypeers: { user: '7', write: true } })
  assert.ok((await issue({ user: { id: 'x'.repeat(503) } })).pass.length <= 1400)
})

test('a user is a viewer by default, and gets only the view key', async () => {
  for (const given of [key, ` ${key}\r\n`, viewKey]) {
    const text = await issue({ key: given })
    assert.deepEqual([text.key, claimsOf(text.pass).write, claimsOf(text.token).easypeers.write], [viewKey, false, false])
  }
  assert.notEqual((await issue({ key: await Issuer.newKey() })).key, (await issue({ key: await Issuer.newKey() })).key)
})

test('it needs nothing of Node', async () => {
  const web = { module: {}, crypto, TextEncoder, URL, atob, btoa }
  runInNewContext(readFileSync(require.resolve('easypeers/server'), 'utf8'), web)
  assert.equal((await issue({}, new web.module.exports.Issuer({ privateKey, tracker: 'ws://127.0.0.1' }))).key, viewKey)
})

test('PEM is read as files and environment variables have it', async () => {
  const [other, retired] = [newPair().publicKey, newPair().publicKey]
  const forms = [
    ...['\r\n', '\\n', '\\r\\n', ' ', '', '\n  '].map(end => pem => pem.replaceAll('\n', end)),
    ...['utf8', 'utf16le'].map(encoding => pem => Buffer.from(`\ufeff${pem}`, encoding)),
    pem => `\ufeff${pem}`, pem => JSON.stringify(pem), pem => `${retired.replace(/^/gm, '# ')}\n${pem}`
  ]
  for (const form of forms) {
    const { issuers } = await issue({}, issuerWith({ privateKey: form(privateKey), publicKeys: [form(other + publicKey)] }))
    assert.deepEqual(issuers, [publicKey, other].map(rawOf))
  }
})

test('a wrong key or URL is refused at once, and is not repeated', async () => {
  for (const [given, message] of [
    [publicKey, /"BEGIN PUBLIC KEY" instead.*tracker keygen/],
    [newPair('x25519').privateKey, /not an Ed25519 key/],
    [newPair('ec', { namedCurve: 'P-256' }).privateKey, /not an Ed25519 key/],
    [newPair('ed25519', {}, { cipher: 'aes-128-cbc', passphrase: 'hunter2' }).privateKey, /ENCRYPTED/],
    [privateKey.replace(/.{3}\n-----END/, '\n-----END'), /damaged/],
    [privateKey.slice(0, 90), /cut short/],
    [privateKey + newPair().privateKey, /has 2 keys/],
    ...[key, 'private.pem', ''].map(text => [text, /not PEM text/])
  ]) await fails(() => issuerWith({ privateKey: given }), 'bad_key', message)
  await fails(() => issuerWith({ publicKeys: [privateKey] }), 'bad_key', /publicKeys\[0\]/)
  for (const cut of [publicKey.slice(0, 60), publicKey.slice(27)]) await fails(() => issuerWith({ publicKeys: [publicKey + cut] }), 'bad_key', /cut short/)
  await fails(() => new Issuer(privateKey), 'invalid_argument', /an object like/)
  for (const options of [
    { privateKey: undefined }, { publicKeys: publicKey }, { publicKeys: Array.from({ length: 8 }, () => newPair().publicKey) },
    ...[undefined, 'localhost:3000', 'ws://me:hunter2@localhost', 'ws://[/?token=hunter2', privateKey].map(tracker => ({ tracker }))
  ]) await fails(() => issuerWith(options), 'invalid_argument', new RegExp(`^${Object.keys(options)}`))
  assert.equal(inspect(issuerWith(), { showHidden: true }), 'Issuer {}')
})

test('wrong arguments are named', async () => {
  for (const options of [
    { topic: undefined }, { address: key }, { key: Issuer.newKey() }, { canWrite: 'false' }, ...[0, 3601, NaN, '60'].map(ttl => ({ ttl })),
    ...[null, '7', {}, { id: 7 }, { id: '' }, { id: '\ud800' }, { id: '7', toJSON () {} }].map(user => ({ user }))
  ]) await fails(() => issue(options), 'invalid_argument', new RegExp(`^${Object.keys(options)}`))
  await fails(() => issue({ user: { id: 'ä'.repeat(252) } }), 'too_long', /513 bytes/)
  await fails(() => issue({ user: { id: '7', size: 1n } }), 'bad_value', /JSON/)
  for (const given of [key.slice(0, -1), key.replace('01', '02'), privateKey, viewKey]) await fails(() => issue({ key: given, canWrite: true }), 'bad_key', /^key/)
  for (const options of [undefined, {}, { userId: 7 }, { userId: '7', topic: null }]) await fails(() => issuerWith().remove(options), 'invalid_argument', /must be/)
})

test('a wrong name for the topic does not remove the user from every room', async t => {
  const { tracker, posts } = await listen(t)
  t.mock.method(console, 'warn', () => {})
  await fails(() => issuerWith({ tracker }).remove({ topic: undefined, userId: '7' }), 'invalid_argument', /"topic" is undefined, so nobody/)
  await fails(() => issuerWith({ tracker }).remove({ room: 'team', userId: '7' }), 'invalid_argument', /no option "room".*"topic"/)
  for (const name of ['Topic', 'topics', 'topic_name', 'topc', 'tpoic', 'roomId', 'chatroom', 'channel', 'swarm', 'infoHash', 'identifier']) {
    await fails(() => issuerWith({ tracker }).remove({ reason: 'spam', [name]: 'team', userId: '7' }), 'invalid_argument', new RegExp(`no option "${name}"`))
  }
  assert.deepEqual(posts, [])
})

test('an unknown option that names no room causes a warning, and the user is removed', async t => {
  const { tracker, posts } = await listen(t)
  const warn = t.mock.method(console, 'warn', () => {})
  await issuerWith({ tracker }).remove({ userId: '7', note: 'spam' })
  await issuerWith({ tracker }).remove({ userId: '8', reason: 'spam', by: 'admin', time: 1, token: 'a', userIdentifier: '8' })
  await issuerWith({ tracker }).remove({ userId: '9', topic: ANNA.topic, room: 'team' })
  assert.deepEqual(posts.map(({ claims }) => [claims.sub, claims.infohash]), [['7', undefined], ['8', undefined], ['9', infohash]])
  assert.match(warn.mock.calls[0].arguments[0], /there is no option "note"/)
})

test('a removal goes beside the store, and names its room if it has one', async t => {
  const { tracker, posts } = await listen(t)
  await issuerWith({ tracker }).remove({ userId: '7' })
  await issuerWith({ tracker: `${tracker}/peers/announce?token=hunter2` }).remove({ topic: ANNA.topic, userId: '7' })
  assert.deepEqual(posts, [
    { path: '/easypeers/removals', claims: { aud: 'easypeers-removal', iat: posts[0].claims.iat, sub: '7' } },
    { path: '/peers/easypeers/removals', claims: { aud: 'easypeers-removal', iat: posts[1].claims.iat, sub: '7', infohash } }
  ])
})

test('a removal voids exactly the passes before it, within one millisecond and across copies of the module', async t => {
  const { tracker, posts } = await listen(t)
  const remover = new (require('easypeers/server').Issuer)({ privateKey, tracker })
  const start = Date.now() + 3_600_000
  let now = start
  t.mock.method(Date, 'now', () => now)
  const offset = ({ iat }) => Math.round(1000 * iat) - start
  const passes = async () => [...new Set(await Promise.all(Array.from({ length: 100 }, async () => offset(claimsOf((await issue()).pass)))))]
  const [before, , after] = await Promise.all([passes(), remover.remove({ userId: '7' }), passes()])
  now -= 5000
  await remover.remove({ userId: '7' })
  assert.deepEqual([before, offset(posts[0].claims), after, offset(posts[1].claims), await passes()], [[0], 0, [1], 1, [2]])
  now = start - 3_600_000
  assert.deepEqual(await passes(), [-3_600_000], 'a clock that was far off is followed once it is corrected')
})

test('many removals take turns, and all fail together if the tracker hangs', async t => {
  let hangs = true
  const { tracker, posts } = await listen(t, response => hangs || response.end('{"accepted":true}'))
  const issuer = issuerWith({ tracker })
  const removeAll = () => Array.from({ length: 200 }, (_, id) => issuer.remove({ userId: String(id) }))
  await Promise.all(removeAll().map(removal => assert.rejects(removal, { code: 'timeout' })))
  assert.equal(posts.splice(0).length, 8)
  hangs = false
  await Promise.all(removeAll())
  assert.equal(new Set(posts.map(({ claims }) => claims.sub)).size, 200)
})

test('`remove` rejects unless the tracker confirms it', async t => {
  const says = (status, body, headers) => response => response.writeHead(status, headers).end(body)
  await Promise.all([
    [says(200, '<!doctype html>'), 'no_removals', /status 200.*option "tracker"/],
    [says(200, 'null'), 'no_removals', /status 200/],
    [says(404, 'not found'), 'no_removals', /let a proxy forward/],
    [says(301, '', { location: '/login' }), 'no_removals', /status 301/],
    [says(502, '{"accepted":true}'), 'unavailable', /call remove again/],
    [says(507, '{"code":"too_many_removals","message":"wait"}'), 'too_many_removals', /wait/],
    [response => response.destroy(), 'unreachable', /may still have access/],
    [() => {}, 'timeout', /10 s/],
    [response => response.write('{'), 'timeout', /10 s/]
  ].map(async ([respond, code, message]) => {
    const { tracker } = await listen(t, respond)
    await fails(() => issuerWith({ tracker: `${tracker}/?token=hunter2` }).remove({ userId: '7' }), code, message)
  }))
})

test('`members` names its room, and rejects unless it gets a list', async t => {
  const says = (status, body) => response => response.writeHead(status).end(body)
  const { tracker, posts } = await listen(t, says(200, '{"members":["7"]}'))
  const issuer = issuerWith({ tracker: `${tracker}/peers/announce` })
  assert.deepEqual(await issuer.members({ topic: ANNA.topic }), ['7'])
  for (const options of [undefined, ANNA.topic, {}, { topic: 7 }]) await fails(() => issuer.members(options), 'invalid_argument', /must be/)
  assert.deepEqual(posts, [{ path: '/peers/easypeers/members', claims: { aud: 'easypeers-members', iat: posts[0].claims.iat, infohash } }])

  await Promise.all([
    [says(200, '<!doctype html>'), 'tracker_refused', /status 200.*option "tracker"/],
    [says(404, 'not found'), 'tracker_refused', /release 0.2/],
    [says(401, '{"code":"tracker_refused","message":"wrong key"}'), 'tracker_refused', /wrong key/],
    [says(502, '{"members":[]}'), 'unavailable', /call members again/],
    [response => response.destroy(), 'unreachable', /members are unknown/]
  ].map(async ([respond, code, message]) => {
    const { tracker } = await listen(t, respond)
    await fails(() => issuerWith({ tracker: `${tracker}/?token=hunter2` }).members({ topic: ANNA.topic }), code, message)
  }))
})
