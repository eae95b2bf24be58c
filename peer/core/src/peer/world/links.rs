//! Simulates the links of the test network (`World`): how they open and close, and how frames are
//! delayed, dropped and delivered. Peers are called *nodes*, and are identified by their index.
//!
//! Every frame that is sent also counts towards the world's `Costs`.

use std::sync::Arc;
use std::time::Duration;

use easypeers_proto::crypto::envelope::Kind;
use easypeers_proto::wire::frame::{Frame, Gossip};
use rand::RngExt;

use super::World;
use crate::broadcast;
use crate::mesh::{Input, LinkId};
use crate::peer::Outgoing;

/// What travels along a link.
#[derive(Debug)]
pub(crate) enum Arrival {
    Frame(Outgoing),
    Closed { is_goodbye: bool },
}

/// The total traffic and signature checks of all nodes.
#[derive(Debug, Default, Clone, Copy)]
pub(crate) struct Costs {
    pub(crate) frames: u64,
    pub(crate) bytes: u64,
    /// The number of frames for member lists and direct messages, plus the copies of broadcasts
    /// other than beacons.
    pub(crate) talk: u64,
    /// Signatures that had to be checked on arrival.
    pub(crate) checks: u64,
    /// Copies of broadcasts that have arrived, including duplicates.
    pub(crate) copies: u64,
    /// Copies of broadcasts that a neighbour requested, as opposed to those that were pushed.
    pub(crate) fetched: u64,
    /// Frames of direct messages that went to all neighbours.
    pub(crate) flooded: u64,
}

impl Costs {
    fn count(&mut self, frame: &Outgoing) {
        let mut bytes = Vec::new();
        match frame {
            Outgoing::Frame(frame) => {
                let is_direct = matches!(
                    frame,
                    Frame::Route(_) | Frame::Direct(_) | Frame::Receipt(_) | Frame::Latest(_)
                );
                self.talk += u64::from(is_direct || frame.is_about_members());
                frame.encode(&mut bytes);
            }
            Outgoing::Gossip { way, message } => {
                self.talk += u64::from(message.kind != Kind::Beacon);
                let gossip = Gossip {
                    way: *way,
                    envelope: Arc::clone(&message.bytes),
                };
                Frame::from(gossip).encode(&mut bytes);
            }
        }
        self.frames += 1;
        // Add the bytes that frame it on the stream.
        self.bytes += bytes.len() as u64 + 6;
    }
}

/// How long a frame takes along a link. The latency of a link is constant, so its frames stay in
/// order.
const fn latency(link: LinkId) -> Duration {
    Duration::from_millis(10 + link.0 * 7 % 90)
}

impl World {
    /// Creates a link whose handshake is complete. `a` made the offer.
    pub(crate) fn link(&mut self, a: usize, b: usize) -> LinkId {
        self.last_link += 1;
        let (link, token) = (LinkId(self.last_link), self.rng.random());
        self.ends.insert(link, [a, b]);
        for (at, other) in [(a, b), (b, a)] {
            let input = Input::LinkAdmitted {
                link,
                peer: self.nodes[other].me,
                keys: Some(*self.nodes[other].identity.public()),
                offered: at == a,
                token,
            };
            self.input(at, input);
        }
        link
    }

    /// Creates a link whose frames take `ms` milliseconds, which must be from 10 to 99.
    pub(crate) fn link_with_latency(&mut self, a: usize, b: usize, ms: u64) -> LinkId {
        while latency(LinkId(self.last_link + 1)) != Duration::from_millis(ms) {
            self.last_link += 1;
        }
        self.link(a, b)
    }

    /// Links the nodes in a ring with random chords. The result is connected, and each node has
    /// about `degree` links.
    pub(crate) fn connect_randomly(&mut self, degree: usize) {
        let count = self.nodes.len();
        for at in 0..count {
            self.link(at, (at + 1) % count);
        }
        for _ in 0..count * (degree - 2) / 2 {
            let [a, b] = [(); 2].map(|()| self.rng.random_range(0..count));
            if a != b && self.degree(a) < degree && self.degree(b) < degree {
                self.link(a, b);
                self.run(Duration::from_millis(200));
            }
        }
        self.run(Duration::from_secs(1));
    }

    /// Closes a link at both ends, and loses its frames in flight. Returns the nodes at its ends.
    pub(crate) fn cut(&mut self, link: LinkId) -> [usize; 2] {
        let ends = self.ends.remove(&link).unwrap();
        for end in ends {
            self.input(end, Input::LinkClosed(link));
        }
        ends
    }

    pub(crate) fn cut_where(&mut self, is_cut: impl Fn([usize; 2]) -> bool) {
        for (link, ends) in self.ends.clone() {
            if is_cut(ends) {
                self.cut(link);
            }
        }
    }

    /// Breaks all links of a node. The two flags say whether the node itself and its neighbours
    /// notice that at once. Otherwise they notice only through the silence.
    pub(crate) fn isolate(&mut self, at: usize, is_noticed: bool, is_noticed_by_others: bool) {
        let links: Vec<_> = (self.ends.extract_if(.., |_, ends| ends.contains(&at))).collect();
        for (link, ends) in links {
            for end in ends {
                if [is_noticed_by_others, is_noticed][usize::from(end == at)] {
                    self.deliver(end, link, Arrival::Closed { is_goodbye: false });
                }
            }
        }
    }

    /// The node `from` and all nodes that it can reach along the `usable` links.
    pub(crate) fn reachable(&self, from: usize, usable: impl Fn(LinkId) -> bool) -> Vec<usize> {
        let (mut found, mut next) = (vec![from], 0);
        while let Some(&at) = found.get(next) {
            for (link, ends) in self.ends.iter().filter(|(_, ends)| ends.contains(&at)) {
                let other = ends[usize::from(ends[0] == at)];
                if usable(*link) && !found.contains(&other) {
                    found.push(other);
                }
            }
            next += 1;
        }
        found
    }

    /// Holds back the frames that `is_held` selects from now on. Frames that were held and are no
    /// longer selected are sent.
    pub(crate) fn hold(&mut self, is_held: fn(&Outgoing) -> bool) {
        self.is_held = is_held;
        for (from, link, arrival) in std::mem::take(&mut self.held) {
            self.send(from, link, arrival);
        }
    }

    /// The frames that are in flight, other than broadcasts, each with its receiver.
    pub(crate) fn frames_in_flight(&mut self) -> impl Iterator<Item = (usize, &mut Frame)> {
        (self.queue.values_mut()).filter_map(|(to, _, arrival)| match arrival {
            Arrival::Frame(Outgoing::Frame(frame)) => Some((*to, frame)),
            _ => None,
        })
    }

    /// Loses everything that is on its way to a node.
    pub(crate) fn lose_frames_to(&mut self, at: usize) {
        self.queue.retain(|_, (to, ..)| *to != at);
    }

    /// Lets a test change the frames that a node has sent, and that have not arrived yet.
    pub(crate) fn edit_frames_of(&mut self, from: usize, edit: impl Fn(&mut Frame)) {
        for (to, link, arrival) in self.queue.values_mut() {
            if let Arrival::Frame(Outgoing::Frame(frame)) = arrival
                && *to != from
                && self.ends.get(link).is_some_and(|ends| ends.contains(&from))
            {
                edit(frame);
            }
        }
    }

    /// Schedules the arrival at the link's other end, after applying the faults and delays that the
    /// test has set.
    pub(crate) fn send(&mut self, from: usize, link: LinkId, mut arrival: Arrival) {
        let Some(&ends) = self.ends.get(&link).filter(|_| !self.dead.contains(&link)) else {
            return;
        };
        if matches!(&arrival, Arrival::Frame(frame) if (self.is_held)(frame)) {
            return self.held.push((from, link, arrival));
        }
        let mut sent = self.now;
        if let Arrival::Frame(frame) = &mut arrival {
            match frame {
                Outgoing::Gossip { .. } if self.full.contains(&link) => return,
                Outgoing::Gossip { .. } if self.loss > 0.0 && self.rng.random_bool(self.loss) => {
                    return;
                }
                Outgoing::Gossip { message, .. } if message.origin != self.nodes[from].me => {
                    sent += self.nodes[from].delay;
                }
                Outgoing::Frame(Frame::Chunk(_)) => {
                    let busy = self.busy.entry((link, from)).or_default();
                    *busy = sent.max(*busy) + self.piece;
                    sent = *busy;
                }
                Outgoing::Frame(Frame::Route(_) | Frame::Ack(_)) => match self.relay_loss {
                    Some(loss) if self.rng.random_bool(loss) => return,
                    Some(_) => sent += Duration::from_millis(self.rng.random_range(0..60)),
                    None => {}
                },
                Outgoing::Frame(frame) if frame.is_about_members() && !self.has_lists => return,
                _ => {}
            }
            self.costs.count(frame);
        }
        self.serial += 1;
        let due = sent + self.latency.unwrap_or_else(|| latency(link));
        let to = ends[usize::from(ends[0] == from)];
        self.queue.insert((due, self.serial), (to, link, arrival));
    }

    /// Hands an arrival to a node as a driver would, but without checking signatures. A node that
    /// is asleep gets it when it wakes.
    pub(crate) fn deliver(&mut self, at: usize, link: LinkId, arrival: Arrival) {
        let (node, costs) = (&mut self.nodes[at], &mut self.costs);
        if node.is_asleep {
            return node.unread.push((link, arrival));
        }
        let frame = match arrival {
            Arrival::Frame(frame) => frame,
            Arrival::Closed { is_goodbye } => {
                if is_goodbye {
                    node.peer.on_goodbye(link);
                }
                self.ends.remove(&link);
                return self.input(at, Input::LinkClosed(link));
            }
        };
        let input = match frame {
            Outgoing::Gossip { .. } if node.is_deaf => return,
            Outgoing::Frame(frame) if (node.drops)(&frame) => return,
            Outgoing::Gossip { way, message } => {
                costs.copies += 1;
                costs.fetched += u64::from(way.is_fetched);
                let headline = broadcast::Headline::new(link, way, &message);
                if let Some(refusal) = node.mesh().refusal(node.clocks(self.now), &headline) {
                    return self.input(at, Input::Refused(headline, refusal));
                }
                node.received += message.payload().len();
                let arrival = broadcast::Arrival { link, way, message };
                let may_wait = node.mesh().may_defer_check(self.now - node.slept, &arrival);
                costs.checks += u64::from(!may_wait);
                Input::Gossip(arrival)
            }
            // A driver cannot verify a chunk without the manifest of its broadcast, and drops it.
            Outgoing::Frame(Frame::Chunk(chunk))
                if node.mesh().manifest(&chunk.message).is_none() =>
            {
                return;
            }
            Outgoing::Frame(Frame::Chunk(chunk)) => {
                node.received += chunk.data.len();
                Input::Chunk {
                    link,
                    message: chunk.message,
                    index: chunk.index,
                    data: chunk.data,
                }
            }
            Outgoing::Frame(Frame::Who(_)) if self.drops_questions => return,
            Outgoing::Frame(Frame::LinkRequest(_)) if self.drops_walks => return,
            Outgoing::Frame(mut frame) => {
                match &mut frame {
                    Frame::Passes(passes) if node.account.ignores_removals => {
                        passes.removals.clear()
                    }
                    Frame::Direct(direct) => node.received += direct.data.len(),
                    Frame::Who(_) => costs.flooded += 1,
                    Frame::Route(route) => {
                        costs.flooded += u64::from(route.flood);
                        node.received += route.sealed.body.len();
                    }
                    _ => {}
                }
                Input::Frame { link, frame }
            }
        };
        self.input(at, input);
    }
}
