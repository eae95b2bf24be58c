//! Decides what happens when the download of a large message stalls or falls behind.
//!
//! A *source* (the neighbour that we fetch from) that sends no piece in time is replaced by the
//! next one. If that fails too, we *search*: every neighbour is asked for one piece, and the first
//! to send it becomes the source. A neighbour that is still fetching sends it when it gets it.
//!
//! A message is an *orphan* if its author has vanished or no longer has it. An orphan is searched
//! for sooner, and is given up only after that search has failed.

use std::time::Duration;

use easypeers_proto::crypto::place::LogId;
use easypeers_proto::wire::frame::ChunkRequest;
use easypeers_proto::{MessageId, PeerId};

use super::message::{LargeMessage, PIECE_TIMEOUT, Piece};
use super::reader::Reader;
use super::{LargeMessages, report_done};
use crate::broadcast::{Fate, Output, send_all};
use crate::message::{LinkId, Signed};
use crate::neighbors::{Link, Neighbors};
use crate::time::Mono;

/// The timeout that replaces [`PIECE_TIMEOUT`] while the source sends pieces of other messages.
const BUSY_SOURCE_TIMEOUT: Duration = Duration::from_secs(15);

/// After this many timeouts in a row we search, and after this many we give the message up.
const TIMEOUTS_UNTIL_SEARCH: u8 = 2;
const MAX_TIMEOUTS: u8 = 15;

/// How long after a source has said that it lacks a message we turn to the next one. That counts as
/// a timeout.
const REFUSAL_DELAY: Duration = Duration::from_millis(300);

/// A search brings a spare piece from each neighbour. That pays only for a message of this many.
const MIN_PIECES_FOR_RACE: usize = 32;

/// How long the last pieces of a message may take once a later message has overtaken it.
const OVERTAKEN_TIMEOUT: Duration = Duration::from_secs(1);

/// How long an orphan may stall before we search for it.
const ORPHAN_SEARCH_DELAY: Duration = Duration::from_secs(2);

/// How long that search lasts on top of four round trips: if the author cannot supply the message,
/// if it may return from a short outage, and if it may only be frozen.
const ORPHAN_PATIENCE: Duration = Duration::from_secs(2);
const OUTAGE_PATIENCE: Duration = Duration::from_secs(12);
const FROZEN_AUTHOR_PATIENCE: Duration = Duration::from_secs(60);

impl LargeMessage {
    /// When the next step is due for an orphan.
    pub(super) fn orphan_deadline(&self) -> Option<Mono> {
        self.search_due().or_else(|| self.abandoned_at())
    }

    fn search_due(&self) -> Option<Mono> {
        (self.orphan_patience.is_some() && self.searched_at.is_none())
            .then(|| self.stalled_since + ORPHAN_SEARCH_DELAY)
    }

    /// When we give an orphan up, unless a neighbour has said that it has all of it.
    fn abandoned_at(&self) -> Option<Mono> {
        let end = self.searched_at? + self.orphan_patience?;
        let has_all =
            |(link, reader): (_, &Reader)| reader.is_done && !self.lacking.contains_key(link);
        (!self.readers.iter().any(has_all)).then_some(end)
    }

    pub(super) const fn note_progress_of_author(&mut self, now: Mono) {
        (self.stalled_since, self.searched_at) = (now, None);
    }

    /// Gives up the source of a message that has had to wait for earlier ones, and searches for the
    /// fastest one. The old source may be too busy for us ever to catch up.
    pub(super) fn race(&mut self, neighbors: &Neighbors, out: &mut Vec<Output>) {
        if self.pieces.len() >= MIN_PIECES_FOR_RACE && neighbors.mesh_links().nth(1).is_some() {
            self.sources.clear();
            self.search(neighbors, out);
        }
    }

    /// Asks the neighbours for the first piece that we lack.
    fn search(&mut self, neighbors: &Neighbors, out: &mut Vec<Output>) {
        self.is_searching = true;
        let pieces = (0u32..).zip(&self.pieces);
        let lacking = pieces.filter(|(_, piece)| !matches!(piece, Piece::Received(_)));
        let request = ChunkRequest {
            message: self.message.id,
            indices: lacking.map(|(index, _)| index).take(1).collect(),
        };
        let links = neighbors.others(self.sources.front().copied().filter(|_| self.in_flight > 0));
        if !links.is_empty() {
            out.push(send_all(links, request));
        }
    }
}

impl LargeMessages {
    /// Notes that the neighbour on this link lacks the message. If it is our source, we soon turn
    /// to the next one.
    pub(in crate::broadcast) fn on_refusal(
        &mut self,
        now: Mono,
        neighbors: &Neighbors,
        link: LinkId,
        id: &MessageId,
    ) {
        let Some(held) = self.held.incomplete.get_mut(id) else {
            return;
        };
        held.lacking.insert(link, ());
        if neighbors.up_peer(link) == Some(held.message.origin) {
            held.orphan_patience = Some(ORPHAN_PATIENCE);
        }
        let is_nowhere = (neighbors.mesh_links()).all(|(link, _)| held.lacking.contains_key(&link));
        if is_nowhere && held.orphan_patience == Some(ORPHAN_PATIENCE) {
            held.timeouts = MAX_TIMEOUTS;
        }
        if held.sources.front() == Some(&link) {
            held.is_refused = true;
            // A neighbour that lacks a missed message is unlikely to get it soon.
            let is_only_source = held.way.is_fetched && held.sources.len() == 1;
            held.timeouts = held.timeouts.saturating_add(is_only_source.into());
            held.due = held.due.min(now + REFUSAL_DELAY);
        }
    }

    /// Moves the downloads that this complete message has overtaken to its source. Otherwise later
    /// messages would pile up behind them.
    pub(super) fn hurry_predecessors(&mut self, now: Mono, id: &MessageId) {
        let complete = self.held.complete.get(id);
        let Some((later, &link)) = complete.and_then(|held| Some((held, held.sources.front()?)))
        else {
            return;
        };
        for held in self.held.incomplete.values_mut() {
            let is_about_to_end = held.received.saturating_add(held.in_flight) == held.pieces.len()
                && now < held.last_progress + OVERTAKEN_TIMEOUT;
            if held.precedes(later)
                && held.sources.front() != Some(&link)
                && !is_about_to_end
                && !held.lacking.contains_key(&link)
            {
                held.prefer_source(link);
            }
        }
    }

    /// Makes orphans of the selected messages, whose author has vanished.
    pub(in crate::broadcast) fn on_author_gone(
        &mut self,
        fate: Fate,
        is_meant: &dyn Fn(&Signed) -> bool,
    ) {
        for held in (self.held.incomplete.values_mut()).filter(|held| is_meant(&held.message)) {
            let patience = match fate {
                Fate::Left => ORPHAN_PATIENCE,
                Fate::Disconnected => OUTAGE_PATIENCE,
                Fate::Frozen => FROZEN_AUTHOR_PATIENCE,
            };
            held.orphan_patience = Some(
                held.orphan_patience
                    .map_or(patience, |old| old.min(patience)),
            );
        }
    }

    /// Notes that no vanished author is merely frozen.
    pub(in crate::broadcast) fn expect_no_author_back(&mut self) {
        for held in self.held.incomplete.values_mut() {
            held.orphan_patience = held.orphan_patience.map(|old| old.min(OUTAGE_PATIENCE));
        }
    }

    pub(in crate::broadcast) fn on_author_back(&mut self, author: PeerId) {
        for held in self.held.incomplete.values_mut() {
            held.orphan_patience
                .take_if(|_| held.message.origin == author);
        }
    }

    /// Moves the stalled downloads of an author's messages to this new link to that author, and
    /// reports the complete ones, because the author may be waiting to hear of them.
    pub(in crate::broadcast) fn on_link(
        &mut self,
        now: Mono,
        link: LinkId,
        author: PeerId,
        out: &mut Vec<Output>,
    ) {
        for held in self.held.incomplete.values_mut() {
            // A search has not asked this neighbour.
            held.searched_at = None;
            if held.message.origin == author && (held.timeouts > 0 || held.sources.is_empty()) {
                held.prefer_source(link);
            }
        }
        self.request_pieces(now, link, author, out);
        for (&message, held) in self.held.complete.iter() {
            if held.message.origin == author && !held.is_replaced {
                out.push(report_done(vec![link], message));
            }
        }
    }

    /// Whether a download of this log has stalled, and a search has not found its next piece.
    pub(in crate::broadcast) fn has_searched_in_vain(&self, log: LogId) -> bool {
        (self.held.incomplete.values())
            .any(|held| held.message.log == Some(log) && held.timeouts > TIMEOUTS_UNTIL_SEARCH)
    }

    /// Keeps the downloads from being given up now, because further links are expected.
    pub(in crate::broadcast) fn await_links(&mut self, now: Mono) {
        for held in self.held.incomplete.values_mut() {
            held.timeouts = held.timeouts.min(TIMEOUTS_UNTIL_SEARCH);
            held.searched_at = held.searched_at.map(|at| at.max(now));
        }
    }

    /// Notes that we have paused, which is no stall of any download.
    pub(in crate::broadcast) fn on_wake(&mut self, now: Mono) {
        for held in self.held.incomplete.values_mut() {
            held.note_progress_of_author(now);
        }
    }

    /// Switches stalled downloads to their next sources, and drops expired and failed messages.
    /// A complete message does not expire while it `is_current`.
    pub(in crate::broadcast) fn on_timeout(
        &mut self,
        now: Mono,
        neighbors: &Neighbors,
        is_current: &dyn Fn(&Signed) -> bool,
        is_alone: bool,
        out: &mut Vec<Output>,
    ) {
        // No piece can cross a paused link, so its transfers must not time out.
        let is_paused = |link| neighbors.get(link).is_some_and(Link::is_paused);
        for (_, path) in self.paths.iter_mut().filter(|(link, _)| is_paused(**link)) {
            path.heard = now;
            path.served = now;
        }
        let is_wanted =
            |held: &LargeMessage| held.is_wanted(now, &self.paths) || is_current(&held.message);
        // `old` lists the messages to drop, and `idle` the links and authors for which to request
        // pieces again.
        let (mut old, mut idle) = (self.held.expired(now, is_wanted), Vec::new());
        for (id, held) in self.held.incomplete.iter_mut() {
            if now < held.deadline() {
                continue;
            }
            // If the message leaves its source, the author's next one gets its turn there.
            let (source, author) = (held.sources.front().copied(), held.message.origin);
            idle.extend(source.map(|link| (link, author)));
            if (held.timeouts >= MAX_TIMEOUTS && now >= held.due)
                || held.abandoned_at().is_some_and(|at| at <= now)
            {
                old.push(*id);
                continue;
            }
            if held.search_due().is_some_and(|due| due <= now) {
                held.searched_at = Some(now + neighbors.median_round_trip() * 4);
                held.search(neighbors, out);
            }
            if now < held.due {
                continue;
            }
            held.due = now + PIECE_TIMEOUT;
            if source.is_some_and(is_paused) {
                held.last_progress = now;
            }
            let path = source.and_then(|source| self.paths.get(&source));
            // A source that is sending pieces of other messages is only busy, and gets more time.
            let is_moving = path.is_some_and(|path| now < path.heard + PIECE_TIMEOUT);
            let is_refused = std::mem::take(&mut held.is_refused);
            let has_timed_out = is_refused
                || (held.in_flight > 0
                    && (!is_moving || now >= held.last_progress + BUSY_SOURCE_TIMEOUT));
            if has_timed_out || source.is_none() {
                held.cancel_requests();
                // While we are cut off, nobody has failed to send the message.
                let is_cut_off = !neighbors.has_mesh_link() && !is_alone;
                held.timeouts = held.timeouts.saturating_add((!is_cut_off).into());
                // Any neighbour may have the message by now, even if it never sent us the manifest.
                for (link, _) in neighbors.mesh_links() {
                    if !held.sources.contains(&link) {
                        held.sources.push_back(link);
                    }
                }
                if has_timed_out && !held.sources.is_empty() {
                    held.sources.rotate_left(1);
                }
                // Refusals follow each other too quickly for a search after each.
                if held.timeouts >= TIMEOUTS_UNTIL_SEARCH && !(is_refused && held.is_searching) {
                    held.search(neighbors, out);
                }
            }
            idle.extend(held.sources.front().map(|link| (*link, author)));
        }
        for id in old {
            let manifest = self.abandon(&id, out);
            self.lost.extend(manifest);
        }
        self.queue.last_check = now;
        self.start_queued(now, neighbors, out);
        for (link, author) in idle {
            self.request_pieces(now, link, author, out);
        }
    }
}
