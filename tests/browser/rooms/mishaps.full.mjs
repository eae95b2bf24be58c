// Real Node processes in rooms of two to four ask their host for numbers, while they are stopped, killed, reloaded and cut off, and
// the tracker restarts. Some have only the fallback. TEST_SEED chooses the mishaps, and MISHAPS their number in each room.
import assert from 'node:assert/strict'
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { rm } from 'node:fs/promises'
import { connect, createServer } from 'node:net'
import path from 'node:path'
import { after, before, describe, test } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { hex20, install, until } from '../harness.mjs'
import { startStore } from '../store.mjs'

const MISHAPS = Number(process.env.MISHAPS ?? 12)
const LONG = 180_000
/** How the members' requests have ended. */
const outcomes = {}
let folder, library

before(async () => {
  folder = await install()
  library = path.join(folder, 'node_modules/easypeers/node.mjs')
})
after(async () => {
  console.log('requests:', outcomes)
  if (folder) await rm(folder, { recursive: true })
})

/** Returns a function that picks one of its arguments. */
function picker (seed) {
  return (...choices) => {
    seed = (Math.imul(seed, 1664525) + 1013904223) >>> 0
    return choices[Math.floor(seed / 2 ** 32 * choices.length)]
  }
}

/** A member's way to the tracker. After `cut`, its connections fall silent for good, and new ones do too until `mend`. */
async function startLine (store) {
  const [sockets, line] = [new Set(), { isCut: false }]
  const server = createServer(client => {
    const ends = line.isCut ? [client] : [client, connect(new URL(store.ws).port, '127.0.0.1')]
    for (const end of ends) sockets.add(end.on('error', () => ends.forEach(other => other.destroy())).on('close', () => sockets.delete(end)))
    if (!line.isCut) client.pipe(ends[1]).pipe(client)
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return Object.assign(line, {
    ws: `ws://127.0.0.1:${server.address().port}`,
    cut () {
      line.isCut = true
      for (const socket of sockets) socket.unpipe().pause()
    },
    mend () { line.isCut = false },
    stop () {
      server.close()
      for (const socket of sockets) socket.destroy()
    }
  })
}

async function play (t, seed, kinds) {
  const [pick, topic, store] = [picker(seed), hex20(), await startStore()]
  const [members, faults] = [[], []]
  let saved = 0
  t.after(async () => {
    for (const { child, line } of members) {
      child.kill('SIGKILL')
      line.stop()
    }
    await store.stop()
  })

  function start (member) {
    const options = { trackers: member.line.ws, iceServers: [], transports: member.kind === 'fallback' ? ['websocket'] : undefined }
    const args = [library, topic, JSON.stringify(options)]
    member.child = fork(new URL('mishaps-member.mjs', import.meta.url), args, { stdio: ['ignore', 'inherit', 'ignore', 'ipc'] })
    member.isRunning = once(member.child, 'message')
    member.child.on('exit', code => { if (code) faults.push(`a member has ended with the code ${code}`) })
    member.child.on('message', report => {
      if (report.fault) faults.push(report.fault)
      if (report.outcome) outcomes[report.outcome] = (outcomes[report.outcome] ?? 0) + 1
      if (report.outcome === 'answered') member.answers++
      saved = Math.max(saved, report.saved ?? 0)
    })
  }

  async function end ({ child }, how) {
    how === 'kill' ? child.kill('SIGKILL') : child.send('close')
    await once(child, 'exit')
  }

  /** Each member gets an answer. A request is at most 30 s old, so it takes more answers than that to show that they are new. */
  async function allAreServed () {
    for (const member of members) member.answers = 0
    await until(`every member of ${kinds} gets answers`, () => members.every(({ answers }) => answers > 160), LONG)
  }

  for (const kind of kinds) {
    const member = { kind, line: await startLine(store), answers: 0 }
    members.push(member)
    start(member)
  }
  // The delays are the lengths of the mishaps, and of the calm between them.
  for (let count = 0; count < MISHAPS; count++) {
    const [member, mishap, seconds] = [pick(...members), pick('stop', 'stop', 'kill', 'reload', 'cut', 'restart'), pick(1, 3, 7, 15, 30)]
    t.diagnostic(`${mishap} of ${members.indexOf(member)} for ${seconds} s`)
    await member.isRunning
    if (mishap === 'kill' || mishap === 'reload') {
      await end(member, mishap)
      start(member)
    } else if (mishap === 'stop') {
      member.child.kill('SIGSTOP')
      await delay(1000 * seconds)
      member.child.kill('SIGCONT')
    } else if (mishap === 'cut') {
      member.line.cut()
      member.child.send('unlink')
      await delay(1000 * seconds)
      member.line.mend()
    } else {
      await store.kill()
      await delay(1000 * seconds)
      await store.start()
    }
    await delay(1000 * pick(0, 2, 5, 15))
  }
  await allAreServed()
  for (const member of members) await end(member, 'close')
  assert.deepEqual(faults, [])

  const { Easypeers } = await import(library)
  const visitor = new Easypeers(topic, { trackers: store.ws, iceServers: [] })
  const game = visitor.state('game', { keep: true })
  await game.loaded.finally(() => visitor.close())
  assert.ok(saved > 0 && game.get('count') >= saved, `${game.get('count')} is stored, and ${saved} was saved`)
}

describe('the count never falls, and every member is served again', { concurrency: true }, () => {
  const rooms = [
    ['native', 'native'],
    ['fallback', 'native'],
    ['fallback', 'fallback', 'native'],
    ['native', 'native', 'fallback'],
    ['native', 'native', 'fallback', 'native']
  ]
  for (const [at, kinds] of rooms.entries()) {
    const options = { timeout: MISHAPS * 90_000 + 2 * LONG }
    test(kinds.join(', '), options, t => play(t, Number(process.env.TEST_SEED ?? 1) * 7919 + at * 104729, kinds))
  }
})
