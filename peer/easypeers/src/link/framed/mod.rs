//! A link as the driver uses it: frames go into an [`Outbox`], and come out as [`FromLink`] events. Whether they travel on the data
//! channel or on a side channel is decided here.
//!
//! - `task`: one link's session, reader and writer. `ends`: what it shares with the driver.
//! - `datagrams`: the channel that sends nothing twice.
//! - `outbox`: the frames that wait. `throttle`: how fast a neighbour is read.
//! - `side`: the side channel for large data. It is `quic` between native peers, and `extra` connections with a page.
//!   `side_start` chooses between them.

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
