//! The order in which the application gets an author's broadcasts.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use easypeers_proto::MessageId;
use easypeers_proto::crypto::envelope::Kind;
use easypeers_proto::crypto::place::{Lane, Order};
use easypeers_proto::wire::frame::Frame;
use rand::RngExt;

use crate::mesh::{Input, LinkId};
use crate::message::Signed;
use crate::peer::world::World;

const MS: Duration = Duration::from_millis(1);
const SECOND: Duration = Duration::from_secs(1);

/// Sizes that are flooded, go along the tree, and are fetched in pieces.
const PAYLOAD_SIZES: [usize; 6] = [1, 100, 1000, 2000, 16_000, 70_000];

/// Members in a row.
pub(super) fn chain(count: usize, seed: u64) -> (World, Vec<LinkId>) {
    let mut world = World::new(count, 2, seed);
    world.drops_walks = true;
    let links = (1..count).map(|at| world.link(at - 1, at)).collect();
    world.run(3 * SECOND);
    (world, links)
}

#[test]
fn small_and_large_broadcasts_keep_their_order() {
    let (mut world, _) = chain(4, 80);
    let sizes = PAYLOAD_SIZES
        .iter()
        .rev()
        .chain(&PAYLOAD_SIZES)
        .chain(PAYLOAD_SIZES.iter().rev());
    let sent: Vec<_> = sizes.map(|size| world.say(0, *size, None).id).collect();
    world.run(5 * SECOND);
    for at in 1..4 {
        assert_eq!(world.heard(at), sent, "node {at}");
        assert_eq!(world.missed(at), 0);
    }
}

/// The key of a latest message.
fn key_of(message: &Signed) -> Option<u32> {
    match message.place?.order {
        Order::Latest(key) => Some(key),
        Order::After(_) => None,
    }
}

/// With or without loss, on links that are replaced all the time.
#[test]
#[ignore = "slow"]
fn everything_arrives_once_and_in_order() {
    const NODES: usize = 12;
    for seed in 100..148 {
        let mut world = World::new(NODES, 4, seed);
        world.connect_randomly(4);
        world.loss = [0.0, 0.02, 0.1, 0.3][seed as usize % 4];
        let mut sent = Vec::new();
        for step in 0..300 {
            let from = world.rng.random_range(0..3);
            let size = PAYLOAD_SIZES[world.rng.random_range(0..PAYLOAD_SIZES.len())];
            // This stays well within what members keep for each other.
            let kept: usize = sent
                .iter()
                .map(|message: &Arc<Signed>| message.bytes.len())
                .sum();
            let size = if kept < 1_000_000 { size } else { 1 };
            let key = [None, None, Some("a"), Some("b")][world.rng.random_range(0..4)];
            sent.push(world.say(from, size, key));
            if step % 40 == 39 {
                let at = world.rng.random_range(0..NODES);
                if let Some(&link) = world.nodes[at].links().first() {
                    let [a, b] = world.cut(link);
                    world.link(b, a);
                }
            }
            let pause = world.rng.random_range(0..40);
            world.run(pause * MS);
        }
        world.loss = 0.0;
        world.run(70 * SECOND);
        for at in 0..NODES {
            let (node, heard) = (&world.nodes[at], world.heard(at));
            let once: BTreeSet<MessageId> = heard.iter().copied().collect();
            assert_eq!(once.len(), heard.len(), "twice at node {at}");
            let mut highest = Vec::new();
            for id in &heard {
                let message = sent.iter().find(|message| message.id == *id).unwrap();
                let lane = (message.origin, key_of(message));
                let is_behind = (highest.iter())
                    .any(|(other, sequence)| *other == lane && *sequence > message.sequence);
                assert!(!is_behind, "out of order at node {at}");
                highest.push((lane, message.sequence));
            }
            for message in sent.iter().filter(|message| message.origin != node.me) {
                let is_replaced = sent.iter().any(|newer| {
                    (newer.origin, key_of(newer)) == (message.origin, key_of(message))
                        && !newer.is_ordered()
                        && newer.sequence > message.sequence
                });
                assert!(is_replaced || once.contains(&message.id), "lost at {at}");
            }
            assert_eq!(world.missed(at), 0, "node {at}");
        }
    }
}

#[test]
fn a_lost_message_is_fetched_within_two_seconds() {
    let (mut world, _) = chain(3, 81);
    let first = world.say(0, 10, None).id;
    world.run(SECOND);
    world.loss = 1.0;
    let lost = world.say(0, 10, None).id;
    world.loss = 0.0;
    let last = world.say(0, 10, None).id;
    world.run(1900 * MS);
    for at in [1, 2] {
        assert_eq!(world.heard(at), [first, lost, last], "node {at}");
    }
}

#[test]
fn a_message_that_nobody_can_supply_is_reported_and_later_ones_follow() {
    let (mut world, links) = chain(3, 82);
    let first = world.say(0, 10, None).id;
    world.run(SECOND);
    world.loss = 1.0;
    let lost = world.say(0, 10, None);
    world.nodes[0].mesh_mut().discard(&lost);
    world.loss = 0.0;
    let held = world.say(0, 10, None).id;
    let cursor = world.say(0, 10, Some("cursor")).id;
    world.run(200 * MS);
    assert_eq!(world.heard(1), [first, cursor]);
    world.run(7 * SECOND);
    world.push(1, links[0], lost);
    world.run(40 * SECOND);
    for at in [1, 2] {
        assert_eq!(world.heard(at), [first, cursor, held], "node {at}");
        assert_eq!(world.missed(at), 1, "node {at}");
    }
}

#[test]
fn a_large_message_whose_author_crashes_is_reported_when_its_pieces_stay_away() {
    let (mut world, _) = chain(3, 79);
    world.piece = 100 * MS;
    world.say(0, 1 << 20, None);
    let next = world.say(0, 10, None).id;
    world.run(SECOND);
    world.crash(0);
    world.run(70 * SECOND);
    for at in [1, 2] {
        assert_eq!(
            (world.heard(at), world.missed(at)),
            (vec![next], 1),
            "node {at}"
        );
    }
}

#[test]
fn messages_wait_as_long_as_large_ones_before_them_make_progress() {
    let (mut world, _) = chain(3, 83);
    world.piece = 200 * MS;
    let sent = [1 << 20, 1 << 20, 10, 1 << 20, 10].map(|size| world.say(0, size, None).id);
    world.run(10 * SECOND);
    assert_eq!(world.heard(2), []);
    world.run(60 * SECOND);
    assert_eq!(world.heard(2), sent);
}

#[test]
fn each_channel_has_its_own_order() {
    let (mut world, _) = chain(3, 88);
    world.piece = 100 * MS;
    let [files, chat] = [1, 2].map(Lane);
    let file = world.say_in(files, 1, 1 << 20, None).id;
    let after_file = world.say_in(files, 1, 10, None).id;
    world.loss = 1.0;
    let lost = world.say_in(chat, 1, 10, None).id;
    world.loss = 0.0;
    let line = world.say_in(chat, 1, 10, None).id;
    let plain = world.say(1, 10, None).id;
    world.run(20 * SECOND);
    let released = &world.nodes[2].released;
    assert_eq!(*released, [plain, lost, line, file, after_file]);
}

#[test]
fn a_peer_that_leaves_gets_what_was_held() {
    let (mut world, _) = chain(2, 89);
    world.sign(0, Kind::Broadcast, Lane::PLAIN, b"never sent", None);
    let held = world.say(0, 10, None).id;
    world.run(SECOND);
    assert_eq!(world.heard(1), []);
    let node = &mut world.nodes[1];
    let now = node.clocks(world.now);
    node.mesh_mut().release_held(now);
    world.input(1, Input::Timeout);
    assert_eq!(world.heard(1), [held]);
}

#[test]
fn what_exceeds_the_room_waits_no_longer() {
    let (mut world, _) = chain(2, 84);
    // The author's positions keep offering a message that it never sends.
    world.nodes[0].drops = |frame| matches!(frame, Frame::Want(_));
    world.say(0, 10, None);
    world.run(SECOND);
    world.nodes[1].events.clear();
    world.loss = 1.0;
    world.say(0, 10, None);
    world.loss = 0.0;
    let sent = [13 << 20; 3].map(|size| world.say(0, size, None).id);
    let end = world.now + 25 * SECOND;
    while world.heard(1).is_empty() {
        assert!(world.now < end, "it has waited for the gap");
        world.run(10 * MS);
        world.nodes[1].mesh().check(2);
    }
    assert_eq!((world.heard(1), world.missed(1)), (sent.to_vec(), 1));
}

#[test]
fn beacons_and_lookups_hold_nothing_up() {
    let (mut world, _) = chain(2, 85);
    let first = world.say(0, 10, None).id;
    // They belong to no log, and need not arrive.
    world.message(0, Kind::Beacon, b"");
    world.message(0, Kind::Lookup, &[0; 20]);
    let second = world.say(0, 10, None).id;
    world.run(100 * MS);
    assert_eq!(world.heard(1), [first, second]);
}

#[test]
fn a_newcomer_does_not_wait_for_what_was_said_before_it_came() {
    let (mut world, links) = chain(3, 86);
    world.say(0, 10, None);
    world.cut(links[1]);
    world.run(10 * SECOND);
    world.restart(2, Duration::ZERO);
    world.link(1, 2);
    world.run(300 * MS);
    let id = world.say(0, 10, None).id;
    world.run(200 * MS);
    assert_eq!(world.heard(2), [id]);
}

/// A newcomer either asks for the messages from between its start and its first link, or does not
/// wait for them.
#[test]
fn a_newcomer_in_a_stream_hears_it_within_a_second() {
    let (mut world, links) = chain(3, 87);
    world.cut(links[1]);
    let mut sent = Vec::new();
    for step in 0..150 {
        match step {
            30 => world.restart(2, Duration::ZERO),
            60 => drop(world.link(1, 2)),
            _ => {}
        }
        sent.push(world.say(0, 10, None).id);
        world.run(16 * MS);
        assert!(step < 120 || !world.heard(2).is_empty(), "step {step}");
    }
    world.run(SECOND);
    // Its start is known to within a round trip to the author, in which five messages are sent.
    let heard = world.heard(2);
    assert!(sent.ends_with(&heard) && (120..=125).contains(&heard.len()));
}

#[test]
fn a_large_value_is_confirmed_again_if_the_report_was_lost_with_its_link() {
    let mut world = World::new(2, 4, 36);
    let link = world.link(0, 1);
    world.run(Duration::from_secs(1));
    world.nodes[0].drops =
        |frame| matches!(frame, Frame::ChunkRequest(request) if request.indices.is_empty());
    let id = world.say_in(Lane(1), 0, 100_000, None).id;
    world.run(Duration::from_secs(2));
    assert_eq!(world.unconfirmed(), [id]);

    world.nodes[0].drops = |_| false;
    world.cut(link);
    world.link(0, 1);
    world.run(Duration::from_secs(2));
    assert_eq!(world.unconfirmed(), []);
}
