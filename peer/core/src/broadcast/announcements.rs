//! Batches the ids of broadcasts that we announce to a neighbour into IHAVE and SUMMARY frames.
//!
//! To *announce* a broadcast is to tell a neighbour that we have it, so that the neighbour can
//! *pull* (request) it if no other copy arrives. An IHAVE lists full ids. A SUMMARY lists four-byte
//! prefixes, and waits longer so that it can collect more of them.
//!
//! Summaries are staggered across the links. A member therefore sends, and receives, about four a
//! second in a busy room and one a second in a quiet room.
//!
//! Broadcasts are normally *pushed* (sent unrequested) along a spanning tree. When that tree seems
//! to be broken, announcements are briefly sent without the long delays, so that neighbours recover
//! their losses quickly.

use std::time::Duration;

use easypeers_proto::MessageId;
use easypeers_proto::wire::frame::{IHave, MAX_MESSAGES, Prefix, Summary};

use super::{Output, send};
use crate::map::Map;
use crate::message::{LinkId, prefix_of};
use crate::time::Mono;

/// How long ids are collected for an IHAVE.
const IHAVE_DELAY: Duration = Duration::from_millis(20);

/// In a busy room, the time between two summaries on any links, and the longest that a summary is
/// delayed.
const SUMMARY_INTERVAL: Duration = Duration::from_millis(250);
const MAX_BUSY_SUMMARY_DELAY: Duration = Duration::from_millis(1500);

/// The longest that a summary is delayed in a quiet room. The summary still arrives before the
/// neighbour would probe the link for silence.
const MAX_QUIET_SUMMARY_DELAY: Duration = Duration::from_secs(4);

/// After a sign that the broadcast tree is broken, summaries are sent as quickly as an IHAVE for
/// this long.
const HURRY_TIME: Duration = Duration::from_millis(500);

/// The shortest time between two periods of `HURRY_TIME`. It is limited because any neighbour can
/// trigger such a period.
const MIN_HURRY_INTERVAL: Duration = Duration::from_secs(5);

/// How a message is announced.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Announced {
    /// In an IHAVE.
    Lazy,
    /// In an IHAVE that says to pull at once. We had missed the message ourselves, so no push will
    /// bring it.
    Missed,
    /// In a summary, at the pace of a busy room.
    Busy,
    /// In a summary that waits longer, because the room is quiet.
    Quiet,
    /// In a summary with the longest delay, because the room is quiet and a tracker carries the
    /// link.
    ThroughTracker,
}

/// The announcements that have not been sent along one link yet.
#[derive(Debug, Default)]
struct Batch {
    /// The ids for an ordinary IHAVE.
    ids: Vec<MessageId>,
    /// The ids for an IHAVE that says to pull at once.
    pulls: Vec<MessageId>,
    /// The prefixes for a SUMMARY.
    prefixes: Vec<Prefix>,
    due: Mono,
}

#[derive(Debug, Default)]
pub(super) struct Announcements {
    links: Map<LinkId, Batch>,
    /// The time for which the latest summary was scheduled.
    last_summary_due: Mono,
    /// When [`hurry`](Self::hurry) last took effect.
    hurried: Option<Mono>,
}

impl Announcements {
    /// Asserts that every batch belongs to an existing link.
    #[cfg(any(test, fuzzing, debug_assertions))]
    pub(super) fn check(&self, neighbors: &crate::neighbors::Neighbors) {
        assert!(neighbors.have(self.links.keys()), "announcements");
    }

    pub(super) fn deadline(&self) -> Option<Mono> {
        self.links.values().map(|batch| batch.due).min()
    }

    pub(super) fn forget_link(&mut self, link: LinkId) {
        self.links.remove(&link);
    }

    /// Makes all batches due now. The tree seems to be broken nearby, so other neighbours may lack
    /// messages too.
    pub(super) fn hurry(&mut self, now: Mono) {
        if self.hurried.is_none_or(|at| now >= at + MIN_HURRY_INTERVAL) {
            self.hurried = Some(now);
            self.last_summary_due = now;
            self.links
                .values_mut()
                .for_each(|link| link.due = link.due.min(now));
        }
    }

    /// Adds an id to the link's batch. The batch is due at the earliest time that any of its
    /// entries asks for, or at once if it fills a frame.
    pub(super) fn add(&mut self, now: Mono, link: LinkId, id: MessageId, how: Announced) {
        let new = || Batch {
            due: Mono::MAX,
            ..Batch::default()
        };
        let Some(batch) = self.links.get_or_insert_with(link, new) else {
            return;
        };
        match how {
            Announced::Lazy => batch.ids.push(id),
            Announced::Missed => batch.pulls.push(id),
            _ => batch.prefixes.push(prefix_of(id.as_bytes())),
        }
        let is_full = batch.ids.len().max(batch.pulls.len()) >= MAX_MESSAGES
            || batch.prefixes.len() >= Summary::MAX_IDS;
        let due = match how {
            _ if is_full => now,
            Announced::Lazy | Announced::Missed => now + IHAVE_DELAY,
            _ if self.hurried.is_some_and(|at| now < at + HURRY_TIME) => now + IHAVE_DELAY,
            Announced::ThroughTracker => now + MAX_QUIET_SUMMARY_DELAY,
            // An earlier prefix has already scheduled this link's summary.
            _ if batch.prefixes.len() > 1 => batch.due,
            Announced::Quiet => {
                self.last_summary_due = (self.last_summary_due.max(now) + SUMMARY_INTERVAL * 4)
                    .min(now + MAX_QUIET_SUMMARY_DELAY);
                self.last_summary_due
            }
            Announced::Busy => {
                self.last_summary_due = (self.last_summary_due.max(now) + SUMMARY_INTERVAL)
                    .min(now + MAX_BUSY_SUMMARY_DELAY);
                self.last_summary_due
            }
        };
        batch.due = batch.due.min(due);
    }

    /// Sends the batches that are due, and those of every link that `is_urgent`.
    pub(super) fn send(
        &mut self,
        now: Mono,
        is_urgent: impl Fn(LinkId) -> bool,
        out: &mut Vec<Output>,
    ) {
        self.links.retain(|link, batch| {
            if now < batch.due && !is_urgent(*link) {
                return true;
            }
            for (list, pull) in [(&batch.ids, false), (&batch.pulls, true)] {
                for ids in list.chunks(MAX_MESSAGES).map(<[_]>::to_vec) {
                    out.push(send(*link, IHave { ids, pull }));
                }
            }
            for ids in batch.prefixes.chunks(Summary::MAX_IDS) {
                out.push(send(*link, Summary::new(ids.to_vec(), false)));
            }
            false
        });
    }
}
