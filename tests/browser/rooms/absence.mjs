// Plays one absence in Chromium, and says what the members' applications have seen. Each member sends a number twice a second,
// and runs a game loop while it is the host. Member 0 joins first.
/* global easypeers, join, seen */
import { setTimeout as delay } from 'node:timers/promises'
import { hex20, openHideable, until } from '../harness.mjs'
import { startReverseProxy } from '../proxy.mjs'

/** How long the room gets to become whole and to deliver its messages after the absence. */
const PATIENCE_MS = 25_000

/** Runs in each page. */
async function play ([topic, options, number]) {
  join(topic, options)
  const seen = globalThis.seen = { sent: [], read: [], leaves: [], errors: [], acted: [], isSending: false }
  const game = easypeers.state('game')
  const channel = easypeers.channel('numbers')
  channel.on('message', name => seen.read.push({ name, at: Date.now() }))
  easypeers.on('leave', () => seen.leaves.push(Date.now())).on('error', ({ code }) => seen.errors.push(code))
  easypeers.handle('who', () => number)
  let count = 0
  setInterval(() => {
    if (!seen.isSending) return
    const [name, at] = [`${number}:${count++}`, Date.now()]
    channel.send(name).then(() => seen.sent.push({ name, at }), () => {})
  }, 500)
  setInterval(() => { if (easypeers.isHost && game.current) seen.acted.push(Date.now()) }, 50)
  await game.loaded
}

async function askHost () {
  for (;;) {
    try {
      return { host: await easypeers.request('host', 'who'), at: Date.now() }
    } catch {
      await new Promise(resolve => setTimeout(resolve, 100))
    }
  }
}

/** The broadcasts before this time that a member has not read, and when the last of the others arrived. */
function tally (records, before) {
  const arrivals = records.flatMap((author, number) => author.sent.filter(({ at }) => at < before).flatMap(({ name }) =>
    records.filter((_, other) => other !== number).map(reader => reader.read.find(read => read.name === name)?.at)))
  return { lost: arrivals.filter(at => at === undefined).length, lastAt: Math.max(...arrivals.filter(Boolean)) }
}

function isInOrder ({ read }) {
  const highest = new Map()
  return read.map(({ name }) => name.split(':').map(Number)).every(([author, count]) =>
    count > (highest.get(author) ?? -1) && highest.set(author, count))
}

/**
 * @param lab a Lab that is `throttled`
 * @param absence Of `members`, the one with the number `victim` is away for `seconds`. Its page `isHidden` before, and its sockets stay open unless it `losesSockets`.
 *   `prepare` and `finish` get the pages before and afterwards.
 */
export async function playAbsence (lab, { members, victim, seconds, isHidden, losesSockets, options, prepare, finish }) {
  const [topic, proxy, pages] = [hex20(), await startReverseProxy(lab.tracker), []]
  const inAll = (call, argument) => Promise.all(pages.map(({ page }) => page.evaluate(call, argument)))
  const isWhole = async () => (await inAll(() => easypeers.members().length)).every(count => count === pages.length - 1)
  try {
    for (let number = 0; number < members; number++) {
      pages.push(await openHideable(lab.browser, `${lab.site.url}/peer.html#${lab.tracker.http}`))
      await pages[number].page.evaluate(play, [topic, { trackers: number === victim ? proxy.ws : lab.ws, iceServers: [], ...options }, number])
    }
    await until('the room is whole', isWhole)
    await prepare?.(pages)
    await inAll(() => { seen.isSending = true })
    await until('everybody has read some numbers', async () => (await inAll(() => seen.read.length)).every(count => count >= 6))

    const away = pages[victim]
    if (isHidden) await away.hide()
    await away.pause()
    if (losesSockets) proxy.cut()
    const leftAt = Date.now()
    await delay(seconds * 1000)
    const backAt = Date.now()
    await away.resume()
    if (isHidden) await away.show()
    const answer = await away.page.evaluate(askHost)

    const isComplete = async () => tally(await inAll(() => seen), backAt).lost === 0 && isWhole()
    while (Date.now() < backAt + PATIENCE_MS && !await isComplete()) await delay(250)
    const { host } = await away.page.evaluate(askHost)
    await until('the host runs its loop', () => pages[host].page.evaluate(since => seen.acted.at(-1) > since, backAt))
    await finish?.(pages)
    const records = await inAll(() => seen)
    const others = records.filter((_, number) => number !== victim)
    const firstAfterLeaving = times => Math.min(...times.filter(at => at > leftAt))
    const secondsSince = (start, at) => Number.isFinite(at) ? Math.max(0, Math.round((at - start) / 100) / 10) : undefined
    const successorAt = victim === 0 ? firstAfterLeaving(others.flatMap(({ acted }) => acted)) : Infinity
    const { lost, lastAt } = tally(records, backAt)
    return {
      lost,
      isInOrder: records.every(isInOrder),
      leave: secondsSince(leftAt, firstAfterLeaving(others.flatMap(({ leaves }) => leaves))),
      ownLeaves: records[victim].leaves.length,
      newHost: secondsSince(leftAt, successorAt),
      actsAfterSuccessor: victim === 0 && records[0].acted.some(at => at > successorAt),
      back: secondsSince(backAt, Math.max(answer.at, lastAt)),
      host,
      errors: records.flatMap(({ errors }) => errors)
    }
  } finally {
    await Promise.all(pages.map(({ close }) => close()))
    proxy.stop()
  }
}
