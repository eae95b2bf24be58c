// CPU time per delivered message and memory per connection for y-webrtc, PeerJS and Trystero's relay, beside the
// servers of y-webrtc and PeerJS. It prints a Markdown table, and takes about two minutes.
//
//   cargo build --release -p tracker && (cd tests/browser && npm ci) && node tests/bench/load/clients.mjs
//
// Variables: CLIENTS (5000), DURATION in seconds of each run (5), TRACKER_BIN (target/release/tracker).
// Clients behave as browsers: they offer compression, and use it for every message if the server accepts.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readFileSync, readdirSync } from 'node:fs'
import { connect } from 'node:net'
import { loadavg } from 'node:os'
import { setTimeout as delay } from 'node:timers/promises'
import { constants, deflateRawSync, inflateRawSync } from 'node:zlib'
import { startOwnServer } from '../../browser/clients.mjs'
import { hex20, startTracker, until } from '../../browser/harness.mjs'

process.env.TRACKER_BIN ??= '../../target/release/tracker'
const CLIENTS = Number(process.env.CLIENTS ?? 5000)
const DURATION = Number(process.env.DURATION ?? 5)
const WARMUP = 2
const SYNC = { finishFlush: constants.Z_SYNC_FLUSH }

// A link takes one description and some candidates from each side.
const candidate = () => `candidate:${hex20().slice(0, 10)} 1 udp 2113937151 ${hex20().slice(0, 36)}.local 50000 typ host generation 0 network-cost 999`
const SIGNALS = [
  { type: 'offer', sdp: `v=0\r\na=fingerprint:sha-256 ${hex20().replace(/../g, '$&:')}\r\n${Array.from({ length: 9 }, candidate).join('\r\na=')}` },
  ...Array.from({ length: 4 }, () => ({ type: 'candidate', candidate: { candidate: candidate(), sdpMid: '0', sdpMLineIndex: 0 }, from: hex20() }))
]

const yWebrtc = size => ({
  library: 'y-webrtc',
  size,
  path: () => '/y-webrtc',
  hello: number => [{ type: 'subscribe', topics: [`room ${Math.floor(number / size)}`] }, { type: 'ping' }],
  message: (number, data) => ({ type: 'publish', topic: `room ${Math.floor(number / size)}`, data })
})

/** `rate` is messages sent per second, and each has `size` receivers. Every client gets one message for its `hello`. */
const LOADS = {
  'y-webrtc, one room': { ...yWebrtc(CLIENTS), rate: 2 },
  'y-webrtc, rooms of 10': { ...yWebrtc(10), rate: 500 },
  PeerJS: {
    library: 'peerjs',
    size: 1,
    rate: 2000,
    path: number => `/peerjs?key=peerjs&id=peer-${number}&token=t`,
    hello: () => [],
    message: (number, payload) => ({ type: 'CANDIDATE', dst: `peer-${(number * 7 + 1) % CLIENTS}`, payload })
  },
  'Trystero, one topic each': {
    size: 1,
    rate: 2000,
    path: () => '/trystero',
    hello: number => ['subscribe', 'publish'].map(type => ({ type, topic: `peer ${number}`, payload: '' })),
    message: (number, payload) => ({ type: 'publish', topic: `peer ${(number * 7 + 1) % CLIENTS}`, payload })
  }
}

/** A text frame, masked with zeros. */
function frame (message, compressed) {
  const text = Buffer.from(JSON.stringify(message))
  const payload = compressed ? deflateRawSync(text, SYNC).subarray(0, -4) : text
  const length = payload.length < 126 ? [0x80 | payload.length] : [0xfe, payload.length >> 8, payload.length & 255]
  return Buffer.concat([Buffer.from([compressed ? 0xc1 : 0x81, ...length, 0, 0, 0, 0]), payload])
}

/** A WebSocket that costs less than that of npm ws. It calls `onMessage` with each payload, and whether it is compressed. */
async function open (host, path, onMessage) {
  const socket = connect(Number(host.split(':')[1]), '127.0.0.1').setNoDelay()
  socket.write(`GET ${path} HTTP/1.1\r\nHost: ${host}\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n` +
    'Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\nSec-WebSocket-Extensions: permessage-deflate\r\n\r\n')
  const [first] = await once(socket, 'data')
  const end = first.indexOf('\r\n\r\n') + 4
  const head = first.toString('latin1', 0, end)
  assert.match(head, /^HTTP\/1.1 101 /)
  let rest = Buffer.alloc(0)
  const read = bytes => {
    rest = rest.length ? Buffer.concat([rest, bytes]) : bytes
    while (rest.length >= (rest[1] === 126 ? 4 : 2)) {
      const [start, length] = rest[1] === 126 ? [4, rest.readUInt16BE(2)] : [2, rest[1]]
      if (rest.length < start + length) return
      if (rest[0] === 0x89) socket.write(Buffer.from([0x8a, 0x80, 0, 0, 0, 0]))
      else onMessage(rest.subarray(start, start + length), rest[0] === 0xc1)
      rest = rest.subarray(start + length)
    }
  }
  read(first.subarray(end))
  socket.on('data', read)
  const compressed = head.includes('permessage-deflate')
  return { socket, send: message => socket.write(frame(message, compressed)) }
}

const cpuMicros = pid => readdirSync(`/proc/${pid}/task`)
  .reduce((sum, task) => sum + parseInt(readFileSync(`/proc/${pid}/task/${task}/schedstat`, 'utf8')) / 1000, 0)
const residentKiB = pid => Number(/VmRSS:\s*(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))[1])

async function measure (load, { host, pid }) {
  const clients = []
  const signals = new Set(SIGNALS.map(signal => JSON.stringify(signal)))
  let [received, expected, sent] = [0, CLIENTS, 0]
  const onMessage = (payload, compressed) => {
    // Checking all would take the generator more time than the server needs.
    if (++received <= CLIENTS || received % 97) return
    const message = JSON.parse(compressed ? inflateRawSync(payload, SYNC) : payload)
    assert.ok(signals.has(JSON.stringify(message.data ?? message.payload)), 'a message was changed')
  }
  const delivered = async () => {
    await until('all messages are delivered', () => received >= expected, 60_000)
    assert.equal(received, expected)
  }
  async function run (seconds) {
    const [start, before] = [performance.now(), sent]
    while (sent < before + seconds * load.rate) {
      const due = before + Math.min(seconds, (performance.now() - start) / 1000) * load.rate
      for (; sent < due; sent++, expected += load.size) {
        const number = sent * 31 % CLIENTS
        clients[number].send(load.message(number, SIGNALS[sent % SIGNALS.length]))
      }
      await delay(1)
    }
    await delivered()
  }
  try {
    const empty = residentKiB(pid)
    for (let first = 0; first < CLIENTS; first += 50) {
      await Promise.all(Array.from({ length: Math.min(50, CLIENTS - first) }, async (_, offset) => {
        const client = clients[first + offset] = await open(host, load.path(first + offset), onMessage)
        load.hello(first + offset).forEach(client.send)
      }))
    }
    await delivered()
    const memory = (residentKiB(pid) - empty) / CLIENTS
    await run(WARMUP)
    const [cpu, before] = [cpuMicros(pid), received]
    await run(DURATION)
    return { cpu: (cpuMicros(pid) - cpu) / (received - before), memory }
  } finally {
    for (const client of clients) client?.socket.destroy()
  }
}

async function against (load, starting) {
  const server = await starting
  return measure(load, { host: server.host ?? new URL(server.ws).host, pid: server.pid }).finally(() => server.stop())
}

console.log('| load | CPU µs per delivery: ours | own server | share | KiB per connection: ours | own server | share |')
console.log('| --- | ---: | ---: | ---: | ---: | ---: | ---: |')
for (const [name, load] of Object.entries(LOADS)) {
  const ours = await against(load, startTracker())
  const theirs = load.library && await against(load, startOwnServer(load.library))
  const cells = key => [ours[key].toFixed(1), theirs?.[key].toFixed(1), theirs && (ours[key] / theirs[key]).toFixed(2)]
  console.log(`| ${[name, ...cells('cpu'), ...cells('memory')].map(cell => cell ?? '').join(' | ')} |`)
}
console.log(`\n${CLIENTS} clients, load average ${loadavg()[0].toFixed(1)}`)
