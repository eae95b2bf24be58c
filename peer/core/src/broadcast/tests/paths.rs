//! A change of path must not leave a gap in a log, and an overloaded member must not wait long for
//! a message that will never be pushed.

use std::sync::Arc;
use std::time::Duration;

use easypeers_proto::wire::frame::{Frame, Positions, Wish};

use super::{Member, SECOND, arrival, as_want, delivered, gossip, missed, position, positions};
use crate::broadcast::{Input, Output};
use crate::message::{LinkId, Signed};

/// An overloaded member with two links, and nine messages of one author. The first link has pushed
/// two of them, and so is the source.
fn overloaded() -> (Member, [LinkId; 2], Vec<Arc<Signed>>) {
    let mut member = Member::new(2, 41);
    let links = [member.links[0], member.links[1]];
    member.run(10 * SECOND);
    let traffic = &mut member.broadcast.traffic;
    (0..100).for_each(|_| traffic.note(member.now, false));
    traffic.note_timer(member.now, member.now - SECOND);
    assert!(traffic.is_overloaded(member.now));
    let said: Vec<_> = (1..=9).map(|number| member.message(1, 1, number)).collect();
    push(&mut member, links[0], &said[..2]);
    (member, links, said)
}

/// Pushes messages along a link, and returns the outputs until all positions have had their turn.
fn push(member: &mut Member, link: LinkId, messages: &[Arc<Signed>]) -> Vec<Output> {
    let mut outputs = Vec::new();
    for message in messages {
        outputs.extend(member.handle(arrival(link, message)));
    }
    outputs.extend(member.run(Duration::from_millis(400)));
    outputs
}

fn report(member: &mut Member, link: LinkId, newest: &Signed, cost: u32) -> Vec<Output> {
    let mut position = position(newest.log.unwrap(), newest.sequence);
    position.cost = cost;
    member.handle(positions(link, vec![position], false))
}

fn last_wish(outputs: &[Output], link: LinkId) -> Option<Wish> {
    outputs.iter().rev().find_map(|output| match output {
        Output::Send {
            links,
            frame: Frame::Positions(frame),
            ..
        } if links[..] == [link] => Some(frame.list[0].wish),
        _ => None,
    })
}

#[test]
fn under_overload_the_former_source_pushes_until_we_have_caught_up_with_the_new_one() {
    let (mut member, [former, new], said) = overloaded();
    report(&mut member, former, &said[1], 4);
    report(&mut member, new, &said[5], 0);
    let outputs = push(&mut member, former, &said[2..3]);
    assert_eq!(last_wish(&outputs, new), Some(Wish::Send));
    let outputs = push(&mut member, former, &said[3..4]);
    assert_eq!(last_wish(&outputs, former), Some(Wish::Send));
    let outputs = push(&mut member, former, &said[4..6]);
    assert_eq!(last_wish(&outputs, former), Some(Wish::Stop));
}

#[test]
fn an_overloaded_member_asks_at_once_only_for_what_its_source_has_skipped() {
    let (mut member, [source, _], said) = overloaded();
    let mut outputs = report(&mut member, source, &said[4], 4);
    outputs.extend(member.run(SECOND / 2));
    assert!(outputs.iter().all(|output| as_want(output).is_none()));

    let outputs = member.handle(arrival(source, &said[5]));
    let (link, want) = outputs.iter().find_map(as_want).unwrap();
    assert_eq!((link, want.after, want.through), (source, 2, 5));
}

#[test]
fn an_overloaded_member_gets_around_a_silent_source_within_a_second_unless_its_queues_are_long() {
    for (queueing, asks) in [(SECOND / 100, true), (SECOND / 5, false)] {
        let (mut member, [_, other], said) = overloaded();
        (0..100).for_each(|_| member.broadcast.traffic.note_queueing(queueing));
        let mut outputs = report(&mut member, other, &said[4], 4);
        outputs.extend(member.run(SECOND));
        assert_eq!(outputs.iter().find_map(as_want).is_some(), asks);
    }
}

#[test]
fn an_overloaded_member_does_not_wait_for_what_all_neighbours_have_dropped() {
    let (mut member, links, said) = overloaded();
    let mut outputs = push(&mut member, links[0], &said[6..]);
    for link in links {
        let mut position = position(said[0].log.unwrap(), 9);
        position.kept = 3;
        outputs.extend(member.handle(positions(link, vec![position], false)));
    }
    outputs.extend(member.run(2 * SECOND));
    assert_eq!((missed(&outputs), delivered(&outputs)), (4, 3));
}

#[test]
fn all_neighbours_soon_get_positions_when_a_quiet_large_room_becomes_busy() {
    let mut member = Member::new(6, 1);
    member.broadcast.traffic.room_size = 25;
    member.run(SECOND * 10);
    let mut told = std::collections::BTreeSet::new();
    for sequence in 1..=100 {
        let message = member.message(1, 1, sequence);
        member.handle(arrival(member.links[0], &message));
        for output in member.run(SECOND / 50) {
            if let Output::Send {
                links,
                frame: Frame::Positions(_),
                ..
            } = output
            {
                told.extend(links);
            }
        }
    }
    assert_eq!(told.len(), 6);
}

#[test]
fn an_answer_with_a_message_that_is_too_old_does_not_count_against_its_sender() {
    let mut member = Member::new(2, 1);
    let link = member.links[0];
    let too_old = member.message(1, 1, 1);
    member.run(SECOND * 400);
    let (recent, log) = (member.message(1, 1, 2), too_old.log.unwrap());
    member.handle(positions(link, vec![position(log, 2)], false));
    let asks = |_| {
        member
            .run(SECOND / 20)
            .iter()
            .any(|output| as_want(output).is_some())
    };
    assert!((0..20).any(asks));
    member.handle(gossip(link, &too_old, 1, true));
    member.handle(gossip(link, &recent, 1, true));
    let end = Positions {
        list: vec![position(log, 2)],
        answers: Some(2),
        ..Positions::default()
    };
    member.handle(Input::Positions(link, end));
    assert!(member.broadcast.logs.get(log).unwrap().fetch.is_none());
    assert!(!member.broadcast.is_shunned(member.now, link));
}
