//! Runs a tracker as a node of a cluster.
//!
//! The node connects to the engine, and runs the tasks in the submodules for as long as that
//! connection lasts. When it fails, the node reconnects with exponential backoff, and meanwhile
//! serves its own clients alone.
//!
//! If only this node has lost the engine, and the load balancer already avoids it, the node *hands
//! over*: once per outage, it closes its clients' connections so that they move to other nodes.
//!
//! A `Relay` is one connection to the engine.

mod directory;
mod heartbeat;
mod removals;
mod responses;
mod signals;
mod traffic;

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use rand::RngExt;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

use self::heartbeat::Heartbeats;
use super::shutdown::close_gradually;
use crate::choices::Choices;
use crate::cluster::model::{Engine, Relay, RelayError};
use crate::cluster::signal::Signal;
use crate::cluster::state::Node;
use crate::session::state::TrackerState;
use crate::telemetry::metrics::{Connect, Operation};

/// The bounds of the backoff between attempts to connect. It has jitter, so that nodes which lost
/// the same Redis do not reconnect together.
const MIN_RECONNECT_DELAY: Duration = Duration::from_millis(100);
const MAX_RECONNECT_DELAY: Duration = Duration::from_secs(5);

/// The timeout for connecting to the engine, including the time lost on Redis Sentinels that do not
/// answer.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(15);

/// After a connection that lasted this long, the backoff starts at its minimum again.
const BACKOFF_RESET_AFTER: Duration = Duration::from_secs(10);

/// How long a node that shuts down may take to remove itself from the list of nodes.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(1);

/// Runs the node until `stop` is cancelled. Returns at once if this tracker is not in a cluster.
pub(super) async fn run(
    state: Arc<TrackerState>,
    engine: Option<Arc<dyn Engine>>,
    stop: CancellationToken,
) {
    let (Some(node), Some(engine)) = (state.node().cloned(), engine) else {
        return;
    };
    let receiving = tokio::spawn(traffic::receive(Arc::clone(&state), Arc::clone(&node)));
    tokio::select! {
        biased;
        () = stop.cancelled() => {}
        () = responses::send_overdue(Arc::clone(&state), Arc::clone(&node)) => {}
        () = Box::pin(connect_again_and_again(&state, &node, &*engine, &stop)) => {}
    }
    receiving.abort();
}

async fn connect_again_and_again(
    state: &Arc<TrackerState>,
    node: &Arc<Node>,
    engine: &dyn Engine,
    stop: &CancellationToken,
) {
    // This address is for the log. Its `Display` masks the credentials.
    let address = state.settings.cluster_url.as_ref();
    let address = address.map(ToString::to_string).unwrap_or_default();
    let mut retry = MIN_RECONNECT_DELAY;
    let mut has_handed_over = false;
    loop {
        // Check the other nodes before our own attempt. If another node reaches the engine and we
        // then fail, the fault is ours. In the other order, the engine might just have come back in
        // between.
        let may_hand_over = !has_handed_over && Box::pin(has_better_node(state, node)).await;
        let inbox = Arc::clone(&node.inbox);
        let connecting = engine.connect(node.id, Arc::new(move |frame| inbox.deliver(frame)));
        let connected = timeout(CONNECT_TIMEOUT, connecting).await;
        let connected =
            connected.unwrap_or_else(|_| Err(RelayError("connecting takes too long".into())));
        let error = match connected {
            Ok(relay) => {
                node.metrics.connects.inc(Connect::Ok);
                let since = Instant::now();
                let error = Box::pin(serve(state, node, &relay, &address, stop)).await;
                has_handed_over &= !node.is_up();
                node.fall(state.clock.now_ms());
                if since.elapsed() > BACKOFF_RESET_AFTER {
                    retry = MIN_RECONNECT_DELAY;
                }
                match error {
                    Some(error) => error,
                    None => return,
                }
            }
            Err(error) => {
                node.metrics.connects.inc(Connect::Error);
                if may_hand_over {
                    has_handed_over = true;
                    tokio::spawn(hand_over(Arc::clone(state)));
                }
                error
            }
        };
        // Add jitter: wait between half of the delay and all of it.
        let wait = retry.mul_f64(Choices.random_range(0.5..=1.0));
        tracing::warn!(engine = address, %error, retry_in = ?wait, "the cluster's engine is away, serving our own clients");
        sleep(wait).await;
        retry = (retry * 2).min(MAX_RECONNECT_DELAY);
    }
}

/// Whether a load balancer would send reconnecting clients to another node, and another node can
/// reach the engine.
async fn has_better_node(state: &TrackerState, node: &Node) -> bool {
    match state.fallback.get() {
        Some(fallback) if node.is_avoided.load(Ordering::Relaxed) => {
            fallback.is_another_node_ready().await
        }
        _ => false,
    }
}

/// Closes all connections, so that their clients reconnect to other nodes. New clients already go
/// to those nodes, and could not meet the clients that stayed here.
async fn hand_over(state: Arc<TrackerState>) {
    tracing::warn!(
        connections = state.connections.len(),
        "another node reaches the cluster's engine and this one does not, so its clients are told to reconnect"
    );
    close_gradually(&state, state.settings.drain_timeout).await;
}

/// Runs the tasks of one connection to the engine. Returns the error that ended the connection, or
/// `None` if `stop` was cancelled.
async fn serve(
    state: &Arc<TrackerState>,
    node: &Arc<Node>,
    relay: &Arc<dyn Relay>,
    address: &str,
    stop: &CancellationToken,
) -> Option<RelayError> {
    // Send a heartbeat first. It fetches the engine's clock and the list of nodes, which all reads
    // and writes of swarms' counts need.
    node.pong.store(0, Ordering::Relaxed);
    node.forget_loss_totals();
    let mut heartbeats = Heartbeats::new(state, node, relay);
    if let Err(error) = heartbeats.send().await {
        node.metrics.errors.inc(Operation::Heartbeat);
        return Some(error);
    }
    if node.away_since_ms.load(Ordering::Relaxed) > 0 {
        node.doubt_nodes();
    }
    // Once `up` is set, changed swarms are marked for writing. All swarms must be written once,
    // because the engine may have lost its data, and has missed the changes during the outage.
    node.up.store(true, Ordering::Relaxed);
    node.write_all_again(&state.swarms);
    node.metrics.up.set(1);
    tracing::info!(engine = address, node = %node.id, "one of the cluster");
    node.say_hello(&**relay).await;
    // Catch up on what was missed during the outage: the other nodes repeat their y-webrtc clients'
    // introductions, and our clients check their stored documents for changes.
    node.signal_all(Signal::Recall);
    state.followers.on_gap();
    let shared = || (Arc::clone(state), Arc::clone(node), Arc::clone(relay));
    let mut tasks = JoinSet::new();
    tasks.spawn(heartbeats.run());
    tasks.spawn(removals::follow(Arc::clone(state), Arc::clone(relay)));
    let (state, node, link) = shared();
    tasks.spawn(directory::flush(state, node, link));
    let (state, node, link) = shared();
    tasks.spawn(directory::read(state, node, link));
    let (state, node, link) = shared();
    tasks.spawn(traffic::send(state.clock, node, link));
    tokio::select! {
        biased;
        Some(ended) = tasks.join_next() => match ended {
            Ok(error) => Some(error),
            Err(panic) => Some(RelayError(panic.to_string())),
        },
        lost = relay.lost() => lost.err(),
        () = stop.cancelled() => {
            let _ = timeout(LEAVE_TIMEOUT, relay.leave()).await;
            None
        }
    }
}

impl Node {
    /// Records that the connection to the engine is lost, and drops the work that was queued for
    /// it.
    fn fall(&self, now_ms: u64) {
        if self.up.swap(false, Ordering::Relaxed) {
            self.away_since_ms.store(now_ms, Ordering::Relaxed);
            self.doubt_counts();
            self.is_avoided.store(false, Ordering::Relaxed);
        }
        self.metrics.up.set(0);
        self.metrics.nodes.set(0);
        self.outgoing.clear();
        self.wanted.clear();
    }
}
