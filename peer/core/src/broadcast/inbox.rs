//! Puts the messages for the application into order.
//!
//! Within a lane, a message waits for its predecessor, and for its own pieces if it is large. Lanes
//! do not wait for each other.
//!
//! After an absence, the missed messages of each author arrive separately. They are then *merged*:
//! collected for a moment, and delivered in the order of their logical clocks, in which an answer
//! follows its question. On a slow line, a backlog of large values holds up only its own lane.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use easypeers_proto::crypto::place::{Lane, LogId};
use easypeers_proto::wire::frame::Way;

use super::Output;
use super::log::{Log, weight};
use crate::map::Map;
use crate::message::Signed;
use crate::time::Mono;

/// The most bytes that wait: enough for two of the largest messages.
const MAX_BYTES: usize = 36 << 20;

/// In the first part of a merge, new messages wait too, because they may answer missed ones.
const FULL_MERGE_TIME: Duration = Duration::from_millis(500);

/// How long those new messages wait for a backlog of small ones.
const MAX_NEW_WAIT: Duration = Duration::from_secs(1);

/// The longest merge, and the same while it holds only missed messages and keeps delivering some.
const MAX_MERGE_TIME: Duration = Duration::from_secs(5);
const MAX_SLOW_MERGE_TIME: Duration = Duration::from_secs(40);

/// How long a merge waits for the `join` of its authors.
const MAX_JOIN_TIME: Duration = Duration::from_secs(2);

/// How long other lanes wait for a backlog of large values.
const MAX_BULK_TIME: Duration = Duration::from_millis(500);

/// The most merged messages that are delivered at once, and the pause before the next ones. The
/// application must get to read in between, because only a few thousand may be unread.
const PORTION: (usize, Duration) = (1024, Duration::from_millis(50));

/// A broadcast for the application.
#[derive(Debug)]
pub struct Delivery {
    /// The message, or the manifest of a large one.
    pub message: Arc<Signed>,
    /// The number of links that it has crossed.
    pub hops: u8,
    /// When it was sent, by our clock, in milliseconds since 1970.
    pub born_ms: u64,
    /// The content of a large message.
    pub data: Option<Vec<u8>>,
    pub(super) is_fetched: bool,
    /// It was sent after the absence that we are catching up on.
    pub(super) is_new: bool,
}

impl Delivery {
    pub(super) fn new(message: &Arc<Signed>, way: Way) -> Self {
        Self {
            message: Arc::clone(message),
            hops: way.hops,
            born_ms: way.born_ms,
            data: None,
            is_fetched: way.is_fetched,
            is_new: false,
        }
    }

    fn is_complete(&self) -> bool {
        self.data.is_some() || !self.message.is_manifest()
    }

    fn weight(&self) -> usize {
        weight(&self.message).saturating_add(self.data.as_ref().map_or(0, Vec::len))
    }
}

/// Adds a message to a list that is in the order of the logical clocks.
fn insert_by_clock(list: &mut Vec<Delivery>, new: Delivery) {
    let at = list.partition_point(|other| other.message.clock_ms() <= new.message.clock_ms());
    list.insert(at, new);
}

#[derive(Debug)]
struct Merge {
    began: Mono,
    /// The merge lasts at least until the first time, and at most until the second.
    until: Mono,
    limit: Mono,
    /// When the next portion is due, once the first has been delivered.
    next_portion: Option<Mono>,
    /// When messages last went ahead of a backlog of large values.
    overtaken: Mono,
    /// The logs that take part.
    logs: Vec<LogId>,
    /// The application may not have had the `join` of one of their authors. That author's messages
    /// would wait for it after the merge, and lose their places.
    awaits_join: bool,
    held: Vec<Delivery>,
}

impl Merge {
    fn holds(&self, id: LogId) -> bool {
        self.held.iter().any(|held| held.message.log == Some(id))
    }

    fn earliest_end(&self) -> Mono {
        (self.until).max(self.began + MAX_JOIN_TIME * u32::from(self.awaits_join))
    }
}

/// A log of which we expect more missed messages.
#[derive(Debug, Default)]
struct Awaited {
    /// Their logical clocks are above this one.
    clock_ms: u64,
    /// Since when the log has brought only large values, and the lane of the last one. An answer's
    /// small messages come first, so none of those is under way then.
    bulk: Option<(Mono, Lane)>,
}

#[derive(Debug, Default)]
pub(super) struct Inbox {
    /// The waiting messages of each lane, sorted by number. No lane is empty.
    lanes: Map<(LogId, Lane), VecDeque<Delivery>>,
    merge: Option<Merge>,
    awaited: Map<LogId, Awaited>,
    bytes: usize,
}

impl Inbox {
    /// Asserts that the inbox is within its limit.
    #[cfg(any(test, fuzzing, debug_assertions))]
    pub(super) fn check(&self) {
        assert!(self.bytes <= MAX_BYTES, "bytes that are held");
        assert!(self.lanes.values().all(|lane| !lane.is_empty()));
    }

    /// Adds an ordered message. Call [`release`](Self::release) afterwards.
    pub(super) fn add(&mut self, id: LogId, new: Delivery) {
        self.bytes = self.bytes.saturating_add(new.weight());
        let key = (id, new.message.lane);
        if let Some(lane) = self.lanes.get_or_insert_with(key, VecDeque::new) {
            let at = lane.partition_point(|held| held.message.sequence < new.message.sequence);
            lane.insert(at, new);
        }
    }

    /// Takes a large message out, because its pieces have arrived or never will.
    pub(super) fn take(&mut self, id: LogId, manifest: &Signed) -> Option<Delivery> {
        let key = (id, manifest.lane);
        let lane = self.lanes.get_mut(&key)?;
        let at = lane
            .iter()
            .position(|held| held.message.id == manifest.id)?;
        let taken = lane.remove(at)?;
        self.lanes.retain(|_, lane| !lane.is_empty());
        self.bytes = self.bytes.saturating_sub(taken.weight());
        Some(taken)
    }

    /// Delivers the messages of this log that need not wait any more.
    pub(super) fn release(&mut self, now: Mono, id: LogId, log: &Log, out: &mut Vec<Output>) {
        let mut ready = Vec::new();
        for (_, lane) in self.lanes.iter_mut().filter(|((of, _), _)| *of == id) {
            while (lane.front())
                .is_some_and(|first| first.is_complete() && log.has_predecessor_of(&first.message))
            {
                if let Some(first) = lane.pop_front() {
                    insert_by_clock(&mut ready, first);
                }
            }
        }
        if ready.is_empty() {
            return;
        }
        self.lanes.retain(|_, lane| !lane.is_empty());
        for delivery in ready {
            self.bytes = self.bytes.saturating_sub(delivery.weight());
            self.deliver(now, id, delivery, out);
        }
    }

    /// Delivers a message whose turn in its lane has come, unless it takes part in a merge.
    fn deliver(&mut self, now: Mono, id: LogId, new: Delivery, out: &mut Vec<Output>) {
        match &mut self.merge {
            Some(merge)
                if now < merge.began + FULL_MERGE_TIME
                    || merge.next_portion.is_some()
                    || merge.logs.contains(&id)
                    || merge.holds(id) =>
            {
                self.bytes = self.bytes.saturating_add(new.weight());
                insert_by_clock(&mut merge.held, new);
            }
            _ => out.push(Output::Deliver(new)),
        }
    }

    /// Merges the next messages at least until this time. `missed` is one that has just come.
    pub(super) fn merge(&mut self, now: Mono, until: Mono, missed: Option<&Signed>) {
        let log = missed.and_then(|message| message.log);
        if let Some((message, awaited)) = missed.zip(log.and_then(|id| self.awaited.get_mut(&id))) {
            let since = awaited.bulk.map_or(now, |(since, _)| since);
            awaited.bulk = message.is_large().then_some((since, message.lane));
        }
        if self.end().is_some_and(|end| end < now) {
            self.merge.take_if(|merge| merge.held.is_empty());
        }
        let merge = self.merge.get_or_insert_with(|| Merge {
            began: now,
            until,
            limit: now + MAX_MERGE_TIME,
            next_portion: None,
            overtaken: Mono::ZERO,
            logs: Vec::new(),
            awaits_join: false,
            held: Vec::new(),
        });
        merge.logs.extend(log.filter(|id| !merge.logs.contains(id)));
    }

    /// Lets a merge that is under way last until this time, unless it awaits messages then.
    pub(super) fn merge_until(&mut self, until: Mono) {
        if let Some(merge) = &mut self.merge {
            merge.until = until.min(merge.limit);
        }
    }

    pub(super) fn merge_began(&self) -> Option<Mono> {
        self.merge.as_ref().map(|merge| merge.began)
    }

    /// Says whether a merge that is under way must wait for the `join` of an author.
    pub(super) const fn await_join(&mut self, awaits_join: bool) {
        if let Some(merge) = &mut self.merge {
            merge.awaits_join = awaits_join;
        }
    }

    /// The logs of a merge that waits for the `join` of an author.
    pub(super) fn awaiting_join(&self) -> Option<&[LogId]> {
        let merge = self.merge.as_ref().filter(|merge| merge.awaits_join)?;
        Some(&merge.logs)
    }

    /// Whether a message of this log waits for its predecessor or its pieces.
    pub(super) fn holds(&self, id: LogId) -> bool {
        self.lanes.keys().any(|(of, _)| *of == id)
    }

    /// Whether a message of this log waits for the end of a merge.
    pub(super) fn is_merging(&self, id: LogId) -> bool {
        self.merge.as_ref().is_some_and(|merge| merge.holds(id))
    }

    /// Says that we expect missed messages of this log with logical clocks above `clock_ms`, or
    /// none.
    pub(super) fn set_awaited(&mut self, id: LogId, clock_ms: Option<u64>) {
        let Some(clock_ms) = clock_ms else {
            self.awaited.remove(&id);
            return;
        };
        if let Some(awaited) = self.awaited.get_or_insert_with(id, Awaited::default) {
            awaited.clock_ms = clock_ms;
        }
    }

    /// When the messages that are being merged are due.
    pub(super) fn deadline(&self) -> Option<Mono> {
        let merge = self.merge.as_ref().filter(|merge| !merge.held.is_empty())?;
        let overtaking = self.overtaking_time().unwrap_or(merge.began + MAX_NEW_WAIT);
        let overtaking = Some(overtaking).filter(|due| merge.overtaken < *due);
        self.end().into_iter().chain(overtaking).min()
    }

    /// From when on messages may go ahead, if the merge waits only for large values.
    fn overtaking_time(&self) -> Option<Mono> {
        let merge = self.merge.as_ref()?;
        if self.awaited.is_empty() || merge.next_portion.is_some() || merge.held.len() > PORTION.0 {
            return None;
        }
        (self.awaited.values()).try_fold(merge.earliest_end(), |time, awaited| {
            Some(time.max(awaited.bulk?.0 + MAX_BULK_TIME))
        })
    }

    /// Delivers the new messages of authors without a backlog. If only large values are awaited, it
    /// also delivers the messages that precede those, or are in other lanes.
    fn overtake(&mut self, now: Mono, out: &mut Vec<Output>) {
        let bulk_time = self.overtaking_time();
        let is_due = |merge: &&mut Merge| {
            let once = merge.began + MAX_NEW_WAIT;
            bulk_time.map_or(merge.overtaken < once && once <= now, |due| due <= now)
        };
        let Some(merge) = self.merge.as_mut().filter(is_due) else {
            return;
        };
        merge.overtaken = now;
        let mut blocked = Vec::new();
        let is_free = |held: &mut Delivery| {
            let key = (held.message.log, held.message.lane);
            let is_free = !blocked.contains(&key)
                && (held.is_new || bulk_time.is_some())
                && self.awaited.iter().all(|(id, awaited)| {
                    held.message.clock_ms() <= awaited.clock_ms
                        || (held.is_new && key.0 != Some(*id))
                        || awaited.bulk.is_some_and(|(_, lane)| lane != key.1)
                });
            blocked.extend(Some(key).filter(|key| !is_free && !blocked.contains(key)));
            is_free
        };
        let count = merge.held.len();
        for delivery in merge.held.extract_if(.., is_free) {
            self.bytes = self.bytes.saturating_sub(delivery.weight());
            out.push(Output::Deliver(delivery));
        }
        let is_missed = |held: &Delivery| held.is_fetched && !held.is_new;
        if bulk_time.is_some() && merge.held.len() < count && merge.held.iter().all(is_missed) {
            merge.limit = (now + MAX_MERGE_TIME).min(merge.began + MAX_SLOW_MERGE_TIME);
        }
    }

    /// When the merge ends, unless more messages are awaited by then.
    fn end(&self) -> Option<Mono> {
        let merge = self.merge.as_ref()?;
        Some(match merge.next_portion {
            Some(due) => due,
            None if self.awaited.is_empty() => merge.earliest_end(),
            None => merge.limit,
        })
    }

    /// Delivers the next portion of the merge if that is due by this time. It delivers all if the
    /// merge holds too much, or if `until` is [`Mono::MAX`].
    pub(super) fn end_merge(&mut self, until: Mono, out: &mut Vec<Output>) {
        let is_forced = until == Mono::MAX || self.bytes > MAX_BYTES;
        let is_due = self.end() <= Some(until) || is_forced;
        let Some(mut merge) = self.merge.take_if(|_| is_due) else {
            return self.overtake(until, out);
        };
        let mut held = std::mem::take(&mut merge.held).into_iter();
        for delivery in (held.by_ref()).take(if is_forced { usize::MAX } else { PORTION.0 }) {
            self.bytes = self.bytes.saturating_sub(delivery.weight());
            out.push(Output::Deliver(delivery));
        }
        if held.len() > 0 {
            (merge.held, merge.next_portion) = (held.collect(), Some(until + PORTION.1));
            self.merge = Some(merge);
        }
    }

    /// The large messages for which later ones wait.
    pub(super) fn blockers(&self) -> impl Iterator<Item = &Signed> {
        let earlier = self
            .lanes
            .values()
            .flat_map(|lane| lane.iter().rev().skip(1));
        earlier
            .filter(|held| !held.is_complete())
            .map(|held| &*held.message)
    }

    /// The messages that wait for their predecessors or their pieces.
    pub(super) fn waiting(&self) -> impl Iterator<Item = &Signed> {
        self.lanes.values().flatten().map(|held| &*held.message)
    }

    /// The first message of the lane that holds the most bytes, if too much waits. If this peer
    /// `is_leaving`, any lane counts in which a complete message waits.
    pub(super) fn obstacle(&self, is_leaving: bool) -> Option<(LogId, Arc<Signed>)> {
        let is_full = self.bytes > MAX_BYTES;
        let lanes = self.lanes.iter().take_while(|_| is_leaving || is_full);
        let lanes = lanes.filter(|(_, lane)| is_full || lane.iter().any(Delivery::is_complete));
        let ((id, _), lane) =
            lanes.max_by_key(|(_, lane)| lane.iter().map(Delivery::weight).sum::<usize>())?;
        Some((*id, Arc::clone(&lane.front()?.message)))
    }
}
