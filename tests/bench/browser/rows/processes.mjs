// The rows that are measured without a browser: two Node processes, and native peers.
import { execFile, fork } from 'node:child_process'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import path from 'node:path'
import { promisify } from 'node:util'
import { hex20 } from '../../../browser/harness.mjs'

const PATIENCE = 120_000

async function twoProcesses (work) {
  const argument = JSON.stringify({ ...work, topic: hex20() })
  const children = [0, 1].map(() => fork(new URL('node-peer.mjs', import.meta.url), [argument]))
  const reports = () => Promise.all(children.map(child => once(child, 'message', { signal: AbortSignal.timeout(PATIENCE) })))
  try {
    await reports()
    children[0].send('start')
    const ends = (await reports()).map(([end]) => end)
    return {
      cpu: ends.reduce((sum, { cpu }) => sum + cpu.user + cpu.system, 0) / ends[1].texts,
      memory: Math.max(...ends.map(({ memory }) => memory)) / 2 ** 20
    }
  } finally {
    for (const child of children) child.kill()
  }
}

export async function node ({ lab, column, seconds }) {
  if (column.package && !existsSync(path.join(column.package, 'easypeers.node'))) return {}
  const work = { folder: column.package, tracker: lab.ws, seconds: seconds / 2 }
  const broadcast = await twoProcesses(work)
  // p2pt has one kind of message.
  const direct = column.package ? await twoProcesses({ ...work, direct: true }) : broadcast
  return {
    'Node, broadcasts of 200 bytes: CPU of both ends, µs': broadcast.cpu,
    'Node, direct messages of 200 bytes: CPU of both ends, µs': direct.cpu,
    'Node: memory of a process, MiB': broadcast.memory
  }
}

export async function native ({ column, seconds }) {
  const program = column.package && path.join(column.package, 'mesh-bench')
  if (!existsSync(program)) return {}
  const flags = ['--joins=0', '--small=0', '--large=0', '--direct=0', `--files=${Math.ceil(4 * seconds)}`]
  const { stdout } = await promisify(execFile)(program, flags, { timeout: PATIENCE })
  return { 'native, direct messages of 4 MB: CPU of both ends per GB, s': Number(/([\d.]+) CPU seconds per GB/.exec(stdout)[1]) }
}
