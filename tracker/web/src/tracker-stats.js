// Polls the tracker's statistics, and shows them in the demo page's "Use it" card while that is
// open.
import { byId } from './dom.js'

const POLL_INTERVAL_MS = 2000
const ANSWER_TIMEOUT_MS = 5000

const fetchStats = () => fetch('stats.json', { cache: 'no-store', signal: AbortSignal.timeout(ANSWER_TIMEOUT_MS) })

/** @type {boolean | undefined} */
let knownStore

async function askForStore () {
  const response = await fetchStats()
  // A proxy may keep the statistics private for good. The store then says itself if it is missing.
  const isRefused = [401, 403, 404].includes(response.status)
  const { store } = await response.json().catch(() => ({}))
  return typeof store === 'boolean' ? store : isRefused || undefined
}

/**
 * Resolves to whether the tracker stores documents (`--store`). It asks until the tracker answers.
 * @param {() => void} onSilence called after each failed attempt
 * @returns {Promise<boolean>}
 */
export async function hasStore (onSilence) {
  // A store that was missing may have come with a restart.
  knownStore ||= await askForStore().catch(() => undefined) ?? knownStore
  if (knownStore !== undefined) return knownStore
  onSilence()
  await new Promise(resolve => setTimeout(resolve, POLL_INTERVAL_MS))
  return hasStore(onSilence)
}

/** @param {number} seconds */
function uptime (seconds) {
  if (seconds < 120) return `${seconds} seconds`
  if (seconds < 7200) return `${Math.floor(seconds / 60)} minutes`
  return seconds < 172800 ? `${Math.floor(seconds / 3600)} hours` : `${Math.floor(seconds / 86400)} days`
}

export function startTrackerStats () {
  const box = byId('use')
  let lastAnswerTime = ''
  let isPolling = false

  async function poll () {
    if (isPolling || document.hidden || !box.hasAttribute('open')) return
    isPolling = true
    try {
      const stats = await (await fetchStats()).json()
      for (const id of ['connections', 'swarms', 'peers']) byId(id).textContent = stats[id] ?? '–'
      if (!stats.version) byId('uptime').textContent = 'This server keeps its counts private.'
      else byId('uptime').textContent = stats.draining ? 'The server is shutting down.' : `Version ${stats.version}, up for ${uptime(stats.uptime_seconds)}.`
      lastAnswerTime = new Date().toLocaleTimeString()
    } catch {
      byId('uptime').textContent = `The server does not answer.${lastAnswerTime && ` These numbers are from ${lastAnswerTime}.`}`
    }
    isPolling = false
  }

  box.addEventListener('toggle', poll)
  setInterval(poll, POLL_INTERVAL_MS)
}
