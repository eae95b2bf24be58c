//! Detours: a message whose way is not known goes to a random neighbour, and may travel along a dozen links like that.
//! One neighbour can have only so much carried this way. More of it is answered with ROUTE_ERROR.
//!
//! A message along a known way costs every member on it no more than its own bytes.

use crate::map::Map;
use crate::message::LinkId;
#[cfg(any(test, fuzzing, debug_assertions))]
use crate::neighbors::Neighbors;
use crate::rate::{Rate, TokenBucket};
use crate::time::Mono;

/// Limits the KiB that we carry on detours for one neighbour. The burst covers all that two members have in
/// flight to each other when a link on their route breaks.
const DETOUR_RATE_KIB: Rate = Rate::new(64.0, 768.0);

/// What each neighbour may still have carried.
#[derive(Debug, Default)]
pub(super) struct Detours {
    /// A neighbour that is not here has had nothing carried for a while.
    links: Map<LinkId, TokenBucket>,
}

impl Detours {
    /// Asserts the cap of its table.
    #[cfg(any(test, fuzzing, debug_assertions))]
    pub(super) fn check(&self, neighbors: &Neighbors) {
        assert!(neighbors.have(self.links.keys()), "detours");
    }

    pub(super) fn expire(&mut self, now: Mono) {
        self.links
            .retain(|_, left| !left.is_full(now, DETOUR_RATE_KIB));
    }

    pub(super) fn forget_link(&mut self, link: LinkId) {
        self.links.remove(&link);
    }

    /// Whether a message of this neighbour with this many bytes may take a detour, which it then does.
    pub(super) fn take(&mut self, now: Mono, link: LinkId, bytes: usize) -> bool {
        let price = 1.0 + bytes as f32 / 1024.0;
        let full = || TokenBucket::full(now, DETOUR_RATE_KIB);
        let Some(left) = self.links.get_or_insert_with(link, full) else {
            return false;
        };
        let taken = left.level(now, DETOUR_RATE_KIB) >= price;
        if taken {
            left.charge(now, DETOUR_RATE_KIB, price);
        }
        taken
    }
}
