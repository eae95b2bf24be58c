// Pages with `easypeers/media` and a fake camera, by `page.evaluate` alone, so that Chromium and Firefox do the same.
/* global call */
import assert from 'node:assert/strict'
import { until } from './harness.mjs'

export const CAMERA = ['--use-fake-device-for-media-stream', '--autoplay-policy=no-user-gesture-required', '--mute-audio']

/** Runs in the page. Frames count when they are decoded and shown. */
async function prepare ([home, hasSound]) {
  const [{ Easypeers }, { Media }] = await Promise.all(['easypeers.mjs', 'easypeers-media.mjs'].map(name => import(home + name)))
  const film = audio => navigator.mediaDevices.getUserMedia({ video: { width: 160, height: 120, frameRate: 5 }, audio })
  const call = globalThis.call = { Easypeers, Media, film, camera: await film(hasSound && { echoCancellation: false, noiseSuppression: false, autoGainControl: false }), shown: new Map(), connections: [], errors: [] }
  globalThis.RTCPeerConnection = class extends globalThis.RTCPeerConnection {
    constructor (configuration) {
      super(configuration)
      if (configuration.bundlePolicy === 'max-bundle' && new Error().stack.includes('easypeers-media')) call.connections.push(this)
    }
  }
  call.listen = (media = new Media(call.peer)) => {
    call.media = media
      .on('error', ({ code, message }) => call.errors.push([code, message]))
      .on('stream', (stream, { meta }) => {
        const video = Object.assign(document.createElement('video'), { srcObject: stream, muted: true, autoplay: true })
        const shown = { name: meta.name ?? meta.kind, frames: 0, video: document.body.appendChild(video) }
        const count = () => video.requestVideoFrameCallback(() => { shown.frames++; count() })
        count()
        call.shown.set(stream, shown)
      })
      .on('streamend', stream => {
        call.shown.get(stream).video.remove()
        call.shown.delete(stream)
      })
  }
  call.join = (topic, options) => {
    call.peer = new Easypeers(topic, options)
    call.connections.length = 0
    call.listen()
    call.media.addStream(call.camera, { meta: { name: options.name } })
    return call.peer.address
  }
}

/** Makes a page that is open ready for calls. Sound takes most of the CPU time. */
export async function caller ({ page }, name, lab, hasSound = false) {
  await page.evaluate(prepare, [lab.tracker.http, hasSound])
  const one = {
    name,
    run: (...args) => page.evaluate(...args),
    async join (topic, options) {
      one.address = await page.evaluate(args => call.join(...args), [topic, { name, ...options }])
    },
    /** Waits until it has exactly these streams, and each brings new frames. */
    async sees (...names) {
      await page.evaluate(() => call.shown.forEach(shown => { shown.frames = 0 }))
      let found
      await until(`${name} sees ${names}`, async () => {
        found = await page.evaluate(() => [...call.shown.values()].map(({ name, frames }) => frames > 1 ? name : `${name} without frames`))
        return String(found.sort()) === String(names.sort())
      }, 90_000).catch(async error => assert.fail(`${error.message}, but ${found} ${await page.evaluate(() => JSON.stringify([call.errors,
        call.peer.status(), call.connections.map(one => [one.connectionState, one.signalingState])]))}`))
    },
    leave: () => page.evaluate(() => {
      call.media?.close()
      return call.peer?.close()
    })
  }
  return one
}

/** All join at the same moment, and each sees the others. */
export async function meet (callers, topic, options) {
  await Promise.all(callers.map(one => one.join(topic, options)))
  await Promise.all(callers.map(one => one.sees(...callers.filter(other => other !== one).map(({ name }) => name))))
}
