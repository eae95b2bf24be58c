//! Publish and subscribe, for y-webrtc and Trystero. The two *dialects* differ only in their JSON,
//! and each has its own topics.
//!
//! A published message goes to every local subscriber, and to every other node. A subscriber that
//! is too slow is disconnected, instead of missing messages. Messages for other nodes can be lost,
//! for example while Redis is unreachable.
//!
//! A subscription counts against the same limits as a WebTorrent peer in a swarm. A client that
//! exceeds a limit is disconnected.

use std::collections::HashSet;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::task::Context;

use easypeers_proto::cluster::NodeId;

use super::json::{self, Fault, TOO_FAST};
use super::pubsub::{Publish, Request};
use super::{trystero, y_webrtc};
use crate::cluster::signal::Signal;
use crate::cluster::state::Node;
use crate::core::allowance::offer_price;
use crate::core::name::Name;
use crate::core::topics::Dialect;
use crate::session::connection::Connection;
use crate::session::driver::Handler;
use crate::session::outgoing::send_to_all;
use crate::session::state::TrackerState;
use crate::session::throttle::Throttle;
use crate::settings::Protocol;
use crate::telemetry::metrics::{MessageKind, Refused, SignalDropped};
use crate::ws::{Close, Message};

/// For the rate limit, this many deliveries cost as much as one relayed offer. y-webrtc sends every
/// ICE candidate to its whole room, so joining a room of a hundred causes about 120,000 deliveries.
/// The default burst allows 160,000.
const DELIVERIES_PER_OFFER: f32 = 16.0;

impl Dialect {
    pub(crate) fn protocol(self) -> Protocol {
        match self {
            Self::YWebrtc => Protocol::YWebrtc,
            Self::Trystero => Protocol::Trystero,
        }
    }

    /// The text that each subscriber gets for a client's message, or `None` if that is not a valid
    /// publish.
    pub(crate) fn relayed(self, text: &str, subscribers: usize) -> Option<String> {
        match self.decode(text) {
            Ok(Request::Publish(publish)) => Some(self.encode(&publish, subscribers)),
            _ => None,
        }
    }

    /// The hash under which a topic is stored. It differs between the dialects.
    fn name(self, topic: &str) -> Name {
        Name::new(&[self as u8], topic)
    }

    fn decode(self, text: &str) -> Result<Request<'_>, Fault> {
        match self {
            Self::YWebrtc => y_webrtc::decode(text),
            Self::Trystero => trystero::decode(text),
        }
    }

    fn encode(self, publish: &Publish<'_>, subscribers: usize) -> String {
        match self {
            Self::YWebrtc => y_webrtc::encode(publish, subscribers),
            Self::Trystero => trystero::encode(publish),
        }
    }
}

/// The session of one y-webrtc or Trystero client, with its subscriptions.
#[derive(Debug)]
pub(super) struct Session {
    state: Arc<TrackerState>,
    dialect: Dialect,
    throttle: Throttle,
    topics: HashSet<Name>,
}

impl Handler for Session {
    fn on_message(
        &mut self,
        connection: &Arc<Connection>,
        message: Message<'_>,
    ) -> ControlFlow<Close> {
        match self.handle(connection, message) {
            Ok(()) => ControlFlow::Continue(()),
            Err(fault) => ControlFlow::Break(fault.report(&self.state, connection)),
        }
    }

    fn on_extra_frames(
        &mut self,
        connection: &Arc<Connection>,
        frames: usize,
    ) -> ControlFlow<Close> {
        let now_ms = self.state.clock.now_ms();
        self.throttle.on_extra_frames(connection, now_ms, frames)
    }

    fn poll(&mut self, _: &Arc<Connection>, _: &mut Context<'_>) {}

    fn on_end(&mut self, connection: &Arc<Connection>) {
        connection.count_peers(self.topics.len(), 0);
        for topic in self.topics.drain() {
            self.state.topics().unsubscribe(topic, connection.id());
        }
    }
}

impl Session {
    pub(super) fn new(state: Arc<TrackerState>, dialect: Dialect) -> Self {
        Self {
            throttle: Throttle::new(&state),
            state,
            dialect,
            topics: HashSet::new(),
        }
    }

    fn handle(&mut self, connection: &Arc<Connection>, message: Message<'_>) -> Result<(), Fault> {
        let now_ms = self.state.clock.now_ms();
        let text = json::admit(&mut self.throttle, connection, now_ms, message)?;
        let protocol = self.dialect.protocol();
        if let Err(reason) = self.state.serves(protocol, connection.grant()) {
            // Keep the connection open, because y-webrtc would reconnect in a tight loop.
            self.state
                .on_refused_message(connection, Refused::Protocol, reason);
            let error = format!(r#"{{"type":"error","message":"{reason}"}}"#);
            self.state.send_text(connection, &error);
            return Ok(());
        }
        match self.dialect.decode(text)? {
            Request::Subscribe(topics) => {
                self.charge_topics(connection, now_ms, topics.len())?;
                for topic in &topics {
                    let name = self.dialect.name(topic);
                    self.subscribe(connection, name)?;
                    if self.state.settings.admin_listen.is_some() {
                        self.state.topics().label(name, self.dialect, topic);
                    }
                }
            }
            Request::Unsubscribe(topics) => {
                self.charge_topics(connection, now_ms, topics.len())?;
                for topic in &topics {
                    self.unsubscribe(connection, self.dialect.name(topic));
                }
            }
            Request::Publish(publish) => self.publish(connection, &publish, text, now_ms)?,
            Request::Reply(reply) => _ = self.state.send_text(connection, reply),
            Request::Unknown => {}
        }
        self.state
            .metrics
            .messages_received
            .inc(MessageKind::Signal);
        Ok(())
    }

    /// Charges each topic after the first to the rate limit, because one message can name
    /// thousands.
    fn charge_topics(&mut self, by: &Connection, now_ms: u64, topics: usize) -> Result<(), Fault> {
        let price = topics.saturating_sub(1) as f32;
        let is_granted = self.throttle.may_relay(by, now_ms, price);
        is_granted.then_some(()).ok_or(TOO_FAST)
    }

    fn subscribe(&mut self, connection: &Arc<Connection>, topic: Name) -> Result<(), Fault> {
        let before = self.topics.len();
        if self.topics.contains(&topic) {
            return Ok(());
        } else if before >= self.state.settings.max_swarms_per_connection {
            let reason = "too many topics on one connection";
            return Err(Fault::Limit(Refused::ConnectionSwarmLimit, reason));
        } else if connection.site_is_at_peer_limit(before) {
            let reason = "too many topics from your address";
            return Err(Fault::Limit(Refused::AddressSwarmLimit, reason));
        }
        let full = Fault::Limit(Refused::SwarmLimit, "tracker is full: too many topics");
        let subscribed = (self.state.topics()).subscribe(topic, connection.id(), connection);
        subscribed.map_err(|_| full)?;
        self.topics.insert(topic);
        connection.count_peers(before, before + 1);
        Ok(())
    }

    fn unsubscribe(&mut self, connection: &Connection, topic: Name) {
        if self.topics.remove(&topic) {
            self.state.topics().unsubscribe(topic, connection.id());
            connection.count_peers(self.topics.len() + 1, self.topics.len());
        }
    }

    /// Charges the deliveries to the rate limit, and sends the message here and to the other nodes.
    /// `text` is the client's whole message, which the other nodes decode again.
    fn publish(
        &mut self,
        connection: &Connection,
        publish: &Publish<'_>,
        text: &str,
        now_ms: u64,
    ) -> Result<(), Fault> {
        let (state, dialect) = (&self.state, self.dialect);
        let topic = dialect.name(&publish.topic);
        let subscribers = state.topics().subscribers(topic);
        let price = subscribers.len() as f32 * offer_price(text.len()) / DELIVERIES_PER_OFFER;
        if !self.throttle.may_relay(connection, now_ms, price) {
            return Err(TOO_FAST);
        }
        if let Some(node) = state.node() {
            // y-webrtc announces itself only once, so we keep its first message for nodes that miss
            // it. Trystero repeats its own announcement.
            if dialect == Dialect::YWebrtc {
                state.topics().greet(topic, connection.id(), text);
            }
            node.signal_all(Signal::Publish(dialect, text));
        }
        deliver(state, dialect, publish, &subscribers);
        Ok(())
    }
}

/// Delivers what a client of another node has published. Returns false if `text` is no such
/// message.
pub(crate) fn on_publish(state: &TrackerState, dialect: Dialect, text: &str) -> bool {
    let Ok(Request::Publish(publish)) = dialect.decode(text) else {
        return false;
    };
    let subscribers = state.topics().subscribers(dialect.name(&publish.topic));
    deliver(state, dialect, &publish, &subscribers);
    true
}

/// Sends each y-webrtc subscriber's first message, its *greeting*, to a node that has reconnected
/// to the cluster and may have missed it.
pub(crate) fn on_recall(state: &TrackerState, node: &Node, from: NodeId) {
    let greetings: Vec<Box<str>> = state.topics().greetings().map(Box::from).collect();
    for text in &greetings {
        node.signal(&[from], Signal::Publish(Dialect::YWebrtc, text));
    }
}

fn deliver(
    state: &TrackerState,
    dialect: Dialect,
    publish: &Publish<'_>,
    subscribers: &[Arc<Connection>],
) {
    if subscribers.is_empty() {
        return;
    }
    let metrics = &state.metrics;
    let sent = send_to_all(
        subscribers,
        &dialect.encode(publish, subscribers.len()),
        metrics,
    );
    metrics.signals_relayed.add(dialect.protocol(), sent);
    metrics
        .signals_dropped
        .add(SignalDropped::Gone, subscribers.len() - sent);
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::{Value, json};

    use super::*;

    fn delivered(dialect: Dialect, text: &str) -> Option<Value> {
        Some(serde_json::from_str(&dialect.relayed(text, 3)?).unwrap())
    }

    proptest! {
        #[test]
        fn any_topic_and_payload_arrive_unchanged(topic: String, data: String, space in "[ \t\r\n]{0,2}") {
            let mut sent = json!({"type": "publish", "topic": topic, "payload": [data, null]});
            let text = format!("{space}{sent}{space}");
            let relayed = json!({"topic": topic, "payload": sent["payload"]});
            prop_assert_eq!(delivered(Dialect::Trystero, &text), Some(relayed));
            sent["clients"] = json!(3);
            prop_assert_eq!(delivered(Dialect::YWebrtc, &text), Some(sent));
        }

        /// `delivered` panics if the output is not JSON.
        #[test]
        fn subscribers_get_json_or_nothing(rest in r#"([,:{}\[\]" \\1]|"payload"|"topic"|null){0,8}"#) {
            let text = format!(r#"{{"type":"publish","topic":"t"{rest}}}"#);
            for dialect in [Dialect::YWebrtc, Dialect::Trystero] {
                prop_assert!(delivered(dialect, &text).is_none_or(|message| message["topic"] == "t"));
            }
        }
    }
}
