//! The room's time, at a round trip of 100 ms and with wall clocks that are hours off.

use std::time::Duration;

use easypeers_proto::wire::frame::Frame;
use rand::RngExt;

use crate::peer::Count;
use crate::peer::world::{SECOND, Tracker, World};

const HOUR_MS: i64 = 3_600_000;

struct Room {
    world: World,
    /// What each member has last read, once it has entered the room.
    last: Vec<u64>,
    /// A member whose frames claim a time that is off by this much.
    liar: Option<(usize, i64)>,
}

impl Room {
    fn new(seed: u64) -> Self {
        let mut world = World::room(6, seed);
        world.latency = Some(Duration::from_millis(50));
        world.tracker = Some(Tracker::default());
        // The tracker's counts are unsure while it starts.
        world.run(60 * SECOND);
        Self {
            world,
            last: Vec::new(),
            liar: None,
        }
    }

    fn with(seed: u64, skews_ms: &[i64]) -> Self {
        let mut room = Self::new(seed);
        for skew_ms in skews_ms {
            room.add(*skew_ms);
            room.run(3 * SECOND);
        }
        room
    }

    fn add(&mut self, skew_ms: i64) -> usize {
        self.last.push(0);
        self.world.add_member(None, false, skew_ms)
    }

    fn read(&self, at: usize) -> u64 {
        let node = &self.world.nodes[at];
        node.documents
            .lock()
            .clock
            .read(node.clocks(self.world.now))
    }

    /// How far a member's room time is ahead of the true time.
    fn error(&self, at: usize) -> i64 {
        let node = &self.world.nodes[at];
        self.read(at) as i64 - (node.clocks(self.world.now).wall_ms as i64 - node.skew_ms)
    }

    /// Lets time pass, during which no member's time may go back.
    fn run(&mut self, time: Duration) {
        let end = self.world.now + time;
        while self.world.now < end {
            self.world.step();
            self.lie();
            for at in self.world.awake() {
                if self.world.nodes[at].peer.members().is_in() || self.last[at] > 0 {
                    let time = self.read(at);
                    assert!(
                        time >= self.last[at],
                        "the time of {at} went back from {} to {time} at {:?}",
                        self.last[at],
                        self.world.now
                    );
                    self.last[at] = time;
                }
            }
        }
    }

    fn lie(&mut self) {
        let Some((liar, lie_ms)) = self.liar else {
            return;
        };
        let node = &self.world.nodes[liar];
        let clocks = node.clocks(self.world.now);
        let offset = clocks.wall_ms as i64 - clocks.mono.as_millis() as i64 + lie_ms;
        self.world.edit_frames_of(liar, |frame| {
            if let Frame::Time(time) = frame {
                time.room_ms = (time.sent_ms as i64 + offset) as u64;
                time.host_entered_ms = 0;
            }
        });
    }

    #[track_caller]
    fn assert_all_at(&self, error_ms: i64) {
        let errors: Vec<i64> = (self.world.awake().into_iter())
            .map(|at| self.error(at) - error_ms)
            .collect();
        assert!(errors.iter().all(|error| error.abs() <= 12), "{errors:?}");
    }
}

#[test]
fn a_newcomer_has_the_time_of_the_first_member_as_soon_as_it_has_entered() {
    let mut room = Room::with(1, &[7000]);
    room.assert_all_at(7000);
    for skew_ms in [3 * HOUR_MS, -5 * HOUR_MS, 800, -40_000] {
        let at = room.add(skew_ms);
        while !room.world.nodes[at].peer.members().is_in() {
            room.run(Duration::from_millis(1));
        }
        assert!((room.error(at) - 7000).abs() <= 50, "behind by the latency");
        room.run(SECOND / 10);
        room.assert_all_at(7000);
        room.run(3 * SECOND);
    }
}

#[test]
fn members_that_arrive_together_have_one_time_when_they_have_entered() {
    for seed in 0..20 {
        let mut room = Room::new(seed);
        room.world.tracker.as_mut().unwrap().is_sparse = seed % 2 == 0;
        for skew_ms in [0, 50_000, -50_000, 20_000, -9000] {
            room.add(skew_ms);
        }
        room.run(10 * SECOND);
        room.assert_all_at(room.error(0));
    }
}

#[test]
fn correcting_the_clock_of_a_guest_or_of_the_host_changes_nothing() {
    for members in [2, 4] {
        let mut room = Room::with(2, &vec![0; members]);
        for (at, skew_ms) in [(1, 2 * HOUR_MS), (1, 0), (0, 900), (0, -HOUR_MS), (0, 0)] {
            room.world.nodes[at].skew_ms = skew_ms;
            for _ in 0..100 {
                room.run(SECOND / 10);
                room.assert_all_at(0);
            }
        }
    }
}

#[test]
fn the_time_does_not_jump_when_the_host_changes() {
    let mut room = Room::with(3, &[0, 50_000, -50_000, 20_000]);
    for host in 0..3 {
        assert!(room.world.is_host(host));
        room.world.crash(host);
        for _ in 0..200 {
            room.run(SECOND / 10);
            room.assert_all_at(0);
        }
    }
}

#[test]
fn a_sleep_counts_although_the_monotonic_clock_stood_still() {
    for (members, sleepers) in [(1, 1), (2, 1), (2, 2), (3, 1)] {
        let mut room = Room::with(4, &[0, 9000, -9000][..members]);
        for length in [3 * SECOND, 600 * SECOND] {
            (0..sleepers).for_each(|at| room.world.sleep(at));
            room.run(length);
            (0..sleepers).for_each(|at| room.world.wake(at, length));
            room.run(if sleepers == 2 { 6 } else { 2 } * SECOND);
            room.assert_all_at(0);
            room.run(30 * SECOND);
        }
    }
}

#[test]
#[ignore = "slow"]
fn one_lying_guest_moves_nobody() {
    for (members, lie_ms) in [
        (2, HOUR_MS),
        (3, -HOUR_MS),
        (3, 200),
        (5, 25),
        (9, 200),
        (9, HOUR_MS),
    ] {
        let mut room = Room::with(5, &[0, 0]);
        room.liar = Some((1, lie_ms));
        for _ in 2..members {
            room.add(0);
            // A newcomer whose first link is to the liar is corrected by its next links.
            for _ in 0..200 {
                room.world.step();
                room.lie();
            }
        }
        room.run(70 * SECOND);
        let honest = (0..members).filter(|at| *at != 1);
        let errors: Vec<i64> = honest.map(|at| room.error(at)).collect();
        assert!(errors.iter().all(|error| error.abs() <= 5), "{errors:?}");
    }
}

/// Builds a sparse mesh by hand, in which most members are no neighbours of the host.
fn sparse(room: &mut Room, members: usize, skew_ms: i64) {
    let first = room.last.len();
    room.world.tracker = None;
    for count in 0..members {
        let skew_ms = skew_ms + room.world.rng.random_range(-9000..9000) * count.min(1) as i64;
        let at = room.add(skew_ms);
        let counted = Count {
            others: Some(count),
            is_complete: true,
            ..Count::default()
        };
        room.world.act(at, |peer, _| peer.set_count(counted));
        for _ in 0..count.min(3) {
            let is_free = |other: &usize| {
                let is_linked = room.world.ends.values().any(|ends| *ends == [*other, at]);
                room.world.degree(*other) < 6 && !is_linked
            };
            let free: Vec<usize> = (first..at).filter(is_free).collect();
            let other = free[room.world.rng.random_range(0..free.len())];
            room.world.link(other, at);
        }
        room.run(SECOND);
    }
}

#[test]
#[ignore = "slow"]
fn twenty_five_members_whose_clocks_drift_agree_within_25_ms() {
    let mut room = Room::new(6);
    sparse(&mut room, 25, 0);
    let mut worst = 0;
    for round in 0..90 {
        // The clocks differ by up to 50 parts in a million.
        for (at, node) in room.world.nodes.iter_mut().enumerate() {
            node.slept += Duration::from_micros(at as u64 * 40);
        }
        room.world.run(20 * SECOND);
        let times = (0..25).map(|at| room.read(at));
        let spread = times.clone().max().unwrap() - times.min().unwrap();
        assert!(spread <= 25, "{spread} ms in round {round}");
        worst = worst.max(spread);
    }
    println!("the members differ by at most {worst} ms");
}

#[test]
fn two_rooms_that_meet_take_the_time_of_their_host() {
    let mut room = Room::new(7);
    sparse(&mut room, 9, 0);
    sparse(&mut room, 9, -1500);
    assert!((room.error(17) + 1500).abs() <= 12);
    room.world.link(8, 17);
    room.run(15 * SECOND);
    assert_eq!(room.world.host(17), Some(0));
    room.assert_all_at(0);
}

#[test]
fn the_first_host_takes_the_time_of_a_member_that_cannot_host() {
    for seed in 0..10 {
        let mut room = Room::new(seed);
        let display = room.add(HOUR_MS);
        room.world.nodes[display].peer.set_hosting(false, None);
        room.run(3 * SECOND);
        room.add(0);
        room.run(10 * SECOND);
        room.assert_all_at(HOUR_MS);
    }
}
