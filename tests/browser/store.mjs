// For tests of `keep`: a tracker with a store that can be killed, and a proxy that sees what members ask the store.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, readFile, readdir, rm } from 'node:fs/promises'
import { createServer } from 'node:http'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { buffer } from 'node:stream/consumers'
import { trackerProgram, until } from './harness.mjs'

/** `{ ws, http, folder, kill(), start(...args), disk(), stop() }`. It starts again on the same port and database. */
export async function startStore (...args) {
  const folder = await mkdtemp(path.join(tmpdir(), 'store-'))
  let child
  let port = 0
  const store = {
    folder,
    async start (...args) {
      child = spawn(trackerProgram(), ['--listen', `127.0.0.1:${port}`, '--no-stun', '--store', path.join(folder, 'documents.db'), ...args])
      let output = ''
      for (const stream of [child.stdout, child.stderr]) stream.setEncoding('utf8').on('data', text => { output += text })
      port = await until('the tracker listens', () => {
        if (child.exitCode !== null) throw new Error(output)
        return /ws:\/\/127\.0\.0\.1:(\d+)\W/.exec(output)?.[1]
      })
      Object.assign(store, { ws: `ws://127.0.0.1:${port}`, http: `http://127.0.0.1:${port}/` })
    },
    async kill () {
      if (child.kill('SIGKILL')) await once(child, 'exit')
    },
    /** All bytes of the database and its journal. */
    disk: async () => Buffer.concat(await Promise.all((await readdir(folder)).map(name => readFile(path.join(folder, name))))),
    async stop () {
      await store.kill()
      await rm(folder, { recursive: true })
    }
  }
  await store.start(...args)
  return store
}

const ACTIONS = [, 'load', 'append', 'compact', 'erase'] // eslint-disable-line no-sparse-arrays

/** Sends a request of docs/spec/protocol.md. `document` is the infohash, the name and the secret. */
export const ask = (store, action, document, record = Buffer.alloc(0)) => fetch(`${store.http}easypeers/store`, {
  method: 'POST',
  body: Buffer.concat([Buffer.from('eps\x01'), Buffer.of(ACTIONS.indexOf(action)), document, Buffer.alloc(16), record])
})

/** The records that the store has of a document. */
export async function recordsOf (store, document) {
  const body = Buffer.from(await (await ask(store, 'load', document)).arrayBuffer())
  const records = []
  for (let at = 9; at < body.length; at += 20 + records.at(-1).length) records.push(body.subarray(at + 20, at + 20 + body.readUInt32BE(at + 16)))
  return records
}

/** `{ ws, requests, stop() }`. Each request has `action`, `document`, `record`, and `status` once it is answered. `before` may hold it up. */
export async function startProxy (store, before = () => {}) {
  const requests = []
  const server = createServer(async (incoming, response) => {
    try {
      const body = await buffer(incoming)
      const request = { action: ACTIONS[body[4]], document: body.subarray(5, 89), record: body.subarray(105) }
      requests.push(request)
      await before(request)
      const answer = await fetch(store.http + incoming.url.slice(1), { method: 'POST', body })
      response.writeHead(answer.status, { 'access-control-allow-origin': '*' }).end(Buffer.from(await answer.arrayBuffer()))
      request.status = answer.status
    } catch {
      response.writeHead(502, { 'access-control-allow-origin': '*' }).end()
    }
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const stop = () => {
    server.closeAllConnections()
    server.close()
  }
  return { ws: `ws://127.0.0.1:${server.address().port}`, requests, stop }
}
