// What one end of a line does, in a page or in Node. The function is sent to pages as text, so it uses nothing of this module.

/** A *way* is a name under which two ends have a topic of their own, or a bare connection. */
export function stepsOf (Easypeers, tracker) {
  const FREEZE = 150
  const PIECE = 16 << 10
  const [peers, bare, senders, newest] = [{}, {}, [], {}]
  let fileBytes = 0
  const note = way => time => { newest[way] = Math.max(newest[way] ?? 0, time) }
  const sleep = ms => new Promise(resolve => setTimeout(resolve, ms))
  const other = way => peers[way].members()[0].address

  async function until (what, isTrue) {
    const end = Date.now() + 60_000
    while (!isTrue()) {
      if (Date.now() > end) throw new Error(`waited in vain for ${what}`)
      await sleep(20)
    }
  }

  return {
    join (way) {
      const peer = peers[way] = new Easypeers(way, { trackers: tracker, iceServers: [] })
      peer.channel('position').on('message', note(way))
      peer.on('file', offer => offer.accept(new WritableStream({ write (chunk) { fileBytes += chunk.byteLength } })))
    },

    /** Makes a bare connection, or goes on with it. Resolves to its description. */
    async describe (way, options, remote) {
      if (!bare[way]) {
        const connection = new RTCPeerConnection()
        const channel = connection.createDataChannel('', { negotiated: true, id: 0, ...options })
        channel.binaryType = 'arraybuffer'
        channel.onmessage = ({ data }) => { typeof data === 'string' ? note(way)(Number(data)) : fileBytes += data.byteLength }
        bare[way] = { connection, channel }
      }
      const { connection } = bare[way]
      if (remote) await connection.setRemoteDescription(remote)
      if (remote?.type !== 'answer') await connection.setLocalDescription()
      await until('candidates', () => connection.iceGatheringState === 'complete')
      return connection.localDescription.toJSON()
    },

    linked: () => until('links', () => Object.values(peers).every(peer => peer.members().length > 0) &&
      Object.values(bare).every(({ channel }) => channel.readyState === 'open')),

    /** Sends the time along a way, 30 times a second. */
    play (way, isToOne) {
      const options = { latest: true, ...isToOne && { to: other(way) } }
      senders.push(bare[way] ? time => bare[way].channel.send(String(time)) : time => peers[way].channel('position').send(time, options))
      if (senders.length === 1) setInterval(() => senders.forEach(send => send(Date.now())), 1000 / 30)
    },

    /** Sends more than the line carries in a run. A native peer sends the file at `path`, as a terminal does. */
    flood (way, path) {
      if (peers[way]) return void peers[way].sendFile(other(way), path ?? new File(Array(1000).fill(new Blob([new Uint8Array(1e6)])), 'file'))
      const { channel } = bare[way]
      channel.bufferedAmountLowThreshold = 4 * PIECE
      channel.onbufferedamountlow = () => { while (channel.bufferedAmount < 16 * PIECE) channel.send(new Uint8Array(PIECE)) }
      channel.onbufferedamountlow()
    },

    fileBegun: () => until('the file', () => fileBytes > 0),

    /** How old the newest position of each way is at each frame of a screen, and how fast the file arrives. */
    async watch (ways, seconds) {
      await until('positions', () => ways.every(way => newest[way]))
      const ages = ways.map(() => [])
      const [start, bytesBefore] = [Date.now(), fileBytes]
      const timer = setInterval(() => ways.forEach((way, at) => ages[at].push(Date.now() - newest[way])), 1000 / 60)
      await sleep(seconds * 1000)
      clearInterval(timer)
      const rate = (fileBytes - bytesBefore) / (Date.now() - start) / 1000
      return ages.map((list, at) => {
        const freezes = list.filter((age, frame) => age > FREEZE && !(list[frame - 1] > FREEZE)).length
        const quantile = share => list.toSorted((a, b) => a - b)[Math.floor((list.length - 1) * share)]
        return { way: ways[at], median: quantile(0.5), p99: quantile(0.99), freezes, rate }
      })
    }
  }
}
