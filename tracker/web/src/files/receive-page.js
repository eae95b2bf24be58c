// The page for a link of `peer send`. It meets the sender in a topic of their own, and shows a text, or lists the files and saves them
// after a click. Several files become one ZIP archive, which is written as they arrive and keeps their folders, times and executable bits.
import { makeZip } from 'client-zip'
import { byId, copies, element, messageOf, plural } from '../dom.js'
import { Easypeers, againButton, loadLibrary } from '../load-library.js'
import { cleanFileName } from '../sanitise-names.js'
import { tracker } from '../urls.js'
import { askPlace, blobPlace, download, gathered, isAbort, sizeOf } from './saving.js'
import { Source } from './sender-client.js'

/** @typedef {import('easypeers').Easypeers} Peer */
/** @typedef {import('./sender-client.js').Listing} Listing */

/** Milliseconds to look for the sender, and until a tracker that counts nobody else is believed. */
const SEARCH = 30_000
const ALONE = 2000
const LISTED = 200
/** Above this many bytes, an archive goes straight to the disk if the browser can do that. */
const LARGE_ARCHIVE = 20e6

const DEAD = 'Nobody offers anything under this link. It works once, and only while the sender waits. Ask for a new one.'

/** @param {string} words */
function tell (words, className = '') {
  const state = byId('receive-state')
  if (state.textContent !== words) Object.assign(state, { textContent: words, className })
}

/**
 * Resolves to the sender's address. It says early that the link is dead, and keeps looking, since the nodes of a cluster learn of each
 * other's members late.
 * @param {Peer} peer @returns {Promise<string>}
 */
function findSender (peer) {
  let [poll, deadline, answered] = [0, 0, Infinity]
  const isDead = () => performance.now() - answered >= ALONE && peer.stats().members === peer.members().length + 1
  return new Promise((resolve, reject) => {
    const look = () => {
      const sender = peer.members().find(({ profile }) => profile.send === 1)
      if (peer.stats().members !== null) answered = Math.min(answered, performance.now())
      if (sender) resolve(sender.address)
      else if (peer.status().reason.includes('the last link was refused')) reject(new Error('The words of this code are wrong. Ask the sender for the link again.'))
      else if (isDead()) tell(DEAD, 'bad')
    }
    peer.on('join', look).on('state', look)
    poll = window.setInterval(look, 100)
    deadline = window.setTimeout(() => reject(new Error(isDead() ? DEAD : `No sender was found: ${peer.status().reason}. The offer may have ended.`)), SEARCH)
  }).finally(() => {
    peer.off('join').off('state')
    clearInterval(poll)
    clearTimeout(deadline)
  })
}

/** @param {Listing['files']} files */
function showFiles (files) {
  const rows = files.slice(0, LISTED).map(({ name, size }) => element('li', {}, element('span', {}, cleanFileName(name)), element('small', {}, sizeOf(size))))
  if (files.length > LISTED) rows.push(element('li', {}, `and ${files.length - LISTED} more`))
  byId('receive-list').replaceChildren(...rows)
  byId('receive-list').hidden = rows.length === 0
}

/** @param {string} text */
function showText (text) {
  byId('receive-title').textContent = 'A text for you'
  Object.assign(byId('receive-text'), { textContent: text, hidden: false })
  copies(Object.assign(byId('receive-copy'), { hidden: false }), () => text)
  tell('It is gone when you close this page.')
}

/**
 * The entries of the archive. `missed` gets the files that the sender cannot read any more.
 * @param {Source} source @param {Listing} listing @param {Listing['files']} missed
 */
async function * entries (source, listing, missed) {
  const { files, folders, details } = listing
  /** @param {string} name @param {import('./sender-client.js').Stamp | undefined} stamp @param {boolean} isFolder */
  const about = (name, stamp, isFolder) => ({
    // Windows would take `a:` for a drive.
    name: name.replace(/^([a-z]):/i, '$1%3A'),
    // A ZIP archive has the years from 1980 to 2107.
    lastModified: stamp && new Date(Math.min(Math.max(Number(stamp[0]) || 0, 315_619_200), 4_354_732_800) * 1000),
    mode: isFolder || stamp?.[2] ? 0o755 : 0o644
  })
  yield * folders.map((name, index) => about(`${name}/`, details?.folders?.[index], true))
  for await (const { index, content } of source.files(listing)) {
    if (content) yield { ...about(files[index].name, details?.files?.[index], false), input: content }
    else missed.push(files[index])
  }
}

/** @param {Peer} peer @param {Source} source @param {Listing} listing */
function offerSaving (peer, source, listing) {
  const { files, folders, details } = listing
  const isArchive = files.length !== 1 || folders.length > 0
  const tops = new Set([...folders, ...files.map(({ name }) => name)].map(name => name.split('/')[0]))
  const name = isArchive ? `${tops.size === 1 ? [...tops][0] : 'files'}.zip` : files[0].name
  const size = details?.stream ? Infinity : files.reduce((sum, { size }) => sum + size, 0)
  const [button, bar] = [byId('receive-save'), /** @type {HTMLProgressElement} */ (byId('receive-progress'))]
  let large = isArchive ? LARGE_ARCHIVE : undefined

  /** Resolves to the files that are missing. @param {WritableStream} place */
  async function write (place) {
    /** @type {Listing['files']} */
    const missed = []
    let bytes = 0
    source.onProgress = more => {
      bytes += more
      if (details?.stream) tell(`Receiving. Keep this page open. ${sizeOf(Number(bytes.toPrecision(1)))} so far.`)
      else bar.value = bytes
    }
    Object.assign(bar, { max: details?.stream ? 1 : size || 1, value: 0, hidden: false })
    if (details?.stream) bar.removeAttribute('value')
    await source.start()
    if (isArchive) await makeZip(entries(source, listing, missed)).pipeThrough(gathered()).pipeTo(place)
    else await source.writeOnly(listing, place)
    bar.value = bar.max
    return missed
  }

  async function save () {
    const [file, memory] = [await askPlace({ name, size }, large), blobPlace()]
    button.hidden = true
    tell('Receiving. Keep this page open.')
    const missed = await write(file ?? memory).catch(async error => {
      if (file && !file.locked) file.abort().catch(() => {})
      await source.stop(error)
      throw new Error(messageOf(error))
    })
    if (!file) {
      download(memory.blob(), name)
      Object.assign(button, { textContent: 'Save again', hidden: false, className: '', onclick: () => download(memory.blob(), name) })
    }
    if (missed.length > 0) {
      showFiles(missed)
      tell(`${cleanFileName(name)} lacks ${plural(missed.length, 'file')}, which changed or vanished at the sender:`, 'bad')
    } else tell(`✓ Received ${cleanFileName(name)}.`, 'good')
    await source.done(missed.length)
    peer.close()
  }

  const omitted = details?.omitted ? ` The sender left out ${Number(details.omitted)} more, which it cannot send.` : ''
  showFiles(details?.stream ? [] : files)
  tell(details?.stream ? 'A stream of unknown size.' : `${plural(files.length, 'file')}, ${sizeOf(size)}.${omitted}`)
  button.textContent = isArchive ? 'Save as a ZIP archive' : 'Save'
  button.hidden = false
  button.onclick = () => save().catch(error => {
    if (isAbort(error)) return
    tell(`Not received: ${messageOf(error)}.`, 'bad')
    // The disk may have the room that the browser lacks.
    if (messageOf(error).includes('no room')) large = 0
    bar.hidden = true
    Object.assign(button, { textContent: 'Try again', hidden: details?.stream || source.isGone })
  })
}

/** @param {string} code such as `4821-otter-lemon-harbor` */
export async function startReceiving (code) {
  document.body.classList.add('receiving')
  const [, number, password] = /^(\d{4})-([a-z]+-[a-z]+-[a-z]+)$/.exec(code.toLowerCase().replace(/(%20|[ +-])+/g, '-')) ?? []
  if (!number) return tell(`"${code.slice(0, 80)}" is not a code. A code looks like 4821-otter-lemon-harbor. Ask the sender for the link again.`, 'bad')
  /** @type {Peer | undefined} */
  let peer
  try {
    await loadLibrary(retry => {
      tell('This page could not download its peer. ', 'bad')
      byId('receive-state').append(againButton(() => {
        tell('Looking for the sender.')
        retry()
      }))
    })
    peer = new Easypeers(`easypeers-send-${number}`, { tracker, password })
    const source = new Source(peer, await findSender(peer), words => {
      tell(`Not received: ${words}.`, 'bad')
      byId('receive-save').hidden = true
    })
    const listing = await source.list()
    if (typeof listing.details?.text !== 'string') return offerSaving(peer, source, listing)
    await source.start()
    showText(listing.details.text)
    await source.done(0)
    peer.close()
  } catch (error) {
    // With wrong words, each further link would count as a guess, and three end the offer.
    peer?.close()
    tell(messageOf(error), 'bad')
  }
}
