//! Flow control: limits how many pieces (16 KiB each) of large broadcasts are in flight on a link,
//! which means requested but not yet received. That limit is the *window*.
//!
//! The window is based on latency, as in LEDBAT (RFC 6817). If it limits our requests, it grows by
//! one with each piece that arrives within twice the fastest response time plus 100 ms. It shrinks
//! by a quarter when a piece takes longer than twice that response time plus 400 ms, which means
//! that pieces wait in a queue. So a fast path with a long round trip stays busy, and a slow one
//! queues roughly half a second of data.
//!
//! Each author has its own window, because a neighbour may itself be waiting for the pieces of one
//! author but not for those of another.

use std::time::Duration;

use easypeers_proto::PeerId;

use crate::map::Map;
use crate::time::Mono;

/// The initial and the largest window, in pieces: 256 KiB and 3.75 MiB.
///
/// The largest window sustains 200 Mbit/s between continents, and fits into a neighbour's send
/// queue. It also limits all authors of a link together.
const INITIAL_WINDOW: usize = 16;
pub(super) const MAX_WINDOW: usize = 240;

/// An author's pieces in flight are limited to this multiple of the unused part of [`MAX_WINDOW`].
///
/// A single author therefore gets three quarters, two authors get three sevenths each, and
/// something is always left for a further author.
pub(super) const AUTHOR_SHARE_FACTOR: usize = 3;

/// The smallest window. With fewer pieces in flight, the link would idle between them.
pub(super) const MIN_WINDOW: usize = 4;

/// The window grows while pieces take at most this much longer than two round trips. It shrinks
/// above four times this delay.
const TARGET_QUEUE_DELAY: Duration = Duration::from_millis(100);

/// The flow control state of one link.
#[derive(Debug)]
pub(super) struct Path {
    /// When we last received a piece along the link, and when we last sent one.
    pub(super) heard: Mono,
    pub(super) served: Mono,
    /// When the neighbour last reported that it had completed a message.
    pub(super) completed: Option<Mono>,
    /// An author's window is removed with the last of its messages that we hold.
    pub(super) windows: Map<PeerId, Window>,
}

impl Path {
    pub(super) fn new(now: Mono) -> Self {
        Self {
            heard: now,
            served: now,
            completed: None,
            windows: Map::default(),
        }
    }
}

/// Limits the pieces of one author's messages that are in flight on a link.
#[derive(Debug)]
pub(super) struct Window {
    /// The size of the window: how many pieces may be in flight.
    pub(super) pieces: usize,
    /// We would request more pieces if the window were larger.
    pub(super) is_limited: bool,
    /// The shortest time from a request to its piece.
    fastest: Duration,
    /// When the window last shrank. Pieces that were requested earlier cannot shrink it again.
    shrunk: Mono,
}

impl Window {
    /// `known` is the largest window of another author on this link. It can only raise the initial
    /// size, because a small window may be that author's fault.
    pub(super) fn new(now: Mono, known: usize) -> Self {
        Self {
            pieces: known.max(INITIAL_WINDOW),
            is_limited: false,
            fastest: Duration::MAX,
            shrunk: now,
        }
    }

    /// Adjusts the window when a piece arrives that was requested at `asked`.
    pub(super) fn on_piece(&mut self, now: Mono, asked: Mono) {
        let time = now.saturating_sub(asked);
        self.fastest = self.fastest.min(time);
        let queued = time.saturating_sub(self.fastest * 2);
        if queued <= TARGET_QUEUE_DELAY {
            self.pieces = self
                .pieces
                .saturating_add(usize::from(self.is_limited))
                .min(MAX_WINDOW);
        } else if queued > TARGET_QUEUE_DELAY * 4 && asked >= self.shrunk {
            self.pieces = (self.pieces / 4).saturating_mul(3).max(MIN_WINDOW);
            self.shrunk = now;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Simulates a path that needs `each` per piece and has a round trip of `rtt`. Returns the
    /// window after a minute, and the number of pieces that arrived in the last second.
    fn steady(each: Duration, rtt: Duration) -> (usize, usize) {
        let mut window = Window::new(Mono::ZERO, 0);
        window.is_limited = true;
        let (mut now, mut free, mut in_flight) = (Mono::ZERO, Mono::ZERO, Vec::new());
        let (end, mut came) = (Duration::from_secs(60), 0);
        while now < end {
            while in_flight.len() < window.pieces {
                free = free.max(now + rtt / 2) + each;
                in_flight.push((now, free + rtt / 2));
            }
            let (asked, comes) = in_flight.remove(0);
            now = comes;
            window.on_piece(now, asked);
            came += usize::from(now + Duration::from_secs(1) >= end);
        }
        (window.pieces, came)
    }

    #[test]
    fn the_window_follows_the_path() {
        let ms = Duration::from_millis;
        // 1 Gbit/s and 50 ms: 4 MiB.
        let (window, came) = steady(Duration::from_micros(131), ms(50));
        assert_eq!(window, MAX_WINDOW);
        assert!(came > 4000, "{came}");
        // 100 Mbit/s and 150 ms.
        let (window, came) = steady(Duration::from_micros(1310), ms(150));
        assert!(came > 700, "{window} {came}");
        // At 1 Mbit/s, the window holds at most a second of data.
        let (window, came) = steady(ms(131), ms(50));
        assert!(window <= 8 && came >= 7, "{window} {came}");
    }
}
