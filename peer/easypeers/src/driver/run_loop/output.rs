//! Carries out the outputs of the protocol core (`easypeers_core`), which does no I/O itself.
//! Frames go to links (connections to other peers), and most other outputs become events for the
//! application.
//!
//! The *bridge* exists only in compatibility mode. It relays messages between the room and peers of
//! Easypeers 1, the older JavaScript library ("v1 peers").

use std::sync::Arc;

use easypeers_core::mesh::LinkId;
use easypeers_core::message::{Class, Signed};
use easypeers_core::peer::{Origin, Outgoing, Output, Pieces, Turn};
use easypeers_core::reasons::{CloseReason, Explanation};
use easypeers_proto::PeerId;
use easypeers_proto::crypto::envelope::Kind;
use easypeers_proto::crypto::record::Record;
use easypeers_proto::wire::file::FileMessage;
use easypeers_proto::wire::frame::Gossip;
use easypeers_proto::wire::item::{Item, ItemKind};

use super::Membership;
use crate::driver::action::{Action, Count};
use crate::driver::v1_bridge::Waiting;
use crate::driver::{ROOM_LOG, bridged, content, frames, items};
use crate::link::framed::relayed;
use crate::model::{Event, Member};
use crate::rt;

/// Logs the core's explanation of a change of host or members. `me` is this peer's address.
fn log(explanation: Explanation, me: PeerId) {
    match explanation {
        Explanation::Resync(reason) => {
            tracing::debug!(target: ROOM_LOG, "resynchronising: {reason}")
        }
        Explanation::Host(None, reason) => {
            tracing::debug!(target: ROOM_LOG, "no host is known: {reason}")
        }
        Explanation::Host(Some(host), reason) if host == me => {
            tracing::debug!(target: ROOM_LOG, "this peer is the host: {reason}");
        }
        Explanation::Host(Some(host), reason) => {
            tracing::debug!(target: ROOM_LOG, "{host} is the host: {reason}")
        }
        Explanation::TimeoutTooShort(round_trip) => rt::warn_once(format!(
            "the host has stepped down, because its host timeout is too short for a round trip of {} s; raise the timeout",
            round_trip.as_millis().div_ceil(1000)
        )),
        Explanation::Away(member) => {
            tracing::debug!(target: ROOM_LOG, "{member} is silent, but is expected back")
        }
        Explanation::Leave(member, reason) => {
            tracing::debug!(target: ROOM_LOG, "{member} has left: {reason}")
        }
    }
}

impl Membership {
    pub(super) fn on_output(&mut self, output: Output) {
        match output {
            Output::Send {
                links,
                frame,
                class,
                turn,
            } => {
                if let Some(frame) = self.encode(frame) {
                    self.queue(&links, &frame, class, turn);
                }
            }
            Output::Datagram(link, frame) => {
                self.io
                    .links
                    .send_datagram(link, frames::encode(&frame.into()));
            }
            Output::Release(link) => self.io.links.release(link),
            Output::Close(link, None, CloseReason::Unanswered) => {
                self.io.report.on_link_lost();
                self.io.links.close_unanswered(link);
            }
            Output::Close(link, goodbye, reason) => {
                self.io.links.say_goodbye(link, goodbye.as_ref(), &reason);
            }
            Output::Signal(output) => {
                let action = self.dialer.on_output(output);
                self.perform(action);
            }
            Output::AskTrackers { reconnects } => {
                self.io.report.outdate_count();
                self.trackers.refresh(reconnects);
            }
            Output::Missed(count) => self.io.report.on_missed(count),
            Output::CheckTrackers => self.trackers.check(),
            Output::AskPass => self.ask_for_pass(),
            Output::PassLost { is_removed } => self.on_pass_lost(is_removed),
            // Split a large broadcast into pieces outside the event loop, because hashing them is
            // slow.
            Output::Cut(data) => {
                let pieces = self.pieces.clone();
                rt::spawn(async move {
                    let cut = rt::blocking(move || Pieces::new(&data)).await;
                    // Sending fails if this peer has left, and the pieces are then not needed.
                    let _ = pieces.send(cut).await;
                });
            }
            Output::Answer(call, result) => {
                self.calls.answer(call, result, self.io.report.reason())
            }
            Output::Broadcast { message, hops, .. } if message.kind == Kind::Bridged => {
                self.on_bridged(&message, hops);
            }
            Output::Broadcast {
                message,
                hops,
                data,
            } => {
                // Only a large broadcast comes with `data`. A small one contains its payload, and
                // is also passed on to v1 peers.
                let data = data.unwrap_or_else(|| {
                    self.bridge(&message);
                    message.payload().to_vec()
                });
                let user = self.peer.members().author(message.origin, message.user);
                let message = content::broadcast(&message, hops, data, user);
                self.act(message.map_or(Action::Count(Count::Rejected), Action::Deliver));
            }
            Output::Direct(delivery) => {
                let user = self.peer.members().user(delivery.from);
                self.io.report.deliver(content::direct(delivery, user));
            }
            Output::Items(origin, body) => self.deliver_items(origin, body.as_bytes()),
            Output::Request(from, item) => {
                let members = self.peer.members();
                if let Some((id, refusal)) =
                    self.handlers.start(from, members, &item, &self.io.shared)
                {
                    self.peer
                        .respond(self.clock.both(), (from, id), Some(refusal));
                }
            }
            Output::StopHandler(from, id) => self.handlers.stop(from, id),
            Output::Connect(peer) => self.on_neighbors(Event::Connect(peer)),
            Output::Disconnect(peer) => {
                self.dialer.on_disconnect();
                self.on_neighbors(Event::Disconnect(peer));
            }
            Output::Listed(record) => self.show(&record),
            Output::Unlisted(address) => {
                // In a room that requires passes (signed permissions from the backend), stop the
                // file transfers with a member that no longer has one.
                if self.peer.is_unproven(address) {
                    self.io.shared.files.end_with(Some(address));
                }
                let mut state = self.io.shared.lock();
                state.host = self.peer.host();
                if let Some(member) = state.members.remove(&address) {
                    self.io.report.tell(Event::Leave(member));
                }
            }
            Output::Host => {
                self.io.shared.lock().host = self.peer.host();
                if let Some(host) = self.peer.host() {
                    self.io.report.tell(Event::Host(host));
                }
                self.tell_role(self.peer.host() == Some(self.credentials.address));
            }
            Output::Explain(explanation) => log(explanation, self.credentials.address),
            Output::Unreached => {
                let reason = crate::visible(self.io.report.reason());
                tracing::warn!(%reason, "no link to the other members, going on without them");
            }
            Output::Documents => self.io.shared.states.notify(),
            Output::ClockOff(ahead_ms) => {
                self.io.report.on_clock(ahead_ms);
                self.tell_status();
            }
            Output::Sent => self.perform([Action::Count(Count::Sent), Action::UpdateView]),
            Output::Rejected => self.io.report.count(Count::Rejected),
            Output::Published(message) => self.bridge(&message),
            // The lookup of a member's keys has ended. Direct messages that the bridge held back
            // for this address now take the normal, encrypted way.
            Output::Keys(peer, _) => {
                let waiting = self.v1.as_mut().map(|bridge| bridge.take_waiting(peer));
                for Waiting { data, reply, .. } in waiting.unwrap_or_default() {
                    self.send_direct(peer, data, false, reply);
                }
            }
        }
    }

    /// Sends `Event::Role` if this peer has become the host or has ceased to be it.
    pub(super) fn tell_role(&mut self, is_host: bool) {
        if std::mem::replace(&mut self.is_host, is_host) != is_host {
            self.io.report.tell(Event::Role { is_host });
        }
    }

    /// Encodes a frame. If it forwards a broadcast whose signature has not been verified yet, the
    /// signature is verified now, and an invalid one gives `None`.
    fn encode(&mut self, frame: Outgoing) -> Option<Arc<Vec<u8>>> {
        Some(match frame {
            Outgoing::Frame(frame) => frames::encode(&frame),
            Outgoing::Gossip { way, message } => {
                if let Err(author) = self.io.links.signatures().check(&message) {
                    self.peer.discard(&message, author);
                    return None;
                }
                let gossip = Gossip {
                    way,
                    envelope: Arc::clone(&message.bytes),
                };
                frames::encode(&gossip.into())
            }
        })
    }

    /// Queues a frame on these links, with the priority that `turn` gives it. Full queues drop
    /// messages, which are counted.
    pub(super) fn queue(&mut self, to: &[LinkId], frame: &Arc<Vec<u8>>, class: Class, turn: Turn) {
        let links = &self.io.links;
        let dropped = match turn {
            Turn::First => links.send(to, frame, class, None),
            Turn::Source(source) => links.send(to, frame, class, Some(source)),
            Turn::Relayed(from, source) => {
                links.send(to, frame, class, Some(relayed(from, source)))
            }
            Turn::Held => links.hold(to, frame, class),
        };
        self.io.report.count(Count::Unsent(dropped));
    }

    /// Decodes the *items* in one message. Channel messages go to the application, with one event
    /// for each run of the same channel, and file messages go to their transfers.
    fn deliver_items(&mut self, origin: Origin, bytes: &[u8]) {
        let mut messages = Vec::new();
        for item in Item::decode_all(bytes).flatten() {
            match item.kind {
                ItemKind::Message => messages.push(item),
                ItemKind::File if origin.is_direct => self.on_file_item(origin.from, &item),
                _ => {}
            }
        }
        let can_write = self.peer.is_by_writer(origin);
        let user = self.peer.user_of(origin);
        let channels = messages.chunk_by(|a, b| a.name == b.name && a.id == b.id);
        for batch in channels.filter_map(|items| items::batch(items, origin, can_write, user)) {
            self.io.report.deliver_batch(batch);
        }
    }

    fn on_file_item(&mut self, from: PeerId, item: &Item<'_>) {
        let Ok(message) = FileMessage::decode(item.body) else {
            return self.io.report.count(Count::Rejected);
        };
        let files = &self.io.shared.files;
        if let Some(offer) = message.and_then(|message| files.on_message(from, item.id, message)) {
            let offer = offer.with_user(self.peer.members().user(from));
            self.io.report.tell(Event::File(offer));
        }
    }

    /// Adds or updates a member in the application's member list, and sends `Join` or `Update`.
    fn show(&self, record: &Record) {
        let member = Member::of(record, self.peer.members().can_write(record.address()));
        let old = (self.io.shared.lock().members).insert(member.address, member.clone());
        match old {
            None => self.io.report.tell(Event::Join(member)),
            Some(old) if old != member => self.io.report.tell(Event::Update(member)),
            Some(_) => {}
        }
    }

    /// Also sends a member's broadcast to the neighbours that run Easypeers 1, the older JavaScript
    /// library.
    fn bridge(&mut self, message: &Signed) {
        if let Some(bridge) = &self.v1 {
            let action = bridge.bridge(message, &self.io.links.v1_links(self.peer.mesh()));
            self.perform(action);
        }
    }

    /// Handles a v1 message that another member's bridge has broadcast. Without a bridge of its
    /// own, this peer delivers it only with the option `accept_bridged`.
    fn on_bridged(&mut self, message: &Signed, hops: u8) {
        if let Some(bridge) = &mut self.v1 {
            let links = self.io.links.v1_links(self.peer.mesh());
            let actions = bridge.on_bridged(message, hops, &links);
            self.perform(actions);
        } else if self.accepts_bridged {
            let message = bridged::read(self.credentials.address, self.clock, message, hops);
            self.perform(message.map(Action::Deliver));
        }
    }

    /// Reports a `Connect` or `Disconnect`, and updates what depends on the number of links.
    fn on_neighbors(&mut self, event: Event) {
        // Write the view first, so that it is up to date when the application handles the event.
        self.write_view();
        self.io.report.tell(event);
        self.tell_trackers_need();
        self.tell_status();
    }
}
