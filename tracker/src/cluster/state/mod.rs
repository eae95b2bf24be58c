//! The state of one node: what it knows about the other nodes, and what waits to be sent to them.
//!
//! `Node` also routes WebRTC offers and answers. It draws a node for each offer that leaves this
//! one, and remembers where the answer must go.
//!
//! The nodes share an engine. Its *directory* has an *entry* for each swarm and node, with the
//! numbers of peers. A *view* is this node's cached copy of the other nodes' entries for one swarm.
//! The *flusher* is the task that writes this node's entries. The [parent module](super) defines
//! the remaining terms.
//!
//! The code that handles announces reads this state and fills its queues, without waiting. The
//! tasks in `server::cluster` empty the queues, and talk to the engine.

pub(crate) mod dirty;
pub(crate) mod held_responses;
pub(crate) mod inbox;
mod losses;
pub(crate) mod nodes;
pub(crate) mod others;
pub(crate) mod outgoing;
pub(crate) mod pending_answers;
pub(crate) mod queue;
mod roll_calls;
mod signals;
pub(crate) mod views;
pub(crate) mod wanted;

use std::fmt;
use std::hash::{BuildHasher, RandomState};
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use easypeers_proto::cluster::{Body, Frame, NodeId, Offers, RelayedAnswer, RelayedOffer};
use easypeers_proto::tracker::{Announce, Event};
use easypeers_proto::{InfoHash, OfferId, PeerId};
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

use crate::choices::Choices;
use crate::clock::Clock;
use crate::cluster::model::Write;
use crate::cluster::placed::PlacedOffers;
use crate::cluster::state::dirty::{Dirty, Written};
use crate::cluster::state::held_responses::{HeldResponses, Response};
use crate::cluster::state::inbox::Inbox;
use crate::cluster::state::losses::LossWatch;
use crate::cluster::state::nodes::Nodes;
use crate::cluster::state::others::{Others, ViewFreshness};
use crate::cluster::state::outgoing::Outgoing;
use crate::cluster::state::pending_answers::PendingAnswers;
use crate::cluster::state::roll_calls::RollCalls;
use crate::cluster::state::views::{Part, View, Views};
use crate::cluster::state::wanted::{WaitingOffers, Wanted};
use crate::core::members::Handle;
use crate::core::offer_allocation::{OfferAllocation, WeightedDraw};
use crate::core::reach::Reach;
use crate::core::role::Among;
use crate::core::swarms::Swarms;
use crate::settings::Settings;
use crate::telemetry::metrics::{ClusterAnswerDropped, ClusterMetrics, ClusterOfferDropped, Kind};

/// How long cached counts are still reported after the connection to the engine is lost.
const OUTAGE_VIEW_LIFETIME_MS: u64 = 10_000;

/// A view with at most this many peers is read again after a second, because those peers may all
/// have left.
///
/// A peer on this node would then be alone in its room, and it holds its messages back until the
/// tracker's count confirms that.
const SMALL_VIEW_PEERS: u32 = 4;

/// The shortest lifetime of an entry, even with a short announce interval. It leaves time to renew
/// the entry although the flusher runs only once a second and the engine may be slow.
const MIN_ENTRY_TTL_MS: u64 = 60_000;

/// How long all nodes need to register again after an outage of the engine. It exceeds their
/// longest pause between two attempts to connect.
const REGISTRATION_MS: u64 = 6_000;

/// The most expired entries of other nodes that may wait to be removed from the directory.
pub(crate) const MAX_EXPIRED_ENTRIES: usize = 10_000;

/// The connection that has made an offer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Sender {
    pub(crate) connection: u64,
    pub(crate) reach: Reach,
}

/// The state that a tracker has as a node of a cluster.
pub(crate) struct Node {
    pub(crate) id: NodeId,
    /// Whether `/readyz` fails while the engine is unreachable (`--cluster-required`).
    pub(crate) required: bool,
    /// How long an entry of the directory is valid, in milliseconds.
    pub(crate) keep_ms: u64,
    /// Whether the node is connected to the engine.
    pub(crate) up: AtomicBool,
    /// Whether `/readyz?strict` has been asked during the current outage of the engine. If so, a
    /// load balancer probably sends new clients to other nodes.
    pub(crate) is_avoided: AtomicBool,
    /// When the connection to the engine was last lost.
    pub(crate) away_since_ms: AtomicU64,
    /// The time of the last call of [`doubt_counts`](Self::doubt_counts).
    pub(crate) doubted_ms: AtomicU64,
    /// Until this time, the list of nodes may lack some that have yet to register again.
    incomplete_until_ms: AtomicU64,
    losses: Mutex<LossWatch>,
    roll_calls: Mutex<RollCalls>,
    clock: Clock,
    /// How many seconds the engine's clock is ahead of ours.
    pub(crate) ahead_s: AtomicI64,
    /// A node tests the bus by sending numbered pings to itself. This is the highest number that
    /// has arrived.
    pub(crate) pong: AtomicU64,
    pub(crate) views: Views,
    pub(crate) nodes: Mutex<Nodes>,
    /// Offers that were sent to other nodes, and the connection that made each. The node that may
    /// answer is part of the key.
    pub(crate) sent: Mutex<PendingAnswers<Sender>>,
    /// Offers from other nodes that were delivered to peers here, and the node that gets each
    /// answer.
    pub(crate) origins: Mutex<PendingAnswers<NodeId>>,
    /// Hashes the keys of `sent`. Its seed is random, so clients cannot make keys collide.
    pub(crate) keys: RandomState,
    pub(crate) inbox: Arc<Inbox>,
    pub(crate) outgoing: Outgoing,
    /// The swarms whose views must be read, with the offers that wait for that.
    pub(crate) wanted: Wanted,
    /// The responses to announces that wait for such a read.
    pub(crate) held_responses: Mutex<HeldResponses>,
    /// The swarms whose entries the flusher must write.
    pub(crate) dirty: Dirty,
    /// Whether the flusher is writing. Meanwhile, a swarm that has left `dirty` may not be in the
    /// directory yet.
    pub(crate) is_flushing: AtomicBool,
    /// When each of this node's entries was last written.
    pub(crate) written: Mutex<Written>,
    /// Deletions of other nodes' expired entries, which the flusher sends with its next writes.
    pub(crate) void: Mutex<Vec<Write>>,
    /// Notified when another node has joined, so that the list of nodes is read again.
    pub(crate) hello: Notify,
    /// Notified when this node shuts down, so that its entries are removed from the directory.
    pub(crate) leave: Notify,
    /// Cancelled when the entries have been removed, or that has become impossible.
    pub(crate) left: CancellationToken,
    pub(crate) metrics: Arc<ClusterMetrics>,
}

impl fmt::Debug for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Node")
            .field("id", &self.id)
            .finish_non_exhaustive()
    }
}

pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Node {
    pub(crate) fn new(settings: &Settings, metrics: &Arc<ClusterMetrics>, clock: Clock) -> Self {
        metrics.configured.set(1);
        Self {
            id: NodeId::new(rand::random()),
            required: settings.cluster_required,
            keep_ms: (2 * settings.announce_interval.end().as_millis() as u64)
                .max(MIN_ENTRY_TTL_MS),
            up: AtomicBool::new(false),
            is_avoided: AtomicBool::new(false),
            away_since_ms: AtomicU64::new(0),
            doubted_ms: AtomicU64::new(0),
            incomplete_until_ms: AtomicU64::new(0),
            losses: Mutex::default(),
            roll_calls: Mutex::default(),
            clock,
            ahead_s: AtomicI64::new(0),
            pong: AtomicU64::new(0),
            views: Views::new(),
            nodes: Mutex::default(),
            sent: Mutex::new(PendingAnswers::new()),
            origins: Mutex::new(PendingAnswers::new()),
            keys: RandomState::new(),
            inbox: Arc::new(Inbox::new(Arc::clone(metrics))),
            outgoing: Outgoing::new(Arc::clone(metrics)),
            wanted: Wanted::new(Arc::clone(metrics)),
            held_responses: Mutex::default(),
            dirty: Dirty::new(),
            is_flushing: AtomicBool::new(false),
            written: Mutex::default(),
            void: Mutex::default(),
            hello: Notify::new(),
            leave: Notify::new(),
            left: CancellationToken::new(),
            metrics: Arc::clone(metrics),
        }
    }

    /// Makes the flusher write all entries of this node again, because the engine may have lost
    /// them. This includes the deletion of entries whose swarms are gone. The flusher writes a
    /// limited number at a time.
    pub(crate) fn write_all_again<H: Handle>(&self, swarms: &Swarms<H>) {
        // The other nodes' entries may be missing too, until they have done the same.
        self.doubt_counts();
        for info_hash in lock(&self.written).drain() {
            self.dirty.mark(info_hash);
        }
        swarms.each(|info_hash| self.dirty.mark(info_hash));
    }

    /// Records that the counts may lack peers for the next few seconds, as they do after the start
    /// of a tracker. Responses tell this to the clients that ask for the extension `starting`.
    pub(crate) fn doubt_counts(&self) {
        self.doubted_ms
            .store(self.clock.now_ms(), Ordering::Relaxed);
    }

    /// Records that the engine has just come back, or has lost its list of nodes.
    pub(crate) fn doubt_nodes(&self) {
        let until_ms = self.clock.now_ms() + REGISTRATION_MS;
        self.incomplete_until_ms.store(until_ms, Ordering::Relaxed);
    }

    /// Whether this node knows and reaches every node that can reach the engine.
    pub(crate) fn knows_all_nodes(&self) -> bool {
        self.is_up() && self.clock.now_ms() >= self.incomplete_until_ms.load(Ordering::Relaxed)
    }

    /// Holds a response back until its swarm has been read. Returns `false` if too many are
    /// waiting, in which case the caller sends it at once.
    pub(crate) fn hold_response(&self, response: Response, now_ms: u64) -> bool {
        let is_held = lock(&self.held_responses).hold(response, now_ms);
        match is_held {
            true => self.wanted.add_urgent(response.key),
            false => self.doubt_counts(),
        }
        is_held
    }

    pub(crate) fn is_up(&self) -> bool {
        self.up.load(Ordering::Relaxed)
    }

    /// Whether peers on this node still wait for answers from other nodes.
    pub(crate) fn awaits_answer(&self, now_ms: u64) -> bool {
        let mut sent = lock(&self.sent);
        sent.expire(now_ms);
        self.is_up() && !sent.is_empty()
    }

    /// Removes this node from the directory. Returns when that is done, or impossible.
    pub(crate) async fn leave(&self) {
        if self.is_up() {
            self.leave.notify_one();
            self.left.cancelled().await;
        }
    }

    /// Returns a swarm's peers on other nodes, according to the cached view. It leaves out dead
    /// nodes, and all nodes once the engine has been unreachable for `OUTAGE_VIEW_LIFETIME_MS`.
    pub(crate) fn others(&self, info_hash: &InfoHash, now_ms: u64) -> Others {
        let nobody = || Others {
            parts: Arc::new([]),
            freshness: ViewFreshness::Aged,
        };
        let up = self.is_up();
        let view = match self.views.of(info_hash) {
            Some(view) => view,
            None if up => return nobody(),
            None => View {
                read_ms: 0,
                parts: Arc::new([]),
            },
        };
        let freshness = match up {
            true if view.is_recent(now_ms) => ViewFreshness::Fresh,
            true if view.is_fresh(now_ms) => ViewFreshness::Seen,
            true => ViewFreshness::Aged,
            false => ViewFreshness::Away,
        };
        let away_ms = now_ms.saturating_sub(self.away_since_ms.load(Ordering::Relaxed));
        if !up && away_ms > OUTAGE_VIEW_LIFETIME_MS {
            return Others {
                parts: Arc::new([]),
                freshness,
            };
        }
        if !view.parts.is_empty() {
            let age_ms = now_ms.saturating_sub(view.read_ms);
            self.metrics.view_age.observe(age_ms as f64 / 1000.0);
        }
        let parts = self.living(view.parts);
        Others { parts, freshness }
    }

    /// Filters a view down to the nodes that are neither dead nor shutting down.
    fn living(&self, parts: Arc<[Part]>) -> Arc<[Part]> {
        let nodes = lock(&self.nodes);
        if parts.iter().all(|part| nodes.is_alive(part.node)) {
            return parts;
        }
        let parts = parts.iter().filter(|part| nodes.is_alive(part.node));
        parts.copied().collect()
    }

    /// The numbers of seeders and leechers on other nodes, for a scrape. It returns an old view at
    /// once, and asks for a read that benefits the next scrape.
    pub(crate) fn counts(&self, info_hash: &InfoHash, now_ms: u64) -> (u32, u32) {
        let others = self.others(info_hash, now_ms);
        if others.freshness == ViewFreshness::Aged {
            self.wanted.add(*info_hash, None);
        }
        others.counts()
    }

    /// Asks for an old view to be read again, even if no offer of this announce waits for it.
    pub(crate) fn look_at(&self, info_hash: InfoHash, others: &Others) {
        let (complete, incomplete) = others.counts();
        let has_few = (1..=SMALL_VIEW_PEERS).contains(&complete.saturating_add(incomplete));
        if others.freshness == ViewFreshness::Aged
            || (others.freshness == ViewFreshness::Seen && has_few)
        {
            self.wanted.add(info_hash, None);
        }
    }

    /// Reads a swarm's view again when the swarm has grown to 6, 8, 12, 16, 24, ... peers on this
    /// node.
    ///
    /// `--nearby prefer` sends no extra offers to nodes that seem to have few peers. When a crowd
    /// joins within seconds, an old view would make every other node seem nearly empty.
    pub(crate) fn follow_growth(&self, key: InfoHash, peers: u32) {
        // The shift tests for a power of two, or three times one.
        if peers > SMALL_VIEW_PEERS && peers >> peers.trailing_zeros() <= 3 && self.is_up() {
            self.wanted.add(key, None);
        }
    }

    /// Sends those offers of an announce to other nodes that `allocation` has not given to peers
    /// here. If the view is too old, they are queued until it has been read. Returns how many
    /// offers have no receiver anywhere, not counting the queued ones.
    ///
    /// Only the first `limit` offers of the announce are considered.
    pub(crate) fn relay(
        &self,
        sender: Sender,
        announce: &Announce<'_>,
        limit: usize,
        allocation: &OfferAllocation,
        others: &Others,
        now_ms: u64,
    ) -> usize {
        let limit = limit.min(announce.offers.len());
        // Whether to wait for a newer view.
        let wait = match others.freshness {
            ViewFreshness::Fresh | ViewFreshness::Away => false,
            ViewFreshness::Seen => allocation.used() < limit,
            ViewFreshness::Aged => true,
        };
        let leaves = |place: &usize| match wait {
            true => !allocation.is_local(*place),
            false => allocation.is_remote(*place),
        };
        let (offerer, reach) = (sender.connection, sender.reach);
        let key = reach.key(announce.info_hash);
        let candidates = announce.offers.iter().take(limit).enumerate();
        let remote: Vec<_> = candidates
            .filter(|(place, _)| leaves(place))
            .map(|(_, offer)| RelayedOffer {
                offer_id: offer.offer_id,
                offer: offer.offer,
            })
            .collect();
        let left_over = limit - allocation.local() - remote.len();
        if remote.is_empty() || !wait {
            self.look_at(key, others);
        }
        if remote.is_empty() {
            return left_over;
        }
        // The other node gives a seeder's offers to its leechers first.
        let incomplete_only = announce.complete || announce.event == Event::Completed;
        let offers = Offers {
            info_hash: announce.info_hash,
            peer_id: announce.peer_id,
            incomplete_only,
            offers: remote,
        };
        let count = offers.offers.len();
        let placed = PlacedOffers {
            offers,
            reach,
            close: (0..reach.close_offers(limit)).filter(leaves).count(),
        };
        if !wait {
            return left_over + self.deal(&placed, offerer, &others.parts, 0, now_ms);
        }
        match placed.encode(self.id) {
            Ok(frame) => {
                let waiting = WaitingOffers {
                    frame,
                    count,
                    offerer,
                };
                self.wanted.add(key, Some(waiting));
            }
            Err(_) => self
                .metrics
                .offers_dropped
                .add(ClusterOfferDropped::TooLarge, count),
        }
        left_over
    }

    /// Draws a node for each offer, weighted by the nodes' peers, and queues one frame for each
    /// node. Returns how many offers are left over because there are too few peers.
    ///
    /// `offerer` is the id of the connection that gets the answers. `tries` counts how often these
    /// offers were already sent to nodes that turned out to be gone.
    pub(crate) fn deal(
        &self,
        placed: &PlacedOffers<'_>,
        offerer: u64,
        parts: &[Part],
        tries: u8,
        now_ms: u64,
    ) -> usize {
        let offers = &placed.offers;
        let sender = Sender {
            connection: offerer,
            reach: placed.reach,
        };
        let groups = Among::in_order(offers.incomplete_only).iter();
        let mut draws: Vec<_> = groups
            .map(|&among| WeightedDraw::new(parts.iter().map(|part| part.weights.among(among))))
            .collect();
        let mut batches = vec![(Vec::new(), 0); parts.len()];
        let mut left_over = 0;
        let mut rng = Choices;
        for (number, offer) in offers.offers.iter().enumerate() {
            match draws.iter_mut().find_map(|draw| draw.draw(&mut rng)) {
                Some(place) => {
                    let (batch, close) = &mut batches[place];
                    batch.push(*offer);
                    *close += usize::from(number < placed.close);
                }
                None => left_over += 1,
            }
        }
        for (part, (offers_here, close)) in parts.iter().zip(batches) {
            if offers_here.is_empty() {
                continue;
            }
            let batch = Offers {
                offers: offers_here,
                ..offers.clone_head()
            };
            let count = batch.offers.len();
            {
                // This comes before the frame is sent, because the answer may arrive at once.
                let mut sent = lock(&self.sent);
                for offer in &batch.offers {
                    let key = self.sent_key(part.node, &batch, &offer.offer_id);
                    sent.insert(key, sender, now_ms);
                }
            }
            let batch = PlacedOffers {
                offers: batch,
                reach: placed.reach,
                close,
            };
            match batch.encode(self.id) {
                Ok(bytes) => {
                    self.outgoing
                        .add(self.is_up(), part.node, bytes, Kind::Offers, count, tries)
                }
                Err(_) => self
                    .metrics
                    .offers_dropped
                    .add(ClusterOfferDropped::TooLarge, count),
            }
        }
        left_over
    }

    pub(crate) fn sent_key(&self, node: NodeId, offers: &Offers<'_>, offer: &OfferId) -> u64 {
        self.answer_key(node, &offers.info_hash, &offers.peer_id, offer)
    }

    /// The key of an offer in `sent`. It includes the node that got the offer, so no other node can
    /// answer it.
    pub(crate) fn answer_key(
        &self,
        node: NodeId,
        swarm: &InfoHash,
        offerer: &PeerId,
        offer: &OfferId,
    ) -> u64 {
        self.keys.hash_one((node, swarm, offerer, offer))
    }

    /// Forgets that an offer with this key came from another node. A peer that has reconnected to
    /// this node may repeat its offer, and the answer must then stay here.
    pub(crate) fn forget_origin(&self, key: u64, now_ms: u64) {
        let mut origins = lock(&self.origins);
        if !origins.is_empty() {
            while origins.take(key, now_ms).is_some() {}
        }
    }

    /// Returns and forgets the node that an offer came from. Call this when a peer here answers it.
    pub(crate) fn take_origin(&self, key: u64, now_ms: u64) -> Option<NodeId> {
        lock(&self.origins).take(key, now_ms)
    }

    /// Sends an answer to the node of the peer that offered.
    pub(crate) fn answer(&self, to: NodeId, answer: RelayedAnswer<'_>) {
        let frame = Frame {
            node: self.id,
            body: Body::Answer(answer),
        };
        match frame.encode() {
            Ok(bytes) => self
                .outgoing
                .add(self.is_up(), to, bytes, Kind::Answer, 1, 0),
            Err(_) => self
                .metrics
                .answers_dropped
                .inc(ClusterAnswerDropped::TooLarge),
        }
    }
}

/// Copies the fields that describe a batch of offers, and leaves the list of offers empty.
trait Head {
    fn clone_head(&self) -> Self;
}

impl Head for Offers<'_> {
    fn clone_head(&self) -> Self {
        Self {
            info_hash: self.info_hash,
            peer_id: self.peer_id,
            incomplete_only: self.incomplete_only,
            offers: Vec::new(),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::telemetry::metrics::Metrics;

    #[test]
    fn entries_outlast_the_longest_interval() {
        let keep_ms = |shortest, longest| {
            let settings = Settings {
                announce_interval: Duration::from_secs(shortest)..=Duration::from_secs(longest),
                ..Settings::default()
            };
            Node::new(&settings, &Metrics::new().cluster, Clock::start()).keep_ms
        };
        assert_eq!(keep_ms(120, 600), 1_200_000);
        assert_eq!(keep_ms(1, 1), MIN_ENTRY_TTL_MS);
    }
}
