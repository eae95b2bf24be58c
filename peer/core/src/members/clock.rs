//! The member list's own clock, which runs slower while the room is overloaded.
//!
//! A member is removed if we do not hear from it in time: if it does not *refute* a report that it
//! has crashed, or does not answer a *roll call* of all members. In an overloaded room, fixed
//! timeouts would remove living members, and adding them again would increase the load. A slower
//! clock extends all timeouts at once, and news is sent in fewer, larger batches. The idea comes
//! from Lifeguard (Dadgar, Phillips and Currey, 2017).

use std::time::Duration;

use crate::liveness::deadlines;
use crate::time::{Mono, ms};

/// The clock runs at most this many times slower than real time, so a member that has crashed is
/// gone within five minutes.
const MAX_SLOWDOWN: u64 = 60;

/// Our own late timers slow the clock down by at most this factor. It is lower than
/// [`MAX_SLOWDOWN`] because a late timer is remembered for longer than the load lasts.
const MAX_SLOWDOWN_BY_LATE_TIMERS: u64 = 12;

/// In a room of N members, a member gets at least log2(N) times this many round trips to refute a
/// report. That is several times what the report and the refutation need to cross the room.
const ROUND_TRIPS_PER_HOP: u64 = 3;

/// How long the clock counts as out of step after it ran slowly. This covers a roll call and the
/// wait before it.
const OUT_OF_STEP_FOR: Duration = Duration::from_secs(60);

#[derive(Debug, Default)]
pub(super) struct Clock {
    /// The real time at the last [`Self::read`].
    real: Mono,
    /// The time that this clock showed at the last [`Self::read`].
    own: Mono,
    /// One second on this clock takes `1 + extra_slowdown` real seconds.
    extra_slowdown: u32,
    /// The real time until which [`Self::is_out_of_step`] holds.
    out_of_step_until: Mono,
}

impl Clock {
    /// Sets the speed from the round-trip time to the neighbours and the size of the room.
    /// `timer_lateness` says how late our own timers fire, expressed as an equivalent round-trip
    /// time.
    pub(super) fn set_speed(
        &mut self,
        round_trip: Duration,
        timer_lateness: Duration,
        members: u32,
    ) {
        let hops = members.checked_ilog2().unwrap_or(0).saturating_add(1);
        let slowdown_for = |round_trip, limit| {
            let needed =
                ms(round_trip).saturating_mul(ROUND_TRIPS_PER_HOP.saturating_mul(hops.into()));
            needed
                .checked_div(ms(deadlines::REFUTE))
                .unwrap_or(0)
                .min(limit)
        };
        let slowdown = slowdown_for(round_trip, MAX_SLOWDOWN)
            .max(slowdown_for(timer_lateness, MAX_SLOWDOWN_BY_LATE_TIMERS));
        self.extra_slowdown = slowdown.saturating_sub(1) as u32;
    }

    /// Advances the clock to the real time `now`, and returns the time that it shows.
    pub(super) fn read(&mut self, now: Mono) -> Mono {
        let passed = now.saturating_sub(self.real);
        let counted = passed.checked_div(self.slowdown());
        self.own = self.own.saturating_add(counted.unwrap_or(passed));
        self.real = self.real.max(now);
        if self.extra_slowdown > 0 {
            self.out_of_step_until = now + OUT_OF_STEP_FOR;
        }
        self.own
    }

    /// Whether the clock has recently run slower than real time. The clocks of other members have
    /// then probably run at other speeds.
    pub(super) fn is_out_of_step(&self) -> bool {
        self.real < self.out_of_step_until
    }

    /// How many real seconds one second on this clock takes.
    pub(super) const fn slowdown(&self) -> u32 {
        self.extra_slowdown.saturating_add(1)
    }

    /// The real time at which the clock will show `own`, if it keeps its current speed.
    pub(super) fn real_time_of(&self, own: Mono) -> Mono {
        let left = own.saturating_sub(self.own);
        self.real
            .saturating_add(left.saturating_mul(self.slowdown()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_keeps_real_time_on_an_ordinary_network_and_slows_down_on_an_overloaded_one() {
        let (mut clock, second) = (Clock::default(), Duration::from_secs(1));
        clock.set_speed(Duration::from_millis(250), Duration::ZERO, 2000);
        assert_eq!(clock.read(10 * second), 10 * second);
        clock.set_speed(second, Duration::ZERO, 600);
        assert_eq!(clock.real_time_of(11 * second), 16 * second);
        assert_eq!(clock.read(16 * second), 11 * second);
        clock.set_speed(Duration::ZERO, Duration::MAX, 600);
        assert_eq!(clock.read(76 * second), 16 * second);
        clock.set_speed(Duration::MAX, Duration::ZERO, 600);
        assert_eq!(clock.read(376 * second), 21 * second);
    }
}
