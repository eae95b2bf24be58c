//! Detects that the device has slept or the process has stalled, by noticing an overdue turn.
//!
//! A *turn* is one iteration of the peer's event loop. At the end of each turn, the detector notes
//! when the next one is due. A turn that is a little late is a *stall*, and one that is very late
//! is a *sleep*, after which the peer gives up its *rank* (its place in the order of entry, which
//! decides who the host is). Stalls are detected only while other members are listed. A hidden
//! *page* (browser tab) gets more time, because its timers are throttled.
//!
//! Both the monotonic clock and the wall clock are checked, because the monotonic clock stands
//! still on a suspended machine. Setting the wall clock ahead therefore looks like a sleep too.

use std::time::Duration;

use super::deadlines::{
    HIDDEN_STALL, LEASE_MARGIN, LONG_SLEEP, MAX_HIDDEN_SLEEP, MIN_HIDDEN_SLEEP, SLEEP, STALL,
};
use crate::stretch::Stretch;
use crate::time::{Mono, Now, ms};

/// A member with shared states or other documents sets a timer this often, only to notice a sleep.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(1);

/// The host of other members sets a timer this often, only to notice a stall.
const PULSE_INTERVAL: Duration = Duration::from_millis(500);

/// The peer's situation at the end of a turn, which decides how late the next turn may be.
#[derive(Debug, Clone, Copy)]
pub(crate) struct TurnEnd {
    /// The earliest deadline of the peer's other parts.
    pub(crate) due: Option<Mono>,
    pub(crate) has_documents: bool,
    /// How late timers have recently fired, or `None` unless the peer runs in a hidden page.
    pub(crate) hidden_tab_lateness: Option<Duration>,
    pub(crate) is_linked: bool,
    pub(crate) is_host: bool,
    /// Other members are on the list.
    pub(crate) has_company: bool,
    /// When a host with a timeout of its own has to step down, unless it hears a neighbour before.
    pub(crate) lease_end: Option<Mono>,
    pub(crate) stretch: Stretch,
}

/// A time in which this peer has not run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Pause {
    /// The peer keeps its rank if the room has not gone on without it. This is the time since its
    /// last turn.
    Stall(Duration),
    /// The peer gives up its rank. After a long sleep, the neighbours have closed their links, so
    /// the peer also drops its links and its member list.
    Sleep {
        /// The wall clock at the end of the last turn.
        since_ms: u64,
        is_long: bool,
    },
}

#[derive(Debug, Default)]
pub(super) struct SleepDetector {
    last_turn: Option<Now>,
    /// When the next turn is due. A turn that is more than `tolerance` later means that we slept.
    due: Option<Now>,
    tolerance: Duration,
    /// A turn after this time means that we stalled.
    stalls_at: Option<Now>,
    /// Extra time that keeps an overloaded peer from mistaking its late timers for a sleep.
    overload_slack: Duration,
    heartbeat: Option<Mono>,
    pulse: Option<Mono>,
}

const fn after(now: Now, wait: Duration) -> Now {
    Now {
        mono: now.mono.saturating_add(wait),
        wall_ms: now.wall_ms.saturating_add(ms(wait)),
    }
}

/// How long ago a time was, by the clock that has advanced more.
fn elapsed(now: Now, since: Now) -> Duration {
    let by_wall = Duration::from_millis(now.wall_ms.saturating_sub(since.wall_ms));
    by_wall.max(now.mono.saturating_sub(since.mono))
}

impl SleepDetector {
    /// Records when the next turn is expected, and how late it may be.
    pub(super) fn on_turn_end(&mut self, now: Now, turn_end: TurnEnd) {
        self.last_turn = Some(now);
        self.heartbeat = turn_end
            .has_documents
            .then(|| now.mono + HEARTBEAT_INTERVAL);
        self.pulse = (turn_end.is_host && turn_end.has_company).then(|| now.mono + PULSE_INTERVAL);
        self.overload_slack = turn_end.stretch.oversleeping();
        // The host gets no slack, because members without overload replace it after the usual time.
        let slack = match turn_end.is_host {
            true => Duration::ZERO,
            false => self.overload_slack,
        };
        self.tolerance = match turn_end.hidden_tab_lateness {
            None => SLEEP + slack,
            Some(lateness) if turn_end.is_linked => {
                (lateness * 2).clamp(MIN_HIDDEN_SLEEP, MAX_HIDDEN_SLEEP)
            }
            Some(_) => MAX_HIDDEN_SLEEP,
        };
        let due = turn_end.due.into_iter().chain(self.heartbeat).min();
        // A host with its own timeout counts as having slept before the room can have replaced it.
        if let Some((due, end)) = due.zip(turn_end.lease_end) {
            let until_replaced = (end + LEASE_MARGIN / 2).saturating_sub(due);
            self.tolerance = self.tolerance.min(until_replaced);
        }
        self.due = due.map(|due| after(now, due.saturating_sub(now.mono)));

        let stall = turn_end.hidden_tab_lateness.map_or(STALL, |_| HIDDEN_STALL) + slack;
        let next_turn = due.into_iter().chain(self.pulse).min();
        self.stalls_at = next_turn.filter(|_| turn_end.has_company).map(|next_turn| {
            // The planned wait for the next turn is not a stall. `stall` already allows for a wait
            // of one `PULSE_INTERVAL`, so only the rest is added.
            let idle = next_turn.saturating_sub(now.mono + PULSE_INTERVAL);
            after(now, idle + stall)
        });
    }

    /// Lowers the tolerance when a frozen or hidden page resumes. The page may have missed a
    /// newcomer, so a long gap counts as a sleep even if throttled timers explain it.
    pub(super) fn on_resume(&mut self) {
        self.tolerance = self.tolerance.min(MIN_HIDDEN_SLEEP + self.overload_slack);
    }

    /// If the wall clock passes this time before the next turn, the peer has slept.
    pub(super) fn awake_until_ms(&self) -> u64 {
        self.due
            .map_or(u64::MAX, |due| after(due, self.tolerance).wall_ms)
    }

    /// If the wall clock passes this time before the next turn, a host may have been replaced.
    pub(super) fn sure_until_ms(&self) -> u64 {
        let stalls_at = self.stalls_at.filter(|_| self.pulse.is_some());
        stalls_at.map_or(u64::MAX, |at| at.wall_ms)
    }

    /// Returns the pause since the last turn, if there was one.
    pub(super) fn detect(&mut self, now: Now) -> Option<Pause> {
        let late = self.due.map_or(Duration::ZERO, |due| elapsed(now, due));
        if late > self.tolerance {
            self.due = None;
            self.stalls_at = None;
            return Some(Pause::Sleep {
                since_ms: self.last_turn?.wall_ms,
                is_long: late >= LONG_SLEEP + self.overload_slack,
            });
        }
        self.stalls_at.take_if(|at| !elapsed(now, *at).is_zero())?;
        Some(Pause::Stall(elapsed(now, self.last_turn?)))
    }

    pub(super) fn poll_timeout(&self) -> Option<Mono> {
        self.heartbeat.into_iter().chain(self.pulse).min()
    }
}
