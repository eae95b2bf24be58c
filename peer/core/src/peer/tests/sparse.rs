//! In a room whose members keep few links, a link that is closed on purpose can be the last one
//! between two parts. No link breaks then, so nobody is reported as usual. Each test chooses all
//! links itself.

use std::time::Duration;

use super::takeover::{join, until};
use crate::mesh::LinkId;
use crate::peer::Output;
use crate::peer::world::{Arrival, Plain, SECOND, STEP, World};
use crate::reasons::Explanation;
use crate::signal;
use crate::tracker::TrackerId;

/// Two groups of `size` members. Within a group, everybody is linked to everybody. The newest link
/// joins the groups, and is returned. Its ends have the highest peer addresses, so neither is the
/// root of the tree.
fn two_groups(size: usize, max_peers: usize, seed: u64) -> (World, LinkId) {
    let mut world = World::room(max_peers, seed);
    for group in [0, size] {
        for at in group..group + size {
            join(&mut world, false, (at > group).then_some(group));
            (group + 1..at).for_each(|other| _ = world.link(at, other));
        }
    }
    let highest = |group: usize| (group..group + size).max_by_key(|at| world.nodes[*at].me);
    let [first, second] = [0, size].map(|group| highest(group).unwrap());
    let between = world.link(first, second);
    until(&mut world, lists_are_whole);
    for at in 0..2 * size {
        let (tracker, size) = (TrackerId::new(0), 2 * size);
        world.act(at, |peer, now| {
            peer.handle_signal(now, signal::Input::SwarmSize { tracker, size }, &Plain);
        });
    }
    // Members that have only just been heard of would pass a roll call.
    world.run(15 * SECOND);
    world.nodes.iter_mut().for_each(|node| node.events.clear());
    (world, between)
}

fn listed(world: &World, at: usize) -> usize {
    world.nodes[at].peer.members().list().count()
}

fn lists_are_whole(world: &World) -> bool {
    (0..world.nodes.len()).all(|at| listed(world, at) == world.nodes.len() - 1)
}

fn close_on_purpose(world: &mut World, link: LinkId) {
    for end in world.ends[&link] {
        world.deliver(end, link, Arrival::Closed { is_goodbye: true });
    }
}

fn has_happened(world: &World, is_meant: impl Fn(&Output) -> bool) -> bool {
    world
        .nodes
        .iter()
        .flat_map(|node| &node.events)
        .any(is_meant)
}

fn has_made_offer(world: &World) -> bool {
    has_happened(world, |event| {
        matches!(event, Output::Signal(signal::Output::MakeOffer { .. }))
    })
}

fn is_searching(world: &World) -> bool {
    world.nodes.iter().any(|node| node.peer.search.is_running())
}

fn has_seen_leave(world: &World) -> bool {
    has_happened(world, |event| {
        matches!(event, Output::Explain(Explanation::Leave(..)))
    })
}

#[test]
fn members_with_a_surplus_link_keep_the_only_link_between_two_groups() {
    for seed in 0..10 {
        let (mut world, between) = two_groups(4, 3, seed);
        world.run(90 * SECOND);
        assert!(world.ends.contains_key(&between));
        assert!((0..8).all(|at| world.degree(at) <= 3));
        assert_eq!(world.reachable(0, |_| true).len(), 8);
    }
}

#[test]
fn a_room_that_a_goodbye_has_partitioned_makes_an_offer_and_loses_nobody() {
    for (max_peers, seed) in (0..10).flat_map(|seed| [3, 4, 6].map(|most| (most, seed))) {
        let (mut world, between) = two_groups(3, max_peers, seed);
        let [first, second] = world.ends[&between];
        close_on_purpose(&mut world, between);
        let took = until(&mut world, has_made_offer);
        assert!(took < 5 * SECOND / 2, "{max_peers}, {seed}: {took:?}");

        world.link(first, second);
        world.run(60 * SECOND);
        assert!(lists_are_whole(&world) && !has_seen_leave(&world));
    }
}

#[test]
fn if_no_offer_helps_the_part_without_the_root_learns_that_the_other_is_out_of_reach() {
    let (mut world, between) = two_groups(3, 3, 1);
    close_on_purpose(&mut world, between);
    let took = until(&mut world, |world| {
        (0..6).filter(|at| listed(world, *at) == 2).count() == 3
    });
    assert!(took < 17 * SECOND, "{took:?}");
}

/// Closes each link within the groups in a room of its own, and returns the longest time for which
/// anybody searched. A neighbour of the root gives the root up as soon as their link ends, although
/// another path remains.
fn longest_needless_search(max_peers: usize) -> Duration {
    let searches = (0..6).map(|index| {
        let (mut world, _) = two_groups(3, max_peers, 1);
        let link = *world.ends.keys().nth(index).unwrap();
        close_on_purpose(&mut world, link);
        let (end, mut searched) = (world.now + 20 * SECOND, Duration::ZERO);
        while world.now < end {
            world.step();
            if is_searching(&world) {
                searched += STEP;
            }
        }
        assert!(!has_seen_leave(&world), "{link:?}");
        searched
    });
    searches.max().unwrap()
}

/// The search would make its first offer after a second.
#[test]
fn a_root_that_is_within_reach_ends_the_search_before_its_first_offer() {
    for max_peers in [3, 4] {
        let longest = longest_needless_search(max_peers);
        assert!((STEP..SECOND).contains(&longest), "{longest:?}");
    }
}

/// Links are exchanged all the time, and a report with its refutation passes through the whole
/// room.
#[test]
fn a_member_with_more_links_does_not_report_a_root_that_another_neighbour_reaches() {
    assert_eq!(longest_needless_search(5), Duration::ZERO);
}

/// The last link between the groups starts at each member in turn, so in one of the rooms it starts
/// at the root.
#[test]
fn a_member_with_more_links_reports_a_root_that_its_neighbours_reach_only_through_it() {
    for at in 0..6 {
        let (mut world, between) = two_groups(3, 6, 1);
        let is_across = |other: &usize| other / 3 != at / 3;
        let other = (0..6).find(|other| is_across(other) && !world.ends[&between].contains(other));
        let link = world.link(at, other.unwrap());
        world.run(5 * SECOND);
        close_on_purpose(&mut world, between);
        world.run(15 * SECOND);
        assert!(!is_searching(&world));
        world.nodes.iter_mut().for_each(|node| node.events.clear());

        close_on_purpose(&mut world, link);
        let took = until(&mut world, is_searching);
        assert!(took < 3 * SECOND / 2, "{took:?}");
        let took = until(&mut world, has_made_offer);
        assert!(took < 3 * SECOND / 2, "the first offer took {took:?}");
    }
}

/// A chain of members, each linked to the two before it. The only way from the first `small` ones
/// to the `large` rest leads through the member with the number `small`, which then crashes.
fn chain_with_crash(small: usize, large: usize, seed: u64) -> World {
    let mut world = World::room(4, seed);
    let size = small + 1 + large;
    for at in 0..size {
        join(&mut world, false, at.checked_sub(1));
        if at >= 2 && at != small + 1 {
            world.link(at, at - 2);
        }
    }
    until(&mut world, lists_are_whole);
    for at in 0..size {
        world.act(at, |peer, now| {
            peer.on_swarm_size(now, TrackerId::new(0), size, &Plain);
        });
    }
    world.run(15 * SECOND);
    world.crash(small);
    world
}

#[test]
fn a_small_part_that_a_crash_has_cut_off_searches_before_its_roll_call_ends() {
    for seed in 0..5 {
        let mut world = chain_with_crash(3, 9, seed);
        until(&mut world, |world| world.nodes[0].peer.search.is_running());
        // The first offer takes a second, and the link may take a few more.
        world.run(4 * SECOND);
        world.link(0, 12);
        for _ in 0..30 {
            world.run(SECOND);
            for at in [0, 1, 2, 12] {
                assert_eq!(listed(&world, at), 11, "member {at}, seed {seed}");
            }
        }
    }
}
