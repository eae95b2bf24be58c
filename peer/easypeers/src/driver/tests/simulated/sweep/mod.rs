//! Sweeps mishaps over their durations, and measures how long a room needs to recover from each.
//!
//! Faults of healing hide at durations and room sizes where two thresholds meet, so chosen examples miss them. The
//! driver and the tracker are real. `case` lists the dimensions, `room` builds a room, and `play` measures it.
//!
//! `TEST_SEED` draws the cases. The peers' own random choices differ from run to run. More variables:
//!
//! - `SWEEP=N` plays every Nth case, so `SWEEP=1` covers every duration of every mishap.
//! - `SWEEP_ONLY=TEXT` plays only the cases whose descriptions contain the text.
//! - `SWEEP_TRACE=1` prints the events of all members.

mod case;
mod play;
mod room;

use std::sync::Mutex;
use std::time::Duration;

use self::case::{Case, Mishap, durations};
use self::play::Outcome;
use super::seconds;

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
    outcome
}

#[test]
fn a_room_recovers_in_seconds_from_every_mishap() {
    let number = |name, default| std::env::var(name).map_or(default, |it| it.parse().unwrap());
    let (seed, step): (u64, u64) = (number("TEST_SEED", 1), number("SWEEP", 29));
    let only = std::env::var("SWEEP_ONLY").unwrap_or_default();
    let kinds = Mishap::ALL.map(|it| [(it, false), (it, true)]).concat();
    let cases = kinds.into_iter().flat_map(|(mishap, follows_nap)| {
        durations().map(move |seconds| Case::draw(seed, mishap, seconds, follows_nap))
    });
    let cases = cases.skip((seed % step) as usize).step_by(step as usize);
    let cases = Mutex::new(cases.filter(|it| it.to_string().contains(&only)));
    let next = || cases.lock().unwrap().next();
    let work = || Vec::from_iter(std::iter::from_fn(next).map(|it| (it, measure(it))));
    let outcomes = std::thread::scope(|scope| {
        let workers = [scope.spawn(work), scope.spawn(work)];
        workers.map(|it| it.join().unwrap()).concat()
    });
    let slow = outcomes.iter().filter(|it| it.1.recovery > seconds(15));
    let slow: Vec<_> = slow.map(|it| it.0.to_string()).collect();
    assert_eq!(slow, [""; 0]);
}
