//! Groups connections into *sites*, and indexes the peers of a big swarm by site.
//!
//! The receiver of an offer is chosen by drawing a site first, so that a client with many peer ids
//! cannot attract most offers. A site's chance grows with its peers, but only up to
//! `MAX_SITE_WEIGHT` of them.
//!
//! By itself, that would flood the small sites with the offers of a large one: 300 viewers in an
//! office would send three sevenths of their offers to three viewers at home. So a large site keeps
//! the offers that a smaller one cannot take, like a rejected step of the Metropolis-Hastings
//! algorithm. They never go to a third site, so a client gains nothing by its many ids.

use std::net::{IpAddr, Ipv4Addr};

use easypeers_proto::PeerId;
use indexmap::map::Entry;
use indexmap::{IndexMap, IndexSet};
use rand::{Rng, RngExt};

use super::address_limits::Source;
use super::role::{Among, Role};

/// The unit among which resources are shared fairly. One client can have any number of connections
/// and peer ids, and 65,536 IPv6 networks, but only a few sites.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) enum Site {
    V4(Ipv4Addr),
    /// The first 48 bits of an IPv6 address, which is the prefix that an end site is assigned (RFC
    /// 6177).
    V6([u16; 3]),
    /// A connection or peer without a meaningful IP address, which counts as a site of its own.
    Single(u64),
}

impl From<Source> for Site {
    fn from(source: Source) -> Self {
        match source {
            Source::Address(IpAddr::V4(address)) => Self::V4(address),
            Source::Address(IpAddr::V6(address)) => {
                let [a, b, c, ..] = address.segments();
                Self::V6([a, b, c])
            }
            Source::Site(site) => Self::V6(site),
            Source::Connection(connection) => Self::Single(connection),
        }
    }
}

/// A site's weight in a draw is its number of peers, up to this limit. A campus or a carrier has
/// many clients behind one IP address, and should get more offers than a single client.
const MAX_SITE_WEIGHT: usize = 4;

/// How many times its even share of a large site's offers a peer may get.
const MAX_OVERLOAD: f32 = 2.0;

/// The peers of one site, of which there is at least one. Most sites have exactly one. An IPv6 site
/// can have thousands, so they are kept in a set with fast removal.
#[derive(Debug)]
enum Peers {
    One(PeerId),
    Many(Box<IndexSet<PeerId>>),
}

impl Peers {
    fn len(&self) -> usize {
        match self {
            Self::One(_) => 1,
            Self::Many(peers) => peers.len(),
        }
    }

    /// How many peers share each unit of the site's weight.
    fn density(&self) -> f32 {
        self.len() as f32 / self.len().min(MAX_SITE_WEIGHT) as f32
    }

    fn draw(&self, rng: &mut impl Rng) -> Option<PeerId> {
        match self {
            Self::One(peer_id) => Some(*peer_id),
            Self::Many(peers) => self.get(rng.random_range(0..peers.len())),
        }
    }

    fn get(&self, place: usize) -> Option<PeerId> {
        match self {
            Self::One(peer_id) => Some(*peer_id),
            Self::Many(peers) => peers.get_index(place).copied(),
        }
    }

    fn add(&mut self, peer_id: PeerId) {
        match self {
            Self::One(first) => *self = Self::Many(Box::new(IndexSet::from([*first, peer_id]))),
            Self::Many(peers) => _ = peers.insert(peer_id),
        }
    }

    /// Removes one of several peers.
    fn remove(&mut self, peer_id: &PeerId) {
        if let Self::Many(peers) = self {
            peers.swap_remove(peer_id);
            if peers.len() < peers.capacity() / 4 {
                peers.shrink_to(peers.len() * 2);
            }
            if let (Some(last), 1) = (peers.first(), peers.len()) {
                *self = Self::One(*last);
            }
        }
    }
}

/// The site of a sender, if it is so large that its offers could flood smaller sites.
#[derive(Debug, Clone, Copy)]
pub(super) struct Crowd<'a> {
    peers: &'a Peers,
    /// A site of a lower [density](Peers::density) than this takes only a part of the offers for
    /// which it is drawn. It is more than 1.
    min_density: f32,
}

impl Crowd<'_> {
    /// How many offers the crowd must keep for each one that it may send to sites of a single peer.
    pub(super) fn surplus(self) -> f32 {
        self.min_density - 1.0
    }

    pub(super) fn draw(self, rng: &mut impl Rng) -> Option<PeerId> {
        self.peers.draw(rng)
    }
}

/// The peers of a swarm by site, for each [`Role`].
#[derive(Debug, Default)]
pub(super) struct PeersBySite {
    sites: [IndexMap<Site, Peers>; 2],
    /// The sum of the sites' weights, for each role.
    counted: [usize; 2],
    /// The number of peers, for each role.
    total: [usize; 2],
}

impl PeersBySite {
    pub(super) fn add(&mut self, role: Role, site: Site, peer_id: PeerId) {
        let sites = &mut self.sites[role as usize];
        let peers = match sites.entry(site) {
            Entry::Occupied(peers) => {
                let peers = peers.into_mut();
                peers.add(peer_id);
                peers
            }
            Entry::Vacant(place) => place.insert(Peers::One(peer_id)),
        };
        self.total[role as usize] += 1;
        self.counted[role as usize] += usize::from(peers.len() <= MAX_SITE_WEIGHT);
    }

    pub(super) fn remove(&mut self, role: Role, site: Site, peer_id: &PeerId) {
        let sites = &mut self.sites[role as usize];
        let Some(peers) = sites.get_mut(&site) else {
            return;
        };
        self.total[role as usize] -= 1;
        self.counted[role as usize] -= usize::from(peers.len() <= MAX_SITE_WEIGHT);
        match peers.len() {
            1 => _ = sites.swap_remove(&site),
            _ => peers.remove(peer_id),
        }
    }

    /// The sum of the sites' weights, each of which is at most [`MAX_SITE_WEIGHT`].
    pub(super) fn counted(&self, role: Role) -> usize {
        self.counted[role as usize]
    }

    /// Whether no site has more peers than its weight, so that all peers are equally likely.
    pub(super) fn is_even(&self) -> bool {
        self.counted == self.total
    }

    /// The peers of a group, site by site.
    pub(super) fn peers(&self, among: Among) -> impl Iterator<Item = PeerId> {
        let roles = (Role::BOTH.into_iter()).filter(move |role| among.includes(*role));
        let sites = roles.flat_map(|role| self.sites[role as usize].values());
        sites.flat_map(|peers| (0..peers.len()).filter_map(|place| peers.get(place)))
    }

    /// The peers of a sender's site in a group, if they are a [`Crowd`].
    ///
    /// Few peers are no crowd, and neither are many among so many other sites that each gets
    /// little.
    pub(super) fn crowd(&self, site: Site, among: Among) -> Option<Crowd<'_>> {
        let roles = || Role::BOTH.into_iter().filter(|role| among.includes(*role));
        let sum = |counts: [usize; 2]| roles().map(|role| counts[role as usize]).sum::<usize>();
        let mean_density = sum(self.total) as f32 / sum(self.counted).max(1) as f32;
        if mean_density <= MAX_OVERLOAD {
            return None;
        }
        let own = roles().filter_map(|role| self.sites[role as usize].get(&site));
        let peers = own.max_by_key(|peers| peers.len())?;
        let min_density = peers.density().min(mean_density) / MAX_OVERLOAD;
        (min_density > 1.0).then_some(Crowd { peers, min_density })
    }

    /// Draws a site by its weight, and then one of its peers. If the sender is in a `crowd`, one of
    /// the crowd may take that peer's place.
    ///
    /// This is rejection sampling, which takes four attempts on average if each site has one peer,
    /// and fewer otherwise.
    pub(super) fn draw(
        &self,
        among: Among,
        crowd: Option<Crowd<'_>>,
        rng: &mut impl Rng,
    ) -> Option<PeerId> {
        let [complete, incomplete] = &self.sites;
        let first = incomplete.len();
        let sites = among.places(first, complete.len());
        if sites.is_empty() {
            return None;
        }
        loop {
            let place = rng.random_range(sites.clone());
            let (_, peers) = match place.checked_sub(first) {
                None => incomplete.get_index(place),
                Some(place) => complete.get_index(place),
            }?;
            if rng.random_range(0..MAX_SITE_WEIGHT) < peers.len() {
                let keeps =
                    |crowd: &Crowd<'_>| rng.random::<f32>() * crowd.min_density > peers.density();
                return crowd
                    .filter(keeps)
                    .map_or(peers, |crowd| crowd.peers)
                    .draw(rng);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_site_keeps_each_of_its_peers_until_it_leaves() {
        let (role, site) = (Role::Incomplete, Site::Single(1));
        let ids: Vec<_> = (0..40).map(|number| PeerId::new([number; 20])).collect();
        let mut by_site = PeersBySite::default();
        for peer_id in &ids {
            by_site.add(role, site, *peer_id);
        }
        for (left, peer_id) in (0..ids.len()).rev().zip(&ids) {
            assert_eq!(by_site.counted(role), MAX_SITE_WEIGHT.min(left + 1));
            by_site.remove(role, site, peer_id);
            let drawn = by_site.draw(Among::Leechers, None, &mut rand::rng());
            assert_eq!(drawn.is_some(), left > 0);
            assert!(drawn.is_none_or(|drawn| ids[ids.len() - left..].contains(&drawn)));
        }
        assert!(by_site.sites[role as usize].is_empty());
    }

    #[test]
    fn a_site_is_an_ipv4_address_an_ipv6_48_or_a_connection_of_this_host() {
        let source = |text: &str, connection| Source::new(text.parse().unwrap(), connection);
        let site = |text, connection| Site::from(source(text, connection));
        assert_eq!(site("192.0.2.1", 1), site("::ffff:192.0.2.1", 2));
        assert_ne!(site("192.0.2.1", 1), site("192.0.2.2", 1));
        assert_eq!(site("2001:db8:1::1", 1), site("2001:db8:1:ffff::1", 2));
        assert_ne!(site("2001:db8:1::1", 1), site("2001:db8:2::1", 1));
        assert_eq!(site("127.0.0.1", 1), site("::1", 1));
        assert_ne!(site("127.0.0.1", 1), site("127.0.0.1", 2));
    }
}
