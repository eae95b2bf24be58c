//! Brings this peer back into its room after a pause or a change of network, and tells the
//! application if the peer has been away for too long to get what it missed.
//!
//! After a *sleep*, the peer *resynchronises*: it gives up its place in the room, asks the trackers
//! and enters again. After a long sleep, it also drops all links and members.
//!
//! After a sleep, a shorter *stall* or the loss of a tracker, the peer pings its neighbours to find
//! out whether its links work and whether the room has removed it.
//! [`Liveness`](crate::liveness::Liveness) judges the answers.

use std::time::Duration;

use easypeers_proto::PeerId;
use easypeers_proto::wire::frame::Roster;

use super::{Output, Peer};
use crate::broadcast::KEPT_FOR;
use crate::liveness::{Cause, CheckFacts, Event, Pause, deadlines};
use crate::mesh::{Input, LinkId};
use crate::reasons::{CloseReason, ResyncReason};
use crate::signal;
use crate::time::{Mono, Now, ms};

/// The time that fetching the missed messages takes, during which the oldest ones may expire.
const FETCH_TIME: Duration = Duration::from_secs(2);

/// How many offers announce this peer's return. A single one may reach a member that is away too.
const OFFERS_ON_RETURN: usize = 2;

/// A time in which this peer has been asleep, or has had neither a link nor a tracker.
#[derive(Debug, Clone, Copy)]
pub(super) struct Outage {
    since_ms: u64,
    /// Other members were listed when the outage began.
    had_company: bool,
}

impl Peer {
    /// Checks for a missed sleep. Call it when the browser tab is hidden, is shown, or runs again
    /// after it was frozen.
    pub fn on_resume(&mut self, now: Now) {
        self.tell_liveness(Event::Resumed);
        self.set_time(now);
    }

    /// Updates the clocks before an input is handled, and reacts if this peer has paused or its
    /// pass has expired.
    pub(super) fn set_time(&mut self, now: Now) {
        self.now = now;
        self.tell_liveness(Event::Input);
        self.check_own_pass();
    }

    pub(super) fn on_pause(&mut self, pause: Pause) {
        let now = self.now.mono;
        self.mesh.expect_missed_broadcasts(self.now);
        self.members.void_all_hints();
        if !matches!(pause, Pause::Stall(length) if length < deadlines::SLEEP) {
            self.members.on_wake(now);
            self.mesh.restart_confirmations(now);
        }
        let (since_ms, is_long) = match pause {
            Pause::Stall(length) => return self.check_self(Cause::Stall, length),
            Pause::Sleep { since_ms, is_long } => (since_ms, is_long),
        };
        self.begin_outage(since_ms);
        self.mesh.on_wake(now, is_long);
        if is_long {
            self.forget_room();
            self.signal
                .handle(now, signal::Input::OffersOutdated, |_| false);
        }
        self.ask_trackers(is_long);
        self.resynchronize(ResyncReason::Slept);
        self.check_self(Cause::Sleep, Duration::ZERO);
    }

    /// Begins to check whether the links still work, and whether the room still has this peer.
    /// `silent_for` is how long this peer has already been silent.
    pub(super) fn check_self(&mut self, cause: Cause, silent_for: Duration) {
        self.tell_liveness(Event::Interrupted {
            cause,
            silent_for,
            round_trip: self.mesh.median_round_trip(),
            slack: self.stretch.oversleeping(),
            host_timeout: self.timeout_of_other_host(),
        });
    }

    /// Passes the digest (length and hash) of a neighbour's member list to a running self-check.
    ///
    /// On a new link, the digest shows whether the neighbour has removed this peer meanwhile. Any
    /// notice of such a removal arrives before the digest, so the neighbour can now be pinged.
    pub(super) fn check_roster(&mut self, from: PeerId, roster: Roster) {
        if let Some(age) = self.mesh.age_when_last_heard(from)
            && roster != self.members.digest()
        {
            let linked_at = self.now.mono.saturating_sub(age);
            self.tell_liveness(Event::OtherList { linked_at });
        }
        if self.liveness.awaits_answer() {
            self.mesh.ping_all(self.now);
        }
    }

    /// Whether this peer is the host, but may have been replaced without knowing it.
    pub(super) fn may_be_replaced(&self) -> bool {
        self.room.election.is_host() && self.liveness.is_in_doubt(self.now.mono)
    }

    /// Carries out the decisions of the self-check, which depend on whether the neighbours have
    /// answered.
    pub(super) fn advance_self_check(&mut self) {
        while self.tell_liveness(Event::Links(self.check_facts())) {}
        self.advance_outage();
    }

    fn check_facts(&self) -> CheckFacts {
        let count = self.room.election.count;
        let has_links = self.mesh.neighbors().next().is_some();
        let is_counted_alone = !has_links && count.others == Some(0) && count.is_sure();
        CheckFacts {
            answered_at: self.mesh.answered_at(),
            has_links,
            is_alone: self.members.digest().count == 1 || is_counted_alone,
            has_tracker: count.others.is_some(),
        }
    }

    /// Starts to connect a replacement for each link that can have one, and publishes offers
    /// through a tracker.
    pub(super) fn replace_links(&mut self) {
        let links: Vec<_> = self.mesh.up_links().map(|(link, _)| link).collect();
        for link in links {
            self.mesh.doubt(link);
        }
        // An offer also tells the room that this peer is returning.
        if !self.members.has_left() && !self.lacks_pass() {
            self.signal.offer_now(self.now.mono, OFFERS_ON_RETURN);
        }
    }

    pub(super) fn close_dead_links(&mut self, silent_since: Mono) {
        self.close_links(silent_since);
        // If every link is dead and no tracker has answered either, the trackers' connections are
        // probably dead too, so they are replaced.
        let is_uncounted = self.room.election.count == Default::default();
        if !self.is_linked() && is_uncounted && !self.room.is_reconnecting {
            self.ask_trackers(true);
        }
    }

    /// Closes the links on which nothing has arrived since this time. `Mono::MAX` closes all links.
    pub(super) fn close_links(&mut self, silent_since: Mono) {
        let reason = match silent_since {
            Mono::MAX => CloseReason::Restart,
            _ => CloseReason::Silent,
        };
        for link in self.mesh.silent_links(silent_since) {
            self.close_link(link, reason);
        }
    }

    pub(super) fn close_link(&mut self, link: LinkId, reason: CloseReason) {
        self.out.push_back(Output::Close(link, None, reason));
        self.tell_mesh(Input::LinkClosed(link));
    }

    fn begin_outage(&mut self, since_ms: u64) {
        let had_company = self.members.digest().count > 1;
        self.mesh.note_outage(self.now);
        self.outage.get_or_insert(Outage {
            since_ms,
            had_company,
        });
    }

    /// Notes when this peer is cut off. Once it is back, the application is told that it may have
    /// missed broadcasts, if the outage lasted about as long as members keep them, or longer,
    /// and no neighbour knows what was sent meanwhile.
    fn advance_outage(&mut self) {
        let count = self.room.election.count;
        if !self.is_linked() && count.is_lost() && self.room.election.has_been_in() {
            let silence = (self.mesh.last_heard()).map(|at| self.now.mono.saturating_sub(at));
            let since_ms = self.now.wall_ms.saturating_sub(silence.map_or(0, ms));
            return self.begin_outage(since_ms);
        }
        let is_back = self.members.is_in() && (self.is_linked() || count.others.is_some());
        let Some(outage) = self.outage.take_if(|_| is_back) else {
            return;
        };
        if self.now.wall_ms.saturating_sub(outage.since_ms)
            >= ms(KEPT_FOR.saturating_sub(FETCH_TIME))
            && (outage.had_company || self.is_linked())
            && !self.mesh.is_witnessed_since(outage.since_ms)
        {
            // Our first neighbour may be a newcomer, and the next one a witness.
            match self.mesh.is_relinking(self.now.mono) {
                true => self.outage = Some(outage),
                false => self.out.push_back(Output::Missed(1)),
            }
        }
    }
}
