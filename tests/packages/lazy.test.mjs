// Vite builds with lazily loaded parts in WebKit, which before Safari 27 mishandles overlapping imports (WebKit bug 242740).
import assert from 'node:assert/strict'
import { mkdir, writeFile } from 'node:fs/promises'
import path from 'node:path'
import { after, before, test } from 'node:test'
import { build } from 'vite'
import { Lab, hex20, until } from '../browser/harness.mjs'
import { project } from '../browser/project.mjs'
import { serveFolder } from '../browser/sites.mjs'
import { says, startWebKit } from '../browser/webkit.mjs'

const timeout = 180_000
const lab = new Lab()
let folder, webkit
before(async () => {
  folder = await project(lab)
  await lab.start({ args: ['--no-stun'] })
  webkit = await startWebKit()
})
after(async () => {
  await webkit?.stop()
  await lab.stop()
})

/** Builds and serves an application whose entry is main.jsx. `onDownload` may delay or answer the requests for the WebAssembly. */
async function serve (t, files, onDownload = () => {}) {
  const root = path.join(folder, hex20())
  await mkdir(root)
  const html = `<main></main><script type="module" src="main.jsx"></script><script>
    show = text => document.querySelector('main').append(text + ';')
    onerror = show
    onunhandledrejection = event => show(event.reason)
    options = { trackers: '${lab.ws}' }
    topic = '${hex20()}'
  </script>`
  for (const [name, text] of Object.entries({ 'index.html': html, ...files })) await writeFile(path.join(root, name), text)
  await build({ root, logLevel: 'warn' })
  const site = await serveFolder(path.join(root, 'dist'), (request, response) => request.url.endsWith('.wasm') && onDownload(response))
  t.after(site.stop)
  return site.url
}

const open = async url => (await webkit.open(url, () => true)).page
const partsOf = source => ({ 'notes.jsx': source('notes'), 'tasks.jsx': source('tasks') })
const LAZY = "import('./notes.jsx'); import('./tasks.jsx')"
const YJS = "import { EasypeersProvider } from 'easypeers/yjs'; import { Doc } from 'yjs'"
const ROOM = "import Easypeers from 'easypeers'; export const peer = new Easypeers(topic, options)"

test('two lazy parts import easypeers/yjs, and their documents meet', { timeout }, async t => {
  const parts = partsOf(name => `${YJS}
    const map = new EasypeersProvider(topic, new Doc(), options).doc.getMap()
    map.set('${name}', true)
    map.observe(() => show(map.size))`)
  await says(await open(await serve(t, { 'main.jsx': LAZY, ...parts })), 'main', /^2;2;$/)
})

test('two lazy parts share the peer that a module exports', { timeout }, async t => {
  const parts = partsOf(name => `${YJS}; import { peer } from './room.js'
    new EasypeersProvider(peer, new Doc(), { channel: '${name}' }).loaded.then(() => show(peer.address))`)
  await says(await open(await serve(t, { 'main.jsx': LAZY, 'room.js': ROOM, ...parts })), 'main', /^(\w{40};)\1$/)
})

for (const [when, start] of Object.entries({
  'after the first render': 'render()',
  'before the first render': 'Promise.all(imports.map(load => load())).then(render)'
})) {
  test(`with the hooks, the page runs during the download, and so do lazy parts that are imported ${when}`, { timeout }, async t => {
    let allow
    let downloads = 0
    const allowed = new Promise(resolve => { allow = resolve })
    const page = await open(await serve(t, {
      'main.jsx': `import { usePeer } from 'easypeers/react'
        import { Suspense, lazy } from 'react'
        import { createRoot } from 'react-dom/client'
        const imports = [() => import('./notes.jsx'), () => import('./tasks.jsx')]
        const parts = imports.map(load => lazy(load))
        function App () {
          const peer = usePeer(topic, options)
          return [peer ? '' : 'waiting;', ...parts.map(Part => <Suspense><Part peer={peer} /></Suspense>)]
        }
        const render = () => createRoot(document.querySelector('main')).render(<App />)
        ${start}`,
      ...partsOf(name => `${YJS}; import { useMemo } from 'react'
        export default ({ peer }) => useMemo(() => peer && new EasypeersProvider(peer, new Doc(), { channel: '${name}' }).roomName, [peer])`)
    }, () => {
      downloads++
      return allowed
    }))
    await until('the download has begun', () => downloads > 0)
    await says(page, 'main', /^waiting;$/)
    // A request that blocks the page times out after 10 s, and is then repeated.
    assert.equal(downloads, 1)
    allow()
    await says(page, 'main', /^notestasks$/)
  })
}

test('a failed download can be repeated, and Chromium never blocks for it', { timeout }, async t => {
  let isDown = true
  const url = await serve(t, {
    'room.js': ROOM,
    'main.jsx': `addEventListener('easypeers:loaderror', event => {
        event.preventDefault()
        globalThis.retry = event.retry
        show(event.error.code)
      })
      import('./room.js').then(({ peer }) => show(peer.address))`
  }, response => isDown && response.writeHead(503).end())
  const page = await open(url)
  await says(page, 'main', /^unsupported;$/)
  isDown = false
  await page.evaluate(() => globalThis.retry())
  await says(page, 'main', /^unsupported;\w{40};$/)

  const older = await lab.openUrl(url, { script: 'delete WebAssembly.Suspending' }, 'lazy')
  await says(older.page, 'main', /^\w{40};$/)
  const downloads = () => performance.getEntriesByType('resource').filter(({ name }) => name.endsWith('.wasm')).map(({ initiatorType }) => initiatorType)
  assert.deepEqual(await older.page.evaluate(downloads), ['fetch'])
})

// WebKit treats a module as asynchronous even if it never reaches its `await`, so the library alone cannot cure this case.
test('a shared module that needs further chunks works if the entry imports it too, as the manual advises', { timeout }, async t => {
  await says(await open(await serve(t, {
    'main.jsx': `import './room.js'; globalThis.routes = [() => import('easypeers'), () => import('yjs'), () => import('easypeers/yjs')]; ${LAZY}`,
    'room.js': `${YJS}; ${ROOM}; export const provider = new EasypeersProvider(peer, new Doc())`,
    ...partsOf(() => "import { provider } from './room.js'; show(provider.peer.address)")
  })), 'main', /^(\w{40};)\1$/)
})
