// What the tests of the demo page's chat, passwords, notes and files share: a tracker with a store, and visitors on each kind of link.
import { after, afterEach, before } from 'node:test'
import { Lab, launch, running, standIn, startSite, until } from '../harness.mjs'
import { startStore } from '../store.mjs'
import { visitor } from '../visitor.mjs'

export const options = { skip: standIn || running ? 'needs a tracker of its own' : false, timeout: 180_000 }

/** What makes a page use each transport. */
export const TRANSPORTS = { webrtc: {}, websocket: { script: () => { delete globalThis.RTCPeerConnection } } }

export const PHONE = { viewport: { width: 390, height: 844 } }

/** Returns the lab of this test file. Its `tracker` is that of `startStore`, and its browser has a back/forward cache. */
export function stage () {
  const lab = new Lab()
  if (options.skip) return lab
  before(async () => {
    lab.tracker = await startStore()
    Object.assign(lab, { ws: lab.tracker.ws, site: await startSite(), browser: await launch({ throttled: true }) })
    lab.site.write('/other.html', '<!doctype html><link rel="icon" href="data:,"><title>another page</title>')
  })
  afterEach(() => lab.clean())
  after(() => lab.stop())
  return lab
}

/** Opens the page with this fragment, and waits for its peer. */
export async function visit (lab, fragment, looks) {
  const one = visitor(await lab.ownPage(fragment, looks))
  await one.runs()
  return one
}

export const shows = (one, id, words) => until(`#${id} says ${words}`, async () => words.test(await one.words(id)))

export const isLinkedBy = (one, transport) => until(`the link is ${transport}`, () =>
  one.page.evaluate(transport => globalThis.easypeers.peers()[0]?.transport === transport, transport))

/** Follows a link, and comes back to the same document. Playwright's locators do not work after that, but `page.evaluate` does. */
export async function leaveAndReturn (lab, { page }, meanwhile = () => {}) {
  lab.allowErrors(/WebSocket.*Page entered Back-Forward Cache/)
  const title = expected => until(`the tab shows ${expected}`, async () => (await page.evaluate(() => document.title).catch(() => '')).endsWith(expected))
  await page.evaluate(url => {
    globalThis.isCached = true
    setTimeout(() => { location.href = url })
  }, `${lab.site.url}/other.html`)
  await title('another page')
  await meanwhile()
  await page.evaluate(() => { setTimeout(() => history.back()) })
  await title('Easypeers')
  if (!await page.evaluate(() => globalThis.isCached)) throw new Error('the browser has loaded the page again')
}

export const shoot = ({ page }, name) => process.env.SCREENSHOTS && page.screenshot({ path: `${process.env.SCREENSHOTS}/${name}.png` })
