//! Node 0 sends `latest` values to node 1. The test decides which frames are held up.

use std::time::Duration;

use easypeers_proto::wire::frame::Frame;
use easypeers_proto::wire::item::ItemKind;

use super::super::world::{Plain, SECOND, World};
use super::super::{Failure, Outgoing};
use super::*;
use crate::mesh::{Input, LinkId};

const LINK: LinkId = LinkId(1);
const LATENCY: Duration = Duration::from_millis(2);

#[derive(Debug, PartialEq)]
enum Heard {
    Join,
    Value(u8),
}

/// Two members on one link, which holds up the selected frames from the start.
fn pair(is_held: fn(&Outgoing) -> bool) -> World {
    let mut world = World::new(2, 6, 1);
    world.has_lists = true;
    world.makes_links = false;
    world.latency = Some(LATENCY);
    world.hold(is_held);
    world.link(0, 1);
    world.run(SECOND);
    world
}

fn send(world: &mut World, value: u8, is_direct: bool) {
    let (mut item, body) = (Item::new(ItemKind::Message, "at"), [value]);
    item.body = &body;
    let (to, message, key) = (world.nodes[1].me, Encoded::new(&item), Some(String::new()));
    world.call(0, |peer, now, call| match is_direct {
        true => peer.send_item_to(now, to, message, key, call),
        false => {
            let data = (Content::Binary, message.item);
            peer.broadcast(now, Some(message.stream), data, key, call);
        }
    });
    world.run(SECOND / 100);
}

/// What the receiver's application has got, in order.
fn heard(world: &World) -> Vec<Heard> {
    let mut heard = Vec::new();
    for event in &world.nodes[1].events {
        match event {
            Output::Listed(_) if !heard.contains(&Heard::Join) => heard.push(Heard::Join),
            Output::Items(_, body) => {
                let items = Item::decode_all(body.as_bytes()).flatten();
                heard.extend(items.map(|item| Heard::Value(item.body[0])));
            }
            _ => {}
        }
    }
    heard
}

#[track_caller]
fn assert_heard(world: &World, values: &[u8]) {
    let values = values.iter().copied().map(Heard::Value);
    let expected: Vec<_> = [Heard::Join].into_iter().chain(values).collect();
    assert_eq!(heard(world), expected);
}

/// How the sender's calls have ended, in order.
fn answers(world: &World) -> Vec<Result<Answer, Failure>> {
    let answers = (world.nodes[0].events.iter()).filter_map(|event| match event {
        Output::Answer(_, answer) => Some(answer.clone()),
        _ => None,
    });
    answers.collect()
}

fn receipts(world: &World) -> usize {
    let is_receipt = |answer: &_| matches!(answer, Ok(Answer::Receipt(Outcome::Delivered { .. })));
    answers(world).into_iter().filter(is_receipt).count()
}

fn is_datagram(frame: &Outgoing) -> bool {
    matches!(frame, Outgoing::Frame(Frame::Latest(_)))
}

#[test]
fn values_pass_a_stream_that_is_held_up_and_their_copies_are_not_delivered() {
    for is_direct in [false, true] {
        let mut world = pair(|_| false);
        world.hold(|frame| !is_datagram(frame));
        (1..=3).for_each(|value| send(&mut world, value, is_direct));
        assert_heard(&world, &[1, 2, 3]);
        world.run(SECOND);
        assert_eq!(answers(&world).len(), 3);
        assert_eq!(receipts(&world), if is_direct { 3 } else { 0 });
        world.hold(|_| false);
        world.run(SECOND);
        assert_heard(&world, &[1, 2, 3]);
    }
}

#[test]
fn late_datagrams_do_not_follow_the_reliable_copy() {
    for is_direct in [false, true] {
        let mut world = pair(is_datagram);
        (1..=3).for_each(|value| send(&mut world, value, is_direct));
        world.run(SECOND);
        assert_heard(&world, &[3]);
        world.hold(|_| false);
        world.run(SECOND);
        assert_heard(&world, &[3]);
        assert_eq!(answers(&world).len(), 3);
    }
}

#[test]
fn a_datagram_that_overtakes_the_join_of_its_sender_is_not_delivered_before_it() {
    for is_direct in [false, true] {
        let mut world = pair(|frame| matches!(frame, Outgoing::Frame(Frame::Members(_))));
        send(&mut world, 1, is_direct);
        world.run(SECOND / 20);
        assert_eq!((heard(&world).len(), receipts(&world)), (0, 0));
        world.hold(|_| false);
        world.run(SECOND);
        assert_heard(&world, &[1]);
    }
}

#[test]
fn a_member_that_is_blocked_is_not_heard_and_gets_no_receipt() {
    let mut world = pair(|_| false);
    world.nodes[1].blocked = Some(world.nodes[0].me);
    send(&mut world, 1, false);
    send(&mut world, 2, true);
    world.run(SECOND);
    assert_heard(&world, &[]);
    assert_eq!(receipts(&world), 0);
}

#[test]
fn an_application_that_does_not_read_holds_receipts_back() {
    let mut world = pair(|_| false);
    world.nodes[1].unread_bytes = QUEUE_BYTES - 4096;
    send(&mut world, 1, true);
    world.run(SECOND);
    assert_eq!(receipts(&world), 0);
    world.nodes[1].unread_bytes = 0;
    world.nodes[1].wake(world.now);
    world.run(SECOND);
    assert_heard(&world, &[1]);
    assert_eq!(receipts(&world), 1);
}

#[test]
fn a_peer_that_leaves_at_once_sends_its_last_values_first() {
    let mut world = pair(|_| false);
    world.hold(is_datagram);
    send(&mut world, 1, false);
    send(&mut world, 2, true);
    world.act(0, |peer, now| peer.finish(now, &Plain));
    world.run(LATENCY);
    let heard = heard(&world);
    assert!(heard.contains(&Heard::Value(1)) && heard.contains(&Heard::Value(2)));
}

#[test]
fn a_flush_fails_if_the_link_is_lost_before_the_copy_and_not_if_the_receiver_has_left() {
    for has_left in [false, true] {
        let mut world = pair(|_| false);
        send(&mut world, 1, false);
        if has_left {
            world.act(1, |peer, _| peer.leave());
            world.run(LATENCY);
        }
        world.hold(|_| true);
        world.call(0, |peer, now, call| {
            peer.handle(now, Input::LinkClosed(LINK));
            peer.flush(now, call);
        });
        world.run(if has_left { SECOND / 100 } else { 11 * SECOND });
        let expected = if has_left {
            Ok(Answer::Flushed)
        } else {
            Err(Failure::NoLink)
        };
        assert_eq!(answers(&world)[1..], [expected]);
    }
}

#[test]
fn a_flush_does_not_wait_for_a_copy_whose_receiver_leaves_meanwhile() {
    let mut world = pair(|_| false);
    send(&mut world, 1, false);
    world.hold(|_| true);
    world.call(0, Peer::flush);
    world.held.clear();
    world.act(1, |peer, _| peer.leave());
    world.hold(|_| false);
    world.run(LATENCY);
    assert_eq!(answers(&world)[1..], [Ok(Answer::Flushed)]);
}
