//! The tracker's rules, without I/O, clock or tasks: who is in which swarm, who gets an offer, who may
//! answer it, and what still has to be written.
//!
//! Time and randomness are arguments. Swarms hold a *handle* for each peer's connection and ask of it
//! only what [`members::Handle`] says.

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
pub(crate) mod removals;
pub(crate) mod role;
pub(crate) mod site;
pub(crate) mod solicited;
pub(crate) mod swarms;
pub(crate) mod topics;
pub(crate) mod waiting;
