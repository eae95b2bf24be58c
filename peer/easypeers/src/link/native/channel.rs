//! Sends and receives on an open native link.
//!
//! Byte slices of any length are sent in messages of at most 16 KiB, and messages are received in
//! order. Sending waits while the send window is full (see `window`). The WebRTC stack stops
//! reading from the network when about 512 received messages are unread.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use easypeers_proto::crypto::admission::Role;
use futures_util::FutureExt;
use tokio::sync::{Mutex, watch};
use tokio::time::Instant;
use webrtc::data_channel::{DataChannel, DataChannelEvent};

use super::connection::Connection;
use super::window::{MAX_WINDOW, Window};
use super::{LinkError, LinkEvent, MAX_PIECE, Terms};
use crate::link::state::State;

/// How often the sender polls for acknowledgements while no packets arrive. It is longer than
/// SCTP's acknowledgement delay.
const ACK_POLL_INTERVAL: Duration = Duration::from_millis(300);

/// The size of the receive buffer of Chromium's sockets. Data beyond it is lost while the browser
/// waits for a processor.
const BROWSER_SOCKET_BUFFER_BYTES: usize = 64 << 10;

/// The connection and its data channel, which the sender and the receiver share. The connection
/// closes when both are dropped.
pub(super) struct Open {
    pub(super) connection: Connection,
    channel: Arc<dyn DataChannel>,
    state: watch::Receiver<State>,
}

impl fmt::Debug for Open {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Open")
            .field("connection", &self.connection)
            .finish_non_exhaustive()
    }
}

/// An open link. Dropping it closes it.
#[derive(Debug)]
pub struct Link {
    pub(super) open: Arc<Open>,
    terms: Terms,
    /// Whether this is an extra connection of another link, which must send each slice as a single
    /// message.
    pub(super) is_extra: bool,
    /// What is needed to run QUIC over this link's network path.
    #[cfg(quic)]
    pub(crate) quic: Option<super::quic::Quic>,
}

impl Link {
    pub(super) fn new(
        connection: Connection,
        channel: Arc<dyn DataChannel>,
        state: watch::Receiver<State>,
        terms: Terms,
    ) -> Self {
        let open = Arc::new(Open {
            connection,
            channel,
            state,
        });
        Self {
            open,
            terms,
            is_extra: false,
            #[cfg(quic)]
            quic: None,
        }
    }

    /// Makes QUIC possible, with the certificate that our description names.
    #[cfg(quic)]
    pub(super) fn with_quic(mut self, transport: &super::Transport) -> Self {
        let (path, certificate) = (self.open.connection.path(), transport.certificate());
        self.quic = Some(super::quic::Quic::new(path, certificate, &self.terms));
        self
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
        let state = self.open.state.clone();
        // `spare` is how far the window may exceed the bandwidth-delay product. The `narrow` window
        // starts small and splits data into short messages, in case the path is very slow.
        let spare = if self.terms.is_browser() {
            BROWSER_SOCKET_BUFFER_BYTES
        } else {
            MAX_WINDOW
        };
        let window = match self.terms.is_browser() || self.is_extra {
            true => Window::new(Instant::now(), spare),
            false => Window::narrow(Instant::now(), spare),
        };
        let sender = LinkSender {
            open: Arc::clone(&self.open),
            piece: self.terms.remote_max_message.clamp(1, MAX_PIECE),
            window: Mutex::new(window),
        };
        let receiver = LinkReceiver {
            open: self.open,
            state,
            told_suspect: false,
            ended: false,
        };
        (sender, receiver)
    }
}

/// The sending half.
#[derive(Debug)]
pub struct LinkSender {
    open: Arc<Open>,
    /// The most bytes in one data channel message.
    piece: usize,
    /// Locked during a whole `send`, so that the messages of two concurrent calls do not
    /// interleave.
    window: Mutex<Window>,
}

impl LinkSender {
    /// Sends bytes, in order, and waits while the path is full. Returns how many bytes are not
    /// acknowledged.
    ///
    /// # Errors
    ///
    /// [`LinkError::Closed`] when the link is closed by either side, [`LinkError::Timeout`] when
    /// nothing was acknowledged for 20 s. Some of the bytes may have been sent.
    pub async fn send(&self, mut bytes: &[u8]) -> Result<usize, LinkError> {
        let mut window = self.window.lock().await;
        while !bytes.is_empty() {
            self.wait_until(&mut window, Window::may_send).await?;
            let longest = window.narrow_piece().unwrap_or(self.piece);
            let piece;
            (piece, bytes) = bytes.split_at(bytes.len().min(longest).min(self.piece));
            let sent = self.open.channel.send(piece.into()).await;
            sent.map_err(|_| LinkError::Closed)?;
            window.on_sent(Instant::now(), piece.len());
        }
        Ok(window.outstanding())
    }

    /// Waits until more bytes are acknowledged, or returns at once if none are in flight. Returns
    /// how many remain in flight.
    ///
    /// # Errors
    ///
    /// As [`send`](Self::send).
    pub async fn acknowledged(&self) -> Result<usize, LinkError> {
        let mut window = self.window.lock().await;
        let before = window.outstanding();
        self.wait_until(&mut window, |_, _, left| left == 0 || left < before)
            .await
    }

    /// Bytes sent that the other side has not acknowledged.
    async fn outstanding(&self) -> Result<usize, LinkError> {
        let outstanding = self.open.channel.outstanding_bytes().await;
        outstanding.map_err(|_| LinkError::Closed)
    }

    /// Waits until `condition` holds for the window and the bytes in flight, and returns those
    /// bytes.
    async fn wait_until(
        &self,
        window: &mut Window,
        condition: impl Fn(&mut Window, Instant, usize) -> bool,
    ) -> Result<usize, LinkError> {
        loop {
            let outstanding = self.outstanding().await?;
            let now = Instant::now();
            let was_narrow = window.narrow_piece().is_some();
            window.on_outstanding(now, outstanding);
            if was_narrow && window.narrow_piece().is_none() {
                // The path has proved not to be very slow, so QUIC may be used on it.
                #[cfg(quic)]
                self.open.connection.path().set_wide();
            }
            if window.is_stalled(now) {
                return Err(LinkError::Timeout);
            }
            if condition(window, now, outstanding) {
                return Ok(outstanding);
            }
            if self.open.state.borrow().is_over() {
                return Err(LinkError::Closed);
            }
            let pause = match window.pause(now) {
                Duration::ZERO => ACK_POLL_INTERVAL,
                pause => pause.min(ACK_POLL_INTERVAL),
            };
            let _ = tokio::time::timeout(pause, self.open.connection.settled()).await;
        }
    }

    /// Closes the link. What is not acknowledged may be lost. Idempotent.
    pub async fn close(&self) {
        self.open.connection.close().await;
    }
}

/// The receiving half.
#[derive(Debug)]
pub struct LinkReceiver {
    open: Arc<Open>,
    state: watch::Receiver<State>,
    /// Whether the last change that we reported was `Suspect`, meaning that the remote peer had
    /// stopped answering.
    told_suspect: bool,
    ended: bool,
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
        while !self.ended {
            let state = *self.state.borrow_and_update();
            if state.is_over() {
                return self.last_words(state);
            }
            if (state == State::Suspect) != self.told_suspect {
                self.told_suspect = !self.told_suspect;
                return Some(if self.told_suspect {
                    LinkEvent::Suspect
                } else {
                    LinkEvent::Recovered
                });
            }
            tokio::select! {
                biased;
                event = self.open.channel.poll() => match event {
                    Some(DataChannelEvent::OnMessage(message)) => {
                        self.open.connection.on_delivered(message.data.len());
                        return Some(LinkEvent::Data(message.data.into()));
                    }
                    Some(DataChannelEvent::OnClose) | None => return self.end(),
                    Some(_) => {}
                },
                changed = self.state.changed() => {
                    if changed.is_err() {
                        return self.end();
                    }
                }
            }
        }
        None
    }

    /// Returns the next message that arrived before the connection ended, or `None` when none is
    /// left.
    fn last_words(&mut self, state: State) -> Option<LinkEvent> {
        if state == State::Violated {
            return self.end();
        }
        loop {
            match self.open.channel.poll().now_or_never() {
                Some(Some(DataChannelEvent::OnMessage(message))) => {
                    return Some(LinkEvent::Data(message.data.into()));
                }
                Some(Some(event)) if !matches!(event, DataChannelEvent::OnClose) => {}
                _ => return self.end(),
            }
        }
    }

    /// Closes the connection now, because the sending half may not be dropped for a while.
    fn end(&mut self) -> Option<LinkEvent> {
        self.ended = true;
        let open = Arc::clone(&self.open);
        tokio::spawn(async move { open.connection.close().await });
        None
    }
}
