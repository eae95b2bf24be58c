//! *Signals* are the frames between nodes that are not WebTorrent offers or answers. They serve
//! y-webrtc, Trystero, PeerJS, the store and the cluster itself.
//!
//! Signals use the same bus and the same ten bytes of header as the frames of
//! [`easypeers_proto::cluster`]. The numbers in brackets are sizes in bytes, and the last column is
//! the `kind`.
//!
//! ```text
//! frame   = version(1) kind(1) node(8) body
//! publish = text                        kinds 16 (y-webrtc) and 17 (Trystero)
//! recall  =                             18
//! claim   = id(32) token(32)            19
//! vote    = id(32) token(32)            20 (free) and 21 (taken)
//! seek    = id(32)                      22
//! here    = id(32)                      23
//! message = id(32) text                 24
//! changed = infohash(20) prefix(8)      25
//! removed =                             26
//! gone    = infohash(20) peer(20)       27
//! call    = number(8) infohash(20)*     28
//! reply   = number(8) infohash(20)*     29
//! evicted =                             30
//! who     = number(8) infohash(20)      31
//! users   = number(8) text              32
//! goodbye = infohash(20) peer(20) text  33
//! ```
//!
//! The *bus* is the publish-subscribe service of the engine.

use easypeers_proto::cluster::{FrameError, MAX_FRAME, NodeId, VERSION};
use easypeers_proto::tracker::hints::Prefix;
use easypeers_proto::{InfoHash, PeerId};

use crate::core::name::Name;
use crate::core::topics::Dialect;

/// The content of a signal. It goes to all nodes unless it is a reply or a `Message`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Signal<'a> {
    /// A client has published this message to a y-webrtc or Trystero topic.
    Publish(Dialect, &'a str),
    /// The sender has just connected to the engine, so its clients have missed messages. It asks
    /// the other nodes to repeat the messages with which their y-webrtc clients have introduced
    /// themselves.
    Recall,
    /// A client of the sender wants to register this PeerJS id. `token` is the hash of the client's
    /// secret, with which a client that reconnects gets its id back.
    Claim { id: Name, token: Name },
    /// The reply to a `Claim`, which says whether the id is free on the replying node.
    Vote {
        id: Name,
        token: Name,
        is_free: bool,
    },
    /// The sender has messages for this PeerJS id, and asks which node has that client.
    Seek(Name),
    /// The client with this PeerJS id is on the sender. This is the reply to a `Seek`, and is also
    /// sent to all nodes when a `Claim` has succeeded.
    Here(Name),
    /// A PeerJS message for the client with this id, in the form in which the client gets it.
    Message(Name, &'a str),
    /// A client of the sender has written to this document of the store.
    Changed(InfoHash, Prefix),
    /// The sender has appended to the log of removed users, so the other nodes should read it.
    Removed,
    /// The connection of this peer has ended without a goodbye, so the peer may have crashed.
    Gone(InfoHash, PeerId),
    /// The sender has found no peers of other nodes in Redis for these swarms, and asks whether
    /// that is right. The fields are the number of this request, and infohashes of 20 bytes each.
    RollCall([u8; 8], &'a [u8]),
    /// The reply to the roll call with this number: those of its swarms for which the sender has
    /// written counts of peers to Redis.
    RollReply([u8; 8], &'a [u8]),
    /// Redis has evicted a swarm's counts, so every node must write all its counts again.
    Evicted,
    /// A backend has asked the sender for the users of this room. The first field is the number of
    /// this request.
    WhoIsIn([u8; 8], InfoHash),
    /// The reply to the `WhoIsIn` with this number. It is a JSON array of pairs, each with a user's
    /// id and the time of that user's latest token in milliseconds.
    Users([u8; 8], &'a str),
    /// This peer, of the user with this id, has left the room with a goodbye.
    Goodbye(InfoHash, PeerId, &'a str),
}

impl<'a> Signal<'a> {
    /// Whether a frame has the header of a signal. Its body may still be malformed.
    pub(crate) fn is_one(bytes: &[u8]) -> bool {
        matches!(bytes, [VERSION, 16..=33, ..]) && bytes.len() <= MAX_FRAME
    }

    pub(crate) fn encode(&self, node: NodeId) -> Result<Vec<u8>, FrameError> {
        let seat;
        let (kind, first, second): (u8, &[u8], &[u8]) = match self {
            Self::Publish(Dialect::YWebrtc, text) => (16, &[], text.as_bytes()),
            Self::Publish(Dialect::Trystero, text) => (17, &[], text.as_bytes()),
            Self::Recall => (18, &[], &[]),
            Self::Claim { id, token } => (19, &id.0, &token.0),
            Self::Vote { id, token, is_free } => (21 - u8::from(*is_free), &id.0, &token.0),
            Self::Seek(id) => (22, &id.0, &[]),
            Self::Here(id) => (23, &id.0, &[]),
            Self::Message(id, text) => (24, &id.0, text.as_bytes()),
            Self::Changed(swarm, document) => (25, swarm.as_bytes(), document),
            Self::Removed => (26, &[], &[]),
            Self::Gone(swarm, peer) => (27, swarm.as_bytes(), peer.as_bytes()),
            Self::RollCall(number, swarms) => (28, number, swarms),
            Self::RollReply(number, swarms) => (29, number, swarms),
            Self::Evicted => (30, &[], &[]),
            Self::WhoIsIn(number, room) => (31, number, room.as_bytes()),
            Self::Users(number, users) => (32, number, users.as_bytes()),
            Self::Goodbye(room, peer, user) => {
                seat = [*room.as_bytes(), *peer.as_bytes()];
                (33, seat.as_flattened(), user.as_bytes())
            }
        };
        let bytes = [&[VERSION, kind], &node.to_bytes()[..], first, second].concat();
        match bytes.len() {
            ..=MAX_FRAME => Ok(bytes),
            _ => Err(FrameError::TooLarge),
        }
    }

    /// Returns the node that has sent a signal, and its content.
    pub(crate) fn decode(bytes: &'a [u8]) -> Result<(NodeId, Self), FrameError> {
        Self::read(bytes).ok_or(FrameError::Malformed)
    }

    fn read(bytes: &'a [u8]) -> Option<(NodeId, Self)> {
        let ([VERSION, kind, node @ ..], body) = bytes.split_first_chunk::<10>()? else {
            return None;
        };
        let text = |bytes| str::from_utf8(bytes).ok();
        let name = |bytes: &[u8]| bytes.try_into().ok().map(Name);
        let (first, second) = body.split_at(body.len().min(32));
        let signal = match kind {
            16 => Self::Publish(Dialect::YWebrtc, text(body)?),
            17 => Self::Publish(Dialect::Trystero, text(body)?),
            18 if body.is_empty() => Self::Recall,
            19 => Self::Claim {
                id: name(first)?,
                token: name(second)?,
            },
            20 | 21 => Self::Vote {
                id: name(first)?,
                token: name(second)?,
                is_free: *kind == 20,
            },
            22 => Self::Seek(name(body)?),
            23 => Self::Here(name(body)?),
            24 => Self::Message(name(first)?, text(second)?),
            25 => {
                let (swarm, document) = body.split_first_chunk::<20>()?;
                Self::Changed((*swarm).into(), document.try_into().ok()?)
            }
            26 if body.is_empty() => Self::Removed,
            27 => {
                let (swarm, peer) = body.split_first_chunk::<20>()?;
                Self::Gone((*swarm).into(), PeerId::new(peer.try_into().ok()?))
            }
            28 | 29 => match body.split_first_chunk()? {
                (_, swarms) if !swarms.len().is_multiple_of(20) => return None,
                (number, swarms) if *kind == 28 => Self::RollCall(*number, swarms),
                (number, swarms) => Self::RollReply(*number, swarms),
            },
            30 if body.is_empty() => Self::Evicted,
            31 => {
                let (number, room) = body.split_first_chunk()?;
                Self::WhoIsIn(*number, InfoHash::new(room.try_into().ok()?))
            }
            32 => {
                let (number, users) = body.split_first_chunk()?;
                Self::Users(*number, text(users)?)
            }
            33 => {
                let (room, rest) = body.split_first_chunk()?;
                let (peer, user) = rest.split_first_chunk()?;
                Self::Goodbye(InfoHash::new(*room), PeerId::new(*peer), text(user)?)
            }
            _ => return None,
        };
        Some((NodeId::from_bytes(node)?, signal))
    }
}

#[cfg(test)]
mod tests {
    use easypeers_proto::cluster::FrameKind;
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn the_bytes_of_each_kind_stay_as_they_are() {
        let (id, token) = (Name([0xaa; 32]), Name([0xbb; 32]));
        let (a, b) = ("aa".repeat(32), "bb".repeat(32));
        let vote = |is_free| Signal::Vote { id, token, is_free };
        for (signal, kind, body) in [
            (Signal::Publish(Dialect::YWebrtc, "{}"), 16, "7b7d"),
            (Signal::Publish(Dialect::Trystero, "{}"), 17, "7b7d"),
            (Signal::Recall, 18, ""),
            (Signal::Removed, 26, ""),
            (
                Signal::RollCall([0xaa; 8], &[0xaa; 40]),
                28,
                &"aa".repeat(48),
            ),
            (Signal::RollReply([0xaa; 8], &[]), 29, &"aa".repeat(8)),
            (
                Signal::RollReply([0xaa; 8], &[0xaa; 20]),
                29,
                &"aa".repeat(28),
            ),
            (Signal::Evicted, 30, ""),
            (
                Signal::WhoIsIn([0xaa; 8], [0xaa; 20].into()),
                31,
                &"aa".repeat(28),
            ),
            (Signal::Users([0xaa; 8], "[]"), 32, "aaaaaaaaaaaaaaaa5b5d"),
            (
                Signal::Goodbye([0xaa; 20].into(), [0xbb; 20].into(), "7"),
                33,
                &format!("{}{}37", &a[..40], &b[..40]),
            ),
            (Signal::Claim { id, token }, 19, &format!("{a}{b}")),
            (vote(true), 20, &format!("{a}{b}")),
            (vote(false), 21, &format!("{a}{b}")),
            (Signal::Seek(id), 22, &a),
            (Signal::Here(id), 23, &a),
            (Signal::Message(id, "{}"), 24, &format!("{a}7b7d")),
            (
                Signal::Changed([0xaa; 20].into(), [0xaa; 8]),
                25,
                &"aa".repeat(28),
            ),
            (
                Signal::Gone([0xaa; 20].into(), [0xaa; 20].into()),
                27,
                &"aa".repeat(40),
            ),
        ] {
            let node = NodeId::new(7);
            let bytes = signal.encode(node).unwrap();
            let expected = format!("01{kind:02x}0000000000000007{body}");
            assert_eq!(hex::encode(&bytes), expected);
            assert_eq!(Signal::decode(&bytes), Ok((node, signal)));
            assert!(Signal::is_one(&bytes));
            assert_eq!(FrameKind::of(&bytes), Err(FrameError::Kind(kind)));
        }
    }

    proptest! {
        #[test]
        fn what_is_decoded_has_one_encoding(kind in 15..35_u8, rest in vec(0..130_u8, 0..80)) {
            let bytes = [&[VERSION, kind], &rest[..]].concat();
            if let Ok((node, signal)) = Signal::decode(&bytes) {
                prop_assert_eq!(signal.encode(node), Ok(bytes.clone()));
            }
        }
    }
}
