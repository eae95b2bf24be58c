// Two members stay, while others come and go.
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { setTimeout as delay } from 'node:timers/promises'
import { hex20, launch, until } from '../../../browser/harness.mjs'
import { quantile } from '../natives.mjs'
import { ADDRESS, paced, show } from './site.mjs'

function showTimes (times) {
  show('visitors', times.length)
  for (const [name, part] of [['median', 0.5], ['99th percentile', 0.99], ['slowest', 1]]) show(`time of a visit, ${name}, ms`, quantile(times, part))
}

/** One visitor joins, acts and leaves. Resolves to the milliseconds until it has acted. */
async function visit (site, room, act, options) {
  const [start, peer] = [performance.now(), await site.join(room, options)]
  await peer.joined().then(() => act(peer)).catch(error => site.fault(`a visitor has failed: ${error.code}`))
  const time = performance.now() - start
  await site.close(peer)
  return time
}

/** A third member reloads every two seconds, first with new identities and then with a kept one. */
export async function developer (site) {
  const [room, identity, times] = [await site.open(2), randomBytes(32), []]
  room.members[0].handle('ask', () => true)
  for (let second = 0; second < site.seconds; second += 2) {
    times.push(await visit(site, room, peer => peer.request('host', 'ask'), second < site.seconds / 2 ? {} : { identity }))
    await delay(2000)
  }
  showTimes(times)
}

/** This many visitors a second write to a state or ask the host. They reuse 200 keys, so that a late visit costs as much as an early one. */
export async function service (site, rate = 5) {
  const [room, count] = [await site.open(2), rate * site.seconds]
  const arrived = room.members.map(peer => {
    const numbers = new Set()
    peer.state('visits').on('change', ({ value }) => numbers.add(value))
    return numbers
  })
  room.members[0].handle('double', number => 2 * number)
  showTimes(await paced(count, 1000 / rate, number => visit(site, room, async peer => {
    if (number % 2) return assert.equal(await peer.request('host', 'double', number), 2 * number)
    await peer.state('visits').loaded
    peer.state('visits').set(String(number % 400), number)
  })))
  const written = () => Math.min(...arrived.map(numbers => numbers.size))
  await until('every write arrives', () => written() === Math.ceil(count / 2)).finally(() => show('writes that have arrived', written()))
}

/** Two tabs of Chromium, which limits the WebRTC connections of a tab, see this many visitors. */
export async function lobby (site, count = 1000) {
  const [browser, room, tabs] = [await launch({ also: ADDRESS }), { topic: hex20() }, []]
  try {
    while (tabs.length < 2) {
      const tab = await browser.newPage()
      // Beside the request for the icon, Chromium may open a spare socket and never use it, which the tracker counts as a timeout.
      await tab.route('**/favicon.ico', route => route.abort())
      await tab.goto(`${site.tracker.http}stats.json`)
      const address = await tab.evaluate(async ([topic, options]) => {
        const { Easypeers } = await import('/easypeers.mjs')
        const [peer, seen] = [new Easypeers(topic, options), { greetings: 0, direct: 0, errors: [] }]
        peer.channel('chat').on('message', () => seen.greetings++)
        peer.on('connect', address => { seen.direct += peer.peers().some(it => it.address === address && it.transport === 'webrtc') })
        peer.on('error', ({ message }) => seen.errors.push(message))
        globalThis.report = () => ({ ...seen, ...peer.stats() })
        await peer.joined()
        return peer.address
      }, [room.topic, site.options])
      room.host ??= address
      tabs.push(() => tab.evaluate(() => globalThis.report()))
    }
    showTimes(await paced(count, 200, number => visit(site, room, peer => peer.channel('chat').send(number))))
    for (const report of tabs) {
      const { connectionsCreated, linksOpened, direct, errors } = await report()
      show('connections that a tab has made', connectionsCreated)
      show('its links over WebRTC, %', 100 * direct / linksOpened)
      for (const error of errors) site.fault(error)
      await until('every greeting arrives', async () => (await report()).greetings === count)
    }
  } finally {
    await browser.close()
  }
}
