// A crowd for the tracker's page, without the cost of real peers.

/**
 * Runs in the page: its member list gains invented members, up to `count` in all. Each is linked with about six others, and the
 * first six with the page. The same count gives the same crowd.
 */
export function inventCrowd (count) {
  const { easypeers } = globalThis
  let seed = count
  const random = below => (seed = (seed * 48271) % 2147483647) % below
  const hex = () => Array.from({ length: 40 }, () => random(16).toString(16)).join('')
  const crowd = Array.from({ length: count - 1 }, () => ({ address: hex(), links: new Set() }))
  for (const member of crowd) {
    for (let tries = 0; member.links.size < 6 && tries < 50; tries++) {
      const other = crowd[random(crowd.length)]
      if (other === member || other.links.size >= 6) continue
      member.links.add(other)
      other.links.add(member)
    }
  }
  const members = crowd.map(({ address, links }) => ({
    address,
    name: easypeers.constructor.nicknameOf(address).name,
    profile: { page: 'person', links: [...links].map(other => other.address.slice(0, 8)).join(' ') }
  }))
  easypeers.members = () => members
  easypeers.peers = () => members.slice(0, 6).map(({ address }) => ({ address, up: 60_000, rtt: 20, browser: true }))
  easypeers.status = () => ({ state: 'joined', reason: '6 of 6 links', links: 6, trackers: 1 })
}
