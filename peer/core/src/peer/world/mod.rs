//! A *world* is a simulated network of whole peers in virtual time, for the tests of this crate.
//! Links are queues, and every random choice comes from a seed that is printed.
//!
//! - `node` wraps one peer with its clocks as a *node*.
//! - `links` delays, drops and delivers frames.
//! - `documents` is an application with one shared state.
//! - `tracker`, `store` and `backend` are the servers, which only [`World::step`] runs.
//! - `tests` checks behaviour that involves several parts of a peer.

mod backend;
mod documents;
mod links;
mod node;
mod store;
mod tests;
mod tracker;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use easypeers_proto::crypto::envelope::Content;
use easypeers_proto::{MessageId, PeerId};
use rand::{RngExt, SeedableRng};

pub(crate) use self::backend::{Backend, ISSUER};
pub(crate) use self::documents::{STEP, document_keys, key};
pub(crate) use self::links::{Arrival, Costs};
pub(crate) use self::node::Node;
use self::store::Store;
pub(crate) use self::tracker::Tracker;
use super::{Answer, Call, Failure, Outgoing, Output, Peer, Pieces, Step, Surroundings};
use crate::members::Members;
use crate::mesh::{self, Input, LinkId};
use crate::message::Signed;
use crate::random::Random;
use crate::signal;
use crate::time::{Mono, Now};

pub(crate) const SECOND: Duration = Duration::from_secs(1);
pub(crate) const TOPIC: &str = "world";

/// The answers of a driver whose links send every frame at once, unlike the links of the simulator.
pub(crate) struct Plain;

impl Surroundings for Plain {
    fn is_held(&self, _: LinkId) -> bool {
        false
    }
}

/// Like [`Plain`], but in a browser tab that may be hidden, and whose application may have blocked
/// a member or have stopped reading.
struct Tab {
    is_hidden: bool,
    blocked: Option<PeerId>,
    unread_bytes: usize,
}

impl Tab {
    const fn of(node: &Node) -> Self {
        Self {
            is_hidden: node.is_hidden,
            blocked: node.blocked,
            unread_bytes: node.unread_bytes,
        }
    }
}

impl Surroundings for Tab {
    fn is_held(&self, _: LinkId) -> bool {
        false
    }

    fn is_throttled(&self) -> bool {
        self.is_hidden
    }

    fn allows(&self, member: PeerId) -> bool {
        self.blocked != Some(member)
    }

    fn unread(&self) -> usize {
        self.unread_bytes
    }
}

#[derive(Debug)]
pub(crate) struct World {
    pub(crate) nodes: Vec<Node>,
    pub(crate) max_peers: usize,
    pub(crate) now: Mono,
    pub(crate) rng: Random,
    /// The links carry the frames of member lists.
    pub(crate) has_lists: bool,
    /// An exchange of offer and answer creates a link.
    pub(crate) makes_links: bool,
    /// The two ends of each link.
    pub(crate) ends: BTreeMap<LinkId, [usize; 2]>,
    /// The latency of every link. If it is `None`, each link has its own latency.
    pub(crate) latency: Option<Duration>,
    /// Links whose frames get lost, as with a silently dead neighbour.
    pub(crate) dead: Vec<LinkId>,
    /// Links whose queues are full: broadcasts are dropped.
    pub(crate) full: Vec<LinkId>,
    /// WHO frames, which look up a member's keys, are dropped.
    pub(crate) drops_questions: bool,
    /// Random walks, with which peers look for new links, are dropped, so the links stay as the
    /// test makes them.
    pub(crate) drops_walks: bool,
    /// The share of the copies of broadcasts that get lost.
    pub(crate) loss: f64,
    /// The share of relayed direct messages and acknowledgements that get lost. If it is set, they
    /// are also reordered.
    pub(crate) relay_loss: Option<f64>,
    /// Selects the frames that wait in `held`, with their senders, until [`Self::hold`] frees them.
    is_held: fn(&Outgoing) -> bool,
    pub(crate) held: Vec<(usize, LinkId, Arrival)>,
    /// The time that a link needs to send one chunk. `busy` says until when each end is sending
    /// chunks.
    pub(crate) piece: Duration,
    busy: BTreeMap<(LinkId, usize), Mono>,
    pub(crate) costs: Costs,
    /// Without a tracker, the test gives the peers their counts and links.
    pub(crate) tracker: Option<Tracker>,
    pub(crate) store: Store,
    /// With a backend, the room requires passes.
    pub(crate) backend: Option<Backend>,
    /// The arrivals in flight, ordered by their time and then by a serial number.
    queue: BTreeMap<(Mono, u64), (usize, LinkId, Arrival)>,
    serial: u64,
    /// The number of the most recent link. A link's default latency is derived from its number.
    last_link: u64,
}

impl World {
    /// Creates a world of `count` peers that have no links and keep no member lists.
    pub(crate) fn new(count: usize, max_peers: usize, seed: u64) -> Self {
        println!("seed {seed}");
        let mut world = Self {
            nodes: Vec::new(),
            max_peers,
            now: Mono::ZERO,
            rng: Random::seed_from_u64(seed),
            has_lists: false,
            makes_links: true,
            ends: BTreeMap::new(),
            latency: None,
            dead: Vec::new(),
            full: Vec::new(),
            drops_questions: false,
            drops_walks: false,
            loss: 0.0,
            relay_loss: None,
            is_held: |_| false,
            held: Vec::new(),
            piece: Duration::ZERO,
            busy: BTreeMap::new(),
            costs: Costs::default(),
            tracker: None,
            store: Store::default(),
            backend: None,
            queue: BTreeMap::new(),
            serial: 0,
            last_link: 0,
        };
        for _ in 0..count {
            world.add(0);
        }
        world
    }

    /// Adds a peer whose wall clock is off by `skew_ms`, and returns its index.
    pub(crate) fn add(&mut self, skew_ms: i64) -> usize {
        let seeds = (self.rng.random(), self.rng.random());
        let start = (self.now, skew_ms);
        let node = Node::new(seeds, start, self.max_peers, Duration::ZERO, None);
        self.nodes.push(node);
        self.nodes.len() - 1
    }

    /// Restarts a node that has no links, with the same keys.
    pub(crate) fn restart(&mut self, at: usize, history: Duration) {
        let (old, seed) = (&self.nodes[at], self.rng.random());
        let node = Node::new(
            (old.seed, seed),
            (self.now, old.skew_ms),
            self.max_peers,
            history,
            None,
        );
        self.nodes[at] = node;
    }

    /// A node stops, and its neighbours notice at once.
    pub(crate) fn crash(&mut self, at: usize) {
        self.nodes[at].is_alive = false;
        self.nodes[at].due = None;
        self.cut_where(|ends| ends.contains(&at));
    }

    /// A node says goodbye and stops.
    pub(crate) fn leave(&mut self, at: usize) {
        self.act(at, |peer, now| peer.finish(now, &Plain));
        self.act(at, |peer, now| {
            peer.deliver_rest(now, &Plain);
            peer.leave();
        });
        // This includes links that are not up yet.
        for (link, ends) in self.ends.clone() {
            if ends.contains(&at) {
                self.send(at, link, Arrival::Closed { is_goodbye: true });
            }
        }
        self.nodes[at].is_alive = false;
        self.nodes[at].due = None;
    }

    /// Closes these nodes at the same time, as the library does: each flushes, says goodbye, and
    /// stops once it is allowed to.
    ///
    /// `meanwhile` runs at every step. Returns how many broadcasts each node has reported as lost.
    pub(crate) fn close(
        &mut self,
        nodes: &[usize],
        mut meanwhile: impl FnMut(&mut Self),
    ) -> Vec<usize> {
        let mut calls: Vec<_> = (nodes.iter().map(|at| self.call(*at, Peer::flush))).collect();
        let (mut lost, end) = (vec![0; nodes.len()], self.now + 60 * SECOND);
        while nodes.iter().any(|at| self.nodes[*at].is_alive) {
            assert!(self.now < end, "closing takes for ever");
            for (place, &at) in nodes.iter().enumerate() {
                match self.nodes[at].answers.remove(&calls[place]) {
                    None => continue,
                    Some(Err(Failure::NotReceived(ids))) => lost[place] += ids.len(),
                    Some(result) => assert_eq!(result, Ok(Answer::Flushed)),
                }
                match self.nodes[at].peer.members().has_left() {
                    true => self.leave(at),
                    false => {
                        calls[place] =
                            self.call(at, |peer, now, call| peer.depart(now, call, &Plain))
                    }
                }
            }
            self.step();
            meanwhile(self);
        }
        lost
    }

    /// Suspends a node. Frames that arrive for it wait until it wakes.
    pub(crate) fn sleep(&mut self, at: usize) {
        self.nodes[at].is_asleep = true;
        self.nodes[at].due = None;
    }

    /// Resumes a node. `stood` is how long its monotonic clock stood still, as it does on a
    /// suspended machine.
    pub(crate) fn wake(&mut self, at: usize, stood: Duration) {
        let node = &mut self.nodes[at];
        node.is_asleep = false;
        node.slept += stood;
        node.plan();
        for (link, arrival) in std::mem::take(&mut node.unread) {
            self.serial += 1;
            self.queue
                .insert((self.now, self.serial), (at, link, arrival));
        }
    }

    /// Resumes a node, but delivers at most `most` of the arrivals that wait for it. Its links are
    /// served round-robin, as their tasks are in the driver.
    pub(crate) fn work_off(&mut self, at: usize, most: usize) {
        self.nodes[at].is_asleep = false;
        for _ in 0..most {
            let node = &mut self.nodes[at];
            let turns = node.unread.iter().enumerate();
            let next = turns.min_by_key(|(_, (link, _))| (*link <= node.last_read, *link));
            let Some((next, _)) = next else { return };
            let (link, arrival) = node.unread.remove(next);
            node.last_read = link;
            self.deliver(at, link, arrival);
        }
    }

    /// Lets all nodes take the values of this message's author, although they keep no member lists.
    pub(crate) fn show_everywhere(&mut self, message: &Signed) {
        for node in &mut self.nodes {
            node.peer.set_run(message.origin, Some(message.epoch));
        }
    }

    pub(crate) fn awake(&self) -> Vec<usize> {
        let all = 0..self.nodes.len();
        all.filter(|at| self.nodes[*at].is_awake()).collect()
    }

    /// Stops the peers from interpreting a jump of the clocks as a sleep, to test what a bare
    /// [`mesh::Mesh`] would do.
    pub(crate) fn overlook_sleep(&mut self) {
        for node in &mut self.nodes {
            node.peer.now = node.clocks(self.now);
            node.peer.end_turn(&Plain);
            node.plan();
        }
    }

    /// Runs one turn of the node with the index `at`: calls `act`, advances the peer and handles
    /// its outputs.
    pub(crate) fn act(&mut self, at: usize, act: impl FnOnce(&mut Peer, Now)) {
        let node = &mut self.nodes[at];
        if !node.is_awake() {
            return;
        }
        let now = node.clocks(self.now);
        act(&mut node.peer, now);
        self.settle(at);
        let Node {
            peer,
            has_only_list,
            ..
        } = &mut self.nodes[at];
        peer.advance(now, &Plain);
        if *has_only_list {
            peer.members
                .advance(now.mono, &peer.mesh.member_neighbors());
            peer.release_early(now.mono, &Plain);
            peer.advance_presence();
            peer.advance_time();
            peer.step = Step::Directs;
        }
        self.settle(at);
        self.nodes[at].plan();
        let most = self.max_peers + crate::neighbors::SLACK;
        assert!(self.degree(at) <= most, "more links than are allowed");
    }

    pub(crate) fn block(&mut self, at: usize, other: usize) {
        self.nodes[at].blocked = Some(self.nodes[other].me);
        let tab = Tab::of(&self.nodes[at]);
        self.act(at, |peer, now| peer.check_members(now, &tab));
    }

    /// One turn of a node, in which the test works on its member list.
    pub(crate) fn edit_list(&mut self, at: usize, edit: impl FnOnce(&mut Members, Now)) {
        self.act(at, |peer, now| edit(&mut peer.members, now));
    }

    pub(crate) fn input(&mut self, at: usize, input: Input) {
        self.act(at, |peer, now| peer.handle(now, input));
    }

    /// Makes a call of the application.
    pub(crate) fn call(&mut self, at: usize, act: impl FnOnce(&mut Peer, Now, Call)) -> Call {
        self.serial += 1;
        let call = Call(self.serial);
        self.act(at, |peer, now| act(peer, now, call));
        call
    }

    pub(crate) fn broadcast(&mut self, from: usize, data: &[u8]) -> Call {
        let data = (Content::Binary, data.into());
        self.call(from, |peer, now, call| {
            peer.broadcast(now, None, data, None, call)
        })
    }

    pub(crate) fn send_to(&mut self, from: usize, to: PeerId, data: &[u8]) -> Call {
        let data = (Content::Binary, data.into());
        self.call(from, |peer, now, call| peer.send_to(now, to, data, call))
    }

    /// How a call has ended, if it has.
    pub(crate) fn answer(&self, at: usize, call: Call) -> Option<&Result<Answer, Failure>> {
        self.nodes[at].answers.get(&call)
    }

    /// Handles a node's outputs until there are no more.
    fn settle(&mut self, at: usize) {
        let node = &mut self.nodes[at];
        let tab = Tab::of(node);
        // `SameMesh` never becomes an output of the peer, so it is observed here.
        while let Some(output) = node.peer.mesh.poll_output() {
            node.has_met_own_mesh |= matches!(output, mesh::Output::SameMesh);
            if let mesh::Output::Deliver(delivery) = &output {
                node.released.push(delivery.message.id);
            }
            node.peer.on_mesh(output, &tab);
        }
        // Some changes of the member list never become outputs of the peer either.
        while node.has_only_list
            && let Some(output) = node.peer.members.poll_output()
        {
            node.note_list_change(&output);
            node.peer.on_members_output(output, &tab);
        }
        while let Some(output) = self.nodes[at].peer.poll_output(&tab) {
            self.on_output(at, output);
        }
    }

    /// Carries out one output of a node, as a driver would. Outputs for the application are
    /// recorded in the node.
    fn on_output(&mut self, at: usize, output: Output) {
        let node = &mut self.nodes[at];
        match output {
            Output::Send {
                frame: Outgoing::Frame(frame),
                ..
            } if (node.drops)(&frame) => {}
            Output::Send { links, frame, .. } => {
                node.sent += links.len() * node.own_bytes(&frame);
                for link in links {
                    self.send(at, link, Arrival::Frame(frame.clone()));
                }
            }
            Output::Datagram(link, frame) => {
                self.send(at, link, Arrival::Frame(Outgoing::Frame(frame.into())));
            }
            Output::Close(link, ref goodbye, _) => {
                let is_goodbye = goodbye.is_some();
                node.events.push(output);
                self.send(at, link, Arrival::Closed { is_goodbye });
            }
            Output::AskTrackers { reconnects } if self.tracker.is_some() => {
                node.client.announces_at = self.now;
                if reconnects {
                    self.lose_tracker(at);
                }
            }
            // The count that the test has given still holds, unless the peer has discarded it.
            Output::AskTrackers { .. } if node.peer.room.election.count.others.is_some() => {
                node.peer.room.election.count.is_complete = true
            }
            Output::Signal(output) if self.makes_links => self.connect(at, &output),
            Output::AskPass => self.ask_for_pass(at),
            Output::Cut(data) => node
                .peer
                .on_pieces(node.clocks(self.now), Pieces::new(&data)),
            output => node.note(output),
        }
    }

    /// Stands in for WebRTC: makes offers, answers and connections without delay.
    fn connect(&mut self, at: usize, output: &signal::Output) {
        use signal::{Input, Output};
        let (sdp, now) = ("description", self.nodes[at].clocks(self.now));
        let mut tell = |input| self.nodes[at].peer.handle_signal(now, input, &Plain);
        match *output {
            Output::MakeOffer { attempt } => tell(Input::OfferMade {
                attempt,
                sdp: Arc::from(sdp),
            }),
            Output::MakeAnswer { attempt, peer, .. } => {
                let sdp = sdp.to_owned();
                tell(Input::AnswerMade { attempt, sdp });
                tell(Input::AttemptOpened { attempt, peer });
            }
            Output::Accept { attempt, peer, .. } => {
                tell(Input::AttemptOpened { attempt, peer });
                let other = self.nodes.iter().position(|node| node.me == peer);
                self.link(at, other.unwrap());
            }
            _ => {}
        }
    }

    /// Runs until this much time has passed.
    pub(crate) fn run(&mut self, time: Duration) {
        let (end, mut turns) = (self.now + time, 0);
        loop {
            // Frames are delivered before the timers of the same moment. In a large room, this
            // saves a search through all timers for each frame.
            if let Some(entry) = self
                .queue
                .first_entry()
                .filter(|entry| entry.key().0 <= self.now)
            {
                let (to, link, arrival) = entry.remove();
                self.deliver(to, link, arrival);
                continue;
            }
            let nodes = self.nodes.iter().enumerate();
            let timers = nodes.filter_map(|(at, node)| Some((node.due?.max(self.now), Some(at))));
            let arrival = self.queue.keys().next().map(|(due, _)| (*due, None));
            let Some((due, timer)) = timers.chain(arrival).min().filter(|next| next.0 <= end)
            else {
                break;
            };
            turns = if due > self.now { 0 } else { turns };
            self.now = self.now.max(due);
            if let Some(at) = timer {
                turns += 1;
                assert!(
                    turns < 8 * self.nodes.len(),
                    "a timer of node {at} stays due"
                );
                self.act(at, Peer::on_timeout);
            } else if let Some((_, (to, link, arrival))) = self.queue.pop_first() {
                self.deliver(to, link, arrival);
            }
        }
        self.now = end;
    }

    /// The broadcasts that the application of a node got, in order.
    pub(crate) fn heard(&self, at: usize) -> Vec<MessageId> {
        let events = self.nodes[at].events.iter();
        let heard = events.filter_map(|event| match event {
            Output::Broadcast { message, .. } => Some(message.id),
            _ => None,
        });
        heard.collect()
    }

    /// How many broadcasts a node has reported to its application as lost.
    pub(crate) fn missed(&self, at: usize) -> u64 {
        let events = self.nodes[at].events.iter();
        events
            .map(|event| match event {
                Output::Missed(count) => *count,
                _ => 0,
            })
            .sum()
    }

    pub(crate) fn degree(&self, at: usize) -> usize {
        self.nodes[at].mesh().neighbors().count()
    }
}
