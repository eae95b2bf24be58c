//! A simulated attack with false positions in real logs.
//!
//! The attacker claims to be ahead in each log, at no cost, so that its neighbors choose it as
//! their source. It ignores their wishes and requests, and itself asks for what it has.

use std::collections::{HashMap, VecDeque};

use easypeers_proto::crypto::place::LogId;
use easypeers_proto::wire::frame::{Frame, Want, Wish};
use rand::RngExt;
use rand::rngs::StdRng;

use super::{Attack, Target, positions};
use crate::packet::Packet;
use crate::time::{MS, Time};

/// With these values, the attack stays within the budget that a neighbor allows for a link.
const INTERVAL: Time = 50 * MS;
const MAX_LOGS: usize = 100;

#[derive(Debug, Default)]
pub(super) struct FalsePositions {
    /// The logs and numbers of the latest broadcasts.
    heard: VecDeque<(LogId, u64)>,
    /// When the next frame is due along each connection.
    due: HashMap<u32, Time>,
}

impl Attack for FalsePositions {
    fn next(&mut self, target: &Target, rng: &mut StdRng) -> Option<Packet> {
        let due = self.due.entry(target.conn).or_default();
        let &(log, _) = self.heard.front().filter(|_| *due <= target.now)?;
        *due = target.now + INTERVAL;
        if rng.random_ratio(1, 4) {
            let want = Want {
                log,
                after: 0,
                through: u64::MAX,
                since_ms: u64::MAX,
            };
            return Some(Packet::Frame(want.into()));
        }
        let lead = if rng.random() { 1 } else { 1000 };
        Some(positions(
            self.heard.iter().map(|(log, number)| (*log, number + lead)),
        ))
    }

    fn hear(&mut self, _: u32, packet: &Packet) -> bool {
        if let Packet::Gossip { message, .. } = packet
            && let Some(log) = message.log
        {
            self.heard.truncate(MAX_LOGS - 1);
            self.heard.push_front((log, message.sequence));
        }
        let has_wishes = matches!(packet, Packet::Frame(Frame::Positions(frame))
            if frame.list.iter().any(|position| position.wish == Wish::Send));
        has_wishes || matches!(packet, Packet::Frame(Frame::Want(_)))
    }
}
