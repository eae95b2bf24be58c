// Bundles peer/js with the glue of the WebAssembly. tests/wasm.sh runs it.
//
//   node tests/js/library.mjs write|check FOLDER small|names
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { build } from 'esbuild'

const [command, folder, form] = process.argv.slice(2)
const root = path.resolve(import.meta.dirname, '../..')
const minify = form === 'small'

// Those for Node and for bundlers are not minified, to keep stack traces readable.
const bundles = {
  'easypeers.mjs': ['module.js', { format: 'esm', minify }],
  // Given its bytes, it needs no address of its own.
  'easypeers.js': ['script.js', { format: 'iife', minify, define: { 'import.meta.url': 'undefined' } }],
  'node.cjs': ['node.cjs', { format: 'cjs', platform: 'node' }],
  'node.mjs': ['node.mjs', { format: 'esm', external: ['./node.cjs'] }],
  'yjs.js': ['yjs.js', { format: 'esm', packages: 'external' }]
}

for (const [name, [source, options]] of Object.entries(bundles)) {
  const file = path.resolve(folder, name)
  const { outputFiles: [{ text }] } = await build({
    absWorkingDir: root,
    entryPoints: [`peer/js/${source}`],
    alias: { 'easypeers-wasm': path.resolve(folder, 'wasm.js') },
    bundle: true,
    charset: 'utf8',
    target: 'es2022',
    write: false,
    ...options
  })
  // Cargo builds the tracker again if a file was written.
  if (existsSync(file) && readFileSync(file, 'utf8') === text) continue
  if (command === 'write') {
    writeFileSync(file, text)
  } else {
    console.error(`${path.relative(root, file)} is out of date: run bash tests/wasm.sh js and commit what it makes`)
    process.exitCode = 1
  }
}
