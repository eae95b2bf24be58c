//! The core of an Easypeers peer as pure state machines. There are no sockets, tasks or clocks
//! here: inputs and the time go in, outputs come out, and the same inputs give the same outputs.
//!
//! These words have one meaning in the whole crate:
//!
//! - The *driver* is the code that runs these state machines, and does their I/O and cryptography.
//! - A *member* is any peer in the room. A *link* is a connection to a member, which is then a
//!   *neighbour*. A *frame* is one protocol message on a link.
//! - A *pass* is a statement, signed by the application's backend, that a peer belongs to a user.
//!
//! The modules are:
//!
//! - [`peer`]: combines the modules below into a whole peer.
//! - [`mesh`]: a peer's links to other peers and the forwarding of messages, composed of
//!   [`neighbors`], [`topology`], [`broadcast`] and [`routing`].
//! - [`direct`]: messages to one member, delivered once, in order and with a receipt.
//! - [`latest`]: values of which only the newest matters, sent as datagrams.
//! - [`members`]: the list of the room's members. The private module `election` chooses the host
//!   among them, and `liveness` decides whether a silent member is gone.
//! - [`state`]: maps that all members share.
//! - [`room_clock`]: the time on which all members agree.
//! - [`budget`]: rate limits on the work that a neighbour's frames cause.
//! - [`signal`]: WebRTC offers and answers, which travel through trackers or other members.
//! - [`schedule`]: when to announce to a tracker.
//! - [`session`]: the handshake of one link, and the decoding of its bytes into frames.
//! - [`message`], [`time`], [`rate`], [`random`], [`tracker`]: types that the modules share.
//! - [`map`], [`expiring_map`], [`window`]: a compact map, a map whose entries expire, and sets of
//!   sequence numbers.

#![cfg_attr(
    not(test),
    warn(clippy::arithmetic_side_effects, clippy::indexing_slicing)
)]

mod back_off;
pub mod broadcast;
pub mod budget;
mod count;
pub mod direct;
mod election;
pub mod expiring_map;
pub mod latest;
mod liveness;
pub mod map;
pub mod members;
pub mod mesh;
pub mod message;
pub mod neighbors;
mod passes;
pub mod peer;
pub mod random {
    //! The source of all random choices in this crate.

    /// The random number generator. It is seeded, so that runs can be reproduced.
    pub use rand::rngs::StdRng as Random;
}
pub mod rate;
pub mod reasons;
pub mod room_clock;
pub mod routing;
pub mod schedule;
pub mod session;
pub mod signal;
mod sort;
pub mod state;
mod stretch;
#[cfg(any(test, fuzzing))]
pub mod testing;
pub mod time;
pub mod topology;
pub mod tracker;
mod tree;
pub mod vegas;
pub mod window;
