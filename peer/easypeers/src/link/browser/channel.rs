//! Sends and receives on an open WebRTC link in a browser.
//!
//! As on a native link, bytes are sent in data channel messages of at most 16 KiB, and the sender
//! waits while too much data is buffered. The limit on that buffer adapts to how fast the browser
//! drains it. Sending fails if the browser has sent nothing for 20 s.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use easypeers_core::time::Mono;
use easypeers_proto::crypto::admission::Role;
use tokio::sync::{Mutex, watch};
use web_sys::RtcDataChannel;

use super::connection::{Connection, ConnectionState};
use super::{LinkError, LinkEvent, Terms};
use crate::link::state::State;
use crate::link::{MAX_PIECE, STALL_TIMEOUT};
use crate::rt::{self, Clock};

/// The bounds of the browser's send buffer, in bytes. Buffered data cannot be overtaken or moved to
/// another connection, so the buffer is kept small on a slow path.
const MIN_SEND_BUFFER: usize = 32 << 10;
const MAX_SEND_BUFFER: usize = 256 << 10;

/// The buffer grows if half of it is sent within this time, and shrinks if that takes four times as
/// long.
const FAST_DRAIN_TIME: Duration = Duration::from_millis(20);

/// If sending half of the buffer takes this long, the path is slow, even if the buffer is found
/// empty afterwards. The buffer is then reduced to one message.
const SLOW_DRAIN_TIME: Duration = Duration::from_millis(500);

/// The connection and its data channel, which the sender and the receiver share. The connection
/// closes when both are dropped.
#[derive(Debug)]
pub(super) struct Open {
    pub(super) connection: Connection,
    channel: RtcDataChannel,
}

/// An open link. Dropping it closes it.
#[derive(Debug)]
pub struct Link {
    pub(super) open: Rc<Open>,
    terms: Terms,
}

impl Link {
    pub(super) fn new(connection: Connection, channel: RtcDataChannel, terms: Terms) -> Self {
        let open = Rc::new(Open {
            connection,
            channel,
        });
        Self { open, terms }
    }

    /// Whether we made the offer or the answer.
    pub fn role(&self) -> Role {
        self.terms.role
    }

    /// SHA-256 of our DTLS certificate, as in the description we sent.
    pub fn local_fingerprint(&self) -> [u8; 32] {
        self.terms.local_fingerprint
    }

    /// SHA-256 of the other side's DTLS certificate, as in the description we got. The connection
    /// is with the holder of that certificate.
    pub fn remote_fingerprint(&self) -> [u8; 32] {
        self.terms.remote_fingerprint
    }

    /// The two directions. The link closes when both are dropped, or by [`LinkSender::close`].
    pub fn split(self) -> (LinkSender, LinkReceiver) {
        let sender = LinkSender {
            open: Rc::clone(&self.open),
            piece: self.terms.remote_max_message.clamp(1, MAX_PIECE),
            turn: Mutex::new(()),
            clock: Clock::start(),
            buffer: Cell::new(MIN_SEND_BUFFER),
            handed_over: Cell::new(0),
            progress: Cell::default(),
        };
        let facts = self.open.connection.subscribe();
        let receiver = LinkReceiver {
            open: self.open,
            facts,
            told_suspect: false,
        };
        (sender, receiver)
    }
}

/// The sending half.
#[derive(Debug)]
pub struct LinkSender {
    open: Rc<Open>,
    /// The most bytes in one data channel message.
    piece: usize,
    /// Held during a whole `send`, so that the messages of two concurrent calls do not interleave.
    turn: Mutex<()>,
    clock: Clock,
    /// The current limit on `bufferedAmount`. Sending waits once it is reached.
    buffer: Cell<usize>,
    /// Bytes handed to the browser so far.
    handed_over: Cell<u64>,
    progress: Cell<Progress>,
}

/// How much the browser had sent when we last checked, which is used to detect a stall.
#[derive(Debug, Clone, Copy, Default)]
struct Progress {
    sent: u64,
    /// When we last saw that the browser had sent more data or emptied its buffer.
    moved: Mono,
    /// When we last checked.
    looked: Mono,
}

impl LinkSender {
    /// Sends bytes in order, and waits while the browser's send buffer is full. Returns how many
    /// bytes are still buffered.
    ///
    /// # Errors
    ///
    /// [`LinkError::Closed`] when the link is closed by either side, [`LinkError::Timeout`] when
    /// the browser sent nothing for 20 s. Some of the bytes may have been sent.
    pub async fn send(&self, bytes: &[u8]) -> Result<usize, LinkError> {
        let _turn = self.turn.lock().await;
        for piece in bytes.chunks(self.piece) {
            if self.outstanding()? >= self.buffer.get() {
                self.wait_for_room().await?;
            }
            let sent = self.open.channel.send_with_u8_array(piece);
            sent.map_err(|_| LinkError::Closed)?;
            let handed_over = self.handed_over.get() + piece.len() as u64;
            self.handed_over.set(handed_over);
        }
        self.outstanding()
    }

    /// Waits until the send buffer is empty, and returns 0. Browsers do not report what the remote
    /// peer has acknowledged.
    ///
    /// # Errors
    ///
    /// As [`send`](Self::send).
    pub async fn acknowledged(&self) -> Result<usize, LinkError> {
        self.wait_for(0).await?;
        Ok(0)
    }

    /// Returns the number of buffered bytes. Fails if the browser has sent nothing for too long,
    /// even if it has accepted more data in the meantime.
    fn outstanding(&self) -> Result<usize, LinkError> {
        let outstanding = self.open.channel.buffered_amount() as usize;
        let (now, before) = (self.clock.now(), self.progress.get());
        let sent = self.handed_over.get().saturating_sub(outstanding as u64);
        // A long gap since the last check means that the tab was suspended, not that the link has
        // stalled.
        let moves =
            outstanding == 0 || sent > before.sent || now >= before.looked + STALL_TIMEOUT / 2;
        let moved = if moves { now } else { before.moved };
        self.progress.set(Progress {
            sent,
            moved,
            looked: now,
        });
        if now >= moved + STALL_TIMEOUT {
            return Err(LinkError::Timeout);
        }
        Ok(outstanding)
    }

    /// Waits until half of the buffer is sent, and fits the buffer to the time that this took.
    async fn wait_for_room(&self) -> Result<(), LinkError> {
        let (start, mut buffer) = (self.clock.now(), self.buffer.get());
        self.wait_for(buffer / 2).await?;
        let took = self.clock.now().saturating_sub(start);
        // Check for a slow path first. Chromium's libwebrtc lowers `bufferedAmount` only at zero or
        // after 100 KiB, so a small buffer is always found empty, and the test below would count
        // that as fast.
        if took > SLOW_DRAIN_TIME {
            self.buffer.set(MAX_PIECE);
            return Ok(());
        }
        // A busy tab gets the event late and finds the buffer empty, so that counts as fast too.
        if took < FAST_DRAIN_TIME || self.outstanding()? == 0 {
            buffer *= 2;
        } else if took > 4 * FAST_DRAIN_TIME {
            buffer /= 2;
        }
        self.buffer
            .set(buffer.clamp(MIN_SEND_BUFFER, MAX_SEND_BUFFER));
        Ok(())
    }

    /// Waits until the browser has at most `most` bytes left to send.
    async fn wait_for(&self, most: usize) -> Result<(), LinkError> {
        // The `bufferedamountlow` event increments `ConnectionState::news`, which wakes us.
        let channel = &self.open.channel;
        channel.set_buffered_amount_low_threshold(most as u32);
        while self.outstanding()? > most {
            let moved = |facts: &ConnectionState| {
                facts.state.is_over() || channel.buffered_amount() as usize <= most
            };
            let facts = rt::timeout(STALL_TIMEOUT / 4, self.open.connection.wait_for(moved)).await;
            if facts.is_some_and(|facts| facts.state.is_over()) {
                return Err(LinkError::Closed);
            }
        }
        Ok(())
    }

    /// Closes the link. What was not sent is lost. Idempotent.
    #[expect(clippy::unused_async, reason = "a native one tells the other side")]
    pub async fn close(&self) {
        self.open.connection.close();
    }
}

/// The receiving half.
#[derive(Debug)]
pub struct LinkReceiver {
    open: Rc<Open>,
    facts: watch::Receiver<ConnectionState>,
    /// Whether the last change that we reported was `Suspect`, meaning that the remote peer had
    /// stopped answering.
    told_suspect: bool,
}

impl LinkReceiver {
    /// Whether the link currently goes through a TURN server. Returns `None` if no candidate pair
    /// is selected.
    pub async fn is_relayed(&self) -> Option<bool> {
        self.open.connection.is_relayed().await
    }

    /// Returns the next event, or `None` once the link is closed or has failed. This is cancel
    /// safe.
    pub async fn recv(&mut self) -> Option<LinkEvent> {
        loop {
            let state = self.facts.borrow_and_update().state;
            if state == State::Violated {
                return None;
            }
            // Data that arrived before the end is still returned.
            if let Some(message) = self.open.connection.take() {
                return Some(LinkEvent::Data(message));
            }
            if state.is_over() {
                return None;
            }
            if (state == State::Suspect) != self.told_suspect {
                self.told_suspect = !self.told_suspect;
                return Some(if self.told_suspect {
                    LinkEvent::Suspect
                } else {
                    LinkEvent::Recovered
                });
            }
            self.facts.changed().await.ok()?;
        }
    }
}
