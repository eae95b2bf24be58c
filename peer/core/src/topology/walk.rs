//! Walks: LINK_REQUEST travels through the mesh until it finds a member. Each member on its way
//! remembers where it came from first, and what is found is sent back that way, never in a circle.
//!
//! A member below its target is found by another one below its target within [`PAIRING`] links, and
//! beyond that by any member that can host a guest. A walk for a flip ends wherever its last link leads.

use std::time::Duration;

use easypeers_proto::wire::frame::{LinkRequest, Purpose, WalkTarget};
use easypeers_proto::{MessageId, PeerId};
use rand::RngExt;
use rand::seq::IndexedRandom;

use super::exchange::Exchanges;
use super::{Context, Topology, exchange, is_from};
use crate::count::add;
use crate::message::LinkId;
use crate::neighbors::{Neighbors, Penalty};
use crate::random::Random;
use crate::time::Mono;

/// Links of a walk on which only members below their target invite.
pub(super) const PAIRING: u8 = 6;

/// Links of a walk in all: enough to reach any part of a mesh of a million members.
pub(super) const WALK: u8 = 16;

/// Links of the walk to a member that starts a flip for a merge.
pub(super) const SPREAD: u8 = 8;

/// First and longest pause after walks that brought nothing.
const PAUSE: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(60));

/// The pause from which on a member that we have heard of is asked, because random walks find nobody.
const FRUITLESS: Duration = Duration::from_secs(4);

/// After a link came up, this long for its host to bring another one.
const SPLITTING: Duration = Duration::from_secs(2);

/// After a single link was lost, this long for a newcomer to take its place.
const NEWCOMER: Duration = Duration::from_secs(60);

/// When our next walk starts.
#[derive(Debug)]
pub(super) struct Search {
    next: Mono,
    pause: Duration,
}

impl Search {
    pub(super) const fn new() -> Self {
        Self {
            next: Mono::ZERO,
            pause: PAUSE.0,
        }
    }

    pub(super) const fn next(&self) -> Mono {
        self.next
    }

    /// Whether random walks have found nobody for a while.
    pub(super) fn is_fruitless(&self) -> bool {
        self.pause >= FRUITLESS
    }

    /// A walk brought nothing. The pause before the next one grows each time.
    pub(super) fn back_off(&mut self, now: Mono, rng: &mut Random) {
        let part = rng.random_range(0.75..=1.0);
        self.next = now + self.pause.mul_f64(part);
        self.pause = (self.pause * 2).min(PAUSE.1);
    }

    /// A link was lost: look at once.
    pub(super) fn hurry(&mut self, now: Mono) {
        self.pause = PAUSE.0;
        self.next = self.next.min(now);
    }

    /// One link was lost: a newcomer may take its place.
    pub(super) fn wait_for_newcomer(&mut self, now: Mono) {
        self.pause = PAUSE.0;
        self.next = now + NEWCOMER;
    }

    /// A link came up: its host may bring another one.
    pub(super) fn wait_for_host(&mut self, now: Mono) {
        self.pause = PAUSE.0;
        self.next = now + SPLITTING;
    }
}

/// Where a walk goes next. Never back, unless there is no other way, and never to its author by another way: that would
/// take it for a lie.
pub(super) fn next_hop(
    now: Mono,
    cx: &mut Context<'_>,
    exchanges: &Exchanges,
    target: WalkTarget,
    from: Option<LinkId>,
    walker: PeerId,
) -> Option<LinkId> {
    let directed = match target {
        WalkTarget::Random => None,
        WalkTarget::To(peer) => cx.routes.way(now, cx.neighbors, peer, from),
        WalkTarget::Along(walk) => exchanges
            .seeker(walk)
            .filter(|link| Some(*link) != from && cx.neighbors.is_up(*link)),
    };
    let others: Vec<LinkId> = (cx.neighbors.mesh_links())
        .filter(|(id, link)| Some(*id) != from && link.peer != walker)
        .map(|(id, _)| id)
        .collect();
    let directed = directed.filter(|link| others.contains(link));
    directed.or_else(|| others.choose(cx.rng).copied()).or(from)
}

impl Topology {
    pub(super) fn may_request(&self, neighbors: &Neighbors) -> bool {
        self.demand(neighbors).links_to_request() > 0
            && self.exchanges.walks() < exchange::REQUESTS
            && neighbors.has_mesh_link()
    }

    /// Starts walks for the links that are missing.
    pub(super) fn request_links(&mut self, now: Mono, cx: &mut Context<'_>) {
        while now >= self.search.next() && self.may_request(cx.neighbors) {
            let missing = self.demand(cx.neighbors).links_to_request();
            let target = match self.passive.any(cx.rng) {
                Some(peer) if self.search.is_fruitless() => WalkTarget::To(peer),
                _ => WalkTarget::Random,
            };
            if !self.start_walk(now, cx, Purpose::Links, target, missing.min(2), missing) {
                return;
            }
        }
    }

    /// Sends out a walk that may bring this many links. Whether there is a way for it.
    pub(super) fn start_walk(
        &mut self,
        now: Mono,
        cx: &mut Context<'_>,
        purpose: Purpose,
        target: WalkTarget,
        links: usize,
        missing: usize,
    ) -> bool {
        let me = cx.neighbors.me();
        let Some(link) = next_hop(now, cx, &self.exchanges, target, None, me) else {
            return false;
        };
        let id = MessageId::new(cx.rng.random());
        self.exchanges.request(now, id, purpose, links);
        self.exchanges.remember_ours(now, id, link, true);
        let request = LinkRequest {
            id,
            from: me,
            hops: 0,
            purpose,
            missing: u32::try_from(missing).unwrap_or(u32::MAX),
            target,
        };
        self.send(link, request);
        true
    }

    pub(super) fn on_link_request(
        &mut self,
        now: Mono,
        cx: &mut Context<'_>,
        link: LinkId,
        request: LinkRequest,
    ) {
        let LinkRequest { id, from, .. } = request;
        // A neighbour without another link sends our own walk back.
        let ours = from == cx.neighbors.me() && self.exchanges.is_ours(id);
        // On a slow link, it may come back after we have forgotten it.
        if !ours && from == cx.neighbors.me() && request.hops == 1 {
            return add(&mut self.dropped_walks, 1);
        }
        if !ours && !is_from(cx.neighbors, link, from, request.hops) {
            return self.penalize(link, Penalty::BrokenRule);
        }
        let up_since = cx.neighbors.get(link).and_then(|link| link.up_since());
        let up_since = up_since.unwrap_or(now);
        if !ours && self.exchanges.has_request(id) {
            return self.reject();
        }
        // An honest neighbour exceeds this limit too: in a small room, one walk crosses the same link up to eight times.
        if !self.exchanges.take_walk(now, link, up_since) {
            return add(&mut self.dropped_walks, 1);
        }
        if !ours && !self.exchanges.has_path(id) {
            self.exchanges.remember_walk(now, id, link);
        }
        let hops = request.hops.saturating_add(1);
        if !ours && self.ends_here(now, cx.neighbors, link, hops, &request) {
            return self.end_walk(now, cx, link, request);
        }
        if hops < WALK {
            let target = match request.target {
                // It has arrived where the other walk came from, or nobody knows that walk.
                WalkTarget::Along(walk) if !self.exchanges.has_path(walk) => WalkTarget::Random,
                target => target,
            };
            let next = next_hop(now, cx, &self.exchanges, target, Some(link), from);
            // Two peers that know only each other would pass it to and fro.
            if let Some(next) = next.filter(|next| !ours || *next != link) {
                let request = LinkRequest {
                    hops,
                    target,
                    ..request
                };
                self.send(next, request);
            }
        }
    }

    fn ends_here(
        &self,
        now: Mono,
        neighbors: &Neighbors,
        link: LinkId,
        hops: u8,
        request: &LinkRequest,
    ) -> bool {
        let free =
            || self.exchanges.may_invite(now, link) && self.is_stranger(neighbors, request.from);
        let is_target = request.target == WalkTarget::To(neighbors.me());
        let demand = self.demand(neighbors);
        match request.purpose {
            Purpose::Merge => hops >= SPREAD,
            Purpose::Direct => is_target && free(),
            Purpose::Flip => {
                let has_room = demand.acceptable_links() > 0 && self.exchanges.may_host(link);
                hops == WALK && has_room && free()
            }
            Purpose::Links => {
                let came_far = hops > PAIRING || is_target;
                let may_host = || {
                    (came_far && request.missing > 1)
                        && self.exchanges.may_host(link)
                        && self.may_host(neighbors)
                };
                free() && (demand.links_to_request() > 0 || may_host())
            }
        }
    }

    /// Whether another guest could be taken in.
    pub(super) fn may_host(&self, neighbors: &Neighbors) -> bool {
        self.demand(neighbors).acceptable_links() > self.surplus.running()
            && neighbors.mesh_links().count() > 1
    }

    fn end_walk(&mut self, now: Mono, cx: &mut Context<'_>, link: LinkId, request: LinkRequest) {
        let LinkRequest { id, from, .. } = request;
        match request.purpose {
            Purpose::Merge => self.flip_along(now, cx, id),
            Purpose::Direct if !self.may_link_in_bulk(cx.neighbors) => {
                self.refuse(cx.neighbors, link, id, from);
            }
            purpose => {
                self.count_connection(now, cx.neighbors, link);
                self.invite(now, link, id, from, purpose, None);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;

    use super::*;

    #[test]
    fn pauses_grow_until_a_link_is_lost() {
        let mut rng = Random::seed_from_u64(1);
        let mut search = Search::new();
        let mut pauses = Vec::new();
        let mut now = Mono::ZERO;
        for _ in 0..8 {
            search.back_off(now, &mut rng);
            pauses.push((search.next() - now).as_secs_f64());
            now = search.next();
        }
        assert!(pauses.windows(2).take(5).all(|two| two[0] < two[1]));
        assert!(pauses[7] > 45.0 && pauses[7] <= 60.0, "{pauses:?}");
        assert!(search.is_fruitless());
        search.back_off(now, &mut rng);
        search.hurry(now);
        assert_eq!(search.next(), now);
        assert!(!search.is_fruitless());
    }
}
