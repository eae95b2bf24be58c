//! The encoding of writes to a *shared state*, a map of JSON values that every member of a room has
//! a copy of. The same bytes are sent to other peers and stored.
//!
//! The first byte is the format, 1 or 2. Writes follow it without a separator:
//!
//! | field | bytes |
//! | --- | --- |
//! | key | length and UTF-8 |
//! | time | number: of two writes to a key, the higher one wins |
//! | author | 20 |
//! | value | length and UTF-8: JSON, or empty if the key is deleted |
//! | rank, only in format 2 | three numbers: confirmed, saves and drafts |
//! | horizon, only in format 2 | number |
//! | contributions, only in format 2 | their count, and three numbers for each: id, last and time |
//!
//! The last three fields are the [`Lineage`]. Format 2 is used only if a write of the list has one.

use crate::PeerId;
use crate::varint::{self, ReadError, Reader};

/// The first byte of a list of writes.
const FORMAT_PLAIN: u8 = 1;
const FORMAT_WITH_LINEAGE: u8 = 2;

/// The most contributions in a lineage.
pub const MAX_CONTRIBUTIONS: usize = 1024;

/// The longest key, in bytes.
pub const MAX_KEY: usize = 255;

/// One write. It borrows its texts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Write<'a> {
    /// At most [`MAX_KEY`] bytes.
    pub key: &'a str,
    /// The time of the write in milliseconds since 1970. It is raised if necessary, so that it
    /// exceeds the time of the write that it replaces. An update keeps the time of its input, which
    /// is 0 for a key that was never written.
    pub time: u64,
    /// The member that made the write.
    pub author: PeerId,
    /// JSON if the author is honest. Empty for a deleted key.
    pub value: &'a str,
    /// The updates that have led to the value.
    pub lineage: Lineage,
}

/// Says which *updates* a value includes. An update computes a key's value from its previous one.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Lineage {
    /// Of two writes with the same time, the one with the higher rank wins.
    pub rank: Rank,
    /// The latest time of a contribution that was removed from the list, or 0.
    pub horizon: u64,
    /// One for each recent author, the oldest first.
    pub contributions: Vec<Contribution>,
}

/// How far updates have advanced a value since it was set. The fields are compared in their order.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Rank {
    /// Rises with each update of a member that is up to date with its room.
    pub confirmed: u64,
    /// Rises when drafts are saved in a store.
    pub saves: u64,
    /// Rises with each update of a member that is not up to date.
    pub drafts: u64,
}

/// The updates of one author that a value includes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Contribution {
    /// Identifies one run of the author, because its address may outlast a restart.
    pub id: u64,
    /// The value includes the author's updates of this key up to this number.
    pub last: u64,
    /// When the author last contributed, in milliseconds since 1970.
    pub time: u64,
}

impl Lineage {
    fn encode(&self, out: &mut Vec<u8>) {
        let (rank, count) = (self.rank, self.contributions.len() as u64);
        for number in [rank.confirmed, rank.saves, rank.drafts, self.horizon, count] {
            varint::write(number, out);
        }
        for contribution in &self.contributions {
            for number in [contribution.id, contribution.last, contribution.time] {
                varint::write(number, out);
            }
        }
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, ReadError> {
        let rank = Rank {
            confirmed: reader.u64()?,
            saves: reader.u64()?,
            drafts: reader.u64()?,
        };
        let (horizon, count) = (reader.u64()?, reader.length()?);
        if count > MAX_CONTRIBUTIONS {
            return Err(ReadError::Number);
        }
        let mut contributions = Vec::new();
        for _ in 0..count {
            contributions.push(Contribution {
                id: reader.u64()?,
                last: reader.u64()?,
                time: reader.u64()?,
            });
        }
        Ok(Self {
            rank,
            horizon,
            contributions,
        })
    }
}

/// Bytes are not a list of writes in a known format.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("not a state in a format that this version knows")]
pub struct StateError;

impl<'a> Write<'a> {
    /// A write without a lineage.
    #[must_use]
    pub fn new(key: &'a str, time: u64, author: PeerId, value: &'a str) -> Self {
        Self {
            key,
            time,
            author,
            value,
            lineage: Lineage::default(),
        }
    }

    /// Encodes a list.
    #[must_use]
    pub fn encode_all(writes: &[Self]) -> Vec<u8> {
        let has_lineage = writes.iter().any(Self::has_lineage);
        let mut bytes = vec![if has_lineage {
            FORMAT_WITH_LINEAGE
        } else {
            FORMAT_PLAIN
        }];
        for write in writes {
            write.encode_as(has_lineage, &mut bytes);
        }
        bytes
    }

    /// Appends the write, with its lineage if it has one.
    pub fn encode(&self, out: &mut Vec<u8>) {
        self.encode_as(self.has_lineage(), out);
    }

    fn has_lineage(&self) -> bool {
        self.lineage != Lineage::default()
    }

    fn encode_as(&self, has_lineage: bool, out: &mut Vec<u8>) {
        varint::write(self.key.len() as u64, out);
        out.extend_from_slice(self.key.as_bytes());
        varint::write(self.time, out);
        out.extend_from_slice(self.author.as_bytes());
        varint::write(self.value.len() as u64, out);
        out.extend_from_slice(self.value.as_bytes());
        if has_lineage {
            self.lineage.encode(out);
        }
    }

    /// Reads a whole list.
    ///
    /// # Errors
    /// [`StateError`] if any part of it cannot be read.
    pub fn decode_all(bytes: &'a [u8]) -> Result<Vec<Self>, StateError> {
        let [format @ (FORMAT_PLAIN | FORMAT_WITH_LINEAGE), rest @ ..] = bytes else {
            return Err(StateError);
        };
        let (mut reader, has_lineage) = (Reader::new(rest), *format == FORMAT_WITH_LINEAGE);
        let mut writes = Vec::new();
        while !reader.is_empty() {
            writes.push(Self::read(&mut reader, has_lineage).map_err(|_| StateError)?);
        }
        Ok(writes)
    }

    fn read(reader: &mut Reader<'a>, has_lineage: bool) -> Result<Self, ReadError> {
        Ok(Self {
            key: reader.text(MAX_KEY)?,
            time: reader.u64()?,
            author: reader.peer_id()?,
            value: reader.text(usize::MAX)?,
            lineage: match has_lineage {
                true => Lineage::read(reader)?,
                false => Lineage::default(),
            },
        })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const AUTHOR: PeerId = PeerId::new([2; 20]);

    /// Stores keep this format, so the vector never changes.
    #[test]
    fn golden_vector() {
        let writes = [
            Write::new("a", 300, AUTHOR, "[]"),
            Write::new("ü", 1, AUTHOR, ""),
        ];
        let author = "02".repeat(20);
        let bytes = hex::decode(format!("010161ac02{author}025b5d02c3bc01{author}00")).unwrap();
        assert_eq!(Write::encode_all(&writes), bytes);
        assert_eq!(Write::decode_all(&bytes).unwrap(), writes);
        for bad in [&bytes[..bytes.len() - 1], &[3], &[]] {
            assert_eq!(Write::decode_all(bad), Err(StateError));
        }
    }

    /// Stores keep this format too.
    #[test]
    fn golden_vector_with_a_lineage() {
        let mut writes = [
            Write::new("a", 300, AUTHOR, "[]"),
            Write::new("b", 1, AUTHOR, ""),
        ];
        let contribution = Contribution {
            id: 7,
            last: 8,
            time: 300,
        };
        writes[0].lineage = Lineage {
            rank: Rank {
                confirmed: 3,
                saves: 4,
                drafts: 5,
            },
            horizon: 6,
            contributions: vec![contribution],
        };
        let author = "02".repeat(20);
        let text = format!("020161ac02{author}025b5d03040506010708ac02016201{author}000000000000");
        let bytes = hex::decode(text).unwrap();
        assert_eq!(Write::encode_all(&writes), bytes);
        assert_eq!(Write::decode_all(&bytes).unwrap(), writes);

        writes[0].lineage.contributions = vec![contribution; MAX_CONTRIBUTIONS + 1];
        assert_eq!(
            Write::decode_all(&Write::encode_all(&writes)),
            Err(StateError)
        );
    }

    proptest! {
        #[test]
        fn writes_that_are_read_are_written_the_same(format in 1..3u8, rest in proptest::collection::vec(0..3u8, 0..60)) {
            let bytes = [&[format], &rest[..]].concat();
            if let Ok(writes) = Write::decode_all(&bytes) {
                let again = Write::encode_all(&writes);
                prop_assert!(again == bytes || again[0] < format);
                prop_assert_eq!(Write::decode_all(&again).unwrap(), writes);
            }
        }
    }
}
