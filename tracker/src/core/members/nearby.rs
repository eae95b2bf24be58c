//! Chooses the peers that get a client's offers, its *receivers*, from the client's own network or
//! internet provider. This implements `--nearby prefer`.
//!
//! A small swarm is scanned. A big one has an index by network, so the time does not depend on its
//! size. In a network with many peers, we first draw a site and then one of its peers, so that a
//! client with many peers cannot attract most offers.

use std::collections::HashMap;

use easypeers_proto::PeerId;
use rand::{Rng, RngExt};

use super::{Handle, MAX_DRAWS_PER_RECEIVER, MAX_SMALL_SWARM, Sender, Swarm};
use crate::core::role::{Among, Role};
use crate::core::site::{PeersBySite, Site};
use crate::settings::nearby::Network;

/// The receivers in one network or provider. Most networks have only one receiver, so a plain list
/// is used until there are more than `MAX_SMALL_SWARM`.
#[derive(Debug)]
enum Neighbors {
    Few(Vec<(PeerId, Role, Site)>),
    Many(Box<PeersBySite>),
}

/// The receivers of a big swarm, each listed under its network and under its provider. The map is
/// never iterated, so its order cannot affect a draw.
#[derive(Debug, Default)]
pub(super) struct PeersByNetwork(HashMap<Network, Neighbors>);

impl PeersByNetwork {
    pub(super) fn add(&mut self, role: Role, connection: &impl Handle, peer_id: PeerId) {
        for network in connection.reach().preferred().into_iter().flatten() {
            let (site, nobody) = (connection.site(), Neighbors::Few(Vec::new()));
            let neighbors = self.0.entry(network).or_insert(nobody);
            match neighbors {
                Neighbors::Few(few) if few.len() < MAX_SMALL_SWARM => {
                    few.reserve_exact(1);
                    few.push((peer_id, role, site));
                }
                Neighbors::Few(few) => {
                    let mut many = Box::<PeersBySite>::default();
                    for &(peer_id, role, site) in few.iter().chain([&(peer_id, role, site)]) {
                        many.add(role, site, peer_id);
                    }
                    *neighbors = Neighbors::Many(many);
                }
                Neighbors::Many(many) => many.add(role, site, peer_id),
            }
        }
    }

    pub(super) fn remove(&mut self, role: Role, connection: &impl Handle, peer_id: &PeerId) {
        for network in connection.reach().preferred().into_iter().flatten() {
            let is_empty = match self.0.get_mut(&network) {
                Some(Neighbors::Few(few)) => {
                    few.retain(|(known, _, _)| known != peer_id);
                    few.is_empty()
                }
                Some(Neighbors::Many(many)) => {
                    many.remove(role, connection.site(), peer_id);
                    many.peers(Among::All).next().is_none()
                }
                None => false,
            };
            if is_empty {
                self.0.remove(&network);
            }
            if self.0.len() < self.0.capacity() / 4 {
                self.0.shrink_to(self.0.len() * 2);
            }
        }
    }
}

impl<C: Handle> Swarm<C> {
    /// Adds random peers of a network or provider to `chosen`, until `chosen` has `total` peers. It
    /// skips `sender`, and does nothing if `network` is `None`.
    ///
    /// With `leechers_first` it adds no seeders, because distant leechers need the offers more.
    pub(crate) fn choose_close(
        &self,
        network: Option<Network>,
        sender: Sender,
        leechers_first: bool,
        total: usize,
        rng: &mut impl Rng,
        chosen: &mut Vec<(PeerId, C)>,
    ) {
        let Some(network) = network.filter(|_| chosen.len() < total) else {
            return;
        };
        let among = Among::in_order(leechers_first)[0];
        let mut draw = Draw {
            swarm: self,
            sender,
            total,
            chosen,
        };
        let Some(index) = &self.index else {
            let peers = self.places(among).filter_map(|place| self.at(place));
            let close = peers
                .filter(|(_, peer)| peer.connection.reach().preferred().contains(&Some(network)));
            return draw.among_few(close.map(|(peer_id, _)| peer_id), rng);
        };
        match index.by_network.0.get(&network) {
            Some(Neighbors::Few(few)) => {
                let wanted = few.iter().filter(|(_, role, _)| among.includes(*role));
                draw.among_few(wanted.map(|(peer_id, _, _)| peer_id), rng);
            }
            Some(Neighbors::Many(many)) => draw.among_many(many, among, rng),
            None => {}
        }
    }

    /// In a cluster, adds those receivers to `chosen` that must be of the sender's own site,
    /// because it is a [crowd](crate::core::site::Crowd). The other nodes do not know the sender's
    /// site, so they could not spare their small sites.
    ///
    /// `total` is the number of offers, and `there` is the weight of the other nodes in this group.
    pub(crate) fn choose_in_crowd(
        &self,
        sender: Sender,
        among: Among,
        there: u64,
        total: usize,
        rng: &mut impl Rng,
        chosen: &mut Vec<(PeerId, C)>,
    ) {
        let index = self.index.as_ref().filter(|_| there > 0);
        let Some(crowd) =
            (index.zip(sender.site)).and_then(|(index, site)| index.by_site.crowd(site, among))
        else {
            return;
        };
        // This node's weight grows by what the crowd keeps, so little is kept if the other nodes
        // have many sites.
        let here = self.weights().among(among) as f32;
        let kept = here * crowd.surplus();
        let chance = kept / (kept + here + there as f32);
        let mut draw = Draw {
            swarm: self,
            sender,
            total,
            chosen,
        };
        for _ in 0..draw.missing() {
            if rng.random::<f32>() < chance
                && let Some(peer_id) = crowd.draw(rng)
            {
                draw.add(peer_id);
            }
        }
    }

    /// Like [`choose`](Self::choose), but `chosen` may already contain peers of this swarm. It adds
    /// different peers until there are `total`.
    pub(crate) fn choose_rest(
        &self,
        sender: Sender,
        leechers_first: bool,
        total: usize,
        rng: &mut impl Rng,
        chosen: &mut Vec<(PeerId, C)>,
    ) {
        if chosen.is_empty() || self.index.is_some() {
            return self.choose(sender, leechers_first, total - chosen.len(), rng, chosen);
        }
        let mut draw = Draw {
            swarm: self,
            sender,
            total,
            chosen,
        };
        for &among in Among::in_order(leechers_first) {
            let peers = self.places(among).filter_map(|place| self.at(place));
            draw.among_few(peers.map(|(peer_id, _)| peer_id), rng);
        }
    }
}

/// Fills `chosen` up to `total` with distinct peers other than `sender`.
struct Draw<'a, C> {
    swarm: &'a Swarm<C>,
    sender: Sender,
    total: usize,
    chosen: &'a mut Vec<(PeerId, C)>,
}

impl<C: Handle> Draw<'_, C> {
    fn missing(&self) -> usize {
        self.total.saturating_sub(self.chosen.len())
    }

    fn add(&mut self, peer_id: PeerId) {
        if peer_id != self.sender.peer_id
            && self.chosen.iter().all(|(known, _)| *known != peer_id)
            && let Some(owner) = self.swarm.owner(&peer_id)
        {
            self.chosen.push((peer_id, owner.clone()));
        }
    }

    fn among_few<'p>(&mut self, peers: impl Iterator<Item = &'p PeerId>, rng: &mut impl Rng) {
        let mut left: Vec<_> = peers.collect();
        while self.missing() > 0 && !left.is_empty() {
            self.add(*left.swap_remove(rng.random_range(0..left.len())));
        }
    }

    fn among_many(&mut self, peers: &PeersBySite, among: Among, rng: &mut impl Rng) {
        let crowd = self.sender.site.and_then(|site| peers.crowd(site, among));
        let draws = (0..MAX_DRAWS_PER_RECEIVER * self.missing())
            .map_while(|_| peers.draw(among, crowd, rng));
        // If the random draws keep finding the same peers, the network has few peers, so take the
        // rest in order.
        let mut candidates = draws.chain(peers.peers(among));
        while self.missing() > 0
            && let Some(peer_id) = candidates.next()
        {
            self.add(peer_id);
        }
    }
}

#[cfg(test)]
mod tests;
