// The honest uses of docs/limits.md with real programs, default settings and one IP address that is not loopback. Each prints its
// figures, and fails if something is lost, a living member is reported as gone, a room has two hosts, or a limit is met.
//
//   node tests/bench/browser/workloads.mjs [NAME[=SIZE]...] [--seconds N] [--password|--accounts] [--installed FOLDER]
//
// --accounts is for the workloads developer, service, lecture and office.
// It takes the programs as the tests do (tests/browser/README.md). --installed names a folder with another version of the package in node_modules.
import { execFileSync } from 'node:child_process'
import { rmSync } from 'node:fs'
import { parseArgs } from 'node:util'
import { install } from '../../browser/harness.mjs'
import { enterNamespace } from './natives.mjs'
import { lecture, office, rooms } from './workloads/documents.mjs'
import { cost, lesson, school, takeover } from './workloads/fallback.mjs'
import { ADDRESS, Site } from './workloads/site.mjs'
import { developer, lobby, service } from './workloads/visitors.mjs'

const WORKLOADS = { developer, service, lobby, lecture, office, rooms, lesson, school, cost, takeover }

const options = { seconds: { type: 'string', default: '30' }, password: { type: 'boolean' }, accounts: { type: 'boolean' }, installed: { type: 'string' } }
const { values, positionals } = parseArgs({ options, allowPositionals: true })
const chosen = (positionals.length ? positionals : Object.keys(WORKLOADS)).map(it => it.split('='))
if (!(values.seconds > 0) || chosen.some(([name, size = 1]) => !Object.hasOwn(WORKLOADS, name) || !(size > 0))) {
  console.error(`usage: node workloads.mjs [NAME[=SIZE]...] [--seconds N] [--password|--accounts] [--installed FOLDER]\nNames: ${Object.keys(WORKLOADS).join(', ')}`)
  process.exit(2)
}
enterNamespace()
// Chromium takes its ICE candidates from the interface of the default route. Both ends of this one are inside the namespace.
const network = ['link add site type veth peer name void', 'link set void up', 'link set site up', `address add ${ADDRESS}/24 dev site`, 'route add default dev site']
execFileSync('ip', ['-batch', '-'], { input: network.join('\n') })

const folder = values.installed ?? await install()
for (const [name, size] of chosen) {
  console.log(name)
  const site = await Site.start(folder, Number(values.seconds), values.password ? 'a password' : undefined, values.accounts)
  await WORKLOADS[name](site, size && Number(size)).catch(error => site.fault(error.stack))
  const faults = await site.stop()
  for (const [fault, count] of faults) console.log(`  FAULT, ${count} times: ${fault}`)
  if (faults.size) process.exitCode = 1
}
if (!values.installed) rmSync(folder, { recursive: true })
// A workload that has failed may leave peers and processes behind.
process.exit()
