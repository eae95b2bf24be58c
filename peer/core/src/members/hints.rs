//! Removes a crashed member sooner, if both a tracker and a neighbour say that it is gone.
//!
//! A *hint* is a tracker's claim that a member is gone. A *report* is a neighbour's claim that its
//! link to the member has broken. A reported member is removed unless it *refutes* the report in
//! time, by signing a record with a higher *incarnation* (version number). A hint shortens that
//! time.

use easypeers_proto::PeerId;
use easypeers_proto::wire::frame::{self, Frame};

use super::Members;
use crate::liveness::Life;
use crate::time::Mono;

impl Members {
    /// Notes a tracker's hint about a member. Returns `false` if the hint is ignored.
    pub(crate) fn note_hint(&mut self, now: Mono, address: PeerId) -> bool {
        let now = self.clock.read(now);
        self.list.hint(now, address)
    }

    /// Discards the hint about a member, so that it again has the usual time to refute a report.
    pub(crate) fn void_hint(&mut self, address: PeerId) {
        if let Some(entry) = self.list.get_mut(address) {
            entry.life.void_hint();
        }
    }

    pub(crate) fn void_all_hints(&mut self) {
        self.list.void_all_hints();
    }

    /// Whether a listed member has shown no sign of life since a tracker's hint.
    pub(crate) fn is_hinted(&self, address: PeerId) -> bool {
        (self.list.get(address)).is_some_and(|entry| entry.is_listed() && entry.life.is_hinted())
    }

    /// Reports a member ourselves, even if it is a neighbour whose link is still up.
    pub(crate) fn report_member(&mut self, now: Mono, address: PeerId) {
        let now = self.clock.read(now);
        if let Some(incarnation) = self.get(address).map(|record| record.incarnation()) {
            self.report(now, None, address, incarnation);
        }
    }

    /// The liveness of a member, and the time on the clock by which its deadlines run.
    pub(crate) fn life(&mut self, now: Mono, address: PeerId) -> (Life, Mono) {
        let life = self.list.get(address).map_or(Life::NEW, |entry| entry.life);
        (life, self.clock.read(now))
    }

    /// The frame that tells a neighbour that it has been removed as crashed.
    pub(crate) fn removal_notice() -> Frame {
        Frame::Members(frame::Members {
            is_news: true,
            is_removal_notice: true,
            ..frame::Members::default()
        })
    }

    /// Whether a member was reported or removed after a tracker's hint.
    pub(crate) fn has_crashed(&self, address: PeerId) -> bool {
        (self.list.get(address)).is_some_and(|entry| entry.life.has_crashed())
    }
}
