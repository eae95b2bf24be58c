// Gives loopback a round trip, inside the network namespace that `enterNamespace` has made. It needs root.
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import path from 'node:path'

const wan = path.resolve(import.meta.dirname, '../../target/debug/wan')

/** @param {string[]} commands */
const ip = (...commands) => execFileSync('ip', ['-batch', '-'], { input: commands.join('\n') })

/** The delay applies only to IPv4, so no peer may find a way around it. */
export function disableIpv6 () {
  for (const scope of ['all', 'default']) writeFileSync(`/proc/sys/net/ipv6/conf/${scope}/disable_ipv6`, '1')
}

/**
 * Sends all packets for 127.0.0.1 through tests/net/wan.rs, which delays them. Returns a function that undoes this.
 * @param {number} roundTripMs
 */
export async function delayLoopback (roundTripMs) {
  const cable = spawn(wan, ['out', 'in', '--delay-ms', String(roundTripMs / 2)], { stdio: ['ignore', 'pipe', 'inherit'] })
  await once(cable.stdout, 'data')
  for (const [name, value] of Object.entries({ 'all/route_localnet': 1, 'all/accept_local': 1, 'all/rp_filter': 0, 'in/rp_filter': 0 })) {
    writeFileSync(`/proc/sys/net/ipv4/conf/${name}`, `${value}`)
  }
  ip(...['out', 'in'].map(device => `link set ${device} address 02:00:00:00:00:01 arp off up`), 'route add 127.0.0.1 dev out src 127.0.0.1 table 100')
  ip('rule add pref 10 iif lo lookup 100', 'rule add pref 20 lookup local', 'rule del pref 0')
  return async () => {
    ip('rule add pref 0 lookup local', 'rule del pref 10', 'rule del pref 20')
    cable.kill()
    await once(cable, 'exit')
  }
}
