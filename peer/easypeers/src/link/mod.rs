//! Links: one ordered, reliable WebRTC data channel between two peers, used as a byte stream, and one for datagrams.
//!
//! A `Transport` makes session descriptions: a `PendingOffer` or a `PendingAnswer`, which waits
//! for the other side and becomes an open `Link`. A link sends and receives bytes, and reports when
//! the other side stops answering. `native` uses the crate `webrtc`, `browser` the page's
//! `RTCPeerConnection`. `websocket` makes links through a tracker where WebRTC fails. `carrier` is
//! the interface over both kinds, and `framed` carries the driver's frames along it.
//!
//! Invariants:
//! - Descriptions are complete (no trickle). Those from other peers are checked before the WebRTC
//!   stack parses them.
//! - Dropping a value closes what it owns: no socket, task or buffer outlives it.
//! - Both directions are bounded. A sender waits. A reader that is too slow makes the other side
//!   wait; in a page, which cannot do that, it loses the link.
//!
//! Sources: RFC 8831 (data channels), RFC 8839 (ICE in SDP), RFC 8841 (SCTP in SDP), RFC 8445 (ICE).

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
// Not part of the API: the benchmark `link_cost` measures these.
#[cfg(target_family = "wasm")]
#[doc(hidden)]
pub use self::browser::{Link, LinkReceiver, LinkSender, PendingAnswer, PendingOffer, Transport};
#[cfg(not(target_family = "wasm"))]
#[doc(hidden)]
pub use self::native::{Link, LinkReceiver, LinkSender, PendingAnswer, PendingOffer, Transport};
pub use crate::model::{IceServer, LinkError, SdpError};
#[cfg(not(target_family = "wasm"))]
pub use crate::model::{ParsePortsError, UdpPorts};

/// Native peers bring their own WebRTC.
#[cfg(not(target_family = "wasm"))]
pub(crate) const fn has_webrtc() -> bool {
    true
}

/// Longest message sent. Every implementation takes 16 KiB (RFC 8831, section 6.6).
const MAX_PIECE: usize = 16 * 1024;

/// A link on which nothing is acknowledged for this long is given up. After an outage of 10 s, SCTP tries again
/// 15 s after the last acknowledgement (RFC 9260, section 6.3.3).
pub(crate) const STALL_TIMEOUT: Duration = Duration::from_secs(20);

/// A STUN server that answers does so within this time. With a relay, a description waits no longer for ways that are blocked.
const STUN_TIMEOUT: Duration = Duration::from_millis(300);

/// Time for more candidates after the first one. A server that does not answer would delay the description by 10 s.
pub(crate) const GATHER_TIMEOUT: Duration = Duration::from_millis(1500);

/// The time to wait for a TURN server, if a request to the tracker took `request_time`. A request takes
/// two to four round trips, and TURN over TLS takes six through a proxy.
fn relay_patience(request_time: Duration) -> Duration {
    (4 * request_time).clamp(GATHER_TIMEOUT, 8 * GATHER_TIMEOUT)
}

/// Time for the first candidate, which may have to come from a TURN server.
const FIRST_CANDIDATE_TIMEOUT: Duration = Duration::from_secs(6);

/// Time for the channel to open once both descriptions are known. A wrong fingerprint causes no
/// event, so only this deadline ends such an attempt.
const OPEN_TIMEOUT: Duration = Duration::from_secs(25);

/// The channel's name. Nothing depends on it.
const CHANNEL_LABEL: &str = "easypeers";

/// The SCTP stream of the channel for datagrams. One that is announced, as Easypeers 1 does, has stream 0 or 1.
const DATAGRAM_STREAM: u16 = 2;

/// How links are made.
#[doc(hidden)]
#[derive(Debug, Clone)]
pub struct LinkOptions {
    /// STUN and TURN servers.
    pub ice_servers: Vec<IceServer>,
    /// Whether to use relayed candidates only.
    pub relay_only: bool,
    /// Whether other peers may be on this host, so candidates on loopback addresses are worth a try.
    pub loopback: bool,
    /// Whether offers announce their channel on the connection (RFC 8832), as peers of Easypeers 1 expect.
    /// Without that, both descriptions name it, which saves a round trip.
    pub announce_channel: bool,
    /// Local addresses to use. Empty: those of every interface.
    #[cfg(not(target_family = "wasm"))]
    pub bind: Vec<IpAddr>,
    /// Local UDP ports to use.
    #[cfg(not(target_family = "wasm"))]
    pub udp_ports: UdpPorts,
    /// Addresses told to other peers in place of our own of the same family.
    #[cfg(not(target_family = "wasm"))]
    pub public_addresses: Vec<IpAddr>,
    /// Longest message taken from the other side, in bytes: 16,384, or 262,144 for peers of
    /// Easypeers 1.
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
    /// The next bytes of the stream. There are none if the other side has only shown that it is alive.
    Data(Vec<u8>),
    /// The other side has stopped answering the connection's own checks.
    Suspect,
    /// The other side answers the checks again.
    Recovered,
    /// The tracker that carries the connection has something to say about it.
    Notice(Notice),
    /// The tracker that carries the connection asks for a pause of bulk data, or ends one.
    Pause(Pause),
    /// A record did not decrypt or broke the rules. The connection ends after this.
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
    /// Native peers take messages as long as our pieces. Browsers take longer ones.
    const fn is_browser(&self) -> bool {
        self.remote_max_message > MAX_PIECE
    }
}
