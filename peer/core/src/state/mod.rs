//! Shared states are named maps of JSON values, of which every member has a copy.
//!
//! Each key is a last-writer-wins register (Shapiro, Preguiça, Baquero and Zawirski, 2011) with its
//! own hybrid clock: a write is dated by the wall clock, but always later than the write that it
//! replaces. A value also names the updates that it includes, so that their authors can run again
//! those that it lacks. Increments are counted apart, and added to the value.
//!
//! - [`Tables`] is the data. Merging is idempotent and commutative.
//! - [`Exchange`] makes the tables of all members equal. It sends nothing while nothing changes.

mod exchange;
mod tables;
#[cfg(test)]
mod tests;

pub use exchange::{Around, Exchange, Message};
pub(crate) use tables::Reach;
pub use tables::{Change, Full, RESERVED_KEY, Tables};
