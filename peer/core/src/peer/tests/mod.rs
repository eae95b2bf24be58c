//! Random and scripted tests of whole rooms.
//!
//! Members write, ask the host, resign, sleep for seconds or hours, crash, close, change swarm and
//! lose their links, while the tracker is slow, miscounts, restarts, is restored and fills up.
//! `LIFE_SEEDS=300..4000` chooses the seeds, and `PASS_SEEDS` those of rooms with passes.
//!
//! - `room` has the application and its invariants, and `tally` and `successor` add two more.
//! - `parts` detects the one case in which a stale host is tolerated, or *excused*.
//! - `mishaps` injects the faults.
//! - The scripted tests cover changes of the host (`host`, `takeover`, `blocking`, `options`),
//!   partitions that heal (`healing`, `sparse`), members with old data (`stale`), large and
//!   overloaded rooms (`crowds`), authentication (`passes`), the room's time (`time`) and the last
//!   messages before a close (`leaving`).

mod blocking;
mod crowds;
mod healing;
mod host;
mod leaving;
mod mishaps;
mod options;
mod parts;
mod passes;
mod room;
mod sparse;
mod stale;
mod successor;
mod takeover;
mod tally;
mod time;

use std::ops::Range;
use std::time::Duration;

use self::room::Room;
use super::world::{SECOND, STEP, Tracker};

/// The share of the seeds in which a host may lag behind because two parts of a room have just met.
const MAX_EXCUSED_PERCENT: usize = 9;

#[test]
#[ignore = "slow"]
fn nothing_saved_is_lost_no_count_goes_back_and_all_agree() {
    try_seeds("LIFE_SEEDS", "0..300", false);
}

#[test]
#[ignore = "slow"]
fn the_same_holds_while_passes_expire_and_users_are_removed() {
    try_seeds("PASS_SEEDS", "0..100", true);
}

fn try_seeds(variable: &str, default: &str, has_passes: bool) {
    let seeds = std::env::var(variable).unwrap_or_else(|_| default.into());
    let is_default = seeds == default;
    let (first, end) = seeds.split_once("..").unwrap();
    let seeds: Range<u64> = first.parse().unwrap()..end.parse().unwrap();
    assert!(!seeds.is_empty(), "{variable} names no seed");
    // A short run shares the machine with other tests.
    let threads = match seeds.end - seeds.start {
        0..1000 => 1,
        _ => std::thread::available_parallelism().unwrap().get(),
    };
    let results: Vec<_> = std::thread::scope(|scope| {
        let run = |first| {
            let seeds = seeds.clone().skip(first).step_by(threads);
            let results = seeds.map(|seed| {
                (
                    seed,
                    std::panic::catch_unwind(|| live(seed, has_passes)).ok(),
                )
            });
            scope.spawn(|| results.collect::<Vec<_>>())
        };
        let threads: Vec<_> = (0..threads).map(run).collect();
        threads
            .into_iter()
            .flat_map(|thread| thread.join().unwrap())
            .collect()
    });
    let seeds_with = |result| -> Vec<u64> {
        let found = results.iter().filter(|outcome| outcome.1 == result);
        found.map(|outcome| outcome.0).collect()
    };
    let excused = seeds_with(Some(true)).len();
    println!("{excused} of {} seeds are excused", results.len());
    assert_eq!(seeds_with(None), [0; 0], "these seeds fail");
    // Other short runs can exceed the share by chance, as the replay of a single excused seed
    // would.
    if is_default || results.len() >= 1000 {
        assert!(100 * excused <= results.len() * MAX_EXCUSED_PERCENT);
    }
}

/// Runs one random scenario. The seed also chooses the size of the room, `keep`, keys, the shape of
/// the mesh and the speed of the network. Returns whether a stale host was excused because two
/// parts of the room had just met.
fn live(seed: u64, has_passes: bool) -> bool {
    let mut tracker = Tracker::default();
    tracker.is_sparse = seed.is_multiple_of(4);
    let (keeps, has_key) = (!seed.is_multiple_of(7), seed.is_multiple_of(11));
    let mut room = match (has_passes, 1 + seed as usize % 5) {
        (true, members) => Room::with_passes(seed, members, keeps, 40 * SECOND, tracker),
        (false, members) => Room::with(seed, members, keeps, has_key, tracker),
    };
    let tracker = room.tracker();
    tracker.wrong_counts = 0.3;
    tracker.gives_hints = seed % 13 < 8;
    // Without the WebSocket fallback, real members have been counted but unlinked for 18 seconds.
    let delays = [tracker.link_delay, 5 * SECOND, 20 * SECOND];
    tracker.link_delay = delays[seed as usize % 3];
    tracker.count_delay = delays[seed as usize / 3 % 3];
    (0..6).for_each(|_| room.mishap());
    room.is_counting = false;
    // Links may take a while to return. After that, the store is checked for the writes of others
    // within 30 s.
    let relink_time = room.tracker().count_delay * 2 + room.tracker().link_delay;
    // A removed user asks for a pass only every 30 s.
    room.run(SECOND * if has_passes { 90 } else { 60 } + relink_time);

    let (world, mut writers, stored) = (&room.world, room.world.awake(), room.stored());
    let viewers: Vec<_> = (writers.extract_if(.., |at| room.members[*at].is_viewer)).collect();
    let board = world.board(writers[0]);
    assert!(
        room.saved.is_subset(&stored),
        "{:?}",
        room.saved.difference(&stored)
    );
    let is_from_home = |key: &String| !key.starts_with('1');
    assert!(board.keys().chain(&stored).all(is_from_home), "{board:?}");
    assert_eq!(room.hosts(), 1);
    for &at in writers.iter().chain(&viewers) {
        let is_loaded = world.nodes[at].documents.lock().is_loaded("board");
        assert!(is_loaded && world.is_current(at), "{at} is not current");
        assert_eq!(world.host(at), world.host(writers[0]), "the host of {at}");
    }
    for at in writers {
        assert_eq!(world.board(at), board, "{at}");
        let is_stored = board.keys().all(|key| stored.contains(key));
        assert!(is_stored || !room.members[at].keeps, "{at} has not saved");
    }
    // A viewer passes nothing on, so it may have more: the last writes of a writer that has
    // crashed.
    for at in viewers {
        let seen = world.board(at);
        assert!(
            board.keys().all(|key| seen.contains_key(key)),
            "viewer {at}"
        );
    }
    room.is_excused
}

#[test]
fn a_guest_that_changes_networks_goes_on_from_the_score_of_the_host() {
    for seed in 0..10 {
        let mut room = Room::new(seed, 2, false);
        let [host, guest] = room.line()[..] else {
            unreachable!()
        };
        room.is_counting = false;
        room.world.set(host, "score", "1");
        room.run(SECOND);
        room.tracker().link_delay = 10 * SECOND;
        room.go_offline(guest, 15 * SECOND, (true, true));
        room.world.set(host, "score", "100");
        room.until(|room| room.world.is_current(guest));
        let score: u64 = room.world.get(guest, "score").unwrap().parse().unwrap();
        room.world.set(guest, "score", &(score + 1).to_string());
        room.run(15 * SECOND);
        for at in [host, guest] {
            assert_eq!(room.world.board(at)["score"], "101");
        }
    }
}

#[test]
fn a_host_that_wakes_in_a_room_of_two_does_not_believe_a_count_of_zero() {
    for seed in 0..10 {
        let mut room = Room::new(seed, 2, false);
        let [sleeper, guest] = room.line()[..] else {
            unreachable!()
        };
        room.tracker().link_delay = 5 * SECOND;
        room.sleep(sleeper, 30 * SECOND, false);
        room.tracker().wrong_counts = 1.0;
        let count = room.count(guest);
        room.run(15 * SECOND);
        assert!(room.world.is_host(guest) && room.count(sleeper) > count);
        assert_eq!(room.at_risk, 0);
    }
}

#[test]
fn time_offline_does_not_count_even_if_the_member_has_not_noticed_it() {
    let mut room = Room::new(1, 2, false);
    let [host, guest] = room.line()[..] else {
        unreachable!()
    };
    room.world.sleep(host);
    room.world.isolate(guest, true, true);
    room.run(4 * SECOND);
    room.tracker().count_delay = 20 * SECOND;
    room.go_offline(guest, 30 * SECOND, (true, true));
    assert!(!room.world.is_current(guest));
    assert!(room.until(|room| room.world.is_current(guest)) >= 12 * SECOND);
}

/// The guest's own short outage has killed the link, but it notices that only when it is back at
/// the tracker.
#[test]
fn a_guest_goes_on_five_seconds_after_it_has_noticed_that_its_sleeping_host_is_out_of_reach() {
    let mut room = Room::new(1, 2, false);
    let [host, guest] = room.line()[..] else {
        unreachable!()
    };
    room.go_offline(guest, 3 * SECOND, (false, false));
    room.world.sleep(host);
    room.until(|room| room.world.degree(guest) == 0);
    let took = room.until(|room| room.world.is_host(guest));
    assert!(
        (5 * SECOND..6 * SECOND).contains(&(took + STEP)),
        "{took:?}"
    );
}

/// The tracker has brought an offer, which the peer overlooks, as a fault in it might make it do.
#[test]
#[should_panic = "went on alone"]
fn a_room_that_has_made_an_offer_is_no_excuse_for_going_on_alone_after_five_seconds() {
    let mut room = Room::new(1, 2, false);
    let [host, guest] = room.line()[..] else {
        unreachable!()
    };
    room.go_offline(guest, 3 * SECOND, (false, false));
    room.world.sleep(host);
    room.until(|room| room.world.degree(guest) == 0);
    room.run(SECOND);
    room.world.nodes[guest].client.introduced_at = Some(room.world.now);
    room.run(5 * SECOND);
}

#[test]
fn a_newcomer_whose_link_breaks_at_once_waits_five_seconds_for_a_host_that_has_not_noticed() {
    let mut room = Room::new(1, 1, false);
    let newcomer = room.add(false);
    room.until(|room| room.world.is_current(newcomer));
    room.world.isolate(newcomer, true, false);
    let took = room.until(|room| room.world.is_host(newcomer));
    assert!(
        (5 * SECOND..6 * SECOND).contains(&(took + STEP)),
        "{took:?}"
    );
    room.run(10 * SECOND);
    assert_eq!(room.hosts(), 1);
}

#[test]
fn the_later_write_wins_although_a_lone_host_made_it_offline() {
    let mut room = Room::new(1, 1, true);
    room.is_counting = false;
    room.world.nodes[0].is_online = false;
    room.run(SECOND);
    let other = room.add(true);
    room.until(|room| room.world.is_current(other));
    room.world.set(other, "title", "1");
    room.close(other);
    room.run(15 * SECOND);
    room.world.set(0, "title", "2");
    room.world.nodes[0].is_online = true;
    room.run(20 * SECOND);
    assert_eq!(room.world.board(0)["title"], "2");

    // The application asks its user with `prompt()`, which stops the peer too.
    let other = room.add(true);
    room.until(|room| room.world.is_current(other));
    room.world.sleep(0);
    room.world.set(other, "title", "3");
    room.run(8 * SECOND);
    room.world.wake(0, Duration::ZERO);
    room.world.set(0, "title", "4");
    room.run(20 * SECOND);
    assert_eq!(room.world.board(other)["title"], "4");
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
    room.world.isolate(line[0], false, false);
    room.world.nodes[line[0]].is_online = false;
    room.world.set(line[0], "turn", "1");
    room.until(|room| room.world.is_host(line[1]));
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
    room.suspend(0);
    room.world.set(1, "item", "1");
    room.close(1);
    room.world.run(3 * 3600 * SECOND);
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
        room.world.sleep(0);
        let new = room.add(keep);
        room.run(time);
        assert!(room.members[new].has_loaded);
    }
}

#[test]
fn a_member_whose_last_link_is_to_a_crashed_one_does_not_set_the_count_back() {
    for seed in 0..10 {
        let mut room = Room::new(seed, 4, false);
        let line = room.line();
        room.crash(line[3]);
        room.go_offline(line[2], 7 * SECOND, (true, true));
        room.run(20 * SECOND);
        assert_eq!((room.hosts(), room.at_risk), (1, 0));
    }
}

#[test]
fn members_that_find_each_other_again_during_a_roll_call_stay_listed() {
    let mut room = Room::with(1, 1, false, false, Tracker::default());
    room.tracker().started = None;
    let [a, b, c] = [(); 3].map(|()| room.add(false));
    for at in [a, b, c] {
        room.world.link(0, at);
    }
    room.run(30 * SECOND);
    // The goodbye of the centre starts a roll call at each of the others, which has no link to pass
    // it on.
    room.world.leave(0);
    room.run(SECOND / 2);
    room.world.link(a, b);
    room.world.link(b, c);
    for _ in 0..30 {
        room.run(SECOND);
        assert_eq!(room.world.nodes[a].peer.members().list().count(), 2);
    }
}

#[test]
fn a_crashed_member_that_only_newcomers_know_does_not_stay_the_host() {
    let mut room = Room::new(4, 2, false);
    let line = room.line();
    room.crash(line[1]);
    room.add(false);
    room.add(false);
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
