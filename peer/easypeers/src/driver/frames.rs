//! Encodes frames, the units of the peer-to-peer protocol, into shared buffers that can be queued
//! on several connections.

use std::sync::Arc;

use easypeers_core::mesh::{Goodbye, Reason};
use easypeers_proto::wire::frame::{self, Frame, GoodbyeReason};

/// Encodes a frame, once for all links.
pub(super) fn encode(frame: &Frame) -> Arc<Vec<u8>> {
    let mut bytes = Vec::new();
    frame.encode(&mut bytes);
    // A connection's send queue counts only the length of a frame towards its limit, so the buffer
    // must not keep spare capacity.
    bytes.shrink_to_fit();
    bytes.into()
}

/// Encodes the goodbye frame, which tells a neighbour why we are closing the connection.
pub(super) fn encode_goodbye(goodbye: &Goodbye) -> Arc<Vec<u8>> {
    let reason = match goodbye.reason {
        Reason::Full => GoodbyeReason::Full,
        Reason::Duplicate => GoodbyeReason::Duplicate,
        Reason::Protocol => GoodbyeReason::Protocol,
        Reason::Leaving => GoodbyeReason::Leaving,
        Reason::Split => GoodbyeReason::Split,
    };
    let peers = goodbye.peers.clone();
    encode(&frame::Goodbye { reason, peers }.into())
}

#[cfg(test)]
mod tests {
    use easypeers_proto::PeerId;

    use super::*;

    #[test]
    fn a_goodbye_names_members_to_try() {
        let goodbye = Goodbye {
            reason: Reason::Full,
            peers: vec![PeerId::new([5; 20])],
        };
        let frame = Frame::decode(&encode_goodbye(&goodbye));
        assert!(
            matches!(&frame, Ok(Frame::Goodbye(decoded)) if decoded.peers == goodbye.peers),
            "{frame:?}"
        );
    }
}
