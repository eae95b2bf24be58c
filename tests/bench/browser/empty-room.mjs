// How long `joined()` takes in an empty room: at one tracker, at a node of a cluster, and beside a tracker that hangs.
/* global installed */
import { rm } from 'node:fs/promises'
import { install, openNode } from '../../browser/harness.mjs'
import { startCluster, startHanging, startOne } from '../../browser/promises/servers.mjs'

const ends = []
const atEnd = end => ends.unshift(end)
const folder = await install()
const [node, { ws }, [clustered]] = await Promise.all([openNode(folder), startOne(atEnd, []), startCluster(atEnd, [])])

const open = trackers => node.page.evaluate(async trackers => {
  const began = performance.now()
  const peer = new installed.Easypeers(crypto.randomUUID(), { trackers, iceServers: [] })
  await peer.joined()
  const took = performance.now() - began
  await peer.close()
  return took
}, trackers)

// A tracker that has just started makes the first room wait.
await Promise.all([open(ws), open(clustered)])
for (const [name, trackers, runs] of [['one tracker', ws, 31], ['a cluster', clustered, 31], ['a spare that hangs', [ws, await startHanging(atEnd)], 3]]) {
  const times = []
  while (times.length < runs) times.push(await open(trackers))
  console.log(`${name}: ${times.sort((a, b) => a - b)[runs >> 1].toFixed(0)} ms, the median of ${runs}`)
}
await node.close()
for (const end of ends) await end()
await rm(folder, { recursive: true })
