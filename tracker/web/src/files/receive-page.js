// The page that opens for a share link from the terminal command `peer send`. It finds the sender
// in the room that the link's code names. Then it shows the offered text, or lists the files and
// saves them after a click. Several files become one ZIP archive, which is written as they arrive
// and keeps their folders, times and executable bits.
//
// A code such as `4821-otter-lemon-harbor` has two parts: the number names the room, and the words
// are its password. A *stream* is the sender's piped input, whose size is unknown.
import { makeZip } from 'client-zip'
import { byId, makeCopyButton, element, messageOf, plural } from '../dom.js'
import { Easypeers, retryButton, loadLibrary } from '../load-library.js'
import { cleanFileName } from '../sanitise-names.js'
import { tracker } from '../urls.js'
import { readCode } from './code.js'
import { MAX_BLOB_ARCHIVE_BYTES, askForSaveFile, createBlobSink, download, coalesceChunks, isAbort, isFull, nameInArchive, sizeOf } from './saving.js'
import { SenderClient } from './sender-client.js'

/** @typedef {import('easypeers').Easypeers} Peer */
/** @typedef {import('./sender-client.js').Listing} Listing */

/** How long the page looks for the sender. */
const SENDER_SEARCH_TIMEOUT_MS = 30_000
/**
 * How long after the tracker's first answer the page waits before it trusts that the room is empty.
 */
const EMPTY_ROOM_GRACE_MS = 2000
const MAX_LISTED_FILES = 200

const EXPIRED_MESSAGE = 'Nobody offers anything under this link. It works once, and only while the sender waits. Ask for a new one.'
const WRONG_WORDS_MESSAGE = 'The words of this code are wrong, and three wrong tries end the offer. Ask the sender for the link again.'
const OTHER_VERSION_MESSAGE = 'The sender runs another version of Easypeers than this page. Ask the sender to update, and to send a new link.'

/** @param {string} words */
function showState (words, className = '') {
  const state = byId('receive-state')
  if (state.textContent !== words) Object.assign(state, { textContent: words, className })
}

/**
 * Resolves to the sender's address. If the room looks empty, the page soon says that the link has expired. It keeps looking all the same,
 * because the nodes of a cluster learn of each other's members with a delay. It also keeps looking beside a peer of another version, which
 * may be a second receiver.
 * @param {Peer} peer @returns {Promise<string>}
 */
function findSender (peer) {
  let [poll, deadline, answered] = [0, 0, Infinity]
  // `stats().members` is the size of the room, and `null` until the tracker has answered. The link
  // is dead if we know every member of the room, and none of them is the sender.
  const isDead = () => performance.now() - answered >= EMPTY_ROOM_GRACE_MS && peer.stats().members === peer.members().length + 1
  const failure = () => peer.status().code === 'other_version' ? OTHER_VERSION_MESSAGE : isDead() ? EXPIRED_MESSAGE : ''
  return new Promise((resolve, reject) => {
    const check = () => {
      const { code, reason } = peer.status()
      const sender = peer.members().find(({ profile }) => profile.send === 1)
      if (peer.stats().members !== null) answered = Math.min(answered, performance.now())
      if (sender) resolve(sender.address)
      else if (code === 'password_mismatch') reject(new Error(WRONG_WORDS_MESSAGE))
      else if (code === 'tracker_refused') reject(new Error(`The tracker refuses this page: ${reason}.`))
      else if (failure()) showState(failure(), 'bad')
    }
    peer.on('join', check).on('state', check)
    poll = window.setInterval(check, 100)
    deadline = window.setTimeout(() => reject(
      new Error(failure() || `No sender was found: ${peer.status().reason}. The offer may have ended.`)
    ), SENDER_SEARCH_TIMEOUT_MS)
  }).finally(() => {
    peer.off('join').off('state')
    clearInterval(poll)
    clearTimeout(deadline)
  })
}

/** @param {Listing['files']} files */
function showFiles (files) {
  const rows = files.slice(0, MAX_LISTED_FILES)
    .map(({ name, size }) => element('li', {}, element('span', {}, cleanFileName(name)), element('small', {}, sizeOf(size))))
  if (files.length > MAX_LISTED_FILES) rows.push(element('li', {}, `and ${files.length - MAX_LISTED_FILES} more`))
  byId('receive-list').replaceChildren(...rows)
  byId('receive-list').hidden = rows.length === 0
}

/** @param {string} text */
function showText (text) {
  byId('receive-title').textContent = 'A text for you'
  Object.assign(byId('receive-text'), { textContent: text, hidden: false })
  makeCopyButton(Object.assign(byId('receive-copy'), { hidden: false }), () => text)
  showState('It is gone when you close this page.')
}

/**
 * Yields the entries of the ZIP archive. Files that the sender can no longer read are added to
 * `missed`.
 * @param {SenderClient} source @param {Listing} listing @param {Listing['files']} missed
 */
async function * entries (source, listing, missed) {
  const { files, folders, details } = listing
  /** @param {string} name @param {import('./sender-client.js').Stamp | undefined} stamp @param {boolean} isFolder */
  const about = (name, stamp, isFolder) => ({
    name: nameInArchive(name),
    // A ZIP archive can only store dates from 1980 to 2107.
    lastModified: stamp && new Date(Math.min(Math.max(Number(stamp[0]) || 0, 315_619_200), 4_354_732_800) * 1000),
    mode: isFolder || stamp?.[2] ? 0o755 : 0o644
  })
  yield * folders.map((name, index) => about(`${name}/`, details.folders?.[index], true))
  for await (const { index, content } of source.files(listing)) {
    if (content) yield { ...about(files[index].name, details.files?.[index], false), input: content }
    else missed.push(files[index])
  }
}

/**
 * Shows the list of files and the Save button, and runs the download when it is clicked. A failed
 * download can be tried again, unless it is a stream or the sender has gone.
 * @param {Peer} peer @param {SenderClient} source @param {Listing} listing
 */
function offerSaving (peer, source, listing) {
  const { files, folders, details } = listing
  const isArchive = files.length !== 1 || folders.length > 0
  const tops = new Set([...folders, ...files.map(({ name }) => name)].map(name => name.split('/')[0]))
  const name = isArchive ? `${tops.size === 1 ? [...tops][0] : 'files'}.zip` : files[0].name
  const size = details.stream ? Infinity : files.reduce((sum, { size }) => sum + size, 0)
  const [button, bar] = [byId('receive-save'), /** @type {HTMLProgressElement} */ (byId('receive-progress'))]
  // The size above which we ask for a file on the disk. `undefined` selects the default.
  let large = isArchive ? MAX_BLOB_ARCHIVE_BYTES : undefined

  /** Receives everything into `sink`, and resolves to the files that the sender could not read. @param {WritableStream} sink */
  async function write (sink) {
    /** @type {Listing['files']} */
    const missed = []
    let bytes = 0
    source.onProgress = more => {
      bytes += more
      if (details.stream) showState(`Receiving. Keep this page open. ${sizeOf(Number(bytes.toPrecision(1)))} so far.`)
      else bar.value = bytes
    }
    Object.assign(bar, { max: details.stream ? 1 : size || 1, value: 0, hidden: false })
    if (details.stream) bar.removeAttribute('value')
    await source.start()
    if (isArchive) await makeZip(entries(source, listing, missed)).pipeThrough(coalesceChunks()).pipeTo(sink)
    else await source.writeOnly(listing, sink)
    bar.value = bar.max
    return missed
  }

  async function save () {
    const [file, memory] = [await askForSaveFile({ name, size }, large), createBlobSink()]
    button.hidden = true
    showState('Receiving. Keep this page open.')
    const missed = await write(file ?? memory).catch(async error => {
      if (file && !file.locked) file.abort().catch(() => {})
      await source.stop(error)
      throw new Error(messageOf(error), { cause: error })
    })
    if (!file) {
      download(memory.blob(), name)
      Object.assign(button, { textContent: 'Save again', hidden: false, className: '', onclick: () => download(memory.blob(), name) })
    }
    if (missed.length > 0) {
      showFiles(missed)
      showState(`${cleanFileName(name)} lacks ${plural(missed.length, 'file')}, which changed or vanished at the sender:`, 'bad')
    } else showState(`✓ Received ${cleanFileName(name)}.`, 'good')
    await source.done(missed.length)
    peer.close()
  }

  const omitted = details.omitted ? ` The sender left out ${Number(details.omitted)} more, which it cannot send.` : ''
  showFiles(details.stream ? [] : files)
  showState(details.stream ? 'A stream of unknown size.' : `${plural(files.length, 'file')}, ${sizeOf(size)}.${omitted}`)
  button.textContent = isArchive ? 'Save as a ZIP archive' : 'Save'
  button.hidden = false
  button.onclick = () => save().catch(error => {
    if (isAbort(error)) return
    showState(`Not received: ${messageOf(error)}.`, 'bad')
    // If the browser's storage is full, the next try writes straight to the disk, which may have
    // space.
    if (isFull(error.cause)) large = 0
    bar.hidden = true
    Object.assign(button, { textContent: 'Try again', hidden: details.stream || source.isGone })
  })
}

/** @param {string} code such as `4821-otter-lemon-harbor` */
export async function startReceiving (code) {
  document.body.classList.add('receiving')
  /** @type {Peer | undefined} */
  let peer
  try {
    const { number, password } = readCode(code)
    await loadLibrary(retry => {
      showState('This page could not download its peer. ', 'bad')
      byId('receive-state').append(retryButton(() => {
        showState('Looking for the sender.')
        retry()
      }))
    })
    peer = new Easypeers(`easypeers-send-${number}`, { tracker, password })
    const source = new SenderClient(peer, await findSender(peer), words => {
      showState(`Not received: ${words}.`, 'bad')
      byId('receive-save').hidden = true
    })
    const listing = await source.list()
    if (typeof listing.details.text !== 'string') return offerSaving(peer, source, listing)
    await source.start()
    showText(listing.details.text)
    await source.done(0)
    peer.close()
  } catch (error) {
    // Close the peer so that it stops reconnecting. If the code's words are wrong, each connection
    // counts as a guess, and three guesses end the offer.
    peer?.close()
    showState(messageOf(error), 'bad')
  }
}
