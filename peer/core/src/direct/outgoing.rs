//! Queues our direct messages to all receivers, and schedules their parts.
//!
//! A large message is split into *parts*. A part goes directly to a receiver that is our neighbour.
//! Otherwise it is *sealed* (signed and end-to-end encrypted) and routed through the mesh. Sealing
//! needs the receiver's public keys, which this file has the mesh look up first. A *conversation*
//! holds the messages to one receiver in one stream, and that pair is its *lane*.
//!
//! Receivers are served round-robin, one part at a time. Along routes through the mesh, each
//! receiver has at most 384 KiB in flight, and all together have at most 480 KiB. A neighbour gets
//! as much as its [`Window`](super::window::Window) allows.
//!
//! Invariant: no link's queue ever holds more of our messages than it has room for, here or along a
//! route.

use std::collections::VecDeque;
use std::sync::{Arc, Weak};

use easypeers_proto::crypto::PublicKeys;
use easypeers_proto::crypto::envelope::Content;
use easypeers_proto::crypto::seal::AckKey;
use easypeers_proto::wire::frame::Receipt;
use easypeers_proto::{MessageId, PeerId};

use super::conversation::{Conversation, Ended, Keys, Way};
use super::sealing::Sealer;
use super::{Busy, LEAST_BYTES, Lane, Outcome, Outlet, Output, Outputs, PART, QUEUE_BYTES, Ticket};
use crate::map::Map;
use crate::mesh::{Input, MAX_SENDS, SHORT};
use crate::time::{Mono, Now};

/// The queue always accepts this many messages, even if they exceed [`QUEUE_BYTES`].
const MIN_QUEUE_CAPACITY: usize = 256;

/// How many pairs of receiver and stream can have unfinished messages at once. Each turn iterates
/// over all of them.
const MAX_CONVERSATIONS: usize = 4096;

/// How many receivers' public keys we look up at once. This is half of what the mesh allows.
const MAX_KEY_LOOKUPS: usize = 128;

/// The most bytes in flight to one receiver along a route: eight parts.
pub(super) const MAX_IN_FLIGHT_PER_ROUTE: usize = 8 * PART;

/// The most bytes in flight along all routes together.
///
/// The routes may meet in one link's queue, where each sender has room for 1 MiB. The other half of
/// that is left for retransmissions, and for messages to the neighbour itself.
const MAX_IN_FLIGHT_ON_ALL_ROUTES: usize = 10 * PART;

/// Messages up to this size still count as [`SHORT`] once they are sealed. Links have a separate
/// queue for short messages, which has room for as many as can be in flight.
const MAX_SHORT_MESSAGE_BYTES: usize = SHORT / 2;

/// A sealed part counts as at least this many bytes in flight. That allows 32 short parts for one
/// receiver, so a receiver that is gone cannot hold up the messages to all others.
const MIN_SEALED_PART_COST: usize = MAX_IN_FLIGHT_PER_ROUTE / 32;

/// A sealed part that has been handed to the mesh.
#[derive(Debug)]
struct Routed {
    lane: Lane,
    sequence: u64,
    /// Verifies the proof in the part's acknowledgement.
    key: AckKey,
    /// The bytes that the part counts towards [`MAX_IN_FLIGHT_ON_ALL_ROUTES`].
    along_route: usize,
    sent: Mono,
}

#[derive(Debug, Default)]
pub(super) struct Outgoing {
    /// The conversations, in the order in which they are served.
    conversations: VecDeque<Conversation>,
    /// The sealed parts in flight, at most [`MAX_SENDS`]. An entry stays until the mesh is done
    /// with it, even if its message has ended.
    routed: Map<MessageId, Routed>,
    /// The sum of `along_route` over `routed`.
    along_routes: usize,
    /// The highest sequence number that has been assigned for any receiver.
    pub(super) highest: u64,
    /// The number of the next ticket.
    tickets: u64,
    /// The number of unfinished messages, and the bytes that they count towards [`QUEUE_BYTES`].
    count: usize,
    bytes: usize,
    /// The data of the last message. If the same data is sent to many receivers, it counts only
    /// once towards the limit.
    last_data: Option<Weak<[u8]>>,
}

impl Outgoing {
    /// Queues a message, or returns `Busy` if there are too many bytes or conversations.
    pub(super) fn accept(
        &mut self,
        now: Mono,
        lane: Lane,
        content: Content,
        data: Arc<[u8]>,
    ) -> Result<Ticket, Busy> {
        let weak = Arc::downgrade(&data);
        let is_shared = self
            .last_data
            .as_ref()
            .is_some_and(|last| last.ptr_eq(&weak));
        let charge = LEAST_BYTES.max(if is_shared { 0 } else { data.len() });
        let bytes = self.bytes.saturating_add(charge);
        if self.count >= MIN_QUEUE_CAPACITY && bytes > QUEUE_BYTES {
            return Err(Busy);
        }
        if self.conversation(lane).is_none() {
            if self.conversations.len() >= MAX_CONVERSATIONS {
                return Err(Busy);
            }
            let first = self.highest.saturating_add(1);
            self.conversations.push_back(Conversation::new(lane, first));
        }
        let ticket = Ticket(self.tickets);
        let conversation = self.conversation(lane).ok_or(Busy)?;
        conversation.push(now, (ticket, charge), content, data);
        let last = conversation.next.saturating_sub(1);
        self.highest = self.highest.max(last);
        self.tickets = self.tickets.saturating_add(1);
        self.count = self.count.saturating_add(1);
        self.bytes = bytes;
        self.last_data = Some(weak);
        Ok(ticket)
    }

    fn conversation(&mut self, lane: Lane) -> Option<&mut Conversation> {
        self.conversations
            .iter_mut()
            .find(|conversation| conversation.lane == lane)
    }

    /// Runs `act` on the conversation of this lane, if there is one, and reports the messages that
    /// it ends.
    fn with(
        &mut self,
        lane: Lane,
        out: &mut Outputs,
        act: impl FnOnce(&mut Conversation, &mut Ended),
    ) {
        let mut ended = Ended::new();
        if let Some(conversation) = self.conversation(lane) {
            act(conversation, &mut ended);
        }
        self.report(ended, out);
    }

    /// Reports the outcomes of ended messages, and removes the conversations that are now empty.
    fn report(&mut self, ended: Ended, out: &mut Outputs) {
        if ended.is_empty() {
            return;
        }
        for (message, outcome) in ended {
            self.count = self.count.saturating_sub(1);
            self.bytes = self.bytes.saturating_sub(message.charge);
            out.push_back(Output::Finished(message.ticket, outcome));
        }
        self.conversations
            .retain(|conversation| !conversation.is_empty());
        // Even a weak pointer keeps the allocation of the data alive, so we drop it early.
        self.last_data
            .take_if(|data| data.strong_count() == 0 || self.count == 0);
    }

    pub(super) fn withdraw(
        &mut self,
        lane: Lane,
        these: &dyn Fn(Ticket) -> bool,
        out: &mut Outputs,
    ) {
        self.with(lane, out, |conversation, ended| {
            conversation.end_those(&|message| these(message.ticket), Outcome::Timeout, ended);
        });
    }

    /// Handles the result of a lookup of keys. `None` fails the messages that were waiting for it.
    pub(super) fn on_keys(&mut self, peer: PeerId, keys: Option<PublicKeys>, out: &mut Outputs) {
        let mut ended = Ended::new();
        for conversation in self
            .conversations
            .iter_mut()
            .filter(|conversation| conversation.lane.0 == peer)
        {
            match (keys, conversation.keys) {
                (Some(keys), _) => conversation.keys = Keys::Known(keys),
                (None, Keys::Wanted) => conversation.end_all(&mut ended),
                (None, _) => {}
            }
        }
        self.report(ended, out);
    }

    pub(super) fn on_receipt(
        &mut self,
        now: Mono,
        from: PeerId,
        receipt: Receipt,
        out: &mut Outputs,
    ) {
        self.with((from, receipt.stream), out, |conversation, ended| {
            conversation.on_receipt(now, receipt, ended);
        });
    }

    /// Handles the acknowledgement of a sealed part, if its proof shows that the receiver has
    /// decrypted the part.
    pub(super) fn on_proof(
        &mut self,
        now: Mono,
        id: MessageId,
        (proof, hops): ([u8; 16], u8),
        out: &mut Outputs,
    ) {
        let Some(routed) = self.routed.get(&id) else {
            return;
        };
        let Some(is_whole) = routed.key.verify(&id, hops, &proof) else {
            return out.push_back(Output::Rejected);
        };
        out.push_back(Output::Mesh(Input::Acknowledged(id)));
        if let Some(Routed { lane, sequence, .. }) = self.end_routed(id) {
            self.with(lane, out, |conversation, ended| {
                conversation.on_ack(now, sequence, (hops, is_whole), ended);
            });
        }
    }

    pub(super) fn on_undelivered(&mut self, id: MessageId, reachable: bool, out: &mut Outputs) {
        let outcome = if reachable {
            Outcome::Timeout
        } else {
            Outcome::Unreachable
        };
        if let Some(routed) = self.end_routed(id) {
            self.with(routed.lane, out, |conversation, ended| {
                conversation.on_failure((routed.sequence, routed.sent), outcome, ended);
            });
        }
    }

    fn end_routed(&mut self, id: MessageId) -> Option<Routed> {
        let routed = self.routed.remove(&id)?;
        self.along_routes = self.along_routes.saturating_sub(routed.along_route);
        Some(routed)
    }

    pub(super) fn deadline(&self) -> Option<Mono> {
        let conversations = self.conversations.iter();
        conversations.filter_map(Conversation::deadline).min()
    }

    /// Runs the timers of all conversations, starts the lookups of keys that they need, and sends
    /// parts until no receiver has room. `outlet` returns the state of the link to a receiver, or
    /// `None` if it is no neighbour.
    pub(super) fn advance(
        &mut self,
        now: Now,
        sealer: &mut Sealer,
        outlet: impl Fn(PeerId, u32) -> Option<Outlet>,
        out: &mut Outputs,
    ) {
        let mut ended = Ended::new();
        let is_wanted = |conversation: &&Conversation| matches!(conversation.keys, Keys::Wanted);
        let mut lookups = self.conversations.iter().filter(is_wanted).count();
        let mut turns = VecDeque::new();
        for mut conversation in std::mem::take(&mut self.conversations) {
            let outlet = outlet(conversation.lane.0, conversation.lane.1);
            let link = outlet
                .and_then(|outlet| outlet.direct)
                .map(|direct| direct.link);
            conversation.set_link(link);
            let is_queued = outlet.is_some_and(|outlet| outlet.queued > 0);
            if is_queued && outlet.is_some_and(|outlet| outlet.is_paused) {
                conversation.on_paused(now.mono);
            }
            if outlet.is_some_and(|outlet| outlet.is_carrying) {
                conversation.on_carried(now.mono);
            }
            conversation.on_time(now.mono, is_queued, &mut ended);
            match conversation.keys {
                // We now have a link to the receiver, so a failure of the pending lookup must not
                // fail its messages.
                Keys::Wanted if link.is_some() => conversation.keys = Keys::Unknown,
                Keys::Unknown if link.is_none() && lookups < MAX_KEY_LOOKUPS => {
                    lookups = lookups.saturating_add(1);
                    conversation.keys = Keys::Wanted;
                    out.push_back(Output::Mesh(Input::FindKeys(conversation.lane.0)));
                }
                _ => {}
            }
            turns.push_back((conversation, outlet));
        }
        // A receiver that could send nothing is served first in the next turn.
        while let Some((mut conversation, mut outlet)) = turns.pop_front() {
            let turn = (&mut conversation, outlet.as_mut());
            match self.send_part(now, sealer, turn, &mut ended) {
                Some(output) => {
                    out.push_back(output);
                    turns.push_back((conversation, outlet));
                }
                None => self.conversations.push_back(conversation),
            }
        }
        self.report(ended, out);
    }

    /// Sends the next part to one receiver, if it has one and there is room.
    fn send_part(
        &mut self,
        now: Now,
        sealer: &mut Sealer,
        (conversation, outlet): (&mut Conversation, Option<&mut Outlet>),
        ended: &mut Ended,
    ) -> Option<Output> {
        let (sequence, length) = conversation.peek()?;
        let neighbor = outlet.as_ref().and_then(|outlet| outlet.direct);
        let cost = length.max(neighbor.map_or(MIN_SEALED_PART_COST, |_| LEAST_BYTES));
        let in_flight = conversation.in_flight.saturating_add(cost);
        let mut along_route = 0;
        let has_room = match outlet {
            Some(outlet) => {
                let has_room = conversation.window.allows(in_flight, outlet);
                outlet.queued = outlet.queued.saturating_add(length);
                has_room
            }
            None if length <= MAX_SHORT_MESSAGE_BYTES => in_flight <= MAX_IN_FLIGHT_PER_ROUTE,
            None => {
                // Reserve two parts for receivers with nothing in flight, so that receivers that
                // have left cannot use up the whole limit.
                let kept = if in_flight == cost { 0 } else { 2 * PART };
                along_route = length;
                let in_all = self.along_routes.saturating_add(length);
                in_all.saturating_add(kept) <= MAX_IN_FLIGHT_ON_ALL_ROUTES
                    && in_flight <= MAX_IN_FLIGHT_PER_ROUTE
            }
        };
        if !has_room {
            return None;
        }
        if let Some(neighbor) = neighbor {
            let part = conversation.take(now, sequence, Way::Link, cost, sealer.user)?;
            return Some(Output::Send(neighbor.link, part.into()));
        }
        let (Keys::Known(keys), true) = (conversation.keys, self.routed.len() < MAX_SENDS) else {
            return None;
        };
        let part = conversation.take(now, sequence, Way::Sealed, cost, sealer.user)?;
        let Some((sealed, key)) = sealer.seal(&part, &keys) else {
            // Sealing fails only if the receiver's keys are invalid, so no message can reach it.
            conversation.end_all(ended);
            return None;
        };
        let routed = Routed {
            lane: conversation.lane,
            sequence,
            key,
            along_route,
            sent: now.mono,
        };
        self.along_routes = self.along_routes.saturating_add(along_route);
        self.routed.insert(sealed.id, routed);
        Some(Output::Mesh(Input::Direct(Arc::new(sealed))))
    }

    pub(super) fn leave(&mut self, out: &mut Outputs) {
        let mut ended = Ended::new();
        for conversation in &mut self.conversations {
            conversation.end_all(&mut ended);
        }
        self.report(ended, out);
    }
}
