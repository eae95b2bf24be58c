// The Rust example `inbox`, with state and files, used from a browser. It needs `cargo build --workspace --all-targets`.
/* global easypeers */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, readFile, readdir, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { after, afterEach, before, test } from 'node:test'
import { Lab, hex20, standIn, trackerProgram, until } from './harness.mjs'

const skip = standIn ? 'needs the binary of the tracker' : false
const lab = new Lab()
before(() => lab.start({ args: ['--no-stun'] }))
afterEach(() => lab.clean())
after(() => lab.stop())

test('the inbox saves a file, and lists it for a member that comes later', { skip, timeout: 120_000 }, async t => {
  const [topic, folder] = [hex20(), await mkdtemp(path.join(tmpdir(), 'inbox-'))]
  const program = path.join(path.dirname(trackerProgram()), 'examples/inbox')
  const inbox = spawn(program, [topic, lab.ws, folder], { stdio: ['ignore', 'pipe', 'inherit'] })
  const ended = once(inbox, 'exit')
  t.after(async () => {
    inbox.kill('SIGKILL')
    await ended
    await rm(folder, { recursive: true })
  })
  let output = ''
  inbox.stdout.setEncoding('utf8').on('data', text => { output += text })

  const sender = await lab.browserPeer(topic)
  const address = await until('the browser knows the inbox', () =>
    sender.page.evaluate(() => easypeers.members().find(({ name }) => name === 'inbox')?.address))
  const refusal = await sender.page.evaluate(address =>
    easypeers.sendFile(address, new File([new Uint8Array(100_000_001)], 'large.bin')).done.catch(({ code }) => code), address)
  assert.equal(refusal, 'rejected')
  const { hash } = await sender.page.evaluate(address => easypeers.sendFile(address, new File(['hello'], 'note.txt')).done, address)
  await until('the inbox lists the file', () => output.includes('listed "note.txt" with 5 bytes'))
  assert.deepEqual(await readdir(folder), ['note.txt'])
  assert.equal(await readFile(path.join(folder, 'note.txt'), 'utf8'), 'hello')
  await lab.clean()

  const { page } = await lab.browserPeer(topic)
  const entry = await until('the list arrives', () => page.evaluate(hash => easypeers.state('inbox').get(hash), hash))
  assert.deepEqual(entry, { name: 'note.txt', size: 5 })
  inbox.kill('SIGINT')
  assert.deepEqual(await ended, [0, null])
})
