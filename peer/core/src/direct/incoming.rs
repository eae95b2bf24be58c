//! Receives direct messages. Each message is verified, reassembled from its parts, delivered once
//! and acknowledged.
//!
//! A part arrives either in a DIRECT frame from a neighbour, or *sealed* (signed and end-to-end
//! encrypted) along a route through the mesh.
//!
//! Each sender's messages are put into order before delivery. Parts are refused while the
//! application has too many unread bytes (`unread`), so that their senders try again later.
//!
//! Invariant: a message that we acknowledge as complete reaches the application.

use std::time::Duration;

use easypeers_proto::PeerId;
use easypeers_proto::crypto::envelope::Content;
use easypeers_proto::wire::frame::{Direct, Receipt, Sealed};

use super::acks::{Ack, Acks};
use super::order::Order;
use super::parts::{Added, Parts};
use super::replays::{Known, Replays};
use super::sealing::{Arrived, Sealer};
use super::{Delivery, Output, Outputs, Payload};
use crate::mesh::{Neighbor, Opened};
use crate::time::{Mono, Now};

/// For the replay check, a DIRECT frame counts as at most this old, whatever its timestamp says.
/// Only its sender can replay such a frame, so a neighbour's clock may be off by any amount.
const MAX_ASSUMED_FRAME_AGE: Duration = Duration::from_secs(60);

#[derive(Debug, Default)]
pub(super) struct Incoming {
    parts: Parts,
    replays: Replays,
    order: Order,
    acks: Acks,
}

impl Incoming {
    /// Decrypts, verifies and accepts a sealed part. Its acknowledgement carries a proof that we
    /// could decrypt it.
    pub(super) fn on_sealed(
        &mut self,
        now: Now,
        sealer: &Sealer,
        (sealed, hops): (&Sealed, u8),
        unread: usize,
        out: &mut Outputs,
    ) {
        let Sealed { id, from, .. } = *sealed;
        // This is a retry of a part whose acknowledgement we are holding back.
        if self.acks.holds(id) {
            return;
        }
        let opened = self.acks.has_room(unread).then(|| sealer.open(sealed));
        let proof = opened.flatten().and_then(|(envelope, key)| {
            let (arrived, keys) = sealer.read(&envelope, (from, hops), now.wall_ms)?;
            out.push_back(Output::Keys(from, keys));
            let is_whole = self.take(now, &arrived, Duration::MAX, out)?;
            Some(key.prove(&id, hops, is_whole))
        });
        let Some(proof) = proof else {
            return out.push_back(Output::Rejected);
        };
        let opened = Opened {
            id,
            from,
            hops,
            proof,
        };
        self.acks
            .push(now.mono, Ack::Sealed(opened), sealed.body.len(), unread);
    }

    pub(super) fn on_direct(
        &mut self,
        now: Now,
        from: Neighbor,
        direct: &Direct,
        unread: usize,
        out: &mut Outputs,
    ) {
        let arrived = Arrived::from_frame((from.peer, from.epoch, direct.stream), direct);
        let has_room = self.acks.has_room(unread);
        let taken = has_room.then(|| self.take(now, &arrived, MAX_ASSUMED_FRAME_AGE, out));
        let Some(is_whole) = taken.flatten() else {
            return out.push_back(Output::Rejected);
        };
        let receipt = Receipt::new(direct.sequence, 1, is_whole).of_stream(direct.stream);
        let ack = Ack::Frames(from.link, receipt);
        self.acks.push(now.mono, ack, direct.data.len(), unread);
    }

    /// Accepts a part, and returns whether its message is complete. `None` means that the part is
    /// refused and must not be acknowledged.
    ///
    /// `most_age` caps the age that the part's timestamp may give it in the replay check.
    fn take(
        &mut self,
        now: Now,
        arrived: &Arrived<'_>,
        most_age: Duration,
        out: &mut Outputs,
    ) -> Option<bool> {
        let Arrived {
            run,
            sequence,
            part,
            ..
        } = *arrived;
        let age = Duration::from_millis(now.wall_ms.saturating_sub(arrived.time_ms));
        match self
            .replays
            .look_up(now.mono, run, sequence, age.min(most_age))
        {
            Known::New => {}
            // A duplicate is acknowledged again, because the first acknowledgement may have been
            // lost.
            Known::Delivered => return Some(self.parts.is_done(run.0, part.group)),
            Known::Forgotten => return None,
        }
        let whole = match part.count {
            1 => Some(part.data.to_vec()),
            _ => match self.parts.add(now.mono, run.0, &part) {
                Added::Kept => None,
                Added::Whole(whole) => Some(whole),
                Added::Refused => return None,
            },
        };
        let message = match whole {
            Some(bytes) => Some(delivery(arrived, bytes)?),
            None => None,
        };
        let is_whole = message.is_some();
        self.replays.note(now.mono, run, sequence);
        // `oldest` is the lowest sequence number that the sender is still trying to deliver, so
        // nothing waits for lower ones.
        match self.replays.next(run) {
            Some(next) => {
                let first = sequence.saturating_sub(part.index.into());
                let numbers = first..first.saturating_add(part.count.into());
                let whole = message.map(|message| (numbers, message));
                *next = arrived.oldest.max(*next);
                self.order
                    .on_part(now.mono, (run, sequence), whole, next, out);
            }
            None => out.extend(message.map(Output::Deliver)),
        }
        Some(is_whole)
    }

    pub(super) fn deadline(&self) -> Option<Mono> {
        let deadlines = [
            self.parts.deadline(),
            self.order.deadline(),
            self.acks.deadline(),
        ];
        deadlines.into_iter().flatten().min()
    }

    /// Restarts the timeout of the incomplete messages from the senders that `is_meant` selects.
    pub(super) fn wait_for(&mut self, now: Mono, is_meant: impl Fn(PeerId) -> bool) {
        self.parts.wait_for(now, is_meant);
    }

    pub(super) fn advance(&mut self, now: Mono, unread: usize, out: &mut Outputs) {
        self.parts.expire(now);
        self.replays.expire(now);
        self.order.expire(now, &mut self.replays, out);
        self.acks.advance(now, unread, out);
    }

    /// Delivers the messages that wait for earlier ones, and sends all acknowledgements, because
    /// this peer leaves.
    pub(super) fn leave(&mut self, out: &mut Outputs) {
        self.order.expire(Mono::MAX, &mut self.replays, out);
        self.acks.leave(out);
    }
}

/// The message that this part completes. `None` for a text that is not UTF-8.
fn delivery(last: &Arrived<'_>, bytes: Vec<u8>) -> Option<Delivery> {
    Some(Delivery {
        id: last.id(),
        from: last.run.0,
        epoch: last.run.1,
        stream: last.run.2,
        payload: match last.content {
            Content::Text => Payload::Text(String::from_utf8(bytes).ok()?),
            Content::Binary => Payload::Binary(bytes),
        },
        hops: last.hops,
        time_ms: last.time_ms,
        is_late: false,
        user: last.user,
    })
}
