//! Exposes private parsers of the tracker to the fuzz targets in tests/fuzz.

use std::io;
use std::net::IpAddr;

use easypeers_proto::InfoHash;
use rustls::ServerConnection;
use tokio::io::AsyncRead;

use crate::cluster::placed::PlacedOffers;
use crate::cluster::signal::Signal;
use crate::core::outbox::Outbox;
use crate::net::proxy_header;
use crate::settings::token::accounts::{MembersQuery, Removal, User};

/// The receiving side of a TLS connection.
#[derive(Debug)]
pub struct Tls(Outbox);

impl Tls {
    pub fn new(connection: ServerConnection) -> Self {
        Self(Outbox::new(Some(connection), 0))
    }

    /// Calls [`Outbox::decrypt`].
    pub fn decrypt(&mut self, encrypted: &[u8], plain: &mut [u8]) -> io::Result<(usize, usize)> {
        self.0.decrypt(encrypted, plain)
    }
}

/// Reads the header of the PROXY protocol, and returns the client's IP address if it names one.
pub async fn proxy_header(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<Option<IpAddr>> {
    proxy_header::read(stream).await
}

/// Decodes a *signal*, which is a message between cluster nodes other than WebTorrent's offers and
/// answers.
///
/// Returns the signal encoded again, and the text that it would send to a topic's subscribers, if
/// any.
pub fn signal_frame(bytes: &[u8]) -> Option<(Vec<u8>, Option<String>)> {
    let (node, signal) = Signal::decode(bytes).ok()?;
    let relayed = match signal {
        Signal::Publish(dialect, text) => dialect.relayed(text, 1),
        _ => None,
    };
    Some((signal.encode(node).ok()?, relayed))
}

/// Decodes offers between cluster nodes, with or without the header that names their sender's
/// network. Returns them encoded again.
pub fn placed_offers(bytes: &[u8]) -> Option<Vec<u8>> {
    let (node, offers) = PlacedOffers::decode(bytes).ok()?;
    offers.encode(node).ok()
}

/// Parses a *removal*, the JWT that revokes a user's tokens, without checking its signature.
/// Returns its user, its room and its time in milliseconds.
pub fn removal(text: &str) -> Option<(String, Option<InfoHash>, u64)> {
    Removal::parse(text).map(|removal| (removal.user, removal.room, removal.issued_ms))
}

/// Parses a backend's request for the users of a room, without checking its signature. Returns its
/// room.
pub fn members_query(text: &str) -> Option<InfoHash> {
    MembersQuery::parse(text).map(|query| query.room)
}

/// Reads a user token without checking its signature. Returns its user, its room, its time in
/// milliseconds and its right to write.
pub fn user_token(text: &str) -> Option<(String, InfoHash, u64, bool)> {
    User::parse(text).map(|user| (user.id, user.room, user.issued_ms, user.can_write))
}
