//! Remembers the peers in the room that speak another version of the protocol.
//!
//! The trackers count such peers, but no link to them is possible. Without this record, a newcomer
//! would wait for them before it enters the room.

use std::time::Duration;

use easypeers_core::time::Mono;
use easypeers_proto::PeerId;

/// What the status says while such a peer is in the room.
pub(super) const ADVICE: &str =
    "a member has another version of Easypeers. Update all members to the same version";

/// How long after its offer or answer a peer is left out of the trackers' count. It covers a
/// newcomer's waits. The limit matters because a peer that is updated returns under a new address.
const DISCOUNTED_FOR: Duration = Duration::from_secs(30);

/// The most peers that are remembered. Further ones are counted like members.
const MAX_PEERS: usize = 64;

#[derive(Debug, Default)]
pub(super) struct OtherVersions {
    /// The peers that are left out of the count, each with the time of its last offer or answer.
    heard: Vec<(PeerId, Mono)>,
    /// The trackers' count of the other peers at the last call of [`Self::on_count`].
    counted: usize,
    is_any_here: bool,
}

impl OtherVersions {
    /// Notes an offer or an answer of another version.
    pub(super) fn note(&mut self, now: Mono, peer: PeerId) {
        self.is_any_here = true;
        self.heard.retain(|(known, _)| *known != peer);
        if self.heard.len() < MAX_PEERS {
            self.heard.push((peer, now));
        }
    }

    /// Takes a new count of the other peers, of which `listed` are on the member list.
    ///
    /// A count does not say who has left. After any departure, nobody is left out any more, because
    /// a count that is too low could make this peer a second host.
    pub(super) fn on_count(&mut self, now: Mono, counted: usize, listed: usize) {
        self.is_any_here &= counted > listed;
        let is_valid = self.is_any_here && counted >= self.counted;
        self.counted = counted;
        self.heard
            .retain(|(_, at)| is_valid && now < *at + DISCOUNTED_FOR);
    }

    /// How many of the peers that the trackers count can be linked to.
    pub(super) const fn discount(&self, counted: usize) -> usize {
        counted.saturating_sub(self.heard.len())
    }

    pub(super) const fn is_any_here(&self) -> bool {
        self.is_any_here
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn two_of_three() -> OtherVersions {
        let mut others = OtherVersions::default();
        others.on_count(Mono::ZERO, 3, 0);
        for number in [1, 2, 1] {
            others.note(Mono::ZERO, PeerId::new([number; 20]));
        }
        assert_eq!(others.discount(3), 1);
        others
    }

    #[test]
    fn nobody_is_left_out_after_a_departure_or_for_long() {
        for (now, counted) in [(Mono::ZERO, 2), (DISCOUNTED_FOR, 3)] {
            let mut others = two_of_three();
            others.on_count(now, counted, 1);
            assert_eq!(others.discount(counted), counted);
            assert!(others.is_any_here());
        }
    }

    #[test]
    fn the_advice_ends_when_every_counted_peer_is_listed() {
        let mut others = two_of_three();
        others.on_count(Mono::ZERO, 3, 3);
        assert!(!others.is_any_here());
        assert_eq!(others.discount(3), 3);
    }
}
