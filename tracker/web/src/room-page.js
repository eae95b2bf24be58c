// The demo page for a room. It starts each part of the page, loads the package, and joins the room.
import { startChat } from './chat/chat.js'
import { startDemo } from './demo-peers.js'
import { byId } from './dom.js'
import { startFiles } from './files/files.js'
import { loadLibrary } from './load-library.js'
import { createMap } from './map/map.js'
import { follow, graph, join, onChange, onJoin } from './mesh.js'
import { showToast } from './toast.js'
import { startNotes } from './notes/notes.js'
import { startPanel } from './panel.js'
import { startPasswordForm } from './password-form.js'
import { codeOf } from './urls.js'
import { startPointers } from './pointers.js'
import { startTrackerStats } from './tracker-stats.js'
import { startSettings } from './settings.js'
import { startShare } from './share.js'
import { fail, offerRetry, startStatus } from './status.js'
import { startMemberTable } from './member-table.js'
import { startSnippetCard } from './snippet-card.js'
import { cutSoon, linksToCut, isHealing, startMeshControls } from './mesh-controls.js'

/** The map shows only this many members, the nearest first. The table lists all of them. */
const MAX_MAP_NODES = 300

export async function startRoom () {
  const map = createMap(
    { canvas: /** @type {HTMLCanvasElement} */ (byId('map')), stage: byId('stage'), fit: byId('fit') },
    { onNode: address => writeTo(address), onLink: cutSoon }
  )
  const writeTo = startChat(map)
  startPanel()
  startNotes()
  startFiles(map)
  startPointers(map)
  startMemberTable(writeTo)
  startMeshControls()
  startDemo()
  startStatus()
  startSettings()
  startPasswordForm()
  startShare()
  startSnippetCard()
  startTrackerStats()

  onChange(() => {
    const nodes = [...graph.nodes.values()].sort((a, b) => (a.hops ?? 99) - (b.hops ?? 99)).slice(0, MAX_MAP_NODES)
    const shown = new Set(nodes.map(({ id }) => id))
    const links = graph.links.filter(({ a, b }) => shown.has(a) && shown.has(b))
    map.show(nodes, links.map(({ a, b, isFallback }) => ({ a, b, isFallback, isEnding: linksToCut.has(a + b) })), isHealing())
  })
  onJoin(peer => {
    peer.on('lagged', lost => showToast(`${lost} messages were lost, because this page or a neighbour is too slow.`))
    // Let visitors try the API in the browser's console.
    Object.assign(globalThis, { easypeers: peer })
  })

  try {
    await loadLibrary(offerRetry)
    await join()
    addEventListener('hashchange', () => { if (codeOf() === undefined) follow().catch(() => location.reload()) })
    console.log(`Easypeers: this page's peer is \`easypeers\`. Try
  easypeers.send('your message')
  easypeers.on('message', data => console.log(data.from, data.message))
  easypeers.members()`)
  } catch (error) {
    fail(error)
    addEventListener('hashchange', () => location.reload())
  }
}
