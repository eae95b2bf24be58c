//! The way of a PeerJS message to the connection that holds its id.
//!
//! A message for an id that is not here waits, and the other nodes are asked for that id. The one that has
//! it gets the messages. Nothing is remembered about other nodes, so nothing goes stale when one fails. If
//! the id turns up nowhere in time, each sender gets one EXPIRE.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use easypeers_proto::cluster::NodeId;
use serde::de::IgnoredAny;
use tokio::time::sleep;

use crate::cluster::signal::Signal;
use crate::cluster::state::Node;
use crate::core::budget::Account;
use crate::core::directory::{Posted, Verdict};
use crate::core::name::Name;
use crate::core::waiting::Waiting;
use crate::session::connection::Connection;
use crate::session::state::TrackerState;
use crate::settings::Protocol;
use crate::telemetry::metrics::{ClosedBy, SignalDropped};

/// Bytes of one sender's messages that may wait: calls with video to a hundred peers. Beyond that, it gets
/// its EXPIRE at once.
const MAX_WAITING_BYTES: usize = 1024 * 1024;

/// A client as the sender of messages.
#[derive(Debug)]
pub(super) struct Sender {
    pub(super) name: Name,
    /// For its waiting messages, which may outlast the connection.
    account: Option<Arc<Account>>,
}

impl Sender {
    pub(super) fn new(name: Name) -> Self {
        let account = None;
        Self { name, account }
    }

    /// Sends `text` to an id. `expiry` makes the sender's EXPIRE, if this type of message has one.
    pub(super) fn post(
        &mut self,
        state: &TrackerState,
        connection: &Connection,
        to: Name,
        text: &str,
        expiry: Option<impl Fn() -> String>,
    ) {
        let keep = || {
            // Such a message only waits for another node to reply.
            if expiry.is_none() && state.node().is_none() {
                return None;
            }
            let account = (self.account).get_or_insert_with(|| Arc::new(connection.new_account()));
            let waiting = Waiting {
                text: text.into(),
                from: self.name,
                expiry: expiry.as_ref().map(|expiry| expiry()),
                account: Arc::clone(account),
            };
            let fits = account.resize(0, waiting.size()) && account.held() <= MAX_WAITING_BYTES;
            fits.then_some(waiting)
        };
        let posted = state.directory().post(to, state.clock.now_ms(), keep);
        match (posted, expiry) {
            (Posted::To(receiver), _) => deliver(state, &receiver, text),
            (Posted::Waits { is_first }, _) => {
                if let Some(node) = state.node().filter(|_| is_first) {
                    node.signal_all(Signal::Seek(to));
                }
            }
            (Posted::Dropped, Some(expiry)) => {
                state.metrics.signals_dropped.inc(SignalDropped::Queue);
                state.send_text(connection, &expiry());
            }
            (Posted::Dropped, None) => state.metrics.signals_dropped.inc(SignalDropped::NoReceiver),
        }
    }
}

fn deliver(state: &TrackerState, receiver: &Connection, text: &str) {
    match state.send_text(receiver, text) {
        true => state.metrics.signals_relayed.inc(Protocol::PeerJs),
        false => state.metrics.signals_dropped.inc(SignalDropped::Gone),
    }
}

/// What clients that can reach each other have in common. Where keys are access tokens, all can.
pub(super) fn room<'a>(state: &TrackerState, key: &'a str) -> &'a str {
    let has_tokens = state.access().grant(None).is_err();
    if has_tokens { "" } else { key }
}

/// The scope of the ids that go with a key.
pub(crate) fn realm(state: &TrackerState, key: &str) -> Name {
    Name::new(b"peerjs", room(state, key))
}

/// The ids of a realm on this node.
pub(crate) fn ids(state: &TrackerState, realm: Name) -> Vec<String> {
    let owned = |(name, id): (Name, &str)| (name, id.to_owned());
    let all: Vec<_> = state.directory().ids().map(owned).collect();
    let ids = all.into_iter();
    ids.filter_map(|(name, id)| (name == Name::new(&realm.0, &id)).then_some(id))
        .collect()
}

/// Hands a new holder the messages that wait for it, here and on other nodes.
pub(super) fn open(state: &TrackerState, name: Name, connection: &Arc<Connection>) {
    loop {
        let messages = state.directory().open(name, connection);
        if messages.is_empty() {
            break;
        }
        for message in &messages {
            deliver(state, connection, &message.text);
        }
    }
    if let Some(node) = state.node() {
        node.signal_all(Signal::Here(name));
    }
}

/// Closes the earlier connection of a client that has returned.
pub(super) fn replace(state: &TrackerState, earlier: &Connection) {
    state.metrics.peer_ids_taken_over.inc();
    earlier.request_close(ClosedBy::PeerId);
}

/// Tells senders of the messages that found no receiver. Runs until it is dropped.
pub(crate) async fn expire(state: Arc<TrackerState>) {
    loop {
        let now_ms = state.clock.now_ms();
        let (expired, next_ms) = state.directory().expire(now_ms);
        for messages in expired {
            (state.metrics.signals_dropped).add(SignalDropped::NoReceiver, messages.len());
            let mut told = HashSet::new();
            for message in &messages {
                let Some(expiry) = &message.expiry else {
                    continue;
                };
                let sender = state.directory().holder(message.from);
                if let Some(sender) = sender.filter(|_| told.insert(message.from)) {
                    state.send_text(&sender, expiry);
                }
            }
        }
        sleep(Duration::from_millis(next_ms - now_ms)).await;
    }
}

/// Votes on another node's claim.
pub(crate) fn on_claim(state: &TrackerState, node: &Node, from: NodeId, id: Name, token: Name) {
    let verdict = state.directory().judge(id, token, from < node.id);
    match &verdict {
        Verdict::Replaces(earlier) => replace(state, earlier),
        Verdict::Overtakes(claimant) => claimant.wake_owner(),
        Verdict::Free | Verdict::Taken => {}
    }
    let is_free = verdict != Verdict::Taken;
    node.signal(&[from], Signal::Vote { id, token, is_free });
}

pub(crate) fn on_vote(state: &TrackerState, id: Name, token: Name, is_free: bool) {
    let claimant = state.directory().vote(id, token, is_free);
    if let Some(claimant) = claimant {
        claimant.wake_owner();
    }
}

pub(crate) fn on_seek(state: &TrackerState, node: &Node, from: NodeId, id: Name) {
    let holder = state.directory().holder(id);
    if holder.is_some() {
        node.signal(&[from], Signal::Here(id));
    }
}

pub(crate) fn on_here(state: &TrackerState, node: &Node, from: NodeId, id: Name) {
    let messages = state.directory().take_waiting(id);
    for message in &messages {
        node.signal(&[from], Signal::Message(id, &message.text));
    }
}

/// Delivers a message from another node. Returns false if `text` is not JSON.
pub(crate) fn on_message(state: &TrackerState, id: Name, text: &str) -> bool {
    if serde_json::from_str::<IgnoredAny>(text).is_err() {
        return false;
    }
    let receiver = state.directory().holder(id);
    match receiver {
        Some(receiver) => deliver(state, &receiver, text),
        None => state.metrics.signals_dropped.inc(SignalDropped::Gone),
    }
    true
}
