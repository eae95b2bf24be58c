// The npm package in Node: how programs load it, and what keeps them running or ends them. That it has the same API as in a
// page is shown by mesh.test.mjs.
import assert from 'node:assert/strict'
import { execFileSync, spawn } from 'node:child_process'
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { after, afterEach, before, test } from 'node:test'
import { build } from 'esbuild'
import { Lab, hex20, standIn, startPeer, startTracker, until } from './harness.mjs'
import { withoutAddon } from './project.mjs'

const skip = standIn ? 'the stand-in serves no peer' : false
const lab = new Lab()
const programs = []
if (skip) {
  console.log(`node.test.mjs skipped: ${skip}`)
} else {
  before(async () => {
    await lab.start()
    await withoutAddon(await lab.nodeFolder(), 'bare')
  })
  afterEach(async () => {
    for (const { child, ended } of programs.splice(0)) if (!ended) child.kill('SIGKILL')
    await lab.clean()
  })
  after(() => lab.stop())
}

/** Runs a program that uses the package, with the lab's tracker as its default. */
async function run (name, source, ...args) {
  const folder = await lab.nodeFolder()
  await writeFile(path.join(folder, name), source)
  const child = spawn(process.execPath, [name, ...args], { cwd: folder, env: { ...process.env, EASYPEERS_TRACKER: lab.ws } })
  const program = { child, output: '', errors: '', ended: null }
  programs.push(program)
  child.stdout.setEncoding('utf8').on('data', text => { program.output += text })
  child.stderr.setEncoding('utf8').on('data', text => { program.errors += text })
  child.once('close', (code, signal) => { program.ended = { code, signal } })
  program.says = text => until(`${name} says ${text}`, () => {
    if (program.output.includes(text)) return true
    assert.equal(program.ended, null, program.output + program.errors)
    return false
  })
  program.ends = async (code = 0) => {
    await until(`${name} ends`, () => program.ended)
    assert.deepEqual([program.ended, program.errors], [{ code, signal: null }, ''], program.output)
  }
  return program
}

/** Runs a test with the addon, and with the WebAssembly, which programs in the folder `bare` get. */
function testBoth (title, options, body) {
  test(title, options, () => body(run))
  test(`without the addon, ${title}`, options, () => body((name, ...args) => run(`bare/${name}`, ...args)))
}

test("the original's example runs unchanged, with a page, a native peer and a second Node process", { skip, timeout: 120_000 }, async () => {
  const example = await readFile(new URL('example.cjs', import.meta.url), 'utf8')
  const topic = 'Some unique topic'
  const one = await run('example.cjs', example)
  const tab = await lab.browserPeer(topic)
  await one.says(`Peer connected! ${tab.address} \r\nWires: 1`)
  const native = await startPeer(lab.ws, topic)
  await one.says(`Peer connected! ${native.address}`)
  const two = await run('example.cjs', example)
  await two.says('Peer connected!')

  one.child.stdin.write('from the terminal\n')
  await two.says('from the terminal')
  await tab.hears('from the terminal\n')
  await native.event('message', { data: Buffer.from('from the terminal\n').toString('hex') })
  native.say('from a native peer')
  await tab.send('from a page')
  for (const program of [one, two]) {
    await program.says('from a native peer')
    await program.says('from a page')
  }
  await native.stop()
  await one.says(`Peer disconnected! ${native.address}`)
})

testBoth("the original's example survives a line that nobody gets, and the demo page shows its next ones", { skip, timeout: 120_000 }, async run => {
  const topic = hex20()
  const example = (await readFile(new URL('example.cjs', import.meta.url), 'utf8')).replace('Some unique topic', topic)
  const program = await run('example.cjs', `${example};
(async () => {
  try {
    await easypeers.send('awaited')
  } catch (error) {
    console.log('caught', error.code)
  }
})()
easypeers.send(new Uint8Array(2 ** 24 + 1)).catch(error => console.log('caught', error.code))`)
  program.child.stdin.write('is anybody there?\n')
  await program.says('caught too_long')
  await program.says('caught not_connected')
  await until('the program warns', () => program.errors)

  const { page } = await lab.ownPage(topic)
  await program.says('Peer connected!')
  const texts = page.locator('#messages .text')
  for (const [at, [line, shown]] of [['hello\n', 'hello'], ['<b>café</b> \x1b[2J\n', '<b>café</b> \ufffd[2J'], ['\x01\x02\x03', '3 bytes']].entries()) {
    program.child.stdin.write(line)
    assert.equal(await texts.nth(at).textContent(), shown)
  }
  assert.match(program.errors, /^easypeers: a message was not sent\. not_connected: .*\n$/, 'one warning')
})

test('import and require give the same class, by its name too', { skip, timeout: 30_000 }, async () => {
  const program = await run('names.mjs', `import { createRequire } from 'node:module'
import Easypeers, { Easypeers as named } from 'easypeers'
const required = createRequire(import.meta.url)('easypeers')
console.log(new Set([Easypeers, named, required, required.Easypeers]).size, typeof Easypeers)
console.log(Easypeers.nicknameOf('0123456789abcdef0123456789abcdef01234567').name)
`)
  await program.ends()
  assert.equal(program.output, '1 function\nBlue Macaw\n')
})

test('without the addon, a program talks to a page through the tracker, and its status says so', { skip, timeout: 60_000 }, async () => {
  const topic = hex20()
  const tab = await lab.browserPeer(topic)
  const program = await run('bare/echo.mjs', `import Easypeers from 'easypeers'
const peer = new Easypeers(process.argv[2], { allow: () => peer.members().length < 9 && !peer.state('rules').get('closed') })
peer.once('message', async ({ from, message }) => {
  console.log(peer.peers()[0].transport, peer.status().reason)
  await peer.send(from, message + ' to you too')
  await peer.close()
  console.log(peer.wireCount, await peer.send('late').catch(error => error.code))
})
`, topic)
  await until('they are linked', async () => (await tab.log()).connected.length === 1)
  await tab.send('hello')
  await tab.hears('hello to you too')
  await program.ends()
  assert.match(program.output, /^websocket .*links go through the tracker because there is no WebRTC here\n0 closed\n$/)
})

test('without the addon, what needs it is refused with the cure', { skip, timeout: 60_000 }, async t => {
  const tracker = await startTracker({ args: ['--no-stun', '--fallback-budget', '0'] })
  t.after(tracker.stop)
  const program = await run('bare/refused.mjs', `import Easypeers from 'easypeers'
const show = ({ code, message }) => console.log(code + ':', message)
for (const transports of [['webrtc'], [], ['pigeon']]) {
  try { new Easypeers('topic', { transports }) } catch (error) { show(error) }
}
const peer = new Easypeers('topic', { trackers: process.argv[2] })
await peer.sendFile('ab'.repeat(20), 'refused.mjs').done.catch(show)
show(await new Promise(resolve => peer.once('error', resolve)))
await peer.close()
`, tracker.ws)
  await program.ends()
  const expected = [
    /^unsupported: there is no WebRTC here; add "websocket" to the transports/,
    /^invalid_argument: transports is empty.*"websocket"/,
    /^invalid_argument: "pigeon" is not a transport.*"websocket"/,
    /^invalid_argument: only the native peer.*Pass a File or a Blob/,
    /^no_network: .*no tracker offers the WebSocket fallback.*--fallback-budget/
  ]
  for (const [at, pattern] of expected.entries()) assert.match(program.output.split('\n')[at], pattern)
})

test('an addon that cannot be loaded gives a warning and a peer', { skip, timeout: 30_000 }, async () => {
  await writeFile(path.join(await withoutAddon(await lab.nodeFolder(), 'broken'), 'node_modules/easypeers/easypeers.node'), 'of another platform')
  const program = await run('broken/program.cjs', "new (require('easypeers'))('topic').close().then(() => console.log('closed'))")
  await until('it ends', () => program.ended)
  assert.equal(program.output, 'closed\n')
  assert.match(program.errors, /^easypeers: the native peer cannot be loaded, so links go through the tracker: .*Install easypeers again[^\n]*\n$/)
})

test('a server that esbuild has bundled finds the installed package, or says that it is missing', { skip, timeout: 60_000 }, async t => {
  const contents = "import Easypeers from 'easypeers'; try { new Easypeers('topic').close().then(() => console.log('closed')) } catch (error) { console.log(error.message) }"
  const stdin = { contents, resolveDir: await lab.nodeFolder() }
  const elsewhere = await mkdtemp(path.join(tmpdir(), 'easypeers-bundled-'))
  t.after(() => rm(elsewhere, { recursive: true }))
  for (const [format, name] of [['cjs', 'bundled.cjs'], ['esm', 'bundled.mjs']]) {
    const { outputFiles: [{ text }] } = await build({ stdin, bundle: true, platform: 'node', format, write: false })
    const program = await run(name, text)
    await program.ends()
    assert.equal(program.output, 'closed\n')
    await writeFile(path.join(elsewhere, name), text)
    assert.match(execFileSync(process.execPath, [name], { cwd: elsewhere, encoding: 'utf8' }), /Deploy node_modules\/easypeers with the program/)
  }
})

testBoth('a peer keeps the process running until it is closed, or does not if it is told so', { skip, timeout: 60_000 }, async run => {
  const topic = hex20()
  const idle = await run('idle.cjs', `const Easypeers = require('easypeers')
const easypeers = new Easypeers(process.argv[2])
easypeers.once('connect', () => easypeers.close().then(() => console.log('closed')))
`, topic)
  const unheld = await run('unheld.cjs', `const Easypeers = require('easypeers')
new Easypeers(process.argv[2]).unref()
`, hex20())
  await unheld.ends()
  assert.equal(idle.ended, null)
  const other = await lab.nodePeer(topic)
  await idle.ends()
  assert.equal(idle.output, 'closed\n')
  await until('the goodbye arrives', async () => (await other.log()).disconnected.length === 1)
})

test('`process.exit` while messages flow ends the process as it should, and neighbours know', { skip, timeout: 120_000 }, async () => {
  const topic = hex20()
  const rate = { perSecond: 100_000, burst: 100_000 }
  const other = await lab.nodePeer(topic, { rate, maxPeers: 10 })
  await other.page.evaluate(() => {
    const flood = () => {
      for (let count = 0; count < 2; count++) easypeers.send(bytes(count, 1000)).catch(() => {})
      setTimeout(flood, 5)
    }
    flood()
  })
  const exits = []
  for (let count = 0; count < 6; count++) {
    exits.push(await run(`exit-${count}.cjs`, `const Easypeers = require('easypeers')
const easypeers = new Easypeers(process.argv[2], { rate: ${JSON.stringify(rate)} })
let heard = 0
easypeers.on('message', () => {
  if (++heard % 10 === 0) easypeers.send('and back').catch(() => {})
  if (heard < 200) return
  // In this flood, its last messages may not be confirmed in time.
  console.warn = () => {}
  process.exit(7)
})
`, topic))
  }
  for (const program of exits) await program.ends(7)
  await until('all are gone', () => other.page.evaluate(() => easypeers.wireCount === 0))
})

testBoth('peers in worker threads talk, and end with their thread', { skip, timeout: 60_000 }, async run => {
  const program = await run('workers.cjs', `const { Worker, isMainThread, parentPort, workerData } = require('node:worker_threads')
const Easypeers = require('easypeers')
const easypeers = new Easypeers(isMainThread ? process.argv[2] : workerData)
if (isMainThread) {
  const workers = [1, 2].map(() => new Worker(__filename, { workerData: process.argv[2] }))
  const heard = new Set()
  easypeers.on('message', async ({ from, message }) => {
    if (message !== 'from a thread' || heard.has(from)) return
    heard.add(from)
    if (heard.size < 2) return
    console.log('both')
    await Promise.all(workers.map(worker => worker.terminate()))
    console.log('terminated')
  })
  easypeers.on('disconnect', () => {
    if (easypeers.wireCount === 0 && heard.size === 2) easypeers.close()
  })
} else {
  const say = () => easypeers.send('from a thread').then(() => setImmediate(say), () => setImmediate(say))
  say()
}
`, hex20())
  await program.ends()
  assert.equal(program.output, 'both\nterminated\n')
})

testBoth('`once` and `on` of node:events work, and code that awaits one event hears the next', { skip, timeout: 60_000 }, async run => {
  const program = await run('events.mjs', `import { on, once } from 'node:events'
import Easypeers from 'easypeers'
const [one, two] = [1, 2].map(() => new Easypeers(process.argv[2]))
const aborted = once(one, 'lagged', { signal: AbortSignal.timeout(1) }).catch(error => error.name)
const linked = once(two, 'connect', { signal: AbortSignal.timeout(50_000) })
for await (const [{ state }] of on(one, 'state')) if (state === 'joined') break
await linked
for (const text of 'abc') two.send(text)
// All three wait for this thread.
Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 500)
let heard = ''
while (heard.length < 3) heard += (await once(one, 'message'))[0].message
console.log(await aborted, heard)
await Promise.all([two.close(), one.close()])
`, hex20())
  await program.ends()
  assert.equal(program.output, 'AbortError abc\n')
})

for (const end of ['easypeers.unref()', 'process.exit()']) {
  testBoth(`after \`${end}\` the messages that were accepted arrive`, { skip, timeout: 60_000 }, async run => {
    const topic = hex20()
    const other = await lab.nodePeer(topic)
    // Without `exit` there is no time limit, so they may be larger.
    const size = end.includes('exit') ? 60_000 : 2_000_000
    const program = await run('last.cjs', `const easypeers = new (require('easypeers'))(process.argv[2])
easypeers.once('connect', address => {
  easypeers.send(address, new Uint8Array(${size}))
  easypeers.send(new Uint8Array(${size + 1}))
  easypeers.send('bye')
  ${end}
})
`, topic)
    await program.ends()
    await until('all three arrive', async () => (await other.log()).messages.length === 3)
    assert.deepEqual((await other.log()).messages.map(({ bytes }) => bytes).sort((a, b) => a - b), [3, size, size + 1])
  })
}

testBoth('`process.exit` says what it could not finish, and waits for 30 peers as long as for one', { skip, timeout: 100_000 }, async run => {
  // One after the other, they would take 150 s.
  const program = await run('alone.cjs', `const Easypeers = require('easypeers')
for (let count = 0; count < 30; count++) {
  const easypeers = new Easypeers(process.argv[2] + count)
  easypeers.send('to nobody')
  easypeers.send(new Blob(['not read yet']))
}
process.exit(3)
`, hex20())
  await until('it ends', () => program.ended, 60_000)
  assert.equal(program.ended.code, 3)
  assert.equal(program.errors.match(/the process ends, and 2 messages may not have arrived/g).length, 30, program.errors)
})

testBoth('a process that computes for a while gets every direct message that was acknowledged', { skip, timeout: 120_000 }, async run => {
  const topic = hex20()
  const other = await lab.nodePeer(topic)
  // More than the addon and the library hold together.
  const count = 6000
  const program = await run('slow.cjs', `const easypeers = new (require('easypeers'))(process.argv[2])
let heard = 0
easypeers.on('lagged', lost => console.log('lost', lost))
easypeers.on('message', async ({ message }) => {
  if (Number(message) !== heard++) console.log('out of order', message)
  if (heard === 1) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 4000)
  if (heard === ${count}) await easypeers.close()
})
`, topic)
  const address = await until('a link', async () => (await other.log()).connected[0])
  const delivered = await other.page.evaluate(async ([address, count]) => {
    let [next, delivered] = [0, 0]
    const send = async () => {
      while (next < count) if ((await easypeers.send(address, String(next++))).result === 'delivered') delivered++
    }
    await Promise.all(Array.from({ length: 200 }, send))
    return delivered
  }, [address, count])
  await program.ends()
  assert.deepEqual([delivered, program.output], [count, ''])
})

test("a peer's first events reach a program whose thread is slower than the peer's", { skip, timeout: 120_000 }, async () => {
  const program = await run('first-events.mjs', `
    import { once } from 'node:events'
    import { setPriority } from 'node:os'
    import Easypeers from 'easypeers'
    for (let round = 0; round < 5; round++) {
      const peer = new Easypeers(process.argv[2] + round, { iceServers: [] })
      // On Linux, this affects only the calling thread. The threads of the peers exist by now.
      setPriority(19)
      await Promise.all([once(peer, 'state'), once(peer, 'host')])
      await peer.close()
    }`, hex20())
  await program.ends()
})
