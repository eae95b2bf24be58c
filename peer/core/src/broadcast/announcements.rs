//! The ids of broadcasts that neighbours are not sent in whole, gathered into IHAVE and SUMMARY.
//!
//! The links take turns with their summaries. So a member sends about four a second in a busy room and one in a quiet room, and
//! gets about as many.

use std::time::Duration;

use easypeers_proto::MessageId;
use easypeers_proto::wire::frame::{IHave, MAX_MESSAGES, Prefix, Summary};

use super::{Additions, Output, send};
use crate::map::Map;
use crate::message::{LinkId, prefix_of};
use crate::time::Mono;

/// How long ids are gathered for an IHAVE, and for one that only repairs.
const GATHER: Duration = Duration::from_millis(20);
const GATHER_MUTED: Duration = Duration::from_millis(500);

/// The time between two summaries, and the longest that one waits for its turn.
const TURN: Duration = Duration::from_millis(250);
const LONGEST: Duration = Duration::from_millis(1500);

/// The longest that a summary of a quiet room is gathered. It arrives before the link's probe is due, and takes its place.
const GATHER_QUIET: Duration = Duration::from_secs(4);

/// After a sign of a broken tree, summaries go out as quickly as an IHAVE for this long.
const HURRY_TIME: Duration = Duration::from_millis(500);

/// That happens no more often than this, because any neighbour can give such a sign.
const MIN_HURRY_INTERVAL: Duration = Duration::from_secs(5);

/// How a message is announced.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Announced {
    /// By its id, soon.
    Lazy,
    /// By its id. The neighbour has muted the author.
    Muted,
    /// By its id. We had missed it, and a neighbour that misses it too is to pull it at once.
    Missed,
    /// In a summary.
    Busy,
    /// In a summary that waits longer, because the room is quiet.
    Quiet,
    /// In a summary that waits as long as it may, because the room is quiet and a tracker carries the link.
    ThroughTracker,
}

/// What waits for one link.
#[derive(Debug, Default)]
struct Waiting {
    ids: Vec<MessageId>,
    pulls: Vec<MessageId>,
    prefixes: Vec<Prefix>,
    due: Mono,
}

#[derive(Debug, Default)]
pub(super) struct Announcements {
    links: Map<LinkId, Waiting>,
    /// The last turn that a summary was given.
    turn: Mono,
    /// When [`hurry`](Self::hurry) last took effect.
    hurried: Option<Mono>,
}

impl Announcements {
    /// Asserts the cap of its table.
    #[cfg(any(test, fuzzing, debug_assertions))]
    pub(super) fn check(&self, neighbors: &crate::neighbors::Neighbors) {
        assert!(neighbors.have(self.links.keys()), "announcements");
    }

    pub(super) fn deadline(&self) -> Option<Mono> {
        self.links.values().map(|waiting| waiting.due).min()
    }

    pub(super) fn forget_link(&mut self, link: LinkId) {
        self.links.remove(&link);
    }

    /// The tree seems to be broken nearby, so other neighbours may lack messages too. They should hear of them now.
    pub(super) fn hurry(&mut self, now: Mono) {
        if self.hurried.is_none_or(|at| now >= at + MIN_HURRY_INTERVAL) {
            (self.hurried, self.turn) = (Some(now), now);
            self.links
                .values_mut()
                .for_each(|it| it.due = it.due.min(now));
        }
    }

    pub(super) fn add(&mut self, now: Mono, link: LinkId, id: MessageId, how: Announced) {
        let new = || Waiting {
            due: Mono::MAX,
            ..Waiting::default()
        };
        let Some(waiting) = self.links.get_or_insert_with(link, new) else {
            return;
        };
        match how {
            Announced::Lazy | Announced::Muted => waiting.ids.push(id),
            Announced::Missed => waiting.pulls.push(id),
            _ => waiting.prefixes.push(prefix_of(id.as_bytes())),
        }
        let is_full = waiting.ids.len().max(waiting.pulls.len()) >= MAX_MESSAGES
            || waiting.prefixes.len() >= Summary::MAX_IDS;
        let due = match how {
            _ if is_full => now,
            Announced::Lazy | Announced::Missed => now + GATHER,
            _ if self.hurried.is_some_and(|at| now < at + HURRY_TIME) => now + GATHER,
            Announced::Muted => now + GATHER_MUTED,
            Announced::ThroughTracker => now + GATHER_QUIET,
            _ if waiting.prefixes.len() > 1 => waiting.due,
            Announced::Quiet => {
                self.turn = (self.turn.max(now) + TURN * 4).min(now + GATHER_QUIET);
                self.turn
            }
            Announced::Busy => {
                self.turn = (self.turn.max(now) + TURN).min(now + LONGEST);
                self.turn
            }
        };
        waiting.due = waiting.due.min(due);
    }

    /// Sends what is due, and what waits for a link that `is_urgent`.
    pub(super) fn send(
        &mut self,
        now: Mono,
        is_urgent: impl Fn(LinkId) -> bool,
        out: &mut Vec<Output>,
        additions: &mut Additions,
    ) {
        self.links.retain(|link, waiting| {
            if now < waiting.due && !is_urgent(*link) {
                return true;
            }
            for (list, pull) in [(&waiting.ids, false), (&waiting.pulls, true)] {
                for ids in list.chunks(MAX_MESSAGES).map(<[_]>::to_vec) {
                    out.push(send(*link, IHave { ids, pull }));
                }
            }
            for ids in waiting.prefixes.chunks(Summary::MAX_IDS) {
                additions.push((vec![*link], Summary::new(ids.to_vec(), false).into()));
            }
            false
        });
    }
}
