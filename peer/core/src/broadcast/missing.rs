//! Broadcasts that neighbours have and we do not, and whom to ask for them.
//!
//! An announced message is most likely on its way along the tree, so it is asked for only after a while. One that nobody will
//! send unasked is pulled at once. If an answer does not come, the next neighbour that has the message is asked.
//!
//! A message of a summary is known by its prefix alone. Its key here is that prefix, padded to the length of an id.

use std::time::Duration;

use easypeers_proto::MessageId;
use easypeers_proto::wire::frame::{MAX_MESSAGES, Prefix, Pull, Summary};

use super::{Additions, Output, send};
use crate::budget::MISSING;
use crate::map::Map;
use crate::message::{LinkId, prefix_of};
use crate::time::Mono;

/// Prefixes that one neighbour may be the first to announce: as many as it keeps messages.
const PREFIXES: usize = super::cache::MESSAGES as usize;

/// Neighbours remembered for each message.
const SOURCES: usize = 8;

/// How long we remember who announced a message, after the last of them was asked.
const ASKED: Duration = Duration::from_secs(5);

/// How often a gap ends the waiting. Each time, messages that are on their way are pulled too.
const GAPS: Duration = Duration::from_secs(2);

pub(super) fn padded([a, b, c, d]: Prefix) -> MessageId {
    let mut id = [0xff; 20];
    [id[0], id[1], id[2], id[3]] = [a, b, c, d];
    MessageId::new(id)
}

fn shortened(id: &MessageId) -> MessageId {
    padded(prefix_of(id.as_bytes()))
}

#[derive(Debug)]
struct Entry {
    /// The neighbours that have it, in the order of being asked.
    sources: Vec<LinkId>,
    /// How many of them were asked.
    asked: usize,
    /// When it was announced, if it was to come unasked.
    awaited: Option<Mono>,
    next: Mono,
}

/// How long a neighbour's message may take to come unasked, and how long after a question.
#[derive(Debug, Clone, Copy)]
pub(super) struct Patience {
    pub(super) unasked: Duration,
    pub(super) asked: Duration,
}

#[derive(Debug, Default)]
pub(super) struct Missing {
    entries: Map<MessageId, Entry>,
    /// No entry is due before this. May be too early, never too late.
    due: Mono,
    next_gap: Mono,
}

impl Missing {
    /// Asserts the caps of its table.
    #[cfg(any(test, fuzzing, debug_assertions))]
    pub(super) fn check(&self, neighbors: &crate::neighbors::Neighbors) {
        let most = neighbors
            .count()
            .saturating_mul(MISSING.per_link + PREFIXES);
        assert!(self.entries.len() <= most, "missing messages");
        assert!(self.entries.values().all(|it| self.due <= it.next));
    }

    pub(super) fn deadline(&self) -> Option<Mono> {
        (!self.entries.is_empty()).then_some(self.due)
    }

    fn find(&self, id: &MessageId) -> impl Iterator<Item = &Entry> {
        let both = [self.entries.get(id), self.entries.get(&shortened(id))];
        both.into_iter().flatten()
    }

    pub(super) fn has(&self, id: &MessageId) -> bool {
        self.find(id).next().is_some()
    }

    /// Whether another neighbour has announced this message.
    pub(super) fn is_announced(&self, id: &MessageId, not: LinkId) -> bool {
        (self.find(id).flat_map(|it| &it.sources)).any(|source| *source != not)
    }

    /// Whether a message was announced to come along the tree.
    pub(super) fn is_awaited(&self, id: &MessageId) -> bool {
        self.find(id).any(|it| it.awaited.is_some())
    }

    /// Whether a message was given the whole time to come along the tree. That is not so while the tree changes.
    pub(super) fn is_overdue(&self, id: &MessageId) -> bool {
        self.find(id).any(|it| it.awaited > Some(Mono::ZERO))
    }

    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }

    /// A message is here, or would not be accepted. Returns the neighbours that have announced it.
    pub(super) fn remove(&mut self, id: &MessageId) -> Vec<LinkId> {
        let both = [*id, shortened(id)].map(|id| self.entries.remove(&id));
        let found = both.into_iter().flatten();
        found.flat_map(|it| it.sources).collect()
    }

    pub(super) fn forget_link(&mut self, link: LinkId) {
        self.entries.retain(|_, entry| {
            if let Some(at) = entry.sources.iter().position(|source| *source == link) {
                entry.sources.remove(at);
                entry.asked = entry.asked.saturating_sub(usize::from(at < entry.asked));
            }
            !entry.sources.is_empty()
        });
        // The next neighbour that has a message is the first one now, if it has room.
        let mut counts: Map<LinkId, [usize; 2]> = Map::default();
        self.entries.retain(|id, entry| {
            let first = entry.sources.first();
            let room = first.and_then(|it| counts.get_or_insert_with(*it, || ROOM));
            room.is_some_and(|room| take_room(room, id))
        });
    }

    /// A neighbour has these messages. Those that `may_come` unasked are asked for later, and others at once. Returns how many
    /// there is no room for.
    pub(super) fn add(
        &mut self,
        now: Mono,
        (link, patience): (LinkId, Patience),
        ids: Vec<MessageId>,
        may_come: bool,
        out: &mut Vec<Output>,
    ) -> u64 {
        if ids.is_empty() {
            return 0;
        }
        let (mut room, mut refused, mut pulls) = (ROOM, 0u64, Vec::new());
        for (id, entry) in self.entries.iter() {
            if entry.sources.first() == Some(&link) {
                take_room(&mut room, id);
            }
        }
        let next = now
            + if may_come {
                patience.unasked
            } else {
                patience.asked
            };
        self.due = self.deadline().map_or(next, |due| due.min(next));
        for id in ids {
            if !self.entries.contains_key(&id) && !take_room(&mut room, &id) {
                refused = refused.saturating_add(1);
                continue;
            }
            let new = || Entry {
                sources: Vec::new(),
                asked: 0,
                awaited: may_come.then_some(now),
                next,
            };
            let Some(entry) = self.entries.get_or_insert_with(id, new) else {
                continue;
            };
            let is_idle = entry.asked >= entry.sources.len();
            if entry.sources.len() < SOURCES && !entry.sources.contains(&link) {
                entry.sources.push(link);
            }
            if is_idle && !may_come {
                (entry.asked, entry.next) = (entry.sources.len(), next + ASKED);
                pulls.push(id);
            } else if is_idle && entry.asked < entry.sources.len() {
                entry.next = entry.next.min(next);
            }
        }
        pull(link, &pulls, out);
        refused
    }

    /// Stops waiting for what these neighbours have announced.
    pub(super) fn hurry(&mut self, now: Mono, is_meant: impl Fn(LinkId) -> bool) {
        for entry in self.entries.values_mut().filter(|it| it.asked == 0) {
            if let Some(at) = entry.sources.iter().position(|source| is_meant(*source)) {
                entry.sources.swap(0, at);
                entry.awaited = entry.awaited.map(|_| Mono::ZERO);
                (entry.next, self.due) = (now, self.due.min(now));
            }
        }
    }

    /// A gap in an author's order shows that the tree has lost something.
    pub(super) fn on_gap(&mut self, now: Mono) {
        if now >= self.next_gap {
            self.next_gap = now + GAPS;
            self.hurry(now, |_| true);
        }
    }

    /// Asks for what has not come.
    pub(super) fn ask(
        &mut self,
        now: Mono,
        patience: impl Fn(LinkId) -> Patience,
        out: &mut Vec<Output>,
        additions: &mut Additions,
    ) {
        if self.deadline().is_none_or(|due| now < due) {
            return;
        }
        let mut questions: Map<LinkId, (Vec<MessageId>, Vec<Prefix>)> = Map::default();
        self.entries.retain(|id, entry| {
            let Some(link) = entry.sources.get(entry.asked).filter(|_| entry.next <= now) else {
                return now < entry.next;
            };
            let patience = patience(*link);
            // We may have stalled since, and have more to read.
            if let Some(since) = entry.awaited.filter(|_| entry.asked == 0)
                && now < since + patience.unasked
            {
                entry.next = since + patience.unasked;
                return true;
            }
            match questions.get_or_insert_with(*link, Default::default) {
                Some((_, prefixes)) if *id == shortened(id) => {
                    prefixes.push(prefix_of(id.as_bytes()))
                }
                Some((ids, _)) => ids.push(*id),
                None => {}
            }
            entry.asked = entry.asked.saturating_add(1);
            let is_last = entry.asked >= entry.sources.len();
            entry.next = now + patience.asked + if is_last { ASKED } else { Duration::ZERO };
            true
        });
        let next = self.entries.values().map(|entry| entry.next);
        self.due = next.min().unwrap_or_default();
        for (link, (ids, prefixes)) in questions.iter() {
            pull(*link, ids, out);
            for ids in prefixes.chunks(Summary::MAX_IDS).map(<[_]>::to_vec) {
                additions.push((vec![*link], Summary::new(ids, true).into()));
            }
        }
    }
}

fn pull(link: LinkId, ids: &[MessageId], out: &mut Vec<Output>) {
    for ids in ids.chunks(MAX_MESSAGES).map(<[_]>::to_vec) {
        out.push(send(link, Pull { ids }));
    }
}

/// How many ids and how many prefixes one neighbour may be the first to announce.
const ROOM: [usize; 2] = [MISSING.per_link, PREFIXES];

fn take_room([ids, prefixes]: &mut [usize; 2], id: &MessageId) -> bool {
    let room = if *id == shortened(id) { prefixes } else { ids };
    room.checked_sub(1).map(|left| *room = left).is_some()
}

#[cfg(test)]
mod tests {
    use easypeers_proto::wire::frame::Frame;

    use super::*;

    const PATIENCE: Patience = Patience {
        unasked: Duration::from_secs(1),
        asked: Duration::from_secs(1),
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
                missing.add(Mono::ZERO, (link, PATIENCE), vec![id], true, &mut out),
                0
            );
        }
        assert!(out.is_empty() && missing.has(&id) && missing.is_awaited(&id));
        while let Some(due) = missing.deadline() {
            missing.ask(due, |_| PATIENCE, &mut out, &mut Vec::new());
        }
        let asked = out.iter().map(|output| match output {
            Output::Send {
                links,
                frame: Frame::Pull(_),
                ..
            } => links[0].0,
            other => panic!("{other:?}"),
        });
        assert_eq!(asked.collect::<Vec<_>>(), [1, 2, 3]);
        assert!(!missing.has(&id), "given up");
    }

    #[test]
    fn a_message_ends_the_wait_for_its_prefix() {
        let mut missing = Missing::default();
        missing.add(
            Mono::ZERO,
            (LinkId(1), PATIENCE),
            vec![padded([7; 4])],
            true,
            &mut Vec::new(),
        );
        assert_eq!(missing.remove(&MessageId::new([7; 20])), [LinkId(1)]);
        assert_eq!(missing.deadline(), None);
    }

    #[test]
    fn who_announces_too_much_leaves_room_for_the_others() {
        for is_short in [false, true] {
            let mut missing = Missing::default();
            let mut announce = |link, range| {
                let from = (LinkId(link), PATIENCE);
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
