//! The queue of messages (*frames*) that have arrived from the other nodes of the cluster, through
//! Redis's publish-subscribe *bus*.
//!
//! The queue lets the task that reads the bus continue without waiting for the frames to be
//! handled, because Redis disconnects slow subscribers.
//!
//! When the queue is full, the oldest WebRTC offers and signals (the messages of other protocols)
//! are dropped. Answers, pings and notices of leaving are kept, and are taken out first.

use std::sync::{Arc, Mutex, PoisonError};

use easypeers_proto::cluster::FrameKind;
use tokio::sync::Notify;

use crate::cluster::placed::PlacedOffers;
use crate::cluster::signal::Signal;
use crate::cluster::state::queue::{Class, Queue};
use crate::telemetry::metrics::{ClusterMetrics, FrameDropped, Kind};

/// The most bytes that may wait. This is about 20,000 offers, which a busy node receives in several
/// seconds.
const MAX_QUEUED_BYTES: usize = 16 << 20;

#[derive(Debug)]
pub(crate) struct Inbox {
    queue: Mutex<Queue<(Kind, Vec<u8>)>>,
    arrived: Notify,
    metrics: Arc<ClusterMetrics>,
}

impl Inbox {
    pub(crate) fn new(metrics: Arc<ClusterMetrics>) -> Self {
        Self {
            queue: Mutex::new(Queue::new(MAX_QUEUED_BYTES)),
            arrived: Notify::new(),
            metrics,
        }
    }

    /// Queues a frame from the bus, unless its header is invalid. It never blocks for long.
    pub(crate) fn deliver(&self, bytes: &[u8]) {
        self.metrics.received_bytes.inc_by(bytes.len() as u64);
        let kind = match FrameKind::of(bytes) {
            Ok(kind) => Kind::of(kind),
            Err(_) if Signal::is_one(bytes) => Kind::Signal,
            Err(_) if PlacedOffers::has_header(bytes) => Kind::Offers,
            Err(error) => {
                self.metrics.frames_dropped.inc(FrameDropped::of(error));
                return;
            }
        };
        self.metrics.frames_received.inc(kind);
        let class = match kind {
            Kind::Offers | Kind::Signal => Class::Offers,
            _ => Class::Needed,
        };
        let mut shed = Vec::new();
        let mut queue = self.queue.lock().unwrap_or_else(PoisonError::into_inner);
        queue.push((kind, bytes.to_vec()), bytes.len(), class, &mut shed);
        drop(queue);
        self.metrics
            .frames_dropped
            .add(FrameDropped::Shed, shed.len());
        self.arrived.notify_one();
    }

    /// Waits for frames and takes up to `most` of them.
    pub(crate) async fn take(&self, most: usize) -> Vec<(Kind, Vec<u8>)> {
        loop {
            let taken = self
                .queue
                .lock()
                .unwrap_or_else(PoisonError::into_inner)
                .take(most);
            if !taken.is_empty() {
                return taken;
            }
            self.arrived.notified().await;
        }
    }
}
