// wasm-opt shortens the names of imports and exports. This gives the JavaScript of wasm-bindgen the same names.
//
// Usage: node wasm-names.mjs NAMES.json GLUE.js
import assert from 'node:assert'
import { readFileSync, writeFileSync } from 'node:fs'

const [names, glue] = process.argv.slice(2)
const { imports, exports } = JSON.parse(readFileSync(names, 'utf8'))
let code = readFileSync(glue, 'utf8')

function renameKey (long, short) {
  const parts = code.split(` ${long}: `)
  assert.equal(parts.length, 2, `${glue} should define ${long} once`)
  code = parts.join(` ${short}: `)
}

// wasm-opt calls the one module "a".
renameKey('"./wasm_bg.js"', 'a')
for (const [, long, short] of imports) renameKey(long, short)
const exported = new Map(exports)
code = code.replace(/\bwasm\.(\w+)/g, (use, long) => exported.has(long) ? `wasm.${exported.get(long)}` : use)
writeFileSync(glue, code)
