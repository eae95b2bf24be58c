// The browser packages of the releases, taken from git history and served on loopback. docs/compatibility.md says what is
// promised to them.
import { readFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { fileURLToPath } from 'node:url'
import { build } from 'esbuild'
import { LAST, git, missing } from '../released/manual.mjs'
import { pagePeer } from './harness.mjs'

export { LAST, missing }

const cwd = fileURLToPath(new URL('.', import.meta.url))

/** A file as it was released. */
const releasedFile = (path, release = LAST) => git('show', `${release}:${path}`)

/** The module `easypeers/server` of a release. */
export const releasedServer = release => import(`data:text/javascript;base64,${releasedFile('tracker/web/pkg/server.mjs', release).toString('base64')}`)

/** Opens a link to the tracker's page, with the page and all of its files taken from the last release. A reload gives today's page. */
export async function openReleasedPage (lab, link) {
  const types = { js: 'text/javascript', mjs: 'text/javascript', css: 'text/css', wasm: 'application/wasm' }
  const paths = String(git('ls-tree', '-r', '--name-only', '--full-tree', LAST, 'tracker/web')).split('\n')
  const opened = await lab.openUrl('about:blank', {}, 'own page')
  // To Chromium, a page that no server sent is one from the internet.
  await opened.page.context().grantPermissions(['local-network-access'])
  const body = String(releasedFile('tracker/web/index.html')).replaceAll('{assets}', 'released/')
  await opened.page.route(({ pathname }) => pathname === '/', route => route.fulfill({ contentType: 'text/html', body }), { times: 1 })
  await opened.page.route('**/released/*', route => {
    const name = new URL(route.request().url()).pathname.split('/').pop()
    // The tracker makes this file itself, and names its address in the local network there, if it has one.
    if (name === 'network.json') return route.fulfill({ json: { host: null } })
    const path = ['', 'dist/', 'pkg/'].map(folder => `tracker/web/${folder}${name}`).find(path => paths.includes(path))
    return route.fulfill({ contentType: types[name.split('.').pop()], body: releasedFile(path) })
  })
  await opened.page.goto(link)
  return opened
}

/** Serves the package of the last release to pages of any origin for as long as this process runs, and returns its URL. */
async function serveReleased () {
  const files = new Map(['easypeers.mjs', 'easypeers.wasm'].map(name => [`/${name}`, {
    type: name.endsWith('.wasm') ? 'application/wasm' : 'text/javascript',
    body: releasedFile(`tracker/web/pkg/${name}`)
  }]))
  const server = createServer((request, response) => {
    const file = files.get(request.url)
    if (!file) return response.writeHead(404).end()
    response.writeHead(200, { 'content-type': file.type, 'access-control-allow-origin': '*' }).end(file.body)
  })
  await new Promise(resolve => server.listen(0, '127.0.0.1', resolve))
  server.unref()
  return `http://127.0.0.1:${server.address().port}/`
}

let origin

/** Like `lab.browserPeer`, but the tab runs the package of the last release. */
export async function releasedPeer (lab, topic, options, script) {
  origin ??= serveReleased()
  return pagePeer(await lab.open('peer', `#${await origin}`, script), topic, { trackers: lab.ws, ...options })
}

/** Gives a peer the global `yjs`, with `Doc` and the `EasypeersProvider` of a release, or of today. */
export async function addYjs ({ page }, release) {
  const path = 'tracker/web/pkg/yjs.js'
  const source = release ? releasedFile(path, release) : readFileSync(new URL(`../../${path}`, import.meta.url))
  const modules = { 'easypeers/yjs': source, easypeers: 'const Easypeers = easypeers.constructor; export { Easypeers, Easypeers as default }' }
  const setup = ({ onResolve, onLoad }) => {
    onResolve({ filter: /^easypeers(\/yjs)?$/ }, ({ path }) => ({ path, namespace: 'package' }))
    onLoad({ filter: /./, namespace: 'package' }, ({ path }) => ({ contents: modules[path], resolveDir: cwd }))
  }
  const contents = `import { Doc } from 'yjs'
    import { EasypeersProvider } from 'easypeers/yjs'
    globalThis.yjs = { Doc, EasypeersProvider }`
  const { outputFiles } = await build({ stdin: { contents, resolveDir: cwd }, bundle: true, write: false, plugins: [{ name: 'package', setup }] })
  await page.evaluate(script => { (0, eval)(script) }, outputFiles[0].text)
}
