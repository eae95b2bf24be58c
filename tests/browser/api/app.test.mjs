// Members, channels, requests and control, in pages and in Node. The other end is always the other of the two.
/* global easypeers, got, codeOf */
import assert from 'node:assert/strict'
import { after, afterEach, before, describe, test } from 'node:test'
import { Lab, hex20, standIn, startPeer, until } from '../harness.mjs'

const skip = standIn ? 'the stand-in serves no peer' : false
const timeout = 120_000
const lab = new Lab()
if (!skip) {
  before(() => lab.start())
  afterEach(() => lab.clean())
  after(() => lab.stop())
}

const kinds = { page: (...args) => lab.browserPeer(...args), Node: (...args) => lab.nodePeer(...args) }

/** A peer with `run` for code, `got` for what it notes, and `codeOf` for the code of a call's error. */
async function start (kind, topic, options) {
  const peer = await kinds[kind](topic, options)
  peer.run = (...args) => peer.page.evaluate(...args)
  peer.got = async count => {
    await until(`${count} notes`, () => peer.run(count => got.length >= count, count))
    return peer.run(() => got.splice(0))
  }
  peer.lists = (...names) => until(`the members ${names}`, async () =>
    String((await peer.run(() => easypeers.members())).map(({ name }) => name).sort()) === String(names))
  await peer.run(() => {
    globalThis.got = []
    globalThis.codeOf = call => (async () => call())().then(() => 'no error', error => error.code)
  })
  return peer
}

async function pair (kind) {
  const topic = hex20()
  const [ann, bob] = await Promise.all([
    start(kind, topic, { name: 'Ann', iceServers: [] }),
    start(kind === 'page' ? 'Node' : 'page', topic, { name: 'Bob', profile: { colour: 'red' } })
  ])
  await ann.run(() => easypeers.ready())
  await ann.lists('Bob')
  await bob.lists('Ann')
  return { topic, ann, bob }
}

for (const kind in kinds) {
  describe(`in ${kind}`, { skip }, () => {
    test('members join, change and leave, also a native one', { timeout }, async () => {
      const { topic, ann, bob } = await pair(kind)
      assert.deepEqual(await ann.run(() => [easypeers.members(), easypeers.membersArePartial]),
        [[{ address: bob.address, name: 'Bob', profile: { colour: 'red' }, canWrite: true }], false])
      await ann.run(() => ['join', 'update', 'leave'].forEach(name => easypeers.on(name, member => got.push([name, member.name, member.profile]))))
      await bob.run(() => easypeers.setProfile({ name: '<b>Rob</b>', x: 1 }))
      assert.deepEqual(await ann.got(1), [['update', '<b>Rob</b>', { colour: 'red', x: 1 }]])
      assert.equal(await bob.run(() => codeOf(() => easypeers.setProfile({ photo: 'x'.repeat(1e6) }))), 'too_long')
      await bob.run(() => easypeers.setProfile({ name: 'Bob', colour: undefined }))
      assert.deepEqual(await ann.got(1), [['update', 'Bob', { x: 1 }]])

      const native = await startPeer(lab.ws, topic, '--name', 'Cy')
      try {
        assert.deepEqual(await ann.got(1), [['join', 'Cy', {}]])
        await native.event('join', { peer: ann.address, name: 'Ann' })
        assert.equal(await ann.run(to => codeOf(() => easypeers.request(to, 'sum')), native.address), 'no_handler')
      } finally {
        await native.stop()
      }
      assert.deepEqual(await ann.got(1), [['leave', 'Cy', {}]])
      await bob.run(() => easypeers.close())
      assert.deepEqual(await ann.got(1), [['leave', 'Bob', { x: 1 }]])
    })

    test('a channel carries JSON, bytes and Blobs in order, apart from plain messages', { timeout }, async () => {
      const { ann, bob } = await pair(kind)
      await bob.run(() => {
        easypeers.channel('other').on('message', () => got.push('wrong channel'))
        easypeers.channel('chat').on('message', (value, context) => got.push(value instanceof Blob
          ? value.text().then(text => [`${value.type}: ${text}`, context])
          : [value instanceof Uint8Array ? `bytes ${[...value]}` : value, context]))
      })
      const heard = async count => {
        await until(`${count} values`, () => bob.run(count => got.length >= count, count))
        return bob.run(() => Promise.all(got.splice(0)))
      }
      await ann.run(async () => {
        const chat = new Proxy(easypeers.channel('chat'), {})
        await Promise.all([chat.send(new Blob(['hi'], { type: 'text/plain' }), { meta: { name: 'a.txt' } }), chat.send({ text: '\u00fc\ud800', list: [null] }),
          easypeers.send('plain'), chat.send(Uint8Array.of(1, 2).buffer), chat.send('text'), chat.send(null)])
      })
      const context = { from: ann.address, direct: false, canWrite: true }
      assert.deepEqual(await heard(5), [['text/plain: hi', { ...context, meta: { name: 'a.txt' } }],
        [{ text: '\u00fc\ud800', list: [null] }, context], ['bytes 1,2', context], ['text', context], [null, context]])

      const receipts = await ann.run(async ([to, nobody]) => {
        const chat = easypeers.channel('chat')
        return [await chat.send(1, { to }), ...await chat.send(2, { to: [to, nobody] })].map(({ result }) => result)
      }, [bob.address, hex20()])
      assert.deepEqual(receipts, ['delivered', 'delivered', 'unreachable'])
      assert.deepEqual(await heard(2), [1, 2].map(value => [value, { ...context, direct: true }]))

      const numbers = Array.from({ length: 1000 }, (_, at) => at)
      await ann.run(numbers => Promise.all(numbers.map(number => easypeers.channel('chat').send(number))), numbers)
      assert.deepEqual((await heard(1000)).map(([value]) => value), numbers)
      await ann.run(numbers => Promise.all(numbers.map(number => easypeers.channel('chat').send(number, { latest: true }))), numbers)
      await until('the newest value', () => bob.run(() => got.at(-1)?.[0] === 999))
      assert.ok((await heard(1)).length < 1000, 'some were replaced')
      await bob.hears('plain')
      assert.equal((await bob.log()).messages.length, 1)
    })

    test('bad input gets a code, and the next value arrives', { timeout }, async () => {
      const { ann, bob } = await pair(kind)
      await bob.run(() => { easypeers.channel('c').on('message', value => got.push(value)) })
      const codes = await ann.run(async trackers => {
        const channel = easypeers.channel('c')
        const circle = {}
        circle.self = circle
        const deep = JSON.parse('['.repeat(10_000) + ']'.repeat(10_000))
        const values = [undefined, 1n, NaN, circle, deep, JSON.parse('['.repeat(200) + ']'.repeat(200)), () => {}, new Map(), { bytes: new Uint8Array(1) }]
        const calls = [
          ...values.map(value => () => channel.send(value)),
          () => easypeers.channel('x'.repeat(65_536)), () => easypeers.handle('x'.repeat(256), () => {}), () => channel.send(1, { meta: 'x'.repeat(5000) }),
          () => channel.send(new Uint8Array(2 ** 24 + 1)), () => new easypeers.constructor('t', { trackers, profile: { photo: 'x'.repeat(1e6) } }),
          () => channel.send(1, { to: 'Bob' }), () => channel.send(1, { to: easypeers.address }), () => channel.send(1, { signal: AbortSignal.abort() })
        ]
        const codes = await Promise.all(calls.map(codeOf))
        await channel.send({ when: new Date(0), absent: undefined })
        await easypeers.close()
        return [...codes, await codeOf(() => channel.send(1)), await codeOf(() => easypeers.ready())]
      }, lab.ws)
      assert.deepEqual(codes, [...Array(9).fill('bad_value'), ...Array(5).fill('too_long'), 'invalid_argument', 'to_self', 'aborted', 'closed', 'closed'])
      assert.deepEqual(await bob.got(1), [{ when: '1970-01-01T00:00:00.000Z' }])
    })

    test('a request gets its answer, or the code of what went wrong', { timeout }, async () => {
      const { ann, bob } = await pair(kind)
      await ann.run(() => {
        easypeers.handle('sum', async (numbers, { from }) => ({ sum: numbers.reduce((a, b) => a + b), from }))
        easypeers.handle('echo', value => value)
        easypeers.handle('throws', () => { throw new Error('no such row') })
        easypeers.handle('bigint', () => 1n)
        easypeers.handle('removed', () => 1)()
        easypeers.handle('never', (value, { signal }) => new Promise(() => {
          if (!value) return
          got.push(`start ${value}`)
          signal.addEventListener('abort', () => got.push(`abort ${value}`))
        }))
      })
      const results = await bob.run(async ([to, nobody]) => [
        await easypeers.request(to, 'sum', [1, 2, 3]), await easypeers.request(to, 'echo'), [...await easypeers.request(to, 'echo', Uint8Array.of(7))],
        await (await easypeers.request(to, 'echo', new Blob(['blob']))).text(),
        await easypeers.request(to, 'throws').catch(({ code, message }) => [code, message]),
        ...await Promise.all([[to, 'bigint'], [to, 'removed'], [nobody, 'sum'], [to, 'never', null, { timeout: 200 }]].map(args => codeOf(() => easypeers.request(...args))))
      ], [ann.address, hex20()])
      assert.deepEqual(results, [{ sum: 6, from: bob.address }, null, [7], 'blob', ['handler_failed', 'the handler failed: no such row'],
        'handler_failed', 'no_handler', 'unreachable', 'timeout'])

      await bob.run(to => {
        globalThis.controller = new AbortController()
        easypeers.request(to, 'never', 'a', { signal: globalThis.controller.signal }).catch(({ name, code }) => got.push([name, code]))
      }, ann.address)
      assert.deepEqual(await ann.got(1), ['start a'])
      await bob.run(() => globalThis.controller.abort())
      assert.deepEqual([await ann.got(1), await bob.got(1)], [['abort a'], [['AbortError', 'aborted']]])

      await bob.run(to => {
        for (let count = 0; count < 1030; count++) easypeers.request(to, 'never', null, { timeout: 100_000 }).catch(({ code }) => got.push(code))
      }, ann.address)
      assert.deepEqual(await bob.got(6), Array(6).fill('too_many_requests'))
      // Until then it could be out of reach, which has another code.
      await bob.run(() => easypeers.flush())
      await ann.run(() => easypeers.close())
      assert.deepEqual(await bob.got(1024), Array(1024).fill('left'))
    })

    test('`block` and `allow` keep a member out, and `ready` can be aborted', { timeout }, async () => {
      const { topic, ann, bob } = await pair(kind)
      assert.deepEqual(await ann.run(() => easypeers.iceServers()), [])
      await ann.run(address => easypeers.block(address), bob.address)
      await ann.lists()
      await ann.loses(bob.address)
      await ann.run(address => easypeers.unblock(address), bob.address)

      // A second peer in Ann's program deals only with Bob. It links the two again.
      await ann.run(async ([topic, trackers, bob]) => {
        const picky = globalThis.picky = new easypeers.constructor(topic, { trackers, name: 'Picky', allow: address => address === bob })
        picky.channel('c').on('message', value => got.push(value))
        await picky.ready()
      }, [topic, lab.ws, bob.address])
      await bob.lists('Ann', 'Picky')
      await ann.lists('Bob', 'Picky')
      await bob.run(() => { easypeers.channel('c').once('message', () => easypeers.channel('c').send('from Bob')) })
      await ann.run(() => easypeers.channel('c').send('from Ann'))
      assert.deepEqual(await ann.got(1), ['from Bob'])
      const seen = await ann.run(() => [globalThis.picky.members(), globalThis.picky.peers()].map(list => list.map(({ address }) => address)))
      assert.deepEqual(seen, [[bob.address], [bob.address]])

      assert.equal(await ann.run(async ([topic, trackers]) => {
        await globalThis.picky.close()
        const alone = new easypeers.constructor(topic, { trackers })
        await new Promise(resolve => alone.on('state', ({ trackers }) => trackers > 0 && resolve()))
        const code = await codeOf(() => alone.ready({ signal: AbortSignal.timeout(10) }))
        await alone.channel('c').send('for nobody, and no error')
        await alone.close()
        return code
      }, [hex20(), lab.ws]), 'aborted')
    })
  })
}

for (const kind of Object.keys(kinds)) {
  test(`${kind}: increments add up, and wrong ones change nothing`, { skip, timeout }, async () => {
    const { ann, bob } = await pair(kind)
    const have = likes => Promise.all([ann, bob].map(one => until(`${likes} likes`, () => one.run(likes => easypeers.state('post').get('likes') === likes, likes))))
    await Promise.all([ann, bob].map(one => one.run(() => {
      for (let count = 0; count < 50; count++) easypeers.state('post').increment('likes')
    })))
    await have(100)
    assert.deepEqual(await ann.run(async () => {
      const post = easypeers.state('post')
      await post.loaded
      post.set('title', 'Hello')
      post.on('change', ({ key, value, from }) => got.push([key, value, from === easypeers.address]))
      const wrong = [['likes', 0.5], ['likes', '1'], ['likes', null], ['likes', NaN], [7], ['title'], ['likes', Number.MAX_SAFE_INTEGER], ['__proto__']]
      const codes = await Promise.all(wrong.map(args => codeOf(() => post.increment(...args))))
      return [codes, await codeOf(() => post.update('other', () => post.increment('likes'))), post.increment('likes', -30), got.splice(0), post.toJSON()]
    }), [[...Array(5).fill('invalid_argument'), ...Array(3).fill('bad_value')], 'bad_value', 70, [['likes', 70, true]], { title: 'Hello', likes: 70 }])
    await have(70)
    await bob.run(() => {
      easypeers.state('post').set('likes', 5)
      easypeers.state('post').increment('likes')
    })
    await have(6)
    assert.equal(await ann.run(() => easypeers.close().then(() => codeOf(() => easypeers.state('post').increment('likes')))), 'closed')
  })
}

test('a page whose clock is three hours ahead has the time of the room, also after the host has left', { skip, timeout }, async () => {
  const topic = hex20()
  const host = await start('Node', topic, { name: 'Host' })
  await host.run(() => easypeers.joined())
  const { page } = await lab.open('peer', `#${lab.tracker.http}`, () => {
    const { now } = Date
    Date.now = () => now() + 3 * 3_600_000
  })
  await page.waitForFunction(() => globalThis.ready)
  await page.evaluate(topic => globalThis.join(topic, {}), topic)
  await page.evaluate(() => easypeers.joined())
  // The time that is read in between must lie between the two readings of the other clock, however slow the machine is.
  const isInStep = async read => {
    const [before, time, after] = [await read(), await page.evaluate(() => easypeers.now()), await read()]
    return before - 25 <= time && time <= after + 25
  }
  await until('the same time', () => isInStep(() => host.run(() => easypeers.now())))
  await host.run(() => easypeers.close())
  await until('the page is the host', () => page.evaluate(() => easypeers.isHost))
  await until('the time goes on', () => isInStep(Date.now))
})
