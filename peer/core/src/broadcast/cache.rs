//! Stores recent broadcasts, so that neighbours can pull (request) the ones that they missed.
//!
//! Neighbours also compare their caches periodically by exchanging *digests*, which give the number
//! of messages in a window of time and a hash of their ids.

use std::cmp::Reverse;
use std::sync::Arc;
use std::time::Duration;

use easypeers_proto::MessageId;
use easypeers_proto::wire::frame::{MAX_MESSAGES, Missed};

use crate::expiring_map::ExpiringMap;
use crate::message::{LinkId, Signed, prefix};
use crate::time::Mono;

/// The limits of the cache. When one is reached, the oldest messages are evicted.
pub(super) const MAX_ENTRIES: u32 = 4096;
const MAX_BYTES: usize = 1 << 20;
pub(super) const MAX_AGE: Duration = Duration::from_secs(300);

#[derive(Debug)]
struct Entry {
    hops: u8,
    /// The link on which the message arrived, or `None` for our own.
    link: Option<LinkId>,
    /// A copy of the message's timestamp, so that a digest need not follow thousands of pointers.
    time_ms: u64,
    /// `None` after [`Cache::remove`].
    message: Option<Arc<Signed>>,
}

impl Entry {
    fn size(&self) -> usize {
        self.message
            .as_ref()
            .map_or(0, |message| message.bytes.len())
    }
}

/// The latest broadcasts.
#[derive(Debug)]
pub(super) struct Cache {
    entries: ExpiringMap<MessageId, Entry>,
    bytes: usize,
}

/// A window of time by the authors' clocks, in milliseconds since 1970. The end is excluded.
pub(super) type Span = (u64, u64);

impl Cache {
    pub(super) fn new() -> Self {
        Self {
            entries: ExpiringMap::new(MAX_ENTRIES, MAX_AGE),
            bytes: 0,
        }
    }

    /// Asserts that the cache is within its limits.
    #[cfg(any(test, fuzzing, debug_assertions))]
    pub(super) fn check(&self) {
        self.entries.check("kept messages");
        assert!(self.bytes <= MAX_BYTES, "bytes of kept messages");
    }

    pub(super) fn insert(
        &mut self,
        now: Mono,
        hops: u8,
        link: Option<LinkId>,
        message: &Arc<Signed>,
    ) {
        self.expire(now);
        self.remove(&message.id);
        let entry = Entry {
            hops,
            link,
            time_ms: message.time_ms,
            message: Some(Arc::clone(message)),
        };
        self.bytes = self.bytes.saturating_add(entry.size());
        while (self.entries.is_full() || self.bytes > MAX_BYTES)
            && let Some(oldest) = self.entries.pop_oldest()
        {
            self.bytes = self.bytes.saturating_sub(oldest.size());
        }
        self.entries.insert(now, message.id, entry);
    }

    pub(super) fn expire(&mut self, now: Mono) {
        while let Some(oldest) = self.entries.pop_expired(now) {
            self.bytes = self.bytes.saturating_sub(oldest.size());
        }
        self.entries.expire(now);
    }

    /// Drops a message that neighbours should no longer get.
    pub(super) fn remove(&mut self, id: &MessageId) {
        if let Some(entry) = self.entries.get_mut(id) {
            self.bytes = self.bytes.saturating_sub(entry.size());
            entry.message = None;
        }
    }

    /// The link on which a message arrived. `None` if the message is our own or has no entry.
    pub(super) fn link(&self, id: &MessageId) -> Option<LinkId> {
        self.entries.get(id)?.link
    }

    /// Returns the hop count with which a message arrived, and the message.
    pub(super) fn get(&self, id: &MessageId) -> Option<(u8, &Arc<Signed>)> {
        let entry = self.entries.get(id)?;
        Some((entry.hops, entry.message.as_ref()?))
    }

    /// The messages whose timestamps are `from_ms` or later.
    pub(super) fn since(&self, from_ms: u64) -> impl Iterator<Item = &Arc<Signed>> {
        let dated = (self.entries.values()).filter(move |entry| entry.time_ms >= from_ms);
        dated.filter_map(|entry| entry.message.as_ref())
    }

    /// If the cache is nearly full, returns a timestamp from its middle, at which a comparison
    /// should start. A neighbour is unlikely to have evicted any later message.
    pub(super) fn comparable_from_ms(&self) -> Option<u64> {
        let count = self.entries.values().count();
        let is_full = self.entries.is_full() || self.bytes > MAX_BYTES / 4 * 3;
        // Take the earliest of several timestamps, because an author's clock may be ahead.
        let middle = self.entries.values().skip(count / 2).take(count / 8);
        middle.map(|entry| entry.time_ms).min().filter(|_| is_full)
    }

    /// The ids of the earliest cached messages that fall into the gap that a neighbour has reported
    /// in an author's sequence. At most as many are returned as fit into one IHAVE, the frame that
    /// offers them to the neighbour.
    pub(super) fn missed(&self, gap: &Missed) -> Vec<MessageId> {
        let dated = (self.entries.values()).filter(|entry| entry.time_ms >= gap.from_ms);
        let mut found: Vec<(u64, MessageId)> = dated
            .filter_map(|entry| entry.message.as_ref())
            .filter(|message| (message.origin, message.epoch) == (gap.author, gap.epoch))
            .filter(|message| message.lane == gap.lane && message.is_ordered())
            .filter(|message| {
                gap.between.start < message.sequence && message.sequence < gap.between.end
            })
            .map(|message| (message.sequence, message.id))
            .collect();
        found.sort_unstable();
        found.iter().take(MAX_MESSAGES).map(|(_, id)| *id).collect()
    }

    /// The timestamps and ids of the messages in a window.
    fn within(&self, span: Span) -> impl Iterator<Item = (u64, MessageId)> {
        let times = span.0..span.1;
        (self.entries.iter())
            .filter(move |(_, entry)| entry.message.is_some() && times.contains(&entry.time_ms))
            .map(|(id, entry)| (entry.time_ms, *id))
    }

    /// Lists the latest `most` messages of a window. Also returns the part of the window that the
    /// list covers.
    pub(super) fn latest(&self, span: Span, most: usize) -> (Span, Vec<MessageId>) {
        let mut all: Vec<(u64, MessageId)> = self.within(span).collect();
        let mut start = span.0;
        if all.len() > most {
            all.sort_unstable_by_key(|(time, _)| Reverse(*time));
            // Cut between two timestamps, unless that would leave the list empty.
            let too_old = all.get(most).map_or(span.0, |(time, _)| *time);
            let listed = all.partition_point(|(time, _)| *time > too_old);
            start = too_old.saturating_add(u64::from(listed > 0));
            all.truncate(if listed > 0 { listed } else { most });
            // List the oldest first, because the neighbour pulls in this order.
            all.reverse();
        }
        let ids = all.into_iter().map(|(_, id)| id);
        ((start, span.1), ids.collect())
    }

    /// The number of messages in a window, and the XOR of the first 8 bytes of their ids.
    pub(super) fn fingerprint(&self, span: Span) -> (u32, u64) {
        self.within(span).fold((0, 0), |(count, hash), (_, id)| {
            (count.saturating_add(1), hash ^ prefix(&id))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::message;

    const ALWAYS: Span = (0, u64::MAX);

    #[test]
    fn a_message_that_is_kept_again_takes_its_space_once() {
        let mut cache = Cache::new();
        let message = message(1, 1000);
        for _ in 0..2000 {
            cache.insert(Mono::ZERO, 1, None, &message);
        }
        assert_eq!(cache.bytes, 1000);
        assert!(cache.get(&message.id).is_some());
    }

    #[test]
    fn the_oldest_messages_make_space() {
        let mut cache = Cache::new();
        let most = u64::from(MAX_ENTRIES);
        for at in 0..most + 10 {
            cache.insert(Mono::ZERO, 1, None, &message(at, 10));
        }
        assert_eq!(cache.fingerprint(ALWAYS).0, MAX_ENTRIES);
        assert!(cache.get(&message(9, 10).id).is_none());
        assert!(cache.get(&message(10, 10).id).is_some());
        for at in 0..20 {
            cache.insert(Mono::ZERO, 1, None, &message(2 * most + at, 100 << 10));
        }
        assert!(cache.bytes <= MAX_BYTES);
        cache.expire(MAX_AGE);
        assert_eq!((cache.fingerprint(ALWAYS).0, cache.bytes), (0, 0));
    }

    #[test]
    fn what_is_of_no_use_is_neither_sent_nor_compared() {
        let mut cache = Cache::new();
        let [useless, useful] = [1, 2].map(|at| message(at, 10));
        for message in [&useless, &useful] {
            cache.insert(Mono::ZERO, 1, None, message);
        }
        cache.remove(&useless.id);
        assert!(cache.get(&useless.id).is_none());
        assert_eq!(cache.latest(ALWAYS, 9), (ALWAYS, vec![useful.id]));
        assert_eq!(cache.bytes, useful.bytes.len());
    }

    #[test]
    fn a_long_window_is_listed_in_parts_the_latest_first() {
        let mut cache = Cache::new();
        // Three messages in each millisecond.
        for at in 0..30 {
            let mut message = message(at, 10);
            Arc::get_mut(&mut message).unwrap().time_ms = at / 3;
            cache.insert(Mono::ZERO, 1, None, &message);
        }
        let (mut rest, mut listed) = ((0, 100), Vec::new());
        while rest.0 < rest.1 {
            let (part, ids) = cache.latest(rest, 7);
            assert!(ids.len() <= 7 && part.1 == rest.1);
            listed.extend(ids);
            rest = (rest.0, part.0);
        }
        listed.sort_unstable();
        listed.dedup();
        assert_eq!(listed.len(), 30);
        let (part, ids) = cache.latest((0, 100), 2);
        assert_eq!((part, ids.len()), ((9, 100), 2), "more in one millisecond");
    }

    #[test]
    fn summaries_differ_where_messages_do() {
        let (mut ours, mut theirs) = (Cache::new(), Cache::new());
        for at in 0..10 {
            ours.insert(Mono::ZERO, 1, None, &message(at, 10));
            theirs.insert(Mono::ZERO, 1, None, &message(9 - at, 10));
        }
        assert_eq!(
            ours.fingerprint(ALWAYS),
            theirs.fingerprint(ALWAYS),
            "in any order"
        );
        theirs.insert(Mono::ZERO, 1, None, &message(10, 10));
        assert_ne!(ours.fingerprint(ALWAYS), theirs.fingerprint(ALWAYS));
        assert_eq!(ours.fingerprint((0, 0)), (0, 0));
    }
}
