// `easypeers/media` as the tracker serves it, between two pages of Chromium and one of Firefox. `JOINS=50` repeats the first test.
/* global call */
import assert from 'node:assert/strict'
import { after, afterEach, before, test } from 'node:test'
import { CAMERA, caller, meet } from '../calls.mjs'
import { startFirefox } from '../firefox.mjs'
import { Lab, hex20, standIn, until } from '../harness.mjs'
import { snippet } from '../manual.mjs'

const skip = standIn ? 'the stand-in serves no peer' : false
const joins = Number(process.env.JOINS ?? 1)
const timeout = 300_000
const direct = { iceServers: [] }
const lab = new Lab()
let firefox, ann, bob, fox
if (!skip) {
  before(async () => {
    await lab.start({ args: ['--turn', '--turn-listen', '127.0.0.1:0'], flags: CAMERA })
    firefox = await startFirefox()
    ann = await caller(await lab.open('peer', `#${lab.tracker.http}`), 'Ann', lab, true)
    bob = await caller(await lab.open('peer', `#${lab.tracker.http}`), 'Bob', lab)
    fox = await caller(await firefox.open(`${lab.site.url}/peer.html#${lab.tracker.http}`), 'Fox', lab)
  })
  afterEach(async () => {
    for (const one of [ann, bob, fox]) await one.leave()
    for (const one of [ann, bob, fox]) assert.deepEqual(await one.run(() => [call.errors.splice(0), call.shown.size]), [[], 0])
    assert.deepEqual([...firefox.errors, ...lab.errors()], [], 'errors in a page')
  })
  after(async () => {
    await firefox?.stop()
    await lab.stop()
  })
}

for (let round = 1; round <= joins; round++) {
  test(`three join at once, and all add a second stream at once (${round})`, { skip, timeout }, async t => {
    const all = [ann, bob, fox]
    await meet(all, hex20(), direct)
    await Promise.all(all.map(one => one.run(async () => { call.second ??= await call.film(false) })))
    await Promise.all(all.map(one => one.run(name => call.media.addStream(call.second, { meta: { name } }), `${one.name} 2`)))
    await Promise.all(all.map(one => one.sees(...all.filter(other => other !== one).flatMap(({ name }) => [name, `${name} 2`]))))
    t.diagnostic(`connections: ${await Promise.all(all.map(one => one.run(() => call.connections.length)))}`)
  })
}

test('a latecomer, `to`, removing, replacing, a lost connection, and a Media that is made again', { skip, timeout }, async () => {
  const topic = hex20()
  await meet([ann, fox], topic, direct)
  const refusals = await ann.run(async () => {
    const stream = await call.film(false)
    return Promise.all([{ to: undefined }, { to: null }, { target: null }, { receiver: 'Fox' }]
      .map(async options => call.media.addStream(stream, options)).map(added => added.catch(({ code }) => code)))
  })
  assert.deepEqual(refusals, Array(4).fill('invalid_argument'))
  await ann.run(async to => call.media.addStream(call.secret = await call.film(false), { to, meta: { name: 'secret' } }), fox.address)
  await ann.run(async () => {
    const [old] = call.camera.getVideoTracks()
    const [track] = (await call.film(false)).getVideoTracks()
    await call.media.replaceTrack(old, track)
    old.stop()
    call.camera = new MediaStream([track, ...call.camera.getAudioTracks()])
  })
  await bob.join(topic, direct)
  await Promise.all([bob.sees('Ann', 'Fox'), fox.sees('Ann', 'Bob', 'secret')])
  assert.deepEqual(await bob.run(() => [...call.shown.keys()].map(stream => stream.getTracks().map(({ kind }) => kind).sort().join()).sort()),
    ['audio,video', 'video'])

  await ann.run(() => call.media.removeStream(call.secret))
  await fox.sees('Ann', 'Bob')
  await ann.run(() => call.media.addStream(call.secret, { meta: { name: 'again' } }))
  await fox.sees('Ann', 'Bob', 'again')

  // The browser says that packets have stopped, as it does after a change of network.
  await fox.run(() => {
    for (const connection of call.connections) {
      Object.defineProperty(connection, 'connectionState', { value: 'disconnected' })
      connection.onconnectionstatechange()
    }
  })
  await until('new connections', () => fox.run(() => call.connections.filter(one => one.connectionState === 'connected').length === 2))
  await Promise.all([bob.sees('Ann', 'Fox', 'again'), fox.sees('Ann', 'Bob', 'again')])

  await bob.run(() => {
    call.media.close()
    call.listen()
  })
  await Promise.all([bob.sees('Ann', 'Fox', 'again'), ann.sees('Fox')])
  await ann.run(() => call.peer.close())
  await bob.sees('Fox')
})

/** The kinds of tracks in each stream that is shown. */
const kinds = one => one.run(() => [...call.shown.keys()].map(stream => stream.getTracks().map(({ kind }) => kind).sort().join()).sort())

/** Joins without a stream. */
async function attend (one, topic, options = {}) {
  await one.join(topic, { ...direct, ...options })
  await one.run(() => call.media.removeStream(call.camera))
}

test('a latecomer hears a stream whose camera was stopped, and sees the next camera', { skip, timeout }, async () => {
  const topic = hex20()
  await attend(ann, topic)
  await ann.run(async () => {
    call.talk = await call.film(true)
    call.media.addStream(call.talk, { meta: { name: 'talk' } })
    call.talk.getVideoTracks()[0].stop()
  })
  await attend(bob, topic)
  await until('it plays', () => bob.run(() => [...call.shown.values()].some(({ video }) => video.readyState > 2 && video.currentTime > 0)), 90_000)
  assert.deepEqual(await kinds(bob), ['audio'])
  await ann.run(async () => call.media.replaceTrack(call.talk.getVideoTracks()[0], (await call.film(false)).getVideoTracks()[0]))
  await bob.sees('talk')
  assert.deepEqual(await kinds(bob), ['audio,video'])
  await ann.run(() => call.talk.getTracks().forEach(track => track.stop()))
})

test('streams wait for their first listener', { skip, timeout }, async () => {
  const topic = hex20()
  await ann.join(topic, direct)
  await bob.run(topic => {
    call.connections.length = 0
    call.media = new call.Media(call.peer = new call.Easypeers(topic, { iceServers: [] }))
  }, topic)
  await until('the stream arrives', () => bob.run(async () => [...await call.connections[0]?.getStats() ?? []].some(([, stats]) => stats.framesReceived > 2)), 90_000)
  await bob.run(() => call.listen(call.media))
  await bob.sees('Ann')
})

test('when screen sharing ends, the camera takes its place, at once or later', { skip, timeout }, async () => {
  const topic = hex20()
  for (const one of [ann, bob]) await attend(one, topic)
  await bob.run(() => {
    call.ends = 0
    call.media.on('streamend', () => call.ends++)
  })
  await ann.run(async () => {
    call.screens = await Promise.all([1, 2, 3].map(async () => (await call.film(false)).getVideoTracks()[0]))
    call.media.addStream(new MediaStream([call.screens[0]]), { meta: { name: 'screen' } })
    // As the browser does when the user stops sharing.
    call.end = track => {
      track.stop()
      track.dispatchEvent(new Event('ended'))
    }
  })
  await bob.sees('screen')
  await ann.run(() => new Promise(resolve => {
    const [screen, camera] = call.screens
    screen.addEventListener('ended', () => resolve(call.media.replaceTrack(screen, camera)))
    call.end(screen)
  }))
  await bob.sees('screen')
  assert.equal(await bob.run(() => call.ends), 0)
  await ann.run(() => call.end(call.screens[1]))
  await bob.sees()
  await ann.run(() => call.media.replaceTrack(call.screens[1], call.screens[2]))
  await bob.sees('screen')
  await ann.run(() => call.screens[2].stop())
})

test("a stream is removed for one member, and Trystero's `target` keeps a stream and a value private", { skip, timeout }, async () => {
  await meet([ann, bob, fox], hex20(), direct)
  for (const one of [bob, fox]) {
    await one.run(() => {
      call.values = []
      call.peer.channel('chat').on('message', value => call.values.push(value))
    })
  }
  await ann.run(async ([bob, fox]) => {
    call.media.addStream(await call.film(false), { target: fox, meta: { name: 'secret' } })
    call.media.removeStream(call.camera, { to: bob })
    await call.peer.channel('chat').send('secret', { target: fox })
    await call.peer.channel('chat').send('public')
  }, [bob.address, fox.address])
  await Promise.all([bob.sees('Fox'), fox.sees('Ann', 'Bob', 'secret')])
  for (const one of [bob, fox]) await until('the last value', () => one.run(() => call.values.includes('public')))
  assert.deepEqual([await bob.run(() => call.values), await fox.run(() => call.values)], [['public'], ['secret', 'public']])
})

for (const polite of ['Chromium', 'Firefox']) {
  test(`in a voice call, Chromium and Firefox turn on their cameras at once, and ${polite} gives way`, { skip, timeout }, async () => {
    const topic = hex20()
    const seeds = [1, 2]
    const pair = polite === 'Chromium' ? [bob, fox] : [fox, bob]
    await Promise.all(pair.map((one, at) => one.run(async ([topic, seed]) => {
      call.connections.length = 0
      call.peer = new call.Easypeers(topic, { iceServers: [], identity: new Uint8Array(32).fill(seed) })
      call.listen()
      call.media.addStream(call.voice = await navigator.mediaDevices.getUserMedia({ audio: true }), { meta: { name: 'voice' } })
    }, [topic, seeds[at]])))
    const [lower, higher] = await Promise.all(pair.map(one => one.run(() => call.peer.address)))
    assert.ok(lower < higher, 'the first one is polite')
    for (const one of pair) await until('the voices arrive', () => one.run(() => call.shown.size === 1 && call.connections[0].connectionState === 'connected'), 90_000)

    // Each side holds its signals back until both want to make an offer.
    await Promise.all(pair.map(one => one.run(() => new Promise(resolve => {
      const channel = call.peer.channel('easypeers/media')
      const { send } = channel
      const released = new Promise(resolve => { call.release = resolve })
      channel.send = (signal, options) => {
        if (signal.turn || signal.description?.type === 'offer') resolve()
        return released.then(() => send(signal, options))
      }
      call.media.addStream(new MediaStream(call.camera.getVideoTracks()), { meta: { name: 'camera' } })
    }))))
    await Promise.all(pair.map(one => one.run(() => call.release())))
    await Promise.all(pair.map(one => one.sees('camera', 'voice without frames')))
    assert.deepEqual(await Promise.all(pair.map(one => one.run(() => [call.errors.splice(0), call.connections.length]))), [[[], 1], [[], 1]])
    for (const one of pair) await one.run(() => call.voice.getTracks()[0].stop())
  })
}

test('a browser without `connectionState` that throws for `?transport=` has a call through the relay', { skip, timeout }, async () => {
  const { iceServers } = await (await fetch(`${lab.tracker.http}ice.json`)).json()
  const old = await caller(await lab.open('peer', `#${lab.tracker.http}`), 'Old', lab)
  await old.run(() => {
    globalThis.RTCPeerConnection = class extends RTCPeerConnection {
      constructor (config) {
        if (JSON.stringify(config).includes('?')) throw new DOMException('Invalid TURN URL query string', 'SyntaxError')
        super(config)
      }

      get connectionState () { return undefined }
      set onconnectionstatechange (_) {}
    }
  })
  await meet([old, bob], hex20(), { relayOnly: true, iceServers: iceServers.filter(server => server.credential) })
  // It notices that the connection has failed.
  await old.run(() => {
    call.first = call.connections.at(-1)
    Object.defineProperty(call.first, 'iceConnectionState', { value: 'failed' })
    call.first.dispatchEvent(new Event('iceconnectionstatechange'))
  })
  await until('a new connection', () => old.run(() => call.connections.at(-1) !== call.first))
  await Promise.all([old.sees('Bob'), bob.sees('Old')])
  assert.deepEqual(await old.run(() => call.errors), [])
  await old.leave()
})

test('through the relay of the tracker', { skip, timeout }, async () => {
  const { iceServers } = await (await fetch(`${lab.tracker.http}ice.json`)).json()
  await meet([ann, bob], hex20(), { relayOnly: true, iceServers: iceServers.filter(server => server.credential) })
  assert.deepEqual(await ann.run(async () => {
    const stats = [...(await call.connections.at(-1).getStats()).values()]
    return [...new Set(stats.filter(({ type }) => type === 'local-candidate').map(({ candidateType }) => candidateType))]
  }), ['relay'])
})

test("muting holds across switches of the microphone, with the manual's functions and without them", { skip, timeout }, async () => {
  await meet([ann, bob], hex20(), direct)
  const switches = snippet('docs/calls.md', 'function switchDevice')
  const seen = await ann.run(async switches => {
    const { media } = call
    const microphone = async () => (await navigator.mediaDevices.getUserMedia({ audio: true })).getTracks()[0]
    const seen = []
    for (const isManual of [false, true]) {
      const camera = new MediaStream([await microphone()])
      media.addStream(camera, { meta: { name: 'voice' } })
      let sender
      while (!(sender = call.connections.at(-1).getSenders().find(({ track }) => track === camera.getTracks()[0]))) await new Promise(resolve => setTimeout(resolve))
      const manual = new Function('media', 'camera', `${switches}; return { setMuted, switchDevice }`)(media, camera)
      const tracks = [...camera.getTracks()]
      const change = async () => {
        await (isManual ? manual.switchDevice({ audio: true }) : media.replaceTrack(camera.getAudioTracks()[0], await microphone()))
        tracks.push(sender.track)
      }
      const audible = []
      for (const step of [change, true, change, false, change, true]) {
        await (step === change ? change() : manual.setMuted(step))
        audible.push(sender.track.enabled)
      }
      // The first microphone comes back, and must be muted too.
      if (!isManual) await media.replaceTrack(sender.track, tracks[0]).then(() => audible.push(sender.track.enabled))
      seen.push([new Set(tracks).size, ...audible])
      media.removeStream(camera)
      for (const track of tracks) track.stop()
    }
    return seen
  }, switches)
  assert.deepEqual(seen, [[4, true, false, false, true, true, false, false], [4, true, false, false, true, true, false]])
})

test('a track that has replaced a disabled one can be enabled by itself', { skip, timeout }, async () => {
  await meet([ann, bob], hex20(), direct)
  assert.deepEqual(await ann.run(async () => {
    const enabled = []
    for (const disablesFirst of [true, false]) {
      const stream = await navigator.mediaDevices.getUserMedia({ audio: true })
      const [[old], [track]] = [stream.getTracks(), stream.clone().getTracks()]
      call.media.addStream(stream, { meta: { name: 'voice' } })
      old.enabled = !disablesFirst
      await call.media.replaceTrack(old, track)
      old.enabled = false
      old.stop()
      const before = track.enabled
      track.enabled = true
      enabled.push([before, track.enabled, old.enabled])
      call.media.removeStream(stream)
      track.stop()
    }
    return enabled
  }), [[false, true, false], [false, true, false]])
})

test('a screen shows in place of a camera that is off, and the camera is still off afterwards', { skip, timeout }, async () => {
  await meet([ann, bob], hex20(), direct)
  assert.deepEqual(await ann.run(async () => {
    const camera = await call.film(false)
    const [screen] = (await call.film(false)).getVideoTracks()
    screen.getSettings = () => ({ displaySurface: 'monitor' })
    call.media.addStream(camera, { meta: { name: 'second' } })
    const [lens] = camera.getVideoTracks()
    lens.enabled = false
    await call.media.replaceTrack(lens, screen)
    await call.media.replaceTrack(screen, camera.getVideoTracks()[0])
    for (const track of [lens, screen]) track.stop()
    return [screen.enabled, lens.enabled]
  }), [true, false])
})

test('a browser that can make no more connections reports it', { skip, timeout }, async () => {
  const full = await caller(await lab.open('peer', `#${lab.tracker.http}`), 'Full', lab)
  await full.run(() => {
    globalThis.RTCPeerConnection = class extends RTCPeerConnection {
      constructor (config) {
        if (new Error().stack.includes('easypeers-media')) throw new DOMException('Cannot create so many PeerConnections', 'UnknownError')
        super(config)
      }
    }
  })
  const topic = hex20()
  for (const one of [full, bob]) await one.join(topic, direct)
  assert.equal(await until('an error', () => full.run(() => call.errors[0]?.[0])), 'network')
  await full.leave()
  await bob.run(() => { call.media.close(); call.errors.length = 0 })
})

test('bad input has a code, and the call goes on', { skip, timeout }, async () => {
  await meet([ann, bob], hex20(), direct)
  assert.deepEqual(await ann.run(async () => {
    const { media, camera, peer, Media } = call
    const ended = await call.film(false)
    ended.getTracks()[0].stop()
    const [video] = camera.getVideoTracks()
    return Promise.all([
      () => media.addStream(ended), () => media.replaceTrack(video, ended.getTracks()[0]),
      () => media.addStream(camera, { meta: new Map() }), () => media.addStream(camera, { meta: 'x'.repeat(5000) }),
      () => media.addStream(Promise.resolve(camera)), () => media.addStream(camera, { to: 'Bob' }),
      () => media.addStream(camera, peer.address), () => media.removeStream(camera, { to: 'Bob' }),
      () => media.replaceTrack(video, camera.getAudioTracks()[0]), () => new Media(peer), () => new Media(null), () => media.on('track', () => {})
    ].map(async wrong => (async () => wrong())().then(() => 'no error', ({ code }) => code)))
  }), ['ended', 'ended', 'bad_value', 'too_long', ...Array(8).fill('invalid_argument')])

  // Bob's next offer is damaged on its way.
  await bob.run(async to => {
    const channel = call.peer.channel('easypeers/media')
    const { send } = channel
    await send({ description: 7 }, { to })
    channel.send = (signal, options) => {
      if (signal.description) channel.send = send
      return send(signal.description ? { ...signal, description: { type: 'offer', sdp: 'v=0\r\nm=' } } : signal, options)
    }
    call.media.addStream(await call.film(false), { meta: { name: 'second' } })
  }, ann.address)
  await ann.sees('Bob', 'second')
  await bob.sees('Ann')
  assert.deepEqual(await ann.run(() => call.errors.splice(0).map(([code]) => code)), ['bad_value', 'bad_value'])
})
