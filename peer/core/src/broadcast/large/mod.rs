//! Transfers broadcasts that are too large for one frame.
//!
//! Pushing megabytes would make every duplicate expensive, and waiting for the complete message at
//! each hop would multiply its latency. So only a list of hashes is broadcast. Each member fetches
//! the content from one neighbour, and serves every part as soon as it has arrived
//! (`transfer`).
//!
//! # Terms
//!
//! - A *piece* is 16 KiB of a message, and travels in a [`Chunk`]. The signed *manifest* has the
//!   hash of every piece.
//! - A message is *incomplete* until we have all its pieces, and then *complete* (see the modules
//!   `message` and `held`).
//! - A *source* is a neighbour from which we can fetch a message. A *reader* may fetch it from us
//!   (`reader`).
//! - A *window* limits the pieces that are *in flight* on a link: requested, but not yet received
//!   (`path`).
//! - All messages share a memory *budget*. A new one *evicts* others (`memory`), or waits in the
//!   `queue`.
//!
//! # Example: a message of two pieces
//!
//! ```text
//! Author                  B                       C
//!   | ---- manifest ----> |                       |
//!   | <-- request 0, 1 -- | ----- manifest -----> |
//!   |                     | <--- request 0, 1 --- |   B has no piece yet, and remembers the request.
//!   | ----- piece 0 ----> | ------ piece 0 -----> |
//!   | ----- piece 1 ----> | ------ piece 1 -----> |
//!   | <-- empty request - | <-- empty request --> |   An empty request says "I have everything".
//! ```
//!
//! If B stopped sending, C would turn to its next source after a timeout (`stalls`).
//!
//! # Invariants
//!
//! - All messages together stay within [`MEMORY_BUDGET`](memory::MEMORY_BUDGET).
//! - A complete message that a reader is fetching is evicted only if that reader is far behind, or
//!   if our own message has waited too long.
//! - An incomplete message is charged by its progress and not by its stated size, because anybody
//!   can state a size and then send almost nothing.
//! - Each author has its own window on each link, so a slow author does not block the others.

mod held;
mod memory;
mod message;
mod path;
mod queue;
mod reader;
mod stalls;
#[cfg(test)]
mod tests;
mod transfer;

use std::sync::Arc;

use easypeers_proto::MessageId;
use easypeers_proto::crypto::manifest::{CHUNK, Manifest};
use easypeers_proto::wire::frame::{ChunkRequest, NoChunks, Way};

use super::{Arrival, Delivery, Output, send, send_all};
use crate::map::Map;
use crate::message::{LinkId, Signed};
use crate::neighbors::Neighbors;
use crate::time::Mono;
use held::Held;
use memory::MAX_BYTES_PER_AUTHOR;
use message::{COMPLETE_MESSAGE_TTL, LargeMessage, MIN_CHARGED_BYTES, Piece, READER_IDLE_TIMEOUT};
use path::Path;
use queue::Queue;
use reader::Reader;

/// The bytes that our own message with these pieces counts against the budget.
pub(super) fn size(chunks: &[Arc<[u8]>]) -> usize {
    chunks.len().saturating_mul(CHUNK).max(MIN_CHARGED_BYTES)
}

/// Tells these neighbours that we need no pieces of a message, because we have or skip it.
pub(super) fn report_done(links: Vec<LinkId>, message: MessageId) -> Output {
    let indices = Vec::new();
    send_all(links, ChunkRequest { message, indices })
}

/// The large messages that we are fetching, or storing for neighbours.
#[derive(Debug, Default)]
pub(crate) struct LargeMessages {
    held: Held,
    /// Our own messages that no neighbour had fetched completely when we last published a large
    /// message.
    unconfirmed: Vec<MessageId>,
    queue: Queue,
    paths: Map<LinkId, Path>,
    /// The manifests of the messages that were given up and have yet to be reported.
    pub(super) lost: Vec<Arc<Signed>>,
}

impl LargeMessages {
    /// Asserts that the tables are within their limits.
    #[cfg(any(test, fuzzing, debug_assertions))]
    pub(super) fn check(&self) {
        use memory::MEMORY_BUDGET;
        // Measure in the far future, when no memory is reserved for expected pieces.
        let end = Mono::from_secs(u32::MAX.into());
        assert!(
            self.held.bytes(end) <= MEMORY_BUDGET,
            "bytes of large messages"
        );
        self.held.check();
        let waiting = self.held.iter();
        let mut waiting = waiting.filter(|(_, held)| held.waits_for_neighbor());
        assert!(
            waiting.all(|(id, _)| self.unconfirmed.contains(id)),
            "unreached"
        );
        self.queue.check();
        let authors = self.held.values().map(|held| held.message.origin);
        let authors: Vec<_> = authors.collect();
        let mut windows = self.paths.values().flat_map(|path| path.windows.keys());
        assert!(windows.all(|author| authors.contains(author)), "windows");
        for held in self.held.values() {
            let in_flight = |piece: &&Piece| matches!(piece, Piece::Requested(_));
            let in_flight = held.pieces.iter().filter(in_flight).count();
            assert_eq!(held.in_flight, in_flight, "pieces asked for");
            let waiting = held.readers.values().map(|reader| reader.waiting.len());
            let most = waiting.max().unwrap_or(0);
            assert!(most <= reader::MAX_AWAITED_PIECES, "requests that wait");
        }
    }

    pub(super) fn deadline(&self) -> Option<Mono> {
        let held = self.held.deadline().into_iter();
        held.chain(self.queue.deadline()).min()
    }

    pub(super) fn forget_link(&mut self, now: Mono, link: LinkId) {
        self.paths.remove(&link);
        for held in self.held.values_mut().chain(&mut self.queue.waiting) {
            held.readers.remove(&link);
            held.lacking.remove(&link);
            if held.sources.front() == Some(&link) {
                held.cancel_requests();
                // The next source may be waiting for us, so its first timeout starts a search.
                held.timeouts = held.timeouts.max((held.sources.len() > 1).into());
                held.due = now;
            }
            held.sources.retain(|source| *source != link);
        }
    }

    /// The manifest of an incomplete message, against which its pieces are verified.
    pub(crate) fn manifest(&self, id: &MessageId) -> Option<&Arc<Signed>> {
        self.held.incomplete.get(id).map(|held| &held.message)
    }

    /// Starts or queues the download of a message whose manifest has arrived.
    pub(super) fn start(&mut self, now: Mono, arrival: &Arrival, out: &mut Vec<Output>) {
        let Arrival { link, way, message } = arrival;
        let manifest = Manifest::decode(message.payload());
        // One piece needs no manifest. Such messages would be cheap for an attacker to send, and
        // costly for us to track.
        let Some(manifest) = manifest.ok().filter(|manifest| manifest.size() > CHUNK) else {
            return self.lost.push(Arc::clone(message));
        };
        let pieces = vec![Piece::Missing; manifest.chunks()];
        let mut held = LargeMessage::new(now, *way, message, manifest.size(), pieces);
        // A manifest that we have fetched from its author has most likely waited behind pieces for
        // our source. A second download from the author would have to share its uplink with those.
        if way.is_fetched && way.hops == 1 {
            let mut earlier = self.held.incomplete.values();
            let moving = earlier.find(|other| other.precedes(&held) && other.timeouts == 0);
            (held.sources).extend(
                moving
                    .and_then(|other| other.sources.front())
                    .filter(|other| *other != link),
            );
        }
        held.sources.push_back(*link);
        // An ordered message does not overtake earlier ones, which it would have to wait for.
        let is_behind = self
            .queue
            .waiting
            .iter()
            .any(|waiting| waiting.precedes(&held));
        if !is_behind
            && self.make_space_for_author(now, message.origin, held.size, Self::is_unused_or_slow)
        {
            self.begin(now, held, out);
        } else {
            self.enqueue(held);
        }
    }

    fn begin(&mut self, now: Mono, held: LargeMessage, out: &mut Vec<Output>) {
        let (source, author) = (held.sources.front().copied(), held.message.origin);
        self.held.insert(held.message.id, Box::new(held));
        if let Some(link) = source {
            self.request_pieces(now, link, author, out);
        }
    }

    /// Ends the downloads of the values with `latest` that `newer` replaces, and returns their ids.
    ///
    /// Until we have all of `newer`, those that are under way go on. Otherwise a slow member would
    /// never finish any value of an author that keeps sending.
    pub(super) fn skip_replaced(
        &mut self,
        now: Mono,
        newer: &Signed,
        is_whole: bool,
        out: &mut Vec<Output>,
    ) -> Vec<MessageId> {
        let begun = self.held.incomplete.values().map(|held| &**held);
        let (mut skipped, mut links) = (Vec::new(), Vec::new());
        for old in begun.chain(&self.queue.waiting) {
            if newer.replaces(&old.message) && (is_whole || !old.is_under_way()) {
                skipped.push(old.message.id);
                links.extend(old.sources.front().filter(|_| old.in_flight > 0));
            }
        }
        (self.queue.waiting).retain(|held| !skipped.contains(&held.message.id));
        for id in &skipped {
            self.abandon(id, out);
        }
        for link in links {
            self.request_pieces(now, link, newer.origin, out);
        }
        skipped
    }

    /// Drops a message. If it is incomplete, the readers that wait for its pieces are told, and its
    /// manifest is returned.
    fn abandon(&mut self, id: &MessageId, out: &mut Vec<Output>) -> Option<Arc<Signed>> {
        let held = self.drop(id).filter(|held| !held.is_complete())?;
        let waiting = (held.readers.iter()).filter(|(_, reader)| !reader.waiting.is_empty());
        out.extend(waiting.map(|(link, _)| send(*link, NoChunks { message: *id })));
        Some(held.message)
    }

    /// Queues a message, or gives it up if the queue is full.
    fn enqueue(&mut self, mut held: LargeMessage) {
        if self.queue.has_room(held.sources.front()) {
            held.pieces.fill(Piece::Missing);
            let at = self
                .queue
                .waiting
                .iter()
                .position(|waiting| held.precedes(waiting));
            self.queue
                .waiting
                .insert(at.unwrap_or(self.queue.waiting.len()), held);
        } else {
            self.lost.push(held.message);
        }
    }

    /// Stores the pieces of our own message. Call [`make_space`](Self::make_space) first.
    pub(super) fn keep(&mut self, now: Mono, message: &Arc<Signed>, chunks: Vec<Arc<[u8]>>) {
        let size = size(&chunks);
        let pieces: Vec<Piece> = chunks.into_iter().map(Piece::Received).collect();
        let mut held = LargeMessage::new(now, Way::default(), message, size, pieces);
        held.received = held.pieces.len();
        let complete = &self.held.complete;
        let waits = |id: &MessageId| {
            complete
                .get(id)
                .is_some_and(|held| held.waits_for_neighbor())
        };
        self.unconfirmed.retain(waits);
        self.unconfirmed.push(message.id);
        self.held.insert(message.id, Box::new(held));
    }

    /// Whether we may publish another message of this size.
    ///
    /// Receivers fetch at most [`MAX_BYTES_PER_AUTHOR`] of one author at once, so a further message
    /// waits until our earlier messages have reached a neighbour or stalled.
    pub(crate) fn may_publish(&self, now: Mono, size: usize) -> bool {
        let ours = self.unconfirmed.iter();
        let ours = ours.filter_map(|id| self.held.get(id));
        let ours = ours.filter(|held| held.waits_for_neighbor() && !held.readers.is_empty());
        // An active reader may be fetching other messages first. It may also never fetch this one,
        // so the wait is bounded.
        let is_wanted = |held: &LargeMessage| held.is_wanted(now, &self.paths);
        let moving = ours.filter(|held| {
            now < held.last_progress + READER_IDLE_TIMEOUT
                || (now < held.since + COMPLETE_MESSAGE_TTL && is_wanted(held))
        });
        let bytes: usize = moving.map(|held| held.size).sum();
        bytes == 0 || bytes.saturating_add(size) <= MAX_BYTES_PER_AUTHOR
    }

    /// Whether we have the complete message straight from its author, and it has readers, but none
    /// of them has fetched all of it yet.
    pub(super) fn is_only_here(&self, id: &MessageId) -> bool {
        (self.held.complete.get(id)).is_some_and(|held| {
            held.way.hops <= 1 && !held.is_confirmed && !held.readers.is_empty()
        })
    }

    /// When we last served one of our own messages that a reader which `stays` can get only from
    /// us, because none that has confirmed it `is_alive` and stays too.
    pub(super) fn last_served_alone(
        &self,
        stays: &dyn Fn(LinkId) -> bool,
        is_alive: &dyn Fn(LinkId) -> bool,
    ) -> Option<Mono> {
        let is_needed = |held: &&LargeMessage| {
            let readers = || held.readers.iter().filter(|(link, _)| stays(**link));
            readers().any(|(_, reader)| !reader.is_done)
                && !readers().any(|(link, reader)| reader.is_done && is_alive(*link))
        };
        let ours = self.held.complete.values().map(|held| &**held);
        let ours = ours.filter(|held| held.way.hops == 0 && held.is_confirmed && !held.is_replaced);
        ours.filter(is_needed).map(|held| held.last_progress).max()
    }

    /// Whether no reader is fetching this message, and the neighbour on this link is none yet.
    pub(super) fn is_stranded(&self, now: Mono, id: &MessageId, link: LinkId) -> bool {
        (self.held.complete.get(id)).is_some_and(|held| {
            !held.readers.contains_key(&link) && !held.is_wanted(now, &self.paths)
        })
    }

    /// Registers the members on these links as readers, except for the author.
    pub(super) fn add_readers(
        &mut self,
        now: Mono,
        message: &Signed,
        neighbors: &Neighbors,
        links: Vec<LinkId>,
    ) {
        let held = self.held.get_mut(&message.id);
        if let Some(held) = held.or_else(|| self.queue.get_mut(&message.id)) {
            for link in links {
                if neighbors.up_peer(link) != Some(message.origin) {
                    held.readers.insert(link, Reader::new(now));
                }
            }
        }
    }

    /// The manifests of the messages that we are fetching, or are about to.
    pub(super) fn downloads(&self) -> impl Iterator<Item = &Signed> {
        let begun = self.held.incomplete.values().map(|held| &*held.message);
        begun.chain(self.queue.waiting.iter().map(|held| &*held.message))
    }

    /// Whether we have this message, or are about to fetch it.
    pub(super) fn has(&self, id: &MessageId) -> bool {
        let is_same = |held: &LargeMessage| held.message.id == *id;
        self.held.get(id).is_some() || self.queue.waiting.iter().any(is_same)
    }

    /// This message for the application, if it is complete.
    pub(super) fn whole(&self, id: &MessageId) -> Option<Delivery> {
        self.held.complete.get(id).map(|held| held.assemble())
    }

    /// Adds a neighbour that sent us another copy of the manifest as a source.
    pub(super) fn add_source(
        &mut self,
        now: Mono,
        link: LinkId,
        id: MessageId,
        out: &mut Vec<Output>,
    ) {
        if let Some(waiting) = self
            .queue
            .get_mut(&id)
            .filter(|waiting| !waiting.sources.contains(&link))
        {
            waiting.sources.push_back(link);
        }
        if let Some(held) = self.held.incomplete.get_mut(&id)
            && !held.sources.contains(&link)
        {
            held.sources.push_back(link);
            if held.sources.len() == 1 {
                let author = held.message.origin;
                self.request_pieces(now, link, author, out);
            }
        }
    }
}
