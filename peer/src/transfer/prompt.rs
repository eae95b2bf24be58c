//! The interactive prompts of `peer receive`: confirmations, and the request for the code that
//! `peer send` has printed. They are written to standard error.
//!
//! `Invitation` parses what the user pastes, whether at the prompt or on the command line.

use std::io::{self, Write};

use super::code::Code;
use crate::terminal::{stdio, wrap};

/// What the sender prints in front of the code.
const COMMAND_WORDS: [&str; 2] = ["peer", "receive"];

/// Asks a question whose answer must not be typed ahead. An Enter that follows a pasted code would
/// otherwise accept files before the user has seen their list. Returns `None` if the input ends.
pub(crate) fn confirm(question: &str) -> io::Result<Option<String>> {
    stdio::discard_typed_input();
    ask(question)
}

fn ask(question: &str) -> io::Result<Option<String>> {
    write!(io::stderr(), "{} ", wrap::for_stderr(question))?;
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
