//! A simulated replay attack. The hostile member records broadcasts and sealed (end-to-end
//! encrypted) direct messages that pass through it, and sends them again.
//!
//! In between, it sends junk, to push the originals out of the receivers' duplicate filters.

use std::collections::VecDeque;
use std::sync::Arc;

use easypeers_core::message::{HOP_LIMIT, Signed};
use easypeers_proto::PeerId;
use easypeers_proto::wire::frame::{Frame, Route, Sealed};
use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::IteratorRandom;

use super::authors::{self, broadcast};
use super::{Attack, Target, any_message, any_peer, fresh};
use crate::packet::Packet;

/// How many broadcasts are recorded, and how many sealed messages.
const MAX_RECORDED_MESSAGES: usize = 64;

/// On average, one frame in this many is a replay. The rest are junk.
const FRAMES_PER_REPLAY: u32 = 8;

/// The size of each undecryptable direct message, by which hostile members recognise their own.
const JUNK_BYTES: usize = 100;

#[derive(Debug, Default)]
pub(super) struct Replays {
    broadcasts: VecDeque<Arc<Signed>>,
    sealed: VecDeque<Arc<Sealed>>,
}

impl Attack for Replays {
    fn next(&mut self, target: &Target, rng: &mut StdRng) -> Option<Packet> {
        let again = rng.random_ratio(1, FRAMES_PER_REPLAY);
        if rng.random() {
            let old = self.broadcasts.iter().choose(rng).filter(|_| again);
            return Some(old.map_or_else(|| broadcast(target, rng), repeat));
        }
        let old = self.sealed.iter().choose(rng);
        let sealed = match old.filter(|_| again) {
            Some(old) => Arc::clone(old),
            // The receiver of the recorded message remembers it until enough other messages have
            // arrived, so the junk goes to that receiver.
            None => junk(old.map_or(target.neighbor, |old| old.to), rng),
        };
        let route = Route {
            hops: 0,
            hop_limit: HOP_LIMIT,
            flood: false,
            sealed,
        };
        Some(Packet::Frame(route.into()))
    }

    fn hear(&mut self, _: u32, packet: &Packet) -> bool {
        match packet {
            Packet::Gossip { message, .. } if message.payload.len() != authors::PAYLOAD_BYTES => {
                keep(&mut self.broadcasts, message);
            }
            Packet::Frame(Frame::Route(route)) if route.sealed.body.len() != JUNK_BYTES => {
                keep(&mut self.sealed, &route.sealed);
            }
            _ => {}
        }
        false
    }
}

fn repeat(message: &Arc<Signed>) -> Packet {
    Packet::Gossip {
        way: fresh(false),
        message: Arc::clone(message),
    }
}

fn junk(to: PeerId, rng: &mut StdRng) -> Arc<Sealed> {
    Arc::new(Sealed {
        id: any_message(rng),
        from: any_peer(rng),
        to,
        body: [0; JUNK_BYTES].into(),
    })
}

/// Keeps only the first messages, because other peers forget the oldest ones soonest.
fn keep<T>(kept: &mut VecDeque<Arc<T>>, new: &Arc<T>) {
    if kept.len() < MAX_RECORDED_MESSAGES {
        kept.push_back(Arc::clone(new));
    }
}
