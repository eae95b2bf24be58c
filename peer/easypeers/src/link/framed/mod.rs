//! The interface between a link and the driver.
//!
//! The driver puts frames, the messages of the peer protocol, into an [`Outbox`], and receives
//! frames as [`FromLink`] events.
//!
//! Frames normally travel on the data channel. Large transfers may move to a *side channel*, which
//! is a second, faster transport to the same neighbour.
//!
//! - `task` runs a link's handshake, reader and writer. `ends` has what it shares with the driver.
//! - `datagrams` serves the unreliable channel.
//! - `outbox` queues outgoing frames, and `throttle` limits the rate of incoming ones.
//! - `side` has the code that all side channels share. Two native peers use `quic`, and links with
//!   a browser use `extra` WebRTC connections. `side_start` chooses between them.

mod datagrams;
mod ends;
mod extra;
mod outbox;
#[cfg(quic)]
mod quic;
mod side;
mod side_start;
mod task;
mod throttle;

pub(crate) use datagrams::{DatagramQueue, DatagramSender};
pub(crate) use ends::{Ends, FromLink, Traffic};
pub(crate) use extra::Extras;
pub(crate) use outbox::{Outbox, Source, relayed};
pub(crate) use side_start::capabilities as side_capabilities;
pub(crate) use task::LinkTask;
