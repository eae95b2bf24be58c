// What a video player does with p2p-media-loader: it names the qualities of a video, and loads their segments.
import { Core } from '/lib/p2p-media-loader-core.js'

globalThis.peers = new Set()

globalThis.openVideo = (swarmId, tracker) => {
  const core = globalThis.core = new Core({ swarmId, announceTrackers: [tracker], rtcConfig: { iceServers: [] }, p2pInactiveLoaderDestroyTimeoutMs: 1000 })
  core.addEventListener('onPeerConnect', ({ peerId }) => globalThis.peers.add(peerId))
  core.addEventListener('onPeerClose', ({ peerId }) => globalThis.peers.delete(peerId))
  core.setManifestResponseUrl(`${location.origin}/video.m3u8`)
  for (const quality of ['low', 'high']) {
    core.addStreamIfNoneExists({ runtimeId: quality, type: 'main', index: quality })
    core.updateStream(quality, [{ runtimeId: quality, externalId: 0, url: `${location.origin}/segment?${quality}`, startTime: 0, endTime: 4 }])
  }
}

globalThis.play = quality => new Promise((resolve, reject) => {
  globalThis.core.loadSegment(quality, { onSuccess: () => resolve(), onError: reject }).catch(reject)
})

globalThis.ready = true
