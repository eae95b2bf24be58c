// Rooms in which every page sends values on a channel, at one rate after the other. A room is set up once for all its rates.
import { readFile, readdir } from 'node:fs/promises'
import { hex20, until } from '../../../browser/harness.mjs'
import { quantile } from '../natives.mjs'
import { profiled } from './profile.mjs'
import { PATIENCE, all, fill, median, memory, openMember, processes, sum } from './rooms.mjs'

/** A room keeps up with a rate while its median delay is below this many milliseconds plus two round trips, and its senders keep their pace. */
const KEPT_UP = 100

/** What the threads of Chromium are listed as. */
const THREADS = [
  ['renderer', /^(chromium|CrRendererMain)/, 'main threads'],
  ['renderer', /^WebRTC/, 'WebRTC threads'],
  ['renderer', /./, 'other threads of pages'],
  ['network.mojom.NetworkService', /./, 'network process']
]
const OTHERS = 'other processes'

/** Milliseconds of CPU that each thread of the browser has used, with what it is listed as. Linux only. */
async function threads (lab) {
  const times = new Map()
  for (const { id, type } of await processes(lab)) {
    for (const thread of await readdir(`/proc/${id}/task`).catch(() => [])) {
      const read = name => readFile(`/proc/${id}/task/${thread}/${name}`, 'utf8').catch(() => '')
      const [name, schedule] = await Promise.all([read('comm'), read('schedstat')])
      const kind = THREADS.find(([process, pattern]) => process === type && pattern.test(name))?.[2] ?? OTHERS
      times.set(thread, { kind, ms: (parseInt(schedule) || 0) / 1e6 })
    }
  }
  return times
}

const cpu = async lab => new Map((await processes(lab)).map(({ id, cpuTime }) => [id, cpuTime * 1000]))

/** The first pages send `count` values, and every page has the last of each other sender. Resolves to the seconds that the slowest one took. */
async function talk (members, hertz, count, senders = members.length) {
  const work = at => ({ hertz, count, phase: at / senders })
  const ends = await all(members, 'ends')
  const took = await Promise.all(members.slice(0, senders).map((member, at) => member.call('talk', work(at))))
  for (const [at, member] of members.entries()) {
    await until('a page has the last values', async () => await member.call('ends') >= ends[at] + senders - Number(at < senders), PATIENCE)
  }
  return Math.max(...took) / 1000
}

async function measure (run, members, hertz) {
  const count = Math.ceil(hertz * run.roomSeconds)
  await talk(members, hertz, count, run.senders)
  await all(members, 'takeDelays')
  const [wire, counts] = [await all(members, 'wire'), await all(members, 'counts')]
  const [threadsBefore, before] = [await threads(run.lab), await cpu(run.lab)]
  const took = await profiled(run, run.row, members.slice(0, 1), () => talk(members, hertz, count, run.senders))
  const [after, threadsAfter] = [await cpu(run.lab), await threads(run.lab)]

  const broadcasts = count * run.senders
  const deliveries = broadcasts * (members.length - 1)
  const countsAfter = await all(members, 'counts')
  const more = name => sum(countsAfter.map((now, page) => now[name] - counts[page][name]))
  // A connection that has closed counts as 0.
  const bytes = sum((await all(members, 'wire')).flatMap((sent, page) => sent.map((now, at) => Math.max(0, now - (wire[page][at] ?? 0)))))
  const delays = (await all(members, 'takeDelays')).flat()
  const delay = median(delays)
  const figures = {
    'CPU per broadcast, ms': sum([...after].map(([id, ms]) => ms - (before.get(id) ?? 0))) / broadcasts,
    'bytes on the wire per broadcast': bytes / broadcasts,
    'median delay, ms': delay,
    '99th percentile of delay, ms': quantile(delays, 0.99),
    'copies per delivery': 1 + more('duplicates') / deliveries,
    'channel sends per delivery': more('sends') / deliveries
  }
  for (const kind of [...THREADS.map(([, , kind]) => kind), OTHERS]) {
    const used = [...threadsAfter].filter(([, it]) => it.kind === kind).map(([id, { ms }]) => ms - (threadsBefore.get(id)?.ms ?? 0))
    figures[`CPU of the ${kind}, ms`] = sum(used) / broadcasts
  }
  return { figures, keepsUp: delay < KEPT_UP + 2 * run.roundTripMs && took < 1.1 * run.roomSeconds }
}

export const rowOf = (size, hertz, what) => `${size} pages at ${hertz} a second: ${what}`

/** Measures each of `rates`, and then those of `higher` as long as the room keeps up. With `isLinked`, we link every pair. */
export const room = (size, rates, higher, { latest, isLinked, senders = size } = {}) => async run => {
  const members = await Promise.all(Array.from({ length: size }, () => openMember(run)))
  const place = { tracker: run.lab.ws, topic: hex20(), withChannel: true, latest, maxPeers: isLinked && size - 1 }
  for (const member of members) await member.call('join', place)
  await fill(run, members)
  if (isLinked) await until('all pairs are linked', async () => (await all(members, 'neighbours')).every(it => it === size - 1), PATIENCE)
  const results = {}
  let [highest, hasKeptUp] = [0, true]
  for (const hertz of run.rates ?? [...rates, ...higher ?? []]) {
    if (!hasKeptUp && !(run.rates ?? rates).includes(hertz)) break
    const { figures, keepsUp } = await measure({ ...run, latest, senders }, members, hertz)
    for (const [what, value] of Object.entries(figures)) results[rowOf(size, hertz, what)] = value
    console.error(`${run.column.name}, ${size} pages at ${hertz} a second:`, Object.values(figures).map(it => it.toPrecision(3)).join(' '))
    hasKeptUp = keepsUp
    if (keepsUp) highest = hertz
  }
  if (higher) results[`${size} pages: highest rate that they keep up with`] = highest
  results[`${size} pages: connections of a page`] = median(await all(members, 'connections'))
  results[`${size} pages: memory of a page, MiB`] = await memory(run.lab, size)
  const kind = [latest && 'with latest', isLinked && 'all linked', senders < size && `${senders} senders`].filter(Boolean)
  return Object.fromEntries(Object.entries(results).map(([row, value]) => [[...kind, row].join(', '), value]))
}

/** A room sends ten broadcasts a second, and goes on after three tenths of its tabs have frozen. */
export const crash = size => async run => {
  const members = await Promise.all(Array.from({ length: size }, () => openMember(run)))
  const place = { tracker: run.lab.ws, topic: hex20(), withChannel: true }
  for (const member of members) await member.call('join', place)
  await fill(run, members)
  const frozen = members.slice(0, Math.round(size * 0.3))
  const living = members.slice(frozen.length)
  for (const { session } of frozen) await session.send('Debugger.enable')
  await talk(members, 10 / size, 10)
  await all(living, 'takeDelays')
  await Promise.all(frozen.map(({ session }) => session.send('Debugger.pause')))
  await talk(living, 10 / living.length, 7)
  const delays = (await all(living, 'takeDelays')).flat().sort((a, b) => a - b)
  return {
    [`${size} pages after a crash: latency, 99th percentile, ms`]: delays[Math.floor(delays.length * 0.99)],
    [`${size} pages after a crash: deliveries missing`]: 7 * living.length * (living.length - 1) - delays.length
  }
}
