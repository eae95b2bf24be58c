//! Links that the driver can replace by another link to the same peer, for example through a tracker.
//!
//! Such a link has a *rank*, which both ends know. Of two links to one peer, the one with the higher
//! rank stays. The driver starts to make a successor as soon as a link is *in doubt*, which is some
//! seconds before the probes give the link up. If the successor is there in time, the peer never
//! stops being a neighbour.

use std::time::Duration;

use super::{Link, Neighbors, PROBE_AFTER_SILENCE, PROBE_TIMEOUT_BOUNDS};
use crate::message::LinkId;
use crate::time::{Mono, Short};

/// The rank of a link that cannot be replaced, which is also the rank of a first WebRTC link.
const DEFAULT_RANK: u32 = 1;

/// Silence after which a link that was bringing data is probed.
///
/// A successor needs both ends. The sending end may notice a failure at any moment, so the receiving
/// end must not wait for the usual idle time.
const BUSY_PROBE_AFTER_SILENCE: Duration = Duration::from_millis(1500);

/// The offerer of a link through a tracker probes sooner than the other end, by a round trip and the
/// first of these times, up to the second. Otherwise both ends would probe at the same moment, and the
/// tracker would carry twice as much.
const PROBE_HEAD_START_BOUNDS: (Duration, Duration) =
    (Duration::from_millis(100), Duration::from_secs(1));

/// For this long after a tracker has said that it slows a link down, silence means nothing. The
/// tracker repeats that every five seconds, and may be a second late.
const THROTTLE_GRACE: Duration = Duration::from_secs(7);

/// What is known of a link that can be replaced.
#[derive(Debug, Clone, Copy)]
pub(super) struct Succession {
    rank: u32,
    /// The link has brought data since it last answered a probe of ours.
    pub(super) is_busy: bool,
    pub(super) is_in_doubt: bool,
    /// The tracker that carries the link has asked both ends to pause their bulk data.
    is_paused: bool,
    /// No probe is due or overdue before this time.
    pub(super) excused_until: Option<Short>,
}

impl Link {
    pub(super) fn rank(&self) -> u32 {
        self.succession.map_or(DEFAULT_RANK, |it| it.rank)
    }

    /// Whether a tracker carries it, whose operator pays for every byte. Those links have even ranks.
    pub(crate) fn is_through_tracker(&self) -> bool {
        self.rank().is_multiple_of(2)
    }

    pub(crate) fn is_paused(&self) -> bool {
        self.succession.is_some_and(|it| it.is_paused)
    }

    /// The silence after which it is probed.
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

    /// Whether the link is probed early. A paused one is not, because its tracker has few bytes left.
    pub(super) fn is_busy(&self) -> bool {
        self.succession.is_some_and(|it| it.is_busy) && !self.is_paused()
    }

    /// A probe has gone unanswered for this long. That raises doubt unless the path is known to be slow.
    pub(super) fn note_unanswered(&mut self, waited: Duration) {
        let expected = self.rtt().map_or(2 * PROBE_TIMEOUT_BOUNDS.1, |rtt| 2 * rtt);
        if let Some(succession) = &mut self.succession {
            succession.is_in_doubt |= waited >= expected;
        }
    }
}

impl Neighbors {
    /// The link that is admitted next can be replaced, and has this rank.
    pub(crate) const fn set_next_rank(&mut self, rank: u32) {
        self.next_succession = Some(Succession {
            rank,
            is_busy: false,
            is_in_doubt: false,
            is_paused: false,
            excused_until: None,
        });
    }

    /// Whether any link to a member does not go through a tracker.
    pub(crate) fn has_direct_link(&self) -> bool {
        self.mesh_links().any(|(_, it)| !it.is_through_tracker())
    }

    fn succession(&mut self, id: LinkId) -> Option<&mut Succession> {
        self.links.get_mut(&id)?.succession.as_mut()
    }

    /// The tracker that carries this link holds bytes of it back, which may be a probe or its answer.
    pub(crate) fn note_throttled(&mut self, now: Mono, id: LinkId) {
        self.note_heard(now, id, false);
        if let Some(succession) = self.succession(id) {
            succession.excused_until = Some((now + THROTTLE_GRACE).into());
        }
    }

    pub(crate) fn set_paused(&mut self, id: LinkId, is_paused: bool) {
        if let Some(succession) = self.succession(id) {
            succession.is_paused = is_paused;
            self.wake_for(id);
        }
    }

    pub(crate) fn is_in_doubt(&self, id: LinkId) -> bool {
        let succession = self.links.get(&id).and_then(|link| link.succession);
        succession.is_some_and(|it| it.is_in_doubt)
    }

    /// Whether a link is about to replace another one, and so takes no place of its own.
    pub(super) fn is_successor(&self, link: &Link) -> bool {
        let is_rival = |other: &Link| other.peer == link.peer && other.up_since.is_some();
        link.succession.is_some() && link.up_since.is_none() && self.links.values().any(is_rival)
    }

    /// Something arrived on this link. `is_data` is false for the mesh's own upkeep, which would otherwise be followed by a probe each time.
    pub(crate) fn note_heard(&mut self, now: Mono, id: LinkId, is_data: bool) -> bool {
        let Some(link) = self.links.get_mut(&id) else {
            return false;
        };
        link.last_heard = now.into();
        if let Some(succession) = &mut link.succession {
            succession.is_busy |= is_data;
            succession.is_in_doubt = false;
            self.due = self.due.min(link.deadline());
        }
        true
    }
}
