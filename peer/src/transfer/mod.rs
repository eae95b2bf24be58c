//! The commands `peer send` and `peer receive`. The sender prints a short code, from which both
//! sides derive a room and its password. In that room the receiver requests the list of files, and
//! then the files. docs/spec/peer-protocol.md describes the requests.
//!
//! - `code`, `invitation`: codes and share links, and how the sender prints them.
//! - `meeting`: how the two sides find each other, and notice that the other has gone.
//! - `list`: the description of an offer. `offer`, `wildcards`, `walk` and `ignored` build it.
//! - `send`, `receive`: the two sides.
//! - `source`: the receiver's requests to the sender. `folder`, `disk`: the receiver's disk.
//! - `pack`: many small files in one transfer. `stream`: standard input in many transfers.
//! - `memory`: transfers from and into a buffer, which packs and streams use.
//! - `screen`, `prompt`, `paths`, `failure`: output, questions and errors.
//!
//! An *offer* is everything that one `peer send` makes available, and its *list* has the names and
//! sizes. A *stream* is the sender's standard input, whose size is unknown. A *pack* is one
//! transfer that bundles many small files. A *stamp* is a file's modification time and executable
//! bit.

mod code;
mod disk;
mod failure;
mod folder;
mod ignored;
mod invitation;
mod list;
mod meeting;
mod memory;
mod offer;
mod pack;
mod paths;
mod prompt;
mod receive;
mod screen;
mod send;
mod source;
mod stream;
mod walk;
mod wildcards;

use std::process::ExitCode;
use std::sync::Arc;

use anyhow::Context;
use easypeers::{Easypeers, Identity, Options};
use easypeers_cli::platform::signals::{self, Signals};
use serde_json::json;

pub(crate) use code::Code;
pub(crate) use offer::Content;
pub(crate) use paths::quoted;
pub(crate) use prompt::Invitation;
pub(crate) use receive::Destination;
pub(crate) use walk::Filter;

use self::failure::{code_of, fail};
use self::screen::{Outlook, Screen};
use crate::settings::args::Arguments;

/// What the command line asks for.
#[derive(Debug)]
pub(crate) enum Task {
    Send(Content),
    Receive(Code, Destination),
}

/// Carries out the task and prints its error, if any. The exit status is 3 for a code that is wrong
/// or has no offer, 130 after a signal, and 1 for any other error.
pub(crate) async fn run(
    task: Task,
    arguments: &Arguments,
    identity: Option<Arc<Identity>>,
) -> ExitCode {
    let screen = Screen::new(arguments.json, arguments.stdout);
    let mut options = arguments.options();
    options.identity = identity;
    let Err(error) = carry_out(task, arguments, options, &screen).await else {
        return ExitCode::SUCCESS;
    };
    let (code, message) = (code_of(&error), format!("{error:#}"));
    if screen.is_json {
        screen.tell(
            &json!({"event": "error", "code": code, "message": message}),
            "",
        );
    }
    screen.note(&format!("error: {message}"));
    ExitCode::from(match code {
        "wrong_code" | "no_offer" | "too_many_guesses" => 3,
        "interrupted" => 130,
        _ => 1,
    })
}

async fn carry_out(
    task: Task,
    arguments: &Arguments,
    mut options: Options,
    screen: &Screen,
) -> anyhow::Result<()> {
    match task {
        Task::Send(content) => {
            let (code, offer) = (Code::random(), offer::Offer::of(content, screen).await?);
            // The receiver recognises the sender by this profile.
            options.profile = json!({"send": 1});
            screen.set_outlook(match &offer.0.details {
                details if details.stream => Outlook::Stream,
                details if details.files.is_empty() => Outlook::Plain,
                _ => Outlook::Files,
            });
            let work =
                async |peer: &Easypeers| send::run(peer, &code, offer, arguments, screen).await;
            in_topic(&code, options, screen, work).await
        }
        Task::Receive(code, to) => {
            let work = async |peer: &Easypeers| receive::run(peer, &to, screen).await;
            in_topic(&code, options, screen, work).await
        }
    }
}

/// Joins the room of the code, runs `work` until it ends or a signal arrives, and leaves the room.
/// After an error, it first tells the other side why it stops.
async fn in_topic(
    code: &Code,
    mut options: Options,
    screen: &Screen,
    work: impl AsyncFnOnce(&Easypeers) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    // The code replaces any secret from the environment, which is meant for chats.
    options.password = Some(code.password.clone());
    options.key = None;
    signals::ignore_others().context("cannot wait for signals")?;
    let mut signals = Signals::stop_or_hangup().context("cannot wait for signals")?;
    let peer = Easypeers::join(&code.topic(), options).await?;
    let result = tokio::select! {
        // Ctrl-C also ends the program that writes to our input. The signal is checked first, so
        // that the closed input is not mistaken for the end of a complete stream.
        biased;
        () = signals.next() => fail("interrupted", screen.after_interrupt()),
        result = Box::pin(work(&peer)) => result,
        result = screen.run() => result,
    };
    signals.ignore_hangups();
    screen.clear();
    let leave = async {
        if let Err(error) = &result {
            meeting::say_stop(&peer, code_of(error)).await;
        }
        peer.leave().await;
    };
    tokio::select! {
        () = leave => {}
        () = signals.next() => {}
    }
    result
}
