// The moments at which the React hooks load, write and send. tests/packages/hooks.test.mjs has hot reload, servers and types.
/* global app, easypeers */
import assert from 'node:assert/strict'
import { createHmac } from 'node:crypto'
import { existsSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { after, afterEach, before, test } from 'node:test'
import { openSlowly, serveJsx } from '../bundled.mjs'
import { Lab, hex20, running, standIn, startTracker, until } from '../harness.mjs'
import { snippet } from '../manual.mjs'
import { project } from '../project.mjs'
import { startProxy } from '../store.mjs'
import { failedDownload, refusedRequest } from '../page-errors.mjs'

const skip = standIn || running ? 'needs a tracker of its own' : false
const timeout = 180_000
const lab = new Lab()
let folder, url

const APP = `
import { useChannel, usePeer, usePresence, useSharedMap, useSharedState, useStatus } from 'easypeers/react'
import { useProvider, useProviderStatus, useYjsValue } from 'easypeers/yjs/react'
import { Component, StrictMode, useEffect } from 'react'
import { createRoot } from 'react-dom/client'
import { Doc } from 'yjs'

function List ({ topic, trackers, name, keep, token }) {
  const peer = app.peer = usePeer(topic, { trackers, ...token && { token: () => (app.tokens.push(token), token) } })
  const [list, set, { loaded, saved }] = useSharedState(peer, 'list', [], { keep })
  useEffect(() => set(list => list.includes(name) ? list : [...list, name]), [set])
  app.set = set
  return <p>{[list.join('+'), loaded, saved].join()}</p>
}

function useGreeting (topic, place, send, set) {
  useEffect(() => {
    send(place + ' enters ' + topic)
    set(log => [...log, place + ' enters ' + topic])
    return () => {
      send(place + ' leaves ' + topic)
      set(log => [...log, place + ' leaves ' + topic])
    }
  }, [topic])
}

function Child ({ topic, send, set }) {
  useGreeting(topic, 'child', send, set)
  return null
}

function Rooms ({ topic, trackers }) {
  const peer = usePeer(topic, { trackers })
  const send = useChannel(peer, 'door')
  const [log, set] = useSharedState(peer, 'log', [])
  useGreeting(topic, 'parent', send, set)
  app.firstSend ??= send
  return <><p>{topic}</p><Child {...{ topic, send, set }} /></>
}

function Text ({ peer, name, keep }) {
  const provider = useProvider(peer, name, { keep })
  if (provider) app.providers.add(app.provider = provider)
  return <i>{provider ? [provider.current, provider.saved].join() : 'none'}</i>
}

function Texts ({ topic, trackers, name, keep }) {
  const peer = usePeer(topic, { trackers })
  return <p><Text {...{ peer, name, keep }} />|<Text {...{ peer, name, keep }} /></p>
}

function Status ({ topic, trackers, password }) {
  const { code, links } = useStatus(usePeer(topic, { trackers, password }))
  return <p>{code},{links}</p>
}

function Likes ({ topic, trackers, keep, password }) {
  const peer = app.peer = usePeer(topic, { trackers, ...password && { password }, token: () => app.token })
  const [likes, set, { loaded, saved, error }] = useSharedState(peer, 'likes', 0, { keep })
  app.set = set
  return <p>{[likes, loaded, saved, error?.code].join()}</p>
}

function Board ({ topic, trackers, keep = true }) {
  const board = app.board = useSharedMap(app.peer = usePeer(topic, { trackers }), 'board', { keep })
  const cards = Object.entries(board.values).map(([id, card]) => id + card.votes).sort()
  return <p>{[cards.join('+'), board.loaded, board.saved].join()}</p>
}

function Outline ({ topic, trackers, keep }) {
  const provider = app.provider = useProvider(usePeer(topic, { trackers }), 'outline', { keep })
  const { loaded, saved, error } = useProviderStatus(provider)
  const lines = useYjsValue(provider?.doc.getArray('lines')) ?? []
  return <p>{[lines.join('+'), loaded, saved, error?.code].join()}</p>
}

function Offline ({ topic, trackers }) {
  usePeer(topic, { trackers, pass: () => Promise.reject(new Error(topic)), onLoginError: error => app.errors.push(error.cause.message) })
  return null
}

function Own ({ topic, trackers }) {
  const provider = useProvider(usePeer(topic, { trackers }), 'outline', { keep: true, doc: app.doc })
  return <p>{[useYjsValue(app.doc.getArray('lines')).join('+'), provider?.saved].join()}</p>
}

function Seat ({ topic, trackers, maxPeers }) {
  const peer = app.peer = usePeer(topic, { trackers, maxPeers, identity: new Uint8Array(32).fill(7) })
  useEffect(() => {
    if (peer && app.previous !== peer) app.before.push(app.previous?.status().code)
    app.previous = peer ?? app.previous
  }, [peer])
  return <p>{[peer && maxPeers, useStatus(peer).links].join()}</p>
}

function Values ({ peer }) {
  const [others, setMine] = usePresence(peer, 'cursor')
  app.set = setMine
  return <i>({Object.values(others).sort().join('+')})</i>
}

function Presence ({ topic, trackers, copies = 1 }) {
  const peer = app.peer = usePeer(topic, { trackers })
  return <p>{Array.from({ length: copies }, (_, key) => <Values key={key} peer={peer} />)}</p>
}

class Boundary extends Component {
  state = {}
  static getDerivedStateFromError = error => ({ error })
  render = () => this.state.error ? <button title={this.state.error.message} onClick={() => this.setState({ error: null })}>{this.state.error.code}</button> : this.props.children
}

const root = createRoot(document.querySelector('main'), { onCaughtError () {} })
globalThis.app = {
  token: '',
  tokens: [],
  errors: [],
  before: [],
  doc: new Doc(),
  providers: new Set(),
  render (kind, props) {
    const Kind = { Board, Likes, List, Offline, Outline, Own, Presence, Rooms, Seat, Status, Texts }[kind]
    // StrictMode would greet twice.
    root.render(Kind && <Boundary>{Kind === Rooms ? <Kind {...props} /> : <StrictMode><Kind {...props} /></StrictMode>}</Boundary>)
  }
}`

if (!skip) {
  before(async () => {
    folder = await project(lab)
    await lab.start({ args: ['--no-stun', '--store', path.join(folder, 'documents.db')] })
    url = await serveJsx(lab, folder, 'hooks', APP)
  })
  afterEach(() => lab.clean())
  after(() => lab.stop())
}

const shows = (page, text) => until(`the page shows ${text}`, async () => await page.textContent('main') === text, 90_000)
  .catch(async error => assert.fail(`${error.message}, but ${await page.textContent('main')}`))

async function open (kind, props, isSlow = false) {
  const { page, download } = await (isSlow ? openSlowly(lab, url) : lab.openUrl(url, {}, 'hooks'))
  await page.waitForFunction(() => globalThis.app)
  const render = changes => page.evaluate(args => app.render(...args), [changes && kind, Object.assign(props, { trackers: lab.ws }, changes)])
  await render({})
  return { page, download, props, render, shows: text => shows(page, text) }
}

/** A member that has the log of a room, and notes what comes through its door. */
async function doorman (topic) {
  const { page } = await lab.nodePeer(topic)
  await page.evaluate(() => {
    globalThis.heard = []
    easypeers.channel('door').on('message', text => globalThis.heard.push(text))
    return easypeers.state('default').loaded
  })
  const look = () => page.evaluate(() => [globalThis.heard, easypeers.state('default').get('log') ?? []])
  return {
    look,
    async has (...lines) {
      await until(`${topic} has ${lines}`, async () => (await look()).every(got => got.length >= lines.length), 60_000)
      assert.deepEqual(await look(), [lines, lines])
    }
  }
}
const both = (verb, topic) => [`child ${verb} ${topic}`, `parent ${verb} ${topic}`]

test("an update at mount waits for the room's list", { skip, timeout }, async () => {
  const topic = hex20()
  const ann = await open('List', { topic, name: 'Ann' })
  await ann.shows('Ann,true,false')
  const bob = await open('List', { topic, name: 'Bob' })
  for (const one of [ann, bob]) await one.shows('Ann+Bob,true,false')
})

test('a peer with a fixed identity waits until its predecessor has closed', { skip, timeout }, async () => {
  const topic = hex20()
  const { page: other } = await lab.nodePeer(topic)
  const ann = await open('Seat', { topic, maxPeers: 4 })
  await ann.shows('4,1')
  // A handler that waits for its signal keeps its peer in the room for as long as `close` lets it.
  const address = await ann.page.evaluate(() => {
    app.peer.handle('wait', (_, { signal }) => new Promise(resolve => signal.addEventListener('abort', app.finish = resolve)))
    return app.peer.address
  })
  await other.evaluate(address => { easypeers.request(address, 'wait').catch(() => {}) }, address)
  await ann.page.waitForFunction(() => app.finish)
  await ann.render({ maxPeers: 5 })
  await ann.shows('5,1')
  assert.deepEqual(await ann.page.evaluate(() => app.before), [undefined, 'closed'])
})

test('with keep, it waits for the store, and the hook says when it is saved', { skip, timeout }, async () => {
  const topic = hex20()
  const ann = await open('List', { topic, name: 'Ann', keep: true })
  await ann.shows('Ann,true,true')
  await ann.page.goto('about:blank')
  const bob = await open('List', { topic, name: 'Bob', keep: true })
  await bob.shows('Ann+Bob,true,true')
  assert.equal(await bob.page.evaluate(async () => {
    app.set(['Cem'])
    await null
    return document.querySelector('main').textContent
  }), 'Cem,true,false')
  await bob.shows('Cem,true,true')
})

test('an update right after a sleep waits for what was saved meanwhile', { skip, timeout }, async () => {
  const topic = hex20()
  const ann = await open('List', { topic, name: 'Ann', keep: true })
  await ann.shows('Ann,true,true')
  const { processInfo } = await (await lab.browser.newBrowserCDPSession()).send('SystemInfo.getProcessInfo')
  const signal = name => processInfo.forEach(({ type, id }) => type === 'renderer' && existsSync(`/proc/${id}`) && process.kill(id, name))
  signal('SIGSTOP')
  let update
  try {
    const { page } = await lab.nodePeer(topic)
    await page.evaluate(async () => {
      const state = easypeers.state('default', { keep: true })
      await Promise.all([state.loaded, easypeers.joined()])
      state.set('list', [...state.get('list'), 'Bob'])
      await easypeers.close()
    })
    update = ann.page.evaluate(() => app.set(list => [...list, 'Cem']))
  } finally {
    signal('SIGCONT')
  }
  await update
  await ann.shows('Ann+Bob+Cem,true,true')
})

test('a value that is set before the load takes the place of earlier updates, and later ones build on it', { skip, timeout }, async () => {
  const ann = await open('List', { topic: hex20(), name: 'Ann' }, true)
  await ann.shows(',false,false')
  await ann.render({ topic: hex20() })
  await ann.page.evaluate(() => new Promise(resolve => requestAnimationFrame(() => setTimeout(resolve))))
  await ann.page.evaluate(() => {
    app.set(['Bob'])
    app.set(list => [...list, 'Cem'])
  })
  await ann.download.allow()
  await ann.shows('Bob+Cem,true,false')
})

test('cleanups reach the topic that is left, and effects the next one', { skip, timeout }, async () => {
  const [first, second] = [hex20(), hex20()]
  const [one, two] = [await doorman(first), await doorman(second)]
  const ann = await open('Rooms', { topic: first })
  await one.has(...both('enters', first))
  await ann.render({ topic: second })
  await one.has(...both('enters', first), ...both('leaves', first))
  await two.has(...both('enters', second))

  await ann.render(null)
  await until('unmounting says goodbye too', async () => (await two.look()).every(got => got.length === 4))
  assert.deepEqual((await two.look()).map(got => got.slice(2).sort()), [both('leaves', second), both('leaves', second)])
  // This is no uncaught error.
  await ann.page.evaluate(() => { app.firstSend('too late') })
})

test('a function from the first render still reaches the present topic', { skip, timeout }, async () => {
  const second = hex20()
  const two = await doorman(second)
  const ann = await open('Rooms', { topic: hex20() })
  await ann.page.evaluate(() => app.firstSend('anybody?'))
  await ann.render({ topic: second })
  await two.has(...both('enters', second))
  await ann.page.evaluate(() => app.firstSend('hello'))
  await until('it arrives', async () => (await two.look())[0].includes('hello'))
})

test('what was meant for a topic that never had a peer does not reach the next one', { skip, timeout }, async () => {
  const [first, second] = [hex20(), hex20()]
  const two = await doorman(second)
  const ann = await open('Rooms', { topic: first }, true)
  await ann.shows(first)
  await ann.render({ topic: second })
  await ann.shows(second)
  await ann.download.allow()
  await two.has(...both('enters', second))
})

test('a new token function keeps the peer, which asks the latest one', { skip, timeout }, async () => {
  const ann = await open('List', { topic: hex20(), name: 'Ann', token: 'first' })
  await ann.shows('Ann,true,false')
  await ann.page.evaluate(() => { app.before = app.peer })
  await ann.render({ token: 'second' })
  await until('it is asked', () => ann.page.evaluate(async () => {
    if (app.peer.status().trackers > 0) await app.peer.pauseTrackers().then(() => app.peer.resumeTrackers())
    return app.tokens.at(-1) === 'second'
  }))
  assert.deepEqual(await ann.page.evaluate(() => [app.peer === app.before, app.tokens[0]]), [true, 'first'])
})

test('the hooks paint before the WebAssembly is there. A failed download reaches the boundary, and a new mount tries again', { skip, timeout }, async () => {
  const ann = await open('Texts', { topic: hex20(), name: 'text' }, true)
  for (let tries = 0; tries < 2; tries++) {
    await ann.shows('none|none')
    await ann.download.fail()
    await ann.shows('unsupported')
    await ann.page.click('button')
  }
  await ann.download.allow()
  await ann.shows('true,false|true,false')
})

test('the status is there before the peer, and follows a wrong password and the right one', { skip, timeout }, async () => {
  const topic = hex20()
  const ann = await open('Status', { topic, password: 'wrong' }, true)
  await ann.shows('connecting,0')
  await ann.download.allow()
  await ann.shows('alone,0')
  const ben = await open('Status', { topic, password: 'right' })
  await ann.shows('password_mismatch,0')
  await ann.render({ password: 'right' })
  for (const one of [ann, ben]) await one.shows('connected,1')
})

// Before Safari 27, an import that overlaps another one does not wait for the top-level `await` of the package.
test('the provider is imported only after the package, and a failed script says that a reload may be needed', { skip, timeout }, async () => {
  const opened = await openSlowly(lab, 'about:blank')
  const { page, download } = opened
  const requests = []
  await page.route('**/yjs-*.js', route => requests.push(route))
  await page.goto(url, { waitUntil: 'commit' })
  await page.waitForFunction(() => globalThis.app)
  await page.evaluate(props => app.render('Texts', props), { topic: hex20(), name: 'text', trackers: lab.ws })
  await shows(page, 'none|none')
  assert.equal(requests.length, 0)
  await download.allow()
  await (await until('the provider is fetched', () => requests[0])).abort()
  await shows(page, 'unsupported')
  assert.match(await page.getAttribute('button', 'title'), /easypeers\/yjs: cannot load its script.*reload the page/)
  lab.allowErrors(failedDownload('yjs-'))
})

test('a listener of the application keeps a failed download from the boundary', { skip, timeout }, async () => {
  const ann = await open('List', { topic: hex20(), name: 'Ann' }, true)
  await ann.shows(',false,false')
  await ann.page.evaluate(() => addEventListener('easypeers:loaderror', event => {
    event.preventDefault()
    app.retry = event.retry
  }))
  await ann.download.fail()
  await ann.page.waitForFunction(() => app.retry)
  await ann.download.allow()
  await ann.page.evaluate(() => app.retry())
  await ann.shows('Ann,true,false')
})

test('components share one provider, which outlasts StrictMode and saves its last edit when it ends', { skip, timeout }, async () => {
  const ann = await open('Texts', { topic: hex20(), name: 'first', keep: true })
  const has = text => until(`the document has "${text}"`, () => ann.page.evaluate(text => app.provider.current && String(app.provider.doc.getText()) === text, text))
  await ann.shows('true,true|true,true')
  assert.equal(await ann.page.evaluate(() => app.providers.size), 1)
  await ann.page.evaluate(() => app.provider.doc.getText().insert(0, 'Grüße'))
  await ann.render({ name: 'second' })
  await has('')
  await until('the first one has ended', () => ann.page.evaluate(() => [...app.providers].every((one, at) => one.connected === (at === 1) && one.saved)))
  await ann.render({ name: 'first' })
  await has('Grüße')
})

test('a document that is closed while the store is out of reach stays open until it is saved', { skip, timeout }, async t => {
  let isDown = false
  const proxy = await startProxy(lab.tracker, () => { if (isDown) throw new Error() })
  t.after(proxy.stop)
  const ann = await open('Texts', { topic: hex20(), name: 'first', keep: proxy.ws })
  await ann.shows('true,true|true,true')
  await ann.page.evaluate(() => (globalThis.first = app.provider).on('error', ({ code }) => { app.code = code }))
  isDown = true
  await ann.page.evaluate(() => app.provider.doc.getText().insert(0, 'offline'))
  await ann.render({ name: 'second', keep: true })
  await until('the save has failed', () => ann.page.evaluate(() => app.code === 'unreachable' && app.provider !== globalThis.first && app.provider.current))
  const look = () => ann.page.evaluate(() => [globalThis.first.connected, globalThis.first.awareness.getLocalState(), app.provider.peer.saved])
  assert.deepEqual(await look(), [true, null, false])
  isDown = false
  await until('it has ended', async () => !(await look())[0], 90_000)
  await ann.render({ name: 'first' })
  await until('the store has it', () => ann.page.evaluate(() => app.provider !== globalThis.first && String(app.provider.doc.getText()) === 'offline'))
  lab.allowErrors(refusedRequest(502))
})

/** Opens a component, waits until it shows `text`, and takes the store away until `endOutage` is called. */
async function openInOutage (t, kind, stateName, text, props) {
  let isDown = false
  const proxy = await startProxy(lab.tracker, () => { if (isDown) throw new Error() })
  t.after(proxy.stop)
  lab.allowErrors(refusedRequest(502))
  const ann = await open(kind, { ...props, keep: proxy.ws })
  await ann.shows(text)
  isDown = true
  await ann.page.evaluate(name => {
    app.state = app.peer.state(name).on('error', () => {})
    // A hidden page looks at its store once more.
    Object.defineProperty(document, 'hidden', { value: true })
    document.dispatchEvent(new Event('visibilitychange'))
  }, stateName)
  await ann.page.waitForFunction(() => !app.state.current)
  return { ...ann, endOutage: () => { isDown = false } }
}

test('an update during an outage shows, and is not saved', { skip, timeout }, async t => {
  const ann = await openInOutage(t, 'List', 'default', 'Ann,true,true', { topic: hex20(), name: 'Ann' })
  assert.equal(await ann.page.evaluate(() => (app.set(list => [...list, 'Bob']), app.peer.saved)), false)
  await ann.shows('Ann+Bob,true,false')
  ann.endOutage()
  await ann.shows('Ann+Bob,true,true')
  assert.equal(await ann.page.evaluate(() => app.peer.saved), true)
})

test('updates show during an outage, and run again only where the value has changed meanwhile', { skip, timeout }, async t => {
  const topic = hex20()
  const ann = await openInOutage(t, 'Board', 'board', ',true,true', { topic })
  await ann.page.evaluate(() => {
    app.calls = { a: 0, b: 0, c: 0 }
    for (const id of 'abc') app.board.set(id, { votes: 1 })
    for (const id of 'aabc') {
      app.board.update(id, card => {
        app.calls[id]++
        if (card) card.votes++
        return card
      })
    }
  })
  await ann.shows('a3+b2+c2,true,false')
  // Bob reaches only the store.
  await ann.page.evaluate(() => app.peer.pauseTrackers())
  const bob = await open('Board', { topic })
  await bob.shows(',true,true')
  await bob.page.evaluate(() => {
    app.board.set('b', { votes: 10 })
    app.board.delete('c')
  })
  await bob.shows('b10,true,true')
  ann.endOutage()
  await ann.shows('a3+b11,true,true')
  assert.deepEqual(await ann.page.evaluate(() => [app.state.toJSON(), app.calls]), [{ a: { votes: 3 }, b: { votes: 11 } }, { a: 2, b: 2, c: 2 }])
})

test('a click waits while the store refuses a token, and the hook returns the error until then', { skip, timeout }, async t => {
  const [secret, keyFile] = [hex20(), path.join(folder, 'token-key')]
  writeFileSync(keyFile, secret)
  const store = await startTracker({ args: ['--no-stun', '--token-key', keyFile, '--store', path.join(folder, 'guarded.db')] })
  t.after(store.stop)
  const sign = seconds => {
    const text = [{ alg: 'HS256' }, { exp: Math.ceil(Date.now() / 1000) + seconds }].map(part => Buffer.from(JSON.stringify(part)).toString('base64url')).join('.')
    return `${text}.${createHmac('sha256', secret).update(text).digest('base64url')}`
  }
  lab.allowErrors(refusedRequest(401))
  const ann = await open(null, { topic: hex20(), keep: store.ws })
  const visit = async token => {
    await ann.page.reload()
    await ann.page.waitForFunction(() => globalThis.app)
    await ann.page.evaluate(([token, props]) => app.render('Likes', props, app.token = token), [token, ann.props])
  }
  await visit(sign(600))
  await ann.shows('0,true,true,')
  await ann.page.evaluate(() => app.set(41))
  await ann.shows('41,true,true,')

  await visit(sign(-100))
  await ann.shows('0,false,false,bad_token')
  await ann.page.evaluate(() => app.peer.joined())
  assert.deepEqual(await ann.page.evaluate(() => (app.set(now => now + 1), app.peer.state('default').toJSON())), {})
  await ann.page.evaluate(token => { app.token = token }, sign(600))
  await ann.shows('42,true,true,')
})

test('with a wrong password the hook is not loaded, and writes nothing', { skip, timeout }, async () => {
  lab.allowErrors(refusedRequest(403))
  const ann = await open('Likes', { topic: hex20(), keep: true, password: 'right' })
  await ann.shows('0,true,true,')
  await ann.page.evaluate(() => app.set(41))
  await ann.shows('41,true,true,')
  await ann.render({ password: 'wrong' })
  await ann.shows('0,false,false,wrong_secret')
  await ann.page.evaluate(() => app.peer.joined())
  assert.deepEqual(await ann.page.evaluate(() => (app.set(now => now + 1), app.peer.state('default').toJSON())), {})
  await ann.shows('0,false,false,wrong_secret')
  await ann.render({ password: 'right' })
  await ann.shows('41,true,true,')
})

test('useSharedMap shows a whole state, and unchanged values keep their identity', { skip, timeout }, async () => {
  const topic = hex20()
  const ann = await open('Board', { topic })
  await ann.shows(',true,true')
  await ann.page.evaluate(() => ['a', 'b', 'c'].forEach(id => app.board.set(id, { votes: 1 })))
  await ann.shows('a1+b1+c1,true,true')
  await ann.page.evaluate(() => { app.before = app.board })
  const bob = await open('Board', { topic }, true)
  await bob.shows(',false,false')
  await bob.page.evaluate(() => {
    for (const id of ['a', 'c', 'a']) app.board.update(id, card => ({ votes: card.votes + 1 }))
    app.board.delete('c')
  })
  await bob.download.allow()
  for (const one of [ann, bob]) await one.shows('a3+b1,true,true')
  assert.deepEqual(await ann.page.evaluate(() => [app.board.values.b === app.before.values.b, app.board.set === app.before.set]), [true, true])
  for (const one of [ann, bob]) await one.page.evaluate(() => app.board.increment('likes'))
  await until('two likes', () => ann.page.evaluate(() => app.board.values.likes === 2))
  await ann.render({ topic: hex20() })
  await ann.shows(',true,true')
})

test("a component follows a provider's status and the content of a Yjs type", { skip, timeout }, async t => {
  let isDown = true
  const proxy = await startProxy(lab.tracker, () => { if (isDown) throw new Error() })
  t.after(proxy.stop)
  lab.allowErrors(refusedRequest(502))
  const props = { topic: hex20(), keep: proxy.ws }
  const ann = await open('Outline', props)
  await ann.shows(',false,false,unreachable')
  isDown = false
  await ann.shows(',true,true,')
  const bob = await open('Outline', props)
  await ann.page.evaluate(() => app.provider.doc.getArray('lines').push(['One', new (app.provider.doc.getText().constructor)('Two')]))
  for (const one of [ann, bob]) await one.shows('One+Two,true,true,')
  await bob.page.evaluate(() => app.provider.doc.getArray('lines').get(1).insert(3, '!'))
  for (const one of [ann, bob]) await one.shows('One+Two!,true,true,')
})

test('with onLoginError, a failed login is repeated until its topic is given up', { skip, timeout }, async () => {
  const ann = await open('Offline', { topic: 'first' })
  await ann.page.waitForFunction(() => app.errors.length >= 2)
  await ann.render({ topic: 'second' })
  const errors = await until('the second topic has failed three times', () => ann.page.evaluate(() => {
    dispatchEvent(new Event('online'))
    return app.errors.filter(topic => topic === 'second').length >= 3 && app.errors
  }))
  assert.match(errors.join(' '), /^(first )+second( second)+$/)
  await ann.shows('')
})

test("an application's own document takes edits without a peer, and outlives its provider", { skip, timeout }, async () => {
  const topic = hex20()
  const ann = await open('Own', { topic: null })
  for (const [line, all] of [['One', 'One'], ['Two', 'One+Two']]) {
    await ann.page.evaluate(line => app.doc.getArray('lines').push([line]), line)
    await ann.shows(`${all},`)
    await ann.render({ topic })
    await ann.shows(`${all},true`)
    await ann.render({ topic: null })
    await ann.shows(`${all},`)
  }
  await (await open('Outline', { topic, keep: true })).shows('One+Two,true,true,')
  assert.equal(await ann.page.evaluate(() => app.doc.isDestroyed), false)
})

test("an application's own document is not copied into the next room", { skip, timeout }, async () => {
  const [first, second] = [hex20(), hex20()]
  const ann = await open('Own', { topic: first })
  await ann.page.evaluate(() => app.doc.getArray('lines').push(['Secret']))
  await ann.shows('Secret,true')
  await ann.render({ topic: second })
  await ann.shows('invalid_argument')
  await (await open('Outline', { topic: second, keep: true })).shows(',true,true,')
})

test('a password that is missing reaches the boundary, and opens no room', { skip, timeout }, async () => {
  await (await open('Status', { topic: hex20() })).shows('invalid_argument')
})

test('usePresence has the resting values of earlier members in every component, and forgets who clears its value or leaves', { skip, timeout }, async () => {
  const topic = hex20()
  const ann = await open('Presence', { topic }, true)
  await ann.shows('()')
  await ann.page.evaluate(() => ['first', 'ann'].forEach(value => app.set(value)))
  await ann.download.allow()
  const bob = await open('Presence', { topic })
  await bob.shows('(ann)')
  await bob.page.evaluate(() => app.set('bob'))
  await ann.shows('(bob)')

  // The values arrive long before this page has a component that wants them.
  const cat = await open('Presence', { topic, copies: 0 })
  await cat.page.waitForFunction(() => app.peer?.members().length === 2)
  for (const copies of [1, 0, 2]) {
    await cat.render({ copies })
    await cat.shows('(ann+bob)'.repeat(copies))
  }
  // Here, another listener has already had them.
  const dan = await open('Presence', { topic, copies: 0 })
  await dan.page.waitForFunction(() => app.peer)
  await dan.page.evaluate(() => new Promise(resolve => {
    const heard = new Set()
    app.peer.channel('cursor').on('message', value => heard.add(value).has('ann') && heard.has('bob') && resolve())
  }))
  await dan.render({ copies: 1 })
  await dan.shows('(ann+bob)')

  await ann.page.evaluate(() => app.set(null))
  await cat.shows('(bob)(bob)')
  await bob.render()
  await cat.shows('()()')
  await ann.shows('()')
})

test('usePresence has the values again on both sides when a tab returns from the cache of pages', { skip, timeout }, async () => {
  const topic = hex20()
  const [ann, bob] = [await open('Presence', { topic }), await open('Presence', { topic })]
  for (const [name, { page }] of Object.entries({ ann, bob })) await page.evaluate(name => app.set(name), name)
  await Promise.all([ann.shows('(bob)'), bob.shows('(ann)')])
  const fire = name => bob.page.evaluate(name => globalThis.dispatchEvent(Object.assign(new Event(name), { persisted: true })), name)
  await fire('pagehide')
  await ann.shows('()')
  await ann.page.evaluate(() => app.set('moved'))
  await fire('pageshow')
  await bob.shows('(moved)')
  await ann.shows('(bob)')
})

test('usePresence carries no value into the next topic', { skip, timeout }, async () => {
  const [first, second] = [hex20(), hex20()]
  const [stayer, waiter] = [await open('Presence', { topic: first }), await open('Presence', { topic: second })]
  const mover = await open('Presence', { topic: first })
  for (const [name, { page }] of Object.entries({ stayer, waiter, mover })) {
    await page.waitForFunction(() => 'set' in app)
    await page.evaluate(name => app.set(name), name)
  }
  await mover.shows('(stayer)')
  await mover.render({ topic: second })
  await mover.shows('(waiter)')
  await stayer.shows('()')
  await waiter.page.waitForFunction(() => app.peer.members().length === 1)
  await waiter.shows('()')
  await mover.page.evaluate(() => app.set('moved'))
  await waiter.shows('(moved)')
})

test("the manual's recipe", { skip, timeout }, async () => {
  const recipe = snippet('docs/react.md', 'function Likes', lab)
  const url = await serveJsx(lab, folder, 'recipe', `${recipe}
    import { StrictMode } from 'react'
    import { createRoot } from 'react-dom/client'
    createRoot(document.querySelector('main')).render(<StrictMode><Likes /></StrictMode>)`)
  const ann = await openSlowly(lab, url)
  await shows(ann.page, '0 likes, 1 here. Loading…')
  await ann.page.click('button')
  await ann.download.allow()
  await shows(ann.page, '1 likes, 1 here. Saved.')
  const bob = await openSlowly(lab, url)
  await bob.page.click('button')
  await bob.download.allow()
  for (const { page } of [ann, bob]) await shows(page, '2 likes, 2 here. Saved.')
})
