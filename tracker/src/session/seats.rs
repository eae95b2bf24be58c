//! Gives each peer with a user token a *seat* in this node's roster, and lists the users of a room
//! for an application's backend.

use std::collections::BTreeSet;

use easypeers_proto::{InfoHash, PeerId};

use crate::cluster::signal::Signal;
use crate::cluster::state::lock;
use crate::session::connection::Connection;
use crate::session::state::TrackerState;
use crate::settings::token::accounts::User;

impl TrackerState {
    /// The ids of the room's users, without those that have been removed. It is `None` if this node
    /// cannot ask all nodes of its cluster.
    pub(crate) async fn users_in(&self, room: InfoHash) -> Option<BTreeSet<String>> {
        let mut users = match self.node() {
            Some(node) => self.members.ask_others(node, room).await?,
            None => Vec::new(),
        };
        users.extend(lock(&self.members.roster).users(room));
        let users = users.into_iter().map(|(id, issued_ms)| User {
            id,
            room,
            issued_ms,
            can_write: false,
        });
        let removals = self.removals.table();
        let admitted = users.filter(|user| removals.voiding(user).is_none());
        Some(admitted.map(|user| user.id).collect())
    }

    /// Gives a peer its seat, if its connection has a user token.
    pub(super) fn take_seat(&self, connection: &Connection, peer: PeerId) {
        if let Some(user) = connection.grant().user() {
            lock(&self.members.roster).on_announce(user, peer, connection.id());
        }
    }

    /// Ends the seat of a peer that says goodbye, also at nodes where it was connected before.
    pub(super) fn give_up_seat(&self, connection: &Connection, peer: PeerId) {
        let Some(user) = connection.grant().user() else {
            return;
        };
        lock(&self.members.roster).on_goodbye(user, peer);
        if let Some(node) = self.node() {
            node.signal_all(Signal::Goodbye(user.room, peer, &user.id));
        }
    }

    /// Keeps the seat of a peer that has left its swarm without a goodbye.
    pub(super) fn reserve_seat(&self, connection: &Connection, peer: PeerId) {
        let Some(user) = connection.grant().user() else {
            return;
        };
        if !lock(&self.members.roster).on_loss(user, peer, connection.id(), self.clock.now_ms()) {
            self.metrics.absent_users_dropped.inc();
        }
    }
}
