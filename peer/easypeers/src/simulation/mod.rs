//! A network in memory, on which whole peers run in tokio's paused time.
//!
//! Everything above the sockets is real: the driver, the tracker client, the outbox, links through
//! the tracker and file transfers. A [`Host`] has a connection to the internet with a latency, a
//! rate and a queue, and a test can take it down, move it to another address or block its UDP.
//!
//! - `host`: the hosts, and reliable streams between them.
//! - `direct`: a stand-in for WebRTC. `tracker`: a tracker that a test can turn against its peers.
//! - `process`: the tasks of one peer, which a test can stop or kill.
//! - `real_tracker`: the tracker that we ship, with all its limits.
//!
//! A simulation belongs to the thread that starts it, so tests must use a current-thread runtime.

pub(crate) mod direct;
mod host;
mod process;
mod real_tracker;
mod store;
mod tracker;

pub(crate) use host::{Host, Line, Stack, Udp, wall_ms};
pub(crate) use process::Process;
pub(crate) use real_tracker::RealTracker;
pub(crate) use tracker::{Attack, Tracker};
