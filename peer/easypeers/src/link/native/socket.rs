//! The UDP socket of one connection, and what it shares with sockets of several: an empty datagram
//! after each burst, see `runtime`. Whoever waits for acknowledgements is woken by it too.

use std::fmt;
use std::io::{self, IoSliceMut};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU8, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::io::ReadBuf;
use tokio::sync::Notify;
use webrtc::runtime::{AsyncUdpSocket, RecvMeta, Transmit};

use super::cookie::{Hellos, ServerCookie};
use super::heartbeat::Heartbeat;
use super::intake::Intake;
use super::nonces::{Accounts, Nonces};
use super::permissions::Permissions;
use super::sctp_timers::MIN_RETRANSMISSION_TIMEOUT;
use super::udp::Udp;

/// Datagrams that the driver takes in at most before it acknowledges them.
const MAX_DATAGRAMS_PER_ACK: u8 = 64;

/// The state of a socket between two bursts of datagrams.
///
/// From a browser, a burst has two datagrams. The driver acknowledges once a burst, and Chromium sends four
/// packets at most for each acknowledgement. It expects one for every second packet (RFC 9260, section 6.2).
pub(super) struct Burst {
    state: AtomicU8,
    /// Datagrams read in this burst.
    read: AtomicU8,
    setup: Arc<Setup>,
}

/// What the sockets and timers of a connection need to know of it.
#[derive(Debug, Default)]
pub(super) struct Setup {
    /// Whether its channel is open.
    pub(super) is_open: AtomicBool,
    /// Whether the other side is a browser.
    pub(super) is_browser: AtomicBool,
    /// Whether it is being closed.
    pub(super) is_closing: AtomicBool,
    /// Whether data that arrives is dropped, see [`go_deaf`].
    is_deaf: AtomicBool,
    /// Turns that the driver had since it last waited.
    turns: AtomicU8,
    pub(super) intake: Intake,
    pub(super) heartbeat: Heartbeat,
    /// What the other side tells of its DTLS cookie.
    pub(super) server: OnceLock<ServerCookie>,
    /// Notified when the driver has taken in a whole burst, acknowledgements among it.
    pub(super) settled: Notify,
    #[cfg(quic)]
    pub(super) path: Arc<super::quic::Path>,
}

impl Setup {
    /// Turns that it takes the driver to send everything: what it reads from a TURN server becomes an event in the
    /// next one, and what it makes of an event is sent in the one after that.
    const TURNS_TO_FLUSH: u8 = 2;

    fn is_open(&self) -> bool {
        self.is_open.load(Ordering::Relaxed)
    }

    /// Hands a datagram to QUIC, if it is one of its own.
    #[cfg(quic)]
    pub(super) fn is_for_quic(&self, datagram: &[u8], from: SocketAddr) -> bool {
        self.path.takes(datagram, from)
    }

    #[cfg(not(quic))]
    pub(super) const fn is_for_quic(&self, _: &[u8], _: SocketAddr) -> bool {
        false
    }

    /// Datagrams that the driver gets in a burst.
    fn at_once(&self) -> u8 {
        if self.is_browser.load(Ordering::Relaxed) {
            2
        } else {
            MAX_DATAGRAMS_PER_ACK
        }
    }

    /// Datagrams that may go out in one call to the system. Those of a handshake go out on their own, see `cookie`.
    pub(super) fn max_segments(&self, socket: &Udp) -> usize {
        if self.is_open() {
            socket.max_segments()
        } else {
            1
        }
    }

    /// Whether the driver should have another turn at once, and not wait for a timer. On an open link,
    /// the empty datagram after each burst is enough.
    pub(super) fn needs_turn(&self) -> bool {
        if self.is_open() || self.is_closing.load(Ordering::Relaxed) {
            return false;
        }
        let needs_turn = self.turns.load(Ordering::Relaxed) < Self::TURNS_TO_FLUSH;
        if !needs_turn {
            self.turns.store(0, Ordering::Relaxed);
        }
        needs_turn
    }

    /// How long the driver sleeps when it asks for this time.
    pub(super) fn sleep_time(&self, asked: Duration) -> Duration {
        match self.is_closing.load(Ordering::Relaxed) {
            true => asked,
            false => self.heartbeat.stretch(asked),
        }
    }

    /// The driver has had that turn.
    pub(super) fn had_turn(&self) {
        self.turns.fetch_add(1, Ordering::Relaxed);
    }
}

/// Drops data that arrives, for a moment. After a second without an acknowledgement, SCTP sends all that is missing
/// again. Otherwise it repairs one loss in a round trip, and hundreds take a minute.
pub(super) fn go_deaf(setup: &Arc<Setup>) {
    if !setup.is_deaf.swap(true, Ordering::Relaxed) {
        let setup = Arc::clone(setup);
        tokio::spawn(async move {
            tokio::time::sleep(MIN_RETRANSMISSION_TIMEOUT).await;
            setup.is_deaf.store(false, Ordering::Relaxed);
        });
    }
}

impl Burst {
    const QUIET: u8 = 0;
    const READING: u8 = 1;
    const ENDING: u8 = 2;

    pub(super) fn new(setup: Arc<Setup>) -> Self {
        Self {
            state: AtomicU8::new(Self::QUIET),
            read: AtomicU8::new(0),
            setup,
        }
    }

    /// The stack sends something. Returns whether it is to go out.
    pub(super) fn sends(&self, transmit: &Transmit<'_>) -> bool {
        self.setup.intake.on_sent(transmit.destination);
        self.setup.heartbeat.lets_pass(transmit)
    }

    /// Whether the driver gets this datagram.
    pub(super) fn hears(&self, datagram: &[u8], from: SocketAddr) -> bool {
        let setup = &self.setup;
        if !setup.intake.takes(setup.is_open(), datagram, from) {
            return false;
        }
        setup.heartbeat.on_received(datagram, from);
        // Records of DTLS with data, maybe from a TURN server.
        let is_data = matches!(datagram, [23, ..] | [0x40..=0x4f, _, _, _, 23, ..]);
        !is_data || !setup.is_deaf.load(Ordering::Relaxed)
    }

    /// Whether nothing more may be read now.
    pub(super) fn is_over(&self, cx: &Context<'_>) -> bool {
        let is_reading = self.state.load(Ordering::Relaxed) == Self::READING;
        let is_over = is_reading && self.read.load(Ordering::Relaxed) >= self.setup.at_once();
        if is_over {
            self.state.store(Self::ENDING, Ordering::Relaxed);
            cx.waker().wake_by_ref();
        }
        is_over
    }

    /// A datagram was read.
    pub(super) fn read(&self) {
        let before = match self.state.swap(Self::READING, Ordering::Relaxed) {
            Self::READING => self.read.load(Ordering::Relaxed),
            _ => 0,
        };
        if before == 0 {
            // The driver has had a turn since the last burst, even if no empty datagram came between.
            self.setup.settled.notify_one();
        }
        self.read.store(before.saturating_add(1), Ordering::Relaxed);
    }

    /// There is nothing more to read. Ready when the empty datagram is due: at the second poll after a
    /// burst, because the driver makes the first one within the burst.
    pub(super) fn end(&self, cx: &Context<'_>) -> Poll<()> {
        match self.state.load(Ordering::Relaxed) {
            Self::READING => {
                self.state.store(Self::ENDING, Ordering::Relaxed);
                cx.waker().wake_by_ref();
                Poll::Pending
            }
            Self::ENDING => {
                self.state.store(Self::QUIET, Ordering::Relaxed);
                self.setup.settled.notify_one();
                Poll::Ready(())
            }
            _ => Poll::Pending,
        }
    }
}

/// Describes one datagram to the driver.
pub(super) fn received(meta: &mut [RecvMeta], from: SocketAddr, len: usize) -> usize {
    let Some(first) = meta.first_mut() else {
        return 0;
    };
    *first = RecvMeta::default();
    first.addr = from;
    first.len = len;
    first.stride = len.max(1);
    1
}

/// A UDP socket of one connection.
pub(super) struct LinkSocket {
    io: Arc<Udp>,
    local: SocketAddr,
    burst: Burst,
    setup: Arc<Setup>,
    hellos: Hellos,
    permissions: Mutex<Permissions>,
    nonces: Nonces,
}

impl fmt::Debug for LinkSocket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("LinkSocket").field(&self.local).finish()
    }
}

impl LinkSocket {
    pub(super) fn new(
        socket: std::net::UdpSocket,
        setup: Arc<Setup>,
        accounts: Arc<Accounts>,
    ) -> io::Result<Self> {
        Ok(Self {
            local: socket.local_addr()?,
            io: Arc::new(Udp::new(socket)?),
            burst: Burst::new(Arc::clone(&setup)),
            setup,
            hellos: Hellos::default(),
            permissions: Mutex::default(),
            nonces: Nonces::new(accounts),
        })
    }

    /// The next datagram for the WebRTC stack.
    fn poll_datagram(
        &self,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<SocketAddr>> {
        let mut from = ready!(self.io.poll_recv(cx, buf))?;
        while self.setup.is_for_quic(buf.filled(), from) {
            buf.clear();
            from = ready!(self.io.poll_recv(cx, buf))?;
        }
        Poll::Ready(Ok(from))
    }
}

impl AsyncUdpSocket for LinkSocket {
    fn local_addr(&self) -> io::Result<SocketAddr> {
        Ok(self.local)
    }

    fn poll_send(&self, cx: &mut Context<'_>, transmit: &Transmit<'_>) -> Poll<io::Result<usize>> {
        let permissions = self.permissions.lock();
        let mut permissions = permissions.unwrap_or_else(PoisonError::into_inner);
        let now = tokio::time::Instant::now().into_std();
        if !permissions.allow(now, transmit.contents) || !self.burst.sends(transmit) {
            return Poll::Ready(Ok(transmit.contents.len()));
        }
        drop(permissions);
        if !self.setup.is_open() {
            let (server, to) = (self.setup.server.get(), transmit.destination);
            if let Some(before) = self.hellos.sends(server, transmit.contents, to) {
                // If this is lost, both are sent again.
                let _ = self.io.try_send_to(&before, to);
            }
        }
        let renewed = self.nonces.renew(transmit.contents, transmit.destination);
        let mut what = transmit.clone();
        what.contents = renewed.as_deref().unwrap_or(transmit.contents);
        #[cfg(quic)]
        self.setup.path.on_sent(&self.io, &what);
        ready!(self.io.poll_send(cx, &what))?;
        Poll::Ready(Ok(transmit.contents.len()))
    }

    fn max_gso_segments(&self) -> usize {
        self.setup.max_segments(&self.io)
    }

    fn poll_recv(
        &self,
        cx: &mut Context<'_>,
        bufs: &mut [IoSliceMut<'_>],
        meta: &mut [RecvMeta],
    ) -> Poll<io::Result<usize>> {
        let Some(buf) = bufs.first_mut() else {
            return Poll::Ready(Ok(0));
        };
        if self.burst.is_over(cx) {
            return Poll::Pending;
        }
        let mut buf = ReadBuf::new(buf);
        let is_open = self.setup.is_open();
        if !is_open && let Some((answer, from)) = self.hellos.answer(self.setup.server.get(), cx) {
            buf.put_slice(&answer);
            self.burst.read();
            return Poll::Ready(Ok(received(meta, from, answer.len())));
        }
        match self.poll_datagram(cx, &mut buf) {
            Poll::Ready(Ok(from)) => {
                self.burst.read();
                let datagram = buf.filled();
                let is_good = self.burst.hears(datagram, from)
                    && (is_open || self.hellos.accepts(datagram))
                    && self.nonces.accepts(datagram);
                let length = if is_good { datagram.len() } else { 0 };
                Poll::Ready(Ok(received(meta, from, length)))
            }
            Poll::Ready(Err(error)) => Poll::Ready(Err(error)),
            Poll::Pending => {
                ready!(self.burst.end(cx));
                Poll::Ready(Ok(received(meta, self.local, 0)))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::task::Waker;

    use super::*;

    /// Datagrams of a long row that the driver takes in before it has a turn.
    fn burst(setup: Setup) -> u8 {
        let burst = Burst::new(Arc::new(setup));
        let cx = Context::from_waker(Waker::noop());
        let row = || {
            let mut read = 0;
            while !burst.is_over(&cx) {
                burst.read();
                read += 1;
            }
            read
        };
        let first = row();
        assert_eq!(row(), first, "each time");
        first
    }

    #[test]
    fn a_browser_gets_an_acknowledgement_for_every_second_datagram() {
        let open = |is_browser: bool| Setup {
            is_open: true.into(),
            is_browser: is_browser.into(),
            ..Setup::default()
        };
        assert_eq!(burst(open(true)), 2);
        assert_eq!(burst(open(false)), MAX_DATAGRAMS_PER_ACK);
    }
}
