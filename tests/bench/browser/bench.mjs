// What messages cost beside Trystero and y-webrtc in pages, and p2pt in Node. The libraries take turns, so a machine whose speed
// changes slows all alike. They use only our tracker on loopback, and no ICE server. Not part of the tests.
import { execFileSync } from 'node:child_process'
import { cpSync, existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { delayLoopback, disableIpv6 } from '../delay.mjs'
import { enterNamespace } from './natives.mjs'
import { channels, documents } from './rows/apps.mjs'
import { crash, room, rowOf } from './rows/busy.mjs'
import { chart } from './rows/chart.mjs'
import { native, node } from './rows/processes.mjs'
import { median, pair, serve } from './rows/rooms.mjs'
import { Lab } from '../../browser/harness.mjs'

const RATES = [2, 5, 10, 20]

/** What is set up together. Filling a large room takes long, so those run in every third round. */
const SCENES = [
  { rows: ['join', 'round-trip', 'direct', 'broadcast', 'bulk'], measure: pair },
  { rows: ['room8'], measure: room(8, [30]) },
  { rows: ['latest8'], measure: room(8, [30], undefined, { latest: true, isLinked: true }) },
  { rows: ['room20'], measure: room(20, RATES, [30, 40, 60]), every: 3 },
  { rows: ['cursors20'], measure: room(20, [30], undefined, { latest: true, senders: 3 }), every: 3 },
  { rows: ['pointers25'], measure: room(25, [60], undefined, { latest: true }), every: 3 },
  { rows: ['linked20'], measure: room(20, [2], undefined, { isLinked: true }), every: 3 },
  { rows: ['room40'], measure: room(40, [], [1, 2, 5, 10, 20]), every: 3 },
  { rows: ['crash20'], measure: crash(20), every: 3 },
  { rows: ['burst', 'leave'], measure: channels },
  { rows: ['yjs5'], measure: documents(5) },
  { rows: ['yjs20'], measure: documents(20), every: 3 },
  { rows: ['node'], measure: node },
  { rows: ['native'], measure: native }
]
const ROWS = SCENES.flatMap(({ rows }) => rows)

const USAGE = `usage: node bench.mjs [OPTION...] [ROW...]

Prints a Markdown table of medians. Rows: ${ROWS.join(', ')}. Default: all.

  --rounds N       default 3
  --round-trip MS  delays all packets, in a network namespace. It needs root, and the programs of "bash tests/run.sh build"
  --slowest        prints the highest figure of all rounds in place of the median
  --seconds N      how long a row sends; default 3. A room warms up for 10 and is measured for 10, or both for N
  --rates N,N      values a second from each page of a room, in place of the usual ones
  --chart FILE     draws the CPU time of room20 as SVG
  --package DIR    our package; default tracker/web/pkg, which "bash deploy/wasm.sh" builds
  --programs DIR   where libeasypeers_node.so and mesh-bench are; by default, cargo builds them in target/release
  --other REV|DIR  another column: the package of a commit, or one in a folder. The rows node and native need a folder with
                   easypeers.node and mesh-bench in it
  --alone          leaves out Trystero, y-webrtc and p2pt
  --profile DIR    writes CPU profiles of our pages, which slows them. "bash deploy/wasm.sh names" builds a package with names`

const root = fileURLToPath(new URL('../../..', import.meta.url))

function readArguments () {
  const text = { type: 'string' }
  const flag = { type: 'boolean' }
  const options = { rounds: text, 'round-trip': text, seconds: text, rates: text, chart: text, package: text, programs: text, other: text, profile: text, alone: flag, slowest: flag, help: flag }
  const { values, positionals } = parseArgs({ options, allowPositionals: true })
  const unknown = positionals.find(row => !ROWS.includes(row))
  if (unknown) throw new Error(`there is no row "${unknown}"`)
  const [rounds, seconds] = [Number(values.rounds ?? 3), Number(values.seconds ?? 3)]
  if (!(rounds >= 1 && seconds > 0)) throw new Error('--rounds and --seconds take numbers above 0')
  const roundTripMs = Number(values['round-trip'] ?? 0)
  if (!(roundTripMs >= 0)) throw new Error('--round-trip takes milliseconds')
  const rates = values.rates?.split(',').map(Number)
  if (rates?.some(rate => !(rate > 0))) throw new Error('--rates takes numbers above 0, such as 5,20')
  return { ...values, rounds, roundTripMs, seconds, roomSeconds: Number(values.seconds ?? 10), rates, rows: positionals.length > 0 ? positionals : ROWS }
}

const cargo = (...args) => execFileSync('cargo', ['build', '--workspace', ...args], { cwd: root, stdio: ['ignore', 2, 2] })

/** A copy of our package, with the native programs if a row needs them. */
function ourPackage (folder, { rows, programs, package: built = path.join(root, 'tracker/web/pkg') }) {
  cpSync(built, folder, { recursive: true })
  // Node looks for the addon in the package of this name.
  writeFileSync(path.join(folder, 'package.json'), JSON.stringify({ name: 'easypeers', exports: { './*': './*' } }))
  for (const [row, file, name] of [['node', 'libeasypeers_node.so', 'easypeers.node'], ['native', 'mesh-bench', 'mesh-bench']]) {
    if (!rows.includes(row)) continue
    if (!programs) cargo('--release', '--lib', '--features', 'e2e/tools', '--bin', 'mesh-bench')
    cpSync(path.join(programs ?? path.join(root, 'target/release'), file), path.join(folder, name))
  }
  return folder
}

function otherPackage (folder, other) {
  if (existsSync(other)) return path.resolve(other)
  mkdirSync(folder)
  const input = execFileSync('git', ['archive', `${other}:tracker/web/pkg`], { cwd: root, maxBuffer: 2 ** 26 })
  execFileSync('tar', ['-x', '-C', folder], { input })
  return folder
}

/** `figures` has for each row, and in it for each column, the value of each round. */
function table (columns, figures, { slowest }) {
  const summary = slowest ? values => Math.max(...values) : median
  const shown = value => Number.isFinite(value) ? value.toLocaleString('en', value < 100 ? { maximumSignificantDigits: 3 } : { maximumFractionDigits: 0 }) : ''
  const others = columns.slice(1)
  const head = ['work', ...columns.map(({ name }) => name), ...others.map(({ name }) => `ratio to ${name}`)]
  const rows = Object.entries(figures).map(([work, values]) => {
    const [ours, ...rest] = columns.map(({ id }) => summary(values[id] ?? []))
    return [work, ...[ours, ...rest, ...rest.map(other => ours / other)].map(shown)]
  })
  return [head, head.map((_, at) => at === 0 ? '---' : '---:'), ...rows].map(cells => `| ${cells.join(' | ')} |`).join('\n')
}

function draw (columns, figures, { rates = RATES }) {
  const point = (id, hertz) => [hertz, median(figures[rowOf(20, hertz, 'CPU per broadcast, ms')]?.[id] ?? [])]
  const lines = columns.map(({ id, name }) => ({ name: name.split(',')[0], points: rates.map(hertz => point(id, hertz)) }))
  if (lines.some(({ points }) => points.some(([, ms]) => ms === undefined))) throw new Error('--chart needs all figures of the row room20')
  return chart('20 pages: CPU time of the whole browser for one broadcast, in ms', 'values that each page sends in a second', lines)
}

async function measureAll (lab, columns, settings) {
  const site = await serve(columns)
  const figures = {}
  for (const { rows, measure, every = 1 } of SCENES.filter(({ rows }) => rows.some(row => settings.rows.includes(row)))) {
    for (let round = 0; round < settings.rounds; round += every) {
      for (const column of round % 2 ? columns.toReversed() : columns) {
        const start = performance.now()
        const profile = column === columns[0] && settings.profile
        const results = await measure({ ...settings, lab, site, column, profile, row: rows[0] }).catch(error => {
          // The other figures are still worth having.
          console.error(error)
          process.exitCode = 1
          return {}
        })
        await Promise.all(lab.pages.splice(0).map(page => page.close()))
        for (const [work, value] of Object.entries(results)) ((figures[work] ??= {})[column.id] ??= []).push(value)
        const names = rows.filter(row => settings.rows.includes(row)).join(', ')
        console.error(`${names}; round ${round + 1}; ${column.name}: ${Math.round((performance.now() - start) / 1000)} s`)
      }
    }
  }
  return figures
}

let settings
try {
  settings = readArguments()
} catch (error) {
  console.error(`${error.message}\n\n${USAGE}`)
  process.exit(2)
}
if (settings.help) {
  console.log(USAGE)
  process.exit()
}
if (settings.roundTripMs > 0) {
  enterNamespace()
  disableIpv6()
}
const undoDelay = settings.roundTripMs > 0 ? await delayLoopback(settings.roundTripMs) : null
const folder = mkdtempSync(path.join(tmpdir(), 'easypeers-bench-'))
const lab = new Lab()
try {
  const columns = [{ id: 'ours', name: 'Easypeers', package: ourPackage(path.join(folder, 'ours'), settings) }]
  if (!settings.alone) columns.push({ id: 'trystero', name: 'Trystero, y-webrtc or p2pt' })
  if (settings.other) columns.push({ id: 'other', name: path.basename(settings.other), package: otherPackage(path.join(folder, 'other'), settings.other) })
  // The tracker's speed is in no row.
  if (!process.env.TRACKER_BIN && !existsSync(path.join(root, 'target/debug/tracker'))) cargo('--bin', 'tracker')
  await lab.start()
  const figures = await measureAll(lab, columns, settings)
  console.log(table(columns, figures, settings))
  if (settings.chart) writeFileSync(settings.chart, draw(columns, figures, settings))
} finally {
  await lab.stop()
  await undoDelay?.()
  rmSync(folder, { recursive: true })
}
