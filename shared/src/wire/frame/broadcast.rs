//! Frames that spread broadcasts and repair what was lost.
//!
//! Each broadcast of an application has a number in a [log](crate::crypto::place) of its author.
//! GOSSIP carries a broadcast, POSITIONS says how far the sender has got in each log, and WANT asks
//! for a part of a log. Of a large broadcast, only a list of hashes (its *manifest*) is in the log,
//! and peers fetch its pieces with CHUNK_REQUEST.

use std::sync::Arc;

use super::{
    FrameError, FrameFields, HEADER_LEN, MAX_BODY, MAX_INDICES, U32_LEN, U64_LEN, flag, list_len,
    read_list, read_rest, write_numbers,
};
use crate::MessageId;
use crate::crypto::manifest::CHUNK;
use crate::crypto::place::LogId;
use crate::id::ID_LEN;
use crate::varint::{self, ReadError, Reader};

/// How a broadcast has come to the sender of a GOSSIP frame.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Way {
    /// The number of links that the broadcast has crossed before this one.
    pub hops: u8,
    /// The sum of the costs of those links. A link's cost grows with its round-trip time.
    pub cost: u32,
    /// When the author sent the broadcast, by the sender's clock, in milliseconds since 1970.
    pub born_ms: u64,
    /// Whether the receiver has asked for the broadcast with WANT.
    pub is_fetched: bool,
}

/// GOSSIP: a broadcast.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Gossip {
    /// How the broadcast has come to the sender.
    pub way: Way,
    /// The [envelope](crate::crypto::envelope), at most [`MAX_BODY`] bytes, not decoded yet.
    pub envelope: Arc<[u8]>,
}

impl Gossip {
    const FLAG_FETCHED: u8 = 1;
}

impl FrameFields for Gossip {
    const KIND: u8 = 0x20;
    const MAX_LEN: usize = HEADER_LEN + 1 + U32_LEN + U64_LEN + MAX_BODY;

    fn decode(flags: u8, reader: &mut Reader<'_>) -> Result<Self, FrameError> {
        Ok(Self {
            way: Way {
                hops: reader.u8()?,
                cost: reader.u32()?,
                born_ms: reader.u64()?,
                is_fetched: flags & Self::FLAG_FETCHED != 0,
            },
            envelope: read_rest(reader, MAX_BODY)?,
        })
    }

    fn flags(&self) -> u8 {
        flag(self.way.is_fetched, Self::FLAG_FETCHED)
    }

    fn encode(&self, out: &mut Vec<u8>) {
        out.push(self.way.hops);
        write_numbers(&[self.way.cost.into(), self.way.born_ms], out);
        out.extend_from_slice(&self.envelope);
    }
}

/// Whether a member wants a neighbour to send it the next broadcasts of a log.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Wish {
    /// The member has not chosen a neighbour for this log.
    #[default]
    Open,
    /// The member has chosen this neighbour.
    Send,
    /// The member has chosen another neighbour.
    Stop,
}

/// How far a member has got in one log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Position {
    /// The log.
    pub log: LogId,
    /// The member needs no broadcast up to this number.
    pub have: u64,
    /// How many broadcasts the member can pass on, counted back from `have`.
    pub kept: u32,
    /// The cost of the member's path from the author.
    pub cost: u32,
    /// What the member wants from the receiver.
    pub wish: Wish,
    /// If `kept` is 0, when the last broadcast was sent, by the member's clock. Otherwise 0.
    pub born_ms: u64,
}

impl Position {
    const MIN_LEN: usize = size_of::<LogId>() + 3;
    /// The longest position has a time, so `kept` is 0 and shares one byte with the wish.
    const MAX_LEN: usize = size_of::<LogId>() + 2 * U64_LEN + U32_LEN + 1;

    fn read(reader: &mut Reader<'_>) -> Result<Self, ReadError> {
        let log = LogId(u64::from_be_bytes(reader.array()?));
        let (have, cost, both) = (reader.u64()?, reader.u32()?, reader.u64()?);
        let kept = u32::try_from(both / 3).map_err(|_| ReadError::Number)?;
        Ok(Self {
            log,
            have,
            kept,
            cost,
            wish: match both % 3 {
                0 => Wish::Open,
                1 => Wish::Send,
                _ => Wish::Stop,
            },
            born_ms: if kept == 0 { reader.u64()? } else { 0 },
        })
    }

    fn write(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.log.0.to_be_bytes());
        let both = (u64::from(self.kept).saturating_mul(3)).saturating_add(self.wish as u64);
        write_numbers(&[self.have, self.cost.into(), both], out);
        if self.kept == 0 {
            varint::write(self.born_ms, out);
        }
    }
}

/// POSITIONS: how far the sender has got in the logs that have changed since its last such frame.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Positions {
    /// At most [`Positions::MAX`].
    pub list: Vec<Position>,
    /// In the first frame on a link: for how many milliseconds the sender has followed all logs.
    pub complete_ms: Option<u64>,
    /// The receiver should send its changed positions at once.
    pub asks: bool,
    /// This frame ends the answer to a WANT, which has this many broadcasts. The frame may overtake
    /// them. Its position stops at the last one.
    pub answers: Option<u64>,
}

impl Positions {
    /// The most positions in one frame.
    pub const MAX: usize = 500;

    const FLAG_ASKS: u8 = 1;
    const FLAG_ANSWERS: u8 = 2;
    const FLAG_FIRST: u8 = 4;
}

impl FrameFields for Positions {
    const KIND: u8 = 0x21;
    const MAX_LEN: usize = HEADER_LEN + list_len(Self::MAX, Position::MAX_LEN) + 2 * U64_LEN;

    fn decode(flags: u8, reader: &mut Reader<'_>) -> Result<Self, FrameError> {
        let has = |flag: u8| flags & flag != 0;
        Ok(Self {
            list: read_list(reader, Self::MAX, Position::MIN_LEN, Position::read)?,
            complete_ms: has(Self::FLAG_FIRST).then(|| reader.u64()).transpose()?,
            asks: has(Self::FLAG_ASKS),
            answers: has(Self::FLAG_ANSWERS).then(|| reader.u64()).transpose()?,
        })
    }

    fn flags(&self) -> u8 {
        flag(self.asks, Self::FLAG_ASKS)
            | flag(self.answers.is_some(), Self::FLAG_ANSWERS)
            | flag(self.complete_ms.is_some(), Self::FLAG_FIRST)
    }

    fn encode(&self, out: &mut Vec<u8>) {
        varint::write(self.list.len() as u64, out);
        for position in &self.list {
            position.write(out);
        }
        write_numbers(self.complete_ms.as_slice(), out);
        write_numbers(self.answers.as_slice(), out);
    }
}

/// WANT: asks for a part of a log. The receiver sends the first broadcasts of that part which it
/// has, and then [`Positions`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Want {
    /// The log.
    pub log: LogId,
    /// The part begins after this number.
    pub after: u64,
    /// The number of the part's last broadcast.
    pub through: u64,
    /// Of the broadcasts that were sent before this time, by the receiver's clock, only the last
    /// few are wanted. In milliseconds since 1970.
    pub since_ms: u64,
}

impl FrameFields for Want {
    const KIND: u8 = 0x22;
    const MAX_LEN: usize = HEADER_LEN + size_of::<LogId>() + 3 * U64_LEN;

    fn decode(_: u8, reader: &mut Reader<'_>) -> Result<Self, FrameError> {
        Ok(Self {
            log: LogId(u64::from_be_bytes(reader.array()?)),
            after: reader.u64()?,
            through: reader.u64()?,
            since_ms: reader.u64()?,
        })
    }

    fn encode(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.log.0.to_be_bytes());
        write_numbers(&[self.after, self.through, self.since_ms], out);
    }
}

/// CHUNK_REQUEST: asks for pieces of a large broadcast.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChunkRequest {
    /// The message id of the broadcast's [manifest](crate::crypto::manifest).
    pub message: MessageId,
    /// The indices of at most [`MAX_INDICES`] pieces, counted from 0.
    pub indices: Vec<u32>,
}

impl FrameFields for ChunkRequest {
    const KIND: u8 = 0x26;
    const MAX_LEN: usize = HEADER_LEN + ID_LEN + list_len(MAX_INDICES, U32_LEN);

    fn decode(_: u8, reader: &mut Reader<'_>) -> Result<Self, FrameError> {
        Ok(Self {
            message: reader.message_id()?,
            indices: read_list(reader, MAX_INDICES, 1, |reader| reader.u32())?,
        })
    }

    fn encode(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(self.message.as_bytes());
        varint::write(self.indices.len() as u64, out);
        for index in &self.indices {
            varint::write((*index).into(), out);
        }
    }
}

/// CHUNK: a piece of a large broadcast.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Chunk {
    /// The message id of the broadcast's [manifest](crate::crypto::manifest).
    pub message: MessageId,
    /// The index of the piece, counted from 0.
    pub index: u32,
    /// At most [`CHUNK`] bytes, not compared with the manifest yet.
    pub data: Arc<[u8]>,
}

impl FrameFields for Chunk {
    const KIND: u8 = 0x27;
    const MAX_LEN: usize = HEADER_LEN + ID_LEN + U32_LEN + CHUNK;

    fn decode(_: u8, reader: &mut Reader<'_>) -> Result<Self, FrameError> {
        Ok(Self {
            message: reader.message_id()?,
            index: reader.u32()?,
            data: read_rest(reader, CHUNK)?,
        })
    }

    fn encode(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(self.message.as_bytes());
        varint::write(self.index.into(), out);
        out.extend_from_slice(&self.data);
    }
}

/// NO_CHUNKS: the sender does not have the large broadcast whose pieces were requested.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NoChunks {
    /// The message id of the broadcast's [manifest](crate::crypto::manifest).
    pub message: MessageId,
}

impl FrameFields for NoChunks {
    const KIND: u8 = 0x28;
    const MAX_LEN: usize = HEADER_LEN + ID_LEN;

    fn decode(_: u8, reader: &mut Reader<'_>) -> Result<Self, FrameError> {
        let message = reader.message_id()?;
        Ok(Self { message })
    }

    fn encode(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(self.message.as_bytes());
    }
}
