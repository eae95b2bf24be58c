//! Tests of members that cannot host, and of hosts with a timeout of their own.

use std::collections::BTreeSet;
use std::time::Duration;

use easypeers_proto::wire::frame::HostTimeout;

use super::room::Room;
use super::takeover::{introduce, join, until};
use crate::peer::world::{Arrival, SECOND, STEP, Tracker, World};
use crate::peer::{Failure, Outgoing, Output};

fn join_as_spectator(world: &mut World, neighbor: Option<usize>) -> usize {
    let at = world.add_member(None, false, 0);
    world.nodes[at].peer.set_hosting(false, None);
    introduce(world, at, neighbor);
    at
}

#[test]
fn a_spectator_never_becomes_the_host_and_hands_its_state_to_a_player() {
    let mut world = World::room(8, 1);
    let spectator = join_as_spectator(&mut world, None);
    until(&mut world, |world| world.is_current(spectator));
    world.set(spectator, "score", "7");
    world.run(5 * SECOND);
    assert_eq!(world.host(spectator), None);

    // The player waits for the spectator's state for longer than it would wait in a poll.
    let player = join(&mut world, false, Some(spectator));
    world.sleep(spectator);
    world.run(3 * SECOND);
    world.wake(spectator, Duration::ZERO);
    until(&mut world, |world| world.is_host(player));
    assert_eq!(world.get(player, "score").as_deref(), Some("7"));
    until(&mut world, |world| world.host(spectator) == Some(player));

    let call = world.call(player, |peer, now, call| peer.resign(now, call));
    assert_eq!(world.answer(player, call), Some(&Err(Failure::Alone)));
    world.leave(player);
    world.run(30 * SECOND);
    assert_eq!(world.host(spectator), None);
    assert_eq!(world.nodes[spectator].hosts, [world.nodes[player].me]);
    assert!(world.is_current(spectator));
}

#[test]
fn a_successor_skips_an_earlier_spectator_and_still_polls_all_its_neighbours() {
    let mut world = World::room(8, 1);
    let host = join(&mut world, false, None);
    let spectator = join_as_spectator(&mut world, Some(host));
    let [successor, last] = [(); 2].map(|()| join(&mut world, false, Some(host)));
    world.link(successor, spectator);
    world.link(successor, last);
    world.run(10 * SECOND);
    for at in [spectator, successor] {
        world.nodes[at].is_deaf = true;
    }
    world.set(host, "score", "1");
    until(&mut world, |world| world.get(last, "score").is_some());
    world.leave(host);
    let took = until(&mut world, |world| world.is_host(successor));
    assert!(took < SECOND && world.get(successor, "score").is_some());
    assert_eq!(world.host(spectator), Some(successor));
}

/// A room with a tracker, whose members have these timeouts in the order of their ranks.
fn room_with(timeouts: &[Option<u64>], is_sparse: bool) -> (Room, Vec<usize>) {
    let mut tracker = Tracker::default();
    tracker.is_sparse = is_sparse;
    let mut room = Room::with(1, timeouts.len(), false, false, tracker);
    let line = room.line();
    for (at, ms) in line.iter().zip(timeouts) {
        let timeout = ms.map(Duration::from_millis);
        room.world.nodes[*at].peer.set_hosting(true, timeout);
    }
    room.run(5 * SECOND);
    (room, line)
}

/// The member's packets get lost in both directions, and its connection to the tracker stalls.
fn go_offline(room: &mut Room, at: usize) {
    room.world.isolate(at, false, false);
    room.world.nodes[at].is_online = false;
}

#[test]
fn a_silent_host_steps_down_and_is_replaced_a_second_after_its_own_timeout() {
    for (members, timeout) in [
        (2, 3000),
        (3, 3000),
        (6, 3000),
        (2, 2000),
        (3, 5000),
        (3, 5100),
        (3, 8000),
    ] {
        for (is_frozen, guests) in [(true, None), (false, Some(2000)), (false, Some(timeout))] {
            let mut timeouts = vec![guests; members];
            timeouts[0] = Some(timeout);
            let (mut room, line) = room_with(&timeouts, false);
            match is_frozen {
                true => room.world.sleep(line[0]),
                false => go_offline(&mut room, line[0]),
            }
            let took = room.until(|room| {
                let is_replaced = room.world.is_host(line[1]);
                assert!(!is_replaced || !room.world.is_host(line[0]), "{timeouts:?}");
                is_replaced
                    && line[1..]
                        .iter()
                        .all(|at| room.world.host(*at) == Some(line[1]))
            });
            let timeout = Duration::from_millis(timeout);
            assert!(
                (timeout..=timeout + SECOND + 6 * STEP).contains(&took),
                "{timeouts:?}: {took:?}"
            );
        }
    }
}

#[test]
fn members_that_are_no_neighbours_of_the_host_replace_it_as_soon() {
    let mut world = World::room(8, 1);
    // The successor, 2, is two links away from the host.
    for (can_host, neighbor) in [
        (true, None),
        (false, Some(0)),
        (true, Some(1)),
        (true, Some(2)),
    ] {
        let at = world.add_member(None, false, 0);
        world.nodes[at]
            .peer
            .set_hosting(can_host, (at == 0).then_some(3 * SECOND));
        introduce(&mut world, at, neighbor);
    }
    world.run(10 * SECOND);
    world.sleep(0);
    let took = until(&mut world, |world| {
        world.is_host(2) && world.host(3) == Some(2)
    });
    assert!(took < 4 * SECOND + 8 * STEP, "{took:?}");
}

/// A path of four members, of which the first is the host. The third then gets a link to the host,
/// which freezes after `age`.
fn freeze_host_after_new_link(timeout: Option<Duration>, phase: Duration, age: Duration) -> World {
    let mut world = World::room(8, 1);
    for at in 0..4usize {
        join(&mut world, false, at.checked_sub(1));
    }
    world.nodes[0].peer.set_hosting(true, timeout);
    world.run(10 * SECOND + phase);
    world.link_with_latency(2, 0, 40);
    world.run(age);
    world.sleep(0);
    world
}

/// Depending on its age, the link has had no heartbeat yet, or its round trip has not been
/// measured.
#[test]
fn a_guest_that_links_to_the_host_just_before_it_freezes_replaces_it_as_soon() {
    for timeout in [2 * SECOND, 3 * SECOND, 8 * SECOND] {
        for phase in [0, 100, 200].map(Duration::from_millis) {
            for age in [0, 20, 60, 100, 140, 200, 300, 500, 1900, 2100].map(Duration::from_millis) {
                let mut world = freeze_host_after_new_link(Some(timeout), phase, age);
                let took = until(&mut world, |world| {
                    (1..4).all(|at| world.host(at) == Some(1))
                });
                assert!(
                    (timeout..timeout + SECOND + 8 * STEP).contains(&took),
                    "{timeout:?}, {phase:?}, {age:?}: {took:?}"
                );
            }
        }
    }
}

#[test]
fn an_invented_timeout_counts_only_on_a_new_link_and_only_until_the_host_answers() {
    for (age_ms, is_believed) in [(1700, true), (2100, false)] {
        let mut world =
            freeze_host_after_new_link(None, Duration::ZERO, Duration::from_millis(age_ms));
        let (host, link) = (world.nodes[0].me, *world.nodes[3].links().first().unwrap());
        world.wake(0, Duration::ZERO);
        world.act(0, |peer, now| peer.mesh.ping_all(now));
        world.run(2 * STEP);
        let frame = HostTimeout::new(host, 2000).into();
        world.deliver(2, link, Arrival::Frame(Outgoing::Frame(frame)));
        let believes = |world: &World| world.nodes[2].peer.members.has_host_timeout(host);
        assert_eq!(believes(&world), is_believed);
        world.act(2, |peer, now| peer.members.report_member(now.mono, host));
        world.run(10 * SECOND);
        let mut events = world.nodes.iter().flat_map(|node| &node.events);
        assert!(!events.any(|event| matches!(event, Output::Unlisted(_))));
        assert!(!believes(&world) && world.is_host(0) && world.degree(0) == 2);
    }
}

#[test]
fn a_guest_whose_only_link_leads_to_a_frozen_host_follows_the_next_host_in_the_usual_time() {
    let (mut room, line) = room_with(&[Some(3000); 4], false);
    let (host, successor, guest) = (line[0], line[1], line[3]);
    room.tracker().unreachable = Some(guest);
    room.world
        .cut_where(|ends| ends.contains(&guest) && !ends.contains(&host));
    room.run(10 * SECOND);
    room.world.sleep(host);
    let replaced = room.until(|room| room.world.is_host(successor));
    assert!(replaced < 5 * SECOND, "{replaced:?}");
    room.tracker().unreachable = None;
    let followed = room.until(|room| {
        assert_eq!(room.hosts(), 1);
        room.world.host(guest) == Some(successor)
    });
    assert!(replaced + followed < 13 * SECOND, "{followed:?}");
}

#[test]
fn a_host_without_a_timeout_gets_the_usual_time_from_guests_that_have_one() {
    let (mut room, line) = room_with(&[None, Some(2000), Some(2000)], false);
    go_offline(&mut room, line[0]);
    let took = room.until(|room| {
        assert!(room.hosts() <= 1);
        room.world.is_host(line[1])
    });
    assert!(took > 8 * SECOND, "{took:?}");
}

#[test]
fn a_host_keeps_its_role_through_a_stall_just_below_its_lease_and_loses_it_just_above() {
    for (stall_ms, keeps_role) in [
        (1000, true),
        (2000, true),
        (2800, false),
        (3500, false),
        (6000, false),
    ] {
        for members in [2, 3] {
            let (mut room, line) = room_with(&vec![Some(3000); members], false);
            room.sleep(line[0], Duration::from_millis(stall_ms), false);
            assert_eq!(room.world.is_host(line[0]), keeps_role, "{stall_ms}");
            for _ in 0..200 {
                room.run(STEP);
                assert!(room.hosts() <= 1);
            }
            let host = line[usize::from(!keeps_role)];
            assert!(
                line.iter().all(|at| room.world.host(*at) == Some(host)),
                "{stall_ms}"
            );
        }
    }
}

#[test]
fn a_guest_that_goes_offline_does_not_take_its_own_outage_for_that_of_the_host() {
    for members in [2, 3, 4] {
        let (mut room, line) = room_with(&vec![Some(3000); members], false);
        go_offline(&mut room, line[1]);
        for _ in 0..600 {
            room.run(STEP);
            assert!(!room.world.is_host(line[1]));
            assert!(members == 2 || room.world.is_host(line[0]));
        }
        assert!(room.world.is_host(line[0]));
    }
}

/// The newcomer reaches only the host and renews its lease, while the guest still takes the room
/// for a pair. It arrives before or after the guest has asked the tracker for a count.
#[test]
fn a_guest_that_is_cut_off_does_not_replace_a_host_that_a_newcomer_answers() {
    for arrival_ms in [0, 500, 1500, 1900] {
        let (mut room, line) = room_with(&[Some(3000); 2], false);
        let (host, guest) = (line[0], line[1]);
        room.world.isolate(guest, false, false);
        room.run(Duration::from_millis(arrival_ms));
        let newcomer = room.add(false);
        room.tracker().unreachable = Some(guest);
        room.world.link(host, newcomer);
        let end = room.world.now + 10 * SECOND;
        room.until(|room| {
            assert!(
                room.world.is_host(host) && room.hosts() == 1,
                "{arrival_ms}"
            );
            room.world.now >= end
        });
        room.tracker().unreachable = None;
        room.until(|room| room.world.is_current(guest) && room.world.degree(guest) == 2);
        assert_eq!(room.world.host(guest), Some(host));
    }
}

#[test]
fn a_guest_whose_own_link_to_the_host_is_silent_does_not_keep_reporting_it() {
    let (mut room, line) = room_with(&[Some(3000); 3], false);
    let (host, guest) = (line[0], line[1]);
    let address = room.world.nodes[host].me;
    let incarnation = |room: &Room| {
        let members = room.world.nodes[guest].peer.members();
        members.get(address).unwrap().incarnation()
    };
    room.world
        .ends
        .retain(|_, ends| !(ends.contains(&host) && ends.contains(&guest)));
    let mut records = BTreeSet::new();
    for _ in 0..600 {
        records.insert(incarnation(&room));
        room.run(STEP);
        assert!(room.world.is_host(host) && room.hosts() == 1);
    }
    // The host refutes one report for the silence, and perhaps another when the link is closed.
    assert!((2..=3).contains(&records.len()), "{records:?}");
}

#[test]
fn a_host_whose_only_guest_freezes_or_crashes_is_back_five_seconds_after_stepping_down() {
    for (timeout, has_crashed) in [(3000, false), (2000, true)] {
        let (mut room, line) = room_with(&[Some(timeout); 2], false);
        let guest = room.world.nodes[line[1]].me;
        room.world.sleep(line[1]);
        if has_crashed {
            room.crash(line[1]);
            room.world
                .act(line[0], |peer, now| peer.on_gone(now, &[guest]));
        }
        room.until(|room| room.hosts() == 0);
        let took = room.until(|room| {
            assert_ne!(room.world.host(line[0]), Some(line[1]));
            room.hosts() == 1
        });
        assert!(took < 5 * SECOND + 6 * STEP, "{took:?}");
    }
}

#[test]
fn a_host_with_a_timeout_causes_no_report_while_it_answers() {
    for is_sparse in [false, true] {
        let (mut room, line) = room_with(&[Some(2000); 5], is_sparse);
        let digest = |room: &Room| room.world.nodes[line[0]].peer.members().digest();
        let before = digest(&room);
        room.run(120 * SECOND);
        assert!(room.world.is_host(line[0]) && digest(&room) == before);
    }
}

#[test]
fn a_member_that_invents_a_timeout_cannot_remove_anybody_who_answers() {
    let mut world = World::room(8, 1);
    // The members form a path, whose end, 3, lies to 2. The host's neighbour, 1, has the second
    // rank.
    for at in 0..4usize {
        join(&mut world, false, at.checked_sub(1));
    }
    let link = *world.nodes[3].links().first().unwrap();
    world.run(5 * SECOND);
    for (victim, timeout_ms, stall) in [(0, 1, 3), (0, 2000, 0), (1, 2000, 3), (0, u64::MAX, 3)] {
        let address = world.nodes[victim].me;
        let frame = HostTimeout::new(address, timeout_ms).into();
        world.deliver(2, link, Arrival::Frame(Outgoing::Frame(frame)));
        world.sleep(victim);
        world.act(2, |peer, now| peer.members.report_member(now.mono, address));
        world.run(stall * SECOND);
        world.wake(victim, Duration::ZERO);
        world.run(10 * SECOND);
        let believes = |at: usize| world.nodes[at].peer.members.has_host_timeout(address);
        assert!(!(0..4).any(believes));
    }
    let mut events = world.nodes.iter().flat_map(|node| &node.events);
    assert!(!events.any(|event| matches!(event, Output::Unlisted(_))) && world.is_host(0));
}
