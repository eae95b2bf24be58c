//! Decides when the driver's event loop must wake up, and does the work that is due at the end of
//! each iteration.

use std::time::Duration;

use easypeers_core::mesh::Input;
use easypeers_core::time::Mono;

use super::Membership;
use crate::driver::link_target::next_target;

/// How often the application's `allow` callback is called again for every member. Without this, we
/// would not notice a changed answer for a member that sends nothing.
pub(super) const ALLOW_RECHECK_INTERVAL: Duration = Duration::from_secs(5);

impl Membership {
    /// Runs when the loop's sleep ends, and fires the protocol core's timeouts.
    ///
    /// First it tells the core which idle connections have answered their ICE checks, which shows
    /// that those neighbours are alive.
    pub(super) fn on_timer(&mut self) {
        #[cfg(not(target_family = "wasm"))]
        for link in self.io.links.with_heartbeat() {
            let since = self.clock.now().saturating_sub(crate::link::HEARD_WITHIN);
            self.peer.on_heartbeat(since, link);
        }
        self.peer.on_timeout(self.clock.both());
    }

    /// The earliest time at which any part of the driver has work to do.
    pub(super) fn deadline(&self) -> Mono {
        let ice_servers = self.dialer.deadline();
        [
            ice_servers.filter(|_| self.trackers.are_used()),
            self.peer.poll_timeout(),
            self.io.report.deadline(),
            self.recheck_at,
            self.io.links.deadline(),
            self.successors.deadline(),
        ]
        .into_iter()
        .flatten()
        .min()
        .unwrap_or(Mono::MAX)
        // Sleep for an hour at most, because timers do not accept arbitrarily long delays.
        .min(self.clock.now() + Duration::from_secs(3600))
    }

    /// Runs at the end of every iteration, whatever has woken the loop. It does the work that is
    /// due, lets the core advance, and passes the core's state on to the application and to the
    /// tracker connections.
    pub(super) fn on_time(&mut self) {
        let now = self.clock.now();
        if self.trackers.are_used() {
            self.dialer.on_time(now);
        }
        if self.recheck_at.is_some_and(|at| at <= now) {
            self.recheck_at = Some(now + ALLOW_RECHECK_INTERVAL);
            self.peer.recheck_members(self.clock.both(), &self.io);
        }
        self.end_broken_links();
        self.adjust_link_target();
        self.peer.advance(self.clock.both(), &self.io);
        self.settle();
        self.successors
            .advance(now, &self.peer, self.trackers.are_used());
        self.io.shared.lock().is_partial = self.peer.members().is_partial();
        self.io.shared.lock().queued_bytes = self.peer.queued_bytes();
        if self.io.report.set_out_of_reach(self.peer.out_of_reach()) {
            self.tell_status();
        }
        // Reconnect to trackers quickly if the room depends on this peer, or if it has lost
        // members.
        self.trackers
            .set_eager(self.peer.speaks_for_room() || self.peer.is_cut_off());
        // Subscribe to changes at the trackers that store our persistent documents.
        self.trackers.follow(&self.io.shared.states.lock().stores);
        if self.io.report.is_due(now) {
            self.write_view();
        }
    }

    /// Tells the core how many links (connections to other peers) to aim for: the application's
    /// `max_peers` if it is set, and otherwise the choice of `link_target`.
    pub(super) fn adjust_link_target(&mut self) {
        let (mesh, listed) = (self.peer.mesh(), self.peer.members().digest().count);
        let (current, links) = (mesh.max_peers(), self.io.links.count(mesh));
        let room = mesh.swarm_size().max(listed as usize);
        let target = self
            .max_peers
            .unwrap_or_else(|| next_target(current, links, room));
        if target != current {
            self.tell_mesh(Input::SetMaxPeers(target));
            self.settle();
            self.tell_trackers_need();
            self.tell_status();
        }
    }
}
