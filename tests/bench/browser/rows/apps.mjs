// The rows about what applications get: channels and members beside Trystero, and Yjs beside y-webrtc.
import { hex20, until } from '../../../browser/harness.mjs'
import { PATIENCE, fill, openMember } from './rooms.mjs'

const BURST = 1000
const EDITS = 1000

/** The latest of the times that the pages give once they have one. */
async function latest (members, name, argument) {
  const times = []
  for (const member of members) times.push(await until(`a page has an answer to ${name}`, () => member.call(name, argument), PATIENCE))
  return Math.max(...times)
}

export async function channels (run) {
  const members = await Promise.all(Array.from({ length: 8 }, () => openMember(run)))
  const [sender, ...others] = members
  const place = { tracker: run.lab.ws, topic: hex20(), withChannel: true }
  for (const member of members) await member.call('join', place)
  await fill(run, members)
  await latest(members, 'listed', 7)
  // Pages compile their hot code meanwhile.
  await sender.call('burst', 100)
  await latest(others, 'burstEnded', 100)

  const results = {}
  if (run.rows.includes('burst')) {
    const start = await sender.call('burst', BURST)
    results['1,000 small channel messages reach 7 pages, ms'] = await latest(others, 'burstEnded', 100 + BURST) - start
  }
  if (run.rows.includes('leave')) {
    const start = await sender.call('now')
    await sender.close()
    results['a closed tab has left the lists of 7 pages, ms'] = await latest(others, 'listed', 6) - start
  }
  return results
}

export const documents = size => async run => {
  const members = await Promise.all(Array.from({ length: size }, () => openMember(run)))
  const place = { signaling: run.lab.ws.replace(/\/?$/, '/y-webrtc'), topic: hex20() }
  for (const member of members) await member.call('openDocument', place)
  for (const member of members) await until('a page knows all editors', async () => await member.call('editors') === size, PATIENCE)
  const type = async (count, length) => {
    const start = Math.min(...await Promise.all(members.map(member => member.call('type', count / size))))
    return await latest(members, 'reached', length) - start
  }
  await type(100, 100)
  return { [`Yjs, ${size} pages: 1,000 edits until all agree, ms`]: await type(EDITS, 100 + EDITS) }
}
