//! Connects the application's direct messages and requests to [`crate::direct`], which delivers
//! them reliably and in order.
//!
//! That module's frames go to the driver, its delivery receipts to the callers that wait for them,
//! and its incoming messages to the application or to `items`. Requests to the room's host wait
//! until there is a host.
//!
//! The application's direct messages are either *plain* (just text or bytes) or consist of *items*,
//! the typed parts that channels, requests and files use.

use std::time::Duration;

use easypeers_proto::PeerId;
use easypeers_proto::wire::frame::Frame;

use super::callers::Waiter;
use super::mesh_outputs::direct_source;
use super::pacer::Hold;
use super::{
    Answer, Body, Call, Data, Encoded, Failure, Origin, Outgoing, Output, Peer, Surroundings, Turn,
};
use crate::direct::{self, Busy, Outcome, Outlet, Payload, Ticket};
use crate::latest::Value;
use crate::message::Class;
use crate::time::Now;

impl Peer {
    /// Sends a plain message to one member.
    pub fn send_to(&mut self, now: Now, to: PeerId, (content, bytes): Data, call: Call) {
        self.set_time(now);
        let accepted = self.directs.send(now.mono, to, content, bytes);
        self.wait_for(accepted, Waiter::Caller(call));
    }

    /// Sends an item of a channel or a file to one member. It replaces a queued item with the same
    /// `latest` key.
    pub fn send_item_to(
        &mut self,
        now: Now,
        to: PeerId,
        message: Encoded,
        latest: Option<String>,
        call: Call,
    ) {
        self.set_time(now);
        let Some(key) = latest else {
            return self.send_item(to, message, Waiter::Caller(call));
        };
        let value = Value {
            to: Some(to),
            stream: message.stream,
            key,
            item: message.item,
        };
        self.send_latest(value, call);
    }

    /// Sends the request with this id to a member, or with `None` to the host, and waits for its
    /// answer.
    pub fn request(
        &mut self,
        now: Now,
        (to, id): (Option<PeerId>, u64),
        message: Encoded,
        timeout: Duration,
        call: Call,
    ) {
        self.set_time(now);
        let added = match to.is_some_and(|member| self.is_gone(member)) {
            true => Err(Failure::Left),
            false => self
                .requests
                .add((to, id), &message, now.mono + timeout, call),
        };
        match (added, to) {
            (Ok(()), Some(to)) => self.send_request(to, id, message),
            (Ok(()), None) => self.send_host_requests(),
            (Err(failure), _) => self.out.push_back(Output::Answer(call, Err(failure))),
        }
    }

    fn send_request(&mut self, to: PeerId, id: u64, message: Encoded) {
        let message = self.prepend_recent_writes(to, message);
        self.send_item(to, message, Waiter::Request(id));
    }

    /// Sends the requests that wait for a host, if there is one.
    pub(super) fn send_host_requests(&mut self) {
        let host = (self.host())
            .filter(|host| *host == self.me || (self.is_shown(*host) && self.is_linked()));
        for (to, id, message) in self.requests.take_for_host(self.now.mono, host) {
            self.send_request(to, id, message);
        }
    }

    /// Cancels one of our requests, and tells its receiver to stop the handler.
    pub fn cancel(&mut self, now: Now, id: u64) {
        self.set_time(now);
        if let Some((to, cancel)) = self.requests.cancel(id, &mut self.out) {
            self.send_item(to, cancel, Waiter::Nobody);
        }
    }

    /// Sends the result of the handler for an [`Output::Request`]. `answer` is `None` if the
    /// handler timed out.
    pub fn respond(&mut self, now: Now, (to, id): (PeerId, u64), answer: Option<Encoded>) {
        self.set_time(now);
        if self.requests.on_handled(to, id)
            && let Some(answer) = answer
        {
            let answer = self.prepend_recent_writes(to, answer);
            self.send_item(to, answer, Waiter::Nobody);
        }
    }

    /// Answers `call` once every direct message that was sent so far has its receipt.
    pub fn flush_directs(&mut self, call: Call) {
        self.flush_latest();
        self.callers.flush(call, &mut self.out);
    }

    /// Sends an item as a direct message, whose outcome goes to `waiter`. An item that is addressed
    /// to this peer itself is handled at once, and has no receipt.
    pub(super) fn send_item(&mut self, to: PeerId, message: Encoded, waiter: Waiter) {
        let Encoded { stream, item } = message;
        if to == self.me {
            return self.on_own_request(&item);
        }
        let accepted = self.directs.send_items(self.now.mono, to, stream, item);
        self.wait_for(accepted, waiter);
    }

    /// Registers `waiter` for the receipt of a message, or fails it at once if the send queue was
    /// full.
    fn wait_for(&mut self, accepted: Result<Ticket, Busy>, waiter: Waiter) {
        let Ok(ticket) = accepted else {
            return self.tell_waiter(waiter, Err(Failure::Busy));
        };
        self.callers.add(ticket, waiter);
        self.out.push_back(Output::Sent);
    }

    /// Passes the outcome of a direct message to whoever waits for it. A request that was delivered
    /// stays pending until its response arrives.
    fn tell_waiter(&mut self, waiter: Waiter, result: Result<Outcome, Failure>) {
        let answer = |call| Output::Answer(call, result.clone().map(Answer::Receipt));
        match (waiter, &result) {
            (Waiter::Caller(call), _) => self.out.push_back(answer(call)),
            (Waiter::Latest(key, calls), _) => {
                self.out.extend(calls.into_iter().map(answer));
                let to = key.0;
                if let Some((message, waiter)) = self.callers.next_latest(key) {
                    self.send_item(to, message, waiter);
                }
            }
            (Waiter::Request(id), Err(failure)) => {
                self.requests
                    .finish(id, Err(failure.clone()), &mut self.out);
            }
            (Waiter::Request(id), Ok(Outcome::Unreachable)) => {
                let has_left = |to| self.members.is_gone(to);
                self.requests.on_unreachable(id, has_left, &mut self.out);
            }
            (Waiter::Successor(successor), Ok(Outcome::Delivered { .. })) => {
                self.room.election.on_answer(self.now.mono, successor);
            }
            (Waiter::HandOver, _) => self.room.election.on_handed_over(self.now.mono),
            (Waiter::Request(_) | Waiter::Successor(_) | Waiter::Nobody, _) => {}
        }
    }

    /// Sends the receipts that are due, and as many messages as the links have room for. Returns
    /// whether there was any output.
    pub(super) fn advance_directs(&mut self, around: &dyn Surroundings) -> bool {
        let (mesh, me) = (&self.mesh, self.me);
        // Describes the link to a receiver and how full its queue is, or returns `None` if the
        // receiver is not a neighbour.
        let outlet = |peer, stream| {
            let (link, _) = mesh.up_links().find(|(_, other)| *other == peer)?;
            let neighbor = mesh.direct_neighbor(peer);
            // An end-to-end encrypted message hides its stream, so all encrypted messages share one
            // queue.
            let source = own_source(me, if neighbor.is_some() { stream } else { 0 });
            let mut outlet = Outlet::new(neighbor, around.queued(link, source));
            outlet.is_paused = mesh.is_link_paused(link);
            outlet.is_carrying = around.is_carrying(link, source);
            Some(outlet.paced(around.is_paced(link, source)))
        };
        self.directs.advance(self.now, around.unread(), outlet);
        let Some(first) = self.directs.poll_output() else {
            self.requests.end_turn();
            return false;
        };
        self.on_direct_output(first, around);
        true
    }

    pub(super) fn on_direct_output(&mut self, output: direct::Output, around: &dyn Surroundings) {
        match output {
            direct::Output::Mesh(input) => self.tell_mesh(input),
            direct::Output::Send(link, frame) => {
                let turn = match &frame {
                    Frame::Direct(direct) => Turn::Source(own_source(self.me, direct.stream)),
                    _ => {
                        // The caller of a request waits for the response, so the receipt can be
                        // delayed to share its packet.
                        let hold = match &frame {
                            Frame::Receipt(receipt)
                                if self.requests.is_stream_active(receipt.stream) =>
                            {
                                Hold::Answer
                            }
                            _ => Hold::Listeners,
                        };
                        if !self.mesh.up_links().any(|(link, _)| around.is_held(link)) {
                            self.pacer.clear_receipts();
                        }
                        match self.pacer.hold(self.now.mono, link, hold, around) {
                            true => Turn::Held,
                            false => Turn::First,
                        }
                    }
                };
                self.send(vec![link], Outgoing::Frame(frame), Class::Control, turn);
            }
            direct::Output::Deliver(delivery) => {
                let origin = Origin {
                    id: delivery.id,
                    from: delivery.from,
                    epoch: delivery.epoch,
                    is_by_viewer: false,
                    user: delivery.user,
                    is_direct: true,
                    is_late: delivery.is_late,
                };
                // Stream 0 carries the plain messages, and all other streams carry items.
                if delivery.stream == 0 {
                    let size = delivery.payload.as_bytes().len();
                    return self.deliver_plain(origin, Output::Direct(delivery), size);
                }
                let bytes = match delivery.payload {
                    Payload::Text(text) => text.into_bytes(),
                    Payload::Binary(bytes) => bytes,
                };
                self.requests.note_arrival(delivery.stream, &bytes);
                self.on_items(origin, Body::Bytes(bytes), around);
            }
            direct::Output::Finished(ticket, outcome) => {
                let is_delivered = matches!(outcome, Outcome::Delivered { .. });
                self.room.on_receipt(self.now.mono, ticket, is_delivered);
                if let Some(waiter) = self.callers.take(ticket) {
                    self.tell_waiter(waiter, Ok(outcome));
                }
                self.callers.answer_flushes(&mut self.out);
            }
            direct::Output::Keys(peer, keys) => self.mesh.learn_keys(self.now.mono, peer, keys),
            direct::Output::Rejected => self.out.push_back(Output::Rejected),
        }
    }
}

/// The queue for our direct messages of one stream (see [`Turn::Source`]). Large and small messages
/// share this queue, which keeps them in order.
fn own_source(me: PeerId, stream: u32) -> [u8; 20] {
    let mut source = direct_source(me, true);
    for (byte, bits) in source[16..].iter_mut().zip(stream.to_be_bytes()) {
        *byte ^= bits;
    }
    source
}
