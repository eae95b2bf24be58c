//! The broadcasts that wait for their turn, in the order of their calls.
//!
//! Invariants: those of one lane without a key leave in order, and so do those of one key. A flush leaves after everything
//! before it. The queue is bounded in bytes, and refuses what does not fit.

use std::collections::{HashSet, VecDeque};

use easypeers_proto::crypto::envelope::Content;
use easypeers_proto::crypto::place::Lane;

use crate::direct::{LEAST_BYTES, QUEUE_BYTES};
use crate::peer::interface::{Call, Data, Failure};
use crate::time::Mono;

/// Largest broadcast that travels in one message; the size of a piece of a larger one.
pub(super) const MAX_UNCHUNKED_BYTES: usize = easypeers_proto::crypto::manifest::CHUNK;

/// Bytes that wait: four of the largest messages.
const MAX_QUEUED_BYTES: usize = QUEUE_BYTES;

/// Callers that wait for one broadcast with a key. The next one gets a place of its own.
const MAX_CALLERS_PER_MESSAGE: usize = 1024;

/// A broadcast, or an item of a channel.
#[derive(Debug)]
pub(super) struct Queued {
    pub(super) data: Data,
    pub(super) since: Mono,
    pub(super) lane: Lane,
    /// A newer message with the same key takes its place.
    pub(super) latest: Option<String>,
    pub(super) callers: Vec<Call>,
}

impl Queued {
    pub(super) fn size(&self) -> usize {
        self.data.1.len()
    }

    fn weight(&self) -> usize {
        self.size().max(LEAST_BYTES)
    }

    /// Whether it is outside the order of plain broadcasts.
    fn has_own_order(&self) -> bool {
        self.latest.is_some() || self.lane != Lane::PLAIN
    }
}

/// What waits for its turn.
#[derive(Debug)]
pub(super) enum Waiting {
    Message(Queued),
    /// Somebody wants to know when everything before it has arrived.
    Flush(Call),
}

impl Waiting {
    const fn message(&self) -> Option<&Queued> {
        match self {
            Self::Message(message) => Some(message),
            Self::Flush(_) => None,
        }
    }
}

/// All that waits.
#[derive(Debug, Default)]
pub(super) struct Queue {
    waiting: VecDeque<Waiting>,
    /// Items of channels that no neighbour can take, and the flushes behind them. They are older than the others of their lanes.
    parked: VecDeque<Waiting>,
    pub(super) bytes: usize,
    /// Messages that are [apart](Queued::has_own_order). Without any, the queue is never searched.
    with_own_order: usize,
    /// Messages with a key.
    pub(super) keyed: usize,
}

impl Queue {
    /// Queues a message, or lets it take the place of one with its key.
    pub(super) fn push(&mut self, new: Queued) -> Result<(), Failure> {
        let all = self.parked.iter_mut().chain(&mut self.waiting);
        let same = all.take_while(|_| new.latest.is_some());
        let older = same
            .filter_map(|waiting| match waiting {
                Waiting::Message(old) => Some(old),
                Waiting::Flush(_) => None,
            })
            .find(|old| {
                (old.lane, &old.latest) == (new.lane, &new.latest)
                    && old.callers.len() < MAX_CALLERS_PER_MESSAGE
            });
        let replaced = older.as_ref().map_or(0, |old| old.weight());
        let bytes = (self.bytes.saturating_sub(replaced)).saturating_add(new.weight());
        // One without callers is the copy of a datagram. It is small, there are few, and nobody could be told of a refusal.
        if bytes > MAX_QUEUED_BYTES && !new.callers.is_empty() {
            return Err(match new.size() > LEAST_BYTES {
                true => Failure::Busy,
                false => Failure::TooFast,
            });
        }
        self.bytes = bytes;
        if let Some(old) = older {
            old.data = new.data;
            old.callers.extend(new.callers);
        } else {
            self.with_own_order = self
                .with_own_order
                .saturating_add(new.has_own_order().into());
            self.keyed = self.keyed.saturating_add(new.latest.is_some().into());
            self.waiting.push_back(Waiting::Message(new));
        }
        Ok(())
    }

    pub(super) fn push_flush(&mut self, call: Call) {
        self.waiting.push_back(Waiting::Flush(call));
    }

    /// The first in line, if that is a message.
    pub(super) fn front(&self) -> Option<&Queued> {
        self.waiting.front()?.message()
    }

    fn subtract_from_totals(&mut self, message: &Queued) {
        self.keyed = self.keyed.saturating_sub(message.latest.is_some().into());
        self.bytes = self.bytes.saturating_sub(message.weight());
        self.with_own_order = self
            .with_own_order
            .saturating_sub(message.has_own_order().into());
    }

    pub(super) fn pop(&mut self) -> Option<Waiting> {
        let first = self.waiting.pop_front()?;
        if let Some(message) = first.message() {
            self.subtract_from_totals(message);
        }
        Some(first)
    }

    /// Appends the next items of its channel to one that was just popped, as far as they fit into one envelope.
    pub(super) fn fill_envelope(&mut self, first: &mut Queued) {
        if first.lane == Lane::PLAIN || first.latest.is_some() || first.size() > MAX_UNCHUNKED_BYTES
        {
            return;
        }
        let mut bytes = first.data.1.to_vec();
        let mut passed = Vec::new();
        while self.with_own_order > 0
            && let Some(waiting) = self.waiting.pop_front()
        {
            match waiting {
                Waiting::Message(next) if next.lane == first.lane && next.latest.is_none() => {
                    if bytes.len().saturating_add(next.size()) > MAX_UNCHUNKED_BYTES {
                        passed.push(Waiting::Message(next));
                        break;
                    }
                    self.subtract_from_totals(&next);
                    bytes.extend_from_slice(&next.data.1);
                    first.callers.extend(next.callers);
                }
                other => passed.push(other),
            }
        }
        for waiting in passed.into_iter().rev() {
            self.waiting.push_front(waiting);
        }
        first.data = (Content::Binary, bytes.into());
    }

    /// Moves a small message to the front that follows none of those before it. Returns whether there was one.
    pub(super) fn let_one_overtake(&mut self) -> bool {
        let mut orders = HashSet::new();
        let waiting = self.waiting.iter().enumerate();
        let mut messages = waiting.filter_map(|(at, waiting)| Some((at, waiting.message()?)));
        let may_overtake = |(at, message): &(usize, &Queued)| {
            let is_first = orders.insert((message.lane, message.latest.clone()));
            is_first && *at > 0 && message.size() <= MAX_UNCHUNKED_BYTES
        };
        let found = (self.with_own_order > 0)
            .then(|| messages.find(may_overtake))
            .flatten();
        let passing = found
            .map(|(at, _)| at)
            .and_then(|at| self.waiting.remove(at));
        passing.map(|it| self.waiting.push_front(it)).is_some()
    }

    /// Sets the first in line aside while it needs a neighbour that takes channels.
    pub(super) fn park(&mut self) {
        while let Some(first) = self.waiting.front()
            && first
                .message()
                .map_or(!self.parked.is_empty(), |it| it.lane != Lane::PLAIN)
        {
            self.parked.extend(self.waiting.pop_front());
        }
    }

    /// What was set aside is first in line again.
    pub(super) fn unpark(&mut self) {
        while let Some(last) = self.parked.pop_back() {
            self.waiting.push_front(last);
        }
    }

    /// Fails the items that were set aside and whose `end` has come. Returns the end of the next one.
    pub(super) fn expire_parked(
        &mut self,
        now: Mono,
        end: impl Fn(&Queued) -> Mono,
        mut fail: impl FnMut(Vec<Call>),
    ) -> Option<Mono> {
        loop {
            match self.parked.pop_front()? {
                Waiting::Message(message) if now < end(&message) => {
                    let end = end(&message);
                    self.parked.push_front(Waiting::Message(message));
                    return Some(end);
                }
                Waiting::Message(message) => {
                    self.subtract_from_totals(&message);
                    fail(message.callers);
                }
                // What was before it has left, so its place among the others does not matter.
                flush @ Waiting::Flush(_) => self.waiting.push_front(flush),
            }
        }
    }
}
