//! QUIC (RFC 9000) next to a link's data channel, on the same path. SCTP halves its rate for every lost packet, and QUIC with
//! BBR does not. Only this folder names the crate `noq-proto`.
//!
//! A link has one connection at most, which either side may start. It ends without harm to the link.
//!
//! - `path`: the link's socket and TURN channel.
//! - `tls`: the certificates, which are those of the link.
//! - `connection`: packets and timers. `congestion`: how fast they go.
//! - `streams`: what a connection carries.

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

/// Time for a handshake, however much arrives.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

/// The first bytes of the connection id in a client's first packets. Several links may share a pair of addresses.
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

/// What a link needs for QUIC. Nothing of QUIC is taken in before [`listen`](Self::listen).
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

    /// The other side is admitted and speaks QUIC. `token` is the number that both sides have for this link.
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

    /// Waits until the path has shown that it is not narrow. QUIC gains nothing on a narrow one, and its first window would overrun it.
    pub(crate) fn wide(&self) -> impl Future<Output = ()> + use<> {
        let mut is_wide = self.quic.path.is_wide();
        async move { drop(is_wide.wait_for(|it| *it).await) }
    }

    /// Whether this is an Initial packet for this link: type, version, and a connection id with our tag.
    fn is_call(&self, datagram: &[u8]) -> bool {
        matches!(datagram, [0xc0..=0xcf, _, _, _, _, _, id @ ..] if id.starts_with(&self.tag))
    }

    /// Answers a call, or starts a connection, and waits until it is up. If both sides start one at once, that of the link's
    /// offerer stays.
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
