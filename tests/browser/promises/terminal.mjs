// The story of the terminal: `peer --stay` listens, and scripts pipe lines into `peer`.
import assert from 'node:assert/strict'
import { setTimeout as delay } from 'node:timers/promises'
import { hex20, startPeer, until } from '../harness.mjs'

/** The listener stands still for this long, so senders that start together meet each other first. */
const PAUSE_MS = 1000

async function start (room, topic, name, ...more) {
  const { trackers: [first, ...others], transports = [], password, key } = room.optionsOf(name)
  const flags = [
    ...others.flatMap(url => ['--tracker', url]), ...transports.flatMap(it => ['--transport', it]),
    ...password ? ['--password', password] : [], ...key ? ['--key', key] : []
  ]
  const peer = await startPeer(first, topic, '--no-stun', ...flags, ...more)
  room.atEnd(() => peer.child.kill('SIGKILL'))
  return peer
}

export async function pipeLines (room) {
  const topic = hex20()
  const listener = await start(room, topic, 'Anna', '--stay')
  await until('the listener waits', () => listener.all('state').some(({ reason }) => reason.includes('nobody else')))
  const { pipes = 1, pauseMs = PAUSE_MS } = room.row.arrival
  listener.child.kill('SIGSTOP')
  const senders = await Promise.all(Array.from({ length: pipes }, () => start(room, topic, 'Ben')))
  const ends = senders.map(sender => {
    sender.say(`from ${sender.address}`)
    return sender.stop()
  })
  await Promise.all([...ends, delay(pauseMs).then(() => listener.child.kill('SIGCONT'))])
  for (const { address } of senders) await listener.event('message', { data: `from ${address}` })
  assert.equal(listener.all('message').length, pipes)
}
