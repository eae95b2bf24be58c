//! Sends and receives direct messages between this peer and other members.
//!
//! They are delivered once, in order and with a receipt. This module does no I/O, and runs next to
//! the [`Mesh`](crate::mesh::Mesh).
//!
//! A message is split into parts of [`PART`] bytes, and each part gets the next sequence number for
//! its receiver. If the receiver is a neighbour, the parts travel in DIRECT frames, since the link
//! already encrypts them and authenticates their sender. For any other member they are *sealed*,
//! that is, signed and end-to-end encrypted, and routed by the mesh. Both paths use the same
//! sequence numbers, so a part can switch paths without arriving twice or out of order.
//!
//! A *stream* is a sequence of messages that stay in order. Stream 0 carries the application's
//! plain messages, and channels and requests have their own streams.
//!
//! The caller passes in what the mesh reports, calls [`Directs::advance`] once per turn of its
//! event loop, and then takes the outputs.
//!
//! - `outgoing` schedules our messages, `conversation` tracks those to one receiver, and `window`
//!   limits the bytes in flight.
//! - `incoming` receives messages. `parts` reassembles them, `replays` drops duplicates and `order`
//!   restores their order.
//! - `acks` sends acknowledgements, and holds them back while the application does not read.
//! - `sealing` converts between parts and sealed envelopes.

mod acks;
mod conversation;
mod incoming;
mod interface;
mod order;
mod outgoing;
mod parts;
mod replays;
mod sealing;
#[cfg(test)]
mod tests;
mod window;

use std::collections::VecDeque;
use std::sync::Arc;

use easypeers_proto::crypto::envelope::Content;
use easypeers_proto::crypto::pass::UserMark;
use easypeers_proto::crypto::{Identity, PublicKeys};
use easypeers_proto::wire::frame::{Frame, Sealed};
use easypeers_proto::{MessageId, PeerId};

use crate::mesh::Neighbor;
use crate::time::{Mono, Now};
use incoming::Incoming;
use outgoing::Outgoing;
use sealing::Sealer;

pub use interface::{Busy, Delivery, Outcome, Outlet, Output, Payload, Ticket};

/// The largest message, in bytes.
pub const MAX_MESSAGE: usize = 16 << 20;

/// The largest message that is sent whole, and the size of the parts of a larger one. With all
/// headers it stays below 64 KiB.
pub const PART: usize = 48 << 10;

/// The limit in bytes both for our messages that wait for receipts, and for received messages that
/// the application has not read.
pub const QUEUE_BYTES: usize = 4 * MAX_MESSAGE;

/// Every message counts as at least this many bytes towards `QUEUE_BYTES` and similar limits.
pub const LEAST_BYTES: usize = 1 << 10;

/// Identifies one stream of a sender between two of its restarts: the sender's address, the time at
/// which it started, and the stream.
type Run = (PeerId, u64, u32);

/// A receiver and a stream.
type Lane = (PeerId, u32);

type Outputs = VecDeque<Output>;

/// The direct messages of one peer, in both directions.
#[derive(Debug)]
pub struct Directs {
    sealer: Sealer,
    outgoing: Outgoing,
    incoming: Incoming,
    out: Outputs,
}

impl Directs {
    /// `epoch` is the time at which the mesh started, in milliseconds since 1970. `seed` must be
    /// secret and random, because the keys of sealed messages are derived from it.
    #[must_use]
    pub fn new(identity: Arc<Identity>, epoch: u64, seed: [u8; 32]) -> Self {
        Self {
            sealer: Sealer::new(identity, epoch, seed),
            outgoing: Outgoing::default(),
            incoming: Incoming::default(),
            out: Outputs::new(),
        }
    }

    /// Accepts a message of at most [`MAX_MESSAGE`] bytes. [`Output::Finished`] says what became of
    /// it.
    ///
    /// # Errors
    /// [`Busy`] if the queue is full.
    pub fn send(
        &mut self,
        now: Mono,
        to: PeerId,
        content: Content,
        data: Arc<[u8]>,
    ) -> Result<Ticket, Busy> {
        self.outgoing.accept(now, (to, 0), content, data)
    }

    /// Accepts the items of a channel or a request, like [`send`](Self::send). Each `stream` is
    /// ordered separately, and stream 0 carries the plain messages.
    ///
    /// # Errors
    /// [`Busy`] if the queue is full.
    pub(crate) fn send_items(
        &mut self,
        now: Mono,
        to: PeerId,
        stream: u32,
        items: Arc<[u8]>,
    ) -> Result<Ticket, Busy> {
        self.outgoing
            .accept(now, (to, stream), Content::Binary, items)
    }

    /// Marks our messages as this user's from now on.
    pub(crate) const fn set_user(&mut self, user: UserMark) {
        self.sealer.user = Some(user);
    }

    /// Ends the selected messages to one receiver in one stream, without waiting for their
    /// receipts.
    ///
    /// They are reported as `Outcome::Timeout`.
    pub(crate) fn withdraw(&mut self, lane: Lane, these: &dyn Fn(Ticket) -> bool) {
        self.outgoing.withdraw(lane, these, &mut self.out);
    }

    /// Handles the result of a lookup of a member's public keys. `None` means that the mesh has
    /// given up.
    pub(crate) fn on_keys(&mut self, peer: PeerId, keys: Option<PublicKeys>) {
        self.outgoing.on_keys(peer, keys, &mut self.out);
    }

    /// Handles a sealed message for this peer. Here and below, `unread` is the number of bytes of
    /// direct messages that the application has not read yet.
    pub(crate) fn on_sealed(&mut self, now: Now, sealed: &Sealed, hops: u8, unread: usize) {
        let (sealer, out) = (&self.sealer, &mut self.out);
        self.incoming
            .on_sealed(now, sealer, (sealed, hops), unread, out);
    }

    /// Handles the acknowledgement of a sealed message.
    pub(crate) fn on_proof(&mut self, now: Mono, id: MessageId, proof: [u8; 16], hops: u8) {
        self.outgoing
            .on_proof(now, id, (proof, hops), &mut self.out);
    }

    /// Handles a sealed message that was not acknowledged in time. `reachable` says whether the
    /// mesh had a route to its receiver.
    pub(crate) fn on_undelivered(&mut self, id: MessageId, reachable: bool) {
        self.outgoing.on_undelivered(id, reachable, &mut self.out);
    }

    /// Handles a DIRECT or RECEIPT frame from a neighbour.
    pub fn on_frame(&mut self, now: Now, from: Neighbor, frame: &Frame, unread: usize) {
        let out = &mut self.out;
        match frame {
            Frame::Direct(direct) => self.incoming.on_direct(now, from, direct, unread, out),
            Frame::Receipt(receipt) => {
                self.outgoing.on_receipt(now.mono, from.peer, *receipt, out);
            }
            _ => {}
        }
    }

    /// Notes that bytes of an unfinished frame have arrived from a neighbour. They may be the next
    /// part of a message, so its timeout restarts.
    pub(crate) fn on_progress(&mut self, now: Mono, from: PeerId) {
        self.incoming.wait_for(now, |sender| sender == from);
    }

    /// Runs the timers, acknowledges what arrived and sends what there is room for. `outlet` gives
    /// the link for a member and a stream, if the member is a neighbour.
    pub fn advance(
        &mut self,
        now: Now,
        unread: usize,
        outlet: impl Fn(PeerId, u32) -> Option<Outlet>,
    ) {
        let is_paused = |from| outlet(from, 0).is_some_and(|outlet| outlet.is_paused);
        self.incoming.wait_for(now.mono, is_paused);
        self.incoming.advance(now.mono, unread, &mut self.out);
        self.outgoing
            .advance(now, &mut self.sealer, outlet, &mut self.out);
    }

    /// Prepares for leaving the room: delivers and acknowledges what was held back, and fails our
    /// unfinished messages.
    pub fn leave(&mut self) {
        self.incoming.leave(&mut self.out);
        self.outgoing.leave(&mut self.out);
    }

    /// Returns the next output, if there is one.
    pub fn poll_output(&mut self) -> Option<Output> {
        self.out.pop_front()
    }

    /// When [`advance`](Self::advance) is due, if nothing else happens before.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Mono> {
        let deadlines = [self.outgoing.deadline(), self.incoming.deadline()];
        deadlines.into_iter().flatten().min()
    }
}
