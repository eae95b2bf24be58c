//! The *mesh* decides which members this peer is linked to, and which messages it forwards to whom.
//!
//! This is a state machine without I/O, which a driver runs. [`Input`]s and the time go in through
//! [`Mesh::handle`], [`Output`]s come out of [`Mesh::poll_output`] until there are no more, and
//! [`Mesh::poll_timeout`] says when [`Input::Timeout`] is due. There is no socket, no clock and no
//! randomness other than a seeded generator, so the same inputs give the same outputs.
//!
//! The driver does all cryptographic checks. A link's peer has proven its keys before
//! [`Input::LinkAdmitted`], and a broadcast's signature has been verified before [`Input::Gossip`].
//!
//! The mesh consists of the following parts, each of which owns its state. This file hands them
//! their inputs and routes their outputs. It also charges each frame to its sender's budget, and
//! takes all parts through the opening and closing of a link:
//!
//! ```text
//! neighbors   the table of links, which the other parts read
//! budget      the rate limits on the work that each neighbour causes
//! topology    which links to open and to close
//! broadcast   broadcasts and the paths along which they travel
//! routing     direct messages and the routes along which they travel
//! ```

mod broadcasts;
mod interface;
mod links;
mod queries;
#[cfg(test)]
mod tests;

use std::collections::VecDeque;
use std::time::Duration;

use easypeers_proto::crypto::envelope::Kind;
use easypeers_proto::wire::frame::{Chunk, Frame, Latest, Signal};
use rand::SeedableRng;

use crate::broadcast::{self, Broadcast};
use crate::budget::{Budget, Verdict};
use crate::count::add;
use crate::message::Class;
use crate::neighbors::{self, Neighbors, Penalty, Stays};
use crate::random::Random;
use crate::routing::{self, Basis, Routing};
use crate::time::{Mono, Now};
use crate::topology::{self, Topology};

pub use crate::broadcast::{Delivered, Headline, Refusal};
pub use crate::message::LinkId;
pub use crate::neighbors::{Goodbye, NeighborView, Reason};
pub use crate::routing::Opened;
pub(crate) use crate::routing::{MAX_SENDS, SHORT};
pub use interface::{Counters, Input, Neighbor, Output, Settings};
pub use links::Near;

/// The parts of the mesh, and the outputs that wait for the driver.
#[derive(Debug)]
pub struct Mesh {
    neighbors: Neighbors,
    budget: Budget,
    topology: Topology,
    broadcast: Broadcast,
    routing: Routing,
    /// The earliest deadline of the parts other than `neighbors`.
    due: Mono,
    /// Frames that this dispatcher refused.
    rejected: u64,
    /// Frames that were dropped because the budget was used up, although nobody had broken a rule.
    frames_over_budget: u64,
    rng: Random,
    out: VecDeque<Output>,
}

impl Mesh {
    /// A mesh without links.
    #[must_use]
    pub fn new(settings: Settings) -> Self {
        let Settings {
            me,
            keys,
            started_ms,
            max_peers,
            rate,
            history,
            flip_interval,
            seed,
        } = settings;
        Self {
            neighbors: Neighbors::new(me, started_ms, max_peers),
            budget: Budget::new(),
            topology: Topology::new(flip_interval),
            broadcast: Broadcast::new(started_ms, rate, history),
            routing: Routing::new(keys),
            due: Mono::MAX,
            rejected: 0,
            frames_over_budget: 0,
            rng: Random::seed_from_u64(seed),
            out: VecDeque::new(),
        }
    }

    /// Handles an input. Call [`poll_output`](Self::poll_output) afterwards.
    pub fn handle(&mut self, now: Now, input: Input) {
        // A PING only changes when its link is probed next, unless there are too many and the link
        // is closed. So the other deadlines need not be recomputed. A PONG can change more, because
        // its round trip may change the broadcast tree.
        let sign_of_life = matches!(
            input,
            Input::Frame {
                frame: Frame::Ping(_),
                ..
            }
        );
        self.turn(now, sign_of_life, |mesh| mesh.dispatch(now, input));
    }

    /// Returns the next output, if there is one.
    pub fn poll_output(&mut self) -> Option<Output> {
        self.out.pop_front()
    }

    /// Runs `act`, then the timers that are due. `sign_of_life` says that `act` handles only a
    /// PING, so that `due` usually need not be recomputed.
    fn turn(&mut self, now: Now, sign_of_life: bool, act: impl FnOnce(&mut Self)) {
        let due = self.next_due();
        self.neighbors.late.note(now.mono, due);
        let jumped = self.neighbors.note_turn(now, &mut self.rng);
        // The wall clock has jumped, so the neighbours are probed, and the one-minute slot for
        // beacons (the mesh's heartbeats) may have changed.
        if jumped {
            self.route_neighbors(now);
            self.topology_input(now, topology::Input::BeaconTimeout);
        }
        let links = self.neighbors.count();
        act(self);
        if !sign_of_life || jumped || self.neighbors.count() != links {
            self.due = self.deadline();
        }
        if self.next_due() <= now.mono {
            self.on_timeout(now);
            self.neighbors.plan();
            self.due = self.deadline();
        }
        debug_assert!(
            self.neighbors.due() <= self.neighbors.next_due() && self.due == self.deadline(),
            "a timer would fire too late"
        );
    }

    fn dispatch(&mut self, now: Now, input: Input) {
        match input {
            Input::LinkAdmitted {
                link,
                peer,
                keys,
                offered,
                token,
            } => {
                self.budget.add_link(now.mono, link);
                let admitted = neighbors::Input::Admitted {
                    link,
                    peer,
                    keys,
                    offered,
                    token,
                };
                self.neighbors_input(now, admitted);
            }
            Input::LinkClosed(link) => self.remove_link(now, link),
            Input::LinkSuspect(link) => self.neighbors_input(now, neighbors::Input::Suspect(link)),
            Input::SetMaxPeers(max_peers) => {
                self.neighbors_input(now, neighbors::Input::SetMaxPeers(max_peers));
            }
            Input::BrokenRule(link) => self.penalize(now, link, Penalty::BrokenRule),
            Input::Frame { link, frame } => self.on_frame(now, link, frame),
            Input::Gossip(arrival) => {
                let is_data = self
                    .broadcast
                    .warrants_early_probe(now.mono, &arrival.message);
                if self.neighbors.note_heard(now.mono, arrival.link, is_data) {
                    self.broadcast_input(now, broadcast::Input::Gossip(arrival));
                }
            }
            Input::Refused(headline, refusal) => {
                if self.neighbors.heard(now.mono, headline.link) {
                    if headline.kind == Kind::Beacon
                        && headline.origin != self.neighbors.me()
                        && refusal != Refusal::Duplicate
                    {
                        self.topology.on_refused_beacon();
                    }
                    self.broadcast_input(now, broadcast::Input::Refused(headline, refusal));
                }
            }
            Input::Chunk {
                link,
                message,
                index,
                data,
            } => {
                self.neighbors.heard(now.mono, link);
                let chunk = Chunk {
                    message,
                    index,
                    data,
                };
                self.broadcast_input(now, broadcast::Input::Chunk(link, chunk));
            }
            Input::Publish { message, chunks } => {
                if message.kind == Kind::Beacon {
                    let me = self.neighbors.me();
                    self.topology.on_beacon(now, me, &message);
                }
                self.broadcast_input(now, broadcast::Input::Publish { message, chunks });
            }
            Input::Hints(peers) => self.topology_input(now, topology::Input::Hints(peers)),
            Input::SwarmSize(size) => self.topology.set_swarm_size(size),
            Input::Signal { id, to, kind, sdp } => {
                let from = self.neighbors.me();
                let signal = Signal {
                    id,
                    kind,
                    from,
                    to,
                    sdp,
                };
                self.topology_input(now, topology::Input::Describe(signal));
            }
            Input::ExchangeFailed(id) => {
                self.topology_input(now, topology::Input::ExchangeFailed(id));
            }
            Input::ExchangeDeclined(id) => {
                self.topology_input(now, topology::Input::ExchangeDeclined(id));
            }
            Input::FindKeys(peer) => self.routing_input(now, routing::Input::FindKeys(peer)),
            Input::Direct(sealed) => self.routing_input(now, routing::Input::Send(sealed)),
            Input::Acknowledge(opened) => {
                self.routing_input(now, routing::Input::Acknowledge(opened));
            }
            Input::Acknowledged(id) => self.routing_input(now, routing::Input::Acknowledged(id)),
            Input::Timeout => {}
        }
    }

    fn on_frame(&mut self, now: Now, link: LinkId, frame: Frame) {
        // A link that falls silent after carrying data may be probed early. Routine control frames
        // must not have that effect.
        let is_data = !matches!(
            frame,
            Frame::Ping(_)
                | Frame::Pong(_)
                | Frame::Time(_)
                | Frame::Neighbor(_)
                | Frame::Positions(_)
                | Frame::LinkRequest(_)
                | Frame::Members(_)
                | Frame::Roster(_)
                | Frame::Present(_)
                | Frame::HostTimeout(_)
                | Frame::Hidden(_)
                | Frame::Away(_)
                | Frame::Tree(_)
        );
        if !self.neighbors.note_heard(now.mono, link, is_data) || !self.is_paid(now, link, &frame) {
            return;
        }
        match frame {
            Frame::Neighbor(said) => {
                self.neighbors_input(now, neighbors::Input::Neighbor(link, said));
            }
            Frame::Ping(ping) => self.neighbors_input(now, neighbors::Input::Ping(link, ping)),
            Frame::Pong(pong) => {
                self.neighbors_input(now, neighbors::Input::Pong(link, pong));
                self.broadcast_input(now, broadcast::Input::Answered(link, pong.token));
            }
            // The driver's link has handled these frames, which are only charged to the budget
            // here.
            Frame::Capabilities(_) | Frame::Extra(_) => {}
            // A datagram may overtake the NEIGHBOR frame that brings its link up.
            Frame::Latest(_) if !self.neighbors.is_up(link) => {}
            _ if !self.neighbors.is_up(link) => add(&mut self.rejected, 1),
            Frame::LinkRequest(request) => {
                self.topology_input(now, topology::Input::LinkRequest(link, request));
            }
            Frame::Signal(signal) => {
                self.topology_input(now, topology::Input::Signal(link, signal));
            }
            Frame::Split(split) => self.topology_input(now, topology::Input::Split(link, split)),
            Frame::Flip(flip) => self.topology_input(now, topology::Input::Flip(link, flip)),
            Frame::Shuffle(shuffle) => {
                self.topology_input(now, topology::Input::Shuffle(link, shuffle));
            }
            Frame::ShuffleReply(reply) => {
                self.topology_input(now, topology::Input::ShuffleReply(reply));
            }
            Frame::Beacons(beacons) => {
                self.topology_input(now, topology::Input::Beacons(link, beacons));
            }
            Frame::Positions(frame) => {
                self.broadcast_input(now, broadcast::Input::Positions(link, frame))
            }
            Frame::Want(want) => self.broadcast_input(now, broadcast::Input::Want(link, want)),
            Frame::NoChunks(frame) => {
                self.broadcast_input(now, broadcast::Input::NoChunks(link, frame.message))
            }
            Frame::ChunkRequest(request) => {
                self.broadcast_input(now, broadcast::Input::ChunkRequest(link, request));
            }
            Frame::Tree(place) => self.broadcast_input(now, broadcast::Input::Tree(link, place)),
            Frame::Members(_)
            | Frame::Roster(_)
            | Frame::Time(_)
            | Frame::Index(_)
            | Frame::Present(_)
            | Frame::HostTimeout(_)
            | Frame::Hidden(_)
            | Frame::Away(_)
            | Frame::Latest(Latest::ToAll(_)) => {
                let from = self.member_at(link);
                self.out.extend(from.map(|from| Output::Frame(from, frame)));
            }
            Frame::Direct(_) | Frame::Receipt(_) | Frame::Latest(_) => {
                if let Some(from) = self.member_at(link) {
                    self.topology_input(now, topology::Input::Used(link, from.peer));
                    self.out.push_back(Output::Frame(from, frame));
                }
            }
            Frame::Route(route) => self.routing_input(now, routing::Input::Route(link, route)),
            Frame::Ack(ack) => self.routing_input(now, routing::Input::Ack(link, ack)),
            Frame::RouteError(error) => {
                self.routing_input(now, routing::Input::RouteError(link, error));
            }
            Frame::Who(who) => self.routing_input(now, routing::Input::Who(link, who)),
            Frame::Keys(keys) => self.routing_input(now, routing::Input::Keys(link, keys)),
            // These frames arrive as other inputs or are handled by the driver, so they are invalid
            // here.
            Frame::Auth(_)
            | Frame::Goodbye(_)
            | Frame::Gossip(_)
            | Frame::Chunk(_)
            | Frame::Passes(_)
            | Frame::Progress(_)
            | Frame::Unknown(_) => add(&mut self.rejected, 1),
        }
    }

    /// Charges a frame to its neighbour's budget. Returns `false` if the budget is used up, in
    /// which case the frame must be ignored.
    fn is_paid(&mut self, now: Now, link: LinkId, frame: &Frame) -> bool {
        let answer = match frame {
            Frame::Want(want) => self.broadcast.charged_bytes(link, want),
            Frame::ChunkRequest(request) if self.broadcast.large.is_free_request(link, request) => {
                return true;
            }
            _ => 0,
        };
        let verdict = self.budget.charge(now.mono, link, frame, answer);
        add(&mut self.rejected, u64::from(verdict == Verdict::Overdrawn));
        add(
            &mut self.frames_over_budget,
            u64::from(verdict == Verdict::Crowded),
        );
        if verdict == Verdict::Crowded && matches!(frame, Frame::Who(_)) {
            self.routing.note_dropped_question(now.mono);
        }
        if verdict == Verdict::Overdrawn {
            self.penalize(now, link, Penalty::Overdrawn);
        }
        verdict == Verdict::Paid
    }

    fn on_timeout(&mut self, now: Now) {
        for link in self.neighbors.overdue(now.mono) {
            self.neighbors_input(now, neighbors::Input::Overdue(link));
        }
        self.broadcast_input(now, broadcast::Input::Timeout);
        self.topology_input(now, topology::Input::BeaconTimeout);
        self.routing_input(now, routing::Input::Timeout);
        self.topology_input(now, topology::Input::Timeout);
        self.topology_input(now, topology::Input::Search);
        self.neighbors.expire(now.mono);
    }

    // The following methods pass an input to one part, and route that part's outputs.

    fn neighbors_input(&mut self, now: Now, input: neighbors::Input) {
        self.neighbors.handle(now, &mut self.rng, input);
        self.route_neighbors(now);
    }

    fn route_neighbors(&mut self, now: Now) {
        for output in self.neighbors.take_outputs() {
            match output {
                neighbors::Output::Send(links, frame) => self.send_control(links, frame),
                neighbors::Output::Accepted(link) => self.on_accepted(now, link),
                neighbors::Output::Close(link, reason) => self.close_link(now, link, reason),
                neighbors::Output::ClockOff(ahead_ms) => {
                    self.out.push_back(Output::ClockOff(ahead_ms));
                }
            }
        }
    }

    fn topology_input(&mut self, now: Now, input: topology::Input) {
        let is_busy = self.broadcast.traffic.is_busy(now.mono);
        self.topology
            .note_tree(&self.neighbors, &self.broadcast.tree, is_busy);
        let mut cx = topology::Context {
            neighbors: &self.neighbors,
            routes: self.routing.routes(),
            rng: &mut self.rng,
        };
        self.topology.handle(now, &mut cx, input);
        self.route_topology(now);
    }

    fn route_topology(&mut self, now: Now) {
        use topology::Output as Wanted;
        for output in self.topology.take_outputs() {
            match output {
                Wanted::Send(link, frame) => self.send_control(vec![link], frame),
                Wanted::Invite { id, peer } => self.out.push_back(Output::Invite { id, peer }),
                Wanted::Signal(signal) => self.out.push_back(Output::Signal(signal)),
                Wanted::Withdraw(id) => self.out.push_back(Output::Withdraw(id)),
                Wanted::SameMesh => self.out.push_back(Output::SameMesh),
                Wanted::MaybeSplit => self.out.push_back(Output::MaybeSplit),
                Wanted::SignBeacon => self.sign(Kind::Beacon, &[]),
                Wanted::SlotStarted => self.expire(now),
                Wanted::Replaced { old: link, .. } => {
                    let is_replaced = true;
                    self.broadcast_input(now, broadcast::Input::LinkLeaving { link, is_replaced });
                }
                Wanted::Penalize(link, penalty) => self.penalize(now, link, penalty),
                Wanted::Close(link, reason) => self.close_link(now, link, Some(reason)),
                Wanted::Ban(link, peer) => {
                    self.neighbors.ban(now.mono, peer);
                    self.close_link(now, link, Some(Reason::Protocol));
                }
                Wanted::TooManyLinks(most) => self.let_links_go(now, most),
                Wanted::RouteLearnt(peer, link, hops) => {
                    let way = (peer, link, hops);
                    self.routing
                        .learn_route(now.mono, &self.neighbors, way, Basis::Hearsay);
                }
            }
        }
    }

    /// Closes the least needed links until at most `most` are up, or no further one may be closed.
    fn let_links_go(&mut self, now: Now, most: usize) {
        while let Some(link) = self.topology.let_go(now.mono, &self.neighbors, most) {
            self.route_topology(now);
            self.close_link(now, link, Some(Reason::Full));
        }
    }

    fn broadcast_input(&mut self, now: Now, input: broadcast::Input) {
        self.broadcast.handle(now, &self.neighbors, input);
        self.route_broadcasts(now);
    }

    fn route_broadcasts(&mut self, now: Now) {
        for output in self.broadcast.take_outputs() {
            self.route_broadcast(now, output);
        }
    }

    fn route_broadcast(&mut self, now: Now, output: broadcast::Output) {
        use broadcast::Output as Wanted;
        let output = match output {
            Wanted::Send {
                links,
                frame,
                class,
            } => Output::Send {
                links,
                frame,
                class,
            },
            Wanted::SendGossip {
                links,
                way,
                message,
                class,
            } => Output::SendGossip {
                links,
                way,
                message,
                class,
            },
            Wanted::Deliver(delivery) => Output::Deliver(delivery),
            Wanted::Missed(author, count) => Output::Missed(author, count),
            Wanted::Published(message) => Output::Published(message),
            Wanted::Beacon(arrival) => return self.on_beacon(now, arrival),
            Wanted::Lookup(message) => {
                return self.routing_input(now, routing::Input::Lookup(message));
            }
            Wanted::AuthorSeen(broadcast::Arrival { link, way, message }) => {
                let author = message.origin;
                let way = (author, link, way.hops);
                self.routing
                    .learn_route(now.mono, &self.neighbors, way, Basis::Word);
                return self.routing.learn_keys(now.mono, author, message.keys);
            }
            Wanted::Penalize(link, penalty) => return self.penalize(now, link, penalty),
            Wanted::Deprived => return self.topology_input(now, topology::Input::Deprived),
        };
        self.out.push_back(output);
    }

    fn on_beacon(&mut self, now: Now, beacon: broadcast::Arrival) {
        let me = self.neighbors.me();
        if self.topology.on_beacon(now, me, &beacon.message) {
            self.broadcast_input(now, broadcast::Input::PassOn(beacon));
        }
    }

    fn routing_input(&mut self, now: Now, input: routing::Input) {
        use routing::Output as Wanted;
        let mut cx = routing::Context {
            neighbors: &self.neighbors,
            rng: &mut self.rng,
        };
        self.routing.handle(now.mono, &mut cx, input);
        for output in self.routing.take_outputs() {
            match output {
                Wanted::Send(links, frame) => {
                    if self.budget.may_send(now.mono, &frame) {
                        self.send_control(links, frame);
                    } else {
                        add(&mut self.frames_over_budget, 1);
                    }
                }
                Wanted::Relay { from, to, route } => {
                    let frame = route.into();
                    self.out.push_back(Output::Relay { from, to, frame });
                }
                Wanted::Forward(links, frame) => self.out.push_back(Output::Send {
                    links,
                    frame,
                    class: Class::Forwarded,
                }),
                Wanted::SignLookup(peer) => self.sign(Kind::Lookup, peer.as_bytes()),
                Wanted::Keys { peer, keys } => self.out.push_back(Output::Keys { peer, keys }),
                Wanted::Open { sealed, hops } => self.out.push_back(Output::Open { sealed, hops }),
                Wanted::CheckAck { id, proof, hops } => {
                    self.out.push_back(Output::CheckAck { id, proof, hops });
                }
                Wanted::Undelivered { id, reachable } => {
                    self.out.push_back(Output::Undelivered { id, reachable });
                }
                Wanted::Penalize(link, penalty) => self.penalize(now, link, penalty),
                Wanted::Used(link, peer) => {
                    self.topology_input(now, topology::Input::Used(link, peer));
                }
                Wanted::Bulk(peer) => self.topology_input(now, topology::Input::Bulk(peer)),
            }
        }
    }

    // The following methods handle links that open and close.

    /// Marks the next admitted link as one that the driver can replace. Of two links to one peer,
    /// the one with the higher `ordinal` stays.
    pub(crate) const fn set_next_ordinal(&mut self, ordinal: u32) {
        self.neighbors.set_next_ordinal(ordinal);
    }

    /// Notes that the neighbour on this link is alive, although no complete frame has arrived.
    pub(crate) fn note_progress(&mut self, now: Mono, link: LinkId) {
        self.neighbors.note_heard(now, link, false);
    }

    /// Notes that the tracker that carries this link is throttling it, so that silence is no sign
    /// of failure for a while.
    pub(crate) fn note_throttled(&mut self, now: Mono, link: LinkId) {
        self.neighbors.note_throttled(now, link);
    }

    /// Notes that the connection of this link has ended, so that any new link replaces it.
    pub(crate) fn note_ended(&mut self, link: LinkId) {
        self.neighbors.note_ended(link);
    }

    /// Notes whether the tracker that carries this link has paused its bulk data.
    pub(crate) fn set_paused(&mut self, link: LinkId, is_paused: bool) {
        self.neighbors.set_paused(link, is_paused);
    }

    /// Notes that the link's transport has received a heartbeat after `since`, which postpones our
    /// next PING.
    pub(crate) fn note_heartbeat(&mut self, since: Mono, link: LinkId) {
        self.neighbors.note_heartbeat(since, link);
    }

    /// The current round-trip time to the neighbours. Calling this regularly costs a PING on each
    /// link every few seconds.
    pub(crate) fn survey(&mut self, now: Now) -> Duration {
        let round_trip = self.neighbors.survey(now);
        self.route_neighbors(now);
        round_trip
    }

    /// Brings up a link that both sides have accepted, unless another link to the same peer stays
    /// instead.
    fn on_accepted(&mut self, now: Now, id: LinkId) {
        let Some(peer) = self.neighbors.get(id).map(|link| link.peer) else {
            return;
        };
        let connected = match self.neighbors.rival(id) {
            None => true,
            Some((_, Stays::Old)) => return self.close_link(now, id, Some(Reason::Duplicate)),
            Some((old, stays)) => {
                self.leave_tree(now, old);
                self.neighbors.remove(old);
                self.forget_link(now, old);
                let goodbye = Some(self.neighbors.goodbye(Reason::Duplicate));
                self.out.push_back(Output::Close { link: old, goodbye });
                // The application sees no change of neighbour, unless the peer has restarted.
                let restarted = stays == Stays::Restarted;
                if restarted {
                    self.out.push_back(Output::Disconnect(peer));
                }
                restarted
            }
        };
        self.neighbors.raise(now.mono, id);
        if connected {
            self.out.push_back(Output::Connect(peer));
        }
        self.broadcast_input(now, broadcast::Input::LinkUp(id));
        self.topology_input(now, topology::Input::LinkUp(id));
        self.topology_input(now, topology::Input::LinkSettled);
        // The new neighbour needs our link count too, because the count that it got did not include
        // this link.
        self.tell_links(now);
        if self.neighbors.get(id).is_some_and(|link| !link.is_v1()) {
            if let Some(beacons) = self.topology.beacons() {
                self.send_control(vec![id], beacons.into());
            }
            self.neighbors.probe(now, &mut self.rng, id);
            self.route_neighbors(now);
        }
        self.routing_input(now, routing::Input::LinkUp);
    }

    /// Tells the driver to close a link, with a goodbye if there is a `reason`, and removes the
    /// link.
    fn close_link(&mut self, now: Now, link: LinkId, reason: Option<Reason>) {
        let goodbye = reason.map(|reason| self.neighbors.goodbye(reason));
        self.out.push_back(Output::Close { link, goodbye });
        self.remove_link(now, link);
    }

    /// Removes a closed link from all parts. If it was up, reports that the neighbour is gone.
    fn remove_link(&mut self, now: Now, id: LinkId) {
        self.leave_tree(now, id);
        let Some(link) = self.neighbors.remove(id) else {
            // The link was refused, and never got into the table.
            return self.budget.forget_link(id);
        };
        self.forget_link(now, id);
        if let Some(keys) = link.keys {
            self.routing.learn_keys(now.mono, link.peer, keys);
        }
        if link.up_since().is_some() {
            self.topology_input(now, topology::Input::LinkLost);
            self.out.push_back(Output::Disconnect(link.peer));
            self.tell_links(now);
        }
    }

    /// Takes a link out of the broadcast tree. Call it while the link is still in the table.
    fn leave_tree(&mut self, now: Now, link: LinkId) {
        let is_replaced = self.topology.heir(link).is_some();
        self.broadcast_input(now, broadcast::Input::LinkLeaving { link, is_replaced });
    }

    fn forget_link(&mut self, now: Now, link: LinkId) {
        self.routing.forget_link(now.mono, link);
        self.budget.forget_link(link);
        self.topology.forget_link(link);
        self.broadcast_input(now, broadcast::Input::LinkGone(link));
    }

    /// Tells the neighbours how many links we have.
    fn tell_links(&mut self, now: Now) {
        self.neighbors.tell_links();
        self.route_neighbors(now);
    }

    fn penalize(&mut self, now: Now, link: LinkId, penalty: Penalty) {
        if self.neighbors.penalize(now.mono, link, penalty) {
            self.close_link(now, link, Some(Reason::Protocol));
        }
    }

    fn sign(&mut self, kind: Kind, payload: &[u8]) {
        let payload = payload.to_vec();
        self.out.push_back(Output::Sign { kind, payload });
    }

    fn send_control(&mut self, links: Vec<LinkId>, frame: Frame) {
        self.out.push_back(Output::Send {
            links,
            frame,
            class: Class::Control,
        });
    }

    /// Removes expired entries. It runs once a minute, so that tables shrink even if nothing new is
    /// inserted.
    fn expire(&mut self, now: Now) {
        self.topology.expire(now.mono);
        self.broadcast.expire(now);
        self.neighbors.expire(now.mono);
        self.routing.expire(now.mono);
    }

    /// Asserts that all tables are within their limits. `most` is the largest value that
    /// `max_peers` has ever had.
    #[cfg(any(test, fuzzing, debug_assertions))]
    pub fn check(&self, most: usize) {
        self.neighbors.check(most);
        self.budget.check(&self.neighbors);
        self.topology.check(&self.neighbors);
        self.broadcast.check(&self.neighbors);
        self.routing.check(&self.neighbors);
    }

    /// When [`Input::Timeout`] is due, at the latest.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Mono> {
        let due = self.next_due();
        (due < Mono::MAX).then_some(due)
    }

    fn next_due(&self) -> Mono {
        self.neighbors.due().min(self.due)
    }

    fn deadline(&self) -> Mono {
        [
            self.broadcast.deadline(),
            self.routing.deadline(),
            self.topology.deadline(&self.neighbors),
        ]
        .into_iter()
        .flatten()
        .fold(Mono::MAX, Mono::min)
    }
}
