//! How quickly broadcasts get around members that have crashed, and what a false alarm costs.

use std::collections::BTreeMap;
use std::time::Duration;

use easypeers_proto::crypto::place::LogId;
use easypeers_proto::wire::frame::Want;

use crate::mesh::Input;
use crate::peer::world::{Arrival, Costs, SECOND, World};
use crate::peer::{Outgoing, Output};

const MEMBERS: usize = 100;
const TIME_STEP: Duration = Duration::from_millis(10);

/// A room that uses its tree. Without a `latency`, its links take 10 to 100 ms.
fn room(seed: u64, latency: Option<Duration>, rate: u32) -> World {
    let mut world = World::new(MEMBERS, 6, seed);
    world.latency = latency;
    world.drops_walks = true;
    for at in 0..MEMBERS {
        world.input(at, Input::SwarmSize(MEMBERS));
        for step in [1, 7, 22] {
            world.link(at, (at + step) % MEMBERS);
        }
    }
    world.run(5 * SECOND + 20 * latency.unwrap_or_default());
    talk(&mut world, rate, |_| {});
    world
}

/// The copies for each delivery. The first two hops of a message take about 36 spare ones.
const MAX_COPIES: f64 = 1.45;

#[derive(Debug)]
struct Figures {
    median: Duration,
    percentile_99: Duration,
    /// For each delivery.
    copies: f64,
    fetched: f64,
    frames: f64,
}

/// The running members take turns to broadcast for ten seconds. Each must get every message.
fn talk(world: &mut World, rate: u32, mut at_each_message: impl FnMut(&mut World)) -> Figures {
    let (members, start, count) = (world.awake(), world.now, 10 * rate as usize);
    let (mut sent, mut latencies) = (BTreeMap::new(), Vec::new());
    world.costs = Costs::default();
    while latencies.len() < count * (members.len() - 1) {
        assert!(world.now < start + 120 * SECOND, "deliveries are missing");
        if sent.len() < count && world.now >= start + SECOND * sent.len() as u32 / rate {
            let message = world.say(members[sent.len() * 13 % members.len()], 200, None);
            sent.insert(message.id, world.now);
            at_each_message(world);
        }
        world.run(TIME_STEP);
        for event in world
            .nodes
            .iter_mut()
            .flat_map(|node| node.events.drain(..))
        {
            if let Output::Broadcast { message, .. } = event {
                latencies.push(world.now - sent[&message.id]);
            }
        }
    }
    latencies.sort_unstable();
    let figures = Figures {
        median: latencies[latencies.len() / 2],
        percentile_99: latencies[latencies.len() * 99 / 100],
        copies: world.costs.copies as f64 / latencies.len() as f64,
        fetched: world.costs.fetched as f64 / latencies.len() as f64,
        frames: world.costs.frames as f64 / latencies.len() as f64,
    };
    println!("{} members, {rate} a second: {figures:.2?}", members.len());
    figures
}

/// The figures before and after three tenths of the members stop without a word.
fn crash(seed: u64, latency: Option<Duration>, rate: u32) -> [Figures; 2] {
    let mut world = room(seed, latency, rate);
    let before = talk(&mut world, rate, |_| {});
    (0..MEMBERS)
        .filter(|at| at % 10 < 3)
        .for_each(|at| world.sleep(at));
    [before, talk(&mut world, rate, |_| {})]
}

#[test]
#[ignore = "slow"]
fn on_fast_links_broadcasts_get_around_a_crash_in_half_a_second() {
    for seed in 1..4 {
        let [before, after] = crash(seed, Some(Duration::from_millis(2)), 10);
        assert!(after.percentile_99 < SECOND / 2);
        assert!(before.copies < MAX_COPIES && after.copies < MAX_COPIES);
    }
}

#[test]
fn a_quiet_room_sends_few_spare_copies_and_gets_around_a_crash_too() {
    let [before, after] = crash(1, None, 2);
    assert!(before.copies < MAX_COPIES && after.copies < MAX_COPIES);
    assert!(after.median < before.median * 3 / 2 && after.percentile_99 < 3 * SECOND);
    // A frame with a position on every link would make it more than six.
    assert!(before.frames < 3.5);
}

#[test]
#[ignore = "slow"]
fn slow_links_are_not_taken_for_a_broken_tree() {
    let [before, _] = crash(1, Some(Duration::from_millis(1600)), 10);
    assert!(before.fetched < 0.05);
}

#[test]
#[ignore = "slow"]
fn a_member_that_keeps_asking_cannot_make_the_room_flood() {
    let mut world = room(1, None, 10);
    let honest = talk(&mut world, 10, |_| {});
    let attacked = talk(&mut world, 10, |world| {
        for at in (0..MEMBERS).step_by(5) {
            for link in world.nodes[at].links() {
                let question = Want {
                    log: LogId(2),
                    after: 0,
                    through: 1,
                    since_ms: 0,
                };
                world.send(at, link, Arrival::Frame(Outgoing::Frame(question.into())));
            }
        }
    });
    assert!(attacked.copies < honest.copies + 0.1);
    // The questions themselves are 1.2 frames for each delivery.
    assert!(attacked.frames < honest.frames + 1.2 + 0.4);
}
