//! The tracker's rules, without I/O, clocks or tasks.
//!
//! Two WebRTC peers cannot connect until somebody has carried an offer from one to the other, and
//! an answer back. The tracker does that for anonymous clients. It must therefore choose the
//! receivers fairly, and keep any one client from using up its memory, CPU time or bandwidth. These
//! modules make those decisions. Time and randomness are arguments, so the rules can be tested
//! without a network.
//!
//! # Terms
//!
//! - A *peer* is one peer id in one swarm. It is a *seeder* if it has the whole torrent, and
//!   otherwise a *leecher* ([`role`]).
//! - A *connection* is one WebSocket, and may own many peers ([`client`]). Swarms refer to it by a
//!   [`members::Handle`].
//! - A swarm's *founder* is the site that announced it first ([`founders`]).
//! - A connection's *reach* says which peers are close to it, and under which *key* its swarms are
//!   kept ([`reach`]).
//!
//! # Example: Alice announces with one offer, and Bob answers
//!
//! 1. [`allowance`] charges the announce to the rate limit of Alice's connection.
//! 2. [`swarms`] adds her to the swarm, and [`members`] draws Bob as the receiver. In a cluster,
//!    [`offer_allocation`] first decides whether the offer stays on this node.
//! 3. [`pace`] chooses the interval after which she should announce again.
//! 4. [`solicited`] records that Bob may answer this offer once.
//! 5. The offer is written to Bob's socket. If that blocks, it waits in his [`outbox`] and counts
//!    against the memory [`budget`].
//! 6. Bob's answer matches the record of step 4, so it is relayed to Alice.
//!
//! Other libraries have rules of their own: [`topics`] serves y-webrtc and Trystero's relay
//! protocol, [`introductions`] serves Trystero's torrent strategy, and [`directory`] serves PeerJS.

pub(crate) mod address_limits;
pub(crate) mod allowance;
pub(crate) mod budget;
pub(crate) mod client;
pub(crate) mod cpu_load;
pub(crate) mod directory;
pub(crate) mod founders;
pub(crate) mod ice;
pub(crate) mod introductions;
pub(crate) mod members;
#[cfg(test)]
mod model_test;
pub(crate) mod name;
pub(crate) mod offer_allocation;
pub(crate) mod outbox;
pub(crate) mod pace;
pub(crate) mod reach;
pub(crate) mod removals;
pub(crate) mod role;
pub(crate) mod roster;
pub(crate) mod site;
pub(crate) mod solicited;
#[cfg(test)]
mod spread_test;
pub(crate) mod swarms;
pub(crate) mod topics;
pub(crate) mod waiting;
