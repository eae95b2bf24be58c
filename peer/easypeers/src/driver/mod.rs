//! The driver is the task that runs the core's [`Peer`](easypeers_core::peer::Peer), which does no
//! I/O itself. The driver connects it to sockets, timers and the application's calls, and holds no
//! rule of the protocol.
//!
//! This file starts the task, and runs one membership after the other. Before each, it derives the
//! secret with which the peer proves that it belongs to the room. A *swarm* is a room as trackers
//! know it, and its *identifier* is its infohash.
//!
//! A link runs over WebRTC or over the *WebSocket fallback*, in which a
//! tracker relays the traffic. *Easypeers 1* is the older JavaScript library, which a peer can talk
//! to in *compatibility mode*.
//!
//! Each part of the driver is a struct that owns its state. When a part needs something from
//! another, it returns an [`Action`](action::Action), which the event loop carries out.
//!
//! - `run_loop` is the event loop of one membership, which lasts from joining a room until leaving
//!   it.
//! - `link_table` holds the links, `link_target` decides how many to keep, and `frames` encodes
//!   what is sent on them.
//! - `dialer` makes offers, answers and connections. `keyed` adds the key exchange to them, and
//!   `ice_list` keeps the STUN and TURN servers for the application.
//! - `pair` holds what two peers have agreed on in an offer and an answer. `successors` and
//!   `upgrade` use that to switch between WebRTC and the WebSocket fallback.
//! - `account` fetches this peer's passes, and `ending` marks the peer as closed when the task
//!   ends.
//! - `calls` keeps the callers that wait for results, and `handlers` runs the application's request
//!   handlers.
//! - `content` and `items` convert the application's data, and `file_sender` sends the messages of
//!   file transfers.
//! - `report` publishes the view, the events and the statistics. `tracker_status` works out the
//!   status and its reason.
//! - `bridged` reads messages of Easypeers 1 from the mesh. `v1_bridge` serves links to peers of
//!   Easypeers 1, and is the only module that depends on the feature `compat`.

mod account;
mod action;
mod bridged;
mod calls;
mod command;
mod content;
mod dialer;
mod ending;
mod file_sender;
mod frames;
mod handlers;
mod ice_list;
mod items;
mod keyed;
mod link_table;
mod link_target;
mod other_versions;
mod pair;
mod report;
mod run_loop;
mod successors;
#[cfg(test)]
mod tests;
mod tracker_status;
mod udp_record;
mod upgrade;
mod v1_bridge;

use std::sync::{Arc, PoisonError, RwLock};
use std::time::Duration;

use easypeers_core::mesh::Delivered;
use easypeers_core::session::Credentials;
use easypeers_proto::crypto::topic::TopicError;
use easypeers_proto::crypto::{Identity, Secret, TopicKey};
use easypeers_proto::wire::description::PeerKind;
use easypeers_proto::{InfoHash, PeerId};
use tokio::sync::mpsc;

pub(crate) use command::{AppCommand, Change, Command};
pub(crate) use easypeers_core::peer::Encoded;
pub(crate) use items::with_value;

use crate::event_queue::EventSender;
use crate::link::{LinkOptions, Transport};
use crate::model::{
    IceServers, JoinError, LinkError, Options, SendError, Shared, TrackerUrl, View,
};
use crate::rt;
use account::Account;
use ending::Ending;
use run_loop::{End, Membership, Setup};
use tracker_status::TrackerStatus;

/// The target of the log lines that explain changes of the host, the members and the links.
const ROOM_LOG: &str = "easypeers::room";

/// The longest data channel message that links accept, in bytes. Frames are sent as a stream in
/// chunks of at most this size.
#[cfg(not(target_family = "wasm"))]
const MAX_CHANNEL_MESSAGE: u32 = 16 << 10;

/// The longest data channel message in compatibility mode, where a peer of Easypeers 1 may send a
/// whole message at once.
#[cfg(not(target_family = "wasm"))]
const MAX_V1_CHANNEL_MESSAGE: u32 = 256 << 10;

/// A peer remembers which messages it has delivered in this many rooms that it has left, so that it
/// does not deliver them again if it returns.
const MAX_REMEMBERED_SWARMS: usize = 16;

/// The kind of peer that we report to our neighbours.
const OWN_PEER_KIND: PeerKind = if cfg!(target_family = "wasm") {
    PeerKind::Browser
} else {
    PeerKind::Native
};

/// The state that outlives a membership, for example when the peer rejoins with another identity.
#[derive(Debug)]
struct Node {
    topic: String,
    options: Options,
    account: Option<Account>,
    identity: Arc<Identity>,
    /// The peer address. It is derived from the identity, except that compatibility mode allows any
    /// address.
    address: PeerId,
    identifier: InfoHash,
    /// A number that tells the current room's shared documents from those of the peer's earlier
    /// rooms.
    generation: u64,
    /// `false` while the application has switched the trackers off.
    use_trackers: bool,
    /// For each room that the peer has recently left, the record of the messages that it has
    /// delivered to the application. The oldest room is first.
    left: Vec<(InfoHash, Delivered)>,
    transport: Arc<Transport>,
    commands: mpsc::Receiver<Command>,
    events: EventSender,
    shared: Shared,
    view: Arc<RwLock<View>>,
}

/// Starts a peer's task.
///
/// It first checks the options that conflict with each other, and sets up WebRTC. Returns the view,
/// the snapshot of the peer's status that the task keeps up to date.
pub(crate) async fn spawn(
    topic: String,
    options: Options,
    commands: mpsc::Receiver<Command>,
    events: EventSender,
    shared: Shared,
) -> Result<Arc<RwLock<View>>, JoinError> {
    if options.password.is_some() && v1_bridge::is_wanted(&options) {
        return Err(JoinError::PasswordWithCompat);
    }
    let identity = options
        .identity
        .clone()
        .unwrap_or_else(|| Arc::new(Identity::from_seed(&rt::random())));
    let identifier = options
        .identifier
        .unwrap_or_else(|| InfoHash::of_topic(&topic));
    let account = Account::new(&topic, options.token.as_ref(), &shared);
    let identity = for_room(identity, account.is_some(), &identifier);
    let ice_servers = match &options.ice_servers {
        IceServers::Only(servers) => servers.clone(),
        // The dialer later adds the servers that the trackers name, or the default STUN server.
        IceServers::Auto => Vec::new(),
    };
    let transport = Transport::new(LinkOptions {
        ice_servers,
        relay_only: options.relay_only,
        loopback: options.trackers.iter().any(TrackerUrl::is_loopback),
        announce_channel: v1_bridge::is_wanted(&options),
        #[cfg(not(target_family = "wasm"))]
        bind: options.bind.clone(),
        #[cfg(not(target_family = "wasm"))]
        udp_ports: options.udp_ports.clone(),
        #[cfg(not(target_family = "wasm"))]
        public_addresses: options.public_addresses.clone(),
        #[cfg(not(target_family = "wasm"))]
        max_message: if v1_bridge::is_wanted(&options) {
            MAX_V1_CHANNEL_MESSAGE
        } else {
            MAX_CHANNEL_MESSAGE
        },
    })
    .await?;
    // With `Auto`, trackers may still name a TURN server.
    let final_servers = options.ice_servers != IceServers::Auto;
    if options.relay_only && final_servers && !transport.has_relay() {
        return Err(LinkError::NoRelay.into());
    }
    let address = v1_bridge::address(&options).unwrap_or_else(|| identity.address());
    if address != identity.address() && !v1_bridge::is_wanted(&options) {
        return Err(JoinError::ForeignAddress(address));
    }
    #[cfg(not(target_family = "wasm"))]
    shared.states.spawner.name(address);
    let mut trackers = TrackerStatus::new(&options.trackers);
    let view = View::new(
        trackers.status(0, options.max_peers),
        trackers.list(),
        address,
        identifier,
        &options,
    );
    #[cfg_attr(
        target_family = "wasm",
        expect(clippy::arc_with_non_send_sync, reason = "a page has one thread")
    )]
    let node = Node {
        topic,
        options,
        account,
        identity,
        address,
        identifier,
        generation: 0,
        use_trackers: true,
        left: Vec::new(),
        transport: Arc::new(transport),
        commands,
        events,
        shared,
        view: Arc::new(RwLock::new(view)),
    };
    if node.options.password.as_deref() == Some("") {
        return Err(TopicError::EmptyPassword.into());
    }
    let view = Arc::clone(&node.view);
    let ending = Ending::new(node.shared.clone(), Arc::clone(&view));
    rt::spawn(async move {
        #[cfg(not(target_family = "wasm"))]
        let ports_freed = node.transport.ports_freed();
        Box::pin(node.run()).await;
        #[cfg(not(target_family = "wasm"))]
        ports_freed.await;
        drop(ending);
    });
    Ok(view)
}

/// In a room with passes, derives an identity that is specific to that room. Otherwise returns
/// `identity` unchanged.
///
/// A broadcast's signature names no room. With one identity for all rooms, a user's messages could
/// therefore be replayed from one room into another.
fn for_room(identity: Arc<Identity>, has_passes: bool, room: &InfoHash) -> Arc<Identity> {
    match has_passes {
        true => Arc::new(identity.in_room(room)),
        false => identity,
    }
}

impl Node {
    /// Runs one membership after the other, until the peer is closed.
    async fn run(mut self) {
        if let Some(account) = &self.account
            && !Box::pin(account.log_in(self.identifier, self.address)).await
        {
            return;
        }
        // This fails only for an empty password, which `spawn` has already refused.
        let mut credentials = self.credentials().await.ok();
        while let Some(current) = credentials {
            credentials = Box::pin(self.live(current)).await;
        }
        // A persistent document that is being closed needs a pass for its last save. No new pass
        // will come, so make that wait fail.
        if let Some(account) = self.account.filter(|account| !account.token.is_usable()) {
            account.token.set(Err(SendError::Closed.to_string()));
        }
    }

    /// Runs one membership, from joining to leaving. Returns the credentials for the next
    /// membership, if there is one.
    async fn live(&mut self, credentials: Arc<Credentials>) -> Option<Arc<Credentials>> {
        let (max_peers, timeout) = self.settings();
        let swarm = credentials.info_hash;
        let earlier = self.left.extract_if(.., |(left, _)| *left == swarm).next();
        let inherited = std::mem::take(&mut self.shared.lock().delivered);
        let membership = Membership::join(Setup {
            delivered: earlier.map_or(inherited, |(_, delivered)| delivered),
            options: &self.options,
            max_peers,
            timeout,
            generation: self.generation,
            use_trackers: self.use_trackers,
            credentials,
            transport: Arc::clone(&self.transport),
            view: Arc::clone(&self.view),
            events: self.events.clone(),
            shared: self.shared.clone(),
            account: self.account.clone(),
        });
        let caller = match Box::pin(membership.run(&mut self.commands)).await {
            End::Closed => return None,
            End::Rejoin {
                change,
                use_trackers,
                delivered,
                reply,
            } => {
                if self.left.len() == MAX_REMEMBERED_SWARMS {
                    self.left.remove(0);
                }
                self.left.push((swarm, delivered));
                self.use_trackers = use_trackers;
                if let Some(account) = &self.account {
                    account.token.lock().token = None;
                }
                if let Some(identity) = change.identity {
                    self.identity = for_room(identity, self.account.is_some(), &swarm);
                    self.address = self.identity.address();
                }
                self.address = change.address.unwrap_or(self.address);
                (self.identifier, self.generation) =
                    change.swarm.unwrap_or((self.identifier, self.generation));
                reply
            }
        };
        // The password was accepted before, so this should not fail. If it does, the peer ends.
        let credentials = self.credentials().await.ok()?;
        let address = credentials.address;
        self.write_view(|view| {
            view.address = address;
            view.identifier = credentials.info_hash;
        });
        // The caller may have stopped waiting.
        let _ = caller.send(Ok(()));
        Some(credentials)
    }

    /// Collects what the handshakes of a membership need, including the room's secret.
    ///
    /// The secret comes from the first of these that the peer has: an edit key or view key, a
    /// password, the topic's text (if the identifier is the topic's hash), or the identifier alone.
    async fn credentials(&self) -> Result<Arc<Credentials>, TopicError> {
        let info_hash = self.identifier;
        let key = self.shared.states.lock().key.clone();
        let secret = match (key, self.options.password.clone()) {
            (Some(key), _) if self.account.is_some() => {
                Secret::from_room_key(key.topic_key_with_passes(&info_hash))
            }
            (Some(key), _) => Secret::from_room_key(key.topic_key(&info_hash)),
            // Argon2 is deliberately slow and takes a good part of a second, so it runs through
            // `rt::computing`.
            (_, Some(password)) => {
                rt::computing(move || Secret::from_password(&password, &info_hash)).await?
            }
            _ if info_hash == InfoHash::of_topic(&self.topic) => {
                TopicKey::from_topic(&self.topic).into()
            }
            _ => TopicKey::from_info_hash(&info_hash).into(),
        };
        Ok(Arc::new(Credentials {
            identity: Arc::clone(&self.identity),
            secret,
            info_hash,
            address: self.address,
            accepts_v1: v1_bridge::is_wanted(&self.options),
            kind: OWN_PEER_KIND,
        }))
    }

    fn write_view(&self, change: impl FnOnce(&mut View)) {
        // Nothing panics while it holds the lock.
        let mut view = self.view.write().unwrap_or_else(PoisonError::into_inner);
        change(&mut view);
    }

    /// `max_peers` and `timeout` as they are set now.
    fn settings(&self) -> (Option<usize>, Duration) {
        let view = self.view.read().unwrap_or_else(PoisonError::into_inner);
        (view.max_peers, view.timeout)
    }
}
