//! Reads the chat's input: with a line editor on a terminal, or as plain lines from a pipe.
//!
//! A separate thread does the reading, because a blocking read cannot be cancelled. It passes each
//! line to the chat loop through a channel.

use std::io::{self, BufRead, IsTerminal};
use std::sync::Arc;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::time::Duration;

use anyhow::Context;
use rustyline::error::ReadlineError;
use rustyline::history::MemHistory;
use rustyline::{
    Cmd, CompletionType, ConditionalEventHandler, Config, Editor, Event, EventContext,
    EventHandler, ExternalPrinter as _, KeyEvent, RepeatCount,
};
use tokio::sync::mpsc;

use super::completion::Completion;
use super::console::{Console, Printer};
use super::members::Members;
use super::pipe;
use super::typed::Typed;
use crate::terminal::stdio;

/// The most lines that are read ahead.
const MAX_READ_AHEAD_LINES: usize = 16;

/// The capacity of the channel when the line editor is used. It is far more than people paste,
/// because the editor must not block while the chat is printing; see [`wait_for_chat`].
const MAX_UNPACED_LINES: usize = 1 << 20;

/// How often the editor checks whether the chat has taken a line.
const ROOM_CHECK_INTERVAL: Duration = Duration::from_millis(10);

/// The most lines that the arrow keys bring back.
const MAX_HISTORY_LINES: usize = 1000;

const PROMPT: &str = "> ";

/// Starts the input thread. With `json` there is no prompt, because a script reads the output.
/// `members` supplies the names for Tab completion.
pub(crate) fn open(
    json: bool,
    members: Members,
) -> anyhow::Result<(Arc<Console>, mpsc::Receiver<Typed>)> {
    let edits = !json
        && io::stdin().is_terminal()
        && io::stdout().is_terminal()
        && !stdio::is_in_background();
    let mut editor = None;
    let console = Console::new(|| {
        if !edits {
            return Ok(None);
        }
        let mut new = new_editor(members)?;
        // On a terminal that cannot move its cursor, such as `TERM=dumb`, we use no editor and rely
        // on the terminal's own line editing.
        let Ok(mut printer) = new.create_external_printer() else {
            return Ok(None);
        };
        editor = Some(new);
        // A print error can be ignored: if the terminal is closed, SIGHUP ends the peer.
        let print: Printer = Box::new(move |text| drop(printer.print(text)));
        Ok::<_, ReadlineError>(Some(print))
    })
    .context("cannot edit lines on this terminal")?;
    let console = Arc::new(console);
    let shared = Arc::clone(&console);
    let (sender, typed) = mpsc::channel(match editor {
        Some(_) => MAX_UNPACED_LINES,
        None => MAX_READ_AHEAD_LINES,
    });
    std::thread::Builder::new()
        .name("input".to_owned())
        .spawn(move || match editor {
            Some(editor) => edit_lines(editor, &shared, &sender),
            None => read_lines(stdio::foreground_input(), &sender),
        })
        .context("cannot start the thread that reads standard input")?;
    Ok((console, typed))
}

type LineEditor = Editor<Completion, MemHistory>;

fn new_editor(members: Members) -> Result<LineEditor, ReadlineError> {
    let config = Config::builder()
        .max_history_size(MAX_HISTORY_LINES)?
        .completion_type(CompletionType::List)
        // List the completions at the first Tab, because the editor cannot print incoming messages
        // while it waits for a second one.
        .completion_show_all_if_ambiguous(true)
        .build();
    let history = MemHistory::with_config(&config);
    let mut editor = Editor::with_history(config, history)?;
    editor.set_helper(Some(Completion(members)));
    Ok(editor)
}

/// Our handler for Ctrl-Z. It saves the text before and after the cursor and exits the editor, so
/// that `edit_lines` can suspend the job.
///
/// The editor's own handler sets the terminal's modes as soon as the job continues. After `bg`,
/// that would stop the job again.
struct Suspend(SyncSender<(String, String)>);

impl ConditionalEventHandler for Suspend {
    fn handle(&self, _: &Event, _: RepeatCount, _: bool, editor: &EventContext<'_>) -> Option<Cmd> {
        let (before, after) = editor.line().split_at_checked(editor.pos())?;
        self.0.try_send((before.into(), after.into())).ok()?;
        Some(Cmd::Interrupt)
    }
}

/// The input thread on a terminal: passes on each edited line, until Ctrl-C, Ctrl-D or an error.
fn edit_lines(mut editor: LineEditor, console: &Console, sender: &mpsc::Sender<Typed>) {
    let (suspend, suspended) = sync_channel(1);
    if cfg!(unix) {
        let handler = EventHandler::Conditional(Box::new(Suspend(suspend)));
        editor.bind_sequence(KeyEvent::ctrl('Z'), handler);
    }
    loop {
        let mut read = editor.readline(PROMPT);
        while let Ok((before, after)) = suspended.try_recv() {
            stdio::suspend_until_foreground();
            read = editor.readline_with_initial(PROMPT, (&before, &after));
        }
        let typed = match read {
            Ok(line) => {
                let _ = editor.add_history_entry(&line);
                Typed::Line(line)
            }
            Err(ReadlineError::Eof) => Typed::End,
            Err(ReadlineError::Interrupted) => Typed::Interrupt,
            // The window changed its size.
            Err(ReadlineError::Signal(_)) => continue,
            Err(error) => Typed::Failed(error.to_string()),
        };
        let last = !matches!(typed, Typed::Line(_));
        if sender.blocking_send(typed).is_err() || last {
            return;
        }
        wait_for_chat(console, sender);
    }
}

/// Applies backpressure: waits until the chat loop is ready for more lines.
///
/// It does not wait if the chat is printing. A print that began while a line was being edited waits
/// for the editor, so the two would deadlock. Later prints go straight to the terminal.
fn wait_for_chat(console: &Console, sender: &mpsc::Sender<Typed>) {
    if console.is_printing() {
        return;
    }
    while MAX_UNPACED_LINES - sender.capacity() >= MAX_READ_AHEAD_LINES && !sender.is_closed() {
        std::thread::sleep(ROOM_CHECK_INTERVAL);
    }
}

/// The input thread without an editor: passes on each line, until the input ends or fails.
fn read_lines(from: impl BufRead, sender: &mpsc::Sender<Typed>) {
    let mut from = pipe::decoded(from);
    loop {
        let typed = pipe::read_line(&mut from, stdio::may_be_cut_by_terminal);
        let last = !matches!(typed, Typed::Line(_) | Typed::Unsendable(_));
        if sender.blocking_send(typed).is_err() || last {
            return;
        }
    }
}
