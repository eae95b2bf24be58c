// Shows the room's share link as text and as a QR code, and explains what the link allows.
//
// The link may contain an *edit key*, which allows changing the room's notes, or a *view key*,
// which only allows reading them. A visitor with the edit key can choose which one to share.
import { encode } from 'uqr'
import { byId, makeCopyButton } from './dom.js'
import { key as joinedKey, me, onJoin, onLock } from './mesh.js'
import { isProtected, keyOf, linkOf, topicOf } from './urls.js'
import { tab } from './storage.js'

/** The size of one module, which is one square of the QR code. */
const QR_MODULE_PX = 6
/** The most bytes that a code holds with error correction M. */
const MAX_QR_BYTES = 2331

/** Draws the QR code dark on light in every colour scheme, with the quiet zone that scanners need. @param {string} text */
function drawCode (text) {
  const canvas = /** @type {HTMLCanvasElement} */ (byId('qr'))
  const context = canvas.getContext('2d')
  canvas.hidden = text.length > MAX_QR_BYTES
  if (canvas.hidden || !context) return
  const { data, size } = encode(text, { ecc: 'M', border: 4 })
  canvas.width = canvas.height = size * QR_MODULE_PX
  data.forEach((row, y) => row.forEach((isDark, x) => {
    context.fillStyle = isDark ? '#000' : '#fff'
    context.fillRect(x * QR_MODULE_PX, y * QR_MODULE_PX, QR_MODULE_PX, QR_MODULE_PX)
  }))
}

const RIGHTS = {
  open: 'Anyone who joins with this link can chat and edit the notes.',
  password: 'This link asks for the password, which it does not contain. Tell the password separately.',
  edit: 'Anyone with this link can edit and erase the notes. You cannot take that right back.',
  view: 'Anyone with this link can read the notes, but not edit them.'
}

/**
 * Asks the tracker for its address on the local network. Resolves to `null` if it has none.
 * @returns {Promise<string | null>}
 */
const fetchNetworkHost = () => fetch(new URL('network.json', import.meta.url))
  .then(response => response.json())
  .then(({ host }) => host, () => null)

/** @type {string | null} */
let networkHost = null

/** Replaces `localhost` in a link, so that other devices can open it. @param {string} link */
export const shareable = link => link.replace(location.host, networkHost ?? location.host)

export function startShare () {
  const choice = /** @type {HTMLSelectElement} */ (byId('link-kind'))
  const card = /** @type {HTMLDetailsElement} */ (byId('code'))
  /** The view key that belongs to the edit key in the page's address, once the peer has joined with it. @type {string | null} */
  let viewKey = null
  const key = () => viewKey && choice.value === 'view' ? viewKey : keyOf()
  const link = () => shareable(linkOf(topicOf(), { key: key(), hasPassword: isProtected() }))
  const rights = () => key() ? key()?.startsWith('edit') ? 'edit' : 'view' : isProtected() ? 'password' : 'open'
  const show = () => {
    choice.hidden = !viewKey
    byId('link-rights').textContent = RIGHTS[rights()]
    byId('link').textContent = link()
    drawCode(link())
  }
  makeCopyButton(byId('share'), link)
  // An edit key cannot be revoked, so the card opens with its warning and offers the read-only link.
  // It also opens to say that a link alone is not enough.
  byId('share').addEventListener('click', () => { card.open ||= ['edit', 'password'].includes(rights()) })
  if (/^(localhost|127\.|\[::1\])/.test(location.hostname)) {
    byId('here').hidden = false
    fetchNetworkHost().then(host => {
      networkHost = host
      if (host) byId('here').textContent = 'Devices in the same network as this computer can open this link.'
      show()
    })
  }
  choice.addEventListener('change', show)
  addEventListener('hashchange', () => {
    if (topicOf() !== tab.topic || keyOf() !== joinedKey) viewKey = null
    show()
  })
  onLock(show)
  onJoin(() => {
    viewKey = me.canWrite ? me.viewKey : null
    show()
  })
  show()
}
