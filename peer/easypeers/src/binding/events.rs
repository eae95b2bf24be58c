//! Produces the stream of *entries* that JavaScript reads: the peer's events, requests that
//! JavaScript must answer, and notices that shared documents have changed.
//!
//! It also converts events and other values of the library to JSON, with the fields that
//! `peer/js/easypeers.d.ts` describes.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value as Json, json};
use tokio::sync::mpsc;

use super::files::Transfers;
use super::small::small_value;
use super::value::{with_user, with_value};
use super::{Entry, Failure};
use crate::model::{PassToken, States};
use crate::{
    AppError, Easypeers, Event, Events, Member, Message, PeerInfo, Receipt, Received, RequestError,
    Stats, Status, Value,
};

/// The stream of entries for JavaScript: a peer's events, the messages of its channels, and the
/// requests for its handlers.
#[derive(Debug)]
pub struct Entries {
    events: Events,
    requests: mpsc::Receiver<Entry>,
    transfers: Transfers,
    /// Entries that have yet to be returned. One event can produce several, such as a batch of
    /// channel messages.
    ready: VecDeque<Entry>,
    /// The peer's shared documents, and the last revision of them that was reported to JavaScript.
    states: (Arc<States>, u64),
    /// While this is set, events are held back until the result of the login has been reported. The
    /// application gets its peer only then, and cannot add listeners earlier.
    is_logging_in: bool,
    /// The state of the login, in a room that requires passes (signed permissions from the
    /// application's backend).
    pass: Option<Arc<PassToken>>,
}

impl Entries {
    pub(super) fn new(
        peer: &Easypeers,
        events: Events,
        requests: mpsc::Receiver<Entry>,
        transfers: Transfers,
        pass: Option<Arc<PassToken>>,
        is_logging_in: bool,
    ) -> Self {
        Self {
            events,
            requests,
            transfers,
            is_logging_in,
            pass,
            ready: VecDeque::new(),
            states: (Arc::clone(peer.states()), 0),
        }
    }

    /// The next entry, or `None` when the peer has ended. This method is cancel safe.
    pub async fn next(&mut self) -> Option<Entry> {
        if let Some(pass) = self.pass.as_ref().filter(|_| self.is_logging_in) {
            // Requests must get through meanwhile, because the pass itself is fetched with one.
            let result = tokio::select! {
                biased;
                result = pass.logged_in() => result,
                entry = self.requests.recv() => return entry,
            };
            self.is_logging_in = false;
            return Some(Entry::new(
                "login",
                result.err().map(|error| error.to_string()),
            ));
        }
        while self.ready.is_empty() {
            let (states, told) = (&self.states.0, self.states.1);
            let changed = states.until(|documents| {
                Some(states.revision()).filter(|now| *now != told && documents.is_used)
            });
            tokio::select! {
                // Events come first, so that a request does not overtake the `join` event of its
                // sender.
                biased;
                event = self.events.next() => self.add(event?),
                Some(entry) = self.requests.recv() => return Some(entry),
                Some(version) = changed => {
                    self.states.1 = version;
                    return Some(Entry::new("states", version));
                }
            }
        }
        self.ready.pop_front()
    }

    /// Converts an event to entries, and appends them to `ready`.
    fn add(&mut self, event: Event) {
        let entry = match event {
            Event::Connect(peer) => Entry::new("connect", peer.to_string()),
            Event::Disconnect(peer) => Entry::new("disconnect", peer.to_string()),
            Event::Message(received) => message(received),
            Event::State(now) => {
                if let Some(warning) = self
                    .pass
                    .as_ref()
                    .and_then(|pass| pass.lock().warning.take())
                {
                    self.ready.push_back(Entry::new("warning", warning));
                }
                Entry::new("state", status(&now))
            }
            Event::Lagged(lost) => Entry::new("lagged", lost),
            Event::Join(who) => Entry::new("join", member(&who)),
            Event::Update(who) => Entry::new("update", member(&who)),
            Event::Leave(who) => Entry::new("leave", member(&who)),
            Event::Host(host) => Entry::new("host", host.to_string()),
            Event::Role { is_host } => Entry::new("role", json!({"isHost": is_host})),
            Event::File(offer) => self.transfers.on_offer(offer),
            Event::Channel(batch) => {
                for (at, message) in batch.messages.iter().enumerate() {
                    if let Some(entry) = small_value(&batch, at) {
                        self.ready.push_back(entry);
                        continue;
                    }
                    let mut entry = on_channel(&batch.name, message);
                    if let Some((_, id)) = batch.key {
                        entry.value["key"] = id.to_string().into();
                    }
                    self.ready.push_back(entry);
                }
                return;
            }
        };
        self.ready.push_back(entry);
    }
}

fn on_channel(name: &str, message: &Result<Received<Value>, AppError>) -> Entry {
    let message = match message {
        Ok(message) => message,
        Err(error) => {
            let error = json!({"code": error.code(), "message": error.to_string()});
            return Entry::new("channel", json!({"name": name, "error": error}));
        }
    };
    let mut fields =
        json!({"name": name, "from": message.from.to_string(), "direct": message.direct});
    if let Some(meta) = &message.meta {
        fields["meta"] = meta.as_str().into();
    }
    if message.late {
        fields["late"] = true.into();
    }
    if !message.can_write {
        fields["canWrite"] = false.into();
    }
    let fields = with_user(fields, message.user.as_ref());
    with_value("channel", fields, message.value.clone())
}

/// Converts a failed request. A `Failure` has no field for the handler's cause, so an error with a
/// cause is returned as a successful result, which `peer/js/requests.js` turns into an exception.
pub(super) fn failed_request(failed: RequestError) -> Result<Entry, Failure> {
    let failure = Failure::from(failed.error);
    if failed.cause.is_null() {
        return Err(failure);
    }
    let mut fields = Entry::from(failure).value;
    fields["cause"] = failed.cause;
    Ok(Entry::ok(fields))
}

pub(super) fn member(member: &Member) -> Json {
    let profile = Some(&member.profile).filter(|profile| !profile.is_null());
    let profile = profile.map_or_else(|| json!({}), Json::clone);
    let fields = json!({"address": member.address.to_string(), "name": member.name, "profile": profile, "canWrite": member.can_write});
    with_user(fields, member.user.as_ref())
}

fn message(message: Message) -> Entry {
    let mut fields = json!({
        "from": message.from.to_string(),
        "id": message.id.to_string(),
        "binary": message.data.as_text().is_none(),
        "direct": message.direct,
        "verified": message.verified,
        "hops": message.hops,
        "time": message.time_ms,
    });
    if message.late {
        fields["late"] = true.into();
    }
    Entry::new("message", with_user(fields, message.user.as_ref())).with(message.data)
}

pub(super) fn receipt(receipt: Receipt) -> Json {
    let result = receipt.as_str();
    match receipt {
        Receipt::Delivered { hops, rtt } => {
            json!({"result": result, "hops": hops, "rtt": milliseconds(rtt)})
        }
        _ => json!({"result": result}),
    }
}

pub(super) fn status(status: &Status) -> Json {
    json!({
        "state": status.state.as_str(),
        "reason": status.reason,
        "code": status.code,
        "links": status.links,
        "trackers": status.trackers,
    })
}

pub(super) fn neighbor(peer: &PeerInfo) -> Json {
    json!({
        "address": peer.address.to_string(),
        "up": milliseconds(peer.up),
        "rtt": peer.rtt.map(milliseconds),
        "offered": peer.offered,
        "compat": peer.compat,
        "browser": peer.browser,
        "relayed": peer.relayed,
        "transport": peer.transport.as_str(),
    })
}

pub(super) fn stats(stats: &Stats) -> Json {
    json!({
        "links": stats.links,
        "members": stats.members,
        "linksOpened": stats.links_opened,
        "connectionsCreated": stats.connections_created,
        "messagesSent": stats.messages_sent,
        "messagesReceived": stats.messages_received,
        "messagesForwarded": stats.messages_forwarded,
        "duplicates": stats.duplicates,
        "rejected": stats.rejected,
        "dropped": stats.dropped,
        "framesOverBudget": stats.frames_over_budget,
        "bytesSent": stats.bytes_sent,
        "bytesReceived": stats.bytes_received,
    })
}

pub(super) fn milliseconds(time: Duration) -> f64 {
    time.as_secs_f64() * 1000.0
}
