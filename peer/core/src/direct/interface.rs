//! What goes into the direct messages of a peer and what comes out of them.

use std::time::Duration;

use easypeers_proto::crypto::PublicKeys;
use easypeers_proto::wire::frame::Addition;
use easypeers_proto::{MessageId, PeerId};

use crate::mesh::{self, LinkId, Neighbor};

/// Names one of our messages. Later messages have higher tickets.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Ticket(pub(super) u64);

/// Too many of our messages wait for their receipts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("too many direct messages are waiting")]
#[non_exhaustive]
pub struct Busy;

/// The link to a neighbour.
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub struct Outlet {
    /// The neighbour, if it takes DIRECT frames.
    pub direct: Option<Neighbor>,
    /// Bytes of the stream that wait in the link's queue.
    pub queued: usize,
    /// Whether the link finds out by itself how much may be in flight, and keeps small messages from waiting for that.
    pub is_paced: bool,
    /// A tracker has paused bulk data on the link, so large messages make no progress in either direction.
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
#[non_exhaustive]
pub enum Outcome {
    /// The receiver has all of it for its application.
    Delivered {
        /// Most links that a part travelled along.
        hops: u8,
        /// From accepting it to the last acknowledgement.
        rtt: Duration,
    },
    /// There was no way to the receiver.
    Unreachable,
    /// No acknowledgement in time. It may have arrived.
    Timeout,
}

/// The content of a message that arrived.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Payload {
    /// Text.
    Text(String),
    /// Bytes.
    Binary(Vec<u8>),
}

impl Payload {
    /// Its bytes. For a text, its UTF-8.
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
#[non_exhaustive]
pub struct Delivery {
    /// Its id.
    pub id: MessageId,
    /// Its sender, proven by a signature or by the link.
    pub from: PeerId,
    /// 0 for a plain message. In any other stream its content is items.
    pub stream: u32,
    /// Its content.
    pub payload: Payload,
    /// Links that it travelled along.
    pub hops: u8,
    /// When it was sent, in milliseconds since 1970 by its sender's clock.
    pub time_ms: u64,
    /// Later messages of its sender no longer waited for it.
    pub is_late: bool,
    /// The sequence number of one of its parts.
    pub(crate) sequence: u64,
}

/// What direct messages want done or known.
#[derive(Debug)]
#[non_exhaustive]
pub enum Output {
    /// An input for the mesh.
    Mesh(mesh::Input),
    /// Send DIRECT or RECEIPT along a link. DIRECT frames must keep their order.
    Send(LinkId, Addition),
    /// A message for the application.
    Deliver(Delivery),
    /// One of our messages has ended.
    Finished(Ticket, Outcome),
    /// A message or an acknowledgement was refused.
    Rejected,
    /// A sealed message has shown the keys of its sender. Without them, an answer would have to ask the whole room first.
    #[doc(hidden)]
    Keys(PeerId, PublicKeys),
}
