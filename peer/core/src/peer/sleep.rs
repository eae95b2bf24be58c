//! Detects that the device has slept or the process was stopped, by noticing a turn that is long overdue.
//!
//! Both clocks are checked, because the monotonic clock stands still on a suspended machine. Setting the wall clock
//! ahead therefore looks like a sleep too.

use std::time::Duration;

use crate::election::{LEASE_MARGIN, REFUTE_TIMEOUT, RESYNC_TIMEOUT};
use crate::stretch::Stretch;
use crate::time::{Mono, Now, ms};

/// If a timer fires this late, we assume that the device was asleep.
const SLEEP_THRESHOLD: Duration = Duration::from_secs(4);

/// In a hidden browser tab, the threshold varies between this value and the next. Chromium fires the timers of such
/// a tab once a second, or once a minute if it has no link. WebKit spaces them ever further apart.
const MIN_HIDDEN_SLEEP_THRESHOLD: Duration = Duration::from_secs(10);
const MAX_HIDDEN_SLEEP_THRESHOLD: Duration = Duration::from_secs(65);

// A host must notice its sleep before the other members replace it, or before a newcomer stops waiting for it.
const _: () = assert!(ms(SLEEP_THRESHOLD) < ms(REFUTE_TIMEOUT));
const _: () = assert!(ms(MIN_HIDDEN_SLEEP_THRESHOLD) < ms(RESYNC_TIMEOUT));

/// After a sleep this long, the neighbours have closed their links.
const LONG_SLEEP_THRESHOLD: Duration = Duration::from_secs(20);

/// After a shorter sleep, each link has this long to deliver something before we close it.
const LINK_CHECK_DELAY: Duration = Duration::from_millis(1500);

/// A member with documents sets a timer this often, only to notice a sleep.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(1);

/// The peer's situation at the end of a turn, which decides how late the next turn may be.
#[derive(Debug, Clone, Copy)]
pub(super) struct TurnEnd {
    /// The earliest deadline of the peer's other parts.
    pub(super) due: Option<Mono>,
    pub(super) has_documents: bool,
    /// How late timers have recently fired, or `None` unless the peer runs in a hidden browser tab.
    pub(super) hidden_tab_lateness: Option<Duration>,
    pub(super) is_linked: bool,
    pub(super) is_host: bool,
    /// When a host with a timeout of its own has to step down, unless a neighbour answers before.
    pub(super) lease_end: Option<Mono>,
    pub(super) stretch: Stretch,
}

#[derive(Debug, Default)]
pub(super) struct SleepDetector {
    /// When the next turn is due. A turn that is more than `tolerance` later means that we slept.
    due: Option<Now>,
    tolerance: Duration,
    /// Extra time that keeps an overloaded peer from mistaking its late timers for a sleep.
    overload_slack: Duration,
    heartbeat: Option<Mono>,
    /// When the last sleep ended, and when the links are checked.
    woke: Option<(Mono, Mono)>,
}

const fn after(now: Now, wait: Duration) -> Now {
    Now {
        mono: now.mono.saturating_add(wait),
        wall_ms: now.wall_ms.saturating_add(ms(wait)),
    }
}

impl SleepDetector {
    /// Records when the next turn is expected, and how late it may be.
    pub(super) fn on_turn_end(&mut self, now: Now, turn_end: TurnEnd) {
        self.heartbeat = turn_end
            .has_documents
            .then(|| now.mono + HEARTBEAT_INTERVAL);
        self.overload_slack = turn_end.stretch.oversleeping();
        self.tolerance = match turn_end.hidden_tab_lateness {
            // The host gets no slack, because members that are not overloaded replace it after the usual time.
            None if turn_end.is_host => SLEEP_THRESHOLD,
            None => SLEEP_THRESHOLD + self.overload_slack,
            Some(lateness) if turn_end.is_linked => {
                (lateness * 2).clamp(MIN_HIDDEN_SLEEP_THRESHOLD, MAX_HIDDEN_SLEEP_THRESHOLD)
            }
            Some(_) => MAX_HIDDEN_SLEEP_THRESHOLD,
        };
        let due = turn_end.due.into_iter().chain(self.poll_timeout()).min();
        if let Some((due, end)) = due.zip(turn_end.lease_end) {
            self.tolerance = self
                .tolerance
                .min((end + LEASE_MARGIN / 2).saturating_sub(due));
        }
        self.due = due.map(|due| after(now, due.saturating_sub(now.mono)));
    }

    /// Lowers the tolerance when a frozen or hidden browser tab resumes. The tab may have missed a newcomer, so a
    /// long gap counts as a sleep even if throttled timers explain it.
    pub(super) fn on_resume(&mut self) {
        self.tolerance = self
            .tolerance
            .min(MIN_HIDDEN_SLEEP_THRESHOLD + self.overload_slack);
    }

    /// If the wall clock passes this time before the next turn, the peer has slept.
    pub(super) fn awake_until_ms(&self) -> u64 {
        (self.due).map_or(u64::MAX, |due| after(due, self.tolerance).wall_ms)
    }

    /// Returns `None` unless this peer has slept since its last turn, and otherwise whether the sleep reached
    /// [`LONG_SLEEP_THRESHOLD`].
    pub(super) fn detect(&mut self, now: Now) -> Option<bool> {
        let until = after(self.due?, self.tolerance);
        let by_wall = Duration::from_millis(now.wall_ms.saturating_sub(until.wall_ms));
        let late = by_wall.max(now.mono.saturating_sub(until.mono));
        if late.is_zero() {
            return None;
        }
        self.due = None;
        self.woke = Some((now.mono, now.mono + LINK_CHECK_DELAY + self.overload_slack));
        Some(late + SLEEP_THRESHOLD >= LONG_SLEEP_THRESHOLD + self.overload_slack)
    }

    /// Returns the time of waking once, when the links are due to be checked. Links that have been silent since
    /// that time are dead.
    pub(super) fn take_link_check(&mut self, now: Mono) -> Option<Mono> {
        let woke = self.woke.take_if(|(_, check)| now >= *check);
        woke.map(|(woke, _)| woke)
    }

    pub(super) fn poll_timeout(&self) -> Option<Mono> {
        let check = self.woke.map(|(_, check)| check);
        self.heartbeat.into_iter().chain(check).min()
    }
}
