// One of two Node processes with a link between them. The one that is told to start sends batches of texts, and the other
// asks for the next batch. Each reports its CPU time since the first text, and its memory.
import { once } from 'node:events'
import { createRequire } from 'node:module'
import { importLibrary } from '../../../browser/libraries.mjs'

const BATCH = 100
const TEXT = 'x'.repeat(200)
const UNLIMITED = { perSecond: 100_000, burst: 1_000_000 }
const { folder, tracker, topic, direct, seconds } = JSON.parse(process.argv[2])

/** `hear` gets every text. Resolves to the function that sends one, once there is a neighbour. */
function joinEasypeers (hear) {
  const Easypeers = createRequire(import.meta.url)(`${folder}/node.cjs`)
  const peer = new Easypeers(topic, { trackers: tracker, iceServers: [], rate: UNLIMITED })
  peer.on('message', ({ message }) => hear(message))
  return new Promise(resolve => peer.once('connect', to => resolve(text => direct ? peer.send(to, text) : peer.send(text))))
}

async function joinP2pt (hear) {
  const { default: P2PT } = await importLibrary('p2pt')
  const p2pt = new P2PT([tracker], topic)
  p2pt._rtcConfig = { iceServers: [] }
  p2pt.on('data', (_peer, data) => hear(Buffer.from(data).toString()))
  const peer = await new Promise(resolve => p2pt.once('peerconnect', resolve).start())
  // Not p2pt's own messages: it loses some (version 1.6.2).
  return text => peer.send(text)
}

let texts = 0
let before
let end
const finish = () => process.send({ texts, cpu: process.cpuUsage(before), memory: process.memoryUsage().rss })

function sendBatch () {
  if (performance.now() > end) {
    send('end')
    return finish()
  }
  for (let count = 0; count < BATCH; count++) send(TEXT)
  texts += BATCH
}

const send = await (folder ? joinEasypeers : joinP2pt)(text => {
  before ??= process.cpuUsage()
  if (text === 'end') finish()
  else if (text === 'next') sendBatch()
  else if (++texts % BATCH === 0) send('next')
})
process.on('disconnect', () => process.exit())
process.send('connected')
await once(process, 'message')
before = process.cpuUsage()
end = performance.now() + seconds * 1000
sendBatch()
