// One editor of a shared text, in a page. `y-provider` is y-webrtc or easypeers/yjs.
import { WebrtcProvider } from 'y-provider'
import * as Y from 'yjs'

const doc = new Y.Doc()
const text = doc.getText('text')
/** Pages of one browser share this clock. */
const now = () => performance.timeOrigin + performance.now()
let provider
let changed = 0
doc.on('update', () => { changed = now() })

export const editor = {
  openDocument ({ signaling, topic }) {
    provider = new WebrtcProvider(topic, doc, { signaling: [signaling], peerOpts: { config: { iceServers: [] } } })
    provider.awareness.setLocalStateField('here', true)
  },

  editors: () => provider.awareness.getStates().size,

  /** Types as fast as the page can, each character in a task of its own. Resolves to when it began. */
  async type (count) {
    const start = now()
    const { port1, port2 } = new MessageChannel()
    for (let at = 0; at < count; at++) {
      text.insert(Math.floor(Math.random() * (text.length + 1)), 'x')
      await new Promise(resolve => {
        port1.onmessage = resolve
        port2.postMessage(null)
      })
    }
    return start
  },

  /** When the text reached this length, or 0. */
  reached: length => text.length === length ? changed : 0
}
