// CPU profiles of pages, as files for Chromium's developer tools and as a short list on standard error.
import { mkdir, writeFile } from 'node:fs/promises'
import path from 'node:path'

const LISTED = 20

/** Does the work of a row. If the run asks for it, it writes a profile of each of these pages. */
export async function profiled ({ profile: folder, column, rows }, row, members, work) {
  if (!folder || !rows.includes(row)) return work()
  for (const { session } of members) {
    await session.send('Profiler.enable')
    await session.send('Profiler.setSamplingInterval', { interval: 250 })
    await session.send('Profiler.start')
  }
  const result = await work()
  await mkdir(folder, { recursive: true })
  for (const [at, { session }] of members.entries()) {
    const { profile } = await session.send('Profiler.stop')
    const file = path.join(folder, `${column.id}-${row}-${at === 0 ? 'sender' : 'receiver'}.cpuprofile`)
    await writeFile(file, JSON.stringify(profile))
    console.error(`${file}\n${hottest(profile)}`)
  }
  return result
}

/** The functions with the most samples of their own. */
function hottest ({ nodes }) {
  const samples = new Map()
  for (const { callFrame: { functionName }, hitCount = 0 } of nodes) {
    if (functionName !== '(idle)') samples.set(functionName, (samples.get(functionName) ?? 0) + hitCount)
  }
  const total = [...samples.values()].reduce((sum, count) => sum + count, 0)
  const line = ([name, count]) => `${(100 * count / total).toFixed(1).padStart(6)} %  ${name.slice(0, 140) || '(anonymous)'}`
  return [...samples].sort((a, b) => b[1] - a[1]).slice(0, LISTED).map(line).join('\n')
}
