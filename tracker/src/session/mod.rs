//! Serves WebSocket connections after their HTTP upgrade.
//!
//! Each connection has three parts:
//!
//! - A [`driver`] task reads the socket and decodes WebSocket frames. We call this task the
//!   connection's *owner*.
//! - A *session* from [`protocols`] handles the messages, for example WebTorrent announces.
//! - A shared [`connection`] lets other tasks send to the client.
//!
//! All sessions share one [`state`].

pub(crate) mod connection;
pub(crate) mod distinct_peers;
pub(crate) mod driver;
mod followers;
mod members;
mod outgoing;
pub(crate) mod protocols;
mod refusals;
mod removal_log;
mod removals;
mod seats;
mod sending;
pub(crate) mod state;
mod throttle;
