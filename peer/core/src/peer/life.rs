//! The life of a membership: it is *catching up* or *current*. The host, states, Yjs and `keep` all follow this one state.
//!
//! A membership catches up in *rounds*. The first begins with it, and another one after a sleep, after a time without links, and
//! when it meets members that went on without it. A round ends when the member is in, has compared its states with a current
//! member or knows that there is none, and has asked the stores of its kept documents. With a tracker in reach, each of those
//! waits has a limit.

use std::time::Duration;

use crate::time::{Mono, Now, ms};

/// A turn that is this late follows a sleep. The others give a lost member five seconds before they replace it as the host.
const SLEEP: Duration = Duration::from_secs(4);

/// The same in a hidden page. Its timers fire once a second, or once a minute while it has no link.
const HIDDEN_SLEEP: (Duration, Duration) = (Duration::from_secs(10), Duration::from_secs(65));

/// After a sleep this long, the neighbours have given the links up.
const LONG_SLEEP: Duration = Duration::from_secs(20);

/// After a shorter one, the time for each link to show that it lives.
const SIGN_OF_LIFE: Duration = Duration::from_millis(1500);

/// Between two turns of a member with documents, so that it notices a sleep. It sends nothing for that.
const HEARTBEAT: Duration = Duration::from_secs(1);

/// Time without links after which a member stops being the host, well before the others replace it.
const CUT_OFF: Duration = Duration::from_secs(2);

/// Time without links after which the other members count as gone. A member whose only companion it was then goes on alone.
const GONE: Duration = Duration::from_secs(5);

/// Time to link to the members that a tracker counts. They may sleep, or have another password.
const UNREACHABLE: Duration = Duration::from_secs(12);

/// How long a member that is alone stays current without a tracker. A restart takes less.
const NO_TRACKER: Duration = Duration::from_secs(10);

/// Time for the stores, from the start of a round, and for the other members to answer, from being in.
const STORES: Duration = Duration::from_secs(12);
const ANSWERS: Duration = Duration::from_secs(60);

/// Time for the application to fill an empty room, before others get its states.
const HEAD_START: Duration = Duration::from_millis(200);

/// If nobody is in, the member that waits least is the host: the last one, then those that stayed awake, then the sleepers.
const HOST_FIRST: Duration = Duration::from_millis(400);
const AWAKE_NEXT: Duration = Duration::from_millis(900);
const SLEEPERS_LAST: Duration = Duration::from_millis(1400);

/// From a sign of life until a new host has the last writes of the old one.
const HAND_OVER: Duration = Duration::from_secs(3);

/// A member that becomes the host this soon after a frame is not cut off.
const JUST_HEARD: Duration = Duration::from_millis(500);

/// From a sign of life until a host that was apart has what the others wrote. Messages from before may hold that up.
const REUNION: Duration = Duration::from_secs(10);

/// What a life reads of the other parts.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Facts {
    pub(super) is_linked: bool,
    pub(super) is_in: bool,
    /// The other members on the list, counted up to two.
    pub(super) listed: usize,
    /// When a link last brought something.
    pub(super) heard: Option<Mono>,
    /// The other members, as the trackers count them now.
    pub(super) others: Option<usize>,
}

/// What a life wants done.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Need {
    /// Ask the trackers who is there.
    Count,
    /// Begin a round.
    CatchUp,
    /// Close the silent links and take the members off the list, since no link leads to them.
    Forget,
    /// Close the links that have been silent since this time.
    CloseSilent(Mono),
}

/// How far the states are.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Progress {
    pub(super) is_in: bool,
    /// `None` if nobody uses states.
    pub(super) is_compared: Option<bool>,
    /// A store has neither answered nor failed yet.
    pub(super) is_reading: bool,
    /// The application's listeners have run since the states became current.
    pub(super) has_listened: bool,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Loss {
    #[default]
    None,
    /// The last link has broken while there were other members.
    Fresh,
    /// That was a while ago, and they are still listed.
    Old,
}

/// How a write is dated. The later one wins.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Dating {
    /// By the wall clock.
    #[default]
    Clock,
    /// As if no time had passed between the key's last write and the first one that is dated like this.
    CarryOn,
    /// Right after the write that it replaces, so it gives way to all that this member has not seen.
    Behind,
}

/// A host cannot be sure that it has the room's last writes.
#[derive(Debug, Clone, Copy)]
enum Doubt {
    /// No link has brought anything since this time. Once one does, the doubt lasts this much longer.
    Since(Mono, Duration),
    Until(Mono),
}

#[derive(Debug, Default)]
pub(super) struct Life {
    began: Mono,
    in_since: Option<Mono>,
    may_host: bool,
    is_current: bool,
    /// From when on others get our states.
    serves_at: Option<Mono>,
    /// This member was the host until this round began.
    was_host: bool,
    /// It lost its links while it was awake.
    was_cut_off: bool,
    /// It is in, and has met nobody since its list became empty.
    is_alone: bool,
    doubt: Option<Doubt>,
    unlinked: Option<Mono>,
    loss: Loss,
    /// While it has no link: since when trackers count others, and since when none answers.
    counted: Option<Mono>,
    uncounted: Option<Mono>,
    /// A later turn follows a sleep.
    awake_until: Option<Now>,
    /// When the next turn is due at the latest, and when the last sleep ended.
    heartbeat: Option<Mono>,
    woke: Option<Mono>,
    /// The next time at which one of the waits above ends.
    due: Option<Mono>,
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

    /// How this member dates its writes. As a host, it may lack the last ones of the room, or a room may be going on without it.
    pub(super) const fn dating(&self) -> Dating {
        match (self.may_host, self.doubt) {
            (true, Some(Doubt::Until(_))) => Dating::CarryOn,
            (true, Some(Doubt::Since(..))) => Dating::Behind,
            (false, _) if self.was_host => Dating::Behind,
            _ => Dating::Clock,
        }
    }

    /// This member becomes the host. The old host may still be running, or its last writes may not have arrived yet.
    pub(super) fn succeed(&mut self, now: Mono, heard: Option<Mono>) {
        self.doubt = Some(match heard.is_some_and(|it| now < it + JUST_HEARD) {
            true => Doubt::Until(now + HAND_OVER),
            false => Doubt::Since(now, HAND_OVER),
        });
    }

    fn watch_doubt(&mut self, now: Mono, facts: Facts) {
        // Two others can go on together.
        let is_apart = !facts.is_linked && facts.listed.max(facts.others.unwrap_or(0)) > 1;
        self.doubt = match self.doubt {
            _ if is_apart => Some(Doubt::Since(now, REUNION)),
            Some(Doubt::Since(..)) if facts.listed == 0 && facts.others == Some(0) => None,
            Some(Doubt::Since(since, rest)) if facts.heard > Some(since) => {
                Some(Doubt::Until(now + rest))
            }
            other => other,
        };
        if let Some(Doubt::Until(end)) = self.doubt
            && self.has_passed(now, end)
        {
            self.doubt = None;
        }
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
        (self.woke, self.unlinked, self.uncounted) = (Some(now.mono), None, None);
        Some(late + SLEEP >= LONG_SLEEP)
    }

    /// A turn ends. `due` is when the other parts want the next one.
    pub(super) fn rest(&mut self, now: Now, due: Option<Mono>, has_documents: bool, hidden: bool) {
        self.heartbeat = has_documents.then(|| now.mono + HEARTBEAT);
        let sleep = match (hidden, self.unlinked) {
            (false, _) => SLEEP,
            (true, None) => HIDDEN_SLEEP.0,
            (true, Some(_)) => HIDDEN_SLEEP.1,
        };
        let due = due.into_iter().chain(self.poll_timeout()).min();
        self.awake_until = due.map(|due| {
            let wait = due.saturating_sub(now.mono).saturating_add(sleep);
            Now {
                mono: now.mono.saturating_add(wait),
                wall_ms: now.wall_ms.saturating_add(ms(wait)),
            }
        });
    }

    /// A round begins. Returns how long to wait for a member that is in, if none of the others is.
    pub(super) fn catch_up(&mut self, now: Mono, is_host: bool, has_slept: bool) -> Duration {
        self.compare_again();
        self.was_host = is_host || (self.was_host && !self.may_host);
        self.was_cut_off = !has_slept;
        (self.began, self.in_since, self.counted) = (now, None, None);
        (self.may_host, self.is_alone) = (false, false);
        match (has_slept, self.was_host) {
            (true, _) => SLEEPERS_LAST,
            (false, true) => HOST_FIRST,
            (false, false) => AWAKE_NEXT,
        }
    }

    /// The states have to be compared once more, but the member stays in.
    pub(super) const fn compare_again(&mut self) {
        (self.is_current, self.serves_at, self.in_since) = (false, None, None);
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

    /// Looks at the links and the trackers. Call it once a turn, until it wants nothing.
    pub(super) fn watch(&mut self, now: Mono, facts: Facts) -> Option<Need> {
        self.due = None;
        self.watch_doubt(now, facts);
        if let Some(woke) = self.woke
            && self.has_passed(now, woke + SIGN_OF_LIFE)
        {
            self.woke = None;
            return Some(Need::CloseSilent(woke));
        }
        if facts.is_linked {
            (self.unlinked, self.loss) = (None, Loss::None);
            (self.counted, self.uncounted) = (None, None);
            return None;
        }
        let Some(since) = self.unlinked else {
            self.unlinked = Some(now);
            if facts.listed > 0 {
                self.loss = Loss::Fresh;
                return Some(Need::Count);
            }
            return self.watch(now, facts);
        };
        let since_first = |first: Option<Mono>, holds: bool| holds.then(|| first.unwrap_or(now));
        self.counted = since_first(self.counted, facts.others.is_some_and(|it| it > 0));
        self.uncounted = since_first(self.uncounted, facts.others.is_none());
        self.is_alone |= facts.is_in && facts.listed == 0;
        if self.loss == Loss::Fresh && self.has_passed(now, since + CUT_OFF) {
            self.loss = Loss::Old;
            if facts.is_in && facts.others != Some(0) {
                return Some(Need::CatchUp);
            }
        }
        if self.loss == Loss::Old && self.has_passed(now, since + GONE) {
            self.loss = Loss::None;
            return Some(Need::Forget);
        }
        self.has_passed(now, since.max(self.began) + CUT_OFF);
        let uncounted = self.uncounted.filter(|_| facts.is_in);
        (uncounted.is_some_and(|it| self.has_passed(now, it + NO_TRACKER))).then_some(Need::CatchUp)
    }

    /// Whether a member that is not in stops waiting for the `others` that the trackers count.
    pub(super) fn gives_up(&mut self, now: Mono, others: Option<usize>) -> bool {
        let end = match (self.unlinked, self.counted) {
            (Some(since), Some(_)) if self.was_cut_off && others == Some(1) => since + GONE,
            (_, Some(counted)) => counted + UNREACHABLE,
            _ => return false,
        };
        self.has_passed(now, end)
    }

    /// Ends the round if everything is there. Returns whether the wait for answers is over.
    pub(super) fn advance(&mut self, now: Mono, progress: Progress) -> bool {
        if !progress.is_in {
            return false;
        }
        let since = *self.in_since.get_or_insert(now);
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
        if progress.is_compared.is_none() {
            self.in_since = None;
        }
        progress.is_compared == Some(false) && self.has_passed(now, since + ANSWERS)
    }

    pub(super) fn poll_timeout(&self) -> Option<Mono> {
        self.due.into_iter().chain(self.heartbeat).min()
    }
}
