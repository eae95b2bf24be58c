//! The `World`, which holds all state of a simulated run: the clock, the event queue, the network,
//! the tracker, the peers and the measurements.
//!
//! Each part owns its state and does not refer to the other parts. The code that handles an event
//! passes each part what it needs from them.

use std::collections::BTreeMap;

use easypeers_proto::PeerId;
use rand::SeedableRng;
use rand::rngs::StdRng;

use crate::check::{self, Checks, RunInfo, Verdict};
use crate::event::Event;
use crate::exchange::Exchanges;
use crate::graph::{Edge, Graph};
use crate::hostile::Attackers;
use crate::index::IndexSet;
use crate::measure::{Broadcasts, Costs, Directs, Floods, Watches};
use crate::network::Network;
use crate::packet::Packets;
use crate::peers::Peers;
use crate::queue::Queue;
use crate::scenario::Scenario;
use crate::time::{SECOND, Time, from_seconds};
use crate::tracker::Tracker;

/// The parts of a run.
#[derive(Debug)]
pub(crate) struct World {
    pub(crate) now: Time,
    pub(crate) queue: Queue<Event>,
    pub(crate) rng: StdRng,
    pub(crate) network: Network,
    pub(crate) packets: Packets,
    /// The WebRTC offers and answers.
    pub(crate) exchanges: Exchanges,
    pub(crate) tracker: Tracker,
    pub(crate) peers: Peers,
    pub(crate) costs: Costs,
    pub(crate) broadcasts: Broadcasts,
    /// The measurements of direct messages.
    pub(crate) directs: Directs,
    /// The measurements of peers that exceed the rate limit.
    pub(crate) floods: Floods,
    /// The measurements of how long the mesh takes to recover.
    pub(crate) watches: Watches,
    pub(crate) attackers: Attackers,
    pub(crate) checks: Checks,
    /// The number of links (connections to other peers) that each peer aims for.
    pub(crate) max_peers: usize,
    /// How far back a new peer asks for messages.
    pub(crate) history: Time,
    /// The peers keep member lists.
    pub(crate) has_members: bool,
    /// The processing time of a packet at each of its ends.
    pub(crate) packet_cost: Time,
    /// When the run ends.
    pub(crate) end: Time,
}

impl World {
    pub(crate) fn new(scenario: &Scenario, size: usize, seed: u64, end: Time) -> Self {
        let max_peers = scenario.max_peers;
        Self {
            now: 0,
            queue: Queue::new(),
            rng: StdRng::seed_from_u64(seed),
            network: Network::new(scenario.network, seed),
            packets: Packets::default(),
            exchanges: Exchanges::default(),
            tracker: Tracker::new(),
            peers: Peers::default(),
            costs: Costs::default(),
            broadcasts: Broadcasts::default(),
            directs: Directs::default(),
            floods: Floods::default(),
            watches: Watches::default(),
            attackers: Attackers::default(),
            checks: Checks::new(RunInfo {
                seed,
                size,
                max_peers,
            }),
            max_peers,
            history: from_seconds(scenario.history_s),
            has_members: scenario.members,
            packet_cost: scenario.network.packet_us,
            end,
        }
    }

    /// The links between living peers.
    pub(crate) fn edges(&self) -> impl Iterator<Item = Edge> {
        self.network.links().filter_map(|[a, b]| {
            let ends = [self.peers.live_at(a)?, self.peers.live_at(b)?];
            let bridge = self.network.are_apart(a, b);
            Some(Edge { ends, bridge })
        })
    }

    /// Whether the member lists are correct: there are as many distinct lists as connected
    /// components, and each list is held by as many peers as it names.
    pub(crate) fn lists_agree(&self, components: usize) -> bool {
        let mut owners = BTreeMap::new();
        for p in self.peers.live() {
            let node = self.peers[*p].node.as_ref();
            let Some(node) = node.filter(|_| self.has_members) else {
                return false;
            };
            let digest = node.peer.members().digest();
            *owners.entry((digest.count, digest.hash)).or_insert(0) += 1;
        }
        owners.len() == components && owners.iter().all(|((count, _), owners)| count == owners)
    }

    /// The graph of the living peers.
    pub(crate) fn graph(&self) -> Graph {
        Graph::new(self.peers.live().len(), self.edges())
    }

    /// The living peers that are not hostile.
    pub(crate) fn honest(&self) -> impl Iterator<Item = u32> {
        let live = self.peers.live().iter().copied();
        live.filter(|p| !self.peers[*p].hostile)
    }

    /// The address of a random honest member.
    pub(crate) fn honest_member(&mut self) -> Option<PeerId> {
        let p = self.peers.random_member(&mut self.rng)?;
        Some(self.peers[p].id)
    }

    /// The peers that should get a broadcast of `origin`: all other living peers that have had a
    /// link, and are neither hostile nor flooding.
    pub(crate) fn members_except(&self, origin: u32) -> IndexSet {
        let mut members = IndexSet::default();
        for p in self.honest() {
            let is_promised = p != origin && !self.floods.includes(p);
            if self.peers[p].first_link.is_some() && is_promised {
                members.insert(p);
            }
        }
        members
    }

    /// Enforces the result of an invariant's check for peer `p`.
    ///
    /// # Panics
    /// If the verdict is an error.
    pub(crate) fn hold(&self, p: u32, verdict: Verdict) {
        self.checks.hold(self.now, p, verdict);
    }

    /// Checks that no peer has been below two links for too long.
    pub(crate) fn check_low_peers(&self) {
        let live = self.peers.live();
        if !check::ON || !self.tracker.is_up() || self.network.is_partitioned() || live.len() < 3 {
            return;
        }
        for p in live {
            let peer = &self.peers[*p];
            // Nothing is promised to a peer whose timers are a minute late, or that breaks the
            // rules.
            let breaks_rules = peer.hostile || self.floods.includes(*p);
            let is_promised = peer.timer_grid <= SECOND && !breaks_rules;
            if let Some(since) = peer.low_since.filter(|_| is_promised) {
                self.hold(*p, self.checks.on_low(since, self.now));
            }
        }
    }
}
