//! `SendError`, the error for sending a message and for most other calls on a running peer.

use easypeers_proto::wire::v1::MAX_TEXT;
use easypeers_proto::{MessageId, PeerId};

use super::keep_error::KeepError;

/// Why a message was not sent, or a setting not changed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SendError {
    /// `Easypeers::close` was called.
    #[error("the peer is closed")]
    Closed,
    /// Larger than [`MAX_MESSAGE`](super::MAX_MESSAGE).
    #[error("message of {0} bytes is larger than 16 MiB")]
    TooLong(usize),
    /// The receiver is this peer itself.
    #[error("a message to this peer itself cannot be sent")]
    ToSelf,
    /// No connection to another peer has opened in time. The text says why.
    #[error("no link to any peer: {0}")]
    NotConnected(String),
    /// The application sends faster than [`Limits::author`](crate::Limits) allows, and 64 MiB of
    /// broadcasts are already waiting. Each broadcast counts as at least 1 KiB.
    #[error("sending faster than the swarm takes")]
    TooFast,
    /// The receiver runs Easypeers 1, the older JavaScript library, which accepts only short texts.
    #[error("a peer of Easypeers 1 takes only text of at most {MAX_TEXT} bytes")]
    NotForV1,
    /// The address does not match this peer's identity, which is allowed only in compatibility mode
    /// (the option `compat`).
    #[error("the address {0} does not belong to this peer's keys")]
    ForeignAddress(PeerId),
    /// The peer has logged in with a pass, which is valid for one room only.
    #[error("a pass is for one room; close this peer, and log in to the other room")]
    BoundToRoom,
    /// Too many messages or commands are waiting already: more than 64 MiB, for broadcasts.
    #[error("too many messages are waiting to be sent")]
    Busy,
    /// No other peer has received these broadcasts, and none of them has made progress for 15 s.
    #[error("no other peer has received {} of the messages", .0.len())]
    NotReceived(Vec<MessageId>),
    /// The tracker refuses to load a persistent state from its store. [`KeepError::code`] says why.
    #[error(transparent)]
    StoreRefused(Box<KeepError>),
}
