// Runs the JavaScript of the manual as it stands there. tests/it/manual.rs does that for Rust.
/* global easypeers */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readdirSync } from 'node:fs'
import { after, afterEach, before, test } from 'node:test'
import { build } from 'esbuild'
import { metric } from './clients.mjs'
import { Lab, standIn, until } from './harness.mjs'
import { snippets } from './manual.mjs'
import { project } from './project.mjs'

const skip = standIn ? 'the stand-in serves no peer' : false
const timeout = 120_000
const lab = new Lab()
let folder
if (!skip) {
  before(async () => {
    await lab.start({ args: ['--no-stun'] })
    folder = await project(lab)
  })
  afterEach(() => lab.clean())
  after(() => lab.stop())
}

const js = page => snippets(page, 'js', lab)

/** Starts a Node program, which the test ends. */
function start (t, code, type = 'module') {
  const child = spawn(process.execPath, [`--input-type=${type}`, '-e', code], { cwd: folder, env: { ...process.env, EASYPEERS_TRACKER: lab.ws } })
  const ended = once(child, 'exit')
  t.after(() => { child.kill('SIGKILL'); return ended })
  let printed = ''
  for (const stream of [child.stdout, child.stderr]) stream.setEncoding('utf8').on('data', text => { printed += text })
  const prints = pattern => until(`the program prints ${pattern}`, () => pattern.test(printed))
    .catch(error => assert.fail(`${error.message}\n${printed}`))
  return { child, ended, prints }
}

async function open (html, script) {
  lab.site.write('/manual.html', `<!doctype html><link rel="icon" href="data:,">${html}`)
  const { page } = await lab.openUrl('about:blank', { script }, 'manual')
  const logged = []
  page.on('console', message => logged.push(message.text()))
  await page.goto(`${lab.site.url}/manual.html`)
  return { logs: pattern => until(`the page logs ${pattern}`, () => logged.some(line => pattern.test(line))) }
}

test('every snippet has a test', () => {
  const pages = ['README.md', ...readdirSync(new URL('../../docs', import.meta.url)).filter(name => name.endsWith('.md')).map(name => `docs/${name}`)]
  const counts = pages.map(page => [page, snippets(page, 'js').length + snippets(page, 'html').length]).filter(([, count]) => count > 0)
  assert.deepEqual(Object.fromEntries(counts), {
    'README.md': 1,
    'docs/applications.md': 5, // media.test.mjs has the last
    'docs/clients.md': 3,
    'docs/files.md': 3, // files.test.mjs
    'docs/first-app.md': 2, // tests/packages/first-app.test.mjs
    'docs/javascript.md': 2, // start.test.mjs has the last
    'docs/keys.md': 2, // keys.test.mjs
    'docs/node.md': 2,
    'docs/yjs.md': 2
  })
})

test('README: two pages greet each other', { skip, timeout }, async () => {
  const [html] = snippets('README.md', 'html', lab)
  for (const page of [await open(html), await open(html)]) await page.logs(/^[0-9a-f]{40} Hello, \w+ \w+!$/)
})

test('a page and a Node process talk, and a signal ends the process', { skip, timeout }, async t => {
  const node = start(t, js('docs/node.md').join('\n'), 'commonjs')
  const page = await open(snippets('docs/javascript.md', 'html', lab)[0])
  await page.logs(/^delivered 1 [\d.]+$/)
  await node.prints(/^hello, everybody$/m)
  await node.prints(/^only you can read this$/m)
  node.child.stdin.write('from Node')
  await page.logs(/^[0-9a-f]{40} from Node$/)
  node.child.kill('SIGTERM')
  assert.deepEqual(await node.ended, [0, null])
})

test('members, channels and requests', { skip, timeout }, async t => {
  const other = await lab.nodePeer('garden', { name: 'Ben' })
  await other.page.evaluate(() => {
    globalThis.got = []
    for (const name of ['chat', 'cursor', 'photo']) {
      easypeers.channel(name).on('message', (value, { meta }) => globalThis.got.push(JSON.stringify([name, meta ?? value])))
    }
    easypeers.handle('sum', numbers => numbers.join('+'))
    easypeers.state('board').set('round', 6)
    return easypeers.joined()
  })
  const [members, channels, requests, state] = js('docs/applications.md')
  const anna = start(t, `import Easypeers from 'easypeers'
    ${members}
    const [{ address }] = peer.members()
    const [x, y, file] = [1, 2, new File(['...'], 'rose.png')]
    ${channels}
    ${requests}
    ${state}
    console.log(receipt.result, sum)`)
  await anna.prints(/^Ben is here$/m)
  await anna.prints(/^delivered 1\+2\+3$/m)
  await anna.prints(/^round 7 [0-9a-f]{40}$/m)
  await until('four values', () => other.page.evaluate(() => globalThis.got.length === 4))
  assert.deepEqual((await other.page.evaluate(() => globalThis.got)).sort(),
    ['["chat",{"text":"hello"}]', '["chat",{"text":"psst"}]', '["cursor",[1,2]]', '["photo",{"name":"rose.png"}]'])
  await until('the new name', () => other.page.evaluate(() => easypeers.members()[0]?.name === 'Anna B.'))
  assert.equal(await other.page.evaluate(async () => {
    await easypeers.channel('chat').send({ text: 'hi' })
    return easypeers.request(easypeers.members()[0].address, 'sum', [40, 2])
  }), 42)
  await anna.prints(/^[0-9a-f]{40} hi$/m)
  await other.page.evaluate(() => easypeers.close())
  await anna.prints(/^Ben has left$/m)
})

test('Yjs documents, also two on one peer', { skip, timeout }, async t => {
  const [provider, two] = js('docs/yjs.md')
  const program = `${provider}
    import Easypeers from 'easypeers'
    const [peer, notesDoc, tasksDoc] = [new Easypeers('two documents'), new Y.Doc(), new Y.Doc()]
    ${two}
    const docs = [doc, notesDoc, tasksDoc]
    for (const one of docs) one.on('update', () => console.log(docs.map(one => one.getText('text')).join()))
    `
  start(t, `${program}docs.forEach((one, at) => one.getText('text').insert(0, 'abc'[at]))`)
  const reader = start(t, program)
  await reader.prints(/^true a$/m)
  await reader.prints(/^a,b,c$/m)
})

/** Runs in a page. Other libraries would ask their public ICE servers. */
function withoutIceServers () {
  globalThis.RTCPeerConnection = class extends globalThis.RTCPeerConnection {
    constructor () { super({}) }
  }
}

test('other libraries reach the tracker', { skip, timeout }, async () => {
  const { host, hostname, port } = new URL(lab.ws)
  const [webtorrent, others, ice] = js('docs/clients.md')
  const contents = `
    import { joinRoom as torrent } from '@trystero-p2p/torrent'
    import { Peer } from 'peerjs'
    import { WebrtcProvider } from 'y-webrtc'
    import { Doc } from 'yjs'
    import WebTorrent from '/lib/webtorrent.js'
    import { relay } from './pages/trystero-relay.js'
    const [doc, files, strategies] = [new Doc(), [new File(['...'], 'rose.png')], [torrent, relay]]
    const joinRoom = (...args) => strategies.shift()(...args)
    ${ice.replace('https://tracker.example', `http://${host}`)}
    console.log('ICE servers:', iceServers.length, typeof ttl)
    ${webtorrent}
    ${others.replace("'tracker.example', port: 443, secure: true", `'${hostname}', port: ${port}`)}`
  const stdin = { contents, resolveDir: import.meta.dirname }
  const { outputFiles } = await build({ stdin, bundle: true, format: 'esm', write: false, external: ['/lib/*'], define: { global: 'globalThis' } })
  lab.site.write('/clients.js', outputFiles[0].contents)
  const page = await open('<script type="module" src="clients.js"></script>', withoutIceServers)
  await page.logs(/^ICE servers: 0 number$/)
  await page.logs(/^magnet:.*tr=ws/)
  for (const [protocol, count] of Object.entries({ webtorrent: 2, 'y-webrtc': 1, peerjs: 1, trystero: 1 })) {
    await until(`${protocol} has ${count} clients`, async () => await metric(lab.tracker, `protocol_connections{protocol="${protocol}"}`) === count)
  }
})
