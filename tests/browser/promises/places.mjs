// Where a member runs: a Node process or a browser tab. A place has `page.evaluate` and `close`, and a process also has `child`.
// The Rust program has `apps` in place of `page`.
import { startFirefox } from '../firefox.mjs'
import { openHideable, openNode } from '../harness.mjs'
import { withoutAddon } from '../project.mjs'
import { startWebKit } from '../webkit.mjs'
import { RustApps, startRust } from './rust.mjs'

const pageOf = ({ lab }) => `${lab.site.url}/peer.html#${lab.tracker.http}`

export const node = async ({ lab }) => openNode(await lab.nodeFolder())

export const nodeWithoutAddon = async room => openNode(await room.shared('no addon', async () => withoutAddon(await room.lab.nodeFolder(), 'plain')))

export const chromium = async room => ({ ...await openHideable(room.lab.browser, pageOf(room)), cachesPages: true })

export async function firefox (room) {
  const browser = await startFirefox()
  room.atEnd(browser.stop)
  return browser.open(pageOf(room), undefined, 'window')
}

export async function webKit (room) {
  const browser = await startWebKit()
  room.atEnd(browser.stop)
  return { ...await browser.open(pageOf(room)), navigatesByDriver: true }
}

export function rust ({ stories }) {
  const program = startRust()
  return { ...program, apps: new RustApps(program.call, stories) }
}
