//! Large broadcasts: a manifest with the hash of every piece is passed on like any broadcast, and the
//! pieces are asked for from neighbours that passed it on. Each piece goes out as soon as it is here. A large message
//! flows through the mesh this way, and does not stop at every hop.
//!
//! - `message`: one of them, and its pieces.
//! - `held`: all of them.
//! - `room`: what they count, and which one makes room for another.
//! - `path`: how many pieces are under way along a link.
//! - `reader`: a neighbour that asks for pieces.
//! - `queue`: messages that there is no room for yet.
//!
//! Invariants: all messages together stay within [`BUDGET`](room::BUDGET). A message that neighbours are fetching is not dropped for
//! another one. A message under way takes room for what is here and what comes soon at its pace so far: anybody can name
//! a size and send next to nothing. Each author has a window of its own along each link, and slow ones leave room for the
//! others.

mod held;
mod message;
mod path;
mod queue;
mod reader;
mod room;
#[cfg(test)]
mod tests;

use std::collections::VecDeque;
use std::sync::Arc;

use easypeers_proto::crypto::manifest::{CHUNK, Manifest};
use easypeers_proto::wire::frame::{Chunk, ChunkRequest, MAX_INDICES};
use easypeers_proto::{MessageId, PeerId};

use super::{Output, distinct, send};
use crate::map::Map;
use crate::message::{Class, LinkId, Signed};
use crate::neighbors::{Link, Neighbors};
use crate::time::Mono;
use held::Held;
use message::{IDLE, KEEP, LEAST, LargeMessage, PATIENCE, Piece, TURN};
use path::{Path, Window};
use queue::Queue;
use reader::Reader;
use room::AUTHOR_BYTES;

/// How often pieces are asked for in vain before the message is given up.
const GIVE_UP: u8 = 15;

/// The path along a link.
fn path(paths: &mut Map<LinkId, Path>, now: Mono, link: LinkId) -> Option<&mut Path> {
    if !paths.contains_key(&link) {
        paths.insert(link, Path::new(now));
    }
    paths.get_mut(&link)
}

/// A piece goes out along a link.
fn serve(paths: &mut Map<LinkId, Path>, now: Mono, link: LinkId) {
    if let Some(path) = path(paths, now, link) {
        path.served = now;
    }
}

/// What these pieces of our own message count.
pub(super) fn size(chunks: &[Arc<[u8]>]) -> usize {
    chunks.len().saturating_mul(CHUNK).max(LEAST)
}

/// What became of a manifest.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Started {
    /// Its pieces are asked for.
    Yes,
    /// There is no room yet. It will be asked for again.
    Later,
    /// It is malformed, or too many others wait already.
    No,
}

/// What became of a piece.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Taken {
    pub(super) forwarded: u64,
    pub(super) duplicate: bool,
    pub(super) rejected: bool,
    pub(super) delivered: bool,
}

/// What became of a request for pieces.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Served {
    pub(super) forwarded: u64,
    pub(super) rejected: u64,
    /// Pieces of our own message went out.
    pub(super) ours: bool,
    /// The neighbour says for the first time that it has the message.
    pub(super) done: bool,
}

/// Large messages under way, and those kept for others.
#[derive(Debug, Default)]
pub(super) struct LargeMessages {
    held: Held,
    /// Our own messages that had not reached anybody when the last one was added.
    unreached: Vec<MessageId>,
    queue: Queue,
    paths: Map<LinkId, Path>,
    /// Messages whose pieces are gone. Their manifests are of no use to others.
    dropped: Vec<MessageId>,
    /// Those of them that we never had in whole, the latest last. They may come again.
    lost: VecDeque<MessageId>,
    /// How many were lost since the start.
    lost_count: u64,
}

impl LargeMessages {
    /// Asserts the caps of its tables.
    #[cfg(any(test, fuzzing, debug_assertions))]
    pub(super) fn check(&self) {
        use room::{BUDGET, LOST};
        // By then nothing more is expected.
        let end = Mono::from_secs(u32::MAX.into());
        assert!(self.bytes(end) <= BUDGET, "bytes of large messages");
        assert!(self.lost.len() <= LOST, "lost messages");
        self.held.check();
        let waiting = self.held.iter();
        let mut waiting = waiting.filter(|(_, held)| held.waits_for_neighbor());
        assert!(
            waiting.all(|(id, _)| self.unreached.contains(id)),
            "unreached"
        );
        self.queue.check();
        let authors = self.held.values().map(|held| held.message.origin);
        let authors: Vec<PeerId> = authors.collect();
        let mut windows = self.paths.values().flat_map(|path| path.windows.keys());
        assert!(windows.all(|author| authors.contains(author)), "windows");
        for held in self.held.values() {
            let asked = |piece: &&Piece| matches!(piece, Piece::Asked(_));
            let asked = held.pieces.iter().filter(asked).count();
            assert_eq!(held.asked, asked, "pieces asked for");
            let waiting = held.readers.values().map(|reader| reader.waiting.len());
            let most = waiting.max().unwrap_or(0);
            assert!(most <= reader::WAITING, "requests that wait");
        }
    }

    pub(super) const fn lost(&self) -> u64 {
        self.lost_count
    }

    /// Whether a message was here in part only. Its manifest is welcome again.
    pub(super) fn has_lost(&self, id: &MessageId) -> bool {
        self.lost.contains(id)
    }

    /// The messages whose pieces are gone since the last call.
    pub(super) fn take_dropped(&mut self) -> Vec<MessageId> {
        std::mem::take(&mut self.dropped)
    }

    pub(super) fn deadline(&self) -> Option<Mono> {
        let held = self.held.deadline().into_iter();
        held.chain(self.queue.deadline()).min()
    }

    pub(super) fn forget_link(&mut self, now: Mono, link: LinkId) {
        self.paths.remove(&link);
        self.queue.forget_link(link);
        for held in self.held.values_mut() {
            held.readers.remove(&link);
            if held.sources.front() == Some(&link) {
                held.release();
                held.due = now;
            }
            held.sources.retain(|source| *source != link);
        }
    }

    /// The manifest of a message that is under way, to check its pieces with.
    pub(super) fn manifest(&self, id: &MessageId) -> Option<&Arc<Signed>> {
        self.held.under_way.get(id).map(|held| &held.message)
    }

    /// A manifest came along this link.
    pub(super) fn start(
        &mut self,
        now: Mono,
        link: LinkId,
        hops: u8,
        message: &Arc<Signed>,
        out: &mut Vec<Output>,
    ) -> Started {
        let Ok(manifest) = Manifest::decode(message.payload()) else {
            return Started::No;
        };
        self.queue.remove(&message.id);
        if manifest.size() <= CHUNK {
            // It costs its author nothing, and us as much as a large one.
            return Started::No;
        }
        let size = manifest.size();
        if !self.has_room(now, message.origin, size, Self::is_unused_or_slow) {
            let waits = self.queue.push(link, message, size);
            return if waits { Started::Later } else { Started::No };
        }
        self.lost.retain(|lost| *lost != message.id);
        let pieces = vec![Piece::Missing; manifest.chunks()];
        let mut held = LargeMessage::new(now, hops, message, size, pieces);
        held.sources.push_back(link);
        self.held.insert(message.id, Box::new(held));
        self.ask(now, link, message.origin, out);
        Started::Yes
    }

    /// Keeps the pieces of our own message. There must be [room](Self::make_room).
    pub(super) fn keep(&mut self, now: Mono, message: &Arc<Signed>, chunks: Vec<Arc<[u8]>>) {
        let size = size(&chunks);
        let pieces: Vec<Piece> = chunks.into_iter().map(Piece::Here).collect();
        let mut held = LargeMessage::new(now, 0, message, size, pieces);
        held.here = held.pieces.len();
        let whole = &self.held.whole;
        let waits = |id: &MessageId| whole.get(id).is_some_and(|held| held.waits_for_neighbor());
        self.unreached.retain(waits);
        self.unreached.push(message.id);
        self.held.insert(message.id, Box::new(held));
    }

    /// Whether another of our messages of this size may go out. Receivers take [`AUTHOR_BYTES`] at once, so what exceeds
    /// them waits until a neighbour has the others, as long as these make progress.
    pub(super) fn has_room_for_ours(&self, now: Mono, size: usize) -> bool {
        let ours = self.unreached.iter();
        let ours = ours.filter_map(|id| self.held.get(id));
        let ours = ours.filter(|held| held.waits_for_neighbor());
        // A neighbour may fetch others first, but it need not want this one at all.
        let is_wanted = |held: &LargeMessage| held.is_wanted(now, &self.paths);
        let moving = ours
            .filter(|held| now < held.moved + IDLE || (now < held.since + KEEP && is_wanted(held)));
        let bytes: usize = moving.map(|held| held.size).sum();
        bytes == 0 || bytes.saturating_add(size) <= AUTHOR_BYTES
    }

    /// The manifest of a message whose pieces are here or on their way, and the links that it had travelled along.
    pub(super) fn held_manifest(&self, id: &MessageId) -> Option<(u8, &Arc<Signed>)> {
        let held = self.held.get(id)?;
        Some((held.hops, &held.message))
    }

    /// Whether we have all of this message, and none of the neighbours that we told of it has.
    pub(super) fn is_only_here(&self, id: &MessageId) -> bool {
        (self.held.whole.get(id)).is_some_and(|held| !held.has_arrived && !held.readers.is_empty())
    }

    /// The manifest was passed on to these neighbours, which may want the pieces from us.
    pub(super) fn told(&mut self, now: Mono, id: &MessageId, links: impl Iterator<Item = LinkId>) {
        if let Some(held) = self.held.get_mut(id) {
            for link in links {
                if !held.readers.contains_key(&link) {
                    held.readers.insert(link, Reader::new(now));
                }
            }
        }
    }

    /// Notes that a neighbour has a large message that waits for room. Returns whether such a message waits.
    pub(super) fn is_queued(&mut self, link: LinkId, id: &MessageId) -> bool {
        self.queue.add_source(link, id)
    }

    /// Whether a manifest waits for room.
    pub(super) fn queues(&self, id: &MessageId) -> bool {
        self.queue.contains(id)
    }

    /// Another neighbour has passed the manifest on.
    pub(super) fn add_source(
        &mut self,
        now: Mono,
        link: LinkId,
        id: MessageId,
        out: &mut Vec<Output>,
    ) {
        if let Some(held) = self.held.under_way.get_mut(&id)
            && !held.sources.contains(&link)
        {
            held.sources.push_back(link);
            if held.sources.len() == 1 {
                let author = held.message.origin;
                self.ask(now, link, author, out);
            }
        }
    }

    /// A piece that fits its manifest is here.
    pub(super) fn on_chunk(
        &mut self,
        now: Mono,
        neighbors: &Neighbors,
        chunk: Chunk,
        out: &mut Vec<Output>,
    ) -> Taken {
        let mut taken = Taken::default();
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
            Some(Piece::Here(_)) => {
                taken.duplicate = true;
                return taken;
            }
            Some(piece) => std::mem::replace(piece, Piece::Here(Arc::clone(&data))),
        };
        let (link, author) = (held.sources.front().copied(), held.message.origin);
        if let Piece::Asked(at) = piece {
            held.asked = held.asked.saturating_sub(1);
            let path = link.and_then(|link| self.paths.get_mut(&link));
            let window = path.and_then(|path| {
                path.heard = now;
                path.windows.get_mut(&author)
            });
            if let Some(window) = window {
                window.on_piece(now, at);
            }
        }
        held.failures = 0;
        held.here = held.here.saturating_add(1);
        held.moved = now;
        held.due = now + PATIENCE;
        held.mind_pace(now, neighbors);
        let readers = held.readers.iter_mut();
        let waiting = readers
            .filter_map(|(link, reader)| reader.on_piece(index).then_some(*link))
            .collect::<Vec<_>>();
        taken.forwarded = waiting.len() as u64;
        for link in &waiting {
            serve(&mut self.paths, now, *link);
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
        if held.is_whole() {
            taken.delivered = true;
            held.finish(neighbors, out);
            self.held.finish(&message);
        }
        if let Some(source) = source {
            self.ask(now, source, author, out);
        }
        // The faster it comes, the more room it needs.
        if !self.make_room(now, 0) {
            self.give_way(&message);
        }
        taken
    }

    /// Whether this request is free, because it is part of fetching a message. Each piece allows only a few such
    /// requests.
    pub(super) fn is_due(&self, link: LinkId, request: &ChunkRequest) -> bool {
        let Some(held) = self.held.get(&request.message) else {
            // The neighbour has the message. It cannot know that there was no room for it here.
            return request.indices.is_empty();
        };
        let Some(reader) = held.readers.get(&link) else {
            return true;
        };
        match request.indices.as_slice() {
            [] => !reader.is_done,
            indices => indices.iter().any(|index| {
                let piece = held.pieces.get(*index as usize);
                piece.is_some_and(|piece| reader.may_ask(*index, matches!(piece, Piece::Here(_))))
            }),
        }
    }

    /// A neighbour asks for pieces. Those that are not here yet follow later. If it asks for none, it has the whole
    /// message.
    pub(super) fn on_request(
        &mut self,
        now: Mono,
        link: LinkId,
        request: &ChunkRequest,
        out: &mut Vec<Output>,
    ) -> Served {
        let mut served = Served::default();
        let message = request.message;
        let Some(held) = self.held.get_mut(&message) else {
            return served;
        };
        let ours = held.hops == 0;
        if !held.readers.contains_key(&link) {
            held.readers.insert(link, Reader::new(now));
        }
        let Some(reader) = held.readers.get_mut(&link) else {
            return served;
        };
        if request.indices.is_empty() {
            served.done = !reader.is_done;
            reader.is_done = true;
            held.has_arrived = true;
            return served;
        }
        reader.on_request(held.pieces.len());
        for &index in distinct(&request.indices) {
            match held.pieces.get(index as usize) {
                Some(Piece::Here(data)) if reader.may_have(index) => {
                    let chunk = Chunk {
                        message,
                        index,
                        data: Arc::clone(data),
                    };
                    held.moved = now;
                    serve(&mut self.paths, now, link);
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
                Some(Piece::Asked(_) | Piece::Missing) if reader.wait_for(index) => {}
                _ => served.rejected = served.rejected.saturating_add(1),
            }
        }
        served
    }

    /// Asks a neighbour for pieces of an author's messages, as many as may be under way along its link. Ordered messages
    /// are fetched in their order. Otherwise those with few pieces under way come first, so a small one does not wait for a large one.
    fn ask(&mut self, now: Mono, link: LinkId, author: PeerId, out: &mut Vec<Output>) {
        let Some(path) = path(&mut self.paths, now, link) else {
            return;
        };
        // What the path has carried for one author, it carries for the next.
        let known = path.windows.values().map(|window| window.pieces).max();
        let new = || Window::new(now, known.unwrap_or(0));
        let Some(window) = path.windows.get_or_insert_with(author, new) else {
            return;
        };
        // Every request costs as much as a small frame, so none is made for single pieces.
        let batch = (window.pieces / 4).min(MAX_INDICES);
        loop {
            let (mut all, mut asked) = (0usize, 0usize);
            let mut next: Option<(&MessageId, &mut LargeMessage)> = None;
            for (id, held) in self.held.under_way.iter_mut() {
                if held.sources.front() != Some(&link) {
                    continue;
                }
                all = all.saturating_add(held.asked);
                if held.message.origin != author {
                    continue;
                }
                asked = asked.saturating_add(held.asked);
                if held.here.saturating_add(held.asked) < held.pieces.len()
                    && next.as_ref().is_none_or(|(_, next)| held.goes_before(next))
                {
                    next = Some((id, held));
                }
            }
            if all == 0 {
                path.heard = now;
            }
            // Other authors may be slow. They always leave some room for this one.
            let batch = if asked == 0 { path::LEAST } else { batch };
            let free = path::MOST.saturating_sub(all);
            let most = window.pieces.min(free.saturating_mul(path::SHARE));
            let is_full = asked.saturating_add(batch) > most || batch > free;
            window.is_limited = is_full && next.is_some();
            let Some((id, held)) = next.filter(|_| !is_full) else {
                return;
            };
            let frame = ChunkRequest {
                message: *id,
                indices: held.ask(now, batch),
            };
            out.push(send(link, frame));
        }
    }

    /// Asks elsewhere for what did not come, and drops what is no longer needed.
    pub(super) fn on_timeout(&mut self, now: Mono, neighbors: &Neighbors, out: &mut Vec<Output>) {
        let lost = self.queue.on_timeout(now) as u64;
        self.lost_count = self.lost_count.saturating_add(lost);
        // No piece can pass a paused link, so nothing that waits there is given up.
        let is_paused = |link| neighbors.get(link).is_some_and(Link::is_paused);
        for (_, path) in self.paths.iter_mut().filter(|(link, _)| is_paused(**link)) {
            (path.heard, path.served) = (now, now);
        }
        let is_wanted = |held: &LargeMessage| held.is_wanted(now, &self.paths);
        let (mut old, mut idle) = (self.held.expired(now, is_wanted), Vec::new());
        for (id, held) in self.held.under_way.iter_mut() {
            if now < held.deadline() {
                continue;
            }
            if held.failures >= GIVE_UP {
                old.push(*id);
                continue;
            }
            held.due = now + PATIENCE;
            let source = held.sources.front().copied();
            if source.is_some_and(is_paused) {
                held.moved = now;
            }
            let path = source.and_then(|source| self.paths.get(&source));
            let is_moving = path.is_some_and(|path| now < path.heard + PATIENCE);
            let in_vain = held.asked > 0 && (!is_moving || now >= held.moved + TURN);
            if in_vain || source.is_none() {
                held.release();
                held.failures = held.failures.saturating_add(1);
                // A neighbour that has passed nothing on may have been given it by others since.
                for (link, _) in neighbors.mesh_links() {
                    if !held.sources.contains(&link) {
                        held.sources.push_back(link);
                    }
                }
                if in_vain {
                    held.sources.rotate_left(1);
                }
            }
            let author = held.message.origin;
            idle.extend(held.sources.front().map(|link| (*link, author)));
        }
        for id in old {
            self.lose(&id);
        }
        for (link, author) in idle {
            self.ask(now, link, author, out);
        }
    }
}
