//! Writes and reads the *directory*, through which the nodes of a cluster learn about each other's
//! peers.
//!
//! The directory is in the engine. It has an *entry* for each swarm and node, with the numbers of
//! seeders and leechers. One task, the *flusher*, writes this node's entries when they have changed
//! (are *dirty*). Another task reads the other nodes' entries when an announce or a scrape needs
//! them, and caches the result as the swarm's *view*.
//!
//! A `Relay` is this node's connection to the engine. Announce responses and WebRTC offers that
//! need a view are held back, and are sent from here once it has been read. If Redis evicts keys,
//! an empty read is double-checked by asking the other nodes directly.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use easypeers_proto::InfoHash;
use easypeers_proto::cluster::{Body, Counts, Frame};
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval, sleep, timeout};

use super::responses;
use crate::cluster::model::{Entries, Relay, RelayError, Write};
use crate::cluster::placed::PlacedOffers;
use crate::cluster::signal::Signal;
use crate::cluster::state::views::Part;
use crate::cluster::state::wanted::{Taken, WaitingOffers};
use crate::cluster::state::{MAX_EXPIRED_ENTRIES, Node, lock};
use crate::core::members::DrawWeights;
use crate::session::state::TrackerState;
use crate::telemetry::metrics::{FrameDropped, Kind, OfferDropped, Operation};

/// How often changed counts are written.
const FLUSH_INTERVAL: Duration = Duration::from_secs(1);

/// The most entries in one flush. After an outage of Redis, a node with a million swarms spreads
/// them over 50 s, instead of occupying Redis fully for two seconds.
const MAX_ENTRIES_PER_FLUSH: usize = 20_000;

/// The pause after the engine has refused a write.
const WRITE_RETRY_DELAY: Duration = Duration::from_secs(2);

/// Swarms that are requested during a read are batched for the next read, which starts after this
/// long at the latest.
const MAX_READ_DELAY: Duration = Duration::from_millis(250);

/// The most reads that may still be running after [`MAX_READ_DELAY`], because Redis is slow.
const MAX_OVERDUE_READS: usize = 4;

/// The most swarms in one read.
const MAX_SWARMS_PER_READ: usize = 256;

impl Node {
    /// Converts our time to the engine's clock, in seconds. Entries expire by that clock.
    fn directory_s(&self, now_ms: u64) -> u64 {
        let ours = (now_ms / 1000) as i64;
        (ours + self.ahead_s.load(Ordering::Relaxed)).max(0) as u64
    }

    /// Builds this node's entry for a swarm from the current counts.
    ///
    /// Its `counts` are `None`, which deletes the entry, if the swarm has no peers here. The
    /// `shares` are the numbers of peers that count when offers are divided among the nodes.
    fn entry(&self, state: &TrackerState, info_hash: InfoHash) -> Write {
        let now_ms = state.clock.now_ms();
        let counts = state.swarms.scrape(info_hash);
        let weights = state.swarms.weights(&info_hash);
        let expires_s = self.directory_s(now_ms) + self.keep_ms / 1000;
        let counts = (counts.complete + counts.incomplete > 0).then(|| Counts {
            complete: counts.complete,
            incomplete: counts.incomplete,
            complete_shares: weights.complete,
            incomplete_shares: weights.incomplete,
            expires_s: u32::try_from(expires_s).unwrap_or(u32::MAX),
        });
        Write {
            info_hash,
            node: self.id,
            counts,
        }
    }

    /// How long an entry is valid.
    fn keep(&self) -> Duration {
        Duration::from_millis(self.keep_ms)
    }

    /// Records which entries were written.
    ///
    /// An entry becomes dirty again if the engine has refused it, or if its counts have changed
    /// meanwhile. In that case another task may have written the new counts first, and this write
    /// would have overwritten them.
    ///
    /// `refused` has the sorted indexes of the `writes` that the engine has refused.
    fn note_written(&self, state: &TrackerState, writes: &[Write], refused: &[usize]) {
        let now_ms = state.clock.now_ms();
        for write in writes.iter().filter(|write| write.node == self.id) {
            if !is_same(write.counts, self.entry(state, write.info_hash).counts) {
                self.dirty.mark(write.info_hash);
            }
        }
        let mut written = lock(&self.written);
        for (place, write) in writes.iter().enumerate() {
            if write.node != self.id {
                continue;
            }
            if refused.binary_search(&place).is_ok() {
                self.dirty.mark(write.info_hash);
            } else if write.counts.is_some() {
                written.add(write.info_hash, now_ms);
            } else {
                written.remove(&write.info_hash);
            }
        }
        self.metrics.errors.add(Operation::Write, refused.len());
        self.metrics
            .writes
            .inc_by((writes.len() - refused.len()) as u64);
    }

    /// Whether a read has succeeded, and has found no entry of another node.
    fn is_alone_in(&self, read: Option<&Entries>) -> bool {
        read.is_some_and(|entries| entries.iter().all(|(node, _)| *node == self.id))
    }

    /// Whether an empty read is worth double-checking. It is if it found no other node in the
    /// swarm, although the previous read did, or while a response to a client waits for the result.
    fn looks_deserted(&self, info_hash: &InfoHash, read: Option<&Entries>) -> bool {
        let had_others = || (self.views.of(info_hash)).is_some_and(|view| !view.parts.is_empty());
        self.is_alone_in(read) && (had_others() || lock(&self.held_responses).has(info_hash))
    }

    /// Finds out whether the `reads` of `swarms` lack entries that Redis has evicted.
    ///
    /// It asks the other nodes in which of the seemingly empty swarms they have an entry, reads
    /// those swarms again, and updates `reads`. If an entry is still missing, all nodes are told to
    /// write theirs again.
    async fn check_for_evictions(
        &self,
        relay: &dyn Relay,
        swarms: &[InfoHash],
        reads: &mut [Option<Entries>],
    ) -> Result<(), RelayError> {
        let deserted: Vec<_> = (swarms.iter().zip(&*reads))
            .filter(|(swarm, read)| self.looks_deserted(swarm, read.as_ref()))
            .map(|(swarm, _)| *swarm)
            .collect();
        let claimed = self.call_roll(&deserted).await;
        if claimed.is_empty() {
            return Ok(());
        }
        // The other node may have written its entry just after the first read.
        let again = relay.exchange(&[], &claimed, self.keep()).await?;
        self.note_losses(&again.losses);
        if (again.views.iter()).any(|read| self.is_alone_in(read.as_ref())) {
            self.on_evicted_entry();
            self.signal_all(Signal::Evicted);
        }
        for (swarm, read) in claimed.iter().zip(again.views) {
            if let Some(place) = swarms.iter().position(|other| other == swarm) {
                reads[place] = read;
            }
        }
        Ok(())
    }

    /// Stores the entries that were read as the swarm's view, and queues the deletion of dead
    /// nodes' expired entries. Returns whether an entry belongs to a node that we do not know.
    fn note_read(&self, info_hash: InfoHash, entries: &Entries, now_ms: u64) -> bool {
        let now_s = self.directory_s(now_ms);
        let mut void = Vec::new();
        let mut parts = Vec::new();
        for &(node, counts) in entries {
            if node == self.id {
                continue;
            }
            // An expired entry still counts if its node is alive, because an engine that is out of
            // memory refuses that node's renewals.
            let is_old = u64::from(counts.expires_s) < now_s;
            if is_old && !lock(&self.nodes).is_alive(node) {
                void.push(Write {
                    info_hash,
                    node,
                    counts: None,
                });
            } else if counts.complete > 0 || counts.incomplete > 0 {
                parts.push(Part {
                    node,
                    complete: counts.complete,
                    incomplete: counts.incomplete,
                    weights: DrawWeights {
                        complete: counts.complete_shares,
                        incomplete: counts.incomplete_shares,
                    },
                });
            }
        }
        if !void.is_empty() {
            let mut waiting = lock(&self.void);
            void.truncate(MAX_EXPIRED_ENTRIES.saturating_sub(waiting.len()));
            waiting.append(&mut void);
        }
        self.views.set(info_hash, &parts, now_ms);
        let nodes = lock(&self.nodes);
        parts.iter().any(|part| !nodes.is_known(part.node))
    }
}

/// Whether two entries are equal except for their expiry times.
fn is_same(one: Option<Counts>, other: Option<Counts>) -> bool {
    let timeless = |counts: Option<Counts>| {
        let expires_s = 0;
        counts.map(|counts| Counts {
            expires_s,
            ..counts
        })
    };
    timeless(one) == timeless(other)
}

/// The flusher: writes this node's changed entries regularly, until the engine fails.
pub(super) async fn flush(
    state: Arc<TrackerState>,
    node: Arc<Node>,
    relay: Arc<dyn Relay>,
) -> RelayError {
    let mut ticks = interval(FLUSH_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            biased;
            _ = ticks.tick() => {}
            () = node.leave.notified() => {}
        }
        let result = match state.is_draining() {
            true => leave(&state, &node, &*relay).await,
            false => flush_once(&state, &node, &*relay).await,
        };
        match result {
            Ok(0) => {}
            Ok(_) => sleep(WRITE_RETRY_DELAY).await,
            Err(error) => {
                node.metrics.errors.inc(Operation::Write);
                return error;
            }
        }
    }
}

/// Writes one batch of dirty entries. Returns how many writes the engine has refused.
async fn flush_once(
    state: &TrackerState,
    node: &Node,
    relay: &dyn Relay,
) -> Result<usize, RelayError> {
    let now_ms = state.clock.now_ms();
    // After Redis has evicted an entry, all of ours are written again.
    if node.must_restore(node.dirty.len() >= MAX_ENTRIES_PER_FLUSH) {
        node.write_all_again(&state.swarms);
    }
    {
        // Renew unchanged entries when half of their lifetime has passed.
        let mut written = lock(&node.written);
        let before_ms = now_ms.saturating_sub(node.keep_ms / 2);
        for _ in 0..MAX_ENTRIES_PER_FLUSH {
            match written.pop_older(before_ms) {
                Some(info_hash) => node.dirty.mark(info_hash),
                None => break,
            }
        }
    }
    node.views.tidy(now_ms, node.keep_ms);
    // Forget the offers to and from other nodes that were never answered.
    lock(&node.sent).expire(now_ms);
    lock(&node.origins).expire(now_ms);
    node.is_flushing.store(true, Ordering::SeqCst);
    let dirty = node.dirty.take(MAX_ENTRIES_PER_FLUSH);
    let mut writes: Vec<_> = dirty
        .into_iter()
        .map(|info_hash| node.entry(state, info_hash))
        .collect();
    writes.append(&mut lock(&node.void));
    let mut refused = 0;
    if !writes.is_empty() {
        let timer = node.metrics.flush_duration.start_timer();
        match relay.exchange(&writes, &[], node.keep()).await {
            Ok(exchanged) => {
                node.note_losses(&exchanged.losses);
                node.note_written(state, &writes, &exchanged.refused);
                refused = exchanged.refused.len();
            }
            Err(error) => {
                // These writes need no retry, because all entries are written again after a
                // reconnect.
                timer.observe_duration();
                return Err(error);
            }
        }
        timer.observe_duration();
    }
    node.is_flushing.store(false, Ordering::SeqCst);
    node.metrics
        .directory_entries
        .set(lock(&node.written).len() as i64);
    node.metrics.directory_dirty.set(node.dirty.len() as i64);
    Ok(refused)
}

/// At shutdown, tells the other nodes to send no more offers here, and then deletes this node's
/// entries.
async fn leave(state: &TrackerState, node: &Node, relay: &dyn Relay) -> Result<usize, RelayError> {
    if node.left.is_cancelled() {
        return Ok(0);
    }
    let frame = Frame {
        node: node.id,
        body: Body::Leave,
    }
    .encode();
    let bytes: Arc<[u8]> = frame.map_err(|error| RelayError(error.to_string()))?.into();
    let others: Vec<_> = lock(&node.nodes)
        .alive()
        .map(|other| (other, Arc::clone(&bytes)))
        .collect();
    node.metrics.frames_sent.add(Kind::Leave, others.len());
    relay.publish(&others).await?;
    let mut entries = lock(&node.written).drain();
    // After a reconnect, the directory may have entries from the previous connection, which
    // `written` does not list.
    state.swarms.each(|info_hash| entries.push(info_hash));
    let remove = |info_hash| Write {
        info_hash,
        node: node.id,
        counts: None,
    };
    let writes: Vec<_> = entries.into_iter().map(remove).collect();
    relay.exchange(&writes, &[], node.keep()).await?;
    node.metrics.directory_entries.set(0);
    node.left.cancel();
    Ok(0)
}

/// Reads the views that announces and scrapes have requested, until the task is cancelled.
pub(super) async fn read(
    state: Arc<TrackerState>,
    node: Arc<Node>,
    relay: Arc<dyn Relay>,
) -> RelayError {
    let mut late = JoinSet::new();
    loop {
        let wanted = node.wanted.take(MAX_SWARMS_PER_READ).await;
        let (state, node, relay) = (Arc::clone(&state), Arc::clone(&node), Arc::clone(&relay));
        let mut reading = Box::pin(read_once(state, node, relay, wanted));
        if timeout(MAX_READ_DELAY, &mut reading).await.is_err() {
            late.spawn(reading);
        }
        while late.len() > MAX_OVERDUE_READS {
            late.join_next().await;
        }
    }
}

/// Reads the views of some swarms. It then sends the responses that wait for those views, and
/// distributes the waiting offers among the nodes.
async fn read_once(
    state: Arc<TrackerState>,
    node: Arc<Node>,
    relay: Arc<dyn Relay>,
    mut wanted: Taken,
) {
    let swarms = wanted.swarms.iter();
    let hashes: Vec<_> = swarms.map(|(info_hash, _)| *info_hash).collect();
    let held_before = lock(&node.held_responses).next_number();
    // Write our own entries before reading. If two nodes do this at once for a new swarm, at least
    // one then sees the other. That includes entries that the flusher has just taken, because its
    // write may not have arrived yet.
    let is_unwritten = |info_hash: &InfoHash| {
        node.dirty.unmark(info_hash)
            || (node.is_flushing.load(Ordering::SeqCst)
                && lock(&node.held_responses).has(info_hash))
    };
    let dirty = hashes
        .iter()
        .filter(|info_hash| !state.is_draining() && is_unwritten(info_hash));
    let writes: Vec<_> = dirty
        .map(|info_hash| node.entry(&state, *info_hash))
        .collect();
    let reading = async {
        let mut exchanged = relay.exchange(&writes, &hashes, node.keep()).await?;
        node.note_losses(&exchanged.losses);
        node.note_written(&state, &writes, &exchanged.refused);
        node.metrics
            .frames_dropped
            .add(FrameDropped::Foreign, exchanged.foreign);
        if node.suspects_evictions() {
            node.check_for_evictions(&*relay, &hashes, &mut exchanged.views)
                .await?;
        }
        let mut strangers = false;
        for (info_hash, view) in hashes.iter().zip(&exchanged.views) {
            match view {
                Some(entries) => {
                    strangers |= node.note_read(*info_hash, entries, state.clock.now_ms());
                }
                // The engine has refused this read, so our counts may be too low.
                None => node.doubt_counts(),
            }
        }
        // An entry names a node that we do not know, so read the list of nodes. A node that is not
        // listed is remembered as absent, so that it does not cause another such read.
        if strangers {
            node.look(&*relay).await?;
            let named = exchanged.views.iter().flatten().flatten();
            let mut nodes = lock(&node.nodes);
            named.for_each(|(stranger, _)| nodes.mark_absent(*stranger));
        }
        Ok::<_, RelayError>(())
    };
    match reading.await {
        Ok(()) => node.metrics.reads.inc_by(hashes.len() as u64),
        // Other tasks detect a lost engine and reconnect. Here we only mark the entries, so that
        // they are written later.
        Err(_) => {
            node.metrics.errors.inc(Operation::Read);
            node.doubt_counts();
            writes
                .iter()
                .for_each(|write| node.dirty.mark(write.info_hash));
        }
    }
    for (info_hash, waiting) in wanted.swarms.drain(..) {
        let held = lock(&node.held_responses).take_read(&info_hash, held_before);
        responses::send(&state, &node, held);
        deal_waiting(&state, &node, info_hash, &waiting);
    }
}

/// Distributes the offers that have waited for a view among the other nodes, using the current
/// view.
fn deal_waiting(state: &TrackerState, node: &Node, info_hash: InfoHash, waiting: &[WaitingOffers]) {
    let now_ms = state.clock.now_ms();
    for waiting in waiting {
        // We encoded this frame ourselves, so decoding cannot fail.
        if let Ok((_, offers)) = PlacedOffers::decode(&waiting.frame) {
            let others = node.others(&info_hash, now_ms);
            let left_over = node.deal(&offers, waiting.offerer, &others.parts, 0, now_ms);
            state
                .metrics
                .offers_dropped
                .add(OfferDropped::NoReceiver, left_over);
        }
    }
}

#[cfg(test)]
mod tests {
    use easypeers_proto::cluster::{NodeId, NodeStatus};

    use super::*;
    use crate::clock::Clock;
    use crate::core::ice::IcePool;
    use crate::settings::Settings;
    use crate::settings::access::Access;

    fn state() -> TrackerState {
        let settings = Settings {
            cluster_url: Some("memory://written".into()),
            ..Settings::default()
        };
        let ice = IcePool::new(&settings, Vec::new());
        TrackerState::new(settings, Access::default(), ice, Clock::start())
    }

    /// Anybody can name new swarms, for as long as the engine is away.
    #[test]
    fn changes_take_no_memory_while_the_engine_is_away() {
        let state = state();
        let node = state.node().unwrap();
        let (before, gone) = (InfoHash::new([1; 20]), InfoHash::new([2; 20]));
        lock(&node.written).add(before, 1);
        state.counts_changed(gone);
        assert_eq!(node.dirty.len(), 0);
        node.write_all_again(&state.swarms);
        assert_eq!(node.dirty.take(10), [before], "its swarm may be gone");
        node.up.store(true, Ordering::Relaxed);
        state.counts_changed(gone);
        assert_eq!(node.dirty.take(10), [gone]);
    }

    /// While many counts are written, announces have newer ones written before them.
    #[test]
    fn counts_that_are_no_longer_true_when_they_are_written_are_written_again() {
        let state = state();
        let node = state.node().unwrap();
        let present = node.entry(&state, InfoHash::new([1; 20]));
        let stale = Write {
            info_hash: InfoHash::new([2; 20]),
            counts: Some(Counts {
                complete: 0,
                incomplete: 1,
                complete_shares: 0,
                incomplete_shares: 1,
                expires_s: 9,
            }),
            ..present
        };
        node.note_written(&state, &[present, stale], &[]);
        assert_eq!(node.dirty.take(10), [stale.info_hash]);
    }

    /// An engine without memory refuses newer ones.
    #[test]
    fn entries_of_a_node_that_lives_are_used_after_their_time() {
        let state = state();
        let node = state.node().unwrap();
        let (alive, gone) = (NodeId::new(1), NodeId::new(2));
        let status = NodeStatus {
            heartbeat: 1,
            started_s: 0,
            peers: 1,
        };
        lock(&node.nodes).look(&[(alive, status)]);
        let counts = Counts {
            complete: 0,
            incomplete: 1,
            complete_shares: 0,
            incomplete_shares: 1,
            expires_s: 9,
        };
        let info_hash = InfoHash::new([1; 20]);
        node.note_read(info_hash, &vec![(alive, counts), (gone, counts)], 20_000);
        let parts = node.views.of(&info_hash).unwrap().parts;
        assert_eq!(
            parts.iter().map(|part| part.node).collect::<Vec<_>>(),
            [alive]
        );
        let void = lock(&node.void);
        assert_eq!(
            void.iter().map(|write| write.node).collect::<Vec<_>>(),
            [gone]
        );
    }
}
