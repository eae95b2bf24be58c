// The API of the package with a stand-in for the mesh: what no browser is needed for.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { cleanName } from '../../../tracker/web/src/sanitise-names.js'

/** The page's own events, by name. */
const page = {}
globalThis.addEventListener = (name, tell) => { page[name] = tell }
const { define } = await import('../../../peer/js/api.js')

/** A peer whose neighbours take nothing. */
class Peer {
  static last
  left = 0

  constructor (topic, options, seed, listener) {
    this.tell = listener
    Peer.last = this
  }

  call (name, argument, body) { return name === 'broadcast' ? this.broadcast(body, argument ?? undefined) : this[name](argument, body) }
  checkChannel () {}
  finishHandlers () {}
  flushSilently () { return new Promise(() => {}) }
  close () { return new Promise(() => {}) }
  async leave () { this.left++ }
}

const Easypeers = define(Peer, 'ws://localhost:3000')

test('a listener that is called once does not take others with it', () => {
  const easypeers = new Easypeers('topic')
  const heard = []
  const listener = peer => heard.push(peer)
  easypeers.on('connect', listener).once('connect', listener)
  for (const peer of ['first', 'second']) Peer.last.tell('connect', peer)
  assert.deepEqual(heard, ['first', 'first', 'second'])
  easypeers.off('connect', listener)
  Peer.last.tell('connect', 'third')
  assert.equal(heard.length, 3)
})

test('a page that is left while its peer closes says goodbye', () => {
  const easypeers = new Easypeers('topic')
  easypeers.close()
  page.pagehide({ persisted: false })
  assert.equal(Peer.last.left, 1)
})

test('a message to hundreds of members goes to some of them at a time', async () => {
  const easypeers = new Easypeers('topic')
  const sent = []
  Peer.last.direct = async (address, data) => {
    sent.push(address)
    await new Promise(resolve => setImmediate(resolve))
    return { address, data: data[0] }
  }
  const addresses = Array.from({ length: 300 }, (_, at) => at.toString(16).padStart(40, '0'))
  const bytes = new Uint8Array([1])
  const receipts = easypeers.send(addresses, bytes)
  assert.ok(sent.length < 256, 'a peer refuses more than 256 at once')
  bytes[0] = 2
  assert.deepEqual(await receipts, addresses.map(address => ({ address, data: 1 })))
  assert.deepEqual(sent, addresses)
})

test('a message does not overtake an earlier one to many members, or a Blob that cannot be read', async () => {
  const easypeers = new Easypeers('topic')
  const addresses = Array.from({ length: 300 }, (_, at) => at.toString(16).padStart(40, '0'))
  const last = []
  Peer.last.direct = async (address, data) => { if (address === addresses.at(-1)) last.push(data) }
  const broken = Object.assign(new Blob([]), { arrayBuffer: () => Promise.reject(new Error('the file is gone')) })
  const sends = [easypeers.send(addresses, 'first'), easypeers.send(addresses.at(-1), broken), easypeers.send(addresses.at(-1), 'second')]
  await assert.rejects(sends[1], /the file is gone/)
  await Promise.allSettled(sends)
  assert.deepEqual(last, ['first', 'second'])
})

test('a channel reports a value that cannot be read, and goes on', () => {
  const heard = []
  new Easypeers('topic').channel('c').on('message', value => heard.push(value)).on('error', ({ code }) => heard.push(code))
  for (const value of ['first', 'second']) {
    Peer.last.tell('channel', { name: 'c', error: { code: 'bad_value', message: 'broken' } })
    Peer.last.tell('channel', { name: 'c', from: 'a'.repeat(40), binary: false, message: JSON.stringify(value) })
  }
  assert.deepEqual(heard, ['bad_value', 'first', 'bad_value', 'second'])
})

test('`close` warns of broadcasts that nobody has received', async t => {
  const warn = t.mock.method(console, 'warn', () => {})
  const easypeers = new Easypeers('topic')
  Peer.last.close = async () => {
    await Peer.last.leave()
    return ['the peer closes, but no other peer has received 2 of the messages']
  }
  await Promise.all([easypeers.close(), easypeers.close()])
  assert.deepEqual(warn.mock.calls.flatMap(call => call.arguments), ['easypeers: the peer closes, but no other peer has received 2 of the messages.'])
  assert.equal(Peer.last.left, 1)
})

test('many large messages in a row do not use up the memory', async () => {
  const easypeers = new Easypeers('topic')
  const copies = []
  Peer.last.broadcast = data => new Promise(resolve => copies.push({ size: data.length, resolve }))
  const data = new Uint8Array(2 ** 24)
  const sends = Array.from({ length: 100 }, () => easypeers.send(data).then(() => 'sent', error => error.message))
  const taken = copies.length
  assert.ok(taken * data.length <= 2 ** 27, `${taken} copies`)
  for (const { resolve } of copies.splice(0)) resolve()
  const outcomes = await Promise.all(sends)
  assert.equal(outcomes.filter(outcome => outcome === 'sent').length, taken)
  assert.equal(outcomes.at(-1), 'too many messages are waiting to be sent')
  easypeers.send(data)
  assert.equal(copies.length, 1, 'there is room again')
})

test('what is no message for somebody is not taken for options', async () => {
  const easypeers = new Easypeers('topic')
  const address = 'a'.repeat(40)
  Peer.last.broadcast = async (data, latest) => ['everybody', data, latest]
  Peer.last.direct = async (to, data) => ['direct', data]
  for (const data of [{ text: 'hi' }, {}, ['hi'], null, undefined, 7, new SharedArrayBuffer(1)]) {
    assert.throws(() => easypeers.send(address, data), TypeError)
  }
  assert.deepEqual(await easypeers.send(address, 'hi'), ['direct', 'hi'])
  assert.deepEqual(await easypeers.send('hi', undefined), ['everybody', 'hi', undefined])
  assert.deepEqual(await easypeers.send('hi', {}), ['everybody', 'hi', undefined])
  assert.deepEqual(await easypeers.send('hi', { latest: 'key' }), ['everybody', 'hi', 'key'])
  assert.throws(() => easypeers.send('hi', { latest: 7 }), TypeError)
})

test('a message that is too large is refused before it is copied, and large ones go to few at a time', async () => {
  const easypeers = new Easypeers('topic')
  await assert.rejects(easypeers.send(new Uint8Array(2 ** 24 + 1)), /larger than/)
  let [now, most] = [0, 0]
  Peer.last.direct = async () => {
    most = Math.max(most, ++now)
    await new Promise(resolve => setImmediate(resolve))
    now--
  }
  const addresses = Array.from({ length: 10 }, (_, at) => at.toString(16).padStart(40, '0'))
  await easypeers.send(addresses, new Uint8Array(2 ** 24))
  assert.equal(most, 4)
})

test('a name has no invisible characters', () => {
  for (const name of ['Anna', 'An\u200bna', 'An\u200dna', 'Anna\u3164', '\u202eAnna', 'Anna\u00a0', 'Ａnna']) assert.equal(cleanName(name), 'Anna')
  assert.equal(cleanName('\u200b'), '')
  for (const name of ['Zoë 🦊', 'علی\u200cرضا', '👩\u200d💻']) assert.equal(cleanName(name), name)
  assert.ok(cleanName('\ufdfa'.repeat(40)).length <= 40)
})
