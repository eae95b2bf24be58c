//! Wraps a peer connection of the `webrtc` crate (*the stack*). The stack's callbacks update states
//! that tasks can wait on, and pass on the data channel that the remote peer opens.
//!
//! Dropping a [`Connection`] closes it. To avoid a reference cycle, the handler holds nothing that
//! owns the connection: an unclaimed data channel is dropped with the receiver of its queue.

use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use easypeers_proto::crypto::admission::Role;
use easypeers_proto::wire::description::Cookie;
use tokio::sync::{mpsc, watch};
use webrtc::data_channel::DataChannel;
use webrtc::peer_connection::{
    PeerConnection, PeerConnectionEventHandler, RTCIceCandidate, RTCIceCandidateType,
    RTCIceGatheringState, RTCPeerConnectionIceErrorEvent, RTCPeerConnectionIceEvent,
    RTCPeerConnectionState,
};

use super::Terms;
use super::cookie::ServerCookie;
use super::socket::Setup;
use super::streams::{Experience, Streams};
use crate::link::state::{Gathering, State};

/// The event handler that the WebRTC stack calls.
#[derive(Debug)]
pub(super) struct Handler {
    state: watch::Sender<State>,
    gathering: watch::Sender<Gathering>,
    channel: mpsc::Sender<Arc<dyn DataChannel>>,
    /// What this peer has learnt about its TURN servers. The handler adds their refusals.
    experience: Arc<Experience>,
}

/// The receivers for what a [`Handler`] reports.
pub(super) struct Signals {
    pub(super) state: watch::Receiver<State>,
    pub(super) gathering: watch::Receiver<Gathering>,
    pub(super) channel: mpsc::Receiver<Arc<dyn DataChannel>>,
}

impl Handler {
    pub(super) fn new(experience: Arc<Experience>) -> (Self, Signals) {
        let (state, state_seen) = watch::channel(State::default());
        let (gathering, gathering_seen) = watch::channel(Gathering::default());
        // The capacity is one, because a second data channel is a protocol violation.
        let (channel, channels) = mpsc::channel(1);
        let handler = Self {
            state,
            gathering,
            channel,
            experience,
        };
        let signals = Signals {
            state: state_seen,
            gathering: gathering_seen,
            channel: channels,
        };
        (handler, signals)
    }

    fn on_state(&self, state: RTCPeerConnectionState) {
        let state = match state {
            RTCPeerConnectionState::Connected => State::Connected,
            RTCPeerConnectionState::Disconnected => State::Suspect,
            RTCPeerConnectionState::Failed => State::Failed,
            RTCPeerConnectionState::Closed => State::Closed,
            _ => return,
        };
        self.state.send_if_modified(|now| {
            let changes = !now.is_over() && *now != state;
            if changes {
                *now = state;
            }
            changes
        });
    }

    fn on_gathering(&self, reached: Gathering) {
        self.gathering.send_if_modified(|now| {
            let further = reached > *now;
            if further {
                *now = reached;
            }
            further
        });
    }

    fn on_channel(&self, channel: Arc<dyn DataChannel>) {
        if self.channel.try_send(channel).is_err() {
            self.state.send_replace(State::Violated);
        }
    }
}

type Done<'a> = Pin<Box<dyn Future<Output = ()> + Send + 'a>>;

fn done<'a>() -> Done<'a> {
    Box::pin(std::future::ready(()))
}

/// The trait is declared with `async_trait`. These are the signatures that it expands to.
impl PeerConnectionEventHandler for Handler {
    fn on_ice_candidate<'a, 'b>(&'a self, event: RTCPeerConnectionIceEvent) -> Done<'b>
    where
        'a: 'b,
    {
        self.on_gathering(match event.candidate.typ {
            RTCIceCandidateType::Relay => Gathering::Relay,
            _ => Gathering::SomeCandidate,
        });
        done()
    }

    fn on_ice_candidate_error<'a, 'b>(&'a self, event: RTCPeerConnectionIceErrorEvent) -> Done<'b>
    where
        'a: 'b,
    {
        self.experience.on_refusal(event.error_code);
        done()
    }

    fn on_ice_gathering_state_change<'a, 'b>(&'a self, state: RTCIceGatheringState) -> Done<'b>
    where
        'a: 'b,
    {
        if state == RTCIceGatheringState::Complete {
            self.on_gathering(Gathering::Complete);
        }
        done()
    }

    fn on_connection_state_change<'a, 'b>(&'a self, state: RTCPeerConnectionState) -> Done<'b>
    where
        'a: 'b,
    {
        self.on_state(state);
        done()
    }

    fn on_data_channel<'a, 'b>(&'a self, channel: Arc<dyn DataChannel>) -> Done<'b>
    where
        'a: 'b,
    {
        self.on_channel(channel);
        done()
    }
}

/// A peer connection that is closed when it is dropped.
pub(super) struct Connection {
    stack: Arc<dyn PeerConnection>,
    /// The state that the connection shares with its sockets and timers.
    setup: Arc<Setup>,
    /// The cookie that our DTLS server uses, if we can save the round trip of the cookie exchange
    /// by putting it into our offer (see `cookie`).
    pub(super) cookie: Option<Cookie>,
    /// The connection's streams to TURN servers over TCP and TLS, if it has any.
    pub(super) streams: Option<Arc<Streams>>,
    closed: AtomicBool,
}

impl fmt::Debug for Connection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Connection")
            .field("closed", &self.closed)
            .finish_non_exhaustive()
    }
}

impl Connection {
    pub(super) fn new(
        stack: impl PeerConnection,
        setup: Arc<Setup>,
        cookie: Option<Cookie>,
        streams: Option<Arc<Streams>>,
    ) -> Self {
        Self {
            stack: Arc::new(stack),
            setup,
            cookie,
            streams,
            closed: AtomicBool::new(false),
        }
    }

    pub(super) fn stack(&self) -> &dyn PeerConnection {
        &*self.stack
    }

    /// Whether either end of the chosen pair of candidates is a relay.
    pub(super) async fn is_relayed(&self) -> Option<bool> {
        let ice = self.stack.sctp().await?.transport().ice_transport();
        let pair = ice.get_selected_candidate_pair().await.ok()??;
        let is_relay = |candidate: &RTCIceCandidate| candidate.typ == RTCIceCandidateType::Relay;
        // If a connectivity check arrives before the answer, the remote relay shows up as a
        // peer-reflexive candidate. So we compare addresses instead of types.
        let theirs = ice.get_remote_candidates().await.ok()?;
        let mut relays = theirs.iter().filter(|candidate| is_relay(candidate));
        let to = pair.remote();
        let is_theirs = relays.any(|relay| relay.address == to.address && relay.port == to.port);
        Some(is_relay(pair.local()) || is_theirs)
    }

    /// Notes that the channel has delivered a message of this many bytes, which then no longer
    /// counts towards the memory limit in `intake`.
    pub(super) fn on_delivered(&self, bytes: usize) {
        self.setup.intake.on_delivered(bytes);
    }

    /// Waits until the stack has processed new datagrams, which may contain acknowledgements.
    pub(super) async fn settled(&self) {
        self.setup.settled.notified().await;
    }

    /// The network path that ICE has selected, for use by QUIC.
    #[cfg(quic)]
    pub(super) fn path(&self) -> Arc<super::quic::Path> {
        Arc::clone(&self.setup.path)
    }

    /// Records that the data channel is open, and starts the regular ICE checks (see `heartbeat`).
    /// We send them if we made the offer, or if the remote peer is a browser.
    pub(super) fn set_open(&self, terms: &Terms) {
        self.setup
            .heartbeat
            .start(terms.is_browser() || terms.role == Role::Offerer);
        self.setup.is_open.store(true, Ordering::Relaxed);
    }

    /// Stores the cookie of the remote DTLS server, which its offer contained.
    pub(super) fn set_server(&self, server: ServerCookie) {
        // This is set only once, because a connection answers only one offer.
        let _ = self.setup.server.set(server);
    }

    /// Tells the other side (SCTP ABORT, DTLS close_notify) and frees all resources. Idempotent.
    pub(super) async fn close(&self) {
        if !self.closed.swap(true, Ordering::AcqRel) {
            self.setup.is_closing.store(true, Ordering::Relaxed);
            close(Arc::clone(&self.stack)).await;
        }
    }
}

async fn close(stack: Arc<dyn PeerConnection>) {
    if let Err(error) = stack.close().await {
        tracing::debug!(%error, "connection did not close cleanly");
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        if self.closed.swap(true, Ordering::AcqRel) {
            return;
        }
        self.setup.is_closing.store(true, Ordering::Relaxed);
        // Without a runtime there is nothing to close, because the stack's task ended with it.
        if let Ok(runtime) = tokio::runtime::Handle::try_current() {
            runtime.spawn(close(Arc::clone(&self.stack)));
        }
    }
}
