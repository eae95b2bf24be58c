// The plain script. The next script of the page may say `new Easypeers(...)`, so this one waits for the
// WebAssembly, as the browser waits for the script itself.
import { initSync, Peer } from 'easypeers-wasm'
import { define, trackerOf } from './api.js'
import { download } from './download.js'
import { failure, notLoaded } from './errors.js'
import { pagePeer } from './browser-peer.js'

const source = globalThis.document?.currentScript?.src
if (source === undefined) throw failure('unsupported', 'easypeers: easypeers.js is for a plain <script>. In a module, import easypeers.mjs.')
const url = new URL('easypeers.wasm', source)
try {
  initSync({ module: download(url) })
} catch (cause) {
  throw notLoaded(url, cause)
}

globalThis.Easypeers = define(pagePeer(Peer), trackerOf(source))
