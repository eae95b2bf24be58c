//! The output, the environment and the limits of this process.

use std::ffi::OsString;
use std::io::Write;

use easypeers_cli::platform::process;

/// Prints a line to stdout, where results go. Logs go to stderr. A reader that closes the pipe, as
/// `head` does, must not stop a server.
pub(crate) fn say(line: &str) {
    let mut stdout = std::io::stdout().lock();
    let _ = writeln!(stdout, "{line}").and_then(|()| stdout.flush());
}

pub(crate) fn warn(text: &str) {
    let _ = writeln!(std::io::stderr(), "warning: {text}");
}

pub(crate) fn environment() -> Vec<(OsString, OsString)> {
    std::env::vars_os().collect()
}

/// Raises the limit of file descriptors as far as the system allows, because every connection needs
/// one. Returns the limit.
pub(super) fn raise_fd_limit() -> Option<u64> {
    if let Err(error) = process::raise_fd_limit() {
        tracing::warn!(%error, "cannot raise the file descriptor limit");
    }
    process::fd_limit()
}
