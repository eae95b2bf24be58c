// The rows that are measured in pages. Each page has a browser context and a process of its own, and runs page.js.
import { readFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import path from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { hex20, until } from '../../../browser/harness.mjs'
import { profiled } from './profile.mjs'
import { importLibrary, modules } from '../../../browser/libraries.mjs'

const { build } = await importLibrary('esbuild')

const here = path.dirname(fileURLToPath(import.meta.url))
const PAGE = '<!doctype html><link rel="icon" href="data:,"><script type="module" src="/page.js"></script>'
const TYPES = { '.wasm': 'application/wasm', '.js': 'text/javascript', '.mjs': 'text/javascript', '': 'text/html' }
/** For a room to fill, and for the messages of a row to arrive. */
export const PATIENCE = 180_000

export const median = values => values.toSorted((a, b) => a - b)[Math.floor(values.length / 2)]
export const sum = values => values.reduce((total, value) => total + value, 0)

/** documents.js with the Yjs provider of this column. */
async function bundleDocuments ({ id, package: ours }) {
  const alias = ours ? { 'y-provider': path.join(ours, 'yjs.js'), easypeers: `/${id}/easypeers.mjs` } : { 'y-provider': 'y-webrtc' }
  const { outputFiles: [bundle] } = await build({
    entryPoints: [path.join(here, 'documents.js')],
    absWorkingDir: here,
    nodePaths: [modules],
    alias,
    external: [`/${id}/*`],
    bundle: true,
    format: 'esm',
    write: false
  })
  return bundle.contents
}

/** Serves page.js, Trystero, and the package of each column under the column's `id`. */
export async function serve (columns) {
  const stdin = { contents: "export * from '@trystero-p2p/torrent'", resolveDir: modules }
  const { outputFiles: [trystero] } = await build({ stdin, bundle: true, format: 'esm', write: false })
  const read = async url => {
    if (url === '/') return PAGE
    if (url === '/trystero.js') return trystero.contents
    if (url === '/page.js') return readFile(path.join(here, 'page.js'))
    const column = columns.find(({ id }) => url.startsWith(`/${id}/`))
    return url.endsWith('/documents.js') ? bundleDocuments(column) : readFile(path.join(column.package, path.basename(url)))
  }
  const server = createServer(({ url }, response) => read(url).then(
    body => response.writeHead(200, { 'content-type': TYPES[path.extname(url)] }).end(body),
    () => response.writeHead(404).end()))
  await new Promise(resolve => server.listen(0, '127.0.0.1', resolve))
  server.unref()
  return `http://127.0.0.1:${server.address().port}/`
}

export async function openMember ({ lab, site, column }) {
  const { page } = await lab.openUrl(`${site}#${column.id}`, {}, 'bench')
  await page.waitForFunction('globalThis.member')
  const session = await page.context().newCDPSession(page)
  await session.send('Performance.enable')
  return {
    session,
    close: () => page.close({ runBeforeUnload: true }),
    call: (name, argument) => page.evaluate(([name, argument]) => globalThis.member[name](argument), [name, argument]),
    /** Milliseconds of CPU that the page's process has used. */
    cpu: async () => (await session.send('Performance.getMetrics')).metrics.find(({ name }) => name === 'ProcessTime').value * 1000
  }
}

export const all = (members, name) => Promise.all(members.map(member => member.call(name)))

export async function processes (lab) {
  const session = await lab.browser.newBrowserCDPSession()
  const { processInfo } = await session.send('SystemInfo.getProcessInfo')
  await session.detach()
  return processInfo
}

/** Median MiB of a page's process, with shared memory divided among its users. Linux only. */
export async function memory (lab, count) {
  const renderers = (await processes(lab)).filter(({ type }) => type === 'renderer')
  const rollups = await Promise.all(renderers.map(({ id }) => readFile(`/proc/${id}/smaps_rollup`, 'utf8').catch(() => '')))
  const sizes = rollups.map(rollup => Number(/^Pss:\s+(\d+)/m.exec(rollup)?.[1] ?? 0) / 1024)
  // The browser keeps empty processes ready.
  return median(sizes.toSorted((a, b) => b - a).slice(0, count))
}

/** Streams from the first member, and waits until the second has every message. */
async function stream ([sender, receiver], work) {
  await sender.call('stream', work)
  await until(`a page has all ${work.count} messages`, async () => await receiver.call('heard') >= work.count, PATIENCE)
}

async function steady (run, members, row, direct) {
  const count = Math.ceil(45 * run.seconds)
  const before = await Promise.all(members.map(member => member.cpu()))
  await profiled(run, row, members, () => stream(members, { hertz: 45, count, direct }))
  const [sent, received] = await Promise.all(members.map(async (member, at) => (await member.cpu() - before[at]) / count))
  await all(members, 'takeDelays')
  const what = `small ${direct ? 'direct messages' : 'broadcasts'} at 45 Hz`
  return { [`${what}: CPU of the sender, ms`]: sent, [`${what}: CPU of the receiver, ms`]: received }
}

/** The rows with two pages. They share one link. */
export async function pair (run) {
  const members = [await openMember(run), await openMember(run)]
  const [one, two] = members
  const place = { tracker: run.lab.ws, topic: hex20() }
  await one.call('join', place)
  // Until it has announced, and has no more work.
  await delay(1000)
  const joined = await profiled(run, 'join', [two], () => two.call('joinAndHear', place))
  await until('both have a link', () => one.call('neighbours'))
  // Both compile their hot code meanwhile.
  await one.call('roundTrips', run.seconds / 4)
  const rows = {
    join: () => ({ 'join to first message, ms': joined }),
    'round-trip': async () => ({
      'round trip of a small direct message and its reply, ms':
        await profiled(run, 'round-trip', members, () => one.call('roundTrips', run.seconds / 3))
    }),
    direct: () => steady(run, members, 'direct', true),
    broadcast: () => steady(run, members, 'broadcast', false),
    bulk: async () => ({ '4 direct messages of 4 MB: time per MB, ms': await profiled(run, 'bulk', members, () => one.call('sendFiles')) })
  }
  const results = {}
  for (const [name, measure] of Object.entries(rows)) {
    if (run.rows.includes(name)) Object.assign(results, await measure())
  }
  return results
}

/** Waits until Trystero has a link between any two pages, or until our mesh has stopped changing. */
export async function fill ({ column }, members) {
  let last
  await until(`a room of ${members.length} is full`, async () => {
    const counts = await all(members, 'neighbours')
    if (column.package) {
      const isSettled = String(counts) === last && counts.every(count => count >= 3)
      last = String(counts)
      return isSettled || delay(1500)
    }
    const lacking = members.filter((_, at) => counts[at] < members.length - 1)
    for (const member of lacking) await member.call('repeatAnnounce')
    return lacking.length === 0 || delay(100)
  }, PATIENCE)
}
