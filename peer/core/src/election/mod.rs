//! Decides whether this member is *current* (its shared data is up to date), which member is the
//! room's *host*, and why.
//!
//! A member that was asleep or cut off may have stale data, and must not act on it as the host. So
//! the host, shared states, Yjs and persistence all follow this one state machine. It takes
//! [`Facts`] and the time, and returns [`Action`]s.
//!
//! A member is *in* while it has a [`rank`], which is its place in the order of entry. It is a
//! *candidate* if it may be the host, and the candidate with the earliest rank is the host.
//! *States* are the maps that members share, and a *store* is a tracker's database of persisted
//! documents. A *round* is one pass through the table, starting at WAITING.
//!
//! | From | To | When | Rules |
//! | --- | --- | --- | --- |
//! | WAITING | COMPARING | The member has fetched the list, or may assume that nobody else is in. It takes the last rank. | `entry` |
//! | WAITING | COMPARING | It has been connected to a tracker for a while without getting a link. | `isolation` |
//! | COMPARING | CURRENT | It has compared its states with those of other members, and has asked its stores. | here |
//! | CURRENT | COMPARING | A store turns out to be empty, so another member may be filling the document. | here |
//! | CURRENT | TAKING OVER | Its rank has become the earliest among the candidates. | `succession` |
//! | TAKING OVER | HOST | It has the writes of its neighbours. The first host of a room skips this state. | `succession` |
//! | HOST | CURRENT | It learns of an earlier rank, as when two parts of a room meet. | `succession` |
//! | HOST | RESIGNING | The application calls `resign`. | `succession` |
//! | RESIGNING | CURRENT | The successor is awake and has its last writes. It takes the last rank. | `succession` |
//! | RESIGNING | HOST | No other candidate is left. | `succession` |
//! | any | WAITING | For a [`ResyncReason`]. It gives up its rank, and begins a new *round*. | `isolation`, `lease`, here |
//!
//! If nobody uses states, there is nothing to compare, and a member may be the host while it is
//! COMPARING.
//!
//! In each turn, the peer carries out [`Election::poll_links`] until it returns `None`. It then
//! asks [`Election::may_enter`] if it is not in, calls [`Election::advance`], and carries out
//! [`Election::poll_host`].

mod entry;
mod facts;
mod isolation;
mod lease;
pub(crate) mod rank;
mod succession;
#[cfg(test)]
mod tests;

use std::time::Duration;

use easypeers_proto::PeerId;

#[cfg(test)]
pub(crate) use self::entry::Census;
use self::entry::Headcount;
pub(crate) use self::entry::{ESTABLISHED_AFTER, Entry, Fetched, ListFacts};
pub use self::facts::Count;
pub(crate) use self::facts::{Action, Facts};
use self::isolation::{Isolation, LinkWait};
pub use self::lease::HOST_TIMEOUTS;
use self::lease::Lease;
use self::succession::Succession;
use crate::liveness::deadlines;
use crate::reasons::ResyncReason;
use crate::time::Mono;

/// How long a member waits for the states of another member before it goes on without them.
const COMPARISON_TIMEOUT: Duration = Duration::from_secs(60);

/// Time for the application to fill an empty room before newcomers get its states.
const SERVING_DELAY: Duration = Duration::from_millis(200);

/// When all members resynchronise together, they enter in three groups, this far apart: the
/// previous host, the members that stayed awake, and the members that slept.
const ENTRY_STAGGER: Duration = Duration::from_millis(450);

/// How far the present round has come.
#[derive(Debug, Clone, Copy, Hash)]
enum Stage {
    /// The [`LinkWait`] runs while the member has a tracker but no link.
    Waiting(Option<LinkWait>),
    /// `is_ready` lets the member be the host. It is set if nobody uses states, or if the member
    /// has already been current in this round.
    Comparing { is_ready: bool },
    /// We serve our states to other members from `serves_at`, which is set once the application's
    /// listeners have run.
    Current { serves_at: Option<Mono> },
}

/// The earliest end of all waits that were checked in this turn, which is when the election must
/// run again.
#[derive(Debug, Clone, Copy, Default, Hash)]
struct Timer(Option<Mono>);

impl Timer {
    /// Whether `end` has passed. If it has not, the timer is set for it.
    fn has_passed(&mut self, now: Mono, end: Mono) -> bool {
        if now < end {
            self.0 = Some(self.0.map_or(end, |due| due.min(end)));
        }
        now >= end
    }
}

/// Keeps in `start` since when a condition has held without a break, and returns that time.
fn since(start: &mut Option<Mono>, now: Mono, holds: bool) -> Option<Mono> {
    *start = holds.then(|| start.unwrap_or(now));
    *start
}

#[derive(Debug, Clone, Hash)]
pub(crate) struct Election {
    me: PeerId,
    pub(crate) count: Count,
    stage: Stage,
    round_began: Mono,
    /// This member has entered the room at least once, so it is no longer a newcomer.
    has_been_in: bool,
    /// This member was the host until this round began.
    was_host: bool,
    /// Since when this member has been waiting for a store.
    reading_since: Option<Mono>,
    /// Since when its states have been waiting to be compared.
    comparing_since: Option<Mono>,
    entry: Entry,
    headcount: Headcount,
    isolation: Isolation,
    succession: Succession,
    lease: Lease,
    timer: Timer,
}

impl Election {
    pub(crate) fn new(me: PeerId) -> Self {
        Self {
            me,
            count: Count::default(),
            stage: Stage::Waiting(None),
            round_began: Mono::ZERO,
            has_been_in: false,
            was_host: false,
            reading_since: None,
            comparing_since: None,
            entry: Entry::default(),
            headcount: Headcount::default(),
            isolation: Isolation::default(),
            succession: Succession::default(),
            lease: Lease::default(),
            timer: Timer::default(),
        }
    }

    /// Whether this member is far enough in its round to be the host.
    const fn is_ready(&self) -> bool {
        self.is_current() || matches!(self.stage, Stage::Comparing { is_ready: true })
    }

    pub(crate) const fn has_been_in(&self) -> bool {
        self.has_been_in
    }

    pub(crate) const fn is_current(&self) -> bool {
        matches!(self.stage, Stage::Current { .. })
    }

    /// Whether other members may fetch our states.
    pub(crate) fn is_serving(&self, now: Mono) -> bool {
        matches!(self.stage, Stage::Current { serves_at: Some(at) } if at <= now)
    }

    /// Returns to WAITING.
    pub(crate) fn begin_round(&mut self, now: Mono, reason: ResyncReason) {
        self.was_host = self.is_host() || (self.was_host && !self.is_ready());
        self.stage = Stage::Waiting(None);
        self.round_began = now;
        self.reading_since = None;
        self.comparing_since = None;
        self.isolation.begin_round(reason);
        // The groups are those of `ENTRY_STAGGER`.
        let group = match (reason == ResyncReason::Slept, self.was_host) {
            (false, true) => 1,
            (false, false) => 2,
            (true, _) => 3,
        };
        self.entry = Entry::new(self.has_been_in.then_some(ENTRY_STAGGER * group));
    }

    /// Returns a current member to COMPARING. It keeps its rank, and may remain the host.
    pub(crate) const fn compare_again(&mut self) {
        self.stage = Stage::Comparing { is_ready: true };
        self.comparing_since = None;
    }

    /// Whether to keep waiting for stores. `is_reading` says that a store has neither answered nor
    /// failed since this member entered.
    pub(crate) fn awaits_stores(&mut self, now: Mono, is_reading: bool) -> bool {
        let is_reading = is_reading && !self.is_current();
        since(&mut self.reading_since, now, is_reading)
            .is_some_and(|since| !self.timer.has_passed(now, since + deadlines::RESYNC))
    }

    /// Moves on to COMPARING or CURRENT. Returns whether the comparison of states has timed out.
    ///
    /// `is_compared` is `None` if nobody uses states. `has_listened` says that the application's
    /// listeners have run since the states became current.
    pub(crate) fn advance(
        &mut self,
        now: Mono,
        is_in: bool,
        is_compared: Option<bool>,
        has_listened: bool,
    ) -> bool {
        if !is_in {
            return false;
        }
        let is_reading = self.awaits_stores(now, self.reading_since.is_some());
        if let Stage::Current { serves_at } = &mut self.stage {
            if has_listened {
                self.timer
                    .has_passed(now, *serves_at.get_or_insert(now + SERVING_DELAY));
            }
        } else if !is_reading && is_compared == Some(true) {
            // Request another turn at once, to check whether the application's listeners have run.
            self.stage = Stage::Current { serves_at: None };
            self.timer = Timer(Some(now));
        } else {
            let is_ready = self.is_ready() || (!is_reading && is_compared.is_none());
            self.stage = Stage::Comparing { is_ready };
        }
        since(&mut self.comparing_since, now, is_compared == Some(false))
            .is_some_and(|since| self.timer.has_passed(now, since + COMPARISON_TIMEOUT))
    }

    pub(crate) const fn poll_timeout(&self) -> Option<Mono> {
        self.timer.0
    }
}
