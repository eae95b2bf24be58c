// `tracker --turn` beside coturn: CPU time per relayed GB, memory for 1,000 allocations, and the time to a relayed link.
// It prints a Markdown table, and takes a few minutes. Needs Debian's coturn and openssl. All traffic is on loopback.
//
//   cargo build --release --workspace --bin tracker --bin peer && (cd tests/browser && npm ci) && node tests/bench/load/relay.mjs
//
// With the argument `fallback`, it compares the WebSocket fallback with the TURN relay over TCP instead, and needs no coturn.
//
// Variables: MEGABYTES of each run (200), ROUNDS (3), TRACKER_BIN and PEER_BIN (in target/release).
import assert from 'node:assert/strict'
import { execFileSync, spawn } from 'node:child_process'
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { createServer } from 'node:net'
import { loadavg, tmpdir } from 'node:os'
import path from 'node:path'
import { hex20, startPeer, startTracker, trackerProgram, until } from '../../browser/harness.mjs'
import { TurnClient, channelData } from './turn-client.mjs'

process.env.TRACKER_BIN ??= '../../target/release/tracker'
process.env.PEER_BIN ??= '../../target/release/peer'
const BYTES = Number(process.env.MEGABYTES ?? 200) * 1e6
const ROUNDS = Number(process.env.ROUNDS ?? 3)
/** Each pair keeps WINDOW datagrams of SIZE bytes under way. */
const [PAIRS, WINDOW, SIZE] = [20, 4, 1200]
const TICKS_PER_SECOND = Number(execFileSync('getconf', ['CLK_TCK']))

const folder = mkdtempSync(path.join(tmpdir(), 'relay-'))
const [secret, secretFile, cert, key] = [hex20(), ...['secret', 'cert', 'key'].map(name => path.join(folder, name))]
const running = new Set()
process.on('exit', () => {
  for (const child of running) child.kill('SIGKILL')
  rmSync(folder, { recursive: true })
})
writeFileSync(secretFile, secret)
execFileSync('openssl', ['req', '-x509', '-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:P-256', '-nodes', '-subj', '/CN=localhost',
  '-keyout', key, '-out', cert], { stdio: 'ignore' })

const COMMANDS = {
  easypeers: (port, tlsPort) => [trackerProgram(), `--listen=127.0.0.1:${tlsPort}`, `--tls-cert=${cert}`, `--tls-key=${key}`,
    '--turn', `--turn-listen=127.0.0.1:${port}`, `--turn-secret-file=${secretFile}`, '--turn-allow=127.0.0.1', '--turn-max-rate=1024MiB'],
  plain: (port, httpPort) => [trackerProgram(), `--listen=127.0.0.1:${httpPort}`, '--fallback-budget=unlimited',
    '--turn', `--turn-listen=127.0.0.1:${port}`, `--turn-secret-file=${secretFile}`, '--turn-max-rate=1024MiB', '--turn-allow=127.0.0.1'],
  coturn: (port, tlsPort) => ['turnserver', '-n', '--listening-ip=127.0.0.1', '--relay-ip=127.0.0.1', `--listening-port=${port}`,
    `--tls-listening-port=${tlsPort}`, `--cert=${cert}`, `--pkey=${key}`, '--use-auth-secret', `--static-auth-secret=${secret}`,
    '--realm=localhost', '--allow-loopback-peers', '--no-cli', '--no-dtls', '--log-file=stdout', `--pidfile=${folder}/pid`, `--userdb=${folder}/db`]
}

async function freePort () {
  const server = createServer().listen(0, '127.0.0.1')
  await once(server, 'listening')
  const { port } = server.address()
  await once(server.close(), 'close')
  return port
}

/** Calls `use` with a new process of a server. */
async function withServer (name, use) {
  const [port, tlsPort] = [await freePort(), await freePort()]
  const [program, ...args] = COMMANDS[name](port, tlsPort)
  const child = spawn(program, args, { stdio: 'ignore' })
  running.add(child)
  const allocate = transport => TurnClient.allocate(transport, transport === 'tls' ? tlsPort : port, secret)
  // A server may answer on one transport while it is still starting the others.
  for (const transport of name === 'plain' ? ['tcp'] : ['tls', 'tcp', 'udp']) {
    (await until(`${name} serves ${transport}`, () => allocate(transport).catch(() => false))).close()
  }
  const proc = file => readFileSync(`/proc/${child.pid}/${file}`, 'utf8')
  const result = await use({
    port,
    httpPort: tlsPort,
    allocate,
    cpuSeconds: () => proc('stat').split(') ')[1].split(' ').slice(11, 13).reduce((sum, ticks) => sum + ticks / TICKS_PER_SECOND, 0),
    mebibytes: () => /^Rss: +(\d+)/m.exec(proc('smaps_rollup'))[1] / 1024
  })
  child.kill('SIGKILL')
  await once(child, 'exit')
  running.delete(child)
  return result
}

/** A peer without an allocation. */
async function plainPeer () {
  const socket = createSocket('udp4').bind(0, '127.0.0.1')
  await once(socket, 'listening')
  const peer = { port: socket.address().port, bind () {}, close: () => socket.close() }
  socket.on('message', payload => peer.onData(payload.length))
  return peer
}

/**
 * Measures CPU seconds per GB between pairs of clients that `open` connects.
 * @param {(server: object) => Promise<object[]>} open
 * @param {Buffer} message what a sender writes
 * @param {number} payload how many bytes of the message count
 */
const cpuBetween = (open, message, payload) => async server => {
  const pairs = []
  while (pairs.length < PAIRS) pairs.push(await open(server))
  const before = server.cpuSeconds()
  let [sent, received] = [0, 0]
  for (const [sender, receiver] of pairs) {
    const send = () => {
      if (sent >= BYTES) return
      sent += payload
      sender.send(message)
    }
    receiver.onData = size => {
      assert.equal(size, payload)
      received += size
      send()
    }
    for (let count = 0; count < WINDOW; count++) send()
  }
  await until('nearly all has arrived', () => received >= 0.999 * BYTES, 300_000)
  const seconds = server.cpuSeconds() - before
  for (const client of pairs.flat()) client.close()
  return seconds / (received / 1e9)
}

const cpuPerGigabyte = (from, to) => cpuBetween(async server => {
  const [sender, receiver] = [await server.allocate(from), await (to ? server.allocate(to) : plainPeer())]
  await Promise.all([sender.bind(receiver.port), receiver.bind(sender.port)])
  return [sender, receiver]
}, channelData(SIZE), SIZE)

/** @param {number} size bytes in each record of a fallback link */
const cpuOfFallback = size => cpuBetween(({ httpPort }) => {
  const WebSocket = createRequire(new URL('../../browser/', import.meta.url))('ws')
  const url = `ws://127.0.0.1:${httpPort}/link?info_hash=${hex20()}&name=${hex20().slice(0, 32)}`
  return Promise.all([new WebSocket(url), new WebSocket(url)].map(async socket => {
    assert.equal(String((await once(socket, 'message'))[0]), 'paired')
    return socket.on('message', record => socket.onData(record.length))
  }))
}, Buffer.alloc(size), size)

const memory = (transport, what) => async server => {
  const [clients, before] = [[], server.mebibytes()]
  while (clients.length < 1000) {
    clients.push(await server.allocate(transport))
    await clients.at(-1).bind(clients[0].port)
  }
  const after = server.mebibytes()
  for (const client of clients) client.close()
  return what === 'growth' ? after - before : after
}

/** From the start of the second native peer until it is linked to the first. */
async function timeToLink (server) {
  const tracker = await startTracker({ args: [`--ice-server=turn:127.0.0.1:${server.port}`, `--turn-secret-file=${secretFile}`] })
  const [topic, peers] = [hex20(), []]
  try {
    peers.push(await startPeer(tracker.ws, topic, '--relay-only'))
    await until('the first peer has announced', async () => (await (await fetch(`${tracker.http}stats.json`)).json()).peersAll > 0)
    const start = performance.now()
    peers.push(await startPeer(tracker.ws, topic, '--relay-only'))
    await peers[1].event('connect')
    return performance.now() - start
  } finally {
    await Promise.all(peers.map(peer => peer.stop()))
    await tracker.stop()
  }
}

const ROWS = {
  'CPU s per GB, UDP to UDP': cpuPerGigabyte('udp', 'udp'),
  'CPU s per GB, TCP to TCP': cpuPerGigabyte('tcp', 'tcp'),
  'CPU s per GB, TLS to TLS': cpuPerGigabyte('tls', 'tls'),
  'CPU s per GB, UDP to a peer without an allocation': cpuPerGigabyte('udp'),
  'MiB more for 1,000 allocations on UDP': memory('udp', 'growth'),
  'MiB more for 1,000 allocations on TLS': memory('tls', 'growth'),
  'MiB of the process with 1,000 allocations on UDP': memory('udp', 'all'),
  'ms to a relayed link': timeToLink
}

const median = values => values.toSorted((a, b) => a - b)[values.length >> 1]
/** @param {Record<string, Array<[string, Function]>>} rows two servers with their measurements for each row */
async function printRows (rows) {
  for (const [row, columns] of Object.entries(rows)) {
    const results = columns.map(() => [])
    for (let round = 0; round < ROUNDS; round++) {
      for (const [at, [name, measure]] of columns.entries()) results[at].push(await withServer(name, measure))
    }
    const [ours, theirs] = results.map(median)
    console.log(`| ${row} | ${ours.toFixed(1)} | ${theirs.toFixed(1)} | ${(ours / theirs).toFixed(2)} |`)
  }
}

if (process.argv[2] === 'fallback') {
  console.log('| | fallback | TURN over TCP | share |\n| --- | ---: | ---: | ---: |')
  await printRows(Object.fromEntries([SIZE, 16_400].map(size =>
    [`CPU s per GB, records of ${size} bytes`, [['plain', cpuOfFallback(size)], ['plain', cpuPerGigabyte('tcp', 'tcp')]]])))
} else {
  console.log('| | easypeers | coturn | share |\n| --- | ---: | ---: | ---: |')
  await printRows(Object.fromEntries(Object.entries(ROWS).map(([row, measure]) => [row, [['easypeers', measure], ['coturn', measure]]])))
}
console.log(`\nMedians of ${ROUNDS} rounds. Load average: ${loadavg()[0].toFixed(1)}.`)
