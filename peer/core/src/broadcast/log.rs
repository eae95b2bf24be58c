//! One log of one author: the messages that we keep of it, and how far we and each neighbour have
//! got.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use easypeers_proto::PeerId;
use easypeers_proto::crypto::place::Order;
use easypeers_proto::wire::frame::{Want, Way, Wish};

use super::Output;
use super::uplink::Uplink;
use crate::map::Map;
use crate::message::{Class, LinkId, Signed};
use crate::time::Mono;

/// The bytes of bookkeeping that are counted for each message.
const OVERHEAD_BYTES: usize = 256;

/// How many WANT frames in a row an honest neighbour may answer too late, as on a slow link.
const TOLERATED_FAILURES: u8 = 2;

/// The most messages and bytes in one answer to a WANT. It has at least one message.
const MAX_ANSWER: (usize, usize) = (256, 128 << 10);

/// An answer with large messages ends at this many bytes, unless the last one has arrived quickly.
const MAX_SLOW_ANSWER_BYTES: usize = 32 << 10;

/// The most small messages and bytes that an answer takes along from behind a backlog of large
/// ones.
const MAX_PREVIEW: (usize, usize) = (128, 32 << 10);

/// The most consecutive messages that we ask for although we have them, to join two gaps.
const MAX_REPEATED_RUN: usize = 16;

/// The most messages and bytes from before its start that a newcomer gets of each log. It keeps
/// them for members that are away, and the last one proves the log's position.
const MAX_TAIL: (usize, usize) = (8, 8 << 10);

/// The bytes that a message counts against a limit.
pub(super) fn weight(message: &Signed) -> usize {
    message.bytes.len().saturating_add(OVERHEAD_BYTES)
}

/// A message that we keep.
#[derive(Debug, Clone)]
pub(super) struct Entry {
    pub(super) message: Arc<Signed>,
    /// How the message has come to us. Its `born_ms` is by our clock.
    pub(super) way: Way,
    /// The application has had this latest message.
    pub(super) is_shown: bool,
}

impl Entry {
    pub(super) fn number(&self) -> u64 {
        self.message.sequence
    }

    /// The output that sends this message to a neighbour that has missed it.
    pub(super) fn resend(&self, link: LinkId, class: Class) -> Output {
        let mut way = self.way;
        way.is_fetched = true;
        Output::SendGossip {
            links: vec![link],
            way,
            message: Arc::clone(&self.message),
            class,
        }
    }

    /// When the previous message of the log was sent, by our clock.
    pub(super) fn previous_born_ms(&self) -> u64 {
        let gap_ms = self.message.place.map_or(0, |place| place.gap_ms);
        self.way.born_ms.saturating_sub(gap_ms)
    }
}

/// What we know of one neighbour's part in one log.
#[derive(Debug, Default)]
pub(super) struct Remote {
    /// The neighbour can send us the messages after `dropped`, through `have`.
    pub(super) have: u64,
    pub(super) dropped: u64,
    /// Our own position when the link came up.
    pub(super) linked_at: u64,
    /// The last message that the neighbour has brought us.
    pub(super) pushed: u64,
    /// The latest run of consecutive messages that the neighbour has fetched from us.
    pub(super) served: Range<u64>,
    /// We have refused its messages up to this number for their age, and do not ask for them again.
    pub(super) refused: u64,
    /// The lowest number that we have sent it to keep for absent members, or 0.
    pub(super) backfilled: u64,
    /// A WANT before this time shows that our last answer has arrived quickly.
    pub(super) quick_until: Mono,
    /// The last small message that it has had ahead of its turn.
    pub(super) previewed: u64,
    /// The cost of the path from the author through this neighbour to us.
    pub(super) cost: u32,
    pub(super) wish: Wish,
    /// Our position has changed since we last sent it to this neighbour.
    pub(super) is_stale: bool,
    /// We ask this neighbour at this time, unless we have this number by then.
    pub(super) overdue: Option<(Mono, u64)>,
    /// When we last asked this neighbour, and the highest number that we have asked for.
    pub(super) asked_at: Mono,
    pub(super) asked_through: u64,
    /// Its last answer had no room for all that it has.
    pub(super) has_more: bool,
    /// How many WANT frames in a row have failed.
    pub(super) failures: u8,
}

impl Remote {
    pub(super) const fn keeps(&self, number: u64) -> bool {
        self.dropped < number && number <= self.have
    }
}

/// A WANT whose answer is incomplete.
#[derive(Debug, Clone, Copy)]
pub(super) struct Fetch {
    pub(super) link: LinkId,
    /// We expect the messages after the first number, through the second.
    pub(super) after: u64,
    pub(super) through: u64,
    pub(super) sent: Mono,
    /// How many messages of the answer have arrived, and how many it has.
    pub(super) received: u64,
    pub(super) count: Option<u64>,
}

impl Fetch {
    pub(super) fn is_answered(&self) -> bool {
        self.count.is_some_and(|count| count <= self.received)
    }
}

/// How the messages of one log reach us.
#[derive(Debug, Default)]
pub(super) struct Path {
    /// The author keeps sending.
    pub(super) is_stream: bool,
    pub(super) source: Option<LinkId>,
    /// The previous source, which goes on sending until the new one takes over.
    pub(super) former: Option<LinkId>,
    /// The source had the messages up to this number before we chose it.
    pub(super) owed_after: u64,
    /// A source that had the next message and did not send it. That is a fault unless the message
    /// is old or has ended the stream.
    pub(super) suspect: Option<LinkId>,
    /// The source is our first and does not know that yet, so the other neighbours must not stop.
    pub(super) is_untold: bool,
    /// The cost of the path by which the newest message came.
    pub(super) cost: u32,
    /// The number of the last message that cost more than the one before it. A neighbour's cost
    /// counts only from this message on, because it may have come through us before. That prevents
    /// loops, as in DSDV (Perkins and Bhagwat, 1994).
    pub(super) rose_at: u64,
}

impl Path {
    /// What we want from the neighbour on this link.
    pub(super) fn wish(&self, link: LinkId) -> Wish {
        match self.source {
            None => Wish::Open,
            Some(source) if source == link || self.former == Some(link) => Wish::Send,
            Some(_) if self.is_untold => Wish::Open,
            Some(_) => Wish::Stop,
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct Log {
    /// `None` until we have verified a message.
    pub(super) author: Option<PeerId>,
    /// We write this log.
    pub(super) is_own: bool,
    /// The neighbour that has named this log, while it is only hearsay.
    pub(super) named_by: Option<LinkId>,
    /// Sorted by number.
    pub(super) entries: VecDeque<Entry>,
    pub(super) bytes: usize,
    /// How many of those bytes do not count against the limit of all logs.
    pub(super) spared: usize,
    /// Every message up to this number has arrived, or is not awaited any more.
    pub(super) have: u64,
    /// We can pass on the messages after this number, through `have`.
    pub(super) dropped: u64,
    /// The lowest number that is recent enough for the application. It gets all higher ones too.
    pub(super) wanted_from: Option<u64>,
    /// The application has been told that the messages up to this number are lost.
    pub(super) excused: u64,
    /// A neighbour that is gone had the messages up to this number.
    pub(super) promised: u64,
    /// When the last message was sent, by our clock, and when the log last changed.
    pub(super) born_ms: u64,
    pub(super) changed: Mono,
    pub(super) remotes: Map<LinkId, Remote>,
    pub(super) path: Path,
    pub(super) uplink: Uplink,
    pub(super) fetch: Option<Fetch>,
    /// Since when we have lacked a message without getting any closer to it.
    pub(super) stuck_since: Option<Mono>,
    /// Until this time, the messages that we lack are taken to be queued on a link to us.
    pub(super) queued_until: Mono,
    /// When the log's next timer is due.
    pub(super) due: Option<Mono>,
}

impl Log {
    /// The index of the first entry after this number.
    pub(super) fn index_after(&self, number: u64) -> usize {
        // Most lookups are for the newest message, and a binary search misses the CPU cache.
        if (self.entries.back()).is_none_or(|last| last.number() <= number) {
            return self.entries.len();
        }
        (self.entries).partition_point(|entry| entry.number() <= number)
    }

    fn index_of(&self, number: u64) -> Option<usize> {
        let at = self.index_after(number).checked_sub(1)?;
        (self.entries.get(at)?.number() == number).then_some(at)
    }

    /// Whether this message has arrived, or is not awaited any more.
    pub(super) fn contains(&self, number: u64) -> bool {
        number <= self.have || self.keeps(number)
    }

    /// Whether we have skipped this message as too old for the application, and keep the next one.
    pub(super) fn may_backfill(&self, number: u64) -> bool {
        number == self.dropped
            && self.wanted_from.is_none_or(|first| number < first)
            && (self.entries.front()).is_some_and(|next| next.number().saturating_sub(1) == number)
    }

    /// This message, if we keep it although it is too old for the application.
    pub(super) fn unwanted(&self, number: u64) -> Option<&Entry> {
        (self.entry(number)).filter(|_| self.wanted_from.is_none_or(|first| number < first))
    }

    pub(super) fn entry(&self, number: u64) -> Option<&Entry> {
        self.entries.get(self.index_of(number)?)
    }

    pub(super) fn keeps(&self, number: u64) -> bool {
        self.index_of(number).is_some()
    }

    /// The highest number that the log [contains](Self::contains).
    pub(super) fn top(&self) -> u64 {
        self.entries.back().map_or(0, Entry::number).max(self.have)
    }

    /// The first message behind a *gap*, which is a range of messages that we lack.
    pub(super) fn behind_gap(&self) -> Option<&Entry> {
        self.entries.get(self.index_after(self.have))
    }

    /// The end of the gaps that we ask for with one WANT. A few small messages that have overtaken
    /// large ones do not separate two gaps, because a second copy costs less than another WANT.
    pub(super) fn end_of_gaps(&self) -> Option<u64> {
        let (mut end, mut previous, mut run) = (None, self.have, 0usize);
        for entry in self.entries.range(self.index_after(self.have)..) {
            if entry.number() > previous.saturating_add(1) {
                (end, run) = (Some(entry.number().saturating_sub(1)), 0);
            }
            (previous, run) = (entry.number(), run.saturating_add(1));
            if entry.message.is_large() || run > MAX_REPEATED_RUN {
                break;
            }
        }
        end
    }

    /// The last message before the first gap.
    pub(super) fn last(&self) -> Option<&Signed> {
        let at = self.index_after(self.have).checked_sub(1)?;
        Some(&self.entries.get(at)?.message)
    }

    /// Whether a neighbour that we still trust has messages that we lack.
    pub(super) fn is_catching_up(&self) -> bool {
        let mut remotes = self.remotes.values();
        remotes.any(|remote| remote.failures <= TOLERATED_FAILURES && self.is_offered_by(remote))
    }

    /// The highest number that a neighbour has said it has. One that is gone counts only for our
    /// next message, so that its lie cannot excuse later losses.
    pub(super) fn highest_claim(&self) -> u64 {
        let next = self.have.max(self.excused).saturating_add(1);
        let claims = self.remotes.values().map(|remote| remote.have);
        claims.fold(self.promised.min(next), u64::max)
    }

    /// Whether this neighbour can send us a message that we lack: one in the first gap, or without
    /// a gap any later one.
    pub(super) fn is_offered_by(&self, remote: &Remote) -> bool {
        let first = remote.dropped.max(self.have).saturating_add(1);
        first <= remote.have && self.behind_gap().is_none_or(|next| first < next.number())
    }

    /// Adds a message that the log does not contain.
    pub(super) fn insert(&mut self, now: Mono, entry: Entry) {
        self.bytes = self.bytes.saturating_add(weight(&entry.message));
        self.born_ms = self.born_ms.max(entry.way.born_ms);
        self.changed = now;
        if self.entries.is_empty() {
            // Most logs of a large room have only one message.
            self.entries.reserve_exact(1);
        }
        self.entries.insert(self.index_after(entry.number()), entry);
    }

    /// Moves `have` over the messages that have arrived, and over a gap that lies before
    /// `wanted_ms` and before everything that the application gets.
    pub(super) fn advance(&mut self, wanted_ms: u64) {
        while let Some(next) = self.behind_gap() {
            let (number, previous) = (next.number(), next.number().saturating_sub(1));
            if previous > self.have {
                let has_begun = self.wanted_from.is_some_and(|first| first < number);
                if has_begun || next.previous_born_ms() >= wanted_ms {
                    return;
                }
                self.dropped = previous;
            }
            self.have = number;
        }
    }

    /// Removes a message.
    pub(super) fn remove(&mut self, number: u64) {
        let at = self.index_of(number);
        if let Some(entry) = at.and_then(|at| self.entries.remove(at)) {
            self.bytes = self.bytes.saturating_sub(weight(&entry.message));
            self.dropped = self.dropped.max(number.min(self.have));
        }
    }

    /// Removes the oldest messages for as long as `is_surplus` holds, but none behind a gap.
    pub(super) fn trim(&mut self, is_surplus: impl Fn(usize, &Entry) -> bool) {
        while let Some(oldest) = self.entries.front()
            && oldest.number() <= self.have
            && is_surplus(self.bytes, oldest)
        {
            self.remove(oldest.number());
        }
        if self.entries.len() < self.entries.capacity() / 4 {
            self.entries.shrink_to_fit();
        }
    }

    /// Whether the log has a later message with the key of this latest one.
    pub(super) fn is_replaced(&self, message: &Signed) -> bool {
        let mut later = self.entries.range(self.index_after(message.sequence)..);
        later.any(|entry| entry.message.has_key_of(message))
    }

    /// Removes the older messages with the key of this latest one. Returns whether the application
    /// should get it, because it `is_wanted` and the application has had nothing newer.
    pub(super) fn show_latest(&mut self, message: &Signed, is_wanted: bool) -> bool {
        let Some(at) = self.index_of(message.sequence) else {
            return false;
        };
        if (self.entries.range(at..))
            .any(|entry| entry.is_shown && entry.message.has_key_of(message))
        {
            return false;
        }
        // A message behind a gap stays, or it would become a gap itself.
        let last_replaced = self.have.min(message.sequence.saturating_sub(1));
        self.entries.retain_mut(|entry| {
            entry.is_shown |= is_wanted && entry.number() == message.sequence;
            let is_replaced = entry.number() <= last_replaced && entry.message.has_key_of(message);
            if is_replaced {
                self.bytes = self.bytes.saturating_sub(weight(&entry.message));
            }
            !is_replaced
        });
        is_wanted
    }

    /// Whether the message that this one follows in its lane has arrived or is not awaited.
    pub(super) fn has_predecessor_of(&self, message: &Signed) -> bool {
        match message.place.map(|place| place.order) {
            Some(Order::After(distance)) => {
                self.contains(message.sequence.saturating_sub(distance))
            }
            _ => true,
        }
    }

    /// The messages with which we answer a WANT, and the number up to which that answer is all that
    /// we have.
    pub(super) fn answer(&self, want: &Want, is_quick: bool) -> (Vec<&Entry>, u64) {
        let through = want.through.min(self.have);
        let first = self.index_after(want.after.max(self.dropped));
        let part = self
            .entries
            .range(first..self.index_after(through).max(first));
        let is_old = |entry: &&Entry| entry.way.born_ms < want.since_ms;
        let old = part.clone().take_while(is_old).count();
        let tail = count_within(part.clone().take(old).rev(), MAX_TAIL);
        let rest = part.skip(old.saturating_sub(tail));
        let mut count = count_within(rest.clone(), MAX_ANSWER);
        if !is_quick && (rest.clone().take(count)).any(|entry| entry.message.is_large()) {
            count = count_within(rest.clone(), (count, MAX_SLOW_ANSWER_BYTES));
        }
        let next = rest.clone().nth(count);
        let through = next.map_or(through, |next| next.number().saturating_sub(1));
        (rest.take(count).collect(), through)
    }

    /// The first small messages between these numbers, which need not wait for the large ones.
    pub(super) fn preview(&self, after: u64, through: u64) -> impl Iterator<Item = &Entry> {
        let first = self.index_after(after);
        let end = self.index_after(through.min(self.have)).max(first);
        let small = (self.entries.range(first..end)).filter(|entry| !entry.message.is_large());
        small.clone().take(count_within(small, MAX_PREVIEW))
    }
}

/// How many of these messages it takes to reach one of the limits.
pub(super) fn count_within<'a>(
    entries: impl Iterator<Item = &'a Entry>,
    (most, most_bytes): (usize, usize),
) -> usize {
    let mut bytes = 0usize;
    let fits = |entry: &&Entry| {
        let before = bytes;
        bytes = bytes.saturating_add(weight(&entry.message));
        before < most_bytes
    };
    entries.take(most).take_while(fits).count()
}
