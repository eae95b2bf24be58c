// The package in Node. The native peer is loaded by the first `new`, so a program that only imports the package, such as a
// server that renders pages, needs none.
const { define } = require('./api.js')
const { failure } = require('./errors.js')
const { nodePeer } = require('./node-peer.js')

// Where a bundler made an ES module of this file, `require` fails for Node's own modules.
const builtIn = () => process.getBuiltinModule
  ? ['node:module', 'node:timers', 'node:util'].map(name => process.getBuiltinModule(name))
  : [require('node:module'), require('node:timers'), require('node:util')]

/** The native peer is in the package of this platform, or in this folder if it was built from source. */
function load (createRequire) {
  const platform = `${process.platform}-${process.arch}`
  // npm installs the one that fits the C library.
  const packages = (process.platform === 'linux' ? ['-gnu', '-musl'] : ['']).map(libc => `@easypeers/${platform}${libc}`)
  // Bundlers fail at a native file that a plain `require` names. Where one made an ES module of this file, there is no `__filename`.
  const require = createRequire(typeof __filename === 'string' ? __filename : `${process.cwd()}/`)
  let cause
  for (const name of ['./easypeers.node', ...packages]) {
    try {
      return require(name)
    } catch (error) {
      // Why one that is there cannot be loaded says more than that another is missing.
      if (!cause || error.code !== 'MODULE_NOT_FOUND') cause = error
    }
  }
  const reason = cause.code === 'MODULE_NOT_FOUND' ? `${packages[0]} is not installed` : cause.message.split('\n')[0]
  const isBundled = typeof __filename !== 'string' || !/[\\/]node\.cjs$/.test(__filename)
  const advice = isBundled
    ? 'A bundler has copied easypeers into your program, without the native peer. Mark it as external: "--external:easypeers" for ' +
      'esbuild, "externals" for webpack, "ssr.external" for Vite, "serverExternalPackages" for Next.js.'
    : `If npm has ${packages[0]}, install easypeers again, without "--omit=optional" and without a lock file from another platform. ` +
      'Otherwise build it: run "bash peer/node/build.sh" in the source of easypeers and install the package that it makes.'
  throw failure('unsupported', `easypeers: no native peer for Node on ${platform}: ${reason}. ${advice}`, { cause })
}

let NodePeer
function loaded () {
  if (NodePeer) return NodePeer
  const [{ createRequire }, timers, util] = builtIn()
  return NodePeer = nodePeer(load(createRequire).Peer, timers, util)
}

const tracker = process.env.EASYPEERS_TRACKER || 'ws://localhost:3000'
const Peer = function (...args) { return new (loaded())(...args) }
Peer.newKey = () => loaded().newKey()
Peer.nicknameOf = address => loaded().nicknameOf(address)
const Easypeers = define(Peer, tracker)

module.exports = Easypeers
module.exports.Easypeers = Easypeers
