//! Simulated signed messages. Real signatures would be too slow, so the envelopes here have none,
//! and every check succeeds.
//!
//! The time that a real signature would take is added to the clock of the peer that makes or checks
//! it.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use easypeers_core::message::Signed;
use easypeers_core::peer::Crypto;
use easypeers_proto::crypto::envelope::{Draft, Kind};
use easypeers_proto::crypto::place::{Order, Place};
use easypeers_proto::crypto::record::Record;
use easypeers_proto::crypto::{Identity, PublicKeys};
use easypeers_proto::{InfoHash, MessageId, PeerId};
use rand::RngExt;
use rand::rngs::StdRng;

use crate::time::{EPOCH_MS, MS, Time};

/// The bytes that an envelope adds to its payload, and how many of them precede the payload.
pub(crate) const ENVELOPE_BYTES: usize = 156;
const PAYLOAD_OFFSET: usize = 92;

/// The time to check or make a signature.
pub(crate) const SIGNATURE_TIME: Time = 50;

/// An author of messages.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Author {
    pub(crate) id: PeerId,
    pub(crate) keys: PublicKeys,
    pub(crate) born: Time,
}

impl Author {
    /// An author with new keys.
    pub(crate) fn new(rng: &mut StdRng, born: Time) -> Self {
        let mut keys = [0; 64];
        rng.fill(&mut keys);
        let keys = PublicKeys::new(keys);
        let id = keys.address();
        Self { id, keys, born }
    }

    /// Signs a message at this time. `sequence` counts the messages of this author.
    pub(crate) fn sign(
        &self,
        rng: &mut StdRng,
        kind: Kind,
        payload: &[u8],
        sequence: u64,
        now: Time,
    ) -> Arc<Signed> {
        let numbers = (EPOCH_MS + self.born / MS, sequence);
        let draft = Draft {
            place: Some(Place {
                order: Order::After(u64::from(sequence > 1)),
                ..Place::FIRST
            }),
            ..Draft::new(kind, numbers, EPOCH_MS + now / MS, payload)
        };
        Arc::new(envelope(rng, self.keys, &draft))
    }
}

/// Builds an envelope (the wire form of a signed message) of realistic size. It has a random id,
/// and zeros except for its payload.
fn envelope(rng: &mut StdRng, keys: PublicKeys, draft: &Draft<'_>) -> Signed {
    let payload = PAYLOAD_OFFSET..PAYLOAD_OFFSET + draft.payload.len();
    let mut bytes = vec![0; draft.payload.len() + ENVELOPE_BYTES];
    bytes[payload.clone()].copy_from_slice(draft.payload);
    Signed::from_draft(
        MessageId::new(rng.random()),
        keys,
        draft,
        bytes.into(),
        payload,
    )
}

/// The fake signer and verifier of one peer.
#[derive(Debug)]
pub(crate) struct Signatures {
    pub(crate) rng: StdRng,
    /// How many signatures were made or checked, and have not yet been charged to the peer's clock.
    pub(crate) unpaid: Arc<AtomicU64>,
}

impl Crypto for Signatures {
    fn sign(&mut self, identity: &Identity, draft: &Draft<'_>) -> Option<Signed> {
        self.unpaid.fetch_add(1, Ordering::Relaxed);
        Some(envelope(&mut self.rng, *identity.public(), draft))
    }

    fn verify(&self, _: &Record, _: &InfoHash) -> bool {
        self.unpaid.fetch_add(1, Ordering::Relaxed);
        true
    }
}
