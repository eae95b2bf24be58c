//! The application of a simulated peer: it sends the messages that the scenario asks for, and
//! counts those that it receives.
//!
//! A *turn* is the handling of one event by one peer. This file handles only plaintext: the
//! protocol code in `easypeers_core` really encrypts direct messages, whereas signatures are only
//! simulated.
//!
//! Checks of invariants return a *verdict*, and `world.hold` panics if it is an error.

use std::sync::Arc;

use easypeers_core::direct::{Delivery, Outcome};
use easypeers_core::mesh::LinkId;
use easypeers_core::message::{Class, Signed};
use easypeers_core::peer::{Answer, Call};
use easypeers_proto::crypto::envelope::{Content, Kind};
use easypeers_proto::wire::frame::Way;

use super::{SIGNATURE_TIME, Turn};
use crate::check;
use crate::packet::Packet;

/// Each send is a *call* with an id, which its result repeats. A direct message's call id is its
/// number, and a broadcast's is its number plus this offset.
const BROADCAST_CALL_OFFSET: u64 = 1 << 32;

impl Turn<'_> {
    /// Broadcasts this many bytes. `followed` is its number among the broadcasts that are measured,
    /// or `None` if it is not measured.
    pub(crate) fn publish(&mut self, size: usize, followed: Option<u32>) {
        let call = Call(BROADCAST_CALL_OFFSET + u64::from(followed.unwrap_or(u32::MAX)));
        let data = (Content::Binary, vec![0; size].into());
        self.node
            .peer
            .broadcast(self.node.clocks(), None, data, None, call);
    }

    /// Sends a broadcast on every link and bypasses the protocol code, as a client that ignores the
    /// rate limits would.
    pub(crate) fn flood(&mut self, size: usize) {
        let (time_ms, signer) = (self.node.clocks().wall_ms, self.node.peer.signer());
        let signed = signer.sign(time_ms, Kind::Broadcast, Content::Binary, &vec![0; size]);
        let Some(message) = signed.map(Arc::new) else {
            return;
        };
        let up = self.node.links.all().iter().copied();
        let up = up.filter(|c| self.node.counts(*c));
        let links: Vec<_> = up.map(|c| LinkId(c.into())).collect();
        let packet = Packet::Gossip {
            way: Way {
                born_ms: time_ms,
                ..Way::default()
            },
            message,
        };
        self.transmit(&links, packet, Class::Own);
    }

    /// Sends a planned direct message. Its payload begins with its number.
    pub(crate) fn send_direct(&mut self, direct: u32) {
        let planned = self.world.directs.planned(direct);
        let mut data = direct.to_be_bytes().to_vec();
        data.resize(planned.size.max(data.len()), 0);
        let (to, data) = (
            self.world.peers[planned.to].id,
            (Content::Binary, data.into()),
        );
        // Charge the simulated CPU time for encrypting, which is modelled as that of two
        // signatures.
        self.node.work(2 * SIGNATURE_TIME);
        self.node.directs.push((to, direct));
        self.node
            .peer
            .send_to(self.node.clocks(), to, data, Call(direct.into()));
    }

    /// Handles the result of a send, which is `None` if it failed.
    ///
    /// Only a broadcast's id or a direct message's receipt is recorded. A failure needs no record,
    /// because the code in `measure` later counts the messages that never arrived.
    pub(super) fn on_answer(&mut self, call: Call, answer: Option<Answer>) {
        self.node
            .directs
            .retain(|direct| call != Call(direct.1.into()));
        match answer {
            Some(Answer::Sent(id)) => self.world.broadcasts.name(call.0 as u32, id),
            Some(Answer::Receipt(Outcome::Delivered { hops, .. })) => {
                self.world
                    .directs
                    .count_receipt(call.0 as u32, hops, self.node.clock());
            }
            _ => {}
        }
    }

    /// Records a delivered broadcast. Debug builds check that it is no duplicate, and is in order.
    pub(super) fn on_broadcast(&mut self, message: &Signed, hops: u8) {
        let (p, at) = (self.p, self.node.clock());
        if check::ON {
            let verdict = self.world.checks.on_delivered(p, message.id);
            self.world.hold(p, verdict);
            let verdict = self.world.checks.on_order(p, message);
            self.world.hold(p, verdict);
        }
        self.world
            .broadcasts
            .count_delivery(p, &message.id, hops, at);
    }

    /// Records a delivered direct message, which is identified by the number in its payload.
    pub(super) fn on_direct(&mut self, message: &Delivery) {
        // Decrypting is charged the same simulated CPU time as encrypting.
        self.node.work(2 * SIGNATURE_TIME);
        let number = message.payload.as_bytes().first_chunk();
        let direct = number.map_or(u32::MAX, |number| u32::from_be_bytes(*number));
        let (directs, at) = (&mut self.world.directs, self.node.clock());
        let verdict = directs.count_arrival(direct, self.p, message.is_late, at);
        self.world.hold(self.p, verdict);
    }
}
