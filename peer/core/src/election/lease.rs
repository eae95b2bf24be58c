//! Lets a host promise to step down sooner than usual, so that the room can replace it sooner.
//!
//! A host with a *host timeout* tells its neighbours that value with every heartbeat. As soon as
//! the host falls silent, they *report* it to the room as possibly crashed. It is removed unless it
//! *refutes* the report within the timeout.
//!
//! The host's *lease* on the role ends a little less than the timeout after it last heard a
//! neighbour, and it then steps down. While frames arrive, reports reach the host too. After a
//! report, only an answered heartbeat renews the lease. So the lease ends before the removal,
//! unless a report takes longer than [`LEASE_MARGIN`] to reach the host.
//!
//! Only the host's own value counts. A *guest* is any member other than the host.

use std::ops::Range;
use std::time::Duration;

use super::{Action, Election, Facts, Timer, since};
use crate::liveness::deadlines::LEASE_MARGIN;
use crate::reasons::ResyncReason;
use crate::time::Mono;

/// The host timeouts that are allowed.
///
/// With a shorter timeout, one lost packet or one throttled timer could end the lease. A longer one
/// gains nothing, because the regular probes of links find a silent host by then.
pub const HOST_TIMEOUTS: Range<Duration> = Duration::from_secs(2)..Duration::from_secs(12);

#[derive(Debug, Clone, Default, Hash)]
pub(super) struct Lease {
    timeout: Option<Duration>,
    /// Since when this member has been the host of other members.
    began: Option<Mono>,
    end: Option<Mono>,
    /// When an offer or an answer last came from a peer that is not on the list.
    unknown_peer_at: Option<Mono>,
}

impl Election {
    pub(crate) const fn set_host_timeout(&mut self, timeout: Duration) {
        self.lease.timeout = Some(timeout);
    }

    /// The timeout and the end of the lease, while this member has one.
    pub(crate) fn lease(&self) -> Option<(Duration, Mono)> {
        self.lease.timeout.zip(self.lease.end)
    }

    /// Notes an offer or an answer from a peer that is not on the list.
    pub(crate) const fn on_unknown_peer(&mut self, now: Mono) {
        self.lease.unknown_peer_at = Some(now);
    }

    /// Whether a guest that lists only a silent host may conclude that the host's lease has ended.
    ///
    /// A fresh count from a tracker shows that the silence is not the guest's own outage. There
    /// must be no sign of a third peer either, because a newcomer that only the host has met would
    /// renew the lease.
    pub(crate) fn is_only_guest(&self, silent_since: Mono) -> bool {
        self.count.others.is_some_and(|others| others <= 1)
            && self.lease.unknown_peer_at < Some(silent_since)
    }

    /// Renews the lease of a host that has guests, and makes the host step down once the lease has
    /// ended.
    pub(super) fn advance_lease(&mut self, now: Mono, facts: &Facts) -> Option<Action> {
        let timeout = self.lease.timeout?;
        // As in `isolation`, a host keeps the role if its links have broken because all other
        // members have crashed.
        let is_last = !facts.is_linked && self.is_counted_empty(facts);
        let has_guests = self.is_host() && facts.listed > 0 && !is_last;
        let renewed = since(&mut self.lease.began, now, has_guests)
            .map(|began| began.max(facts.lease_renewed_at));
        self.lease.end = renewed.map(|at| at + timeout.saturating_sub(LEASE_MARGIN));
        let has_ended = self.timer.has_passed(now, self.lease.end?);
        if has_ended {
            // In the next turn, `isolation` sees that the silent links are closed.
            self.timer = Timer(Some(now));
        }
        has_ended.then_some(Action::Resynchronize(ResyncReason::Unanswered))
    }
}
