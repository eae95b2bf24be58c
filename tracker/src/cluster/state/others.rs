//! Tells the code that handles an announce how many peers its swarm has on other nodes, and whether
//! that information is recent enough to act on.
//!
//! Nodes publish their counts in a *directory* in the engine. A *view* is this node's cached copy
//! of the other nodes' counts for one swarm.

use std::sync::Arc;

use crate::cluster::state::views::Part;
use crate::core::role::Among;
use crate::core::swarms::Elsewhere;

/// A swarm's peers on other nodes, according to the cached view.
#[derive(Debug)]
pub(crate) struct Others {
    /// The counts of each other node that has peers in the swarm.
    pub(crate) parts: Arc<[Part]>,
    pub(crate) freshness: ViewFreshness,
}

/// How recently the view of a swarm was read from the directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ViewFreshness {
    /// The view is less than a second old, so offers are sent at once.
    Fresh,
    /// The view is up to ten seconds old. Offers are sent at once, unless there are more offers
    /// than peers. Then the view is read again first, because a peer may have joined.
    Seen,
    /// The view is older, or missing. Offers wait until it has been read.
    Aged,
    /// The engine cannot be reached.
    Away,
}

impl Others {
    /// Whether the response to an announce must wait for a new read, so that it does not report an
    /// occupied room as empty. `has_joined` says that the peer is new in the swarm, and `is_alone`
    /// that the swarm has no other peer on this node.
    pub(crate) fn need_reading(&self, has_joined: bool, is_alone: bool) -> bool {
        match self.freshness {
            ViewFreshness::Away => false,
            // The read also writes this node's entry, which tells the other nodes of the peer.
            _ if has_joined && is_alone => true,
            ViewFreshness::Fresh => false,
            ViewFreshness::Seen => self.parts.is_empty() && (has_joined || is_alone),
            ViewFreshness::Aged => self.parts.is_empty(),
        }
    }

    /// The numbers of seeders and leechers on other nodes.
    pub(crate) fn counts(&self) -> (u32, u32) {
        let add = |(complete, incomplete): (u32, u32), part: &Part| {
            (
                complete.saturating_add(part.complete),
                incomplete.saturating_add(part.incomplete),
            )
        };
        self.parts.iter().fold((0, 0), add)
    }

    /// The total weight of the other nodes, which decides how many offers leave this node. A node's
    /// weight is roughly its number of peers that can receive offers.
    ///
    /// It is zero while the engine is unreachable.
    pub(crate) fn elsewhere(&self) -> Elsewhere {
        let sum = |among| {
            let parts = self.parts.iter();
            parts.map(|part| u64::from(part.weights.among(among))).sum()
        };
        match self.freshness {
            ViewFreshness::Away => Elsewhere {
                all: 0,
                incomplete: 0,
            },
            _ => Elsewhere {
                all: sum(Among::All),
                incomplete: sum(Among::Leechers),
            },
        }
    }
}
