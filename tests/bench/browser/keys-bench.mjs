// What a key costs in Node, against a password: the CPU time of a writer's edit, and joining. The other member is in this process.
//
//   node keys-bench.mjs [ROUNDS]
import { execFile } from 'node:child_process'
import { rm, writeFile } from 'node:fs/promises'
import path from 'node:path'
import { promisify } from 'node:util'
import { hex20, install } from '../../browser/harness.mjs'
import { project } from '../../browser/project.mjs'
import { startStore } from '../../browser/store.mjs'
import { importLibrary } from '../../browser/libraries.mjs'

const Y = await importLibrary('yjs')

/** Each edit is a broadcast of its own, and all are saved. */
const WRITER = `
import { Doc } from 'yjs'
import { Easypeers, EasypeersProvider } from './entry.mjs'
const [topic, options] = JSON.parse(process.argv[2])
const cpu = since => { const { user, system } = process.cpuUsage(since); return user + system }
Easypeers.newKey()
const [start, before] = [performance.now(), process.cpuUsage()]
const peer = new Easypeers(topic, options)
const [state, provider] = [peer.state('board', { keep: true }), new EasypeersProvider(peer, new Doc(), { keep: true })]
await Promise.all([peer.ready(), state.loaded, provider.loaded])
const result = { 'joining, ms': performance.now() - start, 'joining, ms of CPU': cpu(before) / 1000 }
const edits = { state: at => state.set('count', at), Yjs: () => provider.doc.getText('text').insert(0, 'x') }
for (const [name, edit] of Object.entries(edits)) {
  const before = process.cpuUsage()
  for (let at = 0; at < 200; at++) await new Promise(resolve => setTimeout(resolve, 40, edit(at)))
  result['an edit of ' + name + ', µs of CPU'] = cpu(before) / 200
}
console.log(JSON.stringify(result))
await provider.destroy()
await peer.close()`

const store = await startStore()
const folder = await project({ nodeFolder: install })
await writeFile(path.join(folder, 'entry.mjs'), "export { Easypeers } from 'easypeers'\nexport * from 'easypeers/yjs'\n")
await writeFile(path.join(folder, 'writer.mjs'), WRITER)
const { Easypeers, EasypeersProvider } = await import(path.join(folder, 'entry.mjs'))

const rounds = { password: [], key: [] }
for (let round = 0; round < Number(process.argv[2] ?? 7); round++) {
  for (const [option, results] of Object.entries(rounds)) {
    const [topic, options] = [hex20(), { trackers: store.ws, iceServers: [], [option]: Easypeers.newKey() }]
    const other = new Easypeers(topic, options)
    const provider = new EasypeersProvider(other, new Y.Doc())
    await Promise.all([other.state('board').loaded, provider.loaded])
    const { stdout } = await promisify(execFile)(process.execPath, ['writer.mjs', JSON.stringify([topic, options])], { cwd: folder })
    results.push(JSON.parse(stdout))
    await provider.destroy()
    await other.close()
  }
}
const median = (results, row) => Math.round(results.map(result => result[row]).sort((a, b) => a - b)[results.length >> 1])
console.table(Object.fromEntries(Object.keys(rounds.key[0]).map(row => [row, { password: median(rounds.password, row), key: median(rounds.key, row) }])))
await store.stop()
await rm(folder, { recursive: true })
