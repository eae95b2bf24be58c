//! The default and the limits of the option `max_peers`, which is the number of links that a peer
//! keeps.

/// The number of links that a peer keeps by default.
pub const DEFAULT_MAX_PEERS: usize = 6;

/// The lowest value of `max_peers`. With one link each, peers would only form pairs, and messages
/// could not reach the whole room.
pub const MIN_MAX_PEERS: usize = 2;

/// The highest value of `max_peers`. Each link costs a copy of every message.
pub const MAX_MAX_PEERS: usize = 64;
