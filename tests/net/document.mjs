// Condenses tables of results into ranges, and writes them into the page of measurements.
import { readFileSync, writeFileSync } from 'node:fs'

/** The lowest and the highest of these cells, which keep their bold marks. A cell without a figure, such as a failure, stands for all. */
export function range (cells) {
  const value = cell => parseFloat(cell.replaceAll('*', ''))
  const sorted = cells.map(String).sort((a, b) => value(a) - value(b))
  return sorted.find(cell => isNaN(value(cell))) ?? (sorted[0] === sorted.at(-1) ? sorted[0] : `${sorted[0]} to ${sorted.at(-1)}`)
}

/** Merges the rows that agree in their first `labels` cells into one row of ranges. */
export function merge (rows, labels) {
  const labelOf = row => row.slice(0, labels).join()
  return [...new Set(rows.map(labelOf))].map(label => {
    const group = rows.filter(row => labelOf(row) === label)
    return group[0].map((cell, at) => at < labels ? cell : range(group.map(row => row[at])))
  })
}

/** A heading and a Markdown table, or nothing if there are no rows. The first `labels` columns hold text, and the others figures. */
export function table (title, columns, rows, labels) {
  const lines = [columns, columns.map((_, at) => at < labels ? '---' : '---:'), ...rows].map(row => `| ${row.join(' | ')} |\n`)
  return rows.length > 0 ? `### ${title}\n\n${lines.join('')}\n` : ''
}

/** Replaces what stands between `<!-- name -->` and `<!-- /name -->` in a file. */
export function replaceSection (file, name, text) {
  const [start, end] = [`<!-- ${name} -->\n`, `<!-- /${name} -->`]
  const [before, rest] = readFileSync(file, 'utf8').split(start)
  writeFileSync(file, before + start + text + rest.slice(rest.indexOf(end)))
}
