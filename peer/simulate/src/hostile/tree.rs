//! Simulated attacks with false TREE frames, in which a peer states its position in the spanning
//! tree that carries broadcasts.
//!
//! The attacker hides incoming TREE frames from its own protocol code. That code never learns of
//! the tree that the lies create, so it does not forward broadcasts along it.
//!
//! A TREE frame has a *generation*, a cost and the path from the root. Members prefer the highest
//! generation, and then the lowest root. Each function at the end of this file is one attack.

use std::collections::HashMap;

use easypeers_proto::PeerId;
use easypeers_proto::wire::frame::{Frame, Prefix, Tree};
use rand::RngExt;
use rand::rngs::StdRng;

use super::{Attack, Target};
use crate::packet::Packet;
use crate::time::{EPOCH_MS, MS, Time};

/// As often as an honest member may send TREE.
const TREE_INTERVAL: Time = 100 * MS;

/// The lowest root address. Among trees of one generation, the lowest root wins.
const LOWEST_ROOT: Prefix = [0; 4];

/// Makes the next false TREE frame.
type Lie = fn(&Target, &mut StdRng) -> Tree;

/// Sends each neighbor a false position in the tree at a fixed interval.
#[derive(Debug)]
pub(super) struct Places {
    lie: Lie,
    /// When the next frame is due along each connection.
    due: HashMap<u32, Time>,
}

impl Places {
    pub(super) fn new(lie: Lie) -> Self {
        let due = HashMap::new();
        Self { lie, due }
    }
}

impl Attack for Places {
    fn next(&mut self, target: &Target, rng: &mut StdRng) -> Option<Packet> {
        let due = self.due.entry(target.conn).or_default();
        (*due <= target.now).then(|| {
            *due = target.now + TREE_INTERVAL;
            Packet::Frame((self.lie)(target, rng).into())
        })
    }

    fn hear(&mut self, _: u32, packet: &Packet) -> bool {
        matches!(packet, Packet::Frame(Frame::Tree(_)))
    }
}

fn prefix(peer: PeerId) -> Prefix {
    let [a, b, c, d, ..] = *peer.as_bytes();
    [a, b, c, d]
}

/// Claims the highest possible generation, which no other tree can beat.
pub(super) fn highest(target: &Target, _: &mut StdRng) -> Tree {
    Tree::new(u64::MAX, 0, vec![LOWEST_ROOT, prefix(target.me.id)])
}

/// Claims the highest generation that members accept, which is the current time in milliseconds.
pub(super) fn generations(target: &Target, _: &mut StdRng) -> Tree {
    let path = vec![LOWEST_ROOT, prefix(target.me.id)];
    Tree::new(EPOCH_MS + target.now / MS, 0, path)
}

/// Claims a path of the maximum length, through an honest member and invented ones, at either the
/// lowest or the highest cost.
pub(super) fn paths(target: &Target, rng: &mut StdRng) -> Tree {
    let mut path = vec![LOWEST_ROOT];
    path.resize_with(Tree::MAX_PATH - 2, || rng.random());
    path.extend([target.member, target.me.id].map(prefix));
    Tree::new(EPOCH_MS, if rng.random() { 0 } else { u32::MAX }, path)
}
