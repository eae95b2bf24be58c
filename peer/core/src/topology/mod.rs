//! Decides which members we are linked to.
//!
//! A member can afford only a few WebRTC connections, yet the room must stay connected while
//! members come and go, even without a tracker. This module keeps the mesh close to a random graph
//! in which every member has `max_peers` links. A WebRTC peer cannot be dialled, so the offer and
//! the answer for a new link travel along existing links.
//!
//! # Terms
//!
//! - A member with `max_peers` links is *full*, and any further link is *surplus*. `demand`
//!   computes how many links to request or accept.
//! - A *walk* is a request that is forwarded from neighbour to neighbour until a member accepts it
//!   (`walk`).
//! - An *exchange* is the offer and the answer for one new link. The *inviter* makes the offer, and
//!   the *seeker* answers it. The members between them form its *path* (`exchange`, `signals`). An
//!   offer is *unasked* if no walk of the seeker requested it (`unasked`).
//! - In a *split*, a full member (the *splitter*) makes room for a member that needs links (the
//!   *guest*) by handing it one neighbour (the *partner*). See `surplus` and the example below.
//! - In a *flip*, two full members link to each other and each give up a neighbour. Those two
//!   neighbours are then linked instead, which keeps the mesh random (`flip`).
//! - A *beacon* is a signed heartbeat that is flooded once a minute (`beacons`). New neighbours
//!   that have heard different beacons are in separate meshes, and *merge* them with several flips
//!   (`merge`).
//! - A *bridge* is a link that reconnects a room that was partitioned. It is the last link to be
//!   closed as surplus. A split or a flip may replace it, because they leave another path in its
//!   place.
//! - A *shuffle* trades peer addresses with a random member, for use when walks find nobody
//!   (`shuffle`).
//! - A *bulk link* is an extra link for heavy traffic between two members (`bulk_link`).
//!
//! # Example: joining a mesh in which everybody is full
//!
//! ```text
//! S ----- P        S ----- P        S       P
//!                   \                \     /
//!     G              `-G              `-G-'
//!  before          after step 1     after step 4
//! ```
//!
//! 1. The splitter S accepts a link to the guest G, and now has a surplus link.
//! 2. S sends SPLIT with G's address to the partner P.
//! 3. P makes an offer to G, and G answers. S relays both.
//! 4. When that link is up, P closes its link to S.
//!
//! S and P have as many links as before, and G has gained two.
//!
//! # Invariants
//!
//! - There are at most [`SLACK`](crate::neighbors::SLACK) links above `max_peers`.
//! - A split or a flip closes a link only after its replacement is up.
//! - A neighbour with fewer than two links is not dropped as surplus.
//! - Every operation has a deadline, and every map is bounded.

mod beacons;
mod bulk_link;
mod demand;
mod exchange;
mod flip;
mod interface;
mod merge;
mod shuffle;
mod signals;
mod surplus;
#[cfg(test)]
mod tests;
mod tree_links;
mod unasked;
mod walk;

use std::time::Duration;

use easypeers_proto::PeerId;
use easypeers_proto::wire::frame::{Beacons as BeaconsFrame, Frame, Purpose, Split};

use crate::count::add;
use crate::message::{LinkId, Signed};
use crate::neighbors::{Neighbors, Penalty, Reason};
use crate::time::{Mono, Now};
use crate::tree::Tree;
use beacons::Beacons;
use bulk_link::BulkLinks;
use demand::Demand;
use exchange::Exchanges;
use flip::Flips;
use shuffle::PassiveView;
use surplus::{Surplus, counted_up};
use unasked::Unasked;
use walk::Search;

pub use interface::{Context, Input, Output};

/// The average time between two flips that a browser tab starts. It is long because each flip costs
/// new connections.
pub const BROWSER_FLIP_INTERVAL: Duration = Duration::from_secs(7200);

/// If the tracker counts at least this many peers in the room (the *swarm*), a member that loses a
/// single link waits for a newcomer to fill the gap, which saves a connection.
///
/// In a smaller swarm, it looks for a replacement at once.
const LARGE_SWARM: usize = 100;

/// Which links we have and want.
#[derive(Debug)]
pub struct Topology {
    exchanges: Exchanges,
    unasked: Unasked,
    search: Search,
    surplus: Surplus,
    flips: Flips,
    bulk: BulkLinks,
    /// The peer addresses that we have learned from shuffles and goodbyes.
    passive: PassiveView,
    beacons: Beacons,
    /// The swarm's size as reported by a tracker, or 0 if none has reported it.
    swarm_size: usize,
    merges: u64,
    /// Frames that broke a rule or a limit.
    rejected: u64,
    /// Walks that were dropped without a penalty, such as those above their link's rate limit.
    pub(crate) dropped_walks: u64,
    out: Vec<Output>,
}

impl Topology {
    /// Starts with no links. `flip_interval` is the average time between two flips that we start.
    #[must_use]
    pub fn new(flip_interval: Duration) -> Self {
        Self {
            exchanges: Exchanges::new(),
            unasked: Unasked::default(),
            search: Search::new(),
            surplus: Surplus::new(),
            flips: Flips::new(flip_interval),
            bulk: BulkLinks::default(),
            passive: PassiveView::default(),
            beacons: Beacons::new(),
            swarm_size: 0,
            merges: 0,
            rejected: 0,
            dropped_walks: 0,
            out: Vec::new(),
        }
    }

    /// Takes an input. Follow with [`take_outputs`](Self::take_outputs).
    pub fn handle(&mut self, clocks: Now, cx: &mut Context<'_>, input: Input) {
        let now = clocks.mono;
        match input {
            Input::LinkRequest(link, request) => self.on_link_request(now, cx, link, request),
            Input::Signal(link, signal) => self.on_signal(now, cx, link, signal),
            Input::Split(link, split) => self.on_split(now, cx, link, split),
            Input::Flip(link, flip) => self.on_flip(now, cx, link, flip),
            Input::Shuffle(link, shuffle) => self.on_shuffle(now, cx, link, shuffle),
            Input::ShuffleReply(reply) => self.on_shuffle_reply(cx, reply),
            Input::Beacons(link, frame) => self.on_beacons(clocks, cx, link, &frame.beacons),
            Input::Hints(peers) => self.passive.remember(cx.neighbors.me(), cx.rng, peers),
            Input::Describe(signal) => self.describe(cx.neighbors, signal),
            Input::ExchangeFailed(id) => {
                self.note_fruitless(now, cx.neighbors, id);
                self.on_exchange_failed(now, cx, id);
            }
            Input::ExchangeDeclined(id) => {
                self.unasked.fail(id);
                self.exchanges.decline(now, id);
                self.on_exchange_failed(now, cx, id);
            }
            Input::LinkUp(link) => self.on_link_up(now, cx, link),
            Input::LinkSettled => self.search.wait_for_split(now),
            Input::LinkLost => self.on_link_lost(clocks, cx.neighbors),
            Input::Deprived => self.on_deprived(now, cx),
            Input::Bulk(peer) => self.request_bulk_link(now, cx, peer),
            Input::Used(link, peer) => {
                if cx.neighbors.get(link).is_some_and(|link| link.peer == peer) {
                    self.bulk.note_used(now, link);
                }
            }
            Input::BeaconTimeout => self.on_beacon_timeout(clocks, cx),
            Input::Timeout => self.end_late(now, cx),
            Input::Search => self.look_for_links(now, cx),
        }
    }

    /// Asserts that all tables are within their limits.
    #[cfg(any(test, fuzzing, debug_assertions))]
    pub(crate) fn check(&self, neighbors: &Neighbors) {
        self.exchanges.check(neighbors);
        self.unasked.check(neighbors);
        self.surplus.check(neighbors);
        self.flips.check(neighbors);
        self.bulk.check(neighbors);
        self.passive.check();
        self.beacons.check();
    }

    /// Returns the outputs produced since the last call, in order.
    pub(crate) fn take_outputs(&mut self) -> Vec<Output> {
        std::mem::take(&mut self.out)
    }

    /// When [`Input::Timeout`] or [`Input::BeaconTimeout`] is due.
    #[must_use]
    pub fn deadline(&self, neighbors: &Neighbors) -> Option<Mono> {
        let next = self.may_request(neighbors).then(|| self.search.next());
        let idle = neighbors.has_mesh_link().then(|| {
            let idle = self.passive.due().min(self.flips.due());
            idle.min(self.beacons.deadline())
        });
        (self.exchanges.deadlines())
            .chain(self.surplus.deadlines())
            .chain(self.bulk.deadlines())
            .chain(next)
            .chain(idle)
            .min()
    }

    pub(crate) fn expire(&mut self, now: Mono) {
        self.exchanges.expire(now);
        self.surplus.expire(now);
        self.flips.expire(now);
    }

    pub(crate) const fn set_swarm_size(&mut self, size: usize) {
        self.swarm_size = size;
    }

    /// The swarm's size as reported by a tracker, or 0 if none has reported it.
    #[must_use]
    pub const fn swarm_size(&self) -> usize {
        self.swarm_size
    }

    /// How many merges with another mesh of the same topic we have started.
    #[must_use]
    pub const fn merges(&self) -> u64 {
        self.merges
    }

    /// Frames that broke a rule or a limit.
    #[must_use]
    pub const fn rejected(&self) -> u64 {
        self.rejected
    }

    /// How many offers to publish through trackers.
    #[must_use]
    pub fn offers_to_publish(&self, neighbors: &Neighbors) -> usize {
        self.demand(neighbors).offers_to_publish()
    }

    /// How many more links could be accepted now.
    #[must_use]
    pub fn acceptable_links(&self, neighbors: &Neighbors) -> usize {
        self.demand(neighbors).acceptable_links()
    }

    /// The link that will replace `link` when a running split or flip completes.
    pub(crate) fn heir(&self, link: LinkId) -> Option<LinkId> {
        self.surplus.heir(link)
    }

    pub(crate) fn forget_link(&mut self, link: LinkId) {
        self.exchanges.forget_link(link);
        self.unasked.forget_link(link);
        self.surplus.forget(link);
        self.flips.forget_link(link);
        self.bulk.forget(link);
    }

    /// Records a beacon, which may be our own. Returns whether to forward it.
    pub(crate) fn on_beacon(&mut self, now: Now, me: PeerId, beacon: &Signed) -> bool {
        self.beacons.on_beacon(now, me, beacon)
    }

    /// Notes that a beacon of another member has arrived, but was refused.
    pub(crate) const fn on_refused_beacon(&mut self) {
        self.beacons.on_refused();
    }

    /// The recent beacons that we report to a new neighbour, if there are any.
    pub(crate) fn beacons(&self) -> Option<BeaconsFrame> {
        let beacons = self.beacons.latest();
        (!beacons.is_empty()).then_some(BeaconsFrame { beacons })
    }

    /// Chooses a link to close if more than `most` are up, and refuses the flip that depended on
    /// it.
    pub(crate) fn let_go(
        &mut self,
        now: Mono,
        neighbors: &Neighbors,
        most: usize,
    ) -> Option<LinkId> {
        let (link, ended) = self
            .surplus
            .least_needed(now, neighbors, &self.bulk, most)?;
        if let Some(ended) = ended {
            self.refuse(neighbors, link, ended.id, ended.target);
        }
        Some(link)
    }

    fn demand(&self, neighbors: &Neighbors) -> Demand {
        let (invited, requested) = (
            self.exchanges.links_invited(),
            self.exchanges.links_requested(),
        );
        Demand::new(neighbors, self.bulk.len(), invited, requested)
    }

    /// Whether `peer` may become a neighbour: it is not us, not banned, and neither linked nor
    /// being linked.
    fn is_stranger(&self, neighbors: &Neighbors, peer: PeerId) -> bool {
        peer != neighbors.me()
            && !neighbors.has(peer)
            && !self.exchanges.involves(peer)
            && !neighbors.is_banned(peer)
    }

    fn send(&mut self, link: LinkId, frame: impl Into<Frame>) {
        self.out.push(Output::Send(link, frame.into()));
    }

    /// Counts a frame that has no effect because it breaks a limit.
    const fn reject(&mut self) {
        add(&mut self.rejected, 1);
    }

    /// Rejects a frame that no honest neighbour would send, and penalises its sender.
    fn penalize(&mut self, link: LinkId, penalty: Penalty) {
        self.reject();
        self.out.push(Output::Penalize(link, penalty));
    }

    /// Completes the exchanges that led to a new link, and closes the links that it replaces.
    fn on_link_up(&mut self, now: Mono, cx: &mut Context<'_>, id: LinkId) {
        let Some(link) = cx.neighbors.get(id) else {
            return;
        };
        self.surplus.note_link(now);
        self.unasked.settle(link.peer);
        let settled = self.exchanges.settle(link.peer);
        if settled.bulk {
            self.bulk.start(now, id);
        }
        for old in &settled.replaced {
            if cx.neighbors.is_up(*old) {
                self.out.push(Output::Replaced { old: *old, new: id });
                self.out.push(Output::Close(*old, Reason::Split));
            }
        }
        let said = link.said();
        let unneeded = self.demand(cx.neighbors).is_over_target()
            && said.links >= said.max_links
            && !link.is_v1();
        if unneeded && settled.replaced.is_empty() && !settled.bulk {
            // Both sides were full already. If an exchange led to this link or it is a bridge, its
            // offerer proposes a flip now. Otherwise the beacons decide later whether a flip is
            // worthwhile.
            self.surplus.await_proposal(now, id);
            if link.offered && (settled.by_exchange || self.surplus.is_bridge(id)) {
                self.propose_flip(now, cx, id);
            }
        }
    }

    /// Decides when to look for a replacement of a lost link. If several links are missing, it also
    /// reports that the mesh may be partitioned.
    fn on_link_lost(&mut self, now: Now, neighbors: &Neighbors) {
        let demand = self.demand(neighbors);
        match demand.links_below_target() {
            0 => {}
            // `now.mono` counts from our start, so a member that has just joined does not wait.
            1 if demand.counted() > 1
                && now.mono >= surplus::KEEP_SURPLUS_FOR
                && self.swarm_size >= LARGE_SWARM =>
            {
                self.search.wait_for_newcomer(now.mono);
            }
            missing => {
                if missing > 1 {
                    self.beacons.note_broken(now);
                    self.out.push(Output::MaybeSplit);
                }
                self.search.hurry(now.mono);
            }
        }
    }

    /// Handles a SPLIT, which makes us the partner: we offer a link to the named peer in place of
    /// this link, or refuse.
    fn on_split(&mut self, now: Mono, cx: &Context<'_>, link: LinkId, split: Split) {
        let Split { id, peer } = split;
        let Some(splitter) = cx.neighbors.up_peer(link) else {
            return;
        };
        // A link that is already being replaced cannot take part in a second split.
        if self.exchanges.leaving().contains(&link)
            || self.surplus.gives_up(link)
            || !self.is_stranger(cx.neighbors, peer)
            || self.exchanges.has_invitation(id)
            || !self.exchanges.may_invite(now, link)
        {
            return self.refuse(cx.neighbors, link, id, splitter);
        }
        self.exchanges.remember_walk(now, id, link);
        self.count_connection(now, cx.neighbors, link);
        self.invite(now, link, id, peer, Purpose::Links, Some(link));
    }

    /// Handles timeouts. Then starts splits for surplus links, or reports that links must be
    /// closed.
    fn end_late(&mut self, now: Mono, cx: &mut Context<'_>) {
        for id in self.exchanges.late_invitations(now) {
            self.note_fruitless(now, cx.neighbors, id);
            self.on_exchange_failed(now, cx, id);
        }
        if self.exchanges.end_late_requests(now) {
            self.search.back_off(now, cx.rng);
        }
        self.bulk.end_unused(now);
        self.surplus.end_late(now);
        loop {
            let max_peers = cx.neighbors.max_peers();
            // Each running split or flip will remove one link.
            let most = max_peers.saturating_add(self.surplus.running());
            let up = counted_up(cx.neighbors, &self.bulk);
            if up <= most {
                self.surplus.stop_keeping();
                if up <= max_peers {
                    self.surplus.forget_stalled();
                }
                return;
            }
            // Links to peers of Easypeers 1, the older JavaScript library, give way to members
            // first.
            if let Some(link) = cx.neighbors.v1_link_to_replace() {
                return self.out.push(Output::Close(link, Reason::Full));
            }
            let keeps_one = self.surplus.keeps_one(now, cx.neighbors);
            if keeps_one && up == most.saturating_add(1) {
                return;
            }
            let leaving = self.exchanges.leaving();
            let Some(split) = self.surplus.start_split(now, cx, &self.bulk, &leaving) else {
                return self.out.push(Output::TooManyLinks(most));
            };
            let (id, partner) = (split.id, split.partner);
            self.exchanges
                .remember(now, id, Some(split.link), Some(partner));
            let peer = split.target;
            self.send(partner, Split { id, peer });
        }
    }

    /// Marks a link as a bridge. Call it before the link is up.
    pub(crate) fn note_bridge(&mut self, link: LinkId) {
        self.surplus.note_bridge(link);
    }

    pub(crate) const fn note_possible_partition(&mut self, now: Now) {
        self.beacons.note_broken(now);
    }

    /// Notes which links are in the broadcast tree, and whether the room is busy. Call it before
    /// each input.
    pub(crate) fn note_tree(&mut self, neighbors: &Neighbors, tree: &Tree, is_busy: bool) {
        self.surplus.tree.update(neighbors, tree, is_busy);
    }

    /// Starts the walks for missing links, and the periodic flip and shuffle, if they are due.
    fn look_for_links(&mut self, now: Mono, cx: &mut Context<'_>) {
        self.request_links(now, cx);
        // Flips and shuffles prepare the mesh for healing without a tracker, which links through a
        // tracker cannot do.
        if self.flips.is_time(now, cx.rng) && cx.neighbors.has_direct_link() {
            self.start_flip(now, cx);
        }
        if self.passive.is_time(now, cx.rng) && cx.neighbors.has_direct_link() {
            self.start_shuffle(now, cx);
        }
    }
}

/// Whether a walk that arrives on `link` after `hops` earlier hops can really be from `author`. The
/// author must be another member, and on the first hop it must be the neighbour itself.
fn is_from(neighbors: &Neighbors, link: LinkId, author: PeerId, hops: u8) -> bool {
    author != neighbors.me() && (hops > 0 || neighbors.up_peer(link) == Some(author))
}
