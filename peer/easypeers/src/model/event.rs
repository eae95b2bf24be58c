//! The events that a peer reports to the application, and the types in them: messages, the
//! connection status and delivery receipts.
//!
//! *Easypeers 1* is the older JavaScript library.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use easypeers_proto::crypto::pass::User;
use easypeers_proto::{MessageId, PeerId};
use serde::Serialize;

use super::app::{ChannelBatch, Member};
use crate::files::FileOffer;

/// Largest message, in bytes. Broadcasts above 16 KiB and direct messages above 48 KiB travel in
/// parts.
pub const MAX_MESSAGE: usize = 16 << 20;

/// The content of a message: text, or bytes of any kind.
#[derive(Clone, PartialEq, Eq)]
pub enum Data {
    /// UTF-8 text.
    Text(Arc<str>),
    /// Bytes.
    Binary(Arc<[u8]>),
}

impl Data {
    /// The bytes. For a text, its UTF-8.
    #[must_use]
    pub fn as_bytes(&self) -> &[u8] {
        match self {
            Self::Text(text) => text.as_bytes(),
            Self::Binary(bytes) => bytes,
        }
    }

    /// The text, if it is one.
    #[must_use]
    pub fn as_text(&self) -> Option<&str> {
        match self {
            Self::Text(text) => Some(text),
            Self::Binary(_) => None,
        }
    }
}

impl fmt::Debug for Data {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Text(text) => write!(f, "Text({} bytes)", text.len()),
            Self::Binary(bytes) => write!(f, "Binary({} bytes)", bytes.len()),
        }
    }
}

impl From<&str> for Data {
    fn from(text: &str) -> Self {
        Self::Text(text.into())
    }
}

impl From<String> for Data {
    fn from(text: String) -> Self {
        Self::Text(text.into())
    }
}

impl From<&[u8]> for Data {
    fn from(bytes: &[u8]) -> Self {
        Self::Binary(bytes.into())
    }
}

impl From<Vec<u8>> for Data {
    fn from(bytes: Vec<u8>) -> Self {
        Self::Binary(bytes.into())
    }
}

/// A message that arrived.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Message {
    /// The id of the message, which is the same for every receiver.
    pub id: MessageId,
    /// The author, which is authenticated if `verified` is true.
    pub from: PeerId,
    /// The authenticated user that has sent the message, in a room with passes (see
    /// `Builder::login`).
    pub user: Option<User>,
    /// The content.
    pub data: Data,
    /// Whether the message was sent to this peer alone, with end-to-end encryption. If `verified`
    /// is `false`, a neighbour of Easypeers 1 has sent it, and this is only that neighbour's claim.
    pub direct: bool,
    /// Whether `from` is authenticated, by a signature or by the link on which the message arrived.
    ///
    /// This is `false` only for messages of Easypeers 1, which anyone may have written. They are
    /// delivered only with `Options::compat` or `Options::accept_bridged`.
    pub verified: bool,
    /// How many links it travelled along; 1 from a neighbour.
    pub hops: u32,
    /// When the message was sent, in milliseconds since 1970 by its author's clock. A message of
    /// Easypeers 1 has no timestamp, so it gets the time of its arrival.
    pub time_ms: u64,
    /// Whether a direct message is out of order. It was missing for too long, so a later message of
    /// its author was delivered first.
    pub late: bool,
}

/// How well a peer is connected to its room.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum State {
    /// No link yet; the peer is trying.
    Connecting,
    /// The peer has enough links: half of `max_peers`, or one to every other peer.
    Joined,
    /// The peer has links, but there is a problem: too few links, no tracker, a wrong clock, or
    /// members that are out of reach.
    Degraded,
    /// No link and no tracker.
    Offline,
}

impl State {
    /// The state in one word: `connecting`, `joined`, `degraded`, `offline`.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Connecting => "connecting",
            Self::Joined => "joined",
            Self::Degraded => "degraded",
            Self::Offline => "offline",
        }
    }
}

impl fmt::Display for State {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// A [`State`] and the reason for it. Serde writes it in the same form as the JavaScript API.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Status {
    /// The state.
    pub state: State,
    /// Why, in words:
    /// `2 of 6 links, no tracker reached: ws://localhost:3000: connection refused, retrying in 8 s`.
    pub reason: String,
    /// The main point of `reason` as a stable code for programs. Later versions may add codes.
    ///
    /// | | |
    /// | --- | --- |
    /// | all is well | `connected`, `alone` |
    /// | under way | `connecting` to a tracker, `linking` to the others, `few_links` |
    /// | trackers | `no_tracker`, `tracker_refused`, `token_failed`, `identity_in_use` |
    /// | links | `password_mismatch`, `other_version`, `link_failed`, `no_network` |
    /// | passes | `pass_failed`, `removed` |
    /// | this peer | `wrong_clock`, `closed` |
    pub code: &'static str,
    /// Number of links that are up.
    pub links: usize,
    /// Number of trackers that are connected.
    pub trackers: usize,
}

/// Something that has happened in the room. Later versions may add variants.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Event {
    /// A link to this peer is up.
    Connect(PeerId),
    /// The link to this peer is gone.
    Disconnect(PeerId),
    /// A message arrived.
    Message(Message),
    /// The state or its reason changed.
    State(Status),
    /// At least this many events or messages were lost, because the application was too slow or no
    /// neighbour had them any more. If the number is unknown, it is 1.
    Lagged(u64),
    /// A member is in the room. It has either just joined, or was there before this peer.
    Join(Member),
    /// A member has changed its name or profile.
    Update(Member),
    /// A member has left, is cut off or is blocked.
    Leave(Member),
    /// A member offers a file. Dropping the offer rejects it.
    File(FileOffer),
    /// This member is the host now. It may be this peer.
    Host(PeerId),
    /// Messages of a channel. Only the streams of channels get this event.
    #[doc(hidden)]
    Channel(ChannelBatch),
    /// [`Easypeers::is_host`](crate::Easypeers::is_host) has changed. Unlike [`Host`](Self::Host),
    /// this also reports that this peer has lost the role while it knows no successor, for example
    /// after a sleep.
    Role {
        /// Whether this peer is the host now.
        is_host: bool,
    },
}

/// What became of a direct message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Receipt {
    /// The receiver has decrypted the message and acknowledged it.
    Delivered {
        /// How many links it travelled along.
        hops: u32,
        /// The round-trip time from sending the message to its acknowledgement.
        rtt: Duration,
    },
    /// No member with this address can be reached.
    Unreachable,
    /// No acknowledgement has arrived in time. The message itself may have arrived.
    Timeout,
    /// The message was handed to a neighbour of Easypeers 1, which sends no acknowledgements.
    Sent,
}

impl Receipt {
    /// The result in one word: `delivered`, `unreachable`, `timeout`, `sent`.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Delivered { .. } => "delivered",
            Self::Unreachable => "unreachable",
            Self::Timeout => "timeout",
            Self::Sent => "sent",
        }
    }
}
