//! Topology: which members we are linked to. How links are found without a tracker, how a full mesh takes a
//! newcomer in, how it stays random, and how two meshes become one. Everything here travels along links
//! that exist.
//!
//! - `demand`: how many links are wanted.
//! - `walk`: a walk through the mesh that finds a member for a purpose.
//! - `exchange`: the offer and the answer of the two ends of a walk, along its way.
//! - `signals`: offers, answers and refusals that travel back along such a way.
//! - `unasked`: offers that neighbours bring without such a walk.
//! - `surplus`: a full member takes a newcomer in by splitting an edge, or lets a link go.
//! - `flip`: two full members exchange neighbours, which keeps the mesh random and joins two meshes by many
//!   edges.
//! - `merge`: what happens when two meshes touch.
//! - `bulk_link`: a link of its own for heavy traffic between two members.
//! - `shuffle`: members that are not neighbours, for when walks find nobody.
//! - `beacons`: signs of life of the mesh as a whole.
//!
//! Invariants: there are at most [`SLACK`](crate::neighbors::SLACK) links above `max_peers`. A link is closed
//! for a split or a flip only after the one in its place is up. A neighbour with fewer than two links is not
//! let go. Everything ends by a deadline, and every map is bounded.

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
mod unasked;
mod walk;

use std::time::Duration;

use easypeers_proto::PeerId;
use easypeers_proto::wire::frame::{Beacons as BeaconsFrame, Frame, Purpose, Split};

use crate::count::add;
use crate::message::{LinkId, Signed};
use crate::neighbors::{Neighbors, Penalty, Reason};
use crate::time::{Mono, Now};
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

/// Average time between two exchanges of neighbours that a page in a browser starts. It may not afford many
/// connections.
pub const BROWSER_FLIP_INTERVAL: Duration = Duration::from_secs(7200);

/// In a smaller swarm a lost link is replaced at once. In a larger one a single one is left to newcomers for a while,
/// which saves a connection.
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
    passive: PassiveView,
    beacons: Beacons,
    /// Peers in the swarm as a tracker counts them. 0 if none has told.
    swarm_size: usize,
    merges: u64,
    /// Frames that broke a rule or a limit.
    rejected: u64,
    /// Walks above the rate of their link.
    pub(crate) dropped_walks: u64,
    out: Vec<Output>,
}

impl Topology {
    /// Starts with no links. `flip_interval` is the average time between two exchanges of neighbours.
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
            Input::LinkSettled => self.search.wait_for_host(now),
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

    /// Asserts the caps of its tables.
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

    /// What is to be done since the last call, in order.
    pub fn take_outputs(&mut self) -> Vec<Output> {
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

    /// Peers in the swarm as a tracker counts them. 0 if none has told.
    #[must_use]
    pub const fn swarm_size(&self) -> usize {
        self.swarm_size
    }

    /// Other meshes of the same topic that we touched.
    #[must_use]
    pub const fn merges(&self) -> u64 {
        self.merges
    }

    /// Frames that broke a rule or a limit.
    #[must_use]
    pub const fn rejected(&self) -> u64 {
        self.rejected
    }

    /// Links worth an offer to strangers.
    #[must_use]
    pub fn offers_to_publish(&self, neighbors: &Neighbors) -> usize {
        self.demand(neighbors).offers_to_publish()
    }

    /// Links that could be accepted now.
    #[must_use]
    pub fn acceptable_links(&self, neighbors: &Neighbors) -> usize {
        self.demand(neighbors).acceptable_links()
    }

    /// The link that takes this one's place.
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

    /// A beacon is here, ours or another one. Whether it is to be passed on; `None` if it is not of this time.
    pub(crate) fn on_beacon(&mut self, now: Now, me: PeerId, beacon: &Signed) -> bool {
        self.beacons.on_beacon(now, me, beacon)
    }

    /// A beacon of another member was refused.
    pub(crate) const fn on_refused_beacon(&mut self) {
        self.beacons.on_refused();
    }

    /// What we tell a new neighbour about beacons.
    pub(crate) fn beacons(&self) -> Option<BeaconsFrame> {
        let beacons = self.beacons.latest();
        (!beacons.is_empty()).then_some(BeaconsFrame { beacons })
    }

    /// A link to let go while there are more than `most`.
    pub(crate) fn let_go(
        &mut self,
        now: Mono,
        neighbors: &Neighbors,
        most: usize,
    ) -> Option<LinkId> {
        let (link, ended) = (self.surplus).least_needed(now, neighbors, &self.bulk, most)?;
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

    /// Whether this peer may become a neighbour.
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

    /// No honest neighbour sends this frame.
    fn penalize(&mut self, link: LinkId, penalty: Penalty) {
        self.reject();
        self.out.push(Output::Penalize(link, penalty));
    }

    /// A link is up: what it was for is done.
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
        for host in &settled.replaced {
            if cx.neighbors.is_up(*host) {
                self.out.push(Output::Replaced {
                    old: *host,
                    new: id,
                });
                self.out.push(Output::Close(*host, Reason::Split));
            }
        }
        let said = link.said();
        let unneeded = self.demand(cx.neighbors).is_over_target()
            && said.links >= said.max_links
            && !link.is_v1();
        if unneeded && settled.replaced.is_empty() && !settled.bulk {
            // Neither side needs the other. They exchange neighbours, if that is what they met for, or
            // later if they turn out to be in two meshes.
            self.surplus.await_proposal(now, id);
            if link.offered && settled.asked {
                self.propose_flip(now, cx, id);
            }
        }
    }

    fn on_link_lost(&mut self, now: Now, neighbors: &Neighbors) {
        let demand = self.demand(neighbors);
        match demand.links_below_target() {
            0 => return,
            1 if demand.counted() > 1
                && now.mono >= surplus::PATIENCE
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
        self.out.push(Output::Incomplete);
    }

    fn on_split(&mut self, now: Mono, cx: &Context<'_>, link: LinkId, split: Split) {
        let Split { id, peer } = split;
        let Some(host) = cx.neighbors.up_peer(link) else {
            return;
        };
        // A neighbour can leave only once.
        if self.exchanges.leaving().contains(&link)
            || self.surplus.gives_up(link)
            || !self.is_stranger(cx.neighbors, peer)
            || self.exchanges.has_invitation(id)
            || !self.exchanges.may_invite(now, link)
        {
            return self.refuse(cx.neighbors, link, id, host);
        }
        self.exchanges.remember_walk(now, id, link);
        self.count_connection(now, cx.neighbors, link);
        self.invite(now, link, id, peer, Purpose::Links, Some(link));
    }

    /// Ends what took too long, then splits edges for guests or says that there are too many links.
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
            let most = max_peers.saturating_add(self.surplus.running());
            let up = counted_up(cx.neighbors, &self.bulk);
            if up <= most {
                self.surplus.keep_none();
                if up <= max_peers {
                    self.surplus.end_idle();
                }
                return;
            }
            if let Some(link) = cx.neighbors.v1_link_to_replace() {
                return self.out.push(Output::Close(link, Reason::Full));
            }
            let keeps_one = self.surplus.keeps_one(now, cx.neighbors);
            if keeps_one && up == most.saturating_add(1) {
                return;
            }
            let leaving = self.exchanges.leaving();
            let Some(hosting) = self.surplus.host(now, cx, &self.bulk, &leaving) else {
                return self.out.push(Output::TooManyLinks(most));
            };
            let (id, partner) = (hosting.id, hosting.partner);
            (self.exchanges).remember(now, id, Some(hosting.link), Some(partner));
            let peer = hosting.target;
            self.send(partner, Split { id, peer });
        }
    }

    /// These links carry a busy room's broadcasts, so others are exchanged first.
    pub(crate) fn set_busy_links(&mut self, links: Vec<LinkId>) {
        self.surplus.busy = links;
    }

    fn look_for_links(&mut self, now: Mono, cx: &mut Context<'_>) {
        self.request_links(now, cx);
        // Flips and shuffles prepare the mesh for healing without a tracker, which links through a tracker cannot do.
        if self.flips.is_time(now, cx.rng) && cx.neighbors.has_direct_link() {
            self.start_flip(now, cx);
        }
        if self.passive.is_time(now, cx.rng) && cx.neighbors.has_direct_link() {
            self.start_shuffle(now, cx);
        }
    }
}

/// Whether a walk that has come along this many links before this one may be from this member. It is never sent to its
/// author, and its author alone sends it first.
fn is_from(neighbors: &Neighbors, link: LinkId, author: PeerId, hops: u8) -> bool {
    author != neighbors.me() && (hops > 0 || neighbors.up_peer(link) == Some(author))
}
