//! The life cycle of simulated connections: they open, carry packets, and end.
//!
//! These functions handle events from the queue, and peers that have stopped. They let the affected
//! peers react, which is called a peer's *turn*, and schedule further events.
//!
//! Connections, peers and WebRTC answers are identified by number. A connection's *side* is 0 at
//! the peer that made the offer, and 1 at the peer that answered. A side is *admitted* once it has
//! authenticated the other.

use easypeers_core::signal;
use rand::RngExt;

use crate::event::Event;
use crate::network::Stage;
use crate::packet::Packet;
use crate::time::{MS, Time};
use crate::turn;
use crate::world::World;

/// How long after a neighbor's silent death a peer begins to suspect that their connection is
/// broken.
const SUSPECT_AFTER_SILENCE: Time = 2_700 * MS;

/// Opens the connection for an answer, after both session descriptions have been exchanged.
///
/// Nothing opens if the answerer has timed out, a peer has died, or a partition separates the two.
/// Otherwise this schedules the admission of both sides, and a random break if the scenario has
/// those.
pub(crate) fn open(world: &mut World, answer: u32) {
    let Some(attempts) = world.exchanges.attempts(answer) else {
        return;
    };
    let [offerer, peer] = attempts.map(|(p, _)| p);
    let alive = |p: u32| world.peers[p].alive;
    if !alive(peer) || !alive(offerer) || !world.network.reaches(peer, offerer) {
        return;
    }
    world.exchanges.open(answer);
    let (conn, latency) = world.network.open(offerer, peer, world.rng.random());
    for (p, attempt) in attempts {
        if let Some(node) = &mut world.peers[p].node {
            node.links.open(conn, attempt);
        }
    }
    for side in [0, 1] {
        // The handshake takes two one-way trips: one for the greetings, and one for the proofs of
        // identity.
        let at = world.now + 2 * latency + MS;
        world.queue.push(at, Event::Admitted { conn, side });
    }
    if let Some(lifetime) = world.network.lifetime(&mut world.rng) {
        let breaks = world.now + lifetime;
        if breaks < world.end {
            world.queue.push(breaks, Event::Reset(conn));
        }
    }
}

/// Handles the timeout of a connection attempt: the offerer's if `offerer` is true, and otherwise
/// the answerer's.
pub(crate) fn expire(world: &mut World, answer: u32, offerer: bool) {
    if let Some((p, attempt)) = world.exchanges.expire(answer, offerer) {
        turn::take(world, p, |turn| {
            turn.signal(signal::Input::AttemptFailed { attempt });
        });
    }
}

/// Delivers the stored packet `parcel` to one side of a connection. It is discarded unless that
/// side is admitted.
pub(crate) fn arrive(world: &mut World, conn: u32, side: usize, parcel: u32) {
    let p = world.network.peer_at(conn, side);
    let admitted = world.network.stage_at(conn, side) == Stage::Admitted;
    if !world.peers[p].hostile {
        world.costs.arrival();
    }
    if let Some(packet) = world.packets.arrive(parcel, admitted) {
        if let Packet::Gossip { message, .. } = &packet {
            world.broadcasts.count_copy(&message.id);
        }
        turn::take(world, p, |turn| turn.on_packet(conn, side, packet));
    }
}

/// Closes the side of peer `p`, which has stopped. The other side sees the connection close, or, if
/// `silently` is true, only suspects it later.
pub(crate) fn abandon(world: &mut World, conn: u32, p: u32, silently: bool) {
    let side = world.network.side_of(conn, p);
    if !world.network.close_side(conn, side) {
        return;
    }
    let far = 1 - side;
    let side = far as u8;
    if silently {
        let suspect = Event::Suspect { conn, side };
        world.queue.push(world.now + SUSPECT_AFTER_SILENCE, suspect);
    } else {
        let closed = world.network.close_at(conn, far, world.now);
        world.queue.push(closed, Event::Closed { conn, side });
    }
}

/// Cuts a connection without closing it. Both sides later suspect that it is broken.
pub(crate) fn sever(world: &mut World, conn: u32) {
    for side in [0, 1] {
        let suspect = Event::Suspect { conn, side };
        world.queue.push(world.now + SUSPECT_AFTER_SILENCE, suspect);
    }
}
