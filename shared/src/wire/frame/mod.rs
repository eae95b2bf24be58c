//! The frames of the peer protocol `ep3`. A frame consists of a kind byte, a flags byte, and the
//! fields of that kind.
//!
//! Numbers are unsigned LEB128 in the shortest form, and ids have 20 bytes. Lists and byte strings
//! are preceded by their length, except that a frame's last byte string runs to the end of the
//! frame. Bytes after the known fields are an error, so the fields have exactly one encoding, and
//! new features need a new kind or flag.
//!
//! Unknown flags are ignored. Unknown kinds below 128 are [skipped](Frame::Unknown), and those from
//! 128 on close the link. docs/spec/peer-protocol.md describes the protocol.
//!
//! Each kind is defined in one place: a struct, followed by an implementation of `FrameFields` with
//! its number, its maximum length and its encoding.
//!
//! - `link`: admission, acceptance, liveness and the end of a link.
//! - `topology`: finding, replacing and exchanging links.
//! - `broadcast` and `tree`: broadcasts, their paths and their repair.
//! - `direct`, `routing` and `latest`: messages to one member, and values of which only the newest
//!   counts.
//! - `members` and `absence`: the member list.
//! - `time`: the room's time.
//! - `extra`: further connections for large data.

mod absence;
mod broadcast;
mod direct;
mod extra;
mod latest;
mod link;
mod members;
mod routing;
#[cfg(test)]
mod tests;
mod time;
mod topology;
mod tree;

pub use absence::{Away, Hidden};
pub use broadcast::{Chunk, ChunkRequest, Gossip, NoChunks, Position, Positions, Want, Way, Wish};
pub use direct::{Direct, Receipt};
pub use extra::{Capabilities, Extra, ExtraStep, Progress};
pub use latest::Latest;
pub use link::{Auth, Goodbye, GoodbyeReason, Neighbor, Ping, Pong};
pub use members::{
    HostTimeout, Index, MAX_MEMBERS, MAX_RECORDS, Members, Passes, Present, Report, Roster,
};
pub use routing::{Ack, Keys, Route, RouteError, Sealed, Who};
pub use time::Time;
pub use topology::{
    Beacons, Flip, FlipStep, LinkRequest, Purpose, Shuffle, ShuffleReply, Signal, SignalKind,
    Split, WalkTarget,
};
pub use tree::{Prefix, Tree};

use std::sync::Arc;

use crate::id::{ID_LEN, Id};
use crate::varint::{self, ReadError, Reader};

/// The most bytes of a signed or encrypted message: the largest payload, 64 KiB, plus its headers.
pub const MAX_BODY: usize = (64 << 10) + 1024;

/// The most peer addresses in a GOODBYE or SHUFFLE frame.
pub const MAX_PEERS: usize = 16;

/// The most pieces of a large broadcast that one frame requests. They add up to 1 MiB.
pub const MAX_INDICES: usize = 64;

/// The most beacons in a BEACONS frame. A beacon is a periodic broadcast that shows which peers
/// were in the same mesh.
pub const MAX_BEACONS: usize = 8;

/// The most bytes of a session description in a frame.
pub const MAX_SDP: usize = 16 << 10;

/// An unknown kind with this number or a higher one must not be skipped.
const MUST_UNDERSTAND: u8 = 128;

/// The length of the kind byte and the flags byte.
const HEADER_LEN: usize = 2;

/// The maximum encoded lengths of a `u32` and a `u64`.
const U32_LEN: usize = varint::len(u32::MAX as u64);
const U64_LEN: usize = varint::len(u64::MAX);

/// A flag of ROUTE: the frame is sent to every neighbour.
const FLOODED: u8 = 1;

/// Why a frame is refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, thiserror::Error)]
pub enum FrameError {
    /// The frame ends inside a field.
    #[error("frame is truncated")]
    Truncated,
    /// A number is not in its shortest form or too large.
    #[error("malformed number")]
    Number,
    /// Bytes follow the last field.
    #[error("bytes after the last field")]
    Trailing,
    /// A list or byte string is longer than its limit.
    #[error("field is too long")]
    TooLong,
    /// A kind that must not be skipped, or a value that this version does not know.
    #[error("unknown frame that must be understood")]
    Unknown,
}

impl FrameError {
    /// Every reason, for initialising counters.
    pub const ALL: [Self; 5] = [
        Self::Truncated,
        Self::Number,
        Self::Trailing,
        Self::TooLong,
        Self::Unknown,
    ];

    /// A stable name for metrics and logs.
    #[must_use]
    pub const fn label(self) -> &'static str {
        match self {
            Self::Truncated => "truncated",
            Self::Number => "number",
            Self::Trailing => "trailing",
            Self::TooLong => "too_long",
            Self::Unknown => "unknown",
        }
    }
}

impl From<ReadError> for FrameError {
    fn from(error: ReadError) -> Self {
        match error {
            ReadError::Truncated => Self::Truncated,
            ReadError::Number => Self::Number,
        }
    }
}

/// The wire encoding of one kind of frame.
trait FrameFields: Sized {
    /// The number that identifies this kind of frame on the wire.
    const KIND: u8;

    /// Bytes of the largest frame that decodes, the kind and the flags included.
    const MAX_LEN: usize;

    /// Reads the fields. The caller treats any bytes that remain as an error.
    fn decode(flags: u8, reader: &mut Reader<'_>) -> Result<Self, FrameError>;

    fn flags(&self) -> u8 {
        0
    }

    /// Appends the fields.
    fn encode(&self, out: &mut Vec<u8>);
}

/// Generates the enum `Frame`, its encoding and decoding, and each kind's constants from a list of
/// structs that implement `FrameFields`.
macro_rules! frames {
    ($($(#[$doc:meta])* $kind:ident),* $(,)?) => {
        /// A frame.
        #[derive(Debug, Clone, PartialEq, Eq)]
        pub enum Frame {
            $($(#[$doc])* $kind($kind),)*
            /// A kind that this version does not know and may skip.
            Unknown(u8),
        }

        impl Frame {
            /// Reads a whole frame.
            ///
            /// # Errors
            /// [`FrameError`]: the link is to be closed.
            pub fn decode(bytes: &[u8]) -> Result<Self, FrameError> {
                let mut reader = Reader::new(bytes);
                let kind = reader.u8()?;
                let flags = reader.u8()?;
                let frame = match kind {
                    $($kind::KIND => Self::$kind(FrameFields::decode(flags, &mut reader)?),)*
                    MUST_UNDERSTAND.. => return Err(FrameError::Unknown),
                    unknown => return Ok(Self::Unknown(unknown)),
                };
                if !reader.is_empty() {
                    return Err(FrameError::Trailing);
                }
                Ok(frame)
            }

            /// The number that identifies this kind of frame on the wire.
            #[must_use]
            pub const fn kind(&self) -> u8 {
                match self {
                    $(Self::$kind(_) => $kind::KIND,)*
                    Self::Unknown(kind) => *kind,
                }
            }

            /// Bytes of the largest frame of this kind that decodes, the kind and the flags
            /// included. None for a kind that this version does not know.
            #[must_use]
            pub const fn max_len(kind: u8) -> Option<usize> {
                match kind {
                    $($kind::KIND => Some($kind::MAX_LEN),)*
                    _ => None,
                }
            }

            /// Bytes of the largest frame of any kind.
            pub(crate) const LONGEST: usize = {
                let mut longest = 0;
                let mut kinds: &[usize] = &[$($kind::MAX_LEN),*];
                while let [first, others @ ..] = kinds {
                    if *first > longest {
                        longest = *first;
                    }
                    kinds = others;
                }
                longest
            };

            /// Appends the frame. A receiver refuses one whose lists or bytes exceed their limits.
            pub fn encode(&self, out: &mut Vec<u8>) {
                match self {
                    $(Self::$kind(fields) => {
                        out.extend_from_slice(&[$kind::KIND, fields.flags()]);
                        fields.encode(out);
                    })*
                    Self::Unknown(kind) => out.extend_from_slice(&[*kind, 0]),
                }
            }
        }

        $(
            impl $kind {
                /// The number of this kind on the wire.
                pub const KIND: u8 = <Self as FrameFields>::KIND;

                /// Bytes of the largest frame of this kind that decodes, the kind and the flags
                /// included.
                pub(crate) const MAX_LEN: usize = <Self as FrameFields>::MAX_LEN;
            }

            impl From<$kind> for Frame {
                fn from(fields: $kind) -> Self {
                    Self::$kind(fields)
                }
            }
        )*
    };
}

frames! {
    /// 0x01: proves the sender's identity and that it knows the topic.
    Auth,
    /// 0x02: the link is closed, with peers to try instead.
    Goodbye,
    /// 0x03: the side channels that the sender's platform supports.
    Capabilities,
    /// 0x10: the sender accepts the link, or its link counts have changed.
    Neighbor,
    /// 0x11: LINK_REQUEST, which passes from peer to peer in search of a new link.
    LinkRequest,
    /// 0x12: a session description that is relayed through the mesh.
    Signal,
    /// 0x13: asks a neighbour to link to another peer in place of the sender.
    Split,
    /// 0x14: members that the sender knows of, on a random walk.
    Shuffle,
    /// 0x15: the members that are sent back in answer to a SHUFFLE.
    ShuffleReply,
    /// 0x16: a step of a flip, in which two linked members each give up one neighbour, and those
    /// neighbours link to each other.
    Flip,
    /// 0x20: a broadcast.
    Gossip,
    /// 0x21: how far the sender has got in the authors' logs.
    Positions,
    /// 0x22: asks for a part of a log.
    Want,
    /// 0x26: asks for pieces of a large broadcast.
    ChunkRequest,
    /// 0x27: a piece of a large broadcast.
    Chunk,
    /// 0x28: the sender does not have a large broadcast.
    NoChunks,
    /// 0x2a: the sender's position in the spanning tree for broadcasts.
    Tree,
    /// 0x30: an encrypted direct message that is routed through the mesh.
    Route,
    /// 0x31: the receiver has decrypted a routed message.
    Ack,
    /// 0x32: there is no route to the receiver of a message.
    RouteError,
    /// 0x33: asks for the keys of a member.
    Who,
    /// 0x34: the keys of a member.
    Keys,
    /// 0x35: a direct message from a neighbour, or a part of one.
    Direct,
    /// 0x36: acknowledges DIRECT frames.
    Receipt,
    /// 0x37: values of which only the newest counts, or a receipt for some.
    Latest,
    /// 0x38: makes or ends extra connections for large data.
    Extra,
    /// 0x39: confirms the frames that extra connections have carried.
    Progress,
    /// 0x40: the latest beacons that the sender heard, which reveal whether two peers were in the
    /// same mesh.
    Beacons,
    /// 0x50: asks for a sign of life.
    Ping,
    /// 0x51: the sign of life.
    Pong,
    /// 0x60: entries of the member list, and reports of lost members.
    Members,
    /// 0x61: the digest of the sender's member list.
    Roster,
    /// 0x62: asks for the entries of the member list that the sender lacks.
    Index,
    /// 0x63: a roll call that checks which members are still there, or answers to one.
    Present,
    /// 0x64: the sender's pass, and removals of users.
    Passes,
    /// 0x65: how soon a silent host may be replaced.
    HostTimeout,
    /// 0x66: whether the sender's browser tab is hidden.
    Hidden,
    /// 0x67: a silent member is expected back.
    Away,
    /// 0x70: the room's time according to the sender.
    Time,
}

impl Frame {
    /// Whether this frame keeps the member list up to date.
    #[must_use]
    pub const fn is_about_members(&self) -> bool {
        matches!(
            self,
            Self::Members(_)
                | Self::Roster(_)
                | Self::Index(_)
                | Self::Present(_)
                | Self::HostTimeout(_)
                | Self::Hidden(_)
                | Self::Away(_)
        )
    }
}

/// Returns `bit` if the flag is set, and 0 otherwise.
const fn flag(is_set: bool, bit: u8) -> u8 {
    if is_set { bit } else { 0 }
}

/// The maximum encoded length of a list with `most` items of `each` bytes.
const fn list_len(most: usize, each: usize) -> usize {
    most.saturating_mul(each)
        .saturating_add(varint::len(most as u64))
}

/// Reads the length of a list, and checks that it is at most `most`.
fn read_count(reader: &mut Reader<'_>, most: usize) -> Result<usize, FrameError> {
    let count = reader.length()?;
    if count > most {
        return Err(FrameError::TooLong);
    }
    Ok(count)
}

fn read_ids<T: Id>(reader: &mut Reader<'_>, most: usize) -> Result<Vec<T>, FrameError> {
    let count = read_count(reader, most)?;
    let (ids, _) = reader
        .take(count.saturating_mul(ID_LEN))?
        .as_chunks::<ID_LEN>();
    Ok(ids.iter().map(|id| T::from(*id)).collect())
}

/// Reads a list of at most `most` items, each of which takes at least `least` bytes. It reserves no
/// more items than the remaining input could contain.
fn read_list<T>(
    reader: &mut Reader<'_>,
    most: usize,
    least: usize,
    read: impl Fn(&mut Reader<'_>) -> Result<T, ReadError>,
) -> Result<Vec<T>, FrameError> {
    let count = read_count(reader, most)?;
    let room = reader.rest().len().checked_div(least);
    let mut items = Vec::with_capacity(count.min(room.unwrap_or_default()));
    for _ in 0..count {
        items.push(read(reader)?);
    }
    Ok(items)
}

/// Reads the byte string at the end of a frame.
fn read_rest(reader: &mut Reader<'_>, most: usize) -> Result<Arc<[u8]>, FrameError> {
    let length = reader.rest().len();
    if length > most {
        return Err(FrameError::TooLong);
    }
    Ok(reader.take(length)?.into())
}

/// Appends ids and other fields of fixed length.
fn write_bytes(fields: &[&[u8]], out: &mut Vec<u8>) {
    for field in fields {
        out.extend_from_slice(field);
    }
}

fn write_numbers(numbers: &[u64], out: &mut Vec<u8>) {
    for number in numbers {
        varint::write(*number, out);
    }
}

fn write_ids<T: Id>(ids: &[T], out: &mut Vec<u8>) {
    varint::write(ids.len() as u64, out);
    for id in ids {
        out.extend_from_slice(id.as_ref());
    }
}
