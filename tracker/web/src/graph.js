// What the page knows of the mesh: the member list, the links of its own peers, and the links that other pages name in their profiles.
import { Easypeers } from './load-library.js'
import { clean } from './sanitise-names.js'

/** @typedef {import('easypeers').Easypeers} Peer */
/**
 * @typedef {object} Node
 * @property {string} id its address
 * @property {string} label its name, and a part of its address if another has the same name
 * @property {string} colour
 * @property {'browser' | 'native' | 'unknown'} kind
 * @property {boolean} isMe
 * @property {boolean} isLocal it runs in this page
 * @property {boolean} isPerson it is the peer of a visitor of this page
 * @property {boolean} isExtra a page started it to fill the mesh
 * @property {number} links as far as they are known
 * @property {number | undefined} hops
 */
/**
 * `a < b`. `up` is its age in ms, or Infinity if that is unknown. `isFallback` means that it is known to go through the tracker.
 * @typedef {{ a: string, b: string, up: number, isFallback: boolean }} Link
 */
/**
 * @typedef {object} Graph
 * @property {Map<string, Node>} nodes this page's own peer first
 * @property {Link[]} links
 * @property {Map<string, string[]>} paths the shortest known way from here to each node
 */

/** Hex digits of an address that name it in a profile. 64 links fit into a profile's 1 KiB. */
const PREFIX = 8
const prefixOf = (/** @type {string} */ address) => address.slice(0, PREFIX)

/** A peer's links, as its profile names them. @param {Peer} peer */
export const linksFor = peer => peer.peers().map(({ address }) => prefixOf(address)).sort().join(' ')

/**
 * @param {Peer[]} peers those of this page, its own first
 * @param {Set<string>} removed peers that this page has ended, whose neighbours may not know yet
 * @returns {Graph}
 */
export function graphOf (peers, removed) {
  const [me] = peers
  const local = new Set(peers.map(({ address }) => address))
  const members = new Map(me.members().filter(({ address }) => !removed.has(address)).map(member => [member.address, member]))
  /** @type {Map<string, Link>} */
  const links = new Map()
  /** @param {string} one @param {string} other @param {number} up */
  const link = (one, other, up, isFallback = false) => {
    const [a, b] = [one, other].sort()
    links.set(a + b, { a, b, up, isFallback })
  }

  // Neighbours count even if they are not on the list. Peers of the first release never are.
  /** @type {Map<string, Node['kind']>} */
  const kinds = new Map(peers.map(({ address }) => [address, 'browser']))
  for (const peer of peers) {
    for (const { address, up, browser, transport } of peer.peers().filter(({ address }) => !removed.has(address))) {
      link(peer.address, address, up, transport === 'websocket')
      kinds.set(address, browser ? 'browser' : 'native')
    }
  }
  const addresses = [...new Set([...kinds.keys(), ...members.keys()])]
  for (const [one, other] of reported(members, addresses)) if (!local.has(one) && !local.has(other)) link(one, other, Infinity)

  /** @type {Map<string, string[]>} */
  const neighbours = new Map(addresses.map(address => [address, []]))
  for (const { a, b } of links.values()) {
    neighbours.get(a)?.push(b)
    neighbours.get(b)?.push(a)
  }
  const paths = new Map([[me.address, [me.address]]])
  for (const [address, path] of paths) {
    for (const next of neighbours.get(address) ?? []) if (!paths.has(next)) paths.set(next, [...path, next])
  }

  const nodes = addresses.map(id => {
    const { name, colour } = Easypeers.nicknameOf(id)
    const role = members.get(id)?.profile.page
    const path = paths.get(id)
    return {
      id,
      label: id === me.address ? 'You' : clean(members.get(id)?.name ?? '') || name,
      colour,
      kind: kinds.get(id) ?? (role ? 'browser' : 'unknown'),
      isMe: id === me.address,
      isLocal: local.has(id),
      isPerson: role === 'person',
      isExtra: id !== me.address && (local.has(id) || role === 'extra'),
      links: neighbours.get(id)?.length ?? 0,
      hops: path && path.length - 1
    }
  })
  tellApart(nodes)
  return { nodes: new Map(nodes.map(node => [node.id, node])), links: [...links.values()], paths }
}

/**
 * The links that profiles name. If both ends name their links, both must name this one.
 * @param {Map<string, import('easypeers').Member>} members @param {string[]} addresses
 */
function * reported (members, addresses) {
  const byPrefix = new Map(addresses.map(address => [prefixOf(address), address]))
  const namedBy = (/** @type {string} */ address) => {
    const links = members.get(address)?.profile.links
    return typeof links === 'string' ? links : undefined
  }
  for (const one of members.keys()) {
    for (const prefix of namedBy(one)?.split(' ') ?? []) {
      const other = byPrefix.get(prefix)
      if (other && other !== one && (namedBy(other)?.includes(prefixOf(one)) ?? true)) yield [one, other]
    }
  }
}

/** @param {Node[]} nodes */
function tellApart (nodes) {
  const counts = new Map()
  for (const { label } of nodes) counts.set(label, (counts.get(label) ?? 0) + 1)
  for (const node of nodes) if (!node.isMe && counts.get(node.label) > 1) node.label += ` ${node.id.slice(0, 4)}`
}
