//! Routing alone, without a mesh.

use easypeers_proto::crypto::Identity;
use rand::SeedableRng;

use super::*;
use crate::random::Random;
use crate::testing::{ME, link_up, neighbors};

const ID: MessageId = MessageId::new([1; 20]);
const ALICE: PeerId = PeerId::new([2; 20]);
const BOB: PeerId = PeerId::new([3; 20]);

struct World {
    routing: Routing,
    neighbors: Neighbors,
    rng: Random,
}

impl World {
    fn new(links: u64) -> Self {
        let seed = 1;
        println!("seed {seed}");
        let mut world = Self {
            routing: Routing::new(*Identity::from_seed(&[1; 32]).public()),
            neighbors: neighbors(6),
            rng: Random::seed_from_u64(seed),
        };
        for at in 1..=links {
            link_up(&mut world.neighbors, &mut world.rng, at, 3);
        }
        world
    }

    fn handle(&mut self, now: Mono, input: Input) -> Vec<Output> {
        let mut cx = Context {
            neighbors: &self.neighbors,
            rng: &mut self.rng,
        };
        self.routing.handle(now, &mut cx, input);
        self.routing.take_outputs()
    }

    fn learn(&mut self, peer: PeerId, link: u64) {
        let way = (peer, LinkId(link), 2);
        self.routing
            .learn_route(Mono::ZERO, &self.neighbors, way, Basis::Word);
    }
}

fn sealed(from: PeerId, to: PeerId) -> Arc<Sealed> {
    Arc::new(Sealed {
        id: ID,
        from,
        to,
        body: vec![0; 5000].into(),
    })
}

/// The message from this member was opened.
fn opened(from: PeerId) -> Input {
    Input::Acknowledge(Opened {
        id: ID,
        from,
        hops: 1,
        proof: [7; 16],
    })
}

fn sent(out: &[Output]) -> Vec<(Vec<u64>, u8)> {
    let sent = out.iter().filter_map(|output| match output {
        Output::Send(links, frame) | Output::Forward(links, frame) => {
            Some((links.iter().map(|link| link.0).collect(), frame.kind()))
        }
        Output::Relay { to, .. } => Some((vec![to.0], Route::KIND)),
        _ => None,
    });
    sent.collect()
}

#[test]
fn a_message_takes_its_route_and_its_receipt_the_way_back() {
    let mut world = World::new(3);
    world.learn(BOB, 2);
    let passing = Input::Route(LinkId(1), route(&sealed(ALICE, BOB), 0, HOP_LIMIT, false));
    assert_eq!(
        sent(&world.handle(Mono::ZERO, passing)),
        [(vec![2], Route::KIND)]
    );
    let ack = Ack {
        id: ID,
        from: BOB,
        to: ALICE,
        hops: 2,
        hop_limit: HOP_LIMIT,
        proof: [0; 16],
    };
    let out = world.handle(Mono::ZERO, Input::Ack(LinkId(2), ack));
    assert_eq!(sent(&out), [(vec![1], Ack::KIND)]);
}

#[test]
fn a_detour_does_not_lead_to_the_sender() {
    let mut world = World::new(3);
    let sender = world.neighbors.up_peer(LinkId(2)).unwrap();
    for _ in 0..20 {
        let passing = route(&sealed(sender, BOB), 1, HOP_LIMIT, false);
        let out = world.handle(Mono::ZERO, Input::Route(LinkId(1), passing));
        assert_eq!(sent(&out), [(vec![3], Route::KIND)]);
    }
}

#[test]
fn a_message_for_us_is_opened_once_and_acknowledged_each_time() {
    let mut world = World::new(2);
    let arrives = |world: &mut World, link| {
        let route = route(&sealed(ALICE, ME), 0, HOP_LIMIT, false);
        world.handle(Mono::ZERO, Input::Route(LinkId(link), route))
    };
    let out = arrives(&mut world, 1);
    assert!(matches!(
        out[..],
        [Output::Used(..), Output::Open { hops: 1, .. }]
    ));
    let out = world.handle(Mono::ZERO, opened(ALICE));
    assert_eq!(sent(&out), [(vec![1], Ack::KIND)]);
    let out = arrives(&mut world, 2);
    assert!(
        !out.iter()
            .any(|output| matches!(output, Output::Open { .. }))
    );
    assert_eq!(
        sent(&out),
        [(vec![2], Ack::KIND)],
        "the way that it came last"
    );
}

/// Anyone can make up messages for us that nobody can open. A true one, recorded and sent again,
/// must not look new after them.
#[test]
fn messages_that_cannot_be_opened_push_out_none_that_was() {
    let mut world = World::new(2);
    let arrives = |world: &mut World, sealed: &Arc<Sealed>| {
        let input = Input::Route(LinkId(1), route(sealed, 0, HOP_LIMIT, false));
        world.handle(Mono::ZERO, input)
    };
    let is_new = |out: &[Output]| {
        let mut out = out.iter();
        out.any(|output| matches!(output, Output::Open { .. }))
    };
    let recorded = sealed(ALICE, ME);
    assert!(is_new(&arrives(&mut world, &recorded)));
    world.handle(Mono::ZERO, opened(ALICE));
    for number in 0..2 * relay::MAX_RETURN_PATHS {
        let mut id = [0; 20];
        id[..4].copy_from_slice(&number.to_be_bytes());
        let junk = Sealed {
            id: MessageId::new(id),
            from: ALICE,
            to: ME,
            body: Arc::default(),
        };
        assert!(is_new(&arrives(&mut world, &Arc::new(junk))));
    }
    assert!(!is_new(&arrives(&mut world, &recorded)));
}

#[test]
fn a_message_without_a_way_takes_a_detour_and_then_an_error_goes_back() {
    let mut world = World::new(2);
    let passing = |hops| Input::Route(LinkId(1), route(&sealed(ALICE, BOB), hops, 8, false));
    assert_eq!(
        sent(&world.handle(Mono::ZERO, passing(0))),
        [(vec![2], Route::KIND)]
    );
    let mut world = World::new(2);
    let out = world.handle(Mono::ZERO, passing(5));
    assert_eq!(sent(&out), [(vec![1], RouteError::KIND)]);
}

#[test]
fn messages_in_the_name_of_a_member_do_not_lead_others_astray() {
    let mut world = World::new(3);
    let way = |world: &World| {
        let routes = world.routing.routes();
        routes.way(Mono::ZERO, &world.neighbors, BOB, None)
    };
    let forge = |world: &mut World, byte| {
        let sealed = Sealed {
            id: MessageId::new([byte; 20]),
            ..(*sealed(BOB, ALICE)).clone()
        };
        let input = Input::Route(LinkId(1), route(&Arc::new(sealed), 0, HOP_LIMIT, true));
        world.handle(Mono::ZERO, input);
    };
    world.learn(BOB, 2);
    forge(&mut world, 10);
    assert_eq!(way(&world), Some(LinkId(2)));
    world.neighbors.remove(LinkId(2));
    forge(&mut world, 11);
    assert_eq!(way(&world), Some(LinkId(1)), "better than nothing");
    world.learn(BOB, 3);
    assert_eq!(way(&world), Some(LinkId(3)));
}

#[test]
fn a_large_message_that_is_sent_to_all_ends_here() {
    let mut world = World::new(3);
    let sealed = Arc::new(Sealed {
        body: vec![0; receipts::MAX_FLOOD_BYTES + 1].into(),
        ..(*sealed(ALICE, BOB)).clone()
    });
    let input = Input::Route(LinkId(1), route(&sealed, 1, HOP_LIMIT, true));
    let out = world.handle(Mono::ZERO, input);
    assert!(matches!(
        out[..],
        [Output::Penalize(LinkId(1), Penalty::BrokenRule)]
    ));
}

#[test]
fn a_neighbour_has_only_so_much_carried_to_nobody_and_that_takes_nothing_from_others() {
    let mut world = World::new(3);
    let junk = |world: &mut World, now, link, to| {
        let mut id = [link as u8; 20];
        id[1..9].copy_from_slice(&world.rng.random::<u64>().to_be_bytes());
        let sealed = Arc::new(Sealed {
            id: MessageId::new(id),
            from: ALICE,
            to,
            body: vec![0; 50_000].into(),
        });
        let input = Input::Route(LinkId(link), route(&sealed, 0, HOP_LIMIT, false));
        let out = world.handle(now, input);
        matches!(out[..], [Output::Relay { .. }])
    };
    let carried = |world: &mut World, seconds, link, to| {
        let now = Duration::from_secs(seconds);
        (0..1000).filter(|_| junk(world, now, link, to)).count()
    };
    assert!((8..=20).contains(&carried(&mut world, 0, 1, BOB)));
    assert!((8..=20).contains(&carried(&mut world, 0, 2, BOB)));
    assert!((1..=2).contains(&carried(&mut world, 1, 1, BOB)));
    world.learn(BOB, 3);
    assert_eq!(carried(&mut world, 1, 1, BOB), 1000, "the way is known");
}

#[test]
fn a_question_is_flooded_once_and_its_answer_goes_back() {
    let mut world = World::new(3);
    let bob = Identity::from_seed(&[8; 32]);
    let who = Who {
        id: ID,
        to: bob.address(),
        hops: 0,
        hop_limit: HOP_LIMIT,
    };
    let out = world.handle(Mono::ZERO, Input::Who(LinkId(1), who));
    assert_eq!(sent(&out), [(vec![2, 3], Who::KIND)]);
    assert!(
        world
            .handle(Mono::ZERO, Input::Who(LinkId(2), who))
            .is_empty()
    );
    let keys = Keys {
        id: ID,
        keys: *bob.public(),
        hops: 0,
    };
    let out = world.handle(Mono::ZERO, Input::Keys(LinkId(3), keys));
    assert_eq!(sent(&out), [(vec![1], Keys::KIND)]);
    let unasked = Keys {
        id: MessageId::new([9; 20]),
        ..keys
    };
    assert!(
        world
            .handle(Mono::ZERO, Input::Keys(LinkId(3), unasked))
            .is_empty()
    );
    assert_eq!(world.routing.rejected(), 1);
}

#[test]
fn our_message_is_tried_along_its_way_and_then_flooded() {
    let mut world = World::new(2);
    world.learn(BOB, 1);
    world.handle(Mono::ZERO, Input::Send(sealed(ME, BOB)));
    let mut ways = Vec::new();
    let undelivered = loop {
        let now = world.routing.deadline().unwrap();
        let out = world.handle(now, Input::Timeout);
        if let Some(Output::Undelivered { reachable, .. }) = out.last() {
            break *reachable;
        }
        ways.push(sent(&out));
    };
    assert!(undelivered, "there was a way");
    assert_eq!(ways[0], [(vec![1], Route::KIND)]);
    assert_eq!(ways[1], [(vec![2], Route::KIND)], "another neighbour");
    assert!(ways[2].contains(&(vec![1, 2], Route::KIND)), "to all");
}

/// Anybody can send something in the name of members that do not exist.
#[test]
fn invented_senders_push_out_no_route() {
    let mut world = World::new(2);
    world.learn(BOB, 2);
    for at in 0..2 * u64::from(MAX_REMEMBERED_MEMBERS) {
        let mut from = [8; 20];
        from[..8].copy_from_slice(&at.to_be_bytes());
        let forged = route(&sealed(PeerId::new(from), ME), 3, HOP_LIMIT, false);
        world.handle(Mono::ZERO, Input::Route(LinkId(1), forged));
    }
    let way = (world.routing.routes()).way(Mono::ZERO, &world.neighbors, BOB, None);
    assert_eq!(way, Some(LinkId(2)));
}

/// The liar says that it is next to the receiver, and passes nothing on.
#[test]
fn a_liar_on_the_way_is_avoided_once_another_way_worked() {
    let mut world = World::new(2);
    let lie = |world: &mut World| {
        let way = (BOB, LinkId(1), 1);
        world
            .routing
            .learn_route(Mono::ZERO, &world.neighbors, way, Basis::Word);
    };
    lie(&mut world);
    let first_way = |world: &mut World, byte| {
        let id = MessageId::new([byte; 20]);
        let sealed = Sealed {
            id,
            ..(*sealed(ME, BOB)).clone()
        };
        world.handle(Mono::ZERO, Input::Send(Arc::new(sealed)));
        let mut first = None;
        loop {
            let now = world.routing.deadline().unwrap();
            let ways = sent(&world.handle(now, Input::Timeout));
            first.get_or_insert_with(|| ways[0].0.clone());
            if ways[0].0 == [2] {
                let ack = Ack {
                    id,
                    from: BOB,
                    to: ME,
                    hops: 3,
                    hop_limit: HOP_LIMIT,
                    proof: [0; 16],
                };
                world.handle(now, Input::Ack(LinkId(2), ack));
                world.handle(now, Input::Acknowledged(id));
                return first.unwrap();
            }
        }
    };
    assert_eq!(first_way(&mut world, 10), [1]);
    lie(&mut world);
    assert_eq!(first_way(&mut world, 11), [2]);
}

/// Lets time pass until nothing is due any more, while questions are dropped for so long. Returns
/// how long that took.
fn wait(world: &mut World, crowded: Duration) -> Duration {
    let mut now = Mono::ZERO;
    while let Some(due) = world.routing.deadline() {
        now = due;
        if now < crowded {
            world.routing.note_dropped_question(now);
        }
        world.handle(now, Input::Timeout);
    }
    now.saturating_sub(Mono::ZERO)
}

#[test]
fn members_and_ways_are_tried_for_longer_while_questions_are_dropped() {
    for (crowded, patience) in [
        (Duration::ZERO, GIVE_UP_AFTER),
        (RETRY_INTERVAL / 2, GIVE_UP_AFTER),
        (
            GIVE_UP_AFTER * CROWDED_TIMEOUT_FACTOR,
            GIVE_UP_AFTER * CROWDED_TIMEOUT_FACTOR,
        ),
    ] {
        for input in [Input::FindKeys(BOB), Input::Send(sealed(ME, BOB))] {
            let mut world = World::new(3);
            world.handle(Mono::ZERO, input);
            assert_eq!(wait(&mut world, crowded), patience);
        }
    }
}
