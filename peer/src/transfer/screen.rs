//! What `peer send` and `peer receive` print: lines, questions and a progress bar for people, or
//! JSON for scripts.
//!
//! Results go to standard output, and notes, questions and the bar to standard error. Bytes are
//! *resumed* or *kept* if the receiver had them before this transfer.

use std::fmt::Write as _;
use std::io::Write;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use easypeers::{FileError, Transfer, Transferred, visible};
use indicatif::{DecimalBytes, ProgressBar, ProgressDrawTarget, ProgressStyle};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::list::{Entry, List};
use super::prompt;
use crate::terminal::{stdio, wrap};

const BAR_TEMPLATE: &str =
    "{wide_bar} {decimal_bytes}/{decimal_total_bytes}  {decimal_bytes_per_sec}  {eta} left";
const STREAM_BAR_TEMPLATE: &str = "{decimal_bytes}  {decimal_bytes_per_sec}";

/// The intervals between two updates of the progress bar, and between two JSON events `progress`.
const REDRAW_INTERVAL: Duration = Duration::from_millis(100);
const PROGRESS_EVENT_INTERVAL: Duration = Duration::from_millis(500);

/// How many file names are shown before the user is asked to accept an offer.
const MAX_LISTED_FILES: usize = 15;

#[derive(Debug)]
pub(super) struct Screen {
    pub(super) is_json: bool,
    /// Whether standard output carries the received file, so that all other output goes to standard
    /// error.
    is_aside: bool,
    /// The bar is hidden before the transfer starts, with `--json`, and if standard error is not a
    /// terminal.
    bar: ProgressBar,
    progress: Mutex<Progress>,
    outlook: Mutex<Outlook>,
}

/// What kind of transfer is running. It decides what the user is told about resuming after a
/// signal.
#[derive(Debug, Clone, Copy, Default)]
pub(super) enum Outlook {
    /// A text or a short input, or no transfer yet. There is nothing to say about resuming.
    #[default]
    Plain,
    Files,
    Stream,
    /// A file that the receiver writes to standard output.
    Stdout,
}

#[derive(Debug, Default)]
struct Progress {
    running: Vec<Transfer>,
    /// The bytes of the completed files, and how many of those bytes the receiver already had.
    whole: u64,
    resumed: u64,
}

/// A file that the receiver has stored.
#[derive(Debug)]
pub(super) struct Arrived<'a> {
    pub(super) name: &'a str,
    pub(super) size: u64,
    pub(super) hash: String,
    /// How many of its bytes were there from an interrupted transfer.
    pub(super) resumed: u64,
}

impl<'a> Arrived<'a> {
    pub(super) fn of(file: &'a Entry, hash: &blake3::Hash) -> Self {
        Self {
            name: &file.name,
            size: file.size,
            hash: hash.to_string(),
            resumed: 0,
        }
    }
}

impl Screen {
    pub(super) fn new(is_json: bool, is_aside: bool) -> Self {
        Self {
            is_json,
            is_aside,
            bar: ProgressBar::hidden(),
            progress: Mutex::default(),
            outlook: Mutex::default(),
        }
    }

    pub(super) fn set_outlook(&self, outlook: Outlook) {
        *self.outlook.lock().unwrap_or_else(PoisonError::into_inner) = outlook;
    }

    /// The message after a signal, which says whether a new transfer can continue this one.
    pub(super) fn after_interrupt(&self) -> &'static str {
        match *self.outlook.lock().unwrap_or_else(PoisonError::into_inner) {
            Outlook::Plain => "interrupted",
            Outlook::Files => {
                "interrupted. The receiver keeps the files that it has, and a new transfer continues there"
            }
            Outlook::Stream => "interrupted. A stream cannot resume, so send all of it again",
            Outlook::Stdout => {
                "interrupted. The output is incomplete, and a new transfer starts at the first byte"
            }
        }
    }

    /// Prints a result: `event` with `--json`, and otherwise `text`.
    pub(super) fn tell(&self, event: &Value, text: &str) {
        self.print(&match self.is_json {
            true => format!("{event}\n"),
            false => format!("{text}\n"),
        });
    }

    /// Write errors are ignored, because a closed output should not stop a transfer.
    fn print(&self, lines: &str) {
        let _ = self.bar.suspend(|| match self.is_aside {
            true => stdio::stderr().write_all(lines.as_bytes()),
            false => stdio::stdout().write_all(lines.as_bytes()),
        });
    }

    /// Prints a warning: `event` with `--json`, and otherwise `text` on standard error.
    pub(super) fn warn(&self, event: &Value, text: &str) {
        match self.is_json {
            true => self.tell(event, text),
            false => self.note(text),
        }
    }

    pub(super) fn note(&self, text: &str) {
        let text = visible(text);
        let _ = self
            .bar
            .suspend(|| writeln!(stdio::stderr(), "{}", wrap::for_stderr(&text)));
    }

    pub(super) fn skipped(&self, name: &str, reason: &str) {
        let event = json!({"event": "skipped", "name": name, "reason": reason});
        self.warn(&event, &format!("skipped {name}: {reason}"));
    }

    /// Lists an offer on standard error. A large offer is summarised by its top-level files and
    /// folders.
    pub(super) fn show_list(&self, list: &List, size: Option<u64>) {
        self.note(&format!(
            "The sender offers {}.",
            amount(list.files.len(), size)
        ));
        let files = list.files.iter().filter(|_| size.is_some());
        let top_folders = list.folders.iter().filter(|folder| !folder.contains('/'));
        let is_short = list.files.len() <= MAX_LISTED_FILES;
        let folder_rows = top_folders.map(|name| {
            let name = format!("{name}/");
            let inside = files.clone().filter(|file| file.name.starts_with(&name));
            let (count, size) = inside.fold((0, 0u64), |(count, size), file| {
                (count + 1, size.saturating_add(file.size))
            });
            format!("{name}  {}", amount(count, Some(size)))
        });
        let shown = files
            .clone()
            .filter(|file| is_short || !file.name.contains('/'));
        let mut rows = folder_rows
            .chain(shown.map(|file| format!("{}  {}", file.name, DecimalBytes(file.size))));
        for row in rows.by_ref().take(2 * MAX_LISTED_FILES) {
            self.note(&format!("  {row}"));
        }
        if rows.next().is_some() {
            self.note("  and more");
        }
    }

    /// Asks a yes-or-no question on standard error. An empty answer means `usual`, and the end of
    /// the input means no.
    pub(super) async fn ask(&self, question: &str, usual: bool) -> anyhow::Result<bool> {
        let question = format!("{question} {}", if usual { "[Y/n]" } else { "[y/N]" });
        let line = tokio::task::spawn_blocking(move || prompt::confirm(&question)).await??;
        Ok(line.is_some_and(|line| match &*line.trim().to_lowercase() {
            "" => usual,
            answer => matches!(answer, "y" | "yes"),
        }))
    }

    /// Resets and shows the progress bar. `size` is the total in bytes, or `None` for a stream.
    pub(super) fn start(&self, size: Option<u64>) {
        *self.lock() = Progress::default();
        let style = ProgressStyle::with_template(if size.is_some() {
            BAR_TEMPLATE
        } else {
            STREAM_BAR_TEMPLATE
        });
        self.bar.set_style(style.expect("a valid template"));
        size.inspect(|size| self.bar.set_length(*size));
        self.bar.reset();
        if !self.is_json {
            self.bar.set_draw_target(ProgressDrawTarget::stderr());
        }
    }

    /// Adds transferred bytes to the progress.
    pub(super) fn count(&self, size: u64) {
        self.lock().whole += size;
    }

    /// Adds bytes to the progress that the receiver already had.
    pub(super) fn count_kept(&self, size: u64) {
        let mut progress = self.lock();
        progress.whole += size;
        progress.resumed += size;
    }

    /// Waits for a transfer, and includes its bytes in the progress while it runs.
    pub(super) async fn track(&self, transfer: &Transfer) -> Result<Transferred, FileError> {
        self.lock().running.push(transfer.clone());
        let outcome = transfer.done().await;
        self.lock().running.retain(|other| other != transfer);
        outcome
    }

    /// Waits for the transfer of one file, and prints the file's name once it has arrived.
    pub(super) async fn follow(&self, transfer: &Transfer) -> Result<(), FileError> {
        let Transferred { hash, resumed, .. } = self.track(transfer).await?;
        let (name, size) = (transfer.name(), transfer.size());
        self.arrived([Arrived {
            name,
            size,
            hash,
            resumed,
        }]);
        Ok(())
    }

    /// Adds these files to the progress, and prints their names.
    pub(super) fn arrived<'a>(&self, files: impl IntoIterator<Item = Arrived<'a>>) {
        let files = Vec::from_iter(files);
        for file in &files {
            self.count(file.size - file.resumed);
            self.count_kept(file.resumed);
        }
        self.list_arrived(&files);
    }

    /// Prints a line or a JSON event for each file, without adding it to the progress.
    pub(super) fn list_arrived<'a>(&self, files: impl IntoIterator<Item = &'a Arrived<'a>>) {
        let mut lines = String::new();
        for Arrived {
            name,
            size,
            hash,
            resumed,
        } in files
        {
            // Writing to a string cannot fail.
            let _ = match (self.is_json, *resumed) {
                (true, _) => writeln!(
                    lines,
                    "{}",
                    json!({"event": "file", "name": name, "size": size, "hash": hash, "resumed": resumed})
                ),
                (false, 0) => writeln!(lines, "{}  {}", visible(name), DecimalBytes(*size)),
                (false, at) => writeln!(
                    lines,
                    "{}  {}, resumed at {}",
                    visible(name),
                    DecimalBytes(*size),
                    DecimalBytes(at)
                ),
            };
        }
        self.print(&lines);
    }

    /// Keeps the progress up to date. It never returns.
    pub(super) async fn run<T>(&self) -> T {
        let (mut was_resumed, mut reported) = (0, (0, Instant::now() - PROGRESS_EVENT_INTERVAL));
        loop {
            sleep(REDRAW_INTERVAL).await;
            let (bytes, resumed) = self.lock().sums();
            // The bar must neither go back nor pass its end. Both could happen with a pack (a
            // bundle of small files): it is slightly larger than its files, and its bytes are not
            // counted between its arrival and the storing of its files.
            let bytes = bytes
                .max(self.bar.position())
                .min(self.bar.length().unwrap_or(u64::MAX));
            self.bar.set_position(bytes);
            // Resumed bytes appear all at once, and would distort the estimate of the remaining
            // time.
            if std::mem::replace(&mut was_resumed, resumed) != resumed {
                self.bar.reset_eta();
            }
            if self.is_json
                && bytes != reported.0
                && reported.1.elapsed() >= PROGRESS_EVENT_INTERVAL
            {
                reported = (bytes, Instant::now());
                let event = json!({"event": "progress", "bytes": bytes, "size": self.bar.length()});
                self.tell(&event, "");
            }
        }
    }

    /// Removes the progress bar.
    pub(super) fn clear(&self) {
        // Finishing moves the bar to its end, and the next event would report that as progress.
        let position = self.bar.position();
        self.bar.finish_and_clear();
        self.bar.set_draw_target(ProgressDrawTarget::hidden());
        self.bar.set_position(position);
    }

    fn lock(&self) -> MutexGuard<'_, Progress> {
        self.progress.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Progress {
    /// The bytes so far, including running transfers, and how many of them were resumed.
    fn sums(&self) -> (u64, u64) {
        let sum = |of: fn(&Transfer) -> u64| self.running.iter().map(of).sum::<u64>();
        (
            self.whole + sum(Transfer::bytes),
            self.resumed + sum(Transfer::resumed),
        )
    }
}

/// Describes an offer, such as `3 files, 1.20 MB`. A `size` of `None` means a stream.
pub(super) fn amount(files: usize, size: Option<u64>) -> String {
    let noun = if files == 1 { "file" } else { "files" };
    size.map_or_else(
        || "a stream of unknown size".to_owned(),
        |size| format!("{files} {noun}, {}", DecimalBytes(size)),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_transfer_that_fails_does_not_report_its_full_size_as_progress() {
        let screen = Screen::new(true, false);
        screen.start(Some(100));
        screen.bar.set_position(85);
        screen.clear();
        assert_eq!(screen.bar.position(), 85);
    }
}
