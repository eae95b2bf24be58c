// JavaScript as people write it, in pages and in Node: other kinds of values, slips of the pen, and what the errors say.
/* global easypeers, visit */
import assert from 'node:assert/strict'
import { after, afterEach, before, describe, test } from 'node:test'
import { Lab, hex20, standIn, until } from '../harness.mjs'

const skip = standIn ? 'the stand-in serves no peer' : false
const timeout = 120_000
const lab = new Lab()
if (!skip) {
  before(() => lab.start())
  afterEach(() => lab.clean())
  after(() => lab.stop())
}

const kinds = { page: topic => lab.browserPeer(topic), Node: topic => lab.nodePeer(topic) }

/** A peer of this kind and a neighbour. Its warnings are in `warnings`. */
async function pair (kind) {
  const topic = hex20()
  const [peer, other] = await Promise.all([kinds[kind](topic), lab.nodePeer(topic)])
  await peer.page.evaluate(() => {
    globalThis.warnings = []
    console.warn = text => globalThis.warnings.push(text)
    /** Joins, and leaves once the tracker is reached. A browser complains of a socket that is closed earlier. */
    globalThis.visit = async (topic, options) => {
      const peer = new easypeers.constructor(topic, options)
      await new Promise(resolve => peer.on('state', ({ trackers }) => trackers > 0 && resolve()))
      await peer.close()
    }
  })
  await peer.meets(other.address)
  await other.meets(peer.address)
  return { topic, peer, other }
}

const texts = async (peer, count) => {
  await until(`${count} messages`, async () => (await peer.log()).messages.length >= count)
  return (await peer.log()).messages.map(({ text }) => text)
}

for (const kind in kinds) {
  describe(`in ${kind}`, { skip }, () => {
    test('a Proxy, Blobs and values of another window work, and keep their order', { timeout }, async () => {
      const { topic, peer, other } = await pair(kind)
      const seen = await peer.page.evaluate(async ([topic, tracker, to]) => {
        const foreign = globalThis.process
          ? globalThis.process.getBuiltinModule('node:vm').runInNewContext('globalThis')
          : document.body.appendChild(document.createElement('iframe')).contentWindow
        // As Vue does it: every object that is read gets a Proxy too.
        const reactive = target => new Proxy(target, {
          get (...args) {
            const value = Reflect.get(...args)
            return value && typeof value === 'object' ? reactive(value) : value
          }
        })
        const proxy = reactive(easypeers)
        proxy.maxPeers = 4
        const reused = Uint8Array.of(98)
        const sends = [proxy.send(new Blob(['a'])), proxy.send(reused), proxy.send(foreign.Uint8Array.of(99).buffer), proxy.send('d')]
        reused[0] = 0
        await Promise.all(sends)
        await proxy.flush()
        await Promise.all([proxy.send([to], new File(['e'], 'e.txt')), proxy.send(to, 'f')])
        const options = reactive({ trackers: [tracker] })
        const identity = new foreign.Uint8Array(32).fill(7)
        await visit(`${topic} 2`, options)
        await visit(`${topic} 3`, { trackers: new URL(tracker), identity })
        return [proxy.status().links, proxy.maxPeers, proxy.address, globalThis.warnings]
      }, [topic, lab.ws, other.address])
      assert.deepEqual(seen, [1, 4, peer.address, []])
      assert.deepEqual(await texts(other, 6), [...'abcdef'])
    })

    test('a slip gets one warning that names the cure', { timeout }, async () => {
      const { peer, other } = await pair(kind)
      const warnings = await peer.page.evaluate(async ([trackers, to, stranger]) => {
        for (let round = 0; round < 2; round++) {
          await visit('caf\u00e9', { trackers, maxPears: 4, colour: 'red' })
          await visit('cafe\u0301', { trackers })
          await visit('caf\u00e9', { trackers, password: 'se\u0301cret' })
          easypeers.on('mesage', () => {}).on('error', () => {})
          await easypeers.send(stranger, { latest: 'hash' })
          await easypeers.send(to, 'here', { latest: 'cursor' })
        }
        return globalThis.warnings
      }, [lab.ws, other.address, hex20()])
      const expected = [
        /no option "maxPears"\. Did you mean "maxPeers"\?$/, /no option "colour"\. There are: trackers, /,
        /the topic is not in .*NFC/, /the password is not in .*NFC/, /no event "mesage"\. Did you mean "message"\?$/,
        /"latest" is for broadcasts/
      ]
      assert.equal(warnings.length, expected.length, warnings.join('\n'))
      expected.forEach((pattern, at) => assert.match(warnings[at], pattern))
      assert.doesNotMatch(warnings.join(), /cret/)
      assert.equal((await other.hears('here')).direct, true)
    })

    test('an error has the value that is wrong', { timeout }, async () => {
      const peer = await kinds[kind](hex20())
      const errors = await peer.page.evaluate(async trackers => {
        const join = options => new easypeers.constructor('topic', options && { trackers, ...options })
        const calls = [
          () => join({ trackers: 'http://tracker.example' }), () => join({ trackers: 'ws://127.0.0.1:99999' }),
          () => join({ address: 'a'.repeat(40) }), () => join({ maxPeers: '6' }), () => join({ rate: 60 }), () => join(null),
          () => join({ identity: new Uint8Array(16) }), () => join({ password: 1234 }),
          () => easypeers.send('3fa9c1b2', 'hi'), () => easypeers.send({ x: 1 }), () => easypeers.send(Promise.resolve()),
          () => easypeers.send('hi', { lastest: 'key' })
        ]
        const errors = []
        for (const call of calls) errors.push(await (async () => call())().then(() => 'taken', error => error.code ? error.message : 'no code'))
        return errors
      }, lab.ws)
      const expected = [
        /http:\/\/tracker\.example/, /99999/, /a{40}/, /maxPeers .* not "6"/, /perSecond, burst }, not 60/, /object, not null/,
        /32 bytes, not of 16/, /^password must be a string, not a value of type Number$/, /40 hex digits, not "3fa9c1b2"/,
        /JSON\.stringify/, /Await it/, /no option "lastest"\. Did you mean "latest"/
      ]
      expected.forEach((pattern, at) => assert.match(errors[at], pattern))
    })

    test('a second peer with the same identity says that it is in use', { timeout }, async () => {
      const topic = hex20()
      const peer = await kinds[kind](topic)
      await until('it has announced', () => peer.page.evaluate(() => /nobody else/.test(easypeers.status().reason)))
      const reason = await peer.page.evaluate(async ([topic, trackers]) => {
        const second = new easypeers.constructor(topic, { trackers, identity: easypeers.identity })
        const reason = await new Promise(resolve => second.on('state', ({ reason }) => /trying|announcing/.test(reason) || resolve(reason)))
        await second.close()
        return reason
      }, [topic, lab.ws])
      assert.match(reason, /^this identity is in use by another tab or process/)
    })

    test('`close` first finishes every send before it', { timeout }, async () => {
      const { peer, other } = await pair(kind)
      const results = await peer.page.evaluate(async to => {
        const sends = [easypeers.send(to, new Uint8Array(1_000_000)), easypeers.send(to, new Blob(['blob'])), easypeers.send(new Uint8Array(500_000))]
        await easypeers.close()
        const after = await easypeers.send('late').catch(error => error.message)
        return [(await sends[0]).result, (await sends[1]).result, (await sends[2]).length, after, globalThis.warnings]
      }, other.address)
      assert.deepEqual(results, ['delivered', 'delivered', 40, 'the peer is closed', []])
      await texts(other, 3)
    })
  })
}

test('a page that cannot load the WebAssembly names the file', { skip, timeout }, async () => {
  const opened = await lab.openUrl(`${lab.site.url}/peer.html#${lab.tracker.http}`)
  for (const file of ['easypeers.mjs', 'easypeers.js']) lab.site.write(`/copy/${file}`, await (await fetch(lab.tracker.http + file)).text())
  // As a server for single-page applications answers.
  lab.site.write('/copy/easypeers.wasm', '<!doctype html>')
  const load = url => opened.page.evaluate(url => import(url).then(() => 'loaded', error => error.message), url)
  assert.match(await load('/copy/easypeers.mjs'), /^easypeers: cannot load http:.*\/copy\/easypeers\.wasm: .* Serve easypeers\.wasm/)
  assert.match(await load('/copy/easypeers.js'), /In a module, import easypeers\.mjs/)
})

test('a page can say something as it is left, and is warned of what it cannot finish', { skip, timeout }, async () => {
  const topic = hex20()
  const other = await lab.nodePeer(topic)
  const tab = await lab.open('peer', `#${lab.tracker.http}`)
  await tab.page.evaluate(topic => new Promise(resolve => {
    globalThis.join(topic)
    console.warn = text => { globalThis.sessionStorage.warning = text }
    globalThis.addEventListener('pagehide', () => {
      easypeers.send('bye')
      easypeers.send(easypeers.peers()[0].address, new Uint8Array(2 ** 24)).catch(() => {})
    })
    easypeers.once('connect', resolve)
  }), topic)
  await until('the link is up at both ends', () => other.links())
  lab.site.write('/other.html', '<!doctype html><link rel="icon" href="data:,">')
  await tab.page.goto(`${lab.site.url}/other.html`)
  await other.hears('bye')
  const warning = await until('the warning', () => tab.page.evaluate(() => globalThis.sessionStorage.warning))
  assert.equal(warning, 'easypeers: the page is left, and 1 message may not have arrived.')
})
