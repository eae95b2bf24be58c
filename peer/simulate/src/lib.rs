//! A discrete-event simulator of the mesh, in virtual time. It runs thousands of peers with the
//! library's real protocol code, and models the network and the tracker between them.
//!
//! It takes a [`Scenario`], a number of peers and a seed, and returns a [`Report`]. The same inputs
//! give the same report, down to the last event.
//!
//! A scenario has timed *steps*, such as killing peers, and *bars*, which are limits for the
//! measured values. A peer's *turn* is its handling of one event. The *driver* is the code that
//! does I/O for the protocol code, and the simulator replaces it. A *link* is a connection between
//! two peers, and a *frame* is one protocol message on it.
//!
//! The parts, each of which uses only those below it:
//!
//! ```text
//! run              takes the events in order and hands each to its part
//!  └─ script       does the steps of the scenario
//!      └─ lifecycle        starts and stops peers
//!          └─ connections  opens, severs and closes connections, delivers packets
//!              └─ turn     gives one peer its turn: the driver
//!                  └─ world    composes the parts:
//!                      ├─ queue, event    the events by time
//!                      ├─ network         latency, loss, connections, partitions
//!                      ├─ packet          packets under way
//!                      ├─ exchange        offers and answers under way
//!                      ├─ tracker         the tracker
//!                      ├─ peers, node     all peers, and what the driver keeps for each
//!                      ├─ hostile         what hostile peers send
//!                      ├─ measure, graph  what is measured
//!                      └─ check           rules that must hold at every step, in debug builds
//!
//! scenario         reads the files: the network, the steps, the bars
//! report           compares the measures of a run with the bars
//! summary          does the same for the median and the worst of several seeds
//! ```

#![deny(missing_docs)]

mod check;
mod connections;
mod event;
mod exchange;
mod graph;
mod hostile;
mod index;
mod lifecycle;
mod measure;
mod message;
mod network;
mod node;
mod packet;
mod peers;
mod queue;
mod report;
mod run;
mod scenario;
mod script;
mod summary;
#[cfg(test)]
mod tests;
mod time;
mod tracker;
mod turn;
mod world;

pub use report::{Figure, Report};
pub use run::Progress;
pub use scenario::Scenario;
pub use summary::Summary;

/// Runs a scenario with this number of peers.
///
/// `progress` is called about once a virtual second. `heap` returns how many bytes are allocated.
/// With it, the report says how much memory a peer takes.
///
/// If the scenario has `repeats`, the report is the mean of several runs with derived seeds. If it
/// limits how many more connections an attack causes, each run is also made without the attack.
#[must_use]
pub fn run(
    scenario: &Scenario,
    peers: usize,
    seed: u64,
    progress: &mut dyn FnMut(Progress),
    heap: Option<fn() -> usize>,
) -> Report {
    let mut once = |seed| {
        let calm = scenario.without_attack().map(|calm| {
            let mut run = run::Run::new(&calm, peers, seed);
            run.run(progress);
            run.connections()
        });
        let before = heap.map(|heap| heap());
        let mut run = run::Run::new(scenario, peers, seed);
        run.run(progress);
        run.report(scenario, peers, seed, calm, before.zip(heap))
    };
    let first = once(seed);
    let seeds = (1..=scenario.repeats).map(|repeat| network::mix(seed, repeat, 0));
    first.mean_with(scenario, &seeds.map(once).collect::<Vec<_>>())
}
