// Browser tabs of release 0.1.5 with today's peers, in a room without passes. released-passes.test.mjs has the rooms with them.
/* global easypeers */
import { test } from 'node:test'
import { hex20 } from './harness.mjs'
import { becomes, countAtHost, leave, options, startGame, useApplications, useRelease } from './released-apps.mjs'
import { SIXTH } from './released.mjs'

useRelease(SIXTH)

test("both releases share an open room, and build on each other's updates", options, async () => {
  const peers = await startGame(hex20(), ['old page', 'new page', 'new Node'], 'webrtc', () => ({}))
  await useApplications(peers)
  const turns = []
  for (const writer of [...peers, peers[0]]) {
    turns.push(writer.kind)
    await writer.page.evaluate(kind => easypeers.state('game').update('turns', (turns = []) => [...turns, kind]), writer.kind)
    for (const { page, kind } of peers) await becomes(`the turns in the ${kind}`, () => page.evaluate(() => easypeers.state('game').get('turns')), turns)
  }
  await countAtHost(peers, 0)
  await leave(peers)
  await countAtHost(peers.slice(1), 3)
})
