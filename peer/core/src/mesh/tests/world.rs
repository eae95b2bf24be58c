//! A whole mesh of cores in virtual time, with links as queues. Every random choice comes from a seed that is
//! printed.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::sync::Arc;
use std::time::Duration;

use easypeers_proto::crypto::Identity;
use easypeers_proto::crypto::envelope::{Content, Kind};
use easypeers_proto::crypto::place::Places;
use easypeers_proto::wire::frame::{Addition, Capabilities, Frame, Gossip, Pushed, SignalKind};
use easypeers_proto::{MessageId, PeerId};
use rand::{RngExt, SeedableRng};

use crate::broadcast;
use crate::mesh::{Effect, Input, LinkId, Mesh, Opened, Output, Settings};
use crate::message::Signed;
use crate::random::Random;
use crate::testing::STARTED_MS;
use crate::time::{Mono, Now, ms};

#[derive(Debug)]
pub(super) struct Node {
    pub(super) mesh: Mesh,
    pub(super) me: PeerId,
    pub(super) identity: Identity,
    pub(super) events: Vec<Output>,
    /// How far its wall clock is off.
    pub(super) skew_ms: i64,
    /// How long its monotonic clock stood still, because the machine slept.
    pub(super) slept: Duration,
    /// Messages that it has signed.
    pub(super) signed: u64,
    pub(super) places: Places,
    /// It neither sends nor takes additions, like a peer of the first release.
    pub(super) is_old: bool,
    /// It does not name the capability of the tree, like a peer of the second release.
    pub(super) lacks_tree: bool,
    /// How long it keeps the broadcasts of others before it passes them on.
    pub(super) delay: Duration,
    /// Broadcasts that it delivered out of order.
    pub(super) late: Vec<MessageId>,
}

/// What all nodes together have sent and checked.
#[derive(Debug, Default, Clone, Copy)]
pub(super) struct Costs {
    pub(super) frames: u64,
    pub(super) bytes: u64,
    /// Signatures that had to be checked on arrival.
    pub(super) checks: u64,
}

impl Node {
    /// The time by its clocks, while it is this late in the world.
    pub(super) fn clocks(&self, now: Mono) -> Now {
        Now {
            mono: now - self.slept,
            wall_ms: (STARTED_MS + ms(now)).saturating_add_signed(self.skew_ms),
        }
    }

    /// A frame as this node sends or reads it.
    fn as_released(&self, frame: Addition) -> Addition {
        match frame {
            Addition::Capabilities(_) if self.lacks_tree => Capabilities::BROADCASTS.into(),
            frame => frame,
        }
    }

    /// When its next timer is due, by the time of the world.
    fn timeout(&self) -> Option<Mono> {
        Some(self.mesh.poll_timeout()? + self.slept)
    }

    /// The link towards a member.
    pub(super) fn way(&self, now: Mono, to: PeerId) -> Option<LinkId> {
        let routes = self.mesh.routing.routes();
        routes.way(now, &self.mesh.neighbors, to, None)
    }

    /// All links that are up.
    pub(super) fn links(&self) -> Vec<LinkId> {
        let links = self.mesh.neighbors.up_links();
        links.map(|(id, _)| id).collect()
    }
}

/// What reaches a node at a time.
#[derive(Debug)]
pub(super) enum Arrival {
    Frame(LinkId, Frame),
    Addition(LinkId, Addition),
    Gossip(broadcast::Arrival),
    Closed(LinkId),
}

#[derive(Debug)]
pub(super) struct World {
    pub(super) nodes: Vec<Node>,
    pub(super) max_peers: usize,
    /// The two ends of each link.
    pub(super) ends: BTreeMap<LinkId, [usize; 2]>,
    /// Links whose frames get lost, as with a silently dead neighbour.
    pub(super) dead: Vec<LinkId>,
    /// Links whose queues are full: broadcasts are dropped.
    pub(super) full: Vec<LinkId>,
    /// No WHO arrives.
    pub(super) drops_questions: bool,
    /// No walk arrives, so links stay as the test makes them.
    pub(super) drops_walks: bool,
    /// The share of the copies of broadcasts that get lost.
    pub(super) loss: f64,
    pub(super) costs: Costs,
    /// Comparisons that found a difference.
    pub(super) digest_replies: u64,
    pub(super) queue: BinaryHeap<Reverse<(Mono, u64, usize)>>,
    pub(super) arrivals: BTreeMap<u64, Arrival>,
    pub(super) now: Mono,
    pub(super) serial: u64,
    /// Additions so far. They do not count for the numbers of links, which decide their latencies.
    additions: u64,
    pub(super) rng: Random,
    pub(super) copies: u64,
    /// Copies that were asked for.
    pub(super) pulled: u64,
    /// Frames of direct messages that went to all neighbours.
    pub(super) flooded: u64,
    /// Time that a link needs for a piece of a large broadcast, and until when each end is busy with them.
    pub(super) piece: Duration,
    pub(super) busy: BTreeMap<(LinkId, usize), Mono>,
}

/// How long a frame takes along a link.
const fn latency(link: LinkId) -> Duration {
    Duration::from_millis(10 + link.0 * 7 % 90)
}

impl World {
    pub(super) fn new(count: usize, max_peers: usize, seed: u64) -> Self {
        println!("seed {seed}");
        let mut rng = Random::seed_from_u64(seed);
        let nodes = (0..count)
            .map(|_| {
                let identity = Identity::from_seed(&rng.random());
                let me = identity.address();
                let mesh = Mesh::new(Settings {
                    me,
                    keys: *identity.public(),
                    started_ms: STARTED_MS,
                    max_peers,
                    rate: crate::rate::AUTHOR_RATE,
                    history: Duration::ZERO,
                    flip_interval: Duration::from_secs(300),
                    seed: rng.random(),
                });
                Node {
                    mesh,
                    me,
                    identity,
                    events: Vec::new(),
                    skew_ms: 0,
                    slept: Duration::ZERO,
                    signed: 0,
                    places: Places::default(),
                    is_old: false,
                    lacks_tree: false,
                    delay: Duration::ZERO,
                    late: Vec::new(),
                }
            })
            .collect();
        Self {
            nodes,
            max_peers,
            ends: BTreeMap::new(),
            dead: Vec::new(),
            full: Vec::new(),
            drops_questions: false,
            drops_walks: false,
            loss: 0.0,
            costs: Costs::default(),
            digest_replies: 0,
            queue: BinaryHeap::new(),
            arrivals: BTreeMap::new(),
            now: Duration::ZERO,
            serial: 0,
            additions: 0,
            rng,
            copies: 0,
            pulled: 0,
            flooded: 0,
            piece: Duration::ZERO,
            busy: BTreeMap::new(),
        }
    }

    /// A link that both ends have proven; `a` made the offer.
    pub(super) fn link(&mut self, a: usize, b: usize) -> LinkId {
        self.serial += 1;
        let id = LinkId(self.serial - self.additions);
        self.ends.insert(id, [a, b]);
        let token = self.rng.random();
        for (at, other, offered) in [(a, b, true), (b, a, false)] {
            let peer = self.nodes[other].me;
            let keys = Some(*self.nodes[other].identity.public());
            let input = Input::LinkAdmitted {
                link: id,
                peer,
                keys,
                offered,
                token,
            };
            self.input(at, input);
        }
        id
    }

    /// A link whose frames take this long, from 10 to 99 ms.
    pub(super) fn link_with_latency(&mut self, a: usize, b: usize, ms: u64) -> LinkId {
        while latency(LinkId(self.serial + 1 - self.additions)) != Duration::from_millis(ms) {
            self.serial += 1;
        }
        self.link(a, b)
    }

    pub(super) fn input(&mut self, at: usize, input: Input) {
        let node = &mut self.nodes[at];
        node.mesh.handle(node.clocks(self.now), input);
        self.settle(at);
    }

    fn settle(&mut self, at: usize) {
        while let Some(effect) = self.nodes[at].mesh.poll_effect() {
            match effect {
                Effect::Output(output) => self.output(at, output),
                Effect::Send { links, frame, .. } if !self.nodes[at].is_old => {
                    let frame = self.nodes[at].as_released(frame);
                    for link in links {
                        self.arrive(at, link, Arrival::Addition(link, frame.clone()));
                    }
                }
                _ => {}
            }
        }
    }

    pub(super) fn output(&mut self, at: usize, output: Output) {
        match output {
            Output::Send { links, frame, .. } => {
                for link in links {
                    self.arrive(at, link, Arrival::Frame(link, frame.clone()));
                }
            }
            Output::Relay { to, frame, .. } => self.arrive(at, to, Arrival::Frame(to, frame)),
            Output::SendGossip {
                links,
                hops,
                pushed,
                has,
                message,
                ..
            } => {
                for link in links {
                    let arrival = broadcast::Arrival {
                        link,
                        hops,
                        pushed,
                        has: has.clone(),
                        message: Arc::clone(&message),
                    };
                    self.arrive(at, link, Arrival::Gossip(arrival));
                }
            }
            Output::Close { link, goodbye } => {
                self.arrive(at, link, Arrival::Closed(link));
                self.nodes[at].events.push(Output::Close { link, goodbye });
            }
            Output::Open { ref sealed, hops } => {
                let opened = Opened {
                    id: sealed.id,
                    from: sealed.from,
                    hops,
                    proof: [7; 16],
                };
                self.nodes[at].events.push(output);
                self.input(at, Input::Acknowledge(opened));
            }
            Output::CheckAck { id, .. } => {
                self.nodes[at].events.push(output);
                self.input(at, Input::Acknowledged(id));
            }
            // Descriptions are empty, connections come at once.
            Output::Invite { id, peer } => self.signal(at, id, peer, SignalKind::Offer),
            Output::Signal(signal) if signal.kind == SignalKind::Offer => {
                self.signal(at, signal.id, signal.from, SignalKind::Answer);
                let from = self.nodes.iter().position(|node| node.me == signal.from);
                self.link(from.unwrap(), at);
            }
            Output::Sign { kind, payload } => {
                let message = self.message(at, kind, &payload);
                let chunks = Vec::new();
                self.input(at, Input::Publish { message, chunks });
            }
            Output::Deliver { ref message, .. } | Output::DeliverLarge { ref message, .. } => {
                let node = &mut self.nodes[at];
                if node.mesh.is_late(&message.id) {
                    node.late.push(message.id);
                }
                node.events.push(output);
            }
            output => self.nodes[at].events.push(output),
        }
    }

    pub(super) fn signal(&mut self, at: usize, id: MessageId, to: PeerId, kind: SignalKind) {
        let sdp = Arc::default();
        self.input(at, Input::Signal { id, to, kind, sdp });
    }

    pub(super) fn arrive(&mut self, from: usize, link: LinkId, arrival: Arrival) {
        let Some(ends) = self.ends.get(&link) else {
            return;
        };
        if self.dead.contains(&link) {
            return;
        }
        if self.full.contains(&link) && matches!(arrival, Arrival::Gossip(_)) {
            return self.input(from, Input::Dropped(link));
        }
        let to = if ends[0] == from { ends[1] } else { ends[0] };
        if self.loss > 0.0
            && matches!(arrival, Arrival::Gossip(_))
            && self.rng.random_bool(self.loss)
        {
            return;
        }
        self.count(&arrival);
        self.serial += 1;
        self.additions += u64::from(matches!(arrival, Arrival::Addition(..)));
        // The latency of a link never changes: it keeps the order.
        let latency = latency(link);
        let mut sent = self.now;
        if matches!(&arrival, Arrival::Gossip(it) if it.message.origin != self.nodes[from].me) {
            sent += self.nodes[from].delay;
        }
        if matches!(arrival, Arrival::Frame(_, Frame::Chunk(_))) {
            let busy = self.busy.entry((link, from)).or_default();
            *busy = sent.max(*busy) + self.piece;
            sent = *busy;
        }
        self.queue.push(Reverse((sent + latency, self.serial, to)));
        self.arrivals.insert(self.serial, arrival);
    }

    fn count(&mut self, arrival: &Arrival) {
        let mut bytes = Vec::new();
        match arrival {
            Arrival::Closed(_) => return,
            Arrival::Frame(_, frame) => {
                let is_reply = matches!(frame, Frame::Digest(digest) if digest.reply);
                self.digest_replies += u64::from(is_reply);
                frame.encode(&mut bytes);
            }
            Arrival::Addition(_, frame) => frame.encode(&mut bytes),
            Arrival::Gossip(arrival) => Frame::from(Gossip {
                hops: arrival.hops,
                pushed: arrival.pushed,
                has: arrival.has.clone(),
                envelope: Arc::clone(&arrival.message.bytes),
            })
            .encode(&mut bytes),
        }
        self.costs.frames += 1;
        // With its length and type on the stream.
        self.costs.bytes += bytes.len() as u64 + 6;
    }

    pub(super) fn deliver(&mut self, at: usize, arrival: Arrival) {
        match arrival {
            Arrival::Addition(..) if self.nodes[at].is_old => {}
            Arrival::Addition(link, frame) => {
                let node = &mut self.nodes[at];
                let frame = node.as_released(frame);
                (node.mesh).handle_addition(node.clocks(self.now), link, frame);
                self.settle(at);
            }
            Arrival::Closed(link) => self.input(at, Input::LinkClosed(link)),
            Arrival::Gossip(arrival) => {
                self.copies += 1;
                self.pulled += u64::from(arrival.pushed == Pushed::Pulled);
                let id = arrival.message.id;
                let input = if self.nodes[at].mesh.knows(&id) {
                    let broadcast::Arrival { link, pushed, .. } = arrival;
                    Input::Duplicate { link, id, pushed }
                } else {
                    let node = &self.nodes[at];
                    let may_wait = (node.mesh).may_defer_check(self.now - node.slept, &arrival);
                    self.costs.checks += u64::from(node.is_old || !may_wait);
                    Input::Gossip(arrival)
                };
                self.input(at, input);
            }
            Arrival::Frame(link, Frame::Chunk(chunk)) => {
                let input = Input::Chunk {
                    link,
                    message: chunk.message,
                    index: chunk.index,
                    data: chunk.data,
                };
                self.input(at, input);
            }
            Arrival::Frame(_, Frame::Who(_)) if self.drops_questions => {}
            Arrival::Frame(_, Frame::LinkRequest(_)) if self.drops_walks => {}
            Arrival::Frame(link, frame) => {
                let all = match &frame {
                    Frame::Who(_) => true,
                    Frame::Route(route) => route.flood,
                    _ => false,
                };
                self.flooded += u64::from(all);
                self.input(at, Input::Frame { link, frame });
            }
        }
    }

    /// Runs until so much time has passed.
    pub(super) fn run(&mut self, time: Duration) {
        let end = self.now + time;
        loop {
            let timers = self.nodes.iter().enumerate();
            let timer = timers
                .filter_map(|(at, node)| Some((node.timeout()?.max(self.now), at)))
                .min();
            let arrival = self.queue.peek().map(|Reverse((at, ..))| *at);
            let next = arrival.into_iter().chain(timer.map(|(at, _)| at)).min();
            let Some(next) = next.filter(|next| *next <= end) else {
                break;
            };
            self.now = next;
            if arrival == Some(next) {
                if let Some(Reverse((_, serial, to))) = self.queue.pop()
                    && let Some(arrival) = self.arrivals.remove(&serial)
                {
                    self.deliver(to, arrival);
                }
            } else if let Some((_, at)) = timer {
                self.input(at, Input::Timeout);
            }
            self.check();
        }
        self.now = end;
    }

    /// What must hold at every step.
    pub(super) fn check(&self) {
        for node in &self.nodes {
            let links = node.mesh.neighbors().count();
            let most = self.max_peers + crate::neighbors::SLACK;
            assert!(links <= most, "more links than are allowed");
        }
    }

    pub(super) fn message(&mut self, from: usize, kind: Kind, payload: &[u8]) -> Arc<Signed> {
        let node = &mut self.nodes[from];
        node.signed += 1;
        Arc::new(Signed {
            id: MessageId::new(self.rng.random()),
            origin: node.me,
            keys: *node.identity.public(),
            kind,
            content: Content::Binary,
            epoch: STARTED_MS,
            sequence: node.signed,
            time_ms: node.clocks(self.now).wall_ms,
            bytes: payload.into(),
            payload: 0..payload.len(),
        })
    }

    pub(super) fn publish(&mut self, from: usize) -> MessageId {
        let message = self.message(from, Kind::Broadcast, b"hello");
        let id = message.id;
        let chunks = Vec::new();
        self.input(from, Input::Publish { message, chunks });
        id
    }

    pub(super) fn delivered(&self, at: usize, id: MessageId) -> usize {
        let events = self.nodes[at].events.iter();
        events
            .filter(|event| matches!(event, Output::Deliver { message, .. } if message.id == id))
            .count()
    }

    /// Broadcasts of the first node that no neighbour is known to have.
    pub(super) fn unconfirmed(&self) -> Vec<MessageId> {
        let left = self.nodes[0].mesh.unconfirmed();
        left.map(|(id, _)| id).collect()
    }

    pub(super) fn degree(&self, at: usize) -> usize {
        self.nodes[at].mesh.neighbors().count()
    }

    /// A ring with random chords: connected, degrees near `degree`.
    pub(super) fn connect_randomly(&mut self, degree: usize) {
        let count = self.nodes.len();
        for at in 0..count {
            self.link(at, (at + 1) % count);
        }
        for _ in 0..count * (degree - 2) / 2 {
            let (a, b) = (
                self.rng.random_range(0..count),
                self.rng.random_range(0..count),
            );
            if a != b && self.degree(a) < degree && self.degree(b) < degree {
                self.link(a, b);
                self.run(Duration::from_millis(200));
            }
        }
        self.run(Duration::from_secs(1));
    }
}
