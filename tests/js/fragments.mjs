// Checks the JavaScript and TypeScript fragments of the manual against the package's types, so that a renamed method or option cannot stay
// in it. Each fragment is a module of its own, and may use the names in fragments.d.ts without declaring them. Reports name the page's line.
// Whole programs are run instead, by tests/browser/manual/manual.test.mjs.
//
//   node tests/js/fragments.mjs [FOLDER]     FOLDER has the manual of another version, as tests/released/manual.mjs extracts it
import { spawnSync } from 'node:child_process'
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'

const here = import.meta.dirname
const { blocks, pages } = await import(path.resolve(process.argv[2] ?? path.join(here, '../..'), 'tests/browser/manual.mjs'))
const folder = path.join(here, 'node_modules/.fragments')
/** Its blocks call other libraries, and tests/browser/manual/manual.test.mjs runs them. */
const OTHER_LIBRARIES = 'docs/clients.md'

rmSync(folder, { recursive: true, force: true })
mkdirSync(folder, { recursive: true })

/** @type {Map<string, { page: string, line: number }>} */
const origins = new Map()
for (const page of pages.filter(page => page !== OTHER_LIBRARIES)) {
  for (const { language, code, line } of blocks(page).filter(({ language, file }) => !file && ['js', 'jsx', 'ts', 'tsx'].includes(language))) {
    const file = `block${origins.size}.${language}`
    origins.set(file, { page, line })
    writeFileSync(path.join(folder, file), code.replace('http://localhost:3000/easypeers.mjs', 'easypeers'))
  }
}

// Fragments leave out annotations, as most JavaScript does. Otherwise they are strict.
const compilerOptions = { noImplicitAny: false, useUnknownInCatchVariables: false, jsx: 'preserve', skipLibCheck: false }
writeFileSync(path.join(folder, 'tsconfig.json'), JSON.stringify({ extends: '../../tsconfig.json', compilerOptions, files: ['../../fragments.d.ts', ...origins.keys()] }))
const { stdout, stderr, status, error } = spawnSync(path.join(here, 'node_modules/.bin/tsc'), ['--pretty', 'false'], { cwd: folder, encoding: 'utf8' })
if (error) throw error

console.log(`The manual: ${origins.size} fragments`)
if (status !== 0) {
  console.error((stdout + stderr).replace(/^(block\d+\.\w+)\((\d+),\d+\)/gm, (_, file, row) => `${origins.get(file).page}:${origins.get(file).line + Number(row) - 1}`))
  process.exitCode = 1
}
