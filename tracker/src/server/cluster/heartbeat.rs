//! The heartbeat of a node.
//!
//! With each heartbeat, the node renews its status in the engine, and reads the statuses of the
//! other nodes. It also publishes a ping to itself, to check that messages (*frames*) still reach
//! it through the engine.
//!
//! A `Relay` is this node's connection to the engine.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use easypeers_proto::cluster::{Body, Frame, NodeStatus};
use tokio::time::{MissedTickBehavior, interval, sleep};

use crate::cluster::model::{Relay, RelayError};
use crate::cluster::signal::Signal;
use crate::cluster::state::nodes::Nodes;
use crate::cluster::state::{Node, lock};
use crate::session::state::TrackerState;
use crate::telemetry::metrics::{FrameDropped, Kind, Operation};

/// The format of a status has the two highest bits of `heartbeat` set.
const HEARTBEAT_MARK: u64 = 0b11 << 62;

/// How often a node renews its status and reads those of the other nodes, and how long a status is
/// valid.
///
/// A dead node's peers are no longer counted after the sum of both, 14.5 s. Two heartbeats may be
/// late without harm.
const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(2_500);
const HEARTBEAT_TTL: Duration = Duration::from_secs(12);

/// The connection to the engine counts as broken when more than this many pings have not come back.
const MAX_LOST_PINGS: u64 = 3;

/// The shortest time between two checks for nodes that have joined.
const MIN_DISCOVERY_INTERVAL: Duration = Duration::from_millis(200);

/// A dead node is gone within 15 s, as docs/internals/cluster.md promises.
const _: () = assert!(HEARTBEAT_INTERVAL.as_millis() + HEARTBEAT_TTL.as_millis() <= 15_000);

/// Sends the heartbeats for as long as one connection to the engine lasts.
pub(super) struct Heartbeats {
    state: Arc<TrackerState>,
    node: Arc<Node>,
    relay: Arc<dyn Relay>,
    /// How many heartbeats were sent on this connection. It is also the number of the latest ping.
    count: u64,
    started_s: u64,
}

impl Heartbeats {
    pub(super) fn new(state: &Arc<TrackerState>, node: &Arc<Node>, relay: &Arc<dyn Relay>) -> Self {
        let started = state.clock.origin().duration_since(std::time::UNIX_EPOCH);
        Self {
            state: Arc::clone(state),
            node: Arc::clone(node),
            relay: Arc::clone(relay),
            count: 0,
            started_s: started.map_or(0, |since| since.as_secs()),
        }
    }

    /// Sends heartbeats until one fails. In between, a ping from a new node (`hello`) makes it read
    /// the list of nodes.
    pub(super) async fn run(mut self) -> RelayError {
        let mut ticks = interval(HEARTBEAT_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        // Skip the immediate first tick, because the caller has already sent the first heartbeat.
        ticks.tick().await;
        let node = Arc::clone(&self.node);
        loop {
            let result = tokio::select! {
                biased;
                _ = ticks.tick() => self.send().await,
                () = node.hello.notified() => {
                    let result = self.look().await;
                    sleep(MIN_DISCOVERY_INTERVAL).await;
                    result
                }
            };
            if let Err(error) = result {
                node.metrics.errors.inc(Operation::Heartbeat);
                return error;
            }
        }
    }

    /// Reads the list of nodes.
    ///
    /// The *WebSocket fallback* relays traffic between peers that cannot use WebRTC, and may have
    /// to pass a peer's connection on to another node. If it is enabled, this also publishes the
    /// address at which this node accepts those connections, and reads the other nodes' addresses.
    async fn look(&self) -> Result<(), RelayError> {
        self.node.look(&*self.relay).await?;
        let Some(fallback) = self.state.fallback.get() else {
            return Ok(());
        };
        let others: Vec<_> = lock(&self.node.nodes).alive().collect();
        let (name, entry) = (fallback.nodes.tracker(), fallback.nodes.own_entry());
        let view = self
            .relay
            .share_fallback(name, entry.as_deref(), &others, HEARTBEAT_TTL);
        let view = view.await?;
        fallback.update_nodes(view.name, &view.entries);
        Ok(())
    }

    /// Sends one heartbeat, and fails if too many pings have not come back.
    ///
    /// It also measures the offset of the engine's clock, and handles signs of lost data. The
    /// engine stores each node's count of peers for each swarm. If our previous status had expired
    /// or was lost, our counts may be gone too, so they are written again.
    pub(super) async fn send(&mut self) -> Result<(), RelayError> {
        let node = &self.node;
        let totals = self.state.swarms.totals();
        self.count += 1;
        let status = NodeStatus {
            // Other nodes watch this value for changes. It is the time instead of `count`, so that
            // it also differs from the values sent on earlier connections.
            heartbeat: self.state.clock.now_ms() | HEARTBEAT_MARK,
            started_s: self.started_s,
            peers: (totals.complete + totals.incomplete) as u64,
        };
        let heartbeat = self.relay.heartbeat(status, HEARTBEAT_TTL).await?;
        let ours_s = self.state.clock.now_ms() / 1000;
        node.ahead_s
            .store(heartbeat.now_s as i64 - ours_s as i64, Ordering::Relaxed);
        // `losses` has the commands of ours that the engine has refused, and its statistics of
        // evicted keys and refused commands. Refusals are logged, and may mark the counts as too
        // low.
        node.note_losses(&heartbeat.losses);
        if !heartbeat.losses.refusals.is_empty() {
            node.metrics.errors.inc(Operation::Write);
        }
        let was_forgotten = !heartbeat.lease_was_valid && self.count > 1;
        if was_forgotten {
            tracing::warn!(
                "the cluster's engine has forgotten this node; writing everything again"
            );
            node.doubt_nodes();
            node.write_all_again(&self.state.swarms);
            // If the engine has recently evicted keys to free memory, assume that our status was
            // one of them. Other nodes' entries may then be missing too.
            if node.suspects_evictions() {
                node.on_evicted_entry();
            }
        }
        self.look().await?;
        if was_forgotten && heartbeat.stored {
            // We may have missed frames while we were not listed. Ask the other nodes to repeat the
            // first message of each of their y-webrtc (Yjs signalling) clients, with which a client
            // announces itself to its room.
            node.signal_all(Signal::Recall);
        }
        let lost = self
            .count
            .saturating_sub(1)
            .saturating_sub(node.pong.load(Ordering::Relaxed));
        if lost > MAX_LOST_PINGS {
            return Err(RelayError("frames to this node do not arrive".into()));
        }
        let ping = Frame {
            node: node.id,
            body: Body::Ping(self.count),
        };
        let bytes = ping
            .encode()
            .map_err(|error| RelayError(error.to_string()))?;
        node.metrics.frames_sent.inc(Kind::Ping);
        self.relay.publish(&[(node.id, bytes.into())]).await?;
        Ok(())
    }
}

impl Node {
    /// Pings the other nodes, so that they read the list of nodes now instead of at their next
    /// heartbeat.
    pub(super) async fn say_hello(&self, relay: &dyn Relay) {
        let frame = Frame {
            node: self.id,
            body: Body::Ping(0),
        };
        let Ok(bytes) = frame.encode() else {
            return;
        };
        let bytes: Arc<[u8]> = bytes.into();
        let others: Vec<_> = lock(&self.nodes)
            .alive()
            .map(|other| (other, Arc::clone(&bytes)))
            .collect();
        self.metrics.frames_sent.add(Kind::Ping, others.len());
        // A failure is harmless, because their next heartbeat finds this node anyway.
        let _ = relay.publish(&others).await;
    }

    /// Reads the list of nodes from the engine, and updates which of them are alive.
    pub(super) async fn look(&self, relay: &dyn Relay) -> Result<(), RelayError> {
        let (mut listed, foreign) = relay.nodes().await?;
        self.metrics
            .frames_dropped
            .add(FrameDropped::Foreign, foreign);
        listed.retain(|(node, _)| *node != self.id);
        let mut nodes = lock(&self.nodes);
        let has_changed = nodes.look(&listed);
        self.report(&nodes, has_changed);
        Ok(())
    }

    /// Updates the metric for the number of nodes. If nodes have come or gone, it also logs that
    /// and marks the counts of peers as possibly too low.
    pub(super) fn report(&self, nodes: &Nodes, has_changed: bool) {
        if has_changed {
            self.doubt_counts();
            let others: Vec<_> = nodes.alive().map(|node| node.to_string()).collect();
            tracing::info!(?others, "nodes beside this one");
        }
        self.metrics.nodes.set(1 + nodes.alive().count() as i64);
    }
}
