//! A client of PeerJS: it claims an id, and then sends messages to other ids. Source: npm peer 1.0 and
//! peerjs 1.5.
//!
//! ```text
//! /peerjs?key=KEY&id=ID&token=TOKEN        gets OPEN, ID-TAKEN or ERROR
//! {"type":"OFFER","dst":ID,"payload":...}  and ANSWER, CANDIDATE, LEAVE, EXPIRE: reach ID, with "src" added
//! {"type":"HEARTBEAT"}                     needs nothing, because all connections are pinged
//! ```
//!
//! The token proves who had an id before. Our access token is the key. Without access tokens, each key has
//! ids of its own.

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

/// Bytes of an id. Those that we make have 36.
const MAX_ID_BYTES: usize = 256;

/// How long a claim waits for the votes of other nodes. A node that does not vote has no say.
const VOTE_TIMEOUT: Duration = Duration::from_secs(2);

/// Most messages that a client may send during that time.
const MAX_EARLY_MESSAGES: usize = 256;

/// The query of a request for a WebSocket.
#[derive(Debug, Default)]
pub(crate) struct Login {
    pub(crate) key: String,
    id: String,
    token: String,
}

impl Login {
    /// `None` if the query is not of PeerJS at all.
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
    /// The scope of its ids.
    realm: Name,
    /// The client's id as a JSON string.
    src: Box<str>,
    sender: Sender,
    phase: Phase,
}

#[derive(Debug)]
enum Phase {
    New(Login),
    Claiming {
        timeout: Pin<Box<Sleep>>,
        /// Messages that wait until the client has its id.
        early: Vec<Box<str>>,
    },
    Open,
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

    /// Claims the id, unless that is done.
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
        (self.state).on_refused_message(connection, Refused::PeerIdInUse, "ID is taken");
        let taken = r#"{"type":"ID-TAKEN","payload":{"msg":"ID is taken"}}"#;
        self.state.send_text(connection, taken);
        connection.request_close(ClosedBy::PeerId);
    }

    /// Sends an ERROR, and returns how to close.
    fn fail(&mut self, connection: &Connection, fault: Fault) -> Close {
        self.phase = Phase::Refused;
        let close = fault.report(&self.state, connection);
        let reason = json::quoted(&close.reason);
        let error = format!(r#"{{"type":"ERROR","payload":{{"msg":{reason}}}}}"#);
        self.state.send_text(connection, &error);
        close
    }

    /// Sends an ERROR and requests the close. This is for use outside of a message, where a handler cannot
    /// return a `Close`.
    fn dismiss(&mut self, connection: &Connection, fault: Fault) {
        self.fail(connection, fault);
        connection.request_close(ClosedBy::Protocol);
    }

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
            // `peer.connect(7)` is for an id that nobody can have, so it expires.
            let to = match json::string(dst) {
                Some(id) => Name::new(&self.realm.0, &id),
                None => Name::new(b"no id", dst.get()),
            };
            let (src, dst) = (&self.src, dst.get());
            let (comma, payload) = payload.map_or(("", ""), |json| (r#","payload":"#, json.get()));
            let text = format!(r#"{{"type":"{kind}","src":{src},"dst":{dst}{comma}{payload}}}"#);
            let expiry = || format!(r#"{{"type":"EXPIRE","src":{dst},"dst":{src}}}"#);
            let expiry = needs_receiver.then_some(expiry);
            (self.sender).post(&self.state, connection, to, &text, expiry);
        }
        self.state
            .metrics
            .messages_received
            .inc(MessageKind::Signal);
        Ok(ControlFlow::Continue(()))
    }
}
