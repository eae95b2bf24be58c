//! Decides how much overload and the size of a room lengthen (*stretch*) the timeouts of a peer.
//!
//! It answers two questions. [`Lateness`] and [`Saturation`] say whether this peer is overloaded,
//! judging by how late its own timers fire. [`Stretch`] says how long a change, such as a join or a
//! write, may take to reach the whole room, and derives each wait from that. The member list's
//! clock and the timeouts of probes apply these values themselves.
//!
//! Invariant: the time after which a cut-off host steps down is never stretched, so it stays
//! shorter than the time after which the other members replace it.

use std::time::Duration;

use easypeers_proto::wire::frame::MAX_MEMBERS;

use crate::time::Mono;

/// How much each member adds to the time that a change may take to cross an overloaded room. Every
/// member handles every join and write.
const CROSSING_TIME_PER_MEMBER: Duration = Duration::from_millis(100);

/// The fixed waits are long enough for a room of this size.
const MAX_UNSTRETCHED_ROOM_SIZE: u32 = 20;

/// A tracker's count stretches waits as if the room had at most this many members. The count
/// includes peers with another password, and anybody who knows the infohash can raise it.
const MAX_COUNTED: u32 = 200;

/// In a room of this size, late timers slow the member list down as much as a round trip of the
/// same length does. The larger the room, the more likely it is that the list itself causes the
/// load.
const LATENESS_REFERENCE_ROOM_SIZE: u32 = 300;

/// The recorded lateness of a timer is halved after this time.
const LATENESS_HALF_LIFE: Duration = Duration::from_secs(30);

/// How long a peer may need to process the input that has arrived during a stall.
const BACKLOG_TIME: Duration = Duration::from_secs(3);

/// A machine is saturated if its timers are this late on average.
const SATURATION_THRESHOLD: Duration = Duration::from_millis(10);

/// How long a machine still counts as saturated after its timers were last that late.
const SATURATED_FOR: Duration = Duration::from_secs(8);

/// The greatest lateness of any recent timer. It decays with [`LATENESS_HALF_LIFE`].
#[derive(Debug, Default)]
struct Peak {
    late: Duration,
    at: Mono,
}

impl Peak {
    fn get(&self, now: Mono) -> Duration {
        let halvings = now.saturating_sub(self.at).as_secs_f64() / LATENESS_HALF_LIFE.as_secs_f64();
        // The decay is linear between two halvings. `powf` would need a table of 4 KiB, which a
        // browser would have to download.
        let part = 1.0 - halvings.fract() / 2.0;
        self.late.mul_f64(0.5f64.powi(halvings as i32) * part)
    }

    fn note(&mut self, now: Mono, late: Duration) {
        if late > self.get(now) {
            self.late = late;
            self.at = now;
        }
    }
}

/// Tracks how late recent timers have fired. That reveals stalls, such as those of a hidden browser
/// tab or a swapping machine.
#[derive(Debug, Default)]
pub(crate) struct Lateness {
    longest: Peak,
    /// The lateness that at least two stalls have had. A single stall, such as a paused tab,
    /// predicts no further one.
    repeated: Peak,
    /// When the last sleep ended.
    woke: Mono,
    last_turn: Mono,
}

impl Lateness {
    /// Records that a timer which was due at `due` has fired only now.
    pub(crate) fn note(&mut self, now: Mono, due: Mono) {
        // A timer that was set for a time in the past is not late for that reason.
        let due = due.max(std::mem::replace(&mut self.last_turn, now));
        let late = now.saturating_sub(due);
        // A timer that was due before the last sleep ended is late because of that sleep. Only the
        // first such timer counts, none after a long sleep, and it never counts as a repeated
        // stall.
        let has_slept = due < self.woke;
        if late.is_zero() || (has_slept && self.longest.at == self.woke) {
            return;
        }
        if !has_slept {
            self.repeated.note(now, late.min(self.longest.get(now)));
        }
        self.longest.note(now, late);
    }

    /// The longest recent stall.
    pub(crate) fn longest(&self, now: Mono) -> Duration {
        self.longest.get(now)
    }

    /// How late the next timers are likely to be.
    pub(crate) fn expected(&self, now: Mono) -> Duration {
        self.repeated.get(now)
    }

    /// How far behind this peer may be with its input. Just after a stall, that is the length of
    /// the stall.
    pub(crate) fn get(&self, now: Mono) -> Duration {
        match now < self.longest.at + BACKLOG_TIME {
            true => self.longest(now),
            false => self.expected(now),
        }
    }

    /// How much longer an answer that is sent now may wait to be read. A single stall, however
    /// long, leaves only its backlog.
    pub(crate) fn ahead(&self, now: Mono) -> Duration {
        self.get(now).min(BACKLOG_TIME).max(self.expected(now))
    }

    /// Notes that the peer has just woken from a sleep. A long sleep says nothing about its load,
    /// so it resets the measurements. A short one may be the first sign of overload.
    pub(crate) fn on_wake(&mut self, now: Mono, is_long: bool) {
        if is_long {
            *self = Self::default();
            self.longest.at = now;
        }
        self.woke = now;
    }
}

/// Whether frequent timers keep being late, which shows a machine without CPU time to spare. One
/// stall is not enough for that.
#[derive(Debug, Default)]
pub(crate) struct Saturation {
    average: Duration,
    until: Mono,
}

impl Saturation {
    /// Records that a timer has fired now, and how late it was.
    pub(crate) fn note(&mut self, now: Mono, late: Duration) {
        self.average = (self.average * 3 + late.min(SATURATION_THRESHOLD * 16)) / 4;
        if self.average > SATURATION_THRESHOLD {
            self.until = now + SATURATED_FOR;
        }
    }

    pub(crate) fn holds(&self, now: Mono) -> bool {
        now < self.until
    }
}

/// How long a broadcast may take to arrive in an overloaded room of this size. The limit is 20 s.
pub(crate) fn broadcast_delay(members: u32) -> Duration {
    crossing(members).min(crossing(1000) / 3) * 3 / 5
}

const fn crossing(members: u32) -> Duration {
    CROSSING_TIME_PER_MEMBER.saturating_mul(members)
}

/// The size of a peer's room and the peer's own load, from which its waits are derived.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Stretch {
    /// The number of members on the peer's list, including itself.
    pub(crate) listed: u32,
    /// The number of peers that the trackers count. A newcomer knows this before it has the list.
    pub(crate) counted: usize,
    /// The [`Lateness`] of the peer's timers. It is set to zero in a hidden tab, whose timers are
    /// late without any load.
    pub(crate) lateness: Duration,
    /// The peer's longest recent stall, which is zero in a hidden tab too.
    pub(crate) stall: Duration,
    /// The peer is short of CPU time in a busy room. This is never so in a hidden tab.
    pub(crate) is_saturated: bool,
}

impl Stretch {
    /// The number of members, by the list or by the trackers' count. The count can be inflated, so
    /// this is only for rules that apply while this peer is overloaded, or that delay nothing.
    pub(crate) fn room_size(self) -> u32 {
        self.listed.max(self.counted.min(MAX_MEMBERS) as u32)
    }

    /// How long a change may take to cross the room. A member waits this long before it searches
    /// the whole room for a member to fetch the shared states from.
    pub(crate) fn crossing(self) -> Duration {
        crossing(self.listed.max(self.room_size().min(MAX_COUNTED)))
    }

    /// How long a broadcast takes to reach everybody while the room is busy but not overloaded.
    pub(crate) fn spreading(self) -> Duration {
        self.crossing() * 3 / 20
    }

    /// The time that is added to the waits of a member without links, or with links only to
    /// newcomers.
    ///
    /// When a large room gains or loses many members at once, a new link takes a while because
    /// everybody wants one.
    pub(crate) fn relinking(self) -> Duration {
        self.crossing()
            .saturating_sub(crossing(MAX_UNSTRETCHED_ROOM_SIZE))
    }

    /// How much later than usual a timer may fire without counting as a sleep. A member that
    /// resynchronises adds to the load of all others, so overload must not be mistaken for a sleep.
    pub(crate) fn oversleeping(self) -> Duration {
        self.stall.saturating_mul(4).min(self.relinking())
    }

    /// The lateness of this peer's timers, expressed as an equivalent round-trip time. The member
    /// list uses it to slow down its clock.
    pub(crate) fn round_trip(self) -> Duration {
        self.lateness.saturating_mul(self.room_size()) / LATENESS_REFERENCE_ROOM_SIZE
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    const fn stretch(listed: u32, counted: usize, lateness: Duration) -> Stretch {
        Stretch {
            listed,
            counted,
            lateness,
            stall: lateness,
            is_saturated: false,
        }
    }

    #[test]
    fn only_listed_members_stretch_a_wait_beyond_18_seconds() {
        assert_eq!(stretch(1, 20, SECOND).relinking(), Duration::ZERO);
        assert_eq!(stretch(1, usize::MAX, SECOND).relinking(), 18 * SECOND);
        assert_eq!(stretch(600, 0, SECOND).relinking(), 58 * SECOND);
    }

    #[test]
    fn the_waits_keep_their_order_in_every_room() {
        for listed in [1, 2, 3, 20, 21, 200, 600, 2001] {
            for counted in [0, 3, 200, 2000, usize::MAX] {
                for lateness in [Duration::ZERO, SECOND, 3600 * SECOND] {
                    let stretched = stretch(listed, counted, lateness);
                    // A member notices a sleep before it would have given the others up.
                    assert!(
                        stretched.oversleeping() <= stretched.relinking(),
                        "{stretched:?}"
                    );
                    // A lost broadcast is fetched before digests lead to a search.
                    assert!(
                        broadcast_delay(listed) < stretched.crossing(),
                        "{stretched:?}"
                    );
                    assert!(
                        stretched.spreading() < stretched.crossing(),
                        "{stretched:?}"
                    );
                }
            }
        }
    }
}
