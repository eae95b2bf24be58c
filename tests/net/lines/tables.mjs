// Prints the results of lines.sh as Markdown tables: tables.mjs RESULTS [DOCUMENT]. With a document, the tables also replace what is
// between its marks, and there our ways of sending positions share one row of ranges.
import { readFileSync, writeFileSync } from 'node:fs'

const [file, document] = process.argv.slice(2)
const results = readFileSync(file, 'utf8').split('\n').filter(Boolean).map(line => JSON.parse(line))

const MARKS = ['<!-- lines -->\n', '<!-- /lines -->']

/** The least rate of a file, as a multiple of that of one bare connection, by the loss in percent. */
const GAINS = { 0.1: 3, 1: 7 }

/** What TCP alone gets of each Mbit/s, in MB/s. */
const TCP = 1448 / 1514 / 8

const mark = (text, isMissed) => isMissed ? `**${text}**` : String(text)
const isBare = ({ way }) => way.includes('bare')
const beside = (run, way) => results.find(it => it.way === way && ['kind', 'mbit', 'loss', 'isFirefox'].every(name => it[name] === run[name]))
const lineOf = ({ mbit, loss }) => `${mbit} Mbit/s, ${loss} %`
const senderOf = ({ way }) => ({ page: 'a page', native: 'a native peer', 'bare-1': '1 bare connection' })[way] ?? `${way.slice(5)} bare connections`

const tables = {
  alone: ['Positions alone', ['loss', 'way', 'age, median', '99 %', 'of a bare unreliable channel', 'freezes'], run => {
    const bare = beside(run, 'a bare unreliable channel')
    const ratio = run.p99 / bare.p99
    return [`${run.loss} %${run.isFirefox ? ', Firefox' : ''}`, run.way, run.median, run.p99, mark(ratio.toFixed(2), !isBare(run) && ratio > 1.1),
      mark(run.freezes, !isBare(run) && run.freezes > bare.freezes + 2)]
  }],
  file: ['Positions next to a file', ['line', 'from', 'MB/s', 'of one bare connection', 'age, median', '99 %'], run => {
    const gain = run.rate / beside(run, 'bare-1')?.rate
    const [median, p99] = isBare(run) ? [] : run.mbit <= 5 ? [100, 200] : [149]
    return [lineOf(run), senderOf(run), run.rate.toFixed(2), isNaN(gain) ? '' : mark(gain.toFixed(1), !isBare(run) && gain < GAINS[run.loss]),
      mark(run.median, run.median > median), mark(run.p99, run.p99 > p99)]
  }],
  cubic: ['TCP with Cubic next to a file for a page', ['line', 'from', 'file, MB/s', 'TCP, MB/s', 'of the line'], run => {
    const share = run.tcp / (TCP * run.mbit)
    return [lineOf(run), senderOf(run), run.rate.toFixed(2), run.tcp.toFixed(2), mark(share.toFixed(2), share < 0.25)]
  }]
}

/** The lowest and the highest of these cells, which keep their marks. */
function range (cells) {
  const value = cell => Number(cell.replaceAll('*', ''))
  const sorted = cells.map(String).sort((a, b) => value(a) - value(b))
  return sorted[0] === sorted.at(-1) ? sorted[0] : `${sorted[0]} to ${sorted.at(-1)}`
}

/** Merges the rows of our own ways, for each loss. */
function summarise (rows) {
  return [...new Set(rows.map(([loss]) => loss))].flatMap(loss => {
    const group = rows.filter(row => row[0] === loss)
    const bare = group.filter(([, way]) => isBare({ way }))
    const ours = group.filter(row => !bare.includes(row)).map(row => row.slice(2))
    return ours.length === 0 ? bare : [[loss, 'Easypeers', ...ours[0].map((_, at) => range(ours.map(row => row[at])))], ...bare]
  })
}

function render ({ withRanges }) {
  let text = ''
  for (const [kind, [title, columns, cells]] of Object.entries(tables)) {
    const all = results.filter(run => run.kind === kind).map(cells)
    const rows = withRanges && kind === 'alone' ? summarise(all) : all
    const lines = [columns, columns.map((_, at) => at < 2 ? '---' : '---:'), ...rows].map(row => `| ${row.join(' | ')} |\n`)
    if (rows.length > 0) text += `### ${title}\n\n${lines.join('')}\n`
  }
  return text
}

process.stdout.write(render({ withRanges: false }))

if (document) {
  const [before, rest] = readFileSync(document, 'utf8').split(MARKS[0])
  const head = `Measured on ${new Date().toISOString().slice(0, 10)}.\n\n`
  writeFileSync(document, before + MARKS[0] + head + render({ withRanges: true }) + rest.slice(rest.indexOf(MARKS[1])))
}
