//! Draws the draft at the bottom of the terminal, and prints other text above it.
//!
//! To erase the draft, the cursor moves up by the number of rows that were drawn. Each row ends
//! with a line break of ours, so a terminal that is widened cannot join rows, and that number never
//! reaches into the messages above.

use std::fmt::Write as _;
use std::io::Write as _;
use std::ops::Range;

use easypeers::visible;
use easypeers_cli::platform::terminal::Modes;
use textwrap::core::display_width;
use unicode_segmentation::UnicodeSegmentation;

use super::draft::{Draft, INVALID};
use crate::terminal::stdio;

const PROMPT: &str = "> ";
const INDENT: &str = "  ";

const BRACKETED_PASTE_ON: &str = "\x1b[?2004h";
const BRACKETED_PASTE_OFF: &str = "\x1b[?2004l";
const ERASE_BELOW: &str = "\x1b[J";
const ERASE_SCREEN: &str = "\x1b[H\x1b[2J";

/// Only about this many bytes on each side of the cursor are laid out, because a draft may have
/// megabytes.
const LAYOUT_BYTES: usize = 16 << 10;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    Editing,
    /// The terminal has its usual modes, and the draft is not drawn.
    Paused,
    /// Likewise, and for good.
    Closed,
}

#[derive(Debug)]
pub(super) struct Screen {
    pub(super) draft: Draft,
    state: State,
    /// The modes of the terminal before the editor changed them.
    modes: Modes,
    /// How many rows of the draft are drawn above the cursor.
    rows_above: usize,
}

impl Screen {
    /// Starts paused.
    pub(super) fn new() -> Self {
        Self {
            draft: Draft::default(),
            state: State::Paused,
            modes: Modes::save(),
            rows_above: 0,
        }
    }

    /// Takes over the terminal, unless the editor is closed.
    pub(super) fn resume(&mut self) {
        if self.state != State::Closed {
            self.state = State::Editing;
            stdio::read_single_keys();
            // The Windows console does not pass the markers on.
            self.print_raw(if cfg!(unix) { BRACKETED_PASTE_ON } else { "" });
        }
    }

    /// Gives the terminal back. An unsent draft stays visible.
    pub(super) fn pause(&mut self) {
        if self.state != State::Editing {
            return;
        }
        let mut text = self.erasure();
        if !self.draft.text().is_empty() {
            text += &echo(self.draft.text());
        }
        write(&(text + BRACKETED_PASTE_OFF));
        self.state = State::Paused;
        // In a background job, the terminal belongs to the shell, and setting its modes would stop
        // this job.
        if !stdio::is_in_background() {
            self.modes.restore();
        }
    }

    pub(super) fn close(&mut self) {
        self.pause();
        self.state = State::Closed;
    }

    /// Returns the draft, and leaves it on the screen above a new prompt.
    pub(super) fn submit(&mut self) -> String {
        let line = self.draft.take();
        self.print_raw(&echo(&line));
        line
    }

    pub(super) fn clear(&mut self) {
        self.print_raw(ERASE_SCREEN);
    }

    pub(super) fn redraw(&mut self) {
        self.print_raw("");
    }

    /// Prints a line above the draft.
    pub(super) fn print(&mut self, line: &str) {
        self.print_raw(&format!("{line}\n"));
    }

    fn print_raw(&mut self, text: &str) {
        if self.state != State::Editing {
            return write(text);
        }
        let (height, width) = console::Term::stdout().size();
        let erasure = self.erasure();
        let (drawing, rows_above) = drawing(&self.draft, width.into(), usize::from(height) / 2);
        self.rows_above = rows_above;
        write(&format!("{erasure}{text}{drawing}"));
    }

    fn erasure(&mut self) -> String {
        format!("{}{ERASE_BELOW}", up(std::mem::take(&mut self.rows_above)))
    }
}

/// Errors are ignored: if the terminal is closed, SIGHUP ends the peer.
fn write(text: &str) {
    let _ = stdio::stdout().write_all(text.as_bytes());
}

/// Moves the cursor up, and to the start of that row.
fn up(rows: usize) -> String {
    match rows {
        0 => "\r".to_owned(),
        _ => format!("\r\x1b[{rows}A"),
    }
}

/// An entered line as it stays on the screen.
fn echo(text: &str) -> String {
    let lines = Vec::from_iter(text.split('\n').map(shown));
    format!("{PROMPT}{}\n", lines.join(&format!("\n{INDENT}")))
}

fn shown(text: &str) -> String {
    // The width of a tab depends on the terminal.
    visible(&text.replace(INVALID, "\u{fffd}")).replace('\t', "    ")
}

/// Returns what draws the draft in at most `height` rows and places the cursor, and how many of
/// those rows are above the cursor.
fn drawing(draft: &Draft, width: usize, height: usize) -> (String, usize) {
    let (text, cursor, height) = (draft.text(), draft.cursor(), height.max(1));
    // The start moves in steps, so that the rows do not shift with every key.
    let start = text.floor_char_boundary((cursor / LAYOUT_BYTES).saturating_sub(1) * LAYOUT_BYTES);
    let end = text.floor_char_boundary(cursor + LAYOUT_BYTES);
    // The last column stays free for the cursor.
    let rows = rows(text, start..end, width.saturating_sub(PROMPT.len() + 1));
    let current = rows
        .iter()
        .rposition(|row| row.start <= cursor)
        .unwrap_or(0);
    let first = (current + 1).saturating_sub(height);
    let last = rows.len().min(first + height) - 1;
    let draw = |row: Range<usize>| {
        let prefix = if row.start == 0 { PROMPT } else { INDENT };
        format!("{prefix}{}", shown(&text[row]))
    };
    let mut drawing = Vec::from_iter(rows[first..=last].iter().cloned().map(draw)).join("\n");
    if cursor < text.len() {
        // Terminals disagree on the width of many scripts, so the cursor is placed by printing the
        // text before it again.
        let _ = write!(
            drawing,
            "{}{}",
            up(last - current),
            draw(rows[current].start..cursor)
        );
    }
    (drawing, current - first)
}

/// Divides a part of the text into rows of at most `width` columns. There is at least one.
fn rows(text: &str, part: Range<usize>, width: usize) -> Vec<Range<usize>> {
    let (mut rows, mut start, mut used) = (Vec::new(), part.start, 0);
    for (offset, character) in text[part.clone()].grapheme_indices(true) {
        let at = part.start + offset;
        // The variation selector turns a narrow symbol into a wide emoji.
        let columns =
            display_width(&shown(character)) + usize::from(character.contains('\u{fe0f}'));
        if character == "\n" {
            rows.push(start..at);
            (start, used) = (at + 1, 0);
        } else if used > 0 && used + columns > width {
            rows.push(start..at);
            (start, used) = (at, columns);
        } else {
            used += columns;
        }
    }
    rows.push(start..part.end);
    rows
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::chat::editor::keyboard::{Key, Reach};

    fn drawn(text: &str, steps_left: usize) -> (String, usize) {
        let mut draft = Draft::default();
        draft.replace_from(0, text);
        (0..steps_left).for_each(|_| draft.edit(Key::Move(Reach::Left)));
        drawing(&draft, 7, 3)
    }

    #[test]
    fn no_row_reaches_the_edge_of_the_terminal() {
        for (text, steps_left, expected, rows_above) in [
            ("", 0, "> ", 0),
            ("abcdefghi", 0, "> abcd\n  efgh\n  i", 2),
            ("abcdefghi", 3, "> abcd\n  efgh\n  i\r\x1b[1A  ef", 1),
            ("a李明b\n", 0, "> a李\n  明b\n  ", 2),
            ("a\nb\nc\nd", 0, "  b\n  c\n  d", 2),
            ("a\nb\nc\nd", 7, "> a\n  b\n  c\r\x1b[2A> ", 0),
        ] {
            assert_eq!(drawn(text, steps_left), (expected.to_owned(), rows_above));
        }
        assert_eq!(drawn(&"李".repeat(100_000), 0).1, 2);
    }
}
