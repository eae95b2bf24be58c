// Every code of docs/errors.md comes from its real cause: here, with real trackers and Node peers, or in the test that ELSEWHERE names.
// The causes mostly wait for timeouts, so they run side by side.
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { createHmac, generateKeyPairSync } from 'node:crypto'
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { mkdir, rename, rm, writeFile } from 'node:fs/promises'
import { createRequire } from 'node:module'
import path from 'node:path'
import { after, describe, test } from 'node:test'
import { promisify } from 'node:util'
import { hex20, install, running, standIn, startTracker, until } from '../harness.mjs'
import { withoutAddon } from '../project.mjs'
import { startReverseProxy } from '../proxy.mjs'

if (standIn || running) process.exit()

const folder = await install()
const bare = await withoutAddon(folder, 'bare')
const [Easypeers, WithoutAddon] = [folder, bare].map(place => createRequire(`${place}/`)('easypeers'))
const [SECRET, secretFile] = [hex20(), path.join(folder, 'token-key')]
await writeFile(secretFile, SECRET)
const { Issuer } = createRequire(`${folder}/`)('easypeers/server')
const [pair, publicFile] = [generateKeyPairSync('ed25519'), path.join(folder, 'public.pem')]
await writeFile(publicFile, pair.publicKey.export({ type: 'spki', format: 'pem' }))
const issuerAt = ({ ws }, { privateKey } = pair) => new Issuer({ privateKey: privateKey.export({ type: 'pkcs8', format: 'pem' }), tracker: ws })
after(() => rm(folder, { recursive: true }))

/** The tracker takes a token until a minute after its expiry. */
function sign (seconds, claims) {
  const parts = [{ alg: 'HS256' }, { exp: Math.ceil(Date.now() / 1000) + seconds, ...claims }]
  const text = parts.map(part => Buffer.from(JSON.stringify(part)).toString('base64url')).join('.')
  return `${text}.${createHmac('sha256', SECRET).update(text).digest('base64url')}`
}

/** What a cause works with. Everything ends with its test. */
function stage (t) {
  const [topic, peers, servers] = [hex20(), [], []]
  t.after(async () => {
    await Promise.all(peers.map(peer => peer.close()))
    for (const server of servers.reverse()) await server.stop()
  })
  return {
    topic,
    async tracker (args = [], port = 0) {
      const tracker = await startTracker({ port, args: ['--no-stun', ...args] })
      let stopped
      servers.push({ ...tracker, port: new URL(tracker.ws).port, stop: () => stopped ??= tracker.stop() })
      return servers.at(-1)
    },
    async proxy (tracker, habits) {
      servers.push(await startReverseProxy(tracker, habits))
      return servers.at(-1)
    },
    /** A UDP port that swallows everything. */
    async blackHole () {
      const socket = createSocket('udp4')
      await once(socket.bind(0, '127.0.0.1'), 'listening')
      servers.push({ stop: () => socket.close() })
      return socket.address().port
    },
    /** The peer's errors are in its `errors`. */
    join ({ ws }, options, Kind = Easypeers) {
      const peer = Object.assign(new Kind(topic, { trackers: ws, iceServers: [], ...options }), { errors: [] })
      peers.push(peer.on('error', error => peer.errors.push(error)))
      return peer
    },
    async login ({ ws }, pass) {
      const peer = Object.assign(await Easypeers.login(topic, { trackers: ws, iceServers: [], pass }), { errors: [] })
      peers.push(peer.on('error', error => peer.errors.push(error)))
      return peer
    },
    /** Two peers that know each other. The first is the host. */
    async pair (tracker, first, second = first) {
      const host = this.join(tracker, first)
      await host.joined()
      const guest = this.join(tracker, second)
      await until('they meet', () => host.members().length > 0 && guest.members().length > 0)
      return [host, guest]
    }
  }
}

const has = (peer, code) => until(`the status is ${code}`, () => peer.status().code === code)

async function reports (peer, code, message = /./) {
  const error = await until(`the error ${code}`, () => peer.errors.find(error => error.code === code), 120_000)
    .catch(failure => assert.fail(`${failure.message}, but ${JSON.stringify(peer.status())}`))
  assert.match(error.message, message)
  return error.message
}

/** The code with which the first of these promises fails. */
const firstFailure = promises => Promise.all(promises).then(() => 'none', ({ code }) => code)

/** The refusal that a kept state reports after a write. */
async function storeError (peer, value = 1) {
  const state = peer.state('board', { keep: true })
  const failed = new Promise(resolve => state.on('error', resolve))
  state.set('key', value)
  return (await failed).code
}

/** Runs a program without the addon, and returns its output. `thread` runs first in the thread of its peers. */
async function runBare (program, { thread = '', env } = {}) {
  const [preload, main] = ['preload.cjs', 'main.cjs'].map(name => path.join(bare, `${hex20()}-${name}`))
  await writeFile(preload, `if (!require('node:worker_threads').isMainThread) { ${thread} }`)
  await writeFile(main, `const Easypeers = require('easypeers')\n${program}`)
  const options = { env: { ...process.env, NODE_OPTIONS: `--require ${preload}`, ...env }, timeout: 120_000 }
  return (await promisify(execFile)(process.execPath, [main], options)).stdout
}

/** Each name starts with the codes that its test produces. */
const CAUSES = {
  async 'connecting, alone, linking, connected, few_links, closed: a room fills, and a peer leaves' (on) {
    const tracker = await on.tracker()
    const first = on.join(tracker)
    assert.equal(first.status().code, 'connecting')
    await has(first, 'alone')
    const codes = []
    const second = on.join(tracker).on('state', ({ code }) => codes.push(code))
    await until('it is connected', () => codes.includes('connected'))
    assert.ok(codes.includes('linking'), codes.join())
    const picky = on.join(tracker, { allow: address => address === first.address })
    await has(picky, 'few_links')
    await second.close()
    assert.equal(second.status().code, 'closed')
  },

  async 'no_tracker: it stops, for a member and for a peer that joins' (on) {
    const tracker = await on.tracker()
    const [member] = await on.pair(tracker)
    await tracker.stop()
    const peers = [member, on.join(tracker), on.join(tracker, {}, WithoutAddon)]
    for (const peer of peers) await reports(peer, 'no_tracker', /Check that the tracker runs/)
  },

  async 'no_tracker: a proxy lacks the header Upgrade, or the path' (on) {
    const tracker = await on.tracker()
    const [plain, narrow] = [await on.proxy(tracker, { upgrades: false }), await on.proxy(tracker, { forwards: () => false })]
    await Promise.all([Easypeers, WithoutAddon].flatMap(Kind => [[plain, /200.*Upgrade/], [narrow, /404.*check the URL/]].map(async ([proxy, words]) => {
      assert.doesNotMatch(await reports(on.join(proxy, {}, Kind), 'no_tracker', words), /that the tracker runs/)
    })))
  },

  async 'no_tracker: Node without the addon does not know the authority' (on) {
    const authority = path.join(folder, 'authority.pem')
    const tracker = await on.tracker(['--tls-self-signed', authority])
    const message = await reports(on.join(tracker, {}, WithoutAddon), 'no_tracker', /certificate is not trusted.*NODE_EXTRA_CA_CERTS/)
    assert.doesNotMatch(message, /that the tracker runs/)
    const program = `const peer = new Easypeers('room', { trackers: '${tracker.ws}' })
      peer.joined().then(() => console.log(peer.status().code)).then(() => peer.close())`
    assert.equal(await runBare(program, { env: { NODE_EXTRA_CA_CERTS: authority } }), 'alone\n')
  },

  async 'tracker_refused, token_failed: at the start, and when the token of a member expires' (on) {
    const tracker = await on.tracker(['--token-key', secretFile])
    const faults = [['tracker_refused', () => `${sign(600).slice(0, -8)}AAAAAAAA`, /signature does not match/], ['token_failed', () => { throw new Error('logged out') }, /logged out/]]
    await Promise.all(faults.map(async ([code, fault, words]) => {
      let token = () => sign(-52)
      const member = on.join(tracker, { token: () => token() })
      await member.joined()
      token = fault
      for (const peer of [on.join(tracker, { token }), on.join(tracker, { token }, WithoutAddon), member]) {
        const message = await reports(peer, code, words)
        if (code === 'tracker_refused') assert.doesNotMatch(message, /no tracker reached/)
      }
    }))
  },

  async 'pass_failed, removed, tracker_refused: a route returns HTML, a pass expires, a user is removed, and the tracker has another key' (on) {
    const [tracker, key] = [await on.tracker(['--token-key', publicFile]), await Issuer.newKey()]
    await assert.rejects(on.login(tracker, () => '<!doctype html>'), { code: 'pass_failed' })
    const onlyOnce = (id, ttl, calls = 0) => request => calls++ ? assert.fail('logged out') : issuerAt(tracker).pass({ ...request, key, user: { id }, ttl })
    await reports(await on.login(tracker, onlyOnce('7', 5)), 'pass_failed')
    const member = await on.login(tracker, onlyOnce('8'))
    await member.joined()
    await issuerAt(tracker).remove({ userId: '8' })
    await reports(member, 'removed')
    const stranger = issuerAt(tracker, generateKeyPairSync('ed25519'))
    await reports(await on.login(tracker, request => stranger.pass({ ...request, key, user: { id: '9' } })), 'tracker_refused')
  },

  async 'bad_removal, no_removals, unreachable: the tracker has another key or none, a proxy lacks the path, or the tracker has stopped' (on) {
    const tracker = await on.tracker(['--token-key', publicFile])
    const fails = (issuer, code) => assert.rejects(issuer.remove({ userId: '7' }), { code })
    await fails(issuerAt(tracker, generateKeyPairSync('ed25519')), 'bad_removal')
    await fails(issuerAt(await on.tracker()), 'bad_removal')
    await fails(issuerAt(await on.proxy(tracker, { forwards: () => false })), 'no_removals')
    await tracker.stop()
    await fails(issuerAt(tracker), 'unreachable')
  },

  async 'tracker_refused: the issuer asks for the members at a tracker with another key, or a proxy lacks the path' (on) {
    const tracker = await on.tracker(['--token-key', publicFile])
    for (const issuer of [issuerAt(tracker, generateKeyPairSync('ed25519')), issuerAt(await on.proxy(tracker, { forwards: () => false }))]) {
      await assert.rejects(issuer.members({ topic: 'team' }), { code: 'tracker_refused' })
    }
  },

  async 'identity_in_use: for a second peer, and for a member whose place it has taken' (on) {
    const tracker = await on.tracker()
    const member = on.join(tracker)
    await member.joined()
    const twin = on.join(tracker, { identity: member.identity })
    await reports(twin, 'identity_in_use')
    await member.pauseTrackers()
    await has(twin, 'alone')
    await member.resumeTrackers()
    await reports(member, 'identity_in_use')
  },

  async 'password_mismatch: on both sides' (on) {
    const tracker = await on.tracker()
    const member = on.join(tracker, { key: Easypeers.newKey() })
    await member.joined()
    for (const peer of [on.join(tracker, { key: Easypeers.newKey() }), member]) await reports(peer, 'password_mismatch')
  },

  async 'link_failed: UDP is dropped and there is no fallback, on both sides' (on) {
    const hole = await on.blackHole()
    const change = text => text.replace(/( (?:udp|tcp) \d+ )\S+ \d+ typ/gi, `$1127.0.0.1 ${hole} typ`)
    const proxy = await on.proxy(await on.tracker(['--fallback-budget', '0']), { change })
    const member = on.join(proxy)
    await member.joined()
    for (const peer of [on.join(proxy), member]) await reports(peer, 'link_failed', /\/check/)
  },

  async 'link_failed: a proxy forwards only /announce, and the doctor says so too' (on) {
    const proxy = await on.proxy(await on.tracker(), { forwards: path => path === '/announce' })
    const [announce, options] = [{ ws: `${proxy.ws}/announce` }, { transports: ['websocket'] }]
    const member = on.join(announce, options)
    await member.joined()
    for (const peer of [on.join(announce, options), member]) await reports(peer, 'link_failed', /\/link: HTTP error: 404/)
    const program = path.resolve(import.meta.dirname, '..', process.env.PEER_BIN || '../../target/debug/peer')
    await assert.rejects(promisify(execFile)(program, [on.topic, '--doctor', '--json', '--no-stun', '--tracker', announce.ws]), ({ code, stdout }) => {
      const { verdict, text } = JSON.parse(stdout).checks.find(({ check }) => check === 'fallback')
      return code === 1 && verdict === 'failed' && text.includes('404')
    })
  },

  async 'no_network: the tracker has lost its fallback, for a member and for a peer that joins' (on) {
    const [first, options] = [await on.tracker(), { transports: ['websocket'] }]
    const [member] = await on.pair(first, options)
    await first.stop()
    const second = await on.tracker(['--fallback-budget', '0'], first.port)
    for (const peer of [on.join(second, options), member]) await reports(peer, 'no_network', /--fallback-budget/)
  },

  async 'wrong_clock: on both sides' (on) {
    const tracker = await on.tracker()
    const member = on.join(tracker)
    await member.joined()
    const output = runBare(`const peer = new Easypeers('${on.topic}', { trackers: '${tracker.ws}' })
      const unlinked = new Promise(resolve => peer.once('disconnect', resolve))
      peer.once('error', ({ code }) => unlinked.then(() => peer.close(), console.log(code)))`, { thread: 'const { now } = Date; Date.now = () => now() + 3_600_000' })
    await reports(member, 'wrong_clock', /60 min behind/)
    await member.close()
    assert.equal(await output, 'wrong_clock\n')
  },

  async 'wrong_clock: a smaller difference is only a warning' (on) {
    const tracker = await on.tracker()
    const member = on.join(tracker)
    await member.joined()
    const output = await runBare(`const peer = new Easypeers('${on.topic}', { trackers: '${tracker.ws}' })
      console.warn = text => { console.log(peer.status().code, text); peer.close() }`, { thread: 'const { now } = Date; Date.now = () => now() + 100_000' })
    assert.match(output, /^(connected|few_links) easypeers: the clock here is \d+ s ahead of that of other peers, which works up to five minutes\.\n$/)
    assert.deepEqual(member.errors, [])
  },

  async 'invalid_argument: a host timeout that is too short to be safe' (on) {
    const tracker = await on.tracker()
    assert.throws(() => on.join(tracker, { hostTimeout: 1999 }), { code: 'invalid_argument', message: /hostTimeout must be a whole number from 2000/ })
    await on.join(tracker, { hostTimeout: 2000 }).joined()
  },

  async 'invalid_argument, bad_value, too_long, bad_key, read_only, to_self, foreign_address, unsupported: wrong arguments' (on) {
    const tracker = await on.tracker()
    const peer = on.join(tracker, { key: Easypeers.newKey() })
    const state = peer.state('board')
    assert.throws(() => on.join(tracker, { key: null }), { code: 'invalid_argument' })
    assert.throws(() => state.set('picture', Uint8Array.of(1)), { code: 'bad_value', message: /states.* hold no bytes/ })
    await assert.rejects(peer.channel('chat').send({ picture: Uint8Array.of(1) }), { code: 'bad_value', message: /Send bytes as the value itself/ })
    assert.throws(() => state.set('k'.repeat(256), 1), { code: 'too_long' })
    assert.throws(() => on.join(tracker, { key: peer.viewKey.slice(0, -1) }), { code: 'bad_key' })
    assert.throws(() => on.join(tracker, { key: peer.viewKey }).state('board').set('key', 1), { code: 'read_only' })
    await assert.rejects(peer.send(peer.address, 'hello'), { code: 'to_self' })
    assert.throws(() => on.join(tracker, { address: hex20() }), { code: 'foreign_address' })
    assert.throws(() => on.join(tracker, { transports: ['webrtc'] }, WithoutAddon), { code: 'unsupported' })
  },

  async 'not_connected, aborted, closed: nobody is there' (on) {
    const peer = on.join(await on.tracker())
    await assert.rejects(peer.ready({ signal: AbortSignal.timeout(1) }), { code: 'aborted' })
    await assert.rejects(peer.send('anybody?'), { code: 'not_connected' })
    await peer.close()
    await assert.rejects(peer.send('too late'), { code: 'closed' })
  },

  async 'too_fast: broadcasts pile up behind the rate limit' (on) {
    const [sender, receiver] = await on.pair(await on.tracker(), { rate: { perSecond: 1, burst: 1 } })
    // Each counts as 1 KiB.
    assert.equal(await firstFailure(Array.from({ length: 66_000 }, () => sender.send('x'))), 'too_fast')
    await receiver.close()
  },

  async 'not_received: the network stops in the middle of a broadcast' (on) {
    let isStalled = false
    const proxy = await on.proxy(await on.tracker(), { change: data => isStalled && typeof data !== 'string' ? undefined : data })
    const [sender] = await on.pair(proxy, { transports: ['websocket'] })
    isStalled = true
    await sender.send(new Uint8Array(100_000))
    await assert.rejects(sender.flush(), { code: 'not_received' })
    isStalled = false
  },

  async 'no_handler, handler_failed, timeout, too_many_requests, left, unreachable, not_host, alone: requests and the host' (on) {
    const [host, guest] = await on.pair(await on.tracker())
    host.handle('book', () => { throw new Error('Seat 12 is taken') })
    host.handle('wait', () => new Promise(() => {}))
    await assert.rejects(guest.request('host', 'unknown'), { code: 'no_handler' })
    await assert.rejects(guest.request('host', 'book'), { code: 'handler_failed', reason: 'Seat 12 is taken' })
    await assert.rejects(guest.request('host', 'wait', null, { timeout: 100 }), { code: 'timeout' })
    await assert.rejects(guest.request(hex20(), 'book'), { code: 'unreachable' })
    await assert.rejects(guest.resign(), { code: 'not_host' })
    const open = Array.from({ length: 1025 }, () => guest.request(host.address, 'wait'))
    assert.equal(await firstFailure(open), 'too_many_requests')
    await host.close()
    await assert.rejects(open[0], { code: 'left' })
    await until('the guest is the host', () => guest.isHost)
    await assert.rejects(guest.resign(), { code: 'alone' })
  },

  async 'no_host: only a viewer is there' (on) {
    const tracker = await on.tracker()
    const writer = on.join(tracker, { key: Easypeers.newKey() })
    await writer.close()
    const viewer = on.join(tracker, { key: writer.viewKey })
    await viewer.joined()
    await assert.rejects(viewer.request('host', 'book', null, { timeout: 1000 }), { code: 'no_host' })
  },

  async 'no_store: the tracker has none, or the URL leads to another server' (on) {
    const tracker = await on.tracker()
    const load = server => on.join(server).state('board', { keep: true }).on('error', () => {}).loaded
    await assert.rejects(load(tracker), { code: 'no_store', message: /start it with --store/ })
    await assert.rejects(load(await on.proxy(tracker, { forwards: () => false })), { code: 'no_store', message: /Set "trackers"/ })
  },

  async 'bad_token, forbidden: the store refuses a token' (on) {
    const tracker = await on.tracker(['--token-key', secretFile, '--store', path.join(folder, 'tokens.db')])
    assert.equal(await storeError(on.join(tracker, { token: () => sign(-100) })), 'bad_token')
    assert.equal(await storeError(on.join(tracker, { token: () => sign(600, { infohashes: [hex20()] }) })), 'forbidden')
  },

  async 'address_full: a client that is not on loopback has used its allowance' (on) {
    const tracker = await on.tracker(['--store', path.join(folder, 'allowance.db'), '--store-max-per-address', '64KiB', '--trusted-proxy', '127.0.0.1'])
    const proxy = await on.proxy(tracker, { headers: { 'x-forwarded-for': '192.0.2.7' } })
    assert.equal(await storeError(on.join(proxy), Array.from({ length: 5000 }, hex20)), 'address_full')
  },

  async "unavailable: the store's file was moved" (on) {
    const file = path.join(folder, 'moved.db')
    const tracker = await on.tracker(['--store', file])
    await rename(file, `${file}.away`)
    assert.equal(await storeError(on.join(tracker)), 'unavailable')
    await rename(`${file}.away`, file)
  },

  async 'exists, changed, busy: files' (on) {
    const [sender, receiver] = await on.pair(await on.tracker())
    const [target, source] = [path.join(folder, 'downloads'), path.join(folder, 'report.txt')]
    await mkdir(target)
    await Promise.all([writeFile(path.join(target, 'report.txt'), 'old'), writeFile(source, 'new')])
    receiver.once('file', offer => offer.accept(target).catch(() => {}))
    await assert.rejects(sender.sendFile(receiver.address, source).done, { code: 'exists' })
    receiver.once('file', offer => writeFile(source, 'another text').then(() => offer.accept()).catch(() => {}))
    await assert.rejects(sender.sendFile(receiver.address, source).done, { code: 'changed' })
    receiver.on('file', () => {})
    assert.equal(await firstFailure(Array.from({ length: 65 }, () => sender.sendFile(receiver.address, new Blob(['x'])).done)), 'busy')
  }
}

/** The codes whose causes need a browser, Yjs or a misbehaving peer, by the file that has them. */
const ELSEWHERE = {
  'tests/browser/documents/keep.test.mjs': ['wrong_secret', 'document_full', 'store_full', 'bad_record'],
  'tests/browser/documents/documents.test.mjs': ['deleted', 'diverged'],
  'tests/browser/rooms/catching-up.test.mjs': ['listener_failed'],
  'tests/browser/media/files.test.mjs': ['rejected', 'cancelled', 'bad_name', 'disk_full', 'io'],
  'tests/browser/media/media.test.mjs': ['ended', 'network'],
  'tests/browser/access/server.test.mjs': ['too_many_removals'],
  'tests/browser/compat.test.mjs': ['not_for_v1'],
  'tests/browser/releases/versions.test.mjs': ['other_version'],
  'peer/easypeers/src/files/tests.rs': ['corrupt']
}

const read = file => readFileSync(new URL(`../../../${file}`, import.meta.url), 'utf8')

test('every code of the manual has a test', () => {
  const documented = new Set([...read('docs/errors.md').matchAll(/^\| `(\w+)` \|/gm)].map(([, code]) => code))
  const tested = new Set([...Object.keys(CAUSES).flatMap(name => name.split(':')[0].split(', ')), ...Object.values(ELSEWHERE).flat()])
  assert.deepEqual([...tested].sort(), [...documented].sort())
  for (const [file, codes] of Object.entries(ELSEWHERE)) for (const code of codes) assert.match(read(file), new RegExp(`['"]${code}['"]`), file)
})

for (const isBusy of [false, true]) {
  describe(isBusy ? 'a cause that keeps this process busy' : 'causes that wait', { concurrency: 6 }, () => {
    const causes = Object.entries(CAUSES).filter(([name]) => name.startsWith('too_fast') === isBusy)
    for (const [name, cause] of causes) test(name, { timeout: 240_000 }, t => cause(stage(t)))
  })
}
