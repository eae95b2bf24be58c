//! The simulator's command-line program. It runs the scenarios in `peer/simulate/scenarios`, and
//! prints each measured value next to its *bar*, the limit that the scenario sets for it.
//!
//! It exits with 1 if a bar is missed.
//!
//! ```sh
//! cargo run --release -p simulate -- --peers 10000 --seed 1 --scenario all
//! ```

use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Context, bail};
use cap::Cap;
use clap::Parser;
use indicatif::{ProgressBar, ProgressStyle};
use mimalloc::MiMalloc;
use simulate::{Progress, Report, Scenario, Summary, run};

/// Counts the allocated bytes.
#[global_allocator]
static ALLOCATOR: Cap<MiMalloc> = Cap::new(MiMalloc, usize::MAX);

/// Simulate meshes of thousands of peers in virtual time
#[derive(Debug, Parser)]
struct Arguments {
    /// Number of peers
    #[arg(long, default_value_t = 1000)]
    peers: usize,
    /// Seed of all random choices: the same seed gives the same run
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Run this many seeds from --seed on, and judge the median and the worst of each measure
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..))]
    seeds: u64,
    /// Scenario to run (see --list), or "honest", "hostile" or "all" of them
    #[arg(long, default_value = "all")]
    scenario: String,
    /// Write all measures to this file
    #[arg(long, value_name = "FILE")]
    json: Option<PathBuf>,
    /// Print all measured values, not only those for which the scenario sets a limit
    #[arg(long, conflicts_with = "seeds")]
    verbose: bool,
    /// List the scenarios and exit
    #[arg(long)]
    list: bool,
}

fn main() -> anyhow::Result<ExitCode> {
    let is_closed = |error: &io::Error| error.kind() == io::ErrorKind::BrokenPipe;
    match report(&Arguments::parse(), &mut io::stdout()) {
        // The output was closed before the run had a verdict, so exit with the status that shells
        // give for SIGPIPE.
        Err(error) if error.downcast_ref().is_some_and(is_closed) => Ok(ExitCode::from(141)),
        result => result,
    }
}

/// Runs the chosen scenarios, prints their results, and returns the exit status.
fn report(arguments: &Arguments, out: &mut impl Write) -> anyhow::Result<ExitCode> {
    let mut scenarios = read_all(&Path::new(env!("CARGO_MANIFEST_DIR")).join("scenarios"))?;
    if arguments.list {
        for scenario in scenarios {
            writeln!(out, "{:<20} {}", scenario.name, scenario.title)?;
        }
        return Ok(ExitCode::SUCCESS);
    }
    scenarios.retain(|scenario| match arguments.scenario.as_str() {
        "all" => true,
        "honest" => !scenario.is_hostile(),
        "hostile" => scenario.is_hostile(),
        name => scenario.name == name,
    });
    if scenarios.is_empty() {
        bail!(
            "--scenario: there is no scenario {:?}; --list shows all",
            arguments.scenario
        );
    }
    let (mut reports, mut missed) = (Vec::new(), 0);
    for scenario in &scenarios {
        let seeds = (0..arguments.seeds).map(|offset| arguments.seed.wrapping_add(offset));
        let runs: Vec<_> = seeds
            .map(|seed| simulate(scenario, arguments.peers, seed))
            .collect();
        let summary = Summary::new(scenario, &runs);
        match &runs[..] {
            [report] => write!(out, "{report}")?,
            _ => write!(out, "{summary}")?,
        }
        if arguments.verbose {
            for (measure, value) in &runs[0].measures {
                writeln!(out, "    {measure:<40} {value:.3}")?;
            }
        }
        missed += usize::from(!summary.kept());
        reports.extend(runs);
    }
    if let Some(path) = &arguments.json {
        let json = serde_json::to_string_pretty(&reports)? + "\n";
        std::fs::write(path, json).with_context(|| path.display().to_string())?;
    }
    if missed > 0 {
        writeln!(out, "{missed} of {} scenarios miss a bar", scenarios.len())?;
        return Ok(ExitCode::FAILURE);
    }
    writeln!(out, "all bars kept")?;
    Ok(ExitCode::SUCCESS)
}

fn simulate(scenario: &Scenario, peers: usize, seed: u64) -> Report {
    // The progress bar is drawn on standard error, and only on a terminal.
    let bar = ProgressBar::new(0)
        .with_prefix(scenario.name.clone())
        .with_style(progress_style());
    let mut progress = |progress: Progress| {
        bar.set_length(progress.total as u64);
        bar.set_position(progress.passed as u64);
        bar.set_message(progress.peers.to_string());
    };
    let report = run(
        scenario,
        peers,
        seed,
        &mut progress,
        Some(|| ALLOCATOR.allocated()),
    );
    bar.finish_and_clear();
    report
}

fn progress_style() -> ProgressStyle {
    ProgressStyle::with_template("{prefix}: {bar:30} {pos} of {len} s, {msg} peers")
        .unwrap_or_else(|_| ProgressStyle::default_bar())
}

/// Reads all scenario files in the order of their names. A file with several attacks yields one
/// scenario for each.
fn read_all(directory: &Path) -> anyhow::Result<Vec<Scenario>> {
    let mut paths = Vec::new();
    for entry in std::fs::read_dir(directory)? {
        let path = entry?.path();
        if path
            .extension()
            .is_some_and(|extension| extension == "toml")
        {
            paths.push(path);
        }
    }
    paths.sort();
    let read = |path: &PathBuf| {
        let text = std::fs::read_to_string(path)?;
        let mut scenario: Scenario = toml::from_str(&text)?;
        if let Some(name) = path.file_stem() {
            scenario.name = name.to_string_lossy().into_owned();
        }
        anyhow::Ok(scenario.for_each_attack())
    };
    let read = |path: &PathBuf| read(path).with_context(|| path.display().to_string());
    let all: Vec<_> = paths.iter().map(read).collect::<anyhow::Result<_>>()?;
    Ok(all.into_iter().flatten().collect())
}
