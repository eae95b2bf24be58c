//! Requests that wait for their answers, and requests that handlers work on.
//!
//! A request is a direct message, which is delivered once, so its handler runs at most once. A request for the host says so in
//! its `meta`. A member that is not the host refuses it without running it, and the sender tries again until its timeout. It also
//! waits while there is no host.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use easypeers_proto::PeerId;
use easypeers_proto::wire::item::{Item, ItemKind};

use super::interface::{Answer, Call, Encoded, Failure, Output};
use crate::map::Map;
use crate::time::{Mono, ms};

/// Requests that wait for their answers at once, and requests that handlers work on at once.
pub const MAX_REQUESTS: usize = 1024;

/// The `meta` of a request that only the host may run. Older releases ignore it.
const HOST_ONLY_META: &str = "\"host\"";

/// Whether only the host may run this request.
#[must_use]
pub fn is_for_host(request: &Item<'_>) -> bool {
    request.meta == HOST_ONLY_META
}

/// The first and the longest pause before a member that has refused such a request is asked again.
const FIRST_RETRY_DELAY: Duration = Duration::from_millis(25);
const MAX_RETRY_DELAY: Duration = Duration::from_millis(400);

/// The reasons of a failure on the wire. Any other counts as the first.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Refusal {
    Failed,
    NoHandler,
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
        (item.id, item.number) = (id, self as u64);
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
    /// The item of a request for the host, and the pause after its next refusal.
    for_host: Option<(Arc<[u8]>, Duration)>,
}

#[derive(Debug, Default)]
pub(super) struct Requests {
    waiting: Map<u64, PendingRequest>,
    /// No request times out before this.
    due: Option<Mono>,
    /// Whether any request waits for a host.
    has_unsent: bool,
    /// The member that has last refused to be the host, and when it is asked again.
    refused: Option<(PeerId, Mono)>,
    /// Requests that handlers work on, and whether each was meant for the host.
    running: Map<(PeerId, u64), bool>,
    /// Streams on which a request or an answer has arrived in this turn.
    active_streams: Vec<u32>,
}

impl Requests {
    /// Waits for the answer to a request.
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

    /// The requests to send to the host now, in the order of their ids.
    pub(super) fn take_for_host(
        &mut self,
        now: Mono,
        host: Option<PeerId>,
    ) -> Vec<(PeerId, u64, Encoded)> {
        (self.refused).take_if(|(by, until)| Some(*by) != host || *until <= now);
        let mut requests = Vec::new();
        let Some(host) = host.filter(|_| self.has_unsent && self.refused.is_none()) else {
            return requests;
        };
        self.has_unsent = false;
        for (id, waiting) in self.waiting.iter_mut() {
            if let (None, Some((bytes, _))) = (waiting.to, &waiting.for_host)
                && let Some(Ok(mut item)) = Item::decode_all(bytes).next()
            {
                (item.meta, item.number) =
                    (HOST_ONLY_META, ms(waiting.deadline.saturating_sub(now)));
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
        out.extend(waiting.map(|it| Output::Answer(it.call, result)));
    }

    /// A request did not arrive. It may have gone into a link that came up while its receiver left.
    pub(super) fn on_unreachable(
        &mut self,
        id: u64,
        has_left: impl Fn(PeerId) -> bool,
        out: &mut Outputs,
    ) {
        let failure = match (self.waiting.get(&id).and_then(|it| it.to)).is_some_and(has_left) {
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
        self.waiting.retain(|_, it| {
            let fails = matches(it);
            out.extend(fails.then(|| Output::Answer(it.call, Err(why.clone()))));
            !fails
        });
    }

    /// The caller no longer waits. Returns whom to tell, and what.
    pub(super) fn cancel(&mut self, id: u64, out: &mut Outputs) -> Option<(PeerId, Encoded)> {
        let PendingRequest { to, stream, .. } = *self.waiting.get(&id)?;
        self.finish(id, Err(Failure::Cancelled), out);
        let mut item = Item::new(ItemKind::Cancel, "");
        item.id = id;
        // In the stream of its request, it cannot overtake that.
        let item = item.encode().into();
        Some((to?, Encoded { stream, item }))
    }

    pub(super) fn deadline(&self) -> Option<Mono> {
        let retry = self.refused.map(|(_, until)| until);
        self.due.into_iter().chain(retry).min()
    }

    pub(super) fn expire(&mut self, now: Mono, out: &mut Outputs) {
        if self.due.is_some_and(|due| due <= now) {
            let is_unsent = |it: &PendingRequest| it.deadline <= now && it.to.is_none();
            self.fail_matching(&is_unsent, &Failure::NoHost, out);
            self.fail_matching(&|it| it.deadline <= now, &Failure::Timeout, out);
            self.due = self.waiting.values().map(|it| it.deadline).min();
        }
    }

    /// This peer leaves, so requests that wait for a host will never run.
    pub(super) fn give_up(&mut self, out: &mut Outputs) {
        self.fail_matching(&|it| it.to.is_none(), &Failure::NoHost, out);
    }

    /// A member has left, or is blocked.
    pub(super) fn on_left(&mut self, member: PeerId, out: &mut Outputs) {
        self.fail_matching(&|it| it.to == Some(member), &Failure::Left, out);
        self.running.retain(|(from, id), _| {
            out.extend((*from == member).then_some(Output::StopHandler(member, *id)));
            *from != member
        });
    }

    /// Takes an item that belongs to a request. Returns what to send back at once.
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

    fn on_answer(&mut self, now: Mono, from: PeerId, item: &Item<'_>, out: &mut Outputs) {
        let Some(waiting) = (self.waiting.get_mut(&item.id)).filter(|it| it.to == Some(from))
        else {
            return;
        };
        let is_refused = item.kind == ItemKind::Failure && Refusal::of(item) == Refusal::NotHost;
        match &mut waiting.for_host {
            Some((_, pause)) if is_refused => {
                (waiting.to, self.has_unsent) = (None, true);
                self.refused = Some((from, now + *pause));
                *pause = pause.saturating_mul(2).min(MAX_RETRY_DELAY);
            }
            _ => self.finish(item.id, Ok(Answer::Response(from, item.encode())), out),
        }
    }

    /// A handler has ended. Returns whether its answer is still wanted.
    pub(super) fn on_handled(&mut self, from: PeerId, id: u64) -> bool {
        self.running.remove(&(from, id)).is_some()
    }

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
