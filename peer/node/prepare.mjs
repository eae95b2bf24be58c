// npm runs this script when the package is installed from git. With EASYPEERS_NATIVE=1, it builds the native addon, which gives Node
// WebRTC. That takes minutes, during which npm shows no output, so it happens only on request.
import { spawnSync } from 'node:child_process'
import { copyFileSync } from 'node:fs'

const root = new URL('../../', import.meta.url)

/**
 * @param {string} reason
 * @returns {never}
 */
function fail (reason) {
  console.error(`easypeers: ${reason}`)
  process.exit(1)
}

/** Builds the addon, and returns its file. */
function build () {
  const args = ['build', '--release', '--locked', '--package', 'easypeers-node', '--message-format', 'json-render-diagnostics']
  const cargo = spawnSync('cargo', args, { cwd: root, encoding: 'utf8', stdio: ['ignore', 'pipe', 'inherit'], maxBuffer: 2 ** 28 })
  if (cargo.error) fail(`EASYPEERS_NATIVE=1 needs Rust, but cargo cannot be run: ${cargo.error.message}. Install it from https://rustup.rs.`)
  if (cargo.status !== 0) fail('cargo could not build the native peer for Node. To install without it, unset EASYPEERS_NATIVE.')
  /** @type {{ target?: { name: string }, filenames: string[] }[]} */
  const messages = cargo.stdout.trim().split('\n').map(line => JSON.parse(line))
  const file = messages.find(({ target }) => target?.name === 'easypeers_node')?.filenames.find(name => /\.(so|dylib|dll)$/.test(name))
  return file ?? fail('cargo has built no shared library for Node. To install without it, unset EASYPEERS_NATIVE.')
}

const native = process.env.EASYPEERS_NATIVE || '0'
if (native === '1') copyFileSync(build(), new URL('tracker/web/pkg/easypeers.node', root))
else if (native !== '0') fail(`EASYPEERS_NATIVE is ${JSON.stringify(native)}. Set it to 1 to compile the native peer for Node, or unset it.`)
