//! The application gets nothing older than it asked for, and nothing twice.

use std::time::Duration;

use super::order::chain;
use crate::peer::world::World;

const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_secs(60);

#[test]
fn the_history_that_one_member_asks_for_does_not_reach_another() {
    for size in [10, 2000, 70_000] {
        let (mut world, links) = chain(4, 90);
        world.cut(links[1]);
        world.cut(links[2]);
        let too_old = world.say(0, size, None).id;
        world.run(MINUTE);
        let old = world.say(0, size, None).id;
        world.run(10 * SECOND);
        world.restart(3, Duration::ZERO);
        world.restart(2, 30 * SECOND);
        world.link(2, 3);
        world.run(SECOND);
        world.link(2, 1);
        world.run(5 * SECOND);
        let new = world.say(0, size, None).id;
        world.run(2 * MINUTE);
        assert_eq!(world.heard(1), [too_old, old, new]);
        assert_eq!(world.heard(2), [old, new]);
        assert_eq!(world.heard(3), [new]);
    }
}

#[test]
fn history_is_in_order_however_long_it_is() {
    let (mut world, links) = chain(2, 91);
    let mut sent = Vec::new();
    for _ in 0..380 {
        sent.push(world.say(0, 10, None).id);
        world.run(SECOND / 10);
    }
    world.cut(links[0]);
    world.run(3 * SECOND);
    world.restart(1, MINUTE);
    world.link(1, 0);
    world.run(10 * SECOND);
    assert_eq!(world.heard(1), sent);
}

/// The author is a neighbour, or has been heard since.
#[test]
fn an_old_message_that_is_pushed_again_is_not_delivered() {
    for author in [0, 1] {
        let (mut world, links) = chain(3, 92);
        world.cut(links[1]);
        let message = world.say(author, 10, None);
        world.run(10 * SECOND);
        world.restart(2, Duration::ZERO);
        let link = world.link(1, 2);
        world.run(SECOND);
        let new = world.say(0, 10, None).id;
        world.run(SECOND);
        world.push(2, link, message);
        world.run(MINUTE);
        assert_eq!(world.heard(2), [new]);
    }
}

#[test]
fn an_author_whose_clock_is_off_is_heard_from_the_start_and_not_from_before() {
    for skew_ms in [-120_000, -1000, 120_000] {
        for author in [0, 1] {
            let (mut world, links) = chain(3, 93);
            world.cut(links[1]);
            world.nodes[author].skew_ms = skew_ms;
            world.overlook_sleep();
            world.run(20 * SECOND);
            world.say(author, 10, None);
            world.run(10 * SECOND);
            world.restart(2, Duration::ZERO);
            world.link(1, 2);
            world.run(SECOND / 2);
            let sent = [2000, 10].map(|size| world.say(author, size, None).id);
            world.run(4 * MINUTE);
            assert_eq!(world.heard(2), sent, "{skew_ms} ms, author {author}");
        }
    }
}

/// The author's clock dates these broadcasts before the start of the newcomer, which has no link to
/// the author.
#[test]
fn a_newcomer_gets_what_a_slow_clock_sent_while_it_was_connecting() {
    for (skew_ms, count) in [(-1800, 1), (-2200, 1), (-200_000, 1), (-200_000, 150)] {
        for (offerer, answerer) in [(1, 2), (2, 1)] {
            let (mut world, links) = chain(3, 96);
            world.cut(links[1]);
            world.nodes[0].skew_ms = skew_ms;
            world.overlook_sleep();
            world.run(20 * SECOND);
            world.say(0, 10, None);
            world.run(SECOND);
            world.restart(2, Duration::ZERO);
            world.run(SECOND / 2);
            let mut sent = vec![world.say(0, 70_000, None).id];
            for _ in 0..count {
                sent.push(world.say(0, 10, None).id);
                world.run(SECOND / 10);
            }
            world.run(10 * SECOND);
            world.link(offerer, answerer);
            world.run(5 * SECOND);
            assert_eq!(world.heard(2), sent, "{skew_ms} ms, offerer {offerer}");
        }
    }
}

#[test]
fn a_member_that_returns_gets_what_it_missed_and_nothing_again() {
    let (mut world, links) = chain(2, 94);
    let sent = [10, 70_000].map(|size| world.say(0, size, None).id);
    world.say(1, 10, None);
    world.run(5 * SECOND);
    assert_eq!(world.heard(1), sent);
    let delivered = world.nodes[1]
        .mesh()
        .delivered(world.nodes[1].clocks(world.now));
    // Somebody has to be there for the author to send anything.
    let missed = world.say(0, 10, None).id;
    world.cut(links[0]);
    world.run(5 * SECOND);
    world.restart(1, MINUTE);
    let now = world.nodes[1].clocks(world.now);
    world.nodes[1].mesh_mut().resume(now, &delivered);
    world.link(1, 0);
    world.run(10 * SECOND);
    let fetched = world.costs.fetched;
    world.run(2 * MINUTE);
    assert_eq!(world.heard(1), [missed]);
    assert_eq!(
        world.costs.fetched, fetched,
        "its own message is not fetched again"
    );
}

#[test]
fn after_sleep_or_a_partition_only_what_was_missed_arrives() {
    for slept in [Duration::ZERO, 2 * MINUTE] {
        let mut world = World::new(3, 2, 95);
        world.drops_walks = true;
        let links = [world.link(0, 1), world.link(1, 2)];
        world.run(SECOND);
        let before = world.say(0, 10, None).id;
        world.run(SECOND);
        world.cut(links[1]);
        let missed = world.say(0, 10, None).id;
        world.run(SECOND);
        world.nodes[2].slept = slept;
        world.now += 2 * MINUTE;
        world.overlook_sleep();
        world.link(2, 1);
        world.run(15 * MINUTE);
        assert_eq!(world.heard(2), [before, missed]);
    }
}
