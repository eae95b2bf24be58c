// What arrives while it has no listener, with native peers in this process.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { rm } from 'node:fs/promises'
import { createRequire } from 'node:module'
import { after, before, test } from 'node:test'
import { hex20, install, startTracker, until } from '../harness.mjs'

const timeout = 120_000
let tracker, folder, Easypeers

before(async () => {
  tracker = await startTracker()
  folder = await install()
  Easypeers = createRequire(`${folder}/`)('easypeers').Easypeers
})
after(async () => {
  await tracker?.stop()
  if (folder) await rm(folder, { recursive: true })
})

/** Two linked peers, and the warnings of this process. */
async function pair (t) {
  const topic = hex20()
  const [one, two] = [0, 1].map(() => new Easypeers(topic, { trackers: tracker.ws, iceServers: [] }))
  t.after(() => Promise.all([one.close(), two.close()]))
  const warnings = []
  t.mock.method(console, 'warn', text => warnings.push(text))
  await Promise.all([one.ready(), two.ready()])
  two.handle('ping', () => {})
  /** Resolves when the events of all that was delivered have had their turn. */
  const settled = () => one.request(two.address, 'ping')
  return { one, two, to: two.address, warnings, settled }
}

test('values and messages wait for their first listener, in order', { timeout }, async t => {
  const { one, two, to, settled } = await pair(t)
  const receipts = [await one.channel('a').send(1, { to }), await one.channel('b').send(2, { to }), await one.send(to, 'plain')]
  assert.deepEqual(receipts.map(({ result }) => result), ['delivered', 'delivered', 'delivered'])
  await one.channel('a').send(3, { to })
  await settled()
  const [first, second, plain] = [[], [], []]
  two.channel('a').on('message', (value, { from }) => first.push([value, from])).on('message', value => second.push(value))
  two.on('message', ({ message }) => plain.push(message))
  await one.channel('a').send(4, { to })
  await until('the last one arrives', () => second.length === 3)
  assert.deepEqual([first, second, plain], [[1, 3, 4].map(value => [value, one.address]), [1, 3, 4], ['plain']])

  // The sender is told `delivered` while a component is unmounted, too.
  two.channel('a').off('message')
  await one.channel('a').send(5, { to })
  await settled()
  two.channel('a').on('message', value => second.push(value))
  await one.channel('a').send(6, { to })
  await until('the next one arrives', () => second.includes(6))
  assert.deepEqual(second, [1, 3, 4, 5, 6])
})

test('a listener for one value leaves the others waiting', { timeout }, async t => {
  const { one, two, to, settled } = await pair(t)
  for (const value of [1, 2, 3]) await one.channel('a').send(value, { to })
  await settled()
  for (const value of [1, 2, 3]) assert.equal((await once(two.channel('a'), 'message'))[0], value)
})

test('a broadcast waits for ten seconds, and a later listener gets `lagged`', { timeout }, async t => {
  const { one, two } = await pair(t)
  let now = 0
  t.mock.method(performance, 'now', () => now)
  const marks = []
  two.on('message', ({ message }) => marks.push(message))
  for (const value of ['old', 'new']) {
    await one.channel('a').send(value)
    await one.flush()
    await one.send(value)
    await until('it has arrived', () => marks.includes(value))
    now += 6000
  }
  const values = []
  two.on('lagged', count => values.push(count))
  two.channel('quiet').on('message', assert.fail)
  two.channel('a').on('message', value => values.push(value))
  await until('what waited is delivered', () => values.length > 0)
  assert.deepEqual(values, [1, 'new'])
})

test('beyond the limit the oldest are dropped, and a warning and `lagged` say so', { timeout }, async t => {
  const { one, two, to, warnings, settled } = await pair(t)
  let lost = 0
  two.on('lagged', count => { lost += count })
  const sent = Array.from({ length: 4100 }, (_, at) => at)
  await Promise.all(sent.map(value => one.channel('a').send(value, { to })))
  await settled()
  const values = []
  two.channel('a').on('message', value => values.push(value))
  await until('what waited is delivered', () => values.length > 0)
  assert.deepEqual([lost, values], [4, sent.slice(4)])
  assert.match(warnings.join('\n'), /^easypeers: more than 4096 direct messages or 32 MiB wait for a listener[^\n]*$/)
})
