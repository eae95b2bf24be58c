// How long two peers of a test network take from `createTestNetwork()` to their first message. The first round also compiles the
// WebAssembly's functions.
//
//   node testing-bench.mjs
import { once } from 'node:events'
import { rm } from 'node:fs/promises'
import { createRequire } from 'node:module'
import { install } from '../../browser/harness.mjs'

const folder = await install()
const require = createRequire(`${folder}/`)
const began = performance.now()
const [Easypeers, { createTestNetwork }] = [require('easypeers'), require('easypeers/testing')]
const imported = performance.now() - began

const times = []
for (let round = 0; round < 41; round++) {
  const start = performance.now()
  const network = createTestNetwork()
  const [anna, ben] = [new Easypeers('room', network.options), new Easypeers('room', network.options)]
  anna.once('join', ({ address }) => anna.send(address, 'hello').catch(() => {}))
  await once(ben, 'message')
  times.push(performance.now() - start)
  await network.close()
}
await rm(folder, { recursive: true })

const [first, ...later] = times.map(Math.round)
later.sort((a, b) => a - b)
console.log(`import ${Math.round(imported)} ms, first round ${first} ms, 40 more rounds: median ${later[20]} ms, slowest ${later.at(-1)} ms`)
