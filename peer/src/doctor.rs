//! `peer --doctor`: runs the library's connectivity checks, and prints the findings as text or as
//! one JSON object.

use std::fmt::Write as _;
use std::io::{IsTerminal as _, Write as _};
use std::process::ExitCode;

use anyhow::Context as _;
use easypeers::tracker::doctor::{Finding, Verdict, examine};
use easypeers::visible;

use crate::settings::args::Arguments;

/// The column at which a finding's text begins, after its verdict and the name of its check.
const INDENT: usize = 18;

/// The width of the report, which is that of the smallest common terminal.
const LINE_WIDTH: usize = 80;

/// Runs the checks and prints the report. The exit code is 1 if a check has failed.
pub(crate) fn run(arguments: &Arguments) -> anyhow::Result<ExitCode> {
    if !arguments.json && std::io::stderr().is_terminal() {
        let _ = writeln!(
            std::io::stderr(),
            "Checking. This can take half a minute.\n"
        );
    }
    let runtime =
        tokio::runtime::Runtime::new().context("cannot start the asynchronous runtime")?;
    let findings = runtime.block_on(Box::pin(examine(&arguments.topic, &arguments.options())));
    // Do not wait for a DNS lookup that hangs.
    runtime.shutdown_background();
    let is_ok = findings.iter().all(|one| one.verdict != Verdict::Failed);
    let text = match arguments.json {
        true => {
            serde_json::json!({ "event": "doctor", "ok": is_ok, "checks": findings }).to_string()
        }
        false => report(&findings),
    };
    writeln!(crate::terminal::stdio::stdout(), "{text}")
        .context("cannot write to standard output")?;
    Ok(ExitCode::from(u8::from(!is_ok)))
}

/// Formats the findings as a table of verdict, check and text, followed by a one-line conclusion.
fn report(findings: &[Finding]) -> String {
    let mut text = String::new();
    for finding in findings {
        let verdict = match finding.verdict {
            Verdict::Ok => "ok",
            Verdict::Warning => "warning",
            Verdict::Failed => "FAILED",
            _ => "unknown",
        };
        let parts = [finding.url.as_deref(), Some(&finding.text), finding.advice];
        let lines = parts.into_iter().flatten();
        let lines: Vec<_> = lines.flat_map(|part| wrap(&visible(part))).collect();
        let lines = lines.join(&format!("\n{:INDENT$}", ""));
        let _ = writeln!(text, "{verdict:<9}{:<9}{lines}", finding.check);
    }
    let has = |verdict| findings.iter().any(|one| one.verdict == verdict);
    text + if has(Verdict::Failed) {
        "\nSome or all peers are out of reach. Start with the first line that failed."
    } else if has(Verdict::Warning) {
        "\nThis machine can connect, with the limits above."
    } else {
        "\nNo problem found."
    }
}

fn wrap(text: &str) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for word in text.split_whitespace() {
        match lines.last_mut() {
            Some(line) if INDENT + line.len() + word.len() < LINE_WIDTH => line.extend([" ", word]),
            _ => lines.push(word.to_owned()),
        }
    }
    lines
}
