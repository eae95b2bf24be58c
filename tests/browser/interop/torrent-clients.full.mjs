// Published clients of WebTorrent trackers, as they join, switch, leave and return: WebTorrent, p2pt, Bugout and
// p2p-media-loader in Chromium, and libtorrent. Each is told to use only this test's tracker and no STUN server.
// docs/clients.md lists their versions.
import assert from 'node:assert/strict'
import { execFile, spawn } from 'node:child_process'
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { mkdir, mkdtemp, readFile, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { createInterface } from 'node:readline'
import { after, afterEach, before, test } from 'node:test'
import { promisify } from 'node:util'
import { Lab, hex20, until } from '../harness.mjs'

/** The browser builds that these packages ship need none of their dependencies. */
const PACKAGES = {
  bugout: ['0.0.13', 'docs/bugout.min.js'],
  // This old version leaves a swarm without a word, which a test needs. video.test.mjs has the newest.
  'p2p-media-loader-core': ['2.3.1', 'dist/p2p-media-loader-core.es.js']
}
const LIBTORRENT = 'libtorrent==2.1.1'

/** With this interval, an entry expires 160 s after its last announce, and the sweep takes up to 30 s more. */
const INTERVAL = '10s'
const EXPIRY_MS = 190_000

const timeout = 600_000
const lab = new Lab()
let folder
const run = (program, ...args) => promisify(execFile)(program, args, { cwd: folder })

before(async () => {
  folder = await mkdtemp(path.join(tmpdir(), 'torrent-clients-'))
  // A hidden tab gets one timer a minute after ten seconds, in place of five minutes.
  const flags = ['--enable-features=IntensiveWakeUpThrottling:grace_period_seconds/10']
  await lab.start({ throttled: true, flags, args: ['--announce-interval', INTERVAL, '--no-stun'] })
  for (const [name, [version, file]] of Object.entries(PACKAGES)) {
    await run('npm', 'pack', '--ignore-scripts', `${name}@${version}`)
    await run('tar', 'xzf', `${name}-${version}.tgz`, `package/${file}`)
    lab.site.write(`/lib/${name}.js`, await readFile(path.join(folder, 'package', file), 'utf8'))
  }
  const page = body => `<!doctype html><meta charset="utf-8"><link rel="icon" href="data:,">${body}`
  lab.site.write('/bugout.html', page('<script src="/lib/bugout.js"></script><script>ready = true</script>'))
  lab.site.write('/player.html', page('<script type="module" src="/player.js"></script>'))
  lab.site.write('/player.js', await readFile(new URL('../pages/player.js', import.meta.url), 'utf8'))
  lab.site.write('/segment', 'v'.repeat(100_000))
})
afterEach(async () => {
  await lab.clean()
  await until('no peer is left', async () => (await stats()).peers === 0)
  const refused = (await metrics()).match(/^easypeers_tracker_messages_rejected_total.* [1-9]\d*$/gm)
  assert.equal(refused, null, 'no message of an honest client is refused')
})
after(async () => {
  await lab.stop()
  await rm(folder, { recursive: true, force: true })
})

const stats = async () => (await fetch(`${lab.tracker.http}stats.json`)).json()
const metrics = async () => (await fetch(`${lab.tracker.http}metrics`)).text()
const expired = async () => Number(/^easypeers_tracker_peers_expired_total (\d+)/m.exec(await metrics())[1])
const peersBecome = count => until(`the tracker counts ${count} peers`, async () => (await stats()).peers === count)
const sha256 = bytes => createHash('sha256').update(bytes).digest('hex')

/** Downloads a torrent with each of `count` new WebTorrent clients in one tab. Returns the SHA-256 that each got. */
const download = (tab, infoHash, count = 1) => tab.page.evaluate(([infoHash, announce, count]) => {
  globalThis.clients = Array.from({ length: count }, () => new globalThis.client.constructor({ tracker: { rtcConfig: { iceServers: [] } } }))
  return Promise.all(globalThis.clients.map(async client => {
    const torrent = client.add(infoHash, { announce })
    await new Promise((resolve, reject) => torrent.on('done', resolve).on('error', reject))
    const sum = await crypto.subtle.digest('SHA-256', await torrent.files[0].arrayBuffer())
    return [...new Uint8Array(sum)].map(byte => byte.toString(16).padStart(2, '0')).join('')
  }))
}, [infoHash, [lab.ws], count])

const destroyClients = tab => tab.page.evaluate(() => Promise.all(globalThis.clients.map(client => new Promise(resolve => client.destroy(resolve)))))

test('six WebTorrent clients in one tab download a file, switch to another, leave and return', { timeout }, async () => {
  const [seeder, six] = [await lab.open('webtorrent'), await lab.open('webtorrent')]
  const files = []
  for (const text of [hex20(), hex20()].map(word => word.repeat(2000))) {
    const infoHash = await seeder.page.evaluate(([text, announce]) =>
      new Promise(resolve => globalThis.client.seed(new File([text], 'file'), { announce }, torrent => resolve(torrent.infoHash))), [text, [lab.ws]])
    files.push({ infoHash, sum: sha256(text) })
  }
  await peersBecome(2)
  for (const { infoHash, sum } of [...files, files[0]]) {
    assert.deepEqual(await download(six, infoHash, 6), Array(6).fill(sum))
    await peersBecome(8)
    await destroyClients(six)
    await peersBecome(2)
  }
})

test('tabs with Bugout meet, also after one has switched rooms and returned', { timeout }, async () => {
  const [anna, ben, cleo] = [await lab.open('bugout'), await lab.open('bugout'), await lab.open('bugout')]
  const join = (tab, room) => tab.page.evaluate(async ([room, announce]) => {
    if (globalThis.bugout) await new Promise(resolve => globalThis.bugout.destroy(resolve))
    const heard = globalThis.heard = []
    globalThis.bugout = new globalThis.Bugout(room, { announce, iceServers: [] }).on('message', (_, text) => heard.push(text))
  }, [room, [lab.ws]])
  const talk = (from, to, text = hex20()) => until('a message arrives', async () => {
    await from.page.evaluate(text => globalThis.bugout.send(text), text)
    return to.page.evaluate(text => globalThis.heard.includes(text), text)
  })
  const [first, second] = [hex20(), hex20()]
  await join(anna, first)
  await join(cleo, second)
  await peersBecome(2)
  for (const [room, partner] of [[first, anna], [second, cleo], [first, anna]]) {
    await join(ben, room)
    await talk(ben, partner)
    await talk(partner, ben)
    await peersBecome(3)
  }
  assert.equal((await stats()).complete, 3, 'all of them are seeders')
})

/** Starts another P2PT in a tab, under a name by which the test finds it again. */
const openRoom = (tab, name, identifier) => tab.page.evaluate(async ([name, identifier, announce]) => {
  const p2pt = globalThis[name] = new globalThis.P2PT(announce)
  // If the constructor gets the identifier and a socket is open already, p2pt announces before it has its infohash.
  await p2pt.setIdentifier(identifier)
  Object.assign(p2pt, { met: [], warnings: [], announced: [] })
  p2pt.on('peerconnect', peer => p2pt.met.push(peer.id)).on('trackerwarning', error => p2pt.warnings.push(String(error)))
  p2pt.on('trackerconnect', () => p2pt.announced.push(Date.now()))
  await p2pt.start()
  return p2pt._peerId
}, [name, identifier, [lab.ws]])

test('a tab with p2pt stays in a lobby, and opens a room eight times', { timeout }, async () => {
  const [tab, friend, room] = [await lab.open('p2pt'), await lab.open('p2pt'), hex20()]
  await openRoom(tab, 'lobby', hex20())
  await openRoom(friend, 'room', room)
  await peersBecome(2)
  for (let opened = 0; opened < 8; opened++) {
    const id = await openRoom(tab, 'room', room)
    await until('the friend meets the new id', () => friend.page.evaluate(id => globalThis.room.met.includes(id), id))
    assert.deepEqual(await tab.page.evaluate(() => globalThis.room.warnings), [])
    await tab.page.evaluate(() => globalThis.room.destroy())
  }
})

test('players that change their quality expire from the old swarm, and a hidden tab does not', { timeout }, async () => {
  const hidden = await lab.hideablePeer(hex20())
  await hidden.page.evaluate(async () => {
    await globalThis.easypeers.close()
    setTimeout(() => location.assign('/p2pt.html'))
  })
  await until('the tab has loaded p2pt', () => hidden.page.evaluate(() => Boolean(globalThis.startP2pt)).catch(() => false))
  // Chromium slows down only timers that repeat, in a tab without WebRTC. So this client makes no offers, and keeps one timer.
  await hidden.page.evaluate(() => { globalThis.P2PT.prototype._defaultAnnounceOpts = () => ({ numwant: 0 }) })
  await openRoom(hidden, 'room', hex20())
  await peersBecome(1)
  await hidden.page.evaluate(() => {
    const tracker = globalThis.room.trackers[0]
    tracker.setInterval(10_000)
    tracker.setInterval = () => {}
  })
  await hidden.hide()
  const hiddenAt = Date.now()

  const video = hex20()
  const player = async () => {
    const { page } = await lab.open('player')
    await page.evaluate(([video, tracker]) => globalThis.openVideo(video, tracker), [video, lab.ws])
    return {
      play: quality => page.evaluate(quality => globalThis.play(quality), quality),
      meets: count => until(`a player has ${count} peers`, () => page.evaluate(count => globalThis.peers.size === count, count)),
      close: () => page.evaluate(() => globalThis.core.destroy())
    }
  }
  const [viewer, one, two] = [await player(), await player(), await player()]
  for (const each of [viewer, one, two]) await each.play('low')
  await viewer.meets(2)
  for (const each of [one, two]) await each.play('high')
  await viewer.meets(0)
  await one.meets(1)
  assert.equal((await stats()).peers, 6, 'they have sent no `stopped`')

  await until('the two old entries expire', async () => await expired() >= 2, 4 * EXPIRY_MS)
  await until('the tab has been hidden for longer than an entry lasts', () => Date.now() > hiddenAt + EXPIRY_MS, 4 * EXPIRY_MS)
  assert.deepEqual([await expired(), (await stats()).peers], [2, 4])
  const pauses = await hidden.page.evaluate(() => globalThis.room.announced.slice(1).map((time, at) => time - globalThis.room.announced[at]))
  assert.ok(pauses.some(ms => ms > 50_000), `the browser has slowed down its timers: ${pauses}`)

  await one.play('low')
  await viewer.meets(1)
  await one.close()
  await viewer.meets(0)
})

test('libtorrent seeds 600 torrents to a browser, pauses half of them, and returns', { timeout }, async t => {
  await run('python3', '-m', 'venv', 'python')
  await run('python/bin/pip', 'install', '--quiet', LIBTORRENT)
  const files = path.join(folder, 'files')
  await mkdir(files)
  const script = path.join(import.meta.dirname, 'libtorrent-seeder.py')
  const seeder = spawn(path.join(folder, 'python/bin/python'), [script, lab.ws, files, '600'], { stdio: ['pipe', 'pipe', 'inherit'] })
  t.after(() => seeder.kill('SIGKILL'))
  const [infoHash] = await once(createInterface(seeder.stdout), 'line')
  const sum = sha256(await readFile(path.join(files, '599')))
  const tab = await lab.open('webtorrent')
  seeder.stdin.write('resume\n')
  await peersBecome(600)
  assert.deepEqual(await download(tab, infoHash), [sum])
  await destroyClients(tab)

  // libtorrent sends no `stopped` for a paused torrent, and announces the others once a minute at most.
  const expiredBefore = await expired()
  seeder.stdin.write('pause\n')
  const pausedAt = Date.now()
  await until('the paused half has expired', async () => Date.now() > pausedAt + EXPIRY_MS && await expired() >= expiredBefore + 300, 4 * EXPIRY_MS)
  assert.deepEqual([await expired() - expiredBefore, (await stats()).peers], [300, 300])

  seeder.stdin.write('resume\n')
  await peersBecome(600)
  assert.deepEqual(await download(tab, infoHash), [sum])
  seeder.stdin.end()
  await once(seeder, 'exit')
})
