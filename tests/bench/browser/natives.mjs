// Many native peers of one room, spread over several Node processes. The benchmarks of large rooms share this.
import { execFileSync, fork, spawnSync } from 'node:child_process'
import { readFileSync, readdirSync } from 'node:fs'
import { setTimeout as delay } from 'node:timers/promises'

export const sum = values => values.reduce((total, value) => total + value, 0)
export const quantile = (values, part) => values.toSorted((a, b) => a - b)[Math.round((values.length - 1) * part)]

/** Runs this program again in a network namespace of its own, where loopback is the only interface. Returns only in there. */
export function enterNamespace () {
  if (process.env.IN_NAMESPACE) return void execFileSync('ip', ['link', 'set', 'lo', 'up'])
  const flags = process.getuid() === 0 ? '--net' : '-rn'
  const { status } = spawnSync('unshare', [flags, process.execPath, ...process.argv.slice(1)], {
    stdio: 'inherit', env: { ...process.env, IN_NAMESPACE: '1' }
  })
  process.exit(status ?? 1)
}

/** Packets that have gone over loopback. */
export const packets = () => Number(readFileSync('/proc/net/dev', 'utf8').match(/lo:\s*\d+\s+(\d+)/)[1])

/** The IP bytes of those packets. */
export const ipBytes = () => Number(readFileSync('/proc/net/dev', 'utf8').match(/lo:\s*(\d+)/)[1])

/** Milliseconds of CPU time that the living threads of a process have used. */
export const cpuMs = pid => sum(readdirSync(`/proc/${pid}/task`).map(thread => {
  try {
    return Number(readFileSync(`/proc/${pid}/task/${thread}/schedstat`, 'utf8').split(' ')[0]) / 1e6
  } catch {
    return 0 // The thread has just ended.
  }
}))

export const memoryMiB = pid => Number(readFileSync(`/proc/${pid}/smaps_rollup`, 'utf8').match(/^Pss:\s*(\d+)/m)[1]) / 1024

/** One process. `call` runs a function of natives-worker.mjs there. */
function startWorker (folder) {
  const child = fork(new URL('natives-worker.mjs', import.meta.url), { cwd: folder })
  const waiting = []
  child.on('message', result => waiting.shift()(result))
  child.on('exit', (code, signal) => {
    if (!child.killed) throw new Error(`a process of the crowd has ended with ${signal ?? code}`)
  })
  return {
    pid: child.pid,
    kill: () => child.kill('SIGKILL'),
    call: (name, ...args) => new Promise(resolve => {
      waiting.push(resolve)
      child.send({ name, args })
    })
  }
}

export class Crowd {
  /** `folder` has the package in its node_modules. */
  constructor (folder, processes) {
    this.workers = Array.from({ length: processes }, () => startWorker(folder))
    process.on('exit', this.close)
  }

  /** The results of a function in all processes. Lists are joined. */
  async all (name, ...args) {
    return (await Promise.all(this.workers.map(worker => worker.call(name, ...args)))).flat()
  }

  /** Adds peers at the rate of ten a second, however busy the processes are. */
  async join (count, topic, tracker) {
    const [start, joins] = [performance.now(), []]
    for (let at = 0; at < count; at++) {
      await delay(start + at * 100 - performance.now())
      joins.push(this.workers[at % this.workers.length].call('join', topic, tracker))
    }
    await Promise.all(joins)
  }

  /** Seconds until a function returns true in all processes, or null if it does not within the limit. */
  async secondsUntil (limit, name, ...args) {
    const start = performance.now()
    while (!(await this.all(name, ...args)).every(Boolean)) {
      if (performance.now() - start > limit * 1000) return null
      await delay(500)
    }
    return (performance.now() - start) / 1000
  }

  cpuMs () { return sum(this.workers.map(worker => cpuMs(worker.pid))) }

  /** Kills this many processes. The others are told first, so that they can tell a true `leave` from a false one. */
  async kill (count) {
    const doomed = this.workers.splice(0, count)
    await this.all('expectLeave', (await Promise.all(doomed.map(worker => worker.call('addresses')))).flat())
    for (const worker of doomed) worker.kill()
  }

  close = () => {
    process.off('exit', this.close)
    for (const worker of this.workers) worker.kill()
  }
}
