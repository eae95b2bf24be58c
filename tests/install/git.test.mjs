// The manual's commands that install from git, each in an empty folder. What they give must join a topic.
// The repository is a copy of the working tree, so changes are tested before they are committed.
import assert from 'node:assert/strict'
import { execFile, spawn } from 'node:child_process'
import { existsSync, readFileSync } from 'node:fs'
import { cp, mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { after, before, test } from 'node:test'
import { pathToFileURL } from 'node:url'
import { promisify } from 'node:util'
import { Lab, hex20, until } from '../browser/harness.mjs'

const root = path.resolve(import.meta.dirname, '../..')
const scratch = await mkdtemp(path.join(tmpdir(), 'easypeers-install-'))
const repository = path.join(scratch, 'easypeers')
// All builds share their dependencies with the other release builds.
const target = path.resolve(root, process.env.CARGO_TARGET_DIR || 'target')
const env = { ...process.env, EASYPEERS_NATIVE: undefined, CARGO_TARGET_DIR: target, CARGO_PROFILE_RELEASE_CODEGEN_UNITS: '4', npm_config_cache: path.join(scratch, 'npm') }
const lab = new Lab()
const children = []

const run = (cwd, [program, ...args], more) => promisify(execFile)(program, args, { cwd, env: { ...env, ...more }, maxBuffer: 2 ** 26 })

/** The command on a page that begins with these words, for this repository. */
function command (words, page = 'README.md') {
  const line = readFileSync(path.join(root, page), 'utf8').split('\n').find(line => line.startsWith(words) && line.includes('$REPOSITORY'))
  assert.ok(line, `${page} has no line "${words} ... $REPOSITORY"`)
  return ['env', ...line.replace(/\s+#.*/, '').split(/\s+/).map(word => word.replace('$REPOSITORY', pathToFileURL(repository).href))]
}

/** Returns variables with which `cargo` is a program that fails. */
async function withBrokenCargo (name) {
  const folder = await emptyFolder(name)
  await writeFile(path.join(folder, 'cargo'), '#!/bin/sh\nexit 1', { mode: 0o755 })
  return { PATH: `${folder}:${process.env.PATH}` }
}

async function emptyFolder (name) {
  await mkdir(path.join(scratch, name))
  return path.join(scratch, name)
}

/** Starts a program, which must send a message to a page in its topic. */
async function reachesPage (topic, text, cwd, program, ...args) {
  const page = await lab.browserPeer(topic)
  const child = spawn(program, args, { cwd, stdio: ['ignore', 'ignore', 'inherit'] })
  children.push(child)
  await page.hears(text)
  child.kill()
  await lab.clean()
}

before(async () => {
  const { stdout } = await run(root, ['git', 'ls-files', '-z', '--cached', '--others', '--exclude-standard'])
  for (const file of stdout.split('\0').filter(file => file && existsSync(path.join(root, file)))) {
    await cp(path.join(root, file), path.join(repository, file))
  }
  const git = (...args) => run(repository, ['git', '-c', 'user.name=test', '-c', 'user.email=test@localhost', ...args])
  await git('init')
  await git('add', '--all')
  await git('commit', '--no-gpg-sign', '--message', 'the working tree')
  await lab.start()
})

after(async () => {
  for (const child of children) child.kill('SIGKILL')
  await lab.stop()
  await rm(scratch, { recursive: true, force: true })
})

test('npm install compiles nothing, and gives a package for pages and for Node', async () => {
  const folder = await emptyFolder('page')
  await run(folder, command('npm install'), await withBrokenCargo('unused cargo'))
  const room = hex20()
  const program = `const peer = new (require('easypeers'))('${room}', { trackers: '${lab.ws}' }).on('connect', () => peer.send(peer.peers()[0].transport))`
  await reachesPage(room, 'websocket', folder, 'node', '-e', program)
  const installed = path.join(folder, 'node_modules/easypeers')
  const { exports } = JSON.parse(await readFile(path.join(installed, 'package.json'), 'utf8'))
  for (const [file] of JSON.stringify(exports).matchAll(/(?<=:")\.\/[^"]+/g)) assert.ok(existsSync(path.join(installed, file)), file)

  const topic = hex20()
  const site = createServer(async (request, response) => {
    if (request.url === '/') {
      return response.setHeader('content-type', 'text/html').end(`<link rel="icon" href="data:,"><script src="easypeers.js"></script>
        <script>const peer = new Easypeers('${topic}', { trackers: '${lab.ws}' }).on('connect', () => peer.send('from a page'))</script>`)
    }
    const { stdout } = await run(folder, ['node', '-p', 'require.resolve(process.argv[1])', `easypeers${request.url}`])
    response.end(await readFile(stdout.trim()))
  }).listen(0, '127.0.0.1')
  await until('the site is there', () => site.listening)
  try {
    const listener = await lab.browserPeer(topic)
    await lab.openUrl(`http://127.0.0.1:${site.address().port}/`, {}, 'installed')
    await listener.hears('from a page')
    await lab.clean()
  } finally {
    site.closeAllConnections()
    site.close()
  }
})

test('npm install fails with the reason if it cannot give the native peer that was asked for', async () => {
  const folder = await emptyFolder('refused')
  const broken = await withBrokenCargo('broken cargo')
  await assert.rejects(run(folder, command('EASYPEERS_NATIVE=1', 'docs/install.md'), broken), /cargo could not build the native peer/)
  await assert.rejects(run(folder, command('npm install'), { EASYPEERS_NATIVE: 'yes' }), /EASYPEERS_NATIVE is "yes". Set it to 1/)
})

test('the step for Node adds WebRTC to an installed package', async () => {
  const [folder, topic] = [await emptyFolder('node'), hex20()]
  await run(folder, command('npm install'))
  await run(folder, ['npm', 'uninstall', 'easypeers'])
  await run(folder, command('EASYPEERS_NATIVE=1', 'docs/install.md'))
  await writeFile(path.join(folder, 'main.mjs'), `import Easypeers from 'easypeers'
    const peer = new Easypeers('${topic}', { trackers: '${lab.ws}', iceServers: [], transports: ['webrtc'] }).on('connect', () => peer.send('from Node'))`)
  await reachesPage(topic, 'from Node', folder, 'node', 'main.mjs')
})

test('cargo install gives a tracker and a peer', async () => {
  const folder = await emptyFolder('programs')
  // Cargo assumes that a git checkout never changes, so it would install the programs of an earlier build.
  const ours = ['easypeers-proto', 'easypeers-core', 'easypeers', 'tracker', 'peer']
  await run(root, ['cargo', 'clean', '--release', ...ours.flatMap(name => ['--package', name])])
  const { stderr } = await run(folder, command('cargo install'), { CARGO_INSTALL_ROOT: folder, CARGO_TERM_COLOR: 'never' })
  for (const name of ours) assert.match(stderr, new RegExp(`Compiling ${name} v`))
  await run(root, ['node', 'tests/smoke.mjs', path.join(folder, 'bin')])
})

test('cargo add gives the library', async () => {
  const [folder, topic] = [await emptyFolder('application'), hex20()]
  await run(folder, ['cargo', 'init', '--vcs', 'none'])
  await run(folder, command('cargo add'))
  await run(folder, ['cargo', 'add', 'tokio', '--features', 'macros,rt-multi-thread'])
  await writeFile(path.join(folder, 'src/main.rs'), `use easypeers::{Easypeers, Event};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let peer = Easypeers::topic("${topic}").tracker("${lab.ws}").join().await?;
    let mut events = peer.events();
    while let Some(event) = events.next().await {
        if let Event::Connect(_) = event {
            peer.send("from Rust").await?;
        }
    }
    Ok(())
}
`)
  await run(folder, ['cargo', 'build', '--release'])
  await reachesPage(topic, 'from Rust', folder, path.join(target, 'release/application'))
})
