// Runs every whole JavaScript program of the manual as it stands there, and the Node programs in examples/. tests/js/fragments.mjs checks the types of the shorter blocks,
// and tests/it/manual.rs runs the Rust.
//
// A Node program needs nothing here if its page has a `console` block: the commands in it are run, and must print what it shows, where
// "…" stands for any text. Any other program needs an entry in SCENARIOS, which does what its page tells the reader to do.
import assert from 'node:assert/strict'
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, readdirSync } from 'node:fs'
import { mkdir, writeFile } from 'node:fs/promises'
import { createRequire } from 'node:module'
import path from 'node:path'
import { after, afterEach, before, test } from 'node:test'
import { promisify } from 'node:util'
import { build } from 'esbuild'
import { serveJsx } from '../bundled.mjs'
import { metric } from '../clients.mjs'
import { Lab, hex20, standIn, startStandIn, startTracker, trackerProgram, until } from '../harness.mjs'
import { blocks, example, pages, snippet, withTracker } from '../manual.mjs'
import { refusedRequest } from '../page-errors.mjs'
import { project } from '../project.mjs'

const skip = standIn ? 'the stand-in serves no peer' : false
const timeout = 120_000
const lab = new Lab()
let folder
if (!skip) {
  before(async () => {
    folder = await project(lab)
    await lab.start({
      args: ['--no-stun', '--store', path.join(folder, 'documents.db')],
      flags: ['--use-fake-device-for-media-stream', '--autoplay-policy=no-user-gesture-required', '--mute-audio']
    })
    // The browser reports a missing icon as an error.
    lab.site.write('/favicon.ico', ' ')
  })
  afterEach(() => lab.clean())
  after(() => lab.stop())
}

const shows = (page, pattern, selector = 'body') => until(`${selector} shows ${pattern}`, async () => pattern.test(await page.innerText(selector)), 60_000)

async function enter (page, words) {
  await page.fill('input', words)
  await page.press('input', 'Enter')
}

/** For a program in a browser, `open(fragment)` gives a new window with it. For a Node program, `start()` gives its process. */
const SCENARIOS = {
  async 'README.md chat.html' ({ open }) {
    const [one, two] = [await open(), await open()]
    for (const page of [one, two]) await shows(page, /^\w+ \w+ is here$/m)
    await one.fill('input', 'Half a sen')
    await one.locator('input').blur()
    await enter(one, 'Hello!')
    await shows(one, /^You: Hello!$/m)
    await shows(two, /^\w+ \w+ is here\n\w+ \w+: Hello!$/m)
  },

  async 'docs/first-chat.md index.html' ({ open }) {
    const one = await open()
    await shows(one, /Also here: nobody/)
    const two = await open()
    for (const page of [one, two]) await shows(page, /Also here: \w+ \w+\./)
    await enter(one, '<b>Hello!</b>')
    await shows(two, /^\w+ \w+: <b>Hello!<\/b>$/m)
    await shows(await open(), /^\w+ \w+: <b>Hello!<\/b>$/m)
  },

  async 'docs/javascript.md hello.html' ({ open }) {
    for (const page of [await open(), await open()]) await shows(page, /^\w+ \w+ is here\.$/)
  },

  async 'docs/lifecycle.md status.html' ({ open }) {
    const one = await open()
    await shows(one, /^Waiting for others$/)
    for (const page of [one, await open()]) await shows(page, /^Online$/)
    await shows(await open('#tulip'), /^Wrong password$/)
  },

  async 'docs/cursors.md cursors.html' ({ open }) {
    const [one, two] = [await open(), await open()]
    for (const page of [one, two]) await shows(page, /^\w+ \w+$/, 'mark')
    const { width, height } = one.viewportSize()
    await one.mouse.move(width / 4, height / 2)
    await two.waitForFunction(() => /left: 25%; top: 50%/.test(document.querySelector('mark').style.cssText))
  },

  async 'docs/yjs.md editor.html' ({ open }) {
    const [one, two] = [await open(), await open()]
    await one.locator('.cm-content').pressSequentially('Agenda')
    await shows(two, /Agenda/, '.cm-content')
    await two.locator('.cm-ySelectionCaret').waitFor({ state: 'attached' })
  },

  async 'docs/keys.md note.html' ({ open }) {
    const editor = await open()
    await editor.fill('input', 'Agenda')
    const viewer = await open(await editor.getAttribute('a', 'href'))
    const reads = text => until(`the viewer reads ${text}`, async () => await viewer.inputValue('input') === text, 60_000)
    await reads('Agenda')
    await editor.fill('input', 'Agenda two')
    await reads('Agenda two')
    assert.ok(await viewer.isDisabled('input'))
  },

  async 'docs/files.md drop.html' ({ open }) {
    const [one, two] = [await open(), await open()]
    await one.locator('input:enabled').setInputFiles({ name: 'rose.txt', mimeType: 'text/plain', buffer: Buffer.from('A rose') })
    await shows(one, /Sent\./)
    await shows(two, /Save rose\.txt/)
    assert.equal(await two.evaluate(async () => (await fetch(document.querySelector('a').href)).text()), 'A rose')
  },

  async 'docs/calls.md call.html' ({ open }) {
    const [one, two] = [await open(), await open()]
    const plays = (page, count) => until(`${count} videos play`, () =>
      page.evaluate(count => [...document.querySelectorAll('video')].filter(video => video.videoWidth > 0).length === count, count), 60_000)
    for (const page of [one, two]) await page.click('button')
    for (const page of [one, two]) await plays(page, 2)
    await two.goto('about:blank')
    await plays(one, 1)
  },

  async 'docs/react.md Poll.jsx' ({ open }) {
    const [one, two] = [await open(), await open()]
    for (const page of [one, two]) await page.getByText('Pizza').click()
    for (const page of [one, two]) await shows(page, /Pizza: 2\s*Sushi: 0\s*2 here/)
    one.once('dialog', dialog => dialog.accept('Dinner?'))
    await one.getByText('Change').click()
    await shows(two, /^Dinner\?$/, 'h1')
  },

  async 'docs/react.md Board.jsx' ({ open }) {
    const [one, two] = [await open(), await open()]
    for (const text of ['Plan', 'Build']) await enter(one, text)
    await two.locator('p', { hasText: 'Plan' }).getByText('Move').click()
    await two.locator('p', { hasText: 'Build' }).getByText('Delete').click()
    for (const page of [one, two]) await shows(page, /^To do\s+Doing\s+Plan Move Delete\s+Done\s+Saved$/)
  },

  async 'docs/react.md Cursors.jsx' ({ open }) {
    const one = await open()
    await one.locator('div[style]').hover({ position: { x: 92, y: 92 } })
    const two = await open()
    await two.locator('mark[style*="left: 100px; top: 100px"]').waitFor()
    await one.mouse.move(1, 1)
    await two.locator('mark').waitFor({ state: 'detached' })
  },

  async 'docs/node.md bot.mjs' ({ start }) {
    const bot = start()
    const ended = once(bot, 'exit')
    assert.equal(String(await once(bot.stdout, 'data')), 'The bot is in the room\n')
    const visitor = await lab.browserPeer('demo')
    await visitor.send('Hello')
    await visitor.hears('You said: Hello')
    bot.kill('SIGTERM')
    assert.deepEqual(await ended, [0, null])
  }
}

/** tests/packages/first-app.test.mjs runs this page with Vite. */
const WITH_VITE = 'docs/first-app.md'

/** The chat of this page has a test of its own below. */
const WITH_PUBLIC_TRACKERS = 'docs/faq.md'

/** Serves a program as a bundler would, or unchanged if it imports only from the tracker. Returns its URL. */
async function serve (file, code) {
  const name = hex20()
  if (file.endsWith('.jsx')) {
    await writeFile(path.join(folder, file), code)
    return serveJsx(lab, folder, name, `import App from './${file}'
      import { StrictMode } from 'react'
      import { createRoot } from 'react-dom/client'
      createRoot(document.querySelector('main')).render(<StrictMode><App /></StrictMode>)`)
  }
  const [element, script] = /<script type="module">([^]*)<\/script>/.exec(code)
  const needsBundler = /from 'easypeers/.test(script)
  if (needsBundler) await serveJsx(lab, folder, name, script)
  lab.site.write(`/${name}/${file}`, needsBundler ? code.replace(element, '<script type="module" src="main.js"></script>') : code)
  return `${lab.site.url}/${name}/${file}`
}

/** Runs the commands of a `console` block, each to its end. */
async function replay (transcript, cwd) {
  for (const [, command, shown] of transcript.matchAll(/^\$ node (.*)\n((?:(?!\$ ).*\n)*)/gm)) {
    // With this variable, a test runner would report to this one instead of printing.
    const env = { ...process.env, NODE_TEST_CONTEXT: undefined }
    const { stdout, stderr } = await promisify(execFile)(process.execPath, command.split(' '), { cwd, env, timeout: 90_000, killSignal: 'SIGKILL' })
    const pattern = shown.replace(/[.*+?^${}()|[\]\\]/g, '\\$&').replaceAll('…', '[^]*')
    assert.match(stdout, new RegExp(`^${pattern}$`), `node ${command} prints:\n${stdout}`)
    assert.equal(stderr, '', `node ${command}`)
  }
}

/** Makes a key pair in this folder, and starts a tracker with its public key. */
async function startWithKeys (t, cwd) {
  await promisify(execFile)(trackerProgram(), ['keygen', 'private.pem', 'public.pem'], { cwd })
  const tracker = await startTracker({ args: ['--no-stun', '--token-key', path.join(cwd, 'public.pem')] })
  t.after(tracker.stop)
  return tracker
}

/** These need other tools. interop/video.test.mjs and the tests in tests/packages and tests/install run them. */
const RUN_ELSEWHERE = ['Counter.jsx', 'Counter.test.jsx', 'jest.config.mjs', 'app/question/route.js', 'app/pass/route.js', 'watch.html', 'stream.html']
const programsOf = page => blocks(page).filter(({ file, language }) => file && language !== 'rust' && !RUN_ELSEWHERE.includes(file))
const transcriptsOf = page => blocks(page).filter(({ language, code }) => language === 'console' && code.startsWith('$ node ')).map(({ code }) => code)

test('every program is run, and every scenario has its program', () => {
  const others = pages.filter(page => page !== WITH_VITE && page !== WITH_PUBLIC_TRACKERS).flatMap(page => {
    const users = [...transcriptsOf(page), ...programsOf(page).flatMap(({ code }) => code.match(/^import .*/gm) ?? [])].join('\n')
    return programsOf(page).filter(({ file }) => !users.includes(file)).map(({ file }) => `${page} ${file}`)
  })
  assert.deepEqual(others.sort(), Object.keys(SCENARIOS).sort())
  for (const file of readdirSync(new URL('../../../examples', import.meta.url)).filter(name => name.endsWith('.mjs'))) {
    assert.ok(transcriptsOf('examples/README.md').join('').includes(`$ node ${file}\n`), `examples/README.md does not run ${file}`)
  }
})

for (const page of pages) {
  if (transcriptsOf(page).length > 0) {
    test(`${page} prints what it shows`, { skip, timeout }, async t => {
      const cwd = path.join(folder, path.basename(page, '.md'))
      await mkdir(cwd)
      const tracker = blocks(page).some(({ code }) => code.includes('tracker keygen private.pem public.pem')) ? await startWithKeys(t, cwd) : lab.tracker
      for (const { file, code } of programsOf(page)) await writeFile(path.join(cwd, file), withTracker(code, tracker))
      for (const transcript of transcriptsOf(page)) await replay(transcript, cwd)
    })
  }

  for (const { file, code } of programsOf(page).filter(({ file }) => `${page} ${file}` in SCENARIOS)) {
    test(`${page}: ${file}`, { skip, timeout }, async t => {
      let url
      await SCENARIOS[`${page} ${file}`]({
        async open (fragment = '') {
          url ??= await serve(file, withTracker(code, lab))
          return (await lab.openUrl(url + fragment, {}, 'manual')).page
        },
        start () {
          const child = spawn(process.execPath, ['--input-type=module', '-e', withTracker(code, lab)], { cwd: folder, stdio: ['ignore', 'pipe', 'inherit'] })
          t.after(() => child.kill('SIGKILL'))
          return child
        }
      })
    })
  }
}

for (const transcript of transcriptsOf('examples/README.md').flatMap(block => block.split(/^(?=\$ )/m))) {
  const [, file] = /^\$ node (.*)/.exec(transcript)
  test(`examples/${file} prints what examples/README.md shows`, { skip, timeout }, async () => {
    await writeFile(path.join(folder, file), withTracker(example(file), lab))
    await replay(transcript, folder)
  })
}

test(`${WITH_PUBLIC_TRACKERS}: the chat works through bittorrent-tracker`, { skip, timeout }, async t => {
  let code = snippet(WITH_PUBLIC_TRACKERS, '<!-- index.html')
  const known = readFileSync(new URL('../../../peer/easypeers/src/tracker/mod.rs', import.meta.url), 'utf8')
  for (const url of code.match(/wss:[^']+/g)) {
    assert.ok(known.includes(`"${url}"`), `${url} is one of the trackers of --public`)
    const foreign = await startStandIn()
    t.after(foreign.stop)
    code = code.replace(url, foreign.ws)
  }
  // bittorrent-tracker has no /ice.json, and the browser reports the request for it.
  lab.allowErrors(/ice\.json/)
  const url = await serve('index.html', code)
  const opened = []
  await SCENARIOS['README.md chat.html']({
    async open () {
      opened.push(await lab.openUrl(opened[0]?.page.url() ?? url, {}, 'manual'))
      await opened.at(-1).page.waitForURL(/#[\w-]{36}$/)
      return opened.at(-1).page
    }
  })
  for (const { sockets, close } of opened) {
    await close()
    // The lab would take these for connections to a wrong tracker.
    for (const { url } of sockets.splice(0)) assert.ok(code.includes(new URL(url).host), url)
  }
})

test('examples/passes.py: Python admits a writer and a viewer, and removes one', { skip, timeout }, async t => {
  const cwd = path.join(folder, 'python')
  await mkdir(cwd)
  const tracker = await startWithKeys(t, cwd)
  await writeFile(path.join(cwd, 'passes.py'), withTracker(example('passes.py'), tracker))
  async function python (name, ...args) {
    const program = `import json, passes, sys; print(passes.${name}(*json.loads(sys.argv[1])), end="")`
    // Only Debian's own Python finds Debian's packages.
    return (await promisify(execFile)('/usr/bin/python3', ['-c', program, JSON.stringify(args)], { cwd, env: { PYTHONUTF8: '1' } })).stdout
  }
  const key = await python('new_key')
  const team = { 7: [{ id: '7', name: 'Anna' }, true], zoë: [{ id: 'zoë', name: 'Zoë 🌹' }, false] }
  async function logIn (id) {
    const pass = ({ topic, address }) => python('make_pass', topic, address, key, ...team[id])
    const peer = await createRequire(`${folder}/`)('easypeers').login('Café', { trackers: tracker.ws, pass })
    t.after(() => peer.close())
    return peer.on('error', () => {})
  }
  const [anna, zoe] = [await logIn('7'), await logIn('zoë')]
  for (const [peer, other] of [[anna, team.zoë], [zoe, team[7]]]) {
    const { user, canWrite } = await until('they meet', () => peer.members()[0])
    assert.deepEqual([user, canWrite], other)
  }
  delete team.zoë
  await python('remove', 'Café', 'zoë')
  await until('Zoë is removed', () => anna.members().length === 0 && zoe.status().code === 'removed')
})

test('examples/pictures.mjs: a picture counts as unsaved while the store is out of reach, and can be erased', { skip, timeout }, async () => {
  const [functions] = example('pictures.mjs').split('const options')
  const url = await serveJsx(lab, folder, 'pictures', `${functions}
    const peer = new Easypeers('${hex20()}', { trackers: '${lab.ws}' })
    let id
    globalThis.app = {
      peer,
      save: () => { id = savePicture(peer, new Blob(['A rose'])) },
      load: async () => loadPicture(peer, await id).then(blob => blob.text(), error => error.code),
      erase: async () => erasePicture(peer, await id)
    }`)
  const { page } = await lab.openUrl(url, {}, 'manual')
  const app = await page.waitForFunction(() => globalThis.app)
  for (const status of [502, 410]) lab.allowErrors(refusedRequest(status))
  await page.route('**/easypeers/store', route => route.fulfill({ status: 502 }))
  await app.evaluate(({ save }) => save())
  await until('the peer is unsaved', () => app.evaluate(({ peer }) => !peer.saved))
  await page.unrouteAll()
  assert.deepEqual(await app.evaluate(async ({ load, peer }) => [await load(), peer.saved]), ['A rose', true])
  assert.equal(await app.evaluate(({ erase, load }) => erase().then(load)), 'deleted')
})

/** Runs in a page. Other libraries would ask their public ICE servers. */
function withoutIceServers () {
  globalThis.RTCPeerConnection = class extends globalThis.RTCPeerConnection {
    constructor () { super({}) }
  }
}

test('other libraries reach the tracker', { skip, timeout }, async () => {
  const { host, hostname, port } = new URL(lab.ws)
  const [webtorrent, others, ice] = ['new WebTorrent', 'new Peer', 'ice.json'].map(words => snippet('docs/clients.md', words, lab))
  const contents = `
    import { joinRoom as torrent } from '@trystero-p2p/torrent'
    import { Peer } from 'peerjs'
    import { WebrtcProvider } from 'y-webrtc'
    import { Doc } from 'yjs'
    import WebTorrent from '/lib/webtorrent.js'
    import { relay } from '../pages/trystero-relay.js'
    const [doc, files, strategies] = [new Doc(), [new File(['...'], 'rose.png')], [torrent, relay]]
    const joinRoom = (...args) => strategies.shift()(...args)
    ${ice.replace('https://peers.example.org', `http://${host}`)}
    console.log('ICE servers:', iceServers.length, typeof ttl)
    ${webtorrent}
    ${others.replace("'peers.example.org', port: 443, secure: true", `'${hostname}', port: ${port}`)}`
  const stdin = { contents, resolveDir: import.meta.dirname }
  const { outputFiles } = await build({ stdin, bundle: true, format: 'esm', write: false, external: ['/lib/*'], define: { global: 'globalThis' } })
  lab.site.write('/clients.js', outputFiles[0].contents)
  lab.site.write('/clients.html', '<script type="module" src="clients.js"></script>')
  const { page } = await lab.openUrl('about:blank', { script: withoutIceServers }, 'manual')
  const logged = []
  page.on('console', message => logged.push(message.text()))
  await page.goto(`${lab.site.url}/clients.html`)
  for (const pattern of [/^ICE servers: 0 number$/, /^magnet:.*tr=ws/]) await until(`the page logs ${pattern}`, () => logged.some(line => pattern.test(line)))
  for (const [protocol, count] of Object.entries({ webtorrent: 2, 'y-webrtc': 1, peerjs: 1, trystero: 1 })) {
    await until(`${protocol} has ${count} clients`, async () => await metric(lab.tracker, `protocol_connections{protocol="${protocol}"}`) === count)
  }
})
