//! Hosts and states in a simulated room.

mod counters;
mod tables;
mod updates;

use std::collections::BTreeMap;
use std::time::Duration;

use rand::RngExt;
use rand::seq::{IndexedRandom, SliceRandom};

use crate::peer::world::{SECOND, World};
use crate::peer::{Count, Output};

/// The latency of a link.
const LATENCY: Duration = Duration::from_millis(25);
const YEAR_MS: i64 = 365 * 24 * 3_600_000;

/// Clocks that are right, a little off, far off, in 1970 and beyond any date.
const SKEWS: [i64; 8] = [0, 0, 900, -60_000, YEAR_MS, -YEAR_MS, i64::MIN, i64::MAX];

/// A world with member lists, whose links stay as the test makes them.
fn room(seed: u64) -> World {
    let mut world = World::room(16, seed);
    world.latency = Some(LATENCY);
    world
}

impl World {
    /// A new peer, with links to these. Its tracker counts all that are alive.
    fn join(&mut self, skew_ms: i64, neighbors: &[usize]) -> usize {
        let at = self.add(skew_ms);
        self.count(at, self.alive().len() - 1);
        neighbors
            .iter()
            .for_each(|other| self.link_once(at, *other));
        at
    }

    /// A crashed peer starts again with its identity.
    fn rejoin(&mut self, at: usize, neighbor: usize) {
        self.restart(at, Duration::ZERO);
        self.count(at, self.alive().len() - 1);
        self.link(at, neighbor);
    }

    fn count(&mut self, at: usize, others: usize) {
        self.nodes[at].peer.set_count(Count {
            others: Some(others),
            is_complete: true,
            ..Count::default()
        });
    }

    fn link_once(&mut self, a: usize, b: usize) {
        if a != b && !(self.ends.values()).any(|ends| ends.contains(&a) && ends.contains(&b)) {
            self.link(a, b);
        }
    }

    fn alive(&self) -> Vec<usize> {
        let all = 0..self.nodes.len();
        all.filter(|at| self.nodes[*at].is_alive).collect()
    }

    fn open(&mut self, at: usize) {
        self.nodes[at].documents.lock().is_open = true;
        self.nodes[at].wake(self.now);
    }
}

/// Peers in a chain, which came in one after the other.
fn chain(skews: &[i64]) -> World {
    let mut world = room(1);
    for (at, skew_ms) in skews.iter().enumerate() {
        world.join(*skew_ms, at.checked_sub(1).as_slice());
        // One step brings the link up.
        world.run(5 * LATENCY);
        let members = world.nodes[at].peer.members();
        assert!(members.is_in(), "within a round trip and a half");
        assert_eq!(members.list().count(), at);
    }
    world.run(5 * SECOND);
    world
}

#[test]
fn a_newcomer_never_takes_over_and_the_host_passes_on_in_the_order_of_arrival() {
    let mut world = chain(&[YEAR_MS, 0, i64::MIN, i64::MAX, -YEAR_MS, 0]);
    for at in 0..5 {
        if at % 2 == 0 {
            world.leave(at);
            world.run(SECOND / 2);
        } else {
            world.crash(at);
            world.run(6 * SECOND);
        }
        let expected: Vec<_> = world.nodes[..at + 2].iter().map(|node| node.me).collect();
        assert!(
            world.nodes[at + 1..]
                .iter()
                .all(|node| node.hosts == expected)
        );
    }
}

#[test]
fn newcomers_that_meet_each_other_first_wait_for_the_room() {
    let mut world = chain(&[0, 0]);
    let first = world.join(-YEAR_MS, &[]);
    let second = world.join(-YEAR_MS, &[first]);
    world.run(5 * SECOND);
    assert!(!world.nodes[first].peer.members().is_in());
    world.link_once(second, 1);
    world.run(SECOND);
    assert!(
        world
            .nodes
            .iter()
            .all(|node| node.hosts == [world.nodes[0].me])
    );
}

#[test]
fn a_host_that_restarts_with_its_identity_is_a_newcomer() {
    for pause in [LATENCY, 10 * SECOND] {
        let mut world = chain(&[YEAR_MS, 0, 0]);
        world.crash(0);
        world.run(pause);
        world.rejoin(0, 2);
        world.run(SECOND);
        let host = world.nodes[1].me;
        assert_eq!(world.nodes[0].hosts, [host]);
        assert!(
            world
                .nodes
                .iter()
                .all(|node| node.hosts.last() == Some(&host))
        );
        assert!(
            world
                .nodes
                .iter()
                .all(|node| node.peer.members().list().count() == 2)
        );
    }
}

#[test]
fn a_newcomer_gets_a_full_state_once_and_then_nothing_is_sent() {
    let mut world = chain(&[0; 4]);
    // Members that load while it is being written get it with the answer and as a broadcast.
    world.open(0);
    world.run(5 * SECOND);
    let value = format!("\"{}\"", "x".repeat(1022));
    (0..1024).for_each(|key| world.set(0, &key.to_string(), &value));
    world.run(5 * SECOND);
    let new = world.join(0, &[0, 1, 2, 3]);
    while !world.is_current(new) {
        world.run(LATENCY);
    }
    assert_eq!(world.board(new), world.board(0));
    world.run(10 * SECOND);
    let received: Vec<_> = world.nodes.iter().map(|node| node.received).collect();
    assert!(
        received.iter().all(|bytes| *bytes < 1_100_000),
        "{received:?}"
    );
    world.costs.talk = 0;
    world.run(60 * SECOND);
    assert_eq!(world.costs.talk, 0);
}

#[test]
fn a_room_without_states_sends_nothing_for_them_until_one_is_opened() {
    let mut world = chain(&[0; 4]);
    assert!(world.nodes.iter().all(|node| node.received == 0));
    world.open(3);
    world.run(SECOND);
    assert!(world.is_current(3));
}

#[test]
fn a_member_whose_neighbours_all_came_later_floods_no_search_for_another_partner() {
    let mut world = chain(&[0, 0, 0]);
    world.set(0, "key", "1");
    world.link_once(0, 2);
    world.run(5 * SECOND);
    world.cut_where(|ends| ends.contains(&0) && ends.contains(&1));
    world.run(5 * SECOND);
    world.nodes[1].is_deaf = true;
    world.set(0, "key", "2");
    world.run(5 * SECOND);
    assert_eq!(world.board(1)["key"], "2");
    assert_eq!(world.costs.flooded, 0);
}

#[test]
fn a_write_after_seeing_another_wins_whatever_the_clocks_say() {
    let mut world = chain(&SKEWS);
    for (round, at) in [7, 6, 4, 0, 7, 5].into_iter().enumerate() {
        world.set(at, "key", &round.to_string());
        // A peer refuses the broadcasts of a wrong clock, so the write goes from neighbour to
        // neighbour.
        world.run(5 * SECOND);
        assert!((0..8).all(|at| world.board(at)["key"] == round.to_string()));
    }
}

/// Only neighbours accept the messages of such a member, so it cannot ask an earlier one.
#[test]
fn a_member_with_a_wrong_clock_loads_from_its_only_neighbour_which_came_later() {
    let mut world = chain(&[0, YEAR_MS, 0]);
    world.link_once(0, 2);
    world.run(5 * SECOND);
    world.cut_where(|ends| ends.contains(&0) && ends.contains(&1));
    world.run(10 * SECOND);
    world.open(1);
    world.set(0, "key", "1");
    // Its question to the earlier member takes ten seconds to fail.
    world.run(15 * SECOND);
    assert!(world.is_current(1));
    assert_eq!(world.board(1)["key"], "1");
}

/// Joins at once, crashes, goodbyes, restarts, partitions and writes, with wrong clocks and lost
/// messages.
fn storm(world: &mut World, expected: &mut BTreeMap<String, String>) {
    for round in 0..40 {
        let alive = world.alive();
        let at = *alive.choose(&mut world.rng).unwrap();
        match world.rng.random_range(0..10) {
            0 | 1 if alive.len() < 10 => {
                for _ in 0..world.rng.random_range(1..4) {
                    let others: Vec<_> = world.alive().sample(&mut world.rng, 2).copied().collect();
                    let skew_ms = *SKEWS.choose(&mut world.rng).unwrap();
                    let new = world.join(skew_ms, &[]);
                    // Its tracker may know nothing of the others.
                    if world.rng.random_bool(0.2) {
                        world.count(new, 0);
                    }
                    others.iter().for_each(|other| world.link_once(new, *other));
                }
            }
            2 if at != 0 => world.crash(at),
            3 if at != 0 => world.leave(at),
            4 if at != 0 => {
                world.crash(at);
                world.rejoin(at, 0);
            }
            5 => {
                let half: Vec<_> = alive.sample(&mut world.rng, alive.len() / 2).collect();
                world.cut_where(|[a, b]| half.contains(&&a) != half.contains(&&b));
            }
            6 => {
                let other = *alive.choose(&mut world.rng).unwrap();
                world.link_once(at, other);
            }
            _ => {
                let key = world.rng.random_range(0..4).to_string();
                let value = *["", "1", "2", "3"].choose(&mut world.rng).unwrap();
                world.set(at, &key, value);
            }
        }
        // The first peer survives, so its writes must. It deletes every other one, which the rest
        // may have got.
        world.set(0, &format!("own {round}"), "true");
        expected.insert(format!("own {round}"), "true".to_owned());
        if round % 2 == 1 {
            world.set(0, &format!("own {}", round - 1), "");
            expected.remove(&format!("own {}", round - 1));
        }
        let pause = *[LATENCY, 4 * LATENCY, SECOND, 7 * SECOND]
            .choose(&mut world.rng)
            .unwrap();
        world.run(pause);
    }
}

/// `ROOM_SEEDS` sets how many seeds run.
#[test]
fn every_storm_ends_with_one_host_and_equal_states() {
    let seeds = std::env::var("ROOM_SEEDS").map_or(20, |count| count.parse().unwrap());
    let fails = |seed: &u64| std::panic::catch_unwind(|| weather(*seed)).is_err();
    let failed: Vec<_> = (0..seeds).filter(fails).collect();
    assert_eq!(failed, [0; 0], "these seeds fail");
}

fn weather(seed: u64) {
    let (mut world, mut expected) = (room(seed), BTreeMap::new());
    world.join(0, &[]);
    world.loss = 0.2;
    world.relay_loss = Some(0.2);
    storm(&mut world, &mut expected);
    let mut alive = world.alive();
    alive.shuffle(&mut world.rng);
    alive
        .windows(2)
        .for_each(|pair| world.link_once(pair[0], pair[1]));
    world.run(30 * SECOND);
    world.loss = 0.0;
    world.relay_loss = None;
    for _ in 0..70 {
        // A peer that is left alone asks its tracker. It gets a count, and a turn, only then.
        let events = std::mem::take(&mut world.nodes[0].events);
        if (events.iter()).any(|event| matches!(event, Output::AskTrackers { .. })) {
            world.count(0, alive.len() - 1);
            world.nodes[0].wake(world.now);
        }
        world.run(SECOND);
    }

    let (host, board) = (world.nodes[0].hosts.last(), world.board(0));
    assert!(alive.iter().any(|at| Some(&world.nodes[*at].me) == host));
    for at in alive {
        assert_eq!(world.nodes[at].hosts.last(), host, "peer {at}");
        assert_eq!(world.board(at), board, "peer {at}");
        assert!(world.is_current(at), "peer {at}");
    }
    let own = board.into_iter().filter(|(key, _)| key.starts_with("own"));
    assert_eq!(own.collect::<BTreeMap<_, _>>(), expected);
}
