//! Sends responses and failures to WebTorrent clients. The fields of a failure are chosen so that
//! known client libraries handle it without crashing.
//!
//! This file also sends relayed answers, and computes the hash that matches an answer to its offer.

use std::borrow::Cow;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use easypeers_proto::tracker::extensions::ResponseExtensions;
use easypeers_proto::tracker::{
    Action, ClientMessage, DecodeError, ServerMessage, refusal, starting,
};
use easypeers_proto::{InfoHash, OfferId, PeerId};

use crate::cluster::state::held_responses::Response;
use crate::session::connection::Connection;
use crate::session::followers::Followers;
use crate::session::state::TrackerState;
use crate::telemetry::metrics::{Label as _, Refused};
use crate::telemetry::refusals::Refusal;
use crate::ws::Data;

/// The action and infohash that a failure response refers to.
#[derive(Clone, Copy, Default)]
pub(super) struct Target<'a> {
    action: Option<Action>,
    info_hash: Option<InfoHash>,
    /// The infohash of an undecodable message, as the raw JSON that the client sent.
    echo: Option<&'a str>,
}

impl<'a> Target<'a> {
    pub(super) fn announce(info_hash: InfoHash) -> Self {
        Self {
            action: Some(Action::Announce),
            info_hash: Some(info_hash),
            echo: None,
        }
    }

    pub(super) fn scrape() -> Self {
        Self {
            action: Some(Action::Scrape),
            ..Self::default()
        }
    }

    /// The target for an undecodable message. bittorrent-tracker's client crashes on a failure that
    /// has an action but no infohash. So without an infohash we omit the action too, except for a
    /// scrape.
    pub(super) fn of_error(error: &DecodeError<'a>) -> Self {
        let action = match (error.action, error.info_hash) {
            (action @ Some(Action::Scrape), _) => action,
            (action, Some(_)) => action.or(Some(Action::Announce)),
            (_, None) => None,
        };
        Self {
            action,
            info_hash: None,
            echo: error.info_hash,
        }
    }

    pub(super) fn of(decoded: &Result<ClientMessage<'a>, DecodeError<'a>>) -> Self {
        match decoded {
            Ok(ClientMessage::Announce(announce)) => Self::announce(announce.info_hash),
            Ok(ClientMessage::Answer(answer)) => Self::announce(answer.info_hash),
            Ok(ClientMessage::Scrape(_)) => Self::scrape(),
            Err(error) => Self::of_error(error),
        }
    }
}

impl TrackerState {
    /// Reports a refusal in the metrics and the log, and sends the client a failure.
    pub(super) fn refuse(
        &self,
        connection: &Arc<Connection>,
        target: Target<'_>,
        refused: Refused,
        reason: Cow<'_, str>,
    ) {
        self.metrics.messages_refused.inc(refused);
        tracing::debug!(connection = connection.id(), ?refused);
        let refusal = Refusal::new(refused.label(), &*reason).about(target.info_hash);
        self.on_refusal_of(connection, &refusal);
        self.fail(connection, target, refused.label(), reason);
    }

    /// Sends a failure response with a machine-readable `code`.
    pub(super) fn fail(
        &self,
        connection: &Arc<Connection>,
        target: Target<'_>,
        code: &str,
        reason: Cow<'_, str>,
    ) {
        let known = target.info_hash.map(|info_hash| {
            let mut json = Vec::new();
            info_hash.write_json(&mut json);
            String::from_utf8(json).unwrap_or_default()
        });
        let info_hash = target.echo.or(known.as_deref());
        let action = target.action;
        let message = ServerMessage::Failure {
            action,
            info_hash,
            reason,
        };
        let extend = |json: &mut Vec<u8>| refusal::append_code(json, code);
        self.send_by(connection, &message, extend, Connection::send);
    }

    pub(crate) fn send(&self, connection: &Connection, message: &ServerMessage<'_>) -> bool {
        self.send_by(connection, message, |_| {}, Connection::send)
    }

    /// How much longer the counts may be too low, because peers are still reconnecting after this
    /// tracker's start or after an outage in the cluster.
    fn starting_for_ms(&self, now_ms: u64) -> u64 {
        let since_ms = self
            .node()
            .map_or(0, |node| node.doubted_ms.load(Ordering::Relaxed));
        starting::MILLISECONDS.saturating_sub(now_ms.saturating_sub(since_ms))
    }

    /// Sends the response to an announce. `elsewhere` are the seeders and leechers on other nodes.
    ///
    /// It adds the extensions that the client has asked for: the tracker's id for the WebSocket
    /// fallback, that no user was verified, and how long the counts may be too low. A client that
    /// has just subscribed to stored documents is then told to check them all.
    pub(crate) fn respond(
        &self,
        connection: &Connection,
        response: Response,
        elsewhere: (u32, u32),
        now_ms: u64,
    ) {
        let message = ServerMessage::Announced {
            info_hash: response.info_hash,
            interval: response.interval,
            complete: response.counts.0.saturating_add(elsewhere.0),
            incomplete: response.counts.1.saturating_add(elsewhere.1),
        };
        let asked = response.asked;
        let fallback = self.fallback.get().filter(|_| asked.fallback);
        let extensions = ResponseExtensions {
            fallback: fallback.map(|fallback| fallback.nodes.tracker()),
            anonymous: asked.user && connection.grant().user().is_none(),
            starting_ms: Some(self.starting_for_ms(now_ms)).filter(|ms| asked.starting && *ms > 0),
        };
        let extend = |json: &mut Vec<u8>| extensions.append_to(json);
        self.send_by(connection, &message, extend, Connection::send);
        if response.is_new_follower {
            Followers::greet(response.info_hash, connection);
        }
    }

    /// Sends a relayed answer. Unlike a response, it is dropped if the client's send queue is full.
    pub(crate) fn send_answer(&self, connection: &Connection, message: &ServerMessage<'_>) -> bool {
        self.send_by(connection, message, |_| {}, Connection::send_answer)
    }

    /// Encodes a message, lets `extend` add fields to its JSON, and passes the frame to `send`.
    /// Returns whether the frame was written or queued.
    fn send_by(
        &self,
        connection: &Connection,
        message: &ServerMessage<'_>,
        extend: impl FnOnce(&mut Vec<u8>),
        send: fn(&Connection, &[u8]) -> bool,
    ) -> bool {
        let write = |payload: &mut Vec<u8>| {
            message.write_json(payload);
            extend(payload);
        };
        connection.with_frame(Data::Text, write, |frame| {
            let sent = send(connection, frame);
            if sent {
                self.metrics.sent_bytes.inc_by(frame.len() as u64);
            }
            sent
        })
    }

    /// Identifies a relayed offer by a hash of its swarm, receiver, sender and id. An answer is
    /// relayed only if it produces the same hash.
    pub(crate) fn offer_key(
        &self,
        swarm: &InfoHash,
        to: &PeerId,
        from: &PeerId,
        offer: &OfferId,
    ) -> u64 {
        use std::hash::BuildHasher;
        self.offers.hash_one((swarm, to, from, offer))
    }
}
