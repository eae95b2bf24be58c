//! The terminal program `peer`. It is a peer-to-peer chat for people, a tool for scripts that pipe
//! lines into and out of a room, and a file transfer tool.
//!
//! - `command`: decides what the command line asks for.
//! - `chat`, `transfer`, `doctor`: the three things that it can ask for.
//! - `settings`, `service`, `terminal`: what those have in common.
//!
//! These words have one meaning in the whole crate:
//!
//! - A *room* is named by its topic. Its peers are its *members*, and their network is the *mesh*.
//! - A *link* is a direct connection to another peer, which is then a *neighbour*.
//! - A *code* is the phrase that `peer send` prints, such as `4821-otter-lemon-harbor`. It names a
//!   room and contains the room's password.
//! - A *share link* is the URL of a tracker's demo page, with a topic or a code.

mod chat;
mod command;
mod doctor;
mod service;
mod settings;
mod terminal;
mod transfer;

use std::io::Write;
use std::process::ExitCode;
use std::sync::Arc;

use anyhow::Context;
use clap::CommandFactory;
use easypeers_cli::container;
use tracing_subscriber::EnvFilter;

use command::{Command, Terminals};
use service::healthcheck;
use settings::args::Arguments;
use settings::{config, identity_file};
use terminal::{stdio, wrap};

fn main() -> ExitCode {
    match run() {
        Ok(code) => code,
        Err(error) => {
            let error = format!("error: {error:#}");
            let _ = writeln!(stdio::stderr(), "{}", wrap::for_stderr(&error));
            ExitCode::FAILURE
        }
    }
}

fn run() -> anyhow::Result<ExitCode> {
    stdio::make_terminal_blocking();
    let read = Command::read(std::env::args_os(), Terminals::of_this_process());
    let Command {
        mut arguments,
        task,
        warnings,
    } = read.unwrap_or_else(|error| error.exit());
    for warning in warnings {
        let warning = format!("warning: {}", easypeers::visible(&warning));
        let _ = writeln!(stdio::stderr(), "{}", wrap::for_stderr(&warning));
    }
    if arguments.trackers.is_empty() && command::uses_trackers(&arguments) {
        arguments.trackers = config::trackers()?;
    }
    // Arguments of `docker run` replace the image's default `--stay`. In a container without input,
    // the peer would then leave at once, so `--stay` is implied.
    arguments.stay |= container::is_inside() && container::has_no_input();
    let arguments = &arguments;
    if let Some(text) = generated(arguments) {
        return match stdio::stdout().write_all(&text) {
            Err(error) if error.kind() != std::io::ErrorKind::BrokenPipe => Err(error.into()),
            _ => Ok(ExitCode::SUCCESS),
        };
    }
    if arguments.healthcheck {
        healthcheck::ask(arguments.metrics_listen)?;
        return Ok(ExitCode::SUCCESS);
    }
    if arguments.doctor {
        return doctor::run(arguments);
    }
    let identity = arguments.identity.as_deref().map(identity_file::load);
    let identity = identity.transpose()?;
    match task {
        Some(task) => run_transfer(task, arguments, identity),
        None => chat::run(
            arguments,
            identity,
            log_filter(&arguments.log_level)?,
            runtime()?,
        ),
    }
}

fn run_transfer(
    task: transfer::Task,
    arguments: &Arguments,
    identity: Option<Arc<easypeers::Identity>>,
) -> anyhow::Result<ExitCode> {
    let log = tracing_subscriber::fmt()
        .with_env_filter(log_filter(&arguments.log_level)?)
        .with_target(false)
        .with_ansi(false)
        .with_writer(stdio::stderr);
    tracing::subscriber::set_global_default(log.finish()).context("cannot start the log")?;
    let runtime = runtime()?;
    let code = runtime.block_on(transfer::run(task, arguments, identity));
    // A prompt may still be blocked on standard input, so wait only briefly.
    runtime.shutdown_timeout(std::time::Duration::from_millis(200));
    Ok(code)
}

fn runtime() -> anyhow::Result<tokio::runtime::Runtime> {
    let mut builder = tokio::runtime::Builder::new_multi_thread();
    (builder.enable_all().build()).context("cannot start the asynchronous runtime")
}

/// The completion script or the man page, if the command line asks for one.
fn generated(arguments: &Arguments) -> Option<Vec<u8>> {
    let (mut command, mut text) = (Arguments::command(), Vec::new());
    if let Some(shell) = arguments.completions {
        clap_complete::generate(shell, &mut command, "peer", &mut text);
    } else if arguments.man {
        // Writing into memory cannot fail.
        let _ = clap_mangen::Man::new(command).render(&mut text);
    } else {
        return None;
    }
    Some(text)
}

/// Builds the log filter. Status changes are not logged, because the program prints them itself.
///
/// Of `RUST_LOG`, only the directives for our library are used, because that variable is often set
/// for other programs.
fn log_filter(level: &str) -> anyhow::Result<EnvFilter> {
    let filter = EnvFilter::try_new(level).context("--log-level")?;
    let shared = std::env::var("RUST_LOG").unwrap_or_default();
    let ours = shared
        .split(',')
        .filter(|directive| directive.starts_with("easypeers"));
    let filter = (ours.filter_map(|directive| directive.parse().ok()))
        .fold(filter, EnvFilter::add_directive);
    Ok(filter.add_directive("easypeers::status=off".parse()?))
}
