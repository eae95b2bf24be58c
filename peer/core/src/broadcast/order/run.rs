//! Tracks which broadcasts of one run have been delivered, and which ones the application still
//! wants.
//!
//! A *run* is the sequence of messages that one author sends in one lane, such as a channel,
//! between two restarts. The application wants all *live* messages, which were sent after our
//! start, and the *history* of a chosen length before that.
//!
//! Timestamps come from the author's clock, so we need that clock's offset to tell whether a
//! message is older than the wanted history. An author that is our neighbour reports its time. For
//! other authors, we estimate the offset from the timestamps of pushed messages, which are
//! forwarded at once and are therefore fresh.

use std::time::Duration;

use easypeers_proto::crypto::place::Place;

use crate::broadcast::cache;
use crate::map::Map;
use crate::message::Signed;
use crate::time::{Mono, Now, Short, ms};

/// The most keys of `latest` broadcasts that are remembered for each run. Such a broadcast
/// supersedes the earlier ones with its key.
const MAX_LATEST_KEYS: usize = 1024;

/// A clock that seems to be behind by no more than this may in fact be right, because latency has
/// the same effect on timestamps.
pub(super) const MAX_ASSUMED_LATENCY_MS: i64 = 2000;

/// The times from which the application wants live messages and history, in milliseconds since 1970
/// by our clock.
#[derive(Debug, Clone, Copy)]
pub(in crate::broadcast) struct Cutoffs {
    pub(in crate::broadcast) start_ms: u64,
    /// Our start, minus the length of the wanted history.
    pub(in crate::broadcast) history_ms: u64,
}

impl Cutoffs {
    pub(in crate::broadcast) fn new(now: Now, started_ms: u64, history: Duration) -> Self {
        // Take the earlier estimate: the wall clock may have been ahead at the start, and the
        // monotonic clock may have stopped during sleep.
        let start_ms = started_ms.min(now.wall_ms.saturating_sub(ms(now.mono)));
        Self {
            start_ms,
            history_ms: start_ms.saturating_sub(ms(history)),
        }
    }
}

/// The delivery state of one run.
#[derive(Debug)]
pub(super) struct Run {
    /// When a message of this run, or a piece of one, last arrived.
    pub(super) heard: Short,
    /// A lower bound for how far the author's clock is ahead of ours.
    ahead_ms: Option<i64>,
    /// The offset that is used while `ahead_ms` is `None`.
    assumed_ahead_ms: i64,
    /// Lower sequence numbers were delivered or skipped before we rejoined the room.
    resume_from: u64,
    /// The lowest sequence number whose timestamp was recent enough. All higher ones are wanted,
    /// whatever their timestamps. It is `u64::MAX` until there is such a message.
    oldest_wanted: u64,
    /// The highest sequence number that was delivered in order or skipped as unwanted.
    pub(super) last: u64,
    /// The highest sequence number that was delivered, including `latest` messages.
    pub(super) highest: u64,
    /// The newest sequence number of each `latest` key. `highest_evicted` is the highest sequence
    /// number whose key was evicted from this map.
    latest: Map<u32, u64>,
    highest_evicted: u64,
}

impl Run {
    pub(super) fn new(now: Mono) -> Self {
        Self {
            heard: now.into(),
            ahead_ms: None,
            assumed_ahead_ms: 0,
            resume_from: 0,
            oldest_wanted: u64::MAX,
            last: 0,
            highest: 0,
            latest: Map::default(),
            highest_evicted: 0,
        }
    }

    /// Creates a run that was delivered up to `highest` before we rejoined the room.
    pub(super) fn resumed(now: Mono, highest: u64) -> Self {
        Self {
            resume_from: highest.saturating_add(1),
            last: highest,
            highest,
            ..Self::new(now)
        }
    }

    /// Updates the author's clock offset. `told_ms` is the offset that the author has reported as
    /// our neighbour, and `seen_ms` is the offset that a pushed message suggests.
    pub(super) fn note_clock(&mut self, told_ms: Option<i64>, seen_ms: Option<i64>) {
        self.ahead_ms = told_ms.or(self.ahead_ms).max(seen_ms);
    }

    /// How far the author's clock is ahead of ours, as far as we know.
    pub(super) fn ahead_ms(&self) -> i64 {
        self.ahead_ms.unwrap_or(self.assumed_ahead_ms)
    }

    /// Sets the offset that is assumed until the author's real offset is known.
    pub(super) fn assume_clock(&mut self, ahead_ms: impl FnOnce() -> i64) {
        if self.ahead_ms.is_none() {
            self.assumed_ahead_ms = ahead_ms();
        }
    }

    /// Decides whether a message is new enough for the application.
    pub(super) fn admit(&mut self, cutoffs: Cutoffs, message: &Signed, is_pushed: bool) -> bool {
        let ahead_ms = match self.ahead_ms() {
            ahead_ms if !is_pushed && (-MAX_ASSUMED_LATENCY_MS..0).contains(&ahead_ms) => 0,
            ahead_ms => ahead_ms,
        };
        if message.time_ms >= cutoffs.history_ms.saturating_add_signed(ahead_ms) {
            self.oldest_wanted = self.oldest_wanted.min(message.sequence);
        }
        self.wants(message.sequence)
    }

    /// Whether the application wants this message. It does if this message or an earlier one was
    /// recent enough, unless the message was handled before we rejoined.
    pub(super) const fn wants(&self, sequence: u64) -> bool {
        sequence >= self.resume_from && sequence >= self.oldest_wanted
    }

    /// The earliest timestamp, by the author's clock, of a predecessor for which this message would
    /// wait. A live message never waits for history.
    pub(super) fn waits_from_ms(&self, cutoffs: Cutoffs, message: &Signed) -> u64 {
        let by_author = |time_ms: u64| time_ms.saturating_add_signed(self.ahead_ms());
        if message.time_ms >= by_author(cutoffs.start_ms) {
            by_author(cutoffs.start_ms)
        } else {
            by_author(cutoffs.history_ms)
        }
    }

    /// The sequence number of the predecessor for which this message has to wait, if any.
    pub(super) fn missing_before(&self, cutoffs: Cutoffs, message: &Signed) -> Option<u64> {
        let Some(Place::Ordered {
            distance: distance @ 1..,
            age_ms,
            ..
        }) = message.place
        else {
            return None;
        };
        // The message says how many sequence numbers (`distance`) and milliseconds (`age_ms`) its
        // predecessor lies back. It waits only for a predecessor that we know to be wanted, or that
        // is recent enough to be wanted and still in a neighbour's cache.
        let previous = message.sequence.saturating_sub(distance);
        let may_come = age_ms < ms(cache::MAX_AGE)
            && message.time_ms.saturating_sub(age_ms) >= self.waits_from_ms(cutoffs, message);
        (previous > self.last && (self.wants(previous) || may_come)).then_some(previous)
    }

    /// Whether the predecessor of this message was sent after our start, and before `before_ms` by
    /// our clock.
    pub(super) fn has_lost_before(
        &self,
        cutoffs: Cutoffs,
        message: &Signed,
        before_ms: u64,
    ) -> bool {
        let Some(Place::Ordered { age_ms, .. }) = message.place else {
            return false;
        };
        let ahead_ms = self.ahead_ms();
        let sent_ms = (message.time_ms.saturating_sub(age_ms))
            .saturating_add_signed(ahead_ms.saturating_neg());
        (cutoffs.start_ms..before_ms).contains(&sent_ms)
    }

    /// Notes a `latest` message. Returns whether it is the newest of its key.
    pub(super) fn is_newest(&mut self, key: u32, sequence: u64) -> bool {
        if sequence
            < self
                .latest
                .get(&key)
                .copied()
                .unwrap_or(self.highest_evicted)
        {
            return false;
        }
        self.latest.insert(key, sequence);
        if self.latest.len() > MAX_LATEST_KEYS
            && let Some(lowest) = self.latest.values().copied().min()
        {
            self.highest_evicted = lowest;
            self.latest.retain(|_, sequence| *sequence > lowest);
        }
        true
    }
}
