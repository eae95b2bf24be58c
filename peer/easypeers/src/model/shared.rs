//! The state that the application's handles share with the driver, the task that runs the peer.
//!
//! Both sides read and write it under a mutex. It is kept when the peer leaves its room and joins
//! again.

use std::collections::HashMap;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use easypeers_core::map::Map;
use easypeers_core::mesh::Delivered;
use easypeers_proto::PeerId;
use futures_util::future::BoxFuture;

use super::app::{About, Allow, Member, Request, Value};
use super::request::RequestError;
use super::states::States;
use crate::files::Files;
use crate::rt::Clock;

/// The most requests of one peer that can wait for answers at once, and also the most that its
/// handlers work on at once.
pub const MAX_REQUESTS: usize = easypeers_core::peer::MAX_REQUESTS;

/// How long a request waits for its answer by default.
pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

/// The longest that a request waits, and that a handler runs.
pub(crate) const MAX_REQUEST_TIMEOUT: Duration = Duration::from_secs(3600);

pub(crate) type Handler =
    Arc<dyn Fn(Value, Request) -> BoxFuture<'static, Result<Value, RequestError>> + Send + Sync>;

#[derive(Default)]
pub(crate) struct AppState {
    /// This peer's name and profile.
    pub(crate) about: About,
    pub(crate) handlers: HashMap<String, Handler>,
    pub(crate) blocked: Map<PeerId, ()>,
    /// The members that the application was told of.
    pub(crate) members: Map<PeerId, Member>,
    /// Whether the room has more members than `members` can list.
    pub(crate) is_partial: bool,
    /// The room's host. `None` until this peer has joined and knows who that is.
    pub(crate) host: Option<PeerId>,
    /// The application does not let this peer be the host.
    pub(crate) is_spectator: bool,
    /// The id of the last request.
    pub(crate) last_request: u64,
    /// The bytes of broadcasts in the driver's command queue, and in the protocol core's send
    /// queue. With both numbers, `try_send` knows at once whether another message fits.
    pub(crate) commanded_bytes: usize,
    pub(crate) queued_bytes: usize,
    /// The handlers whose answers have not been handed to the core yet.
    pub(crate) running_handlers: usize,
    /// A clock that starts when the peer begins to close. From then on, the peer declines the
    /// requests of other members.
    pub(crate) closing: Option<Clock>,
    /// The driver's task has ended, and everything that it held is freed.
    pub(crate) has_ended: bool,
    /// How far the application has got in the room's broadcasts. A peer leaves this record here
    /// when it closes, and takes over the one that it finds here when it starts.
    pub(crate) delivered: Delivered,
}

/// A handle to the [`AppState`] of one peer, and to its `allow` filter, file transfers and shared
/// documents.
#[derive(Clone)]
pub(crate) struct Shared {
    state: Arc<Mutex<AppState>>,
    allow: Option<Allow>,
    pub(crate) files: Files,
    /// The peer's shared documents. To avoid deadlocks, take their lock before that of `state`.
    pub(crate) states: Arc<States>,
}

impl Shared {
    pub(crate) fn new(state: AppState, allow: Option<Allow>, files: Files, states: States) -> Self {
        let state = Arc::new(Mutex::new(state));
        Self {
            state,
            allow,
            files,
            states: Arc::new(states),
        }
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, AppState> {
        // Poisoning can be ignored, because no code of the application runs under this lock.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits until the condition holds. Whoever makes it true has to call [`States::notify`].
    pub(crate) async fn until(&self, holds: fn(&AppState) -> bool) {
        self.states
            .wait(|_| holds(&self.lock()).then_some(()))
            .await;
    }

    /// The host, as the peer with the address `me` sees it.
    pub(crate) fn host(&self, me: PeerId) -> Option<PeerId> {
        let host = self.lock().host;
        // Do not claim to be the host right after the device has slept. Another member may have
        // taken over, and the driver notices the sleep only when it next runs.
        host.filter(|host| *host != me || self.states.lock().is_awake(self.states.wall_ms()))
    }

    /// Whether this peer may handle a request for the host now: it is the host, and its shared
    /// states are up to date.
    pub(crate) fn serves_as_host(&self, me: PeerId) -> bool {
        self.host(me) == Some(me) && self.states.lock().are_states_current(self.states.wall_ms())
    }

    /// Whether this peer accepts connections and messages from a member, which must be neither
    /// blocked nor refused by the option `allow`.
    pub(crate) fn allows(&self, address: PeerId) -> bool {
        let is_blocked = self.lock().blocked.contains_key(&address);
        !is_blocked
            && self
                .allow
                .as_ref()
                .is_none_or(|filter| filter.allows(address))
    }
}

impl fmt::Debug for Shared {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Shared")
    }
}
