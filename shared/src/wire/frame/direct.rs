//! The frames that carry a direct message (a message to one member) when sender and receiver are
//! neighbours.
//!
//! The link between them already encrypts the frames and authenticates the sender, so they need no
//! signature or encryption of their own.
//!
//! A message of more than one frame is cut into *parts*. The receiver acknowledges frames by their
//! sequence numbers, with RECEIPT. A *stream* is a series of messages that is numbered and ordered
//! on its own, such as those of one channel.

use std::sync::Arc;

use super::{
    FrameError, FrameFields, HEADER_LEN, U32_LEN, U64_LEN, flag, read_rest, write_numbers,
};
use crate::crypto::envelope::{Content, MAX_PAYLOAD};
use crate::crypto::part::MAX_PARTS;
use crate::crypto::pass::UserMark;
use crate::varint::Reader;

/// A flag of DIRECT: the message is text.
const TEXT: u8 = 1;
/// A flag of DIRECT: the frame is one part of a message, and has an index and a count.
const PART: u8 = 2;
/// A flag of DIRECT and RECEIPT: the first field is a stream id.
const STREAM: u8 = 4;
/// A flag of DIRECT: the frame has the mark of its sender's user.
const USER: u8 = 8;
/// A flag of RECEIPT: other parts of the message are missing.
const INCOMPLETE: u8 = 1;

/// Reads the stream id if the flags announce one. Stream 0 is never written, so an explicit 0 is
/// refused.
fn read_stream(flags: u8, reader: &mut Reader<'_>) -> Result<u32, FrameError> {
    if flags & STREAM == 0 {
        return Ok(0);
    }
    let stream = Some(reader.u32()?).filter(|stream| *stream != 0);
    stream.ok_or(FrameError::Number)
}

const fn stream_flag(stream: u32) -> u8 {
    if stream == 0 { 0 } else { STREAM }
}

fn write_stream(stream: u32, out: &mut Vec<u8>) {
    if stream != 0 {
        write_numbers(&[stream.into()], out);
    }
}

/// DIRECT: a message for the neighbour itself, or one part of a large one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Direct {
    /// The stream id, which is 0 for a plain message. Any other stream carries
    /// [items](crate::wire::item), and has its own sequence numbers and order.
    pub stream: u32,
    /// The sequence number, counted for this receiver and stream since the sender started. Each
    /// part has its own. The count includes parts that are encrypted and routed through other
    /// members instead of sent as DIRECT.
    pub sequence: u64,
    /// The lowest sequence number that the receiver should wait for. Messages with lower numbers
    /// are acknowledged or abandoned. At most `sequence`.
    pub oldest: u64,
    /// When it was first sent, in milliseconds since 1970 by the sender's clock.
    pub time_ms: u64,
    /// Which user has sent the message, in a room with passes.
    pub user: Option<UserMark>,
    /// Text or bytes.
    pub content: Content,
    /// Which part of its message it is, counted from 0.
    pub index: u32,
    /// The number of parts in the message, at most [`MAX_PARTS`].
    pub count: u32,
    /// At most [`MAX_PAYLOAD`] bytes.
    pub data: Arc<[u8]>,
}

impl Direct {
    /// A frame for a message that has only one part.
    #[must_use]
    pub fn new(sequence: u64, oldest: u64, time_ms: u64, content: Content, data: &[u8]) -> Self {
        Self {
            stream: 0,
            sequence,
            oldest: oldest.min(sequence),
            time_ms,
            user: None,
            content,
            index: 0,
            count: 1,
            data: data.into(),
        }
    }

    /// Returns this frame with its stream set to `stream`.
    #[must_use]
    pub fn of_stream(self, stream: u32) -> Self {
        Self { stream, ..self }
    }

    /// Returns this frame, marked as part `index` of `count`.
    #[must_use]
    pub fn part(self, index: u32, count: u32) -> Self {
        Self {
            index,
            count,
            ..self
        }
    }
}

impl FrameFields for Direct {
    const KIND: u8 = 0x35;
    const MAX_LEN: usize =
        HEADER_LEN + 3 * U64_LEN + 3 * U32_LEN + size_of::<UserMark>() + MAX_PAYLOAD;

    fn decode(flags: u8, reader: &mut Reader<'_>) -> Result<Self, FrameError> {
        let stream = read_stream(flags, reader)?;
        let sequence = reader.u64()?;
        // `oldest` is written as its distance below `sequence`, which takes fewer bytes.
        let oldest = sequence.checked_sub(reader.u64()?);
        let time_ms = reader.u64()?;
        let user = (flags & USER != 0)
            .then(|| reader.array().map(UserMark))
            .transpose()?;
        let (index, count) = if flags & PART == 0 {
            (0, 1)
        } else {
            let (index, count) = (reader.u32()?, reader.u32()?);
            if index >= count || !(2..=MAX_PARTS).contains(&count) {
                return Err(FrameError::Number);
            }
            (index, count)
        };
        Ok(Self {
            stream,
            sequence,
            oldest: oldest.ok_or(FrameError::Number)?,
            time_ms,
            user,
            content: match flags & TEXT {
                0 => Content::Binary,
                _ => Content::Text,
            },
            index,
            count,
            data: read_rest(reader, MAX_PAYLOAD)?,
        })
    }

    fn flags(&self) -> u8 {
        let text = match self.content {
            Content::Text => TEXT,
            Content::Binary => 0,
        };
        text | stream_flag(self.stream)
            | flag(self.count > 1, PART)
            | flag(self.user.is_some(), USER)
    }

    fn encode(&self, out: &mut Vec<u8>) {
        write_stream(self.stream, out);
        let behind = self.sequence.saturating_sub(self.oldest);
        write_numbers(&[self.sequence, behind, self.time_ms], out);
        out.extend(self.user.iter().flat_map(|user| user.0));
        if self.count > 1 {
            write_numbers(&[self.index.into(), self.count.into()], out);
        }
        out.extend_from_slice(&self.data);
    }
}

/// RECEIPT: acknowledges [`Direct`] frames with consecutive sequence numbers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Receipt {
    /// The stream that the confirmed frames belong to.
    pub stream: u32,
    /// The first sequence number that is acknowledged.
    pub first: u64,
    /// How many sequence numbers are acknowledged.
    pub count: u32,
    /// Whether, for each of these frames, the receiver had all parts of its message.
    pub is_whole: bool,
}

impl Receipt {
    /// Acknowledges `count` numbers from `first` on.
    #[must_use]
    pub const fn new(first: u64, count: u32, is_whole: bool) -> Self {
        Self {
            stream: 0,
            first,
            count,
            is_whole,
        }
    }

    /// Returns this receipt with its stream set to `stream`.
    #[must_use]
    pub const fn of_stream(self, stream: u32) -> Self {
        Self { stream, ..self }
    }

    /// The sequence number after the last acknowledged one.
    #[must_use]
    pub const fn end(&self) -> u64 {
        self.first.saturating_add(self.count as u64)
    }
}

impl FrameFields for Receipt {
    const KIND: u8 = 0x36;
    const MAX_LEN: usize = HEADER_LEN + U64_LEN + 2 * U32_LEN;

    fn decode(flags: u8, reader: &mut Reader<'_>) -> Result<Self, FrameError> {
        let stream = read_stream(flags, reader)?;
        let is_whole = flags & INCOMPLETE == 0;
        Ok(Self::new(reader.u64()?, reader.u32()?, is_whole).of_stream(stream))
    }

    fn flags(&self) -> u8 {
        stream_flag(self.stream) | if self.is_whole { 0 } else { INCOMPLETE }
    }

    fn encode(&self, out: &mut Vec<u8>) {
        write_stream(self.stream, out);
        write_numbers(&[self.first, self.count.into()], out);
    }
}
