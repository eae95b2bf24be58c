//! The connection of `peer receive` to the sender.
//!
//! The receiver requests a file, and the sender responds by starting a file transfer, which arrives
//! as a `FileOffer`. This module makes the requests and matches each file offer to its request by
//! name. Any other file offer is rejected.
//!
//! After one request for a stream, the sender offers its *parts* one
//! after another without being asked again. Requests are repeated while the connection is down.

use std::collections::HashMap;
use std::convert::Infallible;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use anyhow::{Context, ensure};
use easypeers::{AppError, Easypeers, Event, FileOffer, Payload, PeerId, Request};
use serde_json::Value;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep, timeout};

use super::failure::fail;
use super::list::{Details, List};
use super::meeting::{self, LINK_TIMEOUT};
use super::memory::MAX_IN_MEMORY_BYTES;

/// The usual timeout of a request.
pub(super) const REQUEST_TIMEOUT: Duration = Duration::from_secs(20);

/// The pause before a request is repeated.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// If this many bytes arrive while a request times out, the link is busy with file data and not
/// broken.
const BUSY_BYTES: u64 = 16 << 10;

enum Slot {
    /// A call is waiting for the offer with this name.
    Wanted(oneshot::Sender<FileOffer>),
    /// A part of a stream that was offered before the receiver was ready for it. The library limits
    /// the number of unanswered offers.
    Early(FileOffer),
}

pub(super) struct Source<'a> {
    peer: &'a Easypeers,
    sender: PeerId,
    /// The offers that are expected or have come early, by their file names.
    slots: Mutex<HashMap<String, Slot>>,
    /// Whether the stream has been requested. Only then are offers kept that nobody waits for yet.
    is_streaming: AtomicBool,
}

impl<'a> Source<'a> {
    pub(super) fn new(peer: &'a Easypeers, sender: PeerId) -> Self {
        Self {
            peer,
            sender,
            slots: Mutex::default(),
            is_streaming: false.into(),
        }
    }

    /// Passes each of the sender's file offers to the call that waits for it. Never returns `Ok`,
    /// and fails when the sender stops or is gone.
    pub(super) async fn run<T>(&self) -> anyhow::Result<T> {
        let ((tell, mut stopped), sender) = (mpsc::channel(1), self.sender);
        self.peer
            .handle("stop", move |code: String, request: Request| {
                if request.from == sender {
                    // If the channel is full, an earlier `stop` is already ending the transfer.
                    let _ = tell.try_send(code);
                }
                std::future::ready(Ok::<_, Infallible>(()))
            })?;
        let mut events = self.peer.events();
        let take_offers = async {
            while let Some(event) = events.next().await {
                if let Event::File(offer) = event
                    && offer.from() == sender
                {
                    self.on_offer(offer);
                }
            }
        };
        tokio::select! {
            () = take_offers => fail("closed", "the peer is closed"),
            Some(code) = stopped.recv() => {
                let (code, words) = meeting::stopped("sender", &code);
                fail(code, words)
            }
            result = meeting::watch(self.peer, sender) => result,
        }
    }

    /// Passes an offer to the call that waits for it, or keeps it as an early part. Otherwise the
    /// offer is dropped, which rejects it.
    fn on_offer(&self, offer: FileOffer) {
        let mut slots = self.slots();
        match slots.remove(offer.name()) {
            Some(Slot::Wanted(waiting)) => drop(waiting.send(offer)),
            None if self.is_streaming.load(Ordering::Relaxed) => {
                drop(slots.insert(offer.name().to_owned(), Slot::Early(offer)))
            }
            _ => {}
        }
    }

    /// Fetches and checks the description of the offer.
    pub(super) async fn list(&self) -> anyhow::Result<(List, Details)> {
        let (list, details) = tokio::join!(
            self.ask::<_, List>("list", &Value::Null, 3 * REQUEST_TIMEOUT),
            self.ask::<_, Details>("details", &Value::Null, 3 * REQUEST_TIMEOUT)
        );
        let list = list?;
        list.check().context("the sender's list is refused")?;
        let details = details?;
        let is_single = details.stream || details.text.is_some();
        ensure!(
            !is_single || list.files.len() == 1,
            "the sender's list is refused"
        );
        Ok((list, details))
    }

    /// Makes a request to which the sender responds with a file offer, and returns that offer. It
    /// must have this name and size.
    pub(super) async fn fetch(
        &self,
        request: &str,
        question: &impl Payload,
        (name, size): (&str, u64),
    ) -> anyhow::Result<FileOffer> {
        let mut offered = pin!(self.expect(name));
        let offer = tokio::select! {
            biased;
            offer = &mut offered => offer?,
            answer = self.ask::<_, Value>(request, question, REQUEST_TIMEOUT) => {
                answer?;
                timeout(LINK_TIMEOUT, offered).await.map_err(|_| AppError::Timeout)??
            }
        };
        if offer.size() != size {
            return fail(
                "refused",
                "the sender offers it with another size than its list has",
            );
        }
        Ok(offer)
    }

    pub(super) async fn start_stream(&self) -> anyhow::Result<()> {
        self.is_streaming.store(true, Ordering::Relaxed);
        self.ask("stream", &Value::Null, REQUEST_TIMEOUT).await
    }

    /// Waits for a part of the stream. There is no timeout, because the sender's input may pause
    /// for any time.
    pub(super) async fn part(&self, name: &str) -> anyhow::Result<FileOffer> {
        let offer = self.expect(name).await?;
        ensure!(
            offer.size() <= MAX_IN_MEMORY_BYTES as u64,
            "a part of the stream is too large"
        );
        Ok(offer)
    }

    /// Returns a channel that yields the offer with this name, at once if it has come early.
    fn expect(&self, name: &str) -> oneshot::Receiver<FileOffer> {
        let ((waiting, offered), mut slots) = (oneshot::channel(), self.slots());
        match slots.remove(name) {
            Some(Slot::Early(offer)) => drop(waiting.send(offer)),
            _ => drop(slots.insert(name.to_owned(), Slot::Wanted(waiting))),
        }
        offered
    }

    /// Makes a request, and repeats it while the link is down or busy. `time` is the first timeout.
    pub(super) async fn ask<Q: Payload, A: Payload>(
        &self,
        name: &str,
        question: &Q,
        mut time: Duration,
    ) -> anyhow::Result<A> {
        let mut start = Instant::now();
        loop {
            let received = self.peer.stats().bytes_received;
            match self
                .peer
                .request_within(time, self.sender, name, question)
                .await
            {
                // On a slow network, the answer waits behind the chunks of other files.
                Err(AppError::Timeout)
                    if self.peer.stats().bytes_received >= received + BUSY_BYTES =>
                {
                    start = Instant::now();
                    time *= 2;
                }
                Err(AppError::Timeout | AppError::Left | AppError::Unreachable)
                    if start.elapsed() < LINK_TIMEOUT =>
                {
                    sleep(RETRY_INTERVAL).await
                }
                Err(AppError::Handler(reason)) => {
                    return fail("refused", format!("the sender reports: {reason}"));
                }
                answer => return answer.context("the sender does not answer"),
            }
        }
    }

    /// Tells the sender that the transfer is over, and how many files did not arrive. A failure is
    /// ignored, because the files are saved either way.
    pub(super) async fn say_done(&self, missed: usize) {
        let _ = timeout(
            REQUEST_TIMEOUT,
            self.ask::<_, Value>("done", &missed, REQUEST_TIMEOUT),
        )
        .await;
    }

    fn slots(&self) -> MutexGuard<'_, HashMap<String, Slot>> {
        self.slots.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
