//! The types that go into and come out of [`Directs`](super::Directs).
//!
//! `Directs` sends messages to a single member, and receives them. A large message travels in
//! *parts*, which go to a neighbour in DIRECT frames, and to any other member *sealed* (end-to-end
//! encrypted) through the mesh. A *stream* is a sequence of messages that stay in order.

use std::time::Duration;

use easypeers_proto::crypto::PublicKeys;
use easypeers_proto::crypto::pass::UserMark;
use easypeers_proto::wire::frame::Frame;
use easypeers_proto::{MessageId, PeerId};

use crate::mesh::{self, LinkId, Neighbor};

/// Identifies one of our messages. Later messages have higher tickets.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Ticket(pub(super) u64);

/// Too many of our messages wait for their receipts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("too many direct messages are waiting")]
pub struct Busy;

/// The state of the link to a neighbour, as it concerns one stream of direct messages.
#[derive(Debug, Clone, Copy)]
pub struct Outlet {
    /// The neighbour, unless it runs Easypeers 1.
    pub direct: Option<Neighbor>,
    /// Bytes of the stream that wait in the link's queue.
    pub queued: usize,
    /// Whether the link does its own congestion control, and lets small messages bypass that
    /// control.
    pub is_paced: bool,
    /// A tracker has paused bulk data on the link, so large messages make no progress in either
    /// direction.
    pub(crate) is_paused: bool,
    /// Frames of the stream have not reached the neighbour yet.
    pub(crate) is_carrying: bool,
}

impl Outlet {
    /// `direct` is what [`Mesh::direct_neighbor`](crate::mesh::Mesh::direct_neighbor) returns.
    #[must_use]
    pub const fn new(direct: Option<Neighbor>, queued: usize) -> Self {
        Self {
            direct,
            queued,
            is_paced: false,
            is_paused: false,
            is_carrying: false,
        }
    }

    /// Sets [`is_paced`](Self::is_paced).
    #[must_use]
    pub const fn paced(self, is_paced: bool) -> Self {
        Self { is_paced, ..self }
    }
}

/// What became of one of our messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    /// The receiver has accepted the whole message for its application.
    Delivered {
        /// The highest number of links that any part has crossed.
        hops: u8,
        /// The time from the call that sent the message until the last acknowledgement.
        rtt: Duration,
    },
    /// No route to the receiver was found.
    Unreachable,
    /// No acknowledgement came in time. The message may still have arrived.
    Timeout,
}

/// The content of a message that arrived.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Payload {
    /// Text.
    Text(String),
    /// Bytes.
    Binary(Vec<u8>),
}

impl Payload {
    /// The content as bytes. A text is returned as UTF-8.
    #[must_use]
    pub fn as_bytes(&self) -> &[u8] {
        match self {
            Self::Text(text) => text.as_bytes(),
            Self::Binary(bytes) => bytes,
        }
    }
}

/// A message for the application.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Delivery {
    /// The id of the message.
    pub id: MessageId,
    /// The sender, authenticated by a signature or by the link.
    pub from: PeerId,
    /// The sender's run.
    pub(crate) epoch: u64,
    /// The stream, which is 0 for a plain message. In any other stream, the payload consists of
    /// items, which are the encoded messages of a channel or a request.
    pub stream: u32,
    /// The content.
    pub payload: Payload,
    /// The number of links that the message has crossed.
    pub hops: u8,
    /// When the message was sent, in milliseconds since 1970 by the sender's clock.
    pub time_ms: u64,
    /// The message is out of order, because the sender's later messages were already delivered
    /// after waiting for it in vain.
    pub is_late: bool,
    /// Which user has sent the message, in a room with passes.
    pub(crate) user: Option<UserMark>,
}

/// An action or an event for the owner of [`Directs`](super::Directs).
#[derive(Debug)]
pub enum Output {
    /// An input for the mesh.
    Mesh(mesh::Input),
    /// Send DIRECT or RECEIPT along a link. DIRECT frames must keep their order.
    Send(LinkId, Frame),
    /// A message for the application.
    Deliver(Delivery),
    /// One of our messages has been delivered or has failed.
    Finished(Ticket, Outcome),
    /// A message or an acknowledgement was refused.
    Rejected,
    /// The public keys of a sealed message's sender. Without them, a reply would first need a
    /// lookup in the whole room.
    Keys(PeerId, PublicKeys),
}
