//! Reads the chat's input: with the line editor on a terminal, or as plain lines.
//!
//! A separate thread does the reading, because a blocking read cannot be cancelled. It passes each
//! line to the chat loop through a channel.

use std::io::{self, IsTerminal};
use std::sync::Arc;

use tokio::sync::mpsc;

use super::console::Console;
use super::members::Members;
use super::typed::Typed;
use super::{line, pipe};
use crate::terminal::stdio;

/// The most lines that are read ahead.
const MAX_READ_AHEAD_LINES: usize = 16;

/// Starts the input thread. `members` supplies the names for Tab completion.
pub(crate) fn start(console: Arc<Console>, members: Members) -> io::Result<mpsc::Receiver<Typed>> {
    let (sender, typed) = mpsc::channel(MAX_READ_AHEAD_LINES);
    let read = move || {
        // The chat loop stops receiving only when the program ends.
        let deliver = |typed| drop(sender.blocking_send(typed));
        deliver(match &console.editor {
            Some(editor) => editor.run(&members, deliver),
            None => read_lines(deliver),
        });
    };
    std::thread::Builder::new()
        .name("input".to_owned())
        .spawn(read)?;
    Ok(typed)
}

/// Passes each line to `deliver`, until the input ends or fails. Returns which of those it was.
///
/// On a terminal, lines that are pasted after a `/msg` stay with it, as they do in the editor.
fn read_lines(deliver: impl Fn(Typed)) -> Typed {
    let is_typed = io::stdin().is_terminal();
    let mut from = pipe::decoded(stdio::foreground_input());
    let mut held = None;
    loop {
        let typed = match (
            held.take(),
            pipe::read_line(&mut from, stdio::may_be_cut_by_terminal),
        ) {
            (held, end @ (Typed::End | Typed::Interrupt | Typed::Failed(_))) => {
                held.into_iter().for_each(deliver);
                return end;
            }
            (Some(Typed::Line(text)), Typed::Line(line)) => Typed::Line(text + "\n" + &line),
            (Some(refused @ Typed::Unsendable(_)), _) => refused,
            (_, typed) => typed,
        };
        let may_be_private = || match &typed {
            Typed::Line(text) => text.lines().any(line::may_be_private),
            _ => true,
        };
        if is_typed && may_be_private() && stdio::is_more_typed() {
            held = Some(typed);
        } else {
            deliver(typed);
        }
    }
}
