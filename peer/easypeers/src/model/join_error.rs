//! The error that is returned when a peer cannot be started, usually because of invalid options.
//!
//! *Compatibility mode* (the option `compat`) lets a peer connect to peers of Easypeers 1, the
//! older JavaScript library.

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
    /// A rate in `limits` is not finite, or is so low that nothing would get through.
    #[error("limits.{name} is {}; it must be a finite number of at least {}", decimal(*.value), decimal(*.least))]
    Limit {
        /// The field of [`Limits`](crate::Limits), such as `author.per_second`.
        name: &'static str,
        /// The value that was given.
        value: f32,
        /// The lowest value that is allowed.
        least: f32,
    },
    /// A tracker URL is invalid.
    #[error(transparent)]
    Tracker(#[from] TrackerUrlError),
    /// The name or the profile is too long.
    #[error(transparent)]
    Profile(#[from] super::app::AppError),
    /// The list of trackers is empty, so the peer could not find other peers.
    #[error("no tracker given")]
    NoTracker,
    /// The list of transports is empty.
    #[error("transports is empty; name \"webrtc\", \"websocket\" or both")]
    NoTransport,
    /// The password is empty.
    #[error(transparent)]
    Password(#[from] TopicError),
    /// A password was given in compatibility mode.
    #[error(
        "a password cannot be combined with compatibility mode, because peers of Easypeers 1 know no password"
    )]
    PasswordWithCompat,
    /// The option `key` is not a key, is damaged, or comes from a later version. The text says
    /// which.
    #[error("{0}")]
    BadKey(String),
    /// A key was given together with a password, or in compatibility mode.
    #[error("a key cannot be combined with {0}")]
    KeyWith(&'static str),
    /// [`Builder::login`](crate::Builder::login) has got no usable pass. The text says why.
    #[error("the pass function failed: {0}")]
    Pass(String),
    /// A pass was combined with an option that the pass replaces, or that would let in
    /// unauthenticated messages.
    #[error("a pass cannot be combined with the option {0}; remove that option")]
    PassWith(&'static str),
    /// The option `address` does not match the identity, which is allowed only in compatibility
    /// mode.
    #[error("the address {0} does not belong to this peer's keys")]
    ForeignAddress(PeerId),
    /// WebRTC could not be started, because of a problem with local IP addresses, ports or ICE
    /// servers.
    #[error(transparent)]
    Link(#[from] LinkError),
    /// [`Builder::spawn`](crate::Builder::spawn) could not start the peer's thread.
    #[cfg(not(target_family = "wasm"))]
    #[error("cannot start the thread of the peer: {0}")]
    Thread(std::io::Error),
    /// `host_timeout` is so short that a host might be replaced before it has stepped down.
    #[error("host_timeout is {} ms; it must be at least {} ms", .0.as_millis(), HOST_TIMEOUTS.start.as_millis())]
    HostTimeout(Duration),
    /// The topic is empty, and there is no password, key, pass or identifier. All programs whose
    /// topic is missing would meet in that room.
    #[error("the topic is empty; name the room")]
    EmptyTopic,
}

/// Writes a number with `serde_json`, because the standard library's code for that would add
/// kilobytes to the browser package.
fn decimal(number: f32) -> String {
    match serde_json::to_string(&number) {
        Ok(text) if number.is_finite() => text.trim_end_matches(".0").to_owned(),
        _ => "not finite".to_owned(),
    }
}
