//! Who waits for the receipts of direct messages.

use std::collections::VecDeque;

use easypeers_proto::PeerId;

use super::interface::{Answer, Call, Encoded, Output};
use crate::direct::Ticket;
use crate::map::Map;

/// A receiver, a stream, and a key of which only the newest message counts.
pub(super) type LatestKey = (PeerId, u32, String);

/// Messages of one key that may be on their way at once: 60 a second at a round trip of 130 ms.
const MAX_IN_FLIGHT_PER_KEY: usize = 8;

/// The messages of one key.
#[derive(Debug, Default)]
struct Latest {
    in_flight: usize,
    /// The newest one that waits for its turn, with its caller and those of the messages that it replaced.
    waiting: Option<(Encoded, Vec<Call>)>,
}

/// Who wants the receipt of a message.
#[derive(Debug)]
pub(super) enum Waiter {
    Nobody,
    Caller(Call),
    /// The callers of a message with a key, and of those that it replaced.
    Latest(LatestKey, Vec<Call>),
    /// The request with this id.
    Request(u64),
    /// The resignation whose last writes it carries.
    HandOver,
}

#[derive(Debug)]
struct Flush {
    /// It waits for all messages up to this one.
    last: Ticket,
    /// Messages with a key were waiting behind those, and have no ticket yet.
    has_unsent: bool,
    caller: Call,
}

#[derive(Debug, Default)]
pub(super) struct Callers {
    /// Both in the order of their tickets.
    waiters: VecDeque<(Ticket, Waiter)>,
    flushes: VecDeque<Flush>,
    /// Keys that have a message in flight.
    latest: Map<LatestKey, Latest>,
}

impl Callers {
    pub(super) fn add(&mut self, ticket: Ticket, waiter: Waiter) {
        self.waiters.push_back((ticket, waiter));
    }

    pub(super) fn take(&mut self, ticket: Ticket) -> Option<Waiter> {
        let at = self.waiters.binary_search_by_key(&ticket, |(it, _)| *it);
        self.waiters.remove(at.ok()?).map(|(_, waiter)| waiter)
    }

    /// Takes a message with a key. Returns it if it can be sent now. Otherwise it replaces the one that waits.
    pub(super) fn add_latest(
        &mut self,
        key: LatestKey,
        message: Encoded,
        calls: Vec<Call>,
    ) -> Option<(Encoded, Waiter)> {
        let mut latest = self.latest.remove(&key).unwrap_or_default();
        let mut callers = latest.waiting.take().map_or_else(Vec::new, |(_, it)| it);
        callers.extend(calls);
        latest.waiting = Some((message, callers));
        self.advance_latest(key, latest)
    }

    /// Keys that have a message in flight.
    pub(super) const fn keyed(&self) -> usize {
        self.latest.len()
    }

    /// A message with this key has ended. Returns the one that has waited for it.
    pub(super) fn next_latest(&mut self, key: LatestKey) -> Option<(Encoded, Waiter)> {
        let mut latest = self.latest.remove(&key)?;
        latest.in_flight = latest.in_flight.saturating_sub(1);
        self.advance_latest(key, latest)
    }

    fn advance_latest(&mut self, key: LatestKey, mut latest: Latest) -> Option<(Encoded, Waiter)> {
        let next = latest
            .waiting
            .take_if(|_| latest.in_flight < MAX_IN_FLIGHT_PER_KEY);
        latest.in_flight = latest.in_flight.saturating_add(next.is_some().into());
        if latest.in_flight > 0 {
            self.latest.insert(key.clone(), latest);
        }
        next.map(|(message, callers)| (message, Waiter::Latest(key, callers)))
    }

    /// Answers once every message so far has its receipt.
    pub(super) fn flush(&mut self, caller: Call, out: &mut VecDeque<Output>) {
        let has_unsent = self.latest.values().any(|it| it.waiting.is_some());
        self.wait_for_all(has_unsent, caller, out);
    }

    fn wait_for_all(&mut self, has_unsent: bool, caller: Call, out: &mut VecDeque<Output>) {
        let Some(&(last, _)) = self.waiters.back() else {
            return out.push_back(Output::Answer(caller, Ok(Answer::Flushed)));
        };
        self.flushes.push_back(Flush {
            last,
            has_unsent,
            caller,
        });
    }

    /// Answers the flushes whose messages have all ended.
    pub(super) fn answer_flushes(&mut self, out: &mut VecDeque<Output>) {
        let oldest = self.waiters.front().map(|(ticket, _)| *ticket);
        let is_done = |flush: &Flush| oldest.is_none_or(|oldest| flush.last < oldest);
        let done = self.flushes.partition_point(is_done);
        for flush in self.flushes.drain(..done).collect::<Vec<_>>() {
            if flush.has_unsent {
                self.wait_for_all(false, flush.caller, out);
            } else {
                out.push_back(Output::Answer(flush.caller, Ok(Answer::Flushed)));
            }
        }
    }
}
