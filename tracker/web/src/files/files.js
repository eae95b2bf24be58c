// The demo page's "Files" view. The visitor sends a file to one member, with the form or by
// dropping it on that member in the map, and accepts or declines the files that other members
// offer. Several files need only one answer.
import { button, byId, element, field, messageOf, onSubmit, setText } from '../dom.js'
import { graph, labelOf, me, onChange, onJoin } from '../mesh.js'
import { cleanFileName } from '../sanitise-names.js'
import { showToast } from '../toast.js'
import { flag, showView } from '../panel.js'
import { IncomingBatch, MAX_BATCH_FILES, sendFiles } from './batch.js'
import { MAX_BLOB_ARCHIVE_BYTES, askForSaveFile, createBlobSink, download, isAbort, sizeOf } from './saving.js'

/** The number of finished transfers that stay in the list. */
const MAX_FINISHED_TRANSFERS = 100
/** The number of names that the question about several files shows. */
const MAX_NAMED_FILES = 3

const titleOf = (/** @type {{ name: string }[]} */ files) =>
  `${files.length} files: ${files.slice(0, MAX_NAMED_FILES).map(({ name }) => name.slice(0, 255)).join(', ')}${files.length > MAX_NAMED_FILES ? ', …' : ''}`

/**
 * Whether a member is a program outside a browser. The page cannot tell the terminal's chat, which
 * rejects every file, from a Node or Rust program that accepts them.
 * @param {import('../graph.js').Node | undefined} node
 */
const isProgram = node => node !== undefined && node.kind !== 'browser'

/**
 * Adds a row for a file to the list of transfers. Returns its progress bar, `say` to set its status
 * and buttons, and `end` to do so for the last time.
 * @param {{ name: string, size?: number }} file
 */
function addRow ({ name, size }) {
  const title = cleanFileName(name)
  const words = element('p', { className: 'soft', role: 'status' })
  const actions = element('div')
  const bar = element('progress', { max: size || 1, value: 0, ariaLabel: title, hidden: true })
  const item = element('li', { className: 'file' }, element('b', { title }, title), words, actions, bar)
  const list = byId('transfers')
  for (const old of [...list.getElementsByClassName('over')].slice(0, -MAX_FINISHED_TRANSFERS)) old.remove()
  list.append(item)
  list.scrollTop = list.scrollHeight
  byId('no-files').hidden = true

  /** @param {string} text @param {HTMLElement[]} buttons */
  function say (text, ...buttons) {
    const hadFocus = actions.contains(document.activeElement)
    words.textContent = size === undefined ? text : `${sizeOf(size)} · ${text}`
    actions.replaceChildren(...buttons)
    if (hadFocus) list.focus()
  }

  /** @param {string} text @param {HTMLElement[]} buttons */
  function end (text, ...buttons) {
    say(text, ...buttons)
    bar.hidden = true
    item.classList.add('over')
  }
  return { say, end, bar }
}

/**
 * Returns the dropped files, and the names of the dropped folders, which a browser lists as files too.
 * @param {DataTransfer} dropped @returns {[File[], string[]]}
 */
function sortOut (dropped) {
  const items = [...dropped.items].filter(({ kind }) => kind === 'file')
  const isFolder = (/** @type {File} */ _file, /** @type {number} */ at) => items[at]?.webkitGetAsEntry()?.isDirectory
  const all = [...dropped.files]
  return [all.filter((file, at) => !isFolder(file, at)), all.filter(isFolder).map(({ name }) => name)]
}

/** @param {string} words */
function announce (words) {
  flag('files')
  if (!byId('files').offsetParent) showToast(`${words} See Files.`)
}

/** @param {import('../map/map.js').MeshMap} map */
export function startFiles (map) {
  const receiver = /** @type {HTMLSelectElement} */ (byId('receiver'))
  /** Transfers that have begun. @type {Map<HTMLProgressElement, { other: string, isMine: boolean }>} */
  const running = new Map()
  /** The batches that the visitor has accepted and that are not complete. @type {Set<IncomingBatch>} */
  const batches = new Set()

  function showOnMap () {
    map.showFiles([...running].map(([bar, { other, isMine }]) => {
      const path = graph.paths.get(other) ?? [me.address, other]
      return { path: isMine ? path : [...path].reverse(), part: bar.position }
    }))
  }

  /**
   * Shows the progress in the list and on the map's path to the member `other`, until the transfer
   * is over.
   * @param {(onProgress: (bytes: number) => void) => Promise<unknown>} transfer
   * @param {HTMLProgressElement} bar @param {string} other @param {boolean} isMine
   */
  async function trackProgress (transfer, bar, other, isMine) {
    let isOver = false
    try {
      await transfer(bytes => {
        if (isOver) return
        running.set(Object.assign(bar, { value: bytes, hidden: false }), { other, isMine })
        showOnMap()
      })
    } finally {
      isOver = true
      running.delete(bar)
      showOnMap()
    }
  }

  /** @param {string} to @param {File[]} files */
  async function send (to, files) {
    const { say, end, bar } = addRow(files.length === 1 ? files[0] : { name: titleOf(files), size: files.reduce((sum, { size }) => sum + size, 0) })
    const who = labelOf(to)
    const node = graph.nodes.get(to)
    const cancelled = new AbortController()
    const cancel = button('Cancel', () => cancelled.abort(new Error('you have cancelled it')))
    say(`waiting for ${who} to accept`, cancel)
    try {
      await trackProgress(onProgress => sendFiles(me, to, files, cancelled.signal, bytes => {
        if (bar.hidden && cancel.isConnected) say(`sending to ${who}`, cancel)
        onProgress(bytes)
      }), bar, to, true)
      end(`✓ delivered to ${who}${node?.isLocal ? ', which runs in this page and keeps nothing' : ''}`)
    } catch (error) {
      const takesNoFiles = isProgram(node) && Object(error).code === 'rejected'
      const reason = takesNoFiles ? 'this program has rejected it. A chat in a terminal takes no files' : messageOf(error)
      end(`✗ not sent to ${who}: ${reason}`)
    }
  }

  /** @param {import('easypeers').FileOffer} offer */
  function receive (offer) {
    if ([...batches].some(batch => batch.take(offer))) return
    const { say, end, bar } = addRow(offer)
    const who = labelOf(offer.from)
    const failed = (/** @type {unknown} */ error) => end(`✗ not received from ${who}: ${messageOf(error)}`)

    async function accept () {
      // A large file is streamed to the disk. Without a sink, it is collected and then downloaded.
      const sink = await askForSaveFile(offer)
      say(`receiving from ${who}`, button('Cancel', () => offer.cancel()))
      if (sink) return offer.accept(sink).then(() => end(`✓ saved, from ${who}`))
      const blob = await offer.accept()
      download(blob, offer.name)
      end(`✓ received from ${who}`, button('Save again', () => download(blob, offer.name)))
    }

    say(`from ${who}`, button('Accept', () => accept().catch(error => isAbort(error) || failed(error)), 'primary'), button('Decline', () => offer.reject()))
    trackProgress(onProgress => offer.on('progress', ({ bytes }) => onProgress(bytes)).done, bar, offer.from, false).catch(failed)
    announce(`${who} offers you a file.`)
  }

  /**
   * Asks the visitor about several files, and saves them as one archive. Resolves to the answer.
   * @param {IncomingBatch} batch @param {AbortSignal} withdrawn @returns {Promise<boolean>}
   */
  const askAbout = (batch, withdrawn) => new Promise(resolve => {
    const { say, end, bar } = addRow({ name: titleOf(batch.list.files), size: batch.size })
    const who = labelOf(batch.from)
    const name = 'files.zip'
    const failed = (/** @type {unknown} */ error) => {
      end(`✗ not received from ${who}: ${messageOf(error)}`)
      resolve(false)
    }

    async function accept () {
      const [file, memory] = [await askForSaveFile({ name, size: batch.size }, MAX_BLOB_ARCHIVE_BYTES), createBlobSink()]
      if (withdrawn.aborted) return file?.abort()
      batches.add(batch)
      resolve(true)
      say(`receiving from ${who}`, button('Cancel', () => batch.stop(new Error('you have cancelled it'))))
      await trackProgress(onProgress => batch.write(file ?? memory, onProgress), bar, batch.from, false).finally(() => batches.delete(batch))
      if (file) return end(`✓ saved, from ${who}`)
      download(memory.blob(), name)
      end(`✓ received from ${who}, as ${name}`, button('Save again', () => download(memory.blob(), name)))
    }

    withdrawn.addEventListener('abort', () => failed('the offer has ended'))
    say(`from ${who}`, button('Accept', () => accept().catch(error => isAbort(error) || failed(error)), 'primary'), button('Decline', () => failed('you have declined them')))
    announce(`${who} offers you ${batch.list.files.length} files.`)
  })

  /** @param {(batch: IncomingBatch) => boolean} isMeant @param {string} reason */
  function stopBatches (isMeant, reason) {
    for (const batch of batches) if (isMeant(batch)) batch.stop(new Error(reason))
  }

  /** @param {string} to @param {File[]} files @param {string[]} [folders] */
  function sendAll (to, files, folders = []) {
    showView('files')
    for (const name of folders) addRow({ name }).end('✗ not sent: this page sends no folders. Choose the files in it, or make an archive of it')
    if (files.length > MAX_BATCH_FILES) addRow({ name: titleOf(files) }).end(`✗ not sent: choose at most ${MAX_BATCH_FILES} files at once`)
    else if (files.length > 0) send(to, files)
  }

  /**
   * Returns the receiver of a dragged file: the member under it on the map, or the selected member if it is over the panel.
   * @param {DragEvent} event
   */
  function targetOf ({ target, clientX, clientY }) {
    const address = target === byId('map') ? map.nodeAt(clientX, clientY) : byId('files').contains(/** @type {Node} */ (target)) && receiver.value
    return address && address !== me.address ? address : undefined
  }

  addEventListener('dragover', event => {
    if (!event.dataTransfer?.types.includes('Files')) return
    // Otherwise a file that is dropped beside a member would replace the page.
    event.preventDefault()
    map.point(targetOf(event))
  })
  addEventListener('drop', event => {
    if (!event.dataTransfer?.files.length) return
    event.preventDefault()
    const to = targetOf(event)
    map.point(undefined)
    if (to) sendAll(to, ...sortOut(event.dataTransfer))
    else showToast('Drop the file on a member, or choose one under Files.')
  })
  onSubmit('file-form', () => field('file').click())
  field('file').addEventListener('change', () => {
    if (receiver.value) sendAll(receiver.value, [...field('file').files ?? []])
    else showToast('Choose a member first.')
    field('file').value = ''
  })

  /** @type {Map<string, HTMLOptionElement>} */
  const options = new Map()
  const offerChoice = () => byId('choose').toggleAttribute('disabled', !receiver.value)
  receiver.addEventListener('change', offerChoice)
  onJoin(peer => {
    stopBatches(() => true, 'you have left the room')
    peer.on('file', receive)
    peer.handle('files', (list, { from, signal }) => askAbout(new IncomingBatch(from, list), signal))
    peer.handle('files stop', (id, { from }) => stopBatches(batch => batch.from === from && batch.list.id === id, 'the sender has stopped'))
  })
  // If the chosen member leaves, the choice falls back to nobody, never to another member.
  onChange(() => {
    for (const [address, option] of options) {
      if (graph.nodes.has(address)) continue
      option.remove()
      options.delete(address)
    }
    for (const node of [...graph.nodes.values()].slice(1)) {
      const option = options.get(node.id) ?? receiver.appendChild(element('option', { value: node.id }))
      options.set(node.id, option)
      setText(option, isProgram(node) ? `${node.label} (a program, may take no files)` : node.label)
    }
    offerChoice()
  })
}
