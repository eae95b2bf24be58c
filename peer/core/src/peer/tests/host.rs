//! Tests of the host's handover. The host issues consecutive numbers, and no number may be issued
//! twice.

use std::time::Duration;

use easypeers_proto::PeerId;
use easypeers_proto::wire::item::{Item, ItemKind};

use super::room::Room;
use super::takeover::until;
use crate::peer::world::{SECOND, STEP, Tracker, World};
use crate::peer::{Answer, Call, Count, Failure, Output};

/// The number that the host has answered with.
#[track_caller]
pub(super) fn number(room: &Room, at: usize, call: Call) -> u64 {
    let Some(Ok(Answer::Response(_, item))) = room.world.answer(at, call) else {
        panic!("{:?}", room.world.answer(at, call));
    };
    let item = Item::decode_all(item).next().unwrap().unwrap();
    assert_eq!(item.kind, ItemKind::Response);
    item.number
}

#[test]
#[ignore = "slow"]
fn no_number_is_given_twice_while_the_hosts_keep_resigning() {
    for (seed, members) in [2, 3, 4, 4, 5, 5].into_iter().enumerate() {
        let mut tracker = Tracker::default();
        tracker.is_sparse = seed % 2 == 1;
        let mut room = Room::with(seed as u64, members, false, seed == 4, tracker);
        room.is_counting = false;
        let (mut calls, mut resignations) = (Vec::new(), Vec::new());
        while resignations.len() < 40 {
            for at in 0..members {
                calls.push((at, room.ask(at)));
                if room.world.nodes[at].peer.takes_host_requests() && calls.len() % 7 == 0 {
                    resignations.push((at, room.resign(at)));
                }
            }
            room.run(2 * STEP);
        }
        room.run(5 * SECOND);
        let mut numbers: Vec<_> =
            (calls.iter().map(|call| number(&room, call.0, call.1))).collect();
        numbers.sort_unstable();
        assert!(numbers.into_iter().eq(1..=calls.len() as u64));
        for (at, call) in resignations {
            assert_eq!(room.world.answer(at, call), Some(&Ok(Answer::Flushed)));
        }
    }
}

#[test]
fn a_handler_that_never_returns_delays_a_resignation_by_two_seconds() {
    let mut room = Room::new(1, 2, false);
    let [host, guest] = room.line()[..] else {
        unreachable!()
    };
    let stuck = room.ask(guest);
    room.until(|room| !room.members[host].running.is_empty());
    room.members[host].running.clear();
    let (first, second) = (room.resign(host), room.resign(host));
    assert_eq!(
        room.world.answer(host, second),
        Some(&Err(Failure::NotHost))
    );
    let waiting = room.ask(guest);
    let time = room.until(|room| room.world.is_host(guest));
    assert!((2 * SECOND..3 * SECOND).contains(&time), "{time:?}");
    assert_eq!(room.world.answer(host, first), Some(&Ok(Answer::Flushed)));
    room.run(10 * SECOND);
    assert!(number(&room, guest, waiting) > 0);
    assert_eq!(
        room.world.answer(guest, stuck),
        Some(&Err(Failure::Timeout))
    );
    assert_eq!(room.at_risk, 0);
}

#[test]
fn a_resignation_ends_although_the_successor_has_crashed() {
    let mut room = Room::new(1, 3, false);
    let line = room.line();
    room.run(SECOND);
    room.crash(line[1]);
    let call = room.resign(line[0]);
    room.until(|room| room.world.answer(line[0], call).is_some());
    assert!(room.until(|room| room.world.is_host(line[2])) < SECOND);
    assert_eq!(room.at_risk, 0);
}

#[test]
fn a_host_that_is_left_alone_while_it_resigns_stays_the_host() {
    let mut room = Room::new(1, 2, false);
    let [host, guest] = room.line()[..] else {
        unreachable!()
    };
    room.ask(host);
    room.run(STEP);
    room.members[host].running.clear();
    let call = room.resign(host);
    room.close(guest);
    assert_eq!(room.world.answer(host, call), Some(&Err(Failure::Alone)));
    let call = room.ask(host);
    room.run(SECOND);
    assert!(number(&room, host, call) > 0);
}

#[test]
fn a_successor_has_the_writes_that_it_missed_when_it_hears_that_the_host_has_left() {
    let mut room = Room::new(1, 3, false);
    let line = room.line();
    room.world.nodes[line[1]].is_deaf = true;
    room.run(3 * SECOND);
    let (count, old): (_, PeerId) = (room.count(line[0]), room.world.nodes[line[0]].me);
    assert!(room.count(line[1]) < count);
    room.world.leave(line[0]);
    let has_heard = |event: &Output| matches!(event, Output::Unlisted(address) if *address == old);
    while !room.world.nodes[line[1]].events.iter().any(has_heard) {
        // The leave waits for the old host's broadcasts, but the room does not wait for its host.
        assert!(!room.world.is_host(line[1]) || room.count(line[1]) == count);
        room.world.run(Duration::from_millis(1));
    }
    assert!(room.world.is_host(line[1]));
    assert_eq!(room.count(line[1]), count);
}

#[test]
fn a_neighbour_that_has_just_fallen_asleep_does_not_keep_the_successor_from_asking_the_others() {
    for sleeper in [2, 3] {
        let mut room = Room::new(1, 4, false);
        let line = room.line();
        room.world.nodes[line[1]].is_deaf = true;
        room.run(3 * SECOND);
        let count = room.count(line[0]);
        room.suspend(line[sleeper]);
        room.world.leave(line[0]);
        room.is_counting = false;
        room.until(|room| room.world.is_host(line[1]));
        assert_eq!(room.count(line[1]), count);
    }
}

#[test]
fn a_host_goes_on_serving_while_its_successor_is_asleep() {
    for members in [3, 5] {
        let mut room = Room::new(1, members, false);
        let line = room.line();
        room.world.sleep(line[1]);
        let call = room.resign(line[0]);
        let request = room.ask(line[2]);
        room.until(|room| room.world.answer(line[0], call).is_some() || room.hosts() == 0);
        assert!(number(&room, line[2], request) > 0);
        assert!(room.until(|room| room.world.is_host(line[2])) < SECOND);
        assert_eq!(room.world.answer(line[0], call), Some(&Ok(Answer::Flushed)));
    }
}

#[test]
fn the_only_successor_takes_over_although_it_resynchronises_when_it_wakes() {
    let mut room = Room::new(1, 2, false);
    room.is_counting = false;
    room.run(2 * SECOND);
    let line = room.line();
    room.world.sleep(line[1]);
    let call = room.resign(line[0]);
    room.run(5 * SECOND + 4 * STEP);
    room.world.wake(line[1], Duration::ZERO);
    room.until(|room| room.world.answer(line[0], call).is_some());
    assert_eq!(room.world.answer(line[0], call), Some(&Ok(Answer::Flushed)));
    assert!(room.until(|room| room.world.is_host(line[1])) < SECOND);
}

#[test]
fn a_successor_that_wakes_from_a_short_sleep_takes_over() {
    for sleep in [SECOND, 2 * SECOND - STEP, 2 * SECOND + STEP, 3 * SECOND] {
        let mut room = Room::new(1, 3, false);
        let line = room.line();
        room.world.sleep(line[1]);
        room.resign(line[0]);
        room.run(sleep);
        room.world.wake(line[1], Duration::ZERO);
        assert!(room.until(|room| room.world.is_host(line[1])) < SECOND);
        assert_eq!(room.at_risk, 0);
    }
}

/// The members use no state, whose comparison would keep each from becoming the host at once.
#[test]
fn of_newcomers_that_enter_a_new_room_together_one_is_the_host_at_once() {
    // A counted member that never shows up makes all of them enter when the same timer ends.
    let rooms = [(2, 0), (3, 0), (2, 1), (3, 1)];
    for (seed, (members, missing)) in (0..16).zip(rooms.into_iter().cycle()) {
        let mut world = World::room(8, seed);
        for _ in 0..members {
            world.add(0);
        }
        for at in 0..members {
            let count = Count {
                others: Some(members - 1 + missing),
                is_complete: true,
                ..Count::default()
            };
            world.nodes[at].peer.set_count(count);
            for other in 0..at {
                world.link(at, other);
            }
        }
        let took = until(&mut world, |world| {
            (0..members).all(|at| world.host(at).is_some())
        });
        world.run(5 * SECOND);
        let host = world.nodes[0].hosts[0];
        assert!(
            world.nodes.iter().all(|node| node.hosts == [host]),
            "seed {seed}"
        );
        assert!(took < SECOND + 10 * SECOND * missing as u32, "{took:?}");
    }
}
