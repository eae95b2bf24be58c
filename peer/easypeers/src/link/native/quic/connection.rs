//! Drives the QUIC connection that runs beside a WebRTC link.
//!
//! It feeds QUIC the datagrams that arrive, runs its timers, and sends its packets over the link's
//! socket. Each connection has an endpoint of its own.

use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4};
use std::num::NonZeroUsize;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use noq_proto::{
    ClientConfig, ConnectionError, ConnectionHandle, ConnectionId, DatagramEvent, Endpoint,
    EndpointConfig, Event, FourTuple, ServerConfig, TransportConfig, VarInt,
};
use tokio::time::{Instant, Sleep, sleep_until};

use super::{Call, Listener, Path, QuicError, congestion};
use crate::rt;

/// The remote address that QUIC is given. Nothing is sent there, because the link routes the
/// datagrams itself.
const PLACEHOLDER_REMOTE_ADDRESS: SocketAddr =
    SocketAddr::V4(SocketAddrV4::new(Ipv4Addr::new(192, 0, 2, 1), 1));

/// Milliseconds of silence after which a connection is lost. This is half of the time after which
/// the protocol sends direct messages again.
const IDLE_TIMEOUT_MS: u32 = 5000;

/// How often an idle connection sends a keep-alive packet.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_millis(1500);

/// The round-trip time to assume until one is measured. A lost first packet is retransmitted after
/// three times this.
const INITIAL_RTT: Duration = Duration::from_millis(100);

/// Bytes of one stream that may be in flight or unread. Enough for 1 Gbit/s at 50 ms.
pub(super) const STREAM_WINDOW: u32 = 8 << 20;

/// Bytes of all streams together that may be in flight or unread.
pub(super) const CONNECTION_WINDOW: u32 = 12 << 20;

/// The streams that each side opens: one for small frames, one for large frames, and one to confirm
/// the frames that it has read.
const MAX_STREAMS: u32 = 3;

/// The most datagrams that are processed in one batch, before acknowledgements are sent.
const MAX_DATAGRAMS_PER_ACK: usize = 256;

fn now() -> std::time::Instant {
    Instant::now().into_std()
}

fn endpoint(server: Option<ServerConfig>) -> Endpoint {
    let mut config = EndpointConfig::default();
    // QUIC shares a socket with DTLS, and the fixed bit is how we tell their packets apart.
    config.grease_quic_bit(false);
    // Without MTU discovery, datagrams have at most 1,200 bytes. The data channel's are at least as
    // long, so the path is known to carry them.
    Endpoint::new(Arc::new(config), server.map(Arc::new), false)
}

fn transport() -> Arc<TransportConfig> {
    let mut config = TransportConfig::default();
    config
        .max_concurrent_bidi_streams(VarInt::from_u32(0))
        .max_concurrent_uni_streams(MAX_STREAMS.into())
        .stream_receive_window(STREAM_WINDOW.into())
        .receive_window(CONNECTION_WINDOW.into())
        .datagram_receive_buffer_size(None)
        .max_idle_timeout(Some(VarInt::from_u32(IDLE_TIMEOUT_MS).into()))
        .keep_alive_interval(Some(KEEP_ALIVE_INTERVAL))
        .initial_rtt(INITIAL_RTT)
        .mtu_discovery_config(None)
        .congestion_controller_factory(Arc::new(congestion::Factory));
    Arc::new(config)
}

/// A QUIC connection. Dropping it sends CONNECTION_CLOSE to the other side.
#[derive(Debug)]
pub(super) struct Connection {
    pub(super) state: Box<noq_proto::Connection>,
    endpoint: Box<Endpoint>,
    handle: ConnectionHandle,
    path: Arc<Path>,
    is_up: bool,
    timer: Pin<Box<Sleep>>,
    arrived: Vec<BytesMut>,
    /// Datagrams that the socket has not taken yet, and the size of each.
    unsent: Vec<u8>,
    size: usize,
}

impl Connection {
    /// Starts a connection as the client. The first connection id begins with the link's tag, by
    /// which the other side tells which link it is for.
    pub(super) fn start(link: &Listener) -> Result<Self, QuicError> {
        let id = ConnectionId::new(&[link.tag, rt::random()].concat());
        let mut config = ClientConfig::new(Arc::new(link.quic.tls.client()?));
        config.transport_config(transport());
        config.initial_dst_cid_provider(Arc::new(move || id));
        let mut endpoint = endpoint(None);
        let started = endpoint.connect(now(), config, PLACEHOLDER_REMOTE_ADDRESS, "easypeers");
        let started = started.map_err(|_| QuicError::Setup)?;
        Ok(Self::new(link, endpoint, started))
    }

    /// Accepts a connection as the server. The `Call` is the client's first packet.
    pub(super) fn accept(link: &Listener, Call(datagram): Call) -> Result<Self, QuicError> {
        let mut config = ServerConfig::with_crypto(Arc::new(link.quic.tls.server()?));
        config.transport_config(transport()).migration(false);
        let (mut endpoint, unused) = (endpoint(Some(config)), &mut Vec::new());
        let event = endpoint.handle(
            now(),
            FourTuple::new(PLACEHOLDER_REMOTE_ADDRESS, None),
            None,
            datagram,
            unused,
        );
        let Some(DatagramEvent::NewConnection(incoming)) = event else {
            return Err(QuicError::Setup);
        };
        let accepted = endpoint.accept(incoming, now(), unused, None);
        let accepted = accepted.map_err(|error| QuicError::Lost(error.cause))?;
        Ok(Self::new(link, endpoint, accepted))
    }

    fn new(
        link: &Listener,
        endpoint: Endpoint,
        (handle, state): (ConnectionHandle, noq_proto::Connection),
    ) -> Self {
        Self {
            state: Box::new(state),
            endpoint: Box::new(endpoint),
            handle,
            path: Arc::clone(&link.quic.path),
            is_up: false,
            timer: Box::pin(sleep_until(Instant::now())),
            arrived: Vec::new(),
            unsent: Vec::new(),
            size: 0,
        }
    }

    /// Whether the handshake is complete.
    pub(super) const fn is_up(&self) -> bool {
        self.is_up
    }

    /// Sends pending packets, then waits for a datagram, a timer or room in the socket, and handles
    /// that. This is cancel safe.
    ///
    /// If both sides have started a connection at once, it returns the other side's first packet.
    pub(super) async fn turn(&mut self, link: &mut Listener) -> Result<Option<Call>, QuicError> {
        self.transmit();
        let due = self.state.poll_timeout().map(Instant::from_std);
        if let Some(due) = due.filter(|due| *due != self.timer.deadline()) {
            self.timer.as_mut().reset(due);
        }
        tokio::select! {
            biased;
            _ = link.datagrams.recv_many(&mut self.arrived, MAX_DATAGRAMS_PER_ACK) => {}
            () = &mut self.timer, if due.is_some() => {}
            () = self.path.writable(), if !self.unsent.is_empty() => {}
        }
        let now = now();
        let call = self.take_in(now, link);
        if self.state.poll_timeout().is_some_and(|due| due <= now) {
            self.state.handle_timeout(now);
        }
        self.on_events()?;
        Ok(call)
    }

    fn transmit(&mut self) {
        let most = NonZeroUsize::new(self.path.max_segments()).unwrap_or(NonZeroUsize::MIN);
        // The clock is read only once, so that the pacer's budget runs out and ends the loop.
        let now = now();
        while self.unsent.is_empty() || self.path.try_send(&self.unsent, self.size) {
            self.unsent.clear();
            let Some(transmit) = self.state.poll_transmit(now, most, &mut self.unsent) else {
                return self.unsent.clear();
            };
            self.unsent.truncate(transmit.size);
            self.size = transmit.segment_size.unwrap_or(transmit.size);
        }
    }

    /// Passes the datagrams that have arrived to QUIC. If we are the client and one of them starts
    /// a connection of the other side, that one is returned instead.
    fn take_in(&mut self, now: std::time::Instant, link: &Listener) -> Option<Call> {
        let (mut call, from) = (None, FourTuple::new(PLACEHOLDER_REMOTE_ADDRESS, None));
        for datagram in self.arrived.drain(..) {
            if self.state.side().is_client() && link.is_call(&datagram) {
                call = Some(Call(datagram));
                continue;
            }
            match self
                .endpoint
                .handle(now, from, None, datagram, &mut Vec::new())
            {
                Some(DatagramEvent::ConnectionEvent(_, event)) => self.state.handle_event(event),
                Some(DatagramEvent::NewConnection(second)) => self.endpoint.ignore(second),
                // No reset is sent, because the packet may be for another link between the same two
                // ports.
                Some(DatagramEvent::Response(_)) | None => {}
            }
        }
        call
    }

    fn on_events(&mut self) -> Result<(), QuicError> {
        while let Some(event) = self.state.poll_endpoint_events() {
            if let Some(answer) = self.endpoint.handle_event(self.handle, event) {
                self.state.handle_event(answer);
            }
        }
        while let Some(event) = self.state.poll() {
            match event {
                Event::Connected => self.is_up = true,
                Event::ConnectionLost {
                    reason: ConnectionError::ApplicationClosed(_),
                } => return Err(QuicError::Closed),
                Event::ConnectionLost { reason } => return Err(QuicError::Lost(reason)),
                _ => {}
            }
        }
        Ok(())
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        if !self.state.is_closed() {
            self.state.close(now(), VarInt::from_u32(0), Bytes::new());
        }
        self.transmit();
    }
}
