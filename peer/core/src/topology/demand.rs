//! Computes how many links to request or accept, given those that exist or are being set up. The
//! *target* is `max_peers`, the number of links that a member aims for. Up to `SLACK` more are
//! accepted, so that a new link can come up before the one that it replaces is closed.
//!
//! A member requests links in two ways: it publishes WebRTC offers through trackers, or it sends a
//! *walk*, which is a request that travels through the mesh until a member accepts it. That member
//! then makes an offer, which is called an *invitation*. A *bulk link* is an extra link for heavy
//! traffic, which does not count towards the target.

use crate::neighbors::{Neighbors, SLACK};

/// A member with less than half of its target publishes this many offers even while its walks are
/// in flight, provided that it lacks as many links.
const MIN_OFFERS_WHEN_SHORT: usize = 2;

/// The numbers behind every decision to ask for a link or to accept one.
#[derive(Debug, Clone, Copy)]
pub(super) struct Demand {
    max_peers: usize,
    /// The number of links, whether they are up or not, including bulk links.
    links: usize,
    /// The number of links to peers of Easypeers 1 that may be closed to make room for members.
    replaceable: usize,
    /// The number of bulk links, which come on top of `max_peers`.
    bulk: usize,
    /// The number of our pending invitations that would add a link, as opposed to replacing one.
    invited: usize,
    /// The number of links that our pending requests may bring.
    requested: usize,
}

impl Demand {
    pub(super) fn new(
        neighbors: &Neighbors,
        bulk: usize,
        invited: usize,
        requested: usize,
    ) -> Self {
        Self {
            max_peers: neighbors.max_peers(),
            links: neighbors.count(),
            replaceable: neighbors.v1_links_to_replace(),
            bulk,
            invited,
            requested,
        }
    }

    /// Links that count towards `max_peers`.
    pub(super) const fn counted(self) -> usize {
        self.links.saturating_sub(self.bulk)
    }

    pub(super) const fn is_over_target(self) -> bool {
        self.counted() > self.max_peers
    }

    pub(super) const fn links_below_target(self) -> usize {
        self.max_peers.saturating_sub(self.counted())
    }

    /// Missing links that no pending request or invitation is expected to supply.
    pub(super) const fn links_to_request(self) -> usize {
        let expected = self.requested.saturating_add(self.invited);
        self.links_below_target().saturating_sub(expected)
    }

    /// How many offers to publish through trackers. A member that has lost most of its links does
    /// not rely on its walks alone, because it may be in a small partition of the mesh.
    pub(super) fn offers_to_publish(self) -> usize {
        let most_lost = self.counted() < self.max_peers.div_ceil(2);
        let spare = if most_lost { MIN_OFFERS_WHEN_SHORT } else { 0 };
        self.links_to_request()
            .max(spare.min(self.links_below_target()))
    }

    /// How many more links could be accepted now, including the few that are allowed above the
    /// target.
    pub(super) const fn acceptable_links(self) -> usize {
        let taken = self
            .links
            .saturating_sub(self.replaceable)
            .saturating_add(self.invited);
        (self.max_peers.saturating_add(SLACK)).saturating_sub(taken)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn demand(links: usize, bulk: usize, invited: usize, requested: usize) -> Demand {
        Demand {
            max_peers: 6,
            links,
            replaceable: 0,
            bulk,
            invited,
            requested,
        }
    }

    #[test]
    fn what_is_under_way_is_not_asked_for_again() {
        assert_eq!(demand(0, 0, 0, 0).links_to_request(), 6);
        assert_eq!(demand(2, 0, 1, 2).links_to_request(), 1);
        assert_eq!(demand(2, 0, 3, 3).links_to_request(), 0);
        assert_eq!(
            demand(3, 1, 0, 0).links_to_request(),
            4,
            "bulk links come on top"
        );
    }

    #[test]
    fn a_member_that_has_lost_most_links_offers_some_whatever_is_under_way() {
        assert_eq!(
            demand(2, 0, 2, 2).offers_to_publish(),
            MIN_OFFERS_WHEN_SHORT
        );
        assert_eq!(demand(3, 0, 2, 2).offers_to_publish(), 0);
    }

    #[test]
    fn two_links_above_the_target_are_accepted() {
        assert_eq!(demand(6, 0, 0, 0).acceptable_links(), SLACK);
        assert_eq!(demand(7, 0, 1, 0).acceptable_links(), 0);
        assert!(demand(7, 0, 0, 0).is_over_target());
        assert!(!demand(7, 1, 0, 0).is_over_target());
    }
}
