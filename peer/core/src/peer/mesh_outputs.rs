//! Handles the outputs of the mesh.
//!
//! Frames go to the driver with their priority, and incoming messages go to the part of the peer
//! that they are for. Offers and answers pass between the mesh and signalling in both directions.
//! Links to members that are blocked or have no valid pass are closed here too.
//!
//! *Signalling* exchanges the WebRTC offers and answers that set up new links.

use std::sync::Arc;

use easypeers_proto::crypto::place::Lane;
use easypeers_proto::wire::frame::{self, Frame, Pushed, SignalKind};
use easypeers_proto::{MessageId, OfferId, PeerId};

use super::pacer::Hold;
use super::{Body, Failure, Origin, Outgoing, Output, Peer, Surroundings, Turn};
use crate::mesh::{self, Goodbye, Input, LinkId, Neighbor, Reason, SHORT, Unsent};
use crate::message::{Class, Signed};
use crate::reasons::CloseReason;
use crate::signal::{self, Via};

impl Peer {
    /// Passes a neighbour's frame about the member list, a direct message or a `latest` value to
    /// the part that handles it.
    fn on_neighbor_frame(&mut self, from: Neighbor, frame: Frame, around: &dyn Surroundings) {
        match frame {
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
            // A SUMMARY that only lists our recent broadcasts is not urgent, unlike one that asks
            // for some.
            Mesh::Send {
                links,
                frame: Frame::Summary(summary),
                class,
            } if !summary.asks => {
                self.send_paced(links, Outgoing::Frame(summary.into()), class, around);
            }
            Mesh::Send {
                links,
                frame,
                class,
            } => {
                let source = match frame {
                    // This PING asks the neighbour to confirm our broadcasts, so it must queue
                    // behind them.
                    Frame::Ping(_) if class == Class::OwnBulk => Some(*self.me.as_bytes()),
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
                hops,
                pushed,
                has,
                message,
                class,
            } => {
                // A large broadcast joins its author's queue. A small one has priority, but may be
                // held to share a packet unless the neighbour has requested it.
                let turn = match message.is_large() {
                    true => Turn::Source(*message.origin.as_bytes()),
                    false => Turn::First,
                };
                let frame = Outgoing::Gossip {
                    hops,
                    pushed,
                    has,
                    message,
                };
                if turn == Turn::First && pushed != Pushed::Pulled {
                    self.send_paced(links, frame, class, around);
                } else {
                    self.send(links, frame, class, turn);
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
            Mesh::Deliver { message, hops } => self.deliver(message, hops, None, around),
            Mesh::DeliverLarge {
                message,
                hops,
                data,
            } => self.deliver(message, hops, Some(data), around),
            Mesh::Published(message) => {
                self.sender.on_published(message.id, Ok(()));
                self.out.push_back(Output::Published(message));
            }
            Mesh::NotPublished { id, why } => {
                let failure = match why {
                    Unsent::NoLink => Failure::NoLink,
                    Unsent::TooFast => Failure::TooFast,
                };
                self.sender.on_published(id, Err(failure));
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

    /// Sends a small broadcast or a SUMMARY frame. In a busy room, the frame is held so that it can
    /// share a packet.
    fn send_paced(
        &mut self,
        mut links: Vec<LinkId>,
        frame: Outgoing,
        class: Class,
        around: &dyn Surroundings,
    ) {
        let message = match &frame {
            Outgoing::Gossip { message, .. } => Some(&**message),
            _ => None,
        };
        let is_held = |link: &mut LinkId| {
            let pace = self.mesh.pace(self.now.mono, *link, message);
            pace.is_some_and(|pace| {
                self.pacer
                    .hold(self.now.mono, *link, Hold::Pace(pace), around)
            })
        };
        let held: Vec<_> = links.extract_if(.., is_held).collect();
        if held.is_empty() {
            return self.send(links, frame, class, Turn::First);
        }
        if !links.is_empty() {
            self.send(links, frame.clone(), class, Turn::First);
        }
        self.send(held, frame, class, Turn::Held);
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
    /// states. `data` is the content of a large broadcast that came in chunks.
    fn deliver(
        &mut self,
        message: Arc<Signed>,
        hops: u8,
        data: Option<Vec<u8>>,
        around: &dyn Surroundings,
    ) {
        let missed = self.mesh.take_missed_broadcasts();
        self.out
            .extend((missed > 0).then_some(Output::Missed(missed)));
        let is_late = self.mesh.is_late(&message.id);
        let origin = Origin {
            id: message.id,
            from: message.origin,
            user: message.user,
            is_direct: false,
            is_late,
        };
        if message.lane == Lane::PLAIN {
            let size = data.as_ref().map_or(message.bytes.len(), Vec::len);
            let plain = Output::Broadcast {
                message,
                hops,
                is_late,
                data,
            };
            return self.deliver_plain(origin, plain, size);
        }
        let body = data.map_or_else(|| Body::Payload(message), Body::Bytes);
        self.on_items(origin, body, around);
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
