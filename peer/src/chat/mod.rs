//! The chat: `peer TOPIC`, for a person at a terminal or a script with pipes.
//!
//! - `input`, `editor`, `pipe`, `typed`: read lines.
//! - `line`, `paste`: what a line asks for. `receiver`: whom a `/msg` means.
//! - `members`, `labels`: who has which name.
//! - `session`: the main loop, which connects input and output with the library.
//! - `output`, `json`, `view`: what is printed. `console`: where it is printed.
//!
//! A member that has chosen no name has a *nickname*, such as "Teal Otter", which is derived from
//! its peer address. Its *label* is what the chat on a terminal calls it: its name, with the start
//! of its address if another name looks alike.

mod console;
mod editor;
mod input;
mod json;
mod labels;
mod line;
mod members;
mod output;
mod paste;
mod pipe;
mod receiver;
mod session;
mod typed;
mod view;

use std::process::ExitCode;
use std::sync::Arc;

use anyhow::Context;
use easypeers::Identity;
use tokio::runtime::Runtime;
use tracing_subscriber::EnvFilter;

use self::console::{Console, LogWriter};
use self::members::Members;
use crate::settings::args::Arguments;

/// Takes over the standard streams, chats until the user or the input ends it, and restores the
/// terminal.
pub(crate) fn run(
    arguments: &Arguments,
    identity: Option<Arc<Identity>>,
    log_filter: EnvFilter,
    runtime: Runtime,
) -> anyhow::Result<ExitCode> {
    let (console, members) = (Arc::new(Console::open(arguments.json)), Members::default());
    let code = start_log(log_filter, &console).and_then(|log| {
        let typed = input::start(Arc::clone(&console), members.clone())
            .context("cannot start the thread that reads standard input")?;
        let code = runtime.block_on(session::run(arguments, identity, &console, typed, members));
        log.flush_all();
        code
    });
    console.restore();
    // Do not wait for the thread that reads standard input, which may block for ever.
    runtime.shutdown_background();
    code
}

fn start_log(filter: EnvFilter, console: &Arc<Console>) -> anyhow::Result<LogWriter> {
    let log = LogWriter::start(Arc::clone(console)).context("cannot start a thread for the log")?;
    let writer = log.clone();
    let subscriber = tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_target(false)
        .with_ansi(false)
        .with_writer(move || writer.clone())
        .finish();
    // We avoid `init`. If any dependency enables the bridge to the `log` crate, `init` would also
    // show what the WebRTC stack logs there.
    tracing::subscriber::set_global_default(subscriber).context("cannot start the log")?;
    Ok(log)
}
