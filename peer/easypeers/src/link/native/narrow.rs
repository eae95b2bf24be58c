//! The start-up phase of the send window on a WebRTC link between two native peers.
//!
//! It keeps little data in flight until the path has proved not to be *narrow*, meaning of very low
//! bandwidth.
//!
//! The smallest regular [window](super::window) is 64 KiB, which takes eight seconds at 64 kbit/s.
//! That much would overflow the path's queue, and SCTP would fill the path with retransmissions
//! while liveness probes wait behind them. A link therefore starts with a smaller limit, which
//! doubles in each round trip as long as acknowledgements are prompt. The limit stays ahead of
//! SCTP's own slow start, so it does not slow down a fast path.
//! A late acknowledgement lowers the limit again.

use std::time::Duration;

use tokio::time::Instant;

/// The limit of a new link, and the lowest one.
const INITIAL_LIMIT_BYTES: usize = 8 << 10;
const MIN_LIMIT_BYTES: usize = 4 << 10;

/// Once the limit reaches this size, the path counts as wide and this phase ends for good.
const WIDE_PATH_BYTES: usize = 16 << 10;

/// An acknowledgement is prompt within two round trips and this time. SCTP may delay one by 200 ms.
const PROMPT_ACK_MARGIN: Duration = Duration::from_millis(250);

/// How long the shortest recent round trip is remembered. Another program may have filled the
/// path's queue since the link began.
const MIN_ROUND_TRIP_TTL: Duration = Duration::from_secs(20);

/// The state of the start-up phase.
#[derive(Debug)]
pub(super) struct Narrow {
    /// The most bytes that may be in flight.
    limit: usize,
    /// The lowest round-trip time ever measured.
    shortest: Duration,
    /// The shortest recent round trip, which was measured at `recent_at`.
    recent: Duration,
    recent_at: Instant,
    /// Whether the limit has held data back since everything was last acknowledged.
    was_reached: bool,
}

impl Narrow {
    pub(super) fn new(now: Instant) -> Self {
        Self {
            limit: INITIAL_LIMIT_BYTES,
            shortest: Duration::MAX,
            recent: Duration::MAX,
            recent_at: now,
            was_reached: false,
        }
    }

    pub(super) const fn is_wide(&self) -> bool {
        self.limit >= WIDE_PATH_BYTES
    }

    /// The most bytes to send in one data channel message (a *piece*).
    pub(super) const fn piece(&self) -> usize {
        self.limit / 4
    }

    /// Whether another piece may be sent while this many bytes are not acknowledged.
    pub(super) const fn has_room(&mut self, outstanding: usize) -> bool {
        self.was_reached |= outstanding >= self.limit;
        outstanding < self.limit
    }

    /// Adjusts the limit after a piece of `bytes` was acknowledged with the round-trip time `took`.
    /// `outstanding` bytes are still in flight.
    pub(super) fn on_ack(
        &mut self,
        now: Instant,
        bytes: usize,
        took: Duration,
        outstanding: usize,
    ) {
        self.shortest = self.shortest.min(took);
        if took < self.recent || now >= self.recent_at + MIN_ROUND_TRIP_TTL {
            self.recent = took;
            self.recent_at = now;
        }
        if took > self.shortest + self.recent + PROMPT_ACK_MARGIN {
            self.limit = self.limit.saturating_sub(bytes / 2).max(MIN_LIMIT_BYTES);
        } else if self.was_reached {
            self.limit += bytes;
        }
        self.was_reached &= outstanding > 0;
    }
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;

    use super::*;

    /// Sends for 15 s on a path with this many bytes a second. Returns when it counted as wide, or
    /// else the most that was in flight.
    fn run(rate: f64, round_trip: Duration) -> Result<Duration, usize> {
        let start = Instant::now();
        let (mut narrow, mut flight) = (Narrow::new(start), VecDeque::new());
        let (mut now, mut free, mut outstanding, mut most) = (start, start, 0, 0);
        // The handshake has shown the round trip.
        now += round_trip;
        narrow.on_ack(now, 100, round_trip, 0);
        while now < start + Duration::from_secs(15) {
            while narrow.has_room(outstanding) {
                let bytes = narrow.piece();
                outstanding += bytes;
                free = free.max(now) + Duration::from_secs_f64(bytes as f64 / rate);
                flight.push_back((now, free + round_trip, bytes));
            }
            most = most.max(outstanding);
            let (sent, arrival, bytes) = flight.pop_front().unwrap();
            now = arrival;
            outstanding -= bytes;
            narrow.on_ack(now, bytes, now - sent, outstanding);
            if narrow.is_wide() {
                return Ok(now - start - round_trip);
            }
        }
        Err(most)
    }

    #[test]
    fn a_fast_path_is_wide_within_three_round_trips_however_long_they_are() {
        for round_trip in [1, 50, 600, 3000].map(Duration::from_millis) {
            let took = run(12.5e6, round_trip).unwrap();
            assert!(
                took <= round_trip * 3 + Duration::from_millis(3),
                "{took:?}"
            );
        }
    }

    #[test]
    fn a_path_of_64_kbit_never_has_much_more_in_flight_than_at_first() {
        let most = run(8000.0, Duration::from_millis(50)).unwrap_err();
        assert!(most < INITIAL_LIMIT_BYTES * 3 / 2, "{most}");
    }

    #[test]
    fn small_messages_do_not_make_a_path_wide() {
        let now = Instant::now();
        let mut narrow = Narrow::new(now);
        for _ in 0..1000 {
            assert!(narrow.has_room(0));
            narrow.on_ack(now, 1000, Duration::ZERO, 0);
        }
        assert!(!narrow.is_wide());
    }
}
