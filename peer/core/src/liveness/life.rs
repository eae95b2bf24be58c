//! The status of one entry in the member list: whether the member is alive, suspected of having
//! crashed or removed, and when that status expires.
//!
//! A neighbour *reports* a member that it can no longer reach. The member is then a *suspect*, and
//! is removed unless it *refutes* the report in time by signing a newer *record* (its entry). That
//! time is shorter after a *hint*, which is a tracker's claim that the member is gone, and for a
//! host that has set its own timeout.
//!
//! A removed member's entry stays for a while as a *tombstone*, so that an old record cannot bring
//! the member back.

use std::time::Duration;

use super::deadlines::{HINT_LIFETIME, HINTED_REFUTE, MIN_HINT_INTERVAL, REFUTE};
use crate::time::Mono;

/// How long the tombstone of a [`Status::Gone`] member is kept. Meanwhile, we correct neighbours
/// that still send its record.
const REMEMBER_GONE_FOR: Duration = Duration::from_secs(60);

/// How long the tombstone of a [`Status::Absent`] member is kept. By then, our neighbours have
/// finished the same roll call and removed the member too.
const REMEMBER_ABSENT_FOR: Duration = Duration::from_secs(10);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Status {
    Alive,
    /// The member was reported, and stays listed while it has time to refute that.
    Suspect,
    /// The member said goodbye, or did not refute a report.
    Gone,
    /// The member missed a *roll call*, in which every member has to answer, or lost its place on a
    /// full list. This is not sent as news, so the same record can be fetched again when a
    /// partition heals.
    Absent,
}

/// A member's timeout as the host.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct KnownTimeout {
    pub(crate) ms: u32,
    /// The member has told us the timeout itself since it took its rank.
    pub(crate) is_own: bool,
}

/// The liveness of one member. Its times are those of the member list's clock.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Life {
    status: Status,
    /// When a suspect is removed, or a tombstone is deleted.
    expires_at: Mono,
    /// When a tracker last said that the member was gone.
    hinted_at: Option<Mono>,
    /// The member has shown no sign of life since that hint.
    is_hinted: bool,
    pub(crate) host_timeout: Option<KnownTimeout>,
}

impl Life {
    pub(crate) const NEW: Self = Self {
        status: Status::Alive,
        expires_at: Mono::MAX,
        hinted_at: None,
        is_hinted: false,
        host_timeout: None,
    };

    pub(crate) const fn status(&self) -> Status {
        self.status
    }

    pub(crate) const fn expires_at(&self) -> Mono {
        self.expires_at
    }

    pub(crate) const fn is_hinted(&self) -> bool {
        self.is_hinted
    }

    pub(crate) const fn is_listed(&self) -> bool {
        matches!(self.status, Status::Alive | Status::Suspect)
    }

    /// The status of a listed member that has signed a newer record, which refutes any report.
    ///
    /// Its timeout as the host is kept only if the member told us that timeout itself, and has kept
    /// its *rank* (its place in the order of entry).
    pub(crate) fn renewed(&self, has_same_rank: bool) -> Self {
        Self {
            hinted_at: self.hinted_at,
            host_timeout: self
                .host_timeout
                .filter(|timeout| timeout.is_own && has_same_rank),
            ..Self::NEW
        }
    }

    /// Makes the member a suspect, with as much time as its hint and its timeout allow.
    pub(crate) fn suspect(&mut self, now: Mono) {
        self.is_hinted &= self.hinted_at.is_some_and(|at| now < at + HINT_LIFETIME);
        let timeout = match self.host_timeout {
            _ if self.is_hinted => HINTED_REFUTE,
            Some(timeout) => Duration::from_millis(timeout.ms.into()).min(REFUTE),
            None => REFUTE,
        };
        self.status = Status::Suspect;
        self.expires_at = now + timeout;
    }

    /// Notes that a tracker says that the member is gone. Returns `false` if the hint is ignored.
    pub(crate) fn hint(&mut self, now: Mono) -> bool {
        if !self.is_listed()
            || self
                .hinted_at
                .is_some_and(|at| now < at + MIN_HINT_INTERVAL)
        {
            return false;
        }
        self.hinted_at = Some(now);
        self.is_hinted = true;
        if self.status == Status::Suspect {
            self.expires_at = self.expires_at.min(now + HINTED_REFUTE);
        }
        true
    }

    /// Discards the hint about a listed member, so that it again has the usual time to refute a
    /// report.
    pub(crate) fn void_hint(&mut self) {
        if self.is_listed() && std::mem::take(&mut self.is_hinted) {
            let shortened_by = REFUTE.saturating_sub(HINTED_REFUTE);
            self.expires_at = self.expires_at.saturating_add(shortened_by);
        }
    }

    /// Sets the status at the end of a wait or after a goodbye. `Gone` and `Absent` make the entry
    /// a tombstone, and start its expiry.
    pub(crate) fn settle(&mut self, now: Mono, status: Status) {
        self.status = status;
        self.is_hinted &= status == Status::Gone;
        self.expires_at = match status {
            Status::Alive | Status::Suspect => Mono::MAX,
            Status::Gone => now + REMEMBER_GONE_FOR,
            Status::Absent => now + REMEMBER_ABSENT_FOR,
        };
    }

    /// Removes the member to make room on a full list. Its tombstone expires at once.
    pub(crate) const fn displace(&mut self, now: Mono) {
        self.status = Status::Absent;
        self.expires_at = now;
    }

    /// Whether the member's time is up, and a hint or its own timeout allows us to close its link.
    /// The timeout counts only if this peer `is_online`, because the silence may otherwise be its
    /// own.
    pub(super) fn is_due_for_removal(&self, now: Mono, is_online: bool) -> bool {
        (self.is_hinted || (is_online && self.host_timeout.is_some())) && self.expires_at <= now
    }

    /// Whether the member was reported or removed after a tracker's hint.
    pub(crate) fn has_crashed(&self) -> bool {
        self.is_hinted && self.status != Status::Alive
    }
}
