//! Moves a client's entries in the swarms when a reload of the configuration has put its IP address
//! into another network.
//!
//! A client's *peers* are its own entries, one for each (info hash, peer id) that it has announced.
//!
//! With `--nearby`, a connection's *reach* is the network and provider whose peers it meets. The
//! reach is looked up by IP address in two reloadable files: `--nearby-networks` (named address
//! ranges) and `--nearby-database` (providers). Swarms index their peers by reach, and with
//! `--nearby only` each network has separate swarms. So the peers must leave before the reach
//! changes.

use std::sync::Arc;

use super::Session;
use crate::choices::Choices;
use crate::core::role::{Presence, Role};
use crate::core::swarms::Request;
use crate::session::connection::Connection;

impl Session {
    /// Takes the peers out of their swarms, changes the connection's reach, and adds the peers
    /// again. If the new swarm refuses a peer, the client learns why at its next announce.
    pub(super) fn relocate(&mut self, connection: &Arc<Connection>) {
        let state = Arc::clone(&self.state);
        let reach = state.reach_of(connection.visit().address());
        if reach == connection.reach() {
            return;
        }
        let mut moving = Vec::new();
        for &(info_hash, peer_id) in self.client.peers() {
            let left = state.swarms.leave(&info_hash, &peer_id, connection);
            if let Some(role) = left.ok().and_then(|left| left.role) {
                state.counts_changed(connection.key(info_hash));
                moving.push((info_hash, peer_id, role));
            }
        }
        connection.set_reach(reach);
        for (info_hash, peer_id, role) in moving {
            let request = Request {
                info_hash,
                peer_id,
                connection,
                presence: Presence {
                    complete: role == Role::Complete,
                    just_completed: false,
                },
                receivers: 0,
                elsewhere: None,
                now_ms: state.clock.now_ms(),
                known_only: false,
                dead: None,
            };
            state
                .swarms
                .announce(&request, &mut Choices, &mut Vec::new());
            // Only a connection's latest few ids in a swarm receive offers, and its older ids are
            // *spare*. The swarm forgot that mark when the peer left, so it has to be set again.
            if let Some(spare) = self.client.add_peer(info_hash, peer_id) {
                state.swarms.set_spare(&info_hash, &spare, connection, true);
            }
            state.counts_changed(connection.key(info_hash));
        }
    }
}
