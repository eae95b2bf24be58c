//! The WebSocket at one end of a fallback link, which connects two peers through the tracker when
//! WebRTC fails.
//!
//! The socket is read only as fast as its quota allows: bytes are *paid* for before they are
//! parsed. Its binary messages, the *records*, go to the *partner*, which is the socket at the
//! other end. Text messages from the tracker to a client are *notices*. Outgoing frames wait in a
//! bounded queue.

use std::cell::RefCell;
use std::future::poll_fn;
use std::io;
use std::ops::ControlFlow;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use easypeers_proto::tracker::fallback::{Limit, MAX_RECORD, Notice, Pause};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, ReadBuf};
use tokio::time::{Instant, Sleep, sleep, timeout};

use super::ticket::Ticket;
use crate::telemetry::metrics::LinkClosed;
use crate::ws::{
    CLOSE_TIMEOUT, Close, CloseCode, CloseReason, Data, Message, OpCode, ProtocolError, Status,
    WebSocket, frame,
};

/// How long a link may be silent, and how long a client may go without reading what is queued for
/// it. Peers ping each other every few seconds.
pub(super) const STALL_TIMEOUT: Duration = Duration::from_secs(60);

/// Bytes that may wait for one client. A pong or a notice that does not fit is dropped. Records
/// always fit, because the partner is read only while the queue is empty.
const MAX_QUEUED_BYTES: usize = 64 * 1024;

/// Bytes that are read at a time. They may complete a record that earlier reads began.
const READ_SIZE: usize = 40 * 1024;
const _: () = assert!(READ_SIZE + MAX_RECORD + frame::HEADER_ROOM <= MAX_QUEUED_BYTES);

/// The most bytes that we read and discard while waiting for a client's Close frame. An honest
/// client's Close follows whatever the kernels have buffered, which is a few megabytes at most.
const MAX_DISCARDED_BYTES: usize = 16 << 20;

thread_local! {
    /// The read buffer, which all sockets of a thread share, so that an idle one needs none.
    static READ: RefCell<Box<[u8]>> = RefCell::new(vec![0; READ_SIZE].into());
}

/// A TCP, Unix or TLS stream.
pub(crate) trait Io: AsyncRead + AsyncWrite + Unpin + Send {}

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Io for S {}

/// The result of one read from the socket.
pub(super) enum Read {
    Bytes,
    /// The client has sent bytes, but this limit makes them wait.
    Throttled(Limit),
}

/// The WebSocket of one end of a link, with its queue of outgoing frames.
pub(super) struct Socket {
    io: Box<dyn Io>,
    websocket: WebSocket,
    pub(super) ticket: Ticket,
    /// Whole frames, of which the first `written` bytes have been sent. The vector owns no memory
    /// when it is empty.
    queue: Vec<u8>,
    written: usize,
    /// Since when the client has accepted no bytes, or `None` if nothing is queued for it.
    blocked_since: Option<Instant>,
    /// Bytes that were read but exceed the quota for now. The socket is not read again until they
    /// are paid for.
    unpaid: Vec<u8>,
    /// The timer for the next attempt to pay for `unpaid`.
    wait: Option<Pin<Box<Sleep>>>,
    /// Whether the client was last told to pause its bulk data or to resume it.
    pause: Pause,
}

impl Socket {
    pub(super) fn new(io: Box<dyn Io>, ticket: Ticket) -> Self {
        Self {
            io,
            websocket: WebSocket::new(MAX_RECORD),
            ticket,
            queue: Vec::new(),
            written: 0,
            blocked_since: None,
            unpaid: Vec::new(),
            wait: None,
            pause: Pause(None),
        }
    }

    pub(super) fn notify(&mut self, notice: Notice) {
        let mut frames = Vec::new();
        write_notice(&mut frames, notice);
        self.queue_if_room(&frames);
    }

    /// Tells the client to pause or resume its bulk data, if that has changed. If the queue is
    /// full, the next call tries again.
    pub(super) fn set_pause(&mut self, pause: Pause) {
        if pause != self.pause {
            let mut frames = Vec::new();
            frame::write(
                &mut frames,
                OpCode::Data(Data::Text),
                pause.as_str().as_bytes(),
            );
            if self.queue_if_room(&frames) {
                self.pause = pause;
            }
        }
    }

    fn queue_if_room(&mut self, frames: &[u8]) -> bool {
        let has_room = self.queue.len() + frames.len() <= MAX_QUEUED_BYTES;
        if has_room {
            self.queue.extend_from_slice(frames);
        }
        has_room
    }

    /// Whether the client has not taken all that is queued for it.
    pub(super) fn is_blocked(&self) -> bool {
        self.blocked_since.is_some()
    }

    /// The reason to close this socket that a regular check finds, if there is one.
    pub(super) fn fault(&self) -> Option<LinkClosed> {
        if self
            .blocked_since
            .is_some_and(|since| since.elapsed() >= STALL_TIMEOUT)
        {
            Some(LinkClosed::Slow)
        } else {
            (!(self.ticket.is_allowed)()).then_some(LinkClosed::Access)
        }
    }

    /// Writes the queue, and is ready when it is empty. After a write error the queue is dropped.
    /// Reading goes on and finds the error too, so the client's last records are still forwarded.
    pub(super) fn poll_flush(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        if self.queue.is_empty() {
            return Poll::Ready(());
        }
        if self.poll_write(cx).is_pending() {
            self.blocked_since.get_or_insert_with(Instant::now);
            return Poll::Pending;
        }
        self.queue = Vec::new();
        self.written = 0;
        self.blocked_since = None;
        Poll::Ready(())
    }

    fn poll_write(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while self.written < self.queue.len() {
            let rest = &self.queue[self.written..];
            match ready!(Pin::new(&mut self.io).poll_write(cx, rest))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                count => self.written += count,
            }
            self.blocked_since = None;
        }
        Pin::new(&mut self.io).poll_flush(cx)
    }

    /// Reads once, and queues the complete records for `partner`, whose queue must be empty.
    /// Without a partner, a record is a violation of the protocol.
    pub(super) fn poll_read(
        &mut self,
        cx: &mut Context<'_>,
        partner: Option<&mut Self>,
    ) -> Poll<Result<Read, LinkClosed>> {
        if let Some(wait) = &mut self.wait {
            ready!(wait.as_mut().poll(cx));
            self.wait = None;
        }
        let mut unpaid = std::mem::take(&mut self.unpaid);
        if !unpaid.is_empty() {
            return Poll::Ready(self.pay(&mut unpaid, partner));
        }
        READ.with_borrow_mut(|buffer| {
            let count = ready!(self.poll_fill(cx, buffer))?;
            Poll::Ready(self.pay(&mut buffer[..count], partner))
        })
    }

    /// Receives as many of these bytes as the quota allows, and keeps the rest.
    fn pay(&mut self, bytes: &mut [u8], partner: Option<&mut Self>) -> Result<Read, LinkClosed> {
        let paid = self.ticket.pay(bytes.len());
        let (bytes, rest) = bytes.split_at_mut(paid.unwrap_or(0));
        self.unpaid = rest.to_vec();
        if let Err(throttled) = paid {
            self.wait = Some(Box::pin(sleep(throttled.wait)));
            return Ok(Read::Throttled(throttled.by));
        }
        self.receive(bytes, partner).map(|()| Read::Bytes)
    }

    fn poll_fill(
        &mut self,
        cx: &mut Context<'_>,
        buffer: &mut [u8],
    ) -> Poll<Result<usize, LinkClosed>> {
        let mut buffer = ReadBuf::new(buffer);
        let result = ready!(Pin::new(&mut self.io).poll_read(cx, &mut buffer));
        Poll::Ready(match (result, buffer.filled().len()) {
            (Ok(()), 0) => Err(LinkClosed::Client),
            (Ok(()), count) => Ok(count),
            // A TLS client may close its TCP connection without sending `close_notify`.
            (Err(error), _) if error.kind() == io::ErrorKind::UnexpectedEof => {
                Err(LinkClosed::Client)
            }
            (Err(_), _) => Err(LinkClosed::Error),
        })
    }

    /// Parses bytes from the client, queues its records for `partner`, and queues our replies to
    /// its control frames. Fails with the reason if the socket must be closed.
    fn receive(
        &mut self,
        bytes: &mut [u8],
        mut partner: Option<&mut Self>,
    ) -> Result<(), LinkClosed> {
        let (mut replies, mut forwarded) = (Vec::new(), 0);
        let on_message = |message: Message<'_>, _: &mut Vec<u8>| match (message, &mut partner) {
            (Message::Binary(record), Some(partner)) => {
                frame::write(&mut partner.queue, OpCode::Data(Data::Binary), record);
                forwarded += record.len() as u64;
                ControlFlow::Continue(())
            }
            _ => {
                let (code, reason) = explain(LinkClosed::Protocol);
                ControlFlow::Break(Close::new(code, reason))
            }
        };
        let status = self
            .websocket
            .receive(bytes, &mut replies, on_message)
            .status;
        self.ticket.shared.metrics.forwarded_bytes.inc_by(forwarded);
        let closed = match status {
            Status::Open => {
                self.queue_if_room(&replies);
                return Ok(());
            }
            Status::Closed(CloseReason::Peer(_)) => LinkClosed::Client,
            Status::Closed(CloseReason::Protocol(ProtocolError::MessageTooBig)) => {
                LinkClosed::Oversized
            }
            Status::Closing | Status::Closed(_) => LinkClosed::Protocol,
        };
        self.queue.extend_from_slice(&replies);
        Err(closed)
    }

    /// Delivers what is queued, and then closes the WebSocket with this reason.
    pub(super) async fn close(mut self, reason: LinkClosed) {
        self.ticket.stop_waiting();
        self.ticket.closed = Some(reason);
        let patience = match reason {
            // Skip the closing handshake, because a stalled or broken client would not read our
            // Close frame.
            LinkClosed::Slow | LinkClosed::Error => return,
            // This client may be on a slow network, with its partner's last records still to come.
            LinkClosed::Partner => STALL_TIMEOUT,
            _ => CLOSE_TIMEOUT,
        };
        let (code, text) = explain(reason);
        self.websocket.close(code, text, &mut self.queue);
        // Parse the unpaid bytes first. Otherwise the frames that follow, including the client's
        // Close, could not be parsed.
        let mut unpaid = std::mem::take(&mut self.unpaid);
        if !unpaid.is_empty() && self.websocket.status() == Status::Closing {
            let _ = self.receive(&mut unpaid, None);
        }
        drop(unpaid);
        let mut discarded = 0;
        let handshake = async {
            poll_fn(|cx| {
                let is_answered = self.poll_answer(cx, &mut discarded).is_ready();
                ready!(self.poll_flush(cx));
                if is_answered {
                    Poll::Ready(())
                } else {
                    Poll::Pending
                }
            })
            .await;
            let _ = self.io.shutdown().await;
            // Closing a socket with unread bytes resets it, and the client might lose our Close.
            let mut rest = (&mut self.io).take(MAX_DISCARDED_BYTES as u64);
            let _ = timeout(
                CLOSE_TIMEOUT,
                tokio::io::copy(&mut rest, &mut tokio::io::sink()),
            )
            .await;
        };
        let _ = timeout(patience, handshake).await;
    }

    /// Discards what the client sends. Returns `Ready` once the client has answered our Close
    /// frame, has disconnected, or has sent too much.
    fn poll_answer(&mut self, cx: &mut Context<'_>, discarded: &mut usize) -> Poll<()> {
        READ.with_borrow_mut(|buffer| {
            while self.websocket.status() == Status::Closing && *discarded < MAX_DISCARDED_BYTES {
                let Ok(count) = ready!(self.poll_fill(cx, buffer)) else {
                    break;
                };
                *discarded += count;
                let _ = self.receive(&mut buffer[..count], None);
            }
            Poll::Ready(())
        })
    }
}

/// Appends a notice as a text frame.
pub(super) fn write_notice(frames: &mut Vec<u8>, notice: Notice) {
    frame::write(frames, OpCode::Data(Data::Text), notice.as_str().as_bytes());
}

/// The close code and the text that tell a client why its socket is closed.
pub(super) const fn explain(reason: LinkClosed) -> (CloseCode, &'static str) {
    match reason {
        LinkClosed::Client => (CloseCode::Normal, ""),
        LinkClosed::Partner => (CloseCode::Normal, "the other end of the link has closed"),
        LinkClosed::Unpaired => (CloseCode::Again, "the other end of the link did not arrive"),
        LinkClosed::WaitLimit => (
            CloseCode::Again,
            "too many links from your address are waiting",
        ),
        LinkClosed::Taken => (CloseCode::Policy, "this link already has two ends"),
        LinkClosed::Access => (CloseCode::Policy, "you may no longer use this infohash"),
        LinkClosed::Protocol => (
            CloseCode::Policy,
            "send only binary messages, after \"paired\"",
        ),
        LinkClosed::Oversized => (CloseCode::Size, "the record is too large"),
        LinkClosed::Idle | LinkClosed::Slow => (CloseCode::Away, "nothing passed for a minute"),
        LinkClosed::Shutdown => (CloseCode::Away, "server is shutting down"),
        LinkClosed::Error => (CloseCode::Again, "the node that carried this link is gone"),
    }
}
