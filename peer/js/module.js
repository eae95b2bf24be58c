// The ES module: ready once it is imported. A server that renders pages, or a test, can import it without a browser.
import init, { initSync, Peer as WasmPeer } from 'easypeers-wasm'
import { define, trackerOf } from './api.js'
import { download } from './download.js'
import { failure, notLoaded } from './errors.js'
import { pagePeer } from './browser-peer.js'

// A worker has XMLHttpRequest and no WebRTC. An edge server has neither, and a test that imitates a page runs in Node.
const isBrowser = typeof RTCPeerConnection === 'function' || (typeof XMLHttpRequest === 'function' && !globalThis.process?.versions?.node)
const url = isBrowser && new URL('easypeers.wasm', import.meta.url)
let isLoaded = false

// Before Safari 27, the second of two overlapping imports does not wait for the `await` below (WebKit bug 242740). So the class
// exists before it, and a peer that is made too early loads the WebAssembly itself.
function load () {
  if (isLoaded) return
  if (!isBrowser) {
    throw failure('unsupported', 'easypeers: this file is for pages and web workers. In Node, import easypeers with the export condition "node".')
  }
  try {
    initSync({ module: download(url) })
  } catch (cause) {
    throw notLoaded(url, cause)
  }
  isLoaded = true
}

class Peer extends pagePeer(WasmPeer) {
  constructor (...args) {
    load()
    super(...args)
  }

  static newKey () {
    load()
    return super.newKey()
  }

  static nicknameOf (address) {
    load()
    return super.nicknameOf(address)
  }
}

export const Easypeers = define(Peer, trackerOf(import.meta.url))
export default Easypeers

async function fetchAndStart () {
  const response = await fetch(url)
  if (!response.ok) throw new Error(`status ${response.status}`)
  const isWasm = response.headers.get('content-type') === 'application/wasm'
  const module = await (isWasm ? WebAssembly.compileStreaming(response) : WebAssembly.compile(await response.arrayBuffer()))
  try {
    // In one step, so that `load` cannot make a second instance meanwhile.
    if (!isLoaded) initSync({ module })
  } catch {
    // Chrome before 115 does that only for 4 KB.
    await init({ module_or_path: module })
  }
  isLoaded = true
}

/** A module that has thrown is never run again, and neither are its importers. So a page can keep this one waiting for another try. */
const offerRetry = error => new Promise((resolve, reject) => {
  const event = Object.assign(new Event('easypeers:loaderror', { cancelable: true }), { error, retry: () => resolve() })
  if (globalThis.dispatchEvent?.(event) !== false) reject(error)
})

async function loadInBackground () {
  while (!isLoaded) await fetchAndStart().catch(cause => offerRetry(notLoaded(url, cause)))
}

/**
 * With WebKit's bug, a second importer would also run before the application's own modules that wait for this one. So there we avoid
 * the `await` if we can. Returns whether that has worked.
 */
function avoidAwait () {
  // The bug cannot be detected synchronously. Only WebKit's errors have `line`, and Safari 27 has added `Suspending` along with the fix.
  const hasBug = 'line' in new Error() && !globalThis.WebAssembly?.Suspending
  // A synchronous request bypasses the service worker, so an installed application would freeze on a bad network.
  if (!hasBug || globalThis.navigator?.serviceWorker?.controller) return false
  // The hooks and the demo page wait for the download themselves, which keeps the page responsive.
  const waitFor = globalThis[Symbol.for('easypeers wait for download')]
  try {
    if (waitFor) waitFor(loadInBackground())
    else load()
    return true
  } catch {
    // The asynchronous download reports the failure, and can be repeated.
    return false
  }
}

if (isBrowser && !avoidAwait()) await loadInBackground()
