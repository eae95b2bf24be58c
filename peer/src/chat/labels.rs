//! Makes the label under which the terminal chat shows a member. Anybody can choose any name, so
//! a label must not be mistaken for another member or for the program's own text.
//!
//! An ordinary name is written as it is, and any other in quotes. If two peers have names that
//! look alike (Unicode TS 39), both labels end with the start of the peer address.

use std::collections::{HashMap, VecDeque};

use easypeers::PeerId;
use unicode_security::{GeneralSecurityProfile, skeleton};
use unicode_segmentation::UnicodeSegmentation;

use crate::terminal::text::quote;

/// How many hex digits of a peer address are shown to people.
pub(crate) const SHORT_ADDRESS_DIGITS: usize = 8;

/// Longer names are cut, so that a label leaves room for a message. A letter with its marks counts
/// as one character, and so does a joined emoji.
const MAX_NAME_CHARS: usize = 24;

/// A name with more words could be read as a sentence, or as a list of members.
const MAX_UNQUOTED_WORDS: usize = 2;

/// Words that the program's notes use where a name could stand. A name that looks like one is
/// quoted.
const RESERVED_WORDS: [&str; 6] = ["you", "nobody", "and", "other", "others", "members"];

/// How many printed names are remembered. The one that was printed longest ago is dropped.
const MAX_PRINTED_NAMES: usize = 2048;

/// A name, normalised so that names that look alike are equal. It ignores case, punctuation and
/// confusable characters.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Appearance(String);

impl Appearance {
    fn of(name: &str) -> Self {
        // `skeleton` maps characters that look alike to one of them. It runs before and after
        // lower-casing, because a capital "I" looks like "l" and a small "i" does not.
        let lower = skeleton(start_of(name)).collect::<String>().to_lowercase();
        Self(skeleton(&lower).filter(|c| c.is_alphanumeric()).collect())
    }
}

/// The names that a label must be told apart from.
#[derive(Debug, Default)]
pub(crate) struct Labels {
    /// The names of this peer and of the members that are here.
    current: HashMap<PeerId, Appearance>,
    /// The names that the user has seen, the latest last. They are kept so that nobody can take
    /// over a name unnoticed after its owner has left.
    printed: VecDeque<(PeerId, Appearance)>,
}

impl Labels {
    pub(crate) fn insert(&mut self, peer: PeerId, name: &str) {
        self.current.insert(peer, Appearance::of(name));
    }

    pub(crate) fn remove(&mut self, peer: &PeerId) {
        self.current.remove(peer);
    }

    /// Returns the label, such as `Ben` or `Ben (8a9458d6)`, and remembers that it was printed.
    pub(crate) fn label(&mut self, peer: PeerId, name: &str) -> String {
        let entry = (peer, Appearance::of(name));
        let printed = self.printed.iter().map(|(other, name)| (other, name));
        let namesakes = (self.current.iter().chain(printed))
            .filter(|(other, name)| **other != peer && **name == entry.1);
        let namesakes = Vec::from_iter(namesakes.map(|(other, _)| *other));
        self.printed.retain(|other| *other != entry);
        if self.printed.len() == MAX_PRINTED_NAMES {
            self.printed.pop_front();
        }
        self.printed.push_back(entry);
        if namesakes.is_empty() {
            return written(name);
        }
        format!("{} ({})", written(name), distinct_start(&peer, &namesakes))
    }
}

/// The start of a peer address, with enough digits to tell it from the addresses of `others`.
pub(crate) fn distinct_start(peer: &PeerId, others: &[PeerId]) -> String {
    let shared_bytes = |other: &PeerId| {
        let pairs = peer.as_bytes().iter().zip(other.as_bytes());
        pairs.take_while(|(ours, theirs)| ours == theirs).count()
    };
    let others = others.iter().filter(|other| *other != peer);
    let bytes = others.map(shared_bytes).max().unwrap_or(0) + 1;
    let mut address = peer.to_string();
    address.truncate(SHORT_ADDRESS_DIGITS.max(2 * bytes));
    address
}

/// The name as it is if it is ordinary, and otherwise quoted and escaped.
pub(crate) fn written(name: &str) -> String {
    let start = start_of(name);
    if start.len() < name.len() {
        format!("{}...", quote(start))
    } else if name.split(' ').count() <= MAX_UNQUOTED_WORDS && name.split(' ').all(is_ordinary) {
        name.to_owned()
    } else {
        quote(name)
    }
}

/// Whether a word can be shown without quotes: it has only the characters of identifiers, nothing
/// that looks like the chat's punctuation, and is not a reserved word.
fn is_ordinary(word: &str) -> bool {
    // Some letters look like a colon or a bracket, which their skeleton reveals.
    let is_punctuation = |c: char| c.is_ascii_punctuation() && !"-_'.".contains(c);
    let appearance = Appearance::of(word);
    let is_reserved = |reserved: &&str| {
        Appearance::of(reserved) == appearance || word.eq_ignore_ascii_case(reserved)
    };
    word.starts_with(char::is_alphanumeric)
        && !word.ends_with('.')
        && word.chars().all(char::identifier_allowed)
        && !skeleton(word).any(is_punctuation)
        && !RESERVED_WORDS.iter().any(is_reserved)
}

fn start_of(name: &str) -> &str {
    let end = name.grapheme_indices(true).nth(MAX_NAME_CHARS);
    end.map_or(name, |(at, _)| &name[..at])
}

#[cfg(test)]
mod tests {
    use super::*;

    const BEN: PeerId = PeerId::new([0x11; 20]);
    const OTHER: PeerId = PeerId::new([0x22; 20]);

    #[test]
    fn only_ordinary_names_are_written_without_quotes() {
        for name in [
            "Ben",
            "Gold Raccoon",
            "O'Neil",
            "bot-2",
            "Zo\u{eb}",
            "\u{674e}\u{660e}",
            "कुमार",
        ] {
            assert_eq!(written(name), name);
        }
        for name in [
            "* Ben",
            "Ben:",
            "Ben\u{2d0}",
            "Ben (direct)",
            "Ben (11111111)",
            "Ben and Cleo",
            "Ben, Cleo",
            "Ben left.",
            "Nobody else",
            "Y\u{43e}u",
            "3 others",
            "Ben ",
            "Ben\u{200b}",
            "\u{1b}[2J\n",
        ] {
            assert_eq!(written(name), quote(name));
        }
        assert_eq!(
            written(&"a".repeat(256)),
            format!("{:?}...", "a".repeat(24))
        );
    }

    #[test]
    fn names_that_look_alike_both_get_an_address() {
        for twin in [
            "Bill",
            "bill",
            "BiII",
            "\u{412}ill",
            "Bi\u{200b}ll",
            "Bill!",
            "Bi\u{301}ll",
        ] {
            let mut labels = Labels::default();
            labels.insert(BEN, "Bill");
            assert_eq!(labels.label(BEN, "Bill"), "Bill");
            labels.insert(OTHER, twin);
            assert_eq!(labels.label(BEN, "Bill"), "Bill (11111111)", "{twin}");
            assert!(labels.label(OTHER, twin).ends_with(" (22222222)"), "{twin}");
        }
    }

    #[test]
    fn the_name_of_a_member_that_has_left_cannot_be_taken_unnoticed() {
        let mut labels = Labels::default();
        labels.insert(BEN, "Ben");
        labels.label(BEN, "Ben");
        labels.remove(&BEN);
        assert_eq!(labels.label(OTHER, "Cleo"), "Cleo");
        assert_eq!(labels.label(OTHER, "Ben"), "Ben (22222222)");
    }

    #[test]
    fn addresses_that_start_alike_get_more_digits() {
        let mut twin = [0x11; 20];
        twin[4] = 0xff;
        let twin = PeerId::new(twin);
        assert_eq!(distinct_start(&twin, &[BEN, OTHER, twin]), "11111111ff");
    }
}
