//! A simulated peer's *turn*: the peer is given one input, and its outputs are carried out in
//! virtual time. The name has nothing to do with TURN servers.
//!
//! This is the simulator's counterpart of the driver in the crate `easypeers`, which does the same
//! with real connections. A turn puts frames on the network and events in the queue, and updates
//! the measurements.

mod attack;
mod exchanges;
mod links;
mod messages;
mod packets;
mod tracker;

use easypeers_core::mesh;
use easypeers_core::peer::{Output, Pieces};
use easypeers_core::signal;
use easypeers_proto::PeerId;

use crate::check::{self, TurnLinks};
use crate::event::Event;
use crate::measure::Costs;
use crate::message::SIGNATURE_TIME;
use crate::network::Stage;
use crate::node::Node;
use crate::peers::Peer;
use crate::time::{MS, SECOND, Time};
use crate::world::World;

/// The time within which a connection must open and finish its handshakes.
const OPEN_TIMEOUT: Time = 25 * SECOND;

/// The time to gather candidates and make a description.
const GATHERING_TIME: Time = 50 * MS;

/// One peer's turn.
pub(crate) struct Turn<'a> {
    world: &'a mut World,
    node: &'a mut Node,
    /// The peer's number.
    p: u32,
    /// Whether the peer's links may have changed in this turn.
    changed: bool,
    /// How many links came up in this turn.
    risen: u32,
    /// How many links were closed in favor of others in this turn.
    replaced: u32,
}

/// Runs `act` as a turn of peer `p`. Does nothing if the peer is dead.
///
/// Afterwards it carries out the peer's outputs, records changes of its links, checks the
/// invariants, and schedules its next wake-up.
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
    if !turn.has_more_frames() {
        turn.end();
    }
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

/// Schedules a wake-up for the time `due`, but at least a millisecond ahead, and later still if the
/// peer's timers are throttled.
fn plan_wake(world: &mut World, p: u32, node: &mut Node, due: Time) {
    let due = world.peers[p].fires_at(due.max(node.clock() + MS));
    if node.plan_wake(due) {
        world.queue.push(due, Event::Wake(p));
    }
}

/// Handles a peer's wake-up event. If its timers have been postponed since the wake-up was planned,
/// this only plans the next one.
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
            turn.node.peer.on_timeout(turn.node.clocks())
        });
    } else if let Some(mut node) = world.peers[p].node.take() {
        plan_wake(world, p, &mut node, due);
        world.peers[p].node = Some(node);
    }
}

impl Turn<'_> {
    fn peer(&self) -> &Peer {
        &self.world.peers[self.p]
    }

    fn me(&self) -> PeerId {
        self.peer().id
    }

    /// Adds to the measured costs, unless this peer is hostile.
    fn count(&mut self, count: impl FnOnce(&mut Costs)) {
        if !self.peer().hostile {
            count(&mut self.world.costs);
        }
    }

    /// Passes an input to the protocol code for links and messages.
    pub(crate) fn mesh(&mut self, input: mesh::Input) {
        self.node.peer.handle(self.node.clocks(), input);
    }

    /// Passes an input to the protocol code for WebRTC offers and answers.
    pub(crate) fn signal(&mut self, input: signal::Input) {
        self.node.signal(input);
    }

    /// Tells the other members that this peer leaves.
    pub(crate) fn leave(&mut self) {
        self.node.peer.leave();
    }

    /// Whether the next event is another frame for this peer at the same moment. Each frame is a
    /// separate event, but the peer handles all frames of a packet before it ends its turn.
    fn has_more_frames(&self) -> bool {
        let World {
            queue,
            network,
            now,
            ..
        } = &*self.world;
        matches!(
            queue.next_at(*now),
            Some(Event::Packet { conn, side, .. }) if network.peer_at(conn, side.into()) == self.p && network.stage_at(conn, side.into()) == Stage::Admitted
        )
    }

    /// Ends the turn: does what the tracker client has due, and lets the protocol code finish the
    /// work that it has deferred.
    fn end(&mut self) {
        self.tend_tracker();
        self.node.advance();
        self.settle();
        // A timer with no delay fires at the end of the browser's current task, even in a hidden
        // tab whose other timers are throttled.
        if self.peer().timer_grid > 0 && self.node.peer.poll_timeout() <= Some(self.node.now()) {
            self.node.peer.on_timeout(self.node.clocks());
            self.node.advance();
            self.settle();
        }
    }

    /// Carries out all pending outputs of the peer.
    fn settle(&mut self) {
        while let Some(output) = self.node.poll_output() {
            match output {
                Output::Send {
                    links,
                    frame,
                    class,
                    turn,
                } => self.send(&links, frame, class, turn),
                Output::Release(link) => self.flush(&[link]),
                Output::Close(link, goodbye, _) => self.close(link, goodbye.as_ref()),
                Output::Signal(output) => self.on_signal(output),
                Output::AskTrackers { .. } | Output::CheckTrackers => {
                    self.node.tracker.refresh(self.node.now())
                }
                Output::Cut(data) => {
                    self.node
                        .peer
                        .on_pieces(self.node.clocks(), Pieces::new(&data));
                }
                Output::Answer(call, result) => self.on_answer(call, result.ok()),
                Output::Broadcast { message, hops, .. } => {
                    self.on_broadcast(&message, hops);
                }
                Output::Direct(delivery) => self.on_direct(&delivery),
                Output::Connect(_) | Output::Disconnect(_) => {
                    self.changed = true;
                    self.set_deficit();
                }
                _ => {}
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
