//! The LATEST frame, which carries values of which only the newest counts, such as a cursor
//! position. It is sent as a datagram, on a link's data channel that never retransmits.
//!
//! Each value is a message [item](crate::wire::item), which is the encoding of a channel's
//! messages. Its `id` identifies its key and is never 0. Its `number` is higher than that of every
//! earlier value. Both fields stay the same if the value is sent in a broadcast or a direct message
//! instead.

use std::sync::Arc;

use super::{FrameError, FrameFields, HEADER_LEN, read_list, read_rest, write_numbers};
use crate::varint::Reader;
use crate::wire::item::{Item, ItemKind};

/// A flag: the values are for the receiver alone.
const DIRECT: u8 = 1;
/// A flag: the frame is a receipt, and has the numbers of values instead of values.
const RECEIPT: u8 = 2;

/// LATEST: values for a neighbour, or the receipt for some.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Latest {
    /// Encoded items, one after another, that their sender sends to everybody. They get no receipt.
    ToAll(Arc<[u8]>),
    /// Items for the receiver alone, which answers with a receipt.
    ToOne(Arc<[u8]>),
    /// The numbers of values that are delivered to the application, or for whose keys it has a
    /// newer value.
    Receipt(Vec<u64>),
}

impl Latest {
    /// The most bytes of items in one frame. Together with all headers, including those of TURN,
    /// they fit into the 1,280 bytes that every IPv6 path carries.
    pub const MAX_ITEMS: usize = 1100;

    /// Most numbers in a receipt.
    pub const MAX_NUMBERS: usize = 100;
}

impl FrameFields for Latest {
    const KIND: u8 = 0x37;
    const MAX_LEN: usize = HEADER_LEN + Self::MAX_ITEMS;

    fn decode(flags: u8, reader: &mut Reader<'_>) -> Result<Self, FrameError> {
        if flags & RECEIPT != 0 {
            return read_list(reader, Self::MAX_NUMBERS, 1, |reader| reader.u64())
                .map(Self::Receipt);
        }
        let items = read_rest(reader, Self::MAX_ITEMS)?;
        for item in Item::decode_all(&items) {
            let item = item.map_err(|_| FrameError::Truncated)?;
            if item.kind != ItemKind::Message || item.id == 0 {
                return Err(FrameError::Unknown);
            }
        }
        Ok(match flags & DIRECT {
            0 => Self::ToAll(items),
            _ => Self::ToOne(items),
        })
    }

    fn flags(&self) -> u8 {
        match self {
            Self::ToAll(_) => 0,
            Self::ToOne(_) => DIRECT,
            Self::Receipt(_) => RECEIPT,
        }
    }

    fn encode(&self, out: &mut Vec<u8>) {
        match self {
            Self::ToAll(items) | Self::ToOne(items) => out.extend_from_slice(items),
            Self::Receipt(numbers) => {
                write_numbers(&[numbers.len() as u64], out);
                write_numbers(numbers, out);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::Frame;
    use super::*;

    fn read(kind: ItemKind, id: u64, body: usize, cut: usize) -> Result<(), FrameError> {
        let (mut item, body) = (Item::new(kind, ""), vec![0; body]);
        item.id = id;
        item.body = &body;
        let bytes = [&[Latest::KIND, 0][..], &item.encode()].concat();
        Frame::decode(&bytes[..bytes.len() - cut]).map(drop)
    }

    #[test]
    fn a_datagram_has_only_whole_messages_with_a_key() {
        use ItemKind::{Message, Request};
        const FITS: usize = Latest::MAX_ITEMS - 9;
        assert_eq!(read(Message, 1, FITS, 0), Ok(()));
        assert_eq!(read(Message, 1, FITS + 1, 0), Err(FrameError::TooLong));
        assert_eq!(read(Message, 1, 5, 1), Err(FrameError::Truncated));
        assert_eq!(read(Message, 0, 5, 0), Err(FrameError::Unknown));
        assert_eq!(read(Request, 1, 5, 0), Err(FrameError::Unknown));
    }
}
