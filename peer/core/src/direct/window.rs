//! How many bytes may be in flight to a neighbour.
//!
//! A page may handle messages more slowly than its browser receives them, and what waits there holds up everything else on
//! the link. So the window follows the time to an acknowledgement, as in TCP Vegas. A side channel has its own window.

use super::{Outlet, PART};
use crate::vegas::Vegas;

/// The window at its smallest. Also the bytes that may wait in the link's queue before more are added.
pub(super) const MIN_WINDOW_BYTES: usize = 4 * PART;

/// The window at first.
const INITIAL_WINDOW_BYTES: usize = 10 * PART;

/// The window at its largest: more than a link can have in flight.
pub(super) const MAX_WINDOW_BYTES: usize = 6 << 20;

/// Bytes in flight along a paced link: more than QUIC takes. This only stops a sender whose receiver does not read.
const PACED_WINDOW_BYTES: usize = 10 << 20;

#[derive(Debug)]
pub(super) struct Window(Vegas<MIN_WINDOW_BYTES, MAX_WINDOW_BYTES>);

impl Default for Window {
    fn default() -> Self {
        Self(Vegas::new(INITIAL_WINDOW_BYTES))
    }
}

impl Window {
    /// Whether this many bytes may be in flight along this link. [`MIN_WINDOW_BYTES`] always may, or messages along
    /// routes could keep ours waiting.
    pub(super) const fn allows(&self, in_flight: usize, outlet: &Outlet) -> bool {
        let most = if outlet.is_paced {
            PACED_WINDOW_BYTES
        } else {
            self.0.size()
        };
        in_flight <= MIN_WINDOW_BYTES || (outlet.queued < MIN_WINDOW_BYTES && in_flight <= most)
    }

    /// `bytes` of those `in_flight` were acknowledged after `took` seconds.
    pub(super) fn on_ack(&mut self, bytes: usize, in_flight: usize, took: f32) {
        let was_used = in_flight.saturating_add(PART) > self.0.size();
        self.0.on_ack(bytes, took, was_used);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn late_receipts_do_not_slow_a_paced_link_down() {
        let mut window = Window::default();
        window.on_ack(PART, PART, 0.05);
        window.on_ack(2 * INITIAL_WINDOW_BYTES, INITIAL_WINDOW_BYTES, 1.0);
        let link = Outlet::new(None, 0);
        assert!(!window.allows(MIN_WINDOW_BYTES + 1, &link));
        assert!(window.allows(PACED_WINDOW_BYTES, &link.paced(true)));
        assert!(!window.allows(PACED_WINDOW_BYTES + 1, &link.paced(true)));
        assert!(!window.allows(
            PACED_WINDOW_BYTES,
            &Outlet::new(None, MIN_WINDOW_BYTES).paced(true)
        ));
    }
}
