//! Rooms with passes. The tracker of these tests introduces removed users too, so the members alone
//! have to keep them out.

use std::sync::Arc;

use easypeers_proto::InfoHash;
use easypeers_proto::crypto::Identity;
use easypeers_proto::crypto::envelope::Kind;
use easypeers_proto::crypto::pass::{Login, Pass, sign};
use easypeers_proto::crypto::place::Lane;
use easypeers_proto::crypto::record::{Claims, Record};
use easypeers_proto::wire::frame::{Members, Way};
use serde_json::json;

use super::room::Room;
use super::*;
use crate::peer::world::{Arrival, Backend, ISSUER, STEP, World, key};
use crate::peer::{Count, Outgoing, Output};

const HOUR: Duration = Duration::from_secs(3600);

fn steps(world: &mut World, time: Duration) {
    let end = world.now + time;
    while world.now < end {
        world.step();
    }
}

fn add(world: &mut World) -> usize {
    world.add_member(Some(key(true)), false, 0)
}

/// Writers, of which the first is the host.
fn room(members: usize, lifetime: Duration) -> World {
    let mut world = World::room(12, 1);
    world.now = 60 * SECOND;
    world.tracker = Some(Tracker::default());
    world.backend = Some(Backend::new(lifetime));
    for _ in 0..members {
        add(&mut world);
        steps(&mut world, 3 * SECOND);
    }
    assert_together(&world, 0..members);
    world
}

#[track_caller]
fn assert_together(world: &World, members: Range<usize>) {
    let host = world.host(members.start).unwrap();
    assert!(members.contains(&host));
    for at in members.clone() {
        let listed = world.nodes[at].peer.members().list().count();
        assert_eq!((listed, world.host(at)), (members.len() - 1, Some(host)));
        assert!(world.is_current(at));
        assert_eq!(world.board(at), world.board(host));
    }
}

fn leaves(world: &World) -> usize {
    let events = world.nodes.iter().flat_map(|node| &node.events);
    events
        .filter(|event| matches!(event, Output::Unlisted(_)))
        .count()
}

/// Nothing that one of the two writes or sends from now on reaches the other.
#[track_caller]
fn assert_apart(world: &mut World, pair: [usize; 2]) {
    let heard = pair.map(|at| world.heard(at).len());
    for at in pair {
        world.set(at, &format!("secret of {at}"), "1");
        world.broadcast(at, b"secret");
    }
    steps(world, 40 * SECOND);
    assert_eq!(pair.map(|at| world.heard(at).len()), heard);
    for [at, other] in [pair, [pair[1], pair[0]]] {
        assert_eq!(world.get(at, &format!("secret of {other}")), None);
    }
}

/// Gives a member a pass that the library would have refused.
fn force(world: &mut World, at: usize, change: impl FnOnce(&mut Login)) {
    let mut login = world.login(at);
    change(&mut login);
    world.act(at, |peer, now| peer.on_pass(now, login));
}

#[test]
fn renewals_cause_no_leave_and_no_new_host() {
    for members in [1, 2, 3] {
        let mut world = room(members, 60 * SECOND);
        steps(&mut world, 310 * SECOND);
        assert_together(&world, 0..members);
        assert_eq!(leaves(&world), 0);
        for node in &world.nodes {
            assert_eq!(
                (node.hosts.len(), node.rejected(), node.account.calls),
                (1, 0, 11)
            );
        }
    }
}

#[test]
fn a_host_steps_down_before_the_others_take_its_pass_for_expired() {
    let mut world = room(3, 40 * SECOND);
    world.backend().is_down = true;
    // The host's last pass takes a second to arrive, so its idea of the backend's time is a second
    // behind.
    let late = world.login(0);
    steps(&mut world, SECOND);
    world.act(0, |peer, now| peer.on_pass(now, late));
    world.backend().lifetime = HOUR;
    (1..3).for_each(|at| force(&mut world, at, |_| {}));
    steps(&mut world, 35 * SECOND);
    assert!(world.is_host(0));
    for _ in 0..200 {
        world.step();
        assert!(!world.is_host(0) || !world.is_host(1), "{:?}", world.now);
    }
    assert_together(&world, 1..3);
}

#[test]
fn a_removed_host_is_replaced_within_a_second_whether_or_not_it_complies() {
    for (members, ignores) in [(2, false), (2, true), (3, false), (4, true)] {
        let mut world = room(members, HOUR);
        world.nodes[0].account.ignores_removals = ignores;
        world.remove(0);
        steps(&mut world, SECOND);
        assert_together(&world, 1..members);
        let is_told = |event| matches!(event, &Output::PassLost { is_removed: true });
        assert_eq!(world.nodes[0].events.iter().any(is_told), !ignores);
        assert_apart(&mut world, [0, 1]);
        assert_together(&world, 1..members);
        assert!(ignores || !world.is_host(0));
    }
}

#[test]
fn a_removed_user_gets_nothing_under_a_new_address_from_a_newcomer_that_no_tracker_has_told() {
    let mut world = room(3, HOUR);
    // The user has fetched a pass for a second address in advance.
    let spare = add(&mut world);
    world.nodes[spare].account.user = 0;
    world.nodes[spare].is_online = false;
    world.nodes[spare].account.ignores_removals = true;
    force(&mut world, spare, |_| {});
    world.remove(0);
    steps(&mut world, SECOND);
    world.backend().removals.clear();
    world.tracker = None;
    let newcomer = add(&mut world);
    steps(&mut world, SECOND);
    world.link(spare, newcomer);
    steps(&mut world, SECOND);
    assert_eq!(world.degree(spare), 1);
    world.link(newcomer, 1);
    assert_apart(&mut world, [spare, 1]);
    assert!(world.get(newcomer, "secret of 1").is_some());
    assert_eq!(world.degree(spare), 0);
}

#[test]
fn a_removal_among_hundreds_still_reaches_members_without_a_tracker() {
    let mut world = room(4, HOUR);
    world.tracker = None;
    let removals: Vec<_> = (10..400)
        .chain([0])
        .map(|user| world.removal(user))
        .collect();
    world.backend().denied.push(0);
    world.act(3, |peer, now| {
        peer.on_removals(now, None, &removals.join(" "))
    });
    steps(&mut world, SECOND);
    assert_together(&world, 1..4);
}

#[test]
fn only_the_backend_can_remove_a_user_and_only_from_the_room_that_it_names() {
    let mut world = room(2, HOUR);
    let mut claims = json!({"aud": "easypeers-removal", "iat": world.claims(0)["iat"], "sub": "0"});
    let forged = sign(&Identity::from_seed(&[8; 32]), &claims);
    claims["infohash"] = InfoHash::of_topic("another").to_string().into();
    for removal in [
        forged,
        sign(&ISSUER, &claims),
        sign(&ISSUER, &world.claims(0)),
    ] {
        world.act(1, |peer, now| peer.on_removals(now, None, &removal));
    }
    steps(&mut world, SECOND);
    assert_eq!((leaves(&world), world.nodes[1].rejected()), (0, 3));
}

#[test]
fn a_message_without_a_record_counts_as_rejected_when_it_times_out_but_not_when_we_leave() {
    use crate::peer::world::Plain;
    use crate::peer::{Body, Origin};

    let mut world = room(2, HOUR);
    let origin = Origin {
        epoch: 0,
        is_by_viewer: false,
        id: easypeers_proto::MessageId::new([1; 20]),
        from: easypeers_proto::PeerId::new([9; 20]),
        user: None,
        is_direct: false,
        is_late: false,
    };
    for at in 0..2 {
        // This item is malformed, so delivering it would count too.
        world.act(at, |peer, _| {
            peer.on_items(origin, Body::Bytes(vec![0xff]), &Plain)
        });
    }
    world.act(1, |peer, now| peer.finish(now, &Plain));
    steps(&mut world, 31 * SECOND);
    assert_eq!([0, 1].map(|at| world.nodes[at].rejected()), [1, 0]);
}

/// Passes that must not admit this member: copied, altered, self-signed, expired, and for another
/// room.
fn bad_passes(world: &World, at: usize) -> [Arc<Pass>; 5] {
    let with = |changes: serde_json::Value| {
        let mut claims = world.claims(at);
        (claims.as_object_mut().unwrap()).extend(changes.as_object().unwrap().clone());
        sign(&ISSUER, &claims)
    };
    let (good, other) = (with(json!({})), with(json!({"user": {"id": "admin"}})));
    let now = world.claims(at)["iat"].as_f64().unwrap();
    let passes = [
        sign(&ISSUER, &world.claims(0)),
        [
            other.rsplit_once('.').unwrap().0,
            good.rsplit_once('.').unwrap().1,
        ]
        .join("."),
        sign(&world.nodes[at].identity, &world.claims(at)),
        with(json!({"iat": now - 3601.0, "exp": now - 1.0})),
        with(json!({"infohash": InfoHash::of_topic("another").to_string()})),
    ];
    passes.map(|jwt| Pass::parse(&jwt).unwrap())
}

#[test]
fn a_bad_pass_or_the_key_alone_gets_no_link() {
    for case in 0..6 {
        let mut world = room(2, HOUR);
        let backend = world.backend.take();
        let stranger = add(&mut world);
        world.backend = backend;
        if let Some(pass) = bad_passes(&world, stranger).get(case) {
            world.nodes[stranger].peer.require_passes();
            force(&mut world, stranger, |login| login.pass = Arc::clone(pass));
        }
        assert_apart(&mut world, [0, stranger]);
        assert_together(&world, 0..2);
        assert!(world.nodes[0].rejected() > 0, "case {case} was never tried");
        assert_eq!(world.nodes[0].mesh().counters().links_opened, 1);
    }
}

#[test]
fn a_member_cannot_bring_in_the_record_and_the_messages_of_somebody_without_a_good_pass() {
    for case in 0..7 {
        let mut world = room(2, HOUR);
        let stranger = add(&mut world);
        world.crash(stranger);
        let good = (case == 6).then(|| world.login(stranger).pass);
        let pass = bad_passes(&world, stranger).get(case).cloned().or(good);
        let (link, node) = (world.nodes[1].links()[0], &mut world.nodes[stranger]);
        node.peer.signer.user = pass.as_ref().map(|pass| pass.user.mark());
        let mut frame = Members::default();
        let record = Record::sign(
            &node.identity,
            &node.topic,
            Claims {
                pass,
                ..Claims::new(1, Some(("", "")))
            },
        );
        frame.is_news = true;
        frame.records = vec![record.into()];
        let message = node
            .sign(world.now, Kind::Broadcast, (Lane::PLAIN, None), b"hello")
            .into();
        let gossip = Outgoing::Gossip {
            way: Way {
                hops: 1,
                born_ms: node.clocks(world.now).wall_ms,
                ..Way::default()
            },
            message,
        };
        world.send(1, link, Arrival::Frame(gossip));
        // Without passes, the message would not wait this long for its record.
        steps(&mut world, 10 * SECOND);
        assert_eq!(world.heard(0), []);
        world.send(1, link, Arrival::Frame(Outgoing::Frame(frame.into())));
        steps(&mut world, 40 * SECOND);
        assert_eq!(world.heard(0).len(), usize::from(case == 6), "case {case}");
    }
}

#[test]
fn a_former_writer_cannot_write_although_it_has_kept_the_edit_key() {
    for shows_proof in [false, true] {
        let mut world = room(3, HOUR);
        world.remove(2);
        steps(&mut world, SECOND);
        world.nodes[2].account.can_write = false;
        force(&mut world, 2, |login| login.key = key(shows_proof));
        world.act(2, |peer, _| peer.set_role(true));
        steps(&mut world, 3 * SECOND);
        world.set(2, "defaced", "1");
        steps(&mut world, 40 * SECOND);
        assert!(world.nodes[0].rejected() > 0);
        assert!(world.board(0).is_empty() && world.board(1).is_empty());
    }
}

#[test]
fn a_renewal_can_make_the_host_a_viewer_and_a_writer_again() {
    let mut world = room(3, 60 * SECOND);
    for (can_write, author) in [(false, 1), (true, 0)] {
        world.nodes[0].account.can_write = can_write;
        steps(&mut world, 35 * SECOND);
        world.set(author, "author", &author.to_string());
        steps(&mut world, 3 * SECOND);
        assert_together(&world, 0..3);
        assert_eq!((world.host(0), leaves(&world)), (Some(1), 0));
        assert_eq!(
            world.nodes[2].peer.members().can_write(world.nodes[0].me),
            can_write
        );
    }
}

#[test]
fn a_laptop_that_wakes_after_a_night_waits_for_its_pass_and_does_not_think_itself_alone() {
    let mut world = room(2, HOUR);
    world.sleep(0);
    world.isolate(0, false, false);
    world.lose_tracker(0);
    world.set(1, "news", "1");
    for _ in 0..48 {
        world.run(HOUR / 6 - 10 * STEP);
        steps(&mut world, 10 * STEP);
    }
    world.backend().is_down = true;
    world.wake(0, 8 * HOUR);
    for is_off in [true, false] {
        let count = Count {
            others: Some(0),
            is_complete: true,
            is_starting: false,
            is_off,
        };
        world.act(0, |peer, _| peer.set_count(count));
        steps(&mut world, 30 * SECOND);
        assert!(!world.is_host(0) && !world.is_current(0));
    }
    world.backend().is_down = false;
    steps(&mut world, 11 * SECOND);
    assert_together(&world, 0..2);
    assert!(world.is_host(1) && world.get(0, "news").is_some());
}

#[test]
fn nobody_notices_a_backend_that_is_away_for_ten_minutes() {
    let mut world = room(3, HOUR);
    world.run(HOUR / 2 - 20 * SECOND);
    world.backend().is_down = true;
    steps(&mut world, 600 * SECOND);
    world.backend().is_down = false;
    steps(&mut world, 31 * SECOND);
    world.run(HOUR / 2);
    assert_together(&world, 0..3);
    assert_eq!((leaves(&world), world.nodes[2].hosts.len()), (0, 1));
    assert!((20..30).contains(&world.nodes[0].account.calls));
}

#[test]
fn a_room_pauses_while_all_passes_have_expired_and_then_goes_on_from_its_last_state() {
    for seed in 0..10 {
        let mut room = Room::with_passes(seed, 1, false, 60 * SECOND, Tracker::default());
        room.run(10 * SECOND);
        room.add(false);
        room.run(5 * SECOND);
        room.world.backend().is_down = true;
        room.run(SECOND * (200 + seed as u32));
        assert_eq!(room.hosts(), 0);
        assert!(room.count(1) > room.count(0));
        room.world.backend().is_down = false;
        room.run(20 * SECOND);
        assert_eq!((room.hosts(), room.at_risk), (1, 0));
    }
}

#[test]
fn ten_tabs_of_one_user_are_ten_members_and_one_removal_ends_them_all() {
    let mut world = room(2, HOUR);
    for _ in 0..10 {
        let tab = add(&mut world);
        world.nodes[tab].account.user = 7;
    }
    steps(&mut world, 10 * SECOND);
    assert_together(&world, 0..12);
    world.remove(7);
    steps(&mut world, SECOND);
    assert_together(&world, 0..2);
}

#[test]
fn a_newcomer_gets_a_list_that_takes_several_frames() {
    let mut world = room(1, HOUR);
    world.tracker = None;
    for at in 1..45 {
        add(&mut world);
        steps(&mut world, SECOND / 2);
        world.link(at, at / 4);
        steps(&mut world, SECOND / 2);
        let members = world.nodes[at].peer.members();
        assert_eq!((members.is_in(), members.list().count()), (true, at));
    }
}

#[test]
fn nobody_is_punished_for_the_removals_of_a_dropped_key() {
    let mut world = room(1, HOUR);
    (10..30).for_each(|user| world.remove(user));
    steps(&mut world, SECOND);
    world.backend().signer = 10;
    world.backend().keys = vec![9, 10];
    force(&mut world, 0, |_| {});
    world.backend().keys = vec![10];
    add(&mut world);
    steps(&mut world, 5 * SECOND);
    assert_together(&world, 0..2);
}

#[test]
fn the_passes_and_removals_of_a_leaked_key_end_when_it_is_dropped() {
    let mut world = room(3, HOUR);
    let tomorrow = world.claims(0)["iat"].as_f64().unwrap() + 86_400.0;
    let removal = json!({"aud": "easypeers-removal", "iat": tomorrow, "sub": "1"});
    world.backend().removals.push(sign(&ISSUER, &removal));
    steps(&mut world, SECOND);
    assert_eq!(world.degree(1), 0);
    world.backend().signer = 10;
    world.backend().keys = vec![10];
    force(&mut world, 0, |_| {});
    assert_apart(&mut world, [0, 2]);
    assert_together(&world, 0..2);
}

#[test]
fn a_member_that_drops_a_key_before_the_others_does_not_become_a_second_host() {
    let mut world = room(3, HOUR);
    world.backend().signer = 10;
    world.backend().keys = vec![10];
    force(&mut world, 2, |_| {});
    steps(&mut world, 3 * SECOND);
    assert!(world.is_host(0) && !world.is_host(2));
    (0..2).for_each(|at| force(&mut world, at, |_| {}));
    steps(&mut world, 10 * SECOND);
    assert_together(&world, 0..3);
}

#[test]
fn a_pass_that_is_dated_into_the_future_admits_nobody() {
    let mut world = room(2, HOUR);
    let stranger = add(&mut world);
    world.backend().denied.push(stranger);
    let mut claims = world.claims(stranger);
    for name in ["iat", "exp"] {
        claims[name] = (claims[name].as_f64().unwrap() + 600.0).into();
    }
    let pass = Pass::parse(&sign(&ISSUER, &claims)).unwrap();
    force(&mut world, stranger, |login| login.pass = pass);
    assert_apart(&mut world, [0, stranger]);
}

#[test]
fn a_message_waits_for_the_record_of_the_user_who_wrote_it() {
    let mut world = room(2, HOUR);
    // The messages of user 2 overtake its record, while user 1 is still known at the same address.
    world.nodes[1].account.user = 2;
    let mark = world.login(1).pass.user.mark();
    world.nodes[1].peer.signer.user = Some(mark);
    world.nodes[1].peer.directs.set_user(mark);
    world.broadcast(1, b"to all");
    world.send_to(1, world.nodes[0].me, b"to one");
    let delivered = |world: &World| {
        let is_message =
            |event: &&Output| matches!(event, Output::Broadcast { .. } | Output::Direct(_));
        world.nodes[0].events.iter().filter(is_message).count()
    };
    steps(&mut world, 5 * SECOND);
    assert_eq!(delivered(&world), 0);
    force(&mut world, 1, |_| {});
    steps(&mut world, SECOND);
    assert_eq!(delivered(&world), 2);
}
