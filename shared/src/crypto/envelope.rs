//! The *envelope*: a message together with its author's public keys and signature. The members of a
//! room forward its bytes unchanged.
//!
//! An author fills in a `Draft` and signs it. A receiver decodes an `Envelope` and verifies it.
//!
//! | field | bytes |
//! | --- | --- |
//! | kind, flags | 1 each |
//! | public keys of the author | 64 |
//! | epoch | number: milliseconds since 1970 when the author started |
//! | time | number: milliseconds since the epoch |
//! | sequence | number: counts the messages of its log, or else the author's other messages, since the epoch |
//! | user | 3, with flag 2 |
//! | lane | 4, with flag 4 |
//! | recipient | 20 and a number, with flag 8 |
//! | [place](super::place) | two numbers, and a third with flag 16 or 4 bytes with flag 32 |
//! | payload | up to the signature |
//! | signature | 64: Ed25519 over a label and all bytes before it |
//!
//! Numbers are LEB128. The id of a message is the SHA-1 over a label and everything that is signed,
//! so two different messages never have the same id. A *bridged* message comes from a peer of
//! Easypeers 1 (v1), the older JavaScript library, and a member has wrapped it in an envelope. Its
//! id is the first 20 bytes of its payload, which are [made](bridged_id) from its v1 id. The same
//! v1 message therefore has the same id, whichever member bridges it.

use std::ops::Range;

use sha1::{Digest, Sha1};

use super::pass::UserMark;
use super::place::{Lane, Order, Place};
use super::{Identity, PublicKeys, RecentKeys, Signature};
use crate::id::ID_LEN;
use crate::varint::{self, ReadError, Reader};
use crate::{MessageId, PeerId};

/// Largest payload in bytes.
pub const MAX_PAYLOAD: usize = 64 << 10;

/// The flags of an envelope. All but the first and the last say that an optional field is present.
const BINARY: u8 = 1;
const HAS_USER: u8 = 2;
const HAS_LANE: u8 = 4;
const HAS_RECIPIENT: u8 = 8;
const ORDERED: u8 = 16;
const LATEST: u8 = 32;
const BY_VIEWER: u8 = 64;

const SIGNATURE_LEN: usize = 64;
const SIGNATURE_LABEL: &[u8] = b"easypeers/3 envelope";
const ID_LABEL: &[u8] = b"easypeers/3 message id";
const BRIDGED_LABEL: &[u8] = b"easypeers/1 message id";

/// The kind of a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Kind {
    /// A message for all members.
    Broadcast,
    /// A message for its recipient only. It is end-to-end encrypted in transit.
    Direct,
    /// A [manifest](super::manifest) of a large broadcast.
    Manifest,
    /// A message of a v1 peer (Easypeers 1) after the 20 bytes of its id. The author of the
    /// envelope is the member that bridged it.
    Bridged,
    /// A [part](super::part) of a large direct message.
    Part,
    /// A periodic signal, by which neighbours later tell whether they were in the same mesh. It has
    /// no payload and is not delivered to applications.
    Beacon,
    /// Asks a member to reveal its keys and a route to it. The payload is that member's address, 20
    /// bytes. The member answers with a lookup for its own address. Lookups are not delivered to
    /// applications.
    Lookup,
}

/// The type of the payload that the application sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Content {
    /// UTF-8 text.
    Text,
    /// Bytes.
    Binary,
}

/// Why bytes are not an envelope, or why an envelope must not be forwarded.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, thiserror::Error)]
#[non_exhaustive]
pub enum EnvelopeError {
    /// The bytes end inside a field.
    #[error("envelope is truncated")]
    Truncated,
    /// A number is not in its shortest form or too large.
    #[error("malformed number")]
    Number,
    /// An unknown kind or flag, or a field that this kind does not have.
    #[error("unknown kind or flag")]
    Unknown,
    /// The payload is longer than its limit.
    #[error("field is too long")]
    TooLong,
    /// A text message that is not UTF-8.
    #[error("text is not UTF-8")]
    NotUtf8,
    /// The signature is not by the author or not over this message.
    #[error("signature does not match")]
    BadSignature,
}

impl From<ReadError> for EnvelopeError {
    fn from(error: ReadError) -> Self {
        match error {
            ReadError::Truncated => Self::Truncated,
            ReadError::Number => Self::Number,
        }
    }
}

/// The id that a v1 message gets in the mesh: SHA-1 over a label and its v1 id.
#[must_use]
pub fn bridged_id(v1_id: &str) -> MessageId {
    let hash = Sha1::new().chain_update(BRIDGED_LABEL).chain_update(v1_id);
    MessageId::new(hash.finalize().into())
}

/// A message before it is signed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Draft<'a> {
    /// The kind of the message.
    pub kind: Kind,
    /// The type of the payload.
    pub content: Content,
    /// When the author started, in milliseconds since 1970 (Unix time).
    pub epoch: u64,
    /// The number of this message in its [log](super::place), or else among the other messages that
    /// the author has sent since `epoch`.
    pub sequence: u64,
    /// When the message was sent, in milliseconds since 1970. Not before the epoch.
    pub time_ms: u64,
    /// Which user wrote the message, in a room with passes.
    pub user: Option<UserMark>,
    /// The author of a broadcast may only read, whatever role it gets later.
    pub is_by_viewer: bool,
    /// The messages among which this one is ordered.
    pub lane: Lane,
    /// `None` in a broadcast.
    pub recipient: Option<Recipient>,
    /// The position of the application's broadcast in its lane.
    pub place: Option<Place>,
    /// At most [`MAX_PAYLOAD`] bytes.
    pub payload: &'a [u8],
}

/// The receiver of a direct message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Recipient {
    /// The receiver's peer address.
    pub address: PeerId,
    /// How far below this message's sequence number the oldest one is that the receiver should
    /// still wait for.
    pub behind: u64,
}

impl<'a> Draft<'a> {
    /// A binary message without any of the optional fields.
    #[must_use]
    pub const fn new(
        kind: Kind,
        (epoch, sequence): (u64, u64),
        time_ms: u64,
        payload: &'a [u8],
    ) -> Self {
        Self {
            kind,
            content: Content::Binary,
            epoch,
            sequence,
            time_ms,
            user: None,
            is_by_viewer: false,
            lane: Lane::PLAIN,
            recipient: None,
            place: None,
            payload,
        }
    }

    /// The signed envelope.
    #[must_use]
    pub fn sign(&self, identity: &Identity) -> Vec<u8> {
        // The signature covers the label too, so the label comes first and is cut off at the end.
        let mut out = Vec::with_capacity(SIGNATURE_LABEL.len() + self.payload.len() + 256);
        out.extend_from_slice(SIGNATURE_LABEL);
        out.extend_from_slice(&[self.kind as u8, 0]);
        out.extend_from_slice(identity.public().as_bytes());
        varint::write(self.epoch, &mut out);
        varint::write(self.time_ms.saturating_sub(self.epoch), &mut out);
        varint::write(self.sequence, &mut out);
        let mut flags = if self.content == Content::Binary {
            BINARY
        } else {
            0
        };
        if self.is_by_viewer {
            flags |= BY_VIEWER;
        }
        if let Some(user) = self.user {
            flags |= HAS_USER;
            out.extend_from_slice(&user.0);
        }
        if self.lane != Lane::PLAIN {
            flags |= HAS_LANE;
            out.extend_from_slice(&self.lane.0.to_be_bytes());
        }
        if let Some(Recipient { address, behind }) = self.recipient {
            flags |= HAS_RECIPIENT;
            out.extend_from_slice(address.as_bytes());
            varint::write(behind, &mut out);
        }
        if let Some(place) = self.place {
            varint::write(place.gap_ms, &mut out);
            varint::write(place.ahead_ms, &mut out);
            match place.order {
                Order::After(distance) => {
                    flags |= ORDERED;
                    varint::write(distance, &mut out);
                }
                Order::Latest(key) => {
                    flags |= LATEST;
                    out.extend_from_slice(&key.to_be_bytes());
                }
            }
        }
        out[SIGNATURE_LABEL.len() + 1] = flags;
        out.extend_from_slice(self.payload);
        let signature = identity.sign(&out);
        out.extend_from_slice(&signature);
        out.drain(..SIGNATURE_LABEL.len());
        out
    }
}

/// An envelope that borrows its bytes. Nothing in it can be trusted before [`verify`](Self::verify)
/// succeeds.
#[derive(Debug, Clone)]
pub struct Envelope<'a> {
    /// Everything before the signature.
    bytes: &'a [u8],
    keys: PublicKeys,
    draft: Draft<'a>,
    signature: Signature,
}

impl<'a> Envelope<'a> {
    /// Reads an envelope without checking the signature.
    ///
    /// # Errors
    /// [`EnvelopeError`], except `BadSignature`.
    pub fn decode(bytes: &'a [u8]) -> Result<Self, EnvelopeError> {
        let (signed, signature) = bytes
            .split_last_chunk::<SIGNATURE_LEN>()
            .ok_or(EnvelopeError::Truncated)?;
        let mut reader = Reader::new(signed);
        let [kind, flags] = reader.array()?;
        let (kind, allowed) = match kind {
            0 => (Kind::Broadcast, HAS_LANE | ORDERED | LATEST | BY_VIEWER),
            1 => (Kind::Direct, HAS_RECIPIENT),
            2 => (Kind::Manifest, HAS_LANE | ORDERED | LATEST | BY_VIEWER),
            3 => (Kind::Bridged, ORDERED),
            4 => (Kind::Part, HAS_LANE | HAS_RECIPIENT),
            5 => (Kind::Beacon, 0),
            6 => (Kind::Lookup, 0),
            _ => return Err(EnvelopeError::Unknown),
        };
        let has = |flag: u8| flags & flag != 0;
        if has(!(BINARY | HAS_USER | allowed)) || (has(ORDERED) && has(LATEST)) {
            return Err(EnvelopeError::Unknown);
        }
        let keys = PublicKeys::new(reader.array()?);
        let epoch = reader.u64()?;
        let time_ms = epoch.saturating_add(reader.u64()?);
        let mut draft = Draft::new(kind, (epoch, reader.u64()?), time_ms, &[]);
        draft.is_by_viewer = has(BY_VIEWER);
        if !has(BINARY) {
            draft.content = Content::Text;
        }
        if has(HAS_USER) {
            draft.user = Some(UserMark(reader.array()?));
        }
        if has(HAS_LANE) {
            draft.lane = Lane(u32::from_be_bytes(reader.array()?));
        }
        if has(HAS_RECIPIENT) {
            let (address, behind) = (reader.peer_id()?, reader.u64()?);
            draft.recipient = Some(Recipient { address, behind });
        }
        if has(ORDERED | LATEST) {
            draft.place = Some(Place {
                gap_ms: reader.u64()?,
                ahead_ms: reader.u64()?,
                order: match has(ORDERED) {
                    true => Order::After(reader.u64()?),
                    false => Order::Latest(u32::from_be_bytes(reader.array()?)),
                },
            });
        }
        draft.payload = reader.rest();
        if draft.payload.len() > MAX_PAYLOAD {
            return Err(EnvelopeError::TooLong);
        }
        let is_text = !has(BINARY) && matches!(kind, Kind::Broadcast | Kind::Direct);
        if is_text && std::str::from_utf8(draft.payload).is_err() {
            return Err(EnvelopeError::NotUtf8);
        }
        if kind == Kind::Bridged && draft.payload.len() < ID_LEN {
            return Err(EnvelopeError::Truncated);
        }
        Ok(Self {
            bytes: signed,
            keys,
            draft,
            signature: *signature,
        })
    }

    /// Checks the signature, as strictly as [`PublicKeys`] does.
    ///
    /// # Errors
    /// [`EnvelopeError::BadSignature`].
    pub fn verify(&self) -> Result<(), EnvelopeError> {
        self.verify_with(&mut RecentKeys::default())
    }

    /// Like [`verify`](Self::verify), but faster for authors whose keys are cached in `recent`.
    ///
    /// # Errors
    /// [`EnvelopeError::BadSignature`].
    pub fn verify_with(&self, recent: &mut RecentKeys) -> Result<(), EnvelopeError> {
        let labelled = [SIGNATURE_LABEL, self.bytes].concat();
        if self.keys.verify_with(recent, &labelled, &self.signature) {
            Ok(())
        } else {
            Err(EnvelopeError::BadSignature)
        }
    }

    /// The id of the message, 20 bytes.
    #[must_use]
    pub fn id(&self) -> MessageId {
        if self.draft.kind == Kind::Bridged
            && let Some(id) = self.draft.payload.first_chunk()
        {
            return MessageId::new(*id);
        }
        let hash = Sha1::new().chain_update(ID_LABEL).chain_update(self.bytes);
        MessageId::new(hash.finalize().into())
    }

    /// The address of its author.
    #[must_use]
    pub fn from(&self) -> PeerId {
        self.keys.address()
    }

    /// The keys of its author.
    #[must_use]
    pub const fn keys(&self) -> &PublicKeys {
        &self.keys
    }

    /// What the author has signed.
    #[must_use]
    pub const fn draft(&self) -> &Draft<'a> {
        &self.draft
    }

    /// Where the payload lies in the envelope's bytes.
    #[must_use]
    pub const fn payload_range(&self) -> Range<usize> {
        self.bytes.len() - self.draft.payload.len()..self.bytes.len()
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use proptest::prelude::*;

    use super::*;

    const RECIPIENT: Option<Recipient> = Some(Recipient {
        address: PeerId::new([5; 20]),
        behind: 200,
    });
    const USER: Option<UserMark> = Some(UserMark([1, 2, 3]));

    pub(crate) fn draft(payload: &[u8]) -> Draft<'_> {
        let epoch = 1_800_000_000_000;
        Draft {
            place: Some(Place {
                gap_ms: 5000,
                ahead_ms: 2,
                order: Order::After(1),
            }),
            ..Draft::new(Kind::Broadcast, (epoch, 300), epoch + 86_400_000, payload)
        }
    }

    #[test]
    fn a_message_says_what_its_draft_said() {
        let identity = Identity::from_seed(&[1; 32]);
        let plain = draft("grüß dich".as_bytes());
        let direct = Draft {
            kind: Kind::Direct,
            content: Content::Text,
            recipient: RECIPIENT,
            place: None,
            ..plain
        };
        let latest = Draft {
            user: USER,
            lane: Lane(u32::MAX),
            place: Some(Place {
                order: Order::Latest(7),
                ..Place::FIRST
            }),
            ..plain
        };
        for draft in [plain, direct, latest] {
            let bytes = draft.sign(&identity);
            let envelope = Envelope::decode(&bytes).unwrap();
            assert_eq!(envelope.verify(), Ok(()));
            assert_eq!(*envelope.draft(), draft);
            assert_eq!(envelope.from(), identity.address());
            assert_eq!(envelope.keys(), identity.public());
            assert_eq!(&bytes[envelope.payload_range()], draft.payload);
        }
    }

    #[test]
    fn a_field_of_another_kind_is_refused() {
        let identity = Identity::from_seed(&[1; 32]);
        let plain = draft(&[0; 20]);
        for draft in [
            Draft {
                recipient: RECIPIENT,
                ..plain
            },
            Draft {
                kind: Kind::Beacon,
                ..plain
            },
            Draft {
                kind: Kind::Bridged,
                lane: Lane(1),
                place: None,
                ..plain
            },
        ] {
            let error = Envelope::decode(&draft.sign(&identity)).unwrap_err();
            assert_eq!(error, EnvelopeError::Unknown, "{draft:?}");
        }
    }

    #[test]
    fn any_changed_byte_is_noticed() {
        let identity = Identity::from_seed(&[1; 32]);
        let bytes = draft(b"hello").sign(&identity);
        for at in 0..bytes.len() {
            let mut changed = bytes.clone();
            changed[at] ^= 1;
            let verdict = Envelope::decode(&changed).and_then(|envelope| envelope.verify());
            assert!(verdict.is_err(), "byte {at}");
        }
        for end in 0..bytes.len() {
            let verdict = Envelope::decode(&bytes[..end]).and_then(|envelope| envelope.verify());
            assert!(verdict.is_err(), "cut at {end}");
        }
    }

    #[test]
    fn equal_texts_are_different_messages_and_bridges_agree() {
        let (one, two) = (Identity::from_seed(&[1; 32]), Identity::from_seed(&[2; 32]));
        let id = |bytes: &[u8]| Envelope::decode(bytes).unwrap().id();
        let first = draft(b"hello").sign(&one);
        let mut other = draft(b"hello");
        other.sequence += 1;
        assert_ne!(id(&first), id(&other.sign(&one)));
        assert_ne!(id(&first), id(&draft(b"hello").sign(&two)));
        let v1_id = bridged_id("some id 0.25");
        let payload = [v1_id.as_bytes(), &b"12:{...}"[..]].concat();
        let mut bridged = draft(&payload);
        bridged.kind = Kind::Bridged;
        bridged.place = None;
        assert_eq!(id(&bridged.sign(&one)), v1_id);
        assert_eq!(id(&bridged.sign(&one)), id(&bridged.sign(&two)));
        bridged.payload = &payload[..19];
        assert!(Envelope::decode(&bridged.sign(&one)).is_err());
    }

    /// Members remember a message by its id. If two had the same, some would keep one and some the
    /// other.
    #[test]
    fn messages_that_differ_in_any_signed_field_have_different_ids() {
        let identity = Identity::from_seed(&[1; 32]);
        let first = draft(b"hello");
        let later = first.time_ms + 1;
        let earlier = first.epoch - 1;
        let others = [
            first,
            Draft {
                kind: Kind::Manifest,
                ..first
            },
            Draft {
                content: Content::Text,
                ..first
            },
            Draft {
                epoch: earlier,
                ..first
            },
            Draft {
                time_ms: later,
                ..first
            },
            Draft {
                sequence: 301,
                ..first
            },
            Draft {
                place: None,
                ..first
            },
            Draft {
                user: USER,
                ..first
            },
            Draft {
                payload: b"hello!",
                ..first
            },
        ];
        let ids = others.map(|draft| Envelope::decode(&draft.sign(&identity)).unwrap().id());
        for (at, id) in ids.iter().enumerate() {
            assert!(!ids[..at].contains(id), "{:?}", others[at]);
        }
    }

    #[test]
    fn limits_hold() {
        let identity = Identity::from_seed(&[1; 32]);
        let fits = vec![0; MAX_PAYLOAD];
        assert!(Envelope::decode(&draft(&fits).sign(&identity)).is_ok());
        let long = vec![0; MAX_PAYLOAD + 1];
        let error = Envelope::decode(&draft(&long).sign(&identity)).unwrap_err();
        assert_eq!(error, EnvelopeError::TooLong);
        let mut text = draft(&[0xff]);
        text.content = Content::Text;
        let error = Envelope::decode(&text.sign(&identity)).unwrap_err();
        assert_eq!(error, EnvelopeError::NotUtf8);
    }

    proptest! {
        #[test]
        fn any_bytes_are_read_without_panic(bytes in proptest::collection::vec(any::<u8>(), 0..400)) {
            let _ = Envelope::decode(&bytes).map(|envelope| (envelope.id(), envelope.verify()));
        }
    }
}
