// Draws the result of run.mjs as a grid of small bar charts.
const LIBRARIES = { easypeers: ['Easypeers', '#0b7285'], iroh: ['iroh-gossip', '#adb5bd'], gossipsub: ['gossipsub', '#adb5bd'] }
const [LEFT, COLUMN_WIDTH, ROW_HEIGHT, LONGEST_BAR] = [96, 220, 120, 150]

/** `median(name, phase, column)` returns a figure. */
export function chart (names, rates, median) {
  const costs = { bytes: 'Bytes per delivery', cpuMs: 'CPU time per delivery, ms', medianMs: 'Median latency, ms' }
  const rows = [
    ...rates.map(rate => [`${rate} broadcasts a second`, `${rate}/s`, costs]),
    ['Right after 30 % of the peers have crashed', 'loss', { missing: 'Deliveries missing', p99Ms: 'Latency, 99th percentile, ms', medianMs: costs.medianMs }]
  ]
  const text = (x, y, content, more = '') => `<text x="${x}" y="${y}"${more}>${content}</text>`
  const parts = rows.flatMap(([title, phase, columns], row) => {
    const top = 24 + row * ROW_HEIGHT
    const baseline = at => top + 42 + 20 * at
    const panels = Object.entries(columns).flatMap(([column, heading], panel) => {
      const [x, figures] = [LEFT + panel * COLUMN_WIDTH, names.map(name => median(name, phase, column))]
      const bars = figures.map((figure, at) => {
        const length = Math.max(1, Math.round(LONGEST_BAR * figure / (Math.max(...figures) || 1)))
        const bar = `<rect x="${x}" y="${baseline(at) - 12}" width="${length}" height="15" fill="${LIBRARIES[names[at]][1]}"/>`
        return bar + text(x + length + 6, baseline(at), Number(figure.toPrecision(2)).toLocaleString('en'))
      })
      return [text(x, top + 21, heading, ' fill="#555"'), ...bars]
    })
    return [text(14, top, title, ' font-weight="bold"'), ...names.map((name, at) => text(14, baseline(at), LIBRARIES[name][0])), ...panels]
  })
  const [width, height] = [LEFT + 3 * COLUMN_WIDTH, rows.length * ROW_HEIGHT + 4]
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 ${width} ${height}" width="${width}" font-family="sans-serif" font-size="13" fill="#222">`,
    `<rect width="${width}" height="${height}" fill="#fff"/>`, ...parts, '</svg>\n'
  ].join('\n')
}
