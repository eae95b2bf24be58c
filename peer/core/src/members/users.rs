//! Maps members to users in a room that requires passes.
//!
//! Every *record* (a member's signed entry in the list) in such a room carries a pass.
//!
//! Invariants: the list keeps a record, even as a tombstone, only while its pass is valid. A record
//! has a *proof* that its member holds the edit key only if its pass grants the right to write.

use std::sync::Arc;

use easypeers_proto::PeerId;
use easypeers_proto::crypto::key::Key;
use easypeers_proto::crypto::pass::{Pass, User, UserMark};
use easypeers_proto::crypto::record::Record;

use super::Members;
use crate::passes::Verdict;
use crate::time::Mono;

impl Members {
    /// Signs a new record that carries our new pass. We keep our place in the order of entry.
    pub(crate) fn set_pass(&mut self, pass: Arc<Pass>, key: Arc<Key>) {
        self.pass = Some(pass);
        self.set_key(key);
    }

    /// When our last pass was issued. It may have expired since.
    pub(crate) fn last_issued_ms(&self) -> Option<u64> {
        self.pass.as_ref().map(|pass| pass.issued_ms)
    }

    /// The user of this peer or of another member. It stays available for a while after the member
    /// has left.
    #[must_use]
    pub fn user(&self, address: PeerId) -> Option<&User> {
        let own = self.pass.as_ref()?;
        match address == own.address {
            true => Some(&own.user),
            false => Some(&self.last_record(address)?.pass()?.user),
        }
    }

    /// The user with this mark who has written a broadcast from this address.
    #[must_use]
    pub fn author(&self, address: PeerId, user: Option<UserMark>) -> Option<&User> {
        Some(&self.author_record(address, user)?.pass()?.user)
    }

    /// The record of a member that is listed or has recently left.
    pub(super) fn last_record(&self, address: PeerId) -> Option<&Arc<Record>> {
        let listed = self.list.get(address).map(|entry| &entry.record);
        listed.or_else(|| self.former.last_record(address))
    }

    /// The record of the user who has written a broadcast. The peer address may have another user
    /// by now.
    pub(crate) fn author_record(
        &self,
        address: PeerId,
        user: Option<UserMark>,
    ) -> Option<&Arc<Record>> {
        let last = self.last_record(address);
        last.filter(|record| record.user_mark() == user)
            .or_else(|| self.former.get((address, user)))
    }

    /// Checks the pass of a record whose signature has been verified.
    pub(super) fn check_pass(&mut self, record: &Record) -> Verdict {
        match (&mut self.passes, record.pass()) {
            (None, None) => Verdict::Valid,
            // A proof alone is not enough, because a user who has lost the right to write still has
            // the edit key.
            (Some(passes), Some(pass)) if pass.can_write || !record.has_proof() => {
                let known = self.list.get(record.address());
                passes.judge(
                    pass,
                    record.address(),
                    known.and_then(|entry| entry.record.pass()),
                )
            }
            _ => Verdict::Forged,
        }
    }

    /// Forgets the members whose passes have expired or were revoked.
    pub(crate) fn evict(&mut self, now: Mono) {
        let Some(passes) = &mut self.passes else {
            return;
        };
        let mut stays =
            |record: &Record| record.pass().is_some_and(|pass| passes.is_in_force(pass));
        self.former.retain(&mut stays);
        if self.list.evict(self.clock.read(now), stays, &mut self.out) {
            // The evicted members may have been our only path to others.
            self.roll_call.request();
        }
    }
}
