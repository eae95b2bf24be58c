//! The public error type for links.

use std::io;
use std::net::IpAddr;

pub use easypeers_proto::wire::sdp::SdpError;

/// Why a link was not made or has failed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum LinkError {
    /// A STUN or TURN server that links cannot use.
    #[error("ICE server {url:?}: {reason}")]
    IceServer {
        /// The server's URL as given.
        url: String,
        /// What is wrong with it.
        reason: &'static str,
    },
    /// None of the requested UDP ports is free.
    #[error("no UDP port to use on {address}")]
    Port {
        /// The local address.
        address: IpAddr,
        /// What the system said.
        source: io::Error,
    },
    /// A requested address does not belong to this host.
    #[error("cannot use the address {address}")]
    Address {
        /// The address.
        address: IpAddr,
        /// What the system said.
        source: io::Error,
    },
    /// This host has no network address that can be used.
    #[error("no network address to use")]
    NoAddress,
    /// This process may open no more files, and each socket is one.
    #[error(
        "this process has reached its limit of {limit} open files: raise it with ulimit -n, or LimitNOFILE= in a systemd unit"
    )]
    OpenFiles {
        /// How many file descriptors it may have.
        limit: u64,
    },
    /// The option `relay_only` is set, but there is no TURN server.
    #[error("links through a relay only, but no TURN server given")]
    NoRelay,
    /// The other side's session description is refused.
    #[error("session description refused: {0}")]
    Sdp(#[from] SdpError),
    /// No ICE candidate was found, for example because only relayed candidates may be used.
    #[error("no ICE candidate found: there is no network, or no TURN server took the credential")]
    NoCandidate,
    /// The other side did not open the data channel in time.
    #[error("channel did not open in time")]
    Timeout,
    /// ICE or DTLS failed.
    #[error("connection failed")]
    Failed,
    /// The other side opened an unordered or unreliable channel, or a second one.
    #[error("other side opened a channel of the wrong kind")]
    Channel,
    /// Only WebRTC is allowed, and there is none, as in a worker.
    #[error("there is no WebRTC here; add \"websocket\" to the transports")]
    NoWebRtc,
    /// The browser tab holds too many connections. Chromium allows 500, including closed ones that
    /// are not yet garbage collected.
    #[error("the browser allows this page no more WebRTC connections: reload it")]
    TooManyConnections,
    /// The link is closed.
    #[error("link is closed")]
    Closed,
    /// The WebRTC implementation has reported this error.
    #[error("webrtc: {0}")]
    Stack(String),
}
