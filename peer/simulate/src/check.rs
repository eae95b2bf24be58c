//! The invariants of a simulated run, which debug builds check at every step.
//!
//! The checks observe the peers from outside: they see the packets on the links (connections
//! between two peers) and the outputs of each peer's protocol core. A peer *counts* a link once it
//! treats the link as up. A run that violates an invariant panics, and prints its seed.
//!
//! - A peer never has more links than allowed, and no link that one of its sides has not accepted.
//! - A broadcast is never sent to a neighbor that is known to have it, unless that neighbor asked
//!   for it. The application gets it once, and in its author's order.
//! - A link is closed in favor of another one only when that one is up. A neighbor that has no
//!   other link is not closed for being one too many.
//! - While the tracker is up, no peer stays below two links.
//!
//! The `on_*` methods record what they see, and those that check something return a `Verdict`. `p`
//! is always a peer's number, and `c` a connection's.

use std::collections::{HashMap, HashSet};

use easypeers_proto::crypto::place::LogId;
use easypeers_proto::wire::frame::{Frame, Way};
use easypeers_proto::{MessageId, PeerId};

use crate::packet::Packet;
use crate::time::{SECOND, Time};
use easypeers_core::mesh::{Goodbye, Reason};
use easypeers_core::message::Signed;

/// Whether the checks run. They are too slow for the large runs of release builds.
pub(crate) const ON: bool = cfg!(debug_assertions);

/// How many links above its limit a peer may have for a moment.
const MAX_SURPLUS_LINKS: usize = 2;

/// The mesh is at rest once this time has passed since the last disturbance of the whole mesh.
const SETTLING_TIME: Time = 60 * SECOND;

/// In a mesh at rest, no peer may have fewer than two links for longer than this.
const MAX_LOCKOUT_TIME: Time = 30 * SECOND;

/// With more authors than this for each peer, hostile members are making them up. Peers then forget
/// which neighbor has what, and may send a copy that is not needed.
const MAX_HONEST_AUTHORS_PER_PEER: usize = 4;

/// One side of a connection: the connection's number, and 0 for the offerer or 1 for the answerer.
type Side = (u32, usize);

/// `Err` says which rule is broken.
pub(crate) type Verdict = Result<(), &'static str>;

/// What the checks know of the run, for the limit on links and for the message of a panic.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct RunInfo {
    pub(crate) seed: u64,
    pub(crate) size: usize,
    /// Links that a peer may keep.
    pub(crate) max_peers: usize,
}

/// What the peers know of each other, as far as the packets on the links show it.
#[derive(Debug, Default)]
pub(crate) struct Checks {
    run: RunInfo,
    /// The sides that have accepted their link by sending NEIGHBOR.
    accepted: HashSet<Side>,
    /// How many links the other side last said it has.
    reported: HashMap<Side, u32>,
    /// Messages that the other side has, or that are on their way there.
    known: HashSet<(Side, MessageId)>,
    /// How far the other side has said that it has got in each log.
    positions: HashMap<(Side, LogId), u64>,
    /// The authors of all broadcasts that were sent on any link.
    authors: HashSet<PeerId>,
    /// The logs of which the other side has asked for a part.
    asked: HashSet<(Side, LogId)>,
    /// The messages that each peer has delivered to its application.
    delivered: HashSet<(u32, MessageId)>,
    /// The highest sequence number that a peer has delivered, with that message's time, for each
    /// author and epoch (the author's start time).
    highest: HashMap<(u32, PeerId, u64), (u64, u64)>,
    /// When the whole mesh was last disturbed.
    disturbed: Time,
}

/// What happened to a peer's links in one *turn*, which is its handling of one event.
#[derive(Debug, Clone, Copy)]
pub(crate) struct TurnLinks {
    /// The number of links according to the peer's own core.
    pub(crate) counted: usize,
    /// Links that the simulator saw come up.
    pub(crate) seen: usize,
    /// Links that came up in this turn.
    pub(crate) risen: u32,
    /// Links closed in favor of others.
    pub(crate) replaced: u32,
}

impl Checks {
    pub(crate) fn new(run: RunInfo) -> Self {
        Self {
            run,
            ..Self::default()
        }
    }

    /// Records a disturbance of the whole mesh: peers die, or cannot reach each other or the
    /// tracker.
    pub(crate) const fn disturb(&mut self, now: Time) {
        self.disturbed = now;
    }

    /// Enforces a verdict about peer `p`.
    ///
    /// # Panics
    /// If the verdict is an error.
    pub(crate) fn hold(&self, now: Time, p: u32, verdict: Verdict) {
        if let Err(what) = verdict {
            let RunInfo { seed, size, .. } = self.run;
            panic!("{what}: peer {p} at {now} us, seed {seed}, {size} peers");
        }
    }

    /// Checks a packet that a peer sends on a link.
    pub(crate) fn on_sent(&mut self, side: Side, to: PeerId, packet: &Packet) -> Verdict {
        match packet {
            Packet::Frame(Frame::Neighbor(_)) => {
                self.accepted.insert(side);
            }
            Packet::Gossip { way, message } => return self.on_copy(side, to, *way, message),
            Packet::Frame(_) => {}
        }
        Ok(())
    }

    /// Checks a copy of a broadcast that a peer sends to its neighbor `to`. The neighbor must
    /// either have asked for it, or not be known to have it.
    fn on_copy(&mut self, side: Side, to: PeerId, way: Way, message: &Signed) -> Verdict {
        let new = self.known.insert((side, message.id));
        self.authors.insert(message.origin);
        let is_flooded = self.authors.len() > MAX_HONEST_AUTHORS_PER_PEER * self.run.size.max(1);
        if way.is_fetched {
            let is_asked = message
                .log
                .is_some_and(|log| self.asked.contains(&(side, log)));
            return is_asked
                .then_some(())
                .ok_or("an answer that nobody has asked for");
        }
        let position = message.log.and_then(|log| self.positions.get(&(side, log)));
        let has_it = !new || position.is_some_and(|have| *have >= message.sequence);
        match () {
            () if has_it && !is_flooded => Err("a copy to a neighbor that has it"),
            () if message.origin == to => Err("a copy to its author"),
            () => Ok(()),
        }
    }

    /// Records a packet that a peer has received. `up` says whether the peer counts the link. Not
    /// called for a broadcast that is refused unread.
    pub(crate) fn on_taken(&mut self, side: Side, up: bool, packet: &Packet) {
        match packet {
            Packet::Frame(Frame::Neighbor(neighbor)) => {
                self.reported.insert(side, neighbor.links);
            }
            Packet::Frame(Frame::Ping(ping)) => {
                self.reported.insert(side, ping.links);
            }
            Packet::Frame(Frame::Pong(pong)) => {
                self.reported.insert(side, pong.links);
            }
            _ if !up => {}
            Packet::Gossip { message, .. } => {
                self.known.insert((side, message.id));
            }
            Packet::Frame(Frame::Positions(positions)) => {
                let list = positions.list.iter();
                self.positions
                    .extend(list.map(|position| ((side, position.log), position.have)));
            }
            Packet::Frame(Frame::Want(want)) => {
                self.asked.insert((side, want.log));
            }
            Packet::Frame(_) => {}
        }
    }

    pub(crate) fn on_delivered(&mut self, p: u32, id: MessageId) -> Verdict {
        let new = self.delivered.insert((p, id));
        new.then_some(()).ok_or("a message delivered twice")
    }

    /// Checks that a delivered broadcast is its author's newest so far. A hostile author may sign a
    /// lower number later, and then has no order to keep.
    pub(crate) fn on_order(&mut self, p: u32, message: &Signed) -> Verdict {
        let highest = self.highest.entry((p, message.origin, message.epoch));
        let highest = highest.or_default();
        *highest = (message.sequence, message.time_ms).max(*highest);
        (message.sequence == highest.0 || message.time_ms > highest.1)
            .then_some(())
            .ok_or("a message out of order")
    }

    /// Checks that a peer may close this link. No goodbye means that the peer considers the
    /// neighbor dead.
    pub(crate) fn on_close(&self, side: Side, goodbye: Option<&Goodbye>) -> Verdict {
        let too_many = goodbye.is_some_and(|goodbye| goodbye.reason == Reason::Full);
        let others = self.reported.get(&side).is_some_and(|links| *links > 1);
        (!too_many || others)
            .then_some(())
            .ok_or("a neighbor without another link closed for being one too many")
    }

    /// Checks a link that a peer has begun to count. `admitted` says whether its own handshakes are
    /// done.
    pub(crate) fn on_up(&self, c: u32, admitted: bool) -> Verdict {
        let accepted = [0, 1]
            .iter()
            .all(|side| self.accepted.contains(&(c, *side)));
        (accepted && admitted)
            .then_some(())
            .ok_or("a link counted that its sides have not both accepted")
    }

    /// Checks a peer's links at the end of its turn.
    pub(crate) fn on_turn(&self, links: TurnLinks) -> Verdict {
        match () {
            () if links.counted > self.run.max_peers + MAX_SURPLUS_LINKS => {
                Err("more links than allowed")
            }
            () if links.counted != links.seen => Err("a link counted that was not seen coming up"),
            () if links.replaced > links.risen => Err("a link closed for one that is not up"),
            () => Ok(()),
        }
    }

    /// Checks a peer that has had fewer than two links since the time `since`.
    pub(crate) fn on_low(&self, since: Time, now: Time) -> Verdict {
        let until = since.max(self.disturbed + SETTLING_TIME) + MAX_LOCKOUT_TIME;
        (until >= now)
            .then_some(())
            .ok_or("below two links for too long")
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use easypeers_proto::crypto::PublicKeys;
    use easypeers_proto::crypto::envelope::{Content, Kind};
    use easypeers_proto::wire::frame::{Neighbor, Position, Positions, Want, Wish};

    use super::*;

    const HERE: Side = (7, 0);

    fn peer(number: u8) -> PeerId {
        PeerId::new([number; 20])
    }

    fn copy(is_fetched: bool) -> Packet {
        let message = Signed {
            is_by_viewer: false,
            id: MessageId::new([1; 20]),
            origin: peer(9),
            keys: PublicKeys::new([0; 64]),
            kind: Kind::Broadcast,
            content: Content::Binary,
            epoch: 0,
            time_ms: 0,
            sequence: 1,
            user: None,
            lane: easypeers_proto::crypto::place::Lane::PLAIN,
            log: Some(LogId(2)),
            place: None,
            bytes: vec![0; 8].into(),
            payload: 0..8,
        };
        Packet::Gossip {
            way: Way {
                is_fetched,
                ..Way::default()
            },
            message: Arc::new(message),
        }
    }

    #[test]
    fn a_copy_travels_along_a_link_once_unless_it_is_asked_for() {
        let mut checks = Checks::default();
        let (copy, answer) = (copy(false), copy(true));
        assert!(checks.on_sent(HERE, peer(2), &copy).is_ok());
        assert!(checks.on_sent(HERE, peer(2), &copy).is_err());
        assert!(checks.on_sent(HERE, peer(2), &answer).is_err());
        let want = Want {
            log: LogId(2),
            after: 0,
            through: 1,
            since_ms: 0,
        };
        checks.on_taken(HERE, true, &Packet::Frame(want.into()));
        assert!(checks.on_sent(HERE, peer(2), &answer).is_ok());
        assert!(checks.on_sent(HERE, peer(2), &copy).is_err());
        // The receiver must not send it back.
        checks.on_taken((7, 1), true, &copy);
        assert!(checks.on_sent((7, 1), peer(1), &copy).is_err());
    }

    #[test]
    fn a_peer_may_be_lonely_only_for_a_while() {
        let mut checks = Checks::default();
        checks.disturb(SECOND);
        let rest = SECOND + SETTLING_TIME + MAX_LOCKOUT_TIME;
        assert!(checks.on_low(0, rest).is_ok());
        assert!(checks.on_low(0, rest + 1).is_err());
        assert!(checks.on_low(rest, rest + MAX_LOCKOUT_TIME).is_ok());
        assert!(checks.on_low(rest, rest + MAX_LOCKOUT_TIME + 1).is_err());
    }

    #[test]
    fn a_copy_is_not_sent_to_a_peer_that_is_known_to_have_it() {
        let mut checks = Checks::default();
        let id = MessageId::new([1; 20]);
        let position = Position {
            log: LogId(2),
            have: 1,
            kept: 1,
            cost: 0,
            wish: Wish::Open,
            born_ms: 0,
        };
        let announced = Positions {
            list: vec![position],
            ..Positions::default()
        };
        checks.on_taken((1, 0), true, &Packet::Frame(announced.into()));
        let plain = copy(false);
        checks.on_taken((2, 0), true, &plain);
        assert!(
            checks.on_sent((1, 0), peer(1), &plain).is_err(),
            "announced"
        );
        assert!(
            checks.on_sent((2, 0), peer(2), &plain).is_err(),
            "came from"
        );
        assert!(checks.on_sent((4, 0), peer(9), &plain).is_err(), "author");
        assert!(checks.on_sent((5, 0), peer(5), &plain).is_ok());
        assert!(checks.on_delivered(1, id).is_ok());
        assert!(checks.on_delivered(1, id).is_err(), "twice");
    }

    #[test]
    fn a_link_is_accepted_by_both_sides_and_lonely_neighbors_are_kept() {
        let mut checks = Checks::default();
        let word = |links| {
            let neighbor = Neighbor {
                epoch: 0,
                links,
                max_links: 6,
            };
            Packet::Frame(neighbor.into())
        };
        assert!(checks.on_sent((7, 0), peer(2), &word(1)).is_ok());
        assert!(checks.on_up(7, true).is_err(), "one side only");
        assert!(checks.on_sent((7, 1), peer(1), &word(1)).is_ok());
        assert!(checks.on_up(7, true).is_ok());
        assert!(checks.on_up(7, false).is_err(), "not admitted there");
        let full = Goodbye {
            reason: Reason::Full,
            peers: Vec::new(),
        };
        checks.on_taken((7, 0), true, &word(1));
        assert!(checks.on_close((7, 0), Some(&full)).is_err());
        checks.on_taken((7, 0), true, &word(2));
        assert!(checks.on_close((7, 0), Some(&full)).is_ok());
    }
}
