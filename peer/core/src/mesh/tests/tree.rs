//! The tree that carries the broadcasts of occasional authors, when links come and go.

use std::time::Duration;

use easypeers_proto::MessageId;
use easypeers_proto::crypto::envelope::Kind;
use easypeers_proto::wire::frame::{Frame, Tree};

use crate::mesh::{Input, LinkId, Output};
use crate::peer::Outgoing;
use crate::peer::world::{Arrival, World};
use crate::testing::STARTED_MS;

const LARGE_PAYLOAD: [u8; 2000] = [7; 2000];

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
    let message = world.message(from, Kind::Broadcast, &LARGE_PAYLOAD);
    let id = message.id;
    let chunks = Vec::new();
    world.input(from, Input::Publish { message, chunks });
    id
}

/// The links of the tree at this node.
fn tree_links(world: &World, at: usize) -> Vec<LinkId> {
    let mesh = world.nodes[at].mesh();
    let links = mesh.neighbors.others(None).into_iter();
    links.filter(|id| mesh.broadcast.tree.has(*id)).collect()
}

#[test]
fn a_message_takes_one_way_to_everybody() {
    let mut world = grown(61);
    world.costs.copies = 0;
    let id = publish(&mut world, 7);
    world.run(Duration::from_secs(3));
    assert!((0..16).all(|at| at == 7 || world.delivered(at, id) == 1));
    assert!(
        world.costs.copies <= 17,
        "{} copies for 15 others",
        world.costs.copies
    );
}

#[test]
fn a_quiet_room_floods_unless_it_is_large_and_then_positions_repair_what_a_crash_loses() {
    for (size, copies) in [(16, 36..50), (300, 15..33)] {
        let mut world = grown(61);
        world.drops_walks = true;
        (0..16).for_each(|at| world.input(at, Input::SwarmSize(size)));
        for from in 0..16 {
            world.say(from, 50, None);
            world.run(Duration::from_millis(400));
        }
        let inner = (0..16)
            .max_by_key(|at| tree_links(&world, *at).len())
            .unwrap();
        let deliveries = |world: &mut World| {
            let from = (inner + 8) % 16;
            let (message, chunks) = (world.message(from, Kind::Broadcast, b"hi"), Vec::new());
            let id = message.id;
            world.input(from, Input::Publish { message, chunks });
            world.run(Duration::from_secs(5));
            (0..16).map(|at| world.delivered(at, id)).sum::<usize>()
        };
        world.costs.copies = 0;
        assert_eq!(deliveries(&mut world), 15);
        assert!(
            copies.contains(&world.costs.copies),
            "{}",
            world.costs.copies
        );
        world.sleep(inner);
        assert_eq!(deliveries(&mut world), 14);
    }
}

/// The links of the tree. Both ends of each must agree.
fn tree(world: &World) -> Vec<LinkId> {
    let mut ends: Vec<LinkId> = (0..world.nodes.len())
        .flat_map(|at| tree_links(world, at))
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
        world.cut(tree_links(&world, 2)[0]);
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
        world.costs.copies = 0;
        let id = publish(&mut world, (lost + 1) % 16);
        world.run(Duration::from_secs(1));
        assert_eq!((0..16).map(|at| world.delivered(at, id)).sum::<usize>(), 14);
        assert_eq!(world.costs.copies, 14);
    }
}

/// The member that has no parent.
fn root(world: &World) -> usize {
    let is_root = |at: &usize| world.nodes[*at].mesh().broadcast.tree.parent().is_none();
    (0..world.nodes.len()).find(is_root).unwrap()
}

#[test]
fn a_root_that_gives_up_a_link_stays_the_root() {
    let mut world = World::room(6, 62);
    for _ in 0..16 {
        world.add_member(None, false, 0);
    }
    world.connect_randomly(6);
    world.drops_walks = true;
    world.run(Duration::from_secs(15));
    let old = root(&world);
    let link = world.nodes[old].links()[0];
    for at in world.ends[&link] {
        world.nodes[at].peer.on_goodbye(link);
    }
    world.cut(link);
    world.run(Duration::from_secs(3));
    assert_eq!((root(&world), tree(&world).len()), (old, 15));
}

#[test]
fn many_fast_links_in_place_of_a_slow_one_are_no_sign_of_a_lost_root() {
    let mut world = World::new(10, 3, 71);
    world.drops_walks = true;
    // The member with the lowest address becomes the root.
    let mut line: Vec<usize> = (0..10).collect();
    line.sort_unstable_by_key(|at| world.nodes[*at].me);
    world.link_with_latency(line[0], line[1], 99);
    for pair in line[1..].windows(2) {
        world.link_with_latency(pair[0], pair[1], 10);
    }
    let shortcut = world.link_with_latency(line[1], line[9], 99);
    world.run(Duration::from_secs(5));
    assert_eq!(root(&world), line[0]);
    assert!(tree(&world).contains(&shortcut));
    world.cut(shortcut);
    world.run(Duration::from_secs(3));
    assert_eq!((root(&world), tree(&world).len()), (line[0], 9));
}

/// Node 0 of 64 names this place to its neighbours, and stays in the tree that it was in.
fn lied_to(generation: u64, cost: u32, members: u8) -> World {
    let mut world = World::new(64, 6, 81);
    world.drops_walks = true;
    for at in 0..64 {
        for step in [1, 5, 18] {
            world.link(at, (at + step) % 64);
        }
    }
    world.run(Duration::from_secs(3));
    // The liar says nothing else about the tree.
    world.nodes[0].drops = |frame| matches!(frame, Frame::Tree(_));
    let place = Tree::new(
        generation,
        cost,
        (0..members).map(|member| [member; 4]).collect(),
    );
    for link in world.nodes[0].links() {
        world.send(
            0,
            link,
            Arrival::Frame(Outgoing::Frame(place.clone().into())),
        );
    }
    world.run(Duration::from_secs(2));
    world
}

#[test]
fn a_false_root_does_not_outlive_the_liar() {
    for (generation, cost, members) in [
        (u64::MAX, 0, 2),
        (STARTED_MS, 0, 2),
        (STARTED_MS, 0, 32),
        (STARTED_MS, u32::MAX - 100, 32),
        (STARTED_MS, u32::MAX, 32),
    ] {
        println!("generation {generation}, cost {cost}, {members} members");
        let mut world = lied_to(generation, cost, members);
        for link in world.nodes[0].links() {
            world.cut(link);
        }
        world.run(Duration::from_secs(10));
        assert_eq!(tree(&world).len(), 62);
        world.costs.copies = 0;
        let id = publish(&mut world, 1);
        world.run(Duration::from_secs(2));
        assert!((2..64).all(|at| world.delivered(at, id) == 1));
        assert_eq!(world.costs.copies, 62);
    }
}

/// An honest clock may be ahead of ours.
#[test]
fn a_neighbour_whose_generation_is_early_gets_everything_and_counts_later() {
    let mut world = lied_to(STARTED_MS + 10_000, 0, 2);
    let ends = |world: &World| (1..64).map(|at| tree_links(world, at).len()).sum::<usize>();
    // The others have a tree of their own, and each of the six links to node 0 is in it too.
    assert_eq!(ends(&world), 2 * 62 + 6);
    world.run(Duration::from_secs(8));
    // Now these six links are part of the tree.
    assert_eq!(ends(&world), 2 * 57 + 6);
}

/// Four members with every pair linked. The links of their ring take 10 ms, and the two across it
/// `across_ms`. Returns how many of these two are in the tree.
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
fn a_new_link_joins_the_tree_only_in_place_of_another() {
    let mut world = grown(66);
    world.input(2, Input::SetMaxPeers(5));
    world.input(12, Input::SetMaxPeers(5));
    let link = world.link(2, 12);
    world.run(Duration::from_millis(500));
    world.run(Duration::from_secs(1));
    assert!(world.nodes[2].mesh().neighbors.is_up(link));
    assert_eq!(tree(&world).len(), 15);
    let mut world = World::new(2, 4, 67);
    let link = world.link(0, 1);
    world.run(Duration::from_secs(1));
    assert_eq!(tree_links(&world, 0), [link]);
    assert_eq!(tree_links(&world, 1), [link]);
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
    world.nodes[0].mesh_mut().handle(now, input);
    while let Some(output) = world.nodes[0].mesh_mut().poll_output() {
        assert!(!matches!(output, Output::Send { .. }), "{output:?}");
    }
    assert!(world.nodes[0].mesh().neighbors.is_up(link));
}

#[test]
fn a_busy_room_exchanges_links_that_are_outside_its_tree() {
    let (mut exchanged, mut of_the_tree) = (0, 0);
    for seed in 1..=3 {
        let mut world = World::new(40, 6, seed);
        world.connect_randomly(6);
        world.run(Duration::from_secs(90));
        for turn in 0..1500 {
            let links: Vec<_> = world.ends.keys().copied().collect();
            let tree: Vec<_> = (0..40).flat_map(|at| tree_links(&world, at)).collect();
            publish(&mut world, turn % 40);
            world.run(Duration::from_millis(80));
            for link in links
                .iter()
                .filter(|link| turn > 100 && !world.ends.contains_key(link))
            {
                exchanged += 1;
                of_the_tree += usize::from(tree.contains(link));
            }
        }
    }
    println!("{of_the_tree} of {exchanged} exchanged links were in the tree");
    assert!(exchanged >= 45 && of_the_tree * 8 <= exchanged);
}
