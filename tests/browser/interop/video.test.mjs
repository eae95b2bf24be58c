// The pages of docs/video.md, against a tracker with the flags of that guide.
import assert from 'node:assert/strict'
import { cpSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { after, afterEach, before, test } from 'node:test'
import { metric } from '../clients.mjs'
import { Lab, until } from '../harness.mjs'
import { snippet } from '../manual.mjs'
import { serveFolder } from '../sites.mjs'

const GUIDE = 'docs/video.md'
const lab = new Lab()
before(() => lab.start({ args: snippet(GUIDE, 'tracker --nearby').trim().split(' ').slice(1) }))
afterEach(() => lab.clean())
after(() => lab.stop())

/** Runs in a page. Both libraries would ask public STUN servers. */
function withoutIceServers () {
  globalThis.RTCPeerConnection = class extends globalThis.RTCPeerConnection {
    constructor () { super({}) }
  }
}

test('a viewer gets the video from its own network, and both pages show the counts', { timeout: 120_000 }, async () => {
  lab.site.write('/favicon.ico', ' ')
  lab.site.write('/watch.html', snippet(GUIDE, 'new WebTorrent', lab))
  lab.site.write('/webtorrent.min.js', readFileSync(new URL('../node_modules/webtorrent/dist/webtorrent.min.js', import.meta.url)))
  const open = async hash => (await lab.openUrl(`${lab.site.url}/watch.html${hash}`, { script: withoutIceServers }, 'manual')).page

  const seeder = await open('')
  await seeder.setInputFiles('input', { name: 'rose.webm', mimeType: 'video/webm', buffer: Buffer.from('A rose') })
  await seeder.getByText('1 sharing, 0 loading').waitFor()
  const viewer = await open(await seeder.getAttribute('a', 'href'))
  for (const page of [seeder, viewer]) await page.getByText('2 sharing, 0 loading').waitFor()
  const source = await until('the viewer has the video', () => viewer.getAttribute('video', 'src'))
  assert.equal(await viewer.evaluate(async url => (await fetch(url)).text(), source), 'A rose')
  assert.ok(await metric(lab.tracker, 'offers_by_closeness_total{closeness="network"}') >= 1)
})

// The stream in pages/stream has six segments of two seconds. It was made with:
//   ffmpeg -f lavfi -i color=c=teal:s=64x36:r=2:d=12 -c:v libx264 -profile:v baseline -pix_fmt yuv420p -g 4 -bsf:v filter_units=remove_types=6 \
//     -hls_time 2 -hls_playlist_type vod -hls_segment_type fmp4 -hls_segment_filename %d.m4s stream.m3u8
test('two tabs play a stream to its end, and the second gets segments from the first', { timeout: 120_000 }, async t => {
  const folder = mkdtempSync(path.join(tmpdir(), 'stream-'))
  t.after(() => rmSync(folder, { recursive: true }))
  cpSync(path.join(import.meta.dirname, '../pages/stream'), folder, { recursive: true })
  symlinkSync(path.join(import.meta.dirname, '../node_modules'), path.join(folder, 'node_modules'))
  writeFileSync(path.join(folder, 'stream.html'), snippet(GUIDE, 'HlsJsP2PEngine', lab))
  let isServerReady
  const site = await serveFolder(folder, ({ url }) => url.endsWith('.m4s') && isServerReady)
  t.after(site.stop)
  const open = async () => (await lab.openUrl(`${site.url}/stream.html`, { script: withoutIceServers }, 'manual')).page
  const playsToEnd = page => page.waitForFunction(() => Object.assign(document.querySelector('video'), { playbackRate: 4 }).ended)

  const first = await open()
  await playsToEnd(first)
  // A server on loopback would deliver everything before the tabs have met.
  let release
  isServerReady = new Promise(resolve => { release = resolve })
  const second = await open()
  await second.getByText(/ [1-9]\d* from other viewers/).waitFor()
  release()
  await playsToEnd(second)
})
