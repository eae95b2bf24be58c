//! The peer's connections to its trackers. Each tracker has its own task and WebSocket, so a dead
//! tracker never delays the others.
//!
//! A tracker introduces the peers of a *swarm* (a room) to each other. A peer joins by sending an
//! *announce*, which carries WebRTC offers for other peers, and repeats it periodically. The
//! messages are those of docs/spec/protocol.md.
//!
//! The driver passes in announces, answers, and how many more links
//! (connections to peers) it wants. It gets `TrackerEvent`s back. Each tracker's task reconnects
//! with exponential backoff, and tells the driver when it is time to announce.
//!
//! - `task` makes one connection after another to one tracker.
//! - `routes` records which trackers are connected, and from which local IP address.
//! - `doctor` tests trackers and the servers that they name.
//! - `page` finds out where a tracker serves its demo page.
//!
//! `easypeers_core::schedule` decides when to announce and when to connect again.
//!
//! This file has `Trackers`, the driver's handle to the tasks. It also fetches the list of STUN and
//! TURN servers that a tracker publishes in `ice.json`.

#[cfg(not(target_family = "wasm"))]
#[doc(hidden)]
pub mod doctor;
#[cfg(not(target_family = "wasm"))]
#[doc(hidden)]
pub mod page;
mod routes;
mod task;
#[cfg(test)]
mod tests;

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use easypeers_proto::tracker::hints::Prefix;
use easypeers_proto::tracker::refusal::RefusalCode;
use easypeers_proto::{InfoHash, OfferId, PeerId};
use tokio::sync::{mpsc, watch};

use easypeers_core::schedule::Schedule;
use easypeers_core::time::Mono;
use routes::Routes;
use task::Task;

pub use crate::model::{TrackerUrl, TrackerUrlError};
pub(crate) use easypeers_core::schedule::Deficit;
pub(crate) use easypeers_core::tracker::TrackerId;

use crate::link::websocket::Fallback;
use crate::model::{IceServer, SignedUrl, Token};
use crate::rt::{self, Clock};
use crate::socket::{CONNECT_TIMEOUT, Cause, Connector};

/// Public trackers that anyone may use. They may disappear; to rely on a tracker, run one.
pub const PUBLIC_TRACKERS: [&str; 4] = [
    "wss://tracker.openwebtorrent.com",
    "wss://tracker.webtorrent.dev",
    "wss://tracker.btorrent.xyz",
    "wss://tracker.files.fm:7073/announce",
];

/// The default STUN server. It is used if no tracker names servers or says that there are none,
/// unless all trackers are on the local network.
pub(crate) const DEFAULT_STUN: &str = "stun:stun.l.google.com:19302";

/// How many commands are queued for one tracker's task.
const MAX_QUEUED_COMMANDS: usize = 64;

/// How many events of all trackers are queued for the driver.
const MAX_QUEUED_EVENTS: usize = 256;

/// The most STUN and TURN servers that we take from a tracker, and the most URLs per server. Every
/// connection contacts all of them, so a tracker must not be able to name any number.
const MAX_ICE_SERVERS: usize = 8;

/// How long it may take to leave the swarm and close the connection.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(1);

/// Why a tracker is not connected while trackers are switched off.
const SWITCHED_OFF: &str = "switched off here";

/// Why a tracker is not connected when it refuses this peer's id and another tracker accepts it.
const REDUNDANT: &str = "this peer is there already, through another URL or as another process";

/// An event from one tracker's task.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum TrackerEvent {
    Connected(TrackerId),
    /// The connection has ended or could not be opened. `error` is text for people, and `code` is
    /// set if the tracker has refused this peer.
    Lost {
        tracker: TrackerId,
        error: String,
        code: Option<RefusalCode>,
        cause: Cause,
        /// The delay until the next attempt to connect. `None` while this tracker is not wanted.
        retry_in: Option<Duration>,
    },
    /// It is time to announce, so the driver should make offers and call `Trackers::announce`.
    Due(TrackerId),
    /// The tracker has accepted an announce. `complete` and `incomplete` are BitTorrent's seeders
    /// and leechers, and their sum is the number of members, including this peer.
    Announced {
        tracker: TrackerId,
        complete: u32,
        incomplete: u32,
        /// The tracker has only just started, so its count may miss members that have not
        /// reconnected yet.
        is_starting: bool,
    },
    Offer {
        tracker: TrackerId,
        peer: PeerId,
        offer_id: OfferId,
        sdp: String,
    },
    Answer {
        tracker: TrackerId,
        peer: PeerId,
        offer_id: OfferId,
        sdp: String,
    },
    /// These documents in the tracker's store have changed. An empty list stands for all documents.
    Changed(TrackerId, Vec<Prefix>),
    /// Statements with which the application's backend has removed users, separated by spaces.
    /// Their signatures have not been verified yet.
    Removed(TrackerId, String),
    /// The tracker has lost its connections to these peers without a goodbye, so they may have
    /// crashed.
    Gone(TrackerId, Vec<PeerId>),
    /// The tracker has refused a message.
    Failure {
        tracker: TrackerId,
        reason: String,
        code: Option<RefusalCode>,
    },
}

impl TrackerEvent {
    pub(crate) const fn tracker(&self) -> TrackerId {
        match self {
            Self::Connected(tracker)
            | Self::Due(tracker)
            | Self::Changed(tracker, _)
            | Self::Removed(tracker, _)
            | Self::Gone(tracker, _)
            | Self::Lost { tracker, .. }
            | Self::Announced { tracker, .. }
            | Self::Offer { tracker, .. }
            | Self::Answer { tracker, .. }
            | Self::Failure { tracker, .. } => *tracker,
        }
    }
}

#[derive(Debug)]
enum Command {
    Announce(Vec<(OfferId, Arc<str>)>),
    Answer {
        to: PeerId,
        offer_id: OfferId,
        sdp: String,
    },
    /// How many links the peer lacks, which decides how soon it announces again.
    Deficit(Deficit),
    /// The time between two announces that the application has chosen.
    Interval(Duration),
    /// Announce or connect at once. With `true`, the current connection is treated as dead even if
    /// it looks open.
    Refresh(bool),
    /// Announce at once, and give the connection up soon if there is no reply.
    Check,
    /// Whether to keep the pauses between attempts to connect short.
    Eager(bool),
    /// From now on, ask the tracker for notices when documents in its store change.
    Follow,
}

/// What the driver wants from a tracker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Wish {
    /// Stay connected.
    Use,
    /// Disconnect for now, for this reason.
    Rest(&'static str),
    /// Leave the swarm and end.
    Leave,
}

type Wishes = watch::Receiver<Wish>;

/// The driver's handle to one tracker's task.
#[derive(Debug)]
struct TaskHandle {
    url: TrackerUrl,
    commands: mpsc::Sender<Command>,
    wish: watch::Sender<Wish>,
    /// Whether this tracker already knows the peer through another connection, and is not needed as
    /// long as another tracker works.
    is_redundant: bool,
    /// Whether the task has been sent `Command::Follow`.
    follows: bool,
}

impl TaskHandle {
    fn update_wish(&self, are_used: bool) {
        self.wish.send_replace(match self.is_redundant {
            _ if !are_used => Wish::Rest(SWITCHED_OFF),
            true => Wish::Rest(REDUNDANT),
            false => Wish::Use,
        });
    }
}

/// All trackers of a peer. When it is dropped, its tasks end without leaving the swarm.
#[derive(Debug)]
pub(crate) struct Trackers {
    tasks: Vec<TaskHandle>,
    /// Closed when all tasks have ended.
    ended: mpsc::Receiver<()>,
    are_used: bool,
    is_eager: bool,
    routes: Routes,
}

impl Trackers {
    /// Starts a task for each tracker, and returns the queue of their events. `timeout` is the time
    /// between two announces.
    pub(crate) fn spawn(
        urls: &[TrackerUrl],
        token: Option<&Token>,
        info_hash: InfoHash,
        peer_id: PeerId,
        timeout: Duration,
    ) -> (Self, mpsc::Receiver<TrackerEvent>) {
        let (events, receiver) = mpsc::channel(MAX_QUEUED_EVENTS);
        let (alive, ended) = mpsc::channel(1);
        let connector = Connector::new();
        let routes = Routes::default();
        let tasks = urls.iter().enumerate().map(|(index, url)| {
            let (sender, commands) = mpsc::channel(MAX_QUEUED_COMMANDS);
            let (wish, mut wishes) = watch::channel(Wish::Use);
            let task = Task {
                id: TrackerId::new(index),
                has_token: token.is_some(),
                signed_url: SignedUrl::new(url.clone(), token.cloned()),
                signed: None,
                is_eager: false,
                follows: false,
                is_stale: false,
                connect_timeout: CONNECT_TIMEOUT,
                connect_time: Duration::ZERO,
                timeouts: None,
                may_be_starting: true,
                recount_at: None,
                info_hash,
                peer_id,
                connector: connector.clone(),
                routes: routes.clone(),
                commands,
                events: events.clone(),
                schedule: Schedule::new(timeout, Deficit::Alone),
                clock: Clock::start(),
                joined: false,
                is_new_connection: true,
                is_prepared: false,
                was_cut_off: false,
                is_evicting: false,
                reply_by: None,
                unanswered: 0,
                next_failure_at: Mono::ZERO,
            };
            let alive = alive.clone();
            rt::spawn(async move {
                task.run(&mut wishes).await;
                drop(alive);
            });
            TaskHandle {
                url: url.clone(),
                commands: sender,
                wish,
                is_redundant: false,
                follows: false,
            }
        });
        let trackers = Self {
            tasks: tasks.collect(),
            ended,
            are_used: true,
            is_eager: false,
            routes,
        };
        (trackers, receiver)
    }

    /// The local IP address of the connection to this tracker, if it is connected and the address
    /// is known.
    pub(crate) fn local_address(&self, tracker: TrackerId) -> Option<IpAddr> {
        self.routes.local_address(tracker)
    }

    /// The tracker's WebSocket fallback, which relays links when WebRTC fails. `None` if the
    /// tracker is not connected or does not offer it.
    pub(crate) fn fallback(&self, tracker: TrackerId) -> Option<Fallback> {
        self.routes.fallback(tracker)
    }

    /// Finds out whether the connections still work, because this device may have changed networks.
    pub(crate) fn check(&self) {
        for tracker in 0..self.tasks.len() {
            self.tell(TrackerId::new(tracker), Command::Check);
        }
    }

    /// Announces with these offers.
    pub(crate) fn announce(&self, tracker: TrackerId, offers: Vec<(OfferId, Arc<str>)>) {
        self.tell(tracker, Command::Announce(offers));
    }

    /// Answers an offer.
    pub(crate) fn answer(&self, tracker: TrackerId, to: PeerId, offer_id: OfferId, sdp: String) {
        self.tell(tracker, Command::Answer { to, offer_id, sdp });
    }

    /// Sets how many links are missing. A peer without links announces at once.
    pub(crate) fn set_deficit(&self, deficit: Deficit) {
        for tracker in 0..self.tasks.len() {
            self.tell(TrackerId::new(tracker), Command::Deficit(deficit));
        }
    }

    /// Asks all trackers for a fresh count of members at once. With `reconnects`, the connections
    /// are replaced first.
    pub(crate) fn refresh(&self, reconnects: bool) {
        for tracker in 0..self.tasks.len() {
            self.tell(TrackerId::new(tracker), Command::Refresh(reconnects));
        }
    }

    /// Sets whether the peer is *eager*, which keeps the delays between attempts to connect short.
    pub(crate) fn set_eager(&mut self, is_eager: bool) {
        if std::mem::replace(&mut self.is_eager, is_eager) != is_eager {
            for tracker in 0..self.tasks.len() {
                self.tell(TrackerId::new(tracker), Command::Eager(is_eager));
            }
        }
    }

    /// Asks these trackers to notify us when a persistent document in their store changes.
    pub(crate) fn follow(&mut self, stores: &[TrackerId]) {
        for tracker in stores {
            if let Some(task) = self
                .tasks
                .get_mut(tracker.index())
                .filter(|task| !task.follows)
            {
                task.follows = task.commands.try_send(Command::Follow).is_ok();
            }
        }
    }

    /// Sets the time between two announces that the application has chosen.
    pub(crate) fn set_interval(&self, interval: Duration) {
        for tracker in 0..self.tasks.len() {
            self.tell(TrackerId::new(tracker), Command::Interval(interval));
        }
    }

    /// Switches the trackers on or off. Switching on connects at once. Switching off closes the
    /// connections and makes no new ones.
    pub(crate) fn use_them(&mut self, use_them: bool) {
        self.are_used = use_them;
        for task in &self.tasks {
            task.update_wish(use_them);
        }
    }

    /// `false` while the trackers are switched off.
    pub(crate) const fn are_used(&self) -> bool {
        self.are_used
    }

    /// Disconnects from a tracker that has become redundant, or connects again when it no longer
    /// is.
    pub(crate) fn set_redundant(&mut self, tracker: TrackerId, is_redundant: bool) {
        if let Some(task) = self.tasks.get_mut(tracker.index()) {
            if is_redundant {
                tracing::warn!(url = %task.url.shown(), "{REDUNDANT}; not used while another tracker works");
            }
            task.is_redundant = is_redundant;
            task.update_wish(self.are_used);
        }
    }

    /// Sends a command to a tracker's task, or drops it if the queue is full.
    ///
    /// A full queue means that the task is stuck in a connection that it will soon give up. The
    /// work that was dropped is requested again after that.
    fn tell(&self, tracker: TrackerId, command: Command) {
        if let Some(task) = self.tasks.get(tracker.index()) {
            let _ = task.commands.try_send(command);
        }
    }

    /// Leaves the swarm at every tracker that can be reached. Takes at most a second.
    pub(crate) async fn stop(mut self) {
        for task in &self.tasks {
            task.wish.send_replace(Wish::Leave);
        }
        rt::timeout(LEAVE_TIMEOUT, self.ended.recv()).await;
    }
}

/// Fetches the STUN and TURN servers that a tracker names. An empty list means that there are none.
/// Returns `None` if the tracker's host does not answer, and `Some(None)` if it has no list.
///
/// The list is in `ice.json` in the tracker's folder, since a proxy may serve the tracker below a
/// path. If there is no such file, the file at the root of the host is used.
///
/// If the peer has a pass (a signed permission from the application's backend) and the tracker
/// refuses its token, the request is repeated once with a new pass. A second refusal counts as no
/// answer.
pub(crate) async fn ice_servers(
    url: &TrackerUrl,
    token: Option<&Token>,
) -> Option<Option<Vec<IceServer>>> {
    let (connector, pass) = (
        Connector::new(),
        token.and_then(|token| token.pass.as_ref()),
    );
    let mut is_second_try = false;
    let file = loop {
        let url = Token::add(token, url).await.ok()?;
        let (path, root) = (url.path_of("ice.json"), url.at_root("/ice.json"));
        let mut answer = connector.get(&url, &path).await?;
        if let (Err((401, code)), Some(pass)) = (&answer, pass) {
            if is_second_try || !pass.on_refused(&url, *code) {
                return None;
            }
            is_second_try = true;
            continue;
        }
        #[cfg(not(target_family = "wasm"))]
        warn_if_refused(&url, &path, &answer);
        if answer.is_err() && path != root {
            answer = connector.get(&url, &root).await?;
            #[cfg(not(target_family = "wasm"))]
            warn_if_refused(&url, &root, &answer);
        }
        break answer.ok();
    };
    let Some(mut servers) = file.and_then(|file| named_servers(&file)) else {
        return Some(None);
    };
    servers.truncate(MAX_ICE_SERVERS);
    for server in &mut servers {
        server.urls.truncate(MAX_ICE_SERVERS);
    }
    Some(Some(servers))
}

#[cfg(not(target_family = "wasm"))]
fn warn_if_refused(url: &TrackerUrl, path: &str, answer: &crate::socket::Resource) {
    // Trackers that serve no files answer with one of the excluded status codes, which is no reason
    // for a warning.
    if let Err((status, _)) = answer
        && !matches!(status, 400 | 404 | 405 | 410)
        && let Ok(status) = http::StatusCode::from_u16(*status)
    {
        let file = path.split('?').next().unwrap_or_default();
        rt::warn_once(format!(
            "{} answered {status} for {file}, so its STUN and TURN servers are not known",
            url.shown()
        ));
    }
}

/// The servers to use if no tracker names any: a public STUN server. If every tracker is on the
/// local network, the peers are too, and the list is empty.
pub(crate) fn default_ice_servers(trackers: &[TrackerUrl]) -> Vec<IceServer> {
    if trackers.iter().all(TrackerUrl::is_local) {
        return Vec::new();
    }
    vec![IceServer {
        urls: vec![DEFAULT_STUN.to_owned()],
        username: None,
        credential: None,
    }]
}

/// Reads a list of servers, or an object with the list as `iceServers`.
fn named_servers(json: &[u8]) -> Option<Vec<IceServer>> {
    #[derive(serde::Deserialize)]
    struct Named {
        #[serde(rename = "iceServers")]
        servers: Vec<IceServer>,
    }
    let named = |_| serde_json::from_slice(json).map(|named: Named| named.servers);
    serde_json::from_slice(json).or_else(named).ok()
}
