//! A member that could not read its store, has slept or is cut off must not act for the room.

use std::time::Duration;

use easypeers_proto::crypto::envelope::Content;

use super::host::number;
use super::room::Room;
use crate::peer::world::{SECOND, STEP};
use crate::peer::{Answer, Failure, Peer};

/// A room whose only member has saved a count and left. Also returns that count.
fn deserted_room() -> (Room, u64) {
    let mut room = Room::new(1, 1, true);
    room.run(10 * SECOND);
    room.is_counting = false;
    room.run(SECOND);
    let count = room.count(0);
    room.close(0);
    (room, count)
}

#[test]
fn a_member_that_starts_during_an_outage_reads_the_store_before_it_is_the_host() {
    for outage in [1, 5, 15, 40] {
        let (mut room, count) = deserted_room();
        room.tracker().started = None;
        let new = room.add(true);
        room.run(outage * SECOND);
        // A tracker that has only been out of reach counts at once.
        room.tracker().started = Some(Duration::ZERO);
        room.until(|room| room.world.is_host(new));
        assert_eq!(room.count(new), count);
    }
}

#[test]
fn a_host_that_cannot_read_its_store_lets_requests_wait() {
    for code in ["unavailable", "bad_token", "token_failed"] {
        let (mut room, count) = deserted_room();
        room.world.store.refusal = Some(code);
        let new = room.add(true);
        let call = room.ask(new);
        room.run(11 * SECOND);
        assert!(room.world.is_host(new) && !room.world.is_current(new));
        assert_eq!(room.world.answer(new, call), Some(&Err(Failure::NoHost)));
        room.world.store.refusal = None;
        room.until(|room| room.count(new) > 0);
        let call = room.ask(new);
        room.run(SECOND);
        assert_eq!(number(&room, new, call), count + 1);
    }
}

#[test]
fn a_host_whose_tracker_has_no_store_answers() {
    let (mut room, _) = deserted_room();
    room.world.store.refusal = Some("no_store");
    let new = room.add(true);
    let call = room.ask(new);
    room.run(3 * SECOND);
    assert_eq!(number(&room, new, call), 1);
}

#[test]
fn a_lone_host_whose_hidden_tab_was_frozen_leaves_the_role_to_its_friend() {
    let mut room = Room::new(1, 1, false);
    room.world.nodes[0].is_hidden = true;
    room.is_counting = false;
    room.run(2 * SECOND);
    room.world.sleep(0);
    let friend = room.add(false);
    room.run(30 * SECOND);
    assert!(room.world.is_host(friend));
    room.world.wake(0, Duration::ZERO);
    room.world.act(0, Peer::on_resume);
    assert!(!room.world.is_host(0) && !room.world.is_current(0));
    room.run(10 * SECOND);
    assert!(room.world.is_host(friend) && room.world.is_current(0));
}

#[test]
fn a_linked_host_whose_tab_is_shown_again_stays_the_host() {
    let mut room = Room::new(1, 2, false);
    let host = room.line()[0];
    room.world.nodes[host].is_hidden = true;
    room.run(60 * SECOND);
    room.world.act(host, Peer::on_resume);
    assert!(room.world.is_host(host) && room.world.is_current(host));
}

#[test]
fn hidden_tabs_whose_timers_come_ever_later_keep_their_host() {
    let mut room = Room::new(1, 2, false);
    room.is_counting = false;
    let line = room.line();
    (room.world.nodes.iter_mut()).for_each(|node| node.is_hidden = true);
    room.run(SECOND);
    for gap in (1..=25).chain([25; 10]) {
        line.iter().for_each(|at| room.world.sleep(*at));
        room.world.run(gap * SECOND);
        (line.iter()).for_each(|at| room.world.wake(*at, Duration::ZERO));
        room.run(4 * STEP);
        assert!(room.world.is_host(line[0]), "after {gap} s");
        assert!(line.iter().all(|at| room.world.is_current(*at)));
    }
}

#[test]
fn requests_of_a_host_whose_only_guest_sleeps_wait_until_it_is_the_host_again() {
    let mut room = Room::new(1, 2, false);
    room.is_counting = false;
    let [host, guest] = room.line()[..] else {
        unreachable!()
    };
    room.world.sleep(guest);
    let mut calls = Vec::new();
    for _ in 0..60 {
        calls.push(room.ask_within(host, 30 * SECOND));
        room.run(SECOND / 2);
        assert_ne!(room.world.host(host), Some(guest));
    }
    room.run(SECOND);
    let mut numbers: Vec<_> = calls
        .iter()
        .map(|call| number(&room, host, *call))
        .collect();
    numbers.sort_unstable();
    assert!(numbers.into_iter().eq(1..=60));
}

#[test]
fn values_for_members_that_are_still_reconnecting_are_kept_but_not_reported_as_received() {
    let mut room = Room::new(1, 2, false);
    room.is_counting = false;
    room.tracker().started = None;
    room.world.isolate(1, true, true);
    room.world.nodes[1].is_online = false;
    room.run(15 * SECOND);
    room.tracker().started = Some(room.world.now);
    let send = |room: &mut Room| {
        let data = (Content::Binary, [0].into());
        room.world.call(0, |peer, now, call| {
            peer.broadcast(now, Some(1), data, None, call)
        })
    };
    let early = send(&mut room);
    room.run(11 * SECOND);
    let Some(&Ok(Answer::Sent(id))) = room.world.answer(0, early) else {
        panic!("{:?}", room.world.answer(0, early));
    };
    let flush = room.world.call(0, Peer::flush);
    room.run(20 * SECOND);
    assert_eq!(
        room.world.answer(0, flush),
        Some(&Err(Failure::NotReceived(vec![id])))
    );
    // Once it has waited for the other member in vain, it is alone.
    let late = send(&mut room);
    room.run(5 * SECOND);
    assert!(matches!(room.world.answer(0, late), Some(Ok(_))));
}
