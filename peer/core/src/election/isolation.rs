//! Decides what a member without links does: when it steps down, and when it may assume that it is
//! alone.
//!
//! A member that loses its last link asks the trackers for a fresh *count* of the other members.
//! Unless the room is empty, it soon *steps down*, which means that it gives up its *rank* (its
//! place in the order of entry) and with it any role as the host. Later it closes its silent links,
//! and then forgets the other members. A member with a rank is *in*. One that has neither a link
//! nor a tracker for long steps down too.
//!
//! A member without a rank enters alone after it has been connected to a tracker for
//! [`deadlines::RESYNC`] without getting a link. Time offline never counts. It skips the wait only
//! if the tracker counts nobody else and no member has recently *vanished*, that is, left without a
//! goodbye.
//!
//! A member that loses the last links of a small room waits only for [`deadlines::REFUTE`], as it
//! would in a larger room, if its tracker answers and none of the others reacts to its offers. They
//! are then frozen or offline.

use std::time::Duration;

use super::{Action, Election, Facts, Stage, Timer, since};
use crate::liveness::deadlines;
use crate::reasons::ResyncReason;
use crate::time::{Mono, Now, ms};

/// In a room with at most this many other members, an offer soon reaches each of them.
const MAX_OTHERS_IN_SMALL_ROOM: usize = 6;

/// For this long after a member has vanished, a count of zero may be wrong, or about to change.
const ZERO_COUNT_DISTRUST_PERIOD: Duration = Duration::from_secs(60);

/// The wait for a link, after which the member enters alone.
#[derive(Debug, Clone, Copy, Hash)]
pub(super) struct LinkWait {
    end: Mono,
    /// The time is up, but only a fresh count proves that the connection to the tracker has lasted.
    is_confirming: bool,
}

/// The next step after the last link has broken while other members are listed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum LinkLoss {
    StepDown,
    CloseLinks,
    ForgetMembers,
}

#[derive(Debug, Clone, Default, Hash)]
pub(super) struct Isolation {
    /// This member is in, and has met nobody since its list became empty.
    has_met_nobody: bool,
    /// The member stepped down because no neighbour answered within its host timeout. So it was
    /// still in when it lost its links.
    was_unanswered: bool,
    unlinked_since: Option<Mono>,
    /// Since when it has had neither a link nor a tracker's count.
    uncounted_since: Option<Mono>,
    loss: Option<LinkLoss>,
    /// When the last link of a small room broke, and how many others it had. It is `None` once one
    /// of them may be alive.
    silent_room: Option<(Mono, usize)>,
    /// This field and the next use the wall clock, which keeps running during a sleep.
    last_linked_ms: u64,
    distrusts_zero_until_ms: u64,
}

impl Isolation {
    pub(super) fn begin_round(&mut self, reason: ResyncReason) {
        self.has_met_nobody = false;
        self.was_unanswered = reason == ResyncReason::Unanswered;
        if reason == ResyncReason::Slept {
            self.silent_room = None;
            self.unlinked_since = None;
            self.uncounted_since = None;
        }
    }
}

impl Election {
    /// The number of other members according to the trackers. With trackers switched off, it is 1
    /// if any member is listed, and otherwise 0.
    pub(super) fn others(&self, facts: &Facts) -> Option<usize> {
        match self.count.is_off && self.has_been_in {
            _ if facts.lacks_pass => None,
            true => Some(facts.listed.min(1)),
            false => self.count.others,
        }
    }

    /// Whether this member has just lost its last link, and no tracker has shown since that it is
    /// online.
    pub(super) fn may_be_offline(&self, facts: &Facts) -> bool {
        self.isolation.loss == Some(LinkLoss::StepDown) && self.others(facts).is_none()
    }

    /// Whether the trackers count no other member, and none of them has only just started.
    pub(super) fn is_counted_empty(&self, facts: &Facts) -> bool {
        self.others(facts) == Some(0) && !self.count.is_starting
    }

    /// Whether this member may assume that the room has no other member, going by the trackers that
    /// have answered. Shortly after a member has vanished, this holds only once we are in.
    pub(crate) fn seems_alone(&self, now: Now, facts: &Facts) -> bool {
        self.count.others == Some(0)
            && self.is_counted_empty(facts)
            && facts.listed == 0
            && (facts.rank.is_some() || now.wall_ms >= self.isolation.distrusts_zero_until_ms)
    }

    /// Whether this member has had no link for a while, so that a tracker's store of persisted
    /// documents is its only source of data.
    pub(crate) fn is_stranded(&self, now: Mono) -> bool {
        self.isolation
            .unlinked_since
            .is_some_and(|since| now >= since.max(self.round_began) + deadlines::STEP_DOWN)
    }

    /// Notes that a member has left the list without a goodbye. We cannot have heard of it since we
    /// last had a link.
    pub(crate) const fn on_vanished(&mut self) {
        self.expect_others(self.isolation.last_linked_ms);
    }

    /// Distrusts a count of zero for a while from this time on, because other members may be about
    /// to return.
    pub(crate) const fn expect_others(&mut self, wall_ms: u64) {
        self.isolation.distrusts_zero_until_ms =
            wall_ms.saturating_add(ms(ZERO_COUNT_DISTRUST_PERIOD));
    }

    /// Returns whether this member must resynchronise, because the room went on while it believed
    /// itself alone. `has_company` says that the neighbour is in and lists further members.
    pub(crate) fn on_neighbor_met(&mut self, has_company: bool) -> bool {
        std::mem::take(&mut self.isolation.has_met_nobody) && has_company
    }

    /// Returns the next action that the state of the links and trackers calls for.
    pub(crate) fn poll_links(&mut self, clocks: Now, facts: &Facts) -> Option<Action> {
        self.timer = Timer::default();
        if self.advance_headcount(clocks.mono, facts) {
            return Some(Action::Recount);
        }
        let (now, is_in, others) = (clocks.mono, facts.rank.is_some(), self.others(facts));
        let is_offline = self.count.is_complete && others.is_none();
        // The host has left our list while we may have been offline, and a link is back before any
        // tracker has answered. So it was probably we who were gone, and the room has a host.
        let was_replaced = is_in && self.is_taking_over() && self.may_be_offline(facts);
        let (is_empty, state) = (self.is_counted_empty(facts), &mut self.isolation);
        if let Stage::Waiting(wait) = &mut self.stage {
            wait.take_if(|_| facts.is_linked || is_offline);
        }
        if facts.is_linked {
            state.unlinked_since = None;
            state.uncounted_since = None;
            state.loss = None;
            state.last_linked_ms = clocks.wall_ms;
            state.silent_room = None;
            return was_replaced.then_some(Action::Resynchronize(ResyncReason::LinksLost));
        }
        // The last link has just broken. The steps of `LinkLoss` follow from here, each at its
        // time.
        if state.unlinked_since.is_none() && facts.listed > 0 {
            state.unlinked_since = Some(now);
            state.loss = Some(LinkLoss::StepDown);
            let is_small =
                (is_in || state.was_unanswered) && facts.listed <= MAX_OTHERS_IN_SMALL_ROOM;
            state.silent_room = is_small.then_some((now, facts.listed));
            return Some(Action::AskTrackers);
        }
        state.silent_room.take_if(|(since, listed)| {
            is_offline || others > Some(*listed) || facts.introduced_at >= Some(*since)
        });
        let unlinked = *state.unlinked_since.get_or_insert(now);
        state.has_met_nobody |= is_in && facts.listed == 0;
        let mut is_after = |wait| self.timer.has_passed(now, unlinked + wait);
        if state.loss == Some(LinkLoss::StepDown) && is_after(deadlines::STEP_DOWN) {
            state.loss = Some(LinkLoss::CloseLinks);
            state.silent_room.take_if(|_| others.is_none());
            if is_in && !is_empty {
                return Some(Action::Resynchronize(ResyncReason::LinksLost));
            }
        }
        if state.loss == Some(LinkLoss::CloseLinks) && is_after(deadlines::REFUTE) {
            state.loss = Some(LinkLoss::ForgetMembers);
            return Some(Action::CloseSilentLinks);
        }
        let relinking = facts.stretch.relinking();
        if state.loss == Some(LinkLoss::ForgetMembers) && is_after(deadlines::REFUTE + relinking) {
            state.loss = None;
            if facts.listed > 0 {
                self.on_vanished();
            }
            return Some(Action::ForgetMembers);
        }
        // Set the timer, so that the application learns when `is_stranded` changes.
        self.timer
            .has_passed(now, unlinked.max(self.round_began) + deadlines::STEP_DOWN);
        let uncounted = since(&mut state.uncounted_since, now, others.is_none());
        // A member that is in stays in, unless it has had no count for too long.
        let (Stage::Waiting(wait), false) = (&mut self.stage, is_in) else {
            return (self
                .timer
                .has_passed(now, uncounted? + deadlines::TRACKER_OUTAGE))
            .then_some(Action::Resynchronize(ResyncReason::TrackersLost));
        };
        // A member that has said goodbye cannot enter again.
        if facts.has_left {
            return None;
        }
        // A member that is not in waits for a link, starting with its first count. When the wait is
        // over, it asks the trackers once more, and enters alone when they answer.
        let (end, is_confirming) = (now + deadlines::RESYNC + relinking, false);
        *wait = wait.or_else(|| others.map(|_| LinkWait { end, is_confirming }));
        let wait = wait.as_mut()?;
        let end = state
            .silent_room
            .map_or(wait.end, |(since, _)| since + deadlines::REFUTE);
        let was_confirming = std::mem::replace(&mut wait.is_confirming, now >= end);
        match self.timer.has_passed(now, end) {
            true if was_confirming => {
                self.has_been_in |= others.is_some();
                others.map(|_| Action::EnterAlone {
                    are_others_counted: !is_empty,
                })
            }
            has_passed => has_passed.then_some(Action::AskTrackers),
        }
    }
}
