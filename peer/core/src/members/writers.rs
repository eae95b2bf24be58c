//! Tells *writers*, which may change shared state and become the host, from *viewers*, which may
//! not.
//!
//! In a room without an edit key, every member is a writer. Otherwise a writer's *record* (its
//! signed entry in the member list) carries a *proof*: a signature of the member's public keys,
//! made with the edit key. No other member can reuse that proof, and it is verified before the
//! record is listed.
//!
//! This file also finds the *candidates*, which are the writers that can host. The host is the
//! candidate that entered the room first. A host that misses a *roll call*, in which every member
//! has to answer, is reported here.

use std::sync::Arc;

use easypeers_proto::PeerId;
use easypeers_proto::crypto::key::Key;
use easypeers_proto::crypto::record::Record;

use super::{Members, rank};
use crate::time::Mono;

impl Members {
    /// Sets the room's edit key or view key, and signs a new record. Call it right after
    /// [`Self::new`], and whenever a pass brings another key.
    pub(crate) fn set_key(&mut self, key: Arc<Key>) {
        self.proof = key.prove(&self.topic, self.identity.public());
        self.key = Some(key);
        self.sign(0, true);
    }

    /// Whether this peer or another member can write. The result stays available for a while after
    /// the member has left.
    #[must_use]
    pub fn can_write(&self, address: PeerId) -> bool {
        self.key.is_none()
            || (address == self.own.address() && self.proof.is_some())
            || self
                .last_record(address)
                .is_some_and(|record| record.has_proof())
    }

    /// The other members that can write.
    pub(crate) fn writers(&self) -> impl Iterator<Item = &Arc<Record>> {
        (self.list()).filter(|record| self.key.is_none() || record.has_proof())
    }

    /// The ranks of the other members that may be the host. A rank is a member's place in the order
    /// of entry.
    pub(crate) fn candidates(&self) -> impl Iterator<Item = rank::Rank> {
        (self.writers()).filter_map(|record| rank::of_candidate(record))
    }

    /// Our own rank, if we may be the host.
    pub(crate) fn candidacy(&self) -> Option<rank::Rank> {
        self.rank()
            .filter(|_| self.can_host && self.can_write(self.own.address()))
    }

    /// Reports the host to the room as possibly crashed, if it is not a neighbour and has answered
    /// no roll call since `cutoff`.
    ///
    /// Removing it silently is not enough: neighbours whose roll calls end at different times could
    /// fetch its record from each other for ever, and the room would get no new host.
    pub(super) fn report_silent_host(&mut self, now: Mono, cutoff: Mono) {
        let first = self.candidates().chain(self.candidacy()).min();
        let host = first.and_then(|rank| self.list.get(rank.address));
        if let Some(host) = host.filter(|host| host.answered_at < Some(cutoff))
            && self
                .links
                .values()
                .all(|link| link.peer != host.record.address())
        {
            self.report(now, None, host.record.address(), host.record.incarnation());
        }
    }

    /// The rank of a listed member, if it has entered the room and can write.
    pub(crate) fn rank_of_writer(&self, address: PeerId) -> Option<rank::Rank> {
        rank::of(self.get(address)?).filter(|_| self.can_write(address))
    }
}
