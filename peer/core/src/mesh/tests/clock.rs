//! Wall clocks that are wrong or jump, and machines that sleep.

use std::time::Duration;

use easypeers_proto::crypto::envelope::Kind;
use easypeers_proto::wire::frame::{Ping, Pong};

use crate::mesh::Input;
use crate::peer::Output;
use crate::peer::world::World;

const MINUTE: Duration = Duration::from_secs(60);

fn clock_off(world: &World, at: usize) -> Vec<Option<i64>> {
    let events = world.nodes[at].events.iter();
    let told = events.filter_map(|event| match event {
        Output::ClockOff(ahead_ms) => Some(*ahead_ms),
        _ => None,
    });
    told.collect()
}

/// The monotonic clock stands still while a machine sleeps.
#[test]
fn a_peer_that_slept_for_six_minutes_hears_and_is_heard() {
    let mut world = World::new(3, 6, 70);
    let links = [world.link(0, 1), world.link(0, 2), world.link(1, 2)];
    world.run(MINUTE);
    world.nodes[0].slept = 6 * MINUTE;
    world.now += 6 * MINUTE;
    world.overlook_sleep();
    for (from, to) in [(1, 0), (0, 1)] {
        let id = world.publish(from);
        world.run(Duration::from_secs(5));
        assert_eq!(world.delivered(to, id), 1, "from {from}");
        assert_eq!(world.delivered(2, id), 1, "from {from}");
    }
    assert_eq!(world.nodes[0].links(), links[..2]);
}

#[test]
fn a_wrong_clock_is_told_within_ten_seconds_and_after_its_correction_messages_flow() {
    for skew in [10 * MINUTE, 86_400 * Duration::from_secs(365)] {
        let mut world = World::new(3, 6, 71);
        world.nodes[0].skew_ms = -i64::try_from(skew.as_millis()).unwrap();
        world.link(0, 1);
        world.run(Duration::from_secs(10));
        let told = clock_off(&world, 0);
        assert!(
            matches!(told[..], [Some(ahead)] if ahead < -590_000),
            "{told:?}"
        );
        world.link(1, 2);
        world.run(Duration::from_secs(1));
        world.link(0, 2);
        world.run(Duration::from_secs(10));
        assert_eq!(clock_off(&world, 2), [], "most neighbours agree");
        let lost = world.publish(0);
        world.run(Duration::from_secs(1));
        assert_eq!(world.delivered(1, lost), 0);
        world.nodes[0].skew_ms = 0;
        world.overlook_sleep();
        world.run(Duration::from_secs(10));
        assert_eq!(clock_off(&world, 0).last(), Some(&None));
        let id = world.publish(0);
        let back = world.publish(2);
        world.run(Duration::from_secs(5));
        assert_eq!((world.delivered(1, id), world.delivered(0, back)), (1, 1));
    }
}

#[test]
fn who_passes_on_beacons_of_a_wrong_clock_keeps_its_links() {
    let mut world = World::new(3, 6, 72);
    let link = world.link(0, 1);
    world.run(Duration::from_secs(1));
    // Late by more than a slot, but in time for a message.
    world.nodes[2].skew_ms = -200_000;
    for _ in 0..20 {
        let message = world.message(2, Kind::Beacon, b"");
        world.push(0, link, message);
    }
    assert_eq!(world.degree(0), 1);
}

#[test]
fn a_probe_that_has_waited_in_a_queue_is_no_wrong_clock() {
    let mut world = World::new(2, 6, 73);
    let link = world.link(0, 1);
    world.run(MINUTE);
    let time_ms = world.nodes[1].clocks(world.now).wall_ms - 68_000;
    let (token, links, lateness_ms) = (1, 1, 0);
    for frame in [
        Ping {
            token,
            links,
            lateness_ms,
            time_ms,
        }
        .into(),
        Pong {
            token,
            links,
            lateness_ms,
            time_ms,
        }
        .into(),
    ] {
        world.input(0, Input::Frame { link, frame });
        world.run(MINUTE);
    }
    assert_eq!(clock_off(&world, 0), []);
    world.nodes[1].skew_ms = -68_000;
    world.overlook_sleep();
    world.run(Duration::from_secs(10));
    // The offset is known to within the link's latency.
    let told = clock_off(&world, 0);
    assert!(matches!(told[..], [Some(67_950..68_050)]), "{told:?}");
}
