//! The workspace's programs as processes.
//!
//! Cargo builds a package's programs before that package's own integration tests. `tracker` and
//! `peer` each have one that is also named `it`, so `cargo test` and
//! `cargo test --workspace --test it` bring both programs up to date.

use std::env;
use std::process::{Command, Stdio};

/// Runs `name` with nothing of this process's environment, and without standard input.
pub(crate) fn command(name: &'static str, arguments: &[&str]) -> Command {
    let test = env::current_exe().unwrap();
    // The test is in `build/e2e/HASH/out`, below the folder of the programs.
    let folder = test.ancestors().nth(5).unwrap();
    let program = folder.join(name).with_extension(env::consts::EXE_EXTENSION);
    assert!(
        program.exists(),
        "{} is not built. Run `cargo test --workspace --test it`, without `-p`, which builds it first.",
        program.display()
    );
    let mut command = Command::new(program);
    command.args(arguments).env_clear().stdin(Stdio::null());
    command
}
