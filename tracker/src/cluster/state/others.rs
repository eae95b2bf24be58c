//! What an announce knows about its swarm on other nodes.

use std::sync::Arc;

use crate::cluster::state::views::Part;
use crate::core::role::Among;
use crate::core::swarms::Elsewhere;

/// What other nodes have of a swarm, at the moment of an announce.
#[derive(Debug)]
pub(crate) struct Others {
    pub(crate) parts: Arc<[Part]>,
    pub(crate) freshness: ViewFreshness,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ViewFreshness {
    /// Good enough to send offers at once.
    Fresh,
    /// Good enough, unless there are more offers than peers. Then the view is read again first,
    /// because a peer may have joined.
    Seen,
    /// Too old. Offers wait until the view is read again.
    Aged,
    /// The engine cannot be reached.
    Away,
}

impl Others {
    /// Whether the response to an announce has to wait for a new read. `is_alone`: no other peer of the swarm is on this node.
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

    /// Seeders and leechers elsewhere.
    pub(crate) fn counts(&self) -> (u32, u32) {
        let add = |(complete, incomplete): (u32, u32), part: &Part| {
            (
                complete.saturating_add(part.complete),
                incomplete.saturating_add(part.incomplete),
            )
        };
        self.parts.iter().fold((0, 0), add)
    }

    /// Peers elsewhere that offers may go to, as they count for that.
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
