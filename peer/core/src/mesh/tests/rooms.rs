//! What broadcasts cost in small rooms, and which paths they take.

use std::time::Duration;

use easypeers_proto::crypto::envelope::Kind;
use easypeers_proto::crypto::place::Lane;

use crate::mesh::Input;
use crate::peer::Output;
use crate::peer::world::{Costs, World};

const SECOND: Duration = Duration::from_secs(1);

/// A room in which everybody has six links.
fn room(count: usize, seed: u64) -> World {
    let mut world = World::new(count, 6, seed);
    world.drops_walks = true;
    let steps = if count < 12 { [1, 2, 3] } else { [1, 3, 8] };
    for at in 0..count {
        for step in steps {
            world.link(at, (at + step) % count);
        }
    }
    world.run(5 * SECOND);
    world
}

/// Every member sends 50 bytes at this rate. Returns the number of broadcasts.
fn talk(world: &mut World, hertz: u32, seconds: u32) -> u64 {
    let count = world.nodes.len();
    for _ in 0..hertz * seconds {
        for from in 0..count {
            world.say(from, 50, None);
            world.run(SECOND / hertz / count as u32);
        }
    }
    u64::from(hertz * seconds) * count as u64
}

/// Frames, bytes, copies and checked signatures for each broadcast and receiver.
fn costs(count: usize, hertz: u32) -> [f64; 4] {
    let mut world = room(count, 50);
    let before = talk(&mut world, hertz, 10);
    world.costs = Costs::default();
    let sent = talk(&mut world, hertz, 30);
    let Costs {
        frames,
        bytes,
        checks,
        copies,
        ..
    } = world.costs;
    let each = [frames, bytes, copies, checks];
    let each = each.map(|sum| sum as f64 / sent as f64 / (count - 1) as f64);
    println!("{count} members, {hertz} Hz: {each:.2?}");
    world.run(3 * SECOND);
    for (at, node) in world.nodes.iter().enumerate() {
        let others = (before + sent) as usize / count * (count - 1);
        assert_eq!((world.heard(at).len(), world.missed(at)), (others, 0));
        assert_eq!(node.rejected(), 0);
    }
    each
}

#[test]
#[ignore = "slow"]
fn in_a_busy_room_each_receiver_gets_one_copy() {
    let [frames, bytes, copies, checks] = costs(8, 30);
    // A relayed message needs a check, and two fast links may be shorter than a slow one.
    assert!(copies < 1.15 && frames < 1.2 && bytes < 290.0 && checks < 0.45);
    for hertz in [2, 20] {
        let [frames, bytes, copies, _] = costs(20, hertz);
        assert!(copies < 1.01 && frames < 1.3 && bytes < 290.0, "{hertz} Hz");
    }
}

#[test]
fn an_author_that_keeps_sending_reaches_everybody_in_the_fewest_hops_with_one_copy() {
    let mut world = World::new(20, 6, 56);
    (world.drops_walks, world.latency) = (true, Some(Duration::from_millis(30)));
    let steps = [1, 3, 8];
    for at in 0..20 {
        for step in steps {
            world.link(at, (at + step) % 20);
        }
    }
    world.run(5 * SECOND);
    talk(&mut world, 2, 10);
    world.costs = Costs::default();
    world.nodes.iter_mut().for_each(|node| node.events.clear());
    let sent = talk(&mut world, 2, 5);
    world.run(SECOND);
    // The fewest hops to the node that is this far ahead in the ring.
    let mut fewest = [u8::MAX; 20];
    fewest[0] = 0;
    for hops in 0..4 {
        for at in 0..20 {
            for step in steps.into_iter().flat_map(|step| [step, 20 - step]) {
                if fewest[at] == hops {
                    let next = &mut fewest[(at + step) % 20];
                    *next = (*next).min(hops + 1);
                }
            }
        }
    }
    for (at, node) in world.nodes.iter().enumerate() {
        assert!(world.heard(at).len() as u64 >= sent / 20 * 19, "node {at}");
        for event in &node.events {
            if let Output::Broadcast { message, hops, .. } = event {
                let author = world
                    .nodes
                    .iter()
                    .position(|node| node.me == message.origin)
                    .unwrap();
                assert_eq!(
                    *hops,
                    fewest[(at + 20 - author) % 20],
                    "from {author} to {at}"
                );
            }
        }
    }
    let copies = world.costs.copies as f64 / (sent * 19) as f64;
    assert!(copies < 1.05, "{copies:.2} copies for a delivery");
}

#[test]
fn in_a_room_that_its_links_cover_an_author_sends_directly() {
    let mut world = World::new(4, 6, 55);
    for (a, b) in [(0, 1), (0, 2), (0, 3), (1, 2), (1, 3), (2, 3)] {
        world.link(a, b);
    }
    world.run(5 * SECOND);
    let sent = talk(&mut world, 60, 5);
    world.run(SECOND);
    let events = world.nodes.iter().flat_map(|node| &node.events);
    let direct = events.filter(|event| matches!(event, Output::Broadcast { hops: 1, .. }));
    assert_eq!(direct.count() as u64, 3 * sent);
}

#[test]
fn a_quiet_room_floods_and_a_stall_does_not_make_a_busy_one_quiet() {
    let mut world = room(20, 56);
    let copies = |world: &mut World, pause| {
        world.run(pause);
        world.costs.copies = 0;
        world.say(0, 50, None);
        world.run(SECOND);
        world.costs.copies
    };
    assert!(copies(&mut world, SECOND) > 40 && copies(&mut world, SECOND) > 40);
    talk(&mut world, 5, 3);
    assert_eq!(copies(&mut world, 5 * SECOND), 19);
    assert!(copies(&mut world, 20 * SECOND) > 40);
}

/// The member with the most links in the tree.
fn innermost(world: &World) -> usize {
    let degree = |at: &usize| {
        let node = &world.nodes[*at];
        let links = node.links().into_iter();
        links
            .filter(|link| node.mesh().broadcast.tree.has(*link))
            .count()
    };
    (0..world.nodes.len()).max_by_key(degree).unwrap()
}

#[test]
#[ignore = "slow"]
fn a_member_that_delays_or_drops_inside_the_tree_is_routed_around() {
    for delay in [2 * SECOND, 1000 * SECOND] {
        let mut world = room(20, 57);
        let mut sent = talk(&mut world, 5, 3);
        let culprit = innermost(&world);
        world.nodes[culprit].delay = delay;
        sent += talk(&mut world, 5, 30);
        world.costs.fetched = 0;
        let later = talk(&mut world, 5, 20);
        assert!(
            world.costs.fetched < later * 19 / 50,
            "{} fetched",
            world.costs.fetched
        );
        world.run(SECOND * 3 / 2);
        for at in 0..20 {
            let others = (sent + later) as usize / 20 * 19;
            assert_eq!(
                (world.heard(at).len(), world.missed(at)),
                (others, 0),
                "node {at}"
            );
        }
        world.nodes[culprit].delay = Duration::ZERO;
        world.run(260 * SECOND);
        talk(&mut world, 5, 3);
        world.costs.copies = 0;
        let sent = talk(&mut world, 5, 5);
        assert!(world.costs.copies < sent * 20, "the detours have ended");
    }
}

#[test]
fn a_member_whose_copy_is_lost_hears_of_it_from_its_other_neighbours() {
    for lost in 0..6 {
        let mut world = room(20, 59);
        talk(&mut world, 5, 3);
        // After a pause, an author sends to all its neighbours.
        world.run(11 * SECOND);
        world.dead = vec![world.nodes[7].links()[lost]];
        let id = world.say(7, 50, None).id;
        world.dead.clear();
        world.run(2 * SECOND);
        assert!(
            (0..20).all(|at| at == 7 || world.delivered(at, id) == 1),
            "link {lost}"
        );
    }
}

#[test]
fn the_last_words_of_a_member_get_past_a_parent_that_drops_them() {
    let mut world = room(20, 58);
    talk(&mut world, 5, 3);
    world.run(SECOND);
    let mesh = world.nodes[7].mesh();
    let links = world.nodes[7].links();
    world.dead = links
        .iter()
        .copied()
        .filter(|link| mesh.broadcast.tree.has(*link))
        .collect();
    assert!(world.dead.len() < links.len());
    let id = world.say(7, 50, None).id;
    let now = world.nodes[7].clocks(world.now);
    world.nodes[7].mesh_mut().release_held(now);
    world.input(7, Input::Timeout);
    world.dead = links;
    world.run(3 * SECOND);
    assert!((0..20).all(|at| at == 7 || world.delivered(at, id) == 1));
}

#[test]
fn the_default_rate_carries_sixty_a_second() {
    let mut world = room(8, 51);
    for _ in 0..60 * 30 {
        world.say(0, 50, Some("cursor"));
        world.run(Duration::from_millis(16));
    }
    world.run(SECOND / 2);
    assert_eq!(world.heard(1).len(), 60 * 30);
    const { assert!(crate::rate::AUTHOR_RATE.per_second < 100.0) };
}

#[test]
fn when_a_link_is_lost_or_falls_silent_the_others_step_in() {
    for is_silent in [false, true] {
        for lost in 0..6 {
            let mut world = room(8, 52);
            let mut sent = Vec::new();
            for step in 0..200 {
                if step == 100 {
                    // Node 4 is the one that the author has no link to.
                    let link = world.nodes[4].links()[lost];
                    if is_silent {
                        world.dead.push(link);
                    } else {
                        world.cut(link);
                    }
                }
                sent.push(world.say(0, 50, None).id);
                world.run(SECOND / 30);
            }
            world.run(SECOND / 4);
            assert_eq!(world.heard(4), sent, "link {lost}");
        }
    }
}

#[test]
fn broadcasts_of_a_channel_are_repaired_and_count_towards_the_rate_of_their_author() {
    let mut world = room(8, 54);
    world.loss = 1.0;
    let id = world.say_in(Lane(1), 0, 10, None).id;
    world.loss = 0.0;
    world.run(40 * SECOND);
    assert!(world.nodes[1..].iter().all(|node| node.released == [id]));
    let link = world.nodes[1].links()[0];
    let mut accepted = 0;
    for _ in 0..1000 {
        let message = world.sign(5, Kind::Broadcast, Lane(1), &[0; 10], None);
        let id = message.id;
        world.push(1, link, message);
        accepted += usize::from(world.nodes[1].released.contains(&id));
    }
    assert_eq!(accepted, 400);
}
