//! Models which frames of a simulated peer share a network packet, so that the cost of a packet is
//! charged only once.
//!
//! Frames share a packet if they use the same connection at the same moment, which includes frames
//! that were held back and then released together.

use easypeers_core::mesh::LinkId;
use easypeers_core::message::Class;

use crate::packet::Packet;
use crate::time::Time;

#[derive(Debug, Default)]
pub(crate) struct Packing {
    /// Frames that wait in the queues of links until the peer releases them.
    pub(crate) held: Vec<(LinkId, Packet, Class)>,
    /// The time of the last packet, for each connection and direction.
    last: Vec<((u32, bool), Time)>,
}

impl Packing {
    /// Whether a frame on connection `conn` begins a new packet. `is_sent` is true for an outgoing
    /// frame, and false for an incoming one. Frames with the same `time` share one.
    pub(crate) fn is_new(&mut self, conn: u32, is_sent: bool, time: Time) -> bool {
        let key = (conn, is_sent);
        match self.last.iter_mut().find(|(other, _)| *other == key) {
            Some((_, last)) => std::mem::replace(last, time) != time,
            None => {
                self.last.push((key, time));
                true
            }
        }
    }
}
