//! Tracks our requests until they are answered, and incoming requests while their handlers run.
//!
//! A request is a direct message, which is delivered once, so its handler runs at most once. A
//! request can be addressed to the room's *host*, whichever member that is, and is then marked in
//! its `meta` field. A member that is not the host refuses such a request without running it, and
//! the sender retries until its timeout. While the room has no host, the request stays with the
//! sender.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use easypeers_proto::PeerId;
use easypeers_proto::wire::item::{Item, ItemKind};

use super::interface::{Answer, Call, Encoded, Failure, Output};
use crate::map::Map;
use crate::time::{Mono, ms};

/// The limit on our unanswered requests, and separately on the handlers that run at once.
pub const MAX_REQUESTS: usize = 1024;

/// The `meta` of a request that only the host may run.
const HOST_ONLY_META: &str = "\"host\"";

/// Whether only the host may run this request.
#[must_use]
pub fn is_for_host(request: &Item<'_>) -> bool {
    request.meta == HOST_ONLY_META
}

/// The delay before we retry a member that answered [`Refusal::NotHost`]. It doubles with each
/// refusal.
const FIRST_RETRY_DELAY: Duration = Duration::from_millis(25);
const MAX_RETRY_DELAY: Duration = Duration::from_millis(400);

/// Why a request failed, as encoded in the `number` of a failure item. An unknown number means
/// `Failed`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Refusal {
    Failed,
    NoHandler,
    /// Too many handlers are running, or one is already running for this request id.
    TooMany,
    BadValue,
    NotHost,
}

impl Refusal {
    #[must_use]
    pub const fn of(failure: &Item<'_>) -> Self {
        match failure.number {
            1 => Self::NoHandler,
            2 => Self::TooMany,
            3 => Self::BadValue,
            4 => Self::NotHost,
            _ => Self::Failed,
        }
    }

    /// The item that refuses the request with this name and id.
    #[must_use]
    pub fn item(self, name: &str, id: u64) -> Item<'_> {
        let mut item = Item::new(ItemKind::Failure, name);
        item.id = id;
        item.number = self as u64;
        item
    }
}

type Outputs = VecDeque<Output>;

#[derive(Debug)]
struct PendingRequest {
    /// `None` while the request waits for a host.
    to: Option<PeerId>,
    stream: u32,
    deadline: Mono,
    call: Call,
    /// For a request to the host: its encoded item, which a retry needs, and the next retry delay.
    for_host: Option<(Arc<[u8]>, Duration)>,
}

#[derive(Debug, Default)]
pub(super) struct Requests {
    waiting: Map<u64, PendingRequest>,
    /// No request times out before this.
    due: Option<Mono>,
    /// Whether any request waits for a host.
    has_unsent: bool,
    /// The member that last answered [`Refusal::NotHost`], and when we may retry it.
    refused: Option<(PeerId, Mono)>,
    /// The running handlers by sender and request id. The value says whether the request was meant
    /// for the host.
    running: Map<(PeerId, u64), bool>,
    /// Streams on which a request or an answer has arrived in this turn.
    active_streams: Vec<u32>,
}

impl Requests {
    /// Registers an outgoing request. `to` is `None` for a request to the host.
    pub(super) fn add(
        &mut self,
        (to, id): (Option<PeerId>, u64),
        message: &Encoded,
        deadline: Mono,
        call: Call,
    ) -> Result<(), Failure> {
        if self.waiting.len() >= MAX_REQUESTS {
            return Err(Failure::TooManyRequests);
        }
        self.due = Some(self.due.map_or(deadline, |due| due.min(deadline)));
        let waiting = PendingRequest {
            to,
            stream: message.stream,
            deadline,
            call,
            for_host: to
                .is_none()
                .then(|| (Arc::clone(&message.item), FIRST_RETRY_DELAY)),
        };
        self.has_unsent |= to.is_none();
        self.waiting.insert(id, waiting);
        Ok(())
    }

    /// Returns the requests to send to the host now, in the order of their ids, and marks them as
    /// sent. It returns none while there is no host, or while we wait to retry a member that has
    /// refused.
    pub(super) fn take_for_host(
        &mut self,
        now: Mono,
        host: Option<PeerId>,
    ) -> Vec<(PeerId, u64, Encoded)> {
        self.refused
            .take_if(|(by, until)| Some(*by) != host || *until <= now);
        let mut requests = Vec::new();
        let Some(host) = host.filter(|_| self.has_unsent && self.refused.is_none()) else {
            return requests;
        };
        self.has_unsent = false;
        for (id, waiting) in self.waiting.iter_mut() {
            if let (None, Some((bytes, _))) = (waiting.to, &waiting.for_host)
                && let Some(Ok(mut item)) = Item::decode_all(bytes).next()
            {
                item.meta = HOST_ONLY_META;
                // The receiver gets only the time that is left of the request's timeout.
                item.number = ms(waiting.deadline.saturating_sub(now));
                requests.push((host, *id, Encoded::new(&item)));
                waiting.to = Some(host);
            }
        }
        requests
    }

    pub(super) fn is_running_for_host(&self) -> bool {
        self.running.values().any(|is_for_host| *is_for_host)
    }

    pub(super) fn finish(&mut self, id: u64, result: Result<Answer, Failure>, out: &mut Outputs) {
        let waiting = self.waiting.remove(&id);
        out.extend(waiting.map(|request| Output::Answer(request.call, result)));
    }

    /// Fails a request that could not be delivered. Its receiver may have left just as the link to
    /// it came up.
    pub(super) fn on_unreachable(
        &mut self,
        id: u64,
        has_left: impl Fn(PeerId) -> bool,
        out: &mut Outputs,
    ) {
        let failure =
            match (self.waiting.get(&id).and_then(|request| request.to)).is_some_and(has_left) {
                true => Failure::Left,
                false => Failure::Unreachable,
            };
        self.finish(id, Err(failure), out);
    }

    fn fail_matching(
        &mut self,
        matches: &dyn Fn(&PendingRequest) -> bool,
        why: &Failure,
        out: &mut Outputs,
    ) {
        self.waiting.retain(|_, request| {
            let fails = matches(request);
            out.extend(fails.then(|| Output::Answer(request.call, Err(why.clone()))));
            !fails
        });
    }

    /// Fails a request as cancelled. If it was already sent, this returns its receiver and the item
    /// that cancels it there.
    pub(super) fn cancel(&mut self, id: u64, out: &mut Outputs) -> Option<(PeerId, Encoded)> {
        let PendingRequest { to, stream, .. } = *self.waiting.get(&id)?;
        self.finish(id, Err(Failure::Cancelled), out);
        let mut item = Item::new(ItemKind::Cancel, "");
        item.id = id;
        // The cancellation uses the request's stream, so it cannot overtake the request.
        let item = item.encode().into();
        Some((to?, Encoded { stream, item }))
    }

    pub(super) fn deadline(&self) -> Option<Mono> {
        let retry = self.refused.map(|(_, until)| until);
        self.due.into_iter().chain(retry).min()
    }

    /// Fails the requests whose time is up: with `NoHost` if they still wait for a host, and
    /// otherwise with `Timeout`.
    pub(super) fn expire(&mut self, now: Mono, out: &mut Outputs) {
        if self.due.is_some_and(|due| due <= now) {
            let is_unsent =
                |request: &PendingRequest| request.deadline <= now && request.to.is_none();
            self.fail_matching(&is_unsent, &Failure::NoHost, out);
            self.fail_matching(&|request| request.deadline <= now, &Failure::Timeout, out);
            self.due = self.waiting.values().map(|request| request.deadline).min();
        }
    }

    /// Fails the requests that still wait for a host, because this peer is leaving.
    pub(super) fn give_up(&mut self, out: &mut Outputs) {
        self.fail_matching(&|request| request.to.is_none(), &Failure::NoHost, out);
    }

    /// Fails our requests to a member that has left or is blocked, and stops the handlers of its
    /// requests.
    pub(super) fn on_left(&mut self, member: PeerId, out: &mut Outputs) {
        self.fail_matching(&|request| request.to == Some(member), &Failure::Left, out);
        self.running.retain(|(from, id), _| {
            out.extend((*from == member).then_some(Output::StopHandler(member, *id)));
            *from != member
        });
    }

    /// Handles a request, response, failure or cancellation. Returns the refusal to send back, if
    /// there is one.
    ///
    /// `is_host` says whether this peer currently runs the requests that are meant for the host.
    pub(super) fn on_item(
        &mut self,
        now: Mono,
        from: PeerId,
        item: &Item<'_>,
        is_host: bool,
        out: &mut Outputs,
    ) -> Option<Encoded> {
        let key = (from, item.id);
        match item.kind {
            ItemKind::Request => {
                if self.running.len() >= MAX_REQUESTS || self.running.contains_key(&key) {
                    return Some(Encoded::new(&Refusal::TooMany.item(item.name, item.id)));
                }
                let is_for_host = is_for_host(item);
                if is_for_host && !is_host {
                    return Some(Encoded::new(&Refusal::NotHost.item(item.name, item.id)));
                }
                self.running.insert(key, is_for_host);
                out.push_back(Output::Request(from, item.encode()));
            }
            ItemKind::Response | ItemKind::Failure => self.on_answer(now, from, item, out),
            ItemKind::Cancel if self.running.remove(&key).is_some() => {
                out.push_back(Output::StopHandler(from, item.id));
            }
            _ => {}
        }
        None
    }

    /// Completes a request with its response or failure, which must come from the request's
    /// receiver. A request to the host that was refused with `NotHost` is scheduled for a retry
    /// instead.
    fn on_answer(&mut self, now: Mono, from: PeerId, item: &Item<'_>, out: &mut Outputs) {
        let Some(waiting) =
            (self.waiting.get_mut(&item.id)).filter(|request| request.to == Some(from))
        else {
            return;
        };
        let is_refused = item.kind == ItemKind::Failure && Refusal::of(item) == Refusal::NotHost;
        match &mut waiting.for_host {
            Some((_, pause)) if is_refused => {
                waiting.to = None;
                self.has_unsent = true;
                self.refused = Some((from, now + *pause));
                *pause = pause.saturating_mul(2).min(MAX_RETRY_DELAY);
            }
            _ => self.finish(item.id, Ok(Answer::Response(from, item.encode())), out),
        }
    }

    /// Notes that a handler has ended. Returns whether its answer is still wanted.
    pub(super) fn on_handled(&mut self, from: PeerId, id: u64) -> bool {
        self.running.remove(&(from, id)).is_some()
    }

    /// Notes the stream of an incoming message that begins with a request or a response. Its
    /// delivery receipt can then be held, to share a packet with our next message.
    pub(super) fn note_arrival(&mut self, stream: u32, items: &[u8]) {
        let kinds = [ItemKind::Request, ItemKind::Response].map(|kind| kind as u8);
        if items.first().is_some_and(|kind| kinds.contains(kind)) {
            self.active_streams.push(stream);
        }
    }

    pub(super) fn is_stream_active(&self, stream: u32) -> bool {
        self.active_streams.contains(&stream)
    }

    pub(super) fn end_turn(&mut self) {
        self.active_streams.clear();
    }
}
