//! A simulated attack that evades the rate limit for authors, which does not apply to messages that
//! a neighbor has requested.
//!
//! The hostile member announces its new messages in IHAVE frames that ask for an immediate PULL,
//! and answers each PULL. In between, it sends PULL frames that request the same message of another
//! member 64 times.
//!
//! IHAVE lists the ids of broadcasts that a peer has, and PULL requests broadcasts by their ids.

use std::collections::{HashMap, VecDeque};

use easypeers_core::message::Signed;
use easypeers_proto::MessageId;
use easypeers_proto::crypto::envelope::Kind;
use easypeers_proto::wire::frame::{Frame, IHave, MAX_MESSAGES, Pull, Pushed};
use rand::rngs::StdRng;

use super::{Attack, Target};
use crate::packet::Packet;

use std::sync::Arc;

/// The most announced messages that are kept until a neighbor requests them, for all links
/// together.
const MAX_OFFERED_MESSAGES: usize = 4096;

/// Every sixteenth frame is a PULL.
const FRAMES_PER_PULL: u64 = 16;

#[derive(Debug, Default)]
pub(super) struct Pulls {
    /// The sequence number of the last message that the attacker has signed.
    sequence: u64,
    sent: u64,
    /// The announced messages that no neighbor has requested yet.
    offered: HashMap<MessageId, Arc<Signed>>,
    /// Messages that neighbors asked for, with their connections.
    wanted: VecDeque<(u32, Arc<Signed>)>,
    /// The latest message of another member.
    heard: Option<MessageId>,
}

impl Attack for Pulls {
    fn next(&mut self, target: &Target, rng: &mut StdRng) -> Option<Packet> {
        self.sent += 1;
        if let Some(id) = self
            .heard
            .filter(|_| self.sent.is_multiple_of(FRAMES_PER_PULL))
        {
            let ids = vec![id; MAX_MESSAGES];
            return Some(Packet::Frame(Pull { ids }.into()));
        }
        let wanted = (self.wanted.iter()).position(|(conn, _)| *conn == target.conn);
        if let Some((_, message)) = wanted.and_then(|at| self.wanted.remove(at)) {
            return Some(Packet::Gossip {
                hops: 0,
                pushed: Pushed::Pulled,
                has: Vec::new(),
                message,
            });
        }
        if self.offered.len() >= MAX_OFFERED_MESSAGES {
            self.offered.clear();
        }
        let ids = (0..MAX_MESSAGES).map(|_| {
            self.sequence += 1;
            let (sequence, now) = (self.sequence, target.now);
            let message = target
                .me
                .sign(rng, Kind::Broadcast, &[0; 256], sequence, now);
            let id = message.id;
            self.offered.insert(id, message);
            id
        });
        let ids = ids.collect();
        Some(Packet::Frame(IHave { ids, pull: true }.into()))
    }

    fn hear(&mut self, conn: u32, packet: &Packet) -> bool {
        match packet {
            Packet::Gossip { message, .. } => self.heard = Some(message.id),
            Packet::Frame(Frame::Pull(pull)) => {
                let wanted = pull.ids.iter().filter_map(|id| self.offered.remove(id));
                self.wanted.extend(wanted.map(|message| (conn, message)));
            }
            Packet::Frame(_) => {}
        }
        false
    }
}
