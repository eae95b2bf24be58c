//! The frames of the spanning tree along which a room's broadcasts travel.
//!
//! With TREE, each member tells its neighbours its path from the root and the cost of that path, so
//! that they can choose a parent. With SUMMARY, neighbours repair the broadcasts that the tree has
//! failed to deliver.

use super::{
    FrameError, FrameFields, HEADER_LEN, U32_LEN, U64_LEN, list_len, read_list, write_numbers,
};
use crate::varint::Reader;

/// The first 4 bytes of an address or of a message's id.
pub type Prefix = [u8; 4];

pub(super) fn read_prefixes(
    reader: &mut Reader<'_>,
    most: usize,
) -> Result<Vec<Prefix>, FrameError> {
    read_list(reader, most, size_of::<Prefix>(), |reader| reader.array())
}

pub(super) fn write_prefixes(prefixes: &[Prefix], out: &mut Vec<u8>) {
    write_numbers(&[prefixes.len() as u64], out);
    out.extend_from_slice(prefixes.as_flattened());
}

/// TREE: the sender's position in the tree.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Tree {
    /// The tree's generation. A tree with a higher generation replaces one with a lower. A member
    /// starts a new generation when it has lost its path to the root, for example.
    pub generation: u64,
    /// The sum of the costs of the links from the root to the sender. A link's cost grows with its
    /// round-trip time.
    pub cost: u32,
    /// The members from the root to the sender, at most [`Tree::MAX_PATH`]. Empty while the sender
    /// has no path to a root.
    pub path: Vec<Prefix>,
}

impl Tree {
    /// The most members in `path`. A longer path leaves out the members nearest to the root.
    pub const MAX_PATH: usize = 32;

    /// A frame with these fields.
    #[must_use]
    pub const fn new(generation: u64, cost: u32, path: Vec<Prefix>) -> Self {
        Self {
            generation,
            cost,
            path,
        }
    }
}

impl FrameFields for Tree {
    const KIND: u8 = 0x2a;
    const MAX_LEN: usize =
        HEADER_LEN + U64_LEN + U32_LEN + list_len(Self::MAX_PATH, size_of::<Prefix>());

    fn decode(_: u8, reader: &mut Reader<'_>) -> Result<Self, FrameError> {
        let (generation, cost) = (reader.u64()?, reader.u32()?);
        let path = read_prefixes(reader, Self::MAX_PATH)?;
        Ok(Self::new(generation, cost, path))
    }

    fn encode(&self, out: &mut Vec<u8>) {
        write_numbers(&[self.generation, self.cost.into()], out);
        write_prefixes(&self.path, out);
    }
}

/// SUMMARY: lists broadcasts that the sender has (like IHAVE) or wants (like PULL). It uses
/// prefixes of their ids, which take a fifth of the bytes.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Summary {
    /// The id prefixes of at most [`Summary::MAX_IDS`] broadcasts.
    pub ids: Vec<Prefix>,
    /// True if the sender requests these broadcasts, and false if it has them.
    pub asks: bool,
}

impl Summary {
    /// The most broadcasts in one frame.
    pub const MAX_IDS: usize = 1000;

    const FLAG_ASKS: u8 = 1;

    /// A frame with these fields.
    #[must_use]
    pub const fn new(ids: Vec<Prefix>, asks: bool) -> Self {
        Self { ids, asks }
    }
}

impl FrameFields for Summary {
    const KIND: u8 = 0x2b;
    const MAX_LEN: usize = HEADER_LEN + list_len(Self::MAX_IDS, size_of::<Prefix>());

    fn decode(flags: u8, reader: &mut Reader<'_>) -> Result<Self, FrameError> {
        let ids = read_prefixes(reader, Self::MAX_IDS)?;
        Ok(Self::new(ids, flags & Self::FLAG_ASKS != 0))
    }

    fn flags(&self) -> u8 {
        if self.asks { Self::FLAG_ASKS } else { 0 }
    }

    fn encode(&self, out: &mut Vec<u8>) {
        write_prefixes(&self.ids, out);
    }
}
