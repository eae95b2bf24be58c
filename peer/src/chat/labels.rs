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

/// How many names are remembered besides the present ones. The oldest is dropped first.
const MAX_PAST_NAMES: usize = 2048;

/// How many of those one peer may have, so that it cannot push out the others by renaming itself.
const MAX_PAST_NAMES_OF_PEER: usize = 8;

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

/// A name that a peer has or once had.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Named {
    pub(crate) peer: PeerId,
    pub(crate) name: String,
    appearance: Appearance,
}

impl Named {
    fn new(peer: PeerId, name: &str) -> Self {
        Self {
            peer,
            name: name.to_owned(),
            appearance: Appearance::of(name),
        }
    }

    /// Whether `other` is another peer whose name looks like this one.
    pub(crate) fn is_namesake(&self, other: &Self) -> bool {
        self.peer != other.peer && self.appearance == other.appearance
    }
}

/// The names that a label must be told apart from.
#[derive(Debug, Default)]
pub(crate) struct Labels {
    own: Option<Named>,
    /// The names of the members that are here. The library limits their number.
    present: HashMap<PeerId, Named>,
    /// The names that the user may have seen, the latest last. They are kept so that nobody can
    /// take over a name unnoticed after its owner has left.
    past: VecDeque<Named>,
}

impl Labels {
    pub(crate) fn set_own(&mut self, peer: PeerId, name: &str) {
        self.own = Some(Named::new(peer, name));
    }

    pub(crate) fn insert(&mut self, peer: PeerId, name: &str) {
        self.remove(&peer);
        self.present.insert(peer, Named::new(peer, name));
    }

    /// Moves a member's name into the past, and returns it.
    pub(crate) fn remove(&mut self, peer: &PeerId) -> Option<String> {
        let named = self.present.remove(peer)?;
        let name = named.name.clone();
        self.remember(named);
        Some(name)
    }

    /// The name of a member that is here.
    pub(crate) fn name(&self, peer: &PeerId) -> Option<&str> {
        self.present.get(peer).map(|named| &*named.name)
    }

    /// The names of the other peers, first the present ones and then the past ones.
    pub(crate) fn others(&self) -> impl Iterator<Item = &Named> {
        self.present.values().chain(&self.past)
    }

    /// Returns the label, such as `Ben` or `Ben (8a9458d6)`, and remembers that it was printed.
    pub(crate) fn label(&mut self, peer: PeerId, name: &str) -> String {
        let named = Named::new(peer, name);
        let namesakes = self
            .others()
            .chain(&self.own)
            .filter(|other| named.is_namesake(other));
        let namesakes = Vec::from_iter(namesakes.map(|other| other.peer));
        self.remember(named);
        if namesakes.is_empty() {
            return written(name);
        }
        with_address(&peer, name, &namesakes)
    }

    fn remember(&mut self, named: Named) {
        self.past.retain(|other| *other != named);
        let is_its = |other: &Named| other.peer == named.peer;
        if self.past.iter().filter(|other| is_its(other)).count() == MAX_PAST_NAMES_OF_PEER {
            let oldest = self.past.iter().position(is_its);
            oldest.and_then(|at| self.past.remove(at));
        } else if self.past.len() == MAX_PAST_NAMES {
            self.past.pop_front();
        }
        self.past.push_back(named);
    }
}

/// A label such as `Ben (8a9458d6)`, whose address is not the start of any of `others`.
pub(crate) fn with_address(peer: &PeerId, name: &str, others: &[PeerId]) -> String {
    format!("{} ({})", written(name), distinct_start(peer, others))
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
    if let Some(shortened) = shortened(name) {
        shortened
    } else if name.split(' ').count() <= MAX_UNQUOTED_WORDS && name.split(' ').all(is_ordinary) {
        name.to_owned()
    } else {
        quote(name)
    }
}

/// How a long name is written, or `None` if the name is short.
pub(crate) fn shortened(name: &str) -> Option<String> {
    let start = start_of(name);
    (start.len() < name.len()).then(|| format!("{}...", quote(start)))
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
