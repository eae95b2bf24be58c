//! What the mesh wants: frames to be sent, messages to be delivered, neighbours to be told of.

use std::sync::Arc;

use easypeers_core::mesh::{Effect, Input, LinkId, Output, Unsent};
use easypeers_core::message::{Class, Signed};
use easypeers_core::signal::{self, Via};
use easypeers_proto::OfferId;
use easypeers_proto::crypto::envelope::Kind;
use easypeers_proto::wire::frame::{self, Addition, Frame, Gossip, Pushed, SignalKind};

use super::Membership;
use crate::driver::action::{Action, Count};
use crate::driver::items::Origin;
use crate::driver::pacer::Hold;
use crate::driver::v1_bridge::Waiting;
use crate::driver::{bridged, content, frames, sender};
use crate::link::framed::{Source, relayed};
use crate::model::{Event, SendError};

impl Membership {
    pub(super) fn on_effect(&mut self, effect: Effect) {
        match effect {
            Effect::Output(output) => self.on_mesh(output),
            Effect::Send {
                links,
                frame,
                class,
            } => {
                let may_wait = matches!(&frame, Addition::Summary(summary) if !summary.asks);
                let frame = frames::encode_addition(&self.links.with_capabilities(frame));
                if may_wait {
                    self.queue_paced(&links, &frame, class, None);
                } else {
                    self.queue(&links, &frame, (class, None), Hold::Nothing);
                }
            }
            Effect::Members(from, frame) => self.on_members_frame(from, frame),
            Effect::Direct(from, _) if !self.shared.allows(from.peer) => self.refuse(from.link),
            Effect::Direct(from, frame) => {
                let (now, unread) = (self.clock.both(), self.report.unread());
                self.directs.on_frame(now, from, &frame, unread);
            }
            _ => {}
        }
    }

    fn on_mesh(&mut self, output: Output) {
        match output {
            Output::Send {
                links,
                frame,
                class,
            } => {
                let source = match frame {
                    // It is not to overtake the broadcasts that it asks about.
                    Frame::Ping(_) if class == Class::OwnBulk => {
                        Some(*self.credentials.address.as_bytes())
                    }
                    _ => frames::source(&frame),
                };
                self.send(links, &frame, class, source);
            }
            Output::Relay { from, to, frame } => {
                let source = frames::source(&frame).map(|source| relayed(from, source));
                self.send(vec![to], &frame, Class::Control, source);
            }
            Output::SendGossip {
                links,
                hops,
                pushed,
                has,
                message,
                class,
            } => {
                if let Err(author) = self.links.signatures().check(&message) {
                    self.mesh.discard(&message.id);
                    self.act(Action::Count(Count::Rejected));
                    return self.tell_mesh(Input::BrokenRule(author));
                }
                let gossip = Gossip {
                    hops,
                    pushed,
                    has,
                    envelope: Arc::clone(&message.bytes),
                };
                let source = message.is_large().then_some(*message.origin.as_bytes());
                let frame = frames::encode(&gossip.into());
                if source.is_none() && pushed != Pushed::Pulled {
                    self.queue_paced(&links, &frame, class, Some(&message));
                } else {
                    self.queue(&links, &frame, (class, source), Hold::Nothing);
                }
            }
            Output::Close { link, goodbye } => {
                if goodbye.is_some() {
                    self.members.on_goodbye(link);
                }
                self.links.say_goodbye(link, goodbye.as_ref());
            }
            Output::Invite { id, peer } => {
                let offer_id = OfferId::new(*id.as_bytes());
                self.tell_signal(signal::Input::Invite { peer, offer_id });
            }
            Output::Signal(description) => self.on_description(&description),
            Output::Withdraw(id) => {
                let offer_id = OfferId::new(*id.as_bytes());
                self.tell_signal(signal::Input::Withdraw(offer_id));
            }
            Output::SameMesh => self.tell_signal(signal::Input::SameMesh),
            Output::MaybeSplit => self.tell_signal(signal::Input::MaybeSplit),
            // The application finds what it hears of in the view.
            Output::Connect(peer) => {
                self.write_view();
                self.report.tell(Event::Connect(peer));
                self.on_neighbors();
            }
            Output::Disconnect(peer) => {
                self.write_view();
                self.report.tell(Event::Disconnect(peer));
                self.on_neighbors();
            }
            Output::Deliver { message, hops } if message.kind == Kind::Bridged => {
                self.on_bridged(&message, hops);
            }
            Output::Deliver { message, .. } if message.extension() == Some(sender::CHANNEL) => {
                self.on_channel(&message, message.payload());
            }
            Output::Deliver { message, hops } => {
                self.bridge(&message);
                let data = message.payload().to_vec();
                self.deliver(&message, hops, data);
            }
            Output::DeliverLarge { message, data, .. }
                if message.extension() == Some(sender::CHANNEL) =>
            {
                self.on_channel(&message, &data);
            }
            Output::DeliverLarge {
                message,
                hops,
                data,
            } => self.deliver(&message, hops, data),
            Output::Published(message) => {
                self.bridge(&message);
                self.sender.on_published(message.id, Ok(()));
            }
            Output::NotPublished { id, why } => {
                let error = match why {
                    Unsent::NoLink => SendError::NotConnected(self.report.reason().to_owned()),
                    Unsent::TooFast => SendError::TooFast,
                };
                self.sender.on_published(id, Err(error));
            }
            Output::ClockOff(ahead_ms) => {
                self.report.on_clock(ahead_ms);
                self.tell_status();
            }
            Output::Sign { kind, payload } => {
                let publish = sender::sign_for_mesh(&mut self.signer, kind, &payload);
                self.perform(publish);
            }
            Output::Keys { peer, keys } => {
                let waiting = self.v1.as_mut().map(|bridge| bridge.take_waiting(peer));
                for Waiting { data, reply, .. } in waiting.unwrap_or_default() {
                    self.send_direct(peer, data, false, reply);
                }
                self.directs.on_keys(peer, keys);
            }
            Output::Open { sealed, .. } if !self.shared.allows(sealed.from) => {}
            Output::Open { sealed, hops } => {
                let (now, unread) = (self.clock.both(), self.report.unread());
                self.directs.on_sealed(now, &sealed, hops, unread);
            }
            Output::CheckAck { id, proof, hops } => {
                self.directs.on_proof(self.clock.now(), id, proof, hops);
            }
            Output::Undelivered { id, reachable } => self.directs.on_undelivered(id, reachable),
        }
    }

    pub(super) fn send(&mut self, links: Vec<LinkId>, frame: &Frame, class: Class, source: Source) {
        self.queue(
            &links,
            &frames::encode(frame),
            (class, source),
            Hold::Nothing,
        );
    }

    /// Queues a small broadcast, or else a summary. In a busy room it waits for others.
    fn queue_paced(
        &mut self,
        links: &[LinkId],
        frame: &Arc<Vec<u8>>,
        class: Class,
        message: Option<&Signed>,
    ) {
        let now = self.clock.now();
        for link in links {
            let pace = self.mesh.pace(now, *link, message);
            let hold = pace.map_or(Hold::Nothing, Hold::Pace);
            self.queue(&[*link], frame, (class, None), hold);
        }
    }

    /// Queues a frame on each of these links. One that is held has no source.
    pub(super) fn queue(
        &mut self,
        links: &[LinkId],
        frame: &Arc<Vec<u8>>,
        (class, source): (Class, Source),
        hold: Hold,
    ) {
        if matches!(hold, Hold::Answer | Hold::Listeners) && !self.links.holds_any() {
            self.pacer.forget();
        }
        let dropped = if self.pacer.hold(|| self.clock.now(), links, hold) {
            self.links.hold(links, frame, class)
        } else {
            self.links.send(links, frame, class, source)
        };
        self.report.count(Count::Dropped(dropped));
        for link in links.iter().filter(|_| dropped > 0) {
            if self.links.has_lost_own(*link) {
                self.tell_mesh(Input::Dropped(*link));
            }
        }
    }

    /// A session description arrived over the mesh.
    fn on_description(&mut self, description: &frame::Signal) {
        let offer_id = OfferId::new(*description.id.as_bytes());
        let peer = description.from;
        // Descriptions are ASCII. Any other fails its check where it is used.
        let sdp = String::from_utf8_lossy(&description.sdp).into_owned();
        self.tell_signal(match description.kind {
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
        });
    }

    /// Gives a member's broadcast to the application.
    pub(super) fn deliver(&mut self, message: &Signed, hops: u8, bytes: Vec<u8>) {
        let late = self.mesh.is_late(&message.id);
        let message = content::broadcast(message, hops, late, bytes);
        self.act(message.map_or(Action::Count(Count::Rejected), Action::Deliver));
    }

    /// Items of one channel have arrived in a broadcast.
    fn on_channel(&mut self, message: &Signed, bytes: &[u8]) {
        let origin = Origin {
            id: message.id,
            from: message.origin,
            is_direct: false,
            is_late: self.mesh.is_late(&message.id),
        };
        self.on_items(origin, bytes);
    }

    /// Sends a member's broadcast to v1 neighbours too.
    fn bridge(&mut self, message: &Signed) {
        if let Some(bridge) = &self.v1 {
            let links = self.links.v1_links(&self.mesh);
            let action = bridge.bridge(message, &links);
            self.perform(action);
        }
    }

    fn on_bridged(&mut self, message: &Signed, hops: u8) {
        if let Some(bridge) = &mut self.v1 {
            let links = self.links.v1_links(&self.mesh);
            let actions = bridge.on_bridged(message, hops, &links);
            self.perform(actions);
        } else if self.accepts_bridged {
            let me = self.credentials.address;
            let message = bridged::read(me, self.clock, message, hops);
            self.perform(message.map(Action::Deliver));
        }
    }

    fn on_neighbors(&mut self) {
        self.tell_trackers_need();
        self.write_view();
        self.tell_status();
    }
}
