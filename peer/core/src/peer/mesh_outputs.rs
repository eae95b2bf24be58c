//! Handles the outputs of the mesh.
//!
//! Frames go to the driver with their priority, and incoming messages go to the part of the peer
//! that they are for. Offers and answers pass between the mesh and signalling in both directions.
//! Links to members that are blocked or have no valid pass are closed here too.
//!
//! *Signalling* exchanges the WebRTC offers and answers that set up new links.

use easypeers_proto::crypto::place::Lane;
use easypeers_proto::wire::frame::{self, Frame, SignalKind};
use easypeers_proto::{MessageId, OfferId, PeerId};

use super::pacer::Load;
use super::{Body, Origin, Outgoing, Output, Peer, Surroundings, Turn};
use crate::broadcast::Delivery;
use crate::mesh::{self, Goodbye, Input, LinkId, Neighbor, Reason, SHORT};
use crate::message::Class;
use crate::reasons::CloseReason;
use crate::signal::{self, Via};

impl Peer {
    /// Passes a neighbour's frame about the member list, a direct message or a `latest` value to
    /// the part that handles it.
    fn on_neighbor_frame(&mut self, from: Neighbor, frame: Frame, around: &dyn Surroundings) {
        match frame {
            Frame::Time(frame) => self.on_time(from, frame),
            Frame::HostTimeout(frame) => self.on_host_timeout(from.peer, frame),
            Frame::Hidden(frame) => self.on_hidden(from.peer, frame),
            Frame::Away(frame) => self.on_away(from, frame),
            Frame::Latest(frame) => self.on_datagram(from, frame, around),
            Frame::Direct(_) | Frame::Receipt(_) if !around.allows(from.peer) => {
                self.refuse(from.link)
            }
            Frame::Direct(_) | Frame::Receipt(_) => {
                self.directs
                    .on_frame(self.now, from, &frame, around.unread());
            }
            frame => {
                if let Frame::Roster(roster) = frame {
                    self.on_roster(from.peer, roster);
                }
                let (signer, topic) = (&self.signer, &self.topic);
                let verify = |record: &_| signer.crypto().verify(record, topic);
                self.members.on_frame(self.now.mono, from, frame, verify);
            }
        }
    }

    pub(super) fn on_mesh(&mut self, output: mesh::Output, around: &dyn Surroundings) {
        use mesh::Output as Mesh;
        let now = self.now;
        match output {
            Mesh::Frame(from, frame) => self.on_neighbor_frame(from, frame, around),
            Mesh::Send {
                links,
                frame,
                class,
            } => {
                let source = match frame {
                    // This frame asks the neighbour to confirm our broadcasts, so it must queue
                    // behind them.
                    Frame::Ping(_) | Frame::Positions(_) if class == Class::OwnBulk => {
                        Some(*self.me.as_bytes())
                    }
                    _ => source(&frame),
                };
                let turn = source.map_or(Turn::First, Turn::Source);
                self.send(links, Outgoing::Frame(frame), class, turn);
            }
            Mesh::Relay { from, to, frame } => {
                let turn = source(&frame).map_or(Turn::First, |source| Turn::Relayed(from, source));
                self.send(vec![to], Outgoing::Frame(frame), Class::Control, turn);
            }
            Mesh::SendGossip {
                links,
                way,
                message,
                class,
            } => {
                if way.is_fetched {
                    self.introduce_author(&links, &message);
                }
                // A large broadcast joins its author's queue. A small one has priority, but may be
                // held to share a packet unless the neighbour has requested it.
                let is_bulk = matches!(class, Class::OwnBulk | Class::ForwardedBulk);
                let source = is_bulk.then(|| *message.origin.as_bytes());
                let frame = Outgoing::Gossip { way, message };
                match source {
                    Some(source) => self.send(links, frame, class, Turn::Source(source)),
                    None if way.is_fetched => self.send(links, frame, class, Turn::First),
                    None => self.send_paced(links, frame, class, around),
                }
            }
            Mesh::Close { link, goodbye } => {
                if goodbye.is_some() {
                    self.members.on_goodbye(link);
                }
                let reason = match goodbye.as_ref().map(|goodbye| goodbye.reason) {
                    None => CloseReason::Unanswered,
                    Some(Reason::Full) => CloseReason::Surplus,
                    Some(Reason::Duplicate) => CloseReason::Duplicate,
                    Some(Reason::Protocol) => CloseReason::Protocol,
                    Some(Reason::Leaving) => CloseReason::Leaving,
                    Some(Reason::Split) => CloseReason::Exchanged,
                };
                self.out.push_back(Output::Close(link, goodbye, reason));
            }
            Mesh::Invite { id, peer } => {
                let offer_id = OfferId::new(*id.as_bytes());
                self.handle_signal(now, signal::Input::Invite { peer, offer_id }, around);
            }
            Mesh::Signal(description) => self.on_description(&description, around),
            Mesh::Withdraw(id) => {
                let offer_id = OfferId::new(*id.as_bytes());
                self.handle_signal(now, signal::Input::Withdraw(offer_id), around);
            }
            Mesh::SameMesh => self.handle_signal(now, signal::Input::SameMesh, around),
            Mesh::MaybeSplit => self.handle_signal(now, signal::Input::MaybeSplit, around),
            Mesh::Connect(peer) => self.out.push_back(Output::Connect(peer)),
            Mesh::Disconnect(peer) => self.out.push_back(Output::Disconnect(peer)),
            Mesh::Deliver(delivery) => self.deliver(delivery, around),
            Mesh::Missed(Some(author), _) if author == self.me || !around.allows(author) => {}
            Mesh::Missed(_, count) => self.out.push_back(Output::Missed(count)),
            Mesh::Published(message) => {
                self.sender.on_published(message.id);
                self.out.push_back(Output::Published(message));
            }
            Mesh::ClockOff(ahead_ms) => {
                if ahead_ms.is_some() {
                    // A new pass (the backend's proof of our login) carries the backend's current
                    // time.
                    self.renew_pass();
                }
                self.out.push_back(Output::ClockOff(ahead_ms));
            }
            Mesh::Sign { kind, payload } => self.publish(now, kind, &payload),
            Mesh::Keys { peer, keys } => {
                self.directs.on_keys(peer, keys);
                self.out.push_back(Output::Keys(peer, keys));
            }
            Mesh::Open { sealed, .. } if !around.allows(sealed.from) => {}
            Mesh::Open { sealed, hops } => {
                self.directs.on_sealed(now, &sealed, hops, around.unread());
            }
            Mesh::CheckAck { id, proof, hops } => self.directs.on_proof(now.mono, id, proof, hops),
            Mesh::Undelivered { id, reachable } => self.directs.on_undelivered(id, reachable),
        }
    }

    pub(super) fn send(&mut self, links: Vec<LinkId>, frame: Outgoing, class: Class, turn: Turn) {
        self.out.push_back(Output::Send {
            links,
            frame,
            class,
            turn,
        });
    }

    /// Sends a small broadcast. If this peer sends too many packets, one that it forwards is held
    /// so that it can share a packet.
    fn send_paced(
        &mut self,
        links: Vec<LinkId>,
        frame: Outgoing,
        class: Class,
        around: &dyn Surroundings,
    ) {
        let now = self.now.mono;
        let load = Load {
            overload: self.mesh.overload(now),
            links: self.mesh.up_links().count(),
        };
        let turn = match self
            .pacer
            .hold_broadcast(now, &links, class == Class::Own, load, around)
        {
            true => Turn::Held,
            false => Turn::First,
        };
        self.send(links, frame, class, turn);
    }

    /// Closes a link to a member that the application does not allow, or that has no valid pass.
    ///
    /// The member is also reported as lost. Unless it has another link to the room, it then drops
    /// off the member list and cannot remain the host.
    pub(super) fn refuse(&mut self, link: LinkId) {
        if let Some(member) = self.mesh.up_peer(link) {
            self.members.report_member(self.now.mono, member);
        }
        self.members.on_goodbye(link);
        let goodbye = Goodbye {
            reason: Reason::Full,
            peers: Vec::new(),
        };
        self.out
            .push_back(Output::Close(link, Some(goodbye), CloseReason::Refused));
        self.tell_mesh(Input::LinkClosed(link));
    }

    /// Passes an offer or an answer that arrived over the mesh to signalling.
    fn on_description(&mut self, description: &frame::Signal, around: &dyn Surroundings) {
        let offer_id = OfferId::new(*description.id.as_bytes());
        let peer = description.from;
        // A valid SDP is ASCII. The lossy conversion is safe, because any other SDP is rejected
        // later.
        let sdp = String::from_utf8_lossy(&description.sdp).into_owned();
        let input = match description.kind {
            SignalKind::Offer => signal::Input::Offer {
                via: Via::Mesh,
                peer,
                offer_id,
                sdp,
                acceptable_links: self.mesh.acceptable_links(),
            },
            SignalKind::Answer | SignalKind::Refusal => signal::Input::Answer {
                peer,
                offer_id,
                sdp,
            },
        };
        self.handle_signal(self.now, input, around);
    }

    /// Sends offers and answers over the mesh if they are not meant for a tracker. All other
    /// outputs of signalling need a connection or a tracker, and go to the driver.
    pub(super) fn on_signal_output(&mut self, output: signal::Output) {
        use signal::Output as Signal;
        let exchange = |offer_id: OfferId| MessageId::new(*offer_id.as_bytes());
        let describe = |offer_id, to, kind, sdp: &str| Input::Signal {
            id: exchange(offer_id),
            to,
            kind,
            sdp: sdp.as_bytes().into(),
        };
        let input = match output {
            Signal::SendOffer {
                peer,
                offer_id,
                sdp,
            } => describe(offer_id, peer, SignalKind::Offer, &sdp),
            Signal::SendAnswer {
                via: Via::Mesh,
                peer,
                offer_id,
                sdp,
            } => describe(offer_id, peer, SignalKind::Answer, &sdp),
            Signal::ExchangeFailed(offer_id) => Input::ExchangeFailed(exchange(offer_id)),
            Signal::ExchangeDeclined(offer_id) => Input::ExchangeDeclined(exchange(offer_id)),
            output => return self.out.push_back(Output::Signal(output)),
        };
        self.tell_mesh(input);
    }

    /// Gives a broadcast to the application, either as a plain message or as items of channels and
    /// states.
    fn deliver(&mut self, delivery: Delivery, around: &dyn Surroundings) {
        let Delivery {
            message,
            hops,
            born_ms,
            data,
            ..
        } = delivery;
        self.signer
            .places
            .follow(message.clock_ms(), self.now.wall_ms);
        let origin = Origin {
            id: message.id,
            from: message.origin,
            epoch: message.epoch,
            user: message.user,
            is_by_viewer: message.is_by_viewer,
            is_direct: false,
            is_late: false,
        };
        let is_withheld = |&(member, since_ms): &_| member == origin.from && born_ms < since_ms;
        let is_wanted = match message.is_ordered() {
            true => !self.unblocked.iter().any(is_withheld),
            false => self.is_current(origin),
        };
        if !is_wanted {
            return;
        }
        // States repair themselves, so their losses are not reported.
        let is_promised = || {
            message.is_ordered()
                && message.lane != super::sender::STATE_LANE
                && around.allows(origin.from)
        };
        if message.is_ordered() && born_ms < self.renewal.readmitted_ms {
            return self.out.extend(is_promised().then_some(Output::Missed(1)));
        }
        let may_be_lost = self.lacks_author_pass(origin)
            && self.mesh.was_missed(self.now, born_ms)
            && is_promised();
        if message.lane == Lane::PLAIN {
            let size = data.as_ref().map_or(message.bytes.len(), Vec::len);
            let plain = Output::Broadcast {
                message,
                hops,
                data,
            };
            self.deliver_plain(origin, plain, size);
        } else {
            let body = data.map_or_else(|| Body::Payload(message), Body::Bytes);
            self.on_items(origin, body, around);
        }
        if may_be_lost && !self.early.mark_missed(self.now.mono, origin) {
            self.out.push_back(Output::Missed(1));
        }
    }
}

/// The queue that a frame joins (see [`Turn::Source`]), or `None` if the frame has priority.
fn source(frame: &Frame) -> Option<[u8; 20]> {
    match frame {
        Frame::Chunk(chunk) => Some(*chunk.message.as_bytes()),
        Frame::Route(route) if !route.flood => {
            let is_large = route.sealed.body.len() > SHORT;
            Some(direct_source(route.sealed.from, is_large))
        }
        _ => None,
    }
}

/// The id of the queue for a member's direct messages, which is derived from its address. Large
/// ones have their own, so that a chat message does not wait behind a file from the same sender.
pub(super) const fn direct_source(from: PeerId, is_large: bool) -> [u8; 20] {
    let mut source = *from.as_bytes();
    source[0] ^= is_large as u8;
    source
}
