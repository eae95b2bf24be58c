//! Requests, receives and serves the pieces of large messages.

use std::sync::Arc;

use easypeers_proto::wire::frame::{Chunk, ChunkRequest, MAX_INDICES, NoChunks};
use easypeers_proto::{MessageId, PeerId};

use super::message::{LargeMessage, PIECE_TIMEOUT, Piece};
use super::path::{self, Path, Window};
use super::reader::Reader;
use super::{LargeMessages, report_done};
use crate::broadcast::{Delivery, Output, class, send};
use crate::map::Map;
use crate::message::{Class, LinkId};
use crate::neighbors::Neighbors;
use crate::time::Mono;

/// Returns the flow control state of a link, and creates it if necessary.
fn path(paths: &mut Map<LinkId, Path>, now: Mono, link: LinkId) -> Option<&mut Path> {
    paths.get_or_insert_with(link, || Path::new(now))
}

/// Records that we are sending a piece along this link.
fn note_served(paths: &mut Map<LinkId, Path>, now: Mono, link: LinkId) {
    if let Some(path) = path(paths, now, link) {
        path.served = now;
    }
}

/// The result of receiving a piece.
#[derive(Debug, Default)]
pub(in crate::broadcast) struct PieceOutcome {
    pub(crate) forwarded: u64,
    pub(crate) duplicate: bool,
    pub(crate) rejected: bool,
    /// The message, if the piece has completed it.
    pub(crate) whole: Option<Delivery>,
}

/// The result of a neighbour's request for pieces.
#[derive(Debug, Default, PartialEq, Eq)]
pub(in crate::broadcast) struct RequestOutcome {
    pub(crate) forwarded: u64,
    pub(crate) rejected: u64,
    /// We sent pieces of our own message.
    pub(crate) ours: bool,
    /// The neighbour reported for the first time that it has the complete message.
    pub(crate) done: bool,
}

impl LargeMessages {
    /// Stores a verified piece, sends it to the readers that wait for it, and requests more.
    pub(in crate::broadcast) fn on_chunk(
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
            out.push(report_done(neighbors.others(None), message));
            taken.whole = Some(held.assemble());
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
    pub(crate) fn is_free_request(&self, link: LinkId, request: &ChunkRequest) -> bool {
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
    pub(in crate::broadcast) fn on_request(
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
        let Some(reader) = held.readers.get_or_insert_with(link, || Reader::new(now)) else {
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
                        class: class(!ours, true),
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
    pub(super) fn request_pieces(
        &mut self,
        now: Mono,
        link: LinkId,
        author: PeerId,
        out: &mut Vec<Output>,
    ) {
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
