//! Decides when the queued changes of the member list (*news*) are sent to the neighbours. A join
//! is news in the form of the new member's signed *record*.
//!
//! Every member handles every join, and a packet costs far more than one more record in it. During
//! a burst of joins, we therefore send fewer and larger batches. A few joins cross the room as
//! quickly as any other news.

use std::time::Duration;

use crate::time::Mono;

/// The minimum time between two batches. News that follows a quiet period is sent at once.
const MIN_BATCH_INTERVAL: Duration = Duration::from_millis(50);

/// The interval between batches that are not urgent grows by this much for each record of the
/// current burst.
const DELAY_PER_RECENT_RECORD: Duration = Duration::from_millis(4);
const MAX_BATCH_INTERVAL: Duration = Duration::from_secs(1);

/// After this long without a new record, the earlier ones no longer count as recent.
const BURST_ENDS_AFTER: Duration = Duration::from_secs(2);

#[derive(Debug, Default)]
pub(super) struct Batches {
    /// When the last batch went out.
    pub(super) last: Option<Mono>,
    /// The queued news includes something other than joins and answers to a roll call, such as a
    /// goodbye or the report of a crash.
    pub(super) is_urgent: bool,
    recent_records: u32,
    last_record: Mono,
}

impl Batches {
    /// Counts a new record towards the current burst.
    pub(super) fn on_record(&mut self, now: Mono) {
        if now > self.last_record + BURST_ENDS_AFTER {
            self.recent_records = 0;
        }
        self.recent_records = self.recent_records.saturating_add(1);
        self.last_record = now;
    }

    /// Whether so many records have arrived recently that the interval between batches may exceed
    /// its minimum.
    pub(super) fn is_in_burst(&self) -> bool {
        DELAY_PER_RECENT_RECORD.saturating_mul(self.recent_records) > MIN_BATCH_INTERVAL
    }

    /// When the next batch may go out in a room of this size.
    pub(super) fn due(&self, members: u32) -> Mono {
        let interval = match self.is_urgent {
            true => MIN_BATCH_INTERVAL,
            false => DELAY_PER_RECENT_RECORD.saturating_mul(members.min(self.recent_records)),
        };
        self.last.map_or(Mono::ZERO, |last| {
            last + interval.clamp(MIN_BATCH_INTERVAL, MAX_BATCH_INTERVAL)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_joins_of_a_crowd_wait_longer_than_other_news() {
        let mut batches = Batches::default();
        let mut interval_after = |records, now, members| {
            (0..records).for_each(|_| batches.on_record(now));
            batches.last = Some(now);
            batches.due(members) - now
        };
        let second = Duration::from_secs(1);
        assert_eq!(interval_after(10, second, 1000), MIN_BATCH_INTERVAL);
        assert_eq!(
            interval_after(90, 2 * second, 1000),
            100 * DELAY_PER_RECENT_RECORD
        );
        assert_eq!(interval_after(500, 3 * second, 1000), MAX_BATCH_INTERVAL);
        assert_eq!(interval_after(1, 4 * second, 12), MIN_BATCH_INTERVAL);
        assert_eq!(interval_after(10, 7 * second, 1000), MIN_BATCH_INTERVAL);
    }
}
