//! Which protocol a request for a WebSocket asks for, and whether this tracker serves it.
//!
//! Only the last segment of the path counts. A proxy may keep a prefix, and PeerJS has a `path` option.

use super::peerjs::Login;
use crate::core::topics::Dialect;
use crate::session::state::TrackerState;
use crate::settings::Protocol;
use crate::settings::token::Grant;

/// The protocol that a request for a WebSocket asks for.
#[derive(Debug)]
pub(crate) enum Route {
    WebTorrent,
    Topics(Dialect),
    PeerJs(Login),
}

impl Route {
    pub(crate) fn of(path: &str, query: Option<&str>) -> Self {
        match path.trim_end_matches('/').rsplit('/').next() {
            Some("y-webrtc") => Self::Topics(Dialect::YWebrtc),
            Some("trystero") => Self::Topics(Dialect::Trystero),
            Some("peerjs") => query
                .and_then(Login::of)
                .map_or(Self::WebTorrent, Self::PeerJs),
            _ => Self::WebTorrent,
        }
    }

    pub(crate) fn protocol(&self) -> Protocol {
        match self {
            Self::WebTorrent => Protocol::WebTorrent,
            Self::Topics(dialect) => dialect.protocol(),
            Self::PeerJs(_) => Protocol::PeerJs,
        }
    }
}

impl TrackerState {
    /// Whether a client with this grant may use a protocol. The error tells the client why not.
    ///
    /// Allow lists and the infohashes of a token cannot restrict rooms that have no infohash. Where they
    /// apply, other protocols would be a way around them.
    pub(crate) fn serves(&self, protocol: Protocol, grant: &Grant) -> Result<(), &'static str> {
        let named = &self.settings.protocols;
        if !named.is_empty() && !named.contains(&protocol) {
            Err("this protocol is switched off here; the operator can add it to --protocols")
        } else if protocol == Protocol::WebTorrent {
            Ok(())
        } else if named.is_empty() && self.access().has_allow_list() {
            Err(
                "this tracker has an allow list; the operator can add this protocol with --protocols",
            )
        } else if !grant.covers_all() {
            Err(
                "your access token is for some infohashes only; ask the operator for one without any",
            )
        } else {
            Ok(())
        }
    }

    /// Whether a WebSocket may open. On the paths of topics, the client may still turn out to speak WebTorrent.
    pub(crate) fn opens(&self, route: &Route, grant: &Grant) -> Result<(), &'static str> {
        let served = self.serves(route.protocol(), grant);
        match route {
            Route::Topics(_) if self.serves(Protocol::WebTorrent, grant).is_ok() => Ok(()),
            _ => served,
        }
    }
}
