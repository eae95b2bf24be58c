//! The frame of the spanning tree along which the broadcasts of occasional authors travel.
//!
//! With TREE, each member tells its neighbours its path from the root and the cost of that path, so
//! that they can choose a parent.

use super::{
    FrameError, FrameFields, HEADER_LEN, U32_LEN, U64_LEN, list_len, read_list, write_numbers,
};
use crate::varint::Reader;

/// The first 4 bytes of an address or of a message's id.
pub type Prefix = [u8; 4];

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
        let path = read_list(reader, Self::MAX_PATH, size_of::<Prefix>(), |reader| {
            reader.array()
        })?;
        Ok(Self::new(generation, cost, path))
    }

    fn encode(&self, out: &mut Vec<u8>) {
        write_numbers(
            &[self.generation, self.cost.into(), self.path.len() as u64],
            out,
        );
        out.extend_from_slice(self.path.as_flattened());
    }
}
