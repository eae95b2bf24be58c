//! Which user a member is, in a room with passes.
//!
//! Invariant: in such a room, the list has a record only while its pass is in force. That includes the records of members that
//! have left. A record has the proof of a writer only if its pass has the right to write.

use std::sync::Arc;

use easypeers_proto::PeerId;
use easypeers_proto::crypto::key::Key;
use easypeers_proto::crypto::pass::{Pass, User};
use easypeers_proto::crypto::record::Record;

use super::Members;
use crate::passes::Verdict;
use crate::time::Mono;

impl Members {
    /// Signs a record with a new pass. The member keeps its rank.
    pub(crate) fn set_pass(&mut self, pass: Arc<Pass>, key: Arc<Key>) {
        self.pass = Some(pass);
        self.set_key(key);
    }

    /// When our last pass was issued. It may have expired since.
    pub(crate) fn last_issued_ms(&self) -> Option<u64> {
        self.pass.as_ref().map(|it| it.issued_ms)
    }

    /// The user of this peer or of another member. That is known for a while after a member has left.
    #[doc(hidden)]
    #[must_use]
    pub fn user(&self, address: PeerId) -> Option<&User> {
        let own = self.pass.as_ref()?;
        match address == own.address {
            true => Some(&own.user),
            false => Some(&self.list.get(address)?.record.pass()?.user),
        }
    }

    /// Judges the pass of a record whose signature was verified.
    pub(super) fn check_pass(&mut self, record: &Record) -> Verdict {
        match (&mut self.passes, record.pass()) {
            (None, None) => Verdict::Valid,
            // A former writer still has the edit key.
            (Some(passes), Some(pass)) if pass.can_write || !record.has_proof() => {
                let known = self.list.get(record.address());
                passes.judge(
                    pass,
                    record.address(),
                    known.and_then(|it| it.record.pass()),
                )
            }
            _ => Verdict::Forged,
        }
    }

    /// Forgets the members whose passes have expired or were removed.
    pub(crate) fn evict(&mut self, now: Mono) {
        let Some(passes) = &mut self.passes else {
            return;
        };
        let stays = |record: &Record| record.pass().is_some_and(|it| passes.is_in_force(it));
        if self.list.evict(self.clock.read(now), stays, &mut self.out) {
            // They may have been the only way to other members.
            self.roll_call.request();
        }
    }
}
