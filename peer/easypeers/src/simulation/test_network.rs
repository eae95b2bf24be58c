//! The simulated network as [`crate::testing`] offers it to applications.
//!
//! All peers of a test are given the same URL, which is that of a *template* host. Each peer moves to a copy of that host when it
//! starts, so that it can be cut off alone.

use std::time::Duration;

use super::host::{Host, Line};
use super::tracker::Tracker;
use crate::model::{IceServers, Options, TrackerUrl, Transport, UdpPorts};
use crate::rt::Clock;

/// Starts a tracker in the caller's runtime, and returns its URL.
pub(crate) fn start_test_network() -> String {
    // Applications compare the times of messages and passes with the real date.
    super::clock::start(Clock::start().wall_ms());
    let template = Tracker::start().host(Line {
        latency: Duration::ZERO,
        bits_per_second: f64::INFINITY,
        ..Line::default()
    });
    template.become_template();
    template.tracker_url()
}

/// If a tracker of these options is that of a test network, this changes them so that the peer opens no socket.
pub(crate) fn move_to_own_host(options: &mut Options) {
    let template = |url: &TrackerUrl| Host::of(url.host()).filter(Host::is_template);
    if let Some(template) = options.trackers.iter().find_map(template) {
        options.trackers = vec![template.sibling().tracker_url().parse().unwrap()];
        (options.transports, options.relay_only) = (vec![Transport::WebSocket], false);
        options.ice_servers = IceServers::Only(Vec::new());
        (options.bind, options.udp_ports) = (Vec::new(), UdpPorts::Any);
    }
}
