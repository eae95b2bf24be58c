//! Routes a PeerJS message to the connection that holds the receiver's id.
//!
//! If no local connection holds the id, the message is queued, and we ask the other nodes with a
//! `Seek` signal. The node that has the id replies with `Here`, and we forward the queued messages
//! to it. Locations are not cached, so they cannot go stale when a node fails. If the id is not
//! found in time, each sender gets one EXPIRE message.
//!
//! This file also handles the signals with which nodes vote on a client's *claim* to an id, and
//! derives the namespace of ids from a PeerJS key. A *signal* is a message between nodes.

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

/// How many bytes of one sender's messages may be queued. It is enough for video calls to a hundred
/// peers. Further messages expire at once.
const MAX_WAITING_BYTES: usize = 1024 * 1024;

/// A client's id, and the memory that its queued messages use.
#[derive(Debug)]
pub(super) struct Sender {
    pub(super) name: Name,
    /// The memory account that is charged for the queued messages, which may outlive the
    /// connection.
    account: Option<Arc<Account>>,
}

impl Sender {
    pub(super) fn new(name: Name) -> Self {
        let account = None;
        Self { name, account }
    }

    /// Sends `text` to an id, or queues it. `expiry` builds the EXPIRE message that the sender gets
    /// if delivery fails. It is `None` for the types LEAVE and EXPIRE, which fail silently.
    pub(super) fn post(
        &mut self,
        state: &TrackerState,
        connection: &Connection,
        to: Name,
        text: &str,
        expiry: Option<impl Fn() -> String>,
    ) {
        let keep = || {
            // A LEAVE or an EXPIRE is queued only to look for its receiver on other nodes.
            if expiry.is_none() && state.node().is_none() {
                return None;
            }
            let account = self
                .account
                .get_or_insert_with(|| Arc::new(connection.new_account()));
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

/// The name of the namespace for a PeerJS key. It is the key itself. If keys are access tokens, it
/// is empty, because clients with different tokens must reach each other.
pub(super) fn room<'a>(state: &TrackerState, key: &'a str) -> &'a str {
    // A client without a token is refused exactly if the tracker requires tokens.
    let has_tokens = state.access().grant(None).is_err();
    if has_tokens { "" } else { key }
}

/// The hash of [`room`], which is mixed into the names of all ids in that namespace.
pub(crate) fn realm(state: &TrackerState, key: &str) -> Name {
    Name::new(b"peerjs", room(state, key))
}

/// The ids that clients of this node hold in one namespace.
pub(crate) fn ids(state: &TrackerState, realm: Name) -> Vec<String> {
    let owned = |(name, id): (Name, &str)| (name, id.to_owned());
    let all: Vec<_> = state.directory().ids().map(owned).collect();
    let ids = all.into_iter();
    ids.filter_map(|(name, id)| (name == Name::new(&realm.0, &id)).then_some(id))
        .collect()
}

/// Delivers the queued messages to the new holder of an id, and asks the other nodes for the
/// messages that they have queued for that id.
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

/// Closes the old connection of a client that has reconnected with the same id and token.
pub(super) fn replace(state: &TrackerState, earlier: &Connection) {
    state.metrics.peer_ids_taken_over.inc();
    earlier.request_close(ClosedBy::PeerId);
}

/// Sends EXPIRE to the senders of queued messages that have timed out. Runs until it is dropped.
pub(crate) async fn expire(state: Arc<TrackerState>) {
    loop {
        let now_ms = state.clock.now_ms();
        let (expired, next_ms) = state.directory().expire(now_ms);
        for messages in expired {
            state
                .metrics
                .signals_dropped
                .add(SignalDropped::NoReceiver, messages.len());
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

/// Votes on whether a client of another node may have an id.
pub(crate) fn on_claim(state: &TrackerState, node: &Node, from: NodeId, id: Name, token: Name) {
    // If both nodes have an undecided claim to the id, the node with the lower id wins.
    let verdict = state.directory().judge(id, token, from < node.id);
    match &verdict {
        Verdict::Replaces(earlier) => replace(state, earlier),
        Verdict::Overtakes(claimant) => claimant.wake_owner(),
        Verdict::Free | Verdict::Taken => {}
    }
    let is_free = verdict != Verdict::Taken;
    node.signal(&[from], Signal::Vote { id, token, is_free });
}

/// Counts another node's vote, and wakes the claiming connection if that decides its claim.
pub(crate) fn on_vote(state: &TrackerState, id: Name, token: Name, is_free: bool) {
    let claimant = state.directory().vote(id, token, is_free);
    if let Some(claimant) = claimant {
        claimant.wake_owner();
    }
}

/// Handles another node's search for an id: replies with `Here` if a local client holds the id.
pub(crate) fn on_seek(state: &TrackerState, node: &Node, from: NodeId, id: Name) {
    let holder = state.directory().holder(id);
    if holder.is_some() {
        node.signal(&[from], Signal::Here(id));
    }
}

/// Forwards the queued messages for an id to the node that has reported its holder.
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
