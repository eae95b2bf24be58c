//! Handles *additions*, which are frame types that later releases have added to the protocol, and
//! the outputs that go with them.
//!
//! Neighbours tell each other which additions they understand (their *capabilities*). A driver that
//! calls [`Mesh::handle_addition`] and [`Mesh::poll_effect`] has every capability. A driver that
//! only calls [`Mesh::poll_output`] advertises no capabilities and learns of none, so its mesh uses
//! no additions.
//!
//! The *driver* is the code that runs the mesh and does its I/O. This file also has the methods
//! with which the rest of the peer pings neighbours, checks whether they and their links are alive,
//! and finds the neighbours that have a capability.

use std::collections::VecDeque;
use std::time::Duration;

use easypeers_proto::PeerId;
use easypeers_proto::crypto::PublicKeys;
use easypeers_proto::wire::frame::{Addition, Capabilities, Latest, Prefix};

use super::{LinkId, Mesh, Output};
use crate::budget::Verdict;
use crate::count::add;
use crate::message::Class;
use crate::neighbors::Penalty;
use crate::stretch::Lateness;
use crate::time::{Mono, Now};
use crate::topology;

/// An action or an event for the driver: an [`Output`], or one that concerns additions.
#[derive(Debug)]
#[non_exhaustive]
pub enum Effect {
    /// An output that [`Mesh::poll_output`] would return too.
    Output(Output),
    /// Send a frame along these links.
    Send {
        /// The links.
        links: Vec<LinkId>,
        /// The frame.
        frame: Addition,
        /// The frame's priority in the send queue.
        class: Class,
    },
    /// A DIRECT or a RECEIPT frame has arrived from a neighbour, for the handler of direct
    /// messages.
    Direct(Neighbor, Addition),
    /// A frame has arrived for the member list.
    Members(Neighbor, Addition),
    /// A datagram with `latest` values (of which only the newest for each key matters), or with
    /// receipts for them, has arrived from a neighbour.
    Latest(Neighbor, Latest),
}

impl From<Output> for Effect {
    fn from(output: Output) -> Self {
        Self::Output(output)
    }
}

/// A neighbour whose link is up.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Neighbor {
    /// The link to the neighbour.
    pub link: LinkId,
    /// The neighbour's peer address.
    pub peer: PeerId,
    /// When the neighbour started, in milliseconds since 1970.
    pub epoch: u64,
}

/// A neighbour that accepts datagrams.
#[derive(Debug, Clone, Copy)]
pub struct Near {
    /// The link to the neighbour.
    pub link: LinkId,
    /// The neighbour's peer address.
    pub peer: PeerId,
    /// The round trip, or zero if it is not known.
    pub rtt: Duration,
}

/// Effects that wait for the driver, in order.
#[derive(Debug, Default)]
pub(super) struct Effects(VecDeque<Effect>);

impl Effects {
    pub(super) fn push_back(&mut self, effect: impl Into<Effect>) {
        self.0.push_back(effect.into());
    }
}

impl Mesh {
    /// Handles an addition that has arrived on a link. Call [`poll_effect`](Self::poll_effect)
    /// afterwards.
    pub fn handle_addition(&mut self, now: Now, link: LinkId, frame: Addition) {
        self.turn(now, false, |mesh| mesh.on_addition(now, link, frame));
    }

    /// How late this peer's timers have run recently.
    pub(crate) const fn lateness(&self) -> &Lateness {
        &self.neighbors.late
    }

    /// Whether this peer's timers run so late that it counts as overloaded.
    pub(crate) fn is_overloaded(&self, now: Mono) -> bool {
        self.neighbors.is_overloaded(now)
    }

    /// Sends a PING to a member, if it is a neighbour. Returns how long its answer may take.
    pub(crate) fn ping_member(&mut self, now: Now, member: PeerId) -> Option<Duration> {
        let timeout = self.neighbors.ping_member(now, member);
        self.route_neighbors(now);
        timeout
    }

    /// Sends a PING to every neighbour. See [`answered_at`](Self::answered_at).
    pub(crate) fn ping_all(&mut self, now: Now) {
        self.neighbors.ping_all(now);
        self.route_neighbors(now);
    }

    /// When the last [`ping_all`](Self::ping_all) that a neighbour has answered was sent.
    pub(crate) const fn answered_at(&self) -> Mono {
        self.neighbors.answered_at
    }

    /// The link to a neighbour, and when something last arrived on it.
    pub(crate) fn last_heard_from(&self, member: PeerId) -> Option<(LinkId, Mono)> {
        let id = self.neighbors.link_to(member)?;
        Some((id, self.neighbors.get(id)?.last_heard()))
    }

    /// When something last arrived from a neighbour that keeps a member list.
    pub(crate) fn last_heard_from_member(&self) -> Option<Mono> {
        let links = self.neighbors.mesh_links().map(|(_, link)| link);
        let members = links.filter(|link| link.can(Capabilities::MEMBERS));
        members.map(|link| link.last_heard()).max()
    }

    pub(crate) fn median_round_trip(&self) -> Duration {
        self.neighbors.median_round_trip()
    }

    /// Whether a neighbour has left a probe unanswered for more than two round trips.
    pub(crate) fn is_unresponsive(&self, now: Mono, link: LinkId) -> bool {
        self.neighbors.is_unresponsive(now, link)
    }

    /// Makes the driver start to connect a replacement for this link. Returns `false` if the link
    /// cannot be replaced.
    pub(crate) fn doubt(&mut self, link: LinkId) -> bool {
        self.neighbors.doubt(link)
    }

    /// How long the link to a neighbour had been up when something last arrived on it.
    pub(crate) fn age_when_last_heard(&self, member: PeerId) -> Option<Duration> {
        let link = self.neighbors.get(self.neighbors.link_to(member)?)?;
        Some(link.last_heard().saturating_sub(link.up_since()?))
    }

    /// Returns the root of the broadcast tree, if this peer has lost every path to it since the
    /// last call.
    pub(crate) const fn take_lost_root(&mut self) -> Option<Prefix> {
        self.broadcast.take_lost_root()
    }

    /// Notes that the room may be partitioned. A new neighbour that has heard the same earlier
    /// beacons (heartbeats of the mesh) may then still be in another part, so its link is not
    /// closed as useless.
    pub(crate) const fn note_possible_partition(&mut self, now: Now) {
        self.topology.note_possible_partition(now);
    }

    /// Notes that this link may be the only one to another part of the room.
    pub(crate) fn note_bridge(&mut self, link: LinkId) {
        if self.has_link(link) {
            self.topology.note_bridge(link);
        }
    }

    /// Compares all cached broadcasts on the links that come up in the next seconds.
    pub(crate) fn compare_whole_cache(&mut self, now: Mono) {
        self.broadcast.compare_whole_cache(now);
    }

    pub(crate) fn learn_keys(&mut self, now: Mono, peer: PeerId, keys: PublicKeys) {
        self.routing.learn_keys(now, peer, keys);
    }

    /// Notes that this peer has just woken from a sleep, so that its late timers are not mistaken
    /// for overload. Only a sleep that `is_long` resets the measurements, because a short one may
    /// be a sign of overload.
    pub(crate) fn on_wake(&mut self, now: Mono, is_long: bool) {
        self.neighbors.late.on_wake(now, is_long);
    }

    /// Returns the next effect, if there is one.
    pub fn poll_effect(&mut self) -> Option<Effect> {
        self.out.0.pop_front()
    }

    /// Returns the next output, for a driver that does not support additions. Other effects are
    /// discarded.
    pub fn poll_output(&mut self) -> Option<Output> {
        std::iter::from_fn(|| self.poll_effect()).find_map(|effect| match effect {
            Effect::Output(output) => Some(output),
            _ => None,
        })
    }

    /// This member, if it is a neighbour that supports DIRECT frames.
    #[must_use]
    pub fn direct_neighbor(&self, peer: PeerId) -> Option<Neighbor> {
        self.neighbor_with(Capabilities::DIRECT, self.neighbors.link_to(peer)?)
    }

    /// The neighbours that keep a member list.
    #[must_use]
    pub fn member_neighbors(&self) -> Vec<Neighbor> {
        let links = self.neighbors.mesh_links();
        let neighbors = links.filter_map(|(id, _)| self.neighbor_with(Capabilities::MEMBERS, id));
        neighbors.collect()
    }

    /// How many neighbours keep no member list.
    pub(crate) fn listless_neighbors(&self) -> usize {
        let links = self.neighbors.up_links();
        links
            .filter(|(_, link)| !link.can(Capabilities::MEMBERS))
            .count()
    }

    /// The neighbours that accept datagrams.
    #[must_use]
    pub fn near(&self) -> Vec<Near> {
        let links = self.neighbors.mesh_links();
        let near = links.filter(|(_, link)| link.can(Capabilities::LATEST));
        near.map(|(id, link)| Near {
            link: id,
            peer: link.peer,
            rtt: link.rtt().unwrap_or_default(),
        })
        .collect()
    }

    fn neighbor_with(&self, capability: Capabilities, id: LinkId) -> Option<Neighbor> {
        let link = self.neighbors.get(id)?;
        let takes_them = link.up_since().is_some() && link.can(capability);
        takes_them.then(|| Neighbor {
            link: id,
            peer: link.peer,
            epoch: link.said().epoch,
        })
    }

    pub(super) fn send_addition(&mut self, links: Vec<LinkId>, frame: Addition, class: Class) {
        self.out.push_back(Effect::Send {
            links,
            frame,
            class,
        });
    }

    /// Charges an addition to its neighbour's budget, and passes it to the part of the mesh or the
    /// effect that handles it.
    fn on_addition(&mut self, now: Now, link: LinkId, frame: Addition) {
        // A link that falls silent after carrying data may be probed early. Routine control frames
        // must not have that effect.
        let is_data = !matches!(
            frame,
            Addition::Members(_)
                | Addition::Roster(_)
                | Addition::Present(_)
                | Addition::HostTimeout(_)
                | Addition::Hidden(_)
                | Addition::Away(_)
                | Addition::Tree(_)
                | Addition::Summary(_)
        );
        if !self.neighbors.note_heard(now.mono, link, is_data) {
            return;
        }
        let answer = self.broadcast.addition_answer_len(&frame);
        let verdict = (self.budget).charge_addition(now.mono, link, &frame, answer);
        if verdict == Verdict::Overdrawn {
            self.penalize(now, link, Penalty::Overdrawn);
        }
        match frame {
            _ if verdict == Verdict::Crowded => add(&mut self.frames_over_budget, 1),
            _ if verdict == Verdict::Overdrawn => add(&mut self.rejected, 1),
            Addition::Capabilities(theirs) => self.neighbors.note_capabilities(link, theirs),
            // The driver's link has already handled this frame, which is only charged to the budget
            // here.
            Addition::Extra(_) => {}
            Addition::Mute(_) | Addition::Tree(_) | Addition::Summary(_) | Addition::Clock(_)
                if self.neighbors.is_up(link) =>
            {
                (self.broadcast).on_addition(now, &self.neighbors, link, frame);
                self.route_broadcasts(now);
            }
            Addition::Missed(missed) if self.neighbors.is_up(link) => {
                self.broadcast.on_missed(link, &missed);
                self.route_broadcasts(now);
            }
            Addition::Members(_)
            | Addition::Roster(_)
            | Addition::Index(_)
            | Addition::HostTimeout(_)
            | Addition::Hidden(_)
            | Addition::Away(_)
            | Addition::Present(_) => match self.neighbor_with(Capabilities::MEMBERS, link) {
                Some(neighbor) => self.out.push_back(Effect::Members(neighbor, frame)),
                None => add(&mut self.rejected, 1),
            },
            Addition::Direct(_) | Addition::Receipt(_) => {
                match self.neighbor_with(Capabilities::DIRECT, link) {
                    Some(neighbor) => {
                        self.topology_input(now, topology::Input::Used(link, neighbor.peer));
                        self.out.push_back(Effect::Direct(neighbor, frame));
                    }
                    None => add(&mut self.rejected, 1),
                }
            }
            // A datagram may overtake the NEIGHBOR frame that brings its link up. It is then
            // dropped, as any datagram may be.
            Addition::Latest(frame) => {
                if let Some(neighbor) = self.neighbor_with(Capabilities::LATEST, link) {
                    if !matches!(frame, Latest::ToAll(_)) {
                        self.topology_input(now, topology::Input::Used(link, neighbor.peer));
                    }
                    self.out.push_back(Effect::Latest(neighbor, frame));
                }
            }
            _ => add(&mut self.rejected, 1),
        }
    }
}
