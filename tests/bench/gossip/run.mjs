// Compares broadcasts among native peers with iroh-gossip and libp2p's gossipsub. It prints each run as JSON, and then the medians.
//
//   node tests/bench/gossip/run.mjs [OPTIONS] [easypeers] [iroh] [gossipsub] [PROGRAM[,PROGRAM]]...
//
//   --peers 100          a multiple of ten
//   --rates 2,10         broadcasts a second. Three tenths of the peers are lost at the last rate
//   --round-trips 0,50   in milliseconds. A delay needs root
//   --runs 3             odd runs kill those peers, and even runs freeze them
//   --chart FILE         draws the first round trip's medians as SVG
//
// It builds the libraries in target/gossip, and takes the tracker from `bash tests/run.sh build`. PROGRAM is a copy of
// target/gossip/release/ours from another version. Two programs with a comma between them share one room.
import { execFileSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import path from 'node:path'
import { parseArgs } from 'node:util'
import { enterNamespace, quantile } from '../browser/natives.mjs'
import { delayLoopback, disableIpv6 } from '../delay.mjs'
import { chart } from './chart.mjs'
import { PROCESSES, measure } from './room.mjs'

const CRATES = { easypeers: 'ours', iroh: 'others', gossipsub: 'others' }
const COLUMNS = ['cpuMs', 'bytes', 'packets', 'medianMs', 'p99Ms', 'slowestMs', 'missing', 'memoryMiB']
const target = path.resolve(import.meta.dirname, '../../../target')

const defaults = { peers: '100', rates: '2,10', 'round-trips': '0,50', runs: '3', chart: '' }
const options = Object.fromEntries(Object.entries(defaults).map(([name, value]) => [name, { type: 'string', default: value }]))
const { values, positionals } = parseArgs({ options, allowPositionals: true })
const [[peers], rates, roundTrips, [runs]] = [values.peers, values.rates, values['round-trips'], values.runs].map(it => it.split(',').map(Number))
const names = positionals.length ? positionals : Object.keys(CRATES)
if (peers % PROCESSES || ![peers, runs, ...rates].every(it => it > 0) || !roundTrips.every(it => it >= 0)) {
  console.error(`--peers takes a multiple of ${PROCESSES}, --runs and --rates positive numbers, and --round-trips milliseconds`)
  process.exit(2)
}

// Cargo may need the network, so it runs outside the namespace.
if (!process.env.IN_NAMESPACE) {
  for (const crate of new Set(names.map(name => CRATES[name]).filter(Boolean))) {
    execFileSync('cargo', ['build', '--release', '--target-dir', `${target}/gossip`], { cwd: path.join(import.meta.dirname, crate), stdio: 'inherit' })
  }
}
enterNamespace()

disableIpv6()

const round = value => typeof value === 'number' && !Number.isInteger(value) ? Number(value.toPrecision(3)) : value

for (const roundTripMs of roundTrips) {
  const undoDelay = roundTripMs > 0 ? await delayLoopback(roundTripMs) : null
  const results = Object.fromEntries(names.map(name => [name, []]))
  try {
    for (let run = 1; run <= runs; run++) {
      for (const name of names) {
        const [library, programs] = CRATES[name] ? [name, [`${target}/gossip/release/${CRATES[name]}`]] : ['easypeers', name.split(',')]
        const signal = run % 2 ? 'SIGKILL' : 'SIGSTOP'
        results[name].push(await measure({ library, programs, peers, rates, signal, seed: run }))
        console.error(JSON.stringify({ name, roundTripMs, signal, ...results[name].at(-1) }, (_, value) => round(value)))
      }
    }
  } finally {
    await undoDelay?.()
  }
  const median = (name, phase, column) => round(quantile(results[name].map(run => run[phase][column]), 0.5))
  console.log(`\nRound trip ${roundTripMs} ms. Costs are for one delivery, and at rest for one peer and second.\n`)
  console.log(`| phase | library | ${COLUMNS.join(' | ')} |\n| --- | --- |${' ---: |'.repeat(COLUMNS.length)}`)
  for (const phase of Object.keys(results[names[0]][0])) {
    for (const name of names) console.log(`| ${phase} | ${name} | ${COLUMNS.map(column => median(name, phase, column)).join(' | ')} |`)
  }
  if (values.chart && roundTripMs === roundTrips[0]) writeFileSync(values.chart, chart(names.filter(name => CRATES[name]), rates, median))
}
