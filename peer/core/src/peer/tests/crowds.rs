//! Rooms that are large or short of CPU time.

use std::ops::RangeInclusive;
use std::time::Duration;

use easypeers_proto::crypto::envelope::Content;
use easypeers_proto::wire::item::{Item, ItemKind};

use crate::mesh::{Input, LinkId};
use crate::peer::world::{SECOND, STEP, World};
use crate::peer::{Call, Count, Encoded, Output, Peer};

/// A room whose members list each other, and look for new links when they lose one.
fn room(members: usize, seed: u64) -> World {
    let mut world = World::room(6, seed);
    for _ in 0..members {
        let at = world.add_member(None, false, 0);
        world.nodes[at].peer.set_count(Count {
            others: Some(members - 1),
            is_complete: true,
            ..Count::default()
        });
    }
    world.connect_randomly(6);
    world.makes_links = true;
    world.drops_walks = false;
    world.run(30 * SECOND);
    assert_whole(&world);
    world
}

/// Every living member lists exactly the other living ones, is current, and has the same host.
#[track_caller]
fn assert_whole(world: &World) {
    let living = world.awake();
    let host = world.host(living[0]).unwrap();
    assert!(living.contains(&host));
    for &at in &living {
        let members = world.nodes[at].peer.members();
        let is_listed =
            |other: &usize| *other == at || members.get(world.nodes[*other].me).is_some();
        assert!(living.iter().all(is_listed), "{at} lacks a member");
        assert_eq!(members.list().count(), living.len() - 1, "the list of {at}");
        assert!(world.is_current(at) && world.host(at) == Some(host), "{at}");
    }
}

/// How often a living member has taken another living one off its list.
fn false_leaves(world: &World) -> usize {
    let living: Vec<_> = world.nodes.iter().filter(|node| node.is_alive).collect();
    let events = living.iter().flat_map(|node| &node.events);
    let is_false = |event: &&Output| matches!(event, Output::Unlisted(gone) if living.iter().any(|node| node.me == *gone));
    events.filter(is_false).count()
}

/// Lets one step pass in which each member has CPU time for its timers and for this many frames.
/// Further frames stay queued.
fn step_with(world: &mut World, step: Duration, frames: usize) {
    let living = world.awake();
    living.iter().for_each(|at| world.sleep(*at));
    world.run(step);
    for at in living {
        world.work_off(at, frames);
        if world.nodes[at].peer.poll_timeout() <= Some(world.nodes[at].clocks(world.now).mono) {
            world.act(at, Peer::on_timeout);
        }
    }
}

/// Every member broadcasts five times a second, and the host and four others crash after the first
/// second. Returns the broadcasts of the living ones.
fn load(world: &mut World, time: Duration, mut step: impl FnMut(&mut World)) -> usize {
    let host = world.host(0).unwrap();
    let doomed: Vec<_> = (0..5)
        .map(|index| (host + index * 7) % world.nodes.len())
        .collect();
    let mut broadcasts = 0;
    for turn in 0..(time.as_millis() / STEP.as_millis()) as usize {
        for at in world.awake() {
            if doomed.contains(&at) && turn == 20 {
                world.crash(at);
            } else if !doomed.contains(&at) && (at + turn) % 4 == 0 {
                world.broadcast(at, b"load");
                broadcasts += 1;
            }
        }
        step(world);
    }
    broadcasts
}

/// Runs the load with this share of the CPU time that it needs, and keeps that limit until the
/// queues have drained. This fails if repair traffic keeps the room overloaded.
fn overload(share: f64, time: Duration, seed: u64) -> (World, usize) {
    let mut world = room(30, seed);
    let before = world.costs.frames;
    load(&mut world, time, |world| world.run(STEP));
    let steps = time.div_duration_f64(STEP) * world.nodes.len() as f64;
    let needed = (world.costs.frames - before) as f64 / steps;

    let (mut world, mut credit) = (room(30, seed), 0.0);
    let mut step = |world: &mut World| {
        credit += needed * share;
        step_with(world, STEP, credit as usize);
        credit = credit.fract();
    };
    let broadcasts = load(&mut world, time, &mut step);
    let start = world.now;
    while (world.awake().iter()).any(|at| world.nodes[*at].unread.len() > 6) {
        assert!(world.now < start + 600 * SECOND, "the overload never ends");
        step(&mut world);
    }
    println!("the overload ended after {:?}", world.now - start);
    step_with(&mut world, STEP, usize::MAX);
    world.run(60 * SECOND);
    println!(
        "seed {seed}: {needed} frames a step, {} false leaves",
        false_leaves(&world)
    );
    (world, broadcasts)
}

/// What an overload does depends much on the room's first messages, so one seed says little.
const OVERLOAD_SEEDS: RangeInclusive<u64> = 1..=9;

#[test]
#[ignore = "slow"]
fn a_room_with_half_the_cpu_time_that_it_needs_is_slow_but_never_wrong() {
    for seed in OVERLOAD_SEEDS {
        let (world, broadcasts) = overload(0.5, 8 * SECOND, seed);
        assert_eq!(false_leaves(&world), 0);
        assert_whole(&world);
        let living = world.awake();
        let heard: usize = living.iter().map(|at| world.heard(*at).len()).sum();
        assert_eq!(heard, broadcasts * (living.len() - 1));
    }
}

#[test]
#[ignore = "slow"]
fn a_room_with_a_seventh_of_the_cpu_time_that_it_needs_recovers_when_the_load_ends() {
    let play = |seed| {
        let (world, _) = overload(1.0 / 7.0, 3 * SECOND, seed);
        assert_whole(&world);
        false_leaves(&world)
    };
    // With most seeds, a few of the 600 pairs of living members lose each other for a while.
    let mut leaves: Vec<_> = OVERLOAD_SEEDS.map(play).collect();
    leaves.sort_unstable();
    let (median, worst) = (leaves[leaves.len() / 2], leaves[leaves.len() - 1]);
    assert!(median <= 12 && worst <= 25, "{leaves:?}");
}

#[test]
#[ignore = "slow"]
fn a_write_costs_each_member_few_copies_when_all_write_at_once() {
    // The first messages of the first 24 authors are flooded, which costs five copies. The first
    // two hops of any other add a quarter of a copy.
    for (earlier_authors, most_copies, most_bytes) in [(30, 1.35, 380.0), (0, 2.1, 580.0)] {
        let mut world = room(150, 1);
        for at in 0..earlier_authors {
            world.broadcast(at, b"hello");
        }
        world.run(5 * SECOND);
        let before = world.costs;
        for at in world.awake() {
            world.set(at, &format!("{at:08}"), "1");
        }
        world.run(5 * SECOND);
        assert!(world.awake().iter().all(|at| world.board(*at).len() == 150));
        let each = |total: u64| total as f64 / 150.0 / 150.0;
        let copies = each(world.costs.copies - before.copies);
        let bytes = each(world.costs.bytes - before.bytes);
        println!("{copies:.2} copies and {bytes:.0} bytes for each key and member");
        assert!(copies < most_copies && bytes < most_bytes);
    }
}

#[test]
#[ignore = "slow"]
fn writes_that_overload_delays_are_not_sent_twice() {
    let mut world = room(200, 1);
    let (before, start) = (world.costs, world.now);
    for at in world.awake() {
        world.set(at, &format!("{at:08}"), "1");
    }
    while (world.awake().iter()).any(|at| world.board(*at).len() < 200) {
        assert!(world.now < start + 60 * SECOND, "keys are missing");
        // On an overloaded machine, the timers are late too.
        step_with(&mut world, 3 * STEP, 9);
    }
    let fetched = (world.costs.fetched - before.fetched) as f64 / 200.0 / 200.0;
    let took = world.now - start;
    println!("{fetched:.3} fetched copies for each key and member, in {took:?}");
    assert!(took > 8 * SECOND, "the room was not overloaded");
    assert!(fetched < 0.02);
}

/// Lets the first 42 members broadcast in turn, and returns the copies for one delivery and the
/// number of fetched ones. All broadcasts must have arrived a second after the last.
fn chat(world: &mut World, turns: RangeInclusive<usize>) -> (f64, u64) {
    let (before, count) = (world.costs, turns.clone().count());
    let heard = |world: &World| (0..42).map(|at| world.heard(at).len()).sum::<usize>();
    let earlier = heard(world);
    for turn in turns {
        world.broadcast(turn % 42, b"chat");
        world.run(SECOND / 5);
    }
    world.run(SECOND * 4 / 5);
    assert_eq!(heard(world) - earlier, count * 41);
    let copies = (world.costs.copies - before.copies) as f64 / (count * 41) as f64;
    (copies, world.costs.fetched - before.fetched)
}

#[test]
fn broadcasts_are_flooded_around_crashed_members_until_the_paths_have_healed() {
    let mut world = room(60, 1);
    chat(&mut world, 0..=83);
    assert!(chat(&mut world, 84..=99).0 < 2.5);
    (42..60).for_each(|at| world.sleep(at));
    let gone: Vec<_> = (42..60).map(|at| world.nodes[at].me).collect();
    (0..42).for_each(|at| world.act(at, |peer, now| peer.on_gone(now, &gone)));
    let (copies, fetched) = chat(&mut world, 100..=109);
    assert!(copies > 3.0 && fetched == 0, "{copies}, {fetched}");
    chat(&mut world, 110..=149);
    assert!(chat(&mut world, 150..=169).0 < 2.5);
}

/// Broadcasts one byte on a channel.
fn send_value(world: &mut World, at: usize, value: u8, key: Option<&str>) -> Call {
    let (mut item, body) = (Item::new(ItemKind::Message, "at"), [value]);
    item.body = &body;
    let Encoded { stream, item, .. } = Encoded::new(&item);
    world.call(at, |peer, now, call| {
        let key = key.map(String::from);
        peer.broadcast(now, Some(stream), (Content::Binary, item), key, call);
    })
}

/// The values that a member has got from an author, grouped by the broadcast that brought them.
fn values_from(world: &World, at: usize, author: usize) -> Vec<Vec<u8>> {
    let values = |event: &Output| match event {
        Output::Items(origin, body) if origin.from == world.nodes[author].me => {
            let items = Item::decode_all(body.as_bytes()).flatten();
            Some(items.map(|item| item.body[0]).collect())
        }
        _ => None,
    };
    world.nodes[at].events.iter().filter_map(values).collect()
}

/// Twenty members each send 200 values in 9 s. With `is_late`, they have a turn only every 90 ms.
fn talk(is_late: bool, key: Option<&str>) -> World {
    let (mut world, step) = (room(20, 1), Duration::from_millis(45));
    for value in 0..200 {
        match is_late {
            false => world.run(step),
            true if value % 2 == 0 => step_with(&mut world, 2 * step, 10_000),
            true => {}
        }
        for at in 0..20 {
            let call = send_value(&mut world, at, value, key);
            assert!(key.is_some() || world.answer(at, call).is_some_and(Result::is_ok));
        }
    }
    world
}

#[test]
#[ignore = "slow"]
fn members_that_are_short_of_cpu_time_sign_several_values_at_once_and_leave_none_behind() {
    for (is_late, broadcasts) in [(false, 200..=200), (true, 40..=150)] {
        let mut world = talk(is_late, None);
        let is_holding = |at: &usize| world.nodes[*at].peer.sender.queued_bytes() > 0;
        let leaver = (0..20).find(is_holding);
        assert_eq!(leaver.is_some(), is_late);
        leaver.inspect(|at| world.leave(*at));
        world.run(5 * SECOND);
        for at in world.awake() {
            for author in (0..20).filter(|author| *author != at) {
                let values = values_from(&world, at, author);
                assert!(broadcasts.contains(&values.len()), "{}", values.len());
                assert!(values.concat().into_iter().eq(0..200), "{values:?}");
            }
        }
    }
}

#[test]
#[ignore = "slow"]
fn members_whose_queues_are_long_share_signatures_also_at_a_moderate_rate() {
    let mut world = room(20, 1);
    for value in 0..60 {
        step_with(&mut world, Duration::from_millis(150), 10_000);
        for at in 0..20 {
            send_value(&mut world, at, value, None);
        }
    }
    world.run(5 * SECOND);
    for at in 1..20 {
        let values = values_from(&world, at, 0);
        assert!(values.len() < 45, "{}", values.len());
        assert!(values.concat().into_iter().eq(0..60), "{values:?}");
    }
}

#[test]
#[ignore = "slow"]
fn a_plain_broadcast_does_not_wait_while_its_author_is_short_of_cpu_time() {
    let mut world = talk(true, None);
    assert!(world.nodes.iter().any(|node| node.peer.pacer.holds_own()));
    for at in world.awake() {
        let call = world.broadcast(at, b"now");
        assert!(world.answer(at, call).is_some_and(Result::is_ok));
    }
}

#[test]
#[ignore = "slow"]
fn members_that_are_short_of_cpu_time_send_fewer_positions_and_always_the_last() {
    for (is_late, expected) in [(false, 120..=150), (true, 25..=60)] {
        let mut world = talk(is_late, Some("pointer"));
        world.run(5 * SECOND);
        for at in 1..20 {
            let values = values_from(&world, at, 0).concat();
            assert!(expected.contains(&values.len()), "{}", values.len());
            assert_eq!(values.last(), Some(&199));
        }
    }
}

/// Twelve members that have come in one after the other, and have not opened a state. Their links
/// form a path from member 0 over 11, 10 and so on to member 1, which so has no earlier neighbour.
/// Also returns the link of member 1.
fn path() -> (World, LinkId) {
    let (mut world, mut links) = (World::room(6, 1), Vec::new());
    for at in 0..12 {
        world.add_member(None, false, 0);
        set_open(&world, at, false);
        world.nodes[at].peer.set_count(Count {
            others: Some(at),
            is_complete: true,
            ..Count::default()
        });
        links.extend((at > 0).then(|| world.link(at - 1, at)));
        world.run(SECOND);
    }
    world.link(11, 0);
    world.run(SECOND);
    world.cut(links[0]);
    world.run(40 * SECOND);
    (world, links[1])
}

fn set_open(world: &World, at: usize, is_open: bool) {
    let mut documents = world.nodes[at].documents.lock();
    documents.is_open = is_open;
    documents.is_used = is_open;
}

#[test]
fn a_member_without_an_earlier_neighbour_loads_from_a_later_one() {
    let (mut world, _) = path();
    world.input(1, Input::SwarmSize(600));
    set_open(&world, 1, true);
    world.act(1, Peer::on_timeout);
    world.run(10 * SECOND);
    assert!(world.is_current(1));
    assert_eq!(world.costs.flooded, 0, "a search");
}

#[test]
fn a_digest_on_a_link_that_closes_starts_no_search() {
    let (mut world, link) = path();
    (0..12).for_each(|at| set_open(&world, at, true));
    (0..12).for_each(|at| world.act(at, Peer::on_timeout));
    world.run(10 * SECOND);
    world.link(1, 5);
    world.sleep(2);
    world.set(1, "score", "1");
    // The digest follows after a second, and has no receipt yet.
    world.run(2 * SECOND);
    let before = world.costs.flooded;
    world.cut(link);
    world.wake(2, Duration::ZERO);
    world.run(20 * SECOND);
    assert_eq!(world.costs.flooded, before, "a search");
    assert_eq!(world.get(2, "score").as_deref(), Some("1"));
}

#[test]
fn in_a_large_room_a_member_whose_neighbours_all_crash_reports_nobody_else_as_gone() {
    let mut world = room(80, 1);
    world.makes_links = false;
    let neighbors = world.nodes[0].links().into_iter();
    let ends: Vec<_> = neighbors.map(|link| world.cut(link)).collect();
    for [a, b] in ends {
        world.crash(a.max(b));
    }
    world.run(9 * SECOND);
    world.link(0, *world.awake().last().unwrap());
    world.run(60 * SECOND);
    assert_eq!(false_leaves(&world), 0);
    assert_whole(&world);
}

#[test]
fn members_that_leave_together_are_off_every_list_within_seconds() {
    let mut lost_goodbyes = 0;
    for seed in 0..20 {
        let mut world = room(14, seed);
        // A recent roll call rules the next one out for a while.
        world.leave(13);
        world.run(SECOND);
        (3..13).for_each(|at| world.leave(at));
        world.run(SECOND);
        lost_goodbyes += world.nodes[0].peer.members().list().count() - 2;
        // The tracker introduces those that stay.
        for (a, b) in [(0, 1), (1, 2)] {
            if !world.nodes[a].mesh().is_neighbor(world.nodes[b].me) {
                world.link(a, b);
            }
        }
        world.run(7 * SECOND);
        assert_eq!(false_leaves(&world), 0);
        assert_whole(&world);
    }
    assert!(lost_goodbyes > 0);
}

#[test]
#[ignore = "slow"]
fn members_that_close_together_are_off_every_list_within_two_seconds() {
    for (size, seeds) in [(4, 0..5), (14, 0..20), (60, 0..3)] {
        for seed in seeds {
            let mut world = room(size, seed);
            let began = world.now;
            world.close(&Vec::from_iter(0..size - 3), |_| {});
            assert!(world.now < began + 2 * SECOND);
            for at in world.awake() {
                assert_eq!(world.nodes[at].peer.members().list().count(), 2);
            }
        }
    }
}

/// Gives `members` no turn for `time`, and then gives them all one.
fn stall(world: &mut World, members: &[usize], time: Duration) {
    members.iter().for_each(|at| world.sleep(*at));
    world.run(time);
    (members.iter()).for_each(|at| world.wake(*at, Duration::ZERO));
    world.run(STEP);
}

#[test]
fn turns_that_come_ever_later_in_a_large_room_count_as_a_sleep_only_for_the_host() {
    let mut world = room(100, 1);
    let (members, host) = (world.awake(), world.host(0).unwrap());
    let others: Vec<_> = members
        .iter()
        .copied()
        .filter(|member| *member != host)
        .collect();
    let ranks = |world: &World| -> Vec<_> {
        let rank = |at: &usize| world.nodes[*at].peer.members.rank();
        others.iter().map(rank).collect()
    };
    let before = ranks(&world);
    // Members that have no timer running cannot notice that their turns come late.
    world.broadcast(host, b"load");
    world.run(6 * STEP);
    for seconds in [1, 2, 3, 4, 4, 4, 7, 9] {
        stall(&mut world, &members, seconds * SECOND);
    }
    assert!(world.nodes[host].peer.host() != Some(world.nodes[host].me));
    world.run(60 * SECOND);
    assert!(ranks(&world) == before, "a member has resynchronised");
    assert_eq!(false_leaves(&world), 0);
    assert_whole(&world);
}

#[test]
fn a_member_of_a_large_room_that_was_not_overloaded_notices_a_short_sleep() {
    let mut world = room(100, 1);
    let sleeper = (world.host(0).unwrap() + 1) % 100;
    let before = world.nodes[sleeper].peer.members.rank();
    stall(&mut world, &[sleeper], 6 * SECOND);
    world.run(10 * SECOND);
    assert!(world.nodes[sleeper].peer.members.rank() > before);
    assert_whole(&world);
}

/// A recent stall lengthens the host's waits. The other members know nothing of that stall, and
/// replace the host after the usual time.
#[test]
fn an_overloaded_host_that_loses_its_socket_and_its_links_stops_before_it_is_replaced() {
    let mut world = room(40, 1);
    let host = world.host(0).unwrap();
    world.sleep(host);
    world.run(SECOND);
    world.wake(host, Duration::ZERO);
    world.run(5 * SECOND);
    assert!(world.is_host(host) && world.nodes[host].peer.stretch.oversleeping() > SECOND);

    world.dead = world.nodes[host].links();
    world.makes_links = false;
    world.act(host, |peer, _| peer.on_tracker_lost());
    let (gone, began) = ([world.nodes[host].me], world.now);
    let guests = Vec::from_iter(world.awake().into_iter().filter(|at| *at != host));
    for &guest in &guests {
        world.act(guest, |peer, now| peer.on_gone(now, &gone));
    }
    while !guests.iter().any(|guest| world.is_host(*guest)) {
        assert!(world.now < began + 3 * SECOND);
        world.run(STEP);
    }
    let took = world.now - began;
    assert!(!world.is_host(host) && !world.is_current(host), "{took:?}");
}
