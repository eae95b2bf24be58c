//! The queue of messages (*frames*) that this node sends to the other nodes of its cluster.
//!
//! Announces add to the queue without waiting, and a task publishes the frames through the engine.
//! Metrics count the offers, answers and other signals that are dropped.
//!
//! When the queue is full, the oldest offers and signals are dropped. Other frames, such as
//! answers, are kept, and are sent first.

use std::sync::{Arc, Mutex, PoisonError};

use easypeers_proto::cluster::NodeId;
use tokio::sync::Notify;

use crate::cluster::state::queue::{Class, Queue};
use crate::telemetry::metrics::{
    ClusterAnswerDropped, ClusterMetrics, ClusterOfferDropped, ClusterSignalDropped, Kind,
};

/// The most bytes that wait to be sent to Redis. A busy node sends this much in a few seconds.
const MAX_QUEUED_BYTES: usize = 16 << 20;

/// A frame for a node.
#[derive(Debug)]
pub(crate) struct OutboundFrame {
    pub(crate) to: NodeId,
    pub(crate) bytes: Arc<[u8]>,
    pub(crate) kind: Kind,
    /// The number of offers in the frame.
    pub(crate) count: usize,
    /// How many times these offers have already been sent to nodes that turned out to be gone.
    pub(crate) tries: u8,
}

#[derive(Debug)]
pub(crate) struct Outgoing {
    queue: Mutex<Queue<OutboundFrame>>,
    added: Notify,
    metrics: Arc<ClusterMetrics>,
}

impl Outgoing {
    pub(crate) fn new(metrics: Arc<ClusterMetrics>) -> Self {
        Self {
            queue: Mutex::new(Queue::new(MAX_QUEUED_BYTES)),
            added: Notify::new(),
            metrics,
        }
    }

    /// Queues a frame. If the engine is not `up`, the frame is dropped instead.
    pub(crate) fn add(
        &self,
        up: bool,
        to: NodeId,
        bytes: impl Into<Arc<[u8]>>,
        kind: Kind,
        count: usize,
        tries: u8,
    ) {
        let bytes: Arc<[u8]> = bytes.into();
        let length = bytes.len();
        let frame = OutboundFrame {
            to,
            bytes,
            kind,
            count,
            tries,
        };
        if !up {
            self.lose(&frame, Lost::Engine);
            return;
        }
        let class = match kind {
            Kind::Offers | Kind::Signal => Class::Offers,
            _ => Class::Needed,
        };
        let mut shed = Vec::new();
        let mut queue = self.queue.lock().unwrap_or_else(PoisonError::into_inner);
        queue.push(frame, length, class, &mut shed);
        drop(queue);
        shed.iter().for_each(|frame| self.lose(frame, Lost::Queue));
        self.added.notify_one();
    }

    /// Waits for frames and takes up to `most`.
    pub(crate) async fn take(&self, most: usize) -> Batch<'_> {
        loop {
            let frames = self.take_now(most);
            if !frames.is_empty() {
                return Batch {
                    frames,
                    outgoing: self,
                };
            }
            self.added.notified().await;
        }
    }

    fn take_now(&self, most: usize) -> Vec<OutboundFrame> {
        let mut queue = self.queue.lock().unwrap_or_else(PoisonError::into_inner);
        queue.take(most)
    }

    /// Drops all queued frames, because the connection to the engine is lost.
    pub(crate) fn clear(&self) {
        for frame in self.take_now(usize::MAX) {
            self.lose(&frame, Lost::Engine);
        }
    }

    /// Counts a dropped frame in the metrics.
    pub(crate) fn lose(&self, frame: &OutboundFrame, why: Lost) {
        match frame.kind {
            Kind::Offers => {
                let reason = match why {
                    Lost::Engine => ClusterOfferDropped::Engine,
                    Lost::Queue => ClusterOfferDropped::Queue,
                    Lost::Node => ClusterOfferDropped::Node,
                };
                self.metrics.offers_dropped.add(reason, frame.count);
            }
            Kind::Answer => self.metrics.answers_dropped.inc(match why {
                Lost::Engine => ClusterAnswerDropped::Engine,
                Lost::Queue => ClusterAnswerDropped::Queue,
                Lost::Node => ClusterAnswerDropped::Node,
            }),
            Kind::Signal => self.metrics.signals_dropped.inc(match why {
                Lost::Engine => ClusterSignalDropped::Engine,
                Lost::Queue => ClusterSignalDropped::Queue,
                Lost::Node => ClusterSignalDropped::Node,
            }),
            Kind::Ping | Kind::Leave => {}
        }
    }
}

/// Why a frame did not reach its node.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Lost {
    /// The engine was unreachable, or has failed.
    Engine,
    /// This queue was full.
    Queue,
    /// The receiving node is gone.
    Node,
}

/// Frames that are being published. Frames that are still in the batch when it is dropped count as
/// lost, because that happens only if the engine fails.
#[derive(Debug)]
pub(crate) struct Batch<'a> {
    pub(crate) frames: Vec<OutboundFrame>,
    outgoing: &'a Outgoing,
}

impl Drop for Batch<'_> {
    fn drop(&mut self) {
        for frame in &self.frames {
            self.outgoing.lose(frame, Lost::Engine);
        }
    }
}
