//! Members of a room write, sleep for seconds or hours, crash, close, change swarm and lose their links, while the tracker restarts,
//! is restored and fills up. `LIFE_SEEDS=300..4000` chooses the seeds.

mod store;
mod world;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use easypeers_proto::crypto::kept::unbundle;
use rand::RngExt;
use rand::seq::{IndexedRandom, SliceRandom};

use crate::state::Tables;
use crate::time::Mono;
use world::{SECOND, STEP, World, keys};

/// A world whose members run an application: the first fills an empty board, and the host counts.
struct Room {
    world: World,
    has_loaded: BTreeSet<usize>,
    fills: usize,
    is_counting: bool,
    /// Until then most members were asleep, and the others may have counted on from different values.
    morning: Mono,
    /// Since when each member has been with most others, and the count that it has seen.
    seen: BTreeMap<usize, (Mono, u64)>,
    /// Keys that a member has written, and those that have to be in the store.
    written: Vec<(usize, String)>,
    saved: BTreeSet<String>,
}

impl Room {
    fn new(seed: u64, members: usize, keep: bool) -> Self {
        println!("seed {seed}");
        let mut room = Self {
            world: World::new(seed),
            has_loaded: BTreeSet::new(),
            fills: 0,
            is_counting: false,
            morning: Mono::ZERO,
            seen: BTreeMap::new(),
            written: Vec::new(),
            saved: BTreeSet::new(),
        };
        for _ in 0..members {
            room.world.add(keep);
            let pause = STEP * room.world.rng.random_range(0..8);
            room.run(pause);
        }
        room.run(5 * SECOND);
        assert_eq!((room.fills, room.has_loaded.len()), (1, members));
        room.is_counting = true;
        room
    }

    fn count(&self, at: usize) -> u64 {
        let count = self.world.nodes[at]
            .documents
            .lock()
            .tables
            .get("board", "count");
        count.map_or(0, |it| it.parse().unwrap())
    }

    fn run(&mut self, time: Duration) {
        let end = self.world.now + time;
        while self.world.now < end {
            // An application's timer may fire before its peer has noticed a sleep.
            self.world.awake().into_iter().for_each(|at| self.act(at));
            self.world.step();
        }
    }

    fn act(&mut self, at: usize) {
        let (world, node) = (&self.world, &self.world.nodes[at]);
        if node.swarm != 0 {
            return;
        }
        let is_loaded = node.documents.lock().is_loaded("board");
        if is_loaded && self.has_loaded.insert(at) && world.board(at).is_empty() {
            world.set(at, &format!("0 template {at}"), "1");
            self.fills += 1;
        }
        let count = self.count(at);
        if self.is_counting && world.is_host(at) && world.now.subsec_millis().is_multiple_of(500) {
            world.set(at, "count", &(count + 1).to_string());
        }
        let all = (world.nodes.iter()).filter(|it| it.is_alive && it.swarm == 0);
        let is_with_most = 2 * world.links_of(at) >= all.count().max(3);
        if is_with_most && world.now > self.morning && node.is_online && world.is_current(at) {
            let (since, before) = self.seen.entry(at).or_insert((world.now, count));
            let (now, before) = (world.now, std::mem::replace(before, count));
            assert!(
                before <= count,
                "{now:?}: {at} saw {before}, then {count}, with most others for {:?}",
                now - *since
            );
        } else {
            self.seen.remove(&at);
        }
        if (node.documents.lock().keeper(0)).is_some_and(|it| it.is_saved()) {
            let own = self.written.extract_if(.., |(author, _)| *author == at);
            self.saved.extend(own.map(|(_, key)| key));
        }
    }

    fn stored(&self) -> BTreeSet<String> {
        let (mut tables, keys) = (Tables::new(|_| true), keys());
        for record in (self.world.store.records.iter()).flat_map(|(_, it)| unbundle(it)) {
            (tables.merge("board", &keys.open(record).unwrap(), 0)).unwrap();
        }
        (tables.changes("board", 0).into_iter().map(|it| it.key)).collect()
    }

    fn write(&mut self, at: usize) {
        let swarm = self.world.nodes[at].swarm;
        let key = format!("{swarm} {at} {}", self.world.now.as_millis());
        self.world.set(at, &key, "1");
        self.written.extend((swarm == 0).then_some((at, key)));
    }

    fn sleep(&mut self, at: usize, time: Duration, is_suspended: bool) {
        self.world.nodes[at].is_asleep = true;
        self.seen.remove(&at);
        if is_suspended {
            self.world.cut(at, false);
        }
        self.run(time);
        (self.world).wake(at, if is_suspended { time } else { Duration::ZERO });
    }

    /// One falls asleep before the others. Hours later, they wake one by one.
    fn night(&mut self, first: usize, time: Duration) {
        let mut all = self.world.awake();
        self.world.nodes[first].is_asleep = true;
        self.world.cut(first, false);
        self.run(time);
        for &at in &all {
            self.world.nodes[at].is_asleep = true;
            self.world.cut(at, false);
        }
        self.seen.clear();
        self.morning = Mono::MAX;
        let night = 3600 * SECOND * self.world.rng.random_range(1..12);
        self.world.now += night;
        all.shuffle(&mut self.world.rng);
        for &at in &all {
            let is_suspended = self.world.rng.random();
            (self.world).wake(at, if is_suspended { night } else { Duration::ZERO });
            self.write(at);
            if self.world.awake().len() == all.len() {
                self.morning = self.world.now + 3 * SECOND;
            }
            let pause = SECOND * *[0, 0, 1, 3, 15].choose(&mut self.world.rng).unwrap();
            self.run(pause);
        }
    }

    fn crash(&mut self, at: usize) {
        self.world.cut(at, false);
        self.world.nodes[at].is_alive = false;
    }

    fn go_offline(&mut self, at: usize, time: Duration, is_noticed: bool) {
        self.world.cut(at, is_noticed);
        self.world.nodes[at].is_online = false;
        self.run(time);
        self.world.nodes[at].is_online = true;
    }

    /// The members in the order in which they become the host.
    fn line(&self) -> Vec<usize> {
        let mut awake = self.world.awake();
        awake.sort_by_key(|at| self.world.nodes[*at].peer.members().rank());
        awake
    }

    fn hosts(&self) -> usize {
        let awake = self.world.awake().into_iter();
        awake.filter(|at| self.world.is_host(*at)).count()
    }

    fn close(&mut self, at: usize) {
        let seen = self.world.board(at);
        let documents = self.world.nodes[at].documents.clone();
        let begun = documents.lock().keeper(0).map(|it| {
            it.attempt(true);
            it.progress.begun
        });
        while (documents.lock().keeper(0)).is_some_and(|it| Some(it.progress.ended) <= begun) {
            self.run(STEP);
        }
        let is_clean = (documents.lock().keeper(0)).is_some_and(|it| it.progress.trouble.is_none());
        if is_clean && self.world.nodes[at].swarm == 0 {
            self.saved.extend(seen.into_keys());
        }
        self.world.leave(at);
        self.world.nodes[at].is_alive = false;
    }

    fn mishap(&mut self) {
        let (awake, rng) = (self.world.awake(), &mut self.world.rng);
        let (at, coin) = (*awake.choose(rng).unwrap(), rng.random_bool(0.5));
        let time = SECOND * *[1, 3, 7, 15, 30].choose(rng).unwrap();
        let kind = rng.random_range(0..10);
        println!(
            "{:?}: mishap {kind} for {at} of {awake:?}, {coin}, {time:?}",
            self.world.now
        );
        self.write(at);
        match kind {
            0 | 1 => self.sleep(at, time, coin),
            2 if awake.len() > 1 => self.crash(at),
            3 if awake.len() > 1 => self.close(at),
            4 => self.go_offline(at, time, coin),
            5 => {
                for key in ["moved", "back"] {
                    self.world.change_swarm(at, key);
                    self.seen.remove(&at);
                    self.run(time / 2);
                }
            }
            6 => {
                let (backup, kept) = (self.world.store.records.clone(), self.stored());
                self.run(3 * SECOND);
                self.world.tracker_started = None;
                self.run(time);
                if coin {
                    self.world.store.records = backup;
                    self.saved.retain(|key| kept.contains(key));
                }
                self.world.tracker_started = Some(self.world.now);
            }
            7 => {
                self.world.store.is_full = true;
                self.run(time);
                self.world.store.is_full = false;
            }
            9 => self.night(at, time),
            _ if awake.len() < 6 => drop(self.world.add(coin)),
            _ => {}
        }
        self.write(*self.world.awake().first().unwrap());
        let pause = SECOND * self.world.rng.random_range(0..16);
        self.run(pause);
    }
}

#[test]
fn nothing_saved_is_lost_no_count_goes_back_and_all_agree() {
    let seeds = std::env::var("LIFE_SEEDS").unwrap_or_else(|_| "0..300".into());
    let (first, end) = seeds.split_once("..").unwrap();
    let seeds = first.parse().unwrap()..end.parse().unwrap();
    let fails = |seed: &u64| std::panic::catch_unwind(|| live(*seed)).is_err();
    assert_eq!(
        seeds.filter(fails).collect::<Vec<_>>(),
        [0; 0],
        "these seeds fail"
    );
}

/// Two hosts count on from the same value, or a crashed host is handed back and forth.
#[test]
fn rare_seeds_with_a_change_of_host_pass() {
    for seed in [
        1811, 4596, 5793, 7787, 9043, 10_047, 13_754, 16_558, 19_354, 22_991, 27_259, 30_484,
        37_956,
    ] {
        live(seed);
    }
}

fn live(seed: u64) {
    let mut room = Room::new(seed, 1 + seed as usize % 5, !seed.is_multiple_of(7));
    (0..6).for_each(|_| room.mishap());
    room.is_counting = false;
    room.run(60 * SECOND);
    let (world, awake, stored) = (&room.world, room.world.awake(), room.stored());
    let board = world.board(awake[0]);
    assert!(
        room.saved.is_subset(&stored),
        "{:?}",
        room.saved.difference(&stored)
    );
    let is_from_home = |key: &String| !key.starts_with('1');
    assert!(board.keys().chain(&stored).all(is_from_home), "{board:?}");
    assert_eq!(room.hosts(), 1);
    for at in awake {
        let node = &world.nodes[at];
        assert!(
            node.documents.lock().is_loaded("board") && world.is_current(at),
            "{at}"
        );
        assert_eq!(world.board(at), board, "{at}");
        assert!(
            !node.keeps || board.keys().all(|key| stored.contains(key)),
            "{at}"
        );
    }
}

#[test]
fn a_host_that_has_slept_returns_as_a_newcomer_within_two_seconds() {
    for is_suspended in [false, true] {
        let mut room = Room::new(1, 4, true);
        let host = room.line()[0];
        room.sleep(host, 30 * SECOND, is_suspended);
        assert!(!room.world.is_host(host) && !room.world.is_current(host));
        room.run(2 * SECOND);
        assert!(!room.world.is_host(host) && room.world.is_current(host));
        assert!(room.count(host) > 20);
    }
}

#[test]
fn a_host_that_returns_does_not_undo_the_first_write_of_its_successor() {
    let mut room = Room::new(6, 4, false);
    room.is_counting = false;
    let line = room.line();
    room.world.cut(line[0], false);
    room.world.nodes[line[0]].is_online = false;
    room.world.set(line[0], "turn", "1");
    while !room.world.is_host(line[1]) {
        room.run(STEP);
    }
    room.world.set(line[1], "turn", "2");
    room.run(30 * SECOND);
    room.world.nodes[line[0]].is_online = true;
    room.run(10 * SECOND);
    for at in line {
        assert_eq!(room.world.board(at)["turn"], "2");
    }
}

#[test]
fn a_member_that_wakes_alone_reads_what_another_has_saved_meanwhile() {
    let mut room = Room::new(2, 2, true);
    room.world.nodes[0].is_asleep = true;
    room.world.cut(0, false);
    room.world.set(1, "item", "1");
    room.close(1);
    room.world.now += 3 * 3600 * SECOND;
    room.world.wake(0, Duration::ZERO);
    assert!(!room.world.is_current(0));
    room.run(2 * SECOND);
    assert!(room.world.is_current(0) && room.world.is_host(0));
    assert!(room.world.board(0).contains_key("item"));
}

#[test]
fn a_newcomer_whose_only_companion_sleeps_is_loaded_within_fifteen_seconds() {
    for (keep, time) in [(false, 15 * SECOND), (true, 3 * SECOND)] {
        let mut room = Room::new(3, 1, keep);
        room.world.nodes[0].is_asleep = true;
        let new = room.world.add(keep);
        room.run(time);
        assert!(room.has_loaded.contains(&new));
    }
}

#[test]
fn a_member_whose_last_link_is_to_a_crashed_one_does_not_set_the_count_back() {
    for seed in 0..10 {
        let mut room = Room::new(seed, 4, false);
        let line = room.line();
        room.crash(line[3]);
        room.go_offline(line[2], 7 * SECOND, true);
        room.run(20 * SECOND);
        assert_eq!(room.hosts(), 1);
    }
}

#[test]
fn a_crashed_member_that_only_newcomers_know_does_not_stay_the_host() {
    let mut room = Room::new(4, 2, false);
    let line = room.line();
    room.crash(line[1]);
    room.world.add(false);
    room.world.add(false);
    room.run(2 * SECOND);
    room.close(line[0]);
    room.run(20 * SECOND);
    assert_eq!(room.hosts(), 1);
}

#[test]
fn two_members_give_up_a_dead_link_although_their_timers_were_late() {
    let mut room = Room::new(5, 2, false);
    for (at, seconds) in [(0, 7), (1, 15)] {
        room.sleep(at, seconds * SECOND, false);
        room.run(2 * SECOND);
    }
    room.sleep(1, SECOND, true);
    room.run(20 * SECOND);
    assert_eq!(room.hosts(), 1);
    assert!(room.world.is_current(0) && room.world.is_current(1));
}
