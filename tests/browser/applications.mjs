// Applications on the peers of one room: members, channels, requests, Yjs, files, the host, and all of them broadcasting at once. Each
// step checks what every peer has from every other one.
/* global easypeers, app, bytes, sha256, shared, yjs */
import assert from 'node:assert/strict'
import { until } from './harness.mjs'
import { TRACKER_OUTAGE, refusedRequest } from './page-errors.mjs'
import { LAST, addYjs, releasedPeer } from './released.mjs'

/** A comparison of neighbours, which brings missed broadcasts, may take half a minute. */
const LONG = 90_000
/** Sizes at which a broadcast is flooded, goes along a tree, and comes in pieces. */
const SIZES = [300, 8 << 10, 100 << 10]
/** Broadcasts of each peer in a busy room, 20 a second. */
const BUSY = 100

/** Runs in each peer. `app.got` has all that arrived, by author and then by way. */
function application () {
  const got = {}
  const keep = (from, way, value, late) => ((got[from] ??= {})[way] ??= []).push(late ? { late: value } : value)
  const short = value => value instanceof Uint8Array ? `${value.length} bytes, ${value.reduce((sum, byte) => sum * 31 + byte | 0, 0)}` : value
  globalThis.app = { got, short, lagged: 0, left: [] }
  for (const name of ['values', 'busy', 'cursor']) {
    easypeers.channel(name).on('message', (value, { from, direct, meta, late }) =>
      keep(from, direct ? 'direct' : name, meta ? [short(value), meta] : short(value), late))
  }
  easypeers.on('message', ({ from, message, late }) => keep(from, 'plain', message.trim(), late))
  easypeers.on('lagged', count => { app.lagged += count })
  easypeers.on('leave', ({ address }) => app.left.push(address))
  easypeers.handle('echo', (value, { from }) => value instanceof Uint8Array ? value : { value, from })
  easypeers.handle('fail', () => { throw new Error('no') })
  easypeers.on('file', async offer => {
    if (offer.name === 'unwanted') return offer.reject()
    const blob = await offer.accept()
    keep(offer.from, 'files', [offer.name, blob.type, await sha256(await blob.arrayBuffer())])
  })
}

/** Starts a peer whose name is `kind`. The first word of that name says where it runs: 'Node', 'tab' or 'released'. */
async function start (lab, kind, topic, more) {
  const [place] = kind.split(' ')
  const options = { trackers: lab.ws, name: kind, profile: { round: 0 }, ...more }
  const peer = await {
    Node: () => lab.nodePeer(topic, options),
    tab: () => lab.browserPeer(topic, options),
    released: () => releasedPeer(lab, topic, options)
  }[place]()
  await peer.page.evaluate(application)
  return { ...peer, kind, release: place === 'released' ? LAST : undefined }
}

export const pairs = peers => peers.flatMap(from => peers.filter(to => to !== from).map(to => ({ from, to, way: `${from.kind} to ${to.kind}` })))
const got = (to, from, way) => to.page.evaluate(([from, way]) => app.got[from]?.[way] ?? [], [from.address, way])

/** Waits until `read` gives `expected`, and fails with the difference. */
export async function becomes (what, read, expected) {
  const isThere = async () => JSON.stringify(await read()) === JSON.stringify(expected)
  await until(what, isThere, LONG).catch(async () => assert.deepEqual(await read(), expected, what))
}

async function members (peers) {
  for (const round of [0, 1]) {
    for (const { from, to, way } of pairs(peers)) {
      const member = () => to.page.evaluate(address => easypeers.members().filter(member => member.address === address)
        .map(({ name, profile }) => [name, profile.round]), from.address)
      await becomes(`the member, ${way}`, member, [[from.kind, round]])
    }
    if (round === 0) await Promise.all(peers.map(({ page }) => page.evaluate(() => easypeers.setProfile({ round: 1 }))))
  }
}

async function channels (peers) {
  const send = (from, options) => from.page.evaluate(async ([sizes, options]) => {
    const channel = easypeers.channel('values')
    const values = [null, 'ünd 😀', { x: 1.5, list: [true] }, ...sizes.map(size => bytes(size, size))]
    const results = await Promise.all([...values.map(value => channel.send(value, options)), channel.send(7, { ...options, meta: { n: 1 } })])
    return { sent: [...values.map(app.short), [7, { n: 1 }]], receipts: [...new Set(results.map(receipt => receipt?.result))] }
  }, [SIZES, options])
  const [{ sent }] = await Promise.all(peers.map(from => send(from, {})))
  for (const { from, to, way } of pairs(peers)) {
    await becomes(`values to everybody, ${way}`, () => got(to, from, 'values'), sent)
    assert.deepEqual((await send(from, { to: to.address })).receipts, ['delivered'], way)
    await becomes(`values to one, ${way}`, () => got(to, from, 'direct'), sent)
  }
}

async function requests (peers) {
  for (const { from, to, way } of pairs(peers)) {
    const answers = await from.page.evaluate(async to => [
      await easypeers.request(to, 'echo', ['ü', 1]),
      app.short(await easypeers.request(to, 'echo', bytes(1, 40_000))) === app.short(bytes(1, 40_000)),
      ...await Promise.all(['fail', 'absent'].map(name => easypeers.request(to, name).catch(error => error.code)))
    ], to.address)
    assert.deepEqual(answers, [{ value: ['ü', 1], from: from.address }, true, 'handler_failed', 'no_handler'], way)
  }
}

async function files (peers) {
  for (const { from, to, way } of pairs(peers)) {
    const { hash, refusal } = await from.page.evaluate(async to => {
      // More than one chunk.
      const data = bytes(2, 270_000)
      await easypeers.sendFile(to, new Blob([data], { type: 'a/b' }), { name: 'trip/日記.bin' }).done
      const refusal = await easypeers.sendFile(to, new Blob(['x']), { name: 'unwanted' }).done.catch(error => error.code)
      return { hash: await sha256(data), refusal }
    }, to.address)
    assert.equal(refusal, 'rejected', way)
    await becomes(`the file, ${way}`, () => got(to, from, 'files'), [['trip/日記.bin', 'a/b', hash]])
  }
}

async function documents (peers) {
  for (const peer of peers) {
    await addYjs(peer, peer.release)
    await peer.page.evaluate(() => {
      const doc = new yjs.Doc()
      doc.getMap('offline').set(easypeers.address, 'before')
      globalThis.shared = new yjs.EasypeersProvider(easypeers, doc)
      shared.on('error', error => console.error(error))
    })
  }
  const all = (what, read, each) => Promise.all(peers.map(({ page, kind }) =>
    becomes(`${what} in the ${kind}`, () => page.evaluate(read), peers.map(each).sort())))
  await all('what was there before', () => [...shared.doc.getMap('offline').keys()].sort(), ({ address }) => address)
  for (const { page, kind } of peers) await until(`the ${kind} is synced`, () => page.evaluate(() => shared.synced), LONG)

  const edit = length => Promise.all(peers.map(({ page }) => page.evaluate(length => {
    shared.doc.getMap('edits').set(easypeers.address, 'x'.repeat(length))
    shared.awareness.setLocalStateField('user', easypeers.address)
  }, length)))
  // The longer edit is fetched, not broadcast.
  for (const length of [10, 20_000]) {
    await edit(length)
    await all('the edits', () => [...shared.doc.getMap('edits').values()].map(({ length }) => length), () => length)
  }
  await all('the awareness', () => [...shared.awareness.getStates().values()].map(({ user }) => user).sort(), ({ address }) => address)
}

/** All peers broadcast at once. Every tenth value is long, every fifth is a plain message, and a cursor moves meanwhile. */
async function busy (peers) {
  const numbers = Array.from({ length: BUSY }, (_, at) => at)
  await Promise.all(peers.map(({ page }) => page.evaluate(async numbers => {
    const sent = []
    for (const at of numbers) {
      if (at % 5 === 4) sent.push(easypeers.send(`${at}`), easypeers.channel('cursor').send(at, { latest: true }))
      else sent.push(easypeers.channel('busy').send(`${at}`.padEnd(at % 10 ? 0 : 2000)))
      await new Promise(resolve => setTimeout(resolve, 50))
    }
    await Promise.all(sent)
    await easypeers.flush()
  }, numbers)))
  const expected = { busy: numbers.filter(at => at % 5 !== 4), plain: numbers.filter(at => at % 5 === 4) }
  for (const { from, to, way } of pairs(peers)) {
    for (const [name, all] of Object.entries(expected)) {
      const arrived = () => got(to, from, name)
      const each = async () => (await arrived()).map(value => Number(value.late ?? value)).sort((a, b) => a - b)
      await becomes(`each ${name} broadcast once, ${way}`, each, all)
      // On an overloaded machine one may be overtaken, and then it says so.
      const inTime = (await arrived()).filter(value => !value.late).map(Number)
      assert.deepEqual(inTime, inTime.toSorted((a, b) => a - b), `the order of ${name}, ${way}`)
    }
    await becomes(`the last cursor, ${way}`, async () => (await got(to, from, 'cursor')).at(-1), BUSY - 1)
    const cursors = await got(to, from, 'cursor')
    assert.ok(cursors.every((cursor, at) => at === 0 || cursors[at - 1] < cursor), `cursors only advance, ${way}: ${cursors}`)
  }
}

/** Runs `steps` after the busy time, and checks that nothing of it has come again meanwhile. */
async function busyThen (peers, steps) {
  await busy(peers)
  for (const step of steps) await step(peers)
  for (const { from, to, way } of pairs(peers)) {
    assert.equal((await got(to, from, 'busy')).length + (await got(to, from, 'plain')).length, BUSY, way)
  }
  for (const { page, kind } of peers) assert.deepEqual(await page.evaluate(() => [app.lagged, app.left]), [0, []], kind)
}

/** Runs all of the steps above between every two peers. */
export async function useApplications (peers) {
  await members(peers)
  await busyThen(peers, [channels, requests, files, documents])
}

/** The first peer leaves, and the others see that. */
export async function leave ([first, ...others]) {
  await first.page.evaluate(async () => {
    await globalThis.shared?.destroy()
    await easypeers.close()
  })
  for (const { page, kind } of others) await becomes(`who left the ${kind}`, () => page.evaluate(() => app.left), [first.address])
}

/**
 * Starts peers that are all linked by this transport, and whose host hands out numbers. The first peer is the host.
 * `access` returns the password or the login for a kind of peer.
 */
export async function startGame (lab, topic, kinds, transport, access = () => ({})) {
  const peers = []
  for (const kind of kinds) {
    const peer = await start(lab, kind, topic, { transports: [transport], ...access(kind) })
    await peer.page.evaluate(async () => {
      const game = easypeers.state('game')
      easypeers.handle('next', () => {
        game.set('count', (game.get('count') ?? 0) + 1)
        return game.get('count')
      })
      await easypeers.joined()
    })
    peers.push(peer)
  }
  for (const { page, kind } of peers) {
    const transports = () => page.evaluate(() => easypeers.peers().map(({ transport }) => transport))
    await becomes(`the links of the ${kind}`, transports, Array(kinds.length - 1).fill(transport))
  }
  return peers
}

/** Each peer asks the host, which is the first of them, for the number after `count`. All then see the last one in the shared state. */
export async function countAtHost (peers, count) {
  for (const { page, kind } of peers) await becomes(`the host of the ${kind}`, () => page.evaluate(() => easypeers.host), peers[0].address)
  for (const { page, kind } of peers) assert.equal(await page.evaluate(() => easypeers.request('host', 'next')), ++count, kind)
  for (const { page, kind } of peers) await becomes(`the count in the ${kind}`, () => page.evaluate(() => easypeers.state('game').get('count')), count)
}

/** Has a backend of accounts.mjs remove the user of the first peer. That peer is told why, and loses its links and its place in the others' lists. */
export async function removeUser (lab, backend, topic, [removed, ...others]) {
  // The backend refuses the user a new pass, and the tracker refuses sockets that were opening with the old one.
  lab.allowErrors(refusedRequest(403))
  lab.allowErrors(TRACKER_OUTAGE)
  await removed.page.evaluate(() => { easypeers.on('error', ({ code }) => { app.firstError ??= code }) })
  await backend.remove(topic, removed.kind)
  await becomes(`the error and the links of the ${removed.kind}`, () => removed.page.evaluate(() => [app.firstError, easypeers.wireCount]), ['removed', 0])
  for (const other of others) {
    const users = () => other.page.evaluate(() => [easypeers.self, ...easypeers.members()].map(({ user }) => user.id).sort())
    await becomes(`the users that the ${other.kind} lists`, users, others.map(({ kind }) => kind).sort())
  }
}
