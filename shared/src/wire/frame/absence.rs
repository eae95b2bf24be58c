//! Frames for members that are temporarily away, such as a frozen browser tab. They make the room
//! wait for the member.

use super::{FrameError, FrameFields, HEADER_LEN, ID_LEN, U64_LEN, write_numbers};
use crate::PeerId;
use crate::varint::Reader;

/// HIDDEN: the sender runs in a hidden browser tab, which its browser may freeze at any moment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Hidden {
    /// The longest time between two frames from the sender while it is running, in milliseconds.
    /// Zero means that the tab is visible again.
    pub interval_ms: u64,
}

impl Hidden {
    /// The frame for this interval.
    #[must_use]
    pub const fn new(interval_ms: u64) -> Self {
        Self { interval_ms }
    }
}

impl FrameFields for Hidden {
    const KIND: u8 = 0x66;
    const MAX_LEN: usize = HEADER_LEN + U64_LEN;

    fn decode(_: u8, reader: &mut Reader<'_>) -> Result<Self, FrameError> {
        Ok(Self::new(reader.u64()?))
    }

    fn encode(&self, out: &mut Vec<u8>) {
        write_numbers(&[self.interval_ms], out);
    }
}

/// AWAY: a member that has fallen silent is expected back.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Away {
    /// The member's address.
    pub member: PeerId,
    /// The incarnation (version) of the member's latest entry in the member list.
    pub incarnation: u64,
    /// How many more milliseconds to wait for the member. Zero means that it is reconnecting.
    pub remaining_ms: u64,
}

impl Away {
    /// The frame for this member.
    #[must_use]
    pub const fn new(member: PeerId, incarnation: u64, remaining_ms: u64) -> Self {
        Self {
            member,
            incarnation,
            remaining_ms,
        }
    }
}

impl FrameFields for Away {
    const KIND: u8 = 0x67;
    const MAX_LEN: usize = HEADER_LEN + ID_LEN + 2 * U64_LEN;

    fn decode(_: u8, reader: &mut Reader<'_>) -> Result<Self, FrameError> {
        Ok(Self::new(reader.peer_id()?, reader.u64()?, reader.u64()?))
    }

    fn encode(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(self.member.as_bytes());
        write_numbers(&[self.incarnation, self.remaining_ms], out);
    }
}
