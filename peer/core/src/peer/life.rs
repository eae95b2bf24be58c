//! Decides whether this member is *current* or has to resynchronise.
//!
//! A member that was asleep or cut off may have stale data, and must not act on it as the host. The choice of the
//! host, shared states, Yjs and persistence all follow this one state machine:
//!
//! ```text
//!               has the member list, or                 has compared its states
//!               may assume that it is alone             and asked its stores
//! start ──► WAITING ───────────────────────► COMPARING ───────────────────────► CURRENT
//!              ▲                                 │                                 │
//!              └─────────────────────────────────┴─────────────────────────────────┘
//!               slept, lost its last link or all trackers, or met members that went on without it
//! ```
//!
//! Each return to WAITING begins a new *round*, in which the member gives up its rank and so its claim to be the
//! host. From COMPARING on it is *in*, which means that it has a rank again.
//!
//! A member without a link may assume that it is alone once it has been connected to a tracker for
//! [`RESYNC_TIMEOUT`]. It skips that wait only if the tracker counts nobody else and no member has recently
//! *vanished*, that is, left without a goodbye. Time offline never counts.
//!
//! A member that loses the last links of a small room waits only for [`REFUTE_TIMEOUT`], as it would in a larger room,
//! if its tracker answers and none of the others reacts to its offers. They are then frozen or offline.

use std::time::Duration;

use super::sleep::{MIN_HIDDEN_SLEEP_THRESHOLD, SLEEP_THRESHOLD};
use crate::members::REFUTE_TIMEOUT;
use crate::stretch::Stretch;
use crate::time::{Mono, Now, ms};

/// A host without links steps down after this time. The others replace it after [`REFUTE_TIMEOUT`] at the earliest.
const STEP_DOWN_TIMEOUT: Duration = Duration::from_secs(2);

/// How long a member waits for a link while a tracker counts other members, who may be asleep or have another
/// password. The same limit then applies to the wait for its stores.
const RESYNC_TIMEOUT: Duration = Duration::from_secs(12);

/// In a room with at most this many other members, an offer soon reaches each of them.
const MAX_OTHERS_IN_SMALL_ROOM: usize = 6;

/// For this long after a member has vanished without a goodbye, a count of zero may be wrong, or about to change.
const ZERO_COUNT_DISTRUST_PERIOD: Duration = Duration::from_secs(60);

/// How long a member without links stays current while no tracker answers. It is enough for a tracker to restart.
const TRACKER_OUTAGE_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a member waits for the states of another member before it goes on without them.
const COMPARISON_TIMEOUT: Duration = Duration::from_secs(60);

/// Time for the application to fill an empty room before newcomers get its states.
const SERVING_DELAY: Duration = Duration::from_millis(200);

/// When all members resynchronise together, they enter in three groups, this far apart: the previous host, the
/// members that stayed awake, and the members that slept.
const ENTRY_STAGGER: Duration = Duration::from_millis(450);

// A host must step down or notice its sleep before the other members replace it. A host that is alone must do so
// before a newcomer stops waiting for it.
const _: () =
    assert!(ms(STEP_DOWN_TIMEOUT) < ms(REFUTE_TIMEOUT) && ms(SLEEP_THRESHOLD) < ms(REFUTE_TIMEOUT));
const _: () = assert!(
    ms(MIN_HIDDEN_SLEEP_THRESHOLD) < ms(RESYNC_TIMEOUT)
        && ms(TRACKER_OUTAGE_TIMEOUT) < ms(RESYNC_TIMEOUT)
);

/// What [`Life`] needs to know about links, members and trackers.
#[derive(Debug, Clone, Copy)]
pub(super) struct Facts {
    pub(super) is_linked: bool,
    pub(super) is_in: bool,
    /// There are other members on the list.
    pub(super) knows_others: bool,
    /// How many they are.
    pub(super) listed: usize,
    /// When a tracker last brought an offer or an answer.
    pub(super) introduced_at: Option<Mono>,
    /// The number of other members according to the trackers, or `None` without a fresh count.
    pub(super) others: Option<usize>,
    /// The count is zero, and does not come from a tracker whose members are still reconnecting after its restart.
    pub(super) is_empty: bool,
    /// Every tracker has failed.
    pub(super) is_offline: bool,
    pub(super) stretch: Stretch,
}

/// What [`Life`] asks the peer to do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Action {
    /// Ask the trackers for a fresh count.
    AskTrackers,
    /// Begin a round.
    Resynchronize,
    /// Close the silent links, which makes room for new ones.
    CloseSilentLinks,
    /// Take the members off the list, since no link leads to them.
    ForgetMembers,
    /// Stop waiting for a link, and take a rank without one.
    EnterAlone,
}

/// How far a round has come.
#[derive(Debug, Clone, Copy)]
pub(super) struct Progress {
    pub(super) is_in: bool,
    /// Whether our states have been compared with those of other members, or `None` if nobody uses states.
    pub(super) is_compared: Option<bool>,
    /// A store has yet to answer, according to [`Life::awaits_stores`].
    pub(super) is_reading: bool,
    /// The application's listeners have run since the states became current.
    pub(super) has_listened: bool,
}

/// The states in the diagram at the top of this file.
#[derive(Debug, Clone, Copy)]
enum Stage {
    /// The member has no rank. The [`LinkWait`] runs while it has a tracker but no link.
    Waiting(Option<LinkWait>),
    /// `may_host` is set if nobody uses states, or if the member has already been current in this round.
    Comparing { may_host: bool },
    /// We serve our states to other members from `serves_at`, which is set once the application's listeners have
    /// run.
    Current { serves_at: Option<Mono> },
}

impl Default for Stage {
    fn default() -> Self {
        Self::Waiting(None)
    }
}

/// The wait for a link, after which the member enters alone.
#[derive(Debug, Clone, Copy)]
struct LinkWait {
    end: Mono,
    /// The time is up, but only a fresh count proves that the connection to the tracker has lasted.
    is_confirming: bool,
}

/// The next step after the last link has broken while other members are listed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum LinkLoss {
    /// After [`STEP_DOWN_TIMEOUT`], this member begins a round, unless the tracker says that it is the only one left.
    StepDown,
    /// After [`REFUTE_TIMEOUT`], this member closes its silent links.
    CloseLinks,
    /// Finally it removes the other members from its list. In a large room, it waits longer before this step.
    ForgetMembers,
}

#[derive(Debug, Default)]
pub(super) struct Life {
    stage: Stage,
    /// When this round began.
    round_began: Mono,
    /// When the wait for a store began.
    reading_since: Option<Mono>,
    /// When the wait for another member's states began.
    comparing_since: Option<Mono>,
    /// This member was the host until this round began.
    was_host: bool,
    /// This member is in, and has met nobody since its list became empty.
    has_met_nobody: bool,
    /// Since when this member has had no link.
    unlinked_since: Option<Mono>,
    /// Since when it has had neither a link nor a tracker's count.
    uncounted_since: Option<Mono>,
    loss: Option<LinkLoss>,
    /// When the last link of a small room broke, and how many others it had. It is `None` once one of them may be alive.
    silent_room: Option<(Mono, usize)>,
    /// When this member last had a link. This field and the next use the wall clock, which keeps running during a
    /// sleep.
    last_linked_ms: u64,
    distrusts_zero_until_ms: u64,
    /// The end of the earliest wait.
    due: Option<Mono>,
}

impl Life {
    pub(super) const fn may_host(&self) -> bool {
        matches!(
            self.stage,
            Stage::Comparing { may_host: true } | Stage::Current { .. }
        )
    }

    pub(super) const fn is_current(&self) -> bool {
        matches!(self.stage, Stage::Current { .. })
    }

    pub(super) fn is_serving(&self, now: Mono) -> bool {
        matches!(self.stage, Stage::Current { serves_at: Some(at) } if at <= now)
    }

    /// Whether this member has had no link for a while, so that a store is its only source of data.
    pub(super) fn is_stranded(&self, now: Mono) -> bool {
        (self.unlinked_since)
            .is_some_and(|since| now >= since.max(self.round_began) + STEP_DOWN_TIMEOUT)
    }

    /// Whether this member may assume that the room has no other member. It then enters at once, and its channel
    /// messages need no receiver. Shortly after a member has vanished, this holds only once we are in.
    pub(super) const fn is_alone(&self, now: Now, facts: Facts) -> bool {
        facts.is_empty
            && !facts.knows_others
            && (facts.is_in || now.wall_ms >= self.distrusts_zero_until_ms)
    }

    /// Notes that a member has left the list without a goodbye. It vanished no later than our last link did.
    pub(super) const fn on_vanished(&mut self) {
        self.distrusts_zero_until_ms = self
            .last_linked_ms
            .saturating_add(ms(ZERO_COUNT_DISTRUST_PERIOD));
    }

    /// Distrusts a count of zero for a while, because the other members may be returning from the same outage as we
    /// are.
    pub(super) const fn expect_others(&mut self, now: Now) {
        self.distrusts_zero_until_ms = now.wall_ms.saturating_add(ms(ZERO_COUNT_DISTRUST_PERIOD));
    }

    /// Returns to WAITING. The result is how long to let other members enter first if all are resynchronising.
    pub(super) fn begin_round(&mut self, now: Mono, is_host: bool, has_slept: bool) -> Duration {
        self.was_host = is_host || (self.was_host && !self.may_host());
        (self.stage, self.round_began) = (Stage::default(), now);
        (self.reading_since, self.comparing_since) = (None, None);
        self.has_met_nobody = false;
        if has_slept {
            self.silent_room = None;
            (self.unlinked_since, self.uncounted_since) = (None, None);
            return ENTRY_STAGGER * 3;
        }
        if self.was_host {
            ENTRY_STAGGER
        } else {
            ENTRY_STAGGER * 2
        }
    }

    /// Returns a current member to COMPARING. It keeps its rank, and may remain the host.
    pub(super) const fn compare_again(&mut self) {
        (self.stage, self.comparing_since) = (Stage::Comparing { may_host: true }, None);
    }

    /// Returns whether this member must resynchronise, because the room went on while it believed itself alone.
    /// `has_company` says that the neighbour is in and lists further members.
    pub(super) fn on_neighbor_met(&mut self, has_company: bool) -> bool {
        std::mem::take(&mut self.has_met_nobody) && has_company
    }

    /// Whether `end` has passed. If it has not, a timer is set for it.
    fn has_passed(&mut self, now: Mono, end: Mono) -> bool {
        if now < end {
            self.due = Some(self.due.map_or(end, |due| due.min(end)));
        }
        now >= end
    }

    /// Returns the next action that the state of the links and trackers calls for. Call it in every turn until it
    /// returns `None`.
    pub(super) fn poll_action(&mut self, clocks: Now, facts: Facts) -> Option<Action> {
        let now = clocks.mono;
        self.due = None;
        if let Stage::Waiting(wait) = &mut self.stage {
            wait.take_if(|_| facts.is_linked || facts.is_offline);
        }
        if facts.is_linked {
            (self.unlinked_since, self.uncounted_since, self.loss) = (None, None, None);
            (self.last_linked_ms, self.silent_room) = (clocks.wall_ms, None);
            return None;
        }
        if self.unlinked_since.is_none() && facts.knows_others {
            (self.unlinked_since, self.loss) = (Some(now), Some(LinkLoss::StepDown));
            let is_small = facts.is_in && facts.listed <= MAX_OTHERS_IN_SMALL_ROOM;
            self.silent_room = is_small.then_some((now, facts.listed));
            return Some(Action::AskTrackers);
        }
        self.silent_room.take_if(|(since, listed)| {
            facts.is_offline || facts.others > Some(*listed) || facts.introduced_at >= Some(*since)
        });
        let since = *self.unlinked_since.get_or_insert(now);
        self.has_met_nobody |= facts.is_in && !facts.knows_others;
        if self.loss == Some(LinkLoss::StepDown) && self.has_passed(now, since + STEP_DOWN_TIMEOUT)
        {
            self.loss = Some(LinkLoss::CloseLinks);
            self.silent_room.take_if(|_| facts.others.is_none());
            if facts.is_in && !facts.is_empty {
                return Some(Action::Resynchronize);
            }
        }
        if self.loss == Some(LinkLoss::CloseLinks) && self.has_passed(now, since + REFUTE_TIMEOUT) {
            self.loss = Some(LinkLoss::ForgetMembers);
            return Some(Action::CloseSilentLinks);
        }
        if self.loss == Some(LinkLoss::ForgetMembers)
            && self.has_passed(now, since + REFUTE_TIMEOUT + facts.stretch.relinking())
        {
            self.loss = None;
            return Some(Action::ForgetMembers);
        }
        // Set a timer, so that the application learns when `is_stranded` changes.
        self.has_passed(now, since.max(self.round_began) + STEP_DOWN_TIMEOUT);
        self.uncounted_since =
            (facts.others.is_none()).then(|| self.uncounted_since.unwrap_or(now));
        if !facts.is_in {
            return self.wait_at_tracker(now, facts);
        }
        let end = self.uncounted_since? + TRACKER_OUTAGE_TIMEOUT;
        self.has_passed(now, end).then_some(Action::Resynchronize)
    }

    fn wait_at_tracker(&mut self, now: Mono, facts: Facts) -> Option<Action> {
        let Stage::Waiting(wait) = &mut self.stage else {
            return None;
        };
        let first = || LinkWait {
            end: now + RESYNC_TIMEOUT + facts.stretch.relinking(),
            is_confirming: false,
        };
        *wait = wait.or_else(|| facts.others.map(|_| first()));
        let wait = wait.as_mut()?;
        let end = (self.silent_room).map_or(wait.end, |(since, _)| since + REFUTE_TIMEOUT);
        let was_confirming = std::mem::replace(&mut wait.is_confirming, now >= end);
        match self.has_passed(now, end) {
            true if was_confirming => facts.others.map(|_| Action::EnterAlone),
            has_passed => has_passed.then_some(Action::AskTrackers),
        }
    }

    /// Whether to keep waiting for stores. `is_reading` says that this member is in, and that a store has neither
    /// answered nor failed yet.
    pub(super) fn awaits_stores(&mut self, now: Mono, is_reading: bool) -> bool {
        let is_reading = is_reading && !self.is_current();
        self.reading_since = is_reading.then(|| self.reading_since.unwrap_or(now));
        (self.reading_since).is_some_and(|since| !self.has_passed(now, since + RESYNC_TIMEOUT))
    }

    /// Moves on to COMPARING or CURRENT as `progress` allows. Returns whether the comparison of states has timed
    /// out.
    pub(super) fn advance(&mut self, now: Mono, progress: Progress) -> bool {
        if !progress.is_in {
            return false;
        }
        if let Stage::Current { serves_at } = &mut self.stage {
            if progress.has_listened {
                let at = *serves_at.get_or_insert(now + SERVING_DELAY);
                self.has_passed(now, at);
            }
        } else if !progress.is_reading && progress.is_compared == Some(true) {
            // Request another turn at once, to check whether the application's listeners have run.
            (self.stage, self.due) = (Stage::Current { serves_at: None }, Some(now));
        } else {
            let has_nothing_to_compare = !progress.is_reading && progress.is_compared.is_none();
            let may_host = self.may_host() || has_nothing_to_compare;
            self.stage = Stage::Comparing { may_host };
        }
        let is_comparing = progress.is_compared == Some(false);
        self.comparing_since = is_comparing.then(|| self.comparing_since.unwrap_or(now));
        (self.comparing_since).is_some_and(|since| self.has_passed(now, since + COMPARISON_TIMEOUT))
    }

    pub(super) const fn poll_timeout(&self) -> Option<Mono> {
        self.due
    }
}
