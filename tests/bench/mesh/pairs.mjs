// Compares the CPU time for a message of two builds of mesh-bench. They take turns in many short runs, so a machine whose speed
// changes slows both alike.
//
// Usage: node tests/bench/mesh/pairs.mjs OLD NEW [PAIRS]
import assert from 'node:assert'
import { execFileSync } from 'node:child_process'

const KINDS = ['broadcast of 200 bytes', 'broadcast of 64 KiB', 'direct message of 200 bytes']
const [before, after, count = 31] = process.argv.slice(2)
if (!after || !(count >= 1)) {
  console.error('usage: node pairs.mjs OLD NEW [PAIRS]')
  process.exit(2)
}

/** Microseconds for a message of each kind. */
function run (program) {
  const output = execFileSync(program, ['--joins=1', '--small=5000', '--large=1000', '--direct=2000'], { encoding: 'utf8' })
  const times = [...output.matchAll(/(\d+) us of CPU/g)].map(([, time]) => Number(time))
  assert.equal(times.length, KINDS.length, `${program} does not measure all kinds:\n${output}`)
  return times
}

const quantile = (values, part) => values.toSorted((a, b) => a - b)[Math.round((values.length - 1) * part)]
const pairs = Array.from({ length: count }, (_, at) => at % 2 ? [before, after].map(run) : [after, before].map(run).reverse())

console.log('| | old | new | ratio | middle half of the ratios |\n| --- | ---: | ---: | ---: | --- |')
for (const [at, kind] of KINDS.entries()) {
  const [old, now] = [0, 1].map(side => quantile(pairs.map(pair => pair[side][at]), 0.5))
  const ratios = pairs.map(pair => pair[1][at] / pair[0][at])
  const [low, median, high] = [0.25, 0.5, 0.75].map(part => quantile(ratios, part).toFixed(2))
  console.log(`| ${kind} | ${old} µs | ${now} µs | ${median} | ${low} to ${high} |`)
}
