//! Keeps a stream of short visits in touch with the members that stay.
//!
//! When visitors outnumber those members, a random draw often introduces a newcomer only to other visitors. They leave within a
//! second, and take its messages with them. So one of its offers goes to a peer that has been there much longer.

use easypeers_proto::PeerId;
use rand::Rng;
use rand::seq::IteratorRandom;

use super::{Handle, Peer, Swarm};

/// A peer that joined longer ago than this is no visitor.
const VISIT_MS: u64 = 10_000;

/// The least by which a peer must be older than the visitors. Peers that join together are all alike.
const OLDER_MS: u64 = 1000;

/// How many places are searched. Peers that stay gather at the front, because a place changes only when its peer leaves.
const SEARCHED: usize = 32;

impl<C: Handle> Swarm<C> {
    /// If the receivers of a newcomer's offers are all visitors, replaces one with a leecher that has stayed more than twice as
    /// long as any of them. A single offer stays random.
    pub(crate) fn include_lasting_peer(
        &self,
        now_ms: u64,
        rng: &mut impl Rng,
        chosen: &mut [(PeerId, C)],
    ) {
        let age = |peer: &Peer<C>| now_ms.saturating_sub(peer.joined_ms);
        let oldest = chosen.iter().try_fold(0, |oldest, (peer_id, _)| {
            let age = age(self.incomplete.get(peer_id)?);
            (age < VISIT_MS).then(|| age.max(oldest))
        });
        let (Some(oldest), [_, .., last]) = (oldest, chosen) else {
            return;
        };
        let front = self.incomplete.iter().take(SEARCHED);
        let lasting = front.filter(|(_, peer)| age(peer) >= 2 * oldest + OLDER_MS);
        if let Some((peer_id, peer)) = lasting.choose(rng) {
            *last = (*peer_id, peer.connection.clone());
        }
    }
}
