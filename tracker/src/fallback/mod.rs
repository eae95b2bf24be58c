//! The WebSocket fallback, which carries links between peers that cannot use WebRTC.
//!
//! Both ends of a link open a WebSocket with the same *name*, and the tracker splices the two
//! sockets together. Their messages, called *records*, are end-to-end encrypted, so the tracker
//! forwards them without looking inside. These sockets have quotas and tasks of their own, and
//! never count against the limits of signalling.
//!
//! `http::link` admits a socket. In a cluster, `hop` passes it on to the node that owns its name.
//! There `splice` pairs it and forwards its records, at the pace that `quota` and `allowance`
//! allow. docs/spec/protocol.md describes the wire format.

mod allowance;
mod hop;
mod nodes;
mod quota;
mod socket;
mod splice;
mod ticket;

use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use easypeers_proto::InfoHash;
use easypeers_proto::cluster::NodeId;
use tokio_util::sync::CancellationToken;

use self::allowance::DEFAULT_BUDGET;
pub(crate) use self::hop::HOP_HEADER;
pub(crate) use self::nodes::Nodes;
use self::quota::Quota;
pub(crate) use self::socket::Io;
use self::splice::Splices;
use self::ticket::Shared;
pub(crate) use self::ticket::Ticket;
use crate::clock::Clock;
use crate::settings::{FallbackBudget, Protocol, Settings};
use crate::telemetry::metrics::{FallbackMetrics, LinkRefused};
use crate::telemetry::warnings::Warnings;

/// The most sockets of links at once. The file descriptor limit may allow fewer.
pub(crate) const MAX_SOCKETS: usize = 10_000;

/// At shutdown, the longest time for which links stay open after their clients have got the notice
/// `draining`.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(1);

/// Both ends of a link name it by the same infohash and the same 16 bytes.
pub(crate) type Name = (InfoHash, [u8; 16]);

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The state of the WebSocket fallback: its quotas, its spliced sockets and the nodes that carry
/// links.
#[derive(Debug)]
pub(crate) struct Fallback {
    shared: Arc<Shared>,
    splices: Splices,
    pub(crate) nodes: Nodes,
}

impl Fallback {
    /// Whether these settings switch the fallback on.
    pub(crate) fn is_wanted(settings: &Settings) -> bool {
        let named = &settings.protocols;
        (named.is_empty() || named.contains(&Protocol::Fallback))
            && settings.fallback_budget != Some(FallbackBudget::Bytes(0))
    }

    /// Describes how much traffic these settings allow the fallback, for the log.
    pub(crate) fn describe(settings: &Settings) -> String {
        let monthly = |bytes| format!("up to {} in 30 days", size(bytes));
        match settings.fallback_budget {
            Some(FallbackBudget::Unlimited) => "without a limit".to_owned(),
            Some(FallbackBudget::Bytes(bytes)) => monthly(bytes),
            None if settings.relay.turn => {
                let rate = size(settings.relay.turn_max_rate as u64);
                format!("up to {rate} a second")
            }
            None => monthly(DEFAULT_BUDGET),
        }
    }

    pub(crate) fn new(
        settings: &Settings,
        max_sockets: usize,
        nodes: Nodes,
        metrics: &Arc<FallbackMetrics>,
        clock: Clock,
    ) -> Self {
        metrics.sockets_limit.set(max_sockets as i64);
        let shared = Shared {
            quota: Mutex::new(Quota::new(settings, max_sockets)),
            warnings: Warnings::new(settings.log_addresses, clock),
            metrics: Arc::clone(metrics),
            clock,
            draining: CancellationToken::new(),
            grace: DRAIN_TIMEOUT.min(settings.drain_timeout / 4),
        };
        Self {
            shared: Arc::new(shared),
            splices: Splices::default(),
            nodes,
        }
    }

    /// Reserves a socket for a client. The socket is closed once `is_allowed` returns false.
    pub(crate) fn admit(
        &self,
        client: IpAddr,
        is_allowed: impl Fn() -> bool + Send + Sync + 'static,
    ) -> Result<Ticket, LinkRefused> {
        Ticket::new(&self.shared, client, Arc::new(is_allowed))
    }

    /// Serves a client's WebSocket until its link ends, on whichever node owns the name.
    pub(crate) async fn serve(&self, name: Name, io: Box<dyn Io>, ticket: Ticket) {
        match hop::dial_owner(&self.nodes, name, &ticket).await {
            Some(owner) => Box::pin(hop::forward(io, owner, ticket)).await,
            None => self.serve_here(name, io, ticket).await,
        }
    }

    /// Serves a WebSocket on this node. A socket that another node has passed on makes no second
    /// hop.
    pub(crate) async fn serve_here(&self, name: Name, io: Box<dyn Io>, ticket: Ticket) {
        self.splices.join(name, io, ticket).await;
    }

    /// Updates the cluster's name and the addresses of its other nodes, as they were read from
    /// Redis.
    pub(crate) fn update_nodes(&self, name: Option<[u8; 8]>, entries: &[(NodeId, Vec<u8>)]) {
        let count = self.nodes.update(name, entries);
        self.shared.metrics.other_nodes.set(count as i64);
    }

    /// Whether another node of the cluster can reach Redis and accepts new clients.
    pub(crate) async fn is_another_node_ready(&self) -> bool {
        hop::is_another_node_ready(&self.nodes).await
    }

    /// Tells every link that the tracker is about to stop. Each closes a moment later.
    pub(crate) fn drain(&self) {
        self.shared.draining.cancel();
    }

    /// Updates the metrics that show how much of the traffic budget can be used now.
    pub(crate) fn measure(&self) {
        let (left, most) = lock(&self.shared.quota).measure(self.shared.clock.elapsed());
        self.shared.metrics.allowance.set(left);
        self.shared.metrics.allowance_limit.set(most);
    }
}

/// A size in the largest unit that divides it.
fn size(bytes: u64) -> String {
    let units = [(40, "TiB"), (30, "GiB"), (20, "MiB"), (10, "KiB")];
    let mut units = units.into_iter();
    let unit = units.find(|(shift, _)| bytes.trailing_zeros() >= *shift);
    let (shift, unit) = unit.unwrap_or((0, "bytes"));
    format!("{} {unit}", bytes >> shift)
}

#[cfg(test)]
mod tests;
