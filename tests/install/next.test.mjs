// The manual's poll and its route handlers in one Next.js application, with the native peer and without it. Next.js takes 360 MB, so it is
// installed here and not with the other tools.
import assert from 'node:assert/strict'
import { execFile, spawn } from 'node:child_process'
import { generateKeyPairSync } from 'node:crypto'
import { cp, mkdir, rm, writeFile } from 'node:fs/promises'
import path from 'node:path'
import { after, afterEach, before, test } from 'node:test'
import { promisify } from 'node:util'
import { Issuer } from '../../tracker/web/pkg/server.mjs'
import { Lab, until } from '../browser/harness.mjs'
import { snippet } from '../browser/manual.mjs'

const timeout = 600_000
const PRIVATE_KEY = generateKeyPairSync('ed25519').privateKey.export({ type: 'pkcs8', format: 'pem' })
const env = { ...process.env, PRIVATE_KEY, NEXT_TELEMETRY_DISABLED: '1', HOSTNAME: '127.0.0.1', PORT: '0' }
const NEXT = 'node_modules/next/dist/bin/next'
const lab = new Lab()
let cwd

before(async () => {
  await lab.start({ args: ['--no-stun'] })
  const installed = await lab.nodeFolder()
  cwd = path.join(installed, 'application')
  const passRoute = snippet('docs/authentication.md', '// app/pass/route.js', lab)
  const files = {
    'package.json': '{ "type": "module" }',
    // The development server would ask npm for the latest version of Next.js.
    'loopback.cjs': `const { fetch } = globalThis
      globalThis.fetch = async (url, ...args) => /^http:..(127.0.0.1|localhost):/.test(url.url ?? url) ? fetch(url, ...args) : Response.error()`,
    'app/icon.svg': '<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 1 1"/>',
    'app/layout.jsx': 'export default ({ children }) => <html><body>{children}</body></html>',
    'app/page.jsx': `'use client'\n${snippet('docs/react.md', '// Poll.jsx', lab)}`,
    'app/accounts.js': `export const currentUser = request => request.headers.has('cookie') && { id: 7, name: 'Anna' }
      export const findAccess = () => ({ role: 'viewer', roomKey: '${await Issuer.newKey()}' })`,
    'app/pass/route.js': passRoute,
    'app/edge/route.js': `${passRoute}\nexport const runtime = 'edge'`,
    'app/question/route.js': snippet('docs/react.md', '// app/question/route.js', lab)
  }
  for (const route of ['question', 'pass', 'edge']) await mkdir(path.join(cwd, 'app', route), { recursive: true })
  for (const [name, text] of Object.entries(files)) await writeFile(path.join(cwd, name), text)
  await promisify(execFile)('npm', ['install', '--ignore-scripts', '--no-audit', '--prefer-offline', 'next@16.5.3', 'react@19.3.1', 'react-dom@19.3.1'], { cwd, env })
  await cp(path.join(installed, 'node_modules/easypeers'), path.join(cwd, 'node_modules/easypeers'), { recursive: true })
  // Nothing above the application may stand in for a file that it lacks.
  await rm(path.join(installed, 'node_modules'), { recursive: true })
}, { timeout })
afterEach(() => lab.clean())
after(() => lab.stop())

const build = () => promisify(execFile)(process.execPath, [NEXT, 'build'], { cwd, env: { ...env, PRIVATE_KEY: undefined } })

/** Starts the server, and checks that it issues passes, and that a posted question shows in the page. */
async function works (t, folder, ...args) {
  const server = spawn(process.execPath, args, { cwd: folder, env: { ...env, NODE_OPTIONS: `--require ${cwd}/loopback.cjs` }, stdio: ['ignore', 'pipe', 'inherit'] })
  t.after(() => server.kill())
  let output = ''
  server.stdout.setEncoding('utf8').on('data', text => { output += text })
  const [url] = await until('the server listens', () => /http:\/\/127\.0\.0\.1:\d+/.exec(output), 120_000)
  for (const route of ['pass', 'edge']) {
    const ask = headers => fetch(`${url}/${route}`, { method: 'POST', headers, body: JSON.stringify({ topic: 'team', address: '0'.repeat(40) }) })
    assert.equal((await ask({})).status, 401)
    assert.match((await (await ask({ cookie: 'session=1' })).json()).key, /^view1-/)
  }
  assert.match(await (await fetch(url)).text(), /Loading…/)
  const tab = await lab.openUrl(url, {}, 'Next.js')
  const { page } = tab
  await page.getByText('1 here').waitFor({ timeout: 120_000 })
  assert.equal((await fetch(`${url}/question`, { method: 'POST', body: 'Tea or coffee?' })).status, 204)
  await until('the page has the question', async () => await page.textContent('h1') === 'Tea or coffee?')
  await page.goto('about:blank')
  // The lab would take the socket for hot reloading for one to another tracker.
  tab.sockets = tab.sockets.filter(socket => new URL(socket.url).host !== new URL(url).host)
}

test('next dev, with the native peer', { timeout }, t => works(t, cwd, NEXT, 'dev', '--hostname', '127.0.0.1'))

test('next build and next start, without the native peer', { timeout }, async t => {
  await rm(path.join(cwd, 'node_modules/easypeers/easypeers.node'))
  await build()
  await works(t, cwd, NEXT, 'start', '--hostname', '127.0.0.1')
})

test('a standalone server, away from the project', { timeout }, async t => {
  const config = { output: 'standalone', outputFileTracingIncludes: { '/*': ['./node_modules/easypeers/**'] } }
  await writeFile(path.join(cwd, 'next.config.js'), `export default ${JSON.stringify(config)}`)
  await build()
  const deployed = path.join(cwd, '../deployed')
  await cp(path.join(cwd, '.next/standalone'), deployed, { recursive: true })
  await cp(path.join(cwd, '.next/static'), path.join(deployed, '.next/static'), { recursive: true })
  await works(t, deployed, 'server.js')
})
