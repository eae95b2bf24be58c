//! One *swarm*, the peers that have announced one infohash: their connections, and the random
//! choice of the peers that get a WebRTC offer.
//!
//! Seeders (`complete`, with the whole torrent) and leechers (`incomplete`) are kept in two maps
//! that can be indexed by position. A random choice therefore takes as long in a swarm of five
//! thousand as in one of five.
//!
//! In a big swarm, a client could announce hundreds of peers to get most offers. So there we first
//! draw a [`Site`], which is an IPv4 address or an IPv6 /48, and then one of its peers.
//!
//! One connection may have many peer ids in a swarm, but only a few of them are *receivers*, which
//! can be drawn. Its other ids are *spare*: they are counted and can make offers, and their socket
//! gets offers through its receivers.
//!
//! A swarm also reports a weight, by which a cluster shares out offers among its nodes. The
//! submodules adjust the draw: `nearby` prefers close peers, and `visitors` includes a long-lived
//! one.

mod nearby;
mod visitors;

use std::ops::Range;

use easypeers_proto::{InfoHash, PeerId};
use indexmap::IndexMap;
use rand::{Rng, RngExt};

use self::nearby::PeersByNetwork;
use super::reach::Reach;
use super::role::{Among, Presence, Role};
use super::site::{PeersBySite, Site};

/// What a swarm needs to know about a peer's connection. Two handles are equal if they refer to the
/// same connection.
pub(crate) trait Handle: Clone + PartialEq {
    /// Whether the connection has ended, so that another one may take over its peer ids.
    fn has_ended(&self) -> bool;

    /// The site that the connection comes from.
    fn site(&self) -> Site;

    /// Which peers the connection's peers meet under `--nearby`. It does not change while the
    /// connection has peers.
    fn reach(&self) -> Reach {
        Reach::Anywhere
    }
}

/// A swarm with more receivers than this is *big*, and is drawn from by site. In a smaller one, an
/// announce with ten offers reaches most peers anyway.
const MAX_SMALL_SWARM: usize = 16;

/// The peer whose offers need receivers.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Sender {
    pub(crate) peer_id: PeerId,
    /// `None` if the site is unknown or must not affect the draw.
    pub(crate) site: Option<Site>,
}

impl From<PeerId> for Sender {
    fn from(peer_id: PeerId) -> Self {
        Self {
            peer_id,
            site: None,
        }
    }
}

/// A peer and the connection it belongs to.
#[derive(Debug, Clone)]
pub(crate) struct Peer<C> {
    pub(crate) connection: C,
    pub(crate) announced_ms: u64,
    /// When the peer joined, or last changed its role or its connection.
    joined_ms: u64,
}

/// The spare peers of a swarm, by [`Role`].
type Spare<C> = [IndexMap<PeerId, Peer<C>>; 2];

/// Indexes the receivers of a big swarm by site and by network.
#[derive(Debug, Default)]
struct Index {
    by_site: PeersBySite,
    by_network: PeersByNetwork,
}

impl Index {
    fn add(&mut self, role: Role, connection: &impl Handle, peer_id: PeerId) {
        self.by_site.add(role, connection.site(), peer_id);
        self.by_network.add(role, connection, peer_id);
    }

    fn remove(&mut self, role: Role, connection: &impl Handle, peer_id: &PeerId) {
        self.by_site.remove(role, connection.site(), peer_id);
        self.by_network.remove(role, connection, peer_id);
    }
}

/// The peers of one infohash on this node. A peer id is in at most one of the maps.
#[derive(Debug)]
pub(crate) struct Swarm<C> {
    complete: IndexMap<PeerId, Peer<C>>,
    incomplete: IndexMap<PeerId, Peer<C>>,
    /// An index of `complete` and `incomplete`. Only big swarms have one.
    index: Option<Box<Index>>,
    /// The peers that are never drawn. They are boxed because few swarms have any.
    spare: Option<Box<Spare<C>>>,
    /// How many peers have announced `completed`, as a scrape reports it.
    downloaded: u32,
    /// The site that announced the swarm first.
    founder: Site,
    /// The infohash that the peers have announced, if the swarm is stored under a different key, as
    /// it is with `--nearby only`.
    pub(super) info_hash: Option<Box<InfoHash>>,
}

/// A node's weight when a cluster distributes a swarm's offers among its nodes. It is the number of
/// receivers, but in a big swarm only a few of each [`Site`] count.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct DrawWeights {
    pub(crate) complete: u32,
    pub(crate) incomplete: u32,
}

impl DrawWeights {
    /// The weight of one group of receivers.
    pub(crate) fn among(self, among: Among) -> u32 {
        match among {
            Among::All => self.incomplete.saturating_add(self.complete),
            Among::Leechers => self.incomplete,
            Among::Seeders => self.complete,
        }
    }
}

/// How an announce changed the swarm.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Change {
    /// The role before, if the peer was there.
    pub(crate) from: Option<Role>,
    pub(crate) to: Role,
}

impl<C: Handle> Swarm<C> {
    pub(crate) fn new(founder: Site) -> Self {
        Self {
            complete: IndexMap::new(),
            incomplete: IndexMap::new(),
            index: None,
            spare: None,
            downloaded: 0,
            founder,
            info_hash: None,
        }
    }

    pub(crate) fn founder(&self) -> Site {
        self.founder
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub(crate) fn len(&self) -> usize {
        let (complete, incomplete) = self.counts();
        complete as usize + incomplete as usize
    }

    /// How many peers can be drawn, which are all but the spare ones.
    fn receivers(&self) -> usize {
        self.complete.len() + self.incomplete.len()
    }

    /// The numbers of seeders and of leechers, including spare ones.
    pub(crate) fn counts(&self) -> (u32, u32) {
        let spare =
            |role: Role| (self.spare.as_ref()).map_or(0, |members| members[role as usize].len());
        (
            (self.complete.len() + spare(Role::Complete)) as u32,
            (self.incomplete.len() + spare(Role::Incomplete)) as u32,
        )
    }

    /// Every peer, with its role and its connection.
    pub(crate) fn peers(&self) -> impl Iterator<Item = (&PeerId, Role, &C)> {
        let spare = self.spare.as_deref().into_iter().flatten();
        let maps = [&self.complete, &self.incomplete].into_iter().chain(spare);
        let maps = maps.zip(Role::BOTH.into_iter().cycle());
        maps.flat_map(|(peers, role)| {
            (peers.iter()).map(move |(peer_id, peer)| (peer_id, role, &peer.connection))
        })
    }

    pub(crate) fn downloaded(&self) -> u32 {
        self.downloaded
    }

    /// The connection that a peer id belongs to.
    pub(crate) fn owner(&self, peer_id: &PeerId) -> Option<&C> {
        let peer = self
            .incomplete
            .get(peer_id)
            .or_else(|| self.complete.get(peer_id))
            .or_else(|| {
                self.spare
                    .as_ref()?
                    .iter()
                    .find_map(|number| number.get(peer_id))
            });
        peer.map(|peer| &peer.connection)
    }

    /// Adds or refreshes a peer, which can then be drawn. The caller has checked the
    /// [`owner`](Self::owner).
    pub(crate) fn announce(
        &mut self,
        peer_id: PeerId,
        connection: &C,
        presence: Presence,
        now_ms: u64,
    ) -> Change {
        let to = presence.role();
        if let Some(peer) = self.peers_mut(to).get_mut(&peer_id)
            && peer.connection == *connection
        {
            peer.announced_ms = now_ms;
            return Change { from: Some(to), to };
        }
        let from = self.take(&peer_id).map(|(role, _)| role);
        let peer = Peer {
            connection: connection.clone(),
            announced_ms: now_ms,
            joined_ms: now_ms,
        };
        self.add_receiver(peer_id, to, peer);
        if presence.just_completed && from != Some(Role::Complete) {
            self.downloaded = self.downloaded.saturating_add(1);
        }
        Change { from, to }
    }

    fn add_receiver(&mut self, peer_id: PeerId, role: Role, peer: Peer<C>) {
        if let Some(index) = &mut self.index {
            index.add(role, &peer.connection, peer_id);
        }
        self.peers_mut(role).insert(peer_id, peer);
        if self.index.is_none() && self.receivers() > MAX_SMALL_SWARM {
            self.index = Some(self.build_index());
        }
    }

    /// Makes a peer spare, or lets it be drawn again, if it belongs to `connection`.
    pub(crate) fn set_spare(&mut self, peer_id: &PeerId, connection: &C, is_spare: bool) {
        if self.owner(peer_id) != Some(connection) {
            return;
        }
        match self.take(peer_id) {
            Some((role, peer)) if is_spare => {
                self.spare.get_or_insert_default()[role as usize].insert(*peer_id, peer);
            }
            Some((role, peer)) => self.add_receiver(*peer_id, role, peer),
            None => {}
        }
        self.shrink();
    }

    fn peers_mut(&mut self, role: Role) -> &mut IndexMap<PeerId, Peer<C>> {
        match role {
            Role::Complete => &mut self.complete,
            Role::Incomplete => &mut self.incomplete,
        }
    }

    fn build_index(&self) -> Box<Index> {
        let mut index = Box::<Index>::default();
        for (role, peers) in [
            (Role::Complete, &self.complete),
            (Role::Incomplete, &self.incomplete),
        ] {
            for (peer_id, peer) in peers {
                index.add(role, &peer.connection, *peer_id);
            }
        }
        index
    }

    /// Removes a peer and returns it with its role.
    fn take(&mut self, peer_id: &PeerId) -> Option<(Role, Peer<C>)> {
        Role::BOTH.into_iter().find_map(|role| {
            let Some(peer) = self.peers_mut(role).swap_remove(peer_id) else {
                let peer = self.spare.as_mut()?[role as usize].swap_remove(peer_id)?;
                return Some((role, peer));
            };
            if let Some(index) = &mut self.index {
                index.remove(role, &peer.connection, peer_id);
            }
            Some((role, peer))
        })
    }

    /// Removes a peer, if it belongs to `connection`. Returns its role.
    pub(crate) fn remove(&mut self, peer_id: &PeerId, connection: &C) -> Option<Role> {
        if self.owner(peer_id)? != connection {
            return None;
        }
        let removed = self.take(peer_id).map(|(role, _)| role);
        self.shrink();
        removed
    }

    /// Removes the peers for which `dead` returns true. Returns how many seeders and leechers were
    /// removed.
    pub(crate) fn expire(&mut self, mut dead: impl FnMut(&Peer<C>) -> bool) -> (usize, usize) {
        let before = self.counts();
        let index = &mut self.index;
        for (role, peers) in [
            (Role::Complete, &mut self.complete),
            (Role::Incomplete, &mut self.incomplete),
        ] {
            peers.retain(|peer_id, peer| {
                let dead = dead(peer);
                if let Some(index) = index.as_mut().filter(|_| dead) {
                    index.remove(role, &peer.connection, peer_id);
                }
                !dead
            });
        }
        for peers in self.spare.as_deref_mut().into_iter().flatten() {
            peers.retain(|_, peer| !dead(peer));
        }
        let after = self.counts();
        if before != after {
            self.shrink();
        }
        ((before.0 - after.0) as usize, (before.1 - after.1) as usize)
    }

    /// Frees memory after many peers have left.
    fn shrink(&mut self) {
        if self.receivers() <= MAX_SMALL_SWARM {
            self.index = None;
        }
        self.spare
            .take_if(|spare| spare.iter().all(IndexMap::is_empty));
        let spare = self.spare.as_deref_mut().into_iter().flatten();
        for map in spare.chain([&mut self.complete, &mut self.incomplete]) {
            if map.capacity() > 32 && map.len() < map.capacity() / 4 {
                map.shrink_to(map.len() * 2);
            }
        }
    }

    /// This node's weight in the swarm. Counting by site never reduces a role's weight below
    /// [`MAX_SMALL_SWARM`].
    pub(crate) fn weights(&self) -> DrawWeights {
        let of = |role, peers: &IndexMap<PeerId, Peer<C>>| {
            let counted = self.index.as_ref().map(|index| index.by_site.counted(role));
            counted.map_or(peers.len(), |counted| {
                counted.max(peers.len().min(MAX_SMALL_SWARM))
            }) as u32
        };
        DrawWeights {
            complete: of(Role::Complete, &self.complete),
            incomplete: of(Role::Incomplete, &self.incomplete),
        }
    }

    /// This node's weight for one group of receivers, not counting `except`.
    pub(crate) fn eligible(&self, except: &PeerId, among: Among) -> usize {
        let is_among = self.place(except, among).is_some();
        self.weights().among(among) as usize - usize::from(is_among)
    }

    /// Appends up to `count` distinct random peers other than `sender` to `chosen`, in random
    /// order. In a small swarm, all peers are equally likely. In a big one, they are drawn by site.
    /// With `leechers_first`, seeders are chosen only when the leechers run out. The time taken
    /// depends on `count`, and not on the swarm's size.
    pub(crate) fn choose(
        &self,
        sender: Sender,
        leechers_first: bool,
        count: usize,
        rng: &mut impl Rng,
        chosen: &mut Vec<(PeerId, C)>,
    ) {
        let end = chosen.len() + count.min(MAX_RECEIVERS);
        for &among in Among::in_order(leechers_first) {
            self.choose_among(sender, among, end - chosen.len(), rng, chosen);
        }
    }

    /// Appends up to `count` random receivers of one group. A big swarm draws by site. A small one,
    /// or one in which that would make no difference, draws indices uniformly.
    fn choose_among(
        &self,
        sender: Sender,
        among: Among,
        count: usize,
        rng: &mut impl Rng,
        chosen: &mut Vec<(PeerId, C)>,
    ) {
        let except = &sender.peer_id;
        let (group, own_place) = (self.places(among), self.place(except, among));
        let others = group.len() - usize::from(own_place.is_some());
        let count = count.min(others);
        if count == 0 {
            return;
        }
        let start = chosen.len();
        // The uniform draw is several times cheaper, but cannot avoid peers that are already
        // chosen.
        let is_needed = |index: &&Index| start > 0 || !index.by_site.is_even();
        if let Some(index) = self.index.as_deref().filter(is_needed) {
            let is_new = |chosen: &[(PeerId, C)], peer_id: &PeerId| {
                peer_id != except && chosen.iter().all(|(known, _)| known != peer_id)
            };
            let crowd = sender
                .site
                .and_then(|site| index.by_site.crowd(site, among));
            for _ in 0..MAX_DRAWS_PER_RECEIVER * count {
                if chosen.len() == start + count {
                    return;
                }
                if let Some(peer_id) = index.by_site.draw(among, crowd, rng)
                    && is_new(chosen, &peer_id)
                    && let Some(owner) = self.owner(&peer_id)
                {
                    chosen.push((peer_id, owner.clone()));
                }
            }
            // The draws kept finding the same peers. Take the rest in order, starting at a random
            // index.
            let first = rng.random_range(group.clone());
            for place in (first..group.end).chain(group.start..first) {
                if chosen.len() == start + count {
                    return;
                }
                if let Some((peer_id, peer)) = self.at(place)
                    && is_new(chosen, peer_id)
                {
                    chosen.push((*peer_id, peer.connection.clone()));
                }
            }
            return;
        }
        let mut places = [0_usize; MAX_RECEIVERS];
        let places = &mut places[..count];
        // Floyd's sampling: `count` distinct numbers below `others`.
        for (taken, top) in (others - places.len()..others).enumerate() {
            let place = rng.random_range(0..=top);
            let fresh = !places[..taken].contains(&place);
            places[taken] = if fresh { place } else { top };
        }
        for &place in &*places {
            let place = group.start + place;
            // Skip the index of `except`.
            let place = place + usize::from(own_place.is_some_and(|own| place >= own));
            if let Some((peer_id, peer)) = self.at(place) {
                chosen.push((*peer_id, peer.connection.clone()));
            }
        }
        // Floyd's algorithm picks a uniformly random set, but in a biased order, so shuffle it.
        let chosen = &mut chosen[start..];
        for index in (1..chosen.len()).rev() {
            chosen.swap(index, rng.random_range(0..=index));
        }
    }

    /// The index range of a group of receivers, for [`at`](Self::at).
    fn places(&self, among: Among) -> Range<usize> {
        among.places(self.incomplete.len(), self.complete.len())
    }

    /// The index of a peer, if it is in this group of receivers.
    fn place(&self, peer_id: &PeerId, among: Among) -> Option<usize> {
        let as_seeder = || Some(self.incomplete.len() + self.complete.get_index_of(peer_id)?);
        let place = self.incomplete.get_index_of(peer_id).or_else(as_seeder);
        place.filter(|place| self.places(among).contains(place))
    }

    /// The receiver at an index, counting leechers first and then seeders.
    fn at(&self, place: usize) -> Option<(&PeerId, &Peer<C>)> {
        match place.checked_sub(self.incomplete.len()) {
            None => self.incomplete.get_index(place),
            Some(place) => self.complete.get_index(place),
        }
    }
}

/// How many random draws a big swarm makes for each receiver wanted, before it scans instead. Draws
/// find the same peers again when there are few peers or few sites.
const MAX_DRAWS_PER_RECEIVER: usize = 8;

/// The most receivers that are drawn for one announce.
pub(crate) const MAX_RECEIVERS: usize = easypeers_proto::limits::MAX_OFFERS;

#[cfg(test)]
mod tests;
