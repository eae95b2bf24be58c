//! The interactive prompts of `peer receive`: confirmations, and the request for the code that
//! `peer send` has printed. They are written to standard error.
//!
//! `Invitation` parses what the user pastes, whether at the prompt or on the command line.

use std::io::{self, Write};
use std::sync::mpsc::{Receiver, sync_channel};
use std::time::Duration;

use super::code::Code;
use crate::terminal::{stdio, wrap};

/// What the sender prints in front of the code.
const COMMAND_WORDS: [&str; 2] = ["peer", "receive"];

/// A line that can be read within this time was typed before the question.
const TYPED_AHEAD_TIMEOUT: Duration = Duration::from_millis(100);

/// A line of input, or `None` at its end.
type Answer = io::Result<Option<String>>;

/// Asks a question whose answer must not be typed ahead. An Enter that follows a pasted code would
/// otherwise accept files before the user has seen their list. Returns `None` if the input ends.
pub(crate) fn confirm(question: &str) -> Answer {
    stdio::discard_typed_input();
    let answer = skip_typed_lines(read_line)?;
    show(question)?;
    answer.recv().unwrap_or(Ok(None))
}

/// Reads and drops lines until one takes its time, and returns the channel on which that one will
/// arrive. Unlike discarding the terminal's input, this also works on Windows.
fn skip_typed_lines(
    read: impl Fn() -> Answer + Clone + Send + 'static,
) -> io::Result<Receiver<Answer>> {
    loop {
        let ((tell, answer), (start, started)) = (sync_channel(1), sync_channel(1));
        let read = read.clone();
        std::thread::Builder::new().spawn(move || {
            let _ = start.send(());
            tell.send(read())
        })?;
        let _ = started.recv();
        let Ok(early) = answer.recv_timeout(TYPED_AHEAD_TIMEOUT) else {
            return Ok(answer);
        };
        if early?.is_none() {
            return Ok(answer);
        }
    }
}

fn ask(question: &str) -> Answer {
    show(question)?;
    read_line()
}

fn show(question: &str) -> io::Result<()> {
    write!(io::stderr(), "{} ", wrap::for_stderr(question))
}

fn read_line() -> Answer {
    io::stdin().lines().next().transpose()
}

/// A code, with the options of the command that it was pasted in.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Invitation {
    pub(crate) code: Code,
    pub(crate) trackers: Vec<easypeers::tracker::TrackerUrl>,
    /// Whether the pasted command has `--public`, which selects the public trackers.
    pub(crate) is_public: bool,
}

impl Invitation {
    /// Reads a code, a share link, or the whole command that the sender prints.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let words = Vec::from_iter(text.split_whitespace());
        let mut words = words
            .strip_prefix(&COMMAND_WORDS[..])
            .unwrap_or(&words)
            .iter();
        let (mut code, mut trackers, mut is_public) = (Vec::new(), Vec::new(), false);
        while let Some(word) = words.next() {
            match *word {
                "--public" => is_public = true,
                "--tracker" => {
                    let url = words.next().ok_or("--tracker needs a URL")?;
                    let url = url.trim_matches(['\'', '"']).parse();
                    trackers.push(url.map_err(|error| format!("--tracker: {error}"))?);
                }
                option if option.starts_with("--") && option.len() > 2 => {
                    return Err(format!("{option:?} works only on the command line"));
                }
                part => code.push(part),
            }
        }
        Ok(Self {
            code: code.join(" ").parse()?,
            trackers,
            is_public,
        })
    }

    /// Prompts for the code, and prompts again after a typo. Returns `None` if the answer is empty.
    pub(crate) fn ask() -> Option<Self> {
        loop {
            let answer = ask("Code or link:").ok()??;
            if answer.trim().is_empty() {
                return None;
            }
            match Self::parse(&answer) {
                Ok(invitation) => return Some(invitation),
                Err(error) => drop(writeln!(io::stderr(), "{}", wrap::for_stderr(&error))),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CODE: &str = "4821-otter-lemon-harbor";

    #[test]
    fn lines_that_were_typed_ahead_are_no_answer() {
        let (keys, typed) = sync_channel(3);
        let typed = std::sync::Arc::new(std::sync::Mutex::new(typed));
        let read = move || Ok(typed.lock().unwrap().recv().ok().map(str::to_owned));
        keys.send("").unwrap();
        keys.send("y").unwrap();
        let answer = skip_typed_lines(read.clone()).unwrap();
        keys.send("n").unwrap();
        assert_eq!(answer.recv().unwrap().unwrap().as_deref(), Some("n"));
        drop(keys);
        assert!(skip_typed_lines(read).unwrap().recv().is_err());
    }

    #[test]
    fn the_command_of_the_sender_is_read_with_its_options() {
        let command = format!("  peer receive {CODE} --tracker 'ws://a/?b=c' --public");
        let expected = Invitation {
            code: CODE.parse().unwrap(),
            trackers: vec!["ws://a/?b=c".parse().unwrap()],
            is_public: true,
        };
        assert_eq!(Invitation::parse(&command), Ok(expected));
        for (rest, reason) in [
            ("--tracker", "needs a URL"),
            ("--tracker http://a", "--tracker: "),
            ("--yes", "only on the command line"),
        ] {
            let error = Invitation::parse(&format!("peer receive {CODE} {rest}")).unwrap_err();
            assert!(error.contains(reason), "{error}");
        }
    }
}
