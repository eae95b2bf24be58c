//! `peer send`: answers requests until one receiver has got everything that can be sent.
//!
//! Only one receiver is served at a time. If that receiver fails, the code that the sender printed
//! stays valid, so the same or another receiver can try again.
//!
//! The receiver drives the transfer. It requests the `list` and the `details` of the offer, and the
//! `hash` of any file that it may already have. After `start`, it requests files (`get`), packs
//! (`pack`) or the `stream`, and finishes with `done`. Requests that change the sender's state are
//! passed to one loop, `Sender::serve`.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::convert::Infallible;
use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use easypeers::{Easypeers, FileError, FileErrorKind, Payload, PeerId, Request, Transfer};
use futures_util::future::LocalBoxFuture;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use serde_json::{Value, json};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{sleep, timeout};

use super::code::Code;
use super::failure::fail;
use super::meeting::{self, POLL_INTERVAL};
use super::offer::Offer;
use super::screen::{Arrived, Screen, amount};
use super::stream::{self, Input};
use super::{invitation, memory, pack};
use crate::settings::args::Arguments;

/// How long the sender stays at the end, so that its last answer reaches the receiver.
const RECEIVER_LEAVE_TIMEOUT: Duration = Duration::from_secs(5);

const BUSY_ERROR: &str = "another receiver is fetching this offer, and a code works once. If that one fails or is closed, try again";
const ENDED_ERROR: &str = "the offer has ended";
const CUT_SHORT_ERROR: &str = "the stream was cut short, and its input cannot be read again";

/// A request that a handler passes on to the sender's loop. docs/spec/peer-protocol.md describes
/// the requests.
enum Asked {
    /// The receiver has asked for the hash of the file with this index, so it may have that file
    /// already.
    Compared(usize),
    /// The receiver reserves the offer for itself.
    Start,
    /// The receiver wants the file with this index.
    Get(usize),
    /// The name and the bytes of a pack, and the hashes of its files by their index.
    Pack(String, Vec<u8>, Vec<(usize, blake3::Hash)>),
    /// The receiver has stored these files from packs.
    Stored(Vec<usize>),
    Stream,
    /// The receiver gives up, with this error code.
    Stop(String),
    /// The receiver has finished. The number says how many files it did not get.
    Done(usize),
}

type Answer = Result<(), String>;
/// A request with its sender, and the channel for its answer.
type Question = (PeerId, Asked, oneshot::Sender<Answer>);

/// The outcome of something that was being sent.
enum Ended {
    /// A transfer has ended. The index is that of its file, or `None` for a pack.
    Transfer(Option<usize>, Transfer, Result<(), FileError>),
    Stream(anyhow::Result<Arrived<'static>>),
}

struct Sender<'a> {
    peer: &'a Easypeers,
    offer: &'a Offer,
    screen: &'a Screen,
    /// The input of a stream, until a receiver starts to fetch it.
    input: Option<Input>,
    turn: Turn,
    /// The transfers and the stream whose outcomes are awaited.
    followed: FuturesUnordered<LocalBoxFuture<'a, Ended>>,
    /// The indices of the files whose hashes were requested. The progress bar counts them as done
    /// when the next receiver is served.
    compared: HashSet<usize>,
}

/// The state of serving one receiver. It is reset when another receiver takes over.
#[derive(Default)]
struct Turn {
    receiver: Option<PeerId>,
    /// The running transfers by name. A request whose answer was lost is repeated, and must not
    /// start a second transfer.
    running: HashMap<String, Transfer>,
    /// The hashes of the files that were sent in packs, until the receiver confirms that it has
    /// stored them.
    packed: HashMap<usize, blake3::Hash>,
    /// Files that could not be sent.
    faults: BTreeMap<usize, FileError>,
    /// The size and hash of the stream, once all of it is sent.
    streamed: Option<Arrived<'static>>,
    /// How many files the receiver reported as missing in `done`.
    missed: usize,
    has_warned: bool,
}

/// Prints the code once a tracker is reached, serves the offer, and then waits briefly for the
/// receiver to leave.
pub(super) async fn run(
    peer: &Easypeers,
    code: &Code,
    (offer, input): (Offer, Option<Input>),
    arguments: &Arguments,
    screen: &Screen,
) -> anyhow::Result<()> {
    let offer = Arc::new(offer);
    let asked = answer_requests(peer, &offer)?;
    meeting::reach_tracker(peer, screen).await?;
    let amount = (offer.list.files.len(), offer.list.size(&offer.details));
    invitation::print(code, amount, arguments, screen).await;
    let (turn, followed, compared) = Default::default();
    let mut sender = Sender {
        peer,
        offer: &offer,
        screen,
        input,
        turn,
        followed,
        compared,
    };
    tokio::select! {
        result = sender.serve(asked) => result,
        result = meeting::guard(peer, screen) => result,
    }?;
    let result = sender.conclude().await;
    meeting::say_stop(peer, "done").await;
    let alone = async {
        while peer.wire_count() > 0 {
            sleep(POLL_INTERVAL).await;
        }
    };
    let _ = timeout(RECEIVER_LEAVE_TIMEOUT, alone).await;
    result
}

/// Registers the handlers of all requests. Returns the channel on which they pass requests to the
/// loop.
fn answer_requests(
    peer: &Easypeers,
    offer: &Arc<Offer>,
) -> anyhow::Result<mpsc::Receiver<Question>> {
    // The handlers pass requests to the loop in `Sender::serve`, and wait while this channel is
    // full.
    let (tell, asked) = mpsc::channel(memory::MAX_CONCURRENT_TRANSFERS);
    let shared = Arc::clone(offer);
    peer.handle("list", move |_: Value, _| {
        ready(Ok::<_, Infallible>(shared.list.clone()))
    })?;
    let shared = Arc::clone(offer);
    peer.handle("details", move |_: Value, _| {
        ready(Ok::<_, Infallible>(shared.details.clone()))
    })?;
    let (shared, to) = (Arc::clone(offer), tell.clone());
    peer.handle("hash", move |index: usize, request: Request| {
        let (offer, tell) = (Arc::clone(&shared), to.clone());
        async move {
            let hash = offer.hash(index).await?;
            let _ = pass_on(tell, request, Asked::Compared(index)).await;
            anyhow::Ok(hash)
        }
    })?;
    let (shared, to) = (Arc::clone(offer), tell.clone());
    peer.handle(
        "pack",
        move |(name, indices): (String, Vec<usize>), request: Request| {
            let (offer, tell) = (Arc::clone(&shared), to.clone());
            let read = move || {
                let files = &offer.list.files;
                pack::size(files, &indices)?;
                let bytes = pack::read(files, &indices);
                let hashes = pack::open(files, &indices, &bytes)
                    .map(|(index, content)| (index, blake3::hash(content)))
                    .collect();
                Some(Asked::Pack(name, bytes, hashes))
            };
            async move {
                let pack = tokio::task::spawn_blocking(read).await.ok().flatten();
                pass_on(tell, request, pack.ok_or("these files make no pack")?).await
            }
        },
    )?;
    handle(peer, &tell, "start", |_: Value| Asked::Start)?;
    handle(peer, &tell, "get", Asked::Get)?;
    handle(peer, &tell, "stored", Asked::Stored)?;
    handle(peer, &tell, "stream", |_: Value| Asked::Stream)?;
    handle(peer, &tell, "stop", Asked::Stop)?;
    handle(peer, &tell, "done", Asked::Done)?;
    Ok(asked)
}

fn handle<Q: Payload + 'static>(
    peer: &Easypeers,
    tell: &mpsc::Sender<Question>,
    name: &str,
    asked: fn(Q) -> Asked,
) -> anyhow::Result<()> {
    let tell = tell.clone();
    Ok(peer.handle(name, move |question, request| {
        pass_on(tell.clone(), request, asked(question))
    })?)
}

/// Passes a request to the loop, and waits for its answer.
async fn pass_on(tell: mpsc::Sender<Question>, request: Request, asked: Asked) -> Answer {
    let (reply, answer) = oneshot::channel();
    // If the loop has ended, `reply` is dropped, and the next line turns that into an error.
    let _ = tell.send((request.from, asked, reply)).await;
    answer.await.unwrap_or_else(|_| Err(ENDED_ERROR.to_owned()))
}

impl<'a> Sender<'a> {
    /// Serves requests until a receiver has sent `done`. Fails if the stream breaks.
    async fn serve(&mut self, mut asked: mpsc::Receiver<Question>) -> anyhow::Result<()> {
        loop {
            tokio::select! {
                biased;
                Some(ended) = self.followed.next() => self.on_ended(ended)?,
                Some((from, asked, reply)) = asked.recv() => {
                    let is_done = matches!(asked, Asked::Done(_));
                    let answer = self.on_asked(from, asked).await?;
                    let is_done = is_done && answer.is_ok();
                    let _ = reply.send(answer);
                    if is_done {
                        return Ok(());
                    }
                }
            }
        }
    }

    /// Handles one request. An inner error is sent to the receiver, and an outer error ends the
    /// offer.
    async fn on_asked(&mut self, from: PeerId, asked: Asked) -> anyhow::Result<Answer> {
        match asked {
            Asked::Compared(index) => drop(self.compared.insert(index)),
            Asked::Stop(code) => self.on_stop(from, &code)?,
            _ if !self.may_serve(from).await => return Ok(Err(BUSY_ERROR.to_owned())),
            Asked::Start => {}
            Asked::Get(index) => return Ok(self.on_get(from, index).await),
            Asked::Pack(name, bytes, hashes) => {
                if !self.turn.running.contains_key(&name) {
                    match memory::offer(self.peer, from, &name, bytes.into()) {
                        Ok(transfer) => self.follow(None, transfer),
                        Err(error) => return Ok(Err(error.to_string())),
                    }
                    self.turn.packed.extend(hashes);
                }
            }
            Asked::Stored(indices) => {
                let (files, packed) = (&self.offer.list.files, &mut self.turn.packed);
                let stored = indices.iter().filter_map(|index| {
                    Some(Arrived::of(files.get(*index)?, &packed.remove(index)?))
                });
                self.screen.arrived(stored);
            }
            Asked::Stream => {
                if let Some(input) = self.input.take() {
                    let sent = stream::send(self.peer, from, input, self.screen);
                    self.followed.push(sent.map(Ended::Stream).boxed_local());
                    self.followed.push(
                        meeting::watch(self.peer, from)
                            .map(Ended::Stream)
                            .boxed_local(),
                    );
                }
            }
            Asked::Done(_) if self.input.is_some() => {
                return Ok(Err("the stream was not fetched".to_owned()));
            }
            Asked::Done(missed) => self.turn.missed = missed,
        }
        Ok(Ok(()))
    }

    /// Whether requests of `from` are served. It becomes the current receiver if there is none, or
    /// if the current one no longer answers. A stream that has begun cannot change its receiver.
    async fn may_serve(&mut self, from: PeerId) -> bool {
        match self.turn.receiver {
            Some(receiver) if receiver == from => return true,
            Some(receiver)
                if self.is_streaming() || meeting::is_alive(self.peer, receiver).await =>
            {
                return false;
            }
            _ => self.end_turn(),
        }
        self.turn.receiver = Some(from);
        self.screen.start(self.offer.list.size(&self.offer.details));
        for index in self.compared.drain() {
            self.screen.count_kept(self.offer.list.files[index].size);
        }
        true
    }

    /// Whether the offer is a stream that a receiver has begun to fetch.
    const fn is_streaming(&self) -> bool {
        self.offer.details.stream && self.input.is_none()
    }

    /// Cancels the current receiver's transfers, so that another receiver can start afresh.
    fn end_turn(&mut self) {
        std::mem::take(&mut self.turn)
            .running
            .values()
            .for_each(Transfer::cancel);
        self.screen.clear();
    }

    /// Frees the offer for another receiver. Fails if a stream has begun, because it cannot be
    /// repeated.
    fn on_stop(&mut self, from: PeerId, code: &str) -> anyhow::Result<()> {
        let (code, words) = meeting::stopped("receiver", code);
        if self.turn.receiver.is_some_and(|receiver| receiver != from) {
            return Ok(());
        }
        if self.is_streaming() {
            return fail(code, words).context(CUT_SHORT_ERROR);
        }
        self.warn(None, code, &words);
        self.end_turn();
        Ok(())
    }

    async fn on_get(&mut self, from: PeerId, index: usize) -> Answer {
        let file = self.offer.file(index).map_err(|error| error.to_string())?;
        if self.turn.running.contains_key(&file.name) {
            return Ok(());
        }
        self.turn.faults.remove(&index);
        match self.offer.send(self.peer, from, file).await {
            Ok(transfer) => self.follow(Some(index), transfer),
            Err(error) if is_ours(&error) => {
                self.on_fault(index, error);
                return Err("the file has changed or vanished since it was offered".to_owned());
            }
            Err(error) => return Err(error.to_string()),
        }
        Ok(())
    }

    fn follow(&mut self, index: Option<usize>, transfer: Transfer) {
        let screen: &'a Screen = self.screen;
        self.turn
            .running
            .insert(transfer.name().to_owned(), transfer.clone());
        self.followed.push(Box::pin(async move {
            let outcome = match index {
                Some(_) => screen.follow(&transfer).await,
                None => screen.track(&transfer).await.map(drop),
            };
            Ended::Transfer(index, transfer, outcome)
        }));
    }

    fn on_ended(&mut self, ended: Ended) -> anyhow::Result<()> {
        match ended {
            Ended::Stream(arrived) => self.turn.streamed = Some(arrived.context(CUT_SHORT_ERROR)?),
            Ended::Transfer(index, transfer, outcome)
                if self.turn.running.get(transfer.name()) == Some(&transfer) =>
            {
                self.turn.running.remove(transfer.name());
                match (index, outcome) {
                    (_, Ok(())) => {}
                    (Some(index), Err(error)) if is_ours(&error) => self.on_fault(index, error),
                    (_, Err(error)) => self.warn(
                        index.map(|_| transfer.name()),
                        error.code(),
                        &error.to_string(),
                    ),
                }
            }
            Ended::Transfer(..) => {}
        }
        Ok(())
    }

    fn on_fault(&mut self, index: usize, error: FileError) {
        self.screen
            .skipped(&self.offer.list.files[index].name, &error.to_string());
        self.turn.faults.insert(index, error);
    }

    /// Tells the user that the current receiver has failed, at most once for each receiver.
    fn warn(&mut self, name: Option<&str>, code: &str, message: &str) {
        if !std::mem::replace(&mut self.turn.has_warned, true) {
            let event = json!({"event": "failed", "name": name.unwrap_or_default(), "code": code, "message": message});
            let name = name.map(|name| format!("{name}: ")).unwrap_or_default();
            self.screen
                .warn(&event, &format!("{name}{message}. The code still works."));
        }
    }

    /// Fails if anything that the user meant to send has not arrived.
    async fn conclude(&mut self) -> anyhow::Result<()> {
        // The acknowledgements of the last transfers may arrive after the `done` request.
        let confirmed = async {
            while !self.turn.running.is_empty()
                || (self.is_streaming() && self.turn.streamed.is_none())
            {
                let ended = self.followed.next().await.context(ENDED_ERROR)?;
                self.on_ended(ended)?;
            }
            anyhow::Ok(())
        };
        let _ = timeout(RECEIVER_LEAVE_TIMEOUT, confirmed).await;
        self.screen.clear();
        let Offer { list, details, .. } = self.offer;
        let size = match (list.size(details), &self.turn.streamed) {
            (Some(size), _) => size,
            (None, streamed) => {
                self.screen.list_arrived(streamed);
                streamed.as_ref().context(CUT_SHORT_ERROR)?.size
            }
        };
        let missing = details
            .omitted
            .saturating_add(self.turn.faults.len().max(self.turn.missed));
        if missing > 0 {
            let code = self
                .turn
                .faults
                .values()
                .next()
                .map_or("incomplete", FileError::code);
            return fail(
                code,
                format!(
                    "the receiver lacks {missing} of the files and folders, for the reasons above. All others have arrived. For odd names or files that change, use tar c FOLDER | peer send -"
                ),
            );
        }
        let event = json!({"event": "done", "files": list.files.len(), "size": size});
        self.screen.tell(
            &event,
            &format!("Sent {}.", amount(list.files.len(), Some(size))),
        );
        Ok(())
    }
}

/// Whether a transfer failed because of the sender's own file, which has changed or cannot be read.
fn is_ours(error: &FileError) -> bool {
    !error.is_remote && matches!(error.kind, FileErrorKind::Changed | FileErrorKind::Io)
}
