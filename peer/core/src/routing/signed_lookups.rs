//! Signed lookups: the question for a member, and its answer, as broadcasts.
//!
//! WHO is cheap, but nobody knows who asked. So all members share one limit for it, and a few can use that up without breaking
//! a rule. A broadcast has an author, and each author has a rate of its own. The answer teaches every member the keys and a route.
//!
//! Every member checks the signatures of both, so this file limits how many we sign.

use easypeers_proto::PeerId;

use super::{PATIENCE, RETRY};
use crate::time::Mono;

/// Members that we ask for within [`PATIENCE`].
pub(super) const MOST: usize = 32;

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
        assert!(self.named.len() <= MOST + 1, "signed lookups");
    }

    /// Whether we may sign a lookup for this member now. If so, it is counted.
    pub(super) fn take(&mut self, now: Mono, peer: PeerId, me: PeerId) -> bool {
        self.named.retain(|(_, again)| now < *again);
        let is_answer = peer == me;
        let has_room = is_answer || self.named.len() < MOST;
        let taken = has_room && self.named.iter().all(|(named, _)| *named != peer);
        if taken {
            // A member signs its question after `RETRY`, so it has heard any answer that is newer than that.
            let pause = if is_answer { RETRY } else { PATIENCE };
            self.named.push((peer, now + pause));
        }
        taken
    }
}
