//! The table of all logs. It bounds what is kept, by age and by bytes.

use std::time::Duration;

use easypeers_proto::crypto::place::LogId;

use super::authors::AUTHOR_TTL;
use super::log::{Entry, Log, weight};
use crate::map::Map;
use crate::message::Signed;
use crate::time::{Now, ms};

/// How long members keep a broadcast for those that have missed it.
pub(crate) const KEPT_FOR: Duration = Duration::from_secs(300);

/// The most bytes of kept messages. When they are reached, an eighth is freed.
pub(super) const MAX_BYTES: usize = 4 << 20;

/// On top of those, this many bytes are *spared*, because a neighbour has yet to get them or they
/// wait behind a gap. They are at most this old.
const MAX_SPARED: (usize, Duration) = (12 << 20, Duration::from_secs(60));

/// A log is not cut below this size while older messages of other logs are kept. Otherwise many
/// invented authors could push out everybody's newest messages.
const PROTECTED_BYTES: usize = 32 << 10;

/// How long a log's position is remembered after its last change.
const POSITION_TTL: Duration = Duration::from_secs(3600);

/// With more logs than this, positions are remembered only as long as their authors.
const CROWDED_LOGS: usize = 2048;

/// How much two members may disagree about when a message was sent.
const BIRTH_TOLERANCE_MS: u64 = 60_000;

/// The times from which the application expects broadcasts, in milliseconds since 1970.
#[derive(Debug, Clone, Copy)]
pub(super) struct Start {
    /// The application is told if a message from this time on is lost.
    pub(super) promised_ms: u64,
    /// It gets the messages from this time on, which is earlier if it has asked for history.
    pub(super) wanted_ms: u64,
}

#[derive(Debug)]
pub(crate) struct Logs {
    pub(super) by_id: Map<LogId, Box<Log>>,
    /// The latest logs of the members on the application's list.
    pub(super) present: Map<LogId, ()>,
    /// That list has room for all members.
    pub(crate) lists_everybody: bool,
    /// An upper bound for the bytes of all logs, without the spared ones.
    bytes: usize,
    /// When we started, and how long before that the application has been in the room.
    started_ms: u64,
    pub(super) head_start: Duration,
    history: Duration,
    /// We may have received and forgotten any message up to this time.
    forgotten_ms: u64,
}

impl Logs {
    pub(super) fn new(started_ms: u64, history: Duration) -> Self {
        Self {
            by_id: Map::default(),
            present: Map::default(),
            lists_everybody: false,
            bytes: 0,
            started_ms,
            head_start: Duration::ZERO,
            history,
            forgotten_ms: 0,
        }
    }

    pub(super) fn get(&self, id: LogId) -> Option<&Log> {
        self.by_id.get(&id).map(|log| &**log)
    }

    pub(super) fn get_mut(&mut self, id: LogId) -> Option<&mut Log> {
        self.by_id.get_mut(&id).map(|log| &mut **log)
    }

    pub(super) fn get_or_add(&mut self, id: LogId) -> Option<&mut Log> {
        let log = self.by_id.get_or_insert_with(id, Box::default);
        log.map(|log| &mut **log)
    }

    pub(super) fn start(&self, now: Now) -> Start {
        // Take the earlier estimate: the wall clock may have been ahead at the start, and the
        // monotonic clock may have stopped during sleep.
        let started_ms = self
            .started_ms
            .min(now.wall_ms.saturating_sub(ms(now.mono)));
        let started_ms = started_ms.saturating_sub(ms(self.head_start));
        Start {
            promised_ms: started_ms.max(self.forgotten_ms),
            wanted_ms: (started_ms.saturating_sub(ms(self.history))).max(self.forgotten_ms),
        }
    }

    /// The time from which the application wants the messages of this log.
    pub(super) fn wanted_ms(&self, now: Now, id: LogId) -> u64 {
        match id.is_latest() {
            true => 0,
            false => self.start(now).wanted_ms,
        }
    }

    /// Whether the application wants messages of this log now.
    pub(super) fn is_wanted(&self, id: LogId) -> bool {
        !id.is_latest() || !self.lists_everybody || self.present.contains_key(&id)
    }

    /// Whether the application's list has room for this message's author, and does not have it.
    pub(super) fn lacks_author(&self, message: &Signed) -> bool {
        !self.is_wanted(LogId::new(message.origin, message.epoch, true))
    }

    /// Whether this message is a current value of ours or of a listed member.
    pub(super) fn is_current(&self, message: &Signed) -> bool {
        let id = message.log.filter(|id| id.is_latest());
        id.and_then(|id| {
            self.get(id)
                .filter(|log| log.is_own || self.present.contains_key(&id))
        })
        .is_some_and(|log| log.keeps(message.sequence))
    }

    pub(super) const fn add_bytes(&mut self, bytes: usize) {
        self.bytes = self.bytes.saturating_add(bytes);
    }

    fn trim(&mut self, most_bytes: usize, oldest_ms: u64) {
        for (id, log) in self.by_id.iter_mut() {
            let is_old = |entry: &Entry| !id.is_latest() && entry.way.born_ms < oldest_ms;
            let most_bytes = most_bytes.saturating_add(log.spared);
            log.trim(|bytes, oldest| bytes > most_bytes || is_old(oldest));
        }
        let counted = self
            .by_id
            .values()
            .map(|log| log.bytes.saturating_sub(log.spared));
        self.bytes = counted.sum();
    }

    /// Spares the messages that are still on their way. When several authors send at their limit,
    /// those would otherwise be gone before a neighbour could fetch one that it has lost.
    fn spare(&mut self, now: Now) {
        let oldest_ms = now.wall_ms.saturating_sub(ms(MAX_SPARED.1));
        for log in self.by_id.values_mut() {
            // A neighbour that brings us the log needs none of it, unless its position says so.
            let readers =
                (log.remotes.values()).filter(|remote| remote.have > 0 || remote.pushed == 0);
            let slowest = readers.map(|remote| remote.have).fold(log.have, u64::min);
            let lacked = (log.entries.iter().rev())
                .take_while(|entry| slowest < entry.number() && entry.way.born_ms >= oldest_ms);
            log.spared = lacked.map(|entry| weight(&entry.message)).sum();
        }
        let mut most = MAX_SPARED.0;
        while self.by_id.values().map(|log| log.spared).sum::<usize>() > MAX_SPARED.0 {
            for log in self.by_id.values_mut() {
                log.spared = log.spared.min(most);
            }
            most = (most / 8).saturating_mul(7);
        }
    }

    /// Drops messages if there are too many. The largest logs are cut first, so that a busy author
    /// cannot push out a quiet one's messages.
    ///
    /// Returns the largest log if that has not been enough, because too much waits behind gaps.
    pub(super) fn make_room(&mut self, now: Now) -> Option<LogId> {
        if self.bytes <= MAX_BYTES {
            return None;
        }
        self.spare(now);
        let (mut most_bytes, mut age_ms) = (MAX_BYTES, ms(KEPT_FOR));
        while self.bytes > MAX_BYTES / 8 * 7 && age_ms > 0 {
            self.trim(most_bytes, now.wall_ms.saturating_sub(age_ms));
            if most_bytes > PROTECTED_BYTES {
                most_bytes = most_bytes.saturating_sub(most_bytes / 8);
            } else {
                age_ms = age_ms.saturating_mul(3) / 4;
            }
        }
        let largest = self.by_id.iter().max_by_key(|(_, log)| log.bytes);
        largest.map(|(id, _)| *id).filter(|_| age_ms == 0)
    }

    /// Drops the messages that are too old, and forgets the logs that have long been silent. A
    /// latest log stays whole for as long as its author is present.
    pub(super) fn expire(&mut self, now: Now) {
        let ttl = match self.by_id.len() > CROWDED_LOGS {
            true => AUTHOR_TTL,
            false => POSITION_TTL,
        };
        self.by_id.retain(|id, log| {
            if id.is_latest() {
                return log.is_own
                    || self.present.contains_key(id)
                    || now.mono < log.changed + KEPT_FOR;
            }
            let stays = log.is_own || now.mono < log.changed + ttl;
            if !stays {
                let born_ms = log.born_ms.min(now.wall_ms.saturating_sub(ms(ttl)));
                let forgotten_ms = born_ms.saturating_add(BIRTH_TOLERANCE_MS);
                self.forgotten_ms = self.forgotten_ms.max(forgotten_ms);
            }
            stays
        });
        self.spare(now);
        self.trim(usize::MAX, now.wall_ms.saturating_sub(ms(KEPT_FOR)));
    }

    /// Asserts that the table is within its limits.
    #[cfg(any(test, fuzzing, debug_assertions))]
    pub(super) fn check(&self) {
        assert!(self.bytes <= MAX_BYTES, "bytes of kept messages");
    }
}
