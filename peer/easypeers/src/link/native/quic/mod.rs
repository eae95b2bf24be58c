//! Runs QUIC (RFC 9000) beside the data channel of a WebRTC link, over the same network path.
//!
//! It speeds up large transfers, because SCTP halves its rate for every lost packet and QUIC with
//! BBR does not. No other folder uses the `noq-proto` crate.
//!
//! A link has at most one QUIC connection, which either side may start. The link survives when that
//! connection ends.
//!
//! - `path` sends and receives through the link's socket and TURN channel.
//! - `tls` authenticates both sides with the link's DTLS certificates.
//! - `connection` handles packets and timers, and `congestion` controls the sending rate.
//! - `streams` carries frames over the connection.

mod congestion;
mod connection;
mod path;
mod streams;
#[cfg(test)]
pub(super) mod tests;
mod tls;

use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use easypeers_proto::crypto::admission::Role;
use easypeers_proto::wire::stream::lanes::LaneError;
use noq_proto::ConnectionError;
use ring::digest::{SHA256, digest};
use tokio::sync::mpsc;
use webrtc::peer_connection::RTCCertificate;

use self::connection::Connection;
pub(super) use self::path::Path;
pub(crate) use self::streams::Streams;
use self::tls::Tls;
use super::Terms;
use crate::rt;

/// The timeout for the whole handshake. Incoming packets do not extend it.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

/// The prefix of the connection id in a client's first packets. It identifies the link, because
/// several links may share a pair of addresses.
type Tag = [u8; 8];

/// Why a connection ended or never came up.
#[derive(Debug, thiserror::Error)]
pub(crate) enum QuicError {
    #[error("the other side closed it")]
    Closed,
    #[error(transparent)]
    Lost(ConnectionError),
    #[error("no progress")]
    Stalled,
    #[error("it cannot be set up")]
    Setup,
    #[error(transparent)]
    Tls(#[from] rustls::Error),
    #[error("the other side ended a stream or allows too few")]
    Stream,
    #[error(transparent)]
    Lane(#[from] LaneError),
}

/// What a link needs to run QUIC. Incoming QUIC packets are ignored until [`listen`](Self::listen)
/// is called.
#[derive(Debug)]
pub(crate) struct Quic {
    path: Arc<Path>,
    tls: Tls,
    role: Role,
}

impl Quic {
    pub(super) const fn new(path: Arc<Path>, certificate: RTCCertificate, terms: &Terms) -> Self {
        Self {
            path,
            tls: Tls::new(certificate, terms.remote_fingerprint),
            role: terms.role,
        }
    }

    /// Starts to accept QUIC packets, once the neighbour has authenticated and said that it
    /// supports QUIC. `token` is a number that identifies this link at both ends.
    pub(crate) fn listen(self, token: u64) -> Listener {
        let hash = digest(&SHA256, &token.to_be_bytes());
        Listener {
            tag: hash.as_ref().first_chunk().copied().unwrap_or_default(),
            datagrams: self.path.listen(),
            quic: self,
        }
    }
}

/// The first packet of a connection that the other side starts.
#[derive(Debug)]
pub(crate) struct Call(BytesMut);

/// Starts and accepts the connections of one link.
#[derive(Debug)]
pub(crate) struct Listener {
    quic: Quic,
    tag: Tag,
    datagrams: mpsc::Receiver<BytesMut>,
}

impl Listener {
    /// Waits until the other side starts a connection.
    pub(crate) async fn called(&mut self) -> Call {
        while let Some(datagram) = self.datagrams.recv().await {
            if self.is_call(&datagram) {
                return Call(datagram);
            }
        }
        std::future::pending().await
    }

    /// Waits until the data channel has shown that the path's bandwidth is not very low (see
    /// `narrow`). QUIC gains nothing on such a path, and its initial window would overload it.
    pub(crate) fn wide(&self) -> impl Future<Output = ()> + use<> {
        let mut is_wide = self.quic.path.is_wide();
        async move { drop(is_wide.wait_for(|is_wide| *is_wide).await) }
    }

    /// Whether this is an Initial packet for this link: type, version, and a connection id with our
    /// tag.
    fn is_call(&self, datagram: &[u8]) -> bool {
        matches!(datagram, [0xc0..=0xcf, _, _, _, _, _, id @ ..] if id.starts_with(&self.tag))
    }

    /// Accepts the connection that `call` starts, or starts one if there is no call, and waits for
    /// the handshake. If both sides start one at once, the link's offerer wins.
    pub(crate) async fn connect(&mut self, call: Option<Call>) -> Result<Streams<'_>, QuicError> {
        let mut connection = match call {
            Some(call) => Connection::accept(self, call)?,
            None => Connection::start(self)?,
        };
        let handshake = async {
            while !connection.is_up() {
                let call = connection.turn(self).await?;
                if let Some(call) = call.filter(|_| self.quic.role == Role::Answerer)
                    && !connection.is_up()
                {
                    connection = Connection::accept(self, call)?;
                }
            }
            Ok(())
        };
        let done = rt::timeout(HANDSHAKE_TIMEOUT, handshake).await;
        done.unwrap_or(Err(QuicError::Stalled))?;
        Streams::open(self, connection)
    }
}
