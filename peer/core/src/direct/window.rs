//! How many bytes may be in flight to a neighbour.
//!
//! A page may handle messages more slowly than its browser receives them, and what waits there holds up everything else on
//! the link. So the window follows the time to an acknowledgement, as in TCP Vegas. A side channel has its own window.

use super::{Outlet, PART};

/// The window at its smallest. Also the bytes that may wait in the link's queue before more are added.
pub(super) const AHEAD: usize = 4 * PART;

/// The window at first.
const FIRST: usize = 10 * PART;

/// The window at its largest: more than a link can have in flight.
pub(super) const LARGEST: usize = 6 << 20;

/// Bytes in flight along a paced link: more than QUIC takes. This only stops a sender whose receiver does not read.
const PACED: usize = 10 << 20;

/// If an acknowledgement takes this many seconds longer than the fastest one did, the neighbour has a backlog.
const LATE: f32 = 0.05;

#[derive(Debug)]
pub(super) struct Window {
    bytes: usize,
    /// The shortest time to an acknowledgement, in seconds.
    shortest: f32,
}

impl Default for Window {
    fn default() -> Self {
        Self {
            bytes: FIRST,
            shortest: f32::INFINITY,
        }
    }
}

impl Window {
    /// Whether this many bytes may be in flight along this link. [`AHEAD`] always may, or messages along
    /// routes could keep ours waiting.
    pub(super) const fn allows(&self, in_flight: usize, outlet: &Outlet) -> bool {
        let most = if outlet.is_paced { PACED } else { self.bytes };
        in_flight <= AHEAD || (outlet.queued < AHEAD && in_flight <= most)
    }

    /// `bytes` of those `in_flight` were acknowledged after `took` seconds. In a round trip, a full window grows or shrinks
    /// by half.
    pub(super) fn on_ack(&mut self, bytes: usize, in_flight: usize, took: f32) {
        if took > self.shortest + LATE {
            self.bytes = self.bytes.saturating_sub(bytes / 2).max(AHEAD);
            if self.bytes == AHEAD {
                // So few bytes are hardly the cause: the path may have become longer.
                self.shortest += LATE / 16.0;
            }
            return;
        }
        self.shortest = self.shortest.min(took);
        if in_flight.saturating_add(PART) > self.bytes {
            self.bytes = LARGEST.min(self.bytes.saturating_add(bytes / 2));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn late_receipts_do_not_slow_a_paced_link_down() {
        let mut window = Window::default();
        window.on_ack(PART, PART, 0.05);
        window.on_ack(2 * FIRST, FIRST, 1.0);
        let link = Outlet::new(None, 0);
        assert!(!window.allows(AHEAD + 1, &link));
        assert!(window.allows(PACED, &link.paced(true)));
        assert!(!window.allows(PACED + 1, &link.paced(true)));
        assert!(!window.allows(PACED, &Outlet::new(None, AHEAD).paced(true)));
    }
}
