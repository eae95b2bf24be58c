//! Broadcasts of this peer: in the order of their calls, signed, in one message or as a manifest with its
//! pieces. The mesh gets one at a time, when a neighbour takes more. The others wait here, where a newer one can take
//! the place of an older one.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use easypeers_core::mesh::{Input, Mesh};
use easypeers_core::message::Signed;
use easypeers_core::time::Mono;
use easypeers_proto::MessageId;
use easypeers_proto::crypto::envelope::{Content, Kind};
use easypeers_proto::crypto::manifest::{CHUNK, HASH_LEN, Manifest};
use tokio::sync::mpsc;

use super::action::{Action, Count};
use super::command::Reply;
use super::content::content;
use super::signer::Signer;
use crate::model::{Data, MAX_MESSAGE, SendError};
use crate::rt;

/// Largest broadcast that travels in one message; the size of a piece of a larger one.
const WHOLE: usize = CHUNK;

/// Broadcasts that wait: those of 20 s at the usual rate.
const QUEUE: usize = 1024;

/// Bytes that wait: four of the largest messages.
const QUEUE_BYTES: usize = 4 * MAX_MESSAGE;

/// Between two looks whether the mesh has room for a large broadcast.
const LOOK_AGAIN: Duration = Duration::from_millis(250);

/// How long a broadcast waits for a link.
const NO_LINK: Duration = Duration::from_secs(10);

/// Time without progress after which messages count as lost.
const PATIENCE: Duration = Duration::from_secs(15);

type Answer = Reply<Result<MessageId, SendError>>;
type Flushed = Reply<Result<(), SendError>>;

/// Bytes that a broadcast of this size sends to neighbours unasked: itself, or the hashes of its pieces.
const fn unasked(size: usize) -> usize {
    if size <= WHOLE {
        size
    } else {
        size.div_ceil(CHUNK) * HASH_LEN
    }
}

/// A large broadcast, cut and hashed.
#[derive(Debug)]
pub(super) struct Pieces {
    content: Content,
    manifest: Vec<u8>,
    chunks: Vec<Arc<[u8]>>,
}

impl Pieces {
    fn new(data: &Data) -> Self {
        let bytes = data.as_bytes();
        Self {
            content: content(data),
            manifest: Manifest::encode(bytes),
            chunks: bytes.chunks(CHUNK).map(Arc::from).collect(),
        }
    }
}

/// What waits for its turn.
#[derive(Debug)]
enum Waiting {
    Message {
        data: Data,
        since: Mono,
        /// A newer message with the same key takes its place.
        latest: Option<String>,
        callers: Vec<Answer>,
    },
    /// Somebody wants to know when everything before it has arrived.
    Flush(Flushed),
}

/// The broadcast that the mesh has not sent yet.
#[derive(Debug)]
struct Current {
    /// `None` while it is being cut. Hashing 16 MiB takes long, so that is done elsewhere.
    id: Option<MessageId>,
    callers: Vec<Answer>,
}

impl Current {
    fn answer(self, result: &Result<MessageId, SendError>) {
        for caller in self.callers {
            // The caller may have stopped waiting.
            let _ = caller.send(result.clone());
        }
    }
}

/// Broadcasts of this peer that are not sent yet.
#[derive(Debug)]
pub(super) struct Sender {
    queue: VecDeque<Waiting>,
    current: Option<Current>,
    /// Messages that are to arrive at a neighbour, and who wants to know.
    flushes: Vec<(Vec<MessageId>, Flushed)>,
    pieces: mpsc::Sender<Pieces>,
    /// When there was a link last.
    linked: Mono,
    /// When [`next`](Self::next) may have something to do without anything else happening.
    due: Option<Mono>,
}

impl Sender {
    /// The receiver gets what [`on_pieces`](Self::on_pieces) takes.
    pub(super) fn new() -> (Self, mpsc::Receiver<Pieces>) {
        // One broadcast is cut at a time.
        let (pieces, cut) = mpsc::channel(1);
        let sender = Self {
            queue: VecDeque::new(),
            current: None,
            flushes: Vec::new(),
            pieces,
            linked: Mono::ZERO,
            due: None,
        };
        (sender, cut)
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
        latest: Option<String>,
        caller: Answer,
    ) {
        let (mut count, mut bytes, mut older) = (0, data.as_bytes().len(), None);
        for waiting in &mut self.queue {
            let Waiting::Message {
                data: old,
                latest: key,
                callers,
                ..
            } = waiting
            else {
                continue;
            };
            count += 1;
            if latest.is_some() && *key == latest && callers.len() < QUEUE {
                older = Some((old, callers));
            } else {
                bytes += old.as_bytes().len();
            }
        }
        let error = match older {
            _ if bytes > QUEUE_BYTES => SendError::Busy,
            Some((old, callers)) => {
                *old = data;
                return callers.push(caller);
            }
            None if count >= QUEUE => SendError::TooFast,
            None => {
                return self.queue.push_back(Waiting::Message {
                    data,
                    since: now,
                    latest,
                    callers: vec![caller],
                });
            }
        };
        let _ = caller.send(Err(error));
    }

    /// Answers once a neighbour has all broadcasts so far, or none of them makes progress.
    pub(super) fn flush(&mut self, reply: Flushed) {
        self.queue.push_back(Waiting::Flush(reply));
    }

    /// The next broadcast for the mesh, if it has sent the one before. `has_room` says whether a neighbour would take
    /// this many bytes now, and is `None` if this peer has no neighbour. `reason` says why it has none.
    pub(super) fn next(
        &mut self,
        now: Mono,
        mesh: &Mesh,
        has_room: impl Fn(usize) -> Option<bool>,
        reason: &str,
        signer: &mut Signer,
    ) -> Vec<Action> {
        self.due = None;
        let is_linked = has_room(0).is_some();
        if is_linked {
            self.linked = now;
        }
        while self.current.is_none() {
            if let Some(Waiting::Message { data, since, .. }) = self.queue.front() {
                let size = data.as_bytes().len();
                match has_room(unasked(size)) {
                    Some(true) if size > WHOLE && !mesh.has_room(now, size) => {
                        self.due = Some(now + LOOK_AGAIN);
                        break;
                    }
                    Some(true) => {}
                    // The outboxes say when there is room.
                    Some(false) => break,
                    None => {
                        // It may have waited for others while there were links.
                        let end = self.linked.max(*since) + NO_LINK;
                        if now < end {
                            self.due = Some(end);
                            break;
                        }
                    }
                }
            }
            match self.queue.pop_front() {
                None => break,
                Some(Waiting::Flush(reply)) => {
                    let ids = mesh.unconfirmed().map(|(id, _)| id);
                    self.flushes.push((ids.collect(), reply));
                }
                Some(Waiting::Message { data, callers, .. }) => {
                    let current = Current { id: None, callers };
                    if !is_linked {
                        current.answer(&Err(SendError::NotConnected(reason.to_owned())));
                        continue;
                    }
                    self.current = Some(current);
                    if data.as_bytes().len() > WHOLE {
                        self.cut(data);
                        break;
                    }
                    let signed = signer.sign(Kind::Broadcast, content(&data), &[], data.as_bytes());
                    return self.publish(signed, Vec::new());
                }
            }
        }
        self.answer_flushes(now, mesh);
        Vec::new()
    }

    fn cut(&self, data: Data) {
        let pieces = self.pieces.clone();
        rt::spawn(async move {
            let cut = rt::blocking(move || Pieces::new(&data)).await;
            // Nobody takes it if this peer has left.
            let _ = pieces.send(cut).await;
        });
    }

    /// The current broadcast is cut.
    pub(super) fn on_pieces(&mut self, pieces: Pieces, signer: &mut Signer) -> Vec<Action> {
        let signed = signer.sign(Kind::Manifest, pieces.content, &[], &pieces.manifest);
        self.publish(signed, pieces.chunks)
    }

    fn publish(
        &mut self,
        signed: Result<Signed, SendError>,
        chunks: Vec<Arc<[u8]>>,
    ) -> Vec<Action> {
        match signed {
            Ok(message) => {
                if let Some(current) = &mut self.current {
                    current.id = Some(message.id);
                }
                let message = Arc::new(message);
                vec![
                    Action::Count(Count::Sent),
                    Action::UpdateView,
                    Action::Mesh(Input::Publish { message, chunks }),
                ]
            }
            Err(error) => {
                self.answer(&Err(error));
                Vec::new()
            }
        }
    }

    /// The mesh has sent a broadcast, or given up on it. It may have been a bridge's.
    pub(super) fn on_published(&mut self, id: MessageId, result: Result<(), SendError>) {
        let is_ours = |current: &Current| current.id == Some(id);
        if self.current.as_ref().is_some_and(is_ours) {
            self.answer(&result.map(|()| id));
        }
    }

    fn answer(&mut self, result: &Result<MessageId, SendError>) {
        if let Some(current) = self.current.take() {
            current.answer(result);
        }
    }

    fn answer_flushes(&mut self, now: Mono, mesh: &Mesh) {
        if self.flushes.is_empty() {
            return;
        }
        let waiting: HashMap<MessageId, Mono> = mesh.unconfirmed().collect();
        for (mut ids, reply) in std::mem::take(&mut self.flushes) {
            // The caller waits no longer.
            if reply.is_closed() {
                continue;
            }
            ids.retain(|id| waiting.contains_key(id));
            let moved = ids.iter().filter_map(|id| waiting.get(id)).max();
            let result = match moved.map(|moved| *moved + PATIENCE) {
                None => Ok(()),
                Some(end) if now < end => {
                    self.flushes.push((ids, reply));
                    self.due = Some(self.due.map_or(end, |due| due.min(end)));
                    continue;
                }
                Some(_) => Err(SendError::NotReceived(ids)),
            };
            let _ = reply.send(result);
        }
    }

    /// This peer leaves: nothing more is sent.
    pub(super) fn give_up(&mut self) {
        let error = SendError::NotConnected("this peer left the swarm".to_owned());
        self.answer(&Err(error.clone()));
        for waiting in self.queue.drain(..) {
            match waiting {
                Waiting::Message { callers, .. } => {
                    Current { id: None, callers }.answer(&Err(error.clone()));
                }
                Waiting::Flush(reply) => drop(reply.send(Err(error.clone()))),
            }
        }
        for (_, reply) in self.flushes.drain(..) {
            let _ = reply.send(Err(error.clone()));
        }
    }
}

/// Signs a message that the mesh itself needs.
pub(super) fn sign_for_mesh(signer: &mut Signer, kind: Kind, payload: &[u8]) -> Option<Action> {
    let signed = signer.sign(kind, Content::Binary, &[], payload).ok()?;
    let (message, chunks) = (Arc::new(signed), Vec::new());
    Some(Action::Mesh(Input::Publish { message, chunks }))
}

#[cfg(test)]
mod tests;
