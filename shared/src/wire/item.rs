//! The wire format of an *item*, which is one channel message, request, response, or step of a file
//! transfer or state exchange. Items are self-delimiting, so one message can carry several.
//!
//! | field | bytes |
//! | --- | --- |
//! | kind | 1: 0 message, 1 request, 2 response, 3 failure, 4 cancel, 5 file, 6 state |
//! | format | 1: 0 JSON, 1 bytes, 2 blob |
//! | name | length and UTF-8: the channel or the handler |
//! | id, number | two varints. A request has its id and its timeout in ms, a failure its request's id and a reason. For a message see [`Latest`](super::frame::Latest) |
//! | media type | length and UTF-8: the media type of a blob |
//! | meta | length and UTF-8: JSON, or empty |
//! | body | length and bytes |
//!
//! A *channel* is a named series of an application's messages, and a *handler* answers the requests
//! of one name. Items travel as the payloads of broadcasts and direct messages.
//!
//! Items of unknown kinds and formats are skipped.

use sha1::{Digest, Sha1};

use crate::varint::{self, ReadError, Reader};

/// The longest name of a channel or handler, and the longest media type, in bytes.
pub const MAX_NAME: usize = 255;

/// The longest meta, in bytes of JSON.
pub const MAX_META: usize = 4 << 10;

/// The kind of an item.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum ItemKind {
    /// A message on a channel.
    #[default]
    Message,
    /// A request for a handler.
    Request,
    /// A handler's answer.
    Response,
    /// Why a request gets no answer. The body is a text.
    Failure,
    /// The requester no longer waits.
    Cancel,
    /// A step of the file transfer with this id. The body is a
    /// [`FileMessage`](super::file::FileMessage).
    File,
    /// A step in the exchange of shared states. The body may be [writes](super::state).
    State,
}

/// What the body of an item is.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Format {
    /// JSON text. It is not validated here, so it may be malformed.
    Json,
    /// Bytes.
    #[default]
    Bytes,
    /// Bytes with a media type.
    Blob,
}

/// An item that borrows its bytes. Start from [`Item::new`] and change the fields.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Item<'a> {
    /// The kind of the item.
    pub kind: ItemKind,
    /// The format of the body.
    pub format: Format,
    /// The channel or the handler. At most [`MAX_NAME`] bytes.
    pub name: &'a str,
    /// The id of the request or file transfer that the item belongs to. In a message of which only
    /// the newest value counts, it identifies the value's key.
    pub id: u64,
    /// The timeout of a request in milliseconds, or the reason of a failure. In a message of which
    /// only the newest value counts, it is higher than in every earlier value.
    pub number: u64,
    /// The media type of a blob. At most [`MAX_NAME`] bytes.
    pub media_type: &'a str,
    /// Metadata for the value as JSON, or empty. At most [`MAX_META`] bytes.
    pub meta: &'a str,
    /// The value.
    pub body: &'a [u8],
}

/// The error for bytes that are not a valid item.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("not an item of a channel or request")]
pub struct ItemError;

impl<'a> Item<'a> {
    /// An item without a value.
    #[must_use]
    pub fn new(kind: ItemKind, name: &'a str) -> Self {
        Self {
            kind,
            name,
            ..Self::default()
        }
    }

    /// The id of the stream within which this item is delivered in order. It is a hash of the name,
    /// and never 0. A channel and a handler with the same name have different streams.
    #[must_use]
    pub fn stream(&self) -> u32 {
        let is_request = u8::from(self.kind != ItemKind::Message);
        let hash = Sha1::new()
            .chain_update([is_request])
            .chain_update(self.name);
        let [a, b, c, d, ..]: [u8; 20] = hash.finalize().into();
        u32::from_be_bytes([a, b, c, d]).max(1)
    }

    /// Encodes the item as bytes.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let lengths = [
            self.name.len(),
            self.media_type.len(),
            self.meta.len(),
            self.body.len(),
            32,
        ];
        let mut out = Vec::with_capacity(lengths.iter().sum());
        let write = |bytes: &[u8], out: &mut Vec<u8>| {
            varint::write(bytes.len() as u64, out);
            out.extend_from_slice(bytes);
        };
        out.extend_from_slice(&[self.kind as u8, self.format as u8]);
        write(self.name.as_bytes(), &mut out);
        varint::write(self.id, &mut out);
        varint::write(self.number, &mut out);
        for bytes in [self.media_type.as_bytes(), self.meta.as_bytes(), self.body] {
            write(bytes, &mut out);
        }
        out
    }

    /// Decodes the items in `bytes`. The iterator ends after the first error.
    pub fn decode_all(bytes: &'a [u8]) -> impl Iterator<Item = Result<Self, ItemError>> {
        let mut reader = Reader::new(bytes);
        let all = std::iter::from_fn(move || {
            let item = (!reader.is_empty()).then(|| Self::read(&mut reader))?;
            if item.is_err() {
                reader = Reader::new(&[]);
            }
            Some(item.map_err(|_| ItemError))
        });
        all.filter_map(Result::transpose)
    }

    /// Reads one item. Returns `None`, after skipping the item, if its kind or format is unknown.
    fn read(reader: &mut Reader<'a>) -> Result<Option<Self>, ReadError> {
        use ItemKind::{Cancel, Failure, File, Message, Request, Response, State};
        let [kind, format] = reader.array()?.map(usize::from);
        let (name, id, number) = (reader.text(MAX_NAME)?, reader.u64()?, reader.u64()?);
        let (media_type, meta) = (reader.text(MAX_NAME)?, reader.text(MAX_META)?);
        let length = reader.length()?;
        let body = reader.take(length)?;
        let kind = [Message, Request, Response, Failure, Cancel, File, State]
            .get(kind)
            .copied();
        let format = [Format::Json, Format::Bytes, Format::Blob]
            .get(format)
            .copied();
        Ok(kind.zip(format).map(|(kind, format)| Self {
            kind,
            format,
            name,
            id,
            number,
            media_type,
            meta,
            body,
        }))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn golden_vectors() {
        let mut message = Item::new(ItemKind::Message, "chat");
        message.format = Format::Json;
        message.meta = "1";
        message.body = b"[]";
        let mut request = Item::new(ItemKind::Request, "f");
        request.format = Format::Blob;
        request.media_type = "a/b";
        request.id = 300;
        request.number = 5;
        request.body = &[0xff];
        let bytes = [message.encode(), request.encode()];
        let expected = [
            "000004636861740000000131025b5d",
            "01020166ac020503612f620001ff",
        ];
        assert_eq!(bytes.each_ref().map(hex::encode), expected);
        let unknown = vec![9, 0, 0, 0, 0, 0, 0, 1, 7];
        let all = [&bytes[0][..], &unknown, &bytes[1], &[0]].concat();
        let read: Vec<_> = Item::decode_all(&all).collect();
        assert_eq!(read, [Ok(message), Ok(request), Err(ItemError)]);
        assert_ne!(
            message.stream(),
            Item::new(ItemKind::Request, "chat").stream()
        );
    }

    proptest! {
        #[test]
        fn an_item_that_is_read_is_written_the_same(bytes in proptest::collection::vec(0..4u8, 0..60)) {
            for item in Item::decode_all(&bytes).flatten() {
                let again = item.encode();
                prop_assert!(bytes.windows(again.len()).any(|window| window == again));
            }
        }
    }
}
