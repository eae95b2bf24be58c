//! The encoding of writes to a *shared state*, a map of JSON values that every member of a room has
//! a copy of. The same bytes are sent to other peers and stored.
//!
//! The first byte is the format, 1, 2 or 3. Writes follow it without a separator:
//!
//! | field | bytes |
//! | --- | --- |
//! | key | length and UTF-8 |
//! | time | number: of two writes to a key, the higher one wins |
//! | author | 20 |
//! | value | length and UTF-8: JSON, or empty if the key is deleted |
//! | rank, from format 2 on | three numbers: confirmed, saves and drafts |
//! | horizon, from format 2 on | number |
//! | contributions, from format 2 on | their count, and three numbers for each: id, last and time |
//! | shares, only in format 3 | their count, and five numbers for each: id, born, steps, sum and 1 for a draft |
//! | horizon and folded sum, only if there are shares | two numbers |
//!
//! Rank, horizon and contributions are the [`Lineage`], and the rest is the [`Tally`]. A list has
//! the lowest format that can hold its writes. A sum `n` is encoded as `2n`, or as `-2n - 1` if it
//! is negative.

use crate::PeerId;
use crate::varint::{self, ReadError, Reader};

/// The first byte of a list of writes.
const FORMAT_PLAIN: u8 = 1;
const FORMAT_WITH_LINEAGE: u8 = 2;
const FORMAT_WITH_TALLY: u8 = 3;

/// The most shares in a tally.
pub const MAX_SHARES: usize = 8192;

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
    /// If it has shares, the write only adds those to the key. Its time is then that of the last
    /// `set` that the tally has seen, and its value and lineage are empty.
    pub tally: Tally,
}

/// Some or all of the increments of a key.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Tally {
    /// The shares that were born up to this time are part of `folded`, or were overwritten.
    pub horizon: u64,
    /// The sum of the shares that are no longer listed.
    pub folded: i64,
    /// The shares that the write carries.
    pub shares: Vec<Share>,
}

/// A series of increments by one author.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Share {
    /// A random number that identifies the share.
    pub id: u64,
    /// When the share was begun, in milliseconds since 1970.
    pub born: u64,
    /// How many increments it has. Of two copies, the one with more is newer.
    pub steps: u64,
    /// The sum of those increments.
    pub sum: i64,
    /// The share has not left its author's device. Only that device's own storage says so.
    pub is_draft: bool,
}

impl Tally {
    fn encode(&self, out: &mut Vec<u8>) {
        let unsigned = |sum: i64| ((sum << 1) ^ (sum >> 63)) as u64;
        varint::write(self.shares.len() as u64, out);
        for share in &self.shares {
            let (sum, draft) = (unsigned(share.sum), share.is_draft.into());
            for number in [share.id, share.born, share.steps, sum, draft] {
                varint::write(number, out);
            }
        }
        if !self.shares.is_empty() {
            varint::write(self.horizon, out);
            varint::write(unsigned(self.folded), out);
        }
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, ReadError> {
        let signed = |sum: u64| (sum >> 1) as i64 ^ ((sum & 1) as i64).wrapping_neg();
        let (mut tally, count) = (Self::default(), reader.length()?);
        if count > MAX_SHARES {
            return Err(ReadError::Number);
        }
        for _ in 0..count {
            tally.shares.push(Share {
                id: reader.u64()?,
                born: reader.u64()?,
                steps: reader.u64()?,
                sum: signed(reader.u64()?),
                is_draft: match reader.u8()? {
                    2.. => return Err(ReadError::Number),
                    draft => draft == 1,
                },
            });
        }
        if count > 0 {
            tally.horizon = reader.u64()?;
            tally.folded = signed(reader.u64()?);
        }
        Ok(tally)
    }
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
    /// A write without a lineage or a tally.
    #[must_use]
    pub fn new(key: &'a str, time: u64, author: PeerId, value: &'a str) -> Self {
        Self {
            key,
            time,
            author,
            value,
            lineage: Lineage::default(),
            tally: Tally::default(),
        }
    }

    /// Encodes a list.
    #[must_use]
    pub fn encode_all(writes: &[Self]) -> Vec<u8> {
        let format = writes.iter().map(Self::format).fold(FORMAT_PLAIN, u8::max);
        let mut bytes = vec![format];
        for write in writes {
            write.encode_as(format, &mut bytes);
        }
        bytes
    }

    /// Appends the write, in the lowest format that can hold it.
    pub fn encode(&self, out: &mut Vec<u8>) {
        self.encode_as(self.format(), out);
    }

    fn format(&self) -> u8 {
        if !self.tally.shares.is_empty() {
            FORMAT_WITH_TALLY
        } else if self.lineage != Lineage::default() {
            FORMAT_WITH_LINEAGE
        } else {
            FORMAT_PLAIN
        }
    }

    fn encode_as(&self, format: u8, out: &mut Vec<u8>) {
        varint::write(self.key.len() as u64, out);
        out.extend_from_slice(self.key.as_bytes());
        varint::write(self.time, out);
        out.extend_from_slice(self.author.as_bytes());
        varint::write(self.value.len() as u64, out);
        out.extend_from_slice(self.value.as_bytes());
        if format >= FORMAT_WITH_LINEAGE {
            self.lineage.encode(out);
        }
        if format == FORMAT_WITH_TALLY {
            self.tally.encode(out);
        }
    }

    /// Reads a whole list.
    ///
    /// # Errors
    /// [`StateError`] if any part of it cannot be read.
    pub fn decode_all(bytes: &'a [u8]) -> Result<Vec<Self>, StateError> {
        let [format @ FORMAT_PLAIN..=FORMAT_WITH_TALLY, rest @ ..] = bytes else {
            return Err(StateError);
        };
        let mut reader = Reader::new(rest);
        let mut writes = Vec::new();
        while !reader.is_empty() {
            writes.push(Self::read(&mut reader, *format).map_err(|_| StateError)?);
        }
        Ok(writes)
    }

    fn read(reader: &mut Reader<'a>, format: u8) -> Result<Self, ReadError> {
        Ok(Self {
            key: reader.text(MAX_KEY)?,
            time: reader.u64()?,
            author: reader.peer_id()?,
            value: reader.text(usize::MAX)?,
            lineage: match format {
                FORMAT_PLAIN => Lineage::default(),
                _ => Lineage::read(reader)?,
            },
            tally: match format {
                FORMAT_WITH_TALLY => Tally::read(reader)?,
                _ => Tally::default(),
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
        for bad in [&bytes[..bytes.len() - 1], &[4], &[]] {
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

    /// Stores keep this format too.
    #[test]
    fn golden_vector_with_a_tally() {
        let mut writes = [
            Write::new("a", 300, AUTHOR, "7"),
            Write::new("a", 300, AUTHOR, ""),
        ];
        let share = Share {
            id: 7,
            born: 302,
            steps: 4,
            sum: -2,
            is_draft: true,
        };
        writes[1].tally = Tally {
            horizon: 301,
            folded: 5,
            shares: vec![share],
        };
        let start = format!("0161ac02{}", "02".repeat(20));
        let text = format!("03{start}0137000000000000{start}0000000000000107ae02040301ad020a");
        let bytes = hex::decode(text).unwrap();
        assert_eq!(Write::encode_all(&writes), bytes);
        assert_eq!(Write::decode_all(&bytes).unwrap(), writes);

        writes[1].tally.shares = vec![share; MAX_SHARES + 1];
        let too_many = Write::encode_all(&writes);
        assert_eq!(Write::decode_all(&too_many), Err(StateError));
    }

    proptest! {
        #[test]
        fn writes_that_are_read_are_written_the_same(format in 1..4u8, rest in proptest::collection::vec(0..3u8, 0..60)) {
            let bytes = [&[format], &rest[..]].concat();
            if let Ok(writes) = Write::decode_all(&bytes) {
                let again = Write::encode_all(&writes);
                prop_assert!(again == bytes || again[0] < format);
                prop_assert_eq!(Write::decode_all(&again).unwrap(), writes);
            }
        }
    }
}
