//! Measures the rate of the room's broadcasts as this member sees them, and decides whether the
//! room can afford redundant copies.
//!
//! Flooding is fastest and survives any crash, but each member gets about four spare copies of
//! every message. So a room floods only while its broadcasts per second, times its members, stay
//! below [`FLOOD_BUDGET`]. A stall of this peer does not make a room quiet, so overload never makes
//! a member flood. While members crash, the room accepts a higher cost, because their crashes break
//! the paths.

use std::ops::RangeInclusive;
use std::time::Duration;

use crate::stretch::{Saturation, broadcast_delay};
use crate::time::Mono;

/// The rate is an average over about this many seconds. It includes the newest broadcast, so a
/// steady rate reads 0.5 too high.
const RATE_WINDOW_S: f32 = 2.0;

/// The deliveries per second up to which a room floods.
const FLOOD_BUDGET: f32 = 160.0;

/// The room's size is clamped to this range before it is used with `FLOOD_BUDGET`.
///
/// The lower bound keeps every busy room from flooding, and the upper bound lets every room flood
/// one broadcast a second.
const COUNTED_MEMBERS: RangeInclusive<u32> = 20..=100;

/// From this many broadcasts a second on, a room is *busy*.
const BUSY_RATE: f32 = FLOOD_BUDGET / *COUNTED_MEMBERS.start() as f32;

/// How long a room does not flood, or stays busy, after its rate has fallen.
const HOLD_TIME: Duration = Duration::from_secs(15);

/// The paths count as broken once there is a recent sign of a crash for one member in this many.
const MEMBERS_PER_CRASH: f32 = 20.0;

/// How long broken paths take to heal after the last such sign.
const HEALING_TIME: Duration = Duration::from_secs(3);

/// The bytes per second that are flooded while the paths are broken, which is the most that a quiet
/// room floods. A message counts as at least half a KiB, for the packet that each copy takes.
const HEALING_BYTE_RATE: f32 = BUSY_RATE * 1024.0;
const MIN_COUNTED_BYTES: usize = 512;

/// After a message was lost nearby, positions are sent and followed without delay for this long.
const REPAIR_TIME: Duration = Duration::from_secs(2);

/// Below this many broadcasts a second, late timers and queues count less as signs of overload.
const FULL_LOAD_RATE: f32 = 50.0;

/// The queueing delay is an average over about this many broadcasts.
const QUEUEING_SAMPLES: f32 = 32.0;

/// The bounds of the time that overload may delay a broadcast in a busy room, and that time in any
/// other room.
const DELAY_UNDER_OVERLOAD: (Duration, Duration) =
    (Duration::from_millis(600), Duration::from_secs(15));
const DELAY_IF_NOT_BUSY: Duration = Duration::from_secs(1);

/// A broadcast is collected and queued at each hop, so it may take this many times the queueing
/// delay of one link. Queues alone explain at most this long a wait.
const DELAY_IN_QUEUES: (f32, Duration) = (20.0, Duration::from_secs(2));

#[derive(Debug, Default)]
pub(crate) struct Traffic {
    /// The number of members in the room.
    pub(crate) room_size: u32,
    /// Broadcasts per second, as of `last_broadcast`.
    pub(super) rate: f32,
    last_broadcast: Mono,
    is_last_large: bool,
    busy_until: Mono,
    floods_from: Mono,
    saturation: Saturation,
    /// The seconds that recent broadcasts have waited in queues on their way to us, on average.
    pub(super) queueing_s: f32,
    /// The signs of crashes within about [`RATE_WINDOW_S`], as of `last_crash`.
    crashes: f32,
    last_crash: Mono,
    broken_until: Mono,
}

/// The weight that an average gives to what happened this long ago.
fn decay(age: Duration) -> f32 {
    RATE_WINDOW_S / (RATE_WINDOW_S + age.as_secs_f32())
}

impl Traffic {
    /// Counts a new broadcast, ours or another member's.
    pub(super) fn note(&mut self, now: Mono, is_large: bool) {
        self.is_last_large = is_large;
        let weight = decay(now.saturating_sub(self.last_broadcast));
        self.rate = self.rate * weight + 1.0 / RATE_WINDOW_S;
        self.last_broadcast = now;
        let members = (self.room_size).clamp(*COUNTED_MEMBERS.start(), *COUNTED_MEMBERS.end());
        if self.rate * members as f32 >= FLOOD_BUDGET {
            self.floods_from = now + HOLD_TIME;
        }
        if self.rate >= BUSY_RATE {
            self.busy_until = now + HOLD_TIME;
        }
    }

    /// Counts a sign of a crash: a tracker's hint, a neighbour's report, or the removal that
    /// follows.
    pub(crate) fn note_crash(&mut self, now: Mono) {
        self.crashes = self.crashes * decay(now.saturating_sub(self.last_crash)) + 1.0;
        self.last_crash = now;
        if self.crashes * MEMBERS_PER_CRASH >= self.room_size as f32 {
            self.broken_until = now + HEALING_TIME;
        }
    }

    /// Whether crashes have probably broken the paths, and the room can afford to flood messages of
    /// this size.
    pub(super) fn floods_around_crashes(&self, now: Mono, bytes: usize) -> bool {
        now < self.broken_until
            && self.rate * (bytes.max(MIN_COUNTED_BYTES) as f32) < HEALING_BYTE_RATE
            && !self.is_swamped(now)
    }

    /// Records how long a broadcast has waited in queues.
    pub(super) fn note_queueing(&mut self, delay: Duration) {
        self.queueing_s += (delay.as_secs_f32() * self.load() - self.queueing_s) / QUEUEING_SAMPLES;
    }

    /// Records how late a frequent timer has fired, which was due at `due`.
    pub(super) fn note_timer(&mut self, now: Mono, due: Mono) {
        let late = now.saturating_sub(due).mul_f32(self.load());
        self.saturation.note(now, late);
    }

    fn load(&self) -> f32 {
        (self.rate / FULL_LOAD_RATE).clamp(0.2, 1.0)
    }

    pub(crate) fn is_busy(&self, now: Mono) -> bool {
        now < self.busy_until
    }

    /// Whether the room can afford to send small broadcasts along every direct link.
    pub(super) fn may_flood(&self, now: Mono) -> bool {
        now >= self.floods_from
    }

    /// Whether an author's neighbours send its small broadcasts along every direct link.
    ///
    /// That costs a few dozen copies in a room of any size. A message then enters the tree in as
    /// many places, and its paths are almost the shortest. In a small room, they are so anyway.
    pub(super) fn floods_second_hop(&self, now: Mono) -> bool {
        self.is_large() && !self.is_swamped(now)
    }

    /// Whether broadcasts are the cause of an overload, so that more copies would make it worse.
    fn is_swamped(&self, now: Mono) -> bool {
        self.is_busy(now) && self.is_overloaded(now)
    }

    /// Whether this peer is short of CPU time in a room that does not flood.
    pub(super) fn is_overloaded(&self, now: Mono) -> bool {
        self.saturation.holds(now) && !self.may_flood(now)
    }

    /// How long overload may delay a broadcast. Asking for it sooner would only bring a second
    /// copy. That costs little unless the room is busy.
    pub(super) fn delay_under_overload(&self, now: Mono) -> Duration {
        let (least, most) = DELAY_UNDER_OVERLOAD;
        let in_queues = Duration::from_secs_f32(self.queueing_s * DELAY_IN_QUEUES.0);
        let delay = broadcast_delay(self.room_size).max(in_queues.min(DELAY_IN_QUEUES.1));
        match self.is_busy(now) {
            true => delay.clamp(least, most),
            false => DELAY_IF_NOT_BUSY,
        }
    }

    /// The time between two POSITIONS frames at which a large room has fewer of them than
    /// broadcasts. Without it, each of a few broadcasts would take a packet on every link.
    ///
    /// A large message has no spare copies, so only positions reveal its loss, and they cost little
    /// beside it.
    pub(super) fn sparing_turn(&self) -> Duration {
        match self.is_large() && !self.is_last_large {
            true => Duration::from_secs_f32(1.5 / self.rate.max(1.5)),
            false => Duration::ZERO,
        }
    }

    /// How long we expect more losses after one. Among hundreds of members, a message that has only
    /// a long way to go is often taken for lost. If the broadcasts are few and small, the
    /// hurried positions would then cost more than they do.
    pub(super) fn repair_time(&self, now: Mono) -> Duration {
        let is_light = !self.is_busy(now) && !self.is_last_large;
        match self.room_size > *COUNTED_MEMBERS.end() && is_light {
            true => REPAIR_TIME / 8,
            false => REPAIR_TIME,
        }
    }

    fn is_large(&self) -> bool {
        self.room_size > *COUNTED_MEMBERS.start()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whether a room of this size floods after ten seconds at this rate.
    fn floods(room_size: u32, per_second: u32) -> bool {
        let mut traffic = Traffic {
            room_size,
            ..Traffic::default()
        };
        for at in 0..per_second * 10 {
            traffic.note(Duration::from_secs(1) * at / per_second, false);
        }
        traffic.may_flood(Duration::from_secs(10))
    }

    #[test]
    fn crashes_make_a_room_flood_only_if_they_are_many_and_its_broadcasts_are_few() {
        let floods = |room_size, per_second: u32, bytes, crashes| {
            let mut traffic = Traffic {
                room_size,
                ..Traffic::default()
            };
            let now = Duration::from_secs(10);
            (0..per_second * 10).for_each(|at| traffic.note(now * at / (per_second * 10), false));
            (0..crashes).for_each(|_| traffic.note_crash(now));
            assert!(!traffic.floods_around_crashes(now + HEALING_TIME, bytes));
            traffic.floods_around_crashes(now, bytes)
        };
        assert!(floods(20, 10, 300, 1) && floods(1000, 10, 300, 50));
        assert!(!floods(20, 20, 100, 6) && !floods(20, 10, 1000, 6));
        assert!(!floods(1000, 10, 300, 49));
    }

    #[test]
    fn small_rooms_and_occasional_messages_are_flooded() {
        assert!(floods(20, 7) && floods(2, 7) && floods(10_000, 1));
        assert!(!floods(2, 10) && !floods(100, 2));
    }
}
