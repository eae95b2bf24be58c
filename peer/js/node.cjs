// The package in Node. The first `new` loads the native peer, or else the WebAssembly. So a program that only imports the package,
// such as a server that renders pages, loads neither.
const { define } = require('./api.js')
const { failure } = require('./errors.js')
const { ignoreHelpers } = require('./node-events.js')
const { nodePeer } = require('./node-peer.js')
const { warn } = require('./warnings.js')

const WITHOUT_ADDON = './node-wasm.cjs'

/** Once `easypeers/testing` is imported, this is the class of its peers. */
const testPeer = () => globalThis[Symbol.for('easypeers test peer')]

// Where a bundler made an ES module of this file, `require` fails for Node's own modules.
const builtIn = () => process.getBuiltinModule
  ? ['node:module', 'node:timers', 'node:util'].map(name => process.getBuiltinModule(name))
  : [require('node:module'), require('node:timers'), require('node:util')]

/**
 * Returns a `require` for the installed package's folder. A bundler may have copied this file elsewhere, and then the package is
 * looked for from there, and from the working directory. Bundlers would fail at a native file that a plain `require` names.
 */
function installed (createRequire) {
  const places = [typeof __filename === 'string' && __filename, `${process.cwd()}/`].filter(Boolean)
  for (const place of places) {
    try {
      return createRequire(createRequire(place).resolve('easypeers/easypeers.wasm'))
    } catch {}
  }
  return createRequire(places[0])
}

/** Prefers the native peer, which is in the package of this platform, or in our folder if it was built from source. */
function load (createRequire) {
  const platform = `${process.platform}-${process.arch}`
  // npm installs the one that fits the C library.
  const packages = (process.platform === 'linux' ? ['-gnu', '-musl'] : ['']).map(libc => `@easypeers/${platform}${libc}`)
  const require = installed(createRequire)
  let broken
  for (const name of ['./easypeers.node', ...packages]) {
    try {
      return require(name)
    } catch (error) {
      if (error.code !== 'MODULE_NOT_FOUND') broken = error.message.split('\n')[0]
    }
  }
  if (broken) warn(`the native peer cannot be loaded, so links go through the tracker: ${broken}. Install easypeers again on this machine.`)
  try {
    return require(WITHOUT_ADDON)
  } catch (cause) {
    const advice = cause.code === 'MODULE_NOT_FOUND'
      ? 'A bundler has copied easypeers into your program, without the files that it loads. Deploy node_modules/easypeers with the program.'
      : `${cause.message}.`
    throw failure('unsupported', `easypeers: cannot start a peer. ${advice}`, { cause })
  }
}

let NodePeer
function loaded () {
  if (NodePeer) return NodePeer
  const [{ createRequire }, timers, util] = builtIn()
  return NodePeer = nodePeer(load(createRequire).Peer, timers, util)
}

const tracker = process.env.EASYPEERS_TRACKER || 'ws://localhost:3000'
const Peer = function (topic, options, ...args) {
  return new (testPeer()?.takes(options) ? testPeer() : loaded())(topic, options, ...args)
}
Peer.newKey = () => (testPeer() ?? loaded()).newKey()
Peer.nicknameOf = address => (testPeer() ?? loaded()).nicknameOf(address)
const Easypeers = define(Peer, tracker)
ignoreHelpers(Easypeers)

module.exports = Easypeers
module.exports.Easypeers = Easypeers
