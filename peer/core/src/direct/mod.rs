//! Direct messages between this peer and one member: in order, once, and with a receipt. A pure core that runs next to
//! the [`Mesh`](crate::mesh::Mesh).
//!
//! A message is cut into parts of [`PART`] bytes, and each part gets the next number for its receiver. To a neighbour that
//! takes them, parts go as DIRECT frames, since the link already encrypts them and proves their sender. To any other member
//! they are signed, sealed and routed by the mesh. The numbers are the same either way, so a part can change its way
//! without arriving twice or out of order.
//!
//! The driver hands over what the mesh reports, calls [`Directs::advance`] once a turn, and then takes the outputs.
//!
//! - `outgoing`, `conversation`, `window`: our messages, those of one stream to one receiver, and how many bytes may be in flight.
//! - `incoming`, `parts`, `replays`, `order`: messages for us, put together, delivered once and in order.
//! - `acks`: acknowledgements, which wait while the application does not read.
//! - `sealing`: a part as a sealed envelope, and back.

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
use easypeers_proto::crypto::{Identity, PublicKeys};
use easypeers_proto::wire::frame::{Addition, Sealed};
use easypeers_proto::{MessageId, PeerId};

use crate::mesh::Neighbor;
use crate::time::{Mono, Now};
use incoming::Incoming;
use outgoing::Outgoing;
use sealing::Sealer;

pub use interface::{Busy, Delivery, Outcome, Outlet, Output, Payload, Ticket};

/// The largest message, in bytes.
pub const MAX_MESSAGE: usize = 16 << 20;

/// The largest message that is sent whole, and the size of the parts of a larger one. With all headers it stays below
/// 64 KiB.
pub const PART: usize = 48 << 10;

/// Bytes of our messages that may wait for their receipts, and bytes that the application may leave unread.
pub const QUEUE_BYTES: usize = 4 * MAX_MESSAGE;

/// The least that a message counts towards a limit in bytes.
pub const LEAST_BYTES: usize = 1 << 10;

/// One stream of one run of a member: its address, when it started, and the stream.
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
    /// `epoch` is the start of the mesh in milliseconds since 1970. `seed` must be secret and random: it gives the
    /// keys of sealed messages.
    #[must_use]
    pub fn new(identity: Arc<Identity>, epoch: u64, seed: [u8; 32]) -> Self {
        Self {
            sealer: Sealer::new(identity, epoch, seed),
            outgoing: Outgoing::default(),
            incoming: Incoming::default(),
            out: Outputs::new(),
        }
    }

    /// Accepts a message of at most [`MAX_MESSAGE`] bytes. [`Output::Finished`] says what became of it.
    ///
    /// # Errors
    /// [`Busy`].
    pub fn send(
        &mut self,
        now: Mono,
        to: PeerId,
        content: Content,
        data: Arc<[u8]>,
    ) -> Result<Ticket, Busy> {
        self.outgoing.accept(now, (to, 0), content, data)
    }

    /// The same for items of a channel or request. Each `stream` has its own order. Stream 0 is that of plain messages.
    ///
    /// # Errors
    /// [`Busy`].
    pub fn send_items(
        &mut self,
        now: Mono,
        to: PeerId,
        stream: u32,
        items: Arc<[u8]>,
    ) -> Result<Ticket, Busy> {
        self.outgoing
            .accept(now, (to, stream), Content::Binary, items)
    }

    /// Later conversations get sequence numbers above this one.
    pub(crate) fn count_from(&mut self, base: u64) {
        self.outgoing.highest = self.outgoing.highest.max(base);
    }

    /// Ends these messages to a receiver in one stream, although they have no receipt yet.
    pub(crate) fn withdraw(&mut self, lane: Lane, these: &dyn Fn(Ticket) -> bool) {
        self.outgoing.withdraw(lane, these, &mut self.out);
    }

    /// The mesh has found a member's keys, or given up.
    pub fn on_keys(&mut self, peer: PeerId, keys: Option<PublicKeys>) {
        self.outgoing.on_keys(peer, keys, &mut self.out);
    }

    /// A sealed message for us arrived. Here and below, `unread` is how many bytes of direct messages the application has
    /// not read yet.
    pub fn on_sealed(&mut self, now: Now, sealed: &Sealed, hops: u8, unread: usize) {
        let (sealer, out) = (&self.sealer, &mut self.out);
        (self.incoming).on_sealed(now, sealer, (sealed, hops), unread, out);
    }

    /// An acknowledgement of a sealed message arrived.
    pub fn on_proof(&mut self, now: Mono, id: MessageId, proof: [u8; 16], hops: u8) {
        (self.outgoing).on_proof(now, id, (proof, hops), &mut self.out);
    }

    /// A sealed message was not acknowledged in time. `reachable`: there was a way to its receiver.
    pub fn on_undelivered(&mut self, id: MessageId, reachable: bool) {
        self.outgoing.on_undelivered(id, reachable, &mut self.out);
    }

    /// A neighbour sent DIRECT or RECEIPT.
    pub fn on_frame(&mut self, now: Now, from: Neighbor, frame: &Addition, unread: usize) {
        let out = &mut self.out;
        match frame {
            Addition::Direct(direct) => self.incoming.on_direct(now, from, direct, unread, out),
            Addition::Receipt(receipt) => {
                self.outgoing.on_receipt(now.mono, from.peer, *receipt, out);
            }
            _ => {}
        }
    }

    /// Bytes of an unfinished frame have arrived from a neighbour. They may be the next part of a message.
    pub(crate) fn on_progress(&mut self, now: Mono, from: PeerId) {
        self.incoming.wait_for(now, |sender| sender == from);
    }

    /// Runs the timers, acknowledges what arrived and sends what there is room for. `outlet` gives the link for a member
    /// and a stream, if the member is a neighbour.
    pub fn advance(
        &mut self,
        now: Now,
        unread: usize,
        outlet: impl Fn(PeerId, u32) -> Option<Outlet>,
    ) {
        let is_paused = |from| outlet(from, 0).is_some_and(|it| it.is_paused);
        self.incoming.wait_for(now.mono, is_paused);
        self.incoming.advance(now.mono, unread, &mut self.out);
        (self.outgoing).advance(now, &mut self.sealer, outlet, &mut self.out);
    }

    /// This peer leaves. Delivers and acknowledges what was held back, and ends our messages.
    pub fn leave(&mut self) {
        self.incoming.leave(&mut self.out);
        self.outgoing.leave(&mut self.out);
    }

    /// The next thing to be done or known.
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
