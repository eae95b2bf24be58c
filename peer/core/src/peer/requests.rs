//! Requests that wait for their answers, and requests that handlers work on.
//!
//! A request is a direct message, which is delivered once, so its handler runs at most once.

use std::collections::VecDeque;

use easypeers_proto::PeerId;
use easypeers_proto::wire::item::{Item, ItemKind};

use super::interface::{Answer, Call, Encoded, Failure, Output};
use crate::map::Map;
use crate::time::Mono;

/// Requests that wait for their answers at once, and requests that handlers work on at once.
pub const MAX_REQUESTS: usize = 1024;

/// The reasons of a failure on the wire. Any other counts as the first.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Refusal {
    Failed,
    NoHandler,
    TooMany,
    BadValue,
}

impl Refusal {
    #[must_use]
    pub const fn of(failure: &Item<'_>) -> Self {
        match failure.number {
            1 => Self::NoHandler,
            2 => Self::TooMany,
            3 => Self::BadValue,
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
struct Waiting {
    to: PeerId,
    stream: u32,
    deadline: Mono,
    call: Call,
}

#[derive(Debug, Default)]
pub(super) struct Requests {
    waiting: Map<u64, Waiting>,
    /// No request times out before this.
    due: Option<Mono>,
    running: Map<(PeerId, u64), ()>,
    /// Streams on which a request or an answer has arrived in this turn.
    busy: Vec<u32>,
}

impl Requests {
    /// Waits for the answer to a request.
    pub(super) fn add(
        &mut self,
        (to, id, stream): (PeerId, u64, u32),
        deadline: Mono,
        call: Call,
    ) -> Result<(), Failure> {
        if self.waiting.len() >= MAX_REQUESTS {
            return Err(Failure::TooManyRequests);
        }
        self.due = Some(self.due.map_or(deadline, |due| due.min(deadline)));
        let waiting = Waiting {
            to,
            stream,
            deadline,
            call,
        };
        self.waiting.insert(id, waiting);
        Ok(())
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
        let failure = match self.waiting.get(&id).is_some_and(|it| has_left(it.to)) {
            true => Failure::Left,
            false => Failure::Unreachable,
        };
        self.finish(id, Err(failure), out);
    }

    fn fail_those(&mut self, these: &dyn Fn(&Waiting) -> bool, why: &Failure, out: &mut Outputs) {
        self.waiting.retain(|_, it| {
            let fails = these(it);
            out.extend(fails.then(|| Output::Answer(it.call, Err(why.clone()))));
            !fails
        });
    }

    /// The caller no longer waits. Returns whom to tell, and what.
    pub(super) fn cancel(&mut self, id: u64, out: &mut Outputs) -> Option<(PeerId, Encoded)> {
        let Waiting { to, stream, .. } = *self.waiting.get(&id)?;
        self.finish(id, Err(Failure::Cancelled), out);
        let mut item = Item::new(ItemKind::Cancel, "");
        item.id = id;
        // In the stream of its request, it cannot overtake that.
        let item = item.encode().into();
        Some((to, Encoded { stream, item }))
    }

    pub(super) const fn deadline(&self) -> Option<Mono> {
        self.due
    }

    pub(super) fn expire(&mut self, now: Mono, out: &mut Outputs) {
        if self.due.is_some_and(|due| due <= now) {
            self.fail_those(&|it| it.deadline <= now, &Failure::Timeout, out);
            self.due = self.waiting.values().map(|it| it.deadline).min();
        }
    }

    /// A member has left, or is blocked.
    pub(super) fn on_left(&mut self, member: PeerId, out: &mut Outputs) {
        self.fail_those(&|it| it.to == member, &Failure::Left, out);
        self.running.retain(|(from, id), _| {
            out.extend((*from == member).then_some(Output::StopHandler(member, *id)));
            *from != member
        });
    }

    /// Takes an item that belongs to a request. Returns what to send back at once.
    pub(super) fn on_item(
        &mut self,
        from: PeerId,
        item: &Item<'_>,
        out: &mut Outputs,
    ) -> Option<Encoded> {
        let key = (from, item.id);
        let is_awaited = self.waiting.get(&item.id).is_some_and(|it| it.to == from);
        match item.kind {
            ItemKind::Request => {
                if self.running.len() >= MAX_REQUESTS || self.running.contains_key(&key) {
                    return Some(Encoded::new(&Refusal::TooMany.item(item.name, item.id)));
                }
                self.running.insert(key, ());
                out.push_back(Output::Request(from, item.encode()));
            }
            ItemKind::Response | ItemKind::Failure if is_awaited => {
                self.finish(item.id, Ok(Answer::Response(item.encode())), out);
            }
            ItemKind::Cancel if self.running.remove(&key).is_some() => {
                out.push_back(Output::StopHandler(from, item.id));
            }
            _ => {}
        }
        None
    }

    /// A handler has ended. Returns whether its answer is still wanted.
    pub(super) fn on_handled(&mut self, from: PeerId, id: u64) -> bool {
        self.running.remove(&(from, id)).is_some()
    }

    pub(super) fn note_arrival(&mut self, stream: u32, items: &[u8]) {
        let kinds = [ItemKind::Request, ItemKind::Response].map(|kind| kind as u8);
        if items.first().is_some_and(|kind| kinds.contains(kind)) {
            self.busy.push(stream);
        }
    }

    pub(super) fn is_busy(&self, stream: u32) -> bool {
        self.busy.contains(&stream)
    }

    pub(super) fn end_turn(&mut self) {
        self.busy.clear();
    }
}
