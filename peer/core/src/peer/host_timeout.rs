//! Lets the room replace a frozen host sooner than usual, if that host has set a *host timeout*.
//!
//! Such a host sends each neighbour a *heartbeat*, which is a HOST_TIMEOUT frame with its timeout.
//! A neighbour that hears nothing from the host *watches* it: `healing` pings the host, reports it
//! to the room as possibly crashed, and removes it after the timeout. This file implements both
//! sides.
//!
//! The host steps down by itself when its *lease* ends, a little less than the timeout after it
//! last heard a neighbour. The election's `lease` explains why that is safe.

use std::time::Duration;

use easypeers_proto::PeerId;
use easypeers_proto::wire::frame::HostTimeout;

use super::{Outgoing, Peer, Turn};
use crate::election::HOST_TIMEOUTS;
use crate::liveness::deadlines;
use crate::message::Class;
use crate::time::{Mono, ms};

const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(300);

/// A host that has been silent for this long is pinged. In a hidden browser tab its heartbeats are
/// late, but it answers.
const PING_AFTER_SILENCE: Duration = Duration::from_millis(400);

/// A link gets its first heartbeat within this time, even from a hidden browser tab.
const FIRST_HEARTBEAT_WITHIN: Duration = Duration::from_secs(2);

#[derive(Debug, Default)]
pub(super) struct Heartbeats {
    /// When we send our next heartbeat, if we are the host.
    next: Mono,
    /// The neighbour that has last told us its own timeout, and that timeout.
    source: Option<(PeerId, Duration)>,
    /// When the next heartbeat or the next check of the host is due.
    pub(super) deadline: Option<Mono>,
}

impl Peer {
    /// Says whether this peer may become the host, and how soon it may be replaced if it falls
    /// silent in that role. Call it before the first turn.
    ///
    /// A timeout outside `HOST_TIMEOUTS` is ignored.
    pub fn set_hosting(&mut self, can_host: bool, timeout: Option<Duration>) {
        self.members.can_host = can_host;
        if let Some(timeout) = timeout.filter(|timeout| HOST_TIMEOUTS.contains(timeout)) {
            self.room.election.set_host_timeout(timeout);
        }
    }

    /// Handles a heartbeat of the host, or the copy of its timeout that another member sends ahead
    /// of a report about the host.
    pub(super) fn on_host_timeout(&mut self, from: PeerId, frame: HostTimeout) {
        let timeout = Duration::from_millis(frame.timeout_ms);
        let is_new = (self.mesh.age_when_last_heard(frame.host))
            .is_some_and(|age| age < FIRST_HEARTBEAT_WITHIN);
        if !HOST_TIMEOUTS.contains(&timeout) || !self.members.note_host_timeout(from, frame, is_new)
        {
            return;
        }
        if from == frame.host {
            self.heartbeats.source = Some((from, timeout));
        } else if is_new {
            // The host may have fallen silent before its first heartbeat to us. A report follows
            // this frame.
            self.watch_once(frame.host);
        }
    }

    /// The timeout of the host, if that is a neighbour which has one.
    pub(super) fn timeout_of_other_host(&self) -> Option<Duration> {
        let (host, timeout) = self.heartbeats.source?;
        (self.host() == Some(host)).then_some(timeout)
    }

    /// The time from which our lease as the host runs.
    pub(super) fn lease_renewed_at(&self) -> Mono {
        let heard_at = self.mesh.last_heard_from_member().unwrap_or_default();
        self.liveness
            .lease_renewed_at(self.mesh.answered_at(), heard_at)
    }

    pub(super) fn advance_heartbeats(&mut self) {
        self.heartbeats.deadline = self.send_heartbeat().or_else(|| self.watch_host());
    }

    /// Sends a heartbeat and a PING to all neighbours if they are due, and returns when the next
    /// are. Returns `None` unless this peer is a host with a lease.
    fn send_heartbeat(&mut self) -> Option<Mono> {
        let (timeout, _) = self.room.election.lease()?;
        if self.now.mono >= self.heartbeats.next {
            self.heartbeats.next = self.now.mono + HEARTBEAT_INTERVAL;
            let links = (self.mesh.member_neighbors().iter())
                .map(|neighbor| neighbor.link)
                .collect();
            let frame = Outgoing::Frame(HostTimeout::new(self.me, ms(timeout)).into());
            self.send(links, frame, Class::Control, Turn::First);
            self.mesh.ping_all(self.now);
        }
        Some(self.heartbeats.next)
    }

    /// Starts to watch the host if it has been silent for too long. Until then, it returns when
    /// that will be. Returns `None` unless the host is a neighbour with a timeout.
    fn watch_host(&mut self) -> Option<Mono> {
        let (host, timeout) = self
            .heartbeats
            .source
            .filter(|source| self.host() == Some(source.0))?;
        let (_, heard_at) =
            (self.mesh.last_heard_from(host)).filter(|_| self.members.has_host_timeout(host))?;
        // A reported member is removed after `REFUTE` at the latest, so the part of the timeout
        // that exceeds `REFUTE` has to pass before the report.
        let due = heard_at + PING_AFTER_SILENCE + timeout.saturating_sub(deadlines::REFUTE);
        if self.now.mono < due {
            return Some(due);
        }
        self.watch_once(host);
        None
    }

    fn watch_once(&mut self, host: PeerId) {
        if self.liveness.watched().all(|(member, _)| member != host) {
            self.watch(host);
        }
    }
}
