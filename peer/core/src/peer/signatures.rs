//! Verifies the signatures of broadcasts, and defers that work where it may be unnecessary.
//!
//! A broadcast that arrives on its author's own link is authentic, because the handshake has proven
//! who is at the other end. Other members can rely only on the signature, so we must verify it
//! before we forward the message.
//!
//! Invariant: an unverified message stays in this table for as long as the mesh holds it, and is
//! never sent.

use std::collections::HashMap;
use std::sync::{Arc, Weak};

use crate::mesh::LinkId;
use crate::message::Signed;
use easypeers_proto::crypto::RecentKeys;
use easypeers_proto::crypto::envelope::Envelope;

/// The entries of dropped messages are removed when the table has at least this size, and has
/// doubled since the last sweep.
const MIN_ENTRIES_TO_SWEEP: usize = 256;

/// Verifies signatures, and remembers the broadcasts that are still unverified.
#[derive(Debug, Default)]
pub struct Signatures {
    recent: RecentKeys,
    /// The unverified messages and their authors' links. The map key is the message's memory
    /// address, because its id does not cover the signature. The weak pointer prevents the reuse of
    /// that address. The mesh's limits bound the number of live messages.
    unchecked: HashMap<usize, (Weak<Signed>, LinkId)>,
    /// The size of `unchecked` after the last sweep.
    len_after_sweep: usize,
}

impl Signatures {
    /// Whether the signature of an envelope is valid.
    pub(super) fn verify(&mut self, envelope: &Envelope<'_>) -> bool {
        envelope.verify_with(&mut self.recent).is_ok()
    }

    /// Notes a message that came along its author's link and was not checked.
    pub(super) fn defer(&mut self, message: &Arc<Signed>, link: LinkId) {
        if self.unchecked.len() >= MIN_ENTRIES_TO_SWEEP.max(self.len_after_sweep.saturating_mul(2))
        {
            self.unchecked
                .retain(|_, (message, _)| message.strong_count() > 0);
            self.len_after_sweep = self.unchecked.len();
        }
        let entry = (Arc::downgrade(message), link);
        self.unchecked.insert(Arc::as_ptr(message).addr(), entry);
    }

    /// Verifies a message that is about to be sent, if its check was deferred.
    ///
    /// # Errors
    /// Returns the link of the author if the signature is invalid.
    pub fn check(&mut self, message: &Arc<Signed>) -> Result<(), LinkId> {
        let address = Arc::as_ptr(message).addr();
        let Some(&(_, link)) = self.unchecked.get(&address) else {
            return Ok(());
        };
        if !Envelope::decode(&message.bytes).is_ok_and(|envelope| self.verify(&envelope)) {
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
