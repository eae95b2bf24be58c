//! The queue of swarms whose counts on other nodes must be read from the cluster's Redis, together
//! with the offers that wait for the result.
//!
//! Announces and scrapes fill the queue, and a task empties it. A swarm is in the queue only once,
//! however many clients ask for it. The cached result of a read is called a *view*.
//!
//! Swarms for which a client waits are read first, from a separate queue.

use std::collections::{HashMap, VecDeque};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use easypeers_proto::InfoHash;
use tokio::sync::Notify;

use crate::telemetry::metrics::{ClusterMetrics, ClusterOfferDropped};

/// The limit of each of the two queues. Reading this many swarms takes seconds. Beyond it, offers
/// are dropped, and scrapes get the counts of old views.
const MAX_SWARMS: usize = 50_000;

/// The most bytes of offers that may wait for their swarms to be read.
const MAX_BYTES: usize = 16 << 20;

/// The offers of one announce, which wait for a fresh view of their swarm.
#[derive(Debug)]
pub(crate) struct WaitingOffers {
    /// The offers, encoded as the frame in which they would be sent.
    pub(crate) frame: Vec<u8>,
    pub(crate) count: usize,
    /// The id of the connection that has made the offers.
    pub(crate) offerer: u64,
}

#[derive(Debug, Default)]
struct State {
    /// The swarms for which offers or responses wait. They are read first, because a client can
    /// scrape any number of swarms that do not exist.
    urgent: VecDeque<InfoHash>,
    /// The swarms for which nothing waits. One that becomes urgent later is in both queues, and is
    /// skipped the second time.
    scraped: VecDeque<InfoHash>,
    /// Whether each swarm is urgent, and its offers.
    waiting: HashMap<InfoHash, (bool, Vec<WaitingOffers>)>,
}

#[derive(Debug)]
pub(crate) struct Wanted {
    state: Mutex<State>,
    /// The size of all waiting offers, including those whose swarms are being read.
    bytes: Arc<AtomicUsize>,
    added: Notify,
    metrics: Arc<ClusterMetrics>,
}

impl Wanted {
    pub(crate) fn new(metrics: Arc<ClusterMetrics>) -> Self {
        Self {
            state: Mutex::default(),
            bytes: Arc::default(),
            added: Notify::new(),
            metrics,
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Asks for a swarm to be read. `offers` wait until that is done.
    pub(crate) fn add(&self, info_hash: InfoHash, offers: Option<WaitingOffers>) {
        self.insert(info_hash, offers.is_some(), offers);
    }

    /// Asks for a swarm to be read, because a response waits for that.
    pub(crate) fn add_urgent(&self, info_hash: InfoHash) {
        self.insert(info_hash, true, None);
    }

    /// Queues a swarm unless it is queued already. If a limit is reached, the request and its
    /// offers are dropped, which only a metric shows.
    fn insert(&self, info_hash: InfoHash, is_urgent: bool, offers: Option<WaitingOffers>) {
        let mut state = self.state();
        let state = &mut *state;
        let waiting = state.waiting.get(&info_hash);
        let (order, known) = match is_urgent {
            true => (&mut state.urgent, waiting.is_some_and(|spare| spare.0)),
            false => (&mut state.scraped, waiting.is_some()),
        };
        let length = offers.as_ref().map_or(0, |offers| offers.frame.len());
        let bytes = self.bytes.load(Ordering::Relaxed) + length;
        if (!known && order.len() >= MAX_SWARMS) || bytes > MAX_BYTES {
            let count = offers.map_or(0, |offers| offers.count);
            self.metrics
                .offers_dropped
                .add(ClusterOfferDropped::Queue, count);
            return;
        }
        if !known {
            order.push_back(info_hash);
        }
        self.bytes.fetch_add(length, Ordering::Relaxed);
        let waiting = state.waiting.entry(info_hash).or_default();
        waiting.0 |= is_urgent;
        waiting.1.extend(offers);
        self.added.notify_one();
    }

    /// Waits for swarms and takes up to `most`.
    pub(crate) async fn take(&self, most: usize) -> Taken {
        loop {
            let taken = self.take_now(most);
            if !taken.swarms.is_empty() {
                return taken;
            }
            self.added.notified().await;
        }
    }

    fn take_now(&self, most: usize) -> Taken {
        let mut state = self.state();
        let state = &mut *state;
        let (mut swarms, mut length) = (Vec::new(), 0);
        while swarms.len() < most {
            let next = state.urgent.pop_front();
            let Some(info_hash) = next.or_else(|| state.scraped.pop_front()) else {
                // Frees the memory after a burst.
                *state = State::default();
                break;
            };
            if let Some((_, waiting)) = state.waiting.remove(&info_hash) {
                let lengths = waiting.iter().map(|offers| offers.frame.len());
                length += lengths.sum::<usize>();
                swarms.push((info_hash, waiting));
            }
        }
        Taken {
            swarms,
            length,
            bytes: Arc::clone(&self.bytes),
            metrics: Arc::clone(&self.metrics),
        }
    }

    /// Drops all waiting offers, because the connection to Redis is lost.
    pub(crate) fn clear(&self) {
        drop(self.take_now(usize::MAX));
    }
}

/// Swarms that are being read. Offers that are still in here when it is dropped count as lost,
/// because that happens only if the read fails.
#[derive(Debug)]
pub(crate) struct Taken {
    pub(crate) swarms: Vec<(InfoHash, Vec<WaitingOffers>)>,
    /// The size of these swarms' offers, which is subtracted from `bytes` on drop.
    length: usize,
    bytes: Arc<AtomicUsize>,
    metrics: Arc<ClusterMetrics>,
}

impl Drop for Taken {
    fn drop(&mut self) {
        self.bytes.fetch_sub(self.length, Ordering::Relaxed);
        let offers = self.swarms.iter().flat_map(|(_, waiting)| waiting);
        let count = offers.map(|offers| offers.count).sum();
        self.metrics
            .offers_dropped
            .add(ClusterOfferDropped::Engine, count);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::telemetry::metrics::Metrics;

    fn hash(number: usize) -> InfoHash {
        let mut bytes = [0; 20];
        bytes[..8].copy_from_slice(&number.to_be_bytes());
        InfoHash::new(bytes)
    }

    #[test]
    fn swarms_that_nobody_has_hold_up_no_offers() {
        let metrics = Metrics::new();
        let wanted = Wanted::new(Arc::clone(&metrics.cluster));
        for number in 0..2 * MAX_SWARMS {
            wanted.add(hash(number), None);
        }
        let offers = || WaitingOffers {
            frame: vec![0; 10],
            count: 1,
            offerer: 1,
        };
        // One that was scraped before, twice, and a new one.
        for number in [7, 7, 2 * MAX_SWARMS] {
            wanted.add(hash(number), Some(offers()));
        }
        let taken = wanted.take_now(3);
        let first: Vec<_> = taken
            .swarms
            .iter()
            .map(|(swarm, offers)| (*swarm, offers.len()))
            .collect();
        assert_eq!(
            first,
            [(hash(7), 2), (hash(2 * MAX_SWARMS), 1), (hash(0), 0)]
        );
        let rest = wanted.take_now(usize::MAX);
        assert_eq!(rest.swarms.len(), MAX_SWARMS - 2, "none is read twice");
        assert_eq!(metrics.cluster.offers_dropped.total(), 0);
        let bytes = || wanted.bytes.load(Ordering::Relaxed);
        assert!(bytes() > 0, "they are being read");
        drop((taken, rest));
        assert_eq!(bytes(), 0);
    }
}
