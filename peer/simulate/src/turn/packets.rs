//! Sends and receives a simulated peer's packets on its links (connections to other peers). A
//! *turn* is the handling of one event by one peer.
//!
//! On the way, packets are counted for the measurements and checked against the invariants, and
//! their processing time is charged to the peer's clock.

use easypeers_core::broadcast::Arrival;
use easypeers_core::mesh::{self, LinkId};
use easypeers_core::message::Class;
use easypeers_core::peer;
use easypeers_proto::wire::frame::Frame;

use super::{SIGNATURE_TIME, Turn};
use crate::check;
use crate::event::Event;
use crate::index::index;
use crate::measure::Costs;
use crate::network::{Departure, Sent, Stage};
use crate::packet::{Packet, is_control, is_relayed};
use crate::time::Time;

impl Turn<'_> {
    /// Sends a packet that the peer's protocol code has produced, or holds it until that code
    /// releases it. The argument `turn` says which of the two.
    ///
    /// A peer that the scenario has made a *dropper* discards what it should relay for others.
    pub(super) fn send(
        &mut self,
        links: &[LinkId],
        packet: Packet,
        class: Class,
        turn: peer::Turn,
    ) {
        if matches!(&packet, Packet::Frame(frame) if frame.is_about_members())
            && !self.world.has_members
        {
            return;
        }
        self.observe(&packet);
        if check::ON {
            for link in links {
                self.check_sent(index(link.0 as usize), &packet);
            }
        }
        let is_ours = |id: &[u8]| self.world.broadcasts.origin(id) == Some(self.p);
        if self.peer().dropper && is_relayed(&packet, self.me(), is_ours) {
            return;
        }
        if turn == peer::Turn::Held && !self.peer().hostile {
            let frames = links.iter().map(|link| (*link, packet.clone(), class));
            self.node.packing.held.extend(frames);
        } else {
            self.transmit(links, packet, class);
        }
    }

    /// Records an outgoing packet for the measurements.
    fn observe(&mut self, packet: &Packet) {
        let mut directs = self.node.directs.iter().rev();
        match packet {
            Packet::Frame(Frame::Tree(place)) => {
                self.world.peers[self.p].path.clone_from(&place.path);
            }
            Packet::Frame(
                Frame::Members(_) | Frame::Roster(_) | Frame::Index(_) | Frame::Present(_),
            ) => {
                let bytes = self.world.packets.frame_len(packet);
                self.count(|costs| costs.list_frame(bytes));
            }
            Packet::Frame(Frame::Direct(_)) => {
                if let Some((_, direct)) = directs.next() {
                    self.world.directs.count_frame(*direct);
                }
            }
            Packet::Frame(Frame::Route(route)) if route.sealed.from == self.me() => {
                if let Some((_, direct)) = directs.find(|direct| direct.0 == route.sealed.to) {
                    self.world.directs.name(*direct, route.sealed.id);
                }
            }
            _ => {}
        }
    }

    fn check_sent(&mut self, c: u32, packet: &Packet) {
        let network = &self.world.network;
        let side = network.side_of(c, self.p);
        if network.stage_at(c, side) == Stage::Admitted {
            let to = &self.world.peers[network.peer_at(c, 1 - side)];
            let checks = &mut self.world.checks;
            let verdict = checks.on_sent((c, side), to.id, packet);
            // A hostile peer lies about what it has.
            if !to.hostile {
                self.world.hold(self.p, verdict);
            }
        }
    }

    /// Sends a packet at once, after those that are held for its links.
    pub(super) fn transmit(&mut self, links: &[LinkId], packet: Packet, class: Class) {
        let at = self.node.clock();
        self.flush(links);
        self.depart(at, links, packet, class);
    }

    /// Sends what is held for these links.
    pub(super) fn flush(&mut self, links: &[LinkId]) {
        let (at, held) = (self.node.clock(), &mut self.node.packing.held);
        let frames: Vec<_> = held
            .extract_if(.., |held| links.contains(&held.0))
            .collect();
        for (link, packet, class) in frames {
            self.depart(at, &[link], packet, class);
        }
    }

    /// Hands a packet to the network at the time `at`, once for each link. Schedules its arrivals,
    /// and counts its costs.
    fn depart(&mut self, at: Time, links: &[LinkId], packet: Packet, class: Class) {
        let honest = !self.peer().hostile;
        let world = &mut *self.world;
        let bytes = world.packets.frame_len(&packet);
        if let Packet::Frame(Frame::Route(route)) = &packet {
            world.directs.count_sends(&route.sealed.id, links.len());
        }
        let control = is_control(&packet);
        let departure = Departure {
            at,
            bytes,
            may_drop: class != Class::Control,
            is_gossip: matches!(packet, Packet::Gossip { .. }),
        };
        let parcel = world.packets.insert(packet);
        let mut receivers = 0;
        for link in links {
            let conn = index(link.0 as usize);
            let (network, rng) = (&mut world.network, &mut world.rng);
            let sent = network.send(conn, self.p, departure, rng);
            match sent {
                Sent::NotAdmitted => continue,
                Sent::Unheard => {}
                Sent::Dropped if honest => world.costs.dropped_frame(),
                Sent::Dropped => {}
                Sent::Arrives { side, at } => {
                    receivers += 1;
                    world.queue.push(at, Event::Packet { conn, side, parcel });
                }
            }
            if honest {
                world.costs.frame(bytes, control);
            }
            if world.packet_cost > 0 {
                let load = &mut world.peers[self.p].load;
                load.bytes_sent += bytes;
                if self.node.packing.is_new(conn, true, world.now) {
                    load.packets += 1;
                    self.node.work(world.packet_cost);
                }
            }
        }
        world.packets.set_receivers(parcel, receivers);
    }

    /// Charges the processing time for a frame that arrives on connection `c`. Only the first frame
    /// of a packet costs time.
    pub(crate) fn receive(&mut self, c: u32) {
        let world = &mut *self.world;
        if world.packet_cost > 0 && self.node.packing.is_new(c, false, world.now) {
            world.peers[self.p].load.packets += 1;
            self.node.work(world.packet_cost);
        }
    }

    /// Passes a received packet to the protocol code, unless this peer's attack intercepts it.
    ///
    /// As in the real driver, a broadcast may be refused before its signature is checked, which
    /// saves the time for that check.
    pub(crate) fn on_packet(&mut self, c: u32, side: usize, packet: Packet) {
        use mesh::Input;
        self.receive(c);
        if self.world.attackers.hear(self.p, c, &packet) {
            return;
        }
        let link = LinkId(c.into());
        if let Packet::Gossip { way, message } = &packet
            && let Some((headline, refusal)) = self.node.refusal(link, *way, message)
        {
            return self.mesh(Input::Refused(headline, refusal));
        }
        if check::ON {
            let up = self.node.counts(c);
            self.world.checks.on_taken((c, side), up, &packet);
        }
        let input = match packet {
            Packet::Gossip { way, message } => {
                let arrival = Arrival { link, way, message };
                if !(self.node.peer.mesh()).may_defer_check(self.node.now(), &arrival) {
                    self.node.work(SIGNATURE_TIME);
                    self.count(Costs::verification);
                }
                Input::Gossip(arrival)
            }
            Packet::Frame(Frame::Chunk(chunk)) => Input::Chunk {
                link,
                message: chunk.message,
                index: chunk.index,
                data: chunk.data,
            },
            Packet::Frame(frame) => Input::Frame { link, frame },
        };
        self.mesh(input);
    }
}
