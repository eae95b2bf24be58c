//! The chat's line editor. Any thread can print above its prompt at any moment, whatever key the
//! user has pressed last.
//!
//! - `keyboard`: bytes become keys. `draft`: keys become text. `completion`: what Tab offers.
//! - `screen`: draws the draft, and owns the terminal's modes.

mod completion;
mod draft;
mod keyboard;
mod screen;

use std::io::{self, IsTerminal};
use std::sync::{Mutex, MutexGuard, PoisonError};

use self::keyboard::{Key, Keyboard, Reach};
use self::screen::Screen;
use super::line;
use super::members::Members;
use super::typed::Typed;
use crate::terminal::{stdio, wrap};

/// The values of `TERM` for terminals that cannot move their cursor.
const DUMB_TERMINALS: [&str; 3] = ["dumb", "cons25", "emacs"];

#[derive(Debug)]
pub(crate) struct Editor(Mutex<Screen>);

impl Editor {
    /// Takes over the terminal. Returns `None` if there is none that allows editing.
    pub(crate) fn open() -> Option<Self> {
        let is_able = if cfg!(windows) {
            // Asking for colours switches escape sequences on. Only a real console has a size.
            let terminal = console::Term::stdout();
            terminal.features().colors_supported() && terminal.size_checked().is_some()
        } else {
            !std::env::var("TERM").is_ok_and(|kind| DUMB_TERMINALS.contains(&&*kind))
        };
        let is_terminal = io::stdin().is_terminal() && io::stdout().is_terminal();
        (is_able && is_terminal && !stdio::is_in_background()).then(|| {
            let mut screen = Screen::new();
            screen.resume();
            Self(Mutex::new(screen))
        })
    }

    /// Prints a line above the prompt.
    pub(crate) fn print(&self, line: &str) {
        self.screen().print(line);
    }

    /// Gives the terminal back for good. Printing still works.
    pub(crate) fn close(&self) {
        self.screen().close();
    }

    /// Passes each entered line to `deliver`, until Ctrl-C, Ctrl-D or an error. Then it closes the
    /// editor and returns which of those it was.
    pub(crate) fn run(&self, members: &Members, deliver: impl Fn(Typed)) -> Typed {
        let end = self.edit(members, deliver);
        self.close();
        end.unwrap_or_else(|error| Typed::Failed(error.to_string()))
    }

    fn edit(&self, members: &Members, deliver: impl Fn(Typed)) -> io::Result<Typed> {
        let mut keyboard = Keyboard::open()?;
        while let Some(key) = keyboard.next()? {
            match key {
                // Without bracketed paste, only their speed shows that several lines were pasted.
                // Those after a `/msg` must not go to the room, so they join the draft.
                Key::Enter if self.may_be_private() && keyboard.has_more() => {
                    self.screen().draft.edit(Key::Char('\n'));
                }
                Key::Enter => deliver(self.submit()),
                Key::Tab => self.complete(members),
                Key::ClearScreen => self.screen().clear(),
                Key::Interrupt => return Ok(Typed::Interrupt),
                Key::EndOfInput if self.screen().draft.text().is_empty() => break,
                Key::EndOfInput => self.screen().draft.edit(Key::Delete(Reach::Right)),
                Key::Suspend => {
                    self.screen().pause();
                    stdio::suspend_until_foreground();
                    self.screen().resume();
                }
                key => self.screen().draft.edit(key),
            }
            if keyboard.is_idle() {
                self.screen().redraw();
            }
        }
        Ok(Typed::End)
    }

    fn may_be_private(&self) -> bool {
        self.screen().draft.text().lines().any(line::may_be_private)
    }

    fn submit(&self) -> Typed {
        let mut screen = self.screen();
        // A shell resets the terminal's modes if a signal from outside has stopped this job.
        screen.resume();
        match screen.submit() {
            line if line.contains(draft::INVALID) => {
                Typed::Unsendable("it is not UTF-8; set your terminal to UTF-8")
            }
            line => Typed::Line(line),
        }
    }

    /// Completes the text before the cursor, or lists the choices if there are several.
    fn complete(&self, members: &Members) {
        let mut screen = self.screen();
        let typed = &screen.draft.text()[..screen.draft.cursor()];
        let (start, candidates) = completion::candidates(typed, members);
        match &candidates[..] {
            [] => {}
            [one] => screen.draft.replace_from(start, one),
            several => {
                let several = Vec::from_iter(several.iter().map(|one| one.trim_end()));
                screen.print(&wrap::to_terminal(&format!("  {}", several.join(", ")), 2));
            }
        }
    }

    fn screen(&self) -> MutexGuard<'_, Screen> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
