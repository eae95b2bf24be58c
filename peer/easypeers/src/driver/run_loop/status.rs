//! Publishes the status, the neighbours and the counters that the application reads.

use super::Membership;
use crate::driver::calls::NO_CHANNELS;
use crate::driver::report::Snapshot;
use crate::driver::v1_bridge::V1Bridge;
use crate::model::{Event, PeerInfo};

impl Membership {
    /// Recomputes the peer's status, and sends `Event::State` to the application if the status has
    /// changed.
    pub(super) fn tell_status(&mut self) {
        let links = self.peer.mesh().neighbors().count();
        // The reason gets one remark at most: that no neighbour supports channels, or else that a
        // tracker is throttling us.
        let remark = self.peer.lacks_channels().then_some(NO_CHANNELS);
        let remark = remark.or_else(|| self.io.links.throttling());
        if let Some(status) = self
            .io
            .report
            .new_status(links, self.peer.mesh().max_peers(), remark)
        {
            self.write_view();
            self.io
                .report
                .warn_of_lost_trackers(self.trackers.are_used());
            self.io.report.tell(Event::State(status));
        }
    }

    /// Collects the neighbours (the directly connected peers) and the counters, and writes them to
    /// the *view*, the snapshot that getters such as `peers` and `stats` read.
    pub(super) fn write_view(&mut self) {
        let now = self.clock.now();
        let peers = self.peer.mesh().neighbors().map(|neighbor| PeerInfo {
            address: neighbor.peer,
            up: now.saturating_sub(neighbor.up_since),
            rtt: neighbor.rtt,
            offered: neighbor.offered,
            compat: neighbor.compat,
            browser: self.io.links.is_browser(neighbor.peer, self.peer.mesh()),
            relayed: self.io.links.is_relayed(neighbor.peer, self.peer.mesh()),
            transport: self.io.links.transport(neighbor.peer, self.peer.mesh()),
        });
        let mut mesh = self.peer.mesh().counters();
        mesh.duplicates += self.v1.as_ref().map_or(0, V1Bridge::duplicates);
        let traffic = self.io.links.traffic();
        mesh.rejected += traffic.datagrams_refused.get();
        self.io.report.write_view(Snapshot {
            max_peers: self.max_peers,
            peers: peers.collect(),
            is_throttled: self.io.links.throttling().is_some(),
            mesh,
            connections: self.dialer.connections(),
            traffic: (traffic.sent.get(), traffic.received.get()),
            dropped_walks: self.peer.mesh().dropped_walks(),
            frames_over_budget: self.peer.mesh().frames_over_budget(),
            datagrams_unsent: traffic.datagrams_unsent.get(),
            quic: (traffic.quic_confirmed.get(), traffic.quic_failures.get()),
        });
    }
}
