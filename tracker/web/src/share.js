// The link to this topic, to copy and as a QR code.
import { encode } from 'uqr'
import { byId, copies } from './dom.js'
import { keyOf, linkOf, topicOf } from './place.js'

/** Pixels for each module of the code. */
const MODULE = 6
/** The most bytes that a code holds with error correction M. */
const LONGEST = 2331

/** Dark on light in every colour scheme, with the quiet zone that readers need. @param {string} text */
function drawCode (text) {
  const canvas = /** @type {HTMLCanvasElement} */ (byId('qr'))
  const context = canvas.getContext('2d')
  canvas.hidden = text.length > LONGEST
  if (canvas.hidden || !context) return
  const { data, size } = encode(text, { ecc: 'M', border: 4 })
  canvas.width = canvas.height = size * MODULE
  data.forEach((row, y) => row.forEach((isDark, x) => {
    context.fillStyle = isDark ? '#000' : '#fff'
    context.fillRect(x * MODULE, y * MODULE, MODULE, MODULE)
  }))
}

export function startShare () {
  const link = () => linkOf(topicOf(), keyOf())
  const show = () => {
    byId('link').textContent = link()
    drawCode(link())
  }
  copies(byId('share'), link)
  byId('here').hidden = !/^(localhost|127\.|\[::1\])/.test(location.hostname)
  addEventListener('hashchange', show)
  show()
}
