//! Supports replacing a link without losing the neighbour.
//!
//! The driver, which does the peer's I/O, can connect a *successor* to the same peer: a link
//! through a tracker when WebRTC fails, or a WebRTC link once that works again.
//! docs/internals/fallback.md describes the whole process.
//!
//! The links between two peers are numbered by their *ordinal*, which both ends know. Of two links
//! to one peer, the one with the higher ordinal stays. Links through a tracker have even ordinals.
//!
//! A link is *in doubt* when its transport suspects it or a *probe* (a PING that checks a silent
//! link) is unanswered. That happens some seconds before the probes close the link, and makes the
//! driver start a successor. If the successor comes up in time, the peer never stops being a
//! neighbour.
//!
//! This file also shortens the wait before a probe on a link that was delivering data, and suspends
//! probes while a tracker throttles the link.

use std::time::Duration;

use super::{Link, Neighbors, PROBE_AFTER_SILENCE, PROBE_TIMEOUT_BOUNDS};
use crate::message::LinkId;
use crate::time::{Mono, Short};

/// The ordinal of a link that cannot be replaced, which is also the ordinal of a first WebRTC link.
const DEFAULT_ORDINAL: u32 = 1;

/// A busy link, which is one that was delivering data, is probed after this much silence.
///
/// Both ends must notice a failure before a successor can connect. The sending end may notice it at
/// any moment, so the receiving end must not wait for the usual five seconds.
const BUSY_PROBE_AFTER_SILENCE: Duration = Duration::from_millis(1500);

/// On an idle link through a tracker, the end that made the offer probes earlier than the other
/// end.
///
/// This head start is one round trip plus the first value, and at most the second value. Without
/// it, both ends would probe at the same moment and double the tracker's traffic.
const PROBE_HEAD_START_BOUNDS: (Duration, Duration) =
    (Duration::from_millis(100), Duration::from_secs(1));

/// How long silence is tolerated after a tracker has said that it throttles a link. The tracker
/// repeats that notice every five seconds, and may be a second late.
const THROTTLE_GRACE: Duration = Duration::from_secs(7);

/// The additional state of a link that can be replaced.
#[derive(Debug, Clone, Copy)]
pub(super) struct Replacement {
    ordinal: u32,
    /// Whether data has arrived since the neighbour last answered a probe or the link was
    /// suspected.
    pub(super) is_busy: bool,
    pub(super) is_in_doubt: bool,
    /// The connection has ended, and the link only waits for its successor.
    has_ended: bool,
    /// The tracker that carries the link has asked both ends to pause their bulk data.
    is_paused: bool,
    /// The link is neither probed nor closed for silence before this time, because its tracker
    /// throttles it.
    pub(super) excused_until: Option<Short>,
}

impl Link {
    pub(super) fn ordinal(&self) -> u32 {
        self.replacement
            .map_or(DEFAULT_ORDINAL, |replacement| replacement.ordinal)
    }

    /// Whether the link goes through a tracker, whose operator pays for every byte.
    pub(crate) fn is_through_tracker(&self) -> bool {
        self.ordinal().is_multiple_of(2)
    }

    pub(super) fn has_ended(&self) -> bool {
        self.replacement
            .is_some_and(|replacement| replacement.has_ended)
    }

    pub(crate) fn is_paused(&self) -> bool {
        self.replacement
            .is_some_and(|replacement| replacement.is_paused)
    }

    /// How long the link may be silent before it is probed.
    pub(super) fn idle(&self) -> Duration {
        if self.is_busy() {
            BUSY_PROBE_AFTER_SILENCE
        } else if self.is_through_tracker() && self.offered {
            let head_start = self
                .rtt()
                .unwrap_or_default()
                .saturating_add(PROBE_HEAD_START_BOUNDS.0);
            PROBE_AFTER_SILENCE.saturating_sub(head_start.min(PROBE_HEAD_START_BOUNDS.1))
        } else {
            PROBE_AFTER_SILENCE
        }
    }

    /// Whether the link is probed early. A paused link is not, because its tracker is short of
    /// bandwidth.
    pub(super) fn is_busy(&self) -> bool {
        self.replacement
            .is_some_and(|replacement| replacement.is_busy)
            && !self.is_paused()
    }

    /// Records that a probe has been unanswered for this long. After two round trips, the link is
    /// in doubt.
    pub(super) fn note_unanswered(&mut self, waited: Duration) {
        let expected = self.rtt().map_or(2 * PROBE_TIMEOUT_BOUNDS.1, |rtt| 2 * rtt);
        if let Some(replacement) = &mut self.replacement {
            replacement.is_in_doubt |= waited >= expected;
        }
    }
}

impl Neighbors {
    /// Marks the next link that is admitted as replaceable, and gives it this ordinal.
    pub(crate) const fn set_next_ordinal(&mut self, ordinal: u32) {
        self.next_replacement = Some(Replacement {
            ordinal,
            is_busy: false,
            is_in_doubt: false,
            has_ended: false,
            is_paused: false,
            excused_until: None,
        });
    }

    /// Whether any link to a member does not go through a tracker.
    pub(crate) fn has_direct_link(&self) -> bool {
        self.mesh_links()
            .any(|(_, link)| !link.is_through_tracker())
    }

    fn replacement(&mut self, id: LinkId) -> Option<&mut Replacement> {
        self.links.get_mut(&id)?.replacement.as_mut()
    }

    /// Records that the tracker is throttling this link. Probes are suspended for a while, because
    /// the tracker may be delaying them or their answers.
    pub(crate) fn note_throttled(&mut self, now: Mono, id: LinkId) {
        self.note_heard(now, id, false);
        if let Some(replacement) = self.replacement(id) {
            replacement.excused_until = Some((now + THROTTLE_GRACE).into());
        }
    }

    pub(crate) fn note_ended(&mut self, id: LinkId) {
        if let Some(replacement) = self.replacement(id) {
            replacement.has_ended = true;
        }
    }

    pub(crate) fn set_paused(&mut self, id: LinkId, is_paused: bool) {
        if let Some(replacement) = self.replacement(id) {
            replacement.is_paused = is_paused;
            self.wake_for(id);
        }
    }

    /// Makes the driver start a successor for this link. Returns `false` if it cannot be replaced.
    pub(crate) fn doubt(&mut self, id: LinkId) -> bool {
        let replacement = self.replacement(id);
        replacement
            .map(|replacement| replacement.is_in_doubt = true)
            .is_some()
    }

    pub(crate) fn is_in_doubt(&self, id: LinkId) -> bool {
        let replacement = self.links.get(&id).and_then(|link| link.replacement);
        replacement.is_some_and(|replacement| replacement.is_in_doubt)
    }

    /// Whether a link is about to replace another one, and so does not count towards the limit.
    pub(super) fn is_successor(&self, link: &Link) -> bool {
        let is_rival = |other: &Link| other.peer == link.peer && other.up_since.is_some();
        link.replacement.is_some() && link.up_since.is_none() && self.links.values().any(is_rival)
    }

    /// Records that a frame has arrived, and returns whether the link exists. `is_data` is false
    /// for the mesh's control frames. If they made the link busy, an early probe would follow each
    /// one.
    pub(crate) fn note_heard(&mut self, now: Mono, id: LinkId, is_data: bool) -> bool {
        let Some(link) = self.links.get_mut(&id) else {
            return false;
        };
        link.last_heard = now.into();
        if let Some(replacement) = &mut link.replacement {
            replacement.is_busy |= is_data;
            replacement.is_in_doubt = false;
            self.due = self.due.min(link.deadline());
        }
        true
    }
}
