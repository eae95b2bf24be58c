// How long the tracker's page takes for a folder of small files from `peer send`, from the click to the saved archive:
// node receive-speed.mjs [FILES]. Not part of the tests.
import assert from 'node:assert/strict'
import { execFileSync, spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { Lab } from '../../browser/harness.mjs'

const count = Number(process.argv[2] ?? 5000)
const program = path.resolve(fileURLToPath(new URL('../../browser', import.meta.url)), process.env.PEER_BIN || '../../target/debug/peer')
const folder = mkdtempSync(path.join(tmpdir(), 'easypeers-speed-'))
for (let at = 0; at < count; at++) writeFileSync(path.join(folder, `${at}.dat`), randomBytes(1 + at * 997 % 4096))

const lab = await new Lab().start()
const sender = spawn(program, ['send', folder, '--json', '--tracker', lab.ws, '--bind', '127.0.0.1'], { stdio: ['ignore', 'pipe', 'inherit'] })
try {
  const ended = once(sender, 'exit')
  const [line] = await once(createInterface(sender.stdout), 'line')
  const { page } = await lab.openUrl(JSON.parse(line).link, {}, 'own page')
  await page.locator('#receive-save').waitFor()
  let start = performance.now()
  const [download] = await Promise.all([page.waitForEvent('download', { timeout: 300_000 }), page.locator('#receive-save').click()])
  const archive = await download.path()
  console.log(`${count} files: ${((performance.now() - start) / 1000).toFixed(1)} s`)
  assert.equal(String(execFileSync('unzip', ['-t', archive], { maxBuffer: 2 ** 26 })).match(/\.dat +OK/g).length, count)

  await ended
  start = performance.now()
  await page.reload()
  await page.getByText('Nobody offers').waitFor()
  console.log(`a dead link says so after ${((performance.now() - start) / 1000).toFixed(1)} s`)
} finally {
  sender.kill()
  await lab.stop()
  rmSync(folder, { recursive: true })
}
