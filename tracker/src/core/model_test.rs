//! Random histories. After every step, [`Swarms`] and [`Solicited`] must say the same as a model
//! that keeps plain lists and searches all of them.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::rc::Rc;

use easypeers_proto::{InfoHash, PeerId};
use proptest::prelude::*;
use proptest::sample::Index;
use rand::SeedableRng;
use rand::rngs::StdRng;

use super::founders::Full;
use super::members::Handle;
use super::role::Presence;
use super::site::Site;
use super::solicited::{ANSWER_TIMEOUT_MS, Offerer, Solicited};
use super::swarms::{Outcome, Request, Swarms, Totals};

const CONNECTIONS: usize = 5;
const SWARMS: u8 = 4;
const PEERS: u8 = 6;

/// One less than there are, for the limit to be met. A site may then found one of them.
const MAX_SWARMS: usize = SWARMS as usize - 1;

/// Two connections share an address, and two are alone.
fn site(connection: usize) -> Site {
    match connection {
        0 | 1 => Site::V4(Ipv4Addr::new(192, 0, 2, 1)),
        2 => Site::V4(Ipv4Addr::new(192, 0, 2, 2)),
        _ => Site::Single(connection as u64),
    }
}

#[derive(Debug, Clone)]
struct Connection {
    number: usize,
    ended: Rc<Cell<bool>>,
}

impl PartialEq for Connection {
    fn eq(&self, other: &Self) -> bool {
        self.number == other.number
    }
}

impl Handle for Connection {
    fn has_ended(&self) -> bool {
        self.ended.get()
    }

    fn site(&self) -> Site {
        site(self.number)
    }
}

#[derive(Debug, Clone)]
enum Step {
    Announce {
        by: usize,
        peer: (u8, u8),
        presence: (bool, bool),
        offers: usize,
        dead: Option<usize>,
        known_only: bool,
    },
    Stop {
        by: usize,
        peer: (u8, u8),
    },
    /// Answers one of the offers so far, or tries to: under another connection, or once more.
    Answer {
        which: Index,
        other: Option<usize>,
    },
    /// The connection ends. Its peers stay until somebody removes or replaces them.
    End(usize),
    Expire {
        announce_ms: u64,
    },
    Wait(u64),
}

/// An offer as its answer names it.
#[derive(Debug, Clone, Copy, PartialEq)]
struct Offer {
    swarm: u8,
    to: u8,
    from: u8,
    number: u8,
}

impl Offer {
    fn key(self) -> u64 {
        u64::from_be_bytes([0, 0, 0, 0, self.swarm, self.to, self.from, self.number])
    }
}

/// Few values, for steps to meet.
fn step() -> impl Strategy<Value = Step> {
    let by = 0..CONNECTIONS;
    let peer = (0..SWARMS, 0..PEERS);
    let dead = prop::option::weighted(0.2, by.clone());
    let announce = (by.clone(), peer.clone(), any::<(bool, bool)>(), 0..5_usize);
    prop_oneof![
        12 => (announce, dead, prop::bool::weighted(0.1)).prop_map(
            |((by, peer, presence, offers), dead, known_only)| Step::Announce {
                by, peer, presence, offers, dead, known_only,
            }
        ),
        4 => (by.clone(), peer).prop_map(|(by, peer)| Step::Stop { by, peer }),
        8 => (any::<Index>(), prop::option::weighted(0.1, by.clone()))
            .prop_map(|(which, other)| Step::Answer { which, other }),
        1 => by.prop_map(Step::End),
        1 => (0..100_000_u64).prop_map(|announce_ms| Step::Expire { announce_ms }),
        2 => (0..ANSWER_TIMEOUT_MS).prop_map(Step::Wait),
    ]
}

#[derive(Debug, Clone, Copy, PartialEq)]
struct ModelPeer {
    owner: usize,
    complete: bool,
    announced_ms: u64,
}

/// What an announce, or a stop, should return.
#[derive(Debug, PartialEq)]
enum Expected {
    Accepted { joined: bool, changed: bool },
    Owned(usize),
    TooManySwarms(Full),
    TooManyOnConnection,
}

#[derive(Debug, Default)]
struct Model {
    peers: BTreeMap<(u8, u8), ModelPeer>,
    downloaded: BTreeMap<u8, u32>,
    /// Who founded each swarm that there is.
    founders: BTreeMap<u8, Site>,
    ended: [bool; CONNECTIONS],
    /// Who may answer what, since when, and to which connection.
    offers: Vec<(usize, Offer, u64, usize)>,
    /// All that were ever made.
    history: Vec<(usize, Offer)>,
}

impl Model {
    fn swarm(&self, swarm: u8) -> impl Iterator<Item = (u8, ModelPeer)> {
        let peers = self.peers.iter();
        peers.filter_map(move |(key, peer)| (key.0 == swarm).then_some((key.1, *peer)))
    }

    fn counts(&self, swarm: u8) -> (u32, u32) {
        let complete = self.swarm(swarm).filter(|(_, peer)| peer.complete).count();
        let all = self.swarm(swarm).count();
        (complete as u32, (all - complete) as u32)
    }

    fn forget_empty_swarms(&mut self) {
        let peers = &self.peers;
        let is_there = |swarm: &u8| peers.keys().any(|key| key.0 == *swarm);
        self.downloaded.retain(|swarm, _| is_there(swarm));
        self.founders.retain(|swarm, _| is_there(swarm));
    }

    fn announce(
        &mut self,
        by: usize,
        key: (u8, u8),
        (complete, just_completed): (bool, bool),
        dead: Option<usize>,
        known_only: bool,
        now_ms: u64,
    ) -> Expected {
        let before = self.peers.get(&key).copied();
        let joined = before.is_none_or(|peer| peer.owner != by);
        if let Some(peer) = before
            && joined
            && !self.ended[peer.owner]
            && dead != Some(peer.owner)
        {
            return Expected::Owned(peer.owner);
        }
        if joined && known_only {
            return Expected::TooManyOnConnection;
        }
        if !self.founders.contains_key(&key.0) {
            if self.founders.len() >= MAX_SWARMS {
                return Expected::TooManySwarms(Full::Tracker);
            }
            let founder = site(by);
            let is_address = matches!(founder, Site::V4(_));
            if is_address && self.founders.values().any(|other| *other == founder) {
                return Expected::TooManySwarms(Full::Site);
            }
            self.founders.insert(key.0, founder);
        }
        let complete = complete || just_completed;
        let was_complete = before.map(|peer| peer.complete);
        if just_completed && was_complete != Some(true) {
            *self.downloaded.entry(key.0).or_default() += 1;
        }
        let peer = ModelPeer {
            owner: by,
            complete,
            announced_ms: now_ms,
        };
        self.peers.insert(key, peer);
        let changed = was_complete != Some(complete);
        Expected::Accepted { joined, changed }
    }

    fn expire(&mut self, oldest_ms: u64) -> usize {
        let before = self.peers.len();
        self.peers.retain(|_, peer| peer.announced_ms >= oldest_ms);
        self.forget_empty_swarms();
        before - self.peers.len()
    }

    /// Takes the offer that was made last.
    fn answer(&mut self, by: usize, offer: Offer, now_ms: u64) -> Option<usize> {
        self.offers
            .retain(|&(_, _, at, _)| at + ANSWER_TIMEOUT_MS >= now_ms);
        let found = self
            .offers
            .iter()
            .rposition(|&(receiver, other, ..)| (receiver, other) == (by, offer));
        found.map(|at| self.offers.remove(at).3)
    }
}

fn swarm_id(swarm: u8) -> InfoHash {
    InfoHash::new([swarm; 20])
}

fn peer_id(peer: u8) -> PeerId {
    PeerId::new([peer; 20])
}

/// What is compared with the model.
struct Real {
    swarms: Swarms<Connection>,
    connections: Vec<Connection>,
    solicited: Vec<Solicited>,
    rng: StdRng,
}

impl Real {
    fn new(seed: u64) -> Self {
        let connection = |number| Connection {
            number,
            ended: Rc::default(),
        };
        Self {
            swarms: Swarms::new(MAX_SWARMS),
            connections: (0..CONNECTIONS).map(connection).collect(),
            solicited: (0..CONNECTIONS).map(|_| Solicited::default()).collect(),
            rng: StdRng::seed_from_u64(seed),
        }
    }

    fn compare(&self, model: &Model) {
        for swarm in 0..SWARMS {
            let entry = self.swarms.scrape(swarm_id(swarm));
            let downloaded = model.downloaded.get(&swarm).copied().unwrap_or_default();
            assert_eq!((entry.complete, entry.incomplete), model.counts(swarm));
            assert_eq!(entry.downloaded, downloaded);
            for peer in 0..PEERS {
                let owner = self.swarms.owner(&swarm_id(swarm), &peer_id(peer));
                let expected = model.peers.get(&(swarm, peer)).map(|peer| peer.owner);
                assert_eq!(owner.map(|owner| owner.number), expected);
            }
        }
        let complete = model.peers.values().filter(|peer| peer.complete).count();
        let totals = Totals {
            swarms: model.founders.len(),
            complete,
            incomplete: model.peers.len() - complete,
        };
        assert_eq!(self.swarms.totals(), totals);
    }
}

fn run(steps: Vec<Step>, seed: u64) {
    let (mut real, mut model) = (Real::new(seed), Model::default());
    let mut now_ms = 0;
    for step in steps {
        match step {
            Step::Announce {
                by,
                peer: (swarm, peer),
                presence,
                offers,
                dead,
                known_only,
            } => {
                let request = Request {
                    info_hash: swarm_id(swarm),
                    peer_id: peer_id(peer),
                    connection: &real.connections[by],
                    presence: Presence {
                        complete: presence.0,
                        just_completed: presence.1,
                    },
                    receivers: offers,
                    elsewhere: None,
                    now_ms,
                    known_only,
                    dead: dead.map(|dead| &real.connections[dead]),
                };
                let mut chosen = Vec::new();
                let outcome = real.swarms.announce(&request, &mut real.rng, &mut chosen);
                let outcome = match outcome {
                    Outcome::Accepted {
                        complete,
                        incomplete,
                        joined,
                        changed,
                        ..
                    } => {
                        let entry = real.swarms.scrape(swarm_id(swarm));
                        assert_eq!((entry.complete, entry.incomplete), (complete, incomplete));
                        Expected::Accepted { joined, changed }
                    }
                    Outcome::Owned(owner) => Expected::Owned(owner.number),
                    Outcome::TooManySwarms(full) => Expected::TooManySwarms(full),
                    Outcome::TooManyOnConnection => Expected::TooManyOnConnection,
                };
                let expected =
                    model.announce(by, (swarm, peer), presence, dead, known_only, now_ms);
                assert_eq!(outcome, expected);
                let accepted = matches!(expected, Expected::Accepted { .. });
                // Seeders get the offers of seeders after all leechers, and nobody gets their own.
                let seeds = presence.0 || presence.1;
                let eligible = |(id, _): &(u8, ModelPeer)| accepted && *id != peer;
                let mut eligible: BTreeMap<u8, ModelPeer> =
                    model.swarm(swarm).filter(eligible).collect();
                assert_eq!(chosen.len(), offers.min(eligible.len()));
                for (number, (receiver, connection)) in chosen.into_iter().enumerate() {
                    let to = receiver.as_bytes()[0];
                    let receiver = eligible.remove(&to).expect("an eligible peer, chosen once");
                    assert_eq!(connection.number, receiver.owner);
                    if seeds && receiver.complete {
                        assert!(eligible.values().all(|other| other.complete));
                    }
                    let number = number as u8;
                    let offer = Offer {
                        swarm,
                        to,
                        from: peer,
                        number,
                    };
                    let offerer = Offerer {
                        connection: by as u64,
                        site: site(by),
                    };
                    real.solicited[receiver.owner].insert(offer.key(), offerer, now_ms);
                    model.offers.push((receiver.owner, offer, now_ms, by));
                    model.history.push((receiver.owner, offer));
                }
            }
            Step::Stop { by, peer } => {
                let (swarm, peer_id) = (swarm_id(peer.0), peer_id(peer.1));
                let left = real.swarms.leave(&swarm, &peer_id, &real.connections[by]);
                let owner = model.peers.get(&peer).map(|peer| peer.owner);
                if owner == Some(by) {
                    model.peers.remove(&peer);
                    model.forget_empty_swarms();
                }
                match left {
                    Ok(left) => {
                        assert!(owner.is_none_or(|owner| owner == by));
                        assert_eq!(left.role.is_some(), owner.is_some());
                        assert_eq!((left.complete, left.incomplete), model.counts(peer.0));
                    }
                    Err(other) => assert_eq!(Some(other.number), owner.filter(|&o| o != by)),
                }
            }
            Step::Answer { which, other } => {
                if model.history.is_empty() {
                    continue;
                }
                let (receiver, offer) = *which.get(&model.history);
                let by = other.unwrap_or(receiver);
                let taken = real.solicited[by].take(offer.key(), now_ms);
                assert_eq!(taken.map(|by| by as usize), model.answer(by, offer, now_ms));
                let waits = model.offers.iter().any(|&(receiver, ..)| receiver == by);
                assert_eq!(real.solicited[by].is_empty(), !waits);
            }
            Step::End(by) => {
                real.connections[by].ended.set(true);
                model.ended[by] = true;
            }
            Step::Expire { announce_ms } => {
                let oldest_ms = now_ms.saturating_sub(announce_ms);
                let mut visited = 0;
                let expired = real.swarms.expire(oldest_ms, |peers| visited += peers);
                assert_eq!(expired.peers.len(), model.expire(oldest_ms));
                assert_eq!(visited, model.peers.len());
            }
            Step::Wait(ms) => now_ms += ms,
        }
        real.compare(&model);
    }
}

proptest! {
    #[test]
    fn swarms_and_answers_follow_a_naive_model(
        steps in prop::collection::vec(step(), 1..200),
        seed: u64,
    ) {
        run(steps, seed);
    }
}
