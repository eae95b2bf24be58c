//! Decides when a neighbour that we suspect of having crashed is reported, and when it is removed.
//!
//! A neighbour is *watched* after a tracker's *hint* that it is gone, or if it is a host that has
//! missed a heartbeat. Unless it answers a PING in time, we *report* it to the room, which removes
//! it unless it *refutes* the report.

use std::time::Duration;

use easypeers_proto::PeerId;

use super::deadlines::HINT_LIFETIME;
use super::{Life, Status, Verdict};
use crate::time::Mono;

/// What the links and the member list say about a watched neighbour.
#[derive(Debug, Clone, Copy)]
pub(crate) struct WatchFacts {
    /// When its last frame arrived.
    pub(crate) heard_at: Mono,
    pub(crate) life: Life,
    /// The time on the member list's clock.
    pub(crate) list_time: Mono,
    /// Another neighbour or a tracker has shown that the silence is not an outage of this peer.
    pub(crate) is_online: bool,
}

#[derive(Debug, Clone, Copy)]
struct Watched {
    member: PeerId,
    /// When we sent the PING.
    since: Mono,
    /// When to report the neighbour, or `None` once it has been reported.
    report_at: Option<Mono>,
}

impl Watched {
    /// Whether the neighbour has answered, or has been watched for `HINT_LIFETIME`.
    fn is_over(&self, now: Mono, heard_at: Mono) -> bool {
        heard_at > self.since || now >= self.since + HINT_LIFETIME
    }
}

#[derive(Debug, Default)]
pub(super) struct Watch(Vec<Watched>);

impl Watch {
    /// Begins to watch a neighbour. An earlier PING that it has not answered yet keeps counting.
    pub(super) fn add(&mut self, now: Mono, member: PeerId, timeout: Duration) {
        self.0.push(Watched {
            member,
            since: now,
            report_at: Some(now + timeout),
        });
    }

    pub(super) fn clear(&mut self) {
        self.0.clear();
    }

    pub(super) fn list(&self) -> impl Iterator<Item = (PeerId, Mono)> {
        self.0.iter().map(|watched| (watched.member, watched.since))
    }

    /// Judges the neighbour's oldest watch, and moves it to the end if it goes on.
    ///
    /// While this peer `checks_itself`, a host may be silent because it has taken this peer for
    /// crashed and closed the link.
    pub(super) fn judge(
        &mut self,
        now: Mono,
        member: PeerId,
        facts: Option<WatchFacts>,
        checks_itself: bool,
    ) -> Option<Verdict> {
        let at = self.0.iter().position(|watched| watched.member == member)?;
        let (mut watched, facts) = (self.0.remove(at), facts?);
        if watched.is_over(now, facts.heard_at) {
            return Some(Verdict::VoidHint(member));
        }
        let life = facts.life;
        if life.is_due_for_removal(facts.list_time, facts.is_online && !checks_itself) {
            return Some(Verdict::Remove(member));
        }
        // Another member's report starts the host's timeout, which may end before the PING on a new
        // or slow link is overdue. So we do not wait for `report_at` then.
        let is_reported = life.host_timeout.is_some() && life.status() == Status::Suspect;
        let due = watched.report_at.take_if(|at| is_reported || *at <= now);
        self.0.push(watched);
        due.map(|_| Verdict::Report(member))
    }

    /// Whether we have reported this neighbour, and it has been silent since its PING.
    pub(super) fn is_unresponsive(&self, now: Mono, member: PeerId, heard_at: Mono) -> bool {
        let watched = self.0.iter().find(|watched| watched.member == member);
        watched
            .is_some_and(|watched| watched.report_at.is_none() && !watched.is_over(now, heard_at))
    }

    pub(super) fn deadline(&self) -> Option<Mono> {
        self.0.iter().filter_map(|watched| watched.report_at).min()
    }
}
