//! Decides how long a small broadcast is held in a busy room, so that several broadcasts share one
//! packet.
//!
//! Broadcasts travel along a spanning tree: up towards its *root*, and down to the other members.
//! The root sends the broadcasts that it has collected at a fixed interval, the *tick*. The other
//! members forward its packets as they arrive. A message therefore waits only once on its way down,
//! however deep the tree is.

use std::time::Duration;

/// The length of a tick: how often the root sends the broadcasts that it has collected.
const BATCH_INTERVAL: Duration = Duration::from_millis(48);

/// The longest wait on each link towards the root.
pub(crate) const MAX_UPWARD_DELAY: Duration = Duration::from_millis(32);

/// Messages from our parent are delayed only if its packets come more often than this, as those of
/// a hidden browser tab do.
const MIN_DOWNWARD_INTERVAL: Duration = Duration::from_millis(24);

/// Other messages for our children leave with our parent's next packet, or after this time.
const PARENT_PACKET_TIMEOUT: Duration = Duration::from_millis(72);

/// How long a frame is held before it is sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Pace {
    /// The frame is sent this long after held frames were last sent in the same direction. All
    /// frames that wait for that direction are sent with it.
    pub gap: Duration,
    /// Whether the frame goes to our parent. All other links together form the second direction.
    pub is_upward: bool,
}

/// Where a frame goes, which decides how long it is held.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Way {
    /// Our own broadcast, in a room in which we are linked to nearly all authors. It is not
    /// delayed.
    Direct,
    /// We set the pace ourselves: we are the root or have no parent, or we forward a frame in a
    /// room in which we are linked to nearly all authors.
    Leading,
    /// The frame goes to our parent, which is the next member towards the root.
    ToParent,
    /// We forward a broadcast that came from our parent.
    FromParent,
    /// Any other frame that does not go to our parent, such as a broadcast from one child to
    /// another.
    Sideways,
}

impl From<Way> for Pace {
    fn from(way: Way) -> Self {
        let gap = match way {
            Way::Direct => Duration::ZERO,
            Way::Leading => BATCH_INTERVAL,
            Way::ToParent => MAX_UPWARD_DELAY,
            Way::FromParent => MIN_DOWNWARD_INTERVAL,
            Way::Sideways => PARENT_PACKET_TIMEOUT,
        };
        let is_upward = matches!(way, Way::ToParent);
        Self { gap, is_upward }
    }
}
