//! The ids and message formats that the tracker and the peers share.
//!
//! Everything here is pure: it turns bytes into typed messages and back, has no I/O, no clock and
//! no randomness, and does not panic on any input.
//!
//! - [`cluster`]: what the nodes of a tracker cluster tell each other.
//! - [`http`]: one GET request and its answer.
//! - [`ice`]: URLs of STUN and TURN servers.
//! - [`id`]: the 20-byte ids of the protocol and their binary-string JSON form.
//! - [`json`]: picks fields out of JSON objects without parsing their values.
//! - [`tracker`]: the WebTorrent tracker dialect, both directions.
//! - [`limits`]: limits that the decoders enforce.
//! - [`rate`]: token buckets.
//! - [`store`]: the requests for the documents that a tracker stores.
//!
//! With the feature `peer`, which the tracker does not need:
//!
//! - `bencode`: reads and writes bencode.
//! - `crypto`: identities, authentication of links, and signed and encrypted messages.
//! - `nickname`: readable names for peers, such as "Teal Otter".
//! - `wire`: the bytes on a *link*, which is a connection between two peers, who are then
//!   *neighbours*. A *frame* is one message on a link.

#[cfg(feature = "peer")]
pub mod bencode;
pub mod cluster;
#[cfg(feature = "peer")]
pub mod crypto;
#[cfg(test)]
#[cfg(feature = "peer")]
mod crypto_vectors;
pub mod http;
pub mod ice;
pub mod id;
pub mod json;
pub mod limits;
#[cfg(feature = "peer")]
pub mod nickname;
pub mod rate;
#[cfg(feature = "peer")]
mod sdp_attribute;
pub mod store;
pub mod tracker;
#[cfg(feature = "peer")]
mod varint;
#[cfg(feature = "peer")]
pub mod wire;

pub use id::{InfoHash, MessageId, OfferId, PeerId};
