// The tracker's counts, for as long as "Use it" is open.
import { byId } from './dom.js'

const EVERY = 2000

export const hasStore = () => fetch('stats.json').then(response => response.json()).then(({ store }) => store === true, () => false)

/** @param {number} seconds */
function uptime (seconds) {
  if (seconds < 120) return `${seconds} seconds`
  if (seconds < 7200) return `${Math.floor(seconds / 60)} minutes`
  return seconds < 172800 ? `${Math.floor(seconds / 3600)} hours` : `${Math.floor(seconds / 86400)} days`
}

export function startServer () {
  const box = byId('use')
  let answered = ''
  let isAsking = false

  async function ask () {
    if (isAsking || document.hidden || !box.hasAttribute('open')) return
    isAsking = true
    try {
      const stats = await (await fetch('stats.json', { cache: 'no-store' })).json()
      for (const id of ['connections', 'swarms', 'peers']) byId(id).textContent = stats[id] ?? '–'
      if (!stats.version) byId('uptime').textContent = 'This server keeps its counts private.'
      else byId('uptime').textContent = stats.draining ? 'The server is shutting down.' : `Version ${stats.version}, up for ${uptime(stats.uptime_seconds)}.`
      answered = new Date().toLocaleTimeString()
    } catch {
      byId('uptime').textContent = `The server does not answer.${answered && ` These numbers are from ${answered}.`}`
    }
    isAsking = false
  }

  box.addEventListener('toggle', ask)
  setInterval(ask, EVERY)
}
