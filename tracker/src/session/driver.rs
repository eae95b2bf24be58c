//! The task of one WebSocket connection. It reads the socket, decodes frames, passes messages to a
//! [`Handler`], flushes the outbox, and performs the closing handshake.
//!
//! Only this task reads from the socket, but any task may write to it (see [`Connection`]). Reads
//! go into a thread-local buffer, so an idle connection needs no buffer of its own. We use
//! `poll_read` because it clears the socket's readiness after a short read, so a message costs one
//! system call. `try_read` would need two.
//!
//! The task also carries out other tasks' requests to close the connection, and charges partly
//! received messages to the memory limit (`--max-buffered`).

use std::cell::RefCell;
use std::future::poll_fn;
use std::io;
use std::mem;
use std::ops::ControlFlow;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use easypeers_proto::tracker::refusal::{CLOSE_UNAUTHORIZED, TOKEN_EXPIRED};
use tokio::io::{AsyncRead, ReadBuf};
use tokio::time::{Sleep, sleep};

use crate::clock::Clock;
use crate::net::socket::ReadHalf;
use crate::session::connection::Connection;
use crate::telemetry::metrics::{ClosedBy, Metrics, Size};
use crate::ws::frame::write_close;
use crate::ws::{CLOSE_TIMEOUT, Close, CloseCode, CloseReason, Message, Status, WebSocket};

/// Handles the messages of one connection. The tracker's protocols implement it, and so does the
/// echo server for WebSocket conformance tests.
pub trait Handler: Send + Unpin + 'static {
    /// A whole message has arrived. `Break` closes the connection with that code.
    fn on_message(
        &mut self,
        connection: &Arc<Connection>,
        message: Message<'_>,
    ) -> ControlFlow<Close>;

    /// Called with the number of received frames that completed no message: pings, pongs and
    /// fragments. It lets a handler rate-limit them. `Break` closes the connection with that code.
    fn on_extra_frames(&mut self, _: &Arc<Connection>, _: usize) -> ControlFlow<Close> {
        ControlFlow::Continue(())
    }

    /// Called whenever the task runs. May register timers of its own with `cx`.
    fn poll(&mut self, connection: &Arc<Connection>, cx: &mut Context<'_>);

    /// Called once when the connection stops delivering messages, so that the handler can clean up.
    fn on_end(&mut self, connection: &Arc<Connection>);
}

/// How long we wait for a client to disconnect after we have closed it for exceeding a limit. This
/// is shorter than [`CLOSE_TIMEOUT`], because reading its flood costs CPU time.
const FLOOD_TIMEOUT: Duration = Duration::from_secs(1);

/// Bytes read at a time.
const READ_BUFFER_BYTES: usize = 64 * 1024;

thread_local! {
    /// The bytes as they come from the socket.
    static READ: RefCell<Box<[u8]>> = RefCell::new(vec![0; READ_BUFFER_BYTES].into());
    /// The decrypted bytes of a TLS connection.
    static PLAIN: RefCell<Box<[u8]>> = RefCell::new(vec![0; READ_BUFFER_BYTES].into());
}

/// The state of a connection's task. Dropping it calls [`Handler::on_end`], even after a panic.
#[derive(Debug)]
pub(crate) struct Driver<H: Handler> {
    socket: ReadHalf,
    connection: Arc<Connection>,
    websocket: WebSocket,
    handler: H,
    metrics: Arc<Metrics>,
    clock: Clock,
    tls: bool,
    /// Set when closing begins: the reason, and a timer for [`CLOSE_TIMEOUT`].
    closing: Option<(ClosedBy, Pin<Box<Sleep>>)>,
    /// The bytes that are buffered for a partly received message, as last charged to the
    /// connection.
    unfinished: usize,
    /// Whether [`Handler::on_end`] has been called.
    ended: bool,
    /// Whether the client vanished, or its browser tab was closed, before we began to close the
    /// connection. Only then are the other peers of its swarms told that it is gone.
    is_abrupt: bool,
    /// Our side of TCP is shut down. What still arrives is read and thrown away, because closing a
    /// socket with unread bytes resets it, and the client might then never see our Close.
    shut: bool,
}

impl<H: Handler> Drop for Driver<H> {
    fn drop(&mut self) {
        self.end();
    }
}

impl<H: Handler> Driver<H> {
    pub(crate) fn new(
        socket: ReadHalf,
        connection: Arc<Connection>,
        max_message: usize,
        handler: H,
        metrics: Arc<Metrics>,
        clock: Clock,
    ) -> Self {
        let tls = connection.is_tls();
        let mut websocket = WebSocket::new(max_message);
        if connection.has_deflate() {
            websocket.allow_deflate();
        }
        Self {
            socket,
            connection,
            websocket,
            handler,
            metrics,
            clock,
            tls,
            closing: None,
            unfinished: 0,
            ended: false,
            is_abrupt: false,
            shut: false,
        }
    }

    /// Runs the connection until it ends.
    ///
    /// This method borrows `self`, and the bytes that arrived with the upgrade request go to
    /// [`take`](Self::take) instead. A future that owned the driver or those bytes would double the
    /// task's memory for the lifetime of the connection.
    pub(crate) async fn run(&mut self) -> ClosedBy {
        poll_fn(|cx| self.poll(cx)).await
    }

    /// Handles bytes that arrived together with the upgrade request, and are decrypted already.
    /// Returns false if TLS fails on the data that it still had buffered.
    pub(crate) fn take(&mut self, mut early: Vec<u8>) -> bool {
        self.receive(&mut early);
        !self.tls || self.decrypt(&[]).is_ok()
    }

    /// Stops further sending, and calls `Handler::on_end` once. Unless the end was abrupt, it first
    /// clears the flag that would make the handler report the client's peers as gone.
    fn end(&mut self) {
        self.connection.end();
        if !mem::replace(&mut self.ended, true) {
            if !self.is_abrupt {
                self.connection.set_hears_of_gone(false);
            }
            self.handler.on_end(&self.connection);
        }
    }

    /// One turn of the task: handles a request to close, polls the handler, reads and flushes.
    /// Returns the reason when the connection is over.
    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<ClosedBy> {
        self.connection.register_owner(cx);
        // Check the close timer before reading. A flooding client uses up the task's cooperative
        // budget in Tokio, and a timer that is polled after that never fires.
        if let Poll::Ready(by) = self.poll_closed(cx) {
            return Poll::Ready(by);
        }
        if let Some(by) = self.connection.close_requested() {
            match by {
                ClosedBy::Shutdown => self.leave(by),
                ClosedBy::Token => {
                    self.dismiss(by, CLOSE_UNAUTHORIZED.into(), TOKEN_EXPIRED);
                }
                ClosedBy::Denied => {
                    let reason = "this tracker no longer serves your address or origin";
                    self.dismiss(by, CloseCode::Policy, reason);
                }
                ClosedBy::PeerId => {
                    self.dismiss(by, CloseCode::Policy, "another connection has this id");
                }
                ClosedBy::Protocol => self.dismiss(by, CloseCode::Policy, "see the last message"),
                ClosedBy::Client => self.dismiss(by, CloseCode::Normal, ""),
                // For the other reasons, such as a slow or dead client, we skip the closing
                // handshake. The client would not read our Close frame.
                _ => return Poll::Ready(by),
            }
        }
        if self.closing.is_none() {
            self.handler.poll(&self.connection, cx);
        }
        if let Poll::Ready(Err(_)) = self.connection.poll_flush(cx, self.clock) {
            return Poll::Ready(self.on_socket_end(ClosedBy::Error));
        }
        if let Poll::Ready(result) = self.poll_read(cx) {
            let by = if result.is_ok() {
                ClosedBy::Client
            } else {
                ClosedBy::Error
            };
            return Poll::Ready(self.on_socket_end(by));
        }
        // Reading may have queued frames, pongs and Close among them.
        match self.connection.poll_flush(cx, self.clock) {
            Poll::Ready(Err(_)) => return Poll::Ready(self.on_socket_end(ClosedBy::Error)),
            Poll::Ready(Ok(())) if !self.shut && self.is_closed() => {
                self.connection.shut_down_writing();
                self.shut = true;
            }
            _ => {}
        }
        self.poll_closed(cx)
    }

    /// Returns `Ready` when the closing handshake has timed out.
    fn poll_closed(&mut self, cx: &mut Context<'_>) -> Poll<ClosedBy> {
        match &mut self.closing {
            Some((by, deadline)) => {
                ready!(deadline.as_mut().poll(cx));
                Poll::Ready(*by)
            }
            None => Poll::Pending,
        }
    }

    fn is_closed(&self) -> bool {
        matches!(self.websocket.status(), Status::Closed(_))
    }

    /// Handles the end or failure of the socket. Returns the reason for which we were already
    /// closing the connection, or otherwise `by`.
    fn on_socket_end(&mut self, by: ClosedBy) -> ClosedBy {
        self.is_abrupt = self.closing.is_none();
        self.closing.as_ref().map_or(by, |(by, _)| *by)
    }

    /// Reads and handles all available bytes. Returns `Ready` at the end of the stream or on an
    /// error.
    fn poll_read(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        READ.with_borrow_mut(|buffer| {
            loop {
                let mut read = ReadBuf::new(buffer);
                ready!(Pin::new(&mut self.socket).poll_read(cx, &mut read))?;
                let count = read.filled().len();
                if count == 0 {
                    return Poll::Ready(Ok(()));
                }
                self.connection.hear(self.clock.now_us());
                self.metrics.received_bytes.inc_by(count as u64);
                self.connection.visit().on_signalling(count);
                if self.tls {
                    self.decrypt(&buffer[..count])?;
                } else {
                    self.receive(&mut buffer[..count]);
                }
            }
        })
    }

    fn decrypt(&mut self, mut bytes: &[u8]) -> io::Result<()> {
        PLAIN.with_borrow_mut(|plain| {
            loop {
                let (used, filled) = self.connection.decrypt(bytes, plain)?;
                bytes = &bytes[used..];
                self.receive(&mut plain[..filled]);
                if used == 0 && filled == 0 {
                    return Ok(());
                }
            }
        })
    }

    /// Decodes plaintext bytes, passes whole messages to the handler, and sends the pongs and Close
    /// frames that result. Begins closing if the client, a protocol error or the handler ends the
    /// WebSocket.
    fn receive(&mut self, bytes: &mut [u8]) {
        let mut out = Vec::new();
        let (handler, connection) = (&mut self.handler, &self.connection);
        // `broken` is the code with which the handler has closed the connection, if it has.
        let (mut broken, mut delivered) = (None, false);
        let received = self.websocket.receive(bytes, &mut out, |message, out| {
            if !out.is_empty() {
                connection.send(out);
                out.clear();
            }
            delivered = true;
            let flow = handler.on_message(connection, message);
            if let ControlFlow::Break(close) = &flow {
                broken = Some(close.code);
            }
            flow
        });
        if received.extra > 0
            && let ControlFlow::Break(close) = self
                .handler
                .on_extra_frames(&self.connection, received.extra)
        {
            if received.status == Status::Open {
                broken = Some(close.code);
            }
            self.websocket.close(close.code, &close.reason, &mut out);
        }
        let status = self.websocket.status();
        match status {
            _ if out.is_empty() => {}
            Status::Open => {
                self.connection.send(&out);
            }
            Status::Closing | Status::Closed(_) => self.connection.send_last(&out),
        }
        self.keep(delivered);
        if received.deflated > 0 {
            let sizes = &self.metrics.inflated_bytes;
            sizes.add(Size::Before, received.deflated);
            sizes.add(Size::After, received.inflated);
        }
        let by = match status {
            Status::Open => return,
            Status::Closed(CloseReason::Protocol(error)) => {
                tracing::debug!(connection = self.connection.id(), %error, "protocol error");
                ClosedBy::Protocol
            }
            _ => match broken {
                None | Some(CloseCode::Normal) => ClosedBy::Client,
                Some(CloseCode::Invalid) => ClosedBy::Protocol,
                Some(_) => ClosedBy::Limit,
            },
        };
        // Browsers send 1001 for a tab that is closed.
        self.is_abrupt = self.closing.is_none()
            && status == Status::Closed(CloseReason::Peer(Some(CloseCode::Away)));
        self.begin_closing(by);
    }

    /// Charges a partly received message to the connection's memory account, and records when it
    /// began, so that the periodic sweep of connections can time it out.
    ///
    /// `delivered` means that this read completed an earlier message, which restarts the timeout.
    fn keep(&mut self, delivered: bool) {
        let (before, now) = (self.unfinished, self.websocket.heap_size());
        if before != now {
            self.connection.resize(before, now);
            self.unfinished = now;
        }
        if now == 0 && before > 0 {
            self.connection.set_unfinished(None);
        } else if now > 0 && (before == 0 || delivered) {
            self.connection.set_unfinished(Some(self.clock.now_ms()));
        }
    }

    /// Begins the closing handshake at shutdown. We keep handling messages until the client's Close
    /// frame arrives, so that a WebRTC answer in flight still reaches the peer that waits for it.
    fn leave(&mut self, by: ClosedBy) {
        if self.closing.is_some() {
            return;
        }
        let mut out = Vec::new();
        write_close(&mut out, CloseCode::Away, "server is shutting down");
        self.connection.send_last(&out);
        self.closing = Some((by, Box::pin(sleep(CLOSE_TIMEOUT))));
    }

    /// Sends a Close frame with this code and reason, and ignores all further messages of the
    /// client.
    fn dismiss(&mut self, by: ClosedBy, code: CloseCode, reason: &str) {
        if self.closing.is_some() {
            return;
        }
        let mut out = Vec::new();
        self.websocket.close(code, reason, &mut out);
        self.connection.send_last(&out);
        self.begin_closing(by);
    }

    /// Starts the timer after which we stop waiting for the client to disconnect, and ends the
    /// session.
    fn begin_closing(&mut self, by: ClosedBy) {
        if self.closing.is_none() {
            let timeout = match by {
                ClosedBy::Limit => FLOOD_TIMEOUT,
                _ => CLOSE_TIMEOUT,
            };
            self.closing = Some((by, Box::pin(sleep(timeout))));
        }
        self.end();
    }
}
