//! The protocol of PeerJS's server. A client claims an id, and then sends messages to other ids.
//! Source: npm peer 1.0 and peerjs 1.5.
//!
//! ```text
//! /peerjs?key=KEY&id=ID&token=TOKEN        gets OPEN, ID-TAKEN or ERROR
//! {"type":"OFFER","dst":ID,"payload":...}  is forwarded to ID, with "src" added
//! {"type":"HEARTBEAT"}                     is ignored, because all connections are pinged
//! ```
//!
//! ANSWER, CANDIDATE, LEAVE and EXPIRE are forwarded like OFFER.
//!
//! PeerJS's names differ from ours:
//!
//! - `token` is a random secret of the client. A client that reconnects with the same `token` gets
//!   its id back.
//! - `key` is PeerJS's API key. If the tracker requires access tokens, the client puts its access
//!   token here, and all clients share one namespace of ids. Otherwise each key has its own
//!   namespace.
//!
//! In a cluster, the other nodes vote on each claim, so that two nodes do not grant the same id.
//! The module `exchange` finds the receiver of a message, or queues the message until the receiver
//! appears.

pub(crate) mod exchange;

use std::borrow::Cow;
use std::mem;
use std::ops::ControlFlow;
use std::pin::Pin;
use std::sync::Arc;
use std::task::Context;
use std::time::Duration;

use serde::Deserialize;
use serde_json::value::RawValue;
use tokio::time::{Sleep, sleep};

use self::exchange::Sender;
use super::json::{self, Fault};
use crate::cluster::signal::Signal;
use crate::core::directory::{Holder, Verdict};
use crate::core::name::{Label, Name};
use crate::session::connection::Connection;
use crate::session::driver::Handler;
use crate::session::state::TrackerState;
use crate::session::throttle::Throttle;
use crate::telemetry::metrics::{ClosedBy, MessageKind, Refused};
use crate::ws::{Close, CloseCode, Message};

/// The longest id that we accept. The ids that the tracker generates have 36 bytes.
const MAX_ID_BYTES: usize = 256;

/// How long a claim waits for the votes of other nodes. A missing vote counts as consent.
const VOTE_TIMEOUT: Duration = Duration::from_secs(2);

/// The most messages that are queued for a client while its claim waits for votes.
const MAX_EARLY_MESSAGES: usize = 256;

/// The query parameters of a PeerJS client's WebSocket URL.
#[derive(Debug, Default)]
pub(crate) struct Login {
    pub(crate) key: String,
    id: String,
    token: String,
}

impl Login {
    /// Parses the query. Returns `None` if it has neither a key nor an id, and so is not from
    /// PeerJS.
    pub(super) fn of(query: &str) -> Option<Self> {
        let mut login = Self::default();
        for (name, value) in url::form_urlencoded::parse(query.as_bytes()) {
            match &*name {
                "key" => login.key = value.into(),
                "id" => login.id = value.into(),
                "token" => login.token = value.into(),
                _ => {}
            }
        }
        (!login.key.is_empty() || !login.id.is_empty()).then_some(login)
    }
}

#[derive(Deserialize)]
struct Fields<'a> {
    #[serde(borrow)]
    r#type: Cow<'a, str>,
    #[serde(borrow)]
    dst: Option<&'a RawValue>,
    #[serde(borrow, default, deserialize_with = "json::present")]
    payload: Option<&'a RawValue>,
}

/// The session of one PeerJS client.
#[derive(Debug)]
pub(super) struct Session {
    state: Arc<TrackerState>,
    throttle: Throttle,
    /// The namespace of the client's id, and of the ids that it can send to.
    realm: Name,
    /// The client's id as a JSON string.
    src: Box<str>,
    sender: Sender,
    phase: Phase,
}

/// How far the client has got with claiming its id.
#[derive(Debug)]
enum Phase {
    /// The id has not been claimed yet.
    New(Login),
    /// The claim waits for the votes of the other nodes.
    Claiming {
        timeout: Pin<Box<Sleep>>,
        /// Messages that wait until the client has its id.
        early: Vec<Box<str>>,
    },
    /// The client has its id, and was sent OPEN.
    Open,
    /// The connection is being closed, and further messages are ignored.
    Refused,
}

impl Handler for Session {
    fn on_message(
        &mut self,
        connection: &Arc<Connection>,
        message: Message<'_>,
    ) -> ControlFlow<Close> {
        // The first message may arrive together with the request.
        self.begin(connection);
        let now_ms = self.state.clock.now_ms();
        let text = json::admit(&mut self.throttle, connection, now_ms, message);
        match text.and_then(|text| self.take(connection, text)) {
            Ok(flow) => flow,
            Err(fault) => ControlFlow::Break(self.fail(connection, fault)),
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

    fn poll(&mut self, connection: &Arc<Connection>, cx: &mut Context<'_>) {
        self.begin(connection);
        let Phase::Claiming { timeout, .. } = &mut self.phase else {
            return;
        };
        if timeout.as_mut().poll(cx).is_ready() {
            self.state
                .directory()
                .end_vote(self.sender.name, connection);
        }
        let missing = (self.state.directory()).votes_missing(self.sender.name, connection);
        // `None` means that the claim has lost, and `Some(0)` that it needs no more votes.
        match missing {
            None => self.refuse_id(connection),
            Some(0) => self.open(connection),
            Some(_) => {}
        }
    }

    fn on_end(&mut self, connection: &Arc<Connection>) {
        self.state.directory().release(self.sender.name, connection);
    }
}

impl Session {
    pub(super) fn new(state: Arc<TrackerState>, login: Login) -> Self {
        let realm = exchange::realm(&state, &login.key);
        Self {
            throttle: Throttle::new(&state),
            state,
            realm,
            src: json::quoted(&login.id).into(),
            sender: Sender::new(Name::new(&realm.0, &login.id)),
            phase: Phase::New(login),
        }
    }

    /// Claims the client's id on the first call, and does nothing on later ones.
    fn begin(&mut self, connection: &Arc<Connection>) {
        let Phase::New(login) = &mut self.phase else {
            return;
        };
        let Login { key, id, token } = mem::take(login);
        if key.is_empty() || id.is_empty() || token.is_empty() {
            let fault = Fault::Malformed("No id, token, or key supplied to websocket server");
            return self.dismiss(connection, fault);
        } else if id.len() > MAX_ID_BYTES {
            return self.dismiss(connection, Fault::Malformed("an id may have 256 bytes"));
        }
        let name = self.sender.name;
        let token = Name::new(&name.0, &token);
        let node = self.state.node().filter(|node| node.is_up());
        let voters = node.map_or_else(Vec::new, |node| node.listeners());
        let mut holder = Holder::new(Arc::clone(connection), &id, token);
        let has_admin = self.state.settings.admin_listen.is_some();
        holder.room = has_admin.then(|| Label::new(exchange::room(&self.state, &key)));
        let verdict = self.state.directory().claim(name, holder, voters.len());
        match verdict {
            Verdict::Taken => return self.refuse_id(connection),
            Verdict::Replaces(earlier) => exchange::replace(&self.state, &earlier),
            Verdict::Free | Verdict::Overtakes(_) => {}
        }
        let Some(node) = node.filter(|_| !voters.is_empty()) else {
            return self.open(connection);
        };
        node.signal(&voters, Signal::Claim { id: name, token });
        self.phase = Phase::Claiming {
            timeout: Box::pin(sleep(VOTE_TIMEOUT)),
            early: Vec::new(),
        };
    }

    /// Confirms the id to the client, and handles the messages that were queued during the claim.
    fn open(&mut self, connection: &Arc<Connection>) {
        self.state.send_text(connection, r#"{"type":"OPEN"}"#);
        exchange::open(&self.state, self.sender.name, connection);
        let Phase::Claiming { early, .. } = mem::replace(&mut self.phase, Phase::Open) else {
            return;
        };
        for text in early {
            connection.resize(text.len(), 0);
            match self.take(connection, &text) {
                Ok(ControlFlow::Continue(())) => {}
                Ok(ControlFlow::Break(_)) => return connection.request_close(ClosedBy::Client),
                Err(fault) => return self.dismiss(connection, fault),
            }
        }
    }

    fn refuse_id(&mut self, connection: &Connection) {
        self.phase = Phase::Refused;
        self.state
            .on_refused_message(connection, Refused::PeerIdInUse, "ID is taken");
        let taken = r#"{"type":"ID-TAKEN","payload":{"msg":"ID is taken"}}"#;
        self.state.send_text(connection, taken);
        connection.request_close(ClosedBy::PeerId);
    }

    /// Sends an ERROR message, and returns the Close frame's code and reason.
    fn fail(&mut self, connection: &Connection, fault: Fault) -> Close {
        self.phase = Phase::Refused;
        let close = fault.report(&self.state, connection);
        let reason = json::quoted(&close.reason);
        let error = format!(r#"{{"type":"ERROR","payload":{{"msg":{reason}}}}}"#);
        self.state.send_text(connection, &error);
        close
    }

    /// Sends an ERROR and requests the close. This is for use outside of a message, where a handler
    /// cannot return a `Close`.
    fn dismiss(&mut self, connection: &Connection, fault: Fault) {
        self.fail(connection, fault);
        connection.request_close(ClosedBy::Protocol);
    }

    /// Handles a message, or queues it while the claim waits for votes.
    fn take(&mut self, connection: &Connection, text: &str) -> Result<ControlFlow<Close>, Fault> {
        match &mut self.phase {
            Phase::Open => return self.handle(connection, text),
            Phase::Claiming { early, .. } if early.len() < MAX_EARLY_MESSAGES => {
                connection.resize(0, text.len());
                early.push(text.into());
            }
            Phase::Claiming { .. } => {
                let reason = "too many messages before OPEN";
                return Err(Fault::Limit(Refused::ClaimLimit, reason));
            }
            Phase::New(_) | Phase::Refused => {}
        }
        Ok(ControlFlow::Continue(()))
    }

    /// Forwards a message to its `dst`. A LEAVE without `dst` closes the connection, and all other
    /// messages, such as HEARTBEAT, are ignored.
    fn handle(&mut self, connection: &Connection, text: &str) -> Result<ControlFlow<Close>, Fault> {
        let Fields {
            r#type: kind,
            dst,
            payload,
        } = json::object(text)?;
        let needs_receiver = matches!(&*kind, "OFFER" | "ANSWER" | "CANDIDATE");
        if kind == "LEAVE" && dst.is_none() {
            return Ok(ControlFlow::Break(Close::new(CloseCode::Normal, "")));
        } else if let Some(dst) = dst
            && (needs_receiver || matches!(&*kind, "LEAVE" | "EXPIRE"))
        {
            // `peer.connect(7)` sends a `dst` that is not a string. We map it to a name that no
            // client can hold, so the sender gets an EXPIRE.
            let to = match json::string(dst) {
                Some(id) => Name::new(&self.realm.0, &id),
                None => Name::new(b"no id", dst.get()),
            };
            let (src, dst) = (&self.src, dst.get());
            let (comma, payload) = payload.map_or(("", ""), |json| (r#","payload":"#, json.get()));
            let text = format!(r#"{{"type":"{kind}","src":{src},"dst":{dst}{comma}{payload}}}"#);
            let expiry = || format!(r#"{{"type":"EXPIRE","src":{dst},"dst":{src}}}"#);
            let expiry = needs_receiver.then_some(expiry);
            self.sender.post(&self.state, connection, to, &text, expiry);
        }
        self.state
            .metrics
            .messages_received
            .inc(MessageKind::Signal);
        Ok(ControlFlow::Continue(()))
    }
}
