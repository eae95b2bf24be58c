//! Direct messages among broadcasts.

use std::sync::Arc;
use std::time::Duration;

use easypeers_proto::crypto::envelope::Kind;
use easypeers_proto::wire::frame::{Frame, Route, Sealed, Way, Who};
use easypeers_proto::{MessageId, PeerId};
use rand::RngExt;

use crate::broadcast::Arrival;
use crate::mesh::{self, Input};
use crate::message::{Class, HOP_LIMIT};
use crate::peer::Output;
use crate::peer::world::World;

/// The frames that a node sends because of this input, with their class.
fn sent(world: &mut World, at: usize, input: Input) -> Vec<(u8, Class)> {
    let node = &mut world.nodes[at];
    let now = node.clocks(world.now);
    node.mesh_mut().handle(now, input);
    let outputs = std::iter::from_fn(|| node.mesh_mut().poll_output());
    let sent = outputs.filter_map(|output| match output {
        mesh::Output::Send { frame, class, .. } => Some((frame.kind(), class)),
        _ => None,
    });
    sent.collect()
}

/// Control frames push broadcasts out of a full outbox. What any member may flood must not.
#[test]
fn what_other_members_flood_gives_way_to_broadcasts() {
    let mut world = World::new(4, 6, 40);
    let link = world.link(0, 1);
    world.link(1, 2);
    world.link(1, 3);
    world.run(Duration::from_secs(1));
    let (id, to) = (MessageId::new([1; 20]), PeerId::new([2; 20]));
    let frame = |frame| Input::Frame { link, frame };
    let who = Who {
        id,
        to,
        hops: 0,
        hop_limit: HOP_LIMIT,
    };
    assert_eq!(
        sent(&mut world, 1, frame(Frame::Who(who))),
        [(Who::KIND, Class::Forwarded)]
    );
    let sealed = Sealed {
        id: MessageId::new([4; 20]),
        from: PeerId::new([3; 20]),
        to,
        body: vec![0; 10_000].into(),
    };
    let route = Route {
        hops: 0,
        hop_limit: HOP_LIMIT,
        flood: true,
        sealed: Arc::new(sealed),
    };
    assert_eq!(
        sent(&mut world, 1, frame(Frame::Route(route))),
        [(Route::KIND, Class::Forwarded)]
    );
    let ours = sent(&mut world, 1, Input::FindKeys(to));
    assert_eq!(ours, [(Who::KIND, Class::Control)]);
}

#[test]
fn every_question_that_the_budget_drops_is_counted() {
    let mut world = World::new(4, 6, 40);
    let links = [1, 2, 3].map(|other| world.link(0, other));
    world.run(Duration::from_secs(1));
    let mut dropped = 0;
    for (is_own, enough) in [(false, 10), (true, 20)] {
        while dropped < enough {
            let to = PeerId::new(world.rng.random());
            let who = Who {
                id: MessageId::new(world.rng.random()),
                to,
                hops: 0,
                hop_limit: HOP_LIMIT,
            };
            let input = match is_own {
                true => Input::FindKeys(to),
                false => Input::Frame {
                    link: links[world.rng.random_range(0..3)],
                    frame: who.into(),
                },
            };
            dropped += u64::from(sent(&mut world, 0, input).is_empty());
        }
        assert_eq!(world.nodes[0].mesh().frames_over_budget(), dropped);
        assert_eq!(world.nodes[0].rejected(), 0);
    }
}

/// A member can make others drop questions without breaking a rule, see the simulator's
/// `hostile-who-steady`.
#[test]
fn a_member_is_found_although_every_question_is_dropped() {
    let mut world = World::new(8, 2, 41);
    world.drops_questions = true;
    world.connect_randomly(2);
    let (wanted, keys) = (world.nodes[4].me, *world.nodes[4].identity.public());
    world.input(0, Input::FindKeys(wanted));
    world.run(Duration::from_secs(4));
    let found = world.nodes[0].events.iter().find_map(|event| match event {
        Output::Keys(_, keys) => *keys,
        _ => None,
    });
    assert_eq!(found, Some(keys));
    assert!(world.nodes[0].way(world.now, wanted).is_some());
    let mut events = world.nodes.iter().flat_map(|node| &node.events);
    assert!(!events.any(|event| matches!(event, Output::Broadcast { .. })));
}

/// One node broadcasts a lookup for another.
fn ask(world: &mut World, from: usize, wanted: usize) {
    let wanted = world.nodes[wanted].me;
    let message = world.message(from, Kind::Lookup, wanted.as_bytes());
    let chunks = Vec::new();
    world.input(from, Input::Publish { message, chunks });
}

/// How many lookups this node has broadcast.
fn lookups(world: &World, at: usize) -> usize {
    let is_lookup = |event: &&Output| matches!(event, Output::Published(message) if message.kind == Kind::Lookup);
    world.nodes[at].events.iter().filter(is_lookup).count()
}

#[test]
fn nothing_is_signed_if_a_question_is_answered() {
    let mut world = World::new(8, 2, 42);
    world.connect_randomly(2);
    world.input(0, Input::FindKeys(world.nodes[4].me));
    world.run(Duration::from_secs(12));
    assert_eq!([lookups(&world, 0), lookups(&world, 4)], [0, 0]);
}

#[test]
fn a_member_signs_few_lookups_however_many_it_wants_or_gets() {
    let mut world = World::new(2, 6, 43);
    world.link(0, 1);
    world.run(Duration::from_secs(1));
    for number in 0..200 {
        world.input(0, Input::FindKeys(PeerId::new([number; 20])));
    }
    world.run(Duration::from_secs(5));
    assert_eq!(lookups(&world, 0), 32);
    for _ in 0..30 {
        ask(&mut world, 1, 0);
        world.run(Duration::from_millis(100));
    }
    assert_eq!(lookups(&world, 0), 32 + 2, "one answer every 2 s");
}

/// Otherwise one member could use up the room for new authors, by making thousands of others
/// answer.
#[test]
fn nobody_answers_while_lookups_bring_many_new_authors() {
    let mut world = World::new(3, 2, 44);
    let links = [world.link(0, 1), world.link(0, 2)];
    world.run(Duration::from_secs(1));
    for _ in 0..700 {
        let author = PeerId::new(world.rng.random());
        let mut message = world.message(1, Kind::Lookup, author.as_bytes());
        Arc::get_mut(&mut message).unwrap().origin = author;
        for link in links {
            let arrival = Arrival {
                link,
                way: Way {
                    hops: 3,
                    ..Way::default()
                },
                message: Arc::clone(&message),
            };
            world.input(0, Input::Gossip(arrival));
        }
    }
    for answers in [0, 1] {
        ask(&mut world, 1, 0);
        world.run(Duration::from_secs(10));
        assert_eq!(lookups(&world, 0), answers);
    }
}
