//! The messages of a file transfer, and the rules for file names.
//!
//! A message is the body of an item of the kind [`File`](super::item::ItemKind::File), whose id
//! identifies the transfer. Messages may arrive twice or out of order.
//!
//! The sender begins with `Offer`, the receiver replies with `Accept`, and the sender names its
//! first chunk in `Start`. Then it sends each `Chunk` and finally `End`, while the receiver
//! confirms its progress with `Written`. `Stop` ends the transfer.
//!
//! A message is a byte for its kind and then its fields. Unknown kinds are skipped, and so are
//! bytes after the last field.

use super::item::{ItemError, MAX_NAME};
use crate::varint::{self, ReadError, Reader};

/// The size in bytes of every chunk except the last, which is 256 KiB.
pub const CHUNK: usize = crate::crypto::file_tree::CHUNK;

/// How many chunks may be sent that the receiver has not written yet. These 16 MiB allow 100 MB/s
/// at a round-trip time of 150 ms.
pub const WINDOW: u64 = 64;

/// The largest file size in bytes, which is JavaScript's largest safe integer.
pub const MAX_SIZE: u64 = (1 << 53) - 1;

/// The maximum length in bytes of a file name including its folders, and of an error message.
pub const MAX_TEXT: usize = 4096;

/// The suffix of a file that is not completely received. The number is the version of its format.
pub const PARTIAL: &str = ".easypeers1.part";

/// A BLAKE3 hash, or the chaining value of a subtree.
pub type Hash = [u8; 32];

/// One step of a transfer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FileMessage<'a> {
    /// From the sender: the size, the name and the media type.
    Offer(u64, &'a str, &'a str),
    /// From the receiver: how many chunks it has from an earlier transfer, and their hash.
    Accept(u64, Hash),
    /// From the sender: the index of the first chunk that it will send. This is 0 if the chunks
    /// that the receiver has do not match the file.
    Start(u64),
    /// From the sender: an index, the chunk's hash and its bytes.
    Chunk(u64, Hash, &'a [u8]),
    /// From the receiver: how many chunks it has written.
    Written(u64),
    /// From the sender: the hash of the whole file.
    End(Hash),
    /// From either side: the transfer has ended, with an error code (0 for success) and a message.
    Stop(u8, &'a str),
    /// From either side: a keepalive.
    Alive,
}

impl<'a> FileMessage<'a> {
    /// Encodes the message as bytes.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let (kind, number, hash, texts, data): (_, _, _, &[&str], &[u8]) = match self {
            Self::Offer(size, name, media_type) => (0, Some(*size), None, &[name, media_type], &[]),
            Self::Accept(chunks, hash) => (1, Some(*chunks), Some(hash), &[], &[]),
            Self::Start(index) => (2, Some(*index), None, &[], &[]),
            Self::Chunk(index, hash, data) => (3, Some(*index), Some(hash), &[], data),
            Self::Written(chunks) => (4, Some(*chunks), None, &[], &[]),
            Self::End(hash) => (5, None, Some(hash), &[], &[]),
            Self::Stop(code, reason) => (6, Some((*code).into()), None, &[reason], &[]),
            Self::Alive => (7, None, None, &[], &[]),
        };
        let mut out = vec![kind];
        if let Some(number) = number {
            varint::write(number, &mut out);
        }
        out.extend_from_slice(hash.map_or(&[], |hash| hash));
        for text in texts {
            varint::write(text.len() as u64, &mut out);
            out.extend_from_slice(text.as_bytes());
        }
        out.extend_from_slice(data);
        out
    }

    /// Reads a message. `None` for one of an unknown kind.
    ///
    /// # Errors
    /// If a field is cut off or above its limit.
    pub fn decode(bytes: &'a [u8]) -> Result<Option<Self>, ItemError> {
        Self::read(&mut Reader::new(bytes)).map_err(|_| ItemError)
    }

    fn read(reader: &mut Reader<'a>) -> Result<Option<Self>, ReadError> {
        Ok(Some(match reader.u8()? {
            0 => match reader.u64()? {
                size @ ..=MAX_SIZE => {
                    Self::Offer(size, reader.text(MAX_TEXT)?, reader.text(MAX_NAME)?)
                }
                _ => return Err(ReadError::Number),
            },
            1 => Self::Accept(reader.u64()?, reader.array()?),
            2 => Self::Start(reader.u64()?),
            3 => Self::Chunk(reader.u64()?, reader.array()?, reader.rest()),
            4 => Self::Written(reader.u64()?),
            5 => Self::End(reader.array()?),
            6 => {
                let code = reader.u64()?.try_into().map_err(|_| ReadError::Number)?;
                Self::Stop(code, reader.text(MAX_TEXT)?)
            }
            7 => Self::Alive,
            _ => return Ok(None),
        }))
    }
}

/// Returns the reason why a name is not allowed for a file or folder, or `None` if it is allowed. A
/// name must be a relative path with `/` that does not lead out of the destination folder.
#[must_use]
pub fn name_fault(name: &str) -> Option<&'static str> {
    if name.len() > MAX_TEXT {
        return Some("it is longer than 4,096 bytes");
    }
    if name
        .bytes()
        .any(|byte| byte.is_ascii_control() || byte == b'\\')
    {
        return Some("it has a control character or a backslash");
    }
    let parts = name.as_bytes().split(|byte| *byte == b'/');
    parts.into_iter().find_map(|part| {
        // Count the characters of UTF-8 by skipping its continuation bytes.
        let characters = part.iter().filter(|byte| *byte & 0xc0 != 0x80).count();
        match part {
            b"" | b"." | b".." => Some("it is not a path inside a folder"),
            _ if characters > 255 => Some("it is longer than 255 characters"),
            _ if is_device(part) => Some("Windows reserves it for a device"),
            _ if part.ends_with(PARTIAL.as_bytes()) => Some("it is that of a partial file"),
            _ => None,
        }
    })
}

/// Whether Windows treats this name as a device, which it does with any extension.
fn is_device(name: &[u8]) -> bool {
    let stem = name.split(|byte| *byte == b'.').next().unwrap_or_default();
    matches!(
        &stem.trim_ascii_end().to_ascii_lowercase()[..],
        b"con"
            | b"prn"
            | b"aux"
            | b"nul"
            | b"conin$"
            | b"conout$"
            | [b'c', b'o', b'm', b'1'..=b'9']
            | [b'l', b'p', b't', b'1'..=b'9']
    )
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn golden_vectors() {
        let (hash, hex_hash) = ([0xab; 32], "ab".repeat(32));
        for (message, expected) in [
            (FileMessage::Offer(300, "a", "b/c"), "00ac02016103622f63"),
            (FileMessage::Accept(2, hash), &format!("0102{hex_hash}")),
            (FileMessage::Start(2), "0202"),
            (
                FileMessage::Chunk(2, hash, &[9]),
                &format!("0302{hex_hash}09"),
            ),
            (FileMessage::Written(3), "0403"),
            (FileMessage::End(hash), &format!("05{hex_hash}")),
            (FileMessage::Stop(1, "no"), "0601026e6f"),
            (FileMessage::Alive, "07"),
        ] {
            let bytes = message.encode();
            assert_eq!(hex::encode(&bytes), expected);
            assert_eq!(FileMessage::decode(&bytes), Ok(Some(message)));
        }
        assert_eq!(FileMessage::decode(&[8, 1]), Ok(None));
        let too_large = FileMessage::Offer(MAX_SIZE + 1, "a", "").encode();
        assert_eq!(FileMessage::decode(&too_large), Err(ItemError));
    }

    #[test]
    fn names_stay_in_their_folder_and_suit_every_system() {
        let (long, deep) = ("x".repeat(300), "x/".repeat(3000) + "x");
        let bad = "|..|../../x|a/../b|/etc/x|a//b|a/|.|..\\x|a\0|a\nb|CON|a/nul.txt|Com1 .c|x.easypeers1.part";
        for name in bad.split('|').chain([&*long, &*deep]) {
            assert!(name_fault(name).is_some(), "{name:?}");
        }
        let good = "a|a/b.c|.hidden|..a|console|com0|x.part|отчёт 報告 تقرير 🦦";
        for name in good.split('|').chain([&*"報".repeat(255)]) {
            assert_eq!(name_fault(name), None, "{name:?}");
        }
    }

    proptest! {
        #[test]
        fn a_message_that_is_read_is_written_the_same(bytes in proptest::collection::vec(0..9u8, 0..60)) {
            if let Ok(Some(message)) = FileMessage::decode(&bytes) {
                prop_assert!(bytes.starts_with(&message.encode()));
            }
        }
    }
}
