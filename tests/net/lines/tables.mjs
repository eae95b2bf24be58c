// Prints the results of lines.sh as Markdown tables: tables.mjs RESULTS [DOCUMENT]. With a document, the tables also replace what is
// between its marks, condensed into ranges.
import { readFileSync } from 'node:fs'
import { merge, replaceSection, table } from '../document.mjs'

const [file, document] = process.argv.slice(2)
const results = readFileSync(file, 'utf8').split('\n').filter(Boolean).map(line => JSON.parse(line))

/** The least rate of a file, as a multiple of that of one bare connection, by the loss in percent. */
const GAINS = { 0.1: 3, 1: 7 }

/** What TCP alone gets of each Mbit/s, in MB/s. */
const TCP = 1448 / 1514 / 8

const mark = (text, isMissed) => isMissed ? `**${text}**` : String(text)
const isBare = ({ way }) => way.includes('bare')
const beside = (run, way) => results.find(it => it.way === way && ['kind', 'mbit', 'loss', 'isFirefox'].every(name => it[name] === run[name]))
const lineOf = ({ mbit, loss }) => `${mbit} Mbit/s, ${loss} %`
const senderOf = ({ way }) => ({ page: 'a browser', native: 'a native peer', 'bare-1': '1 bare connection' })[way] ?? `${way.slice(5)} bare connections`

const tables = {
  alone: ['Positions alone', ['loss', 'way', 'age, median', '99 %', 'of a bare unreliable channel', 'freezes'], run => {
    const bare = beside(run, 'a bare unreliable channel')
    const ratio = run.p99 / bare.p99
    return [`${run.loss} %${run.isFirefox ? ', Firefox' : ''}`, run.way, run.median, run.p99, mark(ratio.toFixed(2), !isBare(run) && ratio > 1.1),
      mark(run.freezes, !isBare(run) && run.freezes > bare.freezes + 2)]
  }],
  file: ['Positions next to a file', ['network', 'from', 'MB/s', 'of one bare connection', 'age, median', '99 %'], run => {
    const gain = run.rate / beside(run, 'bare-1')?.rate
    const [median, p99] = isBare(run) ? [] : run.mbit <= 5 ? [100, 200] : [149]
    return [lineOf(run), senderOf(run), run.rate.toFixed(2), isNaN(gain) ? '' : mark(gain.toFixed(1), !isBare(run) && gain < GAINS[run.loss]),
      mark(run.median, run.median > median), mark(run.p99, run.p99 > p99)]
  }],
  cubic: ['TCP with Cubic next to a file for a browser', ['network', 'from', 'file, MB/s', 'TCP, MB/s', "TCP's share"], run => {
    const share = run.tcp / (TCP * run.mbit)
    return [lineOf(run), senderOf(run), run.rate.toFixed(2), run.tcp.toFixed(2), mark(share.toFixed(2), share < 0.25)]
  }]
}

const rowsOf = kind => results.filter(run => run.kind === kind).map(tables[kind][2])

/** One row for each loss and way, in which all our ways count as one, and Firefox is not told from Chromium. */
function condensePositions ([title, columns], rows) {
  const named = rows.map(([loss, way, ...figures]) => [loss.replace(', Firefox', ''), isBare({ way }) ? way : 'Easypeers', ...figures])
  return table(title, columns, merge(named, 2), 2)
}

/** One row for each network, over our two kinds of sender. */
function condenseFiles ([title, columns], rows) {
  const withoutSender = ([network, , ...rest]) => [network, ...rest]
  const ours = rows.filter(([, way]) => !isBare({ way }))
  return table(title, withoutSender(columns), merge(ours.map(withoutSender), 1), 1)
}

const kinds = Object.keys(tables)
process.stdout.write(kinds.map(kind => table(tables[kind][0], tables[kind][1], rowsOf(kind), 2)).join(''))

if (document) {
  const condensed = kinds.map(kind => (kind === 'alone' ? condensePositions : condenseFiles)(tables[kind], rowsOf(kind)))
  replaceSection(document, 'lines', condensed.join(''))
}
