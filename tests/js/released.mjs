// Checks that TypeScript programs for a release still compile. Applications mostly pass options in, but libraries also read, wrap and
// extend our types, so a wider type or a new argument of a callback breaks them.
//
// 1. Each release has such a library in tests/released. It is compiled against the release's own declarations, and against today's.
// 2. Every field of every released interface and class must still be there, and readable as the type that it had.
//
//   node tests/js/released.mjs
import { execFileSync, spawnSync } from 'node:child_process'
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'

/** The fields of each release that have a wider type today. "When you upgrade" in docs/compatibility.md names them. */
const WIDENED = {
  '60eee247': { Options: ['key', 'token'], ProviderOptions: ['key', 'token'] },
  '392c3994': {}
}
/** In a library, this comment precedes a line that no longer compiles. The same table names those. */
const BROKEN = /\/\/ Broken since /g

const here = import.meta.dirname
const root = path.join(here, '../..')
const git = (...args) => execFileSync('git', args, { cwd: root, encoding: 'utf8' })
const todaysPaths = Object.fromEntries(Object.entries(JSON.parse(readFileSync(path.join(here, 'tsconfig.json'))).compilerOptions.paths)
  .map(([name, [file]]) => [name, [path.join(here, file)]]))

/** The modules of a release, each with the name and the text of its declaration file. */
function modulesOf (release) {
  const files = git('ls-tree', '--name-only', `${release}:peer/js`).split('\n')
  return Object.entries(todaysPaths).map(([name, [file]]) => ({ name, file: path.basename(file) }))
    .filter(({ file }) => files.includes(file))
    .map(module => ({ ...module, text: git('show', `${release}:peer/js/${module.file}`) }))
}

/** Compiles `files`, which maps names to texts. `paths` replaces today's modules. */
function compile (title, files, paths) {
  const folder = path.join(here, 'node_modules/.released')
  rmSync(folder, { recursive: true, force: true })
  mkdirSync(folder)
  const config = { extends: '../../tsconfig.json', compilerOptions: { paths: { ...todaysPaths, ...paths } }, files: Object.keys(files) }
  for (const [name, text] of Object.entries({ ...files, 'tsconfig.json': JSON.stringify(config) })) writeFileSync(path.join(folder, name), text)
  const { stdout, stderr, status, error } = spawnSync(path.join(here, 'node_modules/.bin/tsc'), ['--pretty', 'false'], { cwd: folder, encoding: 'utf8' })
  if (error) throw error
  if (status === 0) return
  console.error(`${title}:\n${stdout}${stderr}`)
  process.exitCode = 1
}

/** A program that fails to compile, with the names of the fields, if a type of this module has lost or widened any. */
function comparison ({ name, file, text }, widened) {
  const types = [...text.matchAll(/^export (?:interface|class) (\w+)/gm)].map(([, type]) => type)
  return `import type * as Old from './${file}'
    import type * as New from '${name}'
    type Changed<Old, New> = keyof { [Key in keyof Old as Key extends keyof New ? [New[Key]] extends [Old[Key]] ? never : Key : Key]: 0 }
    ${types.map(type => {
      const known = widened[type]?.map(field => `'${type}.${field}'`).join(' | ') ?? 'never'
      return `export const changedIn${type}: ${known} = null! as \`${type}.\${Changed<Old.${type}, New.${type}>}\``
    }).join('\n')}`
}

/** Any release may add codes, so the released unions get today's members too. */
const withNewCodes = text => text.replace(/^export type (ErrorCode|StatusCode) =/gm, "$& import('easypeers').$1")

for (const [release, widened] of Object.entries(WIDENED)) {
  if (spawnSync('git', ['cat-file', '-e', release], { cwd: root }).status !== 0) {
    console.log(`The types of ${release} are skipped, because this checkout lacks that commit: run git fetch --unshallow`)
    continue
  }
  const modules = modulesOf(release)
  const each = entry => Object.fromEntries(modules.map(entry))
  const source = `tests/released/${release}/library.ts`
  const library = readFileSync(path.join(root, source), 'utf8')
  compile(`${source} does not compile against its own release`,
    { 'library.ts': library, ...each(({ file, text }) => [file, text]) }, each(({ name, file }) => [name, [`./${file}`]]))
  compile(`${source} no longer compiles`, { 'library.ts': library.replace(BROKEN, '// @ts-expect-error ') })
  compile(`These fields of ${release} are gone, or have a wider type`, {
    ...each(({ file, text }) => [file, withNewCodes(text)]),
    ...each(module => [module.file.replace('.d.ts', '-fields.ts'), comparison(module, widened)])
  })
  console.log(`The types of ${release}: ${modules.length} modules`)
}
