// The measurements of run.sh, which starts this program in the tracker's namespace. It prints a table of medians in seconds.
import { execFileSync, spawn } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { startStandIn, until } from '../../browser/harness.mjs'
import { importLibrary, modules } from '../../browser/libraries.mjs'

const { values: options, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    rounds: { type: 'string', default: '5' },
    members: { type: 'string', default: '2' },
    libraries: { type: 'string', default: 'easypeers,trystero,server' },
    foreign: { type: 'boolean' },
    'host-timeout': { type: 'string' }
  }
})
const { lab, work, BIN } = process.env
const HUB = '10.77.0.1'

/** The lengths of a sleep and of an outage in seconds, one for each round. */
const SLEEPS = [3, 7, 12, 25, 45]
const OUTAGES = [15, 30, 45, 60, 130]

const [{ chromium }, { build }, { WebSocketServer }] = await Promise.all(['playwright-core', 'esbuild', 'ws'].map(importLibrary))
const { outputFiles: [trystero] } = await build({
  stdin: { contents: "export * from '@trystero-p2p/torrent'", resolveDir: modules }, bundle: true, globalName: 'Trystero', write: false
})

if (options.foreign) await startStandIn(undefined, { host: HUB, port: 3002 })

// The simplest alternative: a server that has the room's state itself, and sends no heartbeats.
const rooms = new Map()
new WebSocketServer({ host: HUB, port: 3001 }).on('connection', (socket, request) => {
  rooms.set(socket, request.url)
  socket.on('error', () => {}).on('close', () => {
    rooms.delete(socket)
    for (const [other, room] of rooms) if (room === request.url) other.send('leave')
  })
  socket.send('state')
})

/** These run in a tab. Each resolves when the tab has the room's state, and sets `recoveredAt` when the tab can go on without the first member. */
const JOIN = {
  async easypeers ({ hub, topic, isFirst, hostTimeout }) {
    const peer = window.peer = new window.Easypeers(topic, { trackers: `ws://${hub}:3000`, iceServers: [], hostTimeout })
    peer.handle('ping', () => 'pong')
    const state = peer.state('game')
    await state.loaded
    if (isFirst) state.set('level', 1)
    if (state.get('level') !== 1) throw new Error('the state is missing')
    const first = peer.host
    const check = () => {
      const isListed = peer.members().some(member => member.address === first)
      if (peer.host && peer.host !== first && !isListed) window.recoveredAt ??= Date.now()
    }
    peer.on('leave', check).on('host', check)
  },
  trystero: ({ hub, topic, isFirst }) => new Promise(resolve => {
    const room = window.Trystero.joinRoom({ appId: 'healing', relayConfig: { urls: [`ws://${hub}:3000`] }, rtcConfig: { iceServers: [] } }, topic)
    const state = room.makeAction('state', { onMessage: resolve })
    room.onPeerJoin = target => state.send({ level: 1 }, { target })
    room.onPeerLeave = () => { window.recoveredAt ??= Date.now() }
    if (isFirst) resolve()
  }),
  server: ({ hub, topic }) => new Promise(resolve => {
    new WebSocket(`ws://${hub}:3001/${topic}`).onmessage = ({ data }) => {
      if (data === 'leave') window.recoveredAt ??= Date.now()
      resolve()
    }
  })
}

/** Sends a signal to everything that runs on one side. */
function signal (side, name) {
  for (const pid of execFileSync('ip', ['netns', 'pids', `${lab}-${side}`], { encoding: 'utf8' }).match(/\d+/g) ?? []) {
    try {
      process.kill(Number(pid), name)
    } catch (error) {
      if (error.code !== 'ESRCH') throw error
    }
  }
}

const launch = side => chromium.launch({
  executablePath: `${work}/chromium-${side}`,
  args: ['--disable-gpu', '--disable-background-networking', '--disable-features=WebRtcHideLocalIpsWithMdns', `--unsafely-treat-insecure-origin-as-secure=http://${HUB}:3000`]
})

/** Opens a tab for each of these sides in turn, and lets it join. Returns the tabs, and how long the last one took. */
async function openRoom (library, sides) {
  const browsers = { far: await launch('far'), near: await launch('near') }
  const [tabs, topic] = [[], randomUUID()]
  let joinTime
  for (const side of sides) {
    const tab = await browsers[side].newPage({ bypassCSP: true })
    await tab.goto(`http://${HUB}:3000/healthz`)
    if (library === 'trystero') await tab.addScriptTag({ content: trystero.text })
    if (library === 'easypeers') await tab.evaluate(async () => { window.Easypeers = (await import('/easypeers.mjs')).default })
    await sleep(1000)
    const began = Date.now()
    await tab.evaluate(JOIN[library], { hub: HUB, topic, isFirst: tabs.length === 0, hostTimeout: Number(options['host-timeout']) || undefined })
    joinTime = Date.now() - began
    tabs.push(tab)
  }
  return { tabs, joinTime }
}

const guests = () => Array(Number(options.members) - 1).fill('near')

/** Lets the mishap fall at a random point between two probes. */
const settle = () => sleep(5000 + 5000 * Math.random())

async function loseHost (library, name) {
  const { tabs } = await openRoom(library, ['far', ...guests()])
  await settle()
  const began = Date.now()
  signal('far', name)
  const times = tabs.slice(1).map(tab => until('the next host', () => tab.evaluate(() => window.recoveredAt)))
  return Math.max(...await Promise.all(times)) - began
}

function startProcess (side, topic) {
  const child = spawn('ip', ['netns', 'exec', `${lab}-${side}`, `${BIN}/peer`, topic, '--json', '--tracker', `ws://${HUB}:${options.foreign ? 3002 : 3000}`], { stdio: ['pipe', 'pipe', 'ignore'] })
  const peer = { members: 0, lines: new Set(), say: line => child.stdin.write(`${line}\n`) }
  child.stdin.on('error', () => {})
  createInterface({ input: child.stdout }).on('line', line => {
    const { event, data } = JSON.parse(line)
    peer.members += { join: 1, leave: -1 }[event] ?? 0
    if (event === 'message') peer.lines.add(data)
  })
  return peer
}

/** Each part returns milliseconds. */
const PARTS = {
  /** Until a newcomer has the room's state. */
  join: async library => (await openRoom(library, [...guests(), 'far'])).joinTime,

  /** The host's browser is killed, and its system closes its sockets. Until all others have `leave` and a new host. */
  crash: library => loseHost(library, 'SIGKILL'),

  /** The same if the browser is stopped, so that its sockets stay open. */
  freeze: library => loseHost(library, 'SIGSTOP'),

  /** A guest's browser is stopped for a while. From its waking until the host has answered its request. */
  async wake (library, round) {
    const { tabs } = await openRoom(library, [...guests(), 'far'])
    await settle()
    signal('far', 'SIGSTOP')
    await sleep(1000 * SLEEPS[round % SLEEPS.length])
    const began = Date.now()
    signal('far', 'SIGCONT')
    await until('an answer', () => tabs.at(-1).evaluate(() => window.peer.request('host', 'ping').catch(() => false)))
    return Date.now() - began
  },

  /** Half of 16 native peers lose their uplink. From its return until all lists are whole and a line of each half has reached everybody. */
  async split (_, round) {
    const [peers, topic] = [[], randomUUID()]
    while (peers.length < 16) {
      peers.push(startProcess(['far', 'near'][peers.length % 2], topic))
      await sleep(500)
    }
    const whole = () => until('whole lists', () => peers.every(peer => peer.members === peers.length - 1), 300_000)
    await whole()
    await settle()
    const chain = (hook, match) => `chain ${hook} { type filter hook ${hook} priority 0; ${match} "to-far" drop; }`
    execFileSync('nft', [`table inet outage { ${chain('prerouting', 'iifname')}; ${chain('postrouting', 'oifname')}; }`])
    await sleep(1000 * OUTAGES[round % OUTAGES.length])
    const began = Date.now()
    execFileSync('nft', ['delete table inet outage'])
    await whole()
    peers.slice(0, 2).forEach((peer, number) => peer.say(`from ${number}`))
    await until('the lines', () => peers.every((peer, at) => [0, 1].every(number => number === at || peer.lines.has(`from ${number}`))), 300_000)
    return Date.now() - began
  }
}

// A tracker that has just started makes the first room wait.
await sleep(6000)
console.log('| part | library | median | all rounds |\n| --- | --- | ---: | --- |')
for (const part of positionals.length > 0 ? positionals : Object.keys(PARTS)) {
  const libraries = ['wake', 'split'].includes(part) ? ['easypeers'] : options.libraries.split(',')
  // The server has no heartbeat, so it never notices a freeze.
  const times = new Map(libraries.filter(it => part !== 'freeze' || it !== 'server').map(it => [it, []]))
  for (let round = 0; round < Number(options.rounds); round++) {
    for (const [library, measured] of times) {
      measured.push(await PARTS[part](library, round) / 1000)
      for (const side of ['far', 'near']) signal(side, 'SIGKILL')
    }
  }
  for (const [library, measured] of times) {
    const median = measured.toSorted((a, b) => a - b)[measured.length >> 1]
    console.log(`| ${part} | ${library} | ${median.toFixed(2)} | ${measured.map(it => it.toFixed(2)).join(', ')} |`)
  }
}
process.exit()
