//! What neighbours that lie can cause.

use super::*;

/// Links whose neighbours are penalized.
fn penalized(out: &[Output]) -> Vec<u64> {
    let penalized = out.iter().filter_map(|output| match output {
        Output::Penalize(link, _) => Some(link.0),
        _ => None,
    });
    penalized.collect()
}

/// Feeds frames of one neighbour, each with another id and peer. How many invitations they cause.
fn invitations(world: &mut World, now: Mono, frame: impl Fn(MessageId, PeerId) -> Input) -> usize {
    let inputs = (0..2_000u64).map(|at| {
        let mut id = [0; 20];
        id[..8].copy_from_slice(&at.to_be_bytes());
        id[8..12].copy_from_slice(&now.subsec_nanos().to_be_bytes());
        id[12..].copy_from_slice(&now.as_secs().to_be_bytes());
        frame(MessageId::new(id), PeerId::new(id))
    });
    let out = inputs.flat_map(|input| world.handle(now, input));
    out.filter(|output| matches!(output, Output::Invite { .. }))
        .count()
}

fn forged_walk(id: MessageId, from: PeerId) -> Input {
    let request = LinkRequest {
        id,
        from,
        ..request(Purpose::Links, 15)
    };
    Input::LinkRequest(LinkId(1), request)
}

#[test]
fn a_neighbour_cannot_make_us_connect_without_bound() {
    let split = |id, peer| Input::Split(LinkId(1), Split { id, peer });
    for frame in [&split as &dyn Fn(_, _) -> _, &forged_walk] {
        let mut world = World::new(20, 2);
        let invited = invitations(&mut world, Mono::ZERO, frame);
        assert!((1..=4).contains(&invited), "{invited}");
        let other = Input::LinkRequest(LinkId(2), request(Purpose::Links, 1));
        let out = world.handle(Mono::ZERO, other);
        assert!(
            out.iter()
                .any(|output| matches!(output, Output::Invite { .. })),
            "there is room for what comes through others"
        );
    }
}

#[test]
fn walks_above_the_rate_of_a_link_are_counted_but_not_as_rejected() {
    let mut world = World::new(20, 2);
    invitations(&mut world, Mono::ZERO, forged_walk);
    let (dropped, rejected) = (world.topology.dropped_walks, world.topology.rejected());
    assert!(dropped > 1_900 && dropped + rejected < 2_000, "{dropped}");
}

#[test]
fn a_neighbour_whose_walks_lead_nowhere_is_heeded_less_and_less() {
    let mut world = World::new(20, 2);
    let mut invited = 0;
    for second in 0..600 {
        let now = Duration::from_secs(second);
        world.handle(now, Input::Timeout);
        invited += invitations(&mut world, now, forged_walk);
    }
    assert!((10..=35).contains(&invited), "{invited}");
}

/// An offer to us that none of our walks looked for.
fn offer(id: MessageId, from: PeerId) -> Signal {
    Signal {
        id,
        kind: SignalKind::Offer,
        from,
        to: crate::testing::ME,
        sdp: (*b"v=0").into(),
    }
}

/// Offers that a neighbour invents, with other ids in each second. Those that we answer.
fn invented_offers(world: &mut World, now: Mono, link: u64, count: u8) -> Vec<MessageId> {
    let mut answered = Vec::new();
    for byte in 0..count {
        let mut id = [byte; 20];
        id[1..9].copy_from_slice(&now.as_secs().to_be_bytes());
        id[9] = link as u8;
        let offer = offer(MessageId::new(id), PeerId::new(id));
        let out = world.handle(now, Input::Signal(LinkId(link), offer));
        assert!(penalized(&out).is_empty(), "it may have passed it on");
        let signals = out.iter().filter_map(|output| match output {
            Output::Signal(signal) => Some(signal.id),
            _ => None,
        });
        answered.extend(signals);
    }
    answered
}

#[test]
fn each_invented_offer_that_we_answer_costs_penalty_points() {
    let mut world = World::new(20, 2);
    let (mut connections, mut penalties) = (0, 0);
    for second in 0..600 {
        let now = Duration::from_secs(second);
        for id in invented_offers(&mut world, now, 1, 8) {
            connections += 1;
            penalties += penalized(&world.handle(now, Input::ExchangeFailed(id))).len();
        }
    }
    assert!((2..=10).contains(&connections), "{connections}");
    assert_eq!(penalties, connections);
}

#[test]
fn the_offers_of_one_neighbour_leave_room_for_those_of_others() {
    let mut world = World::new(12, 4);
    let answered = [1, 2, 3, 4].map(|link| invented_offers(&mut world, Mono::ZERO, link, 8).len());
    assert_eq!(
        answered,
        [2, 2, 1, 0],
        "half of the ten links that we could accept"
    );
    let walks = world.handle(Mono::ZERO, Input::Search);
    let walk = walks.iter().find_map(|output| match output {
        Output::Send(link, Frame::LinkRequest(request)) => Some((*link, request.id)),
        _ => None,
    });
    let (link, id) = walk.unwrap();
    let found = |from| Input::Signal(link, offer(id, PeerId::new([from; 20])));
    let out = world.handle(Mono::ZERO, found(70));
    assert!(matches!(out[..], [Output::Signal(_)]));
    let out = world.handle(Mono::ZERO, found(71));
    assert_eq!(
        sent(&out),
        [(link.0, Signal::KIND)],
        "a walk finds one member"
    );
}

#[test]
fn invented_offers_do_not_stop_our_own_walks() {
    let walks = |offers: u8| {
        let mut world = World::new(6, 4);
        let (mut walks, mut failing) = (0, Vec::new());
        for second in 0..600 {
            let now = Duration::from_secs(second);
            if second % 25 == 0 {
                for id in std::mem::take(&mut failing) {
                    world.handle(now, Input::ExchangeFailed(id));
                }
                failing = invented_offers(&mut world, now, 1, offers);
            }
            world.handle(now, Input::Timeout);
            walks += sent(&world.handle(now, Input::Search)).len();
        }
        walks
    };
    let (alone, attacked) = (walks(0), walks(8));
    assert!(attacked * 10 >= alone * 8, "{attacked} walks for {alone}");
}

#[test]
fn a_bogus_offer_does_not_slow_our_own_search() {
    let mut world = World::new(6, 1);
    let before = world.topology.search.next();
    let id = MessageId::new([10; 20]);
    world.handle(
        Mono::ZERO,
        Input::Signal(LinkId(1), offer(id, PeerId::new([10; 20]))),
    );
    world.handle(Mono::ZERO, Input::ExchangeFailed(id));
    assert_eq!(world.topology.search.next(), before, "it failed");
    let now = Duration::from_secs(1);
    assert_eq!(invented_offers(&mut world, now, 1, 1).len(), 1);
    world.handle(now + exchange::CONNECT_TIMEOUT, Input::Timeout);
    assert_eq!(world.topology.search.next(), before, "nothing came of it");
}

#[test]
fn a_walk_in_our_own_name_ends_and_the_neighbour_that_brought_it_pays() {
    let mut world = World::new(6, 3);
    let forged = |id, hops| LinkRequest {
        id,
        from: crate::testing::ME,
        ..request(Purpose::Links, hops)
    };
    let out = world.handle(Mono::ZERO, Input::LinkRequest(LinkId(1), forged(ID, 3)));
    assert_eq!(penalized(&out), [1]);
    assert!(sent(&out).is_empty());
    let shuffle = Shuffle {
        id: ID,
        from: crate::testing::ME,
        hops: 3,
        peers: Vec::new(),
    };
    let out = world.handle(Mono::ZERO, Input::Shuffle(LinkId(1), shuffle));
    assert_eq!(penalized(&out), [1]);
    // A neighbour without another link sends our own walk back.
    let out = world.handle(Mono::ZERO, Input::Search);
    let Some(Output::Send(link, Frame::LinkRequest(ours))) = out.first() else {
        panic!("{out:?}");
    };
    let back = |hops| Input::LinkRequest(*link, forged(ours.id, hops));
    let out = world.handle(Mono::ZERO, back(1));
    let [(next, LinkRequest::KIND)] = sent(&out)[..] else {
        panic!("{out:?}");
    };
    assert_ne!(next, link.0);
    let passed_on = (0..1000).filter(|_| !world.handle(Mono::ZERO, back(1)).is_empty());
    assert!(passed_on.count() < 10, "it has a rate as well");
}

#[test]
fn a_neighbour_does_not_pay_for_returning_a_walk_that_we_have_forgotten() {
    let mut world = World::new(6, 1);
    let late = LinkRequest {
        from: crate::testing::ME,
        ..request(Purpose::Links, 1)
    };
    let out = world.handle(Mono::ZERO, Input::LinkRequest(LinkId(1), late));
    assert!(out.is_empty(), "{out:?}");
}

/// Two members alone would use up the walks that they may send each other.
#[test]
fn two_peers_that_know_only_each_other_do_not_pass_a_walk_to_and_fro() {
    let mut world = World::new(6, 1);
    let out = world.handle(Mono::ZERO, Input::Search);
    let Some(Output::Send(link, Frame::LinkRequest(ours))) = out.first() else {
        panic!("{out:?}");
    };
    let back = LinkRequest { hops: 1, ..*ours };
    let out = world.handle(Mono::ZERO, Input::LinkRequest(*link, back));
    assert!(out.is_empty(), "{out:?}");
}

#[test]
fn a_walk_is_never_sent_to_its_author() {
    let mut world = World::new(3, 3);
    let author = world.neighbors.up_peer(LinkId(3)).unwrap();
    let earlier = MessageId::new([2; 20]);
    world
        .topology
        .exchanges
        .remember_walk(Mono::ZERO, earlier, LinkId(3));
    let walk = LinkRequest {
        from: author,
        target: WalkTarget::Along(earlier),
        ..request(Purpose::Flip, 3)
    };
    let out = world.handle(Mono::ZERO, Input::LinkRequest(LinkId(1), walk));
    assert_eq!(sent(&out), [(2, LinkRequest::KIND)]);
}

#[test]
fn only_its_author_sends_a_walk_that_has_come_along_no_link() {
    let mut world = World::new(6, 2);
    let out = world.handle(
        Mono::ZERO,
        Input::LinkRequest(LinkId(1), request(Purpose::Links, 0)),
    );
    assert_eq!(penalized(&out), [1]);
    assert!(sent(&out).is_empty());
}

#[test]
fn a_neighbour_whose_walks_all_come_from_far_takes_one_of_the_places_for_guests() {
    let mut world = World::new(3, 3);
    let mut accepts = |link, byte| {
        let walk = LinkRequest {
            id: MessageId::new([byte; 20]),
            from: PeerId::new([byte; 20]),
            ..request(Purpose::Links, 15)
        };
        let out = world.handle(Mono::ZERO, Input::LinkRequest(LinkId(link), walk));
        out.iter()
            .any(|output| matches!(output, Output::Invite { .. }))
    };
    assert!(accepts(1, 10));
    assert!(!accepts(1, 11));
    assert!(accepts(2, 12));
}

/// Walks of one neighbour at once, each with another id. How many of them cause a frame to others.
fn walks_passed_on(world: &mut World, now: Mono, link: u64, purpose: Purpose, hops: u8) -> usize {
    let walk = |at: u64| {
        let mut id = [0; 20];
        id[..8].copy_from_slice(&at.to_be_bytes());
        id[8..16].copy_from_slice(&link.to_be_bytes());
        let request = LinkRequest {
            id: MessageId::new(id),
            ..request(purpose, hops)
        };
        Input::LinkRequest(LinkId(link), request)
    };
    let out = (0..1_000).flat_map(|at| sent(&world.handle(now, walk(at))));
    out.count()
}

#[test]
fn only_so_many_walks_of_a_neighbour_are_passed_on() {
    let mut world = World::new(3, 3);
    let mut flood = |at, link| {
        let now = Duration::from_secs(at);
        walks_passed_on(&mut world, now, link, Purpose::Links, 1)
    };
    let first = flood(0, 1);
    assert!((1..10).contains(&first), "{first} along a new link");
    let later = flood(60, 1);
    assert!((10..100).contains(&later), "{later}");
    assert_eq!(flood(60, 2), later, "each neighbour has its own");
}

#[test]
fn a_neighbour_asks_one_at_a_time_to_link_in_its_place() {
    let mut world = World::new(6, 3);
    let split = |byte| Split {
        id: MessageId::new([byte; 20]),
        peer: PeerId::new([byte; 20]),
    };
    let invited = |out: &[Output]| matches!(out, [Output::Invite { .. }]);
    assert!(invited(
        &world.handle(Mono::ZERO, Input::Split(LinkId(1), split(20)))
    ));
    let again = world.handle(Mono::ZERO, Input::Split(LinkId(1), split(21)));
    assert_eq!(sent(&again), [(1, Signal::KIND)], "a refusal");
    assert!(invited(
        &world.handle(Mono::ZERO, Input::Split(LinkId(2), split(22)))
    ));
}

#[test]
fn touches_of_two_meshes_make_a_member_start_one_flip_at_a_time() {
    let mut world = World::new(3, 3);
    assert_eq!(
        walks_passed_on(&mut world, Mono::ZERO, 1, Purpose::Merge, walk::MERGE_HOPS),
        1
    );
}

/// Members that know of the walk bring back what a liar says along its way.
#[test]
fn a_neighbour_that_brings_offers_along_a_walk_which_we_passed_on_is_not_to_blame() {
    let mut world = World::new(20, 2);
    for byte in 20..60 {
        let walk = LinkRequest {
            id: MessageId::new([byte; 20]),
            target: WalkTarget::To(world.neighbors.up_peer(LinkId(2)).unwrap()),
            ..request(Purpose::Direct, 1)
        };
        let now = Duration::from_secs(byte.into());
        let out = world.handle(now, Input::LinkRequest(LinkId(1), walk));
        assert_eq!(sent(&out), [(2, LinkRequest::KIND)]);
        for from in 100..105 {
            let forged = offer(walk.id, PeerId::new([from; 20]));
            let out = world.handle(now, Input::Signal(LinkId(2), forged));
            assert_eq!(sent(&out), [(2, Signal::KIND)], "a refusal");
            assert!(penalized(&out).is_empty());
        }
    }
}

#[test]
fn who_refuses_our_offers_at_once_causes_no_more_of_them() {
    let mut world = World::new(20, 2);
    let mut invited = 0;
    for second in 0..600 {
        let now = Duration::from_secs(second);
        let mut id = [7; 20];
        id[..8].copy_from_slice(&second.to_be_bytes());
        let (id, from) = (MessageId::new(id), PeerId::new(id));
        let out = world.handle(now, forged_walk(id, from));
        assert!(penalized(&out).is_empty(), "it may have passed it on");
        if out
            .iter()
            .any(|output| matches!(output, Output::Invite { .. }))
        {
            invited += 1;
            let refusal = Signal {
                kind: SignalKind::Refusal,
                ..offer(id, from)
            };
            world.handle(now, Input::Signal(LinkId(1), refusal));
        }
    }
    assert!((10..=35).contains(&invited), "{invited}");
}

/// A liar can connect under any number of addresses, and each can say that it needs another link.
#[test]
fn newcomers_do_not_take_the_place_of_the_oldest_neighbours() {
    let mut world = World::new(6, 6);
    for at in 7..40 {
        let now = Duration::from_secs(at * 100);
        let link = link_up(&mut world.neighbors, &mut world.rng, at, 1);
        world.handle(now, Input::LinkUp(link));
        for later in 0..80 {
            let out = world.handle(now + Duration::from_secs(later), Input::Timeout);
            for output in out {
                let gone = match output {
                    // The partner links to the newcomer, and leaves.
                    Output::Send(partner, Frame::Split(_)) => vec![partner],
                    Output::TooManyLinks(most) => {
                        let World {
                            topology,
                            neighbors,
                            ..
                        } = &mut world;
                        topology.let_go(now, neighbors, most).into_iter().collect()
                    }
                    _ => continue,
                };
                for link in gone {
                    world.neighbors.remove(link);
                    world.topology.forget_link(link);
                }
            }
        }
    }
    let left: Vec<u64> = world.neighbors.up_links().map(|(id, _)| id.0).collect();
    assert!(left.contains(&1), "{left:?}");
}

/// A liar on the way of our walk makes the first offer, which fails, and then others.
#[test]
fn a_neighbour_that_brings_more_offers_for_our_own_walk_is_not_to_blame() {
    let mut world = World::new(6, 2);
    let out = world.handle(Mono::ZERO, Input::Search);
    let Some(Output::Send(link, Frame::LinkRequest(ours))) = out.first() else {
        panic!("{out:?}");
    };
    for from in 20..60 {
        let forged = offer(ours.id, PeerId::new([from; 20]));
        let out = world.handle(Mono::ZERO, Input::Signal(*link, forged));
        assert!(penalized(&out).is_empty(), "{out:?}");
        let answered = matches!(out[..], [Output::Signal(_)]);
        assert_eq!(answered, from == 20, "a walk finds one member");
        let out = world.handle(Mono::ZERO, Input::ExchangeFailed(ours.id));
        assert!(penalized(&out).is_empty(), "{out:?}");
    }
}

/// The answer to a shuffle goes back the way that it came, and ours ends here.
#[test]
fn a_second_answer_to_our_shuffle_goes_nowhere() {
    let mut world = World::new(6, 2);
    let out = (1..1000).find_map(|second| {
        let now = Duration::from_secs(second);
        let out = world.handle(now, Input::Search).into_iter();
        out.into_iter().find_map(|output| match output {
            Output::Send(_, Frame::Shuffle(shuffle)) => Some((now, shuffle.id)),
            _ => None,
        })
    });
    let (now, id) = out.unwrap();
    for _ in 0..2 {
        let reply = ShuffleReply {
            id,
            peers: Vec::new(),
        };
        assert!(world.handle(now, Input::ShuffleReply(reply)).is_empty());
    }
}

#[test]
fn invented_flips_take_one_of_the_places_for_new_links() {
    let mut world = World::new(6, 6);
    let flip = |id, from| {
        let request = LinkRequest {
            id,
            from,
            ..request(Purpose::Flip, 15)
        };
        Input::LinkRequest(LinkId(1), request)
    };
    assert_eq!(invitations(&mut world, Mono::ZERO, flip), 1);
}
