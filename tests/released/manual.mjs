// The manual of the last release, from git history. tests/js/released.mjs compiles its code, and tests/browser/releases/manual.test.mjs runs it.
import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'

/**
 * The upgrade steps of CHANGELOG.md, as a user applies them to that manual's programs. Nothing else may have to change there.
 * @type {{ file: string, before: string, after: string }[]}
 */
const UPGRADE_STEPS = []

/** The commit of the last release, 0.1.8. */
export const LAST = '47282365'

const cwd = path.resolve(import.meta.dirname, '../..')

/** Why the releases cannot be had, or `false`. */
export const missing = spawnSync('git', ['cat-file', '-e', LAST], { cwd }).status !== 0 && `this checkout lacks commit ${LAST}: run git fetch --unshallow`

export const git = (...args) => execFileSync('git', args, { cwd, maxBuffer: 2 ** 26 })

/** Writes the manual, its examples and its tests into a folder that lasts as long as this process, and returns that folder. */
export function extractManual () {
  const folder = mkdtempSync(`${tmpdir()}/manual-`)
  process.on('exit', () => rmSync(folder, { recursive: true }))
  // The test of the FAQ reads the list of public trackers from the Rust file.
  const paths = ['README.md', 'docs', 'examples', 'peer/js/README.md', 'tests/browser', 'peer/easypeers/src/tracker/mod.rs']
  execFileSync('tar', ['-xC', folder], { input: git('archive', LAST, ...paths) })
  for (const { file, before, after } of UPGRADE_STEPS) {
    const text = readFileSync(path.join(folder, file), 'utf8')
    assert.ok(text.includes(before), `${file} of the last release has no ${before}`)
    writeFileSync(path.join(folder, file), text.replaceAll(before, () => after))
  }
  return folder
}
