//! Draws rooms with overlapping mishaps at random, and shrinks those that break a promise.
//!
//! `SEARCH=N` plays N seeds, which follow from `TEST_SEED`. A tenth as many, but at most 200, are
//! played twice and compared.

use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};

use super::play::Outcome;
use super::promises::{Excused, Promise};
use super::scenario::{
    Absence, Access, Kind, Mishap, Network, Pace, Page, Scenario, Setting, Setup, Sockets,
};
use super::{check, complaint, in_parallel, play, run, simulate, variable};

/// How many failures are shrunk and shown. The others are only counted.
const MAX_SHOWN_FAILURES: u64 = 3;

fn weighted<T: Copy>(random: &mut StdRng, choices: &[(T, u32)]) -> T {
    choices
        .choose_weighted(random, |choice| choice.1)
        .unwrap()
        .0
}

fn draw_room(seed: u64, random: &mut StdRng) -> Setup {
    let members = weighted(random, &[(2, 12), (3, 10), (4, 4), (8, 3), (12, 1)]);
    let networks = [
        (Network::Fast, 7),
        (Network::Lossy, 1),
        (Network::Distant, 1),
        (Network::Narrow, 1),
    ];
    let access = weighted(
        random,
        &[(Access::Open, 3), (Access::Key, 1), (Access::Pass, 1)],
    );
    Setup {
        seed,
        members,
        age: weighted(random, &[(3, 2), (8, 2), (150, 1)]),
        pace: weighted(
            random,
            &[
                (Pace::Quiet, 8),
                (Pace::Chatty, 8),
                (Pace::Busy, 2),
                (Pace::Limit, u32::from(members <= 3)),
            ],
        ),
        setting: weighted(
            random,
            &[0, 1, 2, 3].map(|at| (Setting::ALL[at], [4, 2, 3, 1][at])),
        ),
        network: weighted(random, &networks),
        are_browsers: random.random_bool(0.8),
        has_wrong_clocks: random.random_bool(0.2),
        host_timeout_ms: random.random_bool(0.25).then_some(3000),
        has_spectator: random.random_bool(0.2),
        // The simulated store takes no passes.
        keeps: random.random_bool(0.2) && access != Access::Pass,
        access,
        has_positions: random.random_bool(0.3),
        has_large_values: random.random_bool(0.2),
    }
}

fn draw_mishap(room: Setup, random: &mut StdRng) -> Mishap {
    let sockets = [
        Sockets::Open,
        Sockets::Closed,
        Sockets::ClosedLater,
        Sockets::ClosedOnWaking,
    ];
    let absence = Absence {
        page: weighted(
            random,
            &[
                (Page::Visible, 2),
                (Page::JustHidden, 4),
                (Page::LongHidden, 1),
            ],
        ),
        sockets: *sockets.choose(random).unwrap(),
        drops_packets: random.random(),
        changes_network: random.random_bool(0.2),
    };
    let closes_sockets = random.random();
    let kinds = [
        (Kind::Away(absence), 14),
        (Kind::NewNetwork { closes_sockets }, 2),
        (Kind::Offline, 1),
        (Kind::Partition, 1),
        (Kind::Crash, 1),
        (Kind::Back, 2),
        // In a pair, a block would be a split.
        (Kind::Block, 2 * u32::from(room.members > 2)),
        (Kind::Freeze, 1),
        (Kind::CutSockets, 1),
        (Kind::TrackerRestart, 1),
        (Kind::StoreOutage, 3 * u32::from(room.keeps)),
    ];
    let kind = weighted(random, &kinds);
    let longest_ms = weighted(
        random,
        &[(5000, 8), (13_000, 16), (40_000, 7), (400_000, 1)],
    );
    let length_ms = match kind {
        Kind::NewNetwork { .. } => random.random_range(0..800),
        Kind::CutSockets | Kind::TrackerRestart => 0,
        _ => random.random_range(longest_ms / 5..longest_ms),
    };
    let victims = match kind {
        Kind::TrackerRestart | Kind::StoreOutage => Vec::new(),
        Kind::Partition => (0..room.members).step_by(2).collect(),
        _ if random.random_bool(0.3) => vec![0],
        _ => vec![random.random_range(0..room.members)],
    };
    Mishap {
        kind,
        victims,
        at_ms: random.random_range(0..15_000),
        length_ms,
    }
}

fn draw(seed: u64) -> Scenario {
    let random = &mut StdRng::seed_from_u64(seed);
    let room = draw_room(seed, random);
    let mut mishaps: Vec<Mishap> = Vec::new();
    for _ in 0..weighted(random, &[(1, 2), (2, 2), (3, 2), (4, 1)]) {
        let new = draw_mishap(room, random);
        // A device has one mishap at a time, and so has the server.
        let collides = |old: &Mishap| {
            let is_apart = old.end_ms() + 1000 < new.at_ms && !has_long_lead(&new);
            old.victims
                .iter()
                .any(|victim| new.victims.contains(victim))
                && !is_apart
                || (old.victims.is_empty() && new.victims.is_empty())
        };
        if !mishaps.iter().any(collides) {
            mishaps.push(new);
        }
    }
    if room.network == Network::Narrow {
        mishaps.push(Mishap::new(
            Kind::Upload,
            vec![random.random_range(0..2)],
            0,
        ));
    }
    Scenario { room, mishaps }
}

fn has_long_lead(mishap: &Mishap) -> bool {
    matches!(mishap.kind, Kind::Away(absence) if absence.page == Page::LongHidden)
}

/// The scenarios that are one step simpler than this one.
fn simpler(scenario: &Scenario) -> Vec<Scenario> {
    let mut all = Vec::new();
    let mut add = |change: &dyn Fn(&mut Scenario)| {
        let mut changed = scenario.clone();
        change(&mut changed);
        let members = changed.room.members;
        for mishap in &mut changed.mishaps {
            mishap.victims.retain(|victim| *victim < members);
        }
        let is_block = |mishap: &Mishap| mishap.kind == Kind::Block;
        let is_split = members == 2 && changed.mishaps.iter().any(is_block);
        if changed != *scenario && !is_split && !changed.mishaps.is_empty() {
            all.push(changed);
        }
    };
    for index in 0..scenario.mishaps.len() {
        add(&|changed| drop(changed.mishaps.remove(index)));
    }
    let plain = Setup::new(2);
    add(&|changed| changed.room.members = (changed.room.members / 2).max(2));
    add(&|changed| changed.room.members = (changed.room.members - 1).max(2));
    add(&|changed| changed.room.network = plain.network);
    add(&|changed| changed.room.setting = plain.setting);
    add(&|changed| changed.room.pace = plain.pace);
    add(&|changed| changed.room.age = plain.age);
    add(&|changed| changed.room.has_wrong_clocks = false);
    add(&|changed| changed.room.host_timeout_ms = None);
    add(&|changed| changed.room.has_spectator = false);
    add(&|changed| changed.room.keeps = false);
    add(&|changed| changed.room.access = plain.access);
    add(&|changed| changed.room.has_positions = false);
    add(&|changed| changed.room.has_large_values = false);
    for index in 0..scenario.mishaps.len() {
        let mut add_absence = |change: fn(&mut Absence)| {
            add(&|changed| {
                if let Kind::Away(absence) = &mut changed.mishaps[index].kind {
                    change(absence);
                }
            });
        };
        add_absence(|absence| absence.changes_network = false);
        add_absence(|absence| absence.drops_packets = false);
        add_absence(|absence| absence.sockets = Sockets::Open);
        add(&|changed| changed.mishaps[index].length_ms /= 2);
    }
    all
}

/// Simplifies a scenario for as long as it `fails`.
fn shrink(mut scenario: Scenario, fails: impl Fn(&Scenario) -> bool) -> Scenario {
    while let Some(next) = simpler(&scenario).into_iter().find(&fails) {
        scenario = next;
    }
    scenario
}

/// Prints the share of the time in which each check was excused.
fn print_shares(runs: &[Excused]) {
    let sum = |part: fn(&Excused) -> u64| runs.iter().map(part).sum::<u64>() as f64;
    let share = |part| 100.0 * sum(part) / sum(|run| run.total);
    println!(
        "excused: two hosts {:.1} % of the time, a leave {:.1} %, a displaced host {:.1} %",
        share(|run| run.two_hosts),
        share(|run| run.leave),
        share(|run| run.displacement),
    );
}

#[test]
#[ignore = "slow"]
fn random_mishaps_break_no_promise() {
    let count = variable("SEARCH", 80);
    let first = variable("TEST_SEED", 1) * 1_000_000;
    let results = in_parallel(first..first + count, |seed| {
        let Outcome {
            broken, excused, ..
        } = run(&draw(seed));
        if !broken.is_empty() {
            let json = serde_json::to_string(&draw(seed)).unwrap();
            println!("seed {seed}: {:?} {json}", broken.values());
        }
        (
            broken.keys().next().map(|promise| (seed, *promise)),
            excused,
        )
    });
    let (failures, excused): (Vec<_>, Vec<_>) = results.into_iter().unzip();
    print_shares(&excused);
    let mut failures: Vec<_> = failures.into_iter().flatten().collect();
    failures.sort_unstable();
    let shown = failures
        .iter()
        .take(variable("SEARCH_SHOW", MAX_SHOWN_FAILURES) as usize);
    let complaints = in_parallel(shown, |(seed, promise)| {
        let scenario = shrink(draw(*seed), |other| run(other).broken.contains_key(promise));
        complaint(&scenario, &run(&scenario)).unwrap_or_default()
    });
    let (failed, complaints) = (failures.len(), complaints.join("\n\n"));
    assert!(failed == 0, "{failed} of {count} seeds fail:\n{complaints}");
}

/// Each scenario of `found.txt` has shown a fault of its own.
#[test]
#[ignore = "slow"]
fn the_scenarios_that_the_search_has_found_break_no_promise() {
    let lines = include_str!("found.txt").lines();
    for json in lines.filter(|line| line.starts_with('{')) {
        check(&serde_json::from_str(json).unwrap());
    }
}

#[test]
#[ignore = "slow"]
fn one_seed_gives_one_run() {
    let seeds = 0..variable("SEARCH", 80).min(2000) / 10;
    for (seed, setting) in seeds.zip(Setting::ALL.into_iter().cycle()) {
        let mut scenario = draw(seed);
        scenario.room.setting = setting;
        let first = run(&scenario);
        let second = run(&scenario);
        let mut lines = first.trace.lines().zip(second.trace.lines());
        assert_eq!(
            lines.find(|(first, second)| first != second),
            None,
            "{scenario:?}"
        );
        assert_eq!(first, second);
        scenario.room.seed += 100;
        assert_ne!(run(&scenario).trace, first.trace);
    }
}

/// The checks are not told of the mishaps here, so a long split is a failure.
#[test]
#[ignore = "slow"]
fn a_failure_shrinks_to_its_cause() {
    let room = Setup {
        has_wrong_clocks: true,
        setting: Setting::WebRtcOnly,
        ..Setup::new(4)
    };
    let mut scenario = room.with(Kind::Partition, 0, 60_000);
    scenario
        .mishaps
        .push(Mishap::new(Kind::CutSockets, vec![1], 0));
    let has_two_hosts = |scenario: &Scenario| {
        let outcome = simulate(|| play::play(scenario, false));
        outcome.broken.contains_key(&Promise::OneHost)
    };
    let shrunk = shrink(scenario, has_two_hosts);
    assert_eq!(
        (shrunk.room.members, shrunk.room.has_wrong_clocks),
        (2, false)
    );
    assert_eq!(shrunk.mishaps.len(), 1);
    assert!(shrunk.mishaps[0].kind == Kind::Partition && shrunk.mishaps[0].length_ms < 60_000);
}
