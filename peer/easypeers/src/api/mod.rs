//! The API of the library: [`Easypeers`], a handle to a peer that runs in background tasks.
//!
//! The handle sends commands to the peer's main task, the driver, and reads the `View` that the
//! driver publishes. The peers that use one *topic* form a room, which trackers call a *swarm*.

mod builder;
mod channel;
mod close;
mod events;
mod files;
mod keep;
mod key;
mod members;
mod pending;
mod request;
mod request_queue;
mod state;

use std::sync::{Arc, RwLock};
use std::time::Duration;

use easypeers_core::direct::{LEAST_BYTES, QUEUE_BYTES};
use easypeers_core::peer::HOST_TIMEOUTS;
use easypeers_proto::crypto::Identity;
use easypeers_proto::{InfoHash, MessageId, PeerId};
use futures_util::{StreamExt, TryStreamExt};
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{mpsc, oneshot};

pub use builder::Builder;
pub use channel::{Channel, Messages};
pub use events::Events;
pub use pending::Pending;
pub use request_queue::Requests;
pub use state::{SharedState, StateChange, StateChanges};

use self::close::Closing;
use self::keep::Keeping;
use crate::driver::{self, Change, Command};
use crate::event_queue::{EventSender, WeakEventSender};
use crate::files::Files;
use crate::model::{
    ANNOUNCE_INTERVAL_BOUNDS, About, AppState, Data, JoinError, MAX_MAX_PEERS, MAX_MESSAGE,
    MIN_MAX_PEERS, Options, PeerInfo, Receipt, SendError, SendOptions, Shared, States, Stats,
    Status, TrackerInfo, View,
};
use crate::rt::Spawner;

/// The capacity of the driver's command queue, which is as many short messages as may wait to be
/// sent.
///
/// A full queue returns [`SendError::Busy`] instead of waiting, because waiting senders would lose
/// their order.
const MAX_QUEUED_COMMANDS: usize = QUEUE_BYTES / LEAST_BYTES;

/// To how many receivers `send_to_all` sends at once. The core can queue messages for at most 4,096
/// receivers.
const MAX_CONCURRENT_RECEIVERS: usize = 2048;

/// A peer in the mesh of a topic. Clones are handles to the same peer; it runs until
/// [`close`](Self::close) or until the last handle is dropped.
#[derive(Debug, Clone)]
pub struct Easypeers {
    commands: mpsc::Sender<Command>,
    events: WeakEventSender,
    view: Arc<RwLock<View>>,
    shared: Shared,
    keeping: Arc<Keeping>,
    closing: Arc<Closing>,
    has_pass: bool,
}

impl Easypeers {
    /// Returns a builder for a peer in the room with this `topic`. Set its options one by one:
    ///
    /// ```no_run
    /// # use easypeers::Easypeers;
    /// # async fn run() -> Result<(), easypeers::JoinError> {
    /// let peer = Easypeers::topic("demo").tracker("wss://tracker.example").password("secret").join().await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn topic(topic: impl Into<String>) -> Builder {
        Builder::new(topic.into())
    }

    /// Starts a peer that joins the mesh of `topic`. Returns before it has a link: events and
    /// [`status`](Self::status) report progress. Must be called within a tokio runtime.
    ///
    /// # Errors
    /// [`JoinError`] for options that cannot work. An unreachable tracker is not an error.
    pub async fn join(topic: &str, options: Options) -> Result<Self, JoinError> {
        Self::start(topic, options, EventSender::new(), Spawner::current()).await
    }

    /// Joins, and returns all events from the very first. The peer may run on another thread, so a
    /// stream that is opened after [`join`](Self::join) can miss some.
    #[cfg(feature = "javascript")]
    pub(crate) async fn join_with_events(
        topic: &str,
        options: Options,
    ) -> Result<(Self, Events), JoinError> {
        use crate::event_queue::Wanted;

        let sender = EventSender::new();
        let events = Events::new(sender.downgrade().subscribe_to(Wanted::All));
        Ok((
            Self::start(topic, options, sender, Spawner::current()).await?,
            events,
        ))
    }

    /// Starts the peer. With the feature `testing`, a peer whose tracker is a test network is first
    /// moved into the simulation.
    async fn start(
        topic: &str,
        options: Options,
        events: EventSender,
        spawner: Spawner,
    ) -> Result<Self, JoinError> {
        let start = |options| Self::check_and_spawn(topic, options, events, spawner);
        #[cfg(all(feature = "testing", not(target_family = "wasm")))]
        return crate::simulation::start_peer(options, start).await;
        #[cfg(not(all(feature = "testing", not(target_family = "wasm"))))]
        start(options).await
    }

    /// Validates the options, builds the state that the handle shares with the driver, and starts
    /// the driver. WebRTC is dropped from the transports if the platform has none.
    async fn check_and_spawn(
        topic: &str,
        mut options: Options,
        events: EventSender,
        spawner: Spawner,
    ) -> Result<Self, JoinError> {
        if !(MIN_MAX_PEERS..=MAX_MAX_PEERS).contains(&options.max_peers) {
            return Err(JoinError::MaxPeers(options.max_peers));
        }
        let has_pass = options
            .token
            .as_ref()
            .is_some_and(|token| token.pass.is_some());
        let is_protected = has_pass || options.password.is_some() || options.key.is_some();
        if topic.is_empty() && options.identifier.is_none() && !is_protected {
            return Err(JoinError::EmptyTopic);
        }
        options.limits.check()?;
        if let Some(timeout) = options
            .host_timeout
            .filter(|timeout| *timeout < HOST_TIMEOUTS.start)
        {
            return Err(JoinError::HostTimeout(timeout));
        }
        if options.trackers.is_empty() {
            return Err(JoinError::NoTracker);
        }
        if options.transports.is_empty() {
            return Err(JoinError::NoTransport);
        }
        if !crate::link::has_webrtc() {
            options
                .transports
                .retain(|transport| *transport != crate::Transport::WebRtc);
            if options.transports.is_empty() {
                return Err(crate::model::LinkError::NoWebRtc.into());
            }
        }
        #[cfg(not(target_family = "wasm"))]
        crate::text::warn_unless_composed(
            options.identifier.is_none().then_some(topic),
            options.password.as_deref(),
        );
        options.timeout = clamped(options.timeout);
        let state = AppState {
            about: About::new(&options.name, &options.profile)?,
            // Start the request ids at a random value, so that a late response to a request from
            // before a restart does not match a new request.
            last_request: u64::from(u32::from_ne_bytes(crate::rt::random())) << 8,
            is_spectator: !options.can_host,
            ..AppState::default()
        };
        let (commands, receiver) = mpsc::channel(MAX_QUEUED_COMMANDS);
        let files = Files::new(commands.downgrade(), spawner.clone());
        let home = InfoHash::of_topic(topic);
        let states = States::new(home, options.identifier.unwrap_or(home), spawner);
        states.lock().key = key::read(&options)?;
        let shared = Shared::new(state, options.allow.clone(), files, states);
        let keeping = Arc::new(Keeping::new(topic, &options));
        let has_pass = matches!(&options.token, Some(token) if token.pass.is_some());
        let weak = events.downgrade();
        let starting = driver::spawn(topic.to_owned(), options, receiver, events, shared.clone());
        #[cfg(not(target_family = "wasm"))]
        let starting = shared.states.spawner.logging(starting);
        let view = starting.await?;
        Ok(Self {
            commands,
            events: weak,
            view,
            shared,
            keeping,
            closing: Arc::default(),
            has_pass,
        })
    }

    /// Returns a new, independent stream of the events from now on.
    ///
    /// It also gets the direct messages that arrived while no stream was open, and such broadcasts
    /// of the last 10 s. Older broadcasts are counted in [`Event::Lagged`](crate::Event::Lagged).
    #[must_use]
    pub fn events(&self) -> Events {
        Events::new(self.events.subscribe())
    }

    /// Sends to every member of the room. Returns the message's id once the message is on its way.
    ///
    /// It waits while the neighbours accept no more data or
    /// [`Limits::author`](crate::Limits::author) is exceeded. Without a link, it waits up to 10 s
    /// for one. Messages go out in the order in which their futures are first polled, even if an
    /// earlier future is dropped.
    ///
    /// # Errors
    /// [`SendError`]. Then the message was not sent.
    pub async fn send(&self, data: impl Into<Data>) -> Result<MessageId, SendError> {
        self.send_with(data, SendOptions::default()).await
    }

    /// Sends to every member of the mesh, as [`send`](Self::send) does. If a newer message takes
    /// the place of this one ([`SendOptions::latest`]), the id is that of the newer one.
    ///
    /// # Errors
    /// [`SendError`]. Then the message was not sent.
    pub async fn send_with(
        &self,
        data: impl Into<Data>,
        options: SendOptions,
    ) -> Result<MessageId, SendError> {
        let data = checked(data.into())?;
        self.ask(|reply| Command::Broadcast {
            data,
            options,
            reply,
        })
        .await?
    }

    /// Waits until each broadcast that was sent before this call has fully reached a neighbour that
    /// is not leaving, and each direct message has its [`Receipt`]. There is no time limit while
    /// there is progress. It stops waiting for the broadcasts of channels once all other members
    /// have closed their peers.
    ///
    /// # Errors
    /// [`SendError::NotReceived`] with the broadcasts that have not arrived when there was no
    /// progress for 15 s. Each is reported once.
    pub async fn flush(&self) -> Result<(), SendError> {
        self.flush_with(false).await
    }

    /// Implements `flush`. The library sets `is_silent` for its own flushes, so that a lost message
    /// is still reported to the application's next flush.
    pub(crate) async fn flush_with(&self, is_silent: bool) -> Result<(), SendError> {
        let (reply, answer) = oneshot::channel();
        let told = self
            .commands
            .send(Command::Flush { is_silent, reply })
            .await;
        told.map_err(|_| SendError::Closed)?;
        let (reply, receipts) = oneshot::channel();
        let told = self.commands.send(Command::FlushDirect { reply }).await;
        told.map_err(|_| SendError::Closed)?;
        receipts.await.map_err(|_| SendError::Closed)??;
        answer.await.map_err(|_| SendError::Closed)?
    }

    /// Sends to one member, encrypted so that only it can read it, and waits for its receipt.
    /// Messages to one member arrive in the order in which their futures are first polled. Up to 64
    /// MiB of direct messages wait for their turn.
    ///
    /// # Errors
    /// [`SendError`]. A receiver that cannot be reached is a [`Receipt`], not an error.
    pub async fn send_to(
        &self,
        address: PeerId,
        data: impl Into<Data>,
    ) -> Result<Receipt, SendError> {
        self.send_direct(address, data.into(), false).await
    }

    /// Like [`send_to`](Self::send_to), but the receiver may also be a peer of Easypeers 1, the
    /// older JavaScript library.
    ///
    /// Such a neighbour ([`PeerInfo::compat`]) gets the message without end-to-end encryption, and
    /// does not acknowledge it ([`Receipt::Sent`]). If a member has the same address, the neighbour
    /// is an impostor, and the member gets the message instead. That check may take three seconds.
    ///
    /// # Errors
    /// [`SendError`].
    #[cfg(feature = "compat")]
    pub async fn send_to_v1(
        &self,
        address: PeerId,
        data: impl Into<Data>,
    ) -> Result<Receipt, SendError> {
        self.send_direct(address, data.into(), true).await
    }

    async fn send_direct(&self, to: PeerId, data: Data, to_v1: bool) -> Result<Receipt, SendError> {
        let data = checked(data)?;
        if to == self.address() {
            return Err(SendError::ToSelf);
        }
        self.ask(|reply| Command::Direct {
            to,
            data,
            to_v1,
            reply,
        })
        .await?
    }

    /// Sends to several members, as [`send_to`](Self::send_to) does to one. Receipts are in the
    /// order of `addresses`.
    ///
    /// # Errors
    /// [`SendError`], the first one.
    pub async fn send_to_all(
        &self,
        addresses: &[PeerId],
        data: impl Into<Data>,
    ) -> Result<Vec<Receipt>, SendError> {
        let data = checked(data.into())?;
        let sent = addresses.iter().map(|to| self.send_to(*to, data.clone()));
        futures_util::stream::iter(sent)
            .buffered(MAX_CONCURRENT_RECEIVERS)
            .try_collect()
            .await
    }

    /// The address of this peer, which is the SHA-1 hash of its public keys. It is also its peer id
    /// at trackers.
    #[must_use]
    pub fn address(&self) -> PeerId {
        self.view(|view| view.address)
    }

    /// Leaves the room, and joins again with another peer address.
    ///
    /// An address that does not belong to the peer's identity works only in compatibility mode.
    /// Messages that were sent before have 5 s to arrive.
    ///
    /// # Errors
    /// [`SendError::ForeignAddress`], [`SendError::Closed`].
    #[cfg(feature = "compat")]
    pub async fn set_address(&self, address: PeerId) -> Result<(), SendError> {
        let change = Change {
            address: Some(address),
            ..Change::default()
        };
        self.ask(|reply| Command::Rejoin { change, reply }).await?
    }

    /// Leaves the room, and joins again with this identity, and so as a different peer. Messages
    /// that were sent before have 5 s to arrive.
    ///
    /// # Errors
    /// [`SendError::Closed`].
    pub async fn set_identity(&self, identity: Arc<Identity>) -> Result<(), SendError> {
        let change = Change {
            identity: Some(identity),
            ..Change::default()
        };
        self.ask(|reply| Command::Rejoin { change, reply }).await?
    }

    /// The infohash by which trackers know the room. By default it is the hash of the topic.
    #[must_use]
    pub fn identifier(&self) -> InfoHash {
        self.view(|view| view.identifier)
    }

    /// Leaves this room and joins the one with this infohash. Messages that were sent before have
    /// 5 s to arrive.
    ///
    /// # Errors
    /// [`SendError::BoundToRoom`] if the peer has [logged in](Builder::login), and
    /// [`SendError::Closed`].
    pub async fn set_identifier(&self, identifier: InfoHash) -> Result<(), SendError> {
        if self.has_pass {
            return Err(SendError::BoundToRoom);
        }
        self.move_to(identifier).await
    }

    /// Implements `set_identifier`. Writes to shared states belong to the new room as soon as this
    /// is called, but the peer moves there only when the future is polled.
    pub(crate) fn move_to(
        &self,
        identifier: InfoHash,
    ) -> impl Future<Output = Result<(), SendError>> + use<> {
        let change = Change {
            swarm: Some((identifier, self.states().lock().move_to(identifier))),
            ..Change::default()
        };
        self.states().notify();
        let (commands, (reply, moved)) = (self.commands.clone(), oneshot::channel());
        async move {
            let told = commands.send(Command::Rejoin { change, reply }).await;
            told.map_err(|_| SendError::Closed)?;
            moved.await.map_err(|_| SendError::Closed)?
        }
    }

    /// The number of links that this peer keeps.
    #[must_use]
    pub fn max_peers(&self) -> usize {
        self.view(|view| view.max_peers.unwrap_or(crate::DEFAULT_MAX_PEERS))
    }

    /// Sets the number of links to keep, at least [`MIN_MAX_PEERS`] and at most [`MAX_MAX_PEERS`].
    ///
    /// # Errors
    /// [`SendError::Closed`].
    pub async fn set_max_peers(&self, max_peers: usize) -> Result<(), SendError> {
        let max_peers = max_peers.clamp(MIN_MAX_PEERS, MAX_MAX_PEERS);
        self.ask(|reply| Command::SetMaxPeers { max_peers, reply })
            .await
    }

    /// The time between two announces, the messages with which this peer tells its trackers that it
    /// is in the room.
    #[must_use]
    pub fn timeout(&self) -> Duration {
        self.view(|view| view.timeout)
    }

    /// Sets the time between two announces, unless the tracker asks for another. At least 1 s, at
    /// most 1 h.
    ///
    /// # Errors
    /// [`SendError::Closed`].
    pub async fn set_timeout(&self, timeout: Duration) -> Result<(), SendError> {
        let timeout = clamped(timeout);
        self.ask(|reply| Command::SetTimeout { timeout, reply })
            .await
    }

    /// Cuts the link to this neighbour as a failing network would: neither side learns why, and
    /// both look for another link. Returns whether there was such a link.
    ///
    /// # Errors
    /// [`SendError::Closed`].
    pub async fn disconnect(&self, peer: PeerId) -> Result<bool, SendError> {
        self.ask(|reply| Command::Disconnect { peer, reply }).await
    }

    /// Disconnects from all trackers, or connects to them again, at once. The mesh does not need
    /// them to keep its links.
    ///
    /// # Errors
    /// [`SendError::Closed`].
    pub async fn use_trackers(&self, use_them: bool) -> Result<(), SendError> {
        self.ask(|reply| Command::UseTrackers { use_them, reply })
            .await
    }

    /// How well this peer is connected, with the reason.
    #[must_use]
    pub fn status(&self) -> Status {
        self.view(|view| view.status.clone())
    }

    /// Whether a tracker slows down a link on the WebSocket fallback. The reason of the status then
    /// names the limit. This is for `peer send`, and not part of the API.
    #[doc(hidden)]
    #[must_use]
    pub fn is_throttled(&self) -> bool {
        self.view(|view| view.is_throttled)
    }

    /// The number of links that are up.
    #[must_use]
    pub fn wire_count(&self) -> usize {
        self.view(|view| view.peers.len())
    }

    /// The neighbours, which are the peers to which this peer has a link.
    #[must_use]
    pub fn peers(&self) -> Vec<PeerInfo> {
        // An idle peer does not rewrite its view, so add the view's age to each link's uptime.
        self.view(|view| {
            let mut peers = view.peers.clone();
            let age = view.written.now();
            for peer in &mut peers {
                peer.up += age;
            }
            peers
        })
    }

    /// The trackers, with the state of each.
    #[must_use]
    pub fn trackers(&self) -> Vec<TrackerInfo> {
        self.view(|view| view.trackers.clone())
    }

    /// The statistics of this peer since it joined.
    #[must_use]
    pub fn stats(&self) -> Stats {
        self.view(|view| view.stats.clone())
    }

    /// Tries the trackers at once, unless the application has switched them off.
    #[cfg(all(feature = "testing", not(target_family = "wasm")))]
    pub(crate) fn reconnect(&self) {
        // Ignore the error, because a closed peer has nothing to reconnect.
        let _ = self.tell(Command::App(driver::AppCommand::Reconnect));
    }

    /// Whether this peer may handle a request for the host now: it is the host, and its shared
    /// states are up to date.
    pub(crate) fn serves_as_host(&self) -> bool {
        self.shared.serves_as_host(self.address())
    }

    /// Sends the driver a command with a reply channel, and waits for the reply.
    async fn ask<T>(
        &self,
        command: impl FnOnce(oneshot::Sender<T>) -> Command,
    ) -> Result<T, SendError> {
        let (reply, answer) = oneshot::channel();
        self.tell(command(reply))?;
        answer.await.map_err(|_| SendError::Closed)
    }

    fn tell(&self, command: Command) -> Result<(), SendError> {
        self.tell_within(usize::MAX, command)
    }

    /// Queues a command for the driver without waiting. Refuses a broadcast if more than
    /// `max_waiting` bytes of broadcasts would then wait.
    fn tell_within(&self, max_waiting: usize, command: Command) -> Result<(), SendError> {
        let Some(bytes) = command.broadcast_bytes() else {
            return self.enqueue(command);
        };
        let mut state = self.shared.lock();
        if state.commanded_bytes + state.queued_bytes + bytes > max_waiting {
            return Err(SendError::Busy);
        }
        self.enqueue(command)?;
        state.commanded_bytes += bytes;
        Ok(())
    }

    fn enqueue(&self, command: Command) -> Result<(), SendError> {
        let told = self.commands.try_send(command);
        told.map_err(|error| match error {
            TrySendError::Full(_) => SendError::Busy,
            TrySendError::Closed(_) => SendError::Closed,
        })
    }

    fn view<T>(&self, read: impl FnOnce(&View) -> T) -> T {
        // A writer does not panic while it holds the lock. If one did, the old view would be
        // intact.
        read(
            &self
                .view
                .read()
                .unwrap_or_else(|poisoned| poisoned.into_inner()),
        )
    }
}

fn clamped(timeout: Duration) -> Duration {
    timeout.clamp(ANNOUNCE_INTERVAL_BOUNDS.0, ANNOUNCE_INTERVAL_BOUNDS.1)
}

fn checked(data: Data) -> Result<Data, SendError> {
    match data.as_bytes().len() {
        length if length > MAX_MESSAGE => Err(SendError::TooLong(length)),
        _ => Ok(data),
    }
}
