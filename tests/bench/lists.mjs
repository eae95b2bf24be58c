// Measures what long lists cost the tracker: `node tests/bench/lists.mjs [ENTRIES...]`. It needs Linux.
//
// It builds the release tracker, unless TRACKER_BIN names one. The tracker gets one worker, so any work on that thread
// shows as a slow request. The exit status is 1 if a reload takes over 2 s, or a request over 100 ms.

import { execFileSync, spawn } from 'node:child_process'
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'

const ROUNDS = 3
const CONNECTIONS = 1000
const ORIGIN = 'https://app.example'

const hash = number => createHash('sha1').update(String(number)).digest()
/** No entry is a loopback address, so the benchmark's own client matches none. */
const address = number => `${1 + number % 126}.${hash(number).subarray(0, 3).join('.')}`
const origin = number => `https://site-${number}.example`
const infohash = number => hash(number).toString('hex')
const LISTS = {
  'deny-address': address,
  'trusted-proxy': address,
  'turn-allow': address,
  'deny-origin': origin,
  'allow-origin': origin,
  'deny-file': number => `${infohash(number)} see notice ${number}`,
  'allow-file': infohash
}

function build () {
  const cwd = fileURLToPath(new URL('../..', import.meta.url))
  execFileSync('cargo', ['build', '--locked', '--release', '-p', 'tracker'], { cwd, stdio: 'inherit' })
  return resolve(cwd, process.env.CARGO_TARGET_DIR ?? 'target', 'release/tracker')
}

const program = process.env.TRACKER_BIN ?? build()
const folder = mkdtempSync(join(tmpdir(), 'lists-'))
const config = join(folder, 'tracker.toml')
const children = []
process.on('exit', () => {
  for (const child of children) child.kill('SIGKILL')
  rmSync(folder, { recursive: true })
})

function write (name, entries) {
  const file = join(folder, 'list')
  if (name.endsWith('-file')) writeFileSync(file, entries.join('\n'))
  writeFileSync(config, `${name} = ${JSON.stringify(name.endsWith('-file') ? file : entries, null, 2)}`)
}

async function start (...flags) {
  const child = spawn(program, ['--listen', '127.0.0.1:0', '--workers', '1', ...flags])
  children.push(child)
  const log = createInterface(child.stderr)
  const [banner] = await once(createInterface(child.stdout), 'line')
  return { child, log, port: Number(banner.match(/:(\d+)\//)[1]) }
}

/** Sends one request on a new connection, and returns the milliseconds until its answer. */
async function request ({ port }, headers, status) {
  const started = performance.now()
  const socket = connect(port, '127.0.0.1')
  socket.write(['GET /healthz HTTP/1.1', 'Host: localhost', ...headers, '', ''].join('\r\n'))
  const [answer] = await once(socket, 'data')
  socket.resetAndDestroy()
  if (!String(answer).startsWith(`HTTP/1.1 ${status}`)) throw new Error(String(answer))
  return performance.now() - started
}

/** Sends SIGHUP, and asks for /healthz until the log has the outcome. */
async function reload (tracker, expected) {
  const started = performance.now()
  const result = { slowest: 0 }
  tracker.log.removeAllListeners('line').on('line', line => {
    if (line.includes(expected)) result.took = performance.now() - started
    else if (line.includes('reload')) throw new Error(line)
  })
  tracker.child.kill('SIGHUP')
  while (!result.took) {
    await sleep(2)
    result.slowest = Math.max(result.slowest, await request(tracker, [], 200))
  }
  return result
}

function cpuNanoseconds ({ child }) {
  const threads = readdirSync(`/proc/${child.pid}/task`)
  return threads.reduce((sum, id) => sum + parseInt(readFileSync(`/proc/${child.pid}/task/${id}/schedstat`, 'utf8')), 0)
}

/** Returns each tracker's CPU microseconds for a new WebSocket. They take turns, so other load affects them alike. */
async function connectionCost (trackers) {
  const headers = [`Origin: ${ORIGIN}`, 'Connection: Upgrade', 'Upgrade: websocket', 'Sec-WebSocket-Version: 13', `Sec-WebSocket-Key: ${'A'.repeat(22)}==`]
  const before = trackers.map(cpuNanoseconds)
  for (let count = 0; count < CONNECTIONS; count++) {
    for (const tracker of trackers) await request(tracker, headers, 101)
  }
  return trackers.map((tracker, at) => (cpuNanoseconds(tracker) - before[at]) / 1000 / CONNECTIONS)
}

console.log('| list | entries | reload, ms | its CPU time, ms | refusal, ms | slowest request, ms | CPU µs per connection | without a list | peak MiB |')
console.log(`| --- |${' ---: |'.repeat(8)}`)
for (const length of process.argv.length > 2 ? process.argv.slice(2).map(Number) : [50_000, 500_000]) {
  for (const [name, entry] of Object.entries(LISTS)) {
    const entries = Array.from({ length }, (_, number) => entry(number))
    if (name === 'allow-origin') entries[length - 1] = ORIGIN
    write(name, entries)
    const [tracker, plain] = [await start('--config', config), await start()]
    const costs = await connectionCost([tracker, plain])
    const reloads = []
    const before = cpuNanoseconds(tracker)
    while (reloads.length < ROUNDS) reloads.push(await reload(tracker, 'reloaded'))
    const cpu = (cpuNanoseconds(tracker) - before) / 1e6 / ROUNDS
    write(name, [...entries, 'damaged'])
    const refusal = await reload(tracker, 'reload failed')
    const took = Math.max(...reloads.map(it => it.took))
    const slowest = Math.max(refusal.slowest, ...reloads.map(it => it.slowest))
    const peak = readFileSync(`/proc/${tracker.child.pid}/status`, 'utf8').match(/VmHWM:\s*(\d+)/)[1] / 1024
    const figures = [length, took, cpu, refusal.took, slowest, ...costs, peak].map(it => Math.round(it).toLocaleString('en'))
    console.log(`| \`${name}\` | ${figures.join(' | ')} |`)
    if (took > 2000 || slowest > 100) process.exitCode = 1
    for (const child of children.splice(0)) child.kill('SIGKILL')
  }
}
