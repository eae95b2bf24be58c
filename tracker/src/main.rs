//! The binary. It runs the subcommand that the command line names, and turns the result into an
//! exit status: 0 for success, 2 for an invalid flag or value, and 1 for any other failure.

mod program;

use std::ffi::OsString;
use std::io::Write;
use std::path::Path;
use std::process::ExitCode;

use anyhow::{Context, bail};
use easypeers_cli::container;
use tracker::cli::{CliError, Invocation, Parsed, read};
use tracker::{Settings, healthcheck};

use program::check::check;
use program::process::{environment, say, warn};
use program::reload::Start;
use program::serve::serve;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    let result = run(std::env::args_os().collect());
    tracker::log::flush();
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => match error.downcast::<CliError>() {
            // clap also reports --help and --version as errors. It knows the right output stream
            // and exit code for each.
            Ok(CliError::Usage(usage)) => {
                let _ = usage.print();
                ExitCode::from(u8::try_from(usage.exit_code()).unwrap_or(1))
            }
            Ok(error @ CliError::Value(_)) => fail(&error.into(), 2),
            Ok(error) => fail(&error.into(), 1),
            Err(error) => fail(&error, 1),
        },
    }
}

fn fail(error: &anyhow::Error, status: u8) -> ExitCode {
    let _ = writeln!(std::io::stderr(), "error: {error:#}");
    ExitCode::from(status)
}

fn run(arguments: Vec<OsString>) -> anyhow::Result<()> {
    let Parsed {
        invocation,
        warnings,
        written,
    } = read(arguments.clone(), &environment())?;
    // A tracker that serves writes the warnings to its log instead.
    if !matches!(invocation, Invocation::Serve(_)) {
        warnings.iter().for_each(|text| warn(text));
    }
    match invocation {
        Invocation::Serve(settings) => serve(settings, &warnings, Start { arguments, written }),
        Invocation::CheckConfig(settings, lines) => {
            say(&lines.join("\n"));
            check(settings)
        }
        Invocation::Healthcheck(settings) => {
            // The container image's health check passes no flags, because it cannot know those of
            // `docker run`. So we read the settings from the running tracker's command line.
            let has_flags = arguments.len() > 2;
            let running = (container::is_inside() && !has_flags).then(running_settings);
            let settings = running.flatten().unwrap_or(settings);
            if let Err(reason) = healthcheck(&settings) {
                bail!("unhealthy: {reason}");
            }
            say("healthy");
            Ok(())
        }
        Invocation::Token {
            settings,
            days,
            infohashes,
        } => {
            say(&tracker::make_token(&settings, days, &infohashes)?);
            Ok(())
        }
        Invocation::Keygen(private, public) => {
            tracker::make_key_pair(&private, &public)?;
            let (private, public) = (private.display(), public.display());
            say(&format!(
                "{private} has the private key. Keep it secret, and give its text only to your backend:\n  \
                 new Issuer({{ privateKey, tracker }})\n\
                 {public} has the public key. Start the tracker with it:\n  \
                 tracker --token-key {public}"
            ));
            Ok(())
        }
        Invocation::Backup(store, file) => {
            let documents = tracker::back_up(&store, &file)?;
            let count = counted(documents);
            if file == Path::new("-") {
                let _ = writeln!(std::io::stderr(), "copied {store}: {count}");
            } else {
                say(&format!("copied {store} to {}: {count}", file.display()));
            }
            if documents == 0 {
                warn(
                    "the store is empty; if it should not be, check that --store names the tracker's file",
                );
            }
            Ok(())
        }
        Invocation::Restore(store, file) => {
            let (documents, aside) = tracker::restore(&store, &file)?;
            say(&format!(
                "restored {store} from {}: {}",
                file.display(),
                counted(documents)
            ));
            if let Some(aside) = aside {
                say(&format!("what was there is now {}", aside.display()));
            }
            Ok(())
        }
        Invocation::Print(text) => match std::io::stdout().write_all(&text) {
            // A reader such as `head` has closed the pipe, which is not an error.
            Err(error) if error.kind() == std::io::ErrorKind::BrokenPipe => Ok(()),
            written => written.context("cannot write to stdout"),
        },
    }
}

/// The settings of the tracker that serves in this container.
fn running_settings() -> Option<Settings> {
    let environment = environment();
    let mut lines = container::command_lines().into_iter();
    lines.find_map(|line| match tracker::cli::parse(line, &environment) {
        Ok(Invocation::Serve(settings)) => Some(settings),
        _ => None,
    })
}

fn counted(documents: u64) -> String {
    format!(
        "{documents} document{}",
        if documents == 1 { "" } else { "s" }
    )
}
