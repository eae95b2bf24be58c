//! Peers as bittorrent-tracker's `/stats.json` counts them: a peer id counts once, however many swarms it is in.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use super::connection::Connection;
use crate::clock::Clock;
use crate::core::role::Role;
use crate::core::swarms::Swarms;

/// Counting looks at every peer, and anybody may ask for the result. So it is used again for a
/// millisecond for each of this many peers, which keeps counting below a few percent of a core.
const PEERS_PER_MS: u64 = 100;

/// Counts of peers in which each peer id counts once, however many swarms it is in.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct DistinctPeers {
    pub(crate) all: usize,
    pub(crate) seeder_only: usize,
    pub(crate) leecher_only: usize,
    pub(crate) seeder_and_leecher: usize,
    pub(crate) ipv4: usize,
    pub(crate) ipv6: usize,
    /// Until when, on the server's clock, these numbers are used.
    pub(super) valid_until: Duration,
}

/// What is known of one peer id.
#[derive(Default)]
struct Seen {
    /// By [`Role`].
    roles: [bool; 2],
    /// IPv4, then IPv6.
    families: [bool; 2],
}

impl DistinctPeers {
    pub(super) fn count(swarms: &Swarms<Arc<Connection>>, clock: Clock) -> Self {
        let (mut peers, mut entries) = (HashMap::<_, Seen>::new(), 0);
        swarms.each_peer(|peer_id, role, connection| {
            let seen = peers.entry(*peer_id).or_default();
            seen.roles[role as usize] = true;
            seen.families[usize::from(connection.visit().address().is_ipv6())] = true;
            entries += 1;
        });
        let count = |has: fn(&Seen) -> bool| peers.values().filter(|seen| has(seen)).count();
        Self {
            all: peers.len(),
            seeder_only: count(|seen| !seen.roles[Role::Incomplete as usize]),
            leecher_only: count(|seen| !seen.roles[Role::Complete as usize]),
            seeder_and_leecher: count(|seen| seen.roles == [true; 2]),
            ipv4: count(|seen| seen.families[0]),
            ipv6: count(|seen| seen.families[1]),
            valid_until: clock.elapsed() + Duration::from_millis(entries / PEERS_PER_MS),
        }
    }
}
