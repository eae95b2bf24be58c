//! Open WebSockets: the part of a connection that others may touch, the task that drives it, and what
//! it is for.

pub(crate) mod connection;
pub(crate) mod distinct_peers;
pub(crate) mod driver;
mod followers;
mod outgoing;
pub(crate) mod protocols;
mod refusals;
mod removal_log;
mod removals;
mod sending;
pub(crate) mod state;
mod throttle;
