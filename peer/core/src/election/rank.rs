//! The order in which members have entered the room, which decides who is the host.
//!
//! Each member states its [`Seniority`] in its signed record, so all members that have the same
//! records choose the same host. A member is *in* from when it enters the room until it has to
//! resynchronise.

use easypeers_proto::PeerId;
use easypeers_proto::crypto::record::{Record, Seniority};

/// A member's place in the order of entry. Of the members that can host, the one with the lowest
/// rank is the host.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Rank {
    pub(crate) entry_time_ms: u64,
    /// Breaks ties, so it must remain the second field.
    pub(crate) address: PeerId,
}

impl Rank {
    /// The rank of a member with this seniority, or `None` if it is not in.
    pub(crate) fn new(address: PeerId, seniority: Seniority) -> Option<Self> {
        seniority.is_in.then_some(Self {
            entry_time_ms: seniority.entered_ms,
            address,
        })
    }
}

/// The rank in a record, or `None` if its member is not in.
pub(crate) fn of(record: &Record) -> Option<Rank> {
    Rank::new(record.address(), record.seniority())
}

/// Like [`of`], but `None` for a member that cannot host.
pub(crate) fn of_candidate(record: &Record) -> Option<Rank> {
    of(record).filter(|_| record.seniority().can_host)
}

/// The entry time of a member that enters at `wall_ms`, and has to rank after all who have entered
/// up to `latest_ms`.
pub(crate) fn entry_time(latest_ms: u64, wall_ms: u64) -> u64 {
    wall_ms.max(latest_ms.saturating_add(1))
}
