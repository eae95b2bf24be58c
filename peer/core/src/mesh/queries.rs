//! The read-only methods of the mesh, with which the driver queries its links, broadcasts and
//! counters.
//!
//! The *mesh* manages this peer's links and forwards messages along them. A link is *up* once both
//! ends have accepted it. *Easypeers 1* is the older JavaScript library, whose peers prove no
//! identity.

use std::sync::Arc;

use easypeers_proto::{MessageId, PeerId};

use super::{Counters, Mesh};
use crate::broadcast::{Headline, Refusal};
use crate::message::{LinkId, Signed};
use crate::neighbors::{Link, NeighborView};
use crate::time::{Mono, Now};

impl Mesh {
    /// Totals since the start.
    #[must_use]
    pub fn counters(&self) -> Counters {
        let broadcast = self.broadcast.counters;
        Counters {
            links_opened: self.neighbors.opened(),
            delivered: broadcast.delivered,
            forwarded: broadcast.forwarded.saturating_add(self.routing.forwarded()),
            duplicates: broadcast.duplicates,
            rejected: self
                .rejected
                .saturating_add(self.topology.rejected())
                .saturating_add(broadcast.rejected)
                .saturating_add(self.routing.rejected()),
            lost: broadcast.lost,
            merges: self.topology.merges(),
        }
    }

    /// Requests for links that were dropped because a neighbour passed on too many. Honest
    /// neighbours can do that too.
    #[must_use]
    pub const fn dropped_walks(&self) -> u64 {
        self.topology.dropped_walks
    }

    /// Our own frames and those of neighbours that were dropped because the room caused too many at
    /// once.
    #[must_use]
    pub const fn frames_over_budget(&self) -> u64 {
        self.frames_over_budget
    }

    /// The number of links that this peer aims for.
    #[must_use]
    pub const fn max_peers(&self) -> usize {
        self.neighbors.max_peers()
    }

    /// The number of peers in the room as a tracker has reported it, or 0 if none has.
    #[must_use]
    pub const fn swarm_size(&self) -> usize {
        self.topology.swarm_size()
    }

    /// How many WebRTC offers to publish through trackers, to get the links that we lack.
    #[must_use]
    pub fn offers_to_publish(&self) -> usize {
        self.topology.offers_to_publish(&self.neighbors)
    }

    /// How many more links could be accepted now, including the few that are allowed above
    /// `max_peers`.
    #[must_use]
    pub fn acceptable_links(&self) -> usize {
        self.topology.acceptable_links(&self.neighbors)
    }

    /// The neighbours whose links are up.
    pub fn neighbors(&self) -> impl Iterator<Item = NeighborView> {
        self.neighbors.view()
    }

    /// The links on which nothing has arrived since this time. Links to peers of Easypeers 1 are
    /// included only if `since` is `Mono::MAX`.
    pub(crate) fn silent_links(&self, since: Mono) -> Vec<LinkId> {
        self.neighbors.silent(since)
    }

    /// Whether a link that can be replaced seems to have failed.
    pub(crate) fn is_in_doubt(&self, link: LinkId) -> bool {
        self.neighbors.is_in_doubt(link)
    }

    /// Whether a tracker has paused the bulk data of this link.
    pub(crate) fn is_link_paused(&self, link: LinkId) -> bool {
        self.neighbors.get(link).is_some_and(Link::is_paused)
    }

    /// Whether there are links, and trackers have paused the bulk data of all of them.
    pub(crate) fn is_paused(&self) -> bool {
        let mut links = self.neighbors.mesh_links();
        self.neighbors.has_mesh_link() && links.all(|(_, link)| link.is_paused())
    }

    /// When a frame last arrived on any link that is up. It is `Mono::MAX` while there is a link to
    /// a peer of Easypeers 1, whose silence means nothing.
    pub(crate) fn last_heard(&self) -> Option<Mono> {
        self.neighbors.last_heard()
    }

    /// The links that are up, with the peers at their other ends.
    pub(crate) fn up_links(&self) -> impl Iterator<Item = (LinkId, PeerId)> {
        self.neighbors.up_links().map(|(id, link)| (id, link.peer))
    }

    /// Whether there is a link to this member, up or being accepted.
    #[must_use]
    pub(crate) fn is_neighbor(&self, peer: PeerId) -> bool {
        self.neighbors.has(peer)
    }

    /// Whether there is a link to a peer of Easypeers 1 that claims this address.
    #[must_use]
    pub(crate) fn is_v1_neighbor(&self, peer: PeerId) -> bool {
        self.neighbors.has_v1(peer)
    }

    /// Whether this peer address is known to be a member's, because we have a link to it or know
    /// its public keys.
    #[must_use]
    pub fn is_member(&self, peer: PeerId) -> bool {
        self.neighbors.has(peer) || self.routing.knows_keys(peer)
    }

    /// Whether links to this peer are refused, because it has broken the protocol's rules.
    #[must_use]
    pub(crate) fn is_banned(&self, peer: PeerId) -> bool {
        self.neighbors.is_banned(peer)
    }

    /// Whether this link is open. Frames that arrive on a link which the mesh has closed are
    /// ignored.
    #[must_use]
    pub fn has_link(&self, link: LinkId) -> bool {
        self.neighbors.get(link).is_some()
    }

    /// The peer at the other end of a link that is up.
    #[must_use]
    pub fn up_peer(&self, link: LinkId) -> Option<PeerId> {
        self.neighbors.up_peer(link)
    }

    /// Whether we have already had this bridged message, from any bridge.
    #[must_use]
    pub fn knows(&self, id: &MessageId) -> bool {
        self.broadcast.seen.contains(id)
    }

    /// Our own broadcasts that no neighbour is known to have yet. Each comes with the time at which
    /// it, or an earlier broadcast that it has to wait for, last made progress.
    pub fn unconfirmed(&self) -> impl Iterator<Item = (MessageId, Mono)> {
        self.awaited(false).map(|(_, id, moved)| (id, moved))
    }

    /// The [unconfirmed](Self::unconfirmed) broadcasts, or with `only_plain`, only those that
    /// belong to no channel.
    pub(crate) fn awaited(&self, only_plain: bool) -> impl Iterator<Item = (u64, MessageId, Mono)> {
        self.broadcast.handover.waiting(only_plain)
    }

    /// The serial number that our next awaited broadcast gets.
    pub(crate) const fn next_serial(&self) -> u64 {
        self.broadcast.handover.added
    }

    /// The bytes of our last broadcasts that no member has received, and when they last made
    /// progress.
    pub(crate) fn backlog(&self) -> (usize, Mono) {
        self.broadcast.handover.backlog()
    }

    /// Whether we may publish another large broadcast of this size now.
    ///
    /// Sign it only then. A message that has to wait after it was signed may be too old for other
    /// members when it reaches them.
    #[must_use]
    pub fn has_room(&self, now: Mono, size: usize) -> bool {
        self.broadcast.large.may_publish(now, size)
    }

    /// The reason to refuse a broadcast, if there is one. Call
    /// this before verifying its signature.
    #[must_use]
    pub fn refusal(&self, now: Now, message: &Headline) -> Option<Refusal> {
        self.broadcast.refusal(now, &self.neighbors, message)
    }

    /// The manifest (the signed list of hashes) of an incomplete large broadcast, against which its
    /// pieces are verified.
    #[must_use]
    pub fn manifest(&self, id: &MessageId) -> Option<&Arc<Signed>> {
        self.broadcast.large.manifest(id)
    }
}
