// Builds the graph that the demo page draws: its nodes are the room's peers, and its links are the
// connections between them. The sources are the member list, the links of this tab's peers, and the
// links that other tabs publish in their profiles.
//
// A *profile* is the data that each member publishes about itself to the whole room.
import { Easypeers } from './load-library.js'
import { cleanName } from './sanitise-names.js'

/** @typedef {import('easypeers').Easypeers} Peer */
/**
 * @typedef {object} Node
 * @property {string} id the peer address
 * @property {string} label the member's name, followed by the start of its address if another member has the same name
 * @property {string} colour
 * @property {'browser' | 'native' | 'unknown'} kind
 * @property {boolean} isMe
 * @property {boolean} isLocal whether the peer runs in this tab
 * @property {boolean} isPerson whether it is the main peer of a visitor of the demo page
 * @property {boolean} isExtra whether a tab has started the peer only to fill the mesh
 * @property {number} links the number of its known links
 * @property {number | undefined} hops
 */
/**
 * A link between the addresses `a` and `b`, where `a < b`. `up` is its age in milliseconds, or Infinity if that is unknown. `isFallback`
 * means that the link is known to go through the tracker.
 * @typedef {{ a: string, b: string, up: number, isFallback: boolean }} Link
 */
/**
 * @typedef {object} Graph
 * @property {Map<string, Node>} nodes this page's own peer first
 * @property {Link[]} links
 * @property {Map<string, string[]>} paths the shortest known path from here to each node
 */

/** A profile lists each neighbour by this many hex digits of its address, so that 64 links fit into the profile's 1 KiB. */
const ADDRESS_PREFIX_DIGITS = 8
const prefixOf = (/** @type {string} */ address) => address.slice(0, ADDRESS_PREFIX_DIGITS)

/** Returns a peer's links in the form in which its profile lists them. @param {Peer} peer */
export const linksFor = peer => peer.peers().map(({ address }) => prefixOf(address)).sort().join(' ')

/**
 * @param {Peer[]} peers the peers of this tab, with the visitor's own first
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

  // Neighbours are included even if they are not on the member list. Peers of Easypeers 1 are never on it.
  /** @type {Map<string, Node['kind']>} */
  const kinds = new Map(peers.map(({ address }) => [address, 'browser']))
  for (const peer of peers) {
    for (const { address, up, browser, transport } of peer.peers().filter(({ address }) => !removed.has(address))) {
      link(peer.address, address, up, transport === 'websocket')
      kinds.set(address, browser ? 'browser' : 'native')
    }
  }
  const addresses = [...new Set([...kinds.keys(), ...members.keys()])]
  for (const [one, other] of publishedLinks(members, addresses)) if (!local.has(one) && !local.has(other)) link(one, other, Infinity)

  /** @type {Map<string, string[]>} */
  const neighbours = new Map(addresses.map(address => [address, []]))
  for (const { a, b } of links.values()) {
    neighbours.get(a)?.push(b)
    neighbours.get(b)?.push(a)
  }
  // A breadth-first search. The loop also visits the entries that it adds to `paths`.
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
      label: id === me.address ? 'You' : cleanName(members.get(id)?.name ?? '') || name,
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
  disambiguateLabels(nodes)
  return { nodes: new Map(nodes.map(node => [node.id, node])), links: [...links.values()], paths }
}

/**
 * Yields the links that the members' profiles list. If both ends publish their links, a link counts only if both list it.
 * @param {Map<string, import('easypeers').Member>} members @param {string[]} addresses
 */
function * publishedLinks (members, addresses) {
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

/** Appends the start of the address to each label that is not unique. @param {Node[]} nodes */
function disambiguateLabels (nodes) {
  const counts = new Map()
  for (const { label } of nodes) counts.set(label, (counts.get(label) ?? 0) + 1)
  for (const node of nodes) if (!node.isMe && counts.get(node.label) > 1) node.label += ` ${node.id.slice(0, 4)}`
}
