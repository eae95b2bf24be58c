//! The frame with which neighbours compare their clocks, so that the room has one time.

use super::{FrameError, FrameFields, HEADER_LEN, U64_LEN, write_numbers};
use crate::varint::Reader;

/// The flag that asks for an answer.
const ASKS: u8 = 1;

/// TIME: the room's time according to the sender.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Time {
    /// The receiver should answer at once.
    pub asks: bool,
    /// The sender's monotonic clock in milliseconds. It is never 0.
    pub sent_ms: u64,
    /// The `sent_ms` of the frame that this one answers, or 0.
    pub echo_ms: u64,
    /// The room's time in milliseconds since 1970, or 0 if the sender does not know it.
    pub room_ms: u64,
    /// When the host whose time the sender has entered the room, or 0 if there was no host. It is
    /// `u64::MAX` if the sender is not sure of its time.
    pub host_entered_ms: u64,
}

impl FrameFields for Time {
    const KIND: u8 = 0x70;
    const MAX_LEN: usize = HEADER_LEN + 4 * U64_LEN;

    fn decode(flags: u8, reader: &mut Reader<'_>) -> Result<Self, FrameError> {
        Ok(Self {
            asks: flags & ASKS != 0,
            sent_ms: reader.u64()?,
            echo_ms: reader.u64()?,
            room_ms: reader.u64()?,
            host_entered_ms: reader.u64()?,
        })
    }

    fn flags(&self) -> u8 {
        if self.asks { ASKS } else { 0 }
    }

    fn encode(&self, out: &mut Vec<u8>) {
        let numbers = [
            self.sent_ms,
            self.echo_ms,
            self.room_ms,
            self.host_entered_ms,
        ];
        write_numbers(&numbers, out);
    }
}
