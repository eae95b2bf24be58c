//! Transfers broadcasts that are too large for one frame.
//!
//! Pushing megabytes would make every duplicate expensive, and waiting for the complete message at
//! each hop would multiply its latency. So only a list of hashes is broadcast. Each member fetches
//! the content from one neighbour, and serves every part as soon as it has arrived.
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
//! If B stopped sending, C would turn to its next source after [`PIECE_TIMEOUT`] (`stalls`).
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

use std::sync::Arc;

use easypeers_proto::crypto::manifest::{CHUNK, Manifest};
use easypeers_proto::wire::frame::{Chunk, ChunkRequest, MAX_INDICES, NoChunks, Way};
use easypeers_proto::{MessageId, PeerId};

use super::{Arrival, Delivery, Output, send};
use crate::map::Map;
use crate::message::{Class, LinkId, Signed};
use crate::neighbors::Neighbors;
use crate::time::Mono;
use held::Held;
use memory::MAX_BYTES_PER_AUTHOR;
use message::{
    COMPLETE_MESSAGE_TTL, LargeMessage, MIN_CHARGED_BYTES, PIECE_TIMEOUT, Piece,
    READER_IDLE_TIMEOUT,
};
use path::{Path, Window};
use queue::Queue;
use reader::Reader;

/// Returns the flow control state of a link, and creates it if necessary.
fn path(paths: &mut Map<LinkId, Path>, now: Mono, link: LinkId) -> Option<&mut Path> {
    if !paths.contains_key(&link) {
        paths.insert(link, Path::new(now));
    }
    paths.get_mut(&link)
}

/// Records that we are sending a piece along this link.
fn note_served(paths: &mut Map<LinkId, Path>, now: Mono, link: LinkId) {
    if let Some(path) = path(paths, now, link) {
        path.served = now;
    }
}

/// The bytes that our own message with these pieces counts against the budget.
pub(super) fn size(chunks: &[Arc<[u8]>]) -> usize {
    chunks.len().saturating_mul(CHUNK).max(MIN_CHARGED_BYTES)
}

/// The result of receiving a piece.
#[derive(Debug, Default)]
pub(super) struct PieceOutcome {
    pub(super) forwarded: u64,
    pub(super) duplicate: bool,
    pub(super) rejected: bool,
    /// The message, if the piece has completed it.
    pub(super) whole: Option<Delivery>,
}

/// The result of a neighbour's request for pieces.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct RequestOutcome {
    pub(super) forwarded: u64,
    pub(super) rejected: u64,
    /// We sent pieces of our own message.
    pub(super) ours: bool,
    /// The neighbour reported for the first time that it has the complete message.
    pub(super) done: bool,
}

/// The large messages that we are fetching, or storing for neighbours.
#[derive(Debug, Default)]
pub(super) struct LargeMessages {
    held: Held,
    /// Our own messages that no neighbour had fetched completely when we last published a large
    /// message.
    unconfirmed: Vec<MessageId>,
    queue: Queue,
    paths: Map<LinkId, Path>,
    /// The manifests of the messages that were given up, until [`Self::take_lost`] is called.
    lost: Vec<Arc<Signed>>,
    /// The number of messages that were given up since the start.
    lost_count: u64,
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
        let authors: Vec<PeerId> = authors.collect();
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

    pub(super) const fn lost(&self) -> u64 {
        self.lost_count
    }

    /// Returns the manifests of the messages that were given up since the last call.
    pub(super) fn take_lost(&mut self) -> Vec<Arc<Signed>> {
        std::mem::take(&mut self.lost)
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
    pub(super) fn manifest(&self, id: &MessageId) -> Option<&Arc<Signed>> {
        self.held.incomplete.get(id).map(|held| &held.message)
    }

    /// Starts or queues the download of a message whose manifest has arrived.
    pub(super) fn start(&mut self, now: Mono, arrival: &Arrival, out: &mut Vec<Output>) {
        let Arrival { link, way, message } = arrival;
        let manifest = Manifest::decode(message.payload());
        // One piece needs no manifest. Such messages would be cheap for an attacker to send, and
        // costly for us to track.
        let Some(manifest) = manifest.ok().filter(|manifest| manifest.size() > CHUNK) else {
            return self.give_up(message);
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
            self.give_up(&held.message);
        }
    }

    fn give_up(&mut self, message: &Arc<Signed>) {
        self.lost.push(Arc::clone(message));
        self.lost_count = self.lost_count.saturating_add(1);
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
    pub(super) fn may_publish(&self, now: Mono, size: usize) -> bool {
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

    /// Stores a verified piece, sends it to the readers that wait for it, and requests more.
    pub(super) fn on_chunk(
        &mut self,
        now: Mono,
        neighbors: &Neighbors,
        from: LinkId,
        chunk: Chunk,
        out: &mut Vec<Output>,
    ) -> PieceOutcome {
        let mut taken = PieceOutcome::default();
        let Chunk {
            message,
            index,
            data,
        } = chunk;
        let Some(held) = self.held.get_mut(&message) else {
            taken.rejected = true;
            return taken;
        };
        let piece = match held.pieces.get_mut(index as usize) {
            None => {
                taken.rejected = true;
                return taken;
            }
            Some(Piece::Received(_)) => {
                taken.duplicate = true;
                return taken;
            }
            Some(piece) => std::mem::replace(piece, Piece::Received(Arc::clone(&data))),
        };
        let (link, author) = (held.sources.front().copied(), held.message.origin);
        if let Piece::Requested(at) = piece {
            held.in_flight = held.in_flight.saturating_sub(1);
            let path = link.and_then(|link| self.paths.get_mut(&link));
            let window = path.and_then(|path| {
                path.heard = now;
                path.windows.get_mut(&author)
            });
            if let Some(window) = window {
                window.on_piece(now, at);
            }
        }
        if std::mem::take(&mut held.is_searching) && link != Some(from) && neighbors.is_up(from) {
            held.prefer_source(from);
        }
        held.lacking.remove(&from);
        (held.timeouts, held.is_refused) = (0, false);
        held.received = held.received.saturating_add(1);
        held.last_progress = now;
        held.due = now + PIECE_TIMEOUT;
        held.replace_slow_source(now, neighbors);
        let readers = held.readers.iter_mut();
        let waiting = readers
            .filter_map(|(link, reader)| reader.on_piece(index).then_some(*link))
            .collect::<Vec<_>>();
        taken.forwarded = waiting.len() as u64;
        for link in &waiting {
            note_served(&mut self.paths, now, *link);
        }
        if !waiting.is_empty() {
            let chunk = Chunk {
                message,
                index,
                data,
            };
            out.push(Output::Send {
                links: waiting,
                frame: chunk.into(),
                class: Class::ForwardedBulk,
            });
        }
        let source = held.sources.front().copied();
        if held.is_complete() {
            taken.whole = Some(held.finish(neighbors, out));
            self.held.finish(&message);
            self.hurry_predecessors(now, &message);
        }
        for held in self.held.incomplete.values_mut() {
            if held.message.origin == author {
                held.note_progress_of_author(now);
            }
        }
        if let Some(source) = source {
            self.request_pieces(now, source, author, out);
        }
        // The message's share of the budget grows with its progress, and may no longer fit.
        if !self.make_space(now, 0) {
            self.evict(&message);
        }
        taken
    }

    /// Whether this request is a normal part of fetching a message, and therefore exempt from the
    /// link's rate limit. Each piece allows only a few such requests.
    pub(super) fn is_free_request(&self, link: LinkId, request: &ChunkRequest) -> bool {
        let Some(held) = self.held.get(&request.message) else {
            // Only a request that we answer with NO_CHUNKS costs something.
            return request.indices.is_empty() || self.has(&request.message);
        };
        let Some(reader) = held.readers.get(&link) else {
            return true;
        };
        match request.indices.as_slice() {
            [] => !reader.is_done,
            indices => indices.iter().any(|index| {
                let piece = held.pieces.get(*index as usize);
                piece.is_some_and(|piece| {
                    reader.may_ask(*index, matches!(piece, Piece::Received(_)))
                })
            }),
        }
    }

    /// Serves a request for pieces. Those that we lack are sent when they arrive. An empty request
    /// says that the neighbour has the complete message.
    pub(super) fn on_request(
        &mut self,
        now: Mono,
        link: LinkId,
        request: &ChunkRequest,
        out: &mut Vec<Output>,
    ) -> RequestOutcome {
        let mut served = RequestOutcome::default();
        let message = request.message;
        let Some(held) = self.held.get_mut(&message) else {
            if self.queue.refuses(now, link, request) {
                out.push(send(link, NoChunks { message }));
            }
            return served;
        };
        let ours = held.way.hops == 0;
        held.lacking.remove(&link);
        if !held.readers.contains_key(&link) {
            held.readers.insert(link, Reader::new(now));
        }
        let Some(reader) = held.readers.get_mut(&link) else {
            return served;
        };
        if request.indices.is_empty() {
            served.done = !reader.is_done;
            reader.is_done = true;
            held.is_confirmed = true;
            if let Some(path) = path(&mut self.paths, now, link) {
                path.completed = Some(now);
            }
            return served;
        }
        reader.on_request(held.pieces.len());
        for (at, &index) in request.indices.iter().enumerate() {
            if request.indices.iter().take(at).any(|other| *other == index) {
                continue;
            }
            match held.pieces.get(index as usize) {
                Some(Piece::Received(data)) if reader.take_copy(index) => {
                    let chunk = Chunk {
                        message,
                        index,
                        data: Arc::clone(data),
                    };
                    held.last_progress = now;
                    note_served(&mut self.paths, now, link);
                    served.ours = ours;
                    served.forwarded = served.forwarded.saturating_add(u64::from(!ours));
                    out.push(Output::Send {
                        links: vec![link],
                        frame: chunk.into(),
                        class: if ours {
                            Class::OwnBulk
                        } else {
                            Class::ForwardedBulk
                        },
                    });
                }
                Some(Piece::Requested(_) | Piece::Missing) if reader.wait_for(index) => {}
                _ => served.rejected = served.rejected.saturating_add(1),
            }
        }
        served
    }

    /// Requests pieces of an author's messages until its window on this link is full.
    ///
    /// Ordered messages are fetched in order. Otherwise the message with the fewest pieces in
    /// flight goes first, so that a short message does not wait for a long one.
    fn request_pieces(&mut self, now: Mono, link: LinkId, author: PeerId, out: &mut Vec<Output>) {
        if self.incomplete_bytes(author) == 0 {
            return;
        }
        let Some(path) = path(&mut self.paths, now, link) else {
            return;
        };
        // A new author's window starts at the size that the link has sustained for others.
        let known = path.windows.values().map(|window| window.pieces).max();
        let new = || Window::new(now, known.unwrap_or(0));
        let Some(window) = path.windows.get_or_insert_with(author, new) else {
            return;
        };
        // Each request costs a frame, so pieces are requested in batches.
        let batch = (window.pieces / 4).min(MAX_INDICES);
        loop {
            // The pieces in flight on this link: those of all authors, and those of this author.
            let (mut all, mut in_flight) = (0usize, 0usize);
            let mut next: Option<(&MessageId, &mut LargeMessage)> = None;
            for (id, held) in self.held.incomplete.iter_mut() {
                if held.sources.front() != Some(&link) {
                    continue;
                }
                all = all.saturating_add(held.in_flight);
                if held.message.origin != author {
                    continue;
                }
                in_flight = in_flight.saturating_add(held.in_flight);
                if held.received.saturating_add(held.in_flight) < held.pieces.len()
                    && next.as_ref().is_none_or(|(_, next)| held.goes_before(next))
                {
                    next = Some((id, held));
                }
            }
            if all == 0 {
                path.heard = now;
            }
            // Slow authors may occupy most of the link's limit, so start with a batch that is small
            // enough to fit.
            let batch = if in_flight == 0 {
                path::MIN_WINDOW
            } else {
                batch
            };
            let free = path::MAX_WINDOW.saturating_sub(all);
            let most = window
                .pieces
                .min(free.saturating_mul(path::AUTHOR_SHARE_FACTOR));
            let is_full = in_flight.saturating_add(batch) > most || batch > free;
            window.is_limited = is_full && next.is_some();
            let Some((id, held)) = next.filter(|_| !is_full) else {
                return;
            };
            let frame = ChunkRequest {
                message: *id,
                indices: held.request_pieces(now, batch),
            };
            out.push(send(link, frame));
        }
    }
}
