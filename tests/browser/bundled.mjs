// Pages that esbuild makes with the npm package, on the lab's site. React is its build for development, so StrictMode runs effects twice.
import { readFile } from 'node:fs/promises'
import path from 'node:path'
import { build } from 'esbuild'
import { failedDownload } from './page-errors.mjs'

/**
 * Serves `/NAME/index.html`, and returns its URL.
 * @param source options of esbuild that say what to bundle
 */
export async function serveBundle (lab, folder, name, source) {
  const { outputFiles } = await build({
    absWorkingDir: folder, bundle: true, splitting: true, format: 'esm', jsx: 'automatic', outdir: `/${name}`, entryNames: 'main', write: false, ...source
  })
  for (const file of outputFiles) lab.site.write(file.path, file.contents)
  lab.site.write(`/${name}/easypeers.wasm`, await readFile(path.join(folder, 'node_modules/easypeers/easypeers.wasm')))
  lab.site.write(`/${name}/index.html`, '<!doctype html><link rel="icon" href="data:,"><main></main><script type="module" src="main.js"></script>')
  return `${lab.site.url}/${name}/index.html`
}

export const serveJsx = (lab, folder, name, contents) => serveBundle(lab, folder, name, { stdin: { contents, loader: 'jsx', resolveDir: folder } })

/**
 * Opens a page whose WebAssembly waits. `download.fail()` ends the requests so far with an error, and `download.allow()` lets all pass.
 * The browser's own reports of the failed ones do not fail the test.
 */
export async function openSlowly (lab, url, options = {}) {
  const opened = await lab.openUrl('about:blank', options, 'slow')
  const held = []
  let isAllowed = false
  let arrived = () => {}
  await opened.page.route('**/easypeers.wasm', route => isAllowed ? route.continue() : arrived(held.push(route)))
  lab.allowErrors(failedDownload('easypeers.wasm'))
  await opened.page.goto(url, { waitUntil: 'commit' })
  const download = {
    async fail () {
      if (held.length === 0) await new Promise(resolve => { arrived = resolve })
      for (const route of held.splice(0)) await route.abort('connectionreset')
    },
    async allow () {
      isAllowed = true
      for (const route of held.splice(0)) await route.continue()
    }
  }
  return { ...opened, download }
}
