//! Who can write. Without a key every member can. With one, only a member whose record has the proof of the edit key.
//!
//! A record is listed only after its proof was checked. The proof names the member's keys, so it is of no use to another.

use std::sync::Arc;

use easypeers_proto::PeerId;
use easypeers_proto::crypto::key::Key;
use easypeers_proto::crypto::record::Record;

use super::{Members, rank};
use crate::time::Mono;

impl Members {
    /// Call it before anything else, and when a pass brings another key.
    pub(crate) fn set_key(&mut self, key: Arc<Key>) {
        self.proof = key.prove(&self.topic, self.identity.public());
        self.key = Some(key);
        self.sign(0, true);
    }

    /// Whether this peer or another member can write. That is known for a while after a member has left.
    #[doc(hidden)]
    #[must_use]
    pub fn can_write(&self, address: PeerId) -> bool {
        self.key.is_none()
            || (address == self.own.address() && self.proof.is_some())
            || (self.list.get(address)).is_some_and(|it| it.record.has_proof())
    }

    /// The other members that can write.
    pub(crate) fn writers(&self) -> impl Iterator<Item = &Arc<Record>> {
        (self.list()).filter(|it| self.key.is_none() || it.has_proof())
    }

    /// Reports the host if it has not answered a roll call. Neighbours whose verdicts come at different times can hand a record
    /// back and forth for ever, and a room cannot wait for that.
    pub(super) fn report_silent_host(&mut self, now: Mono, cutoff: Mono) {
        let own = self.rank().filter(|_| self.can_write(self.own.address()));
        let first = self
            .writers()
            .filter_map(|it| rank::of(it))
            .chain(own)
            .min();
        let host = first.and_then(|(_, address)| self.list.get(address));
        if let Some(host) = host.filter(|it| it.answered_at < Some(cutoff))
            && self
                .links
                .values()
                .all(|it| it.peer != host.record.address())
        {
            self.report(now, None, host.record.address(), host.record.incarnation());
        }
    }

    /// The rank of a listed member that is in and can write.
    pub(crate) fn rank_of_writer(&self, address: PeerId) -> Option<rank::Rank> {
        rank::of(self.get(address)?).filter(|_| self.can_write(address))
    }
}
