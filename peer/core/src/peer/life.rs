//! Decides whether a member is *current* or has to resynchronise. The host, shared states, Yjs and `keep` all follow this one
//! decision.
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
//! Each return to WAITING begins a new *round*, in which the member gives up its rank and so its claim to be the host. From
//! COMPARING on it is *in*, which means that it has a rank again.
//!
//! A member without a link may assume that it is alone after [`RESYNC_TIMEOUT`] at a tracker. It skips that wait only if the tracker counts
//! nobody else and no member has vanished lately. Time offline never counts.

use std::time::Duration;

use super::sleep::{MIN_HIDDEN_SLEEP_THRESHOLD, SLEEP_THRESHOLD};
use crate::members::REFUTE_TIMEOUT;
use crate::stretch::Stretch;
use crate::time::{Mono, Now, ms};

/// A host without links steps down after this time. The others replace it after [`REFUTE_TIMEOUT`] at the earliest.
const STEP_DOWN_TIMEOUT: Duration = Duration::from_secs(2);

/// How long a member waits for a link while a tracker counts others, who may be asleep or have another password. It then waits as
/// long for its stores.
const RESYNC_TIMEOUT: Duration = Duration::from_secs(12);

/// For this long after a member has vanished without a goodbye, a count of zero may be wrong, or about to change.
const ZERO_COUNT_DISTRUST_PERIOD: Duration = Duration::from_secs(60);

/// How long a member without links stays current while no tracker answers. A tracker restarts in less.
const TRACKER_OUTAGE_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a member waits for the states of another member before it goes on without them.
const COMPARISON_TIMEOUT: Duration = Duration::from_secs(60);

/// Time for the application to fill an empty room before newcomers get its states.
const SERVING_DELAY: Duration = Duration::from_millis(200);

/// When all members resynchronise together, they come in this far apart: the previous host, those that stayed awake, those that slept.
const ENTRY_STAGGER: Duration = Duration::from_millis(450);

// A host steps down or notices its sleep before it is replaced, and a lone one before a newcomer goes on without it.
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
    /// The other members as the trackers count them, or `None` without a fresh count.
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
    /// The wait is over: come in alone.
    EnterAlone,
}

/// How far a round has come.
#[derive(Debug, Clone, Copy)]
pub(super) struct Progress {
    pub(super) is_in: bool,
    /// `None` if nobody uses states.
    pub(super) is_compared: Option<bool>,
    /// What [`Life::awaits_stores`] has said in this turn.
    pub(super) is_reading: bool,
    /// The application's listeners have run since the states became current.
    pub(super) has_listened: bool,
}

/// The states of the diagram above.
#[derive(Debug, Clone, Copy)]
enum Stage {
    /// With the wait at a tracker, if the member has no link.
    Waiting(Option<LinkWait>),
    /// It may be the host already if nobody uses states, or if it has been current in this round.
    Comparing { may_host: bool },
    /// Other members get our states from this time on, which is set once the application has listened.
    Current { serves_at: Option<Mono> },
}

impl Default for Stage {
    fn default() -> Self {
        Self::Waiting(None)
    }
}

#[derive(Debug, Clone, Copy)]
enum LinkWait {
    Until(Mono),
    /// The time is up, but only a fresh count proves that the connection to the tracker has lasted.
    Confirming,
}

/// What follows when the last link breaks while other members are listed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum LinkLoss {
    /// After [`STEP_DOWN_TIMEOUT`], this member begins a round, unless the tracker says that it is the only one left.
    BeforeStepDown,
    /// After [`REFUTE_TIMEOUT`], it gives up its links.
    BeforeClosingLinks,
    /// Then it forgets the others, which in a large room waits a while longer.
    BeforeForgetting,
}

#[derive(Debug, Default)]
pub(super) struct Life {
    stage: Stage,
    /// When this round began.
    round_began: Mono,
    /// Since when it has waited for a store, and for the states of another member.
    reading_since: Option<Mono>,
    comparing_since: Option<Mono>,
    /// This member was the host until this round began.
    was_host: bool,
    /// It is in, and has met nobody since its list became empty.
    has_met_nobody: bool,
    /// Since when it has had no link, and since when it has had no count either.
    unlinked_since: Option<Mono>,
    uncounted_since: Option<Mono>,
    loss: Option<LinkLoss>,
    /// When it last had a link, and until when it misses a member. These use the wall clock, which runs on during a sleep.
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

    /// Whether it has had no link for a while, so that a store is all there is to go by.
    pub(super) fn is_stranded(&self, now: Mono) -> bool {
        (self.unlinked_since)
            .is_some_and(|since| now >= since.max(self.round_began) + STEP_DOWN_TIMEOUT)
    }

    /// Whether this member may believe that the room has no other. It then comes in at once, and its messages need no receiver.
    /// One that misses a member believes that only after its wait.
    pub(super) const fn is_alone(&self, now: Now, facts: Facts) -> bool {
        facts.is_empty
            && !facts.knows_others
            && (facts.is_in || now.wall_ms >= self.distrusts_zero_until_ms)
    }

    /// A member is off the list without a goodbye. It vanished no later than our last link did.
    pub(super) const fn on_vanished(&mut self) {
        self.distrusts_zero_until_ms = self
            .last_linked_ms
            .saturating_add(ms(ZERO_COUNT_DISTRUST_PERIOD));
    }

    /// The other members may have been kept away by the same outage as this one, and be about to return.
    pub(super) const fn expect_others(&mut self, now: Now) {
        self.distrusts_zero_until_ms = now.wall_ms.saturating_add(ms(ZERO_COUNT_DISTRUST_PERIOD));
    }

    /// A round begins. Returns how long to wait for another member to come in first, if all are resynchronising.
    pub(super) fn begin_round(&mut self, now: Mono, is_host: bool, has_slept: bool) -> Duration {
        self.was_host = is_host || (self.was_host && !self.may_host());
        (self.stage, self.round_began) = (Stage::default(), now);
        (self.reading_since, self.comparing_since) = (None, None);
        self.has_met_nobody = false;
        if has_slept {
            (self.unlinked_since, self.uncounted_since) = (None, None);
            return ENTRY_STAGGER * 3;
        }
        if self.was_host {
            ENTRY_STAGGER
        } else {
            ENTRY_STAGGER * 2
        }
    }

    /// The states of a current member have to be compared once more, but it stays in.
    pub(super) const fn compare_again(&mut self) {
        (self.stage, self.comparing_since) = (Stage::Comparing { may_host: true }, None);
    }

    /// A neighbour has said whether it is in and has company. Returns whether they went on while this member was alone.
    pub(super) fn on_neighbor_met(&mut self, has_company: bool) -> bool {
        std::mem::take(&mut self.has_met_nobody) && has_company
    }

    /// Whether a wait has ended. If not, its end is noted as due.
    fn has_passed(&mut self, now: Mono, end: Mono) -> bool {
        if now < end {
            self.due = Some(self.due.map_or(end, |due| due.min(end)));
        }
        now >= end
    }

    /// Looks at the links and the trackers. Call it in every turn, until it needs nothing.
    pub(super) fn poll_action(&mut self, clocks: Now, facts: Facts) -> Option<Action> {
        let now = clocks.mono;
        self.due = None;
        if let Stage::Waiting(wait) = &mut self.stage {
            wait.take_if(|_| facts.is_linked || facts.is_offline);
        }
        if facts.is_linked {
            (self.unlinked_since, self.uncounted_since, self.loss) = (None, None, None);
            self.last_linked_ms = clocks.wall_ms;
            return None;
        }
        if self.unlinked_since.is_none() && facts.knows_others {
            (self.unlinked_since, self.loss) = (Some(now), Some(LinkLoss::BeforeStepDown));
            return Some(Action::AskTrackers);
        }
        let since = *self.unlinked_since.get_or_insert(now);
        self.has_met_nobody |= facts.is_in && !facts.knows_others;
        if self.loss == Some(LinkLoss::BeforeStepDown)
            && self.has_passed(now, since + STEP_DOWN_TIMEOUT)
        {
            self.loss = Some(LinkLoss::BeforeClosingLinks);
            if facts.is_in && !facts.is_empty {
                return Some(Action::Resynchronize);
            }
        }
        if self.loss == Some(LinkLoss::BeforeClosingLinks)
            && self.has_passed(now, since + REFUTE_TIMEOUT)
        {
            self.loss = Some(LinkLoss::BeforeForgetting);
            return Some(Action::CloseSilentLinks);
        }
        if self.loss == Some(LinkLoss::BeforeForgetting)
            && self.has_passed(now, since + REFUTE_TIMEOUT + facts.stretch.relinking())
        {
            self.loss = None;
            return Some(Action::ForgetMembers);
        }
        // The application has to hear when `is_stranded` changes.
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
        let Stage::Waiting(Some(wait)) = self.stage else {
            facts.others?;
            let end = now + RESYNC_TIMEOUT + facts.stretch.relinking();
            self.stage = Stage::Waiting(Some(LinkWait::Until(end)));
            self.has_passed(now, end);
            return None;
        };
        match wait {
            LinkWait::Until(end) => self.has_passed(now, end).then(|| {
                self.stage = Stage::Waiting(Some(LinkWait::Confirming));
                Action::AskTrackers
            }),
            LinkWait::Confirming => facts.others.map(|_| Action::EnterAlone),
        }
    }

    /// Whether to go on waiting for stores. `is_reading`: this member is in, and a store has neither answered nor failed yet.
    pub(super) fn awaits_stores(&mut self, now: Mono, is_reading: bool) -> bool {
        let is_reading = is_reading && !self.is_current();
        self.reading_since = is_reading.then(|| self.reading_since.unwrap_or(now));
        (self.reading_since).is_some_and(|since| !self.has_passed(now, since + RESYNC_TIMEOUT))
    }

    /// Ends the round if everything is there. Returns whether to stop waiting for the states of other members.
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
            // The next turn sees whether the application has listened.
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
