//! Broadcasts that were accepted without a check of their signature, because they came along their author's own link.
//! Admission has proven who is at the other end, so they are the author's words. Other members have only the signature to go by.
//!
//! Invariant: every such message is in this table for as long as the mesh holds it, and none is sent before it has passed.

use std::collections::HashMap;
use std::sync::{Arc, Weak};

use crate::mesh::LinkId;
use crate::message::Signed;
use easypeers_proto::crypto::RecentKeys;
use easypeers_proto::crypto::envelope::Envelope;

/// Entries from which on those of dropped messages are swept out.
const MIN_ENTRIES_TO_SWEEP: usize = 256;

/// The signatures of broadcasts, checked now or when they are needed.
#[derive(Debug, Default)]
pub struct Signatures {
    recent: RecentKeys,
    /// By the address of the message in memory, because its id does not cover the signature. The weak pointer keeps that
    /// address from being used again. The mesh's own limits bound the messages that are alive.
    unchecked: HashMap<usize, (Weak<Signed>, LinkId)>,
    /// Entries that were left by the last sweep.
    len_after_sweep: usize,
}

impl Signatures {
    /// Whether the signature of an envelope fits.
    pub(super) fn verify(&mut self, envelope: &Envelope<'_>) -> bool {
        envelope.verify_with(&mut self.recent).is_ok()
    }

    /// Notes a message that came along its author's link and was not checked.
    pub(super) fn defer(&mut self, message: &Arc<Signed>, link: LinkId) {
        if self.unchecked.len() >= MIN_ENTRIES_TO_SWEEP.max(self.len_after_sweep.saturating_mul(2))
        {
            (self.unchecked).retain(|_, (message, _)| message.strong_count() > 0);
            self.len_after_sweep = self.unchecked.len();
        }
        let entry = (Arc::downgrade(message), link);
        self.unchecked.insert(Arc::as_ptr(message).addr(), entry);
    }

    /// Checks a message that is about to be sent, unless that was done before.
    ///
    /// # Errors
    /// The link of its author, if its signature does not fit.
    pub fn check(&mut self, message: &Arc<Signed>) -> Result<(), LinkId> {
        let address = Arc::as_ptr(message).addr();
        let Some(&(_, link)) = self.unchecked.get(&address) else {
            return Ok(());
        };
        if !Envelope::decode_any(&message.bytes).is_ok_and(|envelope| self.verify(&envelope)) {
            return Err(link);
        }
        self.unchecked.remove(&address);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use crate::peer::{Ed25519, Signer};
    use easypeers_proto::crypto::Identity;
    use easypeers_proto::crypto::envelope::{Content, Kind};

    use super::*;

    #[test]
    fn a_false_signature_is_found_however_many_messages_came_since() {
        let mut signer = Signer::new(
            Arc::new(Identity::from_seed(&[1; 32])),
            1,
            Box::new(Ed25519),
        );
        let good = signer.sign(1, Kind::Broadcast, Content::Text, b"hello");
        let good = Arc::new(good.unwrap());
        let mut bytes = good.bytes.to_vec();
        *bytes.last_mut().unwrap() ^= 1;
        let copy = |bytes: &Arc<[u8]>| Arc::new(Signed::decode(bytes).unwrap());
        let bad = copy(&bytes.into());
        assert_eq!(bad.id, good.id);
        let mut signatures = Signatures::default();
        signatures.defer(&good, LinkId(1));
        signatures.defer(&bad, LinkId(2));
        for _ in 0..10 * MIN_ENTRIES_TO_SWEEP {
            signatures.defer(&copy(&good.bytes), LinkId(1));
        }
        assert!(signatures.unchecked.len() <= MIN_ENTRIES_TO_SWEEP);
        for _ in 0..2 {
            assert_eq!(signatures.check(&good), Ok(()));
            assert_eq!(signatures.check(&bad), Err(LinkId(2)));
        }
    }
}
