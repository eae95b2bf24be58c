//! Validates STUN and TURN servers, and sorts them by how a native peer's WebRTC links reach them:
//! over UDP, or over a TCP or TLS stream.

use std::fmt;

use easypeers_proto::ice::{IceScheme, IceTransport};
use webrtc::peer_connection::RTCIceServer;

use super::{IceServer, LinkError};
use crate::model::TrackerUrl;
use crate::rt::warn_once;

/// Most TURN servers over TCP or TLS that a link tries. Each costs a connection where UDP is
/// blocked.
const MAX_STREAMS: usize = 8;

const ONE_PORT: &str =
    "TURN over UDP needs a port for each link: give a range, not one port, or use ?transport=tcp";

/// What a URL is used for.
enum Use {
    Stun,
    UdpRelay,
    StreamRelay(Box<StreamServer>),
}

/// A TURN server that is reached over TCP or TLS.
#[derive(Clone)]
pub(super) struct StreamServer {
    pub(super) url: String,
    /// The server's host and port as a `wss://` URL, because the code that chooses a proxy takes a
    /// tracker's URL.
    pub(super) host: TrackerUrl,
    pub(super) is_tls: bool,
    pub(super) username: String,
    pub(super) credential: String,
}

impl fmt::Debug for StreamServer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("StreamServer").field(&self.url).finish()
    }
}

impl IceServer {
    /// Checks that native links can use all URLs of this server.
    ///
    /// # Errors
    ///
    /// [`LinkError::IceServer`] for a URL that is malformed, a TURN server without user name or
    /// credential, and for TURN over DTLS and STUN over TLS, which are not supported.
    pub fn check(&self) -> Result<(), LinkError> {
        (self.urls.iter()).try_for_each(|url| self.use_of(url).map(drop))
    }

    fn use_of(&self, url: &str) -> Result<Use, LinkError> {
        let read = self.read_url(bare(url))?;
        let refuse = |reason| LinkError::ice_server(url, reason);
        let is_tls = match (read.scheme(), read.transport()) {
            (IceScheme::Stun, _) => return Ok(Use::Stun),
            (IceScheme::Turn, None | Some(IceTransport::Udp)) => return Ok(Use::UdpRelay),
            (IceScheme::Turn, Some(IceTransport::Tcp)) => false,
            (IceScheme::Turns, None | Some(IceTransport::Tcp)) => true,
            (IceScheme::Turns, _) => return Err(refuse("TURN over DTLS is not supported")),
            (IceScheme::Stuns, _) => return Err(refuse("STUN over TLS is not supported")),
        };
        let url = read.to_string();
        let (_, rest) = url.split_once(':').unwrap_or_default();
        let host = format!("wss://{}", rest.split('?').next().unwrap_or_default());
        Ok(Use::StreamRelay(Box::new(StreamServer {
            host: host.parse().map_err(|_| refuse("its host is not valid"))?,
            url,
            is_tls,
            username: self.username.clone().unwrap_or_default(),
            credential: self.credential.clone().unwrap_or_default(),
        })))
    }
}

/// The servers that links use.
#[derive(Clone, Default)]
pub(super) struct Usable {
    /// The servers that are reached over UDP, in the form that the WebRTC stack takes.
    pub(super) udp: Vec<RTCIceServer>,
    pub(super) streams: Vec<StreamServer>,
}

impl Usable {
    /// Selects the usable URLs, and warns once about those that are left out. TURN over UDP cannot
    /// be used if links share one port, because a TURN server identifies its UDP clients by address
    /// and port.
    pub(super) fn of(servers: &[IceServer], is_one_port: bool) -> Self {
        let mut usable = Self::default();
        for (server, url) in urls(servers) {
            let error = match server.use_of(url) {
                // No warning is needed if a server over TCP or TLS can relay instead.
                Ok(Use::UdpRelay) if is_one_port && has_streams(servers) => continue,
                Ok(Use::UdpRelay) if is_one_port => LinkError::ice_server(url, ONE_PORT),
                Ok(Use::Stun | Use::UdpRelay) => {
                    usable.udp.push(RTCIceServer {
                        urls: vec![bare(url).to_owned()],
                        username: server.username.clone().unwrap_or_default(),
                        credential: server.credential.clone().unwrap_or_default(),
                    });
                    continue;
                }
                Ok(Use::StreamRelay(stream)) if usable.streams.len() < MAX_STREAMS => {
                    usable.streams.push(*stream);
                    continue;
                }
                Ok(Use::StreamRelay(_)) => {
                    LinkError::ice_server(url, "there are too many servers over TCP and TLS")
                }
                Err(error) => error,
            };
            warn_once(format!("{error}; it is left out"));
        }
        usable
    }

    pub(super) fn drop_relays(&mut self) {
        let is_relay =
            |server: &RTCIceServer| server.urls.iter().any(|url| has_scheme(url, "turn:"));
        self.udp.retain(|server| !is_relay(server));
        self.streams.clear();
    }

    pub(super) fn has_udp_relay(&self) -> bool {
        let mut urls = self.udp.iter().flat_map(|server| &server.urls);
        urls.any(|url| has_scheme(url, "turn:"))
    }

    pub(super) fn has_relay(&self) -> bool {
        self.has_udp_relay() || !self.streams.is_empty()
    }
}

/// Checks the servers that a user names. URLs that are not supported are an error only if no other
/// URL is left.
pub(super) fn check_all(servers: &[IceServer]) -> Result<(), LinkError> {
    urls(servers).try_for_each(|(server, url)| server.read_url(bare(url)).map(drop))?;
    if urls(servers).any(|(server, url)| server.use_of(url).is_ok()) {
        return Ok(());
    }
    servers.iter().try_for_each(IceServer::check)
}

/// Checks that links that share one UDP port can use a TURN server, if there is any.
pub(super) fn check_one_port(servers: &[IceServer]) -> Result<(), LinkError> {
    match urls(servers).find(|(server, url)| matches!(server.use_of(url), Ok(Use::UdpRelay))) {
        Some((_, url)) if !has_streams(servers) => Err(LinkError::ice_server(url, ONE_PORT)),
        _ => Ok(()),
    }
}

fn has_streams(servers: &[IceServer]) -> bool {
    urls(servers).any(|(server, url)| matches!(server.use_of(url), Ok(Use::StreamRelay(_))))
}

fn urls(servers: &[IceServer]) -> impl Iterator<Item = (&IceServer, &String)> {
    (servers.iter()).flat_map(|server| server.urls.iter().map(move |url| (server, url)))
}

/// Removes the query from a STUN URL. Some server lists include one, although it has no meaning
/// there.
fn bare(url: &str) -> &str {
    match url.split_once('?') {
        Some((bare, _)) if has_scheme(url, "stun:") => bare,
        _ => url,
    }
}

fn has_scheme(url: &str, scheme: &str) -> bool {
    url.get(..scheme.len())
        .is_some_and(|start| start.eq_ignore_ascii_case(scheme))
}
