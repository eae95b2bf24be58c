// One run on the line that lines.sh has made: measure.mjs MBIT LOSS alone|file|cubic SECONDS WAY. The namespace b sends to a.
// Prints a line of JSON for each way.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { truncateSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { chromium } from 'playwright-core'
import { stepsOf } from './steps.mjs'

const [mbit, loss, kind, seconds, way] = process.argv.slice(2).map(word => isNaN(word) ? word : Number(word))
const { lab, work, CHROMIUM = 'chromium' } = process.env
const [ORIGIN, TRACKER] = ['http://10.77.0.1:3000', 'ws://10.77.0.1:3000']
const UNRELIABLE = { ordered: false, maxRetransmits: 0 }

/** For windows to open and hot code to be compiled. It is not measured. */
const WARM_UP = 3000

const stops = []

function nodeIn (space, args, stdio) {
  const child = spawn('ip', ['netns', 'exec', `${lab}-${space}`, process.execPath, ...args], { stdio })
  stops.push(() => child.kill() && once(child, 'exit'))
  return child
}

/** An end is a function that runs a step there. */
const ends = {
  async page (space) {
    const executablePath = path.join(work, `chromium-${space}`)
    writeFileSync(executablePath, `#!/bin/sh\nexec ip netns exec ${lab}-${space} ${CHROMIUM} "$@"\n`, { mode: 0o755 })
    // Nothing answers mDNS here.
    const browser = await chromium.launch({ executablePath, args: ['--disable-gpu', '--disable-features=WebRtcHideLocalIpsWithMdns'] })
    stops.push(() => browser.close())
    const page = await browser.newPage({ bypassCSP: true })
    await page.route('**/package/*', route => route.fulfill({ path: path.join(work, new URL(route.request().url()).pathname) }))
    await page.goto(`${ORIGIN}/healthz`)
    await page.evaluate(`import('/package/easypeers.mjs').then(it => { globalThis.steps = (${stepsOf})(it.default, '${TRACKER}') })`)
    return (...step) => page.evaluate(([name, ...values]) => globalThis.steps[name](...values), step)
  },

  native: space => inProcess(space, 'native'),
  Firefox: space => inProcess(space, 'Firefox')
}

async function inProcess (space, name) {
  const args = [fileURLToPath(new URL('end.mjs', import.meta.url)), name, path.join(work, 'package'), TRACKER]
  const child = nodeIn(space, args, ['ignore', 2, 2, 'ipc'])
  const ended = new AbortController()
  child.on('exit', () => ended.abort())
  await once(child, 'message', ended)
  return async (...step) => {
    child.send(step)
    return (await once(child, 'message', ended))[0].result
  }
}

async function join (sender, receiver, name) {
  await receiver('join', name)
  await sender('join', name)
}

async function connect (sender, receiver, name, options) {
  const offer = await sender('describe', name, options)
  await sender('describe', name, options, await receiver('describe', name, options, offer))
}

const linked = all => Promise.all(all.map(end => end('linked')))

/** All ways at once. `way` is the kind of page. */
async function alone () {
  const from = { [way]: await ends[way]('b'), native: await ends.native('b') }
  const to = { [way]: await ends[way]('a'), native: await ends.native('a') }
  const ways = [[way, way], ['native', 'native'], ['native', way], [way, 'native']].flatMap(([sender, receiver]) =>
    ['everybody', 'one'].map(whom => ({ sender, receiver, name: `${sender} to ${receiver}, to ${whom}`, isToOne: whom === 'one' })))
  for (const { sender, receiver, name } of ways) await join(from[sender], to[receiver], name)
  for (const [name, options] of [['a bare reliable channel', {}], ['a bare unreliable channel', UNRELIABLE]]) {
    await connect(from[way], to[way], name, options)
    ways.push({ sender: way, receiver: way, name })
  }
  await linked([...Object.values(from), ...Object.values(to)])
  for (const { sender, name, isToOne } of ways) await from[sender]('play', name, isToOne)
  await sleep(WARM_UP)
  const watch = ([kind, end]) => end('watch', ways.filter(({ receiver }) => receiver === kind).map(({ name }) => name), seconds)
  return (await Promise.all(Object.entries(to).map(watch))).flat()
}

/** Starts positions and a file along one way, and resolves to their receiver. Bare positions have a connection of their own. */
async function withFile () {
  const [sender, receiver] = [await ends[way === 'native' ? 'native' : 'page']('b'), await ends.page('a')]
  const isBare = way.startsWith('bare-')
  const carriers = isBare ? Array.from({ length: Number(way.slice(5)) }, (_, at) => `file ${at}`) : [way]
  if (isBare) await Promise.all([way, ...carriers].map(name => connect(sender, receiver, name, name === way ? UNRELIABLE : {})))
  else await join(sender, receiver, way)
  await linked([sender, receiver])
  await sender('play', way)
  const file = path.join(work, 'file')
  writeFileSync(file, '')
  truncateSync(file, 1e9)
  for (const name of carriers) await sender('flood', name, way === 'native' ? file : undefined)
  await receiver('fileBegun')
  await sleep(WARM_UP)
  return receiver
}

const file = async () => (await withFile())('watch', [way], seconds)

/** A flow that never runs out of data joins the file. */
async function cubic () {
  const receiver = await withFile()
  const count = `let bytes = 0
    net.createServer(socket => socket.on('data', data => { bytes += data.length })).listen(4000, '10.77.0.1', () => process.send(0))
    process.on('message', () => process.send(bytes))`
  const counter = nodeIn('a', ['-e', count], ['ignore', 2, 2, 'ipc'])
  await once(counter, 'message')
  nodeIn('b', ['-e', "fs.createReadStream('/dev/zero').pipe(net.connect(4000, '10.77.0.1')).on('error', () => {})"], ['ignore', 2, 2])
  const arrived = async () => {
    counter.send('')
    return (await once(counter, 'message'))[0]
  }
  await sleep(WARM_UP)
  const [start, before] = [Date.now(), await arrived()]
  const [result] = await receiver('watch', [way], seconds)
  return [{ ...result, tcp: (await arrived() - before) / (Date.now() - start) / 1000 }]
}

try {
  for (const result of await { alone, file, cubic }[kind]()) console.log(JSON.stringify({ kind, mbit, loss, isFirefox: way === 'Firefox', ...result }))
} finally {
  await Promise.all(stops.toReversed().map(stop => stop()))
}
