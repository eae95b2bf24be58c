//! Links, which are the connections between two peers. A WebRTC link has an ordered, reliable data
//! channel that is used as a byte stream, and an unreliable one for datagrams.
//!
//! A `Transport` creates session descriptions (SDP). The result is a `PendingOffer` or a
//! `PendingAnswer`, which waits for the remote peer and becomes an open `Link`. A link sends and
//! receives bytes, and reports when the remote peer stops responding.
//!
//! - `native` implements WebRTC links with the `webrtc` crate, and `browser` with
//!   `RTCPeerConnection`.
//! - `websocket` relays a link through a tracker when WebRTC fails.
//! - `carrier` is the common interface of WebRTC and WebSocket links.
//! - `framed` sends frames over a link for the driver, which is the peer's main event loop.
//!
//! Invariants:
//!
//! - A description contains all its ICE candidates (no trickle ICE). Descriptions from other peers
//!   are validated before the WebRTC stack parses them.
//! - Dropping a value closes what it owns: no socket, task or buffer outlives it.
//! - Buffers are bounded in both directions. A sender waits for room, and a slow reader applies
//!   backpressure. Browsers cannot apply backpressure, so a slow reader there loses the link.
//!
//! Sources: RFC 8831 (data channels), RFC 8839 (ICE in SDP), RFC 8841 (SCTP in SDP), RFC 8445
//! (ICE).

#[cfg(target_family = "wasm")]
mod browser;
pub(crate) mod carrier;
pub(crate) mod framed;
#[cfg(not(target_family = "wasm"))]
mod native;
mod state;
pub(crate) mod websocket;

#[cfg(not(target_family = "wasm"))]
use std::net::IpAddr;
use std::time::Duration;

use easypeers_proto::crypto::admission::Role;
use easypeers_proto::tracker::fallback::{Notice, Pause};

#[cfg(target_family = "wasm")]
use self::browser::Datagrams;
#[cfg(target_family = "wasm")]
pub(crate) use self::browser::has_webrtc;
#[cfg(not(target_family = "wasm"))]
use self::native::Datagrams;
#[cfg(not(target_family = "wasm"))]
pub(crate) use self::native::HEARD_WITHIN;
// Not part of the API.
#[cfg(target_family = "wasm")]
#[doc(hidden)]
pub use self::browser::{Link, LinkReceiver, LinkSender, PendingAnswer, PendingOffer, Transport};
#[cfg(not(target_family = "wasm"))]
#[doc(hidden)]
pub use self::native::{Link, LinkReceiver, LinkSender, PendingAnswer, PendingOffer, Transport};
pub use crate::model::{IceServer, LinkError, SdpError};
#[cfg(not(target_family = "wasm"))]
pub use crate::model::{ParsePortsError, UdpPorts};

/// Always `true`, because native peers have WebRTC built in.
#[cfg(not(target_family = "wasm"))]
pub(crate) const fn has_webrtc() -> bool {
    true
}

/// The largest data channel message that we send. Every implementation accepts 16 KiB (RFC 8831,
/// section 6.6).
const MAX_PIECE: usize = 16 * 1024;

/// A link on which nothing is acknowledged for this long is given up. After an outage of 10 s, SCTP
/// tries again 15 s after the last acknowledgement (RFC 9260, section 6.3.3).
pub(crate) const STALL_TIMEOUT: Duration = Duration::from_secs(20);

/// How long to wait for STUN servers. Once there is a relay candidate, gathering waits no longer
/// than this for servers that may be blocked.
const STUN_TIMEOUT: Duration = Duration::from_millis(300);

/// How long to gather more candidates after the first one. Without a limit, a server that does not
/// respond would delay the description by 10 s.
pub(crate) const GATHER_TIMEOUT: Duration = Duration::from_millis(1500);

/// The time to wait for a TURN server, if a request to the tracker took `request_time`. A request
/// takes two to four round trips, and TURN over TLS takes six through a proxy.
fn relay_patience(request_time: Duration) -> Duration {
    (4 * request_time).clamp(GATHER_TIMEOUT, 8 * GATHER_TIMEOUT)
}

/// The timeout for the first candidate, which may have to come from a TURN server.
const FIRST_CANDIDATE_TIMEOUT: Duration = Duration::from_secs(6);

/// The timeout for the data channel to open once both descriptions are known. A wrong fingerprint
/// causes no event, so only this timeout ends such an attempt.
const OPEN_TIMEOUT: Duration = Duration::from_secs(25);

/// The channel's name. Nothing depends on it.
const CHANNEL_LABEL: &str = "easypeers";

/// The SCTP stream id of the datagram channel. Ids 0 and 1 are avoided, because a channel that is
/// negotiated in-band, as in Easypeers 1, gets one of them.
const DATAGRAM_STREAM: u16 = 2;

/// How links are made.
#[doc(hidden)]
#[derive(Debug, Clone)]
pub struct LinkOptions {
    /// STUN and TURN servers.
    pub ice_servers: Vec<IceServer>,
    /// Whether to use relayed candidates only.
    pub relay_only: bool,
    /// Whether other peers may be on this host, so candidates on loopback addresses are worth a
    /// try.
    pub loopback: bool,
    /// Whether offers negotiate their data channel in-band (RFC 8832), as Easypeers 1 peers expect.
    /// Otherwise both descriptions declare the channel, which saves a round trip.
    pub announce_channel: bool,
    /// The local IP addresses to use. If this is empty, those of all interfaces are used.
    #[cfg(not(target_family = "wasm"))]
    pub bind: Vec<IpAddr>,
    /// Local UDP ports to use.
    #[cfg(not(target_family = "wasm"))]
    pub udp_ports: UdpPorts,
    /// The IP addresses to advertise in place of our local addresses of the same family.
    #[cfg(not(target_family = "wasm"))]
    pub public_addresses: Vec<IpAddr>,
    /// The largest message accepted from the remote peer, in bytes: 16,384, or 262,144 for
    /// Easypeers 1 peers.
    #[cfg(not(target_family = "wasm"))]
    pub max_message: u32,
}

/// What a link reports.
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LinkEvent {
    /// The next bytes of the stream from the other side.
    Data(Vec<u8>),
    /// The other side stopped answering. It may be gone.
    Suspect,
    /// The other side answers again.
    Recovered,
}

/// What a connection reports.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Incoming {
    /// The next bytes of the stream. They are empty if the event only shows that the remote peer is
    /// alive.
    Data(Vec<u8>),
    /// The other side has stopped answering the connection's own checks.
    Suspect,
    /// The other side answers the checks again.
    Recovered,
    /// A notice from the tracker that relays the connection, for example that it is throttled.
    Notice(Notice),
    /// The tracker that carries the connection asks for a pause of bulk data, or ends one.
    Pause(Pause),
    /// An encrypted record failed to decrypt or violated the protocol. The connection ends after
    /// this.
    Altered,
}

/// The result of exchanging session descriptions.
#[derive(Debug, Clone, Copy)]
struct Terms {
    role: Role,
    local_fingerprint: [u8; 32],
    remote_fingerprint: [u8; 32],
    /// Longest message that the other side accepts, in bytes.
    remote_max_message: usize,
}

#[cfg(not(target_family = "wasm"))]
impl Terms {
    /// Guesses whether the remote peer is a browser. Native peers advertise [`MAX_PIECE`] as their
    /// maximum message size, and browsers advertise more.
    const fn is_browser(&self) -> bool {
        self.remote_max_message > MAX_PIECE
    }
}
