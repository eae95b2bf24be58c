//! Prints the chat's output: messages to standard output, and everything else to standard error.
//! While the user is editing a line, both are printed above the prompt.
//!
//! It also detects when a write is blocked because nothing reads the output, restores the terminal
//! at exit, and writes log lines on a separate thread (`LogWriter`).

use std::io::{self, IsTerminal, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{self, SyncSender};
use std::time::Duration;

use easypeers_cli::platform::terminal;

use super::editor::Editor;
use crate::terminal::stdio::Blocking;
use crate::terminal::wrap;

#[derive(Debug)]
pub(crate) struct Console {
    pub(crate) editor: Option<Editor>,
    /// Whether standard output is a terminal. If not, a program reads it.
    pub(crate) is_terminal: bool,
    /// Whether standard error is a terminal too, so that no program reads any of the output.
    pub(crate) is_watched: bool,
    /// Whether standard input is a terminal. If not, a program or a file gives the lines.
    pub(crate) is_typed: bool,
    /// Whether standard output shows colours, and nobody has switched them off
    /// (<https://no-color.org>).
    pub(crate) has_colours: bool,
    /// Incremented before and after each write of a chat line, so it is odd during a write.
    writes: AtomicU64,
}

impl Console {
    /// Opens the line editor if the terminal allows it. With `json` there is none, because a script
    /// reads the output.
    pub(crate) fn open(json: bool) -> Self {
        let is_terminal = io::stdout().is_terminal();
        Self {
            editor: if json { None } else { Editor::open() },
            is_terminal,
            is_watched: is_terminal && io::stderr().is_terminal(),
            is_typed: io::stdin().is_terminal(),
            has_colours: is_terminal && terminal::has_colours(),
            writes: AtomicU64::new(0),
        }
    }

    /// Whether a line is being edited.
    pub(crate) const fn has_prompt(&self) -> bool {
        self.editor.is_some()
    }

    /// Prints a line of the chat on standard output.
    pub(crate) fn line(&self, text: &str) -> io::Result<()> {
        self.count(|| {
            if self.is_terminal && self.print(text) {
                return Ok(());
            }
            writeln!(Blocking(io::stdout().lock()), "{text}")
        })
    }

    /// Prints a line of the chat on standard error. Unlike `note`, it counts as a write that
    /// `stuck` watches.
    pub(crate) fn aside(&self, text: &str) {
        self.count(|| self.note(text));
    }

    /// Runs a write, and marks its start and its end in `writes`.
    fn count<T>(&self, write: impl FnOnce() -> T) -> T {
        self.writes.fetch_add(1, Ordering::Relaxed);
        let written = write();
        self.writes.fetch_add(1, Ordering::Relaxed);
        written
    }

    /// Returns once the write of a chat line has been blocked for too long, because nothing reads
    /// the output.
    pub(crate) async fn stuck(&self) {
        loop {
            let before = self.writes.load(Ordering::Relaxed);
            tokio::time::sleep(OUTPUT_STUCK_AFTER).await;
            if before % 2 == 1 && self.writes.load(Ordering::Relaxed) == before {
                return;
            }
        }
    }

    /// Prints a line on standard error. Errors are ignored, so that the peer keeps running when
    /// nothing reads that stream.
    pub(crate) fn note(&self, text: &str) {
        if !(io::stderr().is_terminal() && self.print(text)) {
            let _ = writeln!(Blocking(io::stderr().lock()), "{text}");
        }
    }

    /// Prints through the line editor. Returns false, and prints nothing, if there is none.
    fn print(&self, text: &str) -> bool {
        self.editor
            .as_ref()
            .map(|editor| editor.print(text))
            .is_some()
    }

    /// Restores the terminal at exit, while the input thread still waits for a key.
    pub(crate) fn restore(&self) {
        if let Some(editor) = &self.editor {
            editor.close();
        }
    }
}

/// A write of a chat line that takes longer than this counts as stuck.
const OUTPUT_STUCK_AFTER: Duration = Duration::from_secs(10);

/// How many log lines may wait for a blocked terminal or pipe. Further lines are dropped and
/// counted.
const MAX_QUEUED_LOG_LINES: usize = 1024;

/// How long the end of the program waits for the last log lines.
const LOG_FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Debug)]
enum LogItem {
    Line(String),
    /// Asks the log thread to reply once all earlier lines are written.
    Flush(SyncSender<()>),
}

/// Writes log lines on a separate thread, so that a pipe that nobody reads blocks only that thread
/// and not the network connections. Each call of `write` must pass one whole line.
#[derive(Debug, Clone)]
pub(crate) struct LogWriter {
    items: SyncSender<LogItem>,
    lost: Arc<AtomicU64>,
}

impl LogWriter {
    /// Starts the thread, which writes to this console.
    pub(crate) fn start(console: Arc<Console>) -> io::Result<Self> {
        Self::start_with(move |line| console.note(&wrap::for_stderr(line)))
    }

    fn start_with(note: impl Fn(&str) + Send + 'static) -> io::Result<Self> {
        let (items, written) = mpsc::sync_channel(MAX_QUEUED_LOG_LINES);
        let lost = Arc::new(AtomicU64::new(0));
        let writer = Self {
            items,
            lost: Arc::clone(&lost),
        };
        let write = move || {
            for item in written {
                match item {
                    LogItem::Line(line) => note(&line),
                    LogItem::Flush(done) => drop(done.send(())),
                }
                let lost = lost.swap(0, Ordering::Relaxed);
                if lost > 0 {
                    note(&format!("{lost} log lines lost: nothing read them in time"));
                }
            }
        };
        std::thread::Builder::new()
            .name("log".to_owned())
            .spawn(write)?;
        Ok(writer)
    }

    /// Waits until the queued lines are written, for at most `LOG_FLUSH_TIMEOUT`.
    pub(crate) fn flush_all(&self) {
        let (done, written) = mpsc::sync_channel(1);
        if self.items.try_send(LogItem::Flush(done)).is_ok() {
            let _ = written.recv_timeout(LOG_FLUSH_TIMEOUT);
        }
    }
}

impl Write for LogWriter {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let text = String::from_utf8_lossy(line).trim_end().to_owned();
        if self.items.try_send(LogItem::Line(text)).is_err() {
            self.lost.fetch_add(1, Ordering::Relaxed);
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_terminal_that_takes_nothing_blocks_no_log_line() {
        // It takes a line only when this test does.
        let (lines, read) = mpsc::sync_channel(0);
        let note = move |line: &str| drop(lines.send(line.to_owned()));
        let mut log = LogWriter::start_with(note).unwrap();
        for number in 0..2 * MAX_QUEUED_LOG_LINES {
            // As the subscriber does it: one call for a whole line.
            let line = format!("line {number}\n");
            log.write_all(line.as_bytes()).unwrap();
        }
        assert_eq!(read.recv().unwrap(), "line 0");
        let lost = read.iter().find(|line| line.contains("lost")).unwrap();
        let lost: usize = lost.split(' ').next().unwrap().parse().unwrap();
        assert!(
            (MAX_QUEUED_LOG_LINES - 1..=MAX_QUEUED_LOG_LINES).contains(&lost),
            "{lost}"
        );
    }
}
