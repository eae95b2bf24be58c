//! The state that all sessions share: swarms, topics, PeerJS ids, open connections, limits, access
//! lists, settings, metrics and the clock.
//!
//! A *session* handles the messages of one WebSocket connection. A swarm's *key* is its infohash,
//! except with `--nearby only`, where each network has a separate swarm and key.
//!
//! Its methods also choose the announce interval, watch the CPU load, render the metrics, and
//! decide whether a new socket is served.

use std::collections::HashMap;
use std::hash::RandomState;
use std::net::IpAddr;
use std::num::NonZero;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, RwLock};
use std::time::Duration;

use dashmap::DashMap;
use easypeers_proto::rate::{Rate, TokenBucket};
use easypeers_proto::tracker::{Event, ScrapeEntry};
use easypeers_proto::{InfoHash, PeerId};
use indexmap::IndexSet;
use rand::RngExt;

use crate::choices::Choices;
use crate::clock::{Clock, cpu_time};
use crate::cluster::state::Node;
use crate::core::address_limits::{AddressLimits, RESERVED_HTTP_SOCKETS, RESERVED_LOCAL_SOCKETS};
use crate::core::budget::Budget;
use crate::core::cpu_load::CpuLoad;
use crate::core::directory::Directory;
use crate::core::ice::IcePool;
use crate::core::members::Handle as _;
use crate::core::pace::{Pace, Usage};
use crate::core::reach::Reach;
use crate::core::swarms::{Left, Swarms, Totals};
use crate::core::topics::Topics;
use crate::core::waiting::Waiting;
use crate::fallback::Fallback;
use crate::relay::Relay;
use crate::session::connection::Connection;
use crate::session::distinct_peers::DistinctPeers;
use crate::session::followers::Followers;
use crate::session::members::Members;
use crate::session::removal_log::RemovalLog;
use crate::session::removals::Removals;
use crate::settings::access::{Access, Verdict};
use crate::settings::token::Grant;
use crate::settings::{Nearby, Settings};
use crate::store::Store;
use crate::telemetry::history::{History, Sample};
use crate::telemetry::metrics::Metrics;
use crate::telemetry::refusals::Refusals;
use crate::telemetry::usage;

/// How many sockets a second the tracker still accepts at `--max-connections`. This lets it tell
/// some clients why they are refused, and answer `/readyz`. All other sockets are closed before the
/// TLS handshake, which is the most expensive part of a connection.
const ACCEPT_RATE_WHEN_FULL: Rate = Rate::new(20.0, 40.0);

/// The state that all sessions of one tracker share.
#[derive(Debug)]
pub(crate) struct TrackerState {
    pub(crate) settings: Settings,
    pub(crate) clock: Clock,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) swarms: Swarms<Arc<Connection>>,
    /// The subscriptions of y-webrtc and Trystero clients.
    topics: Mutex<Topics<Arc<Connection>>>,
    /// The PeerJS ids, and the messages that wait for them.
    directory: Mutex<Directory<Arc<Connection>, Waiting>>,
    /// This tracker's state as a node of a cluster, with `--cluster-url`.
    node: Option<Arc<Node>>,
    pub(crate) connections: DashMap<u64, Arc<Connection>>,
    pub(crate) addresses: Arc<AddressLimits>,
    /// The limit on the bytes that all connections together may buffer (`--max-buffered`).
    pub(crate) budget: Arc<Budget>,
    /// The random key of [`offer_key`](Self::offer_key), which keeps clients from forging
    /// collisions.
    pub(crate) offers: RandomState,
    access: RwLock<Arc<Access>>,
    /// The STUN and TURN servers for `/ice.json`.
    ice: RwLock<Arc<IcePool>>,
    /// The WebSocket fallback. It is set at the start, unless it is switched off.
    pub(crate) fallback: OnceLock<Fallback>,
    /// The built-in TURN relay. It is set at startup, with `--turn`.
    pub(crate) relay: OnceLock<Relay>,
    /// The store for documents. It is set at startup, with `--store`.
    pub(crate) store: OnceLock<Store>,
    /// The clients that are told when a stored document changes.
    pub(crate) followers: Arc<Followers>,
    /// For each swarm, the peers whose connections were lost and that the swarm has yet to be told
    /// of. A swarm has an entry exactly while a task sends these notifications.
    pub(super) gone: Mutex<HashMap<InfoHash, Vec<PeerId>>>,
    /// The users whose tokens the application's backend has revoked.
    pub(crate) removals: Removals,
    /// Synchronises `removals` with the other nodes. It is unused without a cluster.
    pub(crate) removal_log: RemovalLog,
    /// The users in each room, for the application's backend.
    pub(crate) members: Members,
    /// Who uses the tracker, for the admin page.
    pub(crate) usage: usage::Usage,
    pub(super) refusals: Mutex<Refusals>,
    /// The result of the last count of distinct peers.
    pub(super) distinct_peers: Arc<tokio::sync::Mutex<DistinctPeers>>,
    next_connection: AtomicU64,
    /// Set when a shutdown begins, and makes `/readyz` fail. A node of a cluster sets it before
    /// `draining`, so that the load balancer has time to notice.
    stopping: AtomicBool,
    /// Set while a shutdown closes the connections. No new offers are relayed then.
    draining: AtomicBool,
    /// The cached text of `/metrics`, and when it was rendered.
    rendered: Mutex<Option<(Duration, String)>>,
    history: Mutex<History>,
    /// Enforces [`ACCEPT_RATE_WHEN_FULL`].
    when_full: Mutex<TokenBucket>,
    /// Chooses the announce intervals.
    pace: Mutex<Pace>,
    cpu_load: Mutex<CpuLoad>,
}

impl TrackerState {
    pub(crate) fn new(settings: Settings, access: Access, ice: IcePool, clock: Clock) -> Self {
        let metrics = Arc::new(Metrics::new());
        metrics
            .connections_limit
            .set(settings.max_connections as i64);
        let address = settings.cluster_url.as_ref();
        let node = address.map(|_| Arc::new(Node::new(&settings, &metrics.cluster, clock)));
        let cores = std::thread::available_parallelism().map_or(1, NonZero::get);
        let cores = settings.workers.unwrap_or(cores).min(cores);
        let pace = Pace::new(&settings.announce_interval, settings.egress_budget, cores);
        Self {
            swarms: Swarms::new(settings.max_swarms),
            topics: Mutex::new(Topics::new(settings.max_swarms)),
            directory: Mutex::new(Directory::new()),
            node,
            addresses: Arc::new(AddressLimits::new(&settings)),
            budget: Arc::new(Budget::new(settings.max_buffered)),
            usage: usage::Usage::new(settings.admin_listen.is_some()),
            removals: Removals::new(&settings, Arc::clone(&metrics), clock),
            removal_log: RemovalLog::default(),
            members: Members::default(),
            refusals: Mutex::default(),
            distinct_peers: Arc::default(),
            settings,
            clock,
            metrics,
            connections: DashMap::new(),
            offers: RandomState::new(),
            access: RwLock::new(Arc::new(access)),
            ice: RwLock::new(Arc::new(ice)),
            fallback: OnceLock::new(),
            relay: OnceLock::new(),
            store: OnceLock::new(),
            followers: Arc::default(),
            gone: Mutex::default(),
            next_connection: AtomicU64::new(1),
            stopping: AtomicBool::new(false),
            draining: AtomicBool::new(false),
            rendered: Mutex::new(None),
            history: Mutex::new(History::new()),
            when_full: Mutex::new(TokenBucket::full(clock.elapsed(), ACCEPT_RATE_WHEN_FULL)),
            pace: Mutex::new(pace),
            cpu_load: Mutex::new(CpuLoad::new(cores, clock.elapsed(), cpu_time())),
        }
    }

    pub(crate) fn node(&self) -> Option<&Arc<Node>> {
        self.node.as_ref()
    }

    pub(crate) fn topics(&self) -> MutexGuard<'_, Topics<Arc<Connection>>> {
        self.topics.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn directory(&self) -> MutexGuard<'_, Directory<Arc<Connection>, Waiting>> {
        self.directory
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// Which peers a client at this IP address meets under `--nearby`, with the current files.
    pub(crate) fn reach_of(&self, address: IpAddr) -> Reach {
        match self.settings.nearby.nearby {
            Nearby::Off => Reach::Anywhere,
            mode => Reach::new(mode, self.access().places.locate(address, mode)),
        }
    }

    /// Removes a peer if it belongs to the connection; see [`Swarms::leave`].
    pub(crate) fn leave(
        &self,
        info_hash: &InfoHash,
        peer_id: &PeerId,
        connection: &Arc<Connection>,
    ) -> Result<Left, Arc<Connection>> {
        if self.store.get().is_some() {
            self.followers.remove(info_hash, connection);
        }
        let left = self.swarms.leave(info_hash, peer_id, connection)?;
        let key = connection.key(*info_hash);
        if left.role.is_some() {
            self.counts_changed(key);
        }
        if let Some(node) = self.node().filter(|node| node.is_up())
            && connection.is_easypeers()
            && left.complete + left.incomplete == 0
        {
            // The last peer here has left. Requesting a read of the swarm also publishes our empty
            // counts at once. Otherwise a newcomer at another node would wait for a peer that is
            // gone.
            node.wanted.add(key, None);
        }
        Ok(left)
    }

    /// Finds the connection that gets the answer to an offer. `connection` is the id of the
    /// connection that made the offer.
    ///
    /// That connection gets the answer if it still has the peer id. If it has ended, the current
    /// holder of the peer id does. So a client that reconnects gets its answers, but a client that
    /// takes the id of a live connection does not.
    pub(crate) fn offerer(
        &self,
        key: &InfoHash,
        peer_id: &PeerId,
        connection: u64,
    ) -> Option<Arc<Connection>> {
        let owner = self.swarms.owner(key, peer_id)?;
        let is_live = |connection| {
            let connection = self.connections.get(&connection);
            connection.is_some_and(|connection| !connection.has_ended())
        };
        (owner.id() == connection || !is_live(connection)).then_some(owner)
    }

    /// The seeders and leechers of one swarm, including those on other nodes.
    fn scrape(&self, info_hash: InfoHash, reach: Reach) -> ScrapeEntry {
        let key = reach.key(info_hash);
        let mut entry = self.swarms.scrape(key);
        entry.info_hash = info_hash;
        if let Some(node) = self.node() {
            let (complete, incomplete) = node.counts(&key, self.clock.now_ms());
            entry.complete = entry.complete.saturating_add(complete);
            entry.incomplete = entry.incomplete.saturating_add(incomplete);
        }
        entry
    }

    /// The counts for a scrape. It omits duplicates, and infohashes that the client's token or the
    /// access lists do not allow.
    pub(crate) fn scrape_served(
        &self,
        info_hashes: impl IntoIterator<Item = InfoHash>,
        grant: &Grant,
        reach: Reach,
    ) -> Vec<ScrapeEntry> {
        let access = self.access();
        let is_served = |info_hash: &InfoHash| {
            grant.covers(info_hash) && access.verdict(info_hash) == Verdict::Served
        };
        let served: IndexSet<_> = info_hashes.into_iter().filter(is_served).collect();
        let served = served.into_iter();
        served
            .map(|info_hash| self.scrape(info_hash, reach))
            .collect()
    }

    /// In a cluster, marks a swarm so that its counts are published to the other nodes. Marking is
    /// unnecessary while Redis is unreachable, because all swarms are published after a reconnect.
    pub(crate) fn counts_changed(&self, key: InfoHash) {
        if let Some(node) = self.node().filter(|node| node.is_up()) {
            node.dirty.mark(key);
        }
    }

    fn pace(&self) -> MutexGuard<'_, Pace> {
        self.pace.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The announce interval for one response, in seconds. It varies, to spread announces over
    /// time.
    pub(crate) fn next_announce(&self) -> u32 {
        let draw = Choices.random();
        self.pace().book(self.clock.elapsed(), draw).as_secs() as u32
    }

    /// The interval that clients get on average, in seconds.
    pub(crate) fn announce_interval(&self) -> u32 {
        self.pace().interval(self.clock.elapsed()).as_secs() as u32
    }

    /// Adapts the announce interval to the CPU time and bandwidth that recent announces have used.
    pub(crate) fn measure_announces(&self) {
        let announces = &self.metrics.announces;
        // Read this before the total, so that a concurrent `stopped` cannot make the subtraction
        // underflow.
        let stopped = announces.value(Event::Stopped);
        let usage = Usage {
            announces: announces.total() - stopped,
            sent_bytes: self.metrics.sent_bytes.get(),
            cpu: cpu_time(),
        };
        self.pace().measure(self.clock.elapsed(), usage);
    }

    /// Updates the CPU load from `cpu`, the total CPU time that the process has used until `now`.
    pub(crate) fn measure_cpu(&self, now: Duration, cpu: Duration) {
        let mut load = self.cpu_load.lock().unwrap_or_else(PoisonError::into_inner);
        let is_high = load.measure(now, cpu);
        match (self.is_short_of_cpu(), is_high) {
            (false, true) => tracing::warn!("short of CPU time: new clients get no compression"),
            (true, false) => tracing::info!("no longer short of CPU time"),
            _ => {}
        }
        self.metrics.short_of_cpu.set(is_high.into());
    }

    pub(crate) fn is_short_of_cpu(&self) -> bool {
        self.metrics.short_of_cpu.get() > 0
    }

    /// Whether the load allows some clients to announce more often than the others.
    pub(crate) fn has_spare_capacity(&self) -> bool {
        let shortest = self.settings.announce_interval.start().as_secs();
        !self.is_short_of_cpu() && u64::from(self.announce_interval()) <= shortest
    }

    /// Updates the gauges, and renders all metrics in Prometheus's text format.
    pub(crate) fn render_metrics(&self) -> String {
        let Totals {
            swarms,
            complete,
            incomplete,
        } = self.swarms.totals();
        self.metrics.buffered_bytes.set(self.budget.used());
        self.metrics.swarms.set(swarms as i64);
        self.metrics.topics.set(self.topics().len() as i64);
        let interval = i64::from(self.announce_interval());
        self.metrics.announce_interval.set(interval);
        self.metrics.peers_complete.set(complete as i64);
        self.metrics.peers_incomplete.set(incomplete as i64);
        self.metrics
            .removals
            .set(self.removals.table().count() as i64);
        let is_cut_off = self.access().has_issuer() && self.removals.table().cut_off_ms.is_some();
        self.metrics.removals_unknown.set(is_cut_off.into());
        if let Some(fallback) = self.fallback.get() {
            fallback.measure();
        }
        self.metrics.render()
    }

    /// The text of [`render_metrics`](Self::render_metrics), cached for up to a second.
    pub(crate) fn recent_metrics(&self) -> String {
        let now = self.clock.elapsed();
        let mut rendered = self.rendered.lock().unwrap_or_else(PoisonError::into_inner);
        let recent = rendered.take_if(|(at, _)| now.saturating_sub(*at) < Duration::from_secs(1));
        let (at, text) = recent.unwrap_or_else(|| (now, self.render_metrics()));
        *rendered = Some((at, text.clone()));
        text
    }

    pub(crate) fn history(&self) -> MutexGuard<'_, History> {
        self.history.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Adds samples for the minutes that have passed to the history, which `/stats` draws.
    pub(crate) fn update_history(&self) {
        let metrics = &self.metrics;
        let totals = self.swarms.totals();
        let ipv6 = metrics.connections_ipv6.get();
        let ipv4 = metrics.connections.get() - ipv6;
        let state = Sample {
            peers: (totals.complete + totals.incomplete) as u64,
            // Connections may open and close between the two reads.
            connections_ipv4: ipv4.max(0) as u64,
            connections_ipv6: ipv6 as u64,
            announces: metrics.announces.total(),
            offers: metrics.offers_relayed.total(),
            answers: metrics.answers_relayed.total(),
            received_bytes: metrics.received_bytes.get(),
            sent_bytes: metrics.sent_bytes.get(),
        };
        self.history().update(self.clock.elapsed(), state);
    }

    pub(crate) fn access(&self) -> Arc<Access> {
        Arc::clone(&self.access.read().unwrap_or_else(PoisonError::into_inner))
    }

    /// What a client with this access token may do, or a text that says why it is refused.
    pub(crate) fn grant(&self, token: Option<&str>) -> Result<Grant, &'static str> {
        let grant = self.access().grant(token)?;
        self.removals.admit(&grant)?;
        Ok(grant)
    }

    pub(crate) async fn distinct_peers(self: &Arc<Self>) -> DistinctPeers {
        // The guard moves into the blocking task. If this request is cancelled, the lock stays
        // held, so a second count cannot start while the first still runs.
        let mut known = Arc::clone(&self.distinct_peers).lock_owned().await;
        if self.clock.elapsed() < known.valid_until {
            return *known;
        }
        let state = Arc::clone(self);
        let counted = tokio::task::spawn_blocking(move || {
            *known = DistinctPeers::count(&state.swarms, state.clock);
            *known
        });
        counted.await.unwrap_or_default()
    }

    /// Installs new access lists. Returns the previous ones, so that the caller frees them outside
    /// the lock.
    pub(crate) fn replace_access(&self, access: Access) -> Arc<Access> {
        let mut current = self.access.write().unwrap_or_else(PoisonError::into_inner);
        std::mem::replace(&mut current, Arc::new(access))
    }

    pub(crate) fn ice(&self) -> Arc<IcePool> {
        Arc::clone(&self.ice.read().unwrap_or_else(PoisonError::into_inner))
    }

    pub(crate) fn set_ice(&self, ice: IcePool) {
        *self.ice.write().unwrap_or_else(PoisonError::into_inner) = Arc::new(ice);
    }

    pub(crate) fn next_connection(&self) -> u64 {
        self.next_connection.fetch_add(1, Ordering::Relaxed)
    }

    pub(crate) fn start_stopping(&self) {
        self.stopping.store(true, Ordering::Release);
    }

    pub(crate) fn is_stopping(&self) -> bool {
        self.stopping.load(Ordering::Acquire) || self.is_draining()
    }

    pub(crate) fn start_draining(&self) {
        self.draining.store(true, Ordering::Release);
        if let Some(fallback) = self.fallback.get() {
            fallback.drain();
        }
    }

    pub(crate) fn is_draining(&self) -> bool {
        self.draining.load(Ordering::Acquire)
    }

    pub(crate) fn is_full(&self) -> bool {
        self.metrics.connections.get() as usize >= self.settings.max_connections
    }

    /// Whether to serve a newly accepted socket. At `--max-connections`, sockets are served only at
    /// [`ACCEPT_RATE_WHEN_FULL`].
    pub(crate) fn welcomes(&self) -> bool {
        !self.is_full() || {
            let mut bucket = self
                .when_full
                .lock()
                .unwrap_or_else(PoisonError::into_inner);
            bucket.take(self.clock.elapsed(), ACCEPT_RATE_WHEN_FULL)
        }
    }

    /// Whether there is a file descriptor for one more socket. A socket that is being upgraded to a
    /// WebSocket counts twice, which errs on the safe side. A few descriptors are reserved for
    /// local clients, because a full tracker must still pass its health checks.
    pub(crate) fn has_descriptor(&self, is_local: bool) -> bool {
        let open = self.metrics.connections.get() + self.metrics.http_sockets.get();
        let kept = if is_local { 0 } else { RESERVED_LOCAL_SOCKETS };
        (open as usize) < self.settings.max_connections + RESERVED_HTTP_SOCKETS - kept
    }
}
