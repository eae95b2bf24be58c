// The npm packages as their users get them: installed from a registry on loopback into an empty folder. `PACKAGES` names the folder in
// which `bash deploy/packages.sh` has put them.
import assert from 'node:assert/strict'
import { execFile, spawn } from 'node:child_process'
import { cp, mkdir, mkdtemp, readdir, readFile, rm, symlink, writeFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { after, before, test } from 'node:test'
import { promisify } from 'node:util'
import { build } from 'esbuild'
import { runServer } from 'verdaccio'
import webpack from 'webpack'
import { Lab, hex20, until } from '../browser/harness.mjs'
import { snippet } from '../browser/manual.mjs'

const here = import.meta.dirname
const packages = path.resolve(process.env.PACKAGES || path.join(here, '../../target/packages'))
const tool = name => path.join(here, 'node_modules/.bin', name)
const lab = new Lab()
const programs = []
let scratch
let registry
let env

/** Runs a program to its end. One that fails rejects with what it said. */
const run = (cwd, program, ...args) => promisify(execFile)(program, args, { cwd, env })

before(async () => {
  scratch = await mkdtemp(path.join(tmpdir(), 'easypeers-packages-'))
  // It knows no other registry, so nothing but these packages can be installed.
  const everybody = { access: '$all', publish: '$all' }
  const app = await runServer({
    configPath: path.join(scratch, 'verdaccio.yaml'),
    storage: path.join(scratch, 'storage'),
    auth: { htpasswd: { file: path.join(scratch, 'htpasswd') } },
    uplinks: {},
    packages: { '@*/*': everybody, '**': everybody },
    max_body_size: '500mb',
    log: { type: 'stdout', format: 'pretty', level: 'fatal' }
  })
  registry = app.listen(0, '127.0.0.1')
  await until('the registry listens', () => registry.listening)
  const host = `//127.0.0.1:${registry.address().port}/`
  // npm publishes nothing without a token. This registry accepts any.
  await writeFile(path.join(scratch, 'npmrc'), `registry=http:${host}\n${host}:_authToken=any\n`)
  env = { ...process.env, npm_config_userconfig: path.join(scratch, 'npmrc'), npm_config_cache: path.join(scratch, 'cache') }
  for (const file of (await readdir(packages)).filter(name => name.endsWith('.tgz'))) {
    await run(packages, 'npm', 'publish', '--no-provenance', file)
  }
  await lab.start()
})

after(async () => {
  for (const { child, ended } of programs) if (!ended) child.kill('SIGKILL')
  await lab.stop()
  registry?.closeAllConnections()
  registry?.close()
  await rm(scratch, { recursive: true, force: true })
})

/** An empty folder with these files, in which packages are installed. */
async function project (files, ...install) {
  const folder = await mkdtemp(path.join(scratch, 'project-'))
  for (const [name, text] of Object.entries(files)) await writeFile(path.join(folder, name), text)
  if (install.length) await run(folder, 'npm', 'install', ...install)
  return folder
}

/** Starts a program in a folder. */
function start (cwd, command, ...args) {
  const child = spawn(command, args, { cwd, env: { ...env, EASYPEERS_TRACKER: lab.ws } })
  const program = { child, output: '', errors: '', ended: null }
  programs.push(program)
  child.stdout.setEncoding('utf8').on('data', text => { program.output += text })
  child.stderr.setEncoding('utf8').on('data', text => { program.errors += text })
  child.once('close', (code, signal) => { program.ended = { code, signal } })
  program.says = pattern => until(`${command} says ${pattern}`, () => {
    const found = pattern.exec(program.output)
    assert.ok(found || !program.ended, program.output + program.errors)
    return found
  })
  return program
}

test("`npm i easypeers` in an empty folder: the original's example runs unchanged, and as a module", { timeout: 120_000 }, async () => {
  const example = await readFile(path.join(here, '../browser/example.cjs'), 'utf8')
  const folder = await project({
    'example.cjs': example,
    'example.mjs': example.replace("const Easypeers = require('easypeers')", "import { Easypeers } from 'easypeers'")
  }, 'easypeers')
  const required = start(folder, 'node', 'example.cjs')
  const imported = start(folder, 'node', 'example.mjs')
  for (const { says } of [required, imported]) await says(/Peer connected!/)
  required.child.stdin.write('hello from the one\n')
  await imported.says(/^hello from the one$/m)
  imported.child.stdin.write('hello from the other\n')
  await required.says(/^hello from the other$/m)
  for (const { child, errors } of [required, imported]) {
    assert.equal(errors, '')
    child.kill()
  }
})

test('pages that esbuild, Vite and webpack make talk with each other, and the tools warn of nothing', { timeout: 180_000 }, async () => {
  const topic = hex20()
  const folder = await project({
    'package.json': '{ "type": "module" }',
    'index.html': '<!doctype html><title>a page</title><link rel="icon" href="data:,"><script type="module" src="./main.js"></script>',
    'main.js': `import Easypeers from 'easypeers'
globalThis.heard = []
const easypeers = new Easypeers('${topic}', { trackers: '${lab.ws}' })
easypeers.on('message', data => heard.push(data.message))
easypeers.on('connect', () => easypeers.send(location.pathname))
`
  }, 'easypeers')
  const page = await readFile(path.join(folder, 'index.html'))
  const made = name => path.join(folder, 'made', name)

  // esbuild leaves the address of the WebAssembly as it is.
  const { warnings } = await build({
    absWorkingDir: folder, entryPoints: ['main.js'], bundle: true, format: 'esm', target: 'es2022', outdir: made('esbuild'), logLevel: 'silent'
  })
  assert.deepEqual(warnings, [])
  await cp(path.join(folder, 'node_modules/easypeers/easypeers.wasm'), path.join(made('esbuild'), 'easypeers.wasm'))

  const vite = await run(folder, tool('vite'), 'build', '--base=./', '--outDir=made/vite', '--logLevel=warn')
  assert.equal(vite.stdout + vite.stderr, '')

  const stats = await promisify(webpack)({
    context: folder, mode: 'production', entry: './main.js', output: { path: made('webpack'), filename: 'main.js', publicPath: 'auto' },
    // It advises against any file of more than 244 KiB.
    performance: { hints: false }
  })
  const said = stats.toJson({ all: false, errors: true, warnings: true })
  assert.deepEqual([...said.errors, ...said.warnings], [])
  for (const name of ['esbuild', 'webpack']) await writeFile(path.join(made(name), 'index.html'), page)

  const types = { '.html': 'text/html', '.js': 'text/javascript', '.wasm': 'application/wasm' }
  const site = createServer(async (request, response) => {
    const file = path.join(folder, 'made', request.url.replace(/\/$/, '/index.html'))
    const bytes = await readFile(file).catch(() => null)
    response.writeHead(bytes ? 200 : 404, { 'content-type': types[path.extname(file)] ?? 'text/plain' }).end(bytes)
  }).listen(0, '127.0.0.1')
  await until('the site is there', () => site.listening)
  const names = ['esbuild', 'vite', 'webpack']
  try {
    const pages = await Promise.all(names.map(name => lab.openUrl(`http://127.0.0.1:${site.address().port}/${name}/`, {}, name)))
    for (const [at, { page }] of pages.entries()) {
      const others = names.filter(name => name !== names[at]).map(name => `/${name}/`)
      // The page has loaded before its module has: that waits for the WebAssembly.
      await until(`${names[at]} hears the others`, () => page.evaluate(others => others.every(other => globalThis.heard?.includes(other)), others))
    }
    await lab.clean()
  } finally {
    site.closeAllConnections()
    site.close()
  }
})

test('a server that renders pages can import the package everywhere, and gets a peer with or without the native one', { timeout: 120_000 }, async () => {
  const files = {
    'package.json': '{ "type": "module" }',
    'server.js': `import Easypeers from 'easypeers'
export const render = () => '<p>' + typeof Easypeers + '</p>'
console.log(render())
try {
  new Easypeers('topic').close().then(() => console.log('closed'))
} catch (error) {
  console.log(error.message)
}
`,
    // Everything in one file, as some frameworks do.
    'vite.config.js': 'export default { ssr: { noExternal: true } }'
  }
  const bare = await project(files, 'easypeers', '--omit=optional')
  assert.deepEqual(await readdir(path.join(bare, 'node_modules')), ['.package-lock.json', 'easypeers'])
  assert.equal((await run(bare, 'node', 'server.js')).stdout, '<p>function</p>\nclosed\n')

  const whole = await project(files, 'easypeers')
  for (const folder of [bare, whole]) {
    await run(folder, tool('vite'), 'build', '--ssr=server.js', '--logLevel=warn')
    assert.equal((await run(folder, 'node', 'dist/server.js')).stdout, '<p>function</p>\nclosed\n')
  }

  // Tools that take the browser's file in any case, as some test runners do.
  await writeFile(path.join(bare, 'server.js'), files['server.js'].replace("'easypeers'", "'./node_modules/easypeers/easypeers.mjs'"))
  assert.match((await run(bare, 'node', 'server.js')).stdout, /^<p>function<\/p>\neasypeers: this file is for pages and web workers/)
})

test('in Jest with jsdom, `require` gives peers that talk, with and without the native one', { timeout: 120_000 }, async () => {
  const folder = await project({
    'package.json': '{}',
    'talk.test.js': `const Easypeers = require('easypeers')
test('two peers talk', async () => {
  expect(typeof document).toBe('object')
  const [one, two] = [1, 2].map(() => new Easypeers('${hex20()}', { trackers: '${lab.ws}' }))
  one.once('connect', address => one.send(address, Uint8Array.of(104, 105).buffer))
  expect((await new Promise(resolve => two.once('message', resolve))).message).toBe('hi')
  await one.close()
  await two.close()
}, 60_000)
`
  }, 'easypeers')
  const jest = () => run(folder, tool('jest'), '--env', path.join(here, 'node_modules/jest-environment-jsdom'), '--cacheDirectory', folder)
  assert.match((await jest()).stderr, /1 passed/)
  await rm(path.join(folder, 'node_modules/@easypeers'), { recursive: true })
  assert.match((await jest()).stderr, /1 passed/)
})

/** A project without the native peer, which also has the tools that are installed here. */
async function testedProject (files) {
  const folder = await project(files, 'easypeers', '--omit=optional')
  for (const name of ['react', 'react-dom', 'vitest', 'jest-environment-jsdom', '@testing-library']) {
    await symlink(path.join(here, 'node_modules', name), path.join(folder, 'node_modules', name))
  }
  return folder
}

const fromManual = (page, start) => snippet(`docs/${page}.md`, start, lab)

test('under Vitest with jsdom, the hooks of the manual meet another peer in a test network', { timeout: 120_000 }, async () => {
  const folder = await testedProject({
    'package.json': '{ "type": "module" }',
    'Counter.jsx': fromManual('testing', '// Counter.jsx'),
    'Counter.test.jsx': fromManual('testing', '// Counter.test.jsx')
  })
  const { stdout, stderr } = await run(folder, tool('vitest'), 'run', '--environment=jsdom', '--no-color')
  assert.match(stdout, /Tests +1 passed/)
  assert.equal(stderr, '')
})

test('under Jest with jsdom, a test network works with `require` and fake timers, and with modules and hooks', { timeout: 120_000 }, async () => {
  const folder = await testedProject({
    'package.json': '{}',
    'required.test.js': `const Easypeers = require('easypeers')
const { createTestNetwork } = require('easypeers/testing')
test('two peers talk', async () => {
  jest.useFakeTimers()
  const network = createTestNetwork()
  const options = { ...network.options, key: Easypeers.newKey() }
  const [one, two] = [1, 2].map(() => new Easypeers('room', options))
  one.once('join', ({ address }) => one.send(address, Uint8Array.of(104, 105)).catch(() => {}))
  const { data } = await new Promise(resolve => two.once('message', resolve))
  expect(data).toEqual(Uint8Array.of(104, 105))
  await network.close()
}, 60_000)
test('a user logs in and is removed', async () => {
  jest.useRealTimers()
  const { Issuer } = require('easypeers/server')
  const network = createTestNetwork()
  const privateKey = require('node:crypto').generateKeyPairSync('ed25519').privateKey.export({ type: 'pkcs8', format: 'pem' })
  const issuer = new Issuer({ privateKey, tracker: network.options.trackers })
  const [key, users] = [await Issuer.newKey(), [{ id: '7' }]]
  const peer = await Easypeers.login('room', { ...network.options, pass: request => issuer.pass({ ...request, key, user: users.pop() }) })
  await peer.joined()
  const [error] = await Promise.all([new Promise(resolve => peer.on('error', resolve)), issuer.remove({ userId: '7' })])
  expect(error.code).toBe('removed')
  await network.close()
}, 60_000)
test("jsdom's files and blobs arrive", async () => {
  jest.useRealTimers()
  const network = createTestNetwork()
  const [one, two] = [1, 2].map(() => new Easypeers('room', network.options))
  const next = (target, event) => new Promise(resolve => target.once(event, resolve))
  const textOf = blob => new Promise(resolve => Object.assign(new FileReader(), { onload: ({ target }) => resolve(target.result) }).readAsText(blob))
  await Promise.all([next(one, 'join'), next(two, 'join')])
  const file = new File(['A rose'], 'rose.txt')
  two.handle('echo', blob => blob)
  const arrived = await Promise.all([
    next(two, 'file').then(offer => offer.accept()), next(two.channel('pictures'), 'message'), one.request(two.address, 'echo', file),
    one.sendFile(two.address, file).done, one.channel('pictures').send(file)
  ])
  expect(await Promise.all(arrived.slice(0, 3).map(textOf))).toEqual(['A rose', 'A rose', 'A rose'])
  await network.close()
}, 60_000)
`,
    'hooks.test.mjs': `import { renderHook, waitFor } from '@testing-library/react'
import Easypeers from 'easypeers'
import { useMembers, usePeer } from 'easypeers/react'
import { createTestNetwork } from 'easypeers/testing'
test('a hook sees a member', async () => {
  const network = createTestNetwork()
  new Easypeers('room', { ...network.options, name: 'Anna' })
  const { result, unmount } = renderHook(() => useMembers(usePeer('room', network.options)))
  await waitFor(() => expect(result.current.map(({ name }) => name)).toEqual(['Anna']), { timeout: 30_000 })
  unmount()
  await network.close()
}, 60_000)
`
  })
  const jest = [tool('jest'), '--env=jsdom', '--cacheDirectory', folder]
  assert.match((await run(folder, ...jest, 'required')).stderr, /Tests: +3 passed/)
  await writeFile(path.join(folder, 'jest.config.mjs'), fromManual('testing', '// jest.config.mjs'))
  assert.match((await run(folder, 'node', '--experimental-vm-modules', ...jest, 'hooks')).stderr, /1 passed/)
})

test('TypeScript finds the types, however it looks for them', { timeout: 120_000 }, async () => {
  const use = `const easypeers = new Easypeers('topic', { maxPeers: 6 })
easypeers.on('message', data => { const text: string = data.message; console.log(text) })
// @ts-expect-error: a topic is text
new Easypeers(1)
import { Issuer } from 'easypeers/server'
const issuer: Issuer = new Issuer({ privateKey: '', tracker: '' })
Easypeers.login('topic', { pass: request => issuer.pass({ ...request, key: '', user: { id: '7', name: 'Anna' } }) })
// @ts-expect-error: an id is text
issuer.remove({ userId: 7 })
`
  const folder = await project({
    'module.mts': `import Easypeers, { type Message } from 'easypeers'\nexport const last: Message[] = []\n${use}`,
    'required.cts': `import Easypeers = require('easypeers')\nnew Easypeers.Easypeers('by its name')\n${use}`
  }, 'easypeers')
  const check = (...args) => run(folder, tool('tsc'), '--noEmit', '--strict', '--target', 'es2022', ...args)
  await check('--module', 'nodenext', 'module.mts', 'required.cts')
  await check('--module', 'preserve', '--moduleResolution', 'bundler', 'module.mts')
})

test('publint and attw find nothing', { timeout: 120_000 }, async () => {
  // The others are native code, which publint would read as text.
  const files = (await readdir(packages)).filter(name => /^easypeers-(tracker-)?\d.*tgz$/.test(name))
  assert.equal(files.length, 2)
  for (const file of files) {
    const { stdout } = await run(packages, tool('publint'), 'run', '--strict', file)
    assert.match(stdout, /All good/)
  }
  const attw = (...args) => run(packages, tool('attw'), files.find(name => /^easypeers-\d/.test(name)), ...args)
  // The other entries are a script for pages and the WebAssembly, which nobody imports.
  await attw('--exclude-entrypoints', 'easypeers.js', 'easypeers.wasm', 'yjs', 'yjs/react', 'react', 'media', 'server', 'testing')
  // TypeScript's oldest resolution knows no entries but the main one.
  await attw('--entrypoints', 'server', 'testing', '--profile', 'node16')
  // Only a module: Yjs breaks in a program that loads it both ways.
  await attw('--entrypoints', 'yjs', 'yjs/react', 'react', 'media', '--profile', 'esm-only')
})

test('`npx easypeers-tracker` is the tracker: options, page, signals and exit code', { timeout: 120_000 }, async () => {
  const folder = await project({})
  await mkdir(path.join(folder, 'empty'))
  const npx = (...args) => start(path.join(folder, 'empty'), 'npx', '--yes', 'easypeers-tracker', ...args)
  const version = npx('--version')
  await version.says(/^\S+ \d+\.\d+\.\d+ \([0-9a-f]{12}/)
  const wrong = npx('--listen', 'nowhere')
  await until('it refuses a wrong option', () => wrong.ended)
  assert.deepEqual(wrong.ended, { code: 2, signal: null })
  assert.match(wrong.errors, /nowhere/)

  const tracker = npx('--listen', '127.0.0.1:0')
  const [url] = await tracker.says(/http:\/\/127\.0\.0\.1:\d+\//)
  assert.match(await (await fetch(url)).text(), /<h1>Easypeers<\/h1>/)
  tracker.child.kill('SIGTERM')
  await until('SIGTERM ends it', () => tracker.ended)
  assert.match(tracker.errors, /stopped/)
  await assert.rejects(fetch(url))
})
