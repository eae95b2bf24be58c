//! Queues the application's broadcasts, and hands them to the mesh one at a time, whenever a link
//! has room.
//!
//! A *lane* is a sequence of broadcasts that stay in order. Each channel is a lane, and *plain*
//! broadcasts, which belong to no channel, form another. An *item* is one value on a channel. A
//! *flush* is a call that waits until a neighbour has confirmed all earlier broadcasts.
//!
//! A broadcast is signed only when it leaves the queue. Until then, a newer one with the same
//! `latest` key can replace it, a small one from another lane can overtake it, and the items of one
//! channel can be merged into one envelope. A large broadcast is split into chunks, and only a
//! *manifest* of their hashes is signed.
//!
//! Without a link, a broadcast waits for `LINK_WAIT_TIMEOUT` and then fails. The exception is a
//! room whose other members have left or are away, where sending on a channel succeeds at once.
//! While all neighbours run Easypeers 1, which has no channels, their items are *parked* (set
//! aside) so that plain broadcasts can pass, and they fail after the same time.

mod queue;

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use easypeers_proto::MessageId;
use easypeers_proto::crypto::envelope::{Content, Kind};
use easypeers_proto::crypto::manifest::{CHUNK, HASH_LEN, Manifest};
use easypeers_proto::crypto::place::Lane;

use super::interface::{Answer, Call, Data, Failure};
use super::signer::Signer;
use crate::broadcast::publisher::MEMORY_RETRY_INTERVAL;
use crate::mesh::Mesh;
use crate::message::Signed;
use crate::state::Exchange;
use crate::time::{Mono, Now};
use queue::{MAX_UNCHUNKED_BYTES, Queue, Queued, Waiting};

/// The lane that carries the writes to shared states.
pub(super) const STATE_LANE: Lane = Lane(Exchange::STREAM);

/// How long a broadcast waits for a link before it fails.
pub(super) const LINK_WAIT_TIMEOUT: Duration = Duration::from_secs(10);

/// Once the first broadcast in the queue has waited this long, small ones with another lane or
/// `latest` key may overtake it.
const OVERTAKE_DELAY: Duration = Duration::from_millis(250);

/// From this many unreceived bytes on, further broadcasts would soon push those out of our log. The
/// limit is lower just after the last link was lost, because a new link fetches more slowly than
/// we go on pushing.
const MAX_BACKLOG_BYTES: usize = 2 << 20;
const MAX_UNLINKED_BYTES: usize = 256 << 10;

/// A peer also seems cut off while it asks a tracker for a new count, but not for this long.
const MIN_OUTAGE: Duration = Duration::from_secs(1);

/// A flush fails when none of its messages has made progress for this long.
pub(super) const FLUSH_TIMEOUT: Duration = Duration::from_secs(15);

/// How many bytes a broadcast of this size pushes to a neighbour. For a large broadcast that is
/// only the manifest, because neighbours request the chunks.
const fn pushed_bytes(size: usize) -> usize {
    if size <= MAX_UNCHUNKED_BYTES {
        size
    } else {
        size.div_ceil(CHUNK).saturating_mul(HASH_LEN)
    }
}

/// The chunks of a large broadcast, and the manifest with their hashes.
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

/// An output of the [`Sender`].
#[derive(Debug)]
pub(super) enum Event {
    /// A signed message for the mesh, with its chunks if it is a manifest.
    Publish(Arc<Signed>, Vec<Arc<[u8]>>),
    /// A flush is waiting, so the mesh should ask the neighbours soon to confirm our broadcasts.
    RequestConfirmation,
    /// The driver must split this large broadcast into `Pieces`.
    Cut(Data),
    Answer(Call, Result<Answer, Failure>),
}

/// The broadcast that has left the queue, but that the mesh has not sent yet.
#[derive(Debug)]
struct Current {
    /// `None` while the driver splits the broadcast into chunks. Hashing up to 16 MiB would block
    /// the peer for too long.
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
    /// The pending flushes, oldest first. Each waits for the broadcasts below its serial number.
    flushes: Vec<(u64, Call)>,
    /// The last broadcast overtook earlier ones. The next one may not overtake just because the
    /// queue is slow, or the first broadcast in the queue would starve.
    has_overtaken: bool,
    /// When this peer last had a link.
    last_linked: Mono,
    /// Since when this peer has had no link, and cannot tell that the other members are away.
    cut_off_since: Option<Mono>,
    /// When it had last been cut off for [`MIN_OUTAGE`].
    last_outage: Mono,
    /// A value whose caller already has its answer has found no link, such as the reliable copy of
    /// a datagram. The next flush reports the failure.
    has_lost_copy: bool,
    /// The last other member has said goodbye. Sending on a channel succeeds without a receiver, so
    /// flushes no longer wait for channel values.
    pub(super) is_deserted: bool,
    uses_channels: bool,
    /// When this peer last had a neighbour that supports channels.
    last_had_channels: Mono,
    /// When [`next`](Self::next) must run again, even without new input.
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

    /// Queues a broadcast. If one with the same key is still waiting, the new one replaces it, and
    /// both callers get the new id.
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

    /// The number of queued broadcasts that have a `latest` key.
    pub(super) const fn keyed(&self) -> usize {
        self.queue.keyed
    }

    /// Whether the application uses channels although none of our neighbours supports them.
    pub(super) fn lacks_channels(&self, mesh: &Mesh) -> bool {
        self.uses_channels && mesh.neighbors().next().is_some() && !mesh.has_member_neighbor()
    }

    /// Answers `call` once a neighbour has confirmed all earlier broadcasts, or fails it after
    /// [`FLUSH_TIMEOUT`].
    pub(super) fn flush(&mut self, call: Call) {
        self.queue.push_flush(call);
    }

    /// Hands the next broadcast to the mesh, if the previous one has been sent. Returns whether to
    /// call it again.
    ///
    /// `has_room` says whether any link can accept this many bytes now, and returns `None` if there
    /// is no link. `is_alone` says that the room has no other member.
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
        if self
            .cut_off_since
            .is_some_and(|since| now >= since + MIN_OUTAGE)
        {
            self.last_outage = now;
        }
        self.cut_off_since = (!is_linked && !is_alone).then(|| self.cut_off_since.unwrap_or(now));
        if !self.lacks_channels(mesh) {
            self.queue.unpark();
        }
        if mesh.has_member_neighbor() {
            self.last_had_channels = now;
        }
        self.expire_parked(now);
        let is_sent = self.next_in_line(clocks, mesh, has_room, is_alone, signer);
        // `next_in_line` may have set more items aside (parked them), because no neighbour supports
        // channels.
        let parked = self.expire_parked(now);
        self.due = self.due.into_iter().chain(parked).min();
        is_sent
    }

    /// Until when further broadcasts wait for a member to receive the earlier ones. A link that has
    /// failed unnoticed, or none at all, gives no backpressure.
    fn backlog_wait_end(&self, mesh: &Mesh, is_linked: bool) -> Mono {
        let since = match mesh.backlog() {
            (MAX_BACKLOG_BYTES.., moved) => moved,
            (MAX_UNLINKED_BYTES.., _) if !is_linked => self.last_linked,
            _ => return Mono::ZERO,
        };
        since.max(self.last_outage) + LINK_WAIT_TIMEOUT
    }

    /// Fails the parked items that have waited too long for a neighbour with channels. Returns when
    /// the next one expires.
    fn expire_parked(&mut self, now: Mono) -> Option<Mono> {
        let end = |item: &Queued| self.last_had_channels.max(item.since) + LINK_WAIT_TIMEOUT;
        let fail = |calls| answer(&mut self.out, calls, &Err(Failure::NoChannels));
        self.queue.expire_parked(now, end, fail)
    }

    /// Works through the queue until a broadcast is handed to the mesh or has to wait. Returns
    /// whether to run again.
    ///
    /// On the way, it starts the flushes that have reached the front, and answers the broadcasts
    /// that cannot or need not be sent for lack of a link.
    fn next_in_line(
        &mut self,
        clocks: Now,
        mesh: &Mesh,
        has_room: impl Fn(usize) -> Option<bool>,
        is_alone: bool,
        signer: &mut Signer,
    ) -> bool {
        let (now, is_linked) = (clocks.mono, has_room(0).is_some());
        // The mesh has no memory for another large broadcast yet. This is unrelated to `has_room`,
        // which is about the links' queues.
        let lacks_room = |first: &Queued| {
            first.size() > MAX_UNCHUNKED_BYTES && !mesh.has_room(now, first.size())
        };
        // Sending on a channel succeeds in an empty room, and the message is kept for members that
        // are away. A plain broadcast still waits for a link, so that a script can send as soon as
        // it has started.
        let is_deserted = self.is_deserted;
        let is_for_nobody = |lane: Lane, callers: &[Call]| {
            (is_alone && lane != Lane::PLAIN) || (is_deserted && callers.is_empty())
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
                if (is_linked || is_alone)
                    && first.latest.is_none()
                    && let end = self.backlog_wait_end(mesh, is_linked)
                    && now < end
                {
                    self.due = Some(end);
                    break;
                }
                match has_room(pushed_bytes(first.size())) {
                    Some(true) if lacks_room(first) => {
                        self.due = Some(now + MEMORY_RETRY_INTERVAL);
                        break;
                    }
                    Some(true) => {}
                    // No timer is needed, because the driver starts a turn when a link has room
                    // again.
                    Some(false) => break,
                    None if is_for_nobody(first.lane, &first.callers) => {}
                    None => {
                        // Time spent in the queue while there were links does not count.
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
                    self.flushes.push((mesh.next_serial(), call));
                    self.out.push_back(Event::RequestConfirmation);
                    return true;
                }
                Some(Waiting::Message(first))
                    if !is_linked && is_alone && first.lane == STATE_LANE =>
                {
                    // State writes need not be sent in an empty room, because members that return
                    // compare their states anyway. The caller needs no real id.
                    answer(&mut self.out, first.callers, &Ok(MessageId::new([0; 20])));
                }
                Some(Waiting::Message(mut first)) => {
                    if !is_linked && !is_for_nobody(first.lane, &first.callers) {
                        let callers = std::mem::take(&mut first.callers);
                        let counts_as_sent = callers.is_empty();
                        self.has_lost_copy |= counts_as_sent;
                        answer(&mut self.out, callers, &Err(Failure::NoLink));
                        // The members fetch such a value, and our current ones, when we are back.
                        if !(counts_as_sent || first.latest.is_some()) || first.lane == Lane::PLAIN
                        {
                            continue;
                        }
                    }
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

    /// Publishes the manifest of the current broadcast, which the driver has split into chunks.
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

    /// Answers the callers of a broadcast that the mesh has sent. Other ids, such as
    /// those of bridged messages, are ignored.
    pub(super) fn on_published(&mut self, id: MessageId) {
        let is_ours = |current: &Current| current.id == Some(id);
        if self.current.as_ref().is_some_and(is_ours) {
            self.answer(&Ok(id));
        }
    }

    fn answer(&mut self, result: &Result<MessageId, Failure>) {
        if let Some(current) = self.current.take() {
            answer(&mut self.out, current.callers, result);
        }
    }

    /// Answers each flush whose broadcasts are all confirmed, and fails each one that has made no
    /// progress for `FLUSH_TIMEOUT`.
    fn answer_flushes(&mut self, now: Mono, mesh: &Mesh) {
        if self.flushes.is_empty() {
            return;
        }
        let mut waiting = mesh.awaited(self.is_deserted).peekable();
        let (mut ids, mut moved) = (Vec::new(), None);
        for (below, call) in std::mem::take(&mut self.flushes) {
            while let Some((_, id, at)) = waiting.next_if(|(serial, ..)| *serial < below) {
                ids.push(id);
                moved = moved.max(Some(at));
            }
            let result = match moved.map(|moved| moved + FLUSH_TIMEOUT) {
                None => Ok(Answer::Flushed),
                Some(end) if now < end => {
                    self.flushes.push((below, call));
                    self.due = Some(self.due.map_or(end, |due| due.min(end)));
                    continue;
                }
                Some(_) => Err(Failure::NotReceived(ids.clone())),
            };
            self.out.push_back(Event::Answer(call, result));
        }
    }

    /// Fails all pending broadcasts and flushes, because this peer is leaving.
    pub(super) fn give_up(&mut self) {
        let mut calls: Vec<_> = self.flushes.drain(..).map(|(_, call)| call).collect();
        calls.extend(
            self.current
                .take()
                .into_iter()
                .flat_map(|batch| batch.callers),
        );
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
