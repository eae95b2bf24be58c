//! Measures the rate of the room's broadcasts as this member sees them, and decides whether the
//! room can afford redundant copies.
//!
//! *Flooding* sends a message along every link. It is fastest and survives any crash, but each
//! member gets about four spare copies of every message. Along the spanning tree, each member gets
//! only one copy. So a room floods while its broadcasts per second, times its members, stay below
//! [`FLOOD_BUDGET`].
//!
//! Invariant: a stall of this peer does not end the use of the tree, so overload never makes a
//! member flood.
//!
//! The other modules also take three conditions from here. The room is *busy* above a fixed rate of
//! broadcasts. We are *covered* if nearly all broadcasts come from us or our neighbours. We are
//! *overloaded* if the room uses the tree and our timers keep firing late.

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
/// The lower bound makes every busy room use the tree, and the upper bound lets every room flood
/// one broadcast a second.
const COUNTED_MEMBERS: RangeInclusive<u32> = 20..=100;

/// From this many broadcasts a second on, a room is busy, and its broadcasts are held briefly so
/// that several share a packet.
const BUSY_RATE: f32 = FLOOD_BUDGET / *COUNTED_MEMBERS.start() as f32;

/// How long a room keeps using the tree, or stays busy, after its rate has fallen.
const HOLD_TIME: Duration = Duration::from_secs(15);

/// The broadcasts per second at which [`Traffic::load`] reaches 1, and the lowest value that it
/// has.
const FULL_LOAD_RATE: f32 = 50.0;
const MIN_LOAD: f32 = 0.2;

/// We count as linked to nearly all authors if less than this share of the broadcasts comes from
/// members that are not our neighbours.
const MAX_FAR_SHARE: f32 = 0.3;

/// The number of recent broadcasts over which the share of distant authors is averaged. After a
/// stall, a window of time would contain only our own broadcasts.
const FAR_SHARE_SAMPLE: u16 = 512;

/// We wait for a missing broadcast no longer than this many other broadcasts take. The neighbours
/// then still have it in their caches when we ask.
const MAX_BROADCASTS_WHILE_WAITING: f32 = 400.0;

#[derive(Debug, Default)]
pub(super) struct Traffic {
    /// The number of members in the room.
    pub(super) room_size: u32,
    /// Broadcasts per second, as of `last_broadcast`.
    rate: f32,
    last_broadcast: Mono,
    /// The share of the last `sampled` broadcasts whose authors are not our neighbours.
    far_share: f32,
    sampled: u16,
    busy_until: Mono,
    uses_tree_until: Mono,
    /// Detects overload from how late our timers fire.
    saturation: Saturation,
}

impl Traffic {
    /// Counts a new broadcast, ours or another member's. `is_far` says that its author is neither
    /// this peer nor a neighbour.
    pub(super) fn note(&mut self, now: Mono, is_far: bool) {
        let gap = now.saturating_sub(self.last_broadcast).as_secs_f32();
        self.rate = self.rate * (RATE_WINDOW_S / (RATE_WINDOW_S + gap)) + 1.0 / RATE_WINDOW_S;
        self.sampled = self.sampled.saturating_add(1).min(FAR_SHARE_SAMPLE);
        self.far_share += (f32::from(is_far) - self.far_share) / f32::from(self.sampled);
        self.last_broadcast = now;
        let members = self
            .room_size
            .clamp(*COUNTED_MEMBERS.start(), *COUNTED_MEMBERS.end());
        if self.rate * members as f32 >= FLOOD_BUDGET {
            self.uses_tree_until = now + HOLD_TIME;
        }
        if self.rate >= BUSY_RATE {
            self.busy_until = now + HOLD_TIME;
        }
    }

    /// Records how late a frequent timer has fired, which was due at `due`. The fewer broadcasts
    /// there are, the later it must be to count as overload.
    pub(super) fn note_timer(&mut self, now: Mono, due: Mono, missing: usize) {
        let late = now.saturating_sub(due).mul_f32(self.load(missing));
        self.saturation.note(now, late);
    }

    pub(super) fn is_busy(&self, now: Mono) -> bool {
        now < self.busy_until
    }

    /// Whether the room can afford to send small broadcasts along every direct link.
    pub(super) fn may_flood(&self, now: Mono) -> bool {
        now >= self.uses_tree_until
    }

    /// The room's load as a factor of at most 1, which says how much a needless repair would cost.
    ///
    /// The `missing` messages, which were announced but have not arrived, count too. They are all
    /// that a member sees of a burst that has not reached it yet.
    pub(super) fn load(&self, missing: usize) -> f32 {
        ((self.rate + missing as f32) / FULL_LOAD_RATE).clamp(MIN_LOAD, 1.0)
    }

    /// The time that this many broadcasts take at the present rate.
    pub(super) fn time_of(&self, broadcasts: f32) -> Duration {
        Duration::from_secs_f32(broadcasts / self.rate.max(1.0))
    }

    /// Whether our own links reach nearly all authors.
    pub(super) fn is_covered(&self) -> bool {
        self.far_share < MAX_FAR_SHARE
    }

    /// Whether this peer is overloaded, so that more copies would only make it slower.
    pub(super) fn is_overloaded(&self, now: Mono) -> bool {
        self.saturation.holds(now) && !self.may_flood(now)
    }

    /// How long overload may delay a broadcast. Requesting it sooner would only bring a second
    /// copy.
    pub(super) fn delay(&self, now: Mono) -> Duration {
        if !self.is_overloaded(now) {
            return Duration::ZERO;
        }
        broadcast_delay(self.room_size).min(self.time_of(MAX_BROADCASTS_WHILE_WAITING))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn small_rooms_and_occasional_messages_are_flooded() {
        for (room_size, gap_ms, floods) in [
            (2, 150, true),
            (20, 150, true),
            (20, 100, false),
            (50, 500, true),
            (50, 250, false),
            (100, 500, false),
            (600, 700, false),
            (2000, 1000, true),
        ] {
            let mut traffic = Traffic {
                room_size,
                ..Traffic::default()
            };
            let gap = Duration::from_millis(gap_ms);
            (0..100).for_each(|at| traffic.note(gap * at, true));
            assert_eq!(traffic.may_flood(gap * 100), floods, "{room_size}, {gap:?}");
        }
    }

    #[test]
    fn a_room_of_12_stays_uncovered_while_only_our_own_broadcasts_come() {
        let (mut traffic, gap) = (Traffic::default(), Duration::from_millis(50));
        for at in 0..1200 {
            traffic.note(gap * at / 12, at % 12 < 5);
        }
        for at in 100..200 {
            traffic.note(gap * at, false);
            assert!(traffic.is_busy(gap * at) && !traffic.is_covered());
        }
    }
}
