//! A simulated attack with positions in logs that do not exist.
//!
//! The neighbor remembers these logs and asks for their messages, which might leave no room in its
//! tables for the messages that it really lacks.

use easypeers_proto::crypto::place::LogId;
use easypeers_proto::wire::frame::Positions;
use rand::RngExt;
use rand::rngs::StdRng;

use super::{Attack, Target, positions};
use crate::packet::Packet;

#[derive(Debug)]
pub(super) struct Missing;

impl Attack for Missing {
    fn next(&mut self, _: &Target, rng: &mut StdRng) -> Option<Packet> {
        Some(positions(
            (0..Positions::MAX / 4).map(|_| (LogId(rng.random()), 1)),
        ))
    }
}
