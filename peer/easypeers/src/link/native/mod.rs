//! Implements WebRTC links outside browsers.
//!
//! It uses the `webrtc` crate, which the comments here call *the stack*. docs/internals/links.md
//! lists the stack's faults that this folder works around.
//!
//! - `webrtc` makes connections, `pending` exchanges their offers and answers, and `connection`
//!   wraps the stack's peer connection.
//! - `channel` and `datagrams` send and receive. `window` and `narrow` limit the bytes in flight.
//! - `runtime` gives the stack our own sockets: `socket`, `shared_port` and `udp`. `addresses` and
//!   `ports` choose where they bind.
//! - `server` sorts STUN and TURN servers, `streams` reaches TURN over TCP and TLS, and
//!   `permissions` limits TURN requests. `stun` parses the messages of both protocols.
//! - `intake` and `packets` drop hostile packets before the stack handles them.
//! - `cookie` shortens the DTLS handshake. `heartbeat` and `sctp_timers` let an idle link sleep.
//! - `quic` carries large transfers over the same network path.

mod addresses;
mod channel;
mod connection;
mod cookie;
mod datagrams;
mod heartbeat;
mod intake;
mod narrow;
mod packets;
mod pending;
mod permissions;
mod ports;
#[cfg(quic)]
pub(crate) mod quic;
mod runtime;
mod sctp_timers;
mod server;
mod shared_port;
mod socket;
mod streams;
mod stun;
#[cfg(test)]
mod tests;
mod udp;
mod webrtc;
mod window;

pub use self::channel::{Link, LinkReceiver, LinkSender};
pub(super) use self::datagrams::Datagrams;
pub(crate) use self::heartbeat::HEARD_WITHIN;
pub use self::pending::{PendingAnswer, PendingOffer};
pub use self::webrtc::Transport;

use super::{
    CHANNEL_LABEL, FIRST_CANDIDATE_TIMEOUT, GATHER_TIMEOUT, IceServer, LinkError, LinkEvent,
    LinkOptions, MAX_PIECE, OPEN_TIMEOUT, STALL_TIMEOUT, STUN_TIMEOUT, Terms, UdpPorts,
};

impl From<::webrtc::error::Error> for LinkError {
    fn from(error: ::webrtc::error::Error) -> Self {
        Self::Stack(error.to_string())
    }
}
