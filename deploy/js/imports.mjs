// Makes the names of the WebAssembly's imports compress better. deploy/wasm.sh runs it.
//
//   node deploy/js/imports.mjs FOLDER
//
// wasm-bindgen ends each name with a hash of 16 digits, which a page downloads twice: in the WebAssembly and in its glue. This keeps four
// digits and writes zeros for the others. The names keep their lengths, so nothing in the binary moves.
import { readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'

const [binary, glue] = ['easypeers.wasm', 'wasm.js'].map(name => path.join(process.argv[2], name))
const names = WebAssembly.Module.imports(new WebAssembly.Module(readFileSync(binary))).map(({ name }) => name)
const shorten = (/** @type {string} */ name) => name.replace(/^(__wbg_\w+_[0-9a-f]{4})[0-9a-f]{12}$/, `$1${'0'.repeat(12)}`)

// Names that would become equal stay as they are.
const unique = names.filter(name => names.every(other => other === name || shorten(other) !== shorten(name)))
for (const file of [binary, glue]) {
  writeFileSync(file, unique.reduce((text, name) => text.replaceAll(name, shorten(name)), readFileSync(file, 'latin1')), 'latin1')
}
