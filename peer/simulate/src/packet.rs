//! The packets that are in flight in the simulated network. A packet is stored once, as a *parcel*,
//! however many receivers it has.
//!
//! A `Packet` here is one frame (protocol message), kept in decoded form. This module also computes
//! its size on the wire, and classifies it for the measurements.

use std::sync::Arc;

use easypeers_core::message::Signed;
// The envelope of a GOSSIP frame stays decoded, because a thousand receivers would decode the same
// bytes.
pub(crate) use easypeers_core::peer::Outgoing as Packet;
use easypeers_proto::PeerId;
use easypeers_proto::crypto::envelope::Kind;
use easypeers_proto::wire::frame::{Frame, Gossip};
use slab::Slab;

use crate::index::index;

/// The length of a native peer's session description with three candidates, in bytes. A description
/// of the simulator is only a number.
const SDP_BYTES: u64 = 700;

/// The bytes that precede each frame on a link: its length, the message type and the extension id.
const FRAME_HEADER_BYTES: u64 = 6;

/// Whether a packet counts as control traffic: everything but applications' broadcasts and their
/// chunks. Direct messages count as control traffic too.
pub(crate) fn is_control(packet: &Packet) -> bool {
    match packet {
        Packet::Gossip { message, .. } => message.kind == Kind::Beacon,
        Packet::Frame(Frame::Chunk(_)) => false,
        Packet::Frame(_) => true,
    }
}

/// Whether the peer `me` sends this packet on behalf of other peers. Scenarios have peers that drop
/// such packets. `is_ours` says whether the broadcast whose id begins with these bytes is its own.
pub(crate) fn is_relayed(packet: &Packet, me: PeerId, is_ours: impl Fn(&[u8]) -> bool) -> bool {
    let frame = match packet {
        Packet::Gossip { message, .. } => return message.origin != me,
        Packet::Frame(frame) => frame,
    };
    match frame {
        Frame::Chunk(chunk) => !is_ours(chunk.message.as_bytes()),
        Frame::Who(_) | Frame::Keys(_) => true,
        Frame::Route(route) => route.sealed.from != me,
        Frame::Ack(ack) => ack.from != me,
        _ => false,
    }
}

#[derive(Debug)]
struct Parcel {
    packet: Packet,
    /// Receivers that the packet has not reached yet.
    receivers: u32,
}

/// The packets under way.
#[derive(Debug, Default)]
pub(crate) struct Packets {
    parcels: Slab<Parcel>,
    /// A buffer in which frames are encoded to learn their length.
    scratch: Vec<u8>,
}

impl Packets {
    /// The bytes that a packet takes on a link.
    pub(crate) fn frame_len(&mut self, packet: &Packet) -> u64 {
        self.scratch.clear();
        let mut described = 0;
        match packet {
            Packet::Frame(frame) => {
                frame.encode(&mut self.scratch);
                if let Frame::Signal(signal) = frame
                    && !signal.sdp.is_empty()
                {
                    described = SDP_BYTES;
                }
            }
            Packet::Gossip { way, message } => {
                let gossip = Gossip {
                    way: *way,
                    envelope: Arc::clone(&message.bytes),
                };
                Frame::from(gossip).encode(&mut self.scratch);
            }
        }
        self.scratch.len() as u64 + FRAME_HEADER_BYTES + described
    }

    /// Stores a packet. [`Packets::set_receivers`] must follow.
    pub(crate) fn insert(&mut self, packet: Packet) -> u32 {
        let receivers = 0;
        index(self.parcels.insert(Parcel { packet, receivers }))
    }

    /// Sets how many receivers the packet will reach. With none, it is removed.
    pub(crate) fn set_receivers(&mut self, parcel: u32, receivers: u32) {
        match self.parcels.get_mut(parcel as usize) {
            Some(waiting) if receivers > 0 => waiting.receivers = receivers,
            _ => drop(self.parcels.try_remove(parcel as usize)),
        }
    }

    /// The broadcast in a packet, if it is one.
    pub(crate) fn message(&self, parcel: u32) -> Option<&Signed> {
        match &self.parcels.get(parcel as usize)?.packet {
            Packet::Gossip { message, .. } => Some(message),
            Packet::Frame(_) => None,
        }
    }

    /// Takes the packet for one of its receivers. Returns `None` unless it is `wanted`.
    pub(crate) fn arrive(&mut self, parcel: u32, wanted: bool) -> Option<Packet> {
        let waiting = self.parcels.get_mut(parcel as usize)?;
        waiting.receivers -= 1;
        if waiting.receivers > 0 {
            return wanted.then(|| waiting.packet.clone());
        }
        let last = self.parcels.try_remove(parcel as usize);
        last.map(|parcel| parcel.packet).filter(|_| wanted)
    }
}

#[cfg(test)]
mod tests {
    use easypeers_proto::wire::frame::Positions;

    use super::*;

    #[test]
    fn a_packet_reaches_each_receiver_once() {
        let mut packets = Packets::default();
        let packet = Packet::Frame(Positions::default().into());
        assert!(packets.frame_len(&packet) > FRAME_HEADER_BYTES);
        let parcel = packets.insert(packet);
        packets.set_receivers(parcel, 3);
        assert!(packets.arrive(parcel, true).is_some());
        assert!(packets.arrive(parcel, false).is_none(), "closed");
        assert!(packets.arrive(parcel, true).is_some());
        assert!(packets.arrive(parcel, true).is_none(), "gone");
    }

    #[test]
    fn a_packet_without_receivers_is_forgotten() {
        let mut packets = Packets::default();
        let parcel = packets.insert(Packet::Frame(Positions::default().into()));
        packets.set_receivers(parcel, 0);
        assert!(packets.parcels.is_empty());
    }
}
