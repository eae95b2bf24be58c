// A video room for a handful of people. A visitor without a camera still sees the others.
import { Media } from 'easypeers/media'
import { byId, topicOf, trackers } from './place.js'

async function join () {
  if (!navigator.mediaDevices) throw new Error('This browser offers no camera here. Open the page over HTTPS or on localhost.')
  const camera = navigator.mediaDevices.getUserMedia({ video: true, audio: true }).catch(say)
  camera.then(stream => { if (stream) show(stream, 'You').muted = true })

  const { Easypeers } = await import('easypeers')
  const media = new Media(new Easypeers(topicOf('call'), { trackers }))
  media.on('stream', (stream, { from }) => show(stream, Easypeers.nicknameOf(from).name))
  media.on('streamend', stream => byId(stream.id).remove())
  media.on('error', say)
  const stream = await camera
  if (stream) media.addStream(stream)
}

if (globalThis.RTCPeerConnection) join().catch(say)
else say(new Error('Calls need WebRTC, which this browser lacks or has switched off.'))

/** @param {MediaStream} stream @param {string} title */
function show (stream, title) {
  const video = document.createElement('video')
  Object.assign(video, { id: stream.id, title, srcObject: stream, autoplay: true, playsInline: true, controls: true })
  return byId('videos').appendChild(video)
}

/** @param {Error} error */
function say (error) {
  byId('status').textContent = error.message
}
