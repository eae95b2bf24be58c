//! A simulated attack that evades the rate limit for authors, which is higher for messages that a
//! neighbor has asked for.
//!
//! The hostile member keeps advancing its position in its own log, and answers each WANT. In
//! between, it asks for all of another member's log again and again.

use std::collections::VecDeque;

use easypeers_proto::crypto::envelope::Kind;
use easypeers_proto::crypto::place::LogId;
use easypeers_proto::wire::frame::{Frame, Want};
use rand::rngs::StdRng;

use super::{Attack, Target, fresh, positions};
use crate::packet::Packet;
use crate::time::{EPOCH_MS, MS};

/// How many messages each position adds, and each answer has.
const MESSAGES_PER_STEP: u64 = 64;

/// Every sixteenth frame is a WANT.
const FRAMES_PER_WANT: u64 = 16;

#[derive(Debug, Default)]
pub(super) struct Pulls {
    /// The position that the attacker has claimed last.
    have: u64,
    sent: u64,
    own: Option<LogId>,
    /// The numbers that neighbors have asked for, with their connections.
    wanted: VecDeque<(u32, u64)>,
    /// The log of another member.
    heard: Option<LogId>,
}

impl Attack for Pulls {
    fn next(&mut self, target: &Target, rng: &mut StdRng) -> Option<Packet> {
        self.sent += 1;
        let new = || LogId::new(target.me.id, EPOCH_MS + target.me.born / MS, false);
        let own = *self.own.get_or_insert_with(new);
        if let Some(log) = self
            .heard
            .filter(|_| self.sent.is_multiple_of(FRAMES_PER_WANT))
        {
            let want = Want {
                log,
                after: 0,
                through: u64::MAX,
                since_ms: 0,
            };
            return Some(Packet::Frame(want.into()));
        }
        let wanted = (self.wanted.iter()).position(|(conn, _)| *conn == target.conn);
        if let Some((_, number)) = wanted.and_then(|at| self.wanted.remove(at)) {
            let message = (target.me).sign(rng, Kind::Broadcast, &[0; 256], number, target.now);
            return Some(Packet::Gossip {
                way: fresh(true),
                message,
            });
        }
        self.have += MESSAGES_PER_STEP;
        Some(positions([(own, self.have)].into_iter()))
    }

    fn hear(&mut self, conn: u32, packet: &Packet) -> bool {
        match packet {
            Packet::Gossip { message, .. } => self.heard = message.log.or(self.heard),
            Packet::Frame(Frame::Want(want)) if Some(want.log) == self.own => {
                self.wanted
                    .extend((1..=MESSAGES_PER_STEP).map(|step| (conn, want.after + step)));
                return true;
            }
            Packet::Frame(_) => {}
        }
        false
    }
}
