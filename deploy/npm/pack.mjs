// Packs the npm packages into DIR: `easypeers` and `easypeers-tracker`, which run everywhere, and for each the package with its native
// part for one platform. npm installs those that fit the machine.
//
//   node deploy/npm/pack.mjs DIR ADDON [TRACKER]
//
// ADDON and TRACKER are files that are already built. Variables: PLATFORM is the platform that they are for, such as linux-arm64-gnu, by
// default this machine's. PLATFORMS are all platforms of the release, whose packages `easypeers` depends on, by default PLATFORM alone.
import { execFileSync } from 'node:child_process'
import { chmodSync, cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import * as peer from './peer.mjs'

const root = path.resolve(import.meta.dirname, '../..')
const [folder, addon, tracker] = process.argv.slice(2)
if (!addon) throw new Error('usage: node deploy/npm/pack.mjs DIR ADDON [TRACKER]')

/** A value of `[workspace.package]`. All packages have the version and the repository that are named there. */
const workspace = name => readFileSync(path.join(root, 'Cargo.toml'), 'utf8').match(new RegExp(`^${name} = "(.*?)"`, 'm'))[1]
const version = workspace('version')
const repository = workspace('repository')

function here () {
  const { platform, arch } = process
  if (platform !== 'linux') return `${platform}-${arch}`
  return `linux-${arch}-${process.report.getReport().header.glibcVersionRuntime ? 'gnu' : 'musl'}`
}
const platform = process.env.PLATFORM || here()
const platforms = process.env.PLATFORMS?.split(' ') ?? [platform]

/** The tracker for Linux is static, so it does not matter which C library is there. */
const withoutLibc = platform => platform.replace(/-(gnu|musl)$/, '')
const trackerPlatforms = [...new Set(platforms.map(withoutLibc))].filter(platform => !platform.startsWith('win32'))

const scratch = mkdtempSync(path.join(tmpdir(), 'easypeers-npm-'))
process.on('exit', () => rmSync(scratch, { recursive: true, force: true }))

/** Packs files under these names, with what all packages have in common. */
function pack (manifest, files) {
  const at = path.join(scratch, manifest.name)
  mkdirSync(at, { recursive: true })
  for (const [name, source] of Object.entries({ LICENSE: 'LICENSE', ...files })) cpSync(path.resolve(root, source), path.join(at, name))
  const common = { version, ...(repository && { repository: { type: 'git', url: `git+${repository}.git` } }) }
  writeFileSync(path.join(at, 'package.json'), JSON.stringify({ type: 'commonjs', ...manifest, ...common }, null, 2) + '\n')
  execFileSync('npm', ['pack', '--silent', '--pack-destination', path.resolve(folder)], {
    // On Windows npm is a script.
    cwd: at, stdio: ['ignore', 'ignore', 'inherit'], shell: process.platform === 'win32'
  })
}

/** The native part of a package, without what only debuggers read. */
function packNative (name, platform, file, source) {
  const [os, cpu, libc] = platform.split('-')
  const stripped = path.join(scratch, file)
  cpSync(path.resolve(source), stripped)
  if (os !== 'win32') execFileSync(process.env.STRIP || 'strip', ['-S', stripped])
  chmodSync(stripped, 0o755)
  pack({
    name,
    description: `The native part of ${name.includes('tracker') ? 'easypeers-tracker' : 'easypeers'} for ${platform}`,
    license: 'MIT',
    os: [os],
    cpu: [cpu],
    ...(libc && { libc: [libc === 'gnu' ? 'glibc' : 'musl'] }),
    main: file,
    files: [file]
  }, { [file]: stripped })
}

const read = name => JSON.parse(readFileSync(path.join(root, name), 'utf8'))
const natives = (prefix, platforms) => Object.fromEntries(platforms.map(platform => [`@easypeers/${prefix}${platform}`, version]))
const folderOf = (source, names) => Object.fromEntries(names.map(name => [name, path.join(source, name)]))

mkdirSync(folder, { recursive: true })
pack({ ...peer.manifest, optionalDependencies: natives('', platforms) }, peer.files)
packNative(`@easypeers/${platform}`, platform, 'easypeers.node', addon)

const server = read('deploy/npm/tracker/package.json')
pack({ ...server, optionalDependencies: natives('tracker-', trackerPlatforms) }, folderOf('deploy/npm/tracker', [...server.files, 'README.md']))
if (tracker) packNative(`@easypeers/tracker-${withoutLibc(platform)}`, withoutLibc(platform), 'tracker', tracker)
