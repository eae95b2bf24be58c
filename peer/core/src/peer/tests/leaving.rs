//! Tests that a flush or close succeeds only if a member that stays has the message, or if nobody
//! stays.

use std::time::Duration;

use easypeers_proto::crypto::envelope::Content;

use crate::peer::world::{SECOND, STEP, Tracker, World};
use crate::peer::{Answer, Call, Failure, Peer};
use crate::time::Now;

fn run(world: &mut World, time: Duration) {
    let end = world.now + time;
    while world.now < end {
        world.step();
    }
}

/// A room whose members have all met at a tracker.
fn room(members: usize, seed: u64) -> World {
    let mut world = World::room(12, seed);
    world.tracker = Some(Tracker::default());
    for _ in 0..members {
        world.add_member(None, false, 0);
    }
    run(&mut world, 10 * SECOND);
    world
}

/// Newcomers that each send one message at their start, as `echo text | peer` does.
fn add_senders(world: &mut World, count: usize) -> Vec<usize> {
    let senders: Vec<_> = (0..count)
        .map(|_| world.add_member(None, false, 0))
        .collect();
    for at in &senders {
        world.broadcast(*at, b"a line");
    }
    senders
}

#[test]
fn senders_that_meet_each_other_first_wait_for_a_listener_that_pauses() {
    for seed in 0..84 {
        let (count, pause) = (2 + seed as usize % 7, [0, 1, 4, 12][seed as usize % 4]);
        let mut world = room(1, seed);
        world.sleep(0);
        let (senders, wakes_at) = (add_senders(&mut world, count), world.now + pause * SECOND);
        let lost = world.close(&senders, |world| {
            if world.nodes[0].is_asleep && world.now >= wakes_at {
                world.wake(0, Duration::ZERO);
            }
        });
        assert_eq!((lost, world.heard(0).len()), (vec![0; count], count));
    }
}

#[test]
fn senders_report_their_messages_if_the_listener_never_wakes() {
    for seed in 0..10 {
        let mut world = room(1, seed);
        world.sleep(0);
        let senders = add_senders(&mut world, 2);
        assert_eq!(world.close(&senders, |_| {}), [1, 1]);
    }
}

#[test]
fn a_whole_room_sends_and_closes_quickly_and_quietly() {
    for members in [2, 3, 10] {
        let mut world = room(members, 1);
        let (all, began) = (world.awake(), world.now);
        for at in &all {
            world.broadcast(*at, b"bye");
        }
        assert_eq!(world.close(&all, |_| {}), vec![0; members]);
        assert!(world.now < began + SECOND);
    }
}

#[test]
fn the_last_two_members_close_quickly_although_a_visitor_was_counted_that_they_never_met() {
    for seed in 0..5 {
        let mut world = room(1, seed);
        let visitor = world.add_member(None, false, 0);
        world.sleep(visitor);
        world.nodes[visitor].client.since = Some(world.now);
        let writer = world.add_member(None, false, 0);
        run(&mut world, 5 * SECOND);
        // A real tracker is asked much less often than that of this world.
        world.nodes[writer].client.announces_at = world.now + 120 * SECOND;
        world.crash(visitor);
        assert!(world.nodes[writer].peer.room.election.misses_members());
        let began = world.now;
        world.broadcast(writer, b"bye");
        assert_eq!(world.close(&[0, writer], |_| {}), [0, 0]);
        assert!(world.now < began + 3 * SECOND);
    }
}

#[test]
fn a_single_member_closes_in_one_round_trip() {
    for members in [1, 2, 5] {
        let mut world = room(members, 1);
        let began = world.now;
        world.close(&[0], |_| {});
        assert!(world.now <= began + 3 * STEP);
    }
}

#[test]
fn a_member_hands_on_the_message_of_an_author_that_has_left_before_it() {
    let mut world = room(3, 1);
    world.nodes[0].is_deaf = true;
    world.broadcast(1, b"a line");
    assert_eq!(world.close(&[1], |_| {}), [0]);
    assert_eq!(world.heard(0).len(), 0);
    world.nodes[0].is_deaf = false;
    world.close(&[2], |_| {});
    assert_eq!(world.heard(0).len(), 1);
}

#[test]
fn a_large_message_outlasts_the_neighbour_that_had_it_first() {
    let mut world = room(3, 1);
    world.sleep(0);
    world.broadcast(1, &vec![7; 200_000]);
    run(&mut world, SECOND);
    assert_eq!(world.heard(2).len(), 1);
    let wakes_at = world.now + 2 * SECOND;
    let lost = world.close(&[1, 2], |world| {
        if world.now == wakes_at {
            world.wake(0, Duration::ZERO);
        }
    });
    // A member that wakes waits a moment for other missed messages.
    run(&mut world, SECOND / 4);
    assert_eq!((lost, world.heard(0).len()), (vec![0, 0], 1));
}

#[test]
fn messages_behind_a_large_one_follow_soon_after_their_author_has_crashed() {
    for members in [2, 3] {
        let mut world = room(members, 1);
        world.broadcast(0, &vec![7; 8_000_000]);
        world.broadcast(0, b"the next line");
        run(&mut world, 4 * STEP);
        world.crash(0);
        run(&mut world, 20 * SECOND);
        assert!((1..members).all(|at| world.heard(at).len() == 1));
    }
}

#[test]
fn a_value_for_a_member_that_crashed_long_ago_fails_a_flush_quickly() {
    let mut world = room(2, 1);
    world.crash(0);
    run(&mut world, 40 * SECOND);
    let data = (Content::Binary, [0].into());
    world.call(1, |peer, now, call| {
        peer.broadcast(now, Some(1), data, None, call)
    });
    let call = world.call(1, Peer::flush);
    run(&mut world, 4 * SECOND);
    let answer = world.answer(1, call);
    assert!(
        matches!(answer, Some(Err(Failure::NotReceived(_)))),
        "{answer:?}"
    );
}

#[test]
fn a_message_that_a_restarted_listener_hides_is_reported_once() {
    let mut world = room(2, 1);
    world.sleep(0);
    world.broadcast(1, b"a line");
    run(&mut world, SECOND);
    world.crash(0);
    let restarted = world.add_member(None, false, 0);
    run(&mut world, 5 * SECOND);
    world.broadcast(1, b"the next line");
    let call = world.call(1, Peer::flush);
    run(&mut world, 20 * SECOND);
    assert_eq!(world.heard(restarted).len(), 1);
    let answer = world.answer(1, call);
    assert!(
        matches!(answer, Some(Err(Failure::NotReceived(ids))) if ids.len() == 1),
        "{answer:?}"
    );
    let call = world.call(1, Peer::flush);
    assert_eq!(world.answer(1, call), Some(&Ok(Answer::Flushed)));
}

#[test]
fn a_message_that_nobody_has_received_fails_one_flush_of_the_application() {
    for size in [10, 20_000, 1_000_000] {
        let mut world = room(2, 1);
        world.sleep(0);
        world.broadcast(1, &vec![7; size]);
        run(&mut world, SECOND);
        world.crash(0);
        let flush = |world: &mut World, how: fn(&mut Peer, Now, Call)| {
            let call = world.call(1, how);
            run(world, 20 * SECOND);
            match world.answer(1, call).unwrap() {
                Err(Failure::NotReceived(ids)) => ids.len(),
                Ok(_) => 0,
                Err(other) => panic!("{other:?}"),
            }
        };
        assert_eq!(flush(&mut world, Peer::flush_silently), 1, "{size} bytes");
        assert_eq!(flush(&mut world, Peer::flush), 1, "{size} bytes");
        assert_eq!(flush(&mut world, Peer::flush), 0, "{size} bytes");
        let newcomer = world.add_member(None, false, 0);
        run(&mut world, 5 * SECOND);
        world.broadcast(1, b"the next line");
        assert_eq!(flush(&mut world, Peer::flush), 0, "{size} bytes");
        assert_eq!(world.heard(newcomer).len(), 1);
        assert_eq!(world.close(&[1], |_| {}), [0]);
    }
}

#[test]
fn a_goodbye_on_a_slow_link_gets_the_time_of_its_round_trip() {
    let mut world = room(2, 1);
    world.latency = Some(SECOND);
    run(&mut world, 60 * SECOND);
    let began = world.now;
    assert_eq!(world.close(&[0], |_| {}), [0]);
    let took = world.now - began;
    assert!((2 * SECOND..3 * SECOND).contains(&took), "{took:?}");
}
