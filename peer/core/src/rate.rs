//! Rate limits for messages, and the token buckets that enforce them.

pub use easypeers_proto::rate::{Rate, TokenBucket};

/// How many broadcasts a member may send: enough for a cursor at 60 frames a second, and some more.
///
/// The members of a room may agree on another rate.
pub const AUTHOR_RATE: Rate = Rate::new(70.0, 200.0);
