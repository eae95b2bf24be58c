//! The tree of broadcasts, when links come and go.

use std::time::Duration;

use easypeers_proto::MessageId;
use easypeers_proto::crypto::envelope::Kind;

use super::world::World;
use crate::mesh::{Input, LinkId, Output};

const LARGE: [u8; 2000] = [7; 2000];

/// A mesh whose tree has grown.
fn grown(seed: u64) -> World {
    let mut world = World::new(16, 4, seed);
    for at in 0..16 {
        world.link(at, (at + 1) % 16);
        world.link(at, (at + 5) % 16);
    }
    world.run(Duration::from_secs(15));
    for from in [0, 5, 9, 14, 3] {
        publish(&mut world, from);
        world.run(Duration::from_secs(3));
    }
    world
}

fn publish(world: &mut World, from: usize) -> MessageId {
    let message = world.message(from, Kind::Broadcast, &LARGE);
    let id = message.id;
    let chunks = Vec::new();
    world.input(from, Input::Publish { message, chunks });
    id
}

/// The links of the tree at this node.
fn eager(world: &World, at: usize) -> Vec<LinkId> {
    let mesh = &world.nodes[at].mesh;
    let links = mesh.neighbors.others(None).into_iter();
    links.filter(|id| mesh.broadcast.is_eager(*id)).collect()
}

#[test]
fn a_message_takes_one_way_to_everybody() {
    let mut world = grown(61);
    world.copies = 0;
    let id = publish(&mut world, 7);
    world.run(Duration::from_secs(3));
    assert!((0..16).all(|at| at == 7 || world.delivered(at, id) == 1));
    assert!(world.copies <= 17, "{} copies for 15 others", world.copies);
}

/// The links of the tree. Both ends of each must agree.
fn tree(world: &World) -> Vec<LinkId> {
    let mut ends: Vec<LinkId> = (0..world.nodes.len())
        .flat_map(|at| eager(world, at))
        .collect();
    ends.sort_unstable();
    assert!(
        ends.chunks(2)
            .all(|pair| pair.len() == 2 && pair[0] == pair[1]),
        "{ends:?}"
    );
    ends.into_iter().step_by(2).collect()
}

#[test]
fn where_a_link_of_the_tree_is_lost_another_takes_its_place() {
    for seed in 62..66 {
        let mut world = grown(seed);
        world.drops_walks = true;
        assert_eq!(tree(&world).len(), 15);
        world.cut(eager(&world, 2)[0]);
        let id = publish(&mut world, 11);
        world.run(Duration::from_secs(3));
        assert!((0..16).all(|at| at == 11 || world.delivered(at, id) == 1));
        assert_eq!(tree(&world).len(), 15);
    }
}

#[test]
fn whichever_member_is_lost_the_others_have_one_tree_again() {
    for lost in 0..16 {
        let mut world = grown(69);
        world.drops_walks = true;
        for link in world.nodes[lost].links() {
            world.cut(link);
        }
        world.run(Duration::from_secs(3));
        assert_eq!(tree(&world).len(), 14, "node {lost}");
        world.copies = 0;
        let id = publish(&mut world, (lost + 1) % 16);
        world.run(Duration::from_secs(1));
        assert_eq!((0..16).map(|at| world.delivered(at, id)).sum::<usize>(), 14);
        assert_eq!(world.copies, 14);
    }
}

/// Four members with every pair linked. The links of their ring take 10 ms, and the two across it `across_ms`. Returns how many of
/// these two are in the tree.
fn links_across(seed: u64, across_ms: u64) -> usize {
    let mut world = World::new(4, 3, seed);
    world.drops_walks = true;
    let across = [0, 1].map(|at| world.link_with_latency(at, at + 2, across_ms));
    for at in 0..4 {
        world.link_with_latency(at, (at + 1) % 4, 10);
    }
    world.run(Duration::from_secs(3));
    let tree = tree(&world);
    assert_eq!(tree.len(), 3);
    across.iter().filter(|link| tree.contains(link)).count()
}

#[test]
fn the_tree_avoids_a_slow_link_and_stays_shallow_if_all_are_fast() {
    for seed in 72..80 {
        assert_eq!(links_across(seed, 99), 0);
        assert_eq!(links_across(seed, 30), 1);
    }
}

#[test]
fn a_faster_link_joins_the_tree_when_what_was_on_its_way_has_arrived() {
    let mut world = World::new(4, 3, 80);
    world.drops_walks = true;
    for at in 0..3 {
        world.link_with_latency(at, at + 1, 80);
    }
    world.run(Duration::from_secs(3));
    let link = world.link_with_latency(0, 3, 10);
    world.run(Duration::from_millis(900));
    assert!(!tree(&world).contains(&link));
    world.run(Duration::from_secs(1));
    assert!(tree(&world).contains(&link));
}

#[test]
fn a_ring_that_is_longer_than_any_path_settles() {
    let mut world = World::new(90, 2, 70);
    world.drops_walks = true;
    for at in 0..90 {
        world.link(at, (at + 1) % 90);
    }
    world.run(Duration::from_secs(15));
    assert_eq!(tree(&world).len(), 89);
    let id = publish(&mut world, 0);
    world.run(Duration::from_secs(10));
    assert!((1..90).all(|at| world.delivered(at, id) == 1));
}

#[test]
fn members_without_the_tree_get_larger_broadcasts_about_once() {
    let mut world = World::new(16, 4, 71);
    for at in [1, 2, 6, 11] {
        world.nodes[at].lacks_tree = true;
    }
    for at in 0..16 {
        world.link(at, (at + 1) % 16);
        world.link(at, (at + 5) % 16);
    }
    world.run(Duration::from_secs(5));
    for from in (0..16).chain(0..16) {
        world.copies = 0;
        let id = publish(&mut world, from);
        world.run(Duration::from_secs(3));
        assert!((0..16).all(|at| at == from || world.delivered(at, id) == 1));
    }
    assert!(world.copies <= 19, "{} copies for 15 others", world.copies);
}

#[test]
fn a_new_link_joins_the_tree_only_in_place_of_another() {
    let mut world = grown(66);
    world.input(2, Input::SetMaxPeers(5));
    world.input(12, Input::SetMaxPeers(5));
    let link = world.link(2, 12);
    world.run(Duration::from_millis(500));
    world.run(Duration::from_secs(1));
    assert!(world.nodes[2].mesh.neighbors.is_up(link));
    assert_eq!(tree(&world).len(), 15);
    let mut world = World::new(2, 4, 67);
    let link = world.link(0, 1);
    world.run(Duration::from_secs(1));
    assert_eq!(eager(&world, 0), [link]);
    assert_eq!(eager(&world, 1), [link]);
}

#[test]
fn peers_of_easypeers_1_are_none_of_the_tree() {
    let mut world = World::new(2, 4, 68);
    let link = LinkId(1);
    world.ends.insert(link, [0, 1]);
    let peer = world.nodes[1].me;
    let input = Input::LinkAdmitted {
        link,
        peer,
        keys: None,
        offered: true,
        token: 1,
    };
    let now = world.nodes[0].clocks(world.now);
    world.nodes[0].mesh.handle(now, input);
    while let Some(output) = world.nodes[0].mesh.poll_output() {
        assert!(!matches!(output, Output::Send { .. }), "{output:?}");
    }
    assert!(world.nodes[0].mesh.neighbors.is_up(link));
}
