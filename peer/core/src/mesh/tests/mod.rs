//! What a mesh of cores does.

mod arrival;
mod clock;
mod direct;
mod healing;
mod history;
mod order;
mod rooms;
mod talk;
mod tree;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use easypeers_proto::crypto::envelope::Kind;
use easypeers_proto::crypto::manifest::{CHUNK, Manifest};
use easypeers_proto::wire::frame::{ChunkRequest, RouteError, Sealed};
use easypeers_proto::{MessageId, PeerId};
use rand::RngExt;

use super::{Input, LinkId, Reason};
use crate::direct::Outcome;
use crate::peer::world::World;
use crate::peer::{Answer, Call, Failure, Output};
use crate::routing::Basis;

/// Whether a direct message of the first node has its receipt.
fn is_acknowledged(world: &World, call: Call) -> bool {
    matches!(
        world.answer(0, call),
        Some(Ok(Answer::Receipt(Outcome::Delivered { hops: 1.., .. })))
    )
}

#[test]
fn a_broadcast_reaches_everybody_once() {
    let mut world = World::new(60, 6, 11);
    world.connect_randomly(6);
    world.costs.copies = 0;
    let id = world.publish(0);
    world.run(Duration::from_secs(5));
    assert_eq!(world.delivered(0, id), 0, "not to its author");
    for at in 1..60 {
        assert_eq!(world.delivered(at, id), 1, "node {at}");
    }
    let extra = world.costs.copies as f64 / 59.0 - 1.0;
    println!("copies beyond the first, per peer: {extra:.2}");
    assert!(
        extra < 4.5,
        "a flood crosses each link at most once each way"
    );
}

#[test]
fn a_broadcast_waits_for_the_first_link_and_then_gives_up() {
    let mut world = World::new(2, 6, 12);
    let call = world.broadcast(0, b"hello");
    world.run(Duration::from_secs(9));
    assert_eq!(world.answer(0, call), None);
    world.link(0, 1);
    world.run(Duration::from_secs(1));
    let [id] = world.heard(1)[..] else {
        panic!("{:?}", world.heard(1));
    };
    assert_eq!(world.answer(0, call), Some(&Ok(Answer::Sent(id))));
    let mut alone = World::new(2, 6, 13);
    let call = alone.broadcast(0, b"hello");
    alone.run(Duration::from_secs(11));
    assert_eq!(alone.answer(0, call), Some(&Err(Failure::NoLink)));
    alone.link(0, 1);
    alone.run(Duration::from_secs(10));
    assert_eq!(
        (alone.heard(1), alone.missed(1)),
        (vec![], 0),
        "it has left no gap"
    );
}

/// It has a number, so dropping it would leave a gap in the log.
#[test]
fn a_signed_broadcast_outlasts_a_long_wait_for_a_link() {
    let mut world = World::new(2, 6, 12);
    world.run(Duration::from_secs(1));
    let id = world.publish(0);
    world.run(Duration::from_secs(60));
    assert_eq!(world.unconfirmed(), [id]);
    world.link(0, 1);
    world.run(Duration::from_secs(1));
    assert_eq!((world.heard(1), world.unconfirmed()), (vec![id], vec![]));
}

#[test]
fn a_message_of_another_time_or_of_oneself_is_refused() {
    let mut world = World::new(2, 6, 14);
    let link = world.link(0, 1);
    world.run(Duration::from_secs(1));
    for (origin, offset) in [(0, 400_000_u64), (1, 0)] {
        let mut message = world.message(origin, Kind::Broadcast, b"old");
        Arc::get_mut(&mut message).unwrap().time_ms -= offset;
        let id = message.id;
        world.push(1, link, message);
        assert_eq!(world.delivered(1, id), 0);
    }
    assert_eq!(world.nodes[1].rejected(), 2);
}

/// Anyone can pose as any number of peers of Easypeers 1.
#[test]
fn peers_of_easypeers_1_make_room_for_members() {
    let mut world = World::new(7, 6, 15);
    for at in 0..6 {
        let input = Input::LinkAdmitted {
            link: LinkId(1000 + at),
            peer: PeerId::new([at as u8; 20]),
            keys: None,
            offered: true,
            token: 0,
        };
        world.input(0, input);
    }
    let v1_links = |world: &World| {
        let neighbors = world.nodes[0].mesh().neighbors();
        neighbors.filter(|neighbor| neighbor.compat).count()
    };
    assert_eq!(v1_links(&world), 6);
    assert!(world.nodes[0].mesh().acceptable_links() > 0);
    for member in 1..7 {
        world.link(0, member);
        world.run(Duration::from_secs(1));
    }
    assert_eq!(v1_links(&world), 3, "half of the places");
}

#[test]
fn a_direct_message_finds_its_receiver_over_many_hops() {
    for seed in 20..24 {
        let mut world = World::new(40, 4, seed);
        world.connect_randomly(4);
        let (from, to) = (0, 20);
        let receiver = world.nodes[to].me;
        world.input(from, Input::FindKeys(receiver));
        world.run(Duration::from_secs(3));
        let found = world.nodes[from]
            .events
            .iter()
            .any(|event| matches!(event, Output::Keys(peer, Some(_)) if *peer == receiver));
        assert!(found, "keys");
        for size in [100, 20_000] {
            let call = world.send_to(from, receiver, &vec![0; size]);
            // It may take three tries, which are two seconds apart.
            world.run(Duration::from_secs(5));
            let has_size = |event: &&Output| matches!(event, Output::Direct(delivery) if delivery.payload.as_bytes().len() == size);
            assert_eq!(
                world.nodes[to].events.iter().filter(has_size).count(),
                1,
                "delivered once"
            );
            assert!(is_acknowledged(&world, call));
        }
    }
}

#[test]
fn a_direct_message_to_nobody_ends() {
    let mut world = World::new(10, 4, 25);
    world.connect_randomly(4);
    let nobody = PeerId::new([9; 20]);
    world.input(0, Input::FindKeys(nobody));
    world.run(Duration::from_secs(12));
    let answered = world.nodes[0]
        .events
        .iter()
        .any(|event| matches!(event, Output::Keys(peer, None) if *peer == nobody));
    assert!(answered);
}

#[test]
fn a_route_that_breaks_is_replaced() {
    let mut world = World::new(30, 4, 26);
    world.connect_randomly(4);
    let receiver = world.nodes[15].me;
    world.input(0, Input::FindKeys(receiver));
    world.run(Duration::from_secs(3));
    // The link that the message would take dies without a word.
    let way = world.nodes[0].way(world.now, receiver).unwrap();
    world.dead.push(way);
    let call = world.send_to(0, receiver, &[0; 5000]);
    world.run(Duration::from_secs(10));
    assert!(is_acknowledged(&world, call));
}

/// In a ring, there is one other way.
#[test]
fn where_a_way_is_said_to_end_another_is_tried_before_all() {
    for seed in 27..31 {
        let mut world = World::new(5, 2, seed);
        for at in 0..5 {
            world.link(at, (at + 1) % 5);
        }
        world.run(Duration::from_secs(1));
        world.publish(2);
        world.run(Duration::from_secs(1));
        let receiver = world.nodes[2].me;
        let way = world.nodes[0].way(world.now, receiver).unwrap();
        let end = if world.ends[&way] == [0, 1] { 1 } else { 3 };
        world.cut_where(|ends| ends == [end.min(2), end.max(2)]);
        let call = world.send_to(0, receiver, &[0; 100]);
        world.run(Duration::from_millis(1500));
        assert!(
            is_acknowledged(&world, call) && world.costs.flooded == 0,
            "seed {seed}"
        );
    }
}

#[test]
fn neighbours_that_end_every_way_have_a_message_flooded_once() {
    let mut world = World::new(4, 3, 35);
    let links = [1, 2, 3].map(|other| world.link(0, other));
    world.run(Duration::from_secs(1));
    let id = MessageId::new(world.rng.random());
    let from = world.nodes[1].me;
    let sealed = Sealed {
        id,
        from: world.nodes[0].me,
        to: PeerId::new([9; 20]),
        // Too large to be flooded before another way was tried.
        body: vec![0; 5000].into(),
    };
    let mesh = world.nodes[0].mesh_mut();
    let way = (sealed.to, links[0], 2);
    mesh.routing
        .learn_route(world.now, &mesh.neighbors, way, Basis::Word);
    let rejected = mesh.counters().rejected;
    let before = world.costs.frames;
    world.input(0, Input::Direct(Arc::new(sealed)));
    world.input(0, Input::Timeout);
    for _ in 0..500 {
        for link in links {
            let frame = RouteError { id, from }.into();
            world.input(0, Input::Frame { link, frame });
            world.input(0, Input::Timeout);
        }
    }
    // Two ways; then a question and the message to all, and the message along another way.
    assert_eq!(world.costs.frames - before, 2 + 2 * 3 + 1);
    let rejected = world.nodes[0].rejected() - rejected;
    assert_eq!(rejected, 3 * 500 - 3, "each way ended once");
}

#[test]
fn a_large_broadcast_flows_through_the_mesh() {
    let mut world = World::new(20, 4, 27);
    world.connect_randomly(4);
    let data: Vec<u8> = (0..300_000u32).map(|at| (at % 251) as u8).collect();
    let message = world.message(3, Kind::Manifest, &Manifest::encode(&data));
    let chunks = data.chunks(CHUNK).map(Arc::from).collect();
    let id = message.id;
    world.input(3, Input::Publish { message, chunks });
    world.run(Duration::from_secs(20));
    for at in (0..20).filter(|at| *at != 3) {
        let whole: Vec<&Vec<u8>> = world.nodes[at]
            .events
            .iter()
            .filter_map(|event| match event {
                Output::Broadcast { message, data, .. } if message.id == id => data.as_ref(),
                _ => None,
            })
            .collect();
        assert_eq!(whole, [&data], "node {at}");
    }
}

#[test]
fn large_broadcasts_that_are_sent_in_one_go_all_arrive() {
    // The last ones are more than a member holds at once.
    for (count, size) in [
        (12, 40 << 10),
        (20, 100 << 10),
        (40, 17 << 10),
        (16, 1 << 20),
        (6, 16 << 20),
    ] {
        let mut world = World::new(4, 4, 28);
        for (a, b) in [(0, 1), (1, 2), (2, 3)] {
            world.link(a, b);
        }
        world.run(Duration::from_secs(1));
        for at in 0..count {
            let data = vec![at; size];
            let message = world.message(0, Kind::Manifest, &Manifest::encode(&data));
            let chunks = data.chunks(CHUNK).map(Arc::from).collect();
            world.input(0, Input::Publish { message, chunks });
        }
        world.run(Duration::from_secs(60));
        for (at, node) in world.nodes.iter_mut().enumerate().take(4).skip(1) {
            let whole = node.events.extract_if(
                ..,
                |event| matches!(event, Output::Broadcast { data: Some(data), .. } if data.len() == size),
            );
            assert_eq!(whole.count(), usize::from(count), "node {at}, {size} bytes");
        }
        assert_eq!(world.unconfirmed(), [], "a neighbour has them all");
    }
}

#[test]
fn a_neighbour_may_fetch_any_number_of_pieces() {
    let mut world = World::new(2, 4, 35);
    let link = world.link(0, 1);
    world.run(Duration::from_secs(1));
    for at in 0..3 {
        let data = vec![at; 1000 * CHUNK];
        let message = world.message(0, Kind::Manifest, &Manifest::encode(&data));
        let chunks = data.chunks(CHUNK).map(Arc::from).collect();
        let id = message.id;
        world.input(0, Input::Publish { message, chunks });
        for index in 0..1000 {
            let request = ChunkRequest {
                message: id,
                indices: vec![index],
            };
            let frame = request.into();
            world.input(0, Input::Frame { link, frame });
        }
    }
    assert_eq!(world.nodes[0].rejected(), 0);
}

#[test]
fn an_author_that_keeps_to_its_rate_is_never_refused() {
    let mut world = World::new(12, 4, 29);
    // A message is also fetched if a link changes, or if the links of its path are much slower than
    // the others.
    world.drops_walks = true;
    world.latency = Some(Duration::from_millis(50));
    world.connect_randomly(4);
    world.run(Duration::from_secs(10));
    let rate = crate::rate::AUTHOR_RATE;
    let burst = rate.burst as usize;
    let mut sent = BTreeSet::new();
    for at in 0..1300 {
        sent.insert(world.publish(0));
        if at >= burst {
            world.run(Duration::from_secs_f32(1.0 / rate.per_second));
        }
    }
    world.run(Duration::from_secs(2));
    for (at, node) in world.nodes.iter().enumerate().skip(1) {
        let heard = world.heard(at);
        assert_eq!(heard.len(), sent.len());
        assert!(heard.iter().all(|id| sent.contains(id)));
        assert_eq!(node.rejected(), 0);
    }
    assert_eq!(world.unconfirmed(), [], "they have arrived");
    // While the members move to the author's own paths, a few of 14,300 deliveries are fetched.
    assert!(world.costs.fetched < 14);
}

#[test]
fn what_no_neighbour_has_is_not_confirmed_until_one_has() {
    let mut world = World::new(3, 6, 34);
    let link = world.link(0, 1);
    world.run(Duration::from_secs(1));
    world.dead.push(link);
    let id = world.publish(0);
    world.run(Duration::from_secs(10));
    // What a bridge passes on is not ours.
    let message = world.message(0, Kind::Bridged, b"of Easypeers 1");
    let chunks = Vec::new();
    world.input(0, Input::Publish { message, chunks });
    assert_eq!(world.unconfirmed(), [id]);
    world.link(0, 2);
    world.run(Duration::from_secs(10));
    assert_eq!(world.delivered(2, id), 1, "it was kept for others");
    assert_eq!(world.unconfirmed(), []);
}

#[test]
fn two_links_to_one_peer_become_one_on_both_sides() {
    for (seed, both_offer) in [(30, true), (31, false), (32, true), (33, false)] {
        let mut world = World::new(2, 6, seed);
        world.link(0, 1);
        if both_offer {
            world.link(1, 0);
        } else {
            world.link(0, 1);
        }
        world.run(Duration::from_secs(2));
        assert_eq!(world.degree(0), 1);
        assert_eq!(world.degree(1), 1);
        assert_eq!(
            world.nodes[0].links(),
            world.nodes[1].links(),
            "the same one"
        );
        let id = world.publish(0);
        world.run(Duration::from_secs(1));
        assert_eq!(world.delivered(1, id), 1);
        for node in &world.nodes {
            let connects = node
                .events
                .iter()
                .filter(|event| matches!(event, Output::Connect(_)));
            assert_eq!(connects.count(), 1, "one to the application");
        }
    }
}

#[test]
fn a_full_mesh_takes_a_newcomer_in() {
    for seed in 34..38 {
        let mut world = World::new(31, 4, seed);
        for at in 0..30 {
            world.link(at, (at + 1) % 30);
            world.link(at, (at + 7) % 30);
        }
        world.run(Duration::from_secs(5));
        assert!((0..30).all(|at| world.degree(at) == 4));
        world.link(30, 11);
        world.link(30, 23);
        let all_full = |world: &World| (0..=30).all(|at| world.degree(at) == 4);
        let mut waited = 0;
        while !all_full(&world) {
            world.run(Duration::from_secs(1));
            waited += 1;
            assert!(waited < 120, "seed {seed}");
        }
        let id = world.publish(30);
        world.run(Duration::from_secs(5));
        assert!((0..30).all(|at| world.delivered(at, id) == 1));
    }
}

#[test]
fn beyond_its_slack_a_peer_refuses_and_names_others() {
    let mut world = World::new(6, 2, 34);
    for other in 1..6 {
        world.link(0, other);
    }
    let told = world.nodes[0].events.iter().any(|event| {
        matches!(event, Output::Close(_, Some(goodbye), _)
            if goodbye.reason == Reason::Full)
    });
    assert!(told);
    world.run(Duration::from_secs(30));
    assert!(
        world.degree(0) <= 3,
        "two links, and a neighbour that has no other"
    );
}

#[test]
fn fewer_links_cut_nobody_off() {
    let mut world = World::new(12, 8, 35);
    // A hub; five of its neighbours have another link, three have none.
    for other in 1..9 {
        world.link(0, other);
    }
    for other in 1..6 {
        world.link(other, other % 5 + 1);
    }
    world.run(Duration::from_secs(8));
    assert_eq!(world.degree(0), 8);
    world.input(0, Input::SetMaxPeers(2));
    for _ in 0..200 {
        world.run(Duration::from_millis(100));
        for at in 1..9 {
            assert!(world.degree(at) > 0, "node {at} was cut off");
        }
    }
    assert_eq!(world.degree(0), 2);
}

#[test]
fn a_silent_neighbour_is_given_up() {
    let mut world = World::new(2, 6, 36);
    let link = world.link(0, 1);
    world.run(Duration::from_secs(60));
    assert_eq!(world.degree(0), 1, "idle is not dead");
    world.dead.push(link);
    world.run(Duration::from_secs(20));
    assert_eq!(world.degree(0), 0);
    assert_eq!(world.degree(1), 0);
    let lost = |event: &Output| matches!(event, Output::Disconnect(_));
    assert_eq!(
        world.nodes[0]
            .events
            .iter()
            .filter(|event| lost(event))
            .count(),
        1
    );
}

#[test]
fn a_suspected_neighbour_that_answers_stays() {
    let mut world = World::new(2, 6, 37);
    let link = world.link(0, 1);
    world.run(Duration::from_secs(1));
    world.input(0, Input::LinkSuspect(link));
    world.run(Duration::from_secs(4));
    assert_eq!(world.degree(0), 1);
    world.dead.push(link);
    world.input(0, Input::LinkSuspect(link));
    world.run(Duration::from_secs(4));
    assert_eq!(world.degree(0), 0, "one probe decides");
}

#[test]
fn full_members_of_one_mesh_that_meet_exchange_nothing() {
    let mut world = World::new(30, 4, 39);
    for at in 0..30 {
        world.link(at, (at + 1) % 30);
        world.link(at, (at + 7) % 30);
    }
    // Beacons of whole minutes are there to compare.
    world.run(Duration::from_secs(130));
    let neighbors = |world: &World, at: usize| {
        let neighbors = world.nodes[at].mesh().neighbors();
        neighbors.map(|neighbor| neighbor.peer).collect::<Vec<_>>()
    };
    let other = (0..30)
        .find(|other| {
            let peer = world.nodes[*other].me;
            *other != 0 && !world.nodes[0].mesh().is_neighbor(peer)
        })
        .unwrap();
    let before = [neighbors(&world, 0), neighbors(&world, other)];
    world.link(0, other);
    world.run(Duration::from_secs(2));
    assert_eq!([neighbors(&world, 0), neighbors(&world, other)], before);
    for at in [0, other] {
        assert!(world.nodes[at].has_met_own_mesh, "node {at}");
    }
}
