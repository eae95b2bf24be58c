//! Keeps large messages within a memory budget, and chooses which ones to evict for a new one.
//!
//! A large message is fetched in pieces, and is *incomplete* until all of them have arrived. A
//! *reader* is a neighbour that may fetch the message from us, and is *active* while it keeps
//! fetching pieces of any message. An active reader protects the message from eviction, unless it
//! has fallen too far behind. A message that does not fit waits in a queue.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::time::Duration;

use easypeers_proto::crypto::manifest::MAX_SIZE;
use easypeers_proto::{MessageId, PeerId};

use super::LargeMessages;
use super::message::{LargeMessage, READER_IDLE_TIMEOUT, SLOW_DOWNLOAD_MS};
use crate::broadcast::Output;
use crate::map::Map;
use crate::message::LinkId;
use crate::neighbors::Neighbors;
use crate::time::Mono;

/// The most bytes of large messages, complete or not, that are held at once. A browser tab has less
/// memory.
pub(super) const MEMORY_BUDGET: usize = if cfg!(target_family = "wasm") {
    32 << 20
} else {
    64 << 20
};

/// The most unfetched bytes that one slow reader can protect from eviction.
const MAX_READER_BACKLOG: usize = MEMORY_BUDGET / 2;

/// A reader that has completed a message within the first time also protects all messages up to the
/// second age. The fastest reader then cannot draw an author so far ahead that the others lose
/// messages, and a slow one still lets a whole budget pass in that time.
const KEEPING_UP: (Duration, Duration) = (Duration::from_secs(5), Duration::from_secs(10));

/// Finding messages to evict is slow, so up to this many extra bytes of complete, unused messages
/// are evicted in the same pass.
const EXTRA_EVICTION_BYTES: usize = MEMORY_BUDGET / 16;

/// The authors with the fewest bytes are evicted last, up to this many bytes together. So a busy
/// author cannot push out a quiet one's messages.
const QUIET_AUTHORS_BYTES: usize = MEMORY_BUDGET / 4;

/// The limit on the stated sizes of one author's incomplete messages. Further messages are queued.
pub(super) const MAX_BYTES_PER_AUTHOR: usize = MAX_SIZE;

/// An incomplete message may be evicted after this many timeouts in a row.
const TIMEOUTS_UNTIL_EVICTABLE: u8 = 2;

/// For each reader, the bytes of our complete messages that it has not finished fetching.
type Backlogs = Map<LinkId, usize>;

/// A policy that says whether a message may be evicted.
type MayEvict = fn(&LargeMessages, Mono, &Backlogs, &LargeMessage) -> bool;

/// Subtracts a message that is about to be evicted from its readers' backlogs.
fn reduce_backlogs(backlogs: &mut Backlogs, held: &LargeMessage) {
    for link in held.unfinished_readers().filter(|_| held.is_complete()) {
        if let Some(bytes) = backlogs.get_mut(&link) {
            *bytes = bytes.saturating_sub(held.size);
        }
    }
}

impl LargeMessages {
    /// The stated bytes of an author's incomplete messages.
    pub(super) fn incomplete_bytes(&self, author: PeerId) -> usize {
        let theirs = self
            .held
            .incomplete
            .values()
            .filter(|held| held.message.origin == author);
        theirs.map(|held| held.size).sum()
    }

    /// Checks the author's limit, and evicts messages if necessary. Returns whether a message of
    /// this size now fits.
    pub(super) fn make_space_for_author(
        &mut self,
        now: Mono,
        author: PeerId,
        size: usize,
        may_evict: MayEvict,
    ) -> bool {
        self.incomplete_bytes(author).saturating_add(size) <= MAX_BYTES_PER_AUTHOR
            && self.free(now, size, may_evict)
    }

    /// Starts the downloads of the queued messages that now fit. The author with the fewest bytes
    /// in incomplete messages goes first, so that none takes all the memory that becomes free.
    pub(in crate::broadcast) fn start_queued(
        &mut self,
        now: Mono,
        neighbors: &Neighbors,
        out: &mut Vec<Output>,
    ) {
        // A download counts against the budget only as its pieces arrive.
        let mut started = 0usize;
        loop {
            let mut authors: Map<PeerId, usize> = Map::default();
            for (at, waiting) in self.queue.waiting.iter().enumerate() {
                authors.get_or_insert_with(waiting.message.origin, || at);
            }
            let first = authors
                .iter()
                .map(|(author, at)| (self.incomplete_bytes(*author), *at));
            let Some((bytes, at)) = first.min() else {
                return;
            };
            let size = self.queue.waiting.get(at).map_or(0, |waiting| waiting.size);
            // The pieces may never come, so slow downloads are evicted for only one message.
            let may_evict = if started == 0 {
                Self::is_unused_or_slow
            } else {
                Self::is_unused
            };
            started = started.saturating_add(size);
            if bytes.saturating_add(size) > MAX_BYTES_PER_AUTHOR {
                return;
            }
            // An evicted download may join the queue, so the message leaves it first.
            let mut next = self.queue.waiting.remove(at);
            if !self.free(now, started, may_evict) {
                return self.enqueue_again(at, next);
            }
            next.restart(now);
            next.race(neighbors, out);
            self.begin(now, next, out);
        }
    }

    fn enqueue_again(&mut self, at: usize, held: LargeMessage) {
        match self.queue.has_room(None) {
            true => self.queue.waiting.insert(at, held),
            false => self.lost.push(held.message),
        }
    }

    /// Evicts unused or slow messages until `size` more bytes fit. Returns whether they do.
    pub(in crate::broadcast) fn make_space(&mut self, now: Mono, size: usize) -> bool {
        self.free(now, size, Self::is_unused_or_slow)
    }

    /// Evicts any messages of other members until `size` more bytes fit. This is for our own
    /// message once it has waited too long.
    pub(in crate::broadcast) fn force_space(&mut self, now: Mono, size: usize) -> bool {
        // Only our own messages have a hop count of 0.
        self.free(now, size, |_, _, _, held| held.way.hops > 0)
    }

    /// Evicts messages until `size` more bytes fit, and returns whether they do.
    ///
    /// It may free [`EXTRA_EVICTION_BYTES`] more. Complete messages go first: replaced values, then
    /// those of busy authors, then the rest, and in each group the least recently used. Incomplete
    /// messages follow, beginning with the one that would take longest to finish.
    fn free(&mut self, now: Mono, size: usize, may_evict: MayEvict) -> bool {
        loop {
            let excess = self
                .held
                .bytes(now)
                .saturating_add(size)
                .saturating_sub(MEMORY_BUDGET);
            if excess == 0 {
                return true;
            }
            let mut backlogs = self.backlogs();
            let quiet = self.quiet_authors();
            let held = self.held.iter();
            let may = held.filter(|(_, held)| may_evict(self, now, &backlogs, held));
            let order = |held: &LargeMessage| {
                (
                    !held.is_complete(),
                    Reverse(held.left_ms(now)),
                    !held.is_replaced,
                    !held.is_replaced && quiet.contains_key(&held.message.origin),
                    held.last_progress,
                )
            };
            // A heap is cheaper than sorting, because a few evictions are usually enough.
            let mut least: BinaryHeap<_> =
                may.map(|(id, held)| Reverse((order(held), *id))).collect();
            let mut freed = 0usize;
            while let Some(Reverse((_, id))) = least.pop() {
                // Check again, because earlier evictions may have brought a reader's backlog within
                // its limit.
                let held = self.held.get(&id);
                let Some(held) = held.filter(|held| may_evict(self, now, &backlogs, held)) else {
                    continue;
                };
                let is_spare = held.is_complete()
                    && !held.waits_for_neighbor()
                    && self.is_unused(now, &backlogs, held);
                let most = excess.saturating_add(if is_spare { EXTRA_EVICTION_BYTES } else { 0 });
                let bytes = held.bytes(now);
                if freed >= excess && freed.saturating_add(bytes) > most {
                    break;
                }
                freed = freed.saturating_add(bytes);
                reduce_backlogs(&mut backlogs, held);
                self.evict(&id);
            }
            if freed == 0 {
                return false;
            }
        }
    }

    /// Evicts a message. An incomplete one returns to the queue if possible, and otherwise counts
    /// as lost.
    pub(super) fn evict(&mut self, id: &MessageId) {
        if let Some(held) = self.drop(id).filter(|held| !held.is_complete()) {
            self.enqueue(*held);
        }
    }

    /// The usual eviction policy: a message may go if it is unused, or if its download would need
    /// more than `SLOW_DOWNLOAD_MS` to finish.
    pub(super) fn is_unused_or_slow(
        &self,
        now: Mono,
        backlogs: &Backlogs,
        held: &LargeMessage,
    ) -> bool {
        held.left_ms(now) > SLOW_DOWNLOAD_MS || self.is_unused(now, backlogs, held)
    }

    /// Whether a message's download has stalled or, if it is complete, no active reader protects
    /// it.
    ///
    /// Our own message that no neighbour has completed yet is protected by every active reader,
    /// however far behind, and for a while even without one.
    fn is_unused(&self, now: Mono, backlogs: &Backlogs, held: &LargeMessage) -> bool {
        if !held.is_complete() {
            return held.timeouts >= TIMEOUTS_UNTIL_EVICTABLE;
        }
        if held.waits_for_neighbor() {
            return !held.is_wanted(now, &self.paths)
                && now >= held.last_progress + READER_IDLE_TIMEOUT;
        }
        let has_share = |link| {
            let completed = self.paths.get(&link).and_then(|path| path.completed);
            let keeps_up = completed.is_some_and(|at| now < at + KEEPING_UP.0);
            (keeps_up && now < held.since + KEEPING_UP.1)
                || backlogs
                    .get(&link)
                    .is_none_or(|bytes| *bytes <= MAX_READER_BACKLOG)
        };
        !held.active_readers(now, &self.paths).any(has_share)
    }

    /// The authors that share [`QUIET_AUTHORS_BYTES`].
    fn quiet_authors(&self) -> Map<PeerId, usize> {
        let mut authors: Map<PeerId, usize> = Map::default();
        for held in self.held.complete.values() {
            if let Some(bytes) = authors.get_or_insert_with(held.message.origin, || 0) {
                *bytes = bytes.saturating_add(held.size);
            }
        }
        let mut most = QUIET_AUTHORS_BYTES;
        while authors.values().sum::<usize>() > QUIET_AUTHORS_BYTES {
            authors.retain(|_, bytes| *bytes <= most);
            most /= 2;
        }
        authors
    }

    fn backlogs(&self) -> Backlogs {
        let mut backlogs = Backlogs::default();
        for held in self.held.complete.values() {
            for link in held.unfinished_readers() {
                if let Some(bytes) = backlogs.get_or_insert_with(link, || 0) {
                    *bytes = bytes.saturating_add(held.size);
                }
            }
        }
        backlogs
    }

    /// Removes a message, and its author's windows if it was the last one.
    pub(super) fn drop(&mut self, id: &MessageId) -> Option<Box<LargeMessage>> {
        let held = self.held.remove(id)?;
        let author = held.message.origin;
        if !self.held.values().any(|held| held.message.origin == author) {
            for path in self.paths.values_mut() {
                path.windows.remove(&author);
            }
        }
        Some(held)
    }
}
