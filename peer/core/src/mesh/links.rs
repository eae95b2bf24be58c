//! The methods with which the rest of the peer finds its neighbours, pings them, and checks whether
//! they and their links are alive.

use std::time::Duration;

use easypeers_proto::PeerId;
use easypeers_proto::crypto::PublicKeys;
use easypeers_proto::wire::frame::Prefix;

use super::{LinkId, Mesh, Neighbor};
use crate::broadcast;
use crate::stretch::Lateness;
use crate::time::{Mono, Now};

/// A neighbour that accepts datagrams.
#[derive(Debug, Clone, Copy)]
pub struct Near {
    /// The link to the neighbour.
    pub link: LinkId,
    /// The neighbour's peer address.
    pub peer: PeerId,
    /// The round trip, or zero if it is not known.
    pub rtt: Duration,
}

impl Mesh {
    /// Notes that the neighbour closes this link but stays in the room, so that paths through it
    /// remain valid. In a sparse mesh, that may still split the room.
    pub(crate) fn note_exchange(&mut self, now: Now, link: LinkId) {
        let is_replaced = !self.neighbors.is_sparse();
        self.broadcast_input(now, broadcast::Input::LinkLeaving { link, is_replaced });
    }

    /// How late this peer's timers have run recently.
    pub(crate) const fn lateness(&self) -> &Lateness {
        &self.neighbors.late
    }

    /// Whether this peer's timers run so late that it counts as overloaded.
    pub(crate) fn is_overloaded(&self, now: Mono) -> bool {
        self.neighbors.is_overloaded(now)
    }

    /// Sends a PING to a member, if it is a neighbour. Returns how long its answer may take.
    pub(crate) fn ping_member(&mut self, now: Now, member: PeerId) -> Option<Duration> {
        let timeout = self.neighbors.ping_member(now, member);
        self.route_neighbors(now);
        timeout
    }

    /// Sends a PING to every neighbour. See [`answered_at`](Self::answered_at).
    pub(crate) fn ping_all(&mut self, now: Now) {
        self.neighbors.ping_all(now);
        self.route_neighbors(now);
    }

    /// When the last [`ping_all`](Self::ping_all) that a neighbour has answered was sent.
    pub(crate) const fn answered_at(&self) -> Mono {
        self.neighbors.answered_at
    }

    /// The link to a neighbour, and when something last arrived on it.
    pub(crate) fn last_heard_from(&self, member: PeerId) -> Option<(LinkId, Mono)> {
        let id = self.neighbors.link_to(member)?;
        Some((id, self.neighbors.get(id)?.last_heard()))
    }

    /// When something last arrived from a neighbour that is a member.
    pub(crate) fn last_heard_from_member(&self) -> Option<Mono> {
        let links = self.neighbors.mesh_links();
        links.map(|(_, link)| link.last_heard()).max()
    }

    pub(crate) fn median_round_trip(&self) -> Duration {
        self.neighbors.median_round_trip()
    }

    /// Whether a neighbour has left a probe unanswered for more than two round trips.
    pub(crate) fn is_unresponsive(&self, now: Mono, link: LinkId) -> bool {
        self.neighbors.is_unresponsive(now, link)
    }

    /// Makes the driver start to connect a replacement for this link. Returns `false` if the link
    /// cannot be replaced.
    pub(crate) fn doubt(&mut self, link: LinkId) -> bool {
        self.neighbors.doubt(link)
    }

    /// How long the link to a neighbour had been up when something last arrived on it.
    pub(crate) fn age_when_last_heard(&self, member: PeerId) -> Option<Duration> {
        let link = self.neighbors.get(self.neighbors.link_to(member)?)?;
        Some(link.last_heard().saturating_sub(link.up_since()?))
    }

    /// Returns the root of the broadcast tree, if this peer has lost every path to it since the
    /// last call.
    pub(crate) const fn take_lost_root(&mut self) -> Option<Prefix> {
        self.broadcast.tree.take_lost_root()
    }

    /// Notes that the room may be partitioned. A new neighbour that has heard the same earlier
    /// beacons (heartbeats of the mesh) may then still be in another part, so its link is not
    /// closed as useless.
    pub(crate) const fn note_possible_partition(&mut self, now: Now) {
        self.topology.note_possible_partition(now);
    }

    /// Notes that this link may be the only one to another part of the room.
    pub(crate) fn note_bridge(&mut self, link: LinkId) {
        if self.has_link(link) {
            self.topology.note_bridge(link);
        }
    }

    pub(crate) fn learn_keys(&mut self, now: Mono, peer: PeerId, keys: PublicKeys) {
        self.routing.learn_keys(now, peer, keys);
    }

    /// Notes that this peer has just woken from a sleep, so that its late timers are not mistaken
    /// for overload. Only a sleep that `is_long` resets the measurements, because a short one may
    /// be a sign of overload.
    pub(crate) fn on_wake(&mut self, now: Mono, is_long: bool) {
        self.neighbors.late.on_wake(now, is_long);
    }

    /// This member, if it is a neighbour.
    #[must_use]
    pub(crate) fn direct_neighbor(&self, peer: PeerId) -> Option<Neighbor> {
        self.member_at(self.neighbors.link_to(peer)?)
    }

    /// The neighbours that are members, as opposed to peers of Easypeers 1.
    #[must_use]
    pub(crate) fn member_neighbors(&self) -> Vec<Neighbor> {
        let links = self.neighbors.mesh_links();
        links.filter_map(|(id, _)| self.member_at(id)).collect()
    }

    /// Whether any neighbour is a member.
    pub(crate) fn has_member_neighbor(&self) -> bool {
        self.neighbors.has_mesh_link()
    }

    /// How many neighbours run Easypeers 1.
    pub(crate) fn v1_neighbors(&self) -> usize {
        let links = self.neighbors.up_links();
        links.filter(|(_, link)| link.is_v1()).count()
    }

    /// The neighbours that accept datagrams.
    #[must_use]
    pub fn near(&self) -> Vec<Near> {
        let near = self.neighbors.mesh_links().map(|(id, link)| Near {
            link: id,
            peer: link.peer,
            rtt: link.rtt().unwrap_or_default(),
        });
        near.collect()
    }

    /// The member at the other end of a link that is up.
    pub(super) fn member_at(&self, id: LinkId) -> Option<Neighbor> {
        let link = self.neighbors.get(id)?;
        (link.up_since().is_some() && !link.is_v1()).then(|| Neighbor {
            link: id,
            peer: link.peer,
            epoch: link.said().epoch,
        })
    }
}
