//! Compares our wall clock with those of the neighbours. Members refuse messages whose timestamp is
//! off by more than five minutes, so the application must be told if our clock is wrong.

use crate::sort::sort;
use crate::time::{Now, ms};

/// How far our clock may differ from our neighbours' before we report that.
const MAX_CLOCK_ERROR_MS: i64 = 60_000;

/// A timestamp that seems this much older than it should be makes us check the neighbour's clock.
pub(super) const MAX_DELAY_MS: u64 = 2000;

/// Beyond this difference between two clocks, messages are refused.
pub const CLOCK_TOLERANCE_MS: u64 = 300_000;

/// If the wall clock moves this far relative to the monotonic clock between two checks, somebody
/// has set it, or the machine has slept.
const CLOCK_JUMP_THRESHOLD_MS: i64 = 10_000;

/// Notices when the wall clock jumps, and when it is wrong.
#[derive(Debug, Default)]
pub(super) struct WallClock {
    /// The wall clock minus the monotonic clock at the last check, in milliseconds.
    apart: Option<i64>,
    /// How many milliseconds we are ahead of the neighbours, if that exceeds
    /// [`MAX_CLOCK_ERROR_MS`].
    wrong: Option<i64>,
}

impl WallClock {
    /// Whether the wall clock has jumped since the last call.
    pub(super) fn has_jumped(&mut self, now: Now) -> bool {
        let apart = difference(now.wall_ms, ms(now.mono));
        let last = self.apart.replace(apart);
        last.is_some_and(|last| {
            last.saturating_sub(apart).saturating_abs() >= CLOCK_JUMP_THRESHOLD_MS
        })
    }

    /// Judges our clock by the median of its offsets to the neighbours' clocks, in milliseconds.
    ///
    /// Returns `Some(Some(offset))` if the clock has become wrong, or if its error has crossed
    /// [`CLOCK_TOLERANCE_MS`]. Returns `Some(None)` if it is right again, and `None` if there is
    /// nothing new to report.
    pub(super) fn compare(&mut self, ahead: impl Iterator<Item = i64>) -> Option<Option<i64>> {
        let ahead = median(ahead.collect())?;
        let wrong = (ahead.saturating_abs() > MAX_CLOCK_ERROR_MS).then_some(ahead);
        let is_fatal = |offset: i64| offset.unsigned_abs() > CLOCK_TOLERANCE_MS;
        let news = wrong.map(is_fatal) != self.wrong.map(is_fatal);
        self.wrong = wrong;
        news.then_some(wrong)
    }
}

/// How many milliseconds `ours` is ahead of `theirs`.
pub(crate) fn difference(ours: u64, theirs: u64) -> i64 {
    let apart = i64::try_from(ours.abs_diff(theirs)).unwrap_or(i64::MAX);
    if ours < theirs {
        apart.saturating_neg()
    } else {
        apart
    }
}

/// The median. For an even count, it is the middle value that is closer to zero, so that one of two
/// neighbours cannot make our clock look wrong.
fn median(mut values: Vec<i64>) -> Option<i64> {
    sort(&mut values);
    let middle = [values.len().checked_sub(1)? / 2, values.len() / 2];
    middle
        .into_iter()
        .filter_map(|at| values.get(at).copied())
        .min_by_key(|value| value.saturating_abs())
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_step_and_a_sleep_are_jumps_and_time_that_passes_is_none() {
        let mut clock = WallClock::default();
        let mut at = |seconds, wall_ms| {
            let mono = Duration::from_secs(seconds);
            clock.has_jumped(Now { mono, wall_ms })
        };
        assert!(!at(0, 1_000_000_000));
        assert!(!at(3600, 1_003_600_000));
        assert!(at(3601, 1_004_000_000), "the machine slept");
        assert!(at(3602, 1_000_000_000), "the clock was put back");
        assert!(!at(3603, 1_000_001_000));
    }

    #[test]
    fn most_neighbours_decide_who_is_wrong() {
        let mut clock = WallClock::default();
        let minute = 60_000;
        let mut told = |ahead: &[i64]| clock.compare(ahead.iter().copied());
        assert_eq!(told(&[]), None);
        assert_eq!(told(&[5, 10 * minute]), None, "one of two");
        assert_eq!(
            told(&[-9 * minute, 0, -9 * minute]),
            Some(Some(-9 * minute))
        );
        assert_eq!(told(&[-9 * minute]), None, "it was told");
        assert_eq!(told(&[5 * minute]), Some(Some(5 * minute)));
        assert_eq!(told(&[2 * minute]), None);
        assert_eq!(told(&[5 * minute + 1]), Some(Some(5 * minute + 1)));
        assert_eq!(told(&[3]), Some(None));
    }
}
