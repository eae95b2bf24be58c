// The settings in which every story must hold. The first of each dimension is the plain one.
import { Issuer } from '../../../tracker/web/pkg/server.mjs'
import { servePasses } from '../accounts.mjs'
import { startStandIn } from '../harness.mjs'
import * as places from './places.mjs'
import { moveAway, startCluster, startHanging, startOne } from './servers.mjs'

/** A member that has slept for this long resynchronises. */
const SLEEP_MS = 6000

const ours = (room, name = 'tracker') => room.shared(`${name} ${room.args}`, async atEnd => (await startOne(atEnd, room.args)).ws)

/** `start` returns the trackers of Anna and of the others. The first one has the store, unless `keep` names another. */
const tracker = {
  'one tracker': { start: async room => ({ anna: [await ours(room)] }) },
  'two nodes over Redis': {
    async start (room) {
      const [first, second] = await room.shared(`cluster ${room.args}`, atEnd => startCluster(atEnd, room.args))
      return { anna: [first], others: [second] }
    }
  },
  'a near and a far tracker': {
    isFar: true,
    async start (room) {
      const far = await moveAway(room.atEnd, await ours(room), 600)
      return { anna: [far], others: [far, await ours(room, 'second tracker')] }
    }
  },
  'a spare tracker that hangs': { start: async room => ({ anna: [await ours(room), await startHanging(room.atEnd)] }) },
  'a tracker that has just restarted': {
    async start (room) {
      const tracker = await startOne(room.atEnd, room.args)
      room.expected.push(/^error of \w+: unreachable/, /a state is not kept as it should be/)
      return { anna: [tracker.ws], beforeArrival: () => tracker.kill().then(() => tracker.start(...room.args)) }
    }
  },
  'bittorrent-tracker': {
    isForeign: true,
    async start (room) {
      const foreign = await startStandIn()
      room.atEnd(foreign.stop)
      return { anna: [foreign.ws], keep: await ours(room) }
    }
  }
}

const links = {
  WebRTC: { transports: () => ['webrtc'] },
  'the fallback': { transports: () => ['websocket'] },
  'mixed links': { transports: name => name === 'Ben' ? ['websocket'] : undefined },
  // Each end is half of that away from the tracker. tests/net delays WebRTC itself, which takes root.
  'a round trip of 600 ms': { transports: () => ['websocket'], trackerRoundTrip: 300 }
}

const issuerOf = room => new Issuer({ ...room.keys.issuers[0], tracker: room.trackers.anna[0] })

/** `start` returns a function that gives the options of each member. */
const access = {
  'an open room': { start: () => () => ({}) },
  'a password': { start: () => () => ({ password: 'open sesame' }) },
  'edit and view keys': {
    hasViewer: true,
    async start (room) {
      const key = await Issuer.newKey()
      // A viewer's pass carries the view key.
      const pass = await issuerOf(room).pass({ topic: room.topic, address: room.topic, key, user: { id: 'Chloe' } })
      return name => ({ key: name === 'Chloe' ? JSON.parse(pass).key : key })
    }
  },
  passes: {
    hasViewer: true,
    hasPasses: true,
    async start (room) {
      room.backend = await servePasses(issuerOf(room), await Issuer.newKey())
      room.atEnd(room.backend.stop)
      room.backend.roles.Chloe = 'viewer'
      return room.backend.as
    }
  }
}

/** Where Anna and Ben run, if not in Node with the addon. */
const runtime = {
  Node: {},
  'Node without the addon': { Ben: places.nodeWithoutAddon },
  Chromium: { Anna: places.chromium, Ben: places.chromium },
  Firefox: { Ben: places.firefox },
  WebKit: { Ben: places.webKit },
  'the terminal': { hasTerminal: true },
  Rust: { Anna: places.rust, Ben: places.rust, lacksYjs: true }
}

/** Anna and Ben are in the room. Ben is away while Anna writes, and Chloe arrives after his return. */
async function withAbsence (room, goAway) {
  await room.anna.arrive()
  await room.ben.arrive()
  await goAway(() => room.prepare())
  await room.chloe.arrive()
}

/** `pipes` and `pauseMs` are for the story of the terminal. */
const arrival = {
  'one after another': {
    async run (room) {
      await room.anna.arrive()
      await room.prepare()
      await room.ben.arrive()
      await room.chloe.arrive()
    }
  },
  'at the same moment': {
    pipes: 2,
    async run (room) {
      await room.trackers.beforeArrival?.()
      await Promise.all(room.members.map(member => member.arrive()))
    }
  },
  'visitors that leave at once': {
    pipes: 4,
    async run (room) {
      await room.anna.arrive()
      await room.prepare()
      // A browser opens one WebSocket to a server after the other, which would put a far tracker out of reach for the last visitor.
      const { place } = room.row.tracker.isFar ? room.chloe : room.ben
      const visitors = [1, 2, 3].map(number => room.member(`Visitor ${number}`, place))
      await Promise.all([room.ben.arrive(), room.chloe.arrive(), ...visitors.map(visitor => visitor.arrive({ isVisitor: true }))])
    }
  },
  'after a sleep': { pipes: 2, pauseMs: SLEEP_MS, run: room => withAbsence(room, meanwhile => room.ben.sleep(SLEEP_MS, meanwhile)) },
  'after the Back button': { run: room => withAbsence(room, meanwhile => room.ben.leaveAndGoBack(meanwhile)) }
}

export const dimensions = { tracker, links, access, runtime, arrival }

/** No setting of the first list works with one of the second. */
export const impossible = [
  [['bittorrent-tracker'], ['the fallback', 'mixed links', 'a round trip of 600 ms', 'Node without the addon', 'WebKit'], 'Only our tracker has the fallback.'],
  [['WebRTC'], ['Node without the addon', 'WebKit'], "Neither has WebRTC. Debian's WebKit is built without it."],
  [['after the Back button'], ['Node', 'Node without the addon', 'the terminal', 'Rust'], 'Only browsers have that button.'],
  [['the terminal'], ['passes'], 'The terminal has no login.']
]
