// npm peerjs, set up as docs/clients.md says.
import { Peer } from 'peerjs'

const { hostname: host, port, origin } = new URL(`http://${location.hash.slice(1)}`)
const { iceServers } = await (await fetch(`${origin}/ice.json`)).json()
const log = []

function listen (connection) {
  connection.on('data', data => log.push(`${connection.peer}: ${data}`))
  return new Promise(resolve => connection.on('open', () => resolve(connection)))
}

/** Logs when the first frame of a call's video has been shown. */
function watch (call) {
  call.on('stream', stream => {
    const video = Object.assign(document.createElement('video'), { srcObject: stream, muted: true, autoplay: true })
    video.addEventListener('loadeddata', () => log.push(`video of ${call.peer}, ${video.videoWidth} wide`))
    document.body.append(video)
  })
}

function camera () {
  const canvas = Object.assign(document.createElement('canvas'), { width: 64, height: 48 })
  setInterval(() => canvas.getContext('2d').fillRect(Math.random() * 64, 0, 1, 48), 100)
  return canvas.captureStream()
}

Object.assign(globalThis, {
  log,
  start (id, options) {
    const peer = globalThis.peer = new Peer(id, { host, port, config: { iceServers }, ...options })
    peer.on('open', id => log.push(`open ${id}`))
    peer.on('error', error => log.push(`error ${error.type}`))
    peer.on('connection', connection => {
      const opened = listen(connection)
      // The greeting shows that the caller's end is open too, so the answer cannot arrive too early.
      connection.once('data', async () => (await opened).send('welcome'))
    })
    peer.on('call', call => {
      watch(call)
      call.answer(camera())
    })
  },
  connect: id => void listen(globalThis.peer.connect(id)).then(connection => connection.send('hello')),
  call: id => watch(globalThis.peer.call(id, camera())),
  ready: true
})
