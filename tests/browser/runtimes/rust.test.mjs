// Rust programs with a browser: the examples `inbox` and `game`, and awkward values in both directions. It needs
// `cargo build --workspace --all-targets --features e2e/tools`.
/* global easypeers */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, readFile, readdir, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { after, afterEach, before, test } from 'node:test'
import { Lab, hex20, standIn, trackerProgram, until } from '../harness.mjs'
import { startRust } from '../promises/rust.mjs'

const skip = standIn ? 'needs the binary of the tracker' : false
const lab = new Lab()
const [site, store] = [path.join(import.meta.dirname, '../../../peer/easypeers/examples/game'), await mkdtemp(path.join(tmpdir(), 'store-'))]
before(() => lab.start({ args: ['--no-stun', '--site', site, '--store', path.join(store, 'documents.db')] }))
afterEach(() => lab.clean())
after(() => lab.stop().finally(() => rm(store, { recursive: true })))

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

test('the game is played in a browser, and keeps its scores', { skip, timeout: 120_000 }, async t => {
  const topic = hex20()
  for (const score of [1, 2]) {
    const game = spawn(path.join(path.dirname(trackerProgram()), 'examples/game'), [topic, lab.ws], { stdio: ['pipe', 'ignore', 'inherit'] })
    const ended = once(game, 'exit')
    t.after(() => game.kill('SIGKILL'))
    const { page } = await lab.openUrl(`${lab.tracker.http}?topic=${topic}&name=Anna`, {}, 'player')
    const status = () => page.textContent('[role=status]')
    await until('the hint arrives', async () => await status() === 'Click the dot, Anna!')
    await page.waitForSelector('#dot')
    const click = async (x, y) => {
      await page.evaluate(([clientX, clientY]) => {
        const { left, top } = document.querySelector('#dot').getBoundingClientRect()
        document.querySelector('[role=status]').textContent = ''
        dispatchEvent(new MouseEvent('click', { clientX: clientX ?? left + 20, clientY: clientY ?? top + 20 }))
      }, [x, y])
      return until('the answer arrives', status)
    }
    assert.equal(await click(0, 0), 'Missed')
    // On a busy machine, the dot may have moved on.
    await until('a click hits', async () => await click() === `Your score is ${score}`)
    await until('the scores arrive', async () => await page.textContent('#scores') === `Anna: ${score}`)
    await lab.clean()
    game.stdin.end('\n')
    assert.deepEqual(await ended, [0, null])
  }
})

test('awkward values come back from Rust as they were, or are refused', { skip, timeout: 120_000 }, async t => {
  const [topic, rust] = [hex20(), startRust()]
  t.after(rust.close)
  const { page } = await lab.browserPeer(topic)
  const to = await rust.call('arrive', 'Ben', { topic, visit: '', keep: true, stories: [], options: { trackers: [lab.ws] } })
  await rust.call('echo', 'Ben')
  await until('the browser knows the Rust member', () => page.evaluate(() => easypeers.members().length === 1))
  const own = await page.evaluate(() => easypeers.address)
  const ask = (name, value) => page.evaluate(([to, name, value]) => easypeers.request(to, name, value).catch(({ code }) => code), [to, name, value])

  const floats = Array.from({ length: 1000 }, (_, at) => (at + 1) / Math.sqrt(3))
  const values = {
    f64: [0, 0.1 + 0.2, 11.547005383792515, 1e21, 5e-324, Number.MAX_VALUE],
    i64: [Number.MAX_SAFE_INTEGER, Number.MIN_SAFE_INTEGER],
    String: ['', '\0"\\\u2028\ufeff😀', 'null'],
    '()': [null],
    Option: [null, 0],
    Vec: [[], floats],
    HexAddress: [own],
    PeerId: [own],
    Map: [{}, { [own]: true }],
    Json: [{ '': [null, false, {}], floats }]
  }
  for (const [type, samples] of Object.entries(values)) {
    for (const [at, value] of samples.entries()) {
      const returned = await page.evaluate(([to, type, key, value]) => {
        const [channel, state] = [easypeers.channel(type), easypeers.state(type)]
        const message = new Promise(resolve => channel.once('message', resolve))
        const written = new Promise(resolve => state.on('change', change => change.key === `${key} back` && resolve(change.value)))
        state.set(key, value)
        return Promise.all([easypeers.request(to, type, value), channel.send(value).then(() => message), written])
      }, [to, type, String(at), value])
      assert.deepEqual(returned, [value, value, value], `${type}: sample ${at}`)
    }
  }

  const binary = await page.evaluate(async to => {
    const echo = value => easypeers.request(to, 'Value', value)
    const blob = await echo(new Blob(['text'], { type: 'text/plain' }))
    return [[...await echo(new Uint8Array())], [...await echo(Uint8Array.of(0, 255))], blob.type, await blob.text()]
  }, to)
  assert.deepEqual(binary, [[], [0, 255], 'text/plain', 'text'])
  assert.deepEqual([await ask('()'), await ask('is mine', own), await ask('is mine', to)], [null, true, false])
  assert.deepEqual([await ask('largest'), await ask('divide', [1, 4])], [2 ** 64, [0.25]])
  const refused = [['divide', [0, 0]], ['divide', [1, 0]], ['f64', NaN], ['i64', 2n ** 60n], ['i64', 2 ** 63], ['i64', 0.5], ['HexAddress', 'ab']]
  for (const [name, value] of refused) assert.equal(await ask(name, value), 'bad_value', `${name}: ${value}`)
  assert.equal(await page.evaluate(to => easypeers.request(to, 'String', '\ud83d').catch(({ code }) => code), to), 'bad_value')

  const profile = { floats: floats.slice(0, 40) }
  await rust.call('setProfile', 'Ben', profile)
  await page.evaluate(profile => easypeers.setProfile({ profile }), profile)
  const profiles = () => Promise.all([page.evaluate(() => easypeers.members()[0].profile), rust.call('look', 'Ben').then(({ members }) => members[0].profile)])
  await until('both profiles arrive', async () => (await profiles()).every(it => it?.floats))
  assert.deepEqual(await profiles(), [profile, profile])
})
