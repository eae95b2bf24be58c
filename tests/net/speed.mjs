// Prints the results of speed.sh as Markdown tables: speed.mjs RESULTS [DOCUMENT]. With a document, the tables also replace
// what is between its marks, condensed into ranges. Fails if something did not arrive, or QUIC was on and carried nothing.
import { readFileSync } from 'node:fs'
import { merge, replaceSection, table } from './document.mjs'

const [file, document] = process.argv.slice(2)
const results = readFileSync(file, 'utf8').trim().split('\n').map(line => JSON.parse(line))

/** What TCP alone gets on the line of the rows with Cubic: 20 Mbit/s less its headers, in MB/s. */
const LINE = 2.5 * 1448 / 1514

function isGood ({ count, whole, sent, received }) {
  if (count === undefined) return whole ?? true
  return whole && received?.arrived === count && !received.twice && !received.damaged && sent && sent.quic_bytes !== 0
}

const rate = ({ count = 1, bytes, sent, seconds = sent?.seconds ?? Infinity }) => count * bytes / seconds / 1e6
const mark = (text, isMet) => isMet ? text : `**${text}**`
const speed = run => isGood(run) ? rate(run).toFixed(1) : '**failed**'
const share = (part, whole, target) => mark((part / whole).toFixed(2), part / whole >= target)

const tables = [
  ['Large data, in MB/s', ['TCP with BBR', 'file', 'of TCP', 'direct messages', 'of TCP', 'CPU s/GB, file'], ({ tcp, file, direct }, path) => {
    if (!tcp) return
    const [isLan, cpu] = [parseInt(path) <= 1, file.cpu / file.bytes * 1e9]
    return [speed(tcp), speed(file), share(rate(file), rate(tcp), isLan ? 0.6 : 0.8), speed(direct), share(rate(direct), rate(tcp), 0.5),
      mark(cpu.toFixed(), !isLan || cpu <= 25)]
  }],
  ['Small messages next to a file, in ms', ['median', '99 %'], ({ 'beside-file': run }, path) => {
    if (!run) return
    const { p50, p99 } = run.received?.delay_ms ?? {}
    return isGood(run) ? [mark(p50.toFixed(), p50 <= parseInt(path) + 50), p99.toFixed()] : ['**failed**', '']
  }],
  ['TCP with Cubic next to a file', ['MB/s', "TCP's share"], ({ cubic }) => cubic && [rate(cubic).toFixed(2), share(rate(cubic), LINE, 0.25)]],
  ['Whole commands, in MB/s', ['`wormhole receive`', '`peer receive`'], ({ wormhole, peer }) => peer && [speed(wormhole), speed(peer)]],
  ['500 KB on a slow network, in seconds', ['TCP with Cubic', '`peer receive`', 'of TCP'], ({ 'narrow-tcp': tcp, narrow }) => {
    if (!narrow) return
    const ratio = rate(tcp) / rate(narrow)
    return [tcp.sent.seconds.toFixed(), isGood(narrow) ? narrow.seconds.toFixed() : '**failed**', mark(ratio.toFixed(2), ratio <= 1.3)]
  }],
  ['A sender whose address has just changed, in seconds', ['`peer receive`'], ({ moved }) => moved && [isGood(moved) ? moved.seconds.toFixed(1) : '**failed**']],
  ['Behind NATs, in MB/s', ['direct messages'], ({ tcp, direct }) => !tcp && direct && [speed(direct)]]
]

/** The rows of a table, each beginning with its network. */
function rowsOf (cells) {
  return [...new Set(results.map(result => result.row))].flatMap(row => {
    const runs = results.filter(result => result.row === row)
    const made = cells(Object.fromEntries(runs.map(run => [run.column, run])), runs[0].path)
    return made ? [[runs[0].path, ...made]] : []
  })
}

/** Leaves only the round trip and the rate in a network's name, so that its losses and queues share a row. */
const withoutDetails = ([path, ...figures]) => [path.replace(/, [\d.]+ %( in bursts)?|, queue of .*/g, ''), ...figures]

const render = change => tables.map(([title, columns, cells]) => table(title, ['network', ...columns], change(rowsOf(cells)), 1)).join('')

process.stdout.write(render(rows => rows))
if (document) replaceSection(document, 'speed', render(rows => merge(rows.map(withoutDetails), 1)))

process.exitCode = results.every(isGood) ? 0 : 1
