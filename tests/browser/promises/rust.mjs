// Members that use the Rust API. The program tests/src/bin/member plays the stories' `start`, `before` and `arrive`. The functions
// that a check runs "inside" such a member run here instead, on an `app` that shows its present state and passes calls on to it.
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import path from 'node:path'
import { createInterface } from 'node:readline'
import { trackerProgram } from '../harness.mjs'

/** The globals of pages/peer.js that the stories use. */
const globals = {
  bytes: (seed, length) => Uint8Array.from({ length }, (_, at) => (seed + at) % 251),
  sha256: data => createHash('sha256').update(new Uint8Array(data)).digest('hex')
}

/** The Rust program knows a story by the word before the colon in its name. */
const subjectOf = story => story.name.split(':')[0]

/** Starts the program. `call(verb, name, argument)` resolves to its result, and `errors` collects its warnings. */
export function startRust () {
  const program = path.join(path.dirname(trackerProgram()), 'member')
  assert.ok(existsSync(program), `no member at ${program}: cargo build --workspace --features e2e/tools`)
  const child = spawn(program)
  const [ended, waiting, errors] = [once(child, 'exit'), new Map(), []]
  let lastId = 0
  createInterface(child.stderr).on('line', line => errors.push(line))
  createInterface(child.stdout).on('line', line => {
    const { id, result, error } = JSON.parse(line)
    const { resolve, reject } = waiting.get(id)
    waiting.delete(id)
    if (error) reject(new Error(error))
    else resolve(result)
  })
  ended.then(() => waiting.forEach(({ reject }) => reject(new Error(`the Rust member has ended: ${errors.join('\n')}`))))
  const call = (verb, name, argument) => new Promise((resolve, reject) => {
    waiting.set(++lastId, { resolve, reject })
    child.stdin.write(`${JSON.stringify({ id: lastId, verb, name, argument })}\n`)
  })
  return { child, errors, call, close: () => child.kill('SIGKILL') && ended }
}

/** What `Member` does with a tab or a Node process. */
export class RustApps {
  #call
  #stories

  constructor (call, stories) {
    this.#call = call
    this.#stories = stories
  }

  arrive ({ name, isVisitor, ...arrival }) {
    const played = this.#stories.filter(story => story.arrive && (!isVisitor || story.includesVisitors))
    return this.#call('arrive', name, { ...arrival, stories: played.map(subjectOf) })
  }

  before (name) { return this.#call('before', name) }

  close (name) { return this.#call('close', name) }

  async run (name, source, argument) {
    const { notes, facts, members, status } = await this.#call('look', name)
    const calls = []
    const call = (verb, argument) => {
      calls.push(this.#call(verb, name, argument))
      return calls.at(-1)
    }
    const sendFile = async (to, blob, { name }) => call('sendFile', [to, name, [...new Uint8Array(await blob.arrayBuffer())]])
    const app = {
      ...notes,
      name,
      pending: new Set(notes.pending.map(name => ({ name }))),
      seen: this.#stories.map(story => story.arrive ? notes.seen[subjectOf(story)] ?? null : null),
      get left () { return notes.left },
      set left (_) { call('forgetLeft') },
      get file () { return call('file').then(bytes => new Blob([Uint8Array.from(bytes)])) },
      book: { set: key => call('sign', key) },
      peer: {
        ...facts,
        members: () => members.map(member => ({ ...member, profile: member.profile ?? {} })),
        status: () => status,
        setProfile: profile => call('setProfile', profile),
        send: (to, text) => call('send', [to, text]),
        sendFile: (...args) => ({ done: sendFile(...args) })
      }
    }
    const result = await (0, eval)(`({ bytes, sha256 }) => (${source})`)(globals)(app, argument)
    await Promise.all(calls)
    return result
  }
}
