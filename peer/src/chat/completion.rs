//! Tab completion in the chat's line editor: a command at the start of a line, and after `/msg` a
//! member by address or name.

use easypeers::{Nickname, PeerId};
use rustyline::completion::{Completer, Pair};
use rustyline::highlight::Highlighter;
use rustyline::hint::Hinter;
use rustyline::validate::Validator;
use rustyline::{Context, Helper};

use super::labels::{distinct_start, with_address};
use super::line::COMMANDS;
use super::members::Members;
use super::receiver::folded;

/// The most members that are listed. The editor would show a longer list in pages, and cannot print
/// incoming messages while it waits for a key.
const MAX_LISTED: usize = 24;

#[derive(Debug)]
pub(crate) struct Completion(pub(crate) Members);

impl Completion {
    /// Returns the offset of the last word in `typed`, and the possible completions of that word.
    fn candidates(&self, typed: &str) -> (usize, Vec<Pair>) {
        if let Some(word) = typed.strip_prefix("/msg ") {
            let word = word.trim_start();
            return (typed.len() - word.len(), self.members(&folded(word)));
        }
        let commands = COMMANDS
            .iter()
            .filter(|command| !typed.is_empty() && command.starts_with(typed));
        let pair = |command: &&str| Pair {
            display: command.trim_end().to_owned(),
            replacement: (*command).to_owned(),
        };
        (0, commands.map(pair).collect())
    }

    /// The members whose address, name, or any word of the name starts with the folded `word`.
    ///
    /// The completion has the name, so that the user sees who it is, and the address, so that it
    /// keeps meaning that member.
    fn members(&self, word: &str) -> Vec<Pair> {
        let (seen, word) = (self.0.all(), word.trim_start_matches('"'));
        let complete = |peer: &PeerId| {
            let present = self.0.present_name(peer);
            let name = present
                .clone()
                .unwrap_or_else(|| Nickname::of(peer).to_string());
            let name = folded(&name);
            let fits = peer.to_string().starts_with(word)
                || name.starts_with(word)
                || name.split_whitespace().any(|part| part.starts_with(word));
            match present {
                Some(name) => fits.then(|| with_address(peer, &name, &seen)),
                // It has left, or runs Easypeers 1, which has no member list.
                None => (fits && !word.is_empty()).then(|| distinct_start(peer, &seen)),
            }
        };
        let pair = |display: String| Pair {
            replacement: format!("{display} "),
            display,
        };
        seen.iter()
            .filter_map(complete)
            .take(MAX_LISTED)
            .map(pair)
            .collect()
    }
}

impl Completer for Completion {
    type Candidate = Pair;

    fn complete(
        &self,
        line: &str,
        cursor: usize,
        _: &Context<'_>,
    ) -> rustyline::Result<(usize, Vec<Pair>)> {
        Ok(self.candidates(&line[..cursor]))
    }
}

impl Hinter for Completion {
    type Hint = String;
}
impl Highlighter for Completion {}
impl Validator for Completion {}
impl Helper for Completion {}

#[cfg(test)]
mod tests {
    use super::*;

    /// The address of each member repeats one byte: 0x11, 0x22 and so on.
    fn completed(names: &[&str], typed: &str) -> Vec<String> {
        let completion = Completion(Members::default());
        for (name, number) in names.iter().zip(1..) {
            completion
                .0
                .note_name(PeerId::new([0x11 * number; 20]), name);
        }
        let (start, candidates) = completion.candidates(typed);
        let line = |pair: &Pair| format!("{}{}", &typed[..start], pair.replacement);
        candidates.iter().map(line).collect()
    }

    #[test]
    fn commands_are_completed_and_texts_are_not() {
        assert_eq!(completed(&[], "/m"), ["/msg "]);
        assert_eq!(completed(&[], "/").len(), COMMANDS.len());
        for text in ["", "hello /m", "//m", "/msg Anna h", "\u{e9}"] {
            assert!(completed(&["Anna"], text).is_empty(), "{text}");
        }
    }

    #[test]
    fn a_member_is_found_by_its_address_or_its_name() {
        let names = ["Blue Macaw", "कुमार"];
        let [macaw, kumar] = ["/msg Blue Macaw (11111111) ", "/msg कुमार (22222222) "];
        for typed in ["/msg 11", "/msg Blue M", "/msg maca", "/msg \"Blue"] {
            assert_eq!(completed(&names, typed), [macaw]);
        }
        assert_eq!(completed(&names, "/msg कु"), [kumar]);
        assert_eq!(completed(&names, "/msg "), [kumar, macaw]);
    }
}
