//! The send window of a native WebRTC link, which limits the bytes in flight to about the path's
//! bandwidth-delay product.
//!
//! The SCTP of the `webrtc` crate (*the stack*) keeps raising its rate until the bottleneck's queue
//! overflows. That delays every other message and loses many packets at once. This window stops
//! growing earlier. It grows only while round-trip times stay near their minimum, because a rise
//! means that a queue is building up.
//! It shrinks if that queue gets long, and starts afresh after the link has been idle.
//!
//! Sending is also paced. Otherwise a whole window could be sent at once after a quiet moment, and
//! overflow the queue.
//!
//! Like BBR (draft-ietf-ccwg-bbr), the window is based on the delivery rate and the minimum
//! round-trip time.
//!
//! A *piece* is one data channel message.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::Instant;

use super::STALL_TIMEOUT;
use super::narrow::Narrow;

/// The window of a new or idle link. It is small, because the path's capacity is unknown.
const INITIAL_WINDOW: usize = 128 << 10;

/// The minimum fraction by which the window grows per round trip, until queueing delay is first
/// seen.
const MIN_STARTUP_GROWTH: f32 = 0.25;

/// The pacing rate in windows per round trip, until queueing delay is first seen. It must exceed
/// one so that the window can grow.
const STARTUP_PACING_GAIN: f32 = 1.25;

/// The largest burst that pacing allows after a pause.
const MAX_BURST_BYTES: usize = 32 << 10;

/// The bounds of the window. The upper bound fills a path of 1 Gbit/s with a round trip of 30 ms.
/// The other side's receive buffer has the same size.
const MIN_WINDOW: usize = 64 << 10;
pub(super) const MAX_WINDOW: usize = 4 << 20;

/// An acknowledgement is prompt if its round trip exceeds the minimum by at most this margin plus
/// 1/64 of that minimum. A round trip without a prompt acknowledgement indicates a standing queue.
const PROMPT_ACK_MARGIN: Duration = Duration::from_millis(5);

/// The most queueing delay that the window's growth may add in one round trip.
const MAX_ADDED_QUEUE_DELAY: Duration = Duration::from_millis(10);

/// The window shrinks if the queueing delay exceeds this.
const MAX_QUEUE_DELAY: Duration = Duration::from_millis(50);

/// The minimum bytes and duration of a delivery rate sample. Shorter samples would be noisy,
/// because acknowledgements can arrive in bunches.
const MIN_RATE_SAMPLE_BYTES: u64 = 64 << 10;
const MIN_RATE_SAMPLE_TIME: Duration = Duration::from_millis(10);

/// How often the window shrinks to drain the queue and measure the minimum round-trip time again.
const ROUND_TRIP_REFRESH_INTERVAL: Duration = Duration::from_secs(10);

/// A link on which nothing was sent for this long is idle.
const IDLE_TIMEOUT: Duration = Duration::from_secs(2);

/// A byte offset in the stream, and the time at which it was reached.
#[derive(Debug, Clone, Copy)]
struct Mark {
    at: Instant,
    bytes: u64,
}

/// A message in flight, with its end offset and the time at which it was sent.
#[derive(Debug, Clone, Copy)]
struct Piece {
    end: Mark,
    bytes: usize,
    /// Whether the window was mostly full when it was sent. Only then does its round trip show the
    /// queueing delay that the window causes.
    shows_queue: bool,
}

impl Mark {
    /// The bytes per second between this mark and `now`.
    fn rate(self, now: Self) -> f32 {
        let time = now.at.saturating_duration_since(self.at);
        (now.bytes - self.bytes) as f32 / time.as_secs_f32().max(1e-6)
    }
}

/// The window of one link. Its owner reports what was sent and what is not acknowledged.
#[derive(Debug)]
pub(super) struct Window {
    /// The start-up phase, which lasts until the path has proved not to be very slow.
    narrow: Option<Narrow>,
    /// The most bytes that may be in flight.
    size: usize,
    /// How far the window may exceed the bandwidth-delay product, in bytes.
    spare: usize,
    /// The earliest time at which pacing allows the next send.
    paced: Instant,
    /// Bytes handed to the stack so far.
    sent: u64,
    /// The total bytes acknowledged, as of the last update.
    acknowledged: u64,
    /// When bytes were last acknowledged, or nothing was in flight.
    moved: Instant,
    /// The pieces in flight, oldest first.
    pieces: VecDeque<Piece>,
    /// The minimum round-trip time in the current `ROUND_TRIP_REFRESH_INTERVAL` and in the previous
    /// one.
    shortest: [Duration; 2],
    /// When the current one of those intervals began.
    period: Instant,
    /// The peak delivery rate in this round trip and in the last two that had a sample. Bursts
    /// arrive at the bottleneck's rate, so the peak estimates the bandwidth.
    peaks: [f32; 3],
    /// The start of the current sample of the delivery rate.
    train: Mark,
    /// The start of the current round trip. It ends when the offset `round_ends` is acknowledged.
    round: Mark,
    round_ends: u64,
    /// Whether the window was full in this round trip, and in the previous one.
    was_full: bool,
    was_full_before: bool,
    /// The lowest round-trip sample in this round trip, among pieces with `shows_queue`.
    soonest: Duration,
    /// The queueing delay of the latest such piece.
    latest: Duration,
    /// The queueing delay and the bytes per second in the previous round trip.
    queue: Duration,
    rate: f32,
    /// Whether queueing delay has been seen, which means that the window is near the path's
    /// capacity.
    has_queued: bool,
}

impl Window {
    /// `spare` is how many bytes the remote socket can buffer while its program is busy.
    pub(super) fn new(now: Instant, spare: usize) -> Self {
        Self::after(now, spare, 0, now)
    }

    /// Creates a window that begins with the start-up phase for very slow paths (see [`Narrow`]).
    pub(super) fn narrow(now: Instant, spare: usize) -> Self {
        let narrow = Some(Narrow::new(now));
        Self {
            narrow,
            ..Self::new(now, spare)
        }
    }

    /// The largest message to send during the start-up phase, or `None` after it.
    pub(super) fn narrow_piece(&self) -> Option<usize> {
        self.narrow.as_ref().map(Narrow::piece)
    }

    /// A fresh window for a link that was idle. `sent` bytes went out before, and the last of them
    /// were acknowledged at `moved`.
    fn after(now: Instant, spare: usize, sent: u64, moved: Instant) -> Self {
        let start = Mark {
            at: now,
            bytes: sent,
        };
        Self {
            narrow: None,
            size: INITIAL_WINDOW.min(spare),
            spare,
            paced: now,
            sent,
            acknowledged: sent,
            moved,
            pieces: VecDeque::new(),
            shortest: [Duration::MAX; 2],
            period: now,
            peaks: [0.0; 3],
            train: start,
            round: start,
            round_ends: sent,
            was_full: false,
            was_full_before: false,
            soonest: Duration::MAX,
            latest: Duration::ZERO,
            queue: Duration::ZERO,
            rate: 0.0,
            has_queued: false,
        }
    }

    /// Whether more may be sent now. `outstanding` is the number of bytes that are not
    /// acknowledged.
    pub(super) fn may_send(&mut self, now: Instant, outstanding: usize) -> bool {
        (self.narrow.as_mut()).is_none_or(|narrow| narrow.has_room(outstanding))
            && self.has_room(outstanding)
            && self.pause(now).is_zero()
    }

    const fn has_room(&self, outstanding: usize) -> bool {
        outstanding < self.size
    }

    /// How long to wait before more may be sent, even if there is room.
    pub(super) fn pause(&self, now: Instant) -> Duration {
        self.paced.saturating_duration_since(now)
    }

    /// How long this many bytes take at the pacing rate. It is zero until a round trip has been
    /// measured.
    fn takes(&self, bytes: usize) -> Duration {
        let shortest = self.shortest();
        if shortest == Duration::MAX {
            return Duration::ZERO;
        }
        let pace = if self.has_queued {
            1.0
        } else {
            STARTUP_PACING_GAIN
        };
        shortest.mul_f32(bytes as f32 / (self.size as f32 * pace))
    }

    /// The recent minimum round-trip time, which approximates that of an empty queue.
    fn shortest(&self) -> Duration {
        self.shortest[0].min(self.shortest[1])
    }

    fn peak(&self) -> f32 {
        self.peaks.into_iter().fold(0.0, f32::max)
    }

    /// The bytes in flight as of the last update, plus those sent since.
    pub(super) const fn outstanding(&self) -> usize {
        (self.sent - self.acknowledged) as usize
    }

    /// Whether the other side has acknowledged nothing for too long, whatever was sent meanwhile.
    pub(super) fn is_stalled(&self, now: Instant) -> bool {
        now.saturating_duration_since(self.moved) >= STALL_TIMEOUT
    }

    /// Records that a message of this size was passed to the stack.
    pub(super) fn on_sent(&mut self, now: Instant, bytes: usize) {
        if self.pieces.is_empty() && now.saturating_duration_since(self.train.at) > IDLE_TIMEOUT {
            *self = Self {
                narrow: self.narrow.take(),
                ..Self::after(now, self.spare, self.sent, self.moved)
            };
        }
        // Allow a limited burst after a pause.
        let paced = now.checked_sub(self.takes(MAX_BURST_BYTES)).unwrap_or(now);
        self.paced = self.paced.max(paced) + self.takes(bytes);
        self.sent += bytes as u64;
        self.pieces.push_back(Piece {
            end: Mark {
                at: now,
                bytes: self.sent,
            },
            bytes,
            shows_queue: !self.takes(1).is_zero() && self.outstanding() > self.size / 4 * 3,
        });
    }

    /// Takes the number of bytes that are not acknowledged now, and adjusts the window.
    ///
    /// New acknowledgements update the delivery rate and the round-trip time. The window grows if
    /// it was full and they were prompt.
    pub(super) fn on_outstanding(&mut self, now: Instant, outstanding: usize) {
        // A window that is not used up says nothing about the path.
        self.was_full |= !self.has_room(outstanding);
        let acknowledged = self.sent.saturating_sub(outstanding as u64);
        let new = acknowledged.saturating_sub(self.acknowledged) as usize;
        if new > 0 || outstanding == 0 {
            self.moved = now;
        }
        if new == 0 {
            return;
        }
        self.acknowledged = acknowledged;
        let here = Mark {
            at: now,
            bytes: acknowledged,
        };
        let is_long = here.at.saturating_duration_since(self.train.at) >= MIN_RATE_SAMPLE_TIME;
        if is_long && here.bytes - self.train.bytes >= MIN_RATE_SAMPLE_BYTES {
            self.peaks[0] = self.peaks[0].max(self.train.rate(here));
            self.train = here;
        }
        let is_full = self.was_full || self.was_full_before;
        let shortest = self.shortest();
        if is_full && self.queue.max(self.latest) <= PROMPT_ACK_MARGIN + shortest / 64 {
            self.grow(new);
        }
        let Some((took, shows_queue)) = self.arrived(here) else {
            return;
        };
        if now.saturating_duration_since(self.period) >= ROUND_TRIP_REFRESH_INTERVAL {
            self.period = now;
            self.shortest = [Duration::MAX, self.shortest[0]];
            if is_full {
                // Drain the queue, so that the new interval sees the true minimum round-trip time.
                self.size = (self.size - self.size / 4).max(MIN_WINDOW);
                self.has_queued = false;
            }
        }
        self.shortest[0] = self.shortest[0].min(took);
        let shortest = self.shortest();
        if shows_queue {
            self.latest = took.saturating_sub(shortest);
            self.soonest = self.soonest.min(took);
        }
        if here.bytes >= self.round_ends {
            if self.soonest < Duration::MAX {
                self.queue = self.soonest.saturating_sub(shortest);
            }
            self.end_round(here, shortest);
        }
    }

    /// Removes the acknowledged pieces. Returns the round-trip time of the last one, and its
    /// `shows_queue`.
    fn arrived(&mut self, here: Mark) -> Option<(Duration, bool)> {
        let mut took = None;
        while let Some(piece) = self
            .pieces
            .front()
            .filter(|piece| piece.end.bytes <= here.bytes)
        {
            let time = here.at.saturating_duration_since(piece.end.at);
            took = Some((time, piece.shows_queue));
            if let Some(narrow) = &mut self.narrow {
                narrow.on_ack(
                    here.at,
                    piece.bytes,
                    time,
                    (self.sent - piece.end.bytes) as usize,
                );
            }
            self.pieces.pop_front();
        }
        self.narrow.take_if(|narrow| narrow.is_wide());
        if self.pieces.is_empty() {
            self.pieces = VecDeque::new();
        }
        took
    }

    /// Grows the window after `new` bytes were acknowledged, but not beyond the bandwidth-delay
    /// product plus `spare`.
    ///
    /// Over a whole round trip, it grows by what the path carries in [`MAX_ADDED_QUEUE_DELAY`].
    /// Until queueing delay is seen, it grows by at least [`MIN_STARTUP_GROWTH`].
    fn grow(&mut self, new: usize) {
        let least = if self.has_queued {
            0.0
        } else {
            MIN_STARTUP_GROWTH
        };
        let gain = (MAX_ADDED_QUEUE_DELAY.as_secs_f32() * self.peak() / self.size as f32)
            .clamp(least, 1.0);
        let shortest = self.shortest();
        let holds = (self.rate * shortest.as_secs_f32()) as usize;
        let most = holds
            .saturating_add(self.spare)
            .clamp(self.size, MAX_WINDOW);
        self.size = most.min(self.size + (new as f32 * gain) as usize);
    }

    /// Ends a round trip. If the window was full and the queueing delay exceeded `MAX_QUEUE_DELAY`,
    /// the window shrinks to the size that would cause just that delay.
    fn end_round(&mut self, here: Mark, shortest: Duration) {
        let rate = self.round.rate(here);
        let rises = rate > 1.2 * std::mem::replace(&mut self.rate, rate);
        // During SCTP's slow start, a window takes several round trips to send. That delay must not
        // be mistaken for a queue.
        let is_starting = rises && self.size <= INITIAL_WINDOW;
        let is_queue = self.queue > PROMPT_ACK_MARGIN + shortest / 64 && self.queue < shortest / 2;
        self.has_queued |= is_queue && self.size > INITIAL_WINDOW;
        if self.queue > MAX_QUEUE_DELAY && self.was_full && !is_starting {
            let holds = self.peak() * (shortest + MAX_QUEUE_DELAY).as_secs_f32();
            self.size = (holds as usize).clamp(MIN_WINDOW, self.size.max(MIN_WINDOW));
        }
        if self.peaks[0] > 0.0 {
            self.peaks = [0.0, self.peaks[0], self.peaks[1]];
        }
        self.round = here;
        self.round_ends = self.sent;
        self.was_full_before = std::mem::take(&mut self.was_full);
        self.soonest = Duration::MAX;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PIECE: usize = 16 << 10;

    /// A path with a queue before its narrowest point.
    struct Path {
        delay: Duration,
        per_second: f64,
    }

    /// What a transfer over a path came to.
    struct Transfer {
        per_second: f64,
        longest_queue: Duration,
        end: Instant,
        window: Window,
    }

    /// Sends this many bytes. Acknowledgements come in the order of the pieces.
    fn transfer(path: &Path, bytes: usize, mut window: Window, start: Instant) -> Transfer {
        let (mut now, mut free) = (start, start);
        let mut under_way: VecDeque<Instant> = VecDeque::new();
        let mut longest_queue = Duration::ZERO;
        let mut left = bytes / PIECE;
        while left > 0 || !under_way.is_empty() {
            while left > 0 && window.may_send(now, under_way.len() * PIECE) {
                let takes = Duration::from_secs_f64(PIECE as f64 / path.per_second);
                longest_queue = longest_queue.max(free.saturating_duration_since(now));
                free = free.max(now) + takes;
                under_way.push_back(free + path.delay);
                window.on_sent(now, PIECE);
                left -= 1;
            }
            // The sender looks once more before it waits.
            window.on_outstanding(now, under_way.len() * PIECE);
            let next = now + window.pause(now);
            let has_room = left > 0 && window.has_room(under_way.len() * PIECE);
            match under_way.front() {
                Some(arrival) if !has_room || *arrival <= next => {
                    now = *arrival;
                    under_way.pop_front();
                }
                _ => now = next,
            }
            window.on_outstanding(now, under_way.len() * PIECE);
        }
        Transfer {
            per_second: bytes as f64 / now.saturating_duration_since(start).as_secs_f64(),
            longest_queue,
            end: now,
            window,
        }
    }

    fn ms(time: u64) -> Duration {
        Duration::from_millis(time)
    }

    #[test]
    fn a_path_is_filled_and_its_queue_stays_short() {
        for (delay, per_second) in [
            (ms(1), 50e6),
            (ms(50), 25e6),
            (ms(150), 12.5e6),
            (ms(50), 2.5e6),
        ] {
            let start = Instant::now();
            let path = Path { delay, per_second };
            let warm = transfer(&path, 20 << 20, Window::new(start, MAX_WINDOW), start);
            let long = transfer(&path, 100 << 20, warm.window, start + ms(20_000));
            let share = long.per_second / per_second;
            assert!(share > 0.85, "{share} of {per_second} at {delay:?}");
            // The first window is sent at once.
            let first = Duration::from_secs_f64(INITIAL_WINDOW as f64 / per_second);
            let longest = warm.longest_queue.max(long.longest_queue);
            assert!(longest <= first.max(ms(35)), "{longest:?} at {delay:?}");
        }
    }

    #[test]
    fn a_path_is_not_overrun_after_a_moment_without_data() {
        let path = Path {
            delay: ms(150),
            per_second: 12.5e6,
        };
        let start = Instant::now();
        let warm = transfer(&path, 100 << 20, Window::new(start, MAX_WINDOW), start);
        assert!(warm.window.size > 1 << 20, "{}", warm.window.size);
        let again = transfer(&path, 4 << 20, warm.window, warm.end + ms(500));
        assert!(
            again.longest_queue < ms(40),
            "{:?} of queue",
            again.longest_queue
        );
    }

    #[test]
    fn a_path_that_becomes_slow_gets_a_small_window() {
        let start = Instant::now();
        let fast = Path {
            delay: ms(50),
            per_second: 25e6,
        };
        let before = transfer(&fast, 50 << 20, Window::new(start, MAX_WINDOW), start).window;
        assert!(before.size > 1 << 20, "{}", before.size);
        let slow = Path {
            delay: ms(50),
            per_second: 1e6,
        };
        let after = transfer(&slow, 10 << 20, before, start + ms(3_000)).window;
        assert!(after.size <= 150_000, "{}", after.size);
    }

    #[test]
    fn an_idle_link_starts_small_again_and_keeps_no_memory() {
        let start = Instant::now();
        let path = Path {
            delay: ms(50),
            per_second: 25e6,
        };
        let mut window = transfer(&path, 50 << 20, Window::new(start, MAX_WINDOW), start).window;
        assert_eq!(window.pieces.capacity(), 0);
        window.on_sent(start + ms(60_000), PIECE);
        assert_eq!(window.size, INITIAL_WINDOW);
    }

    #[test]
    fn a_neighbour_that_takes_nothing_is_noticed_whatever_is_sent() {
        let start = Instant::now();
        let mut window = Window::new(start, MAX_WINDOW);
        // After a long rest.
        let sent = start + ms(60_000);
        window.on_outstanding(sent, 0);
        for second in 0..40 {
            let now = sent + ms(second * 1000);
            window.on_outstanding(now, second as usize * 200);
            assert!(window.has_room(second as usize * 200));
            assert_eq!(window.is_stalled(now), second >= 20, "{second}");
            window.on_sent(now, 200);
        }
        window.on_outstanding(sent + ms(40_000), 39 * 200);
        assert!(!window.is_stalled(sent + ms(40_000)), "slow, but it moves");
    }

    #[test]
    fn little_that_is_sent_says_nothing_about_the_path() {
        let start = Instant::now();
        let mut window = Window::new(start, MAX_WINDOW);
        for second in 0..100 {
            let now = start + ms(second * 1000);
            window.on_sent(now, 200);
            // The other side may wait 200 ms before it acknowledges a single packet.
            window.on_outstanding(now + ms(50 + second % 2 * 200), 0);
        }
        assert_eq!(window.size, INITIAL_WINDOW);
    }
}
