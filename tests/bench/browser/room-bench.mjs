// Measures being in, a change of host and shared state, in a room of four with a newcomer.
//
//   node tests/bench/browser/room-bench.mjs [page|node] [ROUNDS]
//
// It takes the programs as the tests do (tests/browser/README.md). A page uses the browser package that is in the tracker.
/* global peer, at */
import { setTimeout as delay } from 'node:timers/promises'
import { Lab, hex20, until } from '../../browser/harness.mjs'

const [kind = 'page', rounds = 7] = process.argv.slice(2)
const REST = 20_000
const lab = await new Lab().start({ args: ['--no-stun'] })

/** A page or a process that has loaded the package, and has no peer yet. */
async function open (kind) {
  const opened = await (kind === 'page' ? lab.browserPeer(hex20()) : lab.nodePeer(hex20()))
  await opened.page.evaluate(() => globalThis.easypeers.close())
  return opened.page
}

/** Joins, and notes when things happen. */
const join = (page, topic, hasState = true) => page.evaluate(async ([topic, trackers, hasState]) => {
  const Easypeers = globalThis.installed ?? (await import(`${location.hash.slice(1)}easypeers.mjs`)).Easypeers
  const now = () => performance.timeOrigin + performance.now()
  globalThis.at = { start: now() }
  globalThis.peer = new Easypeers(topic, { trackers })
  peer.once('connect', () => { at.link = now() })
  for (const name of ['leave', 'host']) peer.on(name, () => { at[name] = now() })
  const loaded = hasState && peer.state('board').loaded.then(() => { at.loaded = now() })
  await peer.joined()
  at.joined = now()
  await loaded
  return at
}, [topic, lab.ws, hasState])

const figures = {}
const note = (name, value) => (figures[name] ??= []).push(value)
const bytes = (page, name) => page.evaluate(name => peer.stats()[name], name)

/** When the last of these has `host` as its host, and how long after the `leave` at most. */
async function successor (pages, host) {
  const times = await Promise.all(pages.map(page => until('the new host', () => page.evaluate(host => peer.host === host && at.host >= at.leave && at, host), 90_000)))
  return { last: Math.max(...times.map(at => at.host)), afterLeave: Math.max(...times.map(at => at.host - at.leave)) }
}

async function room (hasState, first = kind) {
  const [topic, pages] = [hex20(), []]
  for (const one of [first, kind, kind, kind]) {
    pages.push(await open(one))
    await join(pages.at(-1), topic, hasState)
  }
  if (hasState) {
    await pages[0].evaluate(() => { for (let key = 0; key < 1024; key++) peer.state('board').set(`${key}`, 'x'.repeat(1022)) })
    for (const page of pages) await until('the state', () => page.evaluate(() => Object.keys(peer.state('board').toJSON()).length === 1024))
  }
  return { topic, pages }
}

try {
  const [full, plain] = [await room(true, 'node'), await room(false)]
  await delay(5000)
  const sent = async ({ pages }) => (await Promise.all(pages.map(page => bytes(page, 'bytesSent')))).reduce((sum, one) => sum + one)
  const before = [await sent(full), await sent(plain)]
  await delay(REST)
  note('at rest with a state, bytes a second and member', (await sent(full) - before[0]) / 4 / REST * 1000)
  note('at rest without, bytes a second and member', (await sent(plain) - before[1]) / 4 / REST * 1000)

  for (let round = 0; round < rounds; round++) {
    const page = await open(kind)
    const first = await join(page, full.topic)
    note('first link to joined, ms', first.joined - first.link)
    note('constructor to a loaded state of 1 MiB, ms', first.loaded - first.start)
    await delay(2000)
    note('received meanwhile and in 2 s more, MiB', await bytes(page, 'bytesReceived') / 2 ** 20)
    await page.evaluate(() => peer.close())

    await join(page, plain.topic, false)
    plain.pages.push(page)
    const [old, host] = [plain.pages.shift(), await plain.pages[0].evaluate(() => peer.address)]
    const start = Date.now()
    await (kind === 'page' ? old.close() : old.evaluate(() => peer.close()))
    note('closed host to a new one everywhere, ms', (await successor(plain.pages, host)).last - start)
  }

  const [old, ...others] = full.pages
  const [pid, host] = [await old.evaluate(() => process.pid), await others[0].evaluate(() => peer.address)]
  const start = Date.now()
  process.kill(pid, 'SIGKILL')
  const { last, afterLeave } = await successor(others, host)
  note('killed host to a new one everywhere, ms', last - start)
  note('its leave to the new host, ms', afterLeave)

  for (const [name, values] of Object.entries(figures)) {
    const [median, most] = [values.sort((a, b) => a - b)[values.length >> 1], values.at(-1)].map(value => Number(value.toPrecision(3)))
    console.log(`${name}: ${median}${values.length > 1 ? `, at most ${most}` : ''}`)
  }
} finally {
  await Promise.allSettled(lab.pages.map(one => one.close()))
  await lab.stop()
}
