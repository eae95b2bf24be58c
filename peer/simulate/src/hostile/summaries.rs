//! A simulated attack with false SUMMARY frames, which announce the broadcasts that a peer has.
//!
//! The attacker announces each broadcast as soon as it has it, among many that do not exist. It
//! ignores all requests for them, and itself requests the real ones.

use std::collections::{HashMap, VecDeque};

use easypeers_proto::wire::frame::{Frame, Prefix, Summary};
use rand::RngExt;
use rand::rngs::StdRng;

use super::{Attack, Target};
use crate::packet::Packet;
use crate::time::{MS, Time};

/// With these three values, the attack uses about three quarters of the budget that a neighbor
/// allows for a link.
const SUMMARY_INTERVAL: Time = 50 * MS;
const MAX_REAL_IDS: usize = 20;
const IDS_PER_SUMMARY: usize = 400;

#[derive(Debug, Default)]
pub(super) struct Summaries {
    /// The latest broadcasts.
    heard: VecDeque<Prefix>,
    /// When the next summary is due along each connection.
    due: HashMap<u32, Time>,
}

impl Attack for Summaries {
    fn next(&mut self, target: &Target, rng: &mut StdRng) -> Option<Packet> {
        let due = self.due.entry(target.conn).or_default();
        (*due <= target.now).then(|| {
            *due = target.now + SUMMARY_INTERVAL;
            let (mut ids, asks) = (Vec::from(self.heard.clone()), rng.random_ratio(1, 4));
            if !asks {
                ids.resize_with(IDS_PER_SUMMARY, || rng.random());
            }
            Packet::Frame(Summary::new(ids, asks).into())
        })
    }

    fn hear(&mut self, _: u32, packet: &Packet) -> bool {
        if let Packet::Gossip { message, .. } = packet {
            self.heard.truncate(MAX_REAL_IDS - 1);
            let [a, b, c, d, ..] = *message.id.as_bytes();
            self.heard.push_front([a, b, c, d]);
        }
        matches!(packet, Packet::Frame(Frame::Summary(summary)) if summary.asks)
    }
}
