//! Tracks the broadcasts that neighbours have announced and we lack, and pulls them.
//!
//! To *announce* a broadcast is to send only its id, and to *pull* it is to request the whole
//! message. The neighbours that have announced a message are its *sources*.
//!
//! An announced message is usually already being pushed to us along the room's spanning tree, so it
//! is pulled only after a timeout. A message that nobody will push is pulled at once. If a pull is
//! not answered, we try the next neighbour that announced the message. Each neighbour has a *quota*
//! of messages for which it may be the first source, which bounds the memory that invented ids can
//! take.
//!
//! A SUMMARY frame gives only the prefix of an id. Such a message is stored under its prefix,
//! padded to the length of an id.

use std::time::Duration;

use easypeers_proto::MessageId;
use easypeers_proto::wire::frame::{MAX_MESSAGES, Prefix, Pull, Summary};

use super::{Output, send};
use crate::budget::MISSING;
use crate::map::Map;
use crate::message::{LinkId, prefix_of};
use crate::time::Mono;

/// The most prefixes for which one neighbour may be the first source. Its cache cannot hold more
/// messages.
const MAX_PREFIXES_PER_LINK: usize = super::cache::MAX_ENTRIES as usize;

/// The most announcers that are remembered for each message.
const MAX_SOURCES: usize = 8;

/// How long an entry is kept after its last pull has timed out, so that a slow answer still counts
/// as requested.
const SLOW_ANSWER_GRACE: Duration = Duration::from_secs(5);

/// A gap in an author's sequence makes us pull all announced messages at once. This is the shortest
/// time between two such pulls, because they also duplicate the messages that are in flight.
const MIN_GAP_PULL_INTERVAL: Duration = Duration::from_secs(2);

/// The id under which a message is stored if only its prefix is known.
pub(super) fn padded([a, b, c, d]: Prefix) -> MessageId {
    let mut id = [0xff; 20];
    [id[0], id[1], id[2], id[3]] = [a, b, c, d];
    MessageId::new(id)
}

fn prefix_key(id: &MessageId) -> MessageId {
    padded(prefix_of(id.as_bytes()))
}

#[derive(Debug)]
struct Entry {
    /// The neighbours that announced the message, in the order in which we pull from them.
    sources: Vec<LinkId>,
    /// How many of the sources we have pulled from.
    tried: usize,
    /// When the message was announced, or `None` if we expect no push. It is `Some(Mono::ZERO)` if
    /// `hurry` has cut the wait short.
    awaited: Option<Mono>,
    /// When to pull from the next source or, if none is left, to forget the message.
    next: Mono,
}

/// How long we wait for an announced message to be pushed, and for a pull to be answered.
#[derive(Debug, Clone, Copy)]
pub(super) struct Timeouts {
    pub(super) push: Duration,
    pub(super) pull: Duration,
}

#[derive(Debug, Default)]
pub(super) struct Missing {
    entries: Map<MessageId, Entry>,
    /// A lower bound for the deadlines of all entries.
    due: Mono,
    /// The earliest time at which another gap may make us pull everything at once.
    next_gap: Mono,
}

impl Missing {
    /// Asserts that the table is within its limits.
    #[cfg(any(test, fuzzing, debug_assertions))]
    pub(super) fn check(&self, neighbors: &crate::neighbors::Neighbors) {
        let most = neighbors
            .count()
            .saturating_mul(MISSING.per_link + MAX_PREFIXES_PER_LINK);
        assert!(self.entries.len() <= most, "missing messages");
        assert!(self.entries.values().all(|entry| self.due <= entry.next));
    }

    pub(super) fn deadline(&self) -> Option<Mono> {
        (!self.entries.is_empty()).then_some(self.due)
    }

    /// The entries for a message. There may be two: one under its id and one under its prefix.
    fn find(&self, id: &MessageId) -> impl Iterator<Item = &Entry> {
        let both = [self.entries.get(id), self.entries.get(&prefix_key(id))];
        both.into_iter().flatten()
    }

    pub(super) fn has(&self, id: &MessageId) -> bool {
        self.find(id).next().is_some()
    }

    /// Whether a neighbour other than `not` has announced this message.
    pub(super) fn is_announced(&self, id: &MessageId, not: LinkId) -> bool {
        (self.find(id).flat_map(|entry| &entry.sources)).any(|source| *source != not)
    }

    /// Whether we expected this message to come along the tree.
    pub(super) fn is_awaited(&self, id: &MessageId) -> bool {
        self.find(id).any(|entry| entry.awaited.is_some())
    }

    /// Whether we expected this message along the tree, and [`hurry`](Self::hurry) did not cut the
    /// wait short.
    pub(super) fn is_overdue(&self, id: &MessageId) -> bool {
        self.find(id).any(|entry| entry.awaited > Some(Mono::ZERO))
    }

    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }

    /// Stops tracking a message that has arrived or is unacceptable. Returns the neighbours that
    /// announced it.
    pub(super) fn remove(&mut self, id: &MessageId) -> Vec<LinkId> {
        let both = [*id, prefix_key(id)].map(|id| self.entries.remove(&id));
        let found = both.into_iter().flatten();
        found.flat_map(|entry| entry.sources).collect()
    }

    pub(super) fn forget_link(&mut self, link: LinkId) {
        self.entries.retain(|_, entry| {
            if let Some(at) = entry.sources.iter().position(|source| *source == link) {
                entry.sources.remove(at);
                entry.tried = entry.tried.saturating_sub(usize::from(at < entry.tried));
            }
            !entry.sources.is_empty()
        });
        // An entry now counts against the quota of its next source, and is dropped if that is used
        // up.
        let mut counts: Map<LinkId, [usize; 2]> = Map::default();
        self.entries.retain(|id, entry| {
            let first = entry.sources.first();
            let quota = first.and_then(|link| counts.get_or_insert_with(*link, || LINK_QUOTA));
            quota.is_some_and(|quota| take_quota(quota, id))
        });
    }

    /// Records that a neighbour has these messages. Returns how many were ignored because of its
    /// quota.
    ///
    /// With `may_come`, the tree may still bring the messages, so they are pulled later. Otherwise
    /// they are pulled at once.
    pub(super) fn add(
        &mut self,
        now: Mono,
        (link, timeouts): (LinkId, Timeouts),
        ids: Vec<MessageId>,
        may_come: bool,
        out: &mut Vec<Output>,
    ) -> u64 {
        if ids.is_empty() {
            return 0;
        }
        let (mut quota, mut refused, mut pulls) = (LINK_QUOTA, 0u64, Vec::new());
        for (id, entry) in self.entries.iter() {
            if entry.sources.first() == Some(&link) {
                take_quota(&mut quota, id);
            }
        }
        let next = now
            + if may_come {
                timeouts.push
            } else {
                timeouts.pull
            };
        self.due = self.deadline().map_or(next, |due| due.min(next));
        for id in ids {
            if !self.entries.contains_key(&id) && !take_quota(&mut quota, &id) {
                refused = refused.saturating_add(1);
                continue;
            }
            let new = || Entry {
                sources: Vec::new(),
                tried: 0,
                awaited: may_come.then_some(now),
                next,
            };
            let Some(entry) = self.entries.get_or_insert_with(id, new) else {
                continue;
            };
            // No source is waiting for its turn, because the entry is new or all have been tried.
            let is_idle = entry.tried >= entry.sources.len();
            if entry.sources.len() < MAX_SOURCES && !entry.sources.contains(&link) {
                entry.sources.push(link);
            }
            if is_idle && !may_come {
                entry.tried = entry.sources.len();
                entry.next = next + SLOW_ANSWER_GRACE;
                pulls.push(id);
            } else if is_idle && entry.tried < entry.sources.len() {
                entry.next = entry.next.min(next);
            }
        }
        pull(link, &pulls, out);
        refused
    }

    /// Makes the first pull due now for every message that one of the selected neighbours has
    /// announced.
    pub(super) fn hurry(&mut self, now: Mono, is_selected: impl Fn(LinkId) -> bool) {
        for entry in self.entries.values_mut().filter(|entry| entry.tried == 0) {
            if let Some(at) = entry.sources.iter().position(|source| is_selected(*source)) {
                entry.sources.swap(0, at);
                entry.awaited = entry.awaited.map(|_| Mono::ZERO);
                entry.next = now;
                self.due = self.due.min(now);
            }
        }
    }

    /// Stops waiting for pushes, because a gap in an author's sequence shows that the tree has lost
    /// a message.
    pub(super) fn on_gap(&mut self, now: Mono) {
        if now >= self.next_gap {
            self.next_gap = now + MIN_GAP_PULL_INTERVAL;
            self.hurry(now, |_| true);
        }
    }

    /// Pulls each overdue message from its next source, and forgets the messages that have none
    /// left.
    pub(super) fn pull_overdue(
        &mut self,
        now: Mono,
        timeouts: impl Fn(LinkId) -> Timeouts,
        out: &mut Vec<Output>,
    ) {
        if self.deadline().is_none_or(|due| now < due) {
            return;
        }
        let mut pulls: Map<LinkId, (Vec<MessageId>, Vec<Prefix>)> = Map::default();
        self.entries.retain(|id, entry| {
            let Some(link) = entry.sources.get(entry.tried).filter(|_| entry.next <= now) else {
                return now < entry.next;
            };
            let timeouts = timeouts(*link);
            // The timeout may have grown: if we have become overloaded, the message may be waiting
            // to be read.
            if let Some(since) = entry.awaited.filter(|_| entry.tried == 0)
                && now < since + timeouts.push
            {
                entry.next = since + timeouts.push;
                return true;
            }
            match pulls.get_or_insert_with(*link, Default::default) {
                Some((_, prefixes)) if *id == prefix_key(id) => {
                    prefixes.push(prefix_of(id.as_bytes()))
                }
                Some((ids, _)) => ids.push(*id),
                None => {}
            }
            entry.tried = entry.tried.saturating_add(1);
            let is_last = entry.tried >= entry.sources.len();
            entry.next = now
                + timeouts.pull
                + if is_last {
                    SLOW_ANSWER_GRACE
                } else {
                    Duration::ZERO
                };
            true
        });
        let next = self.entries.values().map(|entry| entry.next);
        self.due = next.min().unwrap_or_default();
        for (link, (ids, prefixes)) in pulls.iter() {
            pull(*link, ids, out);
            for ids in prefixes.chunks(Summary::MAX_IDS).map(<[_]>::to_vec) {
                out.push(send(*link, Summary::new(ids, true)));
            }
        }
    }
}

fn pull(link: LinkId, ids: &[MessageId], out: &mut Vec<Output>) {
    for ids in ids.chunks(MAX_MESSAGES).map(<[_]>::to_vec) {
        out.push(send(link, Pull { ids }));
    }
}

/// The most ids and the most prefixes for which one neighbour may be the first source.
const LINK_QUOTA: [usize; 2] = [MISSING.per_link, MAX_PREFIXES_PER_LINK];

/// Takes one from the quota of ids or of prefixes, whichever applies. Returns `false` if that quota
/// is used up.
fn take_quota([ids, prefixes]: &mut [usize; 2], id: &MessageId) -> bool {
    let quota = if *id == prefix_key(id) { prefixes } else { ids };
    quota.checked_sub(1).map(|left| *quota = left).is_some()
}

#[cfg(test)]
mod tests {
    use easypeers_proto::wire::frame::Frame;

    use super::*;

    const TIMEOUTS: Timeouts = Timeouts {
        push: Duration::from_secs(1),
        pull: Duration::from_secs(1),
    };

    fn ids(range: std::ops::Range<u32>, is_short: bool) -> Vec<MessageId> {
        let id = |at: u32| {
            let mut bytes = *padded(at.to_be_bytes()).as_bytes();
            bytes[19] -= u8::from(!is_short);
            MessageId::new(bytes)
        };
        range.map(id).collect()
    }

    #[test]
    fn what_does_not_come_is_asked_for_at_each_neighbour_that_has_it() {
        let (mut missing, mut out) = (Missing::default(), Vec::new());
        let id = MessageId::new([7; 20]);
        for link in [1, 2, 3].map(LinkId) {
            assert_eq!(
                missing.add(Mono::ZERO, (link, TIMEOUTS), vec![id], true, &mut out),
                0
            );
        }
        assert!(out.is_empty() && missing.has(&id) && missing.is_awaited(&id));
        while let Some(due) = missing.deadline() {
            missing.pull_overdue(due, |_| TIMEOUTS, &mut out);
        }
        let tried = out.iter().map(|output| match output {
            Output::Send {
                links,
                frame: Frame::Pull(_),
                ..
            } => links[0].0,
            other => panic!("{other:?}"),
        });
        assert_eq!(tried.collect::<Vec<_>>(), [1, 2, 3]);
        assert!(!missing.has(&id), "given up");
    }

    #[test]
    fn a_message_ends_the_wait_for_its_prefix() {
        let mut missing = Missing::default();
        missing.add(
            Mono::ZERO,
            (LinkId(1), TIMEOUTS),
            vec![padded([7; 4])],
            true,
            &mut Vec::new(),
        );
        assert_eq!(missing.remove(&MessageId::new([7; 20])), [LinkId(1)]);
        assert_eq!(missing.deadline(), None);
    }

    #[test]
    fn who_announces_too_much_leaves_space_for_the_others() {
        for is_short in [false, true] {
            let mut missing = Missing::default();
            let mut announce = |link, range| {
                let from = (LinkId(link), TIMEOUTS);
                missing.add(
                    Mono::ZERO,
                    from,
                    ids(range, is_short),
                    true,
                    &mut Vec::new(),
                )
            };
            assert!(announce(1, 0..5000) > 0);
            assert_eq!(announce(2, 5000..5064), 0);
            missing.forget_link(LinkId(1));
            assert_eq!(missing.entries.len(), 64);
        }
    }
}
