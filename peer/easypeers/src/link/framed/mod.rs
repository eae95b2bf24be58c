//! A link as the driver uses it: frames go into an [`Outbox`], and come out as [`FromLink`] events. Whether they travel on the data
//! channel or over QUIC is decided here.
//!
//! - `task`: one link's session, reader and writer. `ends`: what it shares with the driver.
//! - `datagrams`: the channel that sends nothing twice.
//! - `outbox`: the frames that wait. `throttle`: how fast a neighbour is read.
//! - `quic`: the side channel for large data. `no_quic` takes its place in a page and without the feature.

mod datagrams;
mod ends;
mod outbox;
#[cfg_attr(not(quic), path = "no_quic.rs")]
mod quic;
mod task;
mod throttle;

pub(crate) use datagrams::{DatagramQueue, DatagramSender};
pub(crate) use ends::{Ends, FromLink, Traffic};
pub(crate) use outbox::{Outbox, Source, relayed};
pub(crate) use quic::CAPABILITIES as SIDE_CAPABILITIES;
pub(crate) use task::LinkTask;
