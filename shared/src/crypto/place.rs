//! A broadcast's *place* among the other broadcasts of its author.
//!
//! An author numbers its broadcasts without gaps, in two *logs*. One has the *ordered* broadcasts,
//! which receivers deliver after their predecessors. The other has the *latest* ones, each of which
//! replaces earlier broadcasts with the same key (such as "cursor").

use sha2::{Digest, Sha256};

use crate::PeerId;

/// A group of one author's messages that are ordered relative to each other: the plain messages, or
/// the [items](crate::wire::item) of the stream with this number.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Lane(pub u32);

impl Lane {
    /// Plain messages.
    pub const PLAIN: Self = Self(0);
}

/// Names one log of one author. It is long enough that nobody can find keys for another author's
/// name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LogId(pub u64);

impl LogId {
    /// The first 8 bytes of the SHA-256 over the author's address and its epoch, big-endian. The
    /// lowest bit is replaced by `is_latest`.
    #[must_use]
    pub fn new(author: PeerId, epoch: u64, is_latest: bool) -> Self {
        let hash = Sha256::new()
            .chain_update(author)
            .chain_update(epoch.to_be_bytes());
        let [a, b, c, d, e, f, g, h, ..]: [u8; 32] = hash.finalize().into();
        Self(u64::from_be_bytes([a, b, c, d, e, f, g, h]) & !1 | u64::from(is_latest))
    }

    /// Whether this is the log of an author's latest broadcasts.
    #[must_use]
    pub const fn is_latest(self) -> bool {
        self.0 & 1 == 1
    }
}

/// How a broadcast relates to earlier ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Place {
    /// How many milliseconds earlier the previous broadcast of its log was sent.
    pub gap_ms: u64,
    /// How far the author's logical clock is ahead of the broadcast's time. That clock is later
    /// than the clock of every broadcast that the author has received or sent.
    pub ahead_ms: u64,
    /// How the broadcast relates to the others of its lane.
    pub order: Order,
}

/// How a broadcast relates to the others of its lane.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Order {
    /// The broadcast is delivered after the one whose number is this much lower. 0 means that it is
    /// the first of its lane.
    After(u64),
    /// The broadcast replaces earlier broadcasts whose key has this hash.
    Latest(u32),
}

impl Place {
    /// The place of an author's first ordered broadcast.
    pub const FIRST: Self = Self {
        gap_ms: 0,
        ahead_ms: 0,
        order: Order::After(0),
    };

    /// The log to which a broadcast with this place belongs.
    #[must_use]
    pub fn log(self, author: PeerId, epoch: u64) -> LogId {
        LogId::new(author, epoch, matches!(self.order, Order::Latest(_)))
    }
}

/// A logical clock follows another one only this far beyond its own wall clock. Honest clocks
/// differ by less, because members refuse each other's messages otherwise.
const MAX_AHEAD_MS: u64 = 600_000;

/// Chooses the numbers and places of one author's broadcasts.
#[derive(Debug, Default)]
pub struct Places {
    /// The number and the time of the last ordered broadcast, and of the last latest one.
    logs: [(u64, u64); 2],
    /// The number of the last ordered broadcast of each lane, sorted by lane. A `BTreeMap` would
    /// add to a browser's download.
    lanes: Vec<(Lane, u64)>,
    /// A hybrid logical clock (Kulkarni et al., 2014).
    clock_ms: u64,
}

impl Places {
    /// Makes all later broadcasts follow one with this logical clock.
    pub fn follow(&mut self, clock_ms: u64, wall_ms: u64) {
        let credible_ms = clock_ms.min(wall_ms.saturating_add(MAX_AHEAD_MS));
        self.clock_ms = self.clock_ms.max(credible_ms);
    }

    /// The last number of the ordered log and of the latest log, or 0 for a log that has not been
    /// written since this time.
    #[must_use]
    pub fn ends_since(&self, since_ms: u64) -> [u64; 2] {
        (self.logs).map(|(number, time_ms)| if time_ms < since_ms { 0 } else { number })
    }

    /// Returns the number and the place of the next broadcast. `latest` is the broadcast's key, if
    /// only the newest broadcast for that key counts.
    pub fn next(&mut self, lane: Lane, time_ms: u64, latest: Option<&str>) -> (u64, Place) {
        let log = &mut self.logs[usize::from(latest.is_some())];
        let number = log.0 + 1;
        let (_, last_ms) = std::mem::replace(log, (number, time_ms));
        self.clock_ms = time_ms.max(self.clock_ms.saturating_add(1));
        let order = if let Some(key) = latest {
            let [a, b, c, d, ..]: [u8; 32] = Sha256::digest(key).into();
            Order::Latest(u32::from_be_bytes([a, b, c, d]))
        } else {
            match self.lanes.binary_search_by_key(&lane, |entry| entry.0) {
                Ok(at) => Order::After(number - std::mem::replace(&mut self.lanes[at].1, number)),
                Err(at) => {
                    self.lanes.insert(at, (lane, number));
                    Order::After(0)
                }
            }
        };
        let place = Place {
            gap_ms: time_ms.saturating_sub(if number == 1 { time_ms } else { last_ms }),
            ahead_ms: self.clock_ms - time_ms,
            order,
        };
        (number, place)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_log_is_numbered_without_gaps_and_each_lane_has_its_own_order() {
        let mut places = Places::default();
        let mut next = |lane, time_ms, latest| {
            let (number, place) = places.next(Lane(lane), time_ms, latest);
            (number, place.gap_ms, place.order)
        };
        assert_eq!(next(0, 1000, None), (1, 0, Order::After(0)));
        assert_eq!(
            next(0, 1100, Some("abc")),
            (1, 0, Order::Latest(0xba78_16bf))
        );
        assert_eq!(next(3, 2000, None), (2, 1000, Order::After(0)));
        assert_eq!(next(0, 3567, None), (3, 1567, Order::After(2)));
    }

    #[test]
    fn an_answer_has_a_later_clock_than_its_question_unless_that_is_absurd() {
        let mut places = Places::default();
        places.follow(6000, 1000);
        assert_eq!(places.next(Lane::PLAIN, 1000, None).1.ahead_ms, 5001);
        assert_eq!(places.next(Lane::PLAIN, 9000, None).1.ahead_ms, 0);
        places.follow(u64::MAX, 9000);
        assert_eq!(
            places.next(Lane::PLAIN, 9000, None).1.ahead_ms,
            MAX_AHEAD_MS + 1
        );
    }
}
