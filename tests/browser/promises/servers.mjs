// The servers of the table. Each function takes `atEnd`, which registers what stops them.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { mkdtemp, rm } from 'node:fs/promises'
import { connect, createServer } from 'node:net'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { startTracker, until } from '../harness.mjs'
import { startStore } from '../store.mjs'

/** Our tracker, with a store. */
export async function startOne (atEnd, args) {
  const tracker = await startStore(...args)
  atEnd(() => tracker.stop())
  return tracker
}

/** Two nodes whose cluster and store are in a Redis. Returns their URLs. */
export async function startCluster (atEnd, args) {
  const folder = await mkdtemp(path.join(tmpdir(), 'cluster-'))
  const socket = path.join(folder, 'redis.sock')
  const redis = spawn('redis-server', ['--port', '0', '--save', '', '--dir', folder, '--unixsocket', socket], { stdio: 'ignore' })
  atEnd(() => rm(folder, { recursive: true, force: true }))
  atEnd(() => redis.kill('SIGKILL'))
  await until('Redis listens', () => existsSync(socket))
  const start = async () => {
    const node = await startTracker({ args: ['--no-stun', '--drain-timeout', '1s', '--cluster-url', `unix://${socket}`, '--store', `unix://${socket}`, ...args] })
    atEnd(() => node.stop())
    await until('the nodes know each other', async () => /^easypeers_tracker_cluster_nodes 2$/m.test(await (await fetch(`${node.http}metrics`)).text()))
    return node.ws
  }
  return Promise.all([start(), start()])
}

async function listen (atEnd, serve) {
  const sockets = []
  const keep = socket => {
    sockets.push(socket)
    return socket.setNoDelay().on('error', () => {})
  }
  const server = createServer({ allowHalfOpen: true }, socket => serve(keep(socket), keep))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  atEnd(() => {
    for (const socket of sockets) socket.destroy()
    server.close()
  })
  return `ws://127.0.0.1:${server.address().port}`
}

/** Returns the URL of a server that accepts connections and never answers. */
export const startHanging = atEnd => listen(atEnd, () => {})

/** Returns a URL at which this tracker has a round trip of so many milliseconds. Connecting takes one, as it does with TCP. */
export const moveAway = (atEnd, url, roundTrip) => listen(atEnd, (near, keep) => setTimeout(() => {
  const far = keep(connect({ port: new URL(url).port, host: '127.0.0.1', allowHalfOpen: true }))
  const later = act => data => setTimeout(act, roundTrip / 2, data)
  for (const [from, to] of [[near, far], [far, near]]) {
    from.on('data', later(data => to.write(data))).on('end', later(() => to.end())).on('close', later(() => to.end()))
  }
}, roundTrip))
