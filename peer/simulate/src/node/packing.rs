//! Which frames of one peer share a packet: those of one moment, and those that are held together.

use easypeers_core::mesh::LinkId;
use easypeers_core::message::Class;

use crate::packet::Packet;
use crate::time::Time;

#[derive(Debug, Default)]
pub(crate) struct Packing {
    /// Frames that wait in the queues of links until the peer releases them.
    pub(crate) held: Vec<(LinkId, Packet, Class)>,
    /// For each connection and direction, when its last packet was.
    last: Vec<((u32, bool), Time)>,
}

impl Packing {
    /// Whether a frame begins a new packet. Frames with the same `time` share one.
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
