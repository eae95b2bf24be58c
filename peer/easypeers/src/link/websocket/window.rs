//! Flow control for a link that a tracker relays over WebSockets. It limits the bytes in flight.
//!
//! TCP alone would let megabytes pile up in the buffers between the two peers, and every ping and
//! small message would wait behind them. So the receiver acknowledges the encrypted *records* that
//! it has processed, and the window grows only while acknowledgements come back without extra
//! delay, as in TCP Vegas.

use std::collections::VecDeque;
use std::time::Duration;

use easypeers_core::time::Mono;
use easypeers_core::vegas::Vegas;
use easypeers_proto::wire::fallback::MAX_DATA;

/// The smallest and first window. A sender may exceed the window by one full record.
const MIN_WINDOW: usize = 16 << 10;

/// The largest window. It carries 10 MB/s at a round trip of 200 ms.
pub(super) const MAX_WINDOW: usize = 2 << 20;

/// An acknowledgement is requested after this many bytes, so that small messages share one.
const ACK_INTERVAL_BYTES: u64 = MIN_WINDOW as u64 / 2;

/// The record size until the path has proved to be fast. The receiver sees only whole records, and
/// on a slow path it could declare the link dead while a full-size one is in transit.
const SHORT_RECORD_BYTES: usize = 2 << 10;

/// A path is fast while it carries a full record within this time.
const FAST_RECORD_TIME: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(super) struct Window {
    /// Holds the size of the window, and adjusts it to the delay of acknowledgements.
    vegas: Vegas<MIN_WINDOW, MAX_WINDOW>,
    /// The total bytes sent, and acknowledged, since the link opened.
    sent: u64,
    acknowledged: u64,
    /// The value of `sent` at the last request for an acknowledgement.
    asked: u64,
    /// For each unanswered request, the value of `sent` and the time.
    requests: VecDeque<(u64, Mono)>,
    last_ack_at: Mono,
    /// The last acknowledgement showed a fast path.
    is_fast: bool,
}

impl Default for Window {
    fn default() -> Self {
        Self {
            vegas: Vegas::new(MIN_WINDOW),
            sent: 0,
            acknowledged: 0,
            asked: 0,
            requests: VecDeque::new(),
            last_ack_at: Mono::ZERO,
            is_fast: false,
        }
    }
}

impl Window {
    pub(super) const fn in_flight(&self) -> usize {
        (self.sent - self.acknowledged) as usize
    }

    pub(super) const fn has_room(&self) -> bool {
        self.in_flight() < self.vegas.size()
    }

    /// The most bytes that a record should have now.
    pub(super) fn record_size(&self, now: Mono) -> usize {
        match self.is_fast && now < self.last_ack_at + FAST_RECORD_TIME {
            true => MAX_DATA,
            false => SHORT_RECORD_BYTES,
        }
    }

    pub(super) const fn shrink(&mut self) {
        self.vegas.shrink();
    }

    /// Counts the bytes of a record. Returns whether it must ask for an acknowledgement.
    pub(super) fn on_sent(&mut self, now: Mono, bytes: usize) -> bool {
        self.sent += bytes as u64;
        self.sent - self.asked >= ACK_INTERVAL_BYTES && self.ask(now)
    }

    /// Records a request to acknowledge everything sent so far. Returns false if no new request is
    /// needed.
    pub(super) fn ask(&mut self, now: Mono) -> bool {
        let is_needed = self.asked.max(self.acknowledged) < self.sent;
        if is_needed {
            self.asked = self.sent;
            self.requests.push_back((self.sent, now));
        }
        is_needed
    }

    /// Handles an acknowledgement of `total` bytes since the start. Returns false if the total has
    /// decreased or exceeds what was sent.
    pub(super) fn on_ack(&mut self, now: Mono, total: u64) -> bool {
        if total < self.acknowledged || total > self.sent {
            return false;
        }
        // The window counts as used if at least half of it was in flight.
        let was_used = 2 * self.in_flight() >= self.vegas.size();
        let bytes = (total - self.acknowledged) as usize;
        self.acknowledged = total;
        let elapsed = now.saturating_sub(self.last_ack_at);
        self.last_ack_at = now;
        self.is_fast = elapsed * (MAX_DATA as u32) < FAST_RECORD_TIME * bytes as u32;
        let mut asked_at = None;
        while let Some(&(_, at)) = self.requests.front().filter(|(end, _)| *end <= total) {
            asked_at = Some(at);
            self.requests.pop_front();
        }
        if let Some(took) = asked_at.map(|at| now.saturating_sub(at)) {
            self.vegas.on_ack(bytes, took.as_secs_f32(), was_used);
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    /// Sends as fast as allowed along a path with this rate and a round trip of 100 ms. Returns the
    /// bytes per second and the queueing delay at the end.
    fn run(bytes_per_second: f64) -> (f64, Duration) {
        const RECORD_BYTES: usize = 16 << 10;
        let mut window = Window::default();
        let (mut now, mut busy_until, mut acks) = (Mono::ZERO, Mono::ZERO, VecDeque::new());
        while now < Duration::from_secs(60) {
            while window.has_room() {
                assert!(window.on_sent(now, RECORD_BYTES));
                let transmission = Duration::from_secs_f64(RECORD_BYTES as f64 / bytes_per_second);
                busy_until = busy_until.max(now) + transmission;
                acks.push_back((busy_until + Duration::from_millis(100), window.sent));
            }
            let total;
            (now, total) = acks.pop_front().unwrap();
            assert!(window.on_ack(now, total));
        }
        let rate = window.acknowledged as f64 / now.as_secs_f64();
        (rate, busy_until.saturating_sub(now))
    }

    #[test]
    fn the_window_fills_the_path_and_keeps_its_queue_short() {
        for rate in [625e3, 5e6] {
            let (reached, queue) = run(rate);
            assert!(reached > 0.9 * rate, "{reached} of {rate}");
            assert!(queue < Duration::from_millis(100), "{queue:?} at {rate}");
        }
    }

    #[test]
    fn an_acknowledgement_of_bytes_that_were_never_sent_is_refused() {
        let mut window = Window::default();
        assert!(!window.on_sent(Mono::ZERO, 10));
        assert!(!window.on_ack(Mono::ZERO, 11));
        assert!(window.on_ack(Mono::ZERO, 10));
        assert!(!window.on_ack(Mono::ZERO, 9));
        assert!(!window.ask(Mono::ZERO), "nothing is in flight");
    }
}
