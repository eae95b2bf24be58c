// The programs in the manual of the last release run with today's package and tracker. That release's own test of its manual runs them,
// so its scenarios and expected outputs stay as they were.
import { symlinkSync } from 'node:fs'
import path from 'node:path'
import { test } from 'node:test'
import { extractManual, missing } from '../../released/manual.mjs'

if (missing) {
  test('the manual of the last release', { skip: missing })
} else {
  const folder = extractManual()
  // Through these links, the release's harness starts today's tracker and installs today's package.
  for (const name of ['target', 'deploy', 'peer/node', 'tests/browser/node_modules']) {
    symlinkSync(path.resolve(import.meta.dirname, '../../..', name), path.join(folder, name))
  }
  await import(path.join(folder, 'tests/browser/manual/manual.test.mjs'))
}
