//! Broadcasts of this peer: in the order of their calls, signed, in one message or as a manifest with its
//! pieces. The mesh gets one at a time, when a neighbour takes more. The others wait here, where a newer one can take
//! the place of an older one with its key, and can pass others that are held up. The items of a channel that wait share one
//! envelope.

mod queue;

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use easypeers_proto::MessageId;
use easypeers_proto::crypto::envelope::{Content, Kind};
use easypeers_proto::crypto::manifest::{CHUNK, HASH_LEN, Manifest};
use easypeers_proto::crypto::place::Lane;

use super::interface::{Answer, Call, Data, Failure};
use super::signer::Signer;
use crate::broadcast::publisher::{LOOK_AGAIN, PENDING_AGE as LINK_WAIT_TIMEOUT};
use crate::mesh::Mesh;
use crate::message::Signed;
use crate::time::{Mono, Now};
use queue::{MAX_UNCHUNKED_BYTES, Queue, Queued, Waiting};

/// The kind of the extension that carries the items of channels.
pub const CHANNEL: u8 = 7;

/// A broadcast that has waited this long is held up. Small ones with a key or of another lane take turns with it.
const OVERTAKE_DELAY: Duration = Duration::from_millis(250);

/// Time without progress after which messages count as lost.
pub(super) const FLUSH_TIMEOUT: Duration = Duration::from_secs(15);

/// Bytes that a broadcast of this size sends to neighbours unasked: itself, or the hashes of its pieces.
const fn pushed_bytes(size: usize) -> usize {
    if size <= MAX_UNCHUNKED_BYTES {
        size
    } else {
        size.div_ceil(CHUNK).saturating_mul(HASH_LEN)
    }
}

/// A large broadcast, cut and hashed.
#[derive(Debug)]
pub struct Pieces {
    content: Content,
    manifest: Vec<u8>,
    chunks: Vec<Arc<[u8]>>,
}

impl Pieces {
    #[must_use]
    pub fn new((content, bytes): &Data) -> Self {
        Self {
            content: *content,
            manifest: Manifest::encode(bytes),
            chunks: bytes.chunks(CHUNK).map(Arc::from).collect(),
        }
    }
}

/// What the sender wants done or known.
#[derive(Debug)]
pub(super) enum Event {
    /// A message for the mesh, with its pieces.
    Publish(Arc<Signed>, Vec<Arc<[u8]>>),
    /// The application waits until a neighbour has its broadcasts.
    RequestConfirmation,
    Cut(Data),
    Answer(Call, Result<Answer, Failure>),
}

/// The broadcast that the mesh has not sent yet.
#[derive(Debug)]
struct Current {
    /// `None` while it is being cut. Hashing 16 MiB takes long, so that is done elsewhere.
    id: Option<MessageId>,
    lane: Lane,
    latest: Option<String>,
    callers: Vec<Call>,
}

fn answer(out: &mut VecDeque<Event>, calls: Vec<Call>, result: &Result<MessageId, Failure>) {
    let answer = |call| Event::Answer(call, result.clone().map(Answer::Sent));
    out.extend(calls.into_iter().map(answer));
}

/// Broadcasts of this peer that are not sent yet.
#[derive(Debug, Default)]
pub(super) struct Sender {
    queue: Queue,
    current: Option<Current>,
    /// Messages that are to arrive at a neighbour, and who wants to know.
    flushes: Vec<(Vec<MessageId>, Call)>,
    /// The last broadcast passed others, so it is their turn.
    has_overtaken: bool,
    /// When there was a link last.
    last_linked: Mono,
    /// The copy of a datagram has found no link since. It has no caller, so the next flush says so.
    has_lost_copy: bool,
    /// The last other member has said goodbye. A channel needs no receiver, so no flush waits for its values any more.
    pub(super) is_deserted: bool,
    uses_channels: bool,
    /// When there was a neighbour last that takes channels.
    last_had_channels: Mono,
    /// When [`next`](Self::next) may have something to do without anything else happening.
    due: Option<Mono>,
    out: VecDeque<Event>,
}

impl Sender {
    pub(super) fn poll_event(&mut self) -> Option<Event> {
        self.out.pop_front()
    }

    pub(super) const fn deadline(&self) -> Option<Mono> {
        self.due
    }

    /// Queues a broadcast. If one with the same key is still waiting, the new one replaces it, and both callers get the
    /// new id.
    pub(super) fn broadcast(
        &mut self,
        now: Mono,
        data: Data,
        lane: Lane,
        latest: Option<String>,
        calls: Vec<Call>,
    ) {
        self.uses_channels |= lane != Lane::PLAIN;
        let pushed = self.queue.push(Queued {
            data,
            since: now,
            lane,
            latest,
            callers: calls.clone(),
        });
        if let Err(why) = pushed {
            answer(&mut self.out, calls, &Err(why));
        }
    }

    pub(super) const fn queued_bytes(&self) -> usize {
        self.queue.bytes
    }

    /// Broadcasts with a key that wait.
    pub(super) const fn keyed(&self) -> usize {
        self.queue.keyed
    }

    /// Whether the application uses channels, and no neighbour takes them.
    pub(super) fn lacks_channels(&self, mesh: &Mesh) -> bool {
        self.uses_channels && mesh.neighbors().next().is_some() && !mesh.carries_extensions()
    }

    /// Answers once a neighbour has all broadcasts so far, or none of them makes progress.
    pub(super) fn flush(&mut self, call: Call) {
        self.queue.push_flush(call);
    }

    /// Gives the mesh the next broadcast, if it has sent the one before, and returns whether more may follow. `has_room` says
    /// whether a neighbour would take this many bytes now, and is `None` if this peer has no neighbour. `is_alone`: the room has
    /// no other member.
    pub(super) fn next(
        &mut self,
        clocks: Now,
        mesh: &Mesh,
        has_room: impl Fn(usize) -> Option<bool>,
        is_alone: bool,
        signer: &mut Signer,
    ) -> bool {
        let now = clocks.mono;
        self.due = None;
        let is_linked = has_room(0).is_some();
        if is_linked {
            self.has_lost_copy = false;
            self.last_linked = now;
        }
        if !self.lacks_channels(mesh) {
            self.queue.unpark();
        }
        if mesh.carries_extensions() {
            self.last_had_channels = now;
        }
        self.expire_parked(now);
        let is_sent = self.next_in_line(clocks, mesh, has_room, is_alone, signer);
        // More may have been set aside since.
        let parked = self.expire_parked(now);
        self.due = self.due.into_iter().chain(parked).min();
        is_sent
    }

    fn expire_parked(&mut self, now: Mono) -> Option<Mono> {
        let end = |item: &Queued| self.last_had_channels.max(item.since) + LINK_WAIT_TIMEOUT;
        let fail = |calls| answer(&mut self.out, calls, &Err(Failure::NoChannels));
        self.queue.expire_parked(now, end, fail)
    }

    fn next_in_line(
        &mut self,
        clocks: Now,
        mesh: &Mesh,
        has_room: impl Fn(usize) -> Option<bool>,
        is_alone: bool,
        signer: &mut Signer,
    ) -> bool {
        let (now, is_linked) = (clocks.mono, has_room(0).is_some());
        let lacks_room = |first: &Queued| {
            first.size() > MAX_UNCHUNKED_BYTES && !mesh.has_room(now, first.size())
        };
        // The first person in a room is no error. Plain broadcasts wait for a link all the same, as they were released.
        let is_deserted = self.is_deserted;
        let is_for_nobody = |first: &Queued| {
            (is_alone && first.lane != Lane::PLAIN) || (is_deserted && first.callers.is_empty())
        };
        while self.current.is_none() {
            if let Some(first) = self.queue.front()
                && has_room(0) == Some(true)
            {
                let is_held_up = !self.has_overtaken && now >= first.since + OVERTAKE_DELAY;
                self.has_overtaken =
                    (is_held_up || lacks_room(first)) && self.queue.let_one_overtake();
            }
            if self.lacks_channels(mesh) {
                self.queue.park();
            }
            if let Some(first) = self.queue.front() {
                match has_room(pushed_bytes(first.size())) {
                    Some(true) if lacks_room(first) => {
                        self.due = Some(now + LOOK_AGAIN);
                        break;
                    }
                    Some(true) => {}
                    // The outboxes say when there is room.
                    Some(false) => break,
                    None if is_for_nobody(first) => {}
                    None => {
                        // It may have waited for others while there were links.
                        let end = self.last_linked.max(first.since) + LINK_WAIT_TIMEOUT;
                        if now < end {
                            self.due = Some(end);
                            break;
                        }
                    }
                }
            }
            match self.queue.pop() {
                None => break,
                Some(Waiting::Flush(call)) if std::mem::take(&mut self.has_lost_copy) => {
                    answer(&mut self.out, vec![call], &Err(Failure::NoLink));
                }
                Some(Waiting::Flush(call)) => {
                    let ids = mesh.unconfirmed().map(|(id, _)| id);
                    self.flushes.push((ids.collect(), call));
                    self.out.push_back(Event::RequestConfirmation);
                    return true;
                }
                Some(Waiting::Message(first)) if !is_linked && is_for_nobody(&first) => {
                    // Channels show no ids.
                    answer(&mut self.out, first.callers, &Ok(MessageId::new([0; 20])));
                }
                Some(Waiting::Message(first)) if !is_linked => {
                    self.has_lost_copy |= first.callers.is_empty();
                    answer(&mut self.out, first.callers, &Err(Failure::NoLink));
                }
                Some(Waiting::Message(mut first)) => {
                    self.queue.fill_envelope(&mut first);
                    let data = first.data;
                    self.current = Some(Current {
                        id: None,
                        lane: first.lane,
                        latest: first.latest,
                        callers: first.callers,
                    });
                    if data.1.len() > MAX_UNCHUNKED_BYTES {
                        self.out.push_back(Event::Cut(data));
                        break;
                    }
                    let whole = (Kind::Broadcast, data.0, &*data.1);
                    self.publish(clocks, whole, Vec::new(), signer);
                    return true;
                }
            }
        }
        self.answer_flushes(now, mesh);
        false
    }

    /// The current broadcast is cut.
    pub(super) fn on_pieces(&mut self, now: Now, pieces: Pieces, signer: &mut Signer) {
        let manifest = (Kind::Manifest, pieces.content, &*pieces.manifest);
        self.publish(now, manifest, pieces.chunks, signer);
    }

    /// Signs the current broadcast.
    fn publish(
        &mut self,
        now: Now,
        (kind, content, payload): (Kind, Content, &[u8]),
        chunks: Vec<Arc<[u8]>>,
        signer: &mut Signer,
    ) {
        let Some(current) = &mut self.current else {
            return;
        };
        let order = (current.lane, current.latest.as_deref());
        match signer.sign_in(now.wall_ms, order, kind, content, payload) {
            Some(message) => {
                current.id = Some(message.id);
                self.out.push_back(Event::Publish(message.into(), chunks));
            }
            None => self.answer(&Err(Failure::TooLong(payload.len()))),
        }
    }

    /// The mesh has sent a broadcast, or given up on it. It may have been a bridge's.
    pub(super) fn on_published(&mut self, id: MessageId, result: Result<(), Failure>) {
        let is_ours = |current: &Current| current.id == Some(id);
        if self.current.as_ref().is_some_and(is_ours) {
            self.answer(&result.map(|()| id));
        }
    }

    fn answer(&mut self, result: &Result<MessageId, Failure>) {
        if let Some(current) = self.current.take() {
            answer(&mut self.out, current.callers, result);
        }
    }

    fn answer_flushes(&mut self, now: Mono, mesh: &Mesh) {
        if self.flushes.is_empty() {
            return;
        }
        let waiting: HashMap<MessageId, Mono> = mesh.awaited(self.is_deserted).collect();
        for (mut ids, call) in std::mem::take(&mut self.flushes) {
            ids.retain(|id| waiting.contains_key(id));
            let moved = ids.iter().filter_map(|id| waiting.get(id)).max();
            let result = match moved.map(|moved| *moved + FLUSH_TIMEOUT) {
                None => Ok(Answer::Flushed),
                Some(end) if now < end => {
                    self.flushes.push((ids, call));
                    self.due = Some(self.due.map_or(end, |due| due.min(end)));
                    continue;
                }
                Some(_) => Err(Failure::NotReceived(ids)),
            };
            self.out.push_back(Event::Answer(call, result));
        }
    }

    /// This peer leaves: nothing more is sent.
    pub(super) fn give_up(&mut self) {
        let mut calls: Vec<_> = self.flushes.drain(..).map(|(_, call)| call).collect();
        calls.extend(self.current.take().into_iter().flat_map(|it| it.callers));
        self.queue.unpark();
        while let Some(waiting) = self.queue.pop() {
            match waiting {
                Waiting::Message(message) => calls.extend(message.callers),
                Waiting::Flush(call) => calls.push(call),
            }
        }
        answer(&mut self.out, calls, &Err(Failure::Ended));
    }
}

#[cfg(test)]
mod tests;
