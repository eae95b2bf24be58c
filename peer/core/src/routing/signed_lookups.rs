//! Signed lookups: the question for a member, and its answer, as broadcasts.
//!
//! WHO is cheap, but nobody knows who asked. So all members share one limit for it, and a few can use that up without breaking
//! a rule. A broadcast has an author, and each author has a rate of its own. The answer teaches every member the keys and a route.
//!
//! Every member checks the signatures of both, so this file limits how many we sign.

use easypeers_proto::PeerId;

use super::{GIVE_UP_AFTER, RETRY_INTERVAL};
use crate::time::Mono;

/// How many members we look up within [`GIVE_UP_AFTER`].
pub(super) const MAX_SIGNED_LOOKUPS: usize = 32;

/// What we have signed lately.
#[derive(Debug, Default)]
pub(super) struct SignedLookups {
    /// Members, and when each may be named again. An answer names ourselves.
    named: Vec<(PeerId, Mono)>,
}

impl SignedLookups {
    /// Asserts the cap of its table.
    #[cfg(any(test, fuzzing, debug_assertions))]
    pub(super) fn check(&self) {
        assert!(self.named.len() <= MAX_SIGNED_LOOKUPS + 1, "signed lookups");
    }

    /// Whether we may sign a lookup for this member now. If so, it is counted.
    pub(super) fn take(&mut self, now: Mono, peer: PeerId, me: PeerId) -> bool {
        self.named.retain(|(_, again)| now < *again);
        let is_answer = peer == me;
        let has_room = is_answer || self.named.len() < MAX_SIGNED_LOOKUPS;
        let taken = has_room && self.named.iter().all(|(named, _)| *named != peer);
        if taken {
            // A member signs its question after `RETRY_INTERVAL`, so it has heard any answer that is newer than that.
            let pause = if is_answer {
                RETRY_INTERVAL
            } else {
                GIVE_UP_AFTER
            };
            self.named.push((peer, now + pause));
        }
        taken
    }
}
