//! The basic types that the parts of the mesh share: the ids of links, signed broadcasts, and the
//! priorities of frames.
//!
//! The mesh never looks inside a payload and never checks a signature. Its driver does both, and
//! hands over only the messages that have passed. It may defer the check of a message that comes
//! directly from its author, until that message is forwarded. An *envelope* is the wire format of a
//! signed message.

use std::sync::Arc;

use easypeers_proto::crypto::PublicKeys;
use easypeers_proto::crypto::envelope::{Content, Draft, Envelope, EnvelopeError, Kind};
use easypeers_proto::crypto::pass::UserMark;
use easypeers_proto::crypto::place::{Lane, LogId, Place};
use easypeers_proto::{MessageId, PeerId};

/// Identifies a link to another peer. The driver chooses the number, and never uses one twice.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LinkId(pub u64);

/// The most links that a frame may cross.
///
/// Messages take the fastest paths, and not the shortest. With 100,000 members, these paths have
/// twenty links or more, and half as many again along a tree.
pub const HOP_LIMIT: u8 = 64;

/// A broadcast with a larger payload is never flooded, and counts as bulk data in the send queue.
pub(crate) const BULK_THRESHOLD_BYTES: usize = 1024;

/// A signed envelope whose signature was checked, or that we signed ourselves.
#[derive(Debug)]
pub struct Signed {
    /// SHA-1 over everything that its author signed.
    pub id: MessageId,
    /// The message's author.
    pub origin: PeerId,
    /// The author's keys.
    pub keys: PublicKeys,
    /// An ordinary broadcast, the manifest (chunk hashes) of a large one, a message bridged from
    /// Easypeers 1, a beacon (the mesh's heartbeat), or the lookup of a member.
    pub kind: Kind,
    /// Text or bytes.
    pub content: Content,
    /// When the author's process started, in milliseconds since 1970 by its own clock.
    pub epoch: u64,
    /// When the author sent this, in milliseconds since 1970 by its own clock.
    pub time_ms: u64,
    /// The number of this message in its log.
    pub sequence: u64,
    /// Which user wrote the message, in a room with passes.
    pub user: Option<UserMark>,
    /// The author could not write when it sent the message.
    pub is_by_viewer: bool,
    /// An author's messages are ordered within each lane, and each channel has its own.
    pub lane: Lane,
    /// The message's log and its place there, unless it is a beacon or a lookup.
    pub log: Option<LogId>,
    pub place: Option<Place>,
    /// The envelope as it travels.
    pub bytes: Arc<[u8]>,
    /// Where its payload lies in `bytes`.
    pub payload: std::ops::Range<usize>,
}

impl Signed {
    /// Decodes our own envelope, or one whose signature was checked.
    ///
    /// # Errors
    /// [`EnvelopeError`] if the bytes are not an envelope.
    pub fn decode(bytes: &Arc<[u8]>) -> Result<Self, EnvelopeError> {
        Envelope::decode(bytes).map(|envelope| Self::new(&envelope, Arc::clone(bytes)))
    }

    /// Creates a message from an envelope whose signature was checked, and the bytes that it was
    /// decoded from.
    #[must_use]
    pub fn new(envelope: &Envelope<'_>, bytes: Arc<[u8]>) -> Self {
        let (id, payload) = (envelope.id(), envelope.payload_range());
        Self::from_draft(id, *envelope.keys(), envelope.draft(), bytes, payload)
    }

    /// Creates a message from its parts. Simulations use this to do without real signatures.
    #[must_use]
    pub fn from_draft(
        id: MessageId,
        keys: PublicKeys,
        draft: &Draft<'_>,
        bytes: Arc<[u8]>,
        payload: std::ops::Range<usize>,
    ) -> Self {
        let origin = keys.address();
        Self {
            id,
            origin,
            log: draft.place.map(|place| place.log(origin, draft.epoch)),
            keys,
            kind: draft.kind,
            content: draft.content,
            epoch: draft.epoch,
            time_ms: draft.time_ms,
            sequence: draft.sequence,
            user: draft.user,
            is_by_viewer: draft.is_by_viewer,
            lane: draft.lane,
            place: draft.place,
            bytes,
            payload,
        }
    }

    /// Whether later broadcasts in the same lane wait for this one before they are delivered.
    pub(crate) fn is_ordered(&self) -> bool {
        self.log.is_some_and(|log| !log.is_latest())
    }

    /// Whether two values with `latest` of one log have the same key.
    pub(crate) fn has_key_of(&self, other: &Self) -> bool {
        let key = |message: &Self| (message.lane, message.place.map(|place| place.order));
        key(self) == key(other)
    }

    /// Whether this is a newer value with `latest` of the other one's author and key.
    pub(crate) fn replaces(&self, other: &Self) -> bool {
        self.log.is_some_and(LogId::is_latest)
            && self.log == other.log
            && self.sequence > other.sequence
            && self.has_key_of(other)
    }

    pub(crate) fn is_manifest(&self) -> bool {
        self.kind == Kind::Manifest
    }

    /// The author's logical clock, which is later than that of every broadcast that it had seen.
    pub(crate) fn clock_ms(&self) -> u64 {
        self.time_ms
            .saturating_add(self.place.map_or(0, |place| place.ahead_ms))
    }

    /// Whether this is a lookup that searches for another member, as opposed to the answer to a
    /// lookup, which names its own author.
    pub(crate) fn is_question(&self) -> bool {
        self.kind == Kind::Lookup && self.payload() != self.origin.as_bytes()
    }

    /// Whether the message is too large to be flooded.
    #[must_use]
    pub const fn is_large(&self) -> bool {
        self.payload.end.saturating_sub(self.payload.start) > BULK_THRESHOLD_BYTES
    }

    /// The message's payload.
    #[must_use]
    pub fn payload(&self) -> &[u8] {
        (self.bytes.get(self.payload.clone())).unwrap_or_default()
    }
}

/// The priority of a frame in a link's send queue. When a neighbour is slow, the lowest class is
/// dropped first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Class {
    /// A large broadcast that we pass on for its author.
    ForwardedBulk,
    /// A broadcast that we pass on for its author.
    Forwarded,
    /// A large broadcast of our own.
    OwnBulk,
    /// A broadcast of our own.
    Own,
    /// Control frames, acknowledgements and direct messages. Nothing pushes them out of a queue.
    Control,
}

/// The first 8 bytes of an id.
pub(crate) fn prefix(id: &MessageId) -> u64 {
    let first = id.as_bytes().first_chunk();
    first.map_or(0, |first| u64::from_be_bytes(*first))
}

/// The first 4 bytes of an address or an id, as they appear in TREE frames.
pub(crate) const fn prefix_of([a, b, c, d, ..]: &[u8; 20]) -> [u8; 4] {
    [*a, *b, *c, *d]
}
