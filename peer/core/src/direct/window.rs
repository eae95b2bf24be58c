//! How many bytes may be in flight to a neighbour.
//!
//! A page may handle messages more slowly than its browser receives them, and what waits there holds up everything else on
//! the link. So the window follows the time to an acknowledgement, as in TCP Vegas. A side channel has its own window.

use super::{Outlet, PART};
use crate::vegas::Vegas;

/// The window at its smallest. Also the bytes that may wait in the link's queue before more are added.
pub(super) const AHEAD: usize = 4 * PART;

/// The window at first.
const FIRST: usize = 10 * PART;

/// The window at its largest: more than a link can have in flight.
pub(super) const LARGEST: usize = 6 << 20;

/// Bytes in flight along a paced link: more than QUIC takes. This only stops a sender whose receiver does not read.
const PACED: usize = 10 << 20;

#[derive(Debug)]
pub(super) struct Window(Vegas<AHEAD, LARGEST>);

impl Default for Window {
    fn default() -> Self {
        Self(Vegas::new(FIRST))
    }
}

impl Window {
    /// Whether this many bytes may be in flight along this link. [`AHEAD`] always may, or messages along
    /// routes could keep ours waiting.
    pub(super) const fn allows(&self, in_flight: usize, outlet: &Outlet) -> bool {
        let most = if outlet.is_paced {
            PACED
        } else {
            self.0.size()
        };
        in_flight <= AHEAD || (outlet.queued < AHEAD && in_flight <= most)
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
        window.on_ack(2 * FIRST, FIRST, 1.0);
        let link = Outlet::new(None, 0);
        assert!(!window.allows(AHEAD + 1, &link));
        assert!(window.allows(PACED, &link.paced(true)));
        assert!(!window.allows(PACED + 1, &link.paced(true)));
        assert!(!window.allows(PACED, &Outlet::new(None, AHEAD).paced(true)));
    }
}
