//! Whether our broadcasts have arrived: on slow links, and when links are lost.

use std::sync::Arc;
use std::time::Duration;

use easypeers_proto::MessageId;
use easypeers_proto::crypto::envelope::Kind;
use easypeers_proto::crypto::manifest::{CHUNK, Manifest};

use crate::mesh::Input;
use crate::peer::Output;
use crate::peer::world::World;

/// Publishes a large broadcast of node 0.
fn publish_large(world: &mut World, byte: u8, size: usize) -> MessageId {
    let data = vec![byte; size];
    let message = world.message(0, Kind::Manifest, &Manifest::encode(&data));
    let (id, chunks) = (message.id, data.chunks(CHUNK).map(Arc::from).collect());
    world.input(0, Input::Publish { message, chunks });
    id
}

/// How many large broadcasts a node has got.
fn whole(world: &World, at: usize) -> usize {
    let events = world.nodes[at].events.iter();
    let whole = |event: &&Output| matches!(event, Output::Broadcast { data: Some(_), .. });
    events.filter(whole).count()
}

/// The last ones go out long after the time for which neighbours keep small messages. Those that
/// were signed when there was room reach members further away as well.
#[test]
fn on_a_slow_link_all_large_broadcasts_arrive() {
    const MESSAGE_COUNT: u8 = 20;
    const MESSAGE_BYTES: usize = 1 << 20;
    for (nodes, waits_for_room) in [(2, false), (4, true)] {
        let mut world = World::new(nodes, 4, 40);
        for at in 1..nodes {
            world.link(at - 1, at);
        }
        world.run(Duration::from_secs(1));
        world.piece = Duration::from_millis(800);
        for at in 0..MESSAGE_COUNT {
            while waits_for_room && !world.nodes[0].mesh().has_room(world.now, MESSAGE_BYTES) {
                world.run(Duration::from_secs(1));
            }
            publish_large(&mut world, at, MESSAGE_BYTES);
        }
        let mut moved = world.now;
        while let Some(last) = world.nodes[0].mesh().unconfirmed().map(|(_, at)| at).max() {
            moved = moved.max(last);
            assert!(world.now < moved + Duration::from_secs(15), "no progress");
            world.run(Duration::from_secs(1));
        }
        assert!(world.now > Duration::from_secs(300), "not long enough");
        // Each has a neighbour that has it. The others still fetch some.
        world.run(Duration::from_secs(1000));
        for at in 1..nodes {
            assert_eq!(
                whole(&world, at),
                usize::from(MESSAGE_COUNT),
                "node {at} of {nodes}"
            );
        }
    }
}

/// However long ago it was sent.
#[test]
fn what_nobody_received_is_not_forgotten() {
    let mut world = World::new(2, 6, 41);
    let link = world.link(0, 1);
    world.run(Duration::from_secs(1));
    world.dead.push(link);
    let small = world.publish(0);
    let large = publish_large(&mut world, 7, 1 << 20);
    world.run(Duration::from_secs(1000));
    assert_eq!(world.unconfirmed(), [small, large]);
}

/// The answer was lost with the link. A new link shows that the message was not.
#[test]
fn a_neighbour_that_returns_confirms_what_it_has() {
    let mut world = World::new(2, 6, 42);
    let link = world.link(0, 1);
    world.run(Duration::from_secs(1));
    let id = world.publish(0);
    while world.delivered(1, id) == 0 {
        world.run(Duration::from_millis(1));
    }
    world.dead.push(link);
    for at in 0..2 {
        world.input(at, Input::LinkClosed(link));
    }
    assert_eq!(world.unconfirmed(), [id]);
    world.link(0, 1);
    world.run(Duration::from_secs(1));
    assert_eq!(world.unconfirmed(), []);
    assert_eq!((world.delivered(1, id), world.costs.fetched), (1, 0));
}

#[test]
fn a_neighbour_that_returns_confirms_hundreds_of_messages() {
    let mut world = World::new(2, 6, 44);
    let link = world.link(0, 1);
    world.run(Duration::from_secs(1));
    let ids = [(); 150].map(|()| world.publish(0));
    while world.delivered(1, ids[149]) == 0 {
        world.run(Duration::from_millis(1));
    }
    world.dead.push(link);
    for at in 0..2 {
        world.input(at, Input::LinkClosed(link));
    }
    assert!(world.unconfirmed().len() > 100);
    world.link(0, 1);
    world.run(Duration::from_secs(5));
    assert_eq!(world.unconfirmed(), []);
}

/// The queue for a slow neighbour has no room for the message. The other neighbour is lost with its
/// copy.
#[test]
fn a_message_that_was_dropped_for_a_slow_neighbour_has_not_arrived() {
    let mut world = World::new(3, 6, 43);
    let [slow, fast] = [1, 2].map(|at| world.link(0, at));
    world.run(Duration::from_secs(1));
    world.full.push(slow);
    world.dead.push(fast);
    let id = world.publish(0);
    world.run(Duration::from_secs(5));
    assert_eq!(world.unconfirmed(), [id]);
    world.full.clear();
    world.input(0, Input::LinkClosed(fast));
    // The neighbour has asked in vain several times, and waits longer each time.
    world.run(Duration::from_secs(6));
    assert_eq!(world.delivered(1, id), 1);
    assert_eq!(world.unconfirmed(), []);
}
