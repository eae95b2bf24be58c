//! What two peers have agreed on in an offer and an answer, and the links that they make from it.
//!
//! One offer and answer serve a whole *series* of links: a WebRTC link, the link through a tracker
//! that replaces it when it fails, the next WebRTC link, and so on. The handshakes of all these
//! links use the same identity keys and the same topic key, which is the secret that proves
//! membership of the room. An attacker therefore gets one guess at the password per offer and
//! answer, however many links it makes, and the signalling counts that guess.
//!
//! Each link of a series has an *ordinal*, and a higher ordinal replaces a lower one. Even ordinals
//! go through a tracker, and odd ordinals use WebRTC.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize};

use easypeers_core::session::Channel;
use easypeers_proto::PeerId;
use easypeers_proto::crypto::TopicKey;
use easypeers_proto::crypto::admission::Role;
use easypeers_proto::crypto::noise::link_name;
use easypeers_proto::wire::description::Hello;

use crate::link::carrier::Carrier;
use crate::link::websocket::Fallback;

/// The ordinals of the first link through a tracker, and of the first WebRTC link.
pub(super) const FIRST_WEBSOCKET_ORDINAL: u32 = 0;
pub(super) const FIRST_WEBRTC_ORDINAL: u32 = 1;

/// What two peers have agreed on in their session descriptions.
#[derive(Debug)]
pub(super) struct Pair {
    /// The other peer, according to the tracker or member that relayed its offer or answer.
    pub(super) peer: PeerId,
    /// Our role, which is the same on all links of the series.
    pub(super) role: Role,
    pub(super) topic_key: TopicKey,
    /// The random nonce that we sent in our offer or answer.
    pub(super) nonce: [u8; 32],
    /// The other peer's introduction from its description. `None` for a peer of Easypeers 1, the
    /// older JavaScript library, which sends none.
    pub(super) remote: Option<Hello>,
    /// The tracker that carries links for both peers, if there is one.
    pub(super) fallback: Option<Fallback>,
    /// Whether both peers can use WebRTC.
    pub(super) has_webrtc: bool,
    /// How often WebRTC has been tried since it last worked.
    pub(super) tries: AtomicUsize,
    /// Whether a WebRTC link of this series has ever completed its handshake.
    pub(super) has_been_direct: AtomicBool,
}

/// The place of a link in its series.
#[derive(Debug, Clone)]
pub(super) struct Origin {
    pub(super) pair: Arc<Pair>,
    pub(super) ordinal: u32,
}

impl Origin {
    pub(super) fn new(pair: &Arc<Pair>, ordinal: u32) -> Self {
        let pair = Arc::clone(pair);
        Self { pair, ordinal }
    }

    pub(super) const fn is_websocket(&self) -> bool {
        self.ordinal.is_multiple_of(2)
    }

    /// The link through the tracker that takes over if this one fails.
    pub(super) fn rescuer(&self) -> Self {
        Self::new(&self.pair, (self.ordinal | 1).saturating_add(1))
    }

    /// The WebRTC link that replaces this one through the tracker.
    pub(super) fn upgrade(&self) -> Self {
        Self::new(&self.pair, self.ordinal | 1)
    }

    pub(super) fn is_same_series(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.pair, &other.pair)
    }

    /// Makes this link through the tracker. It tries until it succeeds, so the caller must set a
    /// deadline. Returns `None` if the two peers share no tracker that carries links.
    ///
    /// The tracker joins the two WebSockets that present the same name, which both peers derive
    /// from their nonces and the ordinal. `on_paired` is called when the tracker has joined them.
    pub(super) async fn dial(&self, on_paired: impl FnMut()) -> Option<KeyedLink> {
        let pair = &*self.pair;
        let (fallback, theirs) = (pair.fallback.as_ref()?, &pair.remote.as_ref()?.nonce);
        let name = match pair.role {
            Role::Offerer => link_name(&pair.nonce, theirs, self.ordinal),
            Role::Answerer => link_name(theirs, &pair.nonce, self.ordinal),
        };
        let link = fallback.dial(name, pair.role, on_paired).await;
        Some(self.with(Carrier::WebSocket(link)))
    }

    /// Bundles an open connection with the keys, nonces and fingerprints that its handshake needs.
    pub(super) fn with(&self, link: Carrier) -> KeyedLink {
        // Each link of a series must have its own handshake proof, and its own token (a number that
        // identifies the link to both ends). A native peer uses one certificate for all its
        // connections, so only the nonces can differ, and we mix the ordinal into them. The first
        // WebRTC link uses the nonces unchanged.
        let of_ordinal = |mut nonce: [u8; 32]| {
            let difference = (self.ordinal ^ FIRST_WEBRTC_ORDINAL).to_be_bytes();
            (nonce.iter_mut().zip(difference)).for_each(|(byte, other)| *byte ^= other);
            nonce
        };
        let [local_fingerprint, remote_fingerprint] = link.fingerprints();
        let channel = Channel {
            role: self.pair.role,
            local_fingerprint,
            remote_fingerprint,
            topic_key: self.pair.topic_key.clone(),
            nonce: of_ordinal(self.pair.nonce),
            remote: self.pair.remote.map(|hello| Hello {
                nonce: of_ordinal(hello.nonce),
                ..hello
            }),
        };
        KeyedLink {
            link,
            channel,
            origin: self.clone(),
        }
    }
}

/// An open connection, together with the inputs for its handshake.
#[derive(Debug)]
pub(super) struct KeyedLink {
    pub(super) link: Carrier,
    pub(super) channel: Channel,
    pub(super) origin: Origin,
}
