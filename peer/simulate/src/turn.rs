//! A peer's turn: hands an input to its cores and does what they want done, in virtual time. This is the
//! driver of the simulator. It does what the driver of the crate `easypeers` does with real
//! connections.
//!
//! In: an event for one peer. Out: frames on the network, events in the queue, counts in the
//! measurements.

mod attack;
mod directs;
mod exchanges;
mod links;
mod members;
mod messages;
mod packets;
mod tracker;

use easypeers_core::mesh;
use easypeers_core::message::Class;
use easypeers_core::signal::{self};
use easypeers_proto::wire::frame::{Addition, Capabilities};
use easypeers_proto::{OfferId, PeerId};

use crate::check::{self, TurnLinks};
use crate::event::Event;
use crate::measure::Costs;
use crate::node::{self, Node};
use crate::packet::Packet;
use crate::peers::Peer;
use crate::time::{MS, SECOND, Time};
use crate::world::World;

/// The time to check or make a signature.
const VERIFY: Time = 50;

/// The time within which a connection must open and finish its handshakes.
const OPEN: Time = 25 * SECOND;

/// The time to gather candidates and make a description.
const GATHER: Time = 50 * MS;

/// One peer's turn.
pub(crate) struct Turn<'a> {
    world: &'a mut World,
    node: &'a mut Node,
    p: u32,
    /// Links may have changed.
    changed: bool,
    /// Links that came up.
    risen: u32,
    /// Links that were closed in favor of others.
    replaced: u32,
}

/// Gives a peer its turn. A dead peer has none.
pub(crate) fn take(world: &mut World, p: u32, act: impl FnOnce(&mut Turn<'_>)) {
    let Some(mut node) = world.peers[p].node.take() else {
        return;
    };
    node.catch_up(world.now);
    let mut turn = Turn {
        world,
        node: &mut node,
        p,
        changed: false,
        risen: 0,
        replaced: 0,
    };
    act(&mut turn);
    turn.settle();
    turn.on_time();
    if turn.changed {
        turn.note_links();
    }
    if check::ON {
        turn.check();
    }
    let due = node.deadline();
    plan_wake(world, p, &mut node, due);
    world.peers[p].node = Some(node);
}

fn plan_wake(world: &mut World, p: u32, node: &mut Node, due: Time) {
    let due = world.peers[p].fires_at(due.max(node.clock() + MS));
    if node.plan_wake(due) {
        world.queue.push(due, Event::Wake(p));
    }
}

/// A peer's wake-up. If the peer's timers have moved since it was planned, the next one is planned.
pub(crate) fn wake(world: &mut World, p: u32) {
    let Some(node) = &mut world.peers[p].node else {
        return;
    };
    if !node.take_wake(world.now) {
        return;
    }
    let due = node.deadline();
    if due <= world.now {
        take(world, p, |turn| {
            turn.mesh(mesh::Input::Timeout);
            turn.release();
        });
    } else if let Some(mut node) = world.peers[p].node.take() {
        plan_wake(world, p, &mut node, due);
        world.peers[p].node = Some(node);
    }
}

/// The cores.
impl Turn<'_> {
    fn peer(&self) -> &Peer {
        &self.world.peers[self.p]
    }

    fn me(&self) -> PeerId {
        self.peer().id
    }

    /// What this peer costs counts, unless it is hostile.
    fn count(&mut self, count: impl FnOnce(&mut Costs)) {
        if !self.peer().hostile {
            count(&mut self.world.costs);
        }
    }

    pub(crate) fn mesh(&mut self, input: mesh::Input) {
        self.node.mesh(input);
    }

    pub(crate) fn signal(&mut self, input: signal::Input) {
        self.node.signal(input);
    }

    /// Does everything that the cores want done.
    fn settle(&mut self) {
        while let Some(output) = self.node.poll_output() {
            match output {
                node::Output::Mesh(effect) => self.on_effect(effect),
                node::Output::Direct(output) => self.on_direct(output),
                node::Output::Members(output) => self.on_members(output),
                node::Output::Signal(output) => self.on_signal(output),
            }
        }
    }

    fn on_time(&mut self) {
        if self.node.signal_timeout() {
            self.settle();
        }
        self.tend_tracker();
        self.settle();
        self.node.advance_members();
        self.settle();
        while let Some(first) = self.node.advance_directs() {
            self.on_direct(first);
            self.settle();
        }
    }

    fn on_effect(&mut self, effect: mesh::Effect) {
        match effect {
            mesh::Effect::Output(output) => self.on_mesh(output),
            mesh::Effect::Send {
                links,
                frame,
                class,
            } => {
                let frame = match frame {
                    Addition::Capabilities(_) if self.world.floods_all => {
                        (Capabilities::DIRECT | Capabilities::BROADCASTS | Capabilities::MEMBERS)
                            .into()
                    }
                    frame => frame,
                };
                if let Addition::Tree(place) = &frame {
                    self.world.peers[self.p].path.clone_from(&place.path);
                }
                self.send(&links, Packet::Addition(frame), class);
            }
            mesh::Effect::Members(from, frame) => self.on_members_frame(from, frame),
            mesh::Effect::Direct(from, frame) => {
                let now = self.node.clocks();
                self.node.directs.on_frame(now, from, &frame, 0);
            }
            _ => {}
        }
    }

    fn on_mesh(&mut self, output: mesh::Output) {
        use mesh::{Input, Output};
        match output {
            Output::Send {
                links,
                frame,
                class,
            } => self.send(&links, Packet::Frame(frame), class),
            Output::Relay { to, frame, .. } => {
                self.send(&[to], Packet::Frame(frame), Class::Control);
            }
            Output::SendGossip {
                links,
                hops,
                pushed,
                has,
                message,
                class,
            } => {
                let packet = Packet::Gossip {
                    hops,
                    pushed,
                    has,
                    message,
                };
                self.send(&links, packet, class);
            }
            Output::Close { link, goodbye } => self.close(link, goodbye.as_ref()),
            Output::Invite { id, peer } => {
                let offer_id = OfferId::new(*id.as_bytes());
                self.signal(signal::Input::Invite { peer, offer_id });
            }
            Output::Signal(signal) => self.on_mesh_signal(&signal),
            Output::Withdraw(id) => {
                let offer_id = OfferId::new(*id.as_bytes());
                self.signal(signal::Input::Withdraw(offer_id));
            }
            Output::SameMesh => self.signal(signal::Input::SameMesh),
            Output::MaybeSplit => self.signal(signal::Input::MaybeSplit),
            Output::Connect(_) | Output::Disconnect(_) => {
                self.changed = true;
                self.set_deficit();
            }
            Output::Deliver { message, hops } | Output::DeliverLarge { message, hops, .. } => {
                let (p, at) = (self.p, self.node.clock());
                if check::ON {
                    let verdict = self.world.checks.on_delivered(p, message.id);
                    self.world.hold(p, verdict);
                    let late = self.node.is_late(&message.id);
                    let verdict = self.world.checks.on_order(p, &message, late);
                    self.world.hold(p, verdict);
                }
                let broadcasts = &mut self.world.broadcasts;
                broadcasts.count_delivery(p, &message.id, hops, at);
            }
            Output::Published(_) | Output::NotPublished { .. } | Output::ClockOff(_) => {}
            Output::Sign { kind, payload } => {
                self.node.work(VERIFY);
                let message = self.sign(kind, &payload);
                let chunks = Vec::new();
                self.mesh(Input::Publish { message, chunks });
            }
            Output::Keys { peer, keys } => self.node.directs.on_keys(peer, keys),
            Output::Open { sealed, hops } => {
                self.node.work(2 * VERIFY);
                let now = self.node.clocks();
                self.node.directs.on_sealed(now, &sealed, hops, 0);
            }
            Output::CheckAck { id, proof, hops } => {
                let now = self.node.now();
                self.node.directs.on_proof(now, id, proof, hops);
            }
            Output::Undelivered { id, reachable } => {
                self.node.directs.on_undelivered(id, reachable);
            }
        }
    }

    fn check(&self) {
        #[cfg(debug_assertions)]
        self.node.check();
        let links = TurnLinks {
            counted: self.node.degree(),
            seen: self.peer().degree as usize,
            risen: self.risen,
            replaced: self.replaced,
        };
        let verdict = self.world.checks.on_turn(links);
        self.world.hold(self.p, verdict);
    }
}
