//! Member lists in virtual time. The nodes of these worlds run no election, so only the test gives
//! them ranks.

use easypeers_proto::wire::frame::MAX_MEMBERS;
use easypeers_proto::wire::frame::Members as MembersFrame;

use super::*;
use crate::election::{Census, Entry};
use crate::liveness::deadlines;
use crate::peer::Outgoing;
use crate::peer::world::{Arrival, SECOND, World};

/// The latency of a link.
const STEP: Duration = Duration::from_millis(20);

/// The keys of a member that is no node.
fn stranger(number: usize) -> Identity {
    let mut seed = [0; 32];
    seed[..8].copy_from_slice(&(number as u64).to_be_bytes());
    Identity::from_seed(&seed)
}

/// Nodes in a chain, whose lists agree. Link `n` is between the nodes `n - 1` and `n`.
fn chain(length: usize) -> World {
    let mut world = World::room(6, 1);
    world.latency = Some(STEP);
    for at in 0..length {
        add(&mut world);
        if at > 0 {
            world.link(at - 1, at);
        }
    }
    run(&mut world, 30 * SECOND);
    assert!((0..length).all(|at| count(&world, at) == length - 1));
    for node in &mut world.nodes {
        node.list_changes.clear();
    }
    world
}

fn add(world: &mut World) -> usize {
    let at = world.add(0);
    world.nodes[at].has_only_list = true;
    at
}

/// Runs the world, and checks before every step that all frames survive their encoding.
fn run(world: &mut World, time: Duration) {
    let end = world.now + time;
    while world.now < end {
        for (_, frame) in world.frames_in_flight() {
            let mut bytes = Vec::new();
            frame.encode(&mut bytes);
            *frame = Frame::decode(&bytes).unwrap();
        }
        world.run(STEP);
    }
}

/// All links of a node break.
fn isolate(world: &mut World, at: usize) {
    world.cut_where(|ends| ends.contains(&at));
}

fn close_with_goodbye(world: &mut World, link: LinkId) {
    for at in world.ends[&link] {
        world.edit_list(at, |list, _| list.on_goodbye(link));
    }
    world.cut(link);
}

fn list(world: &World, at: usize) -> &Members {
    world.nodes[at].peer.members()
}

fn count(world: &World, at: usize) -> usize {
    list(world, at).list().count()
}

fn counts(world: &World) -> Vec<usize> {
    (0..world.nodes.len()).map(|at| count(world, at)).collect()
}

/// The changes of each node's list. For example, `+3` says that node 3 has joined.
fn changes(world: &World) -> Vec<Vec<String>> {
    let describe = |(sign, address): &(char, PeerId)| {
        let at = world.nodes.iter().position(|node| node.me == *address);
        format!("{sign}{}", at.unwrap())
    };
    let nodes = world.nodes.iter();
    (nodes.map(|node| node.list_changes.iter().map(describe).collect())).collect()
}

#[track_caller]
fn assert_no_changes(world: &World) {
    let changes = changes(world);
    assert!(changes.iter().all(Vec::is_empty), "{changes:?}");
}

/// Node 0 gets this from node 1, and really checks the signatures.
fn inject(world: &mut World, records: &[Arc<Record>], lost: &[Report]) {
    let (from, mut frames) = (world.nodes[0].mesh().member_neighbors()[0], Outputs::new());
    send_members(from.link, true, records, lost, &mut frames);
    let topic = world.nodes[0].topic;
    world.edit_list(0, |list, now| {
        for output in frames {
            if let Output::Send(_, frame) = output {
                list.on_frame(now.mono, from, frame, |record| record.verify(&topic));
            }
        }
    });
}

/// Runs one step, and then lets a node enter if its waits have ended, as its election would.
fn step_and_enter(world: &mut World, at: usize, entry: &mut Entry, census: Census) {
    run(world, STEP);
    world.edit_list(at, |list, now| {
        let facts = list.fetch_list(now, false);
        if entry.wait(census, &facts, list.stretch) == Some(Duration::ZERO) {
            list.rank_last(now);
        }
        // The node's own turns do not fetch the list, which would end this timer.
        list.entering.due = None;
    });
}

#[test]
fn a_newcomer_gets_the_list_and_is_on_every_list_and_then_nothing_is_sent() {
    let mut world = chain(6);
    let new = add(&mut world);
    world.link(5, new);
    run(&mut world, SECOND / 2);
    assert_eq!(count(&world, new), 6);
    assert!(changes(&world)[..6].iter().all(|events| *events == ["+6"]));
    world.edit_list(new, |list, _| list.set_profile("Ann", "{}"));
    run(&mut world, 5 * SECOND);
    assert_eq!(changes(&world)[0], ["+6", "~6"]);
    let record = list(&world, 0).get(world.nodes[new].me);
    assert_eq!(record.unwrap().name(), "Ann");
    assert!((0..=new).all(|at| list(&world, at).poll_timeout().is_none()));
}

#[test]
fn a_goodbye_spreads_at_once_and_an_old_record_does_not_undo_it() {
    let mut world = chain(5);
    let old = Arc::clone(&list(&world, 4).own);
    world.edit_list(4, |list, _| list.leave());
    run(&mut world, 2 * STEP);
    isolate(&mut world, 4);
    run(&mut world, SECOND / 4);
    assert_eq!(changes(&world)[0], ["-4"]);
    inject(&mut world, &[old], &[]);
    run(&mut world, 120 * SECOND);
    assert!(changes(&world)[..4].iter().all(|events| *events == ["-4"]));
}

#[test]
fn a_killed_member_is_reported_and_joins_again_after_a_restart() {
    let mut world = chain(5);
    isolate(&mut world, 4);
    run(&mut world, 6 * SECOND);
    assert_eq!(changes(&world)[0], ["-4"]);
    world.restart(4, Duration::ZERO);
    world.nodes[4].has_only_list = true;
    world.link(3, 4);
    run(&mut world, SECOND);
    assert_eq!(changes(&world)[0], ["-4", "+4"]);
}

/// A record that followed it by one incarnation would tie with the goodbye of the earlier run.
#[test]
fn a_member_does_not_supersede_its_own_former_record() {
    let mut world = chain(2);
    let from = world.nodes[0].mesh().member_neighbors()[0];
    let own = Arc::clone(&list(&world, 0).own);
    let former = MembersFrame {
        records: vec![Arc::clone(&own)],
        are_former: true,
        ..MembersFrame::default()
    };
    world.edit_list(0, |list, now| {
        list.on_frame(now.mono, from, former.into(), |_| true)
    });
    run(&mut world, 5 * SECOND);
    assert_eq!(list(&world, 0).own, own);
}

#[test]
fn a_false_report_is_refuted_and_a_replaced_link_is_no_leave() {
    let mut world = chain(6);
    let victim = &list(&world, 5).own;
    let lost = [Report::about(victim)];
    world.link(0, 2);
    inject(&mut world, &[], &lost);
    run(&mut world, SECOND);
    assert!(list(&world, 5).own.incarnation() > lost[0].incarnation);
    // A link breaks, and the next one comes two seconds later.
    isolate(&mut world, 5);
    run(&mut world, 2 * SECOND);
    world.link(5, 0);
    run(&mut world, 120 * SECOND);
    assert_no_changes(&world);
}

#[test]
fn a_report_reaches_its_member_through_a_newcomer_that_gets_the_record_only_later() {
    let mut world = chain(3);
    isolate(&mut world, 2);
    run(&mut world, SECOND);
    let new = add(&mut world);
    world.link(0, new);
    run(&mut world, SECOND);
    world.link(new, 2);
    run(&mut world, 60 * SECOND);
    assert_eq!(changes(&world)[..3], [["+3"]; 3]);
}

#[test]
fn a_report_about_an_old_record_is_answered_with_the_present_one() {
    let mut world = chain(3);
    let old = Arc::clone(&list(&world, 2).own);
    world.edit_list(2, |list, _| list.supersede(old.incarnation()));
    let end = world.now + 2 * SECOND;
    while world.now < end {
        run(&mut world, STEP);
        world.lose_frames_to(0);
    }
    world.edit_list(0, |list, now| {
        let now = list.clock.read(now.mono);
        list.report(now, None, old.address(), old.incarnation());
    });
    run(&mut world, 30 * SECOND);
    assert_eq!(list(&world, 0).digest(), list(&world, 2).digest());
    assert_no_changes(&world);
}

#[test]
fn a_refutation_is_forwarded_even_if_it_arrives_in_the_reply_to_an_index() {
    let mut world = chain(4);
    isolate(&mut world, 3);
    // This leaves no time for a comparison of the lists.
    run(&mut world, deadlines::REFUTE - SECOND);
    let reported = list(&world, 3).own.incarnation();
    world.edit_list(3, |list, _| list.sign(reported, true));
    let refutation = [Arc::clone(&list(&world, 3).own)];
    world.edit_list(2, |list, _| {
        send_members(LinkId(2), false, &refutation, &[], &mut list.out);
    });
    run(&mut world, 2 * SECOND);
    assert_eq!(changes(&world)[0], [""; 0]);
}

#[test]
fn a_roll_call_reaches_members_that_get_a_way_to_the_caller_only_after_it_began() {
    let mut world = chain(4);
    // The middle link ends with a goodbye, so nobody is reported.
    close_with_goodbye(&mut world, LinkId(2));
    world.edit_list(0, |list, _| list.roll_call.request());
    run(&mut world, SECOND);
    assert!(list(&world, 1).is_judging() && !list(&world, 2).is_judging());
    world.link(1, 2);
    run(&mut world, 30 * SECOND);
    assert_no_changes(&world);
}

#[test]
fn a_member_whose_answer_to_a_roll_call_is_lost_stays_listed() {
    let mut world = chain(12);
    let lost = prefix(list(&world, 10).own.address());
    isolate(&mut world, 11);
    while world.now < 90 * SECOND {
        run(&mut world, STEP);
        for (to, frame) in world.frames_in_flight() {
            if let (5, Frame::Present(present)) = (to, frame) {
                present.prefixes.retain(|prefix| *prefix != lost);
            }
        }
    }
    assert!(
        changes(&world)[..11]
            .iter()
            .all(|events| *events == ["-11"])
    );
}

#[test]
fn an_answer_from_before_a_roll_call_does_not_suppress_the_answer_to_it() {
    let mut world = chain(5);
    let last = prefix(list(&world, 4).own.address());
    // The first member drops the second answer as a duplicate, which the others have not seen yet.
    for (at, link) in [(0, LinkId(1)), (2, LinkId(3))] {
        world.edit_list(at, |list, now| {
            let now = list.clock.read(now.mono);
            list.note_present(now, Some(link), last);
        });
        run(&mut world, 7 * SECOND);
    }
    world.edit_list(0, |list, _| list.roll_call.request());
    run(&mut world, 30 * SECOND);
    assert_no_changes(&world);
}

#[test]
fn parts_of_equal_size_exchange_their_lists_as_soon_as_they_meet() {
    let mut world = chain(0);
    for _ in 0..4 {
        let at = add(&mut world);
        world.edit_list(at, Members::rank_last);
    }
    world.link(0, 1);
    world.link(2, 3);
    run(&mut world, 30 * SECOND);
    world.link(1, 2);
    run(&mut world, SECOND / 4);
    assert_eq!([count(&world, 1), count(&world, 2)], [3, 3]);
}

#[test]
fn a_link_that_ends_with_a_goodbye_causes_no_report() {
    let mut world = chain(4);
    world.link(0, 3);
    run(&mut world, 5 * SECOND);
    world.costs.talk = 0;
    close_with_goodbye(&mut world, LinkId(1));
    run(&mut world, 60 * SECOND);
    assert_eq!(world.costs.talk, 0);
}

#[test]
fn members_behind_a_partition_leave_within_a_minute_and_join_when_it_heals() {
    for apart in [20, 40, 200] {
        let mut world = chain(10);
        world.cut(LinkId(5));
        run(&mut world, apart * SECOND);
        assert_eq!(counts(&world)[..10], [4; 10]);
        world.link(0, 9);
        run(&mut world, 25 * SECOND);
        assert_eq!(counts(&world)[..10], [9; 10]);
        run(&mut world, 120 * SECOND);
        assert!(changes(&world).iter().all(|events| events.len() == 10));
    }
}

#[test]
fn members_that_have_missed_a_roll_call_are_listed_again_as_soon_as_a_reported_one_is_back() {
    let mut world = chain(10);
    (0..10).for_each(|at| world.edit_list(at, Members::rank_last));
    run(&mut world, 30 * SECOND);
    world.cut(LinkId(5));
    run(&mut world, 17 * SECOND);
    assert_eq!(counts(&world)[..10], [4; 10]);
    world.link(4, 5);
    run(&mut world, 3 * SECOND);
    assert_eq!(counts(&world)[..10], [9; 10]);
}

#[test]
fn a_second_failure_right_after_a_roll_call_is_found_by_the_next() {
    let mut world = chain(9);
    isolate(&mut world, 8);
    run(&mut world, 7 * SECOND);
    isolate(&mut world, 4);
    run(&mut world, 45 * SECOND);
    assert_eq!(counts(&world)[..4], [3; 4]);
}

#[test]
fn a_forged_record_and_one_of_another_topic_make_no_member() {
    let mut world = chain(2);
    let other = InfoHash::of_topic("another topic");
    let records = [&stranger(7), &*world.nodes[0].identity]
        .map(|identity| Record::sign(identity, &other, Claims::new(u64::MAX, Some(("x", "")))));
    for record in records {
        inject(&mut world, &[record.into()], &[]);
    }
    run(&mut world, SECOND);
    assert_eq!((count(&world, 0), world.nodes[0].rejected()), (1, 2));
}

#[test]
fn a_full_list_says_that_it_is_partial_and_invented_members_miss_the_roll_call() {
    let mut world = chain(2);
    let topic = world.nodes[0].topic;
    let sign =
        |number| Record::sign(&stranger(number), &topic, Claims::new(1, Some(("x", "")))).into();
    let records: Vec<_> = (2..MAX_MEMBERS + 10).map(sign).collect();
    inject(&mut world, &records, &[]);
    run(&mut world, 15 * SECOND);
    assert_eq!(count(&world, 0), MAX_MEMBERS);
    assert!(list(&world, 0).is_partial());
    world.edit_list(0, |list, _| list.roll_call.request());
    run(&mut world, 30 * SECOND);
    assert_eq!((count(&world, 0), count(&world, 1)), (1, 1));
    assert!(!list(&world, 0).is_partial());
}

#[test]
fn a_list_from_a_neighbour_that_is_not_in_counts_at_once_only_if_nobody_is_missing() {
    for (counted, least, most) in [
        (3, Duration::ZERO, SECOND),
        (20, 2 * SECOND, 3 * SECOND),
        (100, 10 * SECOND, 11 * SECOND),
        (2000, 20 * SECOND, 21 * SECOND),
    ] {
        let mut world = chain(3);
        world.edit_list(0, Members::rank_last);
        run(&mut world, 5 * SECOND);
        let (new, start) = (add(&mut world), world.now);
        world.link(2, new);
        let stretch = Stretch {
            stall: Duration::ZERO,
            counted,
            ..Stretch::default()
        };
        world.edit_list(new, |list, _| list.set_pace(Duration::ZERO, stretch));
        let mut entry = Entry::default();
        let census = Census {
            others: Some(counted),
            is_complete: true,
            is_linked: true,
        };
        while !list(&world, new).is_in() {
            step_and_enter(&mut world, new, &mut entry, census);
            assert!(world.now < start + most, "{counted} are counted");
        }
        assert!(world.now >= start + least, "{counted} are counted");
    }
}

/// Three members that came in one after the other. The first lost its link a second ago.
fn chain_with_reported_host() -> World {
    let mut world = chain(3);
    for at in 0..3 {
        world.edit_list(at, Members::rank_last);
        run(&mut world, SECOND);
    }
    isolate(&mut world, 0);
    run(&mut world, SECOND);
    world
}

/// Lets a newcomer enter through node 2. Returns the host that it names first.
fn first_host(
    world: &mut World,
    mut each_step: impl FnMut(&mut World, &mut Entry),
) -> Option<PeerId> {
    let (new, end) = (add(world), world.now + 3 * SECOND);
    world.link(2, new);
    let mut entry = Entry::default();
    let census = Census {
        others: Some(new),
        is_complete: true,
        is_linked: true,
    };
    while !list(world, new).is_in() && world.now < end {
        step_and_enter(world, new, &mut entry, census);
        each_step(world, &mut entry);
    }
    list(world, new).host()
}

#[test]
fn a_newcomer_waits_a_moment_for_a_host_that_has_been_reported() {
    for is_alive in [true, false] {
        let mut world = chain_with_reported_host();
        let back_at = world.now + SECOND;
        let host = first_host(&mut world, |world, _| {
            if is_alive && world.now == back_at {
                world.link(0, 1);
            }
        });
        assert_eq!(host, Some(world.nodes[usize::from(!is_alive)].me));
    }
}

/// The next host may need this member's writes, and polls only members that are in.
#[test]
fn a_member_that_resynchronises_does_not_wait_for_a_host_that_has_been_reported() {
    let mut world = chain_with_reported_host();
    let start = world.now;
    let host = first_host(&mut world, |world, entry| {
        if world.now == start + STEP {
            world.edit_list(3, |list, _| list.go_out());
            *entry = Entry::new(Some(SECOND));
        }
    });
    assert_eq!(host, Some(world.nodes[1].me));
    assert!(world.now < start + SECOND / 2);
}

#[test]
fn visitors_that_come_and_go_cause_no_report_about_those_who_stay() {
    let mut world = chain(3);
    let incarnation = list(&world, 0).own.incarnation();
    for _ in 0..20 {
        let visitor = add(&mut world);
        world.link(2, visitor);
        run(&mut world, SECOND / 4);
        world.edit_list(visitor, |list, _| list.leave());
        run(&mut world, 2 * STEP);
        isolate(&mut world, visitor);
    }
    assert_eq!(list(&world, 0).own.incarnation(), incarnation);
}

#[test]
fn a_list_that_a_neighbour_sent_before_it_came_in_does_not_count_as_whole() {
    let mut world = chain(2);
    let (host, new) = (add(&mut world), add(&mut world));
    world.edit_list(host, Members::rank_last);
    let (link, host_address) = (world.link(1, new), world.nodes[host].me);
    let mut entry = Entry::default();
    let census = Census {
        others: Some(3),
        is_complete: true,
        is_linked: true,
    };
    let mut replies = Vec::new();
    for step in 0..200 {
        // The first reply waits in a queue, while the neighbour meets the host and comes in.
        match step {
            10 => drop(world.link(1, host)),
            20 => world.edit_list(1, Members::rank_last),
            80 => {
                for reply in replies.drain(..) {
                    world.send(1, link, Arrival::Frame(Outgoing::Frame(reply)));
                }
            }
            _ => {}
        }
        for (_, frame) in world.frames_in_flight().filter(|(to, _)| *to == new) {
            let Frame::Members(members) = frame else {
                continue;
            };
            if !members.is_news && step < 80 {
                replies.push(members.clone().into());
                members.is_news = true;
                members.records.clear();
            } else if members.is_news {
                // The record of a host that is further away is no news.
                members
                    .records
                    .retain(|record| record.address() != host_address);
            }
        }
        step_and_enter(&mut world, new, &mut entry, census);
        if list(&world, new).is_in() {
            break;
        }
    }
    assert_eq!(list(&world, new).host(), Some(world.nodes[host].me));
}

#[test]
fn a_newcomer_forwards_the_list_that_it_fetches_to_a_neighbour_that_knows_nobody_else() {
    let mut world = chain(4);
    world.edit_list(0, Members::rank_last);
    let (new, dependant) = (add(&mut world), add(&mut world));
    world.link(new, dependant);
    run(&mut world, 2 * SECOND);
    // The neighbour stops waiting for other members just as the newcomer finds the room.
    world.edit_list(dependant, Members::rank_last);
    world.link(3, new);
    // This leaves no time for a comparison of their two lists.
    run(&mut world, SECOND / 4);
    let host = list(&world, dependant).host();
    assert_eq!(host, Some(world.nodes[0].me));
}
