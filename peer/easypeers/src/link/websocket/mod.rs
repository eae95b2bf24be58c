//! *Links* (connections between two peers) that a tracker relays between two WebSockets. They are
//! the fallback for when WebRTC fails.
//!
//! `dial` connects to the remote peer and agrees on keys. This file then carries the byte stream as
//! encrypted records, and `window` limits how many bytes are in flight.
//!
//! The tracker also sends text messages on the socket: *notices*, for example that it throttles the
//! link, and requests to *pause* bulk data or to resume it. Both are passed on to the link's
//! reader.
//!
//! Invariants:
//!
//! - The socket is always read, so acknowledgements arrive even while the stream is not being read.
//! - Each direction buffers at most one window. If the remote peer sends more, the link is closed.
//! - A record that was altered, repeated, dropped or reordered ends the link.
//!
//! docs/internals/fallback.md describes the protocol.

mod dial;
mod refusal;
mod turns;
mod window;

use std::collections::VecDeque;
use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use easypeers_proto::crypto::admission::Role;
use easypeers_proto::crypto::noise::{Cipher, Keys};
use easypeers_proto::tracker::fallback::{Notice, Pause};
use easypeers_proto::wire::fallback::{MAX_DATA, Record};
use tokio::sync::Notify;

pub(crate) use self::dial::Fallback;
pub(crate) use self::refusal::Refusal;
use self::window::Window;
use super::{Incoming, LinkError};
use crate::rt::{self, Clock, TaskGuard};
use crate::socket::{Received, Socket, SocketReader, SocketWriter};

/// The most bytes that may wait to be read: the largest window, and the record that exceeds it.
const MAX_UNREAD: usize = window::MAX_WINDOW + MAX_DATA;

/// A link is given up if its window stays full for this long, unless the tracker is throttling it.
const STALL_TIMEOUT: Duration = Duration::from_secs(60);

/// Time to hand the last records to the socket.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Default)]
struct State {
    window: Window,
    /// Plaintexts that wait for the socket.
    outgoing: VecDeque<Vec<u8>>,
    /// Received bytes that `recv` has not returned yet.
    unread: Vec<u8>,
    /// Bytes that were read so far.
    read: u64,
    /// The other side has asked for an acknowledgement of something in `unread`.
    is_ack_wanted: bool,
    /// The writer owes the other side an acknowledgement.
    is_ack_due: bool,
    /// An acknowledgement has arrived, which shows that the other side is alive.
    has_progress: bool,
    /// The tracker's latest notice and request for a pause, until `recv` returns them.
    notice: Option<Notice>,
    pause: Option<Pause>,
    /// The tracker has throttled the link since a stall was last checked for.
    was_throttled: bool,
    /// A record failed to decrypt or violated the protocol, and `recv` has yet to report that.
    was_altered: bool,
    /// We close the socket once `outgoing` is written.
    is_closing: bool,
    /// The task that owns the socket has ended.
    is_over: bool,
}

impl State {
    fn on_text(&mut self, text: &str) {
        if let Some(notice) = Notice::parse(text) {
            self.was_throttled |= matches!(notice, Notice::Throttled(_));
            self.notice = Some(notice);
        } else if let Some(pause) = Pause::parse(text) {
            // The tracker asks for a pause of bulk data while some of its bandwidth budget is still
            // left. Data in flight uses up that reserve, so we keep the window small.
            self.window.shrink();
            self.pause = Some(pause);
        }
    }

    fn push(&mut self, bytes: &[u8], wants_ack: bool) {
        self.outgoing
            .push_back(Record::Data { bytes, wants_ack }.encode());
    }
}

/// What the link's handles share with the task that owns the socket.
struct Shared {
    state: Mutex<State>,
    changed: Notify,
    clock: Clock,
}

impl Shared {
    /// Runs `step` on the state. If it returns a value, the state is assumed to have changed and
    /// waiting tasks are woken.
    fn try_step<T>(&self, step: impl FnOnce(&mut State) -> Option<T>) -> Option<T> {
        // Nothing panics while it holds the lock.
        let result = step(&mut self.state.lock().unwrap_or_else(PoisonError::into_inner));
        result.inspect(|_| self.changed.notify_waiters())
    }

    fn change(&self, change: impl FnOnce(&mut State)) {
        self.try_step(|state| {
            change(state);
            Some(())
        });
    }

    /// Runs `step` after each change of the state, until it returns a value.
    async fn step<T>(&self, mut step: impl FnMut(&mut State) -> Option<T>) -> T {
        loop {
            let changed = self.changed.notified();
            if let Some(result) = self.try_step(&mut step) {
                return result;
            }
            changed.await;
        }
    }

    /// Writes records until the link is closed or the socket fails.
    async fn write(&self, mut socket: SocketWriter, mut cipher: Cipher) {
        loop {
            let next = self.step(|state| {
                if std::mem::take(&mut state.is_ack_due) {
                    return Some(Some(Record::Ack(state.read).encode()));
                }
                let record = state.outgoing.pop_front();
                (record.is_some() || state.is_closing).then_some(record)
            });
            let Some(record) = next.await else {
                return socket.close().await;
            };
            let Ok(record) = cipher.encrypt(&record) else {
                return socket.close().await;
            };
            if socket.send(record).await.is_err() {
                return;
            }
        }
    }

    /// Reads records until the socket ends or a record is refused.
    async fn read(&self, mut socket: SocketReader, mut cipher: Cipher) {
        loop {
            match socket.receive().await {
                Received::Binary(record) => {
                    let plaintext = cipher.decrypt(&record).ok();
                    let record = plaintext.as_deref().and_then(Record::decode);
                    if record.and_then(|record| self.take(record)).is_none() {
                        return self.change(|state| state.was_altered = true);
                    }
                }
                Received::Text(text) => self.change(|state| state.on_text(&text)),
                Received::Other => {}
                Received::Closed(ended) => {
                    return tracing::debug!(reason = ended.reason, "fallback link ended");
                }
            }
        }
    }

    /// Handles a decrypted record. Returns `None` if it overflows the buffer or is an invalid
    /// acknowledgement.
    fn take(&self, record: Record<'_>) -> Option<()> {
        self.try_step(|state| match record {
            Record::Data { bytes, wants_ack } => (state.unread.len() + bytes.len() <= MAX_UNREAD)
                .then(|| {
                    state.unread.extend_from_slice(bytes);
                    state.is_ack_wanted |= wants_ack;
                }),
            Record::Ack(total) => {
                let is_valid = state.window.on_ack(self.clock.now(), total);
                is_valid.then(|| state.has_progress = true)
            }
        })
    }
}

/// An open link through a tracker. It closes when the last clone is dropped.
#[derive(Clone)]
pub(crate) struct Link {
    shared: Arc<Shared>,
    _task: Arc<TaskGuard>,
    /// The fingerprints of our end and of the remote end. Each peer signs both in its
    /// authentication message (AUTH), which binds its identity to this link.
    pub(super) fingerprints: [[u8; 32]; 2],
}

impl fmt::Debug for Link {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Link")
    }
}

impl Link {
    /// Starts the link's task. `pause` is the tracker's latest request to pause or resume bulk
    /// data, if one arrived during the handshake.
    fn start(socket: Socket, keys: Keys, role: Role, pause: Option<Pause>) -> Self {
        let mut fingerprints = [Role::Offerer, Role::Answerer].map(|role| keys.fingerprint(role));
        if role == Role::Answerer {
            fingerprints.reverse();
        }
        let shared = Arc::new(Shared {
            state: Mutex::new(State {
                pause,
                ..State::default()
            }),
            changed: Notify::new(),
            clock: Clock::start(),
        });
        let (task, (writer, reader)) = (Arc::clone(&shared), socket.split());
        let task = rt::spawn_guarded(async move {
            // After a failed write, records that have already arrived are still read.
            let write = async {
                task.write(writer, keys.sending).await;
                std::future::pending::<()>().await;
            };
            tokio::select! {
                biased;
                () = task.read(reader, keys.receiving) => {}
                () = write => {}
            }
            task.change(|state| state.is_over = true);
        });
        Self {
            shared,
            _task: Arc::new(task),
            fingerprints,
        }
    }

    /// Waits until `step` returns the number of bytes in flight, or until the link fails.
    async fn wait(
        &self,
        mut step: impl FnMut(&mut State) -> Option<usize>,
    ) -> Result<usize, LinkError> {
        loop {
            let done = self.shared.step(|state| match step(state) {
                Some(in_flight) => Some(Ok(in_flight)),
                None => state.is_over.then_some(Err(LinkError::Closed)),
            });
            if let Some(result) = rt::timeout(STALL_TIMEOUT, done).await {
                return result;
            }
            let was_throttled =
                |state: &mut State| std::mem::take(&mut state.was_throttled).then_some(());
            (self.shared.try_step(was_throttled)).ok_or(LinkError::Timeout)?;
        }
    }

    /// Sends bytes, and waits while the window is full. Returns how many bytes are in flight.
    pub(super) async fn send(&self, bytes: &[u8]) -> Result<usize, LinkError> {
        let mut in_flight = 0;
        for piece in bytes.chunks(MAX_DATA) {
            let sent = self.wait(|state| {
                (state.window.has_room() && !state.is_over).then(|| {
                    let now = self.shared.clock.now();
                    let wants_ack = state.window.on_sent(now, piece.len());
                    let mut records = piece.chunks(state.window.record_size(now));
                    while let Some(record) = records.next() {
                        state.push(record, wants_ack && records.len() == 0);
                    }
                    state.window.in_flight()
                })
            });
            in_flight = sent.await?;
        }
        Ok(in_flight)
    }

    /// Waits until the other side has read more of the stream. Returns how many bytes are in
    /// flight.
    pub(super) async fn acknowledged(&self) -> Result<usize, LinkError> {
        let mut before = 0;
        self.shared.change(|state| {
            before = state.window.in_flight();
            if state.window.ask(self.shared.clock.now()) {
                state.push(&[], true);
            }
        });
        let has_moved = |left: &usize| *left == 0 || *left < before;
        (self.wait(|state| Some(state.window.in_flight()).filter(has_moved))).await
    }

    /// Sends what is queued, and then closes the socket.
    pub(super) async fn close(&self) {
        self.shared.change(|state| state.is_closing = true);
        rt::timeout(
            CLOSE_TIMEOUT,
            self.shared.step(|state| state.is_over.then_some(())),
        )
        .await;
    }

    /// The next event, or `None` once the link has ended. It is safe to cancel.
    ///
    /// An acknowledgement yields empty data, as a sign that the other side is alive.
    pub(super) async fn recv(&self) -> Option<Incoming> {
        let next = self.shared.step(|state| {
            if let Some(notice) = state.notice.take() {
                return Some(Some(Incoming::Notice(notice)));
            }
            if let Some(pause) = state.pause.take() {
                return Some(Some(Incoming::Pause(pause)));
            }
            let has_progress = std::mem::take(&mut state.has_progress);
            if has_progress || state.is_ack_wanted || !state.unread.is_empty() {
                state.read += state.unread.len() as u64;
                state.is_ack_due |= std::mem::take(&mut state.is_ack_wanted);
                return Some(Some(Incoming::Data(std::mem::take(&mut state.unread))));
            }
            let was_altered = std::mem::take(&mut state.was_altered);
            (was_altered || state.is_over).then(|| was_altered.then_some(Incoming::Altered))
        });
        next.await
    }
}
