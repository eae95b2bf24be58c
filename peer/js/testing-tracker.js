// The tracker of an in-memory test network (`easypeers/testing`). It introduces the members of a
// *swarm* (a room) to each other, and relays their traffic by joining two sockets into a *link*. It
// also tells them when a stored document changes or a user is removed.
//
// Its only access check is whether a user has been removed. docs/spec/protocol.md describes the
// messages.
import { claimsOf, concerns, userOf, voids } from './testing-users.js'

/** @typedef {{ deliver (data: string | Uint8Array): void, cut (reason?: string): void }} Socket */
/** @typedef {{ onMessage (data: string | Uint8Array): void, onClose (): void }} Session */
/** @typedef {import('./testing-users.js').Removal} Removal */
/** @typedef {{ socket: Socket, user?: import('./testing-users.js').User, swarm?: string, id?: string, follows?: boolean }} Client */

/** The name by which two peers recognise that they share a tracker. */
const TRACKER_NAME = '7e577e577e577e57'

/** @param {Client | undefined} client @param {object} message */
const send = (client, message) => client?.socket.deliver(JSON.stringify(message))

/**
 * Tells a client about a removal (the backend's revocation of a user) in its room, and disconnects
 * the client if it is that user.
 * @param {Client} client @param {Removal} removal
 */
function applyRemoval (client, removal) {
  if (!client.user || !concerns(removal, client.user)) return
  send(client, { action: 'removed', removals: removal.jwt })
  if (voids(removal, client.user)) client.socket.cut('your access token is no longer valid')
}

export class Tracker {
  /** @type {Set<Client>} */
  #clients = new Set()
  /** The sockets that wait for the other end of their link, by the link's infohash and name. @type {Map<string, Socket[]>} */
  #waiting = new Map()
  /** @type {Removal[]} */
  #removals = []
  /** The user of each peer that has announced and not said goodbye, by swarm and peer id. @type {Map<string, import('./testing-users.js').User>} */
  #seats = new Map()

  /**
   * Applies a removal, the signed JWT with which a backend revokes a user, to current and future
   * clients.
   * @param {string} jwt
   */
  remove (jwt) {
    const removal = { ...claimsOf(jwt), jwt }
    this.#removals.push(removal)
    for (const client of this.#clients) applyRemoval(client, removal)
  }

  /** The ids of the users in a room, including those that are disconnected. @param {string} jwt a backend's query, which names the room */
  users (jwt) {
    const { infohash } = claimsOf(jwt)
    const users = [...this.#seats.values()].filter(user => user.infohashes.includes(infohash) && !this.#removals.some(removal => voids(removal, user)))
    return [...new Set(users.map(({ id }) => id))].sort()
  }

  /** Whether a removal has voided the token in this URL. @param {URL} url */
  refuses (url) {
    const user = userOf(url)
    return !!user && this.#removals.some(removal => voids(removal, user))
  }

  /**
   * Accepts a socket, which is one end of a link if its path is `/link`, and otherwise a client for
   * signalling.
   * @param {URL} url @param {Socket} socket @returns {Session}
   */
  accept (url, socket) {
    const { pathname, searchParams } = url
    if (pathname === '/link') return this.#acceptLink(`${searchParams.get('info_hash')} ${searchParams.get('name')}`, socket)
    const client = { socket, user: userOf(url) }
    this.#clients.add(client)
    for (const removal of this.#removals) applyRemoval(client, removal)
    return { onMessage: text => this.#onMessage(client, JSON.parse(String(text))), onClose: () => this.#clients.delete(client) }
  }

  /** @param {string} name @param {Socket} socket @returns {Session} */
  #acceptLink (name, socket) {
    const ends = this.#waiting.get(name) ?? []
    const other = 1 - ends.length
    if (ends.push(socket) === 1) {
      this.#waiting.set(name, ends)
    } else {
      this.#waiting.delete(name)
      for (const end of ends) end.deliver('paired')
    }
    return { onMessage: record => ends[other]?.deliver(record), onClose: () => ends[other] ? ends[other].cut() : this.#waiting.delete(name) }
  }

  /** @param {string} swarm */
  #members (swarm) { return [...this.#clients].filter(client => client.swarm === swarm) }

  /**
   * Handles a message of the WebTorrent tracker protocol. An answer goes to its receiver. An
   * announce joins or leaves a swarm, and each of its offers goes to a different random member.
   * @param {Client} client @param {any} message
   */
  #onMessage (client, message) {
    // A peer scrapes only to learn that the tracker is alive.
    if (message.action === 'scrape') return send(client, { action: 'scrape', files: {} })
    const { action, info_hash: swarm, peer_id: id, offer_id, answer, offers = [] } = message
    const from = { action, info_hash: swarm, peer_id: id }
    const others = this.#members(swarm).filter(other => other !== client)
    if (answer) return send(others.find(other => other.id === message.to_peer_id), { ...from, offer_id, answer })
    const stays = message.event !== 'stopped'
    if (stays && others.some(other => other.id === id)) {
      return send(client, { action, info_hash: swarm, 'failure reason': 'peer_id is in use by another connection', code: 'peer_id_in_use' })
    }
    if (stays && client.user) this.#seats.set(swarm + id, client.user)
    else if (client.swarm === swarm) this.#seats.delete(swarm + id)
    Object.assign(client, { id, swarm: stays ? swarm : undefined })
    send(client, { action, interval: 120, info_hash: swarm, complete: 0, incomplete: others.length + Number(stays), fallback: TRACKER_NAME })
    if (message.follow && !client.follows) send(client, { action: 'changed', documents: '', info_hash: swarm })
    client.follows ||= message.follow
    for (const offer of offers) send(others.splice(Math.floor(Math.random() * others.length), 1)[0], { ...from, ...offer })
  }

  /**
   * Tells the members of a swarm that have subscribed with `follow` that a stored document has
   * changed.
   * @param {string} swarm the infohash, one character for each byte
   * @param {string} documents the first eight bytes of the document's name, in hex
   */
  hint (swarm, documents) {
    for (const member of this.#members(swarm)) if (member.follows) send(member, { action: 'changed', documents, info_hash: swarm })
  }
}
