//! The topology alone, without a mesh.

mod hostile;

use easypeers_proto::MessageId;
use easypeers_proto::crypto::Identity;
use easypeers_proto::wire::frame::{
    LinkRequest, Shuffle, ShuffleReply, Signal, SignalKind, WalkTarget,
};
use rand::SeedableRng;

use super::*;
use crate::random::Random;
use crate::routing::Routing;
use crate::testing::{clocks, link_up, neighbors};

const ID: MessageId = MessageId::new([1; 20]);
const STRANGER: PeerId = PeerId::new([5; 20]);

struct World {
    topology: Topology,
    neighbors: Neighbors,
    routing: Routing,
    rng: Random,
}

impl World {
    /// A member that has this many links and wants `max_peers`.
    fn new(max_peers: usize, links: u64) -> Self {
        let seed = 1;
        println!("seed {seed}");
        let mut world = Self {
            topology: Topology::new(Duration::from_secs(1000)),
            neighbors: neighbors(max_peers),
            routing: Routing::new(*Identity::from_seed(&[1; 32]).public()),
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
            routes: self.routing.routes(),
            rng: &mut self.rng,
        };
        self.topology.handle(clocks(now), &mut cx, input);
        self.topology.take_outputs()
    }
}

fn request(purpose: Purpose, hops: u8) -> LinkRequest {
    LinkRequest {
        id: ID,
        from: STRANGER,
        hops,
        purpose,
        missing: 3,
        target: WalkTarget::Random,
    }
}

fn sent(out: &[Output]) -> Vec<(u64, u8)> {
    let sent = out.iter().filter_map(|output| match output {
        Output::Send(link, frame) => Some((link.0, frame.kind())),
        _ => None,
    });
    sent.collect()
}

#[test]
fn a_member_below_its_target_sends_out_walks() {
    let mut world = World::new(6, 1);
    let out = world.handle(Mono::ZERO, Input::Search);
    let walks = sent(&out);
    assert!(!walks.is_empty() && walks.iter().all(|walk| *walk == (1, LinkRequest::KIND)));
    assert!(
        world.handle(Mono::ZERO, Input::Search).is_empty(),
        "they are under way"
    );
}

#[test]
fn a_walk_ends_at_a_member_below_its_target_and_passes_a_full_one() {
    let walk = || Input::LinkRequest(LinkId(1), request(Purpose::Links, 1));
    let out = World::new(6, 2).handle(Mono::ZERO, walk());
    assert!(matches!(out[..], [Output::Invite { peer: STRANGER, .. }]));
    let out = World::new(2, 2).handle(Mono::ZERO, walk());
    assert_eq!(sent(&out), [(2, LinkRequest::KIND)], "on, not back");
    let late = Input::LinkRequest(LinkId(1), request(Purpose::Links, walk::PAIRING_HOPS));
    let out = World::new(2, 2).handle(Mono::ZERO, late);
    assert!(
        matches!(out[..], [Output::Invite { .. }]),
        "it accepts a guest"
    );
}

#[test]
fn an_offer_is_refused_where_there_is_no_room() {
    let offer = || {
        let offer = Signal {
            id: ID,
            kind: SignalKind::Offer,
            from: STRANGER,
            to: crate::testing::ME,
            sdp: (*b"v=0").into(),
        };
        Input::Signal(LinkId(1), offer)
    };
    let out = World::new(6, 1).handle(Mono::ZERO, offer());
    assert!(matches!(&out[..], [Output::Signal(signal)]
            if signal.kind == SignalKind::Offer));
    let out = World::new(2, 4).handle(Mono::ZERO, offer());
    assert!(
        matches!(&out[..], [Output::Send(LinkId(1), Frame::Signal(signal))]
            if signal.kind == SignalKind::Refusal)
    );
}

#[test]
fn a_full_member_with_a_guest_splits_an_edge() {
    let mut world = World::new(3, 3);
    let guest = link_up(&mut world.neighbors, &mut world.rng, 4, 1);
    assert!(world.handle(Mono::ZERO, Input::LinkUp(guest)).is_empty());
    let out = world.handle(Mono::ZERO, Input::Timeout);
    assert!(out.is_empty(), "it may find another link itself");
    let out = world.handle(Duration::from_secs(1), Input::Timeout);
    let [(partner, Split::KIND)] = sent(&out)[..] else {
        panic!("{out:?}");
    };
    assert!((1..=3).contains(&partner), "not the guest");
    assert_eq!(world.topology.heir(LinkId(partner)), Some(guest));
    // The partner is linked to the guest now and leaves.
    world.neighbors.remove(LinkId(partner));
    world.topology.forget_link(LinkId(partner));
    assert!(world.handle(Mono::ZERO, Input::Timeout).is_empty());
}

#[test]
fn a_partner_that_refuses_every_split_is_never_asked_more_often_than_it_allows() {
    use crate::budget::{Budget, Verdict};

    let (mut world, partner) = (World::new(2, 1), LinkId(1));
    for at in 2..=4 {
        link_up(&mut world.neighbors, &mut world.rng, at, 1);
    }
    let (mut its_budget, mut asked) = (Budget::new(), 0);
    its_budget.add_link(Mono::ZERO, partner);
    let mut cx = Context {
        neighbors: &world.neighbors,
        routes: world.routing.routes(),
        rng: &mut world.rng,
    };
    let Topology { surplus, bulk, .. } = &mut world.topology;
    for now in (0..100).map(|at| Duration::from_millis(50 * at)) {
        surplus.accept_flip(now, LinkId(2), ID, STRANGER);
        if let Some(split) = surplus.start_split(now, &mut cx, bulk, &[]) {
            let (id, peer) = (split.id, split.target);
            let verdict = its_budget.charge(now, split.partner, &Split { id, peer }.into(), 0);
            assert_eq!(verdict, Verdict::Paid);
            surplus.on_refused(partner, id);
            asked += 1;
        }
    }
    assert_eq!(asked, 8);
}

#[test]
fn links_that_are_too_many_are_let_go_but_nobody_is_cut_off() {
    let mut world = World::new(2, 0);
    for at in 1..=4 {
        // Two of them have no other link.
        link_up(
            &mut world.neighbors,
            &mut world.rng,
            at,
            if at < 3 { 1 } else { 6 },
        );
    }
    let later = Duration::from_secs(10);
    let mut gone = Vec::new();
    while let Some(link) = world.topology.let_go(later, &world.neighbors, 0) {
        world.topology.forget_link(link);
        world.neighbors.remove(link);
        gone.push(link.0);
        assert!(gone.len() <= 4);
    }
    assert_eq!(gone, [4, 3]);
}

#[test]
fn a_lost_link_is_looked_for_at_once() {
    let mut world = World::new(6, 5);
    assert!(world.handle(Mono::ZERO, Input::LinkLost).is_empty());
    assert_eq!(world.topology.deadline(&world.neighbors), Some(Mono::ZERO));
}

#[test]
fn a_link_too_many_is_kept_for_a_minute_because_a_neighbour_may_leave() {
    // It has been a member for a while.
    let second = |at: u64| Duration::from_secs(1000 + at);
    for leaves in [false, true] {
        let mut world = World::new(3, 3);
        let guest = link_up(&mut world.neighbors, &mut world.rng, 4, 2);
        world.handle(second(0), Input::LinkUp(guest));
        for at in 0..60 {
            assert!(
                world.handle(second(at), Input::Timeout).is_empty(),
                "{at} s"
            );
        }
        if leaves {
            world.neighbors.remove(LinkId(1));
            world.topology.forget_link(LinkId(1));
        }
        let out = world.handle(second(62), Input::Timeout);
        assert_eq!(out.is_empty(), leaves, "{out:?}");
    }
}

#[test]
fn a_single_lost_link_is_left_to_newcomers_for_a_while() {
    for (links, swarm, at_once) in [(5, 1000, false), (4, 1000, true), (5, 20, true)] {
        let mut world = World::new(6, links);
        world.topology.set_swarm_size(swarm);
        let second = |at: u64| Duration::from_secs(1000 + at);
        world.handle(second(0), Input::LinkLost);
        let walks = sent(&world.handle(second(1), Input::Search));
        assert_eq!(!walks.is_empty(), at_once, "{links} links, {swarm} members");
        let later = sent(&world.handle(second(61), Input::Search));
        assert_eq!(later.is_empty(), at_once, "{links} links");
    }
}

/// A long way there and back takes longer than we wait before we send out the next walk.
#[test]
fn the_first_offer_for_our_walk_is_welcome_however_late() {
    let mut world = World::new(6, 2);
    let out = world.handle(Mono::ZERO, Input::Search);
    let Some(Output::Send(link, Frame::LinkRequest(ours))) = out.first() else {
        panic!("{out:?}");
    };
    let late = Duration::from_secs(5);
    world.handle(late, Input::Timeout);
    for (from, kind) in [(20, SignalKind::Offer), (21, SignalKind::Refusal)] {
        let offer = Signal {
            id: ours.id,
            kind: SignalKind::Offer,
            from: PeerId::new([from; 20]),
            to: crate::testing::ME,
            sdp: (*b"v=0").into(),
        };
        let out = world.handle(late, Input::Signal(*link, offer));
        let [Output::Signal(signal) | Output::Send(_, Frame::Signal(signal))] = &out[..] else {
            panic!("{out:?}");
        };
        assert_eq!(signal.kind, kind);
    }
}
