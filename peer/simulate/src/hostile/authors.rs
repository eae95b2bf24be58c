//! A simulated attack: broadcasts from invented authors that never joined.
//!
//! Each author has new keys, and so gets a fresh rate limit. It also displaces real authors from
//! the tables of every member.

use easypeers_proto::crypto::envelope::Kind;
use easypeers_proto::wire::frame::Way;
use rand::RngExt;
use rand::rngs::StdRng;

use super::{Attack, Target, fresh};
use crate::message::Author;
use crate::packet::Packet;

/// The size of each payload, by which hostile members recognise their own messages.
pub(super) const PAYLOAD_BYTES: usize = 32;

#[derive(Debug)]
pub(super) struct Authors;

impl Attack for Authors {
    fn next(&mut self, target: &Target, rng: &mut StdRng) -> Option<Packet> {
        Some(broadcast(target, rng))
    }
}

/// A broadcast of a new author.
pub(super) fn broadcast(target: &Target, rng: &mut StdRng) -> Packet {
    let author = Author::new(rng, target.now);
    Packet::Gossip {
        way: Way {
            // Claim a low hop count, because peers give priority to new authors that are near a
            // neighbour.
            hops: rng.random_range(1..=3),
            ..fresh(false)
        },
        message: author.sign(rng, Kind::Broadcast, &[0; PAYLOAD_BYTES], 1, target.now),
    }
}
