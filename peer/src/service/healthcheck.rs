//! `peer --healthcheck`: checks whether the peer that runs on this machine is healthy. Container
//! images need this because they have no shell or HTTP client.

use std::net::SocketAddr;

use anyhow::Context;
use clap::Parser as _;
use easypeers_cli::{container, health};

use crate::settings::args::Arguments;

/// Requests `/healthz` from the address of `--metrics-listen`.
pub(crate) fn ask(metrics: Option<SocketAddr>) -> anyhow::Result<()> {
    // The image's health check passes no other flags, because it cannot know those given to
    // `docker run`. In that case, we read the address from the running peer's command line.
    let has_flags = std::env::args_os().len() > 2;
    let running = (container::is_inside() && !has_flags).then(running_address);
    let metrics = running.flatten().or(metrics);
    let address = metrics.context("--healthcheck needs --metrics-listen ADDRESS:PORT")?;
    let connected = health::connect(address, false);
    let answer = connected.and_then(|mut stream| health::ask(&mut stream));
    health::judge(address, answer).map_err(anyhow::Error::msg)
}

/// The `--metrics-listen` of the peer that runs in this container.
fn running_address() -> Option<SocketAddr> {
    let lines = container::command_lines().into_iter();
    let mut all = lines.filter_map(|line| Arguments::try_parse_from(line).ok());
    all.find(|arguments| !arguments.healthcheck && !arguments.doctor)?
        .metrics_listen
}
