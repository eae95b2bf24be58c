//! Detects that the cluster's counts of peers are incomplete because Redis refuses commands or has
//! evicted keys. Such a Redis still answers, so an occupied room would look empty.
//!
//! Each node writes an *entry* for each of its swarms to the *directory* in Redis, in a task called
//! the *flusher*. When entries may be missing, the counts are *in doubt*, and responses to
//! announces say so for a few seconds.
//!
//! One node's missing entries mislead all the other nodes, so every node also watches Redis's own
//! counters. A Redis that is out of memory refuses the writes of all its clients, so any such
//! refusal puts the counts in doubt. Evictions may concern only another application, so they merely
//! cause a [roll call](super::roll_calls), in which a node asks the other nodes directly.

use std::time::Duration;

use easypeers_proto::tracker::starting;

use super::{Node, lock};
use crate::cluster::model::{LossTotals, Losses, OUT_OF_MEMORY};
use crate::telemetry::log_limiter::{LogLimiter, Retention};

/// The shortest time between two warnings about the same cause.
const MIN_WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// The most different warnings in that interval. A node uses fewer commands than this, so every
/// refused one is logged.
const MAX_CAUSES: usize = 32;

const EVICTS: &str = "the cluster's Redis evicts keys, so the nodes miss each other's peers until all counts are written again; \
                      raise its maxmemory, and set `maxmemory-policy noeviction`";

/// What a node remembers of refused commands and evicted keys.
#[derive(Debug)]
pub(crate) struct LossWatch {
    /// The Redis's counters, as last seen on this connection.
    totals: Option<LossTotals>,
    /// The directory counts as incomplete until this time, which makes `/readyz?strict` fail.
    incomplete_until_ms: u64,
    /// Until this time, an evicted entry may still be missing. By then, every node has renewed all
    /// its entries.
    suspect_until_ms: u64,
    /// Whether entries were evicted since the flusher last began to write everything again.
    has_evictions: bool,
    warnings: LogLimiter<String>,
}

impl Default for LossWatch {
    fn default() -> Self {
        Self {
            totals: None,
            incomplete_until_ms: 0,
            suspect_until_ms: 0,
            has_evictions: false,
            warnings: LogLimiter::new(MIN_WARNING_INTERVAL, Retention::AtMost(MAX_CAUSES)),
        }
    }
}

impl Node {
    /// Logs refusals, and puts the counts in doubt if entries may be missing. Call this before
    /// sending any response whose counts came with `losses`.
    pub(crate) fn note_losses(&self, losses: &Losses) {
        // The lock is held to the end. Otherwise a second read with the same totals could respond
        // before the doubt is noted.
        let mut watch = lock(&self.losses);
        if let Some(now) = losses.totals {
            let before = watch.totals.replace(now);
            // A new connection cannot tell how long ago the Redis has evicted its keys.
            if now.evicted_keys > before.map_or(0, |before| before.evicted_keys) {
                watch.suspect_until_ms = self.clock.now_ms() + self.keep_ms;
            }
            if before.is_some_and(|before| now.refused_commands > before.refused_commands) {
                self.report_loss(&mut watch, OUT_OF_MEMORY);
                self.doubt_counts();
            }
        }
        for refusal in &losses.refusals {
            self.report_loss(&mut watch, &refusal.text);
            if !refusal.is_cleanup {
                self.doubt_counts();
            }
        }
    }

    /// Whether the Redis has evicted anybody's keys so recently that one of ours could be missing.
    pub(crate) fn suspects_evictions(&self) -> bool {
        self.clock.now_ms() < lock(&self.losses).suspect_until_ms
    }

    /// Records that the Redis has evicted an entry of some node. Others may be missing too.
    pub(crate) fn on_evicted_entry(&self) {
        let mut watch = lock(&self.losses);
        watch.has_evictions = true;
        self.metrics.evictions.inc();
        self.report_loss(&mut watch, EVICTS);
        self.doubt_counts();
    }

    /// Forgets the totals, because a new connection may lead to another server.
    pub(crate) fn forget_loss_totals(&self) {
        lock(&self.losses).totals = None;
    }

    /// Whether the engine has refused a command or evicted an entry so recently that the nodes may
    /// not have written their entries again.
    pub(crate) fn is_directory_incomplete(&self) -> bool {
        self.clock.now_ms() < lock(&self.losses).incomplete_until_ms
    }

    /// Tells the flusher whether to write all entries again, which is necessary after an eviction
    /// because Redis does not say which keys it has evicted.
    ///
    /// `has_backlog` means that the flusher has more changed entries than one flush can write. It
    /// must finish those first, or it would write the same entries over and over.
    pub(crate) fn must_restore(&self, has_backlog: bool) -> bool {
        let (mut watch, now_ms) = (lock(&self.losses), self.clock.now_ms());
        // While entries still wait to be written after a loss, the directory stays incomplete.
        if has_backlog && now_ms < watch.incomplete_until_ms {
            watch.incomplete_until_ms = now_ms + starting::MILLISECONDS;
            self.doubt_counts();
        }
        !has_backlog && std::mem::take(&mut watch.has_evictions)
    }

    /// Marks the directory as incomplete for a few seconds, and logs `warning` unless that was done
    /// recently.
    fn report_loss(&self, watch: &mut LossWatch, warning: &str) {
        watch.incomplete_until_ms = self.clock.now_ms() + starting::MILLISECONDS;
        if watch.warnings.is_due(self.clock.elapsed(), warning) {
            tracing::warn!("{warning}");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clock::Clock;
    use crate::settings::Settings;
    use crate::telemetry::metrics::Metrics;

    fn node() -> Node {
        Node::new(
            &Settings::default(),
            &Metrics::new().cluster,
            Clock::start(),
        )
    }

    fn totals(evicted_keys: u64, refused_commands: u64) -> Losses {
        let totals = Some(LossTotals {
            evicted_keys,
            refused_commands,
        });
        Losses {
            refusals: Vec::new(),
            totals,
        }
    }

    #[test]
    fn only_totals_that_rise_during_one_connection_are_losses() {
        let node = node();
        node.note_losses(&totals(7, 7));
        // As after CONFIG RESETSTAT.
        node.note_losses(&totals(0, 0));
        node.forget_loss_totals();
        node.note_losses(&totals(9, 9));
        assert!(!node.is_directory_incomplete());
        node.note_losses(&totals(9, 10));
        assert!(node.is_directory_incomplete() && !node.must_restore(false));
    }

    #[tokio::test(start_paused = true)]
    async fn evictions_are_only_a_suspicion_which_ends_with_the_lifetime_of_an_entry() {
        let node = node();
        node.note_losses(&totals(0, 0));
        assert!(!node.suspects_evictions());
        node.note_losses(&totals(5, 0));
        assert!(node.suspects_evictions());
        assert!(!node.is_directory_incomplete() && !node.must_restore(false));
        tokio::time::advance(Duration::from_millis(node.keep_ms)).await;
        node.note_losses(&totals(5, 0));
        assert!(!node.suspects_evictions());
    }

    #[tokio::test(start_paused = true)]
    async fn the_doubt_lasts_until_a_large_node_has_written_everything_again() {
        let node = node();
        node.note_losses(&totals(0, 0));
        node.note_losses(&totals(1, 0));
        node.on_evicted_entry();
        for _ in 0..20 {
            tokio::time::advance(Duration::from_secs(1)).await;
            assert!(!node.must_restore(true) && node.is_directory_incomplete());
        }
        assert!(node.must_restore(false) && !node.must_restore(false));
        tokio::time::advance(Duration::from_millis(starting::MILLISECONDS)).await;
        assert!(!node.must_restore(true) && !node.is_directory_incomplete());
    }
}
