//! The encoding of writes to a *shared state*, a map of JSON values that every member of a room has
//! a copy of. The same bytes are sent to other peers and stored.
//!
//! The first byte is the format, 1. Writes follow it without a separator:
//!
//! | field | bytes |
//! | --- | --- |
//! | key | length and UTF-8 |
//! | time | number: of two writes to a key, the higher one wins |
//! | author | 20 |
//! | value | length and UTF-8: JSON, or empty if the key is deleted |

use crate::PeerId;
use crate::varint::{self, ReadError, Reader};

/// The first byte of a list of writes.
pub const FORMAT: u8 = 1;

/// The longest key, in bytes.
pub const MAX_KEY: usize = 255;

/// One write. It borrows its texts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Write<'a> {
    /// At most [`MAX_KEY`] bytes.
    pub key: &'a str,
    /// The time of the write in milliseconds since 1970. It is raised if necessary, so that it
    /// exceeds the time of the write that it replaces.
    pub time: u64,
    /// The member that made the write.
    pub author: PeerId,
    /// JSON if the author is honest. Empty for a deleted key.
    pub value: &'a str,
}

/// Bytes are not a list of writes in a known format.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("not a state in a format that this version knows")]
pub struct StateError;

impl<'a> Write<'a> {
    /// Appends the write to an encoded list, which must already begin with [`FORMAT`].
    pub fn encode(&self, out: &mut Vec<u8>) {
        varint::write(self.key.len() as u64, out);
        out.extend_from_slice(self.key.as_bytes());
        varint::write(self.time, out);
        out.extend_from_slice(self.author.as_bytes());
        varint::write(self.value.len() as u64, out);
        out.extend_from_slice(self.value.as_bytes());
    }

    /// Reads a whole list.
    ///
    /// # Errors
    /// [`StateError`] if any part of it cannot be read.
    pub fn decode_all(bytes: &'a [u8]) -> Result<Vec<Self>, StateError> {
        let mut reader = Reader::new(bytes.strip_prefix(&[FORMAT]).ok_or(StateError)?);
        let mut writes = Vec::new();
        while !reader.is_empty() {
            writes.push(Self::read(&mut reader).map_err(|_| StateError)?);
        }
        Ok(writes)
    }

    fn read(reader: &mut Reader<'a>) -> Result<Self, ReadError> {
        Ok(Self {
            key: reader.text(MAX_KEY)?,
            time: reader.u64()?,
            author: reader.peer_id()?,
            value: reader.text(usize::MAX)?,
        })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn encode(writes: &[Write<'_>]) -> Vec<u8> {
        let mut bytes = vec![FORMAT];
        writes.iter().for_each(|write| write.encode(&mut bytes));
        bytes
    }

    /// Stores keep this format, so the vector never changes.
    #[test]
    fn golden_vector() {
        let write = |key, time, value| Write {
            key,
            time,
            author: PeerId::new([2; 20]),
            value,
        };
        let writes = [write("a", 300, "[]"), write("ü", 1, "")];
        let author = "02".repeat(20);
        let bytes = hex::decode(format!("010161ac02{author}025b5d02c3bc01{author}00")).unwrap();
        assert_eq!(encode(&writes), bytes);
        assert_eq!(Write::decode_all(&bytes).unwrap(), writes);
        for bad in [&bytes[..bytes.len() - 1], &[2], &[]] {
            assert_eq!(Write::decode_all(bad), Err(StateError));
        }
    }

    proptest! {
        #[test]
        fn writes_that_are_read_are_written_the_same(rest in proptest::collection::vec(0..3u8, 0..60)) {
            let bytes = [&[FORMAT], &rest[..]].concat();
            if let Ok(writes) = Write::decode_all(&bytes) {
                prop_assert_eq!(encode(&writes), bytes);
            }
        }
    }
}
