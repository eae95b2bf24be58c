//! Puts the messages for the application into order.
//!
//! Within a lane, a message waits for its predecessor, and for its own pieces if it is large. Lanes
//! do not wait for each other.
//!
//! After an absence, the missed messages of each author arrive separately. They are then *merged*:
//! collected for a moment, and delivered in the order of their logical clocks, in which an answer
//! follows its question.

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

/// The longest merge.
const MAX_MERGE_TIME: Duration = Duration::from_secs(5);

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
}

impl Delivery {
    pub(super) fn new(message: &Arc<Signed>, way: Way) -> Self {
        Self {
            message: Arc::clone(message),
            hops: way.hops,
            born_ms: way.born_ms,
            data: None,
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
    /// The merge lasts at least until then.
    until: Mono,
    /// When the next portion is due, once the first has been delivered.
    next_portion: Option<Mono>,
    /// The logs that take part.
    logs: Vec<LogId>,
    held: Vec<Delivery>,
}

#[derive(Debug, Default)]
pub(super) struct Inbox {
    /// The waiting messages of each lane, sorted by number. No lane is empty.
    lanes: Map<(LogId, Lane), VecDeque<Delivery>>,
    merge: Option<Merge>,
    /// The logs of which we expect more missed messages.
    awaited: Map<LogId, ()>,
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
                    || merge.logs.contains(&id) =>
            {
                merge
                    .logs
                    .extend(Some(id).filter(|id| !merge.logs.contains(id)));
                self.bytes = self.bytes.saturating_add(new.weight());
                insert_by_clock(&mut merge.held, new);
            }
            _ => out.push(Output::Deliver(new)),
        }
    }

    /// Merges the next messages at least until this time. `log` is one that has missed messages.
    pub(super) fn merge(&mut self, now: Mono, until: Mono, log: Option<LogId>) {
        if self.end().is_some_and(|end| end < now) {
            self.merge.take_if(|merge| merge.held.is_empty());
        }
        let merge = self.merge.get_or_insert_with(|| Merge {
            began: now,
            until,
            next_portion: None,
            logs: Vec::new(),
            held: Vec::new(),
        });
        merge.logs.extend(log.filter(|id| !merge.logs.contains(id)));
    }

    /// Whether a message of this log waits for its predecessor or its pieces.
    pub(super) fn holds(&self, id: LogId) -> bool {
        self.lanes.keys().any(|(of, _)| *of == id)
    }

    /// Whether a message of this log waits for the end of a merge.
    pub(super) fn is_merging(&self, id: LogId) -> bool {
        let mut merged = self.merge.iter().flat_map(|merge| &merge.held);
        merged.any(|held| held.message.log == Some(id))
    }

    pub(super) fn set_awaited(&mut self, id: LogId, is_awaited: bool) {
        match is_awaited {
            true => self.awaited.insert(id, ()),
            false => self.awaited.remove(&id),
        };
    }

    /// When the messages that are being merged are due.
    pub(super) fn deadline(&self) -> Option<Mono> {
        self.merge.as_ref()?.held.first().and_then(|_| self.end())
    }

    /// When the merge ends, unless more messages are awaited by then.
    fn end(&self) -> Option<Mono> {
        let merge = self.merge.as_ref()?;
        Some(merge.next_portion.unwrap_or(match self.awaited.is_empty() {
            true => merge.until,
            false => merge.began + MAX_MERGE_TIME,
        }))
    }

    /// Delivers the next portion of the merge if that is due by this time. It delivers all if the
    /// merge holds too much, or if `until` is [`Mono::MAX`].
    pub(super) fn end_merge(&mut self, until: Mono, out: &mut Vec<Output>) {
        let is_forced = until == Mono::MAX || self.bytes > MAX_BYTES;
        let is_due = self.end() <= Some(until) || is_forced;
        let Some(mut merge) = self.merge.take_if(|_| is_due) else {
            return;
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

    /// The first message of the lane that holds the most bytes, if too much waits or `is_leaving`.
    pub(super) fn obstacle(&self, is_leaving: bool) -> Option<(LogId, Arc<Signed>)> {
        let lanes = self
            .lanes
            .iter()
            .take_while(|_| is_leaving || self.bytes > MAX_BYTES);
        let ((id, _), lane) =
            lanes.max_by_key(|(_, lane)| lane.iter().map(Delivery::weight).sum::<usize>())?;
        Some((*id, Arc::clone(&lane.front()?.message)))
    }
}
