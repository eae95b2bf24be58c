//! Read-only queries about this peer's links.
//!
//! A link is *up* once the mesh, the routing logic in `easypeers_core`, uses it.

use std::sync::atomic::Ordering;

use easypeers_core::mesh::{LinkId, Mesh};
use easypeers_proto::PeerId;

use super::{Entry, LinkTable};
use crate::driver::link_target::Links;
use crate::link::framed::Traffic;
use crate::model::Transport;

impl LinkTable {
    /// The idle WebRTC links on which answered ICE connectivity checks prove that the neighbour is
    /// alive.
    ///
    /// Links to browsers are left out, because a browser answers these checks even for a frozen
    /// tab.
    #[cfg(not(target_family = "wasm"))]
    pub(in crate::driver) fn with_heartbeat(&self) -> impl Iterator<Item = LinkId> {
        let links = self.links.iter().filter(|(_, entry)| {
            let is_native = entry.datagrams.is_some() && entry.member && !entry.browser;
            is_native
                && !entry.is_suspect
                && entry.lingers_until.is_none()
                && entry.outbox.unsent() == 0
        });
        links.map(|(link, _)| *link)
    }

    /// Counts the links that are up, split into WebRTC links and links that a tracker relays. A
    /// relayed link counts as a WebRTC link if it has replaced one.
    pub(in crate::driver) fn count(&self, mesh: &Mesh) -> Links {
        let mut links = Links::default();
        for (_, entry) in self
            .links
            .iter()
            .filter(|(id, _)| mesh.up_peer(**id).is_some())
        {
            let origin = entry.origin.as_ref();
            match origin.is_none_or(|origin| origin.pair.has_been_direct.load(Ordering::Relaxed)) {
                true => links.direct += 1,
                false => links.through_tracker += 1,
            }
        }
        links
    }

    /// The link to a neighbour.
    pub(in crate::driver) fn link_to(&self, peer: PeerId, mesh: &Mesh) -> Option<LinkId> {
        let mut links = self.links.keys().copied();
        links.find(|link| mesh.up_peer(*link) == Some(peer))
    }

    /// Whether a neighbour says that it runs in a browser.
    pub(in crate::driver) fn is_browser(&self, peer: PeerId, mesh: &Mesh) -> bool {
        self.link_to(peer, mesh)
            .and_then(|link| self.links.get(&link))
            .is_some_and(|entry| entry.browser)
    }

    /// Whether the link to a neighbour goes through a TURN server.
    pub(in crate::driver) fn is_relayed(&self, peer: PeerId, mesh: &Mesh) -> bool {
        self.link_to(peer, mesh)
            .and_then(|link| self.links.get(&link))
            .is_some_and(|entry| entry.relayed)
    }

    /// The transport of the link to a neighbour.
    pub(in crate::driver) fn transport(&self, peer: PeerId, mesh: &Mesh) -> Transport {
        let entry = self
            .link_to(peer, mesh)
            .and_then(|link| self.links.get(&link));
        match entry.is_some_and(Entry::is_websocket) {
            true => Transport::WebSocket,
            false => Transport::WebRtc,
        }
    }

    /// The links to neighbours that run Easypeers 1, the older JavaScript library. Such peers
    /// cannot prove their address, so any that claims the address of a member is left out.
    pub(in crate::driver) fn v1_links(&self, mesh: &Mesh) -> Vec<(LinkId, PeerId)> {
        let links = self.links.iter().filter(|(_, entry)| entry.v1);
        links
            .filter_map(|(link, _)| Some((*link, mesh.up_peer(*link)?)))
            .filter(|(_, peer)| !mesh.is_member(*peer))
            .collect()
    }

    /// The traffic counters of all links together.
    pub(in crate::driver) fn traffic(&self) -> &Traffic {
        &self.traffic
    }
}
