//! How busy the room is, going by the broadcasts that this member sees, and whether its machine keeps up.
//!
//! Invariant: a room stays busy and uncovered through a stall, so overload never makes a member flood.

use std::time::Duration;

use crate::stretch::{Saturation, broadcast_delay};
use crate::time::Mono;

/// Broadcasts count for about this many seconds.
const MEMORY_S: f32 = 2.0;

/// Broadcasts a second from which on a room is busy, and how long it stays so.
const BUSY_RATE: f32 = 8.0;
const BUSY_FOR: Duration = Duration::from_secs(15);

/// A quiet room with more members uses the tree from this many broadcasts a second on, when several share each summary. Flooding
/// saves about a third of the latency, and costs each member five copies.
const LARGE_ROOM: u32 = 250;
const LARGE_ROOM_RATE: f32 = 2.0;

/// Our links nearly cover a room in which less than this share of the broadcasts is by members that are no neighbours.
const FAR_SHARE: f32 = 0.3;

/// Broadcasts over which that share is taken. Over a time, a stall would leave only our own.
const SAMPLE: u16 = 512;

/// No more than this many broadcasts pass while we wait for one, so that the neighbours still keep it when we ask.
const PASSING: f32 = 400.0;

#[derive(Debug, Default)]
pub(super) struct Traffic {
    pub(super) room_size: u32,
    /// Broadcasts a second at the time `at`.
    rate: f32,
    at: Mono,
    /// The share of members that are no neighbours in this many broadcasts.
    far: f32,
    sample: u16,
    busy_until: Mono,
    /// Until when a large room does not flood.
    tree_until: Mono,
    pub(super) saturation: Saturation,
}

impl Traffic {
    /// A new broadcast is here, ours or another member's.
    pub(super) fn note(&mut self, now: Mono, is_far: bool) {
        let kept = MEMORY_S / (MEMORY_S + now.saturating_sub(self.at).as_secs_f32());
        self.rate = self.rate * kept + 1.0 / MEMORY_S;
        self.sample = self.sample.saturating_add(1).min(SAMPLE);
        self.far += (f32::from(is_far) - self.far) / f32::from(self.sample);
        self.at = now;
        if self.rate >= LARGE_ROOM_RATE && self.room_size > LARGE_ROOM {
            self.tree_until = now + BUSY_FOR;
        }
        if self.rate >= BUSY_RATE {
            self.busy_until = now + BUSY_FOR;
        }
    }

    pub(super) fn is_busy(&self, now: Mono) -> bool {
        now < self.busy_until
    }

    /// Whether small broadcasts go along every direct link, which is fastest.
    pub(super) fn may_flood(&self, now: Mono) -> bool {
        now >= self.busy_until.max(self.tree_until)
    }

    /// Whether our own links reach nearly everybody who speaks.
    pub(super) fn is_covered(&self) -> bool {
        self.far < FAR_SHARE
    }

    /// Whether more copies would only make us slower.
    pub(super) fn is_overloaded(&self, now: Mono) -> bool {
        self.saturation.holds(now) && self.is_busy(now)
    }

    /// How long overload may keep a broadcast on its way. Asking for it sooner would only bring a second copy.
    pub(super) fn delay(&self, now: Mono) -> Duration {
        if !self.is_overloaded(now) {
            return Duration::ZERO;
        }
        let kept_for = Duration::from_secs_f32(PASSING / self.rate.max(1.0));
        broadcast_delay(self.room_size).min(kept_for)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
