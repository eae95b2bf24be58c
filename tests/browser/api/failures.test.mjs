// A peer that cannot reach its room says so once: with the event `error`, or else on the console. token.test.mjs has refused tokens in a browser.
import assert from 'node:assert/strict'
import { createHmac } from 'node:crypto'
import { on, once } from 'node:events'
import { rm, writeFile } from 'node:fs/promises'
import { createRequire } from 'node:module'
import path from 'node:path'
import { after, before, describe, test } from 'node:test'
import { runInThisContext } from 'node:vm'
import { pEvent } from 'p-event'
import { Failures } from '../../../peer/js/status-failures.js'
import { hex20, install, running, standIn, startTracker, until } from '../harness.mjs'

describe('the rules', () => {
  function watch (t) {
    t.mock.timers.enable({ apis: ['setTimeout'] })
    const codes = []
    const failures = new Failures(({ code }) => codes.push(code))
    /** The peer has this status for so many milliseconds. */
    const stay = (code, time = 0) => {
      failures.note(code && { code, reason: 'a reason', links: code === 'connected' ? 1 : 0 })
      t.mock.timers.tick(time)
    }
    return { codes, failures, stay }
  }

  test('a short outage is no error, and a long one is one, however often the peer tries', t => {
    const { codes, stay } = watch(t)
    stay('no_tracker', 4999)
    stay('connected', 60_000)
    assert.deepEqual(codes, [])
    for (const code of ['no_tracker', 'no_tracker', 'connecting', 'no_tracker', 'no_tracker']) stay(code, 3000)
    assert.deepEqual(codes, ['no_tracker'])
  })

  test('another cause is reported too, and the same one again after a recovery', t => {
    const { codes, stay } = watch(t)
    for (const code of ['token_failed', 'tracker_refused', 'token_failed', 'alone', 'tracker_refused']) stay(code)
    assert.deepEqual(codes, ['token_failed', 'tracker_refused', 'tracker_refused'])
  })

  test('a peer that is paused or closed meanwhile reports nothing', t => {
    const { codes, stay } = watch(t)
    for (const end of [undefined, 'closed']) {
      stay('no_tracker', 4000)
      stay(end, 60_000)
    }
    assert.deepEqual(codes, [])
  })

  test('failed links are reported when they last, and at once if the peer becomes the host for lack of them', t => {
    const { codes, failures, stay } = watch(t)
    stay('link_failed', 4999)
    stay('linking')
    failures.onHost()
    assert.deepEqual(codes, [])
    stay('link_failed', 5000)
    assert.deepEqual(codes, ['link_failed'])
    for (const code of ['connected', 'linking', 'link_failed']) stay(code)
    failures.onHost()
    assert.deepEqual(codes, ['link_failed', 'link_failed'])
  })

  test('a peer that replaces a silent host reports its lost link only if that status lasts', t => {
    const { codes, failures, stay } = watch(t)
    const replaceHost = statusTime => {
      for (const code of ['connected', 'link_failed', 'link_failed']) stay(code)
      failures.onHost()
      stay('link_failed', statusTime)
      stay('alone', 60_000)
    }
    replaceHost(4999)
    assert.deepEqual(codes, [])
    replaceHost(5000)
    assert.deepEqual(codes, ['link_failed'])
  })
})

describe('in Node', { skip: standIn || running ? 'needs trackers of its own' : false, timeout: 120_000 }, () => {
  let folder, Easypeers

  before(async () => {
    folder = await install()
    Easypeers = createRequire(`${folder}/`)('easypeers')
  })
  after(() => rm(folder, { recursive: true }))

  /** A peer that the test closes. With `listens`, its errors are in `errors`. */
  function join (t, topic, options, listens = true) {
    const peer = new Easypeers(topic, { iceServers: [], ...options })
    const errors = []
    if (listens) peer.on('error', error => errors.push(error))
    t.after(() => peer.close())
    return { peer, errors }
  }

  async function tracker (t, options) {
    const started = await startTracker(options)
    t.after(started.stop)
    return started.ws
  }

  test('a wrong password and a wrong key give an error, and no warning', async t => {
    const [warn, trackers] = [t.mock.method(console, 'warn', () => {}), await tracker(t)]
    for (const secrets of [[{ password: 'right' }, { password: 'wrong' }], [{ key: Easypeers.newKey() }, { key: Easypeers.newKey() }]]) {
      const topic = hex20()
      const pair = secrets.map(secret => join(t, topic, { trackers, ...secret }))
      await until('both know', () => pair.every(({ errors }) => errors.length > 0))
      for (const { errors } of pair) assert.deepEqual(errors.map(({ code }) => code), ['password_mismatch'])
    }
    assert.equal(warn.mock.callCount(), 0)
  })

  test('a peer that has only the identifier stays out, and both errors name the identifier', async t => {
    const trackers = await tracker(t)
    const [anna, ben] = [join(t, hex20(), { trackers }), join(t, hex20(), { trackers })]
    ben.peer.identifier = anna.peer.identifier
    await until('both know', () => anna.errors.length > 0 && ben.errors.length > 0)
    for (const { peer, errors: [error] } of [anna, ben]) {
      assert.equal(error.code, 'password_mismatch')
      assert.match(error.message, /only the identifier.*same topic.*same password or key\.$/)
      assert.doesNotMatch(error.message, /Check that/)
      assert.equal(peer.wireCount, 0)
    }
  })

  test('a refused token names the tracker and its reason, but not the token', async t => {
    const key = path.join(folder, 'key')
    await writeFile(key, hex20())
    const trackers = await tracker(t, { args: ['--token-key', key] })
    const [error] = await once(join(t, hex20(), { trackers: `${trackers}/?token=SECRET` }, false).peer, 'error')
    assert.equal(error.code, 'tracker_refused')
    assert.ok(error.message.includes(trackers) && /token is not valid here/.test(error.message) && !/SECRET/.test(error.message), error.message)
  })

  test('the option token is asked again after it has thrown, after a token for another room, and quietly after an expiry', async t => {
    const [key, secret] = [path.join(folder, 'key'), hex20()]
    await writeFile(key, secret)
    const trackers = await tracker(t, { args: ['--token-key', key] })
    const sign = (seconds, claims) => {
      const parts = [{ alg: 'HS256' }, { exp: Math.ceil(Date.now() / 1000) + seconds, ...claims }]
      const text = parts.map(part => Buffer.from(JSON.stringify(part)).toString('base64url')).join('.')
      return `${text}.${createHmac('sha256', secret).update(text).digest('base64url')}`
    }
    const thrown = new Error('logged out')
    // The tracker takes a token until a minute after its expiry.
    const answers = [() => { throw thrown }, () => sign(600, { infohashes: [hex20()] }), () => sign(-55)]
    let calls = 0
    const topic = hex20()
    const { peer, errors } = join(t, topic, { trackers, token: () => answers[calls]() })
    peer.on('error', () => calls++)
    await until('it has joined', () => peer.status().code === 'alone')
    assert.deepEqual(errors.map(({ code, cause }) => [code, cause]), [['token_failed', thrown], ['tracker_refused', undefined]])
    const codes = []
    peer.on('state', ({ code }) => codes.push(code))
    answers[calls] = t.mock.fn(() => sign(600))
    await until('the token is renewed', () => answers[calls].mock.callCount())
    await once(join(t, topic, { trackers, token: () => sign(600) }).peer, 'join')
    assert.ok(!codes.includes('no_tracker'), codes.join())
  })

  test('the option token gets the URL, the topic and the address', async t => {
    const [trackers, topic, token] = [await tracker(t), hex20(), t.mock.fn(() => '')]
    const { peer } = join(t, topic, { trackers, token })
    await peer.joined()
    assert.deepEqual(token.mock.calls[0].arguments, [trackers, { topic, address: peer.address }])
  })

  test('a tracker that is down gives one warning, and the helpers of node:events and p-event wait until it is back', async t => {
    const warn = t.mock.method(console, 'warn', () => {})
    const { ws: trackers, stop } = await startTracker()
    await stop()
    const topic = hex20()
    const paused = join(t, hex20(), { trackers })
    await paused.peer.pauseTrackers()
    const { peer } = join(t, topic, { trackers }, false)
    const [joining, messages] = [once(peer, 'join'), on(peer, 'message')]
    const waiting = pEvent(peer, 'join')
    // Deno's node:events is the same code under another file name.
    const onceOfDeno = runInThisContext(`(function once (peer, reject) {
      const errorListener = error => reject(error)
      peer.once('error', errorListener)
    })`, { filename: 'ext:deno_node/_events.mjs' })
    onceOfDeno(peer, assert.ifError)
    // The helpers' listeners have names like this one.
    const errorHandler = error => heard.push(error.code)
    const heard = []
    const other = join(t, topic, { trackers }, false).peer.on('error', errorHandler)
    await until('both have said it', () => warn.mock.callCount() > 0 && heard.length > 0)
    await tracker(t, { port: new URL(trackers).port })
    assert.equal((await joining)[0].address, other.address)
    assert.equal((await waiting).address, other.address)
    await other.send(peer.address, 'back')
    assert.equal((await messages.next()).value[0].message, 'back')
    const warnings = warn.mock.calls.map(call => call.arguments[0])
    assert.deepEqual([warnings.length, heard, paused.errors], [1, ['no_tracker'], []])
    assert.ok(warnings[0].includes(trackers) && /^easypeers: no_tracker: .*Check that the tracker runs/.test(warnings[0]), warnings[0])
  })
})
