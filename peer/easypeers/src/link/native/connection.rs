//! One peer connection of the stack. The stack's callbacks become a state to wait for, and the
//! channel that the other side opened.
//!
//! Invariant: dropping a [`Connection`] closes it. The handler owns nothing that owns the
//! connection: a channel that was not taken is dropped with the receiving end of its queue.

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

/// What the stack calls.
#[derive(Debug)]
pub(super) struct Handler {
    state: watch::Sender<State>,
    gathering: watch::Sender<Gathering>,
    channel: mpsc::Sender<Arc<dyn DataChannel>>,
    experience: Arc<Experience>,
}

/// The other ends of a [`Handler`].
pub(super) struct Signals {
    pub(super) state: watch::Receiver<State>,
    pub(super) gathering: watch::Receiver<Gathering>,
    pub(super) channel: mpsc::Receiver<Arc<dyn DataChannel>>,
}

impl Handler {
    pub(super) fn new(experience: Arc<Experience>) -> (Self, Signals) {
        let (state, state_seen) = watch::channel(State::default());
        let (gathering, gathering_seen) = watch::channel(Gathering::default());
        // One: a second channel is a reason to close.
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
    setup: Arc<Setup>,
    /// The cookie of our DTLS server, if sockets help with it.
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
        // A check that arrives before the answer makes the other side's relay a peer-reflexive candidate.
        let theirs = ice.get_remote_candidates().await.ok()?;
        let mut relays = theirs.iter().filter(|candidate| is_relay(candidate));
        let to = pair.remote();
        let is_theirs = relays.any(|relay| relay.address == to.address && relay.port == to.port);
        Some(is_relay(pair.local()) || is_theirs)
    }

    /// Notes that the channel has delivered a message of this many bytes.
    pub(super) fn on_delivered(&self, bytes: usize) {
        self.setup.intake.on_delivered(bytes);
    }

    /// Waits until something has arrived since the last call.
    pub(super) async fn settled(&self) {
        self.setup.settled.notified().await;
    }

    /// Where its datagrams go.
    #[cfg(quic)]
    pub(super) fn path(&self) -> Arc<super::quic::Path> {
        Arc::clone(&self.setup.path)
    }

    /// The channel is open.
    pub(super) fn set_open(&self, terms: &Terms) {
        (self.setup.heartbeat).start(terms.is_browser() || terms.role == Role::Offerer);
        self.setup.is_open.store(true, Ordering::Relaxed);
    }

    /// The other side's offer tells the cookie of its DTLS server.
    pub(super) fn set_server(&self, server: ServerCookie) {
        // There is one offer.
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
        // Without a runtime there is nothing to free either: the driver ended with it.
        if let Ok(runtime) = tokio::runtime::Handle::try_current() {
            runtime.spawn(close(Arc::clone(&self.stack)));
        }
    }
}
