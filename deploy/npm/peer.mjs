// The npm package `easypeers` as it is published: the repository's package.json, with all files that it names in one folder.
import { cpSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'

const root = path.resolve(import.meta.dirname, '../..')

/**
 * The source of each file, by its name in the package.
 * @type {Record<string, string>}
 */
export const files = {
  LICENSE: 'LICENSE',
  'README.md': 'peer/js/README.md',
  // node.cjs loads these where the native peer is missing.
  'node-wasm.cjs': 'tracker/web/pkg/node-wasm.cjs',
  'node-thread.cjs': 'tracker/web/pkg/node-thread.cjs'
}

export const manifest = JSON.parse(readFileSync(path.join(root, 'package.json'), 'utf8'), (key, value) => {
  if (['private', 'scripts', 'files'].includes(key)) return undefined
  if (typeof value !== 'string' || !value.startsWith('./')) return value
  // The same name as on a tracker, for pages that load it from a CDN.
  const name = value === './peer/js/media.js' ? 'easypeers-media.mjs' : path.posix.basename(value)
  files[name] = value
  return `./${name}`
})

/**
 * Writes the package into a folder, with a native peer.
 * @param {string} folder
 * @param {string} addon
 */
export function assemble (folder, addon) {
  mkdirSync(folder, { recursive: true })
  for (const [name, source] of Object.entries(files)) cpSync(path.join(root, source), path.join(folder, name))
  cpSync(addon, path.join(folder, 'easypeers.node'), { dereference: true })
  writeFileSync(path.join(folder, 'package.json'), JSON.stringify(manifest, null, 2) + '\n')
}
