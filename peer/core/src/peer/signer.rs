//! Numbers and signs this peer's broadcasts.
//!
//! A broadcast of the application gets the next number of its log, and names its predecessor in its
//! *lane*. Each channel is a lane, and plain broadcasts form another.

use std::fmt::Debug;
use std::sync::Arc;

use easypeers_proto::InfoHash;
use easypeers_proto::crypto::Identity;
use easypeers_proto::crypto::envelope::{Content, Draft, Kind, MAX_PAYLOAD};
use easypeers_proto::crypto::pass::UserMark;
use easypeers_proto::crypto::place::{Lane, Places};
use easypeers_proto::crypto::record::Record;

use crate::message::Signed;

/// The most frequent signature operations. A simulation replaces them with stubs to save CPU time.
pub trait Crypto: Debug + Send {
    /// Signs a broadcast. Returns `None` if the draft exceeds a limit.
    fn sign(&mut self, identity: &Identity, draft: &Draft<'_>) -> Option<Signed>;

    /// Whether the signature of a member's entry in the member list is valid.
    fn verify(&self, record: &Record, topic: &InfoHash) -> bool;
}

/// Real signatures.
#[derive(Debug)]
pub struct Ed25519;

impl Crypto for Ed25519 {
    fn sign(&mut self, identity: &Identity, draft: &Draft<'_>) -> Option<Signed> {
        Signed::decode(&draft.sign(identity).into()).ok()
    }

    fn verify(&self, record: &Record, topic: &InfoHash) -> bool {
        record.verify(topic)
    }
}

/// Holds this peer's identity and the numbers of its last broadcasts.
#[derive(Debug)]
pub struct Signer {
    identity: Arc<Identity>,
    epoch: u64,
    crypto: Box<dyn Crypto>,
    /// The number of our last beacon or lookup.
    sequence: u64,
    pub(super) places: Places,
    /// The user whose pass this peer has, in a room with passes.
    pub(super) user: Option<UserMark>,
    pub(super) is_viewer: bool,
}

impl Signer {
    /// `epoch` is when this peer joined the room, in milliseconds since 1970. It distinguishes our
    /// sequence numbers from those of an earlier run.
    #[must_use]
    pub fn new(identity: Arc<Identity>, epoch: u64, crypto: Box<dyn Crypto>) -> Self {
        Self {
            identity,
            epoch,
            crypto,
            sequence: 0,
            places: Places::default(),
            user: None,
            is_viewer: false,
        }
    }

    pub(super) fn crypto(&self) -> &dyn Crypto {
        &*self.crypto
    }

    /// Signs a message in the plain lane, with the next sequence number.
    pub fn sign(
        &mut self,
        time_ms: u64,
        kind: Kind,
        content: Content,
        payload: &[u8],
    ) -> Option<Signed> {
        self.sign_in(time_ms, (Lane::PLAIN, None), kind, content, payload)
    }

    /// Signs a message in the given lane. A broadcast with a `latest` key is not ordered with the
    /// rest of its lane.
    pub(super) fn sign_in(
        &mut self,
        time_ms: u64,
        (lane, latest): (Lane, Option<&str>),
        kind: Kind,
        content: Content,
        payload: &[u8],
    ) -> Option<Signed> {
        // A number that is drawn must be used, or it would leave a gap in the log.
        if payload.len() > MAX_PAYLOAD {
            return None;
        }
        let (sequence, place) = if matches!(kind, Kind::Beacon | Kind::Lookup) {
            self.sequence = self.sequence.saturating_add(1);
            (self.sequence, None)
        } else {
            let (number, place) = self.places.next(lane, time_ms, latest);
            (number, Some(place))
        };
        let draft = Draft {
            kind,
            content,
            epoch: self.epoch,
            sequence,
            time_ms,
            user: self.user,
            is_by_viewer: self.is_viewer && lane != Lane::PLAIN,
            lane,
            recipient: None,
            place,
            payload,
        };
        self.crypto.sign(&self.identity, &draft)
    }
}

#[cfg(test)]
mod tests {
    use easypeers_proto::crypto::envelope::Envelope;
    use easypeers_proto::crypto::place::Order;

    use super::*;

    #[test]
    fn a_broadcast_follows_the_last_one_of_its_lane() {
        let identity = Arc::new(Identity::from_seed(&[1; 32]));
        let mut signer = Signer::new(identity, 1, Box::new(Ed25519));
        let mut distance = |lane, kind| {
            let signed = signer.sign_in(1, (lane, None), kind, Content::Text, b"hello");
            let signed = signed.unwrap();
            Envelope::decode(&signed.bytes).unwrap().verify().unwrap();
            assert_eq!(signed.lane, lane);
            match signed.place?.order {
                Order::After(distance) => Some(distance),
                Order::Latest(_) => None,
            }
        };
        let channel = Lane(99);
        assert_eq!(distance(Lane::PLAIN, Kind::Broadcast), Some(0));
        assert_eq!(distance(channel, Kind::Broadcast), Some(0));
        assert_eq!(distance(Lane::PLAIN, Kind::Beacon), None);
        assert_eq!(distance(Lane::PLAIN, Kind::Manifest), Some(2));
        assert_eq!(distance(channel, Kind::Manifest), Some(2));
    }
}
