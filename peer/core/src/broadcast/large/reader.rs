//! Tracks what one neighbour has requested of one large message, and limits how often it gets each
//! piece.
//!
//! A large message is fetched in *pieces*, and a neighbour that may fetch them from us is called a
//! *reader*.

use super::path;
use crate::time::Mono;

/// The most pieces that a reader may request before we have them. This is as many as it may have in
/// flight.
pub(super) const MAX_AWAITED_PIECES: usize = path::MAX_WINDOW;

/// The most times that a reader gets the same piece. The first copy may have been dropped from a
/// full send queue.
const MAX_COPIES_PER_PIECE: u8 = 2;

/// A neighbour that may fetch a large message from us.
#[derive(Debug)]
pub(super) struct Reader {
    /// When the neighbour became a reader.
    pub(super) told: Mono,
    /// How often each piece was sent. It is empty until the first request.
    sent: Vec<u8>,
    /// The requested pieces that we do not have yet.
    pub(super) waiting: Vec<u32>,
    /// The neighbour has reported that it has the complete message.
    pub(super) is_done: bool,
    /// We have refused a request, because the message was queued.
    pub(super) was_refused: bool,
    /// We have already tried this neighbour in place of a slow source.
    pub(super) was_preferred: bool,
}

impl Reader {
    pub(super) const fn new(now: Mono) -> Self {
        Self {
            told: now,
            sent: Vec::new(),
            waiting: Vec::new(),
            is_done: false,
            was_refused: false,
            was_preferred: false,
        }
    }

    /// Allocates the counters for a message with this many pieces.
    pub(super) fn on_request(&mut self, pieces: usize) {
        self.sent.resize(pieces, 0);
    }

    /// Whether a request for this piece would have an effect. `is_here` says whether the piece can
    /// be sent at once.
    pub(super) fn may_ask(&self, index: u32, is_here: bool) -> bool {
        let sent = self.sent.get(index as usize).copied().unwrap_or(0);
        let may_wait = self.waiting.len() < MAX_AWAITED_PIECES && !self.waiting.contains(&index);
        sent < MAX_COPIES_PER_PIECE && (is_here || may_wait)
    }

    /// Counts another copy of a piece. Returns whether that copy may be sent.
    pub(super) fn take_copy(&mut self, index: u32) -> bool {
        let sent = self.sent.get_mut(index as usize);
        sent.is_some_and(|sent| {
            let may = *sent < MAX_COPIES_PER_PIECE;
            *sent = sent.saturating_add(1);
            may
        })
    }

    /// Remembers a request for a piece that we lack. Returns `false` if too many are remembered.
    pub(super) fn wait_for(&mut self, index: u32) -> bool {
        if self.waiting.contains(&index) {
            return true;
        }
        let fits = self.waiting.len() < MAX_AWAITED_PIECES;
        if fits {
            self.waiting.push(index);
        }
        fits
    }

    /// Returns whether to send a newly arrived piece to this reader, and clears its request.
    pub(super) fn on_piece(&mut self, index: u32) -> bool {
        let at = self.waiting.iter().position(|waiting| *waiting == index);
        at.map(|at| self.waiting.swap_remove(at)).is_some() && self.take_copy(index)
    }
}
