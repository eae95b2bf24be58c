// The store beside Hocuspocus with its SQLite extension: memory, CPU time and the time to load. It prints a Markdown table, and
// takes a few minutes. The first run installs Hocuspocus into .tools, which compiles SQLite.
//
//   cargo build --release -p tracker && node tests/bench/load/store.mjs
//
// Variables: DOCUMENTS (1000), DURATION in seconds of typing (15), TRACKER_BIN (target/release/tracker).
// Hocuspocus gets its own provider. A thousand of our peers would fill the machine, so `Ours` does only what one asks of the tracker:
// it stays in its swarm, each second loads what is new and appends its encrypted edits, and compacts when it is told to.
import assert from 'node:assert/strict'
import { execFileSync, spawn } from 'node:child_process'
import { createCipheriv, createDecipheriv, createHash, randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { existsSync, mkdirSync, mkdtempSync, readFileSync, readdirSync, rmSync } from 'node:fs'
import { createRequire } from 'node:module'
import { loadavg, tmpdir } from 'node:os'
import path from 'node:path'
import { setTimeout as delay, setImmediate as turn } from 'node:timers/promises'

const DOCUMENTS = Number(process.env.DOCUMENTS ?? 1000)
const DURATION = Number(process.env.DURATION ?? 15)
const TRACKER = process.env.TRACKER_BIN ?? path.join(import.meta.dirname, '../../../target/release/tracker')
const AUTHORS = DOCUMENTS / 5
const KEYS_PER_SECOND = 5
const PACKAGES = [...['server', 'provider', 'extension-sqlite'].map(name => `@hocuspocus/${name}@4.7.0`), 'yjs@13.6.33', 'ws@8.23.4']

const tools = path.join(import.meta.dirname, '.tools/hocuspocus')
if (!existsSync(path.join(tools, 'node_modules/better-sqlite3/build/Release/better_sqlite3.node'))) {
  mkdirSync(tools, { recursive: true })
  execFileSync('npm', ['install', '--prefix', tools, ...PACKAGES], { stdio: ['ignore', 2, 2] })
}
const require = createRequire(`${tools}/`)
const Y = require('yjs')
const WebSocket = require('ws')
const { HocuspocusProvider, HocuspocusProviderWebsocket } = require('@hocuspocus/provider')

const HOCUSPOCUS = `
  const { Server } = require('@hocuspocus/server')
  const { SQLite } = require('@hocuspocus/extension-sqlite')
  const server = new Server({ address: '127.0.0.1', port: 0, quiet: true, extensions: [new SQLite({ database: process.argv[1] })] })
  server.listen().then(() => console.log('ws://127.0.0.1:' + server.address.port))`

const sha = (algorithm, text) => createHash(algorithm).update(text).digest()
const START = Buffer.alloc(16)

class Ours {
  static start = file => spawn(TRACKER, ['--listen', '127.0.0.1:0', '--store', file, '--log-level', 'warn'])
  doc = new Y.Doc()
  #mark = START
  #unsaved = []
  #saving = Promise.resolve()
  #timer

  constructor (url, name) {
    Object.assign(this, { url, name, key: sha('sha256', `key ${name}`) })
    this.doc.on('update', (update, origin) => {
      if (origin === this) return
      this.#unsaved.push(update)
      this.#timer ??= setTimeout(() => this.save(), 1000)
    })
  }

  async open () {
    this.socket = new WebSocket(this.url)
    const [infoHash, peerId] = [sha('sha1', this.name), randomBytes(20)].map(id => id.toString('latin1'))
    this.socket.once('open', () => this.socket.send(JSON.stringify({ action: 'announce', info_hash: infoHash, peer_id: peerId, offers: [] })))
    await Promise.all([once(this.socket, 'message'), this.#load()])
  }

  async #ask (action, mark, update) {
    const parts = [Buffer.from('eps\x01'), Buffer.of(action), sha('sha1', this.name), sha('sha256', this.name), sha('sha256', this.key), mark]
    if (update) {
      const nonce = randomBytes(12)
      const cipher = createCipheriv('chacha20-poly1305', this.key, nonce)
      parts.push(nonce, cipher.update(update), cipher.final(), cipher.getAuthTag())
    }
    const response = await fetch(`${this.url.replace('ws', 'http')}/easypeers/store`, { method: 'POST', body: Buffer.concat(parts) })
    const body = Buffer.from(await response.arrayBuffer())
    assert.equal(response.status, 200)
    return body
  }

  async #load () {
    const body = await this.#ask(1, this.#mark)
    this.doc.transact(() => {
      for (let at = 9, end; at < body.length; at = end) {
        end = at + 20 + body.readUInt32BE(at + 16)
        this.#mark = body.subarray(at, at + 16)
        const cipher = createDecipheriv('chacha20-poly1305', this.key, body.subarray(at + 20, at + 32)).setAuthTag(body.subarray(end - 16, end))
        const update = cipher.update(body.subarray(at + 32, end - 16))
        cipher.final()
        Y.applyUpdate(this.doc, update)
      }
    }, this)
  }

  save () {
    this.#timer = clearTimeout(this.#timer)
    return this.#saving = this.#saving.then(async () => {
      if (this.#unsaved.length === 0) return
      await this.#load()
      const answer = await this.#ask(2, START, Y.mergeUpdates(this.#unsaved.splice(0)))
      if (!(answer[4] & 2)) return
      await this.#load()
      await this.#ask(3, this.#mark, Y.encodeStateAsUpdate(this.doc))
    })
  }

  close () { this.socket.terminate() }
}

class Theirs {
  static start = file => spawn(process.execPath, ['-e', HOCUSPOCUS, file], { cwd: tools })
  doc = new Y.Doc()

  constructor (url, name) { Object.assign(this, { url, name }) }

  open () {
    return new Promise(resolve => {
      this.socket = new HocuspocusProviderWebsocket({ url: this.url, WebSocketPolyfill: WebSocket })
      this.provider = new HocuspocusProvider({ websocketProvider: this.socket, name: this.name, document: this.doc, onSynced: resolve })
      this.provider.attach()
    })
  }

  async save () { while (this.provider.hasUnsyncedChanges) await turn() }

  close () {
    this.provider.destroy()
    this.socket.destroy()
  }
}

/** Hocuspocus writes a document 2 s after its last edit, and then forgets it if it has no client. */
const settle = () => delay(3000)
const cpuMicros = pid => readdirSync(`/proc/${pid}/task`)
  .reduce((sum, task) => sum + parseInt(readFileSync(`/proc/${pid}/task/${task}/schedstat`, 'utf8')) / 1000, 0)
const residentMiB = pid => Number(/VmRSS:\s*(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))[1]) / 1024
const text = client => client.doc.getText('text')
const words = bytes => randomBytes(bytes / 2).toString('hex')

async function measure (Client) {
  const folder = mkdtempSync(path.join(tmpdir(), 'store-'))
  const server = Client.start(path.join(folder, 'documents.db'))
  server.stderr.pipe(process.stderr)
  const url = await new Promise(resolve => server.stdout.on('data', line => /ws:\S+/.exec(line)?.forEach(resolve)))
  const figures = {}
  const open = async name => {
    const client = new Client(url, name)
    await client.open()
    return client
  }

  /** The median of five loads, each after the last reader has left. */
  async function load (name, expected) {
    const times = []
    for (let round = 0; round < 5; round++) {
      const start = performance.now()
      const reader = await open(name)
      times.push(performance.now() - start)
      assert.ok(text(reader).toString() === expected, `${name} is not as it was written`)
      reader.close()
      await delay(200)
    }
    return times.sort((one, other) => one - other)[2]
  }

  async function type (authors, seconds) {
    const start = performance.now()
    const edits = authors.length * KEYS_PER_SECOND * seconds
    for (let edit = 0; edit < edits; edit++) {
      while (edit / edits * seconds * 1000 > performance.now() - start) await delay(1)
      // The authors start one after another within a second, as people would.
      const second = Math.floor(edit / KEYS_PER_SECOND)
      const author = authors[(second + (edit % KEYS_PER_SECOND) * authors.length / KEYS_PER_SECOND) % authors.length]
      text(author).insert(text(author).length, 'x')
    }
    for (const author of authors) await author.save()
    await settle()
    return edits
  }

  try {
    const clients = []
    while (clients.length < DOCUMENTS) {
      await Promise.all(Array.from({ length: 25 }, async (_, at) => {
        const client = await open(`document ${clients.length + at}`)
        text(client).insert(0, words(10_000))
        await client.save()
        clients.push(client)
      }))
    }
    await type(clients.slice(0, AUTHORS), 2)
    const before = cpuMicros(server.pid)
    const edits = await type(clients.slice(0, AUTHORS), DURATION)
    const cpu = cpuMicros(server.pid) - before
    figures[`MiB with ${DOCUMENTS} open documents of 10 KB`] = residentMiB(server.pid)
    figures[`CPU µs per edit, ${AUTHORS} authors`] = cpu / edits
    for (const client of clients) client.close()
    await settle()
    await load(clients[0].name, text(clients[0]).toString())

    const large = await open('large')
    for (let paragraph = 0; paragraph < 2000; paragraph++) {
      text(large).insert(paragraph * 7919 % (text(large).length + 1), words(500))
      if (paragraph % 20 === 19) await large.save()
    }
    await settle()
    figures['ms to load 1 MB that another client has open'] = await load('large', text(large).toString())
    large.close()
    await settle()
    figures['ms to load 1 MB'] = await load('large', text(large).toString())

    for (const edits of [10_000, 100_000]) {
      const author = await open(`${edits} edits`)
      text(author).insert(0, words(10_000))
      for (let edit = 1; edit <= edits; edit++) {
        if (edit % 1000 === 0) text(author).delete(10_000, 999)
        else text(author).insert(text(author).length, 'x')
        if (edit % 70 === 0 || edit === edits) await author.save()
      }
      author.close()
      await settle()
      figures[`ms to load 10 KB after ${edits} edits`] = await load(author.name, text(author).toString())
    }
    return figures
  } finally {
    server.kill('SIGKILL')
    rmSync(folder, { recursive: true })
  }
}

const [ours, theirs] = [await measure(Ours), await measure(Theirs)]
console.log('| | Easypeers | Hocuspocus | share |\n| --- | ---: | ---: | ---: |')
for (const name in ours) console.log(`| ${name} | ${ours[name].toFixed(1)} | ${theirs[name].toFixed(1)} | ${(ours[name] / theirs[name]).toFixed(2)} |`)
console.log(`\nload average ${loadavg()[0].toFixed(1)}`)
process.exit()
