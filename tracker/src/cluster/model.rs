//! The interface between a node and the engine, so that no other code depends on Redis.
//!
//! The engine provides:
//!
//! - the *directory*, with an *entry* for each swarm and node that counts its seeders and leechers,
//! - the list of nodes,
//! - the log of removed users,
//! - the *bus*, a publish-subscribe channel for each node, on which nodes send each other *frames*.
//!
//! The [parent module](super) gives an overview.

use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use easypeers_proto::InfoHash;
use easypeers_proto::cluster::{Counts, NodeId, NodeStatus};

/// The maximum number of nodes. A longer list in the engine was not written by trackers.
pub(crate) const MAX_NODES: usize = 1024;

/// The warning for a Redis that refuses writes because it has reached its `maxmemory`.
pub(crate) const OUT_OF_MEMORY: &str = "the cluster's Redis is out of memory, so the nodes miss each other's peers; raise its maxmemory";

/// The warning for a Redis that refuses the log of removals.
pub(crate) const NO_REMOVALS: &str = "cannot read the cluster's removals of users; if you use accounts, the Redis \
    needs version 6.2, free memory, and the commands xadd and xrange";

/// A callback for each frame that arrives from the bus. It must not block, because Redis
/// disconnects slow subscribers.
pub(crate) type Deliver = Arc<dyn Fn(&[u8]) + Send + Sync>;

/// The future of a request to the engine.
pub(crate) type Later<'a, T> = Pin<Box<dyn Future<Output = Result<T, RelayError>> + Send + 'a>>;

/// Why a request to the engine has failed. The text never contains credentials.
#[derive(Debug, Clone, thiserror::Error)]
#[error("{0}")]
pub(crate) struct RelayError(pub(crate) String);

/// One entry of the directory to be written.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Write {
    pub(crate) info_hash: InfoHash,
    pub(crate) node: NodeId,
    /// The new counts, or `None` to remove the entry.
    pub(crate) counts: Option<Counts>,
}

/// The directory's entries for one swarm.
pub(crate) type Entries = Vec<(NodeId, Counts)>;

/// The result of [`Relay::exchange`].
#[derive(Debug, Default)]
pub(crate) struct Exchanged {
    /// The indices of the writes that the engine has refused, for example for lack of memory.
    pub(crate) refused: Vec<usize>,
    /// The result of each read, or `None` where the read was refused, or the value was too large or
    /// not a swarm's entries.
    pub(crate) views: Vec<Option<Entries>>,
    /// The number of values that were ignored, because they do not look like a tracker's entries.
    pub(crate) foreign: usize,
    pub(crate) losses: Losses,
}

/// Evidence that the directory may lack entries, although the engine is reachable.
#[derive(Debug, Default, Clone)]
pub(crate) struct Losses {
    /// Our commands that the engine has refused.
    pub(crate) refusals: Vec<Refusal>,
    /// `None` if the engine was not asked for its statistics, or does not provide them.
    pub(crate) totals: Option<LossTotals>,
}

/// A command that the engine has refused.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Refusal {
    /// The cause and its cure, for the operator.
    pub(crate) text: String,
    /// Whether the command only deletes expired data, so that the counts are right without it.
    pub(crate) is_cleanup: bool,
}

/// The engine's own counters since its start. They include other applications that use it.
#[derive(Debug, Clone, Copy)]
pub(crate) struct LossTotals {
    pub(crate) evicted_keys: u64,
    /// The commands that the engine has refused for lack of memory.
    pub(crate) refused_commands: u64,
}

/// The result of [`Relay::heartbeat`].
#[derive(Debug, Clone)]
pub(crate) struct Heartbeat {
    /// Whether the engine still had this node's previous heartbeat. If not, it may also have lost
    /// the node's entries.
    pub(crate) lease_was_valid: bool,
    /// Whether the engine now lists this node. It does not if it is out of memory and the previous
    /// heartbeat has expired.
    pub(crate) stored: bool,
    /// The time on the engine's clock, in seconds. All nodes use it for the expiry of entries.
    pub(crate) now_s: u64,
    pub(crate) losses: Losses,
}

/// What a node needs to know to pass links of the WebSocket fallback on to other nodes.
#[derive(Debug, Default)]
pub(crate) struct FallbackView {
    /// The name by which peers know the cluster.
    pub(crate) name: Option<[u8; 8]>,
    /// Where and how each node accepts such links, if it has published that.
    pub(crate) entries: Vec<(NodeId, Vec<u8>)>,
}

/// How many entries of the log of removals are read or written at a time. A *removal* is a
/// statement, signed by the application's backend, that a user has lost access.
pub(crate) const LOG_PAGE_ENTRIES: usize = 500;

/// A position in the log of removals: milliseconds on the engine's clock, and a sequence number for
/// entries of the same millisecond.
pub(crate) type LogId = (u64, u64);

/// Some entries of the log of removals, and the engine's time in milliseconds.
pub(crate) type LogPage = (Vec<(LogId, LogEntry)>, u64);

#[derive(Debug, Clone)]
pub(crate) enum LogEntry {
    /// A removal as the backend has signed it.
    Removal(String),
    /// Removals from before this time, in milliseconds since 1970, may be missing. Every log begins
    /// with such an entry.
    Loss(u64),
}

/// A connection to the engine, for one node. Despite its name, it is unrelated to the TURN relay.
pub(crate) trait Relay: fmt::Debug + Send + Sync {
    /// Publishes this node's status. The engine forgets the node unless it is renewed within `ttl`.
    fn heartbeat(&self, status: NodeStatus, ttl: Duration) -> Later<'_, Heartbeat>;

    /// Returns the nodes whose status has not expired, and the number of malformed items in the
    /// list.
    fn nodes(&self) -> Later<'_, (Vec<(NodeId, NodeStatus)>, usize)>;

    /// Writes entries that expire after `keep`, and then reads the entries of the swarms in
    /// `reads`. Because of this order, if two nodes do so at once, at least one sees the other's
    /// entry.
    fn exchange<'a>(
        &'a self,
        writes: &'a [Write],
        reads: &'a [InfoHash],
        keep: Duration,
    ) -> Later<'a, Exchanged>;

    /// Sends frames in order, and returns the number of subscribers that got each. Zero means that
    /// the node is gone.
    fn publish<'a>(&'a self, frames: &'a [(NodeId, Arc<[u8]>)]) -> Later<'a, Vec<usize>>;

    /// Proposes `name` for the cluster in case it has none, publishes this node's `entry` for
    /// `ttl`, and reads the cluster's name and the entries of `others`.
    ///
    /// An entry here says where a node accepts links of the WebSocket fallback, which carries the
    /// traffic of peers that cannot use WebRTC. With `None`, no entry is published.
    fn share_fallback<'a>(
        &'a self,
        name: [u8; 8],
        entry: Option<&'a str>,
        others: &'a [NodeId],
        ttl: Duration,
    ) -> Later<'a, FallbackView>;

    /// Reads up to [`LOG_PAGE_ENTRIES`] entries of the log of removals, including the one at
    /// `from`.
    fn read_removals(&self, from: LogId) -> Later<'_, LogPage>;

    /// Appends to the log of removals, and deletes its entries from before `oldest_ms` on the
    /// engine's clock.
    fn append_removals<'a>(&'a self, entries: &'a [LogEntry], oldest_ms: u64) -> Later<'a, ()>;

    /// Tries every command that a node needs, and returns the refused ones. It leaves no keys
    /// behind. If the application may have accounts, it also logs a warning if the log of removals
    /// cannot work.
    fn try_commands(&self, _has_accounts: bool) -> Later<'_, Vec<Refusal>> {
        Box::pin(std::future::ready(Ok(Vec::new())))
    }

    /// Removes this node from the list of nodes.
    fn leave(&self) -> Later<'_, ()>;

    /// Completes with an error when the subscription to the bus has ended.
    fn lost(&self) -> Later<'_, ()>;
}

/// The address of an engine, from which connections can be made.
pub(crate) trait Engine: fmt::Debug + Send + Sync {
    /// Connects, and calls `deliver` with each frame that is addressed to `node`.
    fn connect(&self, node: NodeId, deliver: Deliver) -> Later<'_, Arc<dyn Relay>>;
}
