//! The state of one large message: its pieces, its sources and readers, and the speed of its
//! download.
//!
//! A large message is split into *pieces*, whose hashes are in its signed *manifest*. A *source* is
//! a neighbour from which we can fetch the pieces, and a *reader* is a neighbour that may fetch
//! them from us. All large messages share a memory *budget*.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use easypeers_proto::crypto::manifest::CHUNK;
use easypeers_proto::wire::frame::Way;

use super::path::Path;
use super::reader::Reader;
use crate::broadcast::{Delivery, KEPT_FOR};
use crate::map::Map;
use crate::message::{LinkId, Signed};
use crate::neighbors::Neighbors;
use crate::time::Mono;

/// The least that a message counts against the budget, to cover its bookkeeping.
pub(super) const MIN_CHARGED_BYTES: usize = CHUNK;

/// A reader stops being *active* once it has fetched no piece of any message for this long.
pub(super) const READER_IDLE_TIMEOUT: Duration = Duration::from_secs(15);

/// How long a complete message is stored after a piece was last received or served.
pub(super) const COMPLETE_MESSAGE_TTL: Duration = KEPT_FOR;

/// If a source sends no piece for this long, we switch to the next source.
pub(super) const PIECE_TIMEOUT: Duration = Duration::from_secs(4);

/// How often we check whether a source is slow enough to be replaced.
const SPEED_CHECK_INTERVAL: Duration = Duration::from_secs(30);

/// An incomplete message reserves memory for the pieces expected within this time, and may be
/// evicted if it needs longer. The largest message takes this long at 150 kbit/s.
pub(super) const SLOW_DOWNLOAD_MS: usize = 15 * 60_000;

#[derive(Debug, Clone)]
pub(super) enum Piece {
    Missing,
    /// The piece was requested at this time.
    Requested(Mono),
    Received(Arc<[u8]>),
}

#[derive(Debug)]
pub(super) struct LargeMessage {
    pub(super) message: Arc<Signed>,
    /// How the manifest has come. The hop count of our own message is 0.
    pub(super) way: Way,
    pub(super) size: usize,
    pub(super) pieces: Vec<Piece>,
    /// The number of pieces that we have.
    pub(super) received: usize,
    /// The number of pieces that were requested from the first source and have not arrived.
    pub(super) in_flight: usize,
    /// Neighbours that have the message or are fetching it. We request pieces only from the first
    /// source, and the rest are fallbacks.
    ///
    /// The links that first brought the manifest to each member form a tree rooted at the author,
    /// so requests cannot wait in a cycle.
    pub(super) sources: VecDeque<LinkId>,
    pub(super) readers: Map<LinkId, Reader>,
    /// A neighbour has reported that it has the complete message.
    pub(super) is_confirmed: bool,
    /// We have a newer value with `latest` for the same key.
    pub(super) is_replaced: bool,
    /// When the download started, or when we published the message.
    pub(super) since: Mono,
    /// When a piece was last received or served, or was requested while none was in flight.
    pub(super) last_progress: Mono,
    /// From when a stall counts if the author has vanished. That is the start of the download, or
    /// the last piece of any message of that author, because their downloads take turns.
    pub(super) stalled_since: Mono,
    /// When to check whether the download has stalled.
    pub(super) due: Mono,
    /// The number of timeouts since the last piece arrived.
    pub(super) timeouts: u8,
    /// The first source has said that it lacks the message.
    pub(super) is_refused: bool,
    /// The neighbours that have said so, and have not turned out to have it since.
    pub(super) lacking: Map<LinkId, ()>,
    /// We have asked all neighbours for a piece, and the first to send one becomes the source.
    pub(super) is_searching: bool,
    /// If we have searched during this stall of an orphan (see `stalls`), when answers were due.
    pub(super) searched_at: Option<Mono>,
    /// If the message is an orphan, how long we wait after that.
    pub(super) orphan_patience: Option<Duration>,
    /// When the source's speed was last checked, and how many pieces we had then.
    last_speed_check: (Mono, usize),
    /// If that check replaced the source, the number of pieces that the old source sent in its last
    /// interval.
    previous_source_pieces: usize,
    /// Whether we have tried the author in place of a slow source. We do so only once.
    was_author_asked: bool,
}

impl LargeMessage {
    pub(super) fn new(
        now: Mono,
        way: Way,
        message: &Arc<Signed>,
        size: usize,
        pieces: Vec<Piece>,
    ) -> Self {
        Self {
            message: Arc::clone(message),
            way,
            size,
            pieces,
            received: 0,
            in_flight: 0,
            sources: VecDeque::new(),
            readers: Map::default(),
            is_confirmed: false,
            is_replaced: false,
            since: now,
            last_progress: now,
            stalled_since: now,
            due: now + PIECE_TIMEOUT,
            timeouts: 0,
            is_refused: false,
            lacking: Map::default(),
            is_searching: false,
            searched_at: None,
            orphan_patience: None,
            last_speed_check: (now, 0),
            previous_source_pieces: 0,
            was_author_asked: false,
        }
    }

    /// Begins the download again, without any piece.
    pub(super) fn restart(&mut self, now: Mono) {
        let pieces = std::mem::take(&mut self.pieces);
        *self = Self {
            sources: std::mem::take(&mut self.sources),
            readers: std::mem::take(&mut self.readers),
            ..Self::new(now, self.way, &self.message, self.size, pieces)
        };
    }

    /// The bytes that the message counts against the budget: the received pieces, and those
    /// expected within [`SLOW_DOWNLOAD_MS`].
    pub(super) fn bytes(&self, now: Mono) -> usize {
        if self.is_complete() {
            return self.size;
        }
        let soon = self.received.saturating_mul(SLOW_DOWNLOAD_MS);
        let soon = soon.checked_div(self.age_ms(now)).unwrap_or(0);
        let pieces = self.received.saturating_add(soon).saturating_mul(CHUNK);
        let manifest = self.message.bytes.len().saturating_mul(2);
        self.size.min(
            manifest
                .saturating_add(MIN_CHARGED_BYTES)
                .saturating_add(pieces),
        )
    }

    /// The time since the download started. It is never 0, so it can be a divisor.
    fn age_ms(&self, now: Mono) -> usize {
        let age = now.saturating_sub(self.since).as_millis();
        usize::try_from(age).unwrap_or(usize::MAX).max(1)
    }

    /// The estimated time to completion at the average speed so far, or 0 if no piece has arrived.
    pub(super) fn left_ms(&self, now: Mono) -> usize {
        let missing = self.pieces.len().saturating_sub(self.received);
        let left = self.age_ms(now).saturating_mul(missing);
        left.checked_div(self.received).unwrap_or(0)
    }

    /// The readers that have not reported completion.
    pub(super) fn unfinished_readers(&self) -> impl Iterator<Item = LinkId> {
        let readers = self.readers.iter().filter(|(_, reader)| !reader.is_done);
        readers.map(|(link, _)| *link)
    }

    pub(super) const fn is_complete(&self) -> bool {
        self.received == self.pieces.len()
    }

    /// Whether the download has begun, and has not stalled.
    pub(super) const fn is_under_way(&self) -> bool {
        (self.received > 0 || self.in_flight > 0) && self.timeouts == 0 && !self.is_refused
    }

    /// The active readers that have not reported completion (see [`READER_IDLE_TIMEOUT`]).
    pub(super) fn active_readers(
        &self,
        now: Mono,
        paths: &Map<LinkId, Path>,
    ) -> impl Iterator<Item = LinkId> {
        let wanted = self.readers.iter().filter(move |(link, reader)| {
            let served = paths.get(link).map_or(Mono::ZERO, |path| path.served);
            !reader.is_done && now < served.max(reader.told) + READER_IDLE_TIMEOUT
        });
        wanted.map(|(link, _)| *link)
    }

    /// Whether an active reader still lacks this message.
    pub(super) fn is_wanted(&self, now: Mono, paths: &Map<LinkId, Path>) -> bool {
        self.active_readers(now, paths).next().is_some()
    }

    /// Whether this is our own message, and no neighbour has completed it yet.
    pub(super) const fn waits_for_neighbor(&self) -> bool {
        self.way.hops == 0 && !self.is_confirmed
    }

    /// When a complete message expires, or when an incomplete one is checked for a stall.
    pub(super) fn deadline(&self) -> Mono {
        if self.is_complete() {
            self.last_progress + COMPLETE_MESSAGE_TTL
        } else {
            self.due.min(self.orphan_deadline().unwrap_or(Mono::MAX))
        }
    }

    /// Replaces a source that would need more than another [`SPEED_CHECK_INTERVAL`] to finish. The
    /// new source is a neighbour that has reported completion, or the author. Otherwise an attacker
    /// could be the first to forward the manifest, and then send pieces just fast enough to avoid
    /// the timeout.
    pub(super) fn replace_slow_source(&mut self, now: Mono, neighbors: &Neighbors) {
        let (since, before) = self.last_speed_check;
        if now < since + SPEED_CHECK_INTERVAL {
            return;
        }
        self.last_speed_check = (now, self.received);
        let came = self.received.saturating_sub(before);
        if came < std::mem::take(&mut self.previous_source_pieces) && self.sources.len() > 1 {
            // The previous source was faster, so return to it. It is second in the list.
            self.sources.rotate_left(1);
            return self.cancel_requests();
        }
        if self.pieces.len().saturating_sub(self.received) <= came {
            return;
        }
        let source = self.sources.front().copied();
        let done = self.readers.iter_mut().find(|(link, reader)| {
            reader.is_done && !reader.was_preferred && Some(**link) != source
        });
        let next = if let Some((link, reader)) = done {
            reader.was_preferred = true;
            Some(*link)
        } else {
            let author = neighbors.link_to(self.message.origin);
            let author = author.filter(|link| Some(*link) != source);
            author.filter(|_| !std::mem::replace(&mut self.was_author_asked, true))
        };
        if let Some(next) = next {
            self.prefer_source(next);
            self.previous_source_pieces = came;
        }
    }

    /// Fetches the missing pieces along this link from now on.
    pub(super) fn prefer_source(&mut self, link: LinkId) {
        self.sources.retain(|other| *other != link);
        self.sources.push_front(link);
        self.cancel_requests();
    }

    /// Marks the pieces in flight as missing, so that they are requested again.
    pub(super) fn cancel_requests(&mut self) {
        self.in_flight = 0;
        self.previous_source_pieces = 0;
        for piece in &mut self.pieces {
            if matches!(piece, Piece::Requested(_)) {
                *piece = Piece::Missing;
            }
        }
    }

    /// Marks up to `count` missing pieces as requested, and returns their indices.
    pub(super) fn request_pieces(&mut self, now: Mono, count: usize) -> Vec<u32> {
        if self.in_flight == 0 {
            self.last_progress = now;
            self.due = now + PIECE_TIMEOUT;
        }
        let missing = (0u32..).zip(&mut self.pieces);
        let missing = missing.filter(|(_, piece)| matches!(piece, Piece::Missing));
        let indices = missing.take(count).map(|(index, piece)| {
            *piece = Piece::Requested(now);
            index
        });
        let indices: Vec<u32> = indices.collect();
        self.in_flight = self.in_flight.saturating_add(indices.len());
        indices
    }

    /// Assembles the complete message for the application.
    pub(super) fn assemble(&self) -> Delivery {
        let mut data = Vec::with_capacity(self.size);
        for piece in &self.pieces {
            if let Piece::Received(bytes) = piece {
                data.extend_from_slice(bytes);
            }
        }
        Delivery {
            data: Some(data),
            ..Delivery::new(&self.message, self.way)
        }
    }

    /// Whether this message's pieces are requested before those of another message by the same
    /// author.
    ///
    /// Messages that are delivered in order are fetched in that order. Otherwise the one with fewer
    /// pieces in flight goes first.
    pub(super) fn goes_before(&self, other: &Self) -> bool {
        self.precedes(other) || (!other.precedes(self) && self.in_flight < other.in_flight)
    }

    /// Whether the application gets this message only before the other one.
    pub(super) fn precedes(&self, other: &Self) -> bool {
        let (this, that) = (&self.message, &other.message);
        that.replaces(this)
            || (this.is_ordered()
                && (this.log, this.lane) == (that.log, that.lane)
                && this.sequence < that.sequence)
    }
}
