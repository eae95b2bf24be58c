//! Notices that the directory lacks entries because the Redis refuses writes or evicts keys. Such a Redis still serves reads,
//! so an occupied room would look empty.
//!
//! The entries of one node are read by all others. Every node therefore watches the Redis's own totals, and not only its own writes.

use easypeers_proto::tracker::starting;

use super::{Node, lock};
use crate::cluster::model::{LossTotals, Losses};

/// The shortest time between two warnings about the same cause.
const MIN_WARNING_INTERVAL_MS: u64 = 60_000;

const FULL: &str = "the cluster's Redis is out of memory, so the nodes miss each other's peers; raise its maxmemory";
const REFUSES: &str = "the cluster's Redis refuses writes, so the nodes miss each other's peers; check its ACL and its log";
const EVICTS: &str = "the cluster's Redis evicts keys, so the nodes miss each other's peers until all counts are written again; \
                      raise its maxmemory, and set `maxmemory-policy noeviction`";

/// What a node remembers of losses.
#[derive(Debug, Default)]
pub(crate) struct LossWatch {
    /// The last totals of this connection.
    totals: Option<LossTotals>,
    /// Until then the directory counts as incomplete.
    incomplete_until_ms: u64,
    /// Keys were evicted since the flusher last began to write everything again.
    has_evictions: bool,
    /// The warnings of the last [`MIN_WARNING_INTERVAL_MS`], with their times.
    warned: Vec<(&'static str, u64)>,
}

impl LossWatch {
    fn warn(&mut self, text: &'static str, error: Option<&str>, now_ms: u64) {
        (self.warned).retain(|(_, at_ms)| now_ms < at_ms + MIN_WARNING_INTERVAL_MS);
        if self.warned.iter().all(|(other, _)| *other != text) {
            self.warned.push((text, now_ms));
            tracing::warn!(error, "{text}");
        }
    }
}

impl Node {
    /// Call this before any response that rests on the same answer of the engine.
    pub(crate) fn note_losses(&self, losses: &Losses) {
        // The lock is held to the end. Otherwise a second read with the same totals could respond before the doubt is noted.
        let mut watch = lock(&self.losses);
        let (mut evicted, mut refused) = (0, 0);
        if let Some(now) = losses.totals
            && let Some(before) = watch.totals.replace(now)
        {
            evicted = now.evicted_keys.saturating_sub(before.evicted_keys);
            refused = now.refused_commands.saturating_sub(before.refused_commands);
        }
        let (error, now_ms) = (losses.refusal.as_deref(), self.clock.now_ms());
        match error {
            Some(text) if !text.contains("OOM") => watch.warn(REFUSES, error, now_ms),
            None if refused == 0 => {}
            _ => watch.warn(FULL, None, now_ms),
        }
        if evicted > 0 {
            watch.has_evictions = true;
            watch.warn(EVICTS, None, now_ms);
            self.metrics.evictions.inc_by(evicted);
        }
        if evicted > 0 || refused > 0 || error.is_some() {
            self.doubt_directory(&mut watch);
        }
    }

    /// Forgets the totals, because a new connection may lead to another server.
    pub(crate) fn forget_loss_totals(&self) {
        lock(&self.losses).totals = None;
    }

    /// Whether the engine has refused or evicted something so recently that the nodes may not have made up for it.
    pub(crate) fn is_directory_incomplete(&self) -> bool {
        self.clock.now_ms() < lock(&self.losses).incomplete_until_ms
    }

    /// Tells the flusher whether to write all entries again, since the engine does not say which ones it has evicted. With
    /// a backlog the flusher must finish that first, or it would write the same entries over and over.
    pub(crate) fn must_restore(&self, has_backlog: bool) -> bool {
        let mut watch = lock(&self.losses);
        if has_backlog && self.clock.now_ms() < watch.incomplete_until_ms {
            self.doubt_directory(&mut watch);
        }
        !has_backlog && std::mem::take(&mut watch.has_evictions)
    }

    fn doubt_directory(&self, watch: &mut LossWatch) {
        watch.incomplete_until_ms = self.clock.now_ms() + starting::MILLISECONDS;
        self.doubt_counts();
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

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
            refusal: None,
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
    async fn the_doubt_lasts_until_a_large_node_has_written_everything_again() {
        let node = node();
        node.note_losses(&totals(0, 0));
        node.note_losses(&totals(1, 0));
        for _ in 0..20 {
            tokio::time::advance(Duration::from_secs(1)).await;
            assert!(!node.must_restore(true) && node.is_directory_incomplete());
        }
        assert!(node.must_restore(false) && !node.must_restore(false));
        tokio::time::advance(Duration::from_millis(starting::MILLISECONDS)).await;
        assert!(!node.must_restore(true) && !node.is_directory_incomplete());
    }
}
