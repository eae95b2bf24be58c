// What /check observes: the tracker, its store, STUN servers, relays and links. Every probe has a deadline, and closes what it opened.

const TRACKER_MS = 10_000
const GATHER_MS = 6000
const LINK_MS = 15_000
/** The size of a small edit. */
const TEST_RECORD_BYTES = 1024

/**
 * Waits for the first result that `listen` reports, or gives `late` at the deadline.
 * @template T
 * @param {number} ms
 * @param {T} late
 * @param {(done: (result: T) => void) => void} listen
 * @returns {Promise<T>}
 */
function within (ms, late, listen) {
  return new Promise(resolve => {
    setTimeout(resolve, ms, late)
    listen(resolve)
  })
}

/**
 * A file of the tracker, with the page's access token.
 * @param {string} name
 */
const beside = name => new URL(name + location.search, location.href)

/** Validates a module with one type, whose parameters need SIMD and reference types, as the library does. */
export const canRunWebAssembly = () => !!globalThis.WebAssembly?.validate(Uint8Array.of(0, 97, 115, 109, 1, 0, 0, 0, 1, 6, 1, 96, 2, 123, 111, 0))

/** Whether the tracker answers over a WebSocket. */
export async function trackerAnswers () {
  const socket = new WebSocket(beside('./').href.replace(/^http/, 'ws'))
  const answers = await within(TRACKER_MS, false, done => {
    socket.onopen = () => socket.send(JSON.stringify({ action: 'scrape', info_hash: 'easypeers connection' }))
    socket.onmessage = () => done(true)
    socket.onclose = () => done(false)
  })
  socket.close()
  return answers
}

/**
 * Asks for /ice.json. `status` is 0 without an answer. `ahead` is by how many seconds this device's clock is ahead.
 * @returns {Promise<{ status: number, servers?: RTCIceServer[], ahead?: number }>}
 */
export async function askTracker () {
  try {
    const response = await fetch(beside('ice.json'), { cache: 'no-store', signal: AbortSignal.timeout(TRACKER_MS) })
    const ahead = (Date.now() - Date.parse(response.headers.get('date') ?? '')) / 1000
    const list = response.status === 200 ? await response.json() : undefined
    const servers = list?.iceServers ?? list
    return { status: response.status, servers: Array.isArray(servers) ? servers : undefined, ahead: isNaN(ahead) ? undefined : ahead }
  } catch {
    return { status: 0 }
  }
}

/**
 * Sets the connection's own description and collects candidates, until there are no more or one is `enough`.
 * @param {RTCPeerConnection} connection
 * @param {RTCIceCandidateType} [enough]
 */
async function gather (connection, enough) {
  /** @type {RTCIceCandidate[]} */
  const candidates = []
  /** @type {number[]} */
  const errors = []
  connection.addEventListener('icecandidateerror', event => errors.push(event.errorCode))
  const ended = within(GATHER_MS, false, done => {
    connection.onicecandidate = ({ candidate }) => {
      if (candidate?.candidate) candidates.push(candidate)
      if (!candidate || candidate.type === enough) done(true)
    }
  })
  await connection.setLocalDescription()
  return { isComplete: await ended, candidates, errors }
}

/**
 * Asks STUN servers, all from the same sockets. `mapped` has each different address that they saw. `isDirect` means that they
 * answered with this device's own address, which a browser leaves out.
 * @param {string[]} names each as HOST:PORT
 */
export async function askStun (names) {
  const connection = new RTCPeerConnection({ iceServers: [{ urls: names.map(name => `stun:${name}`) }] })
  try {
    connection.createDataChannel('')
    const { isComplete, candidates, errors } = await gather(connection)
    const fields = candidates.map(({ candidate }) => candidate.split(' '))
    const seen = fields.filter(field => field[7] === 'srflx').map(field => ({ address: field[4], port: field[5] }))
    const mapped = [...new Map(seen.map(one => [`${one.address} ${one.port}`, one])).values()]
    const showsAddresses = fields.some(field => field[7] === 'host' && !field[4].endsWith('.local'))
    const isFaultless = isComplete && errors.length === 0 && 'onicecandidateerror' in connection
    return { mapped, isDirect: mapped.length === 0 && showsAddresses && isFaultless }
  } finally {
    connection.close()
  }
}

/** @param {RTCDataChannel} channel */
const opens = channel => within(LINK_MS, false, done => {
  channel.onopen = () => done(true)
  if (channel.readyState === 'open') done(true)
})

/** Whether a link opens between two ends in this page, without any server. */
export async function tryLink () {
  const ends = [new RTCPeerConnection(), new RTCPeerConnection()]
  try {
    const channels = ends.map(end => end.createDataChannel('', { negotiated: true, id: 0 }))
    for (const [from, to] of [ends, [ends[1], ends[0]]]) {
      if ((await gather(from)).candidates.length === 0) return false
      await to.setRemoteDescription(/** @type {RTCSessionDescription} */ (from.localDescription))
    }
    return await opens(channels[0])
  } finally {
    for (const end of ends) end.close()
  }
}

/**
 * Makes a link between two ends in this page that may only use this relay.
 * @param {RTCIceServer} server with one URL
 * @returns {Promise<'works' | 'unusable' | 'silent' | 'refused' | 'blocked'>}
 */
export async function tryRelay (server) {
  /** @type {RTCPeerConnection[]} */
  const ends = []
  try {
    while (ends.length < 2) ends.push(new RTCPeerConnection({ iceServers: [server], iceTransportPolicy: 'relay' }))
    const channels = ends.map(end => end.createDataChannel('', { negotiated: true, id: 0 }))
    for (const [from, to] of [ends, [ends[1], ends[0]]]) {
      const { candidates, errors } = await gather(from, 'relay')
      // Codes from 700 on are the browser's own, for a server that it cannot reach.
      if (candidates.length === 0) return errors.some(code => code >= 300 && code < 700) ? 'refused' : 'silent'
      await to.setRemoteDescription(/** @type {RTCSessionDescription} */ (from.localDescription))
      // Those for other addresses of this device follow.
      from.onicecandidate = ({ candidate }) => candidate && to.addIceCandidate(candidate).catch(() => {})
    }
    return await opens(channels[0]) ? 'works' : 'blocked'
  } catch {
    return 'unusable'
  } finally {
    for (const end of ends) end.close()
  }
}

/**
 * Whether the tracker carries a link for peers that cannot use WebRTC. Both ends of the link are in this page.
 * @returns {Promise<boolean>}
 */
export async function tryFallback () {
  const random = (/** @type {number} */ bytes) =>
    Array.from(crypto.getRandomValues(new Uint8Array(bytes)), byte => byte.toString(16).padStart(2, '0')).join('')
  const url = beside('link')
  url.searchParams.set('info_hash', random(20))
  url.searchParams.set('name', random(16))
  const ends = [0, 1].map(() => new WebSocket(url.href.replace(/^http/, 'ws')))
  const works = await within(TRACKER_MS, false, done => {
    ends[0].onmessage = ({ data }) => data === 'paired' && ends[0].send(new Uint8Array(1))
    ends[1].onmessage = ({ data }) => data instanceof Blob && done(true)
    for (const end of ends) end.onclose = () => done(false)
  })
  for (const end of ends) end.close()
  return works
}

/**
 * Sends a request of docs/spec/protocol.md about the one document that all checks share. Its name and its secret are zeros.
 * @param {number} action @param {number} recordBytes @param {Uint8Array<ArrayBuffer>} [mark]
 */
function askStore (action, recordBytes, mark = new Uint8Array(16)) {
  const body = new Blob(['eps', Uint8Array.of(1, action), 'easypeers connection', new Uint8Array(64), mark, new Uint8Array(recordBytes)])
  return fetch(beside('easypeers/store'), { method: 'POST', body, signal: AbortSignal.timeout(TRACKER_MS) })
}

/** Replaces the records of the test document by one byte, so that checks do not fill the store. */
async function shrinkTestDocument () {
  const [LOAD, COMPACT] = [1, 3]
  const answer = new DataView(await (await askStore(LOAD, 0)).arrayBuffer())
  let last = 9
  for (let at = last; at < answer.byteLength; at += 20 + answer.getUint32(at + 16)) last = at
  await askStore(COMPACT, 1, new Uint8Array(answer.buffer, last, 16))
}

/**
 * Appends a record to a test document. `code` is `ok`, `unreachable`, or that of the store's refusal.
 * @returns {Promise<{ code: string, message?: string }>}
 */
export async function tryStore () {
  const APPEND = 2
  try {
    const response = await askStore(APPEND, TEST_RECORD_BYTES)
    if (!response.ok) return await response.json()
    // If this fails, the next check does it.
    await shrinkTestDocument().catch(() => {})
    return { code: 'ok' }
  } catch {
    return { code: 'unreachable', message: 'no answer comes from the tracker itself' }
  }
}
