//! The simulator's hostile members, and the attacks that they send in addition to normal traffic.
//!
//! A hostile member is authenticated, so it may send any frame (protocol message). It also runs the
//! same protocol code as honest peers: it answers pings, accepts links, forwards messages, and
//! looks for new links when it is cut off. Most attacks send as much as each link to an honest
//! neighbor lets through. The *patient* ones stay just below the rate at which the neighbor would
//! penalize them.
//!
//! Each submodule implements `Attack`, and `Attackers` runs the attacks and measures how long their
//! links survive. An attack is chosen by its `AttackKind`. It sees the packets that the hostile
//! peer receives, and produces packets for that peer's neighbors.

mod authors;
mod chunks;
mod missing;
mod patient;
mod positions;
mod pull;
mod replay;
mod requests;
mod route;
mod signal;
mod split;
mod tree;
mod who;
mod who_steady;

use std::collections::{BTreeMap, HashMap};
use std::fmt::Debug;

use easypeers_proto::crypto::place::LogId;
use easypeers_proto::wire::frame::{Position, Positions, Way, Wish};
use easypeers_proto::{MessageId, PeerId};
use rand::RngExt;
use rand::rngs::StdRng;
use serde::Deserialize;

use crate::measure::{Measures, float};
use crate::message::Author;
use crate::packet::Packet;
use crate::time::{SECOND, Time, to_seconds};

/// The time by which the mesh should have expelled the hostile members. One that is cut off finds
/// new neighbors, which need a few seconds to detect it in their turn.
const EXPULSION_TIME: Time = 30 * SECOND;

/// The attacks by their names in scenario files. `title` says what each does.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum AttackKind {
    Split,
    Requests,
    Signal,
    Pull,
    Who,
    Route,
    Missing,
    Chunks,
    Authors,
    Replay,
    /// The flooding attacks above, in rotation.
    Everything,
    /// Like `Everything`, and the attacker returns under a new address whenever it has lost all
    /// links.
    Returning,
    /// A mix of attacks that stays within each neighbor's limits.
    Patient,
    /// WHO queries for members' keys, within each neighbor's limits.
    WhoSteady,
    /// This and the next three attacks send false TREE and POSITIONS frames, within each neighbor's
    /// limits.
    Highest,
    Generations,
    Paths,
    Positions,
}

impl AttackKind {
    /// The suffix of the scenario's name for this attack.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Split => "split",
            Self::Requests => "requests",
            Self::Signal => "signal",
            Self::Pull => "pull",
            Self::Who => "who",
            Self::Route => "route",
            Self::Missing => "missing",
            Self::Chunks => "chunks",
            Self::Authors => "authors",
            Self::Replay => "replay",
            Self::Everything => "everything",
            Self::Returning => "returning",
            Self::Patient => "patient",
            Self::WhoSteady => "who-steady",
            Self::Highest => "highest",
            Self::Generations => "generations",
            Self::Paths => "paths",
            Self::Positions => "positions",
        }
    }

    /// What the attack does, in a few words.
    pub(crate) const fn title(self) -> &'static str {
        match self {
            Self::Split => "asks its neighbors to invite peers that do not exist",
            Self::Requests => "sends walks in the name of peers that do not exist",
            Self::Signal => "sends offers that nobody made",
            Self::Pull => "makes its neighbors ask for its messages, and asks for the same ones",
            Self::Who => "floods questions for the keys of nobody",
            Self::Route => "floods direct messages to nobody",
            Self::Missing => "announces messages that do not exist",
            Self::Chunks => "asks for the same piece of a large broadcast",
            Self::Authors => "sends broadcasts of ever new authors",
            Self::Replay => "fills memories and repeats old messages",
            Self::Everything => "does all of this at once",
            Self::Returning => "does all of this and comes back under new addresses",
            Self::Patient => {
                "sends offers, walks, flips and forged messages, each a little less than is allowed"
            }
            Self::WhoSteady => "asks for the keys of nobody, five times a second along each link",
            Self::Highest => "names a root that does not exist, with the highest generation",
            Self::Generations => "starts a new generation ten times a second",
            Self::Paths => "takes the root, and keeps changing its path and its cost",
            Self::Positions => "announces what it does not hand out, and asks for what it has",
        }
    }

    /// The flooding attacks, which `Everything` and `Returning` combine.
    const ALL: [Self; 10] = [
        Self::Split,
        Self::Requests,
        Self::Signal,
        Self::Pull,
        Self::Who,
        Self::Route,
        Self::Missing,
        Self::Chunks,
        Self::Authors,
        Self::Replay,
    ];

    fn start(self) -> Box<dyn Attack> {
        match self {
            Self::Split => Box::new(split::Splits),
            Self::Requests => Box::new(requests::Requests),
            Self::Signal => Box::new(signal::Signals::default()),
            Self::Pull => Box::new(pull::Pulls::default()),
            Self::Who => Box::new(who::Questions),
            Self::Route => Box::new(route::Routes::default()),
            Self::Missing => Box::new(missing::Missing),
            Self::Chunks => Box::new(chunks::Chunks::default()),
            Self::Authors => Box::new(authors::Authors),
            Self::Replay => Box::new(replay::Replays::default()),
            Self::Patient => Box::new(patient::Patient::default()),
            Self::WhoSteady => Box::new(who_steady::SteadyQuestions::default()),
            Self::Highest => Box::new(tree::Places::new(tree::highest)),
            Self::Generations => Box::new(tree::Places::new(tree::generations)),
            Self::Paths => Box::new(tree::Places::new(tree::paths)),
            Self::Positions => Box::new(positions::FalsePositions::default()),
            Self::Everything | Self::Returning => {
                let all = Self::ALL.map(Self::start).into();
                Box::new(Everything { all, turn: 0 })
            }
        }
    }
}

/// A link of a hostile member to an honest neighbor, at the moment of an attack.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Target {
    /// The connection.
    pub(crate) conn: u32,
    pub(crate) neighbor: PeerId,
    /// The hostile member itself.
    pub(crate) me: Author,
    /// The address of a random honest member. Any real member learns such addresses too.
    pub(crate) member: PeerId,
    pub(crate) now: Time,
}

/// What one hostile member does.
pub(crate) trait Attack: Debug {
    /// The next packet for a neighbor, which is due now. `None` if there is nothing to send.
    fn next(&mut self, target: &Target, rng: &mut StdRng) -> Option<Packet>;

    /// Shows the attack a packet that arrived on this connection. Returns true if the attack
    /// handles it, so that the member's honest protocol code must not see it.
    fn hear(&mut self, _conn: u32, _packet: &Packet) -> bool {
        false
    }
}

/// Runs several attacks in rotation.
#[derive(Debug)]
struct Everything {
    all: Vec<Box<dyn Attack>>,
    turn: usize,
}

impl Attack for Everything {
    fn next(&mut self, target: &Target, rng: &mut StdRng) -> Option<Packet> {
        (0..self.all.len()).find_map(|_| {
            self.turn = (self.turn + 1) % self.all.len();
            self.all[self.turn].next(target, rng)
        })
    }

    fn hear(&mut self, conn: u32, packet: &Packet) -> bool {
        let mut answers = false;
        for attack in &mut self.all {
            answers |= attack.hear(conn, packet);
        }
        answers
    }
}

/// When a link was attacked first and last.
#[derive(Debug, Clone, Copy)]
struct Attacked {
    first: Time,
    last: Time,
}

/// The hostile members of a run.
#[derive(Debug, Default)]
pub(crate) struct Attackers {
    attacks: BTreeMap<u32, Box<dyn Attack>>,
    kind: Option<AttackKind>,
    began: Option<Time>,
    links: HashMap<u32, Attacked>,
}

impl Attackers {
    /// Makes `peers` attack from now on.
    pub(crate) fn begin(&mut self, now: Time, kind: AttackKind, peers: &[u32]) {
        self.began = Some(now);
        self.kind = Some(kind);
        let attacks = peers.iter().map(|p| (*p, kind.start()));
        self.attacks.extend(attacks);
    }

    pub(crate) fn peers(&self) -> Vec<u32> {
        self.attacks.keys().copied().collect()
    }

    /// Whether hostile peers that are cut off return under new addresses.
    pub(crate) fn return_as_others(&self) -> bool {
        self.kind == Some(AttackKind::Returning)
    }

    /// Moves an attack to the new peer as which a hostile peer has returned.
    pub(crate) fn rename(&mut self, old: u32, new: u32) {
        if let Some(attack) = self.attacks.remove(&old) {
            self.attacks.insert(new, attack);
        }
    }

    /// Shows the attack of peer `p` a received packet. Returns true if the peer's honest protocol
    /// code must not see it.
    pub(crate) fn hear(&mut self, p: u32, conn: u32, packet: &Packet) -> bool {
        let attack = self.attacks.get_mut(&p);
        attack.is_some_and(|attack| attack.hear(conn, packet))
    }

    /// The next packet of a hostile peer for a neighbor.
    pub(crate) fn next(&mut self, p: u32, target: &Target, rng: &mut StdRng) -> Option<Packet> {
        self.attacks.get_mut(&p)?.next(target, rng)
    }

    /// Records that a link to an honest neighbor is up and under attack.
    pub(crate) fn note_link(&mut self, conn: u32, now: Time) {
        let new = Attacked {
            first: now,
            last: now,
        };
        self.links.entry(conn).or_insert(new).last = now;
    }

    /// Reports how many links were attacked, and the longest that an honest neighbor kept one:
    /// counted from the attack's start, and from `EXPULSION_TIME` after it.
    pub(crate) fn measure(&self, all: &mut Measures) {
        let Some(began) = self.began else {
            return;
        };
        let links = || self.links.values();
        let held_since = |start: Time| {
            let times = links().map(|link| link.last.saturating_sub(link.first.max(start)));
            to_seconds(times.max().unwrap_or(0))
        };
        for (name, value) in [
            ("links", float(links().count())),
            ("longest_link_s", held_since(began)),
            (
                "longest_link_after_30s_s",
                held_since(began + EXPULSION_TIME),
            ),
        ] {
            all.add("attack", name, value);
        }
    }
}

fn any_peer(rng: &mut StdRng) -> PeerId {
    PeerId::new(rng.random())
}

fn any_message(rng: &mut StdRng) -> MessageId {
    MessageId::new(rng.random())
}

/// The way of a message that claims to come straight from its author, this very moment.
fn fresh(is_fetched: bool) -> Way {
    Way {
        born_ms: u64::MAX,
        is_fetched,
        ..Way::default()
    }
}

/// A frame that claims all messages of each log up to a number, at no cost.
fn positions(claims: impl Iterator<Item = (LogId, u64)>) -> Packet {
    let position = |(log, have)| Position {
        log,
        have,
        kept: u32::MAX,
        cost: 0,
        wish: Wish::Open,
        born_ms: 0,
    };
    let frame = Positions {
        list: claims.map(position).collect(),
        ..Positions::default()
    };
    Packet::Frame(frame.into())
}
