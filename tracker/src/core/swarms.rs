//! All swarms of this process, in a sharded map from infohash to [`Swarm`].
//!
//! This module adds, removes and expires peers, limits the number of swarms, and chooses who gets
//! the WebRTC offers of an announce. A shard's lock is never held while anything is written to a
//! socket.
//!
//! With `--nearby only`, a swarm is stored under a [key](super::reach::Reach::key) that differs
//! from its infohash. Methods with a connection argument take the infohash, and all other methods
//! take the key, even where the parameter is called `info_hash`.
//!
//! A swarm's *founder* is the site that announced it first.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

use dashmap::{DashMap, Entry};
use easypeers_proto::tracker::ScrapeEntry;
use easypeers_proto::{InfoHash, PeerId};
use rand::Rng;

use super::founders::{Founders, Full};
use super::members::{Change, DrawWeights, Handle, Sender, Swarm};
use super::offer_allocation::OfferAllocation;
use super::reach::Reach;
use super::role::{Among, Presence, Role};

/// The number of shards, each with its own lock. There are more shards than cores, so that scanning
/// one shard for expired peers delays few announces, even with a million swarms.
const SHARDS: usize = 64;

/// Every swarm on this node. `H` is a connection's handle.
#[derive(Debug)]
pub(crate) struct Swarms<H> {
    map: DashMap<InfoHash, Swarm<H>>,
    /// Lock order: this may be locked while a shard of `map` is held, but never the other way
    /// round.
    founders: Mutex<Founders>,
    /// Peers in all swarms, by [`Role`].
    peers: [AtomicUsize; 2],
}

/// The parameters of one announce.
#[derive(Debug)]
pub(crate) struct Request<'a, H> {
    pub(crate) info_hash: InfoHash,
    pub(crate) peer_id: PeerId,
    pub(crate) connection: &'a H,
    pub(crate) presence: Presence,
    /// How many receivers to choose for the announce's offers.
    pub(crate) receivers: usize,
    /// In a cluster: peers on other nodes, among whom receivers are drawn too.
    pub(crate) elsewhere: Option<Elsewhere>,
    pub(crate) now_ms: u64,
    /// The connection or its site has reached its limit of peers, so it may only refresh an
    /// existing one.
    pub(crate) known_only: bool,
    /// A connection that was found to be dead. If it owns the peer id, this announce takes the id
    /// over.
    pub(crate) dead: Option<&'a H>,
}

/// With `--nearby prefer`, a node sends extra offers to the other nodes, to find close peers there.
/// It does so only while it has at most this many times as many receivers as they have.
///
/// Otherwise a few peers on the other nodes would be flooded with offers.
const MAX_NODE_SKEW: u64 = 3;

/// Peers of a swarm on other nodes that offers may go to, in [`DrawWeights`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Elsewhere {
    pub(crate) all: u64,
    pub(crate) incomplete: u64,
}

impl Elsewhere {
    const fn among(self, among: Among) -> u64 {
        match among {
            Among::All => self.all,
            Among::Leechers => self.incomplete,
            Among::Seeders => self.all - self.incomplete,
        }
    }
}

/// The result of an announce.
#[derive(Debug)]
pub(crate) enum Outcome<H> {
    Accepted {
        complete: u32,
        incomplete: u32,
        /// This connection did not own the peer before.
        joined: bool,
        /// The number of seeders or leechers has changed.
        changed: bool,
        /// In a cluster: which offers are for peers here.
        allocation: Option<OfferAllocation>,
    },
    /// The id belongs to another connection.
    Owned(H),
    /// A new swarm would exceed the limit of this process, or that of the client's site.
    TooManySwarms(Full),
    /// The connection or its site has as many peers as it may.
    TooManyOnConnection,
}

/// The result of [`Swarms::leave`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Left {
    /// The seeders that remain in the swarm.
    pub(crate) complete: u32,
    pub(crate) incomplete: u32,
    /// The role that the peer had, if it was there.
    pub(crate) role: Option<Role>,
}

/// Offers from another node, which need receivers here.
#[derive(Debug)]
pub(crate) struct Arrival {
    pub(crate) sender: PeerId,
    pub(crate) reach: Reach,
    /// The sender is a seeder, so other seeders get only the offers that leechers cannot take.
    pub(crate) leechers_first: bool,
    pub(crate) count: usize,
    /// How many of the offers are for peers in the sender's network or provider.
    pub(crate) close: usize,
}

/// The numbers of swarms, seeders and leechers on this node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Totals {
    pub(crate) swarms: usize,
    pub(crate) complete: usize,
    pub(crate) incomplete: usize,
}

/// What [`Swarms::expire`] removed.
#[derive(Debug)]
pub(crate) struct Expired<H> {
    /// The connection of each peer that has expired. Peers that were only evicted are not listed.
    pub(crate) peers: Vec<H>,
    /// How many swarms were evicted because the tracker is nearly full.
    pub(crate) evicted: usize,
    /// Swarms whose counts changed.
    pub(crate) changed: Vec<InfoHash>,
}

impl<H: Handle> Swarms<H> {
    pub(crate) fn new(max_swarms: usize) -> Self {
        Self {
            map: DashMap::with_shard_amount(SHARDS),
            founders: Mutex::new(Founders::new(max_swarms)),
            peers: Default::default(),
        }
    }

    /// Adds or refreshes a peer, and puts the local receivers of its offers into `chosen`, which
    /// must be empty.
    ///
    /// A peer id of another connection is taken over only if that connection has ended or is
    /// `request.dead`.
    pub(crate) fn announce(
        &self,
        request: &Request<'_, H>,
        rng: &mut impl Rng,
        chosen: &mut Vec<(PeerId, H)>,
    ) -> Outcome<H> {
        let key = request.connection.reach().key(request.info_hash);
        let mut entry = match self.map.entry(key) {
            Entry::Occupied(entry) => entry.into_ref(),
            Entry::Vacant(entry) => {
                if request.known_only {
                    return Outcome::TooManyOnConnection;
                }
                let founder = request.connection.site();
                if let Err(full) = self.founders().found(founder) {
                    return Outcome::TooManySwarms(full);
                }
                let mut swarm = Swarm::new(founder);
                swarm.info_hash = (key != request.info_hash).then(|| request.info_hash.into());
                entry.insert(swarm)
            }
        };
        let swarm = entry.value_mut();
        let joined = match swarm.owner(&request.peer_id) {
            Some(owner) if owner == request.connection => false,
            Some(owner) if !owner.has_ended() && request.dead != Some(owner) => {
                return Outcome::Owned(owner.clone());
            }
            _ => true,
        };
        if joined && request.known_only {
            return Outcome::TooManyOnConnection;
        }
        let Request {
            peer_id,
            connection,
            presence,
            now_ms,
            ..
        } = *request;
        let change = swarm.announce(peer_id, connection, presence, now_ms);
        self.count(change);
        let allocation = choose_receivers(swarm, request, joined, rng, chosen);
        let (complete, incomplete) = swarm.counts();
        Outcome::Accepted {
            complete,
            incomplete,
            joined,
            changed: change.from != Some(change.to),
            allocation,
        }
    }

    /// Removes a peer if it belongs to the connection, and returns the swarm's remaining counts. If
    /// another connection owns the peer id, that connection is the error.
    pub(crate) fn leave(
        &self,
        info_hash: &InfoHash,
        peer_id: &PeerId,
        connection: &H,
    ) -> Result<Left, H> {
        let key = connection.reach().key(*info_hash);
        let Some(mut entry) = self.map.get_mut(&key) else {
            return Ok(Left {
                complete: 0,
                incomplete: 0,
                role: None,
            });
        };
        let swarm = entry.value_mut();
        let removed = swarm.remove(peer_id, connection);
        match removed {
            Some(role) => self.lose(role, 1),
            None => {
                if let Some(owner) = swarm.owner(peer_id) {
                    return Err(owner.clone());
                }
            }
        }
        let (complete, incomplete) = swarm.counts();
        drop(entry);
        if (complete, incomplete) == (0, 0)
            && let Some((_, swarm)) = self.map.remove_if(&key, |_, swarm| swarm.is_empty())
        {
            self.founders().forget(swarm.founder());
        }
        Ok(Left {
            complete,
            incomplete,
            role: removed,
        })
    }

    /// Sets whether a peer of the swarm `info_hash` is *spare*, which means that it gets no offers.
    /// See [`Swarm::set_spare`].
    pub(crate) fn set_spare(
        &self,
        info_hash: &InfoHash,
        peer_id: &PeerId,
        connection: &H,
        is_spare: bool,
    ) {
        if let Some(mut swarm) = self.map.get_mut(&connection.reach().key(*info_hash)) {
            swarm.set_spare(peer_id, connection, is_spare);
        }
    }

    /// The connection that owns a peer id.
    pub(crate) fn owner(&self, info_hash: &InfoHash, peer_id: &PeerId) -> Option<H> {
        self.map.get(info_hash)?.owner(peer_id).cloned()
    }

    /// The connections of a swarm's peers for which `is_wanted` returns `true`.
    pub(crate) fn connections(
        &self,
        info_hash: &InfoHash,
        is_wanted: impl Fn(&H) -> bool,
    ) -> Vec<H> {
        let swarm = self.map.get(info_hash);
        let all = swarm.iter().flat_map(|swarm| swarm.peers());
        let all = all.map(|(_, _, connection)| connection);
        all.filter(|site| is_wanted(site)).cloned().collect()
    }

    /// The counts and the infohash of one swarm. For an unknown swarm, the counts are zero and the
    /// infohash is `key`.
    pub(crate) fn scrape(&self, key: InfoHash) -> ScrapeEntry {
        let swarm = self.map.get(&key);
        let info_hash = swarm.as_ref().and_then(|swarm| swarm.info_hash.as_deref());
        let info_hash = info_hash.copied().unwrap_or(key);
        let (complete, incomplete) = swarm.as_ref().map_or((0, 0), |swarm| swarm.counts());
        let downloaded = swarm.map_or(0, |swarm| swarm.downloaded());
        ScrapeEntry {
            info_hash,
            complete,
            incomplete,
            downloaded,
        }
    }

    /// How many peers of a swarm count when offers are shared out among nodes.
    pub(crate) fn weights(&self, info_hash: &InfoHash) -> DrawWeights {
        let swarm = self.map.get(info_hash);
        swarm.map(|swarm| swarm.weights()).unwrap_or_default()
    }

    /// The `count` swarms with most peers, the largest first.
    pub(crate) fn largest(&self, count: usize) -> Vec<ScrapeEntry> {
        // This is a min-heap, so `pop` removes the smallest swarm.
        let mut largest = BinaryHeap::with_capacity(count + 1);
        for swarm in &self.map {
            largest.push((Reverse(swarm.len()), *swarm.key()));
            if largest.len() > count {
                largest.pop();
            }
        }
        let largest = largest.into_sorted_vec().into_iter();
        largest
            .map(|(_, info_hash)| self.scrape(info_hash))
            .collect()
    }

    /// Removes the peers that have not announced since `oldest_announce_ms`, and then removes
    /// empty swarms.
    ///
    /// If the tracker is nearly full, it also evicts single-peer swarms of the largest
    /// [`Founders`]. It calls `visit` with the size of each remaining swarm, under a lock.
    pub(crate) fn expire(
        &self,
        oldest_announce_ms: u64,
        mut visit: impl FnMut(usize),
    ) -> Expired<H> {
        let mut expired = Expired {
            peers: Vec::new(),
            evicted: 0,
            changed: Vec::new(),
        };
        let mut surplus = self.founders().surplus();
        self.map.retain(|info_hash, swarm| {
            let founder = swarm.founder();
            let mut gives_way = false;
            if swarm.len() == 1
                && let Some(left) = surplus.get_mut(&founder).filter(|left| **left > 0)
            {
                *left -= 1;
                gives_way = true;
                expired.evicted += 1;
            }
            let (complete, incomplete) = swarm.expire(|peer| {
                let is_stale = peer.announced_ms < oldest_announce_ms;
                if is_stale {
                    expired.peers.push(peer.connection.clone());
                }
                gives_way || is_stale
            });
            self.lose(Role::Complete, complete);
            self.lose(Role::Incomplete, incomplete);
            if complete + incomplete > 0 {
                expired.changed.push(*info_hash);
            }
            if swarm.is_empty() {
                self.founders().forget(founder);
            } else {
                visit(swarm.len());
            }
            !swarm.is_empty()
        });
        expired
    }

    /// Whether [`expire`](Self::expire) should be called soon, to make room.
    pub(crate) fn is_crowded(&self) -> bool {
        self.founders().is_crowded()
    }

    /// Puts up to `count` random peers other than `except` into `chosen`.
    pub(crate) fn choose(
        &self,
        info_hash: &InfoHash,
        except: &PeerId,
        leechers_first: bool,
        count: usize,
        rng: &mut impl Rng,
        chosen: &mut Vec<(PeerId, H)>,
    ) {
        if let Some(swarm) = self.map.get(info_hash) {
            swarm.choose((*except).into(), leechers_first, count, rng, chosen);
        }
    }

    /// Puts the receivers for offers from another node into `chosen`, which must be empty.
    pub(crate) fn choose_for(
        &self,
        key: &InfoHash,
        arrival: &Arrival,
        rng: &mut impl Rng,
        chosen: &mut Vec<(PeerId, H)>,
    ) {
        let Some(swarm) = self.map.get(key) else {
            return;
        };
        let (sender, leechers_first) = (arrival.sender.into(), arrival.leechers_first);
        for network in arrival.reach.preferred() {
            swarm.choose_close(network, sender, leechers_first, arrival.close, rng, chosen);
        }
        swarm.choose_rest(sender, leechers_first, arrival.count, rng, chosen);
    }

    /// Calls `visit` with every swarm. A shard is locked meanwhile, so `visit` must not access the
    /// swarms.
    pub(crate) fn each(&self, mut visit: impl FnMut(InfoHash)) {
        self.map.iter().for_each(|swarm| visit(*swarm.key()));
    }

    /// Calls `visit` with every peer. A shard is locked meanwhile, so `visit` must not access the
    /// swarms.
    pub(crate) fn each_peer(&self, mut visit: impl FnMut(&PeerId, Role, &H)) {
        for swarm in &self.map {
            for (peer_id, role, connection) in swarm.peers() {
                visit(peer_id, role, connection);
            }
        }
    }

    pub(crate) fn totals(&self) -> Totals {
        let peers = |role: Role| self.peers[role as usize].load(Ordering::Relaxed);
        Totals {
            swarms: self.founders().swarms(),
            complete: peers(Role::Complete),
            incomplete: peers(Role::Incomplete),
        }
    }

    fn founders(&self) -> MutexGuard<'_, Founders> {
        self.founders.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn count(&self, change: Change) {
        if change.from == Some(change.to) {
            return;
        }
        if let Some(from) = change.from {
            self.lose(from, 1);
        }
        self.peers[change.to as usize].fetch_add(1, Ordering::Relaxed);
    }

    fn lose(&self, role: Role, count: usize) {
        self.peers[role as usize].fetch_sub(count, Ordering::Relaxed);
    }
}

/// Puts the local receivers of an announce into `chosen`, which must be empty. In a cluster, it
/// returns which offers go to those receivers, and which to other nodes.
///
/// With `--nearby prefer`, peers in the sender's own network are chosen first. The remaining offers
/// are then shared out among nodes, and only those that stay on this node go to peers of the
/// sender's provider. In another order, a provider with many peers here would keep the sender from
/// ever meeting its network on another node.
///
/// If the peer `has_joined` just now, one receiver may be replaced by a long-lived peer.
fn choose_receivers<H: Handle>(
    swarm: &Swarm<H>,
    request: &Request<'_, H>,
    has_joined: bool,
    rng: &mut impl Rng,
    chosen: &mut Vec<(PeerId, H)>,
) -> Option<OfferAllocation> {
    let (peer_id, site) = (request.peer_id, Some(request.connection.site()));
    let (sender, reach) = (Sender { peer_id, site }, request.connection.reach());
    let leechers_first = request.presence.role() == Role::Complete;
    let [network, provider] = reach.preferred();
    let close = reach.close_offers(request.receivers);
    if close > 0 {
        swarm.choose_close(network, sender, leechers_first, close, rng, chosen);
    }
    let allocation = request.elsewhere.map(|elsewhere| {
        let among = Among::in_order(leechers_first)[0];
        swarm.choose_in_crowd(
            sender,
            among,
            elsewhere.among(among),
            request.receivers,
            rng,
            chosen,
        );
        let mut allocation = OfferAllocation::with_local(chosen.len());
        // The peers that were just chosen all belong to the first group.
        let mut neighbors = chosen.len();
        for &among in Among::in_order(leechers_first) {
            let here = swarm.eligible(&peer_id, among).saturating_sub(neighbors);
            let mut there = elsewhere.among(among);
            // If this node has some peers of the sender's network but too few, other nodes probably
            // have more.
            if neighbors > 0 && there * MAX_NODE_SKEW >= here as u64 {
                allocation.fill(0, there, close, rng);
                there -= (allocation.used() - neighbors) as u64;
            }
            allocation.fill(here, there, request.receivers, rng);
            neighbors = 0;
        }
        allocation
    });
    if provider.is_some() {
        let stays = |place: &usize| allocation.is_none_or(|allocation| allocation.is_local(*place));
        let close = (0..close).filter(stays).count();
        swarm.choose_close(provider, sender, leechers_first, close, rng, chosen);
    }
    let receivers = allocation.map_or(request.receivers, |allocation| allocation.local());
    if receivers > chosen.len() {
        swarm.choose_rest(sender, leechers_first, receivers, rng, chosen);
        if has_joined {
            swarm.include_lasting_peer(request.now_ms, rng, chosen);
        }
    }
    allocation
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::core::site::Site;
    use rand::SeedableRng;
    use rand::rngs::StdRng;
    use std::cell::Cell;
    use std::rc::Rc;

    /// A connection by its number; its peers may be replaced once it has ended.
    #[derive(Debug, Clone)]
    struct Number(u8, Rc<Cell<bool>>);

    impl PartialEq for Number {
        fn eq(&self, other: &Self) -> bool {
            self.0 == other.0
        }
    }

    impl Handle for Number {
        fn has_ended(&self) -> bool {
            self.1.get()
        }

        fn site(&self) -> Site {
            Site::Single(u64::from(self.0))
        }
    }

    fn connection(number: u8) -> Number {
        Number(number, Rc::default())
    }

    const PRESENCE: Presence = Presence {
        complete: false,
        just_completed: false,
    };

    fn request(peer: u8, connection: &Number) -> Request<'_, Number> {
        Request {
            info_hash: InfoHash::new([1; 20]),
            peer_id: PeerId::new([peer; 20]),
            connection,
            presence: PRESENCE,
            receivers: 0,
            elsewhere: None,
            now_ms: 0,
            known_only: false,
            dead: None,
        }
    }

    fn totals(swarms: usize, complete: usize, incomplete: usize) -> Totals {
        Totals {
            swarms,
            complete,
            incomplete,
        }
    }

    #[test]
    fn an_id_passes_on_when_its_connection_has_ended_or_is_taken_over() {
        let (mut rng, mut chosen) = (StdRng::seed_from_u64(1), Vec::new());
        let swarms = Swarms::new(10);
        let (first, second, third) = (connection(1), connection(2), connection(3));
        let mut announce = |request| swarms.announce(&request, &mut rng, &mut chosen);
        assert!(matches!(
            announce(request(7, &first)),
            Outcome::Accepted { joined: true, .. }
        ));
        assert!(matches!(
            announce(request(7, &second)),
            Outcome::Owned(owner) if owner == first
        ));
        first.1.set(true);
        assert!(matches!(
            announce(request(7, &second)),
            Outcome::Accepted { joined: true, .. }
        ));
        let wrong = Request {
            dead: Some(&first),
            ..request(7, &third)
        };
        assert!(
            matches!(announce(wrong), Outcome::Owned(owner) if owner == second),
            "another connection was found dead"
        );
        let taken = Request {
            dead: Some(&second),
            ..request(7, &third)
        };
        assert!(matches!(
            announce(taken),
            Outcome::Accepted {
                joined: true,
                changed: false,
                ..
            }
        ));
        assert_eq!(swarms.totals(), totals(1, 0, 1));
    }

    #[test]
    fn totals_follow_every_way_in_and_out() {
        let (mut rng, mut chosen) = (StdRng::seed_from_u64(1), Vec::new());
        let swarms = Swarms::new(2);
        let (old, young) = (connection(1), connection(9));
        let seeder = Request {
            presence: Presence {
                complete: true,
                ..PRESENCE
            },
            ..request(1, &old)
        };
        swarms.announce(&seeder, &mut rng, &mut chosen);
        let fresh = Request {
            now_ms: 100,
            ..request(2, &young)
        };
        swarms.announce(&fresh, &mut rng, &mut chosen);
        let other = |number| Request {
            info_hash: InfoHash::new([number; 20]),
            now_ms: 100,
            ..request(3, &young)
        };
        swarms.announce(&other(2), &mut rng, &mut chosen);
        assert!(matches!(
            swarms.announce(&other(3), &mut rng, &mut chosen),
            Outcome::TooManySwarms(Full::Tracker)
        ));
        assert_eq!(swarms.totals(), totals(2, 1, 2));

        let mut sizes = Vec::new();
        let expired = swarms.expire(50, |size| sizes.push(size));
        assert_eq!(
            (expired.peers, expired.changed.len()),
            (vec![old.clone()], 1)
        );
        assert_eq!(sizes, [1, 1]);
        assert_eq!(swarms.totals(), totals(2, 0, 2));

        let (hash, peer) = (InfoHash::new([1; 20]), PeerId::new([2; 20]));
        assert_eq!(swarms.leave(&hash, &peer, &old), Err(young.clone()));
        let left = swarms.leave(&hash, &peer, &young).unwrap();
        assert!(left.role.is_some() && left.incomplete == 0);
        assert_eq!(swarms.leave(&hash, &peer, &young).unwrap().role, None);
        assert_eq!(swarms.totals(), totals(1, 0, 1));
    }
}
