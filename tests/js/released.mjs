// Checks today's TypeScript declarations against the manual of the last release:
//
// 1. Every export and every field that its API reference shows is still there.
// 2. The code in its guides still compiles.
//
//   node tests/js/released.mjs
import { spawnSync } from 'node:child_process'
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { LAST, extractManual, git, missing } from '../released/manual.mjs'

if (missing) {
  console.log(`The types of the last release are skipped, because ${missing}`)
  process.exit()
}

const here = import.meta.dirname
const releasedFiles = String(git('ls-tree', '--name-only', `${LAST}:peer/js`)).split('\n')
const modules = Object.entries(JSON.parse(readFileSync(path.join(here, 'tsconfig.json'))).compilerOptions.paths)
  .map(([name, [file]]) => ({ name, file: path.basename(file) }))
  .filter(({ file }) => releasedFiles.includes(file))

/** A program that fails to compile, with the missing names, if today's module lacks anything that the released `text` declares. */
function comparison ({ name, file }, text) {
  const types = [...text.matchAll(/^export (interface|class|type) (\w+)/gm)]
  const keeps = (label, type) => `export const goneFrom${label}: Record<Exclude<keyof ${type('Old')}, keyof ${type('New')}>, true> = {}`
  return [
    `import type * as Old from './${file}'`,
    `import type * as New from '${name}'`,
    `export type { ${types.map(([, , type]) => type)} } from '${name}'`,
    keeps('Module', module => `typeof ${module}`),
    ...types.filter(([, kind]) => kind !== 'type').map(([, , type]) => keeps(type, module => `${module}.${type}`)),
    ...types.filter(([, kind]) => kind === 'class').map(([, , type]) => keeps(`Class${type}`, module => `typeof ${module}.${type}`))
  ].join('\n')
}

const folder = path.join(here, 'node_modules/.released')
rmSync(folder, { recursive: true, force: true })
mkdirSync(folder)
for (const module of modules) {
  const text = String(git('show', `${LAST}:peer/js/${module.file}`))
  writeFileSync(path.join(folder, module.file), text)
  writeFileSync(path.join(folder, module.file.replace('.d.ts', '-names.ts')), comparison(module, text))
}
const files = modules.map(({ file }) => file.replace('.d.ts', '-names.ts'))
writeFileSync(path.join(folder, 'tsconfig.json'), JSON.stringify({ extends: '../../tsconfig.json', files }))

function check (failure, program, ...args) {
  const { stdout, stderr, status, error } = spawnSync(program, args, { cwd: folder, encoding: 'utf8' })
  if (error) throw error
  if (status === 0) return
  console.error(`${failure}:\n${stdout}${stderr}`)
  process.exitCode = 1
}

check('These names of the last release are gone', path.join(here, 'node_modules/.bin/tsc'), '--pretty', 'false')
check('This code in the manual of the last release no longer compiles', process.execPath, path.join(here, 'fragments.mjs'), extractManual())
console.log(`The types of the last release: ${modules.length} modules`)
