//! The requests and responses of `POST /easypeers/store`. The *store* is the database in which a
//! tracker keeps the encrypted documents of rooms.
//!
//! A document is a log of records that the tracker cannot read. A client can load the log, append a
//! record, replace older records with a snapshot, or erase the document. A `Mark` is a position in
//! the log. Numbers are big-endian. Decoding borrows from the input, and never allocates on the
//! basis of an unchecked length. docs/spec/protocol.md describes the format.

use crate::InfoHash;

/// The URL path for requests, on the tracker's host.
pub const PATH: &str = "/easypeers/store";

/// The first bytes of requests and answers. The last of them is the version.
const MAGIC: [u8; 4] = *b"eps\x01";

/// The first bytes of a request with a [`Writer`]. Trackers that would not check the writer refuse
/// this version.
pub const SIGNED_MAGIC: [u8; 4] = *b"eps\x02";

/// Bytes that a [`Writer`] adds to a request.
pub const WRITER_LEN: usize = 32 + 64;

/// Bytes of a request before its record.
pub const REQUEST_HEAD: usize = 105;

/// Bytes of an answer before its records.
const ANSWER_HEADER_LEN: usize = 9;

/// The action byte of a request that erases its document. Apart from this byte, such a request is a
/// load from [`START`].
///
/// It is not a variant of [`Action`], because a new variant would break programs that match on that
/// enum.
const ERASE: u8 = 4;

const APPEND: u8 = 2;

/// Whether this encoded request appends a record.
#[must_use]
pub fn is_append(request: &[u8]) -> bool {
    request.get(MAGIC.len()) == Some(&APPEND)
}

/// Identifies one record of one log. A mark is opaque to clients, and is never reused, even after
/// the database is restored from a backup.
pub type Mark = [u8; 16];

/// The mark before the first record.
pub const START: Mark = [0; 16];

/// Why bytes are not a valid request or answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum StoreError {
    /// Something else was sent, such as a web page.
    #[error("this is no message of an Easypeers store")]
    Foreign,
    /// The version is not known.
    #[error("this is version {0} of the store's protocol, which is not known here")]
    Version(u8),
    /// The message is cut off, too long, or has a value that is not allowed.
    #[error("this message of the store is cut off or malformed")]
    Malformed,
}

/// What a request asks for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Action<'a> {
    /// Fetches the records that follow the mark `after`, or all records if the log does not have
    /// that mark.
    Load {
        /// The last record that the client has read, or [`START`].
        after: Mark,
    },
    /// Adds a record at the end.
    Append {
        /// The new record, at least one byte long.
        record: &'a [u8],
    },
    /// Replaces all records up to and including `through` with a single snapshot.
    Compact {
        /// The client has read this record and all before it.
        through: Mark,
        /// The record that replaces them, at least one byte long.
        snapshot: &'a [u8],
    },
}

/// The proof that a request may change a document, in a room with edit and view keys.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Writer {
    /// The Ed25519 public key of the edit key. It is part of what identifies the document, so
    /// nobody else can claim the document by writing first.
    pub key: [u8; 32],
    /// The last bytes of the body, which sign all bytes before them. A load needs no signature, and
    /// has zeros here.
    pub signature: [u8; 64],
}

/// A request for one document.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Request<'a> {
    /// The infohash of the room. The tracker checks access tokens and its lists of infohashes
    /// against it.
    pub info_hash: InfoHash,
    /// Tells the documents of a topic apart. It does not depend on the password.
    pub name: [u8; 32],
    /// The document's access secret. The first write sets it, and every later request must present
    /// the same one.
    pub secret: [u8; 32],
    /// Present only in a room with edit and view keys.
    pub writer: Option<Writer>,
    /// What to do.
    pub action: Action<'a>,
}

impl std::fmt::Debug for Request<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Request")
            .field("info_hash", &self.info_hash)
            .finish_non_exhaustive()
    }
}

impl<'a> Request<'a> {
    /// The body to send.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let (action, mark, record) = match self.action {
            Action::Load { after } => (1, after, &[][..]),
            Action::Append { record } => (APPEND, START, record),
            Action::Compact { through, snapshot } => (3, through, snapshot),
        };
        let info_hash = self.info_hash.as_bytes();
        let (magic, key, signature): (_, &[u8], &[u8]) = match &self.writer {
            Some(writer) => (SIGNED_MAGIC, &writer.key, &writer.signature),
            None => (MAGIC, &[], &[]),
        };
        let parts: [&[u8]; 9] = [
            &magic,
            &[action],
            info_hash,
            &self.name,
            &self.secret,
            &mark,
            key,
            record,
            signature,
        ];
        parts.concat()
    }

    /// The body of a request that erases this document, whatever `action` says.
    #[must_use]
    pub fn encode_erase(mut self) -> Vec<u8> {
        self.action = Action::Load { after: START };
        let mut body = self.encode();
        if let Some(action) = body.get_mut(MAGIC.len()) {
            *action = ERASE;
        }
        body
    }

    /// The document that a body asks to erase. `None` for any other body.
    #[must_use]
    pub fn decode_erase(body: &'a [u8]) -> Option<Self> {
        let request = Self::decode_with(body, ERASE).ok()?;
        (request.action == Action::Load { after: START }).then_some(request)
    }

    /// Reads a whole body.
    ///
    /// # Errors
    /// [`StoreError`].
    pub fn decode(body: &'a [u8]) -> Result<Self, StoreError> {
        Self::decode_with(body, 1)
    }

    /// Decodes a body. `load` is the action byte that is read as `Action::Load`.
    fn decode_with(body: &'a [u8], load: u8) -> Result<Self, StoreError> {
        let signed = body.strip_prefix(&SIGNED_MAGIC);
        let mut rest = signed.map_or_else(|| after_magic(body), Ok)?;
        let [action] = take(&mut rest)?;
        let info_hash = InfoHash::from(take::<20>(&mut rest)?);
        let (name, secret, mark) = (take(&mut rest)?, take(&mut rest)?, take(&mut rest)?);
        let mut writer = None;
        if signed.is_some() {
            let key = take(&mut rest)?;
            let (record, &signature) = rest.split_last_chunk().ok_or(StoreError::Malformed)?;
            rest = record;
            writer = Some(Writer { key, signature });
        }
        // A load has no record. An append (2) has a record and no mark. A compaction (3) has both.
        let action = match (action, rest.is_empty(), mark == START) {
            (_, true, _) if action == load => Action::Load { after: mark },
            (2, false, true) => Action::Append { record: rest },
            (3, false, false) => Action::Compact {
                through: mark,
                snapshot: rest,
            },
            _ => return Err(StoreError::Malformed),
        };
        Ok(Self {
            info_hash,
            name,
            secret,
            writer,
            action,
        })
    }
}

/// The answer to a request that succeeded.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Answer<'a> {
    /// After a load: the records are the whole log, not only those after the mark.
    pub is_whole: bool,
    /// The log has grown long, and a snapshot would make it faster to load.
    pub wants_snapshot: bool,
    /// After a load: the records, oldest first.
    pub records: Vec<(Mark, &'a [u8])>,
}

impl<'a> Answer<'a> {
    /// The body to send. No record may have 4 GiB or more.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let sizes = self.records.iter().map(|(_, record)| 20 + record.len());
        let mut body = Vec::with_capacity(ANSWER_HEADER_LEN + sizes.sum::<usize>());
        body.extend(MAGIC);
        body.push(u8::from(self.is_whole) | u8::from(self.wants_snapshot) << 1);
        body.extend((self.records.len() as u32).to_be_bytes());
        for (mark, record) in &self.records {
            body.extend(mark);
            body.extend((record.len() as u32).to_be_bytes());
            body.extend_from_slice(record);
        }
        body
    }

    /// Reads a whole body. Flags that it does not know are ignored.
    ///
    /// # Errors
    /// [`StoreError`].
    pub fn decode(body: &'a [u8]) -> Result<Self, StoreError> {
        let mut rest = after_magic(body)?;
        let [flags] = take(&mut rest)?;
        let mut records = Vec::new();
        for _ in 0..u32::from_be_bytes(take(&mut rest)?) {
            let mark = take(&mut rest)?;
            let length = u32::from_be_bytes(take(&mut rest)?) as usize;
            records.push((mark, rest.split_off(..length).ok_or(StoreError::Malformed)?));
        }
        if !rest.is_empty() {
            return Err(StoreError::Malformed);
        }
        Ok(Self {
            is_whole: flags & 1 != 0,
            wants_snapshot: flags & 2 != 0,
            records,
        })
    }
}

/// The JSON body of an answer whose status is not 200.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Refusal {
    /// A stable word, such as `store_full`.
    pub code: String,
    /// A message for people, which says what is wrong and what to do.
    pub message: String,
}

/// Checks that a body begins with `MAGIC`, and returns the rest.
fn after_magic(body: &[u8]) -> Result<&[u8], StoreError> {
    match body.strip_prefix(&MAGIC[..3]) {
        Some([1, rest @ ..]) => Ok(rest),
        Some([version, ..]) => Err(StoreError::Version(*version)),
        _ => Err(StoreError::Foreign),
    }
}

fn take<const N: usize>(rest: &mut &[u8]) -> Result<[u8; N], StoreError> {
    let (first, after) = rest.split_first_chunk().ok_or(StoreError::Malformed)?;
    *rest = after;
    Ok(*first)
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    fn request(action: Action<'_>) -> Request<'_> {
        Request {
            info_hash: [0x11; 20].into(),
            name: [0x22; 32],
            secret: [0x33; 32],
            writer: None,
            action,
        }
    }

    #[test]
    fn the_bytes_are_those_of_the_vectors() {
        let vectors: serde_json::Value = include_str!("../vectors/store.json").parse().unwrap();
        let vector = |name: &str| hex::decode(vectors[name].as_str().unwrap()).unwrap();
        let (mark, record) = ([0x44; 16], &b"abc"[..]);
        for (name, action) in [
            ("load", Action::Load { after: mark }),
            ("append", Action::Append { record }),
            (
                "compact",
                Action::Compact {
                    through: mark,
                    snapshot: record,
                },
            ),
        ] {
            assert_eq!(request(action).encode(), vector(name));
            assert_eq!(Request::decode(&vector(name)), Ok(request(action)));
        }
        assert_eq!(vector("load").len(), REQUEST_HEAD);
        let (document, erase) = (request(Action::Load { after: START }), vector("erase"));
        assert_eq!(document.encode_erase(), erase);
        assert_eq!(Request::decode_erase(&erase), Some(document));
        assert_eq!(Request::decode(&erase), Err(StoreError::Malformed));
        assert_eq!(Request::decode_erase(&document.encode()), None);
        let answer = Answer {
            is_whole: true,
            wants_snapshot: true,
            records: vec![(mark, record)],
        };
        assert_eq!(answer.encode(), vector("answer"));
        assert_eq!(Answer::decode(&vector("answer")), Ok(answer));
    }

    #[test]
    fn a_web_page_or_a_later_version_is_no_answer() {
        assert_eq!(Answer::decode(b"<!doctype html>"), Err(StoreError::Foreign));
        assert_eq!(
            Answer::decode(b"eps\x02\0\0\0\0\0"),
            Err(StoreError::Version(2))
        );
    }

    proptest! {
        #[test]
        fn an_answer_that_is_cut_off_is_refused(records in vec((any::<Mark>(), vec(any::<u8>(), 0..9)), 0..4)) {
            let records = records.iter().map(|(mark, record)| (*mark, &record[..])).collect();
            let answer = Answer { records, ..Answer::default() };
            let body = answer.encode();
            prop_assert!((0..body.len()).all(|end| Answer::decode(&body[..end]).is_err()));
            prop_assert_eq!(Answer::decode(&body), Ok(answer));
        }

        #[test]
        fn a_request_has_one_encoding(action in 0..5_u8, mut rest in vec(0..2_u8, 98..104), is_signed: bool) {
            rest.resize(rest.len() + usize::from(is_signed) * WRITER_LEN, 7);
            let body = [&if is_signed { SIGNED_MAGIC } else { MAGIC }[..], &[action], &rest].concat();
            if let Ok(request) = Request::decode(&body) {
                prop_assert_eq!(request.encode(), body.clone());
            }
            if let Some(request) = Request::decode_erase(&body) {
                prop_assert_eq!(request.encode_erase(), body.clone());
            }
        }
    }
}
