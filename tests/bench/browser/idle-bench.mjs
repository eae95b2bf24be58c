// What one end of an idle native link costs each second, beside libdatachannel. Each makes 21 connections in one process, as seven
// peers do. They take turns, so that the packets of one are not counted for the other.
//
//   node tests/bench/browser/idle-bench.mjs [--installed FOLDER]
//
// It takes the programs as the tests do (tests/browser/README.md). --installed names a folder with another version of the package in node_modules.
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { rmSync } from 'node:fs'
import { setTimeout as delay } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { cpuMs, enterNamespace, packets } from './natives.mjs'
import { importLibrary } from '../../browser/libraries.mjs'

const [PEERS, CONNECTIONS, SETTLE, SECONDS] = [7, 21, 30, 30]
const { values, positionals } = parseArgs({ options: { installed: { type: 'string' } }, allowPositionals: true })

/** Each makes its connections, and returns a function that counts their open ends. */
const libraries = {
  async easypeers (tracker) {
    const Easypeers = (await import('node:module')).createRequire(`${process.cwd()}/`)('easypeers')
    const peers = Array.from({ length: PEERS }, () => new Easypeers('idle', { trackers: tracker, iceServers: [] }))
    return () => peers.flatMap(peer => peer.peers()).length
  },
  async libdatachannel () {
    const { PeerConnection } = await importLibrary('node-datachannel')
    const [connections, channels] = [[], []]
    for (let pair = 0; pair < CONNECTIONS; pair++) {
      const [a, b] = ['a', 'b'].map(name => new PeerConnection(name, { iceServers: [], bindAddress: '127.0.0.1' }))
      for (const [from, to] of [[a, b], [b, a]]) {
        from.onLocalDescription((sdp, type) => to.setRemoteDescription(sdp, type))
        from.onLocalCandidate((candidate, mid) => to.addRemoteCandidate(candidate, mid))
      }
      b.onDataChannel(channel => channels.push(channel))
      channels.push(a.createDataChannel('idle'))
      connections.push(a, b)
    }
    return () => Math.min(connections.length, channels.filter(channel => channel.isOpen()).length)
  }
}

async function measure (library, tracker, cwd) {
  const child = fork(new URL(import.meta.url), [library, tracker], { cwd })
  try {
    await delay(SETTLE * 1000)
    const before = [cpuMs(child.pid), packets()]
    await delay(SECONDS * 1000)
    const used = [(cpuMs(child.pid) - before[0]) * 1000, packets() - before[1]]
    child.send('count')
    const [ends] = await once(child, 'message')
    const [cpu, sent] = used.map(it => it / SECONDS / ends)
    console.log(`| ${library} | ${ends} | ${cpu.toFixed(0)} | ${sent.toFixed(2)} |`)
    return [cpu, sent]
  } finally {
    child.kill('SIGKILL')
  }
}

if (process.send) {
  const count = await libraries[positionals[0]](positionals[1])
  process.on('message', () => process.send(count()))
} else {
  enterNamespace()
  const { install, startTracker } = await import('../../browser/harness.mjs')
  const [tracker, folder] = [await startTracker({ args: ['--no-stun'] }), values.installed ?? await install()]
  try {
    console.log('| | ends | CPU time, µs | packets |\n| --- | ---: | ---: | ---: |')
    const [ours, theirs] = [await measure('easypeers', tracker.ws, folder), await measure('libdatachannel', tracker.ws, folder)]
    console.log(`| ratio | | ${ours.map((value, at) => (value / theirs[at]).toFixed(2)).join(' | ')} |`)
  } finally {
    await tracker.stop()
    if (!values.installed) rmSync(folder, { recursive: true })
  }
}
