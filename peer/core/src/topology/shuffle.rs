//! In a shuffle, a member trades a few peer addresses with a random member.
//!
//! The shuffle is forwarded to random neighbours for a few hops, and the last member replies along
//! the same path. Both thereby learn of members that are not their neighbours (the *passive view*
//! of HyParView: Leitão, Pereira and Rodrigues, DSN 2007).
//!
//! A member that needs links sends a *walk*, which is a request that is forwarded through the mesh.
//! When random walks find nobody, it directs a walk to one of these addresses. The addresses are
//! not verified, because an invented address costs only one walk.

use std::time::Duration;

use easypeers_proto::wire::frame::{Shuffle, ShuffleReply, WalkTarget};
use easypeers_proto::{MessageId, PeerId};
use rand::RngExt;
use rand::seq::{IndexedRandom, IteratorRandom};

use super::{Context, Output};
use super::{Topology, is_from, walk};
use crate::message::LinkId;
use crate::neighbors::{Neighbors, Penalty};
use crate::random::Random;
use crate::time::Mono;

/// The capacity of the passive view.
const MAX_PASSIVE_PEERS: usize = 48;

/// How many neighbours, and how many members of the passive view, one shuffle names.
const SAMPLE_SIZES: (usize, usize) = (3, 5);

/// How many links a shuffle travels along.
pub(super) const SHUFFLE_HOPS: u8 = 6;

/// The average time between two shuffles that we start.
const SHUFFLE_INTERVAL: Duration = Duration::from_secs(120);

/// The members that we have heard of in shuffles and goodbyes, and the time of our next shuffle.
#[derive(Debug, Default)]
pub(super) struct PassiveView {
    peers: Vec<PeerId>,
    next: Option<Mono>,
    /// The id of our latest shuffle, until its reply arrives.
    sent: Option<MessageId>,
}

impl PassiveView {
    /// Asserts that the view is within its capacity.
    #[cfg(any(test, fuzzing, debug_assertions))]
    pub(super) fn check(&self) {
        assert!(self.peers.len() <= MAX_PASSIVE_PEERS, "members heard of");
    }

    /// When the next shuffle is due.
    pub(super) fn due(&self) -> Mono {
        self.next.unwrap_or(Mono::ZERO)
    }

    /// Returns whether a shuffle is due, and if so schedules the next. The first call only
    /// schedules.
    pub(super) fn is_time(&mut self, now: Mono, rng: &mut Random) -> bool {
        let due = self.next;
        if due.is_some_and(|due| due > now) {
            return false;
        }
        let part = rng.random_range(0.5..1.5);
        self.next = Some(now + SHUFFLE_INTERVAL.mul_f64(part));
        due.is_some()
    }

    /// Records that we have sent a shuffle.
    pub(super) fn start(&mut self, id: MessageId) {
        self.sent = Some(id);
    }

    /// Whether this is the reply to our latest shuffle. Only the first reply counts.
    pub(super) fn take_answer(&mut self, id: MessageId) -> bool {
        let ours = self.sent == Some(id);
        if ours {
            self.sent = None;
        }
        ours
    }

    /// A random member of the passive view.
    pub(super) fn any(&self, rng: &mut Random) -> Option<PeerId> {
        self.peers.choose(rng).copied()
    }

    /// A random sample of our neighbours and of the passive view.
    pub(super) fn sample(&self, neighbors: &Neighbors, rng: &mut Random) -> Vec<PeerId> {
        let active: Vec<PeerId> = neighbors.mesh_links().map(|(_, link)| link.peer).collect();
        let mut peers = active.into_iter().sample(rng, SAMPLE_SIZES.0);
        let others = self.peers.iter().copied();
        peers.extend(others.sample(rng, SAMPLE_SIZES.1));
        peers
    }

    /// Adds these members to the passive view. When it is full, they replace random entries.
    pub(super) fn remember(
        &mut self,
        me: PeerId,
        rng: &mut Random,
        peers: impl IntoIterator<Item = PeerId>,
    ) {
        for peer in peers {
            if peer == me || self.peers.contains(&peer) {
                continue;
            }
            if self.peers.len() < MAX_PASSIVE_PEERS {
                // Doubling the capacity would allocate more than the view can ever use.
                self.peers.reserve_exact(1);
                self.peers.push(peer);
            } else {
                let at = rng.random_range(0..MAX_PASSIVE_PEERS);
                self.peers
                    .get_mut(at)
                    .into_iter()
                    .for_each(|old| *old = peer);
            }
        }
    }
}

impl Topology {
    pub(super) fn start_shuffle(&mut self, now: Mono, cx: &mut Context<'_>) {
        let me = cx.neighbors.me();
        let random = WalkTarget::Random;
        let next = walk::next_hop(now, cx, &self.exchanges, random, None, me);
        let Some(next) = next else {
            return;
        };
        let id = MessageId::new(cx.rng.random());
        self.passive.start(id);
        self.exchanges.remember_ours(now, id, next, false);
        let shuffle = Shuffle {
            id,
            from: me,
            hops: 0,
            peers: self.passive.sample(cx.neighbors, cx.rng),
        };
        self.send(next, shuffle);
    }

    /// Forwards a shuffle to a random neighbour or, at the end of its path, stores its addresses
    /// and replies with ours. Either way, we learn a route to its author.
    pub(super) fn on_shuffle(
        &mut self,
        now: Mono,
        cx: &mut Context<'_>,
        link: LinkId,
        shuffle: Shuffle,
    ) {
        let Shuffle { id, from, .. } = shuffle;
        let me = cx.neighbors.me();
        if !is_from(cx.neighbors, link, from, shuffle.hops) {
            return self.penalize(link, Penalty::BrokenRule);
        }
        if self.exchanges.has_path(id) {
            return;
        }
        self.exchanges.remember_walk(now, id, link);
        let hops = shuffle.hops.saturating_add(1);
        self.out.push(Output::RouteLearnt(from, link, hops));
        let random = WalkTarget::Random;
        let next = walk::next_hop(now, cx, &self.exchanges, random, Some(link), from);
        if hops < SHUFFLE_HOPS
            && let Some(next) = next.filter(|next| *next != link)
        {
            return self.send(next, Shuffle { hops, ..shuffle });
        }
        let peers = self.passive.sample(cx.neighbors, cx.rng);
        self.passive.remember(me, cx.rng, shuffle.peers);
        self.passive.remember(me, cx.rng, [from]);
        self.send(link, ShuffleReply { id, peers });
    }

    /// Stores the addresses in the reply to our own shuffle, or passes another member's reply back
    /// along its path.
    pub(super) fn on_shuffle_reply(&mut self, cx: &mut Context<'_>, reply: ShuffleReply) {
        if self.passive.take_answer(reply.id) {
            return self
                .passive
                .remember(cx.neighbors.me(), cx.rng, reply.peers);
        }
        if self.exchanges.is_ours(reply.id) {
            return;
        }
        let back = self.exchanges.seeker(reply.id);
        if let Some(link) = back.filter(|link| cx.neighbors.is_up(*link)) {
            self.send(link, reply);
        }
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;

    use super::*;

    #[test]
    fn as_many_members_are_remembered_as_there_is_room_for() {
        let mut rng = Random::seed_from_u64(2);
        let mut view = PassiveView::default();
        let me = PeerId::new([0; 20]);
        let peers = (0..=255u8).map(|at| PeerId::new([at; 20]));
        view.remember(me, &mut rng, peers);
        assert_eq!(view.peers.len(), MAX_PASSIVE_PEERS);
        assert!(!view.peers.contains(&me));
    }

    #[test]
    fn an_answer_is_taken_once() {
        let mut view = PassiveView::default();
        let id = MessageId::new([1; 20]);
        assert!(!view.take_answer(id));
        view.start(id);
        assert!(view.take_answer(id) && !view.take_answer(id));
    }
}
