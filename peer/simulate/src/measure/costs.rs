//! Measures the costs of a simulated run: the frames, bytes, signature checks and connections of
//! all honest peers together.
//!
//! Most results are rates for one peer: a count divided by the total time that the peers have
//! lived.

use super::Measures;
use crate::time::{Time, to_seconds};

/// The costs of all honest peers together since the last [`Costs::restart`].
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Costs {
    /// Frames handed to links.
    frames: u64,
    /// Frames that arrived.
    arrived: u64,
    /// Bytes of all frames other than applications' broadcasts and their chunks.
    control_bytes: u64,
    /// Bytes of messages and their chunks.
    gossip_bytes: u64,
    /// Bytes spent on the member list. They are also included in `control_bytes`.
    list_bytes: u64,
    /// Offers and answers made, one for each side of a connection.
    connections: u64,
    /// Offers and answers made in the whole run. A restart does not reset this count.
    all_connections: u64,
    /// Connections that both sides have accepted as a link.
    links: u64,
    /// False positives of failure detection: neighbors that were dropped as dead although they were
    /// alive and reachable.
    accused: u64,
    /// Signatures checked.
    verified: u64,
    /// Frames that were dropped at a full queue.
    dropped: u64,
    /// The sum of the seconds that each peer lived.
    peer_seconds: f64,
    /// When `peer_seconds` was last brought up to date.
    counted_until: Time,
    /// When the counting began.
    pub(crate) since: Time,
    /// Announces to the tracker in the whole run. A restart does not reset this count.
    announces: u64,
}

impl Costs {
    /// Resets all counts, except those that cover the whole run.
    pub(crate) fn restart(&mut self, now: Time) {
        *self = Self {
            counted_until: now,
            since: now,
            announces: self.announces,
            all_connections: self.all_connections,
            ..Self::default()
        };
    }

    /// Counts a sent frame. `control` says whether it belongs to `control_bytes`.
    pub(crate) const fn frame(&mut self, bytes: u64, control: bool) {
        self.frames += 1;
        if control {
            self.control_bytes += bytes;
        } else {
            self.gossip_bytes += bytes;
        }
    }

    pub(crate) const fn list_frame(&mut self, bytes: u64) {
        self.list_bytes += bytes;
    }

    pub(crate) const fn arrival(&mut self) {
        self.arrived += 1;
    }

    pub(crate) const fn connection(&mut self) {
        self.connections += 1;
        self.all_connections += 1;
    }

    pub(crate) const fn link(&mut self) {
        self.links += 1;
    }

    pub(crate) const fn false_accusation(&mut self) {
        self.accused += 1;
    }

    pub(crate) const fn verification(&mut self) {
        self.verified += 1;
    }

    pub(crate) const fn dropped_frame(&mut self) {
        self.dropped += 1;
    }

    pub(crate) const fn announce(&mut self) {
        self.announces += 1;
    }

    /// Offers and answers made in the whole run, and since the last restart.
    pub(crate) const fn connections(&self) -> [u64; 2] {
        [self.all_connections, self.connections]
    }

    /// Counts the time since the last call for all living peers.
    pub(crate) fn pass_time(&mut self, now: Time, living: usize) {
        let passed = to_seconds(now - self.counted_until);
        self.counted_until = now;
        self.peer_seconds += passed * living as f64;
    }

    pub(crate) fn measure(&self, all: &mut Measures) {
        let per_second = |count: u64| count as f64 / self.peer_seconds;
        let per_hour = |count: u64| 3600.0 * per_second(count);
        let per_link = self.connections as f64 / (2 * self.links) as f64;
        for (name, value) in [
            ("control_bytes_per_s", per_second(self.control_bytes)),
            ("gossip_bytes_per_s", per_second(self.gossip_bytes)),
            ("list_bytes_per_s", per_second(self.list_bytes)),
            ("frames_per_s", per_second(self.frames)),
            ("arrivals_per_s", per_second(self.arrived)),
            ("connections_per_hour", per_hour(self.connections)),
            ("connections_per_link", per_link),
            ("false_disconnects_per_hour", per_hour(self.accused)),
            ("verified_per_s", per_second(self.verified)),
            ("dropped", self.dropped as f64),
            ("announces", self.announces as f64),
        ] {
            all.add("cost", name, value);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::time::SECOND;

    #[test]
    fn costs_count_per_peer_and_second_from_the_restart() {
        let mut costs = Costs::default();
        costs.frame(1_000_000, true);
        costs.announce();
        costs.restart(10 * SECOND);
        costs.frame(600, true);
        costs.frame(60, false);
        costs.pass_time(12 * SECOND, 3);
        let mut all = Measures::default();
        costs.measure(&mut all);
        let values = all.into_values();
        assert_eq!(values.get("cost.control_bytes_per_s"), Some(&100.0));
        assert_eq!(values.get("cost.gossip_bytes_per_s"), Some(&10.0));
        assert_eq!(values.get("cost.announces"), Some(&1.0));
        assert_eq!(values.get("cost.connections_per_link"), None);
    }
}
