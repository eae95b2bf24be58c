//! Tracks our unfinished messages to one receiver in one stream: which parts are in flight, which
//! must be sent again, and when a message has succeeded or failed.
//!
//! A *stream* is a sequence of messages that stay in order, such as those of one channel. A large
//! message is split into *parts*, each with its own sequence number. A part travels in a DIRECT
//! frame if the receiver is a neighbour. Otherwise it is *sealed* (signed and end-to-end encrypted)
//! and routed through the mesh.
//!
//! Invariants: messages and parts in flight are sorted by sequence number, and every part in flight
//! belongs to a message.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use easypeers_proto::crypto::PublicKeys;
use easypeers_proto::crypto::envelope::Content;
use easypeers_proto::crypto::pass::UserMark;
use easypeers_proto::wire::frame::{Direct, Receipt};

use super::window::Window;
use super::{Lane, Outcome, PART, Ticket};
use crate::mesh::LinkId;
use crate::time::{Mono, Now};

/// How far a sequence number may be ahead of the oldest one in flight. This is half of the
/// receiver's window for detecting duplicates.
const MAX_SEQUENCE_SPAN: u64 = 4096;

/// Time without an acknowledgement after which DIRECT frames are sent again. A link loses nothing
/// while it is up, but the receiver may have had no room.
const RESEND_TIMEOUT: Duration = Duration::from_secs(10);

/// Time without an acknowledgement after which messages to a neighbour are given up.
const STALL_TIMEOUT: Duration = Duration::from_secs(30);

/// A sealed part up to this size is cheap to send once more.
const MAX_CHEAP_RESEND_BYTES: usize = PART / 4;

/// A message that we have accepted for sending, and that has neither succeeded nor failed yet.
#[derive(Debug)]
pub(super) struct Message {
    pub(super) ticket: Ticket,
    /// The bytes that the message counts towards the limit of the queue.
    pub(super) charge: usize,
    content: Content,
    data: Arc<[u8]>,
    /// The sequence number of the first part.
    first: u64,
    /// The number of parts, and how many of them have been acknowledged.
    count: u32,
    acknowledged: u32,
    /// The receiver has said that no part is missing.
    is_whole: bool,
    /// A part was sent over a link, so the receiver may have it.
    may_have_arrived: bool,
    hops: u8,
    accepted: Mono,
}

impl Message {
    const fn end(&self) -> u64 {
        self.first.saturating_add(self.count as u64)
    }

    /// The index and the bytes of the part with this sequence number.
    fn part(&self, sequence: u64) -> Option<(u32, &[u8])> {
        let index = u32::try_from(sequence.checked_sub(self.first)?).ok()?;
        let rest = self.data.get((index as usize).checked_mul(PART)?..)?;
        Some((index, rest.get(..PART).unwrap_or(rest)))
    }
}

/// How a part travels.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Way {
    /// As a DIRECT frame.
    Link,
    /// As an encrypted envelope that the mesh routes. The mesh handles retries and the timeout.
    Sealed,
}

/// A part that was sent and is not acknowledged.
#[derive(Debug)]
struct Flight {
    sequence: u64,
    /// `None` while the part waits to be sent again.
    way: Option<Way>,
    /// The bytes that the part counts towards `in_flight`.
    cost: usize,
    sent: Mono,
    /// The timestamp of the first transmission. Every retransmission repeats it, so none is
    /// accepted after the receiver has forgotten the original.
    time_ms: u64,
}

/// What we know of the receiver's public keys, which are needed to seal a part.
#[derive(Debug, Clone, Copy)]
pub(super) enum Keys {
    Unknown,
    /// We have asked the mesh to look the keys up.
    Wanted,
    Known(PublicKeys),
}

/// Messages that have ended, and how.
pub(super) type Ended = Vec<(Message, Outcome)>;

#[derive(Debug)]
pub(super) struct Conversation {
    /// The receiver and the stream.
    pub(super) lane: Lane,
    pub(super) keys: Keys,
    pub(super) window: Window,
    /// The bytes in flight, which is the sum of the costs of `flights`.
    pub(super) in_flight: usize,
    messages: VecDeque<Message>,
    flights: VecDeque<Flight>,
    /// How many entries of `flights` wait to be sent again.
    repeats: usize,
    /// The first sequence number of the next message.
    pub(super) next: u64,
    /// No part with this or a higher sequence number has been sent yet.
    unsent: u64,
    /// The link that carries the DIRECT frames.
    link: Option<LinkId>,
    /// When the oldest part in flight became the oldest. The timeouts count from then.
    progress_at: Mono,
    /// When DIRECT frames were last found overdue.
    resent_at: Mono,
    /// When the receiver last acknowledged something.
    acknowledged_at: Mono,
}

impl Conversation {
    /// `first` must be higher than every sequence number that we have ever sent to this receiver.
    pub(super) fn new(lane: Lane, first: u64) -> Self {
        Self {
            lane,
            keys: Keys::Unknown,
            window: Window::default(),
            in_flight: 0,
            messages: VecDeque::new(),
            flights: VecDeque::new(),
            repeats: 0,
            next: first,
            unsent: first,
            link: None,
            progress_at: Mono::ZERO,
            resent_at: Mono::ZERO,
            acknowledged_at: Mono::ZERO,
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.messages.is_empty()
    }

    pub(super) fn push(
        &mut self,
        now: Mono,
        (ticket, charge): (Ticket, usize),
        content: Content,
        data: Arc<[u8]>,
    ) {
        let message = Message {
            ticket,
            charge,
            content,
            first: self.next,
            count: u32::try_from(data.len().div_ceil(PART).max(1)).unwrap_or(u32::MAX),
            data,
            acknowledged: 0,
            is_whole: false,
            may_have_arrived: false,
            hops: 0,
            accepted: now,
        };
        self.next = message.end();
        self.messages.push_back(message);
    }

    /// The index of the message that contains this sequence number, or else of the next message.
    fn message_at(&self, sequence: u64) -> usize {
        self.messages
            .partition_point(|message| message.end() <= sequence)
    }

    fn flight_at(&self, sequence: u64) -> usize {
        self.flights
            .partition_point(|flight| flight.sequence < sequence)
    }

    /// The sequence number and the length of the next part to send. Retransmissions come first.
    ///
    /// Returns `None` if there is nothing to send, or if the part is too far ahead of the oldest
    /// one in flight.
    pub(super) fn peek(&self) -> Option<(u64, usize)> {
        let repeated =
            (self.repeats > 0).then(|| self.flights.iter().find(|flight| flight.way.is_none()));
        let sequence = repeated
            .flatten()
            .map_or(self.unsent, |flight| flight.sequence);
        let message = self.messages.get(self.message_at(sequence))?;
        let sequence = sequence.max(message.first);
        let oldest = self
            .flights
            .front()
            .map_or(sequence, |flight| flight.sequence);
        let (_, data) = message.part(sequence)?;
        (sequence.saturating_sub(oldest) < MAX_SEQUENCE_SPAN).then_some((sequence, data.len()))
    }

    /// Takes the part that [`peek`](Self::peek) has named, and counts it as in flight.
    pub(super) fn take(
        &mut self,
        now: Now,
        sequence: u64,
        way: Way,
        cost: usize,
        user: Option<UserMark>,
    ) -> Option<Direct> {
        let at = self.flight_at(sequence);
        if self.flights.is_empty() {
            self.progress_at = now.mono;
        }
        let time_ms = self
            .flights
            .get(at)
            .map_or(now.wall_ms, |flight| flight.time_ms);
        let flight = Flight {
            sequence,
            way: Some(way),
            cost,
            sent: now.mono,
            time_ms,
        };
        if let Some(repeated) = self.flights.get_mut(at) {
            *repeated = flight;
            self.repeats = self.repeats.saturating_sub(1);
        } else {
            self.flights.push_back(flight);
            self.unsent = sequence.saturating_add(1);
        }
        self.in_flight = self.in_flight.saturating_add(cost);
        let oldest = self.messages.front()?.first;
        let at = self.message_at(sequence);
        let message = self.messages.get_mut(at)?;
        message.may_have_arrived |= way == Way::Link;
        let (index, data) = message.part(sequence)?;
        let whole = Direct::new(sequence, oldest, time_ms, message.content, data);
        let part = whole.part(index, message.count).of_stream(self.lane.1);
        Some(Direct { user, ..part })
    }

    /// Sets the link for DIRECT frames. If it has changed, the frames in flight on the old link are
    /// sent again. A new link also resends small sealed parts, because the receiver may have been
    /// unreachable, and all later messages would otherwise wait for the mesh's next retry.
    pub(super) fn set_link(&mut self, link: Option<LinkId>) {
        if std::mem::replace(&mut self.link, link) != link {
            self.repeat(|flight| {
                flight.way == Some(Way::Link)
                    || (link.is_some() && flight.cost <= MAX_CHEAP_RESEND_BYTES)
            });
        }
    }

    /// Marks the selected parts to be sent again. Until then they do not count as in flight.
    fn repeat(&mut self, these: impl Fn(&Flight) -> bool) {
        let flights = self.flights.iter_mut();
        for flight in flights.filter(|flight| flight.way.is_some() && these(flight)) {
            flight.way = None;
            self.repeats = self.repeats.saturating_add(1);
            let cost = std::mem::take(&mut flight.cost);
            self.in_flight = self.in_flight.saturating_sub(cost);
        }
    }

    /// When DIRECT frames are due to be sent again or given up. `None` unless the oldest part in
    /// flight is such a frame.
    pub(super) fn deadline(&self) -> Option<Mono> {
        let oldest = self.flights.front()?;
        let due = (self.progress_at.max(self.resent_at) + RESEND_TIMEOUT)
            .min(self.progress_at + STALL_TIMEOUT);
        (oldest.way == Some(Way::Link)).then_some(due)
    }

    /// Restarts the timeouts, because the link runs through a tracker that has paused bulk data,
    /// and the frames only wait for it to resume.
    pub(super) const fn on_paused(&mut self, now: Mono) {
        self.progress_at = now;
    }

    /// Extends the timeouts while the link is still transmitting our frames. A part of a large
    /// message can take minutes on a slow network, and its receipt is not overdue before the part
    /// has arrived.
    pub(super) fn on_carried(&mut self, now: Mono) {
        let is_large = self
            .messages
            .front()
            .is_some_and(|message| message.data.len() > MAX_CHEAP_RESEND_BYTES);
        if is_large && self.deadline().is_some_and(|due| due <= now) {
            self.progress_at = now;
        }
    }

    /// Sends DIRECT frames again if the oldest is overdue, or gives up.
    ///
    /// `is_queued` means that some of them still wait in the link's queue. Then the link is only
    /// slow, and second copies would slow it down further.
    ///
    /// Giving up fails the messages that were already queued at the last progress.
    pub(super) fn on_time(&mut self, now: Mono, is_queued: bool, ended: &mut Ended) {
        if self.deadline().is_none_or(|due| now < due) {
            return;
        }
        if now < self.progress_at + STALL_TIMEOUT {
            self.resent_at = now;
            return self.repeat(|flight| flight.way == Some(Way::Link) && !is_queued);
        }
        let progress_at = std::mem::replace(&mut self.progress_at, now);
        self.end_those(
            &|message| message.accepted <= progress_at,
            Outcome::Timeout,
            ended,
        );
    }

    pub(super) fn on_receipt(&mut self, now: Mono, receipt: Receipt, ended: &mut Ended) {
        while let Some(flight) = self.flights.get(self.flight_at(receipt.first))
            && flight.sequence < receipt.end()
        {
            self.on_ack(now, flight.sequence, (1, receipt.is_whole), ended);
        }
    }

    /// Handles the acknowledgement of the part with this sequence number. `is_whole` says that the
    /// receiver has all parts of its message.
    pub(super) fn on_ack(
        &mut self,
        now: Mono,
        sequence: u64,
        (hops, is_whole): (u8, bool),
        ended: &mut Ended,
    ) {
        self.acknowledged_at = now;
        let at = self.flight_at(sequence);
        let is_there = self
            .flights
            .get(at)
            .is_some_and(|flight| flight.sequence == sequence);
        let Some(flight) = is_there.then(|| self.flights.remove(at)).flatten() else {
            return;
        };
        if at == 0 {
            self.progress_at = now;
        }
        let took = now.saturating_sub(flight.sent).as_secs_f32();
        self.window.on_ack(flight.cost, self.in_flight, took);
        self.forget(&flight);
        let at = self.message_at(sequence);
        let Some(message) = self.messages.get_mut(at) else {
            return;
        };
        message.acknowledged = message.acknowledged.saturating_add(1);
        message.hops = message.hops.max(hops);
        message.is_whole |= is_whole;
        if message.acknowledged == message.count {
            // All parts can be acknowledged although the message is incomplete: a receiver that
            // restarted, or had no room for a while, has forgotten the first parts.
            let outcome = if message.is_whole {
                let (hops, rtt) = (message.hops, now.saturating_sub(message.accepted));
                Outcome::Delivered { hops, rtt }
            } else {
                Outcome::Timeout
            };
            ended.extend(self.messages.remove(at).map(|message| (message, outcome)));
        }
    }

    /// Handles the mesh's report that it has given up on a sealed part, which was sent at `sent`.
    pub(super) fn on_failure(
        &mut self,
        (sequence, sent): (u64, Mono),
        outcome: Outcome,
        ended: &mut Ended,
    ) {
        let message = self.messages.get(self.message_at(sequence));
        let Some(failed) = message.filter(|message| message.first <= sequence) else {
            return;
        };
        let flight = self.flights.get(self.flight_at(sequence));
        if flight
            .is_none_or(|flight| (flight.sequence, flight.way) != (sequence, Some(Way::Sealed)))
        {
            // The part is no longer in flight along a route, for example because it was sent again
            // over a link.
            return;
        }
        // If the receiver has acknowledged nothing since this part was sent, we assume that it is
        // gone and also fail the messages that were already queued. Trying each of them would take
        // minutes.
        let is_gone = self.acknowledged_at <= sent;
        // The mesh waits longer for the parts of a large message than for a short message, so the
        // failure of a short message does not fail the large ones.
        let (ticket, was_large) = (failed.ticket, failed.count > 1);
        let also_fails = |message: &Message| {
            is_gone && message.accepted <= sent && (was_large || message.count == 1)
        };
        self.end_those(
            &|message| message.ticket == ticket || also_fails(message),
            outcome,
            ended,
        );
    }

    /// Fails every message, because the receiver cannot be reached or this peer leaves.
    ///
    /// A message of which a part was sent may have arrived, so it ends as `Timeout`. The others end
    /// as `Unreachable`.
    pub(super) fn end_all(&mut self, ended: &mut Ended) {
        let unsent = self.unsent;
        self.end_those(&|message| message.first < unsent, Outcome::Timeout, ended);
        self.end_those(&|_| true, Outcome::Unreachable, ended);
    }

    /// Ends the selected messages with `outcome`. A message of which a part was sent over a link
    /// always ends as `Timeout`, because it may have arrived.
    pub(super) fn end_those(
        &mut self,
        these: &dyn Fn(&Message) -> bool,
        outcome: Outcome,
        ended: &mut Ended,
    ) {
        for message in std::mem::take(&mut self.messages) {
            if !these(&message) {
                self.messages.push_back(message);
                continue;
            }
            let flights = self.flight_at(message.first)..self.flight_at(message.end());
            for flight in self.flights.drain(flights).collect::<Vec<_>>() {
                self.forget(&flight);
            }
            let outcome = if message.may_have_arrived {
                Outcome::Timeout
            } else {
                outcome
            };
            ended.push((message, outcome));
        }
    }

    const fn forget(&mut self, flight: &Flight) {
        self.in_flight = self.in_flight.saturating_sub(flight.cost);
        self.repeats = self.repeats.saturating_sub(flight.way.is_none() as usize);
    }
}
