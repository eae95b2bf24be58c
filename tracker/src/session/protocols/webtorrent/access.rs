//! Access control for swarms, by the client's token and by the operator's allow and deny lists.

use std::sync::Arc;

use easypeers_proto::InfoHash;
use easypeers_proto::tracker::refusal::TOKEN_FOR_ANOTHER_ROOM;

use super::Session;
use super::reply::Target;
use crate::session::connection::Connection;
use crate::settings::access::Verdict;
use crate::telemetry::metrics::Refused;

impl Session {
    /// Whether the client's access token is for this swarm. If it is not, the client gets a
    /// failure.
    pub(super) fn is_granted(&self, connection: &Arc<Connection>, info_hash: InfoHash) -> bool {
        let is_granted = connection.grant().covers(&info_hash);
        if !is_granted {
            let text = TOKEN_FOR_ANOTHER_ROOM;
            let target = Target::announce(info_hash);
            self.state
                .refuse(connection, target, Refused::Token, text.into());
        }
        is_granted
    }

    /// After the access lists were reloaded, removes the client's peers from swarms that are no
    /// longer allowed.
    pub(super) fn remove_unserved(&self, connection: &Arc<Connection>) {
        let access = self.state.access();
        let peers = self.client.peers().iter();
        let unserved = peers.filter(|(info_hash, _)| access.verdict(info_hash) != Verdict::Served);
        for (info_hash, peer_id) in unserved {
            let _ = self.state.leave(info_hash, peer_id, connection);
            // An Easypeers client shows the refusal to its user, so it gets the failure at once.
            if connection.is_easypeers() {
                self.is_served(connection, *info_hash);
            }
        }
    }

    /// Whether the lists of the operator allow the swarm. If they do not, the client gets a
    /// failure.
    pub(super) fn is_served(&self, connection: &Arc<Connection>, info_hash: InfoHash) -> bool {
        let access = self.state.access();
        let (refused, text) = match access.verdict(&info_hash) {
            Verdict::Served => return true,
            Verdict::Denied("") => (Refused::Denied, "this infohash is not served here"),
            Verdict::Denied(message) => (Refused::Denied, message),
            Verdict::NotAllowed => (Refused::NotAllowed, "this infohash is not served here"),
        };
        self.state.refuse(
            connection,
            Target::announce(info_hash),
            refused,
            text.into(),
        );
        false
    }
}
