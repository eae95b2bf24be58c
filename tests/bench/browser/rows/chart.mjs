// A line chart of milliseconds.

const [WIDTH, HEIGHT] = [640, 320]
const PLOT = { left: 50, right: 540, top: 50, bottom: 270 }
const COLOURS = ['#0b7285', '#c2410c', '#6b7280']

/** SVG for `lines`, each `{ name, points: [[x, ms], ...] }`. `across` says what x is. */
export function chart (title, across, lines) {
  const points = lines.flatMap(line => line.points)
  const rates = [...new Set(points.map(([hertz]) => hertz))]
  const step = Math.ceil(Math.max(...points.map(([, ms]) => ms)) / 4)
  const x = hertz => Math.round(PLOT.left + (PLOT.right - PLOT.left) * hertz / Math.max(...rates))
  const y = ms => Math.round(PLOT.bottom - (PLOT.bottom - PLOT.top) * ms / (4 * step))
  const text = (x, y, words, more = '') => `<text x="${x}" y="${y}"${more}>${words}</text>`
  const grid = [0, 1, 2, 3, 4].map(at => at * step).flatMap(ms => [
    `<path d="M${PLOT.left} ${y(ms)}H${PLOT.right}" stroke="#ddd"/>`,
    text(PLOT.left - 8, y(ms) + 4, ms, ' text-anchor="end"')
  ])
  const curves = lines.flatMap(({ name, points }, at) => [
    `<polyline points="${points.map(([hertz, ms]) => `${x(hertz)},${y(ms)}`).join(' ')}" fill="none" stroke="${COLOURS[at]}" stroke-width="2.5"/>`,
    ...points.map(([hertz, ms]) => `<circle cx="${x(hertz)}" cy="${y(ms)}" r="4" fill="${COLOURS[at]}"/>`),
    text(x(points.at(-1)[0]) + 10, y(points.at(-1)[1]) + 4, name, ` fill="${COLOURS[at]}" font-weight="bold"`)
  ])
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 ${WIDTH} ${HEIGHT}" width="${WIDTH}" font-family="sans-serif" font-size="13" fill="#222">`,
    `<rect width="${WIDTH}" height="${HEIGHT}" fill="#fff"/>`,
    text(PLOT.left, 26, title, ' font-weight="bold"'),
    ...grid,
    ...rates.map(hertz => text(x(hertz), PLOT.bottom + 18, hertz, ' text-anchor="middle"')),
    text((PLOT.left + PLOT.right) / 2, PLOT.bottom + 40, across, ' text-anchor="middle"'),
    ...curves,
    '</svg>\n'
  ].join('\n')
}
