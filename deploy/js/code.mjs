// Prints files without what a compiler leaves out: comments, and Rust's layout and modules of tests. deploy/wasm.sh hashes that.
//
//   node deploy/js/code.mjs FILE...
import { readFileSync } from 'node:fs'

// A literal may contain "//" and spaces, so it is matched first, and kept.
const LITERAL = /\b[bc]?r(?<hashes>#*)"[^]*?"\k<hashes>|"(?:\\[^]|[^"\\])*"|'(?:\\.|[^'\\])'/
const TESTS = /^#\[cfg\(test\)\]\nmod \w+ \{\n[^]*?^\}/
const GAP = new RegExp(String.raw`(${LITERAL.source})|(?:\s|//.*|/\*[^]*?\*/|${TESTS.source})+`, 'gm')

for (const file of process.argv.slice(2)) {
  const text = readFileSync(file, 'utf8')
  const code = file.endsWith('.rs') ? text.replace(GAP, (_, literal) => literal ?? ' ') : text.replace(/^ *#.*\n/gm, '')
  console.log(`${file}\n${code.trim()}`)
}
