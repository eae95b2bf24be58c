// Rooms whose links all go through the tracker.
import { setTimeout as delay } from 'node:timers/promises'
import { hex20, until } from '../../../browser/harness.mjs'
import { Crowd, ipBytes, sum } from '../natives.mjs'
import { PATIENCE, paced, show, tally } from './site.mjs'

const FALLBACK = { transports: ['websocket'] }

/** The members take turns to send lines of 100 bytes. Resolves when all have arrived. */
async function chat (members, lines, pauseMs) {
  const heard = tally(members, 'chat')
  await paced(lines, pauseMs, line => members[line % members.length].channel('chat').send('x'.repeat(98)))
  await until('every line arrives', () => heard() === lines * (members.length - 1), PATIENCE)
}

/** A class chats, the teacher's cursor moves at 30 Hz, and each member posts a photo of 400 kB. */
export async function lesson (site, count = 30) {
  const { members } = await site.open(count, 15, FALLBACK)
  const [photos, positions] = [tally(members, 'photos'), tally(members, 'cursor')]
  await Promise.all([
    chat(members, Math.ceil(site.seconds / 10), 10_000),
    paced(30 * site.seconds, 1000 / 30, x => members[0].channel('cursor').send([x, x], { latest: true })),
    paced(count, 100, number => members[number].channel('photos').send(new Uint8Array(400_000)))
  ])
  await until('every photo arrives', () => photos() === count * (count - 1), PATIENCE)
  show('cursor positions a second at each pupil', positions() / site.seconds / (count - 1))
}

/** This many people chat. Three tenths of them are in rooms of 30, and the others in rooms of seven. */
export async function school (site, count = 300) {
  const classes = Math.floor(count / 100)
  const sizes = [...Array(classes).fill(30), ...Array(Math.floor((count - 30 * classes) / 7)).fill(7)]
  const rooms = await paced(sizes.length, 300, at => site.open(sizes[at], 15, FALLBACK))
  await Promise.all(rooms.map(({ members }) => chat(members, members.length, 1000)))
  const people = rooms.flatMap(room => room.members)
  show('people who have heard every line', people.length)
  show('sockets', sum(people.map(peer => peer.wireCount + 1)))
}

/** What a class costs the tracker, in IP bytes of both directions. */
export async function cost (site, count = 30) {
  const { members } = await site.open(count, 15, FALLBACK)
  async function bytesPerSecond (work) {
    const [before, start] = [ipBytes(), performance.now()]
    await work()
    return 1000 * (ipBytes() - before) / (performance.now() - start)
  }
  await delay(45_000)
  const atRest = await bytesPerSecond(() => delay(60_000))
  const chatting = await bytesPerSecond(() => Promise.all([chat(members, 60, 1000), delay(60_000)]))
  show('sockets', sum(members.map(peer => peer.wireCount + 1)))
  show('at rest, kB/s', atRest / 1000, 1)
  show('for each line, on top of that, kB', (chatting - atRest) / 1000, 1)
}

/** How long a class takes to replace a host whose process is killed, and one whose process is frozen. */
export async function takeover (site, count = 14) {
  // Each trial has a process, which is ended at the exit.
  process.setMaxListeners(20)
  for (const signal of ['SIGKILL', 'SIGSTOP']) {
    const times = await paced(15, 1000, async trial => {
      const [room, crowd] = [{ topic: hex20(), options: FALLBACK }, new Crowd(site.folder, 1)]
      await crowd.all('join', room.topic, site.tracker.ws, { ...site.options, ...FALLBACK })
      await crowd.secondsUntil(60, 'lists', 0)
      const [host] = await crowd.all('addresses')
      const others = await paced(count - 1, 500, () => site.join(room))
      await until('all know the host', () => others.every(peer => peer.host === host))
      // The trials end at different points between two probes, and between two beacons.
      await delay(20_000 + 3700 * trial)
      site.gone.add(host)
      process.kill(crowd.workers[0].pid, 'SIGSTOP')
      if (signal === 'SIGKILL') crowd.close()
      const start = performance.now()
      await until('a new host', () => others.some(next => others.every(peer => peer.host === next.address)))
      const time = (performance.now() - start) / 1000
      crowd.close()
      await Promise.all(others.map(peer => site.close(peer)))
      return time
    })
    show(`a new host after ${signal}, mean of 15, s`, sum(times) / times.length, 1)
    show('the slowest, s', Math.max(...times), 1)
  }
}
