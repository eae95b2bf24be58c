// Prints the results of run.sh as Markdown tables: table.mjs RESULTS. Results are JSON objects, one a line,
// each with its table, row and column.
// Fails if anything did not arrive, arrived twice or was damaged, or if joining took too many round trips.
// With --untimed after RESULTS, the time of a join does not count.
import { readFileSync } from 'node:fs'

const [file, option] = process.argv.slice(2)
const results = readFileSync(file, 'utf8').trim().split('\n').map(line => JSON.parse(line))

const unique = values => [...new Set(values)]
const sum = counts => Object.values(counts).reduce((a, b) => a + b, 0)
const median = values => values.toSorted((a, b) => a - b)[values.length >> 1]
const rate = (bytes, seconds) => `${(bytes / seconds / 1e6).toFixed(bytes / seconds < 1e7 ? 2 : 1)} MB/s`

const complete = ({ count, joined, received }) =>
  joined && received && received.arrived === count && !received.twice && !received.damaged

function cell (runs) {
  const run = runs.at(-1)
  const { mode, bytes, count, joined, sent, received } = run
  if (mode === 'reference') return sent ? rate(bytes * count, sent.seconds) : 'not in 60 s'
  if (!joined) return 'no link'
  if (!sent || !received) return 'failed'
  if (mode === 'join') return `${median(runs.map(run => run.joined?.join_ms ?? Infinity))} ms`
  const { arrived, seconds, delay_ms: delay } = received
  const share = complete(run) ? '' : `**${arrived} of ${count}**, `
  if (!arrived && count) return `**0 of ${count}**`
  if (mode === 'latency') return `${share}${delay.p50?.toFixed()} / ${delay.p99?.toFixed()} ms`
  if (mode === 'hello') return `${share}${joined.join_ms} ms`
  if (mode === 'small') return `${share}${seconds.toFixed(1)} s`
  // By receipts where there are any: until then the sender does not know.
  return share + rate(bytes * arrived, mode === 'direct' ? sent.seconds : seconds)
}

let text = ''
for (const table of unique(results.map(result => result.table))) {
  const inTable = results.filter(result => result.table === table)
  const columns = unique(inTable.map(result => result.column))
  const line = cells => `| ${cells.join(' | ')} |\n`
  text += `### ${table}\n\n` + line(['', ...columns]) + line(Array(columns.length + 1).fill('---'))
  for (const row of unique(inTable.map(result => result.row))) {
    text += line([row, ...columns.map(column => {
      const runs = inTable.filter(result => result.row === row && result.column === column)
      return runs.length ? cell(runs) : ''
    })])
  }
  text += '\n'
}
process.stdout.write(text)

// Joining takes 10 round trips. On a path this long, the others are slack for what a busy machine adds.
const [LONG, TRIPS] = [300, 12]
const isSlow = ({ mode, row, joined }) => option !== '--untimed' && mode === 'join' && parseInt(row) >= LONG && joined?.join_ms > TRIPS * parseInt(row)
for (const { row, joined } of results.filter(isSlow)) {
  process.stderr.write(`${row}: joining took ${joined.join_ms} ms, more than ${TRIPS} round trips\n`)
}
const isGood = result => result.mode === 'reference' || complete(result) && !isSlow(result)
process.exitCode = results.every(isGood) ? 0 : 1
