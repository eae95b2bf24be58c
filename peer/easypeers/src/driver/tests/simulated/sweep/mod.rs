//! Sweeps mishaps over their durations, and measures how long a room needs to recover from each.
//!
//! Faults of healing hide at durations and room sizes where two thresholds meet, so chosen examples miss them. The
//! driver and the tracker are real. `case` lists the dimensions, `room` builds a room, and `play` measures it.
//!
//! `TEST_SEED` draws the cases. The peers' own random choices differ from run to run. More variables:
//!
//! - `SWEEP=N` plays every Nth case, so `SWEEP=1` covers every duration of every mishap. It adds rooms of 200.
//! - `SWEEP_ONLY=TEXT` plays only the cases whose descriptions contain the text.
//! - `SWEEP_TRACE=N` prints the events of all members in each case whose recovery takes N seconds or more.

mod case;
mod examples;
mod hosting;
mod play;
mod room;

use std::sync::Mutex;
use std::time::Duration;

use self::case::{Case, Mishap, durations};
use self::play::Outcome;
use super::seconds;

/// The targets for the median recovery, and for all cases but those with unusually bad luck.
const MEDIAN_RECOVERY: Duration = seconds(5);
const SLOW_RECOVERY: Duration = seconds(10);

/// No luck excuses a recovery that takes this long.
const FAILED_RECOVERY: Duration = seconds(45);

fn variable(name: &str, default: u64) -> u64 {
    std::env::var(name).map_or(default, |it| it.parse().unwrap())
}

fn is_full() -> bool {
    variable("SWEEP", 0) == 1
}

/// Runs a simulation on a thread of its own, whose runtime ends all peers afterwards.
fn simulate<T: Send, F: Future<Output = T>>(start: impl FnOnce() -> F + Send) -> T {
    let run = || {
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        let runtime = runtime.enable_all().start_paused(true).build().unwrap();
        runtime.block_on(Box::pin(start()))
    };
    std::thread::scope(|scope| scope.spawn(run).join().unwrap())
}

/// Plays a case, and prints a line that `tests/bench/healing/chart.mjs` reads.
fn measure(case: Case) -> Outcome {
    let outcome = simulate(|| play::play(case));
    let time = |it: Duration| format!("{:.2}", it.as_secs_f64());
    println!(
        "sweep: {case}: recovery={} answer={} missed-lines={} replacement={}{}",
        time(outcome.recovery),
        time(outcome.answer),
        time(outcome.missed_lines),
        outcome.replacement.map_or_else(|| "none".to_owned(), time),
        ["", " false-leave"][usize::from(outcome.has_false_leave)],
    );
    if outcome.recovery >= seconds(variable("SWEEP_TRACE", SLOW_RECOVERY.as_secs())) {
        println!("trace of {case}\n{}", outcome.trace);
    }
    outcome
}

#[test]
fn a_room_recovers_in_seconds_from_every_mishap() {
    let (seed, step) = (variable("TEST_SEED", 1), variable("SWEEP", 37));
    let only = std::env::var("SWEEP_ONLY").unwrap_or_default();
    let kinds = Mishap::ALL.map(|it| [(it, false), (it, true)]).concat();
    let cases = kinds.into_iter().flat_map(|(mishap, follows_nap)| {
        durations().map(move |seconds| Case::draw(seed, mishap, seconds, follows_nap))
    });
    let cases = cases.skip((seed % step) as usize).step_by(step as usize);
    let large = Mishap::ALL.map(|mishap| Case {
        members: 200,
        age: 5,
        is_busy: false,
        ..Case::draw(seed, mishap, 45, false)
    });
    let cases = cases.chain(large.into_iter().filter(|_| is_full()));
    let cases = Mutex::new(cases.filter(|it| it.to_string().contains(&only)));
    let next = || cases.lock().unwrap().next();
    let work = || Vec::from_iter(std::iter::from_fn(next).map(|it| (it, measure(it))));
    let outcomes = std::thread::scope(|scope| {
        let workers = [scope.spawn(work), scope.spawn(work)];
        workers.map(|it| it.join().unwrap()).concat()
    });
    let slower_than = |limit| -> Vec<String> {
        let slow = outcomes.iter().filter(|it| it.1.recovery > limit);
        slow.map(|it| it.0.to_string()).collect()
    };
    assert_eq!(slower_than(FAILED_RECOVERY), [""; 0]);
    // The first line of a distant author whose clock is slow may seem older than its reader's arrival.
    for (case, outcome) in outcomes.iter().filter(|it| !it.0.has_wrong_clocks) {
        assert!(outcome.missed_lines <= FAILED_RECOVERY, "{case}");
    }
    let slow = slower_than(SLOW_RECOVERY);
    assert!(slow.len() <= 2 + outcomes.len() / 100, "{slow:#?}");
    assert!(slower_than(MEDIAN_RECOVERY).len() <= outcomes.len().div_ceil(2));
}
