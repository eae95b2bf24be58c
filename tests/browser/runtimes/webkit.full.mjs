// The demo page and the examples in WebKit, Safari's engine, with Chromium at the other end.
import assert from 'node:assert/strict'
import path from 'node:path'
import { after, afterEach, before, test } from 'node:test'
import { Lab, hex20, until } from '../harness.mjs'
import { project } from '../project.mjs'
import { serveExamples } from '../sites.mjs'
import { files, notes, pair } from '../together.mjs'
import { visitor } from '../visitor.mjs'
import { says, startWebKit } from '../webkit.mjs'

const timeout = 240_000
const lab = new Lab()
let site, webkit, hasWebRtc

const inWebKit = async url => (await webkit.open(url, () => document.readyState === 'complete')).page
const inChromium = async url => (await lab.openUrl(url, {}, 'example')).page
const example = (name, fragment = hex20()) => `${site.url}/${name}.html?tracker=${lab.ws}#${fragment}`
const click = (page, selector) => page.evaluate(selector => document.querySelector(selector).click(), selector)
const type = (page, selector, text) => page.evaluate(([selector, text]) => {
  document.querySelector(selector).focus()
  document.execCommand('insertText', false, text)
}, [selector, text])

before(async () => {
  const folder = await project(lab)
  await lab.start({ args: ['--no-stun', '--store', path.join(folder, 'documents.db')] })
  site = await serveExamples(folder)
  webkit = await startWebKit()
  hasWebRtc = await (await inWebKit('about:blank')).evaluate(() => !!globalThis.RTCPeerConnection)
  console.log(`WebKitGTK ${webkit.version}, ${hasWebRtc ? 'with' : 'without'} WebRTC`)
})
afterEach(async () => {
  await inWebKit('about:blank')
  await lab.clean()
})
after(async () => {
  await webkit?.stop()
  site?.stop()
  await lab.stop()
})

test('the demo page draws its demo peers, and says what a paused tracker still does', { timeout }, async () => {
  const page = await inWebKit(`${lab.tracker.http}#${hex20()}`)
  await says(page, '#sentence', hasWebRtc ? /^Connected to 12 demo peers/ : /^Connected to 3 demo peers/)
  const { map, panel, overflow } = await page.evaluate(() => ({
    map: document.getElementById('map').getBoundingClientRect().toJSON(),
    panel: document.getElementById('compose').getBoundingClientRect().toJSON(),
    overflow: document.documentElement.scrollWidth - innerWidth
  }))
  assert.ok(map.width > 500 && map.height > 300 && panel.width > 200 && overflow <= 0, JSON.stringify({ map, panel, overflow }))
  await click(page, '#pause')
  await says(page, '#sentence', hasWebRtc ? /The mesh is on its own/ : /3 demo peers.*It still carries the links/)
})

test('the demo page shares notes and files', { timeout }, async () => {
  await (await inWebKit(`${lab.tracker.http}stats`)).evaluate(() => { localStorage['easypeers preferences'] = '{"demo":false}' })
  const browsers = [inChromium, inWebKit]
  const both = await pair(async topic => {
    const page = await browsers.shift()(`${lab.tracker.http}#${topic}`)
    await until('the page has its peer', () => page.evaluate(() => !!globalThis.easypeers))
    return visitor({ page })
  })
  await files(both)
  await notes(both)
})

test('/check finds that peers can link', { timeout }, async () => {
  await says(await inWebKit(`${lab.tracker.http}check`), '#summary', hasWebRtc ? /No check failed/ : /This device can connect/)
})

test('cursors', { timeout }, async () => {
  const url = example('cursors')
  const [anna, ben] = [await inWebKit(url), await inChromium(url)]
  for (const page of [anna, ben]) await says(page, '#here', /^\w+ \w+$/)
  await anna.evaluate(() => dispatchEvent(new PointerEvent('pointermove', { clientX: 100, clientY: 100 })))
  await ben.mouse.move(300, 250)
  for (const page of [anna, ben]) await says(page, '.cursor:not([hidden])', /^\w+ \w+$/)
})

test('editor', { timeout }, async () => {
  const url = example('editor')
  const anna = await inWebKit(url)
  await says(anna, '#status', /^Saved/)
  await type(anna, '.cm-content', 'Grüße')
  const ben = await inChromium(url)
  await says(ben, '.cm-content', /Grüße/)
  await type(ben, '.cm-content', 'Hello')
  await says(anna, '.cm-content', /Hello/)
  await says(anna, '#status', /^Saved/)
})

test('game', { timeout }, async () => {
  const url = example('game')
  const host = await inWebKit(url)
  await says(host, '#here', /You are the host/)
  const guest = await inChromium(url)
  await says(guest, '#here', /^2 here/)
  for (const [page, board] of [[guest, /^X$/], [host, /^XO$/]]) {
    await click(page, '.board button:empty')
    for (const one of [host, guest]) await says(one, '.board', board)
  }
})

test('quiz', { timeout }, async () => {
  const teacher = await inChromium(example('quiz', ''))
  await teacher.getByLabel('Next question').fill('2 + 2?')
  await teacher.keyboard.press('Enter')
  const pupil = await inWebKit(example('quiz', (await teacher.getAttribute('#link', 'href')).slice(1)))
  await says(pupil, '#question', /^2 \+ 2\?$/)
  await type(pupil, '#text', 'four')
  await until('the teacher has the answer', async () => {
    await click(pupil, '#form button')
    return /four/.test(await teacher.textContent('#answers'))
  })
})

test('call: it says that WebRTC is missing', { timeout }, async t => {
  if (hasWebRtc) return t.skip('this build of WebKit has WebRTC')
  await says(await inWebKit(example('call')), '#status', /^Calls need WebRTC/)
})
