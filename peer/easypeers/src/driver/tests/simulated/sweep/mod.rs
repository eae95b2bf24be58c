//! Plays mishaps in rooms with the real driver and the real tracker, in virtual time.
//!
//! A [`Scenario`] describes a room and its mishaps, and always gives the same run. While it plays,
//! every member broadcasts, writes and asks the host, and the room's promises are checked.
//!
//! - `scenario`, `room`, `activity` and `play` describe, build and run a scenario.
//! - `promises` says what must never happen, and `exceptions` lists where physics allows it.
//!   `contact` measures who could really reach whom.
//! - `durations` tries each mishap for each duration. `search` draws overlapping mishaps at random.
//! - `phones`, `examples` and `hosting` have chosen scenarios.
//!
//! `TEST_SEED` chooses the scenarios. A failure prints the command that replays it with its trace,
//! and `SCENARIO_LOG=1` adds the logs of the peers and the tracker to that.

mod activity;
mod contact;
mod durations;
mod examples;
mod exceptions;
mod hosting;
mod phones;
mod play;
mod promises;
mod room;
mod scenario;
mod search;

use std::sync::Mutex;

use self::play::Outcome;
use self::scenario::Scenario;

fn variable(name: &str, default: u64) -> u64 {
    std::env::var(name).map_or(default, |text| text.parse().unwrap())
}

fn is_full() -> bool {
    variable("SWEEP", 0) == 1
}

/// Runs a simulation on a thread of its own, whose runtime ends all peers afterwards.
pub(super) fn simulate<T: Send, F: Future<Output = T>>(start: impl FnOnce() -> F + Send) -> T {
    let run = || {
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        let runtime = runtime.enable_all().start_paused(true).build().unwrap();
        runtime.block_on(Box::pin(start()))
    };
    std::thread::scope(|scope| scope.spawn(run).join().unwrap())
}

/// Maps the items on two threads. The results have no order.
fn in_parallel<T, R: Send>(
    items: impl Iterator<Item = T> + Send,
    work: impl Fn(T) -> R + Sync,
) -> Vec<R> {
    let items = Mutex::new(items);
    let next = || items.lock().unwrap().next();
    let worker = || Vec::from_iter(std::iter::from_fn(next).map(&work));
    std::thread::scope(|scope| {
        let workers = [scope.spawn(worker), scope.spawn(worker)];
        (workers
            .into_iter()
            .flat_map(|worker| worker.join().unwrap()))
        .collect()
    })
}

fn run(scenario: &Scenario) -> Outcome {
    simulate(|| play::play(scenario, true))
}

/// Describes the broken promises of a scenario and how to replay it, if there are any.
fn complaint(scenario: &Scenario, outcome: &Outcome) -> Option<String> {
    let broken = outcome.broken.values().map(|what| format!("  {what}\n"));
    let json = serde_json::to_string(scenario).unwrap();
    let command = "cargo test -p easypeers --lib sweep::replay -- --ignored --nocapture";
    (!outcome.broken.is_empty())
        .then(|| format!("{}SCENARIO='{json}' {command}", broken.collect::<String>()))
}

/// Plays a scenario that has to keep all promises.
#[track_caller]
fn check(scenario: &Scenario) -> Outcome {
    let outcome = run(scenario);
    if let Some(complaint) = complaint(scenario, &outcome) {
        panic!("a promise is broken:\n{complaint}");
    }
    outcome
}

#[test]
#[ignore = "it plays the scenario in the variable SCENARIO"]
fn replay() {
    let scenario = serde_json::from_str(&std::env::var("SCENARIO").unwrap()).unwrap();
    let outcome = run(&scenario);
    println!("{}", outcome.trace);
    assert_eq!(complaint(&scenario, &outcome), None);
}
