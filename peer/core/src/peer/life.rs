//! Decides whether a member is *current* or *catching up*. The host, shared states, Yjs and `keep` all follow this one decision.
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
//! A member without a link may assume that it is alone after [`WAIT`] at a tracker. It skips that wait only if the tracker counts
//! nobody else and no member has vanished lately. Time offline never counts.

use std::time::Duration;

use crate::time::{Mono, Now, ms};

/// If a timer fires this late, we assume that the device was asleep. It is less than [`GONE`], so a sleeping host knows when it
/// may have been replaced.
const SLEEP: Duration = Duration::from_secs(4);

/// The same for a hidden browser tab, with and without a link. Its timers fire once a second, or once a minute without a link.
const HIDDEN_SLEEP: (Duration, Duration) = (Duration::from_secs(10), Duration::from_secs(65));

/// Timers also fire late when the machine is overloaded, and a member that resynchronises adds to the load of every other member. So the
/// limits for a sleep grow by this many times the lateness of recent timers, but no more than [`GONE`] grows with the room.
const OVERLOAD: u32 = 4;

/// After a sleep this long, the neighbours have closed their links.
const LONG_SLEEP: Duration = Duration::from_secs(20);

/// After a shorter sleep, each link has this long to deliver something before we close it.
const SIGN_OF_LIFE: Duration = Duration::from_millis(1500);

/// A member with documents sets a timer this often, only to notice a sleep.
const HEARTBEAT: Duration = Duration::from_secs(1);

/// A host without links steps down after the first of these times, and the others replace it after the second.
const CUT_OFF: Duration = Duration::from_secs(2);
const GONE: Duration = Duration::from_secs(5);

/// How long a member without a link waits at a tracker. Those that the tracker counts may be asleep or have another password.
const WAIT: Duration = Duration::from_secs(12);

/// [`GONE`] and [`WAIT`] grow by this time for each member beyond this number. When a large room loses many members at once, some lose
/// all their links, and a new link takes a while because everybody wants one.
const EACH_MEMBER: Duration = Duration::from_millis(100);
const SMALL_ROOM: u32 = 20;

/// For this long after a member has vanished without a goodbye, a count of zero may be wrong, or about to change.
const MISSED: Duration = Duration::from_secs(60);

/// How long a member without links stays current while no tracker answers. A tracker restarts in less.
const NO_TRACKER: Duration = Duration::from_secs(10);

/// How long a member waits for its stores, and for the states of another member, before it goes on without them.
const STORES: Duration = Duration::from_secs(12);
const ANSWERS: Duration = Duration::from_secs(60);

/// Time for the application to fill an empty room before newcomers get its states.
const HEAD_START: Duration = Duration::from_millis(200);

/// When all members are catching up together, the one with the shortest of these delays becomes the host.
const HOST_FIRST: Duration = Duration::from_millis(400);
const AWAKE_NEXT: Duration = Duration::from_millis(900);
const SLEEPERS_LAST: Duration = Duration::from_millis(1400);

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
    pub(super) room_size: u32,
}

/// What is added to the waits in a room of this size.
const fn patience(room_size: u32) -> Duration {
    EACH_MEMBER.saturating_mul(room_size.saturating_sub(SMALL_ROOM))
}

/// What decides how late the next turn may come before it counts as the end of a sleep.
#[derive(Debug, Clone, Copy)]
pub(super) struct Rest {
    /// When the other parts want the next turn.
    pub(super) due: Option<Mono>,
    pub(super) has_documents: bool,
    pub(super) is_hidden: bool,
    pub(super) is_host: bool,
    /// How late timers have fired lately.
    pub(super) lateness: Duration,
    pub(super) room_size: u32,
}

/// What [`Life`] asks the peer to do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Need {
    /// Ask the trackers for a fresh count.
    Count,
    /// Begin a round.
    CatchUp,
    /// Close the silent links, which makes room for new ones.
    GiveUpLinks,
    /// Take the members off the list, since no link leads to them.
    Forget,
    /// Close the links that have been silent since this time.
    CloseSilent(Mono),
    /// The wait is over: come in alone.
    GoOnAlone,
}

/// How far a round has come.
#[derive(Debug, Clone, Copy)]
pub(super) struct Progress {
    pub(super) is_in: bool,
    /// `None` if nobody uses states.
    pub(super) is_compared: Option<bool>,
    /// A store has neither answered nor failed yet.
    pub(super) is_reading: bool,
    /// The application's listeners have run since the states became current.
    pub(super) has_listened: bool,
}

/// What follows when the last link breaks while other members are listed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Loss {
    /// After [`CUT_OFF`], this member begins a round, unless the tracker says that it is the only one left.
    Fresh,
    /// After [`GONE`], it gives up its links.
    Old,
    /// Then it forgets the others, which in a large room waits a while longer.
    Final,
}

/// The wait of a member that is neither in nor linked.
#[derive(Debug, Clone, Copy)]
enum Wait {
    Until(Mono),
    /// The time is up, but only a fresh count proves that the connection to the tracker has lasted.
    Confirming,
}

#[derive(Debug, Default)]
pub(super) struct Life {
    /// When this round began.
    began: Mono,
    wait: Option<Wait>,
    comparing_since: Option<Mono>,
    may_host: bool,
    is_current: bool,
    /// From when on other members get our states.
    serves_at: Option<Mono>,
    /// This member was the host until this round began.
    was_host: bool,
    /// It is in, and has met nobody since its list became empty.
    is_alone: bool,
    /// Since when it has had no link, and since when it has had no count either.
    unlinked: Option<Mono>,
    uncounted: Option<Mono>,
    loss: Option<Loss>,
    /// When it last had a link, and until when it misses a member. These use the wall clock, which runs on during a sleep.
    linked_ms: u64,
    misses_until_ms: u64,
    /// A turn after this time follows a sleep.
    awake_until: Option<Now>,
    /// What is added to the limits for a sleep at present. See [`OVERLOAD`].
    slack: Duration,
    /// When the last sleep ended, and when the links are checked.
    woke: Option<(Mono, Mono)>,
    /// The end of the earliest wait, and the next heartbeat.
    due: Option<Mono>,
    heartbeat: Option<Mono>,
}

impl Life {
    pub(super) const fn may_host(&self) -> bool {
        self.may_host
    }

    pub(super) const fn is_current(&self) -> bool {
        self.is_current
    }

    pub(super) fn is_serving(&self, now: Mono) -> bool {
        self.serves_at.is_some_and(|at| at <= now)
    }

    /// Whether it has had no link for a while, so that a store is all there is to go by.
    pub(super) fn is_stranded(&self, now: Mono) -> bool {
        (self.unlinked).is_some_and(|since| now >= since.max(self.began) + CUT_OFF)
    }

    /// A member is off the list without a goodbye. It vanished no later than our last link did.
    pub(super) fn on_vanished(&mut self) {
        self.misses_until_ms = self.linked_ms.saturating_add(ms(MISSED));
    }

    pub(super) const fn misses_somebody(&self, now: Now) -> bool {
        now.wall_ms < self.misses_until_ms
    }

    pub(super) fn awake_until_ms(&self) -> u64 {
        self.awake_until.map_or(u64::MAX, |it| it.wall_ms)
    }

    /// Whether this member has slept since its last turn, and if so whether for long. A wall clock that is set ahead looks the same.
    pub(super) fn wake(&mut self, now: Now) -> Option<bool> {
        let is_late = |it: &mut Now| now.wall_ms > it.wall_ms || now.mono > it.mono;
        let until = self.awake_until.take_if(is_late)?;
        let by_wall = Duration::from_millis(now.wall_ms.saturating_sub(until.wall_ms));
        let late = by_wall.max(now.mono.saturating_sub(until.mono));
        self.woke = Some((now.mono, now.mono + SIGN_OF_LIFE + self.slack));
        (self.unlinked, self.uncounted) = (None, None);
        Some(late + SLEEP >= LONG_SLEEP + self.slack)
    }

    /// A turn ends.
    pub(super) fn rest(&mut self, now: Now, rest: Rest) {
        self.heartbeat = rest.has_documents.then(|| now.mono + HEARTBEAT);
        // The timers of a hidden tab are late without any load.
        let strain = if rest.is_hidden { 0 } else { OVERLOAD };
        self.slack = (rest.lateness.saturating_mul(strain)).min(patience(rest.room_size));
        let sleep = match (rest.is_hidden, self.unlinked) {
            // The others may not be overloaded, and then they replace the host as soon as ever.
            (false, _) if rest.is_host => SLEEP,
            (false, _) => SLEEP + self.slack,
            (true, None) => HIDDEN_SLEEP.0,
            (true, Some(_)) => HIDDEN_SLEEP.1,
        };
        let due = rest.due.into_iter().chain(self.poll_timeout()).min();
        self.awake_until = due.map(|due| {
            let wait = due.saturating_sub(now.mono).saturating_add(sleep);
            Now {
                mono: now.mono.saturating_add(wait),
                wall_ms: now.wall_ms.saturating_add(ms(wait)),
            }
        });
    }

    /// A round begins. Returns how long to wait for another member to come in first, if all are catching up.
    pub(super) fn catch_up(&mut self, now: Mono, is_host: bool, has_slept: bool) -> Duration {
        self.compare_again();
        self.was_host = is_host || (self.was_host && !self.may_host);
        (self.began, self.wait) = (now, None);
        (self.may_host, self.is_alone) = (false, false);
        match (has_slept, self.was_host) {
            (true, _) => SLEEPERS_LAST,
            (false, true) => HOST_FIRST,
            (false, false) => AWAKE_NEXT,
        }
    }

    /// The states have to be compared once more, but the member stays in.
    pub(super) const fn compare_again(&mut self) {
        (self.is_current, self.serves_at, self.comparing_since) = (false, None, None);
    }

    /// A neighbour has said whether it is in and has company. Returns whether they went on while this member was alone.
    pub(super) fn meet(&mut self, has_company: bool) -> bool {
        std::mem::take(&mut self.is_alone) && has_company
    }

    /// Whether a wait has ended. If not, its end is noted as due.
    fn has_passed(&mut self, now: Mono, end: Mono) -> bool {
        if now < end {
            self.due = Some(self.due.map_or(end, |due| due.min(end)));
        }
        now >= end
    }

    /// Looks at the links and the trackers. Call it in every turn, until it needs nothing.
    pub(super) fn watch(&mut self, clocks: Now, facts: Facts) -> Option<Need> {
        let now = clocks.mono;
        self.due = None;
        if let Some((woke, check)) = self.woke
            && self.has_passed(now, check)
        {
            self.woke = None;
            return Some(Need::CloseSilent(woke));
        }
        if facts.is_linked {
            (self.unlinked, self.uncounted, self.loss, self.wait) = (None, None, None, None);
            self.linked_ms = clocks.wall_ms;
            return None;
        }
        if self.unlinked.is_none() && facts.knows_others {
            (self.unlinked, self.loss) = (Some(now), Some(Loss::Fresh));
            return Some(Need::Count);
        }
        let since = *self.unlinked.get_or_insert(now);
        self.is_alone |= facts.is_in && !facts.knows_others;
        if self.loss == Some(Loss::Fresh) && self.has_passed(now, since + CUT_OFF) {
            self.loss = Some(Loss::Old);
            if facts.is_in && !facts.is_empty {
                return Some(Need::CatchUp);
            }
        }
        if self.loss == Some(Loss::Old) && self.has_passed(now, since + GONE) {
            self.loss = Some(Loss::Final);
            return Some(Need::GiveUpLinks);
        }
        if self.loss == Some(Loss::Final)
            && self.has_passed(now, since + GONE + patience(facts.room_size))
        {
            self.loss = None;
            return Some(Need::Forget);
        }
        // The application has to hear when `is_stranded` changes.
        self.has_passed(now, since.max(self.began) + CUT_OFF);
        self.uncounted = (facts.others.is_none()).then(|| self.uncounted.unwrap_or(now));
        if !facts.is_in {
            return self.wait_at_tracker(now, facts);
        }
        let end = self.uncounted? + NO_TRACKER;
        self.has_passed(now, end).then_some(Need::CatchUp)
    }

    fn wait_at_tracker(&mut self, now: Mono, facts: Facts) -> Option<Need> {
        self.wait.take_if(|_| facts.is_offline);
        self.wait = (self.wait).or_else(|| {
            facts
                .others
                .map(|_| Wait::Until(now + WAIT + patience(facts.room_size)))
        });
        match self.wait? {
            Wait::Until(end) => self.has_passed(now, end).then(|| {
                self.wait = Some(Wait::Confirming);
                Need::Count
            }),
            Wait::Confirming => facts.others.map(|_| Need::GoOnAlone),
        }
    }

    /// Ends the round if everything is there. Returns whether to stop waiting for the states of other members.
    pub(super) fn advance(&mut self, now: Mono, progress: Progress) -> bool {
        if !progress.is_in {
            return false;
        }
        let is_read =
            self.is_current || !progress.is_reading || self.has_passed(now, self.began + STORES);
        self.may_host |= is_read && progress.is_compared != Some(false);
        if self.is_current && progress.has_listened {
            let at = *self.serves_at.get_or_insert(now + HEAD_START);
            self.has_passed(now, at);
        } else if !self.is_current && is_read && progress.is_compared == Some(true) {
            self.is_current = true;
            // The next turn sees whether the application has listened.
            self.due = Some(now);
        }
        let is_comparing = progress.is_compared == Some(false);
        self.comparing_since = is_comparing.then(|| self.comparing_since.unwrap_or(now));
        (self.comparing_since).is_some_and(|since| self.has_passed(now, since + ANSWERS))
    }

    pub(super) fn poll_timeout(&self) -> Option<Mono> {
        self.due.into_iter().chain(self.heartbeat).min()
    }
}
