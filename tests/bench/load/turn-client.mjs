// The least TURN client that relay.mjs needs (RFC 8656): one allocation with one channel, over UDP, TCP or TLS on loopback.
import assert from 'node:assert/strict'
import { createHash, createHmac, randomBytes } from 'node:crypto'
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { connect } from 'node:net'
import { connect as connectTls } from 'node:tls'

const COOKIE = Buffer.from('2112a442', 'hex')
const [ALLOCATE, CHANNEL_BIND] = [3, 9]
const [USERNAME, INTEGRITY, ERROR, CHANNEL, PEER, REALM, NONCE, RELAYED, TRANSPORT] = [6, 8, 9, 0xc, 0x12, 0x14, 0x15, 0x16, 0x19]

const u16 = number => Buffer.from([number >> 8, number & 255])
const padded = length => (length + 3) & ~3
const attribute = ([type, value]) => Buffer.concat([u16(type), u16(value.length), value], 4 + padded(value.length))

function attributesOf (message) {
  const found = new Map()
  for (let at = 20; at < message.length; at += 4 + padded(message.readUInt16BE(at + 2))) {
    found.set(message.readUInt16BE(at), message.subarray(at + 4, at + 4 + message.readUInt16BE(at + 2)))
  }
  return found
}

/** A message on the channel. `size` is a multiple of four. */
export const channelData = size => Buffer.concat([u16(0x4000), u16(size), randomBytes(size)])

export class TurnClient {
  /** Called with the size of each payload that arrives on the channel. */
  onData = () => {}
  #onResponse = () => {}
  #onError = () => {}
  #signed = []
  #key

  /** Allocates. `port` is then the relayed port. */
  static async allocate (transport, serverPort, secret) {
    const client = new TurnClient()
    await client.#connect(transport, serverPort)
    const udp = [[TRANSPORT, Buffer.from([17, 0, 0, 0])]]
    const challenge = await client.#ask(ALLOCATE, udp)
    const user = `${Math.floor(Date.now() / 1000) + 3600}:load`
    const password = createHmac('sha1', secret).update(user).digest('base64')
    client.#key = createHash('md5').update(`${user}:${challenge.get(REALM)}:${password}`).digest()
    client.#signed = [[USERNAME, Buffer.from(user)], [REALM, challenge.get(REALM)], [NONCE, challenge.get(NONCE)]]
    const granted = await client.#ask(ALLOCATE, udp)
    assert.ok(!granted.has(ERROR), `no allocation: ${granted.get(ERROR)?.subarray(4)}`)
    client.port = granted.get(RELAYED).readUInt16BE(2) ^ 0x2112
    return client
  }

  /** Binds the channel to this port of 127.0.0.1. */
  async bind (port) {
    const peer = Buffer.concat([u16(1), u16(port ^ 0x2112), COOKIE.map((byte, at) => byte ^ [127, 0, 0, 1][at])])
    const bound = await this.#ask(CHANNEL_BIND, [[CHANNEL, Buffer.concat([u16(0x4000), u16(0)])], [PEER, peer]])
    assert.ok(!bound.has(ERROR), `no channel: ${bound.get(ERROR)?.subarray(4)}`)
  }

  async #connect (transport, port) {
    const receive = message => message[0] >= 0x40 ? this.onData(message.readUInt16BE(2)) : this.#onResponse(message)
    if (transport === 'udp') {
      const socket = createSocket({ type: 'udp4', recvBufferSize: 1 << 20 }).on('message', receive)
      socket.on('error', error => this.#onError(error))
      socket.bind(0, '127.0.0.1').connect(port, '127.0.0.1')
      await once(socket, 'connect')
      this.send = bytes => socket.send(bytes)
      this.close = () => socket.close()
      return
    }
    const socket = transport === 'tls' ? connectTls({ port, host: '127.0.0.1', rejectUnauthorized: false }) : connect(port, '127.0.0.1')
    socket.on('error', error => this.#onError(error))
    await once(socket.setNoDelay(), transport === 'tls' ? 'secureConnect' : 'connect')
    let rest = Buffer.alloc(0)
    socket.on('data', bytes => {
      rest = rest.length ? Buffer.concat([rest, bytes]) : bytes
      while (rest.length >= 4) {
        const length = padded(rest.readUInt16BE(2)) + (rest[0] >= 0x40 ? 4 : 20)
        if (rest.length < length) break
        receive(rest.subarray(0, length))
        rest = rest.subarray(length)
      }
    })
    this.send = bytes => socket.write(bytes)
    this.close = () => socket.destroy()
  }

  #ask (method, attributes) {
    const body = Buffer.concat([...attributes, ...this.#signed].map(attribute))
    let request = Buffer.concat([u16(method), u16(body.length + (this.#key ? 24 : 0)), COOKIE, randomBytes(12), body])
    if (this.#key) request = Buffer.concat([request, attribute([INTEGRITY, createHmac('sha1', this.#key).update(request).digest()])])
    return new Promise((resolve, reject) => {
      const late = setTimeout(() => reject(new Error('the relay does not answer')), 20_000).unref()
      this.#onError = reject
      this.#onResponse = response => {
        clearTimeout(late)
        resolve(attributesOf(response))
      }
      this.send(request)
    })
  }
}
