//! Why a peer cannot join.

use std::time::Duration;

use easypeers_core::peer::HOST_TIMEOUTS;
use easypeers_proto::PeerId;
use easypeers_proto::crypto::topic::TopicError;

use super::link_error::LinkError;
use super::max_peers::{MAX_MAX_PEERS, MIN_MAX_PEERS};
use super::tracker_url::TrackerUrlError;

/// Why a peer could not be started.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum JoinError {
    /// `max_peers` is out of range.
    #[error("max_peers is {0}; it must be from {MIN_MAX_PEERS} to {MAX_MAX_PEERS}")]
    MaxPeers(usize),
    /// A rate in `limits` that lets nothing pass.
    #[error("limits.{name} is {value}; it must be a finite number of at least {least}")]
    Limit {
        /// The field of [`Limits`](crate::Limits), such as `author.per_second`.
        name: &'static str,
        /// The value that was given.
        value: f32,
        /// The lowest that is allowed.
        least: f32,
    },
    /// Text that is not the address of a tracker.
    #[error(transparent)]
    Tracker(#[from] TrackerUrlError),
    /// The name or the profile is too long.
    #[error(transparent)]
    Profile(#[from] super::app::AppError),
    /// Without a tracker the peer would meet nobody.
    #[error("no tracker given")]
    NoTracker,
    /// The list of transports is empty.
    #[error("transports is empty; name \"webrtc\", \"websocket\" or both")]
    NoTransport,
    /// The password is empty.
    #[error(transparent)]
    Password(#[from] TopicError),
    /// A password in compatibility mode.
    #[error(
        "a password cannot be combined with compatibility mode, because peers of Easypeers 1 know no password"
    )]
    PasswordWithCompat,
    /// The key is none, is damaged or is of a later version. The text says which.
    #[error("{0}")]
    BadKey(String),
    /// A key together with a password, or in compatibility mode.
    #[error("a key cannot be combined with {0}")]
    KeyWith(&'static str),
    /// [`Builder::login`](crate::Builder::login) has got no usable pass. The text says why.
    #[error("the pass function failed: {0}")]
    Pass(String),
    /// A pass together with an option whose place it takes, or that would let unproven messages in.
    #[error("a pass cannot be combined with the option {0}; remove that option")]
    PassWith(&'static str),
    /// An address that is not that of the identity's keys, outside compatibility mode.
    #[error("the address {0} does not belong to this peer's keys")]
    ForeignAddress(PeerId),
    /// WebRTC could not be started: addresses, ports or ICE servers.
    #[error(transparent)]
    Link(#[from] LinkError),
    /// [`Builder::spawn`](crate::Builder::spawn) could not start the peer's thread.
    #[cfg(not(target_family = "wasm"))]
    #[error("cannot start the thread of the peer: {0}")]
    Thread(std::io::Error),
    /// `host_timeout` is so short that a host might be replaced before it has stepped down.
    #[error("host_timeout is {} ms; it must be at least {} ms", .0.as_millis(), HOST_TIMEOUTS.start.as_millis())]
    HostTimeout(Duration),
}
