//! Converts between a part of a direct message and a signed, end-to-end encrypted (*sealed*)
//! envelope.
//!
//! A large message is split into *parts*. They are sealed if other members have to forward them,
//! and go to a neighbour in plain DIRECT frames. Both forms are read into an `Arrived`, so the
//! receiver handles them alike.

use std::sync::Arc;

use easypeers_proto::crypto::envelope::{Content, Draft, Envelope, Kind, Recipient};
use easypeers_proto::crypto::part::Part;
use easypeers_proto::crypto::pass::UserMark;
use easypeers_proto::crypto::place::Lane;
use easypeers_proto::crypto::seal::{self, AckKey};
use easypeers_proto::crypto::{Identity, PublicKeys};
use easypeers_proto::wire::frame::{Direct, Sealed};
use easypeers_proto::{MessageId, PeerId};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use sha1::{Digest, Sha1};

use super::Run;
use super::replays::MAX_CLOCK_SKEW;
use crate::time::ms;

const ID_LABEL: &[u8] = b"easypeers/2 direct message id";

/// An authenticated part that has arrived, either in a DIRECT frame or in a sealed envelope.
#[derive(Debug)]
pub(super) struct Arrived<'a> {
    /// The sender, the time at which it started, and the stream.
    pub(super) run: Run,
    pub(super) sequence: u64,
    /// The oldest sequence number that is worth waiting for.
    pub(super) oldest: u64,
    pub(super) user: Option<UserMark>,
    pub(super) time_ms: u64,
    pub(super) content: Content,
    pub(super) hops: u8,
    /// The part itself. Its `group` is the id of the message.
    pub(super) part: Part<'a>,
}

impl<'a> Arrived<'a> {
    pub(super) fn from_frame(run: Run, direct: &'a Direct) -> Self {
        Self {
            run,
            sequence: direct.sequence,
            oldest: direct.oldest,
            user: direct.user,
            time_ms: direct.time_ms,
            content: direct.content,
            hops: 1,
            part: part(run, direct),
        }
    }

    pub(super) const fn id(&self) -> MessageId {
        MessageId::new(self.part.group)
    }
}

/// Converts a frame to a part. Its `group` is the same for all parts of the message, whichever path
/// they take.
fn part((from, epoch, stream): Run, direct: &Direct) -> Part<'_> {
    let first = direct.sequence.saturating_sub(direct.index.into());
    let hash = Sha1::new()
        .chain_update(ID_LABEL)
        .chain_update(from.as_bytes());
    let hash = hash
        .chain_update(epoch.to_be_bytes())
        .chain_update(stream.to_be_bytes());
    Part {
        group: hash.chain_update(first.to_be_bytes()).finalize().into(),
        index: direct.index,
        count: direct.count,
        data: &direct.data,
    }
}

/// Seals our parts, and opens those that are addressed to us.
#[derive(Debug)]
pub(super) struct Sealer {
    identity: Arc<Identity>,
    me: PeerId,
    epoch: u64,
    /// The user whose pass this peer has, in a room with passes.
    pub(super) user: Option<UserMark>,
    rng: StdRng,
}

impl Sealer {
    pub(super) fn new(identity: Arc<Identity>, epoch: u64, seed: [u8; 32]) -> Self {
        Self {
            me: identity.address(),
            identity,
            epoch,
            user: None,
            rng: StdRng::from_seed(seed),
        }
    }

    /// Signs and seals a part for the owner of `keys`. Also returns the key that verifies its
    /// acknowledgement. `None` for invalid keys.
    pub(super) fn seal(&mut self, direct: &Direct, keys: &PublicKeys) -> Option<(Sealed, AckKey)> {
        let to = keys.address();
        let mut encoded = Vec::new();
        let (kind, payload) = if direct.count > 1 || direct.stream != 0 {
            part((self.me, self.epoch, direct.stream), direct).encode(&mut encoded);
            (Kind::Part, encoded.as_slice())
        } else {
            (Kind::Direct, &*direct.data)
        };
        let behind = direct.sequence.saturating_sub(direct.oldest);
        let draft = Draft {
            is_by_viewer: false,
            kind,
            content: direct.content,
            epoch: self.epoch,
            sequence: direct.sequence,
            time_ms: direct.time_ms,
            user: direct.user,
            lane: Lane(direct.stream),
            recipient: Some(Recipient {
                address: to,
                behind,
            }),
            place: None,
            payload,
        };
        let envelope = draft.sign(&self.identity);
        let (body, key) = seal::seal(&envelope, self.me, keys, &self.rng.random()).ok()?;
        let sealed = Sealed {
            id: seal::sealed_id(&body),
            from: self.me,
            to,
            body: body.into(),
        };
        Some((sealed, key))
    }

    /// Decrypts a sealed message, and also returns the key with which to acknowledge it. Its
    /// content is not authenticated until [`read`](Self::read) has succeeded.
    pub(super) fn open(&self, sealed: &Sealed) -> Option<(Vec<u8>, AckKey)> {
        seal::open(&sealed.body, &self.identity, sealed.from).ok()
    }

    /// Checks that an envelope is recent, for us and signed by `from`. Also returns the keys of
    /// `from`.
    pub(super) fn read<'a>(
        &self,
        bytes: &'a [u8],
        (from, hops): (PeerId, u8),
        wall_ms: u64,
    ) -> Option<(Arrived<'a>, PublicKeys)> {
        let envelope = Envelope::decode(bytes).ok()?;
        let draft = envelope.draft();
        let recipient = draft
            .recipient
            .filter(|recipient| recipient.address == self.me)?;
        if envelope.from() != from || wall_ms.abs_diff(draft.time_ms) > ms(MAX_CLOCK_SKEW) {
            return None;
        }
        envelope.verify().ok()?;
        let part = match draft.kind {
            Kind::Part => Part::decode(draft.payload).ok()?,
            _ => Part {
                group: *envelope.id().as_bytes(),
                index: 0,
                count: 1,
                data: draft.payload,
            },
        };
        let arrived = Arrived {
            run: (from, draft.epoch, draft.lane.0),
            sequence: draft.sequence,
            oldest: draft.sequence.saturating_sub(recipient.behind),
            user: draft.user,
            time_ms: draft.time_ms,
            content: draft.content,
            hops,
            part,
        };
        Some((arrived, *envelope.keys()))
    }
}
