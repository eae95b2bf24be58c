// The programs for Windows under Wine, with Linux peers and Chromium. `bash tests/windows.sh run` builds them, prepares Wine and runs this file.
/* global easypeers */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { createSocket } from 'node:dgram'
import { mkdir, mkdtemp, readFile, readdir, readlink, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { after, afterEach, before, test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { Lab, hex20, startPeer, until } from '../browser/harness.mjs'

const programs = process.env.WINDOWS_PROGRAMS
assert.ok(programs, 'run this file with: bash tests/windows.sh run')
const linuxPeer = path.resolve(fileURLToPath(new URL('../browser', import.meta.url)), process.env.PEER_BIN || '../../target/debug/peer')
const timeout = 180_000
const lab = new Lab()
let folder

before(async () => {
  folder = await mkdtemp(path.join(tmpdir(), 'easypeers-wine-'))
  // The tracker of all tests is the one for Windows.
  process.env.TRACKER_BIN = path.join(folder, 'tracker')
  await writeFile(process.env.TRACKER_BIN, '#!/bin/sh\nexec wine "$WINDOWS_PROGRAMS/tracker.exe" "$@"\n', { mode: 0o755 })
  await lab.start({ args: ['--no-stun'] })
})
afterEach(() => lab.clean())
after(async () => {
  await lab.stop()
  await rm(folder, { recursive: true, force: true })
})

/** Runs a program until the end of the test. No shell reads the arguments, so wildcards reach it as they do on Windows. */
function start (t, program, args) {
  const isWindows = program.endsWith('.exe')
  // Wine converts file names according to the locale.
  const options = { cwd: folder, env: { ...process.env, LC_ALL: 'C.UTF-8' } }
  const child = isWindows ? spawn('wine', [path.join(programs, program), ...args], options) : spawn(program, args, options)
  let output = ''
  let ended = null
  for (const stream of [child.stdout, child.stderr]) stream.setEncoding('utf8').on('data', text => { output += text })
  child.once('close', (status, signal) => { ended = { status: status ?? signal } })
  t.after(() => child.kill('SIGKILL'))
  return {
    pid: child.pid,
    output: () => output,
    say: line => child.stdin.write(line + '\r\n'),
    says: pattern => until(`${program} says ${pattern}`, () => pattern.exec(output) ?? assert.equal(ended, null, output)),
    // Wine turns this signal into the console event for Ctrl-C.
    interrupt: () => child.kill('SIGINT'),
    endsWith: async status => assert.equal((await until(`${program} ends`, () => ended)).status, status, output)
  }
}

const peer = (t, program, ...args) => start(t, program, [...args, '--json', '--tracker', lab.ws, '--no-stun', '--bind', '127.0.0.1'])

async function tracker (t, listen, ...args) {
  const started = start(t, 'tracker.exe', ['--listen', listen, '--no-stun', ...args])
  const [ws, port] = await started.says(/ws:\/\/127\.0\.0\.1:(\d+)(?=\s)/)
  return { ...started, ws, port }
}

/** The ports of a process's UDP sockets for IPv4. */
async function udpPorts (pid) {
  const descriptors = await readdir(`/proc/${pid}/fd`)
  const open = await Promise.all(descriptors.map(number => readlink(`/proc/${pid}/fd/${number}`).catch(() => '')))
  const sockets = (await readFile('/proc/net/udp', 'utf8')).split('\n').map(line => line.trim().split(/ +/))
  return sockets.filter(fields => open.includes(`socket:[${fields[9]}]`)).map(fields => parseInt(fields[1].split(':')[1], 16))
}

/** Creates files with random contents. */
async function create (names) {
  for (const name of names) {
    await mkdir(path.dirname(path.join(folder, name)), { recursive: true })
    await writeFile(path.join(folder, name), randomBytes(name.includes('large') ? 3_000_000 : 100))
  }
}

/** The folder `to` has exactly these files, each with the contents that it has in `from`. */
async function assertCopied (from, to, names) {
  const root = path.join(folder, to)
  const found = (await readdir(root, { recursive: true, withFileTypes: true })).filter(entry => entry.isFile())
  assert.deepEqual(found.map(entry => path.relative(root, path.join(entry.parentPath, entry.name))).sort(), names.toSorted())
  for (const name of names) assert.ok((await readFile(path.join(root, name))).equals(await readFile(path.join(folder, from, name))), name)
}

async function transfer (t, [from, to], paths, destination) {
  const sender = peer(t, from, 'send', ...paths)
  const [, code] = await sender.says(/"code":"(\d+-[\w-]+)"/)
  return { sender, receiver: peer(t, to, 'receive', code, '--dir', destination) }
}

test('the demo page, a Windows peer and a Linux peer chat over WebRTC, until Ctrl-C', { timeout }, async t => {
  const topic = hex20()
  const { page } = await lab.ownPage(topic)
  const windows = peer(t, 'peer.exe', topic, '--transport', 'webrtc')
  const linux = await startPeer(lab.ws, topic, '--no-stun', '--transport', 'webrtc')
  t.after(() => linux.stop())
  const [, address] = await windows.says(/"address":"(\w+)"/)
  await until('the page has both links', async () => await page.locator('#sentence').innerText() === 'Connected to 2 peers.')
  await until('the Linux peer has both links', () => linux.all('connect').length === 2)

  windows.say('Grüße from Windows')
  await linux.event('message', { data: 'Grüße from Windows' })
  await until('the page shows the message', async () => (await page.locator('#messages').innerText()).includes('Grüße from Windows'))
  linux.say('from Linux')
  await page.evaluate(() => easypeers.send('from the page'))
  await windows.says(/"data":"from Linux"/)
  await windows.says(/"data":"from the page"/)

  windows.interrupt()
  await windows.endsWith(0)
  await until('the Linux peer sees it leave', () => linux.all('leave').some(event => JSON.stringify(event).includes(address)))
})

test('a datagram that is too large does not end a link', { timeout }, async t => {
  const topic = hex20()
  const windows = peer(t, 'peer.exe', topic, '--transport', 'webrtc')
  const linux = await startPeer(lab.ws, topic, '--no-stun', '--transport', 'webrtc')
  t.after(() => linux.stop())
  await windows.says(/"event":"connect"/)
  await linux.event('connect')
  const ports = await udpPorts(windows.pid)
  assert.notDeepEqual(ports, [])
  const socket = createSocket('udp4')
  t.after(() => socket.close())
  await Promise.all(ports.map(port => new Promise(resolve => socket.send(Buffer.alloc(9000), port, '127.0.0.1', resolve))))
  linux.say('still linked')
  await windows.says(/"data":"still linked"/)
  assert.doesNotMatch(windows.output(), /"event":"disconnect"/)
})

test('peer send expands wildcards, and awkward names arrive on Linux', { timeout }, async t => {
  const names = ['a b.txt', 'LOUD.TXT', '[1] 100%.txt', 'Grüße 日本.txt', 'large.txt', 'photos 2027/deep/x.jpg']
  await create([...names, 'other.md', '.hidden.txt'].map(name => `outbox/${name}`))
  const { sender, receiver } = await transfer(t, ['peer.exe', linuxPeer], ['outbox\\*.txt', 'outbox\\photos 202?'], 'on-linux')
  await receiver.endsWith(0)
  await sender.endsWith(0)
  await assertCopied('outbox', 'on-linux', names)

  for (const [typed, error] of [['outbox\\*.pdf', 'no file or folder matches it'], ['outbox\\missing.txt', '']]) {
    const failing = peer(t, 'peer.exe', 'send', typed)
    await failing.endsWith(1)
    assert.ok(failing.output().includes(`error: cannot send "${typed}": ${error}`), failing.output())
  }
})

test('a name that Windows forbids is shown as a path of Windows, and the other files arrive', { timeout }, async t => {
  const names = ['src/a b.txt', 'src/Grüße 日本.txt', 'src/deep/large.bin']
  await create([...names, 'src/what?.txt'])
  const { receiver } = await transfer(t, [linuxPeer, 'peer.exe'], ['src'], 'got')
  await receiver.endsWith(1)
  assert.ok(receiver.output().includes('"got\\src\\what?.txt"'), receiver.output())
  await assertCopied('.', 'got', names)
})

test('the store keeps a state across Ctrl-C and a restart', { timeout }, async t => {
  const topic = hex20()
  for (const visit of [1, 2]) {
    const server = await tracker(t, '127.0.0.1:0', '--store', 'my documents.db')
    const visitor = await lab.nodePeer(topic, { trackers: server.ws, iceServers: [] })
    const visits = await visitor.page.evaluate(async () => {
      globalThis.board = easypeers.state('board', { keep: true })
      await globalThis.board.loaded
      globalThis.board.set('visits', (globalThis.board.get('visits') ?? 0) + 1)
      return globalThis.board.get('visits')
    })
    assert.equal(visits, visit)
    await until('the state is saved', () => visitor.page.evaluate(() => globalThis.board.saved))
    await lab.clean()
    server.interrupt()
    await server.endsWith(0)
  }
})

test('the tracker does not share its port with a server on localhost', { timeout }, async t => {
  const { port } = await tracker(t, '127.0.0.1:0')
  const second = start(t, 'tracker.exe', ['--port', port, '--no-stun'])
  await second.endsWith(1)
  assert.ok(second.output().includes(`another program already listens on 127.0.0.1:${port}; choose another port`), second.output())
})
