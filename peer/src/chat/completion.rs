//! Tab completion in the chat's line editor: a command at the start of a line, and after `/msg` a
//! member by address or name.

use easypeers::PeerId;
use rustyline::completion::{Completer, Pair};
use rustyline::highlight::Highlighter;
use rustyline::hint::Hinter;
use rustyline::validate::Validator;
use rustyline::{Context, Helper};

use super::line::{Address, COMMANDS};
use super::members::Members;
use super::output::short;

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
            return (typed.len() - word.len(), self.members(&word.to_lowercase()));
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

    /// The members whose address, name, or any word of the name starts with `word`, which is in
    /// lower case.
    ///
    /// The completion is always an address, because names need not be unique. It is abbreviated
    /// unless that would be ambiguous.
    fn members(&self, word: &str) -> Vec<Pair> {
        let fits = |peer: &PeerId| {
            let name = self.0.name(peer).trim_matches('"').to_lowercase();
            peer.to_string().starts_with(word)
                || name.starts_with(word)
                || name.split(' ').any(|part| part.starts_with(word))
        };
        let pair = |peer: PeerId| {
            let is_clear = self.0.resolve(&Address::Prefix(short(&peer))).is_ok();
            let address = if is_clear {
                short(&peer)
            } else {
                peer.to_string()
            };
            Pair {
                display: format!("{} {address}", self.0.name(&peer)),
                replacement: format!("{address} "),
            }
        };
        let fitting = self.0.all().into_iter().filter(fits);
        fitting.take(MAX_LISTED).map(pair).collect()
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

    const MACAW: &str = "0123456789abcdef0123456789abcdef01234567";

    fn completed(members: &[&str], typed: &str) -> Vec<String> {
        let completion = Completion(Members::default());
        for member in members {
            completion.0.note(member.parse().unwrap());
        }
        let (start, candidates) = completion.candidates(typed);
        let line = |pair: &Pair| format!("{}{}", &typed[..start], pair.replacement);
        candidates.iter().map(line).collect()
    }

    #[test]
    fn commands_are_completed_and_texts_are_not() {
        assert_eq!(completed(&[], "/m"), ["/msg "]);
        assert_eq!(completed(&[], "/").len(), COMMANDS.len());
        for text in ["", "hello /m", "//m", "/msg 01234567 h", "\u{e9}"] {
            assert!(completed(&[MACAW], text).is_empty(), "{text}");
        }
    }

    #[test]
    fn a_member_is_found_by_its_address_or_its_name() {
        let other = "f".repeat(40);
        for typed in ["/msg 01", "/msg Blue M", "/msg maca"] {
            assert_eq!(completed(&[MACAW, &other], typed), ["/msg 01234567 "]);
        }
        let latest_first = ["/msg ffffffff ", "/msg 01234567 "];
        assert_eq!(completed(&[MACAW, &other], "/msg "), latest_first);
    }

    #[test]
    fn addresses_that_start_alike_are_completed_in_full() {
        let twin = format!("01234567{}", "0".repeat(32));
        let line = format!("/msg {MACAW} ");
        assert_eq!(completed(&[MACAW, &twin], "/msg macaw"), [line]);
    }
}
