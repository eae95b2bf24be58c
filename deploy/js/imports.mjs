// Makes the names of the WebAssembly's imports compress better. deploy/wasm.sh runs it.
//
//   node deploy/js/imports.mjs FOLDER
//
// wasm-bindgen gives each import a long name with a hash, which a page downloads twice: in the WebAssembly and in its glue. This writes
// a number and underscores in its place. The names keep their lengths, so nothing in the binary moves.
import { readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'

const [binary, glue] = ['easypeers.wasm', 'wasm.js'].map(name => path.join(process.argv[2], name))
const names = WebAssembly.Module.imports(new WebAssembly.Module(readFileSync(binary))).map(({ name }) => name)
const hashed = names.filter(name => /^__wbg_\w+_[0-9a-f]{16}$/.test(name)).sort()
for (const file of [binary, glue]) {
  const text = hashed.reduce((text, name, at) => text.replaceAll(name, at.toString(36).padStart(name.length, '_')), readFileSync(file, 'latin1'))
  writeFileSync(file, text, 'latin1')
}
