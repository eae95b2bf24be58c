// Being in, the host and shared states, in a page and in Node. The other end is always the other of the two.
/* global easypeers, got, codeOf */
import assert from 'node:assert/strict'
import { after, afterEach, before, test } from 'node:test'
import { Lab, hex20, standIn, until } from '../harness.mjs'

const skip = standIn ? 'the stand-in serves no peer' : false
const lab = new Lab()
if (!skip) {
  before(() => lab.start({ args: ['--no-stun'] }))
  afterEach(() => lab.clean())
  after(() => lab.stop())
}

const kinds = { page: (...args) => lab.browserPeer(...args), Node: (...args) => lab.nodePeer(...args) }

async function start (kind, topic, options) {
  const peer = await kinds[kind](topic, options)
  peer.run = (...args) => peer.page.evaluate(...args)
  await peer.run(async () => {
    globalThis.got = []
    globalThis.codeOf = call => (async () => call())().then(() => 'no error', error => error.code)
    easypeers.handle('move', (square, { from }) => {
      if (square === 0) return [easypeers.self.name, from]
      throw Object.assign(new Error('taken'), [{ code: 'taken', data: { square } }, { code: 7, data: 1n }, { code: 'big', data: 'x'.repeat(5000) }, {}][square - 1])
    })
    await easypeers.joined()
  })
  return peer
}

for (const [kind, other] of [['page', 'Node'], ['Node', 'page']]) {
  test(`a host in ${kind} answers, shares its state and leaves`, { skip, timeout: 180_000 }, async () => {
    const topic = hex20()
    const ann = await start(kind, topic, { name: 'Ann', profile: { seat: 1 } })
    assert.deepEqual(await ann.run(() => [easypeers.self, easypeers.host, easypeers.isHost, easypeers.status().code]),
      [{ address: ann.address, name: 'Ann', profile: { seat: 1 }, canWrite: true }, ann.address, true, 'alone'])

    assert.deepEqual(await ann.run(async () => {
      const board = easypeers.state('board')
      await board.loaded
      const seen = []
      board.on('change', ({ key, value }) => { if (key === 'gone' && value === 1) board.delete('gone') })
      board.on('change', ({ key, value }) => seen.push(`${key} ${value}`.slice(0, 20)))
      for (const [key, value] of [['gone', 1], ['constructor', null], ['large', 'é'.repeat(2 ** 19)]]) board.set(key, value)
      const circle = {}
      circle.circle = circle
      const bad = [undefined, NaN, 1n, new Map(), Uint8Array.of(1), circle].map(value => () => board.set('large', value))
      const codes = await Promise.all([...bad, () => board.set('__proto__', {}), () => board.set('more', 'x'.repeat(2 ** 17)),
        () => board.set('k'.repeat(256), 1), () => board.set(1, 1), () => easypeers.state(), () => easypeers.state('n'.repeat(256))].map(codeOf))
      return [seen, codes, board.get('large').length, board.get('toString') === undefined, board === easypeers.state('board')]
    }), [
      ['gone 1', 'gone undefined', 'constructor null', `large ${'é'.repeat(14)}`],
      [...Array(7).fill('bad_value'), 'too_long', 'too_long', 'invalid_argument', 'invalid_argument', 'too_long'], 2 ** 19, true, true
    ])

    const bob = await start(other, topic, { name: 'Bob' })
    assert.deepEqual(await bob.run(async () => {
      const found = [easypeers.members().map(({ name }) => name), easypeers.host, easypeers.isHost]
      const board = easypeers.state('board').on('change', ({ key, value, from }) => got.push([key, value?.length ?? value ?? null, from]))
      await board.loaded
      return [...found, Object.keys(board.toJSON()).sort(), got.splice(0).sort()]
    }), [['Ann'], ann.address, false, ['constructor', 'large'], [['constructor', null, ann.address], ['large', 2 ** 19, ann.address]]])

    for (const one of [ann, bob]) {
      assert.deepEqual(await one.run(() => Promise.all([0, 1, 2, 3, 4].map(square =>
        easypeers.request('host', 'move', square).catch(({ code, cause }) => [code, cause ?? null])))), [
        ['Ann', one.address],
        ...[{ code: 'taken', data: { square: 1 } }, { code: 7 }, { code: 'big' }, null].map(cause => ['handler_failed', cause])
      ])
    }

    await bob.run(() => {
      easypeers.on('leave', ({ name }) => got.push(['leave', name, easypeers.isHost])).on('host', host => got.push(['host', host]))
    })
    assert.deepEqual(await ann.run(async () => {
      const board = easypeers.state('board')
      for (let count = 1; count <= 1000; count++) board.set('count', count)
      board.delete('large')
      await easypeers.close()
      return [easypeers.host, await codeOf(() => board.set('count', 0)), board.get('count')]
    }), [null, 'closed', 1000])
    await until('Bob is the host', () => bob.run(() => got.some(([name]) => name === 'host')))
    assert.deepEqual(await bob.run(() => [got.filter(([name]) => ['leave', 'host'].includes(name)), easypeers.state('board').toJSON()]),
      [[['leave', 'Ann', true], ['host', bob.address]], { constructor: null, count: 1000 }])
    assert.equal(await bob.run(to => codeOf(() => easypeers.request(to, 'move', 0)), ann.address), 'left')

    // This peer is closed before it gets in.
    assert.deepEqual(await (kind === 'Node' ? ann : bob).run(async trackers => {
      const peer = new easypeers.constructor('another topic', { trackers })
      peer.pauseTrackers()
      const waits = [peer.request('host', 'move'), peer.joined({ signal: AbortSignal.abort() }), peer.joined(), peer.state('board').loaded]
      const found = [peer.host, peer.isHost, ...waits.map(wait => codeOf(() => wait))]
      await peer.close()
      return Promise.all(found)
    }, lab.ws), [null, false, 'no_host', 'aborted', 'closed', 'closed'])
  })
}

test('a page that comes back has its state, and another swarm does not get it', { skip, timeout: 180_000 }, async () => {
  const ann = await start('page', hex20(), {})
  await ann.run(() => {
    easypeers.state('board').set('turn', 3)
    for (const name of ['pagehide', 'pageshow']) dispatchEvent(new PageTransitionEvent(name, { persisted: true }))
  })
  await until('it is back', () => ann.run(() => easypeers.isHost && easypeers.state('board').get('turn') === 3))
  const bob = await start('Node', hex20(), { name: 'Bob', identifier: hex20() })
  assert.deepEqual(await ann.run(async identifier => {
    easypeers.identifier = identifier
    await easypeers.joined()
    await easypeers.state('board').loaded
    return [easypeers.host, easypeers.state('board').toJSON()]
  }, await bob.run(() => easypeers.identifier)), [bob.address, {}])
})

test('a page that returns by Back gets the broadcasts of its absence, and none twice', { skip, timeout: 180_000 }, async () => {
  const topic = hex20()
  const bob = await start('Node', topic, {})
  const ann = await start('page', topic, {})
  const say = line => bob.run(line => easypeers.channel('chat').send(line), line)
  const hasMembers = count => bob.run(count => easypeers.members().length === count, count)
  // The browsers of the tests run without the back-forward cache, so the test sends its events.
  const dispatch = name => ann.run(name => dispatchEvent(new PageTransitionEvent(name, { persisted: true })), name)
  await ann.run(() => {
    easypeers.channel('chat').on('message', line => got.push(line))
    easypeers.on('lagged', () => got.push('lagged'))
  })
  await until('they have met', () => hasMembers(1))
  await say('before')
  await until('Ann has the first line', () => ann.run(() => got.length > 0))

  await dispatch('pagehide')
  await until('Ann has left', () => hasMembers(0))
  await say('meanwhile')
  await new Promise(resolve => setTimeout(resolve, 4000))
  await dispatch('pageshow')
  await until('Ann is back', () => hasMembers(1))
  await say('after')
  await until('Ann has the last line', () => ann.run(() => got.includes('after')))
  assert.deepEqual(await ann.run(() => got), ['before', 'meanwhile', 'after'])
})
