//! A network in memory, on which whole peers run in tokio's paused time.
//!
//! Everything above the sockets is the real code: the driver, the tracker client, the send queues,
//! connections that the tracker relays, and file transfers. A [`Host`] is a simulated machine,
//! whose internet connection has a latency, a bandwidth and a queue. A test can take it offline,
//! move it to another IP address or block its UDP.
//!
//! - `host` has the hosts, and reliable streams between them. `direct` is a stand-in for WebRTC.
//! - `tracker` is a minimal tracker that a test can make attack its peers, and `store` holds its
//!   documents. `real_tracker` runs the real tracker, with all its limits.
//! - `process` groups the tasks of one peer, which a test can suspend or kill.
//! - `clock` is a wall clock that follows paused time, and `chance` seeds the peers that have no
//!   process.
//! - `test_network` is what the feature `testing` offers to applications.
//!
//! The same seed always gives the same run. Each simulated process has a seeded generator behind
//! `rt::random`, every `select!` that is involved is `biased`, and nothing depends on the iteration
//! order of a hash map.
//!
//! Paused time and `direct` belong to one thread, so the tests that use them need a current-thread
//! runtime.

#![cfg_attr(
    not(test),
    expect(
        dead_code,
        reason = "the feature `testing` offers only some of the faults"
    )
)]
#![expect(
    clippy::unwrap_used,
    reason = "this is test code, where a panic fails the test"
)]

#[cfg(test)]
pub(crate) mod chance;
mod clock;
#[cfg(test)]
pub(crate) mod direct;
mod host;
mod process;
#[cfg(test)]
mod real_tracker;
mod store;
#[cfg(feature = "testing")]
mod test_network;
mod tracker;

#[cfg(test)]
pub(crate) use clock::next_throttled_tick;
pub(crate) use clock::{time_of_write, wall_ms};
pub(crate) use host::Host;
#[cfg(test)]
pub(crate) use host::{Line, Route, Stack, Udp};
pub(crate) use process::Process;
#[cfg(test)]
pub(crate) use real_tracker::RealTracker;
#[cfg(feature = "testing")]
pub(crate) use test_network::{Network, start_peer};
#[cfg(test)]
pub(crate) use tracker::{Attack, Tracker};
