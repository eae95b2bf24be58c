// Many people behind one IP address use the store.
import assert from 'node:assert/strict'
import { setTimeout as delay } from 'node:timers/promises'
import { until } from '../../../browser/harness.mjs'
import { PATIENCE, paced, show } from './site.mjs'

const kept = peer => peer.state('document', { keep: true })

async function load (peer) {
  await kept(peer).loaded
  return kept(peer)
}

/** This many people join at 20 a second, load a document of 1 MB, vote, and leave together. */
export async function lecture (site, count = 200) {
  const room = await site.open(1)
  const [lecturer] = room.members
  const [slides, votes] = [await load(lecturer), lecturer.state('votes')]
  for (let number = 0; number < 10; number++) slides.set(String(number), 'x'.repeat(100_000))
  await until('the slides are saved', () => lecturer.saved)
  const start = performance.now()
  const audience = await paced(count, 50, async number => {
    const peer = await site.join(room)
    assert.equal((await load(peer)).get('9').length, 100_000)
    await peer.state('votes').loaded
    peer.state('votes').set(String(number), true)
    return peer
  })
  await until('every vote arrives', () => Object.keys(votes.toJSON()).length === count, PATIENCE)
  show('all have voted after, s', (performance.now() - start) / 1000)
  await Promise.all(audience.map(peer => site.close(peer)))
  await until('the room is empty', () => lecturer.members().length === 0, PATIENCE)
}

/** Each member writes once a second. After all have left, a newcomer must find their last writes in the store. */
async function type (site, rooms, halfway = () => {}) {
  const people = rooms.flatMap(room => room.members)
  await Promise.all(people.map(load))
  const typing = paced(site.seconds, 1000, second => { for (const peer of people) kept(peer).set(peer.address, second) })
  await Promise.all([typing, delay(500 * site.seconds).then(halfway)])
  await until('everything is saved', () => people.every(peer => peer.saved), PATIENCE)
  await Promise.all(people.map(peer => site.close(peer)))
  await Promise.all(rooms.map(async ({ topic, options, members }) => {
    const document = await load(await site.join({ topic, options }))
    for (const { address } of members) assert.equal(document.get(address), site.seconds - 1)
  }))
  show('people whose writes are all stored', people.length)
}

/** This many people type in teams of five while the tracker restarts. */
export async function office (site, count = 300) {
  await type(site, await paced(count / 5, 300, () => site.open(5, 1)), async () => {
    await site.stopTracker()
    await site.startTracker()
  })
}

/** One process opens this many rooms with a password at the same moment, as a backend does when it starts. */
export async function rooms (site, count = 150) {
  await type(site, await Promise.all(Array.from({ length: count }, () => site.open(1, 0, { password: 'a password' }))))
  show('most memory of the process, MiB', process.resourceUsage().maxRSS / 1024)
}
