//! Sends [`Signal`]s, the messages between the nodes of a cluster other than WebTorrent offers and
//! answers. While Redis is unreachable, they are dropped and counted in a metric.

use std::sync::Arc;

use easypeers_proto::cluster::NodeId;

use crate::cluster::signal::Signal;
use crate::cluster::state::{Node, lock};
use crate::telemetry::metrics::{ClusterSignalDropped, Kind};

impl Node {
    /// The other nodes that are alive.
    pub(crate) fn listeners(&self) -> Vec<NodeId> {
        lock(&self.nodes).alive().collect()
    }

    pub(crate) fn signal_all(&self, signal: Signal<'_>) {
        self.signal(&self.listeners(), signal);
    }

    pub(crate) fn signal(&self, nodes: &[NodeId], signal: Signal<'_>) {
        if nodes.is_empty() {
            return;
        }
        let Ok(bytes) = signal.encode(self.id) else {
            let dropped = &self.metrics.signals_dropped;
            return dropped.add(ClusterSignalDropped::TooLarge, nodes.len());
        };
        let bytes: Arc<[u8]> = bytes.into();
        for &to in nodes {
            self.outgoing
                .add(self.is_up(), to, Arc::clone(&bytes), Kind::Signal, 1, 0);
        }
    }
}
