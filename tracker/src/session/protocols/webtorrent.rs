//! The WebTorrent tracker protocol, which Easypeers also uses. A client *announces* a peer id in a
//! swarm, with WebRTC offers. The tracker relays each offer to another peer, and relays that peer's
//! answer back. A *scrape* asks for the sizes of swarms.
//!
//! One connection may have many peers. In a cluster, a swarm spans several nodes.
//!
//! This file applies the rate limit, dispatches messages, and handles answers, scrapes and peers
//! that leave or expire. The submodules handle announces and the rest.

mod access;
mod announce;
mod claims;
mod gone;
mod relocation;
mod reply;
mod steering;

use std::borrow::Cow;
use std::ops::ControlFlow;
use std::pin::Pin;
use std::sync::Arc;
use std::task::Context;

use easypeers_proto::cluster::RelayedAnswer;
use easypeers_proto::tracker::server::PEER_ID_IN_USE;
use easypeers_proto::tracker::{Answer, ClientMessage, Event, Scrape, ServerMessage};
use easypeers_proto::{InfoHash, PeerId};
use tokio::time::Sleep;

use crate::core::allowance::Permit;
use crate::core::client::Client;
use crate::session::connection::Connection;
use crate::session::driver::Handler;
use crate::session::protocols::webtorrent::reply::Target;
use crate::session::state::TrackerState;
use crate::session::throttle::Throttle;
use crate::telemetry::metrics::{AnswerDropped, MessageKind, Refused, Scope};
use crate::telemetry::refusals::Refusal;
use crate::ws::{Close, CloseCode, Message};

/// The session of one WebTorrent client.
#[derive(Debug)]
pub(crate) struct Session {
    state: Arc<TrackerState>,
    throttle: Throttle,
    /// The peers that this connection has announced, and its announces that wait.
    client: Client<Arc<Connection>>,
    /// The bytes of the announces that wait for a contested peer id (see [`claims`]), as last
    /// charged to the connection's memory account.
    held: usize,
    /// The timer for checking the waiting announces. It is `None` if there are none.
    tick: Option<Pin<Box<Sleep>>>,
}

impl Handler for Session {
    fn on_message(
        &mut self,
        connection: &Arc<Connection>,
        message: Message<'_>,
    ) -> ControlFlow<Close> {
        let now_ms = self.state.clock.now_ms();
        let text = match message {
            Message::Text(text) => Some(text),
            Message::Binary(bytes) => std::str::from_utf8(bytes).ok(),
        };
        let length = match message {
            Message::Text(text) => text.len(),
            Message::Binary(bytes) => bytes.len(),
        };
        let permit = self.throttle.permit(connection, now_ms, length);
        if permit != Permit::Granted {
            return self.limit(connection, text.unwrap_or_default(), permit);
        }
        let received = &self.state.metrics.messages_received;
        let text = text.unwrap_or_default();
        match ClientMessage::decode_extended(text) {
            Ok((ClientMessage::Announce(announce), extensions)) => {
                received.inc(MessageKind::Announce);
                self.announce(connection, &announce, extensions, now_ms, text, None);
            }
            Ok((ClientMessage::Answer(answer), _)) => {
                received.inc(MessageKind::Answer);
                self.answer(connection, &answer, now_ms);
            }
            Ok((ClientMessage::Scrape(scrape), _)) => {
                received.inc(MessageKind::Scrape);
                self.scrape(connection, &scrape);
            }
            Err(error) => {
                received.inc(MessageKind::Invalid);
                self.state.metrics.undecodable(error.reason);
                tracing::debug!(connection = connection.id(), reason = error.reason.label());
                let refusal = Refusal::new(error.reason.label(), error.reason.to_string());
                self.state.on_refusal_of(connection, &refusal);
                self.state.fail(
                    connection,
                    Target::of_error(&error),
                    refusal.reason,
                    refusal.message,
                );
            }
        }
        ControlFlow::Continue(())
    }

    fn on_extra_frames(
        &mut self,
        connection: &Arc<Connection>,
        frames: usize,
    ) -> ControlFlow<Close> {
        let now_ms = self.state.clock.now_ms();
        self.throttle.on_extra_frames(connection, now_ms, frames)
    }

    fn poll(&mut self, connection: &Arc<Connection>, cx: &mut Context<'_>) {
        // A check is requested after a peer has expired or the settings were reloaded.
        if connection.take_peer_check() {
            self.remove_unserved(connection);
            self.relocate(connection);
            self.forget_expired(connection);
        }
        self.poll_claims(connection, cx);
    }

    fn on_end(&mut self, connection: &Arc<Connection>) {
        let peers = self.client.take_peers();
        connection.count_peers(peers.len(), 0);
        for (info_hash, peer_id) in peers {
            let left = self.state.leave(&info_hash, &peer_id, connection);
            self.state.reserve_seat(connection, peer_id);
            // `hears_of_gone` is still set only if the client has asked for such reports, and its
            // connection has ended abruptly.
            if left.is_ok_and(|left| left.role.is_some()) && connection.hears_of_gone() {
                self.state.report_gone(connection.key(info_hash), peer_id);
            }
        }
        self.tick = None;
    }
}

impl Session {
    pub(crate) fn new(state: Arc<TrackerState>) -> Self {
        Self {
            throttle: Throttle::new(&state),
            state,
            client: Client::new(),
            held: 0,
            tick: None,
        }
    }

    /// Handles a message that exceeds the rate limit. The first few of a burst get a failure
    /// response, and are decoded so that it can name their swarm. Later ones are ignored, and a
    /// lasting flood closes the connection.
    fn limit(
        &self,
        connection: &Arc<Connection>,
        text: &str,
        permit: Permit,
    ) -> ControlFlow<Close> {
        let metrics = &self.state.metrics;
        metrics.messages_received.inc(MessageKind::Limited);
        if permit == Permit::Refused {
            let decoded = ClientMessage::decode(text);
            let (target, reason) = (Target::of(&decoded), "too many messages".into());
            self.state
                .refuse(connection, target, Refused::RateLimit, reason);
            return ControlFlow::Continue(());
        }
        metrics.messages_refused.inc(Refused::RateLimit);
        match permit {
            Permit::Abusive => {
                ControlFlow::Break(Close::new(CloseCode::Policy, "too many messages"))
            }
            _ => ControlFlow::Continue(()),
        }
    }

    /// Handles an announce with the event `stopped`: removes the peer, and responds with the
    /// counts.
    fn stop(&mut self, connection: &Arc<Connection>, info_hash: InfoHash, peer_id: PeerId) {
        self.client.forget_held(info_hash, peer_id);
        self.weigh(connection);
        match self.state.leave(&info_hash, &peer_id, connection) {
            Ok(left) => {
                let (mut complete, mut incomplete) = (left.complete, left.incomplete);
                // A peer that reconnects sends `stopped` before its first announce, and stays.
                if self.client.has_peer(info_hash, peer_id) {
                    self.state.give_up_seat(connection, peer_id);
                }
                self.forget(connection, info_hash, peer_id);
                if let Some(node) = self.state.node() {
                    let key = connection.key(info_hash);
                    let elsewhere = node.counts(&key, self.state.clock.now_ms());
                    complete = complete.saturating_add(elsewhere.0);
                    incomplete = incomplete.saturating_add(elsewhere.1);
                }
                self.state.metrics.announces.inc(Event::Stopped);
                let interval = self.state.announce_interval();
                let response = ServerMessage::Announced {
                    info_hash,
                    interval,
                    complete,
                    incomplete,
                };
                self.state.send(connection, &response);
            }
            Err(_) => {
                let text = PEER_ID_IN_USE;
                let target = Target::announce(info_hash);
                self.state
                    .refuse(connection, target, Refused::PeerIdInUse, text.into());
            }
        }
    }

    /// Removes a peer that has left its swarm from the client's own list.
    ///
    /// Only a few of a connection's ids in one swarm receive offers, and the rest are *spare*. If
    /// the removed id was receiving, a spare one takes its place.
    fn forget(&mut self, connection: &Arc<Connection>, info_hash: InfoHash, peer_id: PeerId) {
        let before = self.client.peer_count();
        if let Some(successor) = self.client.remove_peer(info_hash, peer_id) {
            self.state
                .swarms
                .set_spare(&info_hash, &successor, connection, false);
            self.state.counts_changed(connection.key(info_hash));
        }
        connection.count_peers(before, self.client.peer_count());
    }

    /// Updates the client's list of peers after the periodic sweep has removed expired peers from
    /// their swarms.
    fn forget_expired(&mut self, connection: &Arc<Connection>) {
        let swarms = &self.state.swarms;
        let mut peers = self.client.peers().to_vec();
        peers.retain(|(swarm, peer_id)| {
            swarms.owner(&connection.key(*swarm), peer_id).as_ref() != Some(connection)
        });
        // Remove from the end, so that few elements of the client's list have to be shifted.
        for (info_hash, peer_id) in peers.into_iter().rev() {
            self.state.reserve_seat(connection, peer_id);
            self.forget(connection, info_hash, peer_id);
            if self.client.ids_in(&info_hash) == 0 {
                self.state.followers.remove(&info_hash, connection);
            }
        }
    }

    /// Relays an answer to the connection that made the offer. The answer is refused unless that
    /// offer was relayed to this client. A successful answer gets no response.
    fn answer(&self, connection: &Arc<Connection>, answer: &Answer<'_>, now_ms: u64) {
        let Answer {
            info_hash,
            peer_id,
            to_peer_id,
            offer_id,
            answer,
        } = *answer;
        let metrics = &self.state.metrics;
        let take = |receiver: PeerId| {
            let key = self
                .state
                .offer_key(&info_hash, &receiver, &to_peer_id, &offer_id);
            Some((key, connection.take_solicited(key, now_ms)?))
        };
        // The offer may have been relayed to another peer id on the same socket.
        let taken =
            take(peer_id).or_else(|| self.client.stands_in_for(info_hash, peer_id).find_map(take));
        let Some((key, offerer)) = taken else {
            metrics.answers_dropped.inc(AnswerDropped::Unsolicited);
            // WebTorrent clients in one browser tab share a socket, and each of them answers every
            // offer on it. Drop the surplus answers without reporting an error.
            if self.client.ids_in(&info_hash) > 1 && self.client.has_peer(info_hash, peer_id) {
                return;
            }
            let text = "no such offer was relayed to this peer, or it was answered already";
            let target = Target::announce(info_hash);
            self.state
                .refuse(connection, target, Refused::UnsolicitedAnswer, text.into());
            return;
        };
        // Record that the two peers have met. See the module `steering`.
        connection.in_room(info_hash, |room| room.on_answer_sent(to_peer_id, now_ms));
        // If the offer came from another node, the answer goes back to that node.
        if let Some(node) = self.state.node()
            && let Some(origin) = node.take_origin(key, now_ms)
        {
            let answer = RelayedAnswer {
                info_hash,
                peer_id,
                to_peer_id,
                offer_id,
                answer,
            };
            node.answer(origin, answer);
            return;
        }
        let swarm = connection.key(info_hash);
        let Some(offerer) = self.state.offerer(&swarm, &to_peer_id, offerer) else {
            metrics.answers_dropped.inc(AnswerDropped::Gone);
            return;
        };
        offerer.in_room(info_hash, |room| {
            room.on_answer_received(peer_id, offer_id, now_ms)
        });
        let message = ServerMessage::Answer {
            info_hash,
            peer_id,
            offer_id,
            answer: answer.into(),
        };
        if self.state.send_answer(&offerer, &message) {
            metrics.answers_relayed.inc(Scope::Local);
        } else if offerer.has_ended() {
            metrics.answers_dropped.inc(AnswerDropped::Gone);
        } else {
            metrics.answers_dropped.inc(AnswerDropped::Outbox);
        }
    }

    fn scrape(&self, connection: &Arc<Connection>, scrape: &Scrape) {
        let info_hashes = scrape.info_hashes.iter().copied();
        let entries = self
            .state
            .scrape_served(info_hashes, connection.grant(), connection.reach());
        self.state
            .send(connection, &ServerMessage::Scraped(Cow::Owned(entries)));
    }
}
