//! Builds broadcasts for tests. They have no real signatures, and are treated as already verified.

use std::sync::Arc;

use easypeers_proto::MessageId;
use easypeers_proto::crypto::Identity;
use easypeers_proto::crypto::envelope::{Draft, Kind};

use crate::message::Signed;

/// A broadcast with a payload of `length` bytes. `sequence` is both its sequence number and its
/// timestamp in milliseconds since 1970.
pub(crate) fn message(sequence: u64, length: usize) -> Arc<Signed> {
    signed(sequence, &vec![7; length])
}

pub(crate) fn signed(sequence: u64, payload: &[u8]) -> Arc<Signed> {
    let identity = Identity::from_seed(&[3; 32]);
    let mut id = [0; 20];
    id[..8].copy_from_slice(&sequence.to_be_bytes());
    let draft = Draft::new(Kind::Broadcast, (1, sequence), sequence, payload);
    let (id, keys) = (MessageId::new(id), *identity.public());
    Arc::new(Signed::from_draft(
        id,
        keys,
        &draft,
        payload.into(),
        0..payload.len(),
    ))
}
